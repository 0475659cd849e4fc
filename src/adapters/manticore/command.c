/* SPDX-License-Identifier: Apache-2.0 */
/* Runs commands on one node. Each reads the live state first and sends only what is still needed.
 * An error is never taken to mean that the work was already done. */
#include <pthread.h>
#include <string.h>

#include "adapters/manticore/manticore_private.h"

constexpr size_t BLOCK_BYTES = 16 * 1024;
constexpr int64_t JOIN_WAIT_MS = 10000;

/* DELETE CLUSTER on two nodes at once deadlocks them, and plans in older queues do not prevent it.
 */
static pthread_mutex_t deleting = PTHREAD_MUTEX_INITIALIZER;

enum dr_code manticore_send(struct manticore_store *s, const struct dr_manticore_command *c,
                            struct dr_arena *a, struct dr_err *err)
{
    const char *sql = dr_manticore_statement(c, a);
    if (c->verb == DR_MC_JOIN_CLUSTER) { /* manticore_wait_turn follows a longer one */
        return manticore_begin_change(s, sql, JOIN_WAIT_MS, err);
    }
    if (c->verb != DR_MC_DELETE_CLUSTER) {
        DR_TRY(manticore_change(s, sql, err));
        if (c->verb == DR_MC_DROP_TABLE) {
            manticore_folder_remove(s, c->table, a);
        }
        return DR_OK;
    }
    (void)pthread_mutex_lock(&deleting);
    enum dr_code rc = manticore_change(s, sql, err);
    (void)pthread_mutex_unlock(&deleting);
    return rc;
}

static enum dr_code fail_state(const struct manticore_store *s, const struct manticore_cluster *c,
                               struct dr_err *err)
{
    if (strcmp(c->status, "recovery-required") == 0) {
        return dr_fail(err, DR_CONFLICT,
                       "Manticore node %s: cluster %s needs drover health --recover; if its other "
                       "members deleted it, run DELETE CLUSTER %s on this node",
                       s->shown, c->name, c->name);
    }
    return dr_fail(err, DR_BUSY, "Manticore node %s: cluster %s is not ready: %s, %s", s->shown,
                   c->name, c->status, c->node_state);
}

static enum dr_code need_cluster(struct manticore_store *s, const char *name, bool is_ready,
                                 struct dr_arena *a, struct manticore_cluster **out,
                                 struct dr_err *err)
{
    DR_TRY(manticore_cluster_read(s, name, a, out, err));
    if (*out == nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "Manticore node %s is in no cluster %s", s->shown, name);
    }
    return is_ready && !manticore_cluster_is_ready(*out) ? fail_state(s, *out, err) : DR_OK;
}

/* --- tables ------------------------------------------------------------------------------------
 */
enum dr_code manticore_table_wanted(const struct dr_manticore_command *c, struct dr_arena *a,
                                    struct dr_manticore_table *out, struct dr_err *err)
{
    bool is_wrapper = c->verb != DR_MC_CREATE_TABLE;
    const char *sql = dr_manticore_statement(c, a);
    DR_TRY(dr_manticore_table_parse(sql, a, out, err));
    if (!manticore_is_blank(out->rest) || out->is_wrapper != is_wrapper ||
        (out->part_count > 0) != is_wrapper) {
        return dr_fail(err, DR_INPUT, "Manticore command \"%.200s\": not understood at \"%.60s\"",
                       sql, manticore_is_blank(out->rest) ? out->options : out->rest);
    }
    return DR_OK;
}

static enum dr_code create_table(struct manticore_store *s, const struct dr_manticore_command *c,
                                 struct dr_arena *a, struct dr_err *err)
{
    const struct dr_manticore_table *there = nullptr;
    struct dr_manticore_table wanted;
    DR_TRY(manticore_table_wanted(c, a, &wanted, err));
    DR_TRY(manticore_table_read(s, c->table, a, &there, err));
    if (there == nullptr) {
        return manticore_send(s, c, a, err);
    }
    if (manticore_tables_equal(there, &wanted)) {
        return DR_OK;
    }
    return dr_fail(err, DR_EXISTS,
                   "Manticore node %s has a table %s already, with other columns or parts",
                   s->shown, c->table);
}

