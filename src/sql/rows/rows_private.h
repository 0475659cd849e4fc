/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by the files of the loader. A run is a script, so its first failure sticks. */
#pragma once

#include "base/clock.h"
#include "base/set.h"
#include "sql/db/script.h"
#include "sql/rows/rows.h"
#include "sql/rows/trial.h"

/* ---- dialect.c ---- */

struct sql_rows_catalog {
    const char *code;    /* of the triggers and routines that a table may run; see triggers.c */
    const char *changes; /* numbers whose sum grows with each updated or deleted row, or NULL */
    const char *written; /* about a table that a trigger writes; see trial.c */
};
const struct sql_rows_catalog *sql_rows_catalog(enum dr_dialect dialect);
bool sql_rows_is_foreign(enum dr_dialect dialect, const char *engine); /* accepts NULL */

/* ---- literal.c ---- */

/* `charset` is that of a BLOB that holds text, or NULL. */
void sql_rows_add_literal(const struct dr_sql_table *t, const struct dr_sql_column *c,
                          const char *charset, const struct dr_value *v, struct dr_str *sql);
bool sql_rows_read_integer(const struct dr_value *v, int64_t *out); /* also from text */
void sql_rows_add_integer(int64_t number, struct dr_str *out);
void sql_rows_add_real(double number, struct dr_str *out); /* the shortest exact form */

/* ---- one call of the loader ---- */

/* An enum label that was renamed, and whose name a new label has now. */
struct sql_label {
    const struct sql_label *next;
    const char *name;
};

/* An archived column, and where it goes. */
struct sql_pair {
    const struct dr_sql_column *from;
    const struct dr_sql_column *to; /* NULL: nowhere */
    const char *charset;            /* of the values to write */
    const char *read;               /* gives today's value in the form of the archived one */
    const char *fill;               /* replaces NULL */
    const char *feeds;       /* a new column that stays wrong if this one is repaired, or NULL */
    const char *successor;   /* today's name of the column, if `to` is NULL and that is known */
    const char *zone_advice; /* if its conversion depends on the time zone, or NULL */
    const struct sql_label *reused;
    bool is_replaced;  /* its name now belongs to another column */
    bool needs_option; /* so restoring it takes an explicit option */
    bool is_written, is_compared;
    bool is_retyped;
    bool is_loose;      /* values are compared by their text, since the type may have changed */
    bool ignores_zeros; /* and without zeros at the end of a fraction */
    bool converts;
    bool is_foreign; /* archived by another kind of database */
};

struct sql_fill {
    const struct dr_sql_column *column;
    struct dr_value value;
};

struct sql_known;

/* Which of a table's triggers its owner disables. The others keep counters and derived values. */
enum sql_disabled {
    SQL_DISABLE_ALL,
    SQL_DISABLE_NON_WRITERS, /* and the unmirrored ones */
    SQL_DISABLE_RAISERS
};

/* An archived part, mapped to today's table. */
struct sql_target {
    const struct dr_sql_part *part;
    const char *shown; /* as archived */
    struct dr_fit_location location;
    bool is_quiet; /* it is only looked up, so its differences are not reported */
    struct sql_known *known;
    const struct dr_sql_table *table; /* NULL: it is missing */
    const char *from;                 /* how a SELECT names it */
    uint32_t pair_count, fill_count;
    struct sql_pair *pair; /* one for each column of the shape */
    struct sql_fill *fill;
    struct dr_sql_columns key, compared, written; /* indexes of pairs */
    const char *names;                            /* of the written and the filled columns */
    const char *obstacle;                         /* the reason why no row can come back */
    bool is_refused;                              /* that is not a change of the table's shape */
    bool is_key_enforced;
    bool may_collide;    /* different archived rows may now be equal, key and all */
    bool has_dropped;    /* archived values are left out */
    bool fires;          /* triggers or rules will run */
    bool has_added;      /* the archive and the options leave a column to the server */
    bool has_default;    /* such a column has a default that may be an expression */
    bool needs_triggers; /* to fill such a column, or one of a relative */
    bool is_looked_at;
    bool needs_reading;          /* what was written may differ from what was sent */
    enum sql_disabled disabled;  /* of `switches` */
    struct dr_sql_rows switches; /* the triggers that may be disabled for the write; see mute.c */
    const char *counters;        /* that its triggers may move in a dry run, or NULL */
    struct sql_item *item;
    size_t item_count;
    struct sql_relative *relative; /* see parents.c */
    size_t relative_count;
};

