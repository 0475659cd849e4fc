/* SPDX-License-Identifier: Apache-2.0 */
/* Goes through the places of a map in their order, and reports what it has found. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "base/url.h"
#include "jobs/subject_erase/search_private.h"

enum { BLOCK_BYTES = 64 * 1024, SITES_MAX = 10000 };

void subject_fail(struct subject_search *s, enum dr_code code, const char *fmt, ...)
{
    char message[DR_ERR_BYTES];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(message, sizeof message, fmt, args);
    va_end(args);
    if (subject_ok(s)) {
        s->rc = dr_fail(&s->err, code, "%s", message);
    }
}

bool subject_check(struct subject_search *s, const struct subject_site *site, enum dr_code rc)
{
    if (rc != DR_OK && subject_ok(s)) {
        s->rc = s->err.code = rc == DR_NOT_FOUND ? DR_INPUT : rc;
        dr_wrap(&s->err, "%s", site->place->where);
    }
    return subject_ok(s);
}

void subject_push(struct subject_search *s, json_t *list, json_t *value)
{
    (void)subject_have(s, json_array_append_new(list, value) == 0);
}

void subject_put(struct subject_search *s, json_t *object, const char *key, json_t *value)
{
    (void)subject_have(s, json_object_set_new_nocheck(object, key, value) == 0);
}

/* ---- sites ---- */

struct subject_site *subject_site_add(struct subject_search *s, const struct dr_subject_place *p)
{
    if (s->site_count == SITES_MAX) {
        subject_fail(s, DR_REFUSED, "%s: the map reaches more than %d tables", p->where, SITES_MAX);
    }
    struct subject_site *site = dr_arena_alloc(s->arena, sizeof *site);
    if (!subject_have(s, site != NULL &&
                             DR_ARRAY_GROW_IN(s->arena, s->site, s->site_count, s->site_room))) {
        return NULL;
    }
    *site = (struct subject_site){.place = p,
                                  .root = site,
                                  .index = s->site_count,
                                  .name = p->name,
                                  .action = p->action,
                                  .reason = p->reason,
                                  .wanted = json_object(),
                                  .seen = json_object(),
                                  .rows = json_array(),
                                  .keys = json_array(),
                                  .items = json_array()};
    s->site[s->site_count++] = site;
    return site;
}

bool subject_site_see(struct subject_search *s, struct subject_site *site, const void *id,
                      size_t bytes)
{
    if (json_object_getn(site->seen, id, bytes) != NULL) {
        return false;
    }
    site->count++;
    return subject_have(s, json_object_setn_new_nocheck(site->seen, id, bytes, json_true()) == 0);
}

bool subject_site_starts_at_identity(const struct subject_site *site)
{
    for (uint32_t i = 0; site->root == site && i < site->place->lookup_count; i++) {
        if (site->place->lookup[i].source == NULL) {
            return true;
        }
    }
    return false;
}

static void want_values(struct subject_search *s, const struct dr_subject_lookup *l)
{
    for (uint32_t t = 0; l->source != NULL && t < l->term_count; t++) {
        for (uint32_t i = 0; i < l->term[t].piece_count; i++) {
            if (l->term[t].piece[i].is_reference) {
                subject_put(s, s->site[l->source->index]->wanted, l->term[t].piece[i].text,
                            json_string(l->term[t].where));
            }
        }
    }
}

static void add_place(struct subject_search *s, const struct dr_subject_place *p)
{
    struct subject_site *site = subject_site_add(s, p);
    const size_t bytes = (p->lookup_count + 1) * sizeof *site->values;
    struct subject_values *values = dr_arena_alloc(s->arena, bytes);
    if (site == NULL || !subject_have(s, values != NULL)) {
        return;
    }
    site->is_listed = true;
    site->root = p->root != NULL ? s->site[p->root->index] : site;
    site->has_own_job =
        p->action == DR_SUBJECT_MASK || (p->root == NULL && p->action == DR_SUBJECT_DELETE);
    site->values = memset(values, 0, bytes);
    for (uint32_t i = 0; i < p->lookup_count; i++) {
        values[i] = (struct subject_values){json_array(), json_object(), json_object(), false};
        want_values(s, &p->lookup[i]);
    }
}

