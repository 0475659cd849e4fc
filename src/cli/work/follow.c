/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the pool or follows another process, and shows progress and the result. The pool calls its
 * tick on this thread, so nothing here is shared. */
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/shell.h"
#include "cli/output/output.h"
#include "cli/remote/remote.h"
#include "cli/state/state.h"
#include "cli/work/work.h"
#include "engine/job/supersede.h"
#include "engine/operation/cause.h"
#include "engine/operation/logins.h"
#include "engine/operation/parts.h"
#include "engine/operation/show.h"
#include "engine/operation/stored.h"
#include "engine/queue/history.h"
#include "engine/queue/neighbours.h"
#include "engine/queue/policies.h"
#include "engine/queue/reclaimed.h"
#include "engine/undo/conflicts.h"
#include "engine/worker/worker.h"
#include "management/health.h"
#include "management/mirror.h"
#include "management/notify.h"
#include "management/policy_start.h"
#include "obs/progress.h"

constexpr int64_t POLL_MS = 100;
constexpr int64_t POLL_THERE_MS_MAX = 500;
constexpr int64_t LOOK_MS = 1000; /* look again even if the queue says that nothing changed */
constexpr int64_t PLAIN_FIRST_MS = 1000; /* the first line where there is no terminal to redraw */
constexpr int64_t PLAIN_LINE_MS = 5000;  /* and between the others */
constexpr int WIDTH_DEFAULT = 80;
constexpr int WIDTH_MAX = 120;
constexpr size_t POLICY_BLOCK_BYTES = 4096;

struct watcher {
    struct dr_cli *c;
    int64_t op_id; /* 0: nothing to show */
    bool is_shown; /* not --quiet, and an operation to show */
    bool is_terminal;
    bool is_line_open;                    /* the cursor is at the end of a progress line */
    bool is_paused;                       /* and the pause has been reported */
    bool has_advised;                     /* on how to yield less */
    bool is_seen;                         /* op has been read */
    char printed[DR_PROGRESS_LINE_BYTES]; /* what the last plain line was about */
    struct dr_progress progress;
    uint64_t version;
    dr_mono_ms looked_at, line_at;
    struct dr_op op;
    const struct dr_pool_choice *choice; /* or NULL */
};

static void start_watcher(struct watcher *w, struct dr_cli *c, int64_t op_id)
{
    memset(w, 0, sizeof *w);
    w->c = c;
    w->op_id = op_id;
    w->is_shown = !c->is_quiet && op_id != 0;
    w->is_terminal = isatty(STDERR_FILENO) != 0;
    w->line_at = dr_mono_now() - PLAIN_LINE_MS + PLAIN_FIRST_MS;
    dr_progress_init(&w->progress);
}

