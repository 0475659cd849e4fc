/* SPDX-License-Identifier: Apache-2.0 */
/* Stores: the promises every database adapter keeps, and the handle the rest of drover uses.
 *
 * A store is opened by URL. A handle belongs to one thread at a time; open one per thread. Calls
 * block for at most the budget plus one round trip. store.c is the thick wrapper: it checks
 * arguments, counts and times calls; adapters fill struct dr_store_ops. All adapters pass
 * tests/conform, except where their description says why not. Nobody else uses a client library.
 *
 * Words: a *collection* is a table, collection or keyspace, named "database.name"; a *node* is the
 * shard that holds a part of it; a *chunk* is a half-open range of its shard key on one node. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "base/mem.h"
#include "data/filter.h"
#include "data/value.h"
#include "store/brake.h"
#include "store/command.h"
#include "store/restore.h"

/* What the planner may rely on. */
enum dr_store_can : uint32_t {
    DR_CAN_SHARD_RANGE = 1 << 0,  /* walk one chunk of a range-sharded collection */
    DR_CAN_SHARD_HASHED = 1 << 1, /* walk one chunk of a hash-sharded collection */
    DR_CAN_INDEX = 1 << 2,        /* walk a secondary index */
    DR_CAN_SCAN = 1 << 3,         /* walk everything a node holds of a collection */
    DR_CAN_BROADCAST = 1 << 4,    /* one query to all shards */
    DR_CAN_KEY_LIST = 1 << 5,     /* erase keys generated from a description */
    DR_CAN_TEMP_INDEX = 1 << 6,   /* make and remove an index as a plan step */
    DR_CAN_COMMAND = 1 << 7,      /* run commands (command.h) */
    DR_CAN_RESTORE = 1 << 8,      /* put archived items back */
    DR_CAN_COUNT = 1 << 9,        /* exact counts of a range */
    DR_CAN_ROUTE = 1 << 10,       /* ranges are reached through a router: wherever their chunks
                                     live now, and in however many parts */
    DR_CAN_WITNESS = 1 << 11,     /* a probe counts dr_tally.witnesses */
};

enum dr_sharding { DR_UNSHARDED, DR_SHARDED_RANGE, DR_SHARDED_HASHED };

/* How a range is walked. This decides the order, and so the meaning of the cursor. */
enum dr_access {
    DR_BY_SHARD_RANGE,
    DR_BY_SHARD_HASHED,
    DR_BY_INDEX,
    DR_BY_SCAN,
    DR_BY_KEYS, /* key-list: keys generated from a description, a slice of their sequence */
};

struct dr_index {
    const char *name;
    uint32_t field_count;
    const char *field[DR_KEY_PARTS_MAX];
    bool is_unique;
    bool is_partial; /* covers only some rows: never usable for a walk */
};

struct dr_chunk {
    const char *node;
    struct dr_bound from, upto; /* half-open, on the shard key (on its hash when hashed) */
    uint64_t rows;              /* matching the survey's filter; exact when the store can count */
    uint64_t bytes;             /* 0: unknown */
    bool is_rows_known;         /* a failing count is a warning: the chunk is still worked on */
};

struct dr_warnings; /* data/warning.h */

/* How much of a set of items meets a condition. A survey that cannot count looks for one item that
 * does not, and its numbers are then estimates, on which no guard may rely. */
enum dr_extent {
    DR_EXTENT_COUNTED, /* the numbers tell */
    DR_EXTENT_PART,    /* such an item was found, or the set is empty */
    DR_EXTENT_ALL,
    DR_EXTENT_UNKNOWN,
};

/* Unless the extent is unknown, a total of up to this many items is never an estimate. */
constexpr int DR_SMALL_ITEMS_MAX = 1000;

/* What row security lets a login read. */
enum dr_sight {
    DR_SEES_ALL,
    DR_SEES_OWN,    /* a policy gives it rows, whatever the settings of its session */
    DR_SEES_UNSURE, /* no policy does, so it may be blind */
};

