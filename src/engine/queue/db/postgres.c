/* SPDX-License-Identifier: Apache-2.0 */
/* The queue in PostgreSQL: opening, migrating, and the committer's transactions. Each takes one
 * advisory lock, so there is one writer at a time, as with SQLite. Nothing outlasts a transaction,
 * which lets it run through a pooler. */
#include <string.h>
#include <text/engine/queue/db/sql/daemon_offers.sql.h>
#include <text/engine/queue/db/sql/daemon_running.sql.h>
#include <text/engine/queue/db/sql/daemons_schema.sql.h>
#include <text/engine/queue/db/sql/postgres.sql.h>
#include <text/engine/queue/db/sql/postgres_evict.sql.h>
#include <text/engine/queue/db/sql/postgres_fence.sql.h>
#include <text/engine/queue/db/sql/postgres_lock.sql.h>
#include <xxhash.h>

#include "base/backoff.h"
#include "base/fault.h"

#include "base/file.h"
#include "base/text.h"
#include "base/words.h"
#include "engine/queue/daemons.h"
#include "engine/queue/db/link_private.h"
#include "engine/queue/shared.h"
#include "sql/db/sqldb_url.h"

constexpr int SCHEMA_BYTES_MAX = 63;
constexpr int64_t UPGRADE_POLL_MS = 200;
constexpr int64_t COMMITS_KEPT_MS = 24 * 3600 * 1000;
/* After a failover. More than the commits that it has lost can have used. */
constexpr int SKIPPED_OPERATIONS = 1000;
constexpr int SKIPPED_STEPS = 100 * 1000 * 1000;

#define SERVER_START "extract(epoch from pg_postmaster_start_time())::text"

/* ---- the lock ---- */

static int64_t lock_key(const struct queue_conn *c)
{
    return (int64_t)(XXH64(c->schema, strlen(c->schema), 0) & INT32_MAX);
}

/* What a write transaction finds when it has the lock. */
struct found {
    int64_t now_ms, version, token_floor;
    bool is_read_only, is_restarted;
};

static void take_found(struct queue_statement *st, void *arg)
{
    *(struct found *)arg = (struct found){.now_ms = dr_q_number(st, 0),
                                          .is_read_only = dr_q_number(st, 1) != 0,
                                          .version = dr_q_number(st, 2),
                                          .token_floor = dr_q_number(st, 3),
                                          .is_restarted = dr_q_number(st, 4) != 0};
}

/* The database read its clock between `asked_at` and now. */
static void note_clock(struct dr_queue *q, int64_t now_ms, dr_wall_ms asked_at)
{
    const int64_t least = now_ms - dr_wall_now() - 1;
    const int64_t most = now_ms - asked_at + 1;
    const int64_t skew = q->clock_skew_ms;
    q->clock_skew_ms = skew < least ? least : skew > most ? most : skew;
}

static enum dr_code begin_locked(struct queue_conn *c, const char *sql, struct found *out,
                                 struct dr_err *err)
{
    DR_TRY(dr_q_run(c, err, "START TRANSACTION ISOLATION LEVEL READ COMMITTED", ""));
    DR_TRY(dr_q_run(c, err, postgres_lock_sql, "ii", (int64_t)QUEUE_APPLICATION_ID, lock_key(c)));
    DR_TRY(dr_q_each(c, take_found, out, err, sql, ""));
    if (out->is_read_only) {
        dr_q_link_disconnect(c);
        return dr_fail(err, DR_UNREACHABLE, "the shared state is unreachable: %s is read-only",
                       c->queue->db_path);
    }
    return DR_OK;
}

/* One round trip. `sql` gives a struct found. */
static enum dr_code try_lock(struct queue_conn *c, const char *sql, struct found *out,
                             struct dr_err *err)
{
    const dr_wall_ms asked_at = dr_wall_now();
    c->link->is_in_transaction = true;
    c->link->has_written = c->link->is_bulk = false;
    const enum dr_code rc = begin_locked(c, sql, out, err);
    if (rc != DR_OK) {
        dr_q_link_rollback(c);
        return rc;
    }
    note_clock(c->queue, out->now_ms, asked_at);
    return DR_OK;
}

