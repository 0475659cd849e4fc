/* SPDX-License-Identifier: Apache-2.0 */
/* The commands archive list, verify and expire. Main thread. */
#include <stdio.h>
#include <string.h>

#include "archive/remote/remote.h"
#include "archive/transfer/bare.h"
#include "base/clock.h"
#include "base/instant.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "cli/commands/get_back/get_back.h"
#include "cli/output/output.h"
#include "cli/state/history.h"
#include "cli/state/state.h"
#include "cli/work/work.h"
#include "engine/archive_registry/inventory.h"
#include "engine/archive_view/census.h"
#include "engine/encryption/encryption.h"
#include "engine/expiry/expiry.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/cause.h"
#include "engine/operation/parts.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/queue/documents.h"
#include "engine/queue/import.h"

constexpr size_t WHEN_BYTES = 40;
constexpr size_t COUNT_BYTES = 32;
constexpr size_t WHAT_BYTES = DR_NAME_BYTES + 160;
constexpr int OPENED_MAX = 8; /* with more archives in buckets, the list is made from the census */

struct segments {
    struct dr_cli *c;
    bool is_verify; /* read everything, else headers only */
    bool is_encrypted;
    bool is_unknown; /* the queue does not know it */
    uint64_t files, bytes, frames, items;
    uint64_t damaged, damaged_frames; /* `damaged` counts files, the manifest included */
    char first_damage[512];
    struct dr_err locked;           /* why only checksums can be checked, or DR_OK */
    json_t *list;                   /* archive list --json */
    struct dr_cli_table *table;     /* archive list for people */
    bool is_cut;                    /* by --limit */
    const struct dr_census *census; /* or NULL */
    const json_t *unreachable;      /* the census's, or NULL */
    struct dr_op_filter filter;
    json_t *folded;  /* {PARENT: [FILES, BYTES]} of the parts that its line stands for */
    json_t *checked; /* DR_DOCUMENT_ARCHIVE_CHECK, or NULL */
};

static void note_damage(struct segments *s, const struct dr_err *why)
{
    if (s->damaged++ == 0) {
        dr_copy_text(s->first_damage, sizeof s->first_damage, why->msg);
    }
    if (s->is_verify) {
        dr_cli_print_error("%s", why->msg);
    }
}

/* For list and verify. Sets *is_lost_out if the data key is gone or damaged, which makes every
 * segment unreadable. A refused key is not an error: s->locked gets the reason. */
static enum dr_code check_key(struct segments *s, const struct dr_op *op, bool *is_lost_out,
                              struct dr_err *err)
{
    struct dr_err why = {};
    const enum dr_code rc =
        op->archive_until == 0 ? DR_OK : dr_encryption_check(s->c->queue, op, &why);
    *is_lost_out = rc == DR_CORRUPT;
    if (rc == DR_REFUSED) {
        s->locked = why;
    } else if (rc == DR_CORRUPT) {
        note_damage(s, &why);
    } else if (rc != DR_OK) {
        return dr_fail_as(err, rc, &why);
    }
    return DR_OK;
}

/* Reading the headers would cost a bucket one request for each frame. */
static bool is_as_listed(const struct dr_inventory *v, const struct dr_archive_object *expected)
{
    const struct dr_archive_object *found = dr_archive_objects_find(&v->found, expected->id);
    return dr_remote_is_repository(&v->location.repository) && expected->has_checksum &&
           found != nullptr && found->bytes == expected->bytes;
}

/* Damage is reported and counted. Other errors end the command. */
static enum dr_code check_segments(struct segments *s, const struct dr_inventory *v,
                                   bool needs_manifest, struct dr_err *err)
{
    for (size_t i = 0; i < v->expected.count; i++) {
        struct dr_archive_portion portion = {.bytes = s->is_verify ? UINT64_MAX : 0};
        const struct dr_archive_object *o = &v->expected.at[i];
        struct dr_archive_summary found = {
            .frames = o->frames, .items = o->items, .bytes = o->bytes};
        const enum dr_code rc = !s->is_verify && is_as_listed(v, o)
                                    ? DR_OK
                                    : dr_inventory_check(v, o, &portion, &found, err);
        if (dr_inventory_is_damage(&v->location.repository, rc)) {
            note_damage(s, err);
            dr_err_clear(err);
        } else {
            DR_TRY(rc);
        }
        s->files++;
        s->bytes += found.is_missing ? 0 : found.bytes;
        s->frames += found.frames;
        s->items += found.items;
        s->damaged_frames += found.damaged_frames;
    }
    if (v->manifest_error.code != DR_OK && needs_manifest) {
        note_damage(s, &v->manifest_error);
    }
    return DR_OK;
}