struct dr_collection {
    const char *name; /* "database.name" */
    enum dr_sharding sharding;
    uint32_t key_count; /* shard key fields, 0 when unsharded */
    const char *key[DR_KEY_PARTS_MAX];
    uint64_t epoch;        /* changes whenever the layout of this collection does */
    uint64_t rows_total;   /* all rows, all nodes */
    uint64_t rows_matched; /* rows the filter selects, all nodes */
    uint64_t rows_held;    /* also selected, but under a legal hold */
    uint64_t bytes_total;  /* 0: unknown */
    uint32_t index_count;
    const struct dr_index *index;
    uint64_t chunk_count; /* unsharded: one chunk without bounds on the primary node */
    const struct dr_chunk *chunk;
    bool is_view;                 /* never erasable */
    bool is_system;               /* never erasable */
    bool has_reference;           /* other collections refer to it: erase them first */
    const char *schema, *table;   /* how commands name it; table is NULL if they cannot */
    const char *create_text;      /* encoded commands that create it again, or NULL */
    const char *drop_text;        /* encoded command that drops it when empty, or NULL */
    struct dr_warnings *warnings; /* may be NULL */
    /* The survey's filter with its values fitted to this collection (filter_fit.h). The counts are
     * those of this filter, and so the steps must use it. NULL: as it was given. */
    const struct dr_filter *filter;
    const char *filter_text;   /* the same for a filter in the adapter's own language */
    const char *missing_field; /* the first field of the filter that it lacks, or NULL */
    const char *filter_error;  /* why the filter cannot match this collection, or NULL */
    const char *refusal;       /* why its rows cannot be erased and what to do about it, or NULL */
    const struct dr_err_withheld *withheld; /* of the refusal, or NULL */
    bool is_counted;                        /* rows_matched is an exact count */
    bool is_total_estimated; /* but rows_total still tells whether all rows are selected */
    enum dr_extent selected; /* of all rows, held ones included */

    /* Only SQL stores fill in the rest. */
    struct dr_sql_obstacle *obstacles; /* sql/table/guard.h */
    const char *shard_of;              /* the sharded table of which it is a piece, or NULL */
    const char *drop_refusal;  /* why it cannot be dropped; foreign keys are not considered */
    const char *serving_index; /* one with is_partial that still finds the filter's rows, or NULL */
    uint64_t rows_referenced;  /* of those that a filter selects */
    enum dr_extent referenced; /* of the selected rows */
    enum dr_sight sight;
    bool has_triggers;  /* erasing would run code that touches other rows */
    bool keeps_parents; /* the walk leaves out every row that a foreign key refers to */
};

/* Never DR_EXTENT_COUNTED. */
static inline enum dr_extent dr_collection_selected(const struct dr_collection *c)
{
    const bool is_all = c->rows_total > 0 && c->rows_matched + c->rows_held >= c->rows_total;
    return c->selected != DR_EXTENT_COUNTED ? c->selected : is_all ? DR_EXTENT_ALL : DR_EXTENT_PART;
}

/* What a survey by spec must know besides the job. None of it is stored with the job. All zero is
 * the first real run of a job. */
struct dr_survey_options {
    /* A policy, or a job whose last run has changed items. A missing collection or field is then no
     * sign of a typo, since an earlier run may have deleted its last items. */
    bool is_routine;
    bool is_dry_run;   /* the plan will not be stored, so a login that may only read can do */
    bool is_erasing;   /* the job is a part of the erasure of a person */
    bool is_only_read; /* the items will only be read, so what keeps a delete out is no obstacle */
    /* For a store that can count only by reading: about how many keys it may read. 0: none. */
    uint64_t census_keys;
    /* For SQL: the condition that the job's ages add to its "where" (sql/age/age.h), or NULL. */
    const char *age_where;
};

struct dr_survey {
    struct dr_arena *arena; /* owns everything below */
    const char *database;
    const char *only; /* if not NULL, an adapter may leave out the other collections */
    struct dr_survey_options options; /* from the caller; its text is valid during the survey */
    uint32_t node_count;
    const char **node;
    uint32_t collection_count;
    struct dr_collection *collection;
    const char *extra;         /* adapter-specific facts as JSON text, or NULL */
    struct dr_sql_survey *sql; /* of an SQL purge by expression (sql/walk/survey.h), or NULL */
};
void dr_survey_destroy(struct dr_survey *s);
DR_DEFINE_AUTO(survey, struct dr_survey *, dr_survey_destroy)

