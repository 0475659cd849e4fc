/* SPDX-License-Identifier: Apache-2.0 */
/* Checks bodies, jobs and single values by their marks. Any thread. */
#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "engine/privacy/subject/map.h"
#include "management/access/access_private.h"

constexpr size_t WHAT_BYTES = 160;

static bool is_admin(const struct dr_command_call *c)
{
    return c->need(c->call, DR_ROLE_ADMIN, "", nullptr) == DR_OK;
}

/* SQLite runs in the daemon, where a statement such as ATTACH opens any file. Its adapter
 * refuses a second statement. */
static enum dr_code check_statement(const struct dr_command_call *c, const char *text,
                                    struct dr_err *err)
{
    struct dr_access_rule rule;
    char word[DR_ACCESS_NAME_BYTES] = "";
    text += strspn(text, " \t\r\n");
    for (size_t i = 0; i < sizeof word - 1 && isalpha((unsigned char)text[i]); i++) {
        word[i] = (char)tolower((unsigned char)text[i]);
    }
    return dr_access_find("statement", word, &rule)
               ? access_check_unnamed(c, "an SQL statement", err)
               : c->need(c->call, DR_ROLE_ADMIN, "this SQL statement", err);
}

enum dr_code dr_access_check_text(const struct dr_command_call *c,
                                  const struct dr_access_rule *rule, const char *what,
                                  const char *text, struct dr_err *err)
{
    const bool is_receiver = dr_access_touches(rule, "receiver");
    DR_TRY(is_receiver ? DR_OK : c->need(c->call, rule->role, what, err));
    if (text == nullptr || is_admin(c)) {
        return DR_OK;
    }
    if (is_receiver || dr_access_touches(rule, "store")) {
        return access_check_url(c, text, rule->role, err);
    }
    const bool is_log = dr_access_touches(rule, "log");
    /* A text file that exists may hold tokens or a password. */
    const char *names = is_log && access(text, F_OK) != 0 ? "*.@(log|txt|csv|tsv|out)" : "*.log";
    if (is_log && fnmatch(names, text, FNM_EXTMATCH) != 0) {
        return c->need(c->call, DR_ROLE_ADMIN, "writing a file whose name does not end in .log",
                       err);
    }
    if (is_log || dr_access_touches(rule, "file")) {
        return access_check_file(c, text, err);
    }
    return dr_access_touches(rule, "statement") ? check_statement(c, text, err) : DR_OK;
}

/* A text, a node with a URL, or a list of those. */
static enum dr_code check_value(const struct dr_command_call *c, const struct dr_access_rule *rule,
                                const char *what, const json_t *value, struct dr_err *err)
{
    const json_t *text = json_is_object(value) ? json_object_get(value, "url") : value;
    const size_t count = dr_access_touches(rule, "nothing") ? 0 : json_array_size(value);
    DR_TRY(dr_access_check_text(c, rule, what, json_string_value(text), err));
    for (size_t i = 0; i < count; i++) {
        DR_TRY(check_value(c, rule, what, json_array_get(value, i), err));
    }
    return DR_OK;
}

/* The map's name matters, because relative paths start at its folder. */
static enum dr_code check_map(const struct dr_command_call *c, const json_t *job,
                              const json_t *given, struct dr_err *err)
{
    DR_AUTO(subject_map) struct dr_subject_map *map = nullptr;
    const char *name = dr_json_get_text(job, "map_name");
    DR_AUTO(free)
    char *text =
        json_is_string(given) ? dr_strdup(json_string_value(given)) : dr_json_text_in_order(given);
    DR_TRY(text == nullptr ? dr_fail_text(err) : DR_OK);
    DR_TRY(dr_subject_map_parse(name != nullptr ? name : DR_SUBJECT_UNNAMED_MAP, text, &map, err));
    for (uint32_t i = 0; i < map->place_count + map->inactive_count; i++) {
        DR_TRY(access_check_url(c, map->place[i]->url, DR_ROLE_NONE, err));
    }
    return DR_OK;
}

/* The marks of `kind`, which may be NULL, come before those of `scope`. */
static enum dr_code check_keys(const struct dr_command_call *c, const char *kind, const char *scope,
                               const json_t *object, struct dr_err *err)
{
    DR_JSON_MEMBERS (key, value, object) {
        struct dr_access_rule rule;
        char what[WHAT_BYTES], inner[WHAT_BYTES];
        (void)(strcmp(scope, "job") == 0 ? dr_access_find_key(kind, key, &rule)
                                         : dr_access_find(scope, key, &rule));
        (void)snprintf(what, sizeof what, "the key \"%.64s\"", key);
        (void)snprintf(inner, sizeof inner, "%.64s.%s", scope, rule.name);
        DR_TRY(dr_access_touches(&rule, "keys")  ? check_keys(c, nullptr, inner, value, err)
               : dr_access_touches(&rule, "map") ? check_map(c, object, value, err)
                                                 : check_value(c, &rule, what, value, err));
    }
    return DR_OK;
}

enum dr_code dr_access_check_job(const struct dr_command_call *c, const json_t *job,
                                 struct dr_err *err)
{
    return check_keys(c, dr_json_get_text(job, "kind"), "job", job, err);
}

enum dr_code dr_access_check_person_lookup(const struct dr_command_call *c, struct dr_err *err)
{
    if (c->need(c->call, DR_ROLE_ROWS, "", nullptr) == DR_OK) {
        return DR_OK;
    }
    return c->need(c->call, DR_ROLE_OPERATE, "without the role rows, asking about a person", err);
}

enum dr_code dr_access_check_body(const struct dr_command_call *c, const char *route,
                                  const json_t *body, struct dr_err *err)
{
    struct dr_access_rule rules[DR_JSON_KEYS_MAX];
    const json_t *ignored = nullptr;
    if (json_is_object(body) && !is_admin(c)) {
        struct dr_jr reader;
        dr_jr_init(&reader, body, "body", err);
        const size_t count = access_list(route, nullptr, DR_JSON_KEYS_MAX, rules);
        for (size_t i = 0; i < count; i++) {
            (void)dr_jr_any(&reader, rules[i].name, false, &ignored);
        }
        if (dr_jr_finish(&reader) != DR_OK) {
            return reader.rc;
        }
    }
    return check_keys(c, nullptr, route, body, err);
}
