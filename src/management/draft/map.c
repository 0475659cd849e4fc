/* SPDX-License-Identifier: Apache-2.0 */
/* Drafts a subject map: the table of people with its children, then the tables that name a person
 * without a foreign key. What cannot be judged goes under "review". Any thread. */
#include <ctype.h>

#include "base/named.h"
#include "base/set.h"
#include "management/draft/draft_private.h"

enum { NAME_BYTES = 200, NUMBER_BYTES = 16 };

static const char review_indent[] = "          ";
static const char heading[] =
    "# A draft by `drover subject map`, from foreign keys and the names of columns. Read every\n"
    "# place, and choose delete, mask or keep. Decide each review and remove it. Add caches,\n"
    "# files and other stores. Then:\n"
    "#   drover subject check --map FILE\n"
    "#   drover subject find --map FILE IDENTITY=VALUE\n";

struct drafter {
    const json_t *outline;
    const char *store;
    json_t *people;          /* the main table, or NULL */
    const char *people_key;  /* its key of one column, or NULL */
    const json_t *addresses; /* the table with the addresses of people who have none in their own */
    const char *addresses_key; /* its column that refers to them */
    size_t lead_at;            /* in `places`: the end of the people's lookups */
    struct dr_str lead;        /* the lookup from that table, which goes there */
    char people_place[NAME_BYTES + NUMBER_BYTES];
    char id_identity[DR_GUESS_WORD_BYTES + sizeof "_id"];
    struct dr_set used; /* names of places */
    struct dr_str places;
    size_t review_at;       /* in `places`: where the first place's review goes */
    struct dr_str review;   /* its sentences, one a line */
    bool has_email, has_id; /* the identities that places use */
};

/* Deleting such a row would take the data of many people with it. */
static const char shared_things[] =
    "organization organisation org company companie team tenant workspace group project shop store "
    "supplier vendor product page category categorie channel forum site queue newsletter";
static const char records[] = "invoice bill order payment transaction receipt refund consent";

/* ---- judging ---- */

/* An SQL array cannot be compared with an address. */
static bool is_findable_email(const json_t *table, const json_t *column)
{
    return dr_guess_is_email(table, column) &&
           !(dr_json_get_flag(column, "is_list") && dr_guess_has_class(column, "other"));
}

/* The column with a row's own address: "email" rather than "parent_email". Or NULL. */
static const json_t *own_email(const json_t *table)
{
    const json_t *best = NULL;
    for (size_t i = 0; i < json_array_size(columns_of(table)); i++) {
        const json_t *column = json_array_get(columns_of(table), i);
        if (is_findable_email(table, column) && !dr_guess_is_mention(name_of(column)) &&
            (best == NULL || strlen(name_of(column)) < strlen(name_of(best)))) {
            best = column;
        }
    }
    return best;
}

static bool is_called(const json_t *table, const char *words)
{
    char word[DR_GUESS_WORD_BYTES];
    return dr_outline_has_word(dr_guess_singular(name_of(table), word), words);
}

static bool is_staff(const json_t *table)
{
    return table != NULL && dr_guess_contains_staff(name_of(table));
}

/* Its rows belong to the user who has noted them, and one address may be in many. */
static bool is_address_book(const json_t *table)
{
    bool has_user = false;
    for (size_t i = 0; is_called(table, "contact") && i < json_array_size(columns_of(table)); i++) {
        has_user |=
            dr_guess_is_plain_reference(table, json_array_get(columns_of(table), i), "user");
    }
    return has_user;
}

/* The table with the addresses of `people`, and in *key_out its column that refers to them. */
static const json_t *find_addresses(const json_t *tables, const json_t *people,
                                    const char **key_out)
{
    const bool needs_one = dr_json_get_length(people, "key") == 1 && own_email(people) == NULL;
    for (size_t i = 0; needs_one && i < json_array_size(tables); i++) {
        const json_t *table = json_array_get(tables, i), *email = own_email(table);
        for (size_t k = 0; email != NULL && k < json_array_size(columns_of(table)); k++) {
            const json_t *column = json_array_get(columns_of(table), k);
            if (dr_guess_is_further_address(name_of(table), name_of(email)) &&
                !dr_json_get_flag(table, "is_view") &&
                dr_guess_is_plain_reference(table, column, name_of(people)) &&
                !dr_guess_is_mention(name_of(column)) && !dr_guess_is_list(column)) {
                *key_out = name_of(column);
                return table;
            }
        }
    }
    return NULL;
}

