/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes and changes rows inside the batch's transaction, and puts them into its frame. */
#include "jobs/sql/family/run_private.h"

#include <assert.h>
#include <inttypes.h>

#include "base/array.h"
#include "base/fault.h"
#include "base/json_build.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/rows/orphans.h"

constexpr uint64_t HASH_SUM_MODULUS = UINT64_C(1) << 62;

struct recording {
    struct family_run *run;
    const struct family_table *table;
    const struct family_layout *layout;
    bool is_stored; /* the rows become items of the frame */
};

static enum dr_code record(void *arg, const struct dr_value *value, uint32_t count,
                           struct dr_err *err)
{
    const struct recording *what = arg;
    struct family_run *r = what->run;
    struct family_frame *f = &r->frame;
    if (count != what->layout->columns.count) {
        dr_sql_fail(&r->db.x, DR_STALE, "the columns of %s have changed", what->table->shown);
        return DR_OK;
    }
    if (f->bytes > r->bytes_max && r->rows_max > 1) {
        r->stop = FAMILY_HEAVY; /* the transaction will be rolled back */
        return DR_OK;
    }
    family_witness_offer(r, what->table, what->layout, value);
    if (!what->is_stored) {
        return DR_OK;
    }
    if (what->layout->reset == nullptr) {
        family_originals_note(r, what->table, value);
    }
    dr_str_clear(&r->encoded);
    dr_values_encode(value, count, &r->encoded);
    const void *copy = dr_arena_memdup(r->db.x.arena, r->encoded.data, r->encoded.len);
    DR_ARRAY_GROW_IN(r->db.x.arena, f->item, f->item_count, f->item_room);
    f->item[f->item_count++] =
        (struct dr_archive_item){.key = "", .value = copy, .value_len = (uint32_t)r->encoded.len};
    f->bytes += r->encoded.len;
    return DR_OK;
}

/* The changed tables are locked until the commit, so their definitions cannot change any more, and
 * a foreign key that is added later has to wait. All stamps come first: reading the children makes
 * the catalog expect those too. */
void family_check_definitions(struct family_run *r)
{
    struct family_db *db = &r->db;
    const struct family_model *m = r->model;
    dr_sqldb_catalog_begin();
    for (size_t i = 0; family_ok(db) && i < m->table_count; i++) {
        if (m->table[i]->needs_check) {
            dr_sqldb_catalog_expect(db->server, m->table[i]->schema, m->table[i]->name);
        }
    }
    for (size_t n = 0; family_ok(db) && n < 2 * m->table_count; n++) {
        struct family_table *t = m->table[n % m->table_count];
        const bool is_stamp_round = n < m->table_count;
        bool has_changed = false;
        if (t->needs_check && is_stamp_round) {
            has_changed = family_table_stamp(db, t->schema, t->name) != t->stamp;
        } else if (t->needs_check && t->is_purged) {
            db->x.rc = dr_sql_table_has_new_child(db->server, t->described, &has_changed, &db->err);
        }
        if (has_changed) {
            dr_sql_fail(&db->x, DR_STALE, "the definition of %s has changed; it is read again",
                        t->shown);
        }
        t->needs_check = t->needs_check && is_stamp_round;
    }
    dr_sqldb_catalog_end();
}

/* Describes the last `count` rows of the frame. `is_joined`: they were deleted together with the
 * section before. */
