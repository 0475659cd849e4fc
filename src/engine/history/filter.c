/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a filter of operations, and applies it. Any thread. */
#include "engine/history/history_private.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "archive/keys/keys.h"
#include "base/date.h"
#include "base/named.h"
#include "base/units.h"
#include "base/url.h"
#include "data/age.h"
#include "data/literals.h"
#include "engine/archive_registry/certificate.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/selection.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"

constexpr size_t STATUS_BYTES = 32;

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
    for (char *at = spaced; (at = strpbrk(at, "_-")) != nullptr;) {
        *at = ' ';
    }
    for (size_t i = 0; i < DR_O_COUNT + sizeof others / sizeof others[0]; i++) {
        const char *name =
            i < DR_O_COUNT ? dr_op_status_name((enum dr_op_status)i) : others[i - DR_O_COUNT];
        if (strcasecmp(name, spaced) == 0) {
            return name;
        }
    }
    return nullptr;
}

enum dr_code dr_history_read_filter(const char *(*get)(const void *arg, const char *name),
                                    const void *arg, const char *prefix, dr_wall_ms now,
                                    struct dr_op_filter *out, struct dr_err *err)
{
    static const char *const bounds[] = {"since", "until"};
    const char *status = get(arg, "status");
    *out = (struct dr_op_filter){.store = get(arg, "store"),
                                 .table = get(arg, "table"),
                                 .policy = get(arg, "policy"),
                                 .status = status != nullptr ? find_status(status) : nullptr,
                                 .search = get(arg, "search")};
    for (size_t i = 0; i < 2; i++) {
        const char *text = get(arg, bounds[i]);
        if (text != nullptr && !parse_bound(text, now, i == 1, i == 1 ? &out->upto : &out->from)) {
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
    if (status != nullptr && out->status == nullptr) {
        return dr_fail(err, DR_INPUT,
                       "%sstatus must be open, planned, queued, running, interrupted, paused, "
                       "blocked, stopped, done, rolling-back or rolled-back, not \"%.40s\"",
                       prefix, status);
    }
    return DR_OK;
}

static const char *get_member(const void *object, const char *name)
{
    return dr_json_get_text(object, name);
}

enum dr_code dr_history_read_json_filter(const json_t *object, const char *prefix, dr_wall_ms now,
                                         struct dr_op_filter *out, struct dr_err *err)
{
    return dr_history_read_filter(get_member, object, prefix, now, out, err);
}

bool dr_history_is_filtered(const struct dr_op_filter *f)
{
    return f->from != 0 || f->upto != 0 || f->store != nullptr || f->table != nullptr ||
           f->policy != nullptr || f->status != nullptr || f->search != nullptr;
}

/* ---- matching ---- */

bool dr_history_has_time(const struct dr_op_filter *f, dr_wall_ms at)
{
    return at >= f->from && (f->upto == 0 || at < f->upto);
}

dr_wall_ms history_first_at(const struct dr_op *op)
{
    return op->started_at != 0 ? op->started_at : op->created_at;
}

dr_wall_ms history_last_at(const struct dr_op *op)
{
    const dr_wall_ms first = history_first_at(op);
    if (op->ended_at == 0 && !dr_op_status_is_resting(op->status)) {
        return INT64_MAX;
    }
    const dr_wall_ms last = op->ended_at != 0 ? op->ended_at : op->progress_at;
    return last > first ? last : first;
}

static bool is_in_period(const struct dr_op_filter *f, const struct dr_op *op)
{
    return history_last_at(op) >= f->from && (f->upto == 0 || history_first_at(op) < f->upto);
}

/* "blocked" and "interrupted" also choose rollbacks that are. */
static bool has_status(struct dr_queue *q, const char *status, const struct dr_op *op)
{
    return strcmp(status, "open") == 0 ? op->ended_at == 0
                                       : strstr(dr_show_status(q, op), status) != nullptr;
}

static bool ends_with_name(struct dr_url_part path, const char *name)
{
    const size_t bytes = strlen(name);
    return path.len >= bytes && bytes > 0 && memcmp(path.at + path.len - bytes, name, bytes) == 0 &&
           (path.len == bytes || path.at[path.len - bytes - 1] == '/');
}

bool history_names_store(const char *given, const char *stored)
{
    char name[DR_NAMED_NAME_BYTES];
    DR_AUTO(free) char *record = nullptr;
    if (dr_named_name_of(stored, name) != nullptr && strcmp(name, given) == 0) {
        return true;
    }
    if (dr_named_record(given, &record, nullptr) == DR_OK && record != nullptr) {
        return dr_url_is_same_location(record, stored);
    }
    DR_AUTO(free) char *address = dr_strndup(stored, dr_named_url_bytes(stored));
    struct dr_url url = dr_url_split(address, !dr_url_is_file(address));
    if (dr_url_engine(given) != nullptr && !dr_url_is_file(given)) {
        return dr_url_is_same_location(given, stored);
    }
    given = dr_url_is_file(given) ? dr_url_file(given) : given;
    given += dr_starts_with(given, "./") ? 2 : 0;
    return strcmp(given, address) == 0 || ends_with_name(url.path, given) ||
           dr_url_part_is(url.hosts, given) ||
           (url.hosts.at != nullptr && dr_url_part_is(dr_url_next(&url.hosts, ':'), given));
}

const char *history_without_schema(const char *table)
{
    const char *dot = strchr(table, '.');
    return dot != nullptr ? dot + 1 : nullptr;
}

static bool is_without_schema(const char *name, const char *qualified)
{
    const char *bare = history_without_schema(qualified);
    return bare != nullptr && strcasecmp(bare, name) == 0;
}

bool dr_history_names_table(const char *given, const char *table)
{
    return strcasecmp(given, table) == 0 || is_without_schema(given, table) ||
           is_without_schema(table, given);
}

static enum dr_code has_table(struct dr_history_page *page, const char *given,
                              const struct dr_op *op, bool *has_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *tables = nullptr;
    *has_out = dr_history_names_table(given, op->target);
    if (!*has_out && page->queue != nullptr) {
        DR_TRY(dr_history_tables(page, op, &tables, err));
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

static enum dr_code check_part(void *arg, const struct dr_op *part, struct dr_err *err);

static enum dr_code check_place(struct place_search *s, struct dr_history_page *page,
                                const struct dr_op *op, struct dr_err *err)
{
    const struct dr_op_filter *f = s->filter;
    if (op->has_children) {
        return dr_each_child(s->queue, op->id, check_part, s, err);
    }
    if (s->is_found || (f->store != nullptr && !history_names_store(f->store, op->store_url))) {
        return DR_OK;
    }
    s->is_found = f->table == nullptr;
    return s->is_found ? DR_OK : has_table(page, f->table, op, &s->is_found, err);
}

static enum dr_code check_part(void *arg, const struct dr_op *part, struct dr_err *err)
{
    struct place_search *s = arg;
    DR_AUTO(history_page) struct dr_history_page page = history_page_of(s->queue, part->id);
    return check_place(s, &page, part, err);
}

/* An erasure's note is in its certificate, and until then in the encrypted job. The job of a final
 * erasure is not opened, although its key may still be cached. */
json_t *dr_history_erasure_note(struct dr_queue *q, const struct dr_erasure *e)
{
    struct dr_err ignored = {};
    DR_AUTO(json) json_t *source = nullptr;
    DR_AUTO(free) char *job = nullptr;
    if (dr_certificate_read(q, e->op_id, &source, &ignored) == DR_OK && source == nullptr &&
        e->state != DR_ERASURE_FINAL &&
        dr_queue_texts(q, e->op_id, &job, nullptr, nullptr, &ignored) == DR_OK && job != nullptr &&
        dr_encryption_complete(q, e->op_id, &job, nullptr, &ignored) == DR_OK) {
        source = json_loads(job, 0, nullptr);
    }
    DR_AUTO(json) json_t *shown = dr_selection_of_job(nullptr, source);
    return dr_json_share(shown, "note");
}

json_t *dr_history_note(struct dr_queue *q, const struct dr_op *op)
{
    struct dr_err ignored = {};
    struct dr_erasure erasure;
    if (dr_uid_is_private(op->uid) && dr_queue_erasure(q, op->id, &erasure, &ignored) == DR_OK) {
        return dr_history_erasure_note(q, &erasure);
    }
    DR_AUTO(json) json_t *shown = dr_selection_json(q, op);
    return dr_json_share(shown, "note");
}

/* Also the names below the top, which are those of columns. */
static void add_texts(const json_t *value, bool is_top, struct dr_str *out)
{
    if (json_is_string(value)) {
        dr_str_addf(out, "\n%s", json_string_value(value));
    }
    DR_JSON_EACH (item, value) {
        add_texts(item, false, out);
    }
    DR_JSON_MEMBERS (name, member, value) {
        if (!is_top) {
            dr_str_addf(out, "\n%s", name);
        }
        add_texts(member, false, out);
    }
}

void history_add_selection(const json_t *selection, struct dr_str *out)
{
    add_texts(selection, true, out);
}

static bool has_details(struct dr_history_page *page, const char *text, const struct dr_op *op)
{
    DR_AUTO(json) json_t *tables = nullptr;
    DR_AUTO(json) json_t *shown = dr_selection_json(page->queue, op);
    DR_AUTO(str) struct dr_str details = {};
    DR_AUTO(json) json_t *visible = dr_literals_hide(dr_literals_recorded(), shown);
    history_add_selection(json_object_get(visible, "selection"), &details);
    if (dr_history_tables(page, op, &tables, nullptr) == DR_OK) {
        DR_JSON_MEMBERS (name, counts, tables) {
            dr_str_addf(&details, "\n%s", name);
        }
    }
    return strcasestr(dr_str_text(&details), text) != nullptr;
}

/* terms.c must put each text that this looks at into the operation's term. */
static bool has_text(struct dr_history_page *page, const char *text, const struct dr_op *op)
{
    struct dr_queue *q = page->queue;
    const char *policy = "";
    DR_AUTO(free) char *title = dr_asprintf("#%" PRId64 " %s %s", op->id, op->kind, op->target);
    if (strcasestr(title, text) != nullptr || strcasestr(op->request_reason, text) != nullptr) {
        return true;
    }
    if (history_policy(page, op->id, &policy, nullptr) == DR_OK &&
        strcasestr(policy, text) != nullptr) {
        return true;
    }
    struct dr_op parent;
    if (op->parent_id != 0 && dr_queue_op(q, op->parent_id, &parent, nullptr) == DR_OK) {
        DR_AUTO(history_page) struct dr_history_page own = history_page_of(q, parent.id);
        if (has_text(&own, text, &parent)) {
            return true;
        }
    }
    DR_AUTO(json) json_t *note = dr_history_note(q, op);
    return (json_is_string(note) && strcasestr(json_string_value(note), text) != nullptr) ||
           has_details(page, text, op);
}

enum dr_code history_matches(struct dr_history_page *page, const struct dr_op_filter *f,
                             const struct dr_op *op, bool *is_out, struct dr_err *err)
{
    struct dr_queue *q = page->queue;
    struct place_search place = {q, f, .is_found = f->store == nullptr && f->table == nullptr};
    const char *policy = "";
    *is_out = false;
    if (!is_in_period(f, op) || (f->status != nullptr && !has_status(q, f->status, op))) {
        return DR_OK;
    }
    if (f->policy != nullptr && q != nullptr) {
        DR_TRY(history_policy(page, op->id, &policy, err));
    }
    if (f->policy != nullptr && strcmp(f->policy, policy) != 0) {
        return DR_OK;
    }
    DR_TRY(place.is_found ? DR_OK : check_place(&place, page, op, err));
    *is_out = place.is_found && (f->search == nullptr || has_text(page, f->search, op));
    return DR_OK;
}

enum dr_code dr_history_matches(struct dr_queue *q, const struct dr_op_filter *f,
                                const struct dr_op *op, bool *is_out, struct dr_err *err)
{
    DR_AUTO(history_page) struct dr_history_page page = history_page_of(q, op->id);
    return history_matches(&page, f, op, is_out, err);
}
