/* SPDX-License-Identifier: Apache-2.0 */
/* Compares one page of both collections with the ledger, and carries the changes over. The ledger
 * tells on which side a point has changed. Worker threads. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include "adapters/qdrant/point.h"
#include "base/fault.h"
#include "base/json_write.h"
#include "engine/step/step.h"

constexpr int PAGE_POINTS_FIRST = 64;
constexpr int PAGE_GROWTH = 4;

static struct dr_json_span choose_key(const struct reshard_run *run, const struct reshard_row *row)
{
    const struct reshard_point *from = &row->point[run->from], *to = &row->point[run->to];
    const struct dr_qdrant_collection *target = &run->collection[run->to];
    if (from->state == 0 || !target->is_custom) {
        return (struct dr_json_span){};
    }
    if (run->to == RESHARD_NEW || run->task.default_key == nullptr) {
        return reshard_key_of(&run->task, from->text);
    }
    if (to->state != 0) { /* on the way back, a point stays under the key that it had */
        return to->key;
    }
    return json_array_size(target->keys) == 1
               ? reshard_span(json_string_value(json_array_get(target->keys, 0)))
               : from->key;
}

static bool take_key(void *out, struct dr_json_span point)
{
    const struct dr_json_span key = dr_json_scan_member(point, "shard_key");
    *(json_t **)out = json_stringn(key.at, key.len);
    return false;
}

/* On the way back into several keys, a new point joins its tenant's other points. */
static enum dr_code join_tenant(struct reshard_run *run, struct reshard_row *row,
                                struct dr_err *err)
{
    const struct dr_json_span tenant =
        run->task.field == nullptr ? reshard_span(nullptr)
                                   : reshard_tenant_of(run->task.field, row->point[run->from].text);
    enum dr_code rc = DR_OK;
    if (run->to != RESHARD_OLD || tenant.at == nullptr || row->point[RESHARD_OLD].state != 0 ||
        json_array_size(run->collection[RESHARD_OLD].keys) < 2) {
        return DR_OK;
    }
    if (dr_json_span_equals(tenant, row->key) &&
        dr_qdrant_has_key(&run->collection[RESHARD_OLD], tenant)) {
        return DR_OK; /* it had its own key before */
    }
    if (json_object_getn(run->tenant_keys, tenant.at, tenant.len) == nullptr) {
        DR_AUTO(str) struct dr_str filter = {};
        json_t *found = json_null();
        dr_str_add(&filter, "{\"must\":[{\"key\":");
        dr_json_write_string(&filter, run->task.field, strlen(run->task.field));
        dr_str_addf(&filter, ",\"match\":{\"value\":%.*s}}]}", (int)tenant.len, tenant.at);
        const struct dr_qdrant_walk w = {run->task.name[RESHARD_OLD],
                                         reshard_span(dr_str_text(&filter)), .page_points = 1,
                                         .visit = take_key, .arg = &found};
        rc = dr_qdrant_walk(run->client, &w, err);
        rc = rc == DR_INPUT ? DR_OK : rc; /* Qdrant cannot filter by this field or value */
        run->tenant_keys = run->tenant_keys != nullptr ? run->tenant_keys : json_object();
        if (json_object_setn_new_nocheck(run->tenant_keys, tenant.at, tenant.len, found) != 0) {
            rc = dr_fail_text(err);
        }
    }
    const char *key = json_string_value(json_object_getn(run->tenant_keys, tenant.at, tenant.len));
    row->key = key != nullptr ? reshard_span(key) : row->key;
    return rc;
}

static bool is_in_place(const struct reshard_run *run, const struct reshard_row *row)
{
    return row->key.at == nullptr || dr_json_span_equals(row->key, row->point[run->to].key);
}

static bool is_identical(const struct reshard_run *run, const struct reshard_row *row)
{
    const struct reshard_point *from = &row->point[run->from], *to = &row->point[run->to];
    return (from->state == 0) == (to->state == 0) && from->content == to->content &&
           is_in_place(run, row);
}

/* Whether they differ by no more than the rounding of a write. */
static bool is_copy(const struct reshard_run *run, const struct reshard_row *row)
{
    const struct reshard_point *from = &row->point[run->from], *to = &row->point[run->to];
    return is_identical(run, row) ||
           (from->state != 0 && to->state != 0 && is_in_place(run, row) &&
            dr_qdrant_point_is_copy(from->text, to->text, run->collection[run->to].params));
}

static bool has_changed(const struct reshard_row *row, enum reshard_side side)
{
    return row->point[side].state != row->entry.state[side];
}

/* Somebody who empties the collection that is out of use does not mean to delete the points from
 * the one in use. */
static bool is_wiped(const struct reshard_run *run, const struct reshard_row *row,
                     enum reshard_side side)
{
    return run->ledger.pass.is_empty[side] && has_changed(row, side);
}

