/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the selected names, for a scan, a count and the survey. Runs on the store's thread, which
 * lists several entries and reads several objects at a time. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/s3/objects_private.h"
#include "base/array.h"
#include "base/words.h"

constexpr int ENTRIES_AT_ONCE = 32;
constexpr int BATCH_NAMES_MAX = 1000;
constexpr size_t BATCH_BYTES_MAX = 32 << 20;

/* A selected name, with all its versions. */
struct found {
    char *name;
    size_t entry;
    uint64_t bytes, versions;
    dr_wall_ms changed_at;
    bool is_cold, is_deleted;
    struct objects_reading reading;
    struct dr_str content;
};

/* The listing of one entry. */
struct listing {
    const struct objects_store *store;
    size_t entry;
    const char *after;
    size_t wanted; /* names to keep, after which it stops; 0: keep none, and count all */
    char name[DR_S3_KEY_BYTES_MAX + 1];
    struct found current;

    struct found *found;
    size_t count, room;
    uint64_t names, bytes, versions, held, spared, younger;
    dr_wall_ms oldest;
    char *example;        /* a name that can be read */
    const char *obstacle; /* to erasing `odd_name` */
    bool is_obstacle_of_archive;
    char *odd_name;
};

static void listing_fini(struct listing *l)
{
    for (size_t i = 0; i < l->count; i++) {
        dr_free(l->found[i].name);
    }
    dr_free(l->found);
    dr_free(l->example);
    dr_free(l->odd_name);
}

static const char *find_obstacle(const char *name, const struct found *f, bool *is_of_archive_out)
{
    *is_of_archive_out = false;
    if (objects_has_dot_part(name)) {
        return "has \".\" or \"..\" between slashes, which drover cannot address; remove it with "
               "another tool";
    }
    if (f->versions > DR_OBJECTS_VERSIONS_MAX) {
        return "has more than 10,000 versions; let a lifecycle rule remove the old ones";
    }
    *is_of_archive_out = true;
    if (f->bytes > (uint64_t)DR_OBJECTS_ARCHIVED_GB_MAX << 30) {
        return "is larger than 100 GB and cannot be archived; set ‹irreversible›: true";
    }
    return f->is_cold ? "is in cold storage and cannot be archived; set ‹irreversible›: true"
                      : nullptr;
}

/* Takes the name whose versions have all been visited. DR_EXISTS ends the listing. */
static enum dr_code take_current(struct listing *l, struct dr_err *err)
{
    struct found *f = &l->current;
    if (f->versions == 0 || !objects_is_selected(l->store, l->name, f->changed_at)) {
        l->younger += f->versions > 0;
        return DR_OK;
    }
    bool is_spared = false;
    const enum dr_code rc = objects_is_of_archive(l->store, l->name, &is_spared, err);
    if (rc != DR_OK || is_spared) {
        l->spared++;
        return rc;
    }
    const bool is_inverted = l->store->holds != nullptr && l->store->holds->is_inverted;
    if (objects_is_held(l->store, l->name) != is_inverted) {
        l->held++;
        return DR_OK;
    }
    l->oldest = l->names++ == 0 || f->changed_at < l->oldest ? f->changed_at : l->oldest;
    l->bytes += f->bytes;
    l->versions += f->versions;
    if (l->obstacle == nullptr &&
        (l->obstacle = find_obstacle(l->name, f, &l->is_obstacle_of_archive)) != nullptr) {
        l->odd_name = dr_strdup(l->name);
    }
    const bool is_folder = l->name[0] != '\0' && l->name[strlen(l->name) - 1] == '/';
    if (l->example == nullptr && !is_folder && !f->is_deleted &&
        strstr(l->name, DR_OBJECTS_SCRATCH) == nullptr) {
        l->example = dr_strdup(l->name);
    }
    if (l->wanted == 0) {
        return DR_OK;
    }
    DR_ARRAY_GROW(l->found, l->count, l->room);
    f->name = dr_strdup(l->name);
    l->found[l->count++] = *f;
    return l->count == l->wanted ? DR_EXISTS : DR_OK;
}

