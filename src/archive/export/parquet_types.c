/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses each column's Parquet type for an export.
 *
 * A declared type gives a list of candidates, of which the first that holds every value is taken.
 * So a table has the same schema in every export, until a value such as `infinity` turns up. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "archive/export/parquet_private.h"
#include "base/words.h"

constexpr int CANDIDATES_MAX = 3;
constexpr int MONEY_DIGITS = 19;

struct choice {
    struct parquet_type candidate[CANDIDATES_MAX]; /* STRING and then BINARY follow them */
    int count;
    unsigned failed;  /* a bit for each candidate */
    unsigned classes; /* a bit for each dr_value_type that was seen */
    bool is_binary;   /* STRING is not wanted, or has failed too */
    bool trusts_text; /* every text that the engine gives for this type fits */
    bool is_loose;    /* its values may be of any class */
    bool is_untyped;  /* and nothing is declared: without any value it is STRING */
    enum parquet_notation notation;
    bool has_open_scale; /* the first candidate is a decimal whose scale may follow the values */
    struct parquet_extent extent;
};

/* ---- candidates ---- */

static void offer(struct choice *c, enum parquet_kind kind)
{
    assert(c->count < CANDIDATES_MAX);
    c->candidate[c->count++] = (struct parquet_type){.kind = kind, .notation = c->notation};
}

static bool begins_with_any(const char *type, const char *const *starts)
{
    for (; *starts != nullptr; starts++) {
        if (dr_starts_with(type, *starts)) {
            return true;
        }
    }
    return false;
}

static void offer_integer(struct choice *c, const char *type)
{
    static const char *const small[] = {"tinyint", "smallint", "mediumint", "year", nullptr};
    bool is_unsigned = strstr(type, " unsigned") != nullptr;
    if (is_unsigned && dr_starts_with(type, "bigint")) {
        offer(c, PARQUET_UINT64);
    } else if (begins_with_any(type, small) || (!is_unsigned && dr_starts_with(type, "int"))) {
        offer(c, PARQUET_INT32);
    }
    offer(c, PARQUET_INT64);
}

static void offer_digits(struct choice *c, int precision, int scale)
{
    offer(c, PARQUET_DECIMAL);
    c->candidate[c->count - 1].precision = precision;
    c->candidate[c->count - 1].scale = scale;
}

static void offer_decimal(struct choice *c, const char *type)
{
    long precision = 0;
    long scale = PARQUET_WIDE_SCALE;
    if (!parquet_parse_digits(type, &precision, &scale) || precision > PARQUET_DECIMAL_DIGITS) {
        precision = PARQUET_DECIMAL_DIGITS;
        scale = scale < PARQUET_WIDE_SCALE ? scale : PARQUET_WIDE_SCALE;
        c->has_open_scale = !c->is_loose;
    }
    offer_digits(c, (int)precision, (int)scale);
}

/* False if the column is neither money nor bits. */
static bool offer_by_notation(struct choice *c, const char *type)
{
    if (c->notation == PARQUET_AS_MONEY) {
        offer_digits(c, MONEY_DIGITS, 2);
    } else if (c->notation == PARQUET_AS_BIT_TEXT || c->notation == PARQUET_AS_BIT_BYTES) {
        offer(c, parquet_has_64_bits(type) ? PARQUET_UINT64 : PARQUET_INT64);
    }
    return c->count > 0;
}

/* In SQLite and in format 1 a column may hold anything, whatever its declaration says. */
static void offer_loosely(struct choice *c, const struct dr_sql_column *column, const char *type)
{
    enum dr_logical_type logical = column->logical;
    c->is_loose = true;
    if (logical == DR_LOGICAL_TEXT || logical == DR_LOGICAL_BINARY) {
        c->is_binary = logical == DR_LOGICAL_BINARY;
        return;
    }
    if (logical == DR_LOGICAL_DECIMAL && strchr(type, '(') != nullptr) {
        offer_decimal(c, type);
    }
    bool is_fractional = logical == DR_LOGICAL_DECIMAL || logical == DR_LOGICAL_FLOAT;
    offer(c, is_fractional ? PARQUET_DOUBLE : PARQUET_INT64);
    offer(c, is_fractional ? PARQUET_INT64 : PARQUET_DOUBLE);
    c->is_untyped = logical == DR_LOGICAL_OTHER;
}

static void offer_strictly(struct choice *c, const struct dr_sql_column *column, const char *type,
                           const char *engine)
{
    switch (column->logical) {
    case DR_LOGICAL_INTEGER:
        offer_integer(c, type);
        break;
    case DR_LOGICAL_DECIMAL:
        offer_decimal(c, type);
        offer(c, PARQUET_DOUBLE);
        break;
    case DR_LOGICAL_FLOAT:
        if (parquet_is_narrow_float(engine, type)) {
            offer(c, PARQUET_FLOAT);
        }
        offer(c, PARQUET_DOUBLE);
        break;
    case DR_LOGICAL_BOOLEAN:
        offer(c, PARQUET_BOOLEAN);
        break;
    case DR_LOGICAL_DATE:
        offer(c, PARQUET_DATE);
        break;
    case DR_LOGICAL_TIME:
        offer(c, PARQUET_TIME);
        break;
    case DR_LOGICAL_TIMESTAMP:
        offer(c, PARQUET_TIMESTAMP);
        break;
    case DR_LOGICAL_TIMESTAMPTZ:
        offer(c, PARQUET_INSTANT);
        break;
    case DR_LOGICAL_JSON:
        offer(c, PARQUET_JSON);
        break;
    case DR_LOGICAL_UUID:
        offer(c, PARQUET_UUID);
        break;
    case DR_LOGICAL_BINARY:
        c->is_binary = true;
        break;
    case DR_LOGICAL_OTHER:
        c->is_binary = strcmp(engine, "postgresql") != 0 && parquet_is_spatial(type);
        break;
    case DR_LOGICAL_TEXT:
        break;
    }
}

