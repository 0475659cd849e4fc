/* SPDX-License-Identifier: Apache-2.0 */
/* Turns legal holds into a condition on the rows of one table, and checks a new hold. Runs on the
 * connection's thread.
 *
 * A new hold also records what identifies its table apart from the name: "columns", and in
 * PostgreSQL "oid" and the names of its partitions and parents as "kin". */
#include <string.h>
#include <text/store/sql_table/catalog/postgres_held.sql.h>
#include <text/store/sql_table/catalog/postgres_kin.sql.h>

#include "base/json_build.h"
#include "store/sharded.h"
#include "store/sql_legal.h"
#include "store/sql_text/sqltext.h"

enum { BLOCK_BYTES = 4096 };

/* How a hold relates to a table. */
struct relation {
    struct dr_arena *arena;
    bool is_missing;   /* the hold's table is gone */
    bool is_hidden;    /* this login cannot tell */
    bool covers;       /* the hold's expression applies to all rows */
    const char *parts; /* otherwise to the rows of these oids, or NULL */
};

static struct dr_value parameter(const char *text)
{
    return (struct dr_value){.type = DR_V_TEXT,
                             .data = text == NULL ? "" : text,
                             .len = text == NULL ? 0 : strlen(text)};
}

static bool is_certain(const json_t *hold)
{
    return json_is_true(json_object_get(hold, "certain"));
}

/* A failure that says something about the statement, rather than about the connection. */
static bool is_rejection(enum dr_code rc)
{
    return rc != DR_OK && dr_code_retry(rc) == DR_RETRY_NEVER;
}

static enum dr_code ignore_row(DR_UNUSED void *arg, DR_UNUSED const struct dr_value *v,
                               DR_UNUSED uint32_t count, DR_UNUSED struct dr_err *err)
{
    return DR_OK;
}

/* Releases `sql`. */
static enum dr_code ask(struct dr_sqldb *db, struct dr_str *sql, dr_sqldb_row_fn row, void *arg,
                        struct dr_err *err)
{
    enum dr_code rc =
        sql->is_short ? dr_fail_nomem(err) : dr_sqldb_query(db, sql->data, NULL, 0, row, arg, err);
    dr_str_fini(sql);
    return rc;
}

static json_t *columns_of(const struct dr_sql_table *t)
{
    json_t *names = json_array();
    for (uint32_t i = 0; i < t->column_count; i++) {
        dr_json_push(&names, json_string_nocheck(t->column[i].name));
    }
    return names;
}

/* ---- one hold and one table ---- */

static enum dr_code take_relation(void *arg, const struct dr_value *v, DR_UNUSED uint32_t count,
                                  struct dr_err *err)
{
    struct relation *r = arg;
    r->is_missing = v[0].i == 0;
    r->covers = v[1].i != 0;
    if (v[2].type != DR_V_TEXT) {
        return DR_OK;
    }
    r->parts = dr_arena_printf(r->arena, "%.*s", (int)v[2].len, (const char *)v[2].data);
    return r->parts == NULL ? dr_fail_nomem(err) : DR_OK;
}

static enum dr_code look_for_table(struct dr_sqldb *db, const json_t *hold, struct relation *r,
                                   struct dr_err *err)
{
    const char *table = dr_legal_text(hold, "table");
    struct dr_str sql = {0};
    dr_str_add(&sql, "SELECT 1 FROM ");
    dr_sql_quote_name(&sql, dr_legal_text(hold, "database"));
    dr_str_addc(&sql, '.');
    dr_sql_quote_name(&sql, table);
    dr_str_add(&sql, " LIMIT 0");
    const enum dr_code rc = ask(db, &sql, ignore_row, NULL, err);
    r->is_missing = is_rejection(rc);
    r->is_hidden = rc == DR_DENIED;
    return r->is_missing ? DR_OK : rc;
}

