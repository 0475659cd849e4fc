/* SPDX-License-Identifier: Apache-2.0 */
/* The queue is read before the bucket, so whatever it has acknowledged must be listed. Any thread.
 */
#include "engine/archive_view/census.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "archive/keys/keys.h"
#include "base/array.h"
#include "base/json_build.h"
#include "engine/archive_registry/generation.h"
#include "engine/operation/show.h"
#include "engine/queue/documents.h"
#include "engine/queue/history.h"

constexpr int OBJECTS_MAX = 100000;
constexpr int OTHERS_MAX = 200;        /* archives that are listed in passing */
constexpr int OBJECTS_PER_FOLDER = 2;  /* the manifest and the key */
constexpr int OBJECTS_PER_SEGMENT = 2; /* a claim and the seal, beside a piece for each frame */

static const char document[] = "archive-census.json";

void dr_census_fini(struct dr_census *c)
{
    for (size_t i = 0; i < c->count; i++) {
        dr_free(c->at[i].folder.segments.at);
        dr_free(c->at[i].expected.at);
    }
    dr_free(c->at);
    json_decref(c->unreachable);
    if (c->count > 0) { /* or the heap of each thread would keep a listing's worth of memory */
        dr_mem_trim();
    }
}

static int compare_id(const void *id, const void *entry)
{
    const int64_t other = ((const struct dr_census_entry *)entry)->folder.location.op_id;
    return (*(const int64_t *)id > other) - (*(const int64_t *)id < other);
}

struct dr_census_entry *dr_census_find(const struct dr_census *c, int64_t op_id)
{
    return c->count == 0 ? nullptr : bsearch(&op_id, c->at, c->count, sizeof *c->at, compare_id);
}

uint64_t dr_census_losses(const struct dr_census_entry *e)
{
    return e->lost_segments + e->lacks_manifest + e->lacks_key;
}

void dr_census_note_failure(struct dr_census *c, const char *url, const struct dr_err *why)
{
    c->failure = *why;
    c->has_failed |=
        json_object_set_new_nocheck(c->unreachable, url, dr_show_text_json(why->msg)) != 0;
}

/* --- the queue -------------------------------------------------------------------------------- */

struct reading {
    struct dr_queue *queue;
    struct dr_census *census;
    size_t page_from; /* the first entry of the page that is being read */
};

static void add_archive(void *arg, const struct dr_op *op, bool has_manifest)
{
    const struct reading *r = arg;
    struct dr_census *c = r->census;
    DR_ARRAY_GROW(c->at, c->count, c->room);
    if (!c->has_failed) {
        c->at[c->count++] =
            (struct dr_census_entry){.folder = {.location = dr_registry_location(r->queue, op),
                                                .objects = OBJECTS_PER_FOLDER},
                                     .needs_manifest = has_manifest};
    }
}

static void add_segment(void *arg, const struct dr_kept_segment *s)
{
    const struct reading *r = arg;
    const struct dr_census page = {.at = r->census->at + r->page_from,
                                   .count = r->census->count - r->page_from};
    struct dr_census_entry *e = dr_census_find(&page, s->op_id);
    const struct dr_archive_object object = {.id = s->step_id, .bytes = s->bytes};
    if (e != nullptr) {
        dr_archive_objects_add(&e->expected, &object);
        e->folder.objects += s->frames + OBJECTS_PER_SEGMENT;
        e->bytes += s->bytes;
        e->frames += s->frames;
        e->items += s->items;
    }
}

/* --- the listings ----------------------------------------------------------------------------- */

static const char *url_of(const struct dr_remote_folder *f)
{
    return f->location.repository.location;
}

static int compare_folders(const void *a, const void *b)
{
    const struct dr_remote_folder *const *x = a, *const *y = b;
    const int order = strcmp(url_of(*x), url_of(*y));
    return order != 0 ? order
                      : strcmp((*x)->location.repository.folder, (*y)->location.repository.folder);
}

