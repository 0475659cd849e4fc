/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the adapter share. Everything runs on the store's thread, and may block.
 *
 * Each function of dr_store_ops opens a *call* with search_begin. The call owns the JSON values and
 * texts that the functions here return, and its `err` gets their errors. */
#pragma once

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "adapters/opensearch/opensearch.h"
#include "data/age.h"
#include "data/warning.h"
#include "net/service/service.h"
#include "store/legal_hold.h"
#include "store/partition.h"

struct search_store {
    struct dr_service *service;
    const char *engine;           /* also stands for the database in a collection's name */
    struct dr_legal_holds *holds; /* NULL until there are any */
    uint64_t hit_bytes;           /* the average in the last batch; 0: not known */
    int64_t stride;               /* the sequence numbers per hit in that batch */
    uint64_t expected_scan;       /* a hash of where the last scan has ended */
    char *spec;                   /* the last one, and `job` is its value */
    json_t *job;
    bool has_accepted;         /* some request has succeeded */
    bool lacks_api;            /* the last request has failed because the server lacks something */
    unsigned tested_needs;     /* see capability.c */
    unsigned missing_managers; /* a bit for each search_manager that the server lacks */

    struct dr_err *err; /* this and the rest belong to the call */
    struct dr_arena *arena;
    json_t *kept;
    struct dr_json_span answer; /* of the last request; owned */
};

#define FAIL_IF(is_wrong, s, ...) DR_TRY((is_wrong) ? dr_fail((s)->err, __VA_ARGS__) : DR_OK)

/* ---- call.c ---- */
struct search_store *search_begin(void *impl, struct dr_err *err); /* for DR_AUTO(call) */
void dr_auto_call(struct search_store **s);
json_t *search_keep(struct search_store *s, json_t *value); /* takes its reference */
/* Releases what was kept since the call had `count` values, so that a loop stays small. */
void search_forget(struct search_store *s, size_t count);
#define search_json(s, ...) search_keep(s, dr_json_form(__VA_ARGS__))
#define search_parse(s, text) search_keep(s, dr_json_of_span(text))
/* Returns `rc`, or DR_OK without an error if it is `expected`. */
DR_MUST enum dr_code search_allow(struct search_store *s, enum dr_code expected, enum dr_code rc);

/* ---- client.c ---- */
struct search_request {
    /* "POST /@/_refresh", with the index in the place of the @. It is encoded, and its parameters
     * are sorted for Amazon's signature. */
    const char *route, *index;
    struct dr_json_span body;
    bool is_write;        /* never sent twice; a lost answer is DR_UNKNOWN */
    uint32_t *status_out; /* if set, any answer of the server is DR_OK */
};
/* DR_UNSUPPORTED, with s->lacks_api set, if the server does not have the API. */
DR_MUST enum dr_code search_send(struct search_store *s, struct search_request r);
/* `body` and `out` may be NULL. */
DR_MUST enum dr_code search_ask(struct search_store *s, const char *route, const char *index,
                                const json_t *body, json_t **out);
/* Explains the member "error" of an answer or of one of its items. */
enum dr_code search_fail(struct search_store *s, uint32_t status, const json_t *error,
                         bool is_write);
/* For an optional request. Returns `rc` if a later attempt may succeed, or else DR_OK. */
DR_MUST enum dr_code search_unless_lasting(struct search_store *s, enum dr_code rc);

/* ---- index.c ---- */
struct search_index {
    struct search_store *store;
    const char *name, *uuid, *stream; /* `stream` is NULL unless it backs a data stream */
    json_t *settings, *mappings, *aliases;
    /* {PATH: its mapping}, with "type", "nested_in", "hides" (it stores members without indexing
     * them) and "is_derived" (it is not in the source). The root has the path "". */
    json_t *fields;
    bool has_siblings;     /* the name has led to other indices too */
    int64_t shards, shard; /* how many it has; the one to search, or -1 for all */
};
/* Reads the last index that `name` leads to. */
DR_MUST enum dr_code search_describe(struct search_store *s, const char *name,
                                     struct search_index *out);
