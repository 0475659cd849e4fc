/* SPDX-License-Identifier: Apache-2.0 */
/* Connects to a destination, and says how its history table is created. Any thread. */
#include "sql/rows/create.h"
#include "base/named.h"
#include "base/url.h"
#include "sql/dest/dest_private.h"
#include <stdio.h>
#include <text/sql/dest/readers.sql.h>
#include <text/sql/dest/restrict.sql.h>
#include <text/sql/dest/subscribed.sql.h>

const char *dest_file_of(const char *url, char path[PATH_MAX])
{
    const size_t skip = strlen(DR_URL_FILE);
    if (!dr_url_is_file(url)) {
        return NULL;
    }
    (void)snprintf(path, PATH_MAX, "%.*s", (int)(dr_named_url_bytes(url) - skip), url + skip);
    return path;
}

/* Rows that were moved before are only in the table of the plan. */
static enum dr_code check_name(const char *url, struct dr_err *err)
{
    char name[DR_NAMED_NAME_BYTES];
    DR_AUTO(free) char *today = NULL;
    enum dr_code rc = dr_named_record(url, &today, err);
    if (today != NULL && !dr_url_is_same_place(url, today)) {
        (void)dr_named_name_of(url, name);
        return dr_fail(
            err, DR_REFUSED,
            "store %s has another address than at the plan; give it the old one again, or "
            "roll back with --dest %s",
            name, name);
    }
    return rc;
}

enum dr_code dest_connect(const char *url, struct dr_sqldb **out, struct dr_err *err)
{
    char path[PATH_MAX];
    const char *file = dest_file_of(url, path);
    DR_TRY(check_name(url, err));
    return file != NULL ? dr_sqldb_open_file(file, out, err) : dr_sqldb_open(url, out, err);
}

static enum dr_code take_answer(void *arg, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    *(bool *)arg = v->type == DR_V_INT && v->i != 0;
    return DR_OK;
}

enum dr_code dest_ask(struct dr_sqldb *db, const char *sql, const struct dr_value *param,
                      uint32_t param_count, bool *is_so_out, struct dr_err *err)
{
    *is_so_out = false;
    return dr_sqldb_query(db, sql, param, param_count, take_answer, is_so_out, err);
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
    *out = dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES && shape->engine != NULL &&
           strcmp(shape->engine, "postgresql") == 0;
    for (uint32_t i = 0; *out && i < shape->column_count; i++) {
        const char *name = shape->column[i].type;
        const struct dr_value type = dest_text(name == NULL ? "text" : name);
        DR_TRY(dest_ask(db, "SELECT to_regtype(?::text) IS NOT NULL", &type, 1, out, err));
    }
    return DR_OK;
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
    if (own == NULL) {
        return dr_fail_text(err);
    }
    DR_TRY(knows_types(db, shape, &create.has_user_types, err));
    return dr_sql_add_create(&create, sql, err);
}

enum dr_code dr_dest_check_subscribers(struct dr_sqldb *db, const char *schema, const char *table,
                                       const char *parent, struct dr_arena *a,
                                       const char **warning_out, struct dr_err *err)
{
    const struct dr_value name[] = {dest_text(schema), dest_text(parent != NULL ? parent : "")};
    struct dr_value is_subscribed = {0};
    bool is_published = false;
    if (dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES) {
        DR_TRY(dr_sqldb_value(db, subscribed_sql, name, 2, a, &is_subscribed, &is_published, err));
    }
    if (!is_published) {
        return DR_OK;
    }
    if (is_subscribed.i != 0) {
        return dr_fail(
            err, DR_REFUSED,
            "the new table %s.%s would be published, and would stop a subscriber that lacks it; "
            "create it on each subscriber and then here, as docs/sql-purge.md describes",
            schema, table);
    }
    *warning_out = "new tables are published; if a replication slot feeds a PostgreSQL subscriber, "
                   "create them there first";
    return DR_OK;
}

enum dr_code dest_add_create(struct dr_sqldb *db, const char *schema,
                             const struct dr_sql_shape *shape, struct dr_str *sql,
                             struct dr_err *err)
{
    if (shape != NULL) {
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
    struct dr_value found = {0};
    bool is_found = false;
    if (dr_sqldb_info(db)->dialect != DR_SQL_POSTGRES) {
        return DR_OK;
    }
    if (source != NULL) {
        const struct dr_value name[] = {dest_text(from->schema), dest_text(from->table)};
        DR_TRY(dr_sqldb_value(source, readers_sql, name, 2, a, &found, &is_found, err));
    }
    const struct dr_value param[] = {dest_text(dr_str_text(sql)), dest_text(restrict_sql),
                                     dest_text(to->schema), dest_text(to->table),
                                     is_found ? found : dest_text("{}")};
    enum dr_code rc = DR_OK;
    if (rc != DR_OK ||
        (rc = dr_sqldb_value(db, join, param, 5, a, &found, &is_found, err)) != DR_OK) {
        return rc;
    }
    dr_str_clear(sql);
    dr_str_addn(sql, found.data, found.len);
    return DR_OK;
}
