/* SPDX-License-Identifier: Apache-2.0 */
/* Compares two jobs in two ways, of which one is enough. Any thread.
 *
 * As given, by a hash: this sees lists of keys, which a stored job lacks, and relative times in a
 * filter, which it has resolved. As stored, key by key: this sees through the differences between a
 * command line, a file and a policy, and works for operations of older releases. What a plan has
 * added to a stored job is known by its absence from the schema. */
#include "engine/job/same_work.h"

#include <stdio.h>
#include <string.h>

#include "archive/keys/keys.h"
#include "base/named.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/encryption/encryption.h"
#include "engine/key.h"
#include "engine/operation/logins.h"
#include "engine/schema/schema.h"

/* Whether the key has a say in which items change, or in what they become. */
static bool defines_work(const char *key)
{
    static const char others[] = "store tuning drift max_items archive_days irreversible replicas "
                                 "whole_collection accept again status_database "
                                 "hold_days hold_until";
    static const char consent[] = "allow_";
    return !dr_is_listed(key, others) && strncmp(key, consent, sizeof consent - 1) != 0 &&
           dr_kind_key_safe_edit(key) != DR_EDIT_ANY && (dr_kind_key_traits(key) & DR_KEY_LOG) == 0;
}

/* A copy of the members that define the work, without passwords. With `known`, only of those that
 * are among its members. */
static enum dr_code pick_work(const json_t *job, const json_t *known, json_t **out,
                              struct dr_err *err)
{
    *out = json_object();
    DR_JSON_MEMBERS (key, value, job) {
        if (defines_work(key) && (known == nullptr || json_object_get(known, key) != nullptr)) {
            DR_TRY(dr_json_set(*out, key, json_incref(value), err));
        }
    }
    return dr_logins_hide(*out, false, err);
}

enum dr_code dr_work_hash(const struct dr_prepared *p, char out[DR_WORK_HASH_BYTES],
                          struct dr_err *err)
{
    DR_AUTO(json) json_t *work = nullptr;
    DR_TRY(pick_work(p->job, nullptr, &work, err));
    uint64_t hash = 0;
    if (!dr_json_hash(work, &hash)) {
        return dr_fail_text(err);
    }
    (void)snprintf(out, DR_WORK_HASH_BYTES, "%016llx", (unsigned long long)hash);
    return DR_OK;
}

enum dr_code dr_work_of_plan(const struct dr_prepared *p, struct dr_work *out, struct dr_err *err)
{
    const struct dr_request *r = p->request;
    out->kind = r->kind;
    out->job = json_incref(r->json);
    out->source_op = r->source_op;
    dr_copy_text(out->store_url, sizeof out->store_url, dr_or_empty(r->store_url));
    return dr_work_hash(p, out->hash, err);
}

/* NULL if there is no text, or it is damaged. */
static json_t *parse_stored(const char *text)
{
    json_t *value = nullptr;
    const size_t bytes = strlen(dr_or_empty(text));
    const enum dr_code rc =
        dr_json_parse_upto("stored", dr_or_empty(text), bytes, bytes, &value, &(struct dr_err){});
    return rc == DR_OK ? value : nullptr;
}

enum dr_code dr_work_of_op(struct dr_queue *q, const struct dr_op *op, struct dr_work *out,
                           struct dr_err *err)
{
    DR_AUTO(free) char *job_text = nullptr;
    DR_AUTO(free) char *summary_text = nullptr;
    if (dr_uid_is_private(op->uid)) { /* the stored job of an erasure does not name its people */
        return DR_OK;
    }
    /* What is sealed in them is not compared, so no key is needed. */
    DR_TRY(dr_queue_texts(q, op->id, &job_text, &summary_text, nullptr, err));
    DR_AUTO(json) json_t *summary = parse_stored(summary_text);
    if (dr_json_get_text(summary, DR_ASKED_KEY) ==
        nullptr) { /* it was not planned from a job here */
        return DR_OK;
    }
    out->job = parse_stored(job_text);
    out->kind = out->job != nullptr ? dr_kinds_find(op->kind) : nullptr;
    out->source_op = op->source_op;
    dr_copy_text(out->store_url, sizeof out->store_url, op->store_url);
    dr_copy_text(out->hash, sizeof out->hash, dr_json_get_string(summary, DR_WORK_KEY));
    dr_copy_text(out->asked_hash, sizeof out->asked_hash,
                 dr_json_get_string(summary, DR_ASKED_KEY));
    return DR_OK;
}

void dr_work_fini(struct dr_work *w)
{
    json_decref(w->job);
    json_decref(w->schema);
    *w = (struct dr_work){};
}

/* ---- comparing ---- */

static bool is_same_known(const char *a, const char *b)
{
    return a != nullptr && b != nullptr && a[0] != '\0' && strcmp(a, b) == 0;
}

/* Not by identity, which a copy of a database shares with its original. */
static bool is_same_store(const char *a, const char *b)
{
    return strcmp(a, b) == 0 || dr_url_is_same_location(a, b) || dr_named_is_same(a, b);
}

static bool has_same_list(const json_t *a, const json_t *b)
{
    const bool has_list = json_object_get(a, "listed_keys") != nullptr ||
                          json_object_get(b, "listed_keys") != nullptr;
    return !has_list ||
           is_same_known(dr_json_get_text(a, "list_hash"), dr_json_get_text(b, "list_hash"));
}

/* Such a job's "where" is only a part of its statement. */
static bool has_same_query(const json_t *a, const json_t *b)
{
    const json_t *one = json_object_get(a, "kept"), *other = json_object_get(b, "kept");
    return (one == nullptr && other == nullptr) || json_equal(one, other) != 0;
}

/* The keys that people may write in a job of this kind, as members. */
static const json_t *keys_of_kind(const json_t *schema, const struct dr_kind *kind)
{
    DR_JSON_EACH (branch, json_object_get(schema, "allOf")) {
        const json_t *tested = json_object_get(json_object_get(branch, "if"), "properties");
        if (dr_json_has_text(json_object_get(tested, "kind"), "const", kind->name)) {
            return json_object_get(json_object_get(branch, "then"), "properties");
        }
    }
    return nullptr;
}

static enum dr_code compare_stored(struct dr_work *a, const struct dr_work *b, bool *is_same_out,
                                   struct dr_err *err)
{
    DR_AUTO(json) json_t *a_work = nullptr;
    DR_AUTO(json) json_t *b_work = nullptr;
    if (a->schema == nullptr) {
        DR_TRY(dr_schema_create(DR_SCHEMA_JOB, &a->schema, err));
    }
    const json_t *known = keys_of_kind(a->schema, a->kind);
    DR_TRY(pick_work(a->job, known, &a_work, err));
    DR_TRY(pick_work(b->job, known, &b_work, err));
    *is_same_out = json_equal(a_work, b_work) != 0 && has_same_list(a->job, b->job) &&
                   has_same_query(a->job, b->job);
    return DR_OK;
}

enum dr_code dr_work_is_same(struct dr_work *a, const struct dr_work *b, bool *is_same_out,
                             struct dr_err *err)
{
    *is_same_out = false;
    if (a->kind == nullptr || a->kind != b->kind || a->source_op != b->source_op ||
        !is_same_store(a->store_url, b->store_url)) {
        return DR_OK;
    }
    *is_same_out = is_same_known(a->hash, b->hash) || is_same_known(a->asked_hash, b->asked_hash);
    return *is_same_out ? DR_OK : compare_stored(a, b, is_same_out, err);
}
