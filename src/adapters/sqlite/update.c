/* SPDX-License-Identifier: Apache-2.0 */
/* The batch of an update: a scan for its keys, and then the transaction of an erase. */
#include "sql/rows/update.h"

#include "adapters/sqlite/sqlite_private.h"
#include "base/json_scan.h"
#include "sql/rows/orphans.h"
#include "store/mask.h"
#include "store/relational.h"

constexpr int ROWIDS_MAX = 1000;

/* IN would search a compound key by its first column only, so such rows get a statement each. */
static void add_keys(const struct dr_sql_update *u, struct dr_sql_script *x, uint64_t from,
                     uint64_t upto)
{
    const struct sqlite_open_table *t = u->arg;
    if (u->integer_key == nullptr) {
        sqlite_add_identity_where(x, t, &u->key[u->pick[from] * t->id_count]);
        return;
    }
    dr_str_addf(&x->text, " WHERE %s IN (", u->integer_key);
    for (uint64_t i = from; i < upto; i++) {
        sqlite_add_value(x, &u->key[u->pick[i]]);
        dr_str_addc(&x->text, i + 1 < upto ? ',' : ')');
    }
}

enum dr_code sqlite_update_rows(struct sqlite_store *s, struct sqlite_node *n,
                                const struct dr_range *r, struct dr_err *err)
{
    const struct dr_batch *b = r->updated;
    const struct sqlite_open_table *t = nullptr;
    const char *name = nullptr;
    struct dr_purge_spec spec;
    DR_TRY(sqlite_table_name(s, r->collection, &name, err));
    DR_TRY(sqlite_table_usable(n, name, &t, err));
    DR_TRY(sqlite_spec_parse(r->spec, b->arena, &spec, err));
    DR_AUTO(free) struct dr_value *key = dr_calloc(b->count * t->id_count, sizeof *key);
    DR_AUTO(free) uint64_t *pick = dr_calloc(b->count, sizeof *pick);
    struct dr_sql_update u = {.db = n->db,
                              .table = t->described,
                              .range = r,
                              .assignments = spec.assignments,
                              .unchanged = spec.unchanged,
                              .set_earlier = spec.set_earlier,
                              .from = t->quoted,
                              .key = key,
                              .pick = pick,
                              .keys_max = t->is_without_rowid ? 1 : ROWIDS_MAX,
                              .integer_key = t->is_without_rowid ? nullptr : t->rowid,
                              .add_keys = add_keys,
                              .arg = t};
    for (uint64_t i = 0; i < b->count; i++) {
        DR_TRY(sqlite_key_decode(t, &b->item[i], &key[i * t->id_count], err));
        pick[u.count] = i;
        u.count += !b->item[i].has_stayed;
    }
    DR_TRY(dr_sql_update_apply(&u, err));
    return dr_sql_note_orphans(n->db, t->described, r->updated, err);
}

static enum dr_code hand_over(void *arg, struct dr_err *err)
{
    struct dr_take *take = arg;
    take->count = take->batch->count;
    return take->count > 0 ? take->before_commit(take->arg, err) : DR_OK;
}

enum dr_code sqlite_take(void *impl, const struct dr_range *r, struct dr_take *take,
                         struct dr_err *err)
{
    struct dr_range range = *r;
    struct dr_tally unused;
    if (!dr_mask_is_update(r->mask)) {
        return DR_OK;
    }
    struct sqlite_node *n = nullptr;
    DR_TRY(sqlite_node_find(impl, r->node, &n, err));
    /* Rows are read four times. Those of a slice are few enough for the usual cache. */
    if (!dr_json_scan_has_key(r->spec, "slice")) {
        DR_TRY(dr_sqlite_exec(&n->sql, "PRAGMA cache_size = -12000", err));
    }
    DR_TRY(sqlite_scan(impl, r, take->budget, take->from, take->batch, err));
    range.updated = take->batch;
    range.hooks = &(struct dr_commit_hooks){.before_commit = hand_over, .arg = take};
    return sqlite_erase(impl, &range, take->batch, &unused, err);
}
