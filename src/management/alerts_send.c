/* SPDX-License-Identifier: Apache-2.0 */
/* Puts an alert into the outbox when it begins, lasts or ends, and remembers that. One thread per
 * alerter. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/words.h"
#include "engine/queue/documents.h"
#include "management/health_private.h"
#include "management/outbox.h"

constexpr int HOST_RECORD_BYTES = 4096;

static const char host_record[] = "host-alerts.json";

static const struct dr_metric_family alert_firing = {
    .name = "drover_alert_firing",
    .help = "1 while a threshold is crossed.",
    .type = DR_METRIC_GAUGE,
    .label_count = 1,
    .label = {"alert"},
};

struct memory {
    const char *name;    /* NULL: the other alerter sends it */
    dr_wall_ms since;    /* firing since; 0: not firing */
    dr_wall_ms reported; /* when it was last put into the outbox as firing; 0: it is not */
};

struct dr_alerter {
    struct dr_alert_rules rules;
    struct dr_queue *queue; /* NULL for the alerts of the host */
    struct dr_alert_sender sender;
    struct dr_log *log;
    struct memory memory[DR_ALERT_COUNT];
    struct dr_outbox outbox;
    bool is_unsaved, has_save_failed;
};

static bool has_hook(const struct dr_alerter *a)
{
    return a->rules.hooks.webhook != nullptr || a->rules.hooks.command != nullptr;
}

/* --- what was sent --- */

static void name_memory(struct dr_alerter *a)
{
    struct dr_alert alert[DR_ALERT_COUNT];
    const struct dr_health_report nothing = {.is_healthy = true};
    dr_alerts_judge(&a->rules, &nothing, alert);
    for (int i = 0; i < DR_ALERT_COUNT; i++) {
        a->memory[i].name = alert[i].is_of_host == (a->queue == nullptr) ? alert[i].name : nullptr;
    }
}

/* Version 1 kept for each hook what it was told last. */
static dr_wall_ms reported_in_version_1(const json_t *j)
{
    static const char *const hooks[] = {"webhook", "command"};
    for (size_t i = 0; i < sizeof hooks / sizeof hooks[0]; i++) {
        const json_t *told = json_object_get(j, hooks[i]);
        if (dr_json_get_flag(told, "firing")) {
            return dr_json_get_integer(told, "at");
        }
    }
    return 0;
}

/* If the record is unreadable, the only effect is that an alert may be sent twice. */
static void load_memory(struct dr_alerter *a)
{
    struct dr_err err = {};
    DR_AUTO(json) json_t *j = nullptr;
    const enum dr_code rc = a->queue != nullptr
                                ? dr_queue_load_document(a->queue, DR_DOCUMENT_ALERTS, &j, &err)
                                : dr_document_load(a->sender.data_dir, host_record, &j, &err);
    a->is_unsaved =
        a->queue == nullptr && j == nullptr; /* reserves its space while there is some */
    if (rc != DR_OK) {
        dr_log_err(a->log, DR_LOG_WARN, "cannot read the record of sent alerts", &err);
    }
    for (struct memory *m = a->memory; j != nullptr && m < a->memory + DR_ALERT_COUNT; m++) {
        const json_t *one = json_object_get(json_object_get(j, "alerts"), dr_or_empty(m->name));
        const json_t *reported = json_object_get(one, "reported");
        m->since = dr_json_get_integer(one, "since");
        m->reported =
            reported != nullptr ? json_integer_value(reported) : reported_in_version_1(one);
    }
    if (j != nullptr) {
        dr_outbox_load(&a->outbox, j);
    }
    if (dr_json_get_text(j, "source") != nullptr) { /* outlasts a new host name, and a migration */
        dr_copy_text(a->outbox.source, sizeof a->outbox.source, dr_json_get_text(j, "source"));
    }
}

