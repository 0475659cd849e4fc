/* SPDX-License-Identifier: Apache-2.0 */
/* What the files that restore share: one call of restore, its items, and the servers' memory. */
#ifndef DR_STORE_REDIS_RESTORE_PRIVATE_H
#define DR_STORE_REDIS_RESTORE_PRIVATE_H

#include "store/redis/big_private.h"

#define RD_POINT_RESTORE_SENT "store.redis.restore.sent"
#define RD_CLOCK_UNKNOWN INT64_MIN

enum {
    RD_GROUP_KEYS = 4096, /* several packets, so that drover and the server work at the same time */
    RD_REASON_BYTES = 512,
    RD_WRITE_TRIES_MAX = 3,
};

/*     +---------------------------+ it was gone again
 *     v                           |
 *   PENDING --> WRITTEN or TAKEN -+-> SETTLED
 *     |                                 ^
 *     +---------------------------------+ expired, refused, or no room */
enum rd_entry_state { RD_PENDING, RD_WRITTEN, RD_TAKEN, RD_SETTLED };

struct rd_entry {
    const struct dr_item *item;
    struct rd_value value;
    enum rd_entry_state state;
    uint64_t memory_bytes; /* an estimate of what it takes on the server */
    struct rd_node *node;  /* whose memory it needs */
    bool is_redirected;    /* that is not the slot's owner */
    bool needs_write;      /* a look has shown that the key is absent, or is to be overwritten */
    uint32_t tries;
};

/* Entries of one node and one encoding. */
struct rd_group {
    size_t count;
    struct rd_entry *entry[RD_GROUP_KEYS];
};

struct rd_restoring {
    struct rd_store *s;
    const char *node;
    const struct dr_parts *parts;
    bool *is_wanted; /* for each item; NULL: all */
    const struct dr_batch *batch;
    struct dr_tally *tally;
    bool overwrite;
    bool is_dry_run;
    struct rd_entry entry[RD_GROUP_KEYS];
    struct rd_group group, part; /* being worked on, and a selection from it */
};

/* ---- restore.c ---- */
static inline void rd_settle(struct rd_entry *e, uint64_t *count)
{
    e->state = RD_SETTLED;
    (*count)++;
}
DR_MUST enum dr_code rd_reject(struct rd_restoring *run, struct rd_entry *e,
                               enum dr_reject_cause cause, const char *reason, struct dr_err *err);
DR_MUST enum dr_code rd_reject_taken(struct rd_restoring *run, struct rd_entry *e,
                                     struct dr_err *err);
/* `need_bytes` is what the reason names. */
DR_MUST enum dr_code rd_reject_for_room(struct rd_restoring *run, struct rd_entry *e,
                                        uint64_t need_bytes, struct dr_err *err);
/* Rejects the entry only if the server is known to refuse that much. */
DR_MUST enum dr_code rd_reject_beyond_limits(struct rd_restoring *run, struct rd_entry *e,
                                             struct rd_limits wanted, struct dr_err *err);
/* Handles the error reply to a write: a misfit if the key is to blame, and an error otherwise. */
DR_MUST enum dr_code rd_judge_refusal(struct rd_restoring *run, struct rd_entry *e,
                                      struct rd_node *n, const redisReply *r, const char *command,
                                      struct dr_err *err);
/* The time by which the server expires keys, or RD_CLOCK_UNKNOWN. */
DR_MUST enum dr_code rd_read_clock(const struct rd_store *s, struct rd_node *n, int64_t *now_ms_out,
                                   struct dr_err *err);

/* ---- restore_write.c ---- */
/* Afterwards the entries are WRITTEN, TAKEN or SETTLED, or PENDING for another try. */
DR_MUST enum dr_code rd_write_group(struct rd_restoring *run, const struct rd_group *g,
                                    struct dr_err *err);
/* For a dry run: asks whether the server would take the entries, and settles them. */
DR_MUST enum dr_code rd_rehearse_group(struct rd_restoring *run, const struct rd_group *g,
                                       struct dr_err *err);

/* ---- restore_check.c ---- */
/* Reads the keys of the WRITTEN and TAKEN entries, and settles them or makes them PENDING. */
DR_MUST enum dr_code rd_check_group(struct rd_restoring *run, const struct rd_group *g,
                                    struct dr_err *err);
/* Settles the entries whose key exists, and marks the others with `needs_write`. */
DR_MUST enum dr_code rd_find_taken(struct rd_restoring *run, const struct rd_group *g,
                                   struct dr_err *err);

/* ---- restore_big.c ---- */
/* Settles the entry. */
DR_MUST enum dr_code rd_restore_big(struct rd_restoring *run, struct rd_entry *e,
                                    struct dr_err *err);

/* ---- room.c ---- */
DR_MUST enum dr_code rd_room_read(const struct rd_store *s, struct rd_node *n, struct dr_err *err);
/* What may still be used, as of the last reading. */
uint64_t rd_room_spare(const struct rd_node *n);
/* What the server's tables may take when so many keys are added. */
uint64_t rd_room_growth(const struct rd_node *n, uint64_t keys, uint64_t expiring_keys);
/* The most keys to write between two readings. */
size_t rd_room_keys_max(const struct rd_node *n);
/* Reads again and again, for a second at most, until `need_bytes` are spare. */
DR_MUST enum dr_code rd_room_await(const struct rd_store *s, struct rd_node *n, uint64_t need_bytes,
                                   struct dr_err *err);
/* Where the memory is unknown: the replies to DBSIZE before and after `added` keys were written. */
void rd_room_note_sizes(struct rd_node *n, const redisReply *before, const redisReply *after,
                        uint64_t added);
void rd_room_explain(const struct rd_node *n, uint64_t need_bytes, char out[RD_REASON_BYTES]);

#endif