/* *out is {INDEX: {"settings": {...}}} with only the UUID and the blocks, sorted by name. */
DR_MUST enum dr_code search_list(struct search_store *s, const char *expression, json_t **out);
#define search_is_on(settings, name) dr_json_has_text(settings, name, "true")
/* The setting that forbids writing, unless it lifts by itself; or NULL. */
const char *search_block(const json_t *settings);
/* Why a document would not come back as it was written, or NULL. */
const char *search_loss(const struct search_index *x);
/* The query for what the expression shows of the index, or NULL if it does not lead there. */
json_t *search_view(const struct search_index *x, const char *expression);
int64_t search_page_size(const struct search_index *x, uint64_t wanted);
DR_MUST enum dr_code search_refresh(const struct search_index *x);
/* Fails unless every shard has answered. *hits_out lasts until the next request. */
DR_MUST enum dr_code search_find(const struct search_index *x, json_t *request,
                                 struct dr_json_span *hits_out);
/* Counts (`query` NULL: all), and aggregates the field, unless it is NULL, by "min" or "sum". */
#define search_count(x, query, out) search_measure(x, query, NULL, NULL, out, &(double){0})
DR_MUST enum dr_code search_measure(const struct search_index *x, const json_t *query,
                                    const char *how, const char *field, uint64_t *count_out,
                                    double *out);

/* ---- capability.c ---- */
/* DR_UNSUPPORTED unless each of {INDEX: {"settings": {...}}} shows the setting. */
DR_MUST enum dr_code search_check_shown(struct search_store *s, const json_t *indices,
                                        const char *setting);
/* DR_UNSUPPORTED if the server hides UUIDs, so that `listed` may lack indices. */
DR_MUST enum dr_code search_check_listed(struct search_store *s, const char *expression,
                                         const json_t *listed);
/* Fails if the index or the server lacks what the work in `c` or its rollback will need. May cancel
 * the drop of an empty index. */
DR_MUST enum dr_code search_check_needs(const struct search_index *x, struct dr_collection *c);

/* ---- mapping.c, query.c, person.c, age.c, legal.c ---- */
#define SEARCH_NUMBERS "long integer short byte unsigned_long double float half_float scaled_float"
#define SEARCH_TEXTS "text match_only_text search_as_you_type annotated_text"
#define SEARCH_KEYWORDS "keyword wildcard constant_keyword"

struct search_reading {
    const char *now;              /* the time that "now" stands for, or NULL */
    json_t *fields;               /* or NULL; gets each field, with whether any index has it */
    struct dr_warnings *warnings; /* or NULL */
    size_t clauses;               /* that search_expand has added */
};
void search_add_field(json_t *fields, const char *path, json_t *mapping, const json_t *parent,
                      bool is_derived);
bool search_has_type(const json_t *field, const char *types);
bool search_is_indexed(const json_t *field, const json_t *value); /* despite ignore_above */
/* NULL if it is not mapped; *is_hidden_out then says whether documents may have it anyway. */
const json_t *search_field(const struct search_index *x, const char *path, bool *is_hidden_out);
/* The same for a field that selects. DR_INPUT if it is hidden. */
DR_MUST enum dr_code search_use_field(const struct search_index *x, const char *path, json_t *used,
                                      const json_t **out);
/* DR_INPUT for a field that was used, and that no index has. `known` has those of all indices. */
DR_MUST enum dr_code search_check_used(struct search_store *s, const json_t *used,
                                       const json_t *known);
/* Checks a query, or NULL for all documents, and writes what is to be sent. */
DR_MUST enum dr_code search_compile(const struct search_index *x, const json_t *query,
                                    struct search_reading how, json_t **out);
DR_MUST enum dr_code search_expand(const struct search_index *x, const char *type,
                                   const json_t *body, struct search_reading *how, json_t **out);
