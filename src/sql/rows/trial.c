/* SPDX-License-Identifier: Apache-2.0 */
/* A trial must meet the triggers that the real rollback will meet, but must not do anything for
 * good. Code in the server's own language is rolled back with its transaction. The exceptions are
 * what it calls in other languages, the tables without transactions that it writes, and the numbers
 * that it draws. The first two forbid the trial. Numbers only leave a gap, so they are named. */
#include "sql/rows/trial.h"

#include <strings.h>

#include <text/sql/rows/postgres_outside.sql.h>
#include <text/sql/rows/postgres_partition_triggers.sql.h>
#include <text/sql/rows/postgres_used_sequences.sql.h>

#include "base/array.h"
#include "base/words.h"
#include "data/consent.h"
#include "data/decision.h"
#include "sql/rows/rows_private.h"
#include "sql/text/sqltext.h"
#include "sql/walk/undo_check.h"

enum { WRITTEN_LACKS_TRANSACTIONS, WRITTEN_HAS_COUNTER };

static void add_counter(struct dr_str *counters, const char *what, const char *name)
{
    if (!dr_sql_has_name(dr_str_text(counters), name)) {
        dr_str_addf(counters, "%s%s %s", counters->len > 0 ? ", " : "", what, name);
    }
}

static bool is_auto_increment(const struct dr_sql_table *t, const char *column)
{
    const struct dr_sql_column *c = dr_sql_table_column(t, column);
    return t->dialect == DR_SQL_MARIADB && c != nullptr &&
           dr_is_same_text(c->default_sql, "DEFAULT");
}

/* Returns what the triggers do that no rollback takes back, or NULL. Appends to `counters`. */
static const char *study_event(struct sql_run *r, const struct dr_sql_table *t,
                               const struct sql_effects *e, struct dr_str *counters)
{
    if (e->outside != nullptr) {
        return dr_sql_format(&r->x, "its triggers run %s, which may act outside the transaction",
                             e->outside);
    }
    if (e->draws_numbers && !r->x.is_pg) {
        add_counter(counters, "the sequences in the triggers of", t->name);
    }
    for (const struct sql_write *w = e->at; w < e->at + e->count; w++) {
        if (w->verb == SQL_SETS_NEW) {
            if (is_auto_increment(t, w->column)) {
                add_counter(counters, "the AUTO_INCREMENT of", w->table);
            }
            continue;
        }
        sql_rows_bind(r, sql_rows_catalog(r->x.dialect)->written,
                      SQL_TEXTS(w->table, t->schema, w->tables));
        const struct dr_sql_rows found = dr_sql_send_rows(&r->x);
        if (found.count > 0 && found.at[0][WRITTEN_LACKS_TRANSACTIONS].number > 0) {
            return dr_sql_format(&r->x, "its triggers write to %s, which may not roll back",
                                 w->table);
        }
        if (found.count > 0 && found.at[0][WRITTEN_HAS_COUNTER].number > 0 &&
            w->verb == SQL_INSERTS) {
            add_counter(counters, "the AUTO_INCREMENT of", w->table);
        }
    }
    return nullptr;
}

/* A trigger can reach such a function in too many ways to follow: through dynamic SQL, a cascade,
 * or the trigger of another table. So any use of one in the database counts. */
static const char *find_outside_function(struct sql_run *r)
{
    const char *name = r->x.is_pg ? dr_sql_string(&r->x, "%s", postgres_outside_sql) : nullptr;
    if (name == nullptr) {
        return nullptr;
    }
    return dr_sql_format(&r->x, "its triggers may reach %s, which can act outside the transaction",
                         name);
}

struct dr_sql_trial sql_rows_study_trial(struct sql_run *r, struct sql_known *k, unsigned events)
{
    struct dr_sql_trial trial = {};
    struct dr_str counters = {};
    if (r->x.dialect == DR_SQL_SQLITE || !dr_sql_table_fires_users(k->table, events)) {
        return trial;
    }
    trial.obstacle = find_outside_function(r);
    if (trial.obstacle != nullptr) {
        return trial;
    }
    const struct sql_triggers *all = sql_rows_read_triggers(r, k);
    /* What an INSERT trigger has changed is repaired with an UPDATE. */
    trial.obstacle = study_event(r, k->table, &all->update, &counters);
    if (trial.obstacle == nullptr && (events & DR_SQL_ON_INSERT) != 0) {
        trial.obstacle = study_event(r, k->table, &all->insert, &counters);
    }
    if (trial.obstacle == nullptr && (events & DR_SQL_ON_DELETE) != 0) {
        trial.obstacle = study_event(r, k->table, &all->delete, &counters);
    }
    const char *names = dr_sql_keep(&r->x, &counters);
    trial.counters = names[0] != '\0' ? names : nullptr;
    return trial;
}

