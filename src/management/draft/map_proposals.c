/* SPDX-License-Identifier: Apache-2.0 */
/* Grows a map from the table of people, and proposes a meaning for each link on the way. Pure.
 *
 * The order follows the walk: up from the people to rows that stand for them too, down along the
 * owners, and up again only to a row that is plainly part of what they own, such as an address.
 * What a required foreign key says needs no question. */
#include "base/words.h"
#include "management/draft/map_private.h"

static const char shared_things[] = "organization organisation org company companie team tenant "
                                    "workspace group project shop store product page channel forum";
static const char creators[] = "created creator uploaded uploader submitted added posted written";
static const char confirmations[] = "verified confirmed activated validated";

static struct proposal propose(enum dr_subject_meaning meaning, enum question question)
{
    return (struct proposal){.meaning = meaning, .question = question};
}

static bool owns(const struct candidate *c)
{
    return c->is_touched && !c->goes_up &&
           (c->proposal.meaning == DR_SUBJECT_OWNER ||
            c->proposal.meaning == DR_SUBJECT_SAME_PERSON);
}

/* The links below an undecided one do nothing by themselves, but are needed once it is an owner. */
static bool may_own(const struct candidate *c)
{
    return owns(c) || (c->is_touched && c->proposal.question == ASK_PROBABLY_OWNER);
}

/* ---- what the schema and the data say ---- */

static bool cascades(const struct candidate *c)
{
    return dr_json_get_flag(c->foreign_key, "is_cascade");
}

static bool is_required(const struct candidate *c)
{
    return draft_is_required(c->table, c->column);
}

/* Whether no row can do without the link. Without a foreign key, only the rows can show that. */
static bool is_firm(const struct candidate *c)
{
    if (c->foreign_key != nullptr) {
        return is_required(c) || cascades(c);
    }
    return dr_json_get_integer(c->evidence, "filled") == dr_json_get_integer(c->evidence, "rows");
}

static bool is_one_to_one(const struct candidate *c)
{
    return dr_json_get_flag(draft_column(c->table, c->column), "is_unique") ||
           dr_json_get_integer(c->evidence, "filled") ==
               dr_json_get_integer(c->evidence, "different");
}

/* An empty table may get text later. */
static bool may_have_text(const struct candidate *c)
{
    const bool is_empty = dr_json_get_integer(c->evidence, "filled") == 0;
    return dr_json_get_integer(c->evidence, "with_text") > 0 ||
           (is_empty && dr_json_get_length(c->evidence, "texts") > 0);
}

static bool has_personal_columns(const json_t *table)
{
    DR_JSON_EACH (column, columns_of(table)) {
        if (dr_guess_is_personal(name_of(table), column)) {
            return true;
        }
    }
    return false;
}

/* A table of "statuses" that refers to others is not a list of states. */
static bool is_lookup(const json_t *table)
{
    return dr_guess_is_lookup(name_of(table)) && json_array_size(links_of(table)) == 0;
}

static bool is_common(const json_t *table)
{
    return draft_is_called(table, shared_things) || dr_guess_is_lookup(name_of(table));
}

/* Whether the column's name says that its row is the parent's. */
static bool is_named_owner(const struct candidate *c)
{
    return dr_guess_is_owner(c->column, name_of(c->parent));
}

/* How clearly a link to people says whose a row is; 0: not at all. */
static int strength_of(const struct candidate *c)
{
    if (c->parent == nullptr || !is_people(c->parent) || !draft_is_likely(c) ||
        c->when != nullptr || dr_guess_is_mention(c->column)) {
        return 0;
    }
    return is_firm(c) ? 3 : 1 + is_named_owner(c);
}

/* The candidates of one table stand together. These loop over them, without `c`. */
static const struct candidate *next_sibling(const struct drafter *d, const struct candidate *c,
                                            const struct candidate *last)
{
    const struct candidate *next = last != nullptr ? last + 1 : c;
    while (last == nullptr && next > d->candidate && next[-1].table == c->table) {
        next--;
    }
    next += next == c;
    return next < d->candidate + d->count && next->table == c->table ? next : nullptr;
}

