/* SPDX-License-Identifier: Apache-2.0 */
/* Records failed reloads, and reports them. A data folder has one document, which stays until a
 * daemon has loaded good files. On shared state each daemon has its own, which counts only while
 * that daemon is alive, because its successor has another name. */
#include "management/reloads.h"

#include <unistd.h>

#include "engine/operation/show.h"
#include "engine/queue/daemons.h"
#include "engine/queue/documents.h"
#include "management/health_private.h"

constexpr int64_t RETRY_MS = 5000;

static const struct dr_metric_family failed_files = {
    .name = "drover_reload_failed_files",
    .help = "Files that this daemon's last reload has rejected.",
    .type = DR_METRIC_GAUGE,
};

/* `daemon` is as in dr_queue_daemons, or NULL for a data folder. Release the name with dr_free. */
static char *document_of(const json_t *daemon)
{
    if (daemon == nullptr) {
        return dr_strdup("failed-reload.json");
    }
    return dr_asprintf("failed-reload/%s-%lld.json", dr_json_get_string(daemon, "host"),
                       (long long)dr_json_get_integer(daemon, "pid"));
}

/* --- the daemon's side --- */

static json_t *this_daemon(void)
{
    char host[DR_NAME_BYTES / 2]; /* as in the list of daemons */
    if (gethostname(host, sizeof host) != 0) {
        dr_copy_text(host, sizeof host, "?");
    }
    return json_pack("{s:o, s:I}", "host", dr_show_text_json(host), "pid", (json_int_t)getpid());
}

static enum dr_code write_document(const struct dr_reload_record *record, struct dr_err *err)
{
    DR_AUTO(json) json_t *daemon = dr_queue_is_shared(record->queue) ? this_daemon() : nullptr;
    DR_AUTO(free) char *name = document_of(daemon);
    if (json_array_size(record->failures) == 0) {
        return dr_queue_remove_document(record->queue, name, err);
    }
    DR_AUTO(free) char *text = dr_json_text(record->failures);
    return dr_queue_save_document(record->queue, name, text, err);
}

static void save(struct dr_reload_record *record)
{
    struct dr_err err = {};
    if (write_document(record, &err) == DR_OK) {
        record->retry_at = 0;
        return;
    }
    if (record->retry_at == 0) {
        dr_log_err(record->log, DR_LOG_WARN, "health does not show the last reload yet", &err);
    }
    record->retry_at = dr_mono_now() + RETRY_MS;
}

void dr_reload_add_failure(json_t *failures, const char *file, const char *error)
{
    json_t *one = this_daemon();
    (void)json_object_set_new(one, "file", dr_show_text_json(file));
    (void)json_object_set_new(one, "error", dr_show_text_json(error));
    (void)json_object_set_new(one, "at", dr_json_time(dr_wall_now()));
    (void)json_array_append_new(failures, one);
}

void dr_reload_record_set(struct dr_reload_record *record, json_t *failures)
{
    json_decref(record->failures);
    record->failures = json_incref(failures);
    save(record);
    dr_metric_set(dr_metrics_get(record->metrics, &failed_files, nullptr),
                  (double)json_array_size(failures));
}

void dr_reload_record_retry(struct dr_reload_record *record)
{
    if (record->retry_at != 0 && dr_mono_now() >= record->retry_at) {
        save(record);
    }
}

void dr_reload_record_init(struct dr_reload_record *record, struct dr_queue *q,
                           struct dr_metrics *metrics, struct dr_log *log)
{
    *record = (struct dr_reload_record){.queue = q, .metrics = metrics, .log = log};
    dr_reload_record_set(record, nullptr);
}

void dr_reload_record_fini(struct dr_reload_record *record)
{
    if (dr_queue_is_shared(record->queue) && json_array_size(record->failures) > 0) {
        dr_reload_record_set(record, nullptr); /* nobody would read it again */
    }
    json_decref(record->failures);
}

/* --- health --- */

static enum dr_code add_failures(struct dr_queue *q, const json_t *daemon, json_t *all,
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *failures = nullptr;
    DR_AUTO(free) char *name = document_of(daemon);
    DR_TRY(dr_queue_load_document(q, name, &failures, err));
    (void)json_array_extend(all, failures);
    return DR_OK;
}

enum dr_code dr_findings_of_reloads(struct dr_queue *q, struct dr_health_report *r,
                                    struct dr_err *err)
{
    DR_AUTO(json) json_t *all = json_array();
    DR_AUTO(json) json_t *daemons = nullptr;
    if (!dr_queue_is_shared(q)) {
        DR_TRY(add_failures(q, nullptr, all, err));
    }
    DR_TRY(dr_queue_daemons(q, &daemons, err));
    DR_JSON_EACH (daemon, daemons) {
        if (dr_json_get_flag(daemon, "alive")) {
            DR_TRY(add_failures(q, daemon, all, err));
        }
    }
    return dr_finding_add(r, "failed_reload", true, json_array_size(all), json_incref(all),
                          "nothing of this file is in force, and a restart would fail; correct it, "
                          "then send SIGHUP to drover serve or start it again",
                          err);
}
