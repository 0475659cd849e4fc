/* SPDX-License-Identifier: Apache-2.0 */
/* Judges tables and columns by their names. Pure. */
#include "engine/privacy/subject/guess.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "sql/table/outline.h"

/* The roles that a person can have in a row. */
#define MAKERS "author sender "
#define OWNERS MAKERS "owner recipient receiver "
#define HELPERS                                                                                    \
    "creator editor approver reviewer assignee manager supervisor moderator referrer inviter "
#define PEERS "poster actor follow follower followee followed following friend blocker blocked "

/* Their columns hold text, or a type such as inet. */
static const char personal_texts[] =
    "email emails e_mail mail first_name firstname last_name lastname full_name fullname "
    "given_name family_name middle_name maiden_name surname nickname username user_name "
    "display_name customer_name contact_name billing_name shipping_name recipient address street "
    "postcode postal_code zip zipcode ip ipaddress remote_addr user_agent avatar gender iban "
    "cardholder";
/* Their columns may also hold a number or a date. */
static const char personal_values[] =
    "phone telephone mobile msisdn fax birth birthday birthdate dob ssn social_security passport "
    "tax_id national_id card_number salary";

static const char *name_of(const json_t *column)
{
    return dr_json_get_text(column, "name");
}

const char *dr_guess_singular(const char *table, char buf[DR_GUESS_WORD_BYTES])
{
    const char *word = table;
    for (const char *at = table; *at != '\0' && at[1] != '\0'; at++) {
        if (!isalnum((unsigned char)*at) ||
            (islower((unsigned char)*at) && isupper((unsigned char)at[1]))) {
            word = at + 1;
        }
    }
    size_t length = 0;
    for (; isalnum((unsigned char)word[length]) && length + 1 < DR_GUESS_WORD_BYTES; length++) {
        buf[length] = (char)tolower((unsigned char)word[length]);
    }
    length -= length > 4 && memcmp(buf + length - 4, "sses", 4) == 0 ? 2 : 0;
    buf[length - (length > 1 && buf[length - 1] == 's' && buf[length - 2] != 's')] = '\0';
    return strcmp(buf, "people") == 0 ? "person" : buf;
}

bool dr_guess_contains_people(const char *table)
{
    char word[DR_GUESS_WORD_BYTES];
    return dr_outline_has_word(dr_guess_singular(table, word), DR_GUESS_PEOPLE);
}

bool dr_guess_contains_staff(const char *table)
{
    char word[DR_GUESS_WORD_BYTES];
    return dr_outline_has_word(dr_guess_singular(table, word), "employee staff admin agent");
}

bool dr_guess_is_lookup(const char *table)
{
    char word[DR_GUESS_WORD_BYTES];
    return dr_outline_has_word(
        dr_guess_singular(table, word),
        "country countrie state province region city citie postcode zipcode currency currencie "
        "language locale "
        "product variant sku category categorie status statuse type role plan template");
}

bool dr_guess_is_id_of(const char *name, const char *table)
{
    char buf[DR_GUESS_WORD_BYTES], forms[8 * DR_GUESS_WORD_BYTES];
    const char *word = dr_guess_singular(table, buf);
    (void)snprintf(forms, sizeof forms, "%s_id %sid %s_ids %s_uuid %ss_id", word, word, word, word,
                   word);
    return word[0] != '\0' && dr_outline_has_word(name, forms);
}

bool dr_guess_is_mention(const char *name)
{
    return dr_outline_has_word(name, HELPERS "by assigned agent rep reply_to replied_to") ||
           (dr_outline_has_word(name, "last latest modified updated edited") &&
            dr_outline_has_word(name, "user_id poster author"));
}

bool dr_guess_is_agent(const char *name)
{
    const size_t bytes = strlen(name), ending = strlen("er_id");
    const bool is_thing = dr_outline_has_word(
        name,
        "order folder provider server filter tracker runner container cluster worker layer "
        "number chapter header footer offer voucher transfer trigger partner supplier carrier "
        "answer manufacturer parameter register tier banner center");
    return bytes > ending && strcasecmp(name + bytes - ending, "er_id") == 0 && !is_thing;
}

bool dr_guess_is_maker(const char *name)
{
    return dr_outline_has_word(name, MAKERS "submitter requester commenter");
}

bool dr_guess_is_owner(const char *name, const char *people)
{
    return !dr_guess_is_mention(name) &&
           (dr_guess_is_id_of(name, people) || dr_outline_has_word(name, OWNERS DR_GUESS_PEOPLE));
}