/* What a step works on. Borrowed by the calls that take it. */
struct dr_range {
    const char *node;
    const char *collection; /* "database.name" */
    enum dr_access access;
    const char *index;  /* DR_BY_INDEX: the index's name */
    uint32_t key_count; /* DR_BY_SHARD_*: the shard key's fields, as planned */
    const char *key[DR_KEY_PARTS_MAX];
    struct dr_bound from, upto;     /* DR_BY_SHARD_*; parts 0 otherwise */
    const struct dr_filter *filter; /* NULL: everything in the range */
    const char *spec;        /* an adapter-specific selection as JSON text, for what a filter cannot
                                express; or NULL */
    bool is_spec_of_request; /* spec is the operation's request, stored once and not per step */
    uint64_t offset, length; /* DR_BY_KEYS: slice of the key sequence of `spec` */
    uint64_t epoch;          /* the layout the plan was made for */
    /* JSON text (store/mask.h), or NULL. An erase then masks the items, which need their
     * values, and a restore takes the masks off. To a probe, a masked item is absent. */
    const char *mask;
    const struct dr_mask_keys *mask_keys; /* set by the step */
    const struct dr_parts *parts;         /* store/parts.h; NULL: values must fit into a batch */
    const struct dr_restore *restore;     /* for dr_store_restore; NULL: write, without options */
    bool is_live;                         /* matches written after the walk has passed may stay */

    /* Only SQL stores read the rest. */
    /* Its items go to a history table (sql/dest/dest.h). A probe then waits for open transactions
     * that have deleted them, since their commit may still be on its way. */
    bool is_moved;
    bool allows_triggers;         /* otherwise an erase that would run one is refused */
    bool undoes_without_triggers; /* a rollback may lock the table to disable its triggers */
    bool allows_misfits;          /* otherwise items that could not be put back stay */
    bool keeps_partition;         /* `partition` is only emptied */
    /* JSON text in the adapter's own words: the one partition that is erased, as a whole
     * (store/partition.h); or NULL. */
    const char *partition;
    struct dr_batch *updated; /* set by an update, which replaces its keys with the changed rows */
    const struct dr_commit_hooks *hooks; /* store/relational.h; may be NULL */
};

/* A batch ends at whichever limit is met first; one item is always allowed. */
struct dr_budget {
    uint64_t items_max;
    uint64_t bytes_max;
    uint64_t ms_max;
    bool with_values; /* false: keys only, nothing will be archived */
    bool is_check;    /* verifies an erased range; the store may end early if it has other proof */
    bool is_in_doubt; /* with is_check: erasing has left something, so all must be read */
    bool is_sample;   /* with values, but nothing will be erased */
    bool may_exceed;  /* no max_items is set: a take may also erase items written into its span */
    bool is_unbraked; /* the next batch will follow at once, so it may be begun early */
    bool is_last;     /* by the plan's count, which may be wrong */
    uint64_t looked_max; /* about as many candidates at most; 0: no limit */
};

constexpr int DR_CURSOR_BYTES_MAX = 16 * 1024;

/* An opaque position, which only its adapter reads. May contain any bytes. len 0: the start. */
struct dr_cursor {
    uint32_t len;
    uint8_t data[DR_CURSOR_BYTES_MAX];
};

struct dr_item {
    const void *key;   /* identity, adapter's encoding: enough to erase or find exactly this item */
    const void *value; /* whole item, adapter's encoding; NULL when read without values */
    uint32_t key_len;
    uint32_t value_len;
    uint32_t number; /* in its frame, if it comes from an archive */
    /* Set by the call that got the batch. */
    /* Erase: this call did not remove it. Probe: it is there. A restore of GridFS, and the dry run
     * of an SQL restore: it was there. */
    bool has_stayed;
    const struct dr_reject *reject; /* restore: why it failed; NULL on success */
};

