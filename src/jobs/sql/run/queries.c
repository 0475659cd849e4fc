/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the queries of a file: checks, and those that set variables. Planning thread.
 *
 * They run read-only, except for an EXPLAIN of a change on MariaDB and MySQL, whose transaction is
 * rolled back. One that would write is refused here, because leaving it out would change the file's
 * result. A variable gets its value now, unless earlier changes could alter it. Then it gets a
 * step, and today's value serves only the previews. */
#include <string.h>

#include "base/words.h"
#include "jobs/sql/run/file_private.h"
#include "jobs/sql/run/variables.h"

constexpr int64_t TRIAL_MS = 2000;
constexpr size_t ABOUT_BYTES = 160;

/* PostgreSQL's own volatile functions that change nothing. Others may, even if read-only. */
#define HARMLESS                                                                                   \
    "^(random|clock_timestamp|timeofday|gen_random_uuid|uuidv[47]|bernoulli|system|pg_sleep.*|"    \
    "pg_.*_size|pg_is_.*|pg_current_(wal|x).*|pg_last_.*|pg_blocking_pids|pg_stat_get_.*|"         \
    "pg_partition_.*|query_to_xml)$"

static bool is_call(const struct dr_syntax *s, long i)
{
    const char first = *s->token[i].at;
    return (dr_sql_is_name_byte(first) || first == '"' || first == '`') &&
           dr_syntax_is(s, i + 1, "(");
}

static bool calls(const struct dr_syntax *s, const char *functions)
{
    for (long i = 0; i < s->count; i++) {
        if (is_call(s, i) && dr_sql_token_is(s->token[i], functions)) {
            return true;
        }
    }
    return false;
}

static bool has_token(const struct dr_syntax *s, const char *word, const char *next)
{
    for (long i = 0; i < s->count; i++) {
        if (dr_syntax_is(s, i, word) && (next == nullptr || dr_syntax_is(s, i + 1, next))) {
            return true;
        }
    }
    return false;
}

static enum dr_code refuse_writing(const char *what, struct dr_err *err)
{
    return dr_fail(err, DR_INPUT,
                   "%.60s changes something that drover cannot undo; run that by hand, and remove "
                   "it here",
                   what);
}

/* The functions among `names`, a list of literals, that may write. A row has the name, and whether
 * a read-only transaction would fail to stop it. Those come first. */
static struct dr_sql_rows find_routines(struct dr_sql_script *x, const char *names)
{
    if (x->is_pg) {
        return dr_sql_query(x,
                            "SELECT proname, pronamespace = 'pg_catalog'::regnamespace OR proname "
                            "LIKE 'dblink%%' FROM pg_proc WHERE provolatile = 'v' AND proname IN "
                            "(%s) AND proname !~ '" HARMLESS "' ORDER BY 2 DESC",
                            names);
    }
    return dr_sql_query(
        x, "SELECT ROUTINE_NAME, 0 FROM information_schema.ROUTINES WHERE ROUTINE_NAME IN (%s)",
        names);
}

/* Refuses a query that could write even in a read-only transaction. Sets *has_routine_out if it
 * calls a stored function that may write. */
static enum dr_code judge_calls(struct run_file *f, bool *has_routine_out, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    struct dr_sql_script *x = &f->session.x;
    DR_AUTO(str) struct dr_str names = {};
    if (calls(s, "nextval setval") || has_token(s, "next", "value")) {
        return refuse_writing("a sequence's function", err);
    }
    for (long i = 0; i < s->count; i++) {
        if (dr_syntax_is(s, i, "into") && !dr_syntax_is(s, i + 1, "@")) {
            return refuse_writing("INTO", err);
        }
        if (is_call(s, i) && f->dialect != DR_SQL_SQLITE) {
            dr_str_addf(&names, ",%s", dr_sql_literal(x, dr_syntax_name(s, i)));
        }
    }
    if (names.len == 0) {
        return DR_OK;
    }
    const struct dr_sql_rows found = find_routines(x, names.data + strlen(","));
    *has_routine_out = found.count > 0;
    const bool is_unstoppable = found.count > 0 && found.at[0][1].number != 0;
    if (is_unstoppable) {
        return refuse_writing(dr_sql_cell(&found, 0, 0), err);
    }
    return x->rc;
}

