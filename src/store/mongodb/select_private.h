/* SPDX-License-Identifier: Apache-2.0 */
/* What a purge selects: one query for each collection, settled by the survey. */
#ifndef DR_STORE_MONGODB_SELECT_PRIVATE_H
#define DR_STORE_MONGODB_SELECT_PRIVATE_H

#include "store/mongodb/survey_private.h"
#include "store/selection/age.h"

/* What a sampled value can mean. Numbers are seconds or milliseconds if they lie in this century.
 */
enum mg_shape {
    MG_IS_DATE,
    MG_IS_SECONDS,
    MG_IS_MILLISECONDS,
    MG_IS_OBJECT_ID,
    MG_IS_NUMBER,    /* any other positive number */
    MG_IS_ZERO,      /* or negative */
    MG_IS_RANDOM_ID, /* an ObjectId whose time is not plausible */
    MG_IS_TEXT,
    MG_IS_UUID,
    MG_IS_ARRAY,
    MG_IS_OTHER,
    MG_SHAPES
};

struct mg_sample {
    uint32_t count[MG_SHAPES];
    uint32_t microseconds;  /* of MG_IS_NUMBER, the plausible ones */
    uint32_t times_in_text; /* of MG_IS_TEXT */
    uint32_t total;         /* values that are not null */
    bool is_empty;          /* the collection has no documents */
    bool is_partial;        /* no value was found, but not every document was read */
};

/* What is selected in one collection, which is s->coll. */
struct mg_scope {
    struct mg_store *s;
    const json_t *job;
    struct dr_arena *arena;
    const struct dr_age *age; /* fixed; NULL: the job has none */
    int64_t now_s;
    bool is_named;         /* the job names the collection */
    json_t *query;         /* grows by each condition */
    json_t *facts;         /* for the plan: "where", "age", "notes", "among" */
    const json_t *unshown; /* a term of its $and that is too long for the plan, or NULL */
    bool is_left_out;      /* it lacks the tenant's field */
    bool is_misfit;        /* the tenant's value cannot have the type of its field */
};

/* ---- select.c ---- */
/* Gives {"queries": {NAME: query}, "facts": {NAME: {...}}, "now_ms", "job"}. Reads only. */
DR_MUST enum dr_code mg_select(struct mg_store *s, const json_t *job, struct dr_arena *a,
                               json_t **out, struct dr_err *err);
/* Takes s->coll's query from the result of mg_select, in the way of mg_fit_native. */
DR_MUST enum dr_code mg_selection_use(const struct mg_store *s, const json_t *selection,
                                      struct dr_arena *a, struct dr_collection *c,
                                      bson_t **query_out, struct dr_err *err);
/* Adds "selection" to the survey's `extra`. False when memory is short. */
bool mg_selection_describe(const json_t *selection, json_t *extra);
/* Whether the job has "selections", which is empty before the survey. */
bool mg_is_purge(const json_t *job);
/* The query that a stored purge has for the collection `ns`. DR_CORRUPT if it has none. */
DR_MUST enum dr_code mg_selected_query(struct mg_store *s, const json_t *job, const char *ns,
                                       bson_t **out, struct dr_err *err);
/* Adds {field: condition}, and excludes arrays along the field's path. Takes `condition`. */
DR_MUST enum dr_code mg_scope_compare(struct mg_scope *c, const char *field, json_t *condition,
                                      struct dr_err *err);
/* Adds a query that must hold too. Takes `query`. */
DR_MUST enum dr_code mg_scope_require(struct mg_scope *c, json_t *query, struct dr_err *err);
/* Adds a sentence for the last lines of the run. Takes `text`. */
DR_MUST enum dr_code mg_scope_note(struct mg_scope *c, json_t *text, struct dr_err *err);

/* ---- select_sample.c ---- */
DR_MUST enum dr_code mg_sample_field(struct mg_store *s, const char *field, int64_t now_s,
                                     struct mg_sample *out, struct dr_err *err);
/* Completes a partial sample by reading the whole collection, in windows. */
DR_MUST enum dr_code mg_search_field(struct mg_store *s, const char *field, int64_t now_s,
                                     struct mg_sample *sample, struct dr_err *err);
DR_MUST enum dr_code mg_is_indexed(struct mg_store *s, const char *field, bool *is_out,
                                   struct dr_err *err);
/* "dates: 900, strings: 3" */
void mg_sample_print(const struct mg_sample *sample, char *to, size_t to_bytes);

/* ---- select_age.c, select_tenant.c ---- */
DR_MUST enum dr_code mg_scope_age(struct mg_scope *c, struct dr_err *err);
DR_MUST enum dr_code mg_scope_tenant(struct mg_scope *c, struct dr_err *err);

/* Every value that is written as this text. Also counts the sampled values of their types. */
json_t *mg_tenant_values(const char *text, const struct mg_sample *sample, uint32_t *fitting_out);

/* ---- select_oldest.c ---- */
/* Adds "oldest_ms" and "overdue_s" to s->coll's facts. With "keep_newest", corrects the counts. */
DR_MUST enum dr_code mg_selection_measure(struct mg_store *s, const json_t *selection,
                                          struct dr_arena *a, const bson_t *query, bool may_scan,
                                          struct mg_use *use, struct dr_collection *c,
                                          struct dr_err *err);

/* ---- newest.c ---- */
struct mg_newest;
/* Narrows the scope to the documents that are ranked, and notes that query as "among". */
DR_MUST enum dr_code mg_scope_newest(struct mg_scope *c, struct dr_err *err);
/* Aggregates {n, oldest} of the query's matches that are not kept. Always destroy the reply. */
DR_MUST enum dr_code mg_newest_count(struct mg_store *s, const struct dr_age *age,
                                     const json_t *among, const bson_t *query, bson_t *reply,
                                     struct dr_err *err);
/* For one batch of s->coll. *out is NULL without "keep_newest"; destroy it after a failure too. */
DR_MUST enum dr_code mg_newest_open(const struct mg_store *s, const struct dr_range *r,
                                    struct mg_newest **out, struct dr_err *err);
/* `n` may be NULL, and then keeps nothing. */
DR_MUST enum dr_code mg_newest_keeps(struct mg_store *s, struct mg_newest *n, const bson_t *doc,
                                     bool *is_kept_out, struct dr_err *err);
void mg_newest_destroy(struct mg_newest *n);

/* ---- survey_expr.c ---- */
/* Adds to `warning` how many matches lack a field that the query's $expr reads. */
DR_MUST enum dr_code mg_warn_of_missing(struct mg_store *s, const struct mg_count_wish *wish,
                                        struct dr_str *warning, struct dr_err *err);

/* ---- gridfs.c ---- */
/* If `name` ends with `suffix`, writes it with `other` in that place. */
bool mg_gridfs_sibling(const char *name, const char *suffix, const char *other,
                       char to[MG_NS_BYTES]);
/* Restricts the scope to the files that match now, and gives the query for their chunks, or NULL
 * if there are no such files. */
DR_MUST enum dr_code mg_gridfs_choose(struct mg_scope *c, json_t **chunks_out, struct dr_err *err);
/* Turns a query for files into one for their chunks; into an empty one if they are too many. */
DR_MUST enum dr_code mg_gridfs_chunks_of(struct mg_store *s, const char *files_ns, bson_t *query,
                                         struct dr_err *err);
/* Narrows the query for chunks to those whose file is gone from `files_ns`. */
DR_MUST enum dr_code mg_gridfs_spare(struct mg_store *s, const char *files_ns, bson_t *query,
                                     struct dr_err *err);

#endif