struct dr_batch {
    struct dr_arena *arena; /* owns items */
    struct dr_item *item;
    /* JSON text that describes the values (docs/reference/archive-format.md). A scan or take with
     * values sets it, in the arena or static. NULL in a batch from an archive of format 1. */
    const char *schema;
    uint64_t count;
    uint64_t bytes;   /* keys and values */
    uint64_t looked;  /* candidates looked at, when more than count: generated keys that are not
                         there, keys scanned that do not match; 0: as many as count */
    bool is_end;      /* the range has no items after this batch */
    bool is_layered;  /* erasing items uncovers others for the next pass, as in a tree */
    bool may_read_on; /* the next batch may be read or taken before this one is erased */
    bool is_sparse;   /* another index found its items, so any number of others may lie between */
    struct dr_cursor after; /* where the next scan goes on */
    uint64_t read_token;    /* adapter-specific: the node's state at this read */
    double scanned;         /* share of the range read so far, if only a scan can tell; or 0 */
    uint64_t search_us; /* with `scanned`: how much of the call's time went into finding items */
    bool is_proven;     /* the store's acknowledgements make a full verification needless */
    bool is_suspect;    /* for the probe of an update: the values of its rows prove nothing */
    bool counts_rows;   /* for that probe too: it only counts the rows, and gives no verdict */
    uint64_t unclear;   /* candidates that may be meant but could not be parsed; they stay */
    const char *unclear_example; /* the first of them, in the arena */
    /* Rows that an update has left out, because their kept values are out of date: each as the JSON
     * text of its key, in the arena. */
    const char **skipped;
    size_t skipped_count, skipped_room;
};
DR_MUST enum dr_code dr_batch_create(struct dr_batch **out, struct dr_err *err);
void dr_batch_reset(struct dr_batch *b); /* empty, memory kept */
void dr_batch_destroy(struct dr_batch *b);
DR_DEFINE_AUTO(batch, struct dr_batch *, dr_batch_destroy)

void dr_batch_swap(struct dr_batch *a, struct dr_batch *b); /* both from dr_batch_create */
/* Append one item, copied into the batch's arena. */
DR_MUST enum dr_code dr_batch_add(struct dr_batch *b, const void *key, size_t key_len,
                                  const void *value, size_t value_len, struct dr_err *err);
/* Sets item[i].reject, in the batch's arena. Takes over `key`; NULL if a text is not UTF-8. */
DR_MUST enum dr_code dr_batch_reject(const struct dr_batch *b, uint64_t i,
                                     enum dr_reject_cause cause, json_t *key, const char *reason,
                                     struct dr_err *err);

struct dr_tally {
    uint64_t erased;    /* removed by this call */
    uint64_t absent;    /* were not there */
    uint64_t changed;   /* there, but no longer what was read (or no longer selected): left alone */
    uint64_t restored;  /* restored by this call */
    uint64_t same;      /* restore/probe: there already, identical */
    uint64_t expired;   /* restore: expired items, which also count as `same` */
    uint64_t conflicts; /* restore: something else is there now, left alone */
    uint64_t misfits;   /* restore: rejected for any other cause */
    uint64_t witnesses; /* probe: unchanged items, which show that the batch did not commit */
    bool is_undone;     /* an erase that failed: it has certainly removed nothing */
};

constexpr int DR_STORE_IDENTITY_BYTES = 2048;

/* Which database this is. Each field holds words separated by spaces, and is "" if unknown. */
struct dr_store_identity {
    /* Two URLs lead to the same database if they share a word. Some word should outlast a restart,
     * a failover and a new address, and no other database may ever have one of them. A copy of a
     * server's files is the exception; see identity.h. */
    char database[DR_STORE_IDENTITY_BYTES];
    /* Changes whenever the node may have lost acknowledged writes: restart, failover, restore. */
    char history[DR_STORE_IDENTITY_BYTES];
    /* Of a file, which can be overwritten in place; else 0. Copying a backup over it makes `writes`
     * smaller, and loading one changes `schema_version`. */
    uint64_t writes, schema_version;
    /* "host:port" of other members, through which the cluster can be found as well. */
    char hosts[DR_STORE_IDENTITY_BYTES];
    char product[16], version[32]; /* of the server, as in store/tested.c: "MySQL", "9.6.0" */
};

/* What an identity says about lost writes, in a form that is cheap to keep. */
struct dr_store_history {
    uint64_t hash, writes;
};
struct dr_store_history dr_store_history_of(const struct dr_store_identity *identity);
/* Whether the node still has all that it had acknowledged `before`, as far as it can tell. */
bool dr_store_history_follows(struct dr_store_history before, struct dr_store_history now);

