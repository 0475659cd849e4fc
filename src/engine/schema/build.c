/* SPDX-License-Identifier: Apache-2.0 */
/* Puts a JSON Schema together from the parts in YAML and the kinds' options. The functions that
 * build return NULL if a text is not UTF-8. No state; any thread. */
#include <string.h>
#include <text/engine/schema/files.yaml.h>
#include <text/engine/schema/shared.yaml.h>

#include "base/json_build.h"
#include "engine/option.h"
#include "engine/schema/schema.h"

static const char *const option_types[] = {
    [DR_OPT_FLAG] = "flag",     [DR_OPT_TEXT] = "text",   [DR_OPT_NAME] = "text",
    [DR_OPT_JSON] = "object",   [DR_OPT_QUERY] = "query", [DR_OPT_U64] = "count",
    [DR_OPT_SIZE] = "size",     [DR_OPT_I64] = "whole",   [DR_OPT_REAL] = "number",
    [DR_OPT_DURATION] = "span", [DR_OPT_DAYS] = "span",   [DR_OPT_SIGNED_DURATION] = "text",
    [DR_OPT_MS] = "span",
};

/* All parts are one document, so that each can use the anchors of the first ones. Every command
 * loads the configuration, which needs only the parts of kinds that have a route. */
static enum dr_code read_parts(enum dr_schema schema, struct dr_yaml **out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    const struct dr_kind *kind;
    const char *last = nullptr;
    dr_str_addf(&text, "%s%s", shared_yaml, files_yaml);
    for (size_t i = 0; (kind = dr_kinds_at(i)) != nullptr; i++) {
        const bool is_needed = schema != DR_SCHEMA_CONFIG || dr_kind_route(kind) != nullptr;
        if (is_needed && kind->schema != nullptr &&
            (last == nullptr || strcmp(kind->schema, last) != 0)) {
            dr_str_add(&text, kind->schema);
            last = kind->schema;
        }
    }
    return dr_yaml_parse("schema.yaml", text.data, out, err);
}

static json_t *option_schema(const json_t *parts, const struct dr_option *o)
{
    json_t *type = json_object_get(json_object_get(parts, "option_types"), option_types[o->type]);
    json_t *schema =
        o->is_many ? json_pack("{s:s, s:O}", "type", "array", "items", type) : json_copy(type);
    const char *repeat = strstr(o->help, "; may be repeated");
    dr_json_put(
        &schema, "description",
        json_stringn(o->help, repeat != nullptr ? (size_t)(repeat - o->help) : strlen(o->help)));
    return schema;
}

static void add_options(const json_t *parts, const struct dr_form *form, json_t **keys)
{
    if (form->name_key != nullptr) {
        dr_json_put(keys, form->name_key, json_pack("{s:s}", "type", "string"));
    }
    for (const struct dr_option *o = form->options; o->name != nullptr; o++) {
        if (o->key != nullptr && strchr(o->key, '.') == nullptr &&
            json_object_get(*keys, o->key) == nullptr) {
            dr_json_put(keys, o->key, option_schema(parts, o));
        }
    }
}

/* The schema of each key of a kind's jobs, except "kind". */
static json_t *keys_of(const json_t *parts, const struct dr_kind *kind)
{
    const json_t *own = json_object_get(parts, kind->name);
    const json_t *without = json_object_get(own, "without");
    const char *like = dr_json_get_text(own, "like");
    const struct dr_kind *model = like != nullptr ? dr_kinds_find(like) : nullptr;
    json_t *keys =
        model != nullptr ? keys_of(parts, model) : json_copy(json_object_get(parts, "job"));
    if (kind->fixed_store != nullptr) {
        (void)json_object_del(keys, "store");
    }
    if (kind->has_own_database && model == nullptr) {
        (void)json_object_del(keys, "database");
    }
    if (kind->form != nullptr) {
        add_options(parts, kind->form, &keys);
    }
    (void)json_object_update(keys, json_object_get(own, "properties"));
    for (size_t i = 0; i < json_array_size(without); i++) {
        (void)json_object_del(keys, json_string_value(json_array_get(without, i)));
    }
    return keys;
}

/* Takes `keys`. */
static json_t *closed_object(json_t *keys)
{
    return json_pack("{s:s, s:b, s:o}", "type", "object", "additionalProperties", 0, "properties",
                     keys);
}

/* What dr_schema_load removes, and for the configuration its comments. */
static void allow_extras(json_t **schema, const char *pattern)
{
    dr_json_put(schema, "patternProperties", json_pack("{s:{}}", pattern));
}

static json_t *kind_branch(const json_t *parts, const struct dr_kind *kind)
{
    const json_t *listed = json_object_get(json_object_get(parts, kind->name), "required");
    json_t *required = listed != nullptr ? json_deep_copy(listed) : json_array();
    if (kind->fixed_store == nullptr && kind->locate == nullptr) {
        dr_json_push(&required, json_string("store"));
    }
    json_t *keys = keys_of(parts, kind);
    dr_json_put(&keys, "kind", json_pack("{s:s}", "description", kind->summary));
    json_t *then = closed_object(keys);
    dr_json_put(&then, "required", required);
    allow_extras(&then, "^(x-|[$]schema$)");
    return json_pack("{s:{s:[s], s:{s:{s:s}}}, s:o}", "if", "required", "kind", "properties",
                     "kind", "const", kind->name, "then", then);
}

