/* SPDX-License-Identifier: Apache-2.0 */
/* Makes one clause mean the same in an index whose mapping differs from the others'. Sends nothing.
 *
 * Templates change over the years. `tenant` is a text with the subfield `keyword` here, a keyword
 * there, and a number elsewhere, and the server reads the same clause differently in each.
 *
 * So a clause has a narrow and a wide reading. The narrow one finds only what the clause certainly
 * means, which may be nothing. The wide one finds all that it may mean, which may be every document
 * with the field. A purge takes the narrow one and a hold the wide one, and must_not swaps them.
 *
 * The cost is that documents may stay which were meant to go. The notes name those indices. */
#include <ctype.h>
#include <math.h>

#include "adapters/opensearch/opensearch_private.h"

constexpr int VALUES_MAX = 200; /* each may take a clause, and servers allow 1,024 */

struct leaf {
    struct search_store *store;
    const char *type;
    const json_t *operand; /* what the clause says about its field */
    const char *path;      /* under which this index has the values */
    const json_t *field;
    const char *keyword_path; /* the field or a subfield, if it has whole values; or NULL */
    const json_t *keyword;
    unsigned kind, kinds; /* here, and in all indices */
};

static const char lenient[] = "{'match': {%s: {'query': %j, 'lenient': true}}}";

static json_t *on_field(const struct leaf *l, const char *path)
{
    return search_json(l->store, "{%s: {%s: %j}}", l->type, path, l->operand);
}

static bool is_by_words(const struct leaf *l)
{
    return dr_is_listed(l->type, "match match_phrase");
}

static bool is_equality(const struct leaf *l)
{
    return is_by_words(l) || dr_is_listed(l->type, "term terms");
}

/* The values of an equality, as a list. */
static const json_t *values_of(const struct leaf *l)
{
    const json_t *value = l->operand;
    if (json_is_object(value)) {
        value = json_object_get(value, is_by_words(l) ? "query" : "value");
    }
    return json_is_array(value) ? value : search_json(l->store, "[%j]", value);
}

static const char *text_of(const struct leaf *l, const json_t *value)
{
    if (json_is_string(value)) {
        return json_string_value(value);
    }
    const char *list = dr_json_print(l->store->arena, search_json(l->store, "[%j]", value));
    return dr_arena_printf(l->store->arena, "%.*s", (int)strlen(list) - 2, list + 1);
}

/* Adds the clause `form` for each value. False if there are too many. */
static bool add_each(const struct leaf *l, const char *form, json_t *clauses)
{
    const json_t *values = values_of(l);
    if (json_array_size(values) > VALUES_MAX) {
        return false;
    }
    DR_JSON_EACH (value, values) {
        (void)json_array_append(clauses, search_json(l->store, form, l->path, value));
    }
    return true;
}

/* ---- the narrow reading; NULL if this index cannot tell ---- */

/* For a field that is not a string, to which a value of another type would be an error. */
static json_t *equal_leniently(const struct leaf *l)
{
    json_t *clauses = search_json(l->store, "[]");
    return add_each(l, lenient, clauses) ? search_any_of(l->store, clauses) : on_field(l, l->path);
}

static bool has_rounded_value(const struct leaf *l)
{
    if (l->kind != SEARCH_ROUNDED) {
        return false;
    }
    const double exact_upto = search_has_type(l->field, "half_float") ? 0x1p11 : 0x1p24;
    DR_JSON_EACH (value, values_of(l)) {
        if (fabs(strtod(text_of(l, value), nullptr)) >= exact_upto) {
            return true;
        }
    }
    return false;
}

static json_t *equal_whole_value(const struct leaf *l)
{
    const json_t *values = values_of(l);
    if ((l->kind & SEARCH_STRINGS) == 0) {
        return has_rounded_value(l) ? nullptr : equal_leniently(l);
    }
    if (l->keyword == nullptr) {
        return nullptr;
    }
    DR_JSON_EACH (value, values) {
        if (!search_is_indexed(l->keyword, value)) {
            return nullptr;
        }
    }
    if (is_by_words(l)) {
        return search_json(l->store, "{'terms': {%s: %j}}", l->keyword_path, values);
    }
    return on_field(l, l->keyword_path);
}

/* Bounds are times if any index has times, and else numbers if any has numbers. As texts, "60" is
 * above "500", and every date is below "now-90d". */
static bool has_order_of_range(const struct leaf *l)
{
    if ((l->kinds & SEARCH_DATE) != 0) {
        return l->kind == SEARCH_DATE;
    }
    if ((l->kinds & SEARCH_ALL_NUMBERS) != 0) {
        return (l->kind & SEARCH_ALL_NUMBERS) != 0;
    }
    return l->kind == SEARCH_OTHER;
}

