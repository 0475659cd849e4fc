/* SPDX-License-Identifier: Apache-2.0 */
/* The earliest and the latest of some times, as PostgreSQL prints them in UTC. With these as
 * bounds, a server can leave out partitions and chunks. Integers work too. Pure. */
#pragma once

#include "data/value.h"

/* Begins zeroed, and borrows the values. */
struct dr_sql_times {
    struct dr_value first, last;
    bool is_bounded; /* all values so far lie between those two */
    bool has_unordered;
};

void dr_sql_times_add(struct dr_sql_times *times, const struct dr_value *v);
