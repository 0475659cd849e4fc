/* SPDX-License-Identifier: Apache-2.0 */
/* Accounts for each row that a link ties to the person's rows, and that the walk has not taken.
 * The links come from the database as well as from the map, so one that the map lacks is counted
 * too. Such a row either stays by a decision, which s->decided_links names, or its link is *open*,
 * and the erasure is not verified. The search's thread. */
#include <string.h>

#include "data/warning.h"
#include "jobs/subject_erase/walk/search.h"

constexpr int LINKS_SHOWN = 5;

static const char shared_and_undecided[] =
    "they also belong to somebody else; give the link \"shared: keep\" or \"shared: erase\"";
static const char shared_and_kept[] = "stay, because they also belong to others";

/* ---- the lists ---- */

/* Adds `rows` to the entry of `list` that is otherwise equal to `entry`, which it takes. */
static void add_rows(struct subject_search *s, json_t *list, json_t *entry, size_t rows)
{
    DR_AUTO(json) json_t *own = entry;
    DR_JSON_EACH (known, list) {
        subject_put(s, own, "rows", dr_json_share(known, "rows"));
        if (json_equal(known, own)) {
            dr_json_increase(known, "rows", (json_int_t)rows);
            return;
        }
    }
    if (rows > 0) {
        subject_put(s, own, "rows", json_integer((json_int_t)rows));
        subject_push(s, list, json_incref(own));
    }
}

void subject_note_decided(struct subject_search *s, const struct dr_subject_link *decision,
                          const char *outcome, size_t rows)
{
    add_rows(s, s->decided_links,
             json_pack("{s:s, s:s, s:s, s:i, s:s}", "store", decision->store, "link",
                       decision->name, "meaning", dr_subject_meaning_name(decision->meaning),
                       "rows", 0, "outcome", outcome),
             rows);
}

/* `advice` says why the link is open, and what to do. */
static void note_open(struct subject_search *s, const char *store, const char *name,
                      enum dr_subject_meaning meaning, const char *advice, size_t rows)
{
    add_rows(s, s->open_links,
             json_pack("{s:s, s:s, s:s, s:i, s:s}", "store", store, "link", name, "meaning",
                       dr_subject_meaning_name(meaning), "rows", 0, "advice", advice),
             rows);
}

static const char *advise_decision(const struct dr_subject_link *entry)
{
    if (entry == nullptr) {
        return "the link has no decision; list it under \"links\"";
    }
    if (entry->proposed == DR_SUBJECT_NO_MEANING) {
        return "the link has no decision; replace its \"undecided\" with a meaning";
    }
    if (entry->review != nullptr) {
        return "the link has no decision; answer its \"review\", and remove that";
    }
    return "the entry of its table has a \"review\"; answer it, and remove it";
}

/* ---- rows that refer to the person's ---- */

/* Those that are not the person's. */
struct referrers {
    struct subject_search *search;
    const struct dr_sql_table *table;
    const char *const *column;
    uint32_t column_count;
    size_t rows;
    json_t *values;         /* by which they refer; or NULL */
    struct dr_set *cleared; /* gets their ids; or NULL */
};

static void take_foreign(void *arg, json_t *row, const char *id, size_t bytes)
{
    struct referrers *r = arg;
    if (subject_is_own(r->search, r->table, id, bytes)) {
        return;
    }
    r->rows++;
    if (r->cleared != nullptr && !dr_set_add(r->cleared, id, bytes)) {
        r->search->cleared_again++;
    }
    if (r->values != nullptr) {
        subject_combine(r->search, row, r->column, r->column_count, r->values);
    }
}

/* Adds their references to `values`, which may be NULL. Several sites may have the same parent, so
 * `asked` has the keys that are counted already. With `is_cleared`, only parents count that are
 * erased, and the rows go to their table's `cleared`. */
static size_t count_referrers(struct subject_search *s, const struct subject_link *l,
                              bool is_cleared, json_t *asked, json_t *values)
{
    const struct dr_sql_foreign_key *k = l->key;
    DR_AUTO(json) json_t *parents = json_array();
    json_t *keys = subject_member(asked, subject_link_name(s, l->table, k), json_object);
    for (size_t n = 0; n < l->parent->seen.ids.count; n++) {
        json_t *row = json_array_get(l->parent->seen.rows, n);
        const size_t before = json_object_size(keys);
        if (!is_cleared || !subject_is_blocked(s, l->parent, n)) {
            subject_combine(s, row, k->parent_column, k->columns.count, keys);
        }
        if (json_object_size(keys) > before) {
            subject_push(s, parents, json_incref(row));
        }
    }
    DR_AUTO(json)
    json_t *tuples = subject_tuples_of(s, parents, 0, k->parent_column, k->columns.count);
    struct referrers r = {s, l->table, k->child_column, k->columns.count, .values = values};
    r.cleared = is_cleared ? &s->table[subject_table_index(s, l->table)].cleared : nullptr;
    subject_rows_each(s, l->table, k->child_column, k->columns.count, tuples, take_foreign, &r);
    return r.rows;
}