/* Foreign keys to the table, and columns that are named like one. */
static size_t count_references(const json_t *tables, const json_t *people)
{
    size_t count = dr_json_get_length(people, "children");
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const json_t *table = json_array_get(tables, i);
        for (size_t k = 0; k < json_array_size(columns_of(table)); k++) {
            const json_t *column = json_array_get(columns_of(table), k);
            count +=
                dr_guess_link(table, column) == NULL && dr_guess_refers_to(column, name_of(people));
        }
    }
    return count < DR_OUTLINE_TABLES_MAX ? count : DR_OUTLINE_TABLES_MAX - 1;
}

/* Of equals, "users" wins over "admin_users". */
static json_t *choose_people(const json_t *tables)
{
    json_t *best = NULL;
    size_t best_score = 0;
    for (size_t i = 0; i < json_array_size(tables); i++) {
        json_t *t = json_array_get(tables, i);
        const char *key = NULL;
        const bool is_named = dr_guess_contains_people(name_of(t));
        const bool has_email =
            own_email(t) != NULL || (is_named && find_addresses(tables, t, &key) != NULL);
        const size_t signs = 2 * (size_t)is_named + has_email +
                             (has_email && dr_outline_has_word(name_of(t), "account accounts"));
        if (signs < 2 || is_address_book(t) || draft_is_ours(t) || dr_json_get_flag(t, "is_view") ||
            dr_guess_is_membership(t)) {
            continue;
        }
        const size_t score =
            (2 * signs - is_staff(t)) * DR_OUTLINE_TABLES_MAX + count_references(tables, t);
        if (score > best_score ||
            (score == best_score && strlen(name_of(t)) < strlen(name_of(best)))) {
            best = t;
            best_score = score;
        }
    }
    return best;
}

/* Whether the table only joins others: it has several keys, and nothing else but times. */
static bool only_joins(const json_t *table)
{
    bool does = json_array_size(links_of(table)) > 1;
    for (size_t i = 0; does && i < json_array_size(columns_of(table)); i++) {
        const json_t *column = json_array_get(columns_of(table), i);
        does = dr_guess_link(table, column) != NULL || dr_guess_has_class(column, "time") ||
               draft_is_among(json_object_get(table, "key"), json_object_get(column, "name"));
    }
    return does;
}

static bool is_shared(const json_t *table)
{
    return is_called(table, shared_things) && !only_joins(table) &&
           !dr_outline_has_word(name_of(table), DR_GUESS_PEOPLE " favorite favourite saved");
}

static bool is_mention(const struct drafter *d, const json_t *table, const json_t *link)
{
    const char *column = draft_link_column(link);
    const json_t *parent = draft_parent(d->outline, link);
    const bool is_required = draft_is_required(table, column);
    const bool is_own = parent != NULL && parent == d->people &&
                        dr_json_get_flag(link, "is_cascade") &&
                        dr_guess_is_id_of(column, name_of(parent)) && !dr_guess_is_mention(column);
    if (table == d->people || (is_shared(table) && !is_own) || dr_json_get_flag(link, "is_reset") ||
        (parent == table && !is_required)) {
        return true;
    }
    bool is_served = false; /* a customer's rental also names the clerk */
    for (size_t i = 0;
         parent != d->people && is_staff(parent) && i < json_array_size(links_of(table)); i++) {
        is_served =
            is_served || draft_parent(d->outline, json_array_get(links_of(table), i)) == d->people;
    }
    return !dr_json_get_flag(link, "is_cascade") &&
           (!is_required || is_served || dr_guess_is_mention(column));
}

/* Why a link's role is only a guess, or NULL. */
static const char *doubt_about_role(const struct drafter *d, const json_t *table,
                                    const json_t *link)
{
    const char *column = draft_link_column(link);
    if (!dr_json_get_flag(link, "is_mention")) {
        return dr_guess_is_mention(column) ? "cascades, but its name suggests a mention"
               : is_shared(table)
                   ? "cascades, so the rows are deleted; make it a mention if other people use them"
                   : NULL;
    }
    if (draft_is_required(table, column)) {
        return "is taken as a mention but cannot be NULL, so reassign such rows first or make it "
               "an owner";
    }
    return dr_json_get_flag(link, "is_reset") || dr_guess_is_mention(column) ||
                   (dr_json_get_flag(table, "is_owned") && !dr_guess_is_maker(column)) ||
                   draft_parent(d->outline, link) == table
               ? NULL
               : "is taken as a mention, so the rows stay; make it an owner if they are the "
                 "person's";
}

