/* SPDX-License-Identifier: Apache-2.0 */
/* The commands of psql, mysql and the sqlite3 shell. Planning thread. */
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

/* Appends what stands between the quotes at `at`, and returns what follows them. NULL for an escape
 * that is not known, or a quote that is not closed. */
static const char *add_unquoted(const char *at, struct dr_str *out)
{
    static const char letters[] = "nt\\'", meanings[] = "\n\t\\'";
    for (at++; *at != '\0'; at++) {
        if (*at == '\'' && *++at != '\'') {
            return at;
        }
        if (*at != '\\') {
            dr_str_addc(out, *at);
            continue;
        }
        const char *letter = *++at == '\0' ? NULL : strchr(letters, *at);
        if (letter == NULL) {
            return NULL;
        }
        dr_str_addc(out, meanings[letter - letters]);
    }
    return NULL;
}

/* The length of the variable that may begin at the colon. */
static size_t variable_bytes(const char *at)
{
    const char *close = at[1] == '\'' || at[1] == '"' ? strchr(at + 2, at[1]) : NULL;
    size_t bytes = 1;
    if (close != NULL) {
        return (size_t)(close + 1 - at);
    }
    while (dr_sql_is_name_byte(at[bytes])) {
        bytes++;
    }
    return bytes;
}

static enum dr_code add_variable(struct run_file *f, const char *mention, struct dr_str *out,
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *uses = NULL;
    DR_TRY(run_find_uses(f, mention, &uses, err));
    if (run_uses_late_value(f->run, uses)) {
        return dr_fail(err, DR_INPUT, "%s is known only when the file runs; use it directly",
                       mention);
    }
    DR_AUTO(json) json_t *values = run_values_of(uses, f->run->values);
    dr_str_add(out, dr_sql_run_fill(f->dialect, mention, values, f->arena));
    return DR_OK;
}

/* Joins the arguments as \set does. */
static enum dr_code read_value(struct run_file *f, const char *at, struct dr_str *out,
                               struct dr_err *err)
{
    while (at != NULL && *at != '\0' && *at != '`') {
        const char *close = *at == '"' ? strchr(at + 1, '"') : NULL;
        size_t bytes = close != NULL ? (size_t)(close + 1 - at) : 1;
        if (*at == '\'') {
            at = add_unquoted(at, out);
            continue;
        }
        if (*at == ':') {
            bytes = variable_bytes(at);
            DR_TRY(add_variable(f, dr_arena_printf(f->arena, "%.*s", (int)bytes, at), out, err));
        } else if (strchr(BLANKS, *at) == NULL) {
            dr_str_addn(out, at, bytes);
        }
        at += bytes;
    }
    if (at == NULL || *at == '`') {
        return dr_fail(err, DR_INPUT,
                       at == NULL ? "the value has an open quote or an unusual escape"
                                  : "drover does not run shell commands; write the value");
    }
    return DR_OK;
}

/* ---- commands ---- */

static enum dr_code set_variable(struct run_file *f, const char *arguments, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {0};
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

static enum dr_code unset_variable(struct run_file *f, const char *arguments, struct dr_err *err)
{
    f->stops_on_error &= strcmp(arguments, "ON_ERROR_STOP") != 0;
    (void)json_object_del(f->variables, arguments);
    return DR_OK;
}

static enum dr_code echo(struct run_file *f, const char *arguments, struct dr_err *err)
{
    json_t *step = NULL;
    const bool has_stray_quote = arguments[0] != '\'' && strchr(arguments, '\'') != NULL;
    DR_TRY(run_add_own_step(f, "echo", has_stray_quote ? "" : arguments, &step, err));
    return dr_json_set(step, "sql", json_string(arguments), err);
}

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

/* A new connection has none of the old one's settings. */
static enum dr_code connect_again(struct run_file *f, const char *arguments, struct dr_err *err)
{
    if (!dr_is_same_text(arguments, f->run->x.info->database) || f->transaction.begun_at != 0 ||
        f->transaction.changed_at != 0) {
        return dr_fail(err, DR_INPUT,
                       "a file runs on the database of its URL; remove the line, or split the "
                       "file there");
    }
    run_change_setting(f, "zone", NULL, false);
    run_change_setting(f, "search_path", NULL, false);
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

enum dr_code run_read_command(struct run_file *f, struct dr_err *err)
{
    const char *text = f->entry->text;
    const size_t bytes = strcspn(text, BLANKS);
    const char *name = dr_arena_printf(f->arena, "%.*s", (int)bytes, text);
    const char *arguments = text + bytes + strspn(text + bytes, BLANKS);
    bool (*const is_among)(const char *, const char *) =
        *name == '\\' ? dr_is_listed : dr_sql_is_word;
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
