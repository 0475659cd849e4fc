/* SPDX-License-Identifier: Apache-2.0 */
/* Reads all rows of a partition in batches, and tells whether they have changed since. Runs on the
 * store's thread.
 *
 * PostgreSQL 14 and later is read in the order of its pages. The rows are unchanged if as many are
 * left as were read, and all are older than the first batch. Other servers are read along the key,
 * or else with OFFSET, and are scanned once more to compare a digest. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <text/adapters/postgres_mysql/partition/partition_pages.sql.h>
#include <xxhash.h>

#include "adapters/postgres_mysql/partition/partition_private.h"
#include "base/array.h"
#include "base/compare.h"

constexpr int VERSION_WITH_PAGE_RANGES = 140000;
constexpr int PAGE_SLOTS = 2048; /* no page holds more rows */
constexpr int KEY_PARTS_MAX = 32;
/* each takes 8 bytes while its twins are counted */
constexpr int KEYLESS_ROWS_MAX = 50 * 1000 * 1000;
/* so many later, a row's age would be misread */
constexpr int TRANSACTIONS_MAX = 1000 * 1000 * 1000;

/* The values of a cursor. The last key that was read follows them. */
enum field { ROWS, DIGEST, FILES, HORIZON, SOURCE, AT, END, WIDTH, FIELDS };

struct reading {
    struct dr_partition *p;
    const struct dr_budget *budget;
    struct dr_batch *batch;
    uint64_t field[FIELDS];
    struct dr_str last_key, key, row;
    uint32_t key_count; /* 0: the whole row is the key */
    uint32_t key_at[KEY_PARTS_MAX];
    bool follows_key;
    bool is_by_page;
    uint64_t rows, bytes, digest; /* of this batch */
    bool is_full;
};

/* ---- the way through the rows ---- */

/* Whether its values are compared in the order of its index. */
static bool is_ordered(const struct dr_sql_column *c)
{
    return c->logical != DR_LOGICAL_OTHER && c->logical != DR_LOGICAL_FLOAT &&
           strcmp(c->base_type, "enum") != 0 && strcmp(c->base_type, "set") != 0 &&
           strcmp(c->base_type, "bit") != 0;
}

static void begin_reading(struct reading *r)
{
    const struct dr_sql_table *t = r->p->table;
    r->is_by_page = r->p->store->is_pg && r->p->store->info->version >= VERSION_WITH_PAGE_RANGES;
    r->key_count = t->key.count <= KEY_PARTS_MAX ? t->key.count : 0;
    r->follows_key = !r->is_by_page;
    for (uint32_t k = 0; k < r->key_count; k++) {
        const struct dr_sql_column *c = &t->column[t->key.at[k]];
        for (const struct dr_sql_column *before = t->column; before < c; before++) {
            r->key_at[k] += before->is_archived;
        }
        r->follows_key = r->follows_key && is_ordered(c);
        r->key_count = c->is_archived ? r->key_count : 0;
    }
    r->follows_key = r->follows_key && r->key_count > 0;
}

static void end_reading(struct reading *r)
{
    dr_str_fini(&r->last_key);
    dr_str_fini(&r->key);
    dr_str_fini(&r->row);
}

static void load_cursor(struct reading *r, const struct dr_cursor *from)
{
    struct dr_value v[FIELDS + 1];
    uint32_t count = 0;
    if (dr_values_decode(from->data, from->len, v, FIELDS + 1, &count, nullptr) != DR_OK ||
        count != FIELDS + 1) {
        return; /* it starts again, and the number of rows will not match the archive's */
    }
    for (int i = 0; i < FIELDS; i++) {
        r->field[i] = (uint64_t)v[i].i;
    }
    dr_str_addn(&r->last_key, v[FIELDS].data, v[FIELDS].len);
}

static void save_cursor(struct reading *r, struct dr_cursor *to)
{
    struct dr_value v[FIELDS + 1];
    for (int i = 0; i < FIELDS; i++) {
        v[i] = (struct dr_value){.type = DR_V_INT, .i = (int64_t)r->field[i]};
    }
    v[FIELDS] = (struct dr_value){
        .type = DR_V_BLOB, .data = dr_str_text(&r->last_key), .len = r->last_key.len};
    dr_str_clear(&r->row);
    dr_values_encode(v, FIELDS + 1, &r->row);
    if (r->row.len > DR_CURSOR_BYTES_MAX) {
        dr_sql_fail(&r->p->x, DR_REFUSED, "a key is too long to be remembered");
        return;
    }
    memcpy(to->data, r->row.data, r->row.len);
    to->len = (uint32_t)r->row.len;
}

