/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the operation that "last" stands for, by the rule in the command's row. Main thread.
 *
 * A command that changes something must not reach further than its user expects. So it gets the
 * newest operation, and an older one is only named in the refusal. The client does this, also for a
 * daemon, which accepts only numbers. */
#include <string.h>

#include "base/words.h"
#include "cli/dispatch/dispatch.h"
#include "cli/output/output.h"
#include "cli/remote/remote.h"
#include "cli/state/state.h"
#include "engine/operation/show.h"
#include "engine/privacy/subject/subject.h"

/* The pages reach past the parts of the longest file, and those of a restore from it. */
constexpr size_t PATH_BYTES = 64;
constexpr int FIRST_PAGE_OPS = 4;
constexpr int PAGE_OPS = 200;
constexpr int PAGES_MAX = 110;

/* --- what a command can use ------------------------------------------------------------------- */

static bool has(const json_t *op, const char *key, const char *text)
{
    return strcmp(dr_json_get_string(op, key), text) == 0;
}

static bool has_ended(const json_t *op)
{
    return dr_json_get_present(op, "ended_at") != nullptr;
}

static json_int_t count_of(const json_t *op, const char *group, const char *key)
{
    return dr_json_get_integer(json_object_get(op, group), key);
}

static bool is_restore(const json_t *op)
{
    return dr_json_get_integer(op, "source") != 0;
}

static bool has_archive(const json_t *op)
{
    return !is_restore(op) && !dr_json_get_flag(op, "irreversible") &&
           !dr_json_get_flag(op, "archive_expired") && !dr_json_get_flag(op, "atomic") &&
           count_of(op, "items", "done") > 0;
}

/* After a lost reply, a count of 0 is no proof. So all planned items must be known to have stayed.
 */
static bool has_left_everything(const json_t *op)
{
    return count_of(op, "items", "done") == 0 &&
           count_of(op, "items", "late") + count_of(op, "items", "held") >=
               count_of(op, "items", "estimated");
}

static bool is_any(const json_t *op)
{
    return true;
}

static bool has_kept_archive(const json_t *op)
{
    return dr_json_get_present(op, "archive_until") != nullptr && !is_restore(op);
}

/* Also true after a rollback, so that a repeated command undoes no second operation, and for an
 * irreversible operation, which the rollback then refuses. */
static bool has_changes(const json_t *op)
{
    const bool has_count = !dr_json_get_flag(op, "atomic") && !dr_json_get_flag(op, "irreversible");
    const bool is_empty = has(op, "status", "planned") ||
                          (has_count && has_ended(op) && !has(op, "wish", "rollback") &&
                           has_left_everything(op) && dr_json_get_length(op, "children") == 0);
    return !is_restore(op) && !is_empty;
}

static bool is_open(const json_t *op)
{
    return !has_ended(op);
}

static bool is_resumable(const json_t *op)
{
    return is_open(op) || has(op, "status", "stopped");
}

static bool has_quarantine(const json_t *op)
{
    return count_of(op, "steps", "failed") + count_of(op, "steps", "undo_failed") > 0;
}

static bool is_undone(const json_t *op)
{
    return has(op, "wish", "rollback") || count_of(op, "items", "undone") > 0;
}

static bool is_undone_or_restore(const json_t *op)
{
    return is_undone(op) || is_restore(op);
}

static bool is_erasure(const json_t *op)
{
    return has(op, "kind", dr_subject_service()->kind->name);
}

/* An erasure's rows are shown only for its parts. */
static bool has_rows(const json_t *op)
{
    return has_archive(op) && (dr_json_get_length(op, "children") == 0 || !is_erasure(op));
}

