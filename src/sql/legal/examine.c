/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a new hold, and records what it means at this moment, so that no later session or change
 * gives it another meaning. Runs on the connection's thread. */
#include <string.h>
#include <strings.h>
#include <text/sql/legal/postgres_kin.sql.h>

#include "sql/db/script.h"
#include "sql/legal/legal_private.h"
#include "store/sharded.h"

enum {
    PINNED_ROWS_MAX = 100000,
    PINNED_BYTES_MAX = 4 * 1024 * 1024,
    SAMPLE_ROWS = 200,
    NAMES_SHOWN_MAX = 20,
};

struct examining {
    struct dr_sqldb *db;
    struct dr_arena *arena;
    struct dr_legal_count *count;
};

static enum dr_code warn(const struct examining *x, json_t *text, struct dr_err *err)
{
    return dr_json_add(x->count->warnings, text, err);
}

/* ---- counts ---- */

static enum dr_code take_counts(void *arg, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    struct dr_legal_count *c = arg;
    c->items += (uint64_t)v[0].i;
    c->undecided += (uint64_t)(v[0].i - v[1].i);
    return DR_OK;
}

enum dr_code dr_sql_legal_count(struct dr_sqldb *db, const char *schema, const char *table,
                                const json_t *hold, struct dr_legal_count *sum, struct dr_err *err)
{
    const char *where = hold_own_condition(hold);
    struct dr_str sql = {0};
    dr_str_add(&sql, "SELECT count(*), count(CASE WHEN ");
    dr_sql_add_where(&sql, where);
    dr_str_add(&sql, " THEN 1 END) FROM ");
    dr_sql_quote_table(&sql, schema, table);
    dr_str_add(&sql, " WHERE ");
    dr_sql_add_where(&sql, where);
    dr_str_add(&sql, " IS NOT FALSE");
    const enum dr_code rc = hold_ask(db, hold, &sql, take_counts, sum, err);
    return hold_is_rejection(rc) && rc != DR_DENIED ? (err->code = DR_INPUT) : rc;
}

/* ---- the condition ---- */

/* A column whose type brings its own operators, such as citext, needs the search path. */
static enum dr_code record_path(const struct examining *x, const struct dr_sql_table *t,
                                json_t *hold, struct dr_err *err)
{
    static const char sql[] =
        "SELECT 1 FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_type t ON t.oid = atttypid "
        "JOIN pg_catalog.pg_operator ON oprleft IN (t.oid, typbasetype) "
        "WHERE attrelid = ?::text::regclass AND oprnamespace <> 'pg_catalog'::regnamespace "
        "AND strpos(lower(?::text), lower(attname::text COLLATE \"default\")) > 0 LIMIT 1";
    DR_AUTO(script) struct dr_sql_script script = dr_sql_script(x->db, x->arena, err);
    const char *path = NULL;
    dr_sql_bind_text(&script, t->quoted);
    dr_sql_bind_text(&script, hold_own_condition(hold));
    if (dr_sql_number(&script, sql) == 0) {
        return script.rc;
    }
    DR_TRY(dr_sql_read_path(x->db, x->arena, &path, err));
    return dr_json_set(hold, "path", json_string(path), err);
}

/* A condition that reads the clock holds what it selects now, and what it selects at any later
 * time. *out is NULL for others. */
static enum dr_code find_moving(const struct examining *x, const struct dr_sql_moment *m,
                                const struct dr_sql_table *t, const char **out, struct dr_err *err)
{
    struct dr_sql_clock later = m->clock;
    later.at_us += (DR_DAY_MS + DR_HOUR_MS) * INT64_C(1000);
    enum dr_code rc = dr_sql_clock_fix(&later, m->translated, x->arena, out, err);
    *out = rc == DR_OK && strcmp(*out, m->fixed) != 0 ? m->translated : NULL;
    return *out == NULL ? rc : dr_sql_qualify(m, t, out, x->arena, err);
}

