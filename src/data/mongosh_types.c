/* SPDX-License-Identifier: Apache-2.0 */
/* The functions with which mongosh writes typed values, such as ISODate() and ObjectId(). */
#include <ctype.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/instant.h"
#include "base/str.h"
#include "data/mongosh_private.h"

constexpr int DECIMAL_DIGITS_MAX = 34;
constexpr int DECIMAL_EXPONENT_MAX = 6000;
constexpr int DATE_PARTS = 7;
constexpr int YEAR_MAX = 9999;

static const char hex_digits[] = "0123456789abcdefABCDEF";
static const dr_wall_ms end_of_year_9999 = 253402300800000;

const json_t *mongosh_unwrap(const json_t *j, const char *key)
{
    return json_object_size(j) == 1 ? json_object_get(j, key) : nullptr;
}

static const json_t *sole_argument(const struct mongosh_call *c)
{
    return json_array_size(c->arguments) == 1 ? json_array_get(c->arguments, 0) : nullptr;
}

/* A whole number, which may be in quotes or a NumberLong. */
static bool read_integer(const json_t *j, int64_t min, int64_t max, int64_t *out)
{
    const json_t *wrapped = mongosh_unwrap(j, "$numberLong");
    const char *text = json_string_value(wrapped != nullptr ? wrapped : j);
    const double real = json_real_value(j);
    const bool is_whole = json_is_real(j) && fabs(real) < 0x1p53 && real == (double)(int64_t)real;
    *out = is_whole ? (int64_t)real : json_integer_value(j);
    return (is_whole || json_is_integer(j) || (text != nullptr && dr_parse_i64(text, out))) &&
           *out >= min && *out <= max;
}

/* ---- dates ---- */

json_t *mongosh_date(dr_wall_ms at)
{
    char text[32];
    return at >= 0 && at < end_of_year_9999
               ? json_pack("{s:s}", "$date", dr_wall_text(at, text, sizeof text))
               : json_pack("{s:{s:o}}", "$date", "$numberLong", json_sprintf("%" PRId64, at));
}

bool mongosh_read_date(const json_t *j, dr_wall_ms *out)
{
    const json_t *value = mongosh_unwrap(j, "$date");
    return json_is_string(value) ? dr_parse_instant(json_string_value(value), out)
                                 : read_integer(value, INT64_MIN, INT64_MAX, out);
}

static json_t *make_iso_date(const struct mongosh_call *c)
{
    const json_t *given = sole_argument(c);
    const char *text = json_string_value(given);
    dr_wall_ms at = c->now;
    struct dr_date compact;
    if (json_array_size(c->arguments) == 0 || (text != nullptr && dr_parse_instant(text, &at))) {
        return mongosh_date(at);
    }
    if (text != nullptr) {
        bool is_date = strchr(text, '.') == nullptr && dr_parse_date(text, &compact);
        return is_date && !compact.is_unix ? mongosh_date(compact.seconds * 1000) : nullptr;
    }
    return read_integer(given, INT64_MIN, INT64_MAX, &at) || mongosh_read_date(given, &at)
               ? mongosh_date(at)
               : nullptr;
}

/* NULL if the local calendar has no such time. JavaScript would move on to the next month. */
static json_t *make_local_date(const struct tm *wanted, int64_t ms)
{
    struct tm t = *wanted;
    t.tm_isdst = -1;
    const time_t seconds = mktime(&t);
    return t.tm_mon == wanted->tm_mon && t.tm_mday == wanted->tm_mday &&
                   t.tm_hour == wanted->tm_hour && t.tm_min == wanted->tm_min &&
                   t.tm_sec == wanted->tm_sec
               ? mongosh_date(seconds * 1000 + ms)
               : nullptr;
}

static json_t *make_date_of_parts(const json_t *parts)
{
    static const int64_t max[DATE_PARTS] = {YEAR_MAX, 11, 31, 23, 59, 59, 999};
    int64_t n[DATE_PARTS] = {[2] = 1};
    for (size_t i = 0; i < json_array_size(parts); i++) {
        if (i == DATE_PARTS ||
            !read_integer(json_array_get(parts, i), i == 0 ? 100 : 0, max[i], &n[i])) {
            return nullptr;
        }
    }
    const struct tm t = {.tm_year = (int)n[0] - 1900,
                         .tm_mon = (int)n[1],
                         .tm_mday = (int)n[2],
                         .tm_hour = (int)n[3],
                         .tm_min = (int)n[4],
                         .tm_sec = (int)n[5]};
    return make_local_date(&t, n[6]);
}

/* Unlike ISODate(), JavaScript takes a time of day without an offset as local time. */
static json_t *make_date(const struct mongosh_call *c)
{
    const char *text = json_string_value(sole_argument(c));
    dr_wall_ms at = 0;
    struct tm parts;
    if (!c->is_new || (text != nullptr && !dr_parse_instant(text, &at))) {
        return nullptr;
    }
    if (json_array_size(c->arguments) > 1) {
        return make_date_of_parts(c->arguments);
    }
    const char *time = text == nullptr ? nullptr : strchr(text, ':');
    if (time == nullptr || time[strspn(time, "0123456789:.")] != '\0') {
        return make_iso_date(c);
    }
    const int64_t ms = (at % 1000 + 1000) % 1000;
    const time_t seconds = (at - ms) / 1000;
    return gmtime_r(&seconds, &parts) == nullptr ? nullptr : make_local_date(&parts, ms);
}