static enum dr_code relate(struct dr_sqldb *db, const json_t *hold, const struct dr_sql_table *t,
                           struct relation *r, struct dr_err *err)
{
    const char *table = dr_legal_text(hold, "table");
    const struct dr_value param[] = {
        parameter(dr_legal_text(hold, "database")), parameter(table),
        parameter(is_certain(hold) ? dr_legal_text(hold, "oid") : NULL), parameter(t->schema),
        parameter(t->name)};
    if (t->shard_of != NULL && table != NULL && strcmp(t->shard_of, table) == 0) {
        r->covers = true;
        return DR_OK;
    }
    if (json_is_true(json_object_get(hold, "sharded"))) {
        r->covers = t->shard_of != NULL ? table == NULL : dr_legal_names(hold, NULL, t->name);
        return DR_OK;
    }
    if (t->dialect == DR_SQL_POSTGRES) {
        return dr_sqldb_query(db, postgres_held_sql, param, sizeof param / sizeof param[0],
                              take_relation, r, err);
    }
    r->covers = dr_legal_names(hold, t->schema, t->name);
    return r->covers || table == NULL ? DR_OK : look_for_table(db, hold, r, err);
}

/* Whether `t` could be the hold's table under a new name. */
static bool may_be_renamed(const json_t *hold, const struct dr_sql_table *t,
                           const struct relation *r)
{
    const bool is_near = dr_legal_names(hold, t->schema, NULL);
    if (!r->is_missing || (!is_near && !is_certain(hold))) {
        return false;
    }
    json_t *columns = columns_of(t);
    const bool is_alike = columns == NULL || json_equal(columns, json_object_get(hold, "columns"));
    json_decref(columns);
    return is_alike || (is_near && is_certain(hold) && !r->is_hidden);
}

static void add_term(const char *where, const struct relation *r, struct dr_str *out)
{
    dr_str_add(out, out->len > 0 ? " OR " : "");
    if (!r->covers) {
        dr_str_addf(out, "tableoid IN (%s) AND ", r->parts);
    }
    dr_sql_add_where(out, where != NULL ? where : "1 = 1");
    dr_str_add(out, " IS NOT FALSE");
}

struct reading {
    struct dr_sqldb *db;
    const struct dr_sql_table *table;
    struct dr_arena *arena;
    struct dr_str terms;
    bool is_named;      /* a hold is on the table itself */
    const char *reader; /* a hold whose subquery reads the table */
    struct dr_sql_legal *out;
};

static enum dr_code refuse(struct reading *g, const char *text, struct dr_err *err)
{
    g->out->refusal = text;
    dr_err_clear(err);
    return text == NULL ? dr_fail_nomem(err) : DR_OK;
}

static void add_names(const char *const *name, uint32_t count, struct dr_str *out)
{
    for (uint32_t i = 0; i < count; i++) {
        dr_str_add(out, i > 0 ? ", " : "");
        dr_sql_quote_name(out, name[i]);
    }
}

/* Changing a table that a hold's subquery reads could change what the hold selects. If it is a
 * parent, the rows that held rows refer to are held too; otherwise all are. */
static void add_reader(struct reading *g, const json_t *hold)
{
    const struct dr_sql_table *t = g->table;
    const char *where = dr_legal_text(hold, "where");
    bool is_parent = false;
    if (where == NULL || !dr_sql_reads_table(where, t->name)) {
        return;
    }
    for (const struct dr_sql_foreign_key *k = t->child; k < t->child + t->child_count; k++) {
        if (k->columns.count == 0 || !dr_legal_names(hold, k->child_schema, k->child_table)) {
            continue;
        }
        dr_str_add(&g->terms, g->terms.len > 0 ? " OR ((" : "((");
        add_names(k->parent_column, k->columns.count, &g->terms);
        dr_str_add(&g->terms, ") IN (SELECT ");
        add_names(k->child_column, k->columns.count, &g->terms);
        dr_str_add(&g->terms, " FROM ");
        dr_sql_quote_name(&g->terms, k->child_schema);
        dr_str_addc(&g->terms, '.');
        dr_sql_quote_name(&g->terms, k->child_table);
        dr_str_add(&g->terms, " WHERE ");
        dr_sql_add_where(&g->terms, where);
        dr_str_add(&g->terms, " IS NOT FALSE)) IS TRUE");
        is_parent = true;
    }
    *(is_parent ? &g->out->name : &g->reader) = dr_legal_text(hold, "name");
}

