/* SPDX-License-Identifier: Apache-2.0 */
/* Finds an operation's database again when its address has changed. Any thread. Blocks. */
#ifndef DR_ENGINE_UNDO_ADDRESS_H
#define DR_ENGINE_UNDO_ADDRESS_H

#include "engine/queue/queue.h"
#include "engine/runner.h"

/* Whether two lists of words, separated by spaces, have one in common. Pure. */
bool dr_address_shares_word(const char *a, const char *b);

/* Connects to `url`. DR_REFUSED unless it leads to the database of the plan, or `is_trusted`. */
DR_MUST enum dr_code dr_address_check(const struct dr_op *op,
                                      const struct dr_store_identity *planned, const char *url,
                                      bool is_trusted, struct dr_err *err);
/* DR_REFUSED if `url` is the record of a name that now leads to another database than at the plan.
 * Connects only if the address has changed. */
DR_MUST enum dr_code dr_address_check_name(const char *url, const struct dr_store_identity *planned,
                                           struct dr_err *err);
/* dr_session_open for a step. If the URL's host does not answer, the other members that the plan
 * saw are tried. */
DR_MUST enum dr_code dr_address_open(struct dr_queue *q, const struct dr_context *context,
                                     const struct dr_lease *l, struct dr_session *out,
                                     struct dr_err *err);
/* Replaces op->store_url by that of another member in the same case. */
DR_MUST enum dr_code dr_address_find(struct dr_queue *q, struct dr_op *op, struct dr_err *err);
/* Fails if the store refuses a URL that has no password of its own, as after an import. A store
 * that does not answer passes, since a rollback waits for it. */
DR_MUST enum dr_code dr_address_check_login(const struct dr_op *op, struct dr_err *err);

#endif
