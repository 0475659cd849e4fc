/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the history share. */
#pragma once

#include "base/mem.h"
#include "engine/history/history.h"

/* ---- page.c ---- */

/* The operation's member of dr_queue_summary_facts, dr_queue_stored_tables,
 * dr_queue_erased_by_table or dr_queue_restores. It is borrowed, or NULL. */
enum history_fact { HISTORY_FACTS, HISTORY_STORED, HISTORY_ERASED, HISTORY_RESTORES };
DR_MUST enum dr_code history_read(struct dr_history_page *page, enum history_fact fact,
                                  int64_t op_id, const json_t **out, struct dr_err *err);
/* The name is borrowed, and "" if no policy has started the operation. */
DR_MUST enum dr_code history_policy(struct dr_history_page *page, int64_t op_id, const char **out,
                                    struct dr_err *err);
struct dr_history_page history_page_of(struct dr_queue *q, int64_t op_id);

typedef enum dr_code (*history_visit)(void *arg, struct dr_history_page *page,
                                      const struct dr_op *op, struct dr_err *err);
/* Visits the operations of a page or set that exist, newest first. */
DR_MUST enum dr_code history_visit_page(struct dr_history_page *page, history_visit visit,
                                        void *arg, struct dr_err *err);
DR_MUST enum dr_code history_visit_set(struct dr_queue *q, struct dr_id_set *ids,
                                       history_visit visit, void *arg, struct dr_err *err);

/* ---- filter.c ---- */

/* The first and the last moment at which it was at work. The last is INT64_MAX while it is. */
dr_wall_ms history_first_at(const struct dr_op *op);
dr_wall_ms history_last_at(const struct dr_op *op);
bool history_names_store(const char *given, const char *stored);
/* What follows the first dot, or NULL. */
const char *history_without_schema(const char *table);
DR_MUST enum dr_code history_matches(struct dr_history_page *page, const struct dr_op_filter *f,
                                     const struct dr_op *op, bool *is_out, struct dr_err *err);
/* Appends the texts of a selection that a search looks at, each after a line break. */
void history_add_selection(const json_t *selection, struct dr_str *out);

/* ---- terms.c ---- */

/* Adds the operation's terms to its summary. The arena owns them. */
DR_MUST enum dr_code history_add_terms(struct dr_history_page *page, const struct dr_op *op,
                                       struct dr_arena *arena, struct dr_summary *summary,
                                       struct dr_err *err);
/* Adds the summarized operations that may have been at work on the days of these two times, or
 * between them. */
DR_MUST enum dr_code history_find_days(struct dr_queue *q, dr_wall_ms first, dr_wall_ms last,
                                       struct dr_id_set *ids, struct dr_err *err);
struct history_search {
    const struct dr_op_filter *filter;
    bool needs_archive;
    int64_t from_id; /* operations with lower numbers may be left out */
};
/* The summarized operations that may match. Sets *is_narrowed_out to false if any may. */
DR_MUST enum dr_code history_find_by_terms(struct dr_queue *q, const struct history_search *search,
                                           struct dr_id_set *out, bool *is_narrowed_out,
                                           struct dr_err *err);

/* ---- tables.c ---- */

/* Adds a tally for each of the operation's tables to its summary. The arena owns them. */
DR_MUST enum dr_code history_add_tallies(struct dr_history_page *page, const struct dr_op *op,
                                         struct dr_arena *arena, struct dr_summary *summary,
                                         struct dr_err *err);
/* As valid UTF-8, and without its password. The arena owns it. */
const char *history_store_url(const struct dr_op *op, struct dr_arena *arena);
const char *history_valid_text(const char *text, struct dr_arena *arena);

/* ---- figures.c ---- */

/* One operation's share of struct dr_history_figures. Release *out in any case. */
DR_MUST enum dr_code history_figures_of(struct dr_history_page *page, const struct dr_op *op,
                                        json_t **out, struct dr_err *err);
