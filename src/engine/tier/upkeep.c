/* SPDX-License-Identifier: Apache-2.0 */
/* Removes the rows of a tier that have reached their age, and joins small files. Neither needs an
 * archive. */
#include <inttypes.h>
#include <string.h>

#include "data/age.h"
#include "engine/archive_registry/registry.h"
#include "engine/legal/legal_hold.h"
#include "engine/tier/tier_private.h"

constexpr int MIB = 1024 * 1024;
constexpr size_t LARGE_FILE_BYTES = 128 * MIB; /* such a file is never joined again */
constexpr size_t CHEAP_BYTES = 16 * MIB;
constexpr int CLOSED_FILES_MAX = 8; /* in a period after which a later one has begun */
constexpr int OPEN_FILES_MAX = 40;

/* ---- age ---- */

/* Times before this have reached the age; 0: none has. */
static int64_t cutoff_s(const char *keep, dr_wall_ms now)
{
    struct dr_age_span span;
    return keep != nullptr && dr_age_parse_span(keep, &span)
               ? dr_age_cutoff_s(&(struct dr_age){.now = now}, span)
               : 0;
}

bool tier_is_longer(const char *keep, const char *other, dr_wall_ms now)
{
    return cutoff_s(keep, now) < cutoff_s(other, now);
}

bool tier_is_aged(int32_t period, const char *keep, dr_wall_ms now)
{
    const int64_t end_s = dr_tier_period_end_s(period);
    return end_s > 0 && end_s <= cutoff_s(keep, now);
}

struct aging {
    struct dr_queue *queue;
    const char *place;
    const json_t *layout;
    dr_wall_ms now;
    bool is_automatic;
};

static const char *keep_of(const struct aging *a)
{
    return dr_json_get_text(a->layout, "keep");
}

static bool is_dated(const struct dr_tier_file *file)
{
    return dr_tier_period_end_s(file->period) > 0;
}

/* A row without a time is as old as its deletion. */
static bool is_due_at(const struct aging *a, const struct dr_tier_file *file,
                      const struct dr_tier_part *part, dr_wall_ms now)
{
    if (is_dated(file)) {
        return tier_is_aged(file->period, keep_of(a), now);
    }
    return part->taken_at / DR_SECOND_MS < cutoff_s(keep_of(a), now);
}

static bool is_long_overdue(const struct aging *a, const struct dr_tier_file *file,
                            const struct dr_tier_part *part)
{
    const dr_wall_ms long_ago = a->now - DR_REGISTRY_OVERDUE_MS_MAX;
    return part->written_at < long_ago && dr_json_get_integer(a->layout, "keep_since") < long_ago &&
           is_due_at(a, file, part, long_ago);
}

/* DR_REFUSED if a legal hold may concern the operation's rows of this table. */
static enum dr_code guard_holds(const struct aging *a, int64_t op_id, struct dr_err *err)
{
    DR_AUTO(tier_op) struct dr_tier_op tier = {};
    struct dr_op op;
    DR_TRY(tier_find_archive(a->queue, op_id, &op, err));
    if (op.id != 0) {
        return dr_legal_hold_guard_expiry(a->queue, &op, err);
    }
    DR_TRY(dr_queue_tier_op(a->queue, op_id, &tier, err));
    const struct dr_legal_copy copy = {.url = dr_json_get_string(tier.facts, "store"),
                                       .database = dr_json_get_string(tier.facts, "database"),
                                       .schema = dr_json_get_string(a->layout, "schema"),
                                       .table = dr_json_get_string(a->layout, "table"),
                                       .obeyed = json_object_get(tier.facts, "legal_holds")};
    return dr_legal_hold_guard_copy(a->queue, &copy, err);
}

struct verdict {
    bool has_due_parts;
    bool may_clock_be_wrong; /* so none of the table's may go, since each could be young */
};

/* Loads the file's parts, sets is_dropped in those that must go, and adds to the verdict. */
static enum dr_code judge_file(const struct aging *a, struct dr_tier_files *files,
                               struct dr_tier_file *file, struct verdict *verdict,
                               struct dr_err *err)
{
    DR_TRY(dr_queue_tier_parts(a->queue, a->place, files, file, err));
    for (size_t i = 0; i < file->part_count; i++) {
        struct dr_tier_part *part = &file->part[i];
        struct dr_err why = {};
        if (!is_due_at(a, file, part, a->now)) {
            continue;
        }
        const enum dr_code rc = guard_holds(a, part->op_id, &why);
        if (rc != DR_OK && rc != DR_REFUSED) {
            return dr_fail_as(err, rc, &why);
        }
        part->is_dropped = rc == DR_OK;
        verdict->has_due_parts |= part->is_dropped;
        verdict->may_clock_be_wrong |=
            part->is_dropped && a->is_automatic && is_long_overdue(a, file, part);
    }
    return DR_OK;
}

