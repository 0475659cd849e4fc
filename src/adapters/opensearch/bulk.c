/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and looks up many documents of one index at once. */
#include "adapters/opensearch/opensearch_private.h"
#include "base/backoff.h"

#define BULK "POST /@/_bulk?filter_path=items.%2A.status%2Citems.%2A.error%2Citems.%2A.result"

constexpr int TRIES_MAX = 7;
constexpr int BAD_REQUEST = 400;
constexpr int DENIED = 403;
constexpr int REJECTED = 429;
constexpr int UNAVAILABLE = 503;

bool search_read_hit(struct dr_json_span hit, struct search_document *out)
{
    struct dr_json_span name, value;
    *out = (struct search_document){.seq_no = -1};
    while (dr_json_scan_next(&hit, &name, &value)) {
        if (dr_json_span_is(name, "_source")) { /* with the white space that it was written with */
            const char *start = name.at + name.len + strlen("\":");
            out->source = (struct dr_json_span){start, (size_t)(hit.at - start)};
        }
        out->id = dr_json_span_is(name, "_id") && value.at[0] == '"' ? value : out->id;
        out->routing = dr_json_span_is(name, "_routing") ? value : out->routing;
        out->seq_no = dr_json_span_is(name, "_seq_no") ? dr_json_span_count(value) : out->seq_no;
        out->term = dr_json_span_is(name, "_primary_term") ? dr_json_span_count(value) : out->term;
        out->version = dr_json_span_is(name, "_version") ? dr_json_span_count(value) : out->version;
    }
    out->is_external = out->version - 1 > out->seq_no;
    return dr_json_span_is(hit, "}") && out->id.at != nullptr && out->seq_no >= 0 && out->term > 0;
}

struct search_group search_read_batch(struct search_store *s, const char *index,
                                      const struct dr_batch *batch)
{
    struct search_document *d = dr_arena_array(s->arena, batch->count + 1, sizeof *d);
    for (size_t i = 0; i < batch->count; i++) {
        const struct dr_json_span hit = {batch->item[i].value, batch->item[i].value_len};
        if (!search_read_hit(hit, &d[i])) {
            d[i] = (struct search_document){.status = SEARCH_SKIPPED};
        }
    }
    return (struct search_group){s, index, d, d + batch->count};
}

static void add_address(const char *before, const struct search_document *d, struct dr_str *out)
{
    dr_str_addf(out, "%s{\"_id\":%.*s%s%.*s", before, (int)d->id.len, d->id.at,
                d->routing.at != nullptr ? ",\"routing\":" : "", (int)d->routing.len,
                dr_or_empty(d->routing.at));
}

static const struct action {
    const char *verb;
    const char *before, *after; /* stand around the source; NULL: the action sends none */
    bool is_conditional, is_try;
    bool keeps_bytes; /* the source is stored as it is sent */
} actions[] = {
    [SEARCH_DELETE] = {"{\"delete\":", .is_conditional = true},
    [SEARCH_CREATE] = {"{\"create\":", "", "", .keeps_bytes = true},
    [SEARCH_CREATE_VERSION] = {"{\"index\":", "", "", .keeps_bytes = true},
    [SEARCH_UPSERT] = {"{\"update\":", "{\"doc\":{},\"upsert\":", "}"},
    [SEARCH_REPLACE] = {"{\"index\":", "", "", .is_conditional = true, .keeps_bytes = true},
    [SEARCH_TRY_DELETE] = {"{\"delete\":", .is_conditional = true, .is_try = true},
    [SEARCH_TRY_INDEX] = {"{\"index\":", "", "", .is_conditional = true, .is_try = true},
    [SEARCH_TRY_UPDATE] = {"{\"update\":", .is_conditional = true, .is_try = true},
};

