/* SPDX-License-Identifier: Apache-2.0 */
/* Sums an operation's steps by collection and node, and formats the result. */
#include "management/account.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "base/words.h"
#include "data/document.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/show.h"
#include "engine/operation/stored.h"
#include "engine/option.h"
#include "engine/plan/layout.h"
#include "store/description.h"

constexpr int FACTS = 128;
constexpr size_t NUMBER_BYTES = 32;
constexpr size_t PAIR_BYTES = 72;
constexpr size_t ERROR_BYTES = 640;

const char *dr_row_status_name(enum dr_row_status s)
{
    static const char *const names[] = {
#define X(name, text) [DR_ROW_##name] = (text),
        DR_ROW_STATUS_MAP(X)
#undef X
    };
    return names[s];
}

static void free_texts(struct dr_account_row *r)
{
    dr_free(r->collection);
    dr_free(r->node);
    dr_free(r->last);
    dr_free(r->error);
}

void dr_account_destroy(struct dr_account *a)
{
    if (a != nullptr) {
        for (uint32_t i = 0; i < a->row_count; i++) {
            free_texts(&a->row[i]);
        }
        dr_free(a->row);
        dr_free(a);
    }
}

/* --- adding up ---------------------------------------------------------------------------------
 */

static int compare_row(const struct dr_account_row *r, const struct dr_step_fact *f)
{
    int order = strcmp(r->collection, f->collection);
    return order != 0 ? order : strcmp(r->node, f->node);
}

/* Finds the row's index, or where to insert it. True if the row exists. */
static bool find_row(const struct dr_account *a, const struct dr_step_fact *f, uint32_t *at_out)
{
    uint32_t from = 0;
    uint32_t upto = a->row_count;
    while (from < upto) {
        uint32_t middle = from + (upto - from) / 2;
        int order = compare_row(&a->row[middle], f);
        if (order == 0) {
            *at_out = middle;
            return true;
        }
        if (order < 0) {
            from = middle + 1;
        } else {
            upto = middle;
        }
    }
    *at_out = from;
    return false;
}

static void add_row(struct dr_account *a, const struct dr_step_fact *f, uint32_t at)
{
    DR_ARRAY_GROW(a->row, a->row_count, a->row_room);
    struct dr_account_row fresh = {.collection = dr_strdup(f->collection),
                                   .node = dr_strdup(f->node)};
    memmove(&a->row[at + 1], &a->row[at], (a->row_count - at) * sizeof *a->row);
    a->row[at] = fresh;
    a->row_count++;
}

static void set_text(char **text, const char *fresh)
{
    char *copy = dr_strdup(fresh);
    dr_free(*text);
    *text = copy;
}

static void add_numbers(struct dr_account_row *r, const struct dr_step_fact *f)
{
    bool is_done = f->status == DR_S_PROCESSED;
    bool is_stuck = f->status == DR_S_FAILED || f->status == DR_S_UNDO_FAILED;
    bool is_untouched = (f->status == DR_S_CREATED || f->status == DR_S_CANCELLED) && f->done == 0;
    r->parts++;
    r->parts_done += is_done;
    r->parts_stuck += is_stuck;
    r->parts_idle += is_untouched || f->status == DR_S_UNDONE;
    r->worked_ms += f->duration_ms;
    if (f->kind == DR_STEP_ERASE) {
        r->steps++;
        r->steps_done += is_done;
        /* Use a finished step's actual count, because some stores estimate too low. */
        r->total += is_done && f->done > f->estimated ? f->done : f->estimated;
        r->done += f->done > f->undone ? f->done - f->undone : 0;
        r->planned += f->estimated;
        r->erased += f->done;
        r->put_back += f->undone;
        r->steps_undone += f->status == DR_S_UNDONE;
        r->archive_bytes += f->archive_bytes;
    }
    if (!is_untouched && f->updated_at > r->updated_at) {
        r->updated_at = f->updated_at;
    }
}