static uint64_t count_dropped_rows(const struct dr_tier_file *file)
{
    uint64_t rows = 0;
    for (size_t i = 0; i < file->part_count; i++) {
        rows += file->part[i].is_dropped ? file->part[i].rows : 0;
    }
    return rows;
}

static enum dr_code remove_dropped_parts(struct tier_work *w, struct dr_tier_file *file,
                                         const char *keep, struct dr_err *err)
{
    DR_AUTO(change) struct tier_change change = {};
    const uint64_t rows = count_dropped_rows(file);
    if (rows == 0) {
        return DR_OK;
    }
    DR_AUTO(free)
    char *line = dr_asprintf("removing %" PRIu64 " rows older than %s from the cold tier: %s/%s",
                             rows, keep, w->lock.place, file->name);
    (void)tier_change_replace(&change, w, &file, 1);
    DR_TRY(tier_go_on(w, err));
    DR_TRY(dr_queue_audit(w->queue, 0, DR_BY_GUARD, line, err));
    return tier_change_apply(&change, w, err);
}

/* Reads the table's files into the empty `files`, and marks the parts that must go. Changes nothing
 * that is stored, so it needs no lock. */
static enum dr_code judge_table(const struct aging *a, const char *folder,
                                struct dr_tier_files *files, struct verdict *out,
                                struct dr_err *err)
{
    *out = (struct verdict){};
    if (cutoff_s(keep_of(a), a->now) == 0) {
        return DR_OK;
    }
    DR_TRY(dr_queue_tier_files(a->queue, a->place, folder, files, err));
    for (size_t i = 0; i < files->count; i++) {
        struct dr_tier_file *file = files->at[i];
        const bool is_young = is_dated(file) && !tier_is_aged(file->period, keep_of(a), a->now);
        if (!is_young) { /* which spares reading the parts of most files */
            DR_TRY(judge_file(a, files, file, out, err));
        }
    }
    return DR_OK;
}

/* Removes the parts that have reached the age, unless the verdict doubts the clock. */
static enum dr_code age_table(const struct aging *a, struct tier_work *w, const char *folder,
                              struct verdict *out, struct dr_err *err)
{
    DR_AUTO(tier_files) struct dr_tier_files files = {};
    DR_TRY(judge_table(a, folder, &files, out, err));
    if (out->may_clock_be_wrong) {
        return DR_OK;
    }
    for (size_t i = 0; i < files.count; i++) {
        DR_TRY(remove_dropped_parts(w, files.at[i], keep_of(a), err));
    }
    return DR_OK;
}

/* ---- compaction ---- */

/* Joining copies the largest file too, so a few late rows do not cause that every night. */
static bool is_worth_joining(struct dr_tier_file *const *file, size_t count, bool is_closed)
{
    uint64_t total = 0;
    uint64_t largest = 0;
    for (size_t i = 0; i < count; i++) {
        total += file[i]->bytes;
        largest = file[i]->bytes > largest ? file[i]->bytes : largest;
    }
    if (count >= (is_closed ? CLOSED_FILES_MAX : OPEN_FILES_MAX)) {
        return true;
    }
    return is_closed && count > 1 && (total <= CHEAP_BYTES || total - largest >= largest / 4);
}

/* A damaged file must not stop the purges; `drover tier` reports it. */
static enum dr_code join(struct tier_work *w, struct dr_tier_files *files,
                         struct dr_tier_file *const *file, size_t count, struct dr_err *err)
{
    DR_AUTO(change) struct tier_change change = {};
    for (size_t i = 0; i < count; i++) {
        DR_TRY(dr_queue_tier_parts(w->queue, w->lock.place, files, file[i], err));
    }
    (void)tier_change_replace(&change, w, file, count);
    const enum dr_code rc = tier_change_apply(&change, w, err);
    if (rc != DR_CONFLICT) {
        return rc;
    }
    dr_err_clear(err);
    return tier_remove_leftovers(w, err);
}

/* Moves the next small files that can be joined with files->at[from] right after it. Returns how
 * many there are with that one. */
static size_t gather(struct dr_tier_files *files, size_t from)
{
    struct dr_tier_file **at = files->at;
    uint64_t bytes = at[from]->bytes;
    size_t count = 1;
    for (size_t i = from + 1; i < files->count && at[i]->period == at[from]->period; i++) {
        if (bytes >= LARGE_FILE_BYTES) {
            break;
        }
        if (at[i]->bytes < LARGE_FILE_BYTES && strcmp(at[i]->columns, at[from]->columns) == 0) {
            struct dr_tier_file *found = at[i];
            const size_t to = from + count++;
            memmove(&at[to + 1], &at[to], (i - to) * sizeof(struct dr_tier_file *));
            at[to] = found;
            bytes += found->bytes;
        }
    }
    return count;
}

