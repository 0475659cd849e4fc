/* SPDX-License-Identifier: Apache-2.0 */
/* SET and USE of MariaDB and MySQL; see settings.c. The server reads each value, in a session that
 * is closed afterwards. Planning thread. */
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "jobs/sql/run/file_private.h"
#include "jobs/sql/run/variables.h"

#define WITHOUT_EFFECT                                                                             \
    "binlog_format binlog_row_image character_set_results "                                        \
    "innodb_lock_wait_timeout interactive_timeout join_buffer_size lock_wait_timeout "             \
    "long_query_time low_priority_updates max_heap_table_size max_join_size net_read_timeout "     \
    "net_write_timeout note_verbosity optimizer_switch profiling range_optimizer_max_mem_size "    \
    "read_buffer_size sort_buffer_size sql_big_selects sql_notes sql_safe_updates "                \
    "sql_select_limit sql_warnings tmp_table_size transaction_isolation tx_isolation "             \
    "unique_checks wait_timeout"

/* A file may change these modes, because they do not change how its text is read. */
#define STRICTNESS                                                                                 \
    "ALLOW_INVALID_DATES ERROR_FOR_DIVISION_BY_ZERO NO_AUTO_CREATE_USER NO_AUTO_VALUE_ON_ZERO "    \
    "NO_ENGINE_SUBSTITUTION NO_ZERO_DATE NO_ZERO_IN_DATE ONLY_FULL_GROUP_BY STRICT_ALL_TABLES "    \
    "STRICT_TRANS_TABLES TRADITIONAL"

/* Whether `others` has each mode of `modes` that a file may not change. */
static bool has_modes(const char *others, const char *modes, struct dr_arena *a)
{
    for (const char *at = modes; *at != '\0'; at += strspn(at, ",")) {
        const char *mode = dr_arena_printf(a, "%.*s", (int)strcspn(at, ","), at);
        if (!dr_is_listed(mode, STRICTNESS) && !dr_sql_has_name(others, mode)) {
            return false;
        }
        at += strlen(mode);
    }
    return true;
}

/* Sets *before_out and *after_out to the setting's values around its assignment. Closes the session
 * in which it has tried that. */
static enum dr_code try_setting(struct run_file *f, const char *name, const char *value,
                                const char **before_out, const char **after_out, struct dr_err *err)
{
    struct dr_sql_script *x = &f->session.x;
    DR_AUTO(json) json_t *uses = nullptr;
    DR_TRY(run_find_uses(f, value, &uses, err));
    if (run_uses_late_value(f->run, uses) || dr_sql_has_name(value, "from")) {
        return dr_fail(err, DR_INPUT, "%s cannot be set from a table; write its value", name);
    }
    DR_AUTO(json) json_t *values = run_values_of(uses, f->run->values);
    DR_TRY(run_file_session(f, err));
    run_session_set_variables(&f->session, values);
    run_session_begin(&f->session, 0);
    *before_out = dr_or_empty(dr_sql_string(x, "SELECT CONCAT(@@session.%s)", name));
    (void)dr_sql_exec(x, "SET @@session.%s = %s", name, value);
    *after_out = dr_or_empty(dr_sql_string(x, "SELECT CONCAT(@@session.%s)", name));
    const enum dr_code rc = x->rc;
    run_session_close(&f->session);
    return rc;
}

static enum dr_code read_limit(struct run_file *f, const char *name, const char *value)
{
    const double unit_ms = dr_sql_is_word(name, "max_statement_time") ? 1000 : 1;
    const double ms = strtod(value, nullptr) * unit_ms;
    json_t *limit = nullptr;
    if (ms >= 1 && ms < INT32_MAX) {
        limit = json_integer((json_int_t)ms);
    }
    run_change_setting(f, "limit_ms", limit, false);
    return run_pass_over(f, RUN_OWN_LIMIT);
}

/* Keeps the value in the file's settings, unless it is the login's own. */
static enum dr_code honour(struct run_file *f, const char *key, const char *value,
                           const char *usual)
{
    if (strcmp(value, usual) == 0) {
        run_change_setting(f, key, nullptr, false);
        return run_pass_over(f, RUN_OWN_SETTING);
    }
    run_change_setting(f, key, json_string(value), false);
    return DR_OK;
}

static enum dr_code read_mode(struct run_file *f, const char *value, struct dr_err *err)
{
    const char *before = "", *after = "";
    DR_TRY(try_setting(f, "sql_mode", value, &before, &after, err));
    if (!has_modes(before, after, f->arena) || !has_modes(after, before, f->arena)) {
        return run_refuse_setting("sql_mode", err);
    }
    return honour(f, "sql_mode", after, f->run->x.info->sql_mode);
}

/* `value` is an expression for the connection's collation. */
static enum dr_code read_collation(struct run_file *f, const char *value, struct dr_err *err)
{
    const char *before = "", *after = "";
    char wide[DR_SQLDB_COLLATION_BYTES];
    DR_TRY(try_setting(f, "collation_connection", value, &before, &after, err));
    dr_copy_text(wide, sizeof wide, after);
    dr_sqldb_widen_collation(wide);
    return honour(f, "collation", wide, f->run->x.info->collation);
}

