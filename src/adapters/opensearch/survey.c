/* SPDX-License-Identifier: Apache-2.0 */
/* Counts what a job selects in each index and shard, and writes the job's "planned" (README.md)
 * into the survey's `extra`. One index is in memory at a time. */
#include "adapters/opensearch/lifecycle.h"
#include "adapters/opensearch/opensearch_private.h"

enum { SAMPLED = 100 };

struct survey {
    struct dr_survey *out;
    const char *expression;
    struct dr_age *age; /* or NULL */
    struct search_reading how;
    json_t *known; /* the fields of all indices */
    json_t *extra; /* {"planned", "names": the set of all that the job reaches, "total", ...} */
    struct search_lifecycles restorable; /* the indices that a rollback would write to */
};

/* The earlier of both clocks, so that a wrong one cannot make young documents look old. */
static dr_wall_ms read_clock(struct search_store *s, const char *index)
{
    const dr_wall_ms here = json_integer_value(dr_json_at(s->job, "planned/now_ms"));
    json_t *answer = NULL;
    if (index == NULL ||
        search_ask(s, "GET /_cat/count/@?format=json", index, NULL, &answer) != DR_OK) {
        dr_err_clear(s->err);
    }
    const dr_wall_ms there = strtoll(dr_json_text_at(answer, "0/epoch"), NULL, 10) * DR_SECOND_MS;
    return there > 0 && there + DR_SECOND_MS < here ? there + DR_SECOND_MS : here;
}

/* The first documents show external versions best, since their sequence numbers are low. */
static enum dr_code sample_versions(const struct search_selection *sel)
{
    struct dr_json_span hits, hit;
    struct search_document d = {0};
    const char *form =
        "{'size': %d, '_source': false, 'version': true, 'seq_no_primary_term': true}";
    json_t *request = search_json(sel->index.store, form, search_page_size(&sel->index, SAMPLED));
    DR_TRY(search_find(&sel->index, request, &hits));
    while (!d.is_external && dr_json_scan_next(&hits, NULL, &hit)) {
        (void)search_read_hit(hit, &d);
    }
    return dr_json_set(sel->planned, "external_versions", json_boolean(d.is_external),
                       sel->index.store->err);
}

/* An index that is dropped has one chunk, for the steps that take over if it cannot be. */
static enum dr_code count_shards(struct survey *v, struct search_selection sel,
                                 struct dr_collection *c)
{
    const bool is_dropped = c->create_text != NULL;
    const size_t count = is_dropped || c->rows_matched == 0 ? 1 : (size_t)sel.index.shards;
    struct dr_chunk *chunk = dr_arena_alloc(v->out->arena, count * sizeof *chunk);
    c->chunk = chunk;
    for (sel.index.shard = 0; (size_t)sel.index.shard < count; sel.index.shard++) {
        struct dr_chunk *k = &chunk[c->chunk_count];
        *k = (struct dr_chunk){strchr(c->name, '.') + 1, .rows = is_dropped ? 0 : c->rows_matched,
                               .is_rows_known = true};
        k->from = (struct dr_bound){.parts = count > 1, .part = {{DR_V_INT, .i = sel.index.shard}}};
        DR_TRY(count > 1 ? search_count(&sel.index, sel.query, &k->rows) : DR_OK);
        c->chunk_count += k->rows > 0 || is_dropped;
    }
    return DR_OK;
}

