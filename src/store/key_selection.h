/* SPDX-License-Identifier: Apache-2.0 */
/* Which keys of a key-value store a job means. The job's kind knows how its keys are formed and
 * supplies a selector; the adapter only asks it. */
#pragma once

#include "store/store.h"

struct dr_key_selection {
    void *state;               /* the first argument of the functions */
    const char *pattern;       /* a glob that every selected key matches */
    const char *first_pattern; /* "TEXT*" for some of them; access rights are tried below it */
    bool takes_any_type;       /* generated keys are erased unchecked unless the job names types */
    bool is_general;           /* not statistics: keys of all types unless the job names some */
    /* Whether a key that a scan found is selected. */
    bool (*has)(const void *state, const char *key, size_t bytes);
    /* Whether an unselected key may belong to the selection, and should be reported. */
    bool (*is_unclear)(const void *state, const char *key, size_t bytes);
    /* Generates up to *count keys, from number `offset` on, into the arena. Lowers *count at the
     * end of the sequence. False on a failure. */
    bool (*generate)(const void *state, uint64_t offset, struct dr_arena *a, struct dr_item *items,
                     size_t *count);
    void (*destroy)(void *state);
};

typedef enum dr_code dr_key_selector(const json_t *job, struct dr_key_selection *out,
                                     struct dr_err *err);

/* Keeps both pointers. Call it before any thread starts. */
void dr_key_selector_register(const char *kind, dr_key_selector *selector, bool is_default);
/* Asks the selector of the job's "kind", or without one the default. */
DR_MUST enum dr_code dr_key_selection_open(const json_t *job, struct dr_key_selection *out,
                                           struct dr_err *err);

/* The cluster slot (0 to 16383) of a key: CRC16 of its hash tag, or of all of it without one. */
uint32_t dr_redis_slot(const char *key, size_t bytes);
