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

constexpr int SHRINK_DIVISOR = 4;

/* ---- skipped rows ---- */

/* Returns the list of skipped rows, or NULL if the step cannot skip any. The list is that of a
 * rollback's conflicts, env->undo. This gives it a round number that no rollback has. */
static struct dr_undo *prepare_skipped_list(const struct dr_step_run *run)
{
    struct dr_undo *list = run->env->undo;
    if (run->slices.count == 0 || list == nullptr || run->lease->is_undo) {
        return nullptr;
    }
    list->round = INT32_MAX;
    list->is_repeat_possible = true;
    return list;
}

/* Moves the batch's skipped rows to the list, and saves it. The first round of a rollback drops
 * them. Their position is the number of the next frame, so a repeated batch lists nothing twice. */
static enum dr_code save_skipped(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_batch *b = run->env->batch;
    struct dr_undo *list = prepare_skipped_list(run);
    if (list == nullptr || b->skipped_count == 0) {
        return DR_OK;
    }
    for (size_t i = 0; i < b->skipped_count; i++) {
        const struct dr_reject reject = {
            .cause = DR_REJECT_SKIPPED,
            .key = b->skipped[i],
            .reason = "what its new value was computed from has changed since",
        };
        dr_undo_list(list, dr_archive_frames(run->writer), run->spec.range.collection, &reject);
    }
    b->skipped_count = 0;
    return dr_undo_save(list, err);
}

/* Takes out of the saved list what the batches from that frame on have skipped, and all lines of
 * other rounds, such as the conflicts of an earlier rollback. */
static enum dr_code forget_skipped(struct dr_step_run *run, uint64_t from_frame, struct dr_err *err)
{
    struct dr_undo *list = prepare_skipped_list(run);
    if (list == nullptr) {
        return DR_OK;
    }
    return dr_undo_resume(list, from_frame, err);
}

static void count_line(void *count, const json_t *line)
{
    *(uint64_t *)count += 1;
}

/* Records in the queue how many rows the whole step has skipped, if any. */
static enum dr_code record_skipped_count(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_undo *list = prepare_skipped_list(run);
    if (list == nullptr) {
        return DR_OK;
    }
    uint64_t count = 0;
    DR_TRY(dr_undo_recall(list, count_line, &count, err));
    if (count == 0) {
        return DR_OK;
    }
    const struct dr_lease *lease = run->lease;
    return dr_queue_note_skipped(run->env->queue, lease->op_id, lease->step_id, count, err);
}

/* ---- where to go on ---- */

void dr_step_count_updated(struct dr_step_run *run, const struct dr_archive_reader *reader)
{
    struct dr_checkpoint *checkpoint = &run->lease->checkpoint;
    checkpoint->archive_frames = dr_archive_frame_count(reader);
    checkpoint->done = 0;
    for (uint64_t n = 0; n < checkpoint->archive_frames; n++) {
        const struct dr_archive_frame frame = dr_archive_frame_at(reader, n);
        checkpoint->done += frame.count - frame.stayed;
    }
}

/* For frame `n`, which is in the batch, and whose probe has left its doubt in `err`. Replaces
 * *tally by the operator's answer. Without one, it records the question in the queue, and fails
 * with DR_CONFLICT. */
static enum dr_code ask_operator(struct dr_step_run *run, uint64_t n, struct dr_tally *tally,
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
    const struct dr_lease *lease = run->lease;
    return dr_fail_from(
        err, DR_CONFLICT, &doubt,
        "a batch is in doubt. List its rows with drover archive show %" PRId64 " --after %" PRId64
        ".%" PRIu64 ".0.0 --limit %" PRIu64 ", and answer with drover quarantine retry %" PRId64
        " --outcome committed or not-committed. %s",
        lease->op_id, lease->step_id, n, run->env->batch->count, lease->op_id, doubt.msg);
}

/* The number of frames up to the last committed one among the first `n`. */
static uint64_t trim_void_frames(const struct dr_archive_reader *reader, uint64_t n)
{
    while (n > 0 && dr_archive_frame_at(reader, n - 1).stayed > 0) {
        n--;
    }
    return n;
}

/* Asks the store whether the frame in the batch is committed. DR_CONFLICT if it cannot tell. */
static enum dr_code probe(struct dr_step_run *run, struct dr_tally *tally, struct dr_err *err)
{
    return dr_store_probe(run->env->session.store, &run->spec.range, run->env->batch, tally, err);
}

/* The same, but doubt is not a failure. Its message still goes to `err`. */
static enum dr_code probe_allowing_doubt(struct dr_step_run *run, struct dr_tally *tally,
                                         struct dr_err *err)
{
    const enum dr_code rc = probe(run, tally, err);
    return rc == DR_CONFLICT ? DR_OK : rc;
}

