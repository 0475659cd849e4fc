/* SPDX-License-Identifier: Apache-2.0 */
/* Implements shard.h from the catalog, and from the "layout" of the plans of the purge and of a
 * later undistribute or drop. */
#include "engine/undo/shard.h"

#include <string.h>

#include "base/json_build.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/operation/stored.h"
#include "sql/db/sqldb.h"
#include "store/sharded.h"

static const char *fact_of(const json_t *summary, const char *key)
{
    return dr_json_get_text(json_object_get(summary, "layout"), key);
}

static bool is_in_place(const json_t *map, const char *name, const char *url)
{
    DR_JSON_EACH (shard, json_object_get(map, "shards")) {
        const json_t *urls = json_object_get(shard, "urls");
        if (strcmp(dr_json_get_text(shard, "table"), name) == 0) {
            return json_array_size(urls) == 1 &&
                   dr_url_is_same_location(json_string_value(json_array_get(urls, 0)), url);
        }
    }
    return false;
}

/* The summary of the last operation on the table since the purge that has this fact, or NULL. */
static enum dr_code find_later(struct dr_queue *q, const struct dr_op *purge, const char *fact,
                               const char *table, json_t **summary_out, struct dr_err *err)
{
    struct dr_op op = {.id = INT64_MAX};
    while (op.id > purge->id) {
        uint32_t count = 0;
        DR_TRY(dr_queue_ops(q, op.id, &op, 1, &count, err));
        if (count == 0) {
            return DR_OK;
        }
        if (strcmp(op.target, table) != 0 || op.status != DR_O_DONE) {
            continue;
        }
        DR_TRY(dr_job_read_summary(q, op.id, summary_out, err));
        if (fact_of(*summary_out, fact) != nullptr) {
            return DR_OK;
        }
        json_decref(*summary_out);
        *summary_out = nullptr;
    }
    return DR_OK;
}

static enum dr_code rename_to(const char *url, const char *purged, const char *table, json_t **fit,
                              struct dr_err *err)
{
    struct dr_sqldb *db = nullptr;
    const enum dr_code rc = dr_sqldb_open(url, &db, err);
    if (rc != DR_OK) {
        dr_wrap(err, "the rows belong in %s now, whose database needs --url with a login", table);
        return rc;
    }
    dr_json_put(fit, "rename_table",
                json_pack("{s:s++}", purged, dr_sqldb_info(db)->schema, ".", table));
    dr_sqldb_close(db);
    return DR_OK;
}

/* Leaves `url_out` empty if the rows belong where they were, or if their table was dropped. */
static enum dr_code find_home(struct dr_queue *q, const struct dr_op *op, const char *purged,
                              const char *table, char url_out[DR_URL_BYTES], struct dr_err *err)
{
    DR_AUTO(json) json_t *found = nullptr;
    const char *url = nullptr;
    DR_TRY(find_later(q, op, "dropped", table, &found, err));
    if (found != nullptr) { /* a table of that name is another one */
        return DR_OK;
    }
    enum dr_code rc = dr_sharded_map(table, &found, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        rc = find_later(q, op, "into", table, &found, err);
        url = fact_of(found, "into");
    } else if (rc == DR_OK && !is_in_place(found, purged, op->store_url)) {
        url = dr_json_get_text(found, "front");
        url = url != nullptr                               ? url
              : strcmp(op->store_url, DR_SHARDED_URL) == 0 ? nullptr
                                                           : DR_SHARDED_URL;
    }
    dr_copy_text(url_out, DR_URL_BYTES,
                 url == nullptr                                ? ""
                 : dr_url_is_same_location(url, op->store_url) ? op->store_url
                                                               : url);
    return rc;
}

enum dr_code dr_undo_follow_shard(struct dr_queue *q, const struct dr_op *op, const char *url,
                                  const json_t *fit, json_t **out, struct dr_err *err)
{
    char home[DR_URL_BYTES] = "";
    DR_AUTO(json) json_t *summary = nullptr;
    const char *dot = strrchr(op->target, '.');
    *out = nullptr;
    if (dot == nullptr || op->started_at == 0 || op->origin.op_id != 0 || op->is_irreversible ||
        op->is_archive_expired || json_object_get(fit, "rename_table") != nullptr ||
        dr_job_read_summary(q, op->id, &summary, nullptr) != DR_OK) {
        return DR_OK;
    }
    const char *table = fact_of(summary, "sharded_table");
    if (table != nullptr) {
        DR_TRY(find_home(q, op, dot + 1, table, home, err));
    }
    if (home[0] == '\0' || (url != nullptr && !dr_url_is_same_location(url, home))) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *options = fit == nullptr ? json_object() : json_deep_copy(fit);
    url = url != nullptr ? url : home;
    if (strcmp(url, DR_SHARDED_URL) != 0) {
        DR_TRY(rename_to(url, dot + 1, table, &options, err));
    }
    *out = json_pack("{s:s, s:O}", "url", url, "options", options);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_undo_find_copies(struct dr_queue *q, int64_t op_id, const char *collection,
                                 json_t **out, struct dr_err *err)
{
    struct dr_op op = {.id = INT64_MAX};
    DR_AUTO(json) json_t *found = nullptr;
    uint32_t count = 1;
    *out = json_object();
    while (count > 0 && op.id > op_id && fact_of(found, "key_field") == nullptr) {
        DR_AUTO(json) json_t *summary = nullptr;
        DR_TRY(dr_queue_ops(q, op.id, &op, 1, &count, err));
        if (count > 0 && op.started_at != 0 && op.status != DR_O_ROLLED_BACK) {
            DR_TRY(dr_job_read_summary(q, op.id, &summary, err));
        }
        const char *made = fact_of(summary, "new"), *old = fact_of(summary, "old");
        if (found == nullptr && op.status != DR_O_DONE && made != nullptr && old != nullptr &&
            dr_is_same_text(old, collection)) {
            dr_json_put(out, "successor", json_string(made));
        }
        if (made != nullptr && collection != nullptr && strcmp(made, collection) == 0) {
            json_decref(found);
            found = json_incref(summary);
            collection = fact_of(found, "old");
        }
    }
    if (fact_of(found, "key_field") != nullptr) {
        dr_json_put(out, "key_field", json_string(fact_of(found, "key_field")));
    }
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}
