/* SPDX-License-Identifier: Apache-2.0 */
/* Stores, outdates and removes summaries (engine/queue/summaries.h). Runs in the committer. */
#include <string.h>
#include <text/engine/queue/db/sql/add_totals.sql.h>
#include <text/engine/queue/db/sql/note_pruned.sql.h>

#include "base/backoff.h"
#include "base/fault.h"
#include "engine/queue/db/queue_private.h"

/* ---- outdating ---- */

#define RELATIVES_OF_1                                                                             \
    "SELECT ?1 UNION SELECT parent_id FROM operations WHERE id=?1"                                 \
    " UNION SELECT source_op FROM operations WHERE id=?1"                                          \
    " UNION SELECT id FROM operations WHERE parent_id=?1 AND parent_id>0"

enum dr_code dr_q_revise(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    static const char sql[] =
        "UPDATE operations SET revision=revision+1 WHERE id IN (" RELATIVES_OF_1 ")";
    return dr_q_run(&q->w, err, sql, "i", op_id);
}

enum dr_code dr_q_revise_texts(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    DR_AUTO(id_set) struct dr_id_set relatives = {};
    struct dr_id_list page;
    DR_TRY(dr_q_each(&q->w, dr_q_take_into_set, &relatives, err, RELATIVES_OF_1, "i", op_id));
    dr_id_set_page(&relatives, INT64_MAX, &page);
    while (page.count > 0) {
        DR_TRY(dr_q_drop_terms(q, &page, err));
        dr_id_set_page(&relatives, page.id[page.count - 1], &page);
    }
    return dr_q_revise(q, op_id, err);
}

/* ---- removing ---- */

static void add_figures(struct queue_statement *st, void *sums)
{
    DR_AUTO(json) json_t *figures = json_loads(dr_q_text(st, 1), 0, nullptr);
    const int factor = dr_q_number(st, 0) == 0 ? 1 : -1;
    dr_figures_add(sums, figures, factor);
}

static enum dr_code put_figures(struct dr_queue *q, int64_t op_id, const json_t *figures,
                                struct dr_err *err)
{
    static const char sql[] =
        "INSERT INTO op_figures VALUES(?1, ?2) ON CONFLICT(op_id) DO UPDATE SET figures=?2";
    DR_AUTO(free) char *text = dr_json_text(figures);
    return dr_q_run(&q->w, err, sql, "is", op_id, text);
}

/* Takes the operations out of the terms and totals. Fills `sums` with the sums of the remaining
 * figures, which the caller must store. */
static enum dr_code withdraw(struct dr_queue *q, const struct dr_id_list *ids, json_t *sums,
                             struct dr_err *err)
{
    static const char figures[] = "SELECT op_id, figures FROM op_figures WHERE op_id=0 UNION ALL"
                                  " SELECT op_id, figures FROM op_figures WHERE op_id IN {list_1}";
    static const char *const removals[] = {
        "DELETE FROM totals WHERE operations=0 AND (days, day, tally_key) IN (SELECT days,"
        " started_at/86400000/days*days, tally_key FROM op_tallies t CROSS JOIN"
        " (SELECT 1 AS days UNION ALL SELECT 32 UNION ALL SELECT 1024) AS spans"
        " WHERE op_id IN {list_1})",
        "DELETE FROM op_tallies WHERE op_id IN {list_1}",
        "DELETE FROM op_figures WHERE op_id IN {list_1}",
    };
    DR_AUTO(free) char *list = dr_id_list_json(ids);
    DR_TRY(dr_q_each(&q->w, add_figures, sums, err, figures, "s", list));
    DR_TRY(dr_q_run(&q->w, err, add_totals_sql, "sii", list, (int64_t)-1, (int64_t)false));
    for (size_t i = 0; i < sizeof removals / sizeof removals[0]; i++) {
        DR_TRY(dr_q_run(&q->w, err, removals[i], "s", list));
    }
    return dr_q_drop_terms(q, ids, err);
}

enum dr_code dr_q_prune_summaries(struct dr_queue *q, const struct dr_id_list *ids,
                                  struct dr_err *err)
{
    DR_AUTO(free) char *list = dr_id_list_json(ids);
    DR_AUTO(json) json_t *sums = json_object();
    DR_TRY(dr_q_run(&q->w, err, add_totals_sql, "sii", list, (int64_t)1, (int64_t)true));
    DR_TRY(dr_q_run(&q->w, err, note_pruned_sql, "s", list));
    DR_TRY(withdraw(q, ids, sums, err));
    return put_figures(q, 0, sums, err);
}

/* ---- storing ---- */