static enum dr_code visit(void *arg, const struct dr_s3_object *object, struct dr_err *err)
{
    struct listing *l = arg;
    struct found *f = &l->current;
    if (l->after != nullptr && strcmp(object->name, l->after) == 0) {
        return DR_OK;
    }
    if (strcmp(object->name, l->name) != 0) {
        DR_TRY(take_current(l, err));
        dr_copy_text(l->name, sizeof l->name, object->name);
        *f = (struct found){.entry = l->entry, .is_deleted = object->is_marker};
    }
    f->changed_at = object->modified_at > f->changed_at ? object->modified_at : f->changed_at;
    f->bytes += object->bytes;
    f->versions++;
    f->is_cold = f->is_cold || object->is_cold;
    return DR_OK;
}

static enum dr_code list_entry(void *arg, size_t i, struct dr_err *err)
{
    struct listing *l = (struct listing *)arg + i;
    const struct dr_objects_entry *entry = &l->store->selection.entry[l->entry];
    const bool has_versions = objects_has_versions(l->store);
    const bool is_limited = l->wanted > 0 && l->wanted < BATCH_NAMES_MAX && !has_versions;
    const struct dr_s3_listing listing = {.prefix = entry->text,
                                          .after = l->after,
                                          .is_recursive = true,
                                          .with_versions = has_versions,
                                          .is_one_name = !entry->is_prefix,
                                          .page_keys = is_limited ? (uint32_t)l->wanted + 1 : 0};
    enum dr_code rc = dr_s3_list(l->store->s3, &listing, visit, l, err);
    if (rc == DR_OK) {
        rc = take_current(l, err);
    }
    return rc == DR_EXISTS && l->count == l->wanted && l->count > 0 ? DR_OK : rc;
}

/* Lists the entries from first->entry on, at most `count`, and gives each to `take` in order. */
static enum dr_code list_entries(const struct listing *first, size_t count,
                                 enum dr_code (*take)(void *arg, struct listing *l,
                                                      struct dr_err *err),
                                 void *arg, struct dr_err *err)
{
    DR_AUTO(free) struct listing *l = dr_calloc(count, sizeof *l);
    for (size_t i = 0; i < count; i++) {
        l[i] = *first;
        l[i].entry += i;
        l[i].after = i == 0 ? first->after : nullptr;
    }
    enum dr_code rc = objects_each(count, list_entry, l, err);
    for (size_t i = 0; i < count; i++) {
        if (rc == DR_OK) {
            rc = take(arg, &l[i], err);
        }
        listing_fini(&l[i]);
    }
    return rc;
}

static enum dr_code begin_range(struct objects_store *s, const struct dr_range *range,
                                struct dr_err *err)
{
    DR_TRY(objects_begin(s, range->spec, err));
    const char *planned = s->selection.endpoint;
    /* Another server may have a bucket of the same name. */
    if (planned != nullptr && strcmp(planned, dr_s3_endpoint(s->s3)) != 0) {
        return dr_fail(err, DR_REFUSED,
                       "the purge of %s was planned at %s; set AWS_ENDPOINT_URL as it was then and "
                       "retry, or stop it and plan again",
                       s->bucket, planned[0] == '\0' ? "Amazon" : planned);
    }
    return range->access != DR_BY_KEYS || range->offset + range->length > s->selection.count
               ? dr_fail(err, DR_INPUT, "%s: the step does not fit the job's keys and prefixes",
                         s->bucket)
               : DR_OK;
}

/* ---- count and survey ---- */

static enum dr_code add_count(void *arg, struct listing *l, struct dr_err *err)
{
    *(uint64_t *)arg += l->names;
    return DR_OK;
}

enum dr_code objects_count(void *impl, const struct dr_range *range, uint64_t *count_out,
                           struct dr_err *err)
{
    const struct listing first = {.store = impl, .entry = range->offset};
    DR_TRY(begin_range(impl, range, err));
    return list_entries(&first, range->length, add_count, count_out, err);
}

/* Rules that also ask for tags or sizes are taken to apply. */
static void warn_of_rules(const struct objects_store *s, json_t *warnings)
{
    DR_AUTO(json) json_t *rules = json_array();
    struct dr_err why = {};
    if (dr_s3_expiring_prefixes(s->s3, rules, &why) != DR_OK) {
        (void)json_array_append_new(
            warnings,
            json_sprintf("check that no lifecycle rule removes held objects: %s", why.msg));
    }
    for (size_t i = 0; i < json_array_size(rules); i++) {
        const char *prefix = json_string_value(json_array_get(rules, i));
        bool overlaps = false;
        for (size_t k = 0; !overlaps && k < s->selection.count; k++) {
            const struct dr_objects_entry *e = &s->selection.entry[k];
            overlaps = dr_starts_with(e->text, prefix) ||
                       (e->is_prefix && strncmp(e->text, prefix, strlen(e->text)) == 0);
        }
        if (overlaps) {
            (void)json_array_append_new(
                warnings, json_sprintf("a lifecycle rule of the bucket removes objects that begin "
                                       "with \"%s\", held or not; change that rule",
                                       prefix));
        }
    }
}

