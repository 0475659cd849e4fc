/* SPDX-License-Identifier: Apache-2.0 */
/* Gives each link its meaning where the map is older than "links". The map's "owners" and
 * "mentions" count; otherwise the schema does, and then the names. Released maps depend on these
 * guesses, so they must not change. A wrong guess of an owner is caught by owners.c. */
#include <string.h>

#include "base/words.h"
#include "data/warning.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/walk/search.h"
#include "sql/table/outline.h"

enum strength { NONE, DOUBTFUL, FIRM, CASCADING };

/* ---- the map ---- */

static size_t count_listed(const json_t *names, const struct subject_reference *r)
{
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(names); i++) {
        count +=
            subject_key_has_column(r->table, r->key, json_string_value(json_array_get(names, i)));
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
    return nullptr;
}

bool subject_names_owners(const struct subject_search *s, const struct dr_sql_table *t)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->place->owners != nullptr && (t == nullptr || s->site[i]->table == t)) {
            return true;
        }
    }
    return false;
}

bool subject_is_plainly_deleted(const struct subject_search *s, const struct dr_sql_table *t)
{
    bool is_listed = false;
    for (size_t i = 0; t != nullptr && i < s->map->place_count; i++) {
        const struct dr_subject_place *p = s->site[i]->place;
        if (s->site[i]->table != t) {
            continue;
        }
        if (p->action != DR_SUBJECT_DELETE || p->mentions != nullptr ||
            p->sharing != DR_SUBJECT_UNDECIDED) {
            return false;
        }
        is_listed = true;
    }
    return is_listed && !s->wants_items && !subject_names_owners(s, nullptr) &&
           !subject_is_anchor(s, t);
}

enum subject_role subject_role_given(const struct subject_search *s,
                                     const struct subject_reference *r)
{
    return find_caller(s, r, SUBJECT_MENTION) != nullptr ? SUBJECT_MENTION
           : find_caller(s, r, SUBJECT_OWNER) != nullptr ? SUBJECT_OWNER
           : subject_names_owners(s, r->table)           ? SUBJECT_MENTION
                                                         : SUBJECT_NO_ROLE;
}

static void check_role(struct subject_search *s, const struct subject_reference *r)
{
    const struct subject_site *owning = find_caller(s, r, SUBJECT_OWNER);
    const struct subject_site *mentioning = find_caller(s, r, SUBJECT_MENTION);
    const char *column = r->key->child_column[r->key->columns.count - 1];
    if (owning != nullptr && mentioning != nullptr) {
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

/* ---- the schema ---- */

static const struct dr_subject_place *find_listed_child(const struct subject_search *s,
                                                        const struct dr_sql_table *t)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->table == t && s->site[i]->root != s->site[i]) {
            return s->site[i]->place;
        }
    }
    return nullptr;
}

/* An order is not its basket's, nor a forum its last post's. A map that names no owners may be
 * older than that choice, so there only the column's name counts. */
static bool is_aside(const struct subject_search *s, const struct subject_reference *r)
{
    const char *column = r->key->child_column[r->key->columns.count - 1];
    const struct dr_subject_place *listed = find_listed_child(s, r->table);
    const bool is_chosen = /* and not only listed for its mentions */
        listed != nullptr && (listed->mentions == nullptr || listed->action != DR_SUBJECT_DELETE);
    return (r->is_declared || r->key->is_implied) && r->key->on_delete != DR_SQL_CASCADE &&
           subject_key_is_nullable(r->table, r->key) && r->table != r->parent &&
           !subject_is_anchor(s, r->parent) && !is_chosen &&
           (dr_outline_has_word(column, "first last latest") ||
            (subject_names_owners(s, nullptr) && subject_role_rank(s, r) != SUBJECT_RANK_NAMED));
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

/* These never own, even as a table's only key: a reply is not its parent's, nor a customer or a
 * customer's order the clerk's. */
static bool is_plain_mention(const struct subject_search *s, const struct subject_reference *r)
{
    const bool is_served = r->key->on_delete != DR_SQL_CASCADE &&
                           dr_guess_contains_staff(r->parent->listed_name) &&
                           subject_has_other_people(r->table, r->key);
    if ((subject_key_resets(r->key) || is_served) && find_listed_child(s, r->table) == nullptr) {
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
            !subject_is_same_columns(r->table, other->key, r->key) && outweighs(s, other, r)) {
            return false;
        }
    }
    return true;
}

