/* SPDX-License-Identifier: Apache-2.0 */
/* Erases a range, one batch at a time, in the order that loses nothing:
 *
 *   layout still fits -> read -> archive + fsync -> still mine -> erase -> mark
 *
 * Rows that changed between reading and erasing are left for the next pass over the range; pass.c
 * decides when the passes end. */
#include <inttypes.h>
#include <string.h>

#include "base/fault.h"
#include "engine/step/step_private.h"
#include "obs/log.h"

enum { ZSTD_LEVEL = 1, CONTEXT_BYTES = 1024, OUTCOME_WAIT_MS_MAX = 10 * 60 * 1000 };

/* Where the archive's items come from, for whoever finds the file without the queue. */
static enum dr_code make_context(const struct dr_step_run *run, char **out, struct dr_err *err)
{
    char url[CONTEXT_BYTES];
    json_t *j = json_pack("{s:s, s:s, s:s, s:i}", "store",
                          dr_url_redact(run->lease->store_url, url, sizeof url), "collection",
                          run->spec.range.collection, "node", run->spec.range.node, "codec", 1);
    *out = j == NULL ? NULL : dr_json_text(j);
    json_decref(j);
    return *out == NULL ? dr_fail_nomem(err) : DR_OK;
}

/* One frame that the queue has not recorded: it was archived, and then erased or not. */
enum dr_code dr_step_resolve_frame(struct dr_step_run *run, struct dr_archive_reader *reader,
                                   uint64_t n, struct dr_err *err)
{
    struct dr_progress_mark *m = &run->lease->mark;
    const struct dr_archive_item *item = NULL;
    struct dr_tally tally = {0};
    uint64_t count = 0;
    struct dr_batch *batch = run->env->batch;
    enum dr_code rc = dr_archive_read(reader, n, &item, &count, err);
    if (rc == DR_OK) {
        rc = dr_step_batch_from_frame(batch, item, count, err);
    }
    if (rc == DR_OK) {
        rc = dr_store_probe(run->env->session.store, &run->spec.range, batch, &tally, err);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "finding out what frame %" PRIu64 " of step %" PRId64 " has erased", n,
                run->lease->step_id);
        return rc;
    }
    struct dr_archive_frame frame = dr_archive_frame_at(reader, n);
    m->done += tally.absent;
    m->archive_frames = n + 1;
    m->archive_bytes = frame.offset + frame.bytes;
    return DR_OK;
}

static enum dr_code resolve_open_frames(struct dr_step_run *run, struct dr_err *err)
{
    char path[4096];
    struct dr_lease *l = run->lease;
    struct dr_archive_reader *reader = NULL;
    enum dr_code rc = dr_archive_read_open(
        dr_archive_path(run->env->data_dir, l->op_id, l->step_id, path, sizeof path), &reader, err);
    for (uint64_t n = l->mark.archive_frames; rc == DR_OK && n < dr_archive_frame_count(reader);
         n++) {
        rc = dr_step_resolve_frame(run, reader, n, err);
    }
    if (reader != NULL) {
        dr_archive_read_close(reader);
    }
    run->has_open_frame = rc != DR_OK;
    return rc;
}

static enum dr_code open_archive(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_lease *l = run->lease;
    char *context = NULL;
    enum dr_code rc = make_context(run, &context, err);
    if (rc == DR_OK) {
        rc = dr_archive_open(run->env->data_dir, l->op_id, l->step_id, l->mark.archive_bytes,
                             context, ZSTD_LEVEL, &run->writer, err);
    }
    dr_free(context);
    /* The first holder of a step starts from nothing; any later one may find frames whose outcome
     * nobody has noted. */
    if (rc == DR_OK && l->token > 1) {
        rc = resolve_open_frames(run, err);
        dr_fault_mark("worker.probed");
    }
    return rc;
}