static void add_lines(const struct search_document *d, enum search_action action,
                      struct dr_str *out)
{
    const struct action *a = &actions[action];
    add_address(a->verb, d, out);
    if (action == SEARCH_CREATE_VERSION) {
        dr_str_addf(out, ",\"version\":%" PRId64 ",\"version_type\":\"external\"", d->version);
    } else if (a->is_conditional) {
        dr_str_addf(out, ",\"if_seq_no\":%" PRId64 ",\"if_primary_term\":%" PRId64, d->seq_no,
                    a->is_try ? INT64_MAX : d->term);
    }
    dr_str_add(out, action == SEARCH_TRY_UPDATE ? "}}\n{\"doc\":{}}\n" : "}}\n");
    if (a->before != nullptr) {
        dr_str_add(out, a->before);
        dr_str_addn(out, d->source.at, d->source.len);
        for (char *at = out->data + out->len - d->source.len; (at = strchr(at, '\n')) != nullptr;) {
            *at = ' '; /* only where the bytes are not kept */
        }
        dr_str_addf(out, "%s\n", a->after);
    }
}

/* Sets *rc to the most lasting failure that is not about the document. */
static void take_result(struct search_store *s, struct search_document *d,
                        enum search_action action, uint32_t status, struct dr_json_span result,
                        enum dr_code *rc)
{
    const bool has_failed =
        status / 100 != 2 && status != SEARCH_NOT_FOUND && status != SEARCH_CONFLICT;
    const size_t kept = json_array_size(s->kept);
    const json_t *error =
        has_failed ? search_parse(s, dr_json_scan_member(result, "error")) : nullptr;
    d->status = has_failed && status != BAD_REQUEST ? SEARCH_PENDING : status;
    const bool is_noop = dr_json_span_is(dr_json_scan_member(result, "result"), "\"noop\"");
    if (action == SEARCH_UPSERT && status == SEARCH_DONE) { /* the document was there */
        d->status = SEARCH_CONFLICT;
    } else if (is_noop) {
        d->error = "a pipeline has dropped it";
    } else if (status == BAD_REQUEST) { /* a position may come first, and the value after a name */
        const char *reason = dr_json_text_at(error, "reason");
        reason += reason[0] == '[' ? strcspn(reason, " ") : 0;
        const size_t bytes = strcspn(reason, "]'");
        d->error = dr_arena_printf(s->arena, "%s:%s%.*s", dr_json_text_at(error, "type"),
                                   reason[0] == ' ' ? "" : " ", (int)bytes + (reason[bytes] == ']'),
                                   reason);
    } else if (has_failed && (*rc == DR_OK || (*rc == DR_BUSY && status != REJECTED))) {
        *rc = search_fail(s, status, error, true);
    }
    search_forget(s, kept);
}

/* For a source with a line break, which would end it in a bulk request. */
static enum dr_code write_alone(const struct search_group *g, struct search_document *d,
                                enum search_action action)
{
    struct search_store *s = g->store;
    DR_AUTO(str) struct dr_str route = {};
    uint32_t status = 0;
    enum dr_code rc = DR_OK;
    dr_str_add(&route, action == SEARCH_CREATE ? "PUT /@/_create/" : "PUT /@/_doc/");
    dr_str_add_percent(&route, dr_or_empty(json_string_value(search_parse(s, d->id))));
    dr_str_addc(&route, '?');
    if (action == SEARCH_REPLACE) {
        dr_str_addf(&route, "if_primary_term=%" PRId64 "&if_seq_no=%" PRId64 "&", d->term,
                    d->seq_no);
    }
    dr_str_add(&route, d->routing.at != nullptr ? "pipeline=_none&routing=" : "pipeline=_none");
    dr_str_add_percent(&route, dr_or_empty(json_string_value(search_parse(s, d->routing))));
    if (action == SEARCH_CREATE_VERSION) {
        dr_str_addf(&route, "&version=%" PRId64 "&version_type=external", d->version);
    }
    DR_TRY(search_send(
        s, (struct search_request){route.data, g->index, d->source, .status_out = &status}));
    take_result(s, d, action, status, s->answer, &rc);
    return rc;
}

