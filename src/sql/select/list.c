/* SPDX-License-Identifier: Apache-2.0 */
/* Turns listed keys into literals of their columns. A value that the column cannot hold is refused
 * with its place, because MariaDB would read it as some other value.
 *
 * A list may not fit into memory, so a sorter holds it. There a key is a record, in which each
 * literal follows two bytes for its length. Shorter ones then come first, as numbers do. */
#include <assert.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/sorter.h"
#include "data/decision.h"
#include "data/warning.h"
#include "sql/select/select_private.h"

constexpr size_t KEY_BYTES_MAX = 4096;
constexpr int SPREADSHEET_DIGITS = 15;
constexpr int ROUND_IDS_MIN = 3;
constexpr int UUID_DIGITS = 32;
constexpr size_t RUN_BYTES = 2 * 1024 * 1024;
/* its digits count from 1, to avoid NUL */
constexpr size_t LENGTH_BYTES = 2;
constexpr int LENGTH_BASE = 255;

static const char digits[] = "0123456789";

/* ---- values ---- */

/* 1.2E+15, or 1,2E+15 */
static bool is_scientific(const char *cell)
{
    const char *at = cell + (*cell == '-');
    const size_t len = strspn(at, "0123456789.,");
    return isdigit((unsigned char)*at) && strncasecmp(at + len, "E+", 2) == 0 &&
           at[len + 2] != '\0' && at[len + 2 + strspn(at + len + 2, digits)] == '\0';
}

/* 12.0 is an integer; 1.000 may be a thousand. */
static bool is_number(const char *cell, bool may_have_fraction)
{
    const char *at = cell + (*cell == '-' || *cell == '+');
    const char *end = at + strspn(at, digits);
    if (end > at && may_have_fraction && *end == '.') {
        end += 1 + strspn(end + 1, digits);
    }
    return end > at && (*end == '\0' || strcmp(end, ".0") == 0 || strcmp(end, ".00") == 0);
}

/* Appends the bytes of 0x1f, \x1f, 1f or a UUID, if `out` is not NULL. Returns the number of
 * digits, or 0 if it has none of those forms. */
static size_t read_hex(const char *cell, struct dr_str *out)
{
    size_t count = 0;
    cell += strncasecmp(cell, "0x", 2) == 0 || strncmp(cell, "\\x", 2) == 0 ? 2 : 0;
    for (cell += strspn(cell, "{"); *cell != '\0'; cell += 2 + strspn(cell + 2, "-}"), count += 2) {
        if (!isxdigit((unsigned char)cell[0]) || !isxdigit((unsigned char)cell[1])) {
            return 0;
        }
        if (out != nullptr) {
            dr_str_addc(out, (char)strtol((const char[]){cell[0], cell[1], '\0'}, nullptr, 16));
        }
    }
    return count;
}

/* SQLite's columns hold anything, whatever their declared type. */
static enum dr_logical_type type_of(const struct dr_sql_table *t, const struct dr_sql_column *c)
{
    const bool is_known = t->dialect != DR_SQL_SQLITE || c->logical == DR_LOGICAL_INTEGER ||
                          c->logical == DR_LOGICAL_TEXT || strcasecmp(c->type, "blob") == 0;
    return is_known ? c->logical : DR_LOGICAL_OTHER;
}

const char *dr_sql_key_doubt(const struct dr_sql_table *t, const struct dr_sql_column *c,
                             const char *cell)
{
    if (is_scientific(cell)) {
        return "has lost digits in a spreadsheet; export the ids again, with the column formatted "
               "as text";
    }
    if (strstr(cell, "\xef\xbf\xbd") != nullptr) {
        return "is not UTF-8; save the file as \"CSV UTF-8\"";
    }
    if (strlen(cell) > KEY_BYTES_MAX) {
        return "has more than 4,096 bytes";
    }
    switch (type_of(t, c)) {
    case DR_LOGICAL_INTEGER:
        return is_number(cell, false) ? nullptr : "is not a whole number in plain digits";
    case DR_LOGICAL_BOOLEAN:
    case DR_LOGICAL_DECIMAL:
    case DR_LOGICAL_FLOAT:
        return is_number(cell, true) ? nullptr : "is not a number such as 12.5";
    case DR_LOGICAL_UUID:
        return read_hex(cell, nullptr) == UUID_DIGITS ? nullptr : "is not a UUID";
    case DR_LOGICAL_BINARY:
        return read_hex(cell, nullptr) > 0 ? nullptr : "is not hexadecimal";
    case DR_LOGICAL_DATE:
    case DR_LOGICAL_TIMESTAMP:
    case DR_LOGICAL_TIMESTAMPTZ:
        return strspn(cell, digits) == 4 && cell[4] == '-' ? nullptr
                                                           : "is not a date such as 2024-01-31";
    case DR_LOGICAL_OTHER:
    case DR_LOGICAL_TEXT:
    case DR_LOGICAL_TIME:
    case DR_LOGICAL_JSON:
        break;
    }
    return nullptr;
}