// NOLINTBEGIN(bugprone-macro-parentheses): `other` is declared here
#define EACH_SIBLING(other, d, c)                                                                  \
    for (const struct candidate *other = next_sibling(d, c, nullptr); (other) != nullptr;          \
         (other) = next_sibling(d, c, other))
// NOLINTEND(bugprone-macro-parentheses)

static bool has_stronger_link(const struct drafter *d, const struct candidate *c)
{
    EACH_SIBLING(other, d, c)
    {
        if (strength_of(other) > strength_of(c)) {
            return true;
        }
    }
    return false;
}

static bool has_polymorphic_link(const json_t *table)
{
    DR_JSON_EACH (column, columns_of(table)) {
        if (draft_is_polymorphic(table, column)) {
            return true;
        }
    }
    return false;
}

/* Whether something else says whose the rows are, or what they are part of. */
static bool has_other_tie(const struct drafter *d, const struct candidate *c)
{
    if (has_polymorphic_link(c->table)) {
        return true;
    }
    EACH_SIBLING(other, d, c)
    {
        const bool is_part = other->parent != nullptr && other->parent != other->table &&
                             !is_people(other->parent) && draft_is_likely(other) &&
                             is_firm(other) && !is_lookup(other->parent);
        if (strength_of(other) > 0 || is_part) {
            return true;
        }
    }
    return false;
}

/* ---- down ---- */

static struct proposal propose_mention(const struct candidate *c)
{
    if (is_required(c)) {
        return propose(DR_SUBJECT_MENTION, ASK_REQUIRED_MENTION);
    }
    return propose(DR_SUBJECT_MENTION, is_people(c->parent) ? ASK_MENTION : ASK_CLEARED_CHILD);
}

/* A row with text that names its creator may be the person's note, or the firm's. */
static bool may_be_own_work(const struct candidate *c)
{
    return dr_outline_has_word(c->column, creators) && may_have_text(c) && !is_common(c->table);
}

/* Whether deleting the rows can hardly take anything from somebody else. A row that is part of
 * something, as a version is of a page, may only name the last one who has touched it. */
static bool is_safely_owned(const struct drafter *d, const struct candidate *c)
{
    const bool is_plain = c->fit == FITS_NAME || strcasecmp(c->column, "uid") == 0;
    if (c->foreign_key != nullptr && is_firm(c)) {
        return cascades(c) || is_named_owner(c);
    }
    if (c->foreign_key == nullptr && c->fit < FITS_NAME && !draft_has_telling_values(c->evidence)) {
        return false;
    }
    if (is_firm(c) && is_plain && !dr_guess_is_maker(c->column)) {
        return true;
    }
    return is_named_owner(c) && !has_other_tie(d, c) && !is_common(c->table) &&
           (is_firm(c) || !dr_guess_is_maker(c->column));
}

static bool is_table_of_addresses(const json_t *table)
{
    DR_JSON_EACH (column, columns_of(table)) {
        if (dr_guess_is_further_address(name_of(table), name_of(column))) {
            return true;
        }
    }
    return false;
}

static const char *find_confirmation(const json_t *table)
{
    DR_JSON_EACH (column, columns_of(table)) {
        if (dr_outline_has_word(name_of(column), confirmations) &&
            !dr_guess_has_class(column, "text json")) {
            return name_of(column);
        }
    }
    return nullptr;
}

/* Anybody can enter another's address, so it leads to an account only if it is confirmed, or if
 * nothing else does. */
static bool leads_to_account(const struct drafter *d, const struct candidate *c)
{
    return c->parent == d->people && c->key != nullptr && is_table_of_addresses(c->table) &&
           (find_confirmation(c->table) != nullptr || draft_own_address(d->people) == nullptr);
}

