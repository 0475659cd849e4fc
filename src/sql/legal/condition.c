/* SPDX-License-Identifier: Apache-2.0 */
/* Turns legal holds into a condition on the rows of one table. Runs on the connection's thread. */
#include <string.h>
#include <strings.h>

#include "base/redact.h"
#include "base/words.h"
#include "sql/db/script.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/legal/legal_private.h"
#include "sql/parse/facts.h"

/* ---- how a hold relates to a table ---- */

struct relation {
    bool is_missing;      /* the hold's table is gone */
    bool is_hidden;       /* this login cannot tell */
    bool covers;          /* the hold's condition applies to all rows */
    struct dr_str *parts; /* otherwise to the rows of these oids */
    bool is_named;        /* it does so because of the hold's own table, and not of a former one */
};

static enum dr_code take_table(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    struct relation *r = arg;
    const bool is_attached = v[HELD_IS_GUESSED].i == 0;
    r->is_missing = r->is_missing && !is_attached;
    r->covers = r->covers || v[HELD_PLACE].i == 2;
    if (v[HELD_PLACE].i > 0) {
        r->is_named = r->is_named || is_attached;
        dr_str_addf(r->parts, "%s%.*s", r->parts->len > 0 ? ", " : "", (int)v[HELD_OID].len,
                    (const char *)v[HELD_OID].data);
    }
    return DR_OK;
}

static bool is_alike(const struct dr_legal_hold *hold, const struct dr_sql_table *t)
{
    return hold_has_columns(hold, t) && hold->columns.count == t->column_count;
}

static enum dr_code look_for_table(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                                   const struct dr_sql_table *t, struct relation *r,
                                   struct dr_err *err)
{
    struct dr_str sql = {};
    dr_sql_quote_table(&sql, hold->database, hold->table);
    const enum dr_code rc = hold_probe(db, sql.data, err);
    dr_str_fini(&sql);
    r->is_missing = hold_is_rejection(rc);
    r->is_hidden = rc == DR_DENIED;
    if (rc != DR_OK && !r->is_missing) {
        return rc;
    }
    if (r->is_hidden || !hold_has_columns(hold, t)) {
        return DR_OK;
    }
    /* Any partition may have been exchanged with a table like it. */
    r->covers =
        hold->is_partitioned && t->partitions.count == 0 &&
        (dr_legal_names(hold, t->schema, nullptr) || (hold->is_certain && is_alike(hold, t)));
    return r->covers ? DR_OK : hold_has_moved_to(db, hold, t->schema, t->name, &r->covers, err);
}

/* Most held tables have kept their name and have no relatives, so no other table has their rows.
 * That answer is remembered with the tables' descriptions, which saves a query for each pair. */
static enum dr_code relate_in_postgres(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                                       const struct dr_sql_table *t, struct relation *r,
                                       struct dr_err *err)
{
    static const char sql[] =
        "SELECT 'x'::text FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = "
        "relnamespace "
        "WHERE nspname = ?::text AND relname = ?::text AND ?::text IN ('', c.oid::text) "
        "AND ?::text IN ('', c.oid::text) AND relkind = 'r' AND NOT relhassubclass "
        "AND NOT EXISTS (SELECT FROM pg_catalog.pg_inherits WHERE inhrelid = c.oid)";
    const struct dr_value param[] = {hold_parameter(hold->database), hold_parameter(hold->table),
                                     hold_parameter(hold->oid), hold_parameter(hold->parts)};
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(HOLD_BLOCK_BYTES);
    const char *alone = "";
    if (hold->table != nullptr && !dr_legal_names(hold, t->schema, t->name) &&
        strcmp(hold->table, t->listed_name) != 0) {
        DR_TRY(dr_sqldb_catalog_text(db, sql, param, sizeof param / sizeof *param, arena, &alone,
                                     err));
    }
    if (alone[0] != '\0') {
        return DR_OK;
    }
    r->is_missing = true;
    return hold_find_tables(db, hold, t, take_table, r, err);
}

static enum dr_code relate(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                           const struct dr_sql_table *t, struct relation *r, struct dr_err *err)
{
    if (t->shard_of != nullptr && hold->table != nullptr && strcmp(t->shard_of, hold->table) == 0) {
        r->covers = true;
    } else if (hold->is_sharded) {
        r->covers = t->shard_of != nullptr ? hold->table == nullptr
                                           : dr_legal_names(hold, nullptr, t->name);
    } else if (t->dialect == DR_SQL_POSTGRES) {
        return relate_in_postgres(db, hold, t, r, err);
    } else if (hold->table == nullptr || dr_legal_names(hold, t->schema, t->name)) {
        r->covers = dr_legal_names(hold, t->schema, t->name);
    } else {
        return look_for_table(db, hold, t, r, err);
    }
    r->is_named = r->covers;
    return DR_OK;
}

