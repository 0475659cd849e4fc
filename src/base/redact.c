/* SPDX-License-Identifier: Apache-2.0 */
/* Withholds texts that may quote rows. Any thread. */
#include "base/redact.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

static const char placeholder[] = "[withheld: may quote rows]";
static atomic_bool is_redacting;
static _Thread_local char withheld[DR_ERR_BYTES];

void dr_redact_begin(void)
{
    atomic_store(&is_redacting, true);
}

const char *dr_redact(const char *text)
{
    if (!atomic_load(&is_redacting) || text == NULL || text[0] == '\0') {
        return text == NULL ? "" : text;
    }
    (void)snprintf(withheld, sizeof withheld, "%s", text);
    return placeholder;
}

bool dr_redact_reveal(struct dr_err *err)
{
    const char *at = err == NULL || withheld[0] == '\0' ? NULL : strstr(err->msg, placeholder);
    if (at != NULL) {
        struct dr_err whole;
        (void)dr_fail(&whole, err->code, "%.*s%s%s", (int)(at - err->msg), err->msg, withheld,
                      at + strlen(placeholder));
        *err = whole;
    }
    withheld[0] = '\0';
    return at != NULL;
}
