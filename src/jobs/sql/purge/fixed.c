/* SPDX-License-Identifier: Apache-2.0 */
/* The keys of a purge that its plan fixes: those of a list, and those of an expression that the
 * purge itself could change. Used by the purge with children too. Planning thread. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/json_build.h"
#include "base/url.h"
#include "engine/plan/builder.h"
#include "engine/request/slices.h"
#include "jobs/sql/purge/kind.h"
#include "sql/select/purge_spec.h"
#include "sql/table/guard.h"
#include "sql/text/sqlclock.h"
#include "store/legal_hold.h"

enum { SCAN_ITEMS = 10000, SCAN_BYTES = 4 * 1024 * 1024, SCAN_MS = 1000 };

/* ---- the job ---- */

enum dr_code dr_sql_purge_read_list(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_sql_purge *p = r->details;
    const json_t *keys = NULL;
    const json_t *columns = NULL;
    const json_t *ignored = NULL;
    (void)dr_jr_any(jr, "slices", false, &ignored);
    (void)dr_jr_any(jr, "list_hash", false, &ignored);
    p->is_listed = dr_jr_any(jr, "listed_keys", false, &ignored);
    p->is_listed |= dr_jr_any(jr, "keys", false, &keys);
    bool is_good = !dr_jr_array(jr, "keys_columns", false, DR_KEY_PARTS_MAX, &columns) ||
                   (p->is_listed && json_array_size(columns) > 0);
    if (jr->rc != DR_OK) {
        return jr->rc;
    }
    for (size_t i = 0; i < json_array_size(columns); i++) {
        is_good = is_good && json_string_length(json_array_get(columns, i)) > 0;
    }
    if (!is_good) {
        return dr_fail(err, DR_INPUT,
                       "%s.keys_columns: expected the names of columns, and a list of keys",
                       jr->path);
    }
    if (keys != NULL && !json_is_array(keys) && !json_is_string(keys)) {
        return dr_fail(err, DR_INPUT, "%s.keys: expected a list, or the text of a CSV file",
                       jr->path);
    }
    if (p->is_listed && p->mode != DR_SQL_ROWS) {
        return dr_fail(err, DR_INPUT, "%s.keys: only with mode \"rows\"", jr->path);
    }
    p->list = keys;
    r->slices = dr_spool_create();
    return DR_OK;
}

/* ---- the survey ---- */

json_t *dr_sql_purge_first_spec(const struct dr_request *r)
{
    const struct dr_sql_purge *p = r->details;
    json_t *spec = json_copy(r->json);
    (void)json_object_del(spec, "moment");
    if (p->where == NULL && (p->is_listed || r->age != NULL)) {
        dr_json_put(&spec, "where",
                    json_string(r->age != NULL ? DR_SQL_EVERY_ROW : DR_PURGE_NO_ROW));
    }
    if (r->age != NULL) {
        dr_json_put(&spec, "age_where",
                    json_string(r->age->has_limit ? p->age.condition : DR_SQL_EVERY_ROW));
    }
    return spec;
}

static bool is_file(const char *url)
{
    return dr_url_is_file(url);
}

static enum dr_code guard_fixed(const struct dr_request *r, const struct dr_collection *c,
                                struct dr_err *err)
{
    const struct dr_sql_fixed *f = &dr_sql_purge_of(r)->fixed;
    const bool has_last = json_object_get(r->json, "last_key") != NULL;
    if (has_last || dr_json_get_flag(r->json, "drop_partitions")) {
        return dr_fail(err, DR_REFUSED,
                       "%s: the keys are fixed by the plan, because %s; leave out \"%s\"", c->name,
                       f->why, has_last ? "last_key" : "drop_partitions");
    }
    return DR_OK;
}

