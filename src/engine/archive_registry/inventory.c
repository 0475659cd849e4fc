/* SPDX-License-Identifier: Apache-2.0 */
/* Joins three views of an archive: the folder, the manifest and the queue. Either of the last two
 * may be the older one, so a segment must have whatever one of them has seen. Any thread. */
#include "engine/archive_registry/inventory.h"

#include <string.h>

#include "archive/remote/remote.h"
#include "engine/queue/archives.h"

constexpr int STEPS_PER_PAGE = 256;

void dr_inventory_fini(struct dr_inventory *v)
{
    dr_free(v->found.at);
    dr_free(v->expected.at);
    dr_manifest_fini(&v->manifest);
}

bool dr_inventory_is_damage(const struct dr_repository *r, enum dr_code rc)
{
    if (dr_remote_is_repository(r)) {
        return rc == DR_CORRUPT || rc == DR_NOT_FOUND || rc == DR_CONFLICT || rc == DR_UNSUPPORTED;
    }
    return rc != DR_OK && rc != DR_NOMEM && rc != DR_BUSY && rc != DR_UNREACHABLE;
}

static enum dr_code load_manifest(struct dr_queue *q, struct dr_inventory *v, struct dr_err *err)
{
    int64_t due = 0;
    const int64_t op_id = v->location.op_id;
    DR_TRY(dr_queue_find_manifest_due(q, op_id, op_id + 1, &due, err));
    enum dr_code rc = dr_manifest_load(&v->location, &v->manifest, &v->manifest_error);
    if (rc == DR_OK) {
        return DR_OK;
    }
    dr_manifest_fini(&v->manifest);
    v->manifest_error.code = rc;
    if (rc != DR_BUSY && !dr_inventory_is_damage(&v->location.repository, rc)) {
        return dr_fail_as(err, rc, &v->manifest_error);
    }
    if (rc == DR_BUSY || (rc == DR_NOT_FOUND && (due != 0 || v->found.count == 0))) {
        dr_err_clear(&v->manifest_error); /* it is being written, or has nothing to describe */
    }
    return DR_OK;
}

static json_int_t get_fact(const struct dr_inventory *v, const char *key)
{
    return dr_json_get_integer(v->manifest.facts, key);
}

static bool was_done(const struct dr_inventory *v)
{
    const char *status = dr_json_get_text(v->manifest.facts, "status");
    return status != nullptr && strcmp(status, dr_op_status_name(DR_O_DONE)) == 0;
}

static bool is_own(const struct dr_inventory *v, int64_t step_id)
{
    struct dr_archive_location location = v->location;
    location.step_id = step_id;
    return dr_archive_check_owner(&location, nullptr) != DR_CONFLICT;
}

static void take_step(struct dr_inventory *v, const struct dr_op *op,
                      const struct dr_queue_segment *step)
{
    const bool is_found = dr_archive_objects_find(&v->found, step->step_id) != nullptr;
    const struct dr_archive_object *listed =
        dr_archive_objects_find(&v->manifest.objects, step->step_id);
    /* A step that has acknowledged nothing may write its segment anew when it runs again. */
    const bool is_binding = step->bytes > 0 || !step->was_leased ||
                            (op->ended_at != 0 && op->ended_at == get_fact(v, "ended_ms"));
    struct dr_archive_object expected = {
        .id = step->step_id, .bytes = step->bytes, .frames = step->frames};
    if (listed != nullptr && is_binding && listed->bytes >= step->bytes) {
        expected = *listed;
    }
    v->unknown_segments -= is_found;
    if (!step->was_leased && !v->is_queue_behind) {
        v->is_queue_behind = was_done(v) || (is_found && is_own(v, step->step_id));
    }
    if (is_found || expected.bytes > 0) {
        dr_archive_objects_add(&v->expected, &expected);
    }
}