static void add_texts(struct dr_account_row *r, const struct dr_step_fact *f)
{
    char text[ERROR_BYTES];
    bool is_stuck = f->status == DR_S_FAILED || f->status == DR_S_UNDO_FAILED;
    if (is_stuck && r->error == nullptr) {
        (void)snprintf(text, sizeof text, "step %lld: %s", (long long)f->id, f->last_error);
        set_text(&r->error, text);
    }
    if (f->kind == DR_STEP_ERASE && f->status == DR_S_PROCESSED &&
        (r->last == nullptr || f->updated_at >= r->last_at)) {
        r->last_at = f->updated_at;
        set_text(&r->last, f->title);
    }
}

static void add_fact(struct dr_account *a, const struct dr_step_fact *f)
{
    uint32_t at = 0;
    if (!find_row(a, f, &at)) {
        add_row(a, f, at);
    }
    add_numbers(&a->row[at], f);
    add_numbers(&a->total, f);
    add_texts(&a->row[at], f);
}

/* A row without parts is complete. Only the totals can have none. */
static enum dr_row_status status_of(const struct dr_account_row *r)
{
    if (r->parts_stuck > 0) {
        return DR_ROW_FAILED;
    }
    if (r->parts_done == r->parts) {
        return DR_ROW_COMPLETED;
    }
    return r->parts_idle == r->parts ? DR_ROW_PENDING : DR_ROW_IN_PROGRESS;
}

static void conclude(struct dr_account *a)
{
    for (uint32_t i = 0; i < a->row_count; i++) {
        a->row[i].status = status_of(&a->row[i]);
    }
    a->total.status = status_of(&a->total);
}

/* --- attached items ----------------------------------------------------------------------------
 *
 * A step erases GridFS files together with their chunks, and keeps one count. The plan has counted
 * both, so they are told apart as long as the steps have done none or exactly all of that. */

struct pair {
    struct dr_account_row *owners, *attached;
    uint64_t planned_owners, planned_attached;
};

static uint64_t planned_in(const json_t *summary, const char *collection)
{
    DR_JSON_EACH (part, json_object_get(summary, "parts")) {
        if (strcmp(dr_json_get_string(part, "collection"), collection) == 0) {
            return dr_json_get_count(part, "estimated");
        }
    }
    return 0;
}

/* The sum of the collection's rows, one for each node. *only_out is NULL unless there is one. */
static uint64_t planned_by_steps(struct dr_account *a, const char *collection,
                                 struct dr_account_row **only_out)
{
    uint64_t sum = 0;
    uint32_t count = 0;
    *only_out = nullptr;
    for (struct dr_account_row *r = a->row; r < a->row + a->row_count; r++) {
        if (strcmp(r->collection, collection) == 0) {
            sum += r->planned;
            *only_out = count++ == 0 ? r : nullptr;
        }
    }
    return sum;
}

/* False if the counts do not allow it. Items without an owner have steps of their own. */
static bool split_counts(const struct pair *p)
{
    struct dr_account_row *owners = p->owners, *attached = p->attached;
    if (owners == nullptr || attached == nullptr) {
        return false;
    }
    const bool is_as_planned =
        owners->erased >= p->planned_owners && owners->erased + attached->erased == owners->planned;
    const bool is_back = owners->put_back > 0;
    if ((owners->erased > 0 && !is_as_planned) || (is_back && owners->put_back != owners->erased)) {
        return false;
    }
    const uint64_t moved = is_as_planned ? owners->erased - p->planned_owners : 0;
    owners->total = p->planned_owners;
    attached->total = p->planned_attached;
    owners->erased -= moved;
    attached->erased += moved;
    *(is_back ? &owners->put_back : &owners->done) -= moved;
    *(is_back ? &attached->put_back : &attached->done) += moved;
    return true;
}

