/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the references to a map's SQL places, and turns the meaning of each into what happens to
 * its rows:
 *
 *     owner, same person    they get a site, which is followed in turn
 *     mention               they lose the reference
 *     unrelated, none       nothing, so they keep their parent if it is to be deleted
 *
 * The meaning is the map's decision. Reads nothing. */
#include <string.h>

#include "base/array.h"
#include "data/warning.h"
#include "jobs/subject_erase/walk/search.h"

/* ---- the site of a link's rows ---- */

/* Whether the site's place says what happens to the link's rows. A place that a link implies speaks
 * only for what it finds. */
static bool speaks_for(const struct subject_site *site, const struct subject_link *l)
{
    const struct dr_subject_place *p = site->place;
    if (site->table != l->table || p->only_gives_values) {
        return false;
    }
    return p->link == nullptr || site == l->parent->root;
}

static struct subject_site *find_listed(const struct subject_search *s,
                                        const struct subject_link *l)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (speaks_for(s->site[i], l) && s->site[i]->root == l->parent->root) {
            return s->site[i];
        }
    }
    return nullptr;
}

bool subject_is_looked_up(const struct subject_search *s, const struct subject_link *l)
{
    for (size_t i = 0; l->key->columns.count == 1 && i < s->map->place_count; i++) {
        const struct dr_subject_place *p = s->map->place[i];
        for (uint32_t k = 0; s->site[i]->table == l->table && k < p->lookup_count; k++) {
            const struct dr_subject_lookup *by = &p->lookup[k];
            if (by->term_count == 1 && strcmp(by->term->field, l->key->child_column[0]) == 0 &&
                (by->source == nullptr ? l->parent->is_person
                                       : by->source->index == l->parent->index)) {
                return true;
            }
        }
    }
    return false;
}

/* A place with "find" speaks only for the rows that it finds. */
static bool finds_other_rows(const struct subject_search *s, const struct subject_site *site,
                             const struct subject_link *l)
{
    return site->root == site && !subject_is_anchor(s, l->table) && !subject_is_looked_up(s, l);
}

/* The place under another root that says what happens to the table's rows, if they must not simply
 * share the fate of their parent; or NULL. Where places disagree, one that does not delete counts.
 */
static const struct subject_site *find_elsewhere(const struct subject_search *s,
                                                 const struct subject_link *l)
{
    const struct subject_site *deleting = nullptr;
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        if (!speaks_for(site, l) || site->is_mention || finds_other_rows(s, site, l) ||
            site->place->elements != nullptr) {
            continue;
        }
        if (site->action != DR_SUBJECT_DELETE) {
            return site;
        }
        deleting = site;
    }
    return l->parent->action != DR_SUBJECT_DELETE ? deleting : nullptr;
}

/* Whether a place masks or keeps some rows of the link's table, and none says what happens to the
 * link's. To delete those would be a guess, and so would be to mask them. */
static bool lacks_rule(const struct subject_search *s, const struct subject_link *l)
{
    bool has_doubt = false;
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->table != l->table || site->place->link != nullptr || site->is_mention ||
            site->place->elements != nullptr) {
            continue;
        }
        if (site == l->parent->root || !finds_other_rows(s, site, l)) {
            return false;
        }
        has_doubt |= site->action != DR_SUBJECT_DELETE;
    }
    return has_doubt;
}

static const char *reason_to_stay(struct subject_search *s, const struct subject_site *parent)
{
    if (parent->reason != nullptr) {
        return parent->reason;
    }
    return dr_arena_printf(s->arena, "they belong to rows of %s, which stay", parent->name);
}

struct subject_site *subject_add_child(struct subject_search *s, const struct subject_link *l,
                                       bool is_deleted)
{
    const struct subject_site *parent = l->parent;
    struct subject_site *site = subject_site_add(s, parent->root->place);
    if (site != nullptr) {
        site->root = parent->root;
        site->db = parent->db;
        site->table = l->table;
        site->name = subject_shown_name(s, parent->root, l->table);
        site->action = is_deleted ? DR_SUBJECT_DELETE : DR_SUBJECT_KEEP;
        site->sharing = is_deleted ? DR_SUBJECT_UNDECIDED : DR_SUBJECT_SHARED_KEEP;
        if (s->takes_shared) {
            site->sharing = DR_SUBJECT_SHARED_ERASE;
        }
        site->reason = is_deleted ? nullptr : reason_to_stay(s, parent);
    }
    return site;
}

