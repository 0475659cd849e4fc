/* SPDX-License-Identifier: Apache-2.0 */
/* InnoDB's online rebuild. The ALTER has its own thread and connection, so that the caller's can
 * cancel it. That connection holds a named lock: a server goes on when drover is killed, and the
 * next attempt must wait for it. */
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/hash.h"
#include "base/named.h"
#include "base/text.h"
#include "sql/db/sqldb_guards.h"
#include "sql/reclaim/reclaim_private.h"

constexpr size_t RESERVE_BYTES = 7 << 20; /* that InnoDB keeps free in any file */
constexpr size_t HOST_BYTES = 256;

struct size {
    uint64_t bytes, free_bytes, rows;
    const char *obstacle;
};

static struct size measure(struct dr_sql_script *x, const struct dr_reclaim *r)
{
    const char *own = dr_sql_format(x, "TABLE_SCHEMA = %s AND TABLE_NAME = %s",
                                    dr_sql_literal(x, r->schema), dr_sql_literal(x, r->table));
    const struct dr_sql_rows t = dr_sql_query(
        x,
        "SELECT DATA_LENGTH + INDEX_LENGTH + DATA_FREE, DATA_FREE, TABLE_ROWS, CASE"
        " WHEN ENGINE <> 'InnoDB' THEN 'only InnoDB rebuilds a table online'"
        " WHEN NOT @@innodb_file_per_table THEN 'innodb_file_per_table is off'"
        " WHEN EXISTS (SELECT 1 FROM information_schema.STATISTICS WHERE %s AND INDEX_TYPE IN"
        " ('FULLTEXT', 'SPATIAL')) THEN 'its FULLTEXT or SPATIAL index would block writes' END"
        " FROM information_schema.TABLES WHERE %s",
        own, own);
    if (t.count == 0) {
        return (struct size){};
    }
    const uint64_t file_bytes = dr_sql_count(
        x, "SELECT FILE_SIZE FROM information_schema.INNODB_%sTABLESPACES WHERE NAME = %s",
        x->info->is_mysql ? "" : "SYS_",
        dr_sql_literal(x, dr_sql_format(x, "%s/%s", r->schema, r->table)));
    (void)(dr_sql_ignore_error(x, DR_DENIED) ||
           dr_sql_ignore_error(x, DR_NOT_FOUND)); /* it takes PROCESS */
    return (struct size){file_bytes > 0 ? file_bytes : (uint64_t)t.at[0][0].number,
                         (uint64_t)t.at[0][1].number, (uint64_t)t.at[0][2].number, t.at[0][3].text};
}

static struct size measure_afresh(struct dr_sql_script *x, const struct dr_reclaim *r)
{
    (void)dr_sql_query(x, "ANALYZE NO_WRITE_TO_BINLOG TABLE %s",
                       dr_sql_table_name(x, r->schema, r->table));
    return measure(x, r);
}

/* Only SHOW GRANTS includes roles. A grant on any object counts, so the answer errs towards yes. */
static bool may_alter(struct dr_sql_script *x)
{
    const struct dr_sql_rows grants = dr_sql_query(x, "SHOW GRANTS");
    bool may = false;
    for (size_t i = 0; i < grants.count && !may; i++) {
        const char *grant = dr_sql_cell(&grants, i, 0);
        may = strstr(grant, " ALTER,") != nullptr || strstr(grant, " ALTER ON ") != nullptr ||
              strstr(grant, " ALL PRIVILEGES ") != nullptr;
    }
    return may;
}

static void check_table(struct dr_sql_script *x, const struct dr_reclaim *r,
                        struct dr_reclaim_check *out)
{
    char host[HOST_BYTES] = "";
    const struct size size = measure(x, r);
    const struct dr_sql_rows galera = dr_sql_query(x, "SHOW VARIABLES LIKE 'wsrep_on'");
    const struct dr_sql_rows server = dr_sql_query(x, "SELECT @@hostname, @@datadir");
    out->method = "InnoDB's online rebuild, which locks each table briefly and makes replicas lag";
    out->privilege = may_alter(x) ? nullptr : "the privileges ALTER and INSERT";
    out->obstacle = strcmp(dr_sql_cell(&galera, 0, 1), "ON") == 0
                        ? "a rebuild would block the whole Galera cluster"
                        : size.obstacle;
    out->bytes = size.bytes;
    out->copies = 2; /* the new table and the files for sorting */
    if (gethostname(host, sizeof host - 1) == 0 && strcmp(host, dr_sql_cell(&server, 0, 0)) == 0) {
        out->room_bytes = reclaim_room_at(dr_sql_cell(&server, 0, 1));
    }
}

struct rebuild {
    struct dr_sqldb *db;
    const char *sql;
    struct dr_err err;
    enum dr_code rc;
    atomic_bool has_ended;
};