enum dr_code objects_count_hold(void *impl, const struct dr_legal_hold *hold,
                                struct dr_legal_count *out, struct dr_err *err)
{
    struct objects_store *s = impl;
    struct dr_legal_holds *holds = s->holds;
    DR_AUTO(json) json_t *stored = dr_legal_hold_json(hold);
    DR_AUTO(free) char *spec = stored == nullptr ? nullptr : dr_json_text(stored);
    enum dr_code rc = spec == nullptr ? dr_fail_text(err) : objects_begin(s, spec, err);
    s->holds = nullptr;
    for (struct listing first = {.store = s}; rc == DR_OK && first.entry < s->selection.count;
         first.entry += DR_OBJECTS_SLICE) {
        const size_t left = s->selection.count - first.entry;
        rc = list_entries(&first, left < DR_OBJECTS_SLICE ? left : DR_OBJECTS_SLICE, add_count,
                          &out->items, err);
    }
    s->holds = holds;
    DR_TRY(rc);
    if (out->warnings != nullptr) {
        warn_of_rules(s, out->warnings);
    }
    return DR_OK;
}

/* A hold's prefixes become folders, as a job's do. */
enum dr_code objects_examine(void *impl, struct dr_legal_hold *hold, struct dr_legal_count *out,
                             struct dr_err *err)
{
    DR_TRY(objects_count_hold(impl, hold, out, err));
    for (size_t i = 0; i < hold->prefixes.count; i++) {
        const char *text = hold->prefixes.text[i];
        if (text[strlen(text) - 1] != '/') {
            hold->prefixes.text[i] = dr_arena_printf(hold->arena, "%s/", text);
        }
    }
    return DR_OK;
}

struct census {
    struct objects_store *store;
    struct dr_arena *arena;
    struct dr_collection *collection;
    struct dr_chunk *chunk;
    bool is_archived, is_tried;
    uint64_t bytes, versions, spared, younger;
    dr_wall_ms oldest;
};

/* S3 hides that an object has tags from a login that may not read them. */
static enum dr_code try_reading(struct objects_store *s, const struct listing *l,
                                struct dr_err *err)
{
    struct objects_reading listed = {.name = l->example, .depth = OBJECTS_LISTED};
    const enum dr_code listing = objects_has_versions(s) ? objects_read(s, &listed, err) : DR_OK;
    DR_AUTO(json) json_t *history = listed.history;
    DR_TRY(listing);
    /* A version has permissions of its own. */
    const json_t *latest = json_array_get(history, json_array_size(history) - 1);
    struct dr_s3_piece piece = {
        .name = l->example,
        .version = objects_is_marker(latest) ? nullptr : dr_json_get_text(latest, "id"),
        .bytes = 1,
        .asks_tags = true,
        .asks_upload = true};
    const enum dr_code rc = dr_s3_read(s->s3, &piece, err);
    dr_free(piece.data);
    json_decref(s->example);
    s->example = piece.facts;
    return rc == DR_NOT_FOUND ? DR_OK : rc;
}

static enum dr_code add_to_census(void *arg, struct listing *l, struct dr_err *err)
{
    struct census *c = arg;
    struct dr_collection *all = c->collection;
    if (l->names > 0 && (all->rows_matched == 0 || l->oldest < c->oldest)) {
        c->oldest = l->oldest;
    }
    all->rows_matched += l->names;
    c->bytes += l->bytes;
    c->versions += l->versions;
    c->spared += l->spared;
    c->younger += l->younger;
    all->rows_held += l->held;
    c->chunk[l->entry / DR_OBJECTS_SLICE].rows += l->names;
    if (l->obstacle != nullptr && (c->is_archived || !l->is_obstacle_of_archive)) {
        all->refusal = dr_arena_printf(c->arena, "%.200s %s", l->odd_name, l->obstacle);
        return DR_OK;
    }
    if (!c->is_archived || c->is_tried || l->example == nullptr) {
        return DR_OK;
    }
    c->is_tried = true;
    return try_reading(c->store, l, err);
}

