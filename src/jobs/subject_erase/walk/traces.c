/* SPDX-License-Identifier: Apache-2.0 */
/* Notes what only the people's rows can tell, before an erasure removes them: which personal rows
 * outside the map they refer to or are mentioned by (s->left_parents, as rows of "still_found").
 * These are never erased. addresses.c does the same for further addresses. The search's thread. */
#include <string.h>

#include "base/unicode.h"
#include "base/words.h"
#include "data/warning.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/walk/addresses.h"
#include "jobs/subject_erase/walk/archives.h"
#include "jobs/subject_erase/walk/search.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/table/outline.h"

constexpr int THIRD_PARTIES_PER_ROUND = 1000;
constexpr int MENTIONS_MAX = 10000;

/* ---- choosing columns ---- */

/* A child that is only listed for its mentions has no rows. */
static bool has_own_rows(const struct subject_search *s, const struct subject_site *site)
{
    bool is_reached = site->root == site;
    for (size_t i = 0; !is_reached && i < s->link_count; i++) {
        is_reached = s->link[i]->child == site;
    }
    return site->table != nullptr && !site->is_mention && is_reached;
}

static bool is_erased(const struct subject_search *s, const struct subject_site *site)
{
    return site->action != DR_SUBJECT_KEEP && has_own_rows(s, site);
}

static bool leads_to(const struct dr_sql_table *t, const struct dr_sql_foreign_key *k,
                     const char *schema, const char *name)
{
    return k->columns.count > 0 && k->columns.count <= DR_KEY_PARTS_MAX &&
           strcmp(k->parent_schema, schema) == 0 &&
           (t->dialect == DR_SQL_SQLITE ? strcasecmp : strcmp)(k->parent_table, name) == 0;
}

static const char *last_column(const struct dr_sql_foreign_key *k)
{
    return k->child_column[k->columns.count - 1];
}

bool subject_is_excused(const json_t *reasons, const char *schema, const char *table,
                        const char *column)
{
    DR_AUTO(free)
    char *name = dr_asprintf("%s.%s%s%s", schema, table, column != nullptr ? "." : "",
                             column != nullptr ? column : "");
    return json_object_get(reasons, name) != nullptr ||
           json_object_get(reasons, name + strlen(schema) + 1) != nullptr;
}

static bool is_excused(const struct subject_search *s, const struct subject_site *site,
                       const struct dr_sql_foreign_key *k, const char *column)
{
    return subject_is_excused(json_object_get(s->map->not_personal, site->place->store),
                              k->parent_schema, k->parent_table, column);
}

static bool leaves_map(const struct subject_search *s, const struct subject_site *site,
                       const struct dr_sql_foreign_key *k)
{
    bool does = k->columns.count > 0 && k->columns.count <= DR_KEY_PARTS_MAX &&
                !dr_guess_is_mention(last_column(k)) && !dr_guess_is_lookup(k->parent_table);
    for (size_t i = 0; does && i < s->site_count; i++) {
        const struct subject_site *other = s->site[i];
        does = other->db != site->db ||
               !leads_to(site->table, k, other->table->schema, other->table->listed_name) ||
               !has_own_rows(s, other);
    }
    if (does) { /* decisions.c reports any other */
        const struct dr_subject_link *decision = subject_find_decision(s, site->table, k);
        does = decision != nullptr && decision->meaning != DR_SUBJECT_NO_MEANING;
    }
    return does && !is_excused(s, site, k, nullptr);
}

/* The independent search reports the tables that the login may not read. */
static bool has_personal_parent(struct subject_search *s, const struct subject_site *site,
                                const struct dr_sql_foreign_key *k)
{
    struct dr_sql_table *t = nullptr;
    const enum dr_code rc = dr_sql_table_read(site->db, k->parent_schema, k->parent_table,
                                              DR_SQL_UNENFORCED, &t, &s->err);
    if (rc == DR_DENIED || rc == DR_NOT_FOUND || !subject_check(s, site, rc)) {
        return false;
    }
    DR_AUTO(json) json_t *columns = dr_outline_columns(t);
    bool is_personal = false;
    for (uint32_t i = 0; subject_have(s, columns != nullptr) && i < json_array_size(columns); i++) {
        is_personal =
            is_personal || (dr_guess_is_personal(t->listed_name, json_array_get(columns, i)) &&
                            !is_excused(s, site, k, t->column[i].name));
    }
    dr_sql_table_destroy(t);
    return is_personal;
}

