/* SPDX-License-Identifier: Apache-2.0 */
/* Runs SQLite's UPDATE on a copy of its table, to learn its new values. Planning thread.
 *
 * In SQLite a subquery of SET sees the rows that the statement has changed before, and scripts rely
 * on that: one UPDATE gives a whole tree its depths. No query can compute such values. The copy is
 * a temporary table of the same name, so it takes the table's place, and locks nothing.
 *
 * The cost is the size of the table and its indexes in $TMPDIR, while the plan is made. */
#include <string.h>

#include "base/words.h"
#include "sql/select/kept.h"
#include "sql/select/select_private.h"

/* SQLite stores each definition in this form, without a schema. */
static void create_copy(struct dr_sql_script *x, const struct dr_sql_table *t)
{
    static const char *const starts[] = {"CREATE TABLE ", "CREATE INDEX ", "CREATE UNIQUE INDEX "};
    dr_sql_bind_text(x, t->listed_name);
    const struct dr_sql_rows rows =
        dr_sql_query(x, "SELECT sql FROM main.sqlite_master WHERE tbl_name = ? AND type IN "
                        "('table', 'index') AND sql IS NOT NULL ORDER BY type DESC");
    for (size_t i = 0; i < rows.count; i++) {
        const char *sql = dr_sql_cell(&rows, i, 0);
        for (size_t k = 0; k < sizeof starts / sizeof starts[0]; k++) {
            if (dr_starts_with(sql, starts[k])) {
                dr_sql_run(x, "%stemp.%s", starts[k], sql + strlen(starts[k]));
            }
        }
    }
}

static void fill_copy(struct dr_sql_script *x, const struct dr_sql_table *t)
{
    const char *columns = "";
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (!t->column[i].is_generated) {
            columns = dr_sql_format(x, "%s, %s", columns, t->column[i].quoted);
        }
    }
    dr_sql_run(x, "INSERT INTO temp.%s (%s) SELECT %s FROM %s", dr_sql_name(x, t->listed_name),
               columns + 1, columns + 1, t->quoted);
}

enum dr_code selection_replay(struct dr_sqldb *db, const struct dr_sql_table *t, const char *with,
                              const char *update, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    const char *name = dr_sql_name(&x, t->listed_name);
    dr_sql_command(&x, "SAVEPOINT drover_replay");
    create_copy(&x, t);
    fill_copy(&x, t);
    dr_sql_run(&x, "%s UPDATE temp.%s %s", with, name, update);
    dr_sql_command(&x, "PRAGMA legacy_alter_table = ON"); /* or a broken view would be an error */
    dr_sql_run(&x, "ALTER TABLE temp.%s RENAME TO " DR_SQL_KEPT_COPY, name);
    dr_sql_finally(&x, "PRAGMA legacy_alter_table = OFF");
    return x.rc;
}

void selection_replay_end(struct dr_sqldb *db)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, nullptr);
    dr_sql_finally(&x, "ROLLBACK TO drover_replay");
    dr_sql_finally(&x, "RELEASE drover_replay");
}