static enum dr_code check_op(struct segments *s, const struct dr_op *op, struct dr_err *err)
{
    DR_AUTO(inventory) struct dr_inventory v = {};
    s->c->error_source = DR_AT_ARCHIVE;
    DR_TRY(dr_inventory_take(s->c->queue, op, &v, err));
    bool is_lost = false;
    s->is_encrypted = dr_uid_is_encrypted(op->uid);
    DR_TRY(check_key(s, op, &is_lost, err));
    s->files += is_lost ? v.expected.count : 0;
    return is_lost ? DR_OK : check_segments(s, &v, op->archive_until != 0, err);
}

static json_t *archive_json(const struct dr_archive_location *location, const struct dr_op *op,
                            const char *status, const struct segments *s)
{
    char path[DR_REPOSITORY_PATH_BYTES];
    char url[DR_ARCHIVE_URL_BYTES];
    json_t *j = json_pack(
        "{s:I, s:o, s:s, s:I, s:I, s:I, s:I, s:I, s:o, s:b, s:o, s:b, s:b, s:b}", "operation",
        (json_int_t)location->op_id, "target", dr_show_text_json(op->target), "status", status,
        "segments", (json_int_t)s->files, "bytes", (json_int_t)s->bytes, "frames",
        (json_int_t)s->frames, "items", (json_int_t)s->items, "damaged", (json_int_t)s->damaged,
        "until", dr_json_time(op->archive_until), "expired", 0, "path",
        dr_show_text_json(dr_archive_folder_path(location, path, sizeof path)), "known",
        !s->is_unknown, "encrypted", s->is_encrypted, "locked", s->locked.code != DR_OK);
    if (s->is_verify) {
        return j;
    }
    dr_json_put(&j, "store", dr_show_text_json(dr_url_redact(op->store_url, url, sizeof url)));
    dr_json_put(&j, "started_at", dr_json_time(op->started_at));
    dr_json_put(&j, "ended_at", dr_json_time(op->ended_at));
    dr_json_put(&j, "parent", op->parent_id != 0 ? json_integer(op->parent_id) : json_null());
    dr_json_put(&j, "deleted", json_integer((json_int_t)op->items_done));
    return j;
}

static json_t *op_json(const struct dr_op *op, const struct segments *s)
{
    const struct dr_archive_location location = dr_registry_location(s->c->queue, op);
    return archive_json(
        &location, op,
        s->c->is_json ? dr_op_status_name(op->status) : dr_show_status(s->c->queue, op), s);
}

static const char *remark(const struct segments *s)
{
    if (s->damaged > 0) {
        return "DAMAGED, see archive verify";
    }
    if (s->locked.code != DR_OK) {
        return "encrypted, NO KEY HERE";
    }
    return s->is_encrypted ? "encrypted" : "";
}

static const struct dr_column list_columns[] = {
    {.head = "OP", .is_number = true},
    {.head = "TARGET"},
    {.head = "STATUS", .drop_order = 3},
    {.head = "SIZE", .is_number = true, .drop_order = 2},
    {.head = "ITEMS", .is_number = true},
    {.head = "STARTED", .drop_order = 1},
    {.head = "KEPT UNTIL"},
    {.head = "", .is_prose = true}};

