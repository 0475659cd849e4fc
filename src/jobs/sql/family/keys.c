/* SPDX-License-Identifier: Apache-2.0 */
/* The collected keys: an archive segment with frames of handles, and a last frame with the totals.
 * An item's key is its table's position in the model's order. If the plan has fixed the keys,
 * the number of the frame's slice follows, and that slice is the seed while the frame is worked on.
 */
#include "jobs/sql/family/run_private.h"

#include <inttypes.h>

#include "archive/writer/writer.h"
#include "base/bytes.h"
#include "base/fault.h"
#include "base/json_build.h"
#include "jobs/sql/purge/kind.h"
#include "sql/text/sqltext.h"
#include "sql/text/stored_moment.h"

constexpr size_t NUMBER_BYTES = 8;
constexpr size_t POSITION_BYTES = 2;
constexpr size_t SLICE_BYTES = 4;

/* ---- keys that the plan has fixed ---- */

static void enter_slice(struct family_model *m, struct family_table *t, uint64_t n)
{
    struct family_slices *s = &m->slices;
    struct family_db *db = m->db;
    DR_AUTO(free) char *text = nullptr;
    if (!family_ok(db) || (s->seed.len > 0 && s->loaded == n)) {
        return;
    }
    db->x.rc = s->spool != nullptr ? dr_spool_read(s->spool, n, &text, &db->err)
                                   : s->env->slice(s->env->arg, n, &text, &db->err);
    if (family_ok(db)) {
        dr_str_clear(&s->seed);
        dr_sql_add_where(&s->seed, text);
        s->loaded = n;
        t->seed = dr_str_text(&s->seed);
    }
}

void family_slices_attach_stored(struct family_run *r)
{
    r->model->slices.count = dr_json_get_count(r->job, "slices");
    r->model->slices.env = r->env;
}

void family_slices_attach(struct family_model *m, const struct dr_spool *slices)
{
    m->slices.count = dr_spool_count(slices);
    m->slices.spool = slices;
}

bool family_seed_has(struct family_model *m, const struct family_table *t, const char *condition)
{
    static const char query[] = "SELECT 1 FROM %s WHERE (%s) AND %s LIMIT 1";
    struct family_db *db = m->db;
    if (m->slices.spool == nullptr || m->slices.count == 0) {
        return dr_sql_count(&db->x, query, t->quoted, t->seed, condition) > 0;
    }
    bool has_row = false;
    for (uint64_t n = 0; !has_row && family_ok(db) && n < m->slices.count; n++) {
        DR_AUTO(free) char *slice = nullptr;
        DR_AUTO(str) struct dr_str seed = {};
        db->x.rc = dr_spool_read(m->slices.spool, n, &slice, &db->err);
        if (family_ok(db)) {
            dr_sql_add_where(&seed, slice);
            has_row = dr_sql_count(&db->x, query, t->quoted, seed.data, condition) > 0;
        }
    }
    return has_row;
}

/* Goes backwards, so that the first slice stays the seed for a sample. */
void family_slices_choose(struct family_model *m, struct family_table *t)
{
    struct family_db *db = m->db;
    const char *set = t->key.count > 0 ? family_census_chosen(m, t) : nullptr;
    const char *is_erasable = family_erasable(db, t, "1 = 1");
    for (uint64_t n = m->slices.count; family_ok(db) && n-- > 0;) {
        enter_slice(m, t, n);
        char *rows = dr_asprintf("%s WHERE %s AND %s", t->quoted, t->seed, is_erasable);
        t->chosen += set == nullptr ? dr_sql_count(&db->x, "SELECT count(*) FROM %s", rows)
                                    : family_census_add(m, t, rows, n + 1 == m->slices.count);
        dr_free(rows);
        if (t->restorable.sql != nullptr) {
            t->unrestorable += dr_sql_count(&db->x, "SELECT count(*) FROM %s WHERE %s AND NOT %s",
                                            t->quoted, t->seed, t->restorable.sql);
        }
        family_legal_count_seed(db, t);
    }
    if (set != nullptr && db->x.is_pg && !m->has_inline_sets) {
        dr_sql_exec(&db->x, "ANALYZE %s", set);
    }
    t->kept = t->unrestorable + t->under_hold;
    t->chosen += t->kept;
}

/* Whether an update of one column may change another. */
static bool derives_columns(const struct dr_sql_table *t)
{
    bool derives = dr_sql_table_fires_users(t, DR_SQL_ON_UPDATE);
    for (uint32_t i = 0; i < t->column_count; i++) {
        derives |= t->column[i].is_generated || t->column[i].is_stamped;
    }
    return derives;
}

