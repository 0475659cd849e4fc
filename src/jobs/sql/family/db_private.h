/* SPDX-License-Identifier: Apache-2.0 */
/* One connection to MariaDB, MySQL, PostgreSQL or SQLite.
 *
 * The first failure sticks in the connection, be it of a statement, a file or a text. Later
 * statements do nothing and return 0, so a caller checks only before it relies on a result. */
#pragma once

#include "base/clock.h"
#include "sql/db/sqldb.h"
#include "store/legal_hold.h"

struct family_dialect {
    enum dr_dialect engine;
    const char *tables;      /* of a schema that have a column; "" stands for any */
    const char *temp_schema; /* NULL: the job's database */
    const char *lock;
    const char *same; /* equality that holds for two NULLs */
    const char *update;
    const char *tuples_open, *tuples_close;
    const char *set_zone, *utc;
    const char *brief_wait, *long_wait; /* statements that set how long a lock is waited for */
    const char *use_indexes; /* for the rest of the transaction, however long a list of keys is */
    const char *checks_off, *checks_on; /* of foreign keys */
};

struct dr_sql_table;

struct family_db {
    const struct family_dialect *sql;
    struct dr_sqldb *server; /* or the SQLite file */
    bool has_returning, has_skip_locked, needs_tuning;
    const char *unchecked_delete; /* the verb DELETE with foreign keys off, or NULL */
    bool knows_privilege, may_skip_checks;
    bool commits_nothing;      /* so its model needs no stamps */
    const json_t *changing;    /* if not NULL, only these tables get stamps: [[schema, name]] */
    bool names_temporary_once; /* MySQL: a statement cannot name a temporary table twice */
    const struct dr_legal_holds *holds; /* of its store, for a model; or NULL */
    struct dr_arena *arena;             /* of family_alloc and family_text; reset for each batch */
    struct dr_value *param;             /* of the next statement */
    size_t param_count, param_room;
    /* SQLite: since when other writers have had no turn, and when the write lock was released */
    dr_mono_ms locked_at, unlocked_at;
    uint64_t data_version; /* when the file was opened */
    bool has_bad_text;     /* it would stop the real run too, so a rehearsal must not forgive it */
    enum dr_code rc;
    struct dr_err err;
};

const struct family_dialect *family_dialect_of(enum dr_dialect engine);
void family_db_open(struct family_db *db, const char *url);
void family_db_close(struct family_db *db); /* accepts a zeroed one */
/* Whether this login may switch PostgreSQL's foreign keys off. The first call asks the server. */
bool family_may_skip_checks(struct family_db *db);

static inline bool family_ok(const struct family_db *db)
{
    return db->rc == DR_OK;
}

/* Notes that JSON could not be built unless `is_there`, which it returns. */
static inline bool family_have(struct family_db *db, bool is_there)
{
    if (!is_there && family_ok(db)) {
        db->rc = dr_fail_text(&db->err);
        db->has_bad_text = true;
    }
    return is_there;
}

void family_fail(struct family_db *db, enum dr_code code, const char *fmt, ...) DR_PRINTF(3, 4);
/* Fails if the connection was lost: a new one would lack the session's settings, and might lead to
 * a server that has lost commits. Ask before using db->server directly. */
bool family_is_connected(struct family_db *db);
/* Whether the failure is a row's fault, such as a violated constraint. */
bool family_is_refusal(const struct family_db *db);
/* Returns the failure, or DR_OK, and forgets it. `err` may be NULL. */
enum dr_code family_result(struct family_db *db, struct dr_err *err);

void *family_alloc(struct family_db *db, size_t count, size_t bytes_each); /* zeroed */
/* Texts are never NULL. */
const char *family_text(struct family_db *db, const char *fmt, ...) DR_PRINTF(2, 3);
const char *family_take(struct family_db *db, struct dr_str *text); /* releases `text` */
const char *family_quote(struct family_db *db, const char *name);

void family_bind(struct family_db *db, const struct dr_value *value);
/* Returns the number of rows affected. */
uint64_t family_exec(struct family_db *db, const char *fmt, ...) DR_PRINTF(2, 3);
/* Returns the number of rows read. `row` may be NULL; it reports failures through `db`. */
typedef void family_row_fn(void *arg, const struct dr_value *value, uint32_t count);
uint64_t family_query(struct family_db *db, family_row_fn *row, void *arg, const char *fmt, ...)
    DR_PRINTF(4, 5);
uint64_t family_number(struct family_db *db, const char *fmt, ...) DR_PRINTF(2, 3);
/* Runs a statement of the dialect; NULL where the database needs none. */
void family_set(struct family_db *db, const char *statement);
/* Statements between these two run in `zone` (NULL: UTC, like all others). */
void family_enter_zone(struct family_db *db, const char *zone);
void family_leave_zone(struct family_db *db, const char *zone);
/* Sends a DELETE or UPDATE, `head` followed by WHERE `condition`, in the zone that the table needs.
 */
uint64_t family_change(struct family_db *db, const struct dr_sql_table *t, unsigned event,
                       const char *head, const char *condition);
/* On SQLite this first waits up to 0.1 s, so that other writers get their turn. */
void family_begin(struct family_db *db);
void family_commit(struct family_db *db);
void family_rollback(struct family_db *db); /* also after a failure */
