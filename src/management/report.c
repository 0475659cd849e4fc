/* SPDX-License-Identifier: Apache-2.0 */
/* Builds an operation's report as JSON, as text or as a file. */
#include "management/report.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/mem.h"
#include "base/named.h"
#include "engine/archive_registry/certificate.h"
#include "engine/archive_registry/inventory.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/cause.h"
#include "engine/operation/emptied.h"
#include "engine/operation/parts.h"
#include "engine/operation/selection.h"
#include "engine/operation/show.h"
#include "engine/operation/space.h"
#include "engine/operation/stored.h"
#include "engine/plan/warnings.h"
#include "engine/queue/reclaimed.h"
#include "engine/undo/conflicts.h"
#include "management/account.h"
#include "obs/log.h"

constexpr size_t PATH_BYTES = 4096;
constexpr size_t WHEN_BYTES = 40;
constexpr size_t URL_BYTES = 512;
constexpr size_t HMS_BYTES = 40;
constexpr size_t NUMBER_BYTES = 32;

static const double ms_per_second = 1000.0;

char *dr_report_hms(uint64_t ms, char *buf, size_t buf_bytes)
{
    uint64_t s = ms / 1000;
    (void)snprintf(buf, buf_bytes, "%" PRIu64 "h %02um %02us", s / 3600, (unsigned)(s / 60 % 60),
                   (unsigned)(s % 60));
    return buf;
}

/* --- pieces ------------------------------------------------------------------------------------
 */

static int set_text(json_t *j, const char *key, const char *text)
{
    return json_object_set_new(j, key, dr_show_text_json(text));
}

static int set_number(json_t *j, const char *key, uint64_t n)
{
    return json_object_set_new(j, key, json_integer(n > INT64_MAX ? INT64_MAX : (json_int_t)n));
}

static int set_took(json_t *j, uint64_t ms)
{
    char text[HMS_BYTES];
    int bad = json_object_set_new(j, "seconds", json_real((double)ms / ms_per_second));
    return bad | set_text(j, "time", dr_report_hms(ms, text, sizeof text));
}

/* The duration so far, or until the operation ended. */
static uint64_t took_of(const struct dr_op *op)
{
    dr_wall_ms upto = op->ended_at != 0 ? op->ended_at : dr_wall_now();
    return op->started_at != 0 && upto > op->started_at ? (uint64_t)(upto - op->started_at) : 0;
}

/* The warnings of a plan's summary, each with its collection. */
static json_t *notes_of(const json_t *summary)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    return dr_warnings_to_texts(dr_plan_stored_warnings(summary, arena));
}

static int set_account(json_t *j, const struct dr_account *a)
{
    DR_AUTO(json) json_t *account = dr_account_json(a);
    return account == nullptr ? -1 : json_object_update(j, account);
}

/* The segments' folder and their size according to the queue; NULL when nothing is kept. */
static const char *archive_of(const struct dr_queue *q, const struct dr_op *op,
                              const struct dr_account *a, char *path, size_t path_bytes)
{
    const struct dr_archive_location location = dr_registry_location(q, op);
    (void)dr_archive_folder_path(&location, path, path_bytes);
    bool is_kept = !op->is_irreversible && !op->is_archive_expired && a->total.archive_bytes > 0;
    return is_kept ? path : nullptr;
}

static int set_archive(json_t *j, const struct dr_queue *q, const struct dr_op *op,
                       const struct dr_account *a)
{
    char path[PATH_BYTES];
    if (archive_of(q, op, a, path, sizeof path) == nullptr) {
        return json_object_set_new(j, "archive", json_null());
    }
    json_t *archive = json_object();
    int bad = set_text(archive, "path", path);
    bad |= set_number(archive, "bytes", a->total.archive_bytes);
    bad |= json_object_set_new(archive, "until", dr_json_time(op->archive_until));
    return json_object_set_new(j, "archive", archive) | bad;
}

/* --- of an operation ---------------------------------------------------------------------------
 */

struct sources {
    struct dr_op op;
    struct dr_account *account;
    json_t *summary;     /* NULL: none is stored */
    json_t *certificate; /* NULL: it has none */
    json_t *conflicts;   /* NULL: none are listed */
    json_t *notes;       /* of the plan and of its steps */
    uint64_t late, held;
};

static void dr_auto_sources(struct sources *s)
{
    dr_account_destroy(s->account);
    json_decref(s->summary);
    json_decref(s->notes);
    json_decref(s->certificate);
    json_decref(s->conflicts);
}

