/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a thread whose lease has run out from committing, even if it is frozen after its last
 * check. The check comes right before each COMMIT, and the server ends a transaction that has been
 * idle for `idle_s`. So nothing commits later than that after the lease. */
#ifndef DR_STORE_CONNECTION_SQLDB_FENCE_H
#define DR_STORE_CONNECTION_SQLDB_FENCE_H

#include "base/err.h"

struct dr_sqldb_fence {
    enum dr_code (*check)(void *arg, struct dr_err *err); /* DR_OK or DR_LOST */
    void *arg;
    unsigned idle_s;
};
/* For all transactions of the calling thread, until it is called with NULL. Keeps the pointer. */
void dr_sqldb_set_fence(const struct dr_sqldb_fence *fence);

#endif
