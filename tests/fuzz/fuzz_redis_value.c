/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as an archived Redis value. The first byte chooses a real DUMP payload, and the rest
 * are pairs of a position and a new byte. Or the rest is itself a payload, or a big key's elements.
 * No crash, and every row's value is JSON. A payload always gives a row. */
#include "fuzz/harness.h"
#include "support/dump_samples.h"

enum { VALUE_COLUMN = 2, TYPES = 6 };

static size_t count_rows(struct dr_rows *rows)
{
    const struct dr_archived_row *row = nullptr;
    struct dr_err err = {};
    size_t count = 0;
    for (;; count++) {
        must(dr_rows_next(rows, &row, &err) == DR_OK);
        if (row == nullptr) {
            return count;
        }
        const struct dr_value *v = &row->value[VALUE_COLUMN];
        json_t *json = json_loadb(
            v->data, v->len, JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, nullptr);
        must(json != nullptr);
        json_decref(json);
    }
}

static bool check(struct dr_archive_item item, bool is_payload)
{
    struct dr_rows *rows = nullptr;
    struct dr_err err = {};
    json_t *filter = json_pack("{s:{s:i}, s:s}", "value", "gt", 1, "value.a", "1");
    must(dr_rows_open_items(DUMP_SCHEMA, &item, 1, &rows, &err) == DR_OK);
    const bool has_rows = count_rows(rows) > 0;
    must(has_rows || !is_payload);
    must(dr_rows_select(rows, &(struct dr_rows_query){.filter = filter}, &err) == DR_OK);
    (void)count_rows(rows);
    dr_rows_close(rows);
    json_decref(filter);
    dr_free((void *)item.value);
    return has_rows;
}

FUZZ_HARNESS(redis_value, 3000)
{
    const uint8_t *data = in->data;
    const size_t bytes = in->bytes;
    static const char *const types[TYPES] = {"string", "list", "set", "hash", "zset", "stream"};
    uint8_t payload[DUMP_BYTES_MAX];
    if (bytes == 0) {
        return false;
    }
    const size_t choice = data[0] % (DUMP_SAMPLES + TYPES + 1U);
    if (choice >= DUMP_SAMPLES) {
        const size_t type = choice - DUMP_SAMPLES;
        return check(dump_item(types[type % TYPES], data + 1, bytes - 1, type == TYPES ? -1 : 0),
                     type == TYPES);
    }
    const size_t length = dump_sample_bytes(&dump_samples[choice], payload);
    for (size_t i = 1; length > 0 && i + 1 < bytes; i += 2) {
        payload[data[i] % length] = data[i + 1];
    }
    return check(dump_item(dump_samples[choice].type, payload, length, -1), true);
}
