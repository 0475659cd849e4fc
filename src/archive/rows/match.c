/* SPDX-License-Identifier: Apache-2.0 */
/* Compiles a query for each form of a table, and matches SQL rows with it. A value is refused only
 * if it fits no form. Runs on the reader's thread. */
#include "archive/rows/rows_private.h"

#include <string.h>
#include <strings.h>

/* ---- filters ---- */

static enum dr_code find_column(const struct dr_archived_table *table, const char *name,
                                uint32_t *out, struct dr_err *err)
{
    int (*const compares[])(const char *, const char *) = {strcmp, strcasecmp};
    const struct dr_sql_shape *shape = &table->shape;
    DR_AUTO(str) struct dr_str list = {};
    for (size_t k = 0; k < 2; k++) {
        for (*out = 0; *out < shape->column_count; ++*out) {
            if (compares[k](shape->column[*out].name, name) == 0) {
                return DR_OK;
            }
        }
    }
    for (uint32_t i = 0; i < shape->column_count; i++) {
        rows_list_name(&list, shape->column[i].name);
    }
    return dr_fail(err, DR_INPUT,
                   "filter: the archive of %.200s has no column \"%.200s\"; it has %s",
                   table->shown, name, dr_str_text(&list));
}

/* Whether value `i` of the term was written as an object, such as {"$text": "ff"}. */
static bool is_exact(const json_t *filter, const struct dr_term *term, uint32_t i)
{
    static const char *const names[] = {"eq", "ne", "lt", "le", "gt", "ge", "in"};
    const json_t *field = json_object_get(filter, term->field);
    const json_t *value = json_object_get(field, names[term->op]);
    return json_is_object(value == nullptr      ? field
                          : term->op == DR_F_IN ? json_array_get(value, i)
                                                : value);
}

static enum dr_code compile_value(const struct rows_table *table, uint32_t t, uint32_t i,
                                  const struct dr_value *value, bool is_exact_value,
                                  struct dr_arena *a, struct dr_err *err)
{
    enum dr_code result = DR_INPUT;
    for (size_t k = 0; k < table->form_count; k++) {
        const struct rows_form *form = table->form[k];
        const struct rows_term *term = &form->match->term[t];
        if (term->column == ROWS_ABSENT) {
            continue;
        }
        enum dr_code rc = rows_literal_make(&form->rule[term->column], value, is_exact_value, a,
                                            &term->literal[i], err);
        if (rc == DR_NOMEM) {
            return rc;
        }
        result = rc == DR_OK ? DR_OK : result;
    }
    if (result == DR_OK) {
        dr_err_clear(err);
    } else {
        dr_wrap(err, "filter");
    }
    return result;
}

static enum dr_code compile_term(const struct rows_table *table, const json_t *json,
                                 const struct dr_term *term, uint32_t t, struct dr_arena *a,
                                 struct dr_err *err)
{
    uint32_t column = 0;
    DR_TRY(find_column(&table->shown, term->field, &column, err));
    for (size_t k = 0; k < table->form_count; k++) {
        struct rows_match *m = table->form[k]->match;
        m->term[m->term_count++] = (struct rows_term){
            .op = term->op,
            .column = table->form[k]->position[column].column,
            .count = term->value_count,
            .literal = dr_arena_array(a, term->value_count + 1, sizeof(struct rows_literal))};
    }
    for (uint32_t i = 0; i < term->value_count; i++) {
        DR_TRY(compile_value(table, t, i, &term->value[i], is_exact(json, term, i), a, err));
    }
    return DR_OK;
}

/* MongoDB's "$gt" would be taken for a malformed value. */
static enum dr_code refuse_dollars(const json_t *filter, struct dr_err *err)
{
    static const char *const names[] = {"$eq", "$ne", "$lt", "$lte", "$gt", "$gte", "$in"};
    DR_JSON_MEMBERS (field, value, filter) {
        for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
            if (json_object_get(value, names[i]) != nullptr) {
                return dr_fail(
                    err, DR_INPUT,
                    "filter.%.200s: unknown comparison \"%s\"; use one of eq ne lt le gt "
                    "ge in is_null",
                    field, names[i]);
            }
        }
    }
    return DR_OK;
}