/* It fails if the holder belongs to another role; then the wait goes on. */
static void evict_frozen_holder(struct queue_conn *c)
{
    int64_t ended = 0;
    c->link->is_in_transaction = c->link->db != nullptr; /* of this one statement */
    const enum dr_code ignored = dr_q_int(c, &ended, 0, nullptr, postgres_evict_sql, "ii",
                                          (int64_t)QUEUE_APPLICATION_ID, lock_key(c));
    (void)ignored;
    c->link->is_in_transaction = false;
}

static enum dr_code lock(struct dr_queue *q, const char *sql, struct found *out, struct dr_err *err)
{
    const dr_mono_ms begin = dr_mono_now();
    for (;;) {
        DR_TRY(dr_q_link_connect(&q->w, err));
        enum dr_code rc = try_lock(&q->w, sql, out, err);
        const dr_mono_ms waited = dr_mono_now() - begin;
        if (rc == DR_BUSY && waited < QUEUE_BUSY_MS) {
            evict_frozen_holder(&q->w);
        } else if (rc == DR_UNREACHABLE && waited < DR_STATE_PATIENCE_MS) {
            (void)dr_wait_ms(DR_STATE_PATIENCE_MS / 30, nullptr, nullptr);
        } else {
            if (rc == DR_BUSY) {
                dr_wrap(err, "the shared state has been locked for %d s", QUEUE_BUSY_MS / 1000);
            }
            return rc;
        }
        dr_err_clear(err);
    }
}

#define FOUND "SELECT {now_ms}, current_setting('transaction_read_only')='on', "

static const char found_sql[] =
    FOUND "version, token_floor, server_start<>" SERVER_START " FROM shared_state";

/* ---- transactions ---- */

static void rollback(struct dr_queue *q)
{
    dr_q_link_rollback(&q->w);
}

static bool is_in_transaction(const struct dr_queue *q)
{
    return q->w.link->is_in_transaction;
}

static enum dr_code send_commit(struct dr_queue *q, struct dr_err *err)
{
    enum dr_code rc = dr_q_change(&q->w, &(uint64_t){}, err, "COMMIT", "");
    if (rc == DR_OK) {
        q->w.link->is_in_transaction = false;
    }
    rollback(q);
    return rc;
}

/* DR_OK if the lost commit took place, DR_UNREACHABLE if it did not. Once this has the lock, the
 * old transaction has ended one way or the other. */
static enum dr_code look_up_commit(struct dr_queue *q, struct dr_err *err)
{
    const struct queue_link *link = q->w.link;
    struct found found = {};
    int64_t number = 0;
    enum dr_code rc = lock(q, found_sql, &found, err);
    if (rc == DR_OK) {
        rc = dr_q_int(&q->w, &number, 0, err, "SELECT number FROM commits WHERE writer=?", "i",
                      link->writer);
        rollback(q);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "the last change may have been stored; see drover status before repeating it");
        err->code = DR_UNKNOWN;
        return DR_UNKNOWN;
    }
    return number == link->commit_number
               ? DR_OK
               : dr_fail(err, DR_UNREACHABLE, "the connection to the shared state was lost");
}

/* Writes what lets others see the change, and lets this process look it up if the reply is lost. */
static enum dr_code note_commit(struct dr_queue *q, bool is_quiet, struct dr_err *err)
{
    static const char count[] =
        "UPDATE shared_state SET version=version+1 WHERE txid_current_if_assigned() IS NOT NULL";
    static const char note[] = "INSERT INTO commits VALUES(?1, ?2, ?3, {format})"
                               " ON CONFLICT(writer) DO UPDATE SET number=?2, at=?3";
    static const char forget[] = "DELETE FROM commits WHERE at<?";
    struct queue_link *link = q->w.link;
    const dr_wall_ms now = dr_queue_now(q);
    if (!is_quiet) {
        DR_TRY(dr_q_run(&q->w, err, count, ""));
    }
    if (link->commit_number == 0) {
        link->writer = (int64_t)dr_random();
        DR_TRY(dr_q_run(&q->w, err, forget, "i", now - COMMITS_KEPT_MS));
    }
    return dr_q_run(&q->w, err, note, "iii", link->writer, ++link->commit_number, now);
}

static enum dr_code commit(struct dr_queue *q, bool is_quiet, struct dr_err *err)
{
    if (!q->w.link->has_written) {
        rollback(q);
        return DR_OK;
    }
    enum dr_code rc = note_commit(q, is_quiet, err);
    if (rc != DR_OK) {
        rollback(q);
        return rc;
    }
    rc = send_commit(q, err);
    if (rc == DR_OK && dr_fault_pass("state.commit.answer", nullptr) != DR_OK) {
        dr_q_link_disconnect(&q->w);
        rc = DR_UNREACHABLE;
    }
    return rc == DR_UNREACHABLE ? look_up_commit(q, err) : rc;
}

