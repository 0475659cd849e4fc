/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "sql.update": a "sql.purge" whose ranges have computed masks. Its survey adds
 * "assignments" to the request, the checked text that follows SET. */
#include "jobs/sql/purge/kind.h"
#include "data/decision.h"

#include <text/jobs/sql/update/schema.yaml.h>

#include "base/digits.h"
#include "base/json_build.h"
#include "base/words.h"
#include "data/consent.h"
#include "data/warning.h"
#include "engine/plan/builder.h"
#include "jobs/sql/purge/access.h"
#include "jobs/sql/purge/options.h"
#include "jobs/sql/update/mistake.h"
#include "sql/db/sqldb.h"
#include "sql/parse/facts.h"
#include "sql/rows/mask.h"
#include "sql/select/assign.h"
#include "sql/select/purge_spec.h"
#include "sql/text/sqlscan.h"
#include "sql/text/sqltext.h"

static const struct dr_option options[] = {
    DR_OPTIONS_SQL_CHANGE(true, {"set", "COL=EXPR",
                                 "a new value, \"cents = price * 100\"; may be repeated",
                                 DR_OPT_TEXT, .key = "set", .is_many = true, .is_required = true,
                                 .shown = 6, .traits = DR_KEY_SELECTS}),
    {},
};

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    return dr_sql_purge_form.finish(d, err);
}

static const struct dr_form form = {
    .command = "sql update",
    .summary = "update rows of an SQL table",
    .help = "Builds a sql.update job and runs it. The rows are selected as for sql purge, or all "
            "with --allow-all. --set takes any expression of the database. Each row is changed "
            "exactly once, and a rollback puts the old values back (docs/guides/update.md).",
    .options = options,
    .finish = finish,
};

struct sql_update {
    struct dr_sql_purge purge; /* first, for the functions of that kind */
    struct dr_sql_mask_survey survey;
    enum dr_dialect dialect;
    bool may_stop_matching; /* the condition reads a column that is set */
    bool keeps_own_values;  /* without a query, values are computed once */
    const char *examples;   /* as JSON, where nothing can be rehearsed */
};

/* "set" as a list of texts. It is empty or NULL if "set" has none of its forms. */
static json_t *list_assignments(json_t *set, enum dr_dialect dialect)
{
    json_t *list = json_is_string(set) ? json_pack("[O]", set) : json_array(), *value;
    const char *name, quote = dialect == DR_SQL_MARIADB ? '`' : '"';
    for (size_t i = 0; (value = json_array_get(set, i)) != nullptr; i++) {
        dr_json_push(&list, json_is_string(value) ? json_incref(value) : nullptr);
    }
    json_object_foreach(set, name, value)
    {
        DR_AUTO(free) char *literal = dr_json_text(value);
        char real[DR_DIGITS_BYTES] = "";
        (void)dr_digits_of_real(json_real_value(value), DR_DIGITS_DOUBLE, real);
        const char *text = dr_json_get_text_or(set, name, json_is_real(value) ? real : literal);
        const bool is_good =
            !json_is_array(value) && !json_is_object(value) && !strchr(name, quote);
        dr_json_push(&list,
                     is_good ? json_sprintf("%c%s%c = %s", quote, name, quote, text) : nullptr);
    }
    return list;
}

/* Fills `s`, and gives each assigned column a computed mask in the update's survey. May set its
 * `may_stop_matching`. */
static enum dr_code read_set(const struct dr_request *r, const json_t *list, struct dr_sql_set *s,
                             struct dr_err *err)
{
    struct sql_update *u = r->details;
    struct dr_masks *m = &u->survey.masks;
    DR_TRY(dr_sql_set_read(s, list, err));
    *m = dr_sql_set_masks(s);
    for (uint32_t i = 0; i < m->count; i++) {
        u->may_stop_matching |=
            dr_sql_has_name(dr_json_get_string(r->json, "where"), m->mask[i].name);
    }
    return DR_OK;
}

static enum dr_code parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct sql_update *u = r->details;
    DR_AUTO(json) json_t *columns = json_object();
    struct dr_sql_set s = {nullptr, nullptr, dr_sql_purge_dialect(r), r->arena, .columns = columns};
    const json_t *set = nullptr;
    (void)dr_jr_any(jr, "assignments", false, &set); /* every survey replaces it */
    (void)dr_jr_string(jr, "set_earlier", false, &(const char *){nullptr}); /* from sql.run */
    DR_TRY(dr_jr_any(jr, "set", true, &set) ? DR_OK : jr->rc);
    DR_AUTO(json) json_t *list = list_assignments((json_t *)set, s.dialect);
    if (json_array_size(list) == 0) {
        return dr_fail(err, DR_INPUT,
                       "%s.set: expected assignments, as in [\"cents = price * 100\"]", jr->path);
    }
    struct dr_err why = {};
    if (read_set(r, list, &s, &why) != DR_OK) {
        return dr_fail_below(err, DR_INPUT, jr->path, &why);
    }
    r->mask = dr_masks_text(&u->survey.masks, r->arena);
    DR_TRY(dr_sql_purge_parse(jr, r, err));
    return dr_json_set(r->json, "set", json_incref(list), err);
}

