/* SPDX-License-Identifier: Apache-2.0 */
/* The warnings of a job, from its parser, its survey and its plan. Pure; one thread for each list.
 *
 * Whoever finds something adds a code and one sentence. The code's row below decides the order,
 * and when the sentence is shown. Scripts read the codes, so a released one keeps its name. */
#pragma once

#include "base/json.h"
#include "base/mem.h"

/* What is at stake, most severe first. */
enum dr_risk {
    DR_RISK_LOSS,     /* unintended or unrecoverable deletion */
    DR_RISK_LEFTOVER, /* selected data may stay */
    DR_RISK_SERVICE,  /* the job or the application may fail, wait or be slow */
    DR_RISK_NONE,
};

enum dr_lifetime {
    DR_LASTS_JOB,  /* every night, until the job, the schema or the login changes */
    DR_LASTS_PLAN, /* it describes the data that this plan has found */
    DR_LASTS_RUN,  /* while the steps run; a plan without steps leaves it out */
    DR_LASTS_UNDO, /* the same, and until the undo ends; a rollback shows it again */
};

/* What may lose data or give a wrong result. It is never a warning: only decision.h takes these
 * codes. Code, name and lifetime. */
#define DR_LOSS_MAP(X)                                                                             \
    X(SELECTS_MORE, "selects_more", JOB)                                                           \
    X(PLACEHOLDER_TIMES, "placeholder_times", PLAN)                                                \
    X(NOT_CHECKED_AGAIN, "not_checked_again", RUN)                                                 \
    X(AMBIGUOUS_INPUT, "ambiguous_input", JOB)                                                     \
    X(UNCHOSEN_ROWS, "unchosen_rows", PLAN)                                                        \
    X(DOUBTFUL_PERSON, "doubtful_person", PLAN)                                                    \
    X(DATA_AT_RISK, "data_at_risk", PLAN)                                                          \
    X(IDLE_GUARD, "idle_guard", JOB)                                                               \
    X(INCOMPLETE_UNDO, "incomplete_undo", UNDO)                                                    \
    X(NULLABLE_KEY, "nullable_key", RUN)                                                           \
    X(HIDDEN_CHILDREN, "hidden_children", RUN)

/* Code, name, risk, lifetime, and whether it is a hint. A healthy job may have a hint every night,
 * so only terminals and dry runs show hints. Warnings are sorted in the order of these rows. */
#define DR_WARNING_MAP(X)                                                                          \
    X(TAKES_ALL, "takes_all", SERVICE, PLAN, false)                                                \
    X(REFERENCED_ROWS, "referenced_rows", LEFTOVER, PLAN, false)                                   \
    X(TABLES_LEFT, "tables_left", LEFTOVER, PLAN, false)                                           \
    X(ITEMS_STAY, "items_stay", LEFTOVER, PLAN, false)                                             \
    X(ROW_SECURITY, "row_security", LEFTOVER, JOB, false)                                          \
    X(NOT_SEARCHED, "not_searched", LEFTOVER, PLAN, false)                                         \
    X(NOT_REVIEWED, "not_reviewed", LEFTOVER, JOB, false)                                          \
    X(NOT_FOUND, "not_found", LEFTOVER, PLAN, false)                                               \
    X(MISSING_FIELD, "missing_field", LEFTOVER, PLAN, false)                                       \
    X(INCOMPLETE_RESTORE, "incomplete_restore", LEFTOVER, PLAN, false)                             \
    X(SUSPENDS_POLICY, "suspends_policy", LEFTOVER, PLAN, false)                                   \
    X(REVOKES_ERASURE, "revokes_erasure", LEFTOVER, PLAN, false)                                   \
    X(OUTSIDE_PARTIES, "outside_parties", LEFTOVER, PLAN, false)                                   \
    X(LIKELY_CHILDREN, "likely_children", LEFTOVER, JOB, true)                                     \
    X(NOT_YET_FOUND, "not_yet_found", LEFTOVER, PLAN, true)                                        \
    X(KEPT_AS_ASKED, "kept_as_asked", LEFTOVER, PLAN, true)                                        \
    X(TIER_OUTLASTS_ARCHIVE, "tier_outlasts_archive", LEFTOVER, JOB, true)                         \
    X(ABOUT_UNDO, "about_undo", SERVICE, UNDO, false)                                              \
    X(TIER_SCHEMA, "tier_schema", SERVICE, PLAN, false)                                            \
    X(AFFECTS_APPLICATION, "affects_application", SERVICE, PLAN, false)                            \
    X(MISSING_PRIVILEGE, "missing_privilege", SERVICE, RUN, false)                                 \
    X(NOT_CHECKED, "not_checked", SERVICE, PLAN, false)                                            \
    X(WILL_WAIT, "will_wait", SERVICE, RUN, false)                                                 \
    X(COUNT_FAILED, "count_failed", SERVICE, PLAN, false)                                          \
    X(OTHER, "other", SERVICE, PLAN, false) /* of another version, or beyond the limit */          \
    X(NEEDS_INDEX, "needs_index", SERVICE, JOB, true)                                              \
    X(CHILD_NEEDS_INDEX, "child_needs_index", SERVICE, JOB, true)                                  \
    X(SLOW, "slow", SERVICE, RUN, true)                                                            \
    X(UNIQUE_HASH, "unique_hash", SERVICE, JOB, true)                                              \
    X(ONLY_THIS_HOST, "only_this_host", SERVICE, JOB, true)                                        \
    X(HEALTH_UNWATCHED, "health_unwatched", SERVICE, RUN, true)                                    \
    X(PASSED_OVER, "passed_over", NONE, PLAN, false)                                               \
    X(READ_AS, "read_as", NONE, JOB, false) /* how an input was understood */                      \
    X(UNUSED_GUARD, "unused_guard", NONE, JOB, true)                                               \
    X(CHANGES_CERTIFICATE, "changes_certificate", NONE, PLAN, true)                                \
    X(SKIPPED, "skipped", NONE, PLAN, true)                                                        \
    X(ESTIMATED, "estimated", NONE, PLAN, true)                                                    \
    X(REMARK, "remark", NONE, PLAN, true)

