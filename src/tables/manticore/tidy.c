/* SPDX-License-Identifier: Apache-2.0 */
/* The commands by which nodes enter and leave a table. Every copy that a step drops is dropped
 * here. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/url.h"
#include "tables/catalog/table.h"
#include "tables/manticore/site_private.h"

/* Galera notices a death after about 6 s */
constexpr int64_t NOTICE_MS = 15000;
constexpr int64_t NOTICE_STEP_MS = 200;

static bool contains_any(const struct manticore_site *s, const struct site_node *n)
{
    bool holds = false;
    for (size_t shard = 0; !holds && shard < s->shard_count; shard++) {
        const struct site_set holders = site_holders(s, shard);
        holds = site_set_has(&holders, n);
    }
    return holds;
}

enum dr_code site_claim(struct manticore_site *s, const struct dr_copies_command *c,
                        struct dr_err *err)
{
    const char *const notes[][2] = {
        {"uuid", c->uuid}, {"catalog", s->identity.text}, {"columns", site_altered_columns(s)}};
    DR_AUTO(free) char *now = dr_asprintf("%lld", (long long)dr_wall_now());
    for (size_t i = 0; i < s->node_count; i++) {
        for (size_t k = 0; s->node[i].facts != nullptr && k < sizeof notes / sizeof notes[0]; k++) {
            DR_TRY(site_note(s, &s->node[i], notes[k][0], notes[k][1], err));
        }
        if (s->node[i].facts != nullptr && site_noted(s, &s->node[i], "uuid")[0] == '\0' &&
            (site_is_in_state(s, "making") || !contains_any(s, &s->node[i]))) {
            DR_TRY(site_note(s, &s->node[i], "since", now, err));
        }
    }
    return !s->is_adopting && site_is_in_state(s, "changing") ? site_route(s, true, err) : DR_OK;
}

static enum dr_code release(struct manticore_site *s, struct site_node *n, struct dr_err *err)
{
    DR_TRY(site_wrapper(s, n) == nullptr ? DR_OK : site_withdraw(s, n, err));
    return site_send(n, err, .verb = DR_MC_DROP_TABLE,
                     .table = site_notes_table(s->table.text).text);
}

/* --- leaving a cluster that other tables share --- */

const json_t *site_record_of(const json_t *records, const char *shard, const json_t **entry_out)
{
    const char *dot = strchr(shard, '.');
    for (size_t t = 0; dot != nullptr && t < json_array_size(records); t++) {
        const json_t *record = json_array_get(records, t);
        const json_t *shards = json_object_get(record, "shards");
        for (size_t i = 0; strcmp(dr_json_get_string(record, "engine"), "manticore") == 0 &&
                           i < json_array_size(shards);
             i++) {
            *entry_out = json_array_get(shards, i);
            if (strcasecmp(dr_json_get_string(*entry_out, "table"), dot + 1) == 0) {
                return record;
            }
        }
    }
    *entry_out = nullptr;
    return nullptr;
}

/* What the record calls the node at this URL, or NULL. */
static const char *name_in(const json_t *record, const char *url)
{
    const json_t *nodes = json_object_get(record, "nodes");
    const struct dr_url_part host = dr_url_split(url, true).hosts;
    DR_JSON_EACH (node, nodes) {
        const struct dr_url_part other = dr_url_split(dr_json_get_string(node, "url"), true).hosts;
        if (other.len == host.len && memcmp(other.at, host.at, host.len) == 0) {
            return dr_json_get_string(node, "name");
        }
    }
    return nullptr;
}

/* Outside its cluster a copy would take writes that reach no other copy. */
static enum dr_code take_out_of_use(const struct manticore_site *s, const struct site_node *n,
                                    const json_t *records, const char *shard, bool is_primary,
                                    struct dr_err *err)
{
    const json_t *entry = nullptr;
    const json_t *record = site_record_of(records, shard, &entry);
    const char *name = name_in(record, n->url);
    bool is_shared = dr_json_get_length(entry, "holders") > 1;
    if (name == nullptr
            ? is_primary
            : is_shared && dr_record_is_holder(record, dr_json_get_string(entry, "table"), name)) {
        return dr_fail(err, DR_BUSY,
                       "%s cannot leave its cluster, because %s still needs it; see drover health",
                       n->name, shard);
    }
    bool is_outdated = record != nullptr && (name == nullptr || dr_record_is_down(record, name));
    return is_outdated ? site_fence_table(s->catalog, record, name, n->url, err) : DR_OK;
}

