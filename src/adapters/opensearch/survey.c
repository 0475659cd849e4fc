/* SPDX-License-Identifier: Apache-2.0 */
/* Counts what a job selects in each index and shard, and writes the job's "planned" (README.md)
 * into the survey's `extra`. One index is in memory at a time. */
#include "adapters/opensearch/lifecycle.h"
#include "adapters/opensearch/opensearch_private.h"

constexpr int SAMPLED = 100;

static const char closed_to_readers[] = "a closed index cannot be searched; open it, and ask again";

struct survey {
    struct dr_survey *out;
    const char *expression;
    struct dr_age *age; /* or NULL */
    struct search_reading how;
    struct search_consent may;
    const struct dr_survey_options *options;
    json_t *known; /* the fields of all indices */
    /* {"planned", "names": the set of all that the job reaches, "total", "staying": the selected
     * documents that cannot be deleted, ...} */
    json_t *extra;
    size_t reachable_count;              /* of the indices that the job could delete from */
    size_t opened_count;                 /* of those, the closed ones */
    const char *obstacle;                /* the first reason why selected documents stay, or NULL */
    struct search_lifecycles restorable; /* the indices that a rollback would write to */
};

/* The earlier of both clocks, so that a wrong one cannot make young documents look old. */
static dr_wall_ms read_clock(struct search_store *s, const json_t *listed)
{
    const dr_wall_ms here = json_integer_value(dr_json_at(s->job, "planned/now_ms"));
    json_t *answer = nullptr;
    DR_JSON_MEMBERS (index, entry, listed) {
        if (!search_is_closed(dr_json_at(entry, "settings"))) {
            if (search_ask(s, "GET /_cat/count/@?format=json", index, nullptr, &answer) != DR_OK) {
                dr_err_clear(s->err);
            }
            break;
        }
    }
    const dr_wall_ms there =
        strtoll(dr_json_text_at(answer, "0/epoch"), nullptr, 10) * DR_SECOND_MS;
    return there > 0 && there + DR_SECOND_MS < here ? there + DR_SECOND_MS : here;
}

/* The first documents show external versions best, since their sequence numbers are low. */
static enum dr_code sample_versions(const struct search_selection *sel)
{
    struct dr_json_span hits, hit;
    struct search_document d = {};
    const char *form =
        "{'size': %d, '_source': false, 'version': true, 'seq_no_primary_term': true}";
    json_t *request = search_json(sel->index.store, form, search_page_size(&sel->index, SAMPLED));
    DR_TRY(search_find(&sel->index, request, &hits));
    while (!d.is_external && dr_json_scan_next(&hits, nullptr, &hit)) {
        (void)search_read_hit(hit, &d);
    }
    return dr_json_set(sel->planned, "external_versions", json_boolean(d.is_external),
                       sel->index.store->err);
}

/* An index that is dropped has one chunk, for the steps that take over if it cannot be. */
static enum dr_code count_shards(struct survey *v, struct search_selection sel,
                                 struct dr_collection *c)
{
    const bool is_dropped = c->create_text != nullptr;
    const bool is_whole = is_dropped || c->rows_matched == 0;
    const size_t count = is_whole ? 1 : (size_t)sel.index.shards;
    struct dr_chunk *chunk = dr_arena_array(v->out->arena, count, sizeof *chunk);
    c->chunk = chunk;
    for (sel.index.shard = 0; (size_t)sel.index.shard < count; sel.index.shard++) {
        struct dr_chunk *k = &chunk[c->chunk_count];
        *k = (struct dr_chunk){strchr(c->name, '.') + 1, .rows = is_dropped ? 0 : c->rows_matched,
                               .is_rows_known = c->is_counted};
        k->from = (struct dr_bound){.parts = count > 1, .part = {{DR_V_INT, .i = sel.index.shard}}};
        if (count > 1) {
            DR_TRY(search_count(&sel.index, sel.query, &k->rows));
        }
        c->chunk_count += k->rows > 0 || is_dropped || !c->is_counted;
    }
    return DR_OK;
}

