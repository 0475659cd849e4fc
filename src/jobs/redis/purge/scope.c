/* SPDX-License-Identifier: Apache-2.0 */
/* Says what a plan selects, and what the survey has found of it. Pure. */
#include "jobs/redis/purge/kind.h"

#include "engine/plan/builder.h"

constexpr size_t TEXT_BYTES = 40;

static void add_list(struct dr_plan *p, const char *label, const char *key)
{
    const json_t *list = json_object_get(p->request->json, key);
    struct dr_str text = {};
    for (size_t i = 0; i < json_array_size(list); i++) {
        dr_str_addf(&text, "%s%s", i > 0 ? " or " : "", json_string_value(json_array_get(list, i)));
    }
    if (list != nullptr) {
        dr_plan_add_scope(p, label, "%s", dr_plan_take_text(p, &text));
    }
}

static void add_conditions(struct dr_plan *p)
{
    const struct dr_redis_purge *d = p->request->details;
    const json_t *job = p->request->json;
    const json_t *expiry = json_object_get(job, "planned_expiry");
    const dr_wall_ms from = (dr_wall_ms)dr_json_get_count(expiry, "from_ms");
    char text[2][TEXT_BYTES];
    if (d->is_listed) {
        dr_plan_add_scope(p, "listed", "%s keys", dr_plan_count_text(p, d->listed_count));
    } else if (json_object_get(job, "match") == nullptr) {
        dr_plan_add_scope(p, "match", "every key of the database");
    }
    add_list(p, "match", "match");
    add_list(p, "except", "except");
    add_list(p, "type", "types");
    if (dr_json_get_flag(job, "no_ttl")) {
        dr_plan_add_scope(p, "ttl", "only keys without an expiry");
    }
    if (d->idle_ms > 0) {
        dr_plan_add_scope(p, "idle", "at least %s", dr_human_ms(d->idle_ms, text[0], TEXT_BYTES));
    }
    if (dr_json_get_count(job, "larger_than") > 0) {
        dr_plan_add_scope(
            p, "size", "more than %s of memory",
            dr_human_bytes(dr_json_get_count(job, "larger_than"), text[0], TEXT_BYTES));
    }
    if (expiry != nullptr) {
        dr_plan_add_scope(p, "expiry", "between %s and %s; keys that expire by then keep theirs",
                          dr_wall_text(from, text[0], TEXT_BYTES),
                          dr_wall_text(from + (dr_wall_ms)d->spread_ms, text[1], TEXT_BYTES));
    }
}

/* A copy of a list of the census, with its counts scaled. NULL if a text is not UTF-8. */
static json_t *scaled(const json_t *list, double factor)
{
    json_t *copy = json_deep_copy(list);
    for (size_t i = 0; i < json_array_size(copy); i++) {
        json_t *keys = json_object_get(json_array_get(copy, i), "keys");
        (void)json_integer_set(keys, (json_int_t)((double)json_integer_value(keys) * factor));
    }
    return copy;
}

static void add_top(const json_t *list, const char *head, struct dr_str *out)
{
    char number[TEXT_BYTES];
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *entry = json_array_get(list, i);
        const bool is_key = json_object_get(entry, "key") != nullptr;
        dr_str_add(out, i == 0 ? head : "");
        dr_str_addf(out, "  %12s  %s\n",
                    is_key
                        ? dr_human_bytes(dr_json_get_count(entry, "bytes"), number, sizeof number)
                        : dr_human_count(dr_json_get_count(entry, "keys"), number, sizeof number),
                    dr_json_get_text(entry, is_key ? "key" : "prefix"));
    }
}

/* The census of a long list has seen only some of its keys. */
static void add_census(struct dr_plan *p)
{
    const struct dr_redis_purge *d = p->request->details;
    const json_t *census = json_object_get(p->extra, "census");
    const uint64_t asked = dr_json_get_count(census, "asked");
    const double factor = d->is_listed && asked > 0 ? (double)d->listed_count / (double)asked : 1;
    const uint64_t keys = (uint64_t)((double)dr_json_get_count(census, "keys") * factor);
    const uint64_t bytes = (uint64_t)((double)dr_json_get_count(census, "bytes") * factor);
    const double share = json_number_value(json_object_get(census, "share")) / factor;
    struct dr_str about = {};
    char memory[TEXT_BYTES];
    (void)dr_human_bytes(bytes, memory, sizeof memory);
    if (p->is_upper_bound) {
        dr_plan_add_scope(p, "found",
                          "about %s keys with %s of memory, estimated from %.2g%% of the keys",
                          dr_plan_count_text(p, keys), memory, share * 100);
    } else {
        dr_plan_add_scope(p, "found", "%s keys with about %s of memory",
                          dr_plan_count_text(p, keys), memory);
    }
    p->facts = json_pack("{s:I, s:b, s:I, s:O, s:o}", "keys", (json_int_t)keys, "exact",
                         !p->is_upper_bound, "memory_bytes", (json_int_t)bytes, "largest",
                         json_object_get(census, "largest"), "prefixes",
                         scaled(json_object_get(census, "prefixes"), factor));
    add_top(json_object_get(p->facts, "largest"), "\nlargest keys:\n", &about);
    add_top(json_object_get(p->facts, "prefixes"), "\ncommonest prefixes:\n", &about);
    p->about = dr_plan_take_text(p, &about);
    p->has_failed = p->has_failed || p->facts == nullptr;
}

void dr_redis_purge_add_scope(struct dr_plan *p)
{
    add_conditions(p);
    add_census(p);
}
