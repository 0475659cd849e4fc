/* SPDX-License-Identifier: Apache-2.0 */
/* Tells owners from mentions. The map's word counts; otherwise the schema's, and then the names.
 * A wrong guess of an owner is caught by owners.c, which looks at the rows. Pure. */
#include <string.h>

#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/walk/search.h"
#include "sql/table/columns.h"
#include "sql/table/outline.h"

enum strength { NONE, DOUBTFUL, FIRM, CASCADING };

bool subject_key_is_nullable(const struct dr_sql_table *t, const struct dr_sql_foreign_key *k)
{
    for (uint32_t i = 0; i < k->columns.count; i++) {
        const struct dr_sql_column *c = dr_sql_table_column(t, k->child_column[i]);
        if (c == NULL || !c->is_nullable) {
            return false;
        }
    }
    return true;
}

bool subject_key_resets(const struct dr_sql_foreign_key *k)
{
    return k->on_delete == DR_SQL_SET_NULL || k->on_delete == DR_SQL_SET_DEFAULT;
}

static bool has_column(const struct dr_sql_table *t, const struct dr_sql_foreign_key *k,
                       const char *name)
{
    for (uint32_t i = 0; i < k->columns.count; i++) {
        if (dr_sql_table_column(t, name) == dr_sql_table_column(t, k->child_column[i])) {
            return true;
        }
    }
    return false;
}

static bool is_null_mask(const json_t *mask)
{
    return json_is_null(mask) ||
           (json_is_string(mask) && strcmp(json_string_value(mask), "null") == 0);
}

bool subject_mask_releases(const struct subject_site *site, const struct dr_sql_foreign_key *k)
{
    DR_JSON_MEMBERS (name, mask, (site->is_listed ? site->place->mask : NULL)) {
        if (is_null_mask(mask) && has_column(site->table, k, name)) {
            return true;
        }
    }
    return false;
}

/* ---- the map ---- */

static size_t count_listed(const json_t *names, const struct subject_reference *r)
{
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(names); i++) {
        count += has_column(r->table, r->key, json_string_value(json_array_get(names, i)));
    }
    return count;
}

/* Keys may share a column, such as the tenant's, so a mention wins. */
static const struct subject_site *find_caller(const struct subject_search *s,
                                              const struct subject_reference *r,
                                              enum subject_role role)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct dr_subject_place *p = s->site[i]->place;
        if (s->site[i]->table != r->table) {
            continue;
        }
        const size_t owners = count_listed(p->owners, r), mentions = count_listed(p->mentions, r);
        if (role == SUBJECT_OWNER ? owners > mentions : mentions > 0 && mentions >= owners) {
            return s->site[i];
        }
    }
    return NULL;
}

bool subject_names_owners(const struct subject_search *s, const struct dr_sql_table *t)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->place->owners != NULL && (t == NULL || s->site[i]->table == t)) {
            return true;
        }
    }
    return false;
}

bool subject_is_plainly_deleted(const struct subject_search *s, const struct dr_sql_table *t)
{
    bool is_listed = false;
    for (size_t i = 0; t != NULL && i < s->map->place_count; i++) {
        const struct dr_subject_place *p = s->site[i]->place;
        if (s->site[i]->table != t) {
            continue;
        }
        if (p->action != DR_SUBJECT_DELETE || p->mentions != NULL ||
            p->sharing != DR_SUBJECT_UNDECIDED) {
            return false;
        }
        is_listed = true;
    }
    return is_listed && !s->wants_items && !subject_names_owners(s, NULL) &&
           !subject_is_anchor(s, t);
}

enum subject_role subject_role_given(const struct subject_search *s,
                                     const struct subject_reference *r)
{
    return find_caller(s, r, SUBJECT_MENTION) != NULL ? SUBJECT_MENTION
           : find_caller(s, r, SUBJECT_OWNER) != NULL ? SUBJECT_OWNER
           : subject_names_owners(s, r->table)        ? SUBJECT_MENTION
                                                      : SUBJECT_NO_ROLE;
}

