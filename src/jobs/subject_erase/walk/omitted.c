/* SPDX-License-Identifier: Apache-2.0 */
/* What a map leaves out on purpose: places that wait for a review, and the fields that are not for
 * the access report. The search's thread. */
#include <strings.h>

#include "base/words.h"
#include "data/warning.h"
#include "jobs/subject_erase/walk/search.h"

/* Whether `p` names the table `t` in the site's store, or without one the site's collection. */
static bool names_table(const struct dr_subject_place *p, const struct subject_site *site,
                        const struct dr_sql_table *t)
{
    const struct dr_subject_place *own = site->place;
    if (p->table == nullptr || strcmp(p->url, own->url) != 0) {
        return p == own;
    }
    if (t == nullptr) {
        return dr_is_same_text(p->table, own->table) && dr_is_same_text(p->database, own->database);
    }
    DR_AUTO(free) char *whole = dr_asprintf("%s.%s", t->schema, t->listed_name);
    return strcasecmp(p->table, whole) == 0 ||
           (strcasecmp(p->table, t->listed_name) == 0 &&
            (p->database == nullptr || strcasecmp(p->database, t->schema) == 0));
}

const struct dr_subject_place *subject_pending_place(const struct subject_search *s,
                                                     const struct subject_link *l)
{
    bool is_confirmed = false;
    for (uint32_t i = 0;
         s->map->inactive_count > 0 && i < s->map->place_count + s->map->inactive_count; i++) {
        const struct dr_subject_place *p = s->map->place[i];
        if (i < s->map->place_count) {
            is_confirmed |= s->site[i]->table == l->table && !s->site[i]->is_mention;
        } else if (p->is_pending && (!is_confirmed || p->root == l->parent->root->place) &&
                   names_table(p, l->parent, l->table)) {
            return p;
        }
    }
    return nullptr;
}

/* Removes a dotted path, also from lists and JSON texts. Returns whether it was there. */
// NOLINTNEXTLINE(misc-no-recursion)
static bool remove_path(json_t *value, const char *path)
{
    if (json_is_string(value)) {
        DR_AUTO(json)
        json_t *inner = dr_json_parse_stored(json_string_value(value), json_string_length(value));
        DR_AUTO(free)
        char *text = remove_path(inner, path) ? dr_json_text_in_order(inner) : nullptr;
        return text != nullptr && json_string_set(value, text) == 0;
    }
    bool was_there = json_object_del(value, path) == 0;
    for (size_t i = 0; i < json_array_size(value); i++) {
        was_there |= remove_path(json_array_get(value, i), path);
    }
    for (const char *dot = path;
         json_is_object(value) && (dot = strchr(dot + (*dot != '\0'), '.')) != nullptr;) {
        was_there |= remove_path(json_object_getn(value, path, (size_t)(dot - path)), dot + 1);
    }
    return was_there;
}

/* Removes the path from the site's items, and adds it to site->not_exported. A misspelt column
 * would give the secret away, so it fails an export. */
static void leave_out(struct subject_search *s, struct subject_site *site,
                      const struct dr_subject_place *p, const char *path)
{
    const struct dr_sql_column *c =
        site->table != nullptr ? subject_column_of(site->table, path) : nullptr;
    const char *member = site->table == nullptr && p->traits->key_field == nullptr
                             ? "value"
                             : p->traits->fields_member;
    bool is_found = json_array_size(site->items) == 0 && (c != nullptr || site->table == nullptr);
    path = c != nullptr
               ? dr_arena_printf(s->arena, "%s%s", c->name, path + strnlen(path, strlen(c->name)))
               : path;
    DR_JSON_EACH (item, site->items) {
        is_found |= remove_path(json_object_get(item, member), path) || remove_path(item, path);
    }
    if (is_found) {
        (void)dr_set_add_text(&site->not_exported, path);
    } else if (c == nullptr && site->table != nullptr && s->wants_items) {
        subject_fail(s, DR_INPUT, "%s: not_exported: the table has no column %s", p->where, path);
    } else {
        dr_warn(s->warnings, DR_WARN_NOT_FOUND, "%s: not_exported: no item has %s", p->name, path);
    }
}

void subject_omit(struct subject_search *s)
{
    for (uint32_t i = 0; subject_ok(s) && i < s->map->place_count + s->map->inactive_count; i++) {
        const struct dr_subject_place *p = s->map->place[i];
        bool is_reached = p->not_exported == nullptr;
        for (size_t k = 0; k < s->site_count; k++) {
            struct subject_site *site = s->site[k];
            for (size_t n = 0; n < json_array_size(p->not_exported) &&
                               (i < s->map->place_count && site->table != nullptr
                                    ? s->site[i]->table == site->table
                                    : names_table(p, site, site->table));
                 n++) {
                leave_out(s, site, p, json_string_value(json_array_get(p->not_exported, n)));
                is_reached = true;
            }
        }
        if (p->is_pending) {
            const char *reason =
                dr_arena_printf(s->arena, "%s does nothing until %s", p->name,
                                p->review != nullptr ? "its \"review\" is removed"
                                                     : "the entry that leads to it is confirmed");
            dr_warn(s->warnings, DR_WARN_NOT_SEARCHED, "%s", reason);
            subject_push(s, s->unsearched,
                         json_pack("{s:s, s:s, s:s}", "store", p->store, "table",
                                   p->table != nullptr ? p->table : p->name, "reason", reason));
        } else if (!is_reached) {
            dr_warn(s->warnings, DR_WARN_NOT_FOUND,
                    "%s: not_exported: the map does not reach this table", p->name);
        }
    }
}
