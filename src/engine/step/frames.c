/* SPDX-License-Identifier: Apache-2.0 */
/* Writes batches to the step's archive segment as frames, and reads them back. Runs on the step's
 * thread.
 *
 * A frame is written before its deletion commits, so it does not prove that its items were deleted.
 * Each frame therefore gets a note with its outcome. After a crash, the frames beyond the
 * checkpoint are resolved by probing the store: items that are gone count as erased, and the others
 * are read again. A probe cannot tell who deleted an item; verdict.c narrows that down for SQL. */
#include <inttypes.h>
#include <string.h>

#include "archive/writer/writer.h"
#include "base/fault.h"
#include "base/json_build.h"
#include "engine/step/step_private.h"
#include "engine/step/verdict.h"
#include "obs/log.h"

constexpr size_t URL_BYTES = 1024;
constexpr size_t COMMAND_BYTES_MAX = 16 * 1024;

static bool deletes_in_transactions(const struct dr_step_run *run)
{
    return (dr_store_can(run->env->session.store) & DR_CAN_WITNESS) != 0 &&
           run->spec.range.mask == nullptr && run->spec.range.partition == nullptr;
}

/* Where the items come from; dr_free it. For an operation without a uid, this is exactly the text
 * that its segments of format 1 begin with. */
static char *make_context(const struct dr_step_run *run)
{
    char url[URL_BYTES];
    const struct dr_lease *l = run->lease;
    DR_AUTO(json)
    json_t *j = json_pack("{s:s*, s:s, s:s, s:i}", "store",
                          l->has_new_url ? nullptr : dr_url_redact(l->store_url, url, sizeof url),
                          "collection", run->spec.range.collection, "node", run->spec.range.node,
                          "codec", 1);
    if (l->op_uid[0] != '\0' && strlen(l->query) <= COMMAND_BYTES_MAX) {
        dr_json_put(&j, "command", json_string(l->query));
    }
    if (l->op_uid[0] != '\0' && deletes_in_transactions(run)) {
        dr_json_put(&j, "verdicts", json_true());
    }
    return dr_json_text(j);
}

static struct dr_archive_known known_of(const struct dr_step_run *run, const char *context)
{
    const struct dr_checkpoint *m = &run->lease->checkpoint;
    return (struct dr_archive_known){
        .frames = m->archive_frames, .bytes = m->archive_bytes, .context = context};
}

enum dr_code dr_step_open_reader(const struct dr_step_run *run, struct dr_archive_reader **out,
                                 struct dr_err *err)
{
    DR_AUTO(free) char *context = make_context(run);
    const struct dr_archive_known known = known_of(run, context);
    if (context == nullptr) {
        return dr_fail_text(err);
    }
    return dr_archive_read_open(&run->env->archive, &known, out, err);
}

enum dr_code dr_step_load_items(struct dr_archive_reader *reader, uint64_t n,
                                const struct dr_chosen_frame *chosen, struct dr_batch *batch,
                                struct dr_err *err)
{
    const struct dr_archive_item *item = nullptr;
    uint64_t count = 0;
    dr_batch_reset(batch);
    DR_TRY(dr_archive_read(reader, n, &item, &count, err));
    for (uint64_t i = 0; i < count; i++) {
        if (item[i].outcome != DR_ARCHIVE_STAYED && !dr_step_is_part(reader) &&
            (chosen == nullptr || dr_choice_has_item(chosen, i))) {
            DR_TRY(dr_batch_add(batch, item[i].key, item[i].key_len, item[i].value,
                                item[i].value_len, err));
            batch->item[batch->count - 1].number = (uint32_t)i;
        }
    }
    if (dr_archive_schema(reader) != nullptr) {
        batch->schema = dr_arena_strdup(batch->arena, dr_archive_schema(reader));
    }
    return DR_OK;
}

enum dr_code dr_step_load_frame(struct dr_archive_reader *reader, uint64_t n,
                                struct dr_batch *batch, struct dr_err *err)
{
    return dr_step_load_items(reader, n, nullptr, batch, err);
}

