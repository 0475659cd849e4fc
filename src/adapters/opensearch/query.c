/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a query against one index's mapping, and rewrites it for that index. Sends nothing.
 *
 * A server accepts any field: an unknown one matches nothing, and under must_not everything. So
 * only clauses whose fields can be read are allowed. Each must also judge a document by itself. One
 * that looks at others, as has_child and knn do, would change its meaning while documents go.
 * A clause on a field that other indices map differently goes to drift.c. */
#include "adapters/opensearch/description/pasted.h"
#include "adapters/opensearch/opensearch_private.h"
#include "data/decision.h"

#define BY_FIELD                                                                                   \
    "term terms range prefix wildcard regexp fuzzy match match_phrase match_phrase_prefix "        \
    "match_bool_prefix geo_distance geo_bounding_box"
#define OPTIONS "boost _name distance distance_type validation_method ignore_unmapped"
#define ASK_IF(is_loose, c, ...)                                                                   \
    dr_require_decision((is_loose) ? (c)->how->warnings : nullptr, DR_LOSS_SELECTS_MORE,           \
                        "loose-query", nullptr, __VA_ARGS__)

struct context {
    struct search_store *store;
    const struct search_index *index;
    struct search_reading *how;
    const char *nested; /* the path of the enclosing nested query, or "" */
    bool is_negated;
};

json_t *search_any_of(struct search_store *s, const json_t *clauses)
{
    if (json_array_size(clauses) == 0) { /* an empty bool would find everything */
        return search_json(s, "{'match_none': {}}");
    }
    return search_json(s, "{'bool': {'should': %j}}", clauses);
}

/* Whether a clause here must find too much rather than too little. */
static bool is_wide(const struct context *c)
{
    return (c->how->hold != nullptr) != c->is_negated;
}

static enum dr_code replace(const struct context *c, json_t *clause, json_t *other)
{
    (void)search_keep(c->store, json_incref(other)); /* it may be a part of the clause */
    (void)json_object_clear(clause);
    return json_object_update(clause, other) == 0 ? DR_OK : dr_fail_text(c->store->err);
}

static bool compares_whole_values(const char *type)
{
    return dr_is_listed(type, "term terms range");
}

static void warn_of_field(const struct context *c, const char *type, const char *path,
                          const json_t *field)
{
    ASK_IF(search_has_type(field, SEARCH_TEXTS) && strcmp(type, "exists") != 0, c,
           "%s is a text field, so %s also finds values that only share words", path, type);
    ASK_IF(c->is_negated && field == nullptr, c,
           "some indices lack the field %s, so must_not spares none of their documents", path);
    ASK_IF(c->is_negated && dr_json_at(field, "ignore_above") != nullptr &&
               !dr_is_listed(type, "term terms"),
           c, "%s leaves out long values, so must_not does not spare their documents", path);
    if (field == nullptr && c->how->hold != nullptr && !c->is_negated) {
        (void)search_note(c->how->notes, c->index->name, DR_WARN_REMARK,
                          "no document has the field %.150s, by which %s selects", path,
                          c->how->hold);
    }
}

static enum dr_code check_field(const struct context *c, const char *type, const char *path,
                                const json_t **out)
{
    DR_TRY(search_use_field(c->index, path, c->how->fields, out));
    const char *nested = dr_json_text_at(*out, "nested_in");
    const char *here = dr_json_text_at(json_object_get(c->index->fields, c->nested), "nested_in");
    const bool is_always_text = dr_json_get_integer(c->how->kinds, path) == SEARCH_TEXT;
    FAIL_IF(*out != nullptr && strchr(path, '*') == nullptr && strcmp(nested, here) != 0, c->store,
            DR_INPUT, "%s belongs %s nested query with the path %s", path,
            nested[0] != '\0' ? "inside a" : "outside the", nested[0] != '\0' ? nested : here);
    FAIL_IF(is_always_text && compares_whole_values(type), c->store, DR_INPUT,
            "%s is a text field, so %s would compare single words; use a keyword field", path,
            type);
    if (!search_has_drifted(c->index, c->how, path)) {
        warn_of_field(c, type, path, *out);
    }
    return DR_OK;
}

