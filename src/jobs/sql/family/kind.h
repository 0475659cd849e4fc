/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "sql.purge-family": chosen rows with everything that belongs to them. */
#pragma once

#include "engine/option.h"
#include "engine/request/request.h"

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