static unsigned terminal_width(void)
{
    struct winsize size;
    if (ioctl(STDERR_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_col < 20) {
        return WIDTH_DEFAULT;
    }
    return size.ws_col > WIDTH_MAX ? WIDTH_MAX : size.ws_col - 1U;
}

static void show_line(struct watcher *w, dr_mono_ms now)
{
    char line[DR_PROGRESS_LINE_BYTES];
    const char *pace = dr_show_yielding(nullptr, &w->op) != nullptr ? "  yielding" : "";
    const unsigned width = (w->is_terminal ? terminal_width() : WIDTH_MAX) - (unsigned)strlen(pace);
    const char *text = dr_progress_line(&w->progress, now, width, line, sizeof line);
    if (pace[0] != '\0' && !w->has_advised && now - w->line_at >= PLAIN_LINE_MS) {
        (void)fputs(w->is_line_open ? "\r\033[K" : "", stderr);
        dr_cli_say(w->c, DR_SHOW_YIELDING, (long long)w->op_id, w->op.waiting_brake);
        w->has_advised = true;
    }
    if (w->is_terminal) {
        /* Erase the rest of a longer previous line. */
        (void)fprintf(stderr, "\r%s%s\033[K", text, pace);
        w->is_line_open = true;
    } else if (now - w->line_at >= PLAIN_LINE_MS) {
        char state[sizeof w->printed];
        const char *status = w->c->server != nullptr ? dr_op_status_name(w->op.status)
                                                     : dr_show_status(w->c->queue, &w->op);
        (void)snprintf(state, sizeof state, "%s%s %llu %.3f %.200s", status, pace,
                       (unsigned long long)w->progress.done, w->op.scanned, w->op.waiting);
        if (strcmp(state, w->printed) != 0) {
            (void)fprintf(stderr, "%s %s: %s%s\n", w->op.target, status, text, pace);
        }
        dr_copy_text(w->printed, sizeof w->printed, state);
        w->line_at = now;
    }
    (void)fflush(stderr);
}

static void close_line(struct watcher *w)
{
    if (w->is_line_open) {
        (void)fputc('\n', stderr);
        w->is_line_open = false;
    }
}

/* Reads the operation if anything changed. Errors are ignored, because the progress display must
 * not end a run. */
static bool refresh(struct watcher *w, dr_mono_ms now)
{
    uint64_t version = 0;
    struct dr_err ignored = {};
    bool is_due = !w->is_seen || now - w->looked_at >= LOOK_MS;
    if (!is_due) {
        enum dr_code rc = dr_queue_version(w->c->queue, &version, &ignored);
        if (rc == DR_OK && version == w->version) {
            return false;
        }
        w->version = version;
    }
    w->looked_at = now;
    struct dr_op seen;
    if (dr_queue_op(w->c->queue, w->op_id, &seen, &ignored) != DR_OK) {
        return false;
    }
    w->op = seen;
    w->is_seen = true;
    return true;
}

/* One line when a pause begins and one when it ends, however long it lasts. */
static void report_pause(struct watcher *w)
{
    const struct dr_op *op = &w->op;
    long long id = (long long)op->id;
    if (dr_op_is_paused_by_person(op) == w->is_paused) {
        return;
    }
    w->is_paused = !w->is_paused;
    close_line(w);
    if (w->is_paused) {
        dr_progress_wait(&w->progress, "paused");
        dr_cli_say(w->c, "operation %lld is paused by %s%s%s; waiting for: drover resume %lld", id,
                   op->requested_by, op->request_reason[0] != '\0' ? ": " : "", op->request_reason,
                   id);
    } else {
        dr_cli_say(w->c, "the pause of operation %lld was ended by %s", id, op->requested_by);
    }
}

static void show_glimpses(struct watcher *w)
{
    DR_AUTO(json) json_t *list = w->c->is_json ? nullptr : dr_cli_take_glimpses(w->c, w->op_id);
    if (list != nullptr) {
        close_line(w);
        dr_cli_print_glimpses(list);
    }
}

static void on_tick(void *arg)
{
    struct watcher *w = arg;
    uint64_t done = 0;
    uint64_t total = 0;
    dr_mono_ms now = dr_mono_now();
    if (!w->is_shown) {
        return;
    }
    if (w->c->server == nullptr) {
        (void)refresh(w, now);
    }
    if (!w->is_seen) {
        return;
    }
    show_glimpses(w);
    report_pause(w);
    if (w->is_paused) {
        return;
    }
    dr_show_progress_of(&w->op, &done, &total);
    /* At the end the count replaces the estimates. */
    const bool is_counted = done > 0 && w->op.status == DR_O_DONE;
    dr_progress_feed(&w->progress, now, done, is_counted ? done : total);
    w->progress.share = is_counted || w->op.status == DR_O_ROLLED_BACK ? 0 : w->op.scanned;
    w->progress.left_ms = w->op.scan_left_ms;
    if (w->op.waiting[0] != '\0') {
        dr_progress_wait(&w->progress, w->op.waiting);
    } else if (w->progress.reason[0] != '\0') {
        dr_progress_resume(&w->progress);
    }
    show_line(w, now);
}

/* The line stays on the screen, so it gets the state that was read last. */
static void finish_line(struct watcher *w)
{
    if (w->is_line_open && !dr_op_is_paused_by_person(&w->op)) {
        on_tick(w);
    }
    close_line(w);
}

/* Whoever rolls one operation back may need the archive of the next one too. */
static bool may_expire_archives(struct dr_cli *c, int64_t op_id)
{
    struct dr_op op;
    return dr_scheduler_expires_archives(c->config.json) &&
           (op_id == 0 || (dr_queue_op(c->queue, op_id, &op, nullptr) == DR_OK &&
                           op.desired_state == DR_DESIRED_RUN));
}

static enum dr_code run_pool(struct watcher *w, bool is_forever, struct dr_err *err)
{
    struct dr_cli *c = w->c;
    struct dr_mirror *mirror = nullptr;
    struct dr_err own = {};
    const struct dr_mirror_config mirrored = {.queue = c->queue, .log = c->log};
    const struct dr_pool_config pool = {
        .queue = c->queue,
        .log = c->log,
        .threads = c->config.threads,
        .context = &c->context,
        .until_op = w->op_id,
        .waits_in_pause = true,
        .expires_archives = may_expire_archives(c, w->op_id),
        .is_forever = is_forever,
        .ask_stop = &c->stop->is_asked,
        .tick = on_tick,
        .tick_arg = w,
        .choice = w->choice,
    };
    if (dr_mirror_start(&mirrored, &mirror, &own) != DR_OK) {
        dr_log_err(c->log, DR_LOG_WARN, "status records will not be written", &own);
    }
    struct dr_notifier *notifier = dr_notifier_start(c->queue, c->config.json, c->log);
    struct dr_policy_runner *policies =
        is_forever ? dr_policy_daemon_start(c->queue, &c->context, &c->config, c->log, nullptr)
                   : nullptr;
    enum dr_code rc = dr_pool_run(&pool, err);
    dr_policy_runner_stop(policies);
    w->is_seen = false; /* read the last state, not the one of 200 ms ago */
    finish_line(w);
    dr_mirror_stop(mirror); /* by now the final state is in the queue */
    dr_notifier_stop(notifier);
    dr_logins_wipe_unneeded(c->queue);
    return rc;
}

/* The two events that frame a run in the log. */
static void log_begin(struct dr_cli *c, int64_t op_id)
{
    struct dr_op op;
    struct dr_err ignored = {};
    if (op_id != 0 && dr_queue_op(c->queue, op_id, &op, &ignored) == DR_OK) {
        dr_cli_log_begin(c, op.kind, op.target, op_id);
    }
}

static void log_end(struct dr_cli *c, int64_t op_id, dr_mono_ms begin)
{
    struct dr_op op;
    struct dr_err ignored = {};
    if (op_id != 0 && dr_queue_op(c->queue, op_id, &op, &ignored) == DR_OK) {
        dr_cli_log_end(c, op_id, dr_op_status_name(op.status), begin);
    }
}

/* An interrupted operation with another job is not superseded, but its undo may be needed too.
 * This process has the table, so nobody works on the others. */
static void warn_of_interrupted(struct dr_cli *c, int64_t op_id)
{
    DR_AUTO(free) struct dr_op *page = dr_calloc(DR_PAGE, sizeof *page);
    const struct dr_op_range earlier = {DR_OPS_UNSETTLED, op_id, DR_PAGE};
    struct dr_id_list ids;
    struct dr_op op;
    uint32_t count = 0;
    if (dr_queue_is_shared(c->queue) || dr_queue_op(c->queue, op_id, &op, nullptr) != DR_OK ||
        dr_queue_find_page(c->queue, earlier, &ids, nullptr) != DR_OK ||
        dr_queue_listed_ops(c->queue, &ids, page, &count, nullptr) != DR_OK) {
        return;
    }
    for (const struct dr_op *old = page; old < page + count; old++) {
        if (old->started_at != 0 && !dr_op_status_is_resting(old->status) &&
            !dr_queue_is_neighbours(c->queue, old->id, nullptr) && old->archive_until != 0 &&
            old->parent_id == 0 && !old->has_children && strcmp(old->target, op.target) == 0 &&
            strcmp(old->store_url, op.store_url) == 0) {
            dr_cli_warn("operation %lld on %s is interrupted, and has an undo of its own; see "
                        "drover explain %lld",
                        (long long)old->id, old->target, (long long)old->id);
            return;
        }
    }
}

static enum dr_code fail_on_full_disk(const struct dr_cli *c, int64_t op_id, bool is_policy,
                                      struct dr_err *err)
{
    struct dr_op op;
    DR_AUTO(str) struct dr_str command = {};
    const struct dr_err why = *err;
    if (is_policy) {
        dr_str_addf(&command, "policy run %s",
                    dr_shell_quote(c->word_count > 0 ? c->word[0] : "--due").text);
    } else if (dr_queue_op(c->queue, op_id, &op, nullptr) == DR_OK) {
        const char *verb = op.desired_state == DR_DESIRED_ROLLBACK ? "rollback" : "run";
        dr_str_addf(&command, "%s %lld", verb, (long long)op_id);
    } else {
        dr_str_add(&command, "work");
    }
    return dr_fail_from(err, DR_FULL, &why,
                        "%.600s; nothing is lost. Free some space, for example with drover archive "
                        "expire, and go on with: drover %s",
                        why.msg, dr_str_text(&command));
}

static enum dr_code work(struct dr_cli *c, int64_t op_id, bool is_forever,
                         const struct dr_pool_choice *choice, struct dr_err *err)
{
    struct watcher w;
    dr_mono_ms begin = dr_mono_now();
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_cli_log(c, op_id != 0 ? DR_LOG_WARN : DR_LOG_INFO, err));
    enum dr_code rc = dr_queue_shares_folder(c->queue) ? DR_OK : dr_cli_open_catalog(c, false, err);
    /* Without a catalog it still runs all other kinds. */
    if (rc == DR_UNSUPPORTED || dr_queue_is_shared(c->queue)) {
        dr_err_clear(err);
        rc = DR_OK;
    }
    DR_TRY(rc);
    start_watcher(&w, c, op_id);
    w.choice = choice;
    dr_cli_become_graceful(c);
    if (is_forever) {
        dr_queue_announce_daemon(c->queue, nullptr);
    } else if (op_id != 0) {
        dr_queue_announce_op(c->queue, op_id);
    }
    log_begin(c, op_id);
    rc = run_pool(&w, is_forever, err);
    log_end(c, op_id, begin);
    if (op_id != 0) {
        dr_cli_call_parties(c, op_id);
        dr_cli_say_account(c, op_id);
        warn_of_interrupted(c, op_id);
    }
    if (rc == DR_FULL) {
        return fail_on_full_disk(c, op_id, choice != nullptr, err);
    }
    if (rc == DR_STOPPED && choice == nullptr && op_id != 0 && dr_cli_is_taken_over(c, op_id)) {
        return dr_cli_halt(c, op_id, err);
    }
    if (rc == DR_STOPPED || (rc == DR_OK && is_forever && atomic_load(&c->stop->is_asked))) {
        return dr_cli_fail_interrupted(c, op_id, err);
    }
    return rc;
}

