/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "sql.purge". kind.c and options.h have its options and job keys. */
#pragma once

#include "engine/request/request.h"
#include "sql/age/age.h"
#include "sql/dest/dest.h"
#include "sql/select/select.h"
#include "sql/text/stored_moment.h"
#include "sql/walk/survey.h"

enum dr_sql_mode { DR_SQL_ROWS, DR_SQL_TRUNCATE, DR_SQL_DROP };

/* The adapter reads "where" and "key" from the request's JSON. dr_request_resolve adds "key" and
 * "last_key", the greatest key at planning, which keeps later rows out. */
struct dr_sql_purge {
    const char *table;
    const char *where;     /* as written; may be NULL with a list or ages */
    struct dr_sql_age age; /* set by the survey */
    bool is_listed;
    const json_t *list;     /* the job's "keys", borrowed; NULL in a stored job */
    const json_t *kept_set; /* of an update that may keep values: its assignments, borrowed */
    struct dr_sql_fixed fixed;
    uint32_t key_count; /* as given; 0: to be chosen */
    const char *key[DR_KEY_PARTS_MAX];
    bool allow_no_key;
    bool has_database; /* the job names one */
    bool drops_partitions;
    enum dr_sql_mode mode;
    int64_t grace_until; /* ms since 1970; 0: the table is dropped as soon as it is out of use */
    struct dr_dest_survey move; /* dest.url is NULL unless the rows go to a history table */
};

static inline struct dr_sql_purge *dr_sql_purge_of(const struct dr_request *r)
{
    return r->details;
}