static struct proposal propose_for_people(const struct drafter *d, const struct candidate *c)
{
    const bool is_late = is_placed(c->table) && dr_json_get_flag(c->parent, "is_late");
    const bool is_common_thing = draft_is_called(c->table, shared_things) &&
                                 !dr_guess_is_id_of(c->column, name_of(c->parent));
    if (is_people(c->table) || is_late || is_common_thing || has_stronger_link(d, c)) {
        return propose_mention(c);
    }
    if (dr_guess_is_mention(c->column) && !may_be_own_work(c)) {
        return propose_mention(c);
    }
    if (dr_guess_is_mention(c->column)) {
        return propose(DR_SUBJECT_NO_MEANING, ASK_PROBABLY_MENTION);
    }
    if (leads_to_account(d, c)) {
        return propose(DR_SUBJECT_SAME_PERSON, ASK_FURTHER_ADDRESS);
    }
    if (!is_safely_owned(d, c)) {
        return propose(DR_SUBJECT_NO_MEANING, ASK_PROBABLY_OWNER);
    }
    if (draft_is_called(c->table, "invoice order payment")) {
        return propose(DR_SUBJECT_OWNER, ASK_RECORDS);
    }
    if (c->foreign_key == nullptr) {
        return propose(DR_SUBJECT_OWNER, ASK_LOOSE_OWNER);
    }
    /* Such as a log of what the person did to other people's rows. */
    const bool may_be_about_others = !cascades(c) && has_polymorphic_link(c->table);
    const bool is_clear = is_firm(c) && is_named_owner(c) && !may_be_about_others;
    return propose(DR_SUBJECT_OWNER, is_clear ? NO_QUESTION : ASK_OWNER);
}

/* A link to rows that the person owns. */
static struct proposal propose_for_owned(const struct drafter *d, const struct candidate *c)
{
    char word[DR_GUESS_WORD_BYTES];
    const bool is_loose = c->foreign_key == nullptr;
    const bool resets = dr_json_get_flag(c->foreign_key, "is_reset");
    const bool is_named_after_parent =
        strcasestr(name_of(c->table), dr_guess_singular(name_of(c->parent), word)) != nullptr;
    const bool outlasts_parent = draft_is_called(c->table, shared_things) && !cascades(c) &&
                                 !is_named_after_parent && !is_common(c->parent);
    if (is_people(c->table) || outlasts_parent) {
        return propose_mention(c);
    }
    if (is_loose && c->fit < FITS_WORD) {
        return propose(DR_SUBJECT_NO_MEANING, ASK_UNSURE_TARGET);
    }
    if (is_firm(c) && (!is_loose || !dr_outline_has_word(c->column, "first last latest"))) {
        return propose(DR_SUBJECT_OWNER, is_loose ? ASK_LOOSE_CHILD : NO_QUESTION);
    }
    if (c->table == c->parent || has_other_tie(d, c)) {
        return propose(DR_SUBJECT_MENTION, resets ? NO_QUESTION : ASK_CLEARED_CHILD);
    }
    if (is_named_after_parent || has_personal_columns(c->table)) {
        return propose(DR_SUBJECT_NO_MEANING, ASK_PROBABLY_OWNER);
    }
    return propose(DR_SUBJECT_MENTION, ASK_CLEARED_CHILD);
}

static struct proposal propose_down(const struct drafter *d, const struct candidate *c)
{
    if (!draft_is_likely(c)) {
        return propose(DR_SUBJECT_UNRELATED, ASK_UNRELATED);
    }
    if (c->when != nullptr && c->fit != FITS_NAME) {
        return propose(DR_SUBJECT_NO_MEANING, ASK_POLYMORPHIC);
    }
    if (c->when != nullptr) {
        return is_people(c->table) ? propose_mention(c)
                                   : propose(DR_SUBJECT_OWNER, ASK_POLYMORPHIC);
    }
    const struct proposal proposal =
        is_people(c->parent) ? propose_for_people(d, c) : propose_for_owned(d, c);
    if (is_sql(d) || proposal.question != ASK_PROBABLY_OWNER) {
        return proposal;
    }
    /* A place of documents cannot be undecided. It has a lookup, or it is left out. */
    if (draft_has_telling_values(c->evidence)) {
        return propose(DR_SUBJECT_OWNER, ASK_OWNER);
    }
    return propose(DR_SUBJECT_NO_MEANING, ASK_UNSURE_TARGET);
}

