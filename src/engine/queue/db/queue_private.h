/* SPDX-License-Identifier: Apache-2.0 */
/* The internals of the queue: the committer's jobs, and the pieces they share.
 *
 * Two connections: `w` belongs to the committer thread alone, `r` is for reading, under r_mutex. */
#pragma once

#include <pthread.h>

#include "base/version.h"
#include "engine/queue/db/member_private.h"
#include "engine/queue/db/statement_private.h"
#include "engine/queue/legal_holds.h"
#include "engine/queue/moves.h"
#include "engine/queue/queue.h"
#include "engine/queue/summaries.h"

constexpr int QUEUE_APPLICATION_ID = 0x44525651; /* "DRVQ" */
constexpr int QUEUE_BUSY_MS = 60000; /* a million steps put by another process take seconds */
/* added to the version of a file that has moved to shared state */
constexpr int QUEUE_CLOSED = 1000000;
constexpr int QUEUE_POSTED_MAX = 8192;
constexpr int QUEUE_LOST_MAX = 256;
constexpr int QUEUE_WAITS_MAX = 64;
constexpr int64_t QUEUE_WAITS_AGAIN_MS = 500; /* a request from any process may have cleared it */

/* What began a rollback. */
enum queue_trigger { QUEUE_BY_PERSON, QUEUE_BY_FAILURE, QUEUE_BY_CLEANUP };

/* One write. The committer calls run() inside a transaction, and rolls it back on failure. After a
 * lost connection run() is called again, so it must set its results each time. Posted jobs are on
 * the heap, and the committer frees them. */
struct queue_job {
    struct queue_job *next;
    enum dr_code (*run)(struct dr_queue *q, struct queue_job *job, struct dr_err *err);
    void *arg;
    enum dr_code rc;
    bool is_done;
    bool is_posted;
    bool is_quiet;   /* set by run() for a heartbeat, which need not change dr_queue_version */
    int64_t step_id; /* posted: the step that is told of a failure */
    uint64_t token;
    struct dr_err err;
};

struct queue_lost { /* a posted write that failed, told at the lease's next call */
    int64_t step_id;
    uint64_t token;
    struct dr_err err;
};

struct dr_queue {
    char installation[DR_UID_BYTES];
    char *dir;
    char *state_url;               /* NULL: not shared. May hold a password */
    char *schema;                  /* shared: quoted */
    _Atomic int64_t clock_skew_ms; /* shared: the database's clock less this machine's */
    /* Shared: set when a transaction begins. It rises above every earlier token and fencing number
     * when the database may have lost commits; 0 until then. */
    int64_t token_floor;
    char *db_path; /* shared: host and database, for messages */
    char *lock_path;
    /* It works on the operations of this owner: 0 unless it shares its data folder; shared state:
     * -1 until it has joined.
     */
    _Atomic int64_t owner;
    struct queue_member member;
    struct dr_legal_watch legal;
    int owner_fd;                  /* -1: not the owner */
    int share_fd, commands_fd;     /* -1: it does not share the folder */
    bool may_be_closed, is_closed; /* by a migration */
    bool has_committer;
    _Atomic uint64_t reserve_taken_bytes;
    struct queue_conn w;
    struct queue_conn r;
    pthread_mutex_t r_mutex; /* recursive */
    pthread_t committer;
    pthread_mutex_t mutex; /* all below */
    pthread_cond_t has_work, has_result;
    struct queue_job *first, *last;
    unsigned posted;
    bool is_closing;
    struct dr_err posted_err; /* the first posted failure since the last flush */
    unsigned lost_count;
    struct queue_lost lost[QUEUE_LOST_MAX];
    struct {
        int64_t op_id;
        dr_mono_ms at;
        struct dr_waiting waiting;
    } waits[QUEUE_WAITS_MAX];
    unsigned waits_next;
};

/* --- the committer ------------------------------------------------------------------------------
 */
DR_MUST enum dr_code dr_q_start(struct dr_queue *q, struct dr_err *err);
void dr_q_stop(struct dr_queue *q);
/* Submits a job, and waits for its commit. */
DR_MUST enum dr_code dr_q_commit(struct dr_queue *q,
                                 enum dr_code (*run)(struct dr_queue *, struct queue_job *,
                                                     struct dr_err *),
                                 void *arg, struct dr_err *err);
/* Submits a job from the heap. Blocks only while too many are outstanding. */
void dr_q_post(struct dr_queue *q, struct queue_job *job);