static struct dr_sql_rows ask_pages(struct dr_partition *p)
{
    return partition_ask(p, partition_pages_sql, p->dialect->source(p, 0), nullptr);
}

/* " WHERE a >= 1 AND (a > 1 OR (a = 1 AND (b > 2)))" */
static void add_after_key(const struct reading *r, struct dr_str *sql)
{
    const struct dr_sql_table *t = r->p->table;
    struct dr_value v[KEY_PARTS_MAX];
    uint32_t count = 0;
    if (dr_values_decode(dr_str_text(&r->last_key), r->last_key.len, v, r->key_count, &count,
                         nullptr) != DR_OK) {
        return;
    }
    for (uint32_t k = 0; k < count; k++) {
        const struct dr_sql_column *c = &t->column[t->key.at[k]];
        dr_str_add(sql, k == 0 ? " WHERE (" : " OR (");
        if (k + 1 < count) {
            dr_str_addf(sql, "%s >= ", c->quoted);
            dr_sql_table_add_literal(t, c, &v[k], sql);
            dr_str_add(sql, " AND ");
        }
        dr_str_addf(sql, "(%s > ", c->quoted);
        dr_sql_table_add_literal(t, c, &v[k], sql);
    }
    for (uint32_t k = 0; k < count; k++) {
        dr_str_add(sql, "))");
    }
}

static void add_next_rows(const struct reading *r, struct dr_str *sql)
{
    const struct dr_sql_table *t = r->p->table;
    const uint64_t from = r->field[AT];
    const uint64_t upto = from + r->field[WIDTH];
    if (r->is_by_page) {
        dr_str_addf(sql,
                    " WHERE ctid >= '(%" PRIu64 ",%" PRIu64 ")' AND ctid < '(%" PRIu64 ",%" PRIu64
                    ")'",
                    from / PAGE_SLOTS, from % PAGE_SLOTS, upto / PAGE_SLOTS, upto % PAGE_SLOTS);
        return;
    }
    if (r->follows_key) {
        add_after_key(r, sql);
    }
    for (uint32_t k = 0; k < r->key_count; k++) {
        dr_str_addf(sql, "%s drover_rows.%s", k == 0 ? " ORDER BY" : ",",
                    t->column[t->key.at[k]].quoted);
    }
    dr_str_add(sql, r->key_count == 0 && r->p->store->is_pg ? " ORDER BY tableoid, ctid" : "");
    dr_str_addf(sql, " LIMIT %" PRIu64 " OFFSET %" PRIu64, r->budget->items_max,
                r->follows_key ? 0 : from);
}

/* ---- rows ---- */

static enum dr_code take_row(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct reading *r = arg;
    struct dr_value key[KEY_PARTS_MAX];
    dr_str_clear(&r->row);
    dr_values_encode(v, count, &r->row);
    /* The rows in one slot of all sub-partitions cannot be told apart. */
    const bool may_stop = r->rows > 0 && (!r->is_by_page || r->field[WIDTH] > 1);
    r->is_full = may_stop &&
                 (r->rows >= r->budget->items_max || r->bytes + r->row.len > r->budget->bytes_max);
    if (r->is_full) {
        return DR_STOPPED;
    }
    for (uint32_t k = 0; k < r->key_count; k++) {
        key[k] = v[r->key_at[k]];
    }
    dr_str_clear(&r->key);
    dr_values_encode(r->key_count > 0 ? key : v, r->key_count > 0 ? r->key_count : count, &r->key);
    r->rows++;
    r->bytes += r->key.len + r->row.len;
    r->digest += r->is_by_page ? 0 : XXH3_64bits(r->row.data, r->row.len);
    return dr_batch_add(r->batch, r->key.data, r->key.len, r->row.data, r->row.len, err);
}

static void select_rows(struct dr_partition *p, const char *from, const struct reading *next,
                        dr_sqldb_row_fn row, void *arg)
{
    dr_str_add(&p->x.text, "SELECT ");
    dr_sql_table_add_reads(p->table, &p->x.text);
    dr_str_addf(&p->x.text, " FROM %s AS drover_rows", from);
    if (next != nullptr) {
        add_next_rows(next, &p->x.text);
    }
    dr_sql_send(&p->x, row, arg);
}

