/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (store/legal_hold.h) as a part of every filter. A hold on an alias covers the
 * collection that it stood for then ("kin"), and the one that it stands for now. Runs on the
 * store's thread.
 */
#include <string.h>

#include "adapters/qdrant/filter.h"
#include "adapters/qdrant/qdrant_private.h"
#include "base/json_form.h"
#include "base/words.h"

static enum dr_code concerns(struct qdrant_store *s, const struct dr_legal_hold *hold,
                             const char *collection, bool *out, struct dr_err *err)
{
    const char *then = hold->kin.count > 0 ? hold->kin.text[0] : nullptr;
    DR_AUTO(free) char *today = nullptr;
    *out = hold->table == nullptr || then == nullptr || strcmp(hold->table, collection) == 0 ||
           strcmp(then, collection) == 0;
    enum dr_code rc = *out ? DR_OK : dr_qdrant_resolve(s->client, hold->table, &today, err);
    *out = *out || (today != nullptr && strcmp(today, collection) == 0);
    return rc == DR_NOT_FOUND ? DR_OK : rc;
}

static struct dr_json_span filter_of(const struct dr_legal_hold *hold)
{
    return (struct dr_json_span){hold->filter, hold->filter == nullptr ? 0 : strlen(hold->filter)};
}

enum dr_code qdrant_narrow(struct qdrant_store *s, const char *collection, bool is_inverted,
                           struct dr_json_span *filter, struct dr_str *buffer, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str held = {};
    for (const struct dr_legal_hold *hold = s->holds != nullptr ? s->holds->first : nullptr;
         hold != nullptr; hold = hold->next) {
        bool is_concerned = false;
        DR_TRY(concerns(s, hold, collection, &is_concerned, err));
        if (is_concerned) { /* without a filter, it holds whatever the job selects */
            const struct dr_json_span own = hold->filter != nullptr ? filter_of(hold) : *filter;
            dr_str_addf(&held, "%s%.*s", held.len > 0 ? "," : "", (int)own.len, own.at);
        }
    }
    if (held.len > 0) {
        dr_str_addf(buffer, "{\"must\":[%.*s],\"%s\":[%s]}", (int)filter->len, filter->at,
                    is_inverted ? "should" : "must_not", dr_str_text(&held));
        *filter = (struct dr_json_span){dr_str_text(buffer), buffer->len};
    }
    return DR_OK;
}

/* Whether a point has a value in the field. With NULL: whether there is any point. A strict mode
 * may forbid the question, and the answer is then yes. */
static enum dr_code find_field(const struct qdrant_store *s, const char *collection,
                               const char *field, bool *has_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *page = nullptr;
    DR_AUTO(json)
    json_t *body =
        field == nullptr
            ? dr_json_form("{'limit':1}")
            : dr_json_form("{'limit':1,'filter':{'must_not':[{'is_empty':{'key':%s}}]}}", field);
    DR_AUTO(free) char *text = dr_json_text(body);
    const struct dr_qdrant_call call = {"POST", collection, "/points/scroll", .body = text};
    const enum dr_code rc = dr_qdrant_ask(s->client, &call, &page, err);
    *has_out = rc == DR_INPUT || dr_json_get_length(page, "points") > 0;
    return rc == DR_INPUT ? DR_OK : rc;
}

/* A filter on a field that was renamed selects nothing, without an error. */
static enum dr_code check_fields(struct qdrant_store *s, const struct dr_legal_hold *hold,
                                 const char *collection, struct dr_err *err)
{
    bool is_concerned = false;
    if (hold->is_certain && hold->columns.count > 0) {
        DR_TRY(concerns(s, hold, collection, &is_concerned, err));
    }
    for (size_t i = 0; is_concerned && i < hold->columns.count; i++) {
        bool has_field = false;
        bool has_points = false;
        DR_TRY(find_field(s, collection, hold->columns.text[i], &has_field, err));
        DR_TRY(has_field ? DR_OK : find_field(s, collection, nullptr, &has_points, err));
        if (has_points) {
            return dr_legal_fail_lost_field(hold, hold->columns.text[i], err);
        }
    }
    return DR_OK;
}

enum dr_code qdrant_check_fields(struct qdrant_store *s, const char *collection, struct dr_err *err)
{
    for (const struct dr_legal_hold *hold = s->holds != nullptr ? s->holds->first : nullptr;
         hold != nullptr; hold = hold->next) {
        DR_TRY(check_fields(s, hold, collection, err));
    }
    return DR_OK;
}

