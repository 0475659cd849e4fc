/* SPDX-License-Identifier: Apache-2.0 */
/* The expression that reads a column exactly. Pure. */
#include <string.h>

#include "base/words.h"
#include "sql/table/table.h"

/* ---- ENUM ---- */

static bool is_enum(const struct dr_sql_column *c)
{
    return c->logical == DR_LOGICAL_TEXT && strcmp(c->base_type, "enum") == 0;
}

/* The error value reads as '' too. It is then archived as one space, which no member can be. */
static bool has_empty_member(const struct dr_sql_column *c)
{
    return strstr(c->type, "('',") != nullptr || strstr(c->type, ",'',") != nullptr ||
           strstr(c->type, ",'')") != nullptr || strstr(c->type, "('')") != nullptr;
}

bool dr_sql_is_enum_error(const struct dr_sql_column *c, const struct dr_value *v)
{
    if (!dr_value_has_bytes(v) || v->len > 1 || !is_enum(c)) {
        return false;
    }
    return v->len == 0 ? !has_empty_member(c) : *(const char *)v->data == ' ';
}

/* ---- reading ---- */

static void add_mariadb_read(const struct dr_sql_column *c, const char *charset, struct dr_str *sql)
{
    bool marks_error = is_enum(c) && has_empty_member(c);
    if (marks_error) {
        dr_str_addf(sql, "IF(%s + 0 = 0, %s, ", c->quoted, charset == nullptr ? "' '" : "x'20'");
    }
    if (charset == nullptr && strcmp(c->base_type, "vector") != 0) {
        dr_str_add(sql, c->quoted);
    } else if (charset != nullptr && (c->charset == nullptr || strcmp(c->charset, charset) != 0)) {
        dr_str_addf(sql, "CAST(CONVERT(%s USING %s) AS BINARY)", c->quoted, charset);
    } else if (dr_is_listed(c->base_type, "text mediumtext longtext")) {
        /* A cast gives NULL for more than max_allowed_packet. */
        dr_str_addf(sql, "COALESCE(CAST(%s AS BINARY), %s)", c->quoted, c->quoted);
    } else { /* also a vector, because libmariadb rejects MySQL's number for that type */
        dr_str_addf(sql, "CAST(%s AS BINARY)", c->quoted);
    }
    dr_str_add(sql, marks_error ? ")" : "");
}

static void add_postgres_read(const struct dr_sql_column *c, const char *charset,
                              struct dr_str *sql)
{
    /* These print a name that depends on search_path, and that may be ambiguous. */
    static const char references[] = "regclass regcollation regconfig regdictionary regnamespace "
                                     "regoper regoperator regproc regprocedure regrole regtype";
    bool is_array = c->base_type[0] == '_';
    if (charset == nullptr && dr_is_listed(c->base_type + is_array, references)) {
        dr_str_addf(sql, "%s::oid%s", c->quoted, is_array ? "[]" : "");
    } else if (charset == nullptr) {
        dr_str_add(sql, c->quoted);
    } else if (dr_is_listed(c->base_type, "text varchar")) {
        dr_str_addf(sql, "convert_to(%s, '%s')", c->quoted, charset);
    } else { /* format() prints as the type's output function does, which a cast may not */
        dr_str_addf(sql, "CASE WHEN num_nulls(%s) = 0 THEN convert_to(format('%%s', %s), '%s') END",
                    c->quoted, c->quoted, charset);
    }
}

void dr_sql_table_add_read(const struct dr_sql_table *t, const struct dr_sql_column *c,
                           const char *charset, struct dr_str *sql)
{
    charset = c->logical == DR_LOGICAL_BINARY ? nullptr : charset;
    switch (t->dialect) {
    case DR_SQL_MARIADB:
        add_mariadb_read(c, charset, sql);
        break;
    case DR_SQL_POSTGRES:
        add_postgres_read(c, charset, sql);
        break;
    case DR_SQL_SQLITE:
        dr_str_add(sql, c->quoted);
        break;
    }
}
