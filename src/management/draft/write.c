/* SPDX-License-Identifier: Apache-2.0 */
/* Writes names and stores into YAML so that they read back unchanged. Any thread. */
#include <ctype.h>
#include <limits.h>
#include <unictype.h>
#include <unistd.h>
#include <unistr.h>

#include "base/secret.h"
#include "base/url.h"
#include "engine/request/paths.h"
#include "management/draft/draft_private.h"

static bool is_simple_word(const char *name)
{
    static const char *const special[] = {"true", "false", "null", "yes", "no",
                                          "on",   "off",   "y",    "n"};
    bool is_simple = isalpha((unsigned char)name[0]) || name[0] == '_';
    for (const char *at = name; *at != '\0'; at++) {
        is_simple = is_simple && (isalnum((unsigned char)*at) || strchr("_-.", *at) != nullptr);
    }
    for (size_t i = 0; i < sizeof special / sizeof special[0]; i++) {
        is_simple = is_simple && strcasecmp(name, special[i]) != 0;
    }
    return is_simple;
}

void draft_add_name(struct dr_str *out, const char *name)
{
    if (is_simple_word(name)) {
        dr_str_add(out, name);
        return;
    }
    dr_str_addc(out, '"');
    for (size_t left = strlen(name); left > 0;) {
        ucs4_t c = 0;
        const size_t bytes = (size_t)u8_mbtouc(&c, (const uint8_t *)name, left);
        if (c == '"' || c == '\\') {
            dr_str_addf(out, "\\%c", (char)c);
        } else if (uc_is_print(c) && !uc_is_general_category(c, UC_CATEGORY_Cf) && c != 0xfffd) {
            dr_str_addn(out, name, bytes);
        } else {
            dr_str_addf(out, c > 0xffff ? "\\U%08x" : "\\u%04x", (unsigned)c);
        }
        name += bytes;
        left -= bytes;
    }
    dr_str_addc(out, '"');
}

void draft_add_names(struct dr_str *out, const char *lead, const json_t *names)
{
    for (size_t i = 0; i < json_array_size(names); i++) {
        dr_str_add(out, i == 0 ? lead : ", ");
        draft_add_name(out, json_string_value(json_array_get(names, i)));
    }
}

void draft_add_key(struct dr_str *out, const char *indent, const char *key, const char *name)
{
    dr_str_addf(out, "%s%s: ", indent, key);
    draft_add_name(out, name);
    dr_str_addc(out, '\n');
}

// NOLINTNEXTLINE(misc-no-recursion)
void draft_add_value(struct dr_str *out, json_t *value)
{
    const char *key, *separator = "{";
    json_t *member;
    if (json_is_string(value)) {
        draft_add_name(out, json_string_value(value));
    } else if (json_array_size(value) > 0) {
        for (size_t i = 0; i < json_array_size(value); i++) {
            dr_str_add(out, i == 0 ? "[" : ", ");
            draft_add_value(out, json_array_get(value, i));
        }
        dr_str_addc(out, ']');
    } else if (json_object_size(value) > 0) {
        json_object_foreach(value, key, member)
        {
            dr_str_add(out, separator);
            draft_add_name(out, key);
            dr_str_add(out, ": ");
            draft_add_value(out, member);
            separator = ", ";
        }
        dr_str_addc(out, '}');
    } else {
        dr_json_append(out, value);
    }
}

bool draft_is_in_default(const json_t *outline, const json_t *table)
{
    const struct dr_sql_traits *sql = draft_store(outline)->sql;
    return strcmp(database_of(table), database_of(outline)) == 0 &&
           (!dr_sql_has_schemas(sql) || strcmp(database_of(table), sql->default_schema) == 0);
}

void draft_add_table(struct dr_str *out, const json_t *outline, const json_t *table)
{
    if (!draft_is_in_default(outline, table)) {
        draft_add_name(out, database_of(table));
        dr_str_addc(out, '.');
    }
    draft_add_name(out, name_of(table));
}

void draft_add_column(struct dr_str *out, const json_t *outline, const json_t *table,
                      const char *column)
{
    draft_add_table(out, outline, table);
    dr_str_addc(out, '.');
    draft_add_name(out, column);
}

void draft_add_address(struct dr_str *out, const char *indent, const json_t *outline,
                       const json_t *table, const char *implied)
{
    if (!draft_is_in_default(outline, table)) {
        draft_add_key(out, indent, "database", database_of(table));
    }
    if (implied == nullptr || strcmp(implied, name_of(table)) != 0) {
        draft_add_key(out, indent, draft_store(outline)->nouns.collection, name_of(table));
    }
}

static void add_without_password(struct dr_str *out, const char *text)
{
    struct dr_url url = dr_url_split(text, true);
    const char *end = url.options.at != nullptr ? url.options.at - 1 : text + strlen(text);
    const char *rest = text;
    if (url.password.at != nullptr) {
        dr_str_addn(out, text, (size_t)(url.password.at - 1 - text));
        rest = url.password.at + url.password.len;
    }
    dr_str_addn(out, rest, (size_t)(end - rest));
    for (char separator = '?'; url.options.at != nullptr;) {
        const struct dr_url_part option = dr_url_next(&url.options, '&');
        DR_AUTO(free) char *probe = dr_asprintf("x://h/?%.*s", (int)option.len, option.at);
        if (!dr_secret_is_in(probe)) {
            dr_str_addf(out, "%c%.*s", separator, (int)option.len, option.at);
            separator = '&';
        }
    }
}

void draft_add_store(struct dr_str *out, const char *indent, const char *key, const char *url)
{
    char folder[PATH_MAX];
    DR_AUTO(str) struct dr_str shown = {};
    if (dr_url_is_relative(url) && getcwd(folder, sizeof folder) != nullptr) {
        dr_str_addf(&shown, DR_URL_FILE "%s/%s", folder, dr_url_file(url));
    } else if (dr_secret_is_in(url)) {
        dr_str_addf(out, "%s# The password is left out: name the store in the configuration.\n",
                    indent);
        add_without_password(&shown, url);
    } else {
        dr_str_add(&shown, url);
    }
    const bool is_safe = !dr_secret_is_in(dr_str_text(&shown)) && !dr_url_has_stray_password(url);
    draft_add_key(out, indent, key, is_safe ? dr_str_text(&shown) : "NAME-OR-URL");
}
