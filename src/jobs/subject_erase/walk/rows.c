/* SPDX-License-Identifier: Apache-2.0 */
/* Reads people's rows from SQL tables, some thousand values to a statement. A row is an object of
 * texts. rows_select.c writes the statements. Runs on the thread of the search, and blocks.
 *
 * A server compares in the column's collation, so it may take somebody else's value for equal. It
 * therefore only finds candidates, and a text must then be equal here too (is_exact).
 *
 * A query with a site adds its rows to that site (keep_row), and any other shows them to `take`.
 * Functions return no code: the first failure stays in the search, and later reads do nothing. */
#include <inttypes.h>
#include <string.h>

#include "base/json_write.h"
#include "base/redact.h"
#include "base/url.h"
#include "base/words.h"
#include "jobs/subject_erase/walk/archives.h"
#include "jobs/subject_erase/walk/rows_private.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/select/select.h"

/* ---- values ---- */

/* Whether a text for a binary column is meant as hex digits. For a UUID, it may change `text`. */
static bool means_hex(enum dr_subject_type type, struct dr_str *text)
{
    if (type == DR_SUBJECT_STRING) {
        return false;
    }
    if (!subject_type_is_plain(type) || dr_starts_with(dr_str_text(text), "\\x")) {
        return true;
    }
    if (strchr(dr_str_text(text), '-') == nullptr) {
        return false;
    }
    return subject_convert(DR_SUBJECT_UUID, text);
}

/* Replaces `text` by its bytes, written \x00ff. Unless the type is a string, a UUID stands for its
 * 16 bytes. A text that is not in hex stands for its own. */
static void fit_bytes(enum dr_subject_type type, struct dr_str *text)
{
    DR_AUTO(str) struct dr_str hex = {};
    dr_str_add(&hex, dr_str_text(text));
    bool is_hex = means_hex(type, &hex);
    if (is_hex) {
        is_hex = subject_convert(DR_SUBJECT_HEX, &hex);
    }
    if (!is_hex) {
        dr_str_clear(&hex);
        dr_json_write_hex(&hex, text->data, text->len);
    }
    dr_str_clear(text);
    dr_str_addf(text, "\\x%s", dr_str_text(&hex));
}

bool subject_rows_fit(const struct dr_sql_table *t, const struct dr_subject_term *term,
                      struct dr_str *text)
{
    const struct dr_sql_column *c = dr_sql_table_column(t, term->field);
    if (term->type == DR_SUBJECT_BOOLEAN && c->logical != DR_LOGICAL_TEXT) {
        const bool is_true = dr_str_text(text)[0] == 't';
        dr_str_clear(text);
        dr_str_addc(text, is_true ? '1' : '0');
    }
    if (is_text(t, c)) {
        return true;
    }
    if (c->logical == DR_LOGICAL_INTEGER) {
        return subject_convert(DR_SUBJECT_INTEGER, text);
    }
    if (c->logical == DR_LOGICAL_UUID) {
        return subject_convert(DR_SUBJECT_UUID, text);
    }
    if (c->logical == DR_LOGICAL_BINARY) {
        fit_bytes(term->type, text);
        return true;
    }
    return dr_sql_key_doubt(t, c, dr_str_text(text)) == nullptr;
}

bool subject_rows_are_sifted(const struct subject_site *site, const char *field)
{
    const struct dr_sql_column *c = dr_sql_table_column(site->table, field);
    const bool is_path = c == nullptr;
    if (is_path || dr_is_same_text(field, site->place->elements)) {
        return true;
    }
    /* A list of a source gives each of its entries, so others may share one. */
    const bool may_be_list = c->logical == DR_LOGICAL_JSON || is_array(site->table, c);
    return site->given != nullptr && may_be_list;
}

