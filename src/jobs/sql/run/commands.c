/* SPDX-License-Identifier: Apache-2.0 */
/* The commands of psql, mysql and the sqlite3 shell. A command is followed if it is in `commands`,
 * passed over if it only changes what the client prints, and otherwise refused. Planning thread. */
#include <string.h>

#include "base/words.h"
#include "jobs/sql/run/file_private.h"
#include "jobs/sql/run/variables.h"

#define BLANKS " \t"

/* Commands that only change what the client prints. */
static const char *const display_commands[DR_SQL_DIALECTS] = {
    [DR_SQL_POSTGRES] = "\\a \\C \\conninfo \\errverbose \\f \\H \\l \\l+ \\pset \\restrict \\t "
                        "\\timing \\unrestrict \\x \\z",
    [DR_SQL_MARIADB] =
        "\\- \\n \\P \\R \\s \\t \\W \\w nopager notee nowarning pager prompt status "
        "warnings",
    [DR_SQL_SQLITE] = ".changes .databases .dbinfo .echo .eqp .explain .fullschema .head .header "
                      ".headers .indexes .indices .mode .nullvalue .schema .separator .show "
                      ".stats .tables .timeout .timer .version .width",
};

/* ---- psql's arguments ---- */

/* What a backslash and this letter mean, or '\0' if that is not known. */
static char unescape(char letter)
{
    switch (letter) {
    case 'n':
        return '\n';
    case 't':
        return '\t';
    case '\\':
    case '\'':
        return letter;
    default:
        return '\0';
    }
}

/* Appends what stands between the quotes at `at`, and returns what follows them. NULL for an escape
 * that is not known, or a quote that is not closed. */
static const char *add_unquoted(const char *at, struct dr_str *out)
{
    for (at++; *at != '\0'; at++) {
        char c = *at;
        if (c == '\'') {
            at++;
            if (*at != '\'') { /* two quotes stand for one */
                return at;
            }
        } else if (c == '\\') {
            at++;
            c = unescape(*at);
            if (c == '\0') {
                return nullptr;
            }
        }
        dr_str_addc(out, c);
    }
    return nullptr;
}

/* The length of :NAME, :'NAME' or :"NAME" at the colon; 1 if no name follows it. */
static size_t variable_bytes(const char *at)
{
    if (at[1] == '\'' || at[1] == '"') {
        const char *close = strchr(at + 2, at[1]);
        if (close != nullptr) {
            return (size_t)(close + 1 - at);
        }
    }
    size_t bytes = 1;
    while (dr_sql_is_name_byte(at[bytes])) {
        bytes++;
    }
    return bytes;
}

/* The length of a text in double quotes, which psql keeps with its quotes; 1 for anything else. */
static size_t verbatim_bytes(const char *at)
{
    if (*at != '"') {
        return 1;
    }
    const char *close = strchr(at + 1, '"');
    return close != nullptr ? (size_t)(close + 1 - at) : 1;
}

/* Appends the value of a variable, or `mention` itself if it has none. Refuses a variable that a
 * step computes. */
static enum dr_code add_variable(struct run_file *f, const char *mention, struct dr_str *out,
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *uses = nullptr;
    DR_TRY(run_find_uses(f, mention, &uses, err));
    if (run_uses_late_value(f->run, uses)) {
        return dr_fail(err, DR_INPUT, "%s is known only when the file runs; use it directly",
                       mention);
    }
    DR_AUTO(json) json_t *values = run_values_of(uses, f->run->values);
    dr_str_add(out, dr_sql_run_fill(f->dialect, mention, values, f->arena));
    return DR_OK;
}

/* Appends the arguments at `at`, joined as \set joins them: without the blanks between them, and
 * with the values of variables. */
static enum dr_code read_value(struct run_file *f, const char *at, struct dr_str *out,
                               struct dr_err *err)
{
    while (*at != '\0') {
        if (*at == '`') {
            return dr_fail(err, DR_INPUT, "drover does not run shell commands; write the value");
        }
        if (*at == '\'') {
            at = add_unquoted(at, out);
            if (at == nullptr) {
                return dr_fail(err, DR_INPUT, "the value has an open quote or an unusual escape");
            }
        } else if (*at == ':') {
            const size_t bytes = variable_bytes(at);
            const char *mention = dr_arena_printf(f->arena, "%.*s", (int)bytes, at);
            DR_TRY(add_variable(f, mention, out, err));
            at += bytes;
        } else if (strchr(BLANKS, *at) != nullptr) {
            at++;
        } else {
            const size_t bytes = verbatim_bytes(at);
            dr_str_addn(out, at, bytes);
            at += bytes;
        }
    }
    return DR_OK;
}

/* ---- commands ---- */

