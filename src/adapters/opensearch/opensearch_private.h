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
json_t *search_parse_text(struct search_store *s, const char *text); /* NULL for NULL */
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
    bool skips_closed;     /* for searching a whole data stream */
    int64_t shards, shard; /* how many it has; the one to search, or -1 for all */
};
/* Reads the last index that `name` leads to. */
DR_MUST enum dr_code search_describe(struct search_store *s, const char *name,
                                     struct search_index *out);
/* *out is {INDEX: {"settings": {...}}} with only the UUID and the lock, sorted by name. */
DR_MUST enum dr_code search_list(struct search_store *s, const char *expression, json_t **out);
#define search_is_on(settings, name) dr_json_has_text(settings, name, "true")
/* Adds a note for each matching index in Amazon's cold storage, which no other request shows. */
DR_MUST enum dr_code search_note_cold(struct search_store *s, const char *expression,
                                      json_t *notes);
bool search_lacks_source(const struct search_index *x);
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
#define search_count(x, query, out) search_measure(x, query, nullptr, nullptr, out, &(double){})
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
DR_MUST enum dr_code search_check_needs(const struct search_index *x, const json_t *lock,
                                        const struct dr_survey_options *options,
                                        struct dr_collection *c);

/* ---- lock.c ---- */
struct search_consent {
    bool lift, open; /* write blocks may be lifted; a closed index may be opened */
};
#define SEARCH_ANY_LOCK ((struct search_consent){true, true})
struct search_consent search_consent_of(const json_t *job);
/* The setting that forbids writing, unless it lifts by itself; or NULL. */
const char *search_block(const json_t *settings);
bool search_is_closed(const json_t *settings);
bool search_is_snapshot(const json_t *settings); /* a searchable one, or frozen, or in UltraWarm */
bool search_is_writable(const struct search_index *x, struct search_consent may);
/* What the consent allows to lift of the index's present lock, or NULL for nothing. */
json_t *search_lock_of(const struct search_index *x, struct search_consent may);
/* Sets or lifts the lock, which may be NULL. An index that is gone is no error. */
DR_MUST enum dr_code search_set_lock(struct search_store *s, const char *index, const json_t *lock,
                                     bool is_on);

/* ---- notes.c ---- */
/* Adds the index to those that a sentence is about. Returns that note, whose "documents" the caller
 * may increase. `notes` is an object, or NULL to discard it. */
json_t *search_note(json_t *notes, const char *index, enum dr_warning_code code, const char *form,
                    ...) DR_PRINTF(4, 5);
const char *search_print_note(struct search_store *s, const char *sentence, const json_t *note);

/* ---- mapping.c ---- */
#define SEARCH_NUMBERS "long integer short byte unsigned_long double float half_float scaled_float"
#define SEARCH_TEXTS "text match_only_text search_as_you_type annotated_text"
#define SEARCH_KEYWORDS "keyword wildcard constant_keyword"
#define SEARCH_DATES "date date_nanos"
#define SEARCH_OBJECTS "object nested flattened flat_object"

/* Types that compare values in the same way. Jobs and holds store these bits. */
enum search_kind : uint32_t {
    SEARCH_KEYWORD = 1 << 0,
    SEARCH_FOLDED = 1 << 1, /* a keyword with a normalizer */
    SEARCH_TEXT = 1 << 2,
    SEARCH_NUMBER = 1 << 3,
    SEARCH_DATE = 1 << 4,
    SEARCH_OTHER = 1 << 5,
    SEARCH_ROUNDED = 1 << 6, /* a float, in which large integers run together */
};
#define SEARCH_ALL_NUMBERS ((unsigned)(SEARCH_NUMBER | SEARCH_ROUNDED))
#define SEARCH_STRINGS ((unsigned)(SEARCH_KEYWORD | SEARCH_FOLDED | SEARCH_TEXT))

void search_add_field(json_t *fields, const char *path, json_t *mapping, const json_t *parent,
                      bool is_derived);
bool search_has_type(const json_t *field, const char *types);
unsigned search_kind_of(const json_t *field);                     /* 0 for NULL */
bool search_is_indexed(const json_t *field, const json_t *value); /* despite ignore_above */
/* NULL if it is not mapped; *is_hidden_out then says whether documents may have it anyway. */
const json_t *search_field(const struct search_index *x, const char *path, bool *is_hidden_out);
/* `used` is {PATH: bits of enum search_kind}, or NULL. */
void search_add_kind(json_t *used, const char *path, const json_t *field);
/* As search_field for a field that selects. DR_INPUT if it is hidden. Adds its kind to `used`. */
DR_MUST enum dr_code search_use_field(const struct search_index *x, const char *path, json_t *used,
                                      const json_t **out);
