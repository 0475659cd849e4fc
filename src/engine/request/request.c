/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the keys that all kinds share. Text is copied, so the job may be released after parsing.
 * No state; any thread. */
#include "engine/request/parse.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/json_build.h"
#include "base/secret.h"
#include "base/spool.h"
#include "base/words.h"
#include "data/mongosh.h"
#include "data/warning.h"
#include "engine/key.h"
#include "engine/request/tier.h"
#include "sql/db/sqldb_guards.h"
#include "sql/db/sqldb_spare.h"

constexpr size_t ARENA_BLOCK_BYTES = 4096;
constexpr int URL_BYTES_MAX = 4096;
constexpr int64_t RUN_TIME_S_MAX = 365 * 24 * 3600;
constexpr int ARCHIVE_DAYS_MAX = 3650;
constexpr int ACCEPTED_MAX = 10000;
constexpr int DRIFT_MAX = 1000;
constexpr size_t PATH_BYTES = 512;
constexpr size_t SHOWN_BYTES = 64;

static bool has_control_char(const char *text)
{
    for (const char *at = text; *at != '\0'; at++) {
        if ((unsigned char)*at < ' ' || *at == 0x7f) {
            return true;
        }
    }
    return false;
}

enum dr_code dr_request_check_name(const char *where, const char *name, struct dr_err *err)
{
    const size_t bytes = strlen(name);
    if (bytes == 0 || bytes > DR_REQUEST_NAME_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "%s: expected a name of 1 to %d bytes, found %zu bytes",
                       where, DR_REQUEST_NAME_BYTES_MAX, bytes);
    }
    if (has_control_char(name)) {
        return dr_fail(err, DR_INPUT,
                       "%s: expected a name without control characters (line ends, tabs ...)",
                       where);
    }
    if (strstr(name, "://") != nullptr && dr_secret_is_in(name)) { /* plans and logs show names */
        return dr_fail(err, DR_INPUT, "%s: expected a name, found a URL with a password", where);
    }
    return DR_OK;
}

void dr_request_read_name(struct dr_jr *jr, const char *key, struct dr_arena *a, const char **out)
{
    const char *name = nullptr;
    if (!dr_jr_string(jr, key, true, &name)) {
        return;
    }
    char where[PATH_BYTES];
    (void)snprintf(where, sizeof where, "%.460s.%s", jr->path, key);
    jr->rc = dr_request_check_name(where, name, jr->err);
    if (jr->rc == DR_OK) {
        *out = dr_arena_strdup(a, name);
    }
}

static void read_row(struct dr_jr *jr, struct dr_request *r, const struct dr_option *o)
{
    void *field = (char *)r->details + o->at;
    const char *text = nullptr;
    assert((o->traits & DR_KEY_READ) != 0 && o->at < r->kind->details_bytes && !o->is_many);
    if (o->type == DR_OPT_FLAG) {
        (void)dr_jr_bool(jr, o->key, false, field);
    } else if (o->type == DR_OPT_U64) {
        (void)dr_jr_count(jr, o->key, o->is_required, o->min, o->max, field);
    } else if (o->type == DR_OPT_DURATION) {
        (void)dr_jr_span(jr, o->key, o->is_required, DR_SECOND_MS, o->min, o->max, field);
    } else if (o->is_required || dr_jr_string(jr, o->key, false, &text)) {
        assert(o->type == DR_OPT_TEXT);
        dr_request_read_name(jr, o->key, r->arena, field);
    }
}

void dr_request_read_keys(struct dr_jr *jr, struct dr_request *r, const char *names)
{
    DR_AUTO(free) char *list = dr_strdup(names);
    for (char *rest = list; rest != nullptr;) {
        read_row(jr, r, dr_kind_key_find(r->kind, strsep(&rest, " ")));
    }
}

void dr_request_read_other_keys(struct dr_jr *jr, struct dr_request *r)
{
    const struct dr_option *o;
    for (size_t i = 0; (o = dr_kind_key_at(r->kind, i)) != nullptr; i++) {
        bool is_due = (o->traits & DR_KEY_READ) != 0;
        for (unsigned k = 0; is_due && k < jr->known_count; k++) {
            is_due = strcmp(jr->known[k], o->key) != 0;
        }
        if (is_due) {
            read_row(jr, r, o);
        }
    }
}

