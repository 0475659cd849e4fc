/* SPDX-License-Identifier: Apache-2.0 */
/* Rehearses the undo at planning: erases a few families, puts them back from their archived bytes
 * as a rollback would, and compares, in a transaction that is rolled back.
 *
 * A few families may have no row in some of the tables. Triggers are the usual reason for which a
 * row does not come back, so each table with triggers that was missed gets a round of its own. */
#include "jobs/sql/family/run_private.h"

#include <string.h>

#include "base/json_build.h"
#include "base/redact.h"
#include "data/decision.h"
#include "sql/rows/orphans.h"
#include "sql/rows/trial.h"

constexpr int FAMILIES_MAX = 3;
constexpr int ROWS_MAX = 200;
constexpr size_t BYTES_MAX = 4 * 1024 * 1024;
constexpr int ROUNDS_MAX = 50;

struct rehearsal {
    struct family_run *run;
    struct dr_warnings *warnings;
    struct family_rehearsal result;
    bool fires;
    const char *doubt; /* see dr_sql_trial */
    bool *is_tried;    /* for each table of the model */

    /* The round at hand. */
    struct family_table *root;
    bool is_erased, is_vetoed;
    const struct family_section *failed; /* of the first row that did not come back, or NULL */
    const char *key, *reason;            /* of that row */
    enum dr_reject_cause cause;
    const char *changed_table, *change; /* of the first row that a trigger has left different */
};

bool family_is_changed(const struct family_table *t)
{
    const struct family_link *l = t->links_up;
    while (l != nullptr && (l->action < FAMILY_SET_NULL || l->rows == 0)) {
        l = l->next_up;
    }
    return l != nullptr;
}

void family_tell_misfits(struct dr_warnings *warnings, const char *table, const char *reason)
{
    dr_report_permitted(warnings, DR_LOSS_INCOMPLETE_UNDO, "allow_misfits",
                        "rows of %s will be rejected in a rollback: %s", table, reason);
}

/* ---- triggers ---- */

/* What the job and its rollback run on the table. */
static unsigned events_of(const struct family_table *t)
{
    const unsigned deleting = t->rows > 0 ? DR_SQL_ON_DELETE | DR_SQL_ON_INSERT : 0;
    return deleting | (family_is_changed(t) ? DR_SQL_ON_UPDATE : 0);
}

static bool fires(const struct family_table *t)
{
    return dr_sql_table_fires_users(t->described, events_of(t));
}

static void note_numbers(struct rehearsal *h, const char *names)
{
    const char *known = h->result.used_numbers;
    if (names == nullptr || (known != nullptr && strstr(known, names) != nullptr)) {
        return;
    }
    h->result.used_numbers =
        known == nullptr ? names : dr_sql_format(&h->run->db.x, "%s, %s", known, names);
}

static void note_obstacle(struct rehearsal *h, const struct family_table *t, const char *why)
{
    if (h->result.obstacle == nullptr) {
        h->result.obstacle = dr_sql_format(&h->run->db.x, "%s: %s", t->shown, why);
    }
}

/* Sets h->fires, and the obstacle or the used numbers of the result. */
static void study_triggers(struct rehearsal *h)
{
    struct family_run *r = h->run;
    struct family_db *db = &r->db;
    const bool has_consent = dr_json_get_flag(r->job, "allow_triggers") && !r->assumes_consent;
    for (size_t i = 0; i < r->model->table_count; i++) {
        const struct family_table *t = r->model->table[i];
        struct dr_sql_trial trial = {};
        if (events_of(t) != 0 && family_is_connected(db)) {
            db->x.rc = dr_sql_trial_study(db->server, t->described, events_of(t), has_consent,
                                          db->x.arena, &trial, &db->err);
        }
        for (size_t n = 0; n < trial.emptied_count; n++) {
            const struct family_table *emptied =
                family_table_known(r->model, t->schema, trial.emptied[n]);
            if (emptied == nullptr || !emptied->is_purged) {
                dr_sql_trial_tell_loss(&trial, t->shown, trial.emptied[n], h->warnings,
                                       db->x.arena);
            }
        }
        if (trial.doubt != nullptr && h->doubt == nullptr) {
            h->doubt = dr_sql_format(&db->x, "%s: %s", t->shown, trial.doubt);
        }
        h->fires |= fires(t);
        note_numbers(h, trial.counters);
        if (trial.obstacle != nullptr) {
            note_obstacle(h, t, trial.obstacle);
        }
    }
    if (h->result.obstacle != nullptr) {
        h->result.used_numbers = nullptr;
    }
}

