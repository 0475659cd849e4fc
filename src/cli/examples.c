/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the embedded examples. Pure. */
#include "cli/examples.h"

#include <stdio.h>
#include <string.h>
#include <text/cli/examples.txt.h>
#include <text/cli/examples_more.txt.h>

static bool read_pair(const char *text, struct dr_example *example)
{
    int used = 0;
    const bool has = sscanf(text + example->at, " %255[^\n] drover %255[^\n]%n", example->sentence,
                            example->command, &used) == 2;
    example->at += used;
    return has;
}

bool dr_example_next(struct dr_example *example)
{
    if (!example->is_more) {
        if (read_pair(examples_txt, example)) {
            return true;
        }
        *example = (struct dr_example){.is_more = true};
    }
    return read_pair(examples_more_txt, example);
}

bool dr_example_is_of(const struct dr_example *example, const char *words)
{
    const size_t length = strlen(words);
    return strncmp(example->command, words, length) == 0 &&
           (example->command[length] == ' ' || example->command[length] == '\0');
}
