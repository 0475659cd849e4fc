/* SPDX-License-Identifier: Apache-2.0 */
/* The list "collections" that several kinds of jobs have. No state. */
#include <stdio.h>

#include "base/set.h"
#include "engine/request/parse.h"

constexpr size_t WHERE_BYTES = 512;

enum dr_code dr_request_read_collections(struct dr_jr *jr, struct dr_arena *a,
                                         enum dr_code (*check)(const char *where, const char *name,
                                                               struct dr_err *err),
                                         const char ***name_out, uint32_t *count_out,
                                         struct dr_err *err)
{
    const json_t *array = nullptr;
    *name_out = nullptr;
    *count_out = 0;
    if (!dr_jr_array(jr, "collections", false, DR_COLLECTIONS_MAX, &array)) {
        return jr->rc;
    }
    const size_t count = json_array_size(array);
    if (count == 0) {
        return dr_fail(err, DR_INPUT,
                       "%s.collections: expected at least one name, found none; leave the key out "
                       "to mean all of the database",
                       jr->path);
    }
    DR_AUTO(set) struct dr_set seen = {};
    *name_out = dr_arena_array(a, count, sizeof **name_out);
    for (size_t i = 0; i < count; i++) {
        char where[WHERE_BYTES];
        (void)snprintf(where, sizeof where, "%.460s.collections[%zu]", jr->path, i);
        const char *name = json_string_value(json_array_get(array, i));
        if (name == nullptr) {
            return dr_fail(err, DR_INPUT, "%s: expected a string, the name of a collection", where);
        }
        DR_TRY(dr_request_check_name(where, name, err));
        DR_TRY(check != nullptr ? check(where, name, err) : DR_OK);
        if (!dr_set_add_text(&seen, name)) {
            return dr_fail(err, DR_INPUT, "%s: \"%s\" is named twice; name it once", where, name);
        }
        (*name_out)[(*count_out)++] = dr_arena_strdup(a, name);
    }
    return DR_OK;
}