static void trace(struct subject_search *s, struct subject_site *site, const char *column,
                  uint64_t use)
{
    uint64_t *known = dr_set_put(&site->traced, column, strlen(column));
    *known = use != SUBJECT_TRACE_KEY_PART ? use : *known;
    subject_site_need_rows(s, site);
}

static void choose_columns(struct subject_search *s, struct subject_site *site)
{
    const struct dr_sql_table *t = site->table;
    subject_addresses_choose(s, site);
    for (uint32_t i = 0; subject_ok(s) && i < t->foreign_key_count; i++) {
        const struct dr_sql_foreign_key *k = &t->foreign_key[i];
        const bool is_traced = leaves_map(s, site, k) && has_personal_parent(s, site, k);
        for (uint32_t n = 0; is_traced && n < k->columns.count; n++) {
            trace(s, site, k->child_column[n],
                  n + 1 == k->columns.count ? SUBJECT_TRACE_KEY + i : SUBJECT_TRACE_KEY_PART);
        }
    }
}

/* An order that only loses its customer's id may still have that customer's street. */
static void choose_personal(struct subject_search *s, struct subject_link *l)
{
    const struct dr_sql_table *t = l->table, *people = l->parent->table;
    const json_t *reasons = json_object_get(s->map->not_personal, l->parent->place->store);
    if (!l->is_mention || l->is_repeated || !l->parent->is_person || !is_erased(s, l->parent) ||
        !dr_guess_is_owner(last_column(l->key), people->listed_name) || subject_is_anchor(s, t) ||
        t->has_unreadable_column || subject_has_other_people(t, l->key) ||
        subject_is_excused(reasons, t->schema, t->listed_name, nullptr)) {
        return;
    }
    DR_AUTO(json) json_t *columns = dr_outline_columns(t);
    for (uint32_t i = 0; subject_have(s, columns != nullptr) && i < json_array_size(columns); i++) {
        if (dr_guess_is_personal(t->listed_name, json_array_get(columns, i)) &&
            !subject_is_excused(reasons, t->schema, t->listed_name, t->column[i].name)) {
            (void)dr_set_add_text(&l->personal, t->column[i].name);
        }
    }
}

/* All parents are described by the same few statements. */
void subject_traces_choose(struct subject_search *s)
{
    dr_sqldb_catalog_begin();
    for (size_t i = 0; s->is_erasing && subject_ok(s) && i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        const uint32_t count = is_erased(s, site) ? site->table->foreign_key_count : 0;
        for (uint32_t n = 0; n < count; n++) {
            const struct dr_sql_foreign_key *k = &site->table->foreign_key[n];
            if (leaves_map(s, site, k)) {
                dr_sqldb_catalog_expect(site->db, k->parent_schema, k->parent_table);
            }
        }
    }
    for (size_t i = 0; s->is_erasing && subject_ok(s) && i < s->site_count; i++) {
        if (is_erased(s, s->site[i])) {
            choose_columns(s, s->site[i]);
        }
    }
    dr_sqldb_catalog_end();
    for (size_t i = 0; s->is_erasing && subject_ok(s) && i < s->link_count; i++) {
        choose_personal(s, s->link[i]);
    }
}

/* ---- values that somebody else has too ---- */

struct sieve {
    struct subject_search *search;
    const struct subject_site *site; /* whose table is read */
    const char *const *column;
    uint32_t count;
    json_t *values; /* as subject_combine makes them; it loses those of other people's items */
    bool is_folded;
    const char *confirmed_by; /* a row without it does not count; or NULL */
    const char *owner;        /* nor does one without a value there; or NULL */
};

static void drop_others(void *arg, json_t *row, const char *id, size_t bytes)
{
    const struct sieve *v = arg;
    if (v->site->table != nullptr ? subject_is_own(v->search, v->site->table, id, bytes)
                                  : dr_set_has(&v->site->seen.ids, id, bytes)) {
        return;
    }
    const bool lacks_owner =
        v->owner != nullptr && subject_join(v->search, row, &v->owner, 1)[0] == '\0';
    if (lacks_owner || !subject_is_confirmed(row, v->confirmed_by)) {
        return;
    }
    json_t *theirs = json_object(), *ignored;
    const char *text;
    DR_AUTO(str) struct dr_str folded = {};
    subject_combine(v->search, row, v->column, v->count, theirs);
    json_object_foreach(theirs, text, ignored)
    {
        dr_unicode_fold(text, strlen(text), &folded);
        (void)json_object_del(v->values, v->is_folded ? dr_str_text(&folded) : text);
    }
    json_decref(theirs);
}

