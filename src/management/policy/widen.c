/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a job with the approved one, as far as their texts tell, and joins their selections.
 * Whatever is not provably the same or narrower is wider, also an edit of a key without a
 * `safe_edit` (engine/option.h).
 * Pure. */
#include "base/json_build.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/key.h"
#include "engine/request/age.h"
#include "engine/request/parse.h"
#include "engine/request/tier.h"
#include "management/policy/policy_private.h"
#include "sql/table/table.h"
#include "sql/text/sqlscan.h"
#include "sql/text/traits.h"

/* --- SQL expressions -------------------------------------------------------------------------- */

/* If the store has no known dialect, as with a sharded table, a proof must hold in all of them. */
static bool may_speak(const json_t *job, enum dr_dialect dialect)
{
    const struct dr_sql_traits *sql = dr_sql_traits_of(dr_json_get_text(job, "store"));
    return sql == nullptr || sql->dialect == dialect;
}

/* On MariaDB, the rest of the expression decides whether "a" is a name or a text. */
static bool depends_on_context(const json_t *job)
{
    struct dr_sql_token t = {dr_json_get_text(job, "where"), 0};
    if (t.at == nullptr || !may_speak(job, DR_SQL_MARIADB)) {
        return false;
    }
    while ((t = dr_sql_scan_after(DR_SQL_MARIADB, t)).len > 0 && t.at[0] != '"') {
    }
    return t.len > 0;
}

/* Whether `now` is `old` but for comments and blanks, perhaps followed by AND and more. What a
 * backslash or an executable comment means depends on the server. In MySQL, || is OR. */
static bool begins_with(enum dr_dialect dialect, const char *old, const char *now)
{
    struct dr_sql_token x = {old, 0};
    struct dr_sql_token y = {now, 0};
    for (const char *const *s = (const char *[]){"\\", "/*!", "/*M!", nullptr}; *s != nullptr;
         s++) {
        if (strstr(old, *s) != nullptr || strstr(now, *s) != nullptr) {
            return false;
        }
    }
    const bool is_open =
        dr_sql_token_is(dr_sql_scan_after(dialect, x), "select with values table") ||
        dr_sql_scan_find(dialect, old, "xor") != nullptr;
    do {
        x = dr_sql_scan_after(dialect, x);
        y = dr_sql_scan_after(dialect, y);
    } while (x.len > 0 && x.len == y.len && memcmp(x.at, y.at, x.len) == 0);
    return x.len == 0 && (y.len == 0 || (!is_open && dr_sql_token_is(y, "and") &&
                                         dr_sql_scan_find(dialect, y.at, "or xor |") == nullptr));
}

/* Without the semicolons at its end. Where dialects disagree, it cuts the least. */
static int expression_bytes(const json_t *job, const char *text)
{
    size_t most = 0;
    for (enum dr_dialect d = 0; (int)d < DR_SQL_DIALECTS; d++) {
        const char *end = nullptr;
        for (struct dr_sql_token t = {text, 0}; (t = dr_sql_scan_after(d, t)).len > 0;) {
            end = t.at[0] != ';' ? nullptr : end != nullptr ? end : t.at;
        }
        const size_t bytes = end != nullptr ? (size_t)(end - text) : strlen(text);
        most = may_speak(job, d) && bytes > most ? bytes : most;
    }
    return (int)most;
}

/* --- rules: whether `after` is narrower. One of the two may be NULL. -------------------------- */

/* The order of keys matters in a MongoDB query. */
static bool is_same(const json_t *a, const json_t *b, bool keeps_order)
{
    if (a == nullptr || b == nullptr || json_equal(a, b) == 0) {
        return a == b;
    }
    if (!keeps_order || !(json_is_object(a) || json_is_array(a))) {
        return true;
    }
    DR_AUTO(free) char *first = dr_json_text_in_order(a);
    DR_AUTO(free) char *second = dr_json_text_in_order(b);
    return first != nullptr && second != nullptr && strcmp(first, second) == 0;
}