enum dr_code dr_sql_purge_fix(const struct dr_request *r, struct dr_sql_selection *s,
                              json_t *moment, struct dr_collection *c, struct dr_err *err)
{
    struct dr_sql_purge *p = r->details;
    struct dr_sqldb *db = NULL;
    if (p->is_listed && p->list == NULL) {
        return dr_fail(err, DR_INPUT, "\"listed_keys\" belongs to a stored job; give \"keys\"");
    }
    s->schema = r->database;
    s->table = p->table;
    s->where = p->where == NULL && r->age == NULL ? NULL : dr_json_get_text(moment, "where");
    s->newest = r->age != NULL && r->age->newest.count > 0 ? &r->age->newest : NULL;
    s->among = dr_json_get_text(moment, "written_where");
    s->zone = dr_purge_zone(dr_json_get_text(moment, "timezone"));
    s->list = p->list;
    s->unmasked = dr_json_get_text(r->json, "unmasked");
    s->list_columns = json_object_get(r->json, "keys_columns");
    s->allows_triggers = r->allow_triggers;
    s->allows_scan = r->allow_scan;
    s->asks_extent = c->selected != DR_EXTENT_COUNTED;
    enum dr_code rc = dr_sqldb_open_any(r->store_url, &db, err);
    if (rc == DR_OK) {
        rc = dr_sql_selection_fix(db, s, r->slices, r->arena, &p->fixed, err);
    }
    dr_sqldb_close(db);
    DR_TRY(rc);
    if (p->fixed.why == NULL) {
        return DR_OK;
    }
    json_t *fixed = json_pack(
        "{s:O, s:O, s:O, s:s, s:s*, s:O*, s:O*, s:O*}", "at_us", json_object_get(moment, "at_us"),
        "local", json_object_get(moment, "local"), "timezone", json_object_get(moment, "timezone"),
        "where", DR_PURGE_NO_ROW, "fixed_where", s->where, "warning",
        json_object_get(moment, "warning"), "written_where",
        json_object_get(moment, "written_where"), "sight", json_object_get(moment, "sight"));
    if (fixed == NULL || json_object_clear(moment) != 0 ||
        json_object_update_new(moment, fixed) != 0) {
        return dr_fail_text(err);
    }
    c->rows_matched = p->fixed.rows;
    c->selected = p->fixed.extent;
    return guard_fixed(r, c, err);
}

/* The request with one slice. SQLite would otherwise walk by its rowid. */
static enum dr_code make_spec(const struct dr_request *r, json_t *moment, bool names_key,
                              uint64_t n, char **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = json_copy(r->json);
    json_t *key = json_array();
    DR_AUTO(free) char *slice = NULL;
    for (const char *const *name = dr_sql_purge_of(r)->fixed.key; names_key && *name != NULL;
         name++) {
        dr_json_push(&key, json_string(*name));
    }
    dr_json_put(&job, "key", key);
    dr_json_put(&job, "moment", json_incref(moment));
    enum dr_code rc = dr_spool_read(r->slices, n, &slice, err);
    dr_json_put(&job, "slice", json_string(slice));
    *out = job == NULL ? NULL : dr_json_text(job);
    return rc == DR_OK && *out == NULL ? dr_fail_text(err) : rc;
}

/* A scan leaves out the rows that others refer to. */
static enum dr_code count_unreferenced(struct dr_store *store, const struct dr_range *range,
                                       uint64_t *count, struct dr_err *err)
{
    const struct dr_budget budget = {
        .items_max = SCAN_ITEMS, .bytes_max = SCAN_BYTES, .ms_max = SCAN_MS};
    struct dr_cursor cursor = {0};
    DR_AUTO(batch) struct dr_batch *batch = NULL;
    DR_TRY(dr_batch_create(&batch, err));
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && !batch->is_end) {
        rc = dr_store_scan(store, range, &budget, &cursor, batch, err);
        cursor = batch->after;
        *count += batch->count;
    }
    return rc;
}