/* "scheme:rest"; which schemes there are is known to store/ alone. */
static bool is_store_url(const char *url)
{
    const char *at = url;
    while ((*at >= 'a' && *at <= 'z') ||
           (at > url && ((*at >= '0' && *at <= '9') || *at == '+' || *at == '.' || *at == '-'))) {
        at++;
    }
    return at > url && at[0] == ':' && at[1] != '\0' && !has_control_char(url) &&
           strlen(url) <= URL_BYTES_MAX;
}

static void read_store(struct dr_jr *jr, struct dr_request *r)
{
    const char *url = nullptr;
    if (!dr_jr_string(jr, "store", r->kind->locate == nullptr, &url)) {
        return;
    }
    if (!is_store_url(url)) { /* not shown: what was meant to be a URL may hold a password */
        jr->rc = dr_fail(jr->err, DR_INPUT,
                         "%s.store: expected a URL such as \"sqlite:/data/cluster.db\" "
                         "(scheme:rest, at most %d bytes)",
                         jr->path, URL_BYTES_MAX);
        return;
    }
    r->store_url = dr_arena_strdup(r->arena, url);
}

static void read_note(struct dr_jr *jr, struct dr_request *r)
{
    const char *note = nullptr;
    if (!dr_jr_string(jr, "note", false, &note)) {
        return;
    }
    if (strlen(note) > DR_REQUEST_NOTE_BYTES_MAX || has_control_char(note)) {
        jr->rc = dr_fail(jr->err, DR_INPUT,
                         "%s.note: expected at most %d bytes without control characters", jr->path,
                         DR_REQUEST_NOTE_BYTES_MAX);
        return;
    }
    char shown[DR_REQUEST_NOTE_BYTES_MAX + 1];
    r->note = dr_arena_strdup(r->arena, dr_secret_hide(note, strlen(note), shown, sizeof shown));
}

static void check_accepted(struct dr_jr *jr)
{
    const json_t *names = nullptr;
    (void)dr_jr_array(jr, "accept", false, ACCEPTED_MAX, &names);
    for (size_t i = 0; jr->rc == DR_OK && i < json_array_size(names); i++) {
        if (!json_is_string(json_array_get(names, i))) {
            jr->rc = dr_fail(jr->err, DR_INPUT, "%s.accept[%zu]: expected the name of a decision",
                             jr->path, i);
        }
    }
}

static void read_tuning(struct dr_jr *jr, struct dr_request *r)
{
    dr_tuning_default(&r->tuning);
    r->tuning.per_node = r->kind->per_node > 0 ? r->kind->per_node : r->tuning.per_node;
    (void)dr_zone_load("local", &r->tuning.zone);
    const json_t *tuning = nullptr;
    if (dr_jr_object(jr, "tuning", false, &tuning)) {
        jr->rc = dr_tuning_parse(tuning, "tuning", &r->tuning, jr->err);
        if (jr->rc != DR_OK) {
            dr_wrap_document(jr->err, jr->path);
        }
    }
    if (r->tuning.zone
            .is_local) { /* by name, so that a process in another zone uses the same one */
        dr_zone_here(&r->tuning.zone);
    }
    /* The job's own limit holds while it runs, too; the stricter one counts. */
    if (r->max_items != 0 && (r->tuning.max_items == 0 || r->tuning.max_items > r->max_items)) {
        r->tuning.max_items = r->max_items;
    }
}

static void read_common(struct dr_jr *jr, struct dr_request *r)
{
    assert(r->kind != nullptr);
    if (r->kind->fixed_store == nullptr) {
        read_store(jr, r);
    } else {
        r->store_url = r->kind->fixed_store;
    }
    if (!r->kind->has_own_database) {
        dr_request_read_name(jr, "database", r->arena, &r->database);
    }
    (void)dr_jr_bool(jr, "allow_scan", false, &r->allow_scan);
    (void)dr_jr_bool(jr, "irreversible", false, &r->irreversible);
    (void)dr_jr_bool(jr, "whole_collection", false, &r->whole_collection);
    (void)dr_jr_count(jr, "max_items", false, 0, INT64_MAX, &r->max_items);
    (void)dr_jr_real(jr, "drift", false, 0, DRIFT_MAX, &r->drift);
    uint64_t run_time_s = 0;
    (void)dr_jr_span(jr, "run_time", false, DR_SECOND_MS, 1, RUN_TIME_S_MAX, &run_time_s);
    r->run_time_s = (uint32_t)run_time_s;
    uint64_t days = DR_ARCHIVE_DAYS_DEFAULT;
    (void)dr_jr_span(jr, "archive_days", false, DR_DAY_MS, 1, ARCHIVE_DAYS_MAX, &days);
    r->archive_days = r->irreversible ? 0 : (uint32_t)days;
    check_accepted(jr);
    read_note(jr, r);
    read_tuning(jr, r);
}