void dr_sql_key_add_literal(const struct dr_sql_table *t, const struct dr_sql_column *c,
                            const char *cell, struct dr_str *sql)
{
    const enum dr_logical_type type = type_of(t, c);
    struct dr_value v = {.type = DR_V_TEXT, .data = cell, .len = strlen(cell)};
    DR_AUTO(str) struct dr_str bytes = {};
    if (type == DR_LOGICAL_INTEGER && is_number(cell, false)) {
        dr_str_add(sql, cell);
        return;
    }
    if (type == DR_LOGICAL_BINARY) {
        (void)read_hex(cell, &bytes);
        v = (struct dr_value){.type = DR_V_BLOB, .data = bytes.data, .len = bytes.len};
    } else if (type == DR_LOGICAL_OTHER && t->dialect == DR_SQL_SQLITE && *cell != '0' &&
               dr_parse_i64(cell, &v.i)) {
        v.type = DR_V_INT;
    }
    dr_sql_table_add_literal(t, c, &v, sql);
}

void selection_add_listed(const struct dr_sql_table *t, const struct dr_sql_column *c,
                          const char *cell, struct dr_str *sql)
{
    if (type_of(t, c) != DR_LOGICAL_INTEGER) {
        dr_sql_key_add_literal(t, c, cell, sql);
        return;
    }
    const char *at = cell + (*cell == '-' || *cell == '+');
    while (*at == '0' && isdigit((unsigned char)at[1])) {
        at++;
    }
    if (*cell == '-' && *at != '0') {
        dr_str_addc(sql, '-');
    }
    dr_str_addn(sql, at, strspn(at, digits));
}

/* ---- records ---- */

static void count_round_integer(struct selection_list *l, const char *literal)
{
    const char *at = literal + (*literal == '-');
    const size_t len = strlen(at);
    if (len > SPREADSHEET_DIGITS) {
        l->long_count++;
        l->round_count += strspn(at + SPREADSHEET_DIGITS, "0") == len - SPREADSHEET_DIGITS;
    }
}

/* Whether it is spelt as servers print a UUID. */
static bool is_canonical_uuid(const char *cell)
{
    static const size_t groups[] = {8, 4, 4, 4, 12};
    for (size_t i = 0; i < sizeof groups / sizeof groups[0]; cell += groups[i++] + 1) {
        const char end = i + 1 < sizeof groups / sizeof groups[0] ? '-' : '\0';
        if (strspn(cell, "0123456789abcdef") != groups[i] || cell[groups[i]] != end) {
            return false;
        }
    }
    return true;
}

/* Appends a part to the key's record, and notes what its spelling says about the list. */
static void add_part(struct selection_list *l, const struct dr_sql_column *c, const char *cell)
{
    struct dr_str *record = &l->record;
    const enum dr_logical_type type = type_of(l->table, c);
    const size_t start = record->len;
    dr_str_addn(record, "\1\1", LENGTH_BYTES);
    selection_add_listed(l->table, c, cell, record);
    const size_t len = record->len - start - LENGTH_BYTES;
    assert(len / LENGTH_BASE < LENGTH_BASE);
    record->data[start] = (char)(1 + len / LENGTH_BASE);
    record->data[start + 1] = (char)(1 + len % LENGTH_BASE);
    if (type == DR_LOGICAL_INTEGER) {
        count_round_integer(l, record->data + start + LENGTH_BYTES);
    } else if (type != DR_LOGICAL_UUID || !is_canonical_uuid(cell)) {
        l->may_repeat = true;
    }
}

enum dr_code selection_list_add(struct selection_list *l, const char *const *cell,
                                const char *location, size_t number, struct dr_err *err)
{
    if (l->added == DR_SQL_LISTED_KEYS_MAX) {
        return dr_fail(err, DR_INPUT, "the list has more than %d keys; split it",
                       DR_SQL_LISTED_KEYS_MAX);
    }
    dr_str_clear(&l->record);
    for (uint32_t k = 0; k < l->parts; k++) {
        assert(cell[k] != nullptr);
        const char *doubt = dr_sql_key_doubt(l->table, l->column[k], cell[k]);
        if (doubt != nullptr) {
            return dr_fail(err, DR_INPUT, "list of keys, %s %zu: %s \"%.60s\" %s", location, number,
                           l->column[k]->name, cell[k], doubt);
        }
        add_part(l, l->column[k], cell[k]);
    }
    l->added++;
    return dr_sorter_add(l->keys, l->record.data, err);
}

