/* SPDX-License-Identifier: Apache-2.0 */
/* Tells whether shards are equal: the digest of all rows of one, and the comparison of
 * the next range of rows of one with the same range of others. */
#include <inttypes.h>
#include <string.h>
#include <xxhash.h>

#include "adapters/sqlite/shard_private.h"
#include "base/clock.h"
#include "shard_admin/rows.h"

/* ---- digest ---- */

struct digest_sum {
    uint64_t sum_low, sum_high, xor_low, xor_high, rows;
};

/* Adds up the rows of a statement whose last columns are those of the table. */
struct summing {
    struct sqlite_statement rows;
    int first;
    uint32_t count;
    struct dr_value *value;
    struct dr_str text; /* of the last row */
};

static void dr_auto_summing(struct summing *m)
{
    sqlite_done(m->rows.st);
    dr_str_fini(&m->text);
}

/* Takes the shard's next statement. */
static struct summing start_summing(struct sqlite_shard *s, uint32_t first)
{
    const uint32_t count = s->shape.column_count;
    return (struct summing){.rows = sqlite_statement(s->node, &s->sql),
                            .first = (int)first,
                            .count = count,
                            .value = dr_arena_array(s->sql.arena, count, sizeof(struct dr_value))};
}

/* Row hashes are combined by sum and by XOR, which ignore order. XOR alone would cancel equal rows.
 */
static enum dr_code add_row(struct summing *m, struct digest_sum *out)
{
    DR_TRY(sqlite_read(&m->rows, m->first, m->count, m->value));
    dr_str_clear(&m->text);
    dr_values_encode(m->value, m->count, &m->text);
    XXH128_hash_t h = XXH3_128bits(m->text.data, m->text.len);
    out->sum_low += h.low64;
    out->sum_high += h.high64;
    out->xor_low ^= h.low64;
    out->xor_high ^= h.high64;
    out->rows++;
    return DR_OK;
}

static enum dr_code sum_rows(struct sqlite_shard *s, uint32_t first, uint64_t rows_max,
                             struct digest_sum *out)
{
    DR_AUTO(summing) struct summing m = start_summing(s, first);
    while (out->rows < rows_max && sqlite_next(&m.rows)) {
        DR_TRY(add_row(&m, out));
    }
    return s->sql.rc;
}

/* On success, close the shard. */
static enum dr_code open_table(void *impl, const struct dr_shard_id *id, struct sqlite_shard *s,
                               struct dr_err *err)
{
    DR_TRY(sqlite_shard_begin_read(impl, id, s, err));
    sqlite_shard_find_table(s);
    const enum dr_code rc = sqlite_shard_read_shape(s, s->name);
    return rc == DR_OK ? DR_OK : sqlite_shard_end(s, rc);
}

enum dr_code sqlite_shard_digest(void *impl, const struct dr_shard_id *id,
                                 struct dr_shard_digest *out, struct dr_err *err)
{
    struct sqlite_shard s;
    struct digest_sum sum = {};
    DR_TRY(open_table(impl, id, &s, err));
    dr_str_addf(&s.sql.text, "SELECT %s FROM %s", s.shape.columns, s.shape.table);
    const enum dr_code rc = sum_rows(&s, 0, UINT64_MAX, &sum);
    sqlite_shard_close(&s);
    DR_TRY(rc);
    out->rows = sum.rows;
    (void)snprintf(out->text, sizeof out->text,
                   "%016" PRIx64 "%016" PRIx64 "%016" PRIx64 "%016" PRIx64, sum.sum_high,
                   sum.sum_low, sum.xor_high, sum.xor_low);
    return DR_OK;
}

/* ---- comparing range by range ---- */

struct comparing {
    struct sqlite_shard from;
    void *const *target;
    uint32_t target_count;
    const struct dr_budget *budget;
    struct dr_cursor *cursor; /* after which the range begins */
    struct dr_str last;       /* key of the range's last row, encoded */
    bool is_end;              /* there is no last row: the range is open upwards */
    struct digest_sum sum;    /* of the source */
};

/* While the source is first read, the range has no last row yet. */
static void add_range(const struct comparing *c, struct dr_sql_script *x, const char *keys)
{
    const uint32_t parts =
        sqlite_shard_add_bound(x, "WHERE", keys, ">", c->cursor->data, c->cursor->len);
    if (c->cursor->len > 0 && parts != c->from.shape.key_count) {
        dr_sql_fail(x, DR_CORRUPT, "the cursor of a comparison does not fit the key");
    }
    sqlite_shard_add_bound(x, parts > 0 ? "AND" : "WHERE", keys, "<=", c->last.data,
                           c->is_end ? 0 : c->last.len);
}

/* The keys, then all columns. */
static void select_range(const struct comparing *c, struct sqlite_shard *s)
{
    const struct sqlite_shard_shape *shape = &s->shape;
    dr_str_addf(&s->sql.text, "SELECT %s, %s FROM %s", shape->key_columns, shape->columns,
                shape->table);
    add_range(c, &s->sql, shape->key_columns);
    dr_str_addf(&s->sql.text, " ORDER BY %s", shape->key_columns);
}