/* ---- one round ---- */

static void take_reject(void *arg, const struct family_section *s, const struct dr_reject *reject,
                        json_t *marks)
{
    struct rehearsal *h = arg;
    struct dr_arena *a = h->run->db.x.arena;
    if (reject->cause == DR_REJECT_TRIGGERED) { /* the row is back */
        if (h->change == nullptr) {
            h->changed_table = dr_arena_strdup(a, s->shown);
            h->change = dr_arena_strdup(a, reject->reason);
        }
    } else if (h->failed == nullptr) {
        h->failed = dr_arena_memdup(a, s, sizeof *s);
        h->cause = reject->cause;
        h->key = dr_arena_strdup(a, reject->key);
        h->reason = dr_arena_strdup(a, reject->reason);
    }
}

/* Tells the restorer of the frame's tables, as a rollback does from the journal. */
static void meet_sections(struct rehearsal *h, const json_t *schema)
{
    struct family_restorer *x = &h->run->restorer;
    x->purged = json_object();
    x->earlier = json_object();
    DR_JSON_EACH (section, json_object_get(schema, "sections")) {
        const char *shown = dr_json_get_text(section, "shown");
        json_t *entry =
            json_array_get(json_object_get(schema, "tables"), dr_json_get_count(section, "entry"));
        const struct family_table *t = family_table_known(
            h->run->model, dr_json_get_text(entry, "schema"), dr_json_get_text(entry, "table"));
        if (json_object_get(section, "reset") == nullptr) {
            dr_json_put(&x->purged, shown, json_incref(json_object_get(section, "rows")));
            dr_json_put(&x->earlier, shown, json_incref(entry));
            h->is_tried[t->number] = true;
        } else if (t->rows == 0) {
            h->is_tried[t->number] = true;
        }
    }
}

/* `schema` must outlive h->failed. */
static void put_back(struct rehearsal *h, const json_t *schema)
{
    struct family_run *r = h->run;
    struct family_db *db = &r->db;
    struct family_restorer *x = &r->restorer;
    const json_t *originals = r->frame.originals.groups;
    struct family_sections all = family_sections_parse(db, schema);
    family_restorer_fini(x);
    family_restorer_init(x, db, &(struct dr_restore){.mode = DR_RESTORE_WRITE});
    x->list = take_reject;
    x->arg = h;
    x->links = json_object_get(schema, "links");
    x->orphans = json_object_get(schema, DR_SQL_ORPHANS);
    x->is_rehearsal = true;
    x->is_part = r->stop == FAMILY_FULL;
    x->had_triggers = family_fires_triggers(r->model);
    x->disables_triggers = dr_json_get_flag(r->job, "undo_without_triggers");
    meet_sections(h, schema);
    family_sections_fill(db, &all, r->frame.item, r->frame.item_count);
    for (size_t i = 0; i < all.count; i++) {
        family_section_link(x, &all.at[i], x->links);
        if (all.at[i].reset != nullptr && json_object_get(x->purged, all.at[i].shown) != nullptr) {
            family_resets_note(x, &all.at[i]);
        }
    }
    family_mend_note(x, originals);
    family_mend_begin(x, originals, &all);
    family_restore(x, &all);
    if (h->fires && family_ok(db)) {
        note_numbers(h, dr_sql_trial_sequences(db->server, db->x.arena));
    }
    if (h->failed == nullptr && family_is_connected(db)) {
        db->x.rc = dr_sql_undo_check_deferred(db->server, &db->err);
    }
    family_mend(x, &all, "");
    if (family_ok(db) && dr_sql_loader_has_retried(x->loader)) {
        dr_warn(h->warnings, DR_WARN_ABOUT_UNDO, "in a rollback, " DR_SQL_RETRIED_WITHOUT_TRIGGERS);
    }
    x->links = x->orphans = nullptr;
    x->arg = nullptr;
}

