/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP client of the installed program: calls go to a module (base/module.h). Any thread. */
#include "base/module.h"
#include "net/http/http.h"

static struct dr_module http = {.name = "http", .package = "drover"};

enum dr_code dr_http_create(const struct dr_http_config *config, struct dr_http **out,
                            struct dr_err *err)
{
    *out = nullptr;
    DR_TRY(dr_module_load(&http, err));
    return DR_MODULE_FUNCTION(&http, dr_http_create)(config, out, err);
}

void dr_http_destroy(struct dr_http *h)
{
    if (h != nullptr) {
        DR_MODULE_FUNCTION(&http, dr_http_destroy)(h);
    }
}

enum dr_code dr_http_start(struct dr_http *h, const struct dr_http_request *r, struct dr_err *err)
{
    return DR_MODULE_FUNCTION(&http, dr_http_start)(h, r, err);
}

enum dr_code dr_http_wait(struct dr_http *h, uint64_t wait_ms, struct dr_http_answer *out,
                          bool *has_out, struct dr_err *err)
{
    return DR_MODULE_FUNCTION(&http, dr_http_wait)(h, wait_ms, out, has_out, err);
}

uint32_t dr_http_open_count(const struct dr_http *h)
{
    return DR_MODULE_FUNCTION(&http, dr_http_open_count)(h);
}
