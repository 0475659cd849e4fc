/* SPDX-License-Identifier: Apache-2.0 */
/* Documents that people write, in YAML or JSON: their values as json_t, and the line of each key.
 * docs/reference/values.md describes the accepted YAML. A document is used by one thread at a time.
 * Policies, jobs, maps and the configuration are loaded through engine/schema/schema.h. */
#pragma once

#include "base/json.h"

constexpr size_t DR_YAML_BYTES_MAX = 16 * 1024 * 1024;
/* what aliases may add; a value counts 32 more */
constexpr size_t DR_YAML_ALIAS_BYTES_MAX = 32 * 1024 * 1024;

struct dr_yaml;

/* Parses `text` as base/text.h returns it. `name` is copied and shown in messages; if it ends in
 * ".json" the text must be JSON. A mistake is DR_INPUT with "name:line:column: what". */
DR_MUST enum dr_code dr_yaml_parse(const char *name, const char *text, struct dr_yaml **out,
                                   struct dr_err *err);
/* The same for a file of at most `bytes_max`; "-" is standard input. */
DR_MUST enum dr_code dr_yaml_load(const char *path, size_t bytes_max, struct dr_yaml **out,
                                  struct dr_err *err);
/* From now on a text may come from a request, so dr_yaml_parse has the limits of base/cost.h. */
void dr_yaml_expect_requests(void);
void dr_yaml_destroy(struct dr_yaml *d);

/* Borrowed; json_incref keeps it beyond the document. No two places share a list or an object. */
json_t *dr_yaml_root(const struct dr_yaml *d);
const char *dr_yaml_name(const struct dr_yaml *d);
bool dr_yaml_is_json(const struct dr_yaml *d);

/* Gives each unquoted YAML value the type that a JSON Schema wants there: `table: 2024` becomes a
 * string and `analyze: no` false. Values that fit no type are left for the reader to refuse. */
DR_MUST enum dr_code dr_yaml_apply_types(struct dr_yaml *d, const json_t *schema,
                                         struct dr_err *err);

/* In the next two, `node` is an object or a list inside the root, or NULL for the root.
 *
 * Fails with DR_INPUT and "FILE:LINE: path.key: what". With a NULL or missing key, LINE is that of
 * `node` itself. */
enum dr_code dr_yaml_fail(struct dr_yaml *d, const json_t *node, const char *key,
                          struct dr_err *err, const char *fmt, ...) DR_PRINTF(5, 6);
/* Adds file and line to the message of a reader (dr_jr, dr_job_parse) that read `node`, or a copy
 * of it, under `name`: "name.tuning.rate: what" becomes "FILE:LINE: path.tuning.rate: what". Any
 * other message gets the place of `node`. Keeps the code; does nothing if `d` is NULL. */
void dr_yaml_locate(struct dr_yaml *d, const json_t *node, const char *name, struct dr_err *err);
