/* SPDX-License-Identifier: Apache-2.0 */
/* Drops a whole index as the engine drops a partition (store/partition.h). To detach it is to block
 * its writes. The range's `partition` has its "definition", and its "block" at the plan. */
#include <float.h>
#include <math.h>

#include "adapters/opensearch/lifecycle.h"
#include "adapters/opensearch/opensearch_private.h"

/* The server sets the others itself, or they would keep the documents out. */
static const char copied[] = "*,-*.uuid,-*.creation_date*,-*.provided_name,-index.version.*,-index."
                             "blocks.*,-index.verified_*,-index.resize.*,-index.shrink.*,-index."
                             "remote_store.*,-index.store.snapshot.*,-*.initial_recovery.*";
/* These decide how documents are indexed and found. */
static const char essential[] =
    "index.number_of_*,index.routing_*,index.analysis.*,index.mapping.*,index.sort.*,index."
    "similarity.*,index.max_*,index.knn,index.mode,index.*_pipeline";

struct dr_partition {
    struct search_store *store;
    const struct dr_range *range;
    const char *name;
    json_t *planned, *definition;
    bool is_detached;                         /* by this step */
    bool is_planned, is_blocked, is_liftable; /* as last found; the first by its UUID */
};

static json_t *pick_settings(struct search_store *s, const json_t *settings, const char *names)
{
    json_t *picked = search_json(s, "{}");
    DR_JSON_MEMBERS (name, value, settings) {
        (void)json_object_set(picked, name, dr_opensearch_names(names, name) ? value : NULL);
    }
    return picked;
}

enum dr_code search_plan_drop(const struct search_index *x, struct dr_arena *arena,
                              struct dr_collection *c)
{
    struct search_store *s = x->store;
    json_t *held = NULL, *stream = NULL, *members = NULL, *stats = NULL;
    DR_TRY(search_held(x, &held));
    DR_TRY(x->stream != NULL ? search_ask(s, "GET /_data_stream/@", x->stream, NULL, &stream)
                             : DR_OK);
    const json_t *backing = dr_json_at(stream, "data_streams/0/indices");
    bool is_written = dr_json_has_text(json_array_get(backing, json_array_size(backing) - 1),
                                       "index_name", x->name);
    DR_JSON_MEMBERS (name, alias, x->aliases) {
        const json_t *flag = json_object_get(alias, "is_write_index");
        DR_TRY(flag == NULL ? search_list(s, name, &members) : DR_OK);
        is_written |= flag != NULL ? json_is_true(flag) : json_object_size(members) == 1;
    }
    DR_TRY(c->rows_total == 0 ? search_ask(s, "GET /@/_stats/docs", x->name, NULL, &stats) : DR_OK);
    c->drop_refusal = is_written                  ? "it is a write index"
                      : json_array_size(held) > 0 ? "a legal hold concerns it"
                      : json_integer_value(dr_json_at(stats, "_all/primaries/docs/count")) > 0
                          ? "its documents are hidden from this login"
                      : search_is_on(x->settings, "index.blocks.read_only") ? "it is read-only"
                                                                            : NULL;
    /* As a text, since it may be nested more deeply than a step may. */
    const char *definition = dr_json_print(
        s->arena, search_json(s, "{'settings': %j, 'mappings': %j, 'aliases': %j}",
                              pick_settings(s, x->settings, copied), x->mappings, x->aliases));
    const json_t *whole = search_json(s, "{'definition': %s, 'block': %s, 'is_backing': %b}",
                                      definition, search_block(x->settings), x->stream != NULL);
    c->create_text = c->drop_refusal == NULL ? dr_json_print(arena, whole) : NULL;
    return DR_OK;
}

static enum dr_code open_index(void *impl, const struct dr_range *range, const char *owner,
                               struct dr_partition **out, struct dr_err *err)
{
    struct dr_partition *p = *out = dr_calloc(1, sizeof *p);
    *p = (struct dr_partition){impl, range, search_index_of(range),
                               .planned = json_loads(range->partition, 0, NULL)};
    p->definition = json_loads(dr_json_text_at(p->planned, "definition"), JSON_ALLOW_NUL, NULL);
    return p->definition != NULL ? DR_OK
                                 : dr_fail(err, DR_CORRUPT, "the step lacks the definition");
}

