/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Which statements keep every stored value. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sql/text/harmless.h"

static void expect_all(const char *const *statements, bool keeps)
{
    for (; *statements != nullptr; statements++) {
        if (dr_sql_keeps_values(*statements) != keeps) {
            fail_msg("misjudged: %s", *statements);
        }
    }
}

static void additions_and_indexes_keep_values(void **state)
{
    (void)state;
    static const char *const statements[] = {
        "ALTER TABLE {shard} ADD COLUMN age INT DEFAULT 7",
        "alter table {shard} add type text, add column engine text;",
        "ALTER TABLE {shard} ADD note TEXT DEFAULT 'DROP it' /* TRUNCATE */",
        "ALTER TABLE {shard} RENAME COLUMN kind TO type",
        "ALTER TABLE {shard} ALTER COLUMN type SET DEFAULT 1",
        "ALTER TABLE {shard} ALTER age DROP NOT NULL, DROP CONSTRAINT c, DROP INDEX i",
        "ALTER TABLE {shard} ADD INDEX by_type (type)",
        "ALTER TABLE {shard} ENABLE ROW LEVEL SECURITY",
        "CREATE INDEX {shard}_tags ON {shard} USING gin (tags)",
        "DROP INDEX {shard}_tags",
        "CREATE UNIQUE INDEX {shard}_mail ON {shard} (mail)",
        "ALTER TABLE {shard} ALTER age DROP DEFAULT, DROP PRIMARY KEY",
        "GRANT SELECT, DELETE ON {shard} TO app",
        nullptr};
    expect_all(statements, true);
}

static void whatever_drops_or_rewrites_does_not(void **state)
{
    (void)state;
    static const char *const statements[] = {
        "ALTER TABLE {shard} DROP COLUMN age",
        "ALTER TABLE {shard} /* it's */ drop age",
        "ALTER TABLE {shard} DROP IF EXISTS age",
        "ALTER TABLE {shard} ADD a INT, DROP \"index\"",
        "ALTER TABLE {shard} ALTER COLUMN price TYPE int",
        "ALTER TABLE {shard} ALTER price SET DATA TYPE int",
        "ALTER TABLE {shard} MODIFY name VARCHAR(3)",
        "ALTER TABLE {shard} CHANGE name name VARCHAR(3)",
        "ALTER TABLE {shard} CONVERT TO CHARACTER SET latin1",
        "ALTER IGNORE TABLE {shard} ADD UNIQUE (name)",
        "ALTER TABLE {shard} TRUNCATE PARTITION p1",
        "CREATE OR REPLACE TABLE {shard} (id INT)",
        "CREATE INDEX i ON {shard} (a); DELETE FROM {shard}",
        "DROP TABLE {shard}",
        "ALTER TABLE {shard} DROP policy",
        "ALTER TABLE {shard} DROP key CASCADE",
        "ALTER TABLE {shard} DROP index, ADD a INT",
        "ALTER TABLE {shard} ALTER total SET EXPRESSION AS (1)",
        "CREATE OR REPLACE DATABASE shop /* {shard} */",
        "CREATE TABLE x AS WITH d AS (DELETE FROM {shard} RETURNING *) SELECT * FROM d",
        "UPDATE {shard} SET n = n + 1",
        "WITH gone AS (DELETE FROM {shard} RETURNING id) SELECT 1",
        "TRUNCATE {shard}",
        nullptr};
    expect_all(statements, false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(additions_and_indexes_keep_values),
        cmocka_unit_test(whatever_drops_or_rewrites_does_not),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
