/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a test write commands as statements, which read better than their JSON. The converters of
 * stored commands translate them. Any other text reaches the store unchanged. */
#pragma once

#include <string.h>

#include "shard_admin/upgrade.h"
#include "store/command_upgrade.h"
#include "store/store.h"

/* `scheme` is that of the store's URL: "sqlite". */
static inline const char *encode_statements(const char *scheme, const char *text,
                                            struct dr_arena *a)
{
    if (strcmp(scheme, "manticore") == 0) {
        return dr_shard_upgrade_commands(text, a);
    }
    return dr_store_upgrade_commands(dr_arena_printf(a, "%s:", scheme), text, a);
}

static inline enum dr_code run_statements(struct dr_store *s, const char *scheme, const char *node,
                                          const char *text, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(1024);
    return dr_store_command(s, node, encode_statements(scheme, text, a), err);
}
