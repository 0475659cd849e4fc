/* SPDX-License-Identifier: Apache-2.0 */
/* Compares two copies of a shard while rows are written to them. Both are read side by side in
 * pages by id; rows that differ are looked at again one by one, since a change may be on its way to
 * the other copy. A row is a difference only if it stays as it is on both, also after each node has
 * applied the other's writes. */
#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>
#include <string.h>

#include "adapters/manticore/manticore_private.h"
#include "base/array.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/hash.h"

/* a node shows a write shortly before it counts it as committed */
constexpr int64_t SETTLE_MS = 1500;
constexpr int64_t WAIT_MS = 4000; /* rows that change all the time are waited for so long */
constexpr int64_t STEP_MS = 20;
constexpr int COUNT_TRIES_MIN = 20;
constexpr int DOUBTS_MAX = 20000; /* these are settled before more rows are read */
constexpr size_t SQL_BYTES = 512;
constexpr int REPEATS_MAX = 4; /* of one id in a copy that a transfer has damaged */
constexpr int PAGES = 16;      /* the node scans its RAM chunk for each page, so pages are large */
constexpr int PAGE_ROWS_MAX = 250000; /* the node holds a page in memory */
constexpr int GROWTH_MAX = 16;        /* of a range of ids, from one page to the next */

struct row {
    int64_t id;
    uint64_t hash; /* 0: there is no such row */
};

struct page {
    struct row *row;
    uint32_t count, room, at;
};

/* Ids, with both ends. A node sorts all rows in the range to return a page of them, so a range
 * should hold about one page. Its width affects only the speed. */
struct range {
    int64_t first, last;
};

/* A row that was not the same on both, as it was seen last. */
struct doubt {
    int64_t id;
    uint64_t ours, theirs;
    dr_mono_ms since;
};

struct compare {
    struct manticore_store *store[2]; /* this node and the other */
    const char *table;
    struct dr_arena *arena;
    struct page *page[2];
    struct doubt *doubt;
    uint32_t doubts;
    size_t room;
    dr_mono_ms applied_until; /* both nodes have the writes that were committed before this */
    uint64_t rows[2];
    bool is_only_settled;
    manticore_differs_fn differs;
    void *arg;
};

/* Ids from 2^63 are shown as negative. The id index of a disk chunk misses some of those rows. */
static const char *hint_for(int64_t first_id)
{
    return first_id < 0 ? " /*+ NO_DocidIndex(id) */" : "";
}

enum dr_code manticore_ask_row(struct manticore_store *s, const char *table, int64_t id,
                               manticore_row_fn row, void *arg, struct dr_err *err)
{
    char sql[SQL_BYTES];
    (void)snprintf(sql, sizeof sql, "SELECT * FROM %s WHERE id = %" PRId64 " LIMIT %d%s", table, id,
                   REPEATS_MAX, hint_for(id));
    return manticore_ask(s, sql, row, arg, err);
}

static enum dr_code note_row(void *arg, const char *const *cell, const char *const *name,
                             uint32_t count, struct dr_err *err)
{
    struct page *p = arg;
    struct row row = {.hash = DR_FNV_START};
    bool has_id = false;
    for (uint32_t i = 0; i < count; i++) {
        row.hash =
            dr_fnv1a_text(dr_fnv1a_text(row.hash, name[i]), cell[i] == nullptr ? "\1" : cell[i]);
        has_id = has_id || (strcasecmp(name[i], "id") == 0 && cell[i] != nullptr &&
                            dr_parse_i64(cell[i], &row.id));
    }
    if (!has_id || p->count == p->room) {
        return dr_fail(err, DR_UNSUPPORTED, "copies can be compared only if their ids are numbers");
    }
    row.hash += row.hash == 0;
    p->row[p->count++] = row;
    return DR_OK;
}

/* --- one pass over both ------------------------------------------------------------------------
 */
