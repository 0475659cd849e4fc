/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the archives: their sizes, a share of the bytes, expiry, owners and free space. Runs on
 * the caller's thread.
 *
 * A check covers the archives that health_rotation.c chooses, and reads their bytes in a slower
 * rotation. Frames that were damaged are read at every check until they are whole again. An archive
 * in a bucket is judged by the census, and opened only in its turn or if it was damaged. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/remote/remote.h"
#include "base/file.h"
#include "base/json_build.h"
#include "base/set.h"
#include "engine/archive_registry/folders.h"
#include "engine/archive_registry/inventory.h"
#include "engine/archive_view/census.h"
#include "engine/encryption/encryption.h"
#include "engine/expiry/expiry.h"
#include "engine/import/import.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/cause.h"
#include "engine/operation/steer.h"
#include "management/health_private.h"
#include "management/health_rotation.h"

constexpr int DETAILS_MAX = 1000;
constexpr int REMEMBERED_MAX = 100;
/* of opening a segment in a bucket while somebody waits */
constexpr size_t BRIEF_COST_BYTES = 8 * 1024 * 1024;
constexpr int BRIEF_FRAMES_MAX = 32; /* opening a segment costs a request for each frame */
constexpr size_t SPACE_WARNING_BYTES = 256 * 1024 * 1024;
constexpr size_t WHEN_BYTES = 32;

static const dr_wall_ms grace_ms = 60LL * 60 * 1000;

enum topic { DAMAGED, OVERDUE, ORPHANED, OUTDATED, LOCKED, UNREACHABLE, TOPICS };

static const struct {
    const char *type;
    bool is_issue;
    const char *advice;
} topics[TOPICS] = {
    [DAMAGED] = {"damaged_archives", true,
                 "drover archive verify OPERATION lists the files; restore them from a backup. "
                 "drover health --recover writes a lost manifest again"},
    [OVERDUE] =
        {"overdue_archives", false,
         "check that the clock is right, then drover archive expire --due removes them. If "
         "a rollback has left items out, repeat it, or run drover archive expire OPERATION"},
    [ORPHANED] = {"orphaned_archives", false,
                  "the state does not know these, so drover never removes them; "
                  "drover archive import PATH makes them known again, or delete them yourself"},
    [OUTDATED] = {"outdated_queue", false,
                  "queue.db is older than these archives; drover run OPERATION or drover rollback "
                  "OPERATION brings it up to date"},
    [LOCKED] = {"locked_archives", false,
                "without their key these cannot be rolled back, and only their checksums were "
                "checked; name the key file with --key-file"},
    [UNREACHABLE] =
        {"unreachable_archives", true,
         "the bucket does not answer or refuses access, so its archives were not checked; "
         "purges and rollbacks need it too"},
};

struct look {
    struct dr_queue *queue;
    dr_wall_ms now;
    struct dr_rotation turn;
    struct dr_id_set known; /* the operations that the queue has */
    struct dr_census census;
    struct dr_set reported_urls; /* those that are reported as unreachable */
    json_t *details[TOPICS];
    uint64_t count[TOPICS];
    uint64_t checked; /* archives */
};

static void add_detail(struct look *l, enum topic topic, json_t *detail)
{
    if (topic != UNREACHABLE) {
        dr_rotation_note(&l->turn, dr_json_get_integer(detail, "operation"));
    }
    if (l->count[topic]++ < DETAILS_MAX) {
        dr_json_push(&l->details[topic], detail);
    } else {
        json_decref(detail);
    }
}

static json_t *describe_folder(const struct dr_archive_location *location)
{
    char path[DR_REPOSITORY_PATH_BYTES];
    return json_pack("{s:I, s:o?}", "operation", (json_int_t)location->op_id, "path",
                     json_string(dr_archive_folder_path(location, path, sizeof path)));
}

/* --- damage ----------------------------------------------------------------------------------- */

