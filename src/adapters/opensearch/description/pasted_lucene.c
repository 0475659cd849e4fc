/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that a text in Lucene's syntax means what it seems to, and makes it a query_string. Pure.
 *
 * Lucene's operators are not Boolean. Each makes its neighbours required, optional or prohibited,
 * and optional clauses do not count beside a required one. So `a AND b OR c` ignores c, `a OR NOT
 * b` means `a AND NOT b`, and `a b` means `a OR b`. A group is accepted only if it is a plain
 * conjunction or a plain disjunction. */
#include "adapters/opensearch/description/pasted_private.h"

struct scanner {
    const char *at;
    const char *doubtful;  /* the first place that KQL would read differently, or NULL */
    bool is_surely_lucene; /* the text has something that KQL lacks */
    struct dr_err *err;
};

enum occurrence { OPTIONAL, REQUIRED, PROHIBITED, OCCURRENCES };

struct group {
    unsigned count[OCCURRENCES];
    unsigned clause_count, or_count;
    enum occurrence last;
    bool has_and;
};

static size_t count_term_bytes(const char *term)
{
    const char *at = term;
    if (*at == '+' || *at == '-') {
        return 0;
    }
    while (strchr(PASTED_BLANKS "!():^[]\"{}~/", *at) == nullptr) {
        at += *at == '\\' && at[1] != '\0' ? 2 : 1;
    }
    return (size_t)(at - term);
}

static bool is_term(const char *at, const char *term)
{
    return dr_starts_with(at, term) && count_term_bytes(at) == strlen(term);
}

/* Moves past the operator if it comes next. */
static bool take_operator(struct scanner *s, const char *name)
{
    if (!is_term(s->at, name)) {
        return false;
    }
    s->is_surely_lucene |= name[0] == '&' || name[0] == '|';
    s->at = pasted_skip_blanks(s->at + strlen(name));
    return true;
}

static void note_doubt(struct scanner *s, const char *at)
{
    if (s->doubtful == nullptr) {
        s->doubtful = at;
    }
}

/* Moves past NOT or a sign. In a list of values, KQL would take the sign for a part of the value.
 */
static enum occurrence take_modifier(struct scanner *s, bool has_field)
{
    const char sign = *s->at;
    if (take_operator(s, "NOT")) {
        return PROHIBITED;
    }
    if (sign == '\0' || strchr("+-!", sign) == nullptr ||
        strchr(PASTED_BLANKS, s->at[1]) != nullptr) {
        return OPTIONAL;
    }
    if (has_field) {
        note_doubt(s, s->at);
    } else {
        s->is_surely_lucene = true;
    }
    s->at++;
    return sign == '+' ? REQUIRED : PROHIBITED;
}

/* Whether KQL would read the term or phrase differently, for a wildcard or an escape. */
static bool differs_in_kql(const char *value, const char *end)
{
    const bool is_phrase = *value == '"';
    for (const char *at = value; at < end; at++) {
        if (*at == '?' && !is_phrase) {
            return true;
        }
        if (*at != '\\') {
            continue;
        }
        at++;
        const bool differs = is_phrase ? *at != '"' && *at != '\\' : strchr("tnru", *at) != nullptr;
        if (differs) {
            return true;
        }
    }
    return false;
}

static bool is_operator(const char *at)
{
    return is_term(at, "AND") || is_term(at, "OR") || is_term(at, "NOT") || is_term(at, "&&") ||
           is_term(at, "||");
}

/* Returns the position after the value at s->at, or NULL. Notes which language it points to. */
static const char *skip_value(struct scanner *s)
{
    const char *start = s->at;
    if (*start == '[' || *start == '{') {
        s->is_surely_lucene = true;
        return pasted_skip_until(start + 1, "]}");
    }
    if (*start == '/') {
        note_doubt(s, start);
        return pasted_skip_until(start + 1, "/");
    }
    const char *end = *start == '"' ? pasted_skip_phrase(start) : start + count_term_bytes(start);
    if (end == nullptr || end == start || is_operator(start)) {
        return nullptr;
    }
    s->is_surely_lucene |= *start == '<' || *start == '>';
    if (differs_in_kql(start, end)) {
        note_doubt(s, start);
    }
    return end;
}

/* Moves past the fuzziness and the boost of the value that began at `start`. */
static enum dr_code finish_value(struct scanner *s, const char *start)
{
    while (*s->at == '~' || *s->at == '^') {
        note_doubt(s, start);
        s->at += 1 + strspn(s->at + 1, "0123456789.");
    }
    if (strchr(PASTED_BLANKS ")", *s->at) == nullptr) {
        return pasted_fail_at(start, "put a value with special characters in double quotes",
                              s->err);
    }
    return DR_OK;
}

