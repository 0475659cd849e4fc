/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "archive.restore": chosen items of another operation's archive, the source. */
#pragma once

#include "archive/rows/rows.h"
#include "engine/option.h"
#include "engine/queue/queue.h"
#include "engine/request/request.h"
#include "engine/runner.h"
#include "engine/undo/choice.h"

#define RESTORE_RUNNER "archive_restore"

/* The details of a request, which owns everything here. */
struct restore_job {
    const char *table, *into; /* each may be NULL */
    const char **key;
    size_t key_count;
    bool has_url;
    bool is_same_database; /* the operator vouches for it */
    /* Set while planning. */
    const struct dr_context *context;
    bool spares_policy;
    json_t *fit;            /* see restore_fit */
    json_t *parts;          /* the jobs of its children, oldest part first; or NULL */
    const char *tier_place; /* of the source; or NULL */
    const char *preview;    /* JSON text; keys in it may have zero bytes, unlike a survey's extra */
};

/* A step of the source that has items to restore. */
struct restore_step {
    const char *node;
    const char *collection;
    uint64_t items; /* chosen, as far as is known without its runner */
};

struct restore_selection { /* zeroed it is empty */
    struct dr_arena *arena;
    struct dr_op source;
    struct dr_rows *rows;
    const struct dr_archived_table *table; /* that is chosen from; NULL: all */
    struct dr_choice choice;
    struct restore_step *step; /* one for each of choice.step */
    size_t step_room;
    const struct dr_archived_table *attached; /* whose items come along with the table's, or NULL */
    bool lacks_attached;                      /* they have no place beside "into" */
    bool has_groups;   /* the archive has such a table, so a step may hold items of two */
    bool has_children; /* the source's runner decides which other rows come along */
};

/* ---- select.c ---- */

/* The first chosen row of an update, as a plan's "examples"; or NULL. Call it last: it sifts. */
json_t *restore_show_change(const struct dr_request *r, struct restore_selection *s);
DR_MUST enum dr_code restore_check_archive(const struct dr_op *op, struct dr_err *err);
/* Reads the source. DR_REFUSED if it has no archive. Release *s in any case. */
DR_MUST enum dr_code restore_open(struct dr_queue *q, const struct dr_request *r,
                                  struct restore_selection *s, struct dr_err *err);
/* Fills the choice, but for its aim. DR_NOT_FOUND if nothing matches, or a key does not. */
DR_MUST enum dr_code restore_select(struct dr_queue *q, const struct dr_request *r,
                                    struct restore_selection *s, struct dr_err *err);
/* For a source that is a part of an erasure: the selected people are no longer erased. */
DR_MUST enum dr_code restore_release_people(struct dr_queue *q, int64_t op_id,
                                            const struct dr_request *r, struct restore_selection *s,
                                            struct dr_err *err);
void restore_selection_fini(struct restore_selection *s);
/* Whether a step's collection, or a key of choice.counts, names the table. */
bool restore_is_named(const struct dr_archived_table *t, const char *collection);

bool restore_has_condition(const struct dr_request *r); /* keys or a filter */

/* ---- parts.c ---- */

/* Appends a job for each part of the source that has chosen rows. DR_NOT_FOUND if none has. */
DR_MUST enum dr_code restore_split(const struct dr_request *r, const struct dr_op *source,
                                   json_t *jobs, struct dr_err *err);
/* The functions of the kind for a job with `parts`. */
DR_MUST enum dr_code restore_survey_parts(const struct dr_request *r, struct dr_survey **out,
                                          struct dr_err *err);
DR_MUST enum dr_code restore_plan_parts(struct dr_plan *p, struct dr_err *err);
DR_MUST enum dr_code restore_sample_parts(const struct dr_request *r, struct dr_sample *sample,
                                          struct dr_err *err);

/* ---- survey.c ---- */

DR_MUST enum dr_code restore_check_limit(const struct dr_request *r, uint64_t items,
                                         struct dr_err *err);

/* ---- target.c ---- */

/* The database that the items go to. */
struct restore_target {
    const struct dr_store_description *description; /* zeroed it is closed */
    struct dr_store *store;
    struct dr_sqldb *db;     /* NULL unless it is an SQL database */
    bool is_other;           /* than the source's */
    struct dr_sqldb *origin; /* the purged PostgreSQL database, if it is another one and answers */
    bool has_tried_origin;
    struct dr_warnings *warnings;
};
/* Finds out where the items go, and sets the choice's aim. Close *t in any case. */
DR_MUST enum dr_code restore_aim(const struct dr_request *r, struct dr_store *store,
                                 struct restore_selection *s, struct restore_target *t,
                                 struct dr_err *err);
/* Sets *name_out to where a table's items go, and *command_out to the command that creates that
 * table, or to NULL if none is needed. Both are in the selection's arena. */
DR_MUST enum dr_code restore_location(const struct dr_request *r, struct restore_selection *s,
                                      struct restore_target *t,
                                      const struct dr_archived_table *table, const char **name_out,
                                      const char **command_out, struct dr_err *err);
/* Appends {"table", "node", "command"} for each table that the source has dropped, and that the
 * differences of a preview report as missing. */
DR_MUST enum dr_code restore_list_dropped(struct dr_queue *q, const struct restore_selection *s,
                                          const json_t *differences, json_t *creations,
                                          struct dr_err *err);
void restore_target_close(struct restore_target *t);

/* ---- the functions of struct dr_kind ---- */

enum dr_code restore_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
/* The job's options and decisions, for dr_restore.fit. They live as long as the request. */
const json_t *restore_fit(const struct dr_request *r);
enum dr_code restore_locate(struct dr_request *r, const struct dr_context *context,
                            struct dr_err *err);
enum dr_code restore_survey(const struct dr_request *r, struct dr_store *store,
                            struct dr_survey **out, struct dr_err *err);
enum dr_code restore_resolve(struct dr_request *r, const struct dr_survey *s, struct dr_err *err);
enum dr_code restore_plan(struct dr_plan *p, struct dr_err *err);
enum dr_code restore_sample(const struct dr_prepared *p, struct dr_sample *sample,
                            struct dr_err *err);
bool restore_reveals_rows(const struct dr_request *r);
void restore_release(void *details);

extern const struct dr_kind dr_archive_restore_kind;
extern const struct dr_runner restore_runner;
