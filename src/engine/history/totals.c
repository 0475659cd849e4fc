/* SPDX-License-Identifier: Apache-2.0 */
/* Adds up what the operations of a filter have changed. Any thread.
 *
 * The stored sums cover the whole days of the period. Three kinds of operation are read one by one:
 * those without a summary, those at work on the period's first or last day, and a search's matches.
 */
#include <stdlib.h>
#include <string.h>

#include "base/json_build.h"
#include "base/named.h"
#include "base/units.h"
#include "engine/history/history_private.h"
#include "engine/operation/show.h"
#include "obs/log.h"

constexpr size_t BLOCK_BYTES = 4096;
constexpr size_t URL_BYTES = 512;

/* ---- tallies ---- */

/* The target may be an alias, a pattern or a parent table, which stands for all of its tables. */
static bool is_of_table(const struct dr_op_filter *f, const struct dr_tally_key *k)
{
    return f->table == nullptr || dr_history_names_table(f->table, k->table) ||
           (k->target[0] != '\0' && dr_history_names_table(f->table, k->target));
}

static bool key_matches(const struct dr_op_filter *f, const struct dr_tally_key *k)
{
    return is_of_table(f, k) &&
           (f->store == nullptr || history_names_store(f->store, k->store_url)) &&
           (f->policy == nullptr || strcmp(f->policy, k->policy) == 0) &&
           (f->status == nullptr || strstr(k->status, f->status) != nullptr);
}

/* Of a pruned operation, a search can find only these. */
static bool key_has_text(const struct dr_tally_key *k, const char *text)
{
    return strcasestr(k->table, text) != nullptr || strcasestr(k->target, text) != nullptr ||
           strcasestr(k->policy, text) != nullptr;
}

static void visit_stored(void *walk, const struct dr_table_tally *tally)
{
    const struct dr_tally_walk *w = walk;
    const char *search = w->filter->search;
    const bool is_found =
        search == nullptr || (tally->pruned > 0 && key_has_text(&tally->key, search));
    if (is_found && key_matches(w->filter, &tally->key)) {
        w->visit(w->arg, tally);
    }
}

static enum dr_code visit_op(const struct dr_tally_walk *w, struct dr_history_page *page,
                             const struct dr_op *op, struct dr_err *err)
{
    struct dr_summary summary = {};
    if (op->desired_state == DR_DESIRED_ROLLBACK && op->started_at < w->filter->from) {
        return DR_OK; /* the period has only its rollback */
    }
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    DR_TRY(history_add_tallies(page, op, arena, &summary, err));
    for (size_t i = 0; i < summary.tally_count; i++) {
        if (is_of_table(w->filter, &summary.tally[i].key)) {
            w->visit(w->arg, &summary.tally[i]);
        }
    }
    return DR_OK;
}

static enum dr_code visit_match(struct dr_history_walk *w, const struct dr_op *op,
                                struct dr_err *err)
{
    const struct dr_tally_walk *tallies = w->arg;
    w->is_over = op->id < tallies->search_from;
    return w->is_over ? DR_OK : visit_op(tallies, w->page, op, err);
}

/* The operations that the stored sums may lack. */
struct rest {
    const struct dr_tally_walk *walk;
    struct dr_id_set unsummarized, all;
};

static void dr_auto_rest(struct rest *r)
{
    dr_id_set_fini(&r->unsummarized);
    dr_id_set_fini(&r->all);
}

static enum dr_code visit_unless_summed(void *rest, struct dr_history_page *page,
                                        const struct dr_op *op, struct dr_err *err)
{
    struct rest *r = rest;
    const struct dr_op_filter *f = r->walk->filter;
    const struct dr_days days = dr_days_within(f->from, f->upto);
    const int64_t day = history_first_at(op) / DR_DAY_MS;
    bool is_match = false;
    if (day >= days.from && day < days.upto && !dr_id_set_has(&r->unsummarized, op->id)) {
        return DR_OK;
    }
    DR_TRY(history_matches(page, f, op, &is_match, err));
    return is_match ? visit_op(r->walk, page, op, err) : DR_OK;
}

