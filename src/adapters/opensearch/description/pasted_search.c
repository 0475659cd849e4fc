/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether the text of a search bar is KQL or Lucene's syntax. Pure.
 *
 * Many texts are valid in both, and some of those select different documents. A text is KQL if it
 * has something that makes no sense in Lucene's syntax. Any other text goes to the server as a
 * query_string. Each reader refuses what the other language would read differently. */
#include <strings.h>

#include "adapters/opensearch/description/pasted_private.h"

constexpr int SEARCH_BYTES_MAX = 64 * 1024;
constexpr size_t QUOTED_BYTES_MAX = 40;

struct signs {
    bool has_kql_operator;    /* and, or, not, or FIELD > VALUE */
    bool has_lucene_operator; /* AND, OR, NOT, && or ||; KQL has the first three too */
    bool has_lucene_range;
    bool has_brace;
    bool has_spaced_colon; /* as the search bar completes KQL */
};

const char *pasted_skip_until(const char *at, const char *ends)
{
    for (; *at != '\0'; at++) {
        if (strchr(ends, *at) != nullptr) {
            return at + 1;
        }
        if (*at == '\\' && at[1] != '\0') {
            at++;
        }
    }
    return nullptr;
}

const char *pasted_skip_phrase(const char *quote)
{
    return pasted_skip_until(quote + 1, "\"");
}

static bool is_continuation_byte(char c)
{
    return ((unsigned char)c & 0xc0) == 0x80;
}

enum dr_code pasted_fail_at(const char *at, const char *problem, struct dr_err *err)
{
    if (*at == '\0') {
        return dr_fail(err, DR_INPUT, "at the end: %s", problem);
    }
    size_t bytes = 0;
    while (bytes < QUOTED_BYTES_MAX && (unsigned char)at[bytes] >= ' ') {
        bytes++;
    }
    while (bytes > 0 && is_continuation_byte(at[bytes])) {
        bytes--;
    }
    return dr_fail(err, DR_INPUT, "at `%.*s`: %s", (int)bytes, at, problem);
}

/* Quotes and spaces from a word processor or a chat, which would become part of a value. */
static bool is_lookalike(const char *at)
{
    static const char *const starts[] = {"\xe2\x80", /* U+2000 to U+203F, General Punctuation */
                                         "\u00a0",   "\u00ab", "\u00bb", "\u2060",
                                         "\u3000",   "\ufeff", "`"};
    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++) {
        if (dr_starts_with(at, starts[i])) {
            return true;
        }
    }
    return (unsigned char)*at < ' ';
}

/* Moves *cursor past a word, a phrase or a sign. */
static enum dr_code skip_token(const char **cursor, struct dr_err *err)
{
    static const char ends[] = PASTED_BLANKS "():<>{}\"";
    const char *start = *cursor;
    const char *at = start;
    if (*start == '"') {
        *cursor = pasted_skip_phrase(start);
        return *cursor != nullptr ? DR_OK : pasted_fail_at(start, "the quote is not closed", err);
    }
    for (; strchr(ends, *at) == nullptr; at++) {
        if (*start == '\'' || is_lookalike(at)) {
            return pasted_fail_at(
                start, "retype this with plain spaces, and values in plain double quotes", err);
        }
        if (*at == '\\' && at[1] != '\0') {
            at++;
        }
    }
    *cursor = at > start ? at : start + 1;
    return DR_OK;
}

static bool is_kql_operator(const char *word)
{
    return strcasecmp(word, "and") == 0 || strcasecmp(word, "or") == 0 ||
           strcasecmp(word, "not") == 0;
}

/* Adds to `signs` what a token shows. `after` is the rest of the text. */
static void note_token(const char *token, const char *after, struct signs *signs)
{
    const char *next = pasted_skip_blanks(after);
    const bool may_be_field = strchr(":(", token[0]) == nullptr && !dr_is_listed(token, "+ - !");
    if (dr_is_listed(token, "AND OR NOT && ||")) {
        signs->has_lucene_operator = true;
    } else if (is_kql_operator(token) || (may_be_field && (*next == '<' || *next == '>'))) {
        signs->has_kql_operator = true;
    }
    signs->has_lucene_range |= strcmp(token, "TO") == 0;
    signs->has_brace |= token[0] == '{';
    signs->has_spaced_colon |= *next == ':' && next > after;
}

static enum dr_code find_signs(const char *text, struct signs *out, struct dr_err *err)
{
    for (const char *at = pasted_skip_blanks(text); *at != '\0'; at = pasted_skip_blanks(at)) {
        const char *start = at;
        DR_TRY(skip_token(&at, err));
        DR_AUTO(free) char *token = dr_strndup(start, (size_t)(at - start));
        note_token(token, at, out);
    }
    return DR_OK;
}

static bool is_kql(const struct signs *signs)
{
    if (signs->has_kql_operator) {
        return true;
    }
    if (signs->has_lucene_range) {
        return false;
    }
    return signs->has_brace || (signs->has_spaced_colon && !signs->has_lucene_operator);
}

enum dr_code pasted_read_search(const char *text, bool is_lucene, json_t **out, struct dr_err *err)
{
    struct signs signs = {};
    if (strlen(text) > SEARCH_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "the text is longer than %d bytes; use a terms query",
                       SEARCH_BYTES_MAX);
    }
    if (strcmp(text, "*:*") == 0) {
        *out = dr_json_form("{'match_all': {}}");
        return DR_OK;
    }
    DR_TRY(find_signs(text, &signs, err));
    const bool uses_kql = !is_lucene && is_kql(&signs);
    enum dr_code rc;
    if (uses_kql) {
        rc = pasted_read_kql(text, out, err);
    } else {
        rc = pasted_read_lucene(text, !is_lucene, out, err);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "read as %s", uses_kql ? "KQL" : "Lucene's query string");
    }
    return rc;
}

bool dr_opensearch_is_explicit(const char *text)
{
    DR_AUTO(json) json_t *query = nullptr;
    return pasted_read_search(text, true, &query, &(struct dr_err){}) == DR_OK;
}

json_t *dr_opensearch_translate(const char *text)
{
    static const char *const only_lucene[] = {"_exists_", " -", "(-", ":-"};
    json_t *query = nullptr;
    bool is_common = text[0] != '-' && strpbrk(text, "[]{}~^/?*!+&|<>=\\\t\n") == nullptr;
    for (size_t i = 0; i < sizeof only_lucene / sizeof only_lucene[0]; i++) {
        is_common = is_common && strstr(text, only_lucene[i]) == nullptr;
    }
    if (!is_common || !dr_opensearch_is_explicit(text) ||
        pasted_read_kql(text, &query, &(struct dr_err){}) != DR_OK) {
        return nullptr;
    }
    return query;
}
