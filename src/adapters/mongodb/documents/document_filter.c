/* SPDX-License-Identifier: Apache-2.0 */
/* Matches archived documents against a neutral filter, as the server would match the query that
 * mongodb_query_from_filter makes of it, with the simple collation. Pure. */
#include <string.h>

#include "adapters/mongodb/documents/document_private.h"
#include "adapters/mongodb/documents/number.h"
#include "data/filter.h"

/* MongoDB's own names are accepted where they mean the same. */
static const struct {
    const char *name, *native;
    enum dr_filter_op op;
} operators[] = {
    {"eq", "$eq", DR_F_EQ}, {"ne", "ne", DR_F_NE},
    {"lt", "$lt", DR_F_LT}, {"le", "$lte", DR_F_LE},
    {"gt", "$gt", DR_F_GT}, {"ge", "$gte", DR_F_GE},
    {"in", "$in", DR_F_IN}, {"is_null", "is_null", DR_F_IS_NULL},
};

struct term {
    const char *path;
    enum dr_filter_op op;
    bson_t *meanings;  /* of all its values; see mongodb_append_meanings */
    bool has_field;    /* some document had a value there, */
    bool has_own_type; /* and one that can be compared */
    bson_type_t other_type;
};

struct dr_document_filter {
    uint32_t term_count;
    struct term term[DR_FILTER_TERMS_MAX];
    bool has_documents;
    bool names_ids; /* so the caller may have skipped documents */
};

/* ---- reading the filter ---- */

static bool find_operator(const char *name, enum dr_filter_op *out)
{
    for (size_t i = 0; name != nullptr && i < sizeof operators / sizeof operators[0]; i++) {
        if (strcmp(name, operators[i].name) == 0 || strcmp(name, operators[i].native) == 0) {
            *out = operators[i].op;
            return true;
        }
    }
    return false;
}

static const char *first_name(const json_t *object)
{
    return json_object_iter_key(json_object_iter((json_t *)object));
}

static enum dr_code fail_operator(const char *name, struct dr_err *err)
{
    return dr_fail(err, DR_INPUT,
                   "unknown comparison \"%.64s\"; use one of eq ne lt le gt ge in is_null, and a "
                   "dotted path for a nested field",
                   name == nullptr ? "" : name);
}

static enum dr_code add_value(struct term *t, const json_t *value, struct dr_err *err)
{
    DR_AUTO(document) bson_t meanings = BSON_INITIALIZER;
    bson_iter_t it;
    const char *name = first_name(value);
    DR_TRY(mongodb_append_meanings(&meanings, value, err));
    if (bson_iter_init_find(&it, &meanings, "")) {
        if (BSON_ITER_HOLDS_NULL(&it)) {
            return dr_fail(err, DR_INPUT, "null cannot be compared; use {\"is_null\": true}");
        }
        if (BSON_ITER_HOLDS_REGEX(&it)) {
            return dr_fail(err, DR_INPUT, "regular expressions are not supported");
        }
        if (BSON_ITER_HOLDS_DOCUMENT(&it) && name != nullptr && name[0] == '$' &&
            strcmp(name, "$ref") != 0) {
            return fail_operator(name, err);
        }
    }
    return bson_concat(t->meanings, &meanings) ? DR_OK : dr_fail_nomem(err);
}

static enum dr_code add_term(struct dr_document_filter *f, const char *path, enum dr_filter_op op,
                             const json_t *value, struct dr_err *err)
{
    if (f->term_count == DR_FILTER_TERMS_MAX) {
        return dr_fail(err, DR_INPUT, "a filter has at most %d comparisons", DR_FILTER_TERMS_MAX);
    }
    struct term *t = &f->term[f->term_count++];
    *t = (struct term){.path = path, .op = op, .meanings = bson_new()};
    if (op == DR_F_IS_NULL) {
        t->op = json_is_false(value) ? DR_F_NOT_NULL : DR_F_IS_NULL;
        return json_is_boolean(value) ? DR_OK
                                      : dr_fail(err, DR_INPUT, "is_null must be true or false");
    }
    if (op != DR_F_IN) {
        return add_value(t, value, err);
    }
    if (json_array_size(value) == 0 || json_array_size(value) > DR_FILTER_IN_MAX) {
        return dr_fail(err, DR_INPUT, "in needs an array of 1 to %d values", DR_FILTER_IN_MAX);
    }
    for (size_t i = 0; i < json_array_size(value); i++) {
        DR_TRY(add_value(t, json_array_get(value, i), err));
    }
    return DR_OK;
}

