/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the files that have a schema. No state; any thread. */
#include "engine/schema/schema.h"

#include <string.h>

#include "base/words.h"

static void remove_extras(json_t *root)
{
    const char *key;
    json_t *value;
    void *next;
    json_object_foreach_safe(root, next, key, value)
    {
        if (dr_starts_with(key, "x-") || strcmp(key, "$schema") == 0) {
            (void)json_object_del(root, key);
        }
    }
}

static enum dr_code give_types(enum dr_schema which, struct dr_yaml *d, struct dr_err *err)
{
    DR_AUTO(json) json_t *schema = nullptr;
    if (json_is_null(dr_yaml_root(d)) && which != DR_SCHEMA_CONFIG) {
        return dr_yaml_fail(d, nullptr, nullptr, err, "the text is empty or holds only comments");
    }
    DR_TRY(dr_schema_create(which, &schema, err));
    return dr_yaml_apply_types(d, schema, err);
}

static enum dr_code finish(enum dr_schema schema, struct dr_yaml **d, struct dr_err *err)
{
    remove_extras(dr_yaml_root(*d));
    const enum dr_code rc = dr_yaml_is_json(*d) ? DR_OK : give_types(schema, *d, err);
    if (rc != DR_OK) {
        dr_yaml_destroy(*d);
        *d = nullptr;
    }
    return rc;
}

enum dr_code dr_schema_load(enum dr_schema schema, const char *path, struct dr_yaml **out,
                            struct dr_err *err)
{
    const size_t bytes_max = schema == DR_SCHEMA_JOB || schema == DR_SCHEMA_CONFIG
                                 ? DR_JSON_BYTES_MAX
                                 : DR_YAML_BYTES_MAX;
    DR_TRY(dr_yaml_load(path, bytes_max, out, err));
    return finish(schema, out, err);
}

enum dr_code dr_schema_parse(enum dr_schema schema, const char *name, const char *text,
                             struct dr_yaml **out, struct dr_err *err)
{
    DR_TRY(dr_yaml_parse(name, text, out, err));
    return finish(schema, out, err);
}
