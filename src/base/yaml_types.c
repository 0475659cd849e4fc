/* SPDX-License-Identifier: Apache-2.0 */
/* Decides the type of unquoted YAML values: as JSON would, unless a schema wants another type at
 * that key. No state; any thread. */
#include <math.h>
#include <string.h>
#include <strings.h>

#include "base/str.h"
#include "base/words.h"
#include "base/yaml_private.h"

constexpr int RULES_MAX = 128;
constexpr size_t NUMBER_BYTES = 64;

static bool is_one_of(const char *text, const char *lower, const char *title, const char *upper)
{
    return strcmp(text, lower) == 0 || strcmp(text, title) == 0 || strcmp(text, upper) == 0;
}

/* A number as JSON spells it, or a fraction such as .5. NULL for any other text, and for a number
 * too large to hold. */
static json_t *parse_number(const char *text)
{
    char padded[NUMBER_BYTES];
    const int sign_bytes = text[0] == '-';
    if (text[sign_bytes] == '.' && strlen(text) + 1 < sizeof padded) {
        (void)snprintf(padded, sizeof padded, "%.*s0%s", sign_bytes, text, text + sign_bytes);
        text = padded;
    }
    const bool is_digit = text[sign_bytes] >= '0' && text[sign_bytes] <= '9';
    return is_digit && text[strspn(text, "0123456789+-.eE")] == '\0'
               ? json_loads(text, JSON_DECODE_ANY, nullptr)
               : nullptr;
}

json_t *dr_yaml_plain_value(const char *text)
{
    if (text[0] == '\0' || strcmp(text, "~") == 0 || is_one_of(text, "null", "Null", "NULL")) {
        return json_null();
    }
    if (is_one_of(text, "true", "True", "TRUE") || is_one_of(text, "false", "False", "FALSE")) {
        return json_boolean(text[0] == 't' || text[0] == 'T');
    }
    json_t *number = parse_number(text);
    return number != nullptr ? number : json_string(text);
}

/* The parts of a schema that may describe one value. */
struct rules {
    const json_t *schema; /* the whole, for $ref */
    const json_t *value;
    const json_t *rule[RULES_MAX];
    size_t count;
};

/* Understands only conditions of the form {"properties": {KEY: {"const": VALUE}}}. */
static bool is_satisfied(const json_t *condition, const json_t *value)
{
    DR_JSON_MEMBERS (key, wanted, json_object_get(condition, "properties")) {
        if (!json_equal(json_object_get(value, key), json_object_get(wanted, "const"))) {
            return false;
        }
    }
    return true;
}

static void add_rule(struct rules *rules, const json_t *rule)
{
    static const char *const lists[] = {"allOf", "anyOf"};
    if (!json_is_object(rule) || rules->count == RULES_MAX) {
        return;
    }
    rules->rule[rules->count++] = rule;
    const char *reference = dr_json_get_text(rule, "$ref");
    if (reference != nullptr && strrchr(reference, '/') != nullptr) {
        add_rule(rules, json_object_get(json_object_get(rules->schema, "definitions"),
                                        strrchr(reference, '/') + 1));
    }
    if (is_satisfied(json_object_get(rule, "if"), rules->value)) {
        add_rule(rules, json_object_get(rule, "then"));
    }
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        const json_t *list = json_object_get(rule, lists[i]);
        for (size_t j = 0; j < json_array_size(list); j++) {
            add_rule(rules, json_array_get(list, j));
        }
    }
}

/* `key` NULL: an item of a list. */
static void rules_of_member(const struct rules *parent, const char *key, const json_t *value,
                            struct rules *out)
{
    out->value = value;
    out->schema = parent->schema;
    out->count = 0;
    for (size_t i = 0; i < parent->count; i++) {
        const json_t *rule = parent->rule[i];
        const json_t *own = key == nullptr
                                ? json_object_get(rule, "items")
                                : json_object_get(json_object_get(rule, "properties"), key);
        add_rule(out, own != nullptr || key == nullptr
                          ? own
                          : json_object_get(rule, "additionalProperties"));
    }
}

static bool is_named(const json_t *name, const char *type)
{
    return json_is_string(name) && strcmp(json_string_value(name), type) == 0;
}

static bool allows(const struct rules *rules, const char *type)
{
    for (size_t i = 0; i < rules->count; i++) {
        const json_t *types = json_object_get(rules->rule[i], "type");
        for (size_t j = 0; j < json_array_size(types); j++) {
            if (is_named(json_array_get(types, j), type)) {
                return true;
            }
        }
        if (is_named(types, type)) {
            return true;
        }
    }
    return false;
}

