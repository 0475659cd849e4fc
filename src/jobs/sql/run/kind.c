/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "sql.run". A job of one statement is replaced by the job that it means. With several,
 * each is a child of this kind, and so is read again when its turn comes. Planning thread. */
#include <string.h>
#include <text/jobs/sql/run/schema.yaml.h>
#include <unistd.h>

#include "base/file.h"
#include "base/text.h"
#include "data/consent.h"
#include "engine/job/children.h"
#include "engine/plan/builder.h"
#include "engine/plan/warnings.h"
#include "engine/request/parse.h"
#include "jobs/sql/family_options.h"
#include "jobs/sql/purge/options.h"
#include "jobs/sql/run/run_private.h"
#include "sql/text/sqltext.h"

static json_t *job_of(const struct dr_request *r, const json_t *statement)
{
    json_t *job = json_copy(r->json);
    (void)json_object_set(job, "sql", json_object_get(statement, "sql"));
    return job;
}

/* These guards have seen the preview, and stop a file half way only if it has no undo. */
static json_t *child_job_of(const struct dr_request *r, const json_t *statement)
{
    json_t *job = job_of(r, statement);
    const bool allows_all = r->whole_collection || !r->irreversible;
    (void)json_object_update_new(job, json_pack("{s:b, s:b, s:i, s:{}}", "allow_scan", 1,
                                                "whole_collection", allows_all, "max_items", 0,
                                                "tuning"));
    (void)json_object_del(job, "set_earlier");
    if (json_object_get(statement, "set_earlier") != NULL) {
        (void)json_object_set(job, "set_earlier", json_object_get(statement, "set_earlier"));
    }
    return job;
}

static enum dr_code preview(struct run *run, const json_t *job, struct dr_err *err)
{
    DR_AUTO(json) json_t *child_job = child_job_of(run->request, run->current);
    DR_AUTO(json) json_t *stored_as = dr_child_job(run->request, child_job);
    DR_AUTO(prepared)
    struct dr_prepared p = {.stored_as = stored_as,
                            .assumes_consent = run->request->assumes_consent};
    const enum dr_code rc = dr_child_preview(run->context, job, &p, err);
    run->previewed = dr_causes_create(run->request->arena);
    if (p.request != NULL) {
        dr_causes_add_from(run->previewed, dr_causes_first(p.request->causes), NULL);
    }
    for (const struct dr_warning *w =
             rc != DR_OK ? NULL : dr_warnings_first(dr_plan_warnings(p.plan, run->x.arena));
         w != NULL; w = w->next) {
        if (!w->is_hint &&
            (w->code != DR_WARN_REFERENCED_ROWS || json_object_size(run->changed) == 0)) {
            dr_warn(run->request->warnings, w->code, "%s: %s", p.plan->target, w->text);
        }
    }
    if (rc == DR_OK) {
        dr_child_note_rehearsal(run->request, p.plan);
    }
    (void)json_object_set_new(run->current, "rows",
                              json_integer(rc == DR_OK ? (json_int_t)p.plan->estimated : 0));
    return rc;
}

/* Tells an update which columns of its table earlier statements set (sql/rows/update.h), and adds
 * its own. */
static enum dr_code note_set_columns(struct run *run, const json_t *job, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str columns = {0};
    const json_t *set = json_object_get(job, "set");
    if (set == NULL) {
        return DR_OK;
    }
    const char *table = dr_json_get_text(job, "table");
    json_t *earlier = json_object_get(run->set, table);
    if (earlier != NULL) {
        DR_TRY(dr_json_set(run->current, "set_earlier", json_incref(earlier), err));
    }
    dr_str_add(&columns, dr_json_get_text_or(run->set, table, "\n"));
    for (size_t i = 0; i < json_array_size(set); i++) {
        const char *text = json_string_value(json_array_get(set, i));
        DR_AUTO(free) char *line = dr_asprintf("\n%.*s\n", (int)strcspn(text, "="), text);
        if (strstr(dr_str_text(&columns), line) == NULL) {
            dr_str_add(&columns, line + 1);
        }
    }
    return dr_json_set(run->set, table, json_string(dr_str_text(&columns)), err);
}