enum dr_code dr_cli_pool(struct dr_cli *c, int64_t op_id, bool is_forever, struct dr_err *err)
{
    return work(c, op_id, is_forever, nullptr, err);
}

enum dr_code dr_cli_pool_of_choice(struct dr_cli *c, int64_t op_id,
                                   const struct dr_pool_choice *choice, struct dr_err *err)
{
    return work(c, op_id, false, choice, err);
}

enum dr_code dr_cli_follow_there(struct dr_cli *c, int64_t op_id, bool waits_in_pause,
                                 json_t **op_json, struct dr_err *err)
{
    c->followed_op = op_id;
    struct watcher w;
    start_watcher(&w, c, op_id);
    dr_cli_become_graceful(c);
    dr_cli_release_interrupt(c);
    enum dr_code rc = *op_json == nullptr ? dr_cli_fetch_op(c, op_id, op_json, err) : DR_OK;
    for (uint64_t ms = POLL_MS; rc == DR_OK; ms += ms < POLL_THERE_MS_MAX ? POLL_MS : 0) {
        rc = dr_cli_op_of_json(*op_json, &w.op, err);
        if (rc != DR_OK || (dr_op_status_is_resting(w.op.status) &&
                            !(waits_in_pause && dr_op_is_paused_by_person(&w.op)))) {
            break;
        }
        w.is_seen = true;
        on_tick(&w);
        json_decref(*op_json);
        *op_json = nullptr;
        rc = dr_wait_ms(ms, dr_cli_is_stop_asked, c) ? DR_STOPPED
                                                     : dr_cli_fetch_op(c, op_id, op_json, err);
    }
    finish_line(&w);
    if (rc != DR_OK && dr_cli_is_stop_asked(c) && dr_cli_must_halt(c)) {
        return dr_cli_halt_there(c, op_id, op_json, err);
    }
    return rc == DR_STOPPED ? dr_cli_fail_unwatched(op_id, err) : rc;
}

