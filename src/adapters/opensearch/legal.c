/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (store/legal_hold.h) as a part of every query. A hold covers the indices that its
 * expression leads to now, and those that it led to when it was added ("kin"). */
#include "adapters/opensearch/lifecycle.h"
#include "adapters/opensearch/opensearch_private.h"
#include "base/hash.h"

/* What the hold shows of the index, or NULL if it does not concern it. */
static json_t *view_of(const struct dr_legal_hold *hold, const struct search_index *x)
{
    json_t *view = search_view(x, hold->table);
    for (size_t i = 0; view == nullptr && i < hold->kin.count; i++) {
        if (strcmp(hold->kin.text[i], x->name) == 0) {
            view = search_view(x, x->name);
        }
    }
    return view;
}

/* A new hold has no name yet. */
static const char *describe(struct search_store *s, const struct dr_legal_hold *hold)
{
    return hold->name != nullptr ? dr_arena_printf(s->arena, "legal hold %s", hold->name)
                                 : "the hold";
}

/* "now" holds what it meant at first, too. */
static enum dr_code compile_hold(const struct dr_legal_hold *hold, const struct search_index *x,
                                 json_t *notes, json_t **out)
{
    struct search_store *s = x->store;
    const json_t *filter = search_parse_text(s, hold->filter);
    struct search_reading how = {
        .hold = describe(s, hold), .kinds = search_parse_text(s, hold->kinds), .notes = notes};
    json_t *today = nullptr, *then = nullptr;
    DR_TRY(search_compile(x, filter, how, &today));
    how.now = hold->added_at;
    DR_TRY(search_compile(x, filter, how, &then));
    *out = today;
    if (!json_equal(today, then)) {
        *out = search_any_of(s, search_json(s, "[%j, %j]", today, then));
    }
    return DR_OK;
}

/* NULL if the hold does not concern the index. An index that cannot answer its query is held whole,
 * and gets a note. */
static json_t *select_held(const struct dr_legal_hold *hold, const struct search_index *x,
                           json_t *notes)
{
    struct search_store *s = x->store;
    json_t *view = view_of(hold, x), *query = nullptr;
    struct dr_err *callers = s->err, why = {};
    if (view == nullptr) {
        return nullptr;
    }
    s->err = &why;
    const enum dr_code rc = compile_hold(hold, x, notes, &query);
    s->err = callers;
    if (rc != DR_OK) {
        (void)search_note(notes, x->name, DR_WARN_ITEMS_STAY,
                          "%s keeps every document there, because its query does not "
                          "fit: %.300s",
                          describe(s, hold), why.msg);
        return view;
    }
    return search_json(s, "{'bool': {'filter': [%j, %j]}}", view, query);
}

json_t *search_held(const struct search_index *x, json_t *notes)
{
    const struct dr_legal_hold *first =
        x->store->holds != nullptr ? x->store->holds->first : nullptr;
    json_t *queries = search_json(x->store, "[]");
    for (const struct dr_legal_hold *h = first; h != nullptr; h = h->next) {
        (void)json_array_append(queries, select_held(h, x, notes));
    }
    return search_any_of(x->store, queries);
}

/* ---- counting ---- */

struct counting {
    struct search_store *store;
    const struct dr_legal_hold *hold;
    struct dr_legal_count *out;
    json_t *notes;                      /* NULL unless the hold is new */
    struct search_lifecycles held;      /* the indices that have held documents, or may have */
    uint64_t closed_count, closed_hash; /* of those that it concerns */
};

static enum dr_code count_in(struct counting *c, const char *name)
{
    struct search_index x;
    uint64_t count = 0;
    DR_TRY(search_describe(c->store, name, &x));
    const json_t *query = select_held(c->hold, &x, c->notes);
    if (query == nullptr) {
        return DR_OK;
    }
    if (search_is_closed(x.settings)) {
        (void)search_note(c->notes, name, DR_WARN_NOT_SEARCHED,
                          "a closed index cannot be counted; the hold protects it all the same");
        c->closed_count++;
        c->closed_hash ^= dr_fnv1a(DR_FNV_START, x.uuid, strlen(x.uuid));
    } else {
        DR_TRY(search_refresh(&x));
        DR_TRY(search_count(&x, query, &count));
    }
    if (count > 0 || search_is_closed(x.settings)) {
        search_lifecycles_add(&c->held, &x, 0);
    }
    c->out->items += count;
    return DR_OK;
}

/* `indices` is an object with their names. */
static enum dr_code count_all(struct counting *c, const json_t *indices)
{
    struct search_store *s = c->store;
    c->held = search_lifecycles_begin(s);
    const size_t kept = json_array_size(s->kept);
    DR_JSON_MEMBERS (name, ignored, indices) {
        DR_TRY(search_allow(s, DR_NOT_FOUND, count_in(c, name)));
        search_forget(s, kept);
    }
    if (c->closed_count > 0) {
        (void)snprintf(c->out->uncounted, sizeof c->out->uncounted,
                       "%" PRIu64 " of its indices %s closed", c->closed_count,
                       c->closed_count == 1 ? "is" : "are");
        (void)snprintf(c->out->gap_id, sizeof c->out->gap_id, "%016" PRIx64, c->closed_hash);
    }
    DR_JSON_MEMBERS (sentence, note, c->notes) {
        (void)json_array_append_new(c->out->warnings,
                                    json_string(search_print_note(s, sentence, note)));
    }
    return search_lifecycles_warn_held(&c->held, c->notes != nullptr, c->out->warnings);
}