/* Earlier statements may remove the cause of a refusal, unless it also holds without any row. */
static enum dr_code check_statement(struct run *run, json_t *job, struct dr_err *err)
{
    const enum dr_code made = run_make_job(run, job, err);
    DR_TRY(note_set_columns(run, job, err));
    const enum dr_code rc = made == DR_OK ? preview(run, job, err) : made;
    const char *table, *where = dr_json_get_text(job, "where");
    json_t *unused;
    bool depends = false;
    DR_TRY(where == NULL ? rc : run->x.rc);
    json_object_foreach(run->changed, table, unused)
    {
        depends |= dr_sql_has_name(dr_json_get_text(run->current, "sql"), table);
    }
    const bool may_pass = err->consent == DR_CONSENT_CHILDREN
                              ? made == DR_OK && json_object_size(run->changed) > 0
                              : err->consent == DR_CONSENT_NONE && depends;
    if (depends) {
        dr_warn(run->request->warnings, DR_WARN_NOT_CHECKED,
                "later statements read what earlier ones change, so their counts may change");
    }
    table = dr_json_get_text(job, "table");
    const bool has_deleted =
        json_object_get(job, "set") == NULL || dr_json_get_flag(run->changed, table);
    DR_TRY(dr_json_set(run->changed, table, json_boolean(has_deleted), err));
    if (rc == DR_OK || !may_pass) {
        return rc;
    }
    const char *unchecked = dr_sql_format(
        &run->x, "line %d can be counted and checked only after the statements before it",
        (int)dr_json_get_integer(run->current, "line"));
    dr_warn(run->request->warnings, DR_WARN_NOT_CHECKED, "%s", unchecked);
    dr_child_note_untested(run->request, unchecked);
    dr_err_clear(err);
    DR_TRY(dr_json_set(job, "where", json_sprintf("1 = 0 AND %s", where), err));
    return preview(run, job, err);
}

/* Later statements are checked too, if it is known what the refused one would change. */
static enum dr_code defer_refusal(struct run *run, const json_t *job, enum dr_code rc,
                                  struct dr_err *err)
{
    struct dr_causes *causes = run->request->causes;
    const struct dr_refusal_cause *first = dr_causes_first(run->previewed);
    const char *line =
        dr_sql_format(&run->x, "line %d", (int)dr_json_get_integer(run->current, "line"));
    if (!run->request->is_rehearsed) { /* a child's step names its line */
        dr_wrap(err, "%s", line);
    }
    DR_TRY(dr_causes_defer(causes, rc, err));
    dr_causes_add_from(causes, first == NULL ? NULL : first->next, line);
    const bool is_known = json_object_get(job, "where") != NULL && dr_sql_ok(&run->x);
    return is_known ? DR_OK : dr_causes_raise(causes, err);
}

static enum dr_code read_statements(struct run *run, struct dr_err *err)
{
    struct dr_request *r = run->request;
    DR_TRY(run->x.rc);
    DR_TRY(dr_sql_run_split(&run->reader, dr_json_get_text(r->json, "sql"), run->statements,
                            r->warnings, err));
    const size_t count = json_array_size(run->statements);
    if (count == 0 || count > DR_SQL_RUN_STATEMENTS_MAX) {
        return dr_fail(err, DR_INPUT, "expected 1 to %d statements", DR_SQL_RUN_STATEMENTS_MAX);
    }
    for (size_t i = 0; i < count; i++) {
        run->current = json_array_get(run->statements, i);
        run->previewed = NULL;
        DR_AUTO(json) json_t *job = job_of(r, run->current);
        const enum dr_code rc =
            count == 1 ? run_make_job(run, job, err) : check_statement(run, job, err);
        DR_TRY(rc == DR_OK ? DR_OK : defer_refusal(run, job, rc, err));
        if (count == 1 && rc == DR_OK) {
            json_decref(r->json);
            r->json = json_incref(job);
        }
    }
    return dr_causes_raise(r->causes, err);
}

static enum dr_code locate(struct dr_request *r, const struct dr_context *context,
                           struct dr_err *err)
{
    struct run *run = r->details;
    struct dr_sqldb *db = NULL;
    DR_AUTO(json) json_t *changed = json_object();
    DR_AUTO(json) json_t *set = json_object();
    DR_TRY(dr_sqldb_open_any(r->store_url, &db, err));
    const struct dr_sqldb_info *info = dr_sqldb_info(db);
    *run =
        (struct run){r, context, dr_sql_script(db, r->arena, err), .changed = changed, .set = set};
    run->reader = (struct dr_sql_run_reader){
        {.dialect = info->dialect, info->is_mysql}, r->arena, run_accepts, run};
    run->statements = json_array();
    r->why_alone = "these statements could change its rows a second time";
    if (info->dialect == DR_SQL_MARIADB) {
        run->reader.reading.sql_mode = dr_sql_string(&run->x, "SELECT @@global.sql_mode");
    }
    run->x.zone = info->zone[0] != '\0' ? info->zone : NULL;
    const enum dr_code rc = read_statements(run, err);
    dr_sql_script_fini(&run->x);
    dr_sqldb_close(db);
    return rc;
}

static enum dr_code survey(const struct dr_request *r, struct dr_store *store,
                           struct dr_survey **out, struct dr_err *err)
{
    *out = dr_memdup(&(struct dr_survey){.database = r->database}, sizeof **out);
    return DR_OK;
}

