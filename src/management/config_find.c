/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the configuration in a data folder. Other programs have a config.yaml too, so that one is
 * judged by its top-level keys, also if it is not valid. Main thread. */
#include "management/config.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/str.h"
#include "base/text.h"
#include "base/words.h"
#include "engine/schema/schema.h"

constexpr int PATH_BYTES = 4096;
constexpr size_t KEY_BYTES = 64;
constexpr size_t TYPO_BYTES_MAX = 2;

/* Settings that guard data, and something that only drover's have in their values. */
static const struct {
    const char *key, *marker;
} guarding[] = {
    {"encryption", "key"}, {"encryption", "recipients"}, {"archive", "s3:"},    {"protect", "["},
    {"stores", "://"},     {"stores", "sqlite:"},        {"state", "postgres"},
};

struct votes {
    unsigned own, foreign;
    bool is_certain;
};

/* Also with a typing mistake in one place. */
static bool is_like(const char *typed, const char *key)
{
    size_t a = strlen(typed);
    size_t b = strlen(key);
    size_t same = 0;
    while (same < a && typed[same] == key[same]) {
        same++;
    }
    while (a > same && b > same && typed[a - 1] == key[b - 1]) {
        a--;
        b--;
    }
    return a - same <= TYPO_BYTES_MAX && b - same <= TYPO_BYTES_MAX &&
           !dr_starts_with(typed, "project");
}

/* Any program may have keys for its threads and its log, so those say nothing. */
static void vote(struct votes *v, const json_t *known, const char *key, const char *value)
{
    for (size_t i = 0; i < sizeof guarding / sizeof guarding[0]; i++) {
        v->is_certain |=
            is_like(key, guarding[i].key) && strstr(value, guarding[i].marker) != nullptr;
    }
    v->is_certain |= strcmp(key, "protect") == 0;
    if (json_object_get(known, key) == nullptr) {
        v->foreign += strncmp(key, "//", 2) != 0;
    } else if (strcmp(key, "threads") != 0 && !dr_starts_with(key, "log_")) {
        v->own++;
    }
}

/* For a text that cannot be parsed: a key begins a line, and its value lasts until the next one. */
static void vote_by_lines(struct votes *v, const json_t *known, char *text)
{
    char key[KEY_BYTES] = "";
    for (char *line; (line = strsep(&text, "\n")) != nullptr;) {
        char next[KEY_BYTES];
        char colon = '\0';
        const bool is_key =
            strchr(" \t", line[0]) == nullptr &&
            sscanf(line + strspn(line, "{\"'"), "%63[A-Za-z0-9_]%c", next, &colon) == 2 &&
            strchr(line, ':') != nullptr;
        struct votes more = {};
        dr_copy_text(key, sizeof key, is_key ? next : key);
        vote(is_key ? v : &more, known, key, line);
        v->is_certain |= more.is_certain;
    }
}

static void vote_by_keys(struct votes *v, const json_t *known, json_t *root)
{
    v->foreign += json_is_array(root);
    DR_JSON_MEMBERS (key, value, root) {
        char *text =
            json_is_string(value) ? dr_strdup(json_string_value(value)) : dr_json_text(value);
        /* A list in the place of a section is not a typing mistake. */
        const bool is_misplaced =
            json_is_array(value) &&
            json_object_get(json_object_get(known, key), "properties") != nullptr;
        vote(v, is_misplaced ? nullptr : known, key, text != nullptr ? text : "");
        dr_text_wipe(text);
    }
}

/* A file that shows nothing, or cannot be read, is drover's unless there is another. */
static bool is_ours(const char *path, bool has_other)
{
    struct votes v = {};
    struct dr_err ignored = {};
    struct dr_yaml *file = nullptr;
    DR_AUTO(json) json_t *schema = nullptr;
    DR_AUTO(free) char *text = nullptr;
    if (dr_schema_create(DR_SCHEMA_CONFIG, &schema, &ignored) == DR_OK &&
        dr_text_load(path, DR_YAML_BYTES_MAX, &text, &ignored) == DR_OK) {
        const json_t *known = json_object_get(schema, "properties");
        if (dr_yaml_parse(path, text, &file, &ignored) == DR_OK) {
            vote_by_keys(&v, known, dr_yaml_root(file));
        } else {
            vote_by_lines(&v, known, text);
        }
    }
    dr_yaml_destroy(file);
    return v.is_certain || (v.own > 0 && v.own >= v.foreign) || (v.foreign == 0 && !has_other);
}

enum dr_code dr_config_find(const char *data_dir, char *path_out, size_t path_bytes,
                            bool *has_foreign_out, struct dr_err *err)
{
    static const char *const names[] = {"drover.json", "drover.yaml", "drover.yml",
                                        DR_CONFIG_COMMON_NAME};
    char path[PATH_BYTES];
    struct stat facts;
    path_out[0] = '\0';
    *has_foreign_out = false;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const int length = snprintf(path, sizeof path, "%s/%s", data_dir, names[i]);
        if (length < 0 || (size_t)length >= sizeof path || (size_t)length >= path_bytes) {
            return dr_fail(err, DR_INPUT, "--data: the path is longer than %d bytes",
                           PATH_BYTES - 16);
        }
        if (stat(path, &facts) != 0) {
            continue;
        }
        if (strcmp(names[i], DR_CONFIG_COMMON_NAME) == 0 &&
            (S_ISDIR(facts.st_mode) ||
             (S_ISREG(facts.st_mode) && !is_ours(path, path_out[0] != '\0')))) {
            *has_foreign_out = true;
            continue;
        }
        if (path_out[0] != '\0') { /* ignoring one could drop its protected names */
            return dr_fail(err, DR_INPUT,
                           "there are two configurations, %s and %s; remove one, or choose with "
                           "--config",
                           path_out, path);
        }
        memcpy(path_out, path, (size_t)length + 1);
    }
    return DR_OK;
}