static void split_attached(struct dr_account *a, const json_t *summary)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(ERROR_BYTES);
    for (struct dr_account_row *r = a->row; r < a->row + a->row_count; r++) {
        const char *name = dr_document_attached_name(r->collection, arena);
        if (name == nullptr) {
            continue;
        }
        struct pair p = {.planned_owners = planned_in(summary, r->collection),
                         .planned_attached = planned_in(summary, name)};
        const uint64_t planned = planned_by_steps(a, r->collection, &p.owners);
        (void)planned_by_steps(a, name, &p.attached);
        if (p.planned_attached > 0 && planned >= p.planned_owners + p.planned_attached) {
            r->has_attached = !split_counts(&p);
        }
    }
}

static bool may_have_attached(const struct dr_account *a)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(ERROR_BYTES);
    for (uint32_t i = 0; i < a->row_count; i++) {
        if (dr_document_attached_name(a->row[i].collection, arena) != nullptr) {
            return true;
        }
    }
    return false;
}

/* --- of an operation ---------------------------------------------------------------------------
 */

static enum dr_code read_facts(struct dr_account *a, struct dr_queue *q, int64_t op_id,
                               struct dr_step_fact *page, struct dr_err *err)
{
    int64_t after = 0;
    uint32_t count = 0;
    do {
        DR_TRY(dr_queue_facts(q, op_id, after, page, FACTS, &count, err));
        for (uint32_t i = 0; i < count; i++) {
            after = page[i].id;
            dr_encryption_reveal(q, op_id, page[i].last_error);
            add_fact(a, &page[i]);
        }
    } while (count == FACTS);
    return DR_OK;
}

enum dr_code dr_account_make(struct dr_queue *q, int64_t op_id, struct dr_account **out,
                             struct dr_err *err)
{
    *out = nullptr;
    DR_AUTO(account) struct dr_account *a = dr_calloc(1, sizeof *a);
    DR_AUTO(free) struct dr_step_fact *page = dr_calloc(FACTS, sizeof *page);
    DR_TRY(read_facts(a, q, op_id, page, err));
    if (may_have_attached(a)) {
        DR_AUTO(json) json_t *summary = nullptr;
        DR_TRY(dr_job_read_summary(q, op_id, &summary, err));
        split_attached(a, summary);
    }
    conclude(a);
    *out = a;
    a = nullptr;
    return DR_OK;
}

/* --- of a plan ---------------------------------------------------------------------------------
 */

static enum dr_code read_collection(const char *query, char *buf, size_t buf_bytes,
                                    struct dr_err *err)
{
    DR_AUTO(json) json_t *j = nullptr;
    DR_TRY(dr_json_parse("step", query, strlen(query), &j, err));
    const char *name = dr_json_get_text(json_object_get(j, "range"), "collection");
    dr_copy_text(buf, buf_bytes, name == nullptr ? "" : name);
    return DR_OK;
}

static enum dr_code add_planned(struct dr_account *a, const struct dr_plan_step *s,
                                struct dr_err *err)
{
    if (s->kind == DR_STEP_COMMAND) {
        return DR_OK;
    }
    struct dr_step_fact f = {.kind = s->kind, .status = DR_S_CREATED, .estimated = s->estimated};
    dr_copy_text(f.node, sizeof f.node, s->node);
    DR_TRY(read_collection(s->query, f.collection, sizeof f.collection, err));
    add_fact(a, &f);
    return DR_OK;
}

enum dr_code dr_account_of_plan(const struct dr_plan *p, struct dr_account **out,
                                struct dr_err *err)
{
    struct dr_plan_iter *it = nullptr;
    struct dr_plan_step step;
    bool has_step = true;
    *out = nullptr;
    struct dr_account *a = dr_calloc(1, sizeof *a);
    dr_plan_begin(p, &it);
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && has_step) {
        rc = dr_plan_next(it, &step, &has_step, err);
        if (rc == DR_OK && has_step) {
            rc = add_planned(a, &step, err);
        }
    }
    dr_plan_end(it);
    if (rc == DR_OK && may_have_attached(a)) {
        DR_AUTO(json) json_t *summary = nullptr;
        rc = dr_plan_to_json(p, false, &summary, err);
        split_attached(a, summary);
    }
    if (rc != DR_OK) {
        dr_account_destroy(a);
        return rc;
    }
    conclude(a);
    *out = a;
    return DR_OK;
}