void subject_cell_text(struct dr_cells *cells, uint32_t column, const struct dr_value *v,
                       struct dr_str *out)
{
    dr_str_clear(out);
    if (v->type == DR_V_INT) {
        dr_str_addf(out, "%" PRId64, v->i);
        return;
    }
    const struct dr_cell cell = dr_cells_get(cells, column, v);
    if (cell.kind == DR_CELL_BYTES || cell.kind == DR_CELL_BAD_TEXT) {
        const char *prefix = cell.len > 0 ? "\\x" : "";
        dr_str_add(out, prefix);
        dr_json_write_hex(out, cell.data, cell.len);
        return;
    }
    dr_str_addn(out, cell.data, cell.len);
}

/* Sets q->text. */
static void read_text(struct query *q, const struct dr_sql_column *c, const struct dr_value *v)
{
    subject_cell_text(&q->cells, (uint32_t)(c - q->table->column), v, &q->text);
    subject_trim_padding(c, &q->text);
}

/* A new value for a row: null, parsed JSON, or a text. Overwrites q->text. */
static json_t *output_json(struct query *q, const struct output *o, const struct dr_value *v)
{
    if (v->type == DR_V_NULL) {
        return json_null();
    }
    read_text(q, o->column, v);
    if (o->is_parsed) {
        json_t *parsed = json_loads(dr_str_text(&q->text), JSON_DECODE_ANY, nullptr);
        if (parsed != nullptr) {
            return parsed;
        }
    }
    return json_stringn_nocheck(dr_str_text(&q->text), q->text.len);
}

/* ---- rows ---- */

/* Each value is encoded by itself, as the independent search does it. */
static void add_to_id(struct query *q, const struct dr_value *value, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        dr_values_encode(&value[i], 1, &q->id);
    }
}

/* Sets q->id to the row's key. A row without a key is known by all its values, and by how many
 * equal rows came before it, which q->twins counts. */
static void make_id(struct query *q, const json_t *row, const struct dr_value *value)
{
    const struct dr_sql_table *t = q->table;
    dr_str_clear(&q->id);
    if (subject_key_allows_null(t) ? subject_row_has_key(t, row) : t->key.count > 0) {
        const struct dr_value *key = value + q->whole_count; /* the first outputs */
        add_to_id(q, key, q->table->key.count);
        return;
    }
    add_to_id(q, value, q->whole_count);
    uint64_t *twins = dr_set_put(&q->twins, q->id.data, q->id.len);
    dr_str_addf(&q->id, "#%" PRIu64, *twins);
    (*twins)++;
}

/* Whether the row really has the values of the lookup. A match also marks its people as found.
 * Numbers and dates have several spellings, so there the server's word counts. */
static bool is_exact(struct query *q, const json_t *row)
{
    if (q->lookup == NO_LOOKUP) {
        return true;
    }
    const bool matches =
        subject_values_match(q->search, q->site, (uint32_t)q->lookup, row, nullptr);
    if (matches) {
        return true;
    }
    for (uint32_t i = 0; i < q->compared_count; i++) {
        if (q->has_sifted || q->is_lowered[i] || is_text(q->table, q->compared[i])) {
            return false;
        }
    }
    return true;
}

/* Appends the row to `gathered` of each place that speaks for its table. */
static void gather(struct subject_search *s, const struct subject_site *site, json_t *row)
{
    if (site->is_mention) {
        return;
    }
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->gathered != nullptr && s->site[i]->table == site->table) {
            subject_push(s, s->site[i]->gathered, json_incref(row));
        }
    }
}

/* Whether a candidate is the people's. If the place has "elements", it leaves only theirs in `row`.
 */
static bool confirm_candidate(struct query *q, json_t *row)
{
    if (q->site->place->elements != nullptr) {
        const bool has_elements = subject_keep_elements(q->search, q->site, row);
        if (!has_elements) {
            return false;
        }
    }
    return is_exact(q, row);
}

/* Adds the row's values in the lookup's fields to q->spellings. */
static void note_spelling(struct query *q, const json_t *row)
{
    const char *field[DR_SUBJECT_TERMS_MAX];
    for (uint32_t i = 0; i < q->compared_count; i++) {
        field[i] = q->site->place->lookup[q->lookup].term[i].field;
    }
    subject_combine(q->search, row, field, q->compared_count, q->spellings);
}