static enum dr_code take_steps(struct dr_queue *q, const struct dr_op *op, struct dr_inventory *v,
                               struct dr_err *err)
{
    struct dr_queue_segment page[STEPS_PER_PAGE];
    uint32_t count = STEPS_PER_PAGE;
    for (int64_t after = 0; count == STEPS_PER_PAGE;) {
        DR_TRY(dr_queue_segments(q, op->id, after, page, STEPS_PER_PAGE, &count, err));
        for (uint32_t i = 0; i < count; i++) {
            take_step(v, op, &page[i]);
            after = page[i].step_id;
        }
    }
    return DR_OK;
}

/* The queue is read last, so a step that runs meanwhile does not make it look older. */
enum dr_code dr_inventory_take(struct dr_queue *q, const struct dr_op *op, struct dr_inventory *out,
                               struct dr_err *err)
{
    *out = (struct dr_inventory){.location = dr_registry_location(q, op)};
    DR_TRY(dr_archive_list_segments(&out->location, &out->found, err));
    out->unknown_segments = out->found.count;
    DR_TRY(load_manifest(q, out, err));
    out->is_queue_behind = op->ended_at != 0 && get_fact(out, "ended_ms") > op->ended_at &&
                           get_fact(out, "items_done") > (json_int_t)op->items_done;
    return take_steps(q, op, out, err);
}

enum dr_code dr_inventory_take_bare(const struct dr_archive_location *location,
                                    struct dr_inventory *out, struct dr_err *err)
{
    *out = (struct dr_inventory){.location = *location};
    const struct dr_archive_objects *listed = &out->manifest.objects;
    enum dr_code rc = dr_manifest_load(location, &out->manifest, &out->manifest_error);
    if (rc != DR_OK && !dr_inventory_is_damage(&location->repository, rc)) {
        return dr_fail_as(err, rc, &out->manifest_error);
    }
    DR_TRY(dr_archive_list_segments(location, &out->found, err));
    for (size_t i = 0, k = 0; i < listed->count || k < out->found.count;) {
        const struct dr_archive_object found = {.id = k < out->found.count ? out->found.at[k].id
                                                                           : INT64_MAX};
        const bool is_listed = i < listed->count && listed->at[i].id <= found.id;
        const struct dr_archive_object *next = is_listed ? &listed->at[i++] : &found;
        k += next->id == found.id;
        dr_archive_objects_add(&out->expected, next);
    }
    return DR_OK;
}

enum dr_code dr_inventory_check(const struct dr_inventory *v,
                                const struct dr_archive_object *expected,
                                struct dr_archive_portion *portion,
                                struct dr_archive_summary *summary_out, struct dr_err *err)
{
    char path[DR_REPOSITORY_PATH_BYTES];
    const struct dr_archive_known known = {.frames = expected->frames, .bytes = expected->bytes};
    struct dr_archive_location location = v->location;
    location.step_id = expected->id;
    DR_TRY(dr_archive_verify_part(&location, &known, portion, summary_out, err));
    if (expected->has_checksum && summary_out->known_checksum != expected->checksum) {
        return dr_fail(
            err, DR_CORRUPT,
            "%s: does not have the checksum in the manifest; restore the file from a backup",
            dr_archive_path(&location, path, sizeof path));
    }
    return DR_OK;
}

enum dr_code dr_registry_catch_up(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    DR_AUTO(inventory) struct dr_inventory v = {};
    if (op->archive_until == 0 || op->is_archive_expired ||
        op->count[DR_S_CREATED] + op->count[DR_S_CANCELLED] == 0) {
        return DR_OK;
    }
    const enum dr_code rc = dr_inventory_take(q, op, &v, err);
    if (dr_inventory_is_damage(&v.location.repository, rc)) {
        dr_err_clear(err); /* steps that need the folder will say so */
        return DR_OK;
    }
    DR_TRY(rc);
    return v.is_queue_behind ? dr_queue_assume_begun(q, op->id, err) : DR_OK;
}
