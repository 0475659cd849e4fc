/* SPDX-License-Identifier: Apache-2.0 */
/* Translates KQL, which OpenSearch calls DQL, into the clauses that Kibana sends for it. Pure.
 *
 * Kibana also uses the fields of its data view and the browser's time zone. What depends on those
 * is refused: words without a field, wildcards in a field's name, and times without a zone. */
#include <fnmatch.h>
#include <strings.h>
#include <sys/param.h>

#include "adapters/opensearch/description/pasted_private.h"

#define SPECIALS "\\():<>\"*{}"
/* Leaves room for the job around the query, and for a policy's comparison of two queries. */
constexpr int RESULT_DEPTH_MAX = DR_JSON_DEPTH_MAX - 6;

struct parser {
    const char *at; /* never at a blank */
    struct dr_err *err;
};

struct scope {
    const char *path;  /* of the enclosing nested field, or NULL */
    const char *field; /* inside a list of values, or NULL */
    unsigned depth;
};

struct literal {
    const char *start;
    struct dr_str text;
    struct dr_str pattern; /* the same in Lucene's syntax */
    bool is_quoted, has_wildcard;
};

static void dr_auto_literal(struct literal *l)
{
    dr_str_fini(&l->text);
    dr_str_fini(&l->pattern);
}

/* ---- tokens ---- */

static bool is_keyword(const char *at, const char *keyword)
{
    const size_t bytes = strlen(keyword);
    return strncasecmp(at, keyword, bytes) == 0 && strchr(PASTED_BLANKS "(", at[bytes]) != nullptr;
}

static bool is_any_keyword(const char *at)
{
    return is_keyword(at, "and") || is_keyword(at, "or") || is_keyword(at, "not");
}

/* Both move past the token if it comes next. */
static bool take_sign(struct parser *p, const char *sign)
{
    if (!dr_starts_with(p->at, sign)) {
        return false;
    }
    p->at = pasted_skip_blanks(p->at + strlen(sign));
    return true;
}

static bool take_keyword(struct parser *p, const char *keyword)
{
    if (!is_keyword(p->at, keyword)) {
        return false;
    }
    p->at = pasted_skip_blanks(p->at + strlen(keyword));
    return true;
}

static void add_character(struct literal *l, char c)
{
    if (strchr(PASTED_BLANKS "\r+-=&|><!(){}[]^\"~*?:\\/", c) != nullptr) {
        dr_str_addc(&l->pattern, '\\');
    }
    dr_str_addc(&l->pattern, c);
    dr_str_addc(&l->text, c);
}

/* Adds what the backslash at p->at stands for to `l`, and moves past the escape. */
static enum dr_code read_escape(struct parser *p, struct literal *l)
{
    static const char letters[] = "trn", blanks[] = "\t\r\n";
    const char next = p->at[1];
    const char *letter = next != '\0' ? strchr(letters, next) : nullptr;
    if (letter != nullptr) {
        add_character(l, blanks[letter - letters]);
    } else if (next != '\0' && strchr(l->is_quoted ? "\\\"" : SPECIALS, next) != nullptr) {
        add_character(l, next);
    } else {
        return pasted_fail_at(p->at, "put the value in double quotes, and double this backslash",
                              p->err);
    }
    p->at += 2;
    return DR_OK;
}

/* Fills `l` from a phrase or a word, and moves past it. */
static enum dr_code read_literal(struct parser *p, struct literal *l)
{
    l->start = p->at;
    l->is_quoted = *p->at == '"';
    const char *ends = l->is_quoted ? "\"" : PASTED_BLANKS "():<>\"{}";
    p->at += l->is_quoted;
    while (strchr(ends, *p->at) == nullptr) {
        if (*p->at == '\\') {
            DR_TRY(read_escape(p, l));
        } else if (*p->at == '*' && !l->is_quoted) {
            l->has_wildcard = true;
            dr_str_addc(&l->pattern, *p->at);
            dr_str_addc(&l->text, *p->at++);
        } else {
            add_character(l, *p->at++);
        }
    }
    if (p->at == l->start || is_any_keyword(l->start)) {
        return pasted_fail_at(l->start,
                              "expected a condition such as status: \"closed\", not status: "
                              "\"open\" or bytes >= 10",
                              p->err);
    }
    if (l->is_quoted && *p->at == '"') {
        p->at++;
    }
    p->at = pasted_skip_blanks(p->at);
    return DR_OK;
}

/* ---- values ---- */

