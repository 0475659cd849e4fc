/* SPDX-License-Identifier: Apache-2.0 */
/* Matches Redis keys against a neutral filter. One thread per filter.
 *
 * "value" is a string's contents, any member of a list, set or sorted set, or any field's value in
 * a hash or stream. "value.NAME" is that of one field. A number is compared with strings that spell
 * numbers. */
#include <inttypes.h>
#include <string.h>

#include "adapters/redis/description/keys_private.h"
#include "base/instant.h"
#include "base/words.h"
#include "data/filter.h"

constexpr size_t ARENA_BYTES = 4096;
constexpr size_t MODULE_TYPE_BYTES = 9;
constexpr size_t NUMBER_BYTES_MAX = 64;

enum column { KEY, TYPE, EXPIRY, VALUE };

struct term {
    enum column column;
    const char *field; /* of a hash or stream; NULL: any */
    enum dr_filter_op op;
    uint32_t value_count;
    struct dr_value *value;  /* BLOB for all strings */
    bool has_value, has_hit; /* in the current key */
};

struct keys_filter {
    struct dr_arena *arena;
    uint32_t term_count;
    struct term term[DR_FILTER_TERMS_MAX];
    bool reads_value;
    size_t prefix_bytes; /* of a string: enough to compare it */
    struct dr_str prefix;
};

/* ---- reading the filter ---- */

static enum dr_code find_column(const char *name, struct term *t, struct dr_err *err)
{
    static const char *const names[] = {
        [KEY] = "key", [TYPE] = "type", [EXPIRY] = "expires_at", [VALUE] = "value"};
    if (dr_starts_with(name, "value.")) {
        t->field = name + strlen("value.");
        name = "value";
    }
    for (t->column = KEY; t->column <= VALUE; t->column++) {
        if (strcmp(name, names[t->column]) == 0) {
            return DR_OK;
        }
    }
    return dr_fail(err, DR_INPUT,
                   "keys can be filtered by key, type, value, value.FIELD and "
                   "expires_at");
}

static enum dr_code fit_instant(struct keys_filter *f, struct dr_value *v, struct dr_err *err)
{
    const char *text = v->type != DR_V_TEXT
                           ? ""
                           : dr_arena_printf(f->arena, "%.*s", (int)v->len, (const char *)v->data);
    v->type = DR_V_INT;
    return dr_parse_instant(text, &v->i)
               ? DR_OK
               : dr_fail(err, DR_INPUT,
                         "\"%.64s\" is not a time; write one such as \"2030-01-31T10:00:00Z\"",
                         text);
}

static enum dr_code fit_value(struct keys_filter *f, const struct term *t, struct dr_value *v,
                              struct dr_err *err)
{
    if (t->column == EXPIRY) {
        return fit_instant(f, v, err);
    }
    if (t->column == VALUE && (v->type == DR_V_INT || v->type == DR_V_REAL)) {
        return DR_OK;
    }
    if (v->type == DR_V_INT) {
        v->data = dr_arena_printf(f->arena, "%" PRId64, v->i);
        v->len = strlen(v->data);
    } else if (v->type != DR_V_TEXT && v->type != DR_V_BLOB) {
        return dr_fail(err, DR_INPUT, "the value must be a string");
    }
    v->type = DR_V_BLOB;
    f->prefix_bytes = v->len < f->prefix_bytes ? f->prefix_bytes : v->len + 1;
    if (t->column == TYPE && v->len != MODULE_TYPE_BYTES &&
        keys_kind_of((struct dr_span){v->data, v->len}) == KEYS_DUMP) {
        return dr_fail(err, DR_INPUT,
                       "\"%.*s\" is not a type; use string, list, set, zset, hash or stream",
                       (int)(v->len < 64 ? v->len : 64), (const char *)v->data);
    }
    return DR_OK;
}

static enum dr_code add_term(struct keys_filter *f, const struct dr_term *given, struct dr_err *err)
{
    struct term *t = &f->term[f->term_count++];
    *t = (struct term){.op = given->op, .value_count = given->value_count};
    enum dr_code rc = find_column(given->field, t, err);
    if (rc == DR_OK && t->value_count > 0) {
        t->value = dr_arena_memdup(f->arena, given->value, t->value_count * sizeof *t->value);
    }
    for (uint32_t i = 0; rc == DR_OK && i < t->value_count; i++) {
        rc = fit_value(f, t, &t->value[i], err);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "filter.%.128s", given->field);
    }
    f->reads_value = f->reads_value || t->column == VALUE;
    return rc;
}

static bool give_hints(const struct keys_filter *f, struct rows_keys *hints)
{
    for (const struct term *t = f->term; t < f->term + f->term_count; t++) {
        if (t->column != KEY || (t->op != DR_F_EQ && t->op != DR_F_IN)) {
            continue;
        }
        bool is_ok = true;
        for (uint32_t i = 0; is_ok && i < t->value_count; i++) {
            is_ok = rows_keys_add(hints, t->value[i].data, t->value[i].len);
        }
        return is_ok;
    }
    return true;
}

