/* SPDX-License-Identifier: Apache-2.0 */
/* Calls the parties of an erasure, and keeps their progress in its certificate. Any thread. */
#include "engine/outside/outside.h"

#include <string.h>

#include "base/date.h"
#include "base/fault.h"
#include "base/file.h"
#include "base/program.h"
#include "base/text.h"
#include "engine/archive_registry/certificate.h"
#include "engine/encryption/encryption.h"
#include "engine/outside/hook.h"
#include "engine/privacy/subject/subject.h"

constexpr int64_t TIMEOUT_S = 30;
constexpr int64_t TIMEOUT_S_MAX = 600;
constexpr int64_t RETRY_MS = 30000;
constexpr int DOUBLINGS_MAX = 7;
constexpr int64_t SWEEP_MS = 30000;

static const json_t *_Atomic parties;

static enum dr_code read_party(const json_t *party, const char *where, struct dr_hook *out,
                               struct dr_err *err)
{
    struct dr_jr r;
    uint64_t seconds = TIMEOUT_S;
    *out = (struct dr_hook){.hides_reply = true};
    dr_jr_init(&r, party, where, err);
    int ways = dr_jr_string(&r, "task", false, &(const char *){nullptr});
    ways += dr_jr_string(&r, "webhook", false, &out->webhook);
    ways += dr_jr_array(&r, "command", false, DR_PROGRAM_WORDS_MAX, &out->words);
    (void)dr_jr_object(&r, "headers", false, &out->headers);
    (void)dr_jr_span(&r, "timeout", false, DR_SECOND_MS, 1, TIMEOUT_S_MAX, &seconds);
    out->timeout_ms = seconds * DR_SECOND_MS;
    DR_TRY(dr_jr_finish(&r));
    return ways == 1 && (out->words == nullptr || dr_program_is_valid(out->words))
               ? dr_hook_check(where, out->webhook, nullptr, err)
               : dr_fail(err, DR_INPUT,
                         "%s: needs one of webhook, task, and command as a list of texts", where);
}

void dr_outside_configure(const json_t *section)
{
    parties = section;
}

enum dr_code dr_outside_check_section(json_t *section, const char *path, struct dr_err *err)
{
    DR_JSON_MEMBERS (name, party, section) {
        DR_AUTO(free) char *where = dr_asprintf("%s.outside.%s", path, name);
        DR_TRY(read_party(party, where, &(struct dr_hook){}, err));
        DR_TRY(dr_hook_check_headers(where, path, json_object_get(party, "headers"), err));
        dr_program_resolve(json_object_get(party, "command"), path);
    }
    return DR_OK;
}

bool dr_outside_has_party(const char *name)
{
    return json_object_get(parties, name) != nullptr;
}

static json_t *find_row(const json_t *rows, const char *key, const char *text)
{
    size_t i = 0;
    while (i < json_array_size(rows) && !dr_json_has_text(json_array_get(rows, i), key, text)) {
        i++;
    }
    return json_array_get(rows, i);
}

void dr_outside_certify(json_t *facts, const json_t *command)
{
    json_t *rows = json_object_get(command, "outside");
    (void)json_object_set(facts, "outside", rows);
    (void)json_object_set(facts, "repeats", json_object_get(command, "repeats"));
    DR_JSON_EACH (row, rows) {
        if (!dr_json_get_flag(row, "complete") && dr_json_get_flag(facts, "verified")) {
            (void)json_object_set(facts, "verified", json_false());
            (void)json_object_set_new(
                facts, "result",
                json_string("NOT VERIFIED EVERYWHERE. An outside system needs values that are "
                            "unknown, or that somebody else has too."));
        }
    }
    if (find_row(rows, "status", "pending") != nullptr) {
        (void)json_object_set(facts, "stores_verified", json_object_get(facts, "verified"));
        (void)json_object_set(facts, "stores_result", json_object_get(facts, "result"));
        (void)json_object_set(facts, "verified", json_false());
        (void)json_object_set_new(
            facts, "result", json_string("NOT COMPLETE. Outside parties have yet to confirm."));
    }
}