static void *rebuild_main(void *arg)
{
    struct rebuild *b = arg;
    const struct dr_sqldb_setting short_wait = {"SET lock_wait_timeout = 1", "DO 0"};
    b->rc = dr_sqldb_run_with(b->db, &short_wait, b->sql, nullptr, 0, nullptr, nullptr, nullptr,
                              &b->err);
    atomic_store(&b->has_ended, true);
    return nullptr;
}

static bool has_ended(void *arg)
{
    return atomic_load(&((struct rebuild *)arg)->has_ended);
}

/* Ends the session of the rebuild, which is the only one that takes this lock. */
static void cancel(struct dr_sqldb *db, const char *lock)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, nullptr);
    const long long session = dr_sql_number(&x, "SELECT IS_USED_LOCK(%s)", lock);
    if (session != 0) {
        dr_sql_exec(&x, "KILL QUERY %lld", session);
    }
}

static const char *lock_name(struct dr_sql_script *x, const struct dr_reclaim *r)
{
    const char *name = dr_sql_table_name(x, r->schema, r->table);
    return dr_sql_format(x, "'drover_reclaim_%016llx'",
                         (unsigned long long)dr_fnv1a(DR_FNV_START, name, strlen(name)));
}

static void rebuild_on(struct dr_sql_script *x, const struct dr_reclaim *r, struct dr_sqldb *db)
{
    pthread_t thread;
    const char *lock = lock_name(x, r);
    struct rebuild b = {.db = db,
                        .sql =
                            dr_sql_format(x, "ALTER TABLE %s FORCE, ALGORITHM=INPLACE, LOCK=NONE",
                                          dr_sql_table_name(x, r->schema, r->table))};
    DR_AUTO(script) struct dr_sql_script own = dr_sql_script(db, nullptr, nullptr);
    if (dr_sql_number(&own, "SELECT GET_LOCK(%s, 1)", lock) != 1 ||
        pthread_create(&thread, nullptr, rebuild_main, &b) != 0) {
        dr_sql_fail(x, DR_BUSY, "the rebuild cannot start now");
        return;
    }
    (void)dr_wait_ms(RECLAIM_QUICK_MS, has_ended, &b);
    while (!has_ended(&b)) {
        if (!reclaim_wait(x, r)) {
            cancel(x->db, lock);
            (void)dr_wait_ms(RECLAIM_QUICK_MS, has_ended, &b);
        }
    }
    (void)pthread_join(thread, nullptr);
    if (b.rc != DR_OK) {
        dr_sql_fail(x, b.rc, "%s", b.err.msg);
    }
}

/* The server is silent until the end, so this connection has the longest read limit. */
static void rebuild(struct dr_sql_script *x, const struct dr_reclaim *r)
{
    struct dr_sqldb *db = nullptr;
    char *resolved = nullptr;
    x->rc = dr_named_resolve(r->url, &resolved, x->err);
    const char *plain = resolved != nullptr ? resolved : r->url;
    char *url =
        dr_asprintf("%s%cread_timeout=604800", plain, strchr(plain, '?') != nullptr ? '&' : '?');
    if (dr_sql_ok(x)) {
        x->rc = dr_sqldb_open_guarded(url, dr_sqldb_guards(x->db), &db, x->err);
    }
    if (dr_sql_ok(x)) {
        rebuild_on(x, r, db);
    }
    dr_sqldb_close(db);
    dr_text_wipe(url);
    dr_text_wipe(resolved);
}

/* InnoDB counts only whole free extents, and those late. So the purge's share counts too. */
static void run_on_table(struct dr_sql_script *x, const struct dr_reclaim *r,
                         const struct dr_reclaim_check *check, struct dr_reclaim_result *out)
{
    const char *lock = lock_name(x, r);
    while (check->obstacle == nullptr && dr_sql_number(x, "SELECT IS_USED_LOCK(%s)", lock) != 0 &&
           reclaim_wait(x, r)) {
    }
    const struct size size = check->obstacle == nullptr ? measure_afresh(x, r) : measure(x, r);
    const uint64_t free_bytes =
        size.free_bytes > RESERVE_BYTES ? size.free_bytes - RESERVE_BYTES : 0;
    const uint64_t share =
        (uint64_t)((double)size.bytes * (double)r->rows / (double)(r->rows + size.rows + 1));
    out->before_bytes = out->after_bytes = size.bytes;
    if (reclaim_is_due(x, check, share > free_bytes ? share : free_bytes, size.bytes)) {
        rebuild(x, r);
        const uint64_t bytes = measure_afresh(x, r).bytes;
        out->is_rebuilt = dr_sql_ok(x);
        out->after_bytes = out->is_rebuilt ? bytes : size.bytes;
    }
}

const struct reclaim_means reclaim_innodb = {.check = check_table, .run = run_on_table};
