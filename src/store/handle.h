/* SPDX-License-Identifier: Apache-2.0 */
/* The inside of a handle, for store/ and for the folders that add calls to it. */
#pragma once

#include "base/json.h"
#include "store/legal_hold.h"

struct dr_store {
    const struct dr_store_ops *ops;
    void *impl;
    char *shown_url; /* without secrets */
    struct dr_legal_holds holds;
    const struct dr_sqldb_guards *guards; /* or NULL */
};

/* An optional field of a command, copied into the arena. A failure is recorded in `r`. */
char *dr_store_read_text(struct dr_jr *r, const char *key, struct dr_arena *a);
const char *dr_store_read_document(struct dr_jr *r, const char *key, struct dr_arena *a);