/* Has the server check the query without running it. On MariaDB and MySQL, a prepared statement
 * stays in f->session. */
static enum dr_code validate(struct run_file *f, const char *sql)
{
    const struct dr_syntax *s = &f->syntax;
    struct dr_sql_script *x = &f->session.x;
    if (f->dialect == DR_SQL_MARIADB) {
        DR_AUTO(str) struct dr_str literal = {};
        const bool has_escapes = !dr_sql_has_mode(&f->session.reading, "NO_BACKSLASH_ESCAPES");
        dr_sql_quote_text(&literal, has_escapes ? DR_SQL_MARIADB : DR_SQL_POSTGRES, sql);
        return dr_sql_exec(x, "PREPARE drover_check FROM %s", literal.data);
    }
    if (dr_syntax_is(s, 0, "explain")) {
        const long verb = dr_syntax_find(s, 1, s->count, "select with values table delete update");
        sql = dr_syntax_text(s, verb, s->count);
    } else if (s->root->kind == DR_NODE_QUERY) {
        sql = run_session_fix_clock(&f->session, dr_syntax_text(s, 0, s->count));
    }
    const bool is_show = dr_syntax_is(s, 0, "show");
    (void)dr_sql_number(x, "%s%s", is_show ? "" : "EXPLAIN ", sql);
    return x->rc;
}

/* "WHAT: the start of the SQL", on one line. */
static const char *describe(struct run_file *f, const char *what, const char *sql)
{
    DR_AUTO(str) struct dr_str text = {};
    for (const char *at = sql; *at != '\0'; at++) {
        const bool is_blank = (unsigned char)*at <= ' ';
        const bool starts_character = ((unsigned char)*at & 0xC0) != 0x80;
        if (text.len >= ABOUT_BYTES && starts_character) {
            dr_str_add(&text, "...");
            break;
        }
        if (!is_blank || (unsigned char)at[1] > ' ') {
            dr_str_addc(&text, is_blank ? ' ' : *at);
        }
    }
    return dr_arena_printf(f->arena, "%s: %s", what, dr_str_text(&text));
}

static enum dr_code add_step(struct run_file *f, const char *type, const char *what,
                             const char *sql, json_t **out, struct dr_err *err)
{
    DR_TRY(run_add_own_step(f, type, sql, out, err));
    if (calls(&f->syntax, RUN_ROW_COUNTS)) {
        DR_TRY(dr_json_set(*out, "counted_steps", json_integer(0), err));
    }
    return dr_json_set(*out, "about", json_string(describe(f, what, sql)), err);
}

/* ---- variables ---- */

static bool may_differ_later(const struct run_file *f, const json_t *uses, bool has_routine)
{
    const struct dr_syntax *s = &f->syntax;
    const bool reads_tables = has_routine || has_token(s, "from table", nullptr) ||
                              calls(s, RUN_ROW_COUNTS) || f->dialect == DR_SQL_POSTGRES;
    return run_uses_late_value(f->run, uses) || (f->changes > 0 && reads_tables);
}

/* Defines the variables in `found`. If they are late, `step` is the one that will compute them: it
 * gets their keys, and so does run->late_keys. */
static enum dr_code define(struct run_file *f, const json_t *found, json_t *step,
                           struct dr_err *err)
{
    DR_AUTO(json) json_t *keys = json_object();
    DR_JSON_MEMBERS (name, value, found) {
        const char *key = run_define(f, name, json_incref(value));
        (void)json_object_set_new(keys, name, json_string(key));
        if (step != nullptr) {
            (void)json_object_set_new(f->run->late_keys, key, json_true());
        } else if (json_is_null(value)) { /* \gset unsets it */
            (void)json_object_del(f->variables, name);
        }
    }
    if (step == nullptr) {
        return DR_OK;
    }
    return dr_json_set(step, "keys", json_incref(keys), err);
}

