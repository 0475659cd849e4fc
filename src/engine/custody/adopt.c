/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the operations that a bucket has and the queue lacks, and imports them. Any thread. */
#include "engine/custody/import.h"

#include <stdio.h>
#include <string.h>

#include "archive/remote.h"
#include "engine/custody/past_private.h"

struct adoption {
    struct dr_queue *queue;
    struct dr_log *log;
    uint64_t count;
};

static enum dr_code adopt_folder(struct adoption *a, const char *path, struct dr_err *err)
{
    json_t *answer = NULL;
    const struct dr_import request = {.path = path, .by = DR_BY_GUARD};
    enum dr_code rc = dr_custody_import(a->queue, &request, &answer, err);
    const json_t *result = json_array_get(json_object_get(answer, "archives"), 0);
    const json_t *error = json_object_get(result, "error");
    if (custody_count(answer, "imported") > 0) {
        a->count++;
        dr_log(a->log, DR_LOG_WARN, "a lost operation was found in the bucket",
               "op=%" PRIu64 " was=%" PRIu64 " path=%s", custody_count(result, "operation"),
               custody_count(result, "was_operation"), path);
    } else if (strcmp(custody_text(error, "code"), dr_code_name(DR_UNREACHABLE)) == 0) {
        rc = dr_fail(err, DR_UNREACHABLE, "%s", custody_text(error, "message"));
    } else if (json_is_object(error)) {
        dr_log(a->log, DR_LOG_WARN, "an archive in the bucket could not be imported", "why=%s",
               custody_text(error, "message"));
    }
    json_decref(answer);
    return rc;
}

/* An operation is stored before its manifest is written, and an import asks the queue again after
 * it has read that. */
static enum dr_code visit_folder(void *arg, const struct dr_archive_place *place,
                                 struct dr_err *err)
{
    struct adoption *a = arg;
    char path[DR_REPOSITORY_PATH_BYTES];
    const struct dr_past_op past = {.uid = place->op_uid, .put = {.kind = "", .target = ""}};
    int64_t op_id = 0;
    enum dr_code rc = dr_queue_find_past(a->queue, &past, &op_id, err);
    if (rc == DR_OK && op_id == 0) {
        rc = adopt_folder(a, dr_archive_folder_path(place, path, sizeof path), err);
    }
    if (rc == DR_NOT_FOUND) { /* it has archived nothing yet */
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

enum dr_code dr_custody_adopt(struct dr_queue *q, const char *archive_url, struct dr_log *log,
                              uint64_t *count_out, struct dr_err *err)
{
    char url[DR_ARCHIVE_URL_BYTES + DR_UID_BYTES];
    struct adoption a = {.queue = q, .log = log};
    (void)snprintf(url, sizeof url, "%s/%s", archive_url, dr_queue_installation(q));
    enum dr_code rc = dr_remote_each_folder(url, visit_folder, &a, err);
    *count_out = a.count;
    return rc;
}
