/* SPDX-License-Identifier: Apache-2.0 */
/* Reads one profile from ~/.aws/config and ~/.aws/credentials. Any thread. */
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/text.h"
#include "base/words.h"
#include "net/s3/s3_private.h"

struct s3_setting {
    const char *key;
    char *value;
    struct s3_setting *next; /* read earlier, so this one wins */
};

static char *trim(char *text)
{
    text += strspn(text, " \t");
    for (size_t len = strlen(text); len > 0 && isspace((unsigned char)text[len - 1]); len--) {
        text[len - 1] = '\0';
    }
    return text;
}

static char *unquote(char *text)
{
    const size_t len = strlen(text);
    if (len < 2 || strchr("\"'", text[0]) == nullptr ||
        strchr(text + 1, text[0]) != text + len - 1) {
        return text;
    }
    text[len - 1] = '\0';
    return text + 1;
}

/* Whether `heading`, the text after '[', is `kind` and `name`, as in: profile "backup"] */
static bool is_section(char *heading, const char *kind, const char *name)
{
    heading[strcspn(heading, "]")] = '\0';
    heading = trim(heading);
    if (strcmp(heading, "default") == 0 && strcmp(kind, "services") != 0) {
        return strcmp(name, "default") == 0;
    }
    if (!dr_starts_with(heading, kind)) {
        return false;
    }
    return strcmp(unquote(trim(heading + strlen(kind))), name) == 0;
}

static void cut_comment(char *line)
{
    for (char *at = line; *at != '\0'; at++) {
        if ((*at == '#' || *at == ';') && (at == line || isspace((unsigned char)at[-1]))) {
            *at = '\0';
            return;
        }
    }
}

static void add_setting(struct s3_profile *p, const char *group, const char *key, const char *value)
{
    struct s3_setting *s = dr_arena_alloc(p->arena, sizeof *s);
    s->key = dr_arena_printf(p->arena, "%s%s%s", group, group[0] == '\0' ? "" : ".", key);
    s->value = dr_arena_strdup(p->arena, value);
    s->next = p->settings;
    p->settings = s;
}

/* Lines that are indented below "s3 =" get keys such as "s3.addressing_style". */
static void read_section(struct s3_profile *p, char *text, const char *kind, const char *name,
                         bool *is_found)
{
    bool is_inside = false;
    const char *group = "";
    size_t group_indent = 0;
    for (char *line = nullptr; (line = strsep(&text, "\n")) != nullptr;) {
        const size_t indent = strspn(line, " \t");
        cut_comment(line);
        char *value = strpbrk(line, "=:");
        if (line[indent] == '[') {
            is_inside = is_section(line + indent + 1, kind, name);
            *is_found |= is_inside;
            group = "";
        } else if (is_inside && value != nullptr) {
            *value = '\0';
            value = trim(value + 1);
            group = indent > group_indent ? group : "";
            if (value[0] == '\0' && group[0] == '\0') {
                group = trim(line);
                group_indent = indent;
            } else if (group[0] != '\0' || strcmp(kind, "services") != 0) {
                add_setting(p, group, trim(line), unquote(value));
            }
        }
    }
}

static enum dr_code read_file(struct s3_profile *p, const char *kind, const char *name,
                              bool *is_found, struct dr_err *err)
{
    const bool is_config = kind[0] != '\0';
    const char *home = getenv("HOME");
    const char *given =
        s3_setting(nullptr, is_config ? "AWS_CONFIG_FILE" : "AWS_SHARED_CREDENTIALS_FILE", nullptr);
    const char *path = given;
    if (path == nullptr) {
        path = is_config ? "~/.aws/config" : "~/.aws/credentials";
    }
    if (dr_starts_with(path, "~/") && home != nullptr) {
        path = dr_arena_printf(p->arena, "%s%s", home, path + 1);
    }
    if (access(path, F_OK) != 0 && (given == nullptr || errno == ENOENT)) {
        return DR_OK;
    }
    char *text = nullptr;
    DR_TRY(dr_text_load(path, S3_FILE_BYTES_MAX, &text, err));
    const size_t bytes = strlen(text);
    read_section(p, text, kind, name, is_found);
    explicit_bzero(text, bytes);
    dr_free(text);
    return DR_OK;
}

enum dr_code s3_profile_init(struct s3_profile *p, struct dr_err *err)
{
    const char *variable = s3_setting(nullptr, "AWS_DEFAULT_PROFILE", nullptr) != nullptr
                               ? "AWS_DEFAULT_PROFILE"
                               : "AWS_PROFILE";
    const char *chosen = s3_setting(nullptr, variable, nullptr);
    bool is_found = false, has_services = false;
    *p = (struct s3_profile){.arena = dr_arena_create(4096),
                             .name = chosen == nullptr ? "default" : chosen};
    DR_TRY(read_file(p, "profile", p->name, &is_found, err));
    p->of_config = p->settings;
    DR_TRY(read_file(p, "", p->name, &is_found, err));
    const char *services = s3_setting(p, nullptr, "services");
    if (services != nullptr) {
        DR_TRY(read_file(p, "services", services, &has_services, err));
        p->lacks_services = !has_services;
    }
    if (!is_found && strcmp(p->name, "default") != 0) {
        return dr_fail(err, DR_INPUT,
                       "%s is \"%.100s\", but the shared config and credentials files "
                       "have no such profile",
                       variable, p->name);
    }
    return DR_OK;
}

void s3_profile_fini(struct s3_profile *p)
{
    for (struct s3_setting *s = p->settings; s != nullptr; s = s->next) {
        explicit_bzero(s->value, strlen(s->value));
    }
    dr_arena_destroy(p->arena);
}

static const char *find_value(const struct s3_setting *from, const struct s3_setting *upto,
                              const char *key)
{
    for (const struct s3_setting *s = from; s != upto; s = s->next) {
        if (strcasecmp(s->key, key) == 0) {
            return s->value[0] == '\0' ? nullptr : s->value;
        }
    }
    return nullptr;
}

const char *s3_setting(const struct s3_profile *p, const char *variable, const char *key)
{
    const char *value = variable == nullptr ? nullptr : getenv(variable);
    if (value != nullptr && value[0] != '\0') {
        return value;
    }
    return p == nullptr || key == nullptr ? nullptr : find_value(p->settings, nullptr, key);
}

const char *s3_file_setting(const struct s3_profile *p, bool is_config, const char *key)
{
    return is_config ? find_value(p->of_config, nullptr, key)
                     : find_value(p->settings, p->of_config, key);
}
