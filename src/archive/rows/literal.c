/* SPDX-License-Identifier: Apache-2.0 */
/* Finds what a value in a filter or key may mean for its column. Pure. */
#include "archive/rows/typed_private.h"
#include "base/words.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

constexpr int EXPONENT_MAX = 1000;

struct maker {
    const struct rows_rule *rule;
    struct dr_arena *arena;
    struct rows_literal *literal;
    struct rows_span text; /* terminated */
    bool is_number;        /* it had no quotes */
};

static void add(struct maker *m, struct rows_typed meaning)
{
    assert(m->literal->count < ROWS_MEANINGS_MAX);
    m->literal->meaning[m->literal->count++] = meaning;
}

static char *allocate(struct maker *m, size_t bytes)
{
    return dr_arena_alloc(m->arena, bytes + 1);
}

static bool add_text(struct maker *m)
{
    struct rows_span text = m->text;
    while (m->rule->is_padded && text.len > 0 && text.data[text.len - 1] == ' ') {
        text.len--;
    }
    add(m, (struct rows_typed){.class = ROWS_BYTES, .bytes = text});
    return true;
}

/* Moves the point of a number such as 1.5e3. */
static bool parse_scientific(struct maker *m, struct rows_decimal *out)
{
    const size_t mantissa = strcspn(m->text.data, "eE");
    int64_t exponent = 0;
    if (mantissa == m->text.len) {
        return rows_parse_decimal(m->text, out);
    }
    const char *rest = m->text.data + mantissa + 1;
    if (!rows_parse_decimal((struct rows_span){m->text.data, mantissa}, out) ||
        !dr_parse_i64(rest + (*rest == '+'), &exponent) || exponent > EXPONENT_MAX ||
        exponent < -EXPONENT_MAX) {
        return false;
    }
    const size_t zeros = (size_t)llabs(exponent);
    const size_t bytes = 2 * zeros + out->whole.len + out->fraction.len + 3;
    char *plain = allocate(m, bytes);
    memset(plain, '0', bytes);
    plain[0] = out->is_negative ? '-' : '+';
    memcpy(plain + 1 + zeros, out->whole.data, out->whole.len);
    memcpy(plain + 1 + zeros + out->whole.len, out->fraction.data, out->fraction.len);
    const size_t point = (size_t)((int64_t)(1 + zeros + out->whole.len) + exponent);
    memmove(plain + point + 1, plain + point, bytes - point - 1);
    plain[point] = '.';
    return rows_parse_decimal((struct rows_span){plain, bytes}, out);
}

static bool add_number(struct maker *m)
{
    struct rows_typed exact = {.class = ROWS_DECIMAL};
    struct rows_typed real = {.class = ROWS_REAL};
    int64_t integer = 0;
    const bool is_exact = parse_scientific(m, &exact.decimal);
    const bool is_real = rows_parse_real(m->text, &real.real);
    if (!is_exact && (!is_real || isfinite(real.real))) {
        return false;
    }
    if (dr_parse_i64(m->text.data, &integer)) {
        add(m, (struct rows_typed){.class = ROWS_INT, .integer = integer});
    }
    if (is_exact) {
        add(m, exact);
    }
    if (is_real) {
        real.real = m->rule->is_single ? (float)real.real : real.real;
        add(m, real);
    }
    return true;
}

static bool add_boolean(struct maker *m)
{
    static const char *const words[] = {"false", "true", "f", "t", "0", "1", "no", "yes"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcasecmp(m->text.data, words[i]) == 0) {
            add(m, (struct rows_typed){.class = ROWS_INT, .integer = (int64_t)(i % 2)});
            return !m->rule->is_loose || add_text(m);
        }
    }
    return false;
}

static bool add_moment(struct maker *m, bool (*parse)(struct rows_span, struct rows_moment *))
{
    struct rows_typed typed = {.class = ROWS_MOMENT};
    const bool is_good = parse(m->text, &typed.moment);
    if (is_good) {
        add(m, typed);
    }
    return is_good;
}

/* The forms that drover's options take. A text such as "2024" is not taken as seconds. */
static bool add_date(struct maker *m)
{
    struct dr_date date;
    const bool is_good = dr_parse_date(m->text.data, &date) && (!date.is_unix || m->is_number);
    if (is_good) {
        add(m, (struct rows_typed){.class = ROWS_MOMENT, .moment = {date.seconds, 0}});
    }
    return is_good;
}

static bool add_hex(struct maker *m, struct rows_span digits, size_t wanted_bytes)
{
    size_t bytes = 0;
    char *room = allocate(m, digits.len / 2);
    const bool is_good = rows_parse_hex(digits, room, digits.len / 2, &bytes) &&
                         (wanted_bytes == 0 || bytes == wanted_bytes);
    if (is_good) {
        add(m, (struct rows_typed){.class = ROWS_BYTES, .bytes = {room, bytes}});
    }
    return is_good;
}

