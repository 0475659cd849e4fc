/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the files of cold tiers equal to what their operations have deleted (README.md). Calls
 * block; any process, any thread. */
#pragma once

#include "engine/plan/plan.h"
#include "engine/queue/erasures.h"
#include "engine/queue/tier.h"
#include "engine/runner.h"

/* Who has asked for the work. Zeroed: a person, who waits. */
struct dr_tier_caller {
    /* Asked often. A failure ends the work, and the next call goes on from there. May be NULL. */
    enum dr_code (*go_on)(void *arg, struct dr_err *err);
    void *arg;
    bool is_impatient; /* DR_BUSY at once if another works in the place */
};

/* ---- work.c ---- */

/* dr_queue_tier_lock, which waits for another holder unless the caller is impatient. */
DR_MUST enum dr_code dr_tier_take_lock(struct dr_queue *q, struct dr_tier_lock *lock,
                                       const struct dr_tier_caller *caller, struct dr_err *err);

/* ---- plan.c ---- */

/* For a plan with a tier: refuses what would fail later, and describes the rest. */
DR_MUST enum dr_code dr_tier_plan(const struct dr_context *context,
                                  const struct dr_job_rules *rules, struct dr_plan *plan,
                                  const struct dr_store_identity *store, struct dr_err *err);

/* The same check of the place, for a purge that somebody else has planned, and a daemon is to run.
 */
DR_MUST enum dr_code dr_tier_guard_daemon(const struct dr_context *context, int64_t op_id,
                                          struct dr_err *err);

/* ---- sync.c ---- */

/* Makes the files match the archive of this purge, or of this restore's source. Does nothing for an
 * operation without a tier, or whose files are up to date. DR_CORRUPT means a damaged archive. */
DR_MUST enum dr_code dr_tier_sync(struct dr_queue *q, int64_t op_id,
                                  const struct dr_tier_caller *caller, struct dr_err *err);

/* ---- returns.c ---- */

/* An empty list for a frame of the lease's step. Release it with dr_tier_returns_fini. */
struct dr_tier_returns dr_tier_returns_of(const struct dr_lease *l, uint64_t frame);
void dr_tier_returns_add(struct dr_tier_returns *r, uint64_t item);
bool dr_tier_returns_have(const struct dr_tier_returns *r, uint64_t item);
void dr_tier_returns_fini(struct dr_tier_returns *r);
#define dr_auto_tier_returns dr_tier_returns_fini
/* Whether an item is in its table after a restore has given it this reject, which may be NULL. */
bool dr_tier_is_back(const struct dr_reject *reject);

/* ---- upkeep.c ---- */

struct dr_tier_sweep {
    dr_wall_ms now;
    bool is_automatic; /* files that are overdue by more than a year stay: the clock may be wrong */
    /* Called for each place where something has failed. May be NULL. */
    void (*tell_failure)(void *arg, const struct dr_err *failure);
    void *arg;
};
/* Finishes interrupted work, and removes the files that have reached their age. */
DR_MUST enum dr_code dr_tier_sweep(struct dr_queue *q, const struct dr_tier_sweep *sweep,
                                   struct dr_err *err);

/* ---- owner.c ---- */

/* Call after an import. Takes over the places that the imported purges have written to, with the
 * files whose archives are all here. Adds a sentence about each place to the import's
 * answer, in its list "tiers". */
DR_MUST enum dr_code dr_tier_adopt(struct dr_queue *q, const char *by, json_t *answer,
                                   struct dr_err *err);

/* ---- edit.c ---- */

/* What somebody says about one table of a tier. One member is set. */
struct dr_tier_edit {
    const char *keep;
    const char *table;     /* its new name, with or without its schema */
    const char *from, *to; /* a column's old name, and its new one or NULL if it was dropped */
    const char *personal, *not_personal; /* a column that the table has lost */
    bool is_dropped;
};
/* The rows that would go at once under that age, unless they are held. */
DR_MUST enum dr_code dr_tier_count_aged(struct dr_queue *q, const char *place, const char *folder,
                                        const char *keep, uint64_t *rows_out, struct dr_err *err);
/* Durable and audited. DR_NOT_FOUND for an unknown column. */
DR_MUST enum dr_code dr_tier_edit(struct dr_queue *q, const char *place, const char *folder,
                                  const struct dr_tier_edit *edit, const char *by,
                                  struct dr_err *err);

/* ---- count.c ---- */

struct tombstones;
/* What an erasure with these marks will do in the cold tiers: [{"table", "delete", "mask",
 * "keep"}]. Reads their archives, and traces the marks first. Release *out also after a failure. */
DR_MUST enum dr_code dr_tier_count_rows(struct dr_queue *q, struct tombstones *m, json_t **out,
                                        struct dr_err *err);

/* ---- erasure.c ---- */

/* The result of a certificate that lists such files. */
#define DR_TIER_DOUBT                                                                              \
    "NOT VERIFIED. Files of a cold tier may have the person, and drover cannot write them again. " \
    "Rewrite or delete them, and settle the erasure."

/* Before an erasure becomes final: DR_REFUSED if rows of its people in a tier are held. */
DR_MUST enum dr_code dr_tier_guard_erasure(struct dr_queue *q, const struct dr_erasure *e,
                                           struct dr_err *err);
/* Takes the people of an erasure that is becoming final out of all files that have an archive. If
 * that is damaged, it adds the files to the certificate instead. */
DR_MUST enum dr_code dr_tier_erase(struct dr_queue *q, const struct dr_erasure *e,
                                   struct dr_err *err);
/* The files that may have its people, and that nothing could be written again from:
 * [{"file", "reason"}]. Release *out also after a failure. *has_files_out: any file may have them.
 */
DR_MUST enum dr_code dr_tier_find_unerasable(struct dr_queue *q, const struct dr_erasure *e,
                                             json_t **out, bool *has_files_out, struct dr_err *err);
/* DR_REFUSED while an erasure that is not final will need the operation's archive. */
DR_MUST enum dr_code dr_tier_guard_archive(struct dr_queue *q, const struct dr_op *op,
                                           struct dr_err *err);
