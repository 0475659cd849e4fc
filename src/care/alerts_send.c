/* SPDX-License-Identifier: Apache-2.0 */
/* Sends alerts and remembers what was sent. One thread per alerter. Each hook has its own record,
 * so retrying one does not repeat alerts on the other. */
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "care/health.h"
#include "care/hook.h"
#include "engine/queue/documents.h"

enum { HOST_BYTES = 128 };

enum channel { BY_WEBHOOK, BY_COMMAND, CHANNELS };

static const char *const channel_name[CHANNELS] = {"webhook", "command"};

struct said {
    bool is_firing; /* the state that was sent last */
    dr_wall_ms at;  /* 0: nothing yet */
};

struct memory {
    const char *name;
    dr_wall_ms since; /* firing since; 0: not firing */
    struct said said[CHANNELS];
};

struct dr_alerter {
    struct dr_alert_rules rules; /* its texts point to the copies below */
    char *webhook, *command;
    struct dr_queue *queue;
    char host[HOST_BYTES];
    struct dr_log *log;
    struct memory memory[DR_ALERT_COUNT];
};

/* --- what was sent -----------------------------------------------------------------------------
 */

static struct memory *remember(struct dr_alerter *a, const char *name)
{
    for (int i = 0; i < DR_ALERT_COUNT; i++) {
        if (strcmp(a->memory[i].name, name) == 0) {
            return &a->memory[i];
        }
    }
    return NULL;
}

static void name_memory(struct dr_alerter *a)
{
    struct dr_alert alert[DR_ALERT_COUNT];
    const struct dr_health_report nothing = {.is_healthy = true};
    dr_alerts_judge(&a->rules, &nothing, alert);
    for (int i = 0; i < DR_ALERT_COUNT; i++) {
        a->memory[i].name = alert[i].name;
    }
}

static void load_one(struct dr_alerter *a, const char *name, const json_t *j)
{
    struct memory *m = remember(a, name);
    if (m == NULL) {
        return;
    }
    m->since = json_integer_value(json_object_get(j, "since"));
    for (int c = 0; c < CHANNELS; c++) {
        const json_t *said = json_object_get(j, channel_name[c]);
        m->said[c].is_firing = json_is_true(json_object_get(said, "firing"));
        m->said[c].at = json_integer_value(json_object_get(said, "at"));
    }
}

/* If the record is unreadable, the only effect is that an alert may be sent twice. */
static void load_memory(struct dr_alerter *a)
{
    struct dr_err err = {0};
    json_t *j = NULL;
    const char *name;
    json_t *one;
    if (dr_queue_load_document(a->queue, DR_DOCUMENT_ALERTS, &j, &err) != DR_OK) {
        dr_log_err(a->log, DR_LOG_WARN, "cannot read the record of sent alerts", &err);
    }
    json_object_foreach(json_object_get(j, "alerts"), name, one)
    {
        load_one(a, name, one);
    }
    json_decref(j);
}

static json_t *memory_json(const struct dr_alerter *a)
{
    json_t *alerts = json_object();
    for (int i = 0; i < DR_ALERT_COUNT && alerts != NULL; i++) {
        const struct memory *m = &a->memory[i];
        json_t *one = json_pack("{s:I}", "since", (json_int_t)m->since);
        int bad = 0;
        for (int c = 0; c < CHANNELS; c++) {
            bad |= json_object_set_new(one, channel_name[c],
                                       json_pack("{s:b, s:I}", "firing", (int)m->said[c].is_firing,
                                                 "at", (json_int_t)m->said[c].at));
        }
        if (bad == 0) {
            (void)json_object_set(alerts, m->name, one);
        }
        json_decref(one);
    }
    return json_pack("{s:i, s:o}", "v", 1, "alerts", alerts);
}

static void save_memory(struct dr_alerter *a)
{
    struct dr_err err = {0};
    json_t *j = memory_json(a);
    char *text = j == NULL ? NULL : dr_json_text(j);
    enum dr_code rc = text == NULL
                          ? dr_fail_nomem(&err)
                          : dr_queue_save_document(a->queue, DR_DOCUMENT_ALERTS, text, &err);
    if (rc != DR_OK) {
        dr_log_err(a->log, DR_LOG_WARN, "cannot save the record of sent alerts", &err);
    }
    dr_free(text);
    json_decref(j);
}

/* --- sending -----------------------------------------------------------------------------------
 */

static char *alert_text(const struct dr_alerter *a, const struct dr_alert *alert, dr_wall_ms now)
{
    char at[32];
    json_t *j = json_pack("{s:s, s:s, s:f, s:f, s:s, s:s, s:s, s:s}", "alert", alert->name, "state",
                          alert->is_firing ? "firing" : "resolved", "value", alert->value, "limit",
                          alert->limit, "text", alert->text, "at", dr_wall_text(now, at, sizeof at),
                          "host", a->host, "data", dr_queue_data_dir(a->queue));
    char *text = j == NULL ? NULL : dr_json_text(j);
    json_decref(j);
    return text;
}

