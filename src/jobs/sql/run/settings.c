/* SPDX-License-Identifier: Apache-2.0 */
/* What the settings of all databases share, and SQLite's PRAGMA. Planning thread.
 *
 * A setting is honoured, or passed over because it cannot change a row, or has the value that
 * drover uses anyway. Any other is refused. */
#include <string.h>

#include "jobs/sql/run/file_private.h"

#define PRAGMAS_WITHOUT_EFFECT                                                                     \
    "analysis_limit automatic_index busy_timeout cache_size cache_spill cell_size_check "          \
    "checkpoint_fullfsync count_changes defer_foreign_keys full_column_names fullfsync "           \
    "journal_mode journal_size_limit locking_mode mmap_size short_column_names shrink_memory "     \
    "soft_heap_limit synchronous temp_store threads trusted_schema wal_autocheckpoint "            \
    "wal_checkpoint"
#define PRAGMAS_THAT_READ                                                                          \
    "foreign_key_check foreign_key_list index_info index_list index_xinfo integrity_check "        \
    "quick_check table_info table_list table_xinfo"
#define PRAGMAS_THAT_ARE_OFF                                                                       \
    "case_sensitive_like ignore_check_constraints query_only read_uncommitted recursive_triggers " \
    "reverse_unordered_selects writable_schema legacy_alter_table"

enum dr_code run_refuse_setting(const char *name, struct dr_err *err)
{
    return dr_fail(err, DR_INPUT,
                   "drover cannot run statements with this value of %.60s, and another may change "
                   "their result; remove the line if they do not need it",
                   name);
}

enum dr_code run_read_encoding(struct run_file *f, const char *name, struct dr_err *err)
{
    const char *at = dr_json_get_string(f->run->request->json, "sql");
    while (*at != '\0' && (unsigned char)*at < 0x80) {
        at++;
    }
    if (*at == '\0' || dr_sql_is_word(name, "utf8 utf-8 utf8mb3 utf8mb4 unicode default")) {
        return run_pass_over(f, "drover reads and sends UTF-8");
    }
    return dr_fail(err, DR_INPUT,
                   "this line says that the text is in %.40s, but it is in UTF-8; remove the line "
                   "if its accented letters look right",
                   name);
}

static enum dr_code read_switch(struct run_file *f, const char *name, const char *value,
                                struct dr_err *err)
{
    const bool is_on = dr_sql_is_word(value, "on true yes 1");
    const bool is_off = dr_sql_is_word(value, "off false no 0");
    if (dr_sql_is_word(name, "foreign_keys") && (is_on || is_off)) {
        if (f->transaction.begun_at == 0) { /* otherwise SQLite ignores it */
            run_change_setting(f, "ignores_keys", is_off ? json_integer(f->entry->line) : NULL,
                               false);
        }
        return run_pass_over(f, "drover always respects foreign keys");
    }
    if (is_off && dr_sql_is_word(name, PRAGMAS_THAT_ARE_OFF)) {
        return run_pass_over(f, RUN_OWN_SETTING);
    }
    return run_refuse_setting(name, err);
}

enum dr_code run_read_pragma(struct run_file *f, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    const long at = dr_syntax_is(s, 2, ".") ? 3 : 1;
    const char *name = dr_syntax_name(s, at);
    const bool has_value = dr_syntax_is(s, at + 1, "= (");
    const long value = at + 2 + dr_syntax_is(s, at + 2, "- +");
    if (s->count != (has_value ? value + 1 + dr_syntax_is(s, at + 1, "(") : at + 1)) {
        return dr_fail(err, DR_INPUT, "expected PRAGMA name = value, and a semicolon");
    }
    if (dr_sql_is_word(name, "optimize incremental_vacuum")) {
        return run_read_maintenance(f, err);
    }
    if (dr_sql_is_word(name, PRAGMAS_WITHOUT_EFFECT)) {
        return run_pass_over(f, RUN_OWN_SETTING);
    }
    if (!has_value || dr_sql_is_word(name, PRAGMAS_THAT_READ)) {
        return run_read_query(f, err);
    }
    return read_switch(f, name, dr_syntax_name(s, value), err);
}
