/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as the file of `sql run`. Each statement is refused, or gets a table and a condition.
 * Splitting it again gives the same statement, as its child relies on. */
#include <string.h>

#include "fuzz/harness.h"
#include "jobs/sql/run/statement.h"

static bool accepts(void *arg, const char *from, const char *expression)
{
    return strlen(expression) % 2 == 1;
}

FUZZ_HARNESS(sql_run, 2000)
{
    const struct dr_sql_run_reader reader = {
        {.dialect = (enum dr_dialect)(fuzz_hash(in) % DR_SQL_DIALECTS)}, in->arena, accepts, NULL};
    DR_AUTO(json) json_t *list = json_array();
    bool is_accepted = dr_sql_run_split(&reader, in->text, list, NULL, NULL) == DR_OK;
    for (size_t i = 0; is_accepted && i < json_array_size(list); i++) {
        DR_AUTO(json) json_t *set = json_array(), *values = json_array(), *again = json_array();
        struct dr_sql_run_statement s = {.set = set, .values = values};
        const char *sql = dr_json_get_text(json_array_get(list, i), "sql");
        must(dr_sql_run_split(&reader, sql, again, NULL, NULL) == DR_OK);
        must_equal(dr_json_get_text(json_array_get(again, 0), "sql"), sql);
        is_accepted = dr_sql_run_parse(&reader, sql, &s, NULL) == DR_OK;
        must(!is_accepted || (s.table != NULL && s.where[0] != '\0'));
    }
    return is_accepted;
}