static json_t *read_narrowly(const struct leaf *l)
{
    const bool is_range = strcmp(l->type, "range") == 0;
    if (is_equality(l)) {
        return equal_whole_value(l);
    }
    if (is_range && (l->kinds & ~SEARCH_STRINGS) != 0) {
        return has_order_of_range(l) ? on_field(l, l->path) : nullptr;
    }
    if (is_range || dr_is_listed(l->type, "prefix wildcard regexp fuzzy")) {
        return l->keyword != nullptr ? on_field(l, l->keyword_path) : nullptr;
    }
    const unsigned needed = dr_starts_with(l->type, "geo_") ? SEARCH_OTHER : SEARCH_TEXT;
    if (l->kind != needed) {
        return nullptr;
    }
    return on_field(l, l->path);
}

/* ---- the wide reading; NULL if any value may be meant ---- */

static bool is_ascii(char c)
{
    return (unsigned char)c < 0x80;
}

static bool is_in_word(char c)
{
    return isalnum((unsigned char)c) || !is_ascii(c);
}

/* The pattern for the word that begins at *at, which it moves past that. The server ignores only
 * the case of ASCII, so other letters become a star. */
static const char *read_word(struct dr_arena *arena, const char **at)
{
    DR_AUTO(str) struct dr_str pattern = {};
    dr_str_addc(&pattern, '*');
    for (; is_in_word(**at); (*at)++) {
        if (is_ascii(**at)) {
            dr_str_addc(&pattern, **at);
        } else if (pattern.data[pattern.len - 1] != '*') {
            dr_str_addc(&pattern, '*');
        }
    }
    return dr_arena_printf(arena, "%s*", pattern.data);
}

/* Finds in a keyword what a text field finds by its words. */
static json_t *contain_words(const struct leaf *l, const json_t *value, bool needs_all)
{
    json_t *words = search_json(l->store, "[]");
    for (const char *at = text_of(l, value); *at != '\0';) {
        if (is_in_word(*at)) {
            const char *pattern = read_word(l->store->arena, &at);
            (void)json_array_append(words,
                                    search_json(l->store, SEARCH_WILDCARD, l->path, pattern));
        } else {
            at++;
        }
    }
    if (json_array_size(words) > 0 && needs_all) {
        return search_json(l->store, "{'bool': {'filter': %j}}", words);
    }
    return search_any_of(l->store, words);
}

static bool has_only_ascii(const struct leaf *l)
{
    DR_JSON_EACH (value, values_of(l)) {
        for (const char *at = text_of(l, value); *at != '\0'; at++) {
            if (!is_ascii(*at)) {
                return false;
            }
        }
    }
    return true;
}

static json_t *equal_loosely_in_text(const struct leaf *l, bool means_words)
{
    const char *phrase = "{'match_phrase': {%s: {'query': %j, 'zero_terms_query': 'all'}}}";
    json_t *whole = equal_whole_value(l), *clauses = search_json(l->store, "[]");
    (void)json_array_append(clauses, whole);
    if (means_words) {
        (void)json_array_append(clauses, on_field(l, l->path));
    }
    const bool needs_phrase = whole == nullptr || (l->kinds & SEARCH_FOLDED) != 0;
    if (needs_phrase && !add_each(l, phrase, clauses)) {
        return nullptr;
    }
    return search_any_of(l->store, clauses);
}

static json_t *equal_loosely_in_keyword(const struct leaf *l, bool means_words)
{
    const char *any_case = "{'term': {%s: {'value': %j, 'case_insensitive': true}}}";
    json_t *clauses = search_json(l->store, "[%j]", on_field(l, l->path));
    const bool needs_any_case = l->kind == SEARCH_KEYWORD && (l->kinds & SEARCH_FOLDED) != 0;
    if (needs_any_case && (!has_only_ascii(l) || !add_each(l, any_case, clauses))) {
        return nullptr;
    }
    if (means_words) {
        const bool is_phrase = strcmp(l->type, "match_phrase") == 0;
        (void)json_array_append(clauses,
                                contain_words(l, json_array_get(values_of(l), 0), is_phrase));
    }
    return search_any_of(l->store, clauses);
}

static json_t *equal_loosely(const struct leaf *l)
{
    const bool means_words = is_by_words(l) && (l->kinds & SEARCH_TEXT) != 0;
    if (json_object_get(l->operand, "fuzziness") != nullptr) {
        return nullptr;
    }
    if (l->kind == SEARCH_TEXT) {
        return equal_loosely_in_text(l, means_words);
    }
    if ((l->kind & SEARCH_STRINGS) != 0) {
        return equal_loosely_in_keyword(l, means_words);
    }
    return equal_leniently(l);
}