static void close_index(struct dr_partition *p)
{
    if (p != NULL) {
        json_decref(p->planned);
        json_decref(p->definition);
        dr_free(p);
    }
}

static const char *name_of(const struct dr_partition *p)
{
    return p->name;
}

static enum dr_code find(struct dr_partition *p, enum dr_partition_state *out, struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(p->store, err);
    json_t *listed = NULL;
    DR_TRY(search_allow(s, DR_NOT_FOUND, search_list(s, p->name, &listed)));
    const json_t *settings = dr_json_at(json_object_get(listed, p->name), "settings");
    p->is_planned = json_equal(dr_json_at(settings, "index.uuid"),
                               dr_json_at(search_read_job(s, p->range->spec, p->name), "uuid"));
    p->is_blocked = search_block(settings) != NULL ||
                    search_is_on(settings, "index.blocks.read_only_allow_delete");
    p->is_liftable = dr_is_same_text(search_block(settings), "index.blocks.write") &&
                     dr_json_get_text(p->planned, "block") == NULL;
    *out = listed == NULL                                     ? DR_PARTITION_GONE
           : p->is_detached && p->is_planned && p->is_blocked ? DR_PARTITION_DETACHED
                                                              : DR_PARTITION_ATTACHED;
    return DR_OK;
}

static enum dr_code inspect(struct dr_partition *p, uint64_t *rows_out, struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(p->store, err);
    struct search_selection sel;
    uint64_t others = 0;
    DR_TRY(search_allow(s, DR_CONFLICT, search_select(s, p->range, &sel)));
    FAIL_IF(sel.query == NULL ||
                !json_equal(sel.index.mappings, dr_json_at(p->definition, "mappings")) ||
                !json_equal(sel.index.aliases, dr_json_at(p->definition, "aliases")),
            s, DR_REFUSED, "the index has changed since the plan");
    DR_TRY(search_refresh(&sel.index));
    DR_TRY(
        search_count(&sel.index, search_json(s, "{'bool': {'must_not': %j}}", sel.query), &others));
    FAIL_IF(others > 0, s, DR_REFUSED, "it now has documents that are not selected");
    return rows_out == NULL ? DR_OK : search_count(&sel.index, NULL, rows_out);
}

static enum dr_code read_some(struct dr_partition *p, const struct dr_budget *budget,
                              const struct dr_cursor *from, struct dr_batch *batch,
                              struct dr_err *err)
{
    const struct dr_budget own = {budget->items_max, budget->bytes_max, .with_values = true};
    dr_batch_reset(batch);
    return search_store_scan(p->store, p->range, &own, from, batch, err);
}

/* Every write gives its document a higher sequence number, and so raises their sum. */
static enum dr_code compare(struct dr_partition *p, const struct dr_cursor *cursor, uint64_t rows,
                            bool *is_same_out, struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(p->store, err);
    struct search_index x;
    uint64_t count = 0;
    double sum = 0;
    DR_TRY(search_describe(s, p->name, &x));
    DR_TRY(search_refresh(&x));
    DR_TRY(search_measure(&x, NULL, "sum", "_seq_no", &count, &sum));
    *is_same_out =
        count == rows && fabs(sum - (double)search_cursor_part(cursor, SUM)) <= sum * DBL_EPSILON;
    return DR_OK;
}

/* The server answers a block when no write is under way any more. */
static enum dr_code set_block(struct dr_partition *p, bool is_on, struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(p->store, err);
    json_t *answer = NULL;
    DR_TRY(search_ask(s, is_on ? "PUT /@/_block/write" : "PUT /@/_settings", p->name,
                      is_on ? NULL : search_json(s, "{'index.blocks.write': null}"), &answer));
    FAIL_IF(is_on && !dr_json_get_flag(answer, "shards_acknowledged"), s, DR_BUSY,
            "not all shards of %s have stopped writing", p->name);
    return DR_OK;
}