enum sql_state {
    SQL_TODO,
    SQL_HELD,
    SQL_WRITTEN,
    SQL_ASSUMED, /* a dry run could not write it, but a rollback would */
    SQL_SAME,
    SQL_REJECTED,
};

/* Distinguishes a row from identical ones; see remove.c. */
struct sql_copy {
    struct sql_copy *next;
    struct dr_value locator;
};

struct sql_cells;

/* What the other statements of its file have done to a row; see versions.h. */
struct sql_history {
    const struct sql_cells *earlier; /* the old values of the updates before this statement */
    bool is_updated_later;
    /* In a dry run, by the undo of the later statements: */
    const struct sql_cells *tried; /* the values that it would write, the last ones first */
    bool is_inserted;
    const char *hold; /* under which the inserted row would be, or NULL */
};

struct sql_item {
    struct dr_sql_row *row;
    struct sql_target *target;
    const struct dr_value *value; /* what is written: the row's, or a converted copy */
    size_t bytes;
    enum sql_state state;
    bool is_provisional; /* its state may be due to rows that are then taken back */
    bool is_keyless;
    bool is_claimed;     /* see check.c */
    bool blames_trigger; /* for its rejection */
    bool continues_ring; /* it must be written together with the item before it */
    enum dr_reject_cause cause;
    const char *reason;
    const char *hold;         /* see dr_reject */
    struct sql_item **parent; /* for each foreign key of its table: in this load, or NULL */
    size_t position;          /* on the stack of order.c; 0: not visited */
    struct sql_item *first;   /* the first item of the last scan that has its identity */
    struct sql_item *next;    /* and the next one */
    int64_t found;            /* equal rows that the last scan saw */
    struct sql_copy *copy;    /* those rows, newest first, if the scan had a locator */
    int32_t violation;        /* foreign key N - 1, or unique index -N - 1; 0: none */
    const struct sql_history *history; /* kept by sql_rows_history */
    bool *differs;                     /* if its key was seen with other values: for each pair */
};

struct sql_list {
    struct sql_item **at;
    size_t count;
};

struct sql_run {
    struct dr_sql_script x;
    struct dr_err err; /* of `x` */
    struct dr_sql_loader *loader;
    const struct dr_sql_load *load;

    size_t param_bytes; /* of the next statement */
    bool is_lenient;    /* MariaDB runs it without strict mode */
    bool is_local;      /* statements run in the server's time zone */
    bool is_writing;

    struct sql_target *target; /* one for each part */
    uint64_t packet_bytes;
    bool is_muted;      /* triggers are off */
    bool checks_itself; /* the server does not check foreign keys, so reading back does */
    bool has_links, has_text_links, has_rings;
    bool is_feed_off;
    bool fires_by_choice; /* triggers could be off, but make up for those of the purge */
    bool has_repaired;
    bool accepts_earlier;          /* a scan takes the old values of earlier statements for equal */
    uint64_t rows_seen;            /* by the last scan */
    const char *locator;           /* an expression that scans read as well, or NULL */
    const char *scan_end;          /* what follows their condition, or NULL */
    struct dr_sql_table *referred; /* while rows are removed: their table with its children */
};

/* ---- shape.c ---- */

/* As it stands in dr_sql_row_key. */
json_t *sql_rows_show_value(const struct dr_sql_column *c, struct dr_value v);

/* ---- absent.c ---- */

/* `restore` may be NULL. */
bool sql_rows_lacks_parent(const struct dr_restore *restore, const struct dr_sql_foreign_key *key);
/* Warns that a foreign key of the table is not tried. */
void sql_rows_assume_parents(struct sql_run *r, const struct sql_target *t);
/* Notes in restore->parents that the table gets rows back, and whether some were only assumed. */
void sql_rows_note_parents(struct sql_run *r, const struct sql_target *t);

/* ---- versions.c: none of these sends a statement, except the last ---- */

const struct sql_history *sql_rows_history(struct sql_run *r, struct sql_item *item); /* not NULL */
/* Fails the run with DR_BUSY if the other statements have yet to be read, and then sets `is_wanted`
 * in the restore's versions. */
bool sql_rows_is_updated_later(struct sql_run *r, struct sql_item *item);
/* Whether an earlier round may have undone an earlier update of the row too; and whether the column
 * had this value before such an update. */
