/* SPDX-License-Identifier: Apache-2.0 */
/* Carries a data folder into shared state and a bucket: `drover state migrate`. Blocks. */
#pragma once

#include "engine/queue/queue.h"

struct dr_migration {
    struct dr_queue *from; /* from dr_queue_open_to_migrate */
    struct dr_queue *to;   /* a dry run: NULL if the state does not exist yet */
    const char *archive_url;
    const char *by;
    bool is_dry_run;
};

/* Takes the folder's lock, uploads the archives, and moves the queue without its passwords. May be
 * killed and repeated. *out has "operations", "unfinished", "archives", "number_shift",
 * "was_complete", "dry_run", and "needs_login": the stores that no daemon could log in to with this
 * configuration. Release it with json_decref. */
DR_MUST enum dr_code dr_migrate(const struct dr_migration *m, json_t **out, struct dr_err *err);
