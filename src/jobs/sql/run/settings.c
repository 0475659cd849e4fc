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

static bool is_ascii(const char *text)
{
    for (const char *at = text; *at != '\0'; at++) {
        if ((unsigned char)*at >= 0x80) {
            return false;
        }
    }
    return true;
}

enum dr_code run_check_encoding(const struct run_file *f, const char *name, struct dr_err *err)
{
    const char *whole_file = dr_json_get_string(f->run->request->json, "sql");
    const bool names_utf8 = dr_sql_is_word(name, "utf8 utf-8 utf8mb3 utf8mb4 unicode default");
    if (names_utf8 || is_ascii(whole_file)) {
        return DR_OK;
    }
    return dr_fail(err, DR_INPUT,
                   "this line says that the text is in %.40s, but it is in UTF-8; remove the line "
                   "if its accented letters look right",
                   name);
}

enum dr_code run_read_encoding(struct run_file *f, const char *name, struct dr_err *err)
{
    DR_TRY(run_check_encoding(f, name, err));
    return run_pass_over(f, "drover reads and sends UTF-8");
}

/* For a PRAGMA that turns something on or off. foreign_keys sets or removes "ignores_keys" in the
 * file's settings. Any other must turn off what is off anyway. */
static enum dr_code read_switch(struct run_file *f, const char *name, const char *value,
                                struct dr_err *err)
{
    const bool is_on = dr_sql_is_word(value, "on true yes 1");
    const bool is_off = dr_sql_is_word(value, "off false no 0");
    if (dr_sql_is_word(name, "foreign_keys") && (is_on || is_off)) {
        if (f->transaction.begun_at == 0) { /* otherwise SQLite ignores it */
            json_t *line = is_off ? json_integer(f->entry->line) : nullptr;
            run_change_setting(f, "ignores_keys", line, false);
        }
        return run_pass_over(f, "drover always respects foreign keys");
    }
    if (is_off && dr_sql_is_word(name, PRAGMAS_THAT_ARE_OFF)) {
        return run_pass_over(f, RUN_OWN_SETTING);
    }
    return run_refuse_setting(name, err);
}

struct pragma {
    const char *name;
    const char *value; /* without its sign; NULL if there is none */
};

/* Reads PRAGMA [SCHEMA.]NAME, which "= VALUE" or "(VALUE)" may follow. False for anything else. */
static bool parse_pragma(const struct dr_syntax *s, struct pragma *out)
{
    long i = dr_syntax_is(s, 2, ".") ? 3 : 1;
    *out = (struct pragma){.name = dr_syntax_name(s, i)};
    i++;
    if (!dr_syntax_is(s, i, "= (")) {
        return i == s->count;
    }
    const bool has_parentheses = dr_syntax_is(s, i, "(");
    i++;
    if (dr_syntax_is(s, i, "- +")) {
        i++;
    }
    out->value = dr_syntax_name(s, i);
    i++;
    if (has_parentheses) {
        i++;
    }
    return i == s->count;
}

enum dr_code run_read_pragma(struct run_file *f, struct dr_err *err)
{
    struct pragma pragma;
    if (!parse_pragma(&f->syntax, &pragma)) {
        return dr_fail(err, DR_INPUT, "expected PRAGMA name = value, and a semicolon");
    }
    if (dr_sql_is_word(pragma.name, "optimize incremental_vacuum")) {
        return run_read_maintenance(f, err);
    }
    if (dr_sql_is_word(pragma.name, PRAGMAS_WITHOUT_EFFECT)) {
        return run_pass_over(f, RUN_OWN_SETTING);
    }
    if (pragma.value == nullptr || dr_sql_is_word(pragma.name, PRAGMAS_THAT_READ)) {
        return run_read_query(f, err);
    }
    return read_switch(f, pragma.name, pragma.value, err);
}
