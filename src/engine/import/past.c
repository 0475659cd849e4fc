/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a manifest, which may come from anywhere, into what the queue keeps about an operation.
 * Any thread. */
#include "engine/encryption/encryption.h"
#include "engine/import/past_private.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/date.h"
#include "base/json_build.h"
#include "base/named.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/operation/show.h"
#include "engine/queue/tier.h"
#include "sql/text/stored_moment.h"

constexpr size_t ARENA_BLOCK_BYTES = 16 * 1024;
constexpr size_t WHEN_BYTES = 40;
constexpr int GRACE_DAYS = 7;

static const json_int_t count_max = 1000LL * 1000 * 1000 * 1000 * 10;
static const char stars[] = "***";
static const char hidden_where[] = "'hidden in the manifest' IS NULL";

uint64_t registry_count(const json_t *object, const char *key)
{
    const json_int_t count = dr_json_get_integer(object, key);
    return count < 0 ? 0 : (uint64_t)(count < count_max ? count : count_max);
}

void import_past_warn(struct import_past *p, const char *code, const char *fmt, ...)
{
    char text[DR_ERR_BYTES];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    dr_json_push(&p->warnings,
                 json_pack("{s:s, s:o}", "code", code, "message", dr_show_text_json(text)));
}

enum dr_code import_past_refuse(const struct import_past *p, const char *member, struct dr_err *err)
{
    return dr_fail(err, DR_CORRUPT, "%s/manifest.json: \"%s\" is not valid", p->shown, member);
}

void import_past_fini(struct import_past *p)
{
    dr_manifest_fini(&p->manifest);
    dr_arena_destroy(p->arena);
    json_decref(p->warnings);
    dr_free(p->step);
    *p = (struct import_past){};
}

/* ---- the job ---- */

/* Without the stars, a client library can still find the password in its own files or variables. */
static json_t *strip_passwords(const char *url)
{
    const struct dr_url u = dr_url_split(url, true);
    DR_AUTO(str) struct dr_str out = {};
    const char *rest = url;
    if (dr_url_part_is(u.user, stars) || dr_url_part_is(u.password, stars)) {
        const bool has_user = u.user.len > 0 && !dr_url_part_is(u.user, stars);
        dr_str_addf(&out, "%.*s://%.*s%s", (int)u.scheme.len, u.scheme.at,
                    has_user ? (int)u.user.len : 0, has_user ? u.user.at : "", has_user ? "@" : "");
        rest = strstr(url, "***@") + strlen("***@");
    }
    dr_str_addn(&out, rest,
                u.options.at == nullptr ? strlen(rest) : (size_t)(u.options.at - 1 - rest));
    char separator = '?';
    for (struct dr_url_part options = u.options; options.at != nullptr;) {
        const struct dr_url_part option = dr_url_next(&options, '&');
        if (memmem(option.at, option.len, stars, strlen(stars)) == nullptr) {
            dr_str_addf(&out, "%c%.*s", separator, (int)option.len, option.at);
            separator = '&';
        }
    }
    return json_string(dr_str_text(&out));
}

static bool take_url(struct import_past *p, json_t *job, const char *key, const char *option)
{
    const char *url = dr_json_get_string(job, key);
    char name[DR_NAMED_NAME_BYTES];
    if (strstr(url, stars) == nullptr || strstr(url, "://") == nullptr ||
        dr_named_name_of(url, name) != nullptr) {
        return true;
    }
    import_past_warn(
        p, "no_password",
        "archives do not hold passwords; give the rollback the whole URL of %s with %s", url,
        option);
    return json_object_set_new(job, key, strip_passwords(url)) == 0;
}

/* An expression that looked like a password is not valid SQL. A rollback does not evaluate it,
 * and the plan's scope still shows the rest. */
static bool replace_hidden(json_t *object, const char *key)
{
    DR_AUTO(free) char *text = json_dumps(json_object_get(object, key), JSON_ENCODE_ANY);
    const char *sql = strcmp(key, "where") == 0 ? hidden_where : "hidden = 0";
    return !strstr(dr_or_empty(text), stars) ||
           json_object_set_new(object, key, json_string(sql)) == 0;
}

