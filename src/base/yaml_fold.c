/* SPDX-License-Identifier: Apache-2.0 */
/* YAML joins the lines of most texts, so a comment in SQL would swallow the lines that follow it.
 * This puts back the line ends that end a comment. Pure. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "base/words.h"
#include "base/yaml_private.h"

static const char blanks[] = " \t\r\n";

/* Skips an anchor, a tag, comments and the header of a block. */
static const char *skip_properties(const char *at)
{
    while (*at == '&' || *at == '!' || *at == '#') {
        at += strcspn(at, *at == '#' ? "\n" : blanks);
        at += strspn(at, blanks);
    }
    return *at == '>' ? at + strcspn(at, "\n") : at;
}

/* Moves past an escape in double quotes, and past its character in the value unless it is blank. */
static void skip_escape(const char **source, const char **value)
{
    char hex[sizeof "0010ffff"];
    const char kind = (*source)[1];
    dr_copy_text(hex, kind == 'x' ? 3 : kind == 'u' ? 5 : kind == 'U' ? 9 : 1, *source + 2);
    const long code = strtol(hex, nullptr, 16);
    *source += 2 + strlen(hex);
    if (strchr("ntr \t\r\n", kind) == nullptr && !(code > 0 && code <= ' ' && isspace((int)code))) {
        do {
            ++*value;
        } while ((**value & 0xc0) == 0x80);
    }
}

/* Marks each blank of the value that stands for a line end. False if the two do not fit. */
static bool find_folds(const char *source, const char *value, bool *is_fold)
{
    source = skip_properties(source);
    const int quote = *source == '"' || *source == '\'' ? *source++ : 0;
    for (const char *at = value; *(at += strspn(at, blanks)) != '\0';) {
        if (*source != '\0' && strchr(blanks, *source) != nullptr) {
            if (*source++ == '\n' && at > value && at[-1] == ' ') {
                is_fold[at - 1 - value] = true;
            }
        } else if (quote == '"' && *source == '\\' && source[1] != '\0') {
            /* A program that wraps lines in this way escapes the next blank. A person does not. */
            if (source[1] == '\n' && source[1 + strspn(source + 1, blanks)] != '\\') {
                source++;
            } else {
                skip_escape(&source, &at);
            }
        } else if (*source == *at++) {
            source += 1 + (quote == '\'' && dr_starts_with(source, "''"));
        } else {
            return false;
        }
    }
    return true;
}

static void end_comments(char *sql, const bool *is_fold, bool has_escapes)
{
    char closing[sizeof "*/"] = ""; /* of the quote or comment that is open */
    for (char *at = sql; *at != '\0'; at++) {
        if (closing[0] == '\n' && is_fold[at - sql]) {
            *at = '\n';
        }
        if (closing[0] != '\0' && dr_starts_with(at, closing)) {
            at += strlen(closing) - 1;
            closing[0] = '\0';
        } else if (closing[0] != '\0') {
            at +=
                has_escapes && strchr("'\"", closing[0]) != nullptr && *at == '\\' && at[1] != '\0';
        } else if (dr_starts_with(at, "--") || (*at == '#' && at[1] != '>')) {
            dr_copy_text(closing, sizeof closing, "\n");
        } else if (dr_starts_with(at, "/*") || dr_starts_with(at, "$$")) {
            dr_copy_text(closing, sizeof closing, *at++ == '$' ? "$$" : "*/");
        } else if (strchr("'\"`", *at) != nullptr) {
            dr_copy_text(closing, 2, at);
        }
    }
}

json_t *dr_yaml_unfold_sql(const char *source, const char *value)
{
    DR_AUTO(free) bool *is_fold = dr_calloc(strlen(value) + 1, sizeof(bool));
    DR_AUTO(free) char *sql = dr_strdup(value);
    if (!find_folds(source, value, is_fold)) {
        return json_false();
    }
    end_comments(sql, is_fold, false); /* databases differ in what a backslash means */
    end_comments(sql, is_fold, true);
    return json_string(sql);
}
