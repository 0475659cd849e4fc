/* SPDX-License-Identifier: Apache-2.0 */
/* A request is a parsed and checked job. The keys that all kinds share are read here (README.md
 * lists them); a kind reads its own keys into `details`. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "base/json.h"
#include "base/mem.h"
#include "data/causes.h"
#include "data/filter.h"
#include "engine/kind.h"
#include "engine/request/tuning.h"
#include "store/store.h"

struct dr_age;
struct dr_spool;
struct dr_tier_settings;

constexpr int DR_COLLECTIONS_MAX = 5000;
constexpr int DR_PROTECT_MAX = 64;
constexpr int DR_EARLIER_RUNS_MAX = 9;

struct dr_names {
    uint32_t count;
    const char **name;
};

/* A run of the same job that was neither undone nor stopped by a person. */
struct dr_earlier_run {
    json_t *summary; /* of its plan; the request releases it */
    uint64_t items;
    bool is_done; /* otherwise its run time was over */
};

/* What the previews of a job's children have rehearsed; see dr_child_note_rehearsal. */
struct dr_child_rehearsals {
    bool is_rehearsed;
    const char *untested; /* the first child's reason, in the request's arena; or NULL */
    uint32_t untested_count;
};

struct dr_request {
    struct dr_arena *arena; /* owns all that follows */
    const struct dr_kind *kind;
    const char *kind_name;
    const char *store_url;
    const char *database;

    /* Set by the kind's `parse`, all optional. */
    void *details;               /* the kind's own struct */
    const char *target;          /* what the operator types to confirm; by default the database */
    struct dr_names collections; /* those that the job names, without the database */
    struct dr_names guarded;     /* other names that the configuration may protect */
    const struct dr_filter *filter; /* what the survey counts with */
    const char *mask;               /* for dr_range.mask: the items are masked, not erased */
    struct dr_age *age;             /* age.h; NULL: the job has no ages */
    bool has_grace_period;          /* replaced tables are kept for `grace_s`, then dropped */
    uint32_t grace_s;
    int64_t source_op;  /* the operation whose archive it restores from; it has no undo itself */
    bool spares_policy; /* set by `resolve`; see struct dr_put */
    /* Set by `resolve`: why an unfinished operation on the same target must end first, or NULL. */
    const char *why_alone;
    /* Selecting everything is an ordinary use, as in a backfill. Such a job needs consent for that
     * only if its earlier runs took less. */
    bool may_select_all;
    struct dr_spool *slices; /* slices.h; owned. Made by `parse` and filled by `survey`, or NULL */
    struct dr_early_slices *early_slices; /* slices.h; borrowed, or NULL */

    const struct dr_erasure_record *erasure; /* the kind owns it. NULL unless it erases people */

    const char *no_rehearsal; /* set by the survey: why the job must not be tried, or NULL */
    struct dr_child_rehearsals children; /* set by the survey */

    const struct dr_tier_settings *tier; /* NULL: it has no cold tier */

    bool allow_scan, allow_unencrypted_tier;
    /* See dr_request_read_sql_consent. */
    bool allow_triggers, allow_row_security, allow_misfits, analyze;
    bool undo_without_triggers;
    bool irreversible;
    bool whole_collection;
    uint64_t max_items;  /* 0: no limit */
    uint32_t run_time_s; /* it is stopped this long after it was asked to run; 0: never */
    uint32_t archive_days;
    double drift;
    const char *note; /* may be NULL */
    struct dr_tuning tuning;
    json_t *json;          /* the job as given, for the record; times normalised to seconds */
    dr_wall_ms planned_at; /* the moment of the plan; set before the survey, 0 until then */
    /* Set while it is planned, and else NULL: the store's connection, if that can be borrowed; and
     * the guards of the worker, if a step plans it. */
    struct dr_sqldb *lender;
    const struct dr_sqldb_guards *guards;
    bool is_dry_run;        /* the plan will not be stored; set before the survey */
    bool is_only_read;      /* it is planned only to read its items; set before the survey */
    bool is_preview;        /* of a child, for its parent's plan; set before the survey */
    bool is_rehearsed;      /* by such a preview; set before the survey */
    bool assumes_consent;   /* drover has added keys to the job, to see what else it would need */
    bool is_policy;         /* set before the survey */
    bool is_erasing;        /* it is a part of an erasure; set before the survey */
    uint64_t earlier_items; /* of the same job's last run that was not undone; 0: none is known */
    struct dr_earlier_run earlier_run[DR_EARLIER_RUNS_MAX]; /* the newest first */
    size_t earlier_run_count;
    const struct dr_warning *spelling_hint; /* the first about look-alike text, or NULL */
    struct dr_warnings *warnings;           /* complete after dr_request_resolve */
    struct dr_causes *causes; /* why its plan is refused; they stay, so parse again to replan */
};

/* Names nobody may erase: built-in ones (admin, config, local, system*, sqlite_*, drover_*) and
 * what the configuration adds; patterns with * and ?, matched against database and collection. */
struct dr_protect {
    uint32_t count;
    const char *pattern[DR_PROTECT_MAX];
};

/* What the configuration says about every job. */
struct dr_job_rules {
    struct dr_protect protect;
    const json_t *defaults; /* default tuning, or NULL */
    const json_t *tiers;    /* the places where a daemon may write cold tiers, or NULL */
};

/* Parses and checks a job. Messages show `name`: the file's name, or "job". */
DR_MUST enum dr_code dr_request_parse(const json_t *job, const char *name, struct dr_request **out,
                                      struct dr_err *err);
void dr_request_destroy(struct dr_request *r);
/* When a survey or plan failed with `rc` and look-alike text may be why, adds that to `err`. */
void dr_request_explain(const struct dr_request *r, enum dr_code rc, struct dr_err *err);
/* Guards that need no survey: protected names, empty and catch-all filters. DR_REFUSED + reason. */
DR_MUST enum dr_code dr_request_guard(const struct dr_request *r, const struct dr_protect *protect,
                                      struct dr_err *err);
/* Looks at the store in the way the kind asks for. Only reads; blocks. */
DR_MUST enum dr_code dr_request_survey(const struct dr_request *r, struct dr_store *store,
                                       struct dr_survey **out, struct dr_err *err);
/* What the operator types to confirm: the database, or database.collection. Arena-owned. */
const char *dr_request_target(const struct dr_request *r);
/* For planning: a connection to the job's SQL database, as dr_sqldb_borrow gives it. */
DR_MUST enum dr_code dr_request_connect(const struct dr_request *r, struct dr_sqldb **out,
                                        struct dr_err *err);
/* Whether it is a policy, or a job whose last run has changed items. */
bool dr_request_is_routine(const struct dr_request *r);
/* The options that hold for every kind. A kind adds those of its store. */
struct dr_survey_options dr_request_survey_options(const struct dr_request *r);
/* Has the store survey by the job's JSON and those options. Only reads; blocks. */
DR_MUST enum dr_code dr_request_survey_by_spec(const struct dr_request *r, struct dr_store *store,
                                               struct dr_survey **out, struct dr_err *err);
/* The text to store as the operation's request. Free with dr_free; NULL if a
 * text is not UTF-8. */
char *dr_request_json_text(const struct dr_request *r);
/* Fills in what only the survey knows. Call it between survey and plan, and then dr_request_guard
 * again, because the survey may have brought new names. */
DR_MUST enum dr_code dr_request_resolve(struct dr_request *r, const struct dr_survey *s,
                                        struct dr_err *err);
