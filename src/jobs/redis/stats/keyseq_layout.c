/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the layout, which says how keys are made of fields. It refuses a layout in which one key
 * could belong to two sections, or a service's keys have no common prefix. */
#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "jobs/redis/stats/keyseq_private.h"

constexpr size_t WHERE_BYTES = 512;
constexpr size_t DIM_BYTES_MAX = 32;

#define HEAD "{\"path\":\"stats/{service:$service}"
#define NO_YEARS "\",\"periods\":[\"eternity\",\"month\",\"week\",\"day\",\"hour\"]}"
#define ALL_PERIODS "\",\"periods\":[\"eternity\",\"year\",\"month\",\"week\",\"day\",\"hour\"]}"

/* 3scale's statistics. Keys of minutes are not named: they expire by themselves. */
#define SHIPPED(service_periods)                                                                   \
    "{\"sections\":[" HEAD "/metric:$metric" service_periods "," HEAD                              \
    "/response_code:$code" service_periods "," HEAD                                                \
    "/cinstance:$application/metric:$metric" ALL_PERIODS "," HEAD                                  \
    "/cinstance:$application/response_code:$code" ALL_PERIODS "," HEAD                             \
    "/uinstance:$user/metric:$metric" ALL_PERIODS "," HEAD                                         \
    "/uinstance:$user/response_code:$code" ALL_PERIODS "],"                                        \
    "\"values\":{\"code\":[\"200\",\"2XX\",\"403\",\"404\",\"4XX\",\"500\",\"503\",\"5XX\"]},"     \
    "\"exclude\":[\"*cinstances*\"],\"prefix\":\"stats/\","                                        \
    "\"marked_set\":\"set_with_services_marked_for_deletion\"}"

/* --- values ---------------------------------------------------------------------------------- */

static bool is_dim_name(const char *name)
{
    size_t length = strspn(name, "abcdefghijklmnopqrstuvwxyz_");
    return length > 0 && length <= DIM_BYTES_MAX && name[length] == '\0';
}

static int32_t find_list(const struct dr_keyseq *s, const char *dim, size_t bytes)
{
    for (uint32_t i = 0; i < s->list_count; i++) {
        if (strlen(s->list[i].dim) == bytes && memcmp(s->list[i].dim, dim, bytes) == 0) {
            return (int32_t)i;
        }
    }
    return -1;
}

static enum dr_code read_values(const json_t *values, const char *path, struct dr_keyseq *s,
                                struct dr_err *err)
{
    char where[WHERE_BYTES];
    struct dr_jr r;
    (void)snprintf(where, sizeof where, "%.400s.values", path);
    dr_jr_init(&r, values, where, err);
    json_t *object = (json_t *)values; /* iterating does not change it */
    for (void *at = json_object_iter(object); r.rc == DR_OK && at != nullptr;
         at = json_object_iter_next(object, at)) {
        const char *name = json_object_iter_key(at);
        if (!is_dim_name(name) || find_list(s, name, strlen(name)) >= 0) {
            return dr_fail(err, DR_INPUT,
                           "%s: \"%.64s\" cannot name a dimension: it is taken, or not of a to z "
                           "and _",
                           where, name);
        }
        if (s->list_count == KEYSEQ_LISTS_MAX) {
            return dr_fail(err, DR_INPUT, "%s: at most %d lists are accepted", where,
                           KEYSEQ_LISTS_MAX - LIST_OF_LAYOUT);
        }
        s->list[s->list_count].dim = dr_arena_strdup(s->arena, name);
        dr_keyseq_read_list(&r, name, s, s->list_count++);
    }
    return r.rc;
}

/* --- paths ----------------------------------------------------------------------------------- */

