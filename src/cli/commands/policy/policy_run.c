/* SPDX-License-Identifier: Apache-2.0 */
/* The command policy run. A runner plans in the background, while this thread works on the
 * operations of policies, or waits for whoever does. */
#include <string.h>

#include "base/backoff.h"
#include "base/instant.h"
#include "base/json_build.h"
#include "base/shell.h"
#include "cli/commands/policy/policy.h"
#include "cli/invocation/served.h"
#include "cli/output/output.h"
#include "cli/state/maintain.h"
#include "cli/state/state.h"
#include "cli/work/work.h"
#include "engine/operation/question.h"
#include "engine/operation/show.h"
#include "engine/operation/space.h"
#include "engine/operation/stored.h"
#include "engine/plan/plan.h"
#include "engine/queue/daemons.h"
#include "engine/queue/neighbours.h"
#include "engine/queue/policies.h"
#include "management/notify.h"
#include "management/policy/runner.h"

constexpr int64_t POLL_MS = 50;
constexpr int64_t OWNER_POLL_MS = 250;
constexpr int64_t QUEUED_MS_MAX = 60000;
constexpr int RUNS_SEARCHED = 100;

struct session {
    struct dr_cli *c;
    struct dr_policy_runner *runner;
    struct dr_policy_progress progress;
    json_t *mine;  /* the ids of the runs to report */
    int64_t op_id; /* with which the pool ends, or 0 */
    bool has_worked, has_seen_daemon;
};

static bool has_status(const json_t *run, const char *status)
{
    return strcmp(dr_json_get_string(run, "status"), status) == 0;
}

/* --- the ending ------------------------------------------------------------------------------- */

static enum dr_exit exit_of_run(const json_t *run)
{
    static const struct {
        const char *status;
        enum dr_exit code;
    } exits[] = {{"waiting", DR_EXIT_REFUSED},
                 {"rejected", DR_EXIT_REFUSED},
                 {"blocked", DR_EXIT_BLOCKED},
                 {"rolled_back", DR_EXIT_ROLLED_BACK},
                 {"unknown", DR_EXIT_FAILED}};
    enum dr_error_source error_source = DR_AT_NOTHING;
    if (has_status(run, "failed")) {
        const enum dr_code rc = dr_policy_failure(run, &error_source);
        return dr_exit_of(rc, error_source);
    }
    for (size_t i = 0; i < sizeof exits / sizeof exits[0]; i++) {
        if (has_status(run, exits[i].status)) {
            return exits[i].code;
        }
    }
    /* Working through a backlog over several nights is not a failure. */
    const bool has_advanced = strcmp(dr_json_get_string(run, "cause"), DR_RUN_OUT_OF_TIME) == 0 &&
                              dr_json_get_integer(run, "items") > 0;
    return has_advanced || dr_json_get_flag(run, "succeeded") ? DR_EXIT_DONE : DR_EXIT_EARLY;
}

static void warn_of_plan(const struct dr_cli *c, const char *prefix, int64_t op_id)
{
    DR_AUTO(json) json_t *summary = nullptr;
    struct dr_err ignored = {};
    if (op_id != 0 && dr_job_read_summary(c->queue, op_id, &summary, &ignored) == DR_OK) {
        dr_cli_warn_of_plan(c, summary, prefix);
    }
}

