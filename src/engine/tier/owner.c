/* SPDX-License-Identifier: Apache-2.0 */
/* Who may write to a place, and how it passes to another installation.
 *
 * The state knows the files, so two installations in one place would each take the other's files
 * for strays. The place therefore names its owner. It also has a copy of the record. After a lost
 * state, an import takes from that copy each file whose archives are all here. The other files stay
 * unknown, and erasures name them. */
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json_build.h"
#include "base/words.h"
#include "engine/archive_registry/registry.h"
#include "engine/queue/generation.h"
#include "engine/tier/tier_private.h"

constexpr size_t DOCUMENT_BYTES_MAX = 256 * 1024 * 1024;
constexpr int STEP_SHIFT = 32; /* of the step in the number of a round */

/* {"installation", "state": the path of its queue, unless that is shared} */
static const char owner_name[] = "_drover/owner.json";
/* {"layouts": {FOLDER: layout}, "columns": [of files],
 *  "operations": {UID: {"facts", "has_returns"}},
 *  "files": {NAME: {"folder", "period", "columns": INDEX, "rows", "bytes", "checksum",
 *  "parts": [[UID, round, rows, groups, digest, checksum, taken_at, written_at]]}}} */
static const char record_name[] = "_drover/record.json";
/* [RECORD] of the earlier owners */
static const char inherited_name[] = "_drover/inherited.json";

/* ---- documents ---- */

/* *out is NULL if there is none. */
static enum dr_code load(struct dr_tier_place *place, const char *name, json_t **out,
                         struct dr_err *err)
{
    uint64_t bytes = 0;
    *out = nullptr;
    const enum dr_code rc = dr_tier_place_stat(place, name, &bytes, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    DR_AUTO(free)
    char *text = bytes > DOCUMENT_BYTES_MAX ? nullptr : dr_try_malloc((size_t)bytes + 1);
    if (text == nullptr) {
        return dr_fail_nomem(err);
    }
    DR_TRY(dr_tier_place_read(place, name, 0, text, (size_t)bytes, err));
    return dr_json_parse_upto(name, text, (size_t)bytes, DOCUMENT_BYTES_MAX, out, err);
}

static enum dr_code save(struct dr_tier_place *place, const char *name, const json_t *document,
                         struct dr_err *err)
{
    DR_AUTO(tier_upload) struct dr_tier_upload *upload = nullptr;
    DR_AUTO(free) char *text = document == nullptr ? nullptr : dr_json_text(document);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_tier_upload_create(place, name, &upload, err));
    DR_TRY(dr_tier_upload_write(upload, text, strlen(text), err));
    DR_TRY(dr_tier_upload_finish(upload, err));
    return dr_tier_place_trim(place, name, err);
}

/* ---- the owner ---- */

enum dr_code tier_check_owner(struct dr_queue *q, struct dr_tier_place *place, bool *is_claimed_out,
                              struct dr_err *err)
{
    DR_AUTO(json) json_t *owner = nullptr;
    DR_TRY(load(place, owner_name, &owner, err));
    const char *installation = dr_json_get_string(owner, "installation");
    bool is_own = owner == nullptr;
    DR_TRY(is_own || q == nullptr ? DR_OK
                                  : dr_queue_is_own_installation(q, installation, &is_own, err));
    /* A shared state claims anew what a folder has brought to it. */
    *is_claimed_out = q != nullptr && strcmp(installation, dr_queue_installation(q)) == 0;
    if (is_own) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "it belongs to another installation; choose another place. If that one's data "
                   "folder is lost, import its archives with drover archive import, or else remove "
                   "%s there",
                   owner_name);
}

/* NULL for a shared state. Free it. */
static char *name_state(struct dr_queue *q)
{
    DR_AUTO(free) char *folder = dr_path_absolute(dr_queue_data_dir(q));
    return dr_queue_is_shared(q) ? nullptr : dr_asprintf("%s/queue.db", folder);
}

static enum dr_code save_owner(struct tier_work *w, struct dr_err *err)
{
    DR_AUTO(free) char *state = name_state(w->queue);
    DR_AUTO(json)
    json_t *owner =
        json_pack("{s:s, s:s*}", "installation", dr_queue_installation(w->queue), "state", state);
    w->has_changes = true;
    w->is_claimed = true;
    return save(w->io.place, owner_name, owner, err);
}

enum dr_code tier_claim(struct tier_work *w, struct dr_err *err)
{
    bool is_claimed = false;
    DR_TRY(tier_check_owner(w->queue, w->io.place, &is_claimed, err));
    return is_claimed ? DR_OK : save_owner(w, err);
}

