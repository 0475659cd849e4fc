/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a filter of operations, and applies it. Any thread. */
#include "engine/history/history.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "archive/keys/keys.h"
#include "base/date.h"
#include "base/named.h"
#include "base/units.h"
#include "base/url.h"
#include "data/age.h"
#include "engine/archive_registry/certificate.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/selection.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/queue/policies.h"

enum { BLOCK_BYTES = 4096, STATUS_BYTES = 32 };

/* ---- reading ---- */

static bool parse_day(const char *text, dr_wall_ms now, struct dr_date *out)
{
    const bool is_yesterday = strcasecmp(text, "yesterday") == 0;
    if (is_yesterday || strcasecmp(text, "today") == 0) {
        *out = (struct dr_date){.seconds = (now / DR_DAY_MS - is_yesterday) * (DR_DAY_MS / 1000),
                                .is_whole_day = true};
        return true;
    }
    /* A small number is an age that lacks its unit. */
    return dr_parse_date(text, out) && (!out->is_unix || out->seconds >= DR_TIME_PLAUSIBLE_FROM_S);
}

/* As an end, a date includes its day, and a time its second. */
static bool parse_bound(const char *text, dr_wall_ms now, bool is_end, dr_wall_ms *out)
{
    struct dr_date date;
    struct dr_age_span span;
    if (parse_day(text, now, &date)) {
        *out = date.seconds * DR_SECOND_MS;
        *out += !is_end ? 0 : date.is_whole_day ? DR_DAY_MS : DR_SECOND_MS;
    } else if (strcasecmp(text, "now") == 0) {
        *out = now + 1;
    } else if (dr_age_parse_span(text, &span)) {
        *out = dr_age_cutoff_s(&(struct dr_age){.now = now}, span) * DR_SECOND_MS;
    } else {
        return false;
    }
    *out = *out > 0 ? *out : 1;
    return true;
}

static const char *find_status(const char *text)
{
    static const char *const others[] = {"open", DR_SHOW_INTERRUPTED};
    char spaced[STATUS_BYTES];
    dr_copy_text(spaced, sizeof spaced, text);
    for (char *at = spaced; (at = strpbrk(at, "_-")) != NULL;) {
        *at = ' ';
    }
    for (size_t i = 0; i < DR_O_COUNT + sizeof others / sizeof others[0]; i++) {
        const char *name =
            i < DR_O_COUNT ? dr_op_status_name((enum dr_op_status)i) : others[i - DR_O_COUNT];
        if (strcasecmp(name, spaced) == 0) {
            return name;
        }
    }
    return NULL;
}

enum dr_code dr_history_read_filter(const char *(*get)(const void *arg, const char *name),
                                    const void *arg, const char *prefix, dr_wall_ms now,
                                    struct dr_op_filter *out, struct dr_err *err)
{
    static const char *const bounds[] = {"since", "until"};
    const char *status = get(arg, "status");
    *out = (struct dr_op_filter){.store = get(arg, "store"),
                                 .table = get(arg, "table"),
                                 .status = status != NULL ? find_status(status) : NULL,
                                 .search = get(arg, "search")};
    for (size_t i = 0; i < 2; i++) {
        const char *text = get(arg, bounds[i]);
        if (text != NULL && !parse_bound(text, now, i == 1, i == 1 ? &out->upto : &out->from)) {
            return dr_fail(
                err, DR_INPUT,
                "%s%s must be an age such as 30min, 12h, 7d or 3mo, a date such as "
                "2026-03-01 or 2026-03-01 14:00 (UTC), today or yesterday, not \"%.40s\"",
                prefix, bounds[i], text);
        }
    }
    if (out->upto != 0 && out->from >= out->upto) {
        return dr_fail(err, DR_INPUT, "%ssince must be earlier than %suntil", prefix, prefix);
    }
    if (status != NULL && out->status == NULL) {
        return dr_fail(err, DR_INPUT,
                       "%sstatus must be open, planned, queued, running, interrupted, paused, "
                       "blocked, stopped, done, rolling-back or rolled-back, not \"%.40s\"",
                       prefix, status);
    }
    return DR_OK;
}

bool dr_history_is_filtered(const struct dr_op_filter *f)
{
    return f->from != 0 || f->upto != 0 || f->store != NULL || f->table != NULL ||
           f->status != NULL || f->search != NULL;
}

/* ---- matching ---- */

bool dr_history_has_time(const struct dr_op_filter *f, dr_wall_ms at)
{
    return at >= f->from && (f->upto == 0 || at < f->upto);
}

