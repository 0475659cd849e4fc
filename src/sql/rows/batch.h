/* SPDX-License-Identifier: Apache-2.0 */
/* Gives the items of a batch to the loader of sql/rows/rows.h, and turns its outcomes into a
 * store's answers. Shared by adapters/postgres_mysql and adapters/sqlite. Calls block on the
 * loader's connection.
 */
#pragma once

#include "sql/rows/rows.h"
#include "store/store.h"

/* Without a key the loader reads the whole table several times, while the rehearsal holds locks. */
constexpr int DR_REHEARSED_KEYLESS_ROWS_MAX = 10000;
#define DR_OBSTACLE_KEYLESS "the table is large and has no key"

/* Set the first four fields, and then decode. */
struct dr_sql_batch {
    struct dr_sql_loader *loader;
    bool is_rehearsal;
    const struct dr_range *range;
    const struct dr_batch *batch;
    struct dr_arena *arena;
    struct dr_sql_shape shape; /* without columns if no row could be decoded */
    struct dr_sql_row *row;    /* one for each item */
    json_t *schema;
};

/* With an arena of its own. */
struct dr_sql_batch dr_sql_batch(struct dr_sql_loader *loader, const struct dr_range *range,
                                 const struct dr_batch *batch);
void dr_sql_batch_fini(struct dr_sql_batch *b); /* destroys the arena too; accepts a zeroed one */
#define dr_auto_sql_batch dr_sql_batch_fini

/* Fills shape, rows and b->schema. A row that cannot be decoded becomes REJECTED as DAMAGED. For
 * format 1, where the batch has no schema, it leaves the rows PENDING and without values, for the
 * caller to decode. DR_INPUT if an item has no value. */
DR_MUST enum dr_code dr_sql_batch_decode(struct dr_sql_batch *b, const char *schema,
                                         const char *table, struct dr_err *err);
/* Rejects row i before the load. `reason` must outlive the batch. */
void dr_sql_batch_reject(struct dr_sql_batch *b, uint64_t i, enum dr_reject_cause cause,
                         const char *reason);

enum dr_restore_mode dr_sql_batch_mode(const struct dr_sql_batch *b);
bool dr_sql_batch_disables_triggers(const struct dr_sql_batch *b); /* by the job or the rollback */

struct dr_sql_restorer {
    const char *begun, *inserted, *committed; /* fault points */
};
/* As dr_store_restore, inside the caller's transaction, which it commits in DR_RESTORE_WRITE. The
 * caller rolls back what is left. DR_RESTORE_COMPARE needs no transaction. Sets *tally_out only on
 * success. Sets the rows' outcomes, the items' `reject`, and in a dry run their has_stayed. It has
 * the effects of dr_sql_load, or with a mask those of dr_sql_mask_undo. */
DR_MUST enum dr_code dr_sql_batch_restore(struct dr_sql_batch *b,
                                          const struct dr_sql_restorer *restorer,
                                          struct dr_sqldb *db, struct dr_tally *tally_out,
                                          struct dr_err *err);
/* As dr_store_probe, inside the caller's transaction. Sets the rows' outcomes and the items'
 * has_stayed, and for moved rows waits for writers. DR_CORRUPT for a damaged row. An update goes to
 * dr_sql_update_probe instead. */
DR_MUST enum dr_code dr_sql_batch_probe(struct dr_sql_batch *b, struct dr_sqldb *db,
                                        struct dr_tally *tally_out, struct dr_err *err);
/* After dr_sql_look: counts the unchanged rows as witnesses, if their table commits as a whole.
 * Rows without a key, or with nothing but a key, are too easily inserted again. */
DR_MUST enum dr_code dr_sql_batch_add_witnesses(struct dr_sqldb *db, const struct dr_sql_part *part,
                                                struct dr_arena *a, struct dr_tally *tally,
                                                struct dr_err *err);
typedef enum dr_code (*dr_sql_scan_fn)(void *impl, const struct dr_range *range,
                                       const struct dr_budget *budget, const struct dr_cursor *from,
                                       struct dr_batch *batch, struct dr_err *err);
/* Reads the first rows of the range for a rehearsal, with a store's `scan`. Changes the access of
 * the range if its index does not exist yet. Sets range->updated to the batch for an update, and
 * else to NULL. */
DR_MUST enum dr_code dr_sql_batch_read_first(dr_sql_scan_fn scan, void *impl,
                                             struct dr_range *range, struct dr_batch *batch,
                                             struct dr_err *err);
/* In a transaction that has deleted the items without has_stayed: restores them, reads them again
 * and sets check->rehearsed. A row that does not come back equal goes to dr_sql_batch_judge_misfit.
 * The caller rolls back. If triggers run (`fires`), or for an update, it also sets
 * check->used_numbers on PostgreSQL. It replaces check->examples, may add warnings, and overwrites
 * the rows' outcomes. The loader obeys no legal holds until the next dr_sql_loader_obey. */
DR_MUST enum dr_code dr_sql_batch_rehearse(struct dr_sql_batch *b, bool fires,
                                           struct dr_undo_check *check, struct dr_err *err);

/* The text for dr_batch.schema, in the arena; NULL if a text is not UTF-8. */
const char *dr_sql_batch_schema(const struct dr_sqldb *db, const struct dr_sql_table *t,
                                struct dr_arena *a);
/* Appends dr_sql_row.twins to the value of an item. `room` holds `count` + 1 values, where `count`
 * is the number of the row's columns. */
DR_MUST enum dr_code dr_sql_batch_note_twins(struct dr_batch *batch, uint64_t i, int64_t twins,
                                             struct dr_value *room, uint32_t count,
                                             struct dr_err *err);
/* For rows that a rehearsal could not put back: DR_REFUSED unless the range allows misfits, in
 * which case it sets check->misfit and check->obstacle. If the rehearsal's transaction has failed,
 * roll it back first. */
DR_MUST enum dr_code dr_sql_batch_judge_misfit(const struct dr_sql_batch *b,
                                               const struct dr_reject *reject,
                                               struct dr_undo_check *check, struct dr_err *err);
