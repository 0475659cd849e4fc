/* SPDX-License-Identifier: Apache-2.0 */
/* What the files that apply entries share. */
#pragma once

#include "tables/catalog/table_private.h"

/* The fields that every entry has. */
struct table_apply_head {
    const char *name, *uuid, *operation;
};

/* apply.c */
void table_apply_read_head(struct dr_apply *a, struct table_apply_head *h);
bool table_apply_end_head(struct dr_apply *a, const struct table_apply_head *h);
const struct dr_table *table_apply_find_same_name(const struct dr_apply *a,
                                                  const struct table_apply_head *h);
bool table_apply_is_owner(const struct dr_table_info *info, const struct table_apply_head *h);
const struct dr_table *table_apply_find_table(struct dr_apply *a, const struct table_apply_head *h);
void table_apply_finish(struct dr_apply *a, struct dr_table_draft *d);
uint32_t table_apply_find_node(const struct dr_table_info *info, const char *name);
/* Converts the names of nodes to their numbers. False: refused. */
bool table_apply_read_holders(struct dr_apply *a, const struct dr_table_info *info,
                              const char *field, const json_t *names, uint32_t *holder);

/* apply_layout.c */
enum dr_code table_apply_layout(struct dr_apply *a);

/* apply_admin.c */
enum dr_code table_apply_down(struct dr_apply *a);
enum dr_code table_apply_up(struct dr_apply *a);
enum dr_code table_apply_grace_period(struct dr_apply *a);
enum dr_code table_apply_failover(struct dr_apply *a);
enum dr_code table_apply_seal(struct dr_apply *a);