static enum dr_code drop_table(struct manticore_store *s, const struct dr_manticore_command *c,
                               struct dr_arena *a, struct dr_err *err)
{
    const struct dr_manticore_table *there = nullptr;
    DR_TRY(manticore_table_read(s, c->table, a, &there, err));
    return there == nullptr ? DR_OK : manticore_send(s, c, a, err);
}

/* --- clusters ----------------------------------------------------------------------------------
 */

/* A cluster of that name is there: is it the one that was meant? */
static enum dr_code compare_cluster(struct manticore_store *s, const struct dr_manticore_command *c,
                                    const struct manticore_cluster *there, struct dr_err *err)
{
    if (!manticore_cluster_is_ready(there)) {
        return fail_state(s, there, err);
    }
    if (c->verb == DR_MC_JOIN_CLUSTER && there->size < 2 &&
        !manticore_list_has(there->nodes_view, c->at) &&
        !manticore_list_has(there->nodes_set, c->at)) {
        return dr_fail(
            err, DR_EXISTS,
            "Manticore node %s has a cluster %s of its own, which has nothing to do with "
            "the one at %s",
            s->shown, c->cluster, c->at);
    }
    return DR_OK;
}

static enum dr_code make_cluster(struct manticore_store *s, const struct dr_manticore_command *c,
                                 struct dr_arena *a, struct dr_err *err)
{
    struct manticore_cluster *there = nullptr;
    DR_TRY(manticore_cluster_read(s, c->cluster, a, &there, err));
    if (there != nullptr) {
        return compare_cluster(s, c, there, err);
    }
    enum dr_code rc = manticore_folder_make(s, c->cluster, a, err);
    if (rc == DR_OK) {
        rc = manticore_send(s, c, a, err);
    }
    if (rc == DR_INPUT && strstr(err->msg, "cannot access directory") != nullptr) {
        dr_wrap(err, "make the folder DATA_DIR/%s on %s as the user of searchd", c->cluster,
                s->host);
    }
    return rc;
}

static enum dr_code alter_tables(struct manticore_store *s, const struct dr_manticore_command *c,
                                 struct dr_arena *a, struct dr_err *err)
{
    bool is_add = c->verb == DR_MC_ALTER_ADD;
    struct manticore_cluster *there = nullptr;
    DR_TRY(manticore_cluster_read(s, c->cluster, a, &there, err));
    if (there == nullptr && !is_add) {
        return DR_OK; /* a cluster that is not there has no tables */
    }
    if (there == nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "Manticore node %s is in no cluster %s", s->shown,
                       c->cluster);
    }
    if (manticore_list_has(there->tables, c->table) == is_add) {
        return DR_OK;
    }
    if (!manticore_cluster_is_ready(there)) {
        return fail_state(s, there, err);
    }
    if (!is_add || there->size < 2) {
        return manticore_send(s, c, a, err);
    }
    /* The other members would never get what is written while the files are sent. */
    const char *sql = dr_manticore_statement(c, a);
    return manticore_change_locked(s, c->table, sql, err);
}

static enum dr_code delete_cluster(struct manticore_store *s, const struct dr_manticore_command *c,
                                   struct dr_arena *a, struct dr_err *err)
{
    struct manticore_cluster *there = nullptr;
    DR_TRY(manticore_cluster_read(s, c->cluster, a, &there, err));
    if (there != nullptr) {
        if (c->is_only_empty && there->tables[0] != '\0') {
            return DR_OK; /* a peer has taken it since it was seen empty */
        }
        DR_TRY(manticore_send(s, c, a, err));
    }
    manticore_folder_sweep(s, c, a);
    return DR_OK;
}

enum dr_code manticore_exit_cluster(struct manticore_store *s, const struct dr_manticore_command *c,
                                    struct dr_arena *a, struct dr_err *err)
{
    struct manticore_cluster *there = nullptr;
    DR_TRY(manticore_cluster_read(s, c->cluster, a, &there, err));
    if (there != nullptr) {
        /* A cluster that did not start allows only DELETE, which goes to every node in the view. */
        bool is_orphan =
            strcmp(there->status, "recovery-required") == 0 && there->nodes_view[0] == '\0';
        const struct dr_manticore_command end = {
            .verb = is_orphan ? DR_MC_DELETE_CLUSTER : DR_MC_EXIT_CLUSTER, .cluster = c->cluster};
        if (!is_orphan && !manticore_cluster_is_ready(there)) {
            return dr_fail(err, DR_BUSY,
                           "Manticore node %s cannot leave cluster %s, which is %s, %s there; if "
                           "that lasts, restart the node",
                           s->shown, c->cluster, there->status, there->node_state);
        }
        DR_TRY(manticore_send(s, &end, a, err));
    }
    manticore_folder_sweep(s, c, a);
    return DR_OK;
}

