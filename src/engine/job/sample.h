/* SPDX-License-Identifier: Apache-2.0 */
/* Shows some of the items that a plan selects. Only reads. Runs on the planning thread. */
#pragma once

#include "archive/rows/rows.h"
#include "engine/job/job.h"

constexpr int DR_SAMPLE_ROWS_MAX = 1000;
constexpr int64_t DR_SAMPLE_MS_MAX = 10 * 1000;

/* Reads the first `count` items, spread over the plan's tables:
 *   {"tables": [...], "rows": [...], "timed_out": BOOL}
 * with the entries and rows of engine/archive_view/view.h. A search that finds too few ends after
 * about DR_SAMPLE_MS_MAX. DR_INPUT for a count of 0 or too many, or a kind that has no items to
 * show. */
DR_MUST enum dr_code dr_sample_take(const struct dr_prepared *p, uint64_t count, bool wants_cells,
                                    json_t **out, struct dr_err *err);

/* Gives `visit` every item that the plan's erase steps select, a batch at a time. `rows` reads the
 * batch, and is NULL without values. An item may come twice. */
typedef enum dr_code dr_sample_visit(void *arg, const struct dr_batch *batch, struct dr_rows *rows,
                                     struct dr_err *err);
DR_MUST enum dr_code dr_sample_each(const struct dr_prepared *p, bool with_values,
                                    dr_sample_visit *visit, void *arg, struct dr_err *err);

/* For dr_kind.sample, which for each table asks how many rows are wanted, and adds up to as many.
 */
struct dr_sample;
/* Makes the next rows those of a new table, and returns how many are wanted. */
uint64_t dr_sample_begin_table(struct dr_sample *s, uint32_t table_count);
DR_MUST enum dr_code dr_sample_add_batch(struct dr_sample *s, const struct dr_batch *batch,
                                         struct dr_err *err);
/* Adds from the reader's current selection. */
DR_MUST enum dr_code dr_sample_add_rows(struct dr_sample *s, struct dr_rows *rows,
                                        struct dr_err *err);
