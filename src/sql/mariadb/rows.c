/* SPDX-License-Identifier: Apache-2.0 */
/* Rows of prepared statements as typed values, one at a time, unbuffered: memory holds one row.
 *
 * Dates and times are taken as their parts and written here, with exactly the column's digits; the
 * library's own conversion drops a fraction that is zero. */
#include <stdio.h>

#include "sql/mariadb/mariadb_private.h"

constexpr int CHARSET_BINARY = 63;
constexpr size_t COLUMN_BYTES_FIRST = 128;
constexpr size_t TIME_TEXT_BYTES = 64;
constexpr int FRACTION_DIGITS = 6;

struct column {
    enum enum_field_types type; /* what the library is asked for */
    bool is_unsigned;
    bool is_blob;
    unsigned decimals;
    union {
        int64_t i;
        uint64_t u;
        float f;
        double d;
        MYSQL_TIME time;
    } fixed;
    char text[TIME_TEXT_BYTES]; /* of a date, or of an integer above INT64_MAX */
    char *data;                 /* buffer for strings and blobs */
    unsigned long room;
    unsigned long bytes;
    my_bool is_null;
    my_bool is_cut;
};

bool mariadb_link_is_binary(const MYSQL_FIELD *f)
{
    switch (f->type) {
    case MYSQL_TYPE_BIT:
    case MYSQL_TYPE_GEOMETRY:
        return true;
    case MYSQL_TYPE_TINY_BLOB:
    case MYSQL_TYPE_BLOB:
    case MYSQL_TYPE_MEDIUM_BLOB:
    case MYSQL_TYPE_LONG_BLOB:
    case MYSQL_TYPE_STRING:
    case MYSQL_TYPE_VAR_STRING:
    case MYSQL_TYPE_VARCHAR:
        return f->charsetnr == CHARSET_BINARY && (f->flags & (ENUM_FLAG | SET_FLAG)) == 0;
    default: /* the library keeps adding types */
        return false;
    }
}

static enum enum_field_types wanted_type(const MYSQL_FIELD *f)
{
    switch (f->type) {
    case MYSQL_TYPE_TINY:
    case MYSQL_TYPE_SHORT:
    case MYSQL_TYPE_INT24:
    case MYSQL_TYPE_LONG:
    case MYSQL_TYPE_LONGLONG:
    case MYSQL_TYPE_YEAR:
        return MYSQL_TYPE_LONGLONG;
    case MYSQL_TYPE_FLOAT:
    case MYSQL_TYPE_DOUBLE:
    case MYSQL_TYPE_DATE:
    case MYSQL_TYPE_TIME:
    case MYSQL_TYPE_DATETIME:
    case MYSQL_TYPE_TIMESTAMP:
        return f->type;
    default: /* the library keeps adding types */
        return mariadb_link_is_binary(f) ? MYSQL_TYPE_BLOB : MYSQL_TYPE_STRING;
    }
}

static bool is_sized(enum enum_field_types type)
{
    return type == MYSQL_TYPE_BLOB || type == MYSQL_TYPE_STRING;
}

static void bind_column(struct column *c, MYSQL_BIND *b)
{
    b->buffer_type = c->type;
    b->is_unsigned = c->is_unsigned;
    b->buffer = is_sized(c->type) ? (void *)c->data : (void *)&c->fixed;
    b->buffer_length = is_sized(c->type) ? c->room : sizeof c->fixed;
    b->length = &c->bytes;
    b->is_null = &c->is_null;
    b->error = &c->is_cut;
}

static void prepare_columns(MYSQL_RES *meta, struct column *column, MYSQL_BIND *bind,
                            unsigned count)
{
    const MYSQL_FIELD *field = mysql_fetch_fields(meta);
    for (unsigned i = 0; i < count; i++) {
        struct column *c = &column[i];
        c->type = wanted_type(&field[i]);
        c->is_unsigned = (field[i].flags & UNSIGNED_FLAG) != 0;
        c->is_blob = mariadb_link_is_binary(&field[i]);
        c->decimals = field[i].decimals;
        if (is_sized(c->type)) {
            c->data = dr_malloc(COLUMN_BYTES_FIRST);
            c->room = COLUMN_BYTES_FIRST;
        }
        bind_column(c, &bind[i]);
    }
}

/* ---- one value ---- */

/* Prints as many digits as the column has. A function's result reports 31 or 39: not fixed. */
static size_t add_fraction(char *text, size_t at, const MYSQL_TIME *t, unsigned decimals)
{
    if (decimals > FRACTION_DIGITS) {
        decimals = t->second_part == 0 ? 0 : FRACTION_DIGITS;
    }
    if (decimals == 0) {
        return at;
    }
    (void)snprintf(text + at, TIME_TEXT_BYTES - at, ".%06lu", t->second_part % 1000000);
    at += 1 + decimals;
    text[at] = '\0';
    return at;
}

