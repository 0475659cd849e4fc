/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a new hold, and records what it means at this moment, so that no later session or change
 * gives it another meaning. Runs on the connection's thread. */
#include <string.h>
#include <text/sql/legal/postgres_kin.sql.h>

#include "sql/db/script.h"
#include "sql/legal/legal_private.h"
#include "sql/parse/facts.h"
#include "store/sharded.h"

constexpr int PINNED_ROWS_MAX = 100000;
constexpr size_t PINNED_BYTES_MAX = 4 * 1024 * 1024;
constexpr int SAMPLE_ROWS = 200;

struct examining {
    struct dr_sqldb *db;
    struct dr_arena *arena;
    struct dr_legal_count *count;
};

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
                                const struct dr_legal_hold *hold, struct dr_legal_count *sum,
                                struct dr_err *err)
{
    const char *where = hold_own_condition(hold);
    struct dr_str sql = {};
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
                                struct dr_legal_hold *hold, struct dr_err *err)
{
    static const char sql[] =
        "SELECT 1 FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_type t ON t.oid = atttypid "
        "JOIN pg_catalog.pg_operator ON oprleft IN (t.oid, typbasetype) "
        "WHERE attrelid = ?::text::regclass AND oprnamespace <> 'pg_catalog'::regnamespace "
        "AND strpos(lower(?::text), lower(attname::text COLLATE \"default\")) > 0 LIMIT 1";
    DR_AUTO(script) struct dr_sql_script script = dr_sql_script(x->db, x->arena, err);
    dr_sql_bind_text(&script, t->quoted);
    dr_sql_bind_text(&script, hold_own_condition(hold));
    return dr_sql_number(&script, sql) == 0 ? script.rc
                                            : dr_sql_read_path(x->db, x->arena, &hold->path, err);
}

/* A condition that reads the clock holds what it selects now, and what it selects at any later
 * time. *out is NULL for others. */
static enum dr_code find_moving(const struct examining *x, const struct dr_sql_moment *m,
                                const struct dr_sql_table *t, const char **out, struct dr_err *err)
{
    struct dr_sql_clock later = m->clock;
    later.at_us += (DR_DAY_MS + DR_HOUR_MS) * INT64_C(1000);
    enum dr_code rc = dr_sql_clock_fix(&later, m->translated, x->arena, out, err);
    *out = rc == DR_OK && strcmp(*out, m->fixed) != 0 ? m->translated : nullptr;
    return *out == nullptr ? rc : dr_sql_qualify(m, t, out, x->arena, err);
}

static bool tells_null_from_false(const char *condition)
{
    for (struct dr_sql_token t = {condition, 0}; (t = dr_sql_token_after(t)).len > 0;) {
        if (dr_sql_token_is(t, "false unknown coalesce ifnull isnull distinct") ||
            (t.at[0] == ')' && dr_sql_token_is(dr_sql_token_after(t), "is"))) {
            return true;
        }
    }
    return false;
}

static enum dr_code record_condition(const struct examining *x, const struct dr_sql_table *t,
                                     struct dr_legal_hold *hold, struct dr_err *err)
{
    struct dr_sql_moment m = {.db = x->db,
                              .from = t->quoted,
                              .table = t,
                              .written = hold->where != nullptr ? hold->where : DR_SQL_EVERY_ROW};
    DR_TRY(dr_sql_moment_fix(&m, x->arena, err));
    hold->zone = dr_arena_strdup(x->arena, m.clock.zone);
    if (hold->where == nullptr) {
        return DR_OK;
    }
    hold->is_strict = !tells_null_from_false(m.fixed);
    hold->own = m.fixed;
    const char *moving = nullptr;
    DR_TRY(dr_sql_qualify(&m, t, &hold->own, x->arena, err));
    DR_TRY(find_moving(x, &m, t, &moving, err));
    const char *both = moving == nullptr
                           ? hold->own
                           : dr_arena_printf(x->arena, "(%s) OR (%s)", hold->own, moving);
    hold->held = dr_sql_in_any_zone(t, both, m.clock.zone, x->arena);
    hold->moving = moving == nullptr ? nullptr : both;
    return t->dialect == DR_SQL_POSTGRES ? record_path(x, t, hold, err) : DR_OK;
}

