/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the statements by which query engines read a tier's table. Pure. */
#include <string.h>
#include <strings.h>

#include "archive/tier/view_private.h"
#include "base/words.h"

struct table {
    const char *name;
    const char *location;
    const char *key; /* "" if it has no periods */
    const json_t *layout, *columns;
};

static bool has_periods(const struct table *t)
{
    return t->key[0] != '\0';
}

static void begin_view(const char *name, struct dr_str *out)
{
    dr_str_add(out, "CREATE OR REPLACE VIEW ");
    tier_add_quoted(name, '"', out);
    dr_str_add(out, " AS\nSELECT ");
}

/* ---- DuckDB ---- */

/* DuckDB takes every NAME=VALUE in a path for a column, and prefers that to the file's own. */
static bool uses_hive_paths(const struct table *t)
{
    return has_periods(t) && strchr(t->location, '=') == nullptr;
}

static void add_period(const struct table *t, struct dr_str *out)
{
    static const char *const types[] = {
        [DR_TIER_BY_MONTH] = "varchar", [DR_TIER_BY_DAY] = "date", [DR_TIER_BY_YEAR] = "bigint"};
    dr_str_add(out, ",\n  CAST(nullif(");
    if (uses_hive_paths(t)) {
        tier_add_quoted(t->key, '"', out);
    } else {
        dr_str_add(out, "regexp_extract(drover_file, '=([^=/]*)/[^/]*$', 1)");
    }
    dr_str_addf(out, ", '__HIVE_DEFAULT_PARTITION__') AS %s) AS \"%s\"",
                types[dr_tier_layout_unit(t->layout)], t->key);
}

/* No rows, but all columns. A rollback may remove the only files that have one of them. */
static void add_empty_table(const struct table *t, struct dr_str *out)
{
    dr_str_add(out, "SELECT ");
    DR_JSON_EACH (column, t->columns) {
        dr_str_addf(out, "NULL::%s AS ", tier_sql_type(dr_json_get_string(column, "type"), true));
        tier_add_quoted(dr_json_get_string(column, "name"), '"', out);
        dr_str_add(out, ", ");
    }
    dr_str_add(out, "NULL AS drover_v0 WHERE false");
}

static void add_files(const struct table *t, struct dr_str *out)
{
    DR_AUTO(str) struct dr_str glob = {};
    for (const char *at = t->location; *at != '\0'; at++) {
        dr_str_addf(&glob, strchr("*?[", *at) != nullptr ? "[%c]" : "%c", *at);
    }
    dr_str_add(&glob, has_periods(t) ? "*/*.parquet" : "*.parquet");
    dr_str_add(out, "SELECT * FROM read_parquet(");
    tier_add_quoted(dr_str_text(&glob), '\'', out);
    dr_str_addf(out, ", union_by_name = true, %s)",
                uses_hive_paths(t) ? "hive_partitioning = true, hive_types_autocast = false"
                                   : "hive_partitioning = false, filename = 'drover_file'");
}

/* A value in a version that the view does not know would be missing from every sum, so it makes the
 * query fail. COLUMNS must match something, which is what drover_v0 is for. */
static void add_guard(const struct table *t, struct dr_str *out)
{
    dr_str_add(out, "WHERE CASE WHEN COLUMNS(lambda c: regexp_matches(c, '_v[0-9]+$')");
    DR_JSON_EACH (column, t->columns) {
        const char *name = dr_json_get_string(column, "name");
        if (strstr(name, "_v") != nullptr) {
            dr_str_add(out, " AND c <> ");
            tier_add_quoted(name, '\'', out);
        }
    }
    dr_str_add(
        out,
        ") IS NULL THEN true\n  ELSE error('a column of the cold tier has a new type; print the "
        "views again with drover tier --sql duckdb') END");
}

static void add_duckdb(const struct table *t, struct dr_str *out)
{
    begin_view(t->name, out);
    (void)tier_add_view_columns(t->layout, true, out);
    dr_str_add(out, DR_TIER_RAW_COLUMN);
    if (has_periods(t)) {
        add_period(t, out);
    }
    dr_str_add(out, "\nFROM (");
    add_empty_table(t, out);
    dr_str_add(out, "\n  UNION ALL BY NAME\n  ");
    add_files(t, out);
    dr_str_add(out, ")\n");
    add_guard(t, out);
    dr_str_add(out, ";\n");
}

/* ---- Athena and Trino ---- */

/* Athena's tables have the types of Hive, but its views those of Trino. */
static const char *hive_type(const char *type, bool is_trino)
{
    if (!is_trino && dr_is_listed(type, "float string")) {
        return type;
    }
    return !is_trino && dr_is_listed(type, "uuid binary") ? "binary" : tier_sql_type(type, false);
}