/* ---- writing ---- */

static void add_doubt(const struct drafter *d, struct dr_str *review, const json_t *table,
                      const char *column, const char *text)
{
    dr_str_add(review, review_indent);
    draft_add_column(review, d->outline, table, column);
    dr_str_addf(review, " %s.\n", text);
}

static void add_review(struct dr_str *out, const char *indent, struct dr_str *review)
{
    if (review->len > 0) {
        dr_str_addf(out, "%sreview: >-\n%s", indent, dr_str_text(review));
    }
    dr_str_fini(review);
}

/* Writes "NAME:" with a name that no other place has, and leaves it in `name`. The table's first
 * name becomes its "place". */
static void add_place_name(struct drafter *d, const char *indent, const json_t *table,
                           char name[NAME_BYTES + NUMBER_BYTES])
{
    size_t length = 0;
    for (const char *at = name_of(table); *at != '\0' && length < NAME_BYTES; at++) {
        name[length++] = isalnum((unsigned char)*at) ? *at : '_';
    }
    name[length] = '\0';
    for (unsigned n = 2; !dr_set_add_text(&d->used, name); n++) {
        (void)snprintf(name + length, NUMBER_BYTES, "_%u", n);
    }
    if (json_object_get(table, "place") == NULL) {
        (void)json_object_set_new((json_t *)table, "place", json_string(name));
    }
    dr_str_add(&d->places, indent);
    draft_add_name(&d->places, name);
    dr_str_add(&d->places, ":\n");
}

/* A mention is written once, so that one edit makes it an owner. */
static bool needs_role(const struct drafter *d, const json_t *link)
{
    return dr_json_get_flag(draft_parent(d->outline, link), "is_placed") &&
           !(dr_json_get_flag(link, "is_mention") && dr_json_get_flag(link, "is_written"));
}

/* The roles of the keys to tables that have the person's rows, the action, and what is in doubt. */
static void add_decisions(struct drafter *d, const char *indent, json_t *table, bool is_guess,
                          bool is_deleted, struct dr_str *review)
{
    json_t *roles[2] = {json_array(), json_array()};
    bool is_direct = false;
    for (size_t i = 0; i < json_array_size(links_of(table)); i++) {
        json_t *link = json_array_get(links_of(table), i);
        const char *doubt = doubt_about_role(d, table, link);
        if (!needs_role(d, link)) {
            continue;
        }
        dr_json_push(&roles[dr_json_get_flag(link, "is_mention")],
                     json_string(draft_link_column(link)));
        is_guess = is_guess ||
                   !(dr_json_get_flag(link, "is_mention") || dr_json_get_flag(link, "is_cascade"));
        is_direct = is_direct || (!dr_json_get_flag(link, "is_mention") &&
                                  draft_parent(d->outline, link) == d->people);
        if (doubt != NULL && !dr_json_get_flag(link, "is_written")) {
            add_doubt(d, review, table, draft_link_column(link), doubt);
        }
        set_mark(link, "is_written", true);
    }
    if (is_deleted && is_direct && json_array_size(roles[0]) > 1 && !only_joins(table)) {
        dr_str_addf(review,
                    "%sA row whose owners lead to two people stops the erasure; set shared to "
                    "erase if it may go with either.\n",
                    review_indent);
    }
    for (int i = 0; i < 2; i++) {
        if (json_array_size(roles[i]) > 0) {
            dr_str_add(&d->places, indent);
            draft_add_names(&d->places, i == 0 ? "owners: [" : "mentions: [", roles[i]);
            dr_str_add(&d->places, "]\n");
        }
        json_decref(roles[i]);
    }
    if (is_deleted) {
        dr_str_addf(&d->places, "%saction: delete\n", indent);
        set_mark(is_guess ? table : NULL, "is_guess", true);
    }
    const char *email = name_of(own_email(table)); /* anybody can enter another's address */
    if (is_deleted && d->people != NULL && table != d->people && table != d->addresses &&
        email != NULL && dr_guess_is_further_address(name_of(table), email)) {
        add_doubt(
            d, review, table, email,
            "may hold further addresses of the person, which do not lead to the account; if "
            "they are confirmed, find the account from this table too (docs/guides/erasure.md)");
    }
    if (is_deleted &&
        (is_called(table, records) || dr_outline_has_word(name_of(table), "audit ledger"))) {
        dr_str_addf(review, "%sThe law may require these records; consider mask or keep.\n",
                    review_indent);
    }
}