struct subject_site *subject_repeat_site(struct subject_search *s, const struct subject_link *l,
                                         const struct subject_site *entry)
{
    struct subject_site *site = subject_add_child(s, l, false);
    if (site != nullptr) {
        site->name = dr_arena_printf(s->arena, "%s/%s", site->root->name, site->name);
        site->place = entry->place;
        site->action = entry->action;
        site->sharing = entry->sharing;
        site->reason = entry->reason;
        site->is_listed = true;
        site->has_own_job = entry->action == DR_SUBJECT_MASK;
    }
    return site;
}

/* Adds the site if it is missing. */
static struct subject_site *find_repeated(struct subject_search *s, const struct subject_link *l,
                                          const struct subject_site *entry)
{
    for (size_t i = s->map->place_count; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        if (site->is_listed && site->place == entry->place && site->root == l->parent->root) {
            return site;
        }
    }
    return subject_repeat_site(s, l, entry);
}

/* The lines of an invoice that stays, stay with it. But what a person owns goes even
 * if their own row is only masked. */
static bool goes_by_default(const struct subject_search *s, const struct subject_link *l)
{
    return l->parent->action == DR_SUBJECT_DELETE || subject_is_anchor(s, l->parent->table);
}

/* Adds the site if it is missing. */
static struct subject_site *find_unlisted(struct subject_search *s, const struct subject_link *l)
{
    const bool is_deleted = goes_by_default(s, l);
    for (size_t i = s->map->place_count; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (!site->is_listed && site->table == l->table && site->root == l->parent->root &&
            (site->action == DR_SUBJECT_DELETE) == is_deleted) {
            return s->site[i];
        }
    }
    return subject_add_child(s, l, is_deleted);
}

/* ---- the meanings ---- */

static const char *advise_release(const struct subject_link *l)
{
    if (subject_key_is_nullable(l->table, l->key)) {
        return "mask that column with null, or ";
    }
    return "mask that column with the id of a placeholder, as in {text: \"0\"}, or ";
}

/* Rows that stay can only lose their parent if a mask takes the reference away first. A place that
 * finds its rows in another way may have none of this link's; blockers.c asks the rows. Sets
 * l->rule, l->strands_rows and the `is_releasing` of such sites. DR_REFUSED if the link strands its
 * rows, except for a hold, which deletes nothing. */
static void release(struct subject_search *s, struct subject_link *l)
{
    const struct subject_site *staying = l->child;
    bool is_possible = false;
    l->rule = SUBJECT_GONE_BEFORE;
    for (size_t i = 0; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        const bool is_place_of_table = i < s->map->place_count && site->table == l->table;
        if (l->child != nullptr ? l->child == site : is_place_of_table) {
            const bool is_releasing = subject_mask_releases(site, l->key);
            site->is_releasing = site->is_releasing || is_releasing;
            is_possible = is_possible || is_releasing || site->action == DR_SUBJECT_DELETE;
        }
    }
    l->strands_rows = !is_possible && staying != nullptr;
    if (l->strands_rows && !s->takes_shared) {
        subject_fail(s, DR_REFUSED,
                     "%s: its rows stay, but their column %s refers to rows of %s, which are "
                     "deleted; %smask %s instead of deleting it",
                     staying->place->where, l->key->child_column[0], l->parent->name,
                     advise_release(l), l->parent->name);
    }
}

static void follow_owner(struct subject_search *s, struct subject_link *l,
                         struct subject_site *listed)
{
    const bool is_deleted = l->parent->action == DR_SUBJECT_DELETE;
    const bool resets = subject_key_resets(l->key);
    const struct subject_site *elsewhere = listed == nullptr ? find_elsewhere(s, l) : nullptr;
    if (listed != nullptr) {
        l->child = listed;
    } else if (elsewhere == nullptr) {
        l->child = find_unlisted(s, l);
    } else if (!subject_is_looked_up(s, l)) {
        l->child = find_repeated(s, l, elsewhere);
    } else {
        l->is_deferred = true;
    }
    if (l->child != nullptr && l->child->action == DR_SUBJECT_DELETE) {
        l->child->has_own_job |= !is_deleted;
        l->rule = is_deleted && resets ? SUBJECT_DELETE : SUBJECT_AS_DECLARED;
    } else if (is_deleted && !resets) {
        release(s, l);
    }
}

static enum dr_subject_sharing sharing_of_link(const struct subject_search *s,
                                               const struct subject_link *l)
{
    if (l->decision->sharing != DR_SUBJECT_UNDECIDED) {
        return l->decision->sharing;
    }
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        const bool is_rule =
            site->root != site || (site == l->child && site->place->link == nullptr);
        if (site->table == l->table && is_rule && site->place->sharing != DR_SUBJECT_UNDECIDED) {
            return site->place->sharing;
        }
    }
    return l->child->action == DR_SUBJECT_KEEP ? DR_SUBJECT_SHARED_KEEP : DR_SUBJECT_UNDECIDED;
}

