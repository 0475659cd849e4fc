/* SPDX-License-Identifier: Apache-2.0 */
/* What an erasure of people means for cold tiers.
 *
 * Its people leave the files when it becomes final, and not before: a rollback of the erasure must
 * find table and tier as they were. So the archives that it concerns must last until then. */
#include <inttypes.h>
#include <string.h>

#include "base/json_build.h"
#include "engine/archive_registry/certificate.h"
#include "engine/operation/show.h"
#include "engine/privacy/erasure/trace.h"
#include "engine/tier/tier_private.h"

constexpr int NAMED_FILES_MAX = 1000;

/* ---- which files an erasure concerns ---- */

/* Sets m->nearby to the erasure's places in the operation's database. */
static enum dr_code select_places(struct dr_queue *q, struct tombstones *m,
                                  const struct dr_tier_op *tier, const struct dr_op *op,
                                  bool *is_any_out, struct dr_err *err)
{
    const struct erasure_origin origin = {dr_json_get_string(tier->facts, "store"),
                                          dr_json_get_string(tier->facts, "database"),
                                          dr_json_get_integer(tier->facts, "at")};
    if (op->id != 0) {
        return tombstones_select_for(m, q, op, is_any_out, err);
    }
    *is_any_out = tombstones_select(m, &origin);
    return DR_OK;
}

/* `names` has a "schema" and a "table". */
static unsigned find_actions_by(struct erasure_place *places, const json_t *names)
{
    unsigned actions = 0;
    const struct dr_archived_table table = {.shown = dr_json_get_string(names, "table"),
                                            .shape = {.schema = dr_json_get_string(names, "schema"),
                                                      .table = dr_json_get_string(names, "table")}};
    DR_EACH_PLACE (place, places) {
        actions |= erasure_place_has_table(place, &table) ? 1U << place->action : 0;
    }
    return actions;
}

/* A bit for the action of each place in that table, which may have been renamed since the erasure.
 */
static unsigned find_actions(struct erasure_place *places, const json_t *layout)
{
    unsigned actions = find_actions_by(places, layout);
    DR_JSON_EACH (names, json_object_get(layout, "was")) {
        actions |= find_actions_by(places, names);
    }
    return actions;
}

/* The operation's files in the tables of the erasure's places. `op` has the id 0 without an
 * archive. */
static enum dr_code find_files(struct dr_queue *q, struct tombstones *m,
                               const struct dr_tier_op *tier, const struct dr_op *op,
                               struct dr_tier_files *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *layouts = nullptr;
    bool is_any = false;
    size_t kept = 0;
    DR_TRY(select_places(q, m, tier, op, &is_any, err));
    if (!is_any) {
        return DR_OK;
    }
    DR_TRY(dr_queue_tier_layouts(q, tier->place, &layouts, err));
    DR_TRY(dr_queue_tier_files_of(q, tier->id, out, err));
    for (size_t i = 0; i < out->count; i++) {
        const unsigned actions =
            find_actions(m->nearby, json_object_get(layouts, out->at[i]->folder));
        if ((actions & ~(1U << ERASURE_KEEP)) != 0) {
            out->at[kept++] = out->at[i];
        }
    }
    out->count = kept;
    return DR_OK;
}

struct search {
    struct dr_queue *queue;
    const struct dr_erasure *erasure;
    struct tombstones *tombstones; /* loaded for the first operation */
    bool is_held;                  /* so no further archive need be read */
    bool has_files;                /* some tier has files that the erasure concerns */
    json_t *found;
    struct dr_set named;  /* the files in `found` */
    struct dr_set listed; /* the folders that were compared with the record */
};

static void dr_auto_search(struct search *s)
{
    tombstones_destroy(s->tombstones);
    json_decref(s->found);
    dr_set_fini(&s->named);
    dr_set_fini(&s->listed);
}

static enum dr_code search_op(struct search *s, const struct dr_tier_op *tier,
                              const struct dr_op *op, struct dr_tier_files *out, struct dr_err *err)
{
    if (s->tombstones == nullptr) {
        DR_TRY(tombstones_add(s->queue, s->erasure, false, &s->tombstones, err));
    }
    return find_files(s->queue, s->tombstones, tier, op, out, err);
}

static void name_file(struct search *s, const char *place, const char *name, const char *reason)
{
    DR_AUTO(free) char *path = dr_asprintf("%s/%s", place, name);
    if (!dr_set_add_text(&s->named, path) || s->named.count > NAMED_FILES_MAX) {
        return;
    }
    dr_json_push(&s->found, json_pack("{s:o, s:o}", "file", dr_show_text_json(path), "reason",
                                      dr_show_text_json(reason)));
}

