/* SPDX-License-Identifier: Apache-2.0 */
/* Merges the answers of several replicas to one read. Pure. */
#include "base/json_build.h"
#include "collections/points/points.h"

static json_t *most_frequent(const json_t *counts)
{
    json_t *best = nullptr;
    size_t best_votes = 0;
    for (size_t i = 0; i < json_array_size(counts); i++) {
        size_t votes = 0;
        for (size_t k = 0; k < json_array_size(counts); k++) {
            votes += json_equal(json_array_get(counts, i), json_array_get(counts, k)) != 0;
        }
        if (votes > best_votes) {
            best = json_array_get(counts, i);
            best_votes = votes;
        }
    }
    return json_incref(best);
}

/* Notes that a replica has this id with this document. Returns how many do; 0 if a text is not
 * UTF-8. */
static uint32_t vote(json_t *voters, const json_t *point, size_t replica)
{
    json_t *pair = json_pack("[O, O]", json_array_get(point, 0), json_array_get(point, 1));
    DR_AUTO(free) char *key = pair == nullptr ? nullptr : dr_json_text(pair);
    uint64_t set = dr_json_get_count(voters, key) | UINT64_C(1) << replica;
    bool is_noted = key != nullptr && dr_shape_set(voters, key, json_integer((json_int_t)set));
    json_decref(pair);
    return is_noted ? (uint32_t)__builtin_popcountll(set) : 0;
}

static json_t *agreed_points(const json_t *answers, uint32_t agree)
{
    DR_AUTO(json) json_t *voters = json_object();
    json_t *agreed = json_array();
    for (size_t i = 0; i < json_array_size(answers); i++) {
        const json_t *answer = json_array_get(answers, i);
        const json_t *points = json_is_array(answer) ? answer : json_object_get(answer, "points");
        DR_JSON_EACH (point, points) {
            uint32_t votes = vote(voters, point, i);
            if (votes == 0 || votes >= agree) {
                dr_json_push(&agreed, votes == 0 ? nullptr : json_incref(point));
            }
        }
    }
    return agreed;
}

/* A page is complete only up to where the shortest one ends. */
static json_t *lowest_next(const json_t *pages)
{
    json_t *lowest = nullptr;
    struct point_key lowest_key = {};
    for (size_t i = 0; i < json_array_size(pages); i++) {
        json_t *next = json_object_get(json_array_get(pages, i), "next");
        struct dr_point_id id;
        struct point_key key;
        if (dr_point_id_from_json(next, "next", &id, nullptr) != DR_OK) {
            continue;
        }
        dr_point_key_make(&id, &key);
        if (lowest == nullptr || dr_point_key_compare(&key, &lowest_key) < 0) {
            lowest = next;
            lowest_key = key;
        }
    }
    return lowest;
}

json_t *dr_points_resolve(const json_t *answers, uint32_t agree)
{
    json_t *first = json_array_get(answers, 0);
    if (json_array_size(answers) == 1) {
        return json_incref(first);
    }
    if (json_is_integer(first)) {
        return most_frequent(answers);
    }
    json_t *points = agreed_points(answers, agree);
    return json_is_array(first)
               ? points
               : json_pack("{s:o, s:O?}", "points", points, "next", lowest_next(answers));
}