/* Cron's mail must tell what went wrong, also with --quiet. */
static void say_run(const struct dr_cli *c, const json_t *run)
{
    char items[DR_SHOW_ITEMS_BYTES];
    char prefix[DR_NAME_BYTES];
    const char *name = dr_json_get_string(run, "policy");
    const char *reason = dr_json_get_string(run, "reason");
    const long long op_id = dr_json_get_integer(run, "operation");
    struct dr_op op;
    if (dr_queue_op(c->queue, op_id, &op, nullptr) != DR_OK) {
        op = (struct dr_op){};
    }
    (void)snprintf(prefix, sizeof prefix, "policy %s: ", name);
    warn_of_plan(c, prefix, op_id);
    dr_cli_warn_of_run(c, op_id, false, prefix);
    if (dr_json_get_count(run, "held") > 0) {
        dr_cli_warn("policy %s: legal holds keep %s; see drover legal-hold list", name,
                    dr_show_items(&op, dr_json_get_count(run, "held"), items));
    }
    DR_AUTO(json) json_t *p = nullptr;
    if (op_id != 0 && dr_policy_show(c->queue, name, &p, nullptr) == DR_OK &&
        dr_policy_has_trouble(p, DR_POLICY_BEHIND)) {
        dr_cli_warn("%sfalling behind: %s", prefix, dr_json_get_string(p, "falling_behind"));
    }
    (void)dr_show_items(&op, dr_json_get_count(run, "items"), items);
    if (exit_of_run(run) == DR_EXIT_DONE && op_id == 0 && c->is_quiet && reason[0] != '\0') {
        dr_cli_print_error("policy %s: %s", name, reason);
    } else if (exit_of_run(run) == DR_EXIT_DONE && op_id == 0) {
        dr_cli_say(c, "policy %s: nothing is due%s%s", name, reason[0] != '\0' ? "; " : "", reason);
    } else if (exit_of_run(run) == DR_EXIT_DONE) {
        dr_cli_say(c, "policy %s: %s %s in operation %lld%s", name, items,
                   dr_kinds_words(op.kind)->done, op_id,
                   has_status(run, "stopped") ? "; its run time is over, the next run does the rest"
                                              : "");
        DR_AUTO(str) struct dr_str space = {};
        dr_space_print(c->queue, nullptr, &op, prefix, &space);
        dr_cli_write(c->is_quiet || c->is_json ? "" : dr_str_text(&space), stderr);
        dr_cli_say_undo(c, &op);
    } else if (has_status(run, "waiting")) {
        dr_cli_print_error("policy %s is waiting: %s; to go on: drover policy approve %s", name,
                           reason, dr_shell_quote(name).text);
    } else if (op_id != 0) {
        dr_cli_print_error("policy %s: operation %lld is %s after %s; see drover explain %lld",
                           name, op_id, dr_json_get_string(run, "status"), items, op_id);
    } else {
        dr_cli_print_error("policy %s: %s%s%s", name, dr_json_get_string(run, "status"),
                           reason[0] != '\0' ? ": " : "", reason);
    }
}

/* The first run that has failed gives the exit code. Takes `runs`. */
static enum dr_code report(struct dr_cli *c, json_t *runs, int *exit_out, struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(runs); i++) {
        say_run(c, json_array_get(runs, i));
        *exit_out =
            *exit_out != DR_EXIT_DONE ? *exit_out : (int)exit_of_run(json_array_get(runs, i));
    }
    if (c->is_json || runs == nullptr) {
        return dr_cli_put_json(json_pack("{s:o}", "runs", runs), err);
    }
    if (json_array_size(runs) == 0 && *exit_out == DR_EXIT_DONE) {
        dr_cli_say(c, "no policy is due");
    }
    json_decref(runs);
    return DR_OK;
}

static enum dr_code read_run(struct dr_cli *c, int64_t id, json_t **out, struct dr_err *err)
{
    const struct dr_policy_runs_query query = {.before = id + 1, .limit = 1};
    DR_AUTO(json) json_t *answer = nullptr;
    enum dr_code rc = dr_policy_runs(c->queue, &query, &answer, err);
    *out = json_incref(json_array_get(json_object_get(answer, "runs"), 0));
    return rc;
}

static enum dr_code ask_for_run(struct dr_cli *c, int64_t *id_out, struct dr_err *err)
{
    const struct dr_policy_order order = {.verb = DR_POLICY_RUN, .name = c->word[0], .by = c->who};
    DR_AUTO(json) json_t *policy = nullptr;
    enum dr_code rc = dr_policy_steer(c->queue, &order, &policy, err);
    *id_out = dr_json_get_integer(json_object_get(policy, "last_run"), "id");
    return rc;
}