static enum dr_code leave_cluster(struct manticore_site *s, struct site_node *n, size_t shard,
                                  struct dr_err *err)
{
    const struct site_name name = site_cluster_of(s, n, shard);
    const json_t *cluster = site_cluster(n, name.text);
    const json_t *tables = json_object_get(cluster, "tables");
    DR_AUTO(json) json_t *records = nullptr;
    if (cluster == nullptr) {
        return DR_OK;
    }
    /* A node that starts while no peer has a working cluster becomes a cluster of its own. */
    bool has_peers =
        site_has_status(cluster, "primary") && dr_json_get_length(cluster, "nodes_view") > 1;
    DR_TRY(s->catalog->list(s->catalog->arg, &records, err));
    for (size_t i = 0; i < json_array_size(tables); i++) {
        DR_TRY(take_out_of_use(s, n, records, json_string_value(json_array_get(tables, i)),
                               has_peers, err));
    }
    DR_TRY(site_end_cluster(s, n, DR_MC_EXIT_CLUSTER, name.text, err));
    return site_look(s, n, err);
}

/* --- dropping copies --- */

static enum dr_code drop_copy(struct manticore_site *s, struct site_node *n, size_t shard,
                              bool is_only_empty, struct dr_err *err)
{
    enum dr_code rc = site_send(n, err, .verb = DR_MC_DROP_SHARD,
                                .table = site_shard(s, shard).text, .is_only_empty = is_only_empty);
    return rc == DR_CONFLICT ? DR_BUSY
                             : rc; /* it has yet to learn that the shard left the cluster */
}

/* The key of the note that a shard went on from a copy that may have lacked rows of this node. */
static struct site_name doubt_key(const struct site_node *gone, size_t shard)
{
    struct site_name key;
    const struct dr_url_part host = dr_url_split(gone->url, true).hosts;
    (void)snprintf(key.text, sizeof key.text, "shard %zu may lack rows of %.*s", shard,
                   (int)host.len, host.at);
    return key;
}

static enum dr_code note_everywhere(struct manticore_site *s, const char *key, const char *value,
                                    struct dr_err *err)
{
    for (size_t i = 0; i < s->node_count; i++) {
        if (site_is_serving(&s->node[i])) {
            DR_TRY(site_note(s, &s->node[i], key, value, err));
        }
    }
    return DR_OK;
}

enum dr_code site_set_aside(const struct manticore_site *s, struct site_node *keeper,
                            const struct site_node *n, size_t shard, struct dr_err *err)
{
    return site_send(keeper, err, .verb = DR_MC_SET_ASIDE, .table = site_shard(s, shard).text,
                     .node = dr_json_get_string(n->facts, "sql"),
                     .aside = site_aside(s, shard).text,
                     .is_only_settled = site_in_one_cluster(s, keeper, n, shard));
}

static enum dr_code save_rows_in_doubt(struct manticore_site *s, struct site_node *keeper,
                                       struct site_node *n, size_t shard, struct dr_err *err)
{
    const struct site_name key = doubt_key(n, shard);
    bool is_in_doubt = site_noted(s, n, site_stray_key(shard).text)[0] != '\0';
    for (size_t i = 0; i < s->node_count; i++) {
        is_in_doubt = is_in_doubt || site_noted(s, &s->node[i], key.text)[0] != '\0';
    }
    if (!is_in_doubt) {
        return DR_OK;
    }
    DR_TRY(site_set_aside(s, keeper, n, shard, err));
    DR_TRY(site_note(s, n, site_stray_key(shard).text, "", err));
    return note_everywhere(s, key.text, "", err);
}

/* A write that began before its shard left a cluster is still replicated there, and a member aborts
 * if it gets a write to a table that it has dropped. */
