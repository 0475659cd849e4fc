/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes and changes rows inside the batch's transaction, and puts them into its frame. */
#include "jobs/sql_family/run_private.h"

#include <inttypes.h>

#include "base/array.h"
#include "base/fault.h"
#include "base/json_build.h"

#define HASH_SUM_MODULUS (UINT64_C(1) << 62)

struct recording {
    struct fam_run *run;
    const struct fam_table *table;
    const struct fam_layout *layout;
    bool is_stored; /* the rows become items of the frame */
};

static void record(void *arg, const struct dr_value *value, uint32_t count)
{
    const struct recording *what = arg;
    struct fam_run *r = what->run;
    struct fam_frame *f = &r->frame;
    if (count != what->layout->columns.count) {
        fam_fail(&r->db, DR_STALE, "the columns of %s have changed", what->table->shown);
        return;
    }
    if (f->bytes > r->bytes_max && r->rows_max > 1) {
        r->stop = FAM_HEAVY; /* the transaction will be rolled back */
        return;
    }
    fam_witness_offer(r, what->table, what->layout, value);
    if (!what->is_stored) {
        return;
    }
    dr_str_clear(&r->encoded);
    dr_values_encode(value, count, &r->encoded);
    const void *copy =
        r->encoded.is_short ? NULL : dr_arena_memdup(r->db.arena, r->encoded.data, r->encoded.len);
    if (fam_have(&r->db, copy != NULL &&
                             DR_ARRAY_GROW_IN(r->db.arena, f->item, f->item_count, f->item_room))) {
        f->item[f->item_count++] = (struct dr_archive_item){
            .key = "", .value = copy, .value_len = (uint32_t)r->encoded.len};
        f->bytes += r->encoded.len;
    }
}

/* For a table with locked rows: a foreign key that is added later has to wait for those locks. */
static void check_definition(struct fam_db *db, const struct fam_table *t)
{
    bool has_changed = fam_table_stamp(db, t->schema, t->name) != t->stamp;
    if (!has_changed && t->is_purged && fam_ok(db)) {
        db->rc = dr_sql_table_has_new_child(db->server, t->described, &has_changed, &db->err);
    }
    if (has_changed) {
        fam_fail(db, DR_STALE, "the definition of %s has changed; it is read again", t->shown);
    }
}

/* Describes the last `count` rows of the frame. `is_joined`: they were deleted together with the
 * section before. The rows are locked by now, so the table's definition cannot change any more. */
static void add_section(const struct recording *what, uint64_t count, bool is_joined, json_t *reset)
{
    struct fam_run *r = what->run;
    const struct fam_table *t = what->table;
    if (count == 0) {
        return;
    }
    check_definition(&r->db, t);
    size_t entry = 0;
    while (entry < json_array_size(r->frame.tables) &&
           json_array_get(r->frame.tables, entry) != what->layout->entry) {
        entry++;
    }
    if (entry == json_array_size(r->frame.tables)) {
        dr_json_push(&r->frame.tables, json_incref(what->layout->entry));
    }
    dr_json_push(&r->frame.sections,
                 json_pack("{s:I, s:s, s:I, s:b, s:b, s:O*}", "entry", (json_int_t)entry, "shown",
                           t->shown, "rows", (json_int_t)count, "stored", what->is_stored, "joined",
                           is_joined, "reset", reset));
}

/* Without an archive, only the handles that the search for orphans needs are stored. */
static struct recording recording_of(struct fam_run *r, struct fam_table *t)
{
    bool is_whole = r->with_archive || !fam_has_own_key(t);
    return (struct recording){r, t, fam_layout_of(r->model, t, NULL, is_whole),
                              r->with_archive || fam_may_get_orphans(r, t)};
}

static uint64_t record_where(struct recording *what, const char *condition)
{
    struct fam_db *db = &what->run->db;
    return fam_query(db, record, what, "SELECT %s FROM %s WHERE %s%s", what->layout->reads,
                     what->table->quoted, condition, db->sql->lock);
}