/* For rows that have a decision, but keep the person's row from being deleted. */
static const char *advise_on_blocking(const struct subject_link *l)
{
    const bool is_nullable = subject_key_is_nullable(l->table, l->key);
    if (l->child != nullptr && is_nullable) {
        return "they also belong to somebody else; give the link \"shared: erase\", or make it a "
               "mention";
    }
    if (l->child != nullptr) {
        return "they also belong to somebody else; give the link \"shared: erase\", or mask the "
               "rows that they refer to";
    }
    if (is_nullable) {
        return "they refer to rows that are to be deleted; make the link a mention or an owner";
    }
    return "the column cannot be NULL; change those rows first, make the link an owner, or mask "
           "the rows that they refer to";
}

/* Why other rows make the link open, or NULL if they stay by its decision. */
static const char *advise_on_link(const struct subject_search *s, const struct subject_link *l)
{
    if (l->lacks_rule) {
        return "the entry of their table speaks only for the rows that it finds; add one without "
               "\"find\" that says what happens to these";
    }
    if (l->meaning == DR_SUBJECT_NO_MEANING) {
        return advise_decision(l->decision);
    }
    if (s->wants_items && l->sharing == DR_SUBJECT_SHARED_ERASE) {
        return nullptr; /* an erasure would take them */
    }
    if (subject_link_may_block(s, l)) {
        return advise_on_blocking(l);
    }
    return l->child != nullptr && l->sharing == DR_SUBJECT_UNDECIDED ? shared_and_undecided
                                                                     : nullptr;
}

/* Counts other people's rows under the link as decided or open. An open link blocks their
 * parents. */
static void report_referrers(struct subject_search *s, const struct subject_link *l, json_t *asked)
{
    const char *advice = advise_on_link(s, l);
    if (advice == nullptr && l->child == nullptr) {
        return; /* see subject_decisions_report_mentions */
    }
    DR_AUTO(json) json_t *values = json_object();
    const size_t rows = count_referrers(s, l, false, asked, values);
    if (advice == nullptr) {
        subject_note_decided(s, l->decision, shared_and_kept, rows);
        return;
    }
    const char *name =
        l->decision != nullptr ? l->decision->name : subject_link_name(s, l->table, l->key);
    note_open(s, l->parent->place->store, name, l->meaning, advice, rows);
    subject_block_rows(s, l->parent->table, l->key->parent_column, l->key->columns.count, values);
}

void subject_decisions_report_mentions(struct subject_search *s)
{
    DR_AUTO(json) json_t *asked = json_object();
    s->cleared_again = 0;
    for (size_t i = 0; i < s->table_count; i++) {
        dr_set_fini(&s->table[i].cleared);
    }
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        if (l->decision == nullptr || l->is_repeated || l->child != nullptr ||
            advise_on_link(s, l) != nullptr) {
            continue;
        }
        const bool is_cleared = l->parent->action == DR_SUBJECT_DELETE;
        subject_note_decided(s, l->decision, is_cleared ? "lose the reference" : "stay",
                             count_referrers(s, l, is_cleared, asked, nullptr));
    }
}

/* ---- rows that a link's lookup finds ---- */

struct finds {
    struct referrers foreign;
    const struct subject_site *site;
    uint32_t lookup;
    json_t *people; /* positions of those whose identity such a row has */
};

static void take_found(void *arg, json_t *row, const char *id, size_t bytes)
{
    struct finds *f = arg;
    const size_t before = f->foreign.rows;
    take_foreign(&f->foreign, row, id, bytes);
    if (f->foreign.rows > before && f->site->place->lookup[f->lookup].source == nullptr) {
        (void)subject_values_match(f->foreign.search, f->site, f->lookup, row, f->people);
    }
}

/* The site of an undecided link has its rows. Another has left them out, so they are read again. */
static void each_found(struct subject_search *s, struct finds *f)
{
    const struct subject_site *site = f->site;
    if (site->is_mention) {
        for (size_t n = 0, bytes = 0; n < site->seen.ids.count; n++) {
            const char *id = dr_set_key(&site->seen.ids, n, &bytes);
            take_found(f, json_array_get(site->seen.rows, n), id, bytes);
        }
        return;
    }
    struct dr_subject_place alone = *site->place;
    alone.lookup += f->lookup;
    alone.lookup_count = 1;
    const struct dr_subject_place *source = alone.lookup->source;
    const json_t *given =
        source != nullptr ? subject_source_items(s->site[source->index]) : s->people;
    subject_site_stand_in(s, site, &alone, given, take_found, f);
}