/* The first thing that is wrong with an operation's archive. */
struct harm {
    uint64_t segments;
    int64_t step_id;
    struct dr_err error;
};

static enum dr_code read_share(struct look *l, const struct dr_inventory *v,
                               const struct dr_archive_object *expected,
                               struct dr_archive_portion *portion, struct dr_err *why)
{
    struct dr_archive_summary summary = {};
    const bool is_resumed =
        v->location.op_id == l->turn.from.op_id && expected->id == l->turn.from.step_id;
    *portion = (struct dr_archive_portion){.frame = is_resumed ? (uint64_t)l->turn.from.frame : 0,
                                           .bytes = l->turn.budget_bytes};
    enum dr_code rc =
        portion->bytes == 0 ? DR_OK : dr_inventory_check(v, expected, portion, &summary, why);
    if (rc == DR_OK && (l->turn.budget_bytes == 0 || portion->frame < summary.frames)) {
        l->turn.next = (struct dr_rotation_position){v->location.op_id, expected->id,
                                                     (json_int_t)portion->frame};
    }
    const uint64_t cost = !dr_remote_is_repository(&v->location.repository) ? DR_SEGMENT_COST_BYTES
                          : l->turn.is_brief                                ? BRIEF_COST_BYTES
                                                                            : DR_BUCKET_COST_BYTES;
    l->turn.budget_bytes = portion->bytes > cost ? portion->bytes - cost : 0;
    return rc;
}

static enum dr_code check_segment(struct look *l, const struct dr_inventory *v,
                                  const struct dr_archive_object *expected, struct harm *harm,
                                  struct dr_err *err)
{
    char key[2 * WHEN_BYTES];
    struct dr_archive_summary summary;
    struct dr_err why = {};
    (void)snprintf(key, sizeof key, "%" PRId64 "/%" PRId64, v->location.op_id, expected->id);
    const json_t *remembered = json_object_get(l->turn.was_damaged, key);
    const struct dr_archive_object *found = dr_archive_objects_find(&v->found, expected->id);
    struct dr_archive_portion portion = {.frame = (uint64_t)json_integer_value(remembered),
                                         .bytes = 1};
    const bool is_cut = found == nullptr || found->bytes < expected->bytes;
    const bool is_resized = is_cut || (found->bytes > expected->bytes && expected->has_checksum);
    enum dr_code rc = remembered != nullptr || is_resized
                          ? dr_inventory_check(v, expected, &portion, &summary, &why)
                          : DR_OK;
    if (rc == DR_OK && dr_rotation_is_read_next(&l->turn, v->location.op_id, expected->id)) {
        rc = read_share(l, v, expected, &portion, &why);
    }
    if (!dr_inventory_is_damage(&v->location.repository, rc)) {
        return rc == DR_OK ? DR_OK : dr_fail_as(err, rc, &why);
    }
    if (harm->segments++ == 0) {
        harm->step_id = expected->id;
        harm->error = why;
    }
    if (!is_cut && json_object_size(l->turn.is_damaged) < REMEMBERED_MAX) {
        dr_json_put(&l->turn.is_damaged, key, json_integer((json_int_t)portion.damaged_frame));
    }
    return DR_OK;
}

/* Somebody may have removed it on purpose during this check. */
static bool is_still_kept(const struct look *l, int64_t op_id)
{
    struct dr_op op;
    enum dr_code rc = dr_queue_op(l->queue, op_id, &op, nullptr);
    return rc == DR_OK ? !op.is_archive_expired : rc != DR_NOT_FOUND;
}

static void add_harm(struct look *l, const struct dr_archive_location *location,
                     const struct harm *harm)
{
    json_t *detail = describe_folder(location);
    json_t *error = json_string(harm->error.msg);
    dr_json_put(&detail, "segments", json_integer((json_int_t)harm->segments));
    dr_json_put(&detail, "step", harm->step_id == 0 ? json_null() : json_integer(harm->step_id));
    dr_json_put(&detail, "error", error != nullptr ? error : json_null());
    add_detail(l, DAMAGED, detail);
}

