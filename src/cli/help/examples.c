/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the embedded examples. Pure. */
#include "cli/help/examples.h"

#include <stdio.h>
#include <string.h>
#include <text/cli/help/examples.txt.h>
#include <text/cli/help/examples_more.txt.h>

#include "engine/store_purge.h"
#include "store/description.h"

static bool read_pair(const char *text, struct dr_example *example)
{
    int used = 0;
    const bool has = sscanf(text + example->at, " %255[^\n] drover %255[^\n]%n", example->sentence,
                            example->command, &used) == 2;
    example->at += (unsigned)used;
    return has;
}

bool dr_example_next(struct dr_example *example)
{
    constexpr int FILES = 2;
    static const char *const files[FILES] = {examples_txt, examples_more_txt};
    const struct dr_store_description *const *stores = dr_store_descriptions();
    for (unsigned i = example->source; i < FILES || stores[i - FILES] != nullptr; i++) {
        const struct dr_store_purge *purge = i < FILES ? nullptr : stores[i - FILES]->purge;
        const char *text = i < FILES ? files[i] : purge != nullptr ? purge->examples : nullptr;
        const bool is_shared = i > FILES && purge == stores[i - FILES - 1]->purge;
        if (text != nullptr && !is_shared && read_pair(text, example)) {
            return true;
        }
        *example = (struct dr_example){.is_more = true, .source = i + 1};
    }
    return false;
}

bool dr_example_is_of(const struct dr_example *example, const char *words)
{
    const size_t length = strlen(words);
    return strncmp(example->command, words, length) == 0 &&
           (example->command[length] == ' ' || example->command[length] == '\0');
}
