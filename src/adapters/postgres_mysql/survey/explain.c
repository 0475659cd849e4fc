/* SPDX-License-Identifier: Apache-2.0 */
/* Asks EXPLAIN whether a walk follows its index. */
#include <stdio.h>
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "base/json.h"
#include "base/words.h"
#include "sql/text/sqltext.h"

constexpr int SAMPLE_ROWS = 1000;
constexpr int SMALL_TABLE_ROWS = 50000;
constexpr int EMPTY_PARTITION_COST = 50;

static void make_query(struct dr_sql_script *q, const struct sql_store_walk *w,
                       const struct dr_value *at, const char *head)
{
    bool is_first = true;
    dr_str_addf(&q->text, "%s SELECT ", head);
    sql_store_add_stored(q, w->table);
    q->must_not_sort = w->spec.must_not_sort;
    q->returns_columns = false; /* it returns the plan */
    sql_store_add_from(q, w);
    if (at != nullptr) {
        const struct sql_store_position after = {.at = {at[0]}, .count = 1};
        (void)sql_store_add_behind(q, w, &after, 0, &is_first);
    }
    sql_store_add_selection(q, w, &is_first);
    /* For a forced index MySQL guesses one row for each range, unless there is a subquery. */
    if (dr_sqldb_info(q->db)->is_mysql) {
        sql_store_add_and(q, &is_first);
        dr_str_add(&q->text, "EXISTS (SELECT 1)");
    }
    sql_store_add_order(q, w, false);
    if (w->ref_count > 0) {
        dr_str_addf(&q->text, " LIMIT %d", SAMPLE_ROWS);
    }
}

/* ---- MariaDB: rows of a table ---- */

struct reading {
    const struct sql_store_walk *walk;
    struct sql_store_explained *out;
    bool is_mysql;
    bool is_read;
};

/* The columns of one row of EXPLAIN. */
struct step {
    const struct dr_value *id, *table, *type, *possible_keys, *key, *rows, *note;
};

static bool read_step(bool is_mysql, const struct dr_value *v, uint32_t count, struct step *out)
{
    const uint32_t extra = is_mysql ? 1 : 0; /* MySQL shows partitions in front of the type */
    if (count < 10 + 2 * extra) {
        return false;
    }
    *out = (struct step){&v[0],         &v[2],         &v[3 + extra], &v[4 + extra],
                         &v[5 + extra], &v[8 + extra], &v[count - 1]};
    return true;
}

/* Such a step shows only the rows of the LIMIT, and must rank behind every range. */
static bool is_whole(const struct dr_value *type)
{
    return dr_sql_is(type, "ALL") || dr_sql_is(type, "index");
}

static enum dr_code take_step(void *arg, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    struct reading *r = arg;
    struct step step;
    if (r->is_read || !read_step(r->is_mysql, v, count, &step)) {
        return DR_OK; /* the first step is the table's own, subqueries follow */
    }
    const struct dr_value *type = step.type, *key = step.key, *rows = step.rows, *note = step.note;
    bool is_sorted = note->len == 0 || memmem(note->data, note->len, "filesort", 8) == nullptr;
    bool is_key = r->walk->index != nullptr && dr_sql_is(key, r->walk->index->shown.name);
    r->is_read = true;
    r->out->uses_index = is_key && is_sorted && !dr_sql_is(type, "ALL");
    r->out->estimate = rows->type == DR_V_NULL ? -1 : dr_sql_int(rows);
    r->out->cost = is_whole(type) ? INT64_MAX - 1 : r->out->estimate;
    /* The index is forced, so it is the only possible key: listed if it gives a range at all. */
    r->out->is_narrowed =
        r->walk->index != nullptr && dr_sql_is(step.possible_keys, r->walk->index->shown.name);
    const char *how = dr_sql_is(type, "ALL")     ? "full table scan"
                      : dr_sql_is(type, "index") ? "index scan in order"
                      : dr_sql_is(type, "range") ? "index range scan"
                                                 : "index look-up";
    (void)snprintf(r->out->plan, sizeof r->out->plan, "%s%s%.*s%s", how, key->len > 0 ? " on " : "",
                   key->len > 0 ? (int)key->len : 0, key->len > 0 ? (const char *)key->data : "",
                   is_sorted ? "" : ", then a sort");
    return DR_OK;
}