/* Shortened and sanitised for a message. */
static const char *show_text(const char *text, char *buf, size_t buf_bytes)
{
    for (char *at = dr_secret_hide(text, strlen(text), buf, buf_bytes); *at != '\0'; at++) {
        if ((unsigned char)*at < ' ' || (unsigned char)*at >= 0x7f || *at == '"') {
            *at = '?';
        }
    }
    return buf;
}

static void read_kind(struct dr_jr *jr, struct dr_request *r)
{
    const char *name = nullptr;
    if (!dr_jr_string(jr, "kind", true, &name)) {
        return;
    }
    r->kind = dr_kinds_find(name);
    if (r->kind != nullptr) {
        r->kind_name = r->kind->name;
        return;
    }
    char shown[SHOWN_BYTES];
    jr->rc = dr_fail(jr->err, DR_INPUT, "%s.kind: unknown kind \"%s\"; known are: %s", jr->path,
                     show_text(name, shown, sizeof shown), dr_kinds_names());
}

/* Only a plan writes these keys into a job, so the message about an unknown key must not offer
 * them. */
static void forget_stored_keys(struct dr_jr *jr)
{
    static const char stored[] =
        "among assignments before_ms clock_us ids_repeat kept last_key linked_tables list_hash "
        "listed_keys map_logins moment part part_ahead people_count planned planned_age "
        "planned_expiry "
        "planned_filter planned_on resolved selection_version selections set_earlier slices spared "
        "unmasked uuid "
        "variables";
    unsigned count = 0;
    for (unsigned i = 0; i < jr->known_count; i++) {
        const char *key = jr->known[i];
        if (!dr_is_listed(key, stored) || json_object_get(jr->object, key) != nullptr) {
            jr->known[count++] = key;
        }
    }
    jr->known_count = count;
}

static enum dr_code fill_request(const json_t *job, const char *name, struct dr_request *r,
                                 struct dr_err *err)
{
    struct dr_jr jr;
    dr_jr_init(&jr, job, name, err);
    read_kind(&jr, r);
    if (r->kind == nullptr) { /* the valid keys depend on the kind */
        return jr.rc;
    }
    r->details = dr_arena_alloc(r->arena, r->kind->details_bytes);
    memset(r->details, 0, r->kind->details_bytes);
    read_common(&jr, r);
    DR_TRY(jr.rc == DR_OK ? r->kind->parse(&jr, r, err) : jr.rc);
    if (r->mask == nullptr && json_object_get(job, "mask") != nullptr) {
        return dr_fail(
            err, DR_INPUT,
            "%s.mask: the kind %s cannot mask; there are kinds that do for SQL tables and "
            "MongoDB collections (docs/guides/masking.md)",
            name, r->kind_name);
    }
    DR_TRY(dr_request_read_tier(&jr, r, err));
    DR_TRY(dr_tuning_refuse_loose(&jr, err));
    forget_stored_keys(&jr);
    DR_TRY(dr_jr_finish(&jr));
    if (r->json == nullptr) {
        r->json = json_deep_copy(job);
    }
    dr_request_check_spelling(r);
    return DR_OK;
}

enum dr_code dr_request_parse(const json_t *job, const char *name, struct dr_request **out,
                              struct dr_err *err)
{
    *out = nullptr;
    struct dr_arena *arena = dr_arena_create(ARENA_BLOCK_BYTES);
    struct dr_request *r = dr_arena_alloc(arena, sizeof *r);
    *r = (struct dr_request){.arena = arena,
                             .drift = DR_DRIFT_DEFAULT,
                             .warnings = dr_warnings_create(arena),
                             .causes = dr_causes_create(arena)};
    enum dr_code rc = fill_request(job, name, r, err);
    if (rc == DR_OK) {
        *out = r;
    } else {
        dr_request_destroy(r);
    }
    return rc;
}

void dr_request_destroy(struct dr_request *r)
{
    if (r == nullptr) {
        return;
    }
    json_decref(r->json);
    for (size_t i = 0; i < r->earlier_run_count; i++) {
        json_decref(r->earlier_run[i].summary);
    }
    if (r->details != nullptr && r->kind->release != nullptr) {
        r->kind->release(r->details);
    }
    dr_spool_destroy(r->slices);
    dr_arena_destroy(r->arena); /* holds the request itself, too */
}