/* DR_INPUT for a field that was used, and that no index has. `known` has those of all indices. */
DR_MUST enum dr_code search_check_used(struct search_store *s, const json_t *used,
                                       const json_t *known);
bool search_is_in_source(const struct search_index *x, const char *path);
/* One of another index's fields whose values this index may reject, or NULL. */
const char *search_find_misfit(const struct search_index *x, const json_t *old_fields);

/* ---- query.c, drift.c, age.c, legal.c ---- */
struct search_reading {
    const char *now;              /* the time that "now" stands for, or NULL */
    const char *hold;             /* "legal hold NAME" if it is a hold's query, or NULL */
    const json_t *kinds;          /* of the query's fields in all indices, or NULL */
    json_t *fields;               /* or NULL; gets each field, as `used` above */
    json_t *notes;                /* or NULL */
    struct dr_warnings *warnings; /* or NULL */
};
/* Checks a query, or NULL for all documents, and writes what is to be sent. */
DR_MUST enum dr_code search_compile(const struct search_index *x, const json_t *query,
                                    struct search_reading how, json_t **out);
/* Adds to `kinds` those that the query's fields have in the indices of a search_list. */
DR_MUST enum dr_code search_learn_kinds(struct search_store *s, const json_t *indices,
                                        const json_t *query, bool with_closed, json_t *kinds);
json_t *search_any_of(struct search_store *s, const json_t *clauses); /* a list, or NULL */

/* If the path names a subfield that the index lacks, the field that has its values; or NULL. */
const char *search_stand_in(const struct search_index *x, const char *path);
bool search_has_drifted(const struct search_index *x, const struct search_reading *how,
                        const char *path);
/* `is_exact`: the index can tell what the clause means. */
void search_note_drift(const struct search_index *x, const struct search_reading *how,
                       const char *path, bool is_exact);
struct search_leaf {
    const char *type, *path;
    const json_t *operand; /* NULL for "exists" */
    bool is_wide;
    unsigned implied; /* a kind that the clause itself shows its field to have had, or 0 */
};
/* The clause for a field that has drifted. Adds a note. */
json_t *search_adapt(const struct search_index *x, const struct search_reading *how,
                     struct search_leaf given);

/* DR_INPUT if the field cannot have times. Sends nothing. */
DR_MUST enum dr_code search_check_age(const struct search_index *x, const struct dr_age *age);
DR_MUST enum dr_code search_by_age(const struct search_index *x, const struct dr_age *age,
                                   enum dr_time_type *type_out, json_t **out);
/* An index without documents is as old as its creation. */
bool search_is_due_when_empty(const struct search_index *x, const struct dr_age *age);
/* The age of s->job at the time of its plan, or NULL if it has none. */
DR_MUST enum dr_code search_planned_age(struct search_store *s, struct dr_age **out);
/* The query for the documents of the index that any hold keeps. Sends nothing. */
json_t *search_held(const struct search_index *x, json_t *notes);

/* ---- person.c, candidates.c ---- */
/* For a field and a text. A value of another type than the field's would otherwise be an error. */
#define SEARCH_LENIENT "{'match': {%s: {'query': %s, 'operator': 'and', 'lenient': true}}}"
#define SEARCH_WILDCARD "{'wildcard': {%s: {'value': %s, 'case_insensitive': true}}}"
#define SEARCH_ANY_CASE "{'term': {%s: {'value': %s, 'case_insensitive': true}}}"
json_t *search_within_nested(struct search_store *s, const json_t *field, json_t *query);
/* For the body of a DR_OPENSEARCH_EQUALS. */
DR_MUST enum dr_code search_expand(const struct search_index *x, const json_t *body, json_t *used,
                                   json_t **out);
/* For the groups of a DR_OPENSEARCH_CONTAINS. *out is NULL if all documents must be read. */
DR_MUST enum dr_code search_find_candidates(const struct search_index *x, const json_t *groups,
                                            json_t *notes, json_t **out);
void search_note_unreadable(const struct search_index *x, const char *path, json_t *notes);