enum dr_code dr_cli_follow(struct dr_cli *c, int64_t op_id, bool waits_in_pause, bool *ended_out,
                           struct dr_err *err)
{
    struct watcher w;
    char holder[DR_NAME_BYTES];
    bool is_owned = true;
    start_watcher(&w, c, op_id);
    *ended_out = false;
    dr_cli_become_graceful(c);
    dr_cli_release_interrupt(c);
    c->error_source = DR_AT_DATA;
    do {
        if (refresh(&w, dr_mono_now()) && dr_op_status_is_resting(w.op.status) &&
            !(waits_in_pause && dr_op_is_paused_by_person(&w.op))) {
            *ended_out = true;
            break;
        }
        const bool was_owned = is_owned;
        is_owned = dr_queue_is_attended(c->queue, op_id, holder, sizeof holder);
        if (was_owned && !is_owned && !waits_in_pause) {
            close_line(&w);
            dr_cli_say_unowned(c, w.op.desired_state == DR_DESIRED_ROLLBACK ? "rollback" : "run",
                               op_id);
        }
        on_tick(&w);
    } while (!dr_wait_ms(POLL_MS, dr_cli_is_stop_asked, c) &&
             (!waits_in_pause || dr_queue_is_attended(c->queue, op_id, holder, sizeof holder)));
    finish_line(&w);
    if (!atomic_load(&c->stop->is_asked)) {
        return DR_OK;
    }
    if (!is_owned || dr_show_is_interrupted(c->queue, &w.op)) {
        return dr_cli_fail_interrupted(c, op_id, err);
    }
    if (!dr_cli_must_halt(c)) {
        return dr_cli_fail_unwatched(op_id, err);
    }
    DR_TRY(dr_cli_halt(c, op_id, err));
    *ended_out = true;
    return DR_OK;
}

