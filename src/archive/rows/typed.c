/* SPDX-License-Identifier: Apache-2.0 */
/* Reads archived values by their column's type, compares them, and makes canonical keys of them.
 * Archives store the hashes of those keys, so a key's bytes must never change. Pure. */
#include "archive/rows/typed_private.h"

#include <math.h>
#include <string.h>
#include <strings.h>

#include "base/append.h"
#include "base/bytes.h"

#define ORDER(a, b) (((a) > (b)) - ((a) < (b)))

static bool starts_with(const char *text, const char *start)
{
    return strncasecmp(text, start, strlen(start)) == 0;
}

/* SQLite has no such types, but people declare them. */
static enum rows_reading guess_reading(const char *type)
{
    if (starts_with(type, "date") || starts_with(type, "timestamp")) {
        return ROWS_AS_MOMENT;
    }
    return starts_with(type, "bool") ? ROWS_AS_BOOLEAN : ROWS_AS_ANY;
}

struct rows_rule rows_rule_of(const struct dr_archived_table *table, uint32_t column)
{
    static const enum rows_reading readings[] = {
        [DR_LOGICAL_OTHER] = ROWS_AS_ANY,       [DR_LOGICAL_INTEGER] = ROWS_AS_NUMBER,
        [DR_LOGICAL_DECIMAL] = ROWS_AS_NUMBER,  [DR_LOGICAL_FLOAT] = ROWS_AS_FLOAT,
        [DR_LOGICAL_BOOLEAN] = ROWS_AS_BOOLEAN, [DR_LOGICAL_TEXT] = ROWS_AS_TEXT,
        [DR_LOGICAL_BINARY] = ROWS_AS_BINARY,   [DR_LOGICAL_DATE] = ROWS_AS_MOMENT,
        [DR_LOGICAL_TIME] = ROWS_AS_TIME,       [DR_LOGICAL_TIMESTAMP] = ROWS_AS_MOMENT,
        [DR_LOGICAL_JSON] = ROWS_AS_TEXT,       [DR_LOGICAL_TIMESTAMPTZ] = ROWS_AS_MOMENT,
        [DR_LOGICAL_UUID] = ROWS_AS_UUID};
    const struct dr_sql_column *c = &table->shape.column[column];
    const char *type = c->type == nullptr ? "" : c->type;
    const bool is_sqlite = strcmp(table->engine, "sqlite") == 0;
    struct rows_rule rule = {
        .table = table,
        .column = column,
        .reading = readings[c->logical],
        .is_single = !is_sqlite && (starts_with(type, "float") || starts_with(type, "real")),
        .is_padded = !is_sqlite && (starts_with(type, "character(") || starts_with(type, "char(") ||
                                    starts_with(type, "bpchar")),
        .is_loose = is_sqlite || c->type == nullptr,
        .is_untyped = c->type == nullptr};
    if (is_sqlite && rule.reading == ROWS_AS_ANY) {
        rule.reading = guess_reading(type);
    } else if (rule.reading == ROWS_AS_BINARY && starts_with(type, "bit")) {
        rule.reading = ROWS_AS_BITS;
    }
    return rule;
}

static struct rows_span span_of(const struct dr_str *s)
{
    return (struct rows_span){dr_str_text(s), s->len};
}

static bool read_uuid(struct rows_span text, struct dr_str *scratch, struct rows_typed *out)
{
    char uuid[ROWS_UUID_BYTES];
    size_t bytes = 0;
    if (!rows_parse_hex(text, uuid, sizeof uuid, &bytes) || bytes != sizeof uuid) {
        return false;
    }
    dr_str_clear(scratch);
    dr_str_addn(scratch, uuid, sizeof uuid);
    *out = (struct rows_typed){.class = ROWS_BYTES, .bytes = span_of(scratch)};
    return true;
}

static bool read_bits(struct rows_span bits, struct dr_str *scratch, struct rows_typed *out)
{
    uint64_t number = 0;
    for (size_t i = 0; i < bits.len; i++) {
        number = number << 8 | (unsigned char)bits.data[i];
    }
    dr_str_clear(scratch);
    dr_str_addf(scratch, "%" PRIu64, number);
    out->class = ROWS_DECIMAL;
    return rows_parse_decimal(span_of(scratch), &out->decimal);
}

/* False if the text stands for itself. */
static bool read_text(enum rows_reading reading, struct rows_span text, struct dr_str *scratch,
                      struct rows_typed *out)
{
    switch (reading) {
    case ROWS_AS_NUMBER:
        out->class = rows_parse_decimal(text, &out->decimal) ? ROWS_DECIMAL : ROWS_REAL;
        return out->class == ROWS_DECIMAL || rows_parse_real(text, &out->real);
    case ROWS_AS_FLOAT:
        out->class = ROWS_REAL;
        return rows_parse_real(text, &out->real);
    case ROWS_AS_MOMENT:
        out->class = ROWS_MOMENT;
        return rows_parse_moment(text, &out->moment);
    case ROWS_AS_TIME:
        out->class = ROWS_MOMENT;
        return rows_parse_time(text, &out->moment);
    case ROWS_AS_UUID:
        return read_uuid(text, scratch, out);
    case ROWS_AS_BITS:
        return read_bits(text, scratch, out);
    case ROWS_AS_ANY:
    case ROWS_AS_BOOLEAN:
    case ROWS_AS_TEXT:
    case ROWS_AS_BINARY:
        break;
    }
    return false;
}

void rows_room_fini(struct rows_room *room)
{
    dr_str_fini(&room->text);
    dr_charsets_fini(&room->converters);
    *room = (struct rows_room){};
}