static json_t *make_now(const struct mongosh_call *c)
{
    return json_array_size(c->arguments) == 0 ? json_integer(c->now) : nullptr;
}

static json_t *make_timestamp(const struct mongosh_call *c)
{
    const json_t *both = sole_argument(c);
    const json_t *t =
        both != nullptr ? json_object_get(both, "t") : json_array_get(c->arguments, 0);
    const json_t *i =
        both != nullptr ? json_object_get(both, "i") : json_array_get(c->arguments, 1);
    int64_t seconds = 0;
    int64_t counter = 0;
    return read_integer(t, 0, UINT32_MAX, &seconds) && read_integer(i, 0, UINT32_MAX, &counter)
               ? json_pack("{s:{s:I, s:I}}", "$timestamp", "t", (json_int_t)seconds, "i",
                           (json_int_t)counter)
               : nullptr;
}

/* ---- ids ---- */

bool mongosh_is_object_id(const char *text)
{
    return text != nullptr && strspn(text, hex_digits) == MONGOSH_OID_DIGITS &&
           text[MONGOSH_OID_DIGITS] == '\0';
}

static json_t *make_object_id(const struct mongosh_call *c)
{
    const char *text = json_string_value(sole_argument(c));
    return mongosh_is_object_id(text) ? json_pack("{s:s}", "$oid", text) : nullptr;
}

static json_t *make_object_id_of_time(const struct mongosh_call *c)
{
    const json_t *given = sole_argument(c);
    const double seconds = json_number_value(given);
    return json_is_number(given) && seconds >= 0 && seconds <= UINT32_MAX
               ? json_pack("{s:o}", "$oid", json_sprintf("%08x%016d", (unsigned)seconds, 0))
               : nullptr;
}

bool mongosh_read_uuid(const char *text, char digits_out[MONGOSH_UUID_DIGITS + 1])
{
    size_t count = 0;
    for (; text != nullptr && *text != '\0'; text++) {
        if (count < MONGOSH_UUID_DIGITS && isxdigit((unsigned char)*text)) {
            digits_out[count++] = (char)tolower((unsigned char)*text);
        } else if (*text != '-') {
            return false;
        }
    }
    digits_out[count] = '\0';
    return count == MONGOSH_UUID_DIGITS;
}

static json_t *make_uuid(const struct mongosh_call *c)
{
    char d[MONGOSH_UUID_DIGITS + 1];
    return mongosh_read_uuid(json_string_value(sole_argument(c)), d)
               ? json_pack("{s:o}", "$uuid",
                           json_sprintf("%.8s-%.4s-%.4s-%.4s-%s", d, d + 8, d + 12, d + 16, d + 20))
               : nullptr;
}

static json_t *binary_of(const json_t *subtype, const json_t *base64)
{
    int64_t n = 0;
    return json_is_string(base64) && (subtype == nullptr || read_integer(subtype, 0, UINT8_MAX, &n))
               ? json_pack("{s:{s:s, s:o}}", "$binary", "base64", json_string_value(base64),
                           "subType", json_sprintf("%02x", (unsigned)n))
               : nullptr;
}

static json_t *make_bin_data(const struct mongosh_call *c)
{
    return binary_of(json_array_get(c->arguments, 0), json_array_get(c->arguments, 1));
}

static json_t *make_binary(const struct mongosh_call *c)
{
    return binary_of(json_array_get(c->arguments, 1), json_array_get(c->arguments, 0));
}

/* ---- numbers ---- */

static json_t *wrap_integer(const struct mongosh_call *c, const char *key, int64_t max)
{
    int64_t n = 0;
    return read_integer(sole_argument(c), -max - 1, max, &n)
               ? json_pack("{s:o}", key, json_sprintf("%" PRId64, n))
               : nullptr;
}

static json_t *make_long(const struct mongosh_call *c)
{
    return wrap_integer(c, "$numberLong", INT64_MAX);
}

static json_t *make_int(const struct mongosh_call *c)
{
    return wrap_integer(c, "$numberInt", INT32_MAX);
}

static json_t *make_double(const struct mongosh_call *c)
{
    const json_t *given = sole_argument(c);
    return json_is_number(given) ? json_real(json_number_value(given)) : nullptr;
}

