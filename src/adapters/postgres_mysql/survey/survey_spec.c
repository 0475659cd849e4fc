/* SPDX-License-Identifier: Apache-2.0 */
/* Surveys a purge by expression: its table, the key to walk, the current last key (later rows are
 * not purged), and whether the statements follow an index. */
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "base/json_build.h"
#include "data/decision.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/parse/facts.h"
#include "sql/text/sqltext.h"
#include "sql/walk/index_advice.h"
#include "sql/walk/tree.h"

/* the list of keys stays small */
constexpr int UNFORCED_ROWS_MAX = 500000;
constexpr int UNFORCED_GAIN = 4;
constexpr int PARTITIONS_MAX = 200;
constexpr int SAMPLE_ROWS = 2000;
constexpr int EQUAL_ROWS_MAX = 500;

/* ---- ends of the walk ---- */

struct end {
    struct dr_arena *arena;
    struct dr_value value[2 * DR_KEY_PARTS_MAX];
    uint32_t count;
};

static enum dr_code take_end(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct end *e = arg;
    for (uint32_t i = 0; i < count; i++) {
        sql_store_copy_value(e->arena, &v[i], &e->value[i]);
    }
    e->count = count;
    return DR_OK;
}

static enum dr_code read_end(struct sql_store *s, const struct sql_store_walk *w, bool is_last,
                             struct end *out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(s->db, nullptr, err);
    dr_str_add(&q.text, "SELECT ");
    for (uint32_t i = 0; i < w->ref_count; i++) {
        dr_str_addf(&q.text, "%s%s", i == 0 ? "" : ", ", w->table->column[w->ref[i]].quoted);
    }
    sql_store_add_from(&q, w);
    sql_store_add_order(&q, w, is_last);
    dr_str_add(&q.text, " LIMIT 1");
    return dr_sql_send(&q, take_end, out);
}

/* ---- partitions ---- */

static enum dr_code take_partition(void *arg, const struct dr_value *v, uint32_t count,
                                   struct dr_err *err)
{
    json_t *list = arg;
    if (count < 3 || json_array_size(list) >= PARTITIONS_MAX) {
        return DR_OK;
    }
    json_t *one = json_pack("{s:o, s:o, s:I}", "name", dr_value_to_json(&v[0]), "table",
                            dr_value_to_json(&v[1]), "rows", (json_int_t)dr_sql_int(&v[2]));
    return dr_json_add(list, one, err);
}

static enum dr_code read_partitions(struct sql_store *s, const struct sql_store_table *t,
                                    json_t *list, struct dr_err *err)
{
    struct dr_value param[2] = {sql_store_text(t->schema), sql_store_text(t->name)};
    return dr_sqldb_query(
        s->db,
        s->is_pg
            ? "SELECT c.relname::text, quote_ident(n.nspname) || '.' || quote_ident(c.relname), "
              "GREATEST(c.reltuples, 0)::bigint FROM pg_catalog.pg_partition_tree((SELECT x.oid "
              "FROM pg_catalog.pg_class x JOIN pg_catalog.pg_namespace y ON y.oid = "
              "x.relnamespace WHERE y.nspname = ?::text AND x.relname = ?::text)) p JOIN "
              "pg_catalog.pg_class c ON c.oid = p.relid JOIN pg_catalog.pg_namespace n ON n.oid = "
              "c.relnamespace WHERE p.isleaf ORDER BY 1"
            : "SELECT DISTINCT PARTITION_NAME, '', CAST(SUM(TABLE_ROWS) AS SIGNED) FROM "
              "information_schema.PARTITIONS WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? AND "
              "PARTITION_NAME IS NOT NULL GROUP BY PARTITION_NAME, PARTITION_ORDINAL_POSITION "
              "ORDER "
              "BY PARTITION_ORDINAL_POSITION",
        param, 2, take_partition, list, err);
}

