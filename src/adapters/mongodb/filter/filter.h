/* SPDX-License-Identifier: Apache-2.0 */
/* Which documents of a range are meant: its query, less what legal holds, GridFS and "keep_newest"
 * leave out. */
#pragma once

#include "adapters/mongodb/connection/connection.h"
#include "data/age.h"

/* --- filter.c --------------------------------------------------------------------------------- */
/* The query of a range: its neutral filter, or "filter" of its spec; NULL: everything. Borrowed,
 * valid until the next call. */
DR_MUST enum dr_code mongodb_filter_use(struct mongodb_store *s, const struct dr_range *r,
                                        const bson_t **query_out, struct dr_err *err);
/* Whether the job has "selections", which is empty before the survey. */
bool mongodb_is_purge(const json_t *job);
/* The query that a stored purge has for the collection `ns`. DR_CORRUPT if it has none. */
DR_MUST enum dr_code mongodb_selected_query(struct mongodb_store *s, const json_t *job,
                                            const char *ns, bson_t **out, struct dr_err *err);

/* --- legal.c ---------------------------------------------------------------------------------- */
/* Replaces *query, which may be NULL, by one that leaves out what is held in the collection. */
DR_MUST enum dr_code mongodb_legal_narrow(struct mongodb_store *s, const char *ns, bson_t **query,
                                          struct dr_err *err);
DR_MUST enum dr_code mongodb_legal_concerns(struct mongodb_store *s, const char *ns, bool *out,
                                            struct dr_err *err);
/* The query for what one hold has in s->coll; NULL if it has nothing there. DR_REFUSED if that
 * cannot be told. */
DR_MUST enum dr_code mongodb_legal_query(struct mongodb_store *s, const struct dr_legal_hold *hold,
                                         bson_t **out, struct dr_err *err);
/* Sets c->rows_held for a query (NULL: everything) on s->coll. */
DR_MUST enum dr_code mongodb_legal_survey(struct mongodb_store *s, const bson_t *query,
                                          struct dr_collection *c, struct dr_err *err);

/* What listCollections says of one name. */
struct mongodb_legal_entry {
    bool is_missing; /* false also if the login may not ask */
    bool is_view;
    bool has_collation;
    bool is_capped;
    bool has_expiry; /* a time series or a clustered collection */
    char uuid[MONGODB_UUID_TEXT_BYTES];
};

struct mongodb_legal_entry mongodb_legal_entry_of(const bson_t *listed);
DR_MUST enum dr_code mongodb_legal_look_up(struct mongodb_store *s, const char *database,
                                           const char *name, struct mongodb_legal_entry *out,
                                           struct dr_err *err);
/* Adds the number of documents that the command's pipeline gives as "n". Takes the command. */
DR_MUST enum dr_code mongodb_legal_add_result(struct mongodb_store *s, const char *database,
                                              bson_t *command, uint64_t *sum, struct dr_err *err);
/* Adds the number of matches. `collation` may be NULL. */
DR_MUST enum dr_code mongodb_legal_count(struct mongodb_store *s, const char *database,
                                         const char *name, const bson_t *query,
                                         const char *collation, uint64_t *sum, struct dr_err *err);
/* Sharded collections and time series are walked without their collation. Fails with `code` if that
 * changes what the query matches in s->coll. */
DR_MUST enum dr_code mongodb_legal_check_collation(struct mongodb_store *s,
                                                   const struct mongodb_legal_entry *e,
                                                   const bson_t *query, enum dr_code code,
                                                   struct dr_err *err);
DR_MUST enum dr_code mongodb_legal_query_of(const struct dr_legal_hold *hold, bson_t **out,
                                            struct dr_err *err);

/* --- gridfs.c --------------------------------------------------------------------------------- */
constexpr int MONGODB_FILES_MAX = 40000; /* their ids must fit into a stored job twice */

/* Appends up to MONGODB_FILES_MAX + 1 ids of files to the array `ids`. `ns` has files or chunks. */
DR_MUST enum dr_code mongodb_gridfs_read_ids(struct mongodb_store *s, const char *ns,
                                             const bson_t *query, bson_t *ids, struct dr_err *err);
bool mongodb_gridfs_find_file_id(const struct dr_item *item, bool is_chunk, bson_iter_t *out);
/* {field: {$in: [the ids of the items' files]}} */
bson_t *mongodb_gridfs_list_files(const char *field, const struct dr_item *item, uint64_t count,
                                  bool is_chunk);
/* If `name` ends with `suffix`, writes it with `other` in that place. */
bool mongodb_gridfs_sibling(const char *name, const char *suffix, const char *other,
                            char to[MONGODB_NS_BYTES]);
/* Turns a query for files into one for their chunks; into an empty one if they are too many. */
DR_MUST enum dr_code mongodb_gridfs_chunks_of(struct mongodb_store *s, const char *files_ns,
                                              bson_t *query, struct dr_err *err);
/* See dr_store_attached. */
DR_MUST enum dr_code mongodb_gridfs_attached(void *impl, const struct dr_range *range,
                                             const struct dr_batch *batch, bool only_orphans,
                                             struct dr_range *out, struct dr_err *err);
/* Narrows the query for chunks to those whose file is gone from `files_ns`. */
DR_MUST enum dr_code mongodb_gridfs_spare(struct mongodb_store *s, const char *files_ns,
                                          bson_t *query, struct dr_err *err);

/* --- newest.c --------------------------------------------------------------------------------- */
struct mongodb_newest;
/* The document that has `skip` newer ones, with only `by` and _id. */
DR_MUST enum dr_code mongodb_newest_find_nth(struct mongodb_store *s, const bson_t *query,
                                             const char *by, uint64_t skip, bson_t **out,
                                             struct dr_err *err);
/* Aggregates {n, oldest} of the query's matches that are not kept. Always destroy the reply. */
DR_MUST enum dr_code mongodb_newest_count(struct mongodb_store *s, const struct dr_age *age,
                                          const json_t *among, const bson_t *query, bson_t *reply,
                                          struct dr_err *err);
/* For one batch of s->coll. *out is NULL without "keep_newest"; destroy it after a failure too. */
DR_MUST enum dr_code mongodb_newest_open(struct mongodb_store *s, const struct dr_range *r,
                                         struct mongodb_newest **out, struct dr_err *err);
/* `n` may be NULL, and then keeps nothing. */
DR_MUST enum dr_code mongodb_newest_keeps(struct mongodb_store *s, struct mongodb_newest *n,
                                          const bson_t *doc, bool *is_kept_out, struct dr_err *err);
void mongodb_newest_destroy(struct mongodb_newest *n);

/* --- marks.c: as in struct dr_legal_ops ------------------------------------------------------- */
enum dr_code mongodb_legal_read_marks(void *impl, const char *database, json_t *texts,
                                      struct dr_err *err);
enum dr_code mongodb_legal_write_mark(void *impl, const struct dr_legal_mark *mark,
                                      struct dr_err *err);

/* --- fields.c --------------------------------------------------------------------------------- */
/* Sets hold->columns, for a new hold on one collection. */
DR_MUST enum dr_code mongodb_legal_record_fields(struct mongodb_store *s,
                                                 struct dr_legal_hold *hold, struct dr_err *err);
/* DR_REFUSED if the collection has documents, but none with one of those fields. */
DR_MUST enum dr_code mongodb_legal_check_fields(struct mongodb_store *s,
                                                const struct dr_legal_hold *hold,
                                                const char *collection, struct dr_err *err);
