/* SPDX-License-Identifier: Apache-2.0 */
/* What the names of tables and columns suggest about people. Drafts, checks and erasures share
 * these guesses. A `column` is one of sql/table/outline.h. Pure. */
#pragma once

#include "base/json.h"

#define DR_GUESS_PEOPLE                                                                            \
    "user customer member person employee patient client contact subscriber student guest "        \
    "applicant candidate buyer"

constexpr size_t DR_GUESS_WORD_BYTES = 64;

/* "user" for "auth_users". */
const char *dr_guess_singular(const char *table, char buf[DR_GUESS_WORD_BYTES]);
bool dr_guess_contains_people(const char *table);
/* Such as "employees", who serve the other people. */
bool dr_guess_contains_staff(const char *table);
/* Such as "countries" or "products", whose rows are nobody's, whatever their columns are called. */
bool dr_guess_is_lookup(const char *table);
/* Whether `name` is like "user_id" for the table "users". */
bool dr_guess_is_id_of(const char *name, const char *table);
/* Whether `name` is like "edited_by": a row that a person has only worked on is not theirs. */
bool dr_guess_is_mention(const char *name);
/* Like "uploader_id" or "doer_id": the id of somebody who has done something. */
bool dr_guess_is_agent(const char *name);
/* Like "author_id": the person has made the row. */
bool dr_guess_is_maker(const char *name);
/* That, or like "recipient", or an id of `people`; but not a mention. */
bool dr_guess_is_owner(const char *name, const char *people);
/* A mention, or like "anonymous_id", which says less than "user_id". */
bool dr_guess_is_weak_id(const char *name);
/* Whether `name` is like "email_verified", which holds no address. */
bool dr_guess_is_about_value(const char *name);
/* Such as "user_emails.email", where a person may have several. */
bool dr_guess_is_further_address(const char *table, const char *name);
/* Whether the address in a person's row is that person's, and not one they have written to. */
bool dr_guess_is_own_address(const char *table, const char *name, bool is_people);

bool dr_guess_has_class(const json_t *column, const char *classes);
bool dr_guess_is_email(const json_t *table, const json_t *column);
/* A value such as a name, a street or a phone number. */
bool dr_guess_is_personal(const char *table, const json_t *column);
/* An id such as "user_id" or "customer_id". */
bool dr_guess_names_a_person(const json_t *column);
/* An array, or like "user_ids". */
bool dr_guess_is_list(const json_t *column);
/* Such as "groups_users": it joins people to something else, and has nothing personal itself. */
bool dr_guess_is_membership(const json_t *table);
/* A JSON column, or the value of a key-value table: an address may be anywhere in it. */
bool dr_guess_may_hide_values(const char *table, const json_t *column);
/* dr_guess_is_id_of, a name like "id_user", or a number that is called like "user". */
bool dr_guess_refers_to(const json_t *column, const char *table);
bool dr_guess_is_key(const json_t *table, const char *name); /* that column alone */

/* Finds tables by their names and keys, so that no guess has to visit all of them. Zeroed, it is
 * empty. */
struct dr_guess_index {
    json_t *by_word, *by_name, *by_key; /* each is {TEXT IN SMALL LETTERS: [TABLE]} */
    bool has_text_ids;                  /* a table of people has a text or a UUID as its key */
};
/* Keeps references to the tables. A later change of a table's key is not seen. */
void dr_guess_index_add(struct dr_guess_index *index, json_t *table);
struct dr_guess_index dr_guess_index_of(const json_t *tables);
void dr_guess_index_fini(struct dr_guess_index *index);
#define dr_auto_guess_index dr_guess_index_fini
/* The tables whose key is one column of that name, as a borrowed list; or NULL. */
const json_t *dr_guess_tables_with_key(const struct dr_guess_index *index, const char *name);
/* dr_guess_refers_to for any of the tables. */
bool dr_guess_refers_to_any(const struct dr_guess_index *index, const json_t *column);

/* Whether the column has no foreign key, and is named as the key of `people` is, such as "custno".
 * A name like "id", or one that several other `tables` use for their own key, says nothing, except
 * in a table that has nearly all columns of `people`. */
bool dr_guess_has_key_name(const struct dr_guess_index *tables, const json_t *table,
                           const json_t *column, const json_t *people);
/* A number such as "post_author" or "created_by" without a foreign key, unless one of the `tables`
 * has the role's name. It may be a text if the people's key is a text or a UUID. */
bool dr_guess_is_loose_role(const struct dr_guess_index *tables, const json_t *table,
                            const json_t *column);
/* dr_guess_refers_to, unless a further word leaves open whose id it is: "github_user_id" may be of
 * another system, and "act_user_id" of somebody who does not own the row. */
bool dr_guess_is_plain_reference(const json_t *table, const json_t *column, const char *people);
/* Whether the column seems to hold ids of `people`, and no foreign key watches over it. */
bool dr_guess_is_loose_reference(const struct dr_guess_index *tables, const json_t *table,
                                 const json_t *column, const char *people);
/* The entry of the table's "parents" that has the column; or NULL. Accepts NULL. */
json_t *dr_guess_link(const json_t *table, const json_t *column);
/* "owner_type" for the column "owner_id", unless that is a primary or foreign key; or NULL. */
const char *dr_guess_type_column(const json_t *table, const json_t *column);
/* Django's "content_type_id" for the column "object_id"; or NULL. */
const char *dr_guess_content_type_column(const json_t *table, const json_t *column);
/* Such as 0, -1 or the nil UUID, which stand for nobody in particular. */
bool dr_guess_is_placeholder(const char *text, size_t bytes);