static void add_section(const struct recording *what, uint64_t count, bool is_joined, json_t *reset)
{
    struct family_run *r = what->run;
    const struct family_table *t = what->table;
    if (count == 0) {
        return;
    }
    r->model->table[t->number]->needs_check = true;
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

/* Before a transaction first changes a table. Any other new definition can wait for the check at
 * the end, because the transaction is then rolled back. */
static void lock_engine(struct family_run *r, struct family_table *t)
{
    assert(dr_sql_is_guarded());
    if (r->db.x.dialect == DR_SQL_MARIADB && t->engine_checked_in != r->frames_begun) {
        t->engine_checked_in = r->frames_begun;
        dr_sql_lock_engine(&r->db.x, t->schema, t->name, t->quoted);
    }
}

/* Without an archive, only the handles that the search for orphans needs are stored. */
static struct recording recording_of(struct family_run *r, struct family_table *t)
{
    lock_engine(r, t);
    bool is_whole = r->with_archive || !family_has_own_key(t);
    return (struct recording){r, t, family_layout_of(r->model, t, nullptr, is_whole),
                              r->with_archive || family_may_get_orphans(r, t)};
}

/* Call it before the rows are deleted, since a trigger may then delete their parents. */
static void note_orphans(struct family_run *r, const struct family_table *t, const char *condition)
{
    struct family_db *db = &r->db;
    if (db->x.dialect != DR_SQL_SQLITE || !r->with_archive || !family_is_connected(db)) {
        return;
    }
    if (r->frame.orphans == nullptr) {
        r->frame.orphans = json_object();
    }
    db->x.rc = dr_sql_find_orphans(db->server, t->described, condition, r->frame.orphans, &db->err);
}

static uint64_t record_where(struct recording *what, const char *condition)
{
    struct family_db *db = &what->run->db;
    dr_sql_each(&db->x, record, what, "SELECT %s FROM %s WHERE %s%s", what->layout->reads,
                what->table->quoted, condition, db->x.syntax->delete_lock);
    return db->x.count;
}

/* Whether MariaDB's foreign keys must be off for a DELETE, so that nothing can cascade past the
 * archive. A hidden key must still be able to forbid the DELETE, so if there may be one, the
 * statement is first tried with the keys on and taken back. */
static bool must_prevent_cascades(struct family_run *r, const struct family_table *t,
                                  const char *condition)
{
    struct family_db *db = &r->db;
    if (dr_sql_table_fires(t->described, DR_SQL_ON_DELETE) ||
        (r->model->may_miss_links ? !r->with_archive : t->links == nullptr)) {
        return false;
    }
    if (r->model->may_miss_links) {
        dr_sql_exec(&db->x, "SAVEPOINT trial");
        dr_sql_exec(&db->x, "DELETE FROM %s WHERE %s", t->quoted, condition);
        dr_sql_exec(&db->x, "ROLLBACK TO SAVEPOINT trial");
    }
    return true;
}

/* Around a DELETE from the table or its cycle. */
static void switch_checks(struct family_run *r, const struct family_table *t, bool is_on)
{
    if (family_checks_of(r->model, t) == FAMILY_CHECKS_SKIPPED) {
        dr_sql_exec(&r->db.x, "SET LOCAL session_replication_role = %s",
                    is_on ? "DEFAULT" : "replica");
    }
}

static uint64_t send_delete(struct family_db *db, const char *verb, const struct family_table *t,
                            const char *condition)
{
    return family_change(db, t->described, DR_SQL_ON_DELETE,
                         dr_sql_format(&db->x, "%s FROM %s", verb, t->quoted), condition);
}

static void delete_recorded(struct family_db *db, const char *verb, const struct family_table *t,
                            const char *condition, uint64_t count)
{
    const uint64_t deleted = count > 0 ? send_delete(db, verb, t, condition) : 0;
    if (deleted != count) { /* more: the application has added one */
        bool is_by_trigger = deleted < count && db->x.dialect != DR_SQL_MARIADB &&
                             dr_sql_table_fires(t->described, DR_SQL_ON_DELETE);
        db->has_missed_rows |= is_by_trigger && family_ok(db);
        dr_sql_fail(&db->x, is_by_trigger ? DR_REFUSED : DR_BUSY,
                    is_by_trigger ? "a trigger of %s changes which rows a DELETE removes"
                                  : "rows of %s changed while they were being archived",
                    t->shown);
    }
}

uint64_t family_delete_where(struct family_run *r, struct family_table *t, const char *condition)
{
    struct family_db *db = &r->db;
    struct recording what = recording_of(r, t);
    uint64_t count = 0;
    note_orphans(r, t, condition);
    const bool is_unchecked = must_prevent_cascades(r, t, condition);
    const bool needs_setting = is_unchecked && db->unchecked_delete == nullptr;
    const char *verb = is_unchecked && !needs_setting ? db->unchecked_delete : "DELETE";
    family_set(db, needs_setting ? db->x.syntax->checks_off : nullptr);
    /* Rows are archived in UTC. The condition is then asked twice, so it must have no LIMIT. */
    const bool is_zoned =
        dr_sql_table_zone_for(db->server, t->described, DR_SQL_ON_DELETE, condition) != nullptr &&
        t->key.count > 0;
    switch_checks(r, t, false);
    if (db->has_returning && !is_zoned) {
        dr_sql_each(&db->x, record, &what, "%s FROM %s WHERE %s RETURNING %s", verb, t->quoted,
                    condition, what.layout->reads);
        count = db->x.count;
    } else {
        count = record_where(&what, condition);
        delete_recorded(db, verb, t, condition, count);
    }
    switch_checks(r, t, true);
    family_set(db, needs_setting ? db->x.syntax->checks_on : nullptr);
    add_section(&what, count, false, nullptr);
    return count;
}

bool family_delete_if_few(struct family_run *r, struct family_table *t, const char *condition,
                          uint64_t rows_max)
{
    struct recording what = recording_of(r, t);
    uint64_t count =
        record_where(&what, dr_sql_format(&r->db.x, "%s LIMIT %" PRIu64, condition, rows_max + 1));
    if (count > rows_max) {
        return false;
    }
    note_orphans(r, t, condition);
    delete_recorded(&r->db, "DELETE", t, condition, count);
    add_section(&what, count, false, nullptr);
    return true;
}

/* MySQL: a hash of 60 bits over the bytes of a row. */
static const char *row_hash(struct family_db *db, const struct family_layout *layout)
{
    struct dr_str text = {};
    for (size_t k = 0; k < layout->columns.count; k++) {
        const struct dr_sql_column *c = layout->columns.at[k]->described;
        dr_str_addf(&text, ", IFNULL(SHA2(CAST(%s%s AS BINARY), 224), '')", c->read,
                    c->logical == DR_LOGICAL_FLOAT ? " * 1e0" : ""); /* all digits */
    }
    return dr_sql_format(&db->x,
                         "CAST(CONV(LEFT(SHA2(CONCAT_WS(','%s), 224), 15), 16, 10) AS UNSIGNED)",
                         dr_sql_keep(&db->x, &text));
}

/* Nothing promises that a DELETE with LIMIT takes the rows that a SELECT with LIMIT has read. So it
 * adds up their hashes, and if the sums differ, it is taken back and the rows go one by one. */
static void delete_some_by_hash(struct family_run *r, struct family_table *t, const char *condition,
                                uint64_t rows_max)
{
    struct family_db *db = &r->db;
    struct recording what = recording_of(r, t);
    struct family_rows rows = {};
    const char *hash = row_hash(db, what.layout);
    uint64_t sum = 0;
    family_rows_read(db, &rows,
                     dr_sql_format(&db->x,
                                   "SELECT %s, %s FROM %s WHERE %s LIMIT %" PRIu64 " FOR UPDATE",
                                   hash, what.layout->reads, t->quoted, condition, rows_max));
    for (size_t i = 0; i < rows.count; i++) {
        sum = (sum + (uint64_t)rows.at[i]->i) % HASH_SUM_MODULUS;
        (void)record(&what, rows.at[i] + 1, (uint32_t)what.layout->columns.count, nullptr);
    }
    dr_sql_exec(&db->x, "SAVEPOINT some_rows");
    dr_sql_exec(&db->x, "SET @drover_sum = CAST(0 AS UNSIGNED)");
    dr_sql_exec(
        &db->x,
        "DELETE FROM %s WHERE (%s) AND IF(%s, (@drover_sum := (@drover_sum + %s) %% %" PRIu64
        ") >= 0, 0) LIMIT %zu",
        t->quoted, condition, condition, hash, HASH_SUM_MODULUS, rows.count);
    if (dr_sql_count(&db->x, "SELECT @drover_sum") != sum ||
        dr_fault_pass("family.other_rows", &(struct dr_err){}) != DR_OK) {
        dr_sql_exec(&db->x, "ROLLBACK TO SAVEPOINT some_rows");
        for (size_t i = 0; i < rows.count; i++) {
            delete_recorded(db, "DELETE", t,
                            dr_sql_format(&db->x, "(%s) AND %s = %" PRId64 " LIMIT 1", condition,
                                          hash, rows.at[i]->i),
                            1);
        }
    }
    add_section(&what, rows.count, false, nullptr);
}

void family_delete_some(struct family_run *r, struct family_table *t, const char *condition,
                        uint64_t rows_max)
{
    if (!r->db.has_returning) {
        delete_some_by_hash(r, t, condition, rows_max);
        return;
    }
    family_delete_where(
        r, t,
        dr_sql_format(&r->db.x,
                      "(tableoid, ctid) IN (SELECT tableoid, ctid FROM %s WHERE %s LIMIT %" PRIu64
                      ")",
                      t->quoted, condition, rows_max));
}

/* Deletes those rows of the groups that no row refers to. Returns how many have gone. */
static uint64_t delete_unreferenced(struct family_db *db, const struct family_rows *groups)
{
    uint64_t deleted = 0;
    for (const struct family_rows *g = groups; g != nullptr; g = g->next) {
        dr_sql_exec(&db->x, "DELETE IGNORE FROM %s WHERE %s ORDER BY %s DESC", g->table->quoted,
                    family_by_key(db, g), g->table->key.text);
        deleted += db->x.count;
    }
    return family_ok(db) ? deleted : 0;
}

static const struct family_table *find_remaining(struct family_db *db,
                                                 const struct family_rows *groups)
{
    for (const struct family_rows *g = groups; g != nullptr; g = g->next) {
        if (dr_sql_count(&db->x, "SELECT 1 FROM %s WHERE %s LIMIT 1", g->table->quoted,
                         family_by_key(db, g)) > 0) {
            return g->table;
        }
    }
    return nullptr;
}

static void open_rings(struct family_db *db, const struct family_rows *groups)
{
    for (const struct family_rows *g = groups; g != nullptr; g = g->next) {
        for (const struct family_link *l = g->table->links_up; l != nullptr; l = l->next_up) {
            const struct family_column *c = l->from.at[l->from.count - 1];
            if (l->is_declared && l->parent->component == g->table->component &&
                c->described->is_nullable) {
                dr_sql_exec(&db->x, "UPDATE IGNORE %s SET %s = NULL WHERE %s", g->table->quoted,
                            c->quoted, family_by_key(db, g));
            }
        }
    }
}

/* The trial of must_prevent_cascades, for rows that may refer to each other. */
static void try_with_keys_on(struct family_db *db, const struct family_rows *groups)
{
    dr_sql_exec(&db->x, "SAVEPOINT trial");
    (void)delete_unreferenced(db, groups);
    const struct family_table *remaining = find_remaining(db, groups);
    if (remaining != nullptr) {
        open_rings(db, groups);
        while (delete_unreferenced(db, groups) > 0) {
        }
        remaining = find_remaining(db, groups);
    }
    dr_sql_exec(&db->x, "ROLLBACK TO SAVEPOINT trial");
    if (remaining != nullptr) {
        dr_sql_fail(&db->x, DR_REFUSED,
                    "a table that this login cannot see may refer to rows of %s; run GRANT PROCESS "
                    "ON *.* for the login, so that drover can see all foreign keys",
                    remaining->shown);
    }
}

/* PostgreSQL checks foreign keys at the end of a statement, so it gets one statement. MariaDB
 * checks row by row, so its checks are switched off: all that refers to these rows is among them.
 */
void family_delete_together(struct family_run *r, const struct family_rows *groups)
{
    struct family_db *db = &r->db;
    struct dr_str deletes = {};
    struct dr_str sum = {};
    uint64_t recorded = 0;
    uint64_t deleted = 0;
    const char *zone = nullptr;
    if (r->model->may_miss_links) {
        try_with_keys_on(db, groups);
    }
    family_set(db, db->x.syntax->checks_off);
    for (const struct family_rows *g = groups; g != nullptr; g = g->next) {
        struct family_table *t = g->table;
        const char *condition = family_by_key(db, g);
        struct recording what = recording_of(r, t);
        uint64_t count = record_where(&what, condition);
        if (count < g->count && r->with_archive) {
            db->has_missed_rows |= family_ok(db);
            dr_sql_fail(&db->x, DR_CONFLICT,
                        "locked rows of %s went before they were archived; check for a child's "
                        "trigger that deletes them, and for NULL in its key",
                        t->shown);
        }
        note_orphans(r, t, condition);
        add_section(&what, count, recorded > 0, nullptr);
        recorded += count;
        if (db->x.is_pg) {
            zone = zone != nullptr ? zone
                                   : dr_sql_table_zone(db->server, t->described, DR_SQL_ON_DELETE);
            dr_str_addf(&deletes, "%s d%zu AS (DELETE FROM %s WHERE %s RETURNING 1)",
                        g == groups ? "WITH" : ",", t->number, t->quoted, condition);
            dr_str_addf(&sum, " + (SELECT count(*) FROM d%zu)", t->number);
        } else {
            deleted += send_delete(db, "DELETE", t, condition);
        }
    }
    if (db->x.is_pg && groups != nullptr) {
        dr_sql_enter_zone(&db->x, zone);
        switch_checks(r, groups->table, false);
        deleted = dr_sql_count(&db->x, "%s SELECT 0%s", dr_sql_keep(&db->x, &deletes),
                               dr_sql_keep(&db->x, &sum));
        switch_checks(r, groups->table, true);
        dr_sql_leave_zone(&db->x, zone);
    }
    family_set(db, db->x.syntax->checks_on);
    if (deleted != recorded || deleted == 0) {
        db->has_missed_rows |= family_ok(db);
        dr_sql_fail(&db->x, DR_CONFLICT,
                    "locked rows were not deleted; check for triggers that prevent it");
    }
}

/* The default must name a parent that stays. SQLite would not check that. */
static void check_default(struct family_db *db, const struct family_link *l, const char *changed,
                          const char *condition)
{
    if (dr_sql_count(&db->x,
                     "SELECT count(*) FROM %s WHERE %s AND (%s OR (%s) NOT IN (SELECT %s FROM %s))",
                     l->child->quoted, changed, condition, l->from.text, l->to.text,
                     l->parent->quoted) > 0) {
        dr_sql_fail(
            &db->x, DR_CONFLICT,
            "the default of %s (%s) refers to a row of %s that is missing or is to be deleted",
            l->child->shown, l->reset.text, l->parent->shown);
    }
}

static void update(struct recording *what, const struct family_link *l, const char *condition,
                   uint64_t count)
{
    struct family_db *db = &what->run->db;
    struct dr_str set = {};
    DR_AUTO(json) json_t *reset = json_object();
    for (size_t i = 0; i < l->reset.count; i++) {
        const struct family_column *c = l->reset.at[i];
        const char *value = l->action == FAMILY_SET_NULL || c->described->default_sql == nullptr
                                ? "NULL"
                                : c->described->default_sql;
        dr_str_addf(&set, "%s%s = (%s)", i > 0 ? ", " : "", c->quoted, value);
        dr_json_put(&reset, c->name, json_string(value));
    }
    family_add_unstamped(l->child, &set);
    family_have(db, reset != nullptr);
    if (family_change(
            db, l->child->described, DR_SQL_ON_UPDATE,
            dr_sql_format(&db->x, "UPDATE %s SET %s", l->child->quoted, dr_sql_keep(&db->x, &set)),
            condition) != count) {
        db->has_missed_rows |= family_ok(db);
        dr_sql_fail(
            &db->x, DR_CONFLICT,
            "locked rows of %s were not updated; check for triggers that prevent it, and for "
            "NULL in its key",
            l->child->shown);
    }
    add_section(what, count, false, reset);
}

bool family_reset(struct family_run *r, const struct family_link *l, const char *condition,
                  uint64_t rows_max)
{
    struct family_db *db = &r->db;
    struct family_table *t = l->child;
    struct recording what = {r, t, family_layout_of(r->model, t, l, !family_has_own_key(t)),
                             r->with_archive};
    struct family_rows rows = {.table = t};
    for (size_t i = 0; i < t->key.count; i++) { /* the rows begin with the key, as a handle does */
        t->key.at[i]->slot = i;
    }
    family_rows_read(db, &rows,
                     dr_sql_format(&db->x, "SELECT %s, %s FROM %s WHERE %s LIMIT %" PRIu64 "%s",
                                   t->key.text, what.layout->reads, t->quoted, condition,
                                   rows_max + 1, db->x.syntax->delete_lock));
    bool is_all = rows.count <= rows_max;
    rows = family_rows_slice(&rows, 0, rows_max);
    if (rows.count == 0 || !family_ok(db)) {
        return is_all;
    }
    for (size_t i = 0; i < rows.count; i++) {
        (void)record(&what, rows.at[i] + t->key.count, (uint32_t)what.layout->columns.count,
                     nullptr);
    }
    const char *changed = family_by_key(db, &rows);
    lock_engine(r, t);
    family_originals_read_reset(r, t, changed);
    update(&what, l, changed, rows.count);
    if (l->action == FAMILY_SET_DEFAULT) {
        check_default(db, l, changed, condition);
    }
    return is_all;
}
