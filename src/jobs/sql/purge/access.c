/* SPDX-License-Identifier: Apache-2.0 */
/* Implements jobs/sql/purge/access.h. Reads only, on the planning thread. */
#include "jobs/sql/purge/access.h"

#include "base/suggest.h"
#include "base/url.h"
#include "base/words.h"
#include "data/warning.h"
#include "jobs/sql/purge/kind.h"
#include "sql/db/probe.h"
#include "sql/db/sqldb.h"
#include "sql/table/table.h"

constexpr int TABLES_MAX = 20000;

static void list_tables(struct dr_sqldb *db, const char *schema, bool is_denied,
                        struct dr_candidates *names)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, nullptr);
    const bool is_file = x.dialect == DR_SQL_SQLITE;
    /* MariaDB denies access to a missing table unless the login has rights on its database. */
    if (is_denied && x.dialect != DR_SQL_MARIADB) {
        return;
    }
    const struct dr_sql_rows rows = dr_sql_query(
        &x, "%s ORDER BY 1, 2 LIMIT %d",
        is_file
            ? "SELECT '', name FROM sqlite_master WHERE type IN ('table', 'view') AND name NOT "
              "GLOB 'sqlite_*'"
            : "SELECT table_schema, table_name FROM information_schema.tables WHERE table_schema "
              "NOT IN ('pg_catalog', 'information_schema', 'mysql', 'performance_schema', 'sys')",
        TABLES_MAX);
    for (size_t i = 0; i < rows.count; i++) {
        const char *location = dr_sql_cell(&rows, i, 0), *name = dr_sql_cell(&rows, i, 1);
        dr_candidates_add(names, is_file || dr_is_same_text(location, schema)
                                     ? name
                                     : dr_sql_format(&x, "%s.%s", location, name));
    }
}

enum dr_code dr_sql_purge_suggest_tables(const struct dr_request *r, enum dr_code rc,
                                         struct dr_err *err)
{
    struct dr_candidates names = {.wanted = dr_sql_purge_of(r)->table};
    struct dr_sqldb *db = nullptr;
    struct dr_err cause = {};
    if ((rc != DR_NOT_FOUND && rc != DR_DENIED) || err == nullptr || names.wanted == nullptr ||
        dr_sql_purge_is_sharded(r) || dr_request_connect(r, &db, &cause) != DR_OK) {
        return rc;
    }
    list_tables(db, r->database, rc == DR_DENIED, &names);
    dr_sqldb_close(db);
    cause = *err;
    return names.has_wanted
               ? rc
               : dr_fail_from(err, rc, &cause, "%s%s", cause.msg, dr_candidates_text(&names));
}

static enum dr_code check_reader(const struct dr_request *r, struct dr_sqldb *db, bool *is_out,
                                 struct dr_err *err)
{
    const struct dr_sqldb_info *info = dr_sqldb_info(db);
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    *is_out = info->is_read_only;
    if (*is_out) {
        dr_warn(r->warnings, DR_WARN_NOT_CHECKED,
                "the database is read-only, so no change was tried; the real run needs %s",
                info->dialect == DR_SQL_SQLITE ? "to write the file and its folder"
                                               : "a writable primary");
    }
    if (*is_out || info->dialect == DR_SQL_SQLITE) {
        return DR_OK;
    }
    DR_TRY(
        dr_sql_table_read(db, r->database, dr_sql_purge_of(r)->table, DR_SQL_PRIVILEGES, &t, err));
    *is_out = !t->privileges.may_delete;
    if (*is_out && r->mask == nullptr && dr_sql_purge_of(r)->mode == DR_SQL_ROWS) {
        dr_warn(
            r->warnings, DR_WARN_NOT_CHECKED,
            "this login may not delete, so no change was tried; the real run needs DELETE%s on %s",
            r->irreversible ? "" : " and INSERT", r->target);
    }
    return DR_OK;
}

/* Any other read-only server may become writable, so the run waits for it. */
static enum dr_code refuse_reader_instance(struct dr_sqldb *db, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    if (x.dialect != DR_SQL_SQLITE && dr_sql_is_reader(&x)) {
        dr_sql_fail(&x, DR_REFUSED,
                    "the server is a read-only reader instance; use the cluster's writer endpoint");
    }
    return x.rc;
}

enum dr_code dr_sql_purge_check_reader(const struct dr_request *r, bool *is_reader_out,
                                       struct dr_err *err)
{
    struct dr_sqldb *db = nullptr;
    *is_reader_out = false;
    if ((!r->is_dry_run && dr_url_is_file(r->store_url)) || dr_sql_purge_is_sharded(r)) {
        return DR_OK;
    }
    DR_TRY(dr_request_connect(r, &db, err));
    const enum dr_code rc =
        r->is_dry_run ? check_reader(r, db, is_reader_out, err) : refuse_reader_instance(db, err);
    dr_sqldb_close(db);
    return rc;
}