/* Step ids change in an import, so a record has the numbers of the segments instead. */
static int64_t shift_round(int64_t round, int64_t steps)
{
    return round == 0 ? 0 : round + steps * (INT64_C(1) << STEP_SHIFT);
}

/* ---- copying the record ---- */

struct copy {
    struct tier_work *work;
    json_t *columns, *operations, *files;
    json_t *known; /* {ID: [UID, the shift of its steps]} */
};

static void dr_auto_copy(struct copy *c)
{
    json_decref(c->columns);
    json_decref(c->operations);
    json_decref(c->files);
    json_decref(c->known);
}

static enum dr_code copy_op(struct copy *c, int64_t op_id, const json_t **known_out,
                            struct dr_err *err)
{
    struct dr_queue *q = c->work->queue;
    DR_AUTO(free) char *id = dr_asprintf("%" PRId64, op_id);
    DR_AUTO(tier_op) struct dr_tier_op tier = {};
    struct dr_op op;
    bool has_returns = false;
    *known_out = json_object_get(c->known, id);
    if (*known_out != nullptr) {
        return DR_OK;
    }
    DR_TRY(tier_find_archive(q, op_id, &op, err));
    json_t *known = op.id == 0 ? json_pack("[s, i]", "", 0)
                               : json_pack("[s, I]", op.uid,
                                           (json_int_t)dr_registry_location(q, &op).step_shift);
    *known_out = known;
    DR_TRY(dr_json_set(c->known, id, known, err));
    if (op.id == 0) {
        return DR_OK;
    }
    DR_TRY(dr_queue_tier_op(q, op_id, &tier, err));
    DR_TRY(dr_queue_tier_has_returns(q, op_id, &has_returns, err));
    return dr_json_set(c->operations, op.uid,
                       json_pack("{s:O, s:b}", "facts", tier.facts, "has_returns",
                                 has_returns || tier.is_imported),
                       err);
}

static enum dr_code copy_file(struct copy *c, const struct dr_tier_file *f, struct dr_err *err)
{
    const json_t *last = json_array_get(c->columns, json_array_size(c->columns) - 1);
    DR_AUTO(json) json_t *parts = json_array();
    if (!dr_is_same_text(json_string_value(last), f->columns)) {
        DR_TRY(dr_json_add(c->columns, json_string(f->columns), err));
    }
    for (const struct dr_tier_part *p = f->part; p < f->part + f->part_count; p++) {
        const json_t *op = nullptr;
        DR_TRY(copy_op(c, p->op_id, &op, err));
        const int64_t round = shift_round(p->round, -json_integer_value(json_array_get(op, 1)));
        DR_TRY(dr_json_add(parts,
                           json_pack("[O, I, I, I, I, I, I, I]", json_array_get(op, 0),
                                     (json_int_t)round, (json_int_t)p->rows, (json_int_t)p->groups,
                                     (json_int_t)p->digest, (json_int_t)p->checksum,
                                     (json_int_t)p->taken_at, (json_int_t)p->written_at),
                           err));
    }
    return dr_json_set(c->files, f->name,
                       json_pack("{s:s, s:i, s:I, s:I, s:I, s:I, s:O}", "folder", f->folder,
                                 "period", (int)f->period, "columns",
                                 (json_int_t)json_array_size(c->columns) - 1, "rows",
                                 (json_int_t)f->rows, "bytes", (json_int_t)f->bytes, "checksum",
                                 (json_int_t)f->checksum, "parts", parts),
                       err);
}

enum dr_code tier_copy_record(struct tier_work *w, struct dr_err *err)
{
    DR_AUTO(copy) struct copy c = {w, json_array(), json_object(), json_object(), json_object()};
    DR_AUTO(tier_files) struct dr_tier_files files = {};
    DR_TRY(dr_queue_tier_files(w->queue, w->lock.place, nullptr, &files, err));
    DR_TRY(files.count > 0 && !w->is_claimed ? tier_claim(w, err) : DR_OK); /* one of 0.6.0 */
    w->has_changes = false;
    if (files.count == 0 &&
        dr_tier_place_stat(w->io.place, inherited_name, &(uint64_t){}, nullptr) == DR_NOT_FOUND) {
        w->is_claimed = false;
        return dr_tier_place_remove(w->io.place, (const char *[]){record_name, owner_name}, 2, err);
    }
    for (size_t i = 0; i < files.count; i++) {
        DR_TRY(tier_go_on(w, err));
        DR_TRY(dr_queue_tier_parts(w->queue, w->lock.place, &files, files.at[i], err));
        DR_TRY(copy_file(&c, files.at[i], err));
    }
    DR_AUTO(json)
    json_t *record = json_pack("{s:O, s:O, s:O, s:O}", "layouts", w->layouts, "columns", c.columns,
                               "operations", c.operations, "files", c.files);
    return save(w->io.place, record_name, record, err);
}