static void tell_harm(struct look *l, const struct dr_archive_location *location,
                      const struct harm *harm)
{
    char key[WHEN_BYTES];
    if (harm->error.code == DR_OK || !is_still_kept(l, location->op_id)) {
        return;
    }
    add_harm(l, location, harm);
    if (dr_remote_is_repository(&location->repository) &&
        json_object_size(l->turn.is_damaged) < REMEMBERED_MAX) {
        (void)snprintf(key, sizeof key, "%" PRId64 "/0", location->op_id);
        dr_json_put(&l->turn.is_damaged, key, json_integer(0));
    }
}

static enum dr_code check_contents(struct look *l, const struct dr_op *op,
                                   const struct dr_inventory *v, struct dr_err *err)
{
    struct harm harm = {.error = v->manifest_error};
    if (dr_encryption_check(l->queue, op, nullptr) == DR_REFUSED) {
        add_detail(l, LOCKED, describe_folder(&v->location));
    }
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < v->expected.count; i++) {
        rc = check_segment(l, v, &v->expected.at[i], &harm, err);
    }
    tell_harm(l, &v->location, &harm);
    return rc;
}

/* --- owners and expiry ------------------------------------------------------------------------ */

static bool has_own_segment(const struct dr_inventory *v)
{
    struct dr_archive_location location = v->location;
    for (size_t i = 0; i < v->expected.count; i++) {
        location.step_id = v->expected.at[i].id;
        if (dr_archive_objects_find(&v->found, location.step_id) != nullptr &&
            dr_archive_check_owner(&location, nullptr) != DR_CONFLICT) {
            return true;
        }
    }
    return false;
}

static bool may_expire(const struct look *l, const struct dr_op *op)
{
    return dr_registry_is_due(op, l->now) &&
           dr_legal_hold_guard_archive(l->queue, op, nullptr) != DR_REFUSED;
}

/* Nothing removes such an archive, so a person must be told. */
static bool is_kept_past_its_time(const struct look *l, const struct dr_op *op)
{
    return dr_cause_keeps_archive(op) && op->archive_until > 0 &&
           op->archive_until <= l->now - grace_ms &&
           dr_legal_hold_guard_archive(l->queue, op, nullptr) != DR_REFUSED;
}

static void tell_overdue(struct look *l, const struct dr_op *op,
                         const struct dr_archive_location *location)
{
    char when[WHEN_BYTES];
    json_t *detail = describe_folder(location);
    dr_json_put(&detail, "until", json_string(dr_wall_text(op->archive_until, when, sizeof when)));
    add_detail(l, OVERDUE, detail);
}

static enum dr_code judge_archive(struct look *l, const struct dr_op *op,
                                  const struct dr_inventory *v, struct dr_err *err)
{
    const bool is_kept = op->archive_until != 0 && !op->is_archive_expired;
    const bool is_due = may_expire(l, op);
    const bool is_late = op->is_archive_expired || is_kept_past_its_time(l, op) ||
                         (is_due && dr_registry_is_due(op, l->now - grace_ms));
    if (v->unknown_segments > 0 || (!is_kept && v->found.count > 0 && !has_own_segment(v))) {
        add_detail(l, ORPHANED, describe_folder(&v->location));
    }
    if (is_kept && v->is_queue_behind) {
        add_detail(l, OUTDATED, describe_folder(&v->location));
    } else if (is_late && has_own_segment(v)) {
        tell_overdue(l, op, &v->location);
    }
    return is_kept && !is_due ? check_contents(l, op, v, err) : DR_OK;
}

