/* SPDX-License-Identifier: Apache-2.0 */
/* The literals of a condition are row data, so they last only as long as the archive. Without an
 * archive they last for 30 days, or until the operation's record is removed. Any thread. Blocks. */
#pragma once

#include "engine/queue/queue.h"

/* Takes them out of the state, the audit and the certificates. A long backlog needs several calls.
 */
DR_MUST enum dr_code dr_literals_expire(struct dr_queue *q, dr_wall_ms now, struct dr_err *err);
/* Call it before dr_queue_retain, because certificates outlast their operations. */
DR_MUST enum dr_code dr_literals_expire_for(struct dr_queue *q, const struct dr_retention *r,
                                            struct dr_err *err);