static bool keeps_members(const json_t *before, const json_t *after)
{
    DR_JSON_MEMBERS (key, value, before) {
        if (!is_same(value, json_object_get(after, key), true)) {
            return false;
        }
    }
    return before == nullptr || (json_is_object(before) && json_is_object(after));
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

static bool is_longer(const json_t *before, const json_t *after)
{
    uint64_t old_ms = 0;
    uint64_t new_ms = 0;
    return before == nullptr ||
           (json_is_string(before) && json_is_string(after) &&
            dr_parse_duration_ms(json_string_value(before), &old_ms) &&
            dr_parse_duration_ms(json_string_value(after), &new_ms) && new_ms >= old_ms);
}

static bool is_same_location(const json_t *before, const json_t *after)
{
    return json_is_string(before) && json_is_string(after) &&
           dr_url_is_same_location(json_string_value(before), json_string_value(after));
}

static bool is_safe(enum dr_edit edit, const json_t *before, const json_t *after)
{
    switch (edit) {
    case DR_EDIT_NONE:
        break;
    case DR_EDIT_ANY:
        return true;
    case DR_EDIT_SAME_DATABASE:
        return is_same_location(before, after);
    case DR_EDIT_MORE_MEMBERS:
        return keeps_members(before, after);
    case DR_EDIT_FEWER_MEMBERS:
        return after != nullptr && keeps_members(after, before);
    case DR_EDIT_MORE_ITEMS:
        return before == nullptr || is_subset(before, after);
    case DR_EDIT_FEWER_ITEMS:
        return json_array_size(after) > 0 && is_subset(after, before);
    case DR_EDIT_LONGER:
        return is_longer(before, after);
    case DR_EDIT_TURN_ON:
        return before == nullptr || json_is_false(before);
    case DR_EDIT_TURN_OFF:
        return after == nullptr || json_is_false(after);
    }
    return false;
}

/* Where read_safeguards looks. find_weaker_key judges their edits. */
static const char safeguard_keys[] =
    "tuning max_items drift archive_days approve_factor approve_above";

static bool is_key_wider(const char *key, const json_t *before, const json_t *after)
{
    const json_t *old = json_object_get(before, key);
    const json_t *now = json_object_get(after, key);
    if (is_same(old, now, dr_is_listed(key, "filter set"))) {
        return false;
    }
    if (dr_age_is_key(key)) {
        return dr_age_can_select_more(before, after);
    }
    if (strcmp(key, "where") == 0 && old != nullptr) {
        bool is_wider = !json_is_string(old) || !json_is_string(now) || depends_on_context(before);
        for (enum dr_dialect d = 0; !is_wider && (int)d < DR_SQL_DIALECTS; d++) {
            is_wider = may_speak(before, d) &&
                       !begins_with(d, json_string_value(old), json_string_value(now));
        }
        return is_wider;
    }
    return !dr_is_listed(key, safeguard_keys) && !is_safe(dr_kind_key_safe_edit(key), old, now);
}

/* --- safeguards ------------------------------------------------------------------------------- */

struct safeguards {
    uint64_t max_items, archive_days, approve_above;
    double approve_factor, drift;
};

static struct safeguards read_safeguards(const json_t *job)
{
    const bool has_tier = json_object_get(job, "tier_to") != nullptr;
    struct safeguards s = {.archive_days =
                               has_tier ? DR_ARCHIVE_DAYS_WITH_TIER : DR_ARCHIVE_DAYS_DEFAULT,
                           .approve_above = POLICY_ABOVE_DEFAULT,
                           .approve_factor = POLICY_FACTOR_DEFAULT,
                           .drift = DR_DRIFT_DEFAULT};
    const json_t *tuning = json_object_get(job, "tuning");
    uint64_t tuned = 0;
    struct dr_jr jr;
    dr_jr_init(&jr, job, "policy", nullptr);
    (void)dr_jr_count(&jr, "max_items", false, 0, INT64_MAX, &s.max_items);
    (void)dr_jr_span(&jr, "archive_days", false, DR_DAY_MS, 1, INT32_MAX, &s.archive_days);
    (void)dr_jr_count(&jr, "approve_above", false, 0, INT64_MAX, &s.approve_above);
    (void)dr_jr_real(&jr, "approve_factor", false, 0, INT32_MAX, &s.approve_factor);
    (void)dr_jr_real(&jr, "drift", false, 0, INT32_MAX, &s.drift);
    dr_jr_init(&jr, tuning, "tuning", nullptr);
    (void)dr_jr_count(&jr, "max_items", false, 0, INT64_MAX, &tuned);
    s.max_items = s.max_items == 0 || (tuned != 0 && tuned < s.max_items) ? tuned : s.max_items;
    s.archive_days = dr_json_get_flag(job, "irreversible") ? 0 : s.archive_days;
    return s;
}

/* For a limit that 0 turns off. */
static bool is_raised(double before, double after)
{
    return before > 0 && (after <= 0 || after > before);
}

static const char *find_weaker_key(const json_t *before, const json_t *after)
{
    const struct safeguards old = read_safeguards(before);
    const struct safeguards now = read_safeguards(after);
    return now.archive_days == 0 && old.archive_days > 0                     ? "irreversible"
           : now.archive_days < old.archive_days                             ? "archive_days"
           : is_raised((double)old.max_items, (double)now.max_items)         ? "max_items"
           : is_raised(old.approve_factor, now.approve_factor)               ? "approve_factor"
           : old.approve_factor > 0 && now.approve_above > old.approve_above ? "approve_above"
           : now.drift > old.drift                                           ? "drift"
                                                                             : nullptr;
}

/* --- edits ------------------------------------------------------------------------------------ */

/* The approved age can stand in for the new one only if it selects a part of the same items. */
static bool can_ask(const char *key, const json_t *before, const json_t *after)
{
    const struct dr_store_description *store = dr_store_describe(dr_json_get_text(after, "store"));
    return strcmp(key, "where") == 0 ? !depends_on_context(before) && !depends_on_context(after)
           : strcmp(key, "filter") == 0
               ? store != nullptr && store->join_filters != nullptr
               : dr_age_is_key(key) && !dr_age_can_select_more(after, before);
}

static void compare_keys(json_t *keys, const json_t *before, const json_t *after,
                         struct policy_edit *e)
{
    DR_JSON_MEMBERS (key, value, keys) {
        if (e->scope != POLICY_WIDER && is_key_wider(key, before, after)) {
            e->scope = can_ask(key, before, after) ? POLICY_TO_ASK : POLICY_WIDER;
            e->has_wider_age = e->has_wider_age || dr_age_is_key(key);
            e->condition = strcmp(key, "where") == 0    ? "where"
                           : strcmp(key, "filter") == 0 ? "filter"
                                                        : e->condition;
            dr_copy_text(e->key, sizeof e->key, key);
        }
    }
}

struct policy_edit dr_policy_compare(const char *before, const char *after)
{
    struct policy_edit e = {.scope = POLICY_NARROWER};
    if (before[0] == '\0' || after[0] == '\0' || strcmp(before, after) == 0) {
        return e; /* a job that is not known cannot run */
    }
    DR_AUTO(json) json_t *old = dr_policy_parse_stored(before);
    DR_AUTO(json) json_t *now = dr_policy_parse_stored(after);
    const char *weaker = old == nullptr || now == nullptr ? "policy" : find_weaker_key(old, now);
    compare_keys(now, old, now, &e);
    compare_keys(old, old, now, &e);
    if (weaker != nullptr && e.scope != POLICY_WIDER) {
        e.scope = POLICY_WEAKER;
        dr_copy_text(e.key, sizeof e.key, weaker);
    }
    return e;
}

bool dr_policy_is_wider(const char *before, const char *after, char key_out[DR_NAME_BYTES])
{
    const struct policy_edit e = dr_policy_compare(before, after);
    dr_copy_text(key_out, DR_NAME_BYTES, e.key);
    return e.scope != POLICY_NARROWER;
}

json_t *dr_policy_take_back(const json_t *job, const json_t *approved, const struct policy_edit *e)
{
    json_t *copy = json_deep_copy(job);
    for (const char *const *key = dr_age_keys; e->has_wider_age && *key != nullptr; key++) {
        (void)json_object_del(copy, *key);
        if (json_object_get(approved, *key) != nullptr) {
            dr_json_put(&copy, *key, json_deep_copy(json_object_get(approved, *key)));
        }
    }
    if (e->condition != nullptr) {
        dr_json_put(&copy, e->condition, json_deep_copy(json_object_get(approved, e->condition)));
    }
    return copy;
}

/* A line ends before each closing parenthesis, because a comment may come last. */
static json_t *join_sql(const json_t *job, const char *now, const char *old, bool is_negated)
{
    now = now != nullptr ? now : "1 = 1";
    return json_sprintf(is_negated ? "(%.*s\n) AND ((%.*s\n) IS NOT TRUE)"
                                   : "(%.*s\n) AND (%.*s\n)",
                        expression_bytes(job, now), now, expression_bytes(job, old), old);
}

json_t *dr_policy_join(const json_t *job, const json_t *approved, const char *key, bool is_negated,
                       dr_wall_ms at)
{
    json_t *now = json_object_get(job, key);
    json_t *old = json_object_get(approved, key);
    if (strcmp(key, "where") == 0) {
        return json_is_string(old)
                   ? join_sql(approved, json_string_value(now), json_string_value(old), is_negated)
                   : nullptr;
    }
    const struct dr_store_description *s = dr_store_describe(dr_json_get_text(approved, "store"));
    return s != nullptr && s->join_filters != nullptr ? s->join_filters(now, old, is_negated, at)
                                                      : nullptr;
}

bool dr_policy_has_same_target(const json_t *a, const json_t *b)
{
    for (size_t i = 0; dr_kinds_at(i) != nullptr; i++) {
        const char *key = dr_kinds_at(i)->policy.table_key;
        if (key != nullptr && !is_same(json_object_get(a, key), json_object_get(b, key), false)) {
            return false;
        }
    }
    return is_same_location(json_object_get(a, "store"), json_object_get(b, "store"));
}
