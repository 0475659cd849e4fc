/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an edit could delete more. Whatever is not provably the same or narrower is
 * wider, also a key that this file does not know. Pure. */
#include "base/url.h"
#include "care/policy/policy_private.h"
#include "engine/request/age.h"
#include "store/sql_table.h"
#include "store/sql_text/sqltext.h"

/* --- SQL expressions -------------------------------------------------------------------------- */

/* From the first token up to, and without, the token at `end`. */
struct span {
    struct dr_sql_token first;
    const char *end;
};

enum { NESTING_MAX = 32, CONDITIONS_MAX = 64 };

struct conditions {
    struct span at[CONDITIONS_MAX];
    size_t count;
};

static int depth_change(struct dr_sql_token t)
{
    return (t.at[0] == '(' || t.at[0] == '[') - (t.at[0] == ')' || t.at[0] == ']');
}

/* Whether the span is one pair of parentheses; *inner is what they enclose. */
static bool is_enclosed(struct span s, struct span *inner)
{
    int depth = 0;
    struct dr_sql_token t = s.first;
    while (t.at < s.end && (depth += depth_change(t)) > 0) {
        t = dr_sql_token_after(t);
    }
    *inner = (struct span){dr_sql_token_after(s.first), t.at};
    return s.first.at[0] == '(' && t.at < s.end && dr_sql_token_after(t).at == s.end;
}

/* Whether each AND outside of parentheses joins two conditions of the whole. In MySQL, || is OR. */
static bool is_conjunction(struct span s)
{
    int depth = 0;
    for (struct dr_sql_token t = s.first; t.at < s.end; t = dr_sql_token_after(t)) {
        depth += depth_change(t);
        if (depth == 0 && (t.at[0] == '|' ||
                           dr_sql_token_is(t, "or xor between case select with values table"))) {
            return false;
        }
    }
    return true;
}

/* False if there are too many. */
static bool split_conditions(struct span s, int nesting, struct conditions *out)
{
    struct span inner;
    int depth = 0;
    const bool may_split = nesting < NESTING_MAX && is_conjunction(s);
    if (may_split && is_enclosed(s, &inner)) {
        return split_conditions(inner, nesting + 1, out);
    }
    for (struct dr_sql_token t = s.first; may_split && t.at < s.end; t = dr_sql_token_after(t)) {
        depth += depth_change(t);
        if (depth == 0 && dr_sql_token_is(t, "and")) {
            return split_conditions((struct span){s.first, t.at}, nesting + 1, out) &&
                   split_conditions((struct span){dr_sql_token_after(t), s.end}, nesting + 1, out);
        }
    }
    if (out->count == CONDITIONS_MAX) {
        return false;
    }
    out->at[out->count++] = s;
    return true;
}

static bool is_same_condition(struct span a, struct span b)
{
    struct dr_sql_token x = a.first;
    struct dr_sql_token y = b.first;
    while (x.at < a.end && y.at < b.end && x.len == y.len && memcmp(x.at, y.at, x.len) == 0) {
        x = dr_sql_token_after(x);
        y = dr_sql_token_after(y);
    }
    return x.at >= a.end && y.at >= b.end;
}

static bool split_where(const json_t *value, struct conditions *out)
{
    const char *text = json_string_value(value);
    out->count = 0;
    return text != NULL &&
           split_conditions((struct span){dr_sql_token_after((struct dr_sql_token){text, 0}),
                                          text + strlen(text)},
                            0, out);
}

/* --- rules: whether `after` is narrower. One of the two may be NULL. -------------------------- */

static bool keeps_conditions(const json_t *before, const json_t *after)
{
    struct conditions old;
    struct conditions now;
    bool is_kept = before == NULL || (split_where(before, &old) && split_where(after, &now));
    for (size_t i = 0; before != NULL && is_kept && i < old.count; i++) {
        is_kept = false;
        for (size_t k = 0; !is_kept && k < now.count; k++) {
            is_kept = is_same_condition(old.at[i], now.at[k]);
        }
    }
    return is_kept;
}

/* The order of keys matters in a MongoDB query. */
static bool is_same(const json_t *a, const json_t *b, bool keeps_order)
{
    if (a == NULL || b == NULL || json_equal(a, b) == 0) {
        return a == b;
    }
    if (!keeps_order || !(json_is_object(a) || json_is_array(a))) {
        return true;
    }
    char *first = dr_json_text_in_order(a);
    char *second = dr_json_text_in_order(b);
    const bool is = first != NULL && second != NULL && strcmp(first, second) == 0;
    dr_free(first);
    dr_free(second);
    return is;
}