static enum dr_code begin_erase(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_lease *l = run->lease;
    enum dr_code rc = dr_step_parse(run, err);
    if (rc == DR_OK && l->mark.cursor_len > DR_CURSOR_BYTES_MAX) {
        rc = dr_fail(err, DR_CORRUPT, "step %" PRId64 ": a stored cursor of %zu bytes", l->step_id,
                     l->mark.cursor_len);
    }
    if (rc == DR_OK) {
        rc = dr_layout_check(run->env->layout, run->env->session.store, &run->spec.range, false,
                             err);
    }
    if (rc == DR_OK && run->spec.with_archive) {
        rc = open_archive(run, err);
    }
    if (rc != DR_OK) {
        return rc;
    }
    l->needs_probe = false;
    run->cursor.len = (uint32_t)l->mark.cursor_len;
    if (l->mark.cursor_len > 0) {
        memcpy(run->cursor.data, l->mark.cursor, l->mark.cursor_len);
    }
    dr_passes_init(&run->passes, &l->mark, run->spec.range.is_live && dr_step_is_key_store(run));
    return DR_OK;
}

static enum dr_code archive_batch(struct dr_step_run *run, const struct dr_batch *b,
                                  uint64_t *length_out, struct dr_err *err)
{
    if (b->count > run->items_room) {
        struct dr_archive_item *grown =
            dr_realloc(run->items, (size_t)b->count * sizeof *run->items);
        if (grown == NULL) {
            return dr_fail_nomem(err);
        }
        run->items = grown;
        run->items_room = b->count;
    }
    for (uint64_t i = 0; i < b->count; i++) {
        run->items[i] = (struct dr_archive_item){.key = b->item[i].key,
                                                 .value = b->item[i].value,
                                                 .key_len = b->item[i].key_len,
                                                 .value_len = b->item[i].value_len};
    }
    run->has_open_frame = true;
    enum dr_code rc = dr_archive_put(run->writer, run->items, b->count, length_out, err);
    if (rc == DR_OK) {
        rc = dr_fault_pass("erase.archived", err);
    }
    return rc;
}

/* The reply to an erase was lost. An archived batch is probed when the step begins again. Without
 * an archive its items would be unknown by then, so they are counted now. */
static uint64_t count_absent(struct dr_step_run *run)
{
    struct dr_err err;
    struct dr_tally seen = {0};
    enum dr_code rc =
        dr_store_probe(run->env->session.store, &run->spec.range, run->env->batch, &seen, &err);
    return rc == DR_OK ? seen.absent : 0;
}

struct erasing {
    struct dr_step_run *run;
    uint64_t archive_bytes; /* with this batch; 0 without an archive */
};

/* Waits until a failover can no longer bring the batch back, which would count it twice. If the
 * wait is cut short, the batch counts as the store shows it, so that max_items still holds. */
static void await_outcome(void *arg)
{
    const struct erasing *e = arg;
    const struct dr_step_env *env = e->run->env;
    const dr_mono_ms until = dr_mono_now() + OUTCOME_WAIT_MS_MAX;
    bool is_waiting = env->wait != NULL;
    while (is_waiting) {
        struct dr_err why = {0};
        enum dr_code rc = dr_store_confirm(env->session.store, &why);
        is_waiting = rc != DR_OK && dr_code_retry(rc) != DR_RETRY_NEVER && dr_mono_now() < until &&
                     env->wait(env->arg, why.msg);
    }
}

/* Everything that must be done before the batch is lost to the store. */
static enum dr_code secure_batch(void *arg, struct dr_err *err)
{
    struct erasing *e = arg;
    struct dr_step_run *run = e->run;
    enum dr_code rc = DR_OK;
    if (run->spec.with_archive) {
        rc = archive_batch(run, run->env->batch, &e->archive_bytes, err);
    }
    if (rc == DR_OK) {
        rc = run->env->still_mine(run->env->arg, err);
    }
    return rc == DR_OK ? dr_fault_pass("erase.before", err) : rc;
}

static void note_erased(const struct erasing *e, const struct dr_tally *tally,
                        struct dr_step_report *report)
{
    struct dr_step_run *run = e->run;
    struct dr_progress_mark *m = &run->lease->mark;
    dr_fault_mark("erase.after");
    run->has_open_frame = false;
    m->done += tally->erased;
    m->archive_frames += run->spec.with_archive;
    m->archive_bytes = e->archive_bytes;
    dr_passes_note(&run->passes, run->env->batch, tally);
    report->items = tally->erased;
}

