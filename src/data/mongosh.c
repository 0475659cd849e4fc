/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the part of JavaScript in which filters are written: literals, arithmetic, and the calls
 * of mongosh_types.c. A function that fails sets the parser's error and returns NULL. */
#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <unistr.h>

#include "base/instant.h"
#include "base/str.h"
#include "base/words.h"
#include "data/mongosh_private.h"

constexpr int DEPTH_MAX = DR_JSON_DEPTH_MAX - 4; /* leaves room for the job and for typed values */
constexpr size_t WORD_BYTES = 64;

struct parser {
    const char *at; /* after an error, its place */
    dr_wall_ms now;
    unsigned depth;
    struct dr_err *err;
};

static json_t *parse_sum(struct parser *p);

static json_t *fail(struct parser *p, const char *text)
{
    dr_fail(p->err, DR_INPUT, "%s", text);
    return nullptr;
}

static json_t *made(struct parser *p, json_t *value)
{
    if (value == nullptr) {
        (void)dr_fail_text(p->err);
    }
    return value;
}

/* Skips blanks and comments, and returns the next character. */
static char peek(struct parser *p)
{
    for (;;) {
        p->at += strspn(p->at, " \t\r\n");
        const char *end = dr_starts_with(p->at, "/*") ? strstr(p->at + 2, "*/") : nullptr;
        if (end != nullptr) {
            p->at = end + 2;
        } else if (dr_starts_with(p->at, "//")) {
            p->at += strcspn(p->at, "\r\n");
        } else {
            return *p->at;
        }
    }
}

static bool take(struct parser *p, char c)
{
    const bool is_next = peek(p) == c;
    p->at += is_next;
    return is_next;
}

static size_t word_length(const char *at)
{
    size_t n = 0;
    while (isalnum((unsigned char)at[n]) || at[n] == '_' || at[n] == '$' || at[n] == '.' ||
           (unsigned char)at[n] >= 0x80) {
        n++;
    }
    return n;
}

static bool take_word(struct parser *p, const char *word)
{
    (void)peek(p);
    const size_t length = strlen(word);
    const bool is_next = word_length(p->at) == length && strncmp(p->at, word, length) == 0;
    p->at += is_next ? length : 0;
    return is_next;
}

/* ---- literals ---- */

/* 0 if the digits are missing. */
static uint32_t take_hex(struct parser *p, size_t digits)
{
    char text[8] = "";
    if (strspn(p->at, "0123456789abcdefABCDEF") < digits) {
        return 0;
    }
    memcpy(text, p->at, digits);
    p->at += digits;
    return (uint32_t)strtoul(text, nullptr, 16);
}

/* JavaScript drops the backslash of an unknown escape, which widens a pattern such as '\.'. */
static bool add_escape(struct parser *p, struct dr_str *to)
{
    static const char names[] = "\"'\\/bfnrtv";
    static const char meanings[] = "\"'\\/\b\f\n\r\t\v";
    const char c = *p->at;
    const char *name = c == '\0' ? nullptr : strchr(names, c);
    if (name == nullptr && c != 'u' && c != 'x') {
        return false;
    }
    p->at++;
    uint32_t point =
        name != nullptr ? (uint32_t)meanings[name - names] : take_hex(p, c == 'u' ? 4 : 2);
    if (point >> 10 == 0xd800 >> 10 && strncmp(p->at, "\\u", 2) == 0) {
        p->at += 2;
        const uint32_t low = take_hex(p, 4);
        point = low >> 10 == 0xdc00 >> 10 ? 0x10000 + ((point & 0x3ff) << 10) + (low & 0x3ff) : 0;
    }
    uint8_t bytes[4];
    const int count = point == 0 ? 0 : u8_uctomb(bytes, point, sizeof bytes);
    dr_str_addn(to, bytes, count > 0 ? (size_t)count : 0);
    return count > 0;
}

