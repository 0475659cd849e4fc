/* SPDX-License-Identifier: Apache-2.0 */
/* File names in a job. A daemon or a later run has another working directory, where a relative name
 * could mean another database. Any thread. */
#pragma once

#include "base/json.h"

/* Whether `url` names an SQLite file by a relative path. Accepts NULL. */
bool dr_url_is_relative(const char *url);
/* Makes "store", "dest" and "log_deleted" independent of this process, in place (see also
 * dr_sqldb_complete_url). Wrong types are left for the parser. */
DR_MUST enum dr_code dr_job_resolve_paths(json_t *job, struct dr_err *err);
/* The same for the nodes that the job's kind takes as options. The nodes keep their names. */
DR_MUST enum dr_code dr_job_resolve_node_paths(json_t *job, struct dr_err *err);
