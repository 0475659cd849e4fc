/* SPDX-License-Identifier: Apache-2.0 */
/* A request for a rollback, as the command line and the API take it: options that fit archived rows
 * to today's tables, and a new address. Any thread. Blocks. */
#pragma once

#include "data/warning.h"
#include "engine/operation/error_source.h"
#include "engine/queue/queue.h"
#include "engine/runner.h"
#include "engine/undo/choice.h"

struct dr_rollback_request {
    const json_t *fit;     /* see dr_fit_check; may be NULL */
    const json_t *accept;  /* the names of decisions, which are kept like `fit`; may be NULL */
    bool resets_fit;       /* otherwise `fit` is added to the options of earlier rounds */
    const char *url;       /* NULL: the operation's own */
    bool is_same_database; /* the operator vouches for `url` */
    const char *dest_url;  /* of the history table; NULL: the operation's own */
    bool keeps_dest;       /* leave the history table as it is; kept like `fit` */
    bool undoes_later;     /* ignore the operations that have run until now (later.h) */
    bool is_stop;          /* "stop now": it does not repeat a rollback that has ended */
    int64_t to_step;       /* see struct dr_rollback_order; 0: everything */
};

struct dr_rollback {
    struct dr_queue *queue;
    const struct dr_context *context;
    struct dr_op op; /* with the new URL */
    int64_t to_step;
    json_t *fit;                         /* all options that apply, or NULL */
    json_t *job;                         /* with a new URL of the history table, or NULL */
    char words[DR_STORE_IDENTITY_BYTES]; /* of the database at the new URL */
    bool has_new_fit, resets_fit, has_new_url, is_stop;
    const struct dr_choice *choice; /* for the preview of a restore; otherwise NULL */
};

/* Checks the request, which may connect to the store and the history table. Stores nothing, but
 * with a shared state this process remembers the passwords of new URLs. DR_INPUT for a wrong
 * option, and DR_REFUSED if it cannot be rolled back like this. Call dr_rollback_fini afterwards,
 * also on failure. */
DR_MUST enum dr_code dr_rollback_init(struct dr_rollback *r, struct dr_queue *q,
                                      const struct dr_context *context, const struct dr_op *op,
                                      const struct dr_rollback_request *request,
                                      enum dr_error_source *error_source_out, struct dr_err *err);
void dr_rollback_fini(struct dr_rollback *r);
#define dr_auto_rollback dr_rollback_fini

/* Stores options and URLs, and asks for the rollback or for its next round. Durable. Before that it
 * brings the state up to date with the archives, which stays so even if it then fails. DR_REFUSED
 * as for dr_queue_rollback, for options on an erasure, and while records of erasures are lost. Also
 * for a stop of what is rolled back already. Afterwards it writes the archive's generation. */
DR_MUST enum dr_code dr_rollback_ask(const struct dr_rollback *r, const char *by,
                                     const char *reason, struct dr_err *err);

/* Goes through the archive as the rollback would, and leaves store and data folder as they are:
 *   {"operation", "dry_run": true, "complete", "steps",
 *    "items": {"done", "undone", "missing", "conflicts", "misfits", "damaged"},
 *    "differences": [...], "causes": {CAUSE: ITEMS}, "not_restored": [the first lines of the list],
 *    "warnings": [see effects.h], "legal_holds": {NAME: ITEMS} if some items are held}
 * With DR_RESTORE_COMPARE it is quick, and only "differences" is filled. */
DR_MUST enum dr_code dr_rollback_preview(const struct dr_rollback *r, enum dr_restore_mode mode,
                                         json_t **out, enum dr_error_source *error_source_out,
                                         struct dr_err *err);
/* Compares the archive with today's tables, and adds the decisions that are open to `list`.
 * DR_REFUSED with DR_CONSENT_LISTED if there is one. *preview_out gets the comparison, or stays
 * NULL: an operation that is still running must stop at once, and a store that cannot be asked now
 * must not prevent the desired state. The workers keep undecided rows out in any case. */
DR_MUST enum dr_code dr_rollback_guard(const struct dr_rollback *r, struct dr_warnings *list,
                                       json_t **preview_out, struct dr_err *err);
/* One line for each of "differences", with the option that settles it. */
void dr_rollback_print_differences(const json_t *preview, bool with_settled, struct dr_str *out);
/* The four counts of a dry run, and what would not come back. */
void dr_rollback_print_counts(const json_t *preview, struct dr_str *out);
/* A line for the items that stay out because of later operations, if `causes` has any. */
void dr_rollback_print_later(const json_t *causes, int64_t op_id, struct dr_str *out);
void dr_rollback_print_preview(const json_t *preview, struct dr_str *out);
