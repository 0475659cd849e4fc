/* SPDX-License-Identifier: Apache-2.0 */
/* A script for the database that the rows came from: settings, the tables if they are missing, and
 * one transaction of INSERTs.
 *
 * PostgreSQL's COPY would be faster, but when it fails psql runs its data as statements. */
#include "archive/export/format_private.h"
#include "archive/export/sql_private.h"
#include "base/append.h"
#include "sql/rows/create.h"

constexpr size_t STATEMENT_BYTES = 512 * 1024; /* well below any max_allowed_packet in use */

#define MYSQL_LAX "SET sql_mode = 'ANSI_QUOTES,NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES"
#define MYSQL_STRICT MYSQL_LAX ",STRICT_ALL_TABLES';\n"

enum naming { WITH_SCHEMA, WITH_DATABASE_IF_SEVERAL, AS_SHOWN };

struct dialect {
    const char *engines;
    const char *settings; /* may open the transaction; `transaction` does it otherwise */
    const char *transaction;
    const char *before_values;
    export_literal_fn *add_literal;
    enum naming naming;
    /* Foreign keys are checked after each statement, and a row may refer to a later one. So rows
     * that need several statements are collected in a temporary table. */
    bool collects_rows;
};

static const struct dialect dialects[] = {
    {
        .engines = " postgresql ",
        .settings = "SET client_encoding = 'UTF8';\n"
                    "SET client_min_messages = warning;\n"
                    "SET DateStyle = 'ISO, YMD';\n"
                    "SET IntervalStyle = postgres;\n"
                    "SET lc_monetary = 'C';\n"
                    "SET xmloption = content;\n"
                    "SET array_nulls = on;\n"
                    "BEGIN;\n",
        .transaction = "SET CONSTRAINTS ALL DEFERRED;\n",
        .before_values = " OVERRIDING SYSTEM VALUE",
        .add_literal = export_add_postgres_literal,
        .naming = WITH_SCHEMA,
        .collects_rows = true,
    },
    {
        .engines = " mariadb mysql ",
        .settings = "SET NAMES utf8mb4;\n"
                    "SET time_zone = '+00:00';\n"
                    "SET foreign_key_checks = 0;\n" MYSQL_STRICT,
        .transaction = "START TRANSACTION;\n",
        .before_values = "",
        .add_literal = export_add_mysql_literal,
        .naming = WITH_DATABASE_IF_SEVERAL,
    },
    {
        .engines = " sqlite ",
        .settings = "BEGIN;\n",
        .transaction = "PRAGMA defer_foreign_keys = ON;\n",
        .before_values = "",
        .add_literal = export_add_sqlite_literal,
        .naming = AS_SHOWN,
    },
};

struct script {
    const struct dialect *dialect;
    struct dr_cells cells;
    struct dr_str name, columns; /* quoted */
    struct dr_str values;        /* of the statement that is not written yet */
    bool has_names;              /* or else the values fill the columns in their order */
    bool is_collecting;
    bool has_enum, is_lax;
};

/* ---- names ---- */

static const struct dialect *find_dialect(const struct dr_archived_table *table)
{
    const size_t bytes = strlen(table->engine);
    for (size_t i = 0; bytes > 0 && i < sizeof dialects / sizeof dialects[0]; i++) {
        const char *at = strstr(dialects[i].engines, table->engine);
        if (at != nullptr && at > dialects[i].engines && at[-1] == ' ' && at[bytes] == ' ') {
            return &dialects[i];
        }
    }
    return nullptr;
}

/* The clients of MariaDB and MySQL take a backslash in a quoted name for an escape, and the servers
 * do not. After one, the rest of the script would mean something else to each of them. */
static bool can_quote(const struct dialect *dialect, const char *name)
{
    const char *backslash = name == nullptr ? nullptr : strrchr(name, '\\');
    return dialect->naming != WITH_DATABASE_IF_SEVERAL || backslash == nullptr ||
           (backslash[1] != '\0' && strstr(name, "\\\"") == nullptr);
}

static enum dr_code check_table(const struct dr_archived_table *table,
                                const struct dialect *dialect, struct dr_err *err)
{
    if (table->kind != DR_ARCHIVED_SQL_ROW) {
        return dr_fail(err, DR_INPUT, "the format sql is for rows of SQL databases; choose jsonl");
    }
    if (dialect == nullptr || find_dialect(table) != dialect) {
        return dr_fail(err, DR_INPUT,
                       "the archive does not say which SQL %s is written in; choose csv or jsonl",
                       table->shown);
    }
    bool is_safe =
        can_quote(dialect, table->shape.schema) && can_quote(dialect, table->shape.table);
    for (uint32_t i = 0; i < table->shape.column_count; i++) {
        is_safe = is_safe && can_quote(dialect, table->shape.column[i].name);
    }
    return is_safe ? DR_OK
                   : dr_fail(err, DR_INPUT,
                             "a name in %s has a backslash that the database's client would "
                             "misread; choose csv or jsonl",
                             table->shown);
}