static void add_hive_columns(const struct table *t, bool is_trino, struct dr_str *out)
{
    dr_str_add(out, " (\n  ");
    DR_JSON_EACH (column, t->columns) {
        tier_add_quoted(dr_json_get_string(column, "name"), is_trino ? '"' : '`', out);
        dr_str_addf(out, " %s,\n  ", hive_type(dr_json_get_string(column, "type"), is_trino));
    }
    dr_str_addf(out, DR_TIER_RAW_COLUMN " %s", hive_type("string", is_trino));
}

static void add_athena(const struct table *t, struct dr_str *out)
{
    dr_str_add(out, "CREATE EXTERNAL TABLE ");
    tier_add_quoted(t->name, '`', out);
    add_hive_columns(t, false, out);
    dr_str_add(out, "\n)\n");
    if (has_periods(t)) {
        dr_str_addf(out, "PARTITIONED BY (`%s` string)\n", t->key);
    }
    dr_str_add(out, "STORED AS PARQUET\nLOCATION ");
    tier_add_quoted(t->location, '\'', out);
    dr_str_add(out, ";\n");
    if (has_periods(t)) {
        dr_str_add(out, "MSCK REPAIR TABLE ");
        tier_add_quoted(t->name, '`', out);
        dr_str_add(out, ";\n");
    }
}

static void add_trino(const struct table *t, struct dr_str *out)
{
    const bool is_folder = t->location[0] == '/';
    DR_AUTO(free) char *url = dr_asprintf("%s%s", is_folder ? "file://" : "", t->location);
    dr_str_add(out, "CREATE TABLE ");
    tier_add_quoted(t->name, '"', out);
    add_hive_columns(t, true, out);
    if (has_periods(t)) {
        dr_str_addf(out, ",\n  \"%s\" varchar", t->key);
    }
    dr_str_add(out, "\n)\nWITH (format = 'PARQUET', external_location = ");
    tier_add_quoted(url, '\'', out);
    if (has_periods(t)) {
        dr_str_addf(out, ", partitioned_by = ARRAY['%s']);\n", t->key);
        dr_str_add(out, "CALL system.sync_partition_metadata(current_schema, ");
        tier_add_quoted(t->name, '\'', out);
        dr_str_add(out, ", 'FULL'");
    }
    dr_str_add(out, ");\n");
}

/* The external table serves alone while the files have the table's own columns. */
static void add_hive(const struct table *t, bool is_trino, struct dr_str *out)
{
    DR_AUTO(str) struct dr_str list = {};
    DR_AUTO(free) char *files_name = dr_asprintf("drover_files_%s", t->name);
    struct table files = *t;
    const bool needs_view = tier_add_view_columns(t->layout, false, &list);
    if (needs_view) {
        files.name = files_name;
        dr_str_add(out, "DROP TABLE IF EXISTS ");
        tier_add_quoted(files_name, is_trino ? '"' : '`', out);
        dr_str_add(out, ";\n");
    }
    if (is_trino) {
        add_trino(&files, out);
    } else {
        add_athena(&files, out);
    }
    if (!needs_view) {
        return;
    }
    dr_str_add(out,
               "-- If earlier statements made an external table with this name, drop it first.\n");
    begin_view(t->name, out);
    dr_str_addf(out, "%s" DR_TIER_RAW_COLUMN, dr_str_text(&list));
    if (has_periods(t)) {
        dr_str_addf(out, ",\n  \"%s\"", t->key);
    }
    dr_str_add(out, "\nFROM ");
    tier_add_quoted(files_name, '"', out);
    dr_str_add(out, ";\n");
}

/* ---- names ---- */

/* Whether no view has the name of this folder's table already, and no other table claims it. */
static bool is_free(const json_t *layouts, const char *folder, const char *name)
{
    DR_JSON_MEMBERS (other, layout, layouts) {
        const bool is_namesake = strcmp(other, folder) != 0 &&
                                 strcasecmp(dr_json_get_string(layout, "table"), name) == 0;
        if (is_namesake || strcasecmp(other, name) == 0) {
            return false;
        }
    }
    return name[0] != '\0';
}

void dr_tier_add_sql(const char *dialect, const char *place, const json_t *layouts,
                     const char *folder, struct dr_str *out)
{
    DR_AUTO(free) char *location = dr_asprintf("%s/%s/", place, folder);
    const json_t *layout = json_object_get(layouts, folder);
    const char *table = dr_json_get_string(layout, "table");
    const struct table t = {folder, location, dr_json_get_string(layout, "key"), layout,
                            json_object_get(layout, "columns")};
    if (strcmp(dialect, "duckdb") == 0) {
        add_duckdb(&t, out);
    } else {
        add_hive(&t, strcmp(dialect, "trino") == 0, out);
    }
    if (is_free(layouts, folder, table)) {
        begin_view(table, out);
        dr_str_add(out, "* FROM ");
        tier_add_quoted(folder, '"', out);
        dr_str_add(out, ";\n");
    }
}
