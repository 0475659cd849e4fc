/* SPDX-License-Identifier: Apache-2.0 */
/* The keys of a purge that its plan fixes: those of a list, and those of an expression that the
 * purge itself could change. Used by the purge with children too. Planning thread. */
#include <inttypes.h>
#include <string.h>

#include "base/json_build.h"
#include "base/url.h"
#include "data/warning.h"
#include "engine/plan/builder.h"
#include "engine/plan/nightly.h"
#include "engine/request/slices.h"
#include "jobs/sql/purge/kind.h"
#include "sql/db/sqldb.h"
#include "sql/select/purge_spec.h"
#include "sql/table/guard.h"
#include "sql/text/sqltext.h"
#include "sql/text/stored_moment.h"
#include "store/legal_hold.h"
#include "store/mask.h"

constexpr int SCAN_ITEMS = 10000;
constexpr size_t SCAN_BYTES = 4 * 1024 * 1024;
constexpr int64_t SCAN_MS = 1000;

/* ---- the job ---- */

enum dr_code dr_sql_purge_read_list(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_sql_purge *p = r->details;
    const json_t *keys = nullptr;
    const json_t *columns = nullptr;
    const json_t *ignored = nullptr;
    (void)dr_jr_any(jr, "slices", false, &ignored);
    (void)dr_jr_any(jr, "list_hash", false, &ignored);
    (void)dr_jr_any(jr, "kept", false, &ignored); /* from sql.run */
    p->is_listed = dr_jr_any(jr, "listed_keys", false, &ignored);
    p->is_listed |= dr_jr_any(jr, "keys", false, &keys);
    bool is_good = !dr_jr_array(jr, "keys_columns", false, DR_KEY_PARTS_MAX, &columns) ||
                   (p->is_listed && json_array_size(columns) > 0);
    DR_TRY(jr->rc);
    for (size_t i = 0; i < json_array_size(columns); i++) {
        is_good = is_good && json_string_length(json_array_get(columns, i)) > 0;
    }
    if (!is_good) {
        return dr_fail(err, DR_INPUT,
                       "%s.keys_columns: expected the names of columns, and a list of keys",
                       jr->path);
    }
    if (keys != nullptr && !json_is_array(keys) && !json_is_string(keys)) {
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
    (void)json_object_del(spec, DR_STORED_MOMENT_KEY);
    if (p->where == nullptr && (p->is_listed || r->age != nullptr)) {
        dr_json_put(&spec, "where",
                    json_string(r->age != nullptr ? DR_SQL_EVERY_ROW : DR_PURGE_NO_ROW));
    }
    return spec;
}

enum dr_code dr_sql_purge_first_survey(const struct dr_request *r, struct dr_store *store,
                                       const json_t *job, struct dr_survey **out,
                                       struct dr_err *err)
{
    struct dr_survey_options options = dr_request_survey_options(r);
    if (r->age != nullptr) {
        const char *condition = dr_sql_purge_of(r)->age.condition;
        options.age_where = r->age->has_limit ? condition : DR_SQL_EVERY_ROW;
    }
    DR_AUTO(free) char *spec = job == nullptr ? nullptr : dr_json_text(job);
    if (spec == nullptr) {
        return dr_fail_text(err);
    }
    return dr_store_survey_with(store, spec, &options, out, err);
}

static enum dr_code guard_fixed(const struct dr_request *r, const struct dr_collection *c,
                                struct dr_err *err)
{
    const struct dr_sql_fixed *f = &dr_sql_purge_of(r)->fixed;
    const bool has_last = json_object_get(r->json, "last_key") != nullptr;
    if (has_last || dr_json_get_flag(r->json, "drop_partitions")) {
        return dr_fail(err, DR_REFUSED,
                       "%s: the keys are fixed by the plan, because %s; leave out ‹%s›", c->name,
                       f->why, has_last ? "last_key" : "drop_partitions");
    }
    return DR_OK;
}

/* Sets the purge's `fixed`, and fills r->slices. If r->early_slices is yet to be made, it fills
 * that instead, and returns DR_STOPPED. If it is made, `s` takes its slices from there. */
static enum dr_code make_slices(const struct dr_request *r, struct dr_sql_selection *s,
                                struct dr_err *err)
{
    struct dr_sql_fixed *fixed = &dr_sql_purge_of(r)->fixed;
    struct dr_early_slices *early = r->early_slices;
    struct dr_sqldb *db = nullptr;
    const bool is_early = early != nullptr && !early->is_made;
    if (early != nullptr && early->is_made) {
        s->made_slices = early->slices;
        s->made_rows = early->rows;
    }
    DR_TRY(dr_request_connect(r, &db, err));
    const enum dr_code rc =
        dr_sql_selection_fix(db, s, is_early ? early->slices : r->slices, r->arena, fixed, err);
    dr_sqldb_close(db);
    if (rc != DR_OK || !is_early) {
        return rc;
    }
    early->rows = fixed->rows;
    early->is_made = true;
    return dr_fail(err, DR_STOPPED, "only the rows were to be selected");
}

/* Whether the keys can be fixed as a precaution. What could not be counted would take too long. */
static bool may_fix_keys(const struct dr_request *r, const struct dr_collection *c)
{
    const bool needs_walk = dr_sql_purge_of(r)->key_count > 0 ||
                            json_object_get(r->json, "last_key") != nullptr ||
                            dr_json_get_flag(r->json, "drop_partitions");
    return r->kind->runner == nullptr && r->mask == nullptr && !r->is_erasing && !needs_walk &&
           !dr_sql_purge_is_sharded(r) && c->selected == DR_EXTENT_COUNTED && c->rows_matched > 0;
}

/* From now on only the slices select rows, so the survey's way to find them no longer applies. */
static void select_by_slices(struct dr_stored_moment *moment, const char *fixed_where)
{
    moment->fixed_where = fixed_where;
    moment->where = DR_PURGE_NO_ROW;
    moment->last_row = nullptr;
    moment->finding_index = nullptr;
    moment->listed_index = nullptr;
    moment->must_not_sort = false;
}

enum dr_code dr_sql_purge_fix(const struct dr_request *r, struct dr_sql_selection *s,
                              struct dr_stored_moment *moment, struct dr_collection *c,
                              struct dr_err *err)
{
    struct dr_sql_purge *p = r->details;
    if (p->is_listed && p->list == nullptr) {
        return dr_fail(err, DR_INPUT, "\"listed_keys\" belongs to a stored job; give ‹keys›");
    }
    s->warnings = r->warnings;
    s->schema = r->database;
    s->table = p->table;
    s->where = p->where == nullptr && r->age == nullptr ? nullptr : moment->where;
    s->newest = r->age != nullptr && r->age->newest.count > 0 ? &r->age->newest : nullptr;
    s->among = moment->written_where;
    s->is_few = s->newest != nullptr && r->age->has_limit && c->selected == DR_EXTENT_COUNTED &&
                !dr_sql_is_many(c->rows_matched, c->rows_total);
    s->zone = dr_purge_zone_of(moment);
    s->list = p->list;
    s->kept = json_object_get(r->json, "kept");
    s->set = p->kept_set;
    s->moment = moment;
    s->mask = r->mask;
    s->unmasked = dr_json_get_text(r->json, "unmasked");
    s->tells_nulls = s->unmasked != nullptr && !dr_request_is_routine(r) && !r->is_preview &&
                     !r->is_rehearsed; /* neither routine nor an erasure */
    s->list_columns = json_object_get(r->json, "keys_columns");
    s->allows_triggers = r->allow_triggers;
    /* Without an index, a ranking reads the table once for each row, and a list for each slice. */
    constexpr uint64_t SLICES_OF_LONG_LIST = 250;
    const uint64_t scans = s->newest != nullptr ? c->rows_total : SLICES_OF_LONG_LIST;
    s->allows_scan = r->allow_scan || dr_plan_is_scan_light(c, scans);
    s->needs_sight = !r->allow_row_security && !r->is_erasing; /* an erasure checks its tables */
    s->assignments = dr_mask_is_update(r->mask) ? json_object_get(r->json, "set") : nullptr;
    s->fixes_negated = may_fix_keys(r, c);
    s->asks_extent = c->selected != DR_EXTENT_COUNTED || c->is_total_estimated;
    DR_TRY(make_slices(r, s, err));
    if (p->fixed.why == nullptr) {
        return DR_OK;
    }
    select_by_slices(moment, s->where);
    c->rows_matched = p->fixed.rows;
    c->selected = p->fixed.extent;
    if (c->is_total_estimated && c->selected != DR_EXTENT_UNKNOWN) {
        c->is_total_estimated = c->selected == DR_EXTENT_PART;
        const uint64_t least = c->rows_matched + c->is_total_estimated;
        c->rows_total = c->is_total_estimated && c->rows_total > least ? c->rows_total : least;
        c->selected = DR_EXTENT_COUNTED;
    }
    return guard_fixed(r, c, err);
}

/* The request with one slice. SQLite would otherwise walk by its rowid. */
static enum dr_code make_spec(const struct dr_request *r, const struct dr_stored_moment *moment,
                              bool names_key, uint64_t n, char **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = json_copy(r->json);
    json_t *key = json_array();
    DR_AUTO(free) char *slice = nullptr;
    for (const char *const *name = dr_sql_purge_of(r)->fixed.key; names_key && *name != nullptr;
         name++) {
        dr_json_push(&key, json_string(*name));
    }
    dr_json_put(&job, "key", key);
    DR_TRY(dr_stored_moment_put(job, moment, err));
    DR_TRY(dr_spool_read(r->slices, n, &slice, err));
    dr_json_put(&job, "slice", json_string(slice));
    *out = dr_json_text(job);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

/* A scan leaves out the rows that others refer to. */
static enum dr_code count_unreferenced(struct dr_store *store, const struct dr_range *range,
                                       uint64_t *count, struct dr_err *err)
{
    const struct dr_budget budget = {
        .items_max = SCAN_ITEMS, .bytes_max = SCAN_BYTES, .ms_max = SCAN_MS};
    struct dr_cursor cursor = {};
    DR_AUTO(batch) struct dr_batch *batch = nullptr;
    DR_TRY(dr_batch_create(&batch, err));
    while (!batch->is_end) {
        DR_TRY(dr_store_scan(store, range, &budget, &cursor, batch, err));
        cursor = batch->after;
        *count += batch->count;
    }
    return DR_OK;
}

/* Adds up what `count` finds in each slice. */
static enum dr_code
count_slices(const struct dr_request *r, struct dr_store *store,
             const struct dr_stored_moment *moment, bool names_key, const struct dr_collection *c,
             enum dr_code (*count)(struct dr_store *store, const struct dr_range *range,
                                   uint64_t *out, struct dr_err *err),
             uint64_t *sum, struct dr_err *err)
{
    for (uint64_t n = 0; n < dr_spool_count(r->slices); n++) {
        DR_AUTO(free) char *spec = nullptr;
        uint64_t found = 0;
        DR_TRY(make_spec(r, moment, names_key, n, &spec, err));
        const struct dr_range range = {.node = c->chunk[0].node,
                                       .collection = c->name,
                                       .access = DR_BY_SCAN,
                                       .spec = spec,
                                       .epoch = c->epoch};
        DR_TRY(count(store, &range, &found, err));
        *sum += found;
    }
    return DR_OK;
}

/* Replaces the survey by that of the first slice, which shows how the steps will work. */
static enum dr_code survey_slice(const struct dr_request *r, struct dr_store *store,
                                 const struct dr_stored_moment *moment, bool names_key,
                                 struct dr_survey **survey, struct dr_err *err)
{
    struct dr_survey *sliced = nullptr;
    DR_AUTO(free) char *spec = nullptr;
    DR_TRY(make_spec(r, moment, names_key, 0, &spec, err));
    DR_TRY(dr_store_survey_spec(store, spec, &sliced, err));
    const struct dr_collection *whole = (*survey)->collection;
    struct dr_collection *c = sliced->collection;
    if (c->selected != DR_EXTENT_COUNTED || c->is_total_estimated) { /* of one slice only */
        c->selected = whole->selected;
        c->is_total_estimated = whole->is_total_estimated;
        c->rows_total = whole->rows_total;
    }
    dr_survey_destroy(*survey);
    *survey = sliced;
    return DR_OK;
}

static enum dr_code describe_fixed(const struct dr_request *r, struct dr_store *store,
                                   const struct dr_stored_moment *moment, bool names_key,
                                   struct dr_survey *s, struct dr_err *err)
{
    struct dr_collection *c = s->collection;
    struct dr_chunk *chunk = (struct dr_chunk *)c->chunk;
    DR_AUTO(json) json_t *extra = nullptr;
    const uint64_t rows = dr_sql_purge_of(r)->fixed.rows;
    struct dr_sql_references *references = &s->sql->references;
    c->rows_held = 0;
    /* The fixed keys include held rows, whose hold may be released before the run. */
    if (dr_legal_has_holds(dr_store_legal_holds(store))) {
        DR_TRY(
            count_slices(r, store, moment, names_key, c, dr_store_count_held, &c->rows_held, err));
    }
    chunk->rows = c->rows_matched = rows > c->rows_held ? rows - c->rows_held : 0;
    chunk->is_rows_known = true;
    s->sql->advice = nullptr;
    s->sql->serves = dr_sql_purge_of(r)->fixed.has_key;
    /* What the first slice shows need not hold for the others. */
    const bool is_partly_seen = dr_spool_count(r->slices) > 1;
    references->is_counted &= !is_partly_seen;
    for (struct dr_sql_obstacle *o = c->obstacles; is_partly_seen && o != nullptr; o = o->next) {
        o->is_idle = false;
    }
    /* A tree cannot be counted slice by slice. */
    if (is_partly_seen && !s->sql->may_cascade && references->tables[0] != '\0' &&
        !references->is_tree) {
        uint64_t free_rows = 0;
        DR_TRY(count_slices(r, store, moment, names_key, c, count_unreferenced, &free_rows, err));
        references->rows = c->rows_matched > free_rows ? c->rows_matched - free_rows : 0;
        c->referenced = DR_EXTENT_COUNTED;
    }
    DR_TRY(dr_json_parse("survey", s->extra, strlen(s->extra), &extra, err));
    DR_TRY(dr_stored_moment_put(extra, moment, err));
    DR_AUTO(free) char *text = dr_json_text(extra);
    s->extra = text == nullptr ? nullptr : dr_arena_strdup(s->arena, text);
    return text == nullptr ? dr_fail_text(err) : DR_OK;
}

/* The keys of one shard cannot stand for the table, so an expression that needs them is refused. */
static enum dr_code examine_on_shard(const struct dr_request *r, const struct dr_sql_survey *found,
                                     struct dr_stored_moment *moment, struct dr_err *err)
{
    struct dr_request shard = *r;
    struct dr_sql_purge details = *dr_sql_purge_of(r);
    struct dr_sql_selection selection = {};
    struct dr_collection unused = {.name = r->target};
    shard.store_url = found->model.url;
    shard.database = found->model.schema;
    shard.details = &details;
    details.table = found->model.table;
    enum dr_code rc = dr_sql_purge_fix(&shard, &selection, moment, &unused, err);
    if (details.fixed.why != nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "%s: each shard would judge the expression alone, and %s; list the keys "
                       "with IN (...) instead",
                       r->target, details.fixed.why);
    }
    return rc;
}

enum dr_code dr_sql_purge_survey_fixed(const struct dr_request *r, struct dr_store *store,
                                       struct dr_survey **survey, struct dr_err *err)
{
    const struct dr_sql_purge *p = r->details;
    const char *history = p->move.dest.table;
    const char *dot = history == nullptr || !p->move.may_split ? nullptr : strrchr(history, '.');
    struct dr_sql_selection selection = {.history_table = dot != nullptr ? dot + 1 : history};
    const bool is_update = dr_mask_is_update(r->mask);
    bool names_key = dr_url_is_file(r->store_url) || is_update;
    selection.may_move = is_update && !(*survey)->sql->is_by_key;
    DR_AUTO(json) json_t *extra = nullptr;
    DR_TRY(dr_json_parse("survey", (*survey)->extra, strlen((*survey)->extra), &extra, err));
    struct dr_stored_moment moment = dr_stored_moment_of(extra);
    if (moment.is_present && dr_sql_purge_is_sharded(r)) {
        DR_TRY(examine_on_shard(r, (*survey)->sql, &moment, err));
    } else if (moment.is_present) {
        DR_TRY(dr_sql_purge_fix(r, &selection, &moment, (*survey)->collection, err));
    }
    if (dr_spool_count(r->slices) > 0) {
        enum dr_code rc = survey_slice(r, store, &moment, names_key, survey, err);
        if (rc == DR_UNSUPPORTED && names_key) { /* the key's index cannot be walked */
            dr_err_clear(err);
            names_key = false;
            rc = survey_slice(r, store, &moment, names_key, survey, err);
        }
        DR_TRY(rc);
        if (is_update && !names_key && !(*survey)->sql->is_by_key) {
            return dr_fail(err, DR_REFUSED, "%s: an update cannot follow its key", r->target);
        }
    }
    return p->fixed.why != nullptr ? describe_fixed(r, store, &moment, names_key, *survey, err)
                                   : DR_OK;
}

/* ---- the plan ---- */

enum dr_code dr_sql_purge_resolve_fixed(struct dr_request *r, const struct dr_survey *s,
                                        struct dr_err *err)
{
    const struct dr_sql_purge *p = r->details;
    DR_TRY(dr_sql_purge_find_oldest(r, s, err));
    DR_TRY(dr_sql_purge_warn_of_placeholders(r, s, err));
    dr_warnings_add_json(r->warnings, dr_stored_moment_of(r->json).warnings);
    if (p->fixed.why != nullptr && p->key_count > 0) {
        dr_warn(r->warnings, DR_WARN_REMARK,
                "fixed keys are taken in the order of the table's own key");
    }
    if (r->mask == nullptr && p->where == nullptr && r->age == nullptr &&
        p->fixed.found < p->fixed.listed) {
        dr_warn(r->warnings, DR_WARN_NOT_FOUND,
                "no row has %" PRIu64 " of the %" PRIu64 " listed values of %s",
                p->fixed.listed - p->fixed.found, p->fixed.listed, p->fixed.list_columns);
    }
    (void)json_object_del(r->json, "slices"); /* of a stored job that is planned again */
    if (p->fixed.why != nullptr) {
        DR_TRY(dr_json_set(r->json, "slices", json_integer((json_int_t)dr_spool_count(r->slices)),
                           err));
    }
    if (p->is_listed) {
        DR_TRY(dr_json_set(r->json, "listed_keys", json_integer((json_int_t)p->fixed.listed), err));
        DR_TRY(dr_json_set(r->json, "list_hash", json_sprintf("%016" PRIx64, p->fixed.list_hash),
                           err));
    }
    return DR_OK;
}

void dr_sql_purge_tell_selection(struct dr_plan *plan)
{
    const char *owner =
        dr_url_is_file(plan->request->store_url) ? "this machine's" : "the server's";
    const struct dr_sql_purge *p = plan->request->details;
    const struct dr_sql_fixed *f = &p->fixed;
    const struct dr_stored_moment moment = dr_stored_moment_of(plan->request->json);
    const char *named = dr_json_get_text(plan->request->json, "where_timezone");
    const char *selecting = f->why != nullptr ? moment.fixed_where : moment.where;
    const char *evaluated = plan->request->age != nullptr ? moment.written_where : selecting;
    if (p->where != nullptr) {
        dr_plan_add_scope(plan, "where", "%s", p->where);
    }
    if (p->where != nullptr && evaluated != nullptr) {
        dr_plan_add_scope(plan, "time zone", "%s (%s)", named != nullptr ? named : moment.timezone,
                          named != nullptr ? "named by the job" : owner);
        dr_plan_add_scope(plan, "selected at",
                          "%s by %s clock; rows that fall due later belong to the next run",
                          moment.local, owner);
        if (strcmp(evaluated, p->where) != 0) {
            dr_plan_add_scope(plan, "evaluated as", "%s", evaluated);
        }
    }
    if (p->is_listed) {
        dr_plan_add_scope(plan, "listed keys", "%s different values of %s",
                          dr_plan_count_text(plan, f->listed), f->list_columns);
    }
    if (f->why == nullptr) {
        return;
    }
    dr_plan_add_scope(plan, "fixed keys", "those of %s rows, because %s",
                      dr_plan_count_text(plan, f->rows), f->why);
    if (plan->request->age != nullptr &&
        (f->asked_again != nullptr || plan->request->age->newest.count > 0)) {
        dr_plan_add_scope(plan, "checked again", "%s",
                          plan->request->age->newest.count > 0
                              ? "that enough newer rows are still there"
                              : "the age");
    } else if (f->asked_again != nullptr) {
        dr_plan_add_scope(plan, "checked again", "%s", f->asked_again);
    }
    const char *query = dr_json_get_text(json_object_get(plan->request->json, "kept"), "query");
    if (query != nullptr) {
        dr_plan_add_scope(plan, "computed once", "%s", query);
    }
    if (f->watched != nullptr) {
        dr_plan_add_scope(plan, f->has_values ? "rows skipped" : "rows stay",
                          "if the application changes %s", f->watched);
    }
}
