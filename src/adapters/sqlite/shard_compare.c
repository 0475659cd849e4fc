/* SPDX-License-Identifier: Apache-2.0 */
/* Tells whether shards are equal: the digest of all rows of one, and the comparison of
 * the next range of rows of one with the same range of others. */
#include <inttypes.h>
#include <string.h>
#include <xxhash.h>

#include "adapters/sqlite/shard_private.h"
#include "base/clock.h"
#include "shards/rows.h"

/* ---- digest ---- */

struct digest_sum {
    uint64_t sum_low, sum_high, xor_low, xor_high, rows;
};

/* Row hashes are combined by sum and by XOR, which ignore order. XOR alone would cancel equal rows.
 */
static enum dr_code add_row(struct sqlite_node *n, sqlite3_stmt *st, int first,
                            struct dr_value *value, uint32_t count, struct dr_str *row,
                            struct digest_sum *out, struct dr_err *err)
{
    DR_TRY(sqlite_shard_read_values(n, st, first, count, value, err));
    dr_str_clear(row);
    dr_values_encode(value, count, row);
    XXH128_hash_t h = XXH3_128bits(row->data, row->len);
    out->sum_low += h.low64;
    out->sum_high += h.high64;
    out->xor_low ^= h.low64;
    out->xor_high ^= h.high64;
    out->rows++;
    return DR_OK;
}

static enum dr_code sum_rows(struct sqs *x, const struct sqlite_shard_shape *shape,
                             struct digest_sum *out, struct dr_err *err)
{
    sqlite3_stmt *st = NULL;
    bool is_row = false;
    DR_AUTO(str) struct dr_str row = {0};
    struct dr_value *value = dr_arena_alloc(x->a, shape->column_count * sizeof *value);
    const char *text = dr_arena_printf(x->a, "SELECT %s FROM %s", shape->columns, shape->table);
    enum dr_code rc = sqlite_prepare(x->n, text, &st, err);
    while (rc == DR_OK) {
        rc = dr_sqlite_step(&x->n->sql, st, &is_row, err);
        if (rc != DR_OK || !is_row) {
            break;
        }
        rc = add_row(x->n, st, 0, value, shape->column_count, &row, out, err);
    }
    sqlite_done(st);
    return rc;
}

enum dr_code sqlite_shard_digest(void *impl, const struct dr_shard_id *id,
                                 struct dr_shard_digest *out, struct dr_err *err)
{
    struct sqs x;
    struct sqlite_shard_shape shape;
    struct digest_sum sum = {0};
    const char *name = NULL;
    DR_TRY(sqlite_shard_begin_read(impl, id, &x, err));
    enum dr_code rc = sqlite_shard_thing(&x, &name, err);
    if (rc == DR_OK) {
        rc = sqlite_shard_read_shape(x.n, name, x.a, &shape, err);
    }
    if (rc == DR_OK) {
        rc = sum_rows(&x, &shape, &sum, err);
    }
    if (rc == DR_OK) {
        out->rows = sum.rows;
        (void)snprintf(out->text, sizeof out->text,
                       "%016" PRIx64 "%016" PRIx64 "%016" PRIx64 "%016" PRIx64, sum.sum_high,
                       sum.sum_low, sum.xor_high, sum.xor_low);
    }
    (void)sqlite_shard_end(&x, DR_STOPPED, NULL);
    return rc;
}

/* ---- comparing range by range ---- */

struct comparing {
    struct sqs from;
    const char *name; /* of the source's table, unquoted */
    void *const *target;
    uint32_t target_count;
    struct sqlite_shard_shape shape;
    const struct dr_budget *budget;
    const struct dr_cursor *cursor; /* behind which the range begins */
    struct dr_str last;             /* key of the range's last row, encoded */
    bool is_end;                    /* there is no last row: the range is open upwards */
    uint64_t rows, bytes;
    struct digest_sum sum; /* of the source */
};

/* " WHERE (keys) > (...) AND (keys) <= (...)": the range; while the source is read its end is not
 * known yet, so `is_open`. The values that are to be bound go to `at`. */
