/* SPDX-License-Identifier: Apache-2.0 */
/* Implements management/health_rotation.h, on the caller's thread. */
#include "management/health_rotation.h"

#include <stdlib.h>

#include "base/json_build.h"
#include "base/units.h"
#include "engine/archive_registry/folders.h"
#include "engine/archive_registry/inventory.h"
#include "engine/archive_view/census.h"
#include "engine/history/history.h"
#include "engine/queue/documents.h"

constexpr int SHARE_ARCHIVES_MIN = 200;
constexpr int BUCKET_SHARE_ARCHIVES_MIN = 1000; /* one listing covers many */
constexpr int NEWEST_ARCHIVES = 32;
constexpr int NOTED_MAX = 200;
constexpr int LEFT_IN_BUCKET_MAX = 1000;
constexpr size_t SHARE_BYTES_MAX = 1024 * 1024 * 1024;

static const dr_wall_ms sizes_rotation_ms = DR_DAY_MS;
static const dr_wall_ms bytes_rotation_ms = 7LL * DR_DAY_MS;

void dr_rotation_fini(struct dr_rotation *r)
{
    dr_id_set_fini(&r->compared);
    dr_id_set_fini(&r->suspects);
    dr_id_set_fini(&r->all);
    json_decref(r->noted);
    json_decref(r->was_damaged);
    json_decref(r->is_damaged);
}

/* ---- choosing ---- */

/* The part of `whole` that keeps up with a rotation, given the last check. */
static double share_since(const struct dr_rotation *r, uint64_t whole, dr_wall_ms last_at,
                          dr_wall_ms rotation_ms)
{
    if (last_at == 0 || last_at > r->now) {
        return 0;
    }
    return (double)whole * (double)(r->now - last_at) / (double)rotation_ms;
}

/* Adds the newest `count` kept archives below `before` to *ids. Sets *oldest_out to the last of
 * them if there may be more, and otherwise to 0. */
static enum dr_code take_kept(struct dr_queue *q, int64_t before, int64_t count,
                              struct dr_id_set *ids, int64_t *oldest_out, struct dr_err *err)
{
    DR_AUTO(id_set) struct dr_id_set taken = {};
    DR_TRY(dr_queue_find_ops(q, (struct dr_op_range){DR_OPS_KEPT, before, count}, &taken, err));
    const bool is_full = dr_id_set_size(&taken) == (uint64_t)count;
    *oldest_out = is_full ? dr_id_set_lowest(&taken) : 0;
    dr_id_set_add_all(ids, &taken);
    return DR_OK;
}

static enum dr_code take_newest(struct dr_queue *q, struct dr_rotation *r, struct dr_err *err)
{
    const struct dr_op_range range = {DR_OPS_KEPT, INT64_MAX, NEWEST_ARCHIVES};
    struct dr_id_list newest;
    struct dr_op op;
    DR_TRY(dr_queue_find_page(q, range, &newest, err));
    for (uint32_t i = 0; i < newest.count; i++) {
        dr_id_set_add(&r->compared, newest.id[i]);
    }
    if (newest.count > 0 && dr_queue_op(q, newest.id[0], &op, nullptr) == DR_OK) {
        r->is_in_bucket = op.origin.archive_url[0] != '\0';
    }
    return DR_OK;
}

static void add_if_valid(struct dr_id_set *ids, int64_t op_id)
{
    if (op_id > 0) {
        dr_id_set_add(ids, op_id);
    }
}

