/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (store/legal_hold.h) as a part of every filter. A hold on an alias covers the
 * collection that it stood for then ("kin"), and the one that it stands for now. Runs on the
 * store's thread.
 */
#include <string.h>

#include "adapters/qdrant/filter.h"
#include "adapters/qdrant/qdrant_private.h"

static enum dr_code concerns(struct qdrant_store *s, const json_t *hold, const char *collection,
                             bool *out, struct dr_err *err)
{
    const char *table = dr_json_get_text(hold, "table");
    const char *then = json_string_value(json_array_get(json_object_get(hold, "kin"), 0));
    DR_AUTO(free) char *today = NULL;
    *out = table == NULL || then == NULL || strcmp(table, collection) == 0 ||
           strcmp(then, collection) == 0;
    enum dr_code rc = *out ? DR_OK : dr_qdrant_resolve(s->client, table, &today, err);
    *out = *out || (today != NULL && strcmp(today, collection) == 0);
    return rc == DR_NOT_FOUND ? DR_OK : rc;
}

/* A hold without a filter takes whatever the job's own selects. */
static void add_held(const json_t *hold, struct dr_json_span filter, struct dr_str *list)
{
    const json_t *own = json_object_get(hold, "filter");
    DR_AUTO(free) char *text = own == NULL ? NULL : dr_json_text_in_order(own);
    dr_str_add(list, list->len > 0 ? "," : "");
    if (text == NULL) {
        dr_str_addn(list, filter.at, filter.len);
    } else {
        dr_str_add(list, text);
    }
}

enum dr_code qdrant_narrow(struct qdrant_store *s, const char *collection, bool is_inverted,
                           struct dr_json_span *filter, struct dr_str *buffer, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str held = {0};
    for (size_t i = 0; s->holds != NULL && i < json_array_size(s->holds->list); i++) {
        bool is_concerned = false;
        DR_TRY(concerns(s, json_array_get(s->holds->list, i), collection, &is_concerned, err));
        if (is_concerned) {
            add_held(json_array_get(s->holds->list, i), *filter, &held);
        }
    }
    if (held.len > 0) {
        dr_str_addf(buffer, "{\"must\":[%.*s],\"%s\":[%s]}", (int)filter->len, filter->at,
                    is_inverted ? "should" : "must_not", dr_str_text(&held));
        *filter = (struct dr_json_span){dr_str_text(buffer), buffer->len};
    }
    return DR_OK;
}

enum dr_code qdrant_count_held(struct qdrant_store *s, const char *collection,
                               struct dr_json_span filter, struct dr_json_span key, uint64_t *out,
                               struct dr_err *err)
{
    DR_AUTO(str) struct dr_str buffer = {0};
    *out = 0;
    DR_TRY(qdrant_narrow(s, collection, true, &filter, &buffer, err));
    return buffer.len > 0 ? dr_qdrant_count(s->client, collection, filter, key, out, err) : DR_OK;
}

static enum dr_code count_in(const struct qdrant_store *s, const json_t *hold,
                             const char *collection, uint64_t *out, struct dr_err *err)
{
    const json_t *filter = json_object_get(hold, "filter");
    DR_AUTO(free) char *text = filter == NULL ? NULL : dr_json_text_in_order(filter);
    if (filter != NULL && text == NULL) {
        return dr_fail_text(err);
    }
    return dr_qdrant_count(s->client, collection,
                           (struct dr_json_span){text, text == NULL ? 0 : strlen(text)},
                           (struct dr_json_span){0}, out, err);
}

/* The old collection's name may have become an alias too. */
static enum dr_code count(void *impl, const json_t *hold, struct dr_legal_count *out,
                          struct dr_err *err)
{
    const struct qdrant_store *s = impl;
    const char *name[] = {dr_json_get_text(hold, "table"),
                          json_string_value(json_array_get(json_object_get(hold, "kin"), 0))};
    char *collection[] = {NULL, NULL};
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < 2 && name[i] != NULL; i++) {
        uint64_t points = 0;
        rc = dr_qdrant_resolve(s->client, name[i], &collection[i], err);
        if (rc == DR_OK && (i == 0 || strcmp(collection[0], collection[1]) != 0)) {
            rc = count_in(s, hold, collection[i], &points, err);
            rc = rc == DR_NOT_FOUND ? dr_legal_count_missing(hold, err) : rc;
        }
        out->items += points;
    }
    dr_free(collection[0]);
    dr_free(collection[1]);
    return rc;
}

static enum dr_code examine(void *impl, json_t *selection, struct dr_legal_count *out,
                            struct dr_err *err)
{
    const struct qdrant_store *s = impl;
    const json_t *filter = json_object_get(selection, "filter");
    const char *name = dr_json_get_text(selection, "table");
    DR_AUTO(free) char *resolved = NULL;
    if (name == NULL) {
        return dr_fail(err, DR_INPUT, "name the collection with --table");
    }
    DR_TRY(filter == NULL ? DR_OK : dr_qdrant_filter_check(filter, "filter", NULL, err));
    DR_TRY(dr_qdrant_resolve(s->client, name, &resolved, err));
    DR_TRY(count_in(s, selection, resolved, &out->items, err));
    return dr_json_set(selection, "kin", json_pack("[s]", resolved), err);
}

static enum dr_code find(void *impl, const char *database, const char *collection,
                         const char **name_out, struct dr_err *err)
{
    struct qdrant_store *s = impl;
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && *name_out == NULL && i < json_array_size(s->holds->list);
         i++) {
        const json_t *hold = json_array_get(s->holds->list, i);
        bool is_concerned = false;
        rc = concerns(s, hold, collection, &is_concerned, err);
        *name_out = is_concerned ? dr_json_get_text(hold, "name") : NULL;
    }
    return rc;
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    ((struct qdrant_store *)impl)->holds = holds;
}

const struct dr_legal_ops qdrant_legal_ops = {
    .examine = examine, .count = count, .use = use, .find = find};