static enum dr_code read_page(struct compare *c, int side, struct range ids, struct dr_err *err)
{
    char sql[SQL_BYTES], where[80] = "";
    if (ids.first > INT64_MIN) {
        (void)snprintf(where, sizeof where, " WHERE id BETWEEN %" PRId64 " AND %" PRId64, ids.first,
                       ids.last);
    }
    (void)snprintf(sql, sizeof sql,
                   "SELECT * FROM %s%s ORDER BY id ASC LIMIT %u OPTION max_matches=%u%s", c->table,
                   where, c->page[side]->room, c->page[side]->room,
                   where[0] == '\0' ? "" : hint_for(ids.first));
    c->page[side]->count = c->page[side]->at = 0;
    return manticore_ask(c->store[side], sql, note_row, c->page[side], err);
}

/* The next row of a page up to `bound`, else NULL. */
static const struct row *next_row(const struct page *p, int64_t bound)
{
    return p->at < p->count && p->row[p->at].id <= bound ? &p->row[p->at] : nullptr;
}

static enum dr_code merge_pages(struct compare *c, int64_t bound, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    while (rc == DR_OK) {
        const struct row *ours = next_row(c->page[0], bound);
        const struct row *theirs = next_row(c->page[1], bound);
        if (ours == nullptr && theirs == nullptr) {
            break;
        }
        bool is_ours = ours != nullptr && (theirs == nullptr || ours->id <= theirs->id);
        bool is_theirs = theirs != nullptr && (ours == nullptr || theirs->id <= ours->id);
        uint64_t our_hash = is_ours ? ours->hash : 0, their_hash = is_theirs ? theirs->hash : 0;
        if (our_hash != their_hash) {
            rc = c->differs(c->arg, is_ours ? ours->id : theirs->id, our_hash, their_hash, err);
        }
        c->page[0]->at += is_ours;
        c->page[1]->at += is_theirs;
        c->rows[0] += is_ours;
        c->rows[1] += is_theirs;
    }
    return rc;
}

/* The part of `asked` in which both pages are complete. */
static struct range covered(const struct compare *c, struct range asked)
{
    for (int side = 0; side < 2; side++) {
        const struct page *p = c->page[side];
        /* A page may be cut short even if the node gave fewer rows than were asked for. */
        if (p->count >= MANTICORE_PAGE_ROWS && p->row[p->count - 1].id < asked.last) {
            asked.last = p->row[p->count - 1].id;
        }
    }
    return asked;
}

/* The range behind `done` that fills a page if its ids are as dense as those just merged. */
static struct range next_range(const struct compare *c, struct range done)
{
    const struct page *p = c->page[c->page[1]->at > c->page[0]->at];
    int64_t first = p->at >= MANTICORE_PAGE_ROWS ? p->row[0].id : done.first;
    double growth = p->at > p->room / GROWTH_MAX ? (double)p->room / p->at : GROWTH_MAX;
    double width = ((double)((uint64_t)done.last - (uint64_t)first) + 1) * growth;
    struct range next = {.first = done.last + 1};
    if (width >= (double)INT64_MAX || ckd_add(&next.last, done.last, (int64_t)width)) {
        next.last = INT64_MAX;
    }
    return next;
}

static enum dr_code read_both(struct compare *c, struct dr_err *err)
{
    for (struct range ids = {INT64_MIN, INT64_MAX};; ids = next_range(c, ids)) {
        DR_TRY(read_page(c, 0, ids, err));
        DR_TRY(read_page(c, 1, ids, err));
        ids = covered(c, ids);
        DR_TRY(merge_pages(c, ids.last, err));
        if (ids.last == INT64_MAX) {
            return DR_OK;
        }
    }
}

/* --- rows in doubt -----------------------------------------------------------------------------
 */
static enum dr_code read_row(struct compare *c, int side, int64_t id, uint64_t *hash,
                             struct dr_err *err)
{
    struct row row[REPEATS_MAX] = {};
    struct page page = {.row = row, .room = REPEATS_MAX};
    enum dr_code rc = manticore_ask_row(c->store[side], c->table, id, note_row, &page, err);
    *hash = 0;
    for (uint32_t i = 0; i < page.count; i++) {
        *hash += row[i].hash;
    }
    return rc;
}