/* Takes the reference to `archive`. */
static enum dr_code add_line(struct segments *all, json_t *archive, const struct dr_op *op,
                             const struct segments *s, struct dr_err *err)
{
    char bytes[COUNT_BYTES];
    char when[WHEN_BYTES];
    all->files += s->files;
    if (all->list != nullptr || archive == nullptr) {
        return dr_json_add(all->list, archive, err);
    }
    struct dr_str *cell = all->table->cell;
    dr_str_addf(&cell[0], "%lld", dr_json_get_integer(archive, "operation"));
    dr_cli_add_visible(json_object_get(archive, "target"), &cell[1]);
    dr_str_add(&cell[2], dr_json_get_string(archive, "status"));
    dr_str_add(&cell[3], dr_human_bytes(s->bytes, bytes, sizeof bytes));
    dr_print_count(&cell[4], op->items_done);
    dr_str_add(&cell[5], dr_show_when(op->started_at, when, sizeof when));
    dr_str_add(&cell[6], op->is_kept_for_tier ? "with its cold tier"
                                              : dr_show_when(op->archive_until, when, sizeof when));
    dr_str_add(&cell[7], remark(s));
    if (s->is_unknown) {
        dr_str_add(&cell[8], "    not imported: ");
        dr_cli_add_visible(json_object_get(archive, "path"), &cell[8]);
        dr_str_addc(&cell[8], '\n');
    }
    dr_cli_table_end_row(all->table);
    json_decref(archive);
    return DR_OK;
}

static bool is_worth_opening(const struct segments *all, const struct dr_census_entry *e)
{
    char key[COUNT_BYTES];
    (void)snprintf(key, sizeof key, "%" PRId64 "/0", e->folder.location.op_id);
    return e->folder.segments.count > e->expected.count ||
           json_object_get(json_object_get(all->checked, "damaged"), key) != nullptr;
}

static void take_entry(struct segments *s, const struct dr_census_entry *e)
{
    s->files = e->expected.count;
    s->bytes = e->bytes;
    s->frames = e->frames;
    s->items = e->items;
    s->damaged = dr_census_losses(e);
    s->is_encrypted = dr_uid_is_encrypted(e->folder.location.op_uid);
    s->locked.code = e->is_locked ? DR_REFUSED : DR_OK;
}

static bool folds_parts(const struct segments *all)
{
    return all->list == nullptr && !dr_history_is_filtered(&all->filter);
}

/* Parts are newer than their parent, so they come first. Returns whether `op` needs no line. For a
 * parent, adds its parts to *s. */
static bool fold_part(struct segments *all, const struct dr_op *op, struct segments *s)
{
    const bool is_folded = dr_part_is_folded(op) && s->damaged == 0 && s->locked.code == DR_OK;
    if (!folds_parts(all) || !(is_folded || op->has_children)) {
        return false;
    }
    DR_AUTO(free) char *id = dr_asprintf("%lld", (long long)(is_folded ? op->parent_id : op->id));
    const json_t *sums = json_object_get(all->folded, id);
    s->files += (uint64_t)json_integer_value(json_array_get(sums, 0));
    s->bytes += (uint64_t)json_integer_value(json_array_get(sums, 1));
    s->is_encrypted |= dr_uid_is_encrypted(op->uid);
    (void)json_object_set_new(all->folded, id,
                              json_pack("[I, I]", (json_int_t)s->files, (json_int_t)s->bytes));
    return is_folded;
}

static enum dr_code list_op(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct segments *all = arg;
    struct segments s = {.c = all->c};
    if (op->is_irreversible || op->is_archive_expired ||
        json_object_get(all->unreachable, op->origin.archive_url) != nullptr) {
        return DR_OK;
    }
    const struct dr_census_entry *e =
        all->census == nullptr ? nullptr : dr_census_find(all->census, op->id);
    if (e != nullptr && !is_worth_opening(all, e)) {
        take_entry(&s, e);
    } else if (all->census == nullptr || op->archive_until != 0 || op->ended_at == 0) {
        DR_TRY(check_op(&s, op, err));
    }
    if (fold_part(all, op, &s) || s.files == 0) {
        return DR_OK;
    }
    return add_line(all, op_json(op, &s), op, &s, err);
}

struct choice {
    struct dr_id_set *ids;
    uint64_t count, limit;
    bool folds_parts;
};

/* Ends the walk at the first operation beyond the limit. */
static enum dr_code choose_op(struct dr_history_walk *w, const struct dr_op *op, struct dr_err *err)
{
    struct choice *c = w->arg;
    if (op->is_irreversible || op->is_archive_expired) {
        return DR_OK;
    }
    const bool has_line = op->items_done > 0 && !(c->folds_parts && dr_part_is_folded(op));
    w->is_over = has_line && c->count == c->limit;
    if (!w->is_over) {
        c->count += has_line;
        dr_id_set_add(c->ids, op->id);
    }
    return DR_OK;
}

