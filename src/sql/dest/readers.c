/* SPDX-License-Identifier: Apache-2.0 */
/* MariaDB and MySQL: finds who could read a new history table, but not the purged one. A grant on a
 * whole database cannot be revoked for one table, so there is nothing like restrict.sql. Only
 * reads. Runs on the planning thread. */
#include <string.h>

#include "data/decision.h"
#include "sql/dest/dest_private.h"

/* The accounts and roles that may read the table ?.?, apart from this login, the administrators and
 * the server's own accounts. Fails without SELECT on the database mysql. */
static struct dr_sql_rows list_readers(struct dr_sql_script *x, const struct dr_dest_table *t)
{
    dr_sql_bind_text(x, t->schema);
    dr_sql_bind_text(x, t->schema);
    dr_sql_bind_text(x, t->table);
    return dr_sql_query(
        x, "SELECT account FROM (SELECT CONVERT(CONCAT(User, '@', Host) USING utf8mb4) AS account "
           "FROM (SELECT User, Host FROM mysql.user WHERE Select_priv = 'Y' AND Super_priv = 'N' "
           "UNION SELECT User, Host FROM mysql.db WHERE Select_priv = 'Y' AND ? LIKE Db "
           "UNION SELECT User, Host FROM mysql.tables_priv WHERE Db = ? AND Table_name = ? "
           "AND FIND_IN_SET('Select', Table_priv)) g WHERE User NOT LIKE 'mysql.%%') a "
           "WHERE BINARY account <> BINARY CURRENT_USER() ORDER BY 1");
}

static bool is_among(const char *account, const struct dr_sql_rows *accounts)
{
    for (size_t i = 0; i < accounts->count; i++) {
        if (strcmp(dr_sql_cell(accounts, i, 0), account) == 0) {
            return true;
        }
    }
    return false;
}

enum dr_code dest_check_readers(const struct dr_dest_survey *s, struct dr_sqldb *source,
                                struct dr_sqldb *db, struct dr_arena *a, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script at_dest = dr_sql_script(db, a, err);
    DR_AUTO(script) struct dr_sql_script at_source = dr_sql_script(source, a, err);
    const char *table = dr_arena_printf(a, "%s.%s", s->dest.schema, s->dest.table);
    const struct dr_sql_rows readers = list_readers(&at_dest, &s->dest);
    if (dr_sql_ignore_error(&at_dest, DR_DENIED)) {
        dr_require_decision(s->warnings, DR_LOSS_DATA_AT_RISK, "more-readers", table,
                            "whoever may read the database %s could read the moved rows, and this "
                            "login cannot see who that is; create %s yourself, or grant SELECT on "
                            "mysql.user, mysql.db and mysql.tables_priv",
                            s->dest.schema, table);
        return DR_OK;
    }
    DR_TRY(at_dest.rc);
    struct dr_sql_rows known = {};
    if (readers.count > 0 && at_source.dialect == DR_SQL_MARIADB) {
        known = list_readers(&at_source, &s->source);
        (void)dr_sql_ignore_error(&at_source, DR_DENIED);
    }
    for (size_t i = 0; dr_sql_ok(&at_source) && i < readers.count; i++) {
        const char *account = dr_sql_cell(&readers, i, 0);
        if (!is_among(account, &known)) {
            dr_require_decision(s->warnings, DR_LOSS_DATA_AT_RISK, "more-readers", table,
                                "%s could read the moved rows in %s, but is not known to read "
                                "%s.%s; choose another database, or create the table yourself",
                                account, table, s->source.schema, s->source.table);
            break;
        }
    }
    return at_source.rc;
}