/* Several links lead to one site, and each has its own decision. So the site keeps shared rows;
 * blockers.c takes those of a link with "erase", and decisions.c reports a link without either. */
static void apply_sharing(const struct subject_search *s, struct subject_link *l)
{
    struct subject_site *site = l->child;
    l->sharing = sharing_of_link(s, l);
    const bool is_left_to_links = site->root != site || site->sharing == DR_SUBJECT_UNDECIDED;
    if (l->sharing != DR_SUBJECT_UNDECIDED && is_left_to_links && !s->takes_shared) {
        site->sharing = DR_SUBJECT_SHARED_KEEP;
    }
}

/* Adds a site whose mask clears the link's mentions. */
static void add_clearing_site(struct subject_search *s, struct subject_link *l)
{
    struct dr_subject_place place = {.name = subject_link_name(s, l->table, l->key),
                                     .where = l->decision->where,
                                     .traits = l->parent->place->traits,
                                     .store = l->parent->place->store,
                                     .url = l->parent->place->url,
                                     .table = l->table->listed_name,
                                     .option = l->parent->place->option,
                                     .action = DR_SUBJECT_MASK};
    json_t *mask = json_object();
    for (uint32_t i = 0; i < l->key->columns.count; i++) {
        subject_put(s, mask, l->key->child_column[i], json_null());
    }
    subject_push(s, s->masks, mask);
    place.mask = mask;
    l->child = subject_site_add(s, dr_arena_memdup(s->arena, &place, sizeof place));
    if (l->child != nullptr) {
        l->child->root = l->parent->root;
        l->child->db = l->parent->db;
        l->child->table = l->table;
        l->child->is_listed = l->child->is_mention = l->child->has_own_job = true;
        l->child->is_releasing = l->rule == SUBJECT_GONE_BEFORE;
    }
}

/* A deletion clears its mentions itself. But it needs a key for their rows, and it does not happen
 * if an earlier erasure has deleted the parent already. */
static bool needs_mask_before_deletion(const struct subject_search *s, const struct subject_link *l)
{
    const struct dr_sql_table *t = l->table;
    const bool lacks_key =
        t->dialect != DR_SQL_SQLITE && (t->key.count == 0 || subject_key_allows_null(t));
    return l->parent->action == DR_SUBJECT_DELETE && !s->map->is_converted_for_erasure &&
           (lacks_key || (!l->is_declared && subject_has_earlier(s)));
}

static void clear_mention(struct subject_search *s, struct subject_link *l)
{
    const bool is_nullable = subject_key_is_nullable(l->table, l->key);
    const bool names_masked_person = !l->decision->goes_up &&
                                     l->parent->action == DR_SUBJECT_MASK &&
                                     subject_is_anchor(s, l->parent->table);
    if (names_masked_person && is_nullable && !l->is_repeated) {
        add_clearing_site(s, l);
        return;
    }
    l->is_mention = true;
    if (is_nullable && !l->is_repeated && needs_mask_before_deletion(s, l)) {
        l->rule = SUBJECT_GONE_BEFORE;
        add_clearing_site(s, l);
    } else if (l->parent->action == DR_SUBJECT_DELETE && !subject_key_resets(l->key)) {
        l->rule = is_nullable ? SUBJECT_SET_NULL : SUBJECT_GONE_BEFORE;
    }
}

/* Where the database does not enforce the key, the job must be told what it would have done. */
static enum subject_rule rule_of_undeclared(const struct dr_sql_foreign_key *k)
{
    if (!subject_key_resets(k)) {
        return SUBJECT_DELETE;
    }
    return k->on_delete == DR_SQL_SET_NULL ? SUBJECT_SET_NULL : SUBJECT_GONE_BEFORE;
}

/* Where a doubt makes an erasure leave rows alone, it makes a hold keep them. */
static bool is_held_as_owner(const struct subject_search *s, const struct dr_subject_link *decision)
{
    const bool is_undecided = decision->meaning == DR_SUBJECT_NO_MEANING && !decision->goes_up;
    return s->takes_undecided && (is_undecided || decision->meaning == DR_SUBJECT_OWNER);
}