static enum dr_code count_index(struct survey *v, struct search_selection *sel,
                                struct dr_collection *c)
{
    const struct search_index *x = &sel->index;
    struct search_store *s = x->store;
    json_t *age = search_json(s, "{'match_all': {}}");
    enum dr_time_type type = DR_TIME_UNKNOWN;
    double oldest = 0;
    if (v->age != NULL) {
        DR_TRY(search_compile(x, search_json(s, "{'exists': {'field': %s}}", v->age->column),
                              v->how, &age));
        DR_TRY(search_by_age(x, v->age, &type, &age));
    }
    (void)json_object_set(sel->planned, "age", age);
    DR_TRY(search_build_query(sel, v->how, true));
    DR_TRY(dr_legal_has_holds(s->holds) ? search_count(x, sel->query, &c->rows_held) : DR_OK);
    DR_TRY(search_build_query(sel, v->how, false));
    DR_TRY(search_count(x, NULL, &c->rows_total));
    DR_TRY(search_measure(x, sel->query, "min", type != DR_TIME_UNKNOWN ? v->age->column : NULL,
                          &c->rows_matched, &oldest));
    if (type != DR_TIME_UNKNOWN && c->rows_matched > 0) {
        oldest *= type == DR_TIME_DATE ? 1 : DR_SECOND_MS / (double)dr_time_per_second(type);
        dr_age_note_oldest(v->age, (dr_wall_ms)oldest, v->age->span);
        (void)json_object_update(v->extra, search_json(s, "{'oldest_ms': %d, 'time_type': %d}",
                                                       v->age->oldest_overdue, (int64_t)type));
    }
    /* An empty index is as old as its creation. */
    const dr_wall_ms created =
        strtoll(dr_json_text_at(x->settings, "index.creation_date"), NULL, 10);
    if (v->age != NULL && dr_json_get_flag(s->job, "drop_indices") &&
        c->rows_matched == c->rows_total &&
        (c->rows_total > 0 || (dr_json_at(s->job, "filter") == NULL && created < v->age->cutoff))) {
        DR_TRY(search_plan_drop(x, v->out->arena, c));
    }
    DR_TRY(search_check_needs(x, c));
    DR_TRY(c->rows_matched > 0 ? sample_versions(sel) : DR_OK);
    return count_shards(v, *sel, c);
}

static enum dr_code check_index(struct survey *v, const struct search_index *x, const json_t *view)
{
    struct search_store *s = x->store;
    FAIL_IF(view == NULL, s, DR_INPUT,
            "it is not clear how %s leads here; name indices, their aliases or data streams",
            v->expression);
    FAIL_IF(x->name[0] == '.' && x->stream == NULL && v->expression[0] != '.' &&
                dr_opensearch_names(v->expression, x->name),
            s, DR_REFUSED,
            "it seems to be the server's own; write %s,-.* to leave such indices out",
            v->expression);
    DR_TRY(search_count(x, NULL, &(uint64_t){0})); /* a refresh would wait for a missing shard */
    const enum dr_code rc = search_refresh(x);
    const bool is_excused = rc == DR_DENIED && dr_json_get_flag(s->job, "is_dry_run");
    dr_warn(is_excused ? v->how.warnings : NULL, DR_WARN_MISSING_PRIVILEGE,
            "this login may not refresh an index, which the real run needs");
    return is_excused ? DR_OK : rc;
}

static enum dr_code add_index(struct search_store *s, struct survey *v, const char *name)
{
    struct search_selection sel = {0};
    const struct search_index *x = &sel.index;
    struct dr_collection c = {dr_arena_printf(v->out->arena, "%s.%s", s->engine, name),
                              .is_counted = true};
    DR_TRY(search_describe(s, name, &sel.index));
    if (v->age != NULL && search_is_on(x->settings, "index.verified_before_close")) {
        dr_warn(v->how.warnings, DR_WARN_NOT_SEARCHED, "%s is closed, so its documents stay", name);
        return DR_OK;
    }
    json_t *names =
        search_json(s, "{%s: true, %s: true}", name, x->stream != NULL ? x->stream : name);
    DR_JSON_MEMBERS (alias, ignored, x->aliases) {
        (void)json_object_set(names, alias, json_true());
    }
    const json_t *view = search_view(x, v->expression);
    DR_TRY(check_index(v, x, view));
    sel.planned = search_json(
        s, "{'uuid': %s, 'view': %j, 'names': %j, 'data_stream': %s, 'loss': %s, 'block': %s}",
        x->uuid, view, names, x->stream, search_loss(x), search_block(x->settings));
    DR_TRY(count_index(v, &sel, &c));
    DR_JSON_MEMBERS (path, field, c.rows_matched > 0 ? x->fields : NULL) {
        dr_warn(search_has_type(field, "join") ? v->how.warnings : NULL, DR_WARN_ITEMS_STAY,
                "%s is a join; the children of a deleted parent stay unless they are selected",
                path);
    }
    (void)json_object_update(dr_json_at(v->extra, "names"), names);
    (void)json_object_update_missing(v->known, x->fields);
    (void)json_object_set(sel.planned, "drops", json_boolean(c.create_text != NULL));
    dr_json_increase(v->extra, "total", (json_int_t)c.rows_total);
    const bool has_undo = c.chunk_count > 0 && !dr_json_get_flag(s->job, "irreversible");
    if (has_undo && x->stream == NULL) {
        search_lifecycles_add(&v->restorable, x, c.rows_total);
    }
    /* Only indices with work are listed, or else the first one. */
    struct dr_collection *first = v->out->collection;
    uint32_t *count = &v->out->collection_count;
    if (c.chunk_count + c.rows_held > 0 || *count == 0) {
        *count -= *count == 1 && first->chunk_count + first->rows_held == 0;
        first[(*count)++] = c;
        (void)json_object_set(dr_json_at(v->extra, "planned/indices"), name, sel.planned);
    }
    return DR_OK;
}

