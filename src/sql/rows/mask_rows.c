/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the masked columns of some rows, by their key. What is written is read back
 * under a savepoint; a refusal halves the rows until the one to blame is found. */
#include "data/value.h"
#include "sql/rows/mask_private.h"

/* A CASE takes quadratic time. SQLite runs one prepared statement for each row instead. */
constexpr int UPDATE_ROWS_MAX = 100;
constexpr size_t UPDATE_BYTES_MAX = 256 * 1024;

/* ---- reading ---- */

struct reading {
    struct masking *masking;
    struct sql_index index;
    bool is_for_undo;
    bool *is_witness, *is_moved; /* by pair */
};

static struct sql_item *find_key(struct reading *x, const struct dr_value *key,
                                 struct sql_item *item)
{
    struct masking *m = x->masking;
    const struct sql_target *t = &m->target;
    for (uint32_t k = 0; k < t->key.count; k++) {
        sql_rows_add_canonical(&m->run, &t->pair[t->key.at[k]],
                               item != nullptr ? &item->value[t->key.at[k]] : &key[k],
                               &x->index.bytes);
    }
    return sql_rows_index_find(&x->index, item);
}

bool sql_mask_is_other(const struct masking *m, uint32_t pair)
{
    const struct sql_pair *p = &m->target.pair[pair];
    bool is_other = p->read != nullptr && !p->to->is_generated && !p->is_retyped;
    for (uint32_t i = 0; i < m->count; i++) {
        is_other = is_other && m->column[i].pair != pair;
    }
    return is_other;
}

/* By pair. Only a repeated undo has witnesses, and a column that a trigger sets to the current time
 * is none. May ask the server, so not for use while rows arrive. */
static bool *find_witnesses(struct masking *m)
{
    const struct dr_restore *restore = m->batch->range->restore;
    const json_t *names = json_object_get(m->batch->schema, "witnesses");
    const bool has_any = names != nullptr && restore != nullptr && restore->is_repeat;
    bool *is_witness = sql_rows_alloc(&m->run, m->target.pair_count, sizeof *is_witness);
    for (uint32_t i = 0; sql_rows_ok(&m->run) && has_any && i < m->target.pair_count; i++) {
        is_witness[i] = sql_mask_is_other(m, i) && dr_json_lists(names, m->shape.column[i].name) &&
                        !sql_mask_may_be_stamped(m, i, true);
    }
    return is_witness;
}

/* By pair: the columns of an update that a trigger sets. May ask the server too. */
static bool *find_moved(struct masking *m)
{
    bool *is_moved = sql_rows_alloc(&m->run, m->target.pair_count, sizeof *is_moved);
    const bool is_asked = m->is_update && m->is_undo && m->target.fires;
    for (uint32_t i = 0; sql_rows_ok(&m->run) && is_asked && i < m->target.pair_count; i++) {
        is_moved[i] = sql_mask_is_other(m, i) &&
                      sql_rows_is_moved_by_update(&m->run, &m->target, m->target.pair[i].to);
    }
    return is_moved;
}

/* Compares a column without a mask with the archive. */
static void compare_other(struct reading *x, struct sql_item *item, uint32_t pair,
                          const struct dr_value *now)
{
    struct sql_run *r = &x->masking->run;
    struct masked_row *row = sql_mask_row(item);
    if (sql_rows_has_value(r, item, pair, &item->value[pair], now)) {
        return;
    }
    row->has_other_changes = true;
    row->is_edited |= !x->is_moved[pair];
    if (x->is_witness[pair]) {
        row->has_changed_witness = true;
        row->has_foreign_witness |= !sql_rows_is_earlier_value(r, item, pair, now);
    }
}

/* A dry run has not inserted the rows that a later statement has deleted. */
static void compare_inserted(struct reading *x, struct sql_list items)
{
    static const struct dr_value unread = {.type = DR_V_NULL};
    struct masking *m = x->masking;
    for (size_t n = 0; sql_rows_ok(&m->run) && n < items.count; n++) {
        struct sql_item *item = items.at[n];
        const bool is_inserted = item->found == 0 && sql_rows_history(&m->run, item)->is_inserted;
        for (uint32_t i = 0; is_inserted && i < m->target.pair_count; i++) {
            if (sql_mask_is_other(m, i)) {
                compare_other(x, item, i, &unread);
            }
        }
    }
}

