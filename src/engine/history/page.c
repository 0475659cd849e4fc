/* SPDX-License-Identifier: Apache-2.0 */
/* Reads operations and facts about them a page at a time, so that a long list takes few statements.
 * Any thread. */
#include "engine/history/history_private.h"
#include "engine/queue/history.h"

typedef enum dr_code (*page_reader)(struct dr_queue *q, const struct dr_id_list *ids, json_t **out,
                                    struct dr_err *err);

void dr_history_page_fini(struct dr_history_page *page)
{
    json_decref(page->details);
    json_decref(page->facts);
    json_decref(page->stored);
    json_decref(page->erased);
    json_decref(page->restores);
}

struct dr_history_page history_page_of(struct dr_queue *q, int64_t op_id)
{
    return (struct dr_history_page){.queue = q, .ids = {.count = 1, .id = {op_id}}};
}

/* Fills *by_id at the first call that succeeds. */
static enum dr_code read_once(struct dr_history_page *page, page_reader reader, json_t **by_id,
                              struct dr_err *err)
{
    DR_AUTO(json) json_t *answer = nullptr;
    if (*by_id == nullptr) {
        DR_TRY(reader(page->queue, &page->ids, &answer, err));
        *by_id = json_incref(answer);
    }
    return DR_OK;
}

enum dr_code dr_history_details(struct dr_history_page *page, int64_t op_id, const json_t **out,
                                struct dr_err *err)
{
    DR_TRY(read_once(page, dr_queue_details, &page->details, err));
    *out = dr_queue_member(page->details, op_id);
    return DR_OK;
}

enum dr_code history_read(struct dr_history_page *page, enum history_fact fact, int64_t op_id,
                          const json_t **out, struct dr_err *err)
{
    const struct {
        page_reader reader;
        json_t **by_id;
    } sources[] = {
        [HISTORY_FACTS] = {dr_queue_summary_facts, &page->facts},
        [HISTORY_STORED] = {dr_queue_stored_tables, &page->stored},
        [HISTORY_ERASED] = {dr_queue_erased_by_table, &page->erased},
        [HISTORY_RESTORES] = {dr_queue_restores, &page->restores},
    };
    DR_TRY(read_once(page, sources[fact].reader, sources[fact].by_id, err));
    *out = dr_queue_member(*sources[fact].by_id, op_id);
    return DR_OK;
}

enum dr_code history_policy(struct dr_history_page *page, int64_t op_id, const char **out,
                            struct dr_err *err)
{
    const json_t *facts = nullptr;
    DR_TRY(history_read(page, HISTORY_FACTS, op_id, &facts, err));
    *out = dr_json_get_string(facts, "policy");
    return DR_OK;
}

enum dr_code history_visit_page(struct dr_history_page *page, history_visit visit, void *arg,
                                struct dr_err *err)
{
    uint32_t count = 0;
    if (page->ids.count == 0) {
        return DR_OK;
    }
    DR_AUTO(free) struct dr_op *op = dr_malloc(dr_array_bytes(page->ids.count, sizeof *op));
    DR_TRY(dr_queue_listed_ops(page->queue, &page->ids, op, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(visit(arg, page, &op[i], err));
    }
    return DR_OK;
}

enum dr_code history_visit_set(struct dr_queue *q, struct dr_id_set *ids, history_visit visit,
                               void *arg, struct dr_err *err)
{
    for (int64_t before = INT64_MAX;;) {
        DR_AUTO(history_page) struct dr_history_page page = {.queue = q};
        dr_id_set_page(ids, before, &page.ids);
        if (page.ids.count == 0) {
            return DR_OK;
        }
        DR_TRY(history_visit_page(&page, visit, arg, err));
        before = page.ids.id[page.ids.count - 1];
    }
}