static enum dr_code detach(struct dr_partition *p, struct dr_err *err)
{
    enum dr_partition_state state;
    DR_TRY(find(p, &state, err));
    if (state == DR_PARTITION_DETACHED) {
        return DR_OK;
    }
    const bool blocks = p->is_planned && !p->is_blocked;
    enum dr_code rc = blocks ? set_block(p, true, err) : DR_OK;
    rc = rc != DR_OK ? rc : inspect(p, NULL, err);
    DR_TRY(rc != DR_OK && blocks ? set_block(p, false, err) : DR_OK);
    p->is_detached = rc == DR_OK;
    return rc;
}

static void recall_detached(struct dr_partition *p)
{
    p->is_detached = true;
}

static enum dr_code drop(struct dr_partition *p, struct dr_err *err)
{
    enum dr_partition_state state;
    const bool was_detached = p->is_detached && p->is_blocked;
    DR_TRY(find(p, &state, err));
    if (state != DR_PARTITION_DETACHED) {
        const bool is_reopened = was_detached && p->is_planned;
        DR_TRY(is_reopened ? dr_fail(err, DR_STALE, "%s takes writes again", p->name) : DR_OK);
        return p->is_planned && p->is_liftable ? set_block(p, false, err) : DR_OK;
    }
    DR_AUTO(call) struct search_store *s = search_begin(p->store, err);
    return search_ask(s, "DELETE /@", p->name, NULL, NULL);
}

static enum dr_code follow(struct dr_partition *p, const json_t *fit, struct dr_err *err)
{
    const char *renamed =
        dr_fit_table_name(&(struct dr_fit_location){fit, p->store->engine, p->name, NULL});
    if (renamed != NULL) {
        p->name = renamed;
        (void)json_object_del(p->definition, "aliases");
        (void)json_object_del(p->planned, "is_backing");
    }
    return DR_OK;
}

static enum dr_code remake(struct dr_partition *p, struct dr_err *difference, struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(p->store, err);
    const char *block = dr_json_get_text(p->planned, "block");
    const json_t *mappings = dr_json_at(p->definition, "mappings");
    struct search_index x;
    if (dr_json_get_flag(p->planned, "is_backing")) {
        return DR_OK; /* its documents return to their data stream */
    }
    json_t *wanted = dr_json_at(p->definition, "settings");
    const json_t *entry = search_read_job(s, p->range->spec, search_index_of(p->range));
    struct search_return lifecycle;
    DR_TRY(search_lifecycle_prepare_return(s, p->name, wanted, entry, &lifecycle));
    (void)json_object_update(wanted, lifecycle.settings);
    enum dr_code rc = search_ask(s, "PUT /@", p->name, p->definition, NULL);
    if (rc == DR_INPUT) { /* the server does not accept a setting or an alias any more */
        (void)dr_fail(difference, rc, "it lacks its aliases and lesser settings: %s", err->msg);
        json_t *settings = pick_settings(s, wanted, essential);
        (void)json_object_update(settings, lifecycle.settings);
        rc = search_ask(s, "PUT /@", p->name,
                        search_json(s, "{'settings': %j, 'mappings': %j}", settings, mappings),
                        NULL);
    }
    DR_TRY(rc != DR_OK ? rc : search_describe(s, p->name, &x));
    if (difference->code == DR_OK && (block != NULL || !json_equal(x.mappings, mappings))) {
        (void)dr_fail(difference, DR_CONFLICT,
                      block != NULL ? "set %s again" : "a template has added to its mapping",
                      block);
    }
    search_lifecycle_add_note(&lifecycle, difference);
    return DR_OK;
}

const struct dr_partition_ops search_drop_ops = {
    .open = open_index,
    .close = close_index,
    .name = name_of,
    .find = find,
    .inspect = inspect,
    .read = read_some,
    .compare = compare,
    .detach = detach,
    .recall_detached = recall_detached,
    .drop = drop,
    .follow = follow,
    .remake = remake,
};
