/* SPDX-License-Identifier: Apache-2.0 */
/* The report of an operation: what it was, how long it took, what was done to which collection on
 * which node, and what a person should know. The same form for a dry run, from the plan. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/str.h"
#include "engine/queue/queue.h"

/* As JSON, see docs/operating/operations.md. Only reads the queue. Release with json_decref. */
DR_MUST enum dr_code dr_report_op(struct dr_queue *q, int64_t op_id, json_t **out,
                                  struct dr_err *err);
/* Of a dry run that took `took_ms`. */
DR_MUST enum dr_code dr_report_plan(const struct dr_plan *p, uint64_t took_ms, json_t **out,
                                    struct dr_err *err);
/* Of a run that found nothing due, from dr_job_nothing_due_json. NULL if a text is not UTF-8. */
json_t *dr_report_nothing_due(const json_t *summary, uint64_t took_ms);
/* Of a command that failed before it could report. It has no counts, because they are not known.
 * `followed_op` is an operation that may go on without the command, or 0. */
json_t *dr_report_failure(int64_t followed_op, const char *reason, bool is_dry_run);
/* For people, at most `rows_max` rows of the table (0: all). */
DR_MUST enum dr_code dr_report_text(struct dr_queue *q, int64_t op_id, uint32_t rows_max,
                                    struct dr_str *out, struct dr_err *err);
/* Checks that the file can be written, before work that may take days. DR_INPUT if not. */
DR_MUST enum dr_code dr_report_check(const char *path, struct dr_err *err);
/* Whether the path has a report, an empty file or none, so that writing there loses nothing else.
 */
bool dr_report_may_replace(const char *path);
/* Writes the file atomically. */
DR_MUST enum dr_code dr_report_write(const char *path, const json_t *report, struct dr_err *err);
/* The report's JSON as text, in the order of its fields. */
DR_MUST enum dr_code dr_report_print(const json_t *report, struct dr_str *out, struct dr_err *err);
/* Formats as "1h 02m 05s", with any number of hours. Returns buf. */
char *dr_report_hms(uint64_t ms, char *buf, size_t buf_bytes);