static enum dr_code take_row(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct reading *x = arg;
    struct masking *m = x->masking;
    struct sql_item *item = find_key(x, v, nullptr);
    if (item == nullptr) {
        return m->run.x.rc;
    }
    struct masked_row *row = sql_mask_row(item);
    item->found++;
    v += m->target.key.count;
    for (struct masked_cell *c = row->cell; c < row->cell + m->count; c++, v += 2) {
        c->now = v[0];
        c->has_no_value = v[1].i == 0;
        if (dr_value_has_bytes(v) && v->len > 0) {
            c->now.data = dr_arena_memdup(m->run.x.arena, v->data, v->len);
        }
    }
    if (x->is_for_undo && m->target.fires) {
        row->before = row->now;
        row->now = sql_rows_alloc(&m->run, m->target.pair_count, sizeof *row->now);
    }
    for (uint32_t i = 0; x->is_for_undo && i < m->target.pair_count; i++) {
        const struct dr_value *now = sql_mask_is_other(m, i) ? v++ : &item->value[i];
        if (now != &item->value[i]) {
            compare_other(x, item, i, now);
        }
        if (row->now != nullptr) {
            row->now[i] = *now;
            row->now[i].data = dr_value_has_bytes(now) ? sql_rows_text(&m->run, now) : now->data;
        }
    }
    return m->run.x.rc;
}

static void add_select(struct masking *m, bool is_for_undo)
{
    const struct sql_target *t = &m->target;
    struct dr_str *sql = &m->run.x.text;
    for (uint32_t k = 0; k < t->key.count; k++) {
        dr_str_addf(sql, "%s%s", k == 0 ? "SELECT " : ", ", t->pair[t->key.at[k]].read);
    }
    for (const struct masked_column *c = m->column; c < m->column + m->count; c++) {
        const struct sql_pair *p = &t->pair[c->pair];
        dr_str_addf(sql, ", %s, CASE WHEN ", p->read);
        if (p->is_retyped || m->is_update) { /* the mask need not fit the new type */
            dr_str_addf(sql, "%s IS NOT NULL", p->to->quoted);
        } else {
            for (uint32_t i = 0; i <= c->more; i++) {
                dr_str_add(sql, i > 0 ? " OR " : "");
                sql_mask_add_unmasked(t->table, p->to, c->mask + i, sql);
            }
        }
        dr_str_add(sql, " THEN 1 ELSE 0 END");
    }
    for (uint32_t i = 0; is_for_undo && i < t->pair_count; i++) {
        if (sql_mask_is_other(m, i)) {
            dr_str_addf(sql, ", %s", t->pair[i].read);
        }
    }
    dr_str_addf(sql, " FROM %s WHERE ", t->from);
}

void sql_mask_read(struct masking *m, struct sql_list items, bool is_for_undo)
{
    struct sql_run *r = &m->run;
    struct reading x = {.masking = m, .is_for_undo = is_for_undo};
    const struct sql_list all = items;
    x.is_witness = is_for_undo ? find_witnesses(m) : nullptr;
    x.is_moved = is_for_undo ? find_moved(m) : nullptr;
    for (size_t i = 0; sql_rows_ok(r) && i < items.count; i++) {
        items.at[i]->found = 0;
        (void)find_key(&x, nullptr, items.at[i]);
    }
    while (sql_rows_ok(r) && items.count > 0) {
        const struct sql_list some = sql_rows_first_keys_or_run(items, false);
        add_select(m, is_for_undo);
        sql_rows_add_keys(r, some);
        dr_str_add(&r->x.text, is_for_undo && r->x.dialect != DR_SQL_SQLITE ? " FOR UPDATE" : "");
        dr_sql_send(&r->x, take_row, &x);
        items = (struct sql_list){items.at + some.count, items.count - some.count};
    }
    if (is_for_undo) {
        compare_inserted(&x, all);
    }
    sql_rows_index_fini(&x.index);
}

/* ---- writing ---- */

static const struct sql_pair exact = {}; /* compares bytes */

static const struct dr_value *wanted(struct sql_item *item, uint32_t column)
{
    return &sql_mask_row(item)->cell[column].wanted;
}

