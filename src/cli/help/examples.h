/* SPDX-License-Identifier: Apache-2.0 */
/* The examples of help and manual. Their files hold pairs of lines: a sentence and a command.
 * Tests run those of examples.txt in order, and parse those of examples_more.txt. Pure. */
#pragma once

struct dr_example {
    char sentence[256];
    char command[256]; /* without "drover " */
    bool is_more;      /* from examples_more.txt or a store's description */
    unsigned source, at;
};

/* Moves a zeroed struct to the first example, and then on. False after the last. */
bool dr_example_next(struct dr_example *example);
/* Whether its command begins with these whole words. */
bool dr_example_is_of(const struct dr_example *example, const char *words);
