/* SPDX-License-Identifier: Apache-2.0 */
/* Lists of words. Pure. */
#include "base/words.h"

#include <string.h>

bool dr_is_listed(const char *word, const char *list)
{
    size_t length = strlen(word);
    for (const char *at = list; length > 0 && (at = strstr(at, word)) != NULL; at++) {
        if ((at == list || at[-1] == ' ') && (at[length] == ' ' || at[length] == '\0')) {
            return true;
        }
    }
    return false;
}