static bool keeps_members(const json_t *before, const json_t *after)
{
    const char *key;
    json_t *value;
    json_object_foreach((json_t *)before, key, value)
    {
        if (!is_same(value, json_object_get(after, key), true)) {
            return false;
        }
    }
    return before == NULL || (json_is_object(before) && json_is_object(after));
}

static bool has_fewer_members(const json_t *before, const json_t *after)
{
    return after != NULL && keeps_members(after, before);
}

static bool is_subset(const json_t *part, const json_t *whole)
{
    bool is_found = json_is_array(part) && json_is_array(whole);
    for (size_t i = 0; is_found && i < json_array_size(part); i++) {
        is_found = false;
        for (size_t k = 0; !is_found && k < json_array_size(whole); k++) {
            is_found = json_equal(json_array_get(part, i), json_array_get(whole, k)) != 0;
        }
    }
    return is_found;
}

static bool lists_fewer(const json_t *before, const json_t *after)
{
    return json_array_size(after) > 0 && is_subset(after, before);
}

static bool lists_more(const json_t *before, const json_t *after)
{
    return before == NULL || is_subset(before, after);
}

static bool is_off(DR_UNUSED const json_t *before, const json_t *after)
{
    return after == NULL || json_is_false(after);
}

static bool was_off(const json_t *before, DR_UNUSED const json_t *after)
{
    return before == NULL || json_is_false(before);
}

static bool is_longer(const json_t *before, const json_t *after)
{
    uint64_t old_ms = 0;
    uint64_t new_ms = 0;
    return before == NULL ||
           (json_is_string(before) && json_is_string(after) &&
            dr_parse_duration_ms(json_string_value(before), &old_ms) &&
            dr_parse_duration_ms(json_string_value(after), &new_ms) && new_ms >= old_ms);
}

static bool is_same_place(const json_t *before, const json_t *after)
{
    return json_is_string(before) && json_is_string(after) &&
           dr_url_is_same_place(json_string_value(before), json_string_value(after));
}

static bool is_harmless(DR_UNUSED const json_t *before, DR_UNUSED const json_t *after)
{
    return true;
}

static const struct {
    const char *keys;
    bool (*is_narrower)(const json_t *before, const json_t *after);
} rules[] = {
    {"tuning note run_time max_items drift archive_days analyze allow_scan temp_index "
     "stop_balancer replicas strategy partition_keys chunk_sizes",
     is_harmless},
    {"store dest", is_same_place},
    {"where", keeps_conditions},
    {"filter", keeps_members},
    {"mask", has_fewer_members},
    {"collections match keys prefixes types services", lists_fewer},
    {"except keep", lists_more},
    {"idle expire", is_longer},
    {"irreversible whole_collection all_keys allow_triggers allow_misfits drop_when_empty "
     "drop_partitions",
     is_off},
    {"no_ttl skip_referenced", was_off},
};

static bool is_key_wider(const char *key, const json_t *before, const json_t *after)
{
    const json_t *old = json_object_get(before, key);
    const json_t *now = json_object_get(after, key);
    if (is_same(old, now, strcmp(key, "filter") == 0)) {
        return false;
    }
    if (dr_age_is_key(key)) {
        return dr_age_can_select_more(before, after);
    }
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        if (dr_sql_is_listed(key, rules[i].keys)) {
            return !rules[i].is_narrower(old, now);
        }
    }
    return true;
}

static const char *find_wider_key(json_t *keys, const json_t *before, const json_t *after)
{
    const char *key;
    json_t *value;
    json_object_foreach(keys, key, value)
    {
        if (is_key_wider(key, before, after)) {
            return key;
        }
    }
    return NULL;
}

bool dr_policy_is_wider(const char *before, const char *after, char key_out[DR_NAME_BYTES])
{
    if (before[0] == '\0' || after[0] == '\0' || strcmp(before, after) == 0) {
        return false; /* a job that is not known cannot run */
    }
    json_t *old = dr_policy_parse_stored(before);
    json_t *now = dr_policy_parse_stored(after);
    const char *key = old == NULL || now == NULL ? "policy" : find_wider_key(now, old, now);
    key = key != NULL ? key : find_wider_key(old, old, now);
    dr_copy_text(key_out, DR_NAME_BYTES, key != NULL ? key : "");
    json_decref(old);
    json_decref(now);
    return key != NULL;
}

bool dr_policy_has_same_target(const json_t *a, const json_t *b)
{
    static const char *const keys[] = {"table", "collection", "collections"};
    bool is = is_same_place(json_object_get(a, "store"), json_object_get(b, "store"));
    for (size_t i = 0; is && i < sizeof keys / sizeof keys[0]; i++) {
        is = is_same(json_object_get(a, keys[i]), json_object_get(b, keys[i]), false);
    }
    return is;
}
