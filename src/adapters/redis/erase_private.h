/* SPDX-License-Identifier: Apache-2.0 */
/* What the files that erase share: one call of erase, and groups of its items. */
#pragma once

#include "adapters/redis/redis_private.h"

#define REDIS_ERASE_POINT_SENT "store.redis.erase.sent"

/* What goes with an item, in an array beside the items. */
struct redis_erase_more {
    struct dr_item *origin; /* in the batch */
    struct dr_item trash;   /* where it goes to be shrunk; key NULL: it is erased where it is */
    const char *type;       /* of those that are shrunk */
    struct dr_item logged;  /* the value as the log shows it, in `key` */
    bool is_plain, is_big;  /* as in struct redis_value; false without a value */
};

struct redis_erase_group {
    struct dr_item *item;
    struct redis_erase_more *more;
    size_t count;
};

struct redis_erase_run {
    struct redis_store *s;
    const struct dr_range *range;
    struct redis_spec *spec;
    const struct dr_batch *batch;
    struct dr_tally *tally;
    size_t keys_per_command; /* 1 while each erased key is logged */
    bool checks_conditions;  /* only the script can erase then */
    int log_fd;
    bool has_log;
    struct dr_str log_text;
    struct redis_erase_group all; /* the batch */
};

static inline const char *redis_erase_command(const struct redis_store *s)
{
    return s->lacks_unlink ? "DEL" : "UNLINK";
}

/* Copy the batch into run->all, find the big ones, open the log and read what it shall say. */
DR_MUST enum dr_code redis_erase_prepare(struct redis_erase_run *run, struct dr_err *err);
/* Erases the unchanged items of `g`. Those that the server refused to handle stay in `g`. */
DR_MUST enum dr_code redis_erase_by_script(struct redis_erase_run *run, struct redis_erase_group *g,
                                           struct dr_err *err);
/* Sets the planned expiry on the keys of run->all that still meet the conditions. */
DR_MUST enum dr_code redis_erase_expire(struct redis_erase_run *run, struct dr_err *err);
/* WATCHes a big key and compares it. Sets `to` to where the transaction must go. */
DR_MUST enum dr_code redis_erase_look_at_big(struct redis_erase_run *run, struct redis_target *to,
                                             const struct dr_item *item, enum redis_verdict *out,
                                             struct dr_err *err);
/* For a server that refuses transactions: renames the one key of `g`, compares it where nobody else
 * changes it, and then unlinks it or gives it its name again. */
DR_MUST enum dr_code redis_erase_big_when_full(struct redis_erase_run *run,
                                               const struct redis_erase_group *g,
                                               struct dr_err *err);
/* Erases run->all by name, whatever the values are. */
DR_MUST enum dr_code redis_erase_unlink(struct redis_erase_run *run, struct dr_err *err);
/* The key was really erased: marks its item and notes its line for the log. */
void redis_erase_note_erased(struct redis_erase_run *run, const struct redis_erase_more *more);
/* One command has removed `gone` of `count` keys that had just been compared. */
void redis_erase_count_unlinked(struct redis_erase_run *run, const struct redis_erase_more *more,
                                size_t count, uint64_t gone);
/* Write and close the log, whatever happened before; what was erased is on record. */
DR_MUST enum dr_code redis_erase_finish(struct redis_erase_run *run, struct dr_err *err);
