/* SPDX-License-Identifier: Apache-2.0 */
/* Updates each row of a range exactly once. Runs on the step's thread.
 *
 * A row may still match after its update, so no batch may be repeated. The step makes one pass
 * along the key, and each frame holds the position after it. The position of the last committed
 * frame is the only cursor, so nothing depends on what the queue has saved.
 *
 * The cost is that no row can be left for later. A batch that meets a lock or a rejected row is
 * rolled back and tried with fewer rows, until one row waits or is named. */
#include <inttypes.h>
#include <string.h>

#include "base/fault.h"
#include "base/hex.h"
#include "base/json_scan.h"
#include "engine/queue/outcome.h"
#include "engine/step/step_private.h"
#include "engine/undo/undo.h"
#include "store/legal_hold.h"
#include "store/mask.h"

enum { SHRINK_DIVISOR = 4 };

/* ---- skipped rows ---- */

/* The list, or NULL if the step cannot skip rows. No round of a rollback has that number. */
static struct dr_undo *skipped_list(const struct dr_step_run *run)
{
    if (run->slices.count == 0 || run->env->undo == NULL || run->lease->is_undo) {
        return NULL;
    }
    run->env->undo->round = INT32_MAX;
    run->env->undo->is_repeat_possible = true;
    return run->env->undo;
}

/* They are listed like the conflicts of a rollback, whose first round then drops them. Their
 * position is the number of the next frame, so a batch that is repeated lists nothing twice. */
static enum dr_code list_skipped(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_batch *b = run->env->batch;
    struct dr_undo *list = skipped_list(run);
    if (list == NULL || b->skipped_count == 0) {
        return DR_OK;
    }
    for (size_t i = 0; i < b->skipped_count; i++) {
        const struct dr_reject reject = {DR_REJECT_SKIPPED, b->skipped[i],
                                         "what its new value was computed from has changed since",
                                         NULL, NULL};
        dr_undo_list(list, dr_archive_frames(run->writer), run->spec.range.collection, &reject);
    }
    b->skipped_count = 0;
    return dr_undo_save(list, err);
}

static enum dr_code forget_skipped(struct dr_step_run *run, uint64_t from_frame, struct dr_err *err)
{
    struct dr_undo *list = skipped_list(run);
    return list == NULL ? DR_OK : dr_undo_resume(list, from_frame, err);
}

static void count_line(void *count, const json_t *line)
{
    *(uint64_t *)count += 1;
}

static enum dr_code note_skipped(struct dr_step_run *run, struct dr_err *err)
{
    uint64_t count = 0;
    const struct dr_undo *list = skipped_list(run);
    DR_TRY(list != NULL ? dr_undo_recall(list, count_line, &count, err) : DR_OK);
    const struct dr_lease *l = run->lease;
    return count == 0 ? DR_OK
                      : dr_queue_note_skipped(run->env->queue, l->op_id, l->step_id, count, err);
}

/* ---- where to go on ---- */

void dr_step_count_updated(struct dr_step_run *run, const struct dr_archive_reader *reader)
{
    struct dr_checkpoint *m = &run->lease->checkpoint;
    m->archive_frames = dr_archive_frame_count(reader);
    m->done = 0;
    for (uint64_t n = 0; n < m->archive_frames; n++) {
        const struct dr_archive_frame f = dr_archive_frame_at(reader, n);
        m->done += f.count - f.stayed;
    }
}

static enum dr_code ask_person(struct dr_step_run *run, uint64_t n, struct dr_tally *tally,
                               struct dr_err *err)
{
    enum dr_commit answer = DR_COMMIT_UNKNOWN;
    const struct dr_err doubt = *err;
    dr_err_clear(err);
    DR_TRY(dr_queue_ask_outcome(run->env->queue, run->lease, n, &answer, err));
    *tally = (struct dr_tally){.is_undone = answer == DR_COMMIT_NOT_DONE, .witnesses = 1};
    if (answer != DR_COMMIT_UNKNOWN) {
        return DR_OK;
    }
    const struct dr_lease *l = run->lease;
    return dr_fail(err, DR_CONFLICT,
                   "a batch is in doubt. List its rows with drover archive show %" PRId64
                   " --after %" PRId64 ".%" PRIu64 ".0.0 --limit %" PRIu64
                   ", and answer with drover quarantine retry %" PRId64
                   " --outcome committed or not-committed. %s",
                   l->op_id, l->step_id, n, run->env->batch->count, l->op_id, doubt.msg);
}

/* The number of frames up to the last committed one among the first `n`. */
static uint64_t skip_void(const struct dr_archive_reader *reader, uint64_t n)
{
    while (n > 0 && dr_archive_frame_at(reader, n - 1).stayed > 0) {
        n--;
    }
    return n;
}

static enum dr_code probe(struct dr_step_run *run, struct dr_tally *tally, struct dr_err *err)
{
    return dr_store_probe(run->env->session.store, &run->spec.range, run->env->batch, tally, err);
}

/* The batch before frame `n` serves as a control. If the application has rewritten most of it,
 * then it may also have given the rows of `n` their old or their new values. */
