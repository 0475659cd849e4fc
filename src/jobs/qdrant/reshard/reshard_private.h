/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of jobs/qdrant/reshard share. Everything belongs to one thread at a time. */
#pragma once

#include <string.h>

#include "adapters/qdrant/collection.h"
#include "base/sqlite.h"
#include "engine/option.h"
#include "engine/request/request.h"
#include "engine/runner.h"

#define RESHARD_RUNNER "qdrant_reshard"
#define RESHARD_CONSENSUS_WAIT "?timeout=60" /* the default is only 10 seconds */

constexpr int RESHARD_KEYS_MAX = 1000; /* each key costs at least one shard on every replica */
/* then the operation pauses, because the writers have not stopped */
constexpr int RESHARD_PASSES_MAX = 5;
constexpr int RESHARD_CALLS = DR_QDRANT_CALLS_MAX;
constexpr size_t RESHARD_ID_TEXT_BYTES = 40;

/* --- the job (request.c, survey.c, plan.c, kind.c) ---------------------------------------- */

struct reshard_job {
    uint64_t grace_s;
    const char *collection;
    const char *into, *alias, *default_key, *field; /* NULL: not given */
    uint64_t shards;                                /* 0: not given */
    bool has_stopped_writes;
    const char *name[2]; /* of both collections, once they are surveyed */
};

extern const struct dr_runner reshard_runner;
enum dr_code reshard_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
enum dr_code reshard_find_live(struct dr_retired *r, struct dr_err *err);
enum dr_code reshard_survey(const struct dr_request *r, struct dr_store *store,
                            struct dr_survey **out, struct dr_err *err);
enum dr_code reshard_resolve(struct dr_request *r, const struct dr_survey *s, struct dr_err *err);
enum dr_code reshard_plan(struct dr_plan *p, struct dr_err *err);

/* --- what every step is told (task.c) -------------------------------------------------------- */

enum reshard_side { RESHARD_OLD, RESHARD_NEW };

/* Borrows the JSON that it was read from. Shard keys are JSON texts, so that 7 and "7" differ. */
struct reshard_task {
    const char *name[2];     /* by side */
    const char *ledger;      /* the file's name */
    const char *alias;       /* to create for the old collection, or NULL */
    const char *default_key; /* NULL: the points keep their keys, or have none */
    const char *field;       /* of the payload, or NULL */
    const json_t *dedicated; /* names of tenants; NULL: every tenant gets a key */
    json_int_t shards, grace_s;
    int has_aliases; /* otherwise the application reaches the points by the old name alone */
    int takes_name;  /* the old name becomes an alias after the drop */
    int has_stopped_writes;
};

DR_MUST enum dr_code reshard_task_read(json_t *command, struct reshard_task *out,
                                       struct dr_err *err);
/* The value of the task's field, if it can be a shard key. */
struct dr_json_span reshard_tenant_of(const char *field, struct dr_json_span point);
/* The point's key in the new collection; absent with automatic sharding. */
struct dr_json_span reshard_key_of(const struct reshard_task *t, struct dr_json_span point);

static inline struct dr_json_span reshard_span(const char *text)
{
    return (struct dr_json_span){text, text == nullptr ? 0 : strlen(text)};
}

/* --- points (digest.c) ----------------------------------------------------------------------- */

/* Compares with memcmp in Qdrant's order: numbers, then UUIDs. Zeroed, it is the lowest. */
struct reshard_id {
    uint8_t byte[17];
};

struct reshard_point {
    struct dr_json_span text, key; /* the text is absent if there is no such point */
    uint64_t content;              /* digest of payload and vectors */
    uint64_t names;                /* digest of the names of its vectors */
    uint64_t state;                /* of content and key; 0 only if there is no such point */
};

bool reshard_id_read(struct dr_json_span text, struct reshard_id *out);
const char *reshard_id_text(const struct reshard_id *id, char buf[RESHARD_ID_TEXT_BYTES]);
struct reshard_point reshard_point_read(struct dr_json_span text);

/* --- the ledger (ledger.c) ------------------------------------------------------------------- */

/* NONE -> CREATED -> SWITCHING -> SWITCHED -> RETURNING -> RETURNED -> SWITCHING ...
 * A rollback also goes from SWITCHING to RETURNING. The numbers are stored. */
enum reshard_stage : uint32_t {
    RESHARD_NONE,
    RESHARD_CREATED,   /* the new collection is ours, if it exists */
    RESHARD_SWITCHING, /* the aliases may have moved */
    RESHARD_SWITCHED,
    RESHARD_RETURNING, /* the aliases may have moved back */
    RESHARD_RETURNED,
};