/* "{service:$service}": text, at most one dimension, text. */
static enum dr_code cut_segment(struct dr_keyseq *s, struct keyseq_section *sec, const char *text,
                                size_t bytes, const char *where, struct dr_err *err)
{
    struct keyseq_segment *g = &sec->segment[sec->segment_count++];
    const char *dollar = memchr(text, '$', bytes);
    *g = (struct keyseq_segment){.head = text, .tail = "", .list = -1};
    g->head_bytes = (uint32_t)(dollar == nullptr ? bytes : (size_t)(dollar - text));
    if (bytes == 0) {
        return dr_fail(err, DR_INPUT, "%s: nothing between two \"/\"", where);
    }
    if (dollar == nullptr) {
        return DR_OK;
    }
    size_t left = bytes - g->head_bytes - 1;
    size_t length = 0;
    while (length < left &&
           (islower((unsigned char)dollar[1 + length]) != 0 || dollar[1 + length] == '_')) {
        length++;
    }
    g->tail = dollar + 1 + length;
    g->tail_bytes = (uint32_t)(left - length);
    g->list = find_list(s, dollar + 1, length);
    if (g->list < 0) {
        return dr_fail(err, DR_INPUT, "%s: \"$%.*s\" is not a dimension", where, (int)length,
                       dollar + 1);
    }
    if (memchr(g->tail, '$', g->tail_bytes) != nullptr) {
        return dr_fail(err, DR_INPUT, "%s: two dimensions without a \"/\" between them", where);
    }
    for (uint32_t i = 0; i < sec->dim_count; i++) {
        if (sec->dim[i] == (uint32_t)g->list) {
            return dr_fail(err, DR_INPUT, "%s: \"$%s\" is named twice", where,
                           s->list[g->list].dim);
        }
    }
    if (sec->dim_count == KEYSEQ_DIMS_MAX) {
        return dr_fail(err, DR_INPUT, "%s: at most %d dimensions are accepted", where,
                       KEYSEQ_DIMS_MAX);
    }
    sec->dim[sec->dim_count++] = (uint32_t)g->list;
    return DR_OK;
}

static enum dr_code cut_path(struct dr_keyseq *s, struct keyseq_section *sec, const char *where,
                             struct dr_err *err)
{
    const char *at = sec->path;
    assert(at != nullptr && s->prefix != nullptr);
    while (at != nullptr) {
        const char *slash = strchr(at, '/');
        size_t bytes = slash == nullptr ? strlen(at) : (size_t)(slash - at);
        if (sec->segment_count == KEYSEQ_SEGMENTS_MAX) {
            return dr_fail(err, DR_INPUT, "%s: at most %d fields are accepted", where,
                           KEYSEQ_SEGMENTS_MAX);
        }
        DR_TRY(cut_segment(s, sec, at, bytes, where, err));
        at = slash == nullptr ? nullptr : slash + 1;
    }
    if (sec->dim_count == 0 || sec->dim[0] != LIST_SERVICE) {
        return dr_fail(err, DR_INPUT, "%s: $service must be the first dimension", where);
    }
    if (strncmp(sec->path, s->prefix, s->prefix_bytes) != 0) {
        return dr_fail(err, DR_INPUT, "%s: does not begin with the prefix \"%s\"", where,
                       s->prefix);
    }
    return DR_OK;
}

static enum dr_code read_periods(const json_t *periods, struct keyseq_section *sec,
                                 const char *where, struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(periods); i++) {
        const char *name = json_string_value(json_array_get(periods, i));
        enum dr_period p;
        if (name == nullptr || !dr_keyseq_period_parse(name, strlen(name), &p)) {
            return dr_fail(err, DR_INPUT,
                           "%s: known periods are eternity, year, month, week, day and hour",
                           where);
        }
        for (uint32_t k = 0; k < sec->period_count; k++) {
            if (sec->period[k] == p) {
                return dr_fail(err, DR_INPUT, "%s: \"%s\" is named twice", where, name);
            }
        }
        sec->period[sec->period_count++] = p;
    }
    return sec->period_count > 0 ? DR_OK : dr_fail(err, DR_INPUT, "%s: no period", where);
}

/* --- sections side by side ------------------------------------------------------------------- */

