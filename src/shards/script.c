/* SPDX-License-Identifier: Apache-2.0 */
/* Runs scripts, on the thread that owns the store. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "shards/privileges.h"
#include "shards/script.h"
#include "store/handle.h"

struct admin_script admin_begin(struct dr_store *s, const struct dr_shard_id *id,
                                struct dr_err *err)
{
    struct admin_script x = {
        .store = s, .id = id, .dialect = DR_SQL_MARIADB, .kept = json_array(), .err = err};
    if (strcmp(s->ops->scheme, "sqlite") == 0) {
        x.dialect = DR_SQL_SQLITE;
    } else if (dr_starts_with(s->ops->scheme, "postgres")) {
        x.dialect = DR_SQL_POSTGRES;
    }
    if (!dr_shard_is_supported(s)) {
        x.rc = dr_fail(err, DR_UNSUPPORTED, "this store has no SQL shards");
    } else if (id != NULL) {
        x.rc = dr_shard_check_id(s, id, err);
    }
    return x;
}

enum dr_code admin_end(struct admin_script *x)
{
    if (x->rc != DR_OK && dr_shard_is_supported(x->store)) {
        (void)x->store->ops->shard->sql(x->store->impl, "ROLLBACK", NULL, NULL);
    }
    json_decref(x->kept);
    return x->rc;
}

json_t *admin_keep(struct admin_script *x, json_t *value)
{
    if (json_array_append_new(x->kept, value) != 0) {
        x->rc = dr_fail_text(x->err);
        return NULL;
    }
    return value;
}

void admin_put(struct admin_script *x, json_t *object, const char *key, json_t *value)
{
    if (json_object_set_new_nocheck(object, key, value) != 0) {
        x->rc = dr_fail_text(x->err);
    }
}

static const char *keep_text(struct admin_script *x, const char *text)
{
    const json_t *kept = admin_keep(x, json_string_nocheck(text));
    return kept == NULL ? "" : json_string_value(kept);
}

const char *admin_format(struct admin_script *x, const char *fmt, ...)
{
    char *text = NULL;
    va_list ap;
    va_start(ap, fmt);
    if (vasprintf(&text, fmt, ap) < 0) {
        text = NULL;
    }
    va_end(ap);
    const char *kept = keep_text(x, text);
    free(text);
    return kept;
}

const char *admin_take(struct admin_script *x, struct dr_str *text)
{
    const char *kept = keep_text(x, dr_str_text(text));
    dr_str_fini(text);
    return kept;
}

const char *admin_replace(struct admin_script *x, const char *text, const char *what,
                          const char *with)
{
    struct dr_str out;
    dr_str_init(&out);
    for (const char *at; (at = strstr(text, what)) != NULL; text = at + strlen(what)) {
        dr_str_addn(&out, text, (size_t)(at - text));
        dr_str_add(&out, with);
    }
    dr_str_add(&out, text);
    return admin_take(x, &out);
}

const char *admin_literal(struct admin_script *x, const char *text)
{
    const char *escaped =
        x->dialect == DR_SQL_MARIADB ? admin_replace(x, text, "\\", "\\\\") : text;
    return admin_format(x, "'%s'", admin_replace(x, escaped, "'", "''"));
}

const char *admin_fill(struct admin_script *x, const char *text)
{
    const struct dr_shard_name part = dr_shard_short_name(x->id);
    text = admin_replace(x, text, "_{shard}", admin_format(x, "_%s", part.text));
    text = admin_replace(x, text, "{shard}_", admin_format(x, "%s_", part.text));
    return admin_replace(x, text, "{shard}", x->id->name);
}

const char *admin_stem(struct admin_script *x, const char *suffix)
{
    return keep_text(x, dr_shard_stem(x->id->table, suffix).text);
}

const char *admin_at(const json_t *list, size_t i)
{
    const char *text = json_string_value(json_array_get(list, i));
    return text == NULL ? "" : text;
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

void admin_exec(struct admin_script *x, const char *statement)
{
    if (x->rc == DR_OK) {
        x->rc = x->store->ops->shard->sql(x->store->impl, statement, NULL, x->err);
    }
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
    if (x->rc == DR_OK) {
        x->rc = x->store->ops->shard->sql(x->store->impl, statement, texts, x->err);
    }
    return x->rc == DR_OK ? texts : NULL;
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
    return admin_query(x, admin_replace(x, query[x->dialect], "{table}", table));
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
    admin_exec(x, "BEGIN");
    if (x->dialect == DR_SQL_POSTGRES) { /* IF NOT EXISTS fails when two sessions meet */
        (void)admin_query(x, "SELECT 1 FROM pg_advisory_xact_lock(hashtext('drover_shards'))");
    }
    admin_run(x, "CREATE TABLE IF NOT EXISTS %s (%s)", table, columns);
    if (x->dialect == DR_SQL_POSTGRES) { /* writers read the version of the map */
        admin_exec(x, admin_closing(x, table, NULL));
        admin_run(x, "GRANT SELECT ON %s TO PUBLIC", table);
    }
    admin_exec(x, "COMMIT");
}
