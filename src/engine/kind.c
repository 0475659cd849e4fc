/* SPDX-License-Identifier: Apache-2.0 */
/* The registry of kinds. Written at start-up, read-only afterwards. */
#include "engine/kind.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

constexpr int KINDS_MAX = 48;
constexpr size_t NAME_BYTES = 32;

static const struct dr_kind *kinds[KINDS_MAX];
static size_t kind_count;
static char names[KINDS_MAX * NAME_BYTES];

void dr_kinds_register(const struct dr_kind *const *list)
{
    for (; *list != nullptr; list++) {
        const char *name = (*list)->name;
        if (dr_kinds_find(name) != nullptr) {
            continue;
        }
        assert(kind_count < KINDS_MAX && strlen(name) < NAME_BYTES);
        kinds[kind_count++] = *list;
        size_t used = strlen(names);
        (void)snprintf(names + used, sizeof names - used, "%s%s", used > 0 ? " " : "", name);
    }
}

const struct dr_kind *dr_kinds_find(const char *name)
{
    for (size_t i = 0; i < kind_count; i++) {
        if (strcmp(kinds[i]->name, name) == 0) {
            return kinds[i];
        }
    }
    return nullptr;
}

const struct dr_kind *dr_kinds_at(size_t i)
{
    return i < kind_count ? kinds[i] : nullptr;
}

const char *dr_kinds_names(void)
{
    return names;
}

bool dr_kinds_is_update(const char *name)
{
    const struct dr_kind *kind = dr_kinds_find(name);
    return kind != nullptr && kind->is_update;
}

const char *dr_kinds_shown(const char *name)
{
    const struct dr_kind *kind = dr_kinds_find(name);
    return kind != nullptr && kind->shown_as != nullptr ? kind->shown_as : name;
}

const struct dr_kind_words *dr_kinds_words(const char *name)
{
    static const struct dr_kind_words general = {"delete", "deletes", "deleted", "items"};
    const struct dr_kind *kind = dr_kinds_find(name);
    return kind != nullptr ? &kind->say : &general;
}