static enum dr_code print_range(const struct comparing *c, const char *keys, bool is_open,
                                struct dr_str *text, struct dr_value *at, uint32_t *count_out,
                                struct dr_err *err)
{
    uint32_t low = 0;
    uint32_t high = 0;
    enum dr_code rc = DR_OK;
    if (c->cursor->len > 0) {
        rc = dr_values_decode(c->cursor->data, c->cursor->len, at, DR_KEY_PARTS_MAX, &low, err);
        if (rc == DR_OK && low != c->shape.key_count) {
            rc = dr_fail(err, DR_CORRUPT, "the cursor of a comparison does not fit the key");
        }
        dr_str_addf(text, " WHERE (%s) > (", keys);
        sqlite_shard_add_marks(text, low);
        dr_str_addc(text, ')');
    }
    if (rc == DR_OK && !is_open) {
        rc = dr_values_decode(c->last.data, c->last.len, at + low, DR_KEY_PARTS_MAX, &high, err);
        dr_str_addf(text, " %s (%s) <= (", low > 0 ? "AND" : "WHERE", keys);
        sqlite_shard_add_marks(text, high);
        dr_str_addc(text, ')');
    }
    *count_out = low + high;
    return rc;
}

static enum dr_code bind_range(struct sqlite_node *n, const struct dr_str *text,
                               const struct dr_value *at, uint32_t count, sqlite3_stmt **out,
                               struct dr_err *err)
{
    DR_TRY(sqlite_prepare(n, dr_str_text(text), out, err));
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(sqlite_bind(n, *out, (int)i + 1, &at[i], err));
    }
    return DR_OK;
}

/* The keys, then all columns. */
static enum dr_code start_range(const struct comparing *c, struct sqlite_node *n, const char *table,
                                bool is_open, sqlite3_stmt **out, struct dr_err *err)
{
    struct dr_value at[2 * DR_KEY_PARTS_MAX];
    uint32_t count = 0;
    DR_AUTO(str) struct dr_str text = {0};
    *out = NULL;
    dr_str_addf(&text, "SELECT %s, %s FROM %s", c->shape.key_columns, c->shape.columns, table);
    DR_TRY(print_range(c, c->shape.key_columns, is_open, &text, at, &count, err));
    dr_str_addf(&text, " ORDER BY %s", c->shape.key_columns);
    return bind_range(n, &text, at, count, out, err);
}

static enum dr_code note_key(struct comparing *c, sqlite3_stmt *st, struct dr_err *err)
{
    DR_TRY(sqlite_shard_note_key(&c->from, st, c->shape.key_count, &c->last, err));
    return c->last.len <= DR_CURSOR_BYTES_MAX
               ? DR_OK
               : dr_fail(err, DR_UNSUPPORTED, "%s: a primary key of \"%s\" is longer than %d",
                         c->from.n->path, c->from.id->name, DR_CURSOR_BYTES_MAX);
}

/* The next rows of the source: their sum, and the key of the last one. */
static enum dr_code sum_source(struct comparing *c, struct dr_err *err)
{
    sqlite3_stmt *st = NULL;
    bool is_row = false;
    DR_AUTO(str) struct dr_str row = {0};
    dr_mono_ms until = dr_mono_now() + (dr_mono_ms)c->budget->ms_max;
    struct dr_value *value = dr_arena_alloc(c->from.a, c->shape.column_count * sizeof *value);
    enum dr_code rc = start_range(c, c->from.n, c->shape.table, true, &st, err);
    while (rc == DR_OK && !sqlite_shard_is_spent(c->budget, c->rows, c->bytes, until)) {
        rc = dr_sqlite_step(&c->from.n->sql, st, &is_row, err);
        if (rc != DR_OK || !is_row) {
            c->is_end = rc == DR_OK;
            break;
        }
        rc = note_key(c, st, err);
        if (rc == DR_OK) {
            rc = add_row(c->from.n, st, (int)c->shape.key_count, value, c->shape.column_count, &row,
                         &c->sum, err);
        }
        c->bytes += row.len;
        c->rows++;
    }
    sqlite_done(st);
    return rc;
}

/* The same range of a target; one row more than the source has is enough to know. */
static enum dr_code sum_target(const struct comparing *c, struct sqs *to, const char *table,
                               struct digest_sum *out, struct dr_err *err)
{
    sqlite3_stmt *st = NULL;
    bool is_row = true;
    DR_AUTO(str) struct dr_str row = {0};
    struct dr_value *value = dr_arena_alloc(to->a, c->shape.column_count * sizeof *value);
    enum dr_code rc = start_range(c, to->n, table, c->is_end, &st, err);
    while (rc == DR_OK && is_row && out->rows <= c->rows) {
        rc = dr_sqlite_step(&to->n->sql, st, &is_row, err);
        if (rc == DR_OK && is_row) {
            rc = add_row(to->n, st, (int)c->shape.key_count, value, c->shape.column_count, &row,
                         out, err);
        }
    }
    sqlite_done(st);
    return rc;
}

