/* SPDX-License-Identifier: Apache-2.0 */
/* Converts or refuses filter values whose type differs from their column's. Pure. */
#include "store/filter_fit.h"

#include <float.h>
#include <inttypes.h>
#include <string.h>

static const char *const remedies[] = {
    [DR_FIELD_NUMBER] = "write a number",
    [DR_FIELD_TEXT] = "write text in quotes, which is ordered by its bytes (\"10\" before \"9\")",
    [DR_FIELD_LITERAL] = "write a value of that type in quotes",
    [DR_FIELD_BLOB] = "write {\"$blob\": \"HEX\"}",
    [DR_FIELD_BOOL] = "write true or false",
    [DR_FIELD_TAGGED] = "write a value of that type, as in ISODate(\"...\") or UUID(\"...\")",
};

enum dr_field_class dr_filter_value_class(const struct dr_value *v)
{
    switch (v->type) {
    case DR_V_INT:
    case DR_V_REAL:
        return DR_FIELD_NUMBER;
    case DR_V_TEXT:
        return DR_FIELD_TEXT;
    case DR_V_BLOB:
        return DR_FIELD_BLOB;
    case DR_V_MIN:
    case DR_V_NULL:
    case DR_V_MAX:
    case DR_V_TAGGED:
        break;
    }
    return DR_FIELD_ANY;
}

/* Only 64-bit integers, and plain decimals that fit a double, convert exactly. */
static bool text_to_number(struct dr_value *v)
{
    if (v->type != DR_V_TEXT || v->len == 0) {
        return false;
    }
    DR_AUTO(json) json_t *j = json_loadb(v->data, v->len, JSON_DECODE_ANY, nullptr);
    if (json_is_integer(j)) {
        *v = (struct dr_value){.type = DR_V_INT, .i = json_integer_value(j)};
    } else if (json_is_real(j) && v->len <= DBL_DIG + 1 &&
               memchr(v->data, 'e', v->len) == nullptr && memchr(v->data, 'E', v->len) == nullptr) {
        *v = (struct dr_value){.type = DR_V_REAL, .r = json_real_value(j)};
    }
    return v->type != DR_V_TEXT;
}

static bool integer_to_bool(struct dr_value *v)
{
    static const uint8_t tagged[2][2] = {{DR_TAG_BOOL, 0}, {DR_TAG_BOOL, 1}};
    if (v->type != DR_V_INT || (v->i != 0 && v->i != 1)) {
        return false;
    }
    *v = (struct dr_value){.type = DR_V_TAGGED, .data = tagged[v->i], .len = sizeof tagged[0]};
    return true;
}

static void integer_to_text(struct dr_arena *a, struct dr_value *v)
{
    const char *text = dr_arena_printf(a, "%" PRId64, v->i);
    *v = (struct dr_value){.type = DR_V_TEXT, .data = text, .len = strlen(text)};
}

static enum dr_code refuse(const char *field, const struct dr_field_type *type,
                           const struct dr_value *v, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str shown = {};
    dr_value_print(v, &shown);
    return dr_fail(err, DR_INPUT, "column \"%s\" is of type %s and cannot be compared with %s; %s",
                   field, type->name, dr_str_text(&shown), remedies[type->class]);
}

enum dr_code dr_filter_fit_value(const char *field, enum dr_filter_op op,
                                 const struct dr_field_type *type, struct dr_arena *a,
                                 struct dr_value *v, struct dr_err *err)
{
    enum dr_field_class own = dr_filter_value_class(v);
    bool fits = false;
    if (own == type->class || own == DR_FIELD_ANY) {
        return DR_OK;
    }
    switch (type->class) {
    case DR_FIELD_ANY:
        return DR_OK;
    case DR_FIELD_MOSTLY_NUMBER:
        (void)text_to_number(v);
        return DR_OK;
    case DR_FIELD_NUMBER:
        fits = text_to_number(v);
        break;
    case DR_FIELD_TEXT:
        /* Only equality is exact: numbers and texts are ordered differently. */
        if (v->type == DR_V_INT && (op == DR_F_EQ || op == DR_F_NE || op == DR_F_IN)) {
            integer_to_text(a, v);
            return DR_OK;
        }
        break;
    case DR_FIELD_LITERAL:
        fits = own == DR_FIELD_TEXT;
        break;
    case DR_FIELD_BOOL:
        fits = integer_to_bool(v);
        break;
    case DR_FIELD_BLOB:
    case DR_FIELD_TAGGED:
        break;
    }
    return fits ? DR_OK : refuse(field, type, v, err);
}

enum dr_code dr_filter_keep_error(enum dr_code rc, struct dr_arena *a, struct dr_collection *c,
                                  struct dr_err *err)
{
    if (rc != DR_INPUT) {
        return rc;
    }
    c->filter_error = dr_arena_strdup(a, err->msg);
    dr_err_clear(err);
    return DR_OK;
}

static enum dr_code fit_term(struct dr_term *t, const struct dr_field_type *type,
                             struct dr_arena *a, struct dr_err *err)
{
    if (t->value_count == 0 || type->class == DR_FIELD_ANY) {
        return DR_OK;
    }
    struct dr_value *value = dr_arena_memdup(a, t->value, t->value_count * sizeof *value);
    t->value = value;
    for (uint32_t i = 0; i < t->value_count; i++) {
        DR_TRY(dr_filter_fit_value(t->field, t->op, type, a, &value[i], err));
    }
    return DR_OK;
}

enum dr_code dr_filter_fit(const struct dr_filter *f, const struct dr_field_type *type,
                           struct dr_arena *a, struct dr_collection *c, struct dr_err *err)
{
    struct dr_filter *fitted = dr_arena_memdup(a, f, sizeof *f);
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; rc == DR_OK && i < f->term_count; i++) {
        rc = fit_term(&fitted->term[i], &type[i], a, err);
    }
    c->filter = rc == DR_OK ? fitted : f;
    return dr_filter_keep_error(rc, a, c, err);
}
