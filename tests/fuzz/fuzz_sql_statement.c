/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as the statement of `table exec`. PostgreSQL gets it unchanged, SQLite agrees on where
 * its quotes and comments end, and a comment does not change what the guards see. */
#include <sqlite3.h>

#include "fuzz/harness.h"
#include "shard_admin/front_private.h"
#include "sql/postgres/postgres_private.h"
#include "sql/text/sqlscan.h"

static void check_sent_unchanged(const char *statement)
{
    struct dr_str sql = {}, sent = {};
    uint32_t parameters = 0;
    dr_sql_scan_add(&sql, DR_SQL_POSTGRES, statement);
    postgres_rewrite(dr_str_text(&sql), &sent, &parameters);
    must_equal(dr_str_text(&sent), statement);
    must(parameters == 0);
    dr_str_fini(&sql);
    dr_str_fini(&sent);
}

static bool ends_with_semicolon(const char *sql)
{
    struct dr_sql_token t = {sql, 0};
    do {
        t = dr_sql_scan_after(DR_SQL_SQLITE, t);
    } while (t.len > 0 && strcmp(t.at, ";") != 0);
    return t.len > 0;
}

static unsigned ask_guards(enum dr_dialect dialect, const char *sql)
{
    const struct admin_script x = {.sql.dialect = dialect};
    return (admin_writes_key(&x, sql, "t", "id") ? 1U : 0) |
           (admin_replaces_table(&x, sql, true) ? 2U : 0) |
           (admin_altered_table(&x, sql, "t").len > 0 ? 4U : 0);
}

FUZZ_HARNESS(sql_statement, 4000)
{
    const char *ended = dr_arena_printf(in->arena, "%s\n;", in->text);
    const char *commented = dr_arena_printf(in->arena, "/* it's ` */ -- \"$$\n%s", in->text);
    const enum dr_dialect dialect = (enum dr_dialect)(fuzz_hash(in) % DR_SQL_DIALECTS);
    check_sent_unchanged(in->text);
    check_sent_unchanged(commented);
    must(ask_guards(dialect, in->text) == ask_guards(dialect, commented));
    const bool is_complete = sqlite3_complete(ended) != 0;
    /* The body of a trigger has semicolons of its own. */
    must(is_complete == ends_with_semicolon(ended) || strcasestr(ended, "trigger") != nullptr);
    return is_complete;
}
