/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the items that the undo of a step must leave out, or put back without a mention. No state;
 * any thread. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "archive/writer/rewrite.h"
#include "base/date.h"
#include "base/json_build.h"
#include "data/document.h"
#include "engine/operation/stored.h"
#include "engine/privacy/erasure/sieve_private.h"
#include "engine/queue/generation.h"
#include "engine/queue/legal_holds.h"
#include "engine/queue/policies.h"
#include "engine/queue/step_env.h"
#include "engine/queue/tier.h"
#include "engine/undo/undo.h"

static enum dr_code report(const struct dr_step_env *env, int64_t op_id,
                           const struct erasure_listing *l, const char *what, const char *advice,
                           struct dr_err *err)
{
    char note[DR_REASON_BYTES];
    if (l->count == 0) {
        return DR_OK;
    }
    (void)snprintf(note, sizeof note, "%s: %" PRIu64 ", such as %s. %s", what, l->count,
                   dr_str_text(&l->first), advice);
    if (env->undo->restore.mode == DR_RESTORE_COMPARE) { /* shown before the confirmation */
        (void)json_array_append_new(env->undo->restore.differences,
                                    json_pack("{s:s, s:s}", "kind", "erasure", "warning", note));
    }
    return env->undo->restore.mode == DR_RESTORE_WRITE
               ? dr_queue_note(env->queue, op_id, DR_NOTE_PLAIN, note, err)
               : DR_OK;
}

/* The user knows an erasure by its own number, and not by those of its parts. */
static enum dr_code report_all(const struct sieve *s, const struct dr_step_env *env,
                               struct dr_err *err)
{
    const int64_t op_id =
        env->undo->choice == nullptr && s->own.op_id != 0 ? s->own.op_id : env->undo->op_id;
    DR_TRY(report(env, op_id, &s->shared,
                  "items that stay in the archive, because they belong to both an "
                  "erased person and somebody else",
                  "Copy them with drover restore --into", err));
    return report(env, op_id, &s->mentioning,
                  "archived items that can only come back without their reference to an "
                  "erased person",
                  "To keep it, that erasure must be rolled back first", err);
}

/* An erasure that came after a migration knows the table by its new name. */
static void follow_rename(const struct sieve *s, const struct dr_archived_table *table)
{
    struct dr_archived_table today = *table;
    const char *name = table->shape.schema == nullptr
                           ? nullptr
                           : dr_fit_table_name(&(struct dr_fit_location){
                                 s->fit, table->shape.schema, table->shape.table, nullptr});
    for (const struct tombstones *m = s->list; name != nullptr && m != nullptr; m = m->next) {
        DR_EACH_PLACE (place, m->nearby) {
            today.shape.table = name;
            const bool is_named = erasure_place_has_table(place, &today);
            today.shape.table = strchr(name, '.') != nullptr ? strchr(name, '.') + 1 : name;
            if (is_named || erasure_place_has_table(place, &today)) {
                erasure_place_add_alias(m->arena, place, table->shown);
            }
        }
    }
}

static enum dr_code list_rejected(struct sieve *s, struct dr_rows *rows, struct dr_choice *out,
                                  struct dr_err *err)
{
    const struct dr_archived_row *row = nullptr;
    bool is_concerned = false;
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        follow_rename(s, dr_rows_table_at(rows, i));
        is_concerned = is_concerned || sieve_concerns(s, dr_rows_table_at(rows, i));
    }
    while (is_concerned && rc == DR_OK && (rc = dr_rows_next(rows, &row, err)) == DR_OK &&
           row != nullptr) {
        const struct dr_archived_position *at = &row->position;
        enum erasure_owner owner = ERASURE_OTHER;
        s->has_damage |= dr_rows_is_attached(row->table) && dr_rows_gaps(rows).damaged_frames > 0;
        rc = at->part <= 1 ? sieve_judge(s, row, &owner, err) : DR_OK;
        const bool is_listed = owner == ERASURE_SHARED && !s->is_copy;
        if (is_listed) {
            sieve_list_row(&s->shared, row);
        }
        DR_TRY(rc);
        if (owner == ERASURE_THEIRS || is_listed) {
            dr_choice_add_item(out, at->step_id, at->frame, at->item);
        }
    }
    return rc;
}