static const char *default_collation(struct run_file *f, const char *charset)
{
    if (dr_sql_is_word(charset, "default")) {
        return "DEFAULT";
    }
    return dr_arena_printf(f->arena, "COLLATION(CONVERT('a' USING `%s`))", charset);
}

/* Reads "NAMES utf8mb4 [COLLATE NAME]" or "CHARACTER SET utf8mb4". */
static enum dr_code read_names(struct run_file *f, long i, long upto, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    const long at = dr_syntax_is(s, i + 1, "set") ? i + 2 : i + 1;
    const char *charset = dr_syntax_name(s, at);
    DR_TRY(run_check_encoding(f, charset, err));
    if (!dr_syntax_is(s, i, "names")) {
        return read_collation(f, "@@collation_database", err);
    }
    if (dr_syntax_is(s, at + 1, "collate") && !dr_syntax_is(s, at + 2, "default")) {
        return read_collation(f, dr_syntax_text(s, at + 2, upto), err);
    }
    return read_collation(f, default_collation(f, charset), err);
}

static enum dr_code read_value(struct run_file *f, const char *name, const char *value,
                               struct dr_err *err)
{
    const char *before = "", *after = "";
    if (dr_sql_is_word(name, WITHOUT_EFFECT)) {
        return run_pass_over(f, RUN_OWN_SETTING);
    }
    if (dr_sql_is_word(name, "max_statement_time max_execution_time")) {
        return read_limit(f, name, value);
    }
    if (dr_sql_is_word(name, "sql_mode")) {
        return read_mode(f, value, err);
    }
    if (dr_sql_is_word(name, "collation_connection")) {
        return read_collation(f, value, err);
    }
    DR_TRY(try_setting(f, name, value, &before, &after, err));
    const bool is_off = dr_sql_is_word(after, "0 off");
    if (dr_sql_is_word(name, "time_zone")) {
        run_change_setting(f, "zone", json_string(after), false);
        return DR_OK;
    }
    if (dr_sql_is_word(name, "group_concat_max_len")) {
        run_change_setting(f, "group_concat_max_len", json_string(after), false);
        return DR_OK;
    }
    if (dr_sql_is_word(name, "autocommit")) {
        if (f->transaction.is_implied && !is_off) { /* that commits */
            f->transaction.begun_at = 0;
            f->transaction.changed_at = 0;
        }
        f->transaction.is_implied = is_off;
        return run_pass_over(f, "each batch is a transaction of its own");
    }
    if (dr_sql_is_word(name, "foreign_key_checks")) {
        json_t *line = nullptr;
        if (is_off) {
            line = json_integer(f->entry->line);
        }
        run_change_setting(f, "ignores_keys", line, false);
        return run_pass_over(f, "drover always respects foreign keys");
    }
    if (dr_sql_is_word(name, "character_set_connection")) {
        return read_collation(f, default_collation(f, after), err);
    }
    if (dr_sql_is_word(name, "character_set_client")) {
        return run_read_encoding(f, after, err);
    }
    if (strcmp(before, after) != 0) {
        return run_refuse_setting(name, err);
    }
    return run_pass_over(f, RUN_OWN_SETTING);
}

/* The position after token `i` if that is one of the words, and otherwise `i`. */
static long skip_optional(const struct dr_syntax *s, long i, const char *words)
{
    return dr_syntax_is(s, i, words) ? i + 1 : i;
}

/* Reads "[SESSION] name = value", "@@session.name = value" or "NAMES utf8mb4". */
static enum dr_code read_item(struct run_file *f, long i, long upto, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    if (dr_syntax_is(s, i, "names charset character")) {
        return read_names(f, i, upto, err);
    }
    if (dr_syntax_is(s, i, "@")) {
        i += 2; /* @@ */
    }
    if (dr_sql_is_word(dr_syntax_name(s, i), "session local")) {
        i = skip_optional(s, i + 1, ".");
    }
    const long sign = skip_optional(s, i + 1, ":");
    const char *name = dr_syntax_text(s, i, i + 1);
    const bool has_value = dr_syntax_is(s, sign, "=") && sign + 1 < upto;
    if (!has_value || !dr_sql_is_name_byte(*name) || dr_sql_is_word(name, "password")) {
        return dr_fail(err, DR_INPUT,
                       "SET %.40s cannot be run, because it does not set a value of the session; "
                       "remove it",
                       name);
    }
    return read_value(f, name, dr_syntax_text(s, sign + 1, upto), err);
}

static bool is_variable(const struct dr_syntax *s, long i)
{
    return dr_syntax_is(s, i, "@") && !dr_syntax_is(s, i + 1, "@");
}

