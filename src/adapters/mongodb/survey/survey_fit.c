/* SPDX-License-Identifier: Apache-2.0 */
/* Settles a filter's meaning during the survey: values are fitted to the types of their fields, and
 * $$NOW becomes the server's present time. A field has a type only if all documents agree on it.
 * Reads only. */
#include <string.h>
#include <time.h>

#include "adapters/mongodb/survey/survey_private.h"
#include "base/clock.h"
#include "base/instant.h"
#include "store/filter_fit.h"

static struct dr_field_type type_of(bson_type_t type)
{
    static const struct {
        bson_type_t bson;
        struct dr_field_type type; /* named as $type takes it */
    } types[] = {
        {BSON_TYPE_INT32, {DR_FIELD_NUMBER, "number"}},
        {BSON_TYPE_INT64, {DR_FIELD_NUMBER, "number"}},
        {BSON_TYPE_DOUBLE, {DR_FIELD_NUMBER, "number"}},
        {BSON_TYPE_DECIMAL128, {DR_FIELD_NUMBER, "number"}},
        {BSON_TYPE_UTF8, {DR_FIELD_TEXT, "string"}},
        {BSON_TYPE_BOOL, {DR_FIELD_BOOL, "bool"}},
        {BSON_TYPE_DATE_TIME, {DR_FIELD_TAGGED, "date"}},
        {BSON_TYPE_TIMESTAMP, {DR_FIELD_TAGGED, "timestamp"}},
        {BSON_TYPE_OID, {DR_FIELD_TAGGED, "objectId"}},
        {BSON_TYPE_BINARY, {DR_FIELD_TAGGED, "binData"}},
    };
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (types[i].bson == type) {
            return types[i].type;
        }
    }
    return (struct dr_field_type){DR_FIELD_ANY, nullptr};
}

/* The type of a field in one document; the others are only asked when a value disagrees. */
struct field {
    const char *name;
    struct dr_field_type type;
    bool is_searched; /* perhaps too briefly to find a sample */
    bool is_sampled, is_confirmed;
};

/* Takes the query. With `is_brief`, a search that takes too long finds nothing. */
static enum dr_code find_one(struct mongodb_store *s, bson_t *query, bool is_brief, bson_t **out,
                             struct dr_err *err)
{
    enum dr_code rc = mongodb_find_match(s, query, !is_brief, out, err);
    bson_destroy(query);
    return rc;
}

static bool disagrees(const struct field *f, struct dr_field_type own)
{
    return f->type.class != DR_FIELD_ANY && strcmp(f->type.name, own.name) != 0;
}

/* Learns as much about the field as a value of the type `own` needs. */
static enum dr_code learn_type(struct mongodb_store *s, struct field *f, struct dr_field_type own,
                               bool is_brief, struct dr_err *err)
{
    bson_t *doc = nullptr;
    bson_iter_t it;
    enum dr_code rc = DR_OK;
    if (!f->is_sampled && !(is_brief && f->is_searched)) {
        rc = find_one(s, BCON_NEW(f->name, "{", "$ne", BCON_NULL, "}"), is_brief, &doc, err);
        if (doc != nullptr && mongodb_find_path(doc, f->name, &it)) {
            f->type = type_of(bson_iter_type(&it));
        }
        f->is_sampled = doc != nullptr || !is_brief;
        f->is_searched = true;
        bson_destroy(doc);
        doc = nullptr;
    }
    DR_TRY(rc);
    if (f->is_confirmed || !disagrees(f, own)) {
        return DR_OK;
    }
    f->is_confirmed = true;
    /* $type also matches the elements of an array, which can be of any type. */
    rc = find_one(s,
                  BCON_NEW("$or", "[", "{", f->name, "{", "$ne", BCON_NULL, "$not", "{", "$type",
                           BCON_UTF8(f->type.name), "}", "}", "}", "{", f->name, "{", "$type",
                           BCON_UTF8(own.name), "}", "}", "]"),
                  false, &doc, err);
    if (doc != nullptr) {
        f->type.class = DR_FIELD_ANY;
    }
    bson_destroy(doc);
    return rc;
}

