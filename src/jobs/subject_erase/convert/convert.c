/* SPDX-License-Identifier: Apache-2.0 */
/* Converts a map before version 3: follows its references, writes down their meanings, and tries
 * the result on the same schema. Reads only the catalogs. Any thread. */
#include "jobs/subject_erase/convert/convert.h"

#include "base/text.h"
#include "base/words.h"
#include "engine/privacy/subject/review.h"
#include "jobs/subject_erase/convert/convert_private.h"
#include "sql/db/sqldb_catalog.h"

static json_t *map_json(const struct converter *c, bool has_comments)
{
    struct subject_search *s = c->search;
    json_t *map = json_pack("{s:i}", "version", DR_SUBJECT_VERSION_OF_LINKS);
    DR_JSON_MEMBERS (key, value, s->map->json) {
        if (!dr_is_listed(key, "version places")) {
            subject_put(s, map, key, json_incref(value));
        }
    }
    if (json_object_size(c->links) > 0) {
        subject_put(s, map, "links", convert_links_json(c, has_comments));
    }
    subject_put(s, map, "places", convert_places_json(c));
    return map;
}

/* The new map, or NULL after a failure. Its name keeps the old one's folder, at which relative
 * paths start. */
static struct dr_subject_map *parse_result(const struct converter *c)
{
    struct subject_search *s = c->search;
    struct dr_subject_map *map = nullptr;
    DR_AUTO(json) json_t *json = subject_ok(s) ? map_json(c, false) : nullptr;
    DR_AUTO(secret) char *text = json_dumps(json, JSON_INDENT(1));
    if (subject_have(s, text != nullptr)) {
        const char *name = dr_arena_printf(s->arena, "%s (converted)", s->map->name);
        s->rc = dr_subject_map_parse(name, text, &map, &s->err);
    }
    return map;
}

/* Returns whether it has restricted a link. With `takes_shared`, the trial follows every owner
 * link and refuses none. */
static bool try_result(struct converter *c)
{
    struct subject_search *s = c->search;
    DR_AUTO(subject_map) struct dr_subject_map *map = parse_result(c);
    if (map == nullptr) {
        return false;
    }
    struct subject_search trial = {.map = map, .people = s->people, .takes_shared = true};
    subject_search_prepare(&trial);
    if (!subject_ok(&trial)) {
        s->rc = dr_fail_as(&s->err, trial.rc, &trial.err);
    }
    const bool has_restricted = subject_ok(s) && convert_restrict_link(c, &trial);
    subject_tables_close(&trial);
    subject_search_fini(&trial);
    return has_restricted;
}

/* Fills `c`, whose search is for the old map. A restricted link changes no rows, so the trials end.
 */
static void begin(struct converter *c)
{
    c->links = json_object();
    dr_sqldb_catalog_begin();
    convert_follow(c);
    convert_list_links(c);
    for (bool needs_trial = c->purpose == DR_SUBJECT_FOR_ERASURE; needs_trial;) {
        needs_trial = try_result(c);
    }
    dr_sqldb_catalog_end();
}

/* Releases `c` and its search, and returns the first failure. */
static enum dr_code end(struct converter *c, struct dr_err *err)
{
    struct subject_search *s = c->search;
    const enum dr_code rc = subject_ok(s) ? DR_OK : dr_fail_as(err, s->rc, &s->err);
    json_decref(c->links);
    dr_set_fini(&c->remainders);
    subject_tables_close(s);
    subject_search_fini(s);
    return rc;
}

enum dr_code subject_convert_map(const struct dr_subject_map *old, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *nobody = json_array();
    struct subject_search s = {.map = old, .people = nobody};
    struct converter c = {.search = &s, .purpose = DR_SUBJECT_FOR_ERASURE};
    begin(&c);
    DR_AUTO(json) json_t *map = subject_ok(&s) ? map_json(&c, true) : nullptr;
    DR_TRY(end(&c, err));
    *out = json_incref(map);
    return DR_OK;
}

/* The reviewed schema holds for the new map too. Its places count as reviewed if the old ones were.
 */
static void take_review(const struct dr_subject_map *old, struct dr_subject_map *map)
{
    DR_AUTO(json) json_t *changed = dr_review_compare_places(old);
    map->reviewed = json_copy(old->reviewed);
    if (map->reviewed != nullptr && json_array_size(changed) == 0) {
        (void)json_object_set_new(map->reviewed, DR_REVIEW_PLACES, dr_review_places(map));
    }
}

enum dr_code subject_renew_map(struct dr_subject_map **map, enum dr_subject_purpose purpose,
                               struct dr_err *err)
{
    struct dr_subject_map *old = *map;
    if (dr_subject_map_has_links(old)) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *nobody = json_array();
    struct subject_search s = {.map = old, .people = nobody};
    struct converter c = {.search = &s, .purpose = purpose, .is_unread = true};
    begin(&c);
    struct dr_subject_map *converted = parse_result(&c);
    DR_TRY(end(&c, err));
    converted->is_converted_for_erasure = purpose == DR_SUBJECT_FOR_ERASURE;
    take_review(old, converted);
    dr_subject_map_destroy(old);
    *map = converted;
    return DR_OK;
}