static enum dr_code add_field(struct dr_document_filter *f, const char *path, const json_t *j,
                              struct dr_err *err)
{
    enum dr_filter_op op = DR_F_EQ;
    const char *name = first_name(j);
    json_t *value = nullptr;
    if (path[0] == '\0' || path[0] == '$') {
        return dr_fail(err, DR_INPUT, "this is not the name of a field");
    }
    if (json_is_null(j)) {
        return add_term(f, path, DR_F_IS_NULL, json_true(), err);
    }
    if (!find_operator(name, &op)) {
        const bool is_value = !json_is_object(j) || (name != nullptr && name[0] == '$');
        return is_value ? add_term(f, path, DR_F_EQ, j, err) : fail_operator(name, err);
    }
    json_object_foreach((json_t *)j, name, value)
    {
        if (!find_operator(name, &op)) {
            return fail_operator(name, err);
        }
        DR_TRY(add_term(f, path, op, value, err));
    }
    return DR_OK;
}

static void filter_destroy(struct dr_document_filter *f)
{
    for (uint32_t i = 0; f != nullptr && i < f->term_count; i++) {
        bson_destroy(f->term[i].meanings);
    }
    dr_free(f);
}

static enum dr_code read_filter(struct dr_document_filter *f, const json_t *json,
                                const struct dr_document_keys *ids, struct dr_err *err)
{
    if (json_object_size(json) == 0) {
        return dr_fail(err, DR_INPUT, "filter: an object like {\"field\": value} is needed");
    }
    DR_JSON_MEMBERS (path, value, json) {
        enum dr_code rc = add_field(f, path, value, err);
        if (rc != DR_OK) {
            dr_wrap(err, "filter.%.128s", path);
            return rc;
        }
    }
    for (const struct term *t = f->term; t < f->term + f->term_count; t++) {
        if (strcmp(t->path, "_id") == 0 && (t->op == DR_F_EQ || t->op == DR_F_IN)) {
            f->names_ids = true;
            return mongodb_give_keys(t->meanings, ids, err);
        }
    }
    return DR_OK;
}

static enum dr_code filter_create(const json_t *json, const struct dr_document_keys *ids,
                                  struct dr_document_filter **out, struct dr_err *err)
{
    *out = dr_calloc(1, sizeof **out);
    enum dr_code rc = read_filter(*out, json, ids, err);
    if (rc != DR_OK) {
        filter_destroy(*out);
        *out = nullptr;
    }
    return rc;
}

/* ---- matching ---- */

/* NaN is only equal to itself. */
static bool holds(enum dr_filter_op op, const bson_iter_t *value, const bson_iter_t *wanted)
{
    const int order = mongodb_compare(value, wanted);
    if (order == 0) {
        return op != DR_F_LT && op != DR_F_GT;
    }
    if (mongodb_is_nan(value) || mongodb_is_nan(wanted)) {
        return false;
    }
    return order < 0 ? op == DR_F_LT || op == DR_F_LE : op == DR_F_GT || op == DR_F_GE;
}

static bool applies_to(const bson_iter_t *wanted, const bson_iter_t *value)
{
    const char *other =
        BSON_ITER_HOLDS_DECIMAL128(value) ? MONGODB_FOR_NON_DECIMALS : MONGODB_FOR_DECIMALS;
    return mongodb_canonical(bson_iter_type(wanted)) == mongodb_canonical(bson_iter_type(value)) &&
           strcmp(bson_iter_key(wanted), other) != 0;
}

/* Whether one value is what the term looks for. For ne that is what it excludes: an equal value or
 * null. `value` is NULL for a missing field. */
static bool is_hit(struct term *t, const bson_iter_t *value)
{
    bson_iter_t wanted;
    const bool is_null_test = t->op == DR_F_IS_NULL || t->op == DR_F_NOT_NULL;
    t->has_field = t->has_field || value != nullptr;
    if (value == nullptr || BSON_ITER_HOLDS_NULL(value)) {
        return is_null_test || t->op == DR_F_NE;
    }
    if (!BSON_ITER_HOLDS_ARRAY(value)) {
        t->other_type = bson_iter_type(value);
    }
    const bool is_open = bson_iter_init(&wanted, t->meanings);
    while (is_open && bson_iter_next(&wanted)) {
        if (applies_to(&wanted, value)) {
            t->has_own_type = true;
            if (holds(t->op, value, &wanted)) {
                return true;
            }
        }
    }
    return false;
}

static bool find_in_document(struct term *t, bson_iter_t *members, const char *path);