/* Replaces "now" by the time of the plan. */
static void fix_clock(const struct context *c, const json_t *field, json_t *bounds)
{
    if (c->how->now == nullptr || !search_has_type(field, "date date_nanos date_range")) {
        return;
    }
    const char *usual =
        dr_json_get_text_or(field, "format", "strict_date_optional_time||epoch_millis");
    const char *format = dr_json_get_text_or(bounds, "format", usual);
    json_t *fixed = search_json(c->store, "{}");
    DR_JSON_MEMBERS (name, bound, bounds) {
        const char *text = dr_or_empty(json_string_value(bound));
        if (dr_starts_with(text, "now")) {
            (void)json_object_set_new(fixed, name, json_sprintf("%s||%s", c->how->now, text + 3));
            (void)json_object_set_new(fixed, "format",
                                      json_sprintf("strict_date_time||%s", format));
        }
    }
    (void)json_object_update(bounds, fixed);
}

static enum dr_code check_lengths(const struct context *c, const char *path, const json_t *field,
                                  json_t *operand)
{
    json_t *values = json_is_array(operand) ? operand : search_json(c->store, "[%j]", operand);
    DR_JSON_EACH (one, values) {
        FAIL_IF(!search_is_indexed(field, json_is_object(one) ? dr_json_at(one, "value") : one),
                c->store, DR_INPUT, "%s cannot find a value that is longer than its ignore_above",
                path);
    }
    return DR_OK;
}

/* A hold records no kind for a field that no index had yet, and those of version 0.5 record none at
 * all. The bounds of a range may still show that it means numbers or times. */
static unsigned imply_kind(const struct context *c, const char *type, const char *path,
                           const json_t *bounds)
{
    const bool is_unknown =
        c->how->hold != nullptr && dr_json_get_integer(c->how->kinds, path) == 0;
    if (!is_unknown || strcmp(type, "range") != 0) {
        return 0;
    }
    DR_JSON_MEMBERS (name, bound, bounds) {
        if (dr_starts_with(dr_or_empty(json_string_value(bound)), "now")) {
            return SEARCH_DATE;
        }
        if (json_is_number(bound) && strcmp(name, "boost") != 0) {
            return SEARCH_NUMBER;
        }
    }
    return 0;
}

/* A clause whose one member is a field, apart from its options. */
static enum dr_code visit_leaf(const struct context *c, const char *type, json_t *clause)
{
    json_t *body = json_object_get(clause, type), *operand = nullptr;
    const char *path = nullptr;
    const json_t *field = nullptr;
    DR_JSON_MEMBERS (name, value, body) {
        if (json_object_size(body) == 1 || !dr_is_listed(name, OPTIONS)) {
            FAIL_IF(path != nullptr, c->store, DR_INPUT,
                    "%s takes one field, but has %.100s and %.100s", type, path, name);
            path = name;
            operand = value;
        }
    }
    if (path == nullptr) {
        return dr_fail(c->store->err, DR_INPUT, "%s needs a field", type);
    }
    DR_TRY(check_field(c, type, path, &field));
    FAIL_IF(strcmp(type, "terms") == 0 && !json_is_array(operand), c->store, DR_INPUT,
            "terms needs a list of values for %s", path);
    DR_TRY(check_lengths(c, path, field, operand));
    if (strcmp(type, "range") == 0) {
        fix_clock(c, field, operand);
    }
    const unsigned implied = imply_kind(c, type, path, operand);
    const bool is_unlike_clause =
        field != nullptr && implied != 0 && (search_kind_of(field) & SEARCH_STRINGS) != 0;
    const bool has_become_text =
        search_has_type(field, SEARCH_TEXTS) && compares_whole_values(type);
    const bool has_drifted =
        is_unlike_clause || has_become_text || search_has_drifted(c->index, c->how, path);
    const bool needs_options =
        dr_starts_with(type, "geo_") && search_kind_of(field) == SEARCH_OTHER;
    if (needs_options || !has_drifted) {
        return DR_OK;
    }
    const struct search_leaf leaf = {type, path, operand, is_wide(c), implied};
    return replace(c, clause, search_adapt(c->index, c->how, leaf));
}

static enum dr_code visit_exists(const struct context *c, json_t *clause)
{
    const char *path = dr_json_text_at(clause, "exists/field");
    DR_TRY(check_field(c, "exists", path, &(const json_t *){nullptr}));
    if (search_stand_in(c->index, path) == nullptr) {
        return DR_OK;
    }
    const struct search_leaf leaf = {"exists", path, .is_wide = is_wide(c)};
    return replace(c, clause, search_adapt(c->index, c->how, leaf));
}