/* A person who is there, or has said --yes, approves a first run by confirming it. */
static enum dr_code confirm_first_run(struct dr_cli *c, bool *is_approved_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *policy = nullptr;
    *is_approved_out = false;
    if (c->word_count == 0 || (!c->is_yes && !dr_cli_has_terminal(c))) {
        return DR_OK;
    }
    DR_TRY(dr_policy_show(c->queue, c->word[0], &policy, err));
    const json_t *approval = json_object_get(policy, "approval");
    if (!dr_json_has_text(approval, "cause", DR_POLICY_FIRST_RUN)) {
        return DR_OK;
    }
    const struct dr_policy_order order = {.verb = DR_POLICY_APPROVE,
                                          .name = c->word[0],
                                          .by = c->who,
                                          .approval_id = dr_json_get_string(approval, "id")};
    DR_AUTO(free)
    char *what = dr_asprintf("Policy %s: %s.", order.name, dr_json_get_string(approval, "reason"));
    DR_AUTO(free) char *target = dr_asprintf("%s@%s", order.name, order.approval_id);
    DR_AUTO(json) json_t *question = dr_question_create(what, target);
    dr_json_put(&question, "yes_no", json_true());
    DR_TRY(dr_cli_need(c, DR_ROLE_ADMIN, "approving a policy's first run", err));
    DR_TRY(dr_cli_ask(c, question, err));
    *is_approved_out = true;
    return dr_policy_steer(c->queue, &order, nullptr, err);
}

/* --- in a daemon ------------------------------------------------------------------------------ */

enum dr_code dr_cli_policy_conclude(struct dr_cli *c, int64_t op_id, int *exit_out,
                                    struct dr_err *err)
{
    const struct dr_policy_runs_query query = {.name = c->word_count > 0 ? c->word[0] : nullptr,
                                               .limit = RUNS_SEARCHED};
    DR_AUTO(json) json_t *answer = nullptr;
    json_t *run = nullptr;
    DR_TRY(dr_policy_runs(c->queue, &query, &answer, err));
    const json_t *list = json_object_get(answer, "runs");
    for (size_t i = 0; i < json_array_size(list); i++) {
        run = dr_json_get_integer(json_array_get(list, i), "operation") == op_id
                  ? json_array_get(list, i)
                  : run;
    }
    if (run == nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "operation %lld is not a recent run of this policy",
                       (long long)op_id);
    }
    return report(c, json_pack("[O]", run), exit_out, err);
}

/* Asks for a run, and waits until the leader has planned it. Replaces *run. */
static enum dr_code await_plan(struct dr_cli *c, json_t **run, struct dr_err *err)
{
    const dr_mono_ms begin = dr_mono_now();
    int64_t id = 0;
    DR_TRY(ask_for_run(c, &id, err));
    for (;;) {
        json_decref(*run);
        DR_TRY(read_run(c, id, run, err));
        const bool is_pending =
            has_status(*run, "planning") ||
            (has_status(*run, "queued") && dr_mono_now() - begin < QUEUED_MS_MAX);
        if (!is_pending || atomic_load(c->served->call->serve->ask_stop)) {
            return DR_OK;
        }
        (void)dr_wait_ms(OWNER_POLL_MS, nullptr, nullptr);
    }
}

/* The leader plans it, and the client follows its operation. */
static enum dr_code run_for_client(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *run = nullptr;
    bool is_approved = false;
    if (c->word_count == 0) {
        return dr_fail(err, DR_USAGE,
                       "--due cannot be used with a daemon, which runs due policies by itself");
    }
    const bool has_answered = c->served->confirmed != nullptr; /* about the run that waits */
    DR_TRY(has_answered ? DR_OK : await_plan(c, &run, err));
    DR_TRY(confirm_first_run(c, &is_approved, err));
    DR_TRY(is_approved || has_answered ? await_plan(c, &run, err) : DR_OK);
    if (!has_status(run, "running")) {
        return report(c, json_pack("[O]", run), exit_out, err);
    }
    c->served->follow_id = dr_json_get_integer(run, "operation");
    return dr_policy_settle(c->queue, err); /* starts the operation, if it was stored just now */
}

/* --- here ------------------------------------------------------------------------------------- */

static bool is_mine(const struct session *s, int64_t id)
{
    bool is = false;
    for (size_t i = 0; !is && i < json_array_size(s->mine); i++) {
        is = json_integer_value(json_array_get(s->mine, i)) == id;
    }
    return is;
}

static void adopt(struct session *s, int64_t id)
{
    if (!is_mine(s, id)) {
        dr_json_push(&s->mine, json_integer(id));
    }
}

static void look(struct session *s)
{
    json_decref(s->progress.started);
    json_decref(s->progress.active);
    dr_policy_runner_progress(s->runner, &s->progress);
    for (size_t i = 0; i < json_array_size(s->progress.started); i++) {
        adopt(s, json_integer_value(json_array_get(s->progress.started, i)));
    }
}