/* The survey has counted only the first slice. A tree cannot be counted slice by slice. */
static enum dr_code count_referenced(const struct dr_request *r, struct dr_store *store,
                                     struct dr_collection *c, json_t *extra, bool names_key,
                                     struct dr_err *err)
{
    json_t *references = json_object_get(extra, "references");
    uint64_t free_rows = 0;
    enum dr_code rc = DR_OK;
    if (json_string_length(json_object_get(references, "tables")) == 0 ||
        dr_json_get_flag(references, "is_tree") || dr_spool_count(r->slices) < 2) {
        return DR_OK;
    }
    for (uint64_t n = 0; rc == DR_OK && n < dr_spool_count(r->slices); n++) {
        DR_AUTO(free) char *spec = NULL;
        rc = make_spec(r, json_object_get(extra, "moment"), names_key, n, &spec, err);
        const struct dr_range range = {.node = c->chunk[0].node,
                                       .collection = c->name,
                                       .access = DR_BY_SCAN,
                                       .spec = spec,
                                       .epoch = c->epoch};
        if (rc == DR_OK) {
            rc = count_unreferenced(store, &range, &free_rows, err);
        }
    }
    const uint64_t rows = c->rows_matched > free_rows ? c->rows_matched - free_rows : 0;
    c->referenced = DR_EXTENT_COUNTED;
    return rc != DR_OK ||
                   json_object_set_new(references, "rows", json_integer((json_int_t)rows)) == 0
               ? rc
               : dr_fail_text(err);
}

/* The fixed keys include held rows, whose hold may be released before the run. */
static enum dr_code count_held(const struct dr_request *r, struct dr_store *store, json_t *moment,
                               bool names_key, struct dr_collection *c, struct dr_err *err)
{
    const uint64_t count =
        dr_legal_has_holds(dr_store_legal_holds(store)) ? dr_spool_count(r->slices) : 0;
    enum dr_code rc = DR_OK;
    c->rows_held = 0;
    for (uint64_t n = 0; rc == DR_OK && n < count; n++) {
        struct dr_range range = {.node = c->chunk[0].node,
                                 .collection = c->name,
                                 .access = DR_BY_SCAN,
                                 .epoch = c->epoch};
        DR_AUTO(free) char *spec = NULL;
        uint64_t held = 0;
        rc = make_spec(r, moment, names_key, n, &spec, err);
        range.spec = spec;
        if (rc == DR_OK) {
            rc = dr_store_count_held(store, &range, &held, err);
        }
        c->rows_held += held;
    }
    return rc;
}

/* Replaces the survey by that of the first slice, which shows how the steps will work. */
static enum dr_code survey_slice(const struct dr_request *r, struct dr_store *store, json_t *moment,
                                 bool names_key, struct dr_survey **survey, struct dr_err *err)
{
    struct dr_survey *sliced = NULL;
    DR_AUTO(free) char *spec = NULL;
    DR_TRY(make_spec(r, moment, names_key, 0, &spec, err));
    DR_TRY(dr_store_survey_spec(store, spec, &sliced, err));
    const struct dr_collection *whole = (*survey)->collection;
    struct dr_collection *c = sliced->collection;
    if (c->selected != DR_EXTENT_COUNTED) { /* that is about one slice only */
        c->selected = whole->selected;
        c->rows_total = whole->rows_total;
    }
    dr_survey_destroy(*survey);
    *survey = sliced;
    return DR_OK;
}

