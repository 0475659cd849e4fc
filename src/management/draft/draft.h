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
/* DR_NOT_FOUND if no table names a person. */
DR_MUST enum dr_code dr_draft_map(const struct dr_draft_source *source, struct dr_str *out,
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
};
/* Writes those schemas beside the map at `path`. */
DR_MUST enum dr_code dr_draft_save_review(const char *path, json_t *schemas, struct dr_err *err);
/* {"tables", "covered", "not_personal": counts, "findings" and "warnings": [{"type", "store",
 * "database", "table", "columns", "place"}]}; docs/guides/erasure.md has the types. `text_out` and
 * `warnings_out` get the same for people, one a line. */
DR_MUST enum dr_code dr_draft_check_maps(const struct dr_coverage_query *query, json_t **out,
                                         struct dr_str *text_out, struct dr_str *warnings_out,
                                         struct dr_err *err);
