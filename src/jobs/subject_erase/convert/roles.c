/* SPDX-License-Identifier: Apache-2.0 */
/* Guesses the meaning of each link of a map before version 3. The map's "owners" and "mentions"
 * count; otherwise the schema does, and then the names. Stored maps depend on these guesses, so
 * they must not change. Pure. */
#include <string.h>

#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/convert/convert_private.h"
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
                                              enum convert_role role)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct dr_subject_place *p = s->site[i]->place;
        if (s->site[i]->table != r->table) {
            continue;
        }
        const size_t owners = count_listed(p->owners, r), mentions = count_listed(p->mentions, r);
        const bool is_owner = owners > mentions;
        const bool is_mention = mentions > 0 && !is_owner;
        if (role == CONVERT_OWNER ? is_owner : is_mention) {
            return s->site[i];
        }
    }
    return nullptr;
}

/* Whether the map has "owners" for the table, or with NULL for any. */
static bool names_owners(const struct subject_search *s, const struct dr_sql_table *t)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->place->owners != nullptr && (t == nullptr || s->site[i]->table == t)) {
            return true;
        }
    }
    return false;
}

bool convert_is_plainly_deleted(const struct subject_search *s, const struct dr_sql_table *t)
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
    return is_listed && !names_owners(s, nullptr) && !subject_is_anchor(s, t);
}

enum convert_role convert_role_given(const struct subject_search *s,
                                     const struct subject_reference *r)
{
    if (find_caller(s, r, CONVERT_MENTION) != nullptr) {
        return CONVERT_MENTION;
    }
    if (find_caller(s, r, CONVERT_OWNER) != nullptr) {
        return CONVERT_OWNER;
    }
    return names_owners(s, r->table) ? CONVERT_MENTION : CONVERT_NO_ROLE;
}

static void check_role(struct subject_search *s, const struct subject_reference *r)
{
    const struct subject_site *owning = find_caller(s, r, CONVERT_OWNER);
    const struct subject_site *mentioning = find_caller(s, r, CONVERT_MENTION);
    const char *column = r->key->child_column[r->key->columns.count - 1];
    if (owning != nullptr && mentioning != nullptr) {
        subject_fail(s, DR_INPUT,
                     "%s: %s is under \"mentions\" here, but under \"owners\" of %s, which is the "
                     "same table; remove one of the two",
                     mentioning->place->where, column, owning->name);
    }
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
            (names_owners(s, nullptr) && subject_role_rank(s, r) != SUBJECT_RANK_NAMED));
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
    if (convert_role_given(s, r) == CONVERT_MENTION || is_plain_mention(s, r)) {
        return NONE;
    }
    if (r->key->on_delete == DR_SQL_CASCADE) {
        return CASCADING;
    }
    if (subject_key_resets(r->key) || subject_key_is_nullable(r->table, r->key)) {
        if (rank == SUBJECT_RANK_NAMED) {
            return FIRM;
        }
        return rank == SUBJECT_RANK_WEAK ? NONE : DOUBTFUL;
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
    const enum convert_role given = convert_role_given(s, r);
    if (given != CONVERT_NO_ROLE || is_plain_mention(s, r)) {
        return given == CONVERT_OWNER;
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
    return is_aside(s, r) && convert_role_given(s, r) == CONVERT_NO_ROLE && may_own(s, r);
}

bool convert_role_owns(const struct subject_search *s, const struct subject_reference *r)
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
bool convert_leads_back(const struct subject_search *s, const struct subject_link *l,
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
        return listed->root != listed && subject_mask_releases(listed, l->key);
    }
    /* A key that cannot be cleared takes its rows along, unless it is named like a mention. */
    const bool takes_rows =
        l->parent->action == DR_SUBJECT_DELETE && listed != nullptr &&
        !subject_key_resets(l->key) && !subject_key_is_nullable(l->table, l->key) &&
        subject_role_rank(s, &r) != SUBJECT_RANK_WEAK && convert_is_plainly_deleted(s, l->table);
    const bool is_called_owner = convert_role_given(s, &r) == CONVERT_OWNER;
    return !convert_leads_back(s, l, is_called_owner) && (takes_rows || convert_role_owns(s, &r));
}

enum dr_subject_meaning convert_guess_meaning(struct subject_search *s,
                                              const struct subject_link *l,
                                              const struct subject_site *listed,
                                              bool is_under_remainder)
{
    const struct subject_reference r = reference_of(l);
    check_role(s, &r);
    if (subject_pending_place(s, l) != nullptr) {
        return DR_SUBJECT_NO_MEANING;
    }
    if (is_under_remainder) {
        const bool owns = convert_role_owns(s, &r) && !convert_leads_back(s, l, false);
        return owns ? DR_SUBJECT_OWNER : DR_SUBJECT_MENTION;
    }
    if (is_owner(s, l, listed)) {
        return DR_SUBJECT_OWNER;
    }
    /* A map with "owners" had to decide about such a link before its rows lost their parent. */
    const bool needs_decision = l->parent->action == DR_SUBJECT_DELETE &&
                                names_owners(s, nullptr) && !subject_key_resets(l->key) &&
                                is_unclear(s, &r) && !convert_leads_back(s, l, false);
    return needs_decision ? DR_SUBJECT_NO_MEANING : DR_SUBJECT_MENTION;
}

/* ---- masks that only clear mentions ---- */

static bool is_mentioning_column(const struct subject_search *s, const struct subject_site *child,
                                 const char *name)
{
    const char *people = dr_or_empty(s->site[0]->place->table);
    const bool is_called_so =
        dr_json_lists(child->place->mentions, name) || dr_guess_is_mention(name);
    bool is_found = false;
    for (size_t i = 0; i < s->reference_count; i++) {
        const struct subject_reference *r = &s->reference[i];
        is_found |= r->table == child->table && subject_key_has_column(r->table, r->key, name) &&
                    (is_called_so || !convert_role_owns(s, r));
    }
    return is_found && (is_called_so || !dr_guess_is_owner(name, people));
}

bool convert_only_mentions(const struct subject_search *s, const struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    if (json_array_size(p->owners) > 0) {
        return false;
    }
    if (site->root == site) {
        return subject_site_only_mentions(s, site);
    }
    bool only_mentions = subject_site_may_only_mention(site);
    DR_JSON_MEMBERS (name, mask, p->mask) {
        only_mentions = only_mentions && is_mentioning_column(s, site, name);
    }
    return only_mentions;
}