/* ---- selection.c, walk.c ---- */
struct search_selection {
    struct search_index index;
    json_t *planned; /* the index's entry in the job; see README.md */
    json_t *query;   /* NULL: the index is gone */
};
/* Sets s->job, and returns the entry of the range's index. */
json_t *search_read_job(struct search_store *s, const char *spec, const char *index);
/* The groups if s->job is the second search of an erasure, or NULL. */
const json_t *search_candidate_groups(const struct search_store *s);
/* Sets sel->query. Held documents are left out, or with `is_held` chosen. */
DR_MUST enum dr_code search_build_query(struct search_selection *sel, struct search_reading how,
                                        bool is_held);
DR_MUST enum dr_code search_select(struct search_store *s, const struct dr_range *range,
                                   struct search_selection *out);
/* DR_CONFLICT unless `uuid` is that of the plan. */
DR_MUST enum dr_code search_check_uuid(struct search_store *s, const struct dr_range *range,
                                       const char *uuid);
/* A cursor begins with the shard, the lowest sequence number that may be unread, and the sum of
 * those that were read. */
enum search_cursor { SHARD, NEXT, SUM, NUMBERS };
int64_t search_cursor_part(const struct dr_cursor *cursor, enum search_cursor i);
#define search_index_of(range) (strchr((range)->collection, '.') + 1)

/* ---- bulk.c ---- */
enum {
    SEARCH_PENDING,
    SEARCH_SKIPPED,
    SEARCH_DONE = 200,
    SEARCH_CREATED = 201,
    SEARCH_NOT_FOUND = 404,
    SEARCH_CONFLICT = 409
};

/* A hit, or a document of a lookup. Texts are JSON, and point into what was read. */
struct search_document {
    struct dr_json_span id, routing, source;
    int64_t seq_no, term, version;
    bool is_external;  /* its version is above the number of its shard's writes */
    uint32_t status;   /* of the last write */
    const char *error; /* why the server has rejected it; quotes no value */
    bool is_found, has_same_source, has_same_version; /* set by search_look_up */
    struct {
        struct dr_json_span source; /* lasts until the next request */
        int64_t seq_no, term;
    } today; /* the same */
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
    SEARCH_UPSERT,         /* if its id is free; the server changes the source's spelling */
    SEARCH_REPLACE,        /* if it is unchanged */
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

/* ---- create.c ---- */
/* {"settings", "mappings", "aliases"} */
json_t *search_define(const struct search_index *x);
/* Adds `more_settings`, which may be NULL, to the definition. Sets `difference` if it had to leave
 * out a part of the definition. */
DR_MUST enum dr_code search_create(struct search_store *s, const char *name, json_t *definition,
                                   json_t *more_settings, struct dr_err *difference);
/* For a copy: only with what decides how documents are indexed and found. */
DR_MUST enum dr_code search_create_like(struct search_store *s, const char *name,
                                        const json_t *definition);
/* Removes what an interrupted search_create of this name has left. */
DR_MUST enum dr_code search_remove_blank(struct search_store *s, const char *name);

/* ---- stream.c ---- */
/* Reads the index that the data stream writes to. */
DR_MUST enum dr_code search_describe_newest(struct search_store *s, const char *stream,
                                            struct search_index *out);
/* As search_look_up for pending documents, in all open indices of the stream that `x` backs.
 * Unless they are appended, other documents with their ids count only in `x`. */
DR_MUST enum dr_code search_stream_look_up(const struct search_index *x, bool is_appended,
                                           const struct search_group *g);
/* As search_write for new documents, into the backing index `x`. */
DR_MUST enum dr_code search_stream_put_back(const struct search_index *x,
                                            const struct search_group *g);

/* ---- the store's functions ---- */
#define STORE_OP(name) typeof(*((struct dr_store_ops *)nullptr)->name) search_store_##name
STORE_OP(survey_spec);
STORE_OP(outline);
STORE_OP(count);
STORE_OP(scan);
STORE_OP(erase);
STORE_OP(probe);
STORE_OP(restore);
STORE_OP(check_undo);
STORE_OP(command);
extern const struct dr_legal_ops search_legal_ops;
enum dr_code search_read_marks(void *impl, const char *database, json_t *texts, struct dr_err *err);
enum dr_code search_write_mark(void *impl, const struct dr_legal_mark *mark, struct dr_err *err);
extern const struct dr_partition_ops search_drop_ops;
/* The `partition` of the step that drops the index, or else why it must stay; see drop.c. */
DR_MUST enum dr_code search_plan_drop(const struct search_index *x, struct dr_arena *arena,
                                      struct dr_collection *c);