/* The server is another one, or has restarted, and may lack the last commits. What those gave out
 * must not be given out again. Tokens go by the clock; numbers, which people read, skip ahead only
 * if the history has changed. */
static enum dr_code note_restart(struct dr_queue *q, bool has_gone_back, struct dr_err *err)
{
    static const char skip[] =
        "UPDATE counters SET seq=seq + CASE name WHEN 'steps' THEN ?1 ELSE ?2 END WHERE"
        " (SELECT ?3=1 OR timeline='' OR timeline<>read_timeline() FROM shared_state)";
    static const char note[] =
        "UPDATE shared_state SET token_floor=greatest(token_floor + 1000000, {now_ms}),"
        " version=greatest(version + 1, {now_ms} * 1000), server_start=" SERVER_START
        ", timeline=read_timeline()";
    enum dr_code rc = dr_q_run(&q->w, err, skip, "iii", (int64_t)SKIPPED_STEPS,
                               (int64_t)SKIPPED_OPERATIONS, (int64_t)has_gone_back);
    if (rc == DR_OK) {
        rc = dr_q_run(&q->w, err, note, "");
    }
    if (rc != DR_OK) {
        rollback(q);
        return rc;
    }
    return send_commit(q, err);
}

static enum dr_code begin(struct dr_queue *q, struct dr_err *err)
{
    struct found found = {};
    DR_TRY(lock(q, found_sql, &found, err));
    const bool has_gone_back = found.version < q->w.link->seen_version;
    if (found.is_restarted || has_gone_back) {
        DR_TRY(note_restart(q, has_gone_back, err));
        DR_TRY(lock(q, found_sql, &found, err));
    }
    q->w.link->seen_version = found.version;
    q->token_floor = found.token_floor;
    return DR_OK;
}

/* ---- opening ---- */

struct site {
    const char *schema; /* not quoted */
    bool has_schema, has_tables, is_ours, takes_any_text;
    int64_t version;
    int64_t now_ms;
    char daemons[DR_REASON_BYTES]; /* that work with an older version */
    int64_t daemons_until;         /* the end of their leases, or 0 */
};

static void take_daemons(struct queue_statement *st, void *arg)
{
    struct site *site = arg;
    dr_copy_text(site->daemons, sizeof site->daemons, dr_q_text(st, 0));
    site->daemons_until = dr_q_number(st, 1);
}

static void take_site(struct queue_statement *st, void *arg)
{
    struct site *site = arg;
    site->has_schema = dr_q_number(st, 0) != 0;
    site->has_tables = dr_q_number(st, 1) != 0;
    site->is_ours = dr_q_number(st, 2) != 0;
    site->takes_any_text = dr_q_number(st, 3) != 0;
    site->now_ms = dr_q_number(st, 4);
}

static enum dr_code look_at_site(struct queue_conn *c, struct site *site, struct dr_err *err)
{
    static const char sql[] =
        "SELECT EXISTS(SELECT 1 FROM \"pg_namespace\" WHERE nspname=?1), count(*),"
        " count(*) FILTER (WHERE tablename='shared_state'),"
        " current_setting('server_encoding') IN ('UTF8', 'SQL_ASCII'), {now_ms}"
        " FROM \"pg_tables\" WHERE schemaname=?1";
    const char *location = c->queue->db_path;
    const dr_wall_ms asked_at = dr_wall_now();
    DR_TRY(dr_q_each(c, take_site, site, err, sql, "s", site->schema));
    note_clock(c->queue, site->now_ms, asked_at);
    if (site->has_tables && !site->is_ours) {
        return dr_fail(err, DR_INPUT,
                       "%s: the schema %s has tables of another program; name an empty one with "
                       "?schema=NAME in the state's URL",
                       location, c->schema);
    }
    if (!site->takes_any_text) {
        return dr_fail(err, DR_INPUT, "%s: the state needs a database with the encoding UTF8",
                       location);
    }
    if (site->is_ours) {
        DR_TRY(dr_q_int(c, &site->version, 0, err, "SELECT schema_version FROM shared_state", ""));
    }
    return site->version > DROVER_FORMAT ? dr_q_refuse_newer(c->queue, site->version, err) : DR_OK;
}