static enum dr_code write_once(const struct search_group *g, enum search_action action)
{
    struct search_store *s = g->store;
    DR_AUTO(str) struct dr_str lines = {};
    bool has_gone_alone = false;
    EACH_DOCUMENT (d, g) {
        if (d->status == SEARCH_PENDING && actions[action].keeps_bytes &&
            (memchr(d->source.at, '\n', d->source.len) != nullptr ||
             d->source.at[d->source.len - 1] == '\r')) {
            DR_TRY(write_alone(g, d, action));
            has_gone_alone = true;
        } else if (d->status == SEARCH_PENDING) {
            add_lines(d, action, &lines);
        }
    }
    if (lines.len == 0) {
        return has_gone_alone ? search_ask(s, "POST /@/_refresh", g->index, nullptr, nullptr)
                              : DR_OK;
    }
    const bool restores = actions[action].before != nullptr && !actions[action].is_try;
    const char *route = restores ? BULK "&pipeline=_none&refresh=true" : BULK "&pipeline=_none";
    const struct dr_json_span body = {lines.data, lines.len};
    DR_TRY(search_send(s, (struct search_request){route, g->index, body, .is_write = true}));
    struct dr_json_span items = dr_json_scan_member(s->answer, "items"), item, result = {};
    enum dr_code rc = DR_OK;
    EACH_DOCUMENT (d, g) {
        if (d->status == SEARCH_PENDING) {
            FAIL_IF(!dr_json_scan_next(&items, nullptr, &item) ||
                        !dr_json_scan_next(&item, nullptr, &result),
                    s, DR_UNKNOWN, "the answer to a bulk request lacks items");
            take_result(s, d, action,
                        (uint32_t)dr_json_span_count(dr_json_scan_member(result, "status")), result,
                        &rc);
        }
    }
    return rc;
}

enum dr_code search_write(const struct search_group *g, enum search_action action)
{
    static const struct dr_backoff backoff = {.first_ms = 50, .max_ms = 2000};
    enum dr_code rc = write_once(g, action);
    for (uint32_t tries = 1; rc == DR_BUSY && tries < TRIES_MAX; tries++) {
        dr_err_clear(g->store->err);
        (void)dr_wait_ms(dr_backoff_ms(&backoff, tries, dr_random()), nullptr, nullptr);
        rc = write_once(g, action);
    }
    return rc;
}

static enum dr_code take_document(struct search_store *s, struct search_document *d,
                                  struct dr_json_span found)
{
    struct search_document today;
    d->is_found = search_read_hit(found, &today);
    d->has_same_version = d->is_found && today.seq_no == d->seq_no && today.term == d->term;
    d->has_same_source = dr_json_span_equals(today.source, d->source);
    d->today.source = today.source;
    d->today.seq_no = today.seq_no;
    d->today.term = today.term;
    if (d->is_found || dr_json_span_is(dr_json_scan_member(found, "found"), "false")) {
        return DR_OK;
    }
    const json_t *error = search_parse(s, dr_json_scan_member(found, "error"));
    const char *type = dr_json_text_at(error, "type");
    if (dr_is_listed(type, "index_not_found_exception routing_missing_exception")) {
        return DR_OK;
    }
    if (strcmp(type, "index_closed_exception") == 0) {
        return search_fail(s, BAD_REQUEST, error, false);
    }
    return search_fail(s, strcmp(type, "security_exception") == 0 ? DENIED : UNAVAILABLE, error,
                       false);
}

enum dr_code search_look_up(const struct search_group *g, uint32_t status, bool with_source)
{
    struct search_store *s = g->store;
    DR_AUTO(str) struct dr_str body = {};
    EACH_DOCUMENT (d, g) {
        if (d->status == status) {
            add_address(body.len == 0 ? "{\"docs\":[" : "},", d, &body);
        }
    }
    if (body.len == 0) {
        return DR_OK;
    }
    dr_str_add(&body, "}]}");
    const char *route = with_source ? "POST /@/_mget" : "POST /@/_mget?_source=false";
    DR_TRY(search_send(s, (struct search_request){route, g->index, .body = {body.data, body.len}}));
    struct dr_json_span docs = dr_json_scan_member(s->answer, "docs"), found;
    EACH_DOCUMENT (d, g) {
        if (d->status == status) {
            (void)dr_json_scan_next(&docs, nullptr, &found);
            DR_TRY(take_document(s, d, found));
        }
    }
    return DR_OK;
}