bool dr_guess_is_weak_id(const char *name)
{
    return dr_guess_is_mention(name) ||
           dr_outline_has_word(name, "anonymous device session visitor cookie external legacy");
}

bool dr_guess_is_about_value(const char *name)
{
    return dr_outline_has_word(name, "type kind status template subject format provider mac token "
                                     "contract count enabled verified confirmed at id");
}

bool dr_guess_is_further_address(const char *table, const char *name)
{
    const bool is_email = strcasecmp(name, "email") == 0 || strcasecmp(name, "email_address") == 0;
    return strcasecmp(table, "identities") == 0
               ? is_email
               : (is_email || strcasecmp(name, "address") == 0) &&
                     (strcasecmp(table, "emails") == 0 ||
                      dr_outline_has_word(table, "emailaddress email_address email_addresses "
                                                 "useremail user_email user_emails"));
}

/* Whether each word of `name` is among `words`, or is `word`. */
static bool has_only(const char *name, const char *words, const char *word)
{
    char part[DR_GUESS_WORD_BYTES];
    for (const char *at = name; *(at += strspn(at, "_.0123456789")) != '\0';) {
        size_t length = 0;
        do {
            part[length] = (char)tolower((unsigned char)at[length]);
        } while (++length + 1 < sizeof part && isalpha((unsigned char)at[length]) &&
                 !(isupper((unsigned char)at[length]) && islower((unsigned char)at[length - 1])));
        part[length] = '\0';
        if (strcasecmp(part, word) != 0 && !dr_outline_has_word(words, part)) {
            return false;
        }
        at += length;
    }
    return true;
}

bool dr_guess_is_own_address(const char *table, const char *name, bool is_people)
{
    static const char own[] = "email e mail address author user customer guest old previous new "
                              "former prior original second other backup alt "
                              "unconfirmed pending primary secondary alternate recovery";
    char buf[DR_GUESS_WORD_BYTES];
    const char *word = dr_guess_singular(table, buf);
    const bool is_history =
        dr_outline_has_word(table, "email_change email_changes") ||
        (strcasestr(table, "histor") != nullptr && dr_outline_has_word(table, "email emails")) ||
        (strcasestr(table, "histor") != nullptr && strcasestr(table, "user") != nullptr);
    if (strcasecmp(table, "emails") != 0 && dr_guess_is_further_address(table, name)) {
        return true;
    }
    return dr_outline_has_word(name, "email e_mail") &&
           (is_people || is_history ||
            dr_outline_has_word(
                word, "comment review productreview post order profile account login session")) &&
           has_only(name, own, is_history ? "from" : word);
}

bool dr_guess_has_class(const json_t *column, const char *classes)
{
    return dr_outline_has_word(dr_json_get_text(column, "class"), classes);
}

/* Of the members of an object "email", such as email.subject and email.to.address, few are
 * addresses. */
static bool names_address(const char *name)
{
    static const char email[] = "email emails e_mail";
    if (!dr_outline_has_word(name, email)) {
        return false;
    }
    const char *dot = strrchr(name, '.');
    if (dot == nullptr || dr_outline_has_word(dot + 1, email)) {
        return true;
    }
    return dr_outline_has_word(dot + 1,
                               "address addresses addr value from to cc bcc sender "
                               "recipient recipients primary secondary work home personal");
}

bool dr_guess_is_email(const json_t *table, const json_t *column)
{
    const char *name = name_of(column);
    const bool is_setting = dr_outline_has_word(
        name, "box host server port pass password folder dir filter signature footer header body");
    return dr_guess_has_class(column, "text other") && !dr_guess_is_about_value(name) &&
           ((names_address(name) && !is_setting) ||
            dr_guess_is_further_address(name_of(table), name));
}

bool dr_guess_may_hide_values(const char *table, const json_t *column)
{
    const char *name = name_of(column);
    if (!dr_guess_has_class(column, "text other") || dr_guess_is_about_value(name)) {
        return dr_guess_has_class(column, "json");
    }
    return dr_outline_has_word(name, "value val json payload metadata") ||
           (dr_outline_has_word(name, "data content") &&
            dr_outline_has_word(table, "meta usermeta attributes properties settings preferences"));
}