static enum dr_code compact_table(struct tier_work *w, const char *folder, struct dr_err *err)
{
    DR_AUTO(tier_files) struct dr_tier_files files = {};
    DR_TRY(dr_queue_tier_files(w->queue, w->lock.place, folder, &files, err));
    for (size_t from = 0, count = 0; from < files.count; from += count) {
        const bool is_closed = files.at[from]->period < files.at[files.count - 1]->period;
        count = gather(&files, from);
        if (is_worth_joining(&files.at[from], count, is_closed)) {
            DR_TRY(join(w, &files, &files.at[from], count, err));
        }
    }
    return DR_OK;
}

enum dr_code tier_tidy_table(struct tier_work *w, const char *folder, struct dr_err *err)
{
    const struct aging aging = {w->queue, w->lock.place, json_object_get(w->layouts, folder),
                                dr_queue_now(w->queue), .is_automatic = true};
    DR_TRY(age_table(&aging, w, folder, &(struct verdict){}, err));
    return compact_table(w, folder, err);
}

/* ---- the sweep ---- */

/* Looks without the lock, so that a sweep with nothing to do never opens the place. */
static enum dr_code find_due_parts(struct aging a, bool *has_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *layouts = nullptr;
    *has_out = false;
    DR_TRY(dr_queue_tier_layouts(a.queue, a.place, &layouts, err));
    DR_JSON_MEMBERS (folder, layout, layouts) {
        DR_AUTO(tier_files) struct dr_tier_files files = {};
        struct verdict verdict;
        a.layout = layout;
        DR_TRY(judge_table(&a, folder, &files, &verdict, err));
        if (verdict.has_due_parts) {
            *has_out = true;
            break;
        }
    }
    return DR_OK;
}

static enum dr_code age_place(struct tier_work *w, void *aging, struct dr_err *err)
{
    struct aging a = *(struct aging *)aging;
    bool may_clock_be_wrong = false;
    DR_JSON_MEMBERS (folder, layout, w->layouts) {
        struct verdict verdict;
        a.layout = layout;
        DR_TRY(age_table(&a, w, folder, &verdict, err));
        may_clock_be_wrong |= verdict.may_clock_be_wrong;
    }
    if (may_clock_be_wrong) {
        return dr_fail(err, DR_REFUSED,
                       "some files should have gone more than a year ago. If the clock is right, "
                       "drover cleanup --archives removes them");
    }
    return DR_OK;
}

/* Its own steps or clean-up do it for an operation that is at work. */
static enum dr_code sync_ended_op(void *work, const struct dr_tier_op *tier, const struct dr_op *op,
                                  struct dr_err *err)
{
    const struct tier_work *w = work;
    const bool is_at_work = op->id != 0 && (op->ended_at == 0 || op->needed_by != 0);
    return is_at_work ? DR_OK : dr_tier_sync(w->queue, tier->id, &w->caller, err);
}

static enum dr_code sweep_place(struct dr_queue *q, const json_t *entry,
                                const struct dr_tier_sweep *sweep, struct dr_err *err)
{
    const char *place = dr_json_get_string(entry, "place");
    struct tier_work w = {.queue = q, .caller.is_impatient = sweep->is_automatic};
    struct aging aging = {q, place, nullptr, sweep->now, sweep->is_automatic};
    bool has_due_parts = false;
    DR_TRY(find_due_parts(aging, &has_due_parts, err));
    enum dr_code aged = DR_OK;
    if (has_due_parts || dr_json_get_integer(entry, "unsettled") > 0) {
        aged = tier_work_in(&w, place, age_place, &aging, err);
    }
    if (aged != DR_OK && aged != DR_REFUSED) {
        return aged;
    }
    DR_TRY(tier_each_op(q, place, sync_ended_op, &w, err));
    return aged;
}

enum dr_code dr_tier_sweep(struct dr_queue *q, const struct dr_tier_sweep *sweep,
                           struct dr_err *err)
{
    DR_AUTO(json) json_t *places = nullptr;
    DR_TRY(dr_queue_tier_places(q, &places, err));
    DR_JSON_EACH (entry, places) {
        struct dr_err failure = {};
        const enum dr_code rc = sweep_place(q, entry, sweep, &failure);
        if (rc != DR_OK && rc != DR_BUSY && sweep->tell_failure != nullptr) {
            sweep->tell_failure(sweep->arg, &failure);
        }
    }
    return DR_OK;
}