static enum dr_code explain_mariadb(struct sql_store *s, const struct sql_store_walk *w,
                                    const struct dr_value *at, struct sql_store_explained *out,
                                    struct dr_err *err)
{
    struct reading r = {.walk = w, .out = out, .is_mysql = s->info->is_mysql};
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, err);
    make_query(&q, w, at, "EXPLAIN");
    return dr_sql_send(&q, take_step, &r);
}

struct join {
    const struct sql_store_table *table;
    bool is_mysql;
    double rows; /* of the tables so far */
    int64_t *out;
};

/* A subquery may have become a join that begins with its table. */
static enum dr_code take_joined(void *arg, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    struct join *j = arg;
    struct step step;
    if (!read_step(j->is_mysql, v, count, &step) || step.id->type == DR_V_NULL ||
        dr_sql_int(step.id) != 1 || step.rows->type == DR_V_NULL) {
        return DR_OK;
    }
    j->rows *= (double)dr_sql_int(step.rows);
    if (dr_sql_is(step.table, j->table->name) && !is_whole(step.type) &&
        j->rows < (double)*j->out) {
        *j->out = (int64_t)j->rows;
    }
    return DR_OK;
}

/* ---- PostgreSQL: JSON ---- */

struct finding {
    bool has_sort;
    const char *index; /* of the scan of the table itself, NULL: none */
    const char *scan;
    int64_t rows;
    double cost;
    const char *condition; /* on the index; NULL: none */
};

static bool is_node(const json_t *plan, const char *type)
{
    const char *node = dr_json_get_text(plan, "Node Type");
    return node != nullptr && strcmp(node, type) == 0;
}

static double cost_of(const json_t *plan)
{
    return json_number_value(json_object_get(plan, "Total Cost"));
}

static const json_t *main_child(const json_t *plan)
{
    DR_JSON_EACH (child, json_object_get(plan, "Plans")) {
        const char *as = dr_json_get_text(child, "Parent Relationship");
        if (as != nullptr &&
            dr_is_listed(as, "Outer Member child children")) { /* also custom scans */
            return child;
        }
    }
    return nullptr;
}

/* Follows the outer side of the plan; subqueries are not part of the walk. */
static void read_plan(const json_t *plan, struct finding *f)
{
    for (int depth = 0; plan != nullptr && depth < 32; depth++) {
        /* An incremental sort only orders rows that are equal in the index. */
        f->has_sort = f->has_sort || is_node(plan, "Sort");
        f->scan = dr_json_get_text(plan, "Node Type");
        f->index = dr_json_get_text(plan, "Index Name");
        f->rows = dr_json_get_integer(plan, "Plan Rows");
        f->cost = cost_of(plan);
        f->condition = dr_json_get_text(plan, "Index Cond");
        plan = main_child(plan);
    }
}

/* Subqueries nest deeper, and partitions take more bytes, than a user's JSON may. */
static enum dr_code parse_plan(const struct dr_value *v, json_t **out, struct dr_err *err)
{
    DR_AUTO(json)
    json_t *answer = v->type == DR_V_TEXT ? json_loadb(v->data, v->len, 0, nullptr) : nullptr;
    *out = json_incref(json_object_get(json_array_get(answer, 0), "Plan"));
    return *out != nullptr ? DR_OK
                           : dr_fail(err, DR_INPUT, "the server's answer to EXPLAIN is not JSON");
}

static enum dr_code take_plan(void *arg, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    struct reading *r = arg;
    struct finding f = {};
    DR_AUTO(json) json_t *plan = nullptr;
    DR_TRY(parse_plan(v, &plan, err));
    read_plan(plan, &f);
    const char *name = r->walk->index == nullptr ? nullptr : r->walk->index->shown.name;
    /* A partitioned table is walked by the indexes of its partitions, which have other names. */
    bool is_key = f.index != nullptr && name != nullptr &&
                  (strcmp(f.index, name) == 0 || r->walk->table->is_partitioned);
    /* A front asks its shards for rows in the order of their primary key. */
    const bool is_front = name != nullptr && dr_starts_with(name, "drover_key_") &&
                          f.scan != nullptr && strcmp(f.scan, "Foreign Scan") == 0;
    r->out->uses_index = (is_key || is_front) && !f.has_sort;
    r->out->is_narrowed =
        is_key &&
        (r->walk->ref_count == 0 ||
         (f.condition != nullptr && dr_sql_has_name(f.condition, r->walk->index->shown.field[0])));
    r->out->has_other_index = !is_key && f.index != nullptr;
    r->out->cost = dr_sql_int(&(struct dr_value){.type = DR_V_REAL, .r = f.cost});
    r->out->estimate = f.rows;
    (void)snprintf(r->out->plan, sizeof r->out->plan, "%s%s%s%s", f.scan == nullptr ? "?" : f.scan,
                   f.index == nullptr ? "" : " on ", f.index == nullptr ? "" : f.index,
                   f.has_sort ? ", then a sort" : "");
    return DR_OK;
}

