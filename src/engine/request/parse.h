/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for a kind's `parse` and `resolve`. */
#pragma once

#include "engine/request/request.h"

constexpr int DR_REQUEST_NAME_BYTES_MAX = 120;
constexpr int DR_REQUEST_NOTE_BYTES_MAX = 1000;
constexpr int DR_ARCHIVE_DAYS_DEFAULT = 30;
constexpr double DR_DRIFT_DEFAULT = 0.5;

/* Warns about decomposed accents and invisible blanks in what r->json selects by. */
void dr_request_check_spelling(struct dr_request *r);
/* A required name of a database or collection, copied into the arena. */
void dr_request_read_name(struct dr_jr *jr, const char *key, struct dr_arena *a, const char **out);
/* Reads keys with DR_KEY_READ into r->details: a flag into a bool, a count or seconds into a
 * uint64_t, a text as a name. `names` are separated by spaces. */
void dr_request_read_keys(struct dr_jr *jr, struct dr_request *r, const char *names);
/* The same for all such keys that have not been read yet. */
void dr_request_read_other_keys(struct dr_jr *jr, struct dr_request *r);
/* The keys of DR_OPTIONS_SQL_CONSENT, for kinds that erase rows of SQL tables. */
void dr_request_read_sql_consent(struct dr_jr *jr, struct dr_request *r);
/* "collections", when the job has it: names, each once, at least one ("none" must never be read as
 * "all"). `check` may be NULL and looks at each name as well. Into the arena. */
DR_MUST enum dr_code dr_request_read_collections(
    struct dr_jr *jr, struct dr_arena *a,
    enum dr_code (*check)(const char *where, const char *name, struct dr_err *err),
    const char ***name_out, uint32_t *count_out, struct dr_err *err);
/* Sets r->json to the job without its list "keys", which goes into steps or slices instead: every
 * worker reads the stored job. */
void dr_request_copy_without_keys(const struct dr_jr *jr, struct dr_request *r);
/* Checks a name that is not directly under a key; `where` is its path. */
DR_MUST enum dr_code dr_request_check_name(const char *where, const char *name, struct dr_err *err);
/* Makes `*name`, which must live as long as the request, its only collection and its target. */
void dr_request_set_collection(struct dr_request *r, const char **name);
/* "filter" as a MongoDB query: an object, or a string as mongosh takes it. r->json becomes a copy
 * of the job that holds the query as Extended JSON. *query_out borrows it; NULL without the key. */
DR_MUST enum dr_code dr_request_read_query(struct dr_jr *jr, struct dr_request *r,
                                           const json_t **query_out, struct dr_err *err);

/* protect.c: whether a built-in or configured pattern protects this table. */
bool dr_protect_covers(const struct dr_protect *protect, const char *database, const char *table);
