/* SPDX-License-Identifier: Apache-2.0 */
/* One connection of the queue to PostgreSQL: shared by link.c and postgres.c. */
#pragma once

#include "engine/queue/db/queue_private.h"
#include "sql/db/sqldb.h"

constexpr int LINK_PENDING_MAX = 256;

struct queue_link {
    struct dr_sqldb *db; /* NULL: not connected */
    bool was_connected;
    bool is_in_transaction;
    bool has_written; /* in this transaction */
    bool is_bulk;     /* this transaction may move many steps, so its answers may take long */
    dr_mono_ms down_since, next_try_at;
    struct dr_err down_err;
    /* Statements whose answer nobody waits for yet. Their parameters are in the arena. */
    struct dr_sqldb_call pending[LINK_PENDING_MAX];
    size_t pending_count, pending_bytes;
    struct dr_arena *arena;
    /* The committer's. */
    int64_t writer, commit_number, seen_version;
};

/* Connects unless it is connected. Outside a transaction only. */
DR_MUST enum dr_code dr_q_link_connect(struct queue_conn *c, struct dr_err *err);
/* Ends a transaction without its pending statements. */
void dr_q_link_rollback(struct queue_conn *c);
void dr_q_link_disconnect(struct queue_conn *c);

/* See struct queue_dialect. */
void dr_q_link_close(struct queue_conn *c);
DR_MUST enum dr_code dr_q_link_run(struct queue_statement *st, const struct dr_value *value,
                                   unsigned count, uint64_t *changed, struct dr_err *err);
DR_MUST enum dr_code dr_q_link_start(struct queue_statement *st, const struct dr_value *value,
                                     unsigned count, struct dr_err *err);
DR_MUST enum dr_code dr_q_link_step(struct queue_statement *st, bool *has_row_out,
                                    struct dr_err *err);
struct dr_value dr_q_link_column(struct queue_statement *st, int column);
void dr_q_link_reset(struct queue_statement *st);
