/* SPDX-License-Identifier: Apache-2.0 */
/* Counts identical rows without a key, so that no round doubles one and none leaves one out.
 *
 * The loader writes a row until the table holds it `twins` times plus as often as the frame has it.
 * The twins are the rows that newer frames have put back, and those that a purge left when it ended
 * in the middle of a family. The latter are counted once, before the first row is put back.
 * A rollback keeps them in the journal, and a restore in a file beside it. */
#include "jobs/sql/family/run_private.h"

#include <string.h>
#include <strings.h>

#include "engine/queue/documents.h"

/* Rows that differ only in a column that has been dropped are identical now. */
static uint64_t *hash_rows(struct family_restorer *x, const struct family_section *s)
{
    if (s->identity.columns.count > 0 || s->reset != nullptr) {
        return nullptr;
    }
    const struct dr_sql_location location = family_location(x, &s->shape);
    uint64_t *hash = family_alloc(x->db, s->count, sizeof *hash);
    for (size_t i = 0; i < s->count; i++) {
        hash[i] = s->identity.salt;
        for (uint32_t k = 0; s->row[i].value != nullptr && k < s->shape.column_count; k++) {
            if (!s->shape.column[k].is_rowid &&
                (location.table == nullptr || location.column[k] != nullptr)) {
                hash[i] = family_value_hash(hash[i], &s->row[i].value[k]);
            }
        }
    }
    return hash;
}

void family_twins_set(struct family_restorer *x, struct family_section *s)
{
    const uint64_t *hash = x->twins.count + x->family_twins.count + x->piece_twins.count > 0
                               ? hash_rows(x, s)
                               : nullptr;
    for (size_t i = 0; i < s->count; i++) {
        s->row[i].twins = hash == nullptr ? 0
                                          : (int64_t)(family_counts_get(&x->twins, hash[i]) +
                                                      family_counts_get(&x->family_twins, hash[i]) +
                                                      family_counts_get(&x->piece_twins, hash[i]));
    }
}

void family_twins_add(struct family_restorer *x, const struct family_section *s,
                      struct dr_set *counts)
{
    const uint64_t *hash = hash_rows(x, s);
    for (size_t i = 0; hash != nullptr && i < s->count; i++) {
        family_counts_set(x->db, counts, hash[i], family_counts_get(counts, hash[i]) + 1);
    }
}

/* Records in x->twins how many rows like these the table holds. */
static void survey_section(struct family_restorer *x, struct family_section *s)
{
    const uint64_t *hash = hash_rows(x, s);
    if (hash == nullptr) {
        return;
    }
    family_look(x, &(struct dr_sql_part){&s->shape, s->row, s->count});
    for (size_t i = 0; family_ok(x->db) && i < s->count; i++) {
        if (s->row[i].copies > 0) {
            family_counts_set(x->db, &x->twins, hash[i], (uint64_t)s->row[i].copies);
        }
    }
}

bool family_twins_are_scattered(struct family_run *r, const struct family_entry *e)
{
    const char *chosen = dr_json_get_text(r->job, "table"); /* NULL: any table may be */
    if (r->db.x.dialect != DR_SQL_SQLITE) {
        return false;
    }
    const struct family_sections all = family_sections_parse(&r->db, e->manifest);
    for (size_t i = 0; i < all.count; i++) {
        const struct dr_sql_shape *shape = &all.at[i].shape;
        if (shape->key.count == 0 && (chosen == nullptr || strcasecmp(chosen, shape->table) == 0)) {
            return true;
        }
    }
    return false;
}

static bool survey_frame(struct family_run *r, const struct family_entry *e)
{
    if (dr_json_get_flag(json_object_get(e->manifest, "after"), "begun") ||
        family_twins_are_scattered(r, e)) {
        struct family_sections all = family_frame_sections(r, e);
        r->walk.has_split_family = true;
        family_begin(&r->db);
        for (size_t i = 0; i < all.count; i++) {
            survey_section(&r->restorer, &all.at[i]);
        }
        family_rollback(&r->db);
    }
    return true;
}

static const char *document_of(struct family_run *r)
{
    return dr_sql_format(&r->db.x, DR_DOCUMENTS_OF_OP "twins.json", (long long)r->lease->op_id);
}

/* The counts are kept by hashes of rows, so an encrypted operation seals them. */
static json_t *seal_left(const struct dr_cipher_key *key, json_t *left)
{
    if (!key->is_set || left == nullptr) {
        return left;
    }
    DR_AUTO(free) char *text = dr_json_text(left);
    char *sealed = text == nullptr ? nullptr : dr_cipher_seal_text(key, "list of twins", text);
    json_t *stored = json_pack("{s:s}", "sealed", sealed);
    dr_free(sealed);
    json_decref(left);
    return stored;
}

static void open_left(struct family_run *r, json_t **saved)
{
    DR_AUTO(free) char *text = nullptr;
    r->db.x.rc = dr_cipher_open_text(&r->lease->key, "list of twins",
                                     dr_json_get_text(*saved, "sealed"), &text, &r->db.err);
    json_decref(*saved);
    *saved = nullptr;
    if (family_ok(&r->db)) {
        r->db.x.rc =
            dr_json_parse_upto("twins", text, strlen(text), strlen(text), saved, &r->db.err);
    }
}

/* The file no longer counts once the purge has gone on. */
static bool load_left(struct family_run *r)
{
    DR_AUTO(json) json_t *saved = nullptr;
    if (family_ok(&r->db)) {
        r->db.x.rc = dr_queue_load_document(r->env->queue, document_of(r), &saved, &r->db.err);
    }
    if (saved != nullptr && r->lease->key.is_set) {
        open_left(r, &saved);
    }
    const bool is_valid = saved != nullptr &&
                          dr_json_get_count(saved, "done") == (uint64_t)r->state.done &&
                          dr_json_get_count(saved, "first") == (uint64_t)r->state.first_frame;
    if (is_valid) {
        family_counts_from_json(&r->db, json_object_get(saved, "twins"), &r->restorer.twins);
    }
    return is_valid;
}

static void save_left(struct family_run *r)
{
    json_t *saved =
        json_pack("{s:I, s:I, s:o}", "done", r->state.done, "first", r->state.first_frame, "twins",
                  family_counts_to_json(&r->restorer.twins));
    saved = seal_left(&r->lease->key, saved);
    DR_AUTO(free) char *text = saved == nullptr ? nullptr : dr_json_text(saved);
    if (family_have(&r->db, text != nullptr) && family_ok(&r->db)) {
        r->db.x.rc = dr_queue_save_document(r->env->queue, document_of(r), text, &r->db.err);
    }
    json_decref(saved);
}

void family_twins_find_left(struct family_run *r)
{
    const struct dr_undo *undo = r->env->undo;
    if (load_left(r)) {
        return;
    }
    family_each_frame(r, survey_frame);
    if (undo->choice != nullptr && undo->restore.mode == DR_RESTORE_WRITE &&
        r->walk.has_split_family) {
        save_left(r);
    }
}