static enum dr_code read_sources(struct dr_queue *q, int64_t op_id, struct sources *s,
                                 struct dr_err *err)
{
    DR_TRY(dr_queue_op(q, op_id, &s->op, err));
    DR_TRY(dr_account_make(q, op_id, &s->account, err));
    DR_TRY(dr_job_read_summary(q, op_id, &s->summary, err));
    s->notes = notes_of(s->summary);
    DR_TRY(s->notes == nullptr ? dr_fail_text(err) : dr_queue_notes(q, op_id, s->notes, err));
    struct dr_items_left left;
    DR_TRY(dr_parts_count_left(q, &s->op, &left, err));
    DR_TRY(dr_legal_hold_count_left(q, op_id, &s->held, err));
    s->late = left.late;
    s->held = left.held > s->held ? left.held : s->held;
    DR_TRY(dr_certificate_read(q, op_id, &s->certificate, err));
    if (dr_show_not_restored(&s->op) > 0) {
        DR_TRY(dr_conflicts_read(q, op_id, &s->conflicts, err));
    }
    return DR_OK;
}

static int fill_op(json_t *j, struct dr_queue *q, const struct sources *s)
{
    char url[URL_BYTES];
    const struct dr_op *op = &s->op;
    int bad = set_number(j, "operation", (uint64_t)op->id);
    bad |= set_text(j, "kind", op->kind);
    bad |= set_text(j, "target", op->target);
    bad |= set_text(j, "store", dr_url_redact(op->store_url, url, sizeof url));
    bad |= json_object_update_new(j, dr_selection_json(q, op));
    bad |= json_object_set_new(j, "dry_run", json_false());
    bad |= set_text(j, "status", dr_op_status_name(op->status));
    bad |= json_object_set_new(j, "interrupted", json_boolean(dr_show_is_interrupted(q, op)));
    bad |= set_text(j, "reason", op->request_reason[0] == '\0' ? nullptr : op->request_reason);
    bad |= set_text(j, "waiting", op->waiting[0] == '\0' ? nullptr : op->waiting);
    bad |= json_object_set_new(j, "started", dr_json_time(op->started_at));
    bad |= json_object_set_new(j, "ended", dr_json_time(op->ended_at));
    bad |= set_took(j, took_of(op));
    bad |= set_number(j, "erased", op->source_op != 0 ? 0 : op->items_done);
    bad |= set_number(j, "put_back", op->source_op != 0 ? op->items_done : op->items_undone);
    bad |= json_object_set_new(j, "count_certain", json_boolean(dr_show_is_count_certain(q, op)));
    bad |= set_number(j, "conflicts", op->items_conflict);
    bad |= set_number(j, "misfits", op->items_misfit);
    bad |= set_number(j, "damaged", op->items_damaged);
    bad |= set_number(j, "late", s->late);
    bad |= set_number(j, "held", s->held);
    bad |= json_object_set_new(j, "emptied", dr_emptied_json(q, op));
    bad |= dr_parts_are_one(op) ? json_object_set_new(j, "by_part", dr_parts_json(q, op)) : 0;
    bad |= set_account(j, s->account);
    bad |= set_archive(j, q, op, s->account);
    if (s->conflicts != nullptr) {
        bad |= json_object_set(j, "conflict_list", s->conflicts);
    }
    DR_AUTO(json) json_t *reclaimed = dr_queue_reclaimed(q, op->id);
    const bool has_reclaimed = json_array_size(reclaimed) > 0;
    bad |= has_reclaimed ? json_object_set(j, "reclaimed", reclaimed) : 0;
    json_t *space = has_reclaimed ? nullptr : dr_space_json(s->summary, op);
    bad |= json_object_set_new(j, "space", space != nullptr ? space : json_null());
    if (s->certificate != nullptr) {
        bad |= json_object_set(j, "certificate", s->certificate);
    }
    return bad | json_object_set(j, "notes", s->notes);
}

enum dr_code dr_report_op(struct dr_queue *q, int64_t op_id, json_t **out, struct dr_err *err)
{
    DR_AUTO(sources) struct sources s = {};
    *out = nullptr;
    DR_TRY(read_sources(q, op_id, &s, err));
    DR_AUTO(json) json_t *j = json_object();
    if (fill_op(j, q, &s) != 0) {
        return dr_fail_text(err);
    }
    *out = json_incref(j);
    return DR_OK;
}