static enum dr_code erase_items(struct dr_step_run *run, struct dr_step_report *report,
                                struct dr_err *err)
{
    struct erasing e = {.run = run};
    struct dr_tally tally = {0};
    enum dr_code rc = secure_batch(&e, err);
    if (rc != DR_OK) {
        return rc;
    }
    rc = dr_store_erase(run->env->session.store, &run->spec.range, run->env->batch, &tally, err);
    /* Generated keys need not have been there: their absence says nothing. */
    if (rc == DR_UNKNOWN && !run->spec.with_archive && run->spec.range.access != DR_BY_KEYS) {
        await_outcome(&e);
        run->lease->mark.done += count_absent(run);
    }
    if (rc == DR_OK) {
        note_erased(&e, &tally, report);
    }
    return rc;
}

/* Reads and erases in one transaction, where the store can. */
static enum dr_code take_items(struct dr_step_run *run, const struct dr_budget *budget,
                               struct dr_step_report *report, bool *is_taken_out,
                               struct dr_err *err)
{
    struct dr_batch *b = run->env->batch;
    struct erasing e = {.run = run};
    struct dr_take take = {.budget = budget,
                           .from = &run->cursor,
                           .before_commit = secure_batch,
                           .await_outcome = await_outcome,
                           .arg = &e,
                           .batch = b};
    enum dr_code rc = dr_store_take(run->env->session.store, &run->spec.range, &take, err);
    if (rc == DR_UNKNOWN && !run->spec.with_archive && count_absent(run) == b->count) {
        run->lease->mark.done += take.count;
    }
    *is_taken_out = rc == DR_OK && take.count > 0;
    if (*is_taken_out) {
        note_erased(&e, &(struct dr_tally){.erased = take.count}, report);
        report->read = b->looked > take.count ? b->looked : take.count;
        report->bytes = b->bytes;
    }
    return rc;
}

static enum dr_code advance(struct dr_step_run *run, struct dr_step_report *report,
                            struct dr_err *err)
{
    const struct dr_range *range = &run->spec.range;
    const struct dr_batch *b = run->env->batch;
    run->cursor = b->after;
    if (b->is_end) {
        run->cursor.len = 0;
    }
    dr_step_note_cursor(run, false);
    if (b->is_layered) {
        dr_passes_note_layers(&run->passes);
    }
    return dr_passes_advance(&run->passes, range, b->is_end, &run->lease->mark, report, err);
}

static enum dr_code batch_erase(struct dr_step_run *run, const struct dr_budget *budget,
                                struct dr_step_report *report, struct dr_err *err)
{
    struct dr_batch *b = run->env->batch;
    struct dr_budget own = *budget;
    bool is_look = budget->items_max == 0;
    own.items_max = is_look ? 1 : budget->items_max;
    own.with_values = run->spec.with_archive;
    enum dr_code rc = run->has_open_frame ? resolve_open_frames(run, err) : DR_OK;
    bool is_taken = false;
    if (rc == DR_OK && !is_look) {
        rc = take_items(run, &own, report, &is_taken, err);
    }
    if (is_taken) {
        return advance(run, report, err);
    }
    if (rc == DR_OK) {
        rc = dr_layout_check(run->env->layout, run->env->session.store, &run->spec.range, false,
                             err);
    }
    if (rc == DR_OK) {
        rc = dr_store_scan(run->env->session.store, &run->spec.range, &own, &run->cursor, b, err);
    }
    if (rc == DR_OK) {
        rc = dr_fault_pass("erase.read", err);
    }
    if (rc != DR_OK) {
        return rc;
    }
    if (is_look && b->count > 0) {
        if (run->spec.range.is_live && dr_passes_is_cleared(&run->passes)) {
            report->is_done = true; /* late items do not need a higher limit */
            return DR_OK;
        }
        return dr_fail(err, DR_BRAKED, "%s on %s: items are left, but none may be erased now",
                       run->spec.range.collection, run->spec.range.node);
    }
    report->read = b->looked > b->count ? b->looked : b->count;
    report->bytes = b->bytes;
    if (b->count > 0) {
        rc = erase_items(run, report, err);
    }
    return rc == DR_OK ? advance(run, report, err) : rc;
}

const struct step_way *dr_step_way_erase(void)
{
    static const struct step_way way = {
        .name = "erase", .begin = begin_erase, .batch = batch_erase};
    return &way;
}
