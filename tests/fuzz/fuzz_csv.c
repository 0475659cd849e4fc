/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as a list of keys. Rows that are written again with quotes read the same. Each key
 * becomes one literal in every dialect, and a number is one that stands in the file. */
#include "base/csv.h"
#include "base/text.h"
#include "fuzz/harness.h"
#include "sql/select/select_private.h"
#include "sql/text/sqlscan.h"

/* Returns whether the whole text could be read. */
static bool rewrite(const char *text, char separator, struct dr_str *out)
{
    struct dr_csv csv = {.at = text, .next_line = 1, .separator = separator};
    while (dr_csv_next(&csv)) {
        const char *at = csv.cells.data;
        for (size_t i = 0; i < csv.count; i++, at++) {
            for (dr_str_add(out, i == 0 ? "\"" : ",\""); *at != '\0'; at++) {
                dr_str_addn(out, (const char[]){*at, *at}, *at == '"' ? 2 : 1);
            }
            dr_str_addc(out, '"');
        }
        dr_str_addc(out, '\n');
    }
    dr_str_fini(&csv.cells);
    return !csv.is_broken;
}

static void check_rows(const char *text, char separator)
{
    struct dr_str once = {}, twice = {};
    (void)rewrite(text, separator, &once);
    must(rewrite(dr_str_text(&once), ',', &twice));
    must_equal(dr_str_text(&once), dr_str_text(&twice));
    dr_str_fini(&once);
    dr_str_fini(&twice);
}

static bool check_keys(const struct fuzz_input *in, const char *text, enum dr_dialect dialect,
                       uint32_t key_count)
{
    struct dr_sql_column columns[] = {
        {"id", "bigint", .logical = DR_LOGICAL_INTEGER, .base_type = "bigint",
         .cast_type = "bigint"},
        {"name", "text", .logical = DR_LOGICAL_TEXT, .base_type = "text", .cast_type = "text"}};
    const struct dr_sql_table table = {.dialect = dialect,
                                       .name = "t",
                                       .column_count = 2,
                                       .column = columns,
                                       .key = {key_count, (uint32_t[]){0, 1}}};
    struct selection_list list = {.table = &table, .arena = in->arena};
    struct dr_err err = {};
    json_t *file = dr_csv_text_json(text);
    must(file != nullptr);
    const bool is_read =
        is_ok(selection_list_read(&list, &(struct dr_sql_selection){.list = file}, &err), &err);
    for (const char *key[DR_KEY_PARTS_MAX] = {""}; is_read && key[0] != nullptr;) {
        must_succeed(selection_list_next(&list, key, &err), &err);
        for (uint32_t k = 0; key[0] != nullptr && k < key_count; k++) {
            const char *unsigned_part = key[k] + (*key[k] == '-');
            const char *checked = nullptr;
            must_succeed(dr_sql_translate(&(struct dr_sql_reading){.dialect = dialect}, "key",
                                          key[k], in->arena, &checked, &err),
                         &err);
            must(dr_sql_scan_bytes(dialect, unsigned_part) == strlen(unsigned_part));
            must(k > 0 || strstr(text, unsigned_part) != nullptr);
        }
    }
    selection_list_fini(&list);
    json_decref(file);
    return is_read;
}

FUZZ_HARNESS(csv, 3000)
{
    const uint64_t choice = fuzz_hash(in);
    struct dr_err err = {};
    char *text = nullptr;
    if (!is_ok(dr_text_decode("keys", (const char *)in->data, in->bytes, &text, &err), &err)) {
        return false;
    }
    must(strchr(text, '\r') == nullptr);
    check_rows(text, DR_CSV_SEPARATORS[choice % strlen(DR_CSV_SEPARATORS)]);
    const int keys = check_keys(in, text, (enum dr_dialect)(choice % 3), 1) +
                     check_keys(in, text, (enum dr_dialect)(choice % 3), 2);
    dr_free(text);
    return keys > 0;
}