/* --- how it looks ------------------------------------------------------------------------------
 */

static char *show_pair(uint64_t done, uint64_t total, char *buf, size_t buf_bytes)
{
    char a[NUMBER_BYTES];
    char b[NUMBER_BYTES];
    (void)snprintf(buf, buf_bytes, "%s/%s", dr_human_count(done, a, sizeof a),
                   dr_human_count(total, b, sizeof b));
    return buf;
}

enum { NAME_CELL, NODE_CELL, STATUS_CELL, CHUNKS_CELL, ITEMS_CELL, ERROR_CELL, CELLS };

struct table {
    bool is_undo; /* it counts what was put back */
    bool is_interrupted;
    bool is_shown[CELLS];
    struct dr_column column[CELLS]; /* those that are shown */
    struct dr_layout layout;
};

static const char *status_text(const struct table *t, const struct dr_account_row *r)
{
    if (t->is_undo && r->status == DR_ROW_PENDING) {
        return r->steps_undone > 0 ? "rolled back" : "untouched";
    }
    const bool is_cut = t->is_interrupted && r->status == DR_ROW_IN_PROGRESS;
    return is_cut ? DR_SHOW_INTERRUPTED : dr_row_status_name(r->status);
}

/* Only measures the row if `out` is NULL. */
static void print_row(struct table *t, const struct dr_account_row *r, const char *name,
                      struct dr_str *out)
{
    char chunks[PAIR_BYTES], items[PAIR_BYTES];
    const char *remark = r->has_attached ? "(files and their chunks)" : "";
    (void)show_pair(t->is_undo ? r->steps_undone : r->steps_done, r->steps, chunks, sizeof chunks);
    (void)show_pair(t->is_undo ? r->put_back : r->done, t->is_undo ? r->erased : r->total, items,
                    sizeof items);
    const char *all[CELLS] = {name,
                              dr_or_empty(r->node),
                              status_text(t, r),
                              chunks,
                              items,
                              r->error != nullptr ? r->error : remark};
    const char *cell[CELLS] = {};
    for (size_t i = 0, count = 0; i < CELLS; i++) {
        if (t->is_shown[i]) {
            cell[count++] = all[i];
        }
    }
    if (out == nullptr) {
        dr_layout_measure(&t->layout, cell);
    } else {
        dr_layout_add_row(&t->layout, cell, out);
    }
}

static void lay_out(struct table *t, const struct dr_account *a, const char *heading,
                    const char *done, bool is_whole)
{
    bool has_nodes = is_whole;
    bool has_errors = is_whole;
    for (uint32_t i = 0; i < a->row_count; i++) {
        has_nodes = has_nodes || strcmp(a->row[i].node, a->row[0].node) != 0;
        has_errors = has_errors || a->row[i].error != nullptr;
    }
    const struct dr_column all[CELLS] = {{.head = heading},
                                         {.head = "NODE"},
                                         {.head = "STATUS", .width_min = strlen("in progress")},
                                         {.head = "CHUNKS", .is_number = true},
                                         {.head = done, .is_number = true},
                                         {.head = has_errors ? "ERROR" : "", .is_prose = true}};
    size_t count = 0;
    for (size_t i = 0; i < CELLS; i++) {
        t->is_shown[i] = (i != NODE_CELL || has_nodes) && (i != CHUNKS_CELL || is_whole);
        if (t->is_shown[i]) {
            t->column[count++] = all[i];
        }
    }
    dr_layout_init(&t->layout, t->column, count);
    for (uint32_t i = 0; i < a->row_count; i++) {
        print_row(t, &a->row[i], a->row[i].collection, nullptr);
    }
    print_row(t, &a->total, "TOTAL", nullptr);
    dr_layout_fit(&t->layout);
}

