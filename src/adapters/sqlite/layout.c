/* SPDX-License-Identifier: Apache-2.0 */
/* Surveys the layout, or the schema of a plain file: collections, chunks and exact row counts.
 * Changes nothing. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "adapters/sqlite/fit_private.h"
#include "base/json.h"
#include "base/redact.h"
#include "base/words.h"
#include "data/warning.h"
#include "store/legal_hold.h"

constexpr int NAMES_SHOWN_MAX = 5;

/* Working state for one collection of the survey. */
struct listed {
    const char *primary;    /* the node whose table is described */
    struct dr_chunk *chunk; /* the collection's, still to be counted */
};

struct surveyor {
    struct sqlite_store *store;
    const char *only; /* of a plain file only this table; NULL: all */
    struct dr_survey *survey;
    const struct dr_filter *filter;
    struct dr_arena *arena; /* the survey's */
    struct listed *listed;  /* one for each of its collections */
    /* The collection being looked at. */
    struct dr_collection *at;
    const char *table;   /* its physical name */
    const char *primary; /* the node whose table is described */
    bool has_rest;       /* a node has rows that the filter does not select */
};

enum dr_code sqlite_hash_column(struct sqlite_store *s, const char *collection, struct dr_arena *a,
                                const char **out, struct dr_err *err)
{
    const char *dot = strchr(collection, '.');
    *out = nullptr;
    if (s->is_plain || dot == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: %s is not sharded", s->path, collection);
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->layout->db, a, err);
    dr_sql_bind_text(&x, dr_sql_format(&x, "%.*s", (int)(dot - collection), collection));
    dr_sql_bind_text(&x, dot + 1);
    const char *column = dr_sql_string(&x, "SELECT hash_column FROM drover_collections WHERE "
                                           "database = ? AND name = ? AND sharding = 'hashed'");
    if (column == nullptr || column[0] == '\0') {
        return dr_sql_fail(&x, DR_NOT_FOUND, "%s: the layout has no hash column for %s", s->path,
                           collection);
    }
    *out = column;
    return DR_OK;
}

/* ---- small helpers ---- */

static void make_room(struct surveyor *v, size_t collections)
{
    v->survey->collection = dr_arena_array(v->arena, collections + 1, sizeof *v->at);
    v->listed = dr_arena_array(v->arena, collections + 1, sizeof *v->listed);
}

/* Adds a collection to the survey, and looks at it. */
static void append_collection(struct surveyor *v, const char *name, const char *primary,
                              uint64_t epoch)
{
    struct dr_survey *s = v->survey;
    v->primary = dr_arena_strdup(v->arena, primary);
    v->listed[s->collection_count] = (struct listed){.primary = v->primary};
    v->at = &s->collection[s->collection_count++];
    *v->at = (struct dr_collection){.name = dr_arena_printf(v->arena, "%s.%s", s->database, name),
                                    .epoch = epoch};
}

static void set_chunks(struct surveyor *v, struct dr_chunk *chunk, uint64_t count)
{
    v->at->chunk = chunk;
    v->at->chunk_count = count;
    v->listed[v->at - v->survey->collection].chunk = chunk;
}

static bool begins(const char *text, const char *prefix)
{
    return strncasecmp(text, prefix, strlen(prefix)) == 0;
}

/* ---- facts of one collection, from its primary node ---- */

static void copy_indexes(struct surveyor *v, const struct sqlite_open_table *t)
{
    struct dr_index *x = dr_arena_array(v->arena, t->index_count + 1, sizeof *x);
    uint32_t count = t->index_count + (t->rowid_column >= 0);
    for (uint32_t i = 0; i < count; i++) {
        x[i] = i < t->index_count ? t->index[i]
                                  : (struct dr_index){.name = SQLITE_ROWID_INDEX,
                                                      .field_count = 1,
                                                      .field = {t->column[t->rowid_column].name},
                                                      .is_unique = true};
        x[i].name = dr_arena_strdup(v->arena, x[i].name);
        for (uint32_t k = 0; k < x[i].field_count; k++) {
            x[i].field[k] = dr_arena_strdup(v->arena, x[i].field[k]);
        }
    }
    v->at->index = x;
    v->at->index_count = count;
}