static enum reshard_action judge_mirror(const struct reshard_run *run,
                                        const struct reshard_row *row)
{
    if (has_changed(row, run->from)) {
        return RESHARD_WRITE;
    }
    const bool was_read_back = !row->entry.is_pending && !has_changed(row, run->to);
    return was_read_back || is_copy(run, row) ? RESHARD_AGREE : RESHARD_WRITE;
}

static enum reshard_action judge_back(const struct reshard_run *run, const struct reshard_row *row)
{
    if (row->entry.is_pending) {
        return RESHARD_WRITE;
    }
    if (!has_changed(row, run->from)) {
        return is_wiped(run, row, run->to) ? RESHARD_CONFLICT : RESHARD_KEEP;
    }
    return !has_changed(row, run->to) || row->point[run->to].state == 0 || is_copy(run, row)
               ? RESHARD_WRITE
               : RESHARD_CONFLICT;
}

static enum reshard_action judge_late(const struct reshard_run *run, const struct reshard_row *row,
                                      bool may_write)
{
    if (may_write && !has_changed(row, run->to) && !is_wiped(run, row, run->from)) {
        return RESHARD_WRITE;
    }
    if (is_copy(run, row)) {
        return RESHARD_AGREE;
    }
    /* A deletion is outdated by the later write in the collection that is in use. */
    return row->point[run->from].state == 0 && has_changed(row, run->to) ? RESHARD_KEEP
                                                                         : RESHARD_CONFLICT;
}

/* While the target is in use, only a change of the source matters. */
static bool is_of_interest(const struct reshard_run *run, const struct reshard_row *row,
                           enum reshard_mode mode)
{
    return (mode != RESHARD_LATE && mode != RESHARD_CHECK) || row->entry.is_pending ||
           has_changed(row, run->from);
}

static enum reshard_action judge(const struct reshard_run *run, const struct reshard_row *row,
                                 enum reshard_mode mode)
{
    if (!is_of_interest(run, row, mode)) {
        return RESHARD_KEEP;
    }
    if (is_identical(run, row)) {
        return RESHARD_AGREE;
    }
    switch (mode) {
    case RESHARD_COPY:
    case RESHARD_MIRROR:
        return judge_mirror(run, row);
    case RESHARD_BACK:
        return judge_back(run, row);
    case RESHARD_LATE:
    case RESHARD_CHECK:
        break;
    }
    return judge_late(run, row, mode == RESHARD_LATE);
}

static uint64_t choose_limit(const struct reshard_run *run)
{
    const uint64_t limits[] = {run->page_points == 0 ? PAGE_POINTS_FIRST : run->page_points,
                               run->budget->items_max, reshard_points_max(run)};
    uint64_t limit = UINT64_MAX;
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        limit = limits[i] < limit ? limits[i] : limit;
    }
    return limit;
}

static void size_next_page(struct reshard_run *run, const struct reshard_page *page, uint64_t limit)
{
    const uint64_t bytes = page->bytes[page->bytes[RESHARD_NEW] > page->bytes[RESHARD_OLD]];
    const uint64_t fitting = run->budget->bytes_max * page->count / (bytes + 1) + 1;
    run->page_points = fitting < limit * PAGE_GROWTH ? fitting : limit * PAGE_GROWTH;
    run->report->read = page->count;
    run->report->bytes = bytes;
    run->report->is_full = !page->is_last && limit == run->budget->items_max;
}

/* The target is read last, so that little time passes between reading and writing it. */
static enum dr_code read_page(struct reshard_run *run, enum reshard_mode mode, uint64_t limit,
                              struct reshard_page *page, struct dr_err *err)
{
    const struct dr_json_span all_keys = {};
    dr_qdrant_await_write(run->client, run->task.name[run->to]);
    DR_TRY(reshard_list_ids(run, run->from, all_keys, limit, page, err));
    DR_TRY(reshard_list_ids(run, run->to, all_keys, limit, page, err));
    DR_TRY(reshard_fetch(run, run->from, page, err));
    for (size_t i = 0; i < page->count; i++) {
        struct reshard_row *row = &page->row[i];
        DR_TRY(reshard_ledger_get(&run->ledger, &row->id, &row->entry, err));
        row->is_wanted[run->to] =
            (row->is_wanted[run->to] || mode == RESHARD_LATE) && is_of_interest(run, row, mode);
    }
    return reshard_fetch(run, run->to, page, err);
}

/* After a crash, drover's own write must not be taken for somebody else's. */
static enum dr_code announce_writes(struct reshard_run *run, struct reshard_page *page,
                                    struct dr_err *err)
{
    for (size_t i = 0; i < page->count; i++) {
        struct reshard_row *row = &page->row[i];
        if (row->action == RESHARD_WRITE) {
            row->entry.is_pending = true;
            DR_TRY(reshard_ledger_put(&run->ledger, &row->id, &row->entry, err));
        }
    }
    return reshard_ledger_save(&run->ledger, err);
}

