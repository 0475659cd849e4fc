/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "subject.erase": a parent whose children erase people in every place of a map. */
#pragma once

#include "engine/option.h"
#include "engine/request/request.h"
#include "engine/runner.h"
#include "jobs/subject_erase/check/check.h"

enum subject_stage {
    SUBJECT_STAGE_OTHERS,
    SUBJECT_STAGE_IDENTITIES,
    SUBJECT_STAGE_LOOK_AGAIN,
    SUBJECT_STAGE_VERIFY,
    SUBJECT_STAGE_CERTIFY
};

struct subject_step {
    const struct subject_site *site;
    enum subject_stage stage;
    json_t *job;
    uint64_t estimated;
};

/* The request's details. A stored job has neither map nor people, so all of this is zero then. */
struct subject_erasure {
    struct dr_subject_map *map;
    struct dr_err no_map; /* why the default map could not be read; planning reports it */
    json_t *people, *known;
    json_t *retired; /* see engine/operation/retired.h; or NULL */
    json_t *unreviewed, *changed, *unmasked, *repeated; /* rows of the certificate */
    json_t *repeats;     /* likewise: erasures that had left nothing to do; or NULL */
    int64_t received_ms; /* 0: now */
    bool is_replay;      /* replay.c fills `people` and `known` */
    int64_t replay_since_ms;
    uint64_t finishes;       /* the held erasure that it replays, or 0 */
    int64_t finished_record; /* the id of its record */
    uint64_t doubted;        /* held items that it may have missed */
    json_t *not_found_again; /* their places, as rows of the certificate */
    uint64_t people_max;     /* those of that erasure */
    json_t *job, *rest;      /* see subject_finish_job and dr_erasure_read_rest */
    bool has_spared;         /* the replay has taken items for a new person's */
    struct subject_search search;
    struct subject_step *step; /* in their order */
    size_t step_count, step_room;
    const struct subject_site *uncounted; /* one whose items could not be counted, or NULL */
    uint64_t overlap;                     /* how often a deleted row is counted by a further site */
    uint64_t cleared;                     /* other rows that lose a reference */
    json_t *tier_rows;                    /* from dr_tier_count_rows; NULL if there are none */
    struct dr_erasure_record record;      /* for dr_request.erasure */
};

/* steps.c: the rows of a child without a job that another site counts and deletes too. */
uint64_t subject_count_repeated(const struct subject_search *s, const struct subject_site *site);
/* finish.c: lowers the count at `key` of `object` to e->people_max, since a replay takes each
 * further address for a person. */
void subject_finish_limit_people(const struct subject_erasure *e, json_t *object, const char *key);

/* steps.c: searches, writes the children's jobs, and plans each of them without running it. Fills
 * the request's subject_erasure, and sets r->erasure. The refusals of all places are added to the
 * request's causes, and the first is returned. Blocks. A replay or finish first changes the request
 * as subject_finish_begin and subject_replay_prepare do, and drops the map's outside places. Closes
 * all spare SQL connections of the process. */
enum dr_code subject_erasure_prepare(struct dr_request *r, const struct dr_context *context,
                                     struct dr_err *err);
/* order.c: whether rows of `other` refer to the site's family, and must be gone before it. */
bool subject_must_follow(const struct subject_search *s, const struct subject_site *site,
                         const struct subject_site *other);
/* Whether `site` was found from items that the job of `other` deletes. */
bool subject_is_found_from(const struct subject_search *s, const struct subject_site *site,
                           const struct subject_site *other);
/* review.c: after the search, sets `unreviewed`, `changed`, `unmasked` and `repeated`, and warns.
 * May add to the search's `unsearched`, or fail it. Reads the stores' schemas; blocks. */
void subject_review(struct subject_erasure *e);
/* replay.c: scans the places of the map for values whose hashes are on record, and adds them to the
 * erasure's `people` and `known`. Sets "people_count" in r->json, and may warn and set
 * `has_spared`. DR_REFUSED if no erasure is on record. Blocks. */
enum dr_code subject_replay_prepare(struct dr_request *r, const struct dr_context *context,
                                    struct dr_err *err);
/* finish.c: what must be saved of a job in order to finish it later, as a new object. */
json_t *subject_finish_job(const json_t *job);
/* Loads what the held erasure has left into `rest`, `not_found_again`, `finished_record`,
 * `people_max` and `received_ms`. Replaces `map`: by the given one, or else that of the saved job.
 * Unless the request has its own, it gets that job's note, and its `archive_days` together with
 * `irreversible`. DR_REFUSED if nothing is held. */
enum dr_code subject_finish_begin(struct dr_request *r, struct dr_queue *q, struct dr_err *err);
/* Whether the first erasure has deleted all that the site had, by its `rest`, which may be NULL. */
bool subject_finish_is_emptied(const struct subject_search *s, const json_t *rest,
                               const struct subject_site *site);
/* After the record: adds the held items that may have been missed to `not_found_again` and
 * `doubted`, and marks all sites as searched in full. Fails the search with DR_REFUSED if all that
 * is left is still held. */
void subject_finish_judge(struct subject_erasure *e, struct dr_queue *q);
/* kind.c: parses a job's "map", or loads the default map's file if `given` is NULL. */
enum dr_code subject_read_map(const json_t *given, const char *name, struct dr_subject_map **out,
                              struct dr_err *err);
/* plan.c: adds the steps, scope and warnings, and sets p->facts and p->print_details. A replay that
 * has found nobody gets no steps. DR_REFUSED if "max_items" is exceeded or cannot be checked. */
enum dr_code subject_erasure_plan(struct dr_plan *p, struct dr_err *err);

extern const struct dr_runner subject_runner;
extern const struct dr_form subject_form;