static enum dr_code guard(const struct dr_request *r, struct dr_err *err)
{
    if (r->irreversible) {
        return dr_fail(err, DR_REFUSED,
                       "an update needs its archive to change each row exactly once; instead of "
                       "‹irreversible›, set ‹archive_days›: 1");
    }
    if (dr_sql_purge_of(r)->where && !json_object_get(r->json, "where") && !r->whole_collection) {
        return DR_REFUSE_WITHOUT(DR_CONSENT_ALL, err,
                                 "without ‹where›, every row would be updated; set "
                                 "‹whole_collection›: true if that is intended");
    }
    return DR_OK;
}

/* A rollback does not give those back, so the first rows would get other numbers than planned. */
static bool draws_numbers(const struct dr_sql_set *s)
{
    for (struct dr_sql_token t = {s->text, 0}; (t = dr_sql_scan_after(s->dialect, t)).len > 0;) {
        const struct dr_sql_token next = dr_sql_scan_after(s->dialect, t);
        if (dr_sql_token_is(t, "nextval setval") ||
            (dr_sql_token_is(t, "next") && dr_sql_token_is(next, "value"))) {
            return true;
        }
    }
    return false;
}

/* For a job that will run again. Writing the same value again loses nothing. */
static void check_repetition(const struct dr_request *r, const struct dr_sql_set *s,
                             const char *where)
{
    static const char text[] = "updated rows may still match, and each run changes those again; "
                               "let the condition leave them out";
    const struct sql_update *u = r->details;
    const bool builds_up =
        s->builds_up && !(u->may_stop_matching && dr_sql_set_ends_match(s, where));
    if (builds_up && (r->is_policy || r->run_time_s > 0)) {
        dr_require_decision(r->warnings, DR_LOSS_SELECTS_MORE, "repeated-changes", u->purge.table,
                            "%s", text);
    } else if (builds_up) { /* a person has given the same command again */
        dr_warn(r->warnings, DR_WARN_AFFECTS_APPLICATION, "%s", text);
    } else if (!u->may_stop_matching) {
        dr_warn(r->warnings, DR_WARN_REMARK, "%s", text);
    }
}

/* May warn, and set the request's `no_rehearsal`. Where nothing can be rehearsed, it reads the
 * update's `examples` from the server. */
static void predict(const struct dr_request *r, const struct dr_sql_set *s,
                    const struct dr_stored_moment *moment)
{
    struct sql_update *u = r->details;
    const char *where = dr_or_empty(u->purge.fixed.why ? moment->fixed_where : moment->where);
    if (dr_request_is_routine(r) || r->run_time_s > 0) {
        check_repetition(r, s, where);
    }
    if (draws_numbers(s)) {
        ((struct dr_request *)r)->no_rehearsal = "a trial would use up numbers of a sequence";
        return;
    }
    DR_AUTO(free) char *slice = nullptr;
    const bool is_untried = u->survey.is_reader || dr_sql_table_fires(s->table, DR_SQL_ON_UPDATE);
    if (is_untried && !r->is_policy && !r->is_rehearsed && !u->purge.fixed.has_values &&
        (u->purge.fixed.rows == 0 || dr_spool_read(r->slices, 0, &slice, nullptr) == DR_OK)) {
        where = dr_or_empty(moment->where);
        const char *zone = dr_purge_zone_of(moment);
        DR_AUTO(json) json_t *rows = dr_sql_set_show(s, slice ? slice : where, zone);
        DR_AUTO(free) char *text = dr_json_text_in_order(rows);
        u->examples = dr_arena_strdup(r->arena, dr_or_empty(text));
    }
}

/* Tells the survey whether it must compute values, by `keeps_own_values` and the purge's
 * `kept_set`. */
static enum dr_code choose_kept(const struct dr_request *r, const struct dr_sql_set *s,
                                struct dr_err *err)
{
    struct sql_update *u = r->details;
    const bool has_query = json_object_get(r->json, "kept") != nullptr;
    const char *why = nullptr;
    DR_TRY(dr_sql_set_judge(s, dr_masks_text(&u->survey.masks, r->arena), &why, err));
    if (why != nullptr && has_query) {
        return dr_fail(err, DR_REFUSED, "set: %s, so the result could depend on the batches", why);
    }
    u->keeps_own_values = why != nullptr;
    u->purge.kept_set = why != nullptr || has_query ? json_object_get(r->json, "set") : nullptr;
    return DR_OK;
}

/* Runs before the survey of the rows, and again with its moment. Sets "assignments" in r->json and
 * the update's masks, and then calls choose_kept or predict. */
