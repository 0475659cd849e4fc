/* SPDX-License-Identifier: Apache-2.0 */
/* The JSON Schemas of the files that people write, and the one way to read such a file. The kinds
 * must be registered. Any thread. */
#pragma once

#include "base/yaml.h"

enum dr_schema { DR_SCHEMA_JOB, DR_SCHEMA_CONFIG, DR_SCHEMA_POLICIES, DR_SCHEMA_MAP };

/* A JSON Schema of draft 7. Release it with json_decref. */
DR_MUST enum dr_code dr_schema_create(enum dr_schema schema, json_t **out, struct dr_err *err);

/* Like dr_yaml_load and dr_yaml_parse, and gives unquoted YAML values the types that the
 * schema wants. The top-level keys "$schema" and "x-..." (for anchors) are removed. The caller's
 * reader checks keys and values. An empty configuration in YAML is null. */
DR_MUST enum dr_code dr_schema_load(enum dr_schema schema, const char *path, struct dr_yaml **out,
                                    struct dr_err *err);
DR_MUST enum dr_code dr_schema_parse(enum dr_schema schema, const char *name, const char *text,
                                     struct dr_yaml **out, struct dr_err *err);
