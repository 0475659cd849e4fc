/* SPDX-License-Identifier: Apache-2.0 */
/* Exchanges the plain table and the front under the application's name.
 *
 * PostgreSQL renames in one transaction. MariaDB cannot rename a table that the session has locked,
 * so this follows gh-ost's cut-over: a second connection, on a thread of its own, queues the
 * RENAME, which the server serves before the waiting statements. Until that is certain, a sentry
 * table has the name that the RENAME needs, so it fails if the lock is lost too early. */
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "base/backoff.h"
#include "base/fault.h"
#include "base/words.h"
#include "shard_admin/front_private.h"
#include "shard_admin/plain.h"

#include <text/shard_admin/sql/postgres_handover.sql.h>
#include <text/shard_admin/sql/postgres_mirror.sql.h>
#include <text/shard_admin/sql/postgres_numbers.sql.h>
#include <text/shard_admin/sql/postgres_try_roles.sql.h>

#define SENTRY "drover sentry"
#define MIRROR "\"drover_mirror_%s\"()"

constexpr int SILENCE_MS = 10000; /* after which the server ends the lock of a drover that hangs */
constexpr int VACUUM_WAIT_MS = 10000; /* autovacuum gives way after deadlock_timeout */
/* so short that the application is never the victim of a deadlock */
constexpr int LATE_LOCK_MS = 50;
constexpr int RENAME_WAIT_S = 10;
constexpr int64_t SNAPSHOT_PAUSE_MS = 5;

/* One swap. The names of all its tables sort after the application's, so MariaDB's RENAME waits for
 * that one first. */
struct exchange {
    const struct dr_swap *swap;
    struct admin_script lock; /* on the connection that holds the lock */
    struct admin_script free; /* on the other one */
    const char *coming;       /* the parked table; NULL: none */
    const char *leaving;      /* what the table in use will be called; NULL: there is none */
};

static bool is_sentry(struct admin_script *x, const char *name)
{
    return strcmp(admin_at(admin_comment(x, name), 0), SENTRY) == 0;
}

static void drop_sentries(struct admin_script *x)
{
    static const char *const suffixes[] = {DR_PARKED_PLAIN, DR_FRONT_SPARE};
    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        const char *name = admin_stem(x, suffixes[i]);
        if (is_sentry(x, name)) {
            dr_sql_exec(&x->sql, "DROP TABLE \"%s\"", name);
        }
    }
}

/* The connection that renames holds this lock, and a dead client's holds it to its last statement.
 * PostgreSQL needs an open transaction. */
static void take_turn(struct admin_script *x)
{
    if (x->sql.is_pg) {
        dr_sql_exec(&x->sql, "SET LOCAL lock_timeout = %d", VACUUM_WAIT_MS);
        (void)admin_list(x, "SELECT 1 FROM pg_advisory_xact_lock(hashtext('drover swap %s'))",
                         x->id->owner);
        return;
    }
    const char *got =
        admin_text(x, "SELECT GET_LOCK('drover swap %s', %d)", x->id->owner, RENAME_WAIT_S);
    if (dr_sql_ok(&x->sql) && strcmp(got, "1") != 0) {
        dr_sql_fail(&x->sql, DR_BUSY, "an earlier try is still switching %s", x->id->table);
    }
    drop_sentries(x);
}

/* Ends what take_turn and the locks began, whatever has failed. */
static void release(const struct admin_script *x)
{
    struct admin_script end = admin_begin(x->store, x->id, nullptr);
    dr_sql_keep_locks(&end.sql, false);
    dr_sql_rollback(&end.sql);
    if (x->sql.dialect == DR_SQL_MARIADB) {
        dr_sql_exec(&end.sql, "UNLOCK TABLES");
        dr_sql_exec(&end.sql, "SET SESSION wait_timeout = " DR_SQLDB_IDLE_S);
        dr_sql_exec(&end.sql, "DO RELEASE_LOCK('drover swap %s')", x->id->owner);
    }
    (void)admin_end(&end); /* a lost connection releases them too */
}