static enum dr_code choose_ops(struct segments *all, struct dr_id_set *ids, struct dr_err *err)
{
    struct choice choice = {
        .ids = ids, .limit = dr_cli_list_limit(all->c), .folds_parts = folds_parts(all)};
    struct dr_history_walk walk = {
        .filter = &all->filter, .needs_archive = true, .each = choose_op, .arg = &choice};
    dr_cli_catch_up_history(all->c);
    DR_TRY(dr_history_each(all->c->queue, &walk, err));
    all->is_cut = walk.is_over;
    return DR_OK;
}

static enum dr_code list_ops(struct segments *all, struct dr_err *err)
{
    DR_AUTO(census) struct dr_census census = {};
    DR_AUTO(id_set) struct dr_id_set ids = {};
    DR_TRY(choose_ops(all, &ids, err));
    DR_TRY(dr_census_take(all->c->queue, &ids, &census, err));
    const enum dr_code ignored =
        dr_queue_load_document(all->c->queue, DR_DOCUMENT_ARCHIVE_CHECK, &all->checked, nullptr);
    (void)ignored;
    all->census = census.count > OPENED_MAX ? &census : nullptr;
    all->unreachable = census.unreachable;
    all->folded = json_object();
    const enum dr_code rc = dr_each_op_in(all->c->queue, &ids, list_op, all, err);
    json_decref(all->folded);
    all->census = nullptr;
    all->unreachable = nullptr;
    json_decref(all->checked);
    DR_TRY(rc);
    if (census.failure.code != DR_OK) { /* after the archives in other places */
        all->c->error_source = DR_AT_ARCHIVE;
        return dr_fail_as(err, census.failure.code, &census.failure);
    }
    return DR_OK;
}

static struct dr_op op_of_manifest(const json_t *facts)
{
    struct dr_op op = {.status = DR_O_DONE,
                       .ended_at = dr_json_get_integer(facts, "ended_ms"),
                       .archive_until = dr_json_get_integer(facts, "expires_ms"),
                       .items_done = dr_json_get_count(facts, "items_done")};
    dr_copy_text(op.target, sizeof op.target, dr_json_get_string(facts, "target"));
    dr_copy_text(op.store_url, sizeof op.store_url, dr_json_get_string(facts, "store"));
    (void)dr_parse_instant(
        dr_json_get_text_or(facts, "started_at", dr_json_get_string(facts, "created_at")),
        &op.started_at);
    return op;
}

/* An archive in the bucket that the queue, if there is one, does not know. */
static enum dr_code list_unknown_archive(struct segments *all,
                                         const struct dr_archive_location *location,
                                         struct dr_err *err)
{
    struct segments s = {
        .c = all->c, .is_unknown = true, .is_encrypted = dr_uid_is_encrypted(location->op_uid)};
    DR_AUTO(inventory) struct dr_inventory v = {};
    DR_TRY(dr_inventory_take_bare(location, &v, err));
    const struct dr_op op = op_of_manifest(v.manifest.facts);
    bool is_match = false;
    DR_TRY(dr_history_matches(nullptr, &all->filter, &op, &is_match, err));
    DR_TRY(is_match ? check_segments(&s, &v, true, err) : DR_OK);
    if (s.files > 0) {
        const char *status = dr_json_get_string(v.manifest.facts, "status");
        const bool is_word = status[strspn(status, "abcdefghijklmnopqrstuvwxyz ")] == '\0';
        DR_TRY(add_line(all, archive_json(location, &op, is_word ? status : "", &s), &op, &s, err));
    }
    return DR_OK;
}

static enum dr_code list_bucket(struct segments *all, struct dr_err *err)
{
    struct dr_cli *c = all->c;
    struct dr_bare_archives found;
    DR_AUTO(set) struct dr_set uids = {};
    if (c->queue != nullptr) {
        DR_TRY(dr_queue_uids_with_files(c->queue, &uids, err));
    }
    c->error_source = DR_AT_NOTHING;
    enum dr_code rc = dr_bare_archives_find_others(c->context.archive_url, &uids, &found, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        rc = DR_OK;
    }
    for (size_t i = found.count; rc == DR_OK && i-- > 0;) {
        const struct dr_past_op past = {.uid = found.at[i].op_uid,
                                        .put = {.kind = "", .target = ""}};
        int64_t op_id = 0;
        rc = c->queue == nullptr ? DR_OK : dr_queue_find_past(c->queue, &past, &op_id, err);
        if (rc == DR_OK && op_id == 0) {
            rc = list_unknown_archive(all, &found.at[i], err);
        }
    }
    dr_bare_archives_fini(&found);
    return rc;
}