static enum dr_code check_control(struct dr_step_run *run, struct dr_archive_reader *reader,
                                  uint64_t n, bool *is_rewritten_out, struct dr_err *err)
{
    struct dr_tally rows = {0}, commit = {0};
    if ((n = skip_void(reader, n)) == 0) {
        return DR_OK;
    }
    DR_TRY(dr_step_load_frame(reader, n - 1, run->env->batch, err));
    for (int i = 0; i < 2; i++) {
        run->env->batch->is_proven = i == 1;
        const enum dr_code rc = probe(run, i == 1 ? &commit : &rows, err);
        DR_TRY(rc == DR_CONFLICT ? DR_OK : rc);
    }
    dr_err_clear(err);
    *is_rewritten_out = rows.conflicts > rows.witnesses && !commit.is_undone;
    return DR_OK;
}

/* Goes back to the last frame that is known to be committed. A failover may have lost several. */
static enum dr_code judge_frames(struct dr_step_run *run, struct dr_archive_reader *reader,
                                 struct dr_err *err)
{
    uint64_t upto = dr_archive_frame_count(reader);
    for (uint64_t n = upto; n-- > 0;) {
        const struct dr_archive_frame f = dr_archive_frame_at(reader, n);
        struct dr_tally tally = {0};
        if (f.stayed == f.count) {
            continue;
        }
        bool is_rewritten = false;
        DR_TRY(f.deleted > 0 ? DR_OK : check_control(run, reader, n, &is_rewritten, err));
        DR_TRY(dr_step_load_frame(reader, n, run->env->batch, err));
        run->env->batch->is_proven = f.deleted > 0;
        run->env->batch->is_suspect = is_rewritten;
        const enum dr_code rc = probe(run, &tally, err);
        DR_TRY(rc == DR_CONFLICT ? ask_person(run, n, &tally, err) : rc);
        while (tally.is_undone && upto > n) {
            DR_TRY(dr_archive_put_verdict(run->writer, --upto, DR_ARCHIVE_VOID, err));
            dr_archive_assume(reader, upto, DR_ARCHIVE_VOID);
        }
        if (!tally.is_undone && f.deleted == 0) {
            dr_archive_note_all(run->writer, n, DR_ARCHIVE_CERTAIN, DR_ARCHIVE_DELETED);
        }
        if (!tally.is_undone && tally.witnesses > 0) {
            break;
        }
    }
    return DR_OK;
}

static enum dr_code read_position(struct dr_step_run *run, struct dr_archive_reader *reader,
                                  struct dr_err *err)
{
    const uint64_t n = skip_void(reader, dr_archive_frame_count(reader));
    run->slices.at = run->cursor.len = 0;
    DR_TRY(forget_skipped(run, n, err));
    if (n == 0) {
        return DR_OK;
    }
    DR_TRY(dr_step_load_frame(reader, n - 1, run->env->batch, err));
    DR_AUTO(json) json_t *schema = json_loads(run->env->batch->schema, 0, NULL);
    const char *hex = dr_json_get_text(schema, "cursor");
    if (hex == NULL || strlen(hex) % 2 != 0 || strlen(hex) / 2 > DR_CURSOR_BYTES_MAX ||
        !dr_hex_read(hex, strlen(hex) / 2, run->cursor.data)) {
        return dr_fail(err, DR_CORRUPT, "frame %" PRIu64 " has no position", n - 1);
    }
    run->cursor.len = (uint32_t)(strlen(hex) / 2);
    run->slices.at = (uint64_t)dr_json_get_integer(schema, "slice");
    if (run->server == NULL) {
        run->server = dr_arena_strdup(run->arena, dr_json_get_string(schema, "server"));
    }
    return DR_OK;
}

enum dr_code dr_step_resume_update(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_archive_reader *reader = NULL;
    if (dr_archive_frames(run->writer) == 0) {
        if (skipped_list(run) != NULL) {
            run->slices.at = run->cursor.len = 0;
        }
        return forget_skipped(run, 0, err);
    }
    dr_relay_end(run);
    dr_step_keep_notes(run, DR_REMOTE_PATIENTLY);
    DR_TRY(dr_step_open_reader(run, &reader, err));
    enum dr_code rc = judge_frames(run, reader, err);
    if (rc == DR_OK) {
        dr_step_count_updated(run, reader);
        rc = read_position(run, reader, err);
    }
    dr_archive_read_close(reader);
    return rc;
}

/* ---- a batch ---- */