static void note_oldest(struct survey *v, enum dr_time_type type, double oldest)
{
    if (type != DR_TIME_DATE) {
        oldest *= DR_SECOND_MS / (double)dr_time_per_second(type);
    }
    dr_age_note_oldest(v->age, (dr_wall_ms)oldest, v->age->span);
    (void)json_object_update_new(v->extra, dr_json_form("{'oldest_ms': %d, 'time_type': %d}",
                                                        v->age->oldest_overdue, (int64_t)type));
}

/* Checks the job against the mapping, which a closed index shows too. */
static enum dr_code check_job(struct survey *v, struct search_selection *sel)
{
    const struct search_index *x = &sel->index;
    if (v->age != nullptr) {
        const json_t *exists = search_json(x->store, "{'exists': {'field': %s}}", v->age->column);
        DR_TRY(search_compile(x, exists, v->how, &(json_t *){nullptr}));
        DR_TRY(search_check_age(x, v->age));
    }
    return search_build_query(sel, v->how, false);
}

/* Adds "age" and "candidates" to the index's entry, and sets sel->query and the counts. */
static enum dr_code count_index(struct survey *v, struct search_selection *sel,
                                struct dr_collection *c)
{
    const struct search_index *x = &sel->index;
    struct search_store *s = x->store;
    json_t *age = search_json(s, "{'match_all': {}}"), *candidates = nullptr;
    enum dr_time_type type = DR_TIME_UNKNOWN;
    double oldest = 0;
    if (v->age != nullptr) {
        DR_TRY(search_by_age(x, v->age, &type, &age));
    }
    if (search_candidate_groups(s) != nullptr) {
        DR_TRY(search_find_candidates(x, search_candidate_groups(s), v->how.notes, &candidates));
    }
    (void)json_object_set(sel->planned, "age", age);
    (void)json_object_set(sel->planned, "candidates", candidates);
    if (dr_legal_has_holds(s->holds)) {
        DR_TRY(search_build_query(sel, v->how, true));
        DR_TRY(search_count(x, sel->query, &c->rows_held));
    }
    DR_TRY(search_build_query(sel, v->how, false));
    DR_TRY(search_count(x, nullptr, &c->rows_total));
    const char *time_field = type != DR_TIME_UNKNOWN ? v->age->column : nullptr;
    DR_TRY(search_measure(x, sel->query, "min", time_field, &c->rows_matched, &oldest));
    if (time_field != nullptr && c->rows_matched > 0) {
        note_oldest(v, type, oldest);
    }
    return DR_OK;
}

/* Whether the age covers the whole index. A closed one is looked at when its step runs. */
static bool is_due_whole(const struct survey *v, const struct search_index *x,
                         const struct dr_collection *c)
{
    if (v->age == nullptr || c->rows_matched != c->rows_total) {
        return false;
    }
    return !c->is_counted || c->rows_total > 0 || search_is_due_when_empty(x, v->age);
}

/* Why the job cannot delete single documents of the index, or NULL. */
static const char *find_obstacle(const struct survey *v, const struct search_index *x,
                                 const struct dr_collection *c)
{
    struct search_store *s = x->store;
    if (search_is_snapshot(x->settings)) {
        return "documents of a searchable snapshot or a frozen index cannot be deleted; restore "
               "it as an ordinary index, purge that, and take a new snapshot";
    }
    const bool is_erasing = v->options->is_erasing;
    if (search_is_closed(x->settings) && is_erasing) {
        return closed_to_readers;
    }
    if (search_is_closed(x->settings) && !v->may.open) {
        return "a closed index is not searched, so its documents stay; --open-closed opens it "
               "for the purge, and closes it again";
    }
    if (search_block(x->settings) == nullptr || v->may.lift) {
        return nullptr;
    }
    if (is_erasing) {
        return "documents stay, because of a write block; to lift it for the erasure, add "
               "options: {lift_blocks: true} to the entry";
    }
    const bool could_drop = is_due_whole(v, x, c) && !dr_json_get_flag(s->job, "drop_indices");
    return dr_arena_printf(s->arena,
                           "documents stay, because %s is set; --lift-blocks lifts it for the "
                           "purge, and sets it again%s",
                           search_block(x->settings),
                           could_drop ? "; --drop-indices drops an index that is due" : "");
}

