/* SPDX-License-Identifier: Apache-2.0 */
/* Lists of words. Pure. */
#pragma once

#include <stdbool.h>

/* Whether `list`, whose words are separated by spaces, has this one. */
bool dr_is_listed(const char *word, const char *list);