static bool is_plain(struct admin_script *x)
{
    if (json_array_size(admin_comment(x, x->id->name)) == 0 || admin_is_stamped(x)) {
        return false;
    }
    const char *parked = admin_stem(x, DR_PARKED_PLAIN);
    if (json_array_size(admin_comment(x, parked)) > 0) {
        x->sql.rc = dr_fail(x->sql.err, DR_CONFLICT,
                            "another table has taken the name %s; rename it", x->id->name);
    }
    return true;
}

enum dr_code dr_swap_is_plain(struct dr_store *s, const struct dr_shard_id *id, bool *out,
                              struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    dr_sql_keep_locks(&x.sql, true);
    take_turn(&x);
    *out = is_plain(&x);
    if (x.sql.is_pg && /* a failed swap has left its mirror */
        admin_text(&x, "SELECT to_regprocedure('" MIRROR "')::text", admin_stem(&x, ""))[0] !=
            '\0') {
        dr_sql_exec(&x.sql, "SET LOCAL lock_timeout = %u", id->lock_ms);
        dr_sql_exec(&x.sql, "LOCK TABLE \"%s\" IN ACCESS EXCLUSIVE MODE", id->table);
        dr_sql_exec(&x.sql, "DROP FUNCTION " MIRROR " CASCADE", admin_stem(&x, ""));
        dr_sql_keep_locks(&x.sql, false);
        dr_sql_end(&x.sql);
    }
    release(&x);
    return admin_end(&x);
}

static void check_turn(const struct exchange *e, struct admin_script *x)
{
    take_turn(x);
    if (is_plain(x) == e->swap->is_to_plain && dr_sql_ok(&x->sql)) {
        dr_sql_fail(&x->sql, DR_BUSY, "an earlier try has switched %s", x->id->table);
    }
}

static void drain(struct exchange *e)
{
    if (e->lock.sql.rc == DR_BUSY) {
        dr_wrap(e->lock.sql.err, "transactions that use %s did not end within %u ms",
                e->swap->id.table, e->swap->id.lock_ms);
    }
    if (dr_sql_ok(&e->lock.sql)) {
        e->lock.sql.rc = dr_fault_pass("fleet.swap.locked", e->lock.sql.err);
    }
    if (dr_sql_ok(&e->lock.sql)) {
        e->lock.sql.rc = e->swap->drain(e->swap->arg, e->lock.sql.err);
    }
    if (dr_sql_ok(&e->lock.sql)) {
        e->lock.sql.rc = dr_fault_pass("fleet.swap.drained", e->lock.sql.err);
    }
}

/* --- PostgreSQL --- */

/* A statement locks a view before its table, and so does this. LOCK TABLE on a view would also lock
 * every other table that it reads. */
static void lock_postgres(struct exchange *e)
{
    static const char views[] =
        "SELECT DISTINCT format('ALTER VIEW %s OWNER TO %s', v.oid::regclass, relowner::regrole) "
        "FROM pg_depend JOIN pg_rewrite r ON (r.tableoid, r.oid) = (classid, objid) JOIN pg_class "
        "v "
        "ON v.oid = ev_class AND relkind = 'v' WHERE refobjid = '\"{shard}\"'::regclass";
    struct admin_script *x = &e->lock;
    dr_sql_exec(&x->sql, "LOCK TABLE \"%s\" IN SHARE UPDATE EXCLUSIVE MODE",
                e->swap->is_to_plain ? e->coming : x->id->table);
    dr_sql_exec(&x->sql, "SET LOCAL idle_in_transaction_session_timeout = %u",
                SILENCE_MS + x->id->lock_ms);
    dr_sql_exec(&x->sql, "SET LOCAL lock_timeout = %u", x->id->lock_ms);
    if (e->leaving != nullptr) {
        admin_exec_all(x, admin_query(x, admin_fill(x, views)));
        dr_sql_exec(&x->sql, "LOCK TABLE \"%s\" IN ACCESS EXCLUSIVE MODE", x->id->table);
    }
}

