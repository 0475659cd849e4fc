/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the marks of legal holds (store/legal_hold.h) as the points of one collection without
 * vectors. Runs on the store's thread. */
#include <stdlib.h>

#include "adapters/qdrant/qdrant_private.h"
#include "base/json_form.h"

/* Takes `body`. `out` may be NULL. */
static enum dr_code send_json(const struct qdrant_store *s, const char *method, const char *path,
                              json_t *body, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *owned = body;
    DR_AUTO(free) char *text = owned == nullptr ? nullptr : dr_json_text(owned);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    const struct dr_qdrant_call call = {method, DR_LEGAL_MARKS, path, text,
                                        .is_write = out == nullptr};
    return out != nullptr ? dr_qdrant_ask(s->client, &call, out, err)
                          : dr_qdrant_send(s->client, &call, nullptr, err);
}

static enum dr_code read_pages(const struct qdrant_store *s, json_t *texts, struct dr_err *err)
{
    DR_AUTO(json) json_t *offset = json_null();
    do {
        DR_AUTO(json) json_t *page = nullptr;
        DR_TRY(send_json(s, "POST", "/points/scroll",
                         dr_json_form("{'limit':100,'with_payload':true,'offset':%j}", offset),
                         &page, err));
        DR_JSON_EACH (point, json_object_get(page, "points")) {
            DR_TRY(dr_json_add(texts, json_string(dr_json_text_at(point, "payload/mark")), err));
        }
        json_decref(offset);
        offset = json_incref(json_object_get(page, "next_page_offset"));
    } while (json_is_integer(offset));
    return DR_OK;
}

enum dr_code qdrant_read_marks(void *impl, const char *database, json_t *texts, struct dr_err *err)
{
    const enum dr_code rc = read_pages(impl, texts, err);
    if (rc != DR_NOT_FOUND && rc != DR_DENIED) {
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}

enum dr_code qdrant_write_mark(void *impl, const struct dr_legal_mark *mark, struct dr_err *err)
{
    const int64_t id = (int64_t)(strtoull(mark->id, nullptr, 16) >> 1);
    if (mark->text == nullptr) {
        return send_json(impl, "POST", "/points/delete?wait=true",
                         dr_json_form("{'points':[%d]}", id), nullptr, err);
    }
    const struct dr_qdrant_call look = {"GET", .collection = DR_LEGAL_MARKS};
    if (dr_qdrant_send(((struct qdrant_store *)impl)->client, &look, nullptr, nullptr) ==
        DR_NOT_FOUND) {
        DR_TRY(send_json(impl, "PUT", nullptr, dr_json_form("{'vectors':{},'shard_number':1}"),
                         nullptr, err));
    }
    return send_json(
        impl, "PUT", "/points?wait=true",
        dr_json_form("{'points':[{'id':%d,'vector':{},'payload':{'mark':%s}}]}", id, mark->text),
        nullptr, err);
}
