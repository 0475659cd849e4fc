/* SPDX-License-Identifier: Apache-2.0 */
/* Notices items that were added between the plan of an erasure and its end. The jobs erase a new
 * order with its customer, but its receipt is found by the order's id, which the plan did not know.
 * So where items give values to other places, no more may go than the plan has read. Pure. */
#include <string.h>

#include "base/words.h"
#include "jobs/subject_erase/check/check.h"
#include "jobs/subject_erase/walk/archives.h"

static bool takes_from(const struct subject_search *s, const struct dr_subject_place *p,
                       const struct subject_site *site)
{
    for (uint32_t i = 0; p->action != DR_SUBJECT_KEEP && i < p->lookup_count; i++) {
        const struct dr_subject_place *source = p->lookup[i].source;
        if (source == nullptr || source->is_pending) {
            continue;
        }
        const struct subject_site *giver = s->site[source->index];
        if (giver == site || (giver->gathered != nullptr && giver->table == site->table)) {
            return true;
        }
    }
    return false;
}

bool subject_gives_values(const struct subject_search *s, const struct subject_site *site)
{
    bool gives = false;
    for (uint32_t i = 0; !gives && i < s->map->place_count; i++) {
        gives = takes_from(s, s->map->place[i], site);
    }
    for (uint32_t i = 0; !gives && i < s->map->outside_count; i++) {
        gives = takes_from(s, &s->map->outside[i], site);
    }
    return gives && !site->is_mention;
}

/* A row that two sites find is deleted by only one of them, so they are counted together. */
static bool is_counted_with(const struct subject_site *a, const struct subject_site *b)
{
    return a == b || (a->action == DR_SUBJECT_DELETE && b->action == DR_SUBJECT_DELETE &&
                      subject_share_items(a, b));
}

/* Adds the sites of the group to `listed`. */
static json_t *describe_group(struct subject_search *s, const struct subject_site *site,
                              bool *listed)
{
    DR_AUTO(set) struct dr_set ids = {};
    json_t *numbers = json_array();
    uint64_t unread = 0;
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *other = s->site[i];
        if (!is_counted_with(site, other)) {
            continue;
        }
        for (size_t n = 0, bytes = 0; n < other->seen.ids.count; n++) {
            const char *id = dr_set_key(&other->seen.ids, n, &bytes);
            (void)dr_set_add(&ids, id, bytes);
        }
        unread += other->count > other->seen.ids.count ? other->count - other->seen.ids.count : 0;
        dr_json_push(&numbers, json_integer((json_int_t)i));
        listed[i] = true;
    }
    const char *table = subject_record_table(s, site);
    return json_pack("{s:s, s:s, s:o, s:I}", "store", site->place->store, "table",
                     table != nullptr ? table : site->name, "sites", numbers, "items",
                     (json_int_t)ids.count + (json_int_t)unread);
}

json_t *subject_list_sources(struct subject_search *s)
{
    json_t *groups = json_array();
    DR_AUTO(free) bool *listed = dr_calloc(s->site_count + 1, sizeof *listed);
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (!listed[i] && site->action != DR_SUBJECT_KEEP && subject_gives_values(s, site)) {
            dr_json_push(&groups, describe_group(s, site, listed));
        }
    }
    return groups;
}

void subject_report_added(const json_t *sources, const json_t *places, json_t *not_searched)
{
    DR_JSON_EACH (group, sources) {
        uint64_t erased = 0;
        DR_JSON_EACH (number, json_object_get(group, "sites")) {
            const json_t *row = json_array_get(places, (size_t)json_integer_value(number));
            erased += dr_json_get_count(row, "deleted") + dr_json_get_count(row, "masked");
        }
        if (erased > dr_json_get_count(group, "items")) {
            (void)json_array_append_new(
                not_searched,
                json_pack("{s:s, s:s, s:s}", "store", dr_json_get_string(group, "store"), "table",
                          dr_json_get_string(group, "table"), "reason",
                          "items were added during the erasure, and what their values lead to "
                          "was not searched; erase again before this erasure is final"));
        }
    }
}
