/* SPDX-License-Identifier: Apache-2.0 */
/* Runs scripts, on the thread that owns the store. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/shard_script.h"
#include "store/store_private.h"

struct adm_script adm_begin(struct dr_store *s, const struct dr_shard_id *id, struct dr_err *err)
{
    struct adm_script x = {
        .store = s, .id = id, .dialect = ADM_MARIADB, .kept = json_array(), .err = err};
    if (strcmp(s->ops->scheme, "sqlite") == 0) {
        x.dialect = ADM_SQLITE;
    } else if (strncmp(s->ops->scheme, "postgres", strlen("postgres")) == 0) {
        x.dialect = ADM_POSTGRES;
    }
    if (!dr_shard_is_supported(s)) {
        x.rc = dr_fail(err, DR_UNSUPPORTED, "this store has no SQL shards");
    } else if (id != NULL) {
        x.rc = dr_shard_check_id(s, id, err);
    }
    return x;
}

enum dr_code adm_end(struct adm_script *x)
{
    if (x->rc != DR_OK && dr_shard_is_supported(x->store)) {
        (void)x->store->ops->shard->sql(x->store->impl, "ROLLBACK", NULL, NULL);
    }
    json_decref(x->kept);
    return x->rc;
}

json_t *adm_keep(struct adm_script *x, json_t *value)
{
    if (json_array_append_new(x->kept, value) != 0) {
        x->rc = dr_fail_nomem(x->err);
        return NULL;
    }
    return value;
}

void adm_put(struct adm_script *x, json_t *object, const char *key, json_t *value)
{
    if (json_object_set_new_nocheck(object, key, value) != 0) {
        x->rc = dr_fail_nomem(x->err);
    }
}

static const char *keep_text(struct adm_script *x, const char *text)
{
    const json_t *kept = adm_keep(x, json_string_nocheck(text));
    return kept == NULL ? "" : json_string_value(kept);
}

const char *adm_format(struct adm_script *x, const char *fmt, ...)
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

const char *adm_take(struct adm_script *x, struct dr_str *text)
{
    const char *kept = keep_text(x, text->is_short ? NULL : dr_str_text(text));
    dr_str_fini(text);
    return kept;
}

const char *adm_replace(struct adm_script *x, const char *text, const char *what, const char *with)
{
    struct dr_str out;
    dr_str_init(&out);
    for (const char *at; (at = strstr(text, what)) != NULL; text = at + strlen(what)) {
        dr_str_addn(&out, text, (size_t)(at - text));
        dr_str_add(&out, with);
    }
    dr_str_add(&out, text);
    return adm_take(x, &out);
}

const char *adm_literal(struct adm_script *x, const char *text)
{
    const char *escaped = x->dialect == ADM_MARIADB ? adm_replace(x, text, "\\", "\\\\") : text;
    return adm_format(x, "'%s'", adm_replace(x, escaped, "'", "''"));
}

const char *adm_fill(struct adm_script *x, const char *text)
{
    return adm_replace(x, text, "{shard}", x->id->name);
}

const char *adm_at(const json_t *list, size_t i)
{
    const char *text = json_string_value(json_array_get(list, i));
    return text == NULL ? "" : text;
}

bool adm_lists(const json_t *list, const char *text)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (strcmp(adm_at(list, i), text) == 0) {
            return true;
        }
    }
    return false;
}

void adm_exec(struct adm_script *x, const char *statement)
{
    if (x->rc == DR_OK) {
        x->rc = x->store->ops->shard->sql(x->store->impl, statement, NULL, x->err);
    }
}

void adm_exec_all(struct adm_script *x, const json_t *statements)
{
    for (size_t i = 0; i < json_array_size(statements); i++) {
        (void)adm_query(x, adm_at(statements, i));
    }
}

json_t *adm_query(struct adm_script *x, const char *statement)
{
    json_t *texts = adm_keep(x, json_array());
    if (x->rc == DR_OK) {
        x->rc = x->store->ops->shard->sql(x->store->impl, statement, texts, x->err);
    }
    return x->rc == DR_OK ? texts : NULL;
}

json_t *adm_comment(struct adm_script *x, const char *table)
{
    static const char *const query[ADM_DIALECTS] = {
        [ADM_SQLITE] = "SELECT '' FROM sqlite_master WHERE name = '{table}'",
        [ADM_MARIADB] = "SELECT TABLE_COMMENT FROM information_schema.TABLES WHERE TABLE_SCHEMA = "
                        "DATABASE() AND TABLE_NAME = '{table}'",
        [ADM_POSTGRES] = "SELECT coalesce(obj_description(oid, 'pg_class'), '') FROM pg_class "
                         "WHERE oid = to_regclass(quote_ident(current_schema()) || '.\"{table}\"')",
    };
    return adm_query(x, adm_replace(x, query[x->dialect], "{table}", table));
}

bool adm_is_front(const struct adm_script *x)
{
    const size_t bytes = strlen(x->id->table);
    const char *name = x->id->name;
    return strncmp(name, x->id->table, bytes) == 0 &&
           (name[bytes] == '\0' || strcmp(name + bytes, DR_FRONT_SPARE) == 0);
}

/* Spider reads a table's comment as parameters. Every partition overrides this one. */
const char *adm_stamp(struct adm_script *x)
{
    bool is_spider = x->dialect == ADM_MARIADB && adm_is_front(x);
    return adm_format(x, is_spider ? "table \"" DR_SHARD_STAMP "%s\"" : DR_SHARD_STAMP "%s",
                      x->id->owner);
}

bool adm_is_stamped(struct adm_script *x)
{
    const char *stamp = adm_stamp(x);
    return strncmp(adm_at(adm_comment(x, x->id->name), 0), stamp, strlen(stamp)) == 0;
}

void adm_ensure_table(struct adm_script *x, const char *table, const char *columns)
{
    if (json_array_size(adm_comment(x, table)) > 0) {
        return;
    }
    adm_exec(x, "BEGIN");
    if (x->dialect == ADM_POSTGRES) { /* IF NOT EXISTS fails when two sessions meet */
        (void)adm_query(x, "SELECT 1 FROM pg_advisory_xact_lock(hashtext('drover_shards'))");
    }
    adm_run(x, "CREATE TABLE IF NOT EXISTS %s (%s)", table, columns);
    if (x->dialect == ADM_POSTGRES) { /* writers read the version of the map */
        adm_run(x, "GRANT SELECT ON %s TO PUBLIC", table);
    }
    adm_exec(x, "COMMIT");
}
