/* SPDX-License-Identifier: Apache-2.0 */
/* The survey for a selection by expression: its one table, the index to walk, and the evidence
 * (EXPLAIN QUERY PLAN) of how it will be read. */
#include <string.h>

#include "adapters/sqlite/moment.h"
#include "adapters/sqlite/sqlite_private.h"
#include "base/json_build.h"
#include "base/words.h"
#include "sql/text/sqltext.h"
#include "sql/text/stored_moment.h"
#include "sql/walk/index_advice.h"
#include "sql/walk/tree.h"

constexpr size_t SPEC_PLAN_BYTES = 240;

/* ---- evidence ---- */

struct evidence {
    struct sqlite_store *store;
    struct sqlite_node *node;
    const struct sqlite_open_table *table;
    struct dr_arena *arena;
    json_t *job; /* the request with what the survey has decided so far */
    struct dr_purge_spec spec;
    struct sqlite_walk walk;
    char plan[SPEC_PLAN_BYTES];
    bool has_sort;
    bool serves;      /* the walk's own order narrows what the expression selects */
    bool lacks_index; /* none could serve, however few rows matched */
    struct dr_bound last;
    struct dr_value first[2 * DR_KEY_PARTS_MAX];
    bool has_rows;
};

/* Checks that SQLite accepts the expression, and that it has no parameters. */
static enum dr_code check_where(struct evidence *e, struct dr_err *err)
{
    bool is_first = true;
    if (e->spec.where == nullptr) {
        return DR_OK;
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(e->node->db, nullptr, err);
    dr_str_addf(&x.text, "SELECT 1 FROM %s", e->table->quoted);
    sqlite_add_where(&x, &(struct sqlite_walk){.where = e->spec.where}, &is_first);
    DR_AUTO(statement) struct sqlite_statement s = sqlite_statement(e->node, &x);
    if (x.rc == DR_INPUT) {
        return dr_fail(err, DR_INPUT, "where: %s", sqlite3_errmsg(e->node->sql.db));
    }
    if (x.rc != DR_OK && x.rc != DR_NOMEM) {
        dr_wrap(err, "where");
        return DR_INPUT;
    }
    DR_TRY(x.rc);
    if (sqlite3_bind_parameter_count(s.st) > 0 || sqlite3_stmt_readonly(s.st) == 0) {
        return dr_fail(err, DR_INPUT, "where: it contains a parameter; write the value itself");
    }
    return DR_OK;
}

/* Values of the walk's order at one of its ends. */
static enum dr_code read_end(struct evidence *e, bool is_last, struct dr_value *out,
                             struct dr_err *err)
{
    const struct sqlite_walk *w = &e->walk;
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(e->node->db, e->arena, err);
    for (uint32_t i = 0; i < w->ref_count; i++) {
        dr_str_addf(&x.text, "%s%s", i == 0 ? "SELECT " : ", ", w->ref[i].sql);
    }
    dr_str_addf(&x.text, " FROM %s ORDER BY ", w->table->quoted);
    for (uint32_t i = 0; i < w->ref_count; i++) {
        dr_str_add(&x.text, i == 0 ? "" : ", ");
        sqlite_add_ref(&x, &w->ref[i], false);
        dr_str_add(&x.text, is_last ? " DESC" : "");
    }
    const struct dr_sql_rows rows = dr_sql_query(&x, " LIMIT 1");
    e->has_rows = rows.count > 0;
    for (uint32_t i = 0; i < rows.columns; i++) {
        out[i] = rows.at[0][i].value;
    }
    return x.rc;
}

/* Reads the greatest key, which keeps later rows out. A key with a NULL part gives no bound. */
static enum dr_code find_last(struct evidence *e, struct dr_err *err)
{
    struct dr_value at[2 * DR_KEY_PARTS_MAX] = {};
    if (e->walk.ref_count > sizeof at / sizeof at[0]) {
        return dr_fail(err, DR_UNSUPPORTED, "table %s: a key of more than %d columns",
                       e->table->name, DR_KEY_PARTS_MAX);
    }
    DR_TRY(read_end(e, false, e->first, err));
    DR_TRY(read_end(e, true, at, err));
    uint32_t parts = e->spec.key_count > 0 ? e->spec.key_count : e->table->id_count;
    bool is_bound = e->has_rows && parts <= DR_KEY_PARTS_MAX;
    for (uint32_t i = 0; is_bound && i < parts; i++) {
        is_bound = at[i].type != DR_V_NULL;
    }
    if (e->spec.last.parts > 0) { /* the job gives the last key */
        e->last = e->spec.last;
    } else if (is_bound) {
        e->last.parts = parts;
        memcpy(e->last.part, at, parts * sizeof at[0]);
    }
    e->walk.last = e->last;
    return DR_OK;
}

/* Sends an EXPLAIN QUERY PLAN, and says whether it sorts. Its first line is how the table is read.
 */
static bool explain(struct dr_sql_script *x, char *first)
{
    const struct dr_sql_rows rows = dr_sql_send_rows(x);
    bool has_sort = false;
    dr_copy_text(first, SPEC_PLAN_BYTES, dr_sql_cell(&rows, 0, 3));
    for (size_t i = 0; i < rows.count; i++) {
        has_sort =
            has_sort || strstr(dr_sql_cell(&rows, i, 3), "TEMP B-TREE FOR ORDER BY") != nullptr;
    }
    return has_sort;
}

/* How a batch in the middle of the walk is read. */
static enum dr_code explain_walk(struct evidence *e, struct dr_err *err)
{
    if (e->walk.is_listed) {
        dr_copy_text(e->plan, sizeof e->plan, "one query lists the rows");
        e->has_sort = e->walk.index == nullptr;
        return DR_OK;
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(e->node->db, nullptr, err);
    DR_TRY(sqlite_add_explain(&x, &e->walk, e->has_rows ? e->first : nullptr));
    e->has_sort = explain(&x, e->plan);
    return x.rc;
}

/* How SQLite reads the selected rows, with this index if it is not NULL. "" if it cannot. */
static enum dr_code explain_selection(struct evidence *e, const struct dr_filter *filter,
                                      const struct dr_index *forced, char *plan, struct dr_err *err)
{
    bool is_first = true;
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(e->node->db, nullptr, err);
    dr_str_addf(&x.text, "EXPLAIN QUERY PLAN SELECT * FROM %s", e->table->quoted);
    if (forced != nullptr) {
        dr_str_addf(&x.text, " INDEXED BY %s", dr_sql_name(&x, forced->name));
    }
    sqlite_add_filter(&x, e->table, filter, &is_first);
    sqlite_add_where(&x, &e->walk, &is_first);
    (void)explain(&x, plan);
    if (forced != nullptr && x.rc != DR_NOMEM) {
        dr_sql_ignore_error(&x, x.rc); /* a partial index that lacks rows */
    }
    return x.rc;
}

static bool names_index(const char *plan, const char *name)
{
    const char *at = strstr(plan, " INDEX ");
    const size_t len = strlen(name);
    return at != nullptr && strncmp(at + 7, name, len) == 0 &&
           (at[7 + len] == '\0' || dr_starts_with(at + 7 + len, " ("));
}

/* Whether SQLite would choose the walked index for the expression without a hint. */
static enum dr_code explain_where(struct evidence *e, struct dr_err *err)
{
    char plan[SPEC_PLAN_BYTES];
    enum dr_code rc = explain_selection(e, nullptr, nullptr, plan, err);
    e->serves = dr_starts_with(plan, "SEARCH ") &&
                (e->walk.index == nullptr ? strstr(plan, "PRIMARY KEY") != nullptr
                                          : names_index(plan, e->walk.index_name));
    return rc;
}

/* ---- the survey ---- */

static enum dr_code report(const struct evidence *e, struct dr_survey *survey, struct dr_err *err)
{
    const struct dr_sql_table *t = e->table->described;
    struct dr_sql_survey *out = survey->sql;
    if (e->lacks_index) {
        DR_TRY(dr_sql_advise_index(e->node->db, t, e->spec.where, e->arena, &out->new_index, err));
    }
    json_t *key = json_array();
    for (uint32_t i = 0; i < (e->spec.key_count > 0 ? e->spec.key_count : e->table->id_count);
         i++) {
        const int column = e->walk.ref[i].column;
        const char *name = column < 0 ? "rowid" : e->table->column[column].name;
        dr_json_push(&key, json_string(name));
        dr_sql_survey_list(&out->key, name, e->arena);
        out->first_column = i == 0 ? out->key : out->first_column;
    }
    /* What a cascade would change if foreign keys were enforced. */
    for (const struct dr_sql_foreign_key *k = t->child; k < t->child + t->child_count; k++) {
        if (!k->is_self && k->on_delete != DR_SQL_RESTRICT) {
            dr_sql_survey_list(&out->cascades,
                               dr_arena_printf(e->arena, "%s (on delete %s)", k->child_table,
                                               dr_sql_action_name(k->on_delete)),
                               e->arena);
        }
    }
    out->key_index =
        e->walk.index != nullptr ? dr_arena_strdup(e->arena, e->walk.index_name) : "PRIMARY KEY";
    out->plan = dr_arena_strdup(e->arena, e->plan[0] != '\0' ? e->plan : "?");
    out->is_unique = out->is_by_key = e->walk.is_own_tree;
    out->uses_index = !e->has_sort;
    out->serves = e->serves;
    const struct dr_stored_moment moment = dr_stored_moment_of(e->job);
    DR_AUTO(json)
    json_t *stored = json_pack("{s:o, s:o}", "key", key, "last_key", dr_bound_to_json(&e->last));
    DR_TRY(dr_stored_moment_put(stored, &moment, err));
    DR_AUTO(free) char *text = dr_json_text(stored);
    survey->extra = text == nullptr ? nullptr : dr_arena_strdup(e->arena, text);
    return text == nullptr ? dr_fail_text(err) : DR_OK;
}

/* Reads e->job as the steps will read it. */
static enum dr_code reread_job(struct evidence *e, struct dr_range *r, struct dr_err *err)
{
    DR_AUTO(free) char *text = dr_json_text(e->job);
    r->spec = text == nullptr ? nullptr : dr_arena_strdup(e->arena, text);
    e->last.parts = 0;
    if (r->spec == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(sqlite_spec_parse(r->spec, e->arena, &e->spec, err));
    return check_where(e, err);
}

static enum dr_code gather(struct evidence *e, struct dr_range *r, struct dr_err *err)
{
    DR_TRY(reread_job(e, r, err));
    DR_TRY(sqlite_walk_plan(e->store, e->node, e->table, r, e->arena, &e->walk, err));
    DR_TRY(find_last(e, err));
    DR_TRY(explain_walk(e, err));
    return explain_where(e, err);
}

/* Counts the rows up to the last key, where the walk ends. */
static enum dr_code count_matches(struct evidence *e, const struct dr_range *r,
                                  struct dr_collection *c, struct dr_err *err)
{
    struct dr_chunk *chunk = dr_arena_memdup(e->arena, c->chunk, sizeof *chunk);
    DR_TRY(sqlite_count(e->store, r, &c->rows_matched, err));
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(e->node->db, nullptr, err);
    c->rows_held = sqlite_count_held(e->node, &x, &e->walk, nullptr);
    chunk->rows = c->rows_matched;
    chunk->is_rows_known = true;
    c->chunk = chunk;
    return x.rc;
}

/* The index that SQLite searches for the selection: of its own accord, or when it is forced, which
 * old statistics cannot mislead. *out stays NULL if there is none. */
static enum dr_code find_serving(struct evidence *e, const struct dr_filter *filter, bool is_forced,
                                 const struct dr_index **out, struct dr_err *err)
{
    for (uint32_t i = 0; *out == nullptr && i < e->table->index_count; i++) {
        const struct dr_index *x = &e->table->index[i];
        struct evidence unselected = {.node = e->node, .table = e->table};
        char plan[SPEC_PLAN_BYTES];
        DR_TRY(explain_selection(e, filter, is_forced ? x : nullptr, plan, err));
        if (!names_index(plan, x->name)) {
            continue;
        }
        bool is_search = dr_starts_with(plan, "SEARCH ");
        if (!is_search) { /* all of an index serves too, if it has a WHERE of its own */
            DR_TRY(explain_selection(&unselected, nullptr, x, plan, err));
        }
        *out = is_search || plan[0] == '\0' ? x : nullptr;
    }
    return DR_OK;
}

enum dr_code sqlite_survey_listing(struct sqlite_node *n, const struct sqlite_open_table *t,
                                   struct dr_arena *a, struct dr_collection *c, struct dr_err *err)
{
    struct evidence e = {.node = n, .table = t};
    const struct dr_index *x = nullptr;
    DR_TRY(find_serving(&e, c->filter, false, &x, err));
    if (x != nullptr && x->is_partial) {
        c->serving_index = dr_arena_strdup(a, x->name);
    }
    return DR_OK;
}

/* Makes the index's columns the job's key. The greatest rowid still keeps later rows out. */
static enum dr_code name_key(struct evidence *e, const struct dr_index *x, struct dr_err *err)
{
    json_t *key = json_array();
    for (uint32_t i = 0; i < x->field_count; i++) {
        dr_json_push(&key, json_string(x->field[i]));
    }
    DR_TRY(dr_json_set(e->job, "key", key, err));
    if (e->last.parts != 1 || e->last.part[0].type != DR_V_INT) {
        return DR_OK;
    }
    struct dr_stored_moment moment = dr_stored_moment_of(e->job);
    moment.where = dr_arena_printf(e->arena, "(%s) AND +%s <= %lld", dr_or_empty(moment.where),
                                   e->walk.ref[0].sql, (long long)e->last.part[0].i);
    return dr_stored_moment_put(e->job, &moment, err);
}

/* Keeps the order of the walk, and has the steps take their keys from the index. */
static enum dr_code list_by(struct evidence *e, const struct dr_index *x, struct dr_err *err)
{
    struct dr_stored_moment moment = dr_stored_moment_of(e->job);
    moment.listed_index = x->name;
    return dr_stored_moment_put(e->job, &moment, err);
}

/* The table's own order is the fastest way while many rows match; otherwise look for an index. */
static enum dr_code choose_index(struct evidence *e, struct dr_range *r,
                                 const struct dr_collection *c, struct dr_err *err)
{
    const struct dr_index *x = nullptr;
    const bool is_given = e->spec.key_count > 0 || e->spec.last.parts > 0;
    if (e->spec.where == nullptr || e->serves || (!e->walk.is_listed && is_given)) {
        return DR_OK;
    }
    DR_TRY(find_serving(e, nullptr, false, &x, err));
    DR_TRY(find_serving(e, nullptr, true, &x, err));
    e->lacks_index = x == nullptr;
    if (x == nullptr || (!e->walk.is_listed && dr_sql_is_many(c->rows_matched, c->rows_total))) {
        return DR_OK;
    }
    if (!x->is_partial && !is_given) {
        DR_TRY(name_key(e, x, err));
    } else {
        DR_TRY(list_by(e, x, err));
    }
    DR_TRY(gather(e, r, err));
    e->serves = true;
    return DR_OK;
}

static void add_identity(struct dr_str *sql, const struct sqlite_open_table *t, const char *alias)
{
    for (uint32_t k = 0; k < t->id_count; k++) {
        dr_str_addf(sql, "%s%s.%s", k == 0 ? "" : ", ", alias, t->id[k].sql);
    }
}

static enum dr_code survey_tree(struct evidence *e, struct dr_sql_references *out,
                                struct dr_collection *c, struct dr_err *err)
{
    const struct sqlite_open_table *t = e->table;
    const char *elsewhere = e->walk.references.none_elsewhere;
    const char *column = nullptr;
    struct dr_sql_tree tree = {.ignores_loops = true};
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(e->node->db, nullptr, err);
    dr_str_add(&x.text, "SELECT ");
    add_identity(&x.text, t, t->quoted);
    dr_str_addf(&x.text, " FROM %s WHERE (%s\n) AND %s", t->quoted, e->walk.where,
                elsewhere == nullptr ? "1" : elsewhere);
    dr_sql_send(&x, dr_sql_tree_add_row, &tree);
    for (uint32_t i = 0; i < t->described->child_count; i++) {
        const struct dr_sql_foreign_key *k = &t->described->child[i];
        if (!k->is_self) {
            continue;
        }
        dr_str_add(&x.text, "SELECT ");
        add_identity(&x.text, t, "drover_child");
        dr_str_add(&x.text, ", ");
        add_identity(&x.text, t, "drover_parent");
        dr_str_addf(&x.text, " FROM %s drover_parent, %s drover_child WHERE (", t->quoted,
                    t->quoted);
        add_identity(&x.text, t, "drover_parent");
        dr_str_add(&x.text, ") IN (SELECT ");
        add_identity(&x.text, t, t->quoted);
        dr_str_addf(&x.text, " FROM %s WHERE (%s\n))", t->quoted, e->walk.where);
        for (uint32_t n = 0; n < k->columns.count; n++) {
            column = k->child_column[n];
            dr_str_addf(&x.text, " AND drover_parent.%s = drover_child.%s",
                        dr_sql_name(&x, k->parent_column[n]), dr_sql_name(&x, column));
        }
        dr_sql_send(&x, dr_sql_tree_add_link, &tree);
    }
    out->column = column == nullptr ? nullptr : dr_arena_strdup(e->arena, column);
    return dr_sql_tree_finish(&tree, x.rc, out, c, err);
}

static enum dr_code survey_table(struct evidence *e, const char *spec, struct dr_survey *survey,
                                 struct dr_err *err)
{
    struct dr_collection *c = &survey->collection[0];
    struct dr_range r = {
        .node = "main", .collection = c->name, .access = DR_BY_SCAN, .spec = spec, .epoch = 1};
    DR_TRY(sqlite_node_find(e->store, "main", &e->node, err));
    DR_TRY(sqlite_table_usable(e->node, e->spec.table, &e->table, err));
    DR_TRY(sqlite_fix_moment(e->job, survey->options.age_where, e->arena, err));
    DR_TRY(gather(e, &r, err));
    DR_TRY(count_matches(e, &r, c, err));
    DR_TRY(choose_index(e, &r, c, err));
    if (!e->spec.keeps_rows) {
        sqlite_plan_references(&e->walk, false, e->arena);
    }
    struct dr_sql_references *references = &survey->sql->references;
    references->tables = dr_arena_strdup(e->arena, dr_or_empty(e->walk.references.tables));
    references->is_tree = e->walk.references.is_tree;
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(e->node->db, nullptr, err);
    references->rows = sqlite_count_referenced(&x, &e->walk, nullptr);
    DR_TRY(x.rc);
    if (references->is_tree && e->walk.where != nullptr) {
        DR_TRY(survey_tree(e, references, c, err));
    }
    return report(e, survey, err);
}

enum dr_code sqlite_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                                struct dr_err *err)
{
    struct evidence e = {.store = impl, .arena = survey->arena};
    if (!e.store->is_plain) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "%s: a sharded layout; an expression purges the table of a plain file only, "
                       "use the kind \"purge\" with a filter",
                       e.store->path);
    }
    DR_TRY(sqlite_spec_parse(spec, survey->arena, &e.spec, err));
    if (e.spec.table == nullptr) {
        return dr_fail(err, DR_INPUT, "the request names no table");
    }
    DR_TRY(sqlite_survey_one(e.store, e.spec.table, survey, err));
    survey->sql =
        dr_arena_memdup(e.arena, &(struct dr_sql_survey){.dialect = "sqlite"}, sizeof *survey->sql);
    if (survey->collection[0].is_view) {
        survey->extra = "{}";
        return DR_OK;
    }
    DR_AUTO(json) json_t *job = nullptr;
    DR_TRY(dr_json_parse("request", spec, strlen(spec), &job, err));
    e.job = job;
    return survey_table(&e, spec, survey, err);
}
