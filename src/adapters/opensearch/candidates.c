/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the documents of one index that the second search of an erasure must read.
 *
 * That search asks for the person's values in every field, and reads the sources of the hits. A
 * mapping may have thousands of fields, while a query may have 1,024 clauses. So the fields are
 * counted in groups, and a group with hits is halved until the fields with hits are known.
 *
 * A field outside _source cannot be read. If the index finds a value there, a note says so. */
#include <ctype.h>

#include "adapters/opensearch/opensearch_private.h"

constexpr int CLAUSES_MAX = 500;

/* A list of probes is [{"field", "query", "clauses": how many the query has}]. */
static void add_probe(const struct search_index *x, const char *path, const json_t *clauses,
                      json_t *probes)
{
    struct search_store *s = x->store;
    const json_t *field = search_field(x, path, &(bool){false});
    json_t *query = search_within_nested(s, field, search_any_of(s, clauses));
    (void)json_array_append_new(probes, json_pack("{s:s, s:O, s:I}", "field", path, "query", query,
                                                  "clauses", (json_int_t)json_array_size(clauses)));
}

/* Clauses that find at least the documents whose field contains one of the values. */
static json_t *may_contain(struct search_store *s, const char *path, const json_t *field,
                           const json_t *values)
{
    json_t *any = search_json(s, "[]");
    DR_JSON_MEMBERS (text, fragment, values) {
        (void)json_array_append(any, search_json(s, SEARCH_LENIENT, path, text));
        if (json_is_string(fragment) && (search_kind_of(field) & SEARCH_STRINGS) != 0) {
            const char *pattern = dr_arena_printf(s->arena, "*%s*", json_string_value(fragment));
            (void)json_array_append(any, search_json(s, SEARCH_WILDCARD, path, pattern));
        }
    }
    return any;
}

/* A regular expression for a text that has the address as a word, as in "Ann <ann@example.com>". */
static const char *surround(struct dr_arena *arena, const char *address)
{
    DR_AUTO(str) struct dr_str pattern = {};
    dr_str_add(&pattern, "(.*[^a-zA-Z0-9._+\\-])?");
    for (const char *at = address; *at != '\0'; at++) {
        if (ispunct((unsigned char)*at)) {
            dr_str_addc(&pattern, '\\');
        }
        dr_str_addc(&pattern, *at);
    }
    return dr_arena_printf(arena, "%s([^a-zA-Z0-9].*)?", pattern.data);
}

/* Adds the clauses that find the values as somebody who looks for the person would. */
static void add_finders(const struct search_index *x, const char *path, const json_t *values,
                        json_t *any)
{
    static const char regexp[] = "{'regexp': {%s: {'value': %s, 'case_insensitive': true}}}";
    struct search_store *s = x->store;
    const json_t *field = search_field(x, path, &(bool){false});
    const bool is_indexed = !json_is_false(dr_json_at(field, "index"));
    DR_JSON_MEMBERS (text, fragment, values) {
        json_t *clause = search_json(s, SEARCH_LENIENT, path, text);
        if (is_indexed && search_has_type(field, SEARCH_TEXTS)) {
            clause = search_json(s, "{'match_phrase': {%s: %s}}", path, text);
        } else if (is_indexed && search_has_type(field, "keyword") &&
                   strchr(text, '@') != nullptr) {
            clause = search_json(s, regexp, path, surround(s->arena, text));
        } else if (is_indexed && search_has_type(field, SEARCH_KEYWORDS)) {
            clause = search_json(s, SEARCH_ANY_CASE, path, text);
        }
        (void)json_array_append(any, clause);
    }
}

/* The same for a field, its subfields, and the fields that it is copied to. */
static json_t *finds(const struct search_index *x, const char *path, const json_t *field,
                     const json_t *values)
{
    json_t *any = search_json(x->store, "[]");
    add_finders(x, path, values, any);
    DR_JSON_MEMBERS (name, ignored, dr_json_at(field, "fields")) {
        add_finders(x, dr_arena_printf(x->store->arena, "%s.%s", path, name), values, any);
    }
    DR_JSON_EACH (target, dr_json_at(field, "copy_to")) {
        add_finders(x, dr_or_empty(json_string_value(target)), values, any);
    }
    return any;
}