static const char *describe_census(const struct objects_store *s, const struct census *c)
{
    DR_AUTO(json)
    json_t *json =
        json_pack("{s:I, s:I, s:b, s:b, s:I, s:s, s:I, s:I}", "bytes", (json_int_t)c->bytes,
                  "versions", (json_int_t)c->versions, "versioned", objects_has_versions(s),
                  "suspended", s->versioning == DR_S3_VERSIONING_SUSPENDED, "oldest_ms",
                  (json_int_t)c->oldest, "planned_on", dr_s3_endpoint(s->s3), "of_archives",
                  (json_int_t)c->spared, "younger", (json_int_t)c->younger);
    DR_AUTO(free) char *text = dr_json_text(json);
    return text == nullptr ? nullptr : dr_arena_strdup(c->arena, text);
}

enum dr_code objects_survey(void *impl, const char *spec, struct dr_survey *survey,
                            struct dr_err *err)
{
    struct objects_store *s = impl;
    DR_AUTO(json) json_t *job = json_loads(spec, 0, nullptr);
    struct census c = {
        .store = s, .arena = survey->arena, .is_archived = !dr_json_get_flag(job, "irreversible")};
    DR_TRY(objects_begin(s, spec, err));
    const size_t chunks = (s->selection.count + DR_OBJECTS_SLICE - 1) / DR_OBJECTS_SLICE;
    const char *name = dr_arena_printf(c.arena, "s3.%s", s->bucket);
    c.chunk = dr_arena_array(c.arena, chunks, sizeof *c.chunk);
    c.collection = dr_arena_alloc(c.arena, sizeof *c.collection);
    *c.collection = (struct dr_collection){
        .name = name, .chunk = c.chunk, .chunk_count = chunks, .is_counted = true};
    for (size_t k = 0; k < chunks; k++) {
        const struct listing first = {.store = s, .entry = k * DR_OBJECTS_SLICE};
        const size_t left = s->selection.count - first.entry;
        c.chunk[k] = (struct dr_chunk){.node = strchr(name, '.') + 1, .is_rows_known = true};
        DR_TRY(list_entries(&first, left < DR_OBJECTS_SLICE ? left : DR_OBJECTS_SLICE,
                            add_to_census, &c, err));
    }
    survey->database = "s3";
    survey->collection = c.collection;
    survey->collection_count = 1;
    survey->extra = describe_census(s, &c);
    return survey->extra == nullptr ? dr_fail_text(err) : DR_OK;
}

/* ---- scan ---- */

struct scan {
    const struct objects_store *store;
    const struct dr_budget *budget;
    const struct dr_parts *parts;
    struct found *found;
    size_t count, wanted;
    uint64_t bytes;
    bool is_full;
    size_t next_entry; /* all before it are in `found` */
};

static enum dr_code add_to_scan(void *arg, struct listing *l, struct dr_err *err)
{
    struct scan *s = arg;
    for (size_t i = 0; i < l->count && !s->is_full; i++) {
        s->bytes += s->budget->with_values ? l->found[i].bytes : 0;
        s->is_full =
            s->count > 0 && (s->bytes > s->budget->bytes_max || s->bytes > BATCH_BYTES_MAX);
        if (!s->is_full) {
            s->found[s->count++] = l->found[i];
            l->found[i].name = nullptr;
            s->is_full = s->count == s->wanted;
        }
    }
    s->next_entry += !s->is_full;
    return DR_OK;
}

static bool is_big(const struct found *f)
{
    return f->bytes > OBJECTS_PART_BYTES;
}

static enum dr_code read_small(void *arg, size_t i, struct dr_err *err)
{
    const struct scan *s = arg;
    struct found *f = &s->found[i];
    f->reading =
        (struct objects_reading){.name = f->name, .depth = OBJECTS_HASHED, .content = &f->content};
    return is_big(f) ? DR_OK : objects_read(s->store, &f->reading, err);
}

static enum dr_code read_big(const struct scan *s, struct found *f, struct dr_err *err)
{
    if (s->budget->is_sample) {
        f->reading.depth = OBJECTS_DESCRIBED;
    } else if (s->parts == nullptr || s->parts->put == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: a large object cannot be archived here",
                       s->store->bucket);
    }
    f->reading.content = nullptr;
    f->reading.parts = s->parts;
    return objects_read(s->store, &f->reading, err);
}