/* Arguments and results of dr_store_check_undo. */
struct dr_undo_check {
    bool is_erased;    /* the range was walked to its end; otherwise it is being planned */
    bool is_recreated; /* the undo also creates the collection */
    bool may_rehearse;
    bool is_first;      /* nothing runs before this range, so what stops it now will stop the run */
    bool has_consent;   /* the range's permissions are the user's own, so triggers may be run */
    bool tests_items;   /* out: a guard has looked at the selected items, so each slice needs it */
    uint64_t rehearsed; /* out: items that were erased and restored, and found equal */
    char obstacle[200]; /* out: why some or all of the undo is untested; may be "" */
    struct dr_warnings *warnings; /* for the plan, or NULL */
    json_t *examples;       /* gets an update's rows as {"key": TEXT, "before", "after"}; or NULL */
    char used_numbers[200]; /* out: sequences and counters that the rehearsal may have moved */
    char misfit[400]; /* out: why an item did not come back, if the range allows that; or "" */
};

/* Reading and erasing a batch in one transaction; see dr_store_take. */
struct dr_take {
    const struct dr_budget *budget;
    const struct dr_cursor *from;
    /* Called with the batch filled. Nothing is erased unless it returns DR_OK. */
    enum dr_code (*before_commit)(void *arg, struct dr_err *err);
    /* Optional. A store may call it once the batch's end is final; its items may still be missing.
     * From then on, the take of the next batch does not get in its way. */
    void (*after_reading)(void *arg);
    /* Optional. A store without transactions calls it after a failure, before it counts. */
    void (*await_outcome)(void *arg);
    void *arg;
    struct dr_batch *batch; /* out: every item; without values at least one, to probe */
    uint64_t count;         /* out: items of the transaction */
    bool is_full;           /* out: items_max has ended the batch, even if it has fewer */
};

/* A node's health. A reading expires, and work waits until there is a new one. */
struct dr_health {
    bool is_ok;
    enum dr_brake brake;   /* when not ok */
    char reason[256];      /* when not ok: what, and the value against its limit */
    uint32_t valid_ms;     /* how long it may be relied on */
    uint64_t wait_hint_ms; /* when not ok: ask again after */
    bool has_clients;      /* others are at work there, so the steps should yield */
    const char *ping_url;  /* of the server at work, or NULL; valid until the next call */
};

struct dr_table_size; /* store/relational.h */

struct dr_sqldb;        /* sql/db/sqldb.h */
struct dr_sqldb_guards; /* sql/db/sqldb_guards.h */

struct dr_store; /* opaque handle */

struct dr_store_ops {
    uint32_t can; /* DR_CAN_* */
    enum dr_code (*open)(const char *url, void **impl_out, struct dr_err *err);
    void (*close)(void *impl); /* accepts NULL */
    /* A store with survey_spec may lack these two. */
    enum dr_code (*survey)(void *impl, const char *database, const struct dr_filter *filter,
                           struct dr_survey *survey, struct dr_err *err);
    enum dr_code (*epoch)(void *impl, const char *collection, uint64_t *epoch_out,
                          struct dr_err *err);
    enum dr_code (*health)(void *impl, const char *node, struct dr_health *out, struct dr_err *err);
    enum dr_code (*count)(void *impl, const struct dr_range *range, uint64_t *rows_out,
                          struct dr_err *err);
    enum dr_code (*scan)(void *impl, const struct dr_range *range, const struct dr_budget *budget,
                         const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err);
    enum dr_code (*erase)(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                          struct dr_tally *tally, struct dr_err *err);
    enum dr_code (*probe)(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                          struct dr_tally *tally, struct dr_err *err);
    enum dr_code (*restore)(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                            struct dr_tally *tally, struct dr_err *err);

