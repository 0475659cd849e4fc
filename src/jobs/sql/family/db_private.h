/* SPDX-License-Identifier: Apache-2.0 */
/* The connection of a family, as a script. Failures of files and texts stick in it too. */
#pragma once

#include "base/clock.h"
#include "sql/db/sqldb_guards.h"
#include "sql/walk/transaction.h"
#include "store/legal_hold.h"

struct dr_sql_table;

struct family_db {
    struct dr_sql_script x;  /* its arena is reset for each batch */
    struct dr_sqldb *server; /* or the SQLite file */
    bool has_returning, has_skip_locked, needs_tuning;
    const char *unchecked_delete; /* the verb DELETE with foreign keys off, or NULL */
    bool is_preview;              /* it is only a part of its parent's plan */
    bool is_dry_run;              /* so it makes do with the right to read */
    bool commits_nothing;         /* so its model needs no stamps */
    const json_t *changing;       /* if not NULL, only these tables get stamps: [[schema, name]] */
    bool names_temporary_once;    /* MySQL: a statement cannot name a temporary table twice */
    const struct dr_legal_holds *holds; /* of its store, for a model; or NULL */

    /* SQLite: since when other writers have had no turn, and when the write lock was released */
    dr_mono_ms locked_at, unlocked_at;
    dr_mono_ms begun_at;   /* the last of the transactions between those two */
    uint64_t data_version; /* when the file was opened */
    bool has_missed_rows;  /* it has failed because a statement took fewer rows than were locked */
    bool has_bad_text;     /* it would stop the real run too, so a rehearsal must not forgive it */
    struct dr_err err;     /* of `x` */
};

void family_db_open(struct family_db *db, const char *url, const struct dr_sqldb_guards *guards);
void family_db_close(struct family_db *db); /* accepts a zeroed one */

static inline bool family_ok(const struct family_db *db)
{
    return db->x.rc == DR_OK;
}

/* Notes that JSON could not be built unless `is_there`, which it returns. */
static inline bool family_have(struct family_db *db, bool is_there)
{
    if (!is_there && family_ok(db)) {
        db->x.rc = dr_fail_text(&db->err);
        db->has_bad_text = true;
    }
    return is_there;
}

/* Fails if the connection was lost: a new one would lack the session's settings, and might lead to
 * a server that has lost commits. Ask before using db->server directly. */
bool family_is_connected(struct family_db *db);
/* Whether the failure is a row's fault, such as a violated constraint. */
bool family_is_refusal(const struct family_db *db);
/* Returns the failure, or DR_OK, and forgets it. `err` may be NULL. */
enum dr_code family_result(struct family_db *db, struct dr_err *err);

void *family_alloc(struct family_db *db, size_t count, size_t bytes_each); /* zeroed */

/* Runs a statement of the dialect; NULL where the database needs none. */
void family_set(struct family_db *db, const char *statement);
/* Sends a DELETE or UPDATE, `head` followed by WHERE `condition`, in the zone that the table needs.
 */
uint64_t family_change(struct family_db *db, const struct dr_sql_table *t, unsigned event,
                       const char *head, const char *condition);
/* On SQLite these two first wait up to 0.1 s, so that other writers get their turn. */
void family_transact(struct family_db *db, struct dr_sql_transaction *t);
void family_begin(struct family_db *db);
void family_commit(struct family_db *db);
void family_rollback(struct family_db *db); /* also after a failure */
