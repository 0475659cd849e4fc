/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of a file that read: checks, variables and \echo. A worker's thread. */
#include <string.h>

#include "base/fault.h"
#include "base/words.h"
#include "engine/operation/glimpses.h"
#include "engine/queue/children.h"
#include "engine/queue/documents.h"
#include "engine/queue/step_env.h"
#include "jobs/sql/run/run_private.h"
#include "jobs/sql/run/variables.h"

#define DOCUMENT DR_DOCUMENTS_OF_OP "variables.json"

constexpr int64_t CHECK_MS_MAX = 30000;

static int line_of(const struct run_turn *turn)
{
    return (int)dr_json_get_integer(turn->command, "line");
}

/* ---- the values that steps have computed: {"values": {KEY: TEXT}}, or {"sealed": those} ---- */

static enum dr_code load_computed(const struct run_turn *turn, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *document = nullptr;
    DR_AUTO(free) char *text = nullptr;
    const char *name = dr_arena_printf(turn->arena, DOCUMENT, (long long)turn->lease->op_id);
    DR_TRY(dr_queue_load_document(turn->env->queue, name, &document, err));
    if (document == nullptr) {
        *out = json_object();
        return DR_OK;
    }
    const char *sealed = dr_json_get_text(document, "sealed");
    if (sealed == nullptr) {
        *out = dr_json_share(document, "values");
        return DR_OK;
    }
    DR_TRY(dr_cipher_open_text(&turn->lease->key, "variables", sealed, &text, err));
    return dr_json_parse_upto(name, text, strlen(text), strlen(text), out, err);
}

/* The values may come from rows, so they are encrypted if the operation has a key. */
static json_t *make_document(const struct dr_cipher_key *key, json_t *values)
{
    if (!key->is_set) {
        return json_pack("{s:O}", "values", values);
    }
    DR_AUTO(free) char *plain = dr_json_text(values);
    DR_AUTO(free) char *sealed = dr_cipher_seal_text(key, "variables", plain);
    return json_pack("{s:s}", "sealed", sealed);
}

/* Replaces the document in the queue, if the step still has its lease. */
static enum dr_code save_computed(const struct run_turn *turn, json_t *values, struct dr_err *err)
{
    DR_AUTO(json) json_t *document = make_document(&turn->lease->key, values);
    DR_AUTO(free) char *text = dr_json_text(document);
    const char *name = dr_arena_printf(turn->arena, DOCUMENT, (long long)turn->lease->op_id);
    DR_TRY(turn->env->still_mine(turn->env->arg, err));
    return dr_queue_save_document(turn->env->queue, name, text, err);
}

enum dr_code run_load_values(const struct run_turn *turn, const json_t *uses, json_t **out,
                             struct dr_err *err)
{
    if (json_object_size(uses) == 0) {
        return DR_OK;
    }
    DR_TRY(load_computed(turn, out, err));
    (void)json_object_update(*out, turn->moment.values);
    DR_JSON_MEMBERS (name, key, uses) {
        if (dr_json_get_text(*out, json_string_value(key)) == nullptr) {
            return dr_fail(err, DR_CONFLICT,
                           "the variable %s has no value; roll the operation back, or stop it",
                           name);
        }
    }
    return DR_OK;
}

/* ---- preparing a query ---- */

/* The rows of the latest DELETE or UPDATE, whose first step is so many before this one. */
static enum dr_code count_rows(const struct run_turn *turn, int64_t steps, uint64_t *out,
                               struct dr_err *err)
{
    DR_AUTO(free) struct dr_op *child = dr_calloc(1, sizeof *child);
    for (int64_t id = turn->lease->step_id - steps; id < turn->lease->step_id; id++) {
        DR_TRY(dr_queue_next_child(turn->env->queue, turn->lease->op_id, id, 0, child, err));
        if (child->id != 0) {
            *out += child->items_done;
        }
    }
    return DR_OK;
}

/* Gives the step's SQL, with the number of changed rows in place of row_count(), and {NAME: TEXT}
 * for its variables. DR_CONFLICT if one of those has no value. */
static enum dr_code prepare(const struct run_turn *turn, const char **sql_out, json_t **values_out,
                            struct dr_err *err)
{
    DR_AUTO(json) json_t *values = nullptr;
    const json_t *uses = json_object_get(turn->command, "uses");
    const json_t *counted = json_object_get(turn->command, "counted_steps");
    uint64_t rows = 0;
    DR_TRY(run_load_values(turn, uses, &values, err));
    *values_out = run_values_of(uses, values);
    *sql_out = dr_json_get_string(turn->command, "sql");
    if (counted != nullptr) {
        DR_TRY(count_rows(turn, json_integer_value(counted), &rows, err));
        const char *number = dr_arena_printf(turn->arena, "(%llu)", (unsigned long long)rows);
        *sql_out =
            dr_sql_run_fill_calls(turn->dialect, *sql_out, RUN_ROW_COUNTS, number, turn->arena);
    }
    return DR_OK;
}

enum dr_code run_turn_session(const struct run_turn *turn, struct run_session *out,
                              struct dr_err *err)
{
    return run_session_open(turn->lease->store_url, dr_step_guards(turn->env),
                            json_object_get(turn->command, "settings"), turn->moment.at_us,
                            turn->arena, out, err);
}