/* Like "id_user" for the table "users", but not "id_user_group". */
static bool is_id_first(const char *name, const char *table)
{
    char word[DR_GUESS_WORD_BYTES];
    return strncasecmp(name, "id", 2) == 0 && name[2] != '\0' &&
           strcasecmp(name + 2 + (name[2] == '_'), dr_guess_singular(table, word)) == 0;
}

bool dr_guess_refers_to(const json_t *column, const char *table)
{
    char word[DR_GUESS_WORD_BYTES];
    return dr_guess_is_id_of(name_of(column), table) || is_id_first(name_of(column), table) ||
           (dr_guess_has_class(column, "id number") &&
            strcasecmp(name_of(column), dr_guess_singular(table, word)) == 0);
}

bool dr_guess_names_a_person(const json_t *column)
{
    char word[DR_GUESS_WORD_BYTES];
    for (const char *at = DR_GUESS_PEOPLE; *at != '\0'; at += strspn(at, " ")) {
        const size_t length = strcspn(at, " ");
        dr_copy_text(word, length + 1, at);
        if (dr_guess_refers_to(column, word)) {
            return true;
        }
        at += length;
    }
    return false;
}

bool dr_guess_is_personal(const char *table, const json_t *column)
{
    const char *name = name_of(column);
    return !dr_guess_has_class(column, "flag") &&
           ((dr_guess_has_class(column, "text json other") &&
             dr_outline_has_word(name, personal_texts) && !dr_guess_is_about_value(name)) ||
            (dr_outline_has_word(name, personal_values) &&
             !dr_outline_has_word(name, "is has type verified confirmed enabled")) ||
            (strcasecmp(name, "name") == 0 && dr_guess_contains_people(table)));
}

bool dr_guess_is_list(const json_t *column)
{
    return dr_json_get_flag(column, "is_list") || dr_outline_has_word(name_of(column), "ids");
}

json_t *dr_guess_link(const json_t *table, const json_t *column)
{
    const json_t *parents = json_object_get(table, "parents");
    for (size_t i = 0; i < json_array_size(parents); i++) {
        const json_t *names = json_object_get(json_array_get(parents, i), "columns");
        for (size_t k = 0; k < json_array_size(names); k++) {
            if (json_equal(json_array_get(names, k), json_object_get(column, "name"))) {
                return json_array_get(parents, i);
            }
        }
    }
    return nullptr;
}

bool dr_guess_is_key(const json_t *table, const char *name)
{
    const json_t *key = json_object_get(table, "key");
    return json_array_size(key) == 1 &&
           strcasecmp(json_string_value(json_array_get(key, 0)), name) == 0;
}

/* Neither a foreign key nor the table's own key. */
static bool is_loose(const json_t *table, const json_t *column)
{
    return dr_guess_link(table, column) == nullptr && !dr_guess_is_key(table, name_of(column));
}

/* ---- the index ---- */

static void add_under(json_t **lists, const char *name, json_t *table)
{
    DR_AUTO(free) char *key = dr_strdup(name);
    for (char *at = key; *at != '\0'; at++) {
        *at = (char)tolower((unsigned char)*at);
    }
    if (*lists == nullptr) {
        *lists = json_object();
    }
    if (json_object_get(*lists, key) == nullptr) {
        (void)json_object_set_new_nocheck(*lists, key, json_array());
    }
    (void)json_array_append(json_object_get(*lists, key), table);
}

static const json_t *find_under(const json_t *lists, const char *name, size_t bytes)
{
    DR_AUTO(free) char *key = dr_memdup(name, bytes + 1);
    for (size_t i = 0; i < bytes; i++) {
        key[i] = (char)tolower((unsigned char)key[i]);
    }
    return json_object_getn(lists, key, bytes);
}

void dr_guess_index_add(struct dr_guess_index *index, json_t *table)
{
    char word[DR_GUESS_WORD_BYTES];
    add_under(&index->by_word, dr_guess_singular(name_of(table), word), table);
    add_under(&index->by_name, name_of(table), table);
    DR_JSON_EACH (column, json_object_get(table, "columns")) {
        if (dr_guess_is_key(table, name_of(column))) {
            add_under(&index->by_key, name_of(column), table);
            index->has_text_ids |=
                dr_guess_has_class(column, "text id") && dr_guess_contains_people(name_of(table));
        }
    }
}

struct dr_guess_index dr_guess_index_of(const json_t *tables)
{
    struct dr_guess_index index = {};
    DR_JSON_EACH (table, tables) {
        dr_guess_index_add(&index, table);
    }
    return index;
}

