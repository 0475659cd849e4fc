/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and opens shared state, and moves a data folder there. Main thread. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/named.h"
#include "base/text.h"
#include "cli/cli_private.h"
#include "engine/operation/migrate.h"
#include "engine/queue/migrate.h"
#include "engine/queue/shared.h"

/* An empty option means the data folder, whatever the variable and the configuration say. */
enum dr_code dr_cli_read_state_url(struct dr_cli *c, struct dr_err *err)
{
    const struct dr_given *given =
        dr_args_given(c->args, dr_option_find(dr_global_options(), "state"));
    const char *variable = getenv("DROVER_STATE");
    const char *url = given != NULL                             ? given->text
                      : variable != NULL && variable[0] != '\0' ? variable
                                                                : c->config.state;
    if (url == NULL || url[0] == '\0') {
        return DR_OK;
    }
    c->state_url = dr_strdup(url);
    if (given != NULL && (strchr(url, '@') != NULL || strcasestr(url, "pass") != NULL)) {
        dr_cli_hide_word(given->text);
    }
    return c->state_url == NULL ? dr_fail_nomem(err) : DR_OK;
}

static enum dr_code refuse_local_archives(const struct dr_cli *c, struct dr_err *err)
{
    return c->context.archive_url != NULL
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "shared state needs shared archives, or no other machine could take an "
                         "operation over or roll it back; add --archive s3://BUCKET/PREFIX or set "
                         "$DROVER_ARCHIVE");
}

enum dr_code dr_cli_open_state(struct dr_cli *c, bool must_exist, struct dr_err *err)
{
    char *resolved = NULL;
    c->place = DR_AT_STORE;
    enum dr_code rc = must_exist ? DR_OK : refuse_local_archives(c, err);
    if (rc != DR_OK || c->queue != NULL) {
        return rc;
    }
    rc = dr_named_resolve(c->state_url, &resolved, err);
    if (rc == DR_OK) {
        rc = dr_queue_open_shared(resolved != NULL ? resolved : c->state_url, c->data_dir,
                                  must_exist, &c->queue, err);
    }
    dr_text_wipe(resolved);
    c->context.queue = c->queue;
    if (rc == DR_UNSUPPORTED) {
        c->place = DR_AT_DATA;
    }
    return rc;
}

enum dr_code dr_cli_check_state(struct dr_cli *c, bool is_dry_run, struct dr_err *err)
{
    if (c->state_url == NULL) {
        return DR_OK;
    }
    enum dr_code rc = refuse_local_archives(c, err);
    if (rc == DR_OK) {
        rc = dr_cli_open_state(c, is_dry_run, err);
    }
    if (rc == DR_NOT_FOUND && is_dry_run) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* ---- drover state migrate ---- */

static long long number_in(const json_t *result, const char *key)
{
    return json_integer_value(json_object_get(result, key));
}

static void print_migration(const struct dr_cli *c, const json_t *result)
{
    const bool was_complete = json_is_true(json_object_get(result, "was_complete"));
    (void)printf("%s: %lld operations (%lld unfinished), %lld archives\n",
                 was_complete    ? "moved already"
                 : c->is_dry_run ? "would move"
                                 : "moved",
                 number_in(result, "operations"), number_in(result, "unfinished"),
                 number_in(result, "archives"));
    if (number_in(result, "number_shift") > 0) {
        (void)printf(
            "the state has other operations, so these have numbers that are higher by %lld\n",
            number_in(result, "number_shift"));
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
        (void)fprintf(stderr,
                      "warning: shared state keeps no passwords; to run or roll back its "
                      "operations, add %s with its password to \"stores\" in the configuration\n",
                      json_string_value(json_array_get(stores, i)));
    }
    if (c->is_json) {
        return dr_cli_put_json(result, err);
    }
    print_migration(c, result);
    json_decref(result);
    return DR_OK;
}

enum dr_code dr_cli_state_migrate(struct dr_cli *c, DR_UNUSED int *exit_out, struct dr_err *err)
{
    struct dr_migration m = {
        .archive_url = c->context.archive_url, .by = c->who, .is_dry_run = c->is_dry_run};
    json_t *result = NULL;
    if (c->state_url == NULL) {
        return dr_fail(err, DR_USAGE,
                       "drover state migrate needs --state postgres://HOST/DATABASE and --archive "
                       "s3://BUCKET/PREFIX");
    }
    c->place = DR_AT_DATA;
    enum dr_code rc = dr_queue_open_to_migrate(c->data_dir, &m.from, err);
    if (rc == DR_OK) {
        rc = dr_cli_check_state(c, c->is_dry_run, err);
    }
    if (rc == DR_OK && !c->is_dry_run && !dr_queue_is_closed(m.from)) {
        char what[DR_REASON_BYTES];
        (void)snprintf(
            what, sizeof what,
            "This moves the operations of %s to %s, and closes the folder's queue for good.",
            c->data_dir, dr_queue_place(c->queue));
        rc = dr_cli_confirm(c, what, "migrate", err);
    }
    if (rc == DR_OK) {
        m.to = c->queue;
        c->place = DR_AT_NOTHING;
        rc = dr_migrate(&m, &result, err);
    }
    dr_queue_close(m.from);
    return rc == DR_OK ? report_migration(c, result, err) : rc;
}