/* Does a partition hold rows, and only rows that the condition selects? */
static enum dr_code is_whole_partition(struct sql_store *s, const struct sql_store_walk *w,
                                       const json_t *partition, bool *out, struct dr_err *err)
{
    const struct sql_store_table *t = w->table;
    DR_AUTO(str) struct dr_str from = {};
    if (s->is_pg) {
        dr_str_addf(&from, " FROM %s AS ", dr_json_get_text(partition, "table"));
        dr_sql_quote_name(&from, t->name);
    } else {
        dr_str_addf(&from, " FROM %s PARTITION (", t->from);
        dr_sql_quote_name(&from, dr_json_get_text(partition, "name"));
        dr_str_addc(&from, ')');
    }
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, err);
    *out = dr_sql_number(&q, "SELECT 1%s LIMIT 1", from.data) != 0;
    if (*out) {
        dr_str_addf(&q.text, "SELECT 1%s WHERE ", from.data);
        dr_sql_add_where(&q.text, w->spec.where);
        *out = dr_sql_number(&q, " IS NOT TRUE LIMIT 1") == 0;
    }
    /* The expression may name the table with its schema, and grants may be on the parent only. */
    if (s->is_pg && (dr_sql_ignore_error(&q, DR_NOT_FOUND) || dr_sql_ignore_error(&q, DR_DENIED))) {
        *out = false;
    }
    return q.rc;
}

/* ---- advice ---- */

static enum dr_code add_partition_advice(struct sql_store *s, const struct sql_store_walk *w,
                                         bool may_advise, struct dr_str *advice, struct dr_err *err)
{
    DR_AUTO(json) json_t *partitions = json_array();
    DR_TRY(read_partitions(s, w->table, partitions, err));
    for (size_t i = 0; may_advise && i < json_array_size(partitions); i++) {
        const json_t *one = json_array_get(partitions, i);
        const char *name = dr_json_get_text(one, "name");
        bool is_whole = false;
        DR_TRY(name == nullptr ? DR_OK : is_whole_partition(s, w, one, &is_whole, err));
        if (is_whole) {
            dr_str_addf(advice, "%s%s",
                        advice->len == 0 ? "the condition selects every row of partition " : ", ",
                        name);
        }
    }
    if (advice->len > 0) {
        dr_str_add(advice, ": --drop-partitions takes them whole");
    }
    return DR_OK;
}

/* ---- a table that refers to itself ---- */

static void add_key_of(struct dr_sql_script *q, const struct sql_store_table *t, const char *alias)
{
    for (uint32_t k = 0; k < t->key_count; k++) {
        dr_str_addf(&q->text, "%s%s.%s", k == 0 ? "" : ", ", alias, t->column[t->key[k]].quoted);
    }
}

static void add_selected_keys(struct dr_sql_script *q, const struct sql_store_walk *w,
                              bool *is_first)
{
    dr_str_add(&q->text, "SELECT ");
    sql_store_add_key_columns(q, w->table);
    dr_str_addf(&q->text, " FROM %s", w->table->from);
    sql_store_add_selection(q, w, is_first);
}

static enum dr_code survey_tree(struct sql_store *s, const struct sql_store_walk *w,
                                struct dr_survey *survey, struct dr_err *err)
{
    const struct sql_store_table *t = w->table;
    struct dr_sql_tree tree = {};
    bool is_first = true;
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, err);
    add_selected_keys(&q, w, &is_first);
    for (uint32_t i = 0; i < t->child_count; i++) {
        if (!t->child[i].is_self && t->child[i].is_readable) {
            dr_str_addf(&q.text, " AND NOT EXISTS (SELECT 1 FROM %s drover_child WHERE %s)",
                        t->child[i].quoted, t->child[i].join);
        }
    }
    dr_sql_send(&q, dr_sql_tree_add_row, &tree);
    for (uint32_t i = 0; i < t->child_count; i++) {
        const struct dr_sql_foreign_key *k = &t->described->child[i];
        if (!t->child[i].is_self || !t->child[i].is_readable) {
            continue;
        }
        survey->sql->references.column =
            dr_arena_strdup(survey->arena, k->child_column[k->columns.count - 1]);
        tree.ignores_loops = s->is_pg || t->child[i].rule != nullptr; /* see references.c */
        is_first = true;
        dr_str_add(&q.text, "SELECT ");
        add_key_of(&q, t, "drover_child");
        dr_str_add(&q.text, ", ");
        add_key_of(&q, t, t->quoted);
        dr_str_addf(&q.text, " FROM %s, %s drover_child WHERE %s AND (", t->from,
                    t->child[i].quoted, t->child[i].join);
        add_key_of(&q, t, t->quoted);
        dr_str_add(&q.text, ") IN (");
        add_selected_keys(&q, w, &is_first);
        dr_sql_each(&q, dr_sql_tree_add_link, &tree, ")");
    }
    return dr_sql_tree_finish(&tree, q.rc, &survey->sql->references, survey->collection, err);
}