static enum dr_code open_archive(struct look *l, const struct dr_op *op, struct dr_err *err)
{
    DR_AUTO(inventory) struct dr_inventory v = {};
    struct harm harm = {};
    enum dr_code rc = dr_inventory_take(l->queue, op, &v, &harm.error);
    if (rc == DR_OK) {
        rc = judge_archive(l, op, &v, &harm.error);
    } else if (dr_inventory_is_damage(&v.location.repository, rc)) {
        tell_harm(l, &v.location, &harm);
        rc = DR_OK;
    }
    if (rc != DR_OK && rc != DR_NOMEM && op->origin.archive_url[0] != '\0') {
        dr_census_note_failure(&l->census, op->origin.archive_url, &harm.error);
        return DR_OK;
    }
    return rc == DR_OK ? DR_OK : dr_fail_as(err, rc, &harm.error);
}

/* --- buckets ---------------------------------------------------------------------------------- */

/* Whether reading has found damage in the archive before. `keeps` carries that to the next check.
 */
static bool recall_damage(struct look *l, int64_t op_id, bool keeps)
{
    bool is_found = false;
    DR_JSON_MEMBERS (key, frame, l->turn.was_damaged) {
        const bool is_own = strtoll(key, nullptr, 10) == op_id;
        is_found |= is_own;
        if (is_own && keeps) {
            dr_json_put(&l->turn.is_damaged, key, json_incref(frame));
        }
    }
    return is_found;
}

/* Ends this check's reading if nothing is left of its share. A brief check leaves large segments to
 * the scheduled ones, if those take place. */
static bool takes_turn(struct look *l, int64_t op_id, const struct dr_census_entry *e)
{
    if (e->expected.count == 0 || !dr_rotation_is_read_next(&l->turn, op_id, INT64_MAX)) {
        return false;
    }
    const bool is_large = e->frames > BRIEF_FRAMES_MAX * e->expected.count;
    if (l->turn.budget_bytes == 0 ||
        (l->turn.is_brief && is_large && l->now - l->turn.share_at < DR_DAY_MS)) {
        l->turn.next = op_id == l->turn.from.op_id ? l->turn.from
                                                   : (struct dr_rotation_position){.op_id = op_id};
    }
    return l->turn.next.op_id == 0;
}

static void tell_losses(struct look *l, const struct dr_census_entry *e)
{
    char path[DR_REPOSITORY_PATH_BYTES];
    struct harm harm = {.segments = e->lacks_key ? e->expected.count : e->lost_segments,
                        .step_id = e->lost_step};
    (void)dr_fail(&harm.error, DR_CORRUPT, "%s: %s",
                  dr_archive_folder_path(&e->folder.location, path, sizeof path),
                  e->lost_segments > 0 ? "a segment is missing or too short"
                  : e->lacks_key       ? "the key is missing or damaged"
                                       : "the manifest is missing");
    add_harm(l, &e->folder.location, &harm);
}

static enum dr_code judge_listed(struct look *l, const struct dr_op *op,
                                 const struct dr_census_entry *e, struct dr_err *err)
{
    const struct dr_remote_folder *f = &e->folder;
    const bool may_be_outdated = op->count[DR_S_CREATED] + op->count[DR_S_CANCELLED] > 0 &&
                                 op->count[DR_S_LEASED] == 0 &&
                                 f->segments.count > e->expected.count;
    if (may_expire(l, op)) {
        if (dr_registry_is_due(op, l->now - grace_ms) &&
            (f->is_listed ? f->segments.count : e->expected.count) > 0) {
            tell_overdue(l, op, &f->location);
        }
        return DR_OK;
    }
    if (dr_census_losses(e) > 0) {
        (void)recall_damage(l, op->id, true);
        tell_losses(l, e);
    } else if (takes_turn(l, op->id, e) || recall_damage(l, op->id, false) || may_be_outdated) {
        return open_archive(l, op, err);
    }
    if (e->is_locked) {
        add_detail(l, LOCKED, describe_folder(&f->location));
    }
    if (is_kept_past_its_time(l, op)) {
        tell_overdue(l, op, &f->location);
    }
    return DR_OK;
}

