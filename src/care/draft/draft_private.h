/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share. Tables, columns and links are those of store/outline.h. */
#ifndef DR_CARE_DRAFT_DRAFT_PRIVATE_H
#define DR_CARE_DRAFT_DRAFT_PRIVATE_H

#include <string.h>

#include "base/json_build.h"
#include "care/draft/draft.h"
#include "engine/subject/guess.h"
#include "store/outline.h"

static inline const char *name_of(const json_t *table_or_column)
{
    return json_string_value(json_object_get(table_or_column, "name"));
}

static inline const char *database_of(const json_t *table_or_outline)
{
    return json_string_value(json_object_get(table_or_outline, "database"));
}

static inline bool is_marked(const json_t *object, const char *key)
{
    return json_is_true(json_object_get(object, key));
}

/* ---- write.c ---- */
/* A text as a YAML value or key on one line: quoted, unless it is a simple word. */
void draft_add_name(struct dr_str *out, const char *name);
/* `lead`, and the names with commas between them. */
void draft_add_names(struct dr_str *out, const char *lead, const json_t *names);
/* "INDENTkey: NAME\n" */
void draft_add_key(struct dr_str *out, const char *indent, const char *key, const char *name);
/* The table's name, after its database unless that is the outline's default. */
void draft_add_table(struct dr_str *out, const json_t *outline, const json_t *table);
/* The keys that name a table in a job or place. "table" is left out if it is `implied`. */
void draft_add_address(struct dr_str *out, const char *indent, const json_t *outline,
                       const json_t *table, const char *implied);
/* "key: STORE\n" without a password, and with an absolute path for SQLite. */
void draft_add_store(struct dr_str *out, const char *indent, const char *key, const char *url);

/* ---- tables.c ---- */
/* dr_outline_read, and gives each table "children": [{"child": its index, "link"}]. */
DR_MUST enum dr_code draft_read(const struct dr_draft_source *source, bool is_measured,
                                json_t **outline_out, struct dr_err *err);
bool draft_is_engine(const json_t *outline, const char *engine);
/* `database` NULL: the default, or the one in front of a dot. */
json_t *draft_find_table(const json_t *outline, const char *database, const char *name);
json_t *draft_child(const json_t *outline, const json_t *entry); /* of "children" */
bool draft_is_ours(const json_t *table); /* drover's own, such as a held or shard table */
/* Whether its rows may be people or their accounts, by its name, columns or children. */
bool draft_holds_users(const json_t *table);
/* After ON DELETE SET NULL, a column no longer says whose row it was. */
bool draft_is_reset(const json_t *table, const char *column);
/* The names of the columns that look personal, or NULL when memory is short. */
json_t *draft_personal_columns(const json_t *table);

#endif