/* Can one text be both? Errs towards yes. */
static bool can_be_same(const struct keyseq_segment *a, const struct keyseq_segment *b)
{
    if (a->list < 0 && b->list < 0) {
        return a->head_bytes == b->head_bytes && memcmp(a->head, b->head, a->head_bytes) == 0;
    }
    if (a->list < 0 || b->list < 0) {
        const struct keyseq_segment *fixed = a->list < 0 ? a : b;
        const struct keyseq_segment *open = a->list < 0 ? b : a;
        return fixed->head_bytes > open->head_bytes + open->tail_bytes &&
               memcmp(fixed->head, open->head, open->head_bytes) == 0 &&
               memcmp(fixed->head + fixed->head_bytes - open->tail_bytes, open->tail,
                      open->tail_bytes) == 0;
    }
    uint32_t head = a->head_bytes < b->head_bytes ? a->head_bytes : b->head_bytes;
    uint32_t tail = a->tail_bytes < b->tail_bytes ? a->tail_bytes : b->tail_bytes;
    return memcmp(a->head, b->head, head) == 0 &&
           memcmp(a->tail + a->tail_bytes - tail, b->tail + b->tail_bytes - tail, tail) == 0;
}

static bool can_overlap(const struct keyseq_section *a, const struct keyseq_section *b)
{
    bool is_same = a->segment_count == b->segment_count;
    for (uint32_t i = 0; is_same && i < a->segment_count; i++) {
        is_same = can_be_same(&a->segment[i], &b->segment[i]);
    }
    return is_same;
}

/* Bytes of the path up to and with the segment of the service. */
static size_t bytes_to_service(const struct keyseq_section *sec)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < sec->segment_count; i++) {
        const struct keyseq_segment *g = &sec->segment[i];
        bytes = (size_t)(g->tail + g->tail_bytes - sec->path);
        if (g->list == LIST_SERVICE) {
            break;
        }
    }
    return bytes;
}

static enum dr_code compare_sections(const struct dr_keyseq *s, const struct keyseq_section *sec,
                                     const char *where, struct dr_err *err)
{
    const struct keyseq_section *first = &s->section[0];
    size_t bytes = bytes_to_service(sec);
    if (bytes != bytes_to_service(first) || memcmp(sec->path, first->path, bytes) != 0) {
        return dr_fail(err, DR_INPUT,
                       "%s: all sections must begin alike, up to the field of $service", where);
    }
    for (const struct keyseq_section *other = first; other < sec; other++) {
        if (can_overlap(other, sec)) {
            return dr_fail(err, DR_INPUT, "%s: the same key could belong to \"%s\" and \"%s\"",
                           where, other->path, sec->path);
        }
    }
    return DR_OK;
}

/* --- excludes -------------------------------------------------------------------------------- */

static bool ends_like(const char *name, const char *text, size_t bytes)
{
    size_t length = strlen(name);
    return bytes <= length && strncasecmp(name + length - bytes, text, bytes) == 0;
}

/* "*TEXT*" where TEXT cannot stretch over two fields nor meet a period: so whether a generated key
 * is excluded is seen by its single fields. */
static bool is_exclude(const char *pattern)
{
    size_t bytes = strlen(pattern);
    if (bytes < 3 || pattern[0] != '*' || pattern[bytes - 1] != '*' ||
        memchr(pattern + 1, '*', bytes - 2) != nullptr || strpbrk(pattern, "?/") != nullptr) {
        return false;
    }
    bytes -= 2;
    const char *text = pattern + 1;
    for (unsigned p = 0; p < KEYSEQ_PERIODS; p++) {
        const char *name = dr_keyseq_period_name((enum dr_period)p);
        if (strcasestr(name, text) == nullptr && !ends_like(name, text, bytes)) {
            size_t rest = bytes;
            while (rest > 0 && isdigit((unsigned char)text[rest - 1]) != 0) {
                rest--;
            }
            if (rest > 0 && (text[rest - 1] != ':' || !ends_like(name, text, rest - 1))) {
                continue;
            }
        }
        return false;
    }
    return true;
}

static enum dr_code read_excludes(const json_t *list, const char *path, struct dr_keyseq *s,
                                  struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        char where[WHERE_BYTES];
        (void)snprintf(where, sizeof where, "%.400s.exclude[%zu]", path, i);
        DR_TRY(dr_keyseq_copy_text(json_array_get(list, i), where, s->arena, &s->exclude[i], err));
        if (!is_exclude(s->exclude[i])) {
            return dr_fail(err, DR_INPUT,
                           "%s: expected \"*TEXT*\", TEXT without *, ? and / and no part of a "
                           "period's name or digits",
                           where);
        }
        s->exclude_count++;
    }
    return DR_OK;
}

