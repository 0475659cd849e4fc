/* SPDX-License-Identifier: Apache-2.0 */
/* What the rows of a kind's options, and its further `keys`, say about the keys of a job. A name
 * touches the same, and has the same safe edit, in all kinds. Pure. */
#pragma once

#include "engine/option.h"

constexpr int DR_KEY_RANK_MAX = 16; /* of dr_option.shown */

/* Row `i` of those of the kind that describe a key; NULL after the last one. */
const struct dr_option *dr_kind_key_at(const struct dr_kind *kind, size_t i);
/* The kind's row for a key of a job, or NULL. */
const struct dr_option *dr_kind_key_find(const struct dr_kind *kind, const char *name);
/* The traits that any kind gives the key. */
unsigned dr_kind_key_traits(const char *name);
enum dr_edit dr_kind_key_safe_edit(const char *name);
/* A new object with the members of `job` that the kind shows, by their rank. */
json_t *dr_kind_key_pick_shown(const struct dr_kind *kind, const json_t *job);
