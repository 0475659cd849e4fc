/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the operations that a bucket has and the queue lacks, and imports them. Any thread. */
#include "engine/import/import.h"

#include <stdio.h>
#include <string.h>

#include "archive/transfer/bare.h"
#include "engine/archive_registry/generation.h"
#include "engine/import/past_private.h"
#include "engine/queue/generation.h"
#include "engine/queue/policies.h"

constexpr int OPENED_MAX = 8; /* each costs a few requests */

struct adoption {
    struct dr_queue *queue;
    struct dr_log *log;
    uint64_t count;
};

static enum dr_code adopt_folder(struct adoption *a, const char *path, struct dr_err *err)
{
    DR_AUTO(json) json_t *answer = nullptr;
    const struct dr_import request = {.path = path, .by = DR_BY_GUARD};
    enum dr_code rc = dr_registry_import(a->queue, &request, &answer, err);
    const json_t *result = json_array_get(json_object_get(answer, "archives"), 0);
    const json_t *error = json_object_get(result, "error");
    if (registry_count(answer, "imported") > 0) {
        a->count++;
        dr_log(a->log, DR_LOG_WARN, "a lost operation was found in the bucket",
               "op=%" PRIu64 " was=%" PRIu64 " path=%s", registry_count(result, "operation"),
               registry_count(result, "was_operation"), path);
    } else {
        if (strcmp(dr_json_get_string(error, "code"), dr_code_name(DR_UNREACHABLE)) == 0) {
            return dr_fail(err, DR_UNREACHABLE, "%s", dr_json_get_string(error, "message"));
        }
        if (json_is_object(error)) {
            dr_log(a->log, DR_LOG_WARN, "an archive in the bucket could not be imported", "why=%s",
                   dr_json_get_string(error, "message"));
        }
    }
    return rc;
}

static enum dr_code adopt_location(void *arg, const struct dr_archive_location *location,
                                   struct dr_err *err)
{
    char path[DR_REPOSITORY_PATH_BYTES];
    const enum dr_code rc =
        adopt_folder(arg, dr_archive_folder_path(location, path, sizeof path), err);
    if (rc == DR_NOT_FOUND) { /* it has archived nothing yet */
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

struct search {
    struct dr_queue *queue;
    dr_remote_visit visit;
    void *arg;
};

/* An operation is stored before its manifest is written, and an import asks the queue again after
 * it has read that. */
static enum dr_code visit_folder(void *arg, const struct dr_archive_location *location,
                                 struct dr_err *err)
{
    const struct search *s = arg;
    const struct dr_past_op past = {.uid = location->op_uid, .put = {.kind = "", .target = ""}};
    int64_t op_id = 0;
    DR_TRY(dr_queue_find_past(s->queue, &past, &op_id, err));
    return op_id == 0 ? s->visit(s->arg, location, err) : DR_OK;
}

static enum dr_code each_unknown_folder(struct search *s, const char *archive_url,
                                        struct dr_err *err)
{
    char url[DR_ARCHIVE_URL_BYTES + DR_UID_BYTES];
    (void)snprintf(url, sizeof url, "%s/%s", archive_url, dr_queue_installation(s->queue));
    return dr_remote_each_folder(url, visit_folder, s, err);
}

enum dr_code dr_registry_adopt(struct dr_queue *q, const char *archive_url, struct dr_log *log,
                               uint64_t *count_out, struct dr_err *err)
{
    struct adoption a = {.queue = q, .log = log};
    enum dr_code rc =
        each_unknown_folder(&(struct search){q, adopt_location, &a}, archive_url, err);
    *count_out = a.count;
    return rc;
}

struct losses {
    dr_remote_visit visit;
    void *arg;
    uint64_t count;
};

static enum dr_code tell_loss(void *arg, const struct dr_archive_location *found,
                              struct dr_err *err)
{
    struct losses *l = arg;
    struct dr_archive_location location = *found;
    bool is_archive = true;
    DR_TRY(l->count < OPENED_MAX ? dr_bare_identify_remote(&location, &is_archive, err) : DR_OK);
    if (!is_archive) {
        return DR_OK;
    }
    l->count++;
    return l->visit(l->arg, &location, err);
}

enum dr_code dr_registry_each_lost(struct dr_queue *q, const json_t *unreachable,
                                   dr_remote_visit visit, void *arg, struct dr_err *err)
{
    static const char fact[] = "complete_after_restore_at";
    char restored_at[DR_ERR_BYTES];
    char complete_after[DR_ERR_BYTES];
    char is_copy[DR_ERR_BYTES];
    struct losses l = {.visit = visit, .arg = arg};
    DR_AUTO(json) json_t *urls = nullptr;
    bool has_failed = false;
    DR_TRY(dr_queue_policy_fact(q, DR_FACT_RESTORED_AT, restored_at, err));
    if (restored_at[0] == '\0') {
        return DR_OK;
    }
    DR_TRY(dr_queue_policy_fact(q, fact, complete_after, err));
    if (strcmp(restored_at, complete_after) == 0) {
        return DR_OK;
    }
    DR_TRY(dr_queue_policy_fact(q, DR_FACT_IS_COPY, is_copy, err));
    if (is_copy[0] == '1') { /* they may be the original's */
        return DR_OK;
    }
    DR_TRY(dr_queue_generation_buckets(q, &urls, err));
    for (size_t i = 0; i < json_array_size(urls); i++) {
        const char *url = json_string_value(json_array_get(urls, i));
        struct dr_err why = {};
        has_failed |= json_object_get(unreachable, url) != nullptr ||
                      dr_registry_check_bucket(q, url, &why) != DR_OK ||
                      each_unknown_folder(&(struct search){q, tell_loss, &l}, url, &why) != DR_OK;
    }
    if (!has_failed && l.count == 0) {
        const enum dr_code ignored = dr_queue_set_policy_fact(q, fact, restored_at, nullptr);
        (void)ignored; /* the next check searches again */
    }
    return DR_OK;
}