/* The next rows of the source: their sum, and the key of the last one. */
static enum dr_code sum_source(struct comparing *c)
{
    struct sqlite_shard *s = &c->from;
    const dr_mono_ms until = dr_mono_now() + (dr_mono_ms)c->budget->ms_max;
    uint64_t bytes = 0;
    select_range(c, s);
    DR_AUTO(summing) struct summing m = start_summing(s, s->shape.key_count);
    while (!sqlite_shard_is_spent(c->budget, c->sum.rows, bytes, until)) {
        c->is_end = !sqlite_next(&m.rows);
        if (c->is_end) {
            break;
        }
        DR_TRY(sqlite_shard_note_key(s, &m.rows, &c->last));
        DR_TRY(sqlite_shard_check_length(s, &c->last));
        DR_TRY(add_row(&m, &c->sum));
        bytes += m.text.len;
    }
    return s->sql.rc;
}

/* Opens a target, which must have the source's columns, and selects the range there. On success,
 * close it. */
static enum dr_code open_target(const struct comparing *c, void *impl, struct sqlite_shard *to,
                                struct dr_err *err)
{
    DR_TRY(open_table(impl, c->from.id, to, err));
    if (strcmp(to->shape.columns, c->from.shape.columns) != 0 ||
        strcmp(to->shape.key_columns, c->from.shape.key_columns) != 0) {
        return sqlite_shard_end(to,
                                dr_fail(err, DR_CONFLICT, "%s: \"%s\" has other columns than in %s",
                                        to->node->path, c->from.id->name, c->from.node->path));
    }
    select_range(c, to);
    return DR_OK;
}

static enum dr_code compare_target(const struct comparing *c, void *impl, bool *is_same_out,
                                   struct dr_err *err)
{
    struct sqlite_shard to;
    struct digest_sum sum = {};
    DR_TRY(open_target(c, impl, &to, err));
    /* One row more than the source has is enough to know. */
    const enum dr_code rc = sum_rows(&to, to.shape.key_count, c->sum.rows + 1, &sum);
    *is_same_out = memcmp(&sum, &c->sum, sizeof sum) == 0;
    sqlite_shard_close(&to);
    return rc;
}

/* Selects the keys in the log that are in the range. Its columns have no collation of their own;
 * keys are ordered by the table's. */
static void select_log(struct comparing *c)
{
    struct sqlite_shard *s = &c->from;
    DR_AUTO(str) struct dr_str keys = {};
    for (uint32_t i = 0; i < s->shape.key_count; i++) {
        const char *collation = nullptr;
        if (sqlite3_table_column_metadata(s->node->sql.db, nullptr, s->name, s->shape.key_name[i],
                                          nullptr, &collation, nullptr, nullptr,
                                          nullptr) != SQLITE_OK ||
            collation == nullptr) {
            collation = "BINARY";
        }
        dr_str_addf(&keys, "%sk%u COLLATE \"%s\"", i == 0 ? "" : ", ", i, collation);
    }
    dr_str_addf(&s->sql.text, "SELECT DISTINCT %s FROM \"%s\"", sqlite_shard_log_columns(s),
                s->log);
    add_range(c, &s->sql, keys.data);
}

static enum dr_code list_rows(struct sqlite_shard *s, struct dr_shard_rows *out)
{
    return sqlite_span_hash_rows(s, DR_SHARD_ROWS_MAX + 1, nullptr, out);
}

static enum dr_code read_side(void *arg, uint32_t side, struct dr_shard_rows *out,
                              struct dr_err *err)
{
    struct comparing *c = arg;
    struct sqlite_shard to;
    if (side == 0) {
        select_range(c, &c->from);
        return list_rows(&c->from, out);
    }
    if (side > c->target_count) {
        if (!c->from.has_log) {
            return DR_OK;
        }
        select_log(c);
        return list_rows(&c->from, out);
    }
    DR_TRY(open_target(c, c->target[side - 1], &to, err));
    const enum dr_code rc = list_rows(&to, out);
    sqlite_shard_close(&to);
    return rc;
}

static enum dr_code compare_range(struct comparing *c, struct dr_shard_compared *out,
                                  struct dr_err *err)
{
    bool is_same = true;
    bool is_logged = false;
    DR_TRY(sum_source(c));
    sqlite_end_read(c->from.node);
    for (uint32_t i = 0; is_same && i < c->target_count; i++) {
        DR_TRY(compare_target(c, c->target[i], &is_same, err));
    }
    if (!is_same && c->sum.rows <= DR_SHARD_ROWS_MAX) {
        DR_TRY(dr_shard_rows_are_late(read_side, c, c->target_count, DR_SHARD_ROWS_MAX,
                                      c->from.sql.arena, &is_logged, err));
    }
    *out = (struct dr_shard_compared){
        .rows = c->sum.rows, .is_different = !is_same, .is_logged = is_logged, .is_end = c->is_end};
    struct dr_str after = sqlite_print_key(c->cursor->data, c->cursor->len);
    struct dr_str upto = sqlite_print_key(c->last.data, c->is_end ? 0 : c->last.len);
    dr_shard_name_range(&after, &upto, out);
    if (is_same || is_logged) {
        sqlite_shard_move_cursor(c->cursor, &c->last);
    }
    return DR_OK;
}

enum dr_code sqlite_shard_compare(void *source, void *const *target, uint32_t target_count,
                                  const struct dr_shard_id *id, const struct dr_budget *budget,
                                  struct dr_cursor *cursor, struct dr_shard_compared *out,
                                  struct dr_err *err)
{
    struct comparing c = {
        .target = target, .target_count = target_count, .budget = budget, .cursor = cursor};
    DR_TRY(open_table(source, id, &c.from, err));
    const enum dr_code rc = compare_range(&c, out, err);
    dr_str_fini(&c.last);
    sqlite_shard_close(&c.from);
    return rc;
}