/* ---- up ---- */

static struct proposal propose_up(const struct candidate *c)
{
    const json_t *parent = c->parent;
    const bool is_personal = has_personal_columns(parent);
    const bool is_part = draft_is_called(parent, "address profile");
    const bool is_unique = dr_json_get_flag(draft_column(c->table, c->column), "is_unique");
    if (is_common(parent) || dr_guess_is_mention(c->column) || c->key == nullptr ||
        !draft_is_likely(c)) {
        return propose(DR_SUBJECT_UNRELATED, NO_QUESTION);
    }
    if (!is_people(c->table)) {
        if (is_personal && is_part) {
            return propose(DR_SUBJECT_SAME_PERSON, ASK_SAME_PERSON);
        }
        return propose(DR_SUBJECT_UNRELATED, is_personal ? ASK_UNRELATED : NO_QUESTION);
    }
    const bool is_account = is_part || draft_is_called(parent, "account person party identity");
    if (is_one_to_one(c) && (is_unique || is_account)) {
        return propose(DR_SUBJECT_SAME_PERSON, ASK_SAME_PERSON);
    }
    if (is_personal || is_account) {
        return propose(DR_SUBJECT_NO_MEANING, ASK_OPEN_PARENT);
    }
    return propose(DR_SUBJECT_UNRELATED, is_one_to_one(c) ? ASK_UNRELATED : NO_QUESTION);
}

/* ---- identities ---- */

static bool is_tied_to_people(const struct drafter *d, const struct candidate *c)
{
    EACH_SIBLING(other, d, c)
    {
        if (owns(other) && is_people(other->parent)) {
            return true;
        }
    }
    return false;
}

static struct proposal propose_identity(const struct drafter *d, const struct candidate *c)
{
    const char *table = name_of(c->table);
    const bool is_unconfirmed = dr_outline_has_word(c->column, "unconfirmed pending new");
    const bool is_history =
        strcasestr(table, "histor") != nullptr || strcasestr(table, "change") != nullptr;
    const bool holds_own = is_people(c->table) || is_history || is_table_of_addresses(c->table);
    if (strcmp(c->identity, "email") != 0) {
        return propose(DR_SUBJECT_OWNER, ASK_FOREIGN_ID);
    }
    if (holds_own && !is_unconfirmed && (is_people(c->table) || is_tied_to_people(d, c)) &&
        (dr_guess_is_own_address(table, c->column, is_people(c->table)) ||
         dr_guess_is_further_address(table, c->column))) {
        return propose(DR_SUBJECT_SAME_PERSON, ASK_FURTHER_ADDRESS);
    }
    if (is_people(c->table) || is_common(c->table) || dr_guess_is_mention(c->column)) {
        return propose(is_required(c) ? DR_SUBJECT_UNRELATED : DR_SUBJECT_MENTION,
                       is_required(c) ? ASK_UNRELATED : ASK_OTHER_ADDRESS);
    }
    return propose(DR_SUBJECT_OWNER, ASK_ADDRESS);
}

/* ---- growing ---- */

static void place(json_t *table, json_int_t depth, json_t *queue)
{
    if (is_placed(table)) {
        return;
    }
    set_mark(table, "is_placed", true);
    (void)json_object_set_new(table, "order", json_integer((json_int_t)json_array_size(queue)));
    (void)json_object_set_new(table, "depth", json_integer(depth));
    (void)json_array_append(queue, table);
}

static json_int_t depth_of(const json_t *table)
{
    return dr_json_get_integer(table, "depth");
}

static void settle(struct candidate *c, struct proposal proposal)
{
    c->is_touched = true;
    c->proposal = c->is_answered ? c->answer : proposal;
}