static enum dr_code plan(struct dr_plan *p, struct dr_err *err)
{
    const struct run *run = p->request->details;
    uint64_t rows = 0;
    json_t *changes = json_object();
    p->facts = json_pack("{s:o}", "changes", changes);
    for (uint32_t i = 0; i < json_array_size(run->statements); i++) {
        const json_t *statement = json_array_get(run->statements, i);
        DR_AUTO(json) json_t *job = child_job_of(p->request, statement);
        json_t *made = json_object_get(statement, "job");
        const char *table = dr_plan_text(p, "%s.%s", dr_json_get_text(made, "database"),
                                         dr_json_get_text(made, "table"));
        DR_TRY(dr_json_set(changes, table, json_true(), err));
        const struct dr_child child = {
            "main", dr_plan_text(p, "line %d", (int)dr_json_get_integer(statement, "line")), i,
            .job = job, .estimated = dr_json_get_count(statement, "rows")};
        (void)dr_plan_add_child(p, &child);
        dr_plan_add_scope(p, child.title, "%s selected now by %s",
                          dr_plan_count_text(p, child.estimated),
                          dr_plan_json_text(p, json_incref(made)));
        rows += child.estimated;
    }
    p->is_described_by_scope = true;
    return p->request->tuning.max_items == 0 || rows <= p->request->tuning.max_items
               ? DR_OK
               : dr_fail(err, DR_REFUSED, "%s rows are selected, but \"max_items\" allows %s",
                         dr_plan_count_text(p, rows),
                         dr_plan_count_text(p, p->request->tuning.max_items));
}

static enum dr_code parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    (void)dr_jr_string(jr, "store", true, &(const char *){NULL});
    (void)dr_jr_string(jr, "sql", true, &(const char *){NULL});
    (void)dr_jr_string(jr, "set_earlier", false, &(const char *){NULL}); /* of a child */
    (void)dr_jr_bool(jr, "with_children", false, &(bool){false});
    (void)dr_jr_bool(jr, "allow_no_key", false, &(bool){false});
    (void)dr_jr_any(jr, "replicas", false, &(const json_t *){NULL});
    dr_request_read_sql_consent(jr, r);
    struct dr_jr copy = *jr; /* "database" stays an unknown key: statements name their own */
    return dr_sql_purge_read_database(&copy, r, err);
}

static void release(void *details)
{
    json_decref(((struct run *)details)->statements);
}

/* A file in UTF-8 is taken as it is, because blanks at the end of a line may be part of a text. */
static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    const json_t *words = json_object_get(d->job, "sql");
    const char *path = dr_json_get_text(d->given, "file"),
               *word = json_string_value(json_is_array(words) ? json_array_get(words, 0) : words);
    DR_AUTO(free) char *data = NULL, *decoded = NULL;
    size_t bytes = json_array_size(words) + (path != NULL);
    if (bytes > 1 || (word == NULL && path == NULL && isatty(STDIN_FILENO))) {
        return dr_fail(err, DR_USAGE,
                       "give the SQL as one argument in quotes, with --file, or on standard input");
    }
    if (word == NULL || (json_is_array(words) && strcmp(word, "-") == 0)) {
        const enum dr_code rc = path != NULL && strcmp(path, "-") != 0
                                    ? dr_file_load(path, DR_SQL_RUN_BYTES_MAX, &data, &bytes, err)
                                    : dr_file_read_whole(STDIN_FILENO, "standard input",
                                                         DR_SQL_RUN_BYTES_MAX, &data, &bytes, err);
        DR_TRY(rc != DR_OK            ? DR_INPUT
               : strlen(data) < bytes ? dr_text_decode("the SQL", data, bytes, &decoded, err)
                                      : DR_OK);
        word = decoded != NULL ? decoded : data;
    }
    return dr_json_set(d->job, "sql", json_string(word), err);
}

static const struct dr_option options[] = {
    DR_OPTION_STORE,
    {"file", "FILE", "read the statements from this file", .type = DR_OPT_TEXT},
    {"with-children", NULL, "also delete all rows that depend on the chosen ones", DR_OPT_FLAG,
     .key = "with_children", .traits = DR_KEY_PLAIN},
    DR_OPTION_SQL_REPLICA,
    DR_OPTIONS_SQL_GUARDS,
    DR_OPTIONS_SQL_CONSENT,
    DR_OPTIONS_ERASE,
    {0},
};

static const struct dr_form form = {
    .command = "sql run",
    .summary = "run DELETE and UPDATE statements in batches, with an undo",
    .help = "Turns each statement into a sql.purge or sql.update job, shows it and runs it. Reads "
            "the argument, --file or standard input: up to 10,000 statements and 2 MiB. Several "
            "statements are one operation with one rollback, but not one transaction. A statement "
            "without WHERE needs --allow-all.",
    .options = options,
    .name_key = "sql",
    .name_word = "[STATEMENT]",
    .takes_words = true,
    .finish = finish,
};

const struct dr_kind dr_sql_run_kind = {
    .name = "sql.run",
    .summary = "Run DELETE and UPDATE statements",
    .say = {"change", "changes", "changed", "rows"},
    .schema = schema_yaml,
    .form = &form,
    .runner = &dr_child_runner,
    .keys = (const struct dr_option[]){{.key = "sql", .traits = DR_KEY_PLAIN}, {0}},
    .has_own_database = true,
    .details_bytes = sizeof(struct run),
    .parse = parse,
    .locate = locate,
    .survey = survey,
    .plan = plan,
    .release = release,
};
