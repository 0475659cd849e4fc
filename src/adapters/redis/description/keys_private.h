/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the decoder for Redis keys share. One thread per key. */
#pragma once

#include "adapters/redis/description/rdb_private.h"
#include "archive/rows/decoder.h"

enum keys_kind {
    KEYS_STRING,
    KEYS_LIST,
    KEYS_SET,
    KEYS_HASH,
    KEYS_ZSET,
    KEYS_STREAM,
    KEYS_DUMP,    /* a payload that cannot be decoded, read like a string */
    KEYS_UNKNOWN, /* the value is not at hand */
};

/* ---- keys_value.c: the three archived forms, as one sequence of elements ---- */

enum { KEYS_NO_FORM, KEYS_DUMP_FORM, KEYS_PLAIN_FORM, KEYS_BIG_FORM };

struct keys_value { /* zeroed it is empty */
    struct dr_span type;
    int64_t expires_ms; /* negative: never */
    enum keys_kind kind;

    const struct dr_parts *parts;
    int64_t form;
    struct dr_span payload;
    uint64_t first_part, part_count, pieces_read;
    struct dr_span text;  /* what is left of a string or an undecoded payload */
    struct dr_span piece; /* elements that are not taken yet */
    struct dr_str buffer;
    struct rdb_reader rdb;
};
/* The kind that TYPE's answer means, or KEYS_DUMP. */
enum keys_kind keys_kind_of(struct dr_span type);
/* Reads type and expiry. Borrows the item and `parts`, which may be NULL. */
DR_MUST enum dr_code keys_value_open(struct keys_value *v, const struct dr_archive_item *item,
                                     const struct dr_parts *parts, struct dr_err *err);
/* Goes to the first element, and sets `kind`. */
DR_MUST enum dr_code keys_value_rewind(struct keys_value *v, struct dr_err *err);
/* Whether an element is left. Ends the life of the elements that were taken. */
DR_MUST enum dr_code keys_value_peek(struct keys_value *v, bool *has_out, struct dr_err *err);
/* Takes the next element, if there is one. */
DR_MUST enum dr_code keys_value_next(struct keys_value *v, struct dr_element *out, bool *has_out,
                                     struct dr_err *err);
void keys_value_fini(struct keys_value *v);
/* Reads a whole string as a number: an integer if it is one. */
bool keys_parse_number(struct dr_span text, struct dr_value *out);

/* ---- keys_json.c ---- */

/* A row's value ends with the element that takes it past this size. */
constexpr size_t KEYS_ROW_BYTES = 1024 * 1024;

void keys_write_bytes(struct dr_str *out, struct dr_span bytes); /* "text" or {"$text": "hex"} */
void keys_write_instant(struct dr_str *out, int64_t ms);         /* null if it is negative */
/* Appends the JSON of one row's elements. `held` keeps bytes of a string for the next row, and is
 * empty before the first. */
DR_MUST enum dr_code keys_write_value(struct keys_value *v, struct dr_str *held, struct dr_str *out,
                                      bool *has_more_out, struct dr_err *err);

/* ---- keys_filter.c ---- */

struct keys_filter;
DR_MUST enum dr_code keys_filter_create(const json_t *json, struct rows_keys *hints,
                                        struct keys_filter **out, struct dr_err *err);
void keys_filter_destroy(struct keys_filter *f); /* accepts NULL */
/* Matches a whole key. It may read the value, which must be rewound afterwards. */
DR_MUST enum dr_code keys_filter_match(struct keys_filter *f, struct dr_span key,
                                       struct keys_value *v, bool *is_match_out,
                                       struct dr_err *err);