static void say_late(struct dr_cli *c, const struct dr_op *op)
{
    char count[DR_SHOW_ITEMS_BYTES];
    struct dr_items_left left;
    struct dr_err ignored = {};
    if (dr_parts_count_left(c->queue, op, &left, &ignored) != DR_OK) {
        return;
    }
    if (left.held > 0) {
        dr_cli_warn("%s stay%s because of legal holds; see drover legal-hold list",
                    dr_show_items(op, left.held, count), left.held == 1 ? "s" : "");
    }
    if (left.late > 0) {
        dr_cli_warn("%s still match%s: written or changed during the run, or referred to by other "
                    "data; the next run tries again",
                    dr_show_items(op, left.late, count), left.late == 1 ? "es" : "");
    }
}

static void say_parts(struct dr_cli *c, const struct dr_op *op)
{
    DR_AUTO(str) struct dr_str lines = {};
    if (dr_parts_are_one(op) && !c->is_quiet) {
        dr_parts_print(c->queue, op, "", &lines);
    }
    for (char *rest = lines.data; rest != nullptr && *rest != '\0';) {
        dr_cli_say(c, "%s", strsep(&rest, "\n"));
    }
}

void dr_cli_warn_of_run(const struct dr_cli *c, int64_t op_id, bool is_only_undo,
                        const char *prefix)
{
    DR_AUTO(json) json_t *list = json_array();
    if (dr_queue_warnings(c->queue, op_id, is_only_undo, list, nullptr) == DR_OK) {
        for (size_t i = 0; i < json_array_size(list); i++) {
            dr_cli_warn("%s%s", prefix, json_string_value(json_array_get(list, i)));
        }
    }
}