static size_t print_time(const struct column *c, char *text)
{
    const MYSQL_TIME *t = &c->fixed.time;
    int n = 0;
    if (c->type == MYSQL_TYPE_TIME) {
        n = snprintf(text, TIME_TEXT_BYTES, "%s%02u:%02u:%02u", t->neg ? "-" : "",
                     t->day * 24 + t->hour, t->minute, t->second);
        return add_fraction(text, (size_t)n, t, c->decimals);
    }
    if (c->type == MYSQL_TYPE_DATE) {
        return (size_t)snprintf(text, TIME_TEXT_BYTES, "%04u-%02u-%02u", t->year, t->month, t->day);
    }
    n = snprintf(text, TIME_TEXT_BYTES, "%04u-%02u-%02u %02u:%02u:%02u", t->year, t->month, t->day,
                 t->hour, t->minute, t->second);
    return add_fraction(text, (size_t)n, t, c->decimals);
}

static void read_value(struct column *c, struct dr_value *out)
{
    *out = (struct dr_value){.type = DR_V_NULL};
    if (c->is_null) {
        return;
    }
    if (c->type == MYSQL_TYPE_LONGLONG) {
        out->type = DR_V_INT;
        out->i = c->fixed.i;
        if (c->is_unsigned && c->fixed.u > INT64_MAX) {
            out->type = DR_V_TEXT;
            out->data = c->text;
            out->len =
                (size_t)snprintf(c->text, sizeof c->text, "%llu", (unsigned long long)c->fixed.u);
        }
    } else if (c->type == MYSQL_TYPE_FLOAT || c->type == MYSQL_TYPE_DOUBLE) {
        out->type = DR_V_REAL;
        out->r = c->type == MYSQL_TYPE_FLOAT ? (double)c->fixed.f : c->fixed.d;
    } else if (is_sized(c->type)) {
        out->type = c->is_blob ? DR_V_BLOB : DR_V_TEXT;
        out->data = c->data;
        out->len = c->bytes;
    } else {
        out->type = DR_V_TEXT;
        out->data = c->text;
        out->len = print_time(c, c->text);
    }
}

/* Grows the buffer of a truncated value and fetches the value again. Later rows reuse the
 * buffer. */
static enum dr_code fetch_whole(struct mariadb_link_conn *conn, MYSQL_STMT *stmt, struct column *c,
                                MYSQL_BIND *b, unsigned index, struct dr_err *err)
{
    if (c->is_null || !is_sized(c->type) || c->bytes <= c->room) {
        return DR_OK;
    }
    char *larger = dr_try_realloc(c->data, c->bytes);
    if (larger == nullptr) {
        return dr_fail_nomem(err);
    }
    c->data = larger;
    c->room = c->bytes;
    bind_column(c, b);
    if (mysql_stmt_fetch_column(stmt, b, index, 0) != 0) {
        return mariadb_link_fail_stmt(conn, stmt, err);
    }
    return DR_OK;
}

/* *must_bind is set while the library has not seen the present buffers. Binding comes before the
 * fetch, because Connector/C 3.3.19 and 3.4.9 set the lengths of the current row to 0 when they
 * bind (CONC-821). */
static enum dr_code fetch_row(struct mariadb_link_conn *conn, MYSQL_STMT *stmt,
                              struct column *column, MYSQL_BIND *bind, bool *must_bind,
                              bool *end_out, struct dr_err *err)
{
    *end_out = false;
    if (*must_bind && mysql_stmt_bind_result(stmt, bind) != 0) {
        return mariadb_link_fail_stmt(conn, stmt, err);
    }
    *must_bind = false;
    int fetched = mysql_stmt_fetch(stmt);
    if (fetched == MYSQL_NO_DATA) {
        *end_out = true;
        return DR_OK;
    }
    if (fetched != 0 && fetched != MYSQL_DATA_TRUNCATED) {
        return mariadb_link_fail_stmt(conn, stmt, err);
    }
    const unsigned count = mysql_stmt_field_count(stmt);
    for (unsigned i = 0; i < count; i++) {
        unsigned long room = column[i].room;
        DR_TRY(fetch_whole(conn, stmt, &column[i], &bind[i], i, err));
        *must_bind = *must_bind || column[i].room != room;
    }
    return DR_OK;
}

enum dr_code mariadb_link_read_rows(struct mariadb_link_conn *c, MYSQL_STMT *stmt,
                                    dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    unsigned count = mysql_stmt_field_count(stmt);
    MYSQL_RES *meta = mysql_stmt_result_metadata(stmt);
    DR_AUTO(free) struct column *column = dr_calloc(count, sizeof *column);
    DR_AUTO(free) MYSQL_BIND *bind = dr_calloc(count, sizeof *bind);
    DR_AUTO(free) struct dr_value *value = dr_calloc(count, sizeof *value);
    enum dr_code rc = DR_OK;
    bool is_end = false;
    bool must_bind = true;
    if (meta == nullptr) {
        return dr_fail_nomem(err);
    }
    prepare_columns(meta, column, bind, count);
    while (rc == DR_OK) {
        rc = fetch_row(c, stmt, column, bind, &must_bind, &is_end, err);
        if (rc != DR_OK || is_end) {
            break;
        }
        for (unsigned i = 0; i < count; i++) {
            read_value(&column[i], &value[i]);
        }
        rc = row(arg, value, count, err);
    }
    for (unsigned i = 0; i < count; i++) {
        dr_free(column[i].data);
    }
    mysql_free_result(meta);
    return rc;
}