static const char *find_plain_obstacle(const struct dr_sql_table *t, unsigned events,
                                       bool has_consent)
{
    if (t->dialect == DR_SQL_SQLITE) { /* nothing there outlasts a rollback */
        return nullptr;
    }
    if (t->hypertable.has_compressed_chunks) {
        return "it would decompress chunks";
    }
    for (const struct dr_sql_trigger *g = t->trigger; g < t->trigger + t->trigger_count; g++) {
        const bool fires = g->is_enabled && (g->events & events) != 0;
        if (fires && g->is_ours && t->hypertable.time_column == nullptr) {
            return "drover's own triggers would copy the changes";
        }
        if ((dr_sql_trigger_guarded_events(g) & events) != 0 && !has_consent) {
            return "it would run triggers";
        }
    }
    return nullptr;
}

/* A table that triggers fill again, such as a search index, loses nothing. A parent that they make
 * anew has still lost its other values and children. */
static void find_emptied(const struct dr_sql_table *t, const struct sql_triggers *all,
                         unsigned events, struct dr_arena *a, struct dr_sql_trial *out)
{
    const bool is_deleting = (events & DR_SQL_ON_DELETE) != 0;
    const struct sql_effects *job = is_deleting ? &all->delete : &all->update;
    const struct sql_effects *undo = is_deleting ? &all->insert : &all->update;
    for (const struct sql_write *w = job->at; w < job->at + job->count; w++) {
        const bool is_refilled =
            sql_rows_does(undo, SQL_INSERTS, w->table) || sql_rows_does(job, SQL_INSERTS, w->table);
        bool is_new =
            w->verb == SQL_DELETES && (!is_refilled || dr_sql_table_has_parent(t, w->table));
        for (size_t i = 0; i < out->emptied_count; i++) {
            is_new = is_new && strcasecmp(out->emptied[i], w->table) != 0;
        }
        if (is_new) {
            DR_ARRAY_GROW_IN(a, out->emptied, out->emptied_count, out->emptied_room);
            out->emptied[out->emptied_count++] = dr_arena_strdup(a, w->table);
        }
    }
}

static const char *find_doubt(struct sql_run *r, const struct dr_sql_table *t, unsigned events,
                              struct dr_arena *a)
{
    if (!t->is_partitioned) {
        return nullptr;
    }
    sql_rows_bind(r, postgres_partition_triggers_sql, SQL_TEXTS(t->schema, t->name));
    dr_sql_bind_int(&r->x, events & ~(unsigned)DR_SQL_ON_DELETE);
    const struct dr_sql_rows found = dr_sql_send_rows(&r->x);
    if (found.count == 0) {
        return nullptr;
    }
    return dr_arena_printf(a, "the trial may have missed the triggers of its partition %s",
                           dr_sql_cell(&found, 0, 0));
}

enum dr_code dr_sql_trial_study(struct dr_sqldb *db, const struct dr_sql_table *t, unsigned events,
                                bool has_consent, struct dr_arena *a, struct dr_sql_trial *out,
                                struct dr_err *err)
{
    *out = (struct dr_sql_trial){.obstacle = find_plain_obstacle(t, events, has_consent)};
    if (!dr_sql_table_fires_users(t, events)) {
        return DR_OK;
    }
    struct dr_sql_loader *loader = dr_sql_loader_create(db);
    struct sql_known known = {.table = (struct dr_sql_table *)t};
    struct sql_run r;
    sql_rows_run_init(&r, loader, nullptr);
    find_emptied(t, sql_rows_read_triggers(&r, &known), events, a, out);
    if (out->obstacle == nullptr) {
        out->doubt = find_doubt(&r, t, events, a);
        const struct dr_sql_trial trial = sql_rows_study_trial(&r, &known, events);
        if (trial.obstacle != nullptr) {
            out->obstacle = dr_arena_strdup(a, trial.obstacle);
        } else if (trial.counters != nullptr) {
            out->counters = dr_arena_strdup(a, trial.counters);
        }
    }
    const enum dr_code rc = sql_rows_run_fini(&r, err);
    dr_sql_loader_destroy(loader);
    return rc;
}

void dr_sql_trial_tell_loss(struct dr_sql_trial *trial, const char *table, const char *emptied,
                            struct dr_warnings *warnings, struct dr_arena *a)
{
    dr_report_permitted(
        warnings, DR_LOSS_INCOMPLETE_UNDO, "allow_triggers",
        "a trigger of %s deletes rows of %s, which a rollback does not bring back; if they are "
        "its children, a purge archives them with --with-children and --relation",
        table, emptied);
    trial->doubt =
        dr_arena_printf(a, "a trigger deletes rows of %s, which no archive holds", emptied);
}

enum dr_code dr_sql_trial_judge_change(const char *table, const char *reason, bool allows_triggers,
                                       struct dr_warnings *warnings, struct dr_err *err)
{
    if (!allows_triggers) {
        return DR_REFUSE_WITHOUT(DR_CONSENT_TRIGGERS, err,
                                 "%s: a row did not come back whole in a trial: %s; set "
                                 "‹allow_triggers›: true to accept that",
                                 table, reason);
    }
    dr_warn(warnings, DR_WARN_ABOUT_UNDO, "a row of %s in a trial: %s", table, reason);
    return DR_OK;
}