/* NULL: the table goes into the database that the client has chosen. */
static const char *schema_of(const struct dr_archived_table *table, const struct dr_rows *rows)
{
    const char *schema = table->shape.schema;
    const enum naming naming = find_dialect(table)->naming;
    bool is_needed = naming == WITH_SCHEMA;
    if (schema == nullptr || *schema == '\0' || naming == AS_SHOWN) {
        return nullptr;
    }
    for (uint32_t i = 0; !is_needed && i < dr_rows_table_count(rows); i++) {
        const char *other = dr_rows_table_at(rows, i)->shape.schema;
        is_needed = other != nullptr && strcmp(other, schema) != 0;
    }
    return is_needed ? schema : nullptr;
}

/* An update's rows are not rows of its table, so they get a table of their own. dr_free it. */
static char *name_of(const struct dr_archived_table *table)
{
    const bool is_as_shown =
        table->first_part != nullptr ? table->is_update : find_dialect(table)->naming == AS_SHOWN;
    return dr_asprintf("%s%s", table->is_update ? "updated_" : "",
                       is_as_shown ? table->shown : table->shape.table);
}

/* ---- before the rows ---- */

/* The original table refuses values for generated columns, so the script leaves them out. */
static enum dr_code add_create(const struct dr_archived_table *table, const char *schema,
                               struct dr_str *out, struct dr_err *err)
{
    DR_AUTO(free) char *name = name_of(table);
    struct dr_sql_shape shape = table->shape;
    struct dr_sql_create create = {.shape = &shape,
                                   .from_engine = table->engine,
                                   .to_engine = table->engine,
                                   .schema = schema,
                                   .table = name,
                                   .has_key = true};
    shape.column = dr_memdup(shape.column, shape.column_count * sizeof *shape.column);
    for (uint32_t i = 0; i < shape.column_count; i++) {
        shape.column[i].is_rowid = shape.column[i].is_generated; /* which is never created */
    }
    for (uint32_t i = 0; i < shape.key.count; i++) {
        create.has_key = create.has_key && !shape.column[shape.key.at[i]].is_generated;
    }
    enum dr_code rc = dr_sql_add_create(&create, out, err);
    dr_str_add(out, ";\n");
    dr_free(shape.column);
    return rc;
}

static enum dr_code head(const struct dr_archived_table *const *table, uint32_t count,
                         const struct dr_rows *rows, struct dr_str *out, struct dr_err *err)
{
    const struct dialect *dialect = find_dialect(table[0]);
    const char *created = "public";
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(check_table(table[i], dialect, err));
    }
    if (dialect == nullptr) {
        return DR_OK;
    }
    if (table[0]->is_changed) {
        dr_str_addf(out, "-- These rows were %s, not deleted.\n", dr_rows_action(table[0]));
    }
    dr_str_add(out, dialect->settings);
    for (uint32_t i = 0; i < count; i++) {
        const char *schema = schema_of(table[i], rows);
        if (schema != nullptr && strcmp(schema, created) != 0) {
            dr_str_add(out, "CREATE SCHEMA IF NOT EXISTS ");
            dr_sql_quote_name(out, schema);
            dr_str_add(out, ";\n");
            created = schema;
        }
        DR_TRY(add_create(table[i], schema, out, err));
    }
    dr_str_add(out, dialect->transaction);
    return DR_OK;
}

/* ---- the rows ---- */

static void destroy(void *state)
{
    struct script *s = state;
    if (s != nullptr) {
        dr_cells_fini(&s->cells);
        dr_str_fini(&s->name);
        dr_str_fini(&s->columns);
        dr_str_fini(&s->values);
        dr_free(s);
    }
}