static bool is_time_without_zone(const char *value)
{
    if (dr_starts_with(value, "now")) {
        return fnmatch("now*/[yMwdhH]*", value, 0) == 0;
    }
    DR_AUTO(free) char *date = dr_strndup(value, strcspn(value, "|"));
    if (fnmatch("[12][0-9][0-9][0-9]-[01][0-9]", date, 0) == 0) {
        return true;
    }
    if (fnmatch("[12][0-9][0-9][0-9][-/][01][0-9][-/][0-3][0-9]*", date, 0) != 0) {
        return false;
    }
    const char *time = date + strlen("2024-01-31");
    return strchr("T ", time[0]) != nullptr && time[strspn(time, "T 0123456789:.,")] == '\0';
}

static bool has_lucene_operator(const char *word)
{
    const bool is_regex = word[0] == '/' && word[1] != '\0' && word[strlen(word) - 1] == '/';
    return is_regex || word[0] == '[' || strpbrk(word, "?~^") != nullptr;
}

static bool is_end_of_value(const char *at)
{
    return strchr(")}", *at) != nullptr || is_keyword(at, "and") || is_keyword(at, "or");
}

/* Like read_literal, for a value that has one meaning. */
static enum dr_code read_value(struct parser *p, struct literal *l)
{
    DR_TRY(read_literal(p, l));
    const char *text = dr_str_text(&l->text);
    const char *problem = nullptr;
    if (!l->is_quoted && has_lucene_operator(text)) {
        problem = "KQL reads this as plain text, and Lucene as a pattern or range; put it in "
                  "double quotes, or use Lucene's syntax with AND, OR and NOT in capitals";
    } else if (!is_end_of_value(p->at)) {
        problem = "put a value with spaces or special characters in double quotes, and write `and` "
                  "or `or` between conditions";
    } else if (!l->is_quoted && strcmp(text, "null") == 0) {
        problem = "write `not FIELD: *` for a missing field, or \"null\" for the word";
    } else if (is_time_without_zone(text)) {
        problem = "a search bar reads this time in the browser's zone, and the server in UTC; "
                  "write it as in \"2024-01-31T00:00:00Z\", or use the query DSL";
    }
    return problem == nullptr ? DR_OK : pasted_fail_at(l->start, problem, p->err);
}

static enum dr_code read_match(struct parser *p, const char *field, json_t **out)
{
    DR_AUTO(literal) struct literal value = {};
    DR_TRY(read_value(p, &value));
    const char *pattern = dr_str_text(&value.pattern);
    if (!value.has_wildcard) {
        const char *type = value.is_quoted ? "match_phrase" : "match";
        *out = dr_json_form("{%s: {%s: %s}}", type, field, dr_str_text(&value.text));
    } else if (strcmp(pattern, "*") == 0) {
        *out = dr_json_form("{'exists': {'field': %s}}", field);
    } else {
        *out = dr_json_form("{'query_string': {'fields': [%s], 'query': %s}}", field, pattern);
    }
    return DR_OK;
}

static enum dr_code read_range(struct parser *p, const char *field, const char *bound, json_t **out)
{
    DR_AUTO(literal) struct literal value = {};
    DR_TRY(read_value(p, &value));
    if (value.has_wildcard) {
        return pasted_fail_at(value.start, "a bound cannot have a wildcard", p->err);
    }
    *out = dr_json_form("{'range': {%s: {%s: %s}}}", field, bound, dr_str_text(&value.text));
    return DR_OK;
}

/* Moves past a comparison and returns its name in a range query, or returns NULL. */
static const char *take_comparison(struct parser *p)
{
    static const char *const names[][2] = {{"<=", "lte"}, {">=", "gte"}, {"<", "lt"}, {">", "gt"}};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (take_sign(p, names[i][0])) {
            return names[i][1];
        }
    }
    return nullptr;
}

/* Sets `field` to the full name of the field at p->at, and moves past it. */
static enum dr_code read_field(struct parser *p, const char *path, struct dr_str *field)
{
    DR_AUTO(literal) struct literal name = {};
    DR_TRY(read_literal(p, &name));
    const char *text = dr_str_text(&name.text);
    const char *problem = nullptr;
    if (*p->at == '\0' || strchr(":<>", *p->at) == nullptr || text[0] == '\0') {
        problem = "this would search every field; write FIELD: VALUE";
    } else if (strchr(text, '*') != nullptr) {
        problem = "name each field, without wildcards";
    } else if (strchr("+-!", text[0]) != nullptr || strcmp(text, "_exists_") == 0) {
        problem = "this is Lucene's syntax, which needs AND, OR and NOT in capitals; KQL has `not` "
                  "and `FIELD: *`";
    }
    if (problem != nullptr) {
        return pasted_fail_at(name.start, problem, p->err);
    }
    if (path != nullptr) {
        dr_str_addf(field, "%s.", path);
    }
    dr_str_add(field, text);
    return DR_OK;
}