static enum dr_subject_meaning find_meaning(const struct subject_search *s, struct subject_link *l)
{
    if (l->decision == nullptr) {
        return DR_SUBJECT_NO_MEANING;
    }
    if (is_held_as_owner(s, l->decision)) {
        return DR_SUBJECT_OWNER;
    }
    if (l->decision->meaning != DR_SUBJECT_OWNER) {
        return l->decision->meaning;
    }
    l->lacks_rule = !s->takes_shared && !s->wants_items && lacks_rule(s, l);
    return l->lacks_rule || subject_pending_place(s, l) != nullptr ? DR_SUBJECT_NO_MEANING
                                                                   : DR_SUBJECT_OWNER;
}

/* A same_person link that the walk has come up by is not followed down again. */
static bool goes_down(enum dr_subject_meaning meaning, const struct dr_subject_link *decision)
{
    return meaning == DR_SUBJECT_OWNER || (meaning == DR_SUBJECT_SAME_PERSON && !decision->goes_up);
}

static void decide(struct subject_search *s, struct subject_link *l)
{
    const bool is_deleted = l->parent->action == DR_SUBJECT_DELETE;
    struct subject_site *listed = find_listed(s, l);
    if (listed != nullptr && listed->is_mention) {
        listed = nullptr;
    }
    l->meaning = find_meaning(s, l);
    if (l->meaning == DR_SUBJECT_NO_MEANING) {
        l->rule = is_deleted ? SUBJECT_GONE_BEFORE : SUBJECT_AS_DECLARED;
    } else if (l->meaning == DR_SUBJECT_UNRELATED) {
        const bool blocks = is_deleted && !subject_key_resets(l->key);
        l->rule = blocks ? SUBJECT_GONE_BEFORE : SUBJECT_AS_DECLARED;
    } else if (!goes_down(l->meaning, l->decision)) {
        clear_mention(s, l);
    } else {
        follow_owner(s, l, listed);
    }
    if (l->child != nullptr) {
        apply_sharing(s, l);
    }
    if (!l->is_declared && is_deleted && l->rule == SUBJECT_AS_DECLARED) {
        l->rule = rule_of_undeclared(l->key);
    }
}

bool subject_reference_owns(const struct subject_search *s, const struct subject_reference *r)
{
    return r->decision != nullptr &&
           (goes_down(r->decision->meaning, r->decision) || is_held_as_owner(s, r->decision));
}

/* ---- following ---- */

static bool is_same_key(const struct subject_link *a, const struct subject_link *b)
{
    bool is_same = a->parent == b->parent && a->table == b->table &&
                   a->key->columns.count == b->key->columns.count;
    for (uint32_t i = 0; is_same && i < a->key->columns.count; i++) {
        is_same = strcmp(a->key->child_column[i], b->key->child_column[i]) == 0 &&
                  strcmp(a->key->parent_column[i], b->key->parent_column[i]) == 0;
    }
    return is_same;
}

/* Appends the links from a site to s->link, decides them, and sets `has_links`. May add sites for
 * their rows, and change `has_own_job`, `is_releasing` and `sharing` of others. */
static void add_links(struct subject_search *s, struct subject_site *site)
{
    for (size_t i = 0; subject_ok(s) && !site->is_mention && i < s->reference_count; i++) {
        const struct subject_reference *r = &s->reference[i];
        if (r->parent != site->table) {
            continue;
        }
        struct subject_link *l = dr_arena_alloc(s->arena, sizeof *l);
        DR_ARRAY_GROW_IN(s->arena, s->link, s->link_count, s->link_room);
        if (!subject_ok(s)) {
            return;
        }
        *l = (struct subject_link){.parent = site,
                                   .table = r->table,
                                   .key = r->key,
                                   .is_declared = r->is_declared,
                                   .decision = r->decision};
        for (size_t k = 0; k < s->link_count; k++) {
            l->is_repeated = l->is_repeated || is_same_key(s->link[k], l);
        }
        s->link[s->link_count++] = l;
        site->has_links = true;
        decide(s, l);
    }
}

/* The files of an invoice that stays, stay with it, also if a lookup finds them. Changes the root's
 * action to keep then, and takes its job away. */
static void follow_source(struct subject_search *s, struct subject_site *root)
{
    const struct dr_subject_place *source = root->place->lookup[0].source;
    const struct dr_sql_table *t = source != nullptr ? s->site[source->index]->table : nullptr;
    const struct subject_site *staying = nullptr;
    if (t == nullptr || subject_is_anchor(s, t)) {
        return;
    }
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        const bool only_gives_values = site->is_listed && site->place->only_gives_values;
        if (site->table != t || site == root || site->is_mention || only_gives_values) {
            continue;
        }
        if (site->action == DR_SUBJECT_DELETE) {
            return;
        }
        staying = site;
    }
    if (staying != nullptr) {
        root->action = DR_SUBJECT_KEEP;
        root->reason = reason_to_stay(s, staying);
        root->has_own_job = false;
        root->sharing = s->takes_shared ? DR_SUBJECT_SHARED_ERASE : DR_SUBJECT_SHARED_KEEP;
    }
}