/* Whether its rows stay only because the map says nothing about them. */
static bool is_unlisted_and_kept(const struct subject_site *site)
{
    return !site->is_listed && site->action == DR_SUBJECT_KEEP;
}

/* A new item for an export: the whole row, or only its key and the people's elements. */
static json_t *export_row(const struct query *q, json_t *row, const struct dr_value *value)
{
    const char *elements = q->site->place->elements;
    if (elements == nullptr) {
        const struct dr_archived_row whole = {.table = &q->archived, .value = value};
        return dr_cell_row_json(&whole);
    }
    const char *key = subject_key_of(q->site);
    return json_pack("{s:O*, s:O}", dr_or_empty(key), json_object_get(row, key), elements,
                     json_object_get(row, elements));
}

/* Adds the row, whose id is in q->id, to the site's `seen` and `rows`, and for an export to its
 * `items`. It skips a row that the site has already or must leave out, and counts one that is not
 * the people's in `near_misses`. Removes from `row` the columns that nothing needs later. */
static void keep_row(struct query *q, json_t *row, const struct dr_value *value)
{
    struct subject_search *s = q->search;
    struct subject_site *site = q->site;
    const bool is_confirmed = confirm_candidate(q, row);
    if (!is_confirmed) {
        if (!q->has_sifted) { /* a sieve is expected to let others through */
            site->near_misses++;
        }
        return;
    }
    if (q->spellings != nullptr) {
        note_spelling(q, row);
    }
    if (is_unlisted_and_kept(site) && subject_is_deleted(s, q->table, q->id.data, q->id.len)) {
        return;
    }
    const bool is_new = subject_site_see(s, site, q->id.data, q->id.len, row);
    if (!is_new) {
        return;
    }
    subject_repeated_see(s, site, row);
    for (size_t i = q->kept_count; i < q->output_count; i++) {
        (void)json_object_del(row, q->output[i].name);
    }
    subject_push(s, site->rows, json_incref(row));
    gather(s, site, row);
    if (s->wants_items && !site->is_mention) {
        subject_push(s, site->items, export_row(q, row, value));
    }
}

/* Turns a row of the server into JSON, and hands it on. Ends the statement if the search fails. */
static enum dr_code take_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct query *q = arg;
    struct subject_search *s = q->search;
    DR_AUTO(json) json_t *row = json_object();
    for (size_t i = 0; i < q->output_count; i++) {
        const struct output *o = &q->output[i];
        subject_put(s, row, o->name, output_json(q, o, &value[q->whole_count + i]));
    }
    make_id(q, row, value);
    const bool is_wanted =
        q->masked == nullptr || subject_masked_restore(s, q->table, q->masked, row);
    if (is_wanted && subject_ok(s)) {
        if (q->site == nullptr) {
            q->take(q->take_arg, row, q->id.data, q->id.len);
        } else {
            keep_row(q, row, value);
        }
    }
    return subject_ok(s) ? DR_OK : dr_fail_text(err);
}

/* ---- running a query ---- */

/* Sets q->archived, q->cells and the columns to read. A row is read whole for an export, and if it
 * may have no key. */
static void begin_query(struct query *q, const char *url)
{
    const struct dr_sql_table *t = q->table;
    const bool has_rowid = t->column[t->column_count - 1].is_rowid;
    const uint32_t shown = has_rowid ? t->column_count - 1 : t->column_count;
    q->archived = (struct dr_archived_table){
        .engine = dr_url_engine(url),
        .shown = t->name,
        .shape = {
            .schema = t->schema, .table = t->name, .column_count = shown, .column = t->column}};
    const bool is_exported =
        q->search->wants_items && q->site != nullptr && q->site->take == nullptr;
    const bool reads_whole = is_exported || t->key.count == 0 || subject_key_allows_null(t);
    q->whole_count = reads_whole ? shown : 0;
    dr_cells_init(&q->cells, &q->archived);
    subject_query_choose_outputs(q);
}

