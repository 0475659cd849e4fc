/* SPDX-License-Identifier: Apache-2.0 */
/* The command cleanup. health_cmd.c has the parts that options name. Main thread. */
#include <stdio.h>

#include "base/clock.h"
#include "base/mem.h"
#include "cli/commands/service/cleanup_archives.h"
#include "cli/commands/service/service.h"
#include "cli/output/output.h"
#include "cli/state/history.h"
#include "cli/state/state.h"
#include "engine/address/address.h"
#include "engine/job/cleanup.h"

constexpr int CLEANUPS_MAX = 256;

static const uint64_t older_than_ms_default = 30ULL * 24 * 3600 * 1000;

struct tally {
    uint64_t done, failed;
    enum dr_code first_code; /* of the failures */
};

/* Remove one leftover in its store and record how that went. */
static enum dr_code do_cleanup(struct dr_cli *c, const struct dr_cleanup *one, struct tally *t,
                               struct dr_err *err)
{
    struct dr_err failure = {};
    enum dr_code rc = dr_job_clean_up(c->queue, &c->context, one, &failure);
    if (rc == DR_OK) {
        t->done++;
    } else {
        t->failed++;
        t->first_code = t->first_code == DR_OK ? rc : t->first_code;
        dr_cli_print_error("cleanup of operation %lld on %s: %s", (long long)one->op_id, one->node,
                           failure.msg);
    }
    return dr_queue_cleanup_done(c->queue, one->id, rc == DR_OK ? nullptr : failure.msg, err);
}

static void list_cleanup(const struct dr_cleanup *one, bool is_due)
{
    dr_cli_put_line("op %lld step %lld on %s%s: %s%s%s", (long long)one->op_id,
                    (long long)one->step_id, one->node, is_due ? "" : " (not yet due)",
                    one->command, one->last_error[0] != '\0' ? "; last error: " : "",
                    one->last_error);
}

/* Runs all due cleanups. Failed records remain, so only a full page of successes means there may be
 * more. */
static enum dr_code do_cleanups(struct dr_cli *c, bool is_dry_run, struct tally *t,
                                struct dr_err *err)
{
    uint32_t count = 0;
    uint64_t done_before;
    DR_AUTO(free) struct dr_cleanup *page = dr_calloc(CLEANUPS_MAX, sizeof *page);
    do {
        done_before = t->done;
        DR_TRY(dr_queue_cleanups(c->queue, true, page, CLEANUPS_MAX, &count, err));
        for (uint32_t i = 0; i < count; i++) {
            if (page[i].is_done) {
                continue;
            }
            if (!is_dry_run) {
                DR_TRY(do_cleanup(c, &page[i], t, err));
                continue;
            }
            t->done++;
            if (!c->is_json) {
                list_cleanup(&page[i], true);
            }
        }
    } while (!is_dry_run && count == CLEANUPS_MAX && t->done > done_before && t->failed == 0);
    return DR_OK;
}

/* The owner cleans up by itself, and a second cleanup would conflict with it. */
static enum dr_code may_clean(struct dr_cli *c, bool is_dry_run, bool *may_out, struct dr_err *err)
{
    *may_out = true;
    if (is_dry_run) {
        return DR_OK;
    }
    if (c->served != nullptr) {
        dr_cli_say(c, "the daemon removes leftovers in the database by itself");
        *may_out = false;
        return DR_OK;
    }
    /* Leftovers of sharded tables are found through the catalog. */
    enum dr_code rc = dr_cli_open_catalog(c, false, err);
    if (rc == DR_BUSY) {
        dr_cli_say(c, "leftovers in the database are left to the owner of the data folder (%s)",
                   c->owner.holder);
        dr_err_clear(err);
        *may_out = false;
        return DR_OK;
    }
    return rc;
}

static enum dr_code accept_database(struct dr_cli *c, struct dr_err *err)
{
    DR_TRY(dr_cli_queue(c, true, err));
    return dr_address_accept(c->queue, (int64_t)dr_args_u64(c->args, "same-database", 0), c->who,
                             err);
}

enum dr_code dr_cli_cleanup(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct tally t = {};
    DR_AUTO(cli_expired) struct dr_cli_expired expired = {};
    bool may = false;
    bool is_dry_run = dr_args_has(c->args, "dry-run");
    uint64_t age_ms = older_than_ms_default;
    dr_wall_ms now = dr_wall_now();
    (void)dr_parse_duration_ms(dr_args_text(c->args, "older-than", "30d"), &age_ms);
    if (dr_args_has(c->args, "same-database") && !is_dry_run) {
        DR_TRY(accept_database(c, err));
    }
    if (dr_cli_cleanup_parts(c->args) != 0) {
        return dr_cli_cleanup_named(c, dr_cli_cleanup_parts(c->args), exit_out, err);
    }
    DR_TRY(dr_cli_queue(c, true, err));
    DR_TRY(may_clean(c, is_dry_run, &may, err));
    if (may) {
        DR_TRY(do_cleanups(c, is_dry_run, &t, err));
    }
    DR_TRY(dr_cli_cleanup_erasures(c, &expired, err));
    dr_cli_catch_up_history(c);
    dr_wall_ms before = age_ms > (uint64_t)now ? 0 : now - (dr_wall_ms)age_ms;
    struct dr_retention old = {.before = before, .is_dry_run = is_dry_run};
    DR_TRY(dr_history_prune(c->queue, &old, err));
    DR_TRY(dr_cli_find_kept_archives(c, &expired, err));
    if (t.failed > 0) {
        *exit_out = (int)dr_exit_of(t.first_code, DR_AT_STORE);
    }
    if (c->is_json) {
        json_t *result =
            json_pack("{s:b, s:I, s:I, s:I, s:I}", "dry_run", is_dry_run ? 1 : 0, "leftovers",
                      (json_int_t)t.done, "failed", (json_int_t)t.failed, "operations",
                      (json_int_t)old.ops, "steps", (json_int_t)old.steps);
        dr_cli_expired_add_json(&expired, &result);
        return dr_cli_put_json(result, err);
    }
    (void)printf("%s: %llu leftovers in databases, %llu old operations with %llu steps\n",
                 is_dry_run ? "would remove" : "removed", (unsigned long long)t.done,
                 (unsigned long long)old.ops, (unsigned long long)old.steps);
    dr_cli_expired_print_kept(&expired);
    return DR_OK;
}
