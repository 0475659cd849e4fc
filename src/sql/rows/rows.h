/* SPDX-License-Identifier: Apache-2.0 */
/* The archived form of SQL rows, and the loader that puts them back, for PostgreSQL, MariaDB, MySQL
 * and SQLite. Calls that take a connection block on it. One thread per connection.
 *
 * An archived row is dr_values_encode() of one value for each column of its table's entry in the
 * schema, in that order. A row without a key may end with one more INT: see dr_sql_row.twins.
 * TEXT is UTF-8. A column whose entry names a "charset" holds BLOBs: bytes in that character set.
 * SQLite's hidden rowid is a last column with "rowid": true. */
#pragma once

#include "sql/db/script.h"
#include "sql/table/table.h"
#include "store/restore.h"

/* ---- today's table ---- */

/* What a statement puts before the table's name to leave out the tables that inherit from it. */
static inline const char *dr_sql_table_only(const struct dr_sql_table *t)
{
    return t->dialect == DR_SQL_POSTGRES && !t->is_partitioned ? "ONLY " : "";
}
/* Appends the `read` expressions of the archived columns, with commas between them. The row that
 * they give is the archived row. Read it in UTC, as dr_sqldb_open() leaves the session. */
void dr_sql_table_add_reads(const struct dr_sql_table *t, struct dr_str *sql);
/* Appends a literal for a value that c->read gave, to compare with the column or assign to it. */
void dr_sql_table_add_literal(const struct dr_sql_table *t, const struct dr_sql_column *c,
                              const struct dr_value *v, struct dr_str *sql);
/* The table's entry for "tables" of a schema: its archived columns. NULL if a text is not UTF-8. */
json_t *dr_sql_table_json(const struct dr_sql_table *t);
/* A whole schema. Takes the reference of the array `tables`. NULL if a text is not UTF-8. */
json_t *dr_sql_schema_json(const struct dr_sqldb *db, json_t *tables);

/* ---- archived rows ---- */

/* A table as it was archived. For format 1 the caller fills in the names, `is_rowid` and
 * `is_generated` where it knows them, and leaves the rest zero. */
struct dr_sql_shape {
    const char *schema, *table;
    uint32_t column_count;
    struct dr_sql_column *column;
    struct dr_sql_columns key;
    /* As in the schema, or NULL. If the loader writes to another kind of database, it converts
     * character sets, instants and floats, and reads every row back. */
    const char *engine;
    const char *identity; /* of the table that the rows came from, or NULL */
    bool is_elsewhere; /* the caller has replaced the archived names with those of another table */
};
/* Reads one entry of a schema's "tables" into the arena. DR_CORRUPT if it is malformed. */
DR_MUST enum dr_code dr_sql_shape_parse(const json_t *entry, struct dr_arena *a,
                                        struct dr_sql_shape *out, struct dr_err *err);

enum dr_sql_outcome {
    DR_ROW_PENDING,  /* to be loaded; after dr_sql_look: it is missing */
    DR_ROW_RESTORED, /* written, and equal to the archived row */
    DR_ROW_SAME,     /* it was there already */
    DR_ROW_REJECTED,
};

constexpr int64_t DR_TWINS_UNKNOWN = -1; /* SQLite, format 1: the hidden rowid decides if it can */
constexpr int64_t DR_TWINS_ABSENT = INT64_MAX; /* the caller knows that the row is missing */

struct dr_sql_row {
    const struct dr_value *value; /* one for each column of the shape */
    /* Only without a key: how many identical rows the table held beside those of this load, when
     * the row was archived. It is enough that one of the identical rows has the number. With n of
     * them in a load, rows are written until the table has twins + n, and at most n. So frames
     * must be loaded newest first, and a frame's rows of one table in one call. */
    int64_t twins;
    uint64_t number; /* for the caller: in its frame */
    bool is_held;    /* never written: it stays PENDING if it is missing, and so do its children */
    bool is_new; /* for dr_sql_mend: this transaction has inserted it, so no legal hold applies */
    int64_t copies; /* set for a row without a key: the identical rows that were found */
    /* The loader takes only PENDING rows. A row that the caller has set to REJECTED, with a cause,
     * counts as a parent that did not come back. */
    enum dr_sql_outcome outcome;
    struct dr_reject reject; /* if REJECTED; its texts live in dr_sql_load.arena */
};
/* Decodes an archived row; its values borrow from `data`. A malformed row is not an error: it
 * becomes REJECTED as DAMAGED, with NULL for `value`. */
void dr_sql_row_decode(const struct dr_sql_shape *shape, const void *data, size_t bytes,
                       struct dr_arena *a, struct dr_sql_row *out);
/* The row's dr_reject.key, in the arena. A row without a key is shown by its first columns. NULL if
 * a text is not UTF-8. */