/* What the people's archived rows have in a traced column, or NULL. */
static json_t *recall(struct subject_search *s, const struct subject_site *site, const char *column)
{
    const char *name = dr_arena_printf(s->arena, "%s.%s", subject_record_name(s, site), column);
    return subject_ok(s) ? json_object_get(s->recalled, name) : nullptr;
}

/* ---- parents ---- */

static const struct dr_sql_foreign_key *traced_key(const struct subject_site *site, size_t n)
{
    const char *name = dr_set_key(&site->traced, n, nullptr);
    const uint64_t use = dr_set_get(&site->traced, name, strlen(name));
    return use >= SUBJECT_TRACE_KEY ? &site->table->foreign_key[use - SUBJECT_TRACE_KEY] : nullptr;
}

/* A shop's address may have millions of orders, so each round reads only a few rows of others. If
 * the server cannot tell in time, the parents count as the person's. */
void subject_drop_shared_parents(struct subject_search *s, const struct subject_site *site,
                                 const struct dr_sql_foreign_key *k, json_t *values)
{
    struct sieve v = {s, site, k->child_column, k->columns.count, .values = values};
    uint64_t rows_max = THIRD_PARTIES_PER_ROUND;
    for (size_t i = 0; i < s->site_count; i++) {
        rows_max += s->site[i]->table == site->table ? s->site[i]->count : 0;
    }
    for (size_t asked = 0; subject_ok(s) && asked != json_object_size(values);) {
        json_t *tuples = json_array(), *tuple;
        const char *id;
        json_object_foreach(values, id, tuple)
        {
            subject_push(s, tuples, json_incref(tuple));
        }
        asked = json_object_size(values);
        subject_rows_some(s, site->table, k, tuples, rows_max, drop_others, &v);
        s->rc = s->rc == DR_BUSY || s->rc == DR_UNREACHABLE ? DR_OK : s->rc;
        json_decref(tuples);
    }
}

/* Returns the parents to which only the people's rows refer. Only the same table and those of
 * people are asked: what else refers to an account may well be the person's own. */
static json_t *find_parents(struct subject_search *s, const struct subject_site *site,
                            const struct dr_sql_foreign_key *k)
{
    json_t *values = json_object();
    for (size_t i = 0; i < s->site_count; i++) {
        const json_t *rows = s->site[i]->table == site->table && s->site[i]->traced.count > 0
                                 ? s->site[i]->rows
                                 : nullptr;
        if (json_array_size(rows) > 0 && i < site->index) {
            return values; /* that site reports them */
        }
        for (size_t n = 0; n < json_array_size(rows); n++) {
            subject_combine(s, json_array_get(rows, n), k->child_column, k->columns.count, values);
        }
    }
    if (k->columns.count == 1) {
        subject_combine(s, recall(s, site, last_column(k)), (const char *[]){""}, 1, values);
    }
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *asked = s->site[i];
        const bool is_asked = asked == site || (asked->is_person && asked->db == site->db &&
                                                asked->table != site->table);
        for (size_t n = 0; is_asked && n < asked->traced.count; n++) {
            const struct dr_sql_foreign_key *other = traced_key(asked, n);
            if (other != nullptr &&
                leads_to(asked->table, other, k->parent_schema, k->parent_table) &&
                (other != k ||
                 !subject_is_unique(site->table, k->child_column, k->columns.count))) {
                subject_drop_shared_parents(s, asked, other, values);
            }
        }
    }
    return values;
}

static void note_parents(struct subject_search *s, const struct subject_site *site,
                         const struct dr_sql_foreign_key *k)
{
    DR_AUTO(json) json_t *values = find_parents(s, site, k);
    const char *name = site->table->listed_name;
    const struct dr_subject_link *decision = subject_find_decision(s, site->table, k);
    if (decision != nullptr && decision->meaning == DR_SUBJECT_UNRELATED) {
        subject_note_decided(s, decision, "stay, although only the person's rows refer to them",
                             json_object_size(values));
    } else if (json_object_size(values) > 0) {
        subject_push(s, s->left_parents,
                     json_pack("{s:s, s:s++, s:s, s:s++, s:I, s:b}", "store", site->place->store,
                               "table", k->parent_schema, ".", k->parent_table, "column",
                               k->parent_column[k->columns.count - 1], "holds", name, ".",
                               last_column(k), "items", (json_int_t)json_object_size(values),
                               "kept", false));
        dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
                "%s looks personal and is not in the map; rows that stay, "
                "although only the person's %s.%s refers to them: %zu; add an "
                "entry for that table, or list it under \"not_personal\"",
                k->parent_table, name, last_column(k), json_object_size(values));
    }
}