static void print_head(struct dr_queue *q, const struct dr_op *op, struct dr_str *out)
{
    char when[WHEN_BYTES];
    char took[HMS_BYTES];
    char count[NUMBER_BYTES];
    char counts[DR_SHOW_COUNTS_BYTES];
    dr_show_identity(q, op, out);
    dr_str_addf(out, "status:    %s%s%s\n", dr_show_status(q, op),
                op->request_reason[0] == '\0' ? "" : ": ", op->request_reason);
    dr_str_addf(out, "started:   %s\n", dr_show_when(op->started_at, when, sizeof when));
    dr_str_addf(out, "ended:     %s\n", dr_show_when(op->ended_at, when, sizeof when));
    dr_str_addf(out, "time:      %s\n", dr_report_hms(dr_show_took_ms(q, op), took, sizeof took));
    if (dr_show_has_count(op)) {
        dr_str_addf(out, "items:     %s %s%s%s\n",
                    dr_human_count(op->items_done, count, sizeof count),
                    dr_kinds_words(op->kind)->done, dr_show_undo_counts(op, counts),
                    dr_show_count_doubt(q, op));
    }
}

enum dr_code dr_report_text(struct dr_queue *q, int64_t op_id, uint32_t rows_max,
                            struct dr_str *out, struct dr_err *err)
{
    DR_AUTO(sources) struct sources s = {};
    char path[PATH_BYTES];
    char bytes[NUMBER_BYTES];
    DR_TRY(read_sources(q, op_id, &s, err));
    print_head(q, &s.op, out);
    if (dr_parts_are_one(&s.op)) {
        dr_parts_print(q, &s.op, "part:      ", out);
    }
    if (archive_of(q, &s.op, s.account, path, sizeof path) != nullptr) {
        dr_str_addf(out, "archive:   %s, %s\n", path,
                    dr_human_bytes(s.account->total.archive_bytes, bytes, sizeof bytes));
    }
    dr_space_print(q, s.summary, &s.op, "space:     ", out);
    for (size_t i = 0; i < json_array_size(s.notes); i++) {
        dr_str_addf(out, "note:      %s\n", json_string_value(json_array_get(s.notes, i)));
    }
    dr_str_addc(out, '\n');
    if (s.certificate != nullptr) {
        (void)dr_certificate_print(q, op_id, true, out);
    } else if (s.account->row_count > 0 || s.account->total.steps > 0) {
        s.account->is_interrupted = dr_show_is_interrupted(q, &s.op);
        dr_account_print(s.account, s.op.store_url, s.op.kind, rows_max, out);
    } else { /* commands and copies: nothing that is counted by collection */
        dr_str_addf(out, "what was done, step by step: drover steps %lld\n", (long long)op_id);
    }
    if (s.conflicts != nullptr) {
        dr_conflicts_print(op_id, s.conflicts, DR_CONFLICTS_SHOWN_MAX, out);
    }
    if (dr_cause_is_undo_partial(&s.op)) {
        dr_show_incomplete(&s.op, out);
        dr_str_addc(out, '\n');
    }
    return DR_OK;
}

/* --- of a dry run ------------------------------------------------------------------------------
 */

static int fill_plan(json_t *j, const json_t *summary, const struct dr_account *a, uint64_t took_ms)
{
    static const char *const same[] = {"kind", "target", "store", "irreversible"};
    dr_wall_ms now = dr_wall_now();
    int bad = json_object_set_new(j, "operation", json_null());
    for (size_t i = 0; i < sizeof same / sizeof same[0]; i++) {
        bad |= json_object_set(j, same[i], json_object_get(summary, same[i]));
    }
    bad |= json_object_set_new(j, "dry_run", json_true());
    bad |= set_text(j, "status", "planned");
    bad |= json_object_set_new(j, "started", dr_json_time(now - (dr_wall_ms)took_ms));
    bad |= json_object_set_new(j, "ended", dr_json_time(now));
    bad |= set_took(j, took_ms);
    bad |= set_account(j, a);
    bad |= set_number(j, "held", dr_json_get_count(summary, "held"));
    bad |= json_object_set_new(j, "archive", json_null());
    bad |= json_object_set_new(j, "space", json_null());
    return bad | json_object_set_new(j, "notes", notes_of(summary));
}

