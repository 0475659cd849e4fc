/* SPDX-License-Identifier: Apache-2.0 */
/* The check of an erasure: a search that does not rely on the map. */
#pragma once

#include "jobs/subject_erase/walk/search.h"

#define SUBJECT_RUNNER "subject"

/* verify_plan.c: the commands of the independent search. They contain the people's values. */
json_t *subject_verify_commands(struct subject_search *s);
/* verify.c: runs such a command. *out has the certificate's lists "still_found", "not_searched" and
 * "partly_searched", and perhaps "links"; release it also after a failure. A table that can never
 * be read is listed there, and is not a failure. Only reads the store; blocks. */
enum dr_code subject_verify(json_t *command, json_t **out, struct dr_err *err);
/* address.c: whether the text contains an address that is a key of `set`. */
bool subject_has_address(const json_t *set, const char *text);

/* archives.c: searches the older archives and cold tiers of such a command's store, as they will be
 * when the erasure is final, and adds to the lists of `result`. Blocks. */
enum dr_code subject_verify_archives(struct dr_queue *q, int64_t op_id, const json_t *command,
                                     json_t *result, struct dr_err *err);

/* ---- verify_sources.c ---- */

/* Whether a place that is not kept takes values from the site's items. */
bool subject_gives_values(const struct subject_search *s, const struct subject_site *site);
/* For the certificate's command: how many items such sites had in the plan. A new list. */
json_t *subject_list_sources(struct subject_search *s);
/* Appends a row for each of those that has lost more, by "deleted" and "masked" in `places`, which
 * has a row for each site. `sources` is NULL in the plan of an earlier release. */
void subject_report_added(const json_t *sources, const json_t *places, json_t *not_searched);

/* ---- certificate.c ---- */

/* The members of its command that count against the verdict. A misspelt one would read as empty. */
#define SUBJECT_KEY_REFUSED "refused"
#define SUBJECT_KEY_LINKS "link_facts"
#define SUBJECT_KEY_OPEN_LINKS "open_links"
#define SUBJECT_KEY_FINISH "finish"
#define SUBJECT_KEY_DOUBTED "doubted"
#define SUBJECT_KEY_PARENTS "left_parents"
#define SUBJECT_KEY_COPIES "left_copies"
#define SUBJECT_KEY_REPEATED "left_repeated"
#define SUBJECT_KEY_UNSEARCHED "not_searched"

constexpr size_t SUBJECT_NAME_BYTES = 96;
struct dr_lease;

/* The name of the document in which a step notes what it has left. */
const char *subject_left_name(int64_t op_id, int64_t step_id, char name[SUBJECT_NAME_BYTES]);
/* {"held", "remaining"} from the summary of a plan. Rows remain if others still refer to them. */
json_t *subject_left_json(const json_t *summary);
/* Runs an erasure's last step. Stores the certificate, the verdict, the number of held items, and
 * the job if there are any. Notes this attempt in the earlier erasures that it continues. Adds to
 * lists in `command`. DR_CONFLICT if rows remain that were to be deleted; all of that is stored
 * even then. */
enum dr_code subject_certify(struct dr_queue *q, const struct dr_lease *lease,
                             const json_t *command, struct dr_err *err);
