/* SPDX-License-Identifier: Apache-2.0 */
/* This process as one of the daemons of shared state: what daemons.c, claims.c and owner.c share.
 */
#pragma once

#include <stdatomic.h>

#include "engine/queue/queue.h"

enum queue_rank { QUEUE_RANK_RUN, QUEUE_RANK_WORK, QUEUE_RANK_SERVE };

struct queue_member {
    enum queue_rank rank; /* this and the URL are set before joining */
    char url[DR_NAME_BYTES];
    struct queue_conn *conn; /* this and `beats` belong to the thread that renews the lease */
    int64_t beats;
    _Atomic int64_t leader_term, leader_until; /* until: mono ms */
    atomic_uint leading;                       /* threads between begin_leading and end_leading */
};

/* Leaves, and closes the connection. */
void dr_q_member_fini(struct dr_queue *q);
/* Whether any daemon is alive, or the database cannot tell. Names one. */
bool dr_q_has_daemon(struct dr_queue *q, char *name, size_t name_bytes);
void dr_q_host_name(char name[DR_NAME_BYTES / 2]);

/* Inside a job. */

/* Records where an operation was planned. Does nothing in a data folder. */
DR_MUST enum dr_code dr_q_note_home(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* Removes an operation's conflicts and documents. Does nothing in a data folder. */
DR_MUST enum dr_code dr_q_drop_lists(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* Releases the operations of daemons that have ended. */
DR_MUST enum dr_code dr_q_free_orphans(struct dr_queue *q, struct dr_err *err);