/* Takes the index's documents out of the job. */
static void leave_alone(struct survey *v, const struct search_index *x, const char *obstacle,
                        struct dr_collection *c)
{
    if (c->rows_matched > 0 || !c->is_counted) {
        const enum dr_warning_code code = c->is_counted ? DR_WARN_ITEMS_STAY : DR_WARN_NOT_SEARCHED;
        json_t *note = search_note(v->how.notes, x->name, code, "%s", obstacle);
        dr_json_increase(note, "documents", (json_int_t)c->rows_matched);
        dr_json_increase(v->extra, "staying", (json_int_t)c->rows_matched);
        if (v->obstacle == nullptr && (c->is_counted || v->age == nullptr)) {
            v->obstacle = dr_arena_printf(x->store->arena, "%s: %s", x->name, obstacle);
        }
    }
    c->rows_matched = 0;
    c->is_counted = true;
}

/* Decides whether the index is dropped, emptied or left alone, and gives `c` its chunks. */
static enum dr_code choose_work(struct survey *v, struct search_selection *sel,
                                struct dr_collection *c)
{
    const struct search_index *x = &sel->index;
    struct search_store *s = x->store;
    const bool can_be_read = c->is_counted || v->may.open;
    json_t *lock = search_lock_of(x, v->may);
    if (can_be_read && dr_json_get_flag(s->job, "drop_indices") && is_due_whole(v, x, c)) {
        DR_TRY(search_plan_drop(x, v->out->arena, c));
    }
    const char *obstacle = v->options->is_only_read ? nullptr : find_obstacle(v, x, c);
    if (c->drop_refusal != nullptr && c->rows_matched > 0) {
        (void)search_note(v->how.notes, x->name,
                          obstacle != nullptr ? DR_WARN_ITEMS_STAY : DR_WARN_REMARK,
                          "not dropped, because %s", c->drop_refusal);
    }
    if (obstacle != nullptr && c->create_text == nullptr) {
        leave_alone(v, x, obstacle, c);
        return DR_OK;
    }
    v->reachable_count++;
    v->opened_count += !c->is_counted;
    if (c->rows_matched == 0 && c->is_counted && c->create_text == nullptr) {
        return DR_OK;
    }
    DR_TRY(search_check_needs(x, lock, v->options, c));
    (void)json_object_set(sel->planned, "lock", lock);
    if (c->rows_matched > 0) {
        DR_TRY(sample_versions(sel));
    }
    return obstacle == nullptr ? count_shards(v, *sel, c) : DR_OK;
}

/* What the user should know about an index with work. */
static void note_peculiarities(struct survey *v, const struct search_index *x,
                               const struct dr_collection *c)
{
    DR_JSON_MEMBERS (path, field, c->rows_matched > 0 ? x->fields : nullptr) {
        dr_warn(search_has_type(field, "join") ? v->how.warnings : nullptr, DR_WARN_ITEMS_STAY,
                "%s is a join; the children of a deleted parent stay unless they are selected",
                path);
    }
    if (c->create_text != nullptr && search_is_snapshot(x->settings)) {
        (void)search_note(v->how.notes, x->name, DR_WARN_ITEMS_STAY,
                          "the index is dropped, but its documents cannot be deleted from the "
                          "snapshot that it was mounted from");
    }
    DR_JSON_MEMBERS (path, ignored,
                     v->options->is_only_read && c->rows_matched > 0 ? v->how.fields : nullptr) {
        if (json_object_get(x->fields, path) != nullptr && !search_is_in_source(x, path)) {
            search_note_unreadable(x, path, v->how.notes);
        }
    }
}

static enum dr_code check_reach(const struct survey *v, const struct search_index *x,
                                const json_t *view)
{
    struct search_store *s = x->store;
    FAIL_IF(view == nullptr, s, DR_INPUT,
            "it is not clear how %s leads here; name indices, their aliases or data streams",
            v->expression);
    FAIL_IF(x->name[0] == '.' && x->stream == nullptr && v->expression[0] != '.' &&
                dr_opensearch_names(v->expression, x->name),
            s, DR_REFUSED,
            "it seems to be the server's own; write %s,-.* to leave such indices out",
            v->expression);
    return DR_OK;
}

