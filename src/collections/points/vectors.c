/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the vectors of a point against those that the collection declares. Pure. */
#include <float.h>

#include "collections/points/points.h"

static const json_t *sparse_vectors(const struct dr_collection_info *info)
{
    return json_object_get(info->metadata, "sparse_vectors");
}

static bool declares_vectors(const struct dr_collection_info *info)
{
    return json_object_size(info->vectors) + json_object_size(sparse_vectors(info)) > 0;
}

/* The unnamed vector has the name "". */
static const json_t *find_dense(const struct dr_collection_info *info, const char *name)
{
    if (json_is_integer(json_object_get(info->vectors, "size"))) {
        return name[0] == '\0' ? info->vectors : nullptr;
    }
    return json_object_get(info->vectors, name);
}

static enum dr_code check_numbers(const json_t *list, size_t size, struct dr_err *err)
{
    bool are_numbers = json_is_array(list);
    for (size_t i = 0; are_numbers && i < json_array_size(list); i++) {
        const json_t *number = json_array_get(list, i);
        double value = json_number_value(number);
        are_numbers =
            json_is_number(number) && value >= -(double)FLT_MAX && value <= (double)FLT_MAX;
    }
    if (!are_numbers) {
        return dr_fail(err, DR_INPUT, "vector: expected a list of numbers that fit a 32-bit float");
    }
    if (json_array_size(list) != size) {
        return dr_fail(err, DR_INPUT, "Vector dimension error: expected dim: %zu, got %zu", size,
                       json_array_size(list));
    }
    return DR_OK;
}

static enum dr_code check_sparse(const json_t *vector, struct dr_err *err)
{
    const json_t *indices = json_object_get(vector, "indices");
    bool is_valid = json_is_array(indices);
    for (size_t i = 0; is_valid && i < json_array_size(indices); i++) {
        const json_t *index = json_array_get(indices, i);
        is_valid = json_is_integer(index) && (uint64_t)json_integer_value(index) <= UINT32_MAX;
    }
    if (!is_valid) {
        return dr_fail(err, DR_INPUT, "sparse vector: expected unsigned 32-bit `indices`");
    }
    return check_numbers(json_object_get(vector, "values"), json_array_size(indices), err);
}

enum dr_code dr_vectors_check_name(const struct dr_collection_info *info, const char *name,
                                   struct dr_err *err)
{
    if (declares_vectors(info) && find_dense(info, name) == nullptr &&
        json_object_get(sparse_vectors(info), name) == nullptr) {
        return dr_fail(err, DR_INPUT, "Not existing vector name error: %s", name);
    }
    return DR_OK;
}

static enum dr_code check_one(const struct dr_collection_info *info, const char *name,
                              const json_t *vector, struct dr_err *err)
{
    const json_t *dense = find_dense(info, name);
    enum dr_code rc = dr_vectors_check_name(info, name, err);
    if (dense == nullptr) {
        return rc == DR_OK ? check_sparse(vector, err) : rc;
    }
    size_t size = (size_t)dr_json_get_integer(dense, "size");
    if (!json_is_object(json_object_get(dense, "multivector_config")) ||
        !json_is_array(json_array_get(vector, 0))) {
        return check_numbers(vector, size, err);
    }
    for (size_t i = 0; rc == DR_OK && i < json_array_size(vector); i++) {
        DR_TRY(check_numbers(json_array_get(vector, i), size, err));
    }
    return rc;
}

enum dr_code dr_vectors_check(const struct dr_collection_info *info, const json_t *vector,
                              struct dr_err *err)
{
    if (!declares_vectors(info)) {
        return DR_OK;
    }
    if (vector == nullptr || json_is_null(vector)) {
        return dr_fail(err, DR_INPUT, "missing field `vector`: send {} for a point without one");
    }
    if (!json_is_object(vector)) {
        return check_one(info, "", vector, err);
    }
    DR_JSON_MEMBERS (name, one, vector) {
        DR_TRY(check_one(info, name, one, err));
    }
    return DR_OK;
}
