/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the plan and the certificate which columns nobody has reviewed, and which ones stay in
 * masked items. The search's thread. */
#include "engine/privacy/subject/review.h"

#include <string.h>

#include "data/warning.h"
#include "jobs/subject_erase/kind_private.h"

constexpr int TABLES_SHOWN = 5;

static void warn(struct subject_search *s, const char *name, const char *what,
                 const json_t *columns, const char *advice)
{
    DR_AUTO(str) struct dr_str list = {};
    for (size_t i = 0; i < json_array_size(columns); i++) {
        dr_str_addf(&list, "%s%s", i > 0 ? ", " : "",
                    json_string_value(json_array_get(columns, i)));
    }
    dr_warn(s->warnings, DR_WARN_NOT_REVIEWED, "%s: %s: %s%s", name, what, dr_str_text(&list),
            advice);
}

static void list_unmasked(struct subject_erasure *e, const struct subject_site *site)
{
    const struct dr_sql_table *t = site->table;
    DR_AUTO(json) json_t *columns = json_array();
    for (size_t i = 0; i < (t != nullptr ? t->column_count : site->fields.count); i++) {
        const char *name = t != nullptr ? t->column[i].name : dr_set_key(&site->fields, i, nullptr);
        if (!dr_review_covers(site->place->mask, name) &&
            (t == nullptr || !t->column[i].is_rowid)) {
            dr_json_push(&columns, json_string(name));
        }
    }
    if (json_array_size(columns) > 0) {
        subject_push(&e->search, e->unmasked,
                     json_pack("{s:s, s:O}", "place", site->name, "columns", columns));
    }
    if (json_array_size(columns) > 0 && e->map->reviewed == nullptr) {
        warn(&e->search, site->name, "these stay after masking", columns, "");
    }
}

static void compare_store(struct subject_erasure *e, const struct subject_site *first)
{
    struct subject_search *s = &e->search;
    DR_AUTO(review) struct dr_review found = {};
    DR_AUTO(json) json_t *scope = dr_review_scope(e->map, first->place);
    for (size_t i = 0; scope != nullptr && i < e->map->place_count; i++) {
        if (s->site[i]->fields.count > 0 &&
            strcmp(s->site[i]->place->store, first->place->store) == 0) {
            dr_review_add_fields(scope, s->site[i]->place, &s->site[i]->fields);
        }
    }
    if (scope != nullptr &&
        subject_check(s, first, dr_review_compare(first->place->url, scope, &found, &s->err))) {
        (void)json_array_extend(e->unreviewed, found.unreviewed);
        (void)json_array_extend(e->changed, found.unrelated);
    }
}

/* A draft has no place for a table that it cannot link. Only `subject review` shows that a person
 * has decided about such tables. */
static void report_missing_review(struct subject_search *s, const struct dr_subject_place *p)
{
    DR_AUTO(json) json_t *scope = dr_review_scope(s->map, p); /* NULL after a store's first place */
    const char *reason = "the map may lack tables; run drover subject review";
    if (s->map->is_converted_for_erasure) { /* an old map cannot be reviewed */
        reason = "the old map may lack tables; convert and review it, and erase the person again";
        dr_warn(s->warnings, DR_WARN_NOT_REVIEWED,
                "%s has no reviewed schema, so the erasure will not be verified; to avoid that, "
                "convert and review the map first, and give it with --map",
                s->map->name);
    } else {
        dr_warn(s->warnings, DR_WARN_NOT_REVIEWED,
                DR_REVIEW_IS_MISSING ", or the erasure will not be verified", s->map->name);
    }
    if (scope != nullptr) {
        subject_push(
            s, s->unsearched,
            json_pack("{s:s, s:s, s:s}", "store", p->store, "table", "*", "reason", reason));
    }
}

void subject_review(struct subject_erasure *e)
{
    struct subject_search *s = &e->search;
    e->unreviewed = dr_review_compare_places(e->map);
    e->unmasked = json_array();
    e->changed = json_array();
    e->repeated = json_array();
    for (size_t i = 0; subject_ok(s) && i < e->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        if (e->map->reviewed != nullptr) {
            compare_store(e, site);
        } else if (site->place->traits->has_outline) {
            report_missing_review(s, site->place);
        }
    }
    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->action == DR_SUBJECT_MASK && !site->is_mention && site->count > 0) {
            list_unmasked(e, site);
            subject_repeated_report(s, site, e->repeated);
        }
    }
    for (size_t i = 0; i < json_array_size(e->unreviewed) && i < TABLES_SHOWN; i++) {
        const json_t *row = json_array_get(e->unreviewed, i);
        warn(s, dr_json_get_text(row, "table"), "new or changed since the review",
             json_object_get(row, "columns"),
             "; the erasure will not be verified, so see drover subject check first");
    }
}