enum dr_code dr_outside_recover(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr, *command = nullptr;
    DR_TRY(dr_certificate_read(q, op_id, &facts, err));
    if (facts != nullptr ||
        dr_encryption_last_command(q, op_id, &command, &(struct dr_err){}) != DR_OK ||
        json_object_get(command, "outside") == nullptr) {
        return DR_OK;
    }
    facts = json_pack("{ss sI sb sO}", "result", "NOT VERIFIED. The first certificate was lost.",
                      "operation", (json_int_t)op_id, "verified", false, "outside",
                      json_object_get(command, "outside"));
    return dr_certificate_write(q, op_id, facts, err);
}

bool dr_outside_is_pending(struct dr_queue *q, const struct dr_erasure *e)
{
    DR_AUTO(json) json_t *facts = nullptr;
    return e->state == DR_ERASURE_DONE &&
           (dr_certificate_read(q, e->op_id, &facts, &(struct dr_err){}) != DR_OK ||
            find_row(json_object_get(facts, "outside"), "status", "pending") != nullptr);
}

static bool may_be_undone(struct dr_queue *q, int64_t op_id)
{
    DR_AUTO(json) json_t *facts = nullptr;
    return dr_certificate_read(q, op_id, &facts, &(struct dr_err){}) != DR_OK || facts == nullptr ||
           dr_json_get_flag(facts, "amended");
}

/* After a restore from this erasure, or an undo of one that it repeats or that has finished it. */
static bool may_be_back(struct dr_queue *q, const json_t *facts)
{
    const int64_t finish = dr_json_get_integer(facts, "finished_by");
    bool may = json_object_get(facts, "stores_verified") == nullptr ||
               (finish != 0 && may_be_undone(q, finish));
    DR_JSON_EACH (row, json_object_get(facts, "repeats")) {
        may |= may_be_undone(q, dr_json_get_integer(row, "operation"));
    }
    return may;
}

static void warn_of_tasks(int64_t op_id, const json_t *facts, struct dr_warnings *list)
{
    if (find_row(json_object_get(facts, "outside"), "status", "pending") != nullptr) {
        (void)dr_warn(list, DR_WARN_OUTSIDE_PARTIES,
                      "the pending outside systems of erasure %" PRId64
                      " will not be called; they become tasks for a person",
                      op_id);
    }
}

enum dr_code dr_outside_warn_of_own(struct dr_queue *q, int64_t op_id, bool is_restore,
                                    struct dr_warnings *list, struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr;
    DR_TRY(dr_certificate_read(q, op_id, &facts, err));
    if (is_restore) {
        warn_of_tasks(op_id, facts, list);
    }
    DR_JSON_EACH (row, json_object_get(facts, "outside")) {
        if (dr_json_has_text(row, "status", "confirmed")) {
            (void)dr_warn(list, DR_WARN_OUTSIDE_PARTIES,
                          "the outside system %s has erased its data, which does not come back",
                          dr_json_get_string(row, "place"));
        }
    }
    return DR_OK;
}

struct undone_erasure {
    struct dr_queue *queue;
    int64_t op_id;
    struct dr_warnings *warnings;
};

/* The counterpart of may_be_back. */
static enum dr_code warn_if_reliant(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    const struct undone_erasure *undone = arg;
    DR_AUTO(json) json_t *facts = nullptr;
    if (e->state != DR_ERASURE_DONE) {
        return DR_OK;
    }
    DR_TRY(dr_certificate_read(undone->queue, e->op_id, &facts, err));
    bool is_reliant = dr_json_get_integer(facts, "finished_by") == undone->op_id;
    DR_JSON_EACH (row, json_object_get(facts, "repeats")) {
        is_reliant |= dr_json_get_integer(row, "operation") == undone->op_id;
    }
    if (is_reliant) {
        warn_of_tasks(e->op_id, facts, undone->warnings);
    }
    return DR_OK;
}