static enum dr_code read_back(struct reshard_run *run, struct reshard_page *page,
                              struct dr_err *err)
{
    char id[RESHARD_ID_TEXT_BYTES];
    for (size_t i = 0; i < page->count; i++) {
        page->row[i].is_wanted[run->to] = page->row[i].action == RESHARD_WRITE;
    }
    DR_TRY(reshard_fetch(run, run->to, page, err));
    for (size_t i = 0; i < page->count; i++) {
        struct reshard_row *row = &page->row[i];
        if (row->action == RESHARD_WRITE && !is_copy(run, row)) {
            return dr_fail(err, DR_CONFLICT,
                           "point %s was written to %s, but reads differently there than in %s; "
                           "compare both, then retry the step",
                           reshard_id_text(&row->id, id), run->task.name[run->to],
                           run->task.name[run->from]);
        }
        row->action = row->action == RESHARD_WRITE ? RESHARD_AGREE : row->action;
    }
    return DR_OK;
}

static enum dr_code carry(struct reshard_run *run, enum reshard_mode mode,
                          struct reshard_page *page, struct dr_err *err)
{
    DR_TRY(run->env->still_mine(run->env->arg, err));
    bool replaces = false;
    for (size_t i = 0; i < page->count; i++) {
        replaces |= page->row[i].action == RESHARD_WRITE && page->row[i].point[run->to].state != 0;
    }
    if (replaces) {
        DR_TRY(reshard_guard_held(run, run->to, err));
    }
    if (mode == RESHARD_BACK) {
        DR_TRY(announce_writes(run, page, err));
    }
    DR_TRY(reshard_write(run, page, err));
    DR_TRY(dr_fault_pass("reshard.written", err));
    return mode != RESHARD_COPY ? read_back(run, page, err) : DR_OK;
}

static enum dr_code record(struct reshard_run *run, struct reshard_page *page, struct dr_err *err)
{
    struct reshard_pass *pass = &run->ledger.pass;
    enum dr_code rc = reshard_ledger_clear(&run->ledger, &pass->offset,
                                           page->is_last ? nullptr : &page->next, err);
    for (size_t i = 0; rc == DR_OK && i < page->count; i++) {
        const struct reshard_row *row = &page->row[i];
        struct reshard_entry entry = row->entry;
        if (row->action == RESHARD_AGREE || row->action == RESHARD_WRITE) {
            entry = (struct reshard_entry){
                .state = {row->point[RESHARD_OLD].state, row->point[RESHARD_NEW].state},
                .is_pending = row->action == RESHARD_WRITE};
        }
        if (row->action == RESHARD_CONFLICT && pass->conflicts++ == 0) {
            pass->example = row->id;
        }
        pass->read += row->point[run->from].state != 0;
        rc = reshard_ledger_put(&run->ledger, &row->id, &entry, err);
    }
    pass->offset = page->next;
    return rc;
}

static enum dr_code check_writable(const struct reshard_run *run, const struct reshard_row *row,
                                   struct dr_err *err)
{
    const struct reshard_point *point = &row->point[run->from];
    char id[RESHARD_ID_TEXT_BYTES];
    if (row->action != RESHARD_WRITE || point->state == 0 ||
        dr_qdrant_point_is_finite(point->text)) {
        return DR_OK;
    }
    return dr_fail(err, DR_CONFLICT,
                   "point %s of %s has NaN or infinity in a vector and cannot be copied; correct "
                   "or delete it, then retry the step",
                   reshard_id_text(&row->id, id), run->task.name[run->from]);
}

static enum dr_code merge_page(struct reshard_run *run, enum reshard_mode mode,
                               struct reshard_page *page, int64_t *writes, struct dr_err *err)
{
    const uint64_t limit = choose_limit(run);
    const enum dr_code rc = read_page(run, mode, limit, page, err);
    size_next_page(run, page, limit);
    DR_TRY(rc);
    for (struct reshard_row *row = page->row; row < page->row + page->count; row++) {
        row->key = choose_key(run, row);
        row->action = judge(run, row, mode);
        *writes += row->action == RESHARD_WRITE;
        DR_TRY(check_writable(run, row, err));
        DR_TRY(row->action == RESHARD_WRITE ? join_tenant(run, row, err) : DR_OK);
    }
    DR_TRY(*writes > 0 ? carry(run, mode, page, err) : DR_OK);
    return record(run, page, err);
}

enum dr_code reshard_merge(struct reshard_run *run, enum reshard_mode mode, bool *is_last_out,
                           struct dr_err *err)
{
    struct reshard_page page = {};
    int64_t writes = 0;
    const enum dr_code rc = merge_page(run, mode, &page, &writes, err);
    run->ledger.pass.differences += writes;
    run->report->items = run->lease->is_undo ? (uint64_t)writes : 0;
    *is_last_out = page.is_last;
    reshard_page_fini(&page);
    return rc;
}
