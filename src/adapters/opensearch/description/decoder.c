/* SPDX-License-Identifier: Apache-2.0 */
/* The decoder for documents, which are hits as the server sent them. One thread per state. */
#include "archive/rows/decoder.h"
#include "adapters/opensearch/opensearch.h"

static const struct rows_fixed_column columns[] = {{"_id", "text", DR_LOGICAL_TEXT},
                                                   {"_source", "json", DR_LOGICAL_JSON},
                                                   {"_routing", "text", DR_LOGICAL_TEXT}};
constexpr int COLUMNS = sizeof columns / sizeof columns[0];

static enum dr_code describe(const json_t *schema, const json_t *context, struct dr_arena *a,
                             struct dr_archived_table *out, struct dr_err *err)
{
    const json_t *entry = dr_json_at(schema, "tables/0");
    const char *engine = dr_json_get_text(entry, "schema"),
               *name = dr_json_get_text(entry, "table");
    if (engine == nullptr || name == nullptr) {
        return dr_fail(err, DR_CORRUPT, "the archive does not name the documents' index");
    }
    *out =
        (struct dr_archived_table){.kind = DR_ARCHIVED_JSON, .engine = dr_arena_strdup(a, engine)};
    rows_make_shape(engine, name, columns, COLUMNS, a, &out->shape);
    return DR_OK;
}

/* The text of the id, which is the first element of the item's key. */
static bool add_key(const struct dr_archive_item *item, struct dr_str *out)
{
    struct dr_json_span id;
    if (!dr_json_scan_next(&(struct dr_json_span){item->key, item->key_len}, nullptr, &id) ||
        id.at[0] != '"') {
        return false;
    }
    DR_AUTO(json) json_t *decoded = memchr(id.at, '\\', id.len) ? dr_json_of_span(id) : nullptr;
    dr_str_addn(out, decoded != nullptr ? json_string_value(decoded) : id.at + 1,
                decoded != nullptr ? json_string_length(decoded) : id.len - 2);
    return true;
}

static enum dr_code parse_key(const char *text, struct rows_keys *keys, struct dr_err *err)
{
    return rows_keys_add(keys, text, strlen(text)) ? DR_OK : dr_fail_nomem(err);
}

static enum dr_code create(const json_t *filter, struct rows_keys *hints, void **state_out,
                           struct dr_err *err)
{
    static const struct rows_json_layout layout = {columns,   COLUMNS,        "document",
                                                   "_source", "_id _routing", true};
    return rows_json_create(&layout, filter, state_out, err);
}

const struct rows_decoder rows_opensearch_decoder = {DR_OPENSEARCH_ENCODING,
                                                     describe,
                                                     add_key,
                                                     parse_key,
                                                     create,
                                                     rows_json_destroy,
                                                     .start = rows_json_start,
                                                     .next = rows_json_next};
