/* SPDX-License-Identifier: Apache-2.0 */
/* Whether this process withholds the messages of stores. Any thread. */
#include "base/discreet.h"

#include <stdatomic.h>

static atomic_bool is_discreet;

void dr_discreet_begin(void)
{
    atomic_store(&is_discreet, true);
}

bool dr_is_discreet(void)
{
    return atomic_load(&is_discreet);
}
