/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share. Tables, columns and links are those of sql/table/outline.h.
 */
#pragma once

#include "base/json_build.h"
#include "engine/privacy/subject/guess.h"
#include "management/draft/draft.h"
#include "sql/table/outline.h"
#include "sql/text/traits.h"

static inline const char *name_of(const json_t *table_or_column)
{
    return dr_json_get_text(table_or_column, "name");
}

static inline const char *database_of(const json_t *table_or_outline)
{
    return dr_json_get_text(table_or_outline, "database");
}

static inline const json_t *columns_of(const json_t *table)
{
    return json_object_get(table, "columns");
}

static inline const json_t *links_of(const json_t *table)
{
    return json_object_get(table, "parents");
}

/* Accepts NULL. */
static inline void set_mark(json_t *object, const char *key, bool value)
{
    (void)json_object_set_new(object, key, json_boolean(value));
}

/* ---- write.c ---- */
/* A text as a YAML value or key on one line: quoted, unless it is a simple word. */
void draft_add_name(struct dr_str *out, const char *name);
/* `lead`, and the names with commas between them. */
void draft_add_names(struct dr_str *out, const char *lead, const json_t *names);
/* "INDENTkey: NAME\n" */
void draft_add_key(struct dr_str *out, const char *indent, const char *key, const char *name);
/* On one line. */
void draft_add_value(struct dr_str *out, json_t *value);
bool draft_is_in_default(const json_t *outline, const json_t *table);
/* The table's name, after its database unless that is the outline's default. */
void draft_add_table(struct dr_str *out, const json_t *outline, const json_t *table);
void draft_add_column(struct dr_str *out, const json_t *outline, const json_t *table,
                      const char *column);
/* The keys that name a table in a job or place. "table" is left out if it is `implied`. */
void draft_add_address(struct dr_str *out, const char *indent, const json_t *outline,
                       const json_t *table, const char *implied);
/* "key: STORE\n" without a password, and with an absolute path for SQLite. */
void draft_add_store(struct dr_str *out, const char *indent, const char *key, const char *url);

/* ---- tables.c ---- */
/* dr_outline_read, and gives each table its "index", and "children": [{"child": its index,
 * "link"}]. Drafts and checks then mark what a map does:
 *
 *     table   is_placed    the map finds rows in it
 *             is_owned     each of its rows belongs to a person, and is found with that person
 *     link    is_mention   it does not make a row the person's; at first the same as is_reset
 *     column  is_searched  a lookup compares it
 *             is_decided   it is under "links"
 *             is_excused   it is under "not_personal" */
DR_MUST enum dr_code draft_read(const struct dr_draft_source *source, bool is_measured,
                                json_t **outline_out, struct dr_err *err);
const struct dr_store_description *draft_store(const json_t *outline);
/* `database` NULL: the default, or the one in front of a dot. */
json_t *draft_find_table(const json_t *outline, const char *database, const char *name);
json_t *draft_child(const json_t *outline, const json_t *entry); /* of "children" */
json_t *draft_parent(const json_t *outline, const json_t *link);
/* Makes a link of `table` known to its parent. False if a text is not UTF-8. */
bool draft_add_child(const json_t *outline, const json_t *table, json_t *link);
/* Accepts NULL, and returns it if there is none. */
json_t *draft_column(const json_t *table, const char *name);
bool draft_is_among(const json_t *list, const json_t *item); /* the same object, or equal text */
void draft_add_link_columns(const json_t *link, struct dr_str *out); /* joined by "+" */
/* The last column of a link: the first may be a tenant's, which other links share. */
const char *draft_link_column(const json_t *link);
bool draft_is_required(const json_t *table, const char *column); /* it is never NULL */
/* Marks `root` and all that it owns as placed, and returns these tables, parents first. If
 * `is_owned`, also marks those that NOT NULL keys lead to as owned. */
json_t *draft_reach(const json_t *outline, json_t *root, bool is_owned);
bool draft_is_ours(const json_t *table); /* drover's own, such as a held or shard table */
/* Whether its rows may be people or their accounts, by its name, columns or children. */
bool draft_contains_users(const json_t *table);
/* The names of the columns that look personal, or NULL if a text is not UTF-8. */
json_t *draft_personal_columns(const json_t *table);

/* ---- decisions.c ---- */
/* Marks the links of an outline as the map decides them, and adds those that only the map has.
 * `url` is that of the outline's store in the map; NULL: it has no links there. Both functions
 * append {"type", "fails", "link", "text", "where", "database", "table", "columns"} to `findings`.
 */
void draft_mark_links(json_t *outline, const struct dr_subject_map *m, const char *url,
                      json_t *findings);
/* Once the tables are marked: reports the links that touch them, and that no map decides. */
void draft_find_undecided(const json_t *outline, json_t *findings);

/* ---- doubts.c ---- */
struct draft_doubt {
    const char *type; /* of the finding */
    const char *text; /* follows the column's name */
    bool is_searched; /* by the second search of each erasure */
};
bool draft_is_polymorphic(const json_t *table, const json_t *column);
/* The tables of a marked outline: all, those that are placed, and those of them that hold people.
 */
struct draft_indexes {
    struct dr_guess_index all, placed, people;
};
struct draft_indexes draft_indexes_of(const json_t *outline);
void draft_indexes_fini(struct draft_indexes *x);
#define dr_auto_draft_indexes draft_indexes_fini
/* Why the column may name a person whom the marked map does not find; or NULL. */
const struct draft_doubt *draft_doubt_about(const struct draft_indexes *x, const json_t *table,
                                            const json_t *column);

/* ---- remarks.c ---- */
/* One line of a check: "WHERE: NAME TEXT", and then the columns. */
struct draft_remark {
    const char *store;
    const char *where; /* in a map; NULL: the line begins with the store */
    const char *name;  /* as it is printed */
    const char *text;
    const json_t *columns; /* or NULL */
    bool may_be_cut;       /* it needs no decision, so a long list of them may be shortened */
};
/* Both append to a list for draft_remarks_print. A line is never summed up. */
void draft_remarks_add(json_t *remarks, const struct draft_remark *r);
void draft_remarks_add_line(json_t *remarks, const char *line);
/* Unless `is_verbose`, many remarks with one text become a heading and indented lines of names. */
void draft_remarks_print(const json_t *remarks, bool is_verbose, struct dr_str *out);
