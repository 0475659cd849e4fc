/* SPDX-License-Identifier: Apache-2.0 */
/* Serves the files of the web page, and tells its requests from those of other pages. Runs in the
 * connection's thread. */
#include <string.h>

#include "api/api_private.h"
#include "archive/rows/decoder.h"
#include "base/version.h"
#include "store/description.h"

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
    const struct api_page_file *file = api_find_page_file(path);
    if (file == nullptr) {
        return false;
    }
    if (file->text != nullptr) {
        dr_str_add(&c->text, (const char *)file->text);
    } else {
        add_stores(&c->text);
    }
    c->content_type = file->type;
    c->policy = policy;
    c->status = MHD_HTTP_OK;
    return true;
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