static json_t *parse_string(struct parser *p)
{
    const char quote = *p->at++;
    DR_AUTO(str) struct dr_str text = {};
    bool is_valid = true;
    while (is_valid && *p->at != quote && *p->at != '\0' && *p->at != '\n') {
        if (*p->at++ == '\\') {
            is_valid = add_escape(p, &text);
        } else {
            dr_str_addc(&text, p->at[-1]);
        }
    }
    json_t *value = nullptr;
    if (!is_valid) {
        (void)fail(p, "this escape is not supported; write a backslash as \\\\");
    } else if (*p->at != quote) {
        (void)fail(p, "the closing quote is missing");
    } else {
        p->at++;
        value = made(p, json_string(dr_str_text(&text)));
    }
    return value;
}

static json_t *parse_regex(struct parser *p)
{
    const char *pattern = ++p->at;
    char flags[WORD_BYTES] = "";
    for (bool is_in_class = false; *p->at != '/' || is_in_class; p->at++) {
        is_in_class = *p->at == '[' || (is_in_class && *p->at != ']');
        p->at += *p->at == '\\';
        if (*p->at == '\0' || *p->at == '\n') {
            return fail(p, "the regular expression has no closing /");
        }
    }
    const size_t pattern_bytes = (size_t)(p->at++ - pattern);
    const size_t flag_count = word_length(p->at);
    memcpy(flags, p->at, flag_count < sizeof flags ? flag_count : sizeof flags - 1);
    json_t *value = mongosh_regex(pattern, pattern_bytes, flags);
    if (value == nullptr) {
        return fail(p, "a regular expression takes the flags i, m, s, u and x");
    }
    p->at += flag_count;
    return value;
}

/* Whole numbers stay exact, as in JSON. A minus sign may come first. */
static json_t *parse_number(struct parser *p)
{
    const char *digits = p->at + (*p->at == '-');
    const bool is_hex = digits[0] == '0' && tolower((unsigned char)digits[1]) == 'x';
    char *end = nullptr;
    char *integer_end = nullptr;
    if (digits[0] == '0' && isdigit((unsigned char)digits[1])) {
        return fail(p, "a number cannot begin with 0; put text in quotes");
    }
    const double real = strtod(p->at, &end);
    errno = 0;
    const long long integer = strtoll(p->at, &integer_end, is_hex ? 16 : 10);
    if (end == p->at || word_length(end) > 0) {
        return fail(p, "this is not a number; put text in quotes, and a date in ISODate(\"...\")");
    }
    if (!isfinite(real) || (integer_end == end && errno != 0)) {
        return fail(p, "the number is too large");
    }
    /* JavaScript would subtract. */
    if (end - digits == 4 && end[0] == '-' && isdigit((unsigned char)end[1])) {
        return fail(p, "write a date as ISODate(\"2024-01-31\")");
    }
    p->at = end;
    return made(p, integer_end == end ? json_integer(integer) : json_real(real));
}

/* ---- lists and objects ---- */

static bool add_element(struct parser *p, json_t *list)
{
    json_t *value = parse_sum(p);
    return value != nullptr &&
           made(p, json_array_append_new(list, value) == 0 ? list : nullptr) != nullptr;
}

static json_t *parse_key(struct parser *p)
{
    const size_t length = word_length(p->at);
    if (*p->at == '"' || *p->at == '\'') {
        return parse_string(p);
    }
    p->at += length;
    return length > 0 ? made(p, json_stringn(p->at - length, length))
                      : fail(p, "expected the name of a field");
}

static bool add_member(struct parser *p, json_t *object)
{
    DR_AUTO(json) json_t *key = parse_key(p);
    const char *name = json_string_value(key);
    json_t *value = nullptr;
    if (name != nullptr && json_object_get(object, name) != nullptr) {
        (void)fail(p, "the key appears twice, and mongosh would ignore the first; use $and");
    } else if (name != nullptr) {
        value = take(p, ':') ? parse_sum(p)
                             : fail(p, "expected a colon; use single quotes around the filter, "
                                       "so that the shell leaves $ alone");
    }
    return value != nullptr &&
           made(p, json_object_set_new(object, name, value) == 0 ? object : nullptr) != nullptr;
}

