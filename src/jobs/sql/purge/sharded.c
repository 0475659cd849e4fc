/* SPDX-License-Identifier: Apache-2.0 */
/* A purge of a sharded table by its name in the catalog. Runs on the planning thread. */
#include "store/sharded.h"

#include <string.h>

#include "jobs/sql/purge/kind.h"

bool dr_sql_purge_is_sharded(const struct dr_request *r)
{
    return strcmp(r->store_url, DR_SHARDED_URL) == 0;
}

enum dr_code dr_sql_purge_read_sharded(const struct dr_jr *jr, struct dr_request *r,
                                       struct dr_err *err)
{
    static const char *const refused[] = {"database", "dest",     "drop_partitions", "keys",
                                          "mode",     "replicas", "analyze",         "last_key"};
    DR_AUTO(json) json_t *map = nullptr;
    const bool is_stored = json_object_get(jr->object, DR_STORED_MOMENT_KEY) != nullptr;
    if (!dr_sql_purge_is_sharded(r) || is_stored ||
        dr_sharded_map(dr_sql_purge_of(r)->table, &map, nullptr) != DR_OK) {
        return DR_OK; /* the survey says what is wrong */
    }
    const char *front = dr_json_get_text(map, "front");
    r->store_url = front == nullptr ? r->store_url : dr_arena_strdup(r->arena, front);
    for (size_t i = 0; dr_sql_purge_is_sharded(r) && i < sizeof refused / sizeof refused[0]; i++) {
        const json_t *value = json_object_get(jr->object, refused[i]);
        const char *text = json_string_value(value);
        if (value != nullptr && !json_is_false(value) &&
            (text == nullptr || strcmp(text, "rows") != 0)) {
            return dr_fail(err, DR_INPUT,
                           "%s.%s: does not apply to a sharded table without a router", jr->path,
                           refused[i]);
        }
    }
    return DR_OK;
}