/* The next range of slots is sized to fill most of a batch. One that overflows is read again. */
static bool pass_slots(struct reading *r)
{
    uint64_t *f = r->field;
    if (r->is_full) {
        f[WIDTH] /= 2;
        r->rows = 0;
        dr_batch_reset(r->batch);
        return false;
    }
    const double by_rows = (double)r->rows / (double)r->budget->items_max;
    const double by_bytes = (double)r->bytes / (double)r->budget->bytes_max;
    const double share = by_rows > by_bytes ? by_rows : by_bytes;
    f[AT] += f[WIDTH];
    f[WIDTH] = (uint64_t)((double)f[WIDTH] * (share < 0.2 ? 4 : 0.85 / share)) + 1;
    f[WIDTH] = f[WIDTH] > f[END] ? f[END] + 1 : f[WIDTH];
    return f[AT] >= f[END];
}

static bool pass_rows(struct reading *r)
{
    const bool is_over = !r->is_full && r->rows < r->budget->items_max;
    r->field[AT] += r->rows;
    if (r->follows_key && r->rows > 0) {
        dr_str_clear(&r->last_key);
        dr_str_addn(&r->last_key, r->key.data, r->key.len);
    }
    return is_over;
}

/* One statement. False after the last source. */
static bool read_some(struct reading *r)
{
    struct dr_partition *p = r->p;
    const char *from = p->dialect->source(p, r->field[SOURCE]);
    r->rows = r->bytes = r->digest = 0;
    r->is_full = false;
    if (from == nullptr) {
        return false;
    }
    select_rows(p, from, r, take_row, r);
    if (r->is_full) {
        dr_sql_ignore_error(&p->x, DR_STOPPED);
    }
    if (r->is_by_page ? pass_slots(r) : pass_rows(r)) {
        r->field[SOURCE]++;
        r->field[AT] = 0;
        dr_str_clear(&r->last_key);
    }
    r->field[ROWS] += r->rows;
    r->field[DIGEST] += r->digest;
    return dr_sql_ok(&p->x);
}

/* ---- identical rows of a table without a key ---- */

struct hashes {
    uint64_t *at;
    size_t count, room;
    struct dr_str row;
};

static enum dr_code take_hash(void *arg, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    struct hashes *h = arg;
    dr_str_clear(&h->row);
    dr_values_encode(v, count, &h->row);
    DR_ARRAY_GROW(h->at, h->count, h->room);
    h->at[h->count++] = XXH3_64bits(h->row.data, h->row.len);
    return DR_OK;
}

static void count_twins(struct dr_partition *p)
{
    struct hashes h = {};
    size_t room = p->twin_count;
    const char *from;
    for (size_t i = 0; (from = p->dialect->source(p, i)) != nullptr; i++) {
        select_rows(p, from, nullptr, take_hash, &h);
    }
    if (h.count > 0) {
        qsort(h.at, h.count, sizeof *h.at, dr_compare_uint64);
    }
    p->twin_count = 0;
    for (size_t first = 0, end = 0; dr_sql_ok(&p->x) && first < h.count; first = end) {
        while (end < h.count && h.at[end] == h.at[first]) {
            end++;
        }
        if (end - first > 1) {
            DR_ARRAY_GROW(p->twin, p->twin_count, room);
        }
        if (end - first > 1) {
            p->twin[p->twin_count++] = (struct partition_twin){h.at[first], end - first, 0};
        }
    }
    p->has_twins_counted = dr_sql_ok(&p->x);
    dr_free(h.at);
    dr_str_fini(&h.row);
}

static struct partition_twin *find_twin(const struct dr_partition *p, const struct dr_item *item)
{
    const uint64_t hash = XXH3_64bits(item->key, item->key_len);
    return bsearch(&hash, p->twin, p->twin_count, sizeof *p->twin, dr_compare_uint64);
}

/* The first of each kind in the batch gets the number of its twins in all other batches. */
static void note_twins(struct dr_partition *p, struct dr_batch *batch)
{
    const uint32_t columns = p->table->column_count;
    struct dr_value *room = dr_arena_array(batch->arena, columns + 1, sizeof *room);
    for (uint64_t i = 0; i < batch->count; i++) {
        struct partition_twin *twin = find_twin(p, &batch->item[i]);
        if (twin != nullptr) {
            twin->in_batch++;
        }
    }
    for (uint64_t i = 0; dr_sql_ok(&p->x) && i < batch->count; i++) {
        struct partition_twin *twin = find_twin(p, &batch->item[i]);
        if (twin != nullptr && twin->in_batch > 0 && twin->in_batch < twin->count) {
            p->x.rc = dr_sql_batch_note_twins(batch, i, (int64_t)(twin->count - twin->in_batch),
                                              room, columns, p->x.err);
        }
        if (twin != nullptr) {
            twin->in_batch = 0;
        }
    }
}

/* ---- for the session ---- */

