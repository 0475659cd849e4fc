/* SPDX-License-Identifier: Apache-2.0 */
/* Rebuilds a table with pg_repack, one partition at a time. On the thread of the connection.
 *
 * pg_repack exits 0 when it skips a table, so success is read from the table's new file. It leaves
 * a trigger and work tables when it is killed or cannot get a lock. Its advisory lock tells those
 * from the ones of a pg_repack that is still running. */
#include <stdio.h>
#include <string.h>
#include <text/sql/reclaim/postgres_heaps.sql.h>

#include "sql/reclaim/reclaim_private.h"

enum {
    OID,
    NAME,
    BYTES,
    TABLE_BYTES,
    HEAP_BYTES,
    FILE_NODE,
    IS_OWNED,
    OBSTACLE,
    WIDTH,
    FILL,
    PATH
};
constexpr int SAMPLE_BYTES = 32 << 20;
constexpr int ROW_HEAD_BYTES = 32;
constexpr int PADDED_PERCENT = 110;
constexpr size_t NAME_BYTES = 32;

#define REPACK_LOCK "(16185446, (%s - 2147483648)::int)"

static struct dr_sql_rows list_heaps(struct dr_sql_script *x, const struct dr_reclaim *r)
{
    dr_sql_bind_text(x, r->schema);
    dr_sql_bind_text(x, r->table);
    return dr_sql_query(x, "%s", postgres_heaps_sql);
}

/* An address cannot tell, because of tunnels and containers. */
static bool is_on_this_host(struct dr_sql_script *x)
{
    char name[NAME_BYTES] = "";
    const long long pid = dr_sql_number(x, "SELECT pg_catalog.pg_backend_pid()");
    FILE *file = fopen(dr_sql_format(x, "/proc/%lld/comm", pid), "re");
    if (file == nullptr) {
        return false;
    }
    const bool is_here =
        fgets(name, sizeof name, file) != nullptr && strcmp(name, "postgres\n") == 0;
    (void)fclose(file);
    return is_here;
}

static const char *find_missing_tool(struct dr_sql_script *x, const struct dr_reclaim *r)
{
    const char *wanted = dr_sql_string(x, "SELECT 'pg_repack ' || extversion FROM "
                                          "pg_catalog.pg_extension WHERE extname = 'pg_repack'");
    if (wanted == nullptr) {
        return "pg_repack in this database: CREATE EXTENSION pg_repack";
    }
    if (x->info->is_pooled) {
        return "a connection without a pooler, for pg_repack";
    }
    const char *found =
        reclaim_run_pg_repack(x, r, (const char *[]){"pg_repack", "--version", nullptr});
    return strcmp(found, wanted) == 0 ? nullptr
                                      : dr_sql_format(x, "the program %s on drover's PATH", wanted);
}

static void check_table(struct dr_sql_script *x, const struct dr_reclaim *r,
                        struct dr_reclaim_check *out)
{
    const struct dr_sql_rows heaps = list_heaps(x, r);
    const bool is_here = is_on_this_host(x);
    /* Hosted services let their administrators' role use it. */
    static const char may_use[] =
        "SELECT current_setting('is_superuser') = 'on' OR string_to_array(extversion, '.') >="
        " '{1,5,2}' OR EXISTS (SELECT FROM pg_catalog.pg_roles r WHERE rolname IN ('rds_superuser',"
        " 'cloudsqlsuperuser', 'azure_pg_admin') AND pg_has_role(r.oid, 'MEMBER'))"
        " FROM pg_catalog.pg_extension WHERE extname = 'pg_repack'";
    bool may = dr_sql_number(x, "%s", may_use) != 0;
    out->obstacle = heaps.count == 0 ? "its rows are not stored on this server" : nullptr;
    for (size_t i = 0; i < heaps.count; i++) {
        const struct dr_sql_cell *heap = heaps.at[i];
        const uint64_t room = reclaim_room_at(is_here ? heap[PATH].text : nullptr);
        may = may && heap[IS_OWNED].number != 0;
        out->obstacle = out->obstacle != nullptr ? out->obstacle : heap[OBSTACLE].text;
        out->bytes += (uint64_t)heap[BYTES].number;
        out->room_bytes = room < out->room_bytes ? room : out->room_bytes;
    }
    out->method = "pg_repack, which locks each table briefly at its start and end";
    out->tool = find_missing_tool(x, r);
    out->privilege = may ? nullptr : "a superuser, or since pg_repack 1.5.2 the table's owner";
    out->copies = 2; /* the new table and its WAL */
}