static void add_assignment(struct masking *m, struct sql_list items, uint32_t column)
{
    struct sql_run *r = &m->run;
    const struct sql_pair *p = &m->target.pair[m->column[column].pair];
    const struct dr_value *first = wanted(items.at[0], column);
    size_t equal = 1;
    while (equal < items.count &&
           sql_rows_is_equal(r, &exact, first, wanted(items.at[equal], column))) {
        equal++;
    }
    dr_str_addf(&r->x.text, "%s%s = ", column == 0 ? " SET " : ", ", p->to->quoted);
    if (equal == items.count) {
        sql_rows_add_in_zone(r, &m->target, p, first);
        return;
    }
    dr_str_add(&r->x.text, "CASE");
    for (size_t i = 0; i < items.count; i++) {
        dr_str_add(&r->x.text, " WHEN ");
        sql_rows_add_key_match(r, items.at[i]);
        dr_str_add(&r->x.text, " THEN ");
        sql_rows_add_in_zone(r, &m->target, p, wanted(items.at[i], column));
    }
    dr_str_addf(&r->x.text, r->x.is_pg ? " END::%s" : " END", p->to->cast_type);
}

/* A column with ON UPDATE CURRENT_TIMESTAMP keeps its value if it is assigned to. */
void sql_mask_add_stamps(struct masking *m)
{
    const struct sql_target *t = &m->target;
    for (const struct dr_sql_column *c = t->table->column;
         c < t->table->column + t->table->column_count; c++) {
        bool is_kept = c->is_stamped;
        for (uint32_t i = 0; is_kept && i < m->count; i++) {
            is_kept = t->pair[m->column[i].pair].to != c;
        }
        if (is_kept) {
            dr_str_addf(&m->run.x.text, ", %s = %s", c->quoted, c->quoted);
        }
    }
}

void sql_mask_add_update(struct masking *m, struct sql_list items)
{
    /* SQLite's ON CONFLICT REPLACE would delete another row. */
    dr_str_addf(&m->run.x.text, "UPDATE %s%s", m->run.x.dialect == DR_SQL_SQLITE ? "OR ABORT " : "",
                m->target.from);
    for (uint32_t i = 0; i < m->count; i++) {
        add_assignment(m, items, i);
    }
    sql_mask_add_stamps(m);
}

/* The first items that fit into one statement. */
static struct sql_list first_items(struct masking *m, struct sql_list items)
{
    const size_t most = m->run.x.dialect == DR_SQL_SQLITE ? 1 : sql_rows_first_keys(items).count;
    size_t count = 0;
    bool is_constant = true;
    for (size_t bytes = 0; count < most && bytes < UPDATE_BYTES_MAX; count++) {
        for (uint32_t i = 0; i < m->count; i++) {
            const struct dr_value *v = wanted(items.at[count], i);
            is_constant =
                is_constant && sql_rows_is_equal(&m->run, &exact, wanted(items.at[0], i), v);
            bytes += v->len;
        }
        if (!is_constant && count >= UPDATE_ROWS_MAX) {
            break;
        }
    }
    return (struct sql_list){items.at, count};
}

/* Those whose archived values an UPDATE has: the key, and in an undo the masked ones. */
static struct dr_sql_columns pairs_in_update(struct masking *m)
{
    const struct dr_sql_columns *key = &m->target.key;
    struct dr_sql_columns all = {
        .at = dr_arena_array(m->run.x.arena, key->count + m->count, sizeof *all.at)};
    for (; all.count < key->count + (m->is_undo ? m->count : 0); all.count++) {
        all.at[all.count] =
            all.count < key->count ? key->at[all.count] : m->column[all.count - key->count].pair;
    }
    return all;
}

/* PostgreSQL has no such clause. */
static void add_order(struct masking *m)
{
    const struct sql_target *t = &m->target;
    if (m->run.x.dialect != DR_SQL_MARIADB || !sql_mask_must_go_backwards(m)) {
        return;
    }
    for (uint32_t k = 0; k < t->key.count; k++) {
        dr_str_addf(&m->run.x.text, "%s%s DESC", k == 0 ? " ORDER BY " : ", ",
                    t->pair[t->key.at[k]].to->quoted);
    }
}

/* Whether a lookup of the first items is better than the CASE, or the constants, for `plain`. */
static bool prefers_lookup(const struct masking *m, struct sql_list lookup, struct sql_list plain)
{
    if (m->is_unread || (m->run.x.is_pg && lookup.count > 1 && sql_mask_must_go_backwards(m))) {
        return true;
    }
    return lookup.count > plain.count && plain.count <= UPDATE_ROWS_MAX;
}