static bool must_say(const struct dr_alerter *a, const struct said *s, bool is_firing,
                     dr_wall_ms now)
{
    if (s->is_firing != is_firing) {
        return true;
    }
    return is_firing && a->rules.repeat_ms > 0 && now - s->at >= (dr_wall_ms)a->rules.repeat_ms;
}

/* False if the hook failed. */
static bool say(struct dr_alerter *a, enum channel by, const struct dr_alert *alert, dr_wall_ms now)
{
    struct dr_err err = {0};
    enum dr_code rc = DR_OK;
    char *text = alert_text(a, alert, now);
    if (text == NULL) {
        return false;
    }
    switch (by) {
    case BY_WEBHOOK:
        rc = dr_hook_post(a->rules.webhook, text, &err);
        break;
    case BY_COMMAND:
        rc = dr_hook_run(a->rules.command, text, &err);
        break;
    case CHANNELS:
        break;
    }
    if (rc != DR_OK) {
        dr_log(a->log, DR_LOG_WARN, "an alert could not be sent, trying again at the next check",
               "alert=%s by=%s why=%s", alert->name, channel_name[by], err.msg);
    }
    dr_free(text);
    return rc == DR_OK;
}

static bool say_all(struct dr_alerter *a, enum channel by, const struct dr_alert *alert,
                    dr_wall_ms now)
{
    bool is_changed = false;
    for (int i = 0; i < DR_ALERT_COUNT; i++) {
        struct memory *m = remember(a, alert[i].name);
        if (m == NULL || alert[i].is_unknown ||
            !must_say(a, &m->said[by], alert[i].is_firing, now)) {
            continue;
        }
        if (!say(a, by, &alert[i], now)) {
            break; /* the others would wait as long for the same failure */
        }
        m->said[by] = (struct said){.is_firing = alert[i].is_firing, .at = now};
        is_changed = true;
    }
    return is_changed;
}

/* --- the alerter -------------------------------------------------------------------------------
 */

void dr_alerter_look(struct dr_alerter *a, const struct dr_health_report *r)
{
    struct dr_alert alert[DR_ALERT_COUNT];
    dr_wall_ms now = dr_wall_now();
    bool is_changed = false;
    if (dr_queue_is_shared(a->queue)) {
        load_memory(a); /* another daemon may have sent some since */
    }
    dr_alerts_judge(&a->rules, r, alert);
    for (int i = 0; i < DR_ALERT_COUNT; i++) {
        struct memory *m = remember(a, alert[i].name);
        if (m == NULL || alert[i].is_unknown || (m->since != 0) == alert[i].is_firing) {
            continue;
        }
        m->since = alert[i].is_firing ? now : 0;
        is_changed = true;
        dr_log(a->log, alert[i].is_firing ? DR_LOG_WARN : DR_LOG_INFO,
               alert[i].is_firing ? "alert" : "alert is over", "alert=%s value=%g limit=%g text=%s",
               alert[i].name, alert[i].value, alert[i].limit, alert[i].text);
    }
    if (a->rules.webhook != NULL) {
        is_changed |= say_all(a, BY_WEBHOOK, alert, now);
    }
    if (a->rules.command != NULL) {
        is_changed |= say_all(a, BY_COMMAND, alert, now);
    }
    if (is_changed) {
        save_memory(a);
    }
}

static enum dr_code copy_rules(struct dr_alerter *a, const struct dr_alert_rules *rules,
                               struct dr_err *err)
{
    a->rules = *rules;
    a->webhook = rules->webhook == NULL ? NULL : dr_strdup(rules->webhook);
    a->command = rules->command == NULL ? NULL : dr_strdup(rules->command);
    if ((rules->webhook != NULL && a->webhook == NULL) ||
        (rules->command != NULL && a->command == NULL)) {
        return dr_fail_nomem(err);
    }
    a->rules.webhook = a->webhook;
    a->rules.command = a->command;
    return DR_OK;
}

enum dr_code dr_alerter_create(struct dr_queue *q, const struct dr_alert_rules *rules,
                               struct dr_log *log, struct dr_alerter **out, struct dr_err *err)
{
    *out = NULL;
    struct dr_alerter *a = dr_calloc(1, sizeof *a);
    if (a == NULL) {
        return dr_fail_nomem(err);
    }
    a->log = log;
    a->queue = q;
    if (gethostname(a->host, sizeof a->host - 1) != 0) {
        dr_copy_text(a->host, sizeof a->host, "?");
    }
    enum dr_code rc = copy_rules(a, rules, err);
    if (rc != DR_OK) {
        dr_alerter_destroy(a);
        return rc;
    }
    name_memory(a);
    load_memory(a);
    *out = a;
    return DR_OK;
}

void dr_alerter_destroy(struct dr_alerter *a)
{
    if (a != NULL) {
        dr_free(a->webhook);
        dr_free(a->command);
        dr_free(a);
    }
}