bool sql_rows_may_be_further_back(struct sql_run *r, struct sql_item *item);
bool sql_rows_is_earlier_value(struct sql_run *r, struct sql_item *item, uint32_t pair,
                               const struct dr_value *value);
/* Whether a column that was read as `now` has `value`, once the later statements are undone. */
bool sql_rows_has_value(struct sql_run *r, struct sql_item *item, uint32_t pair,
                        const struct dr_value *value, const struct dr_value *now);
/* Whether a unique index other than the primary key may depend on the pair's column. */
bool sql_rows_is_unique(const struct sql_target *t, uint32_t pair);
/* In a dry run: whether the undo of a later statement would free a unique value of the item. */
bool sql_rows_is_freed(struct sql_run *r, const struct sql_item *item);
/* Note what a dry run has written. `replaced` has, by pair, the value that gave way to the archived
 * one, or NULL. */
void sql_rows_note_updated(struct sql_run *r, struct sql_item *item,
                           const struct dr_value *const *replaced);
/* Whether the undo of a later statement would also write columns that are not `replaced`. */
bool sql_rows_awaits_other_columns(struct sql_run *r, struct sql_item *item,
                                   const struct dr_value *const *replaced);
void sql_rows_note_inserted(struct sql_run *r, const struct sql_target *t); /* notes them too */

/* ---- run.c ---- */

void sql_rows_run_init(struct sql_run *r, struct dr_sql_loader *loader,
                       const struct dr_sql_load *load);
enum dr_code sql_rows_run_fini(struct sql_run *r, struct dr_err *err); /* returns the failure */
static inline bool sql_rows_ok(const struct sql_run *r)
{
    return r->x.rc == DR_OK;
}
/* Returns `is_there`. If it is false, fails the run because JSON could not be built. */
static inline bool sql_rows_have(struct sql_run *r, bool is_there)
{
    if (!is_there && sql_rows_ok(r)) {
        r->x.rc = dr_fail_text(&r->err);
    }
    return is_there;
}
void *sql_rows_alloc(struct sql_run *r, size_t count, size_t bytes_each); /* zeroed, or NULL */
const char *sql_rows_text(struct sql_run *r, const struct dr_value *v);   /* a copy; "" for NULL */
/* Appends a literal or a parameter to r->x.text. May set r->is_lenient for that statement. */
void sql_rows_add_value(struct sql_run *r, const struct dr_sql_table *t,
                        const struct dr_sql_column *c, const char *charset,
                        const struct dr_value *v);
void sql_rows_add_in_zone(struct sql_run *r, const struct sql_target *t, const struct sql_pair *p,
                          const struct dr_value *v); /* an archived value, also while is_local */
void sql_rows_add_cell(struct sql_run *r, const struct sql_item *item, uint32_t pair);
/* Runs r->x.text. If the server rejects it, the run goes on, and the code is returned. Any other
 * failure sticks, and is returned too. A savepoint keeps PostgreSQL's transaction usable. */
enum dr_code sql_rows_attempt(struct sql_run *r, dr_sqldb_row_fn row, void *arg);
#define SQL_TEXTS(...) ((const char *const[]){__VA_ARGS__, nullptr})
/* Appends `sql` to r->x.text, with parameters. */
void sql_rows_bind(struct sql_run *r, const char *sql, const char *const *texts);
/* Attempts r->x.text and then `sql` as one query, with parameters. Returns its text, or NULL. */
const char *sql_rows_ask(struct sql_run *r, const char *sql, const char *const *texts);
/* Enters the server's time zone, or returns to UTC. On PostgreSQL only inside a try. Sets
 * r->is_local. */
void sql_rows_use_zone(struct sql_run *r, bool is_local); /* the server's, or UTC again */
/* Enters the server's zone, unless `zone` is NULL, and returns how many of the first items may be
 * written now. MariaDB then takes instants as local times, so an item stays in UTC if one of
 * `pairs` lies in the hour that occurs twice. May ask the server. Leave with sql_rows_use_zone. */
size_t sql_rows_enter_zone(struct sql_run *r, const char *zone, struct sql_list items,
                           const struct dr_sql_columns *pairs);
/* Begins an attempt with a savepoint, where one is of use. */
void sql_rows_try(struct sql_run *r);
/* Ends an attempt. Returns false if a row made it fail: see r->x.refusal. It is rolled back in that
 * case, and also without `is_wanted`. Any other failure sticks. */