static json_t *take_found(struct search *s)
{
    if (s->named.count > NAMED_FILES_MAX) {
        dr_json_push(&s->found,
                     json_pack("{s:o, s:s}", "file",
                               json_sprintf("%zu more", s->named.count - NAMED_FILES_MAX), "reason",
                               "drover tier --files lists them"));
    }
    return json_incref(s->found);
}

/* ---- erasing ---- */

static enum dr_code guard_op(void *arg, const struct dr_tier_op *tier, const struct dr_op *op,
                             struct dr_err *err)
{
    struct search *s = arg;
    DR_AUTO(tier_files) struct dr_tier_files files = {};
    DR_TRY(search_op(s, tier, op, &files, err));
    if (op->id == 0 || files.count == 0 || s->is_held) {
        return DR_OK;
    }
    const enum dr_code rc = tier_guard_held_rows(s->queue, op, s->erasure, err);
    s->is_held = rc != DR_OK;
    return rc;
}

enum dr_code dr_tier_guard_erasure(struct dr_queue *q, const struct dr_erasure *e,
                                   struct dr_err *err)
{
    DR_AUTO(search) struct search s = {.queue = q, .erasure = e};
    return tier_each_op(q, nullptr, guard_op, &s, err);
}

static enum dr_code sync_op(struct tier_work *w, void *op_id, struct dr_err *err)
{
    return tier_sync_op(w, *(int64_t *)op_id, err);
}

/* A stale operation may have unfinished files, or be about to commit some that lack this erasure.
 */
static enum dr_code erase_in_op(void *arg, const struct dr_tier_op *tier, const struct dr_op *op,
                                struct dr_err *err)
{
    struct search *s = arg;
    DR_AUTO(tier_files) struct dr_tier_files files = {};
    struct tier_work w = {.queue = s->queue};
    int64_t op_id = op->id;
    int64_t erasures = 0;
    DR_TRY(search_op(s, tier, op, &files, err));
    DR_TRY(dr_queue_tier_erasures(s->queue, &erasures, err));
    const bool is_stale = tier->changes > 0 && s->tombstones->nearby != nullptr;
    if (op_id == 0 || tier->is_imported || tier->erasures == erasures ||
        (files.count == 0 && !is_stale)) {
        return DR_OK;
    }
    const enum dr_code rc = tier_work_in(&w, tier->place, sync_op, &op_id, err);
    if (rc != DR_CORRUPT) {
        return rc;
    }
    DR_AUTO(free)
    char *reason = dr_asprintf("the archive of operation %" PRId64 " is damaged", op_id);
    for (size_t i = 0; i < files.count; i++) {
        name_file(s, tier->place, files.at[i]->name, reason);
    }
    dr_err_clear(err);
    return DR_OK;
}

/* A replaced file that a crash has left may still have the people. */
static enum dr_code remove_leftovers(const struct search *s, struct dr_err *err)
{
    DR_AUTO(json) json_t *places = nullptr;
    DR_TRY(dr_queue_tier_places(s->queue, &places, err));
    DR_JSON_EACH (entry, places) {
        struct tier_work w = {.queue = s->queue};
        if (dr_json_get_integer(entry, "unsettled") > 0) {
            DR_TRY(tier_work_in(&w, dr_json_get_string(entry, "place"), nullptr, nullptr, err));
        }
    }
    return DR_OK;
}

enum dr_code dr_tier_erase(struct dr_queue *q, const struct dr_erasure *e, struct dr_err *err)
{
    DR_AUTO(search) struct search s = {.queue = q, .erasure = e, .found = json_array()};
    DR_TRY(tier_each_op(q, nullptr, erase_in_op, &s, err));
    DR_AUTO(json) json_t *unerased = take_found(&s);
    if (json_array_size(unerased) > 0) {
        DR_TRY(dr_erasure_doubt(
            q, e, &(struct dr_erasure_doubt){"tier_files", unerased, DR_TIER_DOUBT}, err));
    }
    return remove_leftovers(&s, err);
}

/* ---- what cannot be erased ---- */

/* An archive that was due before the erasure began is about to go. */
static bool will_wait_for(const struct dr_op *op, const struct dr_erasure *e)
{
    return op->id != 0 && (op->ended_at == 0 || op->archive_until > e->started_at);
}

static enum dr_code name_stray(struct tier_check *check, enum tier_fault fault, const char *name,
                               struct dr_tier_file *file, struct dr_err *err)
{
    if (fault == TIER_UNKNOWN && dr_tier_is_own_name(name)) {
        name_file(check->arg, dr_tier_place_name(check->io->place), name,
                  "another state wrote it, or this one before it was restored");
    }
    return DR_OK;
}

