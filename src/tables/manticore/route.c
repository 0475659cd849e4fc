/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes wrappers: the tables that applications use, which send each id to its shard. */
#include <stdio.h>
#include <string.h>

#include "base/str.h"
#include "tables/manticore/site_private.h"

/* until then nodeads keeps choosing a dead mirror at random */
constexpr int FAILURES_UNTIL_DEAD = 4;

const json_t *site_wrapper(const struct manticore_site *s, const struct site_node *n)
{
    return json_object_get(json_object_get(n->facts, "wrappers"), s->table.text);
}

/* "local=system.t_s0" or "agent=a:9312:system.t_s0|b:9312:system.t_s0[options]"; "" if missing. */
static const char *part_of(const struct manticore_site *s, const struct site_node *n, size_t shard)
{
    const json_t *parts = site_wrapper(s, n);
    const struct site_name table = site_shard(s, shard);
    for (size_t i = 0; i < json_array_size(parts); i++) {
        const char *part = json_string_value(json_array_get(parts, i));
        const char *at = strstr(part, table.text);
        if (at != nullptr && strcspn(at, "|[") == strlen(table.text)) {
            return part;
        }
    }
    return "";
}

struct site_set site_routed(const struct manticore_site *s, const struct site_node *n, size_t shard,
                            uint32_t *others_out)
{
    struct site_set set = {};
    const char *part = part_of(s, n, shard);
    *others_out = 0;
    for (const char *at = strchr(part, '='); at != nullptr; at = strchr(at, '|')) {
        struct site_node *found = nullptr;
        at++;
        for (size_t i = 0; i < s->node_count; i++) {
            size_t bytes = strlen(site_binary(&s->node[i]));
            if (part[0] == 'l'
                    ? &s->node[i] == n
                    : strncmp(at, site_binary(&s->node[i]), bytes) == 0 && at[bytes] == ':') {
                found = &s->node[i];
            }
        }
        if (found != nullptr && set.count < SITE_SET_MAX) {
            set.node[set.count++] = found;
        } else {
            ++*others_out;
        }
    }
    return set;
}

const char *site_altered_columns(const struct manticore_site *s)
{
    for (size_t i = 0; i < s->node_count; i++) {
        const char *columns = site_noted(s, &s->node[i], "columns");
        if (!s->node[i].is_down && columns[0] != '\0') {
            return columns;
        }
    }
    return "";
}

/* Leaving a shard out would send its ids to other shards. So a shard without a holder that answers
 * is routed to a table that does not exist. */
static void add_part(struct dr_str *out, const struct manticore_site *s, const struct site_node *n,
                     size_t shard)
{
    const struct site_name table = site_shard(s, shard);
    const struct site_set holders =
        s->only[shard] != nullptr ? (struct site_set){1, {s->only[shard]}} : site_holders(s, shard);
    uint32_t listed = 0;
    /* A local part must have exactly the wrapper's settings, which an ALTER may have changed. */
    if (holders.node[0] == n && dr_json_get_integer(s->record, "rf") == 1 &&
        site_altered_columns(s)[0] == '\0' && site_has_copy(s, n, shard)) {
        dr_str_addf(out, " local='%s'", table.text);
        return;
    }
    dr_str_add(out, " agent='");
    for (size_t i = 0; i < s->node_count; i++) {
        if (site_set_has(&holders, &s->node[i]) && site_is_serving(&s->node[i])) {
            dr_str_addf(out, "%s%s:%s", listed++ > 0 ? "|" : "", site_binary(&s->node[i]),
                        table.text);
        }
    }
    if (listed == 0) {
        dr_str_addf(out, "%s:system.drover_node_is_down_s%zu", site_binary(n), shard);
    }
    /* With noerrors, or with fewer tries, a search can leave out a shard that has a live copy. */
    if (listed > 1) {
        dr_str_addf(out, "[retry_count=%u,ha_strategy=nodeads]",
                    FAILURES_UNTIL_DEAD * (listed - 1) + 2);
    }
    dr_str_add(out, "'");
}

