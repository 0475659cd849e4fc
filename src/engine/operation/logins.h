/* SPDX-License-Identifier: Apache-2.0 */
/* The URLs of a job: names of stores in their place, and passwords in them (base/named.h). Only the
 * keys that hold URLs are read, never a filter or an expression. Any thread. */
#pragma once

#include "engine/queue/queue.h"

/* Replaces each name by its record. `job` may share its values with others; they are not changed.
 */
DR_MUST enum dr_code dr_logins_record_names(json_t *job, struct dr_err *err);
bool dr_logins_have_password(const json_t *job);
/* Replaces each password by ***, in the same way. With `is_lent`, this process can still connect.
 */
DR_MUST enum dr_code dr_logins_hide(json_t *job, bool is_lent, struct dr_err *err);
/* DR_INPUT if this process lacks a name or a password that a stored job needs. */
DR_MUST enum dr_code dr_logins_check(const json_t *job, struct dr_err *err);
/* Whether `text` contains one of the job's URLs that have a password. Accepts NULL. */
bool dr_logins_are_in(const json_t *job, const char *text);

/* DR_INPUT if an unfinished operation needs a sealed password that this process cannot open, and
 * the configuration has none for it. Blocks. */
DR_MUST enum dr_code dr_logins_check_key(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* Overwrites the passwords of the operations that will not connect again. Blocks. */
void dr_logins_wipe_unneeded(struct dr_queue *q);