bool dr_account_is_whole(const char *kind_name)
{
    const struct dr_kind *kind = dr_kinds_find(kind_name);
    return kind != nullptr && kind->form != nullptr && kind->form->title != nullptr;
}

void dr_account_print(const struct dr_account *a, const char *store_url, const char *kind,
                      uint32_t rows_max, struct dr_str *out)
{
    char done[PAIR_BYTES];
    const bool is_whole = dr_account_is_whole(kind);
    struct table t = {.is_undo = a->total.steps_undone > 0,
                      .is_interrupted = a->is_interrupted && !is_whole};
    uint32_t left_out = 0;
    dr_copy_text(done, sizeof done, t.is_undo ? "put back" : dr_kinds_words(kind)->done);
    for (char *c = done; *c != '\0'; c++) {
        *c = (char)toupper((unsigned char)*c);
    }
    lay_out(&t, a, dr_nouns_of(store_url)->heading, done, is_whole);
    dr_layout_add_heads(&t.layout, out);
    for (uint32_t i = 0; i < a->row_count; i++) {
        const struct dr_account_row *r = &a->row[i];
        if (rows_max == 0 || i < rows_max || r->status == DR_ROW_FAILED) {
            print_row(&t, r, r->collection, out);
        } else {
            left_out++;
        }
    }
    if (left_out > 0) {
        dr_str_addf(out, "... and %u more\n", left_out);
    }
    if (is_whole || a->row_count != 1) {
        print_row(&t, &a->total, "TOTAL", out);
    }
}

static json_t *number_json(uint64_t n)
{
    return json_integer(n > INT64_MAX ? INT64_MAX : (json_int_t)n);
}

static json_t *counts_json(const struct dr_account_row *r)
{
    return json_pack("{s:s, s:o, s:o, s:o, s:o}", "status", dr_row_status_name(r->status), "total",
                     number_json(r->total), "done", number_json(r->done), "steps",
                     number_json(r->steps), "steps_done", number_json(r->steps_done));
}

/* What a status record holds; reports add to it. */
static json_t *record_json(const struct dr_account_row *r)
{
    json_t *j = json_pack("{s:o, s:o}", "collection", dr_show_text_json(r->collection), "node",
                          dr_show_text_json(r->node));
    (void)json_object_update_new(j, counts_json(r));
    dr_json_put(&j, "last", dr_show_text_json(r->last));
    dr_json_put(&j, "error", dr_show_text_json(r->error));
    return j;
}

static json_t *with_work(json_t *j, const struct dr_account_row *r)
{
    dr_json_put(&j, "worked_ms", number_json(r->worked_ms));
    dr_json_put(&j, "put_back", number_json(r->put_back));
    return j;
}

static json_t *row_json(const struct dr_account_row *r)
{
    json_t *j = record_json(r);
    dr_json_put(&j, "updated", dr_json_time(r->updated_at));
    if (r->has_attached) {
        dr_json_put(&j, "includes_chunks", json_true());
    }
    return with_work(j, r);
}

static json_t *list_json(const struct dr_account *a, json_t *(*one)(const struct dr_account_row *r))
{
    json_t *list = json_array();
    for (uint32_t i = 0; i < a->row_count; i++) {
        dr_json_push(&list, one(&a->row[i]));
    }
    return list;
}

json_t *dr_account_json(const struct dr_account *a)
{
    return json_pack("{s:o, s:o}", "rows", list_json(a, row_json), "totals",
                     with_work(counts_json(&a->total), &a->total));
}

char *dr_account_state(const struct dr_account *a)
{
    DR_AUTO(json) json_t *list = list_json(a, record_json);
    return list == nullptr ? nullptr : dr_json_text(list);
}