/* Gives transactions whose snapshot is older than `xid` a moment to end. */
static void outwait_snapshots(struct admin_script *x, const char *xid)
{
    const dr_mono_ms until = dr_mono_now() + x->id->lock_ms;
    while (dr_mono_now() < until &&
           json_array_size(admin_list(x,
                                      "SELECT 1 FROM pg_stat_activity WHERE datname = "
                                      "current_database() AND backend_type = 'client backend' AND "
                                      "pid <> pg_backend_pid() AND "
                                      "age(backend_xmin) >= age('%s'::xid) LIMIT 1",
                                      xid)) > 0) {
        (void)dr_wait_ms(SNAPSHOT_PAUSE_MS, nullptr, nullptr);
    }
}

/* A statement may take its snapshot before it waits for the lock, as EXECUTE does. In the plain
 * table it would not see the drained rows. So the drain has a lock of its own, after which the
 * statements go on through the front, and a trigger keeps the plain table equal until the swap. */
static void drain_into_mirror(struct exchange *e)
{
    struct admin_script *x = &e->lock;
    check_turn(e, x);
    lock_postgres(e);
    drain(e);
    dr_sql_exec(&x->sql, "SET LOCAL drover.is_changing = on");
    admin_exec_all(x, admin_query(x, admin_fill(x, admin_replace(x, postgres_mirror_sql, "{new}",
                                                                 e->coming))));
    const char *xid = admin_text(x, "SELECT pg_current_xact_id()::xid::text");
    dr_sql_keep_locks(&x->sql, false);
    dr_sql_end(&x->sql);
    dr_fault_point("fleet.swap.mirrored");
    outwait_snapshots(x, xid);
    dr_sql_keep_locks(&x->sql, true);
}

static bool roles_can_use_front(struct exchange *e)
{
    struct admin_script *x = &e->free;
    dr_sql_begin(&x->sql);
    dr_sql_exec(&x->sql, "%s",
                admin_fill(x, admin_replace(x, postgres_try_roles_sql, "{new}", e->coming)));
    dr_sql_rollback(&x->sql);
    return dr_sql_ok(&x->sql);
}

static void swap_postgres(struct exchange *e)
{
    struct admin_script *x = &e->lock;
    const bool has_mirror = e->swap->has_front && e->swap->is_to_plain;
    const json_t *handover = nullptr;
    if (has_mirror) {
        drain_into_mirror(e);
    } else if (e->swap->has_front && !roles_can_use_front(e)) {
        return;
    }
    check_turn(e, x);
    lock_postgres(e);
    if (has_mirror) { /* without IF EXISTS: another try may have removed it */
        dr_sql_exec(&x->sql, "DROP FUNCTION " MIRROR " CASCADE", admin_stem(x, ""));
    } else {
        drain(e);
    }
    const json_t *carried = e->swap->is_undo ? admin_detach_all(x) : nullptr;
    if (e->swap->has_front) {
        const char *query = admin_replace(x, postgres_handover_sql, "{new}", e->coming);
        query = admin_replace(x, query, "{close}",
                              dr_sql_literal(&x->sql, admin_closing(x, x->id->table, nullptr)));
        handover = admin_query(x, admin_fill(x, admin_replace(x, query, "{old}", e->leaving)));
    }
    dr_sql_exec(&x->sql, "SET LOCAL lock_timeout = %d", LATE_LOCK_MS);
    dr_sql_exec(&x->sql, "SET LOCAL drover.is_changing = on");
    if (e->leaving != nullptr) {
        dr_sql_exec(&x->sql, "ALTER TABLE \"%s\" RENAME TO \"%s\"", x->id->table, e->leaving);
    }
    if (e->coming != nullptr) {
        dr_sql_exec(&x->sql, "ALTER TABLE \"%s\" RENAME TO \"%s\"", e->coming, x->id->table);
    }
    admin_exec_all(x, handover);
    admin_exec_all(x, e->swap->has_front ? carried : nullptr);
    if (e->swap->has_front && !e->swap->is_to_plain) {
        admin_enforce_policies(x, x->id->table);
    }
    if (e->swap->has_front) {
        dr_sql_exec(&x->sql, "%s", admin_closing(x, e->leaving, x->id->table));
    }
    if (!e->swap->has_front && e->swap->is_to_plain) {
        admin_exec_all(x, admin_query(x, admin_fill(x, postgres_numbers_sql)));
    }
    dr_fault_point("fleet.swap.renaming");
    dr_sql_keep_locks(&x->sql, false);
    dr_sql_end(&x->sql);
}