/* For a string or number, which dr_filter_fit_value may convert. Under a negation, a value that is
 * not converted would select too much, so the search for the field is not cut short. */
static enum dr_code learn_for_plain(struct mongodb_store *s, struct field *f,
                                    const struct dr_value *v, bool is_negated, struct dr_err *err)
{
    return learn_type(s, f, type_of(v->type == DR_V_TEXT ? BSON_TYPE_UTF8 : BSON_TYPE_INT64),
                      !is_negated, err);
}

/* Refuses a value that states its type, if the field has another. Such a value is not converted. */
static enum dr_code check_typed(struct mongodb_store *s, struct field *f, bson_type_t type,
                                struct dr_err *err)
{
    struct dr_field_type own = type == BSON_TYPE_DOCUMENT
                                   ? (struct dr_field_type){DR_FIELD_TAGGED, "object"}
                                   : type_of(type == BSON_TYPE_REGEX ? BSON_TYPE_UTF8 : type);
    if (own.class == DR_FIELD_ANY || (f->is_searched && !f->is_sampled)) {
        return DR_OK;
    }
    DR_TRY(learn_type(s, f, own, true, err));
    if (!disagrees(f, own)) {
        return DR_OK;
    }
    const bool is_age_of_id = type == BSON_TYPE_DATE_TIME && strcmp(f->type.name, "objectId") == 0;
    return dr_fail(err, DR_INPUT,
                   "field \"%.128s\" is of type %s and cannot be compared with a value of type %s; "
                   "write %s",
                   f->name, f->type.name, type == BSON_TYPE_REGEX ? "regex" : own.name,
                   is_age_of_id                 ? "ObjectId.createFromTime(SECONDS)"
                   : type == BSON_TYPE_DOCUMENT ? "operators with a $, such as $lt"
                                                : "a value of the field's type");
}

static enum dr_code learn_for_neutral(struct mongodb_store *s, struct field *f,
                                      const struct dr_value *v, bool is_negated, struct dr_err *err)
{
    if (v->type != DR_V_TAGGED && v->type != DR_V_BLOB) {
        return learn_for_plain(s, f, v, is_negated, err);
    }
    DR_AUTO(document) bson_t doc = BSON_INITIALIZER;
    bson_iter_t it;
    if (mongodb_value_append(&doc, "v", v) && bson_iter_init_find(&it, &doc, "v")) {
        DR_TRY(check_typed(s, f, bson_iter_type(&it), err));
    }
    return DR_OK;
}

static bool has_only_binaries(const struct dr_term *t)
{
    for (uint32_t i = 0; i < t->value_count; i++) {
        if (t->value[i].type != DR_V_BLOB && t->value[i].type != DR_V_TAGGED) {
            return false;
        }
    }
    return true;
}

enum dr_code mongodb_fit_neutral(struct mongodb_store *s, const struct dr_filter *f,
                                 struct dr_arena *a, struct dr_collection *c, bson_t **query_out,
                                 struct dr_err *err)
{
    struct dr_field_type type[DR_FILTER_TERMS_MAX];
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; i < f->term_count; i++) {
        struct field field = {.name = f->term[i].field};
        for (uint32_t k = 0; rc == DR_OK && k < f->term[i].value_count; k++) {
            rc = learn_for_neutral(s, &field, &f->term[i].value[k], f->term[i].op == DR_F_NE, err);
        }
        type[i] = field.type;
        if (type[i].class == DR_FIELD_TAGGED && strcmp(type[i].name, "binData") == 0) {
            type[i].class = has_only_binaries(&f->term[i]) ? DR_FIELD_BLOB : DR_FIELD_TAGGED;
        }
    }
    if (rc == DR_OK) {
        DR_TRY(dr_filter_fit(f, type, a, c, err));
    } else {
        c->filter = f;
        rc = dr_filter_keep_error(rc, a, c, err);
    }
    return rc == DR_OK ? mongodb_query_from_filter(c->filter, query_out, err) : rc;
}