enum dr_code selection_list_next(struct selection_list *l, const char **literal, struct dr_err *err)
{
    const char *record = nullptr;
    literal[0] = nullptr;
    DR_TRY(dr_sorter_next(l->keys, &record, err));
    if (record == nullptr) {
        return DR_OK;
    }
    dr_str_clear(&l->literals);
    while (*record != '\0') {
        const size_t high = (uint8_t)record[0] - 1U, low = (uint8_t)record[1] - 1U;
        const size_t len = high * LENGTH_BASE + low;
        dr_str_addn(&l->literals, record + LENGTH_BYTES, len);
        dr_str_addc(&l->literals, '\0');
        record += LENGTH_BYTES + len;
    }
    literal[0] = l->literals.data;
    for (uint32_t k = 1; k < l->parts; k++) {
        literal[k] = strchr(literal[k - 1], '\0') + 1;
    }
    return DR_OK;
}

/* ---- the list ---- */

static enum dr_code read_array(struct selection_list *l, const json_t *keys, struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const json_t *key = json_array_get(keys, i);
        const char *cell[DR_KEY_PARTS_MAX] = {};
        for (uint32_t k = 0; k < l->parts; k++) {
            const json_t *value = json_is_array(key) ? json_array_get(key, k) : key;
            if ((json_is_array(key) ? json_array_size(key) : 1) != l->parts ||
                !(json_is_string(value) || json_is_integer(value))) {
                return dr_fail(err, DR_INPUT,
                               "list of keys, item %zu: expected a string or a whole number for "
                               "each of the key's %u columns",
                               i + 1, l->parts);
            }
            cell[k] = json_is_string(value) ? json_string_value(value)
                                            : dr_arena_printf(l->arena, "%" JSON_INTEGER_FORMAT,
                                                              json_integer_value(value));
            if (cell[k] == nullptr) {
                return dr_fail_text(err);
            }
        }
        DR_TRY(selection_list_add(l, cell, "item", i + 1, err));
    }
    return DR_OK;
}

static enum dr_code add_column(struct selection_list *l, const char *text, struct dr_err *err)
{
    const bool is_whole =
        dr_sql_table_column(l->table, text) != nullptr || strchr(text, '=') == nullptr;
    const size_t len = is_whole ? strlen(text) : strcspn(text, "=");
    const char *name = dr_arena_printf(l->arena, "%.*s", (int)len, text);
    l->column[l->parts] = dr_sql_table_column(l->table, name);
    l->heading[l->parts] = is_whole ? nullptr : text + len + 1;
    return l->column[l->parts++] != nullptr
               ? DR_OK
               : dr_fail(err, DR_INPUT,
                         "--keys-column: table %s has no column \"%.80s\"; for a heading of the "
                         "file, write COLUMN=HEADING",
                         l->table->name, name);
}

static enum dr_code choose_columns(struct selection_list *l, const json_t *named,
                                   struct dr_err *err)
{
    const struct dr_sql_table *t = l->table;
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < json_array_size(named); i++) {
        rc = add_column(l, json_string_value(json_array_get(named, i)), err);
    }
    for (; named == nullptr && l->parts < t->key.count && t->key.count <= DR_KEY_PARTS_MAX;
         l->parts++) {
        l->column[l->parts] = &t->column[t->key.at[l->parts]];
    }
    return rc != DR_OK || l->parts > 0
               ? rc
               : dr_fail(err, DR_INPUT,
                         "table %s has no key; name the listed column with --keys-column", t->name);
}

void selection_list_reset(struct selection_list *l)
{
    dr_sorter_destroy(l->keys);
    l->keys = dr_sorter_create(RUN_BYTES);
    l->added = l->long_count = l->round_count = 0;
}

void selection_list_fini(struct selection_list *l)
{
    dr_sorter_destroy(l->keys);
    dr_str_fini(&l->record);
    dr_str_fini(&l->literals);
}

enum dr_code selection_list_read(struct selection_list *l, const struct dr_sql_selection *s,
                                 struct dr_err *err)
{
    DR_TRY(choose_columns(l, s->list_columns, err));
    selection_list_reset(l);
    DR_TRY(json_is_string(s->list) ? selection_csv_read(l, s->list, err)
                                   : read_array(l, s->list, err));
    if (l->long_count >= ROUND_IDS_MIN && l->round_count == l->long_count) {
        dr_require_decision(
            l->warnings, DR_LOSS_AMBIGUOUS_INPUT, "rounded-ids", s->table,
            "all listed ids have only zeros after their 15th digit; a spreadsheet may have rounded "
            "them to those of other rows, so export them again as text");
    }
    return DR_OK;
}