/* --- MariaDB --- */

/* While a lock request waits, MariaDB ends transactions that have read the table and then write to
 * it with a deadlock. So this first looks for a moment in which nobody uses the table. */
static void lock_mariadb(struct exchange *e)
{
    struct admin_script *x = &e->lock;
    const char *tables = admin_fill(
        x, e->swap->is_to_plain
               ? "\"{shard}\" WRITE"
               : "\"{shard}\" WRITE, \"{shard}\" AS drover_t READ, \"drover_log_{shard}\" WRITE, "
                 "\"drover_log_{shard}\" AS drover_l WRITE, drover_shards READ");
    const char *lock = dr_sql_format(&x->sql, "LOCK TABLES %s, \"%s\" WRITE", tables, e->leaving);
    uint32_t ms = x->id->lock_ms;
    dr_sql_exec(&x->sql, "CREATE TABLE \"%s\" (n INT PRIMARY KEY) COMMENT = '" SENTRY "'",
                e->leaving);
    dr_sql_exec(&x->sql, "SET SESSION wait_timeout = %u", (SILENCE_MS + ms) / 1000);
    if (e->swap->is_to_plain) { /* or Spider would lock the shards as well */
        dr_sql_exec(&x->sql, "SET SESSION spider_local_lock_table = 1");
    } else { /* the timer below must not end while the server parses triggers for the alias */
        (void)admin_query(x, admin_fill(x, "SELECT 1 FROM \"{shard}\" a, \"{shard}\" b LIMIT 0"));
    }
    const dr_mono_ms until = dr_mono_now() + ms;
    for (bool may_look = dr_sql_ok(&x->sql); may_look; may_look = dr_mono_now() < until) {
        dr_sql_exec(&x->sql, "%s NOWAIT", lock);
        if (!dr_sql_ignore_error(&x->sql, DR_BUSY)) {
            return;
        }
        (void)dr_wait_ms(1, nullptr, nullptr);
    }
    dr_sql_exec(&x->sql, "SET STATEMENT max_statement_time = %u.%03u FOR %s", ms / 1000, ms % 1000,
                lock);
}

/* A front starts counting from the counters of its shards. */
static void hand_over_counter(struct exchange *e)
{
    static const char before[] = " AUTO_INCREMENT=";
    const struct dr_swap *w = e->swap;
    const char *options =
        strstr(admin_text(&e->lock, "SHOW CREATE TABLE \"%s\"", w->id.table), "\n) ENGINE=");
    const char *digits = options == nullptr ? nullptr : strchr(options + strlen("\n) "), ' ');
    if (digits == nullptr || !dr_starts_with(digits, before)) {
        return;
    }
    digits += strlen(before);
    struct admin_script to =
        admin_begin(w->is_to_plain ? w->store : w->model, nullptr, e->lock.sql.err);
    dr_sql_exec(&to.sql, "ALTER TABLE \"%s\" WAIT %u AUTO_INCREMENT = %.*s",
                w->is_to_plain ? e->coming : w->model_name, (w->id.lock_ms + 999) / 1000,
                (int)strspn(digits, "0123456789"), digits);
    e->lock.sql.rc = admin_end(&to);
}

struct renaming {
    struct admin_script *script;
    const char *statement;
    atomic_bool is_over;
};

static void *rename_main(void *arg)
{
    struct renaming *r = arg;
    dr_sql_exec(&r->script->sql, "%s", r->statement);
    atomic_store(&r->is_over, true);
    return nullptr;
}

static void wait_for_rename(struct admin_script *x, const struct renaming *r,
                            const char *connection)
{
    while (
        dr_sql_ok(&x->sql) &&
        json_array_size(admin_list(x,
                                   "SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = %s AND "
                                   "STATE = 'Waiting for table metadata lock'",
                                   connection)) == 0) {
        if (atomic_load(&r->is_over)) {
            x->sql.rc = dr_fail(x->sql.err, DR_BUSY, "the rename did not wait for the lock");
        }
        (void)dr_wait_ms(1, nullptr, nullptr);
    }
}

