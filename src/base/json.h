/* SPDX-License-Identifier: Apache-2.0 */
/* JSON on top of jansson: a strict parser that reports line and column, and a reader that reports
 * the path of an invalid field and rejects unknown keys. */
#pragma once

#include <jansson.h>
#include <stdint.h>

#include "base/date.h"
#include "base/err.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"

constexpr int DR_JSON_KEYS_MAX = 80;
constexpr int DR_JSON_BYTES_MAX = 4 * 1024 * 1024;
constexpr int DR_JSON_DEPTH_MAX = 32;

/* Parses text. DR_INPUT with "name:line:column: what" on a syntax error or a duplicate key. Release
 * with json_decref. */
DR_MUST enum dr_code dr_json_parse(const char *name, const char *text, size_t bytes, json_t **out,
                                   struct dr_err *err);
/* The same for texts that may be larger than DR_JSON_BYTES_MAX. */
DR_MUST enum dr_code dr_json_parse_upto(const char *name, const char *text, size_t bytes,
                                        size_t bytes_max, json_t **out, struct dr_err *err);
/* The same for a text that a person may have saved with a byte-order mark or as UTF-16. */
DR_MUST enum dr_code dr_json_parse_saved(const char *name, const char *data, size_t bytes,
                                         size_t bytes_max, json_t **out, struct dr_err *err);
/* For a text that drover has stored: its value, or NULL if it is not JSON. */
json_t *dr_json_parse_stored(const char *text, size_t bytes);
/* Reads a file as base/text.h does; "-" is standard input. */
DR_MUST enum dr_code dr_json_load(const char *path, json_t **out, struct dr_err *err);
/* Compact text with sorted keys (stable); caller frees with dr_free. NULL if `j` is, or
 * if it holds text that is not UTF-8. */
char *dr_json_text(const json_t *j);
/* The same with the keys in their original order, which matters inside an adapter's documents. */
char *dr_json_text_in_order(const json_t *j);
/* The FNV-1a hash of dr_json_text, without holding that text. False where it would be NULL. */
bool dr_json_hash(const json_t *j, uint64_t *hash_out);

/* Appends dr_json_text_in_order. `j` must not be NULL, and its strings must be valid UTF-8. */
void dr_json_append(struct dr_str *out, const json_t *j);

/* Getters for an object that drover wrote or has checked. They return NULL, 0 or false if `object`
 * is NULL, or if the member is missing or has another type. Results are borrowed. */
const char *dr_json_get_text(const json_t *object, const char *key);
const char *dr_json_get_string(const json_t *object, const char *key); /* "" instead of NULL */
const char *dr_json_get_text_or(const json_t *object, const char *key, const char *otherwise);
json_int_t dr_json_get_integer(const json_t *object, const char *key);
uint64_t dr_json_get_count(const json_t *object, const char *key);
bool dr_json_get_flag(const json_t *object, const char *key);
size_t dr_json_get_length(const json_t *object, const char *key);   /* of an array */
json_t *dr_json_get_present(const json_t *object, const char *key); /* NULL also for JSON's null */
bool dr_json_has_text(const json_t *object, const char *key, const char *text);
/* A new reference to the member, or JSON's null. */
json_t *dr_json_share(const json_t *object, const char *key);
/* Whether an array has this string. */
bool dr_json_lists(const json_t *list, const char *text);

/* Loops that declare their variables, which are borrowed. The last argument is evaluated in every
 * round, and is empty if it is NULL or of another type. The current member must not be deleted. */