static enum dr_code add_hold(struct reading *g, const json_t *hold, struct dr_err *err)
{
    const char *name = dr_legal_text(hold, "name");
    const char *table = dr_legal_text(hold, "table");
    const char *where = dr_legal_text(hold, "where");
    struct relation r = {.arena = g->arena};
    struct dr_str sql = {0};
    enum dr_code rc = relate(g->db, hold, g->table, &r, err);
    if (rc == DR_OK && may_be_renamed(hold, g->table, &r)) {
        g->out->name = name;
        return refuse(g,
                      dr_arena_printf(g->arena,
                                      "legal hold %s is on %s, which this login cannot find; if it "
                                      "was renamed, hold it under its new name and release %s",
                                      name, table != NULL ? table : dr_legal_text(hold, "database"),
                                      name),
                      err);
    }
    if (rc != DR_OK || (!r.covers && r.parts == NULL)) {
        if (rc == DR_OK && !r.is_missing) {
            add_reader(g, hold);
        }
        return rc;
    }
    g->out->name = name;
    g->is_named = true;
    add_term(where, &r, &g->terms);
    dr_str_addf(&sql, "SELECT 1 FROM %s WHERE %s LIMIT 0", g->table->quoted,
                dr_str_text(&g->terms));
    rc = ask(g->db, &sql, ignore_row, NULL, err);
    return !is_rejection(rc)
               ? rc
               : refuse(g,
                        dr_arena_printf(g->arena,
                                        "the expression of legal hold %s fails (%.300s); add a "
                                        "hold that works, and release %s",
                                        name, err->msg, name),
                        err);
}

enum dr_code dr_sql_legal_read(struct dr_sqldb *db, const struct dr_legal_holds *holds,
                               const struct dr_sql_table *t, struct dr_arena *a,
                               struct dr_sql_legal *out, struct dr_err *err)
{
    struct reading g = {.db = db, .table = t, .arena = a, .out = out};
    enum dr_code rc = DR_OK;
    *out = (struct dr_sql_legal){0};
    if (!dr_legal_has_holds(holds) || t->is_view) {
        return DR_OK;
    }
    const char *near = NULL;
    out->holds = holds;
    for (size_t i = 0; rc == DR_OK && out->refusal == NULL && i < json_array_size(holds->list);
         i++) {
        const json_t *hold = json_array_get(holds->list, i);
        near = dr_legal_names(hold, t->schema, NULL) ? dr_legal_text(hold, "name") : near;
        rc = add_hold(&g, hold, err);
    }
    if (rc == DR_OK && out->refusal == NULL && near != NULL &&
        dr_sql_table_fires_users(t, DR_SQL_ON_DELETE)) {
        rc = refuse(&g,
                    dr_arena_printf(a,
                                    "deleting its rows runs a trigger, which could change rows "
                                    "under legal hold %s",
                                    near),
                    err);
    }
    const bool is_all = out->refusal != NULL || (!g.is_named && g.reader != NULL);
    out->name = out->name != NULL ? out->name : g.reader;
    if (rc == DR_OK && (is_all || g.terms.len > 0 || g.terms.is_short)) {
        out->held = dr_arena_printf(a, "(%s)", is_all ? "1 = 1" : dr_str_text(&g.terms));
        rc = out->held == NULL || g.terms.is_short ? dr_fail_nomem(err) : DR_OK;
    }
    dr_str_fini(&g.terms);
    return rc;
}

void dr_sql_legal_add(const struct dr_sql_legal *l, struct dr_str *sql, bool *is_first)
{
    const bool is_inverted = l->holds != NULL && l->holds->is_inverted;
    if (l->held != NULL || is_inverted) {
        dr_str_addf(sql, "%s%s%s", *is_first ? " WHERE " : " AND ", is_inverted ? "" : "NOT ",
                    l->held != NULL ? l->held : "1 = 0");
        *is_first = false;
    }
}

enum dr_code dr_sql_legal_guard(const struct dr_sql_legal *l, struct dr_err *err)
{
    return l->refusal == NULL ? DR_OK : dr_fail(err, DR_REFUSED, "%s", l->refusal);
}