static json_t *job_schema(const json_t *parts)
{
    const struct dr_kind *kind;
    json_t *names = json_array();
    json_t *branches = json_array();
    for (size_t i = 0; (kind = dr_kinds_at(i)) != nullptr; i++) {
        dr_json_push(&names, json_string(kind->name));
        dr_json_push(&branches, kind_branch(parts, kind));
    }
    return json_pack("{s:s, s:s, s:[s], s:{s:{s:s, s:o}}, s:o}", "title", "a job for drover",
                     "type", "object", "required", "kind", "properties", "kind", "type", "string",
                     "enum", names, "allOf", branches);
}

static json_t *config_schema(const json_t *parts)
{
    const struct dr_kind *kind;
    json_t *schema = json_copy(json_object_get(parts, "config"));
    json_t *sections = json_copy(json_object_get(schema, "properties"));
    for (size_t i = 0; (kind = dr_kinds_at(i)) != nullptr; i++) {
        const struct dr_form_route *route = dr_kind_route(kind);
        if (route != nullptr) {
            json_t *keys = keys_of(parts, kind);
            for (const char *const *key = route->sender_keys; *key != nullptr; key++) {
                (void)json_object_del(keys, *key);
            }
            json_t *section = closed_object(keys);
            dr_json_put(&section, "description",
                        json_sprintf("enables %s %s, with the keys that all its jobs share",
                                     route->method, route->path));
            dr_json_put(&sections, route->config_key, section);
        }
    }
    dr_json_put(&schema, "properties", sections);
    allow_extras(&schema, "^(x-|//|[$]schema$)");
    return schema;
}

/* Where kinds differ about a key, any of their forms is accepted. */
static void add_alternative(json_t **keys, const char *key, json_t *schema)
{
    json_t *known = json_object_get(*keys, key);
    const json_t *listed = json_object_get(known, "anyOf");
    bool is_new = !json_equal(known, schema);
    for (size_t i = 0; i < json_array_size(listed); i++) {
        is_new = is_new && !json_equal(json_array_get(listed, i), schema);
    }
    if (known == nullptr) {
        dr_json_put(keys, key, json_incref(schema));
    } else if (is_new) {
        json_t *list = listed != nullptr ? json_copy((json_t *)listed) : json_pack("[O]", known);
        dr_json_push(&list, json_incref(schema));
        dr_json_put(keys, key, json_pack("{s:o}", "anyOf", list));
    }
}

/* A policy's kind follows from its store, which a schema cannot look up. */
static json_t *policies_schema(const json_t *parts)
{
    const struct dr_kind *kind;
    json_t *names = json_array();
    json_t *keys = json_copy(json_object_get(json_object_get(parts, "policy"), "properties"));
    for (size_t i = 0; keys != nullptr && (kind = dr_kinds_at(i)) != nullptr; i++) {
        if (kind->policy.engines == nullptr) {
            continue;
        }
        DR_AUTO(json) json_t *own = keys_of(parts, kind);
        dr_json_push(&names, own == nullptr ? nullptr : json_string(kind->name));
        DR_JSON_MEMBERS (key, value, own) {
            add_alternative(&keys, key, value);
        }
    }
    dr_json_put(&keys, "kind", json_pack("{s:s, s:o}", "type", "string", "enum", names));
    json_t *schema = json_copy(json_object_get(parts, "policies"));
    dr_json_put(&schema, "definitions", json_pack("{s:o}", "policy", closed_object(keys)));
    allow_extras(&schema, "^(x-|[$]schema$)");
    return schema;
}

static json_t *map_schema(const json_t *parts)
{
    json_t *schema = json_copy(json_object_get(parts, "map"));
    allow_extras(&schema, "^(x-|[$]schema$)");
    return schema;
}

enum dr_code dr_schema_create(enum dr_schema schema, json_t **out, struct dr_err *err)
{
    static json_t *(*const build[])(const json_t *parts) = {
        [DR_SCHEMA_JOB] = job_schema,
        [DR_SCHEMA_CONFIG] = config_schema,
        [DR_SCHEMA_POLICIES] = policies_schema,
        [DR_SCHEMA_MAP] = map_schema,
    };
    struct dr_yaml *parts = nullptr;
    *out = nullptr;
    DR_TRY(read_parts(schema, &parts, err));
    *out = build[schema](dr_yaml_root(parts));
    if (schema == DR_SCHEMA_MAP || schema == DR_SCHEMA_JOB) { /* a job may hold a map */
        dr_json_put(out, "definitions",
                    json_pack("{s:O}", "place", json_object_get(dr_yaml_root(parts), "place")));
    }
    dr_json_put(out, "$schema", json_string("http://json-schema.org/draft-07/schema#"));
    dr_yaml_destroy(parts);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}