/* The nodes may have other names for the tables that a condition reads. */
enum dr_code dr_sql_legal_settle(struct dr_sqldb *db, const char *schema, const char *table,
                                 struct dr_legal_hold *hold, struct dr_err *err)
{
    if (dr_sql_has_subquery(dr_sqldb_info(db)->dialect, hold->where)) {
        return dr_sql_check_where("where", hold->where,
                                  dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES, err);
    }
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    DR_TRY(dr_sql_table_describe(db, schema, table, &t, err));
    DR_TRY(record_condition(&(struct examining){db, hold->arena, nullptr}, t, hold, err));
    hold->is_strict =
        false; /* one shard cannot show what NULL means, so every job keeps such rows */
    return DR_OK;
}

/* ---- keys ---- */

/* Lists conditions that name the first held rows by their keys. The list is absent if there are
 * none, or if they cannot be written. */
static enum dr_code list_keys(const struct examining *x, const struct dr_legal_hold *hold,
                              uint64_t rows_max, bool with_values, struct dr_legal_list *out,
                              struct dr_err *err)
{
    const struct dr_sql_selection s = {
        .schema = hold->database,
        .table = hold->table,
        .where = dr_arena_printf(x->arena, "(%s) IS NOT FALSE", hold_own_condition(hold)),
        .zone = hold->zone,
        .pinned_max = rows_max,
        .pins_values = with_values};
    struct dr_spool *slices = dr_spool_create();
    struct dr_sql_fixed fixed;
    struct dr_legal_list texts = {.arena = x->arena};
    size_t bytes = 0;
    enum dr_code rc = dr_sql_selection_fix(x->db, &s, slices, x->arena, &fixed, err);
    for (uint64_t n = 0; rc == DR_OK && bytes <= PINNED_BYTES_MAX && n < dr_spool_count(slices);
         n++) {
        DR_AUTO(free) char *slice = nullptr;
        if ((rc = dr_spool_read(slices, n, &slice, err)) == DR_OK) {
            bytes += strlen(slice);
            dr_legal_list_add(&texts, slice);
        }
    }
    *out = rc == DR_OK && bytes > 0 && bytes <= PINNED_BYTES_MAX ? texts : (struct dr_legal_list){};
    dr_spool_destroy(slices);
    return rc == DR_REFUSED ? DR_OK : rc; /* SQLite allows NULL in a key */
}

/* What depends on other rows could be released by changing those, so its keys are kept. */
static enum dr_code pin(const struct examining *x, struct dr_legal_hold *hold, uint64_t rows,
                        struct dr_err *err)
{
    bool looks_up = false;
    DR_TRY(hold_looks_up(x->db, hold_own_condition(hold), nullptr, &looks_up, err));
    if (!looks_up) {
        return DR_OK;
    }
    /* A few more may have come since the count. */
    if (rows <= PINNED_ROWS_MAX) {
        DR_TRY(list_keys(x, hold, UINT64_C(2) * PINNED_ROWS_MAX, false, &hold->pinned, err));
    }
    if (hold->pinned.count > 0) {
        return DR_OK;
    }
    return dr_json_add(
        x->count->warnings,
        json_sprintf("the keys of the %llu rows in %s cannot be kept, so your application "
                     "would release them by changing the rows that they are found by",
                     (unsigned long long)rows, hold->table),
        err);
}

