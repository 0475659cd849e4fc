/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out in the plan whether the server has what a job and its rollback will need. Hosted
 * services and gateways leave out APIs and settings, and some indices have no sequence numbers.
 *
 * The plan's own requests test the APIs that it reads with. Each other API gets a probe: a request
 * to an index that cannot exist, because its name has capital letters. A server that has the API
 * rejects that index, and changes nothing. Only an answer that client.c recognizes as a missing API
 * counts against it. That costs about ten small requests, however many indices the job has. */
#include "adapters/opensearch/opensearch_private.h"

#define PROBE_SUFFIX "-DROVER-PROBE"
#define IMPOSSIBLE_DELETE                                                                          \
    "{\"delete\":{\"_id\":\"0\",\"if_seq_no\":0,\"if_primary_term\":9223372036854775807}}\n"

enum need : uint32_t {
    TO_DELETE = 1,
    TO_RESTORE = 2,
    TO_DROP = 4,
    TO_RECREATE = 8,
    TO_LIFT = 16,
    TO_OPEN = 32
};

struct probe {
    unsigned need;            /* bits of enum need */
    const char *route, *body; /* `body` may be NULL */
};

static const struct probe probes[] = {
    {TO_DELETE, "POST /@/_search?allow_partial_search_results=false&preference=_shards%3A0", "{}"},
    {TO_DELETE, "POST /@/_bulk?pipeline=_none", IMPOSSIBLE_DELETE},
    {TO_DELETE, "POST /@/_mget?_source=false", "{\"ids\":[\"0\"]}"},
    {TO_RESTORE, "POST /@/_bulk?pipeline=_none&refresh=true", IMPOSSIBLE_DELETE},
    {TO_RESTORE, "PUT /@/_create/0?pipeline=_none", nullptr},
    {TO_RESTORE, "PUT /@/_doc/0?pipeline=_none", nullptr},
    {TO_DROP, "PUT /@/_block/write", nullptr},
    {TO_DROP | TO_LIFT, "PUT /@/_settings", "{\"index.blocks.write\":null}"},
    {TO_DROP, "DELETE /@", nullptr},
    {TO_OPEN, "POST /@/_open", nullptr},
    {TO_OPEN, "POST /@/_close", nullptr},
    {TO_RECREATE, "PUT /@", "{\"drover\":0}"},
};

/* ---- settings ---- */

enum dr_code search_check_shown(struct search_store *s, const json_t *indices, const char *setting)
{
    DR_JSON_MEMBERS (name, index, indices) {
        if (dr_json_get_text(dr_json_at(index, "settings"), setting) == nullptr) {
            s->lacks_api = true;
            return dr_fail(s->err, DR_UNSUPPORTED,
                           "drover needs %s from GET /INDEX/_settings, but this server does not "
                           "show it for %s",
                           setting, name);
        }
    }
    return DR_OK;
}

/* A list of settings leaves out each index that shows none of them. */
enum dr_code search_check_listed(struct search_store *s, const char *expression,
                                 const json_t *listed)
{
    json_t *described = nullptr;
    if (json_object_size(listed) > 0) {
        return search_check_shown(s, listed, "index.uuid");
    }
    DR_TRY(search_ask(s, "GET /@?expand_wildcards=open%2Cclosed&flat_settings=true", expression,
                      nullptr, &described));
    return search_check_shown(s, described, "index.uuid");
}

/* ---- sequence numbers ---- */

/* Some index modes turn them off without showing the setting. Those reject a query for them. */
static enum dr_code find_sequence_numbers(const struct search_index *x, bool *has_them_out)
{
    struct search_store *s = x->store;
    const char *mode = dr_json_get_text_or(x->settings, "index.mode", "standard");
    *has_them_out = !search_is_on(x->settings, "index.disable_sequence_numbers");
    if (!*has_them_out || strcmp(mode, "standard") == 0) {
        return DR_OK;
    }
    json_t *request = search_json(s, "{'size': 0, 'query': {'range': {'_seq_no': {'lte': 0}}}}");
    const enum dr_code rc = search_find(x, request, &(struct dr_json_span){});
    *has_them_out = rc == DR_OK;
    return search_allow(s, DR_INPUT, rc);
}

/* Cancels the drop of an empty index that could not be archived. */
static enum dr_code check_sequence_numbers(const struct search_index *x, struct dr_collection *c)
{
    bool has_them = false;
    DR_TRY(find_sequence_numbers(x, &has_them));
    if (has_them) {
        return DR_OK;
    }
    if (c->rows_matched > 0) {
        return dr_fail(x->store->err, DR_REFUSED,
                       "it has no sequence numbers (index.disable_sequence_numbers), which drover "
                       "needs to read and delete its documents; leave it out, or drop it whole "
                       "with --drop-indices --irreversible");
    }
    c->create_text = nullptr;
    c->drop_refusal = "it has no sequence numbers";
    return DR_OK;
}

/* ---- APIs ---- */

/* Fails if the API is missing, or if the server cannot be asked now. */
static enum dr_code send_probe(struct search_store *s, const char *index, const struct probe *probe)
{
    uint32_t status = 0;
    const struct dr_json_span body = {probe->body, strlen(dr_or_empty(probe->body))};
    const enum dr_code rc =
        search_send(s, (struct search_request){probe->route, index, body, .status_out = &status});
    return s->lacks_api ? rc : search_unless_lasting(s, rc);
}

/* Remembers in the store which needs it has tested. */
static enum dr_code check_apis(const struct search_index *x, unsigned needs)
{
    static const struct probe known_to_exist = {.route = "GET /@"};
    struct search_store *s = x->store;
    const char *index = dr_arena_printf(s->arena, "%s" PROBE_SUFFIX, x->name);
    const unsigned untested = needs & ~s->tested_needs;
    if (untested == 0) {
        return DR_OK;
    }
    const enum dr_code rc = send_probe(s, index, &known_to_exist);
    if (rc != DR_OK) { /* a gateway that hides other indices would make every API look missing */
        return search_allow(s, DR_UNSUPPORTED, rc);
    }
    for (size_t i = 0; i < sizeof probes / sizeof probes[0]; i++) {
        if ((probes[i].need & untested) != 0) {
            DR_TRY(send_probe(s, index, &probes[i]));
        }
    }
    s->tested_needs |= untested;
    return DR_OK;
}

static unsigned list_needs(const struct dr_collection *c, const json_t *lock, bool has_undo)
{
    unsigned needs = dr_json_get_length(lock, "blocks") > 0 ? TO_LIFT : 0;
    if (dr_json_get_flag(lock, "is_closed")) {
        needs |= TO_OPEN;
    }
    if (c->rows_matched > 0 || !c->is_counted) {
        needs |= has_undo ? TO_DELETE | TO_RESTORE : TO_DELETE;
    }
    if (c->create_text != nullptr) {
        needs |= has_undo ? TO_DROP | TO_RECREATE : TO_DROP;
    }
    return needs;
}

enum dr_code search_check_needs(const struct search_index *x, const json_t *lock,
                                const struct dr_survey_options *options, struct dr_collection *c)
{
    const json_t *job = x->store->job;
    const bool has_undo = !dr_json_get_flag(job, "irreversible");
    const bool is_walked = c->create_text != nullptr ? has_undo : c->rows_matched > 0;
    if (is_walked && c->is_counted) {
        DR_TRY(check_sequence_numbers(x, c));
    }
    if (options->is_only_read) {
        return DR_OK;
    }
    return check_apis(x, list_needs(c, lock, has_undo));
}