static bool is_chosen(void *arg, int64_t op_id)
{
    const struct session *s = arg;
    return op_id == s->op_id || dr_policy_runner_has_op(s->runner, op_id);
}

/* The owner also finishes the runs of a command that has died, or that waits for the folder. */
static bool is_work_over(void *arg)
{
    struct session *s = arg;
    bool is_over = true;
    look(s);
    DR_JSON_EACH (one, s->progress.active) {
        const int64_t op_id = dr_json_get_integer(one, "operation");
        if (op_id != 0 && dr_queue_may_work_on(s->c->queue, op_id)) {
            adopt(s, dr_json_get_integer(one, "run"));
            is_over = false;
        }
    }
    return (is_over && !s->progress.is_planning) || s->progress.err.code != DR_OK;
}

/* Other policies get their turns meanwhile. With an `op_id` it shows the progress of that one. */
static enum dr_code run_pool(struct session *s, int64_t op_id, struct dr_err *err)
{
    const struct dr_pool_choice choice = {.has = is_chosen, .is_over = is_work_over, .arg = s};
    s->op_id = op_id;
    return dr_cli_pool_of_choice(s->c, op_id, &choice, err);
}

/* DR_BUSY: another process has the folder, the operation or one of its tables. */
static enum dr_code work_in_folder(struct session *s, int64_t op_id, struct dr_err *err)
{
    struct dr_cli *c = s->c;
    struct dr_op op;
    dr_queue_owner(c->queue, &c->owner);
    s->has_seen_daemon = s->has_seen_daemon || c->owner.is_daemon;
    if (c->owner.is_daemon || dr_queue_is_neighbours(c->queue, op_id, nullptr)) {
        return DR_BUSY;
    }
    if (s->has_seen_daemon) { /* taking over would keep it from restarting */
        return dr_fail(err, DR_REFUSED,
                       "the daemon has ended; it finishes the runs when it is back");
    }
    DR_TRY(dr_queue_op(c->queue, op_id, &op, err));
    if (dr_op_status_is_resting(op.status) && s->has_worked) {
        return DR_BUSY;
    }
    DR_TRY(dr_cli_take(c, &op, err));
    s->has_worked = true;
    if (c->word_count == 0 || !dr_op_status_is_resting(op.status)) {
        DR_TRY(run_pool(s, c->word_count > 0 ? op_id : 0, err));
    }
    dr_queue_unshare_folder(c->queue);
    return DR_OK;
}

/* DR_BUSY: a daemon or another command has it. */
static enum dr_code work_on_shared_state(struct session *s, const json_t *active,
                                         struct dr_err *err)
{
    char owner[DR_NAME_BYTES];
    const int64_t op_id = dr_json_get_integer(active, "operation");
    struct dr_op op = {};
    DR_TRY(dr_queue_owner_of(s->c->queue, op_id, owner, err));
    DR_TRY(dr_queue_op(s->c->queue, op_id, &op, err));
    if (owner[0] != '\0' || dr_op_status_is_resting(op.status)) {
        return DR_BUSY;
    }
    adopt(s, dr_json_get_integer(active, "run"));
    s->has_worked = true;
    return run_pool(s, op_id, err);
}

/* *has_more_out stays false when nothing is left to do or to wait for. */
static enum dr_code work_once(struct session *s, bool *has_more_out, struct dr_err *err)
{
    look(s);
    *has_more_out = s->progress.is_planning;
    if (s->progress.err.code != DR_OK) {
        *err = s->progress.err;
        return err->code;
    }
    DR_JSON_EACH (one, s->progress.active) {
        *has_more_out = *has_more_out || is_mine(s, dr_json_get_integer(one, "run"));
        if (dr_json_get_integer(one, "operation") == 0) {
            continue;
        }
        const enum dr_code rc = dr_queue_is_shared(s->c->queue)
                                    ? work_on_shared_state(s, one, err)
                                    : work_in_folder(s, dr_json_get_integer(one, "operation"), err);
        if (rc != DR_BUSY) {
            *has_more_out = true;
            return rc;
        }
        dr_err_clear(err);
    }
    return DR_OK;
}