/* The text is padded and overwritten in place, which needs no free space. */
static enum dr_code save_host_record(const struct dr_alerter *a, const char *text,
                                     struct dr_err *err)
{
    int fd = -1;
    DR_AUTO(free) char *path = dr_asprintf("%s/%s", a->sender.data_dir, host_record);
    DR_AUTO(free) char *padded = dr_asprintf("%-*s", HOST_RECORD_BYTES, text);
    DR_TRY(dr_dir_make(a->sender.data_dir, err));
    DR_TRY(dr_file_open(path, O_WRONLY | O_CREAT, &fd, err));
    enum dr_code rc = dr_file_write_all(fd, path, padded, strlen(padded), err);
    if (rc == DR_OK && ftruncate(fd, (off_t)strlen(padded)) != 0) {
        rc = dr_fail_errno(err, errno, "truncate", path);
    }
    (void)close(fd);
    return rc;
}

static void save_memory(struct dr_alerter *a)
{
    struct dr_err err = {};
    DR_AUTO(json)
    json_t *j = json_pack("{s:i, s:s, s:{}}", "v", 2, "source", a->outbox.source, "alerts");
    int bad = dr_outbox_store(&a->outbox, j);
    for (const struct memory *m = a->memory; m < a->memory + DR_ALERT_COUNT; m++) {
        if (m->name == nullptr) {
            continue;
        }
        bad |= json_object_set_new(json_object_get(j, "alerts"), m->name,
                                   json_pack("{s:I, s:I}", "since", (json_int_t)m->since,
                                             "reported", (json_int_t)m->reported));
    }
    DR_AUTO(free) char *text = bad != 0 ? nullptr : dr_json_text(j);
    enum dr_code rc = DR_OK;
    if (text == nullptr) {
        rc = dr_fail_text(&err);
    } else if (a->queue != nullptr) {
        rc = dr_queue_save_document(a->queue, DR_DOCUMENT_ALERTS, text, &err);
    } else if (has_hook(a)) {
        rc = save_host_record(a, text, &err);
    }
    if (rc != DR_OK && !a->has_save_failed) {
        dr_log_err(a->log, DR_LOG_WARN, "cannot save the record of sent alerts", &err);
    }
    a->is_unsaved = a->has_save_failed = rc != DR_OK;
}

/* --- sending --- */

struct dr_alert_sender dr_alert_sender_of(const char *data_dir)
{
    struct dr_alert_sender sender = {.data_dir = data_dir};
    if (gethostname(sender.host, sizeof sender.host - 1) != 0) {
        dr_copy_text(sender.host, sizeof sender.host, "?");
    }
    const uint64_t hash = dr_fnv1a_text(dr_fnv1a_text(DR_FNV_START, sender.host), data_dir);
    (void)snprintf(sender.id, sizeof sender.id, "%016" PRIx64, hash);
    return sender;
}

json_t *dr_alert_json(const struct dr_alert_sender *sender, const struct dr_alert *alert,
                      dr_wall_ms now)
{
    char at[32];
    return json_pack("{s:s, s:s, s:f, s:f, s:s, s:s, s:s, s:s}", "alert", alert->name, "state",
                     alert->is_firing ? "firing" : "resolved", "value", alert->value, "limit",
                     alert->limit, "text", alert->text, "at", dr_wall_text(now, at, sizeof at),
                     "host", sender->host, "data", sender->data_dir);
}

static bool must_report(const struct dr_alerter *a, const struct memory *m, bool is_firing,
                        dr_wall_ms now)
{
    if ((m->reported != 0) != is_firing) {
        return true;
    }
    return is_firing && a->rules.repeat_ms > 0 &&
           now - m->reported >= (dr_wall_ms)a->rules.repeat_ms;
}

static void note(struct dr_alerter *a, struct memory *m, const struct dr_alert *alert,
                 dr_wall_ms now)
{
    if ((m->since != 0) != alert->is_firing) {
        m->since = alert->is_firing ? now : 0;
        a->is_unsaved = true;
        dr_log(a->log, alert->is_firing ? DR_LOG_WARN : DR_LOG_INFO,
               alert->is_firing ? "alert" : "alert is over", "alert=%s value=%g limit=%g text=%s",
               alert->name, alert->value, alert->limit, alert->text);
    }
    if (has_hook(a) && must_report(a, m, alert->is_firing, now) &&
        dr_outbox_add(&a->outbox, dr_alert_json(&a->sender, alert, now), nullptr) == DR_OK) {
        m->reported = alert->is_firing ? now : 0;
        a->is_unsaved = true;
    }
}

