/* SPDX-License-Identifier: Apache-2.0 */
/* The files of the web page, which are built into the program. No state; any thread. */
#include <string.h>

#include "api/api_private.h"

#define SCRIPT "text/javascript; charset=utf-8"
#define TEXT (const unsigned char[])

/* clang-format off */
static const struct api_page_file files[] = {
    {"/", API_HTML, TEXT{
#embed "page/index.html" suffix(, 0)
    }},
    {"/page/icon.svg", "image/svg+xml", TEXT{
#embed "page/icon.svg" suffix(, 0)
    }},
    {"/page/style.css", "text/css; charset=utf-8", TEXT{
#embed "page/style.css" suffix(, 0)
    }},
    {"/page/actions.js", SCRIPT, TEXT{
#embed "page/actions.js" suffix(, 0)
    }},
    {"/page/api.js", SCRIPT, TEXT{
#embed "page/api.js" suffix(, 0)
    }},
    {"/page/app.js", SCRIPT, TEXT{
#embed "page/app.js" suffix(, 0)
    }},
    {"/page/archive.js", SCRIPT, TEXT{
#embed "page/archive.js" suffix(, 0)
    }},
    {"/page/audit.js", SCRIPT, TEXT{
#embed "page/audit.js" suffix(, 0)
    }},
    {"/page/catalog.js", SCRIPT, TEXT{
#embed "page/catalog.js" suffix(, 0)
    }},
    {"/page/charts.js", SCRIPT, TEXT{
#embed "page/charts.js" suffix(, 0)
    }},
    {"/page/daemons.js", SCRIPT, TEXT{
#embed "page/daemons.js" suffix(, 0)
    }},
    {"/page/dom.js", SCRIPT, TEXT{
#embed "page/dom.js" suffix(, 0)
    }},
    {"/page/download.js", SCRIPT, TEXT{
#embed "page/download.js" suffix(, 0)
    }},
    {"/page/erasures.js", SCRIPT, TEXT{
#embed "page/erasures.js" suffix(, 0)
    }},
    {"/page/filters.js", SCRIPT, TEXT{
#embed "page/filters.js" suffix(, 0)
    }},
    {"/page/find.js", SCRIPT, TEXT{
#embed "page/find.js" suffix(, 0)
    }},
    {"/page/format.js", SCRIPT, TEXT{
#embed "page/format.js" suffix(, 0)
    }},
    {"/page/found.js", SCRIPT, TEXT{
#embed "page/found.js" suffix(, 0)
    }},
    {"/page/health.js", SCRIPT, TEXT{
#embed "page/health.js" suffix(, 0)
    }},
    {"/page/job.js", SCRIPT, TEXT{
#embed "page/job.js" suffix(, 0)
    }},
    {"/page/list.js", SCRIPT, TEXT{
#embed "page/list.js" suffix(, 0)
    }},
    {"/page/match.js", SCRIPT, TEXT{
#embed "page/match.js" suffix(, 0)
    }},
    {"/page/names.js", SCRIPT, TEXT{
#embed "page/names.js" suffix(, 0)
    }},
    {"/page/offers.js", SCRIPT, TEXT{
#embed "page/offers.js" suffix(, 0)
    }},
    {"/page/operation.js", SCRIPT, TEXT{
#embed "page/operation.js" suffix(, 0)
    }},
    {"/page/operations.js", SCRIPT, TEXT{
#embed "page/operations.js" suffix(, 0)
    }},
    {"/page/outcome.js", SCRIPT, TEXT{
#embed "page/outcome.js" suffix(, 0)
    }},
    {"/page/overview.js", SCRIPT, TEXT{
#embed "page/overview.js" suffix(, 0)
    }},
    {"/page/plan.js", SCRIPT, TEXT{
#embed "page/plan.js" suffix(, 0)
    }},
    {"/page/policies.js", SCRIPT, TEXT{
#embed "page/policies.js" suffix(, 0)
    }},
    {"/page/policy.js", SCRIPT, TEXT{
#embed "page/policy.js" suffix(, 0)
    }},
    {"/page/rows.js", SCRIPT, TEXT{
#embed "page/rows.js" suffix(, 0)
    }},
    {"/page/steps.js", SCRIPT, TEXT{
#embed "page/steps.js" suffix(, 0)
    }},
    {"/page/stores.js", SCRIPT, nullptr},
};
/* clang-format on */

const struct api_page_file *api_find_page_file(const char *path)
{
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (strcmp(files[i].path, path) == 0) {
            return &files[i];
        }
    }
    return nullptr;
}