static void end_query(struct query *q)
{
    dr_cells_fini(&q->cells);
    dr_set_fini(&q->twins);
    dr_free(q->output);
    dr_str_fini(&q->text);
    dr_str_fini(&q->id);
}

/* Reads the rows for the tuples from `first` on, and gives each to take_row. A server's error fails
 * the search. A query can run only once. */
static void run_query(struct query *q, const json_t *tuples, size_t first)
{
    if (first >= json_array_size(tuples)) {
        return;
    }
    struct subject_search *s = q->search;
    const size_t table = subject_table_index(s, q->table);
    struct dr_sqldb *db = s->table[table].db;
    begin_query(q, s->table[table].url);

    DR_AUTO(str) struct dr_str sql = {};
    size_t done = first;
    while (subject_ok(s) && done < json_array_size(tuples)) {
        dr_str_clear(&sql);
        subject_query_add_select(q, &sql);
        done += subject_query_add_condition(q, tuples, done, &sql);
        if (q->rows_max > 0) {
            dr_str_addf(&sql, " LIMIT %" PRIu64, q->rows_max);
        }
        if (!subject_ok(s)) {
            break;
        }
        struct dr_err err = {};
        const enum dr_code rc = dr_sqldb_query(db, sql.data, nullptr, 0, take_row, q, &err);
        if (rc != DR_OK) {
            const struct subject_site *named = q->site != nullptr ? q->site : s->site[0];
            subject_fail(s, err.code, "%s: reading %s: %s", named->place->where, q->table->name,
                         err.msg);
            (void)dr_withhold_from(&s->err, &err.withheld, s->rc);
        }
    }
    end_query(q);
}

static enum dr_code stop_at_row(void *arg, const struct dr_value *value, uint32_t count,
                                struct dr_err *err)
{
    return DR_EXISTS;
}

/* Whether the server finds no row with one of a job's keys. False after any failure. */
static bool finds_no_key(struct dr_sqldb *db, const struct dr_sql_table *t, const json_t *columns,
                         const json_t *keys)
{
    struct query q = {.table = t, .lookup = NO_LOOKUP};
    DR_JSON_EACH (name, columns) {
        const struct dr_sql_column *c = dr_sql_table_column(t, json_string_value(name));
        if (c == nullptr) {
            return false;
        }
        q.compared[q.compared_count++] = c;
    }
    DR_AUTO(str) struct dr_str sql = {};
    struct dr_err ignored = {};
    size_t done = 0;
    while (done < json_array_size(keys)) {
        dr_str_clear(&sql);
        subject_query_add_select(&q, &sql);
        done += subject_query_add_condition(&q, keys, done, &sql);
        dr_str_add(&sql, " LIMIT 1");
        if (dr_sqldb_query(db, sql.data, nullptr, 0, stop_at_row, nullptr, &ignored) != DR_OK) {
            return false;
        }
    }
    return true;
}

bool subject_rows_are_gone(const json_t *job)
{
    const json_t *columns = json_object_get(job, "keys_columns");
    const json_t *keys = json_object_get(job, "keys");
    struct dr_sqldb *db = nullptr;
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    struct dr_err ignored = {};
    bool is_gone = columns != nullptr &&
                   dr_sqldb_open_any(dr_json_get_text(job, "store"), &db, &ignored) == DR_OK;
    if (is_gone) {
        (void)dr_sqldb_catalog_begin_recent(db);
        is_gone = dr_sql_table_describe(db, dr_json_get_text(job, "database"),
                                        dr_json_get_text(job, "table"), &t, &ignored) == DR_OK &&
                  !t->may_hide_rows;
        dr_sqldb_catalog_end();
    }
    if (is_gone) {
        is_gone = finds_no_key(db, t, columns, keys);
    }
    dr_sqldb_close(db);
    return is_gone;
}

/* ---- places and links ---- */

