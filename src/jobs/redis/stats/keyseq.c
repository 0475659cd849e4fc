/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a key sequence from a job and computes its size. A finished sequence is read-only, so any
 * thread may read it. keyseq_walk.c walks it, and keyseq_match.c recognizes its keys. */
#include "jobs/redis/stats/keyseq.h"

#include <stdckdint.h>
#include <stdio.h>
#include <string.h>

#include "base/str.h"
#include "jobs/redis/stats/keyseq_private.h"

constexpr size_t WHERE_BYTES = 512;
constexpr size_t ARENA_BLOCK_BYTES = 16 * 1024;

static const int64_t at_max = 253402300799; /* the last second of the year 9999 */

/* --- reading --------------------------------------------------------------------------------- */

static enum dr_code read_moment(const json_t *j, const char *path, const char *key, int64_t *out,
                                struct dr_err *err)
{
    if (!json_is_integer(j)) {
        return dr_fail(err, DR_INPUT, "%s.%s: not a number of seconds since 1970 (UTC)", path, key);
    }
    *out = json_integer_value(j);
    if (*out <= 0 || *out > at_max) {
        return dr_fail(err, DR_INPUT, "%s.%s: %lld is not a valid time: expected 1 to %lld seconds",
                       path, key, (long long)*out, (long long)at_max);
    }
    return DR_OK;
}

static enum dr_code read_period(const json_t *job, const char *path, struct dr_keyseq *s,
                                struct dr_err *err)
{
    const json_t *from = json_object_get(job, "from");
    const json_t *to = json_object_get(job, "to");
    if (from == nullptr && to == nullptr) {
        return DR_OK;
    }
    if (from == nullptr || to == nullptr) {
        return dr_fail(err, DR_INPUT, "%s.%s: missing; a period needs ‹from› and ‹to›", path,
                       from == nullptr ? "from" : "to");
    }
    DR_TRY(read_moment(from, path, "from", &s->from, err));
    DR_TRY(read_moment(to, path, "to", &s->to, err));
    if (s->from > s->to) {
        return dr_fail(err, DR_INPUT, "%s.from: out of order: it is later than ‹to›", path);
    }
    s->has_period = true;
    return DR_OK;
}

static void read_rules(struct dr_jr *r, struct dr_keyseq *s)
{
    uint64_t version = 1;
    (void)dr_jr_u64(r, DR_KEYSEQ_VERSION_KEY, false, 1, DR_KEYSEQ_VERSION, &version);
    s->version = (uint32_t)version;
    s->takes_overlapping = version == 1;
    (void)dr_jr_bool(r, "overlapping", false, &s->takes_overlapping);
    s->takes_totals = true; /* as in the jobs that were stored without this key */
    (void)dr_jr_bool(r, "service_totals", false, &s->takes_totals);
}

static enum dr_code read_lists(const json_t *job, const char *path, struct dr_keyseq *s,
                               struct dr_err *err)
{
    static const char *const key[LIST_OF_LAYOUT] = {"services", "applications", "metrics", "users"};
    static const char *const dim[LIST_OF_LAYOUT] = {"service", "application", "metric", "user"};
    struct dr_jr r;
    dr_jr_init(&r, job, path, err);
    read_rules(&r, s);
    for (uint32_t i = 0; i < LIST_OF_LAYOUT; i++) {
        s->list[i].dim = dim[i];
        dr_keyseq_read_list(&r, key[i], s, i);
    }
    s->list_count = LIST_OF_LAYOUT;
    bool is_marked = false;
    (void)dr_jr_bool(&r, "marked", false, &is_marked);
    s->takes_all_services = !is_marked && json_object_get(job, "services") == nullptr &&
                            dr_json_get_flag(job, "zero_values");
    if (r.rc == DR_OK && s->list[LIST_SERVICE].count == 0 && !is_marked && !s->takes_all_services) {
        r.rc = dr_fail(err, DR_INPUT,
                       "%s.services: no service is named; name one, or say ‹marked›: true", path);
    }
    return r.rc;
}

/* --- checks that need lists and layout ------------------------------------------------------- */

static enum dr_code check_excluded(const struct dr_keyseq *s, const struct keyseq_segment *g,
                                   const char *path, struct dr_err *err)
{
    const struct keyseq_list *l = g->list < 0 ? nullptr : &s->list[g->list];
    for (uint32_t i = 0; i < (l == nullptr ? 1 : l->count); i++) {
        char text[DR_KEYSEQ_KEY_BYTES_MAX];
        (void)snprintf(text, sizeof text, "%.*s%s%.*s", (int)g->head_bytes, g->head,
                       l == nullptr ? "" : dr_set_key(&l->values, i, nullptr), (int)g->tail_bytes,
                       g->tail);
        const char *exclude = dr_keyseq_find_exclude(s, text);
        if (exclude != nullptr) {
            return dr_fail(err, DR_INPUT,
                           "%s: keys with \"%.128s\" are excluded by the layout's \"%s\"", path,
                           text, exclude);
        }
    }
    return DR_OK;
}

