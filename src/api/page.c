/* SPDX-License-Identifier: Apache-2.0 */
/* Serves the files of the web page, and tells its requests from those of other pages. Runs in the
 * connection's thread. */
#include <string.h>

#include <text/api/page/actions.js.h>
#include <text/api/page/api.js.h>
#include <text/api/page/app.js.h>
#include <text/api/page/archive.js.h>
#include <text/api/page/audit.js.h>
#include <text/api/page/catalog.js.h>
#include <text/api/page/charts.js.h>
#include <text/api/page/daemons.js.h>
#include <text/api/page/dom.js.h>
#include <text/api/page/download.js.h>
#include <text/api/page/erasures.js.h>
#include <text/api/page/filters.js.h>
#include <text/api/page/find.js.h>
#include <text/api/page/format.js.h>
#include <text/api/page/found.js.h>
#include <text/api/page/health.js.h>
#include <text/api/page/icon.svg.h>
#include <text/api/page/index.html.h>
#include <text/api/page/job.js.h>
#include <text/api/page/list.js.h>
#include <text/api/page/match.js.h>
#include <text/api/page/names.js.h>
#include <text/api/page/offers.js.h>
#include <text/api/page/operation.js.h>
#include <text/api/page/operations.js.h>
#include <text/api/page/outcome.js.h>
#include <text/api/page/overview.js.h>
#include <text/api/page/plan.js.h>
#include <text/api/page/policies.js.h>
#include <text/api/page/policy.js.h>
#include <text/api/page/rows.js.h>
#include <text/api/page/steps.js.h>
#include <text/api/page/style.css.h>

#include "api/api_private.h"
#include "archive/rows/decoder.h"
#include "base/version.h"
#include "store/description.h"

#define SCRIPT "text/javascript; charset=utf-8"

static const struct {
    const char *path, *type, *text;
} files[] = {
    {"/", API_HTML, index_html},
    {"/page/style.css", "text/css; charset=utf-8", style_css},
    {"/page/icon.svg", "image/svg+xml", icon_svg},
    {"/page/actions.js", SCRIPT, actions_js},
    {"/page/api.js", SCRIPT, api_js},
    {"/page/app.js", SCRIPT, app_js},
    {"/page/archive.js", SCRIPT, archive_js},
    {"/page/audit.js", SCRIPT, audit_js},
    {"/page/catalog.js", SCRIPT, catalog_js},
    {"/page/charts.js", SCRIPT, charts_js},
    {"/page/dom.js", SCRIPT, dom_js},
    {"/page/download.js", SCRIPT, download_js},
    {"/page/filters.js", SCRIPT, filters_js},
    {"/page/find.js", SCRIPT, find_js},
    {"/page/format.js", SCRIPT, format_js},
    {"/page/found.js", SCRIPT, found_js},
    {"/page/daemons.js", SCRIPT, daemons_js},
    {"/page/health.js", SCRIPT, health_js},
    {"/page/job.js", SCRIPT, job_js},
    {"/page/list.js", SCRIPT, list_js},
    {"/page/match.js", SCRIPT, match_js},
    {"/page/names.js", SCRIPT, names_js},
    {"/page/offers.js", SCRIPT, offers_js},
    {"/page/operation.js", SCRIPT, operation_js},
    {"/page/operations.js", SCRIPT, operations_js},
    {"/page/outcome.js", SCRIPT, outcome_js},
    {"/page/overview.js", SCRIPT, overview_js},
    {"/page/plan.js", SCRIPT, plan_js},
    {"/page/erasures.js", SCRIPT, erasures_js},
    {"/page/policies.js", SCRIPT, policies_js},
    {"/page/policy.js", SCRIPT, policy_js},
    {"/page/rows.js", SCRIPT, rows_js},
    {"/page/steps.js", SCRIPT, steps_js},
    {"/page/stores.js", SCRIPT, nullptr}, /* add_stores writes it */
};

/* Trusted types without a policy: no script can turn a string into markup. */
static const char policy[] =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'; trusted-types 'none'";

static void add_stores(struct dr_str *out)
{
    dr_str_add(out, "export const STORES = [\n");
    for (const struct dr_store_description *const *s = dr_store_descriptions(); *s != nullptr;
         s++) {
        if ((*s)->decoder != nullptr) {
            dr_str_addf(out, "{name: '%s', title: `%s`, encoding: '%s'},\n", (*s)->name,
                        (*s)->title, (*s)->decoder->encoding);
        }
    }
    dr_str_add(out, "];\n");
}

bool dr_page_answer(struct dr_call *c, const char *path)
{
    const char *accept = dr_call_header(c, MHD_HTTP_HEADER_ACCEPT);
    /* Java's built-in client asks for "text/html, image/gif, ..." whatever it wants. */
    const bool wants_html = accept != nullptr && strcasestr(accept, "text/html") != nullptr &&
                            strstr(accept, "text/html, image/gif") == nullptr;
    if (strcmp(dr_call_method(c), "GET") != 0 || (strcmp(path, "/") == 0 && !wants_html)) {
        return false;
    }
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (strcmp(files[i].path, path) == 0) {
            if (files[i].text != nullptr) {
                dr_str_add(&c->text, files[i].text);
            } else {
                add_stores(&c->text);
            }
            c->content_type = files[i].type;
            c->policy = policy;
            c->status = MHD_HTTP_OK;
            return true;
        }
    }
    return false;
}

/* Our page sends a header of its own, which a browser lets other origins send only after a
 * preflight that we refuse. A site that points its DNS name at 127.0.0.1 is the same origin to the
 * browser; hosts.c refuses that one. */
const char *dr_page_refusal(const struct dr_call *c)
{
    const char *site = dr_call_header(c, "Sec-Fetch-Site");
    const char *origin = dr_call_header(c, MHD_HTTP_HEADER_ORIGIN);
    const bool is_marked = dr_call_header(c, API_PAGE_HEADER) != nullptr;
    if (!is_marked && origin == nullptr && (site == nullptr || strcmp(site, "none") == 0)) {
        return nullptr;
    }
    if (!is_marked || (site != nullptr && strcmp(site, "same-origin") != 0)) {
        return "requests from other web pages are not served";
    }
    return nullptr;
}

enum dr_code dr_api_session(struct dr_call *c, struct dr_err *err)
{
    c->reply = json_pack("{s:s, s:s, s:b, s:b, s:b, s:b, s:s}", "name", c->who, "role",
                         dr_role_name(c->role), "rows", c->has_rows, "holds", c->has_holds,
                         "catalog", c->api->serve->cluster != nullptr, "shared",
                         (int)dr_queue_is_shared(c->api->serve->queue), "version", DROVER_VERSION);
    return c->reply == nullptr ? dr_fail_text(err) : DR_OK;
}