/* Inside a transaction. */
static enum dr_code run_migrations(struct dr_queue *q, const struct site *site, struct dr_err *err)
{
    static const char first[] =
        "UPDATE shared_state SET server_start=" SERVER_START ", timeline=read_timeline();"
        /* Few rows that change often: vacuum them early, whatever the size of the table. */
        "ALTER TABLE steps SET (autovacuum_vacuum_scale_factor=0, "
        "autovacuum_vacuum_threshold=5000);"
        "ALTER TABLE operations SET (fillfactor=50)";
    /* Certificates pile up among the documents, which are also looked up with LIKE. */
    static const char index_by_prefix[] =
        "CREATE INDEX IF NOT EXISTS documents_prefix ON documents(name text_pattern_ops)";
    DR_TRY(site->has_schema ? DR_OK : dr_q_script(&q->w, "CREATE SCHEMA {schema}", err));
    DR_TRY(dr_q_script(&q->w, "SET LOCAL search_path={schema}", err));
    if (!site->is_ours) {
        DR_TRY(dr_q_script(&q->w, postgres_sql, err));
    }
    for (int64_t version = site->version; version < DROVER_FORMAT; version++) {
        DR_TRY(dr_q_script(&q->w, dr_q_migration(version), err));
    }
    if (site->is_ours) {
        DR_TRY(dr_q_upgrade_rows(q, site->version, err));
    } else {
        DR_TRY(dr_q_script(&q->w, daemons_schema_sql, err));
    }
    DR_TRY(dr_q_script(&q->w, index_by_prefix, err));
    DR_TRY(dr_q_script(&q->w, daemon_offers_sql, err));
    DR_TRY(dr_q_script(&q->w, postgres_fence_sql, err));
    if (!site->is_ours) {
        DR_TRY(dr_q_script(&q->w, first, err));
    }
    return dr_q_run(&q->w, err, "UPDATE shared_state SET schema_version=?", "i",
                    (int64_t)DROVER_FORMAT);
}

static enum dr_code refuse_older_daemons(struct dr_queue *q, struct site *site, struct dr_err *err)
{
    DR_TRY(site->is_ours ? dr_q_each(&q->w, take_daemons, site, err, daemon_running_sql, "i",
                                     (int64_t)DR_DAEMON_LEASE_MS)
                         : DR_OK);
    return site->daemons_until != 0 ? dr_q_refuse_upgrade(q, site->daemons, err) : DR_OK;
}

/* Under the lock, because several daemons may start at the same moment, and an older one may join.
 */
static enum dr_code try_migrate(struct dr_queue *q, struct site *site, struct dr_err *err)
{
    site->daemons_until = 0;
    DR_TRY(lock(q, FOUND "0, 0, 0", &(struct found){}, err));
    enum dr_code rc = look_at_site(&q->w, site, err);
    if (rc == DR_OK && site->version < DROVER_FORMAT &&
        (rc = refuse_older_daemons(q, site, err)) == DR_OK) {
        rc = run_migrations(q, site, err);
        dr_fault_point("queue.migrate.uncommitted");
    }
    if (rc != DR_OK) {
        rollback(q);
        return rc;
    }
    rc = send_commit(q, err);
    if (rc == DR_DENIED) {
        dr_wrap(err, "the state's user must own the schema %s, or be allowed to create it",
                q->w.schema);
    }
    return rc;
}

/* Waits for the leases of killed daemons to end. Gives up as soon as a daemon renews its lease. */
static enum dr_code migrate(struct dr_queue *q, struct site *site, struct dr_err *err)
{
    enum dr_code rc = try_migrate(q, site, err);
    const int64_t until = site->daemons_until;
    while (site->daemons_until != 0 && site->daemons_until <= until) {
        dr_err_clear(err);
        (void)dr_wait_ms(UPGRADE_POLL_MS, nullptr, nullptr);
        rc = try_migrate(q, site, err);
    }
    return rc;
}

