/* SPDX-License-Identifier: Apache-2.0 */
/* Notes the fields that must be compared with a map's review. The search's thread. */
#include "engine/privacy/subject/review.h"
#include "jobs/subject_erase/walk/search.h"

constexpr int FIELDS_MAX = 2000;

/* A member that begins with "$" is a value in Extended JSON. */
// NOLINTNEXTLINE(misc-no-recursion)
void subject_review_see(struct subject_site *site, const char *path, json_t *value)
{
    for (size_t i = 0; i < json_array_size(value); i++) {
        subject_review_see(site, path, json_array_get(value, i));
    }
    DR_JSON_MEMBERS (key, member, value) {
        DR_AUTO(free) char *inner = dr_asprintf("%s%s%s", path, path[0] != '\0' ? "." : "", key);
        subject_review_see(site, key[0] == '$' ? path : inner, key[0] == '$' ? nullptr : member);
    }
    if (!json_is_object(value) && !json_is_array(value) && site->fields.count < FIELDS_MAX) {
        DR_AUTO(free) char *cut = dr_strdup(path);
        dr_review_cut_path(cut);
        (void)dr_set_add_text(&site->fields, cut);
    }
}

const char *subject_review_unique_text(const struct subject_search *s,
                                       const struct subject_site *site, uint32_t n)
{
    const struct dr_sql_table *t = site->table;
    if (s->map->reviewed == nullptr || site->is_mention || !subject_site_starts_at_identity(site) ||
        t->has_unreadable_column || t->unique[n].columns.count != 1) {
        return nullptr;
    }
    const struct dr_sql_column *c = &t->column[t->unique[n].columns.at[0]];
    return c->logical == DR_LOGICAL_TEXT || c->logical == DR_LOGICAL_UUID ? c->name : nullptr;
}