static enum dr_code refresh(const struct survey *v, const struct search_index *x)
{
    DR_TRY(search_count(x, nullptr, &(uint64_t){})); /* a refresh would wait for a missing shard */
    const enum dr_code rc = search_refresh(x);
    const bool is_excused = rc == DR_DENIED && v->options->is_dry_run;
    dr_warn(is_excused ? v->how.warnings : nullptr, DR_WARN_MISSING_PRIVILEGE,
            "this login may not refresh an index, which the real run needs");
    return is_excused ? DR_OK : rc;
}

static json_t *names_of(const struct search_index *x)
{
    json_t *names = search_json(x->store, "{%s: true}", x->name);
    (void)json_object_set(names, x->stream, json_true());
    DR_JSON_MEMBERS (alias, ignored, x->aliases) {
        (void)json_object_set(names, alias, json_true());
    }
    return names;
}

static bool is_worth_listing(const struct dr_collection *c)
{
    return c->chunk_count > 0 || c->rows_held > 0 || c->create_text != nullptr;
}

/* Only indices with work are listed, or else the first one. */
static void list_index(struct survey *v, const struct search_selection *sel,
                       const struct dr_collection *c)
{
    struct dr_collection *first = v->out->collection;
    uint32_t *count = &v->out->collection_count;
    if (*count > 0 && !is_worth_listing(c)) {
        return;
    }
    if (*count == 1 && !is_worth_listing(first)) {
        *count = 0;
    }
    first[(*count)++] = *c;
    (void)json_object_set(dr_json_at(v->extra, "planned/indices"), sel->index.name, sel->planned);
}

static enum dr_code add_index(struct search_store *s, struct survey *v, const char *name)
{
    struct search_selection sel = {};
    const struct search_index *x = &sel.index;
    DR_TRY(search_describe(s, name, &sel.index));
    struct dr_collection c = {dr_arena_printf(v->out->arena, "%s.%s", s->engine, name),
                              .is_counted = !search_is_closed(x->settings)};
    const json_t *view = search_view(x, v->expression);
    json_t *names = names_of(x);
    DR_TRY(check_reach(v, x, view));
    sel.planned =
        search_json(s, "{'uuid': %s, 'view': %j, 'names': %j, 'data_stream': %s, 'loss': %s}",
                    x->uuid, view, names, x->stream, search_loss(x));
    if (c.is_counted || v->may.open) {
        DR_TRY(check_job(v, &sel));
    }
    if (c.is_counted) {
        DR_TRY(refresh(v, x));
        DR_TRY(count_index(v, &sel, &c));
    } else if (v->options->is_only_read) {
        (void)search_note(v->how.notes, name, DR_WARN_NOT_SEARCHED, "%s", closed_to_readers);
        c.is_counted = true;
    }
    DR_TRY(choose_work(v, &sel, &c));
    note_peculiarities(v, x, &c);
    (void)json_object_update(dr_json_at(v->extra, "names"), names);
    (void)json_object_update_missing(v->known, x->fields);
    (void)json_object_set(sel.planned, "drops", json_boolean(c.create_text != nullptr));
    dr_json_increase(v->extra, "total", (json_int_t)c.rows_total);
    const bool has_work = c.chunk_count > 0 || c.create_text != nullptr;
    const bool returns_elsewhere = x->stream != nullptr && c.create_text != nullptr;
    if (has_work && !returns_elsewhere && !dr_json_get_flag(s->job, "irreversible")) {
        search_lifecycles_add(&v->restorable, x, c.rows_total);
    }
    list_index(v, &sel, &c);
    return DR_OK;
}

static enum dr_code add_indices(struct search_store *s, struct survey *v, const json_t *listed)
{
    /* A lifecycle policy may just have deleted one. */
    const enum dr_code harmless = json_object_size(listed) > 1 ? DR_NOT_FOUND : DR_OK;
    const size_t kept = json_array_size(s->kept);
    DR_JSON_MEMBERS (name, ignored, listed) {
        const enum dr_code rc = search_allow(s, harmless, add_index(s, v, name));
        if (rc != DR_OK) {
            dr_wrap(s->err, "%s", name);
            return rc;
        }
        search_forget(s, kept);
    }
    return DR_OK;
}