/* Adds the key if it is new. `known` remembers the numbers within one transaction. */
static enum dr_code number_key(struct dr_queue *q, const struct dr_tally_key *k,
                               struct dr_set *known, int64_t *number_out, struct dr_err *err)
{
    static const char find[] =
        "SELECT tally_key FROM tally_keys WHERE store_url=? AND table_name=? AND target=? AND"
        " action=? AND noun=? AND policy=? AND status=? LIMIT 1";
    static const char add[] = "INSERT INTO tally_keys VALUES(?,?,?,?,?,?,?,?,0)";
    DR_AUTO(free)
    char *whole = dr_asprintf("%s\n%s\n%s\n%s\n%s\n%s\n%s", k->store_url, k->table, k->target,
                              k->action, k->noun, k->policy, k->status);
    *number_out = (int64_t)dr_set_get(known, whole, strlen(whole));
    if (*number_out == 0) {
        DR_TRY(dr_q_int(&q->w, number_out, 0, err, find, "sssssss", k->store_url, k->table,
                        k->target, k->action, k->noun, k->policy, k->status));
    }
    if (*number_out == 0) {
        *number_out = (int64_t)(dr_random() >> 1 | 1);
        DR_TRY(dr_q_run(&q->w, err, add, "isssssss", *number_out, k->store_url, k->table, k->target,
                        k->action, k->noun, k->policy, k->status));
    }
    *dr_set_put(known, whole, strlen(whole)) = (uint64_t)*number_out;
    return DR_OK;
}

static enum dr_code add_tallies(struct dr_queue *q, const struct dr_summary *s,
                                struct dr_set *known_keys, struct dr_err *err)
{
    static const char sql[] = "INSERT INTO op_tallies VALUES(?,?,?,?,?,?,?)";
    for (size_t i = 0; i < s->tally_count; i++) {
        const struct dr_table_tally *t = &s->tally[i];
        int64_t key = 0;
        DR_TRY(number_key(q, &t->key, known_keys, &key, err));
        DR_TRY(dr_q_run(&q->w, err, sql, "iiiiiii", s->op_id, key, s->started_at, s->ended_at,
                        t->items, t->put_back, t->estimated));
    }
    return DR_OK;
}

struct summaries {
    const struct dr_summary *at[DR_ID_LIST_MAX];
    struct dr_id_list ids;
};

static void add_summary(struct summaries *list, const struct dr_summary *s)
{
    list->at[list->ids.count] = s;
    list->ids.id[list->ids.count++] = s->op_id;
}

struct selection {
    const struct summaries *given;
    struct summaries current;
};

static void take_if_current(struct queue_statement *st, void *arg)
{
    struct selection *s = arg;
    const int64_t op_id = dr_q_number(st, 0);
    const int64_t stamp = dr_q_number(st, 1);
    for (uint32_t i = 0; i < s->given->ids.count; i++) {
        if (s->given->at[i]->op_id == op_id && s->given->at[i]->stamp == stamp) {
            add_summary(&s->current, s->given->at[i]);
        }
    }
}

static enum dr_code replace_summaries(struct dr_queue *q, const struct summaries *all,
                                      struct dr_err *err)
{
    static const char stamp[] =
        "UPDATE operations SET summary_stamp=id+ended_at+revision WHERE id IN {list_1}";
    DR_AUTO(free) char *list = dr_id_list_json(&all->ids);
    DR_AUTO(json) json_t *sums = json_object();
    DR_AUTO(set) struct dr_set known_keys = {};
    DR_TRY(withdraw(q, &all->ids, sums, err));
    for (uint32_t i = 0; i < all->ids.count; i++) {
        const struct dr_summary *s = all->at[i];
        DR_TRY(add_tallies(q, s, &known_keys, err));
        DR_TRY(put_figures(q, s->op_id, s->figures, err));
        dr_figures_add(sums, s->figures, 1);
    }
    DR_TRY(put_figures(q, 0, sums, err));
    DR_TRY(dr_q_add_terms(q, all->at, all->ids.count, err));
    DR_TRY(dr_q_run(&q->w, err, add_totals_sql, "sii", list, (int64_t)1, (int64_t)false));
    dr_fault_point("queue.summaries.uncommitted");
    return dr_q_run(&q->w, err, stamp, "s", list);
}

static enum dr_code run_store(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char stamps[] = "SELECT id, id+ended_at+revision FROM operations WHERE"
                                 " id IN {list_1} ORDER BY id";
    struct selection s = {.given = job->arg};
    DR_AUTO(free) char *list = dr_id_list_json(&s.given->ids);
    job->is_quiet = true;
    DR_TRY(dr_q_each(&q->w, take_if_current, &s, err, stamps, "s", list));
    return replace_summaries(q, &s.current, err);
}

enum dr_code dr_queue_store_summaries(struct dr_queue *q, const struct dr_summary *summary,
                                      uint32_t count, struct dr_err *err)
{
    struct summaries given = {};
    for (uint32_t i = 0; i < count; i++) {
        add_summary(&given, &summary[i]);
    }
    return dr_q_commit(q, run_store, &given, err);
}