enum dr_code dr_history_each_tally(struct dr_queue *q, const struct dr_tally_walk *w,
                                   struct dr_err *err)
{
    const struct dr_op_filter *f = w->filter;
    const struct dr_totals_query stored = {f->from, f->upto, visit_stored, (void *)w, w->is_by_day};
    DR_AUTO(rest) struct rest rest = {.walk = w};
    DR_TRY(dr_queue_totals(q, &stored, &rest.unsummarized, err));
    if (f->search != nullptr && w->search_from == INT64_MAX) {
        return DR_OK;
    }
    if (f->search != nullptr) {
        struct dr_history_walk matches = {.filter = f, .each = visit_match, .arg = (void *)w};
        return dr_history_each(q, &matches, err);
    }
    dr_id_set_add_all(&rest.all, &rest.unsummarized);
    if (f->from != 0) {
        DR_TRY(history_find_days(q, f->from, f->from, &rest.all, err));
    }
    if (f->upto % DR_DAY_MS != 0) {
        DR_TRY(history_find_days(q, f->upto, f->upto, &rest.all, err));
    }
    return history_visit_set(q, &rest.all, visit_unless_summed, &rest, err);
}

/* ---- sums by store, table and action ---- */

static json_t *find_sum(json_t *sums, const struct dr_tally_key *k)
{
    char url[URL_BYTES];
    char buffer[DR_NAMED_NAME_BYTES];
    const char *name = dr_named_name_of(k->store_url, buffer);
    (void)dr_url_redact(k->store_url, url, sizeof url);
    const char *store = name != nullptr ? name : url;
    DR_AUTO(free) char *key = dr_asprintf("%s\n%s\n%s", store, k->table, k->action);
    if (json_object_get(sums, key) == nullptr) {
        (void)json_object_set_new_nocheck(
            sums, key,
            json_pack("{s:o, s:s?, s:s, s:s, s:s, s:i, s:i, s:i, s:i, s:i, s:i}", "store",
                      dr_show_text_json(url), "store_name", name, "table", k->table, "action",
                      k->action, "noun", k->noun, "items", 0, "put_back", 0, "estimated", 0,
                      "operations", 0, "pruned_operations", 0, "last_at", 0));
    }
    return json_object_get(sums, key);
}

static void add_tally(void *sums, const struct dr_table_tally *tally)
{
    json_t *sum = find_sum(sums, &tally->key);
    dr_json_increase(sum, "items", tally->items);
    dr_json_increase(sum, "put_back", tally->put_back);
    dr_json_increase(sum, "estimated", tally->estimated);
    dr_json_increase(sum, "operations", tally->operations);
    dr_json_increase(sum, "pruned_operations", tally->pruned);
    if (tally->last_at > dr_json_get_integer(sum, "last_at")) { /* a named store may have moved */
        char url[URL_BYTES];
        (void)dr_url_redact(tally->key.store_url, url, sizeof url);
        (void)json_object_set_new(sum, "store", dr_show_text_json(url));
        (void)json_object_set_new(sum, "last_at", json_integer(tally->last_at));
    }
}

/* Turns the two numbers that are not shown as numbers. */
static void finish_sum(json_t *sum)
{
    const bool is_estimated = dr_json_get_integer(sum, "estimated") > 0;
    const dr_wall_ms last_at = dr_json_get_integer(sum, "last_at");
    (void)json_object_set_new(sum, "estimated", json_boolean(is_estimated));
    (void)json_object_set_new(sum, "last_at", dr_json_time(last_at));
}

static int compare_sums(const void *a, const void *b)
{
    static const char *const names[] = {"table", "action", "store"};
    const json_t *x = *(json_t *const *)a;
    const json_t *y = *(json_t *const *)b;
    const json_int_t more = dr_json_get_integer(y, "items") - dr_json_get_integer(x, "items");
    int order = (more > 0) - (more < 0);
    for (size_t i = 0; order == 0 && i < sizeof names / sizeof names[0]; i++) {
        order = strcmp(dr_json_get_string(x, names[i]), dr_json_get_string(y, names[i]));
    }
    return order;
}

static json_t *list_sums(const json_t *sums)
{
    size_t count = 0;
    json_t *list = json_array();
    DR_AUTO(free) json_t **sorted = dr_calloc(json_object_size(sums) + 1, sizeof(json_t *));
    DR_JSON_MEMBERS (key, sum, sums) {
        if (dr_json_get_integer(sum, "operations") > 0) {
            finish_sum(sum);
            sorted[count++] = sum;
        }
    }
    qsort((void *)sorted, count, sizeof(json_t *), compare_sums);
    for (size_t i = 0; i < count; i++) {
        dr_json_push(&list, json_incref(sorted[i]));
    }
    return list;
}