/* For dr_sql_selection.links. */
static json_t *link_json(const struct family_link *l)
{
    const struct family_columns *key = &l->child->key, *up = &l->parent->key;
    const bool is_unique =
        !l->from.has_period && l->action != FAMILY_SET_DEFAULT &&
        (l->is_declared || (up->count > 0 && family_columns_start_with(&l->to, up)));
    const bool is_serial = key->count == 1 && key->at[0]->described->logical == DR_LOGICAL_INTEGER;
    return json_pack("{s:s, s:s, s:o, s:o, s:b, s:b, s:b, s:s, s:s*}", "child", l->child->name,
                     "parent", l->parent->name, "from", family_names_json(&l->from), "to",
                     family_names_json(&l->to), "deletes", l->action == FAMILY_DELETE, "is_unique",
                     is_unique, "derives", derives_columns(l->child->described), "quoted",
                     l->child->quoted, "serial", is_serial ? key->at[0]->quoted : nullptr);
}

void family_slices_fix(struct family_model *m, const struct dr_request *request, json_t *job,
                       struct dr_collection *c)
{
    struct dr_stored_moment moment = dr_stored_moment_of(job);
    if (!moment.is_present) {
        return;
    }
    DR_AUTO(json) json_t *tables = json_array();
    DR_AUTO(json) json_t *columns = json_array();
    DR_AUTO(json) json_t *links = json_array();
    struct family_table *chosen = nullptr;
    bool has_heirs = false;
    for (size_t i = 0; i < m->order_count; i++) {
        if (chosen != nullptr && m->order[i]->seed != nullptr) {
            has_heirs = true;
            dr_json_push(&tables, json_string(chosen->name));
            dr_json_push(&tables, json_string(m->order[i]->name));
        }
        chosen = m->order[i]->seed != nullptr ? m->order[i] : chosen;
        for (const struct family_link *l = m->order[i]->links; l != nullptr; l = l->next) {
            if (l->action != FAMILY_KEEP) {
                dr_json_push(&tables, json_string(l->child->name));
                dr_json_push(&links, link_json(l));
            }
            for (size_t k = 0; l->action >= FAMILY_SET_NULL && k < l->reset.count; k++) {
                dr_json_push(&columns, json_pack("[s, s]", l->child->name, l->reset.at[k]->name));
            }
        }
    }
    struct dr_sql_selection s = {.other_tables = tables, .reset_columns = columns, .links = links};
    if (family_have(m->db, tables != nullptr && columns != nullptr && links != nullptr) &&
        family_ok(m->db)) {
        m->db->x.rc = dr_sql_purge_fix(request, &s, &moment, c, &m->db->err);
    }
    if (family_ok(m->db)) {
        m->db->x.rc = dr_stored_moment_put(job, &moment, &m->db->err);
    }
    if (has_heirs && dr_sql_purge_of(request)->fixed.why != nullptr) {
        dr_sql_fail(
            &m->db->x, DR_REFUSED,
            "a list of keys, or an expression whose keys must be fixed, cannot choose rows in "
            "tables that inherit; purge each of them under its own name");
    } else if (chosen != nullptr && dr_sql_purge_of(request)->fixed.why != nullptr) {
        chosen->seed = dr_stored_moment_of(job).where;
        family_slices_attach(m, request->slices);
    }
}

json_t *family_selection_json(const struct family_run *r)
{
    const struct dr_stored_moment moment = dr_stored_moment_of(r->job);
    const bool has_slices = dr_json_get_count(r->job, "slices") > 0;
    const char *where = has_slices ? moment.fixed_where : moment.where;
    const uint64_t listed = dr_json_get_count(r->job, "listed_keys");
    const char *table = dr_json_get_text(r->job, "table");
    return listed == 0
               ? json_sprintf("%s where %s", table, where)
               : json_sprintf("%s by a list of %" PRIu64 " keys%s%s", table, listed,
                              where != nullptr ? ", where " : "", where != nullptr ? where : "");
}

/* ---- the file ---- */

static uint32_t position_bytes(const struct family_run *r)
{
    return POSITION_BYTES + (r->model->slices.count > 0 ? SLICE_BYTES : 0);
}

struct collecting {
    struct family_run *run;
    struct dr_archive_item *item;
    size_t count;
    uint8_t position[POSITION_BYTES + SLICE_BYTES];
};

static void flush(struct collecting *c)
{
    struct family_db *db = &c->run->db;
    if (family_ok(db) && c->count > 0) {
        db->x.rc = dr_archive_put(c->run->writer, nullptr, c->item, c->count, &db->err);
    }
    c->count = 0;
    dr_arena_reset(db->x.arena);
}

