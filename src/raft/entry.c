/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and checks entries so that every peer comes to the same result. Any thread. */
#include "raft/entry.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

enum dr_code dr_entry_parse(const char *text, size_t bytes, json_t **out, struct dr_err *err)
{
    json_error_t error;
    *out = json_loadb(text, bytes, JSON_REJECT_DUPLICATES | JSON_DECODE_ANY, &error);
    return *out != nullptr ? DR_OK
                           : dr_fail(err, DR_INPUT, "it is not JSON at byte %d", error.position);
}

void dr_snapshot_add(struct dr_str *s, json_t *j)
{
    DR_AUTO(free) char *text = dr_json_text(j);
    assert(text != nullptr); /* all state was read from JSON */
    dr_str_add(s, text);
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
        for (void *at = json_object_iter(object); at != nullptr;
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

void dr_apply_refuse(struct dr_apply *a, enum dr_code code, const char *fmt, ...)
{
    va_list args;
    assert(code != DR_OK);
    a->result->code = code;
    va_start(args, fmt);
    (void)vsnprintf(a->result->message, sizeof a->result->message, fmt, args);
    va_end(args);
}

bool dr_apply_fields_end(struct dr_apply *a)
{
    if (a->result->code == DR_OK && dr_jr_finish(&a->fields) != DR_OK) {
        dr_apply_refuse(a, DR_INPUT, "%s", a->input_err.msg);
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
