/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the statements by which query engines read a tier's table. Pure. */
#include <string.h>

#include "archive/tier/layout.h"
#include "base/words.h"

struct table {
    const char *name;
    const char *location;
    const char *key; /* "" if it has no periods */
    const json_t *columns;
    size_t column_count;
};

static bool has_periods(const struct table *t)
{
    return t->key[0] != '\0';
}

static void add_quoted(const char *text, char quote, struct dr_str *out)
{
    dr_str_addc(out, quote);
    for (; *text != '\0'; text++) {
        dr_str_addc(out, *text);
        if (*text == quote) {
            dr_str_addc(out, quote);
        }
    }
    dr_str_addc(out, quote);
}

static const char *member(const struct table *t, size_t column, const char *key)
{
    return dr_json_get_string(json_array_get(t->columns, column), key);
}

/* ---- DuckDB ---- */

/* DuckDB finds a type that holds all values of such a family. */
enum family { FAMILY_NONE, FAMILY_EXACT, FAMILY_FLOAT, FAMILY_TIME };

static enum family family_of(const char *type)
{
    if (strcmp(type, "bigint") == 0 || dr_starts_with(type, "decimal(18")) {
        return FAMILY_EXACT;
    }
    if (dr_is_listed(type, "float double")) {
        return FAMILY_FLOAT;
    }
    return dr_is_listed(type, "date timestamp") ? FAMILY_TIME : FAMILY_NONE;
}

static bool is_version_of(const struct table *t, size_t column, size_t other)
{
    return strcmp(member(t, column, "source"), member(t, other, "source")) == 0;
}

/* Joins the columns that the table's column has become by changes of its type. */
static void add_versions(const struct table *t, size_t first, struct dr_str *out)
{
    const enum family family = family_of(member(t, first, "type"));
    size_t versions = 1;
    bool needs_text = false;
    for (size_t i = first + 1; i < t->column_count; i++) {
        if (is_version_of(t, i, first)) {
            versions++;
            needs_text |= family == FAMILY_NONE || family_of(member(t, i, "type")) != family;
        }
    }
    for (size_t i = first; versions > 1 && i < t->column_count; i++) {
        if (is_version_of(t, i, first)) {
            dr_str_add(out, i == first ? "coalesce(" : ", ");
            add_quoted(member(t, i, "name"), '"', out);
            dr_str_add(out, needs_text ? "::VARCHAR" : "");
        }
    }
    dr_str_add(out, versions > 1 ? ") AS " : "");
    add_quoted(member(t, first, "name"), '"', out);
}

static bool is_first_version(const struct table *t, size_t column)
{
    size_t first = 0;
    while (!is_version_of(t, first, column)) {
        first++;
    }
    return first == column;
}

static void add_glob(const struct table *t, struct dr_str *out)
{
    DR_AUTO(str) struct dr_str glob = {};
    for (const char *at = t->location; *at != '\0'; at++) {
        dr_str_addf(&glob, strchr("*?[", *at) != nullptr ? "[%c]" : "%c", *at);
    }
    dr_str_add(&glob, has_periods(t) ? "*/*.parquet" : "*.parquet");
    add_quoted(dr_str_text(&glob), '\'', out);
}

static void add_duckdb(const struct table *t, struct dr_str *out)
{
    dr_str_add(out, "CREATE OR REPLACE VIEW ");
    add_quoted(t->name, '"', out);
    dr_str_add(out, " AS\nSELECT ");
    for (size_t i = 0; i < t->column_count; i++) {
        if (is_first_version(t, i)) {
            add_versions(t, i, out);
            dr_str_add(out, ", ");
        }
    }
    dr_str_add(out, DR_TIER_RAW_COLUMN);
    if (has_periods(t)) {
        dr_str_addf(out, ", \"%s\"", t->key);
    }
    dr_str_add(out, "\nFROM read_parquet(");
    add_glob(t, out);
    dr_str_addf(out, ", hive_partitioning = %s, union_by_name = true);\n",
                has_periods(t) ? "true" : "false");
}

/* ---- Athena and Trino ---- */

static const char *hive_type(const char *type, bool is_trino)
{
    static const struct {
        const char *own, *athena, *trino;
    } names[] = {
        {"float", "float", "real"},      {"timestamptz", "timestamp", "timestamp"},
        {"uuid", "binary", "varbinary"}, {"binary", "binary", "varbinary"},
        {"string", "string", "varchar"},
    };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(type, names[i].own) == 0) {
            return is_trino ? names[i].trino : names[i].athena;
        }
    }
    return type;
}

static void add_hive_columns(const struct table *t, bool is_trino, struct dr_str *out)
{
    dr_str_add(out, " (\n  ");
    for (size_t i = 0; i < t->column_count; i++) {
        add_quoted(member(t, i, "name"), is_trino ? '"' : '`', out);
        dr_str_addf(out, " %s,\n  ", hive_type(member(t, i, "type"), is_trino));
    }
    dr_str_addf(out, DR_TIER_RAW_COLUMN " %s", hive_type("string", is_trino));
}

static void add_athena(const struct table *t, struct dr_str *out)
{
    dr_str_add(out, "CREATE EXTERNAL TABLE ");
    add_quoted(t->name, '`', out);
    add_hive_columns(t, false, out);
    dr_str_add(out, "\n)\n");
    if (has_periods(t)) {
        dr_str_addf(out, "PARTITIONED BY (`%s` string)\n", t->key);
    }
    dr_str_add(out, "STORED AS PARQUET\nLOCATION ");
    add_quoted(t->location, '\'', out);
    dr_str_add(out, ";\n");
    if (has_periods(t)) {
        dr_str_add(out, "MSCK REPAIR TABLE ");
        add_quoted(t->name, '`', out);
        dr_str_add(out, ";\n");
    }
}

static void add_trino(const struct table *t, struct dr_str *out)
{
    const bool is_folder = t->location[0] == '/';
    DR_AUTO(free) char *url = dr_asprintf("%s%s", is_folder ? "file://" : "", t->location);
    dr_str_add(out, "CREATE TABLE ");
    add_quoted(t->name, '"', out);
    add_hive_columns(t, true, out);
    if (has_periods(t)) {
        dr_str_addf(out, ",\n  \"%s\" varchar", t->key);
    }
    dr_str_add(out, "\n)\nWITH (format = 'PARQUET', external_location = ");
    add_quoted(url, '\'', out);
    if (has_periods(t)) {
        dr_str_addf(out, ", partitioned_by = ARRAY['%s']);\n", t->key);
        dr_str_add(out, "CALL system.sync_partition_metadata(current_schema, ");
        add_quoted(t->name, '\'', out);
        dr_str_add(out, ", 'FULL'");
    }
    dr_str_add(out, ");\n");
}

void dr_tier_add_sql(const char *dialect, const char *place, const char *folder, const char *key,
                     const json_t *columns, struct dr_str *out)
{
    DR_AUTO(free) char *location = dr_asprintf("%s/%s/", place, folder);
    const struct table t = {folder, location, key, columns, json_array_size(columns)};
    if (strcmp(dialect, "duckdb") == 0) {
        add_duckdb(&t, out);
    } else if (strcmp(dialect, "athena") == 0) {
        add_athena(&t, out);
    } else {
        add_trino(&t, out);
    }
}
