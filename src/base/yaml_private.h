/* SPDX-License-Identifier: Apache-2.0 */
/* What the files behind base/yaml.h share.
 *
 * A place is the list [line, inside] and mirrors one value. For an object or a list, `inside` has
 * the same shape and holds places. For an unquoted YAML value it is the text as written, and else
 * null. The line is that of the value's key, if it has one. */
#pragma once

#include "base/yaml.h"

struct dr_yaml {
    char *name;
    json_t *root;
    json_t *position;      /* of the root; for JSON it is made when a line is first asked for */
    char *json_text;       /* NULL for YAML */
    char last_member[256]; /* the second key on the way to the last node that was looked for */
};

static inline unsigned position_line(const json_t *position)
{
    return (unsigned)json_integer_value(json_array_get(position, 0));
}

static inline json_t *position_inside(const json_t *position)
{
    return json_array_get(position, 1);
}

/* Takes the reference to `inside`. NULL if a text is not UTF-8. */
static inline json_t *position_create(size_t line, json_t *inside)
{
    return json_pack("[Io]", (json_int_t)line, inside);
}

/* json.c: a text from a document, safe to print: shortened, without passwords and control
 * characters. `buf_bytes` is below 128. */
const char *dr_json_show(const char *text, char *buf, size_t buf_bytes);

/* yaml_read.c: sets the root and its place. A text that is not trusted has the limits of
 * base/cost.h. */
DR_MUST enum dr_code dr_yaml_read(struct dr_yaml *d, const char *text, bool is_trusted,
                                  struct dr_err *err);

/* yaml_fold.c: the scalar `value`, which is written at `source`, with a line end after each SQL
 * comment. JSON's false if the lines cannot be found. */
json_t *dr_yaml_unfold_sql(const char *source, const char *value);

/* yaml_types.c: what an unquoted text means where any type is allowed. NULL if a text is not UTF-8.
 */
json_t *dr_yaml_plain_value(const char *text);
