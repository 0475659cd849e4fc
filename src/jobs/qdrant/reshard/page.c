/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes one page of points. Their text is passed on unparsed. Worker threads.
 *
 * A scroll makes every shard read a whole page, so only the ids are scrolled and the points are
 * then fetched by id. Reads ask one replica: with a higher `consistency`, Qdrant leaves out the
 * points on which replicas disagree, and they would look deleted. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include <inttypes.h>
#include <stdlib.h>

#include "adapters/qdrant/point.h"
#include "base/fault.h"

constexpr int CALL_POINTS_MIN = 16;
constexpr size_t UPSERT_BYTES = 4 * 1024 * 1024;

/* Requests that are sent together. */
struct calls {
    struct dr_qdrant_call call;
    struct dr_str body[RESHARD_CALLS];
    size_t count;
};

/* Leaves `c` empty. `answers` may be NULL. */
static enum dr_code send_calls(struct reshard_run *run, struct calls *c,
                               struct dr_qdrant_answer *answers, struct dr_err *err)
{
    struct dr_qdrant_call call[RESHARD_CALLS];
    for (size_t i = 0; i < c->count; i++) {
        call[i] = c->call;
        call[i].body = dr_str_text(&c->body[i]);
        call[i].body_bytes = c->body[i].len;
    }
    enum dr_code rc = dr_qdrant_send_all(run->client, call, c->count, answers, err);
    while (c->count > 0) {
        dr_str_fini(&c->body[--c->count]);
    }
    return rc;
}

/* A read that names no key silently skips the shards that have no active replica. */
static void add_keys(const struct dr_qdrant_collection *c, struct dr_json_span key,
                     struct dr_str *body)
{
    const size_t count = key.at == nullptr ? json_array_size(c->keys) : 0;
    dr_qdrant_add_member(body, "shard_key", key);
    for (size_t i = 0; i < count; i++) {
        dr_str_add(body, i == 0 ? ",\"shard_key\":[" : ",");
        dr_str_add(body, json_string_value(json_array_get(c->keys, i)));
    }
    dr_str_add(body, count > 0 ? "]}" : "}");
}

static int compare_ids(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct reshard_id));
}

static enum dr_code fail_answer(const struct reshard_run *run, enum reshard_side side,
                                struct dr_err *err)
{
    return dr_fail(err, DR_UNSUPPORTED, "%s: the server does not list its points as Qdrant does",
                   run->task.name[side]);
}

/* Joins the rows of equal ids, and drops those beyond the page's end. */
static void tidy_rows(struct reshard_page *page)
{
    size_t kept = 0;
    qsort(page->row, page->count, sizeof *page->row, compare_ids);
    for (size_t i = 0; i < page->count; i++) {
        const struct reshard_row *row = &page->row[i];
        if (kept > 0 && compare_ids(row, &page->row[kept - 1]) == 0) {
            page->row[kept - 1].is_wanted[RESHARD_OLD] = true;
            page->row[kept - 1].is_wanted[RESHARD_NEW] = true;
        } else if (page->is_last || compare_ids(row, &page->next) < 0) {
            page->row[kept++] = *row;
        }
    }
    page->count = kept;
}

/* The page has room for `limit` more rows. */
static bool add_ids(struct dr_json_span result, enum reshard_side side, uint64_t limit,
                    struct reshard_page *page)
{
    const struct dr_json_span offset = dr_json_scan_member(result, "next_page_offset");
    struct dr_json_span points = dr_json_scan_member(result, "points"), point;
    struct reshard_id next;
    bool is_good = points.at != nullptr;
    for (uint64_t i = 0; is_good && dr_json_scan_next(&points, nullptr, &point); i++) {
        struct reshard_row row = {};
        row.is_wanted[side] = true;
        is_good = i < limit && reshard_id_read(dr_json_scan_member(point, "id"), &row.id);
        if (is_good) {
            page->row[page->count++] = row;
        }
    }
    if (is_good && offset.at != nullptr && !dr_json_span_is(offset, "null")) {
        is_good = reshard_id_read(offset, &next);
        page->next = page->is_last || compare_ids(&next, &page->next) < 0 ? next : page->next;
        page->is_last = false;
    }
    return is_good;
}