static enum dr_code look_again(struct compare *c, struct doubt *d, bool *is_same,
                               struct dr_err *err)
{
    uint64_t before, theirs = 0, after = 0;
    DR_TRY(read_row(c, 0, d->id, &before, err));
    DR_TRY(read_row(c, 1, d->id, &theirs, err));
    DR_TRY(read_row(c, 0, d->id, &after, err));
    *is_same = theirs == before || theirs == after;
    /* Updates must not get a row left out that one copy does not have at all. */
    const bool stays_missing =
        c->is_only_settled && ((d->theirs | theirs) == 0 || (d->ours | before | after) == 0);
    if (before != d->ours || after != d->ours || theirs != d->theirs) {
        d->ours = after;
        d->theirs = theirs;
        d->since = stays_missing ? d->since : dr_mono_now();
    }
    if (!*is_same && c->applied_until >= d->since + SETTLE_MS) {
        return dr_fail(err, DR_CONFLICT,
                       "copies of %s differ: row %" PRId64 " is %s; %" PRIu64
                       " rows on %s, %" PRIu64 " rows on %s",
                       c->table, d->id,
                       d->theirs == 0 ? "missing on the second"
                       : d->ours == 0 ? "missing on the first"
                                      : "repeated or has other contents",
                       c->rows[0], c->store[0]->shown, c->rows[1], c->store[1]->shown);
    }
    return DR_OK;
}

/* A busy or returning member can lag by any time, so time alone proves no difference. */
static enum dr_code await_replication(struct compare *c, struct dr_err *err)
{
    const dr_mono_ms start = dr_mono_now();
    for (int side = 0; side < 2; side++) {
        struct manticore_cluster *in = nullptr;
        DR_TRY(manticore_cluster_of(c->store[side], c->table, c->arena, &in, err));
        if (in != nullptr) {
            if (strcmp(in->node_state, "joining") == 0) {
                return dr_fail(err, DR_BUSY, "Manticore node %s is still catching up",
                               c->store[side]->shown);
            }
            DR_TRY(manticore_catch_up(c->store[side], c->store[1 - side], c->arena, err));
        }
    }
    c->applied_until = start;
    return DR_OK;
}

/* Keeps the rows that still differ. *oldest_out is when the one that has lasted longest changed. */
static enum dr_code review_doubts(struct compare *c, dr_mono_ms *oldest_out, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    uint32_t left = 0;
    *oldest_out = dr_mono_now();
    for (uint32_t i = 0; rc == DR_OK && i < c->doubts; i++) {
        bool is_same = false;
        rc = look_again(c, &c->doubt[i], &is_same, err);
        if (!is_same) {
            *oldest_out = c->doubt[i].since < *oldest_out ? c->doubt[i].since : *oldest_out;
            c->doubt[left++] = c->doubt[i];
        }
    }
    c->doubts = left;
    return rc;
}

static enum dr_code settle_doubts(struct compare *c, struct dr_err *err)
{
    const dr_mono_ms end = dr_mono_now() + WAIT_MS;
    bool is_last = false;
    for (;;) {
        dr_mono_ms oldest = 0;
        DR_TRY(review_doubts(c, &oldest, err));
        if (c->doubts == 0 || (is_last && c->is_only_settled)) {
            c->doubts = 0;
            return DR_OK;
        }
        if (is_last) {
            return dr_fail(err, DR_BUSY,
                           "%s: %u rows change so fast that its copies on %s and %s cannot be "
                           "compared; trying again",
                           c->table, c->doubts, c->store[0]->shown, c->store[1]->shown);
        }
        (void)dr_wait_ms(STEP_MS, nullptr, nullptr);
        is_last = dr_mono_now() >= end;
        DR_TRY(dr_mono_now() >= oldest + SETTLE_MS ? await_replication(c, err) : DR_OK);
    }
}