/* Writes `wanted`, and returns the number of rows that it has changed. */
static uint64_t update(struct masking *m, struct sql_list items)
{
    struct sql_run *r = &m->run;
    const char *zone = dr_sql_table_zone(r->x.db, m->target.table, DR_SQL_ON_UPDATE);
    const struct dr_sql_columns pairs = zone != nullptr ? pairs_in_update(m) : m->target.key;
    const bool can_look_up = sql_mask_can_look_up(m);
    uint64_t affected = 0;
    if (can_look_up) {
        items = sql_mask_sort_to_look_up(m, items);
    }
    while (sql_rows_ok(r) && items.count > 0) {
        const struct sql_list plain = first_items(m, items);
        const struct sql_list lookup = can_look_up ? sql_mask_first_to_look_up(m, items) : plain;
        const bool is_lookup = can_look_up && prefers_lookup(m, lookup, plain);
        struct sql_list some = is_lookup ? lookup : plain;
        some.count = sql_rows_enter_zone(r, zone, some, &pairs);
        if (is_lookup) {
            sql_mask_add_lookup(m, some);
        } else {
            sql_mask_add_update(m, some);
            dr_str_add(&r->x.text, " WHERE ");
            sql_rows_add_keys(r, some);
        }
        add_order(m);
        dr_sql_send(&r->x, nullptr, nullptr);
        affected += r->x.count;
        sql_rows_use_zone(r, false);
        items = (struct sql_list){items.at + some.count, items.count - some.count};
    }
    return affected;
}

static bool is_certain_column(const struct masking *m, struct sql_list items, uint32_t column)
{
    const struct sql_pair *p = &m->target.pair[m->column[column].pair];
    bool is_sure = sql_rows_is_plain_pair(&m->run, p) && m->column[column].mask->path == nullptr;
    for (size_t n = 0; is_sure && n < items.count; n++) {
        is_sure = !sql_rows_may_replace(&m->run, p, wanted(items.at[n], column));
    }
    return is_sure;
}

/* MariaDB stores exactly only what came from the column, and a time only in UTC. */
static bool is_certain(struct masking *m, struct sql_list items)
{
    struct sql_run *r = &m->run;
    const struct sql_target *t = &m->target;
    const bool is_utc = dr_sql_table_zone(r->x.db, t->table, DR_SQL_ON_UPDATE) == nullptr;
    bool is_sure = !t->fires && (r->x.is_pg || (m->is_undo && is_utc));
    for (uint32_t i = 0; is_sure && i < m->count; i++) {
        is_sure = is_certain_column(m, items, i);
    }
    return is_sure && sql_rows_is_plain_table(r, t, DR_SQL_ON_UPDATE, items.count);
}

/* The first column that does not hold what was written, or NULL. */
static const struct sql_pair *find_altered(struct masking *m, struct sql_list items)
{
    for (size_t n = 0; n < items.count; n++) {
        const struct masked_row *row = sql_mask_row(items.at[n]);
        for (uint32_t i = 0; i < m->count; i++) {
            const struct sql_pair *p = &m->target.pair[m->column[i].pair];
            const struct masked_cell *c = &row->cell[i];
            const bool is_good =
                m->is_undo ? p->converts || sql_rows_is_equal(&m->run, p, &c->wanted, &c->now)
                           : c->has_no_value;
            if (row->item.found != 1 ||
                !(is_good || sql_mask_may_be_stamped(m, m->column[i].pair, false))) {
                return p;
            }
        }
    }
    return nullptr;
}

/* Those of the items that must be read back. Without triggers, a server stores one value alike in
 * all rows, so a row counts only if it gets a value that the row before it did not. */
static struct sql_list choose_witnesses(struct masking *m, struct sql_list items)
{
    const struct sql_target *t = &m->target;
    if (m->is_undo || t->fires || t->table->has_row_security || !t->table->is_transactional) {
        return items;
    }
    struct sql_list chosen = {sql_rows_alloc(&m->run, items.count, sizeof(struct sql_item *)), 0};
    for (size_t n = 0; sql_rows_ok(&m->run) && n < items.count; n++) {
        bool is_new = n == 0;
        for (uint32_t i = 0; !is_new && i < m->count; i++) {
            is_new = !sql_rows_is_equal(&m->run, &exact, wanted(items.at[n - 1], i),
                                        wanted(items.at[n], i));
        }
        if (is_new) {
            chosen.at[chosen.count++] = items.at[n];
        }
    }
    return chosen;
}

/* Writes the items under a savepoint, and makes them WRITTEN. Otherwise it takes them back and
 * returns false. A single item is then rejected, unless the rows are unread. */