/* ---- the findings ---- */

static json_t *list_values(const struct end *e)
{
    json_t *list = json_array();
    for (uint32_t i = 0; i < e->count; i++) {
        dr_json_push(&list, dr_value_to_json(&e->value[i]));
    }
    return list;
}

struct facts {
    struct dr_arena *arena; /* the survey's */
    struct sql_store_walk walk;
    struct end first, last;
    struct sql_store_explained explained;
    struct dr_str advice;
    struct dr_warnings *warnings;
    /* Present only with an expression. Its `warnings` and `last_row` are owned. */
    struct dr_stored_moment moment;
    bool serves;       /* the walked index narrows what the expression selects */
    bool lacks_index;  /* none could serve, however few rows matched */
    bool has_own_last; /* the job gives the last key */
    bool is_unique;    /* the walk is ordered by a unique key alone */
};

static enum dr_code report(const struct sql_store *s, const struct facts *f,
                           struct dr_survey *survey, struct dr_err *err)
{
    const struct sql_store_table *t = f->walk.table;
    struct dr_sql_survey *out = survey->sql;
    struct dr_arena *a = survey->arena;
    if (f->lacks_index) {
        DR_TRY(
            dr_sql_advise_index(s->db, t->described, f->walk.spec.where, a, &out->new_index, err));
    }
    json_t *key = json_array();
    for (uint32_t i = 0; i < f->walk.ref_count; i++) {
        const char *name = t->column[f->walk.ref[i]].name;
        dr_json_push(&key, json_string(name));
        dr_sql_survey_list(&out->key, name, a);
        out->first_column = i == 0 ? out->key : out->first_column;
    }
    for (const struct sql_store_child *k = t->child; k < t->child + t->child_count; k++) {
        if (k->rule != nullptr) {
            dr_sql_survey_list(&out->cascades,
                               dr_arena_printf(a, "%s (on delete %s)", k->name, k->rule), a);
        }
    }
    out->dialect = s->is_pg ? "postgres" : s->info->is_mysql ? "mysql" : "mariadb";
    out->key_index =
        f->walk.index == nullptr ? nullptr : dr_arena_strdup(a, f->walk.index->shown.name);
    out->plan = dr_arena_strdup(a, f->explained.plan[0] != '\0' ? f->explained.plan : "?");
    out->advice = f->advice.len > 0 ? dr_arena_strdup(a, f->advice.data) : nullptr;
    out->is_unique = f->is_unique;
    out->is_by_key = f->walk.is_by_key;
    out->uses_index = f->explained.uses_index;
    out->serves = f->serves;
    survey->collection->warnings = f->warnings;
    DR_AUTO(json)
    json_t *stored = json_pack("{s:o, s:o}", "key", key, "last_key", list_values(&f->last));
    DR_TRY(dr_stored_moment_put(stored, &f->moment, err));
    DR_AUTO(free) char *text = dr_json_text(stored);
    survey->extra = text == nullptr ? nullptr : dr_arena_strdup(a, text);
    return text == nullptr ? dr_fail_text(err) : DR_OK;
}

/* ---- gathering ---- */

