/* SPDX-License-Identifier: Apache-2.0 */
/* Simple facts about keys, tables and masks, which several parts of the walk need. Pure. */
#include <string.h>

#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/walk/search.h"
#include "sql/table/columns.h"
#include "sql/table/outline.h"

bool subject_key_is_nullable(const struct dr_sql_table *t, const struct dr_sql_foreign_key *k)
{
    for (uint32_t i = 0; i < k->columns.count; i++) {
        const struct dr_sql_column *c = dr_sql_table_column(t, k->child_column[i]);
        if (c == nullptr || !c->is_nullable) {
            return false;
        }
    }
    return true;
}

bool subject_key_resets(const struct dr_sql_foreign_key *k)
{
    return k->on_delete == DR_SQL_SET_NULL || k->on_delete == DR_SQL_SET_DEFAULT;
}

bool subject_key_has_column(const struct dr_sql_table *t, const struct dr_sql_foreign_key *k,
                            const char *name)
{
    for (uint32_t i = 0; i < k->columns.count; i++) {
        if (dr_sql_table_column(t, name) == dr_sql_table_column(t, k->child_column[i])) {
            return true;
        }
    }
    return false;
}

bool subject_is_same_columns(const struct dr_sql_table *t, const struct dr_sql_foreign_key *a,
                             const struct dr_sql_foreign_key *b)
{
    bool is_same = a->columns.count == b->columns.count;
    for (uint32_t i = 0; is_same && i < a->columns.count; i++) {
        is_same = subject_key_has_column(t, a, b->child_column[i]);
    }
    return is_same;
}

static bool is_null_mask(const json_t *mask)
{
    return json_is_null(mask) ||
           (json_is_string(mask) && strcmp(json_string_value(mask), "null") == 0);
}

/* Such as the id of a "deleted user". */
static bool is_constant_mask(const json_t *mask)
{
    const char *text = dr_json_get_text(mask, "text");
    return text != nullptr && strchr(text, '{') == nullptr;
}

bool subject_mask_releases(const struct subject_site *site, const struct dr_sql_foreign_key *k)
{
    DR_JSON_MEMBERS (name, mask, (site->is_listed ? site->place->mask : nullptr)) {
        const bool lets_go = is_null_mask(mask) || is_constant_mask(mask);
        if (lets_go && subject_key_has_column(site->table, k, name)) {
            return true;
        }
    }
    return false;
}

/* Such as followers or likes. Nothing of the other person is lost with such a row. */
bool subject_only_joins(const struct dr_sql_table *t)
{
    bool only_joins = t != nullptr && t->foreign_key_count > 1 && t->child_count == 0;
    for (uint32_t i = 0; only_joins && i < t->column_count; i++) {
        const struct dr_sql_column *c = &t->column[i];
        only_joins = c->is_rowid ||
                     dr_outline_has_word(c->type, "datetime timestamp timestamptz") ||
                     (t->key.count == 1 && t->key.at[0] == i);
        for (uint32_t k = 0; !only_joins && k < t->foreign_key_count; k++) {
            only_joins = dr_sql_columns_have(&t->foreign_key[k].columns, i);
        }
    }
    return only_joins;
}

/* Where an item can have an account or an author, an address says who has made it. Elsewhere it may
 * be anybody's, such as that of a parcel's recipient. A link says which of the two it is. */
bool subject_names_guests(const struct subject_search *s, const struct subject_site *site,
                          const struct dr_subject_lookup *l)
{
    const struct dr_subject_term *t = &l->term[0];
    if (t->field == nullptr || site->is_person ||
        !dr_outline_has_word(t->piece[0].text, "email mail")) {
        return false;
    }
    if (l->link != nullptr) {
        return l->link->meaning == DR_SUBJECT_OWNER || l->link->meaning == DR_SUBJECT_NO_MEANING;
    }
    if (site->is_mention || dr_guess_is_mention(t->field)) {
        return false;
    }
    bool does = dr_guess_is_maker(t->field);
    for (size_t i = 0; !does && i < s->map->place_count; i++) {
        does = subject_account_field(s, site, s->site[i]) != nullptr;
    }
    return does;
}

/* ---- names ---- */

int subject_field_rank(const char *name)
{
    return dr_guess_is_weak_id(name) ? SUBJECT_RANK_WEAK : SUBJECT_RANK_PLAIN;
}