static bool write_some(struct masking *m, struct sql_list items)
{
    struct sql_run *r = &m->run;
    const bool is_sure = is_certain(m, items);
    sql_rows_try(r);
    const struct sql_pair *altered = nullptr;
    const bool is_counted = update(m, items) == items.count;
    const bool is_as_assumed = is_counted || !m->is_unread;
    if (is_as_assumed && !(is_counted && is_sure)) {
        const struct sql_list read = is_counted ? choose_witnesses(m, items) : items;
        sql_mask_read(m, read, false);
        altered = sql_rows_ok(r) ? find_altered(m, read) : nullptr;
    }
    const struct dr_sqldb_refusal refusal = r->x.refusal;
    const bool is_wanted = is_as_assumed && altered == nullptr;
    const bool is_written = sql_rows_end_try(r, is_wanted) && is_wanted;
    r->x.refusal = refusal;
    for (size_t i = 0; is_written && i < items.count; i++) {
        items.at[i]->state = SQL_WRITTEN;
    }
    if (is_written || items.count > 1 || m->is_unread || !sql_rows_ok(r)) {
        return is_written;
    }
    if (altered == nullptr) {
        sql_rows_reject_refused(r, items.at[0]);
    } else if (m->is_undo) {
        sql_rows_reject_altered(r, items.at[0], altered);
    } else {
        sql_rows_reject(items.at[0], DR_REJECT_ALTERED,
                        dr_sql_format(&r->x,
                                      "a trigger or the type of column %s changes the mask, or its "
                                      "path meets a JSON array",
                                      altered->to->name));
    }
    return false;
}

static bool is_masked_reference(const struct masking *m, const struct dr_sql_foreign_key *key)
{
    const struct sql_target *t = &m->target;
    bool is_masked = false;
    for (uint32_t i = 0; i < m->count; i++) {
        for (uint32_t k = 0; k < key->columns.count; k++) {
            is_masked |= t->pair[m->column[i].pair].to == &t->table->column[key->columns.at[k]];
        }
    }
    return is_masked;
}

/* Rejects the rows whose old reference has no parent any more. Also those that were masked and then
 * deleted, since another row may have their key. Returns the others. */
static struct sql_list refuse_lost(struct masking *m, struct sql_list items)
{
    const struct dr_sql_table *table = m->target.table;
    struct sql_list left = {sql_rows_alloc(&m->run, items.count, sizeof(struct sql_item *)), 0};
    for (uint32_t i = 0; i < table->foreign_key_count; i++) {
        if (is_masked_reference(m, &table->foreign_key[i])) {
            sql_rows_reject_orphans(&m->run, &m->target, &table->foreign_key[i], items);
        }
    }
    for (size_t n = 0; sql_rows_ok(&m->run) && n < items.count; n++) {
        struct sql_item *item = items.at[n];
        if (dr_sql_is_lost(m->run.load->restore, m->target.part->shape, item->row->value)) {
            sql_rows_reject(item, DR_REJECT_GONE, "it was deleted too, and has not come back");
        } else if (item->state != SQL_REJECTED) {
            left.at[left.count++] = item;
        }
    }
    return left;
}

static void prepare_write(struct masking *m)
{
    if (m->is_undo) {
        sql_rows_watch_held(&m->run, m->target.table);
    }
    if (m->target.table->has_deferrable) {
        dr_sql_command(&m->run.x, "SET CONSTRAINTS ALL IMMEDIATE");
    }
}

bool sql_mask_write_unread(struct masking *m, struct sql_list items)
{
    items = sql_mask_sort_to_look_up(m, items);
    if (!sql_mask_can_look_up_all(m, items)) {
        return false;
    }
    prepare_write(m);
    m->is_unread = true;
    const bool is_written = write_some(m, items);
    m->is_unread = false;
    return is_written;
}

void sql_mask_write(struct masking *m, struct sql_list items)
{
    if (m->is_undo) {
        items = refuse_lost(m, items);
        if (items.count == 0) {
            return;
        }
    }
    prepare_write(m);
    if (m->target.key.count == 0) {
        sql_mask_write_keyless(m, items);
        return;
    }
    for (size_t size = items.count; sql_rows_ok(&m->run) && items.count > 0;) {
        const struct sql_list some = {items.at, size < items.count ? size : items.count};
        const bool is_written = write_some(m, some);
        if (!is_written && some.count == 1 && !m->is_undo) {
            return;
        }
        size = is_written ? 2 * some.count : (some.count + 1) / 2;
        if (is_written || some.count == 1) {
            items = (struct sql_list){items.at + some.count, items.count - some.count};
        }
    }
}