static enum dr_code add_item(const struct scan *s, struct found *f, struct dr_batch *batch,
                             struct dr_err *err)
{
    if (!s->budget->with_values) {
        return dr_batch_add(batch, f->name, strlen(f->name), nullptr, 0, err);
    }
    DR_TRY(is_big(f) ? read_big(s, f, err) : DR_OK);
    if (json_array_size(f->reading.history) == 0) {
        return DR_OK;
    }
    DR_AUTO(str) struct dr_str value = {};
    DR_AUTO(free) char *text = dr_json_text(f->reading.history);
    dr_str_addf(&value, "%s\n", text == nullptr ? "" : text);
    dr_str_addn(&value, dr_str_text(&f->content), f->content.len);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    return dr_batch_add(batch, f->name, strlen(f->name), value.data, value.len, err);
}

/* A cursor is an entry's number, and perhaps the last name that was taken from the entry. */
static void set_cursor(const struct scan *s, struct dr_cursor *out)
{
    const struct found *last = s->is_full ? &s->found[s->count - 1] : nullptr;
    const bool is_inside = last != nullptr && last->entry == s->next_entry;
    const bool is_prefix = is_inside && s->store->selection.entry[last->entry].is_prefix;
    out->len =
        (uint32_t)snprintf((char *)out->data, sizeof out->data, "%zu %s",
                           s->next_entry + (is_inside && !is_prefix), is_prefix ? last->name : "");
}

static enum dr_code find_names(struct scan *s, const struct dr_range *range,
                               const struct dr_cursor *from, struct dr_err *err)
{
    char cursor[DR_S3_KEY_BYTES_MAX + 32], *after = nullptr;
    const size_t upto = range->offset + range->length;
    const dr_mono_ms until = dr_mono_now() + (dr_mono_ms)s->budget->ms_max;
    (void)snprintf(cursor, sizeof cursor, "%.*s", (int)from->len, (const char *)from->data);
    s->next_entry = from->len == 0 ? range->offset : strtoull(cursor, &after, 10);
    after = after != nullptr && after[0] == ' ' && after[1] != '\0' ? after + 1 : nullptr;
    enum dr_code rc = DR_OK;
    for (bool has_time = true; rc == DR_OK && has_time && !s->is_full && s->next_entry < upto;
         after = nullptr) {
        const struct listing first = {.store = s->store,
                                      .entry = s->next_entry,
                                      .after = after,
                                      .wanted = s->wanted - s->count};
        const size_t width = after != nullptr                 ? 1
                             : first.wanted < ENTRIES_AT_ONCE ? first.wanted
                                                              : ENTRIES_AT_ONCE;
        rc = list_entries(&first, upto - first.entry < width ? upto - first.entry : width,
                          add_to_scan, s, err);
        has_time = dr_mono_now() < until;
    }
    return rc;
}

enum dr_code objects_scan(void *impl, const struct dr_range *range, const struct dr_budget *budget,
                          const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err)
{
    struct scan s = {.store = impl, .budget = budget, .parts = range->parts};
    s.wanted = budget->items_max < BATCH_NAMES_MAX ? budget->items_max : BATCH_NAMES_MAX;
    s.found = dr_calloc(s.wanted, sizeof *s.found);
    batch->schema = dr_arena_printf(batch->arena,
                                    "{\"encoding\":\"" DR_OBJECTS_ENCODING
                                    "\",\"engine\":\"s3\",\"tables\":[{\"columns\":[],"
                                    "\"key\":[\"key\"],\"schema\":\"s3\",\"table\":\"%s\"}]}",
                                    s.store->bucket);
    enum dr_code rc = begin_range(impl, range, err);
    if (rc == DR_OK && (rc = find_names(&s, range, from, err)) == DR_OK) {
        set_cursor(&s, &batch->after);
        batch->is_end = s.next_entry >= range->offset + range->length;
        batch->looked = s.count > 0 ? s.count : 1;
        rc = budget->with_values ? objects_each(s.count, read_small, &s, err) : DR_OK;
    }
    for (size_t i = 0; i < s.count; i++) {
        if (rc == DR_OK) {
            rc = add_item(&s, &s.found[i], batch, err);
        }
        json_decref(s.found[i].reading.history);
        dr_str_fini(&s.found[i].content);
        dr_free(s.found[i].name);
    }
    dr_free(s.found);
    return rc;
}
