/* SPDX-License-Identifier: Apache-2.0 */
/* What the users of a store call a collection and its items. Pure. */
#pragma once

#include "store/description.h"

/* General words for an unknown store, or for NULL. */
const struct dr_nouns *dr_nouns_of(const char *store_url);