bool sql_rows_end_try(struct sql_run *r, bool is_wanted);
/* If a row caused the failure, clears it and returns true. */
bool sql_rows_ignore_error(struct sql_run *r);
void sql_rows_reject(struct sql_item *item, enum dr_reject_cause cause, const char *reason);
/* Rejects the item for r->x.refusal. In a dry run it becomes ASSUMED instead, perhaps with a
 * warning, if a real rollback would have its parent or would free its unique value. */
void sql_rows_reject_refused(struct sql_run *r, struct sql_item *item);
void sql_rows_reject_altered(struct sql_run *r, struct sql_item *item, const struct sql_pair *p);
/* The target's items in that state. The list is in the run's arena. */
struct sql_list sql_rows_select(struct sql_run *r, const struct sql_target *t,
                                enum sql_state state);

/* ---- triggers.c ---- */

enum sql_verb { SQL_UPDATES, SQL_SETS_NEW, SQL_INSERTS, SQL_DELETES };

/* One assignment, INSERT or DELETE in the code of a trigger. */
struct sql_write {
    enum sql_verb verb;
    const char *table, *column;           /* the first ones that it names; `column` may be "" */
    const char *tables, *columns, *value; /* pieces of the code */
    bool is_clock, is_count;
};

/* What the triggers for one event may do. */
struct sql_effects {
    struct sql_write *at;
    size_t count, room;
    bool is_unclear;     /* some code is hidden, or builds its statements */
    bool is_conditional; /* some code with an UPDATE has IF, WHEN or AND */
    bool draws_numbers;  /* from a sequence */
    bool notifies;       /* the application, by NOTIFY */
    const char *outside; /* what they run that may act outside the transaction, or NULL */
    /* The code of BEFORE triggers, which have many ways to set a value. If unclear, all code. */
    const char *words;
};

struct sql_trigger {
    const char *name;
    struct sql_effects effects;
};

struct sql_triggers {
    struct sql_effects insert, update, delete;
    struct sql_trigger *inserter; /* each of the table's INSERT triggers by itself */
    size_t inserter_count;
    struct sql_effects any; /* of an INSERT into any table */
    bool is_read, is_any_read;
};

/* Leaves `any` out. Both ask the server once, and keep the answer in `k`. */
const struct sql_triggers *sql_rows_read_triggers(struct sql_run *r, struct sql_known *k);
const struct sql_effects *sql_rows_read_any_triggers(struct sql_run *r, struct sql_known *k);

/* ---- effects.c ---- */

enum sql_setting { SQL_LEAVES, SQL_STAMPS /* with the current time */, SQL_DERIVES };

enum sql_setting sql_rows_sets(const struct sql_effects *e, const char *table, const char *column);
/* Whether an UPDATE trigger sets the column of today's table, or is hidden and may set that time.
 * May ask the server. */
bool sql_rows_is_moved_by_update(struct sql_run *r, const struct sql_target *t,
                                 const struct dr_sql_column *c);
/* `table` may be NULL for any. */
bool sql_rows_does(const struct sql_effects *e, enum sql_verb verb, const char *table);
/* Whether the triggers may set a column of the row for which they fire. */
bool sql_rows_fills(const struct sql_effects *e, const char *table, const char *column);
/* Whether they first set `source` in that row, and then compute `column` from it. */
bool sql_rows_derives_from_overwritten(const struct sql_effects *e, const char *table,
                                       const char *column, const char *source);
/* Whether they cannot have moved the application's data into `child` for a new row of `t`. */
bool sql_rows_only_adds(const struct sql_effects *e, const struct sql_effects *opposite,
                        const struct dr_sql_table *t, const char *child);
/* Whether a write of an INSERT trigger makes up for what the DELETE triggers do. */
bool sql_rows_makes_up_for(const struct sql_write *w, const struct sql_effects *purge);
/* Whether the INSERT triggers write what the DELETE triggers delete or update, times aside. */
bool sql_rows_has_counterpart(const struct sql_triggers *all, const struct sql_target *t);
/* Reports what the triggers of a purge and of its undo write, but for the new row of `table`. */
void sql_rows_report_effects(struct sql_run *r, const struct sql_target *t,
                             const struct sql_effects *purge, const struct sql_effects *undo,
                             const char *table);

/* ---- loader.c ---- */