static bool is_in_period(const struct dr_op_filter *f, const struct dr_op *op)
{
    const dr_wall_ms first = op->started_at != 0 ? op->started_at : op->created_at;
    const dr_wall_ms last = op->ended_at != 0                      ? op->ended_at
                            : !dr_op_status_is_resting(op->status) ? INT64_MAX
                            : op->progress_at > first              ? op->progress_at
                                                                   : first;
    return last >= f->from && (f->upto == 0 || first < f->upto);
}

/* "blocked" and "interrupted" also choose rollbacks that are. */
static bool has_status(struct dr_queue *q, const char *status, const struct dr_op *op)
{
    return strcmp(status, "open") == 0 ? op->ended_at == 0
                                       : strstr(dr_show_status(q, op), status) != NULL;
}

static bool ends_with_name(struct dr_url_part path, const char *name)
{
    const size_t bytes = strlen(name);
    return path.len >= bytes && bytes > 0 && memcmp(path.at + path.len - bytes, name, bytes) == 0 &&
           (path.len == bytes || path.at[path.len - bytes - 1] == '/');
}

static bool names_store(const char *given, const char *stored)
{
    char name[DR_NAMED_NAME_BYTES];
    DR_AUTO(free) char *record = NULL;
    if (dr_named_name_of(stored, name) != NULL && strcmp(name, given) == 0) {
        return true;
    }
    if (dr_named_record(given, &record, NULL) == DR_OK && record != NULL) {
        return dr_url_is_same_location(record, stored);
    }
    DR_AUTO(free) char *address = dr_strndup(stored, dr_named_url_bytes(stored));
    struct dr_url url = dr_url_split(address, !dr_url_is_file(address));
    if (dr_url_engine(given) != NULL && !dr_url_is_file(given)) {
        return dr_url_is_same_location(given, stored);
    }
    given = dr_url_is_file(given) ? dr_url_file(given) : given;
    given += dr_starts_with(given, "./") ? 2 : 0;
    return strcmp(given, address) == 0 || ends_with_name(url.path, given) ||
           dr_url_part_is(url.hosts, given) ||
           (url.hosts.at != NULL && dr_url_part_is(dr_url_next(&url.hosts, ':'), given));
}

static bool is_without_schema(const char *name, const char *qualified)
{
    const char *dot = strchr(qualified, '.');
    return dot != NULL && strcasecmp(dot + 1, name) == 0;
}

bool dr_history_names_table(const char *given, const char *table)
{
    return strcasecmp(given, table) == 0 || is_without_schema(given, table) ||
           is_without_schema(table, given);
}

static enum dr_code has_table(struct dr_queue *q, const char *given, const struct dr_op *op,
                              bool *has_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *tables = NULL;
    *has_out = dr_history_names_table(given, op->target);
    if (!*has_out && q != NULL) {
        DR_TRY(dr_history_tables(q, op, NULL, &tables, err));
    }
    DR_JSON_MEMBERS (name, counts, tables) {
        *has_out = *has_out || dr_history_names_table(given, name);
    }
    return DR_OK;
}

struct place_search {
    struct dr_queue *queue;
    const struct dr_op_filter *filter;
    bool is_found;
};

static enum dr_code check_place(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct place_search *s = arg;
    const struct dr_op_filter *f = s->filter;
    if (op->has_children) {
        return dr_each_child(s->queue, op->id, check_place, s, err);
    }
    if (s->is_found || (f->store != NULL && !names_store(f->store, op->store_url))) {
        return DR_OK;
    }
    s->is_found = f->table == NULL;
    return s->is_found ? DR_OK : has_table(s->queue, f->table, op, &s->is_found, err);
}

/* An erasure's note is in its certificate, and until then in the encrypted job. The job of a final
 * erasure is not opened, although its key may still be cached. */
json_t *dr_history_erasure_note(struct dr_queue *q, const struct dr_erasure *e)
{
    struct dr_err ignored = {0};
    DR_AUTO(json) json_t *source = NULL;
    DR_AUTO(free) char *job = NULL;
    if (dr_certificate_read(q, e->op_id, &source, &ignored) == DR_OK && source == NULL &&
        e->state != DR_ERASURE_FINAL &&
        dr_queue_texts(q, e->op_id, &job, NULL, NULL, &ignored) == DR_OK && job != NULL &&
        dr_encryption_complete(q, e->op_id, &job, NULL, &ignored) == DR_OK) {
        source = json_loads(job, 0, NULL);
    }
    DR_AUTO(json) json_t *shown = dr_selection_of_job(NULL, source);
    return dr_json_share(shown, "note");
}

