/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the steps of an imported operation: those that the manifest lists, and one for each other
 * segment, from its header. The segments say how far each has come, since the manifest may be from
 * the start of the run. Any thread. */
#include "engine/import/past_private.h"

#include <stdlib.h>
#include <string.h>

#include "archive/remote/remote.h"
#include "base/array.h"
#include "engine/archive_registry/inventory.h"
#include "engine/encryption/encryption.h"
#include "engine/plan/walk.h"
#include "sql/text/stored_moment.h"
#include "store/command_upgrade.h"

constexpr int STAGE_MAX = 100 * 1000; /* each of thousands of indices may have its own */
constexpr int STEP_SPAN_MAX = 100 * 1000 * 1000;
constexpr int LOST_FRAMES_MAX = 1000 * 1000; /* of a segment; each costs a reader memory */
constexpr size_t FRAME_BYTES_MIN = 40;

static const char undo_restore[] = "{\"do\":\"restore\"}";
static const char undo_lost[] = "{\"do\":\"lost\"}";

static void add_step(struct import_past *p, const struct dr_past_step *s)
{
    DR_ARRAY_GROW(p->step, p->op.step_count, p->step_room);
    p->step[p->op.step_count++] = *s;
}

static int compare_steps(const void *a, const void *b)
{
    const int64_t x = ((const struct dr_past_step *)a)->plan.number;
    const int64_t y = ((const struct dr_past_step *)b)->plan.number;
    return (x > y) - (x < y);
}

static enum dr_code sort_steps(struct import_past *p, struct dr_err *err)
{
    const size_t count = p->op.step_count;
    if (count > 0) {
        qsort(p->step, count, sizeof *p->step, compare_steps);
    }
    for (size_t i = 0; i < count; i++) {
        const int64_t number = p->step[i].plan.number;
        if (number <= (i == 0 ? 0 : p->step[i - 1].plan.number) ||
            number - p->step[0].plan.number >= STEP_SPAN_MAX) {
            return import_past_refuse(p, "step", err);
        }
    }
    return DR_OK;
}

/* ---- from the manifest ---- */

/* Unless the operation is done, nothing says which commands have run. Their undo is harmless if
 * they have not. */
static enum dr_code take_listed(struct import_past *p, const char *member, struct dr_err *err)
{
    const json_t *list = json_object_get(p->manifest.facts, member);
    DR_JSON_EACH (j, list) {
        const char *kind = dr_json_get_string(j, "kind");
        struct dr_past_step s = {.plan = {.number = dr_json_get_integer(j, "step"),
                                          .kind = DR_STEP_COMMAND,
                                          .node = dr_json_get_string(j, "node"),
                                          .query = dr_json_get_string(j, "command"),
                                          .rollback_query = dr_json_get_string(j, "rollback"),
                                          .title = dr_json_get_string(j, "title"),
                                          .stage = (uint32_t)registry_count(j, "stage"),
                                          .estimated = registry_count(j, "estimated")},
                                 .done = registry_count(j, "done"),
                                 .undone = registry_count(j, "undone"),
                                 .frames = registry_count(j, "frames")};
        if ((kind[0] != '\0' && !dr_step_kind_parse(kind, &s.plan.kind)) ||
            registry_count(j, "stage") > STAGE_MAX || s.plan.rollback_query[0] == '\0' ||
            s.plan.node[0] == '\0' || strlen(s.plan.node) >= DR_NAME_BYTES) {
            return import_past_refuse(p, member, err);
        }
        if (kind[0] == '\0' && strstr(s.plan.rollback_query, "***") != nullptr) {
            import_past_warn(
                p, "hidden_command",
                "the manifest hides a part of the command that undoes \"%.200s\" as if "
                "it were a password; do that by hand before the rollback",
                s.plan.title);
            s.plan.rollback_query = DR_PLAN_UNDO_NOTHING;
        }
        if (s.plan.kind == DR_STEP_COMMAND) {
            const char *url = p->op.put.store_url;
            s.plan.query = dr_store_upgrade_commands(url, s.plan.query, p->arena);
            s.plan.rollback_query = dr_store_upgrade_commands(url, s.plan.rollback_query, p->arena);
        }
        s.has_begun = p->op.status == DR_O_DONE || s.done > 0 || s.plan.kind == DR_STEP_COMMAND;
        s.frames = s.frames < LOST_FRAMES_MAX ? s.frames : LOST_FRAMES_MAX;
        add_step(p, &s);
    }
    return DR_OK;
}

