/* SPDX-License-Identifier: Apache-2.0 */
/* What the files that restore share: one call of restore, its items, and the servers' memory. */
#pragma once

#include "adapters/redis/big_private.h"

#define REDIS_POINT_RESTORE_SENT "store.redis.restore.sent"
constexpr int64_t REDIS_CLOCK_UNKNOWN = INT64_MIN;

/* several packets, so that drover and the server work at the same time */
constexpr int REDIS_GROUP_KEYS = 4096;
constexpr size_t REDIS_REASON_BYTES = 512;
constexpr int REDIS_WRITE_TRIES_MAX = 3;

/*     +---------------------------+ it was gone again
 *     v                           |
 *   PENDING --> WRITTEN or TAKEN -+-> SETTLED
 *     |                                 ^
 *     +---------------------------------+ expired, refused, or no room */
enum redis_entry_state { REDIS_PENDING, REDIS_WRITTEN, REDIS_TAKEN, REDIS_SETTLED };

struct redis_entry {
    const struct dr_item *item;
    struct redis_value value;
    enum redis_entry_state state;
    uint64_t memory_bytes;   /* an estimate of what it takes on the server */
    struct redis_node *node; /* whose memory it needs */
    bool is_redirected;      /* that is not the slot's owner */
    bool needs_write;        /* a look has shown that the key is absent, or is to be overwritten */
    uint32_t tries;
};

/* Entries of one node and one encoding. */
struct redis_group {
    size_t count;
    struct redis_entry *entry[REDIS_GROUP_KEYS];
};

struct redis_restoring {
    struct redis_store *s;
    const char *node;
    const struct dr_parts *parts;
    bool *is_wanted; /* for each item; NULL: all */
    const struct dr_batch *batch;
    struct dr_tally *tally;
    bool overwrite;
    bool is_dry_run;
    struct redis_entry entry[REDIS_GROUP_KEYS];
    struct redis_group group, part; /* being worked on, and a selection from it */
};

/* ---- restore.c ---- */
static inline void redis_settle(struct redis_entry *e, uint64_t *count)
{
    e->state = REDIS_SETTLED;
    (*count)++;
}
DR_MUST enum dr_code redis_reject(struct redis_restoring *run, struct redis_entry *e,
                                  enum dr_reject_cause cause, const char *reason,
                                  struct dr_err *err);
DR_MUST enum dr_code redis_reject_taken(struct redis_restoring *run, struct redis_entry *e,
                                        struct dr_err *err);
/* `need_bytes` is what the reason names. */
DR_MUST enum dr_code redis_reject_for_room(struct redis_restoring *run, struct redis_entry *e,
                                           uint64_t need_bytes, struct dr_err *err);
/* Rejects the entry only if the server is known to refuse that much. */
DR_MUST enum dr_code redis_reject_beyond_limits(struct redis_restoring *run, struct redis_entry *e,
                                                struct redis_limits wanted, struct dr_err *err);
/* Handles the error reply to a write: a misfit if the key is to blame, and an error otherwise. */
DR_MUST enum dr_code redis_judge_refusal(struct redis_restoring *run, struct redis_entry *e,
                                         struct redis_node *n, const redisReply *r,
                                         const char *command, struct dr_err *err);
/* The time by which the server expires keys, or REDIS_CLOCK_UNKNOWN. */
DR_MUST enum dr_code redis_read_clock(const struct redis_store *s, struct redis_node *n,
                                      int64_t *now_ms_out, struct dr_err *err);

/* ---- restore_write.c ---- */
/* Afterwards the entries are WRITTEN, TAKEN or SETTLED, or PENDING for another try. */
DR_MUST enum dr_code redis_write_group(struct redis_restoring *run, const struct redis_group *g,
                                       struct dr_err *err);
/* For a dry run: asks whether the server would take the entries, and settles them. */
DR_MUST enum dr_code redis_rehearse_group(struct redis_restoring *run, const struct redis_group *g,
                                          struct dr_err *err);

/* ---- restore_check.c ---- */
/* Reads the keys of the WRITTEN and TAKEN entries, and settles them or makes them PENDING. */
DR_MUST enum dr_code redis_check_group(struct redis_restoring *run, const struct redis_group *g,
                                       struct dr_err *err);
/* Settles the entries whose key exists, and marks the others with `needs_write`. */
DR_MUST enum dr_code redis_find_taken(struct redis_restoring *run, const struct redis_group *g,
                                      struct dr_err *err);

/* ---- restore_big.c ---- */
/* Settles the entry. */
DR_MUST enum dr_code redis_restore_big(struct redis_restoring *run, struct redis_entry *e,
                                       struct dr_err *err);

/* ---- room.c ---- */
DR_MUST enum dr_code redis_room_read(const struct redis_store *s, struct redis_node *n,
                                     struct dr_err *err);
/* What may still be used, as of the last reading. */
uint64_t redis_room_spare(const struct redis_node *n);
/* What the server's tables may take when so many keys are added. */
uint64_t redis_room_growth(const struct redis_node *n, uint64_t keys, uint64_t expiring_keys);
/* The most keys to write between two readings. */
size_t redis_room_keys_max(const struct redis_node *n);
/* Reads again and again, for a second at most, until `need_bytes` are spare. */
DR_MUST enum dr_code redis_room_await(const struct redis_store *s, struct redis_node *n,
                                      uint64_t need_bytes, struct dr_err *err);
/* Where the memory is unknown: the replies to DBSIZE before and after `added` keys were written. */
void redis_room_note_sizes(struct redis_node *n, const redisReply *before, const redisReply *after,
                           uint64_t added);
void redis_room_explain(const struct redis_node *n, uint64_t need_bytes,
                        char out[REDIS_REASON_BYTES]);
