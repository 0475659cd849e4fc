/* SPDX-License-Identifier: Apache-2.0 */
/* Schemas, rows, filters and keys from anywhere. The lines of an input are a schema, a filter, a
 * key and then items. An item that is a JSON array is encoded as values; others stay as they are.
 */
#include "archive/rows/index.h"
#include "archive/rows/rows.h"
#include "fuzz/harness.h"

constexpr int LINES_MAX = 12;
constexpr int ITEMS_FROM = 3;
constexpr int VALUES_MAX = 16;

static struct dr_archive_item make_item(const char *line, struct dr_arena *a)
{
    struct dr_archive_item item = {line, line, (uint32_t)strlen(line), (uint32_t)strlen(line),
                                   .is_erased = false};
    struct dr_value value[VALUES_MAX];
    struct dr_str bytes = {};
    json_t *json = json_loads(line, 0, nullptr);
    uint32_t count = 0;
    while (count < json_array_size(json) && count < VALUES_MAX &&
           dr_value_from_json(json_array_get(json, count), a, &value[count], nullptr) == DR_OK) {
        count++;
    }
    if (count > 0) {
        dr_values_encode(value, count, &bytes);
        item.value = dr_arena_memdup(a, bytes.data, bytes.len);
        item.value_len = (uint32_t)bytes.len;
    }
    dr_str_fini(&bytes);
    json_decref(json);
    return item;
}

static void read_rows(struct dr_rows *r, const struct dr_rows_query *query)
{
    const struct dr_archived_row *row = nullptr;
    struct dr_err err = {};
    struct dr_str key = {};
    const enum dr_code rc = dr_rows_select(r, query, &err);
    must(strchr(err.msg, '\n') == nullptr);
    (void)is_ok(rc, &err);
    while (dr_rows_next(r, &row, &err) == DR_OK && row != nullptr) {
        dr_rows_add_key(row, &key);
    }
    (void)dr_rows_missing_key(r);
    dr_str_fini(&key);
}

static bool check(char *const *line, const struct dr_archive_item *item, uint64_t count)
{
    struct dr_indexer *indexer = dr_indexer_create();
    struct dr_rows *r = nullptr;
    const void *sections = nullptr;
    size_t bytes = 0;
    json_t *filter = json_loads(line[1], 0, nullptr);
    /* No schema and no item may stop a purge. */
    must(dr_indexer_make(indexer, 0, line[0], item, count, &sections, &bytes, nullptr) == DR_OK);
    const bool is_open = dr_rows_open_items(line[0], item, count, &r, nullptr) == DR_OK;
    if (is_open) {
        read_rows(r, &(struct dr_rows_query){});
        read_rows(r, &(struct dr_rows_query){.filter = filter});
        read_rows(r, &(struct dr_rows_query){.key = (const char *const *)&line[2], .key_count = 1});
    }
    json_decref(filter);
    dr_rows_close(r);
    dr_indexer_destroy(indexer);
    return is_open;
}

FUZZ_HARNESS(rows, 1500)
{
    char *line[LINES_MAX];
    struct dr_archive_item item[LINES_MAX];
    char *rest = dr_arena_strdup(in->arena, in->text);
    size_t count = 0;
    for (; rest != nullptr && *rest != '\0' && count < LINES_MAX; count++) {
        line[count] = strsep(&rest, "\n");
        item[count] = make_item(count < ITEMS_FROM ? "" : line[count], in->arena);
    }
    return count > ITEMS_FROM && check(line, item + ITEMS_FROM, count - ITEMS_FROM);
}