static void add_columns(const struct erasure_fields *paths, struct dr_str *out)
{
    DR_EACH_FIELD (f, paths) {
        dr_str_addf(out, "\"%s\" \"%.*s\" ", f->path, (int)strcspn(f->path, "."), f->path);
    }
}

static void list_personal(const struct sieve *s, struct dr_str *out)
{
    dr_str_clear(out);
    for (const struct tombstones *m = s->list; m != nullptr; m = m->next) {
        DR_EACH_PLACE (place, m->nearby) {
            add_columns(place->match, out);
            add_columns(place->clears, out);
        }
    }
}

enum dr_code dr_erasure_check_none_lost(struct dr_queue *q, struct dr_err *err)
{
    char count[DR_ERR_BYTES] = "";
    DR_TRY(dr_queue_policy_fact(q, DR_FACT_LOST_ERASURES, count, err));
    return count[0] == '\0' || count[0] == '0'
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "the state has gone back in time and lost erasures, so this could bring "
                         "erased people back; use drover subject import, or repeat them and run "
                         "drover health --recover --yes");
}

/* Version 0.3 erased the chunks in steps of their own. */
static enum dr_code learn_files_of_other_steps(struct sieve *s, const struct dr_step_env *env,
                                               const struct dr_rows *own, struct dr_err *err)
{
    struct dr_rows *rows = nullptr;
    if (dr_rows_table_count(own) != 1 || !dr_rows_is_attached(dr_rows_table_at(own, 0))) {
        return DR_OK;
    }
    DR_TRY(dr_archive_view_open_whole(env->queue, s->op, &rows, err));
    const enum dr_code rc = sieve_learn_files(s, rows, err);
    s->mentioning.count = 0;
    dr_rows_close(rows);
    return rc;
}

static enum dr_code sift_rows(struct sieve *s, const struct dr_step_env *env, struct dr_rows *rows,
                              struct dr_choice *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *aliases = json_object(); /* they may have moved since the erasure */
    for (const struct tombstones *m = s->list; m != nullptr; m = m->next) {
        DR_TRY(
            dr_erasure_find_aliases(s->queue, s->op->store_url, aliases, m->arena, m->nearby, err));
    }
    DR_TRY(learn_files_of_other_steps(s, env, rows, err));
    dr_rows_name_store(rows, s->op->store_url);
    s->mentions = json_object();
    s->fit = env->undo->restore.fit;
    s->into = env->undo->choice != nullptr ? env->undo->choice->aim.table : nullptr;
    s->is_copy = env->undo->choice != nullptr && env->undo->choice->aim.is_copy;
    list_personal(s, &env->undo->personal);
    DR_TRY(list_rejected(s, rows, out, err));
    return report_all(s, env, err);
}

static enum dr_code sift_step(const struct dr_step_env *env, const struct dr_lease *l,
                              struct dr_choice *out, struct dr_err *err)
{
    const struct dr_archive_object known = {.id = l->step_id,
                                            .bytes = l->checkpoint.archive_bytes,
                                            .frames = l->checkpoint.archive_frames};
    struct dr_rows *rows = nullptr;
    struct sieve *s = nullptr;
    struct dr_op op;
    bool is_any = false;
    if (env->queue == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_erasure_check_none_lost(env->queue, err));
    DR_TRY(dr_queue_has_erasures(env->queue, &is_any, err));
    if (!is_any) {
        return DR_OK;
    }
    DR_TRY(dr_queue_op(env->queue, l->op_id, &op, err));
    DR_TRY(erasure_find_orphans(env, &op, &known, err));
    DR_TRY(sieve_create(
        (struct sieve){
            .queue = env->queue, .op = &op, .origin.at = op.created_at, .lost = env->undo->lost},
        &s, err));
    enum dr_code rc = DR_OK;
    if (s != nullptr && (rc = dr_rows_open_for_undo(&env->archive, &known, &rows, err)) == DR_OK) {
        rc = sift_rows(s, env, rows, out, err);
    }
    json_decref(env->undo->restore.mentions);
    env->undo->restore.mentions = json_incref(s != nullptr ? s->mentions : nullptr);
    dr_rows_close(rows);
    sieve_destroy(s);
    return rc;
}