const char *dr_sql_row_key(const struct dr_sql_shape *shape, const struct dr_value *value,
                           struct dr_arena *a);

/* ---- the loader ---- */

/* Remembers descriptions between calls, and notices when a table has changed. Keep one for as long
 * as its connection, which it borrows. */
struct dr_sql_loader;
struct dr_sql_loader *dr_sql_loader_create(struct dr_sqldb *db);
void dr_sql_loader_destroy(struct dr_sql_loader *loader); /* accepts NULL */

/* Which rows of a table are under a legal hold. Zeroed: none. */
struct dr_sql_held {
    const char *name;  /* SQL that gives the name of a row's hold, or NULL for a free row */
    const char *doubt; /* why all rows count as held, although they may not be; or NULL */
};
struct dr_legal_holds;
/* How a loader learns of legal holds; see dr_sql_legal_gate. Zeroed: there are none. */
struct dr_sql_gate {
    const struct dr_legal_holds *holds;
    enum dr_code (*read)(struct dr_sqldb *db, const struct dr_legal_holds *holds,
                         const struct dr_sql_table *t, struct dr_arena *a, struct dr_sql_held *out,
                         struct dr_err *err);
    /* Before a transaction's first write: its commit fails if updating `t` reaches held rows. */
    enum dr_code (*watch)(struct dr_sqldb *db, const struct dr_legal_holds *holds,
                          const struct dr_sql_table *t, struct dr_err *err);
};
/* From now on, an undo leaves held rows as they are, and rejects their items as HELD. */
void dr_sql_loader_obey(struct dr_sql_loader *loader, struct dr_sql_gate gate);
/* These two are for the caller's own UPDATE, inside its transaction. */
DR_MUST enum dr_code dr_sql_loader_read_held(struct dr_sql_loader *loader,
                                             const struct dr_sql_table *t, struct dr_arena *a,
                                             struct dr_sql_held *out, struct dr_err *err);
/* Locks `rows` ("TABLE WHERE ..."). If one is held, sets *reject_out in the script's arena. */
bool dr_sql_is_any_held(struct dr_sql_script *x, const struct dr_sql_held *held, const char *rows,
                        struct dr_reject *reject_out);

/* The rows of one table. */
struct dr_sql_part {
    const struct dr_sql_shape *shape;
    struct dr_sql_row *row;
    size_t row_count;
};
/* Applies restore->mentions to the archived values, as a load does: sets columns of the part's rows
 * to NULL, in place. `restore` may be NULL. */
void dr_sql_clear_mentions(const struct dr_sql_part *part, const struct dr_restore *restore);
/* Whether another part has deleted the row with this key, and has not put it back. */
bool dr_sql_is_lost(const struct dr_restore *restore, const struct dr_sql_shape *shape,
                    const struct dr_value *value);
/* Whether a dry run has left out rows to which this table may refer. Both may be NULL. */
bool dr_sql_lacks_parents(const struct dr_restore *restore, const struct dr_sql_table *table);
/* Whether that may be why this foreign key has refused a row. */
bool dr_sql_awaits_parent(const struct dr_restore *restore, const struct dr_sql_table *table,
                          const char *key_name);

struct dr_sql_load {
    /* Best with parents first. Rows may refer to each other in any order and in cycles, within a
     * part and between parts. */
    struct dr_sql_part *part;
    size_t part_count;
    const struct dr_restore *restore; /* NULL: write, without options */
    struct dr_arena *arena;           /* for the texts of rejects */
    /* A row whose parent in this load is rejected is rejected too, also if another row has the
     * parent's key. Only declared foreign keys count. Deferred constraint triggers stay deferred
     * if they can, since more loads may follow in the transaction. */
    bool follows_parents;
    /* For a dry run: a row that is refused for a missing parent counts as RESTORED. */
    bool expects_parents;
    /* Optional, for SQLite: narrows that to some references, given by their columns in the shape.
     */
    bool (*expects_parent)(void *arg, const struct dr_sql_row *row, struct dr_sql_columns columns);
    void *arg;
    const json_t *orphans; /* the schema's record of them (orphans.h), or NULL */
    /* The table is a history table. Its triggers fire, and a key that it does not enforce may be
     * shared by different rows. */
    bool is_history;
    /* For dr_sql_look: waits for open transactions that have deleted the rows. */
    bool waits_for_writers;
    bool is_rehearsal; /* the tables are locked already, and sequences are left alone */
    /* {"[schema.]table": rows} as archived, or NULL: the tables whose rows follow their parents
     * from the archive. The children that a trigger makes there for a written row are deleted. */
    json_t *purged;
    const struct dr_sql_foreign_key *relation; /* nameless keys for that, which no table declares */
    size_t relation_count;
    /* {NAME: entry of a schema}, or NULL: the tables whose rows have come back before these. What a
     * trigger does to the parents in them is taken back, unless it makes up for a DELETE trigger.
     */
    json_t *earlier;
    bool had_triggers; /* DELETE triggers may have fired during the purge */
    /* INSERT triggers do not fire just because they make up for DELETE triggers. */
    bool skips_counterparts;
    /* Where the session cannot switch triggers off, the table's owner may. That locks the table. */
    bool disables_triggers;
};

