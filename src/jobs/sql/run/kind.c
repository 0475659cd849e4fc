/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "sql.run". A job of one statement is replaced by the job that it means. With several,
 * each is a child of this kind, and so is read again when its turn comes. Planning thread. */
#include <text/jobs/sql/run/schema.yaml.h>

#include "engine/job/children.h"
#include "engine/plan/builder.h"
#include "engine/request/parse.h"
#include "jobs/sql/family_options.h"
#include "jobs/sql/purge/options.h"
#include "jobs/sql/run/run_private.h"
#include "jobs/sql/run/variables.h"

/* Connects, and reads the file into r->details, with a preview of each change. If the file is one
 * plain change, that statement's job replaces r->json. */
static enum dr_code locate(struct dr_request *r, const struct dr_context *context,
                           struct dr_err *err)
{
    struct run *run = r->details;
    struct dr_sqldb *db = nullptr;
    DR_AUTO(json) json_t *changed = json_object();
    DR_AUTO(json) json_t *set = json_object();
    DR_TRY(dr_request_connect(r, &db, err));
    const struct dr_sqldb_info *info = dr_sqldb_info(db);
    *run = (struct run){
        .request = r,
        .context = context,
        .x = dr_sql_script(db, r->arena, err),
        .steps = json_array(),
        .changed = changed,
        .set = set,
        .values = json_object(),
        .late_keys = json_object(),
    };
    run->reader = (struct dr_sql_run_reader){
        .reading = {.dialect = info->dialect, .is_mysql = info->is_mysql, .version = info->version},
        .arena = r->arena,
        .accepts = run_accepts,
        .arg = run,
    };
    r->why_alone = "these statements could change its rows a second time";
    if (info->dialect == DR_SQL_MARIADB) {
        run->reader.reading.sql_mode = dr_arena_strdup(r->arena, info->sql_mode);
    }

    const enum dr_code rc = run_read_file(run, err);
    dr_sql_script_fini(&run->x);
    dr_sqldb_close(db);
    if (rc == DR_OK && run->plain_job != nullptr) {
        json_decref(r->json);
        r->json = json_incref(run->plain_job);
    }
    return rc;
}

/* Reads nothing, because each change has its own survey. */
static enum dr_code survey(const struct dr_request *r, struct dr_store *store,
                           struct dr_survey **out, struct dr_err *err)
{
    *out = dr_memdup(&(struct dr_survey){.database = r->database}, sizeof **out);
    return DR_OK;
}

static bool has_exact_count(const json_t *step)
{
    return !dr_json_get_flag(step, "is_dependent") && !dr_json_get_flag(step, "approximate");
}

/* A change with children reaches tables that it does not name, so any other may share its rows. */
static bool has_exact_total(const json_t *steps)
{
    size_t changes = 0;
    bool has_children = false;
    DR_JSON_EACH (step, steps) {
        const json_t *job = json_object_get(step, "job");
        if (!has_exact_count(step)) {
            return false;
        }
        changes += job != nullptr;
        has_children |= dr_json_has_text(job, "kind", DR_SQL_FAMILY_NAME);
    }
    return !has_children || changes == 1;
}

/* Appends ", 12 rows:", or as much as is known of that number. */
static void describe_rows(struct dr_plan *p, const json_t *step, struct dr_str *text)
{
    const uint64_t rows = dr_json_get_count(step, "rows");
    const char *about = dr_json_get_flag(step, "approximate") ? "about " : "";
    const char *count = dr_plan_count_text(p, rows);
    if (rows == 0 && !has_exact_count(step)) {
        dr_str_add(text, ", rows not known:");
    } else if (dr_json_get_flag(step, "is_dependent")) {
        dr_str_addf(text, ", rows not known (%s%s match now):", about, count);
    } else {
        dr_str_addf(text, ", %s%s row%s:", about, count, rows == 1 ? "" : "s");
    }
}

/* Appends " set price = 0 where id < 13". */
static void describe_job(const json_t *job, struct dr_str *text)
{
    const char *separator = " set";
    DR_JSON_EACH (assignment, json_object_get(job, "set")) {
        dr_str_addf(text, "%s %s", separator, json_string_value(assignment));
        separator = ",";
    }
    const char *query = dr_json_get_text(json_object_get(job, "kept"), "query");
    if (query != nullptr) {
        dr_str_addf(text, " computed once by %s", query);
    } else {
        dr_str_addf(text, " where %s", dr_json_get_string(job, "where"));
    }
}

