/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whose a row is. Runs on the search's thread.
 *
 * A row belongs to whoever its nearest owning reference leads to: a comment to its author rather
 * than to the author of its post, and a message to both its sender and its recipient. So each edge
 * is followed up to the tables of people. That costs reading the parents, and their parents. An
 * edge remembers the owner of each value, so no parent is read twice for it. */
#include <string.h>

#include "base/words.h"
#include "jobs/subject_erase/walk/archives.h"
#include "jobs/subject_erase/walk/owners_private.h"

/* ---- the values of an edge ---- */

/* Whether the row has the constant of a term. A boolean may be stored as 1 or 0. */
static bool has_constant(struct subject_search *s, const struct dr_subject_term *t,
                         const json_t *row)
{
    const char *constant = t->piece[0].text;
    DR_AUTO(json) json_t *texts = json_object();
    subject_combine(s, row, &t->field, 1, texts);
    if (json_object_get(texts, constant) != nullptr) {
        return true;
    }
    const char *digit = constant[0] == 't' ? "1" : "0";
    return t->type == DR_SUBJECT_BOOLEAN && json_object_get(texts, digit) != nullptr;
}

/* Adds the row's values at the edge to `values`, unless the row fails the lookup's "when". */
static void add_edge_values(struct subject_search *s, const struct edge *e, const json_t *row,
                            json_t *values)
{
    for (uint32_t i = e->count; e->lookup != nullptr && i < e->lookup->term_count; i++) {
        if (!has_constant(s, &e->lookup->term[i], row)) {
            return;
        }
    }
    subject_combine(s, row, e->from, e->count, values);
}

/* Whether the parent's columns can have exactly these texts. Those of a foreign key always can. */
static bool fits_parent(const struct edge *e, const json_t *tuple)
{
    if (e->lookup == nullptr) {
        return true;
    }
    DR_AUTO(str) struct dr_str text = {};
    for (uint32_t i = 0; i < e->count; i++) {
        const char *value = json_string_value(json_array_get(tuple, i));
        dr_str_clear(&text);
        dr_str_add(&text, value);
        const bool fits =
            subject_rows_fit(e->parent, &(struct dr_subject_term){.field = e->to[i]}, &text);
        if (!fits || strcmp(dr_str_text(&text), value) != 0) {
            return false;
        }
    }
    return true;
}

bool subject_edge_is_plainly_own(const struct edge *e, const json_t *row)
{
    const bool is_one_column =
        e->count == 1 && (e->lookup == nullptr || e->lookup->term_count == 1);
    const char *value = dr_json_get_text(row, e->from[0]);
    return is_one_column && value != nullptr && dr_json_get_flag(e->owners, value);
}

/* ---- the owners of parents ---- */

/* Notes in e->owners that the values of a parent's row lead to `who`. */
static void note_owner(struct subject_search *s, struct edge *e, const json_t *parent, json_t *who)
{
    DR_AUTO(json) json_t *values = json_object();
    subject_combine(s, parent, e->to, e->count, values);
    DR_JSON_MEMBERS (value, ignored, values) {
        subject_put(s, e->owners, value, json_incref(who));
    }
}

void subject_edge_note_own_parents(struct subject_search *s, struct edge *e)
{
    if (e->owners != nullptr) {
        return;
    }
    e->owners = json_object();
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->table != e->parent || site->is_mention) {
            continue;
        }
        DR_JSON_EACH (row, site->rows) {
            note_owner(s, e, row, json_true());
        }
    }
}

json_t *subject_row_owner(const struct judge *j, const struct dr_sql_table *t, const char *id,
                          size_t bytes, const struct verdict *v)
{
    if (subject_is_own(j->search, t, id, bytes)) {
        return json_true();
    }
    const bool is_person = depth_of(j, t) <= 0;
    if (is_person) {
        DR_AUTO(str) struct dr_str text = {};
        dr_str_addf(&text, "%s ", t->quoted);
        dr_str_addn(&text, id, bytes);
        return json_stringn_nocheck(text.data, text.len);
    }
    if (v->who != nullptr && v->other <= v->own) {
        return json_incref(v->who);
    }
    return v->own < INT_MAX ? json_true() : json_null();
}

/* Moves the values of `own`, which are tuples or single texts, from `missing` to e->owners as the
 * people's. */
static void claim_missing(struct subject_search *s, struct edge *e, const json_t *own,
                          json_t *missing)
{
    DR_AUTO(str) struct dr_str id = {};
    DR_JSON_EACH (tuple, own) {
        if (json_object_size(missing) == 0 || !subject_ok(s)) {
            return;
        }
        dr_str_clear(&id);
        for (uint32_t i = 0; i < e->count; i++) {
            const json_t *text = json_is_array(tuple) ? json_array_get(tuple, i) : tuple;
            dr_str_addf(&id, "%s%s", i > 0 ? "\n" : "", json_string_value(text));
        }
        const bool was_missing = json_object_del(missing, dr_str_text(&id)) == 0;
        if (was_missing) {
            subject_put(s, e->owners, dr_str_text(&id), json_true());
        }
    }
}

/* Claims the values that archives have given for a site of the parent's table, and the keys by
 * which that site is searched. */
static void claim_missing_of_site(struct subject_search *s, struct edge *e,
                                  const struct subject_site *site, json_t *missing)
{
    const char *name = dr_arena_printf(s->arena, "%s.%s", subject_record_name(s, site), e->to[0]);
    claim_missing(s, e, json_object_get(s->recalled, name), missing);
    const struct dr_subject_lookup *l = subject_key_lookup(site);
    if (l != nullptr && subject_is_key(e->parent, e->to, e->count)) {
        claim_missing(s, e, site->values[l - site->place->lookup].tuples, missing);
    }
}