enum dr_code dr_outside_warn_of_others(struct dr_queue *q, int64_t op_id, struct dr_warnings *list,
                                       struct dr_err *err)
{
    struct undone_erasure undone = {q, op_id, list};
    return dr_queue_each_erasure(q, dr_queue_now(q), warn_if_reliant, &undone, err);
}

static bool edit_row(void *change, json_t *facts)
{
    const json_t *rows = json_object_get(facts, "outside");
    json_t *row = find_row(rows, "place", dr_json_get_string(change, "place"));
    if (dr_json_has_text(row, "status", "pending")) {
        (void)json_object_update(row, change);
    }
    if (find_row(rows, "status", "pending") == nullptr) {
        (void)json_object_set(facts, "verified", json_object_get(facts, "stores_verified"));
        (void)json_object_set(facts, "result", json_object_get(facts, "stores_result"));
        (void)json_object_del(facts, "stores_verified");
        (void)json_object_del(facts, "stores_result");
    }
    return change != nullptr;
}

enum dr_code dr_outside_due(struct dr_queue *q, const struct dr_erasure *e, bool with_identifiers,
                            json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr, *command = nullptr;
    *out = json_array();
    DR_TRY(e->state == DR_ERASURE_DONE ? dr_certificate_read(q, e->op_id, &facts, err) : DR_OK);
    for (size_t i = 0; i < dr_json_get_length(facts, "outside"); i++) {
        json_t *row = json_array_get(json_object_get(facts, "outside"), i);
        if (!dr_json_has_text(row, "status", "pending") ||
            !(e->is_closing || dr_json_get_flag(row, "early"))) {
            continue;
        }
        if (with_identifiers && command == nullptr) {
            DR_TRY(dr_encryption_last_command(q, e->op_id, &command, err));
        }
        const json_t *party = json_object_get(parties, dr_json_get_string(row, "party"));
        const char *task =
            may_be_back(q, facts)
                ? "People may have been restored. Erase by hand only those who stay erased."
                : dr_json_get_text(party, "task");
        (void)json_object_set_new(row, "operation", json_integer(e->op_id));
        (void)json_object_set_new(row, "task", json_pack("s?", task));
        (void)json_object_set(row, "identifiers",
                              json_array_get(json_object_get(command, "sent"), i));
        (void)json_array_append(*out, row);
    }
    return DR_OK;
}

enum dr_code dr_outside_confirm(struct dr_queue *q, const struct dr_erasure *e, const char *place,
                                const char *by, struct dr_err *err)
{
    DR_AUTO(json) json_t *due = nullptr, *facts = nullptr;
    DR_TRY(dr_outside_due(q, e, false, &due, err));
    DR_TRY(dr_certificate_read(q, e->op_id, &facts, err));
    if (find_row(due, "place", place) == nullptr) {
        const json_t *row = find_row(json_object_get(facts, "outside"), "place", place);
        return dr_json_has_text(row, "status", "confirmed")
                   ? DR_OK
                   : dr_fail(err, DR_REFUSED, "%s is not due; see drover subject tasks %" PRId64,
                             place, e->op_id);
    }
    DR_AUTO(free) char *line = dr_asprintf("confirmed the outside system %s", place);
    DR_AUTO(json)
    json_t *change = json_pack("{ss ss ss so sn}", "place", place, "status", "confirmed",
                               "confirmed_by", by, "at", dr_json_time(dr_queue_now(q)), "error");
    DR_TRY(dr_queue_audit(q, e->op_id, by, line, err));
    return dr_certificate_edit(q, e->op_id, edit_row, change, err);
}