struct sql_known {
    struct sql_known *next;
    struct dr_sql_table *table;
    struct sql_triggers triggers;
    uint64_t stamp;
    uint64_t call;       /* in which the stamp was last compared */
    bool is_sampled;     /* a load has compared its new columns with the oldest rows */
    bool has_rows_there; /* the last load met some, so the next one looks before it writes */
    bool has_other_rows; /* the same for an undo that met rows without the update's values */
    bool has_asked_engine, is_innodb;
};

struct dr_sql_loader {
    struct dr_sqldb *db;
    struct sql_known *known;
    size_t known_count;
    uint64_t call;
    bool is_muted;             /* by dr_sql_loader_mute */
    dr_mono_ms mute_denied_at; /* 0: it was not */
    bool has_retried_without_triggers;
    bool has_untried_rows; /* a dry run has left rows out, to which later ones may refer */
    struct dr_sql_gate gate;
};

/* Has each description checked again when it is next used, and frees some if there are many. */
void sql_rows_begin_call(struct dr_sql_loader *loader);
/* Today's description of the table, or NULL. `must_lock` blocks DDL until the transaction ends. May
 * read the description into the loader, and free an outdated one. A missing table does not fail the
 * run. The check and the lock happen only the first time in each call of the loader. */
struct sql_known *sql_rows_know(struct sql_run *r, const char *schema, const char *name,
                                bool must_lock);
/* Makes the scans of the target wait for transactions that have deleted its rows. Sets r->scan_end,
 * or else locks the table and shortens the transaction's lock_timeout. */
void sql_rows_await_writers(struct sql_run *r, const struct sql_target *t);

/* ---- mute.c ---- */

/* Whether triggers can be switched off for all tables, by a setting of the session. May ask the
 * server, and remembers a denial in the loader. */
bool sql_rows_can_mute(struct sql_run *r);
/* Switches the triggers, and on PostgreSQL the checks of foreign keys, and sets r->is_muted. Switch
 * them off only if sql_rows_can_mute allows it. */
void sql_rows_mute(struct sql_run *r, bool is_muted);
/* Call it before any table is locked. If the load may disable triggers on PostgreSQL, it waits for
 * an advisory lock, and holds that until the transaction ends. */
void sql_rows_await_other_workers(struct sql_run *r);
/* Whether the load and the login may disable the table's triggers. If so, sets t->switches. */
bool sql_rows_may_disable(struct sql_run *r, struct sql_target *t, enum dr_sql_event event);
/* The INSERT triggers that still fire while those are disabled, or NULL. */
const char *sql_rows_name_firing(struct sql_run *r, const struct sql_target *t);
/* Warns of a second try without triggers, and notes that for dr_sql_loader_has_retried. */
void sql_rows_warn_of_retry(struct sql_run *r, const struct sql_target *t);
/* Disables or enables t->switches, if there are any. They must be on again before a commit. Its
 * ALTER TABLE keeps other writers out, and makes deferred constraints immediate, until the
 * transaction ends. */
void sql_rows_switch_triggers(struct sql_run *r, const struct sql_target *t, bool is_on);
struct dr_sql_remedy sql_rows_find_remedy(struct sql_run *r, const struct dr_sql_table *t,
                                          enum dr_sql_event event, bool is_disabling);
/* How to keep the INSERT triggers that are about to fire from doing so. */
const char *sql_rows_advise_against(struct sql_run *r, const struct sql_target *t);
/* Adds the remedy to the reasons of those items of one target that a trigger has kept out. */
void sql_rows_add_remedies(struct sql_run *r, struct sql_list items, enum dr_sql_event event);

/* ---- orphans.c ---- */

/* On SQLite, rejects the items whose parent by this key has gone since they were archived. It only
 * warns if the archive has no record of orphans, or if a dry run has left the parents out. */
void sql_rows_reject_orphans(struct sql_run *r, const struct sql_target *t,
                             const struct dr_sql_foreign_key *key, struct sql_list items);

/* ---- trial.c ---- */

struct dr_sql_trial sql_rows_study_trial(struct sql_run *r, struct sql_known *k, unsigned events);
/* Before a dry run writes: false, with a warning, if triggers could do something for good. Sets
 * t->counters. */
bool sql_rows_may_try(struct sql_run *r, struct sql_target *t, enum dr_sql_event event);
void sql_rows_tell_used_numbers(struct sql_run *r, const struct sql_target *t); /* afterwards */

/* ---- held.c ---- */

