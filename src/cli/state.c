/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and opens shared state. Main thread. */
#include <stdlib.h>
#include <string.h>

#include "cli/cli_private.h"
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

enum dr_code dr_cli_open_state(struct dr_cli *c, bool must_exist, struct dr_err *err)
{
    c->place = DR_AT_STORE;
    if (c->queue != NULL) {
        return DR_OK;
    }
    enum dr_code rc = dr_queue_open_shared(c->state_url, c->data_dir, must_exist, &c->queue, err);
    c->context.queue = c->queue;
    if (rc == DR_UNSUPPORTED) {
        c->place = DR_AT_DATA;
    }
    return rc;
}
