/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the steps of operations on sharded tables: on the nodes that the catalog knows (the fleet),
 * and in the catalog itself. README.md lists the commands. */
#ifndef DR_TABLES_RUNNER_RUNNER_H
#define DR_TABLES_RUNNER_RUNNER_H

#include "engine/runner.h"

/* Stands in the queue where other operations have the URL of their store. */
#define DR_TABLE_URL "fleet:"

/* Opening it is DR_REFUSED in a process without a catalog. */
extern const struct dr_runner dr_table_runner;

/* Surveys the catalog's record and the nodes of the job whose request is the JSON text `spec`.
 * `session` is one of dr_table_runner. Destroy *out with dr_survey_destroy. */
DR_MUST enum dr_code dr_table_survey(const struct dr_session *session, const char *spec,
                                     struct dr_survey **out, struct dr_err *err);

#endif
