/* SPDX-License-Identifier: Apache-2.0 */
/* Kinds of operation. The engine knows a kind only by its description here; the program registers
 * the descriptions at start-up. jobs/README.md says how to add one. */
#pragma once

#include <stddef.h>

#include "base/err.h"

struct dr_context;
struct dr_form;
struct dr_jr;
struct dr_option;
struct dr_plan;
struct dr_prepared;
struct dr_request;
struct dr_retired;
struct dr_runner;
struct dr_sample;
struct dr_store;
struct dr_survey;
struct json_t;

/* For plans, questions, progress and reports. */
struct dr_kind_words {
    const char *verb;  /* "erase" */
    const char *does;  /* "erases" */
    const char *done;  /* "erased" */
    const char *items; /* "rows" */
};

/* How a retention policy finds its kind. Lists are words separated by spaces. */
struct dr_kind_policy {
    /* As dr_url_engine names them, or else the URL's scheme. NULL: it cannot be a policy. */
    const char *engines;
    /* One of these keys chooses it. NULL: it is the engine's default. "": only "kind" does. */
    const char *keys;
    /* Its key for a policy's "table" or "collection"; "collections" gets a list. May be NULL. */
    const char *table_key;
    bool has_database_in_url; /* the default of "database" is the URL's path */
};

struct dr_kind {
    const char *name;     /* the "kind" of a job */
    const char *summary;  /* one line, for help, manual and OpenAPI */
    const char *shown_as; /* in text for people, if that is not its name */
    struct dr_kind_words say;
    const struct dr_form *form;     /* its command line, or NULL */
    const char *schema;             /* YAML about its keys (engine/schema/README.md), or NULL */
    const struct dr_runner *runner; /* runs its steps; NULL: the engine does, on the job's store */

    const struct dr_option *keys; /* rows for the keys that no option of `form` sets, or NULL */
    const struct dr_kind *like;   /* a kind whose rows it has too, or NULL */
    const char *file_key;         /* a job key that names a local file, or NULL */
    const char *fixed_store;      /* the store of all its jobs; NULL: the job names it */
    bool has_own_database;        /* `parse` sets r->database; otherwise the job names it */
    bool needs_spec;      /* the store surveys by the job's JSON, not by database and filter */
    bool can_tier;        /* it takes the keys of request/tier.h */
    bool is_update;       /* it computes new values, and archives only some columns */
    bool reads_archive;   /* its items come from the archive of another operation */
    bool keeps_order;     /* the order of keys in the job's JSON has a meaning */
    unsigned per_node;    /* the default of tuning.per_node; 0: the general one */
    size_t details_bytes; /* size of r->details, which `parse` receives zeroed */

    struct dr_kind_policy policy;
    const char *with_children; /* the kind of the same job with "with_children", or NULL */

    /* The functions are called in this order. Only `parse` and `plan` are required. */

    /* Reads the kind's own keys (engine/request/parse.h). A mistake sticks in `jr` or is returned.
     * Stored jobs are parsed again, so it must accept whatever any version has stored. */
    enum dr_code (*parse)(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
    /* Refuses a new job without looking at the store. Called again after `resolve`. */
    enum dr_code (*guard)(const struct dr_request *r, struct dr_err *err);
    /* For a kind that reads another operation's archive, and whose jobs need not name a store:
     * sets r->store_url if it is NULL. The context has the queue, and outlives the plan. */
    enum dr_code (*locate)(struct dr_request *r, const struct dr_context *context,
                           struct dr_err *err);
    /* Replaces the store's own survey. Only reads. */
    enum dr_code (*survey)(const struct dr_request *r, struct dr_store *store,
                           struct dr_survey **out, struct dr_err *err);
    /* Adds to the request what only the survey knows. */
    enum dr_code (*resolve)(struct dr_request *r, const struct dr_survey *s, struct dr_err *err);
    /* Adds the steps (engine/plan/builder.h). Pure. */
    enum dr_code (*plan)(struct dr_plan *p, struct dr_err *err);

    /* Whether the job puts archived items where its sender chooses, who can then read them. */
    bool (*reveals_rows)(const struct dr_request *r);
    /* Reads some of the selected items, for a kind with a runner (engine/job/sample.h). */
    enum dr_code (*sample)(const struct dr_prepared *p, struct dr_sample *sample,
                           struct dr_err *err);
    /* Refuses a rollback before its desired state is stored, for a kind whose undo must not be
     * retried at some later time. `facts` are those of the plan. Only reads; blocks. */
    enum dr_code (*guard_rollback)(const struct json_t *facts, const char *op_uid,
                                   struct dr_err *err);
    /* Answers for other jobs (engine/operation/retired.h). It is called before each of their
     * batches, so it must return at once for a store or a name that cannot be its own. */
    enum dr_code (*find_live)(struct dr_retired *r, struct dr_err *err);
    /* Frees what `details` owns outside the arena, when the request is destroyed. */
    void (*release)(void *details);
    const char *rollback_warning; /* shown before every rollback; may be NULL */
};

/* Registers a list that ends with NULL and keeps its pointers. A kind that is already registered is
 * skipped. Call it before starting threads; the other functions are for any thread. */
void dr_kinds_register(const struct dr_kind *const *list);
const struct dr_kind *dr_kinds_find(const char *name); /* NULL: unknown */
const struct dr_kind *dr_kinds_at(size_t i);           /* NULL after the last one */
bool dr_kinds_is_update(const char *name);
/* All names, separated by spaces. */
const char *dr_kinds_names(void);
/* What text for people calls a kind. `name` itself if that is plain, or unknown. */
const char *dr_kinds_shown(const char *name);
/* The words of a kind; general ones if the name is unknown. */
const struct dr_kind_words *dr_kinds_words(const char *name);
