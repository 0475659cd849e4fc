/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and hides the literals of conditions; see literals.h.
 *
 * A literal may also be one of drover's own words or numbers, such as 'done' or 1. So in a sentence
 * it is hidden only where it stands as a value: in quotes, after a comparison, or in a list. One
 * that looks like an identifier is hidden wherever it stands. */
#include "data/literals.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_build.h"
#include "base/str.h"
#include "base/words.h"

constexpr size_t BARE_BYTES_MAX = 320;
constexpr size_t IDENTIFIER_BYTES_MIN = 5;

#define KEYS_OF_SQL "where set assignments sql own held"
#define KEYS_OF_VALUES "filter query match prefixes keys tenant elements"
#define KEYS_OF_NAMES "column row key field $options $type" /* among those values */
#define KEYS_OF_PLACES "store url name policy table target collection database"

static thread_local struct {
    unsigned sources;
    json_t *set;
} recorded;

enum place {
    IN_OTHER,
    IN_PHRASE, /* a text that may begin with a value */
    IN_SQL,
    IN_VALUES,
    IN_NAME,
};

static enum place place_of(const char *key, const json_t *value, enum place outer)
{
    if (outer == IN_VALUES) {
        return dr_is_listed(key, KEYS_OF_NAMES) ? IN_NAME : IN_VALUES;
    }
    if (outer == IN_SQL || dr_is_listed(key, KEYS_OF_SQL)) {
        return IN_SQL;
    }
    if (dr_is_listed(key, KEYS_OF_VALUES) && !json_is_number(value)) { /* that is a count */
        return IN_VALUES;
    }
    if (dr_is_listed(key, KEYS_OF_PLACES)) {
        return IN_NAME;
    }
    return dr_is_listed(key, "text selection") ? IN_PHRASE : IN_OTHER;
}

/* ---- reading a text ---- */

static bool is_letter(char c)
{
    return isalnum((unsigned char)c) || c == '_' || (unsigned char)c >= 0x80;
}

/* What a backslash before a quote means depends on the database and its settings. */
enum reading {
    AS_STANDARD,
    WITH_ESCAPES,
    TO_THE_END, /* of the text, if those two differ */
};

/* The length of the quoted text that begins at `at`, or 0. Its content replaces `plain`. */
static size_t read_quoted(const char *at, enum reading reading, struct dr_str *plain)
{
    const char quote = *at;
    dr_str_clear(plain);
    for (size_t i = 1; at[i] != '\0'; i++) {
        if (reading == TO_THE_END && at[i] == '\\' && at[i + 1] == quote) {
            return strlen(at);
        }
        const bool is_doubled = at[i] == quote && at[i + 1] == quote;
        const bool is_escaped =
            reading == WITH_ESCAPES && at[i] == '\\' && (at[i + 1] == '\\' || at[i + 1] == quote);
        if (at[i] == quote && !is_doubled) {
            return i + 1;
        }
        i += is_doubled || is_escaped;
        dr_str_addc(plain, at[i]);
    }
    return 0;
}

/* The length of the comment or the text in dollar quotes that begins at `at`, or 0. */
static size_t measure_remark(const char *at)
{
    if (dr_starts_with(at, "--") || dr_starts_with(at, "# ")) {
        return strcspn(at, "\r\n");
    }
    size_t opening = dr_starts_with(at, "/*") ? 2 : 0;
    while (*at == '$' && is_letter(at[opening + 1])) {
        opening++;
    }
    if (*at == '$') {
        opening = at[opening + 1] == '$' ? opening + 2 : 0;
    }
    const char *end =
        opening == 0 ? nullptr
                     : memmem(at + opening, strlen(at + opening), *at == '$' ? at : "*/", opening);
    return end != nullptr ? (size_t)(end - at) + opening : 0;
}