/* ---- adopting ---- */

struct adoption {
    json_t *imported; /* {UID: [ID, the shift of its steps]} of the purges that are to be adopted */
    const char *by;
};

/* *out lists the records of the earlier owners, newest first. */
static enum dr_code inherit_records(struct tier_work *w, const struct adoption *a, json_t **out,
                                    struct dr_err *err)
{
    DR_AUTO(json) json_t *record = nullptr;
    DR_AUTO(json) json_t *owner = nullptr;
    DR_AUTO(free) char *own_state = name_state(w->queue);
    DR_TRY(load(w->io.place, inherited_name, out, err));
    DR_TRY(load(w->io.place, owner_name, &owner, err));
    bool is_own = false;
    DR_TRY(dr_queue_is_own_installation(w->queue, dr_json_get_string(owner, "installation"),
                                        &is_own, err));
    if (is_own) {
        return DR_OK;
    }
    const char *state = dr_json_get_text(owner, "state");
    if (state != nullptr && !dr_is_same_text(state, own_state) && access(state, F_OK) == 0) {
        return dr_fail(err, DR_REFUSED,
                       "its owner still has the state %s; if that is given up, remove it", state);
    }
    DR_TRY(load(w->io.place, record_name, &record, err));
    *out = *out != nullptr ? *out : json_array();
    if (record != nullptr && !json_equal(record, json_array_get(*out, 0))) {
        (void)json_array_insert(*out, 0, record);
        DR_TRY(save(w->io.place, inherited_name, *out, err));
    }
    DR_AUTO(free) char *line = dr_asprintf("adopted the cold tier %s", w->lock.place);
    DR_TRY(dr_queue_audit(w->queue, 0, a->by, line, err));
    return save_owner(w, err);
}

static uint64_t number_at(const json_t *part, size_t i)
{
    return (uint64_t)json_integer_value(json_array_get(part, i));
}

/* Appends the file with its parts, and returns it. NULL unless all its operations are imported. */
static struct dr_tier_file *parse_file(const struct adoption *a, const json_t *record,
                                       const char *name, struct dr_tier_files *files)
{
    const json_t *entry = json_object_get(json_object_get(record, "files"), name);
    const json_t *parts = json_object_get(entry, "parts");
    const json_t *columns =
        json_array_get(json_object_get(record, "columns"), dr_json_get_count(entry, "columns"));
    struct dr_tier_file *file = dr_tier_files_add(
        files,
        &(struct dr_tier_file){.name = name,
                               .folder = dr_json_get_string(entry, "folder"),
                               .period = (int32_t)dr_json_get_integer(entry, "period"),
                               .columns = dr_or_empty(json_string_value(columns)),
                               .rows = dr_json_get_count(entry, "rows"),
                               .bytes = dr_json_get_count(entry, "bytes"),
                               .checksum = (uint64_t)dr_json_get_integer(entry, "checksum")});
    file->part = dr_arena_array(files->arena, json_array_size(parts) + 1, sizeof *file->part);
    DR_JSON_EACH (part, parts) {
        const json_t *op = json_object_get(a->imported, json_string_value(json_array_get(part, 0)));
        if (op == nullptr) {
            files->count--;
            return nullptr;
        }
        file->part[file->part_count++] = (struct dr_tier_part){
            .op_id = (int64_t)number_at(op, 0),
            .round = shift_round((int64_t)number_at(part, 1), (int64_t)number_at(op, 1)),
            .rows = number_at(part, 2),
            .groups = number_at(part, 3),
            .digest = number_at(part, 4),
            .checksum = number_at(part, 5),
            .taken_at = (dr_wall_ms)number_at(part, 6),
            .written_at = (dr_wall_ms)number_at(part, 7)};
    }
    return file;
}

/* A name from the place must not lead out of it, since drover may remove the file one day. */
static bool is_plain_name(const char *name)
{
    return name[0] != '/' && strstr(name, "..") == nullptr && dr_tier_is_own_name(name);
}

/* Adds to `files` those that are adopted, and to `incomplete` the uids that have others. */
static enum dr_code choose_files(struct tier_work *w, struct adoption *a, const json_t *record,
                                 struct dr_tier_files *files, struct dr_set *incomplete,
                                 struct dr_err *err)
{
    DR_JSON_MEMBERS (name, entry, json_object_get(record, "files")) {
        uint64_t bytes = 0;
        DR_TRY(tier_go_on(w, err));
        const bool is_there = is_plain_name(name) &&
                              dr_tier_place_stat(w->io.place, name, &bytes, nullptr) == DR_OK &&
                              bytes == dr_json_get_count(entry, "bytes");
        if (is_there && parse_file(a, record, name, files) != nullptr) {
            continue;
        }
        DR_JSON_EACH (part, json_object_get(entry, "parts")) {
            (void)dr_set_add_text(incomplete,
                                  dr_or_empty(json_string_value(json_array_get(part, 0))));
        }
    }
    return DR_OK;
}