static json_t *read_widely(const struct leaf *l)
{
    if (is_equality(l)) {
        return equal_loosely(l);
    }
    const bool has_loose_strings = (l->kinds & (SEARCH_TEXT | SEARCH_FOLDED)) != 0;
    if ((l->kind & SEARCH_STRINGS) != 0 && has_loose_strings) {
        return nullptr;
    }
    return read_narrowly(l);
}

/* ---- one clause ---- */

const char *search_stand_in(const struct search_index *x, const char *path)
{
    const char *dot = strrchr(path, '.');
    if (dot == nullptr || json_object_get(x->fields, path) != nullptr) {
        return nullptr;
    }
    const char *parent = dr_arena_printf(x->store->arena, "%.*s", (int)(dot - path), path);
    const json_t *field = json_object_get(x->fields, parent);
    const bool has_values = field != nullptr && !search_has_type(field, SEARCH_OBJECTS);
    return has_values ? parent : nullptr;
}

static unsigned kinds_of(const struct search_reading *how, const char *path)
{
    return (unsigned)dr_json_get_integer(how->kinds, path);
}

bool search_has_drifted(const struct search_index *x, const struct search_reading *how,
                        const char *path)
{
    const unsigned kind = search_kind_of(search_field(x, path, &(bool){false}));
    if (kind == 0) {
        return search_stand_in(x, path) != nullptr;
    }
    return (kinds_of(how, path) & ~kind) != 0;
}

/* A keyword with a normalizer has whole values, unless other indices tell capitals apart. */
static bool has_whole_values(const struct leaf *l, const json_t *field)
{
    const unsigned kind = search_kind_of(field);
    return kind == SEARCH_KEYWORD || (kind == SEARCH_FOLDED && (l->kinds & SEARCH_KEYWORD) == 0);
}

static void find_keyword(struct leaf *l)
{
    if (has_whole_values(l, l->field)) {
        l->keyword = l->field;
        l->keyword_path = l->path;
    }
    DR_JSON_MEMBERS (name, inner, dr_json_at(l->field, "fields")) {
        if (l->keyword == nullptr && has_whole_values(l, inner)) {
            l->keyword = inner;
            l->keyword_path = dr_arena_printf(l->store->arena, "%s.%s", l->path, name);
        }
    }
}

static const char *describe_drift(const struct search_index *x, const char *path,
                                  const char *stand_in)
{
    struct dr_arena *arena = x->store->arena;
    if (stand_in != nullptr) {
        return dr_arena_printf(arena, "%.150s is mapped as %.150s there", path, stand_in);
    }
    const char *type = dr_json_text_at(search_field(x, path, &(bool){false}), "type");
    return dr_arena_printf(arena, "%.150s has the type %s there, unlike elsewhere", path, type);
}

void search_note_drift(const struct search_index *x, const struct search_reading *how,
                       const char *path, bool is_exact)
{
    const char *stand_in = search_stand_in(x, path);
    const char *cause = describe_drift(x, path, stand_in);
    if (how->hold != nullptr) {
        (void)search_note(how->notes, x->name, DR_WARN_KEPT_AS_ASKED,
                          "%s, so %s keeps whatever its query may mean", cause, how->hold);
    } else if (is_exact) {
        (void)search_note(how->notes, x->name, DR_WARN_REMARK,
                          "%s, so the purge takes only what the query means in every index", cause);
    } else {
        (void)search_note(how->notes, x->name, DR_WARN_ITEMS_STAY,
                          "%s, so documents that the query may mean stay; write a term query on "
                          "%.150s, or purge these indices by a job of their own",
                          cause, stand_in != nullptr ? stand_in : path);
    }
}

json_t *search_adapt(const struct search_index *x, const struct search_reading *how,
                     struct search_leaf given)
{
    struct search_store *s = x->store;
    const char *stand_in = search_stand_in(x, given.path);
    struct leaf l = {s, given.type, given.operand,
                     .path = stand_in != nullptr ? stand_in : given.path};
    l.field = search_field(x, l.path, &(bool){false});
    l.kind = search_kind_of(l.field);
    l.kinds = kinds_of(how, given.path) | given.implied;
    if (stand_in == nullptr) {
        l.kinds |= l.kind;
    }
    find_keyword(&l);
    json_t *clause = nullptr;
    if (given.operand != nullptr && given.is_wide) {
        clause = read_widely(&l);
    } else if (given.operand != nullptr &&
               stand_in == nullptr) { /* a purge keeps to the given name */
        clause = read_narrowly(&l);
    }
    search_note_drift(x, how, given.path, clause != nullptr);
    if (clause != nullptr) {
        return clause;
    }
    if (given.is_wide) {
        return search_json(s, "{'exists': {'field': %s}}", l.path);
    }
    return search_json(s, "{'match_none': {}}");
}