/* ---- conditions ---- */
/* NOLINTBEGIN(misc-no-recursion): at most PASTED_GROUP_DEPTH_MAX groups deep */

static enum dr_code read_any(struct parser *p, struct scope scope, json_t **out);

/* Reads what follows an opening parenthesis or brace, up to and with `closing`. */
static enum dr_code read_group(struct parser *p, struct scope scope, const char *closing,
                               json_t **out)
{
    DR_AUTO(json) json_t *inner = nullptr;
    const char *start = p->at;
    if (++scope.depth > PASTED_GROUP_DEPTH_MAX) {
        return pasted_fail_at(start, "the parentheses are nested too deeply", p->err);
    }
    DR_TRY(read_any(p, scope, &inner));
    if (!take_sign(p, closing)) {
        return pasted_fail_at(p->at, "expected `and`, `or`, or the end of the group", p->err);
    }
    *out = json_incref(inner);
    return DR_OK;
}

static enum dr_code read_nested(struct parser *p, struct scope scope, json_t **out)
{
    DR_AUTO(json) json_t *inner = nullptr;
    DR_TRY(read_group(p, scope, "}", &inner));
    *out = dr_json_form("{'nested': {'path': %s, 'query': %j}}", scope.path, inner);
    return DR_OK;
}

static enum dr_code read_condition(struct parser *p, struct scope scope, json_t **out)
{
    DR_AUTO(str) struct dr_str field = {};
    if (take_sign(p, "(")) {
        return read_group(p, scope, ")", out);
    }
    if (scope.field != nullptr) {
        return read_match(p, scope.field, out);
    }
    DR_TRY(read_field(p, scope.path, &field));
    const char *bound = take_comparison(p);
    if (bound != nullptr) {
        return read_range(p, field.data, bound, out);
    }
    (void)take_sign(p, ":");
    if (take_sign(p, "{")) {
        scope.path = field.data;
        return read_nested(p, scope, out);
    }
    scope.field = field.data;
    return read_condition(p, scope, out);
}

static enum dr_code read_negation(struct parser *p, struct scope scope, json_t **out)
{
    DR_AUTO(json) json_t *inner = nullptr;
    if (!take_keyword(p, "not")) {
        return read_condition(p, scope, out);
    }
    DR_TRY(read_condition(p, scope, &inner));
    *out = dr_json_form("{'bool': {'must_not': %j}}", inner);
    return DR_OK;
}

/* Returns a new reference to the only clause, or to `form` with the list in place of its %j. */
static json_t *join_clauses(const char *form, const json_t *clauses)
{
    if (json_array_size(clauses) == 1) {
        return json_incref(json_array_get(clauses, 0));
    }
    return dr_json_form(form, clauses);
}

static enum dr_code read_all(struct parser *p, struct scope scope, json_t **out)
{
    DR_AUTO(json) json_t *clauses = json_array();
    do {
        json_t *clause = nullptr;
        DR_TRY(read_negation(p, scope, &clause));
        DR_TRY(dr_json_add(clauses, clause, p->err));
    } while (take_keyword(p, "and"));
    *out = join_clauses("{'bool': {'filter': %j}}", clauses);
    return DR_OK;
}

static enum dr_code read_any(struct parser *p, struct scope scope, json_t **out)
{
    DR_AUTO(json) json_t *clauses = json_array();
    do {
        json_t *clause = nullptr;
        DR_TRY(read_all(p, scope, &clause));
        DR_TRY(dr_json_add(clauses, clause, p->err));
    } while (take_keyword(p, "or"));
    *out = join_clauses("{'bool': {'should': %j, 'minimum_should_match': 1}}", clauses);
    return DR_OK;
}

static unsigned measure_depth(const json_t *value)
{
    unsigned deepest = 0;
    DR_JSON_EACH (item, value) {
        const unsigned depth = 1 + measure_depth(item);
        deepest = MAX(deepest, depth);
    }
    DR_JSON_MEMBERS (key, member, value) {
        const unsigned depth = 1 + measure_depth(member);
        deepest = MAX(deepest, depth);
    }
    return deepest;
}
/* NOLINTEND(misc-no-recursion) */

enum dr_code pasted_read_kql(const char *text, json_t **out, struct dr_err *err)
{
    struct parser p = {pasted_skip_blanks(text), err};
    DR_AUTO(json) json_t *query = nullptr;
    DR_TRY(read_any(&p, (struct scope){}, &query));
    if (*p.at != '\0') {
        return pasted_fail_at(p.at, "expected `and`, `or`, or the end of the text", err);
    }
    if (measure_depth(query) > RESULT_DEPTH_MAX) {
        return dr_fail(err, DR_INPUT, "the conditions are nested too deeply");
    }
    *out = json_incref(query);
    return DR_OK;
}