/* Switches MariaDB's foreign keys off for a DELETE, so that nothing can cascade past the archive.
 * Returns whether it did. A hidden key must still be able to forbid the DELETE, so if there may be
 * one, the statement is first tried with the keys on and taken back. */
static bool prevent_cascades(struct fam_run *r, const struct fam_table *t, const char *condition)
{
    struct fam_db *db = &r->db;
    if (dr_sql_table_fires(t->described, DR_SQL_ON_DELETE) ||
        (r->model->may_miss_links ? !r->with_archive : t->links == NULL)) {
        return false;
    }
    if (r->model->may_miss_links) {
        fam_exec(db, "SAVEPOINT trial");
        fam_exec(db, "DELETE FROM %s WHERE %s", t->quoted, condition);
        fam_exec(db, "ROLLBACK TO SAVEPOINT trial");
    }
    fam_set(db, db->sql->checks_off);
    return true;
}

/* PostgreSQL looks for the children of each deleted parent once more, which takes as long as
 * CASCADE. That can be left out unless a trigger may have written a child, or the foreign key may
 * find one where a comparison with a literal does not. */
static bool can_skip_checks(const struct fam_model *m, const struct fam_table *t)
{
    bool can_skip = m->db->may_skip_checks && t->described->child_count > 0;
    for (size_t i = 0; can_skip && i < m->table_count; i++) {
        can_skip = m->table[i]->described->trigger_count == 0;
    }
    for (const struct fam_link *l = t->links; can_skip && l != NULL; l = l->next) {
        for (size_t i = 0; can_skip && l->is_declared && i < l->to.count; i++) {
            can_skip = l->to.at[i]->is_number || l->to.at[i]->described->logical == DR_LOGICAL_UUID;
        }
    }
    return can_skip;
}

static void delete_recorded(struct fam_db *db, const struct fam_table *t, const char *condition,
                            uint64_t count)
{
    if (count > 0 && fam_exec(db, "DELETE FROM %s WHERE %s", t->quoted, condition) != count) {
        bool is_by_trigger =
            db->sql->engine != DR_SQL_MARIADB && dr_sql_table_fires(t->described, DR_SQL_ON_DELETE);
        fam_fail(db, is_by_trigger ? DR_REFUSED : DR_BUSY,
                 is_by_trigger ? "a trigger of %s changes which rows a DELETE removes"
                               : "rows of %s changed while they were being archived",
                 t->shown);
    }
}

uint64_t fam_delete_where(struct fam_run *r, struct fam_table *t, const char *condition)
{
    struct fam_db *db = &r->db;
    struct recording what = recording_of(r, t);
    uint64_t count = 0;
    bool is_unchecked = prevent_cascades(r, t, condition);
    bool is_muted = can_skip_checks(r->model, t);
    fam_set(db, is_muted ? "SET LOCAL session_replication_role = replica" : NULL);
    if (db->has_returning) {
        count = fam_query(db, record, &what, "DELETE FROM %s WHERE %s RETURNING %s", t->quoted,
                          condition, what.layout->reads);
    } else {
        count = record_where(&what, condition);
        delete_recorded(db, t, condition, count);
    }
    fam_set(db, is_muted ? "SET LOCAL session_replication_role = DEFAULT" : NULL);
    fam_set(db, is_unchecked ? db->sql->checks_on : NULL);
    add_section(&what, count, false, NULL);
    return count;
}

bool fam_delete_if_few(struct fam_run *r, struct fam_table *t, const char *condition,
                       uint64_t rows_max)
{
    struct recording what = recording_of(r, t);
    uint64_t count =
        record_where(&what, fam_text(&r->db, "%s LIMIT %" PRIu64, condition, rows_max + 1));
    if (count > rows_max) {
        return false;
    }
    delete_recorded(&r->db, t, condition, count);
    add_section(&what, count, false, NULL);
    return true;
}

