/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of a "redis.purge-stats" plan: erase, verify, and take services off the marked set. */
#include "jobs/redis/stats/plan_private.h"

#include <inttypes.h>
#include <stdio.h>

constexpr int PRIORITY_LOW = -10;

/* Step k: service, slice within the service, server; the last changes fastest, so that a few
 * workers keep all servers busy. */
static uint64_t service_of(const struct dr_stats *s, uint64_t k)
{
    return k / s->servers / s->slices;
}

static uint64_t offset_in_service(const struct dr_stats *s, uint64_t k)
{
    return k / s->servers % s->slices * s->per_step;
}

static uint64_t length_of(const struct dr_stats *s, uint64_t k)
{
    uint64_t left = s->per_service - offset_in_service(s, k);
    return left < s->per_step ? left : s->per_step;
}

static bool is_plain_json(const char *text)
{
    const char *at = text;
    while ((unsigned char)*at >= ' ' && (unsigned char)*at < 0x7f && *at != '"' && *at != '\\') {
        at++;
    }
    return *at == '\0';
}

/* Writes a slice's command directly, because a plan can have a million of them. False if a name
 * needs escaping; then the codec must do it. */
static bool print_slice(const struct dr_range *r, enum dr_step_kind kind, bool with_archive,
                        struct dr_str *out)
{
    char text[512];
    if (r->access != DR_BY_KEYS || !is_plain_json(r->node) || !is_plain_json(r->collection)) {
        return false;
    }
    int bytes = snprintf(
        text, sizeof text,
        "{%s\"range\":{\"access\":\"keys\",\"collection\":\"%s\",\"epoch\":%" PRIu64
        ",\"length\":%" PRIu64 ",%s\"node\":\"%s\",\"offset\":%" PRIu64 ",\"spec\":\"request\"}}",
        kind != DR_STEP_ERASE ? ""
        : with_archive        ? "\"archive\":true,"
                              : "\"archive\":false,",
        r->collection, r->epoch, r->length, r->is_live ? "\"live\":true," : "", r->node, r->offset);
    if (bytes < 0 || (size_t)bytes >= sizeof text) {
        return false;
    }
    dr_str_addn(out, text, (size_t)bytes);
    return true;
}

static const struct dr_chunk *server_of(const struct dr_stats *s, uint64_t k)
{
    const struct dr_chunk *chunk = s->part.surveyed->chunk;
    if (!s->is_by_keys) {
        return &chunk[k];
    }
    return s->owner != nullptr ? &chunk[s->owner[service_of(s, k)]] : &chunk[k % s->servers];
}

static uint64_t offset_of(const struct dr_stats *s, uint64_t k)
{
    return service_of(s, k) * s->per_service + offset_in_service(s, k);
}

static const char *identify_slice(const void *arg, uint64_t k, struct dr_str *out)
{
    const uint64_t slice[] = {offset_of(arg, k), length_of(arg, k)};
    dr_str_addn(out, slice, sizeof slice);
    return server_of(arg, k)->node;
}

static void make_range_step(const void *arg, uint64_t k, struct dr_plan_step *step,
                            struct dr_step_texts *texts)
{
    const struct dr_stats *s = arg;
    const struct dr_chunk *server = server_of(s, k);
    const char *verb = dr_step_kind_word(step->kind);
    struct dr_range range = {.node = server->node,
                             .collection = s->part.collection,
                             .access = s->is_by_keys ? DR_BY_KEYS : DR_BY_SCAN,
                             .is_spec_of_request = true,
                             .is_live = s->is_live,
                             .epoch = s->part.surveyed->epoch};
    uint64_t most = server->is_rows_known ? server->rows : 0;
    if (s->is_by_keys) {
        uint64_t from = offset_in_service(s, k);
        range.offset = offset_of(s, k);
        range.length = length_of(s, k);
        most = range.length;
        dr_str_addf(&texts->title, "%s stats of service %s keys [%" PRIu64 ", %" PRIu64 ") on %s",
                    verb, s->want->service[service_of(s, k)], from, from + most, range.node);
    } else {
        dr_str_addf(&texts->title, "%s stats of %s by scan on %s", verb, s->request->target,
                    range.node);
    }
    step->node = range.node;
    step->priority = PRIORITY_LOW;
    bool is_empty = server->is_rows_known && server->rows == 0;
    if (step->kind == DR_STEP_ERASE && !is_empty) {
        step->estimated = most;
        step->is_estimate_known = false;
    }
    if (!print_slice(&range, step->kind, !s->request->irreversible, &texts->query)) {
        dr_walk_print_query(step, &range, texts);
    }
}

static void make_unmarking(const void *arg, uint64_t k, struct dr_plan_step *step,
                           struct dr_step_texts *texts)
{
    const struct dr_stats *s = arg;
    const char *service = s->want->service[k / s->marked_nodes];
    step->node = s->part.surveyed->chunk[s->marked_first + k % s->marked_nodes].node;
    struct dr_store_command command = {
        .action = DR_DO_REMOVE_MEMBER, .set = s->marked_set, .member = service};
    dr_store_command_encode(&command, &texts->query);
    if (!s->request->irreversible) {
        command.action = DR_DO_ADD_MEMBER;
        dr_store_command_encode(&command, &texts->undo);
    }
    dr_str_addf(&texts->title, "take service %s off the marked set on %s", service, step->node);
}

void dr_stats_add_steps(struct dr_plan *p, struct dr_stats *s)
{
    struct dr_step_source ranges = {.count = s->count,
                                    .part = &s->part,
                                    .arg = s,
                                    .make = make_range_step,
                                    .identify = s->is_by_keys ? identify_slice : nullptr};
    const struct dr_step_source unmarking = {.count =
                                                 (uint64_t)s->want->service_count * s->marked_nodes,
                                             .step = {.kind = DR_STEP_COMMAND,
                                                      .stage = DR_STAGE_DROP_REFERRED,
                                                      .is_estimate_known = true},
                                             .part = &s->part,
                                             .arg = s,
                                             .make = make_unmarking};
    dr_walk_add_pairs(p, ranges);
    (void)dr_plan_add_steps(p, &unmarking);
}