/* Leaves only the values that were looked for, and whose owner is still nobody. */
static void keep_ownerless(const struct edge *e, json_t *values)
{
    const char *value;
    json_t *ignored;
    void *next;
    json_object_foreach_safe(values, next, value, ignored)
    {
        if (!json_is_null(json_object_get(e->owners, value))) {
            (void)json_object_del(values, value);
        }
    }
}

/* A parent that is gone was the people's if they are searched by its key. It is still somebody
 * else's while a rollback of their erasure can bring it back. Adds to e->owners, and removes from
 * `values`. */
static void find_missing_owners(struct subject_search *s, struct edge *e, json_t *values)
{
    DR_AUTO(json) json_t *erased = json_object();
    keep_ownerless(e, values);
    claim_missing(s, e, e->tuples, values);
    for (size_t i = 0; json_object_size(values) > 0 && i < s->site_count; i++) {
        if (s->site[i]->table == e->parent) {
            claim_missing_of_site(s, e, s->site[i], values);
            subject_pick_undoable(s, s->site[i], e->to, e->count, false, values, erased);
        }
    }
    DR_JSON_MEMBERS (value, ignored, erased) {
        subject_put(s, e->owners, value, json_string_nocheck(value));
    }
}

/* Reads the parents of the `values` that are new to e->owners, and adds their owners to it. Removes
 * from `values`. The recursion ends, because each parent is nearer to the people. */
// NOLINTNEXTLINE(misc-no-recursion)
static void find_owners(struct judge *j, struct edge *e, json_t *values)
{
    struct subject_search *s = j->search;
    DR_AUTO(json) json_t *tuples = json_array();
    DR_JSON_MEMBERS (value, tuple, values) {
        if (json_object_get(e->owners, value) == nullptr && fits_parent(e, tuple)) {
            subject_push(s, tuples, json_incref(tuple));
            subject_put(s, e->owners, value, json_null());
        }
    }
    struct subject_rowset parents = {};
    subject_rows_each(s, e->parent, e->to, e->count, tuples, subject_rowset_add, &parents);
    const int depth = depth_of(j, e->parent);
    DR_AUTO(free) struct verdict *v = subject_weigh_rows(j, e->parent, parents.rows, depth);
    for (size_t n = 0, bytes = 0; n < parents.ids.count; n++) {
        const char *id = dr_set_key(&parents.ids, n, &bytes);
        DR_AUTO(json) json_t *who = subject_row_owner(j, e->parent, id, bytes, &v[n]);
        note_owner(s, e, json_array_get(parents.rows, n), who);
    }
    find_missing_owners(s, e, values);
    subject_rowset_fini(&parents);
}

/* ---- verdicts ---- */

/* Updates a verdict with an edge that leads to `who`, which is in the form of edge.owners. */
static void note_distance(struct verdict *v, json_t *who, int distance)
{
    if (json_is_true(who) && distance < v->own) {
        v->own = distance;
    }
    if (json_is_string(who) && distance < v->other) {
        v->other = distance;
        v->who = who;
    }
}

/* Where the people have no table, any new value but a placeholder is somebody else, and is added to
 * e->owners as such. */
static void weigh_row(struct judge *j, const struct edge *e, const json_t *row, struct verdict *v)
{
    const int distance = distance_of(j, e);
    if (subject_edge_is_plainly_own(e, row)) {
        note_distance(v, json_true(), distance);
        return;
    }
    DR_AUTO(json) json_t *values = json_object();
    add_edge_values(j->search, e, row, values);
    DR_JSON_MEMBERS (value, ignored, values) {
        if (e->parent == nullptr && json_object_get(e->owners, value) == nullptr &&
            !subject_is_placeholder(value)) {
            subject_put(j->search, e->owners, value, json_string_nocheck(value));
        }
        note_distance(v, json_object_get(e->owners, value), distance);
    }
}

/* Updates the verdict of each row with one edge. */
// NOLINTNEXTLINE(misc-no-recursion)
static void weigh_edge(struct judge *j, struct edge *e, const json_t *rows, size_t count,
                       struct verdict *v)
{
    struct subject_search *s = j->search;
    if (e->parent != nullptr) {
        subject_edge_note_own_parents(s, e);
    }
    DR_AUTO(json) json_t *values = json_object();
    for (size_t n = 0; n < count; n++) {
        const json_t *row = json_array_get(rows, n);
        if (!subject_edge_is_plainly_own(e, row)) {
            add_edge_values(s, e, row, values);
        }
    }
    if (e->parent != nullptr) {
        find_owners(j, e, values);
    }
    for (size_t n = 0; n < count; n++) {
        weigh_row(j, e, json_array_get(rows, n), &v[n]);
    }
}

static bool edge_counts(const struct judge *j, const struct edge *e, const void *holder, int depth)
{
    if (e->holder != holder || (e->is_mention && !j->takes_mentions)) {
        return false;
    }
    return e->parent == nullptr || depth_of(j, e->parent) < depth;
}

// NOLINTNEXTLINE(misc-no-recursion)
struct verdict *subject_weigh_rows(struct judge *j, const void *holder, const json_t *rows,
                                   int depth)
{
    struct subject_search *s = j->search;
    const size_t count = json_array_size(rows);
    struct verdict *v = dr_calloc(count + 1, sizeof *v);
    if (!subject_ok(s) || count == 0) {
        return v;
    }
    for (size_t n = 0; n < count; n++) {
        v[n] = (struct verdict){.own = INT_MAX, .other = INT_MAX};
    }
    for (size_t i = 0; subject_ok(s) && i < j->edge_count; i++) {
        if (edge_counts(j, &j->edge[i], holder, depth)) {
            weigh_edge(j, &j->edge[i], rows, count, v);
        }
    }
    return v;
}