static enum dr_code count(void *impl, const struct dr_legal_hold *hold, struct dr_legal_count *out,
                          struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    json_t *listed = search_json(s, "{}");
    const enum dr_code rc = search_list(s, hold->table, &listed);
    DR_TRY(rc == DR_NOT_FOUND ? dr_legal_count_missing(hold, err) : rc);
    for (size_t i = 0; i < hold->kin.count; i++) {
        (void)json_object_set(listed, hold->kin.text[i], json_true());
    }
    return count_all(&(struct counting){s, hold, .out = out}, listed);
}

/* ---- a new hold ---- */

/* Fails for a query that fits none of the indices, and for a field that none of them has. */
static enum dr_code check_query(struct search_store *s, const struct dr_legal_hold *hold,
                                const json_t *indices, const json_t *kinds)
{
    json_t *known = search_json(s, "{}");
    const size_t kept = json_array_size(s->kept);
    struct dr_err misfit = {};
    bool fits_one = false;
    DR_JSON_MEMBERS (name, ignored, indices) {
        struct search_index x;
        DR_TRY(search_describe(s, name, &x));
        const enum dr_code rc = compile_hold(hold, &x, nullptr, &(json_t *){nullptr});
        if (rc == DR_INPUT) {
            misfit = *s->err;
        }
        DR_TRY(search_allow(s, DR_INPUT, rc));
        fits_one |= rc == DR_OK;
        (void)json_object_update(known, x.fields);
        search_forget(s, kept);
    }
    if (!fits_one) {
        return dr_fail_as(s->err, DR_INPUT, &misfit);
    }
    const bool has_fields = json_object_size(known) > 1; /* the root is always there */
    return has_fields ? search_check_used(s, kinds, known) : DR_OK;
}

static void list_archived(struct dr_legal_hold *hold)
{
    hold->archive_names.arena = hold->arena;
    for (size_t i = 0; hold->archived != nullptr && i < hold->archived->count; i++) {
        const char *dot = strchr(dr_set_key(hold->archived, i, nullptr), '.');
        if (dot != nullptr && dr_opensearch_names(hold->table, dot + 1)) {
            dr_legal_list_add(&hold->archive_names, dot + 1);
        }
    }
}

/* The hold records the kinds of its fields, so that its meaning outlasts a new template. */
static enum dr_code examine(void *impl, struct dr_legal_hold *hold, struct dr_legal_count *out,
                            struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    json_t *listed = nullptr, *kinds = search_json(s, "{}");
    FAIL_IF(hold->table == nullptr, s, DR_INPUT, "name the index, alias or pattern with --index");
    DR_TRY(search_list(s, hold->table, &listed));
    FAIL_IF(json_object_size(listed) == 0, s, DR_NOT_FOUND, "no index matches %s", hold->table);
    hold->kin.arena = hold->arena;
    DR_JSON_MEMBERS (name, ignored, listed) {
        dr_legal_list_add(&hold->kin, name);
    }
    list_archived(hold);
    if (hold->filter != nullptr) {
        DR_TRY(search_learn_kinds(s, listed, search_parse_text(s, hold->filter), true, kinds));
        hold->kinds = dr_json_print(hold->arena, kinds);
        DR_TRY(check_query(s, hold, listed, kinds));
    }
    return count_all(&(struct counting){s, hold, out, .notes = search_json(s, "{}")}, listed);
}

/* A closed index may have held documents. */
static enum dr_code find(void *impl, const char *database, const char *index, const char **name_out,
                         struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    struct search_index x;
    const enum dr_code rc = search_describe(s, index, &x);
    for (const struct dr_legal_hold *h = s->holds->first; rc == DR_OK && h != nullptr;
         h = h->next) {
        const json_t *query = select_held(h, &x, nullptr);
        uint64_t held = query != nullptr;
        if (query != nullptr && !search_is_closed(x.settings)) {
            DR_TRY(search_count(&x, query, &held));
        }
        if (held > 0) {
            *name_out = h->name;
            break;
        }
    }
    return search_allow(s, DR_NOT_FOUND, rc);
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    ((struct search_store *)impl)->holds = holds;
}

const struct dr_legal_ops search_legal_ops = {.examine = examine,
                                              .count = count,
                                              .use = use,
                                              .find = find,
                                              .read_marks = search_read_marks,
                                              .write_mark = search_write_mark,
                                              .finds_by_items = true,
                                              .has_harmless_commands = true};