static enum dr_code take_handle(void *arg, const struct dr_value *value, uint32_t count,
                                struct dr_err *err)
{
    struct collecting *c = arg;
    struct family_run *r = c->run;
    dr_str_clear(&r->encoded);
    dr_values_encode(value, count, &r->encoded);
    const void *copy = dr_arena_memdup(r->db.x.arena, r->encoded.data, r->encoded.len);
    c->item[c->count++] = (struct dr_archive_item){.key = c->position,
                                                   .value = copy,
                                                   .key_len = position_bytes(r),
                                                   .value_len = (uint32_t)r->encoded.len};
    if (c->count == FAMILY_KEYS_PER_FRAME) {
        flush(c);
    }
    return DR_OK;
}

static void write_slices(struct collecting *c, struct family_table *t)
{
    struct family_model *m = c->run->model;
    struct family_db *db = m->db;
    dr_sql_enter_zone(&db->x, m->zone);
    for (uint64_t n = 0; family_ok(db) && n < m->slices.count; n++) {
        enter_slice(m, t, n);
        dr_put_le(c->position + POSITION_BYTES, n, SLICE_BYTES);
        const char *is_free =
            t->held == 0 ? ""
                         : dr_sql_format(&db->x, " AND (%s) IN (SELECT %s FROM %s)", t->key.text,
                                         t->key.text, family_census_chosen(m, t));
        if (t->key.count == 0) {
            (void)take_handle(c, nullptr, 0, nullptr);
        } else {
            db->x.returns_columns = true;
            dr_sql_each(&db->x, take_handle, c, "SELECT %s FROM %s WHERE %s%s ORDER BY %s",
                        t->handle.text, t->quoted, family_erasable(db, t, t->seed), is_free,
                        t->key.text);
        }
        flush(c);
    }
    dr_sql_leave_zone(&db->x, m->zone);
}

static void write_keys(struct collecting *c)
{
    struct family_model *m = c->run->model;
    uint8_t totals[2][NUMBER_BYTES];
    uint64_t chosen = 0;
    uint64_t kept = 0;
    for (size_t i = 0; i < m->order_count; i++) {
        struct family_table *t = m->order[i];
        chosen += t->chosen;
        kept += t->kept;
        dr_put_le(c->position, i, POSITION_BYTES);
        if (t->chosen > 0 && m->slices.count > 0) {
            write_slices(c, t);
        } else if (t->chosen > 0 && t->key.count == 0) {
            (void)take_handle(c, nullptr, 0, nullptr);
        } else if (t->chosen > 0) { /* in a chain, the newest rows have no children */
            dr_sql_each(&m->db->x, take_handle, c, "SELECT %s FROM %s ORDER BY %s%s",
                        t->handle.text, family_census_chosen(m, t), t->key.text,
                        m->is_whole && t->is_cyclic ? " DESC" : "");
        }
        flush(c);
    }
    dr_put_le(totals[0], chosen, NUMBER_BYTES);
    dr_put_le(totals[1], kept, NUMBER_BYTES);
    c->item[c->count++] = (struct dr_archive_item){
        .key = totals[0], .value = totals[1], .key_len = NUMBER_BYTES, .value_len = NUMBER_BYTES};
    flush(c);
}

/* Nothing is erased before this step is done, so an interrupted try is simply thrown away. */
void family_collect(struct family_run *r)
{
    struct family_db *db = &r->db;
    const struct dr_archive_known known = {.context = r->lease->query};
    db->x.rc = dr_archive_discard(&r->env->archive, &db->err);
    if (!family_ok(db)) {
        return;
    }
    db->x.rc =
        dr_archive_open(&r->env->archive, &known, DR_ARCHIVE_REFUSE_DAMAGE, &r->writer, &db->err);
    family_slices_attach_stored(r);
    family_census_choose(r->model);
    struct collecting c = {.run = r, .item = dr_calloc(FAMILY_KEYS_PER_FRAME, sizeof *c.item)};
    write_keys(&c);
    dr_free(c.item);
    dr_sqldb_unpin(db->server);
    dr_fault_point("family.collected");
}

static bool read_frame(struct family_run *r, uint64_t n, uint32_t key_bytes)
{
    if (family_ok(&r->db) && (r->key == nullptr || r->key_frame != n) &&
        n < dr_archive_frame_count(r->keys)) {
        r->key_frame = n;
        r->db.x.rc = dr_archive_read(r->keys, n, &r->key, &r->key_count, &r->db.err);
    }
    if (!family_ok(&r->db) || r->key == nullptr || r->key_count == 0 ||
        r->key->key_len != key_bytes) {
        dr_sql_fail(&r->db.x, DR_CORRUPT, "the file of collected keys is incomplete");
        return false;
    }
    return true;
}