/* Whether the last bracket of the text is that of an IN. */
static bool is_in_list(const char *text, size_t bytes)
{
    const char *end = memrchr(text, '(', bytes);
    while (end != nullptr && end > text && end[-1] == ' ') {
        end--;
    }
    return end != nullptr && end - text > 2 && strncasecmp(end - 2, "in", 2) == 0 &&
           !is_letter(end[-3]);
}

/* MySQL and SQLite take double quotes for a string too, where no name would stand. */
static bool is_string(const char *sql, const char *at, size_t bytes)
{
    const char *before = at;
    while (before > sql && before[-1] == ' ') {
        before--;
    }
    const char next = at[bytes + strspn(at + bytes, " ")];
    if (*at != '"' || before == sql) {
        return *at == '\'';
    }
    const bool is_listed = strchr("(,", before[-1]) != nullptr && (next == ',' || next == ')') &&
                           is_in_list(sql, (size_t)(at - sql));
    const bool is_pattern = before - sql >= 4 && strncasecmp(before - 4, "like", 4) == 0;
    return strchr("=<>", before[-1]) != nullptr || is_listed || is_pattern;
}

/* The length of the piece of SQL that begins at `at`. If it is a literal, or a comment, which may
 * name a person too, it sets *is_literal_out and its content replaces `plain`. */
static size_t read_piece(const char *sql, const char *at, enum reading reading,
                         struct dr_str *plain, bool *is_literal_out)
{
    if (strchr("'\"`", *at) != nullptr) {
        const size_t bytes = read_quoted(at, reading, plain);
        *is_literal_out = is_string(sql, at, bytes);
        return bytes > 0 ? bytes : strlen(at);
    }
    size_t bytes = measure_remark(at);
    *is_literal_out = bytes > 0 || isdigit((unsigned char)*at);
    if (bytes == 0) {
        while (is_letter(at[bytes]) || (*is_literal_out && at[bytes] == '.')) {
            bytes++;
        }
    }
    dr_str_clear(plain);
    dr_str_addn(plain, at, bytes);
    return bytes > 0 ? bytes : 1;
}

/* Appends the text with its literals hidden, and adds those to `set`, which may be NULL. */
static void split_sql(const char *sql, enum reading reading, json_t *set, struct dr_str *out)
{
    DR_AUTO(str) struct dr_str plain = {};
    for (const char *at = sql; *at != '\0';) {
        bool is_literal = false;
        const size_t bytes = read_piece(sql, at, reading, &plain, &is_literal);
        if (is_literal) {
            (void)json_object_set_new_nocheck(set, dr_str_text(&plain), json_true());
        }
        dr_str_addn(out, is_literal ? DR_HIDDEN : at, is_literal ? strlen(DR_HIDDEN) : bytes);
        at += bytes;
    }
}

char *dr_literals_hide_sql(const char *sql)
{
    DR_AUTO(str) struct dr_str hidden = {};
    split_sql(sql, TO_THE_END, nullptr, &hidden);
    return dr_strdup(dr_str_text(&hidden));
}

/* ---- collecting ---- */

/* The text of a string or a number, for dr_free; otherwise NULL. */
static char *leaf_text(const json_t *value)
{
    if (json_is_string(value)) {
        return dr_strdup(json_string_value(value));
    }
    if (json_is_integer(value)) {
        return dr_asprintf("%" JSON_INTEGER_FORMAT, json_integer_value(value));
    }
    return json_is_real(value) ? dr_asprintf("%.15g", json_real_value(value)) : nullptr;
}

/* NULL unless the text is an object or a list, as a step's command or a pasted query is. */
static json_t *parse_nested(const char *text)
{
    return text[0] == '{' || text[0] == '[' ? json_loads(text, 0, nullptr) : nullptr;
}