/* Puts drover's defaults before the URL's own options, which therefore win. */
static void complete_url(struct dr_queue *q, const struct dr_sqldb_url *u)
{
    DR_AUTO(secret) char *given = q->state_url;
    const int base = (int)strcspn(given, "?");
    const char *rest = given[base] == '?' ? given + base + 1 : "";
    q->state_url = dr_asprintf("%.*s?read_timeout=10&"
                               "target_session_attrs=read-write%s%s",
                               base, given, rest[0] != '\0' ? "&" : "", rest);
    char shown[DR_REASON_BYTES];
    dr_free(q->db_path);
    q->db_path = dr_strdup(dr_sqldb_url_show(u, shown, sizeof shown));
}

static enum dr_code open_schema(struct dr_queue *q, const char *schema, bool must_exist,
                                struct dr_err *err)
{
    struct site site = {.schema = schema};
    struct dr_str quoted = {};
    if (strlen(schema) > SCHEMA_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "the state's schema must have at most %d bytes",
                       SCHEMA_BYTES_MAX);
    }
    dr_sql_quote_name(&quoted, schema);
    q->w.schema = q->r.schema = q->schema = quoted.data;
    DR_TRY(look_at_site(&q->r, &site, err));
    if (!site.is_ours && must_exist) {
        return dr_fail(err, DR_NOT_FOUND,
                       "no operations in %s (schema %s): nothing was run there yet", q->db_path,
                       q->schema);
    }
    return site.version < DROVER_FORMAT ? migrate(q, &site, err) : DR_OK;
}

static enum dr_code open_state(struct dr_queue *q, bool must_exist, struct dr_err *err)
{
    struct dr_sqldb_url u;
    enum dr_code rc = dr_sqldb_url_read(q->state_url, &u, err);
    if (rc != DR_OK || u.dialect != DR_SQL_POSTGRES) {
        if (rc == DR_OK || !dr_starts_with(q->state_url, "postgres")) {
            rc = dr_fail(err, DR_INPUT, "it must be a URL such as postgres://user@host/database");
        }
        dr_wrap(err, "--state");
    }
    if (rc == DR_OK) {
        complete_url(q, &u);
        rc = open_schema(q, u.schema != nullptr ? u.schema : "drover_state", must_exist, err);
    }
    dr_sqldb_url_fini(&u);
    DR_TRY(rc);
    if (!must_exist) { /* what needs the folder says so if this fails */
        const enum dr_code ignored = dr_dir_make(q->dir, nullptr);
        (void)ignored;
    }
    return DR_OK;
}

static const struct queue_word words[] = {
    {"INTEGER PRIMARY KEY AUTOINCREMENT", "bigint GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY"},
    {"INTEGER PRIMARY KEY", "bigint GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY"},
    {"AS INTEGER", "AS integer"}, /* a boolean cannot be cast to bigint */
    {"AS TEXT", "AS text"},
    {"INTEGER", "bigint"},
    {"TEXT", "text COLLATE \"C\""},
    {"BLOB", "bytea"},
    {"REAL", "double precision"},
    {"WITHOUT ROWID", ""},
    {"IS DISTINCT FROM", "IS DISTINCT FROM"}, /* no table follows this FROM */
    {"instr", "strpos"},
    {"open_url", ""}, /* only a data folder has sealed URLs */
    /* In these forms the planner takes the indexes, whatever it guesses of the tables. */
    {"IN {list_1}", "= ANY(translate($1::text, '[]', '{}')::bigint[])"},
    {"JOIN {steps_of_o}",
     "CROSS JOIN LATERAL (SELECT * FROM @.steps s WHERE " QUEUE_STEPS_OF_O " OFFSET 0) s"},
    {"json_valid", "@.json_valid"},
    {"json_extract", "@.json_extract"},
    {"read_timeline", "@.read_timeline"},
    {"{schema}", "@"},
    {"{now_ms}", "floor(extract(epoch from clock_timestamp()) * 1000)::bigint"},
    {"{random_uid}", "replace(gen_random_uuid()::text, '-', '')"},
    {nullptr, nullptr},
};

const struct queue_dialect dr_q_postgres = {
    .words = words,
    .version_sql = "SELECT version FROM shared_state",
    .group_max = 60, /* more than 64 savepoints in a transaction slow down the whole server */
    .open = open_state,
    .close = dr_q_link_close,
    .run = dr_q_link_run,
    .start = dr_q_link_start,
    .step = dr_q_link_step,
    .column = dr_q_link_column,
    .reset = dr_q_link_reset,
    .finalize = dr_q_link_reset,
    .begin = begin,
    .commit = commit,
    .rollback = rollback,
    .is_in_transaction = is_in_transaction,
};
