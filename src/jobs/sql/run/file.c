/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the entries of a file into steps, and collects the refusals of all of them. Planning
 * thread.
 *
 * The first pass follows the lines as the client would, and gives each step the settings and
 * variables of its place. The second previews the changes. */
#include <string.h>

#include "base/words.h"
#include "jobs/sql/run/file_private.h"
#include "jobs/sql/run/variables.h"
#include "sql/db/sqldb_url.h"
#include "sql/text/sqlscan.h"

constexpr int NAMED_LINES_MAX = 12;
constexpr int STEPS_MAX = 3 * DR_SQL_RUN_STATEMENTS_MAX;

/* ---- for the readers of lines ---- */

static void note_passed_over(struct run_file *f, int line, const char *reason)
{
    if (json_object_get(f->passed_over, reason) == nullptr) {
        (void)json_object_set_new(f->passed_over, reason, json_array());
    }
    json_t *lines = json_object_get(f->passed_over, reason);
    const json_t *last = json_array_get(lines, json_array_size(lines) - 1); /* or NULL */
    if (json_integer_value(last) != line) {
        (void)json_array_append_new(lines, json_integer(line));
    }
}

enum dr_code run_pass_over(struct run_file *f, const char *reason)
{
    note_passed_over(f, f->entry->line, reason);
    return DR_OK;
}

enum dr_code run_add_own_step(struct run_file *f, const char *type, const char *sql, json_t **out,
                              struct dr_err *err)
{
    DR_AUTO(json) json_t *uses = nullptr;
    DR_TRY(run_find_uses(f, sql, &uses, err));
    *out = json_pack("{s:s, s:i, s:s, s:O, s:o}", RUN_STEP_KEY, type, "line", f->entry->line, "sql",
                     sql, "uses", uses, "settings", json_copy(f->settings));
    return dr_json_add(f->run->steps, *out, err);
}

enum dr_code run_file_session(struct run_file *f, struct dr_err *err)
{
    if (f->session.x.db != nullptr) {
        return DR_OK;
    }
    DR_TRY(run_fix_clock(f->run, err));
    return run_session_open(f->run->request->store_url, f->run->request->guards, f->settings,
                            f->run->clock_us, f->arena, &f->session, err);
}

static void set_or_remove(json_t *settings, const char *key, json_t *value)
{
    if (value != nullptr) {
        (void)json_object_set(settings, key, value);
    } else {
        (void)json_object_del(settings, key);
    }
}

void run_change_setting(struct run_file *f, const char *key, json_t *value, bool is_local)
{
    set_or_remove(f->settings, key, value);
    if (!is_local) {
        set_or_remove(f->lasting_settings, key, value);
    }
    json_decref(value);
    run_session_close(&f->session);
}

/* ---- DELETE and UPDATE ---- */

