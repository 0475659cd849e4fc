/* SPDX-License-Identifier: Apache-2.0 */
/* The command state migrate. Main thread. */
#include <stdio.h>

#include "cli/commands/service/service.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "engine/import/migrate.h"
#include "engine/queue/migrate.h"
#include "engine/queue/shared.h"

static void print_migration(const struct dr_cli *c, const json_t *result)
{
    const bool was_complete = dr_json_get_flag(result, "was_complete");
    (void)printf("%s: %lld operations (%lld unfinished), %lld archives\n",
                 was_complete    ? "moved already"
                 : c->is_dry_run ? "would move"
                                 : "moved",
                 dr_json_get_integer(result, "operations"),
                 dr_json_get_integer(result, "unfinished"),
                 dr_json_get_integer(result, "archives"));
    if (dr_json_get_integer(result, "number_shift") > 0) {
        (void)printf(
            "the state has other operations, so these have numbers that are higher by %lld\n",
            dr_json_get_integer(result, "number_shift"));
    }
    if (!c->is_dry_run) {
        dr_cli_say(c,
                   "use --state and --archive from now on. %s/queue.db and %s/archive still hold "
                   "passwords and deleted rows, which no longer expire; remove them once drover "
                   "archive verify has passed",
                   c->data_dir, c->data_dir);
    }
}

static enum dr_code report_migration(const struct dr_cli *c, json_t *result, struct dr_err *err)
{
    const json_t *stores = json_object_get(result, "needs_login");
    for (size_t i = 0; i < json_array_size(stores); i++) {
        dr_cli_warn("shared state keeps no passwords; to run or roll back its "
                    "operations, add %s with its password to \"stores\" in the configuration",
                    json_string_value(json_array_get(stores, i)));
    }
    if (c->is_json) {
        return dr_cli_put_json(result, err);
    }
    print_migration(c, result);
    json_decref(result);
    return DR_OK;
}

static enum dr_code confirm_and_migrate(struct dr_cli *c, struct dr_migration *m,
                                        json_t **result_out, struct dr_err *err)
{
    DR_TRY(dr_cli_check_state(c, c->is_dry_run, err));
    if (!c->is_dry_run && !dr_queue_is_closed(m->from)) {
        char what[DR_REASON_BYTES];
        (void)snprintf(
            what, sizeof what,
            "This moves the operations of %s to %s, and the folder then takes no more operations.",
            c->data_dir, dr_queue_location(c->queue));
        DR_TRY(dr_cli_confirm(c, what, "migrate", err));
    }
    m->to = c->queue;
    c->error_source = DR_AT_NOTHING;
    return dr_migrate(m, result_out, err);
}

enum dr_code dr_cli_state_migrate(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_migration m = {
        .archive_url = c->context.archive_url, .by = c->who, .is_dry_run = c->is_dry_run};
    json_t *result = nullptr;
    if (c->state_url == nullptr) {
        return dr_fail(err, DR_USAGE,
                       "drover state migrate needs --state postgres://HOST/DATABASE and --archive "
                       "s3://BUCKET/PREFIX");
    }
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_open_to_migrate(c->data_dir, &m.from, err));
    const enum dr_code rc = confirm_and_migrate(c, &m, &result, err);
    dr_queue_close(m.from);
    return rc == DR_OK ? report_migration(c, result, err) : rc;
}
