/* SPDX-License-Identifier: Apache-2.0 */
/* What all kinds on Redis know about its URLs and servers. Pure. */
#pragma once

#include "engine/option.h"
#include "engine/plan/builder.h"

/* clang-format off */
#define DR_OPTION_REDIS_URL \
    {"url", "URL", "redis[s]://host:port[/db][?options]; may be repeated for several servers", \
     DR_OPT_TEXT, .key = "store", .is_many = true, .is_required = true, .is_url = true}
/* clang-format on */

/* Makes one store of the URLs of that option. */
DR_MUST enum dr_code dr_redis_join_urls(struct dr_draft *d, struct dr_err *err);
/* Sets r->database to "db<N>". The URL's other parts are for the adapter to judge. */
DR_MUST enum dr_code dr_redis_read_database(struct dr_jr *jr, struct dr_request *r,
                                            struct dr_err *err);
/* The surveyed chunk whose server owns a slot of the cluster. */
DR_MUST enum dr_code dr_redis_find_owner(const struct dr_plan *p, uint32_t slot, uint32_t *out,
                                         struct dr_err *err);
/* Warns of servers that are down, or hide INFO. */
void dr_redis_warn_of_servers(struct dr_plan *p, struct dr_plan_part *part);
