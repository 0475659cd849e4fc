/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the selections of a legal hold on the people of a search. They ask by values, and in SQL
 * by subqueries too, so that they also select items that are written later. Pure. */
#include "base/words.h"
#include "jobs/subject_erase/walk/search.h"
#include "sql/select/select.h"

constexpr int DEPTH_MAX = 4; /* of subqueries */

/* Appends " OR ... (COLUMNS) IN (", which is false for a row with NULL there. */
static void begin_term(const struct dr_sql_table *t, const char *const *column, size_t count,
                       struct dr_str *sql)
{
    DR_AUTO(str) struct dr_str names = {};
    dr_str_add(sql, " OR ");
    for (size_t i = 0; i < count; i++) {
        const char *name = dr_sql_table_column(t, column[i])->quoted;
        dr_str_addf(sql, "%s IS NOT NULL AND ", name);
        dr_str_addf(&names, "%s%s", i > 0 ? ", " : "", name);
    }
    dr_str_addf(sql, "(%s) IN (", dr_str_text(&names));
}

static void add_listed(const struct dr_sql_table *t, const json_t *job, struct dr_str *sql)
{
    const char *column[DR_KEY_PARTS_MAX];
    const size_t count = dr_json_get_length(job, "keys_columns");
    for (size_t i = 0; i < count; i++) {
        column[i] = json_string_value(json_array_get(json_object_get(job, "keys_columns"), i));
    }
    begin_term(t, column, count, sql);
    for (size_t n = 0; n < dr_json_get_length(job, "keys"); n++) {
        const json_t *key = json_array_get(json_object_get(job, "keys"), n);
        for (size_t i = 0; i < count; i++) {
            dr_str_add(sql, i > 0 ? ", " : n > 0 ? "), (" : "(");
            dr_sql_key_add_literal(t, dr_sql_table_column(t, column[i]),
                                   json_string_value(count > 1 ? json_array_get(key, i) : key),
                                   sql);
        }
    }
    dr_str_add(sql, "))");
}

/* A person's own row is held by its key alone, since their address may pass to somebody else. */
// NOLINTNEXTLINE(misc-no-recursion)
static void add_condition(struct subject_search *s, const struct subject_site *site, int depth,
                          struct dr_str *sql)
{
    DR_AUTO(json) json_t *jobs = subject_jobs(s, site, SUBJECT_ERASE);
    DR_AUTO(json)
    json_t *by_values =
        site->is_person && site->count > 0 ? nullptr : subject_jobs(s, site, SUBJECT_LOOK_AGAIN);
    (void)json_array_extend(jobs, by_values);
    dr_str_add(sql, "1 = 0");
    for (size_t i = 0; i < json_array_size(jobs); i++) {
        add_listed(site->table, json_array_get(jobs, i), sql);
    }
    for (size_t i = 0; depth < DEPTH_MAX && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        const struct dr_sql_table *parent = l->parent->table;
        if (l->child != site || l->is_repeated || parent == site->table) {
            continue;
        }
        DR_AUTO(str) struct dr_str present = {};
        begin_term(site->table, l->key->child_column, l->key->columns.count, sql);
        for (uint32_t k = 0; k < l->key->columns.count; k++) {
            const char *name = dr_sql_table_column(parent, l->key->parent_column[k])->quoted;
            dr_str_addf(sql, "%s%s", k > 0 ? ", " : "SELECT ", name);
            dr_str_addf(&present, "%s IS NOT NULL AND ", name);
        }
        dr_str_addf(sql, " FROM %s WHERE %s(", parent->quoted, dr_str_text(&present));
        add_condition(s, l->parent, depth + 1, sql);
        dr_str_add(sql, "))");
    }
}

/* A job names its items with the same keys as a hold. */
static void add_items(struct subject_search *s, const struct subject_site *site, json_t *holds)
{
    const struct dr_subject_place *p = site->place;
    DR_AUTO(json)
    json_t *jobs = subject_jobs(s, site, site->near_misses > 0 ? SUBJECT_ERASE : SUBJECT_READ);
    DR_JSON_EACH (job, jobs) {
        json_t *hold =
            json_pack("{s:O*, s:O*, s:O*, s:O*}", "filter", json_object_get(job, "filter"), "keys",
                      json_object_get(job, "keys"), "match", json_object_get(job, "match"),
                      "prefixes", json_object_get(job, "prefixes"));
        if (json_object_size(hold) == 0) {
            subject_fail(s, DR_UNSUPPORTED, "%s: this store cannot hold single items", p->where);
        }
        (void)json_object_update_new(hold, json_pack("{s:O*, s:s*, s:s*}", "exact_types",
                                                     json_object_get(job, "exact_types"),
                                                     "database", p->database, "table", p->table));
        subject_push(s, holds, hold);
    }
}

/* Whether a selection by today's values of the lookup may miss later items. The person can get
 * more orders, or another avatar. In SQL, a path or a spelling is only found by a search. */
static bool may_miss_later(const struct subject_search *s, const struct subject_site *root,
                           const struct dr_subject_lookup *l)
{
    const struct subject_site *source = l->source != nullptr ? s->site[l->source->index] : nullptr;
    bool may = source != nullptr && !source->is_person;
    for (const struct dr_subject_term *t = l->term; t < l->term + l->term_count; t++) {
        if (root->table != nullptr && !root->is_person) {
            may |= t->ignores_case || subject_rows_are_sifted(root, t->field);
        }
        for (uint32_t i = 0; !may && source != nullptr && i < t->piece_count; i++) {
            may = t->piece[i].is_reference &&
                  !dr_is_same_text(t->piece[i].text, subject_key_of(source));
        }
    }
    return may;
}

static bool is_indirect(const struct subject_search *s, const struct subject_site *site)
{
    const struct subject_site *root = site->root;
    bool may_miss = root->near_misses > 0 && !root->is_person; /* so it is held by its keys */
    for (uint32_t i = 0; i < root->place->lookup_count; i++) {
        may_miss |= may_miss_later(s, root, &root->place->lookup[i]);
    }
    return may_miss;
}

json_t *subject_holds(struct subject_search *s)
{
    json_t *places = json_array();
    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->is_mention) {
            continue;
        }
        json_t *holds = json_array();
        if (site->table != nullptr) {
            DR_AUTO(str) struct dr_str sql = {};
            add_condition(s, site, 0, &sql);
            subject_push(s, holds,
                         json_pack("{s:s, s:s, s:s}", "database", site->table->schema, "table",
                                   site->table->listed_name, "own", sql.data));
        } else {
            add_items(s, site, holds);
        }
        subject_push(s, places,
                     json_pack("{s:s, s:b, s:o}", "store", site->place->url, "indirect",
                               is_indirect(s, site), "selections", holds));
    }
    return places;
}