/* The aliases of partitions begin with their table's name. A nearly empty one is always scanned. */
static bool is_scan_of(const json_t *plan, const struct sql_store_table *t)
{
    if (!t->is_partitioned) {
        return strcmp(dr_json_get_string(plan, "Relation Name"), t->name) == 0;
    }
    return dr_starts_with(dr_json_get_string(plan, "Alias"), t->name) &&
           !(is_node(plan, "Seq Scan") && cost_of(plan) < EMPTY_PARTITION_COST);
}

/* Counts the plan's scans of the table, in subqueries too, and those that read all of it. One that
 * costs more than `most` ends early, as in a merge join. */
static void count_scans(const json_t *plan, const struct sql_store_table *table, double most,
                        uint32_t *all, uint32_t *whole)
{
    const json_t *plans = json_object_get(plan, "Plans");
    if (is_scan_of(plan, table)) {
        *all += 1;
        *whole += json_object_get(plan, "Index Cond") == nullptr &&
                  !is_node(plan, "Bitmap Heap Scan") && cost_of(plan) <= most;
    }
    for (size_t i = 0; i < json_array_size(plans); i++) {
        count_scans(json_array_get(plans, i), table, most, all, whole);
    }
}

static enum dr_code take_unforced(void *arg, const struct dr_value *v, uint32_t count,
                                  struct dr_err *err)
{
    const struct join *j = arg;
    uint32_t all = 0, whole = 0;
    DR_AUTO(json) json_t *plan = nullptr;
    DR_TRY(parse_plan(v, &plan, err));
    count_scans(plan, j->table, 4 * cost_of(plan), &all, &whole);
    *j->out = all > 0 && whole == 0 ? dr_json_get_integer(plan, "Plan Rows") : *j->out;
    return DR_OK;
}

static enum dr_code ask_postgres(struct sql_store *s, const struct sql_store_walk *w,
                                 const struct dr_value *at, struct sql_store_explained *out,
                                 struct dr_err *err)
{
    struct reading r = {.walk = w, .out = out};
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, err);
    make_query(&q, w, at, "EXPLAIN (FORMAT JSON)");
    return dr_sql_send(&q, take_plan, &r);
}

/* The plan when only one way is left: an index in order, or for a walk without order a bitmap,
 * which PostgreSQL builds only from an index that narrows the search. */
static enum dr_code ask_postgres_forced(struct sql_store *s, const struct sql_store_walk *w,
                                        const struct dr_value *at, struct sql_store_explained *out,
                                        struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, nullptr, err);
    DR_TRY(dr_sql_begin(&x));
    dr_sql_bind_text(&x, w->ref_count > 0 ? "enable_bitmapscan" : "enable_indexscan");
    dr_sql_bind_text(&x, w->ref_count > 0 ? "enable_sort" : "enable_indexonlyscan");
    dr_sql_exec(&x, "SELECT set_config(name, 'off', true) FROM "
                    "unnest(ARRAY['enable_seqscan', 'jit', ?::text, ?::text]) name");
    const enum dr_code rc = dr_sql_ok(&x) ? ask_postgres(s, w, at, out, err) : x.rc;
    dr_sqldb_rollback(s->db);
    return rc;
}

/* At most the rows of such a slice are read and sorted, whatever step a plan begins with. */
static bool names_keys(const struct sql_store_walk *w)
{
    return w->spec.is_slice && w->index != nullptr && w->index->is_strict;
}

