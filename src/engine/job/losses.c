/* SPDX-License-Identifier: Apache-2.0 */
/* Notices that a failover or a restore has lost what earlier children did.
 *
 * A later child relies on the earlier ones: it may empty a column that they have copied. Children
 * commit one after another, and a database can only lose the end of that sequence. So the steps are
 * asked from the newest to the oldest (step/fate.h), and the first whose change is there proves all
 * before it. Changes that later children or the application made to the same rows then do no harm.
 *
 * An update proves nothing if an earlier one has set the same column, since it may only have put
 * the original value back. The search then goes on, but passes over updates whose columns have all
 * been set again, in at least as many rows.
 *
 * The cost: a newest batch that the application has reversed exactly looks lost, so a person may
 * overrule the verdict. */
#include "engine/job/losses.h"

#include <inttypes.h>
#include <string.h>

#include "base/hash.h"
#include "base/json_build.h"
#include "base/set.h"
#include "base/words.h"
#include "engine/encryption/encryption.h"
#include "engine/job/peek.h"
#include "engine/operation/parts.h"
#include "engine/operation/steer.h"
#include "engine/queue/outcome.h"
#include "engine/step/fate.h"
#include "sql/parse/parse.h"

struct search {
    struct dr_queue *queue;
    const struct dr_lease *lease;
    json_t *children;         /* [{"id", "items", "columns", "repeats_column"}], oldest first */
    struct dr_set set_so_far; /* columns, while the children are listed */
    struct dr_set set_again;  /* by later updates whose changes are there */
    uint64_t items_set_again; /* by those */
    bool has_later_update;
    bool is_over;
    bool needs_new_walk;
    int64_t lost_child, lost_step; /* the oldest, or 0 */
};

static void dr_auto_search(struct search *s)
{
    json_decref(s->children);
    dr_set_fini(&s->set_so_far);
    dr_set_fini(&s->set_again);
}

/* ---- the children that may have changed something ---- */

/* Appends "TARGET COLUMN" for each column that an update sets. */
static enum dr_code list_columns(struct dr_queue *q, const struct dr_op *child, json_t *columns,
                                 struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    DR_TRY(dr_encryption_request(q, child->id, &text, err));
    DR_AUTO(json) json_t *job = dr_json_parse_stored(text, strlen(text));
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    struct dr_syntax set;
    /* Any dialect reads a checked text, and this one takes the column of "a.field". */
    DR_TRY(dr_syntax_read_assignments(DR_SQL_POSTGRES, dr_json_get_string(job, "assignments"),
                                      arena, &set, err));
    DR_NODE_ALL (n, set.root) {
        if (n->kind == DR_NODE_COLUMN && n->parent->kind == DR_NODE_ASSIGNMENT) {
            const char *name = dr_arena_lower(arena, dr_syntax_name(&set, n->name));
            DR_TRY(dr_json_add(columns, json_sprintf("%s %s", child->target, name), err));
        }
    }
    return DR_OK;
}

static enum dr_code list_child(void *arg, const struct dr_op *child, struct dr_err *err)
{
    struct search *s = arg;
    DR_AUTO(json) json_t *columns = json_array();
    bool repeats_column = false;
    if (child->ended_at != 0 && child->items_done == 0) {
        return DR_OK;
    }
    DR_TRY(dr_kinds_is_update(child->kind) ? list_columns(s->queue, child, columns, err) : DR_OK);
    DR_JSON_EACH (column, columns) {
        repeats_column |= !dr_set_add_text(&s->set_so_far, json_string_value(column));
    }
    return dr_json_add(s->children,
                       json_pack("{s:I, s:I, s:O, s:b}", "id", (json_int_t)child->id, "items",
                                 (json_int_t)child->items_done, "columns", columns,
                                 "repeats_column", repeats_column),
                       err);
}

static enum dr_code list_step(void *ids, const struct dr_step *step, bool *more, struct dr_err *err)
{
    const bool has_begun = step->status != DR_S_CREATED && step->status != DR_S_CANCELLED;
    return step->kind == DR_STEP_ERASE && has_begun ? dr_json_add(ids, json_integer(step->id), err)
                                                    : DR_OK;
}

/* ---- asking them ---- */

