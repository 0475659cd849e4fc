/* SPDX-License-Identifier: Apache-2.0 */
/* Runs queries that have optional parts. On the thread of the connection.
 *
 * A hosted server may lack, deny or break any function of monitoring, and its error does not say
 * reliably which one. So a refused query is tried with all its fallbacks, and then with each part
 * put back in turn. The session remembers the result for a minute. A server that refuses nothing
 * gets no further statement, but for one savepoint a minute inside PostgreSQL's transactions. */
#include "sql/db/probe.h"

#include <string.h>

#include "base/hash.h"
#include "base/words.h"
#include "sql/db/sqldb_memory_private.h"
#include "sql/db/sqldb_spare.h"
#include "sql/text/sqlscan.h"

constexpr int64_t REMEMBERED_MS = 60000;
constexpr int PARTS_MAX = 16;
enum { ALL_PARTS = (1 << PARTS_MAX) - 1, WHOLE_QUERY = 1 << PARTS_MAX };

static const char part_mark[] = "/*probe*/", else_mark[] = "/*else ",
                  whole_mark[] = "/*probe all*/";

struct probe {
    struct dr_sqldb *db;
    struct dr_sqldb_call call;
    bool is_prepared, needs_savepoint, has_rows;
    bool is_optional; /* this and part_count are set by expand() */
    unsigned part_count;
};

bool dr_sql_is_unavailable(enum dr_code rc)
{
    return rc == DR_DENIED || rc == DR_NOT_FOUND || rc == DR_UNSUPPORTED || rc == DR_INPUT ||
           rc == DR_IO || rc == DR_CONFLICT;
}

/* A refused login is DR_DENIED too, and the caller's function for rows may return any code. */
static bool is_refused(const struct probe *p, enum dr_code rc)
{
    return dr_sql_is_unavailable(rc) && !p->has_rows && dr_sqldb_is_alive(p->db) &&
           (p->part_count > 0 || p->is_optional);
}

/* Each bit of `omitted` replaces one part by its fallback. */
static void expand(struct probe *p, unsigned omitted, struct dr_str *out)
{
    const char *copied = p->call.sql, *part = nullptr;
    p->part_count = 0;
    for (const char *at = copied, *end; *at != '\0' && p->part_count < PARTS_MAX; at = end) {
        end = at + dr_sql_scan_bytes(dr_sqldb_info(p->db)->dialect, at);
        p->is_optional |= dr_starts_with(at, whole_mark);
        if (dr_starts_with(at, part_mark)) {
            part = at;
        } else if (part != nullptr && dr_starts_with(at, else_mark)) {
            const char *fallback = at + strlen(else_mark);
            if ((omitted & 1U << p->part_count++) != 0) {
                dr_str_addf(out, "%.*s%.*s", (int)(part - copied), copied,
                            (int)(end - strlen("*/") - fallback), fallback);
                copied = end;
            }
            part = nullptr;
        }
    }
    dr_str_add(out, copied);
}

static enum dr_code pass_row(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct probe *p = arg;
    if (p == nullptr) { /* a trial */
        return DR_OK;
    }
    p->has_rows = true;
    return p->call.row(p->call.arg, v, count, err);
}

static enum dr_code attempt(struct probe *p, unsigned omitted, bool is_trial, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sql = {};
    if (omitted == WHOLE_QUERY) {
        return dr_fail(err, DR_UNSUPPORTED, "the server refuses this query");
    }
    expand(p, omitted, &sql);
    if (p->needs_savepoint) {
        DR_TRY(dr_sqldb_exec(p->db, "SAVEPOINT drover_probe", nullptr, 0, nullptr, err));
    }
    const enum dr_code rc =
        p->is_prepared && !is_trial
            ? sqldb_send_prepared(p->db, sql.data, pass_row, p, err)
            : sqldb_send_query(p->db, sql.data, p->call.param, p->call.param_count, pass_row,
                               is_trial ? nullptr : p, err);
    if (p->needs_savepoint && is_refused(p, rc)) {
        DR_TRY(dr_sqldb_exec(p->db, "ROLLBACK TO drover_probe", nullptr, 0, nullptr, err));
    }
    if (p->needs_savepoint && (rc == DR_OK || is_refused(p, rc))) {
        DR_TRY(dr_sqldb_exec(p->db, "RELEASE drover_probe", nullptr, 0, nullptr, err));
    }
    return rc;
}

/* `rc` is how the query was refused. The last part returns first, because a FROM clause may decide
 * whether the parts before it are evaluated. */
