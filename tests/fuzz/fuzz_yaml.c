/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as a document: read, or refused with a reason. Every key of what was read has a line,
 * and its JSON reads back as the same values. */
#include "base/mem.h"
#include "base/text.h"
#include "engine/schema/schema.h"
#include "fuzz/harness.h"

static void check_lines(struct dr_yaml *d)
{
    struct dr_err err = {};
    const char *key;
    json_t *value;
    json_object_foreach(dr_yaml_root(d), key, value)
    {
        must(dr_yaml_fail(d, nullptr, key, &err, "bad") == DR_INPUT);
        (void)dr_fail(&err, DR_INPUT, "job.%s[1]: \"%s\"", key, key);
        dr_yaml_locate(d, nullptr, "job", &err);
    }
}

FUZZ_HARNESS(yaml, 2500)
{
    const uint8_t *data = in->data;
    const size_t size = in->bytes;
    static json_t *schema;
    struct dr_err err = {};
    struct dr_yaml *d = nullptr, *again = nullptr;
    char *text = nullptr, *json = nullptr;
    must(schema != nullptr || dr_schema_create(DR_SCHEMA_POLICIES, &schema, &err) == DR_OK);
    if (dr_text_decode("f", (const char *)data, size, &text, &err) == DR_OK &&
        dr_yaml_parse("f.yaml", text, &d, &err) == DR_OK &&
        dr_yaml_apply_types(d, schema, &err) == DR_OK) {
        json = dr_json_text_in_order(dr_yaml_root(d));
        must(json != nullptr && dr_yaml_parse("f.json", json, &again, &err) == DR_OK);
        must(json_equal(dr_yaml_root(d), dr_yaml_root(again)));
        check_lines(d);
        check_lines(again);
    } else {
        must(err.msg[0] != '\0');
    }
    dr_yaml_destroy(again);
    dr_yaml_destroy(d);
    dr_free(json);
    dr_free(text);
    return err.code == DR_OK;
}