/* Fills run->items. An item's outcome is what has_stayed says. */
static void list_items(struct dr_step_run *run, const struct dr_batch *b)
{
    if (b->count > run->items_room) {
        run->items = dr_realloc(run->items, dr_array_bytes((size_t)b->count, sizeof *run->items));
        run->items_room = b->count;
    }
    for (uint64_t i = 0; i < b->count; i++) {
        run->items[i] = (struct dr_archive_item){
            .key = b->item[i].key,
            .value = b->item[i].value,
            .key_len = b->item[i].key_len,
            .value_len = b->item[i].value_len,
            .outcome = b->item[i].has_stayed ? DR_ARCHIVE_STAYED : DR_ARCHIVE_DELETED};
    }
}

void dr_step_note_frame(struct dr_step_run *run, const struct dr_batch *b, uint64_t n,
                        enum dr_archive_certainty certainty, uint64_t gone)
{
    uint64_t stayed = 0;
    if (gone == b->count) {
        dr_archive_note_all(run->writer, n, certainty, DR_ARCHIVE_DELETED);
        return;
    }
    for (uint64_t i = 0; i < b->count; i++) {
        stayed += b->item[i].has_stayed;
    }
    if (gone + stayed == b->count) {
        list_items(run, b);
        dr_archive_note(run->writer, n, certainty, run->items, b->count);
    }
}

struct probing {
    struct dr_step_run *run;
    struct dr_archive_reader *reader;
};

static enum dr_code probe_frame(void *arg, uint64_t n, struct dr_tally *tally, struct dr_err *err)
{
    const struct probing *p = arg;
    const struct dr_step_env *env = p->run->env;
    DR_TRY(dr_step_load_frame(p->reader, n, env->batch, err));
    if (p->run->writer != nullptr) {
        DR_TRY(dr_step_erase_orphans(env->session.store, &p->run->spec.range, env->batch, err));
    }
    const struct dr_range range = dr_step_frame_range(p->run);
    return env->batch->count > 0
               ? dr_store_probe(env->session.store, &range, env->batch, tally, err)
               : DR_OK;
}

enum dr_code dr_step_judge_range(struct dr_step_run *run, struct dr_archive_reader *reader,
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *context = json_loads(dr_archive_context(reader), 0, nullptr);
    const bool has_verdicts = dr_json_get_flag(context, "verdicts");
    struct probing p = {run, reader};
    const struct dr_step_doubt doubt = {run->env,    run->lease, reader,        run->writer,
                                        probe_frame, &p,         run->is_update};
    return has_verdicts || run->is_update ? dr_step_judge_frames(&doubt, err) : DR_OK;
}

enum dr_code dr_step_note_partial(struct dr_step_run *run, enum dr_remote_wait wait,
                                  struct dr_err *err)
{
    if (run->frame.is_partial) {
        return DR_OK;
    }
    dr_remote_set_wait(run->writer, wait);
    const enum dr_code rc =
        dr_archive_put_verdict(run->writer, run->frame.number, DR_ARCHIVE_UNDECIDABLE, err);
    dr_remote_set_wait(run->writer, DR_REMOTE_PATIENTLY);
    run->frame.is_partial = rc == DR_OK;
    return rc;
}

/* The count comes from the store even if the archive has outcomes, since a partial rollback may
 * have put the items back. It proves nothing: a delete may land late, and a failover may undo one.
 */
enum dr_code dr_step_resolve_frame(struct dr_step_run *run, struct dr_archive_reader *reader,
                                   uint64_t n, struct dr_err *err)
{
    struct dr_checkpoint *m = &run->lease->checkpoint;
    struct dr_batch *batch = run->env->batch;
    struct dr_tally tally = {};
    const struct dr_archive_frame frame = dr_archive_frame_at(reader, n);
    enum dr_code rc = probe_frame(&(struct probing){run, reader}, n, &tally, err);
    if (rc == DR_OK && run->move != nullptr) {
        rc = dr_move_settle(run, reader, n, &tally, err);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "finding out what frame %" PRIu64 " of step %" PRId64 " has deleted", n,
                run->lease->step_id);
        return rc;
    }
    if (run->writer != nullptr && frame.deleted + frame.stayed == 0) {
        DR_TRY(tally.same > 0 ? dr_survivors_keep(run, err) : DR_OK);
        dr_step_note_frame(run, run->env->batch, n, DR_ARCHIVE_PROBABLE, tally.absent);
    } else if (run->writer != nullptr && 2 * tally.absent < batch->count) {
        /* Most items are back, so readers must expect them again. The outcomes stay as they are. */
        dr_archive_note_all(run->writer, n, DR_ARCHIVE_PROBABLE, DR_ARCHIVE_STAYED);
    }
    m->done += tally.absent;
    m->archive_frames = n + 1;
    if (m->archive_bytes < frame.offset + frame.bytes) {
        m->archive_bytes = frame.offset + frame.bytes;
    }
    return DR_OK;
}

