/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a MongoDB query into a neutral filter, where both select the same documents. Pure. */
#include <inttypes.h>
#include <string.h>

#include "base/str.h"
#include "data/mongosh_private.h"
#include "data/value.h"

static const char *first_key(const json_t *j)
{
    const char *key = json_object_iter_key(json_object_iter((json_t *)j));
    return key != nullptr ? key : "";
}

static enum dr_code fail_unsupported(const char *what, struct dr_err *err)
{
    return dr_fail(err, DR_UNSUPPORTED, "filter: %.40s is not a plain comparison", what);
}

/* Values in the neutral filter's own notation. */
static bool is_neutral(const char *key)
{
    static const char *const own[] = {"$blob", "$text", "$tagged", "$real", "$min", "$max"};
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++) {
        if (strcmp(key, own[i]) == 0) {
            return true;
        }
    }
    return key[0] != '$';
}

static enum dr_code convert_value(const json_t *j, json_t **out, struct dr_err *err)
{
    const char *key = first_key(j);
    const char *text = json_string_value(mongosh_unwrap(j, key));
    char uuid[MONGOSH_UUID_DIGITS + 1];
    json_t *tagged = nullptr;
    int64_t n = 0;
    if (mongosh_read_date(j, &n)) {
        tagged = json_sprintf("%02x%016" PRIx64, DR_TAG_DATE, (uint64_t)n ^ UINT64_C(1) << 63);
    } else if (strcmp(key, "$date") == 0) {
        return dr_fail(err, DR_INPUT, "filter: $date takes a date that exists, such as 2024-01-31");
    } else if (strcmp(key, "$oid") == 0 && mongosh_is_object_id(text)) {
        tagged = json_sprintf("%02x%s", DR_TAG_OBJECT_ID, text);
    } else if (strcmp(key, "$uuid") == 0 && mongosh_read_uuid(text, uuid)) {
        tagged = json_sprintf("%02x0000001004%s", DR_TAG_BINARY, uuid); /* 16 bytes, subtype 4 */
    } else if ((strcmp(key, "$numberLong") == 0 || strcmp(key, "$numberInt") == 0) &&
               text != nullptr && dr_parse_i64(text, &n)) {
        *out = json_integer(n);
    } else if (is_neutral(key)) {
        *out = json_deep_copy(j);
    } else {
        return fail_unsupported(key, err);
    }
    if (tagged != nullptr) {
        *out = json_pack("{s:o}", "$tagged", tagged);
    }
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code convert_operand(const json_t *j, json_t **out, struct dr_err *err)
{
    if (!json_is_array(j)) {
        return convert_value(j, out, err);
    }
    *out = json_array();
    for (size_t i = 0; i < json_array_size(j); i++) {
        json_t *value = nullptr;
        DR_TRY(convert_value(json_array_get(j, i), &value, err));
        DR_TRY(dr_json_add(*out, value, err));
    }
    return DR_OK;
}

/* NULL if there is none. $ne has none, because it also selects documents without the field. */
static const char *neutral_operator(const char *name)
{
    static const char *const pairs[][2] = {{"$eq", "eq"}, {"$lt", "lt"},  {"$lte", "le"},
                                           {"$gt", "gt"}, {"$gte", "ge"}, {"$in", "in"}};
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        if (strcmp(name, pairs[i][0]) == 0) {
            return pairs[i][1];
        }
    }
    return name[0] == '$' ? nullptr : name;
}

/* Sets *out also after an error. */
static enum dr_code convert_field(const json_t *j, json_t **out, struct dr_err *err)
{
    if (!json_is_object(j) || neutral_operator(first_key(j)) == nullptr) {
        return convert_value(j, out, err);
    }
    *out = json_object();
    DR_JSON_MEMBERS (key, operand, j) {
        const char *name = neutral_operator(key);
        DR_AUTO(json) json_t *value = nullptr;
        if (name != nullptr && json_object_get(*out, name) != nullptr) {
            return dr_fail(err, DR_INPUT, "filter: the comparison %.40s appears twice", name);
        }
        if (name == nullptr) {
            return fail_unsupported(key, err);
        }
        DR_TRY(convert_operand(operand, &value, err));
        DR_TRY(dr_json_set(*out, name, json_incref(value), err));
    }
    return DR_OK;
}

enum dr_code dr_mongosh_to_neutral(const json_t *query, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *filter = json_object();
    *out = nullptr;
    DR_JSON_MEMBERS (field, condition, query) {
        DR_AUTO(json) json_t *value = nullptr;
        if (field[0] == '$') {
            return fail_unsupported(field, err);
        }
        DR_TRY(convert_field(condition, &value, err));
        DR_TRY(dr_json_set(filter, field, json_incref(value), err));
    }
    *out = json_incref(filter);
    return DR_OK;
}