/* The planner prefers to scan a small table, so ask how it would read a large one. */
static enum dr_code explain_postgres(struct sql_store *s, const struct sql_store_walk *w,
                                     const struct dr_value *at, struct sql_store_explained *out,
                                     struct dr_err *err)
{
    DR_TRY(ask_postgres(s, w, at, out, err));
    if (out->uses_index || w->table->rows_estimate >= SMALL_TABLE_ROWS || names_keys(w)) {
        return DR_OK;
    }
    struct sql_store_explained large = {};
    DR_TRY(ask_postgres_forced(s, w, at, &large, err));
    if (large.uses_index) {
        large.estimate = out->estimate;
        large.has_other_index = out->has_other_index;
        *out = large;
    }
    return DR_OK;
}

enum dr_code sql_store_explain(struct sql_store *s, const struct sql_store_walk *w,
                               const struct dr_value *at, struct sql_store_explained *out,
                               struct dr_err *err)
{
    *out = (struct sql_store_explained){.estimate = -1};
    enum dr_code rc =
        s->is_pg ? explain_postgres(s, w, at, out, err) : explain_mariadb(s, w, at, out, err);
    if (rc != DR_OK) {
        dr_wrap(err, "the plan of the statement");
    } else if (!out->uses_index && names_keys(w)) {
        out->uses_index = true;
        dr_copy_text(out->plan, sizeof out->plan, "look-up of the fixed keys");
    }
    return rc;
}

enum dr_code sql_store_try_index(struct sql_store *s, const struct sql_store_walk *w,
                                 const struct sql_store_index *x, struct sql_store_explained *out,
                                 struct dr_err *err)
{
    struct sql_store_walk tried = {.table = w->table,
                                   .filter = w->filter,
                                   .spec = {.where = w->spec.where, .zone = w->spec.zone},
                                   .index = x,
                                   .ref_count = w->is_listed ? 0 : x->shown.field_count};
    memcpy(tried.ref, x->column, sizeof x->column);
    *out = (struct sql_store_explained){.estimate = -1};
    return s->is_pg ? ask_postgres_forced(s, &tried, nullptr, out, err)
                    : explain_mariadb(s, &tried, nullptr, out, err);
}

enum dr_code sql_store_try_unforced(struct sql_store *s, const struct sql_store_walk *w,
                                    int64_t *out, struct dr_err *err)
{
    const struct sql_store_walk unforced = {.table = w->table,
                                            .filter = w->filter,
                                            .spec = {.where = w->spec.where, .zone = w->spec.zone}};
    struct join j = {w->table, s->info->is_mysql, 1, out};
    *out = INT64_MAX;
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, &unforced, err);
    make_query(&q, &unforced, nullptr, s->is_pg ? "EXPLAIN (FORMAT JSON)" : "EXPLAIN");
    return dr_sql_send(&q, s->is_pg ? take_unforced : take_joined, &j);
}

enum dr_code sql_store_find_listing(struct sql_store *s, const struct sql_store_walk *w,
                                    const struct sql_store_index **out, struct dr_err *err)
{
    struct sql_store_walk listed = *w;
    int64_t least = INT64_MAX;
    enum dr_code rc = DR_OK;
    listed.is_listed = true;
    for (uint32_t i = 0; rc == DR_OK && i < w->table->index_count; i++) {
        const struct sql_store_index *x = &w->table->index[i];
        struct sql_store_explained tried = {};
        /* Without its first column, all of an ordinary index would be read. */
        if (x->shown.is_partial ||
            (w->spec.where != nullptr && dr_sql_has_name(w->spec.where, x->shown.field[0]))) {
            rc = sql_store_try_index(s, &listed, x, &tried, err);
        }
        if (tried.is_narrowed && tried.cost < least) {
            least = tried.cost;
            *out = x;
        }
    }
    return rc;
}

enum dr_code sql_store_survey_listing(struct sql_store *s, struct sql_store_table *t,
                                      struct dr_arena *a, struct dr_collection *c,
                                      struct dr_err *err)
{
    const struct sql_store_index *x = nullptr;
    const struct sql_store_walk w = {.table = t, .filter = c->filter};
    enum dr_code rc =
        t->key_count == 0 && t->by_enum == nullptr ? DR_OK : sql_store_find_listing(s, &w, &x, err);
    c->serving_index = x == nullptr ? nullptr : dr_arena_strdup(a, x->shown.name);
    return rc;
}
