/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (store/legal_hold.h) as a part of every query. A hold covers the indices that its
 * expression leads to now, and those that it led to when it was added ("kin"). */
#include "adapters/opensearch/lifecycle.h"
#include "adapters/opensearch/opensearch_private.h"

/* *out is NULL if the hold does not concern the index. "now" holds what it meant at first, too. */
static enum dr_code select_held(const struct dr_legal_hold *hold, const struct search_index *x,
                                json_t *used, json_t **out)
{
    json_t *view = search_view(x, hold->table), *today = NULL, *then = NULL;
    for (size_t i = 0; view == NULL && i < hold->kin.count; i++) {
        view = strcmp(hold->kin.text[i], x->name) == 0 ? search_view(x, x->name) : NULL;
    }
    *out = NULL;
    if (view != NULL) {
        const json_t *filter =
            search_keep(x->store, json_loads(dr_or_empty(hold->filter), JSON_ALLOW_NUL, NULL));
        DR_TRY(search_compile(x, filter, (struct search_reading){.fields = used}, &today));
        DR_TRY(search_compile(x, filter, (struct search_reading){.now = hold->added_at}, &then));
        today = json_equal(today, then)
                    ? today
                    : search_json(x->store, "{'bool': {'should': [%j, %j]}}", today, then);
        *out = search_json(x->store, "{'bool': {'filter': [%j, %j]}}", view, today);
    }
    return DR_OK;
}

enum dr_code search_held(const struct search_index *x, json_t **out)
{
    const struct dr_legal_hold *first = x->store->holds != NULL ? x->store->holds->first : NULL;
    *out = search_json(x->store, "[]");
    for (const struct dr_legal_hold *h = first; h != NULL; h = h->next) {
        json_t *query = NULL;
        if (select_held(h, x, NULL, &query) != DR_OK) {
            dr_wrap(x->store->err, "legal hold %s cannot be kept", h->name);
            return DR_REFUSED;
        }
        (void)json_array_append(*out, query);
    }
    return DR_OK;
}

/* `used` and `known` are NULL, or get the fields of the hold and of the index. `held` gets the
 * index if it has held documents, or is closed and may have some. */
static enum dr_code count_in(struct search_store *s, const struct dr_legal_hold *hold,
                             const char *name, json_t *used, json_t *known,
                             struct search_lifecycles *held, struct dr_legal_count *out)
{
    const size_t kept = json_array_size(s->kept);
    struct search_index x;
    json_t *query = NULL;
    uint64_t count = 0;
    DR_TRY(search_describe(s, name, &x));
    DR_TRY(select_held(hold, &x, used, &query));
    const bool is_closed = search_is_on(x.settings, "index.verified_before_close");
    if (query != NULL && !is_closed) {
        DR_TRY(search_refresh(&x));
        DR_TRY(search_count(&x, query, &count));
    }
    if (count > 0 || (query != NULL && is_closed)) {
        search_lifecycles_add(held, &x, 0);
    }
    (void)json_object_update(known, x.fields);
    out->items += count;
    search_forget(s, kept);
    return DR_OK;
}

static enum dr_code count(void *impl, const struct dr_legal_hold *hold, struct dr_legal_count *out,
                          struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    json_t *listed = search_json(s, "{}");
    struct search_lifecycles held = search_lifecycles_begin(s);
    const enum dr_code rc = search_list(s, hold->table, &listed);
    DR_TRY(rc == DR_NOT_FOUND ? dr_legal_count_missing(hold, err) : rc);
    for (size_t i = 0; i < hold->kin.count; i++) {
        (void)json_object_set(listed, hold->kin.text[i], json_true());
    }
    DR_JSON_MEMBERS (name, ignored, listed) {
        DR_TRY(search_allow(s, DR_NOT_FOUND, count_in(s, hold, name, NULL, NULL, &held, out)));
    }
    return search_lifecycles_warn_held(&held, false, out->warnings);
}

static enum dr_code examine(void *impl, struct dr_legal_hold *hold, struct dr_legal_count *out,
                            struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    json_t *listed = NULL, *used = search_json(s, "{}"), *known = search_json(s, "{}");
    struct search_lifecycles held = search_lifecycles_begin(s);
    FAIL_IF(hold->table == NULL, s, DR_INPUT, "name the index, alias or pattern with --table");
    DR_TRY(search_list(s, hold->table, &listed));
    FAIL_IF(json_object_size(listed) == 0, s, DR_NOT_FOUND, "no index matches %s", hold->table);
    hold->kin.arena = hold->archive_names.arena = hold->arena;
    DR_JSON_MEMBERS (name, ignored, listed) {
        dr_legal_list_add(&hold->kin, name);
        DR_TRY(count_in(s, hold, name, used, known, &held, out));
    }
    DR_TRY(search_lifecycles_warn_held(&held, true, out->warnings));
    for (size_t i = 0; hold->archived != NULL && i < hold->archived->count; i++) {
        const char *dot = strchr(dr_set_key(hold->archived, i, NULL), '.');
        if (dot != NULL && dr_opensearch_names(hold->table, dot + 1)) {
            dr_legal_list_add(&hold->archive_names, dot + 1);
        }
    }
    return json_object_size(known) > 1 ? search_check_used(s, used, known) : DR_OK;
}

static enum dr_code find(void *impl, const char *database, const char *index, const char **name_out,
                         struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    struct search_index x;
    json_t *query = NULL;
    const enum dr_code rc = search_describe(s, index, &x);
    for (const struct dr_legal_hold *h = s->holds->first; rc == DR_OK && h != NULL; h = h->next) {
        *name_out =
            select_held(h, &x, NULL, &query) != DR_OK || query != NULL ? h->name : *name_out;
    }
    return search_allow(s, DR_NOT_FOUND, rc);
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    ((struct search_store *)impl)->holds = holds;
}

const struct dr_legal_ops search_legal_ops = {
    .examine = examine, .count = count, .use = use, .find = find};