void subject_role_check(struct subject_search *s, const struct subject_reference *r)
{
    const struct subject_site *owning = find_caller(s, r, SUBJECT_OWNER);
    const struct subject_site *mentioning = find_caller(s, r, SUBJECT_MENTION);
    const char *column = r->key->child_column[r->key->columns.count - 1];
    if (owning != NULL && mentioning != NULL) {
        subject_fail(s, DR_INPUT,
                     "%s: %s is under \"mentions\" here, but under \"owners\" of %s, which is the "
                     "same table; remove one of the two",
                     mentioning->place->where, column, owning->name);
    }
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
    bool is_named =
        !is_direct && r->table != r->parent &&
        strcasestr(r->table->listed_name, dr_guess_singular(r->parent->listed_name, word)) != NULL;
    for (uint32_t i = 0; i < r->key->columns.count; i++) {
        const char *column = r->key->child_column[i];
        if (dr_guess_is_mention(column)) {
            return SUBJECT_RANK_WEAK;
        }
        is_named = is_named || (is_direct && dr_guess_is_owner(column, r->parent->listed_name));
    }
    return is_named ? SUBJECT_RANK_NAMED : SUBJECT_RANK_PLAIN;
}

/* ---- the schema ---- */

static const struct dr_subject_place *find_listed_child(const struct subject_search *s,
                                                        const struct dr_sql_table *t)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->table == t && s->site[i]->root != s->site[i]) {
            return s->site[i]->place;
        }
    }
    return NULL;
}

/* An order is not its basket's, nor a forum its last post's. A map that names no owners may be
 * older than that choice, so there only the column's name counts. */
static bool is_aside(const struct subject_search *s, const struct subject_reference *r)
{
    const char *column = r->key->child_column[r->key->columns.count - 1];
    const struct dr_subject_place *listed = find_listed_child(s, r->table);
    const bool is_chosen = /* and not only listed for its mentions */
        listed != NULL && (listed->mentions == NULL || listed->action != DR_SUBJECT_DELETE);
    return (r->is_declared || r->key->is_implied) && r->key->on_delete != DR_SQL_CASCADE &&
           subject_key_is_nullable(r->table, r->key) && r->table != r->parent &&
           !subject_is_anchor(s, r->parent) && !is_chosen &&
           (dr_outline_has_word(column, "first last latest") ||
            (subject_names_owners(s, NULL) && subject_role_rank(s, r) != SUBJECT_RANK_NAMED));
}

bool subject_has_other_people(const struct dr_sql_table *t, const struct dr_sql_foreign_key *key)
{
    for (uint32_t i = 0; i < t->foreign_key_count; i++) {
        const struct dr_sql_foreign_key *k = &t->foreign_key[i];
        const char *column = k->columns.count > 0 ? k->child_column[k->columns.count - 1] : NULL;
        if (column != NULL && !has_column(t, key, column) && !dr_guess_is_mention(column) &&
            dr_guess_contains_people(k->parent_table) &&
            !dr_guess_contains_staff(k->parent_table)) {
            return true;
        }
    }
    return false;
}

/* These never own, even as a table's only key: a reply is not its parent's, nor a customer or a
 * customer's order the clerk's. */
static bool is_plain_mention(const struct subject_search *s, const struct subject_reference *r)
{
    const bool is_served = r->key->on_delete != DR_SQL_CASCADE &&
                           dr_guess_contains_staff(r->parent->listed_name) &&
                           subject_has_other_people(r->table, r->key);
    if ((subject_key_resets(r->key) || is_served) && find_listed_child(s, r->table) == NULL) {
        return true;
    }
    return r->key->on_delete != DR_SQL_CASCADE && subject_key_is_nullable(r->table, r->key) &&
           (r->table == r->parent || (subject_role_rank(s, r) == SUBJECT_RANK_WEAK &&
                                      dr_guess_contains_people(r->table->listed_name)));
}

static enum strength strength_of(const struct subject_search *s, const struct subject_reference *r)
{
    const int rank = subject_role_rank(s, r);
    if (subject_role_given(s, r) == SUBJECT_MENTION || is_plain_mention(s, r)) {
        return NONE;
    }
    if (r->key->on_delete == DR_SQL_CASCADE) {
        return CASCADING;
    }
    if (subject_key_resets(r->key) || subject_key_is_nullable(r->table, r->key)) {
        return rank == SUBJECT_RANK_NAMED ? FIRM : rank == SUBJECT_RANK_WEAK ? NONE : DOUBTFUL;
    }
    return rank == SUBJECT_RANK_WEAK ? DOUBTFUL : FIRM;
}

