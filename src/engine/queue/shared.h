/* SPDX-License-Identifier: Apache-2.0 */
/* The queue in PostgreSQL, which several machines share (docs/operating/daemons.md). Every call of
 * queue.h works on it.
 *
 * A call rides out an outage of up to DR_STATE_PATIENCE_MS. After that it is DR_UNREACHABLE, and
 * has changed nothing; or DR_UNKNOWN, if the connection was lost at the commit and its outcome
 * could not be looked up. The next call connects again. */
#pragma once

#include "engine/queue/queue.h"

constexpr int64_t DR_STATE_PATIENCE_MS = 3000;

/* As dr_queue_open, in the schema that `url` names or else in drover_state. `data_dir` is for the
 * files that stay on this machine. DR_INPUT for a bad URL or a schema with other tables. */
DR_MUST enum dr_code dr_queue_open_shared(const char *url, const char *data_dir, bool must_exist,
                                          struct dr_queue **out, struct dr_err *err);
/* For people: the data folder, or the state's host and database. Never a password. */
const char *dr_queue_location(const struct dr_queue *q);