/* Those of which only the place is left. No record is needed to know them. */
static enum dr_code list_erased(struct dr_archive_reader *reader, int64_t step_id,
                                struct dr_choice *out, struct dr_err *err)
{
    for (uint64_t n = 0; n < dr_archive_frame_count(reader); n++) {
        const struct dr_archive_item *item = nullptr;
        uint64_t count = 0;
        if (!dr_archive_frame_at(reader, n).is_rewritten) {
            continue;
        }
        const enum dr_code rc = dr_archive_read(reader, n, &item, &count, err);
        DR_TRY(rc == DR_CORRUPT ? DR_OK : rc); /* the undo reports a damaged frame */
        dr_err_clear(err);
        for (uint64_t i = 0; i < count; i++) {
            if (item[i].is_erased && item[i].was_taken) {
                dr_choice_add_item(out, step_id, n, i);
            }
        }
    }
    return DR_OK;
}

/* DR_BUSY if frames may be changing under the undo's reader. A rewriter that begins later leaves
 * this archive alone, because its operation is in use. */
static enum dr_code guard_rewrite(const struct dr_step_env *env, struct dr_err *err)
{
    int64_t erasures = 0;
    bool is_changing = false;
    if (env->queue == nullptr || env->undo->restore.mode != DR_RESTORE_WRITE) {
        return DR_OK;
    }
    DR_TRY(dr_queue_tier_erasures(env->queue, &erasures, err));
    DR_TRY(erasures == 0 ? DR_OK : dr_queue_is_rewriting(env->queue, &is_changing, err));
    if (erasures != 0 && !is_changing) {
        DR_TRY(dr_archive_recover_rewrite(&env->archive, &is_changing, err));
    }
    return is_changing ? dr_fail(err, DR_BUSY, "erased people are being taken out of the archives")
                       : DR_OK;
}

enum dr_code dr_erasure_find_left_out(const struct dr_step_env *env, const struct dr_lease *l,
                                      struct dr_archive_reader *reader, struct dr_choice *out,
                                      struct dr_err *err)
{
    DR_TRY(guard_rewrite(env, err));
    DR_TRY(reader == nullptr ? DR_OK : list_erased(reader, l->step_id, out, err));
    return env->undo->restore.mode == DR_RESTORE_COMPARE ? DR_OK : sift_step(env, l, out, err);
}

enum dr_code dr_erasure_warn(const struct dr_step_env *env, const struct dr_lease *l,
                             struct dr_err *err)
{
    struct dr_choice left_out = {};
    const enum dr_code rc =
        l->checkpoint.archive_frames > 0 ? sift_step(env, l, &left_out, err) : DR_OK;
    dr_choice_fini(&left_out);
    return rc;
}

enum dr_code dr_erasure_count_left_out(const struct dr_step_env *env, const struct dr_lease *l,
                                       uint64_t items, struct dr_err *err)
{
    struct dr_undo *undo = env->undo;
    undo->left_out += items;
    return env->queue == nullptr || undo->restore.mode != DR_RESTORE_WRITE ||
                   (items == 0 && undo->round == 0)
               ? DR_OK
               : dr_queue_note_left_out(env->queue, undo->op_id, l->step_id, items, err);
}

void dr_erasure_clear_documents(const struct dr_step_env *env)
{
    const json_t *mentions = env->undo->restore.mentions;
    uint8_t digest[DIGEST_BYTES];
    for (uint64_t i = 0; json_object_size(mentions) > 0 && i < env->batch->count; i++) {
        struct dr_item *item = &env->batch->item[i];
        const json_t *paths = json_object_getn(
            mentions, sieve_digest(item->value, item->value_len, digest), sizeof digest);
        if (paths == nullptr) {
            continue;
        }
        DR_AUTO(str) struct dr_str bson = {};
        dr_document_ops(nullptr)->add_cleared(item->value, item->value_len, paths, &bson);
        void *copy = dr_arena_alloc(env->batch->arena, bson.len);
        item->value = memcpy(copy, bson.data, bson.len);
        item->value_len = (uint32_t)bson.len;
    }
}
