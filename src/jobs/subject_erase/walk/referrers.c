/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the rows of other people that refer to the person's. The search's thread. */
#include "jobs/subject_erase/walk/search.h"

struct referrers {
    struct subject_search *search;
    const struct subject_link *link;
    json_t *used; /* the values by which others refer; or NULL */
};

static void take_referrer(void *arg, json_t *row, const char *id, size_t bytes)
{
    const struct referrers *r = arg;
    const struct subject_link *l = r->link;
    if (!subject_is_own(r->search, l->table, id, bytes)) {
        subject_note_third_party(r->search, l->table, row, id, bytes);
        subject_combine(r->search, r->used != nullptr ? row : nullptr, l->key->child_column,
                        l->key->columns.count, r->used);
    }
}

void subject_note_referrers(struct subject_search *s, const struct subject_link *l)
{
    subject_each_referrer(s, l, take_referrer, &(struct referrers){s, l, nullptr});
}

struct dr_set subject_find_referred(struct subject_search *s, const struct subject_link *l)
{
    const struct dr_sql_foreign_key *k = l->key;
    struct dr_set ids = {};
    DR_AUTO(json) json_t *used = json_object();
    subject_each_referrer(s, l, take_referrer, &(struct referrers){s, l, used});
    for (size_t n = 0, bytes = 0; n < l->parent->seen.ids.count; n++) {
        const char *id = dr_set_key(&l->parent->seen.ids, n, &bytes);
        const json_t *row = json_array_get(l->parent->seen.rows, n);
        if (json_object_get(used, subject_join(s, row, k->parent_column, k->columns.count))) {
            (void)dr_set_add(&ids, id, bytes);
        }
    }
    return ids;
}