/* A target and its table, which has to be of the source's columns. On success sqlite_shard_end()
 * follows. */
static enum dr_code open_target(const struct comparing *c, void *impl, struct sqs *to,
                                struct sqlite_shard_shape *shape, struct dr_err *err)
{
    const char *name = NULL;
    DR_TRY(sqlite_shard_begin_read(impl, c->from.id, to, err));
    enum dr_code rc = sqlite_shard_thing(to, &name, err);
    if (rc == DR_OK) {
        rc = sqlite_shard_read_shape(to->n, name, to->a, shape, err);
    }
    if (rc == DR_OK && (strcmp(shape->columns, c->shape.columns) != 0 ||
                        strcmp(shape->key_columns, c->shape.key_columns) != 0)) {
        rc = dr_fail(err, DR_CONFLICT, "%s: \"%s\" has other columns than in %s", to->n->path,
                     c->from.id->name, c->from.n->path);
    }
    if (rc != DR_OK) {
        (void)sqlite_shard_end(to, DR_STOPPED, NULL);
    }
    return rc;
}

static enum dr_code compare_target(const struct comparing *c, void *impl, bool *same_out,
                                   struct dr_err *err)
{
    struct sqs to;
    struct sqlite_shard_shape shape;
    struct digest_sum sum = {0};
    DR_TRY(open_target(c, impl, &to, &shape, err));
    enum dr_code rc = sum_target(c, &to, shape.table, &sum, err);
    *same_out = memcmp(&sum, &c->sum, sizeof sum) == 0;
    (void)sqlite_shard_end(&to, DR_STOPPED, NULL);
    return rc;
}

struct dr_str sqlite_print_key(const void *data, size_t bytes)
{
    struct dr_value key[DR_KEY_PARTS_MAX];
    uint32_t count = 0;
    struct dr_str text;
    dr_str_init(&text);
    if (bytes > 0 && dr_values_decode(data, bytes, key, DR_KEY_PARTS_MAX, &count, NULL) == DR_OK) {
        for (uint32_t i = 0; i < count; i++) {
            dr_str_add(&text, i == 0 ? "(" : ", ");
            dr_value_print(&key[i], &text);
        }
        dr_str_addc(&text, ')');
    }
    return text;
}

/* The log's columns have no collation of their own; keys are ordered by the table's. */
static void print_log_keys(const struct comparing *c, const char *table, struct dr_str *out)
{
    for (uint32_t i = 0; i < c->shape.key_count; i++) {
        const char *collation = NULL;
        const char *column = c->shape.name[c->shape.key[i]];
        if (sqlite3_table_column_metadata(c->from.n->sql.db, NULL, table, column, NULL, &collation,
                                          NULL, NULL, NULL) != SQLITE_OK ||
            collation == NULL) {
            collation = "BINARY";
        }
        dr_str_addf(out, "%sk%u COLLATE \"%s\"", i == 0 ? "" : ", ", i, collation);
    }
}

/* Rows of a statement that gives the key's parts first: the key as bytes, and a hash of what is
 * behind it. */
static enum dr_code take_rows(const struct comparing *c, struct sqlite_node *n, sqlite3_stmt *st,
                              uint32_t columns, struct dr_shard_rows *out, struct dr_err *err)
{
    bool is_row = true;
    uint32_t keys = c->shape.key_count;
    DR_AUTO(str) struct dr_str text = {0};
    struct dr_value *value = dr_arena_alloc(c->from.a, (keys + columns) * sizeof *value);
    enum dr_code rc = DR_OK;
    while (is_row && out->count <= DR_SHARD_ROWS_MAX) {
        DR_TRY(dr_sqlite_step(&n->sql, st, &is_row, err));
        if (!is_row) {
            break;
        }
        rc = sqlite_shard_read_values(n, st, 0, keys + columns, value, err);
        dr_str_clear(&text);
        dr_values_encode(value, keys, &text);
        size_t key_bytes = text.len;
        dr_values_encode(value + keys, columns, &text);
        DR_TRY(rc);
        dr_shard_rows_add(out, text.data, key_bytes,
                          XXH3_64bits(text.data + key_bytes, text.len - key_bytes));
    }
    return DR_OK;
}

