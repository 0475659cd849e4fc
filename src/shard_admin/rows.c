/* SPDX-License-Identifier: Apache-2.0 */
#include "shard_admin/rows.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/redact.h"

void dr_shard_rows_add(struct dr_shard_rows *r, const void *key, size_t key_bytes, uint64_t hash)
{
    char *copy = dr_arena_alloc(r->arena, key_bytes + 1);
    DR_ARRAY_GROW(r->row, r->count, r->room);
    memcpy(copy, key, key_bytes);
    copy[key_bytes] = '\0';
    r->row[r->count++] =
        (struct dr_shard_row){.key = copy, .key_bytes = (uint32_t)key_bytes, .hash = hash};
}

static int compare_keys(const void *a, const void *b)
{
    const struct dr_shard_row *x = a;
    const struct dr_shard_row *y = b;
    uint32_t bytes = x->key_bytes < y->key_bytes ? x->key_bytes : y->key_bytes;
    int order = memcmp(x->key, y->key, bytes);
    return order != 0 ? order : (x->key_bytes > y->key_bytes) - (x->key_bytes < y->key_bytes);
}

static bool has_key(const struct dr_shard_rows *log, const struct dr_shard_row *row)
{
    return log->count > 0 &&
           bsearch(row, log->row, log->count, sizeof *log->row, compare_keys) != nullptr;
}

static bool are_logged(const struct dr_shard_rows *source, const struct dr_shard_rows *target,
                       const struct dr_shard_rows *log)
{
    uint32_t s = 0;
    uint32_t t = 0;
    while (s < source->count || t < target->count) {
        int order = 0;
        if (s < source->count && t < target->count) {
            order = compare_keys(&source->row[s], &target->row[t]);
        } else {
            order = s < source->count ? -1 : 1;
        }
        const struct dr_shard_row *row = order <= 0 ? &source->row[s] : &target->row[t];
        bool is_same = order == 0 && row->hash == target->row[t].hash;
        if (!is_same && !has_key(log, row)) {
            return false;
        }
        s += order <= 0;
        t += order >= 0;
    }
    return true;
}

/* The source is read first and the log last: the write of a row that was seen has committed its
 * entry by then, and nobody else takes entries. */
enum dr_code dr_shard_rows_are_late(dr_shard_rows_reader *read_side, void *arg,
                                    uint32_t target_count, uint64_t rows_max, struct dr_arena *a,
                                    bool *out, struct dr_err *err)
{
    struct dr_shard_rows rows[DR_SHARD_TARGETS_MAX + 2] = {{}};
    uint32_t log = target_count + 1;
    enum dr_code rc = DR_OK;
    *out = true;
    for (uint32_t i = 0; *out && i <= log; i++) {
        rows[i].arena = a;
        rc = read_side(arg, i, &rows[i], err);
        *out = rc == DR_OK && (i == log || rows[i].count <= rows_max);
        if (rows[i].count > 0) {
            qsort(rows[i].row, rows[i].count, sizeof *rows[i].row, compare_keys);
        }
    }
    for (uint32_t i = 1; *out && !rows[log].is_truncated && i < log; i++) {
        *out = are_logged(&rows[0], &rows[i], &rows[log]);
    }
    for (uint32_t i = 0; i <= log; i++) {
        dr_free(rows[i].row);
    }
    return rc;
}

void dr_shard_name_range(struct dr_str *after, struct dr_str *upto, struct dr_shard_compared *out)
{
    DR_AUTO(str) struct dr_str text = {};
    if (after->len > 0) {
        dr_str_addf(&text, "behind %s", dr_str_text(after));
    }
    if (upto->len > 0) {
        dr_str_addf(&text, "%sup to %s", after->len > 0 ? " " : "", dr_str_text(upto));
    }
    dr_copy_text(out->range, sizeof out->range,
                 text.len == 0 ? "all" : dr_redact(dr_str_text(&text)));
    dr_str_fini(after);
    dr_str_fini(upto);
}
