/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the command of a step. The catalog names as holders only copies that have every acknowledged
 * write, at every moment, so each command can work from the record as it is now. */
#include <string.h>
#include <unistd.h>

#include "base/fault.h"
#include "base/json_build.h"
#include "tables/manticore/site_private.h"

static struct site_set serving(const struct manticore_site *s, const json_t *names)
{
    const struct site_set all = site_set_of(s, names);
    struct site_set set = {};
    for (uint32_t i = 0; i < all.count; i++) {
        if (site_is_serving(all.node[i])) {
            set.node[set.count++] = all.node[i];
        }
    }
    return set;
}

static enum dr_code replicate(struct manticore_site *s, const struct dr_copies_command *c,
                              struct dr_err *err)
{
    const struct site_set members = serving(s, c->nodes);
    const struct site_set spare = serving(s, c->drop);
    DR_TRY(site_replicate(s, c->shards, site_find(s, c->source), &members, c->fence_ms, err));
    for (size_t k = 0; k < json_array_size(c->shards); k++) {
        for (uint32_t i = 0; i < spare.count; i++) {
            DR_TRY(site_drop_spare(s, spare.node[i], site_number_at(c->shards, k), err));
        }
    }
    return DR_OK;
}

static enum dr_code make(struct manticore_site *s, const struct dr_copies_command *c,
                         struct dr_err *err)
{
    const bool is_retry = site_has_copy(s, site_find(s, c->source), site_number_at(c->shards, 0));
    for (size_t k = 0; k < json_array_size(c->shards); k++) {
        DR_TRY(site_send(site_find(s, c->source), err, .verb = DR_MC_CREATE_TABLE,
                         .table = site_shard(s, site_number_at(c->shards, k)).text,
                         .columns = dr_json_get_string(s->record, "columns"),
                         .options = dr_json_get_string(s->record, "extra")));
    }
    DR_TRY(replicate(s, c, err));
    return is_retry ? site_prune(s, nullptr, err)
                    : DR_OK; /* it may have left a half-built cluster */
}

static enum dr_code publish(struct manticore_site *s, const struct dr_copies_command *c,
                            struct dr_err *err)
{
    return site_route(s, true, err);
}

static enum dr_code withdraw(struct manticore_site *s, const struct dr_copies_command *c,
                             struct dr_err *err)
{
    /* It counts through the wrapper. Dropping a shard checks its rows once more. */
    const bool can_count = !site_has_down(s);
    for (size_t i = 0; i < s->node_count; i++) {
        if (site_wrapper(s, &s->node[i]) != nullptr) {
            DR_TRY(site_send(&s->node[i], err, .verb = DR_MC_WITHDRAW, .table = c->table,
                             .is_only_empty = can_count && site_is_in_state(s, "making")));
        }
        if (site_is_serving(&s->node[i])) {
            DR_TRY(site_send(&s->node[i], err, .verb = DR_MC_WAIT_UNUSED, .table = c->table));
        }
    }
    return DR_OK;
}

/* A rollback is the way out of a move that has stalled on rows that change too fast to compare. */
static enum dr_code compare(struct manticore_site *s, const struct dr_copies_command *c,
                            struct dr_err *err)
{
    const struct site_set nodes = serving(s, c->nodes);
    const struct site_node *source = site_find(s, c->source);
    for (size_t k = 0; k < json_array_size(c->shards); k++) {
        for (uint32_t i = 0; i < nodes.count; i++) {
            if (nodes.node[i] != source) {
                DR_TRY(site_send(nodes.node[i], err, .verb = DR_MC_SAME_COUNT,
                                 .table = site_shard(s, site_number_at(c->shards, k)).text,
                                 .node = dr_json_get_string(source->facts, "sql"),
                                 .is_only_settled = c->is_undo));
            }
        }
    }
    return DR_OK;
}

/* Keeps the rows that differ on the other nodes, and takes the shards out of their cluster. */
static enum dr_code reject_copies(struct manticore_site *s, const struct dr_copies_command *c,
                                  struct dr_err *err)
{
    const struct site_set nodes = serving(s, c->nodes);
    struct site_node *source = site_find(s, c->source);
    for (size_t k = 0; k < json_array_size(c->shards); k++) {
        for (uint32_t i = 0; i < nodes.count; i++) {
            if (nodes.node[i] != source) {
                DR_TRY(site_set_aside(s, source, nodes.node[i], site_number_at(c->shards, k), err));
            }
        }
    }
    return site_replicate(s, c->shards, source, &(struct site_set){1, {source}}, 0, err);
}

/* --- assign --- */