/* ---- rows that only mention the people ---- */

struct mentions {
    struct subject_search *search;
    const struct subject_link *link;
    const char *column; /* one that has a value */
    json_int_t count;
};

static void count_personal(void *arg, json_t *row, const char *id, size_t bytes)
{
    struct mentions *m = arg;
    for (size_t i = 0; i < m->link->personal.count; i++) {
        const char *name = dr_set_key(&m->link->personal, i, nullptr);
        if (json_string_length(json_object_get(row, name)) > 0 &&
            !subject_is_own(m->search, m->link->table, id, bytes)) {
            m->column = name;
            m->count++;
            return;
        }
    }
}

static void note_mentions(struct subject_search *s, const struct subject_link *l)
{
    const struct dr_sql_foreign_key *k = l->key;
    struct mentions m = {.search = s, .link = l};
    DR_AUTO(json)
    json_t *tuples = subject_rows_tuples(s, l->parent, 0, k->parent_column, k->columns.count);
    subject_rows_some(s, l->table, k, tuples, MENTIONS_MAX, count_personal, &m);
    if (m.count == 0) {
        return;
    }
    subject_push(s, s->left_parents,
                 json_pack("{s:s, s:s++, s:s, s:s, s:I, s:b}", "store", l->parent->place->store,
                           "table", l->table->schema, ".", l->table->listed_name, "column",
                           m.column, "holds", last_column(k), "items", m.count, "kept", false));
    dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
            "%s.%s is only a mention, so rows stay that may describe the person "
            "in %s: %" JSON_INTEGER_FORMAT "; make it an owner and delete or mask "
            "them, or list that column under \"not_personal\"",
            l->table->listed_name, last_column(k), m.column, m.count);
}

/* ---- texts that somebody else has too ---- */

/* Compares the sieve's only column with its values, whatever their case. */
static void sift_texts(struct sieve v)
{
    struct dr_subject_term term = {.field = v.column[0],
                                   .where = v.site->place->where,
                                   .ignores_case = true,
                                   .piece_count = 1,
                                   .piece = {{"address", true}}};
    struct dr_subject_lookup lookup = {.source = v.site->place, .term_count = 1, .term = &term};
    struct dr_subject_place place = *v.site->place;
    DR_AUTO(json) json_t *items = json_array();
    DR_JSON_MEMBERS (text, ignored, v.values) {
        subject_push(v.search, items, json_pack("{s:s}", "address", text));
    }
    place.lookup = &lookup;
    place.lookup_count = 1;
    if (json_array_size(items) > 0) {
        subject_site_stand_in(v.search, v.site, &place, items, drop_others, &v);
    }
}

void subject_drop_taken_texts(struct subject_search *s, const struct subject_site *site,
                              const char *field, const char *confirmed_by, json_t *folded)
{
    sift_texts((struct sieve){s, site, &field, 1, folded, true, .confirmed_by = confirmed_by});
}

void subject_drop_owned_texts(struct subject_search *s, const struct subject_site *site,
                              const char *field, const char *owner, json_t *folded)
{
    if (!subject_ok(s)) {
        return;
    }
    sift_texts((struct sieve){s, site, &field, 1, folded, true, .owner = owner});
    if (s->rc == DR_BUSY || s->rc == DR_UNREACHABLE) {
        s->rc = DR_OK;
    }
}

void subject_traces_follow(struct subject_search *s)
{
    json_decref(s->left_parents);

    s->left_parents = json_array();

    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        for (size_t n = 0; n < site->traced.count; n++) {
            const char *name = dr_set_key(&site->traced, n, nullptr);
            if (traced_key(site, n) != nullptr &&
                (json_array_size(site->rows) > 0 || recall(s, site, name) != nullptr)) {
                note_parents(s, site, traced_key(site, n));
            }
        }
    }
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        if (s->link[i]->personal.count > 0) {
            note_mentions(s, s->link[i]);
        }
    }
    subject_addresses_follow(s);
}
