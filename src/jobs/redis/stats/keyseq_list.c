/* SPDX-License-Identifier: Apache-2.0 */
/* Lists of values: services, applications, metrics, users and those of a layout. Values are unique
 * and hashed, because a scan looks one up for every key. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "jobs/redis/stats/keyseq_private.h"

constexpr size_t WHERE_BYTES = 512;
constexpr int VALUE_BYTES_MAX = 512;

enum dr_code dr_keyseq_copy_text(const json_t *j, const char *where, struct dr_arena *a,
                                 const char **out, struct dr_err *err)
{
    const char *text = json_string_value(j);
    if (text == nullptr) {
        return dr_fail(err, DR_INPUT, "%s: expected a string", where);
    }
    const size_t bytes = strlen(text);
    bool is_clean = bytes > 0 && bytes <= VALUE_BYTES_MAX;
    for (size_t i = 0; i < bytes && is_clean; i++) {
        is_clean = (unsigned char)text[i] >= ' ' && text[i] != 0x7f;
    }
    if (!is_clean) {
        return dr_fail(err, DR_INPUT,
                       "%s: expected a string of 1 to %d bytes without control characters", where,
                       VALUE_BYTES_MAX);
    }
    *out = dr_arena_memdup(a, text, bytes + 1);
    return DR_OK;
}

/* A "/" would make one field look like two; "N/A" is what the statistics write for "none". */
static enum dr_code check_value(const char *value, const char *where, bool is_service,
                                struct dr_err *err)
{
    assert(value != nullptr);
    if (strchr(value, '/') != nullptr && strcmp(value, "N/A") != 0) {
        return dr_fail(err, DR_INPUT, "%s: a value of a key cannot contain \"/\"", where);
    }
    if (is_service && strpbrk(value, "{}") != nullptr) {
        return dr_fail(err, DR_INPUT, "%s: the name of a service cannot contain \"{\" or \"}\"",
                       where);
    }
    return DR_OK;
}

/* Returns false if the list already has that value. */
static bool insert_value(struct keyseq_list *l, const char *text)
{
    const uint32_t bytes = (uint32_t)strlen(text);
    const bool is_new = dr_set_add(&l->values, text, bytes);
    l->bytes_max = bytes > l->bytes_max ? bytes : l->bytes_max;
    l->count += is_new;
    return is_new;
}

static enum dr_code add_value(struct dr_keyseq *s, struct keyseq_list *l, const json_t *j,
                              const char *where, struct dr_err *err)
{
    const char *text = nullptr;
    DR_TRY(dr_keyseq_copy_text(j, where, s->arena, &text, err));
    DR_TRY(check_value(text, where, l == &s->list[LIST_SERVICE], err));
    if (!insert_value(l, text)) {
        return dr_fail(err, DR_INPUT, "%s: \"%.64s\" is named twice; name it once", where, text);
    }
    return DR_OK;
}

void dr_keyseq_read_list(struct dr_jr *r, const char *key, struct dr_keyseq *s, uint32_t at)
{
    const json_t *array = nullptr;
    struct keyseq_list *l = &s->list[at];
    assert(at < KEYSEQ_LISTS_MAX && l->count == 0);
    if (!dr_jr_array(r, key, false, DR_KEYSEQ_VALUES_MAX, &array) || json_array_size(array) == 0) {
        return;
    }
    for (size_t i = 0; r->rc == DR_OK && i < json_array_size(array); i++) {
        char where[WHERE_BYTES];
        (void)snprintf(where, sizeof where, "%.400s.%.64s[%zu]", r->path, key, i);
        r->rc = add_value(s, l, json_array_get(array, i), where, r->err);
    }
    if (r->rc == DR_OK && at >= LIST_OF_LAYOUT && s->version > 1) {
        (void)insert_value(l, "N/A"); /* any field of the layout can have this value */
    }
}
