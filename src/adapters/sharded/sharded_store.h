/* SPDX-License-Identifier: Apache-2.0 */
/* The adapter for sharded tables without a front. */
#pragma once

#include "store/sharded.h"

const struct dr_store_ops *dr_store_sharded_ops(void);