static enum dr_code describe_fixed(const struct dr_request *r, struct dr_store *store,
                                   json_t *moment, bool names_key, struct dr_survey *s,
                                   struct dr_err *err)
{
    struct dr_collection *c = s->collection;
    struct dr_chunk *chunk = (struct dr_chunk *)c->chunk;
    DR_AUTO(json) json_t *extra = NULL;
    const uint64_t rows = dr_sql_purge_of(r)->fixed.rows;
    DR_TRY(count_held(r, store, moment, names_key, c, err));
    chunk->rows = c->rows_matched = rows > c->rows_held ? rows - c->rows_held : 0;
    chunk->is_rows_known = true;
    enum dr_code rc = dr_json_parse("survey", s->extra, strlen(s->extra), &extra, err);
    dr_json_put(&extra, "moment", json_incref(moment));
    dr_json_put(&extra, "advice", json_null());
    dr_json_put(&extra, "serves", json_boolean(dr_sql_purge_of(r)->fixed.has_key));
    if (dr_spool_count(r->slices) >
        1) { /* what the first slice shows need not hold for the others */
        (void)json_object_del(json_object_get(extra, "references"), "chained");
        for (struct dr_sql_obstacle *o = c->obstacles; o != NULL; o = o->next) {
            o->is_idle = false;
        }
    }
    if (rc == DR_OK) {
        rc = count_referenced(r, store, c, extra, names_key, err);
    }
    DR_AUTO(free) char *text = extra == NULL ? NULL : dr_json_text(extra);
    s->extra = text == NULL ? NULL : dr_arena_strdup(s->arena, text);
    return rc == DR_OK && s->extra == NULL ? dr_fail_text(err) : rc;
}

/* The keys of one shard cannot stand for the table, so an expression that needs them is refused. */
static enum dr_code examine_on_shard(const struct dr_request *r, const json_t *model,
                                     json_t *moment, struct dr_err *err)
{
    struct dr_request shard = *r;
    struct dr_sql_purge details = *dr_sql_purge_of(r);
    struct dr_sql_selection selection = {0};
    struct dr_collection unused = {.name = r->target};
    shard.store_url = dr_json_get_text(model, "url");
    shard.database = dr_json_get_text(model, "schema");
    shard.details = &details;
    details.table = dr_json_get_text(model, "table");
    enum dr_code rc = dr_sql_purge_fix(&shard, &selection, moment, &unused, err);
    if (details.fixed.why != NULL) {
        return dr_fail(err, DR_REFUSED,
                       "%s: each shard would judge the expression alone, and %s; list the keys "
                       "with IN (...) instead",
                       r->target, details.fixed.why);
    }
    ((struct dr_sql_purge *)r->details)->fixed.warning = details.fixed.warning;
    return rc;
}

enum dr_code dr_sql_purge_survey_fixed(const struct dr_request *r, struct dr_store *store,
                                       struct dr_survey **survey, struct dr_err *err)
{
    const struct dr_sql_purge *p = r->details;
    const char *history = p->move.dest.table;
    const char *dot = history == NULL || !p->move.may_split ? NULL : strrchr(history, '.');
    struct dr_sql_selection selection = {.history_table = dot != NULL ? dot + 1 : history};
    bool names_key = is_file(r->store_url);
    DR_AUTO(json) json_t *extra = NULL;
    DR_TRY(dr_json_parse("survey", (*survey)->extra, strlen((*survey)->extra), &extra, err));
    json_t *moment = json_object_get(extra, "moment");
    if (json_is_object(moment) && dr_sql_purge_is_sharded(r)) {
        DR_TRY(examine_on_shard(r, json_object_get(extra, "model"), moment, err));
    } else if (json_is_object(moment)) {
        DR_TRY(dr_sql_purge_fix(r, &selection, moment, (*survey)->collection, err));
    }
    enum dr_code rc = DR_OK;
    if (dr_spool_count(r->slices) > 0) {
        rc = survey_slice(r, store, moment, names_key, survey, err);
        if (rc == DR_UNSUPPORTED && names_key) { /* the key's index cannot be walked */
            dr_err_clear(err);
            names_key = false;
            rc = survey_slice(r, store, moment, names_key, survey, err);
        }
    }
    DR_TRY(rc);
    if (p->fixed.why != NULL) {
        DR_TRY(describe_fixed(r, store, moment, names_key, *survey, err));
    }
    return DR_OK;
}

/* ---- the plan ---- */