/* Gives every PENDING row an outcome, inside the caller's transaction, and reports differences.
 * Never overwrites a row, and leaves no altered copy. After an error, for which no row is to blame,
 * the outcomes mean nothing and the caller rolls back.
 *
 * DR_RESTORE_DRY_RUN does the same, and the CALLER rolls back. A table without transactions is then
 * only read, and its missing rows count as RESTORED. DR_RESTORE_COMPARE needs no transaction and no
 * rows: it only reports differences, and leaves the outcomes alone.
 *
 * It clears mentions in the rows' values, and adds to the restore's warnings, `parents` and
 * versions. Where it can, it takes back what triggers do to `earlier` and `purged` tables. A real
 * restore advances sequences, which no rollback undoes. Locks stay until the transaction ends. On
 * PostgreSQL deferrable constraints may be immediate for the rest of the transaction. */
DR_MUST enum dr_code dr_sql_load(struct dr_sql_loader *loader, const struct dr_sql_load *load,
                                 struct dr_err *err);
/* Like dr_sql_load, but writes nothing: rows that are missing stay PENDING. It compares the columns
 * that are left, whether their differences are settled or not. PostgreSQL needs a transaction. It
 * too clears mentions and reports differences. With waits_for_writers it takes locks, and may
 * shorten the transaction's lock timeout. */
DR_MUST enum dr_code dr_sql_look(struct dr_sql_loader *loader, const struct dr_sql_load *load,
                                 struct dr_err *err);

/* Gives each PENDING row's values to the row with its key, inside the caller's transaction. Rejects
 * it as TRIGGERED if it still differs, or as HELD. The shapes may have only some of the columns. A
 * row that is not rejected stays PENDING. On PostgreSQL it switches the session's triggers off if
 * it can, and on again afterwards. */
DR_MUST enum dr_code dr_sql_mend(struct dr_sql_loader *loader, const struct dr_sql_load *load,
                                 struct dr_err *err);

/* Deletes one equal row for each PENDING row, inside the caller's transaction, and makes it SAME.
 * Of several it takes the newest, as far as the database can tell. A row that is not there stays
 * PENDING. It compares like dr_sql_look. DR_REFUSED if a cascade could change other rows;
 * DR_CONFLICT if a DELETE misses a row that was found. */
DR_MUST enum dr_code dr_sql_unload(struct dr_sql_loader *loader, const struct dr_sql_load *load,
                                   struct dr_err *err);

/* Where the loader would put the rows of a shape. Valid until the loader's next call. */
struct dr_sql_location {
    const struct dr_sql_table *table;    /* NULL: it is missing */
    const struct dr_sql_column **column; /* for each column of the shape; NULL: it has none */
};
/* `restore` may be NULL. The array is in the arena. May read descriptions into the loader, and free
 * earlier ones. */
DR_MUST enum dr_code dr_sql_loader_location(struct dr_sql_loader *loader,
                                            const struct dr_sql_shape *shape,
                                            const struct dr_restore *restore, struct dr_arena *a,
                                            struct dr_sql_location *out, struct dr_err *err);
#define DR_SQL_RETRIED_WITHOUT_TRIGGERS                                                            \
    "rows that were refused are tried again without triggers, "                                    \
    "so counters and copies may lack them"
/* Whether the loader has ever had to do that. */
bool dr_sql_loader_has_retried(const struct dr_sql_loader *loader);
/* How to get past the triggers of a table. */
struct dr_sql_remedy {
    const char *text; /* NULL: it has none for that event */
    bool is_option;   /* dr_sql_load.disables_triggers is enough */
};
/* For rows that did not come back. `is_disabling`: that option was given. */
DR_MUST enum dr_code dr_sql_loader_find_remedy(struct dr_sql_loader *loader,
                                               const struct dr_sql_shape *shape,
                                               enum dr_sql_event event, bool is_disabling,
                                               struct dr_arena *a, struct dr_sql_remedy *out,
                                               struct dr_err *err);
/* For the caller's own UPDATE, inside a transaction: keeps triggers from firing if the login may do
 * that, or lets them fire again. On PostgreSQL that includes the checks of foreign keys. */
DR_MUST enum dr_code dr_sql_loader_mute(struct dr_sql_loader *loader, bool is_muted,
                                        struct dr_err *err);