const char *dr_request_target(const struct dr_request *r)
{
    return r->target != nullptr ? r->target : r->database;
}

enum dr_code dr_request_read_query(struct dr_jr *jr, struct dr_request *r, const json_t **query_out,
                                   struct dr_err *err)
{
    char where[PATH_BYTES];
    const json_t *given = nullptr;
    json_t *query = nullptr;
    *query_out = nullptr;
    if (!dr_jr_any(jr, "filter", false, &given)) {
        return jr->rc;
    }
    (void)snprintf(where, sizeof where, "%.460s.filter", jr->path);
    DR_TRY(dr_mongosh_read(where, given, dr_wall_now(), &query, err));
    if (r->json == nullptr) {
        r->json = json_deep_copy(jr->object);
    }
    DR_TRY(dr_json_set(r->json, "filter", query, err));
    *query_out = query;
    return DR_OK;
}

void dr_request_set_collection(struct dr_request *r, const char **name)
{
    r->collections = (struct dr_names){.count = 1, .name = name};
    r->target = dr_arena_printf(r->arena, "%s.%s", r->database, *name);
}

bool dr_request_is_routine(const struct dr_request *r)
{
    return r->is_policy || r->earlier_items > 0;
}

struct dr_survey_options dr_request_survey_options(const struct dr_request *r)
{
    return (struct dr_survey_options){.is_routine = dr_request_is_routine(r),
                                      .is_dry_run = r->is_dry_run,
                                      .is_erasing = r->is_erasing,
                                      .is_only_read = r->is_only_read};
}

enum dr_code dr_request_survey_by_spec(const struct dr_request *r, struct dr_store *store,
                                       struct dr_survey **out, struct dr_err *err)
{
    const struct dr_survey_options options = dr_request_survey_options(r);
    DR_AUTO(free) char *spec = dr_request_json_text(r);
    if (spec == nullptr) {
        return dr_fail_text(err);
    }
    return dr_store_survey_with(store, spec, &options, out, err);
}

enum dr_code dr_request_survey(const struct dr_request *r, struct dr_store *store,
                               struct dr_survey **out, struct dr_err *err)
{
    if (r->kind->survey != nullptr) {
        return r->kind->survey(r, store, out, err);
    }
    if (!r->kind->needs_spec) {
        bool is_one = r->filter != nullptr && r->collections.count == 1;
        return dr_store_survey_of(store, r->database, is_one ? r->collections.name[0] : nullptr,
                                  r->filter, out, err);
    }
    return dr_request_survey_by_spec(r, store, out, err);
}

char *dr_request_json_text(const struct dr_request *r)
{
    return r->kind->keeps_order ? dr_json_text_in_order(r->json) : dr_json_text(r->json);
}

enum dr_code dr_request_resolve(struct dr_request *r, const struct dr_survey *s, struct dr_err *err)
{
    return r->kind->resolve == nullptr ? DR_OK : r->kind->resolve(r, s, err);
}

void dr_request_read_sql_consent(struct dr_jr *jr, struct dr_request *r)
{
    (void)dr_jr_bool(jr, "allow_triggers", false, &r->allow_triggers);
    (void)dr_jr_bool(jr, "allow_row_security", false, &r->allow_row_security);
    (void)dr_jr_bool(jr, "allow_misfits", false, &r->allow_misfits);
    (void)dr_jr_bool(jr, "undo_without_triggers", false, &r->undo_without_triggers);
    (void)dr_jr_bool(jr, "analyze", false, &r->analyze);
    (void)dr_jr_bool(jr, "reclaim", false, &(bool){false}); /* engine/plan/reclaim.h reads it */
}

void dr_request_copy_without_keys(const struct dr_jr *jr, struct dr_request *r)
{
    DR_AUTO(json) json_t *shallow = json_copy((json_t *)jr->object);
    (void)json_object_del(shallow, "keys");
    r->json = json_deep_copy(shallow);
}

enum dr_code dr_request_connect(const struct dr_request *r, struct dr_sqldb **out,
                                struct dr_err *err)
{
    if (r->lender != nullptr) {
        return dr_sqldb_borrow(r->lender, r->store_url, out, err);
    }
    return dr_sqldb_open_guarded(r->store_url, r->guards, out, err);
}