/* Listing the folders takes long among many, so a rotation does it only at its beginning. */
static enum dr_code take_suspects(struct dr_queue *q, const json_t *state, bool is_beginning,
                                  struct dr_rotation *r, struct dr_err *err)
{
    const struct dr_repository repository = dr_registry_repository(q);
    const struct dr_op_range left = {DR_OPS_LEFT_IN_BUCKET, INT64_MAX, LEFT_IN_BUCKET_MAX};
    DR_JSON_EACH (id, json_object_get(state, "noted")) {
        add_if_valid(&r->suspects, json_integer_value(id));
    }
    DR_JSON_MEMBERS (key, frame, r->was_damaged) {
        add_if_valid(&r->suspects, strtoll(key, nullptr, 10));
    }
    DR_TRY(dr_census_find_damaged(q, &r->suspects, err));
    DR_TRY(dr_queue_find_ops(q, left, &r->suspects, err));
    if (!is_beginning) {
        return DR_OK;
    }
    const enum dr_code rc = dr_registry_find_spare_folders(q, &r->suspects, err);
    if (dr_inventory_is_damage(&repository, rc)) { /* each operation with an archive will say so */
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

static enum dr_code choose_sizes(struct dr_queue *q, const json_t *state, struct dr_rotation *r,
                                 struct dr_err *err)
{
    const int64_t least = r->is_in_bucket ? BUCKET_SHARE_ARCHIVES_MIN : SHARE_ARCHIVES_MIN;
    const dr_wall_ms compared_at = dr_json_get_integer(state, "compared_at");
    int64_t share = (int64_t)share_since(r, r->archives, compared_at, sizes_rotation_ms);
    int64_t before = dr_json_get_integer(state, "compare_before");
    if (share < least) {
        share = least;
    }
    if ((uint64_t)share >= r->archives) {
        before = 0;
        share = INT64_MAX;
    }
    DR_TRY(take_suspects(q, state, before == 0, r, err));
    dr_id_set_add_all(&r->compared, &r->suspects);
    if (before == 0) {
        before = INT64_MAX;
    }
    return take_kept(q, before, share, &r->compared, &r->next_before, err);
}

static enum dr_code choose_bytes(struct dr_queue *q, const json_t *state, struct dr_rotation *r,
                                 struct dr_err *err)
{
    const uint64_t cost = r->is_in_bucket ? DR_BUCKET_COST_BYTES : DR_SEGMENT_COST_BYTES;
    int64_t before = INT64_MAX;
    r->total_bytes += r->archives * cost;
    r->share_at = dr_json_get_integer(state, "at");
    r->from = (struct dr_rotation_position){dr_json_get_integer(state, "operation"),
                                            dr_json_get_integer(state, "step"),
                                            dr_json_get_integer(state, "frame")};
    const double share = share_since(r, r->total_bytes, r->share_at, bytes_rotation_ms);
    if (!r->is_brief && share > (double)r->budget_bytes) {
        r->budget_bytes = share < SHARE_BYTES_MAX ? (uint64_t)share : SHARE_BYTES_MAX;
    }
    if (r->from.op_id > 0 && r->from.op_id < INT64_MAX) {
        before = r->from.op_id + 1;
    }
    const int64_t count = (int64_t)(r->budget_bytes / cost) + NEWEST_ARCHIVES;
    return take_kept(q, before, count, &r->all, &r->last_read, err);
}

enum dr_code dr_rotation_begin(struct dr_queue *q, const struct dr_health_rules *rules,
                               dr_wall_ms now, struct dr_rotation *out, struct dr_err *err)
{
    struct dr_history_figures figures;
    DR_AUTO(json) json_t *state = nullptr;
    const enum dr_code ignored =
        dr_queue_load_document(q, DR_DOCUMENT_ARCHIVE_CHECK, &state, nullptr);
    (void)ignored; /* both rotations begin again */
    DR_TRY(dr_history_figures(q, &figures, err));
    *out = (struct dr_rotation){.now = now,
                                .archives = figures.archives,
                                .noted = json_array(),
                                .budget_bytes = rules->archive_bytes,
                                .total_bytes = figures.archive_bytes,
                                .was_damaged = json_incref(json_object_get(state, "damaged")),
                                .is_damaged = json_object()};
    DR_TRY(take_newest(q, out, err));
    out->is_brief = out->is_in_bucket && !rules->is_scheduled;
    DR_TRY(choose_sizes(q, state, out, err));
    DR_TRY(choose_bytes(q, state, out, err));
    dr_id_set_add_all(&out->all, &out->compared);
    out->was_idle = out->from.op_id == 0 && json_object_size(out->was_damaged) == 0 &&
                    dr_json_get_integer(state, "compare_before") == 0;
    return DR_OK;
}

/* ---- during the check ---- */

bool dr_rotation_is_read_next(const struct dr_rotation *r, int64_t op_id, int64_t step_id)
{
    if (r->next.op_id != 0 || op_id < r->last_read) {
        return false;
    }
    return r->from.op_id == 0 || op_id < r->from.op_id ||
           (op_id == r->from.op_id && step_id >= r->from.step_id);
}

bool dr_rotation_covers(struct dr_rotation *r, int64_t op_id)
{
    return dr_id_set_has(&r->compared, op_id) || dr_rotation_is_read_next(r, op_id, INT64_MAX);
}

void dr_rotation_note(struct dr_rotation *r, int64_t op_id)
{
    if (json_array_size(r->noted) < NOTED_MAX) {
        (void)json_array_append_new(r->noted, json_integer(op_id));
    }
}

/* ---- afterwards ---- */

void dr_rotation_save(struct dr_queue *q, const struct dr_rotation *r)
{
    struct dr_rotation_position next = r->next;
    if (next.op_id == 0 && r->last_read > 1) {
        next.op_id = r->last_read - 1;
    }
    const bool is_idle =
        next.op_id == 0 && r->next_before == 0 && json_object_size(r->is_damaged) == 0;
    const bool dates_share = r->is_in_bucket && !r->is_brief; /* brief checks go by that date */
    if (r->was_idle && is_idle && !dates_share) {
        return;
    }
    const json_int_t share_at = r->is_brief ? r->share_at : r->now;
    DR_AUTO(json)
    json_t *state =
        json_pack("{s:I, s:I, s:I, s:I, s:I, s:O, s:I, s:I, s:O}", "at", share_at, "bytes",
                  (json_int_t)r->total_bytes, "operation", next.op_id, "step", next.step_id,
                  "frame", next.frame, "damaged", r->is_damaged, "compared_at", (json_int_t)r->now,
                  "compare_before", (json_int_t)r->next_before, "noted", r->noted);
    DR_AUTO(free) char *text = dr_json_text(state);
    if (text != nullptr) {
        const enum dr_code ignored =
            dr_queue_save_document(q, DR_DOCUMENT_ARCHIVE_CHECK, text, nullptr);
        (void)ignored;
    }
}
