/* SPDX-License-Identifier: Apache-2.0 */
/* Compares and rewrites points without parsing them. Pure. */
#include "adapters/qdrant/point.h"

#include <float.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

constexpr int DEPTH_MAX = 160; /* Qdrant's parser takes 128 */
constexpr size_t NUMBER_BYTES_MAX = 64;

/* Two fractions are equal if they differ by at most `relative` of their size, plus `absolute`. */
struct tolerance {
    double relative, absolute;
};

/* Fractions, and integers of 2^63 and more, which peers send to each other as fractions. */
static bool read_fraction(struct dr_json_span text, double *out, bool *is_whole_out)
{
    char number[NUMBER_BYTES_MAX] = "";
    char *end = nullptr;
    memcpy(number, text.at, text.len < sizeof number ? text.len : 0);
    *out = strtod(number, &end);
    *is_whole_out = strpbrk(number, ".eE") == nullptr;
    return end == number + text.len && (!*is_whole_out || *out >= 0x1p63);
}

static size_t count_members(struct dr_json_span object)
{
    size_t count = 0;
    for (struct dr_json_span value; dr_json_scan_next(&object, nullptr, &value);) {
        count++;
    }
    return count;
}

static struct dr_json_span find_member(struct dr_json_span object, struct dr_json_span name)
{
    for (struct dr_json_span key, value; dr_json_scan_next(&object, &key, &value);) {
        if (dr_json_span_equals(key, name)) {
            return value;
        }
    }
    return (struct dr_json_span){};
}

static bool are_equal(struct dr_json_span a, struct dr_json_span b, struct tolerance t, int depth)
{
    double x = 0, y = 0;
    bool is_x_whole = false, is_y_whole = false;
    if (a.at == nullptr || b.at == nullptr || depth > DEPTH_MAX) {
        return false;
    }
    if (dr_json_span_equals(a, b)) {
        return true;
    }
    if (a.at[0] != '{' && a.at[0] != '[') {
        return read_fraction(a, &x, &is_x_whole) && read_fraction(b, &y, &is_y_whole) &&
               !(is_x_whole && is_y_whole) &&
               fabs(x - y) <= t.relative * fmax(fabs(x), fabs(y)) + t.absolute;
    }
    if (a.at[0] != b.at[0] || count_members(a) != count_members(b)) {
        return false;
    }
    struct dr_json_span rest = b, key, value, other_key, other;
    while (dr_json_scan_next(&a, &key, &value) && dr_json_scan_next(&rest, &other_key, &other)) {
        if (key.at != nullptr && !dr_json_span_equals(key, other_key)) {
            other = find_member(b, key);
        }
        if (!are_equal(value, other, t, depth + 1)) {
            return false;
        }
    }
    return true;
}

/* An absent or null member is like an empty one. */
static struct dr_json_span part_of(struct dr_json_span point, const char *name)
{
    const struct dr_json_span value = dr_json_scan_member(point, name);
    return value.at == nullptr || dr_json_span_is(value, "null") ? (struct dr_json_span){"{}", 2}
                                                                 : value;
}

static struct tolerance tolerance_of(const json_t *vector)
{
    const char *distance = dr_json_get_text(vector, "distance");
    const char *type = dr_json_get_text(vector, "datatype");
    if (distance == nullptr || strcmp(distance, "Cosine") != 0) {
        return (struct tolerance){};
    }
    return type != nullptr && strcmp(type, "float16") == 0
               ? (struct tolerance){.relative = 0x1p-9, .absolute = 0x1p-23}
               : (struct tolerance){.relative = 1e-5};
}

static bool are_vectors_equal(struct dr_json_span a, struct dr_json_span b, const json_t *vectors)
{
    const bool is_unnamed = json_is_integer(json_object_get(vectors, "size"));
    const json_t *unnamed = is_unnamed ? vectors : json_object_get(vectors, "");
    if (a.at[0] != '{' || b.at[0] != '{') {
        return are_equal(a, b, tolerance_of(unnamed), 0);
    }
    bool is_equal = count_members(a) == count_members(b);
    for (struct dr_json_span name, value; is_equal && dr_json_scan_next(&a, &name, &value);) {
        const json_t *vector =
            name.len == 0 ? unnamed : json_object_getn(vectors, name.at, name.len);
        is_equal = are_equal(value, find_member(b, name), tolerance_of(vector), 0);
    }
    return is_equal;
}

static bool are_points_equal(struct dr_json_span a, struct dr_json_span b, const json_t *params)
{
    const struct tolerance of_payload = {.relative = params == nullptr ? 0 : 4 * DBL_EPSILON};
    return dr_json_span_equals(a, b) ||
           (dr_json_span_equals(dr_json_scan_member(a, "id"), dr_json_scan_member(b, "id")) &&
            are_equal(part_of(a, "payload"), part_of(b, "payload"), of_payload, 0) &&
            are_vectors_equal(part_of(a, "vector"), part_of(b, "vector"),
                              json_object_get(params, "vectors")));
}

bool dr_qdrant_point_is_unchanged(struct dr_json_span a, struct dr_json_span b)
{
    return are_points_equal(a, b, nullptr);
}

bool dr_qdrant_point_is_copy(struct dr_json_span a, struct dr_json_span b, const json_t *params)
{
    return are_points_equal(a, b, params);
}

void dr_qdrant_point_add_written(struct dr_json_span point, struct dr_str *out)
{
    static const char *const names[] = {"id", "payload", "vector"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const struct dr_json_span value = part_of(point, names[i]);
        dr_str_addf(out, "%c\"%s\":", i == 0 ? '{' : ',', names[i]);
        dr_str_addn(out, value.at, value.len);
    }
    dr_str_addc(out, '}');
}

static bool has_null(struct dr_json_span text)
{
    return memmem(text.at, text.len, "null", strlen("null")) != nullptr;
}

bool dr_qdrant_point_is_finite(struct dr_json_span point)
{
    if (!has_null(point)) {
        return true;
    }
    for (struct dr_json_span rest = part_of(point, "vector"), one;
         dr_json_scan_next(&rest, nullptr, &one);) {
        if (has_null(one)) {
            return false;
        }
    }
    return true;
}

static const char *lossy_datatype(const json_t *vector)
{
    const char *type = dr_json_get_text(vector, "datatype");
    return type == nullptr || strcmp(type, "float32") == 0 || strcmp(type, "float16") == 0 ||
                   strcmp(type, "uint8") == 0
               ? nullptr
               : type;
}

const char *dr_qdrant_lossy_datatype(const json_t *params)
{
    json_t *vectors = json_object_get(params, "vectors"), *vector = nullptr;
    const char *type = lossy_datatype(vectors), *name = nullptr;
    json_object_foreach(vectors, name, vector)
    {
        type = type != nullptr ? type : lossy_datatype(vector);
    }
    return type;
}