static enum dr_code record_condition(const struct examining *x, const struct dr_sql_table *t,
                                     json_t *hold, struct dr_err *err)
{
    const char *where = dr_json_get_text(hold, "where");
    struct dr_sql_moment m = {
        .db = x->db, .from = t->quoted, .written = where != NULL ? where : DR_SQL_EVERY_ROW};
    DR_TRY(dr_sql_moment_fix(&m, x->arena, err));
    DR_TRY(dr_json_set(hold, "zone", json_string(m.clock.zone), err));
    if (where == NULL) {
        return DR_OK;
    }
    const char *own = m.fixed;
    const char *moving = NULL;
    DR_TRY(dr_sql_qualify(&m, t, &own, x->arena, err));
    DR_TRY(find_moving(x, &m, t, &moving, err));
    const char *both =
        moving == NULL ? own : dr_arena_printf(x->arena, "(%s) OR (%s)", own, moving);
    const char *held = dr_sql_in_any_zone(t, both, m.clock.zone, x->arena);
    if (json_object_update_new(hold, json_pack("{s:s, s:s, s:s*}", "own", own, "held", held,
                                               "moving", moving == NULL ? NULL : both)) != 0) {
        return dr_fail_text(err);
    }
    return t->dialect == DR_SQL_POSTGRES ? record_path(x, t, hold, err) : DR_OK;
}

/* The nodes may have other names for the tables that a condition reads. */
enum dr_code dr_sql_legal_settle(struct dr_sqldb *db, const char *schema, const char *table,
                                 json_t *hold, struct dr_err *err)
{
    const char *where = dr_json_get_text(hold, "where");
    if (where != NULL && dr_sql_has_name(where, "select")) {
        return dr_sql_check_where("where", where, dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES,
                                  err);
    }
    DR_AUTO(sql_table) struct dr_sql_table *t = NULL;
    DR_TRY(dr_sql_table_describe(db, schema, table, &t, err));
    return record_condition(&(struct examining){db, t->arena, NULL}, t, hold, err);
}

/* ---- keys ---- */

/* Records conditions that name the first held rows by their keys: all of them for "pinned", and
 * otherwise the first. The key stays unset if there are none, or if they cannot be written. */
static enum dr_code record_keys(const struct examining *x, json_t *hold, const char *key,
                                uint64_t rows_max, bool with_values, struct dr_err *err)
{
    const struct dr_sql_selection s = {
        .schema = dr_json_get_text(hold, "database"),
        .table = dr_json_get_text(hold, "table"),
        .where = dr_arena_printf(x->arena, "(%s) IS NOT FALSE", hold_own_condition(hold)),
        .zone = dr_json_get_text(hold, "zone"),
        .pinned_max = rows_max,
        .pins_values = with_values};
    struct dr_spool *slices = dr_spool_create();
    struct dr_sql_fixed fixed;
    DR_AUTO(json) json_t *texts = json_array();
    size_t bytes = 0;
    enum dr_code rc = dr_sql_selection_fix(x->db, &s, slices, x->arena, &fixed, err);
    for (uint64_t n = 0; rc == DR_OK && bytes <= PINNED_BYTES_MAX && n < dr_spool_count(slices);
         n++) {
        DR_AUTO(free) char *slice = NULL;
        if ((rc = dr_spool_read(slices, n, &slice, err)) == DR_OK) {
            bytes += strlen(slice);
            dr_json_push(&texts, json_string(slice));
        }
    }
    if (rc == DR_OK && bytes > 0 && bytes <= PINNED_BYTES_MAX) {
        rc = dr_json_set(
            hold, key, json_incref(rows_max > SAMPLE_ROWS ? texts : json_array_get(texts, 0)), err);
    }
    dr_spool_destroy(slices);
    return rc == DR_REFUSED ? DR_OK : rc; /* SQLite allows NULL in a key */
}