static void add_child(struct drafter *d, const json_t *root, json_t *child, bool is_deleted)
{
    static const char indent[] = "        ";
    char name[NAME_BYTES + NUMBER_BYTES];
    struct dr_str review = {0};
    add_place_name(d, "      ", child, name);
    if (strcmp(database_of(child), database_of(root)) != 0) {
        draft_add_key(&d->places, indent, "database", database_of(child));
    }
    if (strcmp(name, name_of(child)) != 0) {
        draft_add_key(&d->places, indent, "table", name_of(child));
    }
    add_decisions(d, indent, child, false, is_deleted, &review);
    add_review(&d->places, indent, &review);
}

/* `tables` are a root and what it owns. Those that only mention them are added. */
static void add_children(struct drafter *d, json_t *tables)
{
    const size_t owned_count = json_array_size(tables);
    for (size_t i = 0; i < json_array_size(tables); i++) {
        json_t *table = json_array_get(tables, i);
        const json_t *children = i < owned_count ? json_object_get(table, "children") : NULL;
        for (size_t k = 0; k < json_array_size(children); k++) {
            json_t *child = draft_child(d->outline, json_array_get(children, k));
            if (needs_role(d, json_object_get(json_array_get(children, k), "link")) &&
                !draft_is_among(tables, child)) {
                (void)json_array_append(tables, child);
            }
        }
        dr_str_add(&d->places, i == 1 ? "    children:\n" : "");
        if (i > 0) {
            add_child(d, json_array_get(tables, 0), table, i < owned_count);
        }
    }
}

/* Outside a table of addresses, a "uid" is often the id that another system gave. */
static bool is_account_id(const struct drafter *d, const json_t *table, const json_t *column)
{
    const json_t *tables = json_object_get(d->outline, "tables");
    return dr_guess_is_plain_reference(table, column, name_of(d->people)) ||
           dr_guess_has_key_name(tables, table, column, d->people) ||
           (strcasecmp(name_of(column), "uid") == 0 &&
            dr_guess_is_loose_role(tables, table, column) &&
            dr_outline_has_word(name_of(table), "email_address email_addresses user_emails"));
}

/* Writes the columns by which a person is found. Returns whether every row has such a person. */
static bool find_terms(struct drafter *d, const json_t *table, bool is_people, struct dr_str *terms)
{
    const bool has_key = d->people_key != NULL;
    bool is_owned = is_people;
    DR_AUTO(free)
    char *by_key = has_key ? dr_asprintf("%s.%s", d->people_place, d->people_key) : NULL;
    for (size_t i = 0; i < json_array_size(columns_of(table)); i++) {
        json_t *column = json_array_get(columns_of(table), i);
        const char *name = name_of(column), *source = NULL;
        if (dr_guess_is_mention(name) || draft_is_polymorphic(table, column) ||
            (dr_guess_is_list(column) && !is_findable_email(table, column))) {
            continue;
        }
        if (is_people ? column == own_email(table) : is_findable_email(table, column)) {
            d->has_email = true;
        } else if (table == d->people
                       ? has_key && strcmp(name, d->people_key) == 0
                       : d->people == NULL && dr_guess_is_plain_reference(table, column, "user")) {
            source = d->id_identity;
            d->has_id = true;
        } else if (!is_people && has_key &&
                   (dr_guess_link(table, column) == NULL || name == d->addresses_key) &&
                   is_account_id(d, table, column)) {
            source = by_key;
        } else {
            continue;
        }
        set_mark(column, "is_searched", true);
        is_owned = is_owned || (source != NULL && draft_is_required(table, name));
        dr_str_add(terms, "      - ");
        draft_add_name(terms, name);
        dr_str_add(terms, source != NULL ? ": " : ": {from: email, ignore_case: true}");
        if (source != NULL) {
            draft_add_name(terms, source);
        }
        dr_str_addc(terms, '\n');
    }
    return is_owned;
}

static void add_lead(struct drafter *d, const char *place, struct dr_str *review)
{
    DR_AUTO(free) char *source = dr_asprintf("%s.%s", place, d->addresses_key);
    dr_str_add(&d->lead, "      - ");
    draft_add_name(&d->lead, d->people_key);
    dr_str_add(&d->lead, ": ");
    draft_add_name(&d->lead, source);
    dr_str_addc(&d->lead, '\n');
    add_doubt(d, review, d->addresses, name_of(own_email(d->addresses)),
              "leads to the account; check that it holds only confirmed addresses");
}

