/* SPDX-License-Identifier: Apache-2.0 */
/* Looks names up in rules.txt, and the keys of kinds in their rows. Pure. */
#include <stdio.h>
#include <string.h>
#include <text/management/access/rules.txt.h>

#include "base/url.h"
#include "engine/key.h"
#include "management/access/access_private.h"
#include "store/description.h"

static bool names_scope(struct dr_url_part heading, const char *scope)
{
    for (struct dr_url_part rest = {heading.at + 1, heading.len - 2}; rest.at != nullptr;) {
        if (dr_url_part_is(dr_url_next(&rest, ','), scope)) {
            return true;
        }
    }
    return false;
}

static enum dr_api_role role_of(struct dr_url_part word)
{
    return dr_url_part_is(word, "-")         ? DR_ROLE_NONE
           : dr_url_part_is(word, "operate") ? DR_ROLE_OPERATE
           : dr_url_part_is(word, "rows")    ? DR_ROLE_ROWS
                                             : DR_ROLE_ADMIN;
}

size_t access_list(const char *scope, const char *name, size_t count_max,
                   struct dr_access_rule *out)
{
    size_t count = 0;
    bool is_in_scope = false;
    const struct dr_store_description *store = dr_store_describe_name(scope);
    const char *text =
        store != nullptr && store->url_access != nullptr ? store->url_access : rules_txt;
    for (struct dr_url_part rest = {text, strlen(text)}; rest.len > 0;) {
        struct dr_url_part line = dr_url_next(&rest, '\n');
        if (line.at[0] == '#') {
            continue;
        }
        if (line.at[0] == '[') {
            is_in_scope = names_scope(line, scope);
            continue;
        }
        const struct dr_url_part touches = dr_url_next(&line, ' ');
        const struct dr_url_part role = dr_url_next(&line, ' ');
        while (is_in_scope && line.at != nullptr && count < count_max) {
            const struct dr_url_part word = dr_url_next(&line, ' ');
            if (name == nullptr || dr_url_part_is(word, name)) {
                struct dr_access_rule *m = &out[count++];
                (void)snprintf(m->name, sizeof m->name, "%.*s", (int)word.len, word.at);
                (void)snprintf(m->touches, sizeof m->touches, "%.*s", (int)touches.len, touches.at);
                m->role = role_of(role);
            }
        }
    }
    return count;
}

bool dr_access_find(const char *scope, const char *name, struct dr_access_rule *out)
{
    *out = (struct dr_access_rule){.role = DR_ROLE_ADMIN};
    return scope != nullptr && access_list(scope, name, 1, out) == 1;
}

bool dr_access_find_key(const char *kind, const char *name, struct dr_access_rule *out)
{
    if (dr_access_find(kind, name, out) || dr_access_find("job", name, out)) {
        return true;
    }
    const unsigned traits = dr_kind_key_traits(name);
    const char *touches = (traits & DR_KEY_URL) != 0     ? "store"
                          : (traits & DR_KEY_LOG) != 0   ? "log"
                          : (traits & DR_KEY_FILE) != 0  ? "file"
                          : (traits & DR_KEY_PLAIN) != 0 ? "nothing"
                                                         : nullptr;
    if (touches != nullptr) {
        dr_copy_text(out->touches, sizeof out->touches, touches);
        out->role = DR_ROLE_NONE;
    }
    return touches != nullptr;
}

bool dr_access_touches(const struct dr_access_rule *rule, const char *what)
{
    return strcmp(rule->touches, what) == 0;
}

bool dr_access_is_cli_only(const struct dr_option *o)
{
    struct dr_access_rule rule;
    return o->is_question || (o->key == nullptr && !(dr_access_find("form", o->name, &rule) &&
                                                     dr_access_touches(&rule, "job")));
}