enum dr_code dr_sql_legal_find(struct dr_sqldb *db, const struct dr_legal_holds *holds,
                               const char *schema, const char *table, const char **name_out,
                               struct dr_err *err)
{
    struct dr_sql_table *t = NULL;
    struct dr_sql_legal legal = {0};
    enum dr_code rc = dr_sql_table_read(db, schema != NULL ? schema : dr_sqldb_info(db)->schema,
                                        table, DR_SQL_FOR_GUARDS, &t, err);
    if (rc == DR_OK) {
        rc = dr_sql_legal_read(db, holds, t, t->arena, &legal, err);
    }
    if (rc == DR_OK) {
        rc = dr_sql_legal_guard(&legal, err);
    }
    *name_out = legal.name;
    dr_sql_table_destroy(t);
    return rc == DR_NOT_FOUND ? DR_OK : rc;
}

/* ---- a new hold ---- */

static enum dr_code take_counts(void *arg, const struct dr_value *v, DR_UNUSED uint32_t count,
                                DR_UNUSED struct dr_err *err)
{
    struct dr_legal_count *c = arg;
    c->items += (uint64_t)v[0].i;
    c->undecided += (uint64_t)(v[0].i - v[1].i);
    return DR_OK;
}

enum dr_code dr_sql_legal_count(struct dr_sqldb *db, const char *schema, const char *table,
                                const char *where, struct dr_legal_count *sum, struct dr_err *err)
{
    struct dr_str sql = {0};
    where = where != NULL ? where : "1 = 1";
    enum dr_code rc =
        dr_sql_check_where("where", where, dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES, err);
    if (rc != DR_OK) {
        return rc;
    }
    dr_str_add(&sql, "SELECT count(*), count(CASE WHEN ");
    dr_sql_add_where(&sql, where);
    dr_str_add(&sql, " THEN 1 END) FROM ");
    dr_sql_quote_name(&sql, schema);
    dr_str_addc(&sql, '.');
    dr_sql_quote_name(&sql, table);
    dr_str_add(&sql, " WHERE ");
    dr_sql_add_where(&sql, where);
    dr_str_add(&sql, " IS NOT FALSE");
    rc = ask(db, &sql, take_counts, sum, err);
    return is_rejection(rc) && rc != DR_DENIED ? (err->code = DR_INPUT) : rc;
}

static enum dr_code take_name(void *arg, const struct dr_value *v, DR_UNUSED uint32_t count,
                              struct dr_err *err)
{
    return json_array_append_new(arg, json_stringn_nocheck(v[0].data, v[0].len)) == 0
               ? DR_OK
               : dr_fail_nomem(err);
}

static enum dr_code examine_schema(struct dr_sqldb *db, const char *schema,
                                   struct dr_legal_count *out, struct dr_err *err)
{
    static const char *const list[] = {
        [DR_SQL_MARIADB] =
            "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = ? "
            "AND TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED')",
        [DR_SQL_POSTGRES] = "SELECT relname::text FROM pg_catalog.pg_class c JOIN "
                            "pg_catalog.pg_namespace n ON n.oid = relnamespace WHERE nspname = "
                            "?::text AND relkind IN ('r', 'p') AND NOT EXISTS (SELECT FROM "
                            "pg_catalog.pg_inherits WHERE inhrelid = c.oid)",
        [DR_SQL_SQLITE] = "SELECT name FROM sqlite_master WHERE ? = 'main' AND type = 'table' AND "
                          "name NOT GLOB 'sqlite_*'"};
    const struct dr_value param = parameter(schema);
    json_t *names = json_array();
    enum dr_code rc =
        dr_sqldb_query(db, list[dr_sqldb_info(db)->dialect], &param, 1, take_name, names, err);
    if (rc == DR_OK && json_array_size(names) == 0) {
        rc = dr_fail(err, DR_NOT_FOUND, "%s has no tables that this login can see", schema);
    }
    for (size_t i = 0; rc == DR_OK && i < json_array_size(names); i++) {
        rc = dr_sql_legal_count(db, schema, json_string_value(json_array_get(names, i)), NULL, out,
                                err);
    }
    json_decref(names);
    return rc;
}

static enum dr_code take_kin(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    if (v[2].i == 0) {
        return take_name(json_object_get(arg, "kin"), &v[1], count, err);
    }
    return json_object_set_new(arg, "oid", json_stringn(v[0].data, v[0].len)) == 0
               ? DR_OK
               : dr_fail_nomem(err);
}

