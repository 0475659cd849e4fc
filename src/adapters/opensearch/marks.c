/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the marks of legal holds (store/legal_hold.h) as the documents of one hidden index, which
 * patterns do not match. Runs on the store's thread. */
#include "adapters/opensearch/opensearch_private.h"

enum dr_code search_read_marks(void *impl, const char *database, json_t *texts, struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    json_t *answer = nullptr;
    const enum dr_code rc =
        search_ask(s, "POST /@/_search", DR_LEGAL_MARKS, search_json(s, "{'size':10000}"), &answer);
    DR_JSON_EACH (hit, dr_json_at(answer, "hits/hits")) {
        DR_TRY(dr_json_add(texts, json_string(dr_json_text_at(hit, "_source/mark")), err));
    }
    return search_unless_lasting(s, rc);
}

enum dr_code search_write_mark(void *impl, const struct dr_legal_mark *mark, struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    const char *route = dr_arena_printf(s->arena, "%s /@/_doc/%s?refresh=true",
                                        mark->text != nullptr ? "PUT" : "DELETE", mark->id);
    if (mark->text == nullptr) {
        return search_ask(s, route, DR_LEGAL_MARKS, nullptr, nullptr);
    }
    const json_t *definition =
        search_json(s, "{'settings':{'hidden':true,'number_of_shards':1,"
                       "'auto_expand_replicas':'0-1'},'mappings':{'dynamic':false}}");
    const enum dr_code made = search_ask(s, "PUT /@", DR_LEGAL_MARKS, definition, nullptr);
    DR_TRY(search_allow(s, DR_INPUT, made)); /* it exists */
    return search_ask(s, route, DR_LEGAL_MARKS, search_json(s, "{'mark':%s}", mark->text), nullptr);
}