/* A party would erase whoever has the values now. */
static enum dr_code check_unused(struct dr_queue *q, int64_t op_id, const char *place,
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *command = nullptr;
    DR_TRY(dr_encryption_last_command(q, op_id, &command, err));
    DR_JSON_EACH (selection, json_object_get(json_object_get(command, "vacated"), place)) {
        if (!dr_subject_service()->is_empty(selection)) {
            return dr_fail(err, DR_REFUSED,
                           "it was not called, because %s has these values again, or cannot be "
                           "read; if they are in use, see drover subject tasks %" PRId64
                           " and erase there by hand",
                           dr_json_get_string(selection, "table"), op_id);
        }
    }
    return DR_OK;
}

static enum dr_code send_row(struct dr_queue *q, const struct dr_erasure *e, const char *place,
                             const char *party, struct dr_err *err)
{
    DR_AUTO(json) json_t *due = nullptr;
    struct dr_hook hook;
    struct dr_op op;
    if (!dr_outside_has_party(party)) {
        return dr_fail(err, DR_INPUT, "the configuration has no outside.%s", party);
    }
    DR_TRY(read_party(json_object_get(parties, party), party, &hook, err));
    DR_TRY(check_unused(q, e->op_id, place, err));
    DR_TRY(dr_outside_due(q, e, true, &due, err));
    DR_TRY(dr_queue_op(q, e->op_id, &op, err));
    DR_AUTO(str) struct dr_str key = {};
    dr_str_addf(&key, "%s-", op.uid);
    dr_str_add_percent(&key, place);
    hook.idempotency_key = key.data;
    DR_AUTO(json)
    json_t *body = json_pack("{sI ss ss sO}", "operation", (json_int_t)op.id, "place", place,
                             "idempotency_key", key.data, "identifiers",
                             json_object_get(find_row(due, "place", place), "identifiers"));
    if (body == nullptr || op.desired_state == DR_DESIRED_ROLLBACK) {
        return dr_fail(err, DR_REFUSED, "it is no longer due");
    }
    DR_AUTO(secret) char *text = dr_json_text(body);
    return dr_hook_send(&hook, text, nullptr, err);
}

/* A clock that was set back causes no wait. */
static bool must_wait(const json_t *row, dr_wall_ms sweep_at, dr_wall_ms now)
{
    struct dr_date last = {};
    const uint64_t attempts = dr_json_get_count(row, "attempts");
    const uint64_t pause = (uint64_t)RETRY_MS
                           << (attempts < DOUBLINGS_MAX ? attempts : DOUBLINGS_MAX);
    (void)dr_parse_date(dr_json_get_string(row, "at"), &last);
    return now - sweep_at > SWEEP_MS || (uint64_t)(now - last.seconds * DR_SECOND_MS) < pause;
}

enum dr_code dr_outside_call(struct dr_queue *q, const struct dr_erasure *e, const json_t *due,
                             dr_wall_ms sweep_at, struct dr_err *err)
{
    enum dr_code result = DR_OK;
    DR_JSON_EACH (row, due) {
        const char *place = dr_json_get_string(row, "place"),
                   *party = dr_json_get_string(row, "party");
        struct dr_err why = {};
        if (dr_json_get_text(row, "task") != nullptr ||
            (sweep_at != 0 && must_wait(row, sweep_at, dr_wall_now()))) {
            continue;
        }
        DR_AUTO(json)
        json_t *change =
            json_pack("{ss sI so}", "place", place, "attempts",
                      dr_json_get_integer(row, "attempts") + 1, "at", dr_json_time(dr_wall_now()));
        DR_TRY(dr_certificate_edit(q, e->op_id, edit_row, change, err));
        const enum dr_code rc = send_row(q, e, place, party, &why);
        dr_fault_point("outside.called");
        if (rc == DR_OK) {
            DR_TRY(dr_outside_confirm(q, e, place, party, err));
            continue;
        }
        (void)json_object_set_new(change, "error", json_string(why.msg));
        DR_TRY(dr_certificate_edit(q, e->op_id, edit_row, change, err));
        result = dr_fail_from(err, DR_REFUSED, &why,
                              "%s has not confirmed erasure %" PRId64
                              ": %s; drover subject finalize --due tries again",
                              party, e->op_id, why.msg);
    }
    return result;
}