static enum dr_code switch_to(struct manticore_site *s, const struct dr_copies_command *c,
                              size_t shard, const struct site_set *to, struct dr_err *err)
{
    json_t *location = json_array_get(json_object_get(s->record, "shards"), shard);
    DR_AUTO(json) json_t *names = json_array();
    for (uint32_t i = 0; i < to->count; i++) {
        dr_json_push(&names, json_string(to->node[i]->name));
    }
    DR_AUTO(json)
    json_t *entry =
        json_pack("{s:i,s:s,s:s,s:s,s:s,s:i,s:O,s:O}", "v", 1, "op", "table_switch", "name",
                  c->table, "uuid", c->uuid, "operation", c->operation, "shard", (int)shard, "from",
                  json_object_get(location, "holders"), "to", names);
    enum dr_code rc =
        entry == nullptr ? dr_fail_text(err) : s->catalog->change(s->catalog->arg, entry, err);
    if (rc == DR_OK) {
        rc = json_object_set(location, "holders", names) == 0
                 ? dr_fault_pass("fleet.table_switch.done", err)
                 : dr_fail_text(err);
    }
    return rc == DR_CONFLICT ? DR_BUSY : rc; /* a node went down meanwhile */
}

/* The only holder is down. A copy that was still replicating with it takes over. */
static enum dr_code take_over(struct manticore_site *s, const struct dr_copies_command *c,
                              size_t shard, struct dr_err *err)
{
    for (size_t i = 0; i < s->node_count; i++) {
        struct site_node *n = &s->node[i];
        const struct site_name cluster = site_cluster_of(s, n, shard);
        if (strcmp(dr_json_get_string(site_cluster(n, cluster.text), "node_state"), "synced") ==
            0) {
            DR_TRY(site_need_quorum(s, n, cluster.text, err));
            return switch_to(s, c, shard, &(struct site_set){1, {n}}, err);
        }
    }
    return DR_OK;
}

static bool are_in_sync(const struct manticore_site *s, const struct site_node *with,
                        const struct site_set *set, size_t shard)
{
    bool are = site_has_copy(s, with, shard);
    for (uint32_t i = 0; are && i < set->count; i++) {
        are = set->node[i] == with || site_in_sync(s, with, set->node[i], shard);
    }
    return are;
}

static void add_node(struct site_set *set, struct site_node *n)
{
    if (!site_set_has(set, n) && set->count < SITE_SET_MAX) {
        set->node[set->count++] = n;
    }
}

/* A recovery since the last step may have ended the replication to the new holders. Until
 * they are compared, the holder has the note of stray writes, which outlasts a crash. */
static enum dr_code replicate_again(struct manticore_site *s, const struct dr_copies_command *c,
                                    size_t shard, struct site_set members, struct dr_err *err)
{
    struct site_node *holder = site_holders(s, shard).node[0];
    DR_AUTO(json) json_t *shards = json_pack("[i]", (int)shard);
    add_node(&members, holder);
    DR_TRY(site_route(s, true, err));
    DR_TRY(site_note(s, holder, site_stray_key(shard).text, "yes", err));
    return site_replicate(s, shards, holder, &members, c->fence_ms, err);
}

static bool is_resent(const struct manticore_site *s, size_t shard)
{
    const struct site_set holders = site_holders(s, shard);
    return holders.count == 1 &&
           site_noted(s, holders.node[0], site_stray_key(shard).text)[0] != '\0';
}

static enum dr_code forget_resent(struct manticore_site *s, size_t shard, struct dr_err *err)
{
    return site_note(s, site_holders(s, shard).node[0], site_stray_key(shard).text, "", err);
}

/* Calls `work` for each shard that was sent again and still replicates. */
static enum dr_code settle_resent(struct manticore_site *s, const struct dr_copies_command *c,
                                  site_command_fn *work, struct dr_err *err)
{
    const struct site_set to = serving(s, c->nodes);
    for (size_t k = 0; k < json_array_size(c->shards); k++) {
        const size_t shard = site_number_at(c->shards, k);
        const struct site_node *holder = site_holders(s, shard).node[0];
        if (is_resent(s, shard) && are_in_sync(s, holder, &to, shard)) {
            DR_AUTO(json) json_t *shards = json_pack("[i]", (int)shard);
            struct dr_copies_command one = *c;
            one.shards = shards;
            one.source = holder->name;
            DR_TRY(work(s, &one, err));
            DR_TRY(forget_resent(s, shard, err));
        }
    }
    return DR_OK;
}

/* A member may have rejoined since the copies were compared. A recovery repairs only holders, so
 * a copy that is about to become one is compared in full. */
static enum dr_code check_counts(struct manticore_site *s, size_t shard, struct site_set to,
                                 struct dr_err *err)
{
    const struct site_set holders = site_holders(s, shard);
    add_node(&to, holders.node[0]);
    const enum dr_code rc = site_compare_counts(s, holders.count > 1 ? &holders : &to, shard, err);
    if (rc != DR_CONFLICT || holders.count > 1) {
        return rc;
    }
    DR_TRY(site_note(s, holders.node[0], site_stray_key(shard).text, "yes", err));
    return site_look(s, holders.node[0], err);
}