/* What depends on other rows could be released by changing those, so its keys are kept. */
static enum dr_code pin(const struct examining *x, json_t *hold, uint64_t rows, struct dr_err *err)
{
    bool looks_up = false;
    DR_TRY(hold_looks_up(x->db, hold_own_condition(hold), NULL, &looks_up, err));
    if (!looks_up) {
        return DR_OK;
    }
    /* A few more may have come since the count. */
    if (!(rows > PINNED_ROWS_MAX)) {
        DR_TRY(record_keys(x, hold, "pinned", UINT64_C(2) * PINNED_ROWS_MAX, false, err));
    }
    if (json_object_get(hold, "pinned") != NULL) {
        return DR_OK;
    }
    return warn(x,
                json_sprintf("the keys of the %llu rows in %s cannot be kept, so your application "
                             "would release them by changing the rows that they are found by",
                             (unsigned long long)rows, dr_json_get_text(hold, "table")),
                err);
}

static enum dr_code record_sample(const struct examining *x, json_t *hold, struct dr_err *err)
{
    DR_TRY(record_keys(x, hold, "sample", SAMPLE_ROWS, true, err));
    if (json_object_get(hold, "sample") == NULL) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *copies = json_array();
    enum dr_code rc = DR_OK;
    if ((rc = hold_find_sampled(x->db, hold, copies, err)) == DR_OK &&
        (rc = dr_json_set(hold, "copies", json_incref(copies), err)) == DR_OK) {
        rc = record_keys(x, hold, "sample_keys", SAMPLE_ROWS, false, err);
    }
    return rc;
}

/* ---- tables ---- */

static enum dr_code take_kin(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    return json_object_update_new(arg, json_loadb(v[0].data, v[0].len, 0, NULL)) == 0
               ? DR_OK
               : dr_fail_text(err);
}

static enum dr_code record_kin(const struct examining *x, json_t *hold, struct dr_err *err)
{
    const struct dr_value param[] = {hold_parameter(dr_json_get_text(hold, "database")),
                                     hold_parameter(dr_json_get_text(hold, "table"))};
    return dr_sqldb_info(x->db)->dialect != DR_SQL_POSTGRES
               ? DR_OK
               : dr_sqldb_query(x->db, postgres_kin_sql, param, 2, take_kin, hold, err);
}

static enum dr_code record_table(const struct dr_sql_table *t, json_t *hold, struct dr_err *err)
{
    json_t *columns = json_array();
    for (uint32_t i = 0; i < t->column_count; i++) {
        dr_json_push(&columns, json_string_nocheck(t->column[i].name));
    }
    return json_object_update_new(hold,
                                  json_pack("{s:s, s:s, s:o, s:[], s:b}", "database", t->schema,
                                            "table", t->listed_name, "columns", columns, "kin",
                                            "is_partitioned", t->partitions.count > 0)) == 0
               ? DR_OK
               : dr_fail_text(err);
}

/* The rows among which the condition can be NULL. That is any row if it reads JSON, or is NULL
 * for some already. */
static enum dr_code record_nulls(const struct examining *x, const struct dr_sql_table *t,
                                 json_t *hold, uint64_t undecided, struct dr_err *err)
{
    const char *condition = hold_own_condition(hold);
    const char *nulls = "1 = 0";
    bool is_plain = undecided == 0;
    for (const struct dr_sql_column *c = t->column; c < t->column + t->column_count; c++) {
        const bool is_named = dr_sql_has_name(condition, c->name);
        is_plain = is_plain && !(is_named && c->logical == DR_LOGICAL_JSON);
        if (is_named && c->is_nullable && nulls != NULL) {
            nulls = dr_arena_printf(x->arena, "%s OR %s IS NULL", nulls, c->quoted);
        }
    }
    return is_plain ? dr_json_set(hold, "nulls", json_string(nulls), err) : DR_OK;
}

