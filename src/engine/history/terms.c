/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the terms of an operation, and looks up those of a filter. Any thread.
 *
 * The rule: an operation that matches a part of a filter has one of the terms that are looked up
 * for that part. The reverse need not hold, because filter.c checks each candidate. So where a text
 * must not be stored or is too long, DR_TERM_ANY takes its place. */
#include <stdio.h>
#include <string.h>

#include "archive/keys/keys.h"
#include "base/array.h"
#include "base/units.h"
#include "engine/history/history_private.h"
#include "engine/kind.h"
#include "engine/operation/selection.h"
#include "engine/operation/steer.h"

constexpr size_t BLOCK_BYTES = 1024;
constexpr size_t NUMBER_BYTES = 24;
constexpr int SPAN_DAYS = 32;         /* of DR_TERM_WEEKS */
constexpr int DAYS_MAX = 100;         /* that an operation has terms for */
constexpr int RARE_NUMBER_DIGITS = 3; /* a shorter number is a part of many */

/* In the order of the days. */
static char *day_text(int64_t day, char text[NUMBER_BYTES])
{
    (void)snprintf(text, NUMBER_BYTES, "%012lld", (long long)day);
    return text;
}

/* ---- of an operation ---- */

struct terms {
    struct dr_queue *queue;
    struct dr_arena *arena;
    struct dr_summary *summary;
};

static void add_term(struct terms *t, enum dr_term_kind kind, const char *text)
{
    struct dr_summary *s = t->summary;
    DR_ARRAY_GROW_IN(t->arena, s->term, s->term_count, s->term_room);
    s->term[s->term_count++] = (struct dr_index_term){kind, history_valid_text(text, t->arena)};
}

static void add_days(struct terms *t, const struct dr_op *op)
{
    char text[NUMBER_BYTES];
    const int64_t first = history_first_at(op) / DR_DAY_MS;
    const int64_t last = history_last_at(op) / DR_DAY_MS;
    if (last - first >= DAYS_MAX) {
        add_term(t, DR_TERM_DAY, DR_TERM_ANY);
        return;
    }
    for (int64_t day = first; day <= last; day++) {
        add_term(t, DR_TERM_DAY, day_text(day, text));
        add_term(t, DR_TERM_WEEKS, day_text(day / SPAN_DAYS * SPAN_DAYS, text));
    }
}

static void add_table(struct terms *t, const char *name)
{
    const char *whole = dr_arena_lower(t->arena, name);
    const char *bare = history_without_schema(whole);
    add_term(t, DR_TERM_TABLE, whole);
    if (bare != nullptr) {
        add_term(t, DR_TERM_TABLE, bare);
    }
}

static enum dr_code add_places_of_part(void *arg, const struct dr_op *part, struct dr_err *err);

static enum dr_code add_places(struct terms *t, struct dr_history_page *page,
                               const struct dr_op *op, struct dr_err *err)
{
    DR_AUTO(json) json_t *tables = nullptr;
    if (op->has_children) {
        return dr_each_child(t->queue, op->id, add_places_of_part, t, err);
    }
    add_term(t, DR_TERM_STORE, history_store_url(op, t->arena));
    add_table(t, op->target);
    DR_TRY(dr_history_tables(page, op, &tables, err));
    DR_JSON_MEMBERS (name, counts, tables) {
        add_table(t, name);
    }
    return DR_OK;
}

static enum dr_code add_places_of_part(void *arg, const struct dr_op *part, struct dr_err *err)
{
    struct terms *t = arg;
    DR_AUTO(history_page) struct dr_history_page page = history_page_of(t->queue, part->id);
    return add_places(t, &page, part, err);
}

/* Whether a search decrypts something of the operation. An erasure's note outlasts its key. */
static bool has_sealed_text(const struct dr_op *op)
{
    return dr_uid_is_private(op->uid) || (dr_uid_is_encrypted(op->uid) && !op->is_archive_expired);
}

/* Uses the job as it is stored, so that nothing sealed gets into the index. */
static enum dr_code add_text(struct terms *t, struct dr_history_page *page, const struct dr_op *op,
                             struct dr_err *err)
{
    const json_t *details = nullptr;
    const char *policy = "";
    DR_AUTO(str) struct dr_str text = {};
    if (has_sealed_text(op)) {
        add_term(t, DR_TERM_TEXT, DR_TERM_ANY);
        return DR_OK;
    }
    DR_TRY(dr_history_details(page, op->id, &details, err));
    DR_TRY(history_policy(page, op->id, &policy, err));
    DR_AUTO(json)
    json_t *shown = dr_selection_of_job(dr_kinds_find(op->kind), json_object_get(details, "job"));
    dr_str_addf(&text, " %s %s", op->kind, history_valid_text(op->target, t->arena));
    dr_str_addf(&text, "\n%s", history_valid_text(op->request_reason, t->arena));
    dr_str_addf(&text, "\n%s\n%s", policy, dr_json_get_string(shown, "note"));
    history_add_selection(json_object_get(shown, "selection"), &text);
    add_term(t, DR_TERM_TEXT, dr_arena_lower(t->arena, dr_str_text(&text)));
    return DR_OK;
}