/* The batch before frame `n` serves as a control. If the application has rewritten most of it,
 * then it may also have given the rows of `n` their old or their new values. Overwrites the batch.
 */
static enum dr_code check_control(struct dr_step_run *run, struct dr_archive_reader *reader,
                                  uint64_t n, bool *is_rewritten_out, struct dr_err *err)
{
    const uint64_t frames_before = trim_void_frames(reader, n);
    if (frames_before == 0) {
        return DR_OK;
    }
    struct dr_batch *control = run->env->batch;
    DR_TRY(dr_step_load_frame(reader, frames_before - 1, control, err));

    /* The first probe counts the rows that still have their new values. The second tells a rewrite
     * from a commit that the server has lost. */
    struct dr_tally rows = {};
    control->is_proven = false;
    DR_TRY(probe_allowing_doubt(run, &rows, err));
    struct dr_tally commit = {};
    control->is_proven = true;
    DR_TRY(probe_allowing_doubt(run, &commit, err));

    dr_err_clear(err);
    *is_rewritten_out = rows.conflicts > rows.witnesses && !commit.is_undone;
    return DR_OK;
}

/* Finds out whether frame `n` is committed: from the store, or else from the operator. Overwrites
 * the batch. May record a question in the queue, and then fails with DR_CONFLICT. */
static enum dr_code find_outcome(struct dr_step_run *run, struct dr_archive_reader *reader,
                                 uint64_t n, bool is_acknowledged, struct dr_tally *tally,
                                 struct dr_err *err)
{
    bool is_rewritten = false;
    if (!is_acknowledged) {
        DR_TRY(check_control(run, reader, n, &is_rewritten, err));
    }
    DR_TRY(dr_step_load_frame(reader, n, run->env->batch, err));
    run->env->batch->is_proven = is_acknowledged;
    run->env->batch->is_suspect = is_rewritten;
    const enum dr_code rc = probe(run, tally, err);
    if (rc == DR_CONFLICT) {
        return ask_operator(run, n, tally, err);
    }
    return rc;
}

/* Marks those frames as uncommitted, the last one first, in the archive and in the open reader. */
static enum dr_code void_frames(struct dr_step_run *run, struct dr_archive_reader *reader,
                                uint64_t from, uint64_t upto, struct dr_err *err)
{
    for (uint64_t end = upto; end > from; end--) {
        const uint64_t n = end - 1;
        DR_TRY(dr_archive_put_verdict(run->writer, n, DR_ARCHIVE_VOID, err));
        dr_archive_assume(reader, n, DR_ARCHIVE_VOID);
    }
    return DR_OK;
}

/* Goes back to the last frame that is known to be committed, and writes each outcome to the
 * archive. A failover may have lost several. All frames after an uncommitted one are void too. */
static enum dr_code judge_frames(struct dr_step_run *run, struct dr_archive_reader *reader,
                                 struct dr_err *err)
{
    const uint64_t count = dr_archive_frame_count(reader);
    uint64_t void_from = count;
    for (uint64_t end = count; end > 0; end--) {
        const uint64_t n = end - 1;
        const struct dr_archive_frame frame = dr_archive_frame_at(reader, n);
        if (frame.stayed == frame.count) {
            continue; /* known to be uncommitted */
        }
        const bool is_acknowledged = frame.deleted > 0; /* the archive's word for "updated" too */
        struct dr_tally tally = {};
        DR_TRY(find_outcome(run, reader, n, is_acknowledged, &tally, err));
        if (tally.is_undone) {
            DR_TRY(void_frames(run, reader, n, void_from, err));
            void_from = n;
            continue;
        }
        if (!is_acknowledged) {
            dr_archive_note_all(run->writer, n, DR_ARCHIVE_CERTAIN, DR_ARCHIVE_DELETED);
        }
        if (tally.witnesses > 0) {
            break; /* something shows this commit, so the earlier ones stand too */
        }
    }
    return DR_OK;
}

static void rewind_position(struct dr_step_run *run)
{
    run->slices.at = 0;
    run->cursor.len = 0;
}

/* Returns false if `hex` is NULL or is not a cursor. */
static bool parse_cursor(const char *hex, struct dr_cursor *out)
{
    if (hex == nullptr) {
        return false;
    }
    const size_t digits = strlen(hex);
    const size_t bytes = digits / 2;
    if (digits % 2 != 0 || bytes > DR_CURSOR_BYTES_MAX) {
        return false;
    }
    const bool is_valid = dr_hex_read(hex, bytes, out->data);
    if (is_valid) {
        out->len = (uint32_t)bytes;
    }
    return is_valid;
}

