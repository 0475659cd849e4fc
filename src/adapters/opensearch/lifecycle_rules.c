/* SPDX-License-Identifier: Apache-2.0 */
/* Reads from a lifecycle policy whether it deletes an index, and whether it does so now. Pure.
 *
 * An ISM policy is a graph of states. It deletes the index if a state with a delete action can be
 * reached, and does so now if the conditions on the way hold already. Conditions on size, on the
 * time since a rollover and on the calendar count as not yet met. */
#include "adapters/opensearch/lifecycle.h"

constexpr int64_t SOON_MS = DR_HOUR_MS;

/* `span` is a time value such as "30d". */
static bool is_reached_soon(const char *span, int64_t age_ms)
{
    uint64_t span_ms = 0;
    return dr_parse_span_ms(span, 1, &span_ms) && (int64_t)span_ms - SOON_MS < age_ms;
}

static const json_t *find_state(const json_t *policy, const char *name)
{
    DR_JSON_EACH (state, json_object_get(policy, "states")) {
        if (dr_json_has_text(state, "name", name)) {
            return state;
        }
    }
    return nullptr;
}

static bool has_action(const json_t *state, const char *name)
{
    DR_JSON_EACH (action, json_object_get(state, "actions")) {
        if (json_object_get(action, name) != nullptr) {
            return true;
        }
    }
    return false;
}

static bool is_met(const json_t *conditions, const struct search_progress *progress)
{
    const char *age = dr_json_get_text(conditions, "min_index_age");
    if (age != nullptr) {
        return is_reached_soon(age, progress->age_ms);
    }
    if (json_object_get(conditions, "min_doc_count") != nullptr) {
        return progress->documents >= dr_json_get_count(conditions, "min_doc_count");
    }
    return json_object_size(conditions) == 0;
}

/* With `today`, it follows only the transitions that an index with that progress takes now. */
static bool reaches_delete(const json_t *policy, const char *first,
                           const struct search_progress *today)
{
    DR_AUTO(json) json_t *reached = json_pack("[s]", first);
    DR_JSON_EACH (name, reached) {
        const json_t *state = find_state(policy, json_string_value(name));
        if (today != nullptr && has_action(state, "rollover") && !today->passes_rollover) {
            continue;
        }
        /* The second is Amazon's, for cold storage. */
        if (has_action(state, "delete") || has_action(state, "cold_delete")) {
            return true;
        }
        DR_JSON_EACH (transition, json_object_get(state, "transitions")) {
            const char *next = dr_json_get_string(transition, "state_name");
            const bool is_open =
                today == nullptr || is_met(json_object_get(transition, "conditions"), today);
            if (is_open && !dr_json_lists(reached, next)) {
                (void)json_array_append_new(reached, json_string(next));
            }
        }
    }
    return false;
}

enum search_fate search_ism_fate(const json_t *policy, struct search_progress progress)
{
    const char *first = progress.state;
    if (policy == nullptr) {
        return SEARCH_FATE_UNKNOWN;
    }
    if (first == nullptr) {
        first = dr_json_get_string(policy, "default_state");
    }
    if (!reaches_delete(policy, first, nullptr)) {
        return SEARCH_KEPT;
    }
    return reaches_delete(policy, first, &progress) ? SEARCH_DELETED_NOW : SEARCH_DELETED_LATER;
}

enum search_fate search_ilm_fate(const json_t *policy, struct search_progress progress)
{
    const json_t *phase = dr_json_at(policy, "phases/delete");
    if (policy == nullptr) {
        return SEARCH_FATE_UNKNOWN;
    }
    if (dr_json_at(phase, "actions/delete") == nullptr) {
        return SEARCH_KEPT;
    }
    if (dr_json_at(policy, "phases/hot/actions/rollover") != nullptr && !progress.passes_rollover) {
        return SEARCH_DELETED_LATER;
    }
    const char *age = dr_json_get_text_or(phase, "min_age", "0ms");
    return is_reached_soon(age, progress.age_ms) ? SEARCH_DELETED_NOW : SEARCH_DELETED_LATER;
}

static bool matches(const json_t *template, const char *index)
{
    DR_JSON_EACH (pattern, json_object_get(template, "index_patterns")) {
        if (dr_opensearch_names(dr_or_empty(json_string_value(pattern)), index)) {
            return true;
        }
    }
    return false;
}

const json_t *search_ism_template(const json_t *policies, const char *index)
{
    const json_t *best = nullptr;
    json_int_t best_priority = -1;
    DR_JSON_EACH (entry, json_object_get(policies, "policies")) {
        DR_JSON_EACH (template, dr_json_at(entry, "policy/ism_template")) {
            const json_int_t priority = dr_json_get_integer(template, "priority");
            if (priority > best_priority && matches(template, index)) {
                best = json_object_get(entry, "policy");
                best_priority = priority;
            }
        }
    }
    return best;
}