/* The server computes all values of one SET before it assigns any. So the variables come first. */
enum dr_code run_read_mysql_set(struct run_file *f, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    DR_AUTO(str) struct dr_str variables = {};
    if (dr_syntax_is(s, skip_optional(s, 1, "session local"), "transaction")) {
        return run_read_set_transaction(f, err);
    }
    if (dr_syntax_find(s, 1, s->count, "delete update select") < s->count &&
        !dr_syntax_is(s, 1, "statement")) {
        return dr_fail(err, DR_INPUT, "the semicolon after this statement is missing");
    }
    for (long i = 1, end; i < s->count; i = end + 1) {
        end = dr_syntax_find(s, i, s->count, ",");
        if (is_variable(s, i)) {
            dr_str_addf(&variables, "%s%s", variables.len == 0 ? "SET " : ", ",
                        dr_syntax_text(s, i, end));
        }
    }
    if (variables.len > 0) {
        DR_TRY(run_read_assignment(f, variables.data, err));
    }
    for (long i = 1, end; i < s->count; i = end + 1) {
        end = dr_syntax_find(s, i, s->count, ",");
        if (!is_variable(s, i)) {
            DR_TRY(read_item(f, i, end, err));
        }
    }
    return DR_OK;
}

/* ---- USE ---- */

enum dr_code run_use_database(struct run_file *f, const char *name, struct dr_err *err)
{
    const bool is_own = strcmp(name, dr_or_empty(f->run->x.info->database)) == 0;
    if (is_own) {
        run_change_setting(f, "database", nullptr, false);
        return DR_OK;
    }
    run_change_setting(f, "database", json_string(name), false);
    return run_file_session(f, err); /* which fails if there is no such database */
}

/* A target of DELETE is an alias, unless the join has a table of that name without one. */
static bool is_alias(const struct dr_syntax *s, const struct dr_node *target)
{
    if (target->parent->kind != DR_NODE_TARGETS) {
        return false;
    }
    DR_NODE_ALL (n, dr_node_child(target->parent->parent, DR_NODE_TABLES)) {
        if (n->kind == DR_NODE_TABLE &&
            dr_syntax_is_named(s, n->alias, dr_syntax_name(s, target->name))) {
            return true;
        }
    }
    return false;
}

/* Sets is_bare[i] for each token that names a table, a sequence or a stored function. */
static void mark_names(struct run_file *f, bool *is_bare)
{
    const struct dr_syntax *s = &f->syntax;
    const struct dr_sql_rows routines =
        dr_sql_query(&f->session.x, "SELECT ROUTINE_NAME FROM information_schema.ROUTINES WHERE "
                                    "ROUTINE_SCHEMA = DATABASE() AND ROUTINE_TYPE = 'FUNCTION'");
    DR_NODE_ALL (n, s->root) {
        if (n->kind == DR_NODE_TABLE && n->name != DR_NO_TOKEN) {
            is_bare[n->name] = dr_node_cte_of(s, n) == nullptr && !is_alias(s, n) &&
                               !dr_syntax_is(s, n->name, "dual");
        }
        for (size_t i = 0; n->kind == DR_NODE_CALL && i < routines.count; i++) {
            is_bare[n->name] |= dr_syntax_is_named(s, n->name, dr_sql_cell(&routines, i, 0));
        }
    }
    for (long i = 0; i < s->count; i++) {
        is_bare[i] |=
            dr_syntax_is(s, i - 2, "nextval lastval setval") && dr_syntax_is(s, i - 1, "(");
        is_bare[i] |= dr_syntax_is(s, i - 2, "value") && dr_syntax_is(s, i - 1, "for");
        is_bare[i] &= !dr_syntax_is(s, i - 1, ".") &&
                      (!dr_syntax_is(s, i + 1, ".") || dr_syntax_is(s, i + 2, "*"));
    }
}

/* A stored function or a trigger has its own database as the default, so names are enough. */
enum dr_code run_qualify(struct run_file *f, const char **out, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    const char *database = dr_json_get_text(f->settings, "database");
    const char *rest = f->entry->text;
    *out = rest;
    DR_AUTO(str) struct dr_str text = {};
    if (database == nullptr) {
        return DR_OK;
    }
    if (dr_node_find(s->root, DR_NODE_UNKNOWN) != nullptr || strpbrk(database, "`'\\") != nullptr) {
        return dr_fail(err, DR_INPUT, "USE cannot be applied to it; name %s in the URL", database);
    }
    bool *is_bare = dr_arena_alloc(f->arena, (size_t)s->count + 1);
    memset(is_bare, 0, (size_t)s->count);
    DR_TRY(run_file_session(f, err));
    mark_names(f, is_bare);
    for (long i = 0; i < s->count; i++) {
        if (is_bare[i]) {
            dr_str_addf(&text, "%.*s`%s`.", (int)(s->token[i].at - rest), rest, database);
            rest = s->token[i].at;
        }
    }
    *out = dr_arena_printf(f->arena, "%s%s", dr_str_text(&text), rest);
    *out = dr_sql_run_fill_calls(f->dialect, *out, "database schema",
                                 dr_arena_printf(f->arena, "'%s'", database), f->arena);
    return f->session.x.rc;
}