/* Returns where the next census goes on. */
static size_t choose(const struct dr_census *c, struct dr_remote_folder **folder,
                     const json_t *state)
{
    const json_t *damaged = json_object_get(state, "damaged");
    assert(c->count > 0);
    size_t next = (size_t)dr_json_get_integer(state, "next") % c->count;
    for (uint64_t objects = 0; objects < OBJECTS_MAX && !folder[next]->is_wanted;) {
        folder[next]->is_wanted = true;
        objects += folder[next]->objects;
        next = (next + 1) % c->count;
    }
    for (size_t i = 0; i < json_array_size(damaged); i++) {
        struct dr_census_entry *e =
            dr_census_find(c, json_integer_value(json_array_get(damaged, i)));
        if (e != nullptr) {
            e->folder.is_wanted = e->was_damaged = true;
        }
    }
    return next;
}

static void judge(struct dr_census_entry *e)
{
    const struct dr_remote_folder *f = &e->folder;
    if (!f->is_listed || e->expected.count == 0) {
        return;
    }
    for (size_t i = e->expected.count; i-- > 0;) {
        const struct dr_archive_object *expected = &e->expected.at[i];
        const struct dr_archive_object *found = dr_archive_objects_find(&f->segments, expected->id);
        if (found == nullptr || found->bytes < expected->bytes) {
            e->lost_segments++;
            e->lost_step = expected->id;
        }
    }
    e->lacks_manifest = e->needs_manifest && !f->has_manifest;
    e->lacks_key = dr_uid_is_encrypted(f->location.op_uid) && !f->has_key;
}

/* One that is missing or damaged leaves *out NULL. */
static enum dr_code load_state(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    if (dr_queue_load_document(q, document, out, err) == DR_UNREACHABLE) {
        return DR_UNREACHABLE;
    }
    dr_err_clear(err);
    return DR_OK;
}

static void save_state(struct dr_queue *q, const struct dr_census *c, size_t next,
                       const json_t *before)
{
    json_t *damaged = json_array();
    for (const struct dr_census_entry *e = c->at; e < c->at + c->count; e++) {
        if (e->folder.is_listed ? dr_census_losses(e) > 0 : e->was_damaged) {
            dr_json_push(&damaged, json_integer(e->folder.location.op_id));
        }
    }
    DR_AUTO(json)
    json_t *state = json_pack("{s:I, s:o}", "next", (json_int_t)next, "damaged", damaged);
    DR_AUTO(free)
    char *text = state == nullptr || json_equal(state, before) ? nullptr : dr_json_text(state);
    const enum dr_code ignored =
        text == nullptr ? DR_OK : dr_queue_save_document(q, document, text, nullptr);
    (void)ignored;
}

static enum dr_code list_folders(struct dr_queue *q, struct dr_census *c,
                                 struct dr_remote_folder **folder, struct dr_err *err)
{
    DR_AUTO(json) json_t *state = nullptr;
    DR_TRY(load_state(q, &state, err));
    for (size_t i = 0; i < c->count; i++) {
        folder[i] = &c->at[i].folder;
    }
    qsort(folder, c->count, sizeof(struct dr_remote_folder *), compare_folders);
    const size_t next = choose(c, folder, state);
    for (size_t from = 0, i = 1; i <= c->count; i++) {
        if (i == c->count || strcmp(url_of(folder[i]), url_of(folder[from])) != 0) {
            struct dr_err why = {};
            if (dr_registry_check_bucket(q, url_of(folder[from]), &why) != DR_OK ||
                dr_remote_overview(folder + from, i - from, c->is_partial, &why) != DR_OK) {
                dr_census_note_failure(c, url_of(folder[from]), &why);
            }
            from = i;
        }
    }
    for (size_t i = 0; i < c->count; i++) {
        judge(&c->at[i]);
    }
    save_state(q, c, next, state);
    return DR_OK;
}

/* --- keys ------------------------------------------------------------------------------------- */

static void try_key(struct dr_census *c, struct dr_census_entry *e)
{
    struct dr_cipher_key key = {};
    struct dr_err why = {};
    if (json_object_get(c->unreachable, url_of(&e->folder)) == nullptr) {
        e->is_locked = dr_data_key_load(&e->folder.location, &key, &why) == DR_REFUSED;
    }
    e->lacks_key |= why.code == DR_CORRUPT && e->expected.count > 0;
    if (why.code != DR_OK && why.code != DR_REFUSED && why.code != DR_CORRUPT) {
        dr_census_note_failure(c, url_of(&e->folder), &why);
    }
    dr_cipher_key_wipe(&key);
}