/* For a field of a clause that has a syntax of its own. Adds to `drifted` the paths that have. */
static enum dr_code check_searched_field(const struct context *c, const char *type,
                                         const char *path, json_t *drifted)
{
    const bool is_pattern = strchr(path, '*') != nullptr && strcmp(path, "*") != 0;
    DR_TRY(check_field(c, type, path, &(const json_t *){nullptr}));
    if (search_has_drifted(c->index, c->how, path)) {
        (void)json_object_set(drifted, path, json_true());
    }
    if (!is_pattern) {
        return DR_OK;
    }
    DR_JSON_MEMBERS (name, field, c->index->fields) {
        if (fnmatch(path, name, 0) != 0 || search_has_type(field, SEARCH_OBJECTS)) {
            continue;
        }
        search_add_kind(c->how->fields, name, field);
        if (search_has_drifted(c->index, c->how, name)) {
            (void)json_object_set(drifted, name, json_true());
        }
    }
    return DR_OK;
}

/* The characters that end the phrase, pattern or range which `opener` begins; or NULL. */
static const char *closers_of(char opener)
{
    switch (opener) {
    case '"':
        return "\"";
    case '/':
        return "/";
    case '[':
    case '{':
        return "]}";
    default:
        return nullptr;
    }
}

/* In Lucene's syntax, a field stands before a colon that is not in a phrase, range or pattern. */
static enum dr_code check_syntax(const struct context *c, const char *text, json_t *drifted)
{
    DR_AUTO(str) struct dr_str word = {};
    const char *ends = nullptr; /* what ends the phrase, range or pattern */
    bool follows_exists = false;
    for (const char *at = text; at == text || at[-1] != '\0'; at++) {
        if (*at == '\\' && at[1] != '\0') {
            dr_str_addn(&word, ++at, ends == nullptr);
        } else if (ends != nullptr) {
            ends = strchr(ends, *at) != nullptr ? nullptr : ends;
        } else if (strchr(" \t\n():\"/[{!^~", *at) == nullptr) {
            dr_str_addn(&word, at, word.len > 0 || strchr("+-", *at) == nullptr);
        } else if (*at != ' ' || at[strspn(at, " ")] != ':') {
            const bool is_exists = strcmp(dr_str_text(&word), "_exists_") == 0;
            if (word.len > 0 && !is_exists && (follows_exists || *at == ':')) {
                DR_TRY(check_searched_field(c, "query_string", word.data, drifted));
            }
            follows_exists = is_exists || (follows_exists && word.len == 0);
            ends = closers_of(*at);
            dr_str_clear(&word);
        }
    }
    return DR_OK;
}

static enum dr_code visit(struct context c, json_t *clause);

// NOLINTNEXTLINE(misc-no-recursion): a translation has no text search
static enum dr_code visit_text_search(const struct context *c, const char *type, json_t *clause)
{
    const json_t *body = json_object_get(clause, type);
    json_t *drifted = search_json(c->store, "{}");
    const char *text = strcmp(type, "query_string") == 0 ? dr_json_text_at(body, "query") : "";
    json_t *fields = dr_json_at(body, "fields");
    if (!json_is_array(fields)) {
        json_t *fallback = dr_json_at(body, "default_field");
        fields = search_keep(c->store, json_pack("[O*, O*]", fields, fallback));
    }
    DR_JSON_EACH (name, fields) {
        const char *boosted = dr_or_empty(json_string_value(name));
        DR_AUTO(free) char *path = dr_strndup(boosted, strcspn(boosted, "^"));
        DR_TRY(check_searched_field(c, type, path, drifted));
    }
    ASK_IF(c->how->warnings != nullptr && !dr_opensearch_is_explicit(text), c,
           "%s may find any of its words, in several fields; look at a --sample", type);
    ASK_IF(strstr(text, "now") != nullptr, c, "in a query_string, now moves on while the job runs");
    DR_TRY(check_syntax(c, text, drifted));
    if (json_object_size(drifted) == 0) {
        return DR_OK;
    }
    const bool has_options = json_object_size(body) > 1;
    json_t *plain = has_options ? nullptr : search_keep(c->store, dr_opensearch_translate(text));
    if (plain != nullptr) {
        DR_TRY(visit(*c, plain));
        return replace(c, clause, plain);
    }
    DR_JSON_MEMBERS (path, ignored, drifted) {
        search_note_drift(c->index, c->how, path, false);
    }
    return replace(c, clause,
                   search_json(c->store, is_wide(c) ? "{'match_all': {}}" : "{'match_none': {}}"));
}

