/* SPDX-License-Identifier: Apache-2.0 */
/* Tunes and lists stored operations, for the command line and the API. */
#include "engine/operation/steer.h"

#include <string.h>

#include "base/mem.h"
#include "engine/address/address.h"
#include "engine/encryption/encryption.h"
#include "engine/queue/children.h"
#include "engine/queue/history.h"

bool dr_op_is_approved(const struct dr_op *op)
{
    return op->desired_state == DR_DESIRED_RUN || op->desired_state == DR_DESIRED_ROLLBACK ||
           op->started_at != 0;
}

enum dr_code dr_steer_read_tuning(struct dr_queue *q, int64_t op_id, struct dr_tuning *out,
                                  struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    DR_AUTO(json) json_t *j = nullptr;
    dr_tuning_default(out);
    DR_TRY(dr_queue_texts(q, op_id, nullptr, nullptr, &text, err));
    if (text == nullptr || text[0] == '\0') {
        return DR_OK;
    }
    DR_TRY(dr_json_parse("stored tuning", text, strlen(text), &j, err));
    return dr_tuning_parse(j, "stored tuning", out, err);
}

/* Setting a limit during a rollback asks for a throttled rollback. The purge's other limits do not
 * come back with it, except in a partial rollback, after which the purge needs them again. */
static void adapt_to_rollback(const struct dr_op *op, const json_t *changes,
                              struct dr_tuning *tuning)
{
    bool sets_limit = json_object_get(changes, "rate") || json_object_get(changes, "sleep_ratio") ||
                      json_object_get(changes, "quiet") ||
                      json_object_get(changes, "max_delay_ms") ||
                      json_object_get(changes, "throttle_query");
    if (!sets_limit || tuning->throttle_rollback) {
        return;
    }
    tuning->throttle_rollback =
        op->desired_state == DR_DESIRED_ROLLBACK || op->count[DR_S_UNDOING] > 0;
    if (tuning->throttle_rollback && op->rollback_to == 0 &&
        json_object_get(changes, "throttle_rollback") == nullptr) {
        dr_tuning_lift_throttle(tuning);
    }
}

enum dr_code dr_steer_ask(struct dr_store *store, const char *target, const char *query,
                          double *out, struct dr_err *err)
{
    const enum dr_code rc = dr_store_gauge(store, target, query, out, err);
    const enum dr_code code = rc == DR_UNREACHABLE ? rc : DR_INPUT;
    return rc == DR_OK ? DR_OK
                       : dr_fail_from(err, code, err, "the throttle query failed: %s", err->msg);
}

enum dr_code dr_steer_tune(struct dr_queue *q, int64_t op_id, const json_t *changes,
                           const char *path, const char *by, json_t **whole_out, struct dr_err *err)
{
    struct dr_op op;
    struct dr_tuning tuning;
    *whole_out = nullptr;
    DR_TRY(dr_steer_read_tuning(q, op_id, &tuning, err));
    DR_TRY(dr_queue_op(q, op_id, &op, err));
    adapt_to_rollback(&op, changes, &tuning);
    DR_TRY(changes == nullptr ? DR_OK : dr_tuning_parse(changes, path, &tuning, err));
    if (json_string_length(json_object_get(changes, "throttle_query")) > 0) {
        const struct dr_lease l = {.op_id = op_id, .store_url = op.store_url};
        struct dr_session s = {};
        DR_TRY(dr_runner_find(op.store_url, nullptr) ? DR_OK
                                                     : dr_address_open(q, nullptr, &l, &s, err));
        const enum dr_code rc =
            dr_steer_ask(s.store, op.target, tuning.throttle_query, &(double){}, err);
        dr_session_close(&s);
        DR_TRY(rc);
    }
    DR_AUTO(json) json_t *whole = dr_tuning_to_json(&tuning);
    DR_AUTO(free) char *text = whole != nullptr ? dr_json_text(whole) : nullptr;
    if (text == nullptr) {
        return dr_fail_text(err);
    } else if (changes != nullptr) {
        DR_TRY(dr_queue_tune(q, op_id, text, tuning.priority, by, err));
    }
    *whole_out = json_incref(whole);
    return DR_OK;
}