static enum dr_code check_section(const struct dr_keyseq *s, const struct keyseq_section *sec,
                                  const char *path, struct dr_err *err)
{
    size_t bytes = sec->segment_count + KEYSEQ_PERIOD_BYTES_MAX;
    for (uint32_t i = 0; i < sec->segment_count; i++) {
        const struct keyseq_segment *g = &sec->segment[i];
        bytes += g->head_bytes + g->tail_bytes + (g->list < 0 ? 0 : s->list[g->list].bytes_max);
    }
    if (bytes > DR_KEYSEQ_KEY_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "%s: keys of \"%.256s\" could be longer than %d bytes", path,
                       sec->path, DR_KEYSEQ_KEY_BYTES_MAX);
    }
    for (uint32_t i = 0; i < sec->segment_count; i++) {
        DR_TRY(check_excluded(s, &sec->segment[i], path, err));
    }
    return DR_OK;
}

/* --- size ------------------------------------------------------------------------------------ */

static uint64_t multiply(uint64_t a, uint64_t b)
{
    uint64_t product;
    bool is_over = ckd_mul(&product, a, b);
    return is_over || product > INT64_MAX ? INT64_MAX : product;
}

static void count_section(const struct dr_keyseq *s, struct keyseq_section *sec)
{
    for (uint32_t i = 0; s->has_period && !sec->is_left_out && i < sec->period_count; i++) {
        sec->per_stem += s->periods[sec->period[i]];
    }
    sec->per_service = sec->per_stem;
    for (uint32_t i = 0; i < sec->dim_count; i++) {
        if (sec->dim[i] != LIST_SERVICE) {
            sec->per_service = multiply(sec->per_service, s->list[sec->dim[i]].count);
        }
    }
}

static void count_keys(struct dr_keyseq *s)
{
    for (uint32_t i = 0; i < s->section_count; i++) {
        count_section(s, &s->section[i]);
        uint64_t sum = s->per_service + s->section[i].per_service; /* two times INT64_MAX fits */
        s->per_service = sum > INT64_MAX ? INT64_MAX : sum;
    }
    s->count = multiply(s->per_service, s->list[LIST_SERVICE].count);
}

/* --- patterns -------------------------------------------------------------------------------- */

static void add_escaped(struct dr_str *out, const char *text, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++) {
        if (text[i] != '\0' && strchr("*?[]^\\", text[i]) != nullptr) {
            dr_str_addc(out, '\\');
        }
        dr_str_addc(out, text[i]);
    }
}

/* The text of the first section up to and with the service: all sections begin alike. */
static void add_pattern(const struct dr_keyseq *s, uint32_t service, struct dr_str *out)
{
    const struct keyseq_section *sec = &s->section[0];
    const struct keyseq_list *l = &s->list[LIST_SERVICE];
    for (uint32_t i = 0; i < sec->segment_count; i++) {
        const struct keyseq_segment *g = &sec->segment[i];
        dr_str_add(out, i > 0 ? "/" : "");
        add_escaped(out, g->head, g->head_bytes);
        if (g->list == LIST_SERVICE) {
            const char *name = dr_set_key(&l->values, service, nullptr);
            add_escaped(out, name, strlen(name));
            add_escaped(out, g->tail, g->tail_bytes);
            break;
        }
    }
    dr_str_addc(out, '*');
}

static void make_patterns(struct dr_keyseq *s)
{
    const uint32_t count = s->list[LIST_SERVICE].count;
    DR_AUTO(str) struct dr_str text = {};
    add_escaped(&text, s->prefix, s->prefix_bytes);
    dr_str_addc(&text, '*');
    s->pattern_all = dr_arena_strdup(s->arena, dr_str_text(&text));
    s->pattern = dr_arena_array(s->arena, (size_t)count + 1, sizeof *s->pattern);
    for (uint32_t i = 0; i < count; i++) {
        dr_str_clear(&text);
        add_pattern(s, i, &text);
        s->pattern[i] = dr_arena_strdup(s->arena, dr_str_text(&text));
    }
}

/* --- life ------------------------------------------------------------------------------------ */