/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define DR_JSON_EACH(item, list)                                                                   \
    for (size_t item##_at = 0; item##_at != SIZE_MAX; item##_at = SIZE_MAX)                        \
        for (json_t * item; (item = json_array_get(list, item##_at)) != nullptr; item##_at++)
#define DR_JSON_MEMBERS(key, value, object)                                                        \
    for (const char *key = json_object_iter_key(json_object_iter((json_t *)(object)));             \
         key != nullptr; key = nullptr)                                                            \
        for (json_t * value;                                                                       \
             key != nullptr &&                                                                     \
             (value = json_object_iter_value(json_object_key_to_iter(key))) != nullptr;            \
             key = json_object_iter_key(                                                           \
                 json_object_iter_next((json_t *)(object), json_object_key_to_iter(key))))
/* NOLINTEND(bugprone-macro-parentheses) */

/* These take the reference of `value`, and fail if it is NULL. */
DR_MUST enum dr_code dr_json_set(json_t *object, const char *key, json_t *value,
                                 struct dr_err *err);
DR_MUST enum dr_code dr_json_add(json_t *list, json_t *value, struct dr_err *err);
/* Adds to a member that is an integer. */
void dr_json_increase(const json_t *object, const char *key, json_int_t amount);
/* The time as dr_wall_text writes it, or JSON's null for 0. */
json_t *dr_json_time(int64_t wall_ms);

/* Reads one object. Each getter records its key as known, and dr_jr_finish rejects the others. The
 * first error stays in `err` and later getters do nothing, so callers check once. */
struct dr_jr {
    const json_t *object;
    const char *path; /* "job" or "job.windows": borrowed, shown in messages */
    struct dr_err *err;
    enum dr_code rc;
    const char *known[DR_JSON_KEYS_MAX];
    unsigned known_count;
};
/* `j` must be an object, else DR_INPUT. */
void dr_jr_init(struct dr_jr *r, const json_t *j, const char *path, struct dr_err *err);
/* Each returns true if the key is present and valid, and otherwise leaves its output alone. With
 * `is_required`, a missing key is an error. Strings are borrowed from the object. */
bool dr_jr_string(struct dr_jr *r, const char *key, bool is_required, const char **out);
bool dr_jr_u64(struct dr_jr *r, const char *key, bool is_required, uint64_t min, uint64_t max,
               uint64_t *out);
bool dr_jr_i64(struct dr_jr *r, const char *key, bool is_required, int64_t min, int64_t max,
               int64_t *out);
bool dr_jr_real(struct dr_jr *r, const char *key, bool is_required, double min, double max,
                double *out);
bool dr_jr_bool(struct dr_jr *r, const char *key, bool is_required, bool *out);
bool dr_jr_object(struct dr_jr *r, const char *key, bool is_required, const json_t **out);
bool dr_jr_array(struct dr_jr *r, const char *key, bool is_required, size_t items_max,
                 const json_t **out);
bool dr_jr_any(struct dr_jr *r, const char *key, bool is_required, const json_t **out);
/* A duration: a string as dr_parse_duration_ms takes it, or a number of seconds. */
bool dr_jr_duration(struct dr_jr *r, const char *key, bool is_required, uint64_t *ms_out);
/* Like dr_jr_u64, and also a string with a unit: "10k" as a count, "4MB" as a size. */
bool dr_jr_count(struct dr_jr *r, const char *key, bool is_required, uint64_t min, uint64_t max,
                 uint64_t *out);
bool dr_jr_size(struct dr_jr *r, const char *key, bool is_required, uint64_t min, uint64_t max,
                uint64_t *bytes_out);
/* A time span as a whole number of `unit_ms`, which is also the unit of `min`, `max` and of a bare
 * number. With DR_DAY_MS, 14, "14d" and "2w" all give 14, and "36h" is refused. */
bool dr_jr_span(struct dr_jr *r, const char *key, bool is_required, uint64_t unit_ms, uint64_t min,
                uint64_t max, uint64_t *units_out);
/* A string or a whole number as dr_parse_date reads it, so 20190101 is a day either way. */
bool dr_jr_date(struct dr_jr *r, const char *key, bool is_required, struct dr_date *out);
/* For a renamed key: returns `old` if the object has only that, otherwise `key`. Having both is an
 * error. */
const char *dr_jr_spelling(struct dr_jr *r, const char *key, const char *old);
bool dr_jr_is_known(const struct dr_jr *r, const char *key); /* it was asked for */
/* Rejects unknown keys, suggesting the nearest known one. Returns the first error's code. */
DR_MUST enum dr_code dr_jr_finish(struct dr_jr *r);

DR_DEFINE_AUTO(json, json_t *, json_decref)
