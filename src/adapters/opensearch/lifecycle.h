/* SPDX-License-Identifier: Apache-2.0 */
/* The policies by which the server deletes indices itself: OpenSearch's ISM, and Elasticsearch's
 * ILM and data stream lifecycle. Part of the adapter; see opensearch_private.h for calls. */
#pragma once

#include "adapters/opensearch/opensearch_private.h"

/* ISM's index settings have two names each. */
#define SEARCH_NEW_ISM "index.plugins.index_state_management."
#define SEARCH_OLD_ISM "index.opendistro.index_state_management."

/* ---- lifecycle_rules.c: pure ---- */

/* What a policy does to an index, least harmful first. */
enum search_fate {
    SEARCH_KEPT,
    SEARCH_FATE_UNKNOWN, /* the policy could not be read */
    SEARCH_DELETED_LATER,
    SEARCH_DELETED_NOW, /* within an hour */
};

/* How far an index has come in its policy. */
struct search_progress {
    const char *state; /* ISM's; NULL before the first */
    int64_t age_ms;
    uint64_t documents;
    bool passes_rollover; /* a rollover action does not hold it up */
};

/* A NULL policy gives SEARCH_FATE_UNKNOWN. */
enum search_fate search_ism_fate(const json_t *policy, struct search_progress progress);
enum search_fate search_ilm_fate(const json_t *policy, struct search_progress progress);
/* Of ISM's list of policies, the one that a new index of this name gets, or NULL. */
const json_t *search_ism_template(const json_t *policies, const char *index);

/* ---- lifecycle.c ---- */

enum search_manager { SEARCH_UNMANAGED, SEARCH_ISM, SEARCH_ILM, SEARCH_STREAM_LIFECYCLE };

struct search_verdict {
    enum search_manager manager;
    const char *policy; /* or the data stream; NULL if the server does not say whether it has one */
    enum search_fate fate;
    bool keeps_age; /* a new index is as old as the origination date in its settings */
};

struct search_lifecycle {
    struct search_lifecycle *next;
    const char *index, *stream; /* `stream` may be NULL */
    json_t *settings;           /* only those of ISM and ILM */
    uint64_t documents;
    struct search_verdict verdict; /* set by search_lifecycles_look_up */
};

/* Indices whose policies are looked up together. It lasts as long as the call. */
struct search_lifecycles {
    struct search_store *store;
    struct search_lifecycle *first, *last;
    json_t *kept; /* what must outlast search_forget */
};
struct search_lifecycles search_lifecycles_begin(struct search_store *s);
/* Sends no request. `documents` is how many the index has, or 0 if that does not matter. */
void search_lifecycles_add(struct search_lifecycles *all, const struct search_index *x,
                           uint64_t documents);
/* Sets each verdict. Fails only if the server is out of reach. */
DR_MUST enum dr_code search_lifecycles_look_up(struct search_lifecycles *all);
/* Whether the index was taken out of ISM. */
bool search_opts_out_of_ism(const json_t *settings);
/* The verdict on an index that would be created now, with these settings and documents. */
DR_MUST enum dr_code search_lifecycles_predict(struct search_lifecycles *all,
                                               const struct search_lifecycle *one,
                                               struct search_verdict *out);

/* ---- lifecycle_warnings.c ---- */

/* Adds a text to `warnings` for each policy that deletes one of the indices, which have held
 * documents. Unless the hold is new, only for a policy that may do so within the hour. */
DR_MUST enum dr_code search_lifecycles_warn_held(struct search_lifecycles *all, bool is_new_hold,
                                                 json_t *warnings);
/* Warns of each policy that would delete restored documents at once. `planned` has the job's entry
 * for each index; those of indices that are dropped get "lifecycle". */
DR_MUST enum dr_code search_lifecycles_warn_plan(struct search_lifecycles *all, json_t *planned,
                                                 struct dr_warnings *warnings);
/* *out is a warning if the policy of an index that is being restored deletes it now, or NULL. */
DR_MUST enum dr_code search_lifecycle_check_restore(const struct search_index *x, const char **out);

/* How a dropped index returns. */
struct search_return {
    json_t *settings; /* NULL, or those that keep it out of a policy */
    const char *note; /* how its lifecycle differs from before, or NULL */
};
/* `settings` are those that it is created with, and `planned` is its entry in the job. */
DR_MUST enum dr_code search_lifecycle_prepare_return(struct search_store *s, const char *name,
                                                     json_t *settings, const json_t *planned,
                                                     struct search_return *out);
/* Puts the note, if there is one, before whatever else `difference` says. */
void search_lifecycle_add_note(const struct search_return *lifecycle, struct dr_err *difference);