static enum dr_code visit_page(struct dr_queue *q, const struct dr_id_list *ids, dr_op_visit each,
                               void *arg, struct dr_err *err)
{
    uint32_t count = 0;
    DR_AUTO(free) struct dr_op *page = dr_malloc(dr_array_bytes(ids->count, sizeof *page));
    DR_TRY(dr_queue_listed_ops(q, ids, page, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(each(arg, &page[i], err));
    }
    return DR_OK;
}

enum dr_code dr_each_op_in(struct dr_queue *q, struct dr_id_set *ids, dr_op_visit each, void *arg,
                           struct dr_err *err)
{
    struct dr_id_list page;
    dr_id_set_page(ids, INT64_MAX, &page);
    while (page.count > 0) {
        DR_TRY(visit_page(q, &page, each, arg, err));
        dr_id_set_page(ids, page.id[page.count - 1], &page);
    }
    return DR_OK;
}

enum dr_code dr_each_op_of(struct dr_queue *q, enum dr_op_class class, dr_op_visit each, void *arg,
                           struct dr_err *err)
{
    struct dr_op_range range = {class, INT64_MAX, DR_ID_LIST_MAX};
    for (;;) {
        struct dr_id_list page;
        DR_TRY(dr_queue_find_page(q, range, &page, err));
        DR_TRY(page.count > 0 ? visit_page(q, &page, each, arg, err) : DR_OK);
        if (page.count < DR_ID_LIST_MAX) {
            return DR_OK;
        }
        range.before = page.id[page.count - 1];
    }
}

enum dr_code dr_each_op(struct dr_queue *q, dr_op_visit each, void *arg, struct dr_err *err)
{
    return dr_each_op_of(q, DR_OPS_ALL, each, arg, err);
}

enum dr_code dr_each_unsettled_op(struct dr_queue *q, dr_op_visit each, void *arg,
                                  struct dr_err *err)
{
    return dr_each_op_of(q, DR_OPS_UNSETTLED, each, arg, err);
}

enum dr_code dr_each_child(struct dr_queue *q, int64_t parent_id,
                           enum dr_code (*each)(void *arg, const struct dr_op *op,
                                                struct dr_err *err),
                           void *arg, struct dr_err *err)
{
    DR_AUTO(free) struct dr_op *child = dr_calloc(1, sizeof *child);
    while (true) {
        DR_TRY(dr_queue_next_child(q, parent_id, 0, child->id, child, err));
        if (child->id == 0) {
            return DR_OK;
        }
        DR_TRY(each(arg, child, err));
    }
}

enum dr_code dr_child_ids(struct dr_queue *q, int64_t parent_id, json_t *ids, struct dr_err *err)
{
    return dr_queue_child_ids(q, parent_id, ids, err);
}

enum dr_code dr_op_refuse_parts(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str list = {};
    for (struct dr_op p = {}; dr_queue_next_child(q, op->id, 0, p.id, &p, err) == DR_OK && p.id;) {
        dr_str_addf(&list, "; %s: drover archive show %lld", p.target, (long long)p.id);
    }
    return dr_fail(err, DR_REFUSED, "show, export or restore each part%s", dr_str_text(&list));
}

enum dr_code dr_each_step(struct dr_queue *q, int64_t op_id, enum dr_step_status status,
                          enum dr_code (*each)(void *arg, const struct dr_step *step, bool *more,
                                               struct dr_err *err),
                          void *arg, struct dr_err *err)
{
    uint32_t count = 0;
    int64_t after = 0;
    bool more = true;
    DR_AUTO(free) struct dr_step *page = dr_calloc(DR_PAGE, sizeof *page);
    do {
        DR_TRY(dr_encryption_steps(q, op_id, status, after, page, DR_PAGE, &count, err));
        for (uint32_t i = 0; more && i < count; i++) {
            after = page[i].id;
            DR_TRY(each(arg, &page[i], &more, err));
        }
    } while (more && count == DR_PAGE);
    return DR_OK;
}