/* How far the running step is. The ledger stores it together with the entries. */
struct reshard_pass {
    char step[16];  /* the verb that this belongs to */
    int64_t number; /* of the pass, from 0 */
    int64_t part;   /* 0: points; 1 and 2: repeated ids in the source and in the target */
    int64_t key;    /* in parts 1 and 2: a number that stands for the shard key */
    struct reshard_id offset;
    int64_t read, differences, conflicts;
    struct reshard_id example; /* the first conflict */
    int64_t is_empty[2];       /* by side */
};

/* What both collections held when they last agreed about a point. */
struct reshard_entry {
    uint64_t state[2]; /* by side */
    bool is_pending;   /* drover may have written it, and has not read it back */
};

struct reshard_ledger {
    struct dr_sqlite sql;
    sqlite3_stmt *get, *put, *see;
    enum reshard_stage stage;
    dr_wall_ms switched_at;
    dr_wall_ms checked_at; /* when a pass last found nothing new in the collection out of use */
    int64_t placement;     /* digest of the new collection's replicas at the switch; 0: unknown */
    struct reshard_pass pass;
};

/* DR_NOT_FOUND if it is missing and may not be created. Close it in any case. */
DR_MUST enum dr_code reshard_ledger_open(struct reshard_ledger *l, const char *data_dir,
                                         const char *name, bool may_create, struct dr_err *err);
void reshard_ledger_close(struct reshard_ledger *l);
DR_MUST enum dr_code reshard_ledger_remove(struct reshard_ledger *l, struct dr_err *err);
/* Zeroes *out if there is no entry. */
DR_MUST enum dr_code reshard_ledger_get(struct reshard_ledger *l, const struct reshard_id *id,
                                        struct reshard_entry *out, struct dr_err *err);
/* The next four change nothing until reshard_ledger_save. `upto` NULL: to the end. */
DR_MUST enum dr_code reshard_ledger_clear(struct reshard_ledger *l, const struct reshard_id *from,
                                          const struct reshard_id *upto, struct dr_err *err);
DR_MUST enum dr_code reshard_ledger_put(struct reshard_ledger *l, const struct reshard_id *id,
                                        const struct reshard_entry *entry, struct dr_err *err);
DR_MUST enum dr_code reshard_ledger_forget_seen(struct reshard_ledger *l, struct dr_err *err);
/* Notes that `id` is under key number `key`. *first_out is where it was seen first. */
DR_MUST enum dr_code reshard_ledger_see(struct reshard_ledger *l, const struct reshard_id *id,
                                        int64_t key, int64_t *first_out, struct dr_err *err);
/* Makes the changes and the struct's fields durable, in one transaction. */
DR_MUST enum dr_code reshard_ledger_save(struct reshard_ledger *l, struct dr_err *err);

/* --- a running step -------------------------------------------------------------------------- */

enum reshard_mode {
    RESHARD_COPY,   /* as MIRROR, but the next pass reads the writes back */
    RESHARD_MIRROR, /* the target is drover's alone, and becomes what the source is */
    RESHARD_BACK,   /* the source is in use; what was written to the target stays */
    RESHARD_LATE,   /* the target is in use; what has changed only in the source is carried over */
    RESHARD_CHECK,  /* the target is in use; any change that it lacks is a conflict */
};

struct reshard_run {
    struct dr_queue *queue;
    struct dr_qdrant *client; /* NULL between steps */
    json_t *command;
    const char *verb;
    struct reshard_task task;
    struct reshard_ledger ledger;
    enum reshard_side from, to;
    struct dr_qdrant_collection collection[2]; /* by side */
    dr_mono_ms described_at;
    json_t *tenant_keys;  /* in a rollback: by tenant, its key in the old collection, or null */
    uint64_t page_points; /* what the size of the last points allows */

    /* Of the current batch. */
    const struct dr_step_env *env;
    struct dr_lease *lease;
    const struct dr_budget *budget;
    struct dr_step_report *report;
};

/* --- collections and aliases (setup.c) ------------------------------------------------------- */

DR_MUST enum dr_code reshard_exists(struct dr_qdrant *q, const char *name, bool *exists_out,
                                    struct dr_err *err);
/* An object from each alias to its collection. */
DR_MUST enum dr_code reshard_list_aliases(struct dr_qdrant *q, json_t **out, struct dr_err *err);
size_t reshard_count_aliases(json_t *aliases, const char *collection);
DR_MUST enum dr_code reshard_add_alias(struct reshard_run *run, const char *alias,
                                       enum reshard_side side, struct dr_err *err);
/* Points the aliases of both collections to the target, in one request. */
DR_MUST enum dr_code reshard_move_aliases(struct reshard_run *run, struct dr_err *err);
/* Reads run->collection again. */
DR_MUST enum dr_code reshard_describe(struct reshard_run *run, struct dr_err *err);
/* The most points in one request that strict mode allows in both collections. */
uint64_t reshard_points_max(const struct reshard_run *run);
/* Sends a change to the target, and releases `body`. DR_INPUT if that is NULL. */
DR_MUST enum dr_code reshard_change(struct reshard_run *run, const char *method, const char *path,
                                    json_t *body, struct dr_err *err);