void dr_history_add_to_action(json_t *actions, const char *action, int64_t items, int64_t put_back)
{
    if (json_object_get(actions, action) == nullptr) {
        (void)json_object_set_new(actions, action,
                                  json_pack("{s:i, s:i}", "items", 0, "put_back", 0));
    }
    dr_json_increase(json_object_get(actions, action), "items", items);
    dr_json_increase(json_object_get(actions, action), "put_back", put_back);
}

json_t *dr_history_new_actions(void)
{
    json_t *actions = json_object();
    dr_history_add_to_action(actions, "deleted", 0, 0);
    dr_history_add_to_action(actions, "updated", 0, 0);
    dr_history_add_to_action(actions, "masked", 0, 0);
    return actions;
}

static json_t *sum_by_action(const json_t *tables)
{
    json_t *actions = dr_history_new_actions();
    DR_JSON_EACH (sum, tables) {
        dr_history_add_to_action(actions, dr_json_get_string(sum, "action"),
                                 dr_json_get_integer(sum, "items"),
                                 dr_json_get_integer(sum, "put_back"));
    }
    return actions;
}

enum dr_code dr_history_totals(struct dr_queue *q, const struct dr_op_filter *f,
                               int64_t search_from, json_t **out, struct dr_err *err)
{
    dr_wall_ms complete_from = 0;
    DR_AUTO(json) json_t *sums = json_object();
    const struct dr_tally_walk w = {
        .filter = f, .search_from = search_from, .visit = add_tally, .arg = sums};
    *out = nullptr;
    DR_TRY(dr_history_each_tally(q, &w, err));
    DR_TRY(dr_queue_totals_complete_from(q, &complete_from, err));
    if (complete_from <= f->from) {
        complete_from = 0;
    }
    DR_AUTO(json) json_t *tables = list_sums(sums);
    *out = json_pack("{s:o, s:o, s:o, s:o, s:O}", "from", dr_json_time(f->from), "upto",
                     dr_json_time(f->upto), "complete_from", dr_json_time(complete_from), "actions",
                     sum_by_action(tables), "tables", tables);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

static void add_pruned_items(void *items, const struct dr_table_tally *tally)
{
    if (tally->pruned > 0) {
        *(uint64_t *)items += (uint64_t)tally->items;
    }
}

enum dr_code dr_history_pruned_items(struct dr_queue *q, const struct dr_op_filter *f,
                                     uint64_t *out, struct dr_err *err)
{
    const struct dr_tally_walk w = {
        .filter = f, .search_from = INT64_MAX, .visit = add_pruned_items, .arg = out};
    *out = 0;
    return dr_history_each_tally(q, &w, err);
}

/* ---- names ---- */

static enum dr_code end_walk(struct dr_history_walk *w, const struct dr_op *op, struct dr_err *err)
{
    w->is_over = true;
    return DR_OK;
}

static void note_tally(void *is_found, const struct dr_table_tally *tally)
{
    *(bool *)is_found = true;
}

static const char *name_in(const struct dr_op_filter *f)
{
    const int count = (f->store != nullptr) + (f->table != nullptr) + (f->policy != nullptr);
    if (count > 1) {
        return "those names together";
    }
    if (f->policy != nullptr) {
        return "that policy";
    }
    return f->store != nullptr ? "that store" : "that table";
}

enum dr_code dr_history_check_names(struct dr_queue *q, const struct dr_op_filter *f,
                                    struct dr_err *err)
{
    const struct dr_op_filter names = {.store = f->store, .table = f->table, .policy = f->policy};
    struct dr_history_walk ops = {.filter = &names, .each = end_walk};
    bool has_total = false;
    const struct dr_tally_walk totals = {.filter = &names, .visit = note_tally, .arg = &has_total};
    if (!dr_history_is_filtered(&names)) {
        return DR_OK;
    }
    DR_TRY(dr_history_each(q, &ops, err));
    if (!ops.is_over) {
        DR_TRY(dr_history_each_tally(q, &totals, err));
    }
    if (ops.is_over || has_total) {
        return DR_OK;
    }
    return dr_fail(err, DR_NOT_FOUND, "no operation on record has %s", name_in(f));
}