static enum dr_code read_ends(struct sql_store *s, struct facts *f, struct dr_err *err)
{
    f->explained = (struct sql_store_explained){.plan = "full table scan", .estimate = -1};
    if (f->walk.ref_count == 0) {
        return DR_OK;
    }
    /* A slice lists its keys, so a batch that continues after one of them is read like the first.
     */
    DR_TRY(f->walk.spec.is_slice ? DR_OK : read_end(s, &f->walk, false, &f->first, err));
    DR_TRY(read_end(s, &f->walk, true, &f->last, err));
    if (f->walk.spec.last.parts > 0) { /* the job gives the last key */
        f->last.count = f->walk.spec.last.parts;
        memcpy(f->last.value, f->walk.spec.last.part, sizeof f->walk.spec.last.part);
    } else if (f->last.count <= DR_KEY_PARTS_MAX) {
        f->walk.spec.last.parts = f->last.count;
        memcpy(f->walk.spec.last.part, f->last.value, sizeof f->walk.spec.last.part);
    } else {
        f->last.count = 0; /* a bound shorter than the key would leave rows out */
    }
    return DR_OK;
}

/* Explains both forms of the statement: the first batch, and one that continues after a key. */
static enum dr_code explain_both(struct sql_store *s, struct facts *f, struct dr_err *err)
{
    struct sql_store_explained first;
    const struct sql_store_index *x = f->walk.index;
    f->is_unique = x != nullptr && (x->is_strict || x->shown.name == f->walk.table->key_index);
    if (f->walk.is_listed) {
        f->explained = (struct sql_store_explained){
            .plan = "one query lists the keys", .uses_index = true, .estimate = -1};
        return DR_OK;
    }
    DR_TRY(sql_store_explain(s, &f->walk, nullptr, &first, err));
    f->explained = first;
    if (f->first.count > 0 && f->walk.ref_count > 0) {
        DR_TRY(sql_store_explain(s, &f->walk, f->first.value, &f->explained, err));
        f->explained.estimate = first.estimate;
        if (f->explained.uses_index && !first.uses_index) { /* show the plan that is to blame */
            f->explained.uses_index = false;
            dr_copy_text(f->explained.plan, sizeof f->explained.plan, first.plan);
        }
    }
    return DR_OK;
}

/* A row that was added during the count is no sign that the selection spares any, so the walk's
 * own bounds are left out. */
static enum dr_code count_rows(struct sql_store *s, struct facts *f,
                               const struct sql_store_index *x, struct dr_collection *c,
                               struct dr_err *err)
{
    struct sql_store_walk chosen = f->walk;
    chosen.spec.last.parts = f->has_own_last ? chosen.spec.last.parts : 0;
    const enum dr_code rc = sql_store_count_selected(s, &chosen, x, c, err);
    if (rc == DR_UNREACHABLE || rc == DR_BUSY) { /* the count timed out */
        dr_warn(f->warnings, DR_WARN_COUNT_FAILED,
                "the rows could not be counted in time; numbers are estimates. The "
                "final verification counts too, so raise read_timeout in the URL");
        dr_err_clear(err);
        sql_store_probe_selected(s, &chosen, c);
        c->rows_matched = f->explained.estimate < 0 ? 0 : (uint64_t)f->explained.estimate;
        return DR_OK;
    }
    struct dr_chunk *chunk = (struct dr_chunk *)c->chunk;
    chunk->rows = c->rows_matched;
    chunk->is_rows_known = true;
    return rc;
}

struct choice {
    const struct sql_store_index *serving; /* gives the selected rows in its order, or NULL */
    int64_t cost;
    const struct sql_store_index *listing; /* only finds them, or NULL */
};

/* Of the indexes that narrow the expression, the one that reads the fewest rows; NULL: none does.
 * Estimates only rank them. After a large purge they still count the deleted rows, so they must not
 * rule an index out. */
static enum dr_code find_serving(struct sql_store *s, const struct sql_store_walk *w,
                                 bool is_key_given, struct choice *out, struct dr_err *err)
{
    for (uint32_t i = 0; i < w->table->index_count; i++) {
        const struct sql_store_index *x = &w->table->index[i];
        struct sql_store_explained tried;
        const bool is_walkable = !x->shown.is_partial || sql_store_needs_time_index(w, x);
        if (!is_walkable || !dr_sql_has_name(w->spec.where, x->shown.field[0]) ||
            (x != w->index &&
             (is_key_given || x->shown.field_count + w->table->key_count > DR_KEY_PARTS_MAX))) {
            continue;
        }
        DR_TRY(sql_store_try_index(s, w, x, &tried, err));
        if (tried.is_narrowed && (out->serving == nullptr || tried.cost < out->cost ||
                                  (tried.cost == out->cost && x == w->index))) {
            out->cost = tried.cost;
            out->serving = x;
        }
    }
    return DR_OK;
}

