/* SPDX-License-Identifier: Apache-2.0 */
/* What sieve.c and sieve_undo.c share. */
#pragma once

#include "engine/privacy/erasure/erasure_private.h"
#include "engine/privacy/erasure/sieve.h"

constexpr size_t DIGEST_BYTES = 16;

struct sieve {
    struct dr_queue *queue;
    const struct dr_op *op; /* while it is loaded; or NULL */
    struct erasure_origin origin;
    struct erasure_returns returns;
    struct tombstones *list;
    struct dr_erasure own; /* the erasure that the archive belongs to, or zeroed */
    struct dr_sieve_scope scope;
    bool needs_trace;
    const json_t *lost; /* in a rollback: see dr_undo */
    json_t *mentions;   /* in an undo: for dr_restore.mentions, by their place or document */
    const json_t *fit;  /* its options */
    json_t *files;      /* by the key of a GridFS file: whether it is left out, and so its chunks */
    bool has_damage;    /* so files may be missing there */
    const char *into;   /* the other table that the rows go to, or NULL */
    bool is_copy;       /* they go to another table or database */
    struct erasure_listing shared; /* items that the undo leaves, although others own them too */
    struct erasure_listing mentioning; /* items that it puts back without a mention */
    struct dr_archive_item cleared;    /* the last document that has lost a mention */
    struct dr_str bson, json;          /* its two forms */
    struct erasure_changes changes;    /* of the last row */
    bool is_undecided, lacks_mask;     /* see dr_sieve_finding */
};

/* *out is NULL if no erasure concerns the archive. */
DR_MUST enum dr_code sieve_create(struct sieve wanted, struct sieve **out, struct dr_err *err);
void sieve_destroy(void *arg); /* accepts NULL */
bool sieve_concerns(void *arg, const struct dr_archived_table *table);
DR_MUST enum dr_code sieve_judge(struct sieve *s, const struct dr_archived_row *row,
                                 enum erasure_owner *out, struct dr_err *err);
DR_MUST enum dr_code sieve_learn_files(struct sieve *s, struct dr_rows *rows, struct dr_err *err);
void sieve_list_row(struct erasure_listing *l, const struct dr_archived_row *row);
/* Names a document in sieve.mentions. Returns `out`. */
const char *sieve_digest(const void *document, size_t bytes, uint8_t out[DIGEST_BYTES]);