/* ---- from a segment's header ---- */

/* Takes the reference to `j`. NULL if a text is not UTF-8. */
static const char *keep_json(struct import_past *p, json_t *j)
{
    DR_AUTO(free) char *text = j == nullptr ? nullptr : dr_json_text_in_order(j);
    const char *kept = text == nullptr ? nullptr : dr_arena_strdup(p->arena, text);
    json_decref(j);
    return kept;
}

/* Format 1 and very long commands leave the command out. A rollback needs little of it. */
static json_t *guess_command(const struct import_past *p, const json_t *context)
{
    const json_t *job = json_object_get(p->manifest.facts, "job");
    const bool has_spec = json_object_get(job, "where") != nullptr ||
                          dr_stored_moment_of(job).written_where != nullptr;
    return json_pack("{s:{s:s, s:s, s:s, s:i, s:s*}}", "range", "access", "scan", "collection",
                     dr_json_get_string(context, "collection"), "node",
                     dr_json_get_string(context, "node"), "epoch", 0, "spec",
                     has_spec ? "request" : nullptr);
}

/* The forms of a context are in docs/reference/archive-format.md. False if a text is not UTF-8. */
static bool describe_step(struct import_past *p, json_t *context, struct dr_plan_step *s)
{
    const char *collection = dr_json_get_string(context, "collection");
    const char *command = dr_json_get_string(context, "command");
    if (strcmp(dr_json_get_string(context, "family"), "erase") == 0) {
        s->query = keep_json(p, json_incref(context));
        s->rollback_query = json_object_set_new(context, "family", json_string("restore")) == 0
                                ? keep_json(p, json_incref(context))
                                : nullptr;
        s->title = "delete, children before parents";
    } else if (collection[0] != '\0' && dr_json_get_string(context, "node")[0] != '\0') {
        s->node = dr_arena_strdup(p->arena, dr_json_get_string(context, "node"));
        s->query = command[0] != '\0' ? dr_arena_strdup(p->arena, command)
                                      : keep_json(p, guess_command(p, context));
        s->rollback_query = undo_restore;
        s->title = dr_arena_printf(p->arena, "delete %s on %s", collection,
                                   dr_json_get_string(context, "node"));
    }
    return s->node != nullptr && s->query != nullptr && s->rollback_query != nullptr &&
           s->title != nullptr;
}

static enum dr_code read_step(struct import_past *p, const char *context_text,
                              struct dr_plan_step *s, struct dr_err *err)
{
    DR_AUTO(json) json_t *context = dr_json_parse_stored(context_text, strlen(context_text));
    return describe_step(p, context, s) ? DR_OK : dr_fail_text(err);
}

/* ---- from a segment's frames ---- */

/* What a frame without a certain note may have deleted. */
static enum dr_code count_doubtful(struct dr_archive_reader *r, uint64_t n, uint64_t *sum,
                                   struct dr_err *err)
{
    const struct dr_archive_item *item = nullptr;
    uint64_t count = 0;
    enum dr_code rc = dr_archive_read(r, n, &item, &count, err);
    const char *schema = dr_archive_schema(r);
    if (rc == DR_CORRUPT) {
        *sum += dr_archive_frame_at(r, n).count;
        dr_err_clear(err);
        return DR_OK;
    }
    if (schema == nullptr || strcmp(schema, "{\"encoding\":\"part\"}") != 0) {
        for (uint64_t i = 0; i < count; i++) {
            *sum += item[i].guess != DR_ARCHIVE_STAYED;
        }
    }
    return rc;
}