static enum dr_code compile_terms(const struct rows_table *table, const json_t *json,
                                  struct dr_arena *a, struct dr_err *err)
{
    const struct dr_filter *filter = nullptr;
    DR_TRY(refuse_dollars(json, err));
    DR_TRY(dr_filter_parse(json, a, &filter, err));
    for (size_t k = 0; k < table->form_count; k++) {
        struct rows_match *m = table->form[k]->match;
        m->term = dr_arena_array(a, filter->term_count, sizeof *m->term);
    }
    for (uint32_t t = 0; t < filter->term_count; t++) {
        DR_TRY(compile_term(table, json, &filter->term[t], t, a, err));
    }
    for (size_t k = 0; k < table->form_count; k++) {
        struct rows_form *form = table->form[k];
        if (!form->match->needs_key && !form->has_lent_key) {
            DR_TRY(rows_sql_keys_hint(form, form->match, err));
        }
    }
    return DR_OK;
}

static enum dr_code compile_filter(const struct rows_table *table, const json_t *json,
                                   struct dr_arena *a, struct dr_err *err)
{
    enum dr_code rc = compile_terms(table, json, a, err);
    return rc == DR_REFUSED ? DR_INPUT : rc;
}

/* An equality holds for any meaning of the literal, and an order for its first that fits. */
static bool compare_literal(const struct rows_typed *value, const struct rows_literal *literal,
                            bool wants_equality, int *order_out)
{
    bool is_compared = false;
    for (uint32_t i = 0; i < literal->count; i++) {
        const struct rows_typed *meaning = &literal->meaning[i];
        if (rows_typed_compare(value, meaning, order_out)) {
            is_compared = true;
            if (*order_out == 0 || !wants_equality || value->class != ROWS_BYTES) {
                break;
            }
        }
    }
    return is_compared;
}

static bool match_term(const struct rows_rule *rule, const struct rows_term *term,
                       const struct dr_value *value, struct rows_room *room)
{
    const bool wants_equality = term->op == DR_F_EQ || term->op == DR_F_IN || term->op == DR_F_NE;
    struct rows_typed typed;
    bool is_compared = false;
    int order = 0;
    for (uint32_t i = 0; i < term->count && !(is_compared && order == 0); i++) {
        const struct rows_literal *literal = &term->literal[i];
        if (i == 0 || literal->reading != literal[-1].reading) {
            rows_typed_read(rule, literal->reading, value, room, &typed);
        }
        is_compared = compare_literal(&typed, literal, wants_equality, &order);
    }
    switch (term->op) {
    case DR_F_EQ:
    case DR_F_IN:
        return is_compared && order == 0;
    case DR_F_NE:
        return !is_compared || order != 0;
    case DR_F_LT:
        return is_compared && order < 0;
    case DR_F_LE:
        return is_compared && order <= 0;
    case DR_F_GT:
        return is_compared && order > 0;
    case DR_F_GE:
        return is_compared && order >= 0;
    case DR_F_IS_NULL:
    case DR_F_NOT_NULL:
        break;
    }
    return term->op == DR_F_NOT_NULL;
}

bool rows_match_row(const struct rows_form *form, const struct dr_value *value,
                    struct rows_room *room)
{
    for (uint32_t i = 0; i < form->match->term_count; i++) {
        const struct rows_term *term = &form->match->term[i];
        const bool is_null = term->column == ROWS_ABSENT || value[term->column].type == DR_V_NULL;
        if (is_null ? term->op != DR_F_IS_NULL
                    : !match_term(&form->rule[term->column], term, &value[term->column], room)) {
            return false;
        }
    }
    return true;
}

/* ---- keys ---- */

static bool has_same_keys(const struct rows_form *a, const struct rows_form *b)
{
    if (a->decoder != nullptr) {
        return true;
    }
    const struct dr_sql_shape *x = &a->archived.shape;
    const struct dr_sql_shape *y = &b->archived.shape;
    bool is_same = x->key.count == y->key.count && a->old_key_parts == b->old_key_parts &&
                   a->has_lent_key == b->has_lent_key;
    for (uint32_t i = 0; is_same && i < x->key.count; i++) {
        const struct dr_sql_column *one = &x->column[x->key.at[i]];
        const struct dr_sql_column *other = &y->column[y->key.at[i]];
        is_same = one->type != nullptr && other->type != nullptr &&
                  strcmp(one->type, other->type) == 0 && strcmp(one->name, other->name) == 0 &&
                  one->charset == nullptr && other->charset == nullptr;
    }
    return is_same;
}

