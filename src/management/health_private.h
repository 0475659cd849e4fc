/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of health and clean-up share. */
#pragma once

#include "management/health.h"

/* The time of the last action on the operation, so that one that was just resumed is not reported
 * as stuck. */
DR_MUST enum dr_code dr_last_touched(struct dr_queue *q, const struct dr_op *op, dr_wall_ms *out,
                                     struct dr_err *err);

/* alerts.c: the types of findings; NULL after the last. */
const char *dr_finding_type_at(size_t n);
/* Whether the table has this type, and for an issue also an alert that it fires. */
bool dr_finding_is_listed(const char *type, bool is_issue);
/* The alert's Prometheus rule. A name that the table lacks, such as a test's, has the severity
 * "info". */
struct dr_alert_labels {
    const char *name, *severity;
};
struct dr_alert_labels dr_alert_labels_of(const char *alert);

/* alerts_send.c: who sends an alert. */
struct dr_alert_sender {
    char host[128];
    const char *data_dir; /* borrowed */
    char id[24];          /* a hash of both */
};
struct dr_alert_sender dr_alert_sender_of(const char *data_dir);
/* The message in drover's own format. NULL if a text is not UTF-8. */
json_t *dr_alert_json(const struct dr_alert_sender *sender, const struct dr_alert *alert,
                      dr_wall_ms now);

/* health_findings.c: append a finding; takes the reference to `details` in any case. */
DR_MUST enum dr_code dr_finding_add(struct dr_health_report *r, const char *type, bool is_issue,
                                    uint64_t count, json_t *details, const char *advice,
                                    struct dr_err *err);
/* Appends the findings about sharded tables; `context` may be NULL. */
DR_MUST enum dr_code dr_findings_of_tables(struct dr_queue *q, const struct dr_context *context,
                                           uint32_t wait_ms, struct dr_health_report *r,
                                           struct dr_err *err);

/* health_archives.c: appends the findings about archives. */
DR_MUST enum dr_code dr_findings_of_archives(struct dr_queue *q,
                                             const struct dr_health_rules *rules,
                                             struct dr_health_report *r, struct dr_err *err);

/* health_tiers.c */
DR_MUST enum dr_code dr_findings_of_tiers(struct dr_queue *q, struct dr_health_report *r,
                                          struct dr_err *err);

/* health_access.c */
DR_MUST enum dr_code dr_findings_of_access(struct dr_queue *q, struct dr_health_report *r,
                                           struct dr_err *err);
/* The same file; connects to stores. */
DR_MUST enum dr_code dr_findings_of_protect(const struct dr_job_rules *rules,
                                            struct dr_health_report *r, struct dr_err *err);
/* reloads.c */
DR_MUST enum dr_code dr_findings_of_reloads(struct dr_queue *q, struct dr_health_report *r,
                                            struct dr_err *err);
/* health_erasures.c */
DR_MUST enum dr_code dr_findings_of_erasures(struct dr_queue *q, struct dr_health_report *r,
                                             struct dr_err *err);
/* Starts the rest of each held erasure if a hold was released after *tried_at, and advances that.
 */
void dr_finish_erasures(const struct dr_scheduler_config *c, dr_wall_ms *tried_at);
/* health_holds.c */
DR_MUST enum dr_code dr_findings_of_holds(struct dr_queue *q, bool asks_stores,
                                          struct dr_health_report *r, struct dr_err *err);
/* health_keys.c */
DR_MUST enum dr_code dr_findings_of_keys(struct dr_queue *q, struct dr_health_report *r,
                                         struct dr_err *err);
/* health_partitions.c: connects to stores. */
DR_MUST enum dr_code dr_findings_of_partitions(struct dr_queue *q, struct dr_health_report *r,
                                               struct dr_err *err);
/* health_policies.c */
DR_MUST enum dr_code dr_findings_of_policies(struct dr_queue *q, struct dr_health_report *r,
                                             struct dr_err *err);

DR_MUST enum dr_code dr_findings_of_state(struct dr_queue *q, struct dr_health_report *r,
                                          struct dr_err *err);