enum dr_dialect dr_sql_purge_dialect(const struct dr_request *r);
/* Sets r->database from the key "database", or else to the default of the store's URL. */
enum dr_code dr_sql_purge_read_database(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
/* Fills r->details, and sets r->database, the collection, the consents, r->age, r->slices and
 * r->json. May change r->store_url, for replicas or the front of a sharded table. */
enum dr_code dr_sql_purge_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
/* DR_REFUSED for a TRUNCATE or drop without "irreversible". Also guards a history table. */
enum dr_code dr_sql_purge_guard(const struct dr_request *r, struct dr_err *err);
/* Stores the survey's key, last key, moment and history table in r->json, where the steps read
 * them. May set r->why_alone. Calls dr_sql_purge_resolve_fixed, so it may block and warn. */
enum dr_code dr_sql_purge_resolve(struct dr_request *r, const struct dr_survey *s,
                                  struct dr_err *err);

/* table_name.c. Before a survey: if the table turns out to be SCHEMA.NAME or in quotes, it changes
 * r->database, the collection, r->json, the purge's `table`, and a history table of that name,
 * although `r` is const. DR_NOT_FOUND if neither reading of such a name exists. Blocks. */
enum dr_code dr_sql_purge_find_table(const struct dr_request *r, struct dr_store *store,
                                     struct dr_err *err);

/* age.c: "older_than" and "keep_newest". Sets r->age. The other three only read the database, and
 * block. */
enum dr_code dr_sql_purge_read_age(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
/* Call it before dr_sql_purge_first_survey. With "older_than", it fills the purge's `age`, and may
 * add to the request's warnings. */
enum dr_code dr_sql_purge_settle_age(const struct dr_request *r, struct dr_store *store,
                                     struct dr_err *err);
/* Call it when the request has its moment. Notes the oldest selected row in r->age. */
enum dr_code dr_sql_purge_find_oldest(const struct dr_request *r, const struct dr_survey *s,
                                      struct dr_err *err);
/* Warns if "where" takes rows without a time for old ones. The job has its "moment" by then. */
enum dr_code dr_sql_purge_warn_of_placeholders(const struct dr_request *r,
                                               const struct dr_survey *s, struct dr_err *err);

/* fixed.c: a list of keys, and keys that the plan fixes. Sets the purge's `is_listed` and `list`,
 * and creates r->slices, also without a list. */
enum dr_code dr_sql_purge_read_list(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
/* The job for the store's survey of the expression. NULL if a text is not UTF-8. */
json_t *dr_sql_purge_first_spec(const struct dr_request *r);
/* Has the store survey by that `job`, and by the condition of the request's ages. Fails if `job` is
 * NULL. Only reads; blocks. */
enum dr_code dr_sql_purge_first_survey(const struct dr_request *r, struct dr_store *store,
                                       const json_t *job, struct dr_survey **out,
                                       struct dr_err *err);
/* After that survey, fixes the keys if necessary. It then fills r->slices, and changes `moment` and
 * the counts in `c`. The caller says in `s` what else the purge changes; this sets the rest of `s`,
 * and the purge's `fixed`, and may warn. If r->early_slices is yet to be made, it fills that
 * instead, and returns DR_STOPPED. Blocks. */
enum dr_code dr_sql_purge_fix(const struct dr_request *r, struct dr_sql_selection *s,
                              struct dr_stored_moment *moment, struct dr_collection *c,
                              struct dr_err *err);
/* The same for a table by itself. With fixed keys it changes the counts and the moment of *survey,
 * and may destroy and replace that. *survey stays the caller's after a failure. */
enum dr_code dr_sql_purge_survey_fixed(const struct dr_request *r, struct dr_store *store,
                                       struct dr_survey **survey, struct dr_err *err);
/* Call it when the request has its moment. Sets "slices", "listed_keys" and "list_hash" in r->json,
 * calls dr_sql_purge_find_oldest, and adds to the request's warnings. May block. */
enum dr_code dr_sql_purge_resolve_fixed(struct dr_request *r, const struct dr_survey *s,
                                        struct dr_err *err);
/* Adds the expression, its moment and the fixed keys to the plan's scope. */
void dr_sql_purge_tell_selection(struct dr_plan *plan);

/* dest.c: the keys "dest", "dest_database" and "dest_table". Sets the purge's move.dest and
 * move.may_split. */
enum dr_code dr_sql_purge_read_dest(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
/* DR_REFUSED for a move with "irreversible", TRUNCATE or a drop. */
enum dr_code dr_sql_purge_guard_dest(const struct dr_request *r, struct dr_err *err);
/* The survey of any purge. Changes the request as dr_sql_purge_find_table, dr_sql_purge_settle_age
 * and dr_sql_purge_survey_fixed do, fills the purge's `move`, and may warn. Blocks. */
enum dr_code dr_sql_purge_survey(const struct dr_request *r, struct dr_store *store,
                                 struct dr_survey **out, struct dr_err *err);
bool dr_sql_purge_is_move(const struct dr_request *r);

/* partitions.c: the key "drop_partitions". The second adds the steps of whole partitions and takes
 * their rows out of the walk's estimate. It returns true if they leave the walk no row. */
struct dr_walk;
/* partitions.c: the key "drop_partitions". Sets the purge's `drops_partitions`. */
enum dr_code dr_sql_purge_read_partitions(struct dr_jr *jr, struct dr_request *r,
                                          struct dr_err *err);
/* Adds the steps of whole partitions, with their scope and warnings, and points w->chunk to a copy
 * without their rows. Returns true if they leave the walk no row. */
bool dr_sql_purge_plan_partitions(struct dr_plan *p, struct dr_walk *w);

/* plan.c. Adds the steps, the scope and the warnings to the plan. Some refusals are added to the
 * request's causes instead of being returned. Connects to nothing. */
enum dr_code dr_sql_purge_plan(struct dr_plan *p, struct dr_err *err);

/* sharded.c */
bool dr_sql_purge_is_sharded(const struct dr_request *r); /* and has no front */
/* For a table of the catalog: replaces r->store_url by the URL of its front, or refuses what needs
 * one. Reads the catalog. */
DR_MUST enum dr_code dr_sql_purge_read_sharded(const struct dr_jr *jr, struct dr_request *r,
                                               struct dr_err *err);
