/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the items of erased people in an archive. No state; any thread. */
#include "engine/privacy/erasure/sieve.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/date.h"
#include "base/json_build.h"
#include "data/document.h"
#include "engine/operation/stored.h"
#include "engine/privacy/erasure/sieve_private.h"
#include "engine/queue/generation.h"
#include "engine/queue/legal_holds.h"
#include "engine/queue/policies.h"
#include "engine/queue/step_env.h"
#include "engine/undo/undo.h"

constexpr size_t NAME_BYTES = 32;

constexpr size_t LISTED_BYTES_MAX = 200;

void sieve_destroy(void *arg)
{
    struct sieve *s = arg;
    if (s != nullptr) {
        tombstones_destroy(s->scope.marks == nullptr ? s->list : nullptr);
        json_decref(s->mentions);
        json_decref(s->files);
        dr_str_fini(&s->shared.first);
        dr_str_fini(&s->mentioning.first);
        dr_str_fini(&s->bson);
        dr_str_fini(&s->json);
        erasure_changes_fini(&s->changes);
        dr_free(s);
    }
}

/* Whether the erasure was done before the archive began, or began before it and is being rolled
 * back. In the second case the archive may have the items of a person who has come back. */
static enum dr_code is_earlier(const struct sieve *s, const struct dr_erasure *e, bool *out,
                               struct dr_err *err)
{
    struct dr_op op;
    *out = e->done_at != 0 && e->done_at < s->origin.at;
    if (e->state != DR_ERASURE_OPEN || e->started_at >= s->origin.at) {
        return DR_OK;
    }
    DR_TRY(dr_queue_op(s->queue, e->op_id, &op, err));
    const bool is_paused_rollback = op.status == DR_O_PAUSED && op.count[DR_S_UNDOING] > 0;
    *out = op.desired_state == DR_DESIRED_ROLLBACK || is_paused_rollback;
    return DR_OK;
}

/* An erasure's own archives are its undo. */
static enum dr_code add_erasure(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct sieve *s = arg;
    const bool is_own = s->op != nullptr && e->op_id != 0 &&
                        (e->op_id == s->op->id || e->op_id == s->op->parent_id);
    s->own = is_own ? *e : s->own;
    if (is_own || !erasure_is_in_force(e) ||
        (s->scope.is_only_final && e->id != s->scope.due_id &&
         !(e->is_closing && erasure_is_done(e)))) {
        return DR_OK;
    }
    bool is_past = false;
    DR_TRY(is_earlier(s, e, &is_past, err));
    if (is_past) {
        return DR_OK;
    }
    s->needs_trace |= !e->is_traced;
    DR_TRY(tombstones_add(s->queue, e, true, &s->list, err));
    const bool is_open = e->state == DR_ERASURE_OPEN && e->op_id != 0; /* so it was not merged */
    return is_open ? erasure_mark_pending(s->queue, s->list, err) : DR_OK;
}

static bool is_erased_again(const struct tombstones *own, const struct tombstones *list)
{
    while (list != nullptr && !tombstones_agree(list, &list->sets, own)) {
        list = list->next;
    }
    return list != nullptr;
}

/* For a person whom a restore has brought back, the erasure's archive is just an older one. */
static void forget_restored(struct tombstones *own)
{
    DR_EACH_SET (set, &own->shared) {
        DR_EACH_MEMBER (hash, set) {
            if (hash.time == ERASURE_RESTORED) {
                (void)erasure_set_remove(set, hash.text);
            }
        }
    }
}

/* A finished erasure has judged its items while they were live, so no other claims its people.
 * After a stop, a hold or a rollback, a later erasure is more likely a second attempt. That misses
 * the items whose links the first has masked, so for one held person the first counts too. */
