/* SPDX-License-Identifier: Apache-2.0 */
/* Drops a whole index as the engine drops a partition (store/partition.h). To detach it is to block
 * its writes. The range's `partition` has its "definition", the "block" that it has when the step
 * begins, and the "lock" (lock.c) that it gets again after a rollback. */
#include <float.h>
#include <math.h>

#include "adapters/opensearch/lifecycle.h"
#include "adapters/opensearch/opensearch_private.h"

struct dr_partition {
    struct search_store *store;
    const struct dr_range *range;
    const char *name;
    json_t *planned, *definition;
    bool is_detached;                         /* by this step */
    bool may_have_blocked;                    /* this try or an interrupted one */
    bool is_planned, is_blocked, is_liftable; /* as last found; the first by its UUID */
};

static enum dr_code is_written_by_alias(const struct search_index *x, bool *out)
{
    DR_JSON_MEMBERS (name, alias, x->aliases) {
        const json_t *flag = json_object_get(alias, "is_write_index");
        json_t *members = nullptr;
        if (flag == nullptr) {
            DR_TRY(search_list(x->store, name, &members));
        }
        *out |= json_is_true(flag) || json_object_size(members) == 1;
    }
    return DR_OK;
}

/* Whether an index in which this login sees nothing has documents. */
static enum dr_code has_hidden_documents(const struct search_index *x, bool *out)
{
    json_t *stats = nullptr;
    DR_TRY(search_ask(x->store, "GET /@/_stats/docs", x->name, nullptr, &stats));
    *out = json_integer_value(dr_json_at(stats, "_all/primaries/docs/count")) > 0;
    return DR_OK;
}

/* Sets c->drop_refusal if the index must stay. */
static enum dr_code check_drop(const struct search_index *x, struct dr_arena *arena,
                               struct dr_collection *c)
{
    struct search_store *s = x->store;
    const bool needs_undo =
        !dr_json_get_flag(s->job, "irreversible") && !dr_json_get_flag(s->job, "allow_misfits");
    const bool stays_read_only = search_is_on(x->settings, "index.blocks.read_only") &&
                                 !search_is_writable(x, search_consent_of(s->job));
    bool is_written = false, is_hidden = false;
    const char *misfit = nullptr;
    if (x->stream != nullptr) {
        struct search_index newest;
        DR_TRY(search_describe_newest(s, x->stream, &newest));
        is_written = strcmp(newest.name, x->name) == 0;
        misfit = search_find_misfit(&newest, x->fields);
    }
    DR_TRY(is_written_by_alias(x, &is_written));
    if (c->is_counted && c->rows_total == 0) {
        DR_TRY(has_hidden_documents(x, &is_hidden));
    }
    if (is_written) {
        c->drop_refusal = "it is a write index, or the only index of an alias";
    } else if (is_hidden) {
        c->drop_refusal = "its documents are hidden from this login";
    } else if (stays_read_only) {
        c->drop_refusal = "it is read-only";
    } else if (misfit != nullptr && needs_undo) {
        c->drop_refusal = dr_arena_printf(
            arena,
            "its data stream now maps %.150s differently, and could not take its documents back; "
            "with --allow-rejected it is dropped, and returns outside the data stream",
            misfit);
    }
    return DR_OK;
}

enum dr_code search_plan_drop(const struct search_index *x, struct dr_arena *arena,
                              struct dr_collection *c)
{
    struct search_store *s = x->store;
    DR_TRY(check_drop(x, arena, c));
    if (c->drop_refusal != nullptr) {
        return DR_OK;
    }
    /* As a text, since it may be nested more deeply than a step may. */
    const char *definition = dr_json_print(s->arena, search_define(x));
    const char *block = search_consent_of(s->job).lift ? nullptr : search_block(x->settings);
    c->create_text = dr_json_print(
        arena,
        search_json(
            s, "{'definition': %s, 'block': %s, 'lock': %j, 'is_backing': %b, 'is_snapshot': %b}",
            definition, block, search_lock_of(x, SEARCH_ANY_LOCK), x->stream != nullptr,
            search_is_snapshot(x->settings)));
    return DR_OK;
}

static enum dr_code open_index(void *impl, const struct dr_range *range, const char *owner,
                               struct dr_partition **out, struct dr_err *err)
{
    struct dr_partition *p = *out = dr_calloc(1, sizeof *p);
    *p = (struct dr_partition){impl, range, search_index_of(range),
                               .planned = json_loads(range->partition, 0, nullptr)};
    p->definition = json_loads(dr_json_text_at(p->planned, "definition"), JSON_ALLOW_NUL, nullptr);
    return p->definition != nullptr ? DR_OK
                                    : dr_fail(err, DR_CORRUPT, "the step lacks the definition");
}