enum dr_code dr_step_resolve_open_frames(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_checkpoint *m = &run->lease->checkpoint;
    struct dr_archive_reader *reader = nullptr;
    enum dr_code rc =
        m->archive_frames < dr_archive_frames(run->writer) || dr_archive_ended_in_doubt(run->writer)
            ? dr_step_open_reader(run, &reader, err)
            : DR_OK;
    if (rc == DR_OK && reader != nullptr) {
        rc = dr_step_judge_range(run, reader, err);
    }
    while (rc == DR_OK && reader != nullptr && m->archive_frames < dr_archive_frame_count(reader)) {
        rc = dr_step_resolve_frame(run, reader, m->archive_frames, err);
    }
    dr_archive_read_close(reader);
    run->has_open_frame = rc != DR_OK;
    return rc;
}

/* A purge does not go on while a part of its undo is lost. */
enum dr_code dr_step_open_writer(struct dr_step_run *run, struct dr_err *err)
{
    DR_AUTO(free) char *context = make_context(run);
    const struct dr_archive_known known = known_of(run, context);
    if (context == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(
        dr_archive_open(&run->env->archive, &known, DR_ARCHIVE_REFUSE_DAMAGE, &run->writer, err));
    if (run->partition != nullptr) {
        return DR_OK;
    }
    /* Even a first holder may find frames, if the queue has come back from a backup. */
    enum dr_code rc =
        run->is_update ? dr_step_resume_update(run, err) : dr_step_resolve_open_frames(run, err);
    if (run->lease->checkpoint.archive_frames >
        known.frames) { /* the worker saves that mark next */
        dr_step_keep_notes(run, DR_REMOTE_PATIENTLY);
    }
    if (run->lease->token > 1) {
        dr_fault_point("worker.probed");
    }
    return rc;
}

enum dr_code dr_step_archive_batch(struct dr_step_run *run, const struct dr_batch *b,
                                   struct dr_err *err)
{
    list_items(run, b);
    run->has_open_frame = true;
    run->frame = (struct open_frame){.number = dr_archive_frames(run->writer)};
    enum dr_code rc = dr_archive_put(run->writer, b->schema, run->items, b->count, err);
    run->frame.upto = dr_archive_length(run->writer);
    return rc == DR_OK ? dr_fault_pass("erase.archived", err) : rc;
}

void dr_step_keep_notes(struct dr_step_run *run, enum dr_remote_wait wait)
{
    dr_remote_set_wait(run->writer, wait);
    const enum dr_code ignored = dr_remote_flush(run->writer, nullptr); /* the next put fails too */
    (void)ignored;
    dr_remote_set_wait(run->writer, DR_REMOTE_PATIENTLY);
}

void dr_step_close_frames(struct dr_step_run *run, bool has_undeleted)
{
    struct dr_checkpoint *m = &run->lease->checkpoint;
    m->archive_frames = run->frame.number + 1;
    m->archive_bytes = run->frame.upto;
    run->has_open_frame = false;
    if (has_undeleted) {
        dr_step_keep_notes(run, DR_REMOTE_PATIENTLY);
    }
}

void dr_step_note_outcomes(struct dr_step_run *run, uint64_t erased)
{
    dr_step_note_frame(run, run->env->batch, run->frame.number, DR_ARCHIVE_CERTAIN, erased);
    dr_step_close_frames(run, erased < run->env->batch->count);
}

void dr_step_note_undone(struct dr_step_run *run, const struct dr_tally *tally)
{
    if (tally->is_undone && run->spec.with_archive) {
        dr_archive_note_all(run->writer, run->frame.number, DR_ARCHIVE_CERTAIN, DR_ARCHIVE_STAYED);
        dr_step_keep_notes(run, DR_REMOTE_BRIEFLY);
    }
}

void dr_step_seal(struct dr_step_run *run)
{
    dr_archive_seal(run->writer);
    const uint64_t bytes =
        dr_archive_length(run->writer); /* it counts frames that were sent ahead */
    if (dr_archive_frames(run->writer) > 0 &&
        dr_remote_await(run->writer, bytes, nullptr) == DR_OK) {
        run->lease->checkpoint.archive_bytes = bytes;
    }
}