/* Whether to walk the key although another index serves, when many rows match. InnoDB stores the
 * rows in the key's order. PostgreSQL's estimates know which index follows the table's order; but
 * it would sort the rows that are equal in the other index for every batch. */
static enum dr_code prefer_key(struct sql_store *s, const struct sql_store_walk *w,
                               const struct choice *other, bool *out, struct dr_err *err)
{
    struct sql_store_explained key;
    bool is_first = true;
    *out = true;
    if (!s->is_pg || other->serving == nullptr || other->serving == w->index) {
        return DR_OK;
    }
    DR_TRY(sql_store_try_index(s, w, w->index, &key, err));
    if (key.cost <= other->cost) {
        return DR_OK;
    }
    DR_AUTO(str) struct dr_str columns = {};
    for (uint32_t i = 0; i < other->serving->shown.field_count; i++) {
        dr_str_addf(&columns, "%s%s", i == 0 ? "" : ", ",
                    w->table->column[other->serving->column[i]].quoted);
    }
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, err);
    dr_str_addf(&q.text, "SELECT max(n) FROM (SELECT count(*) AS n FROM (SELECT %s FROM %s",
                columns.data, w->table->from);
    sql_store_add_and(&q, &is_first);
    dr_sql_add_where(&q.text, w->spec.where);
    *out = dr_sql_number(&q, " ORDER BY %s LIMIT %d) drover_first GROUP BY %s) drover_equal",
                         columns.data, SAMPLE_ROWS, columns.data) > EQUAL_ROWS_MAX;
    return q.rc;
}

/* In the repeated hour of autumn, an index on a local time finds other rows than the walk does. */
static void note_finding(const struct sql_store *s, struct facts *f,
                         const struct sql_store_index *x)
{
    const struct dr_sql_script zoned = {.is_pg = s->is_pg, .zone = f->walk.spec.zone};
    for (uint32_t i = 0; i < x->shown.field_count; i++) {
        if (sql_store_is_shifted(&zoned, &f->walk.table->column[x->column[i]])) {
            return;
        }
    }
    f->moment.finding_index = dr_arena_strdup(f->arena, x->shown.name);
}

/* Leaves the table's key for another index. The key's end still keeps later rows out. */
static enum dr_code change_index(struct sql_store *s, struct facts *f,
                                 const struct sql_store_index *x, struct dr_err *err)
{
    f->moment.last_row = list_values(&f->last);
    if (f->moment.last_row == nullptr) {
        return dr_fail_text(err);
    }
    f->walk.spec.last_row = f->walk.spec.last;
    f->walk.spec.last.parts = 0;
    f->first.count = 0;
    f->last.count = 0;
    f->walk.spec.key_count = x->shown.field_count;
    for (uint32_t i = 0; i < x->shown.field_count; i++) {
        f->walk.spec.key[i] = x->shown.field[i];
    }
    DR_TRY(sql_store_walk_by_spec(&f->walk, err)); /* as the steps will */
    DR_TRY(read_ends(s, f, err));
    return explain_both(s, f, err);
}

/* A walk follows one index. For a subquery the server may know a much shorter way, and so may
 * InnoDB for an OR, where the walk's index is forced. Partitions may have indexes of their own. */
static enum dr_code try_unforced(struct sql_store *s, const struct sql_store_walk *w,
                                 const struct choice *other, bool *is_shorter_out,
                                 struct dr_err *err)
{
    const int64_t all = w->table->rows_estimate;
    const int64_t walked = other->serving == nullptr || other->cost > all ? all : other->cost;
    int64_t rows = INT64_MAX;
    if (walked > DR_SMALL_ITEMS_MAX && other->listing == nullptr && w->index != nullptr &&
        !w->spec.is_slice && !w->spec.drops_partitions &&
        ((other->serving == nullptr && dr_sql_has_subquery(s->info->dialect, w->spec.where)) ||
         (other->serving == nullptr && w->spec.where != nullptr && s->is_pg &&
          w->table->is_partitioned) ||
         (!s->is_pg && dr_sql_has_name(w->spec.where, "or")))) {
        DR_TRY(sql_store_try_unforced(s, w, &rows, err));
    }
    *is_shorter_out = rows <= UNFORCED_ROWS_MAX && rows * UNFORCED_GAIN < walked;
    return DR_OK;
}