static bool deletes_rows_of(const struct subject_search *s, const struct dr_sql_table *t)
{
    for (size_t i = 0; t != nullptr && i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->table == t && site->action == DR_SUBJECT_DELETE && site->count > 0) {
            return true;
        }
    }
    return false;
}

/* As advise_on_link. `source` is NULL for an identity. */
static const char *advise_on_lookup(const struct subject_search *s, const struct subject_site *site,
                                    const struct dr_subject_link *link,
                                    const struct dr_sql_table *source)
{
    if (link->meaning == DR_SUBJECT_NO_MEANING) {
        return advise_decision(link);
    }
    if (site->action == DR_SUBJECT_KEEP || site->sharing == DR_SUBJECT_SHARED_ERASE) {
        return nullptr;
    }
    if (deletes_rows_of(s, source)) {
        return "they also belong to somebody else; give the link \"shared: erase\", or make it "
               "unrelated";
    }
    return site->place->sharing == DR_SUBJECT_UNDECIDED ? shared_and_undecided : nullptr;
}

/* Counts other people's rows that the lookup finds as decided or open. An open link blocks the rows
 * that have given the values. */
static void report_lookup(struct subject_search *s, const struct subject_site *site, uint32_t i)
{
    const struct dr_subject_lookup *l = &site->place->lookup[i];
    const struct dr_sql_table *source =
        l->source != nullptr ? s->site[l->source->index]->table : nullptr;
    DR_AUTO(json) json_t *values = json_object(), *people = json_array();
    struct finds f = {{s, site->table, &l->term[0].field, 1, .values = values}, site, i, people};
    each_found(s, &f);
    const char *advice = advise_on_lookup(s, site, l->link, source);
    if (advice == nullptr) {
        subject_note_decided(s, l->link, shared_and_kept, f.foreign.rows);
        return;
    }
    note_open(s, l->link->store, l->link->name, l->link->meaning, advice, f.foreign.rows);
    if (source != nullptr) {
        subject_block_rows(s, source, &l->term[0].piece[0].text, 1, values);
    } else {
        subject_block_people(s, people);
    }
}

/* `site` is of a place that a link implies. */
static void report_place(struct subject_search *s, const struct subject_site *site)
{
    const struct dr_subject_link *link = site->place->link;
    if (link->meaning == DR_SUBJECT_MENTION) {
        subject_note_decided(s, link, "lose the reference", site->count);
    } else if (link->meaning == DR_SUBJECT_NO_MEANING) {
        report_lookup(s, site, 0); /* its lookups differ only in their "when" */
    } else if (link->meaning == DR_SUBJECT_OWNER && site->shared > 0) {
        for (uint32_t i = 0; i < site->place->lookup_count; i++) {
            report_lookup(s, site, i);
        }
    }
}

/* ---- rows that the person's refer to ---- */

static bool is_erased(const struct subject_site *site)
{
    return site->table != nullptr && site->action != DR_SUBJECT_KEEP && !site->is_mention &&
           !site->is_unreached;
}

static bool is_undecided(const struct dr_subject_link *entry)
{
    return entry == nullptr || entry->meaning == DR_SUBJECT_NO_MEANING;
}

typedef void key_visit(struct subject_search *s, struct subject_site *site,
                       const struct dr_sql_foreign_key *k, const struct dr_subject_link *entry);

/* Visits the keys without a decision that lead out of the rows that the erasure changes. */
static void each_undecided_key(struct subject_search *s, key_visit *visit)
{
    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        for (uint32_t n = 0; is_erased(site) && n < site->table->foreign_key_count; n++) {
            const struct dr_sql_foreign_key *k = &site->table->foreign_key[n];
            const struct dr_subject_link *entry = subject_find_decision(s, site->table, k);
            if (is_undecided(entry) && k->columns.count > 0 &&
                k->columns.count <= DR_KEY_PARTS_MAX) {
                visit(s, site, k, entry);
            }
        }
        for (size_t n = 0; is_erased(site) && n < s->reference_count; n++) {
            const struct subject_reference *r = &s->reference[n];
            const bool is_relation = !r->is_declared && !r->key->is_implied;
            if (r->table == site->table && is_relation && is_undecided(r->decision)) {
                visit(s, site, r->key, r->decision);
            }
        }
    }
}

static void need_key(struct subject_search *s, struct subject_site *site,
                     const struct dr_sql_foreign_key *k, const struct dr_subject_link *entry)
{
    for (uint32_t i = 0; i < k->columns.count; i++) {
        subject_table_need(s, site->table, k->child_column[i]);
    }
    subject_site_need_rows(s, site);
}