static enum dr_code work(struct session *s, struct dr_err *err)
{
    bool has_more = true;
    enum dr_code rc = DR_OK;
    dr_cli_become_graceful(s->c);
    while ((rc = work_once(s, &has_more, err)) == DR_OK && has_more) {
        if (atomic_load(&s->c->stop->is_asked)) {
            rc = DR_STOPPED;
            break;
        }
        (void)dr_wait_ms(POLL_MS, nullptr, nullptr);
    }
    return rc;
}

/* A daemon would go on with them at once. */
static void halt_runs(struct session *s)
{
    struct dr_cli *c = s->c;
    DR_JSON_EACH (one, s->progress.active) {
        const int64_t op_id = dr_json_get_integer(one, "operation");
        struct dr_err said = {};
        if (!is_mine(s, dr_json_get_integer(one, "run")) || !dr_cli_is_taken_over(c, op_id)) {
            continue;
        }
        if (op_id == 0) {
            dr_cli_warn("run %lld has no operation yet, and the daemon will still start it; see "
                        "drover policy runs",
                        (long long)dr_json_get_integer(one, "run"));
        } else if (dr_cli_halt(c, op_id, &said) != DR_OK) {
            dr_cli_print_error("%s", said.msg);
        }
    }
}

/* Call it when the runner has ended, so that nothing new starts during a question. */
static enum dr_code end_interrupted(struct session *s, struct dr_err *err)
{
    struct dr_cli *c = s->c;
    DR_AUTO(str) struct dr_str stops = {};
    bool has_paused = false;
    halt_runs(s);
    DR_JSON_EACH (one, s->progress.active) {
        const int64_t op_id = dr_json_get_integer(one, "operation");
        struct dr_op op = {};
        if (op_id == 0 || !is_mine(s, dr_json_get_integer(one, "run"))) {
            continue;
        }
        const enum dr_code rc = dr_cli_offer_stop(c, op_id, err);
        DR_TRY(rc == DR_STOPPED ? dr_queue_op(c->queue, op_id, &op, err) : rc);
        has_paused |= op.desired_state == DR_DESIRED_PAUSE;
        if (op.desired_state == DR_DESIRED_RUN && op.ended_at == 0) {
            dr_str_addf(&stops, "%s drover stop %lld",
                        stops.len > 0 ? "," : ". A daemon would go on too; to prevent that:",
                        (long long)op_id);
        }
    }
    if (c->is_interrupted && has_paused && stops.len == 0) { /* policy run would not resume it */
        return dr_fail(err, DR_STOPPED, "interrupted");
    }
    return dr_fail(err, DR_STOPPED, "interrupted; go on with: drover policy run %s%s",
                   dr_shell_quote(c->word_count > 0 ? c->word[0] : "--due").text,
                   dr_str_text(&stops));
}

/* What keeps a policy from running must not end in exit code 0. */
static enum dr_code find_postponed(struct session *s, const struct dr_policy_set *set,
                                   int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *all = nullptr;
    enum dr_code rc = dr_policy_list(s->c->queue, &all, err);
    DR_JSON_EACH (policy, json_object_get(all, "policies")) {
        const json_t *run = json_object_get(policy, "last_run");
        const char *name = dr_json_get_string(policy, "name");
        dr_wall_ms at = 0;
        if (dr_policy_find(set, name) == nullptr) {
            continue;
        }
        if (dr_policy_has_trouble(policy, DR_POLICY_SUSPENDED)) {
            dr_cli_print_error("policy %s is suspended: %s; to go on: drover policy resume %s",
                               name, dr_json_get_string(policy, "reason"),
                               dr_shell_quote(name).text);
            *exit_out = DR_EXIT_REFUSED;
        } else if (dr_parse_instant(dr_json_get_string(policy, "next_run_at"), &at) &&
                   at <= dr_queue_now(s->c->queue) &&
                   (has_status(run, "paused") || has_status(run, "blocked"))) {
            adopt(s, dr_json_get_integer(run, "id"));
        }
    }
    return rc;
}