static enum dr_code add_assigning_step(struct run_file *f, const char *sql, const char *prefix,
                                       json_t **out, struct dr_err *err)
{
    if (f->dialect == DR_SQL_MARIADB && f->is_after_update && calls(&f->syntax, RUN_ROW_COUNTS)) {
        return dr_fail(err, DR_INPUT,
                       "after an UPDATE, drover counts the rows that match, and ROW_COUNT() "
                       "those that change; count them with a SELECT before the UPDATE");
    }
    DR_TRY(add_step(f, "assign", "set variables", sql, out, err));
    return dr_json_set(*out, "prefix", json_string(prefix), err);
}

/* Runs the query now, and defines its variables. Also adds a step if their values may differ later.
 */
static enum dr_code read_variables(struct run_file *f, const char *sql, const char *prefix,
                                   struct dr_err *err)
{
    DR_AUTO(json) json_t *uses = nullptr, *found = json_object();
    json_t *step = nullptr;
    bool has_routine = false;
    DR_TRY(run_find_uses(f, sql, &uses, err));
    DR_TRY(run_file_session(f, err));
    DR_TRY(judge_calls(f, &has_routine, err));
    if (calls(&f->syntax, "found_rows last_insert_id lastval currval")) {
        return dr_fail(err, DR_INPUT, "this function needs the session of an earlier statement");
    }
    const bool is_late = may_differ_later(f, uses, has_routine);
    DR_AUTO(json) json_t *values = run_values_of(uses, f->run->values);
    if (is_late) {
        DR_TRY(validate(f, sql));
    }
    const enum dr_code rc = run_evaluate_variables(&f->session, sql, prefix, values, found);
    if (rc == DR_READONLY) {
        return refuse_writing("a function of this query", err);
    }
    /* Today's rows need not suit a query that runs after other changes. */
    const bool may_be_due_to_rows =
        rc != DR_OK && rc != DR_DENIED && dr_code_retry(rc) == DR_RETRY_NEVER;
    if (is_late && may_be_due_to_rows) {
        (void)dr_sql_ignore_error(&f->session.x, rc);
    }
    if (is_late && dr_sql_ok(&f->session.x)) {
        DR_TRY(add_assigning_step(f, sql, prefix, &step, err));
    }
    const enum dr_code outcome = f->session.x.rc;
    DR_TRY(define(f, found, step, err)); /* also after a failure, which would otherwise repeat */
    return outcome;
}

enum dr_code run_read_assignment(struct run_file *f, const char *sql, struct dr_err *err)
{
    return read_variables(f, sql, "", err);
}

/* ---- checks ---- */

/* Runs it briefly, to see whether it writes, and closes the session. Other errors may be due to
 * today's rows. */