void family_keys_totals(struct family_run *r, uint64_t *chosen_out, uint64_t *kept_out)
{
    if (family_ok(&r->db) && read_frame(r, dr_archive_frame_count(r->keys) - 1, NUMBER_BYTES)) {
        *chosen_out = dr_get_le(r->key->key, NUMBER_BYTES);
        *kept_out = dr_get_le(r->key->value, NUMBER_BYTES);
    }
}

bool family_keys_at_end(struct family_run *r)
{
    uint64_t ignored = 0;
    if (r->keys == nullptr) {
        family_segment_read(r, FAMILY_COLLECT, &r->keys);
        family_keys_totals(r, &ignored, &ignored); /* fails if the file was cut */
    }
    return !family_ok(&r->db) || (uint64_t)r->state.frame + 1 >= dr_archive_frame_count(r->keys);
}

struct family_rows family_keys_next(struct family_run *r, uint64_t count_max)
{
    struct family_db *db = &r->db;
    struct family_rows rows = {};
    family_slices_attach_stored(r);
    if (!read_frame(r, (uint64_t)r->state.frame, position_bytes(r))) {
        return rows;
    }
    rows.table = r->model->order[dr_get_le(r->key->key, POSITION_BYTES)]; /* the shape is checked */
    if (r->model->slices.count > 0) {
        enter_slice(r->model, rows.table,
                    dr_get_le((const uint8_t *)r->key->key + POSITION_BYTES, SLICE_BYTES));
    }
    for (uint64_t i = (uint64_t)r->state.offset;
         family_ok(db) && i < r->key_count && rows.count < count_max; i++) {
        uint32_t count = (uint32_t)rows.table->handle.count;
        struct dr_value *row = family_alloc(db, (size_t)count + 1, sizeof *row);
        db->x.rc =
            dr_values_decode(r->key[i].value, r->key[i].value_len, row, count, &count, &db->err);
        family_rows_add(db, &rows, row);
    }
    return rows;
}

void family_keys_advance(struct family_run *r, size_t count)
{
    r->state.offset += (json_int_t)count;
    if ((uint64_t)r->state.offset >= r->key_count) {
        r->state.frame++;
        r->state.offset = 0;
    }
}

/* Appends those of the rows that match the table's present seed, or else `other`. */
static void add_selected(struct family_db *db, const struct family_rows *rows, const char *other,
                         struct family_rows *selected)
{
    struct family_table *t = rows->table;
    const char *condition =
        dr_sql_format(&db->x, "%s AND (%s OR (%s) IS TRUE)", family_by_key(db, rows), other,
                      family_erasable(db, t, t->seed));
    const struct family_rows found = family_handles(db, t, condition, "");
    for (size_t i = 0; i < found.count; i++) {
        family_rows_add(db, selected, found.at[i]);
    }
}

struct family_rows family_keys_selected(struct family_run *r, const struct family_rows *rows)
{
    struct family_model *m = r->model;
    struct family_db *db = &r->db;
    struct family_table *t = rows->table;
    const char *is_root =
        r->locked_roots.table == t ? family_by_key(db, &r->locked_roots) : "1 = 0";
    const uint64_t current = m->slices.loaded;
    struct family_rows selected = {.table = t};
    dr_sql_enter_zone(&db->x, m->zone);
    add_selected(db, rows, is_root, &selected);
    for (uint64_t n = 1; n < m->slices.count && selected.count < rows->count; n++) {
        enter_slice(m, t, (current + n) % m->slices.count);
        add_selected(db, rows, "1 = 0", &selected);
    }
    if (m->slices.loaded != current) {
        enter_slice(m, t, current);
    }
    dr_sql_leave_zone(&db->x, m->zone);
    return selected;
}

uint64_t family_keys_matching(struct family_run *r, const struct family_rows *keys)
{
    const struct family_table *t = keys->table;
    const char *seed = r->step == FAMILY_ERASE ? family_erasable(&r->db, t, t->seed) : t->seed;
    dr_sql_enter_zone(&r->db.x, r->model->zone);
    uint64_t count = dr_sql_count(&r->db.x, "SELECT count(*) FROM %s WHERE %s AND (%s) IS TRUE",
                                  t->quoted, family_by_key(&r->db, keys), seed);
    dr_sql_leave_zone(&r->db.x, r->model->zone);
    return count;
}