/* libbson would turn anything else into NaN. */
static bool is_decimal(const char *text)
{
    const char *at = text + (*text == '-' || *text == '+');
    const size_t whole = strspn(at, "0123456789");
    const size_t fraction = at[whole] == '.' ? strspn(at + whole + 1, "0123456789") : 0;
    const char *rest = at + whole + (at[whole] == '.') + fraction;
    const size_t zero = at[0] == '0' ? 1 : 0;
    int64_t exponent = 0;
    if (strcmp(at, "Infinity") == 0 || strcmp(text, "NaN") == 0) {
        return true;
    }
    return whole + fraction > 0 && whole + fraction - zero <= DECIMAL_DIGITS_MAX &&
           (*rest == '\0' || (tolower((unsigned char)*rest) == 'e' &&
                              dr_parse_i64(rest + 1 + (rest[1] == '+'), &exponent) &&
                              exponent > -DECIMAL_EXPONENT_MAX && exponent < DECIMAL_EXPONENT_MAX));
}

static json_t *make_decimal(const struct mongosh_call *c)
{
    const json_t *given = sole_argument(c);
    const char *text = json_string_value(given);
    char digits[32];
    if (json_is_integer(given)) {
        (void)snprintf(digits, sizeof digits, "%" PRId64, (int64_t)json_integer_value(given));
        text = digits;
    } else if (json_is_real(given)) {
        (void)snprintf(digits, sizeof digits, "%.15g", json_real_value(given));
        text = strtod(digits, nullptr) == json_real_value(given) ? digits : nullptr;
    }
    return text != nullptr && is_decimal(text) ? json_pack("{s:s}", "$numberDecimal", text)
                                               : nullptr;
}

/* ---- the rest ---- */

json_t *mongosh_regex(const char *pattern, size_t pattern_bytes, const char *flags)
{
    static const char known[] = "imsux";
    char sorted[sizeof known];
    size_t count = 0;
    for (const char *flag = known; *flag != '\0'; flag++) {
        if (strchr(flags, *flag) != nullptr) {
            sorted[count++] = *flag;
        }
    }
    return count == strlen(flags) ? json_pack("{s:{s:s%, s:s%}}", "$regularExpression", "pattern",
                                              pattern, pattern_bytes, "options", sorted, count)
                                  : nullptr;
}

static json_t *make_regex(const struct mongosh_call *c)
{
    const char *pattern = json_string_value(json_array_get(c->arguments, 0));
    const char *flags =
        sole_argument(c) != nullptr ? "" : json_string_value(json_array_get(c->arguments, 1));
    return pattern == nullptr || flags == nullptr ? nullptr
                                                  : mongosh_regex(pattern, strlen(pattern), flags);
}

static json_t *make_end_key(const struct mongosh_call *c)
{
    return json_pack("{s:i}", strcmp(c->name, "MinKey") == 0 ? "$minKey" : "$maxKey", 1);
}

static const struct {
    const char *name, *other_name;
    json_t *(*make)(const struct mongosh_call *c); /* NULL if the arguments do not fit */
    size_t arguments_max;
    const char *takes;
} functions[] = {
    {"ISODate", "", make_iso_date, 1,
     "a date that exists, such as \"2024-01-31\" or \"2024-01-31T10:00:00+01:00\""},
    {"Date", "", make_date, DATE_PARTS,
     "the word new and a date that exists, as in new Date(\"2024-01-31T10:00:00Z\")"},
    {"Date.now", "", make_now, 0, "no argument"},
    {"Timestamp", "", make_timestamp, 2, "seconds and a counter"},
    {"ObjectId", "ObjectId.createFromHexString", make_object_id, 1, "24 hex digits in quotes"},
    {"ObjectId.createFromTime", "", make_object_id_of_time, 1, "seconds since 1970"},
    {"UUID", "", make_uuid, 1, "32 hex digits in quotes, with or without dashes"},
    {"BinData", "", make_bin_data, 2, "a subtype and base64 text"},
    {"Binary.createFromBase64", "", make_binary, 2, "base64 text and a subtype"},
    {"NumberLong", "Long", make_long, 1, "a whole number of 64 bits"},
    {"NumberInt", "Int32", make_int, 1, "a whole number of 32 bits"},
    {"NumberDecimal", "Decimal128", make_decimal, 1, "a number of up to 34 digits in quotes"},
    {"Double", "", make_double, 1, "a number"},
    {"RegExp", "BSONRegExp", make_regex, 2, "a pattern in quotes, and flags out of \"imsux\""},
    {"MinKey", "MaxKey", make_end_key, 0, "no argument"},
};

enum dr_code mongosh_evaluate(const struct mongosh_call *call, json_t **out, struct dr_err *err)
{
    for (size_t i = 0; i < sizeof functions / sizeof functions[0]; i++) {
        if (strcmp(call->name, functions[i].name) == 0 ||
            strcmp(call->name, functions[i].other_name) == 0) {
            bool is_too_many = json_array_size(call->arguments) > functions[i].arguments_max;
            *out = is_too_many ? nullptr : functions[i].make(call);
            return *out != nullptr
                       ? DR_OK
                       : dr_fail(err, DR_INPUT, "%s() takes %s", call->name, functions[i].takes);
        }
    }
    return dr_fail(err, DR_INPUT,
                   "%.40s is not known here; put text in quotes, or use ISODate(), new Date(), "
                   "ObjectId(), UUID(), NumberLong(), NumberInt() or NumberDecimal()",
                   call->name);
}