/* Whether `t` could be the hold's table under a new name, although nothing shows that. */
static bool may_be_renamed(const struct dr_legal_hold *hold, const struct dr_sql_table *t,
                           const struct relation *r)
{
    const bool is_near = dr_legal_names(hold, t->schema, nullptr);
    return r->is_missing && !r->covers && (is_near || hold->is_certain) &&
           (is_alike(hold, t) || (is_near && hold->is_certain && !r->is_hidden));
}

/* ---- the condition ---- */

struct reading {
    struct dr_sqldb *db;
    const struct dr_sql_table *table;
    struct dr_arena *arena;
    struct dr_str terms;
    struct dr_str cases; /* " WHEN its terms THEN its name" for each hold */
    bool is_covered;     /* a hold is on the table itself */
    bool is_named;       /* and not only because it may have been that hold's table */
    const char *reader;  /* a hold whose subquery names the table */
    struct dr_sql_legal *out;
};

static enum dr_code DR_PRINTF(3, 4)
    refuse(struct reading *g, struct dr_err *err, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    g->out->refusal = dr_arena_vprintf(g->arena, fmt, args);
    va_end(args);
    g->out->withheld = err != nullptr ? dr_withheld_copy(&err->withheld, g->arena) : nullptr;
    dr_err_clear(err);
    return DR_OK;
}

/* For a statement on `table` in a session with any settings. Never NULL for a row. The condition
 * may have the name of the hold's table in front of its columns. */
static void add_held(const struct dr_legal_hold *hold, const char *table, struct dr_str *out)
{
    const char *text = hold->held != nullptr ? hold->held : hold_own_condition(hold);
    DR_AUTO(str) struct dr_str strict = {};
    text = hold->is_erasing ? hold_tighten(hold, text, &strict) : text;
    const char *own = hold->table;
    const bool is_renamed =
        own != nullptr && strcmp(own, table) != 0 && !dr_sql_may_read_table(text, own);
    DR_AUTO(str) struct dr_str renamed = {};
    for (struct dr_sql_token last = {text, 0}, t; (t = dr_sql_token_after(last)).len > 0;
         last = t) {
        const size_t quotes = t.at[0] == '"';
        dr_str_addn(&renamed, last.at + last.len, (size_t)(t.at - last.at) - last.len);
        if (is_renamed && t.len == strlen(own) + 2 * quotes && t.at[t.len] == '.' &&
            strncasecmp(t.at + quotes, own, strlen(own)) == 0 && !dr_sql_token_is(last, ".")) {
            dr_sql_quote_name(&renamed, table);
        } else {
            dr_str_addn(&renamed, t.at, t.len);
        }
    }
    dr_sql_add_where(out, dr_str_text(&renamed));
    dr_str_add(out, hold->held != nullptr ? "" : " IS NOT FALSE");
}

/* Changing a table that a hold's subquery reads could change what the hold selects. If it is a
 * parent, the rows that held rows refer to are held too; otherwise all are. */
static void add_reader(struct reading *g, const struct dr_legal_hold *hold)
{
    const struct dr_sql_table *t = g->table;
    bool is_parent = false;
    if (hold->where == nullptr ||
        !dr_sql_reads_table(t->dialect, hold_own_condition(hold), t->name)) {
        return;
    }
    for (const struct dr_sql_foreign_key *k = t->child; k < t->child + t->child_count; k++) {
        if (k->columns.count == 0 || !dr_legal_names(hold, k->child_schema, k->child_table)) {
            continue;
        }
        dr_str_add(&g->terms, g->terms.len > 0 ? " OR ((" : "((");
        hold_add_names(&g->terms, k->parent_column, k->columns.count);
        dr_str_add(&g->terms, ") IN (SELECT ");
        hold_add_names(&g->terms, k->child_column, k->columns.count);
        dr_str_add(&g->terms, " FROM ");
        dr_sql_quote_table(&g->terms, k->child_schema, k->child_table);
        dr_str_add(&g->terms, " WHERE ");
        add_held(hold, k->child_table, &g->terms);
        dr_str_add(&g->terms, ")) IS TRUE");
        is_parent = true;
    }
    *(is_parent ? &g->out->name : &g->reader) = hold->name;
}