static enum dr_code look_in_bucket(struct look *l, const struct dr_op *op, struct dr_err *err)
{
    const char *url = op->origin.archive_url;
    const struct dr_census_entry *e = dr_census_find(&l->census, op->id);
    enum dr_code rc = DR_OK;
    if (json_object_get(l->census.unreachable, url) == nullptr) {
        rc = e != nullptr && !op->is_archive_expired ? judge_listed(l, op, e, err) : DR_OK;
    } else if (e != nullptr && dr_census_losses(e) > 0 && !op->is_archive_expired &&
               !may_expire(l, op)) {
        tell_losses(l, e); /* it was listed before the failure */
    }
    json_t *why = json_object_get(l->census.unreachable, url);
    if (why != nullptr) {
        (void)recall_damage(l, op->id, true);
    }
    if (why != nullptr && dr_set_add_text(&l->reported_urls, url)) {
        const struct dr_archive_location location = dr_registry_location(l->queue, op);
        json_t *detail = describe_folder(&location);
        dr_json_put(&detail, "error", json_incref(why));
        add_detail(l, UNREACHABLE, detail);
    }
    return rc;
}

/* --- all archives ----------------------------------------------------------------------------- */

static enum dr_code look_at_op(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct look *l = arg;
    const bool has_archive =
        op->archive_until != 0 && !op->is_archive_expired && op->started_at != 0;
    dr_id_set_add(&l->known, op->id);
    if (!dr_rotation_covers(&l->turn, op->id)) {
        return DR_OK;
    }
    if (dr_registry_is_left_in_bucket(op, l->now - grace_ms)) {
        const struct dr_archive_location location = dr_registry_location(l->queue, op);
        add_detail(l, OVERDUE, describe_folder(&location));
    }
    if (!has_archive && !dr_registry_has_folder(l->queue, op->id)) {
        return DR_OK;
    }
    l->checked += has_archive && op->items_done > 0 && !op->has_children;
    return op->origin.archive_url[0] != '\0' ? look_in_bucket(l, op, err)
                                             : open_archive(l, op, err);
}

static enum dr_code expect_key(void *has_key, const struct dr_repository_entry *entry,
                               struct dr_err *err)
{
    *(bool *)has_key = true;
    return strcmp(strrchr(entry->name, '/'), "/key") == 0 ? DR_OK : DR_EXISTS;
}

/* A plan is being stored, or was not. Its key has sealed nothing. */
static bool contains_only_key(const struct dr_archive_location *location)
{
    char folder[DR_REPOSITORY_NAME_BYTES];
    bool has_key = false;
    (void)snprintf(folder, sizeof folder, "op-%" PRId64 "/", location->op_id);
    return location->repository.ops->list(&location->repository, folder, expect_key, &has_key,
                                          nullptr) == DR_OK &&
           has_key;
}

static void tell_orphan(struct look *l, int64_t op_id)
{
    static const char *const shown[] = {"kind", "target", "store", "created_at", "expires_at"};
    const struct dr_archive_location location = {.repository = dr_registry_repository(l->queue),
                                                 .op_id = op_id};
    struct dr_manifest manifest;
    if (contains_only_key(&location)) {
        return;
    }
    json_t *detail = describe_folder(&location);
    enum dr_code rc = dr_manifest_load(&location, &manifest, nullptr);
    for (size_t i = 0; (rc == DR_OK || rc == DR_CONFLICT) && i < sizeof shown / sizeof *shown;
         i++) {
        json_t *value = json_object_get(manifest.facts, shown[i]);
        dr_json_put(&detail, shown[i], value == nullptr ? json_null() : json_incref(value));
    }
    dr_manifest_fini(&manifest);
    add_detail(l, ORPHANED, detail);
}

static enum dr_code tell_lost(void *look, const struct dr_archive_location *location,
                              struct dr_err *err)
{
    add_detail(look, ORPHANED, describe_folder(location));
    return DR_OK;
}