/* Keeps the order of the walk, and takes its keys from an index that gives no such order. If that
 * is NULL, the server chooses. */
static void list_by(struct facts *f, const struct sql_store_index *x)
{
    sql_store_walk_listed(&f->walk, x);
    f->serves = true;
    f->is_unique = false;
    f->explained.uses_index = true;
    dr_copy_text(f->explained.plan, sizeof f->explained.plan, "one query lists the rows");
    f->moment.listed_index = x == nullptr ? "" : dr_arena_strdup(f->arena, x->shown.name);
}

/* PostgreSQL guesses that few rows match an expression it has no statistics for, and would read and
 * sort the whole table for every batch. Along the key it reads the table once. */
static enum dr_code forbid_sorting(struct sql_store *s, struct facts *f, uint64_t rows_matched,
                                   struct dr_err *err)
{
    bool is_sort_cheap = f->serves && rows_matched <= DR_SQL_SORTED_ROWS_MAX;
    if (!s->is_pg || !f->moment.is_present || f->walk.index == nullptr ||
        !f->walk.index->is_strict || f->explained.uses_index || is_sort_cheap) {
        return DR_OK;
    }
    f->walk.spec.must_not_sort = true;
    f->moment.must_not_sort = true;
    return explain_both(s, f, err);
}

/* Chooses between the table's key and an index that serves the expression. */
static enum dr_code survey_walk(struct sql_store *s, struct facts *f,
                                const struct dr_survey *survey, struct dr_collection *c,
                                struct dr_err *err)
{
    struct sql_store_walk *w = &f->walk;
    struct choice other = {};
    f->has_own_last = w->spec.last.parts > 0;
    bool is_key_given = w->spec.key_count > 0 || f->has_own_last;
    DR_TRY(w->spec.written == nullptr ? DR_OK
                                      : sql_store_fix_moment(s, w, survey, &f->moment, err));
    w->spec.listed_index = nullptr; /* of an earlier plan */
    DR_TRY(sql_store_walk_by_spec(w, err));
    if (w->spec.written != nullptr && strcmp(w->spec.written, DR_PURGE_NO_ROW) == 0) {
        f->explained =
            (struct sql_store_explained){.plan = "no row is selected", .uses_index = true};
        return count_rows(s, f, nullptr, c, err);
    }
    DR_TRY(read_ends(s, f, err));
    DR_TRY(explain_both(s, f, err));
    if (w->index == nullptr && w->table->time != nullptr && w->spec.where != nullptr &&
        dr_sql_has_name(w->spec.where, w->table->time->name)) {
        f->serves = true; /* the server reads only the chunks of those times */
        return count_rows(s, f, sql_store_find_time_index(w->table), c, err);
    }
    if (f->moment.is_present && w->index != nullptr) {
        DR_TRY(find_serving(s, w, is_key_given, &other, err));
    }
    const bool may_list = !is_key_given || w->is_listed || f->explained.has_other_index;
    if (f->moment.is_present && other.serving == nullptr && may_list) {
        DR_TRY(sql_store_find_listing(s, w, &other.listing, err));
    }
    bool is_shorter = false;
    if (f->moment.is_present && !is_key_given) {
        DR_TRY(try_unforced(s, w, &other, &is_shorter, err));
    }
    const struct sql_store_index *finding =
        other.serving != nullptr ? other.serving : other.listing;
    DR_TRY(count_rows(s, f, is_shorter ? w->index : finding, c, err));
    if (is_shorter && c->chunk[0].is_rows_known) {
        if (c->rows_matched <= UNFORCED_ROWS_MAX &&
            !dr_sql_is_many(c->rows_matched, c->rows_total)) {
            list_by(f, nullptr);
            return DR_OK;
        }
        if (finding == nullptr) { /* it is a scan after all, whose consent needs an exact total */
            c->is_total_estimated = ((struct dr_chunk *)c->chunk)->is_rows_known = false;
            DR_TRY(count_rows(s, f, nullptr, c, err));
        }
    }
    f->lacks_index = finding == nullptr && !is_key_given && !w->spec.drops_partitions;
    bool is_key_best = false;
    if (!is_key_given && f->explained.uses_index &&
        dr_sql_is_many(c->rows_matched, c->rows_total)) {
        DR_TRY(prefer_key(s, w, &other, &is_key_best, err));
    }
    f->serves = !is_key_best && other.serving != nullptr;
    if (f->serves && other.serving != w->index) {
        DR_TRY(change_index(s, f, other.serving, err));
    }
    if (is_key_best && other.serving != nullptr && other.serving != w->index) {
        note_finding(s, f, other.serving);
    }
    if (!is_key_best && other.listing != nullptr) {
        list_by(f, other.listing);
    }
    DR_TRY(forbid_sorting(s, f, c->rows_matched, err));
    if (!f->explained.uses_index && !f->serves) {
        dr_warn(f->warnings, DR_WARN_SLOW,
                "the statement does not follow an index: each batch would read or "
                "sort the whole table");
    }
    return DR_OK;
}