/* The RENAME's result counts, whatever became of the lock. */
static void rename_mariadb(struct exchange *e)
{
    struct admin_script *x = &e->free;
    const char *name = x->id->table;
    const char *connection = admin_text(x, "SELECT CONNECTION_ID()");
    const char *second =
        e->coming == nullptr ? "" : dr_sql_format(&x->sql, ", \"%s\" TO \"%s\"", e->coming, name);
    const uint32_t wait_s = (2 * x->id->lock_ms + 999) / 1000;
    struct renaming r = {.script = x,
                         .statement =
                             dr_sql_format(&x->sql, "RENAME TABLE \"%s\" WAIT %u TO \"%s\"%s", name,
                                           wait_s, e->leaving, second)};
    pthread_t thread;
    if (!dr_sql_ok(&x->sql) || pthread_create(&thread, nullptr, rename_main, &r) != 0) {
        e->lock.sql.rc = dr_fail(e->lock.sql.err, DR_BUSY, "the rename could not be started");
        return;
    }
    wait_for_rename(&e->lock, &r, connection);
    dr_fault_point("fleet.swap.queued");
    dr_sql_exec(&e->lock.sql, "DROP TABLE \"%s\"", e->leaving);
    dr_fault_point("fleet.swap.renaming");
    release(&e->lock);
    (void)pthread_join(thread, nullptr);
    if (dr_sql_ok(&x->sql)) {
        e->lock.sql.rc = DR_OK;
    } else if (x->sql.rc == DR_EXISTS) { /* the sentry */
        x->sql.rc = DR_BUSY;
    }
}

static void swap_mariadb(struct exchange *e)
{
    dr_sql_keep_locks(&e->free.sql, true);
    check_turn(e, &e->free);
    if (!dr_sql_ok(&e->free.sql)) {
        return;
    }
    if (e->leaving == nullptr) {
        drain(e);
        e->free.sql.rc = e->lock.sql.rc;
        dr_sql_exec(&e->free.sql, "RENAME TABLE \"%s\" TO \"%s\"", e->coming, e->swap->id.table);
        return;
    }
    lock_mariadb(e);
    drain(e);
    hand_over_counter(e);
    if (dr_sql_ok(&e->lock.sql)) {
        rename_mariadb(e);
    }
}

enum dr_code dr_swap_run(const struct dr_swap *w, struct dr_err *err)
{
    struct dr_err free_err = {};
    struct exchange e = {.swap = w,
                         .lock = admin_begin(w->is_to_plain ? w->second : w->store, &w->id, err),
                         .free =
                             admin_begin(w->is_to_plain ? w->store : w->second, &w->id, &free_err)};
    const char *plain = admin_stem(&e.lock, DR_PARKED_PLAIN);
    const char *front = w->has_front ? admin_stem(&e.lock, DR_FRONT_SPARE) : nullptr;
    e.coming = w->is_to_plain ? plain : front;
    e.leaving = w->is_to_plain ? front : plain;
    dr_sql_keep_locks(&e.lock.sql, true);
    if (e.lock.sql.is_pg) {
        swap_postgres(&e);
    } else {
        swap_mariadb(&e);
    }
    release(&e.lock);
    release(&e.free);
    if (admin_end(&e.free) != DR_OK && dr_sql_ok(&e.lock.sql)) {
        dr_sql_fail(&e.lock.sql, e.free.sql.rc, "%s", free_err.msg);
    }
    return admin_end(&e.lock);
}

enum dr_code dr_swap_copy_grants(const struct dr_swap *w, struct dr_err *err)
{
    struct dr_shard_id shard = w->id;
    shard.name = w->model_name;
    struct admin_script model = admin_begin(w->model, &shard, err);
    const json_t *grants = admin_grants(&model);
    for (size_t i = 0; dr_sql_ok(&model.sql) && i < json_array_size(grants); i++) {
        struct admin_script x = admin_begin(w->store, &w->id, err);
        dr_sql_exec(&x.sql, "%s", admin_replace(&x, admin_at(grants, i), shard.name, w->id.table));
        if (dr_code_retry(admin_end(&x)) != DR_RETRY_NEVER) {
            model.sql.rc = x.sql.rc;
        }
    }
    return admin_end(&model);
}