/* Adds to the plan's scope: "update shop.orders, 12 rows: set price = 0 where id < 13". */
static void describe_change(struct dr_plan *p, const json_t *step, const char *title,
                            const char *table)
{
    DR_AUTO(str) struct dr_str text = {};
    const json_t *job = json_object_get(step, "job");
    const bool is_update = json_object_get(job, "set") != nullptr;
    dr_str_addf(&text, "%s %s", is_update ? "update" : "delete from", table);
    if (dr_json_has_text(job, "kind", DR_SQL_FAMILY_NAME)) {
        dr_str_add(&text, " with children");
    }
    describe_rows(p, step, &text);

    const json_t *uses = json_object_get(json_object_get(step, "keys"), "uses");
    if (run_uses_late_value(p->request->details, uses)) {
        /* The job has only a preview of that value, so show the statement with its variable. */
        dr_str_addf(&text, " %s", dr_json_get_string(step, "sql"));
    } else {
        describe_job(job, &text);
    }
    dr_plan_add_scope(p, title, "%s", text.data);
}

/* Adds the child that runs a DELETE or UPDATE, its line of the scope, and its table to the plan's
 * facts. */
static void add_change(struct dr_plan *p, const json_t *step, const char *title, uint32_t stage)
{
    DR_AUTO(json) json_t *job = run_child_job(p->request, step);
    const json_t *made = json_object_get(step, "job");
    const char *table = dr_plan_text(p, "%s.%s", dr_json_get_text(made, "database"),
                                     dr_json_get_text(made, "table"));
    const struct dr_child child = {
        .node = "main",
        .title = title,
        .stage = stage,
        .job = job,
        .estimated = dr_json_get_count(step, "rows"),
    };
    (void)json_object_set_new(json_object_get(p->facts, "changes"), table, json_true());
    (void)dr_plan_add_child(p, &child);
    describe_change(p, step, title, table);
}

/* Adds a child that only chooses the rows of one table of a statement (parts.c). */
static void add_step_ahead(struct dr_plan *p, const json_t *step, const char *title, uint32_t stage)
{
    DR_AUTO(json) json_t *job = run_child_job(p->request, step);
    const struct dr_child child = {.node = "main", .title = title, .stage = stage, .job = job};
    (void)dr_plan_add_child(p, &child);
}

/* Adds a step for runner.c, such as a check or the assignment of a variable. */
static void add_own_step(struct dr_plan *p, json_t *step, const char *title, uint32_t stage)
{
    const struct dr_plan_step own = {.kind = DR_STEP_COPY,
                                     .node = "main",
                                     .query = dr_plan_json_text(p, json_incref(step)),
                                     .rollback_query =
                                         p->request->irreversible ? nullptr : DR_PLAN_UNDO_NOTHING,
                                     .stage = stage,
                                     .is_estimate_known = true,
                                     .title = title};
    (void)dr_plan_add_step(p, &own);
    if (json_object_get(step, "about") != nullptr) {
        dr_plan_add_scope(p, title, "%s", dr_json_get_string(step, "about"));
    }
}

/* Whether the step before belongs to the same statement. One with several targets has a step for
 * each. */
static bool continues_change(const json_t *steps, size_t i)
{
    if (i == 0) {
        return false;
    }
    const json_t *step = json_array_get(steps, i);
    const json_t *before = json_array_get(steps, i - 1);
    const bool follows_change = json_object_get(before, RUN_STEP_KEY) == nullptr;
    return follows_change &&
           json_equal(json_object_get(before, "line"), json_object_get(step, "line"));
}

static enum dr_code check_max_items(struct dr_plan *p, uint64_t rows, struct dr_err *err)
{
    const uint64_t max_items = p->request->tuning.max_items;
    if (max_items > 0 && rows > max_items) {
        return dr_fail(err, DR_REFUSED, "%s rows are selected, but ‹max_items› allows %s",
                       dr_plan_count_text(p, rows), dr_plan_count_text(p, max_items));
    }
    return DR_OK;
}

/* Gives each step its own stage, so that they run in the order of the file. An own step that has
 * "counted_steps" learns there how far back the latest change begins. */
static enum dr_code plan(struct dr_plan *p, struct dr_err *err)
{
    const struct run *run = p->request->details;
    uint64_t rows = 0;
    uint32_t changed_from = 0; /* the first step of the latest change */
    p->selection = dr_json_get_text(p->request->json, "sql"); /* it has the values of variables */
    p->facts = json_pack("{s:{}}", "changes");
    if (!has_exact_total(run->steps)) {
        DR_TRY(dr_json_set(p->facts, "approximate", json_true(), err));
    }
    for (uint32_t i = 0; i < json_array_size(run->steps); i++) {
        json_t *step = json_array_get(run->steps, i);
        const char *title = dr_plan_text(p, "line %d", (int)dr_json_get_integer(step, "line"));
        if (json_object_get(step, RUN_STEP_KEY) != nullptr) {
            dr_json_increase(step, "counted_steps", i - changed_from);
            add_own_step(p, step, title, i);
        } else if (run_is_ahead(step)) {
            add_step_ahead(p, step, title, i);
            p->holds_rows = true;
        } else {
            if (!continues_change(run->steps, i)) {
                changed_from = i;
            }
            add_change(p, step, title, i);
        }
        rows += dr_json_get_count(step, "rows");
    }
    p->holds_rows |= p->request->kind->reveals_rows(p->request);
    p->is_described_by_scope = true;
    return check_max_items(p, rows, err);
}