/* MySQL: a hash of 60 bits over the bytes of a row. */
static const char *row_hash(struct fam_db *db, const struct fam_layout *layout)
{
    struct dr_str text = {0};
    for (size_t k = 0; k < layout->columns.count; k++) {
        const struct dr_sql_column *c = layout->columns.at[k]->described;
        dr_str_addf(&text, ", IFNULL(SHA2(CAST(%s%s AS BINARY), 224), '')", c->read,
                    c->logical == DR_LOGICAL_FLOAT ? " * 1e0" : ""); /* all digits */
    }
    return fam_text(db, "CAST(CONV(LEFT(SHA2(CONCAT_WS(','%s), 224), 15), 16, 10) AS UNSIGNED)",
                    fam_take(db, &text));
}

/* Nothing promises that a DELETE with LIMIT takes the rows that a SELECT with LIMIT has read. So it
 * adds up their hashes, and if the sums differ, it is taken back and the rows go one by one. */
static void delete_some_by_hash(struct fam_run *r, struct fam_table *t, const char *condition,
                                uint64_t rows_max)
{
    struct fam_db *db = &r->db;
    struct recording what = recording_of(r, t);
    struct fam_rows rows = {0};
    const char *hash = row_hash(db, what.layout);
    uint64_t sum = 0;
    fam_rows_read(db, &rows,
                  fam_text(db, "SELECT %s, %s FROM %s WHERE %s LIMIT %" PRIu64 " FOR UPDATE", hash,
                           what.layout->reads, t->quoted, condition, rows_max));
    for (size_t i = 0; i < rows.count; i++) {
        sum = (sum + (uint64_t)rows.at[i]->i) % HASH_SUM_MODULUS;
        record(&what, rows.at[i] + 1, (uint32_t)what.layout->columns.count);
    }
    fam_exec(db, "SAVEPOINT some_rows");
    fam_exec(db, "SET @drover_sum = CAST(0 AS UNSIGNED)");
    fam_exec(db,
             "DELETE FROM %s WHERE (%s) AND IF(%s, (@drover_sum := (@drover_sum + %s) %% %" PRIu64
             ") >= 0, 0) LIMIT %zu",
             t->quoted, condition, condition, hash, HASH_SUM_MODULUS, rows.count);
    if (fam_number(db, "SELECT @drover_sum") != sum ||
        dr_fault_pass("family.other_rows", &(struct dr_err){0}) != DR_OK) {
        fam_exec(db, "ROLLBACK TO SAVEPOINT some_rows");
        for (size_t i = 0; i < rows.count; i++) {
            delete_recorded(
                db, t,
                fam_text(db, "(%s) AND %s = %" PRId64 " LIMIT 1", condition, hash, rows.at[i]->i),
                1);
        }
    }
    add_section(&what, rows.count, false, NULL);
}

void fam_delete_some(struct fam_run *r, struct fam_table *t, const char *condition,
                     uint64_t rows_max)
{
    if (!r->db.has_returning) {
        delete_some_by_hash(r, t, condition, rows_max);
        return;
    }
    fam_delete_where(
        r, t,
        fam_text(&r->db,
                 "(tableoid, ctid) IN (SELECT tableoid, ctid FROM %s WHERE %s LIMIT %" PRIu64 ")",
                 t->quoted, condition, rows_max));
}

/* PostgreSQL checks foreign keys at the end of a statement, so it gets one statement. MariaDB
 * checks row by row, so its checks are switched off: all that refers to these rows is among them.
 */
