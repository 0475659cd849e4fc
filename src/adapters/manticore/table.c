/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and compares table definitions. A node describes a wrapper by SHOW CREATE TABLE, and
 * users write columns and options in the same language. */
#include <stdlib.h>
#include <string.h>

#include "adapters/manticore/manticore_private.h"
#include "base/words.h"

#define BLANKS " \t\r\n"
#define NAME_BYTES "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"

static const char *skip(const char *text, const char *bytes)
{
    return text + strspn(text, bytes);
}

bool manticore_is_blank(const char *text)
{
    return *skip(text, BLANKS) == '\0';
}

/* The quote that closes the one at `open`, or NULL. */
static const char *closing_quote(const char *open)
{
    for (const char *p = open + 1; *p != '\0'; p++) {
        if (*p == *open) {
            return p;
        }
        p += *p == '\\' && p[1] != '\0';
    }
    return nullptr;
}

/* The parenthesis that closes the one at `open`; NULL when the statement ends first. */
static const char *closing_parenthesis(const char *open)
{
    unsigned depth = 0;
    for (const char *p = open; *p != '\0' && *p != ';'; p++) {
        depth += *p == '(';
        if (*p == ')' && --depth == 0) {
            return p;
        }
        p = strchr("'`\"", *p) != nullptr ? closing_quote(p) : p;
        if (p == nullptr) {
            break;
        }
    }
    return nullptr;
}

/* Moves *text behind the next key='value' and gives it as "key=value".
 * False when no option follows. */
static bool next_option(const char **text, struct dr_arena *a, const char **out)
{
    const char *key = skip(*text, BLANKS);
    const char *equals = skip(skip(key, NAME_BYTES), BLANKS);
    const char *open = *equals == '=' && equals > key ? skip(equals + 1, BLANKS) : "";
    const char *close = *open == '\'' ? closing_quote(open) : nullptr;
    if (close == nullptr) {
        return false;
    }
    *out = dr_arena_printf(a, "%.*s=%.*s", (int)strspn(key, NAME_BYTES), key,
                           (int)(close - open - 1), open + 1);
    *text = close + 1;
    return true;
}

static void read_options(const char *text, struct dr_arena *a, struct manticore_table *t)
{
    const char *option = nullptr;
    t->rest = text;
    t->part = dr_arena_array(a, strlen(text) / strlen("local=''") + 1, sizeof *t->part);
    while (next_option(&t->rest, a, &option)) {
        if (strncasecmp(option, "local=", 6) == 0 || strncasecmp(option, "agent=", 6) == 0) {
            t->part[t->part_count++] = option;
        } else if (strncasecmp(option, "type=", 5) == 0) {
            t->is_wrapper = strcasecmp(option, "type=rt") != 0;
        }
    }
    qsort(t->part, t->part_count, sizeof *t->part, dr_compare_texts);
    const char *first = t->rest == text ? text : skip(text, BLANKS);
    t->options = dr_arena_printf(a, "%.*s", (int)(t->rest - first), first);
}

static const char *skip_words(const char *text, const char *words)
{
    return strncasecmp(text, words, strlen(words)) == 0 ? text + strlen(words) : text;
}

enum dr_code manticore_table_parse(const char *text, struct dr_arena *a,
                                   struct manticore_table *out, struct dr_err *err)
{
    const char *behind = skip_words(text, "CREATE TABLE ");
    const char *name = skip(skip_words(behind, "IF NOT EXISTS "), BLANKS "`");
    int name_bytes = (int)strspn(name, NAME_BYTES ".");
    const char *open = skip(name + name_bytes, BLANKS "`");
    const char *close = *open == '(' ? closing_parenthesis(open) : nullptr;
    if (behind == text || name_bytes == 0 || close == nullptr) {
        return dr_fail(err, DR_INPUT, "the table definition \"%.200s\" is not understood", text);
    }
    *out = (struct manticore_table){
        .name = dr_arena_printf(a, "%.*s", name_bytes, name),
        .columns = dr_arena_printf(a, "%.*s", (int)(close - open - 1), open + 1)};
    read_options(close + 1, a, out);
    return DR_OK;
}