/* Counts the rows of a recorded table and condition, and notes how to find them again. */
static enum dr_code record_rows(const struct examining *x, const struct dr_sql_table *t,
                                json_t *hold, struct dr_err *err)
{
    struct dr_legal_count own = {0};
    enum dr_code rc = dr_sql_legal_count(x->db, dr_json_get_text(hold, "database"),
                                         dr_json_get_text(hold, "table"), hold, &own, err);
    x->count->items += own.items;
    x->count->undecided += own.undecided;
    if (rc != DR_OK || (rc = record_kin(x, hold, err)) != DR_OK ||
        (rc = record_nulls(x, t, hold, own.undecided, err)) != DR_OK || own.items == 0 ||
        (rc = pin(x, hold, own.items, err)) != DR_OK ||
        dr_sqldb_info(x->db)->dialect == DR_SQL_POSTGRES) {
        return rc;
    }
    return record_sample(x, hold, err);
}

/* An archive of a table that is gone may be from before a rename. So may one of a table like the
 * hold's, whose name the hold's contains: orders and orders_2025. */
static enum dr_code add_former_names(const struct examining *x, const json_t *archived,
                                     const json_t *hold, json_t *kin, struct dr_err *err)
{
    const char *schema = dr_json_get_text(hold, "database");
    const size_t bytes = strlen(schema);
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < json_array_size(archived); i++) {
        const char *shown = json_string_value(json_array_get(archived, i));
        const bool has_schema = strncmp(shown, schema, bytes) == 0 && shown[bytes] == '.';
        const char *name = has_schema ? shown + bytes + 1 : shown;
        DR_AUTO(sql_table) struct dr_sql_table *t = NULL;
        if (has_schema || strchr(shown, '.') == NULL) {
            rc = dr_sql_table_read(x->db, schema, name, 0, &t, err);
        }
        if (hold_is_rejection(rc) || (t != NULL && hold_has_columns(hold, t) &&
                                      strcasestr(dr_json_get_text(hold, "table"), name) != NULL)) {
            rc = dr_json_add(kin, json_string(name), err);
        }
    }
    return rc;
}

static enum dr_code record_child(const struct examining *x, json_t *hold, json_t *child,
                                 struct dr_err *err)
{
    struct dr_sql_table *t = NULL;
    json_t *names = json_object_get(hold, "archive_names");
    enum dr_code rc = dr_sql_table_read(x->db, dr_json_get_text(child, "database"),
                                        dr_json_get_text(child, "table"), DR_SQL_STORAGE, &t, err);
    if (rc == DR_OK && (rc = record_table(t, child, err)) == DR_OK &&
        (rc = dr_json_set(child, "zone", json_incref(json_object_get(hold, "zone")), err)) ==
            DR_OK) {
        rc = record_rows(x, t, child, err);
    }
    dr_sql_table_destroy(t);
    DR_TRY(rc);
    return json_array_append(names, json_object_get(child, "table")) != 0 ||
                   json_array_extend(names, json_object_get(child, "kin")) != 0
               ? dr_fail_text(err)
               : add_former_names(x, json_object_get(hold, "archived"), child, names, err);
}

static enum dr_code warn_of_children(const struct examining *x, const json_t *children,
                                     struct dr_err *err)
{
    const size_t count = json_array_size(children);
    DR_AUTO(str) struct dr_str text = {0};
    dr_str_add(&text, "the rows that refer to held rows are not held, in ");
    for (size_t i = 0; i < count && i < NAMES_SHOWN_MAX; i++) {
        const json_t *child = json_array_get(children, i);
        dr_str_addf(&text, "%s%s.%s", i > 0 ? ", " : "", dr_json_get_text(child, "database"),
                    dr_json_get_text(child, "table"));
    }
    if (count > NAMES_SHOWN_MAX) {
        dr_str_addf(&text, " and %zu more tables", count - NAMES_SHOWN_MAX);
    }
    dr_str_add(&text, "; --with-children holds them too");
    return count == 0 ? DR_OK : warn(x, json_string(text.data), err);
}