static void say_incomplete(struct dr_cli *c, const struct dr_op *op)
{
    DR_AUTO(str) struct dr_str advice = {};
    dr_show_incomplete(op, &advice);
    dr_cli_say(c, "%s", dr_str_text(&advice));
}

void dr_cli_say_undo(const struct dr_cli *c, const struct dr_op *op)
{
    char until[40];
    if (!dr_show_is_undo_possible(c->queue, op)) {
        return;
    }
    if (op->archive_until == 0 || op->is_kept_for_tier) {
        dr_cli_say(c, "undo: drover rollback %lld", (long long)op->id);
    } else {
        dr_cli_say(c, "undo until %s: drover rollback %lld",
                   dr_show_when(op->archive_until, until, sizeof until), (long long)op->id);
    }
}

static bool is_repeated_rollback(struct dr_queue *q, const struct dr_op *op)
{
    struct dr_rollback_run run[2];
    uint32_t count = 0;
    return dr_queue_rollbacks(q, op->id, 0, run, 2, &count, nullptr) == DR_OK && count == 2;
}

/* Commands that empty or drop a table count nothing, so the plan's count stands in. */
static uint64_t count_planned(struct dr_queue *q, const struct dr_op *op)
{
    DR_AUTO(json) json_t *summary = nullptr;
    return op->status == DR_O_DONE && !op->is_atomic &&
                   dr_job_read_summary(q, op->id, &summary, nullptr) == DR_OK
               ? dr_json_get_count(summary, "estimated")
               : 0;
}

/* One line for people: what happened, to how much, and what may come next. */
static bool is_move(struct dr_queue *q, const struct dr_op *op)
{
    DR_AUTO(json) json_t *job = nullptr;
    return dr_job_read_stored(q, op->id, &job, &(struct dr_err){}) == DR_OK &&
           dr_json_get_text(job, "dest") != nullptr;
}

static void say_halted(struct dr_cli *c, const struct dr_op *op)
{
    if (op->pause_cause == DR_CAUSE_SUPERSEDED) {
        dr_cli_say(c, "it is %s", op->request_reason);
        dr_cli_say_undo(c, op);
        return;
    }
    dr_cli_say(c, "%s%sgo on with: drover run %lld", op->request_reason,
               op->request_reason[0] != '\0' ? "; " : "", (long long)op->id);
    if (op->pause_cause == DR_CAUSE_RUN_TIME) {
        say_late(c, op);
        dr_cli_say_undo(c, op);
    }
}