static enum dr_code replace_hidden_in_moment(json_t *job, struct dr_err *err)
{
    struct dr_stored_moment moment = dr_stored_moment_of(job);
    if (moment.where == nullptr || strstr(moment.where, stars) == nullptr) {
        return DR_OK;
    }
    moment.where = hidden_where;
    return dr_stored_moment_put(job, &moment, err);
}

/* Returns a copy in the arena, or NULL if a text is not UTF-8. */
static const char *keep_text(struct import_past *p, const json_t *j)
{
    DR_AUTO(free) char *text = j == nullptr ? nullptr : dr_json_text(j);
    return text == nullptr ? nullptr : dr_arena_strdup(p->arena, text);
}

/* The record of its files was in the lost state. An erasure must know that they exist, even if
 * dr_tier_adopt cannot find them. */
static void take_tier(struct import_past *p, const struct dr_request *r)
{
    DR_AUTO(json)
    json_t *facts = json_pack("{s:s, s:s, s:I}", "store", r->store_url, "database",
                              dr_json_get_string(p->manifest.facts, "database"), "at",
                              (json_int_t)p->op.created_at);
    const struct dr_tier_put tier = {dr_arena_strdup(p->arena, r->tier->place),
                                     .facts = dr_or_empty(keep_text(p, facts))};
    p->op.put.tier = dr_arena_memdup(p->arena, &tier, sizeof tier);
}

