/* SPDX-License-Identifier: Apache-2.0 */
/* What finishes a plan after its kind has added the steps. */
#pragma once

#include "engine/plan/builder.h"

/* guard.c: refuses a plan above "max_items". */
enum dr_code dr_plan_guard_items(const struct dr_plan *p, struct dr_err *err);
/* iterate.c: sets the hash and the point of no return. */
enum dr_code dr_plan_seal(struct dr_plan *p, struct dr_err *err);
void dr_plan_rewind(struct dr_plan_iter *it);
/* scope.c: adds the lines that every kind has: moment, start, hold and archive. */
void dr_plan_finish_scope(struct dr_plan *p);

/* warnings.c: sets "scope" and "warnings". */
void plan_put_scope(const struct dr_plan *p, json_t **summary);
/* Leaves out the last hints and notes beyond `words_max`, and returns their number. The first line,
 * and an index that the job needs, are always printed. */
size_t plan_print_warnings(const struct dr_plan *p, size_t words_max, struct dr_str *out);
size_t plan_count_words(const char *text);

/* age.c: the lines of the scope; "cutoff" and "oldest_overdue". */
void dr_plan_tell_age(struct dr_plan *p);
bool dr_plan_add_age(const struct dr_plan *p, json_t *summary);

/* overrun.c */
/* The limit for the summary; 0 unless rows were counted. */
uint64_t plan_overrun_limit(const struct dr_plan *p);
void plan_tell_overrun(struct dr_plan *p);

/* print.c */
void plan_print_line(struct dr_str *out, const char *head, const char *text);
/* "1,234"; ">= 1,234" where a count failed, "up to 1,234" where nothing can be counted beforehand,
 * "about 1,234" for a share, and "unknown" where there is nothing to go by. */
void plan_print_estimate(const struct dr_plan *p, uint64_t n, bool is_known, struct dr_str *out);
/* The same for a sum over the whole plan, which its facts may also call "approximate". */
void plan_print_total(const struct dr_plan *p, uint64_t n, struct dr_str *out);
void plan_print_parts(const struct dr_plan *p, bool with_strategy, struct dr_str *out);

/* "about " if the number of all items is an estimate; otherwise "". */
const char *plan_about_total(const struct dr_plan *p);
/* Ends the line that promises an undo from the archive, and says there if that is untested. */
void plan_end_undo_line(const struct dr_plan *p, struct dr_str *out);