enum dr_loss_code {
#define X(code, name, lifetime) DR_LOSS_##code,
    DR_LOSS_MAP(X)
#undef X
        DR_LOSS_CODE_COUNT
};

/* The numbers continue those of the losses, so that one list can hold both. */
enum dr_warning_code {
    DR_WARNING_CODES_BEFORE = DR_LOSS_CODE_COUNT - 1,
#define X(code, name, risk, lifetime, is_hint) DR_WARN_##code,
    DR_WARNING_MAP(X)
#undef X
        DR_WARNING_CODE_COUNT
};

struct dr_warning_type {
    const char *name;
    enum dr_risk risk;
    enum dr_lifetime lifetime;
    bool is_hint;
};
const struct dr_warning_type *dr_warning_type(enum dr_warning_code code);

struct dr_warning {
    struct dr_warning *next;
    enum dr_warning_code code;
    bool is_hint;           /* a list sets it at least for the codes that are hints */
    const char *text;       /* valid UTF-8, without passwords */
    const char *collection; /* NULL: it is about the whole job */
    const char *accept;     /* the name by which a person must accept it first, or NULL */
    bool is_accepted;       /* the job has recorded that decision */
    const char *policy;     /* the policy that it is about, or NULL */
    struct dr_cited_keys cited;
};

/* A list lives as long as its arena. A NULL list is empty, and discards what is added. */
struct dr_warnings;
struct dr_warnings *dr_warnings_create(struct dr_arena *a);
struct dr_warning *dr_warnings_first(const struct dr_warnings *list);

/* Adds a sentence unless the list has it. Returns its record, or NULL if the list is NULL. After a
 * thousand, one last record says that there are more. */
struct dr_warning *dr_warn(struct dr_warnings *list, enum dr_warning_code code, const char *fmt,
                           ...) DR_PRINTF(3, 4);
/* Like dr_warn, for a sentence that quotes another message. It keeps that one's cited keys. */
void dr_warn_from(struct dr_warnings *list, enum dr_warning_code code,
                  const struct dr_cited_keys *cited, const char *fmt, ...) DR_PRINTF(4, 5);
/* Adds `w` with another sentence, as when a part of a job passes it on to the whole. */
void dr_warn_again(struct dr_warnings *list, const struct dr_warning *w, const char *fmt, ...)
    DR_PRINTF(3, 4);
/* Both add copies, without looking for repetitions. */
void dr_warnings_add(struct dr_warnings *list, const struct dr_warning *w);
void dr_warnings_add_all(struct dr_warnings *list, const struct dr_warnings *from);
/* Sorts by severity, and otherwise keeps the order. */
void dr_warnings_sort(struct dr_warnings *list);
/* "one; two" in the list's arena, or NULL if the list is empty. */
const char *dr_warnings_join(const struct dr_warnings *list);

/* [{"code", "message", "collection", "risk", "lifetime", "hint"}], some with "accept",
 * "accepted", "policy" or "job_keys". */
json_t *dr_warnings_to_json(const struct dr_warnings *list);
/* One such record, for a survey that reports in JSON. Releases `text`; NULL if that is NULL. */
json_t *dr_warning_json(enum dr_warning_code code, json_t *text);
/* Adds such records. `records` may be NULL. */
void dr_warnings_add_json(struct dr_warnings *list, const json_t *records);
/* ["collection: text"] */
json_t *dr_warnings_to_texts(const struct dr_warnings *list);