/* Removes the keys of the person's own rows, which are accounted for already. */
static void drop_own_parents(struct subject_search *s, const struct subject_site *site,
                             const struct dr_sql_foreign_key *k, json_t *values)
{
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        const bool is_same =
            l->table == site->table && subject_is_same_columns(l->table, l->key, k);
        DR_JSON_EACH (row, is_same ? l->parent->rows : nullptr) {
            (void)json_object_del(
                values, subject_join(s, row, l->key->parent_column, l->key->columns.count));
        }
    }
}

/* A parent that no other row refers to may be the person's, as the address of an order is. Notes
 * the link as open, and blocks the rows that refer to such a parent. */
static void report_parents(struct subject_search *s, struct subject_site *site,
                           const struct dr_sql_foreign_key *k, const struct dr_subject_link *entry)
{
    DR_AUTO(json) json_t *values = json_object();
    DR_JSON_EACH (row, site->rows) {
        subject_combine(s, row, k->child_column, k->columns.count, values);
    }
    drop_own_parents(s, site, k, values);
    subject_drop_shared_parents(s, site, k, values);
    const char *name = entry != nullptr ? entry->name : subject_link_name(s, site->table, k);
    note_open(s, site->place->store, name, DR_SUBJECT_NO_MEANING, advise_decision(entry),
              json_object_size(values));
    subject_block_rows(s, site->table, k->child_column, k->columns.count, values);
}

/* The person's row is all that leads from them to a former address, so it must stay. Notes the link
 * as open, and blocks that row. */
static void report_identities(struct subject_search *s, const struct subject_identity_column *c)
{
    const struct dr_subject_link *entry = c->decision;
    DR_AUTO(json) json_t *values = json_object();
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        DR_JSON_EACH (row, site->table == c->table && !site->is_mention ? site->rows : nullptr) {
            subject_combine(s, row, &c->column, 1, values);
        }
    }
    note_open(s, entry->store, entry->name, entry->meaning, advise_decision(entry),
              json_object_size(values));
    subject_block_rows(s, c->table, &c->column, 1, values);
}

/* ---- all links ---- */

void subject_decisions_prepare(struct subject_search *s)
{
    each_undecided_key(s, need_key);
    for (size_t n = 0; n < s->identity_column_count; n++) {
        for (size_t i = 0; i < s->site_count; i++) {
            if (s->site[i]->table == s->identity_column[n].table) {
                subject_site_need_rows(s, s->site[i]);
            }
        }
    }
}

/* One warning for all links with the same advice. */
static void warn_of_open(struct subject_search *s, const char *advice)
{
    DR_AUTO(str) struct dr_str links = {};
    size_t count = 0;
    DR_JSON_EACH (row, s->open_links) {
        if (dr_json_has_text(row, "advice", advice) && count++ < LINKS_SHOWN) {
            dr_str_addf(&links, "%s%s (%lld)", count > 1 ? ", " : "",
                        dr_json_get_string(row, "link"), dr_json_get_integer(row, "rows"));
        }
    }
    if (count > LINKS_SHOWN) {
        dr_str_addf(&links, " and %zu more links", count - LINKS_SHOWN);
    }
    dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
            "an erasure is not verified, because rows stay under %s: %s", dr_str_text(&links),
            advice);
}

static void warn(struct subject_search *s)
{
    DR_AUTO(set) struct dr_set said = {};
    DR_JSON_EACH (row, s->open_links) {
        if (dr_set_add_text(&said, dr_json_get_string(row, "advice"))) {
            warn_of_open(s, dr_json_get_string(row, "advice"));
        }
    }
    DR_JSON_EACH (row, s->unused_identities) {
        dr_warn(s->warnings, DR_WARN_NOT_SEARCHED,
                "%s: values that are not searched for, because %s: %lld",
                dr_json_get_string(row, "link"), dr_json_get_string(row, "reason"),
                dr_json_get_integer(row, "values"));
    }
}

void subject_decisions_report(struct subject_search *s)
{
    DR_AUTO(json) json_t *asked = json_object();
    (void)json_array_clear(s->decided_links);
    (void)json_array_clear(s->open_links);
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        if (l->child != nullptr && l->child->is_mention) {
            subject_note_decided(s, l->decision, "lose the reference", l->child->count);
        } else if (!l->is_repeated && (l->child == nullptr || l->child->withheld->count > 0)) {
            report_referrers(s, l, asked);
        }
    }
    each_undecided_key(s, report_parents);
    for (size_t i = 0; i < s->identity_column_count; i++) {
        if (is_undecided(s->identity_column[i].decision)) {
            report_identities(s, &s->identity_column[i]);
        }
    }
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->place->link != nullptr && s->site[i]->root == s->site[i]) {
            report_place(s, s->site[i]);
        }
    }
    warn(s);
}