/* Erases the first chosen rows of the root, or else the first that go with their parents. */
static void erase_first(struct rehearsal *h)
{
    struct family_run *r = h->run;
    struct family_table *t = h->root;
    struct family_db *db = &r->db;
    struct family_rows keys = {.table = t};
    const bool is_chosen = t->chosen > t->kept && t->key.count > 0;
    const char *reached = is_chosen ? nullptr : family_census_reached(r->model, t);
    if (t->key.count == 0) {
        family_purge_where(r, t, reached != nullptr ? reached : family_erasable(db, t, t->seed));
        return;
    }
    const char *source = is_chosen ? family_census_chosen(r->model, t)
                                   : dr_sql_format(&db->x, "%s WHERE %s", t->quoted, reached);
    family_rows_read(db, &keys,
                     dr_sql_format(&db->x, "SELECT %s FROM %s ORDER BY %s%s LIMIT %d",
                                   t->handle.text, source, t->key.text,
                                   t->is_cyclic ? " DESC" : "", /* the end of a chain */
                                   FAMILIES_MAX));
    family_indexes_prefer(r->model);
    const struct family_rows locked =
        family_handles(db, t, family_by_key(db, &keys), db->x.syntax->delete_lock);
    family_originals_read(r, &locked);
    family_purge_rows(r, locked);
}

static enum dr_code erase_and_put_back(void *arg, struct dr_err *err)
{
    struct rehearsal *h = arg;
    struct family_run *r = h->run;
    struct family_db *db = &r->db;
    r->with_archive = r->is_alone = true;
    r->rows_max = ROWS_MAX;
    r->bytes_max = BYTES_MAX;
    r->stop = FAMILY_GOING;
    family_frame_begin(r);
    erase_first(h);
    h->is_vetoed = (db->has_missed_rows && family_fires_triggers(r->model)) ||
                   dr_sql_trial_is_veto(db->server, h->fires, db->x.rc);
    family_originals_complete(r);
    if (h->fires && family_is_connected(db)) {
        db->x.rc = dr_sql_trial_end_purge(db->server, &db->err);
    }
    h->is_erased = family_ok(db) && r->stop != FAMILY_HEAVY && r->frame.item_count > 0;
    if (h->is_erased) {
        json_t *schema = family_frame_schema(r);
        dr_json_push(&r->model->entries, schema); /* keeps it as long as the model */
        put_back(h, schema);
    }
    return db->x.rc;
}

/* After the round's transaction: refuses the job, or warns if it allows misfits. */
static void judge_failure(struct rehearsal *h)
{
    struct family_run *r = h->run;
    struct family_db *db = &r->db;
    const struct family_table *root = h->root;
    const struct dr_sql_shape of_root = {.schema = root->schema, .table = root->name};
    const struct dr_sql_shape *shape = h->failed != nullptr ? &h->failed->shape : &of_root;
    const char *shown = h->failed != nullptr ? h->failed->shown : root->shown;
    struct dr_sql_remedy remedy = {};
    if (h->failed != nullptr && h->cause == DR_REJECT_PARENT_MISFIT) {
        remedy = dr_sql_trial_remedy_for_parent(r->restorer.had_triggers);
    } else if (family_is_connected(db) && (h->failed == nullptr || h->failed->reset == nullptr)) {
        db->x.rc = dr_sql_loader_find_remedy(r->restorer.loader, shape, DR_SQL_ON_INSERT,
                                             r->restorer.disables_triggers, db->x.arena, &remedy,
                                             &db->err);
    }
    if (dr_json_get_flag(r->job, "allow_misfits")) {
        const char *reason = remedy.text == nullptr
                                 ? h->reason
                                 : dr_sql_format(&db->x, "%s; %s", h->reason, remedy.text);
        family_tell_misfits(h->warnings, shown, reason);
        h->result.obstacle = "the trial has found rejected rows";
    } else if (family_ok(db)) {
        const char *rows = h->failed == nullptr
                               ? "rows"
                               : dr_sql_format(&db->x, "the row %.200s", dr_redact(h->key));
        const char *finding = dr_sql_format(
            &db->x, "a rollback could not put %s of %s back, as a trial has shown: %.300s", rows,
            shown, h->reason);
        db->x.rc = dr_sql_trial_refuse(finding, remedy, h->result.used_numbers, &db->err);
        (void)dr_withhold(&db->err, h->failed != nullptr ? h->key : nullptr, db->x.rc);
    }
}

