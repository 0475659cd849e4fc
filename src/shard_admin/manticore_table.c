/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a CREATE TABLE of Manticore apart. Pure. */
#include "shard_admin/manticore_table.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/words.h"

#define BLANKS " \t\r\n"

static const char *skip(const char *text, const char *bytes)
{
    return text + strspn(text, bytes);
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
    const char *equals = skip(skip(key, DR_MC_NAME_CHARACTERS), BLANKS);
    const char *open = *equals == '=' && equals > key ? skip(equals + 1, BLANKS) : "";
    const char *close = *open == '\'' ? closing_quote(open) : nullptr;
    if (close == nullptr) {
        return false;
    }
    *out = dr_arena_printf(a, "%.*s=%.*s", (int)strspn(key, DR_MC_NAME_CHARACTERS), key,
                           (int)(close - open - 1), open + 1);
    *text = close + 1;
    return true;
}

static void read_options(const char *text, struct dr_arena *a, struct dr_manticore_table *t)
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

enum dr_code dr_manticore_table_parse(const char *text, struct dr_arena *a,
                                      struct dr_manticore_table *out, struct dr_err *err)
{
    const char *behind = skip_words(text, "CREATE TABLE ");
    const char *name = skip(skip_words(behind, "IF NOT EXISTS "), BLANKS "`");
    int name_bytes = (int)strspn(name, DR_MC_NAME_CHARACTERS ".");
    const char *open = skip(name + name_bytes, BLANKS "`");
    const char *close = *open == '(' ? closing_parenthesis(open) : nullptr;
    if (behind == text || name_bytes == 0 || close == nullptr) {
        return dr_fail(err, DR_INPUT, "the table definition \"%.200s\" is not understood", text);
    }
    *out = (struct dr_manticore_table){
        .name = dr_arena_printf(a, "%.*s", name_bytes, name),
        .columns = dr_arena_printf(a, "%.*s", (int)(close - open - 1), open + 1)};
    read_options(close + 1, a, out);
    return DR_OK;
}