/* Before a rollback replaces or deletes points of that side: DR_REFUSED under a legal hold. The
 * engine refuses the way forward by itself. */
DR_MUST enum dr_code reshard_guard_held(const struct reshard_run *run, enum reshard_side side,
                                        struct dr_err *err);
DR_MUST enum dr_code reshard_create(struct reshard_run *run, struct dr_err *err);

/* --- a target that equals the source (match.c, settings.c, placement.c) ---------------------- */

/* Only for a target that is out of use. `is_final`: the points are equal, and the switch follows.
 * DR_CONFLICT for a difference that cannot be mended. Waits for transfers. */
DR_MUST enum dr_code reshard_match(struct reshard_run *run, bool is_final, struct dr_err *err);
/* The description without measurements, and without what a reshard changes. NULL if a text is not
 * UTF-8. */
json_t *reshard_settings_of(const struct dr_qdrant_collection *c);
/* Appends the path of the first difference. */
bool reshard_settings_differ(json_t *wanted, json_t *found, struct dr_str *path_out);
/* The body of a PATCH, which may be empty. Compare again afterwards. */
json_t *reshard_settings_update(json_t *wanted, json_t *found);
/* Creates the key unless the target has it. */
DR_MUST enum dr_code reshard_add_key(struct reshard_run *run, struct dr_json_span key,
                                     struct dr_err *err);
/* Creates the planned keys, or the source's if the keys are kept. */
DR_MUST enum dr_code reshard_add_keys(struct reshard_run *run, struct dr_err *err);
/* If the keys are kept, drops those that the source no longer has. */
DR_MUST enum dr_code reshard_drop_keys(struct reshard_run *run, struct dr_err *err);
DR_MUST enum dr_code reshard_match_replicas(struct reshard_run *run, struct dr_err *err);
int64_t reshard_placement_digest(const struct dr_qdrant_collection *c); /* never 0 */

/* --- pages of points (page.c, merge.c, repeats.c, pass.c) ------------------------------------ */

enum reshard_action { RESHARD_KEEP, RESHARD_AGREE, RESHARD_WRITE, RESHARD_CONFLICT };

struct reshard_row {
    struct reshard_id id;
    struct reshard_point point[2]; /* by side */
    bool is_wanted[2];             /* by side: reshard_fetch reads it */
    struct reshard_entry entry;
    enum reshard_action action;
    struct dr_json_span key; /* where it belongs in the target */
};

constexpr int RESHARD_ANSWERS_MAX = 3 * RESHARD_CALLS; /* source, target, and the target again */

struct reshard_page {
    struct reshard_row *row; /* ordered by id */
    size_t count;
    bool is_last;
    struct reshard_id next;                              /* zeroed if it is the last */
    struct dr_qdrant_answer answer[RESHARD_ANSWERS_MAX]; /* own the texts of the points */
    size_t answer_count;
    uint64_t bytes[2]; /* fetched, by side */
};

/* Adds the ids of one collection, from the pass's offset on, and marks them as wanted. The page
 * then ends where the shorter of its lists ends. `key` absent: all keys. */
DR_MUST enum dr_code reshard_list_ids(struct reshard_run *run, enum reshard_side side,
                                      struct dr_json_span key, uint64_t limit,
                                      struct reshard_page *page, struct dr_err *err);
/* Reads the points that are wanted from one collection. */
DR_MUST enum dr_code reshard_fetch(struct reshard_run *run, enum reshard_side side,
                                   struct reshard_page *page, struct dr_err *err);
/* Makes the target's point what the source's is, for each row with RESHARD_WRITE. */
DR_MUST enum dr_code reshard_write(struct reshard_run *run, const struct reshard_page *page,
                                   struct dr_err *err);
void reshard_page_fini(struct reshard_page *page);

/* Each does one page, and moves the pass on in memory. */
DR_MUST enum dr_code reshard_merge(struct reshard_run *run, enum reshard_mode mode,
                                   bool *is_last_out, struct dr_err *err);
DR_MUST enum dr_code reshard_find_repeats(struct reshard_run *run, enum reshard_side side,
                                          bool *is_last_out, struct dr_err *err);

enum reshard_outcome { RESHARD_UNFINISHED, RESHARD_DIFFERENT, RESHARD_EQUAL };

/* Does one batch of a pass and saves it. DR_CONFLICT at the end of a pass that found one. */
DR_MUST enum dr_code reshard_pass_batch(struct reshard_run *run, enum reshard_mode mode,
                                        enum reshard_outcome *outcome_out, struct dr_err *err);
