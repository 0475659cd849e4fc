/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the passwords that a hold was added with, so that its release can remove the marks. A
 * hold's own record has none, since it is copied to buckets and kept for good. They are sealed
 * (base/sealed_url.h), and never go to shared state. Any thread. */
#include <inttypes.h>

#include "base/hash.h"
#include "base/sealed_url.h"
#include "engine/legal/legal_private.h"
#include "engine/queue/documents.h"

static char *document_of(const char *name)
{
    return dr_asprintf("legal-hold-login-%016" PRIx64 ".json", dr_fnv1a_text(DR_FNV_START, name));
}

enum dr_code legal_login_save(struct dr_queue *q, const char *name, const char *url,
                              struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sealed = {};
    if (dr_queue_is_shared(q) || !dr_sealed_url_seal(url, &sealed)) {
        return DR_OK;
    }
    DR_AUTO(free) char *document = document_of(name);
    DR_AUTO(json) json_t *login = json_pack("{s:s}", "store", dr_str_text(&sealed));
    DR_AUTO(free) char *text = login != nullptr ? dr_json_text(login) : nullptr;
    return text != nullptr ? dr_queue_save_document(q, document, text, err) : dr_fail_text(err);
}

bool legal_login_take(struct dr_queue *q, const char *name, struct dr_str *url_out)
{
    DR_AUTO(free) char *document = document_of(name);
    DR_AUTO(json) json_t *login = nullptr;
    if (dr_queue_load_document(q, document, &login, nullptr) != DR_OK || login == nullptr) {
        return false;
    }
    DR_UNUSED const enum dr_code ignored = dr_queue_remove_document(q, document, nullptr);
    return dr_sealed_url_open(dr_json_get_string(login, "store"), url_out);
}
