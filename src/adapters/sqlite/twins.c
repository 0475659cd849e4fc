/* SPDX-License-Identifier: Apache-2.0 */
/* Counts identical rows in a table without a declared key (dr_sql_row.twins). VACUUM and new rows
 * change what a rowid means, so only that count tells a rollback how many copies are missing.
 *
 * The selected rows are hashed once for each pass. Only hashes that occur more than once are kept,
 * and each batch takes its own rows off their counts. */
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "adapters/sqlite/sqlite_private.h"
#include "base/array.h"
#include "base/compare.h"

constexpr int HASHES_MAX = 4 * 1024 * 1024; /* 32 MiB */

struct twin {
    uint64_t hash; /* first, for dr_compare_uint64 */
    int64_t count; /* rows that no batch has had yet */
};

struct sqlite_twins {
    uint64_t position; /* of the scan for which the counts hold */
    struct twin *twin; /* by hash */
    size_t count, room;
};

/* One reading of the rows, which keeps the hashes of one share of them. */
struct census {
    uint64_t share, shares;
    uint64_t *hash;
    size_t count, room;
    struct dr_str text;
};

void sqlite_twins_forget(struct sqlite_node *n)
{
    if (n->twins != nullptr) {
        dr_free(n->twins->twin);
    }
    dr_free(n->twins);
    n->twins = nullptr;
}

static uint64_t hash_row(const struct dr_value *value, uint32_t count, struct dr_str *text)
{
    dr_str_clear(text);
    dr_values_encode(value, count, text);
    return XXH3_64bits(text->data, text->len);
}

/* ---- counting ---- */

/* Adds the hashes that the census has more than once, and empties it. */
static void keep_repeated(struct sqlite_twins *t, struct census *c)
{
    if (c->count > 1) {
        qsort(c->hash, c->count, sizeof *c->hash, dr_compare_uint64);
    }
    for (size_t from = 0, upto = 0; from < c->count; from = upto) {
        while (upto < c->count && c->hash[upto] == c->hash[from]) {
            upto++;
        }
        if (upto - from == 1) {
            continue;
        }
        DR_ARRAY_GROW(t->twin, t->count, t->room);
        t->twin[t->count++] = (struct twin){c->hash[from], (int64_t)(upto - from)};
    }
    c->count = 0;
}

static enum dr_code take_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct census *c = arg;
    uint64_t hash = hash_row(value, count, &c->text);
    if (hash % c->shares != c->share) {
        return DR_OK;
    }
    DR_ARRAY_GROW(c->hash, c->count, c->room);
    c->hash[c->count++] = hash;
    /* Only the first guess is given up: smaller shares do not help against copies of one row. */
    return c->shares == 1 && c->count == HASHES_MAX ? DR_STOPPED : DR_OK;
}

static enum dr_code count_row(void *arg, const struct dr_value *value, uint32_t count,
                              struct dr_err *err)
{
    ++*(uint64_t *)arg;
    return DR_OK;
}

static void dr_auto_census(struct census *c)
{
    dr_free(c->hash);
    dr_str_fini(&c->text);
}

static enum dr_code take_census(struct sqlite_node *n, const struct sqlite_walk *w,
                                const struct dr_range *r, struct dr_err *err)
{
    DR_AUTO(census) struct census c = {.shares = 1};
    struct sqlite_twins *t = n->twins;
    enum dr_code rc = sqlite_walk_rows(n, w, r, take_row, &c, err);
    if (rc == DR_STOPPED) {
        uint64_t rows = 0;
        dr_err_clear(err);
        rc = sqlite_walk_rows(n, w, r, count_row, &rows, err);
        c.shares = rows / HASHES_MAX + 2;
        c.count = 0;
    }
    DR_TRY(rc);
    for (; c.share < c.shares; c.share++) {
        DR_TRY(c.shares == 1 ? DR_OK : sqlite_walk_rows(n, w, r, take_row, &c, err));
        keep_repeated(t, &c);
    }
    if (t->count > 1) {
        qsort(t->twin, t->count, sizeof *t->twin, dr_compare_uint64);
    }
    return DR_OK;
}