static enum dr_code update_nodes(struct manticore_store *s, const struct dr_manticore_command *c,
                                 struct dr_arena *a, struct dr_err *err)
{
    struct manticore_cluster *there = nullptr;
    DR_TRY(need_cluster(s, c->cluster, true, a, &there, err));
    return manticore_send(s, c, a, err);
}

static enum dr_code bootstrap(struct manticore_store *s, const struct dr_manticore_command *c,
                              struct dr_arena *a, struct dr_err *err)
{
    struct manticore_cluster *there = nullptr;
    DR_TRY(need_cluster(s, c->cluster, false, a, &there, err));
    if (strcmp(there->status, "primary") == 0) {
        return DR_OK;
    }
    /* A peer that is only cut off could be made primary later, without the writes made here. */
    if (c->node != nullptr && !manticore_is_stopped(s, c->node)) {
        return dr_fail(err, DR_REFUSED,
                       "Manticore node %s may still be running; bring it back, or give it up with "
                       "drover table rebalance --remove",
                       c->node);
    }
    return strcmp(there->status, "recovery-required") == 0 ? fail_state(s, there, err)
                                                           : manticore_send(s, c, a, err);
}

/* A cluster without a quorum keeps its last primary view. If at most half of that view is missing,
 * the missing members had no quorum either, so this one has every acknowledged write. */
static enum dr_code revive(struct manticore_store *s, const struct dr_manticore_command *c,
                           struct dr_arena *a, struct dr_err *err)
{
    struct manticore_cluster *there = nullptr;
    uint64_t members = 0;
    uint64_t stopped = 0;
    DR_TRY(need_cluster(s, c->cluster, false, a, &there, err));
    if (strcmp(there->status, "non-primary") != 0) {
        return DR_OK;
    }
    char *rest = dr_arena_strdup(a, there->nodes_view);
    for (const char *address; (address = strsep(&rest, ",")) != nullptr;) {
        if (strstr(address, ":replication") == nullptr) {
            members++;
            stopped += manticore_is_stopped(s, address);
        }
    }
    if (strcmp(there->node_state, "joining") == 0 || there->size + stopped != members ||
        2 * stopped > members) {
        return dr_fail(
            err, DR_BUSY,
            "Manticore node %s: cluster %s has no quorum, and its missing members may be running "
            "or have newer rows; bring them back, or run drover table node down NODE",
            s->shown, c->cluster);
    }
    const struct dr_manticore_command start = {.verb = DR_MC_BOOTSTRAP, .cluster = c->cluster};
    return manticore_send(s, &start, a, err);
}

static enum dr_code run_one(struct manticore_store *s, const struct dr_manticore_command *c,
                            struct dr_arena *a, struct dr_err *err)
{
    /* A bootstrap does not wait: it may be what the running statement needs. */
    if (c->cluster != nullptr && c->verb != DR_MC_BOOTSTRAP && c->verb != DR_MC_REVIVE &&
        c->verb != DR_MC_WAIT_SYNCED) {
        DR_TRY(manticore_wait_turn(s, a, err));
    }
    switch (c->verb) {
    case DR_MC_CREATE_TABLE:
    case DR_MC_CREATE_WRAPPER:
        return create_table(s, c, a, err);
    case DR_MC_DROP_TABLE:
    case DR_MC_DROP_WRAPPER:
        return drop_table(s, c, a, err);
    case DR_MC_CREATE_CLUSTER:
    case DR_MC_JOIN_CLUSTER:
        return make_cluster(s, c, a, err);
    case DR_MC_ALTER_ADD:
    case DR_MC_ALTER_DROP:
        return alter_tables(s, c, a, err);
    case DR_MC_ALTER_UPDATE:
        return update_nodes(s, c, a, err);
    case DR_MC_DELETE_CLUSTER:
        return delete_cluster(s, c, a, err);
    case DR_MC_EXIT_CLUSTER:
        return manticore_exit_cluster(s, c, a, err);
    case DR_MC_BOOTSTRAP:
        return bootstrap(s, c, a, err);
    case DR_MC_WAIT_SYNCED:
        return manticore_wait_synced(s, c, a, err);
    case DR_MC_WAIT_UNUSED:
        return manticore_wait_unused(s, c, a, err);
    case DR_MC_WAIT_APPLIED:
        return manticore_wait_applied(s, c, a, err);
    case DR_MC_SAME_COUNT:
    case DR_MC_COMPARE_COUNTS:
        return manticore_same_count(s, c, a, err);
    case DR_MC_DROP_SHARD:
        return manticore_drop_shard(s, c, a, err);
    case DR_MC_PUBLISH:
        return manticore_publish(s, c, a, err);
    case DR_MC_WITHDRAW:
        return manticore_withdraw(s, c, a, err);
    case DR_MC_ALTER_TABLE:
        return manticore_send(s, c, a, err);
    case DR_MC_WAIT_TURN:
        return manticore_wait_turn(s, a, err);
    case DR_MC_REVIVE:
        return revive(s, c, a, err);
    case DR_MC_MERGE:
    case DR_MC_SET_ASIDE:
        return manticore_merge(s, c, a, err);
    case DR_MC_NOTE:
        return manticore_note(s, c, a, err);
    case DR_MC_LEAVE:
        return manticore_leave(s, c, a, err);
    }
    return dr_fail(err, DR_INTERNAL, "unknown Manticore command");
}