/* From a sample of pages, so what earlier nights have freed counts too. */
static uint64_t estimate_gain(struct dr_sql_script *x, const struct dr_sql_cell *heap)
{
    const double share =
        heap[HEAP_BYTES].number > SAMPLE_BYTES ? SAMPLE_BYTES / (double)heap[HEAP_BYTES].number : 1;
    const uint64_t sampled =
        dr_sql_count(x, "SELECT sum(%d::bigint%s) FROM ONLY %s TABLESAMPLE SYSTEM (%.8f)",
                     ROW_HEAD_BYTES, heap[WIDTH].text, heap[NAME].text, 100 * share);
    const double needed = (double)sampled / share * PADDED_PERCENT / (double)heap[FILL].number;
    const double has = (double)heap[TABLE_BYTES].number;
    return needed < has ? (uint64_t)((double)heap[BYTES].number * (1 - needed / has)) : 0;
}

/* This lock blocks no reader or writer, and autovacuum gives way to it after deadlock_timeout. */
static void begin_without_autovacuum(struct dr_sql_script *x, const struct dr_sql_cell *heap)
{
    dr_sql_begin(x);
    dr_sql_command(x, "SET LOCAL lock_timeout = '3s'");
    dr_sql_exec(x, "LOCK TABLE ONLY %s IN SHARE UPDATE EXCLUSIVE MODE", heap[NAME].text);
}

static void drop_leftovers(struct dr_sql_script *x, const struct dr_sql_cell *heap)
{
    const char *oid = heap[OID].text;
    if (dr_sql_number(x,
                      "SELECT count(*) FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n "
                      "ON relnamespace = n.oid WHERE nspname = 'repack' AND relname IN ('pk_%s', "
                      "'log_%s', 'table_%s')",
                      oid, oid, oid) == 0) {
        return;
    }
    begin_without_autovacuum(x, heap);
    dr_sql_exec(x, "DO $$BEGIN PERFORM pg_catalog.pg_advisory_xact_lock" REPACK_LOCK "; END$$",
                oid);
    dr_sql_command(x, "SET LOCAL lock_timeout = '1s'");
    dr_sql_exec(x, "DROP TRIGGER IF EXISTS repack_trigger ON %s", heap[NAME].text);
    dr_sql_exec(x, "DROP TABLE IF EXISTS repack.log_%s, repack.table_%s", oid, oid);
    dr_sql_exec(x, "DROP TYPE IF EXISTS repack.pk_%s", oid);
    dr_sql_end(x);
}

static void clean_up(struct dr_sql_script *x, const struct dr_reclaim *r)
{
    const struct dr_sql_rows heaps = list_heaps(x, r);
    for (size_t i = 0; i < heaps.count; i++) {
        drop_leftovers(x, heaps.at[i]);
    }
}

/* Returns the new size. */
static uint64_t repack(struct dr_sql_script *x, const struct dr_reclaim *r,
                       const struct dr_sql_cell *heap)
{
    const char *const argument[] = {"pg_repack",     "--no-kill-backend",    "--wait-timeout=2",
                                    "--no-password", "--no-superuser-check", "--elevel=WARNING",
                                    "--table",       heap[NAME].text,        nullptr};
    begin_without_autovacuum(x, heap);
    dr_sql_end(x);
    const char *message_text = reclaim_run_pg_repack(x, r, argument);
    DR_AUTO(script) struct dr_sql_script after = dr_sql_script(x->db, nullptr, nullptr);
    drop_leftovers(&after, heap); /* if this fails, the step's clean-up is still on record */
    if (dr_sql_number(x, "SELECT pg_catalog.pg_relation_filenode(%s::oid)::bigint",
                      heap[OID].text) == heap[FILE_NODE].number) {
        dr_sql_fail(x, DR_BUSY, "pg_repack gave up: %s", message_text);
    }
    return dr_sql_count(x, "SELECT pg_catalog.pg_total_relation_size(%s::oid)", heap[OID].text);
}

static void run_on_table(struct dr_sql_script *x, const struct dr_reclaim *r,
                         const struct dr_reclaim_check *check, struct dr_reclaim_result *out)
{
    const struct dr_sql_rows heaps = list_heaps(x, r);
    for (size_t i = 0; i < heaps.count && dr_sql_ok(x); i++) {
        const struct dr_sql_cell *heap = heaps.at[i];
        const uint64_t bytes = (uint64_t)heap[BYTES].number;
        while (dr_sql_number(x, "SELECT pg_catalog.pg_try_advisory_xact_lock" REPACK_LOCK,
                             heap[OID].text) == 0 &&
               reclaim_wait(x, r)) {
        }
        drop_leftovers(x, heap);
        if (dr_reclaim_is_worthwhile(bytes, bytes) &&
            reclaim_is_due(x, check, estimate_gain(x, heap), bytes)) {
            const uint64_t new_bytes = repack(x, r, heap);
            out->is_rebuilt = out->is_rebuilt || dr_sql_ok(x);
            out->after_bytes += dr_sql_ok(x) ? new_bytes - bytes : 0;
        }
    }
}

const struct reclaim_means reclaim_postgres = {check_table, run_on_table, clean_up};