/* Releases `parts`. */
static enum dr_code publish(const struct manticore_site *s, struct site_node *n, const char *name,
                            struct dr_str *parts, struct dr_err *err)
{
    const char *altered = site_altered_columns(s);
    const char *extra = dr_json_get_string(s->record, "extra");
    DR_AUTO(free)
    char *options =
        dr_asprintf("type='shard'%s%s%s", dr_str_text(parts), extra[0] == '\0' ? "" : " ", extra);
    enum dr_code rc = site_send(
        n, err, .verb = DR_MC_PUBLISH, .table = name,
        .columns = altered[0] != '\0' ? altered : dr_json_get_string(s->record, "columns"),
        .options = options);
    dr_str_fini(parts);
    return rc;
}

static enum dr_code publish_shards(const struct manticore_site *s, struct site_node *n,
                                   const char *name, struct dr_err *err)
{
    struct dr_str parts = {};
    for (size_t shard = 0; shard < s->shard_count; shard++) {
        add_part(&parts, s, n, shard);
    }
    return publish(s, n, name, &parts, err);
}

enum dr_code site_wait_unused(struct manticore_site *s, struct dr_err *err)
{
    for (size_t i = 0; i < s->node_count; i++) {
        if (s->node[i].facts != nullptr) {
            DR_TRY(site_send(&s->node[i], err, .verb = DR_MC_WAIT_UNUSED, .table = s->table.text));
        }
    }
    return DR_OK;
}

/* --- refusing writes --- */

/* A wrapper passes searches on to another wrapper, but writes only to a real table. So a table is
 * read-only while its wrapper has a single part: the usual wrapper under this name. */
static struct site_name inner_wrapper(const struct manticore_site *s)
{
    struct site_name name;
    (void)snprintf(name.text, sizeof name.text, "%.64s_drover_read_only_s0", s->table.text);
    return name;
}

static enum dr_code publish_read_only(const struct manticore_site *s, struct site_node *n,
                                      struct dr_err *err)
{
    struct dr_str part = {};
    DR_TRY(publish_shards(s, n, inner_wrapper(s).text, err));
    dr_str_addf(&part, " agent='%s:%s'", site_binary(n), inner_wrapper(s).text);
    return publish(s, n, s->table.text, &part, err);
}

static bool has_wrapper_in_use(const struct manticore_site *s, const struct site_node *n)
{
    return site_is_serving(n) && site_wrapper(s, n) != nullptr;
}

enum dr_code site_refuse_writes(struct manticore_site *s, struct dr_err *err)
{
    for (size_t i = 0; i < s->node_count; i++) {
        if (has_wrapper_in_use(s, &s->node[i])) {
            DR_TRY(publish_read_only(s, &s->node[i], err));
        }
    }
    return site_wait_unused(s, err);
}

enum dr_code site_accept_writes(struct manticore_site *s, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (size_t i = 0; i < s->node_count; i++) {
        enum dr_code one = DR_OK;
        if (has_wrapper_in_use(s, &s->node[i])) {
            one = publish_shards(s, &s->node[i], s->table.text, rc == DR_OK ? err : nullptr);
        }
        if (rc == DR_OK) {
            rc = one;
        }
    }
    return rc;
}

bool site_has_inner_wrapper(const struct manticore_site *s, const struct site_node *n)
{
    return dr_record_lists(n->facts, "tables", inner_wrapper(s).text);
}

static enum dr_code drop_inner_wrapper(const struct manticore_site *s, struct site_node *n,
                                       struct dr_err *err)
{
    return site_has_inner_wrapper(s, n)
               ? site_send(n, err, .verb = DR_MC_WITHDRAW, .table = inner_wrapper(s).text)
               : DR_OK;
}

enum dr_code site_withdraw(const struct manticore_site *s, struct site_node *n, struct dr_err *err)
{
    DR_TRY(site_send(n, err, .verb = DR_MC_WITHDRAW, .table = s->table.text));
    return drop_inner_wrapper(s, n, err);
}

/* --- the usual wrappers --- */

enum dr_code site_route(struct manticore_site *s, bool adds_missing, struct dr_err *err)
{
    for (size_t i = 0; i < s->node_count; i++) {
        if (site_is_serving(&s->node[i]) &&
            (adds_missing || site_wrapper(s, &s->node[i]) != nullptr)) {
            DR_TRY(publish_shards(s, &s->node[i], s->table.text, err));
        }
    }
    DR_TRY(site_wait_unused(s, err));
    for (size_t i = 0; i < s->node_count; i++) {
        DR_TRY(s->node[i].is_down ? DR_OK : drop_inner_wrapper(s, &s->node[i], err));
    }
    return DR_OK;
}