static enum dr_code record_family(const struct examining *x, const struct dr_sql_table *t,
                                  json_t *hold, json_t *children, struct dr_err *err)
{
    json_t *names = json_array();
    DR_TRY(dr_json_set(hold, "archive_names", names, err));
    DR_TRY(record_rows(x, t, hold, err));
    DR_TRY(add_former_names(x, json_object_get(hold, "archived"), hold, names, err));
    if (!dr_json_get_flag(hold, "with_children")) {
        return warn_of_children(x, children, err);
    }
    for (size_t i = 0; i < json_array_size(children); i++) {
        DR_TRY(record_child(x, hold, json_array_get(children, i), err));
    }
    return dr_json_set(hold, "children", json_incref(children), err);
}

/* A table with a dot in its name wins over "schema.table". */
static enum dr_code find_table(const struct examining *x, const char *schema, const char *name,
                               struct dr_sql_table **out, struct dr_err *err)
{
    const char *dot = strchr(name, '.');
    enum dr_code rc = schema != NULL
                          ? dr_sql_table_read(x->db, schema, name, DR_SQL_STORAGE, out, err)
                          : dr_fail(err, DR_NOT_FOUND, "the URL names no database");
    if (rc == DR_NOT_FOUND && dot != NULL) {
        schema = dr_arena_printf(x->arena, "%.*s", (int)(dot - name), name);
        rc = dr_sql_table_read(x->db, schema, dot + 1, DR_SQL_STORAGE, out, err);
    }
    return rc;
}

static enum dr_code examine_table(const struct examining *x, const struct dr_sql_table *t,
                                  json_t *hold, struct dr_err *err)
{
    DR_AUTO(json) json_t *children = NULL;
    if (t->is_view) {
        return dr_fail(err, DR_INPUT, "%s is a view; hold the tables that it reads", t->name);
    }
    if (t->shard_of != NULL) {
        return dr_fail(err, DR_INPUT,
                       "%s is a shard, which may move; hold the table with --url " DR_SHARDED_URL
                       " --table %s, or through its front",
                       t->name, t->shard_of);
    }
    DR_TRY(record_table(t, hold, err));
    enum dr_code rc = DR_OK;
    if (rc == DR_OK && (rc = record_condition(x, t, hold, err)) == DR_OK &&
        (rc = hold_find_children(x->db, hold, &children, err)) == DR_OK) {
        rc = record_family(x, t, hold, children, err);
    }
    return rc;
}

static enum dr_code examine_schema(const struct examining *x, const char *schema, json_t *hold,
                                   struct dr_err *err)
{
    DR_AUTO(json) json_t *tables = json_array();
    DR_TRY(dr_json_set(hold, "database", json_string(schema), err));
    enum dr_code rc = DR_OK;
    if (rc == DR_OK && (rc = hold_list_tables(x->db, hold, tables, err)) == DR_OK &&
        json_array_size(tables) == 0) {
        return dr_fail(err, DR_NOT_FOUND, "%s has no tables that this login can see",
                       dr_json_get_text(hold, "database"));
    }
    if (rc != DR_OK || (rc = record_kin(x, hold, err)) != DR_OK) {
        return rc;
    }
    return dr_sql_legal_recount(x->db, hold, x->count, err);
}

enum dr_code dr_sql_legal_examine(struct dr_sqldb *db, json_t *selection,
                                  struct dr_legal_count *out, struct dr_err *err)
{
    const char *table = dr_json_get_text(selection, "table");
    const char *schema = dr_json_get_text(selection, "database");
    DR_AUTO(sql_table) struct dr_sql_table *t = NULL;
    schema = schema != NULL ? schema : dr_sqldb_info(db)->schema;
    if (table == NULL && (schema == NULL || json_object_get(selection, "where") != NULL ||
                          dr_json_get_flag(selection, "with_children"))) {
        return dr_fail(err, DR_INPUT, "name the %s",
                       schema == NULL ? "database with --database" : "table with --table");
    }
    const struct examining x = {db, dr_arena_create(HOLD_BLOCK_BYTES), out};
    enum dr_code rc = table == NULL ? examine_schema(&x, schema, selection, err)
                                    : find_table(&x, schema, table, &t, err);
    if (rc == DR_OK && t != NULL) {
        rc = examine_table(&x, t, selection, err);
    }
    dr_arena_destroy(x.arena);
    return rc;
}
