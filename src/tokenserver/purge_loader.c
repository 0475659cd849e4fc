/* SPDX-License-Identifier: Apache-2.0 */
/* The token server's purge in the installed program: calls go to a module (base/module.h). */
#include "base/module.h"
#include "tokenserver/purge.h"

static struct dr_module module = {.name = "tokenserver", .package = "drover"};

enum dr_code dr_tokenserver_create(const struct dr_tokenserver_options *o, struct dr_log *log,
                                   struct dr_statsd *statsd, struct dr_tokenserver **out,
                                   struct dr_err *err)
{
    *out = nullptr;
    DR_TRY(dr_module_load(&module, err));
    return DR_MODULE_FUNCTION(&module, dr_tokenserver_create)(o, log, statsd, out, err);
}

void dr_tokenserver_destroy(struct dr_tokenserver *t)
{
    if (t != nullptr) {
        DR_MODULE_FUNCTION(&module, dr_tokenserver_destroy)(t);
    }
}

enum dr_code dr_tokenserver_run(struct dr_tokenserver *t, bool (*should_stop)(void *arg), void *arg,
                                struct dr_tokenserver_result *out, struct dr_err *err)
{
    return DR_MODULE_FUNCTION(&module, dr_tokenserver_run)(t, should_stop, arg, out, err);
}
