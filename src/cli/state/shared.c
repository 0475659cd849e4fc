/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses and opens shared state. Main thread. */
#include <stdlib.h>
#include <string.h>

#include "base/named.h"
#include "base/text.h"
#include "cli/state/state.h"
#include "engine/queue/legal_holds.h"
#include "engine/queue/shared.h"

/* An empty option means the data folder, whatever the variable and the configuration say. */
enum dr_code dr_cli_read_state_url(struct dr_cli *c, struct dr_err *err)
{
    const struct dr_given *given =
        dr_args_given(c->args, dr_option_find(dr_global_options(), "state"));
    const char *variable = getenv("DROVER_STATE");
    const char *url = given != nullptr                             ? given->text
                      : variable != nullptr && variable[0] != '\0' ? variable
                                                                   : c->config.state;
    if (url == nullptr && c->config.state_entry != nullptr) {
        return dr_named_resolve_state(c->config.state_entry, &c->state_url, err);
    }
    if (url == nullptr || url[0] == '\0') {
        return DR_OK;
    }
    c->state_url = dr_strdup(url);
    if (given != nullptr && (strchr(url, '@') != nullptr || strcasestr(url, "pass") != nullptr)) {
        dr_cli_hide_word(given->text);
    }
    return DR_OK;
}

static enum dr_code refuse_local_archives(const struct dr_cli *c, struct dr_err *err)
{
    return c->context.archive_url != nullptr
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "shared state needs shared archives, or no other machine could take an "
                         "operation over or roll it back; add --archive s3://BUCKET/PREFIX or set "
                         "$DROVER_ARCHIVE");
}

enum dr_code dr_cli_open_state(struct dr_cli *c, bool must_exist, struct dr_err *err)
{
    DR_AUTO(secret) char *resolved = nullptr;
    c->error_source = DR_AT_STORE;
    DR_TRY(must_exist ? DR_OK : refuse_local_archives(c, err));
    if (c->queue != nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_named_resolve(c->state_url, &resolved, err));
    const enum dr_code rc = dr_queue_open_shared(resolved != nullptr ? resolved : c->state_url,
                                                 c->data_dir, must_exist, &c->queue, err);
    c->context.queue = c->queue;
    if (rc == DR_OK) {
        dr_queue_legal_watch(c->queue)->archive_url = c->context.archive_url;
    }
    if (rc == DR_UNSUPPORTED || rc == DR_BUSY) {
        c->error_source = DR_AT_DATA;
    }
    return rc;
}

enum dr_code dr_cli_check_state(struct dr_cli *c, bool is_dry_run, struct dr_err *err)
{
    if (c->state_url == nullptr) {
        return DR_OK;
    }
    DR_TRY(refuse_local_archives(c, err));
    const enum dr_code rc = dr_cli_open_state(c, is_dry_run, err);
    if (rc == DR_NOT_FOUND && is_dry_run) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* ---- drover state migrate ---- */