/* Of the two keys that a document may refer to, the data chooses. */
static bool has_better_twin(const struct drafter *d, const struct candidate *c)
{
    EACH_SIBLING(other, d, c)
    {
        const json_int_t lead = dr_json_get_integer(other->evidence, "found") -
                                dr_json_get_integer(c->evidence, "found");
        if (other->when == nullptr && strcmp(other->name, c->name) == 0 &&
            (lead > 0 || (lead == 0 && other < c))) {
            return true;
        }
    }
    return false;
}

static bool is_worth_a_proposal(const struct drafter *d, const struct candidate *c)
{
    if (c->is_touched || c->foreign_key != nullptr) {
        return !c->is_touched;
    }
    return c->is_measured && !has_better_twin(d, c) && (c->fit > FITS_TYPE || draft_is_likely(c));
}

/* Places the parents that are the same person. `is_final` also settles the other links out. */
static void go_up(struct drafter *d, const json_t *table, bool is_final, json_t *queue)
{
    for (struct candidate *c = d->candidate; c < d->candidate + d->count; c++) {
        if (c->table != table || c->parent == nullptr || c->when != nullptr ||
            !is_worth_a_proposal(d, c)) {
            continue;
        }
        const struct proposal proposal = c->is_answered ? c->answer : propose_up(c);
        const bool is_same = proposal.meaning == DR_SUBJECT_SAME_PERSON;
        const bool is_led_up_to = is_same && dr_json_get_flag(c->parent, "is_parent") &&
                                  !is_people(c->parent) && c->parent != table;
        const bool needs_entry =
            c->foreign_key != nullptr || proposal.question != NO_QUESTION || c->is_answered;
        if ((is_placed(c->parent) && !is_led_up_to) || !(is_same || (is_final && needs_entry))) {
            continue;
        }
        settle(c, proposal);
        c->goes_up = true;
        if (is_same && !is_placed(c->parent)) {
            set_mark(c->parent, "is_parent", true);
            set_mark(c->parent, "is_people",
                     is_people(table) && !draft_is_called(c->parent, "address"));
            place(c->parent, is_people(c->parent) ? 0 : depth_of(table) + 1, queue);
        }
    }
}

static void go_down(struct drafter *d, const json_t *parent, json_t *queue)
{
    for (struct candidate *c = d->candidate; c < d->candidate + d->count; c++) {
        if (c->parent != parent || !is_worth_a_proposal(d, c)) {
            continue;
        }
        /* Others may refer to an address too. That does not make their rows the person's. */
        const bool is_part = dr_json_get_flag(parent, "is_parent") && !is_people(parent);
        const bool is_plain = is_part && !cascades(c) && draft_is_likely(c);
        settle(c, is_plain ? propose_mention(c) : propose_down(d, c));
        if (may_own(c)) {
            place(c->table, depth_of(parent) + 1, queue);
        }
    }
}

/* Follows the tables of `queue` from number *next on. Rows that stand for people come first. */
static void grow(struct drafter *d, json_t *queue, size_t *next)
{
    for (size_t i = *next; i < json_array_size(queue); i++) {
        if (is_people(json_array_get(queue, i))) {
            go_up(d, json_array_get(queue, i), false, queue);
        }
    }
    while (*next < json_array_size(queue)) {
        const size_t first = *next;
        for (; *next < json_array_size(queue); ++*next) {
            go_down(d, json_array_get(queue, *next), queue);
        }
        for (size_t i = first; i < *next; i++) {
            go_up(d, json_array_get(queue, i), false, queue);
        }
    }
}

static void add_people(struct drafter *d, json_t *table, json_t *queue, size_t *next)
{
    set_mark(table, "is_people", true);
    set_mark(table, "is_late", table != d->people);
    (void)json_array_append(d->people_roots, table);
    place(table, 0, queue);
    grow(d, queue, next);
}

/* The address by which a table's people are found is not a link. */
static bool is_found_by(const struct drafter *d, const struct candidate *c)
{
    return draft_is_among(d->people_roots, c->table) &&
           dr_is_same_text(c->column, draft_own_address(c->table));
}