// NOLINTNEXTLINE(misc-no-recursion): the parser limits the depth
static enum dr_code visit(struct context c, json_t *clause)
{
    const char *type = dr_or_empty(json_object_iter_key(json_object_iter(clause)));
    json_t *body = json_object_get(clause, type), *other = nullptr;
    const json_t *field = nullptr;
    FAIL_IF(json_object_size(clause) != 1 || !json_is_object(body), c.store, DR_INPUT,
            "each clause of a query has one member, as in {\"term\": {\"tenant\": 42}}");
    if (dr_is_listed(type, BY_FIELD)) {
        return visit_leaf(&c, type, clause);
    }
    if (dr_is_listed(type, "multi_match query_string simple_query_string")) {
        return visit_text_search(&c, type, clause);
    }
    if (strcmp(type, "exists") == 0) {
        return visit_exists(&c, clause);
    }
    if (strcmp(type, "query") == 0) { /* the whole body of a request */
        DR_TRY(visit(c, body));
        return replace(&c, clause, body);
    }
    if (strcmp(type, DR_OPENSEARCH_EQUALS) == 0) {
        DR_TRY(search_expand(c.index, body, c.how->fields, &other));
        return replace(&c, clause, other);
    }
    FAIL_IF(!dr_is_listed(type,
                          "bool nested constant_score dis_max ids parent_id match_all match_none"),
            c.store, DR_INPUT,
            "a purge cannot use a %.64s query; use bool, term, terms, range, exists, ids, "
            "match_phrase, nested or parent_id",
            type);
    if (strcmp(type, "nested") == 0) {
        c.nested = dr_json_text_at(body, "path");
        DR_TRY(search_use_field(c.index, c.nested, c.how->fields, &field));
        (void)json_object_set(body, "ignore_unmapped", json_boolean(field == nullptr));
    }
    ASK_IF(dr_json_at(body, "should") != nullptr &&
               dr_json_at(body, "minimum_should_match") == nullptr &&
               (dr_json_at(body, "must") != nullptr || dr_json_at(body, "filter") != nullptr),
           &c, "beside must or filter, should restricts nothing; add \"minimum_should_match\": 1");
    DR_JSON_MEMBERS (name, inner, body) {
        if (!dr_is_listed(name, "must filter should must_not mustNot query queries")) {
            continue;
        }
        struct context own = c;
        own.is_negated ^= dr_is_listed(name, "must_not mustNot");
        if (!json_is_array(inner)) {
            DR_TRY(visit(own, inner));
            continue;
        }
        DR_JSON_EACH (one, inner) {
            DR_TRY(visit(own, one));
        }
    }
    return DR_OK;
}

enum dr_code search_compile(const struct search_index *x, const json_t *query,
                            struct search_reading how, json_t **out)
{
    *out = search_json(x->store, query != nullptr ? "%j" : "{'match_all': {}}", query);
    return visit((struct context){x->store, x, &how, "", false}, *out);
}

enum dr_code search_learn_kinds(struct search_store *s, const json_t *indices, const json_t *query,
                                bool with_closed, json_t *kinds)
{
    const size_t kept = json_array_size(s->kept);
    DR_JSON_MEMBERS (name, entry, indices) {
        struct search_index x;
        if (!with_closed && search_is_closed(dr_json_at(entry, "settings"))) {
            continue;
        }
        const enum dr_code rc = search_describe(s, name, &x);
        DR_TRY(search_allow(s, DR_NOT_FOUND, rc));
        if (rc == DR_OK) { /* a mistake is reported when the query is used */
            const struct search_reading how = {.fields = kinds};
            DR_TRY(search_allow(s, DR_INPUT, search_compile(&x, query, how, &(json_t *){nullptr})));
        }
        search_forget(s, kept);
    }
    return DR_OK;
}