static void hint_at_quotes(enum dr_code rc, const char *where, struct dr_err *err)
{
    if (rc == DR_NOT_FOUND && where != nullptr && strchr(where, '"') != nullptr) {
        dr_wrap(err, "where: double quotes enclose names; write strings in single quotes");
    }
}

/* A plan only warns of the brakes, so the parts of an operation share one reading. */
static enum dr_code recall_vitals(struct sql_store *s, struct sql_store_vitals *out,
                                  struct dr_err *err)
{
    json_t *notes = dr_sqldb_catalog_notes(s->db);
    const json_t *note = json_object_get(notes, "vitals");
    if (note != nullptr) {
        memcpy(out, json_string_value(json_array_get(note, 0)), sizeof *out);
        s->blind |= (unsigned)json_integer_value(json_array_get(note, 1));
        return DR_OK;
    }
    DR_TRY(sql_store_read_vitals(s, out, err));
    if (notes != nullptr) {
        (void)json_object_set_new(notes, "vitals",
                                  json_pack("[o, i]",
                                            json_stringn_nocheck((const char *)out, sizeof *out),
                                            (int)s->blind));
    }
    return DR_OK;
}

static enum dr_code warn_of_brake(struct sql_store *s, struct dr_warnings *warnings,
                                  struct dr_err *err)
{
    struct sql_store_vitals vitals;
    struct dr_health health;
    DR_TRY(recall_vitals(s, &vitals, err));
    sql_store_judge(&vitals, s, &health);
    if (!health.is_ok) {
        dr_warn(warnings, DR_WARN_WILL_WAIT, "it will have to wait: %s", health.reason);
    }
    return DR_OK;
}

/* A row without a key is found by the text of its values, so its DELETE runs in UTC. */
static void check_trigger_zone(const struct sql_store *s, const struct sql_store_table *t,
                               struct dr_warnings *warnings)
{
    if (s->info->zone[0] != '\0' && t->described->key.count == 0 &&
        dr_sql_table_fires_users(t->described, DR_SQL_ON_DELETE)) {
        dr_require_decision(warnings, DR_LOSS_DATA_AT_RISK, "utc-triggers", t->shown,
                            "%s has no key, so its triggers would run in UTC instead of %s, and "
                            "write wrong local times; give it a primary key",
                            t->shown, s->info->zone);
    }
}

/* The plan of a large job asks whether the server has clients. With a first reading before the
 * count, it need not wait for a second one. */
constexpr int WATCHED_ROWS_MIN = 20000;

