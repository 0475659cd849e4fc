/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as the file of `sql run`. Each statement is refused, or gets a table and a condition. */
#include <string.h>

#include "fuzz/harness.h"
#include "jobs/sql/run/split.h"
#include "jobs/sql/run/statement.h"

static bool accepts(void *arg, const char *from, const char *expression)
{
    return strlen(expression) % 2 == 1;
}

FUZZ_HARNESS(sql_run, 2000)
{
    const struct dr_sql_run_reader reader = {
        {.dialect = (enum dr_dialect)(fuzz_hash(in) % DR_SQL_DIALECTS)}, in->arena, accepts, NULL};
    const struct dr_sql_run_entries list = dr_sql_run_split(&reader.reading, in->text, in->arena);
    bool is_accepted = true;
    for (size_t i = 0; i < list.count; i++) {
        const struct dr_sql_run_entry *e = &list.at[i];
        DR_AUTO(json) json_t *set = json_array(), *values = json_array();
        struct dr_sql_run_statement s = {.set = set, .values = values};
        must(e->text[0] != '\0' && (i == 0 || e->line >= e[-1].line));
        if (e->is_command || dr_sql_run_parse(&reader, e->text, &s, NULL) != DR_OK) {
            is_accepted = false;
            continue;
        }
        must(s.table != NULL && s.where[0] != '\0');
    }
    return is_accepted;
}
