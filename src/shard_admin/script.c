/* SPDX-License-Identifier: Apache-2.0 */
/* Runs scripts, on the thread that owns the store. */
#include <string.h>

#include "base/words.h"
#include "shard_admin/privileges.h"
#include "shard_admin/script.h"
#include "store/handle.h"

struct admin_script admin_begin(struct dr_store *s, const struct dr_shard_id *id,
                                struct dr_err *err)
{
    struct dr_sqldb *db = nullptr;
    enum dr_code rc = dr_shard_is_supported(s)
                          ? s->ops->shard->connect(s->impl, &db, err)
                          : dr_fail(err, DR_UNSUPPORTED, "this store has no SQL shards");
    struct admin_script x = {dr_sql_script(db, nullptr, err), s, id, json_array()};
    x.sql.rc = rc != DR_OK || id == nullptr ? rc : dr_shard_check_id(s, id, err);
    x.sql.is_verbatim = true;
    return x;
}

enum dr_code admin_end(struct admin_script *x)
{
    if (!dr_sql_ok(&x->sql)) {
        dr_sql_rollback(&x->sql);
    }
    dr_sql_script_fini(&x->sql);
    json_decref(x->kept);
    return x->sql.rc;
}

json_t *admin_keep(struct admin_script *x, json_t *value)
{
    if (json_array_append_new(x->kept, value) != 0) {
        x->sql.rc = dr_fail_text(x->sql.err);
        return nullptr;
    }
    return value;
}

void admin_put(struct admin_script *x, json_t *object, const char *key, json_t *value)
{
    if (json_object_set_new_nocheck(object, key, value) != 0) {
        x->sql.rc = dr_fail_text(x->sql.err);
    }
}

const char *admin_replace(struct admin_script *x, const char *text, const char *what,
                          const char *with)
{
    struct dr_str out = {};
    for (const char *at; (at = strstr(text, what)) != nullptr; text = at + strlen(what)) {
        dr_str_addn(&out, text, (size_t)(at - text));
        dr_str_add(&out, with);
    }
    dr_str_add(&out, text);
    return dr_sql_keep(&x->sql, &out);
}

const char *admin_fill(struct admin_script *x, const char *text)
{
    const struct dr_shard_name part = dr_shard_short_name(x->id);
    text = admin_replace(x, text, "_{shard}", dr_sql_format(&x->sql, "_%s", part.text));
    text = admin_replace(x, text, "{shard}_", dr_sql_format(&x->sql, "%s_", part.text));
    return admin_replace(x, text, "{shard}", x->id->name);
}

const char *admin_stem(struct admin_script *x, const char *suffix)
{
    return dr_arena_strdup(x->sql.arena, dr_shard_stem(x->id->table, suffix).text);
}

const char *admin_at(const json_t *list, size_t i)
{
    const char *text = json_string_value(json_array_get(list, i));
    return text == nullptr ? "" : text;
}

bool admin_lists(const json_t *list, const char *text)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (strcmp(admin_at(list, i), text) == 0) {
            return true;
        }
    }
    return false;
}

void admin_exec_all(struct admin_script *x, const json_t *statements)
{
    for (size_t i = 0; i < json_array_size(statements); i++) {
        (void)admin_query(x, admin_at(statements, i));
    }
}

json_t *admin_query(struct admin_script *x, const char *statement)
{
    json_t *texts = admin_keep(x, json_array());
    const struct dr_sql_rows rows = dr_sql_query(&x->sql, "%s", statement);
    /* SHOW CREATE TRIGGER has the definition in its third column. */
    const uint32_t column =
        dr_starts_with(statement, "SHOW CREATE TRIGGER ") ? 2 : rows.columns - 1;
    for (size_t i = 0; i < rows.count && column < rows.columns; i++) {
        if (rows.at[i][column].text != nullptr) {
            (void)json_array_append_new(texts, json_string_nocheck(rows.at[i][column].text));
        }
    }
    return dr_sql_ok(&x->sql) ? texts : nullptr;
}

json_t *admin_comment(struct admin_script *x, const char *table)
{
    static const char *const query[DR_SQL_DIALECTS] = {
        [DR_SQL_SQLITE] = "SELECT '' FROM sqlite_master WHERE name = '{table}'",
        [DR_SQL_MARIADB] =
            "SELECT TABLE_COMMENT FROM information_schema.TABLES WHERE TABLE_SCHEMA = "
            "DATABASE() AND TABLE_NAME = '{table}'",
        [DR_SQL_POSTGRES] =
            "SELECT coalesce(obj_description(oid, 'pg_class'), '') FROM pg_class "
            "WHERE oid = to_regclass(quote_ident(current_schema()) || '.\"{table}\"')",
    };
    return admin_query(x, admin_replace(x, query[x->sql.dialect], "{table}", table));
}

bool admin_is_front(const struct admin_script *x)
{
    return dr_shard_is_whole(x->id, DR_FRONT_SPARE);
}

void admin_ensure_table(struct admin_script *x, const char *table, const char *columns)
{
    if (json_array_size(admin_comment(x, table)) > 0) {
        return;
    }
    dr_sql_begin(&x->sql);
    if (x->sql.is_pg) { /* IF NOT EXISTS fails when two sessions meet */
        (void)admin_query(x, "SELECT 1 FROM pg_advisory_xact_lock(hashtext('drover_shards'))");
    }
    dr_sql_exec(&x->sql, "CREATE TABLE IF NOT EXISTS %s (%s)", table, columns);
    if (x->sql.is_pg) { /* writers read the version of the map */
        dr_sql_exec(&x->sql, "%s", admin_closing(x, table, nullptr));
        dr_sql_exec(&x->sql, "GRANT SELECT ON %s TO PUBLIC", table);
    }
    dr_sql_end(&x->sql);
}