static void note_risk(struct reading *g, const struct dr_legal_hold *hold)
{
    const char *before = g->out->at_risk;
    g->out->at_risk = dr_arena_printf(g->arena, "%s%s%s", before != nullptr ? before : "",
                                      before != nullptr ? " " : "", hold->name);
}

/* With another search path, the condition may find other operators. */
static enum dr_code compare_paths(struct reading *g, const struct dr_legal_hold *hold,
                                  struct dr_err *err)
{
    const char *path = nullptr;
    DR_TRY(hold->path == nullptr ? DR_OK : dr_sql_read_path(g->db, g->arena, &path, err));
    if (path != nullptr && strcmp(path, hold->path) != 0) {
        note_risk(g, hold);
    }
    return DR_OK;
}

/* Of many keys, only those slices are added in which the condition has lost a row. The others would
 * make every statement slow. */
static enum dr_code add_pins(struct reading *g, const struct dr_legal_hold *hold,
                             struct dr_err *err)
{
    for (size_t i = 0; i < hold->pinned.count; i++) {
        const char *slice = hold->pinned.text[i];
        uint64_t lost = !hold_has_many_pins(g->db, hold);
        if (lost == 0) {
            struct dr_str sql = {};
            dr_str_addf(&sql, "SELECT count(*) FROM %s WHERE ", g->table->quoted);
            dr_sql_add_where(&sql, slice);
            dr_str_add(&sql, " AND NOT ");
            add_held(hold, g->table->name, &sql);
            DR_TRY(hold_ask(g->db, nullptr, &sql, nullptr, &lost, err));
        }
        if (lost > 0) {
            dr_str_add(&g->terms, " OR ");
            dr_sql_add_where(&g->terms, slice);
            dr_str_add(&g->terms, " IS TRUE");
        }
    }
    return DR_OK;
}

/* Fails if row security may hide from this login what the condition looks up. That of the table
 * itself does no harm, so a row of NULLs then stands in for it. */
static enum dr_code check_sight(const struct reading *g, const struct dr_legal_hold *hold,
                                struct dr_err *err)
{
    const struct dr_sql_table *t = g->table;
    if (t->dialect != DR_SQL_POSTGRES || strchr(hold_own_condition(hold), '(') == nullptr) {
        return DR_OK;
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(g->db, g->arena, err);
    x.setting = (struct dr_sqldb_setting){"SET row_security = off", "RESET row_security"};
    dr_str_add(&x.text, "SELECT ");
    add_held(hold, t->name, &x.text);
    dr_str_addf(&x.text, t->has_row_security ? " FROM (SELECT (NULL::%s).*) " : " FROM %s",
                t->quoted);
    dr_sql_number(&x, "%s LIMIT 1", t->has_row_security ? dr_sql_name(&x, t->name) : "");
    return hold_is_rejection(x.rc) && x.rc != DR_DENIED ? DR_OK : x.rc;
}

static enum dr_code try_term(const struct reading *g, const struct dr_legal_hold *hold,
                             const char *term, struct dr_err *err)
{
    struct dr_str sql = {};
    dr_str_addf(&sql, "SELECT 1 FROM %s WHERE %s LIMIT 0", g->table->quoted, term);
    DR_TRY(hold_ask(g->db, nullptr, &sql, nullptr, &(uint64_t){}, err));
    return check_sight(g, hold, err);
}

static enum dr_code add_term(struct reading *g, const struct dr_legal_hold *hold,
                             const struct relation *r, struct dr_err *err)
{
    dr_str_add(&g->terms, g->terms.len > 0 ? " OR " : "");
    const size_t from = g->terms.len;
    if (!r->covers) {
        dr_str_addf(&g->terms, "tableoid IN (%s) AND ", dr_str_text(r->parts));
    }
    dr_str_addc(&g->terms, '(');
    add_held(hold, g->table->name, &g->terms);
    enum dr_code rc = add_pins(g, hold, err);
    dr_str_addc(&g->terms, ')');
    g->out->name = hold->name;
    g->is_covered = true;
    g->is_named = g->is_named || r->is_named;
    if (rc == DR_OK) {
        rc = try_term(g, hold, g->terms.data + from, err);
    }
    if (!hold_is_rejection(rc)) {
        return rc == DR_OK ? compare_paths(g, hold, err) : rc;
    }
    return refuse(g, err,
                  rc == DR_DENIED
                      ? "the expression of legal hold %s fails (%.300s); let this login "
                        "read what %s reads"
                      : "the expression of legal hold %s fails (%.300s); add a hold that "
                        "works, and release %s",
                  hold->name, err->msg, hold->name);
}

/* MariaDB and MySQL: whether the condition makes texts that get the session's collation. */
static bool depends_on_collation(const struct dr_legal_hold *hold)
{
    for (struct dr_sql_token t = {dr_or_empty(hold->where), 0};
         (t = dr_sql_token_after(t)).len > 0;) {
        if (dr_sql_token_is(t, "char json_table")) {
            return true;
        }
    }
    return false;
}

static enum dr_code add_related(struct reading *g, const struct dr_legal_hold *hold,
                                const struct relation *r, struct dr_err *err)
{
    bool is_read = false;
    if (may_be_renamed(hold, g->table, r)) {
        g->out->name = hold->name;
        return refuse(g, err,
                      "legal hold %s is on %s, which this login cannot find; if it "
                      "was renamed, hold it under its new name and release %s",
                      hold->name, hold->table != nullptr ? hold->table : hold->database,
                      hold->name);
    }
    if (r->covers && dr_sqldb_info(g->db)->is_collation_chosen && depends_on_collation(hold)) {
        g->out->name = hold->name;
        return refuse(g, err,
                      "legal hold %s could select other rows in the collation that is set here; "
                      "remove SET NAMES",
                      hold->name);
    }
    if (r->covers || r->parts->len > 0) {
        DR_TRY(add_term(g, hold, r, err));
    } else if (!r->is_missing) {
        add_reader(g, hold);
    }
    /* Children only look up their parents, which are held themselves. */
    if (hold->where != nullptr) {
        DR_TRY(hold_looks_up(g->db, hold_own_condition(hold), g->table, &is_read, err));
    }
    if (is_read) {
        g->out->reader = hold->name;
        note_risk(g, hold);
    }
    return DR_OK;
}

static const char *quote_hold(const struct reading *g, const char *name)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(g->db, g->arena, nullptr);
    return dr_sql_literal(&x, name);
}

