/* SPDX-License-Identifier: Apache-2.0 */
/* The vocabulary of a restore: what the operator allows, how today's store differs from the
 * archive, and why an item did not come back. Pure. */
#pragma once

#include "base/err.h"
#include "base/json.h"
#include "base/mem.h"

/* clang-format off */
#define DR_REJECT_MAP(X)                                                                           \
    X(KEY_TAKEN, "key_taken", CONFLICT)             /* another item has its key */                 \
    X(UNIQUE_TAKEN, "unique_taken", CONFLICT)       /* or one of its unique values */              \
    X(PARENT_CONFLICT, "parent_conflict", CONFLICT) /* it belongs to an item in conflict */        \
    X(MASK_CHANGED, "mask_changed", CONFLICT)       /* a masked or updated value has changed */    \
    X(GONE, "gone", CONFLICT)                       /* a masked item has been deleted */           \
    X(PARENT_MISFIT, "parent_misfit", MISFIT)       /* its parent is a misfit, damaged or gone */  \
    X(TABLE_MISSING, "table_missing", MISFIT)                                                      \
    X(COLUMNS_CHANGED, "columns_changed", MISFIT)   /* a difference that no option settles */      \
    X(REFUSED, "refused", MISFIT)                   /* by a constraint, type, partition, limit */  \
    X(ALTERED, "altered", MISFIT)                   /* it would not be read back equal */          \
    X(NO_ROOM, "no_room", MISFIT)                   /* it would push other items out */            \
    X(DEFINITION, "definition_differs", MISFIT)     /* an index or option of a dropped table */    \
    X(DAMAGED, "damaged", DAMAGED)                  /* its archived bytes cannot be read */        \
    X(LATER, "later_operation", CONFLICT)           /* see engine/undo/later.h */                  \
    X(LATER_UNKNOWN, "later_unknown", MISFIT)       /* the same, if it may never have been back */ \
    X(TRIGGERED, "trigger_changed", CONFLICT)       /* it is there, but a trigger changed it */    \
    X(HELD, "held", CONFLICT)                       /* it is there, and under a legal hold */      \
    X(SKIPPED, "skipped", CONFLICT)                 /* by an update: see dr_batch.skipped */
/* clang-format on */
enum dr_reject_cause {
#define X(name, text, disposition) DR_REJECT_##name,
    DR_REJECT_MAP(X)
#undef X
};
enum dr_disposition { DR_DISPOSITION_CONFLICT, DR_DISPOSITION_MISFIT, DR_DISPOSITION_DAMAGED };
const char *dr_reject_cause_name(enum dr_reject_cause cause);
enum dr_disposition dr_reject_disposition(enum dr_reject_cause cause);
const char *dr_disposition_name(enum dr_disposition disposition);

/* Why an item was not put back. The store holds no altered copy of it, unless it is TRIGGERED. */
struct dr_reject {
    enum dr_reject_cause cause;
    const char *key;    /* JSON text: an object of the key's names and values */
    const char *reason; /* for people; quotes no value of the item */
    /* NULL, or JSON text: the names of the columns in which the SQL row with its key may differ. */
    const char *differs;
    const char *hold; /* the name of the legal hold, if the cause is HELD */
};
/* For an item that an undo must not write over. `hold` may name a part of a person's hold. `doubt`
 * says why the item only may be held, or is NULL. The texts are in the arena. */
struct dr_reject dr_reject_held(const char *hold, const char *doubt, struct dr_arena *a);

enum dr_restore_mode {
    DR_RESTORE_WRITE,
    DR_RESTORE_DRY_RUN, /* rejects and counts as a write would, and leaves the store as it is */
    DR_RESTORE_COMPARE, /* only reports differences; tries no item and rejects none */
};

struct dr_sql_versions;