void dr_guess_index_fini(struct dr_guess_index *index)
{
    json_decref(index->by_word);
    json_decref(index->by_name);
    json_decref(index->by_key);
    *index = (struct dr_guess_index){};
}

const json_t *dr_guess_tables_with_key(const struct dr_guess_index *index, const char *name)
{
    return find_under(index->by_key, name, strlen(name));
}

/* Whether the column refers to the tables of one word. With `own`, that table and those of people
 * do not count. */
static bool refers_to_word(const json_t *alike, const json_t *column, const json_t *own)
{
    const json_t *other = json_array_get(alike, json_array_get(alike, 0) == own);
    if (other == nullptr || (own != nullptr && dr_guess_contains_people(name_of(other)))) {
        return false;
    }
    return dr_guess_refers_to(column, name_of(other));
}

/* A column's name contains the word of any table that it refers to, so each part is looked up. */
static bool refers_to_other(const struct dr_guess_index *index, const json_t *column,
                            const json_t *own)
{
    const char *name = name_of(column);
    const size_t length = strlen(name);
    if (strcasestr(name, "id") == nullptr) {
        return refers_to_word(find_under(index->by_word, name, length), column, own);
    }
    for (size_t from = 0; from < length; from++) {
        for (size_t bytes = 1;
             bytes < DR_GUESS_WORD_BYTES && isalnum((unsigned char)name[from + bytes - 1]);
             bytes++) {
            if (refers_to_word(find_under(index->by_word, name + from, bytes), column, own)) {
                return true;
            }
        }
    }
    return false;
}

bool dr_guess_refers_to_any(const struct dr_guess_index *index, const json_t *column)
{
    return refers_to_other(index, column, nullptr);
}

/* ---- columns without a foreign key ---- */

/* Such as a history table: it has nearly all columns of `people`. */
static bool is_copy_of(const json_t *table, const json_t *people)
{
    constexpr int COLUMNS_MIN = 3;
    const json_t *own = json_object_get(table, "columns"),
                 *all = json_object_get(people, "columns");
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(all); i++) {
        for (size_t k = 0; k < json_array_size(own); k++) {
            count += strcmp(name_of(json_array_get(all, i)), name_of(json_array_get(own, k))) == 0;
        }
    }
    return count >= COLUMNS_MIN && 4 * count > 3 * json_array_size(all);
}

bool dr_guess_has_key_name(const struct dr_guess_index *tables, const json_t *table,
                           const json_t *column, const json_t *people)
{
    char word[DR_GUESS_WORD_BYTES];
    const char *name = name_of(column) + (name_of(column)[0] == '_');
    if (!dr_guess_is_key(people, name_of(column)) || !is_loose(table, column)) {
        return false;
    }
    const bool is_telling =
        !(strcasecmp(name, dr_guess_singular(name, word)) == 0 &&
          dr_outline_has_word(name,
                              "id pk key uuid guid oid rowid code name no nr num number ref slug"));
    const json_t *alike = dr_guess_tables_with_key(tables, name_of(column));
    size_t keys = 0;
    for (size_t i = 0; is_telling && keys < 2 && i < json_array_size(alike); i++) {
        const json_t *other = json_array_get(alike, i);
        keys += other != people && dr_guess_link(other, column) == nullptr;
    }
    return (is_telling && keys < 2) || is_copy_of(table, people);
}

const char *dr_guess_type_column(const json_t *table, const json_t *column)
{
    const json_t *columns = json_object_get(table, "columns");
    const char *name = name_of(column);
    const bool is_id = strlen(name) >= strlen("x_id") && dr_outline_has_word(name, "id pk") &&
                       is_loose(table, column);
    for (size_t i = 0; is_id && i < json_array_size(columns); i++) {
        const char *other = name_of(json_array_get(columns, i));
        const size_t stem = strlen(name) - strlen("id");
        if (strncasecmp(other, name, stem) == 0 && strcasecmp(other + stem, "type") == 0) {
            return other;
        }
    }
    return nullptr;
}

