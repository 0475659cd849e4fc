/* SPDX-License-Identifier: Apache-2.0 */
/* A statement that changes several tables becomes a child for each of them.
 *
 * The server reads all tables before it changes any. In "DELETE o, i FROM orders o JOIN items i"
 * the orders could not be found once the items have gone. So the slices of each later part are made
 * in a step of their own before the first part runs, and wait among the slices of the parent. */
#include <inttypes.h>
#include <string.h>

#include "engine/encryption/encryption.h"
#include "engine/job/children.h"
#include "engine/queue/children.h"
#include "engine/queue/step_env.h"
#include "engine/request/slices.h"
#include "jobs/sql/run/run_private.h"

/* Each later part has a slot: the parent's slices from number slot << SLOT_SHIFT on. The first is
 * {"slices", "rows"}, and the part's own slices follow. The first part has no slot. */
constexpr int SLOT_SHIFT = 32;

/* ---- planning ---- */

/* Appends a copy of the statement's step whose "keys" also have `part` under `key`. */
static void add_step(json_t *steps, const json_t *statement, const char *key, json_t *part)
{
    json_t *step = json_copy((json_t *)statement);
    json_t *keys = json_pack("{s:O}", key, part);
    (void)json_object_update_missing(keys, json_object_get(statement, "keys"));
    (void)json_object_set_new(step, "keys", keys);
    (void)json_array_append_new(steps, step);
}

/* Appends a step that makes the slices of each part but the first, and then a step that runs each
 * part. Both steps of a part share one object, to which its preview adds "number". */
static void add_parts(json_t *steps, const json_t *statement, size_t count)
{
    DR_AUTO(json) json_t *parts = json_pack("[{s:i}]", "rank", 0);
    for (size_t rank = 1; rank < count; rank++) {
        const size_t slot = json_array_size(steps) + 1; /* unique in the file, and never 0 */
        json_t *part = json_pack("{s:I, s:I}", "rank", (json_int_t)rank, "slot", (json_int_t)slot);
        (void)json_array_append_new(parts, part);
        add_step(steps, statement, RUN_AHEAD_KEY, part);
    }
    for (size_t rank = 0; rank < count; rank++) {
        add_step(steps, statement, RUN_PART_KEY, json_array_get(parts, rank));
    }
}

json_t *run_part_of(const json_t *job)
{
    json_t *part = json_object_get(job, RUN_PART_KEY);
    return part != nullptr ? part : json_object_get(job, RUN_AHEAD_KEY);
}

bool run_is_ahead(const json_t *step)
{
    return json_object_get(json_object_get(step, "keys"), RUN_AHEAD_KEY) != nullptr;
}

/* How many tables the step changes; 0 for a step of the runner's own. */
static size_t count_parts(const struct run *run, const json_t *step)
{
    if (json_object_get(step, RUN_STEP_KEY) != nullptr) {
        return 0;
    }
    DR_AUTO(arena) struct dr_arena *scratch = dr_arena_create(DR_ERR_BYTES);
    struct dr_sql_run_reader reader = run->reader;
    reader.arena = scratch;
    return dr_sql_run_count_parts(&reader, dr_json_get_string(step, "sql"));
}

void run_expand_parts(struct run *run)
{
    if (run_part_of(run->request->json) != nullptr) { /* the child of one part */
        return;
    }
    json_t *steps = json_array();
    DR_JSON_EACH (step, run->steps) {
        const size_t count = count_parts(run, step);
        if (count > 1) {
            add_parts(steps, step, count);
        } else {
            (void)json_array_append(steps, (json_t *)step);
        }
    }
    json_decref(run->steps);
    run->steps = steps;
}

/* ---- running; a worker's thread ---- */

static uint64_t first_slice(const json_t *part)
{
    return dr_json_get_count(part, "slot") << SLOT_SHIFT;
}

/* Stores the slices in the part's slot in the queue, and then their counts. */
static enum dr_code save_slices(const struct run_turn *turn, const json_t *part,
                                const struct dr_early_slices *early, struct dr_err *err)
{
    struct dr_queue *queue = turn->env->queue;
    DR_AUTO(free)
    char *counts = dr_asprintf("{\"slices\":%" PRIu64 ",\"rows\":%" PRIu64 "}",
                               dr_spool_count(early->slices), early->rows);
    DR_TRY(dr_encryption_put_slices(queue, turn->lease, first_slice(part) + 1, early->slices, err));

    struct dr_spool *head = dr_spool_create();
    enum dr_code rc = dr_spool_add(head, counts, err);
    if (rc == DR_OK) {
        rc = dr_encryption_put_slices(queue, turn->lease, first_slice(part), head, err);
    }
    dr_spool_destroy(head);
    return rc;
}