static enum dr_code try_check(struct run_file *f, const char *sql, const json_t *uses,
                              bool is_validated, struct dr_err *err)
{
    DR_AUTO(json) json_t *values = run_values_of(uses, f->run->values), *rows = nullptr;
    const enum dr_code rc = run_evaluate_check(&f->session, sql, values, TRIAL_MS, &rows);
    run_session_close(&f->session);
    if (rc == DR_READONLY) {
        return refuse_writing("a function of this query", err);
    }
    if (!is_validated && (rc == DR_INPUT || rc == DR_NOT_FOUND)) {
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}

static enum dr_code read_check(struct run_file *f, const char *sql, struct dr_err *err)
{
    DR_AUTO(json) json_t *uses = nullptr;
    json_t *step = nullptr;
    bool has_routine = false;
    DR_TRY(run_find_uses(f, sql, &uses, err));
    DR_TRY(run_file_session(f, err));
    DR_TRY(judge_calls(f, &has_routine, err));
    if (has_routine && !run_is_read_only_possible(&f->syntax)) {
        return refuse_writing("a function of this statement", err);
    }
    const bool is_preparable =
        f->dialect != DR_SQL_MARIADB || !dr_syntax_is(&f->syntax, 0, "show explain describe desc");
    if (is_preparable) {
        DR_TRY(validate(f, sql));
    }
    if (has_routine || !is_preparable) {
        DR_TRY(try_check(f, sql, uses, is_preparable, err));
    }
    DR_TRY(add_step(f, "check", "check", sql, &step, err));
    /* In a transaction of PostgreSQL, an error also keeps the later statements from running. */
    const bool is_guard =
        f->stops_on_error || (f->dialect == DR_SQL_POSTGRES && f->transaction.begun_at != 0);
    return dr_json_set(step, "is_guard", json_boolean(is_guard), err);
}

/* The query as written, but for a FOR UPDATE at its end. Warns if it leaves one out. */
static const char *without_lock(struct run_file *f)
{
    struct dr_syntax written;
    const enum dr_code rc =
        dr_syntax_read_statement(f->dialect, f->entry->text, f->arena, &written, nullptr);
    if (rc != DR_OK) {
        return f->entry->text;
    }
    const struct dr_node *lock = dr_node_child(written.root, DR_NODE_LOCK);
    if (lock == nullptr ||
        dr_syntax_find(&written, lock->from, written.count, "into") < written.count) {
        return dr_syntax_text(&written, 0, written.count);
    }
    dr_warn(f->run->request->warnings, DR_WARN_PASSED_OVER,
            "the query of line %d runs without its lock, because drover locks only the rows of a "
            "batch",
            f->entry->line);
    return dr_arena_printf(f->arena, "%s %s", dr_syntax_text(&written, 0, lock->from),
                           dr_syntax_text(&written, lock->upto, written.count));
}

static bool assigns(struct run_file *f, const char *sql)
{
    const struct dr_sql_run_mentions list = dr_sql_run_find_variables(f->dialect, sql, f->arena);
    for (size_t i = 0; i < list.count; i++) {
        if (list.at[i].is_assigned) {
            return true;
        }
    }
    return false;
}

/* Whether the query takes or releases a named lock, without FROM or INTO. */
static bool only_locks(const struct dr_syntax *s)
{
    static const char functions[] =
        "get_lock release_lock release_all_locks pg_advisory_lock pg_advisory_xact_lock "
        "pg_try_advisory_lock pg_try_advisory_xact_lock pg_advisory_unlock pg_advisory_unlock_all";
    return calls(s, functions) && !has_token(s, "from into", nullptr);
}

static bool analyzes_change(const struct dr_syntax *s)
{
    return dr_syntax_is(s, 0, "explain describe desc") &&
           has_token(s, "analyze analyse", nullptr) &&
           has_token(s, "delete update insert merge replace create execute", nullptr);
}

enum dr_code run_read_query(struct run_file *f, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    const char *end = dr_or_empty(f->entry->end);
    if (run_is_set_config(s)) {
        return run_read_postgres_set(f, err);
    }
    if (only_locks(s) && *end == '\0') {
        return run_pass_over(f, "drover locks only the rows of a batch");
    }
    if (analyzes_change(s)) {
        return dr_fail(err, DR_INPUT, "EXPLAIN ANALYZE would run the statement; leave out ANALYZE");
    }
    const char *sql = without_lock(f);
    if (dr_starts_with(end, "\\gset")) {
        const char *prefix = end + strlen("\\gset");
        return read_variables(f, sql, prefix + strspn(prefix, " \t"), err);
    }
    if (!assigns(f, sql)) {
        return read_check(f, sql, err);
    }
    if (!has_token(s, "into", nullptr)) {
        DR_TRY(read_check(f, sql, err)); /* SELECT @a := 1 also shows its rows */
    }
    return read_variables(f, sql, "", err);
}
