/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by later.c, later_read.c and later_match.c. In all three, `own` is a table in the archive
 * of the step that is undone, and `other` is one in the archive of a later operation. */
#pragma once

#include "archive/rows/rows.h"
#include "base/set.h"
#include "engine/queue/later.h"
#include "engine/queue/step_env.h"
#include "engine/undo/later.h"

constexpr size_t LATER_REASON_BYTES = 256;
constexpr size_t LATER_ID_BYTES = 24;

/* What later operations have deleted or masked in one table. */
struct later_table {
    uint64_t id;   /* a hash of the table's name, key and columns, and of look->is_reference */
    uint64_t *key; /* hashes; sorted between looks */
    size_t count, room;
    json_t *seen;        /* {ID: [the progress of that operation when it was read, is_unknown]} */
    int64_t unknown_op;  /* an operation that may have taken any row, or 0 */
    bool has_whole_rows; /* some hashes are of all columns */
};

/* What is kept from batch to batch, and from step to step within a round. */
struct dr_later {
    uint64_t round; /* a hash of the operation, its round and its options */
    struct later_table *table;
    size_t table_count, table_room;
    json_t *is_same_store; /* {ID: BOOL} */
    /* The current step. */
    int64_t step_id;
    uint64_t token;
    bool is_first_return;     /* its items have never been back, so nothing is compared */
    json_t *ops;              /* dr_later_ops.ops, as at the last look */
    uint64_t frames;          /* of the step, as at the last look */
    struct dr_choice known;   /* the items that a later operation has taken */
    struct dr_choice unknown; /* those that it may have taken */
    uint64_t known_count;
    struct dr_reject known_reject, unknown_reject;
    char known_reason[LATER_REASON_BYTES], unknown_reason[LATER_REASON_BYTES];
};

/* One comparison of a step with the later operations. */
struct later_look {
    const struct dr_step_env *env;
    const struct dr_lease *lease;
    struct dr_later *later;
    struct dr_later_ops found;
    struct dr_op other;      /* the later operation that is being read */
    bool is_same_collection; /* both jobs have one table, the same under two names */
    bool is_reference;       /* the current items are reset references, not deleted rows */
    struct dr_sqldb *db;     /* PostgreSQL's catalog, once it is needed */
    struct dr_set kin;       /* "schema.name" of each table that shares rows with `own` */
    bool is_kin_read;
    struct dr_str text; /* a buffer that any function may overwrite */
};

/* ---- later_match.c ---- */

/* Whether either operation went through the catalog. A sharded table may also be reached through a
 * front, under any schema, so stores and schemas are not compared then. */
bool later_is_sharded(const struct later_look *look);
/* Whether look->other may have run on the step's store. May connect to both stores, and remembers
 * the answer in look->later. */
DR_MUST enum dr_code later_may_be_same_store(struct later_look *look, bool *may_out,
                                             struct dr_err *err);
/* Whether both jobs resolved their targets to the same collection. False if either has none. */
bool later_is_same_collection(const struct later_look *look);
/* On PostgreSQL, fills look->kin unless that is done. Connects look->db if necessary. */
DR_MUST enum dr_code later_read_kin(struct later_look *look, const struct dr_archived_table *own,
                                    struct dr_err *err);
/* Whether `text` is "schema.name" for `own`, by its archived name or the one that an option gives
 * it, or for its kin. With a `schema`, the text may also be a name in that schema. */
bool later_is_name_of(struct later_look *look, const struct dr_archived_table *own,
                      const char *schema, const char *text);
/* Whether the plan of look->other names the table. A plan without parts may concern any table. */
DR_MUST enum dr_code later_is_in_plan(struct later_look *look, const struct dr_archived_table *own,
                                      bool *is_out, struct dr_err *err);

/* Whether `name` may be one of the reset columns of `own`, which has only those and its key. */
bool later_is_reset_column(const struct later_look *look, const struct dr_archived_table *own,
                           const char *name);
/* Whether look->other is a mask that touches none of those columns. */
bool later_masks_other_columns(const struct later_look *look, const struct dr_archived_table *own);
/* How many columns tell the rows of an SQL table apart: those of its key, or else all. */
uint32_t later_count_key_columns(const struct dr_archived_table *table);
/* The table as if it had no key, so that all its columns are compared. */
struct dr_archived_table later_without_key(const struct dr_archived_table *table);
/* Gives the index in `other` of each key column of `own`. False if the rows cannot be compared. */
bool later_find_key_columns(const struct later_look *look, const struct dr_archived_table *own,
                            const struct dr_archived_table *other, uint32_t *column_out);
/* The hash of an item's key. For an SQL row, that is the text of `count` columns: those in
 * `column`, or the row's own key columns if that is NULL. */
uint64_t later_hash_key(struct later_look *look, const struct dr_archived_row *row,
                        const uint32_t *column, uint32_t count);

/* ---- later_read.c ---- */

/* Adds an empty entry to look->later if there is none, which may move the others. */
struct later_table *later_open_table(const struct later_look *look,
                                     const struct dr_archived_table *own);
/* Reads the operations of look->found that are new, or have gone on since they were read. Adds
 * their keys to `taken`, and sets taken->unknown_op. Overwrites look->other. Notes them in
 * taken->seen. May connect look->db, and empties look->kin. An archive that cannot be read is not a
 * failure, but may set unknown_op. */
DR_MUST enum dr_code later_read_new_ops(struct later_look *look,
                                        const struct dr_archived_table *own,
                                        struct later_table *taken, struct dr_err *err);