static bool fits(const struct rules *rules, const json_t *value)
{
    return json_is_string(value) ? allows(rules, "string")
           : json_is_boolean(value)
               ? allows(rules, "boolean")
               : allows(rules, "number") || (json_is_integer(value) && allows(rules, "integer"));
}

/* Whether a count is wanted and `value` is one, such as 1e6. */
static bool is_count_with_exponent(const struct rules *rules, const json_t *value, const char *text)
{
    const double number = json_real_value(value);
    bool is_count = false;
    for (size_t i = 0; i < rules->count; i++) {
        is_count = is_count || json_object_get(rules->rule[i], "minimum") != nullptr;
    }
    return is_count && strpbrk(text, "eE") != nullptr && number >= 1 && number < 1e15 &&
           floor(number) == number;
}

/* A new reference to `value` or to its replacement. NULL if a text is not UTF-8. */
static json_t *retyped(const struct rules *rules, json_t *value, const char *text)
{
    int64_t whole = 0;
    if (json_is_null(value) || fits(rules, value)) {
        return json_incref(value);
    }
    if (is_count_with_exponent(rules, value, text)) {
        return json_integer((json_int_t)json_real_value(value));
    }
    if (allows(rules, "string")) {
        return json_string(text);
    }
    const bool is_yes = strcasecmp(text, "yes") == 0 || strcasecmp(text, "on") == 0;
    if (allows(rules, "boolean") &&
        (is_yes || strcasecmp(text, "no") == 0 || strcasecmp(text, "off") == 0)) {
        return json_boolean(is_yes);
    }
    if ((allows(rules, "integer") || allows(rules, "number")) && dr_parse_i64(text, &whole)) {
        return json_integer(whole); /* 010 is ten */
    }
    return json_incref(value);
}

static enum dr_code apply(struct dr_yaml *d, json_t *node, const json_t *positions,
                          const struct rules *rules, struct dr_err *err);

/* `key` NULL: the item `index` of a list. */
static enum dr_code apply_to_member(struct dr_yaml *d, json_t *node, const char *key, size_t index,
                                    const json_t *positions, const struct rules *parent,
                                    struct dr_err *err)
{
    struct rules rules;
    json_t *value = key != nullptr ? json_object_get(node, key) : json_array_get(node, index);
    const json_t *inside = position_inside(key != nullptr ? json_object_get(positions, key)
                                                          : json_array_get(positions, index));
    rules_of_member(parent, key, value, &rules);
    if (key != nullptr && json_is_null(value) && allows(&rules, "string") &&
        dr_is_listed(key, "note description")) { /* any other empty key may be a mistake */
        (void)json_object_del(node, key);
        return DR_OK;
    }
    if (json_is_string(value) && allows(&rules, "integer") && !allows(&rules, "boolean")) {
        inside = value; /* templates put numbers in quotes */
    }
    if (!json_is_string(inside)) {
        return apply(d, value, inside, &rules, err);
    }
    /* In a filter, a forgotten value would select every item that lacks the field. */
    if (json_string_length(inside) == 0 && rules.count == 0) {
        return dr_yaml_fail(d, node, key, err, "a value is missing; write null if you mean it");
    }
    json_t *typed = retyped(&rules, value, json_string_value(inside));
    return (key != nullptr ? json_object_set_new(node, key, typed)
                           : json_array_set_new(node, index, typed)) != 0
               ? dr_fail_text(err)
               : DR_OK;
}

static enum dr_code apply(struct dr_yaml *d, json_t *node, const json_t *positions,
                          const struct rules *rules, struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(node); i++) {
        DR_TRY(apply_to_member(d, node, nullptr, i, positions, rules, err));
    }
    for (void *at = json_object_iter(node), *next = nullptr; at != nullptr; at = next) {
        next = json_object_iter_next(node, at);
        DR_TRY(apply_to_member(d, node, json_object_iter_key(at), 0, positions, rules, err));
    }
    return DR_OK;
}

enum dr_code dr_yaml_apply_types(struct dr_yaml *d, const json_t *schema, struct dr_err *err)
{
    struct rules rules = {.schema = schema, .value = d->root};
    add_rule(&rules, schema);
    return !dr_yaml_is_json(d) ? apply(d, d->root, position_inside(d->position), &rules, err)
                               : DR_OK;
}