/* Sets the run's slice and cursor from the last committed frame, and its server if that is not
 * known yet. Drops from the saved list the rows that later batches have skipped, and all lines of
 * earlier rollbacks. Overwrites the batch. */
static enum dr_code read_position(struct dr_step_run *run, struct dr_archive_reader *reader,
                                  struct dr_err *err)
{
    const uint64_t frames = trim_void_frames(reader, dr_archive_frame_count(reader));
    rewind_position(run);
    DR_TRY(forget_skipped(run, frames, err));
    if (frames == 0) {
        return DR_OK;
    }
    const uint64_t last = frames - 1;
    DR_TRY(dr_step_load_frame(reader, last, run->env->batch, err));
    DR_AUTO(json) json_t *schema = json_loads(run->env->batch->schema, 0, nullptr);
    const bool has_cursor = parse_cursor(dr_json_get_text(schema, "cursor"), &run->cursor);
    if (!has_cursor) {
        return dr_fail(err, DR_CORRUPT, "frame %" PRIu64 " has no position", last);
    }
    run->slices.at = (uint64_t)dr_json_get_integer(schema, "slice");
    if (run->server == nullptr) {
        run->server = dr_arena_strdup(run->arena, dr_json_get_string(schema, "server"));
    }
    return DR_OK;
}

