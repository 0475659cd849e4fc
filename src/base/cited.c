/* SPDX-License-Identifier: Apache-2.0 */
/* Lists of the keys that a message cites, and their JSON form. Pure. */
#include "base/cited.h"

#include <string.h>

#include "base/json_build.h"
#include "base/words.h"

size_t dr_cited_key_length(const char *text)
{
    return strspn(text, "abcdefghijklmnopqrstuvwxyz_.");
}

static const char *next_key(const char *key)
{
    return key + dr_cited_key_length(key) + 1;
}

bool dr_cited_has(const struct dr_cited_keys *list, const char *key, size_t key_bytes)
{
    for (const char *at = list->keys; *at != '\0'; at = next_key(at)) {
        if (dr_cited_key_length(at) == key_bytes && memcmp(at, key, key_bytes) == 0) {
            return true;
        }
    }
    return false;
}

/* Adds the key that `text` begins with. */
static void add_key(struct dr_cited_keys *list, const char *text)
{
    const size_t length = dr_cited_key_length(text);
    const size_t used = strlen(list->keys);
    const bool fits = used + length + sizeof " " <= sizeof list->keys;
    if (length == 0 || !fits || dr_cited_has(list, text, length)) {
        return;
    }
    memcpy(list->keys + used, text, length);
    memcpy(list->keys + used + length, " ", sizeof " ");
}

static void replace_with_quote(char *at, const char *mark)
{
    const char *rest = at + strlen(mark);
    at[0] = '"';
    memmove(at + 1, rest, strlen(rest) + 1);
}

void dr_cited_take(struct dr_cited_keys *list, char *text)
{
    static const char opening[] = "‹";
    static const char closing[] = "›";
    for (char *at = strstr(text, opening); at != nullptr; at = strstr(at + 1, opening)) {
        char *key = at + strlen(opening);
        char *end = key + dr_cited_key_length(key);
        if (end > key && dr_starts_with(end, closing)) {
            add_key(list, key);
            replace_with_quote(end, closing);
            replace_with_quote(at, opening);
        }
    }
}

void dr_cited_add_all(struct dr_cited_keys *list, const struct dr_cited_keys *from)
{
    for (const char *at = from->keys; *at != '\0'; at = next_key(at)) {
        add_key(list, at);
    }
}

json_t *dr_cited_to_json(const struct dr_cited_keys *list)
{
    if (list->keys[0] == '\0') {
        return nullptr;
    }
    json_t *keys = json_array();
    for (const char *at = list->keys; *at != '\0'; at = next_key(at)) {
        dr_json_push(&keys, json_stringn(at, dr_cited_key_length(at)));
    }
    return keys;
}

void dr_cited_add_json(struct dr_cited_keys *list, const json_t *keys)
{
    DR_JSON_EACH (key, keys) {
        if (json_is_string(key)) {
            add_key(list, json_string_value(key));
        }
    }
}