/* ---- batches ---- */

static enum dr_code decode_item(const struct sqlite_open_table *t, const struct dr_item *item,
                                struct dr_value *row, struct dr_err *err)
{
    uint32_t count = 0;
    return dr_values_decode(item->value, item->value_len, row, t->archived_count + 1, &count, err);
}

/* SQLite allows NULL in a primary key. Such a row has no key either. */
static bool has_key(const struct sqlite_open_table *t, const struct dr_value *row)
{
    bool is_complete = t->declared_key_count > 0;
    for (uint32_t k = 0; is_complete && k < t->declared_key_count; k++) {
        is_complete = row[t->declared_key[k]].type != DR_V_NULL;
    }
    return is_complete;
}

static enum dr_code find_keyless(const struct sqlite_open_table *t, const struct dr_batch *batch,
                                 struct dr_value *row, bool *is_found_out, struct dr_err *err)
{
    *is_found_out = false;
    for (uint64_t i = 0; !*is_found_out && i < batch->count; i++) {
        DR_TRY(decode_item(t, &batch->item[i], row, err));
        *is_found_out = !has_key(t, row);
    }
    return DR_OK;
}

static enum dr_code note_batch(struct sqlite_twins *twins, const struct sqlite_open_table *t,
                               struct dr_batch *batch, struct dr_value *row, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    DR_AUTO(free) struct twin **found = dr_calloc(batch->count + 1, sizeof(struct twin *));
    for (uint64_t i = 0; i < batch->count; i++) {
        DR_TRY(decode_item(t, &batch->item[i], row, err));
        const uint64_t hash = hash_row(row, t->archived_count, &text);
        found[i] =
            bsearch(&hash, twins->twin, twins->count, sizeof *twins->twin, dr_compare_uint64);
        if (found[i] != nullptr) {
            found[i]->count--;
        }
    }
    for (uint64_t i = 0; i < batch->count; i++) {
        if (found[i] != nullptr && found[i]->count > 0) {
            DR_TRY(dr_sql_batch_note_twins(batch, i, found[i]->count, row, t->archived_count + 1,
                                           err));
        }
    }
    return DR_OK;
}

static uint64_t name_position(const struct sqlite_open_table *t, const struct dr_cursor *at)
{
    uint64_t seed = XXH3_64bits_withSeed(t->name, strlen(t->name), (uint64_t)t->schema_version);
    return XXH3_64bits_withSeed(at->data, at->len, seed);
}

enum dr_code sqlite_twins_note(struct sqlite_node *n, const struct sqlite_walk *w,
                               const struct dr_range *r, const struct dr_cursor *from,
                               struct dr_batch *batch, struct dr_err *err)
{
    const struct sqlite_open_table *t = w->table;
    bool is_needed = false;
    if (n->twins != nullptr &&
        (from == nullptr || from->len == 0 || n->twins->position != name_position(t, from))) {
        sqlite_twins_forget(n);
    }
    batch->may_read_on = true;
    if (!sqlite_has_hidden_rowid(t)) {
        return DR_OK;
    }
    DR_AUTO(free) struct dr_value *row = dr_calloc(t->archived_count + 2, sizeof *row);
    enum dr_code rc = DR_OK;
    if (n->twins == nullptr) {
        rc = find_keyless(t, batch, row, &is_needed, err);
    }
    if (is_needed) {
        n->twins = dr_calloc(1, sizeof *n->twins);
        rc = take_census(n, w, r, err);
    }
    if (rc == DR_OK && n->twins != nullptr) {
        batch->may_read_on = false;
        n->twins->position = name_position(t, &batch->after);
        rc = n->twins->count == 0 ? DR_OK : note_batch(n->twins, t, batch, row, err);
    }
    if (rc != DR_OK || batch->is_end) {
        sqlite_twins_forget(n);
    }
    return rc;
}