bool dr_sql_trial_is_veto(const struct dr_sqldb *db, bool fires, enum dr_code rc)
{
    if (fires && rc == DR_DENIED && dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES) {
        return true; /* its triggers run with the login's privileges */
    }
    return rc != DR_OK && rc != DR_NOMEM && dr_sqldb_refusal(db).kind == DR_REFUSAL_TRIGGER;
}

enum dr_code dr_sql_trial_refuse_veto(const char *table, struct dr_err *err)
{
    const struct dr_err cause = *err;
    if (cause.code == DR_DENIED) {
        return dr_fail_from(
            err, DR_REFUSED, &cause,
            "%s: in a trial, its triggers lacked a privilege (%.400s); grant it to this login",
            table, cause.msg);
    }
    return dr_fail_from(
        err, DR_REFUSED, &cause,
        "%s: in a trial, a trigger got in the way of the first rows (%.400s); change "
        "the trigger, or leave such rows out of the condition. If it waits for other rows to go "
        "first, name them with --with-children and --relation",
        table, cause.msg);
}

enum dr_code dr_sql_trial_end_purge(struct dr_sqldb *db, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    if (x.is_pg) {
        dr_sql_exec(&x, "SET CONSTRAINTS ALL IMMEDIATE");
        dr_sql_exec(&x, "SET CONSTRAINTS ALL DEFERRED");
    }
    return x.rc;
}

const char *dr_sql_trial_sequences(struct dr_sqldb *db, struct dr_arena *a)
{
    struct dr_err ignored = {};
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, a, &ignored);
    if (!x.is_pg) {
        return nullptr;
    }
    dr_sql_exec(&x, "SAVEPOINT drover_sequences");
    const char *names = dr_sql_string(&x, "%s", postgres_used_sequences_sql);
    if (dr_sql_ignore_error(&x, DR_DENIED)) { /* some hosts hide pg_locks */
        dr_sql_exec(&x, "ROLLBACK TO SAVEPOINT drover_sequences");
    }
    dr_sql_exec(&x, "RELEASE SAVEPOINT drover_sequences");
    return names;
}

bool dr_sql_trial_has_failed(enum dr_code rc)
{
    return rc == DR_DENIED || rc == DR_CONFLICT || rc == DR_EXISTS || rc == DR_INPUT ||
           rc == DR_NOT_FOUND;
}

struct dr_sql_remedy dr_sql_trial_remedy_for_parent(bool had_triggers)
{
    static const char text[] = "check for a DELETE trigger that deletes the parent too";
    return (struct dr_sql_remedy){.text = had_triggers ? text : nullptr};
}

enum dr_code dr_sql_trial_refuse(const char *finding, struct dr_sql_remedy remedy,
                                 const char *used_numbers, struct dr_err *err)
{
    const bool has_used = dr_or_empty(used_numbers)[0] != '\0';
    return DR_REFUSE_WITHOUT(remedy.is_option ? DR_CONSENT_UNDO_WITHOUT_TRIGGERS
                                              : DR_CONSENT_MISFITS,
                             err, "%s; %s, " DR_SQL_MISFIT_OPTIONS "%s%s", finding,
                             remedy.text != nullptr ? remedy.text : "correct that",
                             has_used ? ". The trial may have used up a few numbers of " : "",
                             dr_or_empty(used_numbers));
}

/* ---- the dry run of a rollback ---- */

static void warn(struct sql_run *r, const struct sql_target *t, const char *text)
{
    if (sql_rows_ok(r)) {
        r->x.rc = dr_restore_warn(r->load->restore, t->shown, nullptr,
                                  dr_sql_format(&r->x, "%s: %s", t->shown, text), &r->err);
    }
}

bool sql_rows_may_try(struct sql_run *r, struct sql_target *t, enum dr_sql_event event)
{
    const struct dr_sql_trial trial =
        t->fires ? sql_rows_study_trial(r, t->known, event) : (struct dr_sql_trial){};
    if (trial.obstacle != nullptr) {
        warn(r, t,
             dr_sql_format(&r->x, "the dry run has tried no row, because %s", trial.obstacle));
    }
    t->counters = trial.obstacle == nullptr ? trial.counters : nullptr;
    return trial.obstacle == nullptr;
}

void sql_rows_tell_used_numbers(struct sql_run *r, const struct sql_target *t)
{
    const char *names = t->counters;
    if (r->x.is_pg && sql_rows_ok(r) && (t->fires || t->has_default)) {
        names = dr_sql_trial_sequences(r->x.db, r->x.arena);
    }
    if (names != nullptr) {
        warn(r, t, dr_sql_format(&r->x, "the dry run may have used up numbers of %s", names));
    }
}