/* ---- filters in extended JSON ---- */

struct rewrite {
    struct mongodb_store *store;
    struct dr_arena *arena;
    json_t *now; /* read at the first $$NOW */
};

/* What a JSON value means at its place in the filter. */
struct location {
    enum { IN_QUERY, IN_FIELD, IN_OPERAND, IN_EXPRESSION, IN_OTHER } kind;
    struct field *field;
    enum dr_filter_op op;
    bool is_negated;
};

static enum dr_code read_clock(struct rewrite *w, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    bson_iter_t it;
    DR_AUTO(bson) bson_t *command = BCON_NEW("isMaster", BCON_INT32(1));
    DR_TRY(mongodb_run(w->store, "admin", command, false, false, &reply, "isMaster", err));
    int64_t ms = bson_iter_init_find(&it, &reply, "localTime") ? bson_iter_date_time(&it) : 0;
    if (ms <= 0) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "the server does not report its time; write a date in place of $$NOW");
    }
    char text[40];
    w->now = json_pack("{s:s}", "$date", dr_wall_text(ms, text, sizeof text));
    return DR_OK;
}

static enum dr_code fit_operand(struct rewrite *w, struct location at, const json_t *j,
                                json_t **out, struct dr_err *err)
{
    struct dr_value v;
    DR_TRY(dr_value_from_json(j, w->arena, &v, err));
    DR_TRY(learn_for_plain(w->store, at.field, &v, at.is_negated, err));
    DR_TRY(dr_filter_fit_value(at.field->name, at.op, &at.field->type, w->arena, &v, err));
    *out = at.field->type.class == DR_FIELD_BOOL ? json_boolean(json_integer_value(j) != 0)
                                                 : dr_value_to_json(&v);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

/* Is it a value that is neither a string nor a number, and not an object of operators? */
static bool is_typed(const json_t *j)
{
    static const char *const keys[] = {
        "$date",      "$oid",        "$uuid",         "$binary",        "$timestamp",
        "$numberInt", "$numberLong", "$numberDouble", "$numberDecimal", "$regularExpression"};
    const char *first = json_object_iter_key(json_object_iter((json_t *)j));
    for (size_t i = 0; first != nullptr && i < sizeof keys / sizeof keys[0]; i++) {
        if (strcmp(first, keys[i]) == 0) {
            return true;
        }
    }
    return json_is_boolean(j) || (first != nullptr && first[0] != '$');
}

static enum dr_code check_operand(struct rewrite *w, struct field *f, const json_t *j,
                                  struct dr_err *err)
{
    DR_AUTO(document) bson_t doc = BSON_INITIALIZER;
    bson_iter_t it;
    DR_TRY(mongodb_append_json(&doc, "v", j, err));
    if (bson_iter_init_find(&it, &doc, "v")) {
        DR_TRY(check_typed(w->store, f, bson_iter_type(&it), err));
    }
    return DR_OK;
}

/* The place of the member `field->name` of an object that stands at `at`. */
static struct location enter_member(struct location at, struct field *field)
{
    static const struct {
        const char *name;
        enum dr_filter_op op;
    } comparisons[] = {{"$eq", DR_F_EQ}, {"$ne", DR_F_NE},  {"$lt", DR_F_LT}, {"$lte", DR_F_LE},
                       {"$gt", DR_F_GT}, {"$gte", DR_F_GE}, {"$in", DR_F_IN}, {"$nin", DR_F_IN}};
    const char *key = field->name;
    if (at.kind == IN_QUERY && key[0] != '$') {
        return (struct location){.kind = IN_FIELD, .field = field, .op = DR_F_EQ};
    }
    if (at.kind == IN_QUERY && strcmp(key, "$expr") == 0) {
        return (struct location){.kind = IN_EXPRESSION};
    }
    for (size_t i = 0; at.kind == IN_FIELD && i < sizeof comparisons / sizeof comparisons[0]; i++) {
        if (strcmp(key, comparisons[i].name) == 0) {
            return (struct location){
                .kind = IN_OPERAND, .field = at.field, .op = comparisons[i].op};
        }
    }
    bool is_logical = strcmp(key, "$and") == 0 || strcmp(key, "$or") == 0 ||
                      strcmp(key, "$nor") == 0 || strcmp(key, "$not") == 0;
    bool stays = at.kind == IN_EXPRESSION ? strcmp(key, "$literal") != 0 : is_logical;
    return stays ? at : (struct location){.kind = IN_OTHER};
}

static bool negates(const char *key)
{
    return strcmp(key, "$ne") == 0 || strcmp(key, "$nin") == 0 || strcmp(key, "$not") == 0 ||
           strcmp(key, "$nor") == 0;
}

/* Rewrites containers in place. *out is set when `j` itself must be replaced. */
static enum dr_code rewrite(struct rewrite *w, struct location at, json_t *j, json_t **out,
                            struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    const char *date = dr_json_get_text(j, "$date");
    dr_wall_ms unused = 0;
    *out = nullptr;
    if (date != nullptr &&
        !dr_parse_instant(date, &unused)) { /* libbson moves on to the next month */
        return dr_fail(err, DR_INPUT, "the date \"%.64s\" does not exist", date);
    }
    if (at.field != nullptr && is_typed(j)) {
        rc = check_operand(w, at.field, j, err);
    }
    if (at.field != nullptr && (json_is_string(j) || json_is_number(j))) {
        return fit_operand(w, at, j, out, err);
    }
    if (at.kind == IN_EXPRESSION && json_is_string(j) &&
        strcmp(json_string_value(j), "$$NOW") == 0) {
        rc = w->now == nullptr ? read_clock(w, err) : DR_OK;
        *out = json_incref(w->now);
        return rc;
    }
    DR_TRY(rc);
    if (at.kind == IN_FIELD && json_object_get(j, "$regex") != nullptr) {
        DR_TRY(check_typed(w->store, at.field, BSON_TYPE_REGEX, err));
    }
    json_t *changed = nullptr;
    bool is_list = at.field == nullptr || at.op == DR_F_IN;
    for (size_t i = 0; rc == DR_OK && is_list && i < json_array_size(j); i++) {
        rc = rewrite(w, at, json_array_get(j, i), &changed, err);
        if (changed != nullptr) {
            (void)json_array_set_new(j, i, changed);
        }
    }
    for (void *it = json_object_iter(j); rc == DR_OK && it != nullptr;
         it = json_object_iter_next(j, it)) {
        struct field field = {.name = json_object_iter_key(it)};
        struct location inner = enter_member(at, &field);
        inner.is_negated = at.is_negated || negates(field.name);
        rc = rewrite(w, inner, json_object_iter_value(it), &changed, err);
        if (changed != nullptr) {
            (void)json_object_iter_set_new(j, it, changed);
        }
    }
    return rc;
}

enum dr_code mongodb_fit_native(struct mongodb_store *s, const json_t *filter, struct dr_arena *a,
                                struct dr_collection *c, bson_t **query_out, struct dr_err *err)
{
    struct rewrite w = {.store = s, .arena = a};
    DR_AUTO(json) json_t *copy = json_deep_copy(filter);
    json_t *unused = nullptr;
    if (copy == nullptr) {
        return dr_fail_text(err);
    }
    enum dr_code rc = rewrite(&w, (struct location){.kind = IN_QUERY}, copy, &unused, err);
    rc = dr_filter_keep_error(rc, a, c, err);
    DR_AUTO(free) char *text = dr_json_text_in_order(copy);
    c->filter_text = text == nullptr ? nullptr : dr_arena_strdup(a, text);
    if (rc == DR_OK) {
        rc = c->filter_text == nullptr ? dr_fail_text(err)
                                       : mongodb_filter_from_json(copy, query_out, err);
    }
    json_decref(w.now);
    return rc;
}
