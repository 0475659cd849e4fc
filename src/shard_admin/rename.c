/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the definition of a shard into that of another one. */
#include <ctype.h>
#include <string.h>

#include "shard_admin/script.h"

/* The indexes, sequences and statistics of {shard} that are not named after it. */
static const char postgres_other_names[] =
    "SELECT name FROM (SELECT relname FROM pg_class WHERE oid IN (SELECT indexrelid FROM pg_index "
    "WHERE indrelid = '\"{shard}\"'::regclass) OR relkind = 'S' AND oid IN (SELECT objid FROM "
    "pg_depend WHERE classid = 'pg_class'::regclass AND refobjid = '\"{shard}\"'::regclass) UNION "
    "SELECT stxname FROM pg_statistic_ext WHERE stxrelid = '\"{shard}\"'::regclass) x(name) WHERE "
    "strpos(lower(name), lower('{shard}')) = 0";
static const char sqlite_other_names[] =
    "SELECT name FROM sqlite_master WHERE type = 'index' AND tbl_name = '{shard}' COLLATE NOCASE "
    "AND instr(lower(name), lower('{shard}')) = 0";

/* PostgreSQL folds the name where `table exec` has put it without quotes. */
static const char *rename_in(struct admin_script *x, const char *text, const char *name)
{
    const size_t bytes = strlen(x->id->name);
    struct dr_str out = {};
    for (const char *at; (at = strcasestr(text, x->id->name)) != nullptr; text = at + bytes) {
        const bool is_folded = strncmp(at, x->id->name, bytes) != 0;
        dr_str_addn(&out, text, (size_t)(at - text));
        for (const char *c = name; *c != '\0'; c++) {
            dr_str_addc(&out, is_folded ? (char)tolower((unsigned char)*c) : *c);
        }
    }
    dr_str_add(&out, text);
    return dr_sql_keep(&x->sql, &out);
}

enum dr_code dr_shard_definition_as(struct dr_store *s, const struct dr_shard_id *id,
                                    const char *name, json_t **out, struct dr_err *err)
{
    json_t *definition = nullptr;
    enum dr_code rc = dr_shard_definition(s, id, &definition, err);
    *out = nullptr;
    DR_TRY(rc);
    struct admin_script x = admin_begin(s, id, err);
    (void)admin_keep(&x, definition);
    for (size_t i = 0; dr_sql_ok(&x.sql) && i < json_array_size(definition); i++) {
        const char *renamed = rename_in(&x, admin_at(definition, i), name);
        if (json_array_set_new(definition, i, json_string_nocheck(renamed)) != 0) {
            x.sql.rc = dr_fail_text(err);
        }
    }
    *out = dr_sql_ok(&x.sql) ? json_incref(definition) : nullptr;
    return admin_end(&x);
}

enum dr_code dr_shard_fixed_names(struct dr_store *s, const struct dr_shard_id *id, json_t **out,
                                  struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    const char *query = x.sql.is_pg ? postgres_other_names : sqlite_other_names;
    *out = x.sql.dialect == DR_SQL_MARIADB ? nullptr
                                           : json_incref(admin_query(&x, admin_fill(&x, query)));
    return admin_end(&x);
}
