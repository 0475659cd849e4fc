/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the columns of a table, and decides how each is archived. */
#include <string.h>
#include <strings.h>

#include "base/array.h"
#include "base/words.h"
#include "sql/table/table_private.h"

/* By SQLite's rules of affinity. Any column may still hold a value of any type. */
static enum dr_logical_type sqlite_logical(const char *type)
{
    static const struct {
        const char *part;
        enum dr_logical_type logical;
    } rules[] = {
        {"int", DR_LOGICAL_INTEGER}, {"char", DR_LOGICAL_TEXT},     {"clob", DR_LOGICAL_TEXT},
        {"text", DR_LOGICAL_TEXT},   {"blob", DR_LOGICAL_BINARY},   {"real", DR_LOGICAL_FLOAT},
        {"floa", DR_LOGICAL_FLOAT},  {"doub", DR_LOGICAL_FLOAT},    {"dec", DR_LOGICAL_DECIMAL},
        {"num", DR_LOGICAL_DECIMAL}, {"rowid", DR_LOGICAL_INTEGER},
    };
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        if (strstr(type, rules[i].part) != nullptr) {
            return rules[i].logical;
        }
    }
    return DR_LOGICAL_OTHER;
}

static enum dr_logical_type logical_of(enum dr_dialect dialect, const char *base_type)
{
    static const struct {
        enum dr_logical_type logical;
        const char *mariadb, *postgres;
    } types[] = {
        {DR_LOGICAL_INTEGER, "tinyint smallint mediumint int bigint year", "int2 int4 int8"},
        {DR_LOGICAL_DECIMAL, "decimal", "numeric"},
        {DR_LOGICAL_FLOAT, "float double", "float4 float8"},
        {DR_LOGICAL_BOOLEAN, "", "bool"},
        {DR_LOGICAL_TEXT, "char varchar tinytext text mediumtext longtext enum set",
         "text varchar bpchar name citext"},
        {DR_LOGICAL_BINARY, "binary varbinary tinyblob blob mediumblob longblob bit", "bytea"},
        {DR_LOGICAL_DATE, "date", "date"},
        {DR_LOGICAL_TIME, "time", "time"},
        {DR_LOGICAL_TIMESTAMP, "datetime", "timestamp"},
        {DR_LOGICAL_TIMESTAMPTZ, "timestamp", "timestamptz"},
        {DR_LOGICAL_JSON, "json", "json jsonb"},
        {DR_LOGICAL_UUID, "uuid", "uuid"},
    };
    if (dialect == DR_SQL_SQLITE) {
        return sqlite_logical(base_type);
    }
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (dr_is_listed(base_type,
                         dialect == DR_SQL_MARIADB ? types[i].mariadb : types[i].postgres)) {
            return types[i].logical;
        }
    }
    return DR_LOGICAL_OTHER;
}

/* The character set in which a column is archived, if a trip through UTF-8 might change it. */
static const char *choose_charset(const struct dr_sql_table *t, const struct dr_sql_column *c,
                                  const char *declared)
{
    if (t->dialect != DR_SQL_POSTGRES) {
        bool is_plain = declared == nullptr || c->logical != DR_LOGICAL_TEXT ||
                        dr_is_listed(declared, "utf8mb4 utf8mb3 utf8");
        return is_plain ? nullptr : declared;
    }
    bool is_ascii = (c->logical != DR_LOGICAL_TEXT && c->logical != DR_LOGICAL_JSON &&
                     c->logical != DR_LOGICAL_OTHER) ||
                    dr_is_listed(c->base_type + (c->base_type[0] == '_'),
                                 "interval timetz money inet cidr macaddr bit varbit oid "
                                 "regclass regcollation regconfig regdictionary regnamespace "
                                 "regoper regoperator regproc regprocedure regrole regtype");
    return is_ascii || strcmp(t->encoding, "UTF8") == 0 ? nullptr : t->encoding;
}

static void take_column(struct sql_reading *r, const struct dr_value *v)
{
    struct dr_sql_table *t = r->table;
    struct dr_str read = {};
    DR_ARRAY_GROW_IN(t->arena, t->column, t->column_count, r->room);
    struct dr_sql_column *c = &t->column[t->column_count++];
    *c = (struct dr_sql_column){.name = sql_table_text(r, &v[0]),
                                .type = sql_table_text(r, &v[1]),
                                .base_type = sql_table_text(r, &v[2]),
                                .is_nullable = sql_table_is_true(&v[4]),
                                .has_default = sql_table_is_true(&v[5]),
                                .is_generated = sql_table_is_true(&v[6]),
                                .is_archived = !sql_table_is_true(&v[7]),
                                .is_stamped = sql_table_is_true(&v[8]),
                                .is_domain = sql_table_is_true(&v[9]),
                                .cast_type = sql_table_text(r, &v[10]),
                                .has_not_null = sql_table_is_true(&v[11]),
                                .default_sql = sql_table_text(r, &v[12]),
                                .ignores_case = sql_table_is_true(&v[13])};
    if (c->name == nullptr || c->type == nullptr || c->base_type == nullptr) {
        r->x.rc = dr_fail(r->x.err, DR_CORRUPT, "the catalog has a column of %s without a type",
                          t->quoted);
        return;
    }
    if (t->dialect == DR_SQL_POSTGRES) {
        c->number = v[14].i;
        c->labels = sql_table_text(r, &v[15]);
        c->attributes = sql_table_text(r, &v[16]);
        c->domain_base = sql_table_text(r, &v[17]);
    }
    c->is_rowid = strcmp(c->base_type, "hidden rowid") == 0;
    c->logical = logical_of(t->dialect, c->base_type);
    c->charset = choose_charset(t, c, sql_table_text(r, &v[3]));
    c->quoted = dr_sql_table_name(&r->x, nullptr, c->name);
    dr_sql_table_add_read(t, c, c->charset, &read);
    c->read = dr_sql_keep(&r->x, &read);
}

void sql_table_read_columns(struct sql_reading *r)
{
    sql_table_ask(r, r->sql->columns, take_column);
}

struct dr_sql_column *dr_sql_table_column(const struct dr_sql_table *t, const char *name)
{
    for (uint32_t i = 0; i < t->column_count; i++) {
        if ((t->dialect == DR_SQL_POSTGRES ? strcmp : strcasecmp)(t->column[i].name, name) == 0) {
            return &t->column[i];
        }
    }
    return nullptr;
}

void dr_sql_table_add_reads(const struct dr_sql_table *t, struct dr_str *sql)
{
    const char *comma = "";
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (t->column[i].is_archived) {
            dr_str_add(sql, comma);
            dr_str_add(sql, t->column[i].read);
            comma = ", ";
        }
    }
}