/* A table with a dot in its name wins over "schema.table". */
static enum dr_code find_table(struct dr_sqldb *db, const char *schema, const char *name,
                               struct dr_arena *a, struct dr_sql_table **out, struct dr_err *err)
{
    const char *dot = strchr(name, '.');
    enum dr_code rc = DR_NOT_FOUND;
    if (schema != NULL) {
        rc = dr_sql_table_read(db, schema, name, DR_SQL_STORAGE, out, err);
    } else {
        (void)dr_fail(err, rc, "the URL names no database");
    }
    if (rc == DR_NOT_FOUND && dot != NULL) {
        schema = dr_arena_printf(a, "%.*s", (int)(dot - name), name);
        rc = schema == NULL ? dr_fail_nomem(err)
                            : dr_sql_table_read(db, schema, dot + 1, DR_SQL_STORAGE, out, err);
    }
    if (rc == DR_OK && (*out)->is_view) {
        return dr_fail(err, DR_INPUT, "%s is a view; hold the tables that it reads", name);
    }
    return rc;
}

static enum dr_code examine_table(struct dr_sqldb *db, const struct dr_sql_table *t,
                                  json_t *selection, struct dr_legal_count *out, struct dr_err *err)
{
    const char *where = dr_legal_text(selection, "where");
    const struct dr_value param[] = {parameter(t->schema), parameter(t->name)};
    const bool is_postgres = t->dialect == DR_SQL_POSTGRES;
    if (t->shard_of != NULL) {
        return dr_fail(err, DR_INPUT,
                       "%s is a shard, which may move; hold the table with --url " DR_SHARDED_URL
                       " --table %s, or through its front",
                       t->name, t->shard_of);
    }
    enum dr_code rc = dr_sql_legal_count(db, t->schema, t->name, where, out, err);
    if (rc != DR_OK) {
        return rc;
    }
    if (json_object_update_new(selection,
                               json_pack("{s:s, s:s, s:o, s:[]}", "database", t->schema, "table",
                                         t->listed_name, "columns", columns_of(t), "kin")) != 0) {
        return dr_fail_nomem(err);
    }
    return !is_postgres ? DR_OK
                        : dr_sqldb_query(db, postgres_kin_sql, param, 2, take_kin, selection, err);
}

enum dr_code dr_sql_legal_examine(struct dr_sqldb *db, json_t *selection,
                                  struct dr_legal_count *out, struct dr_err *err)
{
    const char *table = dr_legal_text(selection, "table");
    const char *schema = dr_legal_text(selection, "database");
    struct dr_sql_table *t = NULL;
    schema = schema != NULL ? schema : dr_sqldb_info(db)->schema;
    if (table == NULL && (schema == NULL || json_object_get(selection, "where") != NULL)) {
        return dr_fail(err, DR_INPUT, "name the %s",
                       schema == NULL ? "database with --database" : "table with --table");
    }
    if (table == NULL) {
        enum dr_code rc = examine_schema(db, schema, out, err);
        return rc != DR_OK || json_object_set_new(selection, "database", json_string(schema)) == 0
                   ? rc
                   : dr_fail_nomem(err);
    }
    struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    enum dr_code rc = a == NULL ? dr_fail_nomem(err) : find_table(db, schema, table, a, &t, err);
    if (rc == DR_OK && t != NULL) {
        rc = examine_table(db, t, selection, out, err);
    }
    dr_sql_table_destroy(t);
    dr_arena_destroy(a);
    return rc;
}

enum dr_code dr_sql_legal_recount(struct dr_sqldb *db, const json_t *hold, uint64_t *out,
                                  struct dr_err *err)
{
    struct dr_legal_count sum = {0};
    const char *schema = dr_legal_text(hold, "database");
    const char *table = dr_legal_text(hold, "table");
    if (schema == NULL) {
        return dr_fail(err, DR_UNSUPPORTED, "the hold is on a sharded table");
    }
    enum dr_code rc = table == NULL ? examine_schema(db, schema, &sum, err)
                                    : dr_sql_legal_count(db, schema, table,
                                                         dr_legal_text(hold, "where"), &sum, err);
    *out = sum.items;
    return rc;
}
