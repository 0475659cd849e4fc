/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces the keys of a job in a message with options. No state. */
#include "cli/options/reword.h"

#include <stdio.h>
#include <string.h>

#include "base/str.h"
#include "base/words.h"

constexpr size_t KEY_BYTES = 48;

static const char key_letters[] = "abcdefghijklmnopqrstuvwxyz_";

/* Keys that a command makes from an option whose row names another key, or none. */
static const struct {
    const char *key, *option;
} derived_keys[] = {{"field", "column"},
                    {"field_type", "column-type"},
                    {"tenant_field", "tenant"},
                    {"store", "url"}};

/* The option that is named like the key, else the last one that sets the key: the shared options
 * stand at the end of a table. */
static const struct dr_option *option_of(const struct dr_command *command, const char *at,
                                         size_t length)
{
    static const char tuning[] = "tuning.";
    char key[KEY_BYTES];
    const struct dr_option *setter = nullptr;
    (void)snprintf(key, sizeof key, "%.*s", (int)length, at);
    for (const struct dr_option *o = command->options; o->name != nullptr; o++) {
        const bool is_tuning = o->key != nullptr && dr_starts_with(o->key, tuning);
        if (o->key != nullptr && !o->is_hidden &&
            strcmp(o->key + (is_tuning ? strlen(tuning) : 0), key) == 0) {
            setter = o;
        }
    }
    for (size_t i = 0; i < sizeof derived_keys / sizeof derived_keys[0]; i++) {
        if (setter == nullptr && strcmp(derived_keys[i].key, key) == 0) {
            setter = dr_option_find(command->options, derived_keys[i].option);
        }
    }
    for (char *c = strchr(key, '_'); c != nullptr; c = strchr(c, '_')) {
        *c = '-';
    }
    const struct dr_option *named = dr_option_find(command->options, key);
    return named != nullptr ? named : setter;
}

const struct dr_option *dr_cli_option_of_key(const struct dr_command *command, const char *key)
{
    return option_of(command, key, strlen(key));
}

/* Of "key", or of "key.part" if an option sets that part. */
static size_t key_length(const struct dr_command *command, const char *at)
{
    const size_t outer = strspn(at, key_letters);
    const size_t both = at[outer] == '.' ? outer + 1 + strspn(at + outer + 1, key_letters) : outer;
    return option_of(command, at, both) != nullptr ? both : outer;
}

static bool skip(const char **at, const char *prefix)
{
    const bool is_there = dr_starts_with(*at, prefix);
    *at += is_there ? strlen(prefix) : 0;
    return is_there;
}

/* Rewrites the place at the start of a message. Returns the rest of the text. */
static const char *reword_location(const struct dr_command *command, const char *text,
                                   struct dr_str *out)
{
    const char *at = text;
    if (!skip(&at, "job.") && !skip(&at, "job: tuning.") && !skip(&at, "tune.")) {
        return text;
    }
    const size_t length = key_length(command, at);
    const struct dr_option *o = option_of(command, at, length);
    if (o == nullptr) {
        return text;
    }
    dr_str_addf(out, "--%s", o->name);
    return at + length;
}

/* Writes a JSON string, or a list of strings, as an option's value. Returns the rest. */
static const char *reword_value(const char *at, struct dr_str *out)
{
    const char *end = nullptr;
    if (*at == '"') {
        end = strchr(at + 1, '"');
    } else if (*at == '[') {
        end = strchr(at, ']');
    }
    dr_str_addc(out, ' ');
    if (end == nullptr || (*at == '"' && memchr(at, ' ', (size_t)(end - at)) != nullptr)) {
        return at;
    }
    for (at++; at < end; at++) {
        if (*at != '"' && !(*at == ' ' && at[-1] == ',')) {
            dr_str_addc(out, *at);
        }
    }
    return end + 1;
}

/* Rewrites the key that opens at `quote`, with its value. Returns the rest, or NULL if the message
 * does not cite such a key, or no option sets it. */
static const char *reword_key(const struct dr_command *command, const struct dr_cited_keys *cited,
                              const char *quote, struct dr_str *out)
{
    const char *key = quote + 1;
    const size_t length = dr_cited_key_length(key);
    const char *at = key + length;
    if (!skip(&at, "\"") || !dr_cited_has(cited, key, length)) {
        return nullptr;
    }
    const struct dr_option *o = option_of(command, key, length);
    if (o == nullptr) {
        return nullptr;
    }
    dr_str_addf(out, "--%s", o->name);
    if (o->type == DR_OPT_FLAG) {
        (void)skip(&at, ": true");
        return at;
    }
    const bool has_value = dr_starts_with(at, ": ") && strspn(at + 2, "\"[0123456789") > 0;
    return has_value ? reword_value(at + 2, out) : at;
}

char *dr_cli_reword(const struct dr_command *command, const char *text,
                    const struct dr_cited_keys *cited, char *buf, size_t buf_bytes)
{
    DR_AUTO(str) struct dr_str out = {};
    if (command == nullptr || strstr(command->args, "JOB") != nullptr) {
        dr_copy_text(buf, buf_bytes, text);
        return buf;
    }
    for (const char *at = reword_location(command, text, &out); *at != '\0';) {
        const char *rest = *at == '"' ? reword_key(command, cited, at, &out) : nullptr;
        if (rest != nullptr) {
            at = rest;
        } else {
            dr_str_addc(&out, *at++);
        }
    }
    dr_copy_text(buf, buf_bytes, dr_str_text(&out));
    return buf;
}
