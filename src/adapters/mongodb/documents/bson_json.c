/* SPDX-License-Identifier: Apache-2.0 */
/* Converts extended JSON that may contain queries to BSON. Pure.
 *
 * libbson takes the query operators $type and $regex for its old notations of binary data and
 * regular expressions, and so rejects {"$type": "date"}. Objects with these operators are put
 * together here, and everything else is left to libbson. */
#include <string.h>

#include "adapters/mongodb/documents/documents.h"

/* In a user's filter, an object with only $regex and $options is a value, as $in needs it. */
static bool is_operator(const json_t *j, const char *name, bool is_filter)
{
    const json_t *regex = json_object_get(j, "$regex");
    bool is_value = is_filter && json_is_string(regex) && strcmp(name, "$elemMatch") != 0 &&
                    json_object_size(j) == (json_object_get(j, "$options") != nullptr ? 2U : 1U);
    return (regex != nullptr && !is_value) ||
           (json_object_get(j, "$type") != nullptr && json_object_get(j, "$binary") == nullptr);
}

static bool has_operator(const json_t *j, const char *name, bool is_filter)
{
    bool is_found = is_operator(j, name, is_filter);
    DR_JSON_MEMBERS (key, member, j) {
        is_found = is_found || has_operator(member, key, is_filter);
    }
    for (size_t i = 0; !is_found && i < json_array_size(j); i++) {
        is_found = has_operator(json_array_get(j, i), "", is_filter);
    }
    return is_found;
}

static enum dr_code parse(const char *text, bson_t **out, struct dr_err *err)
{
    bson_error_t e;
    *out = bson_new_from_json((const uint8_t *)text, -1, &e);
    return *out == nullptr ? dr_fail(err, DR_INPUT, "not valid extended JSON: %.300s", e.message)
                           : DR_OK;
}

enum dr_code mongodb_append_json(bson_t *to, const char *name, const json_t *j, struct dr_err *err)
{
    DR_AUTO(bson) bson_t *doc = nullptr;
    bson_iter_t it;
    DR_AUTO(json) json_t *wrapped = json_pack("{s:O}", "value", j);
    DR_AUTO(free) char *text = wrapped == nullptr ? nullptr : dr_json_text_in_order(wrapped);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(parse(text, &doc, err));
    if (!(bson_iter_init_find(&it, doc, "value") && bson_append_iter(to, name, -1, &it))) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

static enum dr_code append_members(bson_t *to, const json_t *j, bool is_filter, struct dr_err *err);

static enum dr_code append_value(bson_t *to, const char *name, const json_t *j, bool is_filter,
                                 struct dr_err *err)
{
    if (!has_operator(j, name, is_filter)) {
        return mongodb_append_json(to, name, j, err);
    }
    DR_AUTO(document) bson_t members = BSON_INITIALIZER;
    DR_TRY(append_members(&members, j, is_filter, err));
    if (!(json_is_array(j) ? bson_append_array(to, name, -1, &members)
                           : bson_append_document(to, name, -1, &members))) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

static enum dr_code append_members(bson_t *to, const json_t *j, bool is_filter, struct dr_err *err)
{
    const char *key = nullptr;
    json_t *member = nullptr;
    json_object_foreach((json_t *)j, key, member)
    {
        DR_TRY(append_value(to, key, member, is_filter, err));
    }
    for (uint32_t i = 0; i < json_array_size(j); i++) {
        char digits[16];
        (void)bson_uint32_to_string(i, &key, digits, sizeof digits);
        DR_TRY(append_value(to, key, json_array_get(j, i), is_filter, err));
    }
    return DR_OK;
}

static enum dr_code convert(const json_t *j, bool is_filter, bson_t **out, struct dr_err *err)
{
    *out = bson_new();
    enum dr_code rc = append_members(*out, j, is_filter, err);
    if (rc != DR_OK) {
        bson_destroy(*out);
        *out = nullptr;
        dr_wrap(err, "%s", is_filter ? "filter" : "mongodb: a command");
    }
    return rc;
}

enum dr_code mongodb_filter_from_json(const json_t *filter, bson_t **out, struct dr_err *err)
{
    return convert(filter, true, out, err);
}

enum dr_code mongodb_command_from_text(const char *text, bson_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *j = json_loads(text, JSON_ALLOW_NUL, nullptr);
    return json_is_object(j) ? convert(j, false, out, err) : parse(text, out, err);
}