static void say_ending(struct dr_cli *c, const struct dr_op *op)
{
    char done[DR_SHOW_ITEMS_BYTES];
    char counts[DR_SHOW_COUNTS_BYTES];
    char took[32];
    DR_AUTO(str) struct dr_str what = {};
    if (op->items_undone + op->items_left_out + dr_show_not_restored(op) > 0 &&
        op->source_op == 0 && op->desired_state == DR_DESIRED_ROLLBACK) {
        struct dr_op rest = *op;
        rest.items_undone = 0;
        /* The count includes what an earlier rollback has written. */
        dr_str_addf(&what, "%s %s%s, ", dr_show_items(op, op->items_undone, done),
                    is_repeated_rollback(c->queue, op) ? "back in all" : "put back",
                    dr_show_undo_counts(&rest, counts));
    } else if (op->items_done > 0 || (!op->is_atomic && dr_show_has_count(op))) {
        const bool says_moved = op->source_op == 0 && !c->is_quiet && is_move(c->queue, op);
        dr_str_addf(&what, "%s %s%s, ", dr_show_items(op, op->items_done, done),
                    says_moved ? "moved" : dr_kinds_words(op->kind)->done,
                    dr_show_undo_counts(op, counts));
    } else {
        const uint64_t planned = count_planned(c->queue, op);
        if (planned > 0) {
            dr_str_addf(&what, "about %s %s, ", dr_show_items(op, planned, done),
                        dr_kinds_words(op->kind)->done);
        }
    }
    say_parts(c, op);
    const char *kind = dr_kinds_shown(op->kind);
    dr_cli_say(c, "operation %lld (%s%s %s) is %s: %stook %s", (long long)op->id, kind,
               strchr(kind, ' ') != nullptr ? " of" : "", op->target, dr_show_status(c->queue, op),
               dr_str_text(&what), dr_human_ms(dr_show_took_ms(c->queue, op), took, sizeof took));
    if (dr_op_is_incomplete(op) || (dr_cause_is_undo_partial(op) && !c->is_quiet)) {
        say_incomplete(c, op);
        return;
    }
    if (dr_show_not_restored(op) > 0) {
        dr_cli_warn("%s did not come back; see drover report %lld",
                    dr_show_items(op, dr_show_not_restored(op), done), (long long)op->id);
    }
    switch (op->status) {
    case DR_O_BLOCKED:
    case DR_O_ROLLBACK_BLOCKED:
        dr_cli_say(c, "see drover quarantine list %lld; then drover quarantine retry %lld%s",
                   (long long)op->id, (long long)op->id,
                   op->status == DR_O_BLOCKED ? ", or stop it if the job needs a new plan" : "");
        break;
    case DR_O_PAUSED:
    case DR_O_PAUSING:
    case DR_O_STOPPED:
    case DR_O_STOPPING:
        say_halted(c, op);
        break;
    case DR_O_DONE:
        say_late(c, op);
        dr_cli_say_undo(c, op);
        if (op->is_irreversible && op->source_op == 0) {
            dr_cli_say(c, "it cannot be undone");
        }
        break;
    case DR_O_PLANNED:
    case DR_O_QUEUED:
    case DR_O_RUNNING:
    case DR_O_ROLLING_BACK:
    case DR_O_ROLLED_BACK:
    case DR_O_COUNT:
        break;
    }
}

static void warn_if_suspended(struct dr_cli *c, int64_t op_id)
{
    struct dr_policy_rows rows = {};
    struct dr_err ignored = {};
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(POLICY_BLOCK_BYTES);
    if (dr_queue_policy_of_op(c->queue, op_id, arena, &rows, &ignored) == DR_OK && rows.count > 0 &&
        !rows.at->is_removed && strcmp(rows.at->halt, DR_HALT_ROLLBACK) == 0) {
        dr_cli_warn("policy %s is suspended, in case it deletes items that you need; "
                    "check it, and then: drover policy resume %s",
                    rows.at->name, dr_shell_quote(rows.at->name).text);
    }
}