/* --- pieces used by several files (all inside a job) ---------------------------------------------
 */
/* Updates the counts by status and the stages after one step has changed. */
DR_MUST enum dr_code dr_q_count_move(struct dr_queue *q, int64_t op_id, uint32_t stage,
                                     enum dr_step_status from, bool from_undo,
                                     enum dr_step_status to, bool to_undo, struct dr_err *err);
/* Move all steps of an operation with status `from` (and a condition, may be "") by one event.
 * Adds their number to *moved, unless that is NULL. */
DR_MUST enum dr_code dr_q_move_all(struct dr_queue *q, int64_t op_id, enum dr_step_status from,
                                   enum dr_step_event on, bool is_undo, const char *condition,
                                   uint64_t *moved, struct dr_err *err);
/* Makes the operation's leased steps unknown, because their holder is gone. */
DR_MUST enum dr_code dr_q_lose_leases(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* Cancels the steps that are not leased, or queues their undo, as the desired state requires. */
DR_MUST enum dr_code dr_q_settle(struct dr_queue *q, int64_t op_id,
                                 enum dr_desired_state desired_state, struct dr_err *err);
/* Pauses an operation and its children in drover's own name. */
DR_MUST enum dr_code dr_q_pause(struct dr_queue *q, int64_t op_id, const char *reason,
                                struct dr_err *err);
/* Stops them with DR_CAUSE_SUPERSEDED. */
DR_MUST enum dr_code dr_q_stop_superseded(struct dr_queue *q, int64_t op_id, const char *reason,
                                          struct dr_err *err);
/* Adds a warning that is shown when the operation ends, and after each of its rollbacks. */
DR_MUST enum dr_code dr_q_warn_lastingly(struct dr_queue *q, int64_t op_id, const char *text,
                                         struct dr_err *err);
/* Counts everything again, after many steps have moved. */
DR_MUST enum dr_code dr_q_recount(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* Sets or clears ended_at and archive_until, according to the current counts. */
DR_MUST enum dr_code dr_q_note_end(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* For an operation that has ended. Fixed keys are users' data, so they go with the archive. Until
 * then a step that was rolled back can run again. */
enum dr_code dr_q_drop_slices(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* rollback.c: the history of a rollback, begun (after the steps were settled), worked on, ended. */
DR_MUST enum dr_code dr_q_rollback_begin(struct dr_queue *q, int64_t op_id, int64_t to_step,
                                         enum queue_trigger trigger, const char *by,
                                         const char *reason, struct dr_err *err);
DR_MUST enum dr_code dr_q_rollback_worked(struct dr_queue *q, int64_t op_id, uint64_t ms,
                                          const char *error, struct dr_err *err);
DR_MUST enum dr_code dr_q_rollback_end(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* A step went to quarantine: remember when, and roll an atomic operation back. */
DR_MUST enum dr_code dr_q_note_failure(struct dr_queue *q, int64_t op_id, int64_t step_id,
                                       bool is_undo, const char *error, struct dr_err *err);
/* Starts the rollback of an atomic operation whose steps have failed. */
bool dr_q_must_turn_back(const struct dr_op *op);
/* Starts a rollback: sets the desired state and direction, moves the steps, writes the history. */
DR_MUST enum dr_code dr_q_turn_back(struct dr_queue *q, int64_t op_id, int64_t to_step,
                                    enum queue_trigger trigger, const char *by, const char *reason,
                                    struct dr_err *err);
/* Checks that no point of no return prevents this whole or partial rollback. */
DR_MUST enum dr_code dr_q_check_return(struct dr_queue *q, const struct dr_op *op,
                                       struct dr_err *err);
DR_MUST enum dr_code dr_q_audit(struct dr_queue *q, int64_t op_id, const char *by, const char *what,
                                struct dr_err *err);
/* owner.c: a job that forgets all earlier owners; DR_BUSY with the name of the present one. */
DR_MUST enum dr_code dr_q_take_over(struct dr_queue *q, struct queue_job *job, struct dr_err *err);
DR_MUST enum dr_code dr_q_fail_in_use(const struct dr_queue *q, struct dr_err *err);
/* reserve.c: true if the disk was full, and there is some room now. Only the committer may call the
 * second, outside a transaction. */
bool dr_q_make_room(struct dr_queue *q);
bool dr_q_make_room_for_commit(struct dr_queue *q, bool is_first_try);
void dr_q_make_room_to_open(struct dr_queue *q);
/* Call it when the connections are closed, which frees their files. */
void dr_q_return_reserve(struct dr_queue *q);
/* neighbours.c: whether the command with this number (0: any) is alive. `holder` may be NULL. */
bool dr_q_find_command(const struct dr_queue *q, int64_t number, char *holder, size_t holder_bytes);
/* schema.c: the script that turns `version` into the next. */
const char *dr_q_migration(int64_t version);
/* new_file.c: the newest schema, in an empty queue.db. Call it in a transaction. */
DR_MUST enum dr_code dr_q_create_file_schema(struct dr_queue *q, struct dr_err *err);
/* upgrade.c: converts what SQL cannot, in a queue that had the version `from`. Call it after the
 * scripts, in their transaction. */
DR_MUST enum dr_code dr_q_upgrade_rows(struct dr_queue *q, int64_t from, struct dr_err *err);
/* sealing.c: the upgrade notes that the file may have passwords in clear text, and each opening
 * then tries to seal them, until one succeeds. */
DR_MUST enum dr_code dr_q_add_url_functions(struct dr_sqlite *file, struct dr_err *err);
DR_MUST enum dr_code dr_q_note_clear_passwords(struct dr_queue *q, struct dr_err *err);
enum dr_code dr_q_seal_clear_passwords(struct dr_queue *q, struct dr_err *err);
/* migrate.c: add and remove the triggers that keep everybody from writing to a closed folder. */
DR_MUST enum dr_code dr_q_block_writes(struct dr_queue *q, struct dr_err *err);
DR_MUST enum dr_code dr_q_allow_writes(struct dr_queue *q, struct dr_err *err);
/* DR_BUSY. `who` names the processes that work with the older version. */
DR_MUST enum dr_code dr_q_refuse_upgrade(const struct dr_queue *q, const char *who,
                                         struct dr_err *err);
DR_MUST enum dr_code dr_q_refuse_newer(const struct dr_queue *q, int64_t version,
                                       struct dr_err *err);
/* One more connection to shared state, for one thread. Each statement on it commits by itself,
 * without the committer's lock. It connects at first use; close it with dr_q_conn_close. */
void dr_q_conn_open(struct dr_queue *q, struct queue_conn *out);
/* An operation row of `c`; DR_NOT_FOUND. */
DR_MUST enum dr_code dr_q_read_op(struct queue_conn *c, int64_t op_id, struct dr_op *out,
                                  struct dr_err *err);

#define QUEUE_ORIGIN "origin_installation, origin_op, step_shift, archive_url"
/* Reads those columns, which begin at `column`. */
void dr_q_fill_origin(struct queue_statement *st, int column, struct dr_origin *out);
/* All steps of the operation ?1, as a range of the primary key. */
#define QUEUE_STEPS_OF_1                                                                           \
    "id >= (SELECT first_step FROM operations WHERE id=?1) AND"                                    \
    " id < (SELECT first_step + steps FROM operations WHERE id=?1)"

#define QUEUE_STEPS_OF_O "s.id>=o.first_step AND s.id<o.first_step+o.steps"

/* The steps of the operation ?1 with an id above ?2. There is only one lower bound: given two,
 * SQLite seeks to the first and scans from there. */
#define QUEUE_STEPS_OF_1_AFTER_2                                                                   \
    "id > greatest(?2, (SELECT first_step - 1 FROM operations WHERE id=?1)) AND"                   \
    " id < (SELECT first_step + steps FROM operations WHERE id=?1)"

/* A paused rollback still counts as a rollback. A step that a worker returns is to be undone,
 * unless a partial rollback leaves it out. */
#define QUEUE_DESIRED_STATE_TO_FOLLOW(step)                                                        \
    "CASE WHEN is_rolling_back=0 THEN wish WHEN " step ">rollback_to THEN {wish_rollback}"         \
    " ELSE {wish_stop} END"

/* Repeat these in a statement, so that SQLite uses the partial indexes steps_held and steps_stuck.
 */
#define QUEUE_LEASED "status IN ({leased},{waiting},{unknown})"
#define QUEUE_STUCK "status IN ({failed},{undo_failed})"

/* The conditions of the partial indexes on operations with these names. */
#define QUEUE_UNSETTLED                                                                            \
    "(ended_at=0 OR least(items_misfit+items_damaged+steps_failed+steps_undo_failed, 1)=1 OR"      \
    " (wish={wish_stop} AND archive_expired=0))"
#define QUEUE_KEPT "archive_days>0 AND archive_expired=0"
#define QUEUE_LEFT_IN_BUCKET "archive_url<>'' AND (archive_days=0 OR archive_expired=1)"
#define QUEUE_MANIFEST_DUE                                                                         \
    QUEUE_KEPT " AND started_at>0 AND manifest_ended_at IS DISTINCT FROM ended_at"
#define QUEUE_UNSUMMARIZED "CAST(summary_stamp=id+ended_at+revision AS INTEGER)=0"

/* The columns of operations that count steps by status. */
#define QUEUE_COUNTS                                                                               \
    "steps_created,steps_leased,steps_waiting,steps_unknown,steps_failed,steps_processed,steps_"   \
    "cancelled,steps_undoing,steps_undone,steps_undo_failed"

/* rollback.c: begins a partial rollback. */
DR_MUST enum dr_code dr_q_rollback_to(struct dr_queue *q, int64_t op_id, int64_t step_id,
                                      const char *by, const char *reason, struct dr_err *err);

/* ---- recount.c ---- */

/* The count of the step `s`, with its recount or those of its children. operations.sql has the same
 * for an operation. */
#define QUEUE_DONE_OF_S                                                                            \
    "(s.done + CASE WHEN s.status={cancelled} AND s.touched=1 THEN (SELECT "                       \
    "coalesce(sum(a.items), 0)"                                                                    \
    " FROM operations f JOIN audit a ON a.op_id=f.id JOIN steps r ON r.id=a.step_id WHERE"         \
    " (f.id=s.op_id OR (f.parent_id=s.op_id AND f.parent_id>0)) AND s.id IN (r.id, f.parent_step)" \
    " AND a.event='recount' AND a.mark=CAST(r.lease_token AS TEXT) AND r.status={cancelled})"      \
    " ELSE 0 END)"
/* Gives a parent's cancelled steps the saved counts of their children, which no worker will do. */
DR_MUST enum dr_code dr_q_add_up_children(struct dr_queue *q, int64_t parent_id,
                                          struct dr_err *err);

/* ---- children.c ---- */

typedef enum dr_code (*queue_child_visit)(struct dr_queue *q, const struct dr_op *child, void *arg,
                                          struct dr_err *err);
/* The children of one step, or (`step_id` 0) all, oldest first. */
DR_MUST enum dr_code dr_q_each_child(struct dr_queue *q, int64_t parent_id, int64_t step_id,
                                     queue_child_visit visit, void *arg, struct dr_err *err);
/* Makes a new operation the child that `put` says it is. */
DR_MUST enum dr_code dr_q_link_child(struct dr_queue *q, const struct dr_put *put, int64_t op_id,
                                     struct dr_err *err);
/* Ends the wait of a step whose children have all ended. */
DR_MUST enum dr_code dr_q_wake_for_child(struct dr_queue *q, int64_t parent_id, int64_t step_id,
                                         struct dr_err *err);
/* The archives of its children are due when the parent's is. */
DR_MUST enum dr_code dr_q_share_expiry(struct dr_queue *q, int64_t parent_id, struct dr_err *err);
/* records.c: takes a step out of quarantine whose child was put to work again. */
DR_MUST enum dr_code dr_q_redrive_parent(struct dr_queue *q, const struct dr_op *child,
                                         const char *by, struct dr_err *err);

/* ---- migrate.c, migrate_rows.c ---- */

struct queue_copy {
    struct dr_queue *from, *to;
    int64_t op_shift, step_shift;
    const json_t *replacements;
};
DR_MUST enum dr_code dr_q_copy_rows(const struct queue_copy *copy, struct dr_err *err);
/* DR_REFUSED, naming where the operations are now. */
DR_MUST enum dr_code dr_q_refuse_closed(struct dr_queue *q, struct dr_err *err);

/* ---- summaries.c, terms.c ---- */

/* Outdates the summaries of an operation, its parent, its children and the source of a restore. */
DR_MUST enum dr_code dr_q_revise(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* The same, and removes their terms at once, for when those quote a text that is erased. */
DR_MUST enum dr_code dr_q_revise_texts(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* Removes the summaries of operations that are being pruned, and keeps their totals. */
DR_MUST enum dr_code dr_q_prune_summaries(struct dr_queue *q, const struct dr_id_list *ids,
                                          struct dr_err *err);
DR_MUST enum dr_code dr_q_drop_terms(struct dr_queue *q, const struct dr_id_list *ids,
                                     struct dr_err *err);
DR_MUST enum dr_code dr_q_add_terms(struct dr_queue *q, const struct dr_summary *const *summary,
                                    uint32_t count, struct dr_err *err);
/* Callbacks for dr_q_each, which take the first column. */
void dr_q_take_into_set(struct queue_statement *st, void *id_set);
void dr_q_take_into_list(struct queue_statement *st, void *id_list);
/* history.c: the member of {"ID": ...} for the first column. `make` creates a missing one. */
json_t *dr_q_member_of_row(json_t *by_id, struct queue_statement *st, json_t *(*make)(void));

/* ---- put.c ---- */

bool dr_q_has_certificate(const struct dr_queue *q, int64_t op_id);
/* The next number that neither the queue nor a file of the data folder has used. */
DR_MUST enum dr_code dr_q_choose_number(struct dr_queue *q, bool has_archive, int64_t *op_id_out,
                                        struct dr_err *err);
/* The highest id that "operations" or "steps" have ever had. */
DR_MUST enum dr_code dr_q_last_id(struct dr_queue *q, const char *table, int64_t *id_out,
                                  struct dr_err *err);
DR_MUST enum dr_code dr_q_note_id(struct dr_queue *q, const char *table, int64_t id,
                                  struct dr_err *err);
/* Fills `lanes` from the steps of a new operation. */
DR_MUST enum dr_code dr_q_list_nodes(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* Without its steps. */
DR_MUST enum dr_code dr_q_insert_operation(struct dr_queue *q, const struct dr_put *p,
                                           int64_t op_id, dr_wall_ms now, struct dr_err *err);

/* ---- erasures.c ---- */

DR_MUST enum dr_code dr_q_insert_erasure(struct dr_queue *q, const struct dr_erasure_draft *d,
                                         int64_t op_id, struct dr_err *err);

/* ---- tier_operations.c ---- */

/* `step_base` is the id before the operation's first step. */
DR_MUST enum dr_code dr_q_insert_tier(struct dr_queue *q, const struct dr_put *put, int64_t op_id,
                                      int64_t step_base, struct dr_err *err);
/* A step that is about to delete or restore rows makes their tier stale. */
DR_MUST enum dr_code dr_q_note_tier_lease(struct dr_queue *q, const struct dr_lease *l,
                                          struct dr_err *err);
/* For an erasure that is final from the start: the next sweep projects every archive again. */
DR_MUST enum dr_code dr_q_outdate_tiers(struct dr_queue *q, struct dr_err *err);
/* Keeps the archive while the tier has its rows, and afterwards for the usual time. Leaves it alone
 * if the job has named a time. */
DR_MUST enum dr_code dr_q_fit_tier_archive(struct dr_queue *q, int64_t op_id, struct dr_err *err);

/* ---- policies.c ---- */

/* If a policy started the operation, keeps it from deleting again what `what` brings back. */
DR_MUST enum dr_code dr_q_suspend_policy(struct dr_queue *q, int64_t op_id, const char *by,
                                         const char *what, struct dr_err *err);

/* ---- rounds.c ---- */

/* Stores the options and the URL of the rollback request. */
DR_MUST enum dr_code dr_q_set_undo(struct dr_queue *q, int64_t op_id,
                                   const struct dr_rollback_order *desired_state,
                                   struct dr_err *err);
/* The same for each of its children. */
enum dr_code dr_q_pass_undo(struct dr_queue *q, int64_t parent_id,
                            const struct dr_rollback_order *desired_state, struct dr_err *err);

/* Puts quarantined undo steps back, and where an archive allows it begins another round. No step
 * may be leased. */
DR_MUST enum dr_code dr_q_next_round(struct dr_queue *q, int64_t op_id, bool is_recheck,
                                     bool *is_begun_out, struct dr_err *err);
/* For a rollback that has ended or is blocked. */
DR_MUST enum dr_code dr_q_roll_back_again(struct dr_queue *q, const struct dr_op *op,
                                          const char *by, const char *reason, struct dr_err *err);
/* The warnings of earlier rollbacks stay in the report, but are shown again only if they recur. */
DR_MUST enum dr_code dr_q_retire_warnings(struct dr_queue *q, int64_t op_id, struct dr_err *err);