/* Fixes the time of the plan and the kinds of the query's fields, and begins v->extra. */
static enum dr_code begin(struct search_store *s, struct survey *v, const json_t *listed)
{
    const dr_wall_ms now_ms = read_clock(s, listed);
    const json_t *filter = dr_json_at(s->job, "filter");
    char *now = dr_arena_alloc(s->arena, DR_AGE_TEXT_BYTES);
    json_t *kinds = search_json(s, "{}");
    /* The lookups of an erasure adapt to each mapping by themselves. */
    if (filter != nullptr && !v->options->is_only_read && !v->options->is_erasing) {
        DR_TRY(search_learn_kinds(s, listed, filter, v->may.open, kinds));
    }
    if (v->age != nullptr) {
        dr_age_fix(v->age, now_ms, 0);
    }
    v->how = (struct search_reading){.now = dr_wall_text(now_ms, now, DR_AGE_TEXT_BYTES),
                                     .kinds = kinds,
                                     .fields = search_keep(s, json_copy(kinds)),
                                     .notes = search_json(s, "{}"),
                                     .warnings = dr_warnings_create(s->arena)};
    v->extra =
        search_json(s,
                    "{'names': {}, 'total': 0, 'staying': 0, 'planned': {'now': %s, 'now_ms': %d, "
                    "'kinds': %j, 'is_dry_run': %b, 'indices': {}}}",
                    now, now_ms, kinds, v->options->is_dry_run);
    v->restorable = search_lifecycles_begin(s);
    v->out->database = s->engine;
    v->out->collection =
        dr_arena_array(v->out->arena, json_object_size(listed) + 1, sizeof *v->out->collection);
    return DR_OK;
}

/* A job that can delete from none of its indices is refused by its plan. */
static enum dr_code finish(struct search_store *s, struct survey *v)
{
    if (dr_json_get_count(v->extra, "total") > 0 || v->opened_count > 0) {
        DR_TRY(search_check_used(s, v->how.fields, v->known));
    }
    if (v->options->is_only_read) {
        DR_TRY(search_note_cold(s, v->expression, v->how.notes));
    }
    DR_TRY(search_lifecycles_warn_plan(&v->restorable, dr_json_at(v->extra, "planned/indices"),
                                       v->how.warnings));
    DR_JSON_MEMBERS (sentence, note, v->how.notes) {
        dr_warn(v->how.warnings, (enum dr_warning_code)dr_json_get_integer(note, "code"), "%s",
                search_print_note(s, sentence, note));
    }
    if (v->reachable_count == 0) {
        (void)json_object_set_new(v->extra, "obstacle", json_string(v->obstacle));
    }
    DR_TRY(dr_json_set(v->extra, "warnings", dr_warnings_to_json(v->how.warnings), s->err));
    v->out->extra = dr_json_print(v->out->arena, v->extra);
    return DR_OK;
}

enum dr_code search_store_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                                      struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    (void)search_read_job(s, spec, "");
    struct survey v = {survey, dr_json_get_text(s->job, "index"), .may = search_consent_of(s->job),
                       .options = &survey->options, .known = search_json(s, "{}")};
    json_t *listed = nullptr;
    FAIL_IF(v.expression == nullptr, s, DR_UNSUPPORTED,
            "this kind of job does not work on indices");
    DR_TRY(dr_age_of_job(s->job, s->arena, &v.age, err));
    DR_TRY(search_list(s, v.expression, &listed));
    const bool is_empty = json_object_size(listed) == 0;
    FAIL_IF(is_empty && !v.options->is_routine, s, DR_NOT_FOUND, "no index matches %s",
            v.expression);
    DR_TRY(begin(s, &v, listed));
    dr_warn(is_empty ? v.how.warnings : nullptr, DR_WARN_NOT_FOUND, "no index matches %s",
            v.expression);
    DR_TRY(add_indices(s, &v, listed));
    return finish(s, &v);
}