/* The links are also the list of sites that are yet to be followed. */
static void follow_root(struct subject_search *s, struct subject_site *root)
{
    const size_t first = s->link_count;
    if (root->place->follows_source) {
        follow_source(s, root);
    }
    add_links(s, root);
    for (size_t i = first; subject_ok(s) && i < s->link_count; i++) {
        if (s->link[i]->child != nullptr && !s->link[i]->child->has_links) {
            add_links(s, s->link[i]->child);
        }
    }
}

/* ---- all links ---- */

/* Whether a second reference could make a row of the table somebody else's, or show that a row
 * which it refers to is shared. */
static bool has_several_owners(const struct subject_search *s, const struct dr_sql_table *t)
{
    size_t count = 0;
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        count += l->table == t && !l->is_repeated &&
                 (!l->is_mention || l->rule == SUBJECT_GONE_BEFORE ||
                  (l->parent->root == l->parent && !l->parent->is_person));
    }
    return count > 1;
}

/* An erasure reads a child only if something depends on its rows. The plan of its parent's job
 * counts the others. */
static void choose_read(struct subject_search *s)
{
    for (size_t i = 0; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        site->is_related = site->has_links;
        site->is_read =
            site->table != nullptr &&
            (!s->is_erasing || s->has_holds || subject_has_earlier(s) || site->root == site ||
             site->has_own_job || site->has_links || site->action != DR_SUBJECT_DELETE ||
             site->wanted.count > 0 || has_several_owners(s, site->table));
        for (size_t k = 0; site->table != nullptr && k < s->site_count; k++) {
            site->is_read = site->is_read || (k != i && s->site[k]->table == site->table);
        }
        for (size_t k = 0; site->table != nullptr && k < s->link_count; k++) {
            site->is_related = site->is_related || s->link[k]->table == site->table;
            /* An update archives only the references that are declared. */
            site->is_read |= s->link[k]->child == site && !s->link[k]->is_declared &&
                             strcasestr(dr_str_text(&s->updated), s->link[k]->table->listed_name);
        }
    }
    for (bool has_changed = true; has_changed;) {
        has_changed = false;
        for (size_t i = 0; i < s->link_count; i++) {
            const struct subject_link *l = s->link[i];
            if (!l->parent->is_read &&
                (l->child != nullptr ? l->child->is_read : l->rule == SUBJECT_GONE_BEFORE)) {
                has_changed = l->parent->is_read = true;
            }
        }
    }
}

// NOLINTNEXTLINE(misc-no-recursion)
void subject_site_need_rows(const struct subject_search *s, struct subject_site *site)
{
    const bool was_read = site->is_read;
    site->is_read = true;
    for (size_t i = 0; !was_read && i < s->link_count; i++) {
        if (s->link[i]->child == site) {
            subject_site_need_rows(s, s->link[i]->parent);
        }
    }
}

/* A rule need not be reached under its own root. It only does nothing if no link owns its table.
 * Sets site->is_unreached, and warns. */
static void check_rule(struct subject_search *s, struct subject_site *site)
{
    bool is_used = site->place->only_gives_values;
    site->is_unreached = true;
    for (size_t i = 0; i < s->link_count; i++) {
        site->is_unreached &= s->link[i]->child != site;
        is_used |= s->link[i]->table == site->table && !s->link[i]->is_mention;
    }
    for (size_t i = 0; i < s->map->place_count; i++) {
        is_used |= s->site[i]->table == site->table && s->site[i]->root == s->site[i];
    }
    if (!is_used) {
        dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
                "%s: no link makes its rows the person's; list one under \"owner\"", site->name);
    }
}

void subject_links_follow(struct subject_search *s)
{
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        s->site[i]->is_mention = subject_site_only_mentions(s, s->site[i]);
    }
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        struct subject_site *site = s->site[i];
        if (site->root == site && site->table != nullptr) {
            follow_root(s, site);
        }
    }
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        if (s->site[i]->root != s->site[i]) {
            check_rule(s, s->site[i]);
        }
    }
    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->table != nullptr && site->table->may_hide_rows && !site->is_unreached &&
            !dr_json_get_flag(site->place->option, "allow_row_security")) {
            subject_fail(s, DR_REFUSED,
                         "%s: row security may hide the person's rows of %s from this login; use "
                         "another, or set allow_row_security under \"options\"",
                         site->place->where, site->table->name);
        }
    }
    if (subject_ok(s)) {
        choose_read(s);
    }
}