struct dr_sql_held sql_rows_read_held(struct sql_run *r, const struct dr_sql_table *t);
void sql_rows_watch_held(struct sql_run *r, const struct dr_sql_table *t); /* see dr_sql_gate */
/* Locks the rows with the keys of these items of one target, and rejects the held ones. Overwrites
 * the items' `next`. Fails the run with DR_REFUSED if a held row matches no item. */
void sql_rows_reject_held(struct sql_run *r, struct sql_list items);
/* The same for the one row of which r->x.text selects held->name. */
void sql_rows_reject_if_held(struct sql_run *r, const struct dr_sql_held *held,
                             struct sql_item *item);

/* ---- fit.c ---- */

/* Finds the table of t->part, and fills the target with its pairs, fills and key. Adds the
 * differences to the restore, unless t->is_quiet. Sets t->obstacle if no row can come back, and
 * leaves t->table NULL if the table is missing. `must_lock` is as in sql_rows_know. */
void sql_rows_fit(struct sql_run *r, struct sql_target *t, bool must_lock);
/* Today's table for an archived name, which may have a schema of its own; or NULL. */
const struct dr_sql_table *sql_rows_find_table(struct sql_run *r, const char *schema,
                                               const char *table);
/* Whether the options leave a new column to the server. */
bool sql_rows_is_open(const struct sql_target *t, const struct dr_sql_column *c);
/* The index of the pair that leads to the column, or -1. */
int sql_rows_pair_of(const struct sql_target *t, const struct dr_sql_column *c);

/* ---- decide.c ---- */

/* Adds a reason why no row of the table can come back. */
void sql_rows_add_obstacle(struct sql_run *r, struct sql_target *t, const char *reason);
/* Unless the restore has recorded this decision about the table or its `column`, adds it to the
 * differences and to the target's obstacle. */
void sql_rows_require_decision(struct sql_run *r, struct sql_target *t,
                               const struct dr_restore *restore, const char *topic,
                               const char *column, const char *text);
/* The same with the decision's whole name. */
void sql_rows_require_named(struct sql_run *r, struct sql_target *t,
                            const struct dr_restore *restore, const char *name, const char *column,
                            const char *text);
/* Each of these two may require one. `firing` names the INSERT triggers that will run. */
void sql_rows_judge_column(struct sql_run *r, struct sql_target *t,
                           const struct dr_restore *restore, const struct sql_pair *p);
void sql_rows_judge_triggers(struct sql_run *r, struct sql_target *t, const char *firing);
/* Whether an INSERT trigger would repeat its work, and makes up for nothing that the purge did. */
bool sql_rows_is_unmirrored(struct sql_run *r, const struct sql_target *t, const char *trigger);
/* sequence.c: requires one if a sequence might give out the ids of the part's rows again, because
 * this login cannot move it. */
void sql_rows_judge_sequences(struct sql_run *r, struct sql_target *t);

/* ---- migration.c ---- */

/* Sets `successor` and `is_replaced`. False if using the column of that name needs an option. May
 * ask the server. */
bool sql_rows_trace_column(struct sql_run *r, const struct sql_target *t, struct sql_pair *p);
/* Sets `zone_advice` and `reused`, and warns of what may go wrong with a pair that is written. */
void sql_rows_study_pair(struct sql_run *r, const struct sql_target *t, struct sql_pair *p);
/* The value for a new column that no option or trigger fills. NULL leaves it to the server, unless
 * *is_null_out is set. May ask the server, and warn. */
const char *sql_rows_study_added(struct sql_run *r, const struct sql_target *t,
                                 const struct dr_sql_column *c, bool *is_null_out);
/* Why the table of that name must not get the rows without an option, or NULL. May ask the server,
 * and warn instead. */
const char *sql_rows_trace_table(struct sql_run *r, const struct sql_target *t);
bool sql_rows_is_same_table(const struct sql_target *t); /* as far as the catalog shows */
/* composite.c: moves the fields in the items' values to today's attributes of the type, and rejects
 * an item that does not fit or would lose a field. */
void sql_rows_follow_attributes(struct sql_run *r, struct sql_target *t, uint32_t pair);
bool sql_rows_has_computed_default(const struct dr_sql_column *c);

/* ---- certain.c ---- */

/* A write is certain to be exact if the table and its pairs are plain, and no value may be
 * replaced. The first may ask the server. */
bool sql_rows_is_plain_table(struct sql_run *r, const struct sql_target *t, enum dr_sql_event event,
                             size_t row_count);