/* The commands that make the table and its indexes again. */
static enum dr_code read_create_text(struct surveyor *v, struct sqlite_node *n, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(n->db, nullptr, err);
    DR_AUTO(str) struct dr_str text = {};
    dr_sql_bind_text(&x, v->table);
    const struct dr_sql_rows rows = dr_sql_query(
        &x, "SELECT sql, name, type FROM sqlite_master WHERE tbl_name = ? COLLATE NOCASE "
            "AND type IN ('table', 'index') AND sql IS NOT NULL ORDER BY type = 'index', name");
    DR_TRY(x.rc);
    for (size_t i = 0; i < rows.count; i++) {
        bool is_index = strcmp(dr_sql_cell(&rows, i, 2), "index") == 0;
        const struct dr_store_command create = {
            .action = is_index ? DR_DO_CREATE_INDEX : DR_DO_CREATE_TABLE,
            .table = v->table,
            .index = is_index ? dr_sql_cell(&rows, i, 1) : nullptr,
            .statement = dr_sql_cell(&rows, i, 0)};
        dr_store_command_encode(&create, &text);
    }
    const struct dr_store_command drop = {.action = DR_DO_DROP_TABLE, .table = v->table};
    v->at->create_text = dr_arena_strdup(v->arena, dr_str_text(&text));
    v->at->drop_text = dr_store_command_text(&drop, v->arena);
    v->at->table = dr_arena_strdup(v->arena, v->table);
    return DR_OK;
}

/* A table that refers only to itself can be erased whole, and so can one whose rows have no
 * children. A survey of one table is for an expression, whose walk counts for itself. */
static enum dr_code survey_children(struct surveyor *v, struct sqlite_node *n,
                                    const struct sqlite_open_table *t, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(n->db, nullptr, err);
    struct dr_collection *c = v->at;
    struct sqlite_walk w = {.table = t};
    sqlite_plan_references(&w, true, v->arena);
    c->has_reference = c->has_reference || w.references.tables != nullptr;
    bool is_wanted = v->survey->only == nullptr
                         ? v->only == nullptr
                         : strcmp(v->survey->only, strchr(c->name, '.') + 1) == 0;
    if (is_wanted && c->missing_field == nullptr && c->filter_error == nullptr) {
        c->rows_referenced +=
            sqlite_count_referenced(&x, &w, c->filter != nullptr ? c->filter : v->filter);
    }
    c->keeps_parents = v->filter != nullptr || (dr_sql_ok(&x) && c->rows_referenced == 0);
    return x.rc;
}

