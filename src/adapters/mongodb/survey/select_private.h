/* SPDX-License-Identifier: Apache-2.0 */
/* What a purge selects: one query for each collection, settled by the survey. */
#pragma once

#include "adapters/mongodb/survey/survey_private.h"
#include "base/suggest.h"
#include "data/age.h"

/* What a sampled value can mean. Numbers are seconds or milliseconds if they lie in this century.
 */
enum mongodb_shape {
    MONGODB_IS_DATE,
    MONGODB_IS_SECONDS,
    MONGODB_IS_MILLISECONDS,
    MONGODB_IS_OBJECT_ID,
    MONGODB_IS_NUMBER,    /* any other positive number */
    MONGODB_IS_ZERO,      /* or negative */
    MONGODB_IS_RANDOM_ID, /* an ObjectId whose time is not plausible */
    MONGODB_IS_TEXT,
    MONGODB_IS_UUID,
    MONGODB_IS_ARRAY,
    MONGODB_IS_OTHER,
    MONGODB_SHAPES
};

struct mongodb_sample {
    uint32_t count[MONGODB_SHAPES];
    uint32_t microseconds;  /* of MONGODB_IS_NUMBER, the plausible ones */
    uint32_t times_in_text; /* of MONGODB_IS_TEXT */
    uint32_t blank_texts;   /* of the same */
    uint32_t digits[2][2];  /* times such as 20260131, by [is a text][has a time of day] */
    uint32_t total;         /* values that are not null */
    bool is_empty;          /* the collection has no documents */
    bool is_partial;        /* no value was found, but not every document was read */
};

/* What is selected in one collection, which is s->coll. */
struct mongodb_scope {
    struct mongodb_store *s;
    const json_t *job;
    const struct dr_survey_options *options;
    struct dr_arena *arena;
    const struct dr_age *age; /* fixed; NULL: the job has none */
    int64_t now_s;
    bool is_named;         /* the job names the collection */
    json_t *query;         /* grows by each condition */
    json_t *facts;         /* for the plan: "where", "age", "notes", "among", "warnings" */
    const json_t *unshown; /* a term of its $and that is too long for the plan, or NULL */
    bool is_left_out;      /* it lacks the tenant's field */
    bool is_misfit;        /* the tenant's value cannot have the type of its field */
};

/* --- select.c --------------------------------------------------------------------------------- */
/* Takes `text`. */
DR_MUST enum dr_code mongodb_scope_warn(struct mongodb_scope *c, json_t *warning,
                                        struct dr_err *err);
/* No document has the field. That is refused, except for a policy, which may have deleted them. */
DR_MUST enum dr_code mongodb_scope_lacks(struct mongodb_scope *c, const char *field,
                                         struct dr_err *err);
/* Gives {"queries": {NAME: query}, "facts": {NAME: {...}}, "now_ms", "job"}. Uses the survey's
 * options and arena. Reads only. */
DR_MUST enum dr_code mongodb_select(struct mongodb_store *s, const json_t *job,
                                    const struct dr_survey *survey, json_t **out,
                                    struct dr_err *err);
/* Takes s->coll's query from the result of mongodb_select, in the way of mongodb_fit_native. */
DR_MUST enum dr_code mongodb_selection_use(const struct mongodb_store *s, const json_t *selection,
                                           struct dr_arena *a, struct dr_collection *c,
                                           bson_t **query_out, struct dr_err *err);
/* Adds "selection" to the survey's `extra`. False if a text is not UTF-8. */
bool mongodb_selection_describe(const json_t *selection, json_t *extra);
/* Adds {field: condition}, and excludes arrays along the field's path. Takes `condition`. */
DR_MUST enum dr_code mongodb_scope_compare(struct mongodb_scope *c, const char *field,
                                           json_t *condition, struct dr_err *err);
/* Adds a query that must hold too. Takes `query`. */
DR_MUST enum dr_code mongodb_scope_require(struct mongodb_scope *c, json_t *query,
                                           struct dr_err *err);
/* Adds a sentence for the last lines of the run. Takes `text`. */
DR_MUST enum dr_code mongodb_scope_note(struct mongodb_scope *c, json_t *text, struct dr_err *err);

/* --- select_sample.c -------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_sample_field(struct mongodb_store *s, const char *field, int64_t now_s,
                                          struct mongodb_sample *out, struct dr_err *err);
/* Completes a partial sample by reading the whole collection, in windows. */
DR_MUST enum dr_code mongodb_search_field(struct mongodb_store *s, const char *field, int64_t now_s,
                                          struct mongodb_sample *sample, struct dr_err *err);
DR_MUST enum dr_code mongodb_is_indexed(struct mongodb_store *s, const char *field, bool *is_out,
                                        struct dr_err *err);
/* A text as it is, or a whole number written into `buf`; otherwise "". */
const char *mongodb_digits_of(const bson_iter_t *v, char buf[DR_AGE_TEXT_BYTES]);
/* "dates: 900, strings: 3" */
void mongodb_sample_print(const struct mongodb_sample *sample, char *to, size_t to_bytes);
/* Adds the fields of the first documents of s->coll. */
DR_MUST enum dr_code mongodb_sample_names(struct mongodb_store *s, struct dr_candidates *names,
                                          struct dr_err *err);

/* --- select_age.c ----------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_scope_age(struct mongodb_scope *c, struct dr_err *err);

/* --- select_tenant.c -------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_scope_tenant(struct mongodb_scope *c, struct dr_err *err);
/* Warns if a tenant's value in the sampled field also selects other spellings. */
DR_MUST enum dr_code mongodb_warn_of_spellings(struct mongodb_scope *c,
                                               const struct mongodb_sample *sample,
                                               struct dr_err *err);
/* Every value that is written as this text. Also counts the sampled values of their types. */
json_t *mongodb_tenant_values(const char *text, const struct mongodb_sample *sample,
                              uint32_t *fitting_out);

/* --- select_oldest.c -------------------------------------------------------------------------- */
/* Adds "oldest_ms" and "overdue_s" to s->coll's facts. With "keep_newest", corrects the counts. */
DR_MUST enum dr_code mongodb_selection_measure(struct mongodb_store *s, const json_t *selection,
                                               struct dr_arena *a, const bson_t *query,
                                               bool may_scan, struct mongodb_use *use,
                                               struct dr_collection *c, struct dr_err *err);

/* --- select_newest.c -------------------------------------------------------------------------- */
/* Narrows the scope to the documents that are ranked, and notes that query as "among". */
DR_MUST enum dr_code mongodb_scope_newest(struct mongodb_scope *c, struct dr_err *err);

/* --- select_gridfs.c -------------------------------------------------------------------------- */
/* Restricts the scope to the files that match now, and gives the query for their chunks, or NULL
 * if there are no such files. */
DR_MUST enum dr_code mongodb_gridfs_choose(struct mongodb_scope *c, json_t **chunks_out,
                                           struct dr_err *err);

/* --- survey_mask.c ---------------------------------------------------------------------------- */
/* Checks the job's masks against s->coll, and leaves out the documents that are masked. */
DR_MUST enum dr_code mongodb_mask_scope(struct mongodb_scope *c, struct dr_arena *a,
                                        struct dr_err *err);