static enum dr_code compile_key(const struct rows_table *table, const char *text,
                                struct dr_arena *scratch, struct dr_err *err)
{
    enum dr_code result = DR_INPUT;
    for (size_t k = 0; k < table->form_count; k++) {
        const struct rows_form *form = table->form[k];
        struct rows_keys *keys = form->match->keys;
        if (keys != &form->match->own_keys) {
            continue;
        }
        dr_arena_reset(scratch);
        keys->typed++;
        enum dr_code rc = form->decoder != nullptr
                              ? form->decoder->parse_key(text, keys, err)
                              : rows_sql_keys_parse(form, text, scratch, keys, err);
        if (rc == DR_NOMEM) {
            return rc;
        }
        result = rc == DR_OK ? DR_OK : result;
    }
    if (result == DR_OK) {
        dr_err_clear(err);
    }
    return result;
}

static enum dr_code compile_keys(const struct rows_table *table, const struct dr_rows_query *query,
                                 struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *scratch = dr_arena_create(ROWS_ARENA_BYTES);
    for (size_t k = 0; k < table->form_count; k++) {
        struct rows_match *m = table->form[k]->match;
        m->needs_key = true;
        m->has_hints = !table->form[k]->has_lent_key;
        if (k > 0 && has_same_keys(table->form[k - 1], table->form[k])) {
            m->keys = table->form[k - 1]->match->keys;
        }
    }
    for (size_t i = 0; i < query->key_count; i++) {
        DR_TRY(compile_key(table, query->key[i], scratch, err));
    }
    return DR_OK;
}

/* ---- both ---- */

static enum dr_code create_state(const struct rows_form *form, const json_t *filter,
                                 struct dr_err *err)
{
    struct rows_match *m = form->match;
    struct rows_keys unused = {};
    enum dr_code rc =
        form->decoder->create(filter, m->needs_key ? &unused : m->keys, &m->state, err);
    m->has_hints = m->needs_key || m->keys->set.count > 0;
    rows_keys_fini(&unused);
    return rc;
}

/* {"as_typed": "40"} is a value that was typed without quotes. SQL rows and Redis keys read a text
 * by the type of its column. Elsewhere it is the text, or the number or boolean that it spells. */
static json_t *resolve_typed(const json_t *filter, enum dr_archived_kind kind)
{
    json_t *resolved = json_copy((json_t *)filter);
    DR_JSON_MEMBERS (field, value, filter) {
        json_t *text = json_object_get(value, "as_typed");
        if (json_is_string(text) && json_object_size(value) == 1) {
            json_t *other = kind == DR_ARCHIVED_SQL_ROW || kind == DR_ARCHIVED_KEY
                                ? nullptr
                                : json_loads(json_string_value(text), JSON_DECODE_ANY, nullptr);
            (void)json_object_set_new(resolved, field,
                                      other == nullptr ? json_incref(text)
                                                       : json_pack("{s:[Oo]}", "in", text, other));
        }
    }
    return resolved;
}

enum dr_code rows_match_compile(struct rows_table *table, const struct dr_rows_query *query,
                                struct dr_arena *a, struct dr_err *err)
{
    for (size_t k = 0; k < table->form_count; k++) {
        struct rows_match *m = dr_arena_alloc(a, sizeof *m);
        *m = (struct rows_match){.keys = &m->own_keys};
        table->form[k]->match = m;
    }
    json_t *filter = resolve_typed(query->filter, table->shown.kind);
    table->form[0]->match->filter = filter;
    DR_TRY(query->key_count > 0 ? compile_keys(table, query, err) : DR_OK);
    if (table->form[0]->decoder == nullptr) {
        return filter != nullptr ? compile_filter(table, filter, a, err) : DR_OK;
    }
    for (size_t k = 0; k < table->form_count; k++) {
        DR_TRY(create_state(table->form[k], filter, err));
    }
    return DR_OK;
}

void rows_match_release(struct rows_form *form)
{
    if (form->match != nullptr) {
        if (form->decoder != nullptr) {
            form->decoder->destroy(form->match->state);
        }
        rows_keys_fini(&form->match->own_keys);
        json_decref(form->match->filter);
        form->match = nullptr;
    }
}
