/* SPDX-License-Identifier: Apache-2.0 */
/* Format 1 does not say how many identical rows a table had. While the old rowids are still free,
 * they tell which rows are missing. After VACUUM or new rows, the copies in the frames seen so far
 * are counted instead, and the table gets that many. */
#include <string.h>
#include <xxhash.h>

#include "adapters/sqlite/sqlite_private.h"

/* 21 MiB. A full set starts again: identical rows seldom lie half a million rows apart. */
constexpr int ROWS_MAX = 1 << 19;

struct copies {
    int64_t lowest, highest; /* rowids; a frame that comes again lies between them */
    uint32_t count;
    uint32_t in_batch;
};

static void make_room(struct sqlite_old_twins *t, const struct dr_range *r, size_t more)
{
    const char *spec = r->spec == nullptr ? "" : r->spec;
    const uint64_t range =
        XXH3_64bits_withSeed(spec, strlen(spec), XXH3_64bits(r->collection, strlen(r->collection)));
    if (t->range != range || t->hashes.count + more > ROWS_MAX) {
        dr_set_fini(&t->hashes);
    }
    t->range = range;
    t->copies =
        dr_realloc(t->copies, dr_array_bytes(t->hashes.count + more + 1, sizeof *t->copies));
}

static int64_t rowid_of(const struct dr_sql_batch *b, uint64_t i)
{
    return b->row[i].value[b->shape.column_count - 1].i;
}

/* Sets of[i] to the copies of row i, and counts the rows that no earlier call has had. */
static void count_copies(struct sqlite_old_twins *t, const struct dr_sql_batch *b,
                         struct copies **of)
{
    DR_AUTO(str) struct dr_str text = {};
    for (uint64_t i = 0; i < b->batch->count; i++) {
        if (b->row[i].value == nullptr) {
            of[i] = nullptr;
            continue;
        }
        dr_str_clear(&text);
        dr_values_encode(b->row[i].value, b->shape.column_count - 1, &text);
        const uint64_t hash = XXH3_64bits(text.data, text.len);
        if (dr_set_add(&t->hashes, &hash, sizeof hash)) {
            t->copies[t->hashes.count - 1] = (struct copies){INT64_MAX, INT64_MIN, 0, 0};
        }
        of[i] = &t->copies[dr_set_find(&t->hashes, &hash, sizeof hash)];
        of[i]->in_batch = 0;
    }
    for (uint64_t i = 0; i < b->batch->count; i++) {
        if (of[i] != nullptr) {
            of[i]->count += rowid_of(b, i) < of[i]->lowest || rowid_of(b, i) > of[i]->highest;
            of[i]->in_batch++;
        }
    }
    for (uint64_t i = 0; i < b->batch->count; i++) {
        if (of[i] != nullptr) {
            of[i]->lowest = rowid_of(b, i) < of[i]->lowest ? rowid_of(b, i) : of[i]->lowest;
            of[i]->highest = rowid_of(b, i) > of[i]->highest ? rowid_of(b, i) : of[i]->highest;
        }
    }
}

/* Whether each rowid of the batch is a gap below a later row. VACUUM leaves no gaps. */
static enum dr_code are_gaps(struct sqlite_node *n, const struct sqlite_open_table *t,
                             const struct dr_sql_batch *b, bool *out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(n->db, nullptr, err);
    dr_str_addf(&x.text, "SELECT min(%s) > ?1 FROM %s WHERE %s >= ?1", t->rowid, t->quoted,
                t->rowid);
    DR_AUTO(statement) struct sqlite_statement gap = sqlite_statement(n, &x);
    *out = true;
    for (uint64_t i = 0; *out && i < b->batch->count; i++) {
        if (b->row[i].value != nullptr) {
            sqlite_rewind(&gap, &(struct dr_value){.type = DR_V_INT, .i = rowid_of(b, i)}, 1);
            *out = sqlite_next(&gap) && sqlite3_column_int(gap.st, 0) != 0;
        }
    }
    return x.rc;
}

enum dr_code sqlite_guess_twins(struct sqlite_node *n, const struct sqlite_open_table *t,
                                struct dr_sql_batch *b, struct dr_err *err)
{
    bool has_gaps = false;
    DR_AUTO(free) struct copies **of = dr_calloc(b->batch->count + 1, sizeof(struct copies *));
    make_room(&n->old_twins, b->range, b->batch->count);
    count_copies(&n->old_twins, b, of);
    if (t->rowid != nullptr && dr_sql_batch_mode(b) != DR_RESTORE_COMPARE) {
        DR_TRY(are_gaps(n, t, b, &has_gaps, err));
    }
    for (uint64_t i = 0; i < b->batch->count; i++) {
        if (of[i] != nullptr) {
            const int64_t others = (int64_t)of[i]->count - of[i]->in_batch;
            b->row[i].twins = has_gaps ? DR_TWINS_UNKNOWN : others > 0 ? others : 0;
        }
    }
    return DR_OK;
}
