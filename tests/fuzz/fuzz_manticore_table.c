/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as Manticore's SHOW CREATE TABLE. Its parts make a definition that reads the same, and
 * one more column makes it another table. */
#include "adapters/manticore/manticore_private.h"
#include "fuzz/harness.h"

static struct dr_manticore_table
rebuild(const struct fuzz_input *in, const struct dr_manticore_table *t, const char *first_column)
{
    struct dr_manticore_table again;
    struct dr_err err = {};
    const char *text = dr_arena_printf(in->arena, "CREATE TABLE %s (%s%s) %s", t->name,
                                       first_column, t->columns, t->options);
    must_succeed(dr_manticore_table_parse(text, in->arena, &again, &err), &err);
    return again;
}

FUZZ_HARNESS(manticore_table, 3000)
{
    struct dr_manticore_table t;
    struct dr_err err = {};
    if (!is_ok(dr_manticore_table_parse(in->text, in->arena, &t, &err), &err)) {
        return false;
    }
    const struct dr_manticore_table again = rebuild(in, &t, "");
    const struct dr_manticore_table wider = rebuild(in, &t, "one_more float, ");
    must_equal(again.name, t.name);
    must_equal(again.columns, t.columns);
    must_equal(again.options, t.options);
    must(again.is_wrapper == t.is_wrapper && again.part_count == t.part_count);
    must(manticore_tables_equal(&t, &again) == manticore_tables_equal(&t, &t));
    must(!manticore_tables_equal(&t, &wider) || strcasestr(t.columns, "one_more") != nullptr);
    return true;
}