static json_t *ending_json(struct dr_queue *q, const struct dr_op *op, json_t *glimpses)
{
    json_t *j = dr_show_op_json(q, op);
    if (glimpses != nullptr) {
        (void)json_object_set(j, "checks", glimpses);
    }
    DR_AUTO(json) json_t *reclaimed = dr_queue_reclaimed(q, op->id);
    if (json_array_size(reclaimed) > 0) {
        (void)json_object_set(j, "reclaimed", reclaimed);
    }
    return j;
}

/* A daemon would do it a moment later, when this command could no longer tell of it. */
static void supersede_now(struct dr_cli *c, const struct dr_op *op)
{
    struct dr_err err = {};
    const bool is_daemons_work = c->is_following || dr_queue_is_shared(c->queue);
    if (is_daemons_work && !dr_command_is(c->command, "watch") &&
        dr_supersede_by_op(c->queue, op, &err) != DR_OK) {
        dr_cli_warn("superseded operations could not be stopped: %s", err.msg);
    }
}

/* Also with --quiet, since a script would otherwise take these items to be back. */
static void say_held(struct dr_cli *c, const struct dr_op *op)
{
    DR_AUTO(json) json_t *holds = nullptr;
    DR_AUTO(str) struct dr_str lines = {};
    struct dr_err ignored = {};
    if (dr_conflicts_read_held(c->queue, op, &holds, &ignored) == DR_OK) {
        dr_conflicts_print_held(holds, op->source_op != 0, &lines);
        dr_cli_write(dr_str_text(&lines), stderr);
    }
}

static void say_skipped(const struct dr_op *op)
{
    if (op->items_skipped > 0) {
        dr_cli_warn("the application changed what the new values of %llu row%s were computed from; "
                    "drover archive conflicts %lld lists these skipped rows",
                    (unsigned long long)op->items_skipped, op->items_skipped == 1 ? "" : "s",
                    (long long)op->id);
    }
}

enum dr_code dr_cli_conclude(struct dr_cli *c, int64_t op_id, bool is_undo_asked, int *exit_out,
                             struct dr_err *err)
{
    struct dr_op op;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_op(c->queue, op_id, &op, err));
    *exit_out = (int)dr_exit_of_op(&op, is_undo_asked);
    DR_AUTO(json) json_t *glimpses = dr_cli_take_glimpses(c, op_id);
    dr_cli_print_glimpses(c->is_json ? nullptr : glimpses);
    supersede_now(c, &op);
    dr_cli_warn_of_run(c, op_id, is_undo_asked, "");
    say_ending(c, &op);
    say_skipped(&op);
    if (is_undo_asked || op.source_op != 0) {
        warn_if_suspended(c, op.source_op != 0 ? op.source_op : op_id);
        say_held(c, &op);
    }
    if (!dr_op_status_is_resting(op.status) && *exit_out == DR_EXIT_FAILED) {
        dr_cli_print_error("work ended while operation %lld is %s; go on with: drover %s %lld",
                           (long long)op_id, dr_show_status(c->queue, &op),
                           is_undo_asked ? "rollback" : "run", (long long)op_id);
    }
    if (op.status == DR_O_PAUSED && !dr_op_is_paused_by_person(&op) && c->is_quiet &&
        c->is_following) {
        dr_cli_print_error("operation %lld is paused: %s", (long long)op_id, op.request_reason);
    }
    if (*exit_out == DR_EXIT_BLOCKED && c->is_quiet && !dr_op_status_is_final(op.status)) {
        dr_cli_print_error("operation %lld is %s; see drover explain %lld", (long long)op_id,
                           dr_op_status_name(op.status), (long long)op_id);
    }
    if (op.status == DR_O_DONE && !is_undo_asked) { /* last, so that nobody overlooks it */
        dr_cli_conclude_erasure(c, op_id, exit_out);
    }
    return c->is_json ? dr_cli_put_json(ending_json(c->queue, &op, glimpses), err) : DR_OK;
}