/* The frames after the last certain one are left in doubt, and the rollback asks the store. */
static enum dr_code count_items(struct dr_archive_reader *r, uint64_t known_frames,
                                struct dr_past_step *s, struct dr_err *err)
{
    s->done = 0;
    s->frames = known_frames;
    for (uint64_t n = known_frames; n < dr_archive_frame_count(r); n++) {
        const struct dr_archive_frame f = dr_archive_frame_at(r, n);
        s->frames = f.deleted + f.stayed > 0 ? n + 1 : s->frames;
    }
    for (uint64_t n = 0; s->plan.kind == DR_STEP_ERASE && n < s->frames; n++) {
        const struct dr_archive_frame f = dr_archive_frame_at(r, n);
        s->done += f.deleted;
        if (f.deleted + f.stayed == 0) {
            DR_TRY(count_doubtful(r, n, &s->done, err));
        }
    }
    s->undone = 0;
    return DR_OK;
}

/* ---- segments ---- */

struct survey {
    struct import_past *past;
    struct dr_inventory inventory; /* only its place and `found` */
    struct dr_cipher_key key;
    size_t listed_count; /* of steps; they are sorted */
    bool has_ranges;
    int64_t first_damaged; /* the number of an erase step, or 0 */
};

static struct dr_past_step *find_step(const struct import_past *p, size_t count, int64_t number)
{
    const struct dr_past_step key = {.plan.number = number};
    return count == 0 ? nullptr : bsearch(&key, p->step, count, sizeof key, compare_steps);
}

static enum dr_code read_segment(struct survey *v, const struct dr_archive_object *known,
                                 bool is_listed, struct dr_past_step *s, struct dr_err *err)
{
    struct dr_archive_reader *r = nullptr;
    struct dr_archive_location location = v->past->location;
    location.step_id = known->id;
    enum dr_code rc = dr_archive_read_open(
        &location, &(struct dr_archive_known){.frames = known->frames, .bytes = known->bytes}, &r,
        err);
    if (r == nullptr) {
        return rc;
    }
    s->bytes = dr_archive_summary(r).bytes;
    if (!is_listed) {
        rc = read_step(v->past, dr_archive_context(r), &s->plan, err);
    }
    if (rc == DR_OK &&
        !(is_listed && v->has_ranges && v->past->has_ended && s->bytes == known->bytes)) {
        rc = count_items(r, known->frames, s, err);
    }
    dr_archive_read_close(r);
    return rc;
}

static void note_damage(struct survey *v, const struct dr_past_step *s, const struct dr_err *why)
{
    struct import_past *p = v->past;
    const char *name = strstr(why->msg, "/step-");
    if (!p->is_damaged) { /* the message may name the copy */
        import_past_warn(p, "damaged", "%s%s", name != nullptr ? p->shown : "",
                         name != nullptr ? name : why->msg);
    }
    p->is_damaged = true;
    if (v->first_damaged == 0 && s->plan.kind == DR_STEP_ERASE) {
        v->first_damaged = s->plan.number;
    }
}

static enum dr_code take_segment(struct survey *v, const struct dr_archive_object *known,
                                 struct dr_err *err)
{
    struct import_past *p = v->past;
    /* A bucket has checked its objects, and reading them all could take hours. */
    struct dr_archive_portion all = {
        .bytes = dr_remote_is_repository(&p->location.repository) ? 0 : UINT64_MAX};
    struct dr_archive_summary found;
    struct dr_err why = {};
    struct dr_past_step other = {.plan = {.number = known->id,
                                          .kind = DR_STEP_ERASE,
                                          .stage = DR_STAGE_ERASE,
                                          .node = "main",
                                          .query = "{}",
                                          .rollback_query = undo_lost,
                                          .title = "delete; the segment's header is lost"}};
    struct dr_past_step *listed = find_step(p, v->listed_count, known->id);
    struct dr_past_step *s = listed != nullptr ? listed : &other;
    const enum dr_code checked = dr_inventory_check(&v->inventory, known, &all, &found, &why);
    if (checked != DR_OK && checked != DR_CORRUPT && checked != DR_CONFLICT) {
        return dr_fail_as(err, checked, &why);
    }
    /* Another operation's, or a crash at its creation has left nothing. */
    if (known->bytes == 0 && (checked == DR_CONFLICT || (checked == DR_OK && found.frames == 0))) {
        return DR_OK;
    }
    enum dr_code rc = DR_OK;
    s->has_begun = true;
    s->bytes = known->bytes;
    if (checked != DR_CONFLICT) {
        rc = read_segment(v, known, listed != nullptr, s, err);
    }
    if (checked != DR_OK) {
        note_damage(v, s, &why);
    }
    p->bytes += found.is_missing ? 0 : found.bytes;
    s->plan.estimated = listed != nullptr ? s->plan.estimated : s->done;
    DR_TRY(rc);
    if (listed == nullptr) { /* the manifest's commands are sealed already */
        DR_TRY(dr_encryption_seal_step(&v->key, p->arena, &s->plan, err));
        add_step(p, s);
    }
    return DR_OK;
}