static enum dr_code spare_own_people(struct sieve *s, struct dr_err *err)
{
    DR_AUTO(tombstones) struct tombstones *own = nullptr;
    struct dr_op op;
    uint64_t held = 0;
    DR_TRY(dr_queue_op(s->queue, s->own.op_id, &op, err));
    DR_TRY(tombstones_add(s->queue, &s->own, false, &own, err));
    DR_TRY(dr_queue_held(s->queue, op.id, &held, err));
    if (held > 0) {
        const bool is_repeated = s->own.people == 1 && is_erased_again(own, s->list);
        return is_repeated ? tombstones_add(s->queue, &s->own, false, &s->list, err) : DR_OK;
    }
    if (op.status == DR_O_ROLLED_BACK || op.undo_round + s->op->undo_round > 0 ||
        op.count[DR_S_CREATED] + op.count[DR_S_CANCELLED] > 0) {
        return DR_OK; /* its map may have been wrong, and have taken others' items */
    }
    DR_AUTO(sets) struct erasure_sets all = {};
    forget_restored(own);
    erasure_sets_merge(&all, &own->sets);
    erasure_sets_merge(&all, &own->shared);
    for (struct tombstones *m = s->list; m != nullptr; m = m->next) {
        if (m->stored.record.is_closing && tombstones_agree(m, &m->again, own)) {
            continue;
        }
        DR_EACH_SET (set, &all) {
            erasure_sets_remove(&m->sets, set);
        }
        erasure_sets_merge(&m->shared, &all);
    }
    return DR_OK;
}

static enum dr_code load_tombstones(struct sieve *s, bool *is_any_out, struct dr_err *err)
{
    tombstones_destroy(s->list);
    s->list = nullptr;
    DR_TRY(dr_queue_each_erasure(s->queue, s->origin.at, add_erasure, s, err));
    if (s->op != nullptr && s->own.op_id != 0 && s->list != nullptr) {
        DR_TRY(spare_own_people(s, err));
    }
    if (s->op != nullptr && s->own.op_id != 0) {
        DR_TRY(erasure_add_stranded(s->queue, &s->own, s->lost, &s->list, err));
    }
    *is_any_out = s->op == nullptr && tombstones_select(s->list, &s->origin);
    return s->op != nullptr ? tombstones_select_for(s->list, s->queue, s->op, is_any_out, err)
                            : DR_OK;
}

static enum dr_code load_traced_tombstones(struct sieve *s, bool *is_any_out, struct dr_err *err)
{
    if (s->scope.marks != nullptr) {
        s->list = s->scope.marks;
        return tombstones_select_for(s->list, s->queue, s->op, is_any_out, err);
    }
    DR_TRY(load_tombstones(s, is_any_out, err));
    if (!*is_any_out || !s->needs_trace) {
        return DR_OK;
    }
    DR_TRY(dr_erasure_trace(s->queue, err));
    return load_tombstones(s, is_any_out, err);
}

enum dr_code sieve_create(struct sieve wanted, struct sieve **out, struct dr_err *err)
{
    bool is_any = false;
    struct sieve *s = dr_malloc(sizeof *s);
    *out = nullptr;
    *s = wanted;
    s->returns = erasure_returns_of(s->queue, s->op);
    const enum dr_code rc = load_traced_tombstones(s, &is_any, err);
    if (rc == DR_OK && is_any) {
        *out = s;
    } else {
        sieve_destroy(s);
    }
    return rc;
}

static bool has_place(const struct sieve *s, const struct dr_archived_table *table)
{
    for (const struct tombstones *m = s->list; m != nullptr; m = m->next) {
        DR_EACH_PLACE (place, m->nearby) {
            if (place->action != ERASURE_KEEP && erasure_place_has_table(place, table)) {
                return true;
            }
        }
    }
    return false;
}

/* Chunks are concerned with their files, which a damaged archive may not list. */
bool sieve_concerns(void *arg, const struct dr_archived_table *table)
{
    char name[DR_NAME_BYTES * 2];
    struct dr_archived_table files = *table;
    if (!dr_rows_is_attached(table)) {
        return has_place(arg, table);
    }
    (void)snprintf(name, sizeof name, "%.*sfiles",
                   (int)(strlen(table->shape.table) - strlen("chunks")), table->shape.table);
    files.shape.table = files.shown = name;
    return has_place(arg, table) || has_place(arg, &files);
}

/* The names that an archive has for the columns. Their values are added to `id`. */
static json_t *columns_json(const struct erasure_item *item, const struct erasure_fields *paths,
                            struct dr_str *id)
{
    json_t *names = json_array();
    DR_EACH_FIELD (f, paths) {
        uint32_t at = 0;
        const struct dr_value *value = erasure_item_column(item, f->path, &at);
        if (value != nullptr) {
            dr_json_push(&names, json_string(item->row->table->shape.column[at].name));
            dr_values_encode(value, 1, id);
        }
    }
    return names;
}