/* Bytes that have no form in UTF-8 stand for themselves. */
static struct rows_span convert(const char *charset, struct rows_span bytes, struct rows_room *room)
{
    if (strcmp(room->charset, charset) != 0) {
        dr_charsets_fini(&room->converters);
        room->converters = (struct dr_charsets){};
        dr_copy_text(room->charset, sizeof room->charset, charset);
    }
    dr_str_clear(&room->text);
    return dr_charsets_convert(&room->converters, room->charset, bytes.data, bytes.len, &room->text)
               ? span_of(&room->text)
               : bytes;
}

void rows_typed_read(const struct rows_rule *rule, enum rows_reading reading,
                     const struct dr_value *value, struct rows_room *room, struct rows_typed *out)
{
    const char *charset = rule->table->shape.column[rule->column].charset;
    struct rows_span text = {value->len == 0 ? "" : value->data, value->len};
    if (value->type == DR_V_INT) {
        out->class = ROWS_INT;
        out->integer = value->i;
        return;
    }
    if (charset != nullptr && value->type == DR_V_BLOB) {
        text = convert(charset, text, room);
        reading = ROWS_AS_TEXT;
    }
    while (rule->is_padded && text.len > 0 && text.data[text.len - 1] == ' ') {
        text.len--;
    }
    if (value->type == DR_V_REAL) {
        *out = (struct rows_typed){.class = ROWS_REAL, .real = value->r};
    } else if (!read_text(reading, text, &room->text, out)) {
        *out = (struct rows_typed){.class = ROWS_BYTES, .bytes = text};
    }
    if (out->class == ROWS_REAL && rule->is_single) {
        out->real = (float)out->real;
    }
}

static int compare_spans(struct rows_span a, struct rows_span b)
{
    const int order = memcmp(a.data, b.data, a.len < b.len ? a.len : b.len);
    return order != 0 ? ORDER(order, 0) : ORDER(a.len, b.len);
}

static int compare_decimals(const struct rows_decimal *a, const struct rows_decimal *b)
{
    if (a->is_negative != b->is_negative) {
        return a->is_negative ? -1 : 1;
    }
    int order = ORDER(a->whole.len, b->whole.len);
    order = order != 0 ? order : compare_spans(a->whole, b->whole);
    order = order != 0 ? order : compare_spans(a->fraction, b->fraction);
    return a->is_negative ? -order : order;
}

/* NaN is equal to itself and above all numbers, as in PostgreSQL. */
static int compare_reals(double a, double b)
{
    return isnan(a) || isnan(b) ? ORDER(isnan(a) != 0, isnan(b) != 0) : ORDER(a, b);
}

static int compare_alike(const struct rows_typed *a, const struct rows_typed *b)
{
    switch (a->class) {
    case ROWS_INT:
        return ORDER(a->integer, b->integer);
    case ROWS_DECIMAL:
        return compare_decimals(&a->decimal, &b->decimal);
    case ROWS_REAL:
        return compare_reals(a->real, b->real);
    case ROWS_MOMENT:
        return a->moment.seconds != b->moment.seconds ? ORDER(a->moment.seconds, b->moment.seconds)
                                                      : ORDER(a->moment.nanos, b->moment.nanos);
    case ROWS_BYTES:
        return compare_spans(a->bytes, b->bytes);
    }
    return 0;
}

/* A literal that is a number has a meaning of each class that can hold it, so few pairs are left.
 */
bool rows_typed_compare(const struct rows_typed *a, const struct rows_typed *b, int *order_out)
{
    char room[ROWS_DIGITS_BYTES];
    struct rows_decimal digits;
    if (a->class == b->class) {
        *order_out = compare_alike(a, b);
        return true;
    }
    if (a->class == ROWS_INT && b->class == ROWS_DECIMAL &&
        rows_parse_decimal(rows_print_integer(a->integer, room), &digits)) {
        *order_out = compare_decimals(&digits, &b->decimal);
        return true;
    }
    if (a->class <= ROWS_DECIMAL && b->class == ROWS_REAL && !isfinite(b->real)) {
        *order_out = compare_reals(0, b->real);
        return true;
    }
    return false;
}

static void add_decimal(const struct rows_decimal *d, struct dr_str *out)
{
    dr_str_addn(out, "-", d->is_negative);
    dr_str_addn(out, "0", d->whole.len == 0);
    dr_str_addn(out, d->whole.data, d->whole.len);
    dr_str_addn(out, ".", d->fraction.len > 0);
    dr_str_addn(out, d->fraction.data, d->fraction.len);
}

void rows_typed_add_key(const struct rows_typed *value, struct dr_str *out)
{
    char room[ROWS_DIGITS_BYTES];
    uint8_t numbers[12];
    struct rows_span bytes = {"", 0};
    const size_t from = out->len;
    switch (value->class) {
    case ROWS_INT:
        bytes = rows_print_integer(value->integer, room);
        break;
    case ROWS_DECIMAL:
        add_decimal(&value->decimal, out);
        break;
    case ROWS_REAL:
        bytes = rows_print_real(value->real, room);
        break;
    case ROWS_MOMENT:
        dr_put_le(numbers, (uint64_t)value->moment.seconds, 8);
        dr_put_le(numbers + 8, (uint32_t)value->moment.nanos, 4);
        bytes = (struct rows_span){(const char *)numbers, sizeof numbers};
        break;
    case ROWS_BYTES:
        bytes = value->bytes;
        break;
    }
    dr_append(out, bytes.data, bytes.len);
    dr_put_le(numbers, out->len - from, 4);
    dr_append(out, (const char *)numbers, 4);
}
