/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and checks entries so that every peer comes to the same result. Any thread. */
#include "raft/entry.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

struct rest {
    const char *at;
    size_t left;
};

static int compare_piece(const char *piece, size_t bytes, void *arg)
{
    struct rest *rest = arg;
    if (bytes > rest->left || memcmp(rest->at, piece, bytes) != 0) {
        return -1;
    }
    rest->at += bytes;
    rest->left -= bytes;
    return 0;
}

/* Whether the text is exactly what dr_json_text makes of `j`. */
static bool is_text_of(const json_t *j, const char *text, size_t bytes)
{
    struct rest rest = {.at = text, .left = bytes};
    return json_dump_callback(j, compare_piece, &rest,
                              JSON_COMPACT | JSON_ENCODE_ANY | JSON_SORT_KEYS) == 0 &&
           rest.left == 0;
}

static bool is_short_of_memory(const json_error_t *error)
{
    return json_error_code(error) == json_error_out_of_memory || error->line < 0 ||
           error->text[0] == '\0';
}

/* jansson's scanner does not always notice that memory was short: it may call a valid text
 * malformed, or drop letters from a name. That peer's state would then differ from the others'. So
 * the value is written again and compared with the text, and parsed a second time if it differs. */
enum dr_code dr_entry_parse(const char *text, size_t bytes, json_t **out, struct dr_err *err)
{
    const size_t flags = JSON_REJECT_DUPLICATES | JSON_DECODE_ANY;
    json_error_t error;
    *out = json_loadb(text, bytes, flags, &error);
    if (*out != NULL && is_text_of(*out, text, bytes)) {
        return DR_OK;
    }
    if (*out == NULL && is_short_of_memory(&error)) {
        return dr_fail_nomem(err);
    }
    DR_AUTO(json) json_t *again = json_loadb(text, bytes, flags, &error);
    bool is_same = (*out == NULL && again == NULL && !is_short_of_memory(&error)) ||
                   (*out != NULL && again != NULL && json_equal(*out, again));
    if (is_same && *out != NULL) { /* valid, but not canonical */
        return DR_OK;
    }
    json_decref(*out);
    *out = NULL;
    return is_same ? dr_fail(err, DR_INPUT, "it is not JSON at byte %d", error.position)
                   : dr_fail_nomem(err);
}

void dr_snapshot_add(struct dr_str *s, json_t *j)
{
    DR_AUTO(free) char *text = j == NULL ? NULL : dr_json_text(j);
    if (text == NULL) {
        s->is_short = true;
    } else {
        dr_str_add(s, text);
    }
    json_decref(j);
}

/* How many bytes the character at `at` has; 0 when it is not UTF-8, or a control character. */
static size_t measure_char(const unsigned char *at, size_t left)
{
    if (at[0] < 0x80) {
        return at[0] >= ' ' && at[0] != 0x7f ? 1 : 0;
    }
    size_t bytes = at[0] >= 0xf0 ? 4 : at[0] >= 0xe0 ? 3 : 2;
    if (at[0] < 0xc2 || at[0] > 0xf4 || bytes > left) {
        return 0;
    }
    for (size_t i = 1; i < bytes; i++) {
        if ((at[i] & 0xc0) != 0x80) {
            return 0;
        }
    }
    bool is_overlong = (at[0] == 0xe0 && at[1] < 0xa0) || (at[0] == 0xf0 && at[1] < 0x90);
    bool is_outside = (at[0] == 0xed && at[1] >= 0xa0) || (at[0] == 0xf4 && at[1] >= 0x90);
    bool is_control = at[0] == 0xc2 && at[1] < 0xa0; /* C1: U+0080 to U+009F */
    return is_overlong || is_outside || is_control ? 0 : bytes;
}

bool dr_entry_is_clean_text(const char *text, size_t bytes)
{
    for (size_t at = 0; at < bytes;) {
        size_t step = measure_char((const unsigned char *)text + at, bytes - at);
        if (step == 0) {
            return false;
        }
        at += step;
    }
    return true;
}

bool dr_uuid_text_is_good(const char *uuid)
{
    size_t bytes = strlen(uuid);
    return bytes > 0 && bytes < DR_UUID_TEXT_BYTES &&
           strspn(uuid, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-") == bytes;
}

static bool is_flatter_than(const json_t *j, unsigned depth)
{
    if (depth == 0) {
        return false;
    }
    if (json_is_array(j)) {
        for (size_t i = 0; i < json_array_size(j); i++) {
            if (!is_flatter_than(json_array_get(j, i), depth - 1)) {
                return false;
            }
        }
    } else if (json_is_object(j)) {
        json_t *object = (json_t *)j; /* jansson's iterator only reads through it */
        for (void *at = json_object_iter(object); at != NULL;
             at = json_object_iter_next(object, at)) {
            if (!is_flatter_than(json_object_iter_value(at), depth - 1)) {
                return false;
            }
        }
    }
    return true;
}

struct room {
    size_t left;
    bool is_over;
};

static int count_piece(const char *piece, size_t bytes, void *arg)
{
    struct room *room = arg;
    room->is_over = bytes > room->left;
    room->left -= room->is_over ? 0 : bytes;
    return room->is_over ? -1 : 0;
}

enum dr_code dr_extra_check(const json_t *j, const char *where, struct dr_err *err)
{
    struct room room = {.left = DR_EXTRA_BYTES_MAX};
    if (!is_flatter_than(j, DR_EXTRA_DEPTH_MAX)) {
        return dr_fail(err, DR_INPUT, "%s: nested deeper than %d levels", where,
                       DR_EXTRA_DEPTH_MAX);
    }
    if (json_dump_callback(j, count_piece, &room, JSON_COMPACT | JSON_ENCODE_ANY) != 0) {
        return room.is_over
                   ? dr_fail(err, DR_INPUT, "%s: more than %d bytes", where, DR_EXTRA_BYTES_MAX)
                   : dr_fail_nomem(err);
    }
    return DR_OK;
}

enum dr_code dr_apply_refuse(struct dr_apply *a, enum dr_code code, const char *fmt, ...)
{
    va_list args;
    assert(code != DR_OK);
    a->result->code = code;
    va_start(args, fmt);
    (void)vsnprintf(a->result->message, sizeof a->result->message, fmt, args);
    va_end(args);
    return DR_OK;
}

bool dr_apply_fields_end(struct dr_apply *a)
{
    if (a->result->code == DR_OK && dr_jr_finish(&a->fields) != DR_OK) {
        (void)dr_apply_refuse(a, DR_INPUT, "%s", a->input_err.msg);
    }
    return a->result->code == DR_OK;
}

void dr_refs_take(_Atomic uint32_t *refs)
{
    uint32_t before = atomic_fetch_add_explicit(refs, 1, memory_order_relaxed);
    assert(before > 0 && before < UINT32_MAX);
}

bool dr_refs_drop(_Atomic uint32_t *refs)
{
    uint32_t before = atomic_fetch_sub_explicit(refs, 1, memory_order_acq_rel);
    assert(before > 0);
    return before == 1;
}