static enum dr_code take_segments(struct survey *v, struct dr_err *err)
{
    const struct dr_archive_objects *listed = &v->past->manifest.objects;
    const struct dr_archive_objects *found = &v->inventory.found;
    for (size_t i = 0; i < listed->count; i++) {
        const struct dr_archive_object *o = &listed->at[i];
        const struct dr_archive_object *file = dr_archive_objects_find(found, o->id);
        if (o->id <= (i == 0 ? 0 : o[-1].id) || o->bytes > INT64_MAX / 2 ||
            o->frames > LOST_FRAMES_MAX + (file == nullptr ? 0 : file->bytes / FRAME_BYTES_MIN)) {
            return import_past_refuse(v->past, "objects", err);
        }
    }
    for (size_t i = 0; i < listed->count; i++) {
        DR_TRY(take_segment(v, &listed->at[i], err));
    }
    for (size_t i = 0; i < found->count; i++) {
        if (dr_archive_objects_find(listed, found->at[i].id) == nullptr) {
            DR_TRY(take_segment(v, &(struct dr_archive_object){.id = found->at[i].id}, err));
        }
    }
    return DR_OK;
}

/* Where the manifest has only totals: what no frame accounts for was in a damaged segment. */
static void settle_counts(const struct survey *v)
{
    struct import_past *p = v->past;
    const uint64_t done = registry_count(p->manifest.facts, "items_done");
    const bool is_rolled_back = p->op.status == DR_O_ROLLED_BACK;
    uint64_t undone = registry_count(p->manifest.facts, "items_undone");
    struct dr_past_step *damaged = find_step(p, p->op.step_count, v->first_damaged);
    for (size_t i = 0; i < p->op.step_count; i++) {
        p->items += p->step[i].done;
    }
    if (damaged != nullptr && !v->has_ranges && done > p->items &&
        (undone == 0 || is_rolled_back)) {
        damaged->done += done - p->items;
        p->items = done;
    }
    for (size_t i = 0; i < p->op.step_count; i++) {
        struct dr_past_step *s = &p->step[i];
        if (!is_rolled_back || !v->has_ranges) {
            s->undone = !is_rolled_back ? 0 : s->done < undone ? s->done : undone;
            undone -= s->undone;
        }
    }
}

static enum dr_code take_steps(struct survey *v, struct dr_err *err)
{
    struct import_past *p = v->past;
    DR_TRY(dr_data_key_load(&p->location, &v->key, err));
    DR_TRY(take_listed(p, "commands", err));
    DR_TRY(take_listed(p, "ranges", err));
    DR_TRY(sort_steps(p, err));
    v->listed_count = p->op.step_count;
    DR_TRY(dr_archive_list_segments(&p->location, &v->inventory.found, err));
    DR_TRY(take_segments(v, err));
    DR_TRY(sort_steps(p, err));
    if (p->op.step_count == 0) { /* nothing was deleted, and no step is listed */
        const struct dr_past_step none = {.plan = {.number = 1,
                                                   .kind = DR_STEP_COMMAND,
                                                   .node = "main",
                                                   .query = "{}",
                                                   .rollback_query = DR_PLAN_UNDO_NOTHING,
                                                   .title = "nothing was archived"}};
        add_step(p, &none);
    }
    settle_counts(v);
    return DR_OK;
}

enum dr_code import_past_survey(struct import_past *p, struct dr_err *err)
{
    struct survey v = {.past = p,
                       .inventory.location = p->location,
                       .has_ranges = json_is_array(json_object_get(p->manifest.facts, "ranges"))};
    const enum dr_code rc = take_steps(&v, err);
    p->op.step = p->step;
    dr_inventory_fini(&v.inventory);
    dr_cipher_key_wipe(&v.key);
    return rc;
}
