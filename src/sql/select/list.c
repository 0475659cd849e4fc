/* SPDX-License-Identifier: Apache-2.0 */
/* Turns listed keys into literals of their columns. A value that the column cannot hold is refused
 * with its place, because MariaDB would read it as some other value. Pure. */
#include <assert.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/array.h"
#include "data/warning.h"
#include "sql/select/select_private.h"

enum { KEY_BYTES_MAX = 4096, SPREADSHEET_DIGITS = 15, ROUND_IDS_MIN = 3, UUID_DIGITS = 32 };
enum { BLOCK_BYTES = 16 * 1024 };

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
        if (out != NULL) {
            dr_str_addc(out, (char)strtol((const char[]){cell[0], cell[1], '\0'}, NULL, 16));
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
    if (strstr(cell, "\xef\xbf\xbd") != NULL) {
        return "is not UTF-8; save the file as \"CSV UTF-8\"";
    }
    if (strlen(cell) > KEY_BYTES_MAX) {
        return "has more than 4,096 bytes";
    }
    switch (type_of(t, c)) {
    case DR_LOGICAL_INTEGER:
        return is_number(cell, false) ? NULL : "is not a whole number in plain digits";
    case DR_LOGICAL_BOOLEAN:
    case DR_LOGICAL_DECIMAL:
    case DR_LOGICAL_FLOAT:
        return is_number(cell, true) ? NULL : "is not a number such as 12.5";
    case DR_LOGICAL_UUID:
        return read_hex(cell, NULL) == UUID_DIGITS ? NULL : "is not a UUID";
    case DR_LOGICAL_BINARY:
        return read_hex(cell, NULL) > 0 ? NULL : "is not hexadecimal";
    case DR_LOGICAL_DATE:
    case DR_LOGICAL_TIMESTAMP:
    case DR_LOGICAL_TIMESTAMPTZ:
        return strspn(cell, digits) == 4 && cell[4] == '-' ? NULL
                                                           : "is not a date such as 2024-01-31";
    case DR_LOGICAL_OTHER:
    case DR_LOGICAL_TEXT:
    case DR_LOGICAL_TIME:
    case DR_LOGICAL_JSON:
        break;
    }
    return NULL;
}

/* An allocation of its own would double the size of a short literal. */
static const char *pack(struct selection_list *l, const char *sign, const char *text, size_t len)
{
    const size_t sign_len = strlen(sign);
    const size_t bytes = sign_len + len + 1;
    if (bytes > l->block_bytes) {
        l->block_bytes = bytes > BLOCK_BYTES ? bytes : BLOCK_BYTES;
        l->block = dr_arena_alloc(l->arena, l->block_bytes);
    }
    char *literal = l->block;
    memcpy(literal, sign, sign_len + 1);
    memcpy(literal + sign_len, text, len);
    literal[bytes - 1] = '\0';
    l->block += bytes;
    l->block_bytes -= bytes;
    return literal;
}

static const char *integer_literal(struct selection_list *l, const char *cell)
{
    const char *at = cell + (*cell == '-' || *cell == '+');
    while (*at == '0' && isdigit((unsigned char)at[1])) {
        at++;
    }
    const size_t len = strspn(at, digits);
    l->long_count += len > SPREADSHEET_DIGITS;
    l->round_count += len > SPREADSHEET_DIGITS &&
                      strspn(at + SPREADSHEET_DIGITS, "0") == len - SPREADSHEET_DIGITS;
    const bool is_negative = *cell == '-' && *at != '0';
    return pack(l, is_negative ? "-" : "", at, len);
}