static enum dr_code begin(const struct dr_archived_table *table, struct dr_rows *rows,
                          const struct dr_export_options *options, void **state_out,
                          struct dr_str *out, struct dr_err *err)
{
    struct script *s = dr_calloc(1, sizeof *s);
    *state_out = s;
    s->dialect = find_dialect(table);
    s->has_names = !dr_rows_gaps(rows).lacks_names || table->shape.column[0].type != nullptr;
    dr_cells_init(&s->cells, table);
    if (schema_of(table, rows) != nullptr) {
        dr_sql_quote_name(&s->name, table->shape.schema);
        dr_str_addc(&s->name, '.');
    }
    DR_AUTO(free) char *name = name_of(table);
    dr_sql_quote_name(&s->name, name);
    for (uint32_t i = 0; i < table->shape.column_count; i++) {
        const struct dr_sql_column *column = &table->shape.column[i];
        const struct dr_value empty = {.type = DR_V_TEXT};
        if (!column->is_generated) {
            dr_str_add(&s->columns, s->columns.len > 0 ? ", " : "");
            dr_sql_quote_name(&s->columns, column->name);
        }
        s->has_enum = s->has_enum || (s->cells.is_mysql && export_is_enum_error(column, &empty));
    }
    return DR_OK;
}

static void add_insert(const struct script *s, struct dr_str *out)
{
    dr_str_addf(out, "INSERT INTO %s", dr_str_text(&s->name));
    if (s->has_names) {
        dr_str_addf(out, " (%s)", dr_str_text(&s->columns));
    }
    dr_str_add(out, s->dialect->before_values);
}

static void begin_statement(const struct script *s, struct dr_str *out)
{
    if (s->is_collecting) {
        dr_str_add(out, "INSERT INTO pg_temp.drover_rows");
    } else {
        add_insert(s, out);
    }
    dr_str_add(out, " VALUES\n");
}

static void write_statement(struct script *s, struct dr_str *out)
{
    if (s->values.len > 0) {
        begin_statement(s, out);
        dr_str_addn(out, s->values.data, s->values.len);
        dr_str_add(out, ";\n");
        dr_str_clear(&s->values);
    }
}

static void choose_mode(struct script *s, const struct dr_archived_row *row, struct dr_str *out)
{
    bool is_lax = false;
    for (uint32_t i = 0; i < row->table->shape.column_count; i++) {
        is_lax = is_lax || export_is_enum_error(&row->table->shape.column[i], &row->value[i]);
    }
    if (is_lax != s->is_lax) {
        write_statement(s, out);
        dr_str_add(out, is_lax ? MYSQL_LAX "';\n" : MYSQL_STRICT);
        s->is_lax = is_lax;
    }
}

static bool is_large(const struct dr_archived_row *row)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < row->table->shape.column_count; i++) {
        const struct dr_value *value = &row->value[i];
        bytes += value->type == DR_V_TEXT || value->type == DR_V_BLOB ? value->len : 0;
    }
    return bytes >= STATEMENT_BYTES;
}

static void add_values(struct script *s, const struct dr_archived_row *row, struct dr_str *out)
{
    char before = '(';
    for (uint32_t i = 0; i < row->table->shape.column_count; i++) {
        if (!row->table->shape.column[i].is_generated) {
            dr_append_char(out, before);
            s->dialect->add_literal(&s->cells, i, &row->value[i], out);
            before = ',';
        }
    }
    dr_append_char(out, ')');
}

static enum dr_code add(void *state, const struct dr_archived_row *row, struct dr_str *out,
                        struct dr_err *err)
{
    struct script *s = state;
    const bool stands_alone = is_large(row); /* which saves a copy of it */
    if (stands_alone || s->values.len >= STATEMENT_BYTES) {
        if (s->dialect->collects_rows && !s->is_collecting) {
            dr_str_addf(out, "CREATE TEMPORARY TABLE drover_rows AS SELECT %s FROM %s LIMIT 0;\n",
                        dr_str_text(&s->columns), dr_str_text(&s->name));
            s->is_collecting = true;
        }
        write_statement(s, out);
    }
    if (s->has_enum) {
        choose_mode(s, row, out);
    }
    if (stands_alone) {
        begin_statement(s, out);
        add_values(s, row, out);
        dr_str_add(out, ";\n");
    } else {
        dr_append(&s->values, ",\n", s->values.len > 0 ? 2 : 0);
        add_values(s, row, &s->values);
    }
    return DR_OK;
}

static enum dr_code end(void *state, struct dr_str *out, struct dr_err *err)
{
    struct script *s = state;
    write_statement(s, out);
    if (s->is_collecting) {
        add_insert(s, out);
        dr_str_add(out, " SELECT * FROM pg_temp.drover_rows;\nDROP TABLE pg_temp.drover_rows;\n");
    }
    dr_str_add(out, s->is_lax ? MYSQL_STRICT : "");
    return DR_OK;
}

const struct dr_export_format dr_export_sql = {
    .name = "sql",
    .media_type = "application/sql",
    .begin = begin,
    .add = add,
    .end = end,
    .destroy = destroy,
    .head = head,
    .tail = "COMMIT;\n",
};