static enum dr_code record_sample(const struct examining *x, struct dr_legal_hold *hold,
                                  struct dr_err *err)
{
    struct dr_legal_list keys, copies = {.arena = x->arena};
    DR_TRY(list_keys(x, hold, SAMPLE_ROWS, true, &keys, err));
    if (keys.count == 0) {
        return DR_OK;
    }
    hold->sample = keys.text[0];
    DR_TRY(hold_find_sampled(x->db, hold, &copies, err));
    hold->copies = copies;
    DR_TRY(list_keys(x, hold, SAMPLE_ROWS, false, &keys, err));
    hold->sample_keys = keys.count > 0 ? keys.text[0] : nullptr;
    return DR_OK;
}

/* ---- tables ---- */

static enum dr_code take_kin(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    DR_AUTO(json) json_t *fields = json_loadb(v[0].data, v[0].len, 0, nullptr);
    dr_legal_hold_read(arg, fields);
    return fields != nullptr ? DR_OK : dr_fail_text(err);
}

static enum dr_code record_kin(const struct examining *x, struct dr_legal_hold *hold,
                               struct dr_err *err)
{
    const struct dr_value param[] = {hold_parameter(hold->database), hold_parameter(hold->table)};
    return dr_sqldb_info(x->db)->dialect != DR_SQL_POSTGRES
               ? DR_OK
               : dr_sqldb_query(x->db, postgres_kin_sql, param, 2, take_kin, hold, err);
}

static void record_table(const struct dr_sql_table *t, struct dr_legal_hold *hold)
{
    hold->database = dr_arena_strdup(hold->arena, t->schema);
    hold->table = dr_arena_strdup(hold->arena, t->listed_name);
    hold->is_partitioned = t->partitions.count > 0;
    hold->columns.arena = hold->kin.arena = hold->arena;
    for (uint32_t i = 0; i < t->column_count; i++) {
        dr_legal_list_add(&hold->columns, t->column[i].name);
    }
}