static void tell_orphans(struct look *l)
{
    struct dr_id_list page;
    dr_id_set_page(&l->turn.suspects, INT64_MAX, &page);
    while (page.count > 0) {
        for (uint32_t i = 0; i < page.count; i++) {
            if (!dr_id_set_has(&l->known, page.id[i]) &&
                dr_registry_has_folder(l->queue, page.id[i])) {
                tell_orphan(l, page.id[i]);
            }
        }
        dr_id_set_page(&l->turn.suspects, page.id[page.count - 1], &page);
    }
}

static enum dr_code look_at_archives(struct look *l, const struct dr_health_rules *rules,
                                     struct dr_err *err)
{
    DR_TRY(dr_rotation_begin(l->queue, rules, l->now, &l->turn, err));
    DR_TRY(dr_census_take(l->queue, &l->turn.all, &l->census, err));
    DR_TRY(dr_each_op_in(l->queue, &l->turn.all, look_at_op, l, err));
    tell_orphans(l);
    DR_TRY(dr_registry_each_lost(l->queue, l->census.unreachable, tell_lost, l, err));
    dr_rotation_save(l->queue, &l->turn);
    return DR_OK;
}

/* --- all of it -------------------------------------------------------------------------------- */

static enum dr_code look_at_space(struct dr_queue *q, const char *data_dir,
                                  struct dr_health_report *r, struct dr_err *err)
{
    uint64_t bytes = 0;
    uint64_t other = 0;
    if (dr_disk_free(data_dir, &bytes, nullptr) != DR_OK) {
        bytes = UINT64_MAX;
    }
    if (q != nullptr) {
        const struct dr_repository repository = dr_registry_repository(q);
        if (repository.ops->space != nullptr &&
            repository.ops->space(&repository, &other, nullptr) == DR_OK && other < bytes) {
            bytes = other;
        }
    }
    return dr_finding_add(
        r, "low_disk_space", bytes < DR_REGISTRY_FREE_BYTES_MIN, bytes < SPACE_WARNING_BYTES,
        json_pack("[{s:o?, s:I}]", "path", json_string(data_dir), "free_bytes", (json_int_t)bytes),
        "free space in the data folder, or operations will wait for it; drover "
        "archive list shows the archives' sizes",
        err);
}

void dr_health_look_at_host(struct dr_queue *q, const char *data_dir, enum dr_code state_rc,
                            struct dr_health_report *out)
{
    (void)(look_at_space(q, data_dir, out, nullptr) == DR_OK);
    (void)(dr_finding_add(out, "unreachable_state", true, state_rc != DR_OK,
                          json_pack("[{s:s}]", "error", dr_code_text(state_rc)),
                          "drover health shows the error", nullptr) == DR_OK);
}

static void dr_auto_look(struct look *l)
{
    for (int t = 0; t < TOPICS; t++) {
        json_decref(l->details[t]);
    }
    dr_census_fini(&l->census);
    dr_set_fini(&l->reported_urls);
    dr_rotation_fini(&l->turn);
    dr_id_set_fini(&l->known);
}

enum dr_code dr_findings_of_archives(struct dr_queue *q, const struct dr_health_rules *rules,
                                     struct dr_health_report *r, struct dr_err *err)
{
    DR_AUTO(look) struct look l = {.queue = q, .now = r->at};
    for (int t = 0; t < TOPICS; t++) {
        l.details[t] = json_array();
    }
    DR_TRY(look_at_archives(&l, rules, err));
    r->archives_kept = l.turn.archives;
    r->archives_checked = l.checked < l.turn.archives ? l.checked : l.turn.archives;
    for (int t = 0; t < TOPICS; t++) {
        DR_TRY(dr_finding_add(r, topics[t].type, topics[t].is_issue, l.count[t],
                              json_incref(l.details[t]), topics[t].advice, err));
    }
    return look_at_space(q, dr_queue_data_dir(q), r, err);
}