/* DR_STALE if the shard has to be compared first. */
static enum dr_code assign_shard(struct manticore_site *s, const struct dr_copies_command *c,
                                 size_t shard, struct dr_err *err)
{
    const struct site_set holders = site_holders(s, shard);
    const struct site_set to = serving(s, c->nodes);
    struct site_node *first = holders.node[0];
    bool is_same = to.count == holders.count;
    for (uint32_t i = 0; i < to.count; i++) {
        is_same = is_same && site_set_has(&holders, to.node[i]);
    }
    if (first->is_down) {
        return take_over(s, c, shard, err);
    }
    if (site_find(s, c->source)->is_down || to.count == 0) {
        return DR_OK; /* there is nothing to go back to */
    }
    if (!is_same && holders.count == 1 && !are_in_sync(s, first, &to, shard)) {
        DR_TRY(replicate_again(s, c, shard, to, err));
    }
    if (!is_same &&
        (!are_in_sync(s, first, &holders, shard) || !are_in_sync(s, first, &to, shard))) {
        return dr_fail(err, DR_BUSY, "the copies of %s are not in sync; see drover health",
                       site_shard(s, shard).text);
    }
    DR_TRY(is_same || is_resent(s, shard) ? DR_OK : check_counts(s, shard, to, err));
    if (is_resent(s, shard)) {
        DR_TRY(is_same ? forget_resent(s, shard, err)
                       : dr_fail(err, DR_STALE, "%s was sent again, and is not compared yet",
                                 site_shard(s, shard).text));
    }
    return switch_to(s, c, shard, &to, err);
}

static enum dr_code assign(struct manticore_site *s, const struct dr_copies_command *c,
                           struct dr_err *err)
{
    for (size_t k = 0; k < json_array_size(c->shards); k++) {
        DR_TRY(assign_shard(s, c, site_number_at(c->shards, k), err));
    }
    return site_route(s, true, err);
}

/* --- all commands --- */

enum verb_flag : uint32_t {
    HELD = 1,     /* its operation must hold the table */
    BUILDS = 2,   /* fails if one of its nodes is down, so that the operation rolls back */
    TOLERANT = 4, /* as a job of its own, works with the nodes that answer */
};

static const struct {
    site_command_fn *run;
    unsigned traits;
} verbs[DR_COPIES_COUNT] = {
    [DR_COPIES_CLAIM] = {site_claim, HELD},
    [DR_COPIES_ADOPT] = {site_claim, TOLERANT},
    [DR_COPIES_MAKE] = {make, HELD | BUILDS},
    [DR_COPIES_DROP] = {site_drop, HELD},
    [DR_COPIES_PUBLISH] = {publish, 0},
    [DR_COPIES_WITHDRAW] = {withdraw, HELD},
    [DR_COPIES_ASSIGN] = {assign, HELD | BUILDS},
    [DR_COPIES_REPLICATE] = {replicate, HELD | BUILDS},
    [DR_COPIES_COMPARE] = {compare, HELD | BUILDS},
    [DR_COPIES_ALTER] = {site_alter, HELD | BUILDS},
    [DR_COPIES_TIDY] = {site_tidy, HELD},
    [DR_COPIES_NOTICE] = {site_notice, TOLERANT},
    [DR_COPIES_DOWN] = {site_down, TOLERANT},
    [DR_COPIES_UP] = {site_up, TOLERANT},
    [DR_COPIES_EVICT] = {site_evict, 0},
};

static enum dr_code open_site(struct manticore_site *s, const struct dr_catalog_port *catalog,
                              const struct dr_copies_command *c, struct dr_err *err)
{
    json_t *record = nullptr;
    enum dr_code rc = catalog->read(catalog->arg, c->table, &record, err);
    if (c->verb == DR_COPIES_EVICT &&
        (rc == DR_NOT_FOUND ||
         (rc == DR_OK && strcmp(dr_json_get_string(record, "uuid"), c->uuid) != 0))) {
        json_decref(record);
        return site_init(s, catalog, json_pack("{s:s,s:s}", "name", c->table, "uuid", c->uuid),
                         err);
    }
    DR_TRY(rc);
    DR_TRY(site_init(s, catalog, record, err));
    bool fits = strcmp(dr_json_get_string(record, "uuid"), c->uuid) == 0 &&
                (c->source == nullptr || site_find(s, c->source) != nullptr) &&
                ((verbs[c->verb].traits & HELD) == 0 || site_is_stored_by(s, c));
    for (size_t k = 0; k < json_array_size(c->shards); k++) {
        fits = fits && site_number_at(c->shards, k) < s->shard_count;
    }
    s->is_adopting = c->verb == DR_COPIES_ADOPT;
    return fits ? DR_OK
                : dr_fail(err, DR_CONFLICT, "table %s has changed since this step was planned",
                          c->table);
}