json_t *dr_report_nothing_due(const json_t *summary, uint64_t took_ms)
{
    static const char *const counts[] = {"erased",  "put_back", "conflicts",
                                         "misfits", "damaged",  "late"};
    static const struct dr_account empty;
    json_t *j = json_object();
    int bad = fill_plan(j, summary, &empty, took_ms);
    bad |= json_object_set_new(j, "dry_run", json_false());
    bad |= set_text(j, "status", "done");
    bad |= json_object_set_new(j, "interrupted", json_false());
    bad |= json_object_set_new(j, "count_certain", json_true());
    bad |= set_text(j, "reason", nullptr);
    bad |= set_text(j, "waiting", nullptr);
    bad |= json_object_set(j, "selection", json_object_get(summary, "selection"));
    bad |= json_object_set(j, "note", json_object_get(summary, "note"));
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        bad |= set_number(j, counts[i], 0);
    }
    bad |= json_object_set_new(j, "emptied", json_array());
    bad |= json_object_set_new(j, "nothing_due", json_true());
    if (bad != 0) {
        json_decref(j);
        return nullptr;
    }
    return j;
}

json_t *dr_report_failure(int64_t followed_op, const char *reason, bool is_dry_run)
{
    return json_pack("{s:o?, s:b, s:s, s:o, s:o}", "operation",
                     followed_op != 0 ? json_integer(followed_op) : nullptr, "dry_run", is_dry_run,
                     "status", followed_op != 0 ? "unknown" : "failed", "reason",
                     dr_show_text_json(reason), "ended", dr_json_time(dr_wall_now()));
}

enum dr_code dr_report_plan(const struct dr_plan *p, uint64_t took_ms, json_t **out,
                            struct dr_err *err)
{
    DR_AUTO(account) struct dr_account *a = nullptr;
    DR_AUTO(json) json_t *summary = nullptr;
    *out = nullptr;
    DR_TRY(dr_plan_to_json(p, false, &summary, err));
    DR_TRY(dr_account_of_plan(p, &a, err));
    DR_AUTO(json) json_t *j = json_object();
    if (fill_plan(j, summary, a, took_ms) != 0) {
        return dr_fail_text(err);
    }
    *out = json_incref(j);
    return DR_OK;
}

/* --- the file ----------------------------------------------------------------------------------
 */

enum dr_code dr_report_check(const char *path, struct dr_err *err)
{
    char folder[PATH_BYTES];
    struct stat st;
    if (path[0] == '\0' || strlen(path) >= sizeof folder - sizeof ".tmp") {
        return dr_fail(err, DR_INPUT, "--report needs the path of a file");
    }
    /* A rename would put a plain file in the place of a device or a pipe. */
    if (stat(path, &st) == 0 && !S_ISREG(st.st_mode)) {
        return dr_fail(err, DR_INPUT, "--report %s: not a regular file", path);
    }
    const char *slash = strrchr(path, '/');
    size_t length = slash == nullptr ? 0 : (size_t)(slash - path);
    (void)snprintf(folder, sizeof folder, "%.*s", (int)length, path);
    const char *where = slash == nullptr ? "." : length == 0 ? "/" : folder;
    if (access(where, W_OK | X_OK) != 0) {
        return dr_fail(err, DR_INPUT, "--report %s: no file can be written in %s: %s", path, where,
                       strerror(errno));
    }
    return DR_OK;
}

bool dr_report_may_replace(const char *path)
{
    struct stat st;
    struct dr_err ignored = {};
    if (dr_report_check(path, &ignored) != DR_OK) {
        return false;
    }
    if (stat(path, &st) != 0 || st.st_size == 0) {
        return true;
    }
    DR_AUTO(json) json_t *old = json_load_file(path, 0, nullptr);
    return json_object_get(old, "status") != nullptr &&
           json_object_get(old, "operation") != nullptr;
}

static int append_piece(const char *data, size_t bytes, void *arg)
{
    struct dr_str *out = arg;
    dr_str_addn(out, data, bytes);
    return 0;
}

enum dr_code dr_report_print(const json_t *report, struct dr_str *out, struct dr_err *err)
{
    size_t flags = JSON_INDENT(2) | JSON_PRESERVE_ORDER | JSON_REAL_PRECISION(9);
    if (json_dump_callback(report, append_piece, out, flags) != 0) {
        return dr_fail_text(err);
    }
    dr_str_addc(out, '\n');
    return DR_OK;
}

enum dr_code dr_report_write(const char *path, const json_t *report, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    DR_TRY(dr_report_print(report, &text, err));
    enum dr_code rc = dr_file_replace(path, dr_str_text(&text), text.len, err);
    if (rc != DR_OK) {
        dr_wrap(err, "report");
    }
    return rc;
}