bool sql_rows_is_plain_pair(const struct sql_run *r, const struct sql_pair *p);
/* MariaDB silently turns NULL into the time, or the next number, in some NOT NULL columns. */
bool sql_rows_may_replace(const struct sql_run *r, const struct sql_pair *p,
                          const struct dr_value *v);

/* ---- compare.c ---- */

struct dr_value sql_rows_trim(const struct dr_value *v); /* 1.50 to 1.5, 1.0 to 1 */
/* Appends bytes that are the same for two values of the pair if the values are equal. */
void sql_rows_add_canonical(const struct sql_run *r, const struct sql_pair *p,
                            const struct dr_value *v, struct dr_str *out);
bool sql_rows_is_equal(struct sql_run *r, const struct sql_pair *p, const struct dr_value *a,
                       const struct dr_value *b);

/* Items by a hash of 128 bits. A zeroed struct is empty. */
struct sql_index {
    struct dr_set hashes;
    struct sql_item **item; /* by the index of the hash */
    size_t room;
    struct dr_str bytes; /* the caller fills it with what is to be hashed */
};
void sql_rows_index_fini(struct sql_index *x);
/* Returns the item that has x->bytes, after adding `item` if there is none. `item` may be NULL.
 * Clears x->bytes. */
struct sql_item *sql_rows_index_find(struct sql_index *x, struct sql_item *item);

/* ---- convert.c ---- */

/* Replaces one of item->value, in a copy. The archived values stay as they are: a reject shows
 * their key. */
void sql_rows_set_value(struct sql_run *r, struct sql_item *item, uint32_t pair, struct dr_value v);
/* Makes the items' values ready to be written, and rejects those that cannot be. Sets the items'
 * `bytes`, and may change how a pair is read and compared. For a retyped column it may ask the
 * server, and create and drop temporary tables. */
void sql_rows_convert(struct sql_run *r, struct sql_target *t);

/* ---- foreign.c ---- */

/* Gives the values of a pair from another kind of database the form that this one reads. Replaces
 * the pair's `read` and `charset`, and rejects an item whose text cannot be converted. */
void sql_rows_translate(struct sql_run *r, struct sql_target *t, uint32_t pair);
/* False unless the column holds floats, and the value is the text of a finite one. */
bool sql_rows_read_float(const struct dr_sql_column *c, const struct dr_value *v,
                         struct dr_value *out);

/* ---- scan.c ---- */

/* Reads the table, and sets `first`, `next`, `found`, `copy`, `violation` and `differs` of the
 * items, and r->rows_seen. With r->checks_itself it locks the parents, and may warn. */
void sql_rows_scan(struct sql_run *r, const struct sql_target *t, struct sql_list items);
/* Appends a SELECT up to its condition. It gives one value for each pair up to the last that is
 * read, since a table of SQLite may have as many columns as a result. Then the violation, if the
 * loader checks for one, or the locator. It warns of a foreign key that it leaves out of that
 * check. */
void sql_rows_add_select(struct sql_run *r, const struct sql_target *t);
/* SQLite: sets `found` or `differs` by the row that has the item's rowid. */
void sql_rows_scan_rowid(struct sql_run *r, struct sql_item *item, uint32_t rowid_pair);
void sql_rows_add_key_match(struct sql_run *r, const struct sql_item *item);
/* The first items, at least one, whose keys fit into one statement; and the condition for them. */
struct sql_list sql_rows_first_keys(struct sql_list items);
/* The same, or more if their keys are consecutive integers. Falling ones must be reversed for
 * sql_rows_add_keys. */
struct sql_list sql_rows_first_keys_or_run(struct sql_list items, bool is_falling);
void sql_rows_add_keys(struct sql_run *r, struct sql_list items);

/* ---- remove.c ---- */

/* Sets r->locator, and perhaps r->scan_end. */
void sql_rows_choose_locator(struct sql_run *r, const struct dr_sql_table *t);
/* Appends " IN (the items' locators)". With `is_ctid`, only the part of PostgreSQL's that the
 * server can look up. */
void sql_rows_add_locators(struct sql_run *r, struct sql_list items, bool is_ctid);
/* Deletes an equal row for each of the target's items that has one, and makes those SAME. Fails the
 * run as dr_sql_unload says. */
void sql_rows_remove(struct sql_run *r, struct sql_target *t);

/* ---- check.c ---- */