static enum dr_code add_text_of_parent(struct terms *t, int64_t parent_id, struct dr_err *err)
{
    struct dr_op parent;
    DR_AUTO(history_page) struct dr_history_page page = history_page_of(t->queue, parent_id);
    const enum dr_code rc = dr_queue_op(t->queue, parent_id, &parent, err);
    if (rc == DR_NOT_FOUND) { /* it is pruned before its parts */
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    return add_text(t, &page, &parent, err);
}

enum dr_code history_add_terms(struct dr_history_page *page, const struct dr_op *op,
                               struct dr_arena *arena, struct dr_summary *summary,
                               struct dr_err *err)
{
    struct terms t = {page->queue, arena, summary};
    const json_t *facts = nullptr;
    DR_TRY(history_read(page, HISTORY_FACTS, op->id, &facts, err));
    const char *policy = dr_json_get_string(facts, "policy");
    const char *job_hash = dr_json_get_string(facts, "job_hash");
    add_days(&t, op);
    add_term(&t, DR_TERM_STATUS, dr_op_status_name(op->status));
    if (policy[0] != '\0') {
        add_term(&t, DR_TERM_POLICY, policy);
    }
    if (job_hash[0] != '\0') {
        add_term(&t, DR_TERM_JOB, job_hash);
    }
    if (op->archive_until != 0 && !op->is_archive_expired) {
        add_term(&t, DR_TERM_ARCHIVE, DR_TERM_ANY);
    }
    DR_TRY(add_places(&t, page, op, err));
    DR_TRY(add_text(&t, page, op, err));
    return op->parent_id != 0 ? add_text_of_parent(&t, op->parent_id, err) : DR_OK;
}

/* ---- of a filter ---- */

struct lookup {
    struct dr_queue *queue;
    const struct dr_op_filter *filter;
    int64_t from_id;
    struct dr_arena *arena;
};

static enum dr_code find_equal(const struct lookup *l, enum dr_term_kind kind, const char *text,
                               struct dr_id_set *ids, struct dr_err *err)
{
    const struct dr_term_query query = {
        .kind = kind, .first = text, .last = text, .from_id = l->from_id};
    return dr_queue_ops_with_term(l->queue, &query, ids, err);
}

static enum dr_code find_part(const struct lookup *l, enum dr_term_kind kind, const char *text,
                              struct dr_id_set *ids, struct dr_err *err)
{
    const struct dr_term_query query = {.kind = kind, .part = text, .from_id = l->from_id};
    return dr_queue_ops_with_term(l->queue, &query, ids, err);
}

static enum dr_code find_from_to(struct dr_queue *q, enum dr_term_kind kind, struct dr_days days,
                                 struct dr_id_set *ids, struct dr_err *err)
{
    char first[NUMBER_BYTES];
    char last[NUMBER_BYTES];
    const struct dr_term_query query = {
        .kind = kind, .first = day_text(days.from, first), .last = day_text(days.upto - 1, last)};
    return dr_queue_ops_with_term(q, &query, ids, err);
}

enum dr_code history_find_days(struct dr_queue *q, dr_wall_ms first, dr_wall_ms last,
                               struct dr_id_set *ids, struct dr_err *err)
{
    const struct dr_days days = {first / DR_DAY_MS, last / DR_DAY_MS + 1};
    const struct dr_days spans = dr_days_in_spans(days, SPAN_DAYS);
    DR_TRY(find_from_to(q, DR_TERM_DAY, (struct dr_days){days.from, spans.from}, ids, err));
    if (spans.from == spans.upto) {
        return DR_OK;
    }
    DR_TRY(find_from_to(q, DR_TERM_WEEKS, spans, ids, err));
    return find_from_to(q, DR_TERM_DAY, (struct dr_days){spans.upto, days.upto}, ids, err);
}

static const char *as_term(const struct lookup *l, const char *text)
{
    return history_valid_text(dr_arena_lower(l->arena, text), l->arena);
}

static enum dr_code find_period(const struct lookup *l, struct dr_id_set *ids, struct dr_err *err)
{
    const dr_wall_ms last = l->filter->upto != 0 ? l->filter->upto - 1 : INT64_MAX;
    return history_find_days(l->queue, l->filter->from, last, ids, err);
}

static enum dr_code find_store(const struct lookup *l, struct dr_id_set *ids, struct dr_err *err)
{
    DR_AUTO(json) json_t *urls = json_array();
    DR_TRY(dr_queue_terms(l->queue, DR_TERM_STORE, urls, err));
    DR_JSON_EACH (one, urls) {
        const char *url = json_string_value(one);
        if (strcmp(url, DR_TERM_ANY) == 0 || history_names_store(l->filter->store, url)) {
            DR_TRY(find_equal(l, DR_TERM_STORE, url, ids, err));
        }
    }
    return DR_OK;
}

static enum dr_code find_table(const struct lookup *l, struct dr_id_set *ids, struct dr_err *err)
{
    const char *whole = as_term(l, l->filter->table);
    const char *bare = history_without_schema(whole);
    DR_TRY(find_equal(l, DR_TERM_TABLE, whole, ids, err));
    return bare != nullptr ? find_equal(l, DR_TERM_TABLE, bare, ids, err) : DR_OK;
}

static enum dr_code find_policy(const struct lookup *l, struct dr_id_set *ids, struct dr_err *err)
{
    const char *name = history_valid_text(l->filter->policy, l->arena);
    return find_equal(l, DR_TERM_POLICY, name, ids, err);
}

static enum dr_code find_status(const struct lookup *l, struct dr_id_set *ids, struct dr_err *err)
{
    return find_part(l, DR_TERM_STATUS, l->filter->status, ids, err);
}

static enum dr_code find_archive(const struct lookup *l, struct dr_id_set *ids, struct dr_err *err)
{
    return find_equal(l, DR_TERM_ARCHIVE, DR_TERM_ANY, ids, err);
}

/* A title is "#NUMBER KIND TARGET", and terms lack the number. This is what a search text has of
 * one. */
struct number_part {
    bool is_present;
    bool is_at_start; /* the text begins with # */
    size_t digits;
    int64_t value;
};

static struct number_part read_number_part(const char *text)
{
    struct number_part n = {.is_at_start = text[0] == '#'};
    text += n.is_at_start;
    n.digits = strspn(text, "0123456789");
    const char next = text[n.digits];
    const bool fits_title = next == '\0' || next == ' ';
    n.is_present = (n.is_at_start || n.digits > 0) && fits_title && n.digits < sizeof "9999999999";
    for (size_t i = 0; n.is_present && i < n.digits; i++) {
        n.value = 10 * n.value + (text[i] - '0');
    }
    return n;
}

/* Adds the numbers up to `last` that have the digits in them, at each possible place. */
static void add_numbers(const struct number_part *n, int64_t last, struct dr_id_set *ids)
{
    int64_t width = 1;
    for (size_t i = 0; i < n->digits; i++) {
        width *= 10;
    }
    for (int64_t scale = 1; scale <= last && n->value <= last / scale; scale *= 10) {
        for (int64_t from = n->value * scale; from <= last; from += width * scale) {
            for (int64_t id = from; id < from + scale && id <= last; id++) {
                dr_id_set_add(ids, id);
            }
        }
    }
}

/* With their parts, which a search also finds by their parent's title. */
static enum dr_code find_numbers(struct dr_queue *q, const struct number_part *n,
                                 struct dr_id_set *ids, struct dr_err *err)
{
    DR_AUTO(id_set) struct dr_id_set numbers = {};
    struct dr_id_list page;
    DR_TRY(dr_queue_find_page(q, (struct dr_op_range){DR_OPS_ALL, INT64_MAX, 1}, &page, err));
    if (page.count > 0) {
        add_numbers(n, page.id[0], &numbers);
    }
    dr_id_set_add_all(ids, &numbers);
    dr_id_set_page(&numbers, INT64_MAX, &page);
    while (page.count > 0) {
        DR_TRY(dr_queue_find_children(q, &page, ids, err));
        dr_id_set_page(&numbers, page.id[page.count - 1], &page);
    }
    return DR_OK;
}

static enum dr_code find_text(const struct lookup *l, struct dr_id_set *ids, struct dr_err *err)
{
    const struct number_part number = read_number_part(l->filter->search);
    const char *text = as_term(l, l->filter->search);
    DR_TRY(find_part(l, DR_TERM_TEXT, text, ids, err));
    DR_TRY(find_part(l, DR_TERM_TABLE, text, ids, err));
    return number.is_present ? find_numbers(l->queue, &number, ids, err) : DR_OK;
}

static bool is_narrow_search(const char *text)
{
    if (text == nullptr) {
        return false;
    }
    const struct number_part number = read_number_part(text);
    return !number.is_present || number.digits >= RARE_NUMBER_DIGITS;
}

enum dr_code history_find_by_terms(struct dr_queue *q, const struct history_search *search,
                                   struct dr_id_set *out, bool *is_narrowed_out, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    const struct dr_op_filter *f = search->filter;
    const struct lookup lookup = {q, f, search->from_id, arena};
    const struct {
        bool is_asked;
        enum dr_code (*find)(const struct lookup *l, struct dr_id_set *ids, struct dr_err *err);
    } parts[] = {
        {f->from != 0 || f->upto != 0, find_period}, {f->store != nullptr, find_store},
        {f->table != nullptr, find_table},           {f->policy != nullptr, find_policy},
        {f->status != nullptr, find_status},         {is_narrow_search(f->search), find_text},
        {search->needs_archive, find_archive},
    };
    *is_narrowed_out = false;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        DR_AUTO(id_set) struct dr_id_set found = {};
        if (!parts[i].is_asked) {
            continue;
        }
        DR_TRY(parts[i].find(&lookup, &found, err));
        if (*is_narrowed_out) {
            dr_id_set_intersect(out, &found);
        } else {
            dr_id_set_add_all(out, &found);
        }
        *is_narrowed_out = true;
    }
    return DR_OK;
}