/* Before the commit. A server that has restarted or been replaced may have lost earlier batches. */
static enum dr_code secure_batch(void *arg, struct dr_err *err)
{
    struct dr_step_run *run = arg;
    struct dr_batch *b = run->env->batch;
    const struct dr_json_span id =
        dr_json_scan_member(dr_json_scan_value(b->schema, strlen(b->schema)), "server");
    DR_AUTO(str) struct dr_str cursor = {0};
    const char *server =
        id.len < 2 ? "" : dr_arena_printf(b->arena, "%.*s", (int)id.len - 2, id.at + 1);
    run->has_new_server = run->server != NULL && strcmp(run->server, server) != 0;
    if (run->server == NULL || run->has_new_server) {
        run->server = dr_arena_strdup(run->arena, server);
    }
    if (run->has_new_server) {
        return dr_fail(err, DR_STALE, "the server has changed");
    }
    if (!dr_remote_is_repository(&run->env->archive.repository)) {
        dr_relay_pass_on(run);
    }
    dr_str_add_hex(&cursor, b->after.data, b->is_end ? 0 : b->after.len);
    b->schema = dr_arena_printf(b->arena, "{\"slice\":%" PRIu64 ",\"cursor\":\"%s\",%s",
                                run->slices.at + b->is_end, dr_str_text(&cursor), b->schema + 1);
    DR_TRY(list_skipped(run, err));
    dr_remote_set_wait(run->writer, DR_REMOTE_BRIEFLY);
    enum dr_code rc = dr_step_archive_batch(run, b, err);
    dr_remote_set_wait(run->writer, DR_REMOTE_PATIENTLY);
    DR_TRY(rc);
    rc = run->env->still_mine(run->env->arg, err);
    dr_step_note_undone(run, &(struct dr_tally){.is_undone = rc != DR_OK});
    return rc == DR_OK ? dr_fault_pass("erase.before", err) : rc;
}

static uint64_t at_most(uint64_t items, uint64_t limit)
{
    return limit > 0 && limit < items ? limit : items;
}

static enum dr_code take_batch(struct dr_step_run *run, struct dr_budget *budget,
                               struct dr_step_report *report, struct dr_err *err)
{
    struct dr_batch *b = run->env->batch;
    const uint64_t wanted = budget->items_max;
    const uint64_t bytes = at_most(budget->bytes_max, DR_UPDATE_BYTES_MAX / 2);
    budget->items_max = at_most(at_most(wanted, run->items_max), bytes / (run->item_bytes + 1) + 1);
    budget->is_last = dr_relay_is_last(run, budget, 0);
    struct dr_take take = {.budget = budget,
                           .from = &run->cursor,
                           .before_commit = secure_batch,
                           .arg = run,
                           .batch = b};
    run->take = &take;
    const enum dr_code rc = dr_relay_take(run, &take, err);
    run->take = NULL;
    DR_TRY(rc);
    DR_TRY(list_skipped(run, err)); /* of a batch that had no other rows */
    if (take.count > 0) {
        dr_fault_point("erase.after");
        run->lease->checkpoint.done += take.count;
        dr_step_note_outcomes(run, take.count);
        run->item_bytes = b->bytes / take.count;
    }
    run->items_max = run->items_max < wanted ? 2 * run->items_max : 0;
    report->items = report->read = take.count;
    report->bytes = b->bytes;
    report->is_full = take.is_full && budget->items_max == wanted;
    return DR_OK;
}

/* When max_items is used up. */
static enum dr_code look_for_more(struct dr_step_run *run, struct dr_budget *budget,
                                  struct dr_err *err)
{
    budget->items_max = 1;
    DR_TRY(dr_store_scan(run->env->session.store, &run->spec.range, budget, &run->cursor,
                         run->env->batch, err));
    return run->env->batch->count == 0
               ? DR_OK
               : dr_fail(err, DR_BRAKED, "%s: rows are left, but none may be updated now",
                         run->spec.range.collection);
}

static enum dr_code advance(struct dr_step_run *run, struct dr_budget budget,
                            struct dr_step_report *report, struct dr_err *err)
{
    const struct dr_batch *b = run->env->batch;
    budget.with_values = run->has_new_server = false;
    DR_TRY(dr_store_guard_legal(run->env->session.store, err));
    DR_TRY(dr_step_enter_slice(run, err));
    const enum dr_code rc = budget.items_max == 0 ? look_for_more(run, &budget, err)
                                                  : take_batch(run, &budget, report, err);
    if (run->has_new_server || (rc == DR_BUSY && budget.items_max > 1 && !run->has_open_frame)) {
        dr_err_clear(err);
        run->items_max = (budget.items_max + SHRINK_DIVISOR - 1) / SHRINK_DIVISOR;
        return run->has_new_server ? dr_step_resume_update(run, err) : DR_OK;
    }
    DR_TRY(rc);
    run->cursor = b->after;
    run->cursor.len = b->is_end ? 0 : b->after.len;
    run->slices.at += b->is_end;
    return DR_OK;
}

static bool is_over(const struct dr_step_run *run)
{
    return run->slices.at > 0 && run->slices.at >= run->slices.count;
}

static enum dr_code batch_update(struct dr_step_run *run, const struct dr_budget *budget,
                                 struct dr_step_report *report, struct dr_err *err)
{
    DR_TRY(is_over(run) ? DR_OK : advance(run, *budget, report, err));
    report->is_done = is_over(run);
    if (report->is_done) {
        DR_TRY(note_skipped(run, err));
        dr_step_seal(run);
    }
    return DR_OK;
}

const struct step_ops dr_step_ops_update = {.name = "update", .batch = batch_update};
