/* SPDX-License-Identifier: Apache-2.0 */
/* The names of causes. Pure. */
#include "engine/queue/cause.h"

#include <string.h>

static const char *const names[DR_CAUSE_COUNT] = {
#define X(name, text) text,
    DR_CAUSE_MAP(X)
#undef X
};

const char *dr_cause_name(enum dr_cause cause)
{
    return names[cause];
}

enum dr_cause dr_cause_of_name(const char *name)
{
    for (int cause = 0; cause < DR_CAUSE_COUNT; cause++) {
        if (strcmp(names[cause], name) == 0) {
            return (enum dr_cause)cause;
        }
    }
    return DR_CAUSE_OTHER;
}