enum dr_code dr_cli_archive_list(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op = {.id = 0};
    DR_AUTO(cli_table) struct dr_cli_table table = {};
    struct segments all = {.c = c, .table = &table};
    const bool has_bucket = c->word_count == 0 && c->context.archive_url != nullptr;
    DR_TRY(dr_cli_read_filter_or_op(c, &all.filter, err));
    enum dr_code rc = c->word_count > 0 ? dr_cli_op(c, &op, err) : dr_cli_queue(c, true, err);
    if (rc != DR_OK && !(rc == DR_NOT_FOUND && has_bucket)) {
        return rc;
    }
    dr_err_clear(err);
    if (c->is_json) {
        all.list = json_array();
    } else {
        dr_cli_table_init(&table, list_columns, sizeof list_columns / sizeof list_columns[0]);
    }
    DR_AUTO(json) json_t *list = all.list;
    DR_TRY(op.id != 0            ? list_op(&all, &op, err)
           : c->queue != nullptr ? list_ops(&all, err)
                                 : DR_OK);
    rc = has_bucket && !all.is_cut ? list_bucket(&all, err) : DR_OK;
    dr_cli_table_finish(&table);
    DR_TRY(rc);
    if (all.is_cut) {
        dr_cli_say(c, "these are the newest archives; --limit 0 lists all");
    }
    if (all.files == 0 && dr_history_is_filtered(&all.filter)) {
        dr_cli_say_no_match(c, &all.filter);
    } else if (all.files == 0) {
        dr_cli_say(c, "no archives");
    }
    return list != nullptr ? dr_cli_put_json(json_incref(list), err) : DR_OK;
}

static enum dr_code verify_child(void *arg, const struct dr_op *child, struct dr_err *err)
{
    struct segments *all = arg;
    return child->is_irreversible ? DR_OK : check_op(all, child, err);
}

enum dr_code dr_cli_archive_verify(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    struct segments s = {.c = c, .is_verify = true};
    char bytes[COUNT_BYTES];
    char items[DR_SHOW_ITEMS_BYTES];
    DR_TRY(dr_cli_op(c, &op, err));
    if (op.is_archive_expired) {
        return dr_fail(err, DR_REFUSED, "the archive of operation %lld has expired and is removed",
                       (long long)op.id);
    }
    DR_TRY(check_op(&s, &op, err));
    DR_TRY(dr_each_child(c->queue, op.id, verify_child, &s, err));
    if (s.damaged > 0) {
        return dr_fail(err, DR_CORRUPT,
                       "%llu files of operation %lld are damaged or missing, with %llu of %llu "
                       "batches; the first is %s",
                       (unsigned long long)s.damaged, (long long)op.id,
                       (unsigned long long)s.damaged_frames, (unsigned long long)s.frames,
                       s.first_damage);
    }
    if (s.locked.code != DR_OK) {
        return dr_fail_from(
            err, DR_REFUSED, &s.locked,
            "all checksums match, but only the key shows that nothing was forged: %s",
            s.locked.msg);
    }
    if (c->is_json) {
        return dr_cli_put_json(op_json(&op, &s), err);
    }
    (void)printf("operation %lld: %s, %s: all checksums match%s\n", (long long)op.id,
                 dr_show_items(&op, s.items, items), dr_human_bytes(s.bytes, bytes, sizeof bytes),
                 dr_uid_is_encrypted(op.uid) ? ", and no file was altered" : "");
    return DR_OK;
}

struct expiry {
    struct dr_cli *c;
    dr_wall_ms now;
    uint64_t count, bytes;
    struct dr_err failure; /* the first; it does not hold up the other archives */
};