/* Keys in the log that are in the range. */
static enum dr_code read_log(const struct comparing *c, const char *table,
                             struct dr_shard_rows *out, struct dr_err *err)
{
    struct dr_value at[2 * DR_KEY_PARTS_MAX];
    uint32_t count = 0;
    sqlite3_stmt *st = NULL;
    DR_AUTO(str) struct dr_str text = {0};
    DR_AUTO(str) struct dr_str keys = {0};
    if (!c->from.has_log) {
        return DR_OK;
    }
    print_log_keys(c, table, &keys);
    dr_str_add(&text, "SELECT DISTINCT ");
    for (uint32_t i = 0; i < c->shape.key_count; i++) {
        dr_str_addf(&text, "%sk%u", i == 0 ? "" : ", ", i);
    }
    dr_str_addf(&text, " FROM \"%s\"", c->from.log);
    enum dr_code rc = print_range(c, dr_str_text(&keys), c->is_end, &text, at, &count, err);
    if (rc == DR_OK) {
        rc = bind_range(c->from.n, &text, at, count, &st, err);
    }
    if (rc == DR_OK) {
        rc = take_rows(c, c->from.n, st, 0, out, err);
    }
    sqlite_done(st);
    return rc;
}

static enum dr_code read_rows(const struct comparing *c, struct sqlite_node *n, const char *table,
                              struct dr_shard_rows *out, struct dr_err *err)
{
    sqlite3_stmt *st = NULL;
    enum dr_code rc = start_range(c, n, table, c->is_end, &st, err);
    if (rc == DR_OK) {
        rc = take_rows(c, n, st, c->shape.column_count, out, err);
    }
    sqlite_done(st);
    return rc;
}

static enum dr_code read_target(const struct comparing *c, void *impl, struct dr_shard_rows *out,
                                struct dr_err *err)
{
    struct sqs to;
    struct sqlite_shard_shape shape;
    DR_TRY(open_target(c, impl, &to, &shape, err));
    enum dr_code rc = read_rows(c, to.n, shape.table, out, err);
    (void)sqlite_shard_end(&to, DR_STOPPED, NULL);
    return rc;
}

static enum dr_code read_side(void *arg, uint32_t side, struct dr_shard_rows *out,
                              struct dr_err *err)
{
    const struct comparing *c = arg;
    if (side == 0) {
        return read_rows(c, c->from.n, c->shape.table, out, err);
    }
    return side <= c->target_count ? read_target(c, c->target[side - 1], out, err)
                                   : read_log(c, c->name, out, err);
}

enum dr_code sqlite_shard_compare(void *source, void *const *target, uint32_t target_count,
                                  const struct dr_shard_id *id, const struct dr_budget *budget,
                                  struct dr_cursor *cursor, struct dr_shard_compared *out,
                                  struct dr_err *err)
{
    bool is_same = true;
    bool is_logged = false;
    struct comparing c = {
        .target = target, .target_count = target_count, .budget = budget, .cursor = cursor};
    DR_TRY(sqlite_shard_begin_read(source, id, &c.from, err));
    dr_str_init(&c.last);
    enum dr_code rc = sqlite_shard_thing(&c.from, &c.name, err);
    if (rc == DR_OK) {
        rc = sqlite_shard_read_shape(c.from.n, c.name, c.from.a, &c.shape, err);
    }
    if (rc == DR_OK) {
        rc = sum_source(&c, err);
    }
    sqlite_end_read(c.from.n);
    for (uint32_t i = 0; rc == DR_OK && is_same && i < target_count; i++) {
        rc = compare_target(&c, target[i], &is_same, err);
    }
    if (rc == DR_OK && !is_same && c.rows <= DR_SHARD_ROWS_MAX) {
        rc = dr_shard_rows_are_late(read_side, &c, target_count, DR_SHARD_ROWS_MAX, c.from.a,
                                    &is_logged, err);
    }
    if (rc == DR_OK) {
        *out = (struct dr_shard_compared){
            .rows = c.rows, .is_different = !is_same, .is_logged = is_logged, .is_end = c.is_end};
        struct dr_str after = sqlite_print_key(cursor->data, cursor->len);
        struct dr_str upto = sqlite_print_key(c.last.data, c.is_end ? 0 : c.last.len);
        dr_shard_name_range(&after, &upto, out);
        if ((is_same || is_logged) && c.last.len > 0) {
            memcpy(cursor->data, c.last.data, c.last.len);
            cursor->len = (uint32_t)c.last.len;
        }
    }
    dr_str_fini(&c.last);
    (void)sqlite_shard_end(&c.from, DR_STOPPED, NULL);
    return rc;
}