static void review_lookups(const struct drafter *d, const json_t *table, struct dr_str *review)
{
    for (size_t i = 0; i < json_array_size(columns_of(table)); i++) {
        const json_t *column = json_array_get(columns_of(table), i);
        if (dr_json_get_flag(column, "is_searched")) {
            add_doubt(d, review, table, name_of(column),
                      "deletes rows without a foreign key; if they only name the person, as in a "
                      "log or an assigned task, mask the column instead");
        }
    }
}

/* A child that also names a person in another way gets a second place. */
static void add_place(struct drafter *d, json_t *table)
{
    char own[NAME_BYTES + NUMBER_BYTES];
    char *name = table == d->people ? d->people_place : own;
    struct dr_str terms = {0}, review = {0};
    const bool is_first = d->places.len == 0;
    const bool seems_people = is_staff(table) || dr_guess_contains_people(name_of(table));
    const bool is_people =
        table == d->people ||
        (seems_people && !is_address_book(table) && own_email(table) != NULL &&
         !dr_json_get_flag(table, "is_placed") && json_object_get(table, "children") != NULL);
    const bool is_owned = find_terms(d, table, is_people, &terms);
    if (terms.len > 0) {
        DR_AUTO(json) json_t *tables = draft_reach(d->outline, table, is_owned);
        add_place_name(d, "  ", table, name);
        draft_add_key(&d->places, "    ", "store", d->store);
        draft_add_address(&d->places, "    ", d->outline, table, name);
        dr_str_add(&d->places, is_people      ? "    people: true\n"
                               : seems_people ? "    people: false\n"
                                              : "");
        dr_str_addf(&d->places, "    find:\n%s", dr_str_text(&terms));
        d->lead_at = is_first ? d->places.len : d->lead_at;
        if (table == d->addresses && d->people != NULL) {
            add_lead(d, name, &review);
        }
        if (!is_people && table != d->addresses) {
            review_lookups(d, table, is_first ? &d->review : &review);
        }
        add_decisions(d, "    ", table, is_people && table != d->people, true,
                      is_first ? &d->review : &review);
        add_review(&d->places, "    ", &review);
        d->review_at = is_first ? d->places.len : d->review_at;
        add_children(d, tables);
    } else if (table == d->people) {
        d->people = NULL;
    }
    dr_str_fini(&terms);
}

/* For a table outside the map: the place that finds the rows which the person's rows refer to. */
static void suggest_parent(struct drafter *d, const json_t *table)
{
    const json_t *children = json_object_get(table, "children");
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(children) && !dr_guess_is_lookup(name_of(table)); i++) {
        const json_t *child = draft_child(d->outline, json_array_get(children, i));
        const json_t *link = json_object_get(json_array_get(children, i), "link");
        const char *key = dr_json_get_text(link, "references");
        if (key == NULL || !dr_json_get_flag(child, "is_placed") ||
            dr_guess_is_mention(draft_link_column(link))) {
            continue;
        }
        if (count++ == 0) {
            dr_str_addf(
                &d->review,
                "%sIf its rows belong to the rows that refer to them, add the place {store: ",
                review_indent);
            draft_add_name(&d->review, d->store);
            dr_str_add(&d->review, ", table: ");
            draft_add_table(&d->review, d->outline, table);
            dr_str_add(&d->review, ", find: [");
        }
        char *source =
            dr_asprintf("%s.%s", dr_json_get_text(child, "place"), draft_link_column(link));
        dr_str_add(&d->review, count > 1 ? ", {" : "{");
        draft_add_name(&d->review, key);
        dr_str_add(&d->review, ": ");
        draft_add_name(&d->review, source);
        dr_str_addc(&d->review, '}');
        dr_free(source);
    }
    dr_str_add(&d->review, count > 0 ? "]}; otherwise list it under not_personal.\n" : "");
}