void dr_sql_key_add_literal(const struct dr_sql_table *t, const struct dr_sql_column *c,
                            const char *cell, struct dr_str *sql)
{
    const enum dr_logical_type type = type_of(t, c);
    struct dr_value v = {.type = DR_V_TEXT, .data = cell, .len = strlen(cell)};
    DR_AUTO(str) struct dr_str bytes = {0};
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

static const char *literal_of(struct selection_list *l, uint32_t part, const char *cell)
{
    DR_AUTO(str) struct dr_str sql = {0};
    if (type_of(l->table, l->column[part]) == DR_LOGICAL_INTEGER) {
        return integer_literal(l, cell);
    }
    dr_sql_key_add_literal(l->table, l->column[part], cell, &sql);
    return pack(l, "", sql.data, sql.len);
}

enum dr_code selection_list_add(struct selection_list *l, const char *const *cell,
                                const char *location, size_t number, struct dr_err *err)
{
    if (l->literal_count == (size_t)DR_SQL_LISTED_KEYS_MAX * l->parts) {
        return dr_fail(err, DR_INPUT, "the list has more than %d keys; split it",
                       DR_SQL_LISTED_KEYS_MAX);
    }
    for (uint32_t k = 0; k < l->parts; k++) {
        assert(cell[k] != NULL);
        const char *doubt = dr_sql_key_doubt(l->table, l->column[k], cell[k]);
        if (doubt != NULL) {
            return dr_fail(err, DR_INPUT, "list of keys, %s %zu: %s \"%.60s\" %s", location, number,
                           l->column[k]->name, cell[k], doubt);
        }
        const char *literal = literal_of(l, k, cell[k]);
        DR_ARRAY_GROW(l->literal, l->literal_count, l->room);
        l->literal[l->literal_count++] = literal;
    }
    return DR_OK;
}

/* ---- the list ---- */

static enum dr_code read_array(struct selection_list *l, const json_t *keys, struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const json_t *key = json_array_get(keys, i);
        const char *cell[DR_KEY_PARTS_MAX] = {0};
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
            if (cell[k] == NULL) {
                return dr_fail_text(err);
            }
        }
        DR_TRY(selection_list_add(l, cell, "item", i + 1, err));
    }
    return DR_OK;
}

static enum dr_code add_column(struct selection_list *l, const char *text, struct dr_err *err)
{
    const bool is_whole = dr_sql_table_column(l->table, text) != NULL || strchr(text, '=') == NULL;
    const size_t len = is_whole ? strlen(text) : strcspn(text, "=");
    const char *name = dr_arena_printf(l->arena, "%.*s", (int)len, text);
    l->column[l->parts] = dr_sql_table_column(l->table, name);
    l->heading[l->parts] = is_whole ? NULL : text + len + 1;
    return l->column[l->parts++] != NULL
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
    for (; named == NULL && l->parts < t->key.count && t->key.count <= DR_KEY_PARTS_MAX;
         l->parts++) {
        l->column[l->parts] = &t->column[t->key.at[l->parts]];
    }
    return rc != DR_OK || l->parts > 0
               ? rc
               : dr_fail(err, DR_INPUT,
                         "table %s has no key; name the listed column with --keys-column", t->name);
}

/* Shorter first, which is the order of numbers. */
static int compare_keys(const void *a, const void *b, void *parts)
{
    const char *const *x = a;
    const char *const *y = b;
    int order = 0;
    for (uint32_t k = 0; order == 0 && k < *(const uint32_t *)parts; k++) {
        order = (int)strlen(x[k]) - (int)strlen(y[k]);
        order = order != 0 ? order : strcmp(x[k], y[k]);
    }
    return order;
}

/* Most lists are exports in the order of the key. */
static bool is_ascending(struct selection_list *l)
{
    for (size_t i = l->parts; i < l->literal_count; i += l->parts) {
        if (compare_keys(&l->literal[i - l->parts], &l->literal[i], &l->parts) >= 0) {
            return false;
        }
    }
    return true;
}

static void sort_without_repetitions(struct selection_list *l)
{
    const size_t key_bytes = l->parts * sizeof *l->literal;
    size_t kept = l->parts;
    dr_mem_trim(); /* the sort needs as much room as the copy of the text that was just freed */
    qsort_r(l->literal, l->literal_count / l->parts, key_bytes, compare_keys, &l->parts);
    for (size_t i = l->parts; i < l->literal_count; i += l->parts) {
        if (compare_keys(&l->literal[kept - l->parts], &l->literal[i], &l->parts) != 0) {
            memmove(&l->literal[kept], &l->literal[i], key_bytes);
            kept += l->parts;
        }
    }
    l->literal_count = kept;
}

enum dr_code selection_list_read(struct selection_list *l, const struct dr_sql_selection *s,
                                 struct dr_err *err)
{
    DR_TRY(choose_columns(l, s->list_columns, err));
    DR_TRY(json_is_string(s->list) ? selection_csv_read(l, json_string_value(s->list), err)
                                   : read_array(l, s->list, err));
    if (l->literal_count == 0 || l->parts == 0) {
        return DR_OK;
    }
    if (!is_ascending(l)) {
        sort_without_repetitions(l);
    }
    if (l->long_count >= ROUND_IDS_MIN && l->round_count == l->long_count) {
        dr_warn(l->warnings, DR_WARN_AMBIGUOUS_INPUT,
                "all listed ids have only zeros after their 15th digit; a spreadsheet may "
                "have rounded them");
    }
    return DR_OK;
}