/* Only checks the types of most keys. Their values stay in r->json, from which each change's job is
 * copied. */
static enum dr_code parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    (void)dr_jr_string(jr, "store", true, &(const char *){nullptr});
    (void)dr_jr_string(jr, "sql", true, &(const char *){nullptr});
    (void)dr_jr_any(jr, DR_STORED_MOMENT_KEY, false,
                    &(const json_t *){nullptr}); /* every plan replaces it */
    /* A file gives these to its children. */
    (void)dr_jr_string(jr, "set_earlier", false, &(const char *){nullptr});
    (void)dr_jr_i64(jr, "clock_us", false, 1, INT64_MAX, &(int64_t){});
    (void)dr_jr_string(jr, "where_timezone", false, &(const char *){nullptr});
    (void)dr_jr_object(jr, RUN_PART_KEY, false, &(const json_t *){nullptr});
    (void)dr_jr_object(jr, RUN_AHEAD_KEY, false, &(const json_t *){nullptr});
    (void)dr_jr_object(jr, "variables", false, &(const json_t *){nullptr});
    (void)dr_jr_bool(jr, "with_children", false, &(bool){false});
    (void)dr_jr_bool(jr, "allow_no_key", false, &(bool){false});
    (void)dr_jr_any(jr, "replicas", false, &(const json_t *){nullptr});
    dr_request_read_sql_consent(jr, r);
    struct dr_jr copy = *jr; /* "database" stays an unknown key: statements name their own */
    return dr_sql_purge_read_database(&copy, r, err);
}

/* A value that a variable takes from a row is shown in the plan, and in the jobs of children. */
static bool reveals_rows(const struct dr_request *r)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    const struct dr_sql_reading reading = {.dialect = run_dialect_of(r->store_url),
                                           .version = UINT32_MAX};
    return dr_sql_run_may_keep_row(&reading, dr_json_get_string(r->json, "sql"), arena);
}

static void release(void *details)
{
    const struct run *run = details;
    json_decref(run->steps);
    json_decref(run->plain_job);
    json_decref(run->values);
    json_decref(run->late_keys);
}

static const struct dr_option options[] = {
    DR_OPTION_STORE,
    {"file", "FILE", "read the statements from this file; also -f", .type = DR_OPT_TEXT},
    {"with-children", nullptr, "also delete all rows that depend on the selected ones", DR_OPT_FLAG,
     .key = "with_children", .traits = DR_KEY_PLAIN},
    DR_OPTION_SQL_REPLICA,
    DR_OPTIONS_SQL_GUARDS,
    DR_OPTIONS_SQL_CONSENT,
    DR_OPTIONS_ERASE,
    {},
};

static const struct dr_form form = {
    .command = "sql run",
    .summary = "run DELETE and UPDATE statements in batches, with an undo",
    .help = "Turns each DELETE and UPDATE into a sql.purge or sql.update job, shows it and runs "
            "it. Reads the argument, --file (-f) or standard input: up to 10,000 of them and 2 "
            "MiB, in UTF-8 or UTF-16. A file is one operation with one now() and one rollback, "
            "but not one transaction. It may have settings, variables, ANALYZE, and SELECTs, "
            "whose first 20 rows are shown. Lines that cannot be kept are refused before anything "
            "runs. A statement without WHERE needs --allow-all.",
    .options = options,
    .name_key = "sql",
    .name_word = "[STATEMENT]",
    .takes_words = true,
    .finish = run_load,
};

const struct dr_kind dr_sql_run_kind = {
    .name = "sql.run",
    .summary = "Run DELETE and UPDATE statements",
    .say = {"change", "changes", "changed", "rows"},
    .schema = schema_yaml,
    .form = &form,
    .runner = &run_runner,
    .keys = (const struct dr_option[]){{.key = "sql", .traits = DR_KEY_PLAIN}, {}},
    .has_own_database = true,
    .details_bytes = sizeof(struct run),
    .parse = parse,
    .locate = locate,
    .survey = survey,
    .plan = plan,
    .reveals_rows = reveals_rows,
    .release = release,
};