/* A nullable key, not to the people, that only the map could make an owner. */
static bool is_unclear(const struct subject_search *s, const struct subject_reference *r)
{
    return is_aside(s, r) && subject_role_given(s, r) == SUBJECT_NO_ROLE && may_own(s, r);
}

bool subject_role_owns(const struct subject_search *s, const struct subject_reference *r)
{
    return may_own(s, r) && !is_unclear(s, r);
}

/* ---- links ---- */

static struct subject_reference reference_of(const struct subject_link *l)
{
    return (struct subject_reference){l->parent->table, l->table, l->key,
                                      .is_declared = l->is_declared};
}

/* A key from the root's table, or from that of a place on the way to it, leads to other people:
 * those whom the person has invited, or the other members of the person's team. */
bool subject_leads_back(const struct subject_search *s, const struct subject_link *l,
                        bool is_called_owner)
{
    const struct subject_site *root = l->parent->root;
    for (size_t i = 0; i <= root->index; i++) {
        const struct subject_site *other = s->site[i];
        if (other->table == l->table &&
            (other == root ? !is_called_owner
                           : dr_subject_place_needs(root->place, other->place))) {
            return true;
        }
    }
    return false;
}

static bool is_owner(const struct subject_search *s, const struct subject_link *l,
                     const struct subject_site *listed)
{
    const struct subject_reference r = reference_of(l);
    if (listed != nullptr && listed->is_mention) { /* its mask is applied as a child's would be */
        return listed->root != listed && subject_mask_releases(s, listed, l->key);
    }
    /* A key that cannot be cleared takes its rows along, unless it is named like a mention. */
    const bool takes_rows =
        l->parent->action == DR_SUBJECT_DELETE && listed != nullptr &&
        !subject_key_resets(l->key) && !subject_key_is_nullable(l->table, l->key) &&
        subject_role_rank(s, &r) != SUBJECT_RANK_WEAK && subject_is_plainly_deleted(s, l->table);
    const bool is_called_owner = subject_role_given(s, &r) == SUBJECT_OWNER;
    return !subject_leads_back(s, l, is_called_owner) && (takes_rows || subject_role_owns(s, &r));
}

enum dr_subject_meaning subject_old_meaning(struct subject_search *s, struct subject_link *l,
                                            const struct subject_site *listed)
{
    const struct subject_reference r = reference_of(l);
    check_role(s, &r);
    if (subject_pending_place(s, l) != nullptr) {
        return DR_SUBJECT_NO_MEANING;
    }
    if (l->parent->is_remainder) {
        const bool owns = subject_role_owns(s, &r) && !subject_leads_back(s, l, false);
        return owns ? DR_SUBJECT_OWNER : DR_SUBJECT_MENTION;
    }
    if (is_owner(s, l, listed)) {
        return DR_SUBJECT_OWNER;
    }
    l->is_unclear =
        !subject_key_resets(l->key) && is_unclear(s, &r) && !subject_leads_back(s, l, false);
    return DR_SUBJECT_MENTION;
}

/* A table's only key owns its rows, whatever it is called. The plan names such guesses. */
void subject_doubt_role(struct subject_search *s, const struct subject_link *l)
{
    const struct subject_reference r = reference_of(l);
    if (l->is_unclear && !l->is_repeated && !(s->is_erasing && subject_names_owners(s, nullptr))) {
        dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
                "%s is left out, because %s may be NULL and is taken as a "
                "mention; list it under \"owners\" or \"mentions\"",
                l->table->name, l->key->child_column[l->key->columns.count - 1]);
    }
    if (l->child != nullptr && l->child->action != DR_SUBJECT_KEEP && !l->child->is_mention &&
        !l->is_repeated && l->key->on_delete != DR_SQL_CASCADE &&
        subject_role_rank(s, &r) == SUBJECT_RANK_WEAK &&
        subject_role_given(s, &r) == SUBJECT_NO_ROLE) {
        dr_warn(s->warnings, DR_WARN_DOUBTFUL_PERSON,
                "%s: its rows count as the person's by %s, which looks like a "
                "mention; list it under \"owners\" or \"mentions\"",
                l->child->name, l->key->child_column[l->key->columns.count - 1]);
    }
}