static enum dr_code await_late_writes(struct manticore_site *s, const struct site_node *keeper,
                                      struct site_node *n, struct dr_err *err)
{
    if (json_object_size(json_object_get(n->facts, "clusters")) == 0) {
        return DR_OK;
    }
    DR_TRY(site_wait_unused(s, err));
    return site_send(n, err, .verb = DR_MC_WAIT_APPLIED,
                     .node = dr_json_get_string(keeper->facts, "sql"));
}

enum dr_code site_drop_old(struct manticore_site *s, const struct site_node *keeper,
                           struct site_node *n, size_t shard, struct dr_err *err)
{
    if (n == keeper || !site_has_copy(s, n, shard) || !site_has_copy(s, keeper, shard)) {
        return DR_OK;
    }
    DR_TRY(await_late_writes(s, keeper, n, err));
    return drop_copy(s, n, shard, false, err);
}

enum dr_code site_drop_spare(struct manticore_site *s, struct site_node *n, size_t shard,
                             struct dr_err *err)
{
    const struct site_set holders = site_holders(s, shard);
    struct site_node *keeper = nullptr;
    for (uint32_t i = 0; i < holders.count; i++) {
        if (site_is_serving(holders.node[i]) && site_has_copy(s, holders.node[i], shard) &&
            (keeper == nullptr ||
             site_need_caught_up(s, holders.node[i], shard, nullptr) == DR_OK)) {
            keeper = holders.node[i];
        }
    }
    if (keeper == nullptr || site_set_has(&holders, n) || !site_has_copy(s, n, shard)) {
        return DR_OK;
    }
    DR_TRY(site_need_caught_up(s, keeper, shard, err));
    DR_TRY(holders.count == 1 && site_in_sync(s, keeper, n, shard)
               ? site_detach(s, keeper, shard, err)
               : leave_cluster(s, n, shard, err));
    DR_TRY(await_late_writes(s, keeper, n, err));
    DR_TRY(save_rows_in_doubt(s, keeper, n, shard, err));
    return drop_copy(s, n, shard, false, err);
}

static enum dr_code drop_spares(struct manticore_site *s, struct site_node *n, struct dr_err *err)
{
    for (size_t shard = 0; shard < s->shard_count; shard++) {
        DR_TRY(site_drop_spare(s, n, shard, err));
    }
    return DR_OK;
}

static bool is_ending(const struct manticore_site *s)
{
    return site_is_in_state(s, "making") || site_is_in_state(s, "dropping");
}

static enum dr_code drop_copies(struct manticore_site *s, const struct dr_copies_command *c,
                                struct dr_err *err)
{
    for (size_t k = 0; k < json_array_size(c->shards); k++) {
        size_t shard = site_number_at(c->shards, k);
        const struct site_set holders = site_holders(s, shard);
        const struct site_node *last = nullptr;
        for (size_t i = 0; i < s->node_count; i++) {
            struct site_node *n = &s->node[i];
            if (!site_has_copy(s, n, shard) ||
                (!site_set_has(&holders, n) && site_noted(s, n, "uuid")[0] == '\0')) {
                continue;
            }
            if (last == nullptr || !site_in_one_cluster(s, last, n, shard)) {
                DR_TRY(site_detach(s, n, shard, err));
            }
            last = n;
            DR_TRY(drop_copy(s, n, shard, c->is_undo, err));
        }
    }
    return DR_OK;
}

enum dr_code site_drop(struct manticore_site *s, const struct dr_copies_command *c,
                       struct dr_err *err)
{
    if (!is_ending(s)) {
        return dr_fail(err, DR_REFUSED, "table %s is in use", c->table);
    }
    enum dr_code rc = drop_copies(s, c, err);
    return rc == DR_CONFLICT ? DR_BUSY : rc; /* its cluster needs recovery first */
}

/* A last copy leaves its cluster, which is then deleted. The dead node finds no cluster when it
 * returns, so its copy refuses writes. */
