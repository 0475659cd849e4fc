/* SPDX-License-Identifier: Apache-2.0 */
/* What state machines with JSON entries share: limits, checks that give the same answer on every
 * peer, and sections, which let two products share one log without knowing each other.
 * Needs no consensus library, so it is part of every build. */
#pragma once

#include <stdatomic.h>

#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"

constexpr int DR_PEERS_MAX = 256;
constexpr int DR_ENTRY_BYTES_MAX = 4 * 1024 * 1024;
constexpr int DR_SNAPSHOT_BYTES_MAX = 1024 * 1024 * 1024;
constexpr size_t DR_UUID_TEXT_BYTES = 37;
constexpr int DR_EXTRA_BYTES_MAX = 256 * 1024; /* of JSON that is kept as the user gave it */
/* so that an entry around it stays within DR_JSON_DEPTH_MAX */
constexpr int DR_EXTRA_DEPTH_MAX = 24;

/* The outcome of an entry. With DR_OK, `changed` says whether it had an effect. Otherwise there is
 * a message and one of: DR_INPUT, DR_EXISTS, DR_NOT_FOUND, DR_CONFLICT (state in the way),
 * DR_REFUSED, DR_UNSUPPORTED (unknown operation or newer format). */
struct dr_apply_result {
    enum dr_code code;
    bool changed;
    char message[512];
    json_t *value; /* for the proposer, or NULL; owned by the caller */
};

/* One entry while it is applied. States are immutable: an operation makes a new one. */
struct dr_apply {
    const void *before;
    void *after; /* the new state, if the operation made one */
    uint64_t index;
    struct dr_jr fields; /* of the entry; its first mistake is in input_err */
    struct dr_err input_err;
    struct dr_arena *arena; /* ends with the entry */
    struct dr_apply_result *result;
    struct dr_err *err;
};
typedef enum dr_code dr_apply_op(struct dr_apply *a);
struct dr_apply_named {
    const char *op; /* NULL ends a list */
    dr_apply_op *apply;
};
/* Refuses the entry. The caller returns DR_OK, because nothing is wrong with this peer. */
void dr_apply_refuse(struct dr_apply *a, enum dr_code code, const char *fmt, ...) DR_PRINTF(3, 4);
/* Refuses the entry and returns false if a field was wrong or is unknown. */
bool dr_apply_fields_end(struct dr_apply *a);

/* A part of a replicated state that its host does not look into. A section's state is immutable
 * and counted by reference; NULL is the empty state. */
struct dr_section {
    const char *key; /* in the snapshot */
    uint32_t format; /* the first format of entries and snapshots that has the section */
    /* An operation that changes the state sets `after` and `result->changed`. */
    const struct dr_apply_named *operations;
    void (*ref)(void *state); /* these three never get the empty state */
    void (*unref)(void *state);
    void (*encode)(const void *state, struct dr_str *out);
    enum dr_code (*decode)(const json_t *value, void **out, struct dr_err *err);
    /* Brings the section's files in `dir` to `after`, the state at log position `index`.
     * With `is_restore`, `before` is unknown and the files on disk are compared instead. */
    enum dr_code (*write_files)(const char *dir, bool is_restore, const void *before,
                                const void *after, uint64_t index, struct dr_err *err);
    /* Appends the entries that replace the clear passwords in `state`. May block. */
    enum dr_code (*list_sealing_entries)(const void *state, json_t *entries, struct dr_err *err);
};

/* Reference counts of immutable states. Dropping returns true for the last reference; all writes
 * of other threads are visible then. */
void dr_refs_take(_Atomic uint32_t *refs);
bool dr_refs_drop(_Atomic uint32_t *refs);

/* DR_INPUT if the text is malformed. */
DR_MUST enum dr_code dr_entry_parse(const char *text, size_t bytes, json_t **out,
                                    struct dr_err *err);
/* Appends the canonical text of `j` and releases `j`. It must not be NULL. */
void dr_snapshot_add(struct dr_str *s, json_t *j);
/* UTF-8 without control characters. */
bool dr_entry_is_clean_text(const char *text, size_t bytes);
/* 1 to 36 characters of [0-9A-Za-z-]. */
bool dr_uuid_text_is_good(const char *uuid);
/* Checks that JSON given by a user is small and flat enough to be kept. */
DR_MUST enum dr_code dr_extra_check(const json_t *j, const char *where, struct dr_err *err);