json_t *subject_tuples_of(struct subject_search *s, const json_t *rows, size_t first,
                          const char *const *column, uint32_t count)
{
    json_t *tuples = json_array();
    DR_AUTO(set) struct dr_set seen = {};
    DR_AUTO(str) struct dr_str id = {};
    for (size_t n = first; subject_ok(s) && n < json_array_size(rows); n++) {
        DR_AUTO(json) json_t *tuple = json_array();
        dr_str_clear(&id);
        for (uint32_t i = 0; i < count; i++) {
            json_t *value = json_object_get(json_array_get(rows, n), column[i]);
            if (json_is_string(value)) {
                subject_push(s, tuple, json_incref(value));
                dr_str_addf(&id, "%zu:%s", json_string_length(value), json_string_value(value));
            }
        }
        if (!subject_ok(s) || json_array_size(tuple) != count) { /* a NULL refers to nothing */
            continue;
        }
        const bool is_new = dr_set_add_text(&seen, id.data);
        if (is_new) {
            subject_push(s, tuples, json_incref(tuple));
        }
    }
    return tuples;
}

json_t *subject_rows_tuples(struct subject_search *s, const struct subject_site *site, size_t first,
                            const char *const *column, uint32_t count)
{
    return subject_tuples_of(s, site->rows, first, column, count);
}

/* Runs the query for the rows whose columns have the values of a tuple, as the server compares. */
static void run_by_columns(struct query q, const char *const *column, uint32_t count,
                           const json_t *tuples)
{
    q.lookup = NO_LOOKUP;
    q.compared_count = count;
    for (uint32_t i = 0; i < count; i++) {
        q.compared[i] = dr_sql_table_column(q.table, column[i]);
    }
    run_query(&q, tuples, 0);
}

/* Runs the query for the rows that would match if earlier erasures had not masked them. */
static void run_on_masked(struct query q, struct masked_match match)
{
    const struct dr_sql_table *t = q.table;
    if (!subject_has_earlier(q.search)) {
        return;
    }
    DR_AUTO(json) json_t *keys = subject_masked_keys(q.search, t, &match);
    const char *column[DR_KEY_PARTS_MAX];
    if (json_array_size(keys) > 0) {
        for (uint32_t i = 0; i < t->key.count; i++) {
            column[i] = t->column[t->key.at[i]].name;
        }
        q.masked = &match;
        run_by_columns(q, column, t->key.count, keys);
    }
    dr_set_fini(&match.joined);
}

/* The same for the rows that referred by the link to one of `tuples`. */
static void run_on_masked_referrers(struct query q, const struct subject_link *l,
                                    const json_t *tuples)
{
    run_on_masked(q, (struct masked_match){.site = q.site,
                                           .lookup = NO_LOOKUP,
                                           .column = l->key->child_column,
                                           .count = l->key->columns.count,
                                           .tuples = tuples});
}

void subject_rows_each(struct subject_search *s, const struct dr_sql_table *t,
                       const char *const *column, uint32_t count, const json_t *tuples,
                       subject_take take, void *arg)
{
    run_by_columns((struct query){.search = s, .table = t, .take = take, .take_arg = arg}, column,
                   count, tuples);
}

void subject_each_referrer(struct subject_search *s, const struct subject_link *l,
                           subject_take take, void *arg)
{
    const struct dr_sql_foreign_key *k = l->key;
    DR_AUTO(json)
    json_t *tuples = subject_rows_tuples(s, l->parent, 0, k->parent_column, k->columns.count);
    (void)json_array_extend(tuples, l->gone_keys);
    subject_rows_each(s, l->table, k->child_column, k->columns.count, tuples, take, arg);
    if (l->child != nullptr && !l->child->is_mention) {
        run_on_masked_referrers(
            (struct query){.search = s, .table = l->table, .take = take, .take_arg = arg}, l,
            tuples);
    }
}