/* For the terms from that offset on. */
static void add_case(struct reading *g, const struct dr_legal_hold *hold, size_t from)
{
    if (g->terms.len > from) {
        const size_t joint = from > 0 ? strlen(" OR ") : 0;
        dr_str_addf(&g->cases, " WHEN %s THEN %s", g->terms.data + from + joint,
                    quote_hold(g, hold->name));
    }
}

static struct dr_sql_held held_for_undo(const struct reading *g)
{
    if (g->out->refusal != nullptr) {
        return (struct dr_sql_held){quote_hold(g, g->out->name), g->out->refusal};
    }
    if (!g->is_covered && g->reader != nullptr) {
        return (struct dr_sql_held){.name = quote_hold(g, g->reader)};
    }
    if (g->cases.len > 0) {
        return (struct dr_sql_held){.name = dr_arena_printf(g->arena, "CASE%s END", g->cases.data)};
    }
    return (struct dr_sql_held){};
}

static enum dr_code add_holds(struct reading *g, struct dr_legal_hold *first, struct dr_err *err)
{
    const struct dr_sql_table *t = g->table;
    const char *near = nullptr;
    for (struct dr_legal_hold *hold = first; hold != nullptr; hold = hold->next) {
        const size_t from = g->terms.len;
        DR_TRY(hold_refresh_children(g->db, hold, err));
        for (const struct dr_legal_hold *e = hold; e != nullptr && g->out->refusal == nullptr;
             e = e->next_child) {
            DR_AUTO(str) struct dr_str parts = {};
            struct relation r = {.parts = &parts};
            near = dr_legal_names(e, t->schema, nullptr) ? hold->name : near;
            DR_TRY(relate(g->db, e, t, &r, err));
            DR_TRY(add_related(g, e, &r, err));
        }
        add_case(g, hold, from);
    }
    g->out->for_undo = held_for_undo(g);
    if (g->out->refusal != nullptr || near == nullptr ||
        !dr_sql_table_fires_users(t, DR_SQL_ON_DELETE)) {
        return DR_OK;
    }
    return refuse(g, err,
                  "deleting its rows runs a trigger, which could change rows under "
                  "legal hold %s",
                  near);
}