/* `rest` is what is left of the path: empty, or a dot and more names. */
static bool find_in_value(struct term *t, const bson_iter_t *value, const char *rest)
{
    bson_iter_t child;
    const bool is_array = BSON_ITER_HOLDS_ARRAY(value);
    const bool has_children =
        (is_array || BSON_ITER_HOLDS_DOCUMENT(value)) && bson_iter_recurse(value, &child);
    if (!is_array || !has_children) {
        return *rest == '\0'  ? is_hit(t, value)
               : has_children ? find_in_document(t, &child, rest + 1)
                              : is_hit(t, nullptr);
    }
    bool is_found = *rest == '\0' && is_hit(t, value);
    const size_t name_bytes = *rest == '\0' ? 0 : strcspn(rest + 1, ".");
    while (!is_found && bson_iter_next(&child)) {
        if (*rest == '\0') {
            is_found = is_hit(t, &child);
            continue;
        }
        const bool is_at_position = bson_iter_key_len(&child) == name_bytes &&
                                    memcmp(bson_iter_key(&child), rest + 1, name_bytes) == 0;
        const char *after = rest + 1 + name_bytes;
        is_found = (BSON_ITER_HOLDS_DOCUMENT(&child) && find_in_value(t, &child, rest)) ||
                   (is_at_position &&
                    (*after == '\0' ? is_hit(t, &child) : find_in_value(t, &child, after)));
    }
    return is_found;
}

/* Moves `members`. An iterator that is passed by value would lose its alignment. */
static bool find_in_document(struct term *t, bson_iter_t *members, const char *path)
{
    const size_t bytes = strcspn(path, ".");
    return bson_iter_find_w_len(members, path, (int)bytes) ? find_in_value(t, members, path + bytes)
                                                           : is_hit(t, nullptr);
}

/* A malformed document matches, so that the caller goes on to report it. */
static bool filter_match(struct dr_document_filter *f, const void *document, size_t bytes)
{
    bson_t doc;
    bson_iter_t members;
    bool is_match = true;
    if (document == nullptr || !bson_init_static(&doc, document, bytes) ||
        !bson_iter_init(&members, &doc)) {
        return true;
    }
    f->has_documents = true;
    for (struct term *t = f->term; t < f->term + f->term_count; t++) {
        if (is_match || !t->has_own_type) {
            const bool is_negated = t->op == DR_F_NE || t->op == DR_F_NOT_NULL;
            bson_iter_t it = members;
            is_match = find_in_document(t, &it, t->path) != is_negated && is_match;
        }
    }
    return is_match;
}

static const char *type_name(bson_type_t type)
{
    static const char *const names[] = {
        [BSON_TYPE_DOUBLE] = "numbers",       [BSON_TYPE_UTF8] = "strings",
        [BSON_TYPE_DOCUMENT] = "documents",   [BSON_TYPE_BINARY] = "binary data",
        [BSON_TYPE_OID] = "ObjectIds",        [BSON_TYPE_BOOL] = "booleans",
        [BSON_TYPE_DATE_TIME] = "dates",      [BSON_TYPE_INT32] = "numbers",
        [BSON_TYPE_TIMESTAMP] = "timestamps", [BSON_TYPE_INT64] = "numbers",
        [BSON_TYPE_DECIMAL128] = "numbers",
    };
    return type < sizeof names / sizeof names[0] && names[type] != nullptr ? names[type]
                                                                           : "another type";
}

static enum dr_code filter_check(const struct dr_document_filter *f, struct dr_err *err)
{
    const bool has_seen_all = f->has_documents && !f->names_ids;
    for (const struct term *t = f->term; has_seen_all && t < f->term + f->term_count; t++) {
        if (!t->has_field && t->op != DR_F_IS_NULL) {
            return dr_fail(err, DR_INPUT, "filter: no archived document has the field \"%.128s\"",
                           t->path);
        }
        if (!t->has_own_type && t->other_type != BSON_TYPE_EOD && !bson_empty(t->meanings) &&
            t->op != DR_F_NE) {
            return dr_fail(err, DR_INPUT,
                           "filter.%.128s: the archived documents have %s there, and the value is "
                           "of another type",
                           t->path, type_name(t->other_type));
        }
    }
    return DR_OK;
}

const struct dr_document_ops *dr_store_mongodb_documents(struct dr_err *err)
{
    static const struct dr_document_ops ops = {
        .add_json = mongodb_document_add_json,
        .add_id_json = mongodb_document_add_id_json,
        .add_key = mongodb_document_add_key,
        .count_attached = mongodb_document_count_attached,
        .add_owner_key = mongodb_document_add_owner_key,
        .parse_key = mongodb_document_parse_key,
        .filter_create = filter_create,
        .filter_destroy = filter_destroy,
        .filter_match = filter_match,
        .filter_check = filter_check,
        .add_cleared = mongodb_document_add_cleared,
    };
    return &ops;
}