void subject_rows_with(struct subject_search *s, const struct dr_sql_table *t, const char *column,
                       const char *part, subject_take take, void *arg)
{
    DR_AUTO(str) struct dr_str text = {};
    dr_str_add(&text, part);
    (void)subject_rows_fit(t, &(struct dr_subject_term){.field = column}, &text);
    DR_AUTO(json) json_t *tuples = json_pack("[s]", dr_str_text(&text));
    if (subject_have(s, tuples != nullptr)) {
        run_by_columns(
            (struct query){.search = s, .table = t, .take = take, .take_arg = arg, .is_part = true},
            &column, 1, tuples);
    }
}

void subject_rows_some(struct subject_search *s, const struct dr_sql_table *t,
                       const struct dr_sql_foreign_key *k, const json_t *tuples, uint64_t rows_max,
                       subject_take take, void *arg)
{
    run_by_columns(
        (struct query){
            .search = s, .table = t, .take = take, .take_arg = arg, .rows_max = rows_max},
        k->child_column, k->columns.count, tuples);
}

/* Whether the link's child is read, and its parent has rows that were not followed yet. */
static bool has_rows_to_follow(const struct subject_link *l)
{
    if (l->child == nullptr || !l->child->is_read || l->is_repeated) {
        return false;
    }
    return l->followed < json_array_size(l->parent->rows);
}

/* Adds to the link's child the rows that refer to one of `tuples`, or did before they were masked.
 * No deletion of a parent reaches the latter, nor any if the parents `are_gone`. The child then
 * gets a job of its own. */
static void read_children(struct subject_search *s, const struct subject_link *l,
                          const json_t *tuples, bool are_gone)
{
    struct subject_site *child = l->child;
    const struct query q = {.search = s, .site = child, .table = l->table};
    uint64_t reached = child->count;
    run_by_columns(q, l->key->child_column, l->key->columns.count, tuples);
    if (!are_gone) {
        reached = child->count;
    }
    if (!child->is_mention) {
        run_on_masked_referrers(q, l, tuples);
    }
    child->has_own_job |= child->count > reached && child->action == DR_SUBJECT_DELETE;
}

/* Reads the children of the rows that were not followed yet, and advances l->followed. */
static void follow_link(struct subject_search *s, struct subject_link *l)
{
    const struct dr_sql_foreign_key *k = l->key;
    DR_AUTO(json)
    json_t *tuples =
        subject_rows_tuples(s, l->parent, l->followed, k->parent_column, k->columns.count);
    l->followed = json_array_size(l->parent->rows);
    read_children(s, l, tuples, false);
}

/* An earlier erasure may have deleted parents whose children its map lacked. Follows the next link
 * under the root from the keys that archives know, and sets its `gone_keys`. Returns whether there
 * was such a link. */
static bool follow_gone_parents(struct subject_search *s, const struct subject_site *root)
{
    for (size_t i = 0; subject_has_earlier(s) && s->recalled != nullptr && i < s->link_count; i++) {
        struct subject_link *l = s->link[i];
        if (l->parent->root != root || l->child == nullptr || l->is_repeated ||
            l->key->columns.count != 1 || l->gone_keys != nullptr) {
            continue;
        }
        struct subject_site parent = *l->parent;
        parent.name = subject_record_name(s, l->parent);
        l->gone_keys = json_array();
        DR_JSON_EACH (key, subject_recalled_values(s, &parent, l->key->parent_column[0])) {
            subject_push(s, l->gone_keys, json_pack("[O]", key));
        }
        read_children(s, l, l->gone_keys, true);
        return true;
    }
    return false;
}

/* Follows each link under the root once. Returns whether any had rows to follow. */
static bool follow_links(struct subject_search *s, const struct subject_site *root,
                         bool takes_unlisted_kept)
{
    bool has_moved = false;
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        struct subject_link *l = s->link[i];
        if (l->parent->root != root || !has_rows_to_follow(l)) {
            continue;
        }
        if (takes_unlisted_kept || !is_unlisted_and_kept(l->child)) {
            follow_link(s, l);
            has_moved = true;
        }
    }
    return has_moved;
}