static void close_index(struct dr_partition *p)
{
    if (p != nullptr) {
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
    json_t *listed = nullptr;
    DR_TRY(search_allow(s, DR_NOT_FOUND, search_list(s, p->name, &listed)));
    const json_t *settings = dr_json_at(json_object_get(listed, p->name), "settings");
    p->is_planned = json_equal(dr_json_at(settings, "index.uuid"),
                               dr_json_at(search_read_job(s, p->range->spec, p->name), "uuid"));
    p->is_blocked = search_block(settings) != nullptr ||
                    dr_json_get_flag(p->planned, "is_snapshot") ||
                    search_is_on(settings, "index.blocks.read_only_allow_delete");
    p->is_liftable = dr_is_same_text(search_block(settings), "index.blocks.write") &&
                     !dr_json_get_flag(p->planned, "is_snapshot") &&
                     dr_json_get_text(p->planned, "block") == nullptr;
    *out = listed == nullptr                                  ? DR_PARTITION_GONE
           : p->is_detached && p->is_planned && p->is_blocked ? DR_PARTITION_DETACHED
                                                              : DR_PARTITION_ATTACHED;
    return DR_OK;
}

/* The plan could not make these checks on a closed index. */
static enum dr_code check_empty(const struct search_index *x)
{
    struct dr_age *age = nullptr;
    bool is_hidden = false;
    DR_TRY(search_planned_age(x->store, &age));
    DR_TRY(has_hidden_documents(x, &is_hidden));
    FAIL_IF(is_hidden, x->store, DR_REFUSED, "its documents are hidden from this login");
    FAIL_IF(age == nullptr || !search_is_due_when_empty(x, age), x->store, DR_REFUSED,
            "it is empty, and not due yet");
    return DR_OK;
}

static enum dr_code inspect(struct dr_partition *p, uint64_t *rows_out, struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(p->store, err);
    struct search_selection sel;
    uint64_t others = 0, rows = 0;
    DR_TRY(search_allow(s, DR_CONFLICT, search_select(s, p->range, &sel)));
    FAIL_IF(sel.query == nullptr ||
                !json_equal(sel.index.mappings, dr_json_at(p->definition, "mappings")) ||
                !json_equal(sel.index.aliases, dr_json_at(p->definition, "aliases")),
            s, DR_REFUSED, "the index has changed since the plan");
    DR_TRY(search_refresh(&sel.index));
    DR_TRY(
        search_count(&sel.index, search_json(s, "{'bool': {'must_not': %j}}", sel.query), &others));
    FAIL_IF(others > 0, s, DR_REFUSED, "it has documents that are not selected");
    DR_TRY(search_count(&sel.index, nullptr, &rows));
    if (rows == 0 && json_is_true(dr_json_at(sel.planned, "lock/is_closed"))) {
        DR_TRY(check_empty(&sel.index));
    }
    if (rows_out != nullptr) {
        *rows_out = rows;
    }
    return DR_OK;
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
    DR_TRY(search_measure(&x, nullptr, "sum", "_seq_no", &count, &sum));
    *is_same_out =
        count == rows && fabs(sum - (double)search_cursor_part(cursor, SUM)) <= sum * DBL_EPSILON;
    return DR_OK;
}

/* The server answers a block when no write is under way any more. */
static enum dr_code set_block(struct dr_partition *p, bool is_on, struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(p->store, err);
    json_t *answer = nullptr;
    DR_TRY(search_ask(s, is_on ? "PUT /@/_block/write" : "PUT /@/_settings", p->name,
                      is_on ? nullptr : search_json(s, "{'index.blocks.write': null}"), &answer));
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
    p->may_have_blocked |= blocks;
    enum dr_code rc = blocks ? set_block(p, true, err) : DR_OK;
    rc = rc != DR_OK ? rc : inspect(p, nullptr, err);
    DR_TRY(rc != DR_OK && blocks ? set_block(p, false, err) : DR_OK);
    p->is_detached = rc == DR_OK;
    return rc;
}

static void recall_detached(struct dr_partition *p)
{
    p->is_detached = p->may_have_blocked = true;
}

static void recall_interrupted(struct dr_partition *p)
{
    p->may_have_blocked = true;
}

static enum dr_code drop(struct dr_partition *p, struct dr_err *err)
{
    enum dr_partition_state state;
    const bool was_detached = p->is_detached && p->is_blocked;
    DR_TRY(find(p, &state, err));
    if (state != DR_PARTITION_DETACHED) {
        const bool is_reopened = was_detached && p->is_planned;
        DR_TRY(is_reopened ? dr_fail(err, DR_STALE, "%s takes writes again", p->name) : DR_OK);
        const bool is_own_block = p->is_planned && p->is_liftable && p->may_have_blocked;
        return is_own_block ? set_block(p, false, err) : DR_OK;
    }
    DR_AUTO(call) struct search_store *s = search_begin(p->store, err);
    return search_ask(s, "DELETE /@", p->name, nullptr, nullptr);
}

static enum dr_code follow(struct dr_partition *p, const json_t *fit, struct dr_err *err)
{
    const char *renamed =
        dr_fit_table_name(&(struct dr_fit_location){fit, p->store->engine, p->name, nullptr});
    if (renamed != nullptr) {
        p->name = renamed;
        (void)json_object_del(p->definition, "aliases");
        (void)json_object_del(p->planned, "is_backing");
        (void)json_object_del(p->planned, "lock");
        (void)json_object_del(p->planned, "block");
    }
    return DR_OK;
}

/* Whether the documents of a backing index can return to the newest index of their data stream. */
static enum dr_code fits_stream(struct search_store *s, const struct dr_partition *p,
                                const char *stream, bool *out)
{
    struct search_index newest;
    json_t *fields = search_json(s, "{}");
    search_add_field(fields, "", dr_json_at(p->definition, "mappings"), nullptr, false);
    const enum dr_code rc = search_describe_newest(s, stream, &newest);
    *out = rc == DR_OK && search_find_misfit(&newest, fields) == nullptr;
    return search_allow(s, DR_NOT_FOUND, rc);
}

/* Why the index is not as it was, although the server has accepted its definition; or NULL. */
static const char *find_difference(const struct dr_partition *p, const struct search_index *x)
{
    if (dr_json_get_flag(p->planned, "is_backing")) {
        return "its data stream cannot take its documents any more, so it is an index of its own";
    }
    if (dr_json_get_flag(p->planned, "is_snapshot")) {
        return "it is an ordinary index now, with its documents on the nodes' disks";
    }
    if (!json_equal(x->mappings, dr_json_at(p->definition, "mappings"))) {
        return "a template has added to its mapping";
    }
    return nullptr;
}

static enum dr_code remake(struct dr_partition *p, struct dr_err *difference, struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(p->store, err);
    const json_t *entry = search_read_job(s, p->range->spec, search_index_of(p->range));
    struct search_return lifecycle;
    struct search_index x;
    bool returns_to_stream = false;
    if (dr_json_get_flag(p->planned, "is_backing")) {
        DR_TRY(fits_stream(s, p, dr_json_text_at(entry, "data_stream"), &returns_to_stream));
    }
    if (returns_to_stream) {
        return DR_OK;
    }
    DR_TRY(search_lifecycle_prepare_return(s, p->name, dr_json_at(p->definition, "settings"), entry,
                                           &lifecycle));
    DR_TRY(search_create(s, p->name, p->definition, lifecycle.settings, difference));
    DR_TRY(search_describe(s, p->name, &x));
    if (difference->code == DR_OK && find_difference(p, &x) != nullptr) {
        (void)dr_fail(difference, DR_CONFLICT, "%s", find_difference(p, &x));
    }
    search_lifecycle_add_note(&lifecycle, difference);
    return DR_OK;
}

static const json_t *planned_lock(struct search_store *s, const struct dr_partition *p)
{
    const char *block = dr_json_get_text(p->planned, "block");
    if (json_object_get(p->planned, "lock") == nullptr &&
        block != nullptr) { /* a plan of version 0.5 */
        return search_json(s, "{'blocks': [%s]}", block);
    }
    return dr_json_get_present(p->planned, "lock");
}

/* An index that was never dropped gets its lock from the command before its steps. One with more
 * documents than came back is in use, and stays unlocked. */
static enum dr_code complete(struct dr_partition *p, uint64_t rows, struct dr_err *err)
{
    enum dr_partition_state state;
    DR_TRY(find(p, &state, err));
    DR_AUTO(call) struct search_store *s = search_begin(p->store, err);
    const json_t *lock = planned_lock(s, p);
    struct search_index x;
    uint64_t count = 0;
    if (p->is_planned || state == DR_PARTITION_GONE) {
        return DR_OK;
    }
    DR_TRY(search_remove_blank(s, p->name));
    if (lock == nullptr) {
        return DR_OK;
    }
    DR_TRY(search_describe(s, p->name, &x));
    if (!search_is_closed(x.settings)) {
        DR_TRY(search_refresh(&x));
        DR_TRY(search_count(&x, nullptr, &count));
    }
    return count > rows ? DR_OK : search_set_lock(s, p->name, lock, true);
}

static bool is_tentative(const struct dr_partition *p)
{
    return json_is_true(dr_json_at(p->planned, "lock/is_closed"));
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
    .recall_interrupted = recall_interrupted,
    .drop = drop,
    .follow = follow,
    .remake = remake,
    .complete = complete,
    .is_tentative = is_tentative,
};