const char *dr_guess_content_type_column(const json_t *table, const json_t *column)
{
    const json_t *columns = json_object_get(table, "columns");
    const bool is_id = dr_outline_has_word(name_of(column), "object_id object_pk") &&
                       dr_guess_link(table, column) == nullptr;
    const char *best = nullptr;
    size_t best_bytes = 0;
    for (size_t i = 0; is_id && i < json_array_size(columns); i++) {
        const char *other = name_of(json_array_get(columns, i));
        size_t bytes = 0; /* "actor_object_id" goes with "actor_content_type_id" */
        while (other[bytes] != '\0' && other[bytes] == name_of(column)[bytes]) {
            bytes++;
        }
        if (dr_outline_has_word(other, "content_type ctype") &&
            (best == nullptr || bytes > best_bytes)) {
            best = other;
            best_bytes = bytes;
        }
    }
    return best;
}

bool dr_guess_is_membership(const json_t *table)
{
    const json_t *columns = json_object_get(table, "columns");
    size_t references = 0, people = 0;
    DR_JSON_EACH (column, columns) {
        if (dr_guess_is_personal(name_of(table), column)) {
            return false;
        }
        if (dr_guess_link(table, column) != nullptr ||
            (is_loose(table, column) && dr_outline_has_word(name_of(column), "id"))) {
            references++;
            people += dr_guess_names_a_person(column);
        }
    }
    return references > 1 && people > 0;
}

static bool is_id_of_role(const char *name)
{
    char form[DR_GUESS_WORD_BYTES];
    bool is_id = false;
    for (const char *role = OWNERS HELPERS PEERS "by "; !is_id && *role != '\0';
         role = strchr(role, ' ') + 1) {
        const int length = (int)strcspn(role, " ");
        (void)snprintf(form, sizeof form, "%.*s_id %.*sid", length, role, length, role);
        is_id = dr_outline_has_word(name, form);
    }
    return is_id;
}

bool dr_guess_is_loose_role(const struct dr_guess_index *tables, const json_t *table,
                            const json_t *column)
{
    char last[DR_GUESS_WORD_BYTES];
    const char *name = name_of(column);
    bool is_role =
        is_id_of_role(name) || strcasecmp(name, "uid") == 0 || strstr(name, "userid") != nullptr ||
        dr_outline_has_word(
            name,
            "assigned_to created_by updated_by modified_by deleted_by approved_by usermodified") ||
        (dr_outline_has_word(dr_guess_singular(name, last), "author owner poster creator user") &&
         dr_outline_has_word(name, last) && !dr_outline_has_word(name, "is has show notify per")) ||
        (dr_guess_is_mention(name) && dr_guess_is_id_of(name, "user"));
    is_role = is_role && is_loose(table, column) &&
              (dr_guess_has_class(column, "id number") ||
               (dr_guess_has_class(column, "text") && tables->has_text_ids)) &&
              dr_guess_type_column(table, column) == nullptr;
    return is_role && !refers_to_other(tables, column, table); /* such as "authors" */
}

bool dr_guess_is_plain_reference(const json_t *table, const json_t *column, const char *people)
{
    char buf[DR_GUESS_WORD_BYTES], own[DR_GUESS_WORD_BYTES];
    const char *dot = strrchr(name_of(column), '.'); /* in a document */
    const char *name = dot != nullptr && dr_guess_is_id_of(dot, people) ? dot + 1 : name_of(column),
               *word = dr_guess_singular(people, buf);
    return dr_guess_refers_to(column, people) &&
           (is_id_first(name, people) || strncasecmp(name, word, strlen(word)) == 0 ||
            strncasecmp(name, people, strlen(people) - 1) == 0 ||
            dr_outline_has_word(name, OWNERS "from to fk") ||
            dr_outline_has_word(name, dr_guess_singular(name_of(table), own)));
}

bool dr_guess_is_loose_reference(const struct dr_guess_index *tables, const json_t *table,
                                 const json_t *column, const char *people)
{
    char buf[DR_GUESS_WORD_BYTES];
    DR_JSON_EACH (other, find_under(tables->by_name, people, strlen(people))) {
        if (strcmp(name_of(other), people) == 0 &&
            dr_guess_has_key_name(tables, table, column, other)) {
            return true;
        }
    }
    return (strcmp(dr_guess_singular(people, buf), "user") == 0 &&
            dr_guess_is_loose_role(tables, table, column)) ||
           (dr_guess_link(table, column) == nullptr &&
            dr_guess_is_plain_reference(table, column, people));
}

bool dr_guess_is_placeholder(const char *text, size_t bytes)
{
    size_t at = 0;
    while (at < bytes && (text[at] == '0' || text[at] == '-')) {
        at++;
    }
    return at == bytes || (bytes == 2 && memcmp(text, "-1", 2) == 0);
}