struct dr_restore {
    enum dr_restore_mode mode;
    bool is_repeat;      /* the items may have been back before */
    const json_t *fit;   /* see dr_fit_check; NULL: nothing is allowed */
    json_t *differences; /* an array for dr_restore_differ, or NULL */
    /* Mentions of erased people, or NULL: {NAME: {"table", "into" (optional), "columns", "values",
     * "clears"}}. An SQL row gets NULL in "clears" if dr_values_encode of its "columns" is a key of
     * "values". */
    json_t *mentions;
    /* For the dry run of an operation with parts, or NULL: its keys are the SQL tables, as
     * "schema.table", that would get rows back. The value is true if those rows are absent now, so
     * that their children cannot have a parent yet. */
    json_t *parents;
    /* The deleted rows that the other parts have not put back, or NULL: {"[schema.]table": {KEY:
     * true}}. KEY is dr_json_text of a reject's key. */
    json_t *lost;
    struct dr_sql_versions *versions; /* see sql/rows/versions.h; may be NULL */
    /* Optional. What later operations did: {"key_field"} by which one gave out the collection's
     * shard keys, and the {"successor"} into which one is copying it. *out is borrowed. */
    enum dr_code (*find_copies)(void *arg, const char *collection, const json_t **out,
                                struct dr_err *err);
    /* Optional. Makes it durable that this command of the store runs when the operation has ended.
     * For a store that changes something for the time of a batch. Blocks. */
    enum dr_code (*add_cleanup)(void *arg, const char *command, struct dr_err *err);
    void *arg;
};

/* For the commands that undo a step, such as those that create a dropped table again. */
struct dr_recreate {
    const json_t *fit; /* as above */
    /* Called for each index or option that cannot be made as it was. That is not an error. */
    void (*differ)(void *arg, const char *table, const struct dr_reject *reject);
    void *arg;
};

enum dr_difference_kind {
    DR_COLUMN_ADDED,
    DR_COLUMN_DROPPED,
    DR_COLUMN_RENAMED,
    DR_COLUMN_RETYPED,
    DR_TABLE_MISSING,
    DR_TABLE_RENAMED,
    DR_TABLE_TRIGGERS, /* `to` names those that the login cannot keep from firing */
    DR_TABLE_EFFECTS,  /* `to` names what its triggers write, which no archive holds */
};
const char *dr_difference_name(enum dr_difference_kind kind);
struct dr_difference {
    enum dr_difference_kind kind;
    const char *table;     /* as archived: "schema.name" */
    const char *column;    /* NULL for a table */
    const char *from, *to; /* types or names; either may be NULL */
    bool is_settled;       /* false: no row of the table comes back until an option settles it */
};
/* Adds it to restore->differences, unless it is there already. `restore` may be NULL. */
DR_MUST enum dr_code dr_restore_differ(const struct dr_restore *restore,
                                       const struct dr_difference *d, struct dr_err *err);
/* The same for values that are written although they may be wrong. `text` is shown before the
 * confirmation, and becomes a note in the report. */
DR_MUST enum dr_code dr_restore_warn(const struct dr_restore *restore, const char *table,
                                     const char *column, const char *text, struct dr_err *err);

#define DR_FIT_WITHOUT_TRIGGERS "undo_without_triggers"

/* What the operator allows:
 *   {"drop_column": [COLUMN], "convert_column": [COLUMN], "rename_column": {COLUMN: NEW},
 *    "fill_column": {COLUMN: TEXT}, "rename_table": {TABLE: NEW}, "undo_without_triggers": BOOL}
 * TABLE is "name" or "schema.name", and COLUMN is "column" or "TABLE.column", all as archived; a
 * column to fill has today's name. DR_INPUT names what is wrong. */
DR_MUST enum dr_code dr_fit_check(const json_t *fit, struct dr_err *err);
struct dr_fit_location {
    const json_t *fit; /* may be NULL */
    const char *schema, *table;
    const struct dr_fit_location *ancestor; /* whose options for columns it inherits, or NULL */
};
bool dr_fit_drops(const struct dr_fit_location *p, const char *column);
bool dr_fit_converts(const struct dr_fit_location *p, const char *column);
/* Each returns NULL if there is no such option. */
const char *dr_fit_column_name(const struct dr_fit_location *p, const char *column);
const char *dr_fit_fill(const struct dr_fit_location *p, const char *column);
const char *dr_fit_table_name(const struct dr_fit_location *p); /* "name" or "schema.name" */