json_t *dr_history_note(struct dr_queue *q, const struct dr_op *op)
{
    struct dr_err ignored = {0};
    struct dr_erasure erasure;
    if (dr_uid_is_private(op->uid) && dr_queue_erasure(q, op->id, &erasure, &ignored) == DR_OK) {
        return dr_history_erasure_note(q, &erasure);
    }
    DR_AUTO(json) json_t *shown = dr_selection_json(q, op);
    return dr_json_share(shown, "note");
}

/* Also the names below the top, which are those of columns. */
static bool holds_text(json_t *value, const char *text, bool is_top)
{
    bool does = json_is_string(value) && strcasestr(json_string_value(value), text) != NULL;
    DR_JSON_EACH (item, value) {
        does = does || holds_text(item, text, false);
    }
    DR_JSON_MEMBERS (name, member, value) {
        does =
            does || (!is_top && strcasestr(name, text) != NULL) || holds_text(member, text, false);
    }
    return does;
}

static bool has_details(struct dr_queue *q, const char *text, const struct dr_op *op)
{
    DR_AUTO(json) json_t *tables = NULL;
    DR_AUTO(json) json_t *shown = dr_selection_json(q, op);
    bool has = holds_text(json_object_get(shown, "selection"), text, true);
    if (has || dr_history_tables(q, op, NULL, &tables, NULL) != DR_OK) {
        return has;
    }
    DR_JSON_MEMBERS (name, counts, tables) {
        has = has || strcasestr(name, text) != NULL;
    }
    return has;
}

static bool has_text(struct dr_queue *q, const char *text, const struct dr_op *op)
{
    DR_AUTO(free) char *title = dr_asprintf("#%" PRId64 " %s %s", op->id, op->kind, op->target);
    if (strcasestr(title, text) != NULL || strcasestr(op->request_reason, text) != NULL) {
        return true;
    }
    struct dr_op parent;
    if (op->parent_id != 0 && dr_queue_op(q, op->parent_id, &parent, NULL) == DR_OK &&
        has_text(q, text, &parent)) {
        return true;
    }
    struct dr_policy_run_list runs = {0};
    DR_AUTO(json) json_t *note = dr_history_note(q, op);
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    return (json_is_string(note) && strcasestr(json_string_value(note), text) != NULL) ||
           (dr_queue_policy_run_of_op(q, op->id, arena, &runs, NULL) == DR_OK && runs.count > 0 &&
            strcasestr(runs.at[0].policy, text) != NULL) ||
           has_details(q, text, op);
}

enum dr_code dr_history_matches(struct dr_queue *q, const struct dr_op_filter *f,
                                const struct dr_op *op, bool *is_out, struct dr_err *err)
{
    struct place_search place = {q, f, .is_found = f->store == NULL && f->table == NULL};
    *is_out = false;
    if (!is_in_period(f, op) || (f->status != NULL && !has_status(q, f->status, op))) {
        return DR_OK;
    }
    DR_TRY(place.is_found ? DR_OK : check_place(&place, op, err));
    *is_out = place.is_found && (f->search == NULL || has_text(q, f->search, op));
    return DR_OK;
}

enum dr_code dr_history_each(struct dr_queue *q, struct dr_history_walk *w, struct dr_err *err)
{
    uint32_t count = 0;
    DR_AUTO(free) struct dr_op *page = dr_malloc(DR_WALK_PAGE * sizeof *page);
    do {
        DR_TRY(dr_queue_ops(q, w->before, page, DR_WALK_PAGE, &count, err));
        for (uint32_t i = 0; i < count && !w->is_over; i++) {
            bool is_match = false;
            w->before = page[i].id;
            DR_TRY(dr_history_matches(q, w->filter, &page[i], &is_match, err));
            DR_TRY(is_match ? w->each(w, &page[i], err) : DR_OK);
        }
    } while (count == DR_WALK_PAGE && !w->is_over);
    return DR_OK;
}

static enum dr_code end_walk(struct dr_history_walk *w, const struct dr_op *op, struct dr_err *err)
{
    w->is_over = true;
    return DR_OK;
}

enum dr_code dr_history_check_names(struct dr_queue *q, const struct dr_op_filter *f,
                                    struct dr_err *err)
{
    const struct dr_op_filter names = {.store = f->store, .table = f->table};
    struct dr_history_walk w = {.filter = &names, .each = end_walk};
    if (!dr_history_is_filtered(&names)) {
        return DR_OK;
    }
    DR_TRY(dr_history_each(q, &w, err));
    return w.is_over ? DR_OK
                     : dr_fail(err, DR_NOT_FOUND, "no operation has ever worked on that %s",
                               f->store == NULL   ? "table"
                               : f->table == NULL ? "store"
                                                  : "table in that store");
}