static enum dr_code count_expiry(void *arg, const struct dr_op *op, uint64_t bytes,
                                 const struct dr_err *failure, struct dr_err *err)
{
    struct expiry *x = arg;
    if (failure != nullptr && x->failure.code == DR_OK) {
        x->failure = *failure;
    }
    x->count +=
        failure == nullptr && (bytes > 0 || !(op->is_archive_expired || op->is_irreversible));
    x->bytes += bytes;
    return DR_OK;
}

static void say_kept(void *arg, const struct dr_op *op, const char *cause, const char *why)
{
    const struct expiry *x = arg;
    dr_cli_say(x->c, "the expired archive of operation %lld stays: %s", (long long)op->id, why);
}

static void note_tier_failure(void *arg, const struct dr_err *failure)
{
    struct expiry *x = arg;
    x->failure = x->failure.code == DR_OK ? *failure : x->failure;
}

static enum dr_code expire_due(struct expiry *x, struct dr_err *err)
{
    const struct dr_expiry expiry = {.now = x->now,
                                     .by = x->c->who,
                                     .tell = count_expiry,
                                     .tell_kept = say_kept,
                                     .tell_tier = note_tier_failure,
                                     .arg = x};
    DR_TRY(dr_cli_queue(x->c, true, err));
    enum dr_code rc = dr_registry_expire_due(x->c->queue, &expiry, err);
    dr_cli_notify_final(x->c);
    DR_TRY(rc);
    if (x->failure.code != DR_OK) {
        *err = x->failure;
    }
    return x->failure.code;
}

static enum dr_code expire_one(struct expiry *x, struct dr_err *err)
{
    struct dr_op op;
    char what[WHAT_BYTES];
    char when[WHEN_BYTES];
    DR_TRY(dr_cli_op(x->c, &op, err));
    if (!dr_registry_has_ended(&op)) {
        return dr_fail(err, DR_REFUSED,
                       "operation %lld is %s; its archive can be removed only after it has ended",
                       (long long)op.id, dr_show_status(x->c->queue, &op));
    }
    DR_TRY(dr_legal_hold_guard_archive(x->c->queue, &op, err));
    if (op.is_kept_for_tier) {
        (void)snprintf(what, sizeof what,
                       "Operation %lld has rows in a cold tier. Without its archive, it cannot be "
                       "rolled back, and no erasure can take people out of those files.",
                       (long long)op.id);
        DR_TRY(dr_cli_confirm_op(x->c, what, &op, err));
    } else if (dr_cause_keeps_archive(&op)) {
        (void)snprintf(what, sizeof what,
                       "The archive of operation %lld has the only copy of the items that its "
                       "rollback has left out.",
                       (long long)op.id);
        DR_TRY(dr_cli_confirm_op(x->c, what, &op, err));
    } else if (op.archive_until > x->now && !op.is_archive_expired) {
        (void)snprintf(what, sizeof what,
                       "The archive of operation %lld is to be kept until %s; without it %s cannot "
                       "be rolled back.",
                       (long long)op.id, dr_show_when(op.archive_until, when, sizeof when),
                       op.target);
        DR_TRY(dr_cli_confirm_op(x->c, what, &op, err));
    }
    uint64_t bytes = 0;
    x->c->error_source = DR_AT_DATA;
    DR_TRY(dr_registry_expire(x->c->queue, &op, x->c->who, &bytes, err));
    return count_expiry(x, &op, bytes, nullptr, err);
}

enum dr_code dr_cli_archive_expire(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct expiry x = {.c = c, .now = dr_wall_now()};
    char bytes[COUNT_BYTES];
    bool is_due = dr_args_has(c->args, "due");
    if (is_due == (c->word_count > 0)) {
        return dr_fail(err, DR_USAGE,
                       "drover archive expire needs the number of an operation or --due");
    }
    DR_TRY(is_due ? expire_due(&x, err) : expire_one(&x, err));
    if (c->is_json) {
        return dr_cli_put_json(
            json_pack("{s:I, s:I}", "archives", (json_int_t)x.count, "bytes", (json_int_t)x.bytes),
            err);
    }
    if (x.count == 0) {
        (void)printf("no archive to remove\n");
    } else {
        (void)printf("%llu archive%s removed, %s\n", (unsigned long long)x.count,
                     x.count == 1 ? "" : "s", dr_human_bytes(x.bytes, bytes, sizeof bytes));
    }
    return DR_OK;
}