/* A failing count must not stop a survey: the chunk can still be worked on. */
static enum dr_code soften(struct surveyor *v, enum dr_code rc, struct dr_err *err)
{
    if (rc != DR_OK && rc != DR_NOMEM) {
        v->at->is_counted = false;
        v->at->selected = v->has_rest ? DR_EXTENT_PART : DR_EXTENT_UNKNOWN;
        dr_warn(v->at->warnings, DR_WARN_COUNT_FAILED, "%s", err->msg);
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

static bool begins_with_keys(const struct dr_index *x, const char *const *key, uint32_t count)
{
    if (x->is_partial || x->field_count < count) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (sqlite3_stricmp(x->field[i], key[i]) != 0) {
            return false;
        }
    }
    return true;
}

/* Without an order to follow, every batch of a chunk reads and sorts the whole table. */
static enum dr_code warn_of_sorting(struct surveyor *v, const struct sqlite_open_table *t,
                                    struct dr_err *err)
{
    const char *const *key = v->at->key;
    uint32_t count = v->at->key_count;
    const char *hashed[1] = {nullptr};
    if (v->at->sharding == DR_SHARDED_HASHED) {
        enum dr_code rc = sqlite_hash_column(v->store, v->at->name, v->arena, &hashed[0], err);
        if (rc != DR_OK) {
            return soften(v, rc, err);
        }
        key = hashed;
        count = 1;
    }
    bool is_walkable = count <= t->id_count;
    for (uint32_t i = 0; is_walkable && i < count; i++) {
        is_walkable = t->id[i].column == sqlite_column_find(t, key[i]) && t->id[i].is_binary;
    }
    for (uint32_t i = 0; !is_walkable && i < t->index_count; i++) {
        is_walkable = begins_with_keys(&t->index[i], key, count);
    }
    if (!is_walkable) {
        dr_warn(v->at->warnings, DR_WARN_SLOW,
                "no index on its shard key: each batch would read the whole table");
    }
    return DR_OK;
}

static enum dr_code describe_table(struct surveyor *v, struct sqlite_node *n,
                                   const struct sqlite_open_table *t, struct dr_err *err)
{
    bool is_of_virtual = t->described->is_system && !begins(v->table, "sqlite_");
    dr_sql_obstacles(t->described, v->arena, &v->at->obstacles);
    v->at->shard_of = t->described->shard_of == nullptr
                          ? nullptr
                          : dr_arena_strdup(v->arena, t->described->shard_of);
    v->at->is_view = t->is_view;
    v->at->is_system = t->is_virtual || is_of_virtual || begins(v->table, "sqlite_") ||
                       begins(v->table, "drover_");
    if (t->is_virtual || is_of_virtual) {
        dr_warn(v->at->warnings, DR_WARN_REMARK, "belongs to a virtual table");
    }
    if (t->id_count == 1 && t->id[0].sql == nullptr) {
        dr_warn(v->at->warnings, DR_WARN_ITEMS_STAY,
                "its rows cannot be named: rowid, _rowid_ and oid are columns");
    }
    copy_indexes(v, t);
    if (v->at->sharding != DR_UNSHARDED) {
        DR_TRY(warn_of_sorting(v, t, err));
    }
    if (!t->is_view && !v->at->is_system) {
        DR_TRY(read_create_text(v, n, err));
    }
    return DR_OK;
}

/* ---- counting ---- */

static const char *missing_field(const struct sqlite_open_table *t, const struct dr_filter *f)
{
    for (uint32_t i = 0; f != nullptr && i < f->term_count; i++) {
        if (sqlite_column_find(t, f->term[i].field) < 0) {
            return f->term[i].field;
        }
    }
    return nullptr;
}

static void make_range(const struct surveyor *v, const struct dr_chunk *c,
                       const struct dr_filter *filter, struct dr_range *r)
{
    *r = (struct dr_range){
        .node = c->node,
        .collection = v->at->name,
        .access = v->at->sharding == DR_SHARDED_RANGE    ? DR_BY_SHARD_RANGE
                  : v->at->sharding == DR_SHARDED_HASHED ? DR_BY_SHARD_HASHED
                                                         : DR_BY_SCAN,
        .key_count = v->at->key_count,
        .filter = filter,
        .from = c->from,
        .upto = c->upto,
        .epoch = v->at->epoch,
    };
    memcpy(r->key, v->at->key, sizeof r->key);
}

static enum dr_code count_chunks(struct surveyor *v, const char *node, bool is_matchable,
                                 uint64_t *sum_out, bool *is_known_out, struct dr_err *err)
{
    struct dr_chunk *chunk = v->listed[v->at - v->survey->collection].chunk;
    *sum_out = 0;
    *is_known_out = true;
    for (uint64_t i = 0; i < v->at->chunk_count; i++) {
        if (strcmp(chunk[i].node, node) != 0) {
            continue;
        }
        struct dr_range r;
        make_range(v, &chunk[i], v->at->filter, &r);
        enum dr_code rc = is_matchable ? sqlite_count(v->store, &r, &chunk[i].rows, err) : DR_OK;
        chunk[i].is_rows_known = rc == DR_OK;
        *is_known_out = *is_known_out && rc == DR_OK;
        *sum_out += chunk[i].rows;
        DR_TRY(soften(v, rc, err));
    }
    return DR_OK;
}

/* Counts the rows of a node, and those that match and are not held. Both counts keep what was
 * known before a failure. */
static enum dr_code count_table(struct surveyor *v, struct sqlite_node *n,
                                const struct sqlite_open_table *t, uint64_t *total_out,
                                uint64_t *matched_out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(n->db, nullptr, err);
    struct dr_collection *c = v->at;
    bool is_first = true;
    *total_out = dr_sql_count(&x, "SELECT count(*) FROM %s", t->quoted);
    *matched_out = v->filter == nullptr ? *total_out : 0;
    DR_TRY(x.rc);
    if (v->filter != nullptr && missing_field(t, v->filter) == nullptr) {
        DR_TRY(sqlite_filter_check(t, v->filter, c->name, err));
        dr_str_addf(&x.text, "SELECT count(*) FROM %s", t->quoted);
        sqlite_add_filter(&x, t, c->filter, &is_first);
        *matched_out = (uint64_t)dr_sql_send_number(&x);
        DR_TRY(x.rc);
        DR_TRY(v->store->is_plain ? sqlite_survey_listing(n, t, v->arena, c, err) : DR_OK);
    }
    if (*matched_out < *total_out) {
        v->has_rest = true;
        c->selected = c->is_counted ? DR_EXTENT_COUNTED : DR_EXTENT_PART;
    }
    if (*matched_out > 0) {
        c->rows_held = sqlite_count_held(n, &x, &(struct sqlite_walk){.table = t}, c->filter);
        *matched_out -= c->rows_held < *matched_out ? c->rows_held : *matched_out;
    }
    return x.rc;
}

/* Counts one node's rows: all, matching, and inside its chunks. */
static enum dr_code count_node(struct surveyor *v, struct sqlite_node *n,
                               const struct sqlite_open_table *t, struct dr_err *err)
{
    uint64_t total = 0;
    uint64_t matched = 0;
    uint64_t sum = 0;
    bool is_known = false;
    const char *missing = missing_field(t, v->filter);
    v->at->has_triggers =
        v->at->has_triggers || dr_sql_table_fires_users(t->described, DR_SQL_ON_DELETE);
    if (t->is_view || t->is_virtual) {
        return DR_OK;
    }
    if (t->legal.refusal != nullptr) {
        v->at->refusal = dr_arena_strdup(v->arena, t->legal.refusal);
        v->at->withheld = dr_withheld_copy(t->legal.withheld, v->arena);
    }
    const enum dr_code rc = count_table(v, n, t, &total, &matched, err);
    v->at->rows_total += total;
    v->at->rows_matched += matched;
    DR_TRY(rc);
    DR_TRY(count_chunks(v, n->name, missing == nullptr && t->legal.refusal == nullptr, &sum,
                        &is_known, err));
    DR_TRY(survey_children(v, n, t, err));
    if (v->filter == nullptr && is_known && sum < total && t->legal.holds == nullptr) {
        dr_warn(v->at->warnings, DR_WARN_ITEMS_STAY,
                "node %s holds %" PRIu64 " rows outside its chunks (orphans)", n->name,
                total - sum);
    }
    return DR_OK;
}

static bool has_chunk_on(const struct dr_collection *c, const char *node)
{
    for (uint64_t i = 0; i < c->chunk_count; i++) {
        if (strcmp(c->chunk[i].node, node) == 0) {
            return true;
        }
    }
    return false;
}

/* Surveys one node's part of the collection. Only a failure of the primary is fatal. */
static enum dr_code survey_node(struct surveyor *v, const char *name, struct dr_err *err)
{
    struct sqlite_node *n = nullptr;
    const struct sqlite_open_table *t = nullptr;
    bool is_primary = strcmp(name, v->primary) == 0;
    enum dr_code rc = sqlite_node_find(v->store, name, &n, err);
    if (rc == DR_OK) {
        rc = sqlite_table_get(n, v->table, &t, err);
    }
    if (rc == DR_NOT_FOUND && n != nullptr && !is_primary && !has_chunk_on(v->at, name)) {
        dr_err_clear(err);
        return DR_OK; /* a shard that never got a chunk need not have the table */
    }
    if (rc != DR_OK) {
        return is_primary && n == nullptr ? rc : soften(v, rc, err);
    }
    if (is_primary) {
        const char *missing = missing_field(t, v->filter);
        if (missing != nullptr) {
            dr_warn(v->at->warnings, DR_WARN_NOT_FOUND, "has no field \"%s\"", missing);
            v->at->missing_field = dr_arena_strdup(v->arena, missing);
        }
        DR_TRY(describe_table(v, n, t, err));
    }
    return soften(v, count_node(v, n, t, err), err);
}

static enum dr_code survey_collection(struct surveyor *v, struct dr_err *err)
{
    bool is_spread = v->at->sharding != DR_UNSHARDED;
    v->at->warnings = dr_warnings_create(v->arena);
    v->at->is_counted = true;
    v->has_rest = false;
    if (v->filter != nullptr) {
        DR_TRY(sqlite_filter_fit(v->store, v->survey, v->table, v->filter, v->at, err));
    }
    DR_TRY(survey_node(v, v->primary, err)); /* the primary first: it describes the table */
    for (uint32_t i = 0; is_spread && i < v->survey->node_count; i++) {
        if (strcmp(v->survey->node[i], v->primary) != 0) {
            DR_TRY(survey_node(v, v->survey->node[i], err));
        }
    }
    for (uint64_t i = 0; i + 1 < v->at->chunk_count; i++) {
        if (dr_bound_compare(&v->at->chunk[i].upto, &v->at->chunk[i + 1].from) != 0) {
            dr_warn(v->at->warnings, DR_WARN_NOT_SEARCHED, "its chunks leave a gap or overlap");
            break;
        }
    }
    return DR_OK;
}

static void set_one_chunk(struct surveyor *v)
{
    struct dr_chunk *c = dr_arena_alloc(v->arena, sizeof *c);
    *c = (struct dr_chunk){.node = v->primary};
    set_chunks(v, c, 1);
}

/* ---- plain files ---- */

/* Adds an empty collection for each table and view. */
static enum dr_code list_plain_file(struct surveyor *v, struct dr_err *err)
{
    struct sqlite_node *n = nullptr;
    if (strcmp(v->survey->database, "main") != 0) {
        return dr_fail(err, DR_NOT_FOUND,
                       "%s: there is no database \"%s\"; a plain file has only \"main\"",
                       v->store->path, v->survey->database);
    }
    v->primary = "main";
    v->survey->node = dr_arena_memdup(v->arena, &v->primary, sizeof v->primary);
    v->survey->node_count = 1;
    DR_TRY(sqlite_node_find(v->store, "main", &n, err));
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(n->db, nullptr, err);
    const struct dr_sql_rows rows =
        dr_sql_query(&x, "SELECT name, type FROM sqlite_master WHERE type IN ('table', 'view') AND "
                         "name <> '" DR_LEGAL_MARKS "' ORDER BY name");
    make_room(v, rows.count);
    for (size_t i = 0; i < rows.count; i++) {
        if (v->only != nullptr && sqlite3_stricmp(v->only, dr_sql_cell(&rows, i, 0)) != 0) {
            continue;
        }
        append_collection(v, dr_sql_cell(&rows, i, 0), "main", 1);
        if (strcmp(dr_sql_cell(&rows, i, 1), "table") == 0) {
            set_one_chunk(v);
        }
    }
    return x.rc;
}

/* ---- layout files ---- */

/* Parse a JSON cell of the layout; the caller releases it. */
static enum dr_code read_json(struct surveyor *v, const char *text, json_t **out,
                              struct dr_err *err)
{
    enum dr_code rc = dr_json_parse(v->at->name, text, strlen(text), out, err);
    if (rc != DR_OK && rc != DR_NOMEM) {
        dr_wrap(err, "%s", v->store->path);
        return DR_CORRUPT;
    }
    return rc;
}

static enum dr_code read_bound(struct surveyor *v, const char *text, struct dr_bound *out,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *j = nullptr;
    DR_TRY(read_json(v, text, &j, err));
    DR_TRY(dr_bound_from_json(j, v->arena, out, err));
    if (out->parts > v->at->key_count) {
        return dr_fail(err, DR_CORRUPT, "%s: a bound of %s has more parts than its key",
                       v->store->path, v->at->name);
    }
    return DR_OK;
}

static int order_chunks(const void *a, const void *b)
{
    const struct dr_chunk *x = a;
    const struct dr_chunk *y = b;
    int c = dr_bound_compare(&x->from, &y->from);
    c = c != 0 ? c : dr_bound_compare(&x->upto, &y->upto);
    return c != 0 ? c : strcmp(x->node, y->node);
}

static enum dr_code read_chunks(struct surveyor *v, const char *name, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(v->store->layout->db, nullptr, err);
    dr_sql_bind_text(&x, v->survey->database);
    dr_sql_bind_text(&x, name);
    const struct dr_sql_rows rows = dr_sql_query(
        &x,
        "SELECT node, min, max FROM drover_chunks WHERE database = ? AND name = ? ORDER BY rowid");
    struct dr_chunk *chunk = dr_arena_array(v->arena, rows.count + 1, sizeof *chunk);
    for (size_t i = 0; i < rows.count; i++) {
        chunk[i] = (struct dr_chunk){.node = dr_arena_strdup(v->arena, dr_sql_cell(&rows, i, 0))};
        DR_TRY(read_bound(v, dr_sql_cell(&rows, i, 1), &chunk[i].from, err));
        DR_TRY(read_bound(v, dr_sql_cell(&rows, i, 2), &chunk[i].upto, err));
    }
    qsort(chunk, rows.count, sizeof *chunk, order_chunks);
    set_chunks(v, chunk, rows.count);
    return x.rc;
}

static enum dr_code read_key(struct surveyor *v, const char *text, struct dr_err *err)
{
    DR_AUTO(json) json_t *j = nullptr;
    DR_TRY(read_json(v, text, &j, err));
    if (!json_is_array(j) || json_array_size(j) == 0 || json_array_size(j) > DR_KEY_PARTS_MAX) {
        return dr_fail(err, DR_CORRUPT, "%s: the key of %s is not an array of 1 to %d column names",
                       v->store->path, v->at->name, DR_KEY_PARTS_MAX);
    }
    for (size_t i = 0; i < json_array_size(j); i++) {
        const char *field = json_string_value(json_array_get(j, i));
        if (field == nullptr) {
            return dr_fail(err, DR_CORRUPT, "%s: the key of %s has a part that is not a name",
                           v->store->path, v->at->name);
        }
        v->at->key[i] = dr_arena_strdup(v->arena, field);
        v->at->key_count++;
    }
    return DR_OK;
}

/* The row [name, sharding, key, primary_node, epoch] of the layout. */
static enum dr_code read_collection(struct surveyor *v, const struct dr_sql_cell *row,
                                    struct dr_err *err)
{
    const char *name = dr_or_empty(row[0].text);
    const char *sharding = dr_or_empty(row[1].text);
    append_collection(v, name, dr_or_empty(row[3].text), (uint64_t)row[4].number);
    if (strcmp(sharding, "none") == 0) {
        v->at->sharding = DR_UNSHARDED;
        set_one_chunk(v);
        return DR_OK;
    }
    if (strcmp(sharding, "range") != 0 && strcmp(sharding, "hashed") != 0) {
        return dr_fail(err, DR_CORRUPT,
                       "%s: %s has the sharding \"%.32s\"; use none, range or hashed",
                       v->store->path, v->at->name, sharding);
    }
    v->at->sharding = sharding[0] == 'r' ? DR_SHARDED_RANGE : DR_SHARDED_HASHED;
    DR_TRY(read_key(v, dr_or_empty(row[2].text), err));
    return read_chunks(v, name, err);
}

static enum dr_code fail_no_database(const struct surveyor *v, struct dr_sql_script *x)
{
    DR_AUTO(str) struct dr_str names = {};
    const struct dr_sql_rows rows =
        dr_sql_query(x, "SELECT DISTINCT database FROM drover_collections ORDER BY database");
    for (size_t i = 0; i < rows.count && i <= NAMES_SHOWN_MAX; i++) {
        dr_str_addf(&names, "%s%s", i == 0 ? "" : ", ",
                    i == NAMES_SHOWN_MAX ? "..." : dr_sql_cell(&rows, i, 0));
    }
    return dr_sql_fail(x, DR_NOT_FOUND, "%s: there is no database \"%s\"; it has: %s",
                       v->store->path, v->survey->database,
                       rows.count == 0 ? "none" : dr_str_text(&names));
}

static enum dr_code list_collections(struct surveyor *v, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(v->store->layout->db, v->arena, err);
    const struct dr_sql_rows nodes =
        dr_sql_query(&x, "SELECT name FROM drover_shards ORDER BY name");
    v->survey->node = dr_arena_array(v->arena, nodes.count + 1, sizeof(const char *));
    for (size_t i = 0; i < nodes.count; i++) {
        v->survey->node[v->survey->node_count++] = dr_sql_cell(&nodes, i, 0);
    }
    dr_sql_bind_text(&x, v->survey->database);
    const struct dr_sql_rows rows =
        dr_sql_query(&x, "SELECT name, sharding, key, primary_node, epoch FROM drover_collections "
                         "WHERE database = ? ORDER BY name");
    make_room(v, rows.count);
    for (size_t i = 0; i < rows.count; i++) {
        DR_TRY(read_collection(v, rows.at[i], err));
    }
    return rows.count == 0 ? fail_no_database(v, &x) : DR_OK;
}

/* One read transaction keeps collections and chunks consistent. It ends before the counting, which
 * must not block changes to the layout. */
static enum dr_code list_layout_file(struct surveyor *v, struct dr_err *err)
{
    DR_TRY(sqlite_begin_read(v->store->layout, err));
    const enum dr_code rc = list_collections(v, err);
    sqlite_end_read(v->store->layout);
    return rc;
}

static enum dr_code run_survey(struct surveyor *v, struct dr_err *err)
{
    struct dr_err own = {};
    err = err == nullptr ? &own : err; /* warnings need the message */
    enum dr_code rc = v->store->is_plain ? list_plain_file(v, err) : list_layout_file(v, err);
    for (uint32_t i = 0; rc == DR_OK && i < v->survey->collection_count; i++) {
        v->at = &v->survey->collection[i];
        v->table = v->store->is_plain ? v->at->name + strlen("main.") : v->at->name;
        assert(v->listed != nullptr);
        v->primary = v->listed[i].primary;
        rc = survey_collection(v, err);
        if (rc != DR_OK) {
            dr_wrap(err, "collection %s", v->at->name);
        }
    }
    return rc;
}

enum dr_code sqlite_survey(void *impl, const char *database, const struct dr_filter *filter,
                           struct dr_survey *survey, struct dr_err *err)
{
    struct surveyor v = {.store = impl, .survey = survey, .filter = filter, .arena = survey->arena};
    survey->database = database;
    return run_survey(&v, err);
}

enum dr_code sqlite_survey_one(struct sqlite_store *s, const char *table, struct dr_survey *survey,
                               struct dr_err *err)
{
    struct surveyor v = {.store = s, .survey = survey, .arena = survey->arena, .only = table};
    survey->database = "main";
    DR_TRY(run_survey(&v, err));
    return survey->collection_count == 0
               ? dr_fail(err, DR_NOT_FOUND, "%s: there is no table \"%s\"", s->path, table)
               : DR_OK;
}
