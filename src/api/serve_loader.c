/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP server of the installed program: calls go to a module (base/module.h). */
#include "api/api.h"
#include "base/module.h"

static struct dr_module module = {.name = "daemon", .package = "drover", .is_shared = true};

enum dr_code dr_api_serve(const struct dr_serve *s, struct dr_err *err)
{
    DR_TRY(dr_module_load(&module, err));
    return DR_MODULE_FUNCTION(&module, dr_api_serve)(s, err);
}
