/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the holds on a store before and after an operation, and all holds for health. Any thread.
 */
#include "engine/legal/counts.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/fault.h"
#include "base/json_build.h"
#include "base/named.h"
#include "base/words.h"
#include "engine/legal/legal_private.h"
#include "engine/queue/documents.h"
#include "engine/queue/legal_counts.h"

constexpr int TRIES_MAX = 3;
constexpr int64_t SLOW_MS = 3000;
constexpr int REST_FACTOR = 100;
constexpr size_t WHEN_BYTES = 40;

/* The mark tells a hold from an earlier one of its name. */
static void take_active(void *arg, const struct dr_legal_row *row)
{
    dr_json_push(arg, json_pack("{s:s, s:o, s:s, s:I}", "name", row->name, "mark",
                                json_sprintf("%s@%" PRId64, row->name, (int64_t)row->added_at),
                                "store", row->store_url, "items", (json_int_t)row->items));
}

static enum dr_code list_active(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    *out = json_array();
    DR_TRY(legal_each_part(q, take_active, out, err));
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

static const struct dr_legal_hold *find_hold(struct dr_store *store, const json_t *active)
{
    const struct dr_legal_hold *hold = dr_store_legal_holds(store)->first;
    while (hold != nullptr && !dr_json_has_text(active, "name", hold->name)) {
        hold = hold->next;
    }
    return hold;
}

/* A count can miss an item that is moving between nodes, so a second one confirms a loss. */
static enum dr_code count_hold(struct dr_store *store, const struct dr_legal_hold *hold,
                               uint64_t expected, struct dr_legal_count *out, struct dr_err *err)
{
    DR_TRY(dr_store_count_legal(store, hold, out, err));
    return out->items < expected ? dr_store_count_legal(store, hold, out, err) : DR_OK;
}

/* ---- operations ---- */

struct check {
    struct dr_queue *queue;
    const struct dr_lease *lease;
    struct dr_store *store;
    enum dr_hold_event event; /* to record if all is well */
    const char *name, *tag;   /* of the hold at hand */
    struct dr_hold_record record;
};

static enum dr_code note(const struct check *c, enum dr_hold_event event, uint64_t items,
                         const char *line, struct dr_err *err)
{
    return dr_queue_note_hold(c->queue, c->lease, c->tag, event, items, line, err);
}

/* `code` is that of the count, or DR_OK if the store removes held items by itself. */
static enum dr_code leave_to_health(const struct check *c, enum dr_code code, struct dr_err *err)
{
    char line[DR_REASON_BYTES];
    (void)snprintf(line, sizeof line, "legal hold %s was not checked (%s); drover health counts it",
                   c->name, code == DR_OK ? "its items may expire" : dr_code_text(code));
    if (code == DR_LOST || code == DR_STOPPED) {
        return code;
    }
    if (dr_code_retry(code) != DR_RETRY_NEVER && c->record.failures + 1 < TRIES_MAX) {
        (void)snprintf(line, sizeof line, "a count of legal hold %s failed", c->name);
        dr_wrap(err, "%s", line);
        DR_TRY(note(c, DR_HOLD_FAILURE, 0, line, err));
        return code;
    }
    dr_err_clear(err);
    const bool is_elsewhere = code == DR_NOT_FOUND && c->record.state == DR_HOLD_UNSEEN;
    if (!is_elsewhere) {
        DR_TRY(dr_queue_note(c->queue, c->lease->op_id,
                             code == DR_OK ? DR_NOTE_PLAIN : DR_NOTE_WARNING, line, err));
    }
    return note(c, DR_HOLD_GIVEN_UP, 0, line, err);
}

static enum dr_code judge(const struct check *c, uint64_t before, uint64_t items,
                          struct dr_err *err)
{
    char line[DR_REASON_BYTES];
    if (items >= before) {
        (void)snprintf(line, sizeof line, "legal hold %s has %" PRIu64 " items %s", c->name, items,
                       c->event == DR_HOLD_BEFORE ? "before deleting" : "after deleting");
        return note(c, c->event, items, line, err);
    }
    (void)snprintf(line, sizeof line,
                   "legal hold %s had %" PRIu64 " items before this operation, and has %" PRIu64
                   " now",
                   c->name, before, items);
    const enum dr_code rc = note(c, DR_HOLD_SHRUNK, items, line, err);
    dr_fault_point("legal.shrunk");
    return rc != DR_OK ? rc
                       : dr_fail(err, DR_REFUSED,
                                 "%s; if this operation removed them, run drover rollback %" PRId64
                                 "; otherwise drover quarantine retry %" PRId64 " lets it go on",
                                 line, c->lease->op_id, c->lease->op_id);
}

static enum dr_code check_hold(struct check *c, const struct dr_legal_hold *hold,
                               struct dr_err *err)
{
    const bool is_before = c->event == DR_HOLD_BEFORE;
    DR_TRY(dr_queue_hold_record(c->queue, c->lease->op_id, c->tag, &c->record, err));
    if (c->record.state == DR_HOLD_GIVEN_UP ||
        c->record.state == (is_before ? DR_HOLD_BEFORE : DR_HOLD_UNSEEN)) {
        return DR_OK;
    }
    const uint64_t before = is_before ? 0 : c->record.items;
    struct dr_legal_count count = {.warnings = json_array()};
    enum dr_code rc = count_hold(c->store, hold, before, &count, err);
    const bool may_expire =
        json_array_size(count.warnings) > 0 && (is_before || count.items < before);
    json_decref(count.warnings);
    if (rc == DR_OK && count.items < before && count.uncounted[0] != '\0') {
        rc = DR_UNSUPPORTED; /* the items may be where it could not look */
    }
    return rc != DR_OK || may_expire ? leave_to_health(c, rc, err)
                                     : judge(c, before, count.items, err);
}

/* A hold that was released meanwhile is no longer listed. */
static enum dr_code check_holds(struct check *c, struct dr_err *err)
{
    DR_AUTO(json) json_t *active = nullptr;
    DR_TRY(list_active(c->queue, &active, err));
    DR_JSON_EACH (one, active) {
        const struct dr_legal_hold *hold = find_hold(c->store, one);
        c->name = dr_json_get_text(one, "name");
        c->tag = dr_json_get_text(one, "mark");
        DR_TRY(hold == nullptr ? DR_OK : check_hold(c, hold, err));
    }
    return DR_OK;
}

static bool is_checked(const struct dr_lease *l, struct dr_store *store)
{
    return !l->is_undo && store != nullptr && dr_legal_has_holds(dr_store_legal_holds(store));
}

enum dr_code dr_legal_count_before(struct dr_queue *q, const struct dr_lease *l,
                                   struct dr_store *store, struct dr_err *err)
{
    struct check c = {.queue = q, .lease = l, .store = store, .event = DR_HOLD_BEFORE};
    struct dr_op op;
    if (!is_checked(l, store) || l->kind == DR_STEP_VERIFY) {
        return DR_OK;
    }
    DR_TRY(dr_queue_op(q, l->op_id, &op, err));
    return op.source_op != 0 ? DR_OK : check_holds(&c, err);
}

/* Steps that end together cannot tell which is the last, so each of them compares. */
enum dr_code dr_legal_count_after(struct dr_queue *q, const struct dr_lease *l,
                                  struct dr_store *store, enum dr_code outcome, struct dr_err *err)
{
    struct check c = {.queue = q, .lease = l, .store = store};
    struct dr_op op;
    if (!is_checked(l, store) || (outcome != DR_OK && outcome != DR_STOPPED)) {
        return outcome;
    }
    DR_TRY(dr_queue_op(q, l->op_id, &op, err));
    const bool is_last =
        outcome == DR_OK && op.count[DR_S_LEASED] + op.count[DR_S_PROCESSED] == op.steps;
    if (op.desired_state != DR_DESIRED_PAUSE && op.desired_state != DR_DESIRED_STOP &&
        (op.desired_state != DR_DESIRED_RUN || !is_last)) {
        return outcome;
    }
    c.event = op.count[DR_S_LEASED] == 1 ? DR_HOLD_AFTER : DR_HOLD_KEPT;
    DR_TRY(check_holds(&c, err));
    return outcome;
}

/* ---- health ---- */

/* Holds that follow each other with the same URL share a connection, or the failure to make it. */
struct connection {
    const char *url;
    struct dr_store *store;
    struct dr_err failure;
};

static enum dr_code connect_to(struct dr_queue *q, const char *url, struct connection *c,
                               struct dr_err *err)
{
    if (c->url == nullptr || strcmp(c->url, url) != 0) {
        dr_store_close(c->store);
        *c = (struct connection){.url = url};
        if (dr_named_check(url, &c->failure) == DR_OK &&
            dr_store_open(url, &c->store, &c->failure) == DR_OK &&
            dr_legal_hold_apply(q, url, c->store, &c->failure) == DR_OK) {
            dr_err_clear(&c->failure);
        }
    }
    *err = c->failure;
    return err->code;
}

/* Compares a count only with those that have left out the same, such as the same closed indices.
 * Returns the most that those have found. `most` belongs to the last count. A complete count is
 * compared with all earlier ones. */
static uint64_t rebase(const struct dr_legal_hold *hold, const struct dr_legal_count *count,
                       uint64_t most, json_t **state)
{
    const char *last_gap = dr_json_get_text_or(*state, "gap_id", dr_or_empty(hold->gap_id));
    const uint64_t most_ever = MAX(most, dr_json_get_count(*state, "most_ever"));
    if (strcmp(last_gap, count->gap_id) != 0) {
        most = count->gap_id[0] == '\0' ? most_ever : 0;
        dr_json_put(state, "gap_id", json_string(count->gap_id));
        dr_json_put(state, "most_ever", json_integer((json_int_t)most_ever));
    }
    if (count->uncounted[0] != '\0') {
        dr_json_put(state, "reason",
                    json_sprintf("it is counted in part, since %s", count->uncounted));
    }
    return most;
}

static void recount(struct dr_queue *q, struct connection *c, const json_t *active, json_t **state)
{
    struct dr_err why = {};
    struct dr_legal_count count = {};
    char when[WHEN_BYTES];
    const dr_wall_ms age_ms = dr_queue_now(q) - dr_json_get_integer(*state, "tried_ms");
    if (age_ms >= 0 && age_ms < dr_json_get_integer(*state, "rest_ms")) {
        return;
    }
    enum dr_code rc = connect_to(q, dr_json_get_text(active, "store"), c, &why);
    const struct dr_legal_hold *hold = rc == DR_OK ? find_hold(c->store, active) : nullptr;
    /* Version 0.3 counted in other ways, so the first recount sets the size of its holds. */
    const bool is_comparable = hold != nullptr && hold->is_exact;
    uint64_t most = dr_json_get_count(*state, "most");
    if (most == 0 && is_comparable && json_object_get(*state, "gap_id") == nullptr) {
        most = dr_json_get_count(active, "items");
    }
    const dr_mono_ms begin = dr_mono_now();
    if (rc == DR_OK) {
        rc = hold == nullptr ? dr_fail(&why, DR_STALE, "the holds have just changed")
                             : count_hold(c->store, hold, most, &count, &why);
    }
    const json_int_t took_ms = (json_int_t)(dr_mono_now() - begin);
    dr_json_put(state, "tried_ms", json_integer(dr_queue_now(q)));
    dr_json_put(state, "rest_ms", json_integer(took_ms < SLOW_MS ? 0 : took_ms * REST_FACTOR));
    if (rc != DR_OK) {
        json_t *reason = json_string(why.msg);
        dr_json_put(state, "reason", reason != nullptr ? reason : json_string(dr_code_text(rc)));
        return;
    }
    (void)json_object_del(*state, "reason");
    most = rebase(hold, &count, most, state);
    dr_json_put(state, "most", json_integer((json_int_t)(count.items > most ? count.items : most)));
    dr_json_put(state, "now", json_integer((json_int_t)count.items));
    dr_json_put(state, "counted_at", json_string(dr_wall_text(dr_queue_now(q), when, sizeof when)));
}

enum dr_code dr_legal_recount(struct dr_queue *q, bool asks_stores, json_t **out,
                              struct dr_err *err)
{
    struct connection c = {};
    DR_AUTO(json) json_t *active = nullptr;
    DR_AUTO(json) json_t *saved = nullptr;
    *out = json_object();
    DR_TRY(list_active(q, &active, err));
    if (json_array_size(active) > 0) {
        const enum dr_code rc = dr_queue_load_document(q, DR_DOCUMENT_LEGAL_HOLDS, &saved, err);
        DR_TRY(rc == DR_INPUT ? DR_OK : rc); /* a damaged document is written anew */
    }
    DR_JSON_EACH (one, active) {
        json_t *state = json_object();
        (void)json_object_update(state, json_object_get(saved, dr_json_get_text(one, "mark")));
        const char *name = dr_json_get_text(one, "name");
        dr_json_put(&state, "hold", json_stringn(name, strcspn(name, "/")));
        if (asks_stores) {
            recount(q, &c, one, &state);
        }
        dr_json_put(out, dr_json_get_text(one, "mark"), state);
    }
    DR_AUTO(free)
    char *text = asks_stores && json_object_size(*out) > 0 ? dr_json_text(*out) : nullptr;
    if (text != nullptr && dr_queue_save_document(q, DR_DOCUMENT_LEGAL_HOLDS, text, err) != DR_OK) {
        dr_err_clear(err); /* a full disk must not hide the report */
    }
    dr_store_close(c.store);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}