static enum dr_code name_strays(struct search *s, const char *place_name, const char *folder,
                                struct dr_err *err)
{
    DR_AUTO(tier_place) struct dr_tier_place *place = nullptr;
    DR_AUTO(free) char *path = dr_asprintf("%s/%s", place_name, folder);
    if (!dr_set_add_text(&s->listed, path)) {
        return DR_OK;
    }
    DR_TRY(dr_tier_place_open(place_name, &place, err));
    const struct dr_tier_io io = {.place = place};
    struct tier_check check = {s->queue, &io, .tell = name_stray, .arg = s};
    const enum dr_code rc = tier_check_table(&check, folder, err);
    dr_tier_files_fini(&check.files);
    return rc;
}

/* Every child of a table that the erasure deletes from is one of its places. So this one had
 * another name then, and no row of it is recognised. */
static bool is_unknown_child(struct erasure_place *places, const json_t *layouts,
                             const char *folder)
{
    const json_t *layout = json_object_get(layouts, folder);
    const json_t *root = json_object_get(layouts, dr_json_get_string(layout, "root"));
    return root != nullptr && find_actions(places, layout) == 0 &&
           (find_actions(places, root) & 1U << ERASURE_DELETE) != 0;
}

static enum dr_code name_unknown_children(struct search *s, const struct dr_tier_op *tier,
                                          struct dr_err *err)
{
    DR_AUTO(json) json_t *layouts = nullptr;
    DR_AUTO(tier_files) struct dr_tier_files files = {};
    DR_TRY(dr_queue_tier_layouts(s->queue, tier->place, &layouts, err));
    DR_TRY(dr_queue_tier_files_of(s->queue, tier->id, &files, err));
    for (size_t i = 0; i < files.count; i++) {
        if (is_unknown_child(s->tombstones->nearby, layouts, files.at[i]->folder)) {
            name_file(s, tier->place, files.at[i]->name,
                      "its table is a child of one in the map, but was renamed or dropped");
        }
    }
    return DR_OK;
}

static enum dr_code name_unerasable(void *arg, const struct dr_tier_op *tier,
                                    const struct dr_op *op, struct dr_err *err)
{
    struct search *s = arg;
    DR_AUTO(tier_files) struct dr_tier_files files = {};
    DR_TRY(search_op(s, tier, op, &files, err));
    DR_AUTO(free)
    char *reason =
        dr_asprintf(tier->is_imported ? "operation %" PRId64 " was imported without them"
                                      : "the archive of operation %" PRId64 " has expired",
                    tier->id);
    if (tier->is_imported && s->tombstones->nearby != nullptr) {
        name_file(s, tier->place, "*", reason);
    }
    for (size_t i = 0; i < files.count; i++) {
        struct dr_err why = {};
        if (!will_wait_for(op, s->erasure)) {
            name_file(s, tier->place, files.at[i]->name, reason);
        }
        if (name_strays(s, tier->place, files.at[i]->folder, &why) != DR_OK) {
            name_file(s, tier->place, files.at[i]->folder, why.msg);
        }
    }
    s->has_files |= files.count > 0;
    return files.count > 0 ? name_unknown_children(s, tier, err) : DR_OK;
}

enum dr_code dr_tier_find_unerasable(struct dr_queue *q, const struct dr_erasure *e, json_t **out,
                                     bool *has_files_out, struct dr_err *err)
{
    DR_AUTO(search) struct search s = {.queue = q, .erasure = e, .found = json_array()};
    const enum dr_code rc = tier_each_op(q, nullptr, name_unerasable, &s, err);
    *out = take_found(&s);
    *has_files_out = s.has_files;
    return rc;
}

/* ---- keeping archives ---- */

struct guard {
    struct dr_queue *queue;
    const struct dr_tier_op *tier;
    const struct dr_op *op;
};

static enum dr_code guard_for(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    const struct guard *g = arg;
    DR_AUTO(tombstones) struct tombstones *m = nullptr;
    DR_AUTO(tier_files) struct dr_tier_files files = {};
    int64_t erasures = 0;
    if (e->is_closed || e->state == DR_ERASURE_GIVEN_UP || !erasure_is_in_force(e) ||
        !will_wait_for(g->op, e)) {
        return DR_OK;
    }
    DR_TRY(dr_queue_tier_erasures(g->queue, &erasures, err));
    DR_TRY(tombstones_add(g->queue, e, false, &m, err));
    DR_TRY(find_files(g->queue, m, g->tier, g->op, &files, err));
    if (files.count == 0 || (e->is_closing && g->tier->erasures == erasures)) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "erasure %" PRId64 " needs the archive of operation %" PRId64
                   " to take its people out of the cold tier; drover subject finalize %" PRId64
                   " does that now",
                   e->op_id, g->op->id, e->op_id);
}

enum dr_code dr_tier_guard_archive(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    DR_AUTO(tier_op) struct dr_tier_op tier = {};
    DR_TRY(dr_queue_tier_op(q, op->id, &tier, err));
    if (!tier.has_parts || op->is_archive_expired) {
        return DR_OK;
    }
    return dr_queue_each_unsettled_erasure(q, guard_for, &(struct guard){q, &tier, op}, err);
}