static bool is_reference(const struct dr_sql_table *t, const char *column)
{
    for (uint32_t i = 0; i < t->foreign_key_count; i++) {
        for (uint32_t k = 0; k < t->foreign_key[i].columns.count; k++) {
            if (strcmp(t->foreign_key[i].child_column[k], column) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* In a reference, NULL means nobody. Elsewhere it may mean unknown, and if the condition is NULL
 * for some rows, they are held. Otherwise a NULL does not equal anything, for every job alike. */
static enum dr_code decide_nulls(const struct examining *x, const struct dr_sql_table *t,
                                 struct dr_legal_hold *hold, struct dr_err *err)
{
    bool has_unknowns = false;
    for (const struct dr_sql_column *c = t->column; c < t->column + t->column_count; c++) {
        has_unknowns |= c->is_nullable && dr_sql_has_name(hold_own_condition(hold), c->name) &&
                        !is_reference(t, c->name);
    }
    struct dr_legal_count rows = {};
    if (hold->is_strict && has_unknowns) {
        DR_TRY(dr_sql_legal_count(x->db, hold->database, hold->table, hold, &rows, err));
    }
    const char **const forms[] = {&hold->own, &hold->held, &hold->moving};
    for (size_t i = 0; hold->is_strict && rows.undecided == 0 && i < sizeof forms / sizeof *forms;
         i++) {
        DR_AUTO(str) struct dr_str strict = {};
        if (*forms[i] != nullptr) {
            *forms[i] = dr_arena_strdup(x->arena, hold_tighten(hold, *forms[i], &strict));
        }
    }
    hold->is_strict = false;
    return DR_OK;
}

/* The rows among which the condition can be NULL. That is any row if it reads JSON, or is NULL
 * for some already. */
static void record_nulls(const struct dr_sql_table *t, struct dr_legal_hold *hold,
                         uint64_t undecided)
{
    const char *condition = hold_own_condition(hold);
    const char *nulls = "1 = 0";
    bool is_plain = undecided == 0;
    for (const struct dr_sql_column *c = t->column; c < t->column + t->column_count; c++) {
        const bool is_named = dr_sql_has_name(condition, c->name);
        is_plain = is_plain && !(is_named && c->logical == DR_LOGICAL_JSON);
        if (is_named && c->is_nullable) {
            nulls = dr_arena_printf(hold->arena, "%s OR %s IS NULL", nulls, c->quoted);
        }
    }
    hold->nulls = is_plain ? nulls : nullptr;
}

/* Counts the rows of a recorded table and condition, and notes how to find them again. */
static enum dr_code record_rows(const struct examining *x, const struct dr_sql_table *t,
                                struct dr_legal_hold *hold, struct dr_err *err)
{
    struct dr_legal_count own = {};
    DR_TRY(dr_sql_legal_count(x->db, hold->database, hold->table, hold, &own, err));
    x->count->items += own.items;
    x->count->undecided += own.undecided;
    DR_TRY(record_kin(x, hold, err));
    record_nulls(t, hold, own.undecided);
    if (own.items == 0) {
        return DR_OK;
    }
    DR_TRY(pin(x, hold, own.items, err));
    return t->dialect == DR_SQL_POSTGRES ? DR_OK : record_sample(x, hold, err);
}

/* An archive of a table that is gone may be from before a rename. So may one of a table like the
 * hold's, whose name the hold's contains: orders and orders_2025. */
static enum dr_code add_former_names(const struct examining *x, struct dr_legal_hold *root,
                                     const struct dr_legal_hold *hold, struct dr_err *err)
{
    const char *schema = hold->database;
    const size_t bytes = strlen(schema);
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < root->archived->count; i++) {
        const char *shown = dr_set_key(root->archived, i, nullptr);
        const bool has_schema = strncmp(shown, schema, bytes) == 0 && shown[bytes] == '.';
        const char *name = has_schema ? shown + bytes + 1 : shown;
        DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
        if (has_schema || strchr(shown, '.') == nullptr) {
            rc = dr_sql_table_read(x->db, schema, name, 0, &t, err);
        }
        if (hold_is_rejection(rc) || (t != nullptr && hold_has_columns(hold, t) &&
                                      strcasestr(hold->table, name) != nullptr)) {
            dr_legal_list_add(&root->archive_names, name);
            rc = DR_OK;
        }
    }
    return rc;
}

static enum dr_code record_relative(const struct examining *x, const struct dr_legal_hold *hold,
                                    struct dr_legal_hold *relative, struct dr_err *err)
{
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    DR_TRY(dr_sql_table_read(x->db, relative->database, relative->table,
                             DR_SQL_STORAGE | DR_SQL_UNENFORCED, &t, err));
    record_table(t, relative);
    relative->zone = hold->zone;
    return record_rows(x, t, relative, err);
}

static enum dr_code record_child(const struct examining *x, struct dr_legal_hold *hold,
                                 struct dr_legal_hold *child, struct dr_err *err)
{
    DR_TRY(record_relative(x, hold, child, err));
    dr_legal_list_add(&hold->archive_names, child->table);
    for (size_t i = 0; i < child->kin.count; i++) {
        dr_legal_list_add(&hold->archive_names, child->kin.text[i]);
    }
    return add_former_names(x, hold, child, err);
}

/* A parent that a held row refers to is in no archive, so the hold keeps none for it. */
static enum dr_code record_family(const struct examining *x, const struct dr_sql_table *t,
                                  struct dr_legal_hold *hold, struct dr_err *err)
{
    struct dr_legal_hold **last = &hold->next_child;
    DR_TRY(hold_find_children(x->db, hold, last, err));
    for (; *last != nullptr; last = &(*last)->next_child) {
        DR_TRY(record_child(x, hold, *last, err));
    }
    DR_TRY(hold_find_parents(x->db, t, hold, last, err));
    for (; *last != nullptr; last = &(*last)->next_child) {
        DR_TRY(record_relative(x, hold, *last, err));
    }
    hold->has_children = true;
    return DR_OK;
}

/* The map has decided about today's links to a person's rows. Later ones are followed. */
static enum dr_code record_links(const struct examining *x, struct dr_legal_hold *hold,
                                 struct dr_err *err)
{
    hold->held = dr_arena_printf(x->arena, "((%s) IS NOT FALSE)", hold->own);
    hold->with_children = hold->has_children = true;
    return hold_list_links(x->db, hold, err);
}

/* A table with a dot in its name wins over "schema.table". */
static enum dr_code find_table(const struct examining *x, const char *schema, const char *name,
                               struct dr_sql_table **out, struct dr_err *err)
{
    const char *dot = strchr(name, '.');
    enum dr_code rc =
        schema != nullptr
            ? dr_sql_table_read(x->db, schema, name, DR_SQL_STORAGE | DR_SQL_UNENFORCED, out, err)
            : dr_fail(err, DR_NOT_FOUND, "the URL names no database");
    if (rc == DR_NOT_FOUND && dot != nullptr) {
        schema = dr_arena_printf(x->arena, "%.*s", (int)(dot - name), name);
        rc =
            dr_sql_table_read(x->db, schema, dot + 1, DR_SQL_STORAGE | DR_SQL_UNENFORCED, out, err);
    }
    return rc;
}

static enum dr_code examine_table(const struct examining *x, const struct dr_sql_table *t,
                                  struct dr_legal_hold *hold, struct dr_err *err)
{
    if (t->is_view) {
        return dr_fail(err, DR_INPUT, "%s is a view; hold the tables that it reads", t->name);
    }
    if (t->shard_of != nullptr) {
        return dr_fail(err, DR_INPUT,
                       "%s is a shard, which may move; hold the table with --url " DR_SHARDED_URL
                       " --table %s, or through its router",
                       t->name, t->shard_of);
    }
    record_table(t, hold);
    const bool is_of_person = hold->own != nullptr;
    hold->archive_names.arena = hold->arena;
    DR_TRY(record_condition(x, t, hold, err));
    DR_TRY(decide_nulls(x, t, hold, err));
    if (is_of_person) {
        DR_TRY(record_links(x, hold, err));
    } else if (hold->with_children) {
        const enum dr_code rc = record_family(x, t, hold, err);
        if (rc == DR_DENIED) {
            dr_wrap(err, "a hold keeps related rows too, unless you give --without-children");
        }
        DR_TRY(rc);
    }
    DR_TRY(record_rows(x, t, hold, err));
    return add_former_names(x, hold, hold, err);
}

static enum dr_code examine_schema(const struct examining *x, const char *schema,
                                   struct dr_legal_hold *hold, struct dr_err *err)
{
    struct dr_legal_list tables = {.arena = x->arena};
    hold->database = dr_arena_strdup(x->arena, schema);
    DR_TRY(hold_list_tables(x->db, hold, &tables, err));
    if (tables.count == 0) {
        return dr_fail(err, DR_NOT_FOUND, "%s has no tables that this login can see",
                       hold->database);
    }
    DR_TRY(record_kin(x, hold, err));
    return dr_sql_legal_recount(x->db, hold, x->count, err);
}

enum dr_code dr_sql_legal_examine(struct dr_sqldb *db, struct dr_legal_hold *hold,
                                  struct dr_legal_count *out, struct dr_err *err)
{
    const char *schema = hold->database;
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    schema = schema != nullptr ? schema : dr_sqldb_info(db)->schema;
    if (hold->table == nullptr &&
        (schema == nullptr || hold->where != nullptr || hold->with_children)) {
        return dr_fail(err, DR_INPUT, "name the %s",
                       schema == nullptr ? "database with --database" : "table with --table");
    }
    const struct examining x = {db, hold->arena, out};
    if (hold->table == nullptr) {
        return examine_schema(&x, schema, hold, err);
    }
    DR_TRY(find_table(&x, schema, hold->table, &t, err));
    return t != nullptr ? examine_table(&x, t, hold, err) : DR_OK;
}