void fam_delete_together(struct fam_run *r, const struct fam_rows *groups)
{
    struct fam_db *db = &r->db;
    struct dr_str deletes = {0};
    struct dr_str sum = {0};
    uint64_t recorded = 0;
    uint64_t deleted = 0;
    fam_set(db, db->sql->checks_off);
    for (const struct fam_rows *g = groups; g != NULL; g = g->next) {
        struct fam_table *t = g->table;
        const char *condition = fam_by_key(db, g);
        struct recording what = recording_of(r, t);
        uint64_t count = record_where(&what, condition);
        add_section(&what, count, recorded > 0, NULL);
        recorded += count;
        if (db->sql->engine == DR_SQL_POSTGRES) {
            dr_str_addf(&deletes, "%s d%zu AS (DELETE FROM %s WHERE %s RETURNING 1)",
                        g == groups ? "WITH" : ",", t->number, t->quoted, condition);
            dr_str_addf(&sum, " + (SELECT count(*) FROM d%zu)", t->number);
        } else {
            deleted += fam_exec(db, "DELETE FROM %s WHERE %s", t->quoted, condition);
        }
    }
    if (db->sql->engine == DR_SQL_POSTGRES) {
        deleted = fam_number(db, "%s SELECT 0%s", fam_take(db, &deletes), fam_take(db, &sum));
    }
    fam_set(db, db->sql->checks_on);
    if (deleted != recorded || deleted == 0) {
        fam_fail(db, DR_CONFLICT,
                 "locked rows were not deleted; check for triggers that prevent it");
    }
}

/* The default must name a parent that stays. SQLite would not check that. */
static void check_default(struct fam_db *db, const struct fam_link *l, const char *changed,
                          const char *condition)
{
    if (fam_number(db,
                   "SELECT count(*) FROM %s WHERE %s AND (%s OR (%s) NOT IN (SELECT %s FROM %s))",
                   l->child->quoted, changed, condition, l->from.text, l->to.text,
                   l->parent->quoted) > 0) {
        fam_fail(db, DR_CONFLICT,
                 "the default of %s (%s) refers to a row of %s that is missing or is to be deleted",
                 l->child->shown, l->reset.text, l->parent->shown);
    }
}

static void update(struct recording *what, const struct fam_link *l, const char *condition,
                   uint64_t count)
{
    struct fam_db *db = &what->run->db;
    struct dr_str set = {0};
    json_t *reset = json_object();
    for (size_t i = 0; i < l->reset.count; i++) {
        const struct fam_column *c = l->reset.at[i];
        const char *value = l->action == FAM_SET_NULL || c->described->default_sql == NULL
                                ? "NULL"
                                : c->described->default_sql;
        dr_str_addf(&set, "%s%s = (%s)", i > 0 ? ", " : "", c->quoted, value);
        dr_json_put(&reset, c->name, json_string(value));
    }
    fam_add_unstamped(l->child, &set);
    fam_have(db, reset != NULL);
    if (fam_exec(db, "UPDATE %s SET %s WHERE %s", l->child->quoted, fam_take(db, &set),
                 condition) != count) {
        fam_fail(db, DR_CONFLICT,
                 "locked rows of %s were not updated; check for triggers that prevent it, and for "
                 "NULL in its key",
                 l->child->shown);
    }
    add_section(what, count, false, reset);
    json_decref(reset);
}

bool fam_reset(struct fam_run *r, const struct fam_link *l, const char *condition,
               uint64_t rows_max)
{
    struct fam_db *db = &r->db;
    struct fam_table *t = l->child;
    struct recording what = {r, t, fam_layout_of(r->model, t, l, !fam_has_own_key(t)),
                             r->with_archive};
    struct fam_rows rows = {.table = t};
    for (size_t i = 0; i < t->key.count; i++) { /* the key comes first, as in a handle */
        t->key.at[i]->slot = i;
    }
    fam_rows_read(db, &rows,
                  fam_text(db, "SELECT %s, %s FROM %s WHERE %s LIMIT %" PRIu64 "%s", t->key.text,
                           what.layout->reads, t->quoted, condition, rows_max + 1, db->sql->lock));
    bool is_all = rows.count <= rows_max;
    rows = fam_rows_slice(&rows, 0, rows_max);
    if (rows.count == 0 || !fam_ok(db)) {
        return is_all;
    }
    for (size_t i = 0; i < rows.count; i++) {
        record(&what, rows.at[i] + t->key.count, (uint32_t)what.layout->columns.count);
    }
    const char *changed = fam_by_key(db, &rows);
    update(&what, l, changed, rows.count);
    if (l->action == FAM_SET_DEFAULT) {
        check_default(db, l, changed, condition);
    }
    return is_all;
}