/* --- comparing ---------------------------------------------------------------------------------
 */
struct column {
    const char *name, *type;
    size_t name_bytes, type_bytes;
};

/* "name type ..." up to the next comma outside of quotes and parentheses; false at the end. */
static bool next_column(const char **at, struct column *out)
{
    const char *p = *at + strspn(*at, " \t\r\n,`");
    if (*p == '\0') {
        return false;
    }
    out->name = p;
    out->name_bytes = strspn(p, NAME_BYTES);
    p += out->name_bytes;
    p += strspn(p, " \t\r\n`");
    out->type = p;
    out->type_bytes = strspn(p, NAME_BYTES);
    char quote = '\0';
    unsigned depth = 0;
    for (; *p != '\0'; p++) {
        if (quote != '\0') {
            quote = *p == quote ? '\0' : quote;
        } else if (*p == '\'') {
            quote = *p;
        } else if (*p == ',' && depth == 0) {
            break;
        } else if (*p == '(' || *p == ')') {
            depth += *p == '(' ? 1 : (depth > 0 ? UINT32_MAX : 0);
        }
    }
    *at = p;
    return true;
}

/* Names of types that say the same. DESC chooses "text" or "string" by the column's options. */
static bool types_equal(const struct column *a, const struct column *b)
{
    static const char *const same[][2] = {{"integer", "int"}, {"uint", "int"},
                                          {"bit", "int"},     {"text", "string"},
                                          {"mva", "multi"},   {"mva64", "multi64"}};
    const char *name[2] = {a->type, b->type};
    size_t bytes[2] = {a->type_bytes, b->type_bytes};
    for (size_t side = 0; side < 2; side++) {
        for (size_t i = 0; i < sizeof same / sizeof same[0]; i++) {
            if (strlen(same[i][0]) == bytes[side] &&
                strncasecmp(name[side], same[i][0], bytes[side]) == 0) {
                name[side] = same[i][1];
                bytes[side] = strlen(same[i][1]);
                break;
            }
        }
    }
    return bytes[0] == bytes[1] && strncasecmp(name[0], name[1], bytes[0]) == 0;
}

static bool is_id(const struct column *c)
{
    return c->name_bytes == 2 && strncasecmp(c->name, "id", 2) == 0;
}

static bool has_column(const char *columns, const struct column *wanted)
{
    struct column c;
    while (next_column(&columns, &c)) {
        if (c.name_bytes == wanted->name_bytes &&
            strncasecmp(c.name, wanted->name, c.name_bytes) == 0) {
            return types_equal(&c, wanted);
        }
    }
    return false;
}

static bool columns_contain(const char *all, const char *some)
{
    struct column c;
    while (next_column(&some, &c)) {
        if (!is_id(&c) && !has_column(all, &c)) {
            return false;
        }
    }
    return true;
}

bool manticore_tables_equal(const struct manticore_table *a, const struct manticore_table *b)
{
    if (a->is_wrapper != b->is_wrapper || a->part_count != b->part_count ||
        !columns_contain(a->columns, b->columns) || !columns_contain(b->columns, a->columns)) {
        return false;
    }
    for (uint32_t i = 0; i < a->part_count; i++) {
        if (strcmp(a->part[i], b->part[i]) != 0) {
            return false;
        }
    }
    return true;
}

bool manticore_list_has(const char *list, const char *item)
{
    size_t bytes = strlen(item);
    while (*list != '\0') {
        size_t length = strcspn(list, ",");
        if (length == bytes && strncasecmp(list, item, bytes) == 0) {
            return true;
        }
        list += length;
        list += *list == ',';
    }
    return false;
}
