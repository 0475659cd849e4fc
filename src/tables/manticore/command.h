/* SPDX-License-Identifier: Apache-2.0 */
/* The commands in the steps of tables on Manticore. README.md says what each does. Pure. */
#pragma once

#include "base/json.h"

enum dr_copies_verb {
    DR_COPIES_CLAIM,
    DR_COPIES_ADOPT,
    DR_COPIES_MAKE,
    DR_COPIES_DROP,
    DR_COPIES_PUBLISH,
    DR_COPIES_WITHDRAW,
    DR_COPIES_ASSIGN,
    DR_COPIES_REPLICATE,
    DR_COPIES_COMPARE,
    DR_COPIES_ALTER,
    DR_COPIES_TIDY,
    DR_COPIES_NOTICE,
    DR_COPIES_DOWN,
    DR_COPIES_UP,
    DR_COPIES_EVICT,
    DR_COPIES_COUNT
};

/* Everything is borrowed. Fields that a verb does not use are NULL or 0. */
struct dr_copies_command {
    enum dr_copies_verb verb;
    const char *table, *uuid, *operation;
    const char *source;                    /* the node that has every row */
    const json_t *shards;                  /* numbers */
    const json_t *nodes, *drop, *clusters; /* names */
    const char *change;                    /* what follows ALTER TABLE {shard} */
    const char *url;
    uint64_t fence_ms;
    bool is_undo;
};

json_t *dr_copies_encode(const struct dr_copies_command *c); /* NULL if a text is not UTF-8 */
bool dr_copies_is_command(const char *text);
/* *root_out owns the fields. Release it also after a failure. */
DR_MUST enum dr_code dr_copies_decode(const char *text, json_t **root_out,
                                      struct dr_copies_command *out, struct dr_err *err);
