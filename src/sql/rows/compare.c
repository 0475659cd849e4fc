/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether two values of a column are equal, and finds items by their values. */
#include <string.h>
#include <xxhash.h>

#include "base/array.h"
#include "data/value.h"
#include "sql/rows/rows_private.h"

struct dr_value sql_rows_trim(const struct dr_value *v)
{
    static const char midnight[] = " 00:00:00";
    struct dr_value trimmed = *v;
    const char *text = v->data;
    size_t len = v->len;
    if (v->type != DR_V_TEXT) {
        return trimmed;
    }
    size_t fraction = len;
    while (fraction > 0 && text[fraction - 1] >= '0' && text[fraction - 1] <= '9') {
        fraction--;
    }
    if (fraction > 1 && text[fraction - 1] == '.') {
        while (len > fraction && text[len - 1] == '0') {
            len--;
        }
        len -= len == fraction;
    }
    size_t tail = sizeof midnight - 1;
    trimmed.len = len > tail && memcmp(text + len - tail, midnight, tail) == 0 ? len - tail : len;
    return trimmed;
}

/* MySQL reads the decimal 1.50 of a document back from its text as the double 1.5. MariaDB's JSON
 * is a text type, and is compared byte for byte. */
static bool is_parsed_json(const struct sql_run *r, const struct sql_pair *p)
{
    return r->x.dialect == DR_SQL_MARIADB && p->to != nullptr &&
           strcmp(p->to->base_type, "json") == 0;
}

/* Appends JSON text without the zeros at the end of its numbers' fractions. */
static void add_trimmed_json(const char *text, size_t len, struct dr_str *out)
{
    bool is_in_string = false;
    size_t from = 0;
    for (size_t i = 0; i < len; i++) {
        if (is_in_string && text[i] == '\\') {
            i++;
        } else if (text[i] == '"') {
            is_in_string = !is_in_string;
        } else if (!is_in_string && text[i] == '.') {
            size_t kept = i + 1;
            for (; i + 1 < len && text[i + 1] >= '0' && text[i + 1] <= '9'; i++) {
                kept = text[i + 1] == '0' ? kept : i + 2;
            }
            dr_str_addn(out, text + from, kept - from);
            from = i + 1;
        }
    }
    dr_str_addn(out, text + from, len - from);
}

/* Each value ends with its type and length, so that a sequence of them is unambiguous. */
void sql_rows_add_canonical(const struct sql_run *r, const struct sql_pair *p,
                            const struct dr_value *v, struct dr_str *out)
{
    size_t from = out->len;
    uint64_t end[2] = {0, v->type};
    struct dr_value real;
    if (p->is_foreign && sql_rows_read_float(p->to, v, &real)) {
        v = &real;
    }
    if (dr_value_has_bytes(v) && v->len > 0 && is_parsed_json(r, p)) {
        add_trimmed_json(v->data, v->len, out);
    } else if (dr_value_has_bytes(v)) {
        dr_str_addn(out, v->len == 0 ? "" : v->data,
                    p->ignores_zeros ? sql_rows_trim(v).len : v->len);
    } else if (v->type == DR_V_INT && p->is_loose) {
        sql_rows_add_integer(v->i, out);
    } else if (v->type == DR_V_REAL && p->is_loose) {
        sql_rows_add_real(v->r, out);
    } else if (v->type == DR_V_INT || v->type == DR_V_REAL) {
        memcpy(&end[0], v->type == DR_V_INT ? (const void *)&v->i : &v->r, sizeof end[0]);
    }
    /* One column of SQLite can hold 1 and '1', or a text and a blob with the same bytes. */
    bool keeps_type =
        r->x.dialect == DR_SQL_SQLITE && p->to != nullptr &&
        (v->type == DR_V_BLOB || p->to->logical == DR_LOGICAL_BINARY || p->to->type[0] == '\0');
    if (p->is_loose && v->type != DR_V_NULL && !keeps_type) {
        end[1] = DR_V_TEXT;
    }
    end[0] += out->len - from;
    dr_str_addn(out, end, sizeof end);
}

static bool is_identical(const struct dr_value *a, const struct dr_value *b)
{
    if (a->type != b->type) {
        return false;
    }
    if (dr_value_has_bytes(a)) {
        return a->len == b->len && (a->len == 0 || memcmp(a->data, b->data, a->len) == 0);
    }
    uint64_t bits[2] = {0, 0}; /* 0.0 and -0.0 differ */
    memcpy(&bits[0], &a->r, sizeof a->r);
    memcpy(&bits[1], &b->r, sizeof b->r);
    return a->type == DR_V_INT ? a->i == b->i : a->type != DR_V_REAL || bits[0] == bits[1];
}

bool sql_rows_is_equal(struct sql_run *r, const struct sql_pair *p, const struct dr_value *a,
                       const struct dr_value *b)
{
    bool is_equal = is_identical(a, b);
    if (is_equal || !(p->is_loose || is_parsed_json(r, p))) {
        return is_equal;
    }
    DR_AUTO(str) struct dr_str both = {};
    sql_rows_add_canonical(r, p, a, &both);
    size_t half = both.len;
    sql_rows_add_canonical(r, p, b, &both);
    is_equal = both.len == 2 * half && memcmp(both.data, both.data + half, half) == 0;
    return is_equal;
}

void sql_rows_index_fini(struct sql_index *x)
{
    dr_set_fini(&x->hashes);
    dr_free(x->item);
    dr_str_fini(&x->bytes);
}

struct sql_item *sql_rows_index_find(struct sql_index *x, struct sql_item *item)
{
    XXH128_hash_t hash = XXH3_128bits(x->bytes.data, x->bytes.len);
    dr_str_clear(&x->bytes);
    if (item != nullptr && dr_set_add(&x->hashes, &hash, sizeof hash)) {
        DR_ARRAY_GROW(x->item, x->hashes.count - 1, x->room);
        return x->item[x->hashes.count - 1] = item;
    }
    const size_t at = dr_set_find(&x->hashes, &hash, sizeof hash);
    return at == DR_SET_NONE ? nullptr : x->item[at];
}