static bool is_same_columns(const struct subject_reference *a, const struct subject_reference *b)
{
    bool is_same = a->key->columns.count == b->key->columns.count;
    for (uint32_t i = 0; is_same && i < a->key->columns.count; i++) {
        is_same = has_column(a->table, a->key, b->key->child_column[i]);
    }
    return is_same;
}

/* A comment is its author's although it also goes with its post. */
static bool outweighs(const struct subject_search *s, const struct subject_reference *other,
                      const struct subject_reference *r)
{
    const enum strength own = strength_of(s, r), theirs = strength_of(s, other);
    if (own == NONE || theirs <= own) {
        return own == NONE;
    }
    return other->parent == r->parent || subject_key_resets(r->key) ||
           (subject_role_rank(s, r) != SUBJECT_RANK_NAMED &&
            (theirs == CASCADING || subject_key_is_nullable(r->table, r->key)));
}

static bool may_own(const struct subject_search *s, const struct subject_reference *r)
{
    const enum subject_role given = subject_role_given(s, r);
    if (given != SUBJECT_NO_ROLE || is_plain_mention(s, r)) {
        return given == SUBJECT_OWNER;
    }
    for (size_t i = 0; i < s->reference_count; i++) {
        const struct subject_reference *other = &s->reference[i];
        if (other->table == r->table && other->parent != other->table &&
            !is_same_columns(other, r) && outweighs(s, other, r)) {
            return false;
        }
    }
    return true;
}

bool subject_role_is_unclear(const struct subject_search *s, const struct subject_reference *r)
{
    return is_aside(s, r) && subject_role_given(s, r) == SUBJECT_NO_ROLE && may_own(s, r);
}

bool subject_role_owns(const struct subject_search *s, const struct subject_reference *r)
{
    return may_own(s, r) && !subject_role_is_unclear(s, r);
}

/* Such as followers or likes. Nothing of the other person is lost with such a row. */
bool subject_only_joins(const struct dr_sql_table *t)
{
    bool only_joins = t != NULL && t->foreign_key_count > 1 && t->child_count == 0;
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
 * be anybody's, such as that of a parcel's recipient. */
bool subject_names_guests(const struct subject_search *s, const struct subject_site *site,
                          const struct dr_subject_lookup *l)
{
    const struct dr_subject_term *t = &l->term[0];
    if (t->field == NULL || site->is_mention || site->is_person || dr_guess_is_mention(t->field) ||
        !dr_outline_has_word(t->piece[0].text, "email mail")) {
        return false;
    }
    bool does = dr_guess_is_maker(t->field);
    for (size_t i = 0; !does && i < s->map->place_count; i++) {
        does = subject_account_field(s, site, s->site[i]) != NULL;
    }
    return does;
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
        if (*rest == '\0' || (site->table == NULL &&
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
    const char *people = s->site[0]->place->table != NULL ? s->site[0]->place->table : "";
    const bool is_called_so = dr_json_lists(p->mentions, name) || dr_guess_is_mention(name);
    bool is_found = false;
    for (uint32_t i = 0; i < p->lookup_count; i++) {
        is_found = is_found || (has_field(site, &p->lookup[i], name) &&
                                (is_called_so || p->lookup[i].source != NULL));
    }
    for (size_t i = 0; site->root != site && site->table != NULL && i < s->reference_count; i++) {
        const struct subject_reference *r = &s->reference[i];
        is_found = is_found || (r->table == site->table && has_column(r->table, r->key, name) &&
                                (is_called_so || !subject_role_owns(s, r)));
    }
    return is_found && !dr_json_lists(p->owners, name) &&
           (is_called_so || !dr_guess_is_owner(name, people));
}

bool subject_site_only_mentions(const struct subject_search *s, const struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    bool only_mentions = p->mask != NULL && p->elements == NULL &&
                         (p->reason == NULL || p->mentions != NULL) && site->wanted.count == 0 &&
                         json_array_size(p->owners) == 0;
    DR_JSON_MEMBERS (name, mask, p->mask) {
        only_mentions = only_mentions && is_null_mask(mask) && is_mentioning_field(s, site, name);
    }
    for (uint32_t i = 0; only_mentions && i < p->lookup_count; i++) {
        only_mentions = false;
        DR_JSON_MEMBERS (name, mask, p->mask) {
            only_mentions = only_mentions || has_field(site, &p->lookup[i], name);
        }
    }
    return only_mentions;
}