enum dr_code dr_step_resume_update(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_archive_reader *reader = nullptr;
    if (dr_archive_frames(run->writer) == 0) {
        const struct dr_undo *skipped = prepare_skipped_list(run);
        if (skipped != nullptr) {
            rewind_position(run); /* so that the rows which it forgets are listed again */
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

/* The id of the server's run from a batch's schema, in the batch's arena; or "". */
static const char *server_of(const struct dr_batch *b)
{
    const struct dr_json_span schema = dr_json_scan_value(b->schema, strlen(b->schema));
    const struct dr_json_span quoted = dr_json_scan_member(schema, "server");
    if (quoted.len < 2) {
        return "";
    }
    return dr_arena_printf(b->arena, "%.*s", (int)quoted.len - 2, quoted.at + 1);
}

/* Sets run->server and run->has_new_server from the batch. DR_STALE if the server has restarted or
 * been replaced, because it may have lost earlier batches. */
static enum dr_code check_server(struct dr_step_run *run, struct dr_err *err)
{
    const char *server = server_of(run->env->batch);
    run->has_new_server = run->server != nullptr && strcmp(run->server, server) != 0;
    if (run->server == nullptr || run->has_new_server) {
        run->server = dr_arena_strdup(run->arena, server);
    }
    if (run->has_new_server) {
        return dr_fail(err, DR_STALE, "the server has changed");
    }
    return DR_OK;
}

/* Puts the position after the batch at the start of its schema, for read_position. */
static void add_position(const struct dr_step_run *run, struct dr_batch *b)
{
    uint64_t slice = run->slices.at;
    DR_AUTO(str) struct dr_str cursor = {};
    if (b->is_end) {
        slice++;
    } else {
        dr_str_add_hex(&cursor, b->after.data, b->after.len);
    }
    const char *members = b->schema + strlen("{");
    b->schema = dr_arena_printf(b->arena, "{\"slice\":%" PRIu64 ",\"cursor\":\"%s\",%s", slice,
                                dr_str_text(&cursor), members);
}

/* As dr_take.before_commit: the rows are updated and locked. Saves the skipped rows, archives the
 * batch as an open frame, and checks the lease. It may also begin the take of the next batch. After
 * a failure the store rolls back. */
static enum dr_code archive_before_commit(void *arg, struct dr_err *err)
{
    struct dr_step_run *run = arg;
    struct dr_batch *b = run->env->batch;
    DR_TRY(check_server(run, err));
    if (!dr_remote_is_repository(&run->env->archive.repository)) {
        dr_relay_pass_on(run);
    }
    add_position(run, b);
    DR_TRY(save_skipped(run, err));

    dr_remote_set_wait(run->writer, DR_REMOTE_BRIEFLY); /* no lock should wait long for a bucket */
    const enum dr_code archived = dr_step_archive_batch(run, b, err);
    dr_remote_set_wait(run->writer, DR_REMOTE_PATIENTLY);
    DR_TRY(archived);

    const enum dr_code rc = run->env->still_mine(run->env->arg, err);
    if (rc != DR_OK) {
        dr_step_note_undone(run, &(struct dr_tally){.is_undone = true});
        return rc;
    }
    return dr_fault_pass("erase.before", err);
}

/* A limit of 0 is none. */
static uint64_t at_most(uint64_t items, uint64_t limit)
{
    const bool is_cut = limit > 0 && limit < items;
    return is_cut ? limit : items;
}

/* The budget's rows, but fewer after an obstacle, or if the last batch's rows were large. */
static uint64_t choose_batch_items(const struct dr_step_run *run, const struct dr_budget *budget)
{
    const uint64_t bytes = at_most(budget->bytes_max, DR_UPDATE_BYTES_MAX / 2);
    const uint64_t items_that_fit = bytes / (run->item_bytes + 1) + 1;
    const uint64_t items = at_most(budget->items_max, run->items_max);
    return at_most(items, items_that_fit);
}

/* Updates, archives and commits the batch after the cursor, and counts it in the checkpoint and the
 * report. Leaves the size that it tried in budget->items_max, also after a failure. */
static enum dr_code take_batch(struct dr_step_run *run, struct dr_budget *budget,
                               struct dr_step_report *report, struct dr_err *err)
{
    struct dr_batch *b = run->env->batch;
    const uint64_t wanted = budget->items_max;
    budget->items_max = choose_batch_items(run, budget);
    budget->is_last = dr_relay_is_last(run, budget, 0);
    struct dr_take take = {.budget = budget,
                           .from = &run->cursor,
                           .before_commit = archive_before_commit,
                           .arg = run,
                           .batch = b};
    run->take = &take;
    const enum dr_code rc = dr_relay_take(run, &take, err);
    run->take = nullptr;
    DR_TRY(rc);
    DR_TRY(save_skipped(run, err)); /* of a batch that had no other rows */
    if (take.count > 0) {
        dr_fault_point("erase.after");
        run->lease->checkpoint.done += take.count;
        dr_step_note_outcomes(run, take.count);
        run->item_bytes = b->bytes / take.count;
    }
    /* After an obstacle the batches double, until the limit is not needed any more. */
    if (run->items_max < wanted) {
        run->items_max *= 2;
    } else {
        run->items_max = 0;
    }
    report->items = take.count;
    report->read = take.count;
    report->bytes = b->bytes;
    report->is_full = take.is_full && budget->items_max == wanted;
    return DR_OK;
}

/* For a step whose max_items is used up: reads one row into the batch, and changes none. DR_BRAKED
 * if there is one. Sets budget->items_max to 1. */
static enum dr_code look_for_more(struct dr_step_run *run, struct dr_budget *budget,
                                  struct dr_err *err)
{
    budget->items_max = 1;
    DR_TRY(dr_store_scan(run->env->session.store, &run->spec.range, budget, &run->cursor,
                         run->env->batch, err));
    if (run->env->batch->count > 0) {
        return dr_fail(err, DR_BRAKED, "%s: rows are left, but none may be updated now",
                       run->spec.range.collection);
    }
    return DR_OK;
}

/* Does one batch, and moves the run's slice and cursor past it. If the batch meets a lock or a
 * rejected row, it only lowers run->items_max for the next call. On a new server it also goes back
 * to the last batch that is committed there. */
static enum dr_code advance(struct dr_step_run *run, struct dr_budget budget,
                            struct dr_step_report *report, struct dr_err *err)
{
    budget.with_values = false;
    run->has_new_server = false;
    DR_TRY(dr_store_guard_legal(run->env->session.store, err));
    DR_TRY(dr_step_enter_slice(run, err));

    enum dr_code rc = DR_OK;
    if (budget.items_max == 0) {
        rc = look_for_more(run, &budget, err);
    } else {
        rc = take_batch(run, &budget, report, err);
    }
    const bool may_pass_with_fewer = rc == DR_BUSY && budget.items_max > 1 && !run->has_open_frame;
    if (may_pass_with_fewer || run->has_new_server) {
        dr_err_clear(err);
        run->items_max = (budget.items_max + SHRINK_DIVISOR - 1) / SHRINK_DIVISOR;
        if (run->has_new_server) {
            return dr_step_resume_update(run, err);
        }
        return DR_OK;
    }
    DR_TRY(rc);

    const struct dr_batch *b = run->env->batch;
    run->cursor = b->after;
    if (b->is_end) {
        run->cursor.len = 0;
        run->slices.at++;
    }
    return DR_OK;
}

/* A range without slices has a count of 0, and ends like one slice. */
static bool is_over(const struct dr_step_run *run)
{
    return run->slices.at > 0 && run->slices.at >= run->slices.count;
}

static enum dr_code batch_update(struct dr_step_run *run, const struct dr_budget *budget,
                                 struct dr_step_report *report, struct dr_err *err)
{
    if (!is_over(run)) {
        DR_TRY(advance(run, *budget, report, err));
    }
    report->is_done = is_over(run);
    if (report->is_done) {
        DR_TRY(record_skipped_count(run, err));
        dr_step_seal(run);
    }
    return DR_OK;
}

const struct step_ops dr_step_ops_update = {.name = "update", .batch = batch_update};