static const struct use {
    bool (*fits)(const json_t *op);
    const char *wanted;   /* follows "an operation that"; NULL: if none fits, the command answers */
    enum dr_code refusal; /* if only an older one fits */
} uses[] = {
    [DR_USES_ANY] = {is_any, nullptr, DR_REFUSED},
    [DR_USES_ROWS] = {has_rows, "has archived rows", DR_REFUSED},
    [DR_USES_ARCHIVE] = {has_archive, "has an archive", DR_REFUSED},
    [DR_USES_KEPT_ARCHIVE] = {has_kept_archive, "has an archive", DR_NOT_FOUND},
    [DR_USES_CHANGES] = {has_changes, "has changed anything", DR_REFUSED},
    [DR_USES_OPEN] = {is_open, nullptr, DR_REFUSED},
    [DR_USES_RESUMABLE] = {is_resumable, nullptr, DR_REFUSED},
    [DR_USES_QUARANTINE] = {has_quarantine, "has steps in quarantine", DR_REFUSED},
    [DR_USES_UNDONE] = {is_undone, "was rolled back", DR_REFUSED},
    [DR_USES_UNDONE_OR_RESTORE] = {is_undone_or_restore, "was rolled back or is a restore",
                                   DR_REFUSED},
    [DR_USES_ERASURE] = {is_erasure, "is an erasure", DR_REFUSED},
};

static struct dr_last rule_of(const struct dr_cli *c)
{
    const struct dr_last *rule = &c->command->last;
    for (uint32_t i = 0; rule->other_options != nullptr && i < c->args->given_count; i++) {
        if (dr_is_listed(c->args->given[i].option->name, rule->other_options)) {
            return (struct dr_last){};
        }
    }
    return *rule;
}

/* --- searching -------------------------------------------------------------------------------- */

/* The next operations below `before`. */
static enum dr_code read_page(struct dr_cli *c, int64_t before, json_t **out, struct dr_err *err)
{
    const uint32_t limit = before == INT64_MAX ? FIRST_PAGE_OPS : PAGE_OPS;
    if (c->server != nullptr) {
        char path[PATH_BYTES];
        DR_AUTO(json) json_t *page = nullptr;
        const struct dr_cli_request request = {
            .method = "GET", .path = path, .is_repeatable = true};
        (void)snprintf(path, sizeof path, "/operations?limit=%u&before=%lld", limit,
                       (long long)before);
        DR_TRY(dr_cli_request(c, &request, &page, err));
        *out = json_incref(json_object_get(page, "operations"));
        return DR_OK;
    }
    DR_AUTO(free) struct dr_op *op = dr_calloc(limit, sizeof *op);
    uint32_t count = 0;
    DR_TRY(dr_cli_queue(c, true, err));
    DR_TRY(dr_queue_ops(c->queue, before, op, limit, &count, err));
    *out = json_array();
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(dr_json_add(*out, dr_show_op_brief_json(c->queue, &op[i]), err));
    }
    return DR_OK;
}

static int64_t id_of(const json_t *op)
{
    return dr_json_get_integer(op, "id");
}

static bool is_part(const json_t *op)
{
    return dr_json_get_integer(op, "parent") != 0;
}

/* The parts of an operation, such as those of an erasure, are never meant. Nor is an old plan. */
static bool may_be_meant(const json_t *op, bool is_newest)
{
    return !is_part(op) && (is_newest || !has(op, "status", "planned"));
}

/* Sets *found_out to the newest operation that fits, if any, and adds all later ones to `later`,
 * newest first. */
static enum dr_code search(struct dr_cli *c, const struct use *use, json_t *later,
                           json_t **found_out, struct dr_err *err)
{
    bool is_newest = true;
    for (int64_t before = INT64_MAX, pages = 0; before != 0 && pages < PAGES_MAX; pages++) {
        DR_AUTO(json) json_t *page = nullptr;
        DR_TRY(read_page(c, before, &page, err));
        before = 0;
        DR_JSON_EACH (op, page) {
            if (may_be_meant(op, is_newest) && use->fits(op)) {
                *found_out = json_incref(op);
                return DR_OK;
            }
            before = id_of(op);
            is_newest = is_newest && is_part(op);
            DR_TRY(dr_json_add(later, json_incref(op), err));
        }
    }
    return DR_OK;
}

/* The operation that a restore has read, or the one of which that is a part. 0 for other kinds. */
static int64_t source_of(const json_t *op, const json_t *later)
{
    const int64_t source = dr_json_get_integer(op, "source");
    DR_JSON_EACH (other, later) {
        if (id_of(other) == source && is_part(other)) {
            return dr_json_get_integer(other, "parent");
        }
    }
    return source;
}