static enum dr_code go_on_without(struct manticore_site *s, size_t shard, struct dr_err *err)
{
    const struct site_set holders = site_holders(s, shard);
    struct site_node *n = holders.node[0];
    const struct site_name cluster = site_cluster_of(s, n, shard);
    if (!site_is_serving(n) || cluster.text[0] == '\0') {
        return DR_OK;
    }
    bool is_alone = holders.count == 1;
    for (size_t i = 0; i < s->node_count; i++) {
        is_alone = is_alone && (&s->node[i] == n || s->node[i].is_down ||
                                !site_in_sync(s, n, &s->node[i], shard));
    }
    return is_alone ? site_detach(s, n, shard, err) : site_need_quorum(s, n, cluster.text, err);
}

enum dr_code site_tidy(struct manticore_site *s, const struct dr_copies_command *c,
                       struct dr_err *err)
{
    DR_TRY(is_ending(s) ? DR_OK : site_route(s, true, err));
    for (size_t i = 0; i < s->node_count; i++) {
        DR_TRY(drop_spares(s, &s->node[i], err));
    }
    /* A spare that left while the holder was returning has left that alone in the cluster. With a
     * node down, the cluster stays until site_notice has judged it. */
    for (size_t shard = 0; !is_ending(s) && !site_has_down(s) && shard < s->shard_count; shard++) {
        DR_TRY(site_holders(s, shard).count == 1 ? go_on_without(s, shard, err) : DR_OK);
    }
    DR_TRY(site_prune(s, c->clusters, err));
    for (size_t i = 0; i < json_array_size(c->nodes); i++) {
        struct site_node *n = site_find(s, json_string_value(json_array_get(c->nodes, i)));
        if (n != nullptr && site_is_serving(n) && (is_ending(s) || !contains_any(s, n))) {
            DR_TRY(release(s, n, err));
        }
    }
    return DR_OK;
}

/* --- nodes that die and return --- */

/* A survivor that has restarted, or was in the minority, cannot prove that it has every write. */
static enum dr_code note_doubts(struct manticore_site *s, const struct site_node *n, size_t shard,
                                struct dr_err *err)
{
    const json_t *cluster = site_cluster(n, site_cluster_of(s, n, shard).text);
    for (size_t i = 0; cluster != nullptr && !site_has_all_writes(cluster) && i < s->node_count;
         i++) {
        if (s->node[i].is_down) {
            DR_TRY(note_everywhere(s, doubt_key(&s->node[i], shard).text, "yes", err));
        }
    }
    return DR_OK;
}

static enum dr_code await_loss(struct manticore_site *s, size_t shard, dr_mono_ms end,
                               struct dr_err *err)
{
    struct site_node *n = site_holders(s, shard).node[0];
    const struct site_name cluster = site_cluster_of(s, n, shard);
    while (site_has_status(site_cluster(n, cluster.text), "primary") &&
           site_misses_member(s, n, cluster.text) && dr_mono_now() < end) {
        (void)dr_wait_ms(NOTICE_STEP_MS, nullptr, nullptr);
        DR_TRY(site_refresh(s, err));
    }
    return note_doubts(s, n, shard, err);
}

enum dr_code site_notice(struct manticore_site *s, const struct dr_copies_command *c,
                         struct dr_err *err)
{
    dr_mono_ms end = dr_mono_now() + NOTICE_MS;
    for (size_t shard = 0; shard < s->shard_count; shard++) {
        DR_TRY(await_loss(s, shard, end, err));
    }
    return DR_OK;
}

/* A node that was silent in the plan of a rebalance may have returned. It gets one try, and counts
 * as dead if that fails. */
static void fence_if_back(struct manticore_site *s, struct site_node *n)
{
    struct dr_err why = {};
    if (site_look(s, n, &why) == DR_OK && site_fence(s, n, &why) == DR_OK) {
        const enum dr_code ignored =
            site_send(n, &why, .verb = DR_MC_WAIT_UNUSED, .table = s->table.text);
        (void)ignored;
    }
    json_decref(n->facts);
    n->facts = nullptr;
}