DR_MUST enum dr_code search_by_age(const struct search_index *x, const struct dr_age *age,
                                   enum dr_time_type *type_out, json_t **out);
/* *out is a list with a query for each hold that concerns the index. */
DR_MUST enum dr_code search_held(const struct search_index *x, json_t **out);

/* ---- walk.c ---- */
struct search_selection {
    struct search_index index;
    json_t *planned; /* the index's entry in the job; see README.md */
    json_t *query;   /* NULL: the index is gone */
};
/* Sets s->job, and returns the entry of the range's index. */
json_t *search_read_job(struct search_store *s, const char *spec, const char *index);
/* Sets sel->query. Held documents are left out, or with `is_held` chosen. */
DR_MUST enum dr_code search_build_query(struct search_selection *sel, struct search_reading how,
                                        bool is_held);
DR_MUST enum dr_code search_select(struct search_store *s, const struct dr_range *range,
                                   struct search_selection *out);
/* DR_CONFLICT unless `uuid` is that of the plan. */
DR_MUST enum dr_code search_check_uuid(struct search_store *s, const struct dr_range *range,
                                       const char *uuid);
/* A cursor has the shard, the next sequence number, and the sum of those that were read. */
enum search_cursor { SHARD, NEXT, SUM, NUMBERS };
int64_t search_cursor_part(const struct dr_cursor *cursor, enum search_cursor i);
#define search_index_of(range) (strchr((range)->collection, '.') + 1)

/* ---- bulk.c ---- */
enum { SEARCH_PENDING, SEARCH_SKIPPED, SEARCH_NOT_FOUND = 404, SEARCH_CONFLICT = 409 };

/* A hit, or a document of a lookup. Texts are JSON, and point into what was read. */
struct search_document {
    struct dr_json_span id, routing, source;
    int64_t seq_no, term, version;
    bool is_external;  /* its version is above the number of its shard's writes */
    uint32_t status;   /* of the last write */
    const char *error; /* why the server has rejected it; quotes no value */
    bool is_found, has_same_source, has_same_version; /* set by search_look_up */
};
struct search_group {
    struct search_store *store;
    const char *index;
    struct search_document *first, *end;
};
#define EACH_DOCUMENT(d, g) for (struct search_document * (d) = (g)->first; (d) < (g)->end; (d)++)

enum search_action {
    SEARCH_DELETE,         /* if it is unchanged */
    SEARCH_CREATE,         /* if its id is free */
    SEARCH_CREATE_VERSION, /* unless its id has had this version or a higher one */
    SEARCH_TRY_DELETE,     /* these three have a condition that cannot hold */
    SEARCH_TRY_INDEX,
    SEARCH_TRY_UPDATE,
};
bool search_read_hit(struct dr_json_span hit, struct search_document *out);
/* A damaged item is skipped, and has no id. */
struct search_group search_read_batch(struct search_store *s, const char *index,
                                      const struct dr_batch *batch);
/* Sends the pending documents, and again those that a full queue rejects. A failure that is not
 * about a document is returned, after the statuses of the others are set. */
DR_MUST enum dr_code search_write(const struct search_group *g, enum search_action action);
/* Finds today's state of the documents that have this status. */
DR_MUST enum dr_code search_look_up(const struct search_group *g, uint32_t status,
                                    bool with_source);

/* ---- the store's functions ---- */
#define STORE_OP(name) __typeof__(*((struct dr_store_ops *)NULL)->name) search_store_##name
STORE_OP(survey_spec);
STORE_OP(outline);
STORE_OP(count);
STORE_OP(scan);
STORE_OP(erase);
STORE_OP(probe);
STORE_OP(restore);
STORE_OP(check_undo);
extern const struct dr_legal_ops search_legal_ops;
extern const struct dr_partition_ops search_drop_ops;
/* The `partition` of the step that drops the index, or else why it must stay; see drop.c. */
DR_MUST enum dr_code search_plan_drop(const struct search_index *x, struct dr_arena *arena,
                                      struct dr_collection *c);