static bool may_pass(enum dr_passes passes, const json_t *op, const json_t *later,
                     const json_t *found)
{
    switch (passes) {
    case DR_PASSES_NOTHING:
        return false;
    case DR_PASSES_ITS_RESTORES:
        return is_restore(op) && source_of(op, later) == id_of(found);
    case DR_PASSES_UNUSABLE:
        return true;
    }
    return false;
}

/* The newest of the later operations that the command may not pass over, or NULL. */
static const json_t *find_obstacle(enum dr_passes passes, const json_t *later, const json_t *found)
{
    DR_JSON_EACH (op, later) {
        if (!is_part(op) && !may_pass(passes, op, later, found)) {
            return op;
        }
    }
    return nullptr;
}

/* --- answering -------------------------------------------------------------------------------- */

static void describe(const json_t *op, struct dr_str *out)
{
    const bool is_interrupted = dr_json_get_flag(op, "interrupted");
    dr_str_addf(out, "%s of ", dr_kinds_shown(dr_json_get_string(op, "kind")));
    dr_cli_add_visible(json_object_get(op, "target"), out);
    dr_str_addf(out, ", %s",
                is_interrupted ? DR_SHOW_INTERRUPTED : dr_json_get_string(op, "status"));
}

static void take(struct dr_cli *c, const json_t *op, bool is_newest)
{
    DR_AUTO(str) struct dr_str text = {};
    (void)snprintf(c->last_text, sizeof c->last_text, "%lld", (long long)id_of(op));
    describe(op, &text);
    if (!is_newest) {
        dr_str_addf(&text, " (drover %s cannot use a later one)", c->command->name);
    }
    (void)fprintf(stderr, "last is operation %s: %s\n", c->last_text, dr_str_text(&text));
    c->error_source = DR_AT_NOTHING;
}

/* The numbers come first, because a long target may be cut off. */
static enum dr_code refuse(const struct dr_cli *c, struct dr_last rule, const json_t *later,
                           const json_t *found, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    const json_t *obstacle = find_obstacle(rule.passes, later, found);
    const int64_t source = source_of(obstacle, later);
    dr_str_addf(&text, "%s cannot use operation %lld, and last goes no further back; ",
                c->command->name, (long long)id_of(obstacle));
    dr_str_addf(&text, "you probably mean %lld", (long long)id_of(found));
    if (rule.passes == DR_PASSES_ITS_RESTORES && source != 0) {
        dr_str_addf(&text, " or %lld, from which it has restored", (long long)source);
    }
    dr_str_addf(&text, ", so write that number (%lld: ", (long long)id_of(found));
    describe(found, &text);
    dr_str_addf(&text, "; %lld: ", (long long)id_of(obstacle));
    describe(obstacle, &text);
    return dr_fail(err, uses[rule.uses].refusal, "%s)", dr_str_text(&text));
}

enum dr_code dr_cli_find_last(struct dr_cli *c, struct dr_err *err)
{
    if (c->last_text[0] != '0') {
        return DR_OK;
    }
    DR_AUTO(json) json_t *found = nullptr;
    DR_AUTO(json) json_t *later = json_array();
    const struct dr_last rule = rule_of(c);
    const struct use *use = &uses[rule.uses];
    DR_TRY(search(c, use, later, &found, err));
    const json_t *newest_unfit = find_obstacle(DR_PASSES_NOTHING, later, found);
    if (found != nullptr && find_obstacle(rule.passes, later, found) != nullptr) {
        c->error_source = DR_AT_NOTHING;
        return refuse(c, rule, later, found, err);
    }
    if (found != nullptr) {
        take(c, found, newest_unfit == nullptr);
        return DR_OK;
    }
    if (newest_unfit == nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "there is no last operation: nothing was run yet");
    }
    if (use->wanted != nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "no recent operation %s; drover status lists them",
                       use->wanted);
    }
    take(c, newest_unfit, true);
    return DR_OK;
}