static void warn_about(struct subject_search *s, const struct subject_site *site)
{
    if (site->near_misses > 0) {
        subject_push(s, s->warnings,
                     json_sprintf("%s: items that are left out, because they differ in case, "
                                  "accents or spaces: %" PRIu64 "; see ignore_case",
                                  site->name, site->near_misses));
    }
    if (site->misfits > 0) {
        subject_push(s, s->warnings,
                     json_sprintf("%s: values that find nothing, because the field has another "
                                  "type: %" PRIu64,
                                  site->name, site->misfits));
    }
    if (!site->is_searched && site->root == site) {
        subject_push(
            s, s->warnings,
            json_sprintf("%s was not searched, because it needs another identity", site->name));
    }
}

void subject_search_run(struct subject_search *s)
{
    s->arena = dr_arena_create(BLOCK_BYTES);
    s->warnings = json_array();
    s->is_found = dr_calloc(json_array_size(s->people) + 1, sizeof *s->is_found);
    if (!subject_have(s, s->arena != NULL && s->is_found != NULL)) {
        return;
    }
    for (uint32_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        add_place(s, s->map->place[i]);
    }
    subject_tables_model(s);
    for (uint32_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        struct subject_site *site = s->site[i];
        if (site->root != site) {
            continue;
        }
        subject_values_make(s, site);
        for (size_t k = 0; k < s->site_count; k++) {
            s->site[k]->is_searched = s->site[k]->root->is_searched;
        }
        (site->table != NULL ? subject_rows_read : subject_items_read)(s, site);
        warn_about(s, site);
    }
    if (s->is_erasing) {
        subject_rows_check_references(s);
    }
    if (!s->keeps_connections) {
        subject_tables_close(s);
    }
}

void subject_search_fini(struct subject_search *s)
{
    for (size_t i = 0; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        for (uint32_t k = 0; site->values != NULL && k < site->place->lookup_count; k++) {
            json_decref(site->values[k].tuples);
            json_decref(site->values[k].people);
            json_decref(site->values[k].starts);
        }
        json_decref(site->wanted);
        json_decref(site->seen);
        json_decref(site->rows);
        json_decref(site->keys);
        json_decref(site->items);
    }
    for (size_t i = 0; i < s->table_count; i++) {
        dr_sql_table_destroy(s->table[i].table);
    }
    json_decref(s->warnings);
    dr_free(s->is_found);
    dr_arena_destroy(s->arena);
    *s = (struct subject_search){0};
}

/* ---- the result ---- */

static json_t *site_json(const struct subject_search *s, const struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    const struct dr_sql_table *t = site->table;
    json_t *j = json_pack(
        "{s:s, s:s?, s:s, s:s, s:s?, s:s?, s:s, s:s?, s:b, s:I}", "place", site->name, "child_of",
        site->root != site ? site->root->name : NULL, "store", p->store, "engine",
        p->kind == DR_SUBJECT_OBJECTS ? "s3" : dr_url_engine(p->url), "database",
        t != NULL ? t->schema : p->database, "table", t != NULL ? t->listed_name : p->table,
        "action", dr_subject_action_name(site->action), "reason", site->reason, "searched",
        site->is_searched, "count", (json_int_t)site->count);
    if (s->is_erasing) {
        dr_json_put(&j, "held", json_integer((json_int_t)site->held));
    }
    if (s->wants_items) {
        dr_json_put(&j, "items", json_incref(site->items));
    }
    return j;
}

json_t *subject_search_json(const struct subject_search *s)
{
    const size_t people = json_array_size(s->people);
    json_t *places = json_array();
    json_t *missing = json_array();
    for (size_t i = 0; i < s->map->place_count; i++) {
        for (size_t k = i; s->site[i]->root == s->site[i] && k < s->site_count; k++) {
            if (s->site[k]->root == s->site[i]) {
                dr_json_push(&places, site_json(s, s->site[k]));
            }
        }
    }
    for (size_t i = 0; i < people; i++) {
        if (!s->is_found[i]) {
            dr_json_push(&missing, json_integer((json_int_t)i + 1));
        }
    }
    return json_pack("{s:I, s:I, s:o, s:O, s:o}", "people", (json_int_t)people, "found",
                     (json_int_t)(people - json_array_size(missing)), "not_found", missing,
                     "warnings", s->warnings, "places", places);
}