    /* The rest is optional, but a store with SQL connections must have `guard`. */
    enum dr_code (*guard)(void *impl, const struct dr_sqldb_guards *guards, struct dr_err *err);
    struct dr_sqldb *(*connection)(void *impl);
    enum dr_code (*take)(void *impl, const struct dr_range *range, struct dr_take *take,
                         struct dr_err *err);
    enum dr_code (*ping)(void *impl, uint64_t *waiters_out, struct dr_err *err);
    enum dr_code (*gauge)(void *impl, const char *collection, const char *query, double *out,
                          struct dr_err *err);
    enum dr_code (*confirm)(void *impl, struct dr_err *err);
    void (*rest)(void *impl);
    enum dr_code (*attached)(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                             bool only_orphans, struct dr_range *out, struct dr_err *err);
    enum dr_code (*identify)(void *impl, const char *node, struct dr_store_identity *out,
                             struct dr_err *err);
    enum dr_code (*check_undo)(void *impl, const struct dr_range *range,
                               struct dr_undo_check *check, struct dr_err *err);
    enum dr_code (*measure)(void *impl, struct dr_table_size *size, struct dr_err *err);
    /* Runs the decoded commands of a step, in order. */
    enum dr_code (*run)(void *impl, const char *node, const struct dr_store_command *first,
                        struct dr_err *err);
    /* Instead of `run` for the commands that undo a step. */
    enum dr_code (*recreate)(void *impl, const struct dr_store_command *first,
                             const struct dr_recreate *how, struct dr_err *err);
    /* Whether `run` would accept this command; see dr_store_check. */
    enum dr_code (*can_run)(void *impl, const char *node, const struct dr_store_command *c,
                            bool is_now, struct dr_err *err);
    /* Instead of `run`, for a store that has commands of its own. */
    enum dr_code (*command)(void *impl, const char *node, const char *text, struct dr_err *err);
    /* Writes an operation's progress into the store; see dr_store_publish. Optional. */
    enum dr_code (*publish)(void *impl, const char *spec, const char *state, struct dr_err *err);
    /* Surveys by the job's JSON and survey->options. NULL if filters are enough. */
    enum dr_code (*survey_spec)(void *impl, const char *spec, struct dr_survey *survey,
                                struct dr_err *err);
    /* Validates a text for `command`; see dr_store_check. Optional. */
    enum dr_code (*check)(void *impl, const char *node, const char *text, bool is_now,
                          struct dr_err *err);
    /* Appends to `tables` as sql/table/outline.h describes. */
    enum dr_code (*outline)(void *impl, const char *database, json_t *tables, struct dr_err *err);
    const struct dr_shard_ops *shard; /* shard_admin/shard.h; NULL: this store holds no shards */
    const struct dr_partition_ops *partition; /* store/partition.h */
    const struct dr_legal_ops *legal;         /* store/legal_hold.h; NULL: no work under a hold */
};

/* Find the adapter by the URL's scheme and open it. DR_INPUT for a bad URL, an unknown scheme or an
 * adapter that this build left out. DR_UNREACHABLE when the store does not answer. */
DR_MUST enum dr_code dr_store_open(const char *url, struct dr_store **out, struct dr_err *err);
/* Attaches `guards`, which may be NULL, to the store's SQL connections, and to those that it opens
 * later. Keeps the pointer. Fails if a connection does not pass their gate. */
DR_MUST enum dr_code dr_store_guard(struct dr_store *s, const struct dr_sqldb_guards *guards,
                                    struct dr_err *err);
/* dr_store_open, then dr_store_guard. *out is NULL after a failure. */
DR_MUST enum dr_code dr_store_open_guarded(const char *url, const struct dr_sqldb_guards *guards,
                                           struct dr_store **out, struct dr_err *err);
const struct dr_sqldb_guards *dr_store_guards(const struct dr_store *s); /* accepts NULL */
/* The connection of a store on one SQL server, for dr_sqldb_borrow; else NULL. Accepts NULL. */
struct dr_sqldb *dr_store_connection(const struct dr_store *s);
void dr_store_close(struct dr_store *s); /* accepts NULL */
uint32_t dr_store_can(const struct dr_store *s);

/* The schemes that users can type, separated by spaces. */
const char *dr_store_schemes(void);

/* Collections of `database`, their layout, indexes and counts of rows `filter` selects (NULL: all).
 * Reads only. Deterministic order (by name, chunks by bound). Destroy with dr_survey_destroy. */
