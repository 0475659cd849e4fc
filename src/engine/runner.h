/* SPDX-License-Identifier: Apache-2.0 */
/* Runners: how a kind of operation runs steps of its own, instead of or on top of a store.
 *
 * A kind names its runner (engine/kind.h). The runner called NAME gets
 * - every step of an operation whose URL is "NAME:". Such an operation has no single store.
 * - every step whose command is a JSON object with the key NAME, on an ordinary store.
 *
 * A session is the open store, the open runner, or both. It belongs to one thread at a time. */
#pragma once

#include "store/store.h"

struct dr_catalog_port;
struct dr_job_rules;
struct dr_lease;
struct dr_queue;
struct dr_step_env;
struct dr_step_fate;
struct dr_early_slices;
struct dr_step_report;

/* What the process lends to surveys and runners. The engine only passes it on. */
struct dr_context {
    const struct dr_catalog_port *catalog; /* NULL: this process has none */
    struct dr_queue *queue;                /* NULL while it is not open */
    const char *archive_url;          /* where new operations archive; NULL: in the data folder */
    const struct dr_job_rules *rules; /* for the jobs of children; may be NULL */
    bool is_daemon;                   /* it writes cold tiers only to rules->tiers */
    struct dr_early_slices *early_slices; /* for the next child (request/slices.h), or NULL */
    const struct dr_sqldb_guards *guards; /* a worker's, for each store that a session opens */
};

struct dr_runner {
    const char *name;
    const char *other_key; /* it also gets the commands with this key; may be NULL */
    bool obeys_choice;     /* its undo can serve a restore (undo/choice.h) */
    bool needs_folder;     /* it uses files in the data folder of its plan */
    bool starts_children;  /* whose tables are not known before, so it shares no local state */
    bool needs_catalog;
    /* It destroys nothing, or skips held items (store/legal_hold.h). Any other runner is refused
     * under a legal hold. */
    bool obeys_legal_holds;
    /* Borrows `context` (may be NULL) and `store` (NULL for the URL "NAME:") until close. */
    enum dr_code (*open)(const struct dr_context *context, struct dr_store *store, void **impl_out,
                         struct dr_err *err);
    void (*close)(void *impl); /* NULL: `end`, then dr_free */
    /* As dr_store_survey_spec and dr_store_health. Called only where the operation has no store.
     * Without `health`, every node is healthy. */
    enum dr_code (*survey)(void *impl, const char *spec, struct dr_survey **out,
                           struct dr_err *err);
    enum dr_code (*health)(void *impl, const char *node, struct dr_health *out, struct dr_err *err);
    /* As dr_store_check and dr_store_command. */
    enum dr_code (*check)(void *impl, const char *node, const char *text, bool is_now,
                          struct dr_err *err);
    enum dr_code (*command)(void *impl, const char *node, const char *text, struct dr_err *err);
    /* Does one bounded batch of a copy, erase or verify step, or of its undo, moves the cursor and
     * fills the zeroed report. The engine saves the cursor and counts report->items. A batch may be
     * repeated from an older cursor. An erase step is held to max_items and drift, and reports list
     * it under its command's "range": {"collection": NAME}. */
    enum dr_code (*batch)(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                          const struct dr_budget *budget, struct dr_cursor *cursor,
                          struct dr_step_report *report, struct dr_err *err);
    /* As dr_step_recount, for its steps that count items. May be NULL. */
    enum dr_code (*recount)(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                            struct dr_err *err);
    /* As dr_step_find_fate, for its erase steps. May be NULL. */
    enum dr_code (*find_fate)(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                              struct dr_step_fate *out, struct dr_err *err);
    /* Called before each command of a step, with its operation. May be NULL. */
    enum dr_code (*begin)(void *impl, struct dr_queue *queue, int64_t op_id, struct dr_err *err);
    /* Called when the lease ends, whatever the outcome: releases what its batches kept. May be
     * NULL. */
    void (*end)(void *impl);
};

/* The runner of a command (may be NULL) in an operation on `url`. NULL: the store runs it. */
const struct dr_runner *dr_runner_find(const char *url, const char *command);

struct dr_session {
    struct dr_store *store;         /* NULL where the URL is the runner's */
    const struct dr_runner *runner; /* NULL: a store alone */
    void *impl;
};

/* Opens `runner` (may be NULL) and the store at `url`. After a failure *out is zeroed. */
DR_MUST enum dr_code dr_session_open(const struct dr_context *context,
                                     const struct dr_runner *runner, const char *url,
                                     struct dr_session *out, struct dr_err *err);
void dr_session_close(struct dr_session *s);          /* accepts a zeroed one */
void dr_session_end_step(const struct dr_session *s); /* calls the runner's `end` */

/* As the functions of the same names in store.h, answered by the runner or the store. */
DR_MUST enum dr_code dr_session_health(const struct dr_session *s, const char *node,
                                       struct dr_health *out, struct dr_err *err);
DR_MUST enum dr_code dr_session_check(const struct dr_session *s, const char *node,
                                      const char *text, bool is_now, struct dr_err *err);
DR_MUST enum dr_code dr_session_command(const struct dr_session *s, const char *node,
                                        const char *text, struct dr_err *err);