static enum dr_code take_request(struct import_past *p, struct dr_request *r, struct dr_err *err)
{
    const json_t *plan = json_object_get(p->manifest.facts, "plan");
    struct dr_put *put = &p->op.put;
    if (r->kind->fixed_store != nullptr || r->irreversible || r->archive_days == 0 ||
        strlen(r->store_url) >= DR_URL_BYTES) {
        return import_past_refuse(p, "job", err);
    }
    /* Without the stages, only the order of the steps brings parents back before children. */
    if (!json_is_array(json_object_get(p->manifest.facts, "ranges")) &&
        dr_json_get_length(plan, "parts") > 1) {
        r->tuning.per_node = 1;
    }
    DR_AUTO(json) json_t *tuning = dr_tuning_to_json(&r->tuning);
    if (r->tier != nullptr) {
        take_tier(p, r);
    }
    put->kind = r->kind->name;
    put->priority = r->tuning.priority;
    put->archive_days = r->archive_days;
    put->plan_hash = strtoull(dr_json_get_string(plan, "hash"), nullptr, 16);
    put->tuning_json = keep_text(p, tuning);
    put->summary_json = json_is_object(plan) ? keep_text(p, plan) : "{}";
    return put->tuning_json == nullptr || put->summary_json == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code parse_job(struct import_past *p, json_t *job, json_t **whole_out,
                              struct dr_request **out, struct dr_err *err)
{
    DR_TRY(encryption_open_job(&p->location, job, whole_out, err));
    return dr_request_parse(*whole_out, "job", out, err);
}

static enum dr_code take_job(struct import_past *p, struct dr_err *err)
{
    json_t *job = json_object_get(p->manifest.facts, "job");
    struct dr_request *request = nullptr;
    if (!json_is_object(job)) {
        return import_past_refuse(p, "job", err);
    }
    /* A daemon would connect by itself to write status records. */
    (void)json_object_del(job, "status_database");
    (void)json_object_del(job, "status_store");
    if (!take_url(p, job, "store", "--url") || !take_url(p, job, "dest", "--dest") ||
        !replace_hidden(job, "where") || !replace_hidden(job, "set") ||
        !replace_hidden(job, "assignments")) {
        return dr_fail_text(err);
    }
    DR_TRY(replace_hidden_in_moment(job, err));
    DR_AUTO(json) json_t *whole = nullptr;
    enum dr_code rc = parse_job(p, job, &whole, &request, err);
    if (rc == DR_OK) {
        rc = take_request(p, request, err);
    } else if (rc != DR_NOMEM) {
        dr_wrap(err, "%s/manifest.json", p->shown);
    }
    dr_request_destroy(request);
    p->op.put.store_url = dr_json_get_string(job, "store");
    p->op.put.request_json = keep_text(p, job);
    return rc == DR_OK && p->op.put.request_json == nullptr ? dr_fail_text(err) : rc;
}

/* ---- times and status ---- */

/* 0 if it is missing. */
static dr_wall_ms read_time(const json_t *facts, const char *key)
{
    const char *text = dr_json_get_string(facts, key);
    const char *fraction = strchr(text, '.');
    struct dr_date date;
    if (!dr_parse_date(text, &date) || date.seconds <= 0 || date.is_unix) {
        return 0;
    }
    const bool has_ms = fraction != nullptr && strspn(fraction + 1, "0123456789") == 3;
    return date.seconds * 1000 + (has_ms ? strtol(fraction + 1, nullptr, 10) : 0);
}

static void take_status(struct import_past *p)
{
    static const enum dr_op_status kept[] = {DR_O_DONE, DR_O_STOPPED, DR_O_ROLLED_BACK};
    const char *status = dr_json_get_string(p->manifest.facts, "status");
    for (size_t i = 0; p->has_ended && i < sizeof kept / sizeof kept[0]; i++) {
        if (strcmp(status, dr_op_status_name(kept[i])) == 0) {
            p->op.status = kept[i];
            return;
        }
    }
    p->op.status = DR_O_STOPPED;
    import_past_warn(p, "unfinished",
                     "it was \"%.20s\" when its manifest was written; it is stopped now, and can "
                     "only be rolled back",
                     status);
}

static void take_times(struct import_past *p, dr_wall_ms now)
{
    char when[WHEN_BYTES];
    const json_t *facts = p->manifest.facts;
    struct dr_past_op *op = &p->op;
    const int64_t days = op->put.archive_days;
    const dr_wall_ms earliest = now + (days < GRACE_DAYS ? days : GRACE_DAYS) * DR_DAY_MS;
    const dr_wall_ms latest = now + days * DR_DAY_MS;
    const dr_wall_ms started_at = read_time(facts, "started_at");
    const dr_wall_ms ended_at = read_time(facts, "ended_at");
    const dr_wall_ms expiry = read_time(facts, "expires_at");
    p->has_ended = ended_at != 0;
    op->started_at = started_at != 0 ? started_at : op->created_at;
    op->ended_at = p->has_ended ? ended_at : now;
    op->archive_until = expiry == 0 || expiry > latest ? latest
                        : expiry > earliest            ? expiry
                                                       : earliest;
    if (expiry != 0 && expiry <= now) {
        import_past_warn(p, "was_expired", "it was to expire at %s, and is kept a little longer",
                         dr_show_when(expiry, when, sizeof when));
    }
}

/* ---- the whole ---- */

static enum dr_code load_manifest(struct import_past *p, struct dr_err *err)
{
    enum dr_code rc = dr_manifest_load(&p->location, &p->manifest, err);
    if (rc == DR_NOT_FOUND || rc == DR_CORRUPT) {
        return dr_fail(err, DR_CORRUPT,
                       "%s: %s, so it cannot be imported; drover archive export can still read its "
                       "rows from this folder",
                       p->shown, rc == DR_CORRUPT ? "has a damaged manifest" : "has no manifest");
    }
    if (rc == DR_CONFLICT || (rc == DR_OK && p->location.written_op_id == 0)) {
        return import_past_refuse(p, "uid", err);
    }
    return rc;
}

enum dr_code import_past_init(struct import_past *p, const struct dr_archive_location *location,
                              const char *shown, struct dr_err *err)
{
    *p = (struct import_past){.location = *location,
                              .shown = shown,
                              .arena = dr_arena_create(ARENA_BLOCK_BYTES),
                              .warnings = json_array()};
    DR_TRY(load_manifest(p, err));
    const json_t *facts = p->manifest.facts;
    dr_copy_text(p->store.database, sizeof p->store.database,
                 dr_json_get_string(facts, "database"));
    dr_copy_text(p->store.hosts, sizeof p->store.hosts, dr_json_get_string(facts, "hosts"));
    p->op = (struct dr_past_op){
        .put = {.target = dr_json_get_string(facts, "target"), .store = &p->store},
        .uid = p->location.op_uid,
        .installation = p->location.installation,
        .written_op_id = location->written_op_id,
        .created_at = read_time(facts, "created_at")};
    DR_TRY(p->op.created_at == 0 ? import_past_refuse(p, "created_at", err) : take_job(p, err));
    take_times(p, dr_wall_now());
    take_status(p);
    if (p->op.status == DR_O_ROLLED_BACK) {
        p->op.items_conflict = registry_count(facts, "items_conflict");
    }
    return DR_OK;
}