DR_MUST enum dr_code dr_store_survey(struct dr_store *s, const char *database,
                                     const struct dr_filter *filter, struct dr_survey **out,
                                     struct dr_err *err);
/* The same for a caller that needs only one collection, named without its database. */
DR_MUST enum dr_code dr_store_survey_of(struct dr_store *s, const char *database, const char *only,
                                        const struct dr_filter *filter, struct dr_survey **out,
                                        struct dr_err *err);
/* The same where the request's own JSON says what is looked for (DR_CAN_KEY_LIST stores).
 * DR_UNSUPPORTED when the adapter knows only filters. */
DR_MUST enum dr_code dr_store_survey_spec(struct dr_store *s, const char *spec,
                                          struct dr_survey **out, struct dr_err *err);
/* The same with options other than zero. The adapter finds them in dr_survey.options. */
DR_MUST enum dr_code dr_store_survey_with(struct dr_store *s, const char *spec,
                                          const struct dr_survey_options *options,
                                          struct dr_survey **out, struct dr_err *err);
/* The layout's epoch now; compare with the planned one before each batch. */
DR_MUST enum dr_code dr_store_epoch(struct dr_store *s, const char *collection, uint64_t *epoch_out,
                                    struct dr_err *err);
DR_MUST enum dr_code dr_store_health(struct dr_store *s, const char *node, struct dr_health *out,
                                     struct dr_err *err);
/* The smallest request, in one round trip. Its time shows how long the store makes others wait.
 * With `waiters_out` it asks instead how many of them wait for a lock or a read; 0 if that is
 * hidden. */
DR_MUST enum dr_code dr_store_ping(struct dr_store *s, uint64_t *waiters_out, struct dr_err *err);
/* The number that a user's query returns. DR_UNSUPPORTED if the store has no such queries. */
DR_MUST enum dr_code dr_store_gauge(struct dr_store *s, const char *collection, const char *query,
                                    double *out, struct dr_err *err);
/* Exact number of items of the range. DR_UNSUPPORTED without DR_CAN_COUNT. */
DR_MUST enum dr_code dr_store_count(struct dr_store *s, const struct dr_range *range,
                                    uint64_t *rows_out, struct dr_err *err);
/* Resets the batch, and reads the next selected items after `from`. An empty batch has is_end if
 * the range is exhausted, or else looked > 0: candidates were tried, and none exists. Items are
 * always whole. NULL keys belong to the chunk that starts at MIN. In a hashed chunk drover computes
 * each item's hash, and a stored hash that differs is DR_CORRUPT, never skipped. */
DR_MUST enum dr_code dr_store_scan(struct dr_store *s, const struct dr_range *range,
                                   const struct dr_budget *budget, const struct dr_cursor *from,
                                   struct dr_batch *batch, struct dr_err *err);
/* Erase exactly these items, each only if it still is what was read (with values) or still lies in
 * the range and matches the filter (without). Repeating it erases nothing else. All or nothing per
 * node where the store can. DR_UNKNOWN when the outcome was not seen: dr_store_probe, then decide.
 * DR_STALE, with nothing erased, when the layout's epoch is no longer range->epoch. */
DR_MUST enum dr_code dr_store_erase(struct dr_store *s, const struct dr_range *range,
                                    const struct dr_batch *batch, struct dr_tally *tally_out,
                                    struct dr_err *err);
/* Erases all items from the cursor up to batch->after, or none. DR_OK with take->count 0: the store
 * has no such shortcut here, or the epoch has changed; scan and erase instead. DR_UNKNOWN when the
 * outcome was not seen. A store without transactions may erase a part before it fails: it then
 * returns DR_UNKNOWN with that part in take->count.
 *
 * An update has no other way: after DR_OK the batch says where to go on even if it is empty, and
 * DR_BUSY asks for a smaller one. */
DR_MUST enum dr_code dr_store_take(struct dr_store *s, const struct dr_range *range,
                                   struct dr_take *take, struct dr_err *err);
/* The items of another collection that go with the batch's, as chunks go with their file. The batch
 * may also hold such items, with values. `only_orphans` leaves out those whose owner exists.
 * out->collection is NULL if there are none. *out points into the batch's arena. */