/* A reader gets the row without the mention. An undo has frames of its own, so it gets a note. */
static void clear_mention(struct sieve *s, struct erasure_item *item,
                          const struct erasure_place *place)
{
    char name[NAME_BYTES];
    struct dr_str id = {}, unused = {};
    (void)snprintf(name, sizeof name, "%p %d", (const void *)place, item->is_after);
    DR_AUTO(json) json_t *columns = columns_json(item, place->match, &id);
    if (s->mentions != nullptr && json_object_get(s->mentions, name) == nullptr) {
        (void)json_object_set_new(s->mentions, name,
                                  json_pack("{s:s, s:s*, s:O, s:o, s:{}}", "table",
                                            item->row->table->shape.table, "into", s->into,
                                            "columns", columns, "clears",
                                            columns_json(item, place->clears, &unused), "values"));
    }
    json_t *values = json_object_get(json_object_get(s->mentions, name), "values");
    item->has_failed |=
        s->mentions != nullptr &&
        json_object_setn_nocheck(values, dr_str_text(&id), id.len, json_true()) != 0;
    DR_EACH_FIELD (f, place->clears) {
        uint32_t at = 0;
        if (erasure_item_column(item, f->path, &at) != nullptr) {
            erasure_change_value(&s->changes, item->row, at, (struct dr_value){.type = DR_V_NULL});
        }
    }
    dr_str_fini(&id);
    dr_str_fini(&unused);
}

const char *sieve_digest(const void *document, size_t bytes, uint8_t out[DIGEST_BYTES])
{
    dr_keyed_hash_raw(nullptr, 0, document, bytes, out, DIGEST_BYTES);
    return (const char *)out;
}

static void clear_document(struct sieve *s, struct erasure_item *item, json_t *paths)
{
    const struct dr_document_ops *ops = dr_document_ops(nullptr); /* it has decoded the row */
    const struct dr_archive_item *whole = item->row->item;
    uint8_t digest[DIGEST_BYTES];
    uint32_t at = 0;
    if (s->mentions != nullptr) {
        item->has_failed |= json_object_setn_nocheck(
                                s->mentions, sieve_digest(whole->value, whole->value_len, digest),
                                sizeof digest, paths) != 0;
        return;
    }
    dr_str_clear(&s->bson);
    dr_str_clear(&s->json);
    ops->add_cleared(whole->value, whole->value_len, paths, &s->bson);
    item->has_failed |= !ops->add_json(s->bson.data, s->bson.len, &s->json);
    s->cleared = *whole;
    s->cleared.value = s->bson.data;
    s->cleared.value_len = (uint32_t)s->bson.len;
    ((struct dr_archived_row *)item->row)->item = &s->cleared;
    *(struct dr_value *)erasure_item_column(item, "document", &at) =
        (struct dr_value){.type = DR_V_TEXT, .data = s->json.data, .len = s->json.len};
}

/* A message outlasts the erasure, so it has no key that could be a name or an address. */
void erasure_listing_add(struct erasure_listing *l, const char *table, const char *key)
{
    const bool is_plain =
        key != nullptr && key[0] != '\0' && key[strspn(key, "0123456789abcdef-[], ")] == '\0';
    if (l->first.len < LISTED_BYTES_MAX) {
        dr_str_addf(&l->first, "%s%s %s", l->count > 0 ? "; " : "", table,
                    is_plain ? key : "(key not shown)");
    }
    l->count++;
}

void sieve_list_row(struct erasure_listing *l, const struct dr_archived_row *row)
{
    DR_AUTO(str) struct dr_str key = {};
    dr_rows_add_key(row, &key);
    erasure_listing_add(l, row->table->shown, key.data);
}

/* Returns whether there were any. */
static bool clear_mentions(struct sieve *s, struct erasure_item *item)
{
    bool has_any = false;
    const bool is_document = item->row->table->kind == DR_ARCHIVED_DOCUMENT;
    DR_AUTO(json) json_t *paths = is_document ? json_array() : nullptr;
    for (const struct tombstones *m = s->list; m != nullptr; m = m->next) {
        DR_EACH_PLACE (place, m->nearby) {
            const bool fits = place->action == ERASURE_CLEAR && erasure_item_fits(item, m, place) &&
                              !erasure_is_mention_pending(item, m, place);
            has_any |= fits;
            if (fits && is_document) {
                erasure_item_locate(item, m, place, paths);
            } else if (fits) {
                clear_mention(s, item, place);
            }
        }
    }
    if (json_array_size(paths) > 0) {
        clear_document(s, item, paths);
    }
    return has_any;
}