static enum dr_code add_doubt(void *arg, int64_t id, uint64_t ours, uint64_t theirs,
                              struct dr_err *err)
{
    struct compare *c = arg;
    DR_TRY(c->doubts == DOUBTS_MAX ? settle_doubts(c, err) : DR_OK);
    DR_ARRAY_GROW_IN(c->arena, c->doubt, c->doubts, c->room);
    c->doubt[c->doubts++] =
        (struct doubt){.id = id, .ours = ours, .theirs = theirs, .since = dr_mono_now()};
    return DR_OK;
}

static struct page *make_page(struct dr_arena *a, uint64_t table_rows)
{
    uint64_t wanted = MANTICORE_PAGE_ROWS + table_rows / PAGES;
    struct page *p = dr_arena_alloc(a, sizeof *p);
    p->room = wanted < PAGE_ROWS_MAX ? (uint32_t)wanted : PAGE_ROWS_MAX;
    p->row = dr_arena_array(a, p->room, sizeof *p->row);
    return p;
}

static enum dr_code find_differences(struct compare *c, struct dr_err *err)
{
    uint64_t rows = 0;
    DR_TRY(manticore_count_rows(c->store[0], c->table, &rows, err));
    for (int side = 0; side < 2; side++) {
        c->page[side] = make_page(c->arena, rows);
    }
    return read_both(c, err);
}

enum dr_code manticore_each_difference(struct manticore_store *s, struct manticore_store *other,
                                       const char *table, struct dr_arena *a,
                                       manticore_differs_fn differs, void *arg, struct dr_err *err)
{
    struct compare work = {
        .store = {s, other}, .table = table, .arena = a, .differs = differs, .arg = arg};
    return find_differences(&work, err);
}

/* While rows are written, the other node's count soon lies between two counts of this one. */
static enum dr_code compare_counts(struct compare *c, struct dr_err *err)
{
    const dr_mono_ms end = dr_mono_now() + SETTLE_MS;
    DR_TRY(manticore_count_rows(c->store[0], c->table, &c->rows[0], err));
    for (int tries = 0; tries < COUNT_TRIES_MIN || c->applied_until < end; tries++) {
        const uint64_t before = c->rows[0];
        DR_TRY(tries == 0 ? DR_OK : await_replication(c, err));
        DR_TRY(manticore_count_rows(c->store[1], c->table, &c->rows[1], err));
        if (c->rows[1] == before) {
            return DR_OK;
        }
        DR_TRY(await_replication(c, err));
        DR_TRY(manticore_count_rows(c->store[0], c->table, &c->rows[0], err));
        if (c->rows[1] > before ? c->rows[1] <= c->rows[0] : c->rows[1] >= c->rows[0]) {
            return DR_OK;
        }
        (void)dr_wait_ms(STEP_MS, nullptr, nullptr);
    }
    return dr_fail(err, DR_CONFLICT,
                   "copies of %s differ: %" PRIu64 " rows on %s, %" PRIu64
                   " rows on %s; run drover health --recover",
                   c->table, c->rows[0], c->store[0]->shown, c->rows[1], c->store[1]->shown);
}

static enum dr_code compare_rows(struct compare *work, struct dr_err *err)
{
    DR_TRY(find_differences(work, err));
    return settle_doubts(work, err);
}

enum dr_code manticore_same_count(struct manticore_store *s, const struct dr_manticore_command *c,
                                  struct dr_arena *a, struct dr_err *err)
{
    struct compare work = {.store = {s, nullptr},
                           .table = c->table,
                           .arena = a,
                           .is_only_settled = c->is_only_settled,
                           .differs = add_doubt,
                           .arg = &work};
    DR_TRY(manticore_open_other(s, c->node, &work.store[1], err));
    enum dr_code rc =
        c->verb == DR_MC_COMPARE_COUNTS ? compare_counts(&work, err) : compare_rows(&work, err);
    manticore_close(work.store[1]);
    return rc;
}