/* Whether every value of such a column of PostgreSQL fits its first candidate. */
static bool always_fits(enum dr_logical_type logical, const char *type)
{
    return logical == DR_LOGICAL_FLOAT || logical == DR_LOGICAL_UUID ||
           logical == DR_LOGICAL_TEXT || logical == DR_LOGICAL_OTHER || strcmp(type, "jsonb") == 0;
}

static void list_candidates(const struct dr_archived_table *table,
                            const struct dr_sql_column *column, struct choice *c)
{
    const char *type = parquet_declared_type(column);
    c->notation = parquet_notation_of(table->engine, column);
    if (strcmp(table->engine, "sqlite") == 0 ||
        (column->type == nullptr && column->logical == DR_LOGICAL_OTHER)) {
        offer_loosely(c, column, type);
    } else if (!offer_by_notation(c, type)) {
        bool is_postgres = strcmp(table->engine, "postgresql") == 0;
        offer_strictly(c, column, type, table->engine);
        c->trusts_text = is_postgres && always_fits(column->logical, type);
    }
}

/* ---- the survey ---- */

/* What fits a candidate also fits STRING. */
static void weigh(struct choice *c, struct dr_cells *cells, uint32_t column,
                  const struct dr_value *v)
{
    static const struct parquet_type string = {.kind = PARQUET_STRING};
    struct parquet_value converted;
    bool fits = false;
    for (int i = 0; i < c->count; i++) {
        if ((c->failed >> i & 1) != 0) {
            continue;
        }
        if (parquet_convert(&c->candidate[i], cells, column, v, &converted)) {
            fits = true;
        } else {
            c->failed |= 1U << i;
        }
    }
    if (!fits && !c->is_binary) {
        c->is_binary = !parquet_convert(&string, cells, column, v, &converted);
    }
    if (c->has_open_scale) {
        parquet_measure(c->notation, v, &c->extent);
    }
    c->classes |= 1U << v->type;
}

static enum dr_code survey(struct dr_cells *cells, struct dr_rows *rows, struct choice *choice,
                           struct dr_err *err)
{
    const struct dr_archived_row *row = nullptr;
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && (rc = dr_rows_next(rows, &row, err)) == DR_OK && row != nullptr) {
        for (uint32_t i = 0; i < cells->table->shape.column_count; i++) {
            enum dr_value_type type = row->value[i].type;
            if (type != DR_V_NULL && !(type == DR_V_TEXT && choice[i].trusts_text)) {
                weigh(&choice[i], cells, i, &row->value[i]);
            }
        }
    }
    return rc;
}

static struct parquet_type chosen(const struct choice *c)
{
    if (c->has_open_scale) {
        struct parquet_type decimal = c->candidate[0];
        decimal.scale = parquet_choose_scale(&c->extent, decimal.scale);
        if (parquet_scale_holds(decimal.scale, &c->extent)) {
            return decimal;
        }
    }
    for (int i = 0; i < c->count && (c->classes != 0 || !c->is_untyped); i++) {
        if ((c->failed >> i & 1) == 0) {
            return c->candidate[i];
        }
    }
    return (struct parquet_type){.kind = c->is_binary ? PARQUET_BINARY : PARQUET_STRING};
}

static void warn_of_change(const struct dr_archived_table *table, uint32_t column,
                           const struct choice *c, const struct dr_export_options *options)
{
    struct choice declared = {};
    list_candidates(table, &table->shape.column[column], &declared);
    enum parquet_kind kind = chosen(c).kind;
    const char *reason = nullptr;
    if (c->is_loose && kind >= PARQUET_STRING && __builtin_popcount(c->classes) > 1) {
        reason = "its values are of different types";
    } else if (!c->is_untyped && kind != chosen(&declared).kind) {
        reason = "Parquet's type for it cannot hold every value";
    } else {
        return;
    }
    const char *name = kind == PARQUET_BINARY   ? "bytes"
                       : kind == PARQUET_STRING ? "STRING"
                       : kind == PARQUET_DOUBLE ? "DOUBLE"
                                                : "INT64";
    char message[DR_ERR_BYTES];
    (void)snprintf(message, sizeof message, "%s: column %s is written as %s, because %s",
                   table->shown, table->shape.column[column].name, name, reason);
    options->warn(options->warn_arg, message);
}

enum dr_code parquet_choose_types(struct dr_cells *cells, struct dr_rows *rows,
                                  const struct dr_export_options *options,
                                  struct parquet_field *field, struct dr_err *err)
{
    const struct dr_archived_table *table = cells->table;
    uint32_t count = table->shape.column_count;
    DR_AUTO(free) struct choice *choice = dr_calloc(count, sizeof *choice);
    for (uint32_t i = 0; i < count; i++) {
        list_candidates(table, &table->shape.column[i], &choice[i]);
    }
    DR_TRY(survey(cells, rows, choice, err));
    for (uint32_t i = 0; i < count; i++) {
        field[i] = (struct parquet_field){table->shape.column[i].name, chosen(&choice[i])};
        if (options->warn != nullptr) {
            warn_of_change(table, i, &choice[i], options);
        }
    }
    return DR_OK;
}