// NOLINTNEXTLINE(misc-no-recursion)
static void collect(const json_t *value, enum place place, json_t *set)
{
    DR_JSON_EACH (item, value) {
        collect(item, place, set);
    }
    DR_JSON_MEMBERS (key, member, value) {
        collect(member, place_of(key, member, place), set);
    }
    DR_AUTO(free) char *text = place == IN_SQL || place == IN_VALUES ? leaf_text(value) : nullptr;
    if (text == nullptr) {
        return;
    }
    DR_AUTO(str) struct dr_str unused = {};
    if (json_is_string(value) && (place == IN_SQL || strpbrk(text, "{'\"") != nullptr)) {
        split_sql(text, AS_STANDARD, set, &unused);
        split_sql(strchr(text, '\\') != nullptr ? text : "", WITH_ESCAPES, set, &unused);
    }
    DR_AUTO(json) json_t *nested = parse_nested(text);
    if (nested != nullptr) {
        collect(nested, IN_VALUES, set);
    } else if (place == IN_VALUES) {
        (void)json_object_set_new_nocheck(set, text, json_true());
    }
}

void dr_literals_collect(const json_t *job, json_t *set)
{
    collect(job, IN_OTHER, set);
}

bool dr_literals_are_missing(const json_t *job)
{
    bool is_missing = false;
    DR_JSON_MEMBERS (key, member, job) {
        const enum place place = place_of(key, member, IN_OTHER);
        char *text =
            place == IN_SQL || place == IN_VALUES ? json_dumps(member, JSON_ENCODE_ANY) : nullptr;
        is_missing |= text != nullptr && strstr(text, DR_HIDDEN) != nullptr;
        free(text);
    }
    return is_missing;
}

/* ---- hiding ---- */

/* Such as an address or a long number, which drover would not write by itself. It writes dates. */
static bool is_identifier(const char *word, size_t bytes)
{
    bool has_mark = false;
    for (size_t i = 0; i < bytes; i++) {
        has_mark |= word[i] == '@' || isdigit((unsigned char)word[i]);
    }
    const bool is_date =
        bytes >= strlen("2019-01") && strspn(word, "0123456789") == 4 && word[4] == '-';
    return has_mark && bytes >= IDENTIFIER_BYTES_MIN && !is_date;
}

/* Whether what was written so far leads up to a value. */
static bool expects_value(const struct dr_str *out, enum place place, const char *after)
{
    const char *text = dr_str_text(out);
    size_t length = out->len;
    while (length > 0 && text[length - 1] == ' ') {
        length--;
    }
    if (length == 0) {
        return place == IN_PHRASE && (*after == '\0' || *after == ',');
    }
    if (strchr("([", text[length - 1]) != nullptr) {
        return *after != '\0' && strchr(",)]", *after) != nullptr &&
               (text[length - 1] == '[' || is_in_list(text, length));
    }
    static const char *const leads[] = {"=", "<", ">", "between", DR_HIDDEN ",", DR_HIDDEN " and"};
    for (size_t i = 0; i < sizeof leads / sizeof leads[0]; i++) {
        const size_t bytes = strlen(leads[i]);
        if (length >= bytes && strncasecmp(text + length - bytes, leads[i], bytes) == 0) {
            return true;
        }
    }
    return false;
}

/* The length of the longest literal of `set` that stands at `at` without quotes, or 0. */
static size_t match_bare(const json_t *set, const char *at, enum place place,
                         const struct dr_str *out)
{
    size_t found = 0;
    for (size_t bytes = 1;
         bytes <= BARE_BYTES_MAX && at[bytes - 1] != '\0' && at[bytes - 1] != '\n'; bytes++) {
        if (!is_letter(at[bytes]) && json_object_getn(set, at, bytes) != nullptr &&
            (is_identifier(at, bytes) || measure_remark(at) > 0 ||
             expects_value(out, place, at + bytes))) {
            found = bytes;
        }
    }
    return found;
}

