/* SPDX-License-Identifier: Apache-2.0 */
/* Commands of several statements: replacing a wrapper, and dropping a copy of a shard after
 * checking that another one is good. */
#include "adapters/manticore/manticore_private.h"

static enum dr_code need_wrapper(const struct manticore_store *s,
                                 const struct dr_manticore_table *there, const char *table,
                                 struct dr_err *err)
{
    return there->is_wrapper
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "Manticore node %s: %s is a table with rows of its own, not a sharded "
                         "table's public name: it is left alone",
                         s->shown, table);
}

static enum dr_code drop_wrapper(struct manticore_store *s, const char *table, struct dr_arena *a,
                                 struct dr_err *err)
{
    const struct dr_manticore_command drop = {.verb = DR_MC_DROP_WRAPPER, .table = table};
    return manticore_send(s, &drop, a, err);
}

static enum dr_code need_empty(struct manticore_store *s, const char *table, struct dr_err *err)
{
    uint64_t rows = 0;
    DR_TRY(manticore_count_rows(s, table, &rows, err));
    if (rows > 0) {
        return dr_fail(err, DR_REFUSED,
                       "Manticore node %s: %s has %llu rows already: making it is not undone; use "
                       "\"drover table drop\"",
                       s->shown, table, (unsigned long long)rows);
    }
    return DR_OK;
}

enum dr_code manticore_publish(struct manticore_store *s, const struct dr_manticore_command *c,
                               struct dr_arena *a, struct dr_err *err)
{
    const struct dr_manticore_table *there = nullptr;
    struct dr_manticore_table wanted;
    DR_TRY(manticore_table_wanted(c, a, &wanted, err));
    DR_TRY(manticore_table_read(s, c->table, a, &there, err));
    if (there != nullptr) {
        DR_TRY(need_wrapper(s, there, c->table, err));
        if (manticore_tables_equal(there, &wanted)) {
            return DR_OK;
        }
        DR_TRY(drop_wrapper(s, c->table, a, err));
    }
    return manticore_send(s, c, a, err);
}

enum dr_code manticore_withdraw(struct manticore_store *s, const struct dr_manticore_command *c,
                                struct dr_arena *a, struct dr_err *err)
{
    const struct dr_manticore_table *there = nullptr;
    DR_TRY(manticore_table_read(s, c->table, a, &there, err));
    if (there == nullptr) {
        return DR_OK;
    }
    DR_TRY(need_wrapper(s, there, c->table, err));
    if (c->is_only_empty) {
        DR_TRY(need_empty(s, c->table, err));
    }
    return drop_wrapper(s, c->table, a, err);
}

/* The other node has the table; in its cluster, primary and synced, where `cluster` is named. Rows
 * here need rows there. */
static enum dr_code look_at_other(struct manticore_store *s, struct manticore_store *other,
                                  const char *table, const char *cluster, struct dr_arena *a,
                                  struct dr_err *err)
{
    struct manticore_cluster *there = nullptr;
    uint64_t ours = 0, theirs = 0;
    DR_TRY(manticore_count_rows(other, table, &theirs, err));
    DR_TRY(manticore_count_rows(s, table, &ours, err));
    if (ours > 0 && theirs == 0) {
        return dr_fail(err, DR_REFUSED,
                       "Manticore node %s keeps its copy of %s: it has %llu rows, the copy on %s "
                       "has none",
                       s->shown, table, (unsigned long long)ours, other->shown);
    }
    if (cluster != nullptr) {
        DR_TRY(manticore_cluster_read(other, cluster, a, &there, err));
        if (there == nullptr || !manticore_cluster_is_ready(there) ||
            !manticore_list_has(there->tables, table)) {
            return dr_fail(
                err, DR_REFUSED,
                "Manticore node %s keeps its copy of %s: the one on %s is not in a cluster "
                "%s that is primary and synced",
                s->shown, table, other->shown, cluster);
        }
    }
    return DR_OK;
}

static enum dr_code need_other_copy(struct manticore_store *s, const char *node, const char *table,
                                    const char *cluster, struct dr_arena *a, struct dr_err *err)
{
    struct manticore_store *other = nullptr;
    DR_TRY(manticore_open_other(s, node, &other, err));
    enum dr_code rc = look_at_other(s, other, table, cluster, a, err);
    manticore_close(other);
    return rc;
}

/* `cluster` is where the other copy must live, NULL: anywhere. */
static enum dr_code drop_copy(struct manticore_store *s, const struct dr_manticore_command *c,
                              const char *cluster, struct dr_arena *a, struct dr_err *err)
{
    const struct dr_manticore_table *there = nullptr;
    struct manticore_cluster *in = nullptr;
    DR_TRY(manticore_table_read(s, c->table, a, &there, err));
    if (there == nullptr) {
        return DR_OK;
    }
    if (there->is_wrapper) {
        return dr_fail(err, DR_REFUSED, "Manticore node %s: %s is not a shard", s->shown, c->table);
    }
    DR_TRY(manticore_cluster_of(s, c->table, a, &in, err));
    if (in != nullptr) {
        return dr_fail(err, DR_CONFLICT,
                       "Manticore node %s: %s is in cluster %s and cannot be dropped", s->shown,
                       c->table, in->name);
    }
    if (c->is_only_empty) {
        DR_TRY(need_empty(s, c->table, err));
    } else if (c->node != nullptr) {
        DR_TRY(need_other_copy(s, c->node, c->table, cluster, a, err));
    }
    const struct dr_manticore_command drop = {.verb = DR_MC_DROP_TABLE, .table = c->table};
    return manticore_send(s, &drop, a, err);
}

enum dr_code manticore_drop_shard(struct manticore_store *s, const struct dr_manticore_command *c,
                                  struct dr_arena *a, struct dr_err *err)
{
    return drop_copy(s, c, nullptr, a, err);
}

/* The inverse of JOIN: out of the cluster, and the copy that came with it goes. Never the last good
 * one: either it is empty, or another member is known to have it. */
enum dr_code manticore_leave(struct manticore_store *s, const struct dr_manticore_command *c,
                             struct dr_arena *a, struct dr_err *err)
{
    struct manticore_cluster *there = nullptr;
    const struct dr_manticore_table *table = nullptr;
    if (!c->is_only_empty && c->node == nullptr) {
        return dr_fail(err, DR_INPUT,
                       "\"leave\" needs \"node\", a member that stays, or \"only_empty\"");
    }
    DR_TRY(manticore_cluster_read(s, c->cluster, a, &there, err));
    DR_TRY(manticore_table_read(s, c->table, a, &table, err));
    /* Before leaving, too: once outside this copy grows old. */
    if (there != nullptr && table != nullptr && manticore_list_has(there->tables, c->table) &&
        c->node != nullptr) {
        DR_TRY(need_other_copy(s, c->node, c->table, c->cluster, a, err));
    }
    DR_TRY(manticore_exit_cluster(s, c, a, err));
    return drop_copy(s, c, c->node == nullptr ? nullptr : c->cluster, a, err);
}
