/* SPDX-License-Identifier: Apache-2.0 */
/* Finds an operation's database again when its address has changed. Any thread. Blocks. */
#pragma once

#include "engine/queue/queue.h"
#include "engine/runner.h"
#include "sql/db/sqldb.h"
#include "store/identity.h"

/* The database of an operation's plan. */
struct dr_address_plan {
    int64_t op_id;
    dr_wall_ms at;
    struct dr_store_identity identity;
};
DR_MUST enum dr_code dr_address_read_plan(struct dr_queue *q, int64_t op_id,
                                          struct dr_address_plan *out, struct dr_err *err);
/* DR_REFUSED if the words show another database. Pure. */
DR_MUST enum dr_code dr_address_compare(const struct dr_address_plan *plan,
                                        const struct dr_store_identity *found, struct dr_err *err);
/* The same for a store, which may be NULL. */
DR_MUST enum dr_code dr_address_confirm(const struct dr_address_plan *plan, struct dr_store *store,
                                        struct dr_err *err);
/* The same as the check of a dr_sqldb_gate. */
DR_MUST enum dr_code dr_address_confirm_sql(const void *plan, struct dr_sqldb *db,
                                            struct dr_err *err);
/* Records that the database at the address of an ended operation replaces that of its plan. */
DR_MUST enum dr_code dr_address_accept(struct dr_queue *q, int64_t op_id, const char *by,
                                       struct dr_err *err);

/* dr_store_identify on a connection of its own. */
DR_MUST enum dr_code dr_address_identify(const char *url, const char *node,
                                         struct dr_store_identity *out, struct dr_err *err);
/* Connects to `url`. DR_REFUSED unless it leads to the database of the plan, or `is_trusted`.
 * `words_out` gets the words by which the operation knows its database from then on. */
DR_MUST enum dr_code dr_address_check(const struct dr_op *op,
                                      const struct dr_store_identity *planned, const char *url,
                                      bool is_trusted, char words_out[DR_STORE_IDENTITY_BYTES],
                                      struct dr_err *err);
/* DR_REFUSED if `url` is the record of a name that now leads to another database than at the plan.
 * Connects only if the address has changed. */
DR_MUST enum dr_code dr_address_check_name(const char *url, const struct dr_store_identity *planned,
                                           struct dr_err *err);
/* DR_REFUSED if the operation's URL names another SQLite file than at the plan. A file that cannot
 * be opened passes, since nothing is written to it. */
DR_MUST enum dr_code dr_address_check_file(const struct dr_op *op,
                                           const struct dr_store_identity *planned,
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