/* Other nodes may be dead as well. Their turn comes with their own `table node down`. */
enum dr_code site_down(struct manticore_site *s, const struct dr_copies_command *c,
                       struct dr_err *err)
{
    struct site_node *gone = site_find(s, c->source);
    bool is_complete = true;
    for (struct site_node *n = s->node; n < s->node + s->node_count; n++) {
        is_complete = is_complete && (n->facts != nullptr || n->is_down);
        if (n->is_down && site_is_stored_by(s, c)) {
            fence_if_back(s, n);
        }
    }
    if (gone != nullptr && gone->facts != nullptr) {
        DR_TRY(site_withdraw(s, gone, err));
    }
    DR_TRY(site_route(
        s, !is_ending(s) && strcmp(dr_json_get_string(s->record, "what"), "exec") != 0, err));
    enum dr_code rc = DR_OK;
    for (size_t shard = 0; rc == DR_OK && shard < s->shard_count; shard++) {
        rc = go_on_without(s, shard, err);
        rc = rc == DR_BUSY && !is_complete ? DR_OK : rc;
    }
    return rc == DR_OK ? site_prune(s, c->clusters, err) : rc;
}

/* The last holder came back empty. If it died during a move, another node still has the shard as it
 * was when that move began. */
static enum dr_code restore(struct manticore_site *s, struct site_node *n, size_t shard,
                            struct dr_err *err)
{
    for (size_t i = 0; i < s->node_count; i++) {
        if (site_has_copy(s, &s->node[i], shard)) {
            DR_AUTO(json) json_t *shards = json_pack("[i]", (int)shard);
            s->only[shard] = &s->node[i];
            DR_TRY(site_replicate(s, shards, &s->node[i], &(struct site_set){2, {&s->node[i], n}},
                                  0, err));
            return site_detach(s, n, shard, err);
        }
    }
    return DR_OK;
}

enum dr_code site_up(struct manticore_site *s, const struct dr_copies_command *c,
                     struct dr_err *err)
{
    struct site_node *n = site_find(s, c->source);
    DR_TRY(site_fence(s, n, err));
    DR_TRY(drop_spares(s, n, err));
    DR_TRY(site_refresh(s, err));
    for (size_t shard = 0; shard < s->shard_count; shard++) {
        if (site_holders(s, shard).node[0] == n) { /* a last copy */
            DR_TRY(site_has_copy(s, n, shard) ? leave_cluster(s, n, shard, err)
                                              : restore(s, n, shard, err));
        } else { /* in case the operation that took the node down did not get that far */
            DR_TRY(go_on_without(s, shard, err));
        }
    }
    DR_TRY(site_prune(s, c->clusters, err));
    return site_claim(s, c, err);
}

/* The site has no shards if the table was dropped. Then only the node's notes prove whose they are.
 */
static enum dr_code empty_node(struct manticore_site *s, struct site_node *n, struct dr_err *err)
{
    bool is_dropped = s->shard_count == 0;
    if (is_dropped && site_noted(s, n, "uuid")[0] == '\0') {
        return DR_OK;
    }
    DR_TRY(site_fence(s, n, err));
    for (size_t shard = 0; is_dropped && shard < DR_TABLE_SHARDS_MAX; shard++) {
        DR_TRY(leave_cluster(s, n, shard, err));
        if (site_has_copy(s, n, shard)) {
            DR_TRY(drop_copy(s, n, shard, false, err));
        }
    }
    DR_TRY(drop_spares(s, n, err));
    return release(s, n, err);
}

enum dr_code site_evict(struct manticore_site *s, const struct dr_copies_command *c,
                        struct dr_err *err)
{
    struct site_node n = {.name = "the removed node", .url = c->url};
    if (name_in(s->record, c->url) != nullptr) {
        return site_is_in_state(s, "ready")
                   ? DR_OK
                   : dr_fail(err, DR_BUSY, "table %s is being changed", c->table);
    }
    enum dr_code rc = site_look(s, &n, err);
    bool is_back = false; /* under another URL */
    for (size_t i = 0; i < s->node_count; i++) {
        is_back = is_back || strcmp(site_binary(&s->node[i]), site_binary(&n)) == 0;
    }
    if (rc == DR_OK && !is_back) {
        rc = empty_node(s, &n, err);
    }
    site_node_fini(&n);
    return rc;
}
