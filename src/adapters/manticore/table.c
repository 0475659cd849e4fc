/* SPDX-License-Identifier: Apache-2.0 */
/* Compares table definitions. Pure. */
#include <string.h>

#include "adapters/manticore/manticore_private.h"

bool manticore_is_blank(const char *text)
{
    return text[strspn(text, " \t\r\n")] == '\0';
}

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
    out->name_bytes = strspn(p, DR_MC_NAME_CHARACTERS);
    p += out->name_bytes;
    p += strspn(p, " \t\r\n`");
    out->type = p;
    out->type_bytes = strspn(p, DR_MC_NAME_CHARACTERS);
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

bool manticore_tables_equal(const struct dr_manticore_table *a, const struct dr_manticore_table *b)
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
