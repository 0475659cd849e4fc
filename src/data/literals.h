/* SPDX-License-Identifier: Apache-2.0 */
/* The literals of a condition, such as the address in `email = 'ann@example.com'`, are row data.
 * This finds them in a job, and hides them in whatever quotes it. Pure, except for the record of
 * what a thread has read. */
#pragma once

#include "base/json.h"

#define DR_HIDDEN "[hidden]" /* stands for a literal with its quotes */

/* Adds the literals of a job, a hold's selection or a policy as keys to the object `set`. */
void dr_literals_collect(const json_t *job, json_t *set);
/* A copy of `value`, which may be NULL, without the literals of `set`. */
json_t *dr_literals_hide(const json_t *set, const json_t *value);
/* The same for a sentence, or for JSON as text. dr_free it. */
char *dr_literals_hide_text(const json_t *set, const char *text);
/* Hides every literal of an SQL text. dr_free it. */
char *dr_literals_hide_sql(const char *sql);
/* Whether the job was copied from an answer that had its literals hidden. */
bool dr_literals_are_missing(const json_t *job);

/* ---- what a thread has read ---- */

enum dr_literals_source {
    DR_LITERALS_OF_JOBS = 1 << 0,
    DR_LITERALS_OF_HOLDS = 1 << 1,
    DR_LITERALS_OF_POLICIES = 1 << 2,
};

/* From now on, this thread records the literals that it reads from these sources. So an answer can
 * be cleaned in one place, whatever has put it together. 0 ends that and frees the record. */
void dr_literals_record(unsigned sources);
bool dr_literals_is_recording(enum dr_literals_source source);
/* Whoever reads a stored condition calls this with its JSON text. */
void dr_literals_note(enum dr_literals_source source, const char *text);
/* The set for dr_literals_hide; NULL if nothing is recorded. */
const json_t *dr_literals_recorded(void);