/* An operation that lacks a file, or whose restored rows are not known, is never projected. */
static enum dr_code adopt_record(struct tier_work *w, struct adoption *a, const json_t *record,
                                 struct dr_err *err)
{
    DR_AUTO(tier_files) struct dr_tier_files files = {};
    DR_AUTO(set) struct dr_set incomplete = {};
    DR_JSON_MEMBERS (folder, layout, json_object_get(record, "layouts")) {
        if (json_object_get(w->layouts, folder) == nullptr) {
            DR_TRY(dr_json_set(w->layouts, folder, json_incref(layout), err));
            DR_TRY(tier_save_layout(w, folder, layout, err));
        }
    }
    DR_TRY(choose_files(w, a, record, &files, &incomplete, err));

    DR_TRY(dr_queue_tier_add_files(w->queue, &w->lock, &files, err));
    w->has_changes = true;
    DR_JSON_MEMBERS (uid, entry, json_object_get(record, "operations")) {
        const json_t *op = json_object_get(a->imported, uid);
        if (op != nullptr && !dr_set_has_text(&incomplete, uid) &&
            !dr_json_get_flag(entry, "has_returns")) {
            DR_TRY(dr_queue_tier_adopt(w->queue, (int64_t)number_at(op, 0),
                                       json_object_get(entry, "facts"), err));
            (void)json_object_del(a->imported, uid);
        }
    }
    return DR_OK;
}

static enum dr_code adopt_place(struct tier_work *w, void *adoption, struct dr_err *err)
{
    DR_AUTO(json) json_t *records = nullptr;
    DR_TRY(inherit_records(w, adoption, &records, err));
    DR_JSON_EACH (record, records) {
        DR_TRY(adopt_record(w, adoption, record, err));
    }
    return DR_OK;
}

struct imports {
    struct dr_queue *queue;
    json_t *places; /* {PLACE: as adoption.imported} */
};

static enum dr_code note_imported(void *arg, const struct dr_tier_op *tier, const struct dr_op *op,
                                  struct dr_err *err)
{
    const struct imports *i = arg;
    if (!tier->is_imported || op->id == 0) {
        return DR_OK;
    }
    DR_AUTO(json)
    json_t *more = json_pack("{s:{s:[I, I]}}", tier->place, op->uid, (json_int_t)op->id,
                             (json_int_t)dr_registry_location(i->queue, op).step_shift);
    return json_object_update_recursive(i->places, more) == 0 ? DR_OK : dr_fail_text(err);
}

static json_t *describe_adoption(const char *place, const struct adoption *a, enum dr_code rc,
                                 const struct dr_err *why)
{
    const size_t left = json_object_size(a->imported);
    if (rc != DR_OK) {
        return json_sprintf("%s. Import again to adopt the tier", why->msg);
    }
    if (left == 0) {
        return json_sprintf("this installation has adopted the cold tier %s", place);
    }
    return json_sprintf("no rollback or erasure reaches the files that %zu operations have in the "
                        "cold tier %s; import its other archives, if there are any",
                        left, place);
}

/* A place that is not mounted, or has no owner, has no record either, and is not touched. */
static bool has_owner(const char *name)
{
    DR_AUTO(tier_place) struct dr_tier_place *place = nullptr;
    struct dr_err ignored = {};
    return dr_tier_place_open(name, &place, &ignored) == DR_OK &&
           dr_tier_place_stat(place, owner_name, &(uint64_t){}, &ignored) != DR_NOT_FOUND;
}

enum dr_code dr_tier_adopt(struct dr_queue *q, const char *by, json_t *answer, struct dr_err *err)
{
    json_t *notes = json_array();
    DR_TRY(dr_json_set(answer, "tiers", notes, err));
    DR_AUTO(json) json_t *places = json_object();
    DR_TRY(tier_each_op(q, nullptr, note_imported, &(struct imports){q, places}, err));
    DR_JSON_MEMBERS (place, imported, places) {
        struct tier_work w = {.queue = q, .is_adoption = true};
        struct adoption a = {.imported = imported, .by = by};
        struct dr_err why = {};
        const enum dr_code rc =
            has_owner(place) ? tier_work_in(&w, place, adopt_place, &a, &why) : DR_OK;
        DR_TRY(dr_json_add(notes, describe_adoption(place, &a, rc, &why), err));
    }
    return DR_OK;
}