static bool is_assigned(const struct dr_sql_run_mentions *list, const char *name)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->at[i].is_assigned && strcmp(list->at[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* Marks in f->variables those that MySQL's change assigns, as their values are lost. Refuses one
 * that is unset: to MySQL it is NULL, but more likely it is a mistake, or was set in another file.
 */
static enum dr_code follow_variables(struct run_file *f, const json_t *uses, struct dr_err *err)
{
    if (f->dialect != DR_SQL_MARIADB) {
        return DR_OK;
    }
    const struct dr_sql_run_mentions list =
        dr_sql_run_find_variables(f->dialect, f->entry->text, f->arena);
    for (size_t i = 0; i < list.count; i++) {
        const char *name = list.at[i].name;
        if (list.at[i].is_assigned) {
            (void)json_object_set_new(f->variables, name, json_null());
        } else if (json_object_get(uses, name) == nullptr && !is_assigned(&list, name)) {
            return dr_fail(err, DR_INPUT, "@%s has no value; SET it in an earlier line", name);
        }
    }
    return DR_OK;
}

/* What the place of a change adds to its job. Some settings travel in the URL, so that they reach
 * every connection, and the search path also functions, triggers and the rollback. */
static json_t *keys_of(const struct run_file *f, json_t *uses)
{
    static const struct {
        const char *key, *option;
    } in_url[] = {
        {"search_path", "drover.searchPath"},
        {"sql_mode", "drover.sqlMode"},
        {"collation", "drover.collation"},
    };
    DR_AUTO(str) struct dr_str options = {};
    DR_AUTO(free) char *url = nullptr;
    for (size_t i = 0; i < sizeof in_url / sizeof in_url[0]; i++) {
        const char *value = run_setting_or(f->settings, in_url[i].key, nullptr);
        if (value != nullptr) {
            dr_sqldb_url_add(&options, in_url[i].option, value);
        }
    }
    if (options.len > 0) {
        url = dr_sqldb_url_join(dr_json_get_string(f->run->request->json, "store"), &options);
    }
    return json_pack("{s:s*, s:O*, s:O*}", "store", url, "where_timezone",
                     json_object_get(f->settings, "zone"), "uses",
                     json_object_size(uses) > 0 ? uses : nullptr);
}

/* Refuses a change whose trigger uses a variable of the file. Batches have sessions of their own,
 * so the trigger would not see it. The first such check reads f->triggers from the server. */
static enum dr_code check_triggers(struct run_file *f, struct dr_err *err)
{
    struct dr_sql_script *x = &f->run->x;
    if (f->dialect != DR_SQL_MARIADB || json_object_size(f->variables) == 0) {
        return DR_OK;
    }
    if (!f->has_read_triggers) {
        f->triggers =
            dr_sql_query(x, "SELECT event_object_table, action_statement FROM "
                            "information_schema.triggers WHERE action_statement LIKE '%%@%%'");
        f->has_read_triggers = true;
    }
    for (size_t i = 0; i < f->triggers.count; i++) {
        const char *table = dr_sql_cell(&f->triggers, i, 0);
        if (!dr_sql_has_name(f->entry->text, table)) {
            continue;
        }
        const char *code = dr_sql_cell(&f->triggers, i, 1);
        const struct dr_sql_run_mentions list =
            dr_sql_run_find_variables(f->dialect, code, f->arena);
        for (size_t k = 0; k < list.count; k++) {
            if (json_object_get(f->variables, list.at[k].name) != nullptr) {
                return dr_fail(err, DR_INPUT,
                               "a trigger of %s uses @%s, which drover cannot set for it", table,
                               list.at[k].name);
            }
        }
    }
    return x->rc;
}

/* Refuses the functions whose result depends on the client's session, which a batch does not have.
 */
static enum dr_code check_functions(const struct run_file *f, struct dr_err *err)
{
    static const char concatenations[] = "group_concat json_arrayagg json_objectagg";
    const bool has_own_length = json_object_get(f->settings, "group_concat_max_len") != nullptr;
    if (has_own_length && dr_sql_scan_find(f->dialect, f->entry->text, concatenations) != nullptr) {
        return run_refuse_setting("group_concat_max_len", err);
    }
    if (f->dialect == DR_SQL_POSTGRES) {
        return DR_OK;
    }
    DR_NODE_ALL (n, f->syntax.root) {
        const bool is_bare_call =
            n->kind == DR_NODE_CALL && n->from == n->name && n->first == nullptr;
        if (is_bare_call &&
            dr_syntax_is(&f->syntax, n->name, RUN_ROW_COUNTS " found_rows total_changes")) {
            return dr_fail(err, DR_INPUT, "%s() has no value in a batch; write the number",
                           dr_syntax_name(&f->syntax, n->name));
        }
    }
    return DR_OK;
}

/* Appends the step of a DELETE or UPDATE. It counts in f->changes even if it is refused. */
static enum dr_code read_change(struct run_file *f, struct dr_err *err)
{
    f->changes++;
    f->is_after_update = f->syntax.root->kind == DR_NODE_UPDATE;
    DR_TRY(run_note_change(f, err));
    if (f->entry->end != nullptr && dr_starts_with(f->entry->end, "\\gset")) {
        return dr_fail(err, DR_INPUT, "\\gset can follow only a SELECT");
    }
    DR_TRY(check_functions(f, err));
    DR_TRY(check_triggers(f, err));

    DR_AUTO(json) json_t *uses = nullptr;
    DR_TRY(run_find_uses(f, f->entry->text, &uses, err));
    DR_TRY(follow_variables(f, uses, err));
    const char *sql = nullptr;
    DR_TRY(run_qualify(f, &sql, err));
    json_t *step = json_pack("{s:i, s:s, s:o, s:o}", "line", f->entry->line, "sql", sql, "keys",
                             keys_of(f, uses), "settings", json_copy(f->settings));
    return dr_json_add(f->run->steps, step, err);
}

/* ---- any statement ---- */

static enum dr_code refuse_statement(struct run_file *f, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    if (s->count == 0) {
        return dr_fail(err, DR_INPUT, "a comment is not closed");
    }
    if (dr_syntax_is(s, 0, "truncate")) {
        return dr_fail(err, DR_INPUT, "TRUNCATE cannot be run in batches; write DELETE FROM");
    }
    const bool has_object = s->count > 1 && dr_syntax_is(s, 0, "create alter drop");
    const long named_words = has_object ? 2 : 1;
    return dr_fail(err, DR_INPUT,
                   "%.40s cannot be run, because drover undoes only DELETE and UPDATE; run it by "
                   "hand, and remove it here",
                   dr_syntax_text(s, 0, named_words));
}

static enum dr_code read_with(struct run_file *f, struct dr_err *err)
{
    const struct dr_node *root = f->syntax.root;
    if (dr_node_find(root, DR_NODE_DELETE) != nullptr ||
        dr_node_find(root, DR_NODE_UPDATE) != nullptr) {
        return read_change(f, err);
    }
    bool may_write = root->kind == DR_NODE_UNKNOWN;
    DR_NODE_CHILDREN (cte, dr_node_child(root, DR_NODE_WITH)) {
        may_write |= cte->first->kind == DR_NODE_UNKNOWN;
    }
    if (may_write) {
        return dr_fail(err, DR_INPUT, "after WITH, only SELECT, DELETE and UPDATE can be run");
    }
    return run_read_query(f, err);
}

static enum dr_code read_use(struct run_file *f, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    if (s->count == 2) {
        return run_use_database(f, dr_syntax_name(s, 1), err);
    }
    return run_use_database(f, dr_syntax_text(s, 1, s->count), err); /* such as my-shop */
}

static enum dr_code read_do(struct run_file *f, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    const bool is_pause = dr_syntax_is(s, 1, "sleep") && s->count > 2 && s->end[2] + 1 == s->count;
    if (is_pause) {
        return run_pass_over(f, "drover paces itself");
    }
    return refuse_statement(f, err);
}

enum { PG = 1 << DR_SQL_POSTGRES, MY = 1 << DR_SQL_MARIADB, LITE = 1 << DR_SQL_SQLITE };

static const struct {
    unsigned dialects;
    const char *first_words;
    enum dr_code (*read)(struct run_file *f, struct dr_err *err);
} statements[] = {
    {PG | MY | LITE, "delete update", read_change},
    {PG | MY | LITE, "with", read_with},
    {PG | MY | LITE, "select values table ( explain", run_read_query},
    {PG | MY, "show", run_read_query},
    {MY, "describe desc checksum", run_read_query},
    {PG | MY | LITE, "begin start", run_read_begin},
    {PG | MY | LITE, "commit end", run_read_commit},
    {PG | MY | LITE, "rollback abort", run_read_rollback},
    {PG | MY | LITE, "savepoint release", run_read_savepoint},
    {PG | MY, "lock unlock", run_read_lock},
    {PG, "set reset discard", run_read_postgres_set},
    {MY, "set", run_read_mysql_set},
    {MY, "use", read_use},
    {MY, "do", read_do},
    {LITE, "pragma", run_read_pragma},
    {PG | LITE, "analyze analyse vacuum reindex cluster", run_read_maintenance},
    {MY, "analyze optimize", run_read_maintenance},
};

/* The statement as the server gets it: with the values of psql's variables. */
static enum dr_code fill_in(struct run_file *f, const char **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *uses = nullptr;
    *out = f->entry->text;
    if (f->dialect != DR_SQL_POSTGRES) {
        return DR_OK;
    }
    DR_TRY(run_find_uses(f, *out, &uses, err));
    DR_AUTO(json) json_t *values = run_values_of(uses, f->run->values);
    *out = dr_sql_run_fill(f->dialect, *out, values, f->arena);
    const struct dr_sql_token first = dr_sql_scan_after(f->dialect, (struct dr_sql_token){*out, 0});
    if (run_uses_late_value(f->run, uses) && !dr_sql_token_is(first, "select with delete update")) {
        return dr_fail(err, DR_INPUT, "its variable is known only when the file runs");
    }
    return DR_OK;
}

static enum dr_code check_end(const struct run_file *f, const char *sql, struct dr_err *err)
{
    const char *end = f->entry->end;
    const struct dr_sql_token semicolon = {dr_sql_scan_find(f->dialect, sql, ";"), 1};
    if (semicolon.at != nullptr && dr_sql_scan_after(f->dialect, semicolon).len > 0) {
        return dr_fail(err, DR_INPUT, "it holds several statements; write them one by one");
    }
    if (end != nullptr && !dr_is_listed(end, "\\g \\gx \\G") && !dr_starts_with(end, "\\gset")) {
        return dr_fail(err, DR_INPUT, "%.40s cannot be run; end the statement with a semicolon",
                       end);
    }
    return DR_OK;
}

/* Wikis and word processors put these into SQL that is copied from them. */
static enum dr_code check_look_alikes(const struct dr_syntax *s, struct dr_err *err)
{
    static const char *const look_alikes[][2] = {
        {"\xC2\xA0", "a no-break space"},  {"\xE2\x80\x8B", "a zero-width space"},
        {"\xE2\x80\x98", "a curly quote"}, {"\xE2\x80\x99", "a curly quote"},
        {"\xE2\x80\x9C", "a curly quote"}, {"\xE2\x80\x9D", "a curly quote"},
    };
    for (const struct dr_sql_token *t = s->token; t < s->token + s->count; t++) {
        const bool is_bare = dr_sql_is_name_byte(*t->at) && t->at[t->len - 1] != '\'';
        if (!is_bare) {
            continue;
        }
        for (size_t i = 0; i < sizeof look_alikes / sizeof look_alikes[0]; i++) {
            if (memmem(t->at, t->len, look_alikes[i][0], strlen(look_alikes[i][0])) != nullptr) {
                return dr_fail(err, DR_INPUT, "it has %s outside a text; type a plain one instead",
                               look_alikes[i][1]);
            }
        }
    }
    return DR_OK;
}

/* Sets f->syntax, and hands the entry to the reader for its first word. */
static enum dr_code read_statement(struct run_file *f, struct dr_err *err)
{
    const char *sql = nullptr;
    struct dr_err why = {};
    DR_TRY(fill_in(f, &sql, err));
    /* The tokens are there even if this fails, and may give a better message. */
    const enum dr_code parsed =
        dr_syntax_read_statement(f->dialect, sql, f->arena, &f->syntax, &why);
    DR_TRY(check_look_alikes(&f->syntax, err));
    for (size_t i = 0; i < sizeof statements / sizeof statements[0]; i++) {
        const bool is_for_dialect = (statements[i].dialects & (1U << f->dialect)) != 0;
        if (!is_for_dialect || !dr_syntax_is(&f->syntax, 0, statements[i].first_words)) {
            continue;
        }
        DR_TRY(check_end(f, sql, err));
        if (parsed != DR_OK) {
            return dr_fail_as(err, parsed, &why);
        }
        return statements[i].read(f, err);
    }
    return refuse_statement(f, err);
}

/* ---- the file ---- */

/* Whether the error is about one line, so that the others can still be checked. */
static bool is_about_line(const struct dr_err *err)
{
    return dr_causes_can_defer(err) || dr_code_retry(err->code) == DR_RETRY_NEVER;
}

/* Moves the error `rc` of a line into the request's causes, with the further ones of its preview,
 * and clears it in run->x too. An error that is not about the line ends the reading, and the causes
 * so far then take its place. */
static enum dr_code defer_refusal(struct run *run, int line, enum dr_code rc, struct dr_err *err)
{
    if (rc == DR_OK) {
        return DR_OK;
    }
    struct dr_causes *causes = run->request->causes;
    const struct dr_refusal_cause *previewed = dr_causes_first(run->previewed);
    const char *place = dr_sql_format(&run->x, "line %d", line);
    if (!run->request->is_rehearsed) { /* a child's step names its line */
        dr_wrap(err, "%s", place);
    }
    if (!is_about_line(err)) {
        if (dr_causes_first(causes) == nullptr) {
            return rc;
        }
        return dr_causes_raise(causes, err);
    }
    dr_causes_add(causes, err, nullptr);
    if (previewed != nullptr) { /* the first of them is the one in `err` */
        dr_causes_add_from(causes, previewed->next, place);
    }
    dr_err_clear(err);
    run->x.rc = DR_OK;
    return DR_OK;
}

static bool is_echo(const json_t *step)
{
    return dr_json_has_text(step, RUN_STEP_KEY, "echo");
}

/* An \echo is not worth an operation with parts, so beside a single step it is passed over. */
static void drop_echoes_if_plain(struct run_file *f)
{
    json_t *steps = f->run->steps;
    size_t others = 0;
    DR_JSON_EACH (step, steps) {
        if (!is_echo(step)) {
            others++;
        }
    }
    if (others != 1) {
        return;
    }
    size_t i = 0;
    while (i < json_array_size(steps)) {
        const json_t *step = json_array_get(steps, i);
        if (is_echo(step)) {
            note_passed_over(f, (int)dr_json_get_integer(step, "line"), RUN_ONLY_DISPLAY);
            (void)json_array_remove(steps, i);
        } else {
            i++;
        }
    }
}

static void warn_of_passed_over(const struct run_file *f)
{
    DR_JSON_MEMBERS (reason, lines, f->passed_over) {
        DR_AUTO(str) struct dr_str text = {};
        const size_t count = json_array_size(lines);
        for (size_t i = 0; i < count && i < NAMED_LINES_MAX; i++) {
            dr_str_addf(&text, "%s%d", i > 0 ? ", " : "",
                        (int)json_integer_value(json_array_get(lines, i)));
        }
        dr_warn(f->run->request->warnings, DR_WARN_PASSED_OVER, "line%s %s%s passed over: %s",
                count == 1 ? "" : "s", dr_str_text(&text), count > NAMED_LINES_MAX ? ", ..." : "",
                reason);
    }
}

static enum dr_code read_entry(struct run_file *f, struct dr_err *err)
{
    if (f->entry->is_command) {
        return run_read_command(f, err);
    }
    return read_statement(f, err);
}

/* The first pass. Fills run->steps, and leaves the refusals of lines in the request's causes. */
static enum dr_code read_entries(struct run_file *f, struct dr_err *err)
{
    struct run *run = f->run;
    f->entries = dr_sql_run_split(&run->reader.reading, dr_json_get_text(run->request->json, "sql"),
                                  f->arena);

    if (run->request->is_rehearsed && f->entries.count != 1) {
        return dr_fail(err, DR_INPUT, "with its variables, it is no longer one statement");
    }
    for (; f->position < f->entries.count && !f->is_ended; f->position++) {
        f->entry = &f->entries.at[f->position];
        const enum dr_code rc = read_entry(f, err);
        if (rc != DR_OK) {
            run_session_close(&f->session);
        }
        DR_TRY(defer_refusal(run, f->entry->line, rc, err));
    }
    int line = 0;
    const enum dr_code rc = run_check_committed(f, &line, err);
    DR_TRY(defer_refusal(run, line, rc, err));
    const bool is_empty = f->changes == 0 && dr_causes_first(run->request->causes) == nullptr;
    const bool is_too_long =
        f->changes > DR_SQL_RUN_STATEMENTS_MAX || json_array_size(run->steps) > STEPS_MAX;
    if (is_empty || is_too_long) {
        return dr_fail(err, DR_INPUT, "expected 1 to %d DELETE or UPDATE statements",
                       DR_SQL_RUN_STATEMENTS_MAX);
    }
    drop_echoes_if_plain(f);
    warn_of_passed_over(f);
    return DR_OK;
}

static void dr_auto_run_file(struct run_file *f)
{
    run_session_close(&f->session);
    json_decref(f->settings);
    json_decref(f->lasting_settings);
    json_decref(f->transaction.settings_at_begin);
    json_decref(f->variables);
    json_decref(f->passed_over);
}

static enum dr_code list_steps(struct run *run, struct dr_err *err)
{
    json_t *zone = json_object_get(run->request->json, "where_timezone");
    DR_AUTO(run_file)
    struct run_file f = {.run = run,
                         .arena = run->x.arena,
                         .dialect = run->x.dialect,
                         .settings = json_pack("{s:O*}", "zone", zone),
                         .lasting_settings = json_pack("{s:O*}", "zone", zone),
                         .variables = json_object(),
                         .passed_over = json_object()};
    return read_entries(&f, err);
}

enum dr_code run_fix_clock(struct run *run, struct dr_err *err)
{
    struct dr_sql_moment m = {.db = run->x.db, .named_zone = "UTC"};
    if (run->clock_us == 0) {
        DR_TRY(dr_sql_moment_read_clock(&m, run->x.arena, err));
        run->clock_us = m.clock.at_us;
    }
    return DR_OK;
}

/* The request's "moment" is encrypted with the archives, as the values may come from rows. */
static enum dr_code store_moment(const struct run *run, struct dr_err *err)
{
    DR_AUTO(json) json_t *values = json_copy(run->values);
    DR_JSON_MEMBERS (key, unused, run->late_keys) {
        (void)json_object_del(values, key);
    }
    const struct dr_stored_moment moment = {
        .is_present = true, .at_us = run->clock_us, .values = values};
    return dr_stored_moment_put(run->request->json, &moment, err);
}

/* The second pass. It also leaves refusals in the request's causes. */
static enum dr_code plan_changes(struct run *run, struct dr_err *err)
{
    DR_JSON_EACH (step, run->steps) {
        run->current = step;
        run->previewed = nullptr;
        if (json_object_get(step, RUN_STEP_KEY) != nullptr || run_is_ahead(step)) {
            continue;
        }
        const int line = (int)dr_json_get_integer(step, "line");
        const enum dr_code rc = run_plan_change(run, err);
        DR_TRY(defer_refusal(run, line, rc, err));
    }
    return DR_OK;
}

enum dr_code run_read_file(struct run *run, struct dr_err *err)
{
    DR_TRY(run->x.rc);
    DR_TRY(list_steps(run, err));
    run_expand_parts(run);
    run->is_plain = json_array_size(run->steps) == 1;
    if (!run->is_plain) {
        DR_TRY(run_fix_clock(run, err));
    }
    DR_TRY(plan_changes(run, err));
    DR_TRY(dr_causes_raise(run->request->causes, err));
    if (run->is_plain) {
        return DR_OK;
    }
    return store_moment(run, err);
}