/* Only a row that does not come back refuses the job. The purge itself deals with locks and the
 * like. Returns whether the round has succeeded. */
static bool run_round(struct rehearsal *h, struct family_table *root)
{
    struct family_run *r = h->run;
    struct family_db *db = &r->db;
    struct dr_sql_transaction trial = {
        .is_rehearsal = true, .change = erase_and_put_back, .arg = h};
    h->root = root;
    h->is_erased = h->is_vetoed = false;
    family_transact(db, &trial);
    if (h->is_vetoed && h->result.rows == 0 && !r->is_preview) {
        db->x.rc = dr_sql_trial_refuse_veto(root->shown, &db->err);
        return false;
    }
    const bool has_failed = h->is_erased && dr_sql_trial_has_failed(db->x.rc);
    const bool is_whole = h->is_erased && family_ok(db);
    const char *why = family_ok(db) ? "the first rows are too large or too many"
                                    : dr_sql_format(&db->x, "%s", db->err.msg);
    const struct dr_err_withheld withheld = db->err.withheld;
    if (!db->has_bad_text) {
        (void)family_result(db, nullptr);
    }
    if (h->failed != nullptr) {
        judge_failure(h);
        return false;
    }
    if (has_failed) {
        h->reason = why;
        judge_failure(h);
        (void)dr_withhold_from(&db->err, &withheld, db->x.rc);
        return false;
    }
    if (is_whole) {
        h->result.rows += r->frame.item_count;
    } else {
        note_obstacle(h, root, why);
    }
    return is_whole;
}

/* ---- all rounds ---- */

static struct family_table *first_chosen(const struct family_model *m)
{
    for (size_t n = 0; n < m->order_count; n++) {
        size_t i = m->is_whole ? n : m->order_count - 1 - n; /* whole tables have huge families */
        if (m->order[i]->chosen > m->order[i]->kept && m->order[i]->key.count > 0) {
            return m->order[i];
        }
    }
    return nullptr;
}

static bool can_be_root(struct family_model *m, const struct family_table *t)
{
    const bool is_chosen = t->chosen > t->kept && t->key.count > 0;
    return t->rows > 0 && (is_chosen || family_census_reached(m, t) != nullptr);
}

struct family_rehearsal family_rehearse(struct family_run *r, struct dr_warnings *warnings)
{
    struct family_model *m = r->model;
    struct family_table *root = first_chosen(m);
    struct rehearsal h = {.run = r,
                          .warnings = warnings,
                          .is_tried = family_alloc(&r->db, m->table_count, sizeof(bool))};
    if (root == nullptr) {
        return (struct family_rehearsal){.obstacle = "no selected row has a key"};
    }
    study_triggers(&h);
    bool goes_on = h.result.obstacle == nullptr && family_ok(&r->db) && run_round(&h, root);
    unsigned rounds = 1;
    for (size_t i = 0; goes_on && rounds < ROUNDS_MAX && i < m->order_count; i++) {
        struct family_table *t = m->order[m->order_count - 1 - i]; /* parents first */
        if (fires(t) && !h.is_tried[t->number] && can_be_root(m, t)) {
            goes_on = run_round(&h, t);
            rounds++;
        }
    }
    if (h.change != nullptr && family_ok(&r->db)) {
        const bool is_allowed = dr_json_get_flag(r->job, "allow_triggers") || !h.fires;
        r->db.x.rc =
            dr_sql_trial_judge_change(h.changed_table, h.change, is_allowed, warnings, &r->db.err);
    }
    for (size_t i = 0; i < m->table_count; i++) {
        if (fires(m->table[i]) && !h.is_tried[i]) {
            note_obstacle(&h, m->table[i], "the trial has not met its triggers");
        }
    }
    if (h.result.obstacle == nullptr) {
        h.result.obstacle = h.doubt;
    }
    return h.result;
}