const char *partition_find_read_obstacle(struct dr_partition *p, uint64_t rows)
{
    return p->table->key.count == 0 && rows > KEYLESS_ROWS_MAX
               ? dr_sql_format(&p->x, "the table has no key, and it has over %d rows",
                               KEYLESS_ROWS_MAX)
               : nullptr;
}

static void start_pages(struct reading *r)
{
    const struct dr_sql_rows pages = ask_pages(r->p);
    r->field[FILES] = partition_number(&pages, 0);
    r->field[HORIZON] = r->p->state == DR_PARTITION_ATTACHED ? partition_number(&pages, 1) : 0;
    r->field[END] = partition_number(&pages, 2) * PAGE_SLOTS;
    r->field[WIDTH] = PAGE_SLOTS;
}

void partition_read(struct dr_partition *p, const struct dr_budget *budget,
                    const struct dr_cursor *from, struct dr_batch *batch)
{
    struct reading r = {.p = p, .budget = budget, .batch = batch};
    dr_batch_reset(batch);
    partition_load_table(p);
    if (!dr_sql_ok(&p->x)) {
        return;
    }
    begin_reading(&r);
    load_cursor(&r, from);
    if (r.is_by_page && r.field[WIDTH] == 0) {
        start_pages(&r);
    }
    if (r.key_count == 0 && (from->len == 0 || !p->has_twins_counted)) {
        count_twins(p);
    }
    do {
        batch->is_end = !read_some(&r);
    } while (!batch->is_end && batch->count == 0);
    if (dr_sql_ok(&p->x) && p->twin_count > 0) {
        note_twins(p, batch);
    }
    if (dr_sql_ok(&p->x) && p->schema_text == nullptr) {
        p->schema_text = dr_sql_batch_schema(p->store->db, p->table, p->x.arena);
        p->x.rc = p->schema_text == nullptr ? dr_fail_text(p->x.err) : DR_OK;
    }
    if (dr_sql_ok(&p->x)) {
        batch->schema = dr_arena_strdup(batch->arena, p->schema_text);
    }
    if (dr_sql_ok(&p->x)) {
        save_cursor(&r, &batch->after);
    }
    end_reading(&r);
}

/* Without a horizon the rows were read after the detaching. */
static bool has_same_pages(struct dr_partition *p, const uint64_t *read)
{
    const struct dr_sql_rows pages = ask_pages(p);
    const struct dr_sql_rows counted = partition_ask(
        p,
        dr_sql_format(&p->x,
                      "SELECT count(*), count(*) FILTER (WHERE age(xmin) BETWEEN 0 AND "
                      "(SELECT age('%" PRIu32 "'::xid))) FROM %s",
                      (uint32_t)read[HORIZON], p->dialect->source(p, 0)),
        nullptr, nullptr);
    const bool is_old = partition_number(&counted, 1) == 0 &&
                        partition_number(&pages, 1) - read[HORIZON] < TRANSACTIONS_MAX;
    return partition_number(&pages, 0) == read[FILES] &&
           partition_number(&counted, 0) == read[ROWS] && (read[HORIZON] == 0 || is_old);
}

static enum dr_code sum_row(void *arg, const struct dr_value *v, uint32_t count, struct dr_err *err)
{
    struct reading *r = arg;
    dr_str_clear(&r->row);
    dr_values_encode(v, count, &r->row);
    r->rows++;
    r->digest += XXH3_64bits(r->row.data, r->row.len);
    return DR_OK;
}

bool partition_is_same(struct dr_partition *p, const struct dr_cursor *cursor, uint64_t rows)
{
    struct reading read = {.p = p};
    struct reading again = {.p = p};
    /* A column may have been added while the rows were read. */
    const char *schema_text = p->schema_text;
    dr_sql_table_destroy(p->table);
    p->table = nullptr;
    partition_load_table(p);
    if (!dr_sql_ok(&p->x)) {
        return false;
    }
    p->schema_text = dr_sql_batch_schema(p->store->db, p->table, p->x.arena);
    load_cursor(&read, cursor);
    begin_reading(&again);
    bool is_same = read.field[ROWS] == rows && p->schema_text != nullptr &&
                   (schema_text == nullptr || strcmp(schema_text, p->schema_text) == 0);
    if (is_same && again.is_by_page) {
        is_same = has_same_pages(p, read.field);
    } else if (is_same) {
        const char *from; /* a plain scan also finds the rows that the batches have skipped */
        for (size_t i = 0; (from = p->dialect->source(p, i)) != nullptr; i++) {
            select_rows(p, from, nullptr, sum_row, &again);
        }
        is_same = again.rows == rows && again.digest == read.field[DIGEST];
    }
    end_reading(&read);
    end_reading(&again);
    return is_same;
}