static enum dr_code gather(struct sql_store *s, const char *text, struct facts *f,
                           struct dr_survey *survey, struct dr_err *err)
{
    struct dr_arena *a = survey->arena;
    struct dr_purge_spec spec;
    struct dr_range r = {.node = "main", .access = DR_BY_SCAN, .spec = text};
    struct dr_collection *c = dr_arena_alloc(a, sizeof *c);
    DR_TRY(dr_purge_spec_parse(text, s->info->schema, s->info->dialect, a, &spec, err));
    if (spec.collection == nullptr) {
        return dr_fail(err, DR_INPUT, "the request names no table");
    }
    *c = (struct dr_collection){};
    r.collection = spec.collection;
    survey->collection = c;
    survey->collection_count = 1;
    sql_store_table_forget(s, r.collection);
    DR_TRY(sql_store_walk_plan(s, &r, a, &f->walk, err));
    DR_TRY(sql_store_describe(s, f->walk.table, spec.drops_table, a, c, f->warnings, err));
    survey->database = dr_arena_strdup(a, f->walk.table->schema);
    if (f->walk.table->rows_estimate > WATCHED_ROWS_MIN && s->may_yield > 0 &&
        s->clients.read_at == 0) {
        DR_TRY(sql_store_read_clients(s, &(struct dr_health){}, err));
    }
    DR_TRY(sql_store_survey_hypertable(s, &f->walk, f->warnings, err));
    check_trigger_zone(s, f->walk.table, f->warnings);
    survey->sql->needs_no_key = f->walk.table->time != nullptr;
    const enum dr_code rc = survey_walk(s, f, survey, c, err);
    hint_at_quotes(rc, spec.written, err);
    DR_TRY(rc);
    DR_TRY(sql_store_survey_relatives(s, &f->walk, c, err));
    DR_TRY(sql_store_ask_locking(s, f->walk.table, err));
    if (sql_store_lock_obstacle(f->walk.table) != nullptr) {
        dr_warn(f->warnings, DR_WARN_MISSING_PRIVILEGE, "%s",
                sql_store_lock_obstacle(f->walk.table));
    }
    const bool has_where = f->walk.spec.where != nullptr;
    survey->sql->may_cascade = f->walk.may_cascade;
    if (!f->walk.may_cascade) {
        DR_TRY(sql_store_survey_references(s, &f->walk, c, a, &survey->sql->references, f->warnings,
                                           err));
        DR_TRY(f->walk.is_tree && has_where ? survey_tree(s, &f->walk, survey, err) : DR_OK);
    }
    if (c->rows_matched > 0 || !c->chunk[0].is_rows_known || !has_where || spec.drops_partitions) {
        DR_TRY(warn_of_brake(s, f->warnings, err));
    }
    if (f->walk.spec.drops_partitions && has_where) {
        const bool may_match = c->rows_matched > 0 || !c->chunk[0].is_rows_known;
        DR_TRY(sql_store_survey_partitions(s, &f->walk, may_match && !f->has_own_last, a,
                                           &survey->sql->partitions, err));
    } else if (f->walk.table->is_partitioned && !f->walk.spec.is_slice) {
        DR_TRY(add_partition_advice(s, &f->walk, has_where && c->sight == DR_SEES_ALL, &f->advice,
                                    err));
    }
    if (dr_collection_selected(c) == DR_EXTENT_ALL && f->advice.len == 0 &&
        c->sight == DR_SEES_ALL) {
        dr_str_add(&f->advice,
                   "the condition selects every row: if that is intended, TRUNCATE or DROP "
                   "is one step instead of many, without undo");
    }
    sql_store_add_blind(s, f->warnings);
    return report(s, f, survey, err);
}

enum dr_code sql_store_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                                   struct dr_err *err)
{
    struct sql_store *s = impl;
    struct facts f = {
        .arena = survey->arena, .first.arena = survey->arena, .last.arena = survey->arena};
    static const char *const main_node = "main";
    survey->node = dr_arena_memdup(survey->arena, &main_node, sizeof(const char *));
    survey->node_count = 1;
    survey->sql = dr_arena_memdup(survey->arena, &(struct dr_sql_survey){}, sizeof *survey->sql);
    f.warnings = dr_warnings_create(survey->arena);
    const enum dr_code rc = gather(s, spec, &f, survey, err);
    dr_str_fini(&f.advice);
    json_decref(f.moment.warnings);
    json_decref(f.moment.last_row);
    return rc;
}
