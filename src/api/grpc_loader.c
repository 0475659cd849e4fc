/* SPDX-License-Identifier: Apache-2.0 */
/* The gRPC server of the installed program: calls go to a module (base/module.h). */
#include "api/api_private.h"
#include "base/module.h"

static struct dr_module grpc = {.name = "collections", .package = "drover-collections"};

enum dr_code dr_grpc_start(struct dr_api *api, struct dr_grpc **out, struct dr_err *err)
{
    *out = nullptr;
    DR_TRY(dr_module_load(&grpc, err));
    return DR_MODULE_FUNCTION(&grpc, dr_grpc_start)(api, out, err);
}

uint16_t dr_grpc_port(const struct dr_grpc *g)
{
    return g == nullptr ? 0 : DR_MODULE_FUNCTION(&grpc, dr_grpc_port)(g);
}

void dr_grpc_stop(struct dr_grpc *g)
{
    if (g != nullptr) {
        DR_MODULE_FUNCTION(&grpc, dr_grpc_stop)(g);
    }
}