/* What a command works on and cannot do without. */
static enum dr_code check_there(struct manticore_store *s, const struct dr_manticore_command *c,
                                struct dr_arena *a, struct dr_err *err)
{
    struct manticore_cluster *cluster = nullptr;
    if (c->verb == DR_MC_ALTER_ADD || c->verb == DR_MC_ALTER_UPDATE || c->verb == DR_MC_BOOTSTRAP ||
        c->verb == DR_MC_WAIT_SYNCED) {
        DR_TRY(need_cluster(s, c->cluster, false, a, &cluster, err));
    }
    if (c->verb == DR_MC_ALTER_ADD) {
        const struct dr_manticore_table *there = nullptr;
        DR_TRY(manticore_table_read(s, c->table, a, &there, err));
        if (there == nullptr) {
            return dr_fail(err, DR_NOT_FOUND, "Manticore node %s has no table %s to add", s->shown,
                           c->table);
        }
    }
    return DR_OK;
}

/* A step has one command per line. Moves *text behind the next one. */
static enum dr_code read_next(const char **text, struct dr_arena *a,
                              struct dr_manticore_command *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *j = nullptr;
    *text += strspn(*text, " \t\r\n");
    const size_t bytes = strcspn(*text, "\n");
    DR_TRY(dr_json_parse("Manticore command", *text, bytes, &j, err));
    *text += bytes;
    DR_TRY(dr_manticore_decode(j, a, out, err));
    struct dr_manticore_table checked;
    return out->columns != nullptr ? manticore_table_wanted(out, a, &checked, err) : DR_OK;
}

static enum dr_code for_each(struct manticore_store *s, const char *text, bool is_check,
                             bool is_now, struct dr_err *err)
{
    struct dr_manticore_command c;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    const char *rest = text;
    uint32_t count = 0;
    while (!manticore_is_blank(rest)) {
        DR_TRY(read_next(&rest, a, &c, err));
        count++;
        if (!is_check) {
            DR_TRY(run_one(s, &c, a, err));
        } else if (is_now) {
            DR_TRY(manticore_ask(s, "SHOW STATUS LIKE 'uptime'", nullptr, nullptr, err));
            DR_TRY(check_there(s, &c, a, err));
        }
    }
    if (count == 0) {
        return dr_fail(err, DR_INPUT, "an empty command for Manticore node %s", s->shown);
    }
    return DR_OK;
}

enum dr_code manticore_command(void *impl, const char *node, const char *text, struct dr_err *err)
{
    struct dr_err mine;
    (void)node; /* a handle is one node */
    /* A later command of several must not run because an earlier one was misread. */
    DR_TRY(for_each(impl, text, true, false, err));
    return for_each(impl, text, false, false, err == nullptr ? &mine : err);
}

enum dr_code manticore_check(void *impl, const char *node, const char *text, bool is_now,
                             struct dr_err *err)
{
    return for_each(impl, text, true, is_now, err);
}