/* Asks the nodes that are not down, and those that the command names. */
static enum dr_code look_where_possible(struct manticore_site *s, const struct dr_copies_command *c,
                                        struct dr_err *err)
{
    const struct site_node *named = site_find(s, c->source);
    for (size_t i = 0; i < s->node_count; i++) {
        struct site_node *n = &s->node[i];
        enum dr_code rc =
            !n->is_down || n == named || s->is_adopting ? site_look(s, n, err) : DR_OK;
        bool is_needed = n == named ? c->verb == DR_COPIES_UP : n->store != nullptr && !n->is_down;
        if (rc != DR_OK && (rc != DR_UNREACHABLE || is_needed)) {
            return rc;
        }
    }
    return DR_OK;
}

static enum dr_code run(struct manticore_site *s, const struct dr_copies_command *c,
                        site_command_fn *work, struct dr_err *err)
{
    unsigned traits = verbs[c->verb].traits;
    DR_TRY((traits & TOLERANT) != 0 && !site_is_stored_by(s, c) ? look_where_possible(s, c, err)
                                                                : site_look_all(s, err));
    if ((traits & BUILDS) != 0) {
        bool has_source = !site_find(s, c->source)->is_down;
        if (!c->is_undo &&
            (!has_source || serving(s, c->nodes).count < json_array_size(c->nodes))) {
            return dr_fail(
                err, DR_REFUSED,
                "this step needs a node that is down; start the job again after the rollback");
        }
        if (!has_source && c->verb != DR_COPIES_ASSIGN) {
            return DR_OK;
        }
    }
    return c->verb == DR_COPIES_ASSIGN && work != assign ? settle_resent(s, c, work, err)
                                                         : work(s, c, err);
}

static enum dr_code open_and_run(const struct dr_catalog_port *catalog,
                                 const struct dr_copies_command *c, site_command_fn *work,
                                 struct dr_err *err)
{
    struct manticore_site site = {};
    int lock = -1;
    if (work != compare) {
        DR_TRY(site_lock(catalog, &lock, err));
    }
    enum dr_code rc = open_site(&site, catalog, c, err);
    if (rc == DR_OK) {
        rc = run(&site, c, work, err);
    }
    if (lock >= 0) {
        (void)close(lock);
    }
    site_fini(&site);
    return rc;
}

/* Copies that differ leave their cluster, so that none of them can take over. If their rows cannot
 * be saved, they go on replicating, and become equal when those rows are written again. */
static enum dr_code check_sent(const struct dr_catalog_port *catalog,
                               const struct dr_copies_command *c, struct dr_err *err)
{
    struct dr_err why = {};
    const enum dr_code rc = open_and_run(catalog, c, compare, &why);
    if (rc == DR_CONFLICT) {
        const enum dr_code saved = open_and_run(catalog, c, reject_copies, err);
        if (saved != DR_OK) {
            dr_wrap(err, "%s", why.msg);
            return saved;
        }
        return dr_fail_from(err, rc, &why, "%s; drover health lists any rows that were set aside%s",
                            why.msg,
                            c->is_undo ? ", and a retry overwrites the copy that was sent" : "");
    }
    return rc == DR_OK ? DR_OK : dr_fail_as(err, rc, &why);
}

/* Comparing takes long, so it happens between the rounds, without the lock. */
static enum dr_code assign_in_rounds(const struct dr_catalog_port *catalog,
                                     const struct dr_copies_command *c, struct dr_err *err)
{
    enum dr_code rc = open_and_run(catalog, c, assign, err);
    for (size_t k = 0; rc == DR_STALE && k < json_array_size(c->shards); k++) {
        dr_err_clear(err);
        DR_TRY(check_sent(catalog, c, err));
        rc = open_and_run(catalog, c, assign, err);
    }
    return rc == DR_STALE ? DR_BUSY : rc;
}

enum dr_code dr_copies_run(const struct dr_catalog_port *catalog, const char *text,
                           struct dr_err *err)
{
    struct dr_copies_command c;
    DR_AUTO(json) json_t *root = nullptr;
    DR_TRY(dr_copies_decode(text, &root, &c, err));
    if (c.verb == DR_COPIES_ADOPT) {
        DR_TRY(dr_identity_adopt(catalog, err));
    }
    if (c.verb == DR_COPIES_ASSIGN) {
        return assign_in_rounds(catalog, &c, err);
    }
    DR_TRY(open_and_run(catalog, &c, verbs[c.verb].run, err));
    return c.verb == DR_COPIES_REPLICATE && c.is_undo && json_array_size(c.nodes) > 1
               ? check_sent(catalog, &c, err)
               : DR_OK;
}