enum dr_code reshard_list_ids(struct reshard_run *run, enum reshard_side side,
                              struct dr_json_span key, uint64_t limit, struct reshard_page *page,
                              struct dr_err *err)
{
    const struct dr_qdrant_call call = {
        .method = "POST", .collection = run->task.name[side], .path = "/points/scroll"};
    struct reshard_pass *pass = &run->ledger.pass;
    struct dr_qdrant_answer answer;
    struct dr_str body = {};
    char id[RESHARD_ID_TEXT_BYTES];
    const size_t count_before = page->count;
    struct reshard_row *row =
        dr_realloc(page->row, dr_array_bytes(page->count + limit, sizeof *row));
    page->is_last = page->is_last || page->row == nullptr;
    page->row = row;
    dr_str_addf(&body,
                "{\"offset\":%s,\"limit\":%" PRIu64 ",\"with_payload\":false,\"with_vector\":false",
                reshard_id_text(&pass->offset, id), limit);
    add_keys(&run->collection[side], key, &body);
    enum dr_code rc = dr_qdrant_send_built(run->client, call, &body, &answer, err);
    if (rc == DR_OK && (!add_ids(answer.result, side, limit, page) ||
                        (!page->is_last && compare_ids(&page->next, &pass->offset) <= 0))) {
        rc = fail_answer(run, side, err);
    }
    if (pass->part == 0 && compare_ids(&pass->offset, &(struct reshard_id){}) == 0) {
        pass->is_empty[side] = page->count == count_before;
    }
    tidy_rows(page);
    dr_qdrant_answer_fini(&answer);
    return rc;
}

static bool take_points(struct dr_json_span list, enum reshard_side side, struct reshard_page *page)
{
    struct reshard_id id;
    bool is_good = list.at[0] == '[';
    page->bytes[side] += list.len;
    for (struct dr_json_span point; is_good && dr_json_scan_next(&list, nullptr, &point);) {
        struct reshard_row *row =
            reshard_id_read(dr_json_scan_member(point, "id"), &id)
                ? bsearch(&id, page->row, page->count, sizeof *row, compare_ids)
                : nullptr;
        is_good = row != nullptr;
        if (is_good) {
            row->point[side] = reshard_point_read(point);
        }
    }
    return is_good;
}

static size_t share_of(size_t count)
{
    const size_t share = (count + RESHARD_CALLS - 1) / RESHARD_CALLS;
    return share < CALL_POINTS_MIN ? CALL_POINTS_MIN : share;
}

enum dr_code reshard_fetch(struct reshard_run *run, enum reshard_side side,
                           struct reshard_page *page, struct dr_err *err)
{
    struct calls c = {.call = {"POST", run->task.name[side], "/points", nullptr, 0, false}};
    char id[RESHARD_ID_TEXT_BYTES];
    size_t wanted = 0;
    for (size_t i = 0; i < page->count; i++) {
        wanted += page->row[i].is_wanted[side];
    }
    const size_t share = share_of(wanted);
    for (size_t i = 0, listed = 0; i < page->count; i++) {
        struct reshard_row *row = &page->row[i];
        if (row->is_wanted[side]) {
            c.count += listed % share == 0;
            dr_str_add(&c.body[c.count - 1], listed++ % share == 0 ? "{\"ids\":[" : ",");
            dr_str_add(&c.body[c.count - 1], reshard_id_text(&row->id, id));
            row->point[side] = (struct reshard_point){};
            row->is_wanted[side] = false;
        }
    }
    for (size_t i = 0; i < c.count; i++) {
        dr_str_add(&c.body[i], "],\"with_payload\":true,\"with_vector\":true");
        add_keys(&run->collection[side], (struct dr_json_span){}, &c.body[i]);
    }
    size_t at = page->answer_count;
    page->answer_count += c.count;
    DR_TRY(send_calls(run, &c, &page->answer[at], err));
    for (; at < page->answer_count; at++) {
        if (!take_points(page->answer[at].result, side, page)) {
            return fail_answer(run, side, err);
        }
    }
    return DR_OK;
}

/* One element of a request. */
struct change {
    struct dr_json_span key;
    const struct reshard_row *row;
};