/* order_items belong to their order, not to their product. */
int subject_role_rank(const struct subject_search *s, const struct subject_reference *r)
{
    char word[DR_GUESS_WORD_BYTES];
    const bool is_direct = subject_is_anchor(s, r->parent);
    bool is_named = !is_direct && r->table != r->parent &&
                    strcasestr(r->table->listed_name,
                               dr_guess_singular(r->parent->listed_name, word)) != nullptr;
    for (uint32_t i = 0; i < r->key->columns.count; i++) {
        const char *column = r->key->child_column[i];
        if (dr_guess_is_mention(column)) {
            return SUBJECT_RANK_WEAK;
        }
        is_named = is_named || (is_direct && dr_guess_is_owner(column, r->parent->listed_name));
    }
    return is_named ? SUBJECT_RANK_NAMED : SUBJECT_RANK_PLAIN;
}

bool subject_has_other_people(const struct dr_sql_table *t, const struct dr_sql_foreign_key *key)
{
    for (uint32_t i = 0; i < t->foreign_key_count; i++) {
        const struct dr_sql_foreign_key *k = &t->foreign_key[i];
        const char *column = k->columns.count > 0 ? k->child_column[k->columns.count - 1] : nullptr;
        if (column != nullptr && !subject_key_has_column(t, key, column) &&
            !dr_guess_is_mention(column) && dr_guess_contains_people(k->parent_table) &&
            !dr_guess_contains_staff(k->parent_table)) {
            return true;
        }
    }
    return false;
}

/* ---- masks that only clear mentions ---- */

bool subject_is_within(const char *field, const char *name)
{
    const size_t bytes = strlen(name);
    return strncmp(field, name, bytes) == 0 && (field[bytes] == '\0' || field[bytes] == '.');
}

/* In a document, "editedBy" stands for "editedBy._id". */
static bool has_field(const struct subject_site *site, const struct dr_subject_lookup *l,
                      const char *name)
{
    for (uint32_t i = 0; i < l->term_count; i++) {
        if (l->term[i].is_constant || !subject_is_within(l->term[i].field, name)) {
            continue;
        }
        const char *rest = l->term[i].field + strlen(name);
        if (*rest == '\0' || (site->table == nullptr &&
                              (dr_guess_is_mention(name) || dr_is_listed(rest, "._id .id")))) {
            return true;
        }
    }
    return false;
}

/* Whether the site finds its items by this field, and the field does not sound like an owner. */
static bool is_mentioning_field(const struct subject_search *s, const struct subject_site *site,
                                const char *name)
{
    const struct dr_subject_place *p = site->place;
    const char *people = s->site[0]->place->table != nullptr ? s->site[0]->place->table : "";
    const bool is_called_so = dr_json_lists(p->mentions, name) || dr_guess_is_mention(name);
    bool is_found = false;
    for (uint32_t i = 0; i < p->lookup_count; i++) {
        is_found = is_found || (has_field(site, &p->lookup[i], name) &&
                                (is_called_so || p->lookup[i].source != nullptr));
    }
    return is_found && (is_called_so || !dr_guess_is_owner(name, people));
}

bool subject_site_may_only_mention(const struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    bool may = p->mask != nullptr && p->elements == nullptr &&
               (p->reason == nullptr || p->mentions != nullptr) && site->wanted.count == 0;
    DR_JSON_MEMBERS (name, mask, p->mask) {
        may = may && is_null_mask(mask);
    }
    return may;
}

bool subject_site_only_mentions(const struct subject_search *s, const struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    if (p->link != nullptr && !p->is_table_rule) {
        return p->link->meaning == DR_SUBJECT_MENTION || p->link->meaning == DR_SUBJECT_NO_MEANING;
    }
    bool only_mentions = site->root == site && subject_site_may_only_mention(site);
    DR_JSON_MEMBERS (name, mask, p->mask) {
        only_mentions = only_mentions && is_mentioning_field(s, site, name);
    }
    for (uint32_t i = 0; only_mentions && i < p->lookup_count; i++) {
        only_mentions = false;
        DR_JSON_MEMBERS (name, mask, p->mask) {
            only_mentions = only_mentions || has_field(site, &p->lookup[i], name);
        }
    }
    return only_mentions;
}