/* Moves past "FIELD:" and sets *has_field, if that comes next. */
static enum dr_code take_field(struct scanner *s, bool *has_field)
{
    const size_t bytes = count_term_bytes(s->at);
    const char *next = pasted_skip_blanks(s->at + bytes);
    if (bytes == 0 || *next != ':') {
        return DR_OK;
    }
    if (memchr(s->at, '*', bytes) != nullptr) {
        return pasted_fail_at(s->at, "name each field, without wildcards", s->err);
    }
    s->is_surely_lucene |= is_term(s->at, "_exists_");
    s->at = pasted_skip_blanks(next + 1);
    *has_field = true;
    return DR_OK;
}

static enum dr_code check_group(struct scanner *s, bool has_field, unsigned depth);

// NOLINTNEXTLINE(misc-no-recursion): at most PASTED_GROUP_DEPTH_MAX deep
static enum dr_code check_clause(struct scanner *s, bool has_field, unsigned depth)
{
    DR_TRY(take_field(s, &has_field));
    const char *start = s->at;
    if (*start == '(') {
        s->at++;
        DR_TRY(check_group(s, has_field, depth + 1));
        if (*s->at != ')') {
            return pasted_fail_at(start, "the parenthesis is not closed", s->err);
        }
        s->at++;
        return finish_value(s, start);
    }
    const char *end = skip_value(s);
    if (end == nullptr) {
        return pasted_fail_at(start, "expected FIELD:VALUE, as in status:\"closed\"", s->err);
    }
    if (!has_field) {
        return pasted_fail_at(start,
                              "this would search every field; write FIELD:VALUE, with several "
                              "words in double quotes, and AND, OR and NOT in capitals",
                              s->err);
    }
    s->at = end;
    return finish_value(s, start);
}

/* Moves past the operator and the modifier before a clause, and counts the clause in `g`. */
static void take_operators(struct scanner *s, bool has_field, struct group *g)
{
    const bool is_first = g->clause_count == 0;
    const bool has_and = !is_first && (take_operator(s, "AND") || take_operator(s, "&&"));
    if (!is_first && !has_and && (take_operator(s, "OR") || take_operator(s, "||"))) {
        g->or_count++;
    }
    if (has_and && g->last == OPTIONAL) {
        g->count[OPTIONAL]--;
        g->count[REQUIRED]++;
    }
    g->last = take_modifier(s, has_field);
    if (has_and && g->last == OPTIONAL) {
        g->last = REQUIRED;
    }
    g->has_and |= has_and;
    g->count[g->last]++;
    g->clause_count++;
}

/* Returns why the group does not mean what it seems to, or NULL. */
static const char *find_ambiguity(const struct group *g)
{
    static const char missing_operator[] =
        "conditions without an operator may mean both or either; write AND or OR between them";
    const unsigned optional = g->count[OPTIONAL];
    if (g->or_count == 0) {
        const bool has_loose_clause = optional > 1 || (optional == 1 && g->count[REQUIRED] > 0);
        return has_loose_clause ? missing_operator : nullptr;
    }
    if (g->has_and) {
        return "AND beside OR needs parentheses; write (a AND b) OR c, or a AND (b OR c)";
    }
    if (optional < g->clause_count) {
        return "Lucene reads a OR NOT b as a AND NOT b, and + and - likewise; write a OR (NOT b), "
               "or a AND NOT b, and put a negative number in double quotes";
    }
    return g->or_count + 1 < g->clause_count ? missing_operator : nullptr;
}

/* Moves to the closing parenthesis, or to the end of the text. */
// NOLINTNEXTLINE(misc-no-recursion): at most PASTED_GROUP_DEPTH_MAX deep
static enum dr_code check_group(struct scanner *s, bool has_field, unsigned depth)
{
    struct group g = {};
    const char *start = pasted_skip_blanks(s->at);
    if (depth > PASTED_GROUP_DEPTH_MAX) {
        return pasted_fail_at(start, "the parentheses are nested too deeply", s->err);
    }
    s->at = start;
    do {
        take_operators(s, has_field, &g);
        DR_TRY(check_clause(s, has_field, depth));
        s->at = pasted_skip_blanks(s->at);
    } while (*s->at != '\0' && *s->at != ')');
    const char *ambiguity = find_ambiguity(&g);
    return ambiguity == nullptr ? DR_OK : pasted_fail_at(start, ambiguity, s->err);
}

enum dr_code pasted_read_lucene(const char *text, bool may_be_kql, json_t **out, struct dr_err *err)
{
    struct scanner s = {.at = text, .err = err};
    DR_TRY(check_group(&s, false, 0));
    if (*s.at != '\0') {
        return pasted_fail_at(s.at, "this parenthesis was not opened", err);
    }
    if (may_be_kql && s.doubtful != nullptr && !s.is_surely_lucene) {
        return pasted_fail_at(s.doubtful,
                              "Lucene reads this as a pattern, an operator or an escape, and KQL "
                              "as plain text; for plain text use double quotes and double each "
                              "backslash, and for Lucene write {\"query_string\": {\"query\": "
                              "\"...\"}}",
                              err);
    }
    *out = dr_json_form("{'query_string': {'query': %s}}", text);
    return DR_OK;
}
