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
    struct dr_erasure_record record;      /* for dr_request.erasure */
};

/* steps.c: the rows of a child without a job that another site counts and deletes too. */
uint64_t subject_count_repeated(const struct subject_search *s, const struct subject_site *site);
/* finish.c: corrects a count of people, since a replay takes each further address for a person. */
void subject_finish_limit_people(const struct subject_erasure *e, json_t *object, const char *key);

/* steps.c: searches, writes the children's jobs, and plans each of them without running it. Fills
 * the request's subject_erasure, and sets r->erasure. The refusals of all places are added to the
 * request's causes, and the first is returned. Blocks. */
enum dr_code subject_erasure_prepare(struct dr_request *r, const struct dr_context *context,
                                     struct dr_err *err);
/* order.c: whether rows of `other` refer to the site's family, and must be gone before it. */
bool subject_must_follow(const struct subject_search *s, const struct subject_site *site,
                         const struct subject_site *other);
/* Whether `site` was found from items that the job of `other` deletes. */
bool subject_is_found_from(const struct subject_search *s, const struct subject_site *site,
                           const struct subject_site *other);
/* review.c: fills `unreviewed` and `unmasked` after the search, and warns. Blocks. */
void subject_review(struct subject_erasure *e);
/* replay.c */
enum dr_code subject_replay_prepare(struct dr_request *r, const struct dr_context *context,
                                    struct dr_err *err);
/* finish.c. The first returns what must be saved of a job in order to finish it later. */
json_t *subject_finish_job(const json_t *job);
enum dr_code subject_finish_begin(struct dr_request *r, struct dr_queue *q, struct dr_err *err);
bool subject_finish_is_emptied(const struct subject_search *s, const json_t *rest,
                               const struct subject_site *site);
void subject_finish_judge(struct subject_erasure *e, struct dr_queue *q); /* after the record */
enum dr_code subject_read_map(const json_t *given, const char *name, struct dr_subject_map **out,
                              struct dr_err *err);
/* plan.c */
enum dr_code subject_erasure_plan(struct dr_plan *p, struct dr_err *err);

extern const struct dr_runner subject_runner;
extern const struct dr_form subject_form;
