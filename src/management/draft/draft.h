/* SPDX-License-Identifier: Apache-2.0 */
/* Drafts files from what a database holds, and checks maps against it. These calls only read the
 * stores, and block. Any thread. */
#pragma once

#include "base/str.h"
#include "engine/privacy/subject/map.h"
#include "engine/request/request.h"

struct dr_draft_source {
    const char *url;      /* or a store's name */
    const char *database; /* may be NULL */
    const json_t *named;  /* see dr_outline_read */
    const char *people;   /* for a map: the table of people; NULL: the draft chooses */
};

struct dr_draft_judge {
    const struct dr_job_rules *rules;
    /* Plans the policy with these keys, and changes nothing. */
    enum dr_code (*plan)(const struct dr_job_rules *rules, json_t *keys, struct dr_err *err);
};

/* Append a commented YAML file. */
DR_MUST enum dr_code dr_draft_policies(const struct dr_draft_source *source, uint64_t tables_max,
                                       const struct dr_draft_judge *judge, struct dr_str *out,
                                       struct dr_err *err);

struct dr_draft_question {
    const char *text;
    /* [{"name", "evidence", "samples" (optional): {"columns": [NAME], "rows": [[TEXT or null]]}}]
     */
    const json_t *links;
    size_t left; /* with this one; an answer may lead to more */
    enum dr_subject_meaning proposed;
    bool can_be_same_person, asks_for_sharing;
};

struct dr_draft_answer { /* zeroed, it leaves the question in the map */
    enum dr_subject_meaning meaning;
    enum dr_subject_sharing sharing;
    bool is_for_each; /* ask again, for one link at a time */
};

struct dr_draft_asker {
    enum dr_code (*ask)(void *arg, const struct dr_draft_question *question,
                        struct dr_draft_answer *answer_out, struct dr_err *err);
    void *arg;
};

/* Without an `asker`, each question is a "review" in the map. DR_NOT_FOUND if no table names a
 * person, and DR_INPUT if source->people cannot be the table of people. */
DR_MUST enum dr_code dr_draft_map(const struct dr_draft_source *source,
                                  const struct dr_draft_asker *asker, struct dr_str *out,
                                  struct dr_err *err);
/* Appends a map of an earlier version as one with links. Its comments are lost. */
DR_MUST enum dr_code dr_draft_convert_map(const struct dr_subject_map *map, struct dr_str *out,
                                          struct dr_err *err);

struct dr_coverage_query {
    struct dr_subject_map *const *map;
    size_t map_count;
    const struct dr_draft_source *source; /* further stores, which no map needs to name */
    size_t source_count;
    const json_t *fail_on; /* types of finding, beside those of the maps; or NULL */
    /* NULL, or an object that gets today's schemas of the one map. Changes are then not findings.
     */
    json_t *schemas;
    bool is_verbose; /* each finding gets a line of its own */
};
/* Writes those schemas beside the map at `path`. */
DR_MUST enum dr_code dr_draft_save_review(const char *path, json_t *schemas, struct dr_err *err);
/* {"tables", "covered", "not_personal": counts, "findings" and "warnings": [{"type", "store",
 * "database", "table", "columns", "place"}]}; docs/guides/erasure.md has the types. `text_out` and
 * `warnings_out` get the same for people. An indented line continues the one before it. */
DR_MUST enum dr_code dr_draft_check_maps(const struct dr_coverage_query *query, json_t **out,
                                         struct dr_str *text_out, struct dr_str *warnings_out,
                                         struct dr_err *err);
