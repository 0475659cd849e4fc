/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a store's description (store/description.h) that only SQL databases have. */
#pragma once

#include "sql/text/dialect.h"

struct dr_sql_traits {
    enum dr_dialect dialect;
};