/* ---- the steps ---- */

enum dr_code run_assign(const struct run_turn *turn, struct dr_err *err)
{
    DR_AUTO(json) json_t *computed = nullptr, *values = nullptr, *found = json_object();
    DR_AUTO(run_session) struct run_session session = {};
    const json_t *keys = json_object_get(turn->command, "keys");
    const char *sql = nullptr;
    DR_TRY(load_computed(turn, &computed, err));
    DR_JSON_MEMBERS (name, key, keys) {
        if (json_object_get(computed, json_string_value(key)) != nullptr) {
            return DR_OK; /* before a crash */
        }
    }
    DR_TRY(prepare(turn, &sql, &values, err));
    DR_TRY(run_turn_session(turn, &session, err));
    DR_TRY(run_evaluate_variables(&session, sql, dr_json_get_string(turn->command, "prefix"),
                                  values, found));
    DR_JSON_MEMBERS (name, key, keys) {
        DR_TRY(dr_json_set(computed, json_string_value(key), dr_json_share(found, name), err));
    }
    DR_TRY(save_computed(turn, computed, err));
    dr_fault_point("runbook.assigned");
    return DR_OK;
}

static int64_t limit_of(const struct run_turn *turn)
{
    const int64_t ms = dr_json_get_integer(json_object_get(turn->command, "settings"), "limit_ms");
    return ms > 0 && ms < CHECK_MS_MAX ? ms : CHECK_MS_MAX;
}

/* Records that a check has failed. DR_CONFLICT if that stops the file; otherwise the operation gets
 * a warning. The server's message may quote a row, so only the glimpse has it. */
static enum dr_code report_failure(const struct run_turn *turn, const struct dr_err *why,
                                   bool is_slow, struct dr_err *err)
{
    dr_glimpses_add(turn->lease->op_id, json_pack("{s:i, s:s}", "line", line_of(turn), "error",
                                                  is_slow ? "it timed out" : why->msg));
    const bool has_tried_to_write = why->code == DR_READONLY;
    const bool is_final = !is_slow && dr_code_retry(why->code) == DR_RETRY_NEVER;
    if (has_tried_to_write || (is_final && dr_json_get_flag(turn->command, "is_guard"))) {
        const char *reason =
            has_tried_to_write ? "tried to write" : "failed, and the file stops at an error";
        return dr_fail(err, DR_CONFLICT, "the check of line %d %s; run it by hand to see why",
                       line_of(turn), reason);
    }
    const char *what = "failed";
    if (is_slow) {
        char took[32];
        what = dr_arena_printf(turn->arena, "was stopped after %s",
                               dr_human_ms((uint64_t)limit_of(turn), took, sizeof took));
    }
    const char *note = dr_arena_printf(turn->arena, "the check of line %d %s, and the file went on",
                                       line_of(turn), what);
    return dr_queue_note(turn->env->queue, turn->lease->op_id, DR_NOTE_WARNING, note, err);
}

enum dr_code run_check(const struct run_turn *turn, struct dr_err *err)
{
    DR_AUTO(json) json_t *values = nullptr, *result = nullptr;
    DR_AUTO(run_session) struct run_session session = {};
    struct dr_err why = {};
    const char *sql = nullptr;
    const enum dr_code prepared = prepare(turn, &sql, &values, &why);
    if (prepared == DR_CONFLICT) {
        return report_failure(turn, &why, false, err);
    }
    if (prepared != DR_OK) {
        return dr_fail_as(err, prepared, &why);
    }
    DR_TRY(run_turn_session(turn, &session, err));
    session.x.err = &why;
    const dr_mono_ms began = dr_mono_now();
    const enum dr_code rc = run_evaluate_check(&session, sql, values, limit_of(turn), &result);
    if (rc != DR_OK) {
        const bool is_slow = dr_mono_now() - began >= limit_of(turn);
        return report_failure(turn, &why, is_slow, err);
    }
    DR_TRY(dr_json_set(result, "line", json_integer(line_of(turn)), err));
    dr_glimpses_add(turn->lease->op_id, json_incref(result));
    return DR_OK;
}

/* The text without its quotes, if one pair encloses all of it. */
static const char *unquote(const char *text, struct dr_arena *a)
{
    if (*text != '\'' && *text != '"') {
        return text;
    }
    const char *close = strchr(text + 1, *text);
    if (close == nullptr || close[1] != '\0') {
        return text;
    }
    return dr_arena_printf(a, "%.*s", (int)(close - text) - 1, text + 1);
}

enum dr_code run_echo(const struct run_turn *turn, struct dr_err *err)
{
    DR_AUTO(json) json_t *values = nullptr;
    const char *text = dr_json_get_string(turn->command, "sql");
    const enum dr_code rc = prepare(turn, &text, &values, nullptr);
    if (rc == DR_OK) {
        text = dr_sql_run_fill(turn->dialect, text, values, turn->arena);
    }
    text = unquote(text, turn->arena);
    dr_glimpses_add(turn->lease->op_id,
                    json_pack("{s:i, s:s}", "line", line_of(turn), "text", text));
    return DR_OK;
}