/* Reads what follows an opening bracket. */
static json_t *parse_members(struct parser *p, char closing)
{
    json_t *all = made(p, closing == '}' ? json_object() : json_array());
    bool is_ok = all != nullptr;
    while (is_ok && !take(p, closing)) {
        is_ok = closing == '}' ? add_member(p, all) : add_element(p, all);
        if (is_ok && !take(p, ',') && *p->at != closing) {
            dr_fail(p->err, DR_INPUT, "expected a comma or %c", closing);
            is_ok = false;
        }
    }
    if (!is_ok) {
        json_decref(all);
    }
    return is_ok ? all : nullptr;
}

/* ---- expressions ---- */

static json_t *parse_call(struct parser *p)
{
    char name[WORD_BYTES] = "";
    struct mongosh_call call = {.name = name, .is_new = take_word(p, "new"), .now = p->now};
    (void)peek(p);
    const char *start = p->at;
    const size_t length = word_length(start);
    if (length == 0) {
        return fail(p, "expected a value");
    }
    memcpy(name, start, length < sizeof name ? length : sizeof name - 1);
    p->at += length;
    const bool has_arguments = take(p, '(');
    if (!has_arguments && !call.is_new && strcmp(name, "MinKey") != 0 &&
        strcmp(name, "MaxKey") != 0) {
        p->at = start;
        return fail(p, "a filter has no variables; put text in quotes");
    }
    DR_AUTO(json) json_t *arguments = has_arguments ? parse_members(p, ')') : made(p, json_array());
    json_t *value = nullptr;
    call.arguments = arguments;
    if (arguments != nullptr && mongosh_evaluate(&call, &value, p->err) != DR_OK) {
        p->at = start;
    }
    return value;
}

static json_t *parse_word(struct parser *p)
{
    static const char *const doubles[] = {"Infinity", "NaN"};
    for (size_t i = 0; i < sizeof doubles / sizeof doubles[0]; i++) {
        if (take_word(p, doubles[i])) {
            return made(p, json_pack("{s:s}", "$numberDouble", doubles[i]));
        }
    }
    return take_word(p, "true")    ? json_true()
           : take_word(p, "false") ? json_false()
           : take_word(p, "null")  ? json_null()
                                   : parse_call(p);
}

static json_t *parse_operand(struct parser *p)
{
    if (take(p, '{') || take(p, '[')) {
        return parse_members(p, p->at[-1] == '{' ? '}' : ']');
    }
    if (take(p, '(')) {
        json_t *value = parse_sum(p);
        if (value == nullptr || take(p, ')')) {
            return value;
        }
        json_decref(value);
        return fail(p, "expected )");
    }
    if (dr_starts_with(p->at, "-Infinity")) {
        p->at += strlen("-Infinity");
        return made(p, json_pack("{s:s}", "$numberDouble", "-Infinity"));
    }
    p->at += p->at[0] == '+' && isdigit((unsigned char)p->at[1]);
    const char c = *p->at;
    return c == '"' || c == '\''                               ? parse_string(p)
           : c == '/'                                          ? parse_regex(p)
           : isdigit((unsigned char)c) || c == '-' || c == '.' ? parse_number(p)
                                                               : parse_word(p);
}

/* Replaces a date by its milliseconds. */
static json_t *as_number(struct parser *p, json_t *value)
{
    dr_wall_ms at = 0;
    if (!mongosh_read_date(value, &at)) {
        return value;
    }
    json_decref(value);
    return made(p, json_integer(at));
}

static json_t *parse_factor(struct parser *p)
{
    dr_wall_ms at = 0;
    json_t *value = parse_operand(p);
    if (!mongosh_read_date(value, &at) || !take_word(p, ".getTime")) {
        return value;
    }
    json_decref(value);
    return take(p, '(') && take(p, ')') ? made(p, json_integer(at)) : fail(p, "expected ()");
}