/* Makes the items that are there already SAME, and rejects those whose key is taken. A missing row
 * with `is_held` becomes HELD. Sets the rows' `copies`, t->is_looked_at and the loader's
 * `has_rows_there`. */
void sql_rows_look(struct sql_run *r, struct sql_target *t);
/* After the server has refused the item as a duplicate: reads the table, and makes the item SAME if
 * its row is there, or corrects the reject if its key is taken or a trigger is to blame. */
void sql_rows_explain_duplicate(struct sql_run *r, struct sql_item *item);
/* Like sql_rows_scan, after updating the rows to put back what triggers have changed, as far as
 * that is possible. A repair sets r->has_repaired, and on SQLite may leave triggers off. */
void sql_rows_scan_and_repair(struct sql_run *r, const struct sql_target *t, struct sql_list items);
/* The same for the items that are to do. The last try rejects those that still differ. */
void sql_rows_mend(struct sql_run *r, const struct sql_target *t, bool is_last_try);
/* Reads the written items back, and repairs them if it can. Rejects the others, and returns how
 * many they are. In a table with transactions their copies are still there. Without transactions,
 * an altered copy is deleted if its key is enforced. */
size_t sql_rows_verify(struct sql_run *r, struct sql_target *t);

/* ---- order.c ---- */

/* Sets the items' parents, r->has_links and r->has_text_links. */
void sql_rows_link(struct sql_run *r);
/* The items that are to be written, parents first. Sets their `position` and `continues_ring`, and
 * r->has_rings. An item is returned only once in a run. */
struct sql_list sql_rows_order(struct sql_run *r, bool is_transactional);
/* Rejects or defers items whose parent will not be restored. True if one is written already. */
bool sql_rows_inherit(struct sql_run *r, struct sql_list items);

/* ---- insert.c ---- */

/* Whether the server derives values for the target's rows, and so must write them in its zone. */
const char *sql_rows_zone_of(const struct sql_run *r,
                             const struct sql_target *t); /* for INSERT; NULL: UTC */
/* Writes the items, which are in order. A failure leaves some of them written. It leaves their
 * states alone, but may set `needs_reading` and r->is_feed_off, switch SQLite's triggers, and
 * delete the children that triggers make (side_effects.c). */
void sql_rows_insert(struct sql_run *r, struct sql_list items);

/* ---- side_effects.c ---- */

bool sql_rows_names_one_row(const struct dr_sql_foreign_key *k, const struct dr_sql_table *parent);
/* The condition for the children, or with `is_up` the parents, of `rows` ("TABLE WHERE ..."). If
 * that is NULL, of the items. */
const char *sql_rows_join(struct sql_run *r, const struct dr_sql_foreign_key *k, bool is_up,
                          const char *rows, struct sql_list items);
/* Call these around the INSERT of one table's items; the second only if the first returns true. The
 * first only reads. The second deletes the rows that triggers have just made for the items in
 * purged tables, unless it is in doubt. */
bool sql_rows_watch_side_effects(struct sql_run *r, struct sql_list items, int64_t *changes_out);
void sql_rows_delete_side_effects(struct sql_run *r, struct sql_list items, int64_t changes);

/* ---- parents.c ---- */

struct sql_watch;
/* Sets t->relative, and perhaps t->needs_triggers. */
void sql_rows_find_relatives(struct sql_run *r, struct sql_target *t);
bool sql_rows_has_relative(const struct sql_target *t, const char *table);
/* Whether the row with the item's key differs only by what the triggers of its children do. */
bool sql_rows_is_only_touched(struct sql_run *r, const struct sql_item *item);
/* Before and after the items are written. The first locks and reads the relatives' rows. The second
 * updates those that have changed, overwrites r->has_repaired, and may leave triggers off. */
struct sql_watch *sql_rows_watch_relatives(struct sql_run *r);
void sql_rows_repair_relatives(struct sql_run *r, struct sql_watch *first);

/* ---- sequence.c ---- */

/* Moves the table's sequences past the restored ids and those of misfits. No rollback undoes
 * that. */
void sql_rows_advance_sequences(struct sql_run *r, const struct sql_target *t);

/* ---- sweep.c ---- */

/* Writes the items that the server takes, and rejects the others. Returns how many it wrote. Sets
 * their states, and may call sql_rows_look for their targets. */
size_t sql_rows_sweep(struct sql_run *r, struct sql_list items);