static enum dr_code check_set(const struct dr_request *r, struct dr_sqldb *db,
                              const struct dr_stored_moment *moment, struct dr_err *err)
{
    struct sql_update *u = r->details;
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    DR_TRY(dr_sql_table_read(db, r->database, u->purge.table, 0, &t, err));
    u->dialect = t->dialect;
    DR_AUTO(json) json_t *columns = json_object();
    struct dr_sql_set s = {db, t, t->dialect, .arena = r->arena, .columns = columns};
    DR_TRY(read_set(r, json_object_get(r->json, "set"), &s, err));
    if (moment != nullptr && u->keeps_own_values) {
        DR_TRY(dr_sql_set_keep(&s, r->mask, err));
    }
    const enum dr_code rc = moment == nullptr ? dr_sql_mask_survey(db, &u->survey, r->arena, err)
                                              : dr_sql_set_fix(&s, moment, err);
    DR_TRY(rc == DR_DENIED && u->survey.is_reader ? DR_OK : rc);
    if (moment != nullptr) {
        predict(r, &s, moment);
    } else {
        DR_TRY(choose_kept(r, &s, err));
    }
    return dr_json_set(r->json, "assignments", json_string(s.text), err);
}

static enum dr_code visit(const struct dr_request *r, const struct dr_stored_moment *moment,
                          struct dr_err *err)
{
    struct dr_sqldb *db = nullptr;
    DR_TRY(dr_request_connect(r, &db, err));
    const enum dr_code rc = check_set(r, db, moment, err);
    dr_sqldb_close(db);
    return dr_sql_purge_suggest_tables(r, rc, err);
}

/* Also sets r->mask, and "where" and "assignments" in r->json. */
static enum dr_code survey(const struct dr_request *r, struct dr_store *store,
                           struct dr_survey **out, struct dr_err *err)
{
    struct sql_update *u = r->details;
    (void)json_object_set_new(r->json, "where", json_string(u->purge.where)); /* if it has one */
    DR_TRY(dr_sql_purge_find_table(r, store, err));
    u->survey = (struct dr_sql_mask_survey){r->database, u->purge.table, .warnings = r->warnings};
    DR_TRY(dr_sql_purge_check_reader(r, &u->survey.is_reader, err));
    DR_TRY(visit(r, nullptr, err));
    if (u->survey.no_rehearsal != nullptr) {
        ((struct dr_request *)r)->no_rehearsal = u->survey.no_rehearsal;
    }
    ((struct dr_request *)r)->mask = dr_masks_text(&u->survey.masks, r->arena);
    return dr_sql_purge_survey(r, store, out, err);
}

/* One pass reads no more than the plain UPDATE, and a backfill or a join may well select all rows.
 * So it sets r->allow_scan and r->may_select_all, except in a policy. Also sets r->why_alone, and
 * completes r->json. */
static enum dr_code resolve(struct dr_request *r, const struct dr_survey *s, struct dr_err *err)
{
    const struct sql_update *u = r->details;
    const char *where = dr_json_get_string(r->json, "where");
    r->allow_scan |= !r->is_policy;
    r->may_select_all = !r->is_policy && !dr_sql_has_negated_subquery(u->dialect, where) &&
                        (u->may_stop_matching || dr_sql_has_name(where, "exists") ||
                         json_object_get(r->json, "kept") != nullptr) &&
                        !update_takes_all_by_mistake(r, s, &u->survey.masks);
    r->why_alone = r->is_policy ? nullptr : "another update could change its rows a second time";
    DR_TRY(dr_sql_purge_resolve(r, s, err));
    const struct dr_stored_moment moment = dr_stored_moment_of(r->json);
    return visit(r, moment.is_present ? &moment : nullptr, err);
}

static enum dr_code plan(struct dr_plan *p, struct dr_err *err)
{
    const json_t *list = json_object_get(p->request->json, "set");
    for (size_t i = 0; i < json_array_size(list); i++) {
        dr_plan_add_scope(p, "set", "%s", json_string_value(json_array_get(list, i)));
    }
    const struct sql_update *u = p->request->details;
    dr_json_put(&p->extra, "examples", json_loads(u->examples ? u->examples : "[]", 0, nullptr));
    return dr_sql_purge_plan(p, err);
}

const struct dr_kind dr_sql_update_kind = {
    .name = "sql.update",
    .summary = "Update the selected rows of an SQL table",
    .say = {"update", "updates", "updated", "rows"},
    .policy = {.engines = "sqlite mysql postgres", .keys = "set", .table_key = "table"},
    .schema = schema_yaml,
    .form = &form,
    .keys = dr_sql_purge_keys,
    .has_own_database = true,
    .is_update = true,
    .needs_spec = true,
    .details_bytes = sizeof(struct sql_update),
    .parse = parse,
    .guard = guard,
    .survey = survey,
    .resolve = resolve,
    .plan = plan,
};