enum dr_code dr_sql_purge_resolve_fixed(struct dr_request *r, const struct dr_survey *s,
                                        struct dr_err *err)
{
    const struct dr_sql_purge *p = r->details;
    const char *warnings[] = {dr_json_get_text(json_object_get(r->json, "moment"), "warning"),
                              p->fixed.warning, p->age.warning, p->age.tenant_warning,
                              p->fixed.why != NULL && p->key_count > 0
                                  ? "fixed keys are deleted in the order of the table's own key"
                                  : NULL};
    enum dr_code rc = dr_sql_purge_find_oldest(r, s, err);
    for (size_t i = 0; rc == DR_OK && i < sizeof warnings / sizeof warnings[0]; i++) {
        if (warnings[i] != NULL) {
            dr_request_warn(r, err, "%s", warnings[i]);
        }
    }
    if (rc == DR_OK && r->mask == NULL && p->where == NULL && r->age == NULL &&
        p->fixed.rows < p->fixed.listed) {
        dr_request_warn(r, err, "%" PRIu64 " listed values of %s have found only %" PRIu64 " rows",
                        p->fixed.listed, p->fixed.list_columns, p->fixed.rows);
    }
    int bad = 0;
    (void)json_object_del(r->json, "slices"); /* of a stored job that is planned again */
    if (p->fixed.why != NULL) {
        bad |= json_object_set_new(r->json, "slices",
                                   json_integer((json_int_t)dr_spool_count(r->slices)));
    }
    if (p->is_listed) {
        bad |=
            json_object_set_new(r->json, "listed_keys", json_integer((json_int_t)p->fixed.listed));
        bad |= json_object_set_new(r->json, "list_hash",
                                   json_sprintf("%016" PRIx64, p->fixed.list_hash));
    }
    return rc == DR_OK && bad != 0 ? dr_fail_text(err) : rc;
}

void dr_sql_purge_tell_selection(struct dr_plan *plan)
{
    const char *owner = is_file(plan->request->store_url) ? "this machine's" : "the server's";
    const struct dr_sql_purge *p = plan->request->details;
    const struct dr_sql_fixed *f = &p->fixed;
    const json_t *moment = json_object_get(plan->request->json, "moment");
    const char *named = dr_json_get_text(plan->request->json, "where_timezone");
    const char *evaluated = dr_json_get_text(moment, plan->request->age != NULL ? "written_where"
                                                     : f->why != NULL           ? "fixed_where"
                                                                                : "where");
    if (p->where != NULL) {
        dr_plan_add_scope(plan, "where", "%s", p->where);
    }
    if (p->where != NULL && evaluated != NULL) {
        dr_plan_add_scope(plan, "time zone", "%s (%s)",
                          named != NULL ? named : dr_json_get_text(moment, "timezone"),
                          named != NULL ? "named by the job" : owner);
        dr_plan_add_scope(plan, "selected at",
                          "%s by %s clock; rows that fall due later belong to the next run",
                          dr_json_get_text(moment, "local"), owner);
        if (strcmp(evaluated, p->where) != 0) {
            dr_plan_add_scope(plan, "evaluated as", "%s", evaluated);
        }
    }
    if (p->is_listed) {
        dr_plan_add_scope(plan, "listed keys", "%s different values of %s",
                          dr_plan_count_text(plan, f->listed), f->list_columns);
    }
    if (f->why == NULL) {
        return;
    }
    dr_plan_add_scope(plan, "fixed keys", "those of %s rows, because %s",
                      dr_plan_count_text(plan, f->rows), f->why);
    if (f->asked_again != NULL && plan->request->age != NULL) {
        dr_plan_add_scope(plan, "checked again", "%s",
                          plan->request->age->newest.count > 0
                              ? "that enough newer rows are still there"
                              : "the age");
    } else if (f->asked_again != NULL) {
        dr_plan_add_scope(plan, "checked again", "%s", f->asked_again);
    }
    if (f->watched != NULL) {
        dr_plan_add_scope(plan, "rows stay", "if the application changes %s", f->watched);
    }
}