/* A table that is not a place has no review of its own, so the first place's names it. */
static void review_tables(struct drafter *d, const json_t *tables)
{
    bool has_guess = false;
    for (size_t i = 0; i < json_array_size(tables); i++) {
        if (dr_json_get_flag(json_array_get(tables, i), "is_guess")) {
            dr_str_addf(&d->review, "%s%s", has_guess ? ", " : review_indent,
                        has_guess
                            ? ""
                            : "Check that the application does not keep or protect the rows of ");
            draft_add_table(&d->review, d->outline, json_array_get(tables, i));
            has_guess = true;
        }
    }
    dr_str_add(&d->review, has_guess ? ".\n" : "");
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const json_t *table = json_array_get(tables, i);
        DR_AUTO(json) json_t *columns = draft_personal_columns(table);
        if (json_array_size(columns) > 0 && !dr_json_get_flag(table, "is_placed")) {
            dr_str_add(&d->review, review_indent);
            draft_add_table(&d->review, d->outline, table);
            draft_add_names(
                &d->review,
                dr_json_get_flag(table, "is_view")
                    ? " is a materialized view; refresh it after each erasure, because it has "
                    : " is not searched, but has ",
                columns);
            dr_str_add(&d->review, ".\n");
            suggest_parent(d, table);
        }
    }
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const json_t *table = json_array_get(tables, i);
        for (size_t k = 0; k < json_array_size(columns_of(table)); k++) {
            const json_t *column = json_array_get(columns_of(table), k);
            const struct draft_doubt *doubt = draft_doubt_about(d->outline, table, column);
            if (doubt != NULL) {
                add_doubt(d, &d->review, table, name_of(column), doubt->text);
            }
        }
    }
}

static void add_places(struct drafter *d, const json_t *tables)
{
    char word[DR_GUESS_WORD_BYTES];
    d->people = choose_people(tables);
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const json_t *table = json_array_get(tables, i);
        for (size_t k = 0; k < json_array_size(links_of(table)); k++) {
            json_t *link = json_array_get(links_of(table), k);
            set_mark(link, "is_mention", is_mention(d, table, link));
        }
    }
    const json_t *key = json_object_get(d->people, "key");
    d->people_key = json_array_size(key) == 1 ? json_string_value(json_array_get(key, 0)) : NULL;
    (void)snprintf(d->id_identity, sizeof d->id_identity, "%s_id",
                   d->people != NULL ? dr_guess_singular(name_of(d->people), word) : "user");
    d->addresses = find_addresses(tables, d->people, &d->addresses_key);
    if (d->people != NULL) {
        add_place(d, d->people);
    }
    d->people_key = d->people != NULL ? d->people_key : NULL;
    for (size_t i = 0; i < json_array_size(tables); i++) {
        json_t *table = json_array_get(tables, i);
        if (table != d->people && !draft_is_ours(table) && !is_shared(table) &&
            !dr_json_get_flag(table, "is_view")) {
            add_place(d, table);
        }
    }
    review_tables(d, tables);
}

static void dr_auto_drafter(struct drafter *d)
{
    dr_str_fini(&d->review);
    dr_str_fini(&d->lead);
    dr_str_fini(&d->places);
    dr_set_fini(&d->used);
}

enum dr_code dr_draft_map(const struct dr_draft_source *source, struct dr_str *out,
                          struct dr_err *err)
{
    const bool is_named = dr_named_is_name(source->url);
    DR_AUTO(drafter)
    struct drafter d = {.store = is_named ? source->url : "db"};
    DR_AUTO(json) json_t *outline = NULL;
    DR_TRY(draft_read(source, false, &outline, err));
    d.outline = outline;
    add_places(&d, json_object_get(outline, "tables"));
    if (d.places.len == 0) {
        return dr_fail(err, DR_NOT_FOUND,
                       "no table is called like users or customers, and none has an email or a "
                       "user_id; write the map by hand (docs/guides/erasure.md)");
    }
    dr_str_addf(out, "%sidentities: [%s%s%s]\n\n", heading, d.has_email ? "email" : "",
                d.has_email && d.has_id ? ", " : "", d.has_id ? d.id_identity : "");
    dr_str_add(out, "# What makes `drover subject check` fail instead of warn.\n"
                    "fail_on: [unmapped, unsearched, polymorphic, key_value, json]\n\n");
    if (!is_named) {
        dr_str_add(out, "stores:\n");
        draft_add_store(out, "  ", d.store, source->url);
        dr_str_addc(out, '\n');
    }
    dr_str_addf(out, "places:\n%.*s%s%.*s", (int)d.lead_at, d.places.data, dr_str_text(&d.lead),
                (int)(d.review_at - d.lead_at), d.places.data + d.lead_at);
    add_review(out, "    ", &d.review);
    dr_str_add(out, dr_str_text(&d.places) + d.review_at);
    return DR_OK;
}