static int compare_keys(struct dr_json_span a, struct dr_json_span b)
{
    if (a.len != b.len) {
        return a.len < b.len ? -1 : 1;
    }
    return a.at == nullptr || b.at == nullptr ? 0 : memcmp(a.at, b.at, a.len);
}

static int compare_changes(const void *a, const void *b)
{
    const struct change *x = a, *y = b;
    const int order = compare_keys(x->key, y->key);
    return order != 0 ? order : compare_ids(x->row, y->row);
}

/* Puts the first changes into one request, and returns how many. */
static size_t fill_request(const struct reshard_run *run, const struct change *change, size_t count,
                           bool is_deletion, struct dr_str *body)
{
    char id[RESHARD_ID_TEXT_BYTES];
    size_t i = 0;
    for (; i < count && compare_keys(change[i].key, change[0].key) == 0; i++) {
        const struct dr_json_span point = change[i].row->point[run->from].text;
        if (i > 0 && !is_deletion && body->len + point.len > UPSERT_BYTES) {
            break;
        }
        dr_str_add(body, i == 0 ? "{\"points\":[" : ",");
        if (is_deletion) {
            dr_str_add(body, reshard_id_text(&change[i].row->id, id));
        } else {
            dr_qdrant_point_add_written(point, body);
        }
    }
    dr_str_addc(body, ']');
    dr_qdrant_add_member(body, "shard_key", change[0].key);
    dr_str_addc(body, '}');
    return i;
}

static enum dr_code send_changes(struct reshard_run *run, struct change *change, size_t count,
                                 bool is_deletion, struct dr_err *err)
{
    struct calls c = {
        .call = {.method = is_deletion ? "POST" : "PUT",
                 .collection = run->task.name[run->to],
                 .path = is_deletion ? "/points/delete?wait=true" : "/points?wait=true",
                 .is_write = true}};
    const size_t share = share_of(count);
    qsort(change, count, sizeof *change, compare_changes);
    for (size_t i = 0; !is_deletion && i < count; i++) {
        if (change[i].key.at != nullptr &&
            (i == 0 || compare_keys(change[i].key, change[i - 1].key) != 0)) {
            DR_TRY(reshard_add_key(run, change[i].key, err));
        }
    }
    for (size_t at = 0; at < count;) {
        at += fill_request(run, change + at, count - at < share ? count - at : share, is_deletion,
                           &c.body[c.count++]);
        if (c.count == RESHARD_CALLS || at == count) {
            DR_TRY(send_calls(run, &c, nullptr, err));
        }
    }
    return DR_OK;
}

/* An upsert leaves the point under its former key, and may keep a vector that it does not name. */
static bool needs_deletion(const struct reshard_run *run, const struct reshard_row *row)
{
    const struct reshard_point *from = &row->point[run->from], *to = &row->point[run->to];
    return to->state != 0 &&
           (from->state == 0 || compare_keys(to->key, row->key) != 0 || from->names != to->names);
}

enum dr_code reshard_write(struct reshard_run *run, const struct reshard_page *page,
                           struct dr_err *err)
{
    DR_AUTO(free) struct change *change = dr_calloc(page->count + 1, sizeof *change);
    size_t count = 0;
    for (const struct reshard_row *row = page->row; row < page->row + page->count; row++) {
        if (row->action == RESHARD_WRITE && needs_deletion(run, row)) {
            change[count++] = (struct change){row->point[run->to].key, row};
        }
    }
    enum dr_code rc = send_changes(run, change, count, true, err);
    if (count > 0) {
        dr_fault_point("reshard.deleted");
    }
    count = 0;
    for (const struct reshard_row *row = page->row; row < page->row + page->count; row++) {
        if (row->action == RESHARD_WRITE && row->point[run->from].state != 0) {
            change[count++] = (struct change){row->key, row};
        }
    }
    DR_TRY(rc);
    return send_changes(run, change, count, false, err);
}

void reshard_page_fini(struct reshard_page *page)
{
    while (page->answer_count > 0) {
        dr_qdrant_answer_fini(&page->answer[--page->answer_count]);
    }
    dr_free(page->row);
    *page = (struct reshard_page){};
}