/* \x00ff, 0x00ff or x'00ff'. */
static bool add_marked_hex(struct maker *m)
{
    const char *text = m->text.data;
    const size_t len = m->text.len;
    if (len >= 3 && strncasecmp(text, "x'", 2) == 0 && text[len - 1] == '\'') {
        return add_hex(m, (struct rows_span){text + 2, len - 3}, 0);
    }
    return (strncmp(text, "\\x", 2) == 0 || dr_starts_with(text, "0x")) &&
           add_hex(m, (struct rows_span){text + 2, len - 2}, 0);
}

static void add_any(struct maker *m)
{
    const bool is_number = add_number(m);
    if (m->rule->is_untyped && is_number && m->is_number) {
        m->literal->reading = ROWS_AS_NUMBER;
    } else if (m->rule->is_untyped && !is_number && add_moment(m, rows_parse_moment)) {
        m->literal->reading = ROWS_AS_MOMENT;
    }
    (void)add_text(m);
    (void)add_marked_hex(m);
}

/* Returns NULL, or what the column takes instead. */
static const char *add_meanings(struct maker *m)
{
    switch (m->rule->reading) {
    case ROWS_AS_NUMBER:
    case ROWS_AS_FLOAT:
    case ROWS_AS_BITS:
        return add_number(m) || (strlen(m->text.data) > 3 && add_boolean(m)) ? nullptr : "a number";
    case ROWS_AS_BOOLEAN:
        return add_boolean(m) || (m->rule->is_loose && add_number(m)) ? nullptr : "true or false";
    case ROWS_AS_MOMENT: {
        const bool is_number = m->rule->is_loose && add_number(m);
        return add_moment(m, rows_parse_moment) || add_date(m) || is_number
                   ? nullptr
                   : "a date or timestamp such as 2024-01-31 or 2024-01-31T10:00:00+01:00";
    }
    case ROWS_AS_TIME:
        return add_moment(m, rows_parse_time) ? nullptr : "a time such as 10:30:00";
    case ROWS_AS_UUID:
        return add_hex(m, m->text, ROWS_UUID_BYTES) ? nullptr : "a UUID";
    case ROWS_AS_TEXT:
        (void)add_text(m);
        break;
    case ROWS_AS_BINARY:
        (void)(add_marked_hex(m) || add_hex(m, m->text, 0));
        (void)(add_text(m) && m->rule->is_loose && add_number(m));
        break;
    case ROWS_AS_ANY:
        add_any(m);
        break;
    }
    return nullptr;
}

static enum dr_code refuse(const struct rows_rule *rule, const struct dr_value *value,
                           const char *wanted, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str shown = {};
    const struct dr_sql_column *c = &rule->table->shape.column[rule->column];
    dr_value_print(value, &shown);
    return dr_fail(err, DR_INPUT, "%s is not %s, as column %s (%s) needs", dr_str_text(&shown),
                   wanted, c->name, c->type == nullptr ? "" : c->type);
}

/* Bytes mean what they would mean in the archive. */
static void add_exact(struct maker *m, const struct dr_value *value)
{
    struct rows_room scratch = {};
    struct rows_typed typed;
    struct dr_value copy = *value;
    copy.data = m->text.data;
    rows_typed_read(m->rule, m->rule->reading, &copy, &scratch, &typed);
    if (scratch.text.len > 0) {
        struct rows_span *span = typed.class == ROWS_BYTES ? &typed.bytes : &typed.decimal.whole;
        span->data = dr_arena_memdup(m->arena, span->data, span->len);
    }
    add(m, typed);
    rows_room_fini(&scratch);
}

enum dr_code rows_literal_make(const struct rows_rule *rule, const struct dr_value *value,
                               bool is_exact, struct dr_arena *a, struct rows_literal *out,
                               struct dr_err *err)
{
    char room[ROWS_DIGITS_BYTES];
    struct maker m = {.rule = rule,
                      .arena = a,
                      .literal = out,
                      .is_number = value->type == DR_V_INT || value->type == DR_V_REAL};
    *out = (struct rows_literal){.reading = rule->reading};
    if (!m.is_number && value->type != DR_V_TEXT && value->type != DR_V_BLOB) {
        return refuse(rule, value, "a number, a text or bytes", err);
    }
    const struct rows_span text = value->type == DR_V_INT ? rows_print_integer(value->i, room)
                                  : value->type == DR_V_REAL
                                      ? rows_print_real(value->r, room)
                                      : (struct rows_span){value->data, value->len};
    char *copy = allocate(&m, text.len);
    memcpy(copy, text.data, text.len);
    copy[text.len] = '\0';
    m.text = (struct rows_span){copy, text.len};
    if (is_exact && !m.is_number) {
        add_exact(&m, value);
        return DR_OK;
    }
    const char *wanted = add_meanings(&m);
    return wanted == nullptr ? DR_OK : refuse(rule, value, wanted, err);
}