/* An erasure may have masked the values that led to the parent of held rows. Its finish puts
 * "PLACE.*" into `known`, and such parents are then read by what their children refer to. */
static void read_masked_parents(struct subject_search *s, const struct subject_site *root)
{
    if (json_object_get(s->known, dr_arena_printf(s->arena, "%s.*", root->name)) == nullptr) {
        return;
    }
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        struct subject_site *parent = s->link[i]->parent;
        const struct dr_sql_foreign_key *k = s->link[i]->key;
        if (parent->root == root && parent->action != DR_SUBJECT_DELETE && k->columns.count == 1) {
            const char *name =
                dr_arena_printf(s->arena, "%s.%s", parent->name, k->parent_column[0]);
            parent->is_looking_up = true;
            run_by_columns((struct query){.search = s, .site = parent, .table = parent->table},
                           k->parent_column, 1, json_object_get(s->known, name));
            parent->is_looking_up = false;
        }
    }
}

/* A row that goes with one parent does not stay with another, so what goes is read first. */
void subject_rows_follow(struct subject_search *s, const struct subject_site *root)
{
    read_masked_parents(s, root);
    if (root->place->elements != nullptr) {
        return;
    }
    bool has_moved = true;
    while (has_moved) {
        has_moved = follow_links(s, root, false);
        if (!has_moved) {
            has_moved = follow_links(s, root, true) || follow_gone_parents(s, root);
        }
    }
}

/* Jobs compare exactly, so the spellings that were found are appended to the lookup's tuples.
 * Releases q->spellings, which may be NULL. */
static void add_spellings(struct query *q, json_t *tuples)
{
    if (q->compared_count == 1) { /* drop those that are there already */
        DR_JSON_EACH (tuple, tuples) {
            (void)json_object_del(q->spellings, json_string_value(json_array_get(tuple, 0)));
        }
    }
    DR_JSON_MEMBERS (id, tuple, q->spellings) {
        subject_push(q->search, tuples, json_incref(tuple));
    }
    json_decref(q->spellings);
}

/* Sets how the query compares term `k` of its lookup. Creates q->spellings if the term ignores
 * case. Fails the search if the column is an array that would be compared whole. */
static void compare_term(struct query *q, uint32_t k, const struct dr_subject_term *term)
{
    const struct dr_sql_column *c = subject_column_of(q->table, term->field);
    q->compared[k] = c;
    q->is_sifted[k] = subject_rows_are_sifted(q->site, term->field);
    q->has_sifted |= q->is_sifted[k];
    if (!q->is_sifted[k] && !term->is_constant && is_array(q->table, c)) {
        subject_fail(q->search, DR_INPUT,
                     "%s: the column %s is an array, and \"find\" cannot compare its entries; "
                     "report them with \"elements\", and let the application remove them",
                     term->where, c->name);
    }
    if (!term->ignores_case) {
        return;
    }
    const bool has_letters = is_text(q->table, c) || c->logical == DR_LOGICAL_BINARY;
    q->is_lowered[k] = has_letters && !c->ignores_case;
    if (q->spellings == nullptr) {
        q->spellings = json_object();
    }
}

void subject_rows_read(struct subject_search *s, struct subject_site *root)
{
    for (uint32_t i = 0; subject_ok(s) && i < root->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &root->place->lookup[i];
        struct subject_values *values = &root->values[i];
        struct query q = {.search = s,
                          .site = root,
                          .table = root->table,
                          .lookup = i,
                          .compared_count = l->term_count};
        for (uint32_t k = 0; k < l->term_count; k++) {
            compare_term(&q, k, &l->term[k]);
        }
        run_query(&q, values->tuples, values->read);
        add_spellings(&q, values->tuples);
        if (root->take == nullptr && !root->is_mention && root->place->elements == nullptr) {
            run_on_masked((struct query){.search = s, .site = root, .table = root->table},
                          (struct masked_match){.site = root, .lookup = i});
        }
        values->read = json_array_size(values->tuples);
    }
}