static enum dr_code find_omitted(struct probe *p, enum dr_code rc, unsigned *out,
                                 struct dr_err *err)
{
    if (p->part_count > 0) {
        rc = attempt(p, ALL_PARTS, true, err);
    }
    *out = rc == DR_OK ? ALL_PARTS : WHOLE_QUERY;
    if (rc != DR_OK) {
        return p->is_optional && is_refused(p, rc) ? DR_OK : rc;
    }
    for (unsigned bit = 1U << p->part_count >> 1; bit > 0; bit >>= 1) {
        rc = attempt(p, *out & ~bit, true, err);
        if (rc == DR_OK) {
            *out &= ~bit;
        } else if (!is_refused(p, rc)) {
            return rc;
        }
    }
    return DR_OK;
}

/* The query's entry, or else the oldest. */
static struct sqldb_probed *find_entry(struct sqldb_probed *all, uint64_t hash)
{
    struct sqldb_probed *oldest = all;
    for (struct sqldb_probed *e = all; e < all + SQLDB_PROBED_MAX; e++) {
        if (e->hash == hash) {
            return e;
        }
        oldest = e->until < oldest->until ? e : oldest;
    }
    return oldest;
}

static enum dr_code run_probe(struct probe *p, struct dr_err *err)
{
    const uint64_t hash = dr_fnv1a(DR_FNV_START, p->call.sql, strlen(p->call.sql));
    struct sqldb_probed *entry = find_entry(sqldb_session(p->db)->probed, hash);
    const bool is_known =
        entry->hash == hash && dr_mono_now() < entry->until && dr_sqldb_is_alive(p->db);
    const bool can_abort =
        dr_sqldb_info(p->db)->dialect == DR_SQL_POSTGRES && !sqldb_is_idle(p->db);
    unsigned omitted = is_known ? entry->omitted : 0;
    p->needs_savepoint = can_abort && !is_known;
    enum dr_code rc = attempt(p, omitted, false, err);
    if (is_refused(p, rc)) {
        entry->until = 0;
        if (can_abort && is_known) {
            return dr_fail(err, DR_BUSY, "the server now refuses a query that it has answered");
        }
        DR_TRY(find_omitted(p, rc, &omitted, err));
        dr_err_clear(err);
        rc = attempt(p, omitted, false, err);
    } else if (is_known || rc != DR_OK) {
        return rc;
    }
    *entry = (struct sqldb_probed){hash, dr_mono_now() + REMEMBERED_MS, omitted};
    return rc;
}

enum dr_code dr_sqldb_query(struct dr_sqldb *db, const char *sql, const struct dr_value *param,
                            uint32_t param_count, dr_sqldb_row_fn row, void *arg,
                            struct dr_err *err)
{
    struct probe p = {
        .db = db,
        .call = {.sql = sql, .param = param, .param_count = param_count, .row = row, .arg = arg}};
    return strstr(sql, "/*probe") != nullptr
               ? run_probe(&p, err)
               : sqldb_send_query(db, sql, param, param_count, row, arg, err);
}

enum dr_code sqldb_query_prepared(struct dr_sqldb *db, const char *sql, dr_sqldb_row_fn row,
                                  void *arg, struct dr_err *err)
{
    struct probe p = {.db = db, .call = {.sql = sql, .row = row, .arg = arg}, .is_prepared = true};
    return strstr(sql, "/*probe") != nullptr ? run_probe(&p, err)
                                             : sqldb_send_prepared(db, sql, row, arg, err);
}

bool dr_sql_probe(struct dr_sql_script *x, const char *sql, struct dr_sql_rows *rows_out)
{
    const bool was_ok = dr_sql_ok(x);
    *rows_out = dr_sql_query(x, "%s %s", sql, whole_mark);
    const bool is_answered = dr_sql_ok(x);
    if (was_ok && !is_answered && dr_sqldb_is_alive(x->db)) {
        dr_sql_ignore_error(x, DR_UNSUPPORTED);
    }
    return is_answered;
}

bool dr_sql_is_aurora(struct dr_sql_script *x)
{
    struct dr_sql_rows rows;
    const char *sql = x->is_pg ? "SELECT 1 WHERE to_regproc('aurora_version') IS NOT NULL"
                               : "SELECT @@aurora_version";
    return (x->is_pg || x->info->is_mysql) && dr_sql_probe(x, sql, &rows) && rows.count > 0;
}

bool dr_sql_is_reader(struct dr_sql_script *x)
{
    const char *sql =
        x->is_pg ? "SELECT /*probe*/pg_is_in_recovery()/*else true*/" : "SELECT @@innodb_read_only";
    return x->info->is_read_only && (!x->is_pg || dr_sql_is_aurora(x)) &&
           dr_sql_number(x, "%s", sql) != 0;
}