/* --- the layout ------------------------------------------------------------------------------ */

static enum dr_code read_section(const json_t *j, const char *where, struct dr_keyseq *s,
                                 struct dr_err *err)
{
    struct keyseq_section *sec = &s->section[s->section_count];
    const json_t *path = nullptr;
    const json_t *periods = nullptr;
    struct dr_jr r;
    dr_jr_init(&r, j, where, err);
    (void)dr_jr_any(&r, "path", true, &path);
    (void)dr_jr_array(&r, "periods", true, KEYSEQ_PERIODS, &periods);
    DR_TRY(dr_jr_finish(&r));
    DR_TRY(dr_keyseq_copy_text(path, where, s->arena, &sec->path, err));
    DR_TRY(cut_path(s, sec, where, err));
    DR_TRY(read_periods(periods, sec, where, err));
    DR_TRY(compare_sections(s, sec, where, err));
    s->section_count++;
    return DR_OK;
}

/* What the job's layout does not say is as shipped. */
static enum dr_code merge_layout(const json_t *layout, uint32_t version, json_t **out,
                                 struct dr_err *err)
{
    json_t *all = json_loads(version == 1 ? SHIPPED(NO_YEARS) : SHIPPED(ALL_PERIODS), 0, nullptr);
    *out = all;
    if (all == nullptr || (layout != nullptr && json_object_update(all, (json_t *)layout) != 0)) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

static enum dr_code read_texts(const json_t *prefix, const json_t *marked, const char *path,
                               struct dr_keyseq *s, struct dr_err *err)
{
    char where[WHERE_BYTES];
    (void)snprintf(where, sizeof where, "%.400s.marked_set", path);
    DR_TRY(dr_keyseq_copy_text(marked, where, s->arena, &s->marked_set, err));
    (void)snprintf(where, sizeof where, "%.400s.prefix", path);
    DR_TRY(dr_keyseq_copy_text(prefix, where, s->arena, &s->prefix, err));
    s->prefix_bytes = strlen(s->prefix);
    return DR_OK;
}

enum dr_code dr_keyseq_read_layout(const json_t *layout, const char *path, struct dr_keyseq *s,
                                   struct dr_err *err)
{
    const json_t *sections = nullptr;
    const json_t *values = nullptr;
    const json_t *excludes = nullptr;
    const json_t *prefix = nullptr;
    const json_t *marked = nullptr;
    const json_t *types = nullptr;
    DR_AUTO(json) json_t *all = nullptr;
    struct dr_jr r;
    assert(s->list_count == LIST_OF_LAYOUT);
    DR_TRY(merge_layout(layout, s->version, &all, err));
    dr_jr_init(&r, all, path, err);
    (void)dr_jr_array(&r, "sections", true, DR_KEYSEQ_SECTIONS_MAX, &sections);
    (void)dr_jr_object(&r, "values", true, &values);
    (void)dr_jr_array(&r, "exclude", true, KEYSEQ_EXCLUDES_MAX, &excludes);
    (void)dr_jr_any(&r, "prefix", true, &prefix);
    (void)dr_jr_any(&r, "marked_set", true, &marked);
    (void)dr_jr_any(&r, "types", false, &types); /* what the keys may hold: the adapter's own */
    DR_TRY(dr_jr_finish(&r));
    if (json_array_size(sections) == 0) {
        return dr_fail(err, DR_INPUT, "%s.sections: at least one is needed", path);
    }
    DR_TRY(read_texts(prefix, marked, path, s, err));
    DR_TRY(read_excludes(excludes, path, s, err));
    DR_TRY(read_values(values, path, s, err));
    for (size_t i = 0; i < json_array_size(sections); i++) {
        char where[WHERE_BYTES];
        (void)snprintf(where, sizeof where, "%.400s.sections[%zu]", path, i);
        DR_TRY(read_section(json_array_get(sections, i), where, s, err));
    }
    return DR_OK;
}