enum dr_code search_store_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                                      struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    (void)search_read_job(s, spec, "");
    struct survey v = {survey, dr_json_get_text(s->job, "index"), .known = search_json(s, "{}")};
    json_t *listed = NULL;
    char now[DR_AGE_TEXT_BYTES];
    FAIL_IF(v.expression == NULL, s, DR_UNSUPPORTED, "this kind of job does not work on indices");
    DR_TRY(dr_age_of_job(s->job, s->arena, &v.age, err));
    DR_TRY(search_list(s, v.expression, &listed));
    const size_t count = json_object_size(listed);
    FAIL_IF(count == 0 && !dr_json_get_flag(s->job, "is_routine"), s, DR_NOT_FOUND,
            "no index matches %s", v.expression);
    const dr_wall_ms now_ms = read_clock(s, json_object_iter_key(json_object_iter(listed)));
    v.how = (struct search_reading){dr_wall_text(now_ms, now, sizeof now), search_json(s, "{}"),
                                    .warnings = dr_warnings_create(s->arena)};
    v.extra = search_json(s,
                          "{'names': {}, 'total': 0, 'planned': {'now': %s, 'now_ms': %d, "
                          "'is_dry_run': %b, 'indices': {}}}",
                          now, now_ms, dr_json_get_flag(s->job, "is_dry_run"));
    if (v.age != NULL) {
        dr_age_fix(v.age, now_ms, 0);
    }
    survey->database = s->engine;
    survey->collection = dr_arena_alloc(survey->arena, (count + 1) * sizeof *survey->collection);
    v.restorable = search_lifecycles_begin(s);
    const size_t kept = json_array_size(s->kept);
    DR_JSON_MEMBERS (name, ignored, listed) { /* a lifecycle policy may just have deleted one */
        const enum dr_code rc =
            search_allow(s, count > 1 ? DR_NOT_FOUND : DR_OK, add_index(s, &v, name));
        if (rc != DR_OK) {
            dr_wrap(err, "%s", name);
            return rc;
        }
        search_forget(s, kept);
    }
    const bool has_documents = dr_json_get_count(v.extra, "total") > 0;
    DR_TRY(has_documents ? search_check_used(s, v.how.fields, v.known) : DR_OK);
    DR_TRY(search_lifecycles_warn_plan(&v.restorable, dr_json_at(v.extra, "planned/indices"),
                                       v.how.warnings));
    dr_warn(count == 0 ? v.how.warnings : NULL, DR_WARN_NOT_FOUND, "no index matches %s",
            v.expression);
    DR_TRY(dr_json_set(v.extra, "warnings", dr_warnings_to_json(v.how.warnings), err));
    survey->extra = dr_json_print(survey->arena, v.extra);
    return DR_OK;
}
