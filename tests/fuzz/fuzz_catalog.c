/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as a snapshot: what is read is written and read again as the same text. Any text as an
 * entry, and any snapshot with an entry after it (a line each): no crash, a reason for every
 * refusal, and what comes of it can be written and read. */
#include "base/mem.h"
#include "collections/catalog/catalog.h"
#include "fuzz/harness.h"
#include "tables/catalog/table.h"

static void check_round_trip(const struct dr_catalog *c)
{
    struct dr_err err = {};
    struct dr_catalog *back = nullptr;
    char *text = nullptr;
    char *again = nullptr;
    size_t text_bytes = 0;
    size_t again_bytes = 0;
    must(dr_catalog_encode(c, &text, &text_bytes, &err) == DR_OK);
    must(dr_catalog_decode(dr_tables_section(), text, text_bytes, &back, &err) == DR_OK);
    must(dr_catalog_encode(back, &again, &again_bytes, &err) == DR_OK);
    must(text_bytes == again_bytes && memcmp(text, again, text_bytes) == 0);
    dr_free(text);
    dr_free(again);
    dr_catalog_unref(back);
}

static void check_routes(const struct dr_catalog *c)
{
    struct dr_point_id id = {.kind = DR_POINT_NUMBER, .number = 42};
    uint32_t shard[16];
    uint32_t count = 0;
    struct dr_err err = {};
    for (uint32_t i = 0; i < dr_catalog_collection_count(c); i++) {
        const struct dr_collection_info *info = dr_catalog_collection_at(c, i);
        enum dr_code rc = dr_route_point(info, nullptr, &id, true, shard, 16, &count, &err);
        must(rc == DR_OK || err.msg[0] != '\0');
        for (uint32_t k = 0; k < count; k++) {
            must(dr_collection_shard(info, shard[k]) != nullptr);
        }
    }
}

/* Every table can be shown, its secrets or not, and has a place for every row. */
static void check_tables(const struct dr_catalog *c)
{
    for (uint32_t i = 0; i < dr_table_set_count(dr_catalog_section(c)); i++) {
        const struct dr_table_info *t = dr_table_set_at(dr_catalog_section(c), i);
        uint32_t shard = dr_table_route(t->shard_count, "42", 2);
        must(dr_table_set_find(dr_catalog_section(c), t->name) == t);
        must(shard < t->shard_count && t->shard[shard].holder_count > 0);
        for (uint32_t k = 0; k < t->shard[shard].holder_count; k++) {
            must(t->shard[shard].holder[k] < t->node_count);
        }
        for (int with_secrets = 0; with_secrets < 2; with_secrets++) {
            json_t *shown = dr_table_to_json(t, with_secrets != 0);
            must(shown != nullptr);
            json_decref(shown);
        }
    }
}

static bool check_entry(const struct dr_catalog *c, const char *entry, size_t bytes)
{
    struct dr_err err = {};
    struct dr_apply_result result;
    struct dr_catalog *after = nullptr;
    must(dr_catalog_apply(c, 7, entry, bytes, &after, &result, &err) == DR_OK);
    must(result.changed == (after != c));
    must(result.code == DR_OK || (!result.changed && result.message[0] != '\0'));
    if (result.changed) {
        check_round_trip(after);
        check_routes(after);
        check_tables(after);
    }
    json_decref(result.value);
    dr_catalog_unref(after);
    return result.changed;
}

FUZZ_HARNESS(catalog, 2000)
{
    const uint8_t *data = in->data;
    const size_t bytes = in->bytes;
    struct dr_err err = {};
    struct dr_catalog *c = nullptr;
    const char *text = (const char *)data;
    const char *line = bytes == 0 ? nullptr : memchr(text, '\n', bytes);
    size_t first = line == nullptr ? bytes : (size_t)(line - text);
    enum dr_code rc = dr_catalog_decode(dr_tables_section(), text, first, &c, &err);
    if (rc == DR_OK) {
        check_round_trip(c);
        check_routes(c);
        check_tables(c);
    } else {
        must(err.msg[0] != '\0' && c == nullptr);
        must(dr_catalog_create(dr_tables_section(), &c, &err) == DR_OK);
    }
    bool is_applied = check_entry(c, text, first);
    if (line != nullptr) {
        is_applied |= check_entry(c, line + 1, bytes - first - 1);
    }
    dr_catalog_unref(c);
    return rc == DR_OK || is_applied;
}