/* Notes whether a file is the person's, and gives its chunks the same owner. If it may have been in
 * a damaged frame, they stay out too. False if a text is not UTF-8. */
static bool join_file(struct sieve *s, const struct dr_archived_row *row, enum erasure_owner *owner)
{
    const char *name = row->table->shape.table;
    const bool is_chunk = dr_rows_is_attached(row->table);
    if (row->table->kind != DR_ARCHIVED_DOCUMENT ||
        !(is_chunk || dr_glob_match("?*.files", name)) || !sieve_concerns(s, row->table)) {
        return true;
    }
    const struct dr_document_ops *ops = dr_document_ops(nullptr); /* it has decoded the row */
    DR_AUTO(str) struct dr_str key = {};
    dr_str_addn(&key, name, (size_t)(strrchr(name, '.') - name));
    dr_str_addc(&key, '\0');
    (void)(is_chunk ? ops->add_owner_key : ops->add_key)(row->item->value, row->item->value_len,
                                                         &key);
    s->files = s->files != nullptr ? s->files : json_object();
    const json_t *known = json_object_getn(s->files, dr_str_text(&key), key.len);
    if (is_chunk && (known != nullptr ? json_is_true(known) : s->has_damage)) {
        *owner = ERASURE_THEIRS;
    }
    return is_chunk || json_is_true(known) ||
           json_object_setn_nocheck(s->files, key.data, key.len,
                                    json_boolean(*owner == ERASURE_THEIRS)) == 0;
}

/* Masks a row of the people, unless the map deletes it. Returns whether the row stays. */
static bool mask_row(struct sieve *s, struct erasure_item *item)
{
    const struct dr_archived_table *table = item->row->table;
    if (!s->scope.masks_rows || table->kind != DR_ARCHIVED_SQL_ROW || table->is_update) {
        return false;
    }
    return erasure_mask_row(&s->changes, item, s->list, &s->lacks_mask);
}

/* Mentions are cleared afterwards, because a row may be the person's by the same column. */
enum dr_code sieve_judge(struct sieve *s, const struct dr_archived_row *row,
                         enum erasure_owner *out, struct dr_err *err)
{
    struct erasure_item item = erasure_item_of(row, s->origin.at);
    item.fit = s->fit;
    struct erasure_item after = item;
    after.is_after = row->table->is_update;
    enum dr_code rc = DR_OK;
    *out = ERASURE_OTHER;
    s->lacks_mask = false;
    s->cleared.value = nullptr;
    erasure_changes_clear(&s->changes);
    for (const struct tombstones *m = s->list; rc == DR_OK && m != nullptr; m = m->next) {
        DR_EACH_PLACE (place, m->nearby) {
            if (*out != ERASURE_THEIRS && place->action != ERASURE_KEEP &&
                place->action != ERASURE_CLEAR) {
                enum erasure_owner owner = erasure_item_owner(&item, s->list, m, place);
                *out = owner > *out ? owner : *out;
                owner = after.is_after ? erasure_item_owner(&after, s->list, m, place) : owner;
                *out = owner == ERASURE_THEIRS ? owner : *out;
            }
        }
        if (*out != ERASURE_THEIRS) {
            bool has_lasted = false;
            rc = erasure_item_has_lasted(&s->returns, &item, m, &has_lasted, err);
            *out = has_lasted ? ERASURE_THEIRS : *out;
        }
    }
    item.has_failed |= !join_file(s, row, out);
    s->is_undecided = *out == ERASURE_SHARED;
    if (*out == ERASURE_THEIRS && mask_row(s, &item)) {
        *out = ERASURE_OTHER;
    }
    if (*out != ERASURE_THEIRS && clear_mentions(s, &item) && *out == ERASURE_OTHER) {
        sieve_list_row(&s->mentioning, row);
    }
    if (after.is_after) {
        (void)clear_mentions(s, &after);
    }
    item.has_failed |= erasure_item_fini(&after, nullptr) != DR_OK;
    const enum dr_code ended = erasure_item_fini(&item, rc == DR_OK ? err : nullptr);
    return rc != DR_OK ? rc : ended;
}