/* Takes both operands over. Counts in doubles, as JavaScript does, as long as they are exact. */
static json_t *calculate(struct parser *p, json_t *left, char sign, json_t *right)
{
    if (sign != '+') {
        left = as_number(p, left);
        right = as_number(p, right);
    }
    const bool has_both = left != nullptr && right != nullptr;
    const bool are_numbers = json_is_number(left) && json_is_number(right);
    const double a = json_number_value(left);
    const double b = json_number_value(right);
    json_decref(left);
    json_decref(right);
    if (!are_numbers || (sign == '/' && b == 0)) {
        return has_both ? fail(p, "this cannot be calculated; arithmetic takes numbers") : nullptr;
    }
    const double result = sign == '+' ? a + b : sign == '-' ? a - b : sign == '*' ? a * b : a / b;
    if (fabs(a) >= 0x1p53 || fabs(b) >= 0x1p53 || fabs(result) >= 0x1p53) {
        return fail(p, "the numbers are too large to calculate exactly");
    }
    const json_int_t whole = (json_int_t)result;
    return made(p, (double)whole == result ? json_integer(whole) : json_real(result));
}

static json_t *parse_chain(struct parser *p, const char signs[2], json_t *(*parse)(struct parser *))
{
    json_t *value = parse(p);
    while (value != nullptr && (take(p, signs[0]) || take(p, signs[1]))) {
        const char sign = p->at[-1];
        value = calculate(p, value, sign, parse(p));
    }
    return value;
}

static json_t *parse_product(struct parser *p)
{
    return parse_chain(p, "*/", parse_factor);
}

static json_t *parse_sum(struct parser *p)
{
    if (p->depth == DEPTH_MAX) {
        dr_fail(p->err, DR_INPUT, "the filter is nested more than %d levels deep", DEPTH_MAX);
        return nullptr;
    }
    p->depth++;
    json_t *value = parse_chain(p, "+-", parse_product);
    p->depth--;
    return value;
}

/* ---- the whole ---- */

static json_t *parse_text(const char *name, const char *text, dr_wall_ms now, struct dr_err *err)
{
    struct parser p = {.at = text, .now = now, .err = err};
    json_t *value = parse_sum(&p);
    if (value != nullptr && peek(&p) != '\0') {
        json_decref(value);
        value = fail(&p, "expected the end of the filter");
    }
    if (value == nullptr) {
        unsigned line = 1;
        unsigned column = 1;
        for (const char *at = text; at < p.at; at++) {
            line += *at == '\n';
            column = *at == '\n' ? 1 : column + ((*at & 0xc0) != 0x80);
        }
        dr_wrap(err, "%s:%u:%u", name, line, column);
    }
    return value;
}

/* Rewrites dates as libbson reads them. An impossible one is left for the plan to refuse, because
 * stored jobs are read here too. */
static bool settle_dates(json_t *j)
{
    const char *text = json_string_value(mongosh_unwrap(j, "$date"));
    dr_wall_ms at = 0;
    char plain[32];
    if (text != nullptr && dr_parse_instant(text, &at)) {
        const size_t seconds = strlen("2024-01-31T10:00:00");
        const bool is_plain = at >= 0 &&
                              strncmp(text, dr_wall_text(at, plain, sizeof plain), seconds) == 0 &&
                              strcmp(text + seconds, "Z") == 0;
        return is_plain || json_object_update_new(j, mongosh_date(at)) == 0;
    }
    bool is_ok = true;
    for (size_t i = 0; is_ok && i < json_array_size(j); i++) {
        is_ok = settle_dates(json_array_get(j, i));
    }
    for (void *it = json_object_iter(j); is_ok && it != nullptr;
         it = json_object_iter_next(j, it)) {
        is_ok = settle_dates(json_object_iter_value(it));
    }
    return is_ok;
}

enum dr_code dr_mongosh_read(const char *name, const json_t *filter, dr_wall_ms now, json_t **out,
                             struct dr_err *err)
{
    const char *text = json_string_value(filter);
    DR_AUTO(json)
    json_t *query = text != nullptr ? parse_text(name, text, now, err) : json_deep_copy(filter);
    *out = nullptr;
    if (query == nullptr) {
        return text != nullptr ? err->code : dr_fail_text(err);
    }
    enum dr_code rc = DR_OK;
    if (!json_is_object(query)) {
        rc = dr_fail(err, DR_INPUT, "%s: expected an object, such as {status: \"closed\"}", name);
    } else if (!settle_dates(query)) {
        rc = dr_fail_text(err);
    }
    *out = rc == DR_OK ? json_incref(query) : nullptr;
    return rc;
}
