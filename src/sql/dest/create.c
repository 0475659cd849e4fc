/* SPDX-License-Identifier: Apache-2.0 */
/* Connects to a destination, and says how its history table is created. Any thread. */
#include "sql/rows/create.h"
#include "base/named.h"
#include "base/url.h"
#include "base/words.h"
#include "data/warning.h"
#include "sql/dest/dest_private.h"
#include <stdio.h>
#include <text/sql/dest/readers.sql.h>
#include <text/sql/dest/restrict.sql.h>
#include <text/sql/dest/subscribed.sql.h>

const char *dest_file_of(const char *url, char path[PATH_MAX])
{
    const size_t skip = strlen(DR_URL_FILE);
    if (!dr_url_is_file(url)) {
        return nullptr;
    }
    (void)snprintf(path, PATH_MAX, "%.*s", (int)(dr_named_url_bytes(url) - skip), url + skip);
    return path;
}

/* Rows that were moved before are only in the table of the plan. */
static enum dr_code check_name(const char *url, struct dr_err *err)
{
    char name[DR_NAMED_NAME_BYTES];
    DR_AUTO(free) char *today = nullptr;
    enum dr_code rc = dr_named_record(url, &today, err);
    if (today != nullptr && !dr_url_is_same_location(url, today)) {
        (void)dr_named_name_of(url, name);
        return dr_fail(
            err, DR_REFUSED,
            "store %s has another address than at the plan; give it the old one again, or "
            "roll back with --dest %s",
            name, name);
    }
    return rc;
}

enum dr_code dest_connect(const char *url, const struct dr_sqldb_guards *guards,
                          struct dr_sqldb **out, struct dr_err *err)
{
    char path[PATH_MAX];
    const char *file = dest_file_of(url, path);
    DR_TRY(check_name(url, err));
    if (file == nullptr) {
        return dr_sqldb_open_guarded(url, guards, out, err);
    }
    DR_TRY(dr_sqldb_open_file(file, out, err));
    return dr_sqldb_guard(*out, guards, err); /* a file passes every gate */
}

enum dr_code dest_describe(struct dr_sqldb *db, const char *schema, const char *name,
                           struct dr_sql_table **out, struct dr_err *err)
{
    enum dr_code rc = dr_sql_table_describe(db, schema, name, out, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

void dest_aim_shape(struct dr_sql_shape *shape, const struct dr_dest_table *to)
{
    shape->schema = to->schema;
    shape->table = to->table;
    shape->column_count -=
        shape->column_count > 1 && shape->column[shape->column_count - 1].is_rowid;
}

enum dr_code dest_read_shape(const json_t *schema, struct dr_arena *a, struct dr_sql_shape *out,
                             struct dr_err *err)
{
    enum dr_code rc =
        dr_sql_shape_parse(json_array_get(json_object_get(schema, "tables"), 0), a, out, err);
    out->engine = dr_json_get_text(schema, "engine");
    return rc;
}

/* Whether PostgreSQL knows every type of the shape, which a live table of its kind has given. */
static enum dr_code knows_types(struct dr_sqldb *db, const struct dr_sql_shape *shape, bool *out,
                                struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    *out = x.is_pg && dr_is_same_text(shape->engine, "postgresql");
    for (uint32_t i = 0; *out && i < shape->column_count; i++) {
        dr_sql_bind_text(&x, shape->column[i].type == nullptr ? "text" : shape->column[i].type);
        *out = dr_sql_number(&x, "SELECT to_regtype(?::text) IS NOT NULL") != 0;
    }
    return x.rc;
}

static enum dr_code add_history_create(struct dr_sqldb *db, const struct dr_sql_shape *shape,
                                       struct dr_str *sql, struct dr_err *err)
{
    DR_AUTO(json) json_t *own = dr_sql_schema_json(db, json_array());
    struct dr_sql_create create = {.shape = shape,
                                   .from_engine = shape->engine,
                                   .to_engine = dr_json_get_text(own, "engine"),
                                   .schema = shape->schema,
                                   .table = shape->table,
                                   .has_key = true};
    if (own == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(knows_types(db, shape, &create.has_user_types, err));
    return dr_sql_add_create(&create, sql, err);
}

enum dr_code dr_dest_check_subscribers(struct dr_sqldb *db, const char *schema, const char *table,
                                       const char *parent, struct dr_arena *a,
                                       struct dr_warnings *warnings, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, a, err);
    dr_sql_bind_text(&x, schema);
    dr_sql_bind_text(&x, parent != nullptr ? parent : "");
    const bool is_subscribed = x.is_pg && dr_sql_number(&x, "%s", subscribed_sql) != 0;
    if (x.count == 0) { /* it is not published */
        return x.rc;
    }
    if (is_subscribed) {
        return dr_fail(
            err, DR_REFUSED,
            "the new table %s.%s would be published, and would stop a subscriber that lacks it; "
            "create it on each subscriber and then here, as docs/guides/sql.md describes",
            schema, table);
    }
    dr_warn(warnings, DR_WARN_AFFECTS_APPLICATION,
            "new tables are published; if a replication slot feeds a PostgreSQL subscriber, "
            "create them there first");
    return DR_OK;
}

enum dr_code dest_add_create(struct dr_sqldb *db, const char *schema,
                             const struct dr_sql_shape *shape, struct dr_str *sql,
                             struct dr_err *err)
{
    if (shape != nullptr) {
        return add_history_create(db, shape, sql, err);
    }
    dest_add_ledger_create(db, schema, sql);
    return DR_OK;
}

enum dr_code dr_dest_restrict(struct dr_sqldb *source, const struct dr_dest_table *from,
                              struct dr_sqldb *db, const struct dr_dest_table *to,
                              struct dr_arena *a, struct dr_str *sql, struct dr_err *err)
{
    static const char join[] =
        "SELECT format('DO %L', format('DECLARE s text; BEGIN EXECUTE %L; EXECUTE %L INTO s USING "
        "%L, %L, %L; EXECUTE s; END', ?::text, ?::text, ?::text, ?::text, ?::text))";
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, a, err);
    const char *readers = nullptr;
    if (!x.is_pg) {
        return DR_OK;
    }
    if (source != nullptr) {
        DR_AUTO(script) struct dr_sql_script at_source = dr_sql_script(source, a, err);
        dr_sql_bind_text(&at_source, from->schema);
        dr_sql_bind_text(&at_source, from->table);
        readers = dr_sql_string(&at_source, "%s", readers_sql);
        DR_TRY(at_source.rc);
    }
    dr_sql_bind_text(&x, dr_sql_keep(&x, sql));
    dr_sql_bind_text(&x, restrict_sql);
    dr_sql_bind_text(&x, to->schema);
    dr_sql_bind_text(&x, to->table);
    dr_sql_bind_text(&x, readers != nullptr ? readers : "{}");
    const char *joined = dr_sql_string(&x, "%s", join);
    dr_str_add(sql, joined != nullptr ? joined : "");
    return x.rc;
}
