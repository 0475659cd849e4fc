/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the fields of all indices (sql/table/outline.h), for the second search of an erasure and
 * for drafts. Indices that belong together are one table, so that a new day is not a new schema:
 * those of a name that the caller uses, of a data stream, and with a date or number at the end. */
#include "sql/table/outline.h"
#include "adapters/opensearch/opensearch_private.h"

constexpr int COUNTER_DIGITS_MIN = 4;

static void add_column(json_t *columns, const char *path, const json_t *field,
                       const char *otherwise)
{
    const bool is_date = search_has_type(field, SEARCH_DATES);
    const char *class_name = is_date                                                    ? "time"
                             : search_has_type(field, SEARCH_NUMBERS)                   ? "number"
                             : search_has_type(field, SEARCH_TEXTS " " SEARCH_KEYWORDS) ? "text"
                             : search_has_type(field, "boolean")                        ? "flag"
                                                                                        : otherwise;
    if (json_object_get(columns, path) == nullptr) {
        (void)json_object_set_new(columns, path,
                                  dr_outline_column(path, class_name, true, field != nullptr,
                                                    (unsigned)is_date << DR_TIME_DATE));
    }
}

/* Adds what a source has beyond the mapping. */
// NOLINTNEXTLINE(misc-no-recursion): the parser limits the depth
static void add_unmapped(json_t *columns, const char *path, const json_t *value)
{
    DR_JSON_EACH (one, value) {
        add_unmapped(columns, path, one);
    }
    DR_JSON_MEMBERS (name, inner, value) {
        DR_AUTO(free) char *own = dr_asprintf("%s%s%s", path, path[0] != '\0' ? "." : "", name);
        add_unmapped(columns, own, inner);
    }
    if (json_is_string(value) || json_is_integer(value)) {
        add_column(columns, path, nullptr, json_is_string(value) ? "text" : "number");
    }
}

/* An index that cannot be searched is reported by the search that follows. */
static void add_to_group(const struct search_index *x, json_t *groups, const char *name)
{
    struct search_store *s = x->store;
    bool has_unmapped = false, has_unindexed = false;
    (void)json_object_update_missing(
        groups, search_json(s,
                            "{%s: {'database': %s, 'name': %s, 'rows': 0, 'bytes': 0, 'key': "
                            "['_id'], 'columns': {}, 'parents': []}}",
                            name, s->engine, name));
    json_t *group = json_object_get(groups, name), *columns = dr_json_at(group, "columns");
    add_column(columns, "_id", nullptr, "id");
    DR_JSON_MEMBERS (path, field, x->fields) {
        has_unmapped |=
            dr_json_get_flag(field, "hides") || search_has_type(field, "flattened flat_object");
        if (!dr_json_get_flag(field, "is_derived") && !search_has_type(field, SEARCH_OBJECTS)) {
            has_unindexed |= dr_json_at(field, "ignore_above") != nullptr;
            add_column(columns, path, field, "other");
        } else if (search_has_type(field, "flattened flat_object") &&
                   !search_is_in_source(x, path)) {
            add_column(columns, path, field, "text"); /* no sample shows its members */
        }
    }
    if (has_unmapped || has_unindexed) {
        (void)json_object_set(group, "is_sampled", json_true());
    }
    const int64_t size = has_unmapped ? DR_OUTLINE_SAMPLE_ROWS : 0;
    if (search_find(x, search_json(s, "{'size': %d, 'track_total_hits': true}", size),
                    &(struct dr_json_span){}) == DR_OK) {
        const json_t *answer = search_parse(s, s->answer);
        dr_json_increase(group, "rows", json_integer_value(dr_json_at(answer, "hits/total/value")));
        DR_JSON_EACH (hit, dr_json_at(answer, "hits/hits")) {
            add_unmapped(columns, "", dr_json_at(hit, "_source"));
        }
    }
}

/* "logs-2*" for logs-2026.01.31, since "logs-*" would include logs-audit. */
static const char *name_group(const struct search_index *x)
{
    size_t first = 0, digits = 0;
    for (size_t i = strlen(x->name); i-- > 0 && strchr("0123456789.-_", x->name[i]) != nullptr;) {
        first = dr_is_digit(x->name[i]) ? i : first;
        digits += dr_is_digit(x->name[i]);
    }
    const char *alias = json_object_iter_key(json_object_iter(x->aliases)); /* outlives a rebuild */
    const bool is_whole = json_object_size(x->aliases) == 1 &&
                          dr_json_at(search_view(x, alias), "match_all") != nullptr;
    return x->stream != nullptr ? x->stream
           : digits < COUNTER_DIGITS_MIN
               ? (is_whole ? alias : x->name)
               : dr_arena_printf(x->store->arena, "%.*s*", (int)first + 1, x->name);
}

static enum dr_code add_index(struct search_store *s, const char *index, const json_t *named,
                              json_t *groups)
{
    struct search_index x;
    DR_TRY(search_describe(s, index, &x));
    bool is_done = index[0] == '.' && x.stream == nullptr; /* the server's own */
    DR_JSON_MEMBERS (expression, ignored, named) {
        const json_t *view = search_view(&x, expression);
        if (view != nullptr) {
            add_to_group(&x, groups, expression);
            is_done |= dr_json_at(view, "match_all") != nullptr;
        }
    }
    if (!is_done) {
        add_to_group(&x, groups, name_group(&x));
    }
    return DR_OK;
}

enum dr_code search_store_outline(void *impl, const char *names, json_t *tables, struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    json_t *named = search_parse_text(s, names);
    json_t *listed = nullptr, *more = nullptr, *groups = search_json(s, "{}");
    DR_TRY(names == nullptr ? DR_OK : search_list(s, "*", &listed)); /* links are not tested */
    DR_JSON_MEMBERS (expression, ignored, named) { /* it may lead to hidden indices */
        DR_TRY(search_allow(s, DR_NOT_FOUND, search_list(s, expression, &more)));
        (void)json_object_update(listed, more);
    }
    const size_t kept = json_array_size(s->kept);
    DR_JSON_MEMBERS (index, ignored, listed) {
        if (dr_outline_is_late()) {
            break;
        }
        DR_TRY(search_allow(s, DR_NOT_FOUND, add_index(s, index, named, groups)));
        search_forget(s, kept);
    }
    DR_JSON_MEMBERS (name, group, groups) {
        json_t *columns = json_array();
        DR_JSON_MEMBERS (path, column, dr_json_at(group, "columns")) {
            (void)json_array_append(columns, column);
        }
        DR_TRY(dr_json_set(group, "columns", columns, err));
        DR_TRY(dr_outline_add_table(tables, json_incref(group), err));
    }
    return DR_OK;
}
