/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes the rows of retired accounts from the two last-seen tables in BigQuery, just before their
 * records. A crash in between repeats the statement. One call of Google's program `bq` takes many
 * accounts, because it needs seconds to start and BigQuery queues changes of a table. One thread.
 */
#include <fnmatch.h>
#include <string.h>

#include "base/fault.h"
#include "base/mem.h"
#include "base/program.h"
#include "tokenserver/purge_private.h"

constexpr uint32_t ACCOUNTS_MAX = 200; /* their records stay claimed meanwhile */

static enum dr_code check_table(const char *table, struct dr_err *err)
{
    static const char form[] = "[a-z0-9]*([a-z0-9-]).+([A-Za-z0-9_]).+([A-Za-z0-9_-])";
    if (fnmatch(form, table, FNM_EXTMATCH) != 0) {
        return dr_fail(err, DR_USAGE,
                       "\"%.200s\" is not a BigQuery table; write PROJECT.DATASET.TABLE", table);
    }
    return DR_OK;
}

enum dr_code dr_purge_last_seen_init(struct dr_tokenserver *t,
                                     const struct dr_tokenserver_options *o, struct dr_err *err)
{
    const char *staging = o->last_seen_staging_table, *final = o->last_seen_table;
    if (staging == nullptr && final == nullptr) {
        return DR_OK;
    }
    if (staging == nullptr || final == nullptr) {
        return dr_fail(err, DR_USAGE,
                       "--last-seen-staging-table and --last-seen-table must be given together");
    }
    DR_TRY(check_table(staging, err));
    DR_TRY(check_table(final, err));
    t->last_seen_project = dr_strndup(staging, strcspn(staging, "."));
    t->last_seen_sql = dr_asprintf("BEGIN TRANSACTION; "
                                   "DELETE FROM `%s` WHERE uid IN UNNEST(@uids); "
                                   "DELETE FROM `%s` WHERE uid IN UNNEST(@uids); "
                                   "COMMIT TRANSACTION;",
                                   staging, final);
    DR_AUTO(json) json_t *words = json_pack("[s, s]", "bq", "version");
    if (dr_program_run(words, "", o->request_timeout_s * 1000, nullptr, err) != DR_OK) {
        return dr_fail_from(err, DR_USAGE, err,
                            "--last-seen-table needs the program bq of the Google Cloud CLI: %s",
                            err->msg);
    }
    return DR_OK;
}

bool dr_purge_last_seen_is_full(const struct dr_tokenserver *t)
{
    return t->retired.count >= ACCOUNTS_MAX;
}

/* An account's id is its address without the domain. */
static enum dr_code run_statement(const struct dr_tokenserver *t, struct dr_err *err)
{
    DR_AUTO(json) json_t *ids = json_array();
    for (const struct dr_purge_row *row = t->retired.head; row != nullptr; row = row->next) {
        DR_TRY(dr_json_add(ids, json_stringn(row->email, strcspn(row->email, "@")), err));
    }
    DR_AUTO(free) char *list = dr_json_text(ids);
    DR_AUTO(json)
    json_t *words =
        json_pack("[s, s, s+, s, s, s+, s]", "bq", "--headless",
                  "--project_id=", t->last_seen_project, "query", "--use_legacy_sql=false",
                  "--parameter=uids:ARRAY<STRING>:", list, t->last_seen_sql);
    if (words == nullptr) {
        return dr_fail_text(err);
    }
    return dr_program_run(words, "", t->o.request_timeout_s * 1000, nullptr, err);
}

static void defer_record(struct dr_tokenserver *t, struct dr_purge_row *row)
{
    if (row->kind == DR_PURGE_NODELESS) {
        t->begun++; /* it was never counted, and failing takes that back */
    } else {
        t->confirmed--;
    }
    row->reason = DR_PURGE_BIGQUERY;
    dr_purge_fail_row(t, row);
}

void dr_purge_delete_last_seen(struct dr_tokenserver *t)
{
    struct dr_err err = {};
    const uint32_t count = t->retired.count;
    const bool is_deleted = run_statement(t, &err) == DR_OK;
    dr_fault_point("tokenserver.last_seen");
    if (is_deleted) {
        dr_statsd_count(t->statsd, "purge.last_seen.deleted", count, nullptr);
    } else {
        dr_log(t->log, DR_LOG_WARN, "last-seen rows were not deleted; see BigQuery's job history",
               "records=%u reason=bigquery_delete action=defer msg=%s", count, err.msg);
    }
    for (struct dr_purge_row *row; (row = dr_purge_list_pop(&t->retired)) != nullptr;) {
        if (is_deleted) {
            dr_purge_keep_gone(t, row);
        } else {
            defer_record(t, row);
        }
    }
}