struct probes {
    json_t *readable, *unreadable; /* by whether the field is in _source */
    bool needs_all;                /* a field is in _source, but cannot be searched */
};

static void add_field(const struct search_index *x, const char *path, const json_t *values,
                      struct probes *p)
{
    struct search_store *s = x->store;
    bool is_hidden = false;
    const json_t *field = search_field(x, path, &is_hidden);
    const bool is_readable = search_is_in_source(x, path);
    if (is_readable && (is_hidden || json_is_false(dr_json_at(field, "index")))) {
        p->needs_all = true;
        return;
    }
    if (field == nullptr) {
        return;
    }
    const json_t *clauses = nullptr;
    if (!json_is_object(values)) {
        clauses = search_json(s, "[{'exists': {'field': %s}}]", path);
    } else if (is_readable) {
        clauses = may_contain(s, path, field, values);
    } else {
        clauses = finds(x, path, field, values);
    }
    add_probe(x, path, clauses, is_readable ? p->readable : p->unreadable);
}

/* The query for the probes `from` to `upto`, or NULL if it would have too many clauses. */
static json_t *join(struct search_store *s, const json_t *probes, size_t from, size_t upto)
{
    json_t *queries = search_json(s, "[]");
    uint64_t clauses = 0;
    for (size_t i = from; i < upto; i++) {
        const json_t *probe = json_array_get(probes, i);
        clauses += dr_json_get_count(probe, "clauses");
        (void)json_array_append(queries, json_object_get(probe, "query"));
    }
    return clauses <= CLAUSES_MAX ? search_any_of(s, queries) : nullptr;
}

/* Adds to `found` those of the probes `from` to `upto` that have hits. */
// NOLINTNEXTLINE(misc-no-recursion): each call halves the range
static enum dr_code sift(const struct search_index *x, const json_t *probes, size_t from,
                         size_t upto, json_t *found)
{
    const size_t kept = json_array_size(x->store->kept);
    const json_t *query = join(x->store, probes, from, upto);
    uint64_t hits = upto - from;
    if (hits > 0 && query != nullptr) {
        DR_TRY(search_count(x, query, &hits));
    }
    search_forget(x->store, kept);
    if (hits == 0) {
        return DR_OK;
    }
    if (upto - from == 1) {
        (void)json_array_append(found, json_array_get(probes, from));
        return DR_OK;
    }
    const size_t middle = from + (upto - from) / 2;
    DR_TRY(sift(x, probes, from, middle, found));
    return sift(x, probes, middle, upto, found);
}

void search_note_unreadable(const struct search_index *x, const char *path, json_t *notes)
{
    (void)search_note(notes, x->name, DR_WARN_NOT_SEARCHED,
                      "a search in %.150s has found documents that cannot be checked, because that "
                      "field is not in _source; purge any that are left, and ask again",
                      path);
}

enum dr_code search_find_candidates(const struct search_index *x, const json_t *groups,
                                    json_t *notes, json_t **out)
{
    struct search_store *s = x->store;
    struct probes p = {search_json(s, "[]"), search_json(s, "[]"), false};
    json_t *found = search_json(s, "[]");
    const size_t kept = json_array_size(s->kept);
    DR_JSON_EACH (group, groups) {
        p.needs_all |= dr_json_get_flag(group, "needs_all");
        DR_JSON_EACH (path, json_object_get(group, "fields")) {
            add_field(x, dr_or_empty(json_string_value(path)), dr_json_at(group, "values"), &p);
            search_forget(s, kept);
        }
    }
    DR_TRY(sift(x, p.unreadable, 0, json_array_size(p.unreadable), found));
    DR_JSON_EACH (probe, found) {
        search_note_unreadable(x, dr_json_text_at(probe, "field"), notes);
    }
    *out = p.needs_all ? nullptr : join(s, p.readable, 0, json_array_size(p.readable));
    if (*out == nullptr && !p.needs_all) {
        (void)json_array_clear(found);
        DR_TRY(sift(x, p.readable, 0, json_array_size(p.readable), found));
        *out = join(s, found, 0, json_array_size(found));
    }
    return DR_OK;
}
