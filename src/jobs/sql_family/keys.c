/* SPDX-License-Identifier: Apache-2.0 */
/* The collected keys: an archive segment with frames of handles, and a last frame with the totals.
 * An item's key is its table's position in the model's order. */
#include "jobs/sql_family/run_private.h"

#include "base/bytes.h"
#include "base/fault.h"

enum { NUMBER_BYTES = 8, POSITION_BYTES = 2 };

struct collecting {
    struct fam_run *run;
    struct dr_archive_item *item;
    size_t count;
    uint8_t position[POSITION_BYTES];
};

static void flush(struct collecting *c)
{
    struct fam_db *db = &c->run->db;
    if (fam_ok(db) && c->count > 0) {
        db->rc = dr_archive_put(c->run->writer, NULL, c->item, c->count, &db->err);
    }
    c->count = 0;
    dr_arena_reset(db->arena);
}

static void take_handle(void *arg, const struct dr_value *value, uint32_t count)
{
    struct collecting *c = arg;
    struct fam_run *r = c->run;
    dr_str_clear(&r->encoded);
    dr_values_encode(value, count, &r->encoded);
    const void *copy =
        r->encoded.is_short ? NULL : dr_arena_memdup(r->db.arena, r->encoded.data, r->encoded.len);
    fam_have(&r->db, copy != NULL);
    c->item[c->count++] = (struct dr_archive_item){.key = c->position,
                                                   .value = copy,
                                                   .key_len = POSITION_BYTES,
                                                   .value_len = (uint32_t)r->encoded.len};
    if (c->count == FAM_KEYS_PER_FRAME) {
        flush(c);
    }
}

static void write_keys(struct collecting *c)
{
    const struct fam_model *m = c->run->model;
    uint8_t totals[2][NUMBER_BYTES];
    uint64_t chosen = 0;
    uint64_t kept = 0;
    for (size_t i = 0; i < m->order_count; i++) {
        const struct fam_table *t = m->order[i];
        chosen += t->chosen;
        kept += t->kept;
        dr_put_le(c->position, i, POSITION_BYTES);
        if (t->chosen > 0 && t->key.count == 0) {
            take_handle(c, NULL, 0);
        } else if (t->chosen > 0) { /* in a chain, the newest rows have no children */
            fam_query(m->db, take_handle, c, "SELECT %s FROM %s ORDER BY %s%s", t->handle.text,
                      fam_census_chosen(m, t), t->key.text,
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
void fam_collect(struct fam_run *r)
{
    struct fam_db *db = &r->db;
    const struct dr_archive_known known = {.context = r->lease->query};
    db->rc = dr_archive_discard(&r->env->archive, &db->err);
    if (!fam_ok(db)) {
        return;
    }
    db->rc =
        dr_archive_open(&r->env->archive, &known, DR_ARCHIVE_REFUSE_DAMAGE, &r->writer, &db->err);
    fam_census_choose(r->model);
    struct collecting c = {.run = r, .item = dr_calloc(FAM_KEYS_PER_FRAME, sizeof *c.item)};
    if (fam_have(db, c.item != NULL)) {
        write_keys(&c);
    }
    dr_free(c.item);
    dr_sqldb_unpin(db->server);
    dr_fault_mark("family.collected");
}

static bool read_frame(struct fam_run *r, uint64_t n, uint32_t key_bytes)
{
    if (fam_ok(&r->db) && (r->key == NULL || r->key_frame != n) &&
        n < dr_archive_frame_count(r->keys)) {
        r->key_frame = n;
        r->db.rc = dr_archive_read(r->keys, n, &r->key, &r->key_count, &r->db.err);
    }
    if (!fam_ok(&r->db) || r->key == NULL || r->key_count == 0 || r->key->key_len != key_bytes) {
        fam_fail(&r->db, DR_CORRUPT, "the file of collected keys is incomplete");
        return false;
    }
    return true;
}

void fam_keys_totals(struct fam_run *r, uint64_t *chosen_out, uint64_t *kept_out)
{
    if (fam_ok(&r->db) && read_frame(r, dr_archive_frame_count(r->keys) - 1, NUMBER_BYTES)) {
        *chosen_out = dr_get_le(r->key->key, NUMBER_BYTES);
        *kept_out = dr_get_le(r->key->value, NUMBER_BYTES);
    }
}

bool fam_keys_at_end(struct fam_run *r)
{
    uint64_t ignored = 0;
    if (r->keys == NULL) {
        fam_segment_read(r, FAM_COLLECT, &r->keys);
        fam_keys_totals(r, &ignored, &ignored); /* fails if the file was cut */
    }
    return !fam_ok(&r->db) || (uint64_t)r->state.frame + 1 >= dr_archive_frame_count(r->keys);
}

struct fam_rows fam_keys_next(struct fam_run *r, uint64_t count_max)
{
    struct fam_db *db = &r->db;
    struct fam_rows rows = {0};
    if (!read_frame(r, (uint64_t)r->state.frame, POSITION_BYTES)) {
        return rows;
    }
    rows.table = r->model->order[dr_get_le(r->key->key, POSITION_BYTES)]; /* the shape is checked */
    for (uint64_t i = (uint64_t)r->state.offset;
         fam_ok(db) && i < r->key_count && rows.count < count_max; i++) {
        uint32_t count = (uint32_t)rows.table->handle.count;
        struct dr_value *row = fam_alloc(db, (size_t)count + 1, sizeof *row);
        if (row != NULL) {
            db->rc = dr_values_decode(r->key[i].value, r->key[i].value_len, row, count, &count,
                                      &db->err);
        }
        fam_rows_add(db, &rows, row);
    }
    return rows;
}

void fam_keys_advance(struct fam_run *r, size_t count)
{
    r->state.offset += (json_int_t)count;
    if ((uint64_t)r->state.offset >= r->key_count) {
        r->state.frame++;
        r->state.offset = 0;
    }
}

uint64_t fam_keys_matching(struct fam_run *r, const struct fam_rows *keys)
{
    const struct fam_table *t = keys->table;
    const char *seed = r->step == FAM_ERASE ? fam_erasable(&r->db, t, t->seed) : t->seed;
    fam_enter_zone(&r->db, r->model->zone);
    uint64_t count = fam_number(&r->db, "SELECT count(*) FROM %s WHERE %s AND (%s) IS TRUE",
                                t->quoted, fam_by_key(&r->db, keys), seed);
    fam_leave_zone(&r->db, r->model->zone);
    return count;
}