/* Plans the child as far as its slices, saves them, and sets report->is_done. The survey fills
 * context->early_slices and then fails on purpose, so no child is stored. Until then it is
 * dr_child_batch, which also changes the lease and `report`. */
static enum dr_code make_slices(const struct run_turn *turn, const json_t *part,
                                const struct dr_context *context, struct dr_step_report *report,
                                struct dr_err *err)
{
    const enum dr_code planned =
        dr_child_batch(context, turn->env, turn->lease, report, nullptr, err);
    if (!context->early_slices->is_made) {
        DR_TRY(planned);
        return dr_fail(err, DR_INTERNAL, "the part has fixed no rows");
    }
    dr_err_clear(err);
    const enum dr_code rc = save_slices(turn, part, context->early_slices, err);
    report->is_done = rc == DR_OK;
    return rc;
}

/* Fills `early` with what save_slices has stored. */
static enum dr_code load_slices(const struct run_turn *turn, const json_t *part,
                                struct dr_early_slices *early, struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    DR_AUTO(json) json_t *counts = nullptr;
    DR_TRY(dr_encryption_slice(turn->env->queue, turn->lease, first_slice(part), &text, err));
    DR_TRY(dr_json_parse("slice", text, strlen(text), &counts, err));
    for (uint64_t n = 1; n <= dr_json_get_count(counts, "slices"); n++) {
        DR_AUTO(free) char *slice = nullptr;
        DR_TRY(
            dr_encryption_slice(turn->env->queue, turn->lease, first_slice(part) + n, &slice, err));
        DR_TRY(dr_spool_add(early->slices, slice, err));
    }
    early->rows = dr_json_get_count(counts, "rows");
    early->is_made = true;
    return DR_OK;
}

/* Loads the part's slices into context->early_slices, and runs a batch of its child with them. */
static enum dr_code run_with_slices(const struct run_turn *turn, const json_t *part,
                                    const struct dr_context *context, struct dr_step_report *report,
                                    struct dr_err *err)
{
    DR_TRY(load_slices(turn, part, context->early_slices, err));
    return dr_child_batch(context, turn->env, turn->lease, report, nullptr, err);
}

static enum dr_code run_part(const struct run_turn *turn, const json_t *job,
                             struct dr_step_report *report, struct dr_err *err)
{
    const json_t *part = run_part_of(job);
    const bool has_slot = first_slice(part) != 0;
    if (!has_slot) { /* a whole statement, or the first part of one */
        return dr_child_batch(turn->context, turn->env, turn->lease, report, nullptr, err);
    }
    struct dr_early_slices early = {.slices = dr_spool_create()};
    struct dr_context context = *turn->context;
    context.early_slices = &early;
    enum dr_code rc = DR_OK;
    if (json_object_get(job, RUN_AHEAD_KEY) != nullptr) {
        rc = make_slices(turn, part, &context, report, err);
    } else {
        rc = run_with_slices(turn, part, &context, report, err);
    }
    dr_spool_destroy(early.slices);
    return rc;
}

/* Stores a warning for the operation if the step's child has changed fewer rows than it chose. */
static enum dr_code warn_of_unchanged_rows(const struct run_turn *turn, struct dr_err *err)
{
    const struct dr_lease *l = turn->lease;
    DR_AUTO(free) struct dr_op *child = dr_calloc(1, sizeof *child);
    DR_TRY(dr_queue_next_child(turn->env->queue, l->op_id, l->step_id, 0, child, err));
    if (child->id == 0 || child->items_done >= child->items_estimated) {
        return DR_OK;
    }
    DR_AUTO(free)
    char *text =
        dr_asprintf("%" PRIu64 " of the selected rows of %s no longer matched, or were gone; "
                    "the statement may still have changed their partners in its other tables",
                    child->items_estimated - child->items_done, child->target);
    return dr_queue_note(turn->env->queue, l->op_id, DR_NOTE_WARNING, text, err);
}

enum dr_code run_child_batch(const struct run_turn *turn, const json_t *job,
                             struct dr_step_report *report, struct dr_err *err)
{
    DR_TRY(run_part(turn, job, report, err));
    const bool is_part = json_object_get(job, RUN_PART_KEY) != nullptr;
    if (is_part && report->is_done) {
        return warn_of_unchanged_rows(turn, err);
    }
    return DR_OK;
}
