/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the marks of legal holds (store/legal_hold.h). Runs on the connection's thread.
 *
 * In PostgreSQL a mark is the comment of a domain that nothing uses. Every login can read it, and
 * unlike a new table it stops neither a subscriber nor the owner's pg_dump. Elsewhere it is a row
 * of one table in the held database. */
#include "base/words.h"
#include "sql/db/script.h"
#include "sql/legal/legal_private.h"

#define DOMAIN_PREFIX "drover_hold_"

static enum dr_code take_text(void *texts, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    return dr_json_add(texts, json_stringn_nocheck(v[0].len > 0 ? v[0].data : "", v[0].len), err);
}

enum dr_code dr_sql_legal_read_marks(struct dr_sqldb *db, json_t *texts, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    if (x.is_pg) {
        return dr_sql_each(&x, take_text, texts,
                           "SELECT description FROM pg_catalog.pg_type t JOIN "
                           "pg_catalog.pg_description ON (objoid, classoid) = (t.oid, t.tableoid) "
                           "WHERE typname ~ '^" DOMAIN_PREFIX "'");
    }
    const struct dr_sql_rows places =
        x.dialect == DR_SQL_MARIADB
            ? dr_sql_query(&x, "SELECT TABLE_SCHEMA FROM information_schema.TABLES WHERE "
                               "TABLE_NAME = '" DR_LEGAL_MARKS "'")
            : dr_sql_query(&x,
                           "SELECT 'main' FROM sqlite_master WHERE name = '" DR_LEGAL_MARKS "'");
    for (size_t i = 0; i < places.count; i++) {
        dr_sql_each(&x, take_text, texts, "SELECT mark FROM %s",
                    dr_sql_table_name(&x, dr_sql_cell(&places, i, 0), DR_LEGAL_MARKS));
    }
    return x.rc;
}

/* A login that a vault has issued for an hour could not be dropped while it owns the domain. */
static void hand_over(struct dr_sql_script *x, const char *schema, const char *domain)
{
    const struct dr_sql_rows owners = dr_sql_query(
        x,
        "SELECT relowner::regrole::text FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n "
        "ON n.oid = relnamespace WHERE nspname = %s AND relkind IN ('r', 'p') AND "
        "pg_catalog.pg_has_role(relowner, 'MEMBER') LIMIT 1",
        dr_sql_literal(x, dr_or_empty(schema)));
    if (owners.count > 0) {
        dr_sql_run(x, "ALTER DOMAIN %s OWNER TO %s", domain, dr_sql_cell(&owners, 0, 0));
        (void)dr_sql_ignore_error(x, DR_DENIED);
    }
}

static void write_domain(struct dr_sql_script *x, const struct dr_legal_mark *mark)
{
    const char *name =
        dr_sql_table_name(x, mark->database, dr_sql_format(x, DOMAIN_PREFIX "%s", mark->id));
    dr_sql_begin(x);
    dr_sql_run(x, "DROP DOMAIN IF EXISTS %s", name);
    if (mark->text != nullptr) {
        dr_sql_run(x, "CREATE DOMAIN %s AS boolean", name);
        dr_sql_run(x, "COMMENT ON DOMAIN %s IS %s", name, dr_sql_literal(x, mark->text));
    }
    dr_sql_end(x);
    if (mark->text != nullptr && x->rc == DR_OK) {
        hand_over(x, mark->database, name);
    }
}

static void write_row(struct dr_sql_script *x, const struct dr_legal_mark *mark)
{
    const bool is_mariadb = x->dialect == DR_SQL_MARIADB;
    const char *table = dr_sql_table_name(x, mark->database, DR_LEGAL_MARKS);
    if (mark->text == nullptr) {
        dr_sql_bind_text(x, mark->id);
        dr_sql_exec(x, "DELETE FROM %s WHERE id = ?", table);
        return;
    }
    dr_sql_run(x, "CREATE TABLE IF NOT EXISTS %s (id char(16) PRIMARY KEY, mark %s NOT NULL)%s",
               table, is_mariadb ? "longtext" : "text",
               is_mariadb ? " ENGINE=InnoDB CHARACTER SET utf8mb4" : "");
    /* An administrator may have made the table for a login that cannot. */
    (void)dr_sql_ignore_error(x, DR_DENIED);
    dr_sql_bind_text(x, mark->id);
    dr_sql_bind_text(x, mark->text);
    dr_sql_exec(x, "REPLACE INTO %s (id, mark) VALUES (?, ?)", table);
}

enum dr_code dr_sql_legal_write_mark(struct dr_sqldb *db, const struct dr_legal_mark *mark,
                                     struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    if (x.is_pg) {
        write_domain(&x, mark);
    } else {
        write_row(&x, mark);
    }
    return x.rc;
}
