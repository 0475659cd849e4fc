/* SPDX-License-Identifier: Apache-2.0 */
/* The peer of the installed program: calls go to a module (base/module.h). Any thread. */
#include "base/module.h"
#include "collections/cluster/cluster.h"

static struct dr_module module = {.name = "daemon", .package = "drover"};

enum dr_code dr_cluster_start(const struct dr_cluster_config *config, struct dr_cluster **out,
                              struct dr_err *err)
{
    *out = nullptr;
    DR_TRY(dr_module_load(&module, err));
    return DR_MODULE_FUNCTION(&module, dr_cluster_start)(config, out, err);
}

void dr_cluster_stop(struct dr_cluster *c)
{
    if (c != nullptr) {
        DR_MODULE_FUNCTION(&module, dr_cluster_stop)(c);
    }
}

enum dr_code dr_cluster_read(struct dr_cluster *c, const struct dr_cluster_caller *who,
                             struct dr_catalog **out, struct dr_err *err)
{
    return DR_MODULE_FUNCTION(&module, dr_cluster_read)(c, who, out, err);
}

enum dr_code dr_cluster_change_section(struct dr_cluster *c, const json_t *entry,
                                       struct dr_err *err)
{
    return DR_MODULE_FUNCTION(&module, dr_cluster_change_section)(c, entry, err);
}

void dr_reply_err(struct dr_cluster_reply *r, const struct dr_err *err)
{
    DR_MODULE_FUNCTION(&module, dr_reply_err)(r, err);
}

void dr_reply_give(struct dr_cluster_reply *r, json_t *result)
{
    DR_MODULE_FUNCTION(&module, dr_reply_give)(r, result);
}