static void note_change(void *arg)
{
    struct dr_alerter *a = arg;
    a->is_unsaved = true;
}

/* Alertmanager forgets an alert that is not sent again, and all of them when it restarts. So each
 * check repeats those that fire, whatever "repeat" says, and also those that it cannot judge. */
static void refresh_alertmanager(struct dr_alerter *a, const struct dr_alert *alert, dr_wall_ms now)
{
    for (int i = 0; i < DR_ALERT_COUNT; i++) {
        const dr_wall_ms reported = a->memory[i].reported;
        if (reported == 0 || reported == now) {
            continue;
        }
        struct dr_alert firing = alert[i];
        firing.is_firing = true;
        DR_AUTO(json) json_t *message = dr_alert_json(&a->sender, &firing, now);
        if (!dr_outbox_send_once(&a->outbox, message)) {
            return;
        }
    }
}

void dr_alerter_look(struct dr_alerter *a, const struct dr_health_report *r)
{
    struct dr_alert alert[DR_ALERT_COUNT];
    const dr_wall_ms now = dr_wall_now();
    if (a->queue != nullptr ? dr_queue_is_shared(a->queue) : has_hook(a) && !a->is_unsaved) {
        load_memory(a); /* another process may have sent some since */
    }
    dr_alerts_judge(&a->rules, r, alert);
    for (int i = 0; i < DR_ALERT_COUNT; i++) {
        if (a->memory[i].name != nullptr && !alert[i].is_unknown) {
            note(a, &a->memory[i], &alert[i], now);
        }
    }
    dr_outbox_deliver(
        &a->outbox,
        &(struct dr_delivery){.is_urgent = a->queue != nullptr, .changed = note_change, .arg = a});
    if (a->is_unsaved) {
        save_memory(a);
    }
    if (a->rules.hooks.format == DR_WEBHOOK_ALERTMANAGER) {
        refresh_alertmanager(a, alert, now);
    }
}

/* --- the alerter --- */

void dr_alerter_set_gauges(const struct dr_alerter *a, struct dr_metrics *m, bool is_in_charge)
{
    for (const struct memory *one = a->memory; one < a->memory + DR_ALERT_COUNT; one++) {
        if (one->name != nullptr) {
            dr_metric_set(dr_metrics_get(m, &alert_firing, &one->name),
                          is_in_charge && one->since != 0);
        }
    }
}

bool dr_alerter_is_state_lost(struct dr_metrics *m)
{
    static const char *const name = "unreachable_state";
    return dr_metric_value(dr_metrics_get(m, &alert_firing, &name)) > 0;
}

static struct dr_alerter *create(struct dr_queue *q, const char *data_dir,
                                 const struct dr_alert_rules *rules, struct dr_log *log)
{
    struct dr_alerter *a = dr_calloc(1, sizeof *a);
    a->log = log;
    a->queue = q;
    a->sender = dr_alert_sender_of(data_dir);
    a->rules = *rules;
    dr_outbox_init(&a->outbox, &rules->hooks, "alert", log);
    const char *source = q != nullptr ? dr_queue_installation(q) : a->sender.id;
    dr_copy_text(a->outbox.source, sizeof a->outbox.source, source);
    name_memory(a);
    load_memory(a);
    return a;
}

void dr_alerter_create(struct dr_queue *q, const struct dr_alert_rules *rules, struct dr_log *log,
                       struct dr_alerter **out)
{
    *out = create(q, dr_queue_data_dir(q), rules, log);
}

struct dr_alerter *dr_alerter_create_for_host(const char *data_dir,
                                              const struct dr_alert_rules *rules,
                                              struct dr_log *log)
{
    return create(nullptr, data_dir, rules, log);
}

void dr_alerter_destroy(struct dr_alerter *a)
{
    if (a != nullptr) {
        dr_outbox_fini(&a->outbox);
        dr_free(a);
    }
}