/* Defines a variable. Two of psql's own also set f->stops_on_error or f->transaction.is_implied. */
static enum dr_code set_variable(struct run_file *f, const char *arguments, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    const size_t bytes = strcspn(arguments, BLANKS);
    const char *name = dr_arena_printf(f->arena, "%.*s", (int)bytes, arguments);
    DR_TRY(read_value(f, arguments + bytes, &text, err));
    const char *value = dr_str_text(&text);
    const bool is_off = dr_sql_is_word(value, "off false no 0");
    if (strcmp(name, "ON_ERROR_STOP") == 0) {
        f->stops_on_error = !is_off;
    } else if (strcmp(name, "AUTOCOMMIT") == 0) {
        f->transaction.is_implied = is_off;
    }
    (void)run_define(f, name, json_string(value));
    return DR_OK;
}

/* psql turns a switch off when it is unset. */
static enum dr_code unset_variable(struct run_file *f, const char *arguments, struct dr_err *err)
{
    if (strcmp(arguments, "ON_ERROR_STOP") == 0) {
        f->stops_on_error = false;
    } else if (strcmp(arguments, "AUTOCOMMIT") == 0) {
        f->transaction.is_implied = true;
    }
    (void)json_object_del(f->variables, arguments);
    return DR_OK;
}

/* Appends a step that prints the arguments. A text with an apostrophe, as in `it's done`, is not
 * searched for variables. */
static enum dr_code echo(struct run_file *f, const char *arguments, struct dr_err *err)
{
    const bool has_stray_quote = arguments[0] != '\'' && strchr(arguments, '\'') != nullptr;
    const char *searched = has_stray_quote ? "" : arguments;
    json_t *step = nullptr;
    DR_TRY(run_add_own_step(f, "echo", searched, &step, err));
    return dr_json_set(step, "sql", json_string(arguments), err);
}

/* Ends the reading of the file, with a warning if entries are left. */
static enum dr_code quit(struct run_file *f, const char *arguments, struct dr_err *err)
{
    f->is_ended = true;
    if (f->position + 1 < f->entries.count) {
        dr_warn(f->run->request->warnings, DR_WARN_PASSED_OVER,
                "the file ends at line %d, and what follows is not run", f->entry->line);
    }
    return DR_OK;
}

static enum dr_code bail(struct run_file *f, const char *arguments, struct dr_err *err)
{
    f->stops_on_error = dr_sql_is_word(arguments, "on true yes 1");
    return DR_OK;
}

/* Accepts only the URL's own database, outside a transaction. Removes the file's time zone and
 * search path, because a new connection would not have them. */
static enum dr_code connect_again(struct run_file *f, const char *arguments, struct dr_err *err)
{
    const bool is_same_database = dr_is_same_text(arguments, f->run->x.info->database);
    const bool awaits_commit = f->transaction.begun_at != 0 || f->transaction.changed_at != 0;
    if (!is_same_database || awaits_commit) {
        return dr_fail(err, DR_INPUT,
                       "a file runs on the database of its URL; remove the line, or split the "
                       "file there");
    }
    run_change_setting(f, "zone", nullptr, false);
    run_change_setting(f, "search_path", nullptr, false);
    return run_pass_over(f, "the URL names this database already");
}

static const struct {
    enum dr_dialect dialect;
    const char *names;
    enum dr_code (*read)(struct run_file *f, const char *arguments, struct dr_err *err);
} commands[] = {
    {DR_SQL_POSTGRES, "\\set", set_variable},
    {DR_SQL_POSTGRES, "\\unset", unset_variable},
    {DR_SQL_POSTGRES, "\\echo \\qecho \\warn", echo},
    {DR_SQL_POSTGRES, "\\encoding", run_read_encoding},
    {DR_SQL_POSTGRES, "\\c \\connect", connect_again},
    {DR_SQL_POSTGRES, "\\q \\quit", quit},
    {DR_SQL_MARIADB, "\\u", run_use_database},
    {DR_SQL_MARIADB, "\\C charset", run_read_encoding},
    {DR_SQL_MARIADB, "\\q quit exit", quit},
    {DR_SQL_SQLITE, ".print", echo},
    {DR_SQL_SQLITE, ".bail", bail},
    {DR_SQL_SQLITE, ".quit .exit", quit},
};

/* Case matters only after a backslash: \c and \C are different commands. */
static bool is_among(const char *name, const char *names)
{
    if (name[0] == '\\') {
        return dr_is_listed(name, names);
    }
    return dr_sql_is_word(name, names);
}

enum dr_code run_read_command(struct run_file *f, struct dr_err *err)
{
    const char *text = f->entry->text;
    const size_t bytes = strcspn(text, BLANKS);
    const char *name = dr_arena_printf(f->arena, "%.*s", (int)bytes, text);
    const char *arguments = text + bytes + strspn(text + bytes, BLANKS);
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        if (commands[i].dialect == f->dialect && is_among(name, commands[i].names)) {
            return commands[i].read(f, arguments, err);
        }
    }
    const bool describes = f->dialect == DR_SQL_POSTGRES && dr_starts_with(name, "\\d");
    if (describes || is_among(name, display_commands[f->dialect])) {
        return run_pass_over(f, RUN_ONLY_DISPLAY);
    }
    return dr_fail(err, DR_INPUT,
                   "the client's command %.40s cannot be run; do that part by hand, and remove it",
                   name);
}
