/* SPDX-License-Identifier: Apache-2.0 */
/* The names of brakes. Pure. */
#include "store/brake.h"

const char *dr_brake_name(enum dr_brake brake)
{
    static const char *const names[] = {
#define X(name, text) text,
        DR_BRAKE_MAP(X)
#undef X
    };
    return names[brake];
}