static enum dr_code read_privileges(struct reading *g, struct dr_err *err)
{
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    enum dr_code rc =
        dr_sql_table_read(g->db, g->table->schema, g->table->name, DR_SQL_PRIVILEGES, &t, err);
    g->out->may_miss_triggers = rc == DR_OK && t->privileges.may_miss_triggers;
    return rc;
}

enum dr_code dr_sql_legal_read(struct dr_sqldb *db, const struct dr_legal_holds *holds,
                               const struct dr_sql_table *t, struct dr_arena *a,
                               struct dr_sql_legal *out, struct dr_err *err)
{
    struct reading g = {.db = db, .table = t, .arena = a, .out = out};
    *out = (struct dr_sql_legal){};
    if (!dr_legal_has_holds(holds) || t->is_view) {
        return DR_OK;
    }
    out->holds = holds;
    enum dr_code rc = add_holds(&g, holds->first, err);
    if (rc == DR_OK && dr_sqldb_info(db)->is_mysql) {
        rc = read_privileges(&g, err);
    }
    const bool is_all = out->refusal != nullptr || (!g.is_covered && g.reader != nullptr);
    out->name = out->name != nullptr ? out->name : g.reader;
    out->at_risk = is_all ? nullptr : out->at_risk;
    out->is_guessed = g.is_covered && !g.is_named;
    if (rc == DR_OK && (is_all || g.terms.len > 0)) {
        out->held = dr_arena_printf(a, "(%s)", is_all ? "1 = 1" : dr_str_text(&g.terms));
    }
    /* A hold means the same inside a statement that runs with the styles of a job's expression. */
    if (out->held != nullptr && dr_sqldb_info(db)->styles[0] != '\0') {
        out->held = dr_sql_styles_shield(out->held, a);
    }
    dr_str_fini(&g.terms);
    dr_str_fini(&g.cases);
    return rc;
}

void dr_sql_legal_add(const struct dr_sql_legal *l, struct dr_str *sql, bool *is_first)
{
    const bool is_inverted = l->holds != nullptr && l->holds->is_inverted;
    if (l->held != nullptr || is_inverted) {
        dr_str_addf(sql, "%s%s%s", *is_first ? " WHERE " : " AND ", is_inverted ? "" : "NOT ",
                    l->held != nullptr ? l->held : "1 = 0");
        *is_first = false;
    }
}

enum dr_code dr_sql_legal_guard(const struct dr_sql_legal *l, struct dr_err *err)
{
    if (l->refusal == nullptr) {
        return DR_OK;
    }
    return dr_withhold_from(err, l->withheld, dr_fail(err, DR_REFUSED, "%s", l->refusal));
}

/* A table that has left the hold's table gets no new held rows, so it may go if it has none. */
static enum dr_code find_obstacle(struct dr_sqldb *db, const struct dr_sql_table *t,
                                  const struct dr_sql_legal *l, const char **name_out,
                                  struct dr_err *err)
{
    struct dr_str sql = {};
    uint64_t found = !l->is_guessed;
    DR_TRY(dr_sql_legal_guard(l, err));
    if (l->is_guessed) {
        dr_str_addf(&sql, "SELECT 1 FROM %s WHERE %s LIMIT 1", t->quoted, l->held);
        DR_TRY(hold_ask(db, nullptr, &sql, nullptr, &found, err));
    }
    *name_out = found > 0 && l->name != nullptr ? l->name : l->reader;
    if (*name_out == nullptr && l->holds != nullptr &&
        dr_sql_table_fires_users(t, DR_SQL_ON_TRUNCATE)) {
        return dr_fail(err, DR_REFUSED,
                       "emptying %s runs a trigger, which could change rows under legal hold %s",
                       t->name, l->holds->first->name);
    }
    return DR_OK;
}

enum dr_code dr_sql_legal_find(struct dr_sqldb *db, const struct dr_legal_holds *holds,
                               const char *schema, const char *table, const char **name_out,
                               struct dr_err *err)
{
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    struct dr_sql_legal legal = {};
    const enum dr_code rc =
        dr_sql_table_read(db, schema != nullptr ? schema : dr_sqldb_info(db)->schema, table,
                          DR_SQL_FOR_GUARDS, &t, err);
    *name_out = nullptr;
    if (rc != DR_OK) {
        return rc == DR_NOT_FOUND ? DR_OK : rc;
    }
    DR_TRY(dr_sql_legal_read(db, holds, t, t->arena, &legal, err));
    return find_obstacle(db, t, &legal, name_out, err);
}