static enum dr_code fill_sequence(const json_t *job, const char *path, struct dr_keyseq *s,
                                  struct dr_err *err)
{
    const json_t *layout = json_object_get(job, "layout");
    char where[WHERE_BYTES];
    (void)snprintf(where, sizeof where, "%.400s.layout", path);
    DR_TRY(read_lists(job, path, s, err));
    DR_TRY(read_period(job, path, s, err));
    if (layout != nullptr && !json_is_object(layout)) {
        return dr_fail(err, DR_INPUT, "%s: expected an object", where);
    }
    DR_TRY(dr_keyseq_read_layout(layout, where, s, err));
    for (uint32_t i = 0; i < s->section_count; i++) {
        DR_TRY(check_section(s, &s->section[i], path, err));
    }
    dr_keyseq_set_scope(s);
    count_keys(s);
    make_patterns(s);
    return DR_OK;
}

enum dr_code dr_keyseq_create(const json_t *job, const char *path, struct dr_keyseq **out,
                              struct dr_err *err)
{
    *out = nullptr;
    struct dr_keyseq *s = dr_calloc(1, sizeof *s);
    s->arena = dr_arena_create(ARENA_BLOCK_BYTES);
    enum dr_code rc = fill_sequence(job, path, s, err);
    if (rc != DR_OK) {
        dr_keyseq_destroy(s);
        return rc;
    }
    *out = s;
    return DR_OK;
}

void dr_keyseq_destroy(struct dr_keyseq *s)
{
    if (s == nullptr) {
        return;
    }
    for (size_t i = 0; i < KEYSEQ_LISTS_MAX; i++) {
        dr_set_fini(&s->list[i].values);
    }
    dr_arena_destroy(s->arena);
    dr_free(s);
}

uint64_t dr_keyseq_count(const struct dr_keyseq *s)
{
    return s->count;
}

static uint32_t sequence_version(const struct dr_keyseq *s)
{
    return s->version;
}

uint32_t dr_keyseq_service_count(const struct dr_keyseq *s)
{
    return s->list[LIST_SERVICE].count;
}

const char *dr_keyseq_service(const struct dr_keyseq *s, uint32_t i)
{
    return i < s->list[LIST_SERVICE].count ? dr_set_key(&s->list[LIST_SERVICE].values, i, nullptr)
                                           : nullptr;
}

const char *dr_keyseq_pattern(const struct dr_keyseq *s, uint32_t i)
{
    if (i == UINT32_MAX) {
        return s->pattern_all;
    }
    return i < s->list[LIST_SERVICE].count ? s->pattern[i] : nullptr;
}

const char *dr_keyseq_marked_set(const struct dr_keyseq *s)
{
    return s->marked_set;
}

/* ---- what the store adapter sees ---- */

static bool has_key(const void *seq, const char *key, size_t bytes)
{
    return dr_keyseq_classify(seq, key, bytes) == DR_KEY_SELECTED;
}

static bool is_unclear(const void *seq, const char *key, size_t bytes)
{
    return dr_keyseq_is_unclear(seq, key, bytes);
}

static bool generate_keys(const void *seq, uint64_t offset, struct dr_arena *a,
                          struct dr_item *items, size_t *count)
{
    struct dr_keyseq_at at;
    const char *key = nullptr;
    size_t bytes = 0;
    size_t made = 0;
    dr_keyseq_seek(&at, seq, offset);
    for (; made < *count && dr_keyseq_next(&at, &key, &bytes); made++) {
        items[made] =
            (struct dr_item){.key = dr_arena_memdup(a, key, bytes), .key_len = (uint32_t)bytes};
    }
    *count = made;
    return true;
}

static void destroy_selection(void *seq)
{
    dr_keyseq_destroy(seq);
}

static enum dr_code select_keys(const json_t *job, struct dr_key_selection *out, struct dr_err *err)
{
    struct dr_keyseq *seq = nullptr;
    DR_TRY(dr_keyseq_create(job, "job", &seq, err));
    *out = (struct dr_key_selection){
        .state = seq,
        .pattern = dr_keyseq_pattern(seq, dr_keyseq_service_count(seq) == 1 ? 0 : UINT32_MAX),
        .first_pattern = dr_keyseq_pattern(seq, dr_keyseq_service_count(seq) > 0 ? 0 : UINT32_MAX),
        .takes_any_type = sequence_version(seq) == 1,
        .has = has_key,
        .is_unclear = is_unclear,
        .generate = generate_keys,
        .destroy = destroy_selection,
    };
    return DR_OK;
}

/* Every program that has the kind links this file, and so has the selector. */
__attribute__((constructor)) static void register_selector(void)
{
    dr_key_selector_register("redis.purge-stats", select_keys, true);
}
