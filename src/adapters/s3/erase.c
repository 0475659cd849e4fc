/* SPDX-License-Identifier: Apache-2.0 */
/* Looks at a batch again, and deletes the names that are still as they were read, with all their
 * versions. Runs on the store's thread. */
#include <string.h>

#include "adapters/s3/objects_private.h"
#include "base/array.h"
#include "base/fault.h"

enum state { ABSENT, SAME, CHANGED, PARTLY_GONE };

struct look {
    struct objects_store *store;
    const struct dr_batch *batch;
    const char **name;
    json_t **today;
    enum state *state;
};

/* Versions go from the oldest on, so an interrupted erase leaves the end of a history. */
static enum state compare(const json_t *read, const json_t *today)
{
    static const char *const facts[] = {"id",    "marker",  "etag", "modified",
                                        "bytes", "headers", "tags", nullptr};
    const size_t count = json_array_size(today);
    size_t at = 0;
    for (size_t i = 0; i < count; i++, at++) {
        while (at < json_array_size(read) &&
               !objects_agree(json_array_get(read, at), json_array_get(today, i), facts)) {
            at++;
        }
        if (at == json_array_size(read)) {
            return CHANGED;
        }
    }
    return count == json_array_size(read) ? SAME : PARTLY_GONE;
}

/* An object may have been replaced between the listing and the reading, so an age needs a listing
 * once more. */
static enum dr_code is_still_selected(const struct look *l, size_t i, bool *is_out,
                                      struct dr_err *err)
{
    struct objects_reading listed = {.name = l->name[i], .depth = OBJECTS_LISTED};
    const json_t *history = l->today[i];
    enum dr_code rc = DR_OK;
    if (l->store->selection.has_age &&
        json_object_get(json_array_get(history, 0), "changed_ms") == nullptr) {
        rc = objects_read(l->store, &listed, err);
        history = listed.history;
    }
    const json_t *latest = json_array_get(history, json_array_size(history) - 1);
    *is_out = !objects_is_held(l->store, l->name[i]) &&
              objects_is_selected(l->store, l->name[i],
                                  (dr_wall_ms)dr_json_get_count(latest, "changed_ms"));
    json_decref(listed.history);
    return rc;
}

static enum dr_code look_at(void *arg, size_t i, struct dr_err *err)
{
    const struct look *l = arg;
    const struct dr_item *item = &l->batch->item[i];
    struct objects_reading reading = {
        .name = l->name[i], .depth = item->value != nullptr ? OBJECTS_DESCRIBED : OBJECTS_LISTED};
    bool is_selected = false;
    enum dr_code rc = objects_read(l->store, &reading, err);
    json_decref(l->today[i]);
    l->today[i] = reading.history;
    l->state[i] = ABSENT;
    DR_TRY(rc);
    if (json_array_size(reading.history) == 0) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *read = dr_objects_history(item->value, item->value_len);
    l->state[i] = item->value == nullptr ? SAME : compare(read, reading.history);
    if (l->state[i] == SAME && (rc = is_still_selected(l, i, &is_selected, err)) == DR_OK &&
        !is_selected) {
        l->state[i] = CHANGED;
    }
    return rc;
}

/* Call look_fini() in any case. */
static enum dr_code look_init(struct look *l, const struct dr_range *range, struct dr_err *err)
{
    l->today = dr_calloc(l->batch->count, sizeof(json_t *));
    l->state = dr_calloc(l->batch->count, sizeof *l->state);
    DR_TRY(objects_begin(l->store, range->spec, err));
    objects_names(l->batch, &l->name);
    return objects_each(l->batch->count, look_at, l, err);
}

static void look_fini(struct look *l)
{
    for (size_t i = 0; l->today != nullptr && i < l->batch->count; i++) {
        json_decref(l->today[i]);
    }
    dr_free(l->today);
    dr_free(l->state);
}

/* A name that has lost versions is not marked as stayed, so that a rollback brings them back. It is
 * counted when the walk has found and deleted the rest. */
enum dr_code objects_probe(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                           struct dr_tally *tally, struct dr_err *err)
{
    struct look l = {.store = impl, .batch = batch};
    const enum dr_code rc = look_init(&l, range, err);
    for (size_t i = 0; rc == DR_OK && i < batch->count; i++) {
        batch->item[i].has_stayed = l.state[i] == SAME || l.state[i] == CHANGED;
        tally->same += l.state[i] == SAME;
        tally->changed += l.state[i] == CHANGED || l.state[i] == PARTLY_GONE;
        tally->absent += l.state[i] == ABSENT;
    }
    look_fini(&l);
    return rc;
}

/* Lists the old versions of the unchanged names, or else their latest ones in the batch's order. */
static void list_doomed(const struct look *l, bool is_latest, struct dr_s3_version **out,
                        size_t *count_out)
{
    size_t room = 0;
    for (size_t i = 0; i < l->batch->count; i++) {
        const size_t count = l->state[i] == SAME ? json_array_size(l->today[i]) : 0;
        for (size_t k = 0; k < count; k++) {
            const json_t *version = json_array_get(l->today[i], k);
            const char *id = dr_json_get_text(version, "id"),
                       *etag = dr_json_get_text(version, "etag");
            if ((k + 1 == count) != is_latest) {
                continue;
            }
            DR_ARRAY_GROW_IN(l->batch->arena, *out, *count_out, room);
            const bool can_change =
                (id == nullptr || strcmp(id, "null") == 0) && is_latest && etag[0] != '\0';
            (*out)[(*count_out)++] =
                (struct dr_s3_version){l->name[i], id, can_change ? etag : nullptr, false};
        }
    }
}

static enum dr_code delete_unchanged(struct look *l, struct dr_err *err)
{
    struct dr_s3_version *older = nullptr, *latest = nullptr;
    size_t older_count = 0, latest_count = 0;
    list_doomed(l, false, &older, &older_count);
    list_doomed(l, true, &latest, &latest_count);
    DR_TRY(dr_s3_delete(l->store->s3, older, older_count, err));
    DR_TRY(dr_fault_pass("objects.older", err));
    DR_TRY(dr_s3_delete(l->store->s3, latest, latest_count, err));
    enum dr_code rc = DR_OK;
    /* A repeated request is also refused when the first one has deleted the object. */
    for (size_t i = 0, k = 0; rc == DR_OK && i < l->batch->count && k < latest_count; i++) {
        if (l->state[i] == SAME && latest[k++].is_changed) {
            rc = look_at(l, i, err);
            l->state[i] = l->state[i] == ABSENT ? SAME : CHANGED;
        }
    }
    return rc;
}

enum dr_code objects_erase(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                           struct dr_tally *tally, struct dr_err *err)
{
    struct look l = {.store = impl, .batch = batch};
    enum dr_code rc = look_init(&l, range, err);
    const bool is_seen = rc == DR_OK;
    if (is_seen && (rc = delete_unchanged(&l, err)) == DR_UNREACHABLE) {
        const struct dr_err why = *err;
        rc = dr_fail_as(err, DR_UNKNOWN, &why);
    }
    for (size_t i = 0; is_seen && i < batch->count; i++) {
        batch->item[i].has_stayed = l.state[i] != SAME;
        tally->erased += rc == DR_OK && l.state[i] == SAME;
        tally->absent += l.state[i] == ABSENT;
        tally->changed += l.state[i] == CHANGED || l.state[i] == PARTLY_GONE;
    }
    look_fini(&l);
    return rc;
}