/* Adds to hold->columns. `term` is a filter, a condition or a list of those. */
// NOLINTNEXTLINE(misc-no-recursion)
static enum dr_code record_fields(const struct qdrant_store *s, struct dr_legal_hold *hold,
                                  const char *collection, const json_t *term, struct dr_err *err)
{
    const char *field = dr_json_get_text(term, "key");
    bool is_used = false;
    DR_TRY(field == nullptr ? DR_OK : find_field(s, collection, field, &is_used, err));
    if (is_used) {
        dr_legal_list_add(&hold->columns, field);
    }
    DR_JSON_EACH (inner, term) {
        DR_TRY(record_fields(s, hold, collection, inner, err));
    }
    DR_JSON_MEMBERS (key, inner, term) {
        if (dr_is_listed(key, "must should must_not")) {
            DR_TRY(record_fields(s, hold, collection, inner, err));
        }
    }
    return DR_OK;
}

enum dr_code qdrant_count_held(struct qdrant_store *s, const char *collection,
                               struct dr_json_span filter, struct dr_json_span key, uint64_t *out,
                               struct dr_err *err)
{
    DR_AUTO(str) struct dr_str buffer = {};
    *out = 0;
    DR_TRY(qdrant_narrow(s, collection, true, &filter, &buffer, err));
    return buffer.len > 0 ? dr_qdrant_count(s->client, collection, filter, key, out, err) : DR_OK;
}

/* The old collection's name may have become an alias too. */
static enum dr_code count(void *impl, const struct dr_legal_hold *hold, struct dr_legal_count *out,
                          struct dr_err *err)
{
    const struct qdrant_store *s = impl;
    const char *name[] = {hold->table, hold->kin.count > 0 ? hold->kin.text[0] : nullptr};
    char *collection[] = {nullptr, nullptr};
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < 2 && name[i] != nullptr; i++) {
        uint64_t points = 0;
        rc = dr_qdrant_resolve(s->client, name[i], &collection[i], err);
        if (rc == DR_OK && (i == 0 || strcmp(collection[0], collection[1]) != 0)) {
            rc = dr_qdrant_count(s->client, collection[i], filter_of(hold), (struct dr_json_span){},
                                 &points, err);
            rc = rc == DR_NOT_FOUND ? dr_legal_count_missing(hold, err) : rc;
        }
        out->items += points;
    }
    dr_free(collection[0]);
    dr_free(collection[1]);
    return rc;
}

static enum dr_code examine(void *impl, struct dr_legal_hold *hold, struct dr_legal_count *out,
                            struct dr_err *err)
{
    const struct qdrant_store *s = impl;
    DR_AUTO(json)
    json_t *filter = hold->filter == nullptr ? nullptr : json_loads(hold->filter, 0, nullptr);
    const char *name = hold->table;
    DR_AUTO(free) char *resolved = nullptr;
    if (name == nullptr) {
        return dr_fail(err, DR_INPUT, "name the collection with --table");
    }
    DR_TRY(filter == nullptr ? DR_OK : dr_qdrant_filter_check(filter, "filter", nullptr, err));
    DR_TRY(dr_qdrant_resolve(s->client, name, &resolved, err));
    hold->kin.arena = hold->columns.arena = hold->arena;
    dr_legal_list_add(&hold->kin, resolved);
    DR_TRY(record_fields(s, hold, resolved, filter, err));
    return dr_qdrant_count(s->client, resolved, filter_of(hold), (struct dr_json_span){},
                           &out->items, err);
}

static enum dr_code find(void *impl, const char *database, const char *collection,
                         const char **name_out, struct dr_err *err)
{
    struct qdrant_store *s = impl;
    enum dr_code rc = DR_OK;
    for (const struct dr_legal_hold *hold = s->holds->first;
         rc == DR_OK && *name_out == nullptr && hold != nullptr; hold = hold->next) {
        bool is_concerned = false;
        rc = concerns(s, hold, collection, &is_concerned, err);
        *name_out = is_concerned ? hold->name : nullptr;
    }
    return rc;
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    ((struct qdrant_store *)impl)->holds = holds;
}

const struct dr_legal_ops qdrant_legal_ops = {.examine = examine,
                                              .count = count,
                                              .use = use,
                                              .find = find,
                                              .read_marks = qdrant_read_marks,
                                              .write_mark = qdrant_write_mark};
