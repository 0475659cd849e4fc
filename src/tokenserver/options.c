/* SPDX-License-Identifier: Apache-2.0 */
/* The default options. The command line needs them before the module is loaded. Pure. */
#include "tokenserver/purge.h"

void dr_tokenserver_options_default(struct dr_tokenserver_options *o)
{
    *o = (struct dr_tokenserver_options){
        .purge_interval_s = 3600,
        .grace_period_s = 86400,
        .max_per_loop = 10,
        .request_timeout_s = 60,
        .requests_max = 16,
        .requests_per_node_max = 4,
        .breaker_failures = 5,
        .breaker_s = 60,
    };
}