static enum dr_code rejects(void *arg, const struct dr_archived_row *row, bool *is_out,
                            struct dr_err *err)
{
    enum erasure_owner owner = ERASURE_OTHER;
    const enum dr_code rc = sieve_judge(arg, row, &owner, err);
    *is_out = owner == ERASURE_THEIRS;
    return rc;
}

/* For a reader that may ask for chunks alone. Leaves everything selected. */
enum dr_code sieve_learn_files(struct sieve *s, struct dr_rows *rows, struct dr_err *err)
{
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        const struct dr_archived_table *table = dr_rows_table_at(rows, i);
        const struct dr_archived_row *row = nullptr;
        if (dr_rows_find_attached(rows, table) == nullptr || !sieve_concerns(s, table)) {
            continue;
        }
        DR_TRY(dr_rows_select(rows, &(struct dr_rows_query){.table = table}, err));
        DR_TRY(dr_rows_next(rows, &row, err));
        while (row != nullptr) {
            DR_TRY(rejects(s, row, &(bool){false}, err));
            DR_TRY(dr_rows_next(rows, &row, err));
        }
        DR_TRY(dr_rows_select(rows, &(struct dr_rows_query){}, err));
    }
    s->has_damage |= dr_rows_gaps(rows).damaged_frames > 0;
    return DR_OK;
}

static struct erasure_origin origin_in_manifest(const json_t *facts)
{
    struct dr_date date = {};
    const char *created = dr_json_get_text(facts, "created_at");
    const bool has_date = created != nullptr && dr_parse_date(created, &date);
    return (struct erasure_origin){.url = dr_json_get_text(facts, "store"),
                                   .database_id = dr_json_get_text(facts, "database"),
                                   .at = has_date ? date.seconds * DR_SECOND_MS : 0};
}

enum dr_code dr_erasure_sift(struct dr_queue *q, const struct dr_op *op, struct dr_rows *rows,
                             struct dr_err *err)
{
    struct sieve wanted = {.queue = q, .op = op, .origin.at = op != nullptr ? op->created_at : 0};
    struct sieve *s = nullptr;
    if (op == nullptr) {
        wanted.origin = origin_in_manifest(dr_rows_manifest(rows));
    }
    DR_TRY(dr_erasure_check_none_lost(q, err));
    DR_TRY(sieve_create(wanted, &s, err));
    if (s == nullptr) {
        return DR_OK;
    }
    const enum dr_code rc = sieve_learn_files(s, rows, err);
    dr_rows_sift(rows, (struct dr_rows_sieve){sieve_concerns, rejects, sieve_destroy, s});
    return rc;
}

enum dr_code dr_erasure_open_sieve(struct dr_queue *q, const struct dr_op *op,
                                   struct dr_sieve_scope scope, struct dr_rows_sieve *out,
                                   struct dr_err *err)
{
    const struct sieve wanted = {.queue = q, .op = op, .origin.at = op->created_at, .scope = scope};
    struct sieve *s = nullptr;
    *out = (struct dr_rows_sieve){};
    DR_TRY(dr_erasure_check_none_lost(q, err));
    DR_TRY(sieve_create(wanted, &s, err));
    if (s == nullptr) {
        return DR_OK;
    }
    *out = (struct dr_rows_sieve){sieve_concerns, rejects, sieve_destroy, s};
    return scope.masks_rows ? erasure_changes_load_keys(&s->changes, q, op, s->list, err) : DR_OK;
}

struct dr_sieve_finding dr_erasure_sieve_finding(const struct dr_rows_sieve *sieve)
{
    const struct sieve *s = sieve->arg;
    return (struct dr_sieve_finding){.is_undecided = s->is_undecided,
                                     .lacks_mask = s->lacks_mask,
                                     .changed = s->changes.column,
                                     .changed_count = s->changes.count,
                                     .document =
                                         s->cleared.value != nullptr ? &s->cleared : nullptr};
}

const struct tombstones *dr_erasure_sieve_marks(const struct dr_rows_sieve *sieve)
{
    return ((const struct sieve *)sieve->arg)->list;
}