enum dr_code keys_filter_create(const json_t *json, struct rows_keys *hints,
                                struct keys_filter **out, struct dr_err *err)
{
    const struct dr_filter *given = nullptr;
    struct keys_filter *f = dr_calloc(1, sizeof *f);
    *out = nullptr;
    f->arena = dr_arena_create(ARENA_BYTES);
    f->prefix_bytes = NUMBER_BYTES_MAX;
    enum dr_code rc = dr_filter_parse(json, f->arena, &given, err);
    for (uint32_t i = 0; rc == DR_OK && i < given->term_count; i++) {
        rc = add_term(f, &given->term[i], err);
    }
    if (rc == DR_OK && !give_hints(f, hints)) {
        rc = dr_fail_nomem(err);
    }
    if (rc != DR_OK) {
        keys_filter_destroy(f);
        return rc;
    }
    *out = f;
    return DR_OK;
}

void keys_filter_destroy(struct keys_filter *f)
{
    if (f != nullptr) {
        dr_arena_destroy(f->arena);
        dr_str_fini(&f->prefix);
        dr_free(f);
    }
}

/* ---- matching ---- */

/* For ne, a hit is an equal value. */
static void note_order(struct term *t, int order)
{
    t->has_hit = t->has_hit || (order == 0  ? t->op != DR_F_LT && t->op != DR_F_GT
                                : order < 0 ? t->op == DR_F_LT || t->op == DR_F_LE
                                            : t->op == DR_F_GT || t->op == DR_F_GE);
}

static void note_string(struct term *t, struct dr_span text)
{
    t->has_value = true;
    for (uint32_t i = 0; i < t->value_count && !t->has_hit; i++) {
        struct dr_value found = {.type = DR_V_BLOB, .data = text.at, .len = text.bytes};
        if (t->value[i].type == DR_V_BLOB || keys_parse_number(text, &found)) {
            note_order(t, dr_value_compare(&found, &t->value[i]));
        }
    }
}

static void note_expiry(struct term *t, int64_t expires_ms)
{
    t->has_value = true;
    for (uint32_t i = 0; i < t->value_count; i++) {
        note_order(t, (expires_ms > t->value[i].i) - (expires_ms < t->value[i].i));
    }
}

/* `name` is NULL for a member that has none. */
static void note_member(struct keys_filter *f, const struct dr_span *name, struct dr_span text)
{
    for (struct term *t = f->term; t < f->term + f->term_count; t++) {
        if (t->column == VALUE &&
            (t->field == nullptr || (name != nullptr && name->bytes == strlen(t->field) &&
                                     memcmp(name->at, t->field, name->bytes) == 0))) {
            note_string(t, text);
        }
    }
}

static void note_element(struct keys_filter *f, enum keys_kind kind, struct dr_element *e)
{
    const struct dr_span first = dr_element_string(e);
    if (kind == KEYS_STRING) {
        dr_str_addn(&f->prefix, first.at, first.bytes);
    } else if (kind == KEYS_HASH) {
        note_member(f, &first, dr_element_string(e));
    } else if (kind != KEYS_STREAM) {
        note_member(f, nullptr, first);
    } else {
        while (first.bytes > 0 && e->strings.bytes > 0) {
            const struct dr_span name = dr_element_string(e);
            note_member(f, &name, dr_element_string(e));
        }
    }
}

static enum dr_code note_value(struct keys_filter *f, struct keys_value *v, struct dr_err *err)
{
    struct dr_element e;
    enum dr_code rc = keys_value_rewind(v, err);
    bool has_more = rc == DR_OK && v->kind < KEYS_DUMP;
    dr_str_clear(&f->prefix);
    while (has_more && f->prefix.len < f->prefix_bytes) {
        rc = keys_value_next(v, &e, &has_more, err);
        if (has_more) {
            note_element(f, v->kind, &e);
        }
    }
    if (v->kind == KEYS_STRING) {
        note_member(f, nullptr, (struct dr_span){dr_str_text(&f->prefix), f->prefix.len});
    }
    for (struct term *t = f->term; t < f->term + f->term_count; t++) {
        const bool is_null_test = t->op == DR_F_IS_NULL || t->op == DR_F_NOT_NULL;
        if (t->column == VALUE && t->field == nullptr && is_null_test) { /* also an empty stream */
            t->has_value = v->kind != KEYS_UNKNOWN;
        }
    }
    return rc;
}

static bool holds(const struct term *t)
{
    if (t->op == DR_F_IS_NULL || t->op == DR_F_NOT_NULL) {
        return t->has_value == (t->op == DR_F_NOT_NULL);
    }
    return t->has_value && t->has_hit != (t->op == DR_F_NE);
}

enum dr_code keys_filter_match(struct keys_filter *f, struct dr_span key, struct keys_value *v,
                               bool *is_match_out, struct dr_err *err)
{
    *is_match_out = false;
    for (struct term *t = f->term; t < f->term + f->term_count; t++) {
        t->has_value = t->has_hit = false;
        if (t->column == KEY || (t->column == TYPE && v->type.bytes > 0)) {
            note_string(t, t->column == KEY ? key : v->type);
        } else if (t->column == EXPIRY && v->expires_ms >= 0) {
            note_expiry(t, v->expires_ms);
        }
        if (t->column != VALUE && !holds(t)) {
            return DR_OK;
        }
    }
    enum dr_code rc = f->reads_value ? note_value(f, v, err) : DR_OK;
    *is_match_out = rc == DR_OK;
    for (const struct term *t = f->term; t < f->term + f->term_count; t++) {
        *is_match_out = *is_match_out && holds(t);
    }
    return rc;
}