/* Without an operation no pool has run, which would have done both. */
static void maintain(struct session *s)
{
    struct dr_cli *c = s->c;
    if (s->has_worked) {
        dr_cli_expire_archives_after_pool(c);
        return;
    }
    if (json_array_size(s->mine) == 0) {
        dr_cli_expire_archives(c);
        return;
    }
    dr_cli_maintain_archives(c);
    if (json_object_size(json_object_get(c->config.json, "notify")) > 0 &&
        dr_cli_share(c, nullptr) == DR_OK) {
        dr_notifier_stop(dr_notifier_start(c->queue, c->config.json, c->log));
    }
}

static enum dr_code run_set(struct session *s, const struct dr_policy_set *set, int *exit_out,
                            struct dr_err *err)
{
    struct dr_cli *c = s->c;
    const bool is_due = c->word_count == 0;
    const dr_wall_ms now = dr_queue_now(c->queue);
    const struct dr_policy_sight sight = {.new_upto = is_due ? dr_policy_new_upto(set, now) : now};
    const struct dr_policy_runner_config config = {.queue = c->queue,
                                                   .context = &c->context,
                                                   .rules = &c->config.rules,
                                                   .log = c->log,
                                                   .set = set,
                                                   .due_at = now,
                                                   .name = is_due ? nullptr : c->word[0]};
    int64_t id = 0;
    DR_TRY(dr_policy_sync(c->queue, set, &sight, err));
    if (!is_due) {
        DR_TRY(ask_for_run(c, &id, err));
        adopt(s, id);
    }
    DR_TRY(dr_policy_runner_start(&config, &s->runner, err));
    const enum dr_code rc = work(s, err);
    dr_policy_runner_stop(s->runner);
    DR_TRY(rc == DR_STOPPED ? end_interrupted(s, err) : rc);
    maintain(s);
    c->error_source = DR_AT_DATA;
    return is_due ? find_postponed(s, set, exit_out, err) : DR_OK;
}

/* A wrong file becomes an alert too, if there is a state to keep it. */
static enum dr_code load_for_run(struct dr_cli *c, struct dr_policy_set **out, struct dr_err *err)
{
    enum dr_code rc = dr_cli_policy_load(c, nullptr, out, err);
    if (rc == DR_INPUT && c->word_count == 0 && dr_cli_queue(c, true, nullptr) == DR_OK) {
        const enum dr_code ignored =
            dr_policy_note_wrong_file(c->queue, nullptr, err->msg, nullptr);
        (void)ignored;
    }
    c->error_source = DR_AT_NOTHING;
    if (rc == DR_OK && c->word_count > 0 && dr_policy_find(*out, c->word[0]) == nullptr) {
        return dr_policy_fail_unknown(c->word[0], err);
    }
    return rc == DR_NOT_FOUND ? DR_INPUT : rc;
}

static void dr_auto_session(struct session *s)
{
    json_decref(s->mine);
    json_decref(s->progress.started);
    json_decref(s->progress.active);
}

enum dr_code dr_cli_policy_run(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(policy_set) struct dr_policy_set *set = nullptr;
    if (dr_args_has(c->args, "due") == (c->word_count > 0)) {
        return dr_fail(err, DR_USAGE, "drover policy run needs either a policy's name or --due");
    }
    if (c->served != nullptr) {
        return run_for_client(c, exit_out, err);
    }
    DR_TRY(load_for_run(c, &set, err));
    DR_TRY(dr_cli_check_state(c, false, err));
    DR_TRY(dr_cli_queue(c, false, err));
    DR_TRY(dr_cli_log(c, DR_LOG_WARN, err));
    DR_AUTO(session) struct session s = {.c = c, .mine = json_array()};
    bool is_approved = false;
    DR_TRY(run_set(&s, set, exit_out, err));
    atomic_store(&c->stop->is_graceful, false); /* so that Ctrl-C ends a question */
    DR_TRY(confirm_first_run(c, &is_approved, err));
    DR_TRY(is_approved ? run_set(&s, set, exit_out, err) : DR_OK);
    DR_AUTO(json) json_t *runs = json_array();
    for (size_t i = 0; i < json_array_size(s.mine); i++) {
        json_t *run = nullptr;
        DR_TRY(read_run(c, json_integer_value(json_array_get(s.mine, i)), &run, err));
        dr_json_push(&runs, run);
    }
    DR_TRY(report(c, json_incref(runs), exit_out, err));
    dr_cli_remove_old_records(c);
    return DR_OK;
}