static void add_identities(struct drafter *d, bool takes_people, json_t *queue, size_t *next)
{
    for (struct candidate *c = d->candidate; c < d->candidate + d->count; c++) {
        const bool may_be_people = rank_of(c->table) > 0 && !is_placed(c->table);
        if (c->identity == nullptr || c->is_touched || is_found_by(d, c) ||
            (may_be_people && !takes_people)) {
            continue;
        }
        settle(c, propose_identity(d, c));
        if (c->proposal.meaning == DR_SUBJECT_SAME_PERSON && !is_people(c->table)) {
            c->confirmed_by = find_confirmation(c->table);
        }
        if (c->proposal.meaning == DR_SUBJECT_OWNER) {
            place(c->table, 1, queue);
        }
    }
    grow(d, queue, next);
}

/* ---- rows with several owners ---- */

/* As the walk sees it: nothing of the other person is lost with a row of such a table. */
static bool only_joins(const json_t *table)
{
    DR_JSON_EACH (column, columns_of(table)) {
        if (dr_guess_link(table, column) == nullptr && !dr_guess_is_key(table, name_of(column)) &&
            !dr_guess_has_class(column, "time")) {
            return false;
        }
    }
    return json_array_size(links_of(table)) > 1 && dr_json_get_length(table, "children") == 0;
}

/* A link can lead to somebody else's row if another owner of that row is at least as near. An
 * address, such as a friend's with whom a list is shared, is nearer than the list. */
static bool is_rival(const struct candidate *other, const struct candidate *c)
{
    if (!may_own(other) || other->when != nullptr) {
        return false;
    }
    if (other->parent == nullptr) {
        return other->proposal.meaning == DR_SUBJECT_OWNER && !is_people(c->parent);
    }
    return depth_of(other->parent) <= depth_of(c->parent);
}

/* Somebody else's row may go only with a person's consent, so the proposal keeps it. */
static void ask_about_sharing(const struct drafter *d, struct candidate *c)
{
    bool has_rival = false;
    EACH_SIBLING(other, d, c)
    {
        has_rival |= is_rival(other, c);
    }
    if (has_rival && !only_joins(c->table)) {
        c->proposal.sharing = DR_SUBJECT_SHARED_KEEP;
        c->proposal.question = is_people(c->parent) ? ASK_TWO_PEOPLE : ASK_OTHERS_BELOW;
    }
}

static void forget_proposals(struct drafter *d)
{
    static const char *const marks[] = {"is_placed", "is_people", "is_late", "is_parent"};
    DR_JSON_EACH (table, d->tables) {
        for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++) {
            (void)json_object_del(table, marks[i]);
        }
    }
    for (struct candidate *c = d->candidate; c < d->candidate + d->count; c++) {
        c->is_touched = c->goes_up = false;
        c->confirmed_by = nullptr;
    }
    (void)json_array_clear(d->people_roots);
}

void draft_propose(struct drafter *d)
{
    DR_AUTO(json) json_t *queue = json_array();
    size_t next = 0;
    forget_proposals(d);
    for (json_t *people = d->people; people != nullptr; people = draft_choose_people(d)) {
        if (people != d->people && dr_guess_contains_staff(name_of(people))) {
            add_identities(d, false, queue, &next); /* so that the staff owns none of those rows */
        }
        add_people(d, people, queue, &next);
    }
    add_identities(d, true, queue, &next);
    DR_JSON_EACH (table, queue) {
        go_up(d, table, true, queue);
    }
    grow(d, queue, &next);
    for (struct candidate *c = d->candidate; is_sql(d) && c < d->candidate + d->count; c++) {
        const bool has_sharing = c->is_answered && c->answer.sharing != DR_SUBJECT_UNDECIDED;
        if (!has_sharing && owns(c) && c->proposal.meaning == DR_SUBJECT_OWNER &&
            c->parent != nullptr && c->when == nullptr) {
            ask_about_sharing(d, c);
        }
    }
}
