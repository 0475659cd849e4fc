/* SPDX-License-Identifier: Apache-2.0 */
/* The decoder for MongoDB documents. The adapter reads the BSON. One thread per state. */
#include <string.h>

#include "archive/rows/decoder.h"
#include "data/document.h"

enum { ID, DOCUMENT, COLUMNS };

static const struct rows_fixed_column columns[COLUMNS] = {
    [ID] = {.name = "_id", .type = "json", .logical = DR_LOGICAL_JSON},
    [DOCUMENT] = {.name = "document", .type = "json", .logical = DR_LOGICAL_JSON},
};

struct state {
    const struct dr_document_ops *ops;
    struct dr_document_filter *filter;  /* NULL: all documents */
    const struct dr_archive_item *item; /* NULL: it has no further row */
    struct dr_str json[COLUMNS];
    struct dr_value row[COLUMNS];
};

static const struct dr_document_ops *find_ops(struct dr_err *err)
{
    const struct dr_document_ops *ops = dr_document_ops(err);
    if (ops == nullptr) {
        dr_wrap(err, "cannot read MongoDB documents");
    }
    return ops;
}

static enum dr_code describe(const json_t *schema, const json_t *context, struct dr_arena *a,
                             struct dr_archived_table *out, struct dr_err *err)
{
    const json_t *entry = json_array_get(json_object_get(schema, "tables"), 0);
    const char *database = dr_json_get_text(entry, "schema");
    const char *name = dr_json_get_text(entry, "table");
    const char *whole = dr_json_get_text(context, "collection");
    if (schema == nullptr && whole != nullptr && strchr(whole, '.') != nullptr) {
        name = strchr(whole, '.') + 1;
        database = dr_arena_printf(a, "%.*s", (int)strcspn(whole, "."), whole);
    }
    if (database == nullptr || name == nullptr) {
        return dr_fail(err, DR_CORRUPT, "the archive does not name the documents' collection");
    }
    *out = (struct dr_archived_table){.kind = DR_ARCHIVED_DOCUMENT, .engine = "mongodb"};
    rows_make_shape(database, name, columns, COLUMNS, a, &out->shape);
    return DR_OK;
}

static bool add_key(const struct dr_archive_item *item, struct dr_str *out)
{
    const struct dr_document_ops *ops = dr_document_ops(nullptr);
    return ops != nullptr && ops->add_key(item->key, item->key_len, out);
}

static bool take_key(void *keys, const void *key, size_t bytes)
{
    return rows_keys_add(keys, key, bytes);
}

static enum dr_code parse_key(const char *text, struct rows_keys *keys, struct dr_err *err)
{
    const struct dr_document_ops *ops = find_ops(err);
    return ops == nullptr ? DR_UNSUPPORTED
                          : ops->parse_key(text, &(struct dr_document_keys){take_key, keys}, err);
}

static void destroy(void *state)
{
    struct state *s = state;
    if (s != nullptr) {
        s->ops->filter_destroy(s->filter);
        dr_str_fini(&s->json[ID]);
        dr_str_fini(&s->json[DOCUMENT]);
        dr_free(s);
    }
}

static enum dr_code create(const json_t *filter, struct rows_keys *hints, void **state_out,
                           struct dr_err *err)
{
    const struct dr_document_ops *ops = find_ops(err);
    *state_out = nullptr;
    if (ops == nullptr) {
        return DR_UNSUPPORTED;
    }
    struct state *s = dr_calloc(1, sizeof *s);
    const struct dr_document_keys ids = {take_key, hints};
    s->ops = ops;
    enum dr_code rc = filter == nullptr ? DR_OK : ops->filter_create(filter, &ids, &s->filter, err);
    if (rc != DR_OK) {
        destroy(s);
        return rc;
    }
    *state_out = s;
    return DR_OK;
}

static enum dr_code start(void *state, const struct dr_archive_item *item,
                          const struct dr_parts *parts, struct dr_err *err)
{
    struct state *s = state;
    const bool is_match =
        s->filter == nullptr || s->ops->filter_match(s->filter, item->value, item->value_len);
    s->item = is_match ? item : nullptr;
    return DR_OK;
}

static enum dr_code next(void *state, const struct dr_value **value_out, struct dr_err *err)
{
    struct state *s = state;
    const struct dr_archive_item *item = s->item;
    *value_out = nullptr;
    s->item = nullptr;
    if (item == nullptr) {
        return DR_OK;
    }
    dr_str_clear(&s->json[ID]);
    dr_str_clear(&s->json[DOCUMENT]);
    if (!s->ops->add_id_json(item->key, item->key_len, &s->json[ID]) ||
        !s->ops->add_json(item->value, item->value_len, &s->json[DOCUMENT])) {
        return dr_fail(err, DR_CORRUPT, "an archived document is malformed");
    }
    for (size_t i = 0; i < COLUMNS; i++) {
        s->row[i] =
            (struct dr_value){.type = DR_V_TEXT, .data = s->json[i].data, .len = s->json[i].len};
    }
    *value_out = s->row;
    return DR_OK;
}

static enum dr_code finish(void *state, struct dr_err *err)
{
    const struct state *s = state;
    return s->filter == nullptr ? DR_OK : s->ops->filter_check(s->filter, err);
}

const struct rows_decoder rows_mongodb_decoder = {
    .encoding = "bson",
    .describe = describe,
    .add_key = add_key,
    .parse_key = parse_key,
    .create = create,
    .destroy = destroy,
    .start = start,
    .next = next,
    .finish = finish,
};
