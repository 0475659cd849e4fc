/* SPDX-License-Identifier: Apache-2.0 */
/* The first line is a document in Extended JSON. The rest are pairs of a position in its BSON and a
 * new byte. What is shown of an archived document is JSON, and the undamaged one is always shown.
 */
#include "adapters/mongodb/documents/documents.h"
#include "base/json_check.h"
#include "base/unicode.h"
#include "data/document.h"
#include "fuzz/harness.h"

static bool take_key(void *arg, const void *key, size_t bytes)
{
    must(bytes > 0);
    return true;
}

static bool is_json(const struct dr_str *text)
{
    return dr_unicode_valid_bytes(text->data, text->len) == text->len &&
           dr_json_is_value(text->data, text->len);
}

static bool check_shown(const uint8_t *document, size_t bytes)
{
    const struct dr_document_ops *ops = dr_document_ops(nullptr);
    struct dr_str whole = {}, id = {}, key = {};
    const bool is_shown = ops->add_json(document, bytes, &whole);
    must(!is_shown || is_json(&whole));
    must(!ops->add_id_json(document, bytes, &id) || is_json(&id));
    (void)ops->add_key(document, bytes, &key);
    dr_str_fini(&whole);
    dr_str_fini(&id);
    dr_str_fini(&key);
    return is_shown;
}

/* The document's own text serves as a filter. */
static void check_filter(const char *text, const uint8_t *document, size_t bytes)
{
    const struct dr_document_ops *ops = dr_document_ops(nullptr);
    const struct dr_document_keys keys = {take_key, nullptr};
    struct dr_document_filter *filter = nullptr;
    struct dr_err err = {};
    json_t *json = json_loads(text, 0, nullptr);
    (void)is_ok(ops->parse_key(text, &keys, &err), &err);
    if (json != nullptr && is_ok(ops->filter_create(json, &keys, &filter, &err), &err)) {
        (void)ops->filter_match(filter, document, bytes);
        (void)is_ok(ops->filter_check(filter, &err), &err);
        ops->filter_destroy(filter);
    }
    json_decref(json);
}

FUZZ_HARNESS(document, 3000)
{
    struct dr_err err = {};
    bson_t *bson = nullptr;
    const size_t line_bytes = strcspn(in->text, "\n");
    const char *text = dr_arena_printf(in->arena, "%.*s", (int)line_bytes, in->text);
    if (!is_ok(mongodb_command_from_text(text, &bson, &err), &err)) {
        check_filter(text, in->data, in->bytes);
        return false;
    }
    uint8_t *document = dr_memdup(bson_get_data(bson), bson->len);
    must(check_shown(document, bson->len) || strlen(text) > 500); /* which may nest too deeply */
    for (size_t i = line_bytes + 1; i + 1 < in->bytes; i += 2) {
        document[in->data[i] % bson->len] = in->data[i + 1] ^ '0'; /* digits give small numbers */
    }
    (void)check_shown(document, bson->len);
    check_filter(text, document, bson->len);
    dr_free(document);
    bson_destroy(bson);
    return true;
}
