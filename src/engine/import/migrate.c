/* SPDX-License-Identifier: Apache-2.0 */
/* Takes stock of a data folder, and moves its archives and then its queue. Main thread. */
#include "engine/import/migrate.h"

#include <stdlib.h>
#include <string.h>

#include "archive/keys/keys.h"
#include "archive/remote/remote.h"
#include "base/fault.h"
#include "base/json_build.h"
#include "base/named.h"
#include "base/set.h"
#include "engine/archive_registry/registry.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/logins.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/queue/daemons.h"
#include "engine/queue/legal_holds.h"
#include "engine/queue/migrate.h"

struct stock {
    const struct dr_migration *migration;
    json_int_t operations, unfinished, archives;
    json_t *replacements;       /* URL with a password -> the same with *** */
    struct dr_set *needs_login; /* some of the latter */
};

/* A URL is stored as it is, and inside JSON. */
static bool add_replacement(struct stock *s, const json_t *url, const json_t *hidden)
{
    char *from = json_dumps(url, JSON_ENCODE_ANY);
    char *to = json_dumps(hidden, JSON_ENCODE_ANY);
    const bool is_added =
        from != nullptr && to != nullptr &&
        json_object_set(s->replacements, json_string_value(url), (json_t *)hidden) == 0 &&
        json_object_setn_new(s->replacements, from + 1, strlen(from) - 2,
                             json_stringn(to + 1, strlen(to) - 2)) == 0;
    free(from);
    free(to);
    return is_added;
}

/* The two have the same shape, and differ only in passwords. False if a text is not UTF-8. */
static bool compare(struct stock *s, const json_t *given, const json_t *hidden, bool is_needed)
{
    if (json_equal(given, hidden)) {
        return true;
    }
    if (json_is_string(given)) {
        const char *url = json_string_value(hidden);
        if (is_needed && url != nullptr && dr_named_check(url, nullptr) != DR_OK) {
            (void)dr_set_add_text(s->needs_login, url);
        }
        return add_replacement(s, given, hidden);
    }
    bool is_whole = true;
    for (size_t i = 0; is_whole && i < json_array_size(given); i++) {
        is_whole = compare(s, json_array_get(given, i), json_array_get(hidden, i), is_needed);
    }
    DR_JSON_MEMBERS (key, value, given) {
        is_whole = is_whole && compare(s, value, json_object_get(hidden, key), is_needed);
    }
    return is_whole;
}

static enum dr_code find_passwords(struct stock *s, const json_t *job, bool is_needed,
                                   struct dr_err *err)
{
    DR_AUTO(json) json_t *hidden = json_copy((json_t *)job);
    if (hidden == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_logins_hide(hidden, false, err));
    if (!compare(s, job, hidden, is_needed)) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

static bool has_archive(const struct dr_op *op)
{
    return op->archive_until != 0 && !op->is_archive_expired && op->started_at != 0;
}

static enum dr_code refuse_plain(void *arg, const struct dr_op *op, struct dr_err *err)
{
    if (!has_archive(op) || dr_uid_is_encrypted(op->uid)) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "the archive of operation %lld is not encrypted, so whoever can read the bucket "
                   "could read its rows; let it expire first, or give --key-file none",
                   (long long)op->id);
}

static enum dr_code take_stock(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct stock *s = arg;
    DR_AUTO(json) json_t *job = nullptr;
    DR_AUTO(json) json_t *store = json_pack("{s:o}", "store", json_string_nocheck(op->store_url));
    const bool is_needed = op->ended_at == 0 || has_archive(op);
    s->operations++;
    s->unfinished += op->ended_at == 0;
    s->archives += has_archive(op);
    DR_TRY(find_passwords(s, store, is_needed, err));
    DR_TRY(dr_job_read_stored(s->migration->from, op->id, &job, err));
    return find_passwords(s, job, is_needed, err);
}

static enum dr_code upload(void *arg, const struct dr_op *op, struct dr_err *err)
{
    const struct dr_migration *m = ((const struct stock *)arg)->migration;
    enum dr_code rc = dr_registry_upload(m->from, op, m->archive_url, err);
    if (rc != DR_OK) {
        dr_wrap(err, "the archive of operation %lld", (long long)op->id);
    }
    dr_fault_point("migrate.uploaded");
    return rc;
}

/* Archives of 0.2 and before get their manifests here. */
static enum dr_code upload_archives(struct stock *s, struct dr_err *err)
{
    struct dr_queue *from = s->migration->from;
    if (dr_queue_is_closed(from)) {
        return DR_OK;
    }
    dr_queue_legal_watch(from)->archive_url = s->migration->archive_url;
    DR_TRY(dr_legal_hold_compare(from, err));
    DR_TRY(dr_registry_record(from, err));
    return dr_each_op(from, upload, s, err);
}

static json_t *result_json(const struct stock *s, const struct dr_queue_migration *moved)
{
    json_t *stores = json_array();
    for (size_t i = 0; i < s->needs_login->count; i++) {
        dr_json_push(&stores, json_string(dr_set_key(s->needs_login, i, nullptr)));
    }
    return json_pack("{s:I, s:I, s:I, s:I, s:b, s:b, s:o}", "operations", s->operations,
                     "unfinished", s->unfinished, "archives", s->archives, "number_shift",
                     (json_int_t)moved->op_shift, "was_complete", moved->was_complete, "dry_run",
                     s->migration->is_dry_run, "needs_login", stores);
}

static enum dr_code run_stages(struct stock *s, struct dr_queue_migration *moved,
                               struct dr_err *err)
{
    const struct dr_migration *m = s->migration;
    DR_TRY(m->is_dry_run                 ? DR_OK
           : dr_queue_is_closed(m->from) ? dr_queue_lock_folder(m->from, err)
                                         : dr_queue_own(m->from, err));
    if (m->to != nullptr) { /* refuses before anything is uploaded */
        DR_TRY(dr_queue_migrate(m->from, m->to, moved, err));
    }
    DR_TRY(dr_remote_check(m->archive_url, err));
    DR_TRY(dr_keyring_settings().is_off ? DR_OK : dr_each_op(m->from, refuse_plain, nullptr, err));
    if (!m->is_dry_run) {
        DR_TRY(upload_archives(s, err));
    }
    DR_TRY(dr_each_op(m->from, take_stock, s, err));
    moved->is_dry_run = false;
    if (m->is_dry_run) {
        return DR_OK;
    }
    DR_TRY(dr_queue_migrate(m->from, m->to, moved, err));
    return dr_legal_hold_compare(m->to, err);
}

enum dr_code dr_migrate(const struct dr_migration *m, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *replacements = json_object();
    DR_AUTO(set) struct dr_set needs_login = {};
    struct stock s = {.migration = m, .replacements = replacements, .needs_login = &needs_login};
    struct dr_queue_migration moved = {
        .by = m->by, .replacements = s.replacements, .is_dry_run = true};
    *out = nullptr;
    DR_TRY(run_stages(&s, &moved, err));
    *out = result_json(&s, &moved);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}