/* A table that was dropped since, or a damaged archive, says nothing. */
static enum dr_code ask_step(const struct search *s, const struct dr_op *child, int64_t step_id,
                             struct dr_step_fate *out, struct dr_err *err)
{
    DR_AUTO(peek) struct dr_peek p = {};
    const bool may_count = child->ended_at != 0 && !s->has_later_update;
    *out = (struct dr_step_fate){};
    DR_TRY(dr_peek_open(s->queue, child, step_id, &p, err));
    if (p.lease.step_id != step_id) { /* it has not begun */
        return DR_OK;
    }
    const enum dr_code rc = dr_step_find_fate(&p.env, &p.lease, may_count, out, err);
    if (rc == DR_NOT_FOUND || rc == DR_CORRUPT || rc == DR_UNSUPPORTED || rc == DR_CONFLICT) {
        *out = (struct dr_step_fate){};
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

static void note_loss(struct search *s, const struct dr_op *child, int64_t step_id,
                      enum dr_repair repair)
{
    if (step_id == s->lease->step_id && repair != DR_REPAIR_NONE) {
        s->needs_new_walk = repair == DR_REPAIR_FROM_START;
    } else {
        s->lost_child = child->id;
        s->lost_step = step_id;
    }
}

static enum dr_code ask_child(struct search *s, int64_t id, bool *is_kept_out, struct dr_err *err)
{
    DR_AUTO(free) struct dr_op *child = dr_calloc(1, sizeof *child);
    DR_AUTO(json) json_t *steps = json_array();
    DR_TRY(dr_queue_op(s->queue, id, child, err));
    DR_TRY(dr_each_step(s->queue, id, DR_S_COUNT, list_step, steps, err));
    for (size_t i = json_array_size(steps); !*is_kept_out && i-- > 0;) {
        const int64_t step_id = json_integer_value(json_array_get(steps, i));
        struct dr_step_fate found;
        DR_TRY(ask_step(s, child, step_id, &found, err));
        if (found.fate == DR_FATE_LOST) {
            note_loss(s, child, step_id, found.repair);
        }
        *is_kept_out = found.fate == DR_FATE_KEPT;
    }
    return DR_OK;
}

static bool is_overwritten(const struct search *s, const json_t *columns)
{
    DR_JSON_EACH (column, columns) {
        if (!dr_set_has_text(&s->set_again, json_string_value(column))) {
            return false;
        }
    }
    return json_array_size(columns) > 0;
}

static enum dr_code visit(struct search *s, const json_t *child, struct dr_err *err)
{
    const json_t *columns = json_object_get(child, "columns");
    bool is_kept = false;
    const uint64_t items = dr_json_get_count(child, "items");
    if (items > s->items_set_again || !is_overwritten(s, columns)) {
        DR_TRY(ask_child(s, dr_json_get_integer(child, "id"), &is_kept, err));
    }
    for (size_t i = 0; is_kept && i < json_array_size(columns); i++) {
        (void)dr_set_add_text(&s->set_again, json_string_value(json_array_get(columns, i)));
    }
    s->items_set_again += is_kept && json_array_size(columns) > 0 ? items : 0;
    s->has_later_update |= json_array_size(columns) > 0;
    s->is_over = is_kept && !dr_json_get_flag(child, "repeats_column");
    return DR_OK;
}

/* ---- the verdict ---- */

/* DR_CONFLICT unless the answer is "committed". Without an answer, records the question in the
 * queue. An answer holds for this loss on this server only. */
static enum dr_code ask_person(const struct search *s, int64_t parent_id, const char *history,
                               struct dr_err *err)
{
    char title[DR_PART_TITLE_BYTES];
    DR_AUTO(free) struct dr_op *child = dr_calloc(1, sizeof *child);
    DR_AUTO(str) struct dr_str advice = {};
    enum dr_commit answer = DR_COMMIT_UNKNOWN;
    const uint64_t question = dr_fnv1a((uint64_t)s->lost_step, history, strlen(history)) >> 1;
    DR_TRY(dr_queue_ask_outcome(s->queue, s->lease, question, &answer, err));
    if (answer == DR_COMMIT_DONE) {
        return DR_OK;
    }
    DR_TRY(dr_queue_op(s->queue, s->lost_child, child, err));
    dr_str_addf(&advice, "Run drover %s %" PRId64 ", and then the statements again",
                child->is_irreversible ? "stop" : "rollback", parent_id);
    if (answer == DR_COMMIT_UNKNOWN) {
        dr_str_addf(&advice,
                    ". If the application has reversed those changes itself, go on with drover "
                    "quarantine retry %" PRId64 " --outcome committed",
                    parent_id);
    }
    return dr_fail(
        err, DR_CONFLICT,
        "the database has lost changes of %s (%.100s), as after a failover or a restore. "
        "%s",
        dr_part_title(s->queue, child, title), child->target, dr_str_text(&advice));
}

enum dr_code dr_losses_check(struct dr_queue *q, int64_t parent_id, struct dr_lease *lease,
                             const char *history, struct dr_err *err)
{
    DR_AUTO(search) struct search s = {.queue = q, .lease = lease, .children = json_array()};
    DR_TRY(dr_each_child(q, parent_id, list_child, &s, err));
    for (size_t i = json_array_size(s.children); !s.is_over && i-- > 0;) {
        DR_TRY(visit(&s, json_array_get(s.children, i), err));
    }
    DR_TRY(s.lost_step != 0 ? ask_person(&s, parent_id, history, err) : DR_OK);
    if (s.needs_new_walk) {
        lease->checkpoint.cursor_len = 0;
        lease->checkpoint.pass = 0;
    }
    return DR_OK;
}
