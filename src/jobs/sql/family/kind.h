/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "sql.purge-family": chosen rows with everything that belongs to them. */
#pragma once

#include "engine/option.h"
#include "engine/request/request.h"

/* The kind has no command of its own. Other commands include these options and call
 * dr_sql_family_adopt from their `finish`. */
/* clang-format off */
#define DR_OPTIONS_FAMILY \
    {"keep", "TABLE", "never touch this table, so its parents stay; may be repeated", \
     DR_OPT_TEXT, .key = "keep", .is_many = true}, \
    {"relation", "TABLE.COL=PARENT", "a foreign key that is not declared; may be repeated", \
     DR_OPT_TEXT, .is_many = true}, \
    {"skip-referenced", NULL, "leave and count rows that something still refers to", \
     DR_OPT_FLAG, .key = "skip_referenced"}
/* clang-format on */

/* Makes the draft a job of this kind if its options ask for that. `option` is the command's switch
 * for it: "with-children" or "tenant-column". */
enum dr_code dr_sql_family_adopt(struct dr_draft *d, const char *option, struct dr_err *err);

enum dr_code dr_sql_family_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
enum dr_code dr_sql_family_survey(const struct dr_request *r, struct dr_store *store,
                                  struct dr_survey **out, struct dr_err *err);
enum dr_code dr_sql_family_resolve(struct dr_request *r, const struct dr_survey *s,
                                   struct dr_err *err);
enum dr_code dr_sql_family_plan(struct dr_plan *p, struct dr_err *err);
enum dr_code dr_sql_family_sample(const struct dr_prepared *p, struct dr_sample *sample,
                                  struct dr_err *err);

/* For a kind that empties whole tables. Where foreign keys call for it, the first two add to the
 * store's survey and to the job which tables are linked. The last adds the steps that empty those,
 * in stage 0. */
#define DR_LINKED_TABLES "linked_tables"
enum dr_code dr_sql_family_survey_linked(const struct dr_request *r, struct dr_store *store,
                                         struct dr_survey *s, struct dr_err *err);
enum dr_code dr_sql_family_resolve_linked(struct dr_request *r, const struct dr_survey *s,
                                          struct dr_err *err);
bool dr_sql_family_is_linked(const struct dr_plan *p, const struct dr_collection *c);
void dr_sql_family_plan_linked(struct dr_plan *p);

extern const struct dr_kind dr_sql_family_kind;
extern const struct dr_runner dr_sql_family_runner;
