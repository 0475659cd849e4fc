/* SPDX-License-Identifier: Apache-2.0 */
/* What the files that erase share: one call of erase, and groups of its items. */
#ifndef DR_STORE_REDIS_ERASE_PRIVATE_H
#define DR_STORE_REDIS_ERASE_PRIVATE_H

#include "store/redis/redis_private.h"

#define ER_POINT_SENT "store.redis.erase.sent"

/* What goes with an item, in an array beside the items. */
struct er_more {
    struct dr_item *origin; /* in the batch */
    struct dr_item trash;   /* where it goes to be shrunk; key NULL: it is erased where it is */
    const char *type;       /* of those that are shrunk */
    struct dr_item logged;  /* the value as the log shows it, in `key` */
};

struct er_group {
    struct dr_item *item;
    struct er_more *more;
    size_t count;
};

struct er_run {
    struct rd_store *s;
    const struct dr_range *range;
    struct rd_spec *spec;
    const struct dr_batch *batch;
    struct dr_tally *tally;
    size_t keys_per_command; /* 1 while each erased key is logged */
    bool checks_conditions;  /* only the script can erase then */
    int log_fd;
    bool has_log;
    struct dr_str log_text;
    struct er_group all; /* the batch */
};

static inline const char *er_command(const struct rd_store *s)
{
    return s->lacks_unlink ? "DEL" : "UNLINK";
}

/* Copy the batch into run->all, find the big ones, open the log and read what it shall say. */
DR_MUST enum dr_code er_prepare(struct er_run *run, struct dr_err *err);
/* Erases the unchanged items of `g`. Those that the server refused to handle stay in `g`. */
DR_MUST enum dr_code er_erase_by_script(struct er_run *run, struct er_group *g, struct dr_err *err);
/* Sets the planned expiry on the keys of run->all that still meet the conditions. */
DR_MUST enum dr_code er_expire(struct er_run *run, struct dr_err *err);
/* WATCHes a big key and compares it. Sets `to` to where the transaction must go. */
DR_MUST enum dr_code er_look_at_big(struct er_run *run, struct rd_target *to,
                                    const struct dr_item *item, enum rd_verdict *out,
                                    struct dr_err *err);
/* For a server that refuses transactions: renames the one key of `g`, compares it where nobody else
 * changes it, and then unlinks it or gives it its name again. */
DR_MUST enum dr_code er_erase_big_when_full(struct er_run *run, const struct er_group *g,
                                            struct dr_err *err);
/* Erases run->all by name, whatever the values are. */
DR_MUST enum dr_code er_unlink(struct er_run *run, struct dr_err *err);
/* The key was really erased: marks its item and notes its line for the log. */
void er_note_erased(struct er_run *run, const struct er_more *more);
/* One command has removed `gone` of `count` keys that had just been compared. */
void er_count_unlinked(struct er_run *run, const struct er_more *more, size_t count, uint64_t gone);
/* Write and close the log, whatever happened before; what was erased is on record. */
DR_MUST enum dr_code er_finish(struct er_run *run, struct dr_err *err);

#endif