DR_MUST enum dr_code dr_store_attached(struct dr_store *s, const struct dr_range *range,
                                       const struct dr_batch *batch, bool only_orphans,
                                       struct dr_range *out, struct dr_err *err);
/* Call after an erase whose outcome is unknown. DR_OK once a failover can no longer undo it, or if
 * the store cannot tell. DR_BUSY until then. May block for as long as a write. */
DR_MUST enum dr_code dr_store_confirm(struct dr_store *s, struct dr_err *err);
/* Call when a step is left before its end, since the handle may then be idle for long. Frees what
 * the server holds for the next scan. Accepts NULL. */
void dr_store_rest(struct dr_store *s);
/* Look, touch nothing: tally.same = still there as read, .absent = gone, .changed = different.
 *
 * An update's batch is judged whole. Set is_proven if its commit was acknowledged. It is committed
 * unless tally.is_undone, though without witnesses nothing shows that. DR_CONFLICT if unknown.
 * tally.conflicts counts the rows that were seen to lack the new values, also then. With
 * counts_rows, .absent have the new values, .same the old ones, and .changed neither. */
DR_MUST enum dr_code dr_store_probe(struct dr_store *s, const struct dr_range *range,
                                    const struct dr_batch *batch, struct dr_tally *tally_out,
                                    struct dr_err *err);
/* Restores items without overwriting anything, and reads them back. Counts tally.restored, .same
 * (an identical item exists, so repeating is harmless), .conflicts and .misfits. Each conflict and
 * misfit gets a `reject`, and does not block other items. Only range->node, ->collection and
 * ->restore are used. A failure that no item causes, such as a missing privilege, is an error. */
DR_MUST enum dr_code dr_store_restore(struct dr_store *s, const struct dr_range *range,
                                      const struct dr_batch *batch, struct dr_tally *tally_out,
                                      struct dr_err *err);
/* `node` NULL: the whole store, whose history is not asked for. What the login may not read is left
 * out. */
DR_MUST enum dr_code dr_store_identify(struct dr_store *s, const char *node,
                                       struct dr_store_identity *out, struct dr_err *err);
/* For a range whose items are archived. While planning: DR_REFUSED if they could not be put back,
 * which the store may rehearse in a transaction that it rolls back. With is_erased: DR_REFUSED if
 * items were left, because a scan with values leaves out those that could not come back. */
DR_MUST enum dr_code dr_store_check_undo(struct dr_store *s, const struct dr_range *range,
                                         struct dr_undo_check *check, struct dr_err *err);
/* Decodes a step's commands and runs them on a node. They are idempotent. */
DR_MUST enum dr_code dr_store_command(struct dr_store *s, const char *node, const char *text,
                                      struct dr_err *err);
/* The same for the commands that undo a step. `how` may be NULL. */
DR_MUST enum dr_code dr_store_recreate(struct dr_store *s, const char *node, const char *text,
                                       const struct dr_recreate *how, struct dr_err *err);

/* Keep the status records that a request asks for (its text is `spec`) true to `state`: a JSON
 * array of {"collection", "node", "status": "pending"|"in_progress"|"completed"|"failed", "total",
 * "done", "steps", "steps_done", "last": TEXT or null, "error": TEXT or null}. Absolute values:
 * repeating it is harmless. DR_OK where the store or the request knows no such records. */
DR_MUST enum dr_code dr_store_publish(struct dr_store *s, const char *spec, const char *state,
                                      struct dr_err *err);

/* Validate a command without running it: its form and the names in it (DR_INPUT, DR_REFUSED), and
 * with `is_now` also that the node answers (DR_UNREACHABLE) and that what it works on is there
 * (DR_NOT_FOUND). DR_OK where the adapter cannot tell. Changes nothing. Used on every command and
 * rollback command of a plan before it is stored, and on a rollback command before it is run. */
DR_MUST enum dr_code dr_store_check(struct dr_store *s, const char *node, const char *text,
                                    bool is_now, struct dr_err *err);

/* JSON of a range as stored in a step's command, and back (into the arena). */
json_t *dr_range_to_json(const struct dr_range *r);
DR_MUST enum dr_code dr_range_from_json(const json_t *j, struct dr_arena *a, struct dr_range *out,
                                        struct dr_err *err);