/* The same for one in quotes. */
static size_t match_quoted(const json_t *set, const char *at)
{
    DR_AUTO(str) struct dr_str plain = {};
    size_t found = 0;
    for (enum reading reading = AS_STANDARD; found == 0 && reading <= WITH_ESCAPES; reading++) {
        const size_t bytes = read_quoted(at, reading, &plain);
        found = json_object_get(set, dr_str_text(&plain)) != nullptr ? bytes : 0;
    }
    return found;
}

static void hide_in_sentence(const json_t *set, const char *text, enum place place,
                             struct dr_str *out)
{
    for (const char *at = text; *at != '\0';) {
        size_t bytes = 0;
        if (*at == '\'' || *at == '"') {
            bytes = match_quoted(set, at);
        } else if (*at != ' ' && (at == text || !is_letter(at[-1]))) {
            bytes = match_bare(set, at, place, out);
        }
        dr_str_addn(out, bytes > 0 ? DR_HIDDEN : at, bytes > 0 ? strlen(DR_HIDDEN) : 1);
        at += bytes > 0 ? bytes : 1;
    }
}

static json_t *hide(const json_t *set, const json_t *value, enum place place);

// NOLINTNEXTLINE(misc-no-recursion)
static char *hide_text(const json_t *set, const char *text, enum place place)
{
    DR_AUTO(json) json_t *nested = parse_nested(text);
    DR_AUTO(str) struct dr_str out = {};
    if (nested == nullptr && place == IN_SQL) {
        return dr_literals_hide_sql(text);
    }
    if (nested == nullptr) {
        hide_in_sentence(set, text, place, &out);
        return dr_strdup(dr_str_text(&out));
    }
    DR_AUTO(json) json_t *hidden = hide(set, nested, place == IN_PHRASE ? IN_VALUES : place);
    if (json_equal(hidden, nested)) {
        return dr_strdup(text);
    }
    DR_AUTO(free) char *again = dr_json_text_in_order(hidden);
    return dr_asprintf("%s%s", dr_or_empty(again), text[strlen(text) - 1] == '\n' ? "\n" : "");
}

// NOLINTNEXTLINE(misc-no-recursion)
static json_t *hide(const json_t *set, const json_t *value, enum place place)
{
    if (json_is_array(value)) {
        json_t *list = json_array();
        DR_JSON_EACH (item, value) {
            dr_json_push(&list, hide(set, item, place));
        }
        return list;
    }
    if (json_is_object(value)) {
        json_t *object = json_object();
        DR_JSON_MEMBERS (key, member, value) {
            dr_json_put(&object, key, hide(set, member, place_of(key, member, place)));
        }
        return object;
    }
    DR_AUTO(free) char *leaf = place == IN_VALUES ? leaf_text(value) : nullptr;
    if (leaf != nullptr && json_object_get(set, leaf) != nullptr) {
        return json_string(DR_HIDDEN);
    }
    if (!json_is_string(value) || place == IN_NAME) {
        return json_incref((json_t *)value);
    }
    DR_AUTO(free) char *text = hide_text(set, json_string_value(value), place);
    return json_string_nocheck(text);
}

json_t *dr_literals_hide(const json_t *set, const json_t *value)
{
    return json_object_size(set) == 0 ? json_incref((json_t *)value) : hide(set, value, IN_OTHER);
}

char *dr_literals_hide_text(const json_t *set, const char *text)
{
    return hide_text(set, text, IN_OTHER);
}

/* ---- what a thread has read ---- */

void dr_literals_record(unsigned sources)
{
    json_decref(recorded.set);
    recorded.set = sources != 0 ? json_object() : nullptr;
    recorded.sources = sources;
}

bool dr_literals_is_recording(enum dr_literals_source source)
{
    return (recorded.sources & source) != 0;
}

void dr_literals_note(enum dr_literals_source source, const char *text)
{
    if (dr_literals_is_recording(source) && text != nullptr) {
        DR_AUTO(json) json_t *job = json_loads(text, 0, nullptr);
        dr_literals_collect(job, recorded.set);
    }
}

const json_t *dr_literals_recorded(void)
{
    return recorded.set;
}
