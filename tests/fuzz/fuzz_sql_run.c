/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as the file of `sql run`. Each statement is refused, or gets a table and a condition. */
#include <string.h>

#include "fuzz/harness.h"
#include "jobs/sql/run/split.h"
#include "jobs/sql/run/statement.h"
#include "sql/table/table.h"

static bool accepts(void *arg, const char *from, const char *expression)
{
    return strlen(expression) % 2 == 1;
}

static bool rewrites(const struct dr_sql_run_reader *reader, const char *text)
{
    struct dr_sql_column key = {.name = "id", .quoted = "id"};
    const struct dr_sql_table t = {.dialect = reader->reading.dialect,
                                   .listed_name = "t",
                                   .column_count = 1,
                                   .column = &key,
                                   .key = {1, &(uint32_t){}}};
    struct dr_sql_run_statement s;
    bool is_accepted = dr_sql_run_read(reader, text, &s, nullptr) == DR_OK;
    for (size_t i = 0; is_accepted && i < s.part_count; i++) {
        s.part[i].described = &t;
    }
    for (size_t i = 0; is_accepted && i < 2 * s.part_count; i++) {
        DR_AUTO(sql_run_job) struct dr_sql_run_job job = {};
        const char *why_kept = i % 2 == 1 ? "a test" : nullptr;
        is_accepted = dr_sql_run_rewrite(&s, i / 2, why_kept, nullptr, &job, nullptr) == DR_OK;
        must(!is_accepted || (s.part[i / 2].table != nullptr && job.where != nullptr));
    }
    return is_accepted;
}

FUZZ_HARNESS(sql_run, 2000)
{
    const struct dr_sql_run_reader reader = {
        {.dialect = (enum dr_dialect)(fuzz_hash(in) % DR_SQL_DIALECTS)},
        in->arena,
        accepts,
        nullptr};
    const struct dr_sql_run_entries list = dr_sql_run_split(&reader.reading, in->text, in->arena);
    bool is_accepted = true;
    for (size_t i = 0; i < list.count; i++) {
        const struct dr_sql_run_entry *e = &list.at[i];
        must(e->text[0] != '\0' && (i == 0 || e->line >= e[-1].line));
        is_accepted &= !e->is_command && rewrites(&reader, e->text);
    }
    return is_accepted;
}