/* Recipients change rarely, so this bisects between the oldest and the newest archive. Private
 * operations are apart, since their keys may be stored unsealed. `e` is scratch. */
static void find_locked(struct dr_census *c, bool wants_private, struct dr_census_entry **e)
{
    size_t count = 0;
    for (struct dr_census_entry *one = c->at; one < c->at + c->count; one++) {
        const char *uid = one->folder.location.op_uid;
        e[count] = one;
        count +=
            dr_uid_is_encrypted(uid) && dr_uid_is_private(uid) == wants_private && !one->lacks_key;
    }
    if (count == 0) {
        return;
    }
    size_t older = 0, newer = count - 1;
    try_key(c, e[older]);
    try_key(c, e[newer]);
    while (e[older]->is_locked != e[newer]->is_locked && newer - older > 1) {
        const size_t middle = (older + newer) / 2;
        try_key(c, e[middle]);
        *(e[middle]->is_locked == e[older]->is_locked ? &older : &newer) = middle;
    }
    for (size_t i = 0; i < count; i++) {
        e[i]->is_locked = e[i < newer ? older : newer]->is_locked;
    }
}

enum dr_code dr_census_find_damaged(struct dr_queue *q, struct dr_id_set *ids, struct dr_err *err)
{
    DR_AUTO(json) json_t *state = nullptr;
    DR_TRY(load_state(q, &state, err));
    DR_JSON_EACH (id, json_object_get(state, "damaged")) {
        if (json_integer_value(id) > 0) {
            dr_id_set_add(ids, json_integer_value(id));
        }
    }
    return DR_OK;
}

static int compare_entries(const void *a, const void *b)
{
    return compare_id(&((const struct dr_census_entry *)a)->folder.location.op_id, b);
}

/* Each page is in order by itself while it is read, and the whole afterwards. */
static enum dr_code read_queue(struct dr_queue *q, struct dr_id_set *ids, struct dr_census *c,
                               struct dr_err *err)
{
    struct reading reading = {.queue = q, .census = c};
    const struct dr_kept_visitor visitor = {add_archive, add_segment, &reading};
    struct dr_id_list page;
    dr_id_set_page(ids, INT64_MAX, &page);
    while (page.count > 0) {
        reading.page_from = c->count;
        DR_TRY(dr_queue_kept_in_buckets(q, &page, &visitor, err));
        dr_id_set_page(ids, page.id[page.count - 1], &page);
    }
    if (c->count > 1) {
        qsort(c->at, c->count, sizeof *c->at, compare_entries);
    }
    return DR_OK;
}

/* Whether the queue keeps more archives than a listing by the census's own names should meet. */
static enum dr_code is_among_many(struct dr_queue *q, const struct dr_census *c, bool *is_out,
                                  struct dr_err *err)
{
    DR_AUTO(id_set) struct dr_id_set kept = {};
    const struct dr_op_range range = {DR_OPS_KEPT, INT64_MAX, (int64_t)c->count + OTHERS_MAX};
    DR_TRY(dr_queue_find_ops(q, range, &kept, err));
    *is_out = dr_id_set_size(&kept) == (uint64_t)range.max;
    return DR_OK;
}

enum dr_code dr_census_take(struct dr_queue *q, const struct dr_id_set *ids, struct dr_census *out,
                            struct dr_err *err)
{
    DR_AUTO(id_set) struct dr_id_set covered = {};
    *out = (struct dr_census){.unreachable = json_object()};
    dr_id_set_add_all(&covered, ids);
    DR_TRY(dr_census_find_damaged(q, &covered, err));
    enum dr_code rc = read_queue(q, &covered, out, err);
    if (rc == DR_OK && out->count > 0) {
        rc = is_among_many(q, out, &out->is_partial, err);
    }
    if (rc == DR_OK && out->count > 0) {
        DR_AUTO(free) void *scratch = dr_calloc(out->count, sizeof(void *));
        rc = list_folders(q, out, scratch, err);
        find_locked(out, false, scratch);
        find_locked(out, true, scratch);
    }
    return out->has_failed ? dr_fail_text(err) : rc;
}
