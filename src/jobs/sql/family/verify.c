/* SPDX-License-Identifier: Apache-2.0 */
/* The last step: looks for every collected key again, and writes the certificate. It fails
 * unless that says "verified". It changes nothing in the database, so an interrupted try starts
 * over. */
#include "jobs/sql/family/run_private.h"

#include <inttypes.h>

#include "archive/keys/keys.h"
#include "base/fault.h"
#include "base/json_build.h"
#include "engine/archive_registry/certificate.h"
#include "engine/queue/legal_holds.h"
#include "sql/text/stored_moment.h"
#include "sql/walk/sight.h"

constexpr size_t WHEN_BYTES = 40;
constexpr int KEYS_PER_BATCH = 2500;

static void check_keys(struct family_run *r, const struct family_rows *keys)
{
    uint64_t present = dr_sql_count(&r->db.x, "SELECT count(*) FROM %s WHERE %s",
                                    keys->table->quoted, family_by_key(&r->db, keys));
    r->present += present;
    r->matching += present > 0 ? family_keys_matching(r, keys) : 0;
}

/* A row that is not found may only be hidden. A tenant's plan may have accepted a table that shows
 * no row, so that counts only if the table had rows. */
static void check_sight(struct family_run *r, const struct family_table *t, bool had_rows)
{
    const struct dr_stored_moment moment = dr_stored_moment_of(r->job);
    const bool is_chosen =
        moment.is_present && t == family_model_table(r->model, dr_json_get_text(r->job, "table"));
    if (t->described->has_row_security && (is_chosen || had_rows) && family_ok(&r->db)) {
        r->db.x.rc = dr_sql_sight_check(r->db.server, t->described,
                                        is_chosen ? moment.sight : nullptr, &r->db.err);
    }
}

static uint64_t count_selected(const struct family_model *m)
{
    uint64_t count = 0;
    dr_sql_enter_zone(&m->db->x, m->zone);
    for (size_t i = 0; i < m->order_count; i++) {
        const struct family_table *t = m->order[i];
        if (t->seed != nullptr) {
            count +=
                dr_sql_count(&m->db->x, "SELECT count(*) FROM %s WHERE %s", t->quoted, t->seed);
        }
    }
    dr_sql_leave_zone(&m->db->x, m->zone);
    return count;
}

/* Rows without a key cannot be looked up, and would count as written later. Under row security they
 * may instead be rows that DELETE has passed over. */
static uint64_t count_passed_over(const struct family_model *m)
{
    uint64_t count = 0;
    for (size_t i = 0; i < m->order_count; i++) {
        const struct family_table *t = m->order[i];
        if (t->seed != nullptr && t->key.count == 0 && t->described->may_hide_rows) {
            count += dr_sql_count(&m->db->x, "SELECT count(*) FROM %s WHERE %s", t->quoted,
                                  family_erasable(m->db, t, t->seed));
        }
    }
    return count;
}

static json_t *tables_json(const struct family_run *r)
{
    json_t *tables = json_array();
    for (size_t i = 0; i < r->model->table_count; i++) {
        const struct family_table *t = r->model->table[i];
        json_int_t changed = (json_int_t)dr_json_get_count(r->state.changed, t->shown);
        if (t->is_purged || changed > 0) {
            dr_json_push(&tables,
                         json_pack("{s:s, s:I, s:I}", "table", t->shown, "deleted",
                                   (json_int_t)dr_json_get_count(r->state.deleted, t->shown),
                                   "changed", changed));
        }
    }
    return tables;
}

static json_t *head_json(const struct family_run *r)
{
    char when[WHEN_BYTES];
    const json_t *tenant = json_object_get(r->job, "tenant");
    const char *schema = r->db.x.is_pg ? r->model->database : nullptr;
    const char *database =
        schema != nullptr ? dr_sqldb_info(r->db.server)->database : r->model->database;
    const bool is_private = dr_uid_is_private(r->lease->op_uid);
    json_t *facts = json_pack("{s:I, s:s*, s:s, s:s*}", "operation", (json_int_t)r->lease->op_id,
                              "note", is_private ? nullptr : dr_json_get_text(r->job, "note"),
                              "database", database, "schema", schema);
    struct dr_op op;
    if (is_private && dr_queue_op(r->env->queue, r->lease->op_id, &op, nullptr) == DR_OK &&
        op.parent_id != 0) {
        dr_json_put(&facts, "part_of", json_integer(op.parent_id));
    }
    dr_json_put(&facts, "selection",
                is_private          ? json_string("the rows of an erased person")
                : tenant != nullptr ? json_sprintf("%s = %s", dr_json_get_text(tenant, "column"),
                                                   dr_json_get_text(tenant, "value"))
                                    : family_selection_json(r));
    dr_json_put(&facts, "started",
                json_string(dr_wall_text(r->state.started_at, when, sizeof when)));
    dr_json_put(&facts, "ended", json_string(dr_wall_text(dr_wall_now(), when, sizeof when)));
    dr_json_put(&facts, "archived_for_rollback", json_boolean(r->with_archive));
    return facts;
}

/* A hold may be younger than the collected keys, so the census is taken again. Returns how many of
 * the keys that still match are not kept by anything. */
static uint64_t count_remaining(struct family_run *r, uint64_t *held_out)
{
    struct family_model *m = r->model;
    const bool is_whole = m->is_whole;
    uint64_t free_rows = 0;
    if (!m->has_holds) {
        return r->matching;
    }
    m->is_whole = false;
    family_slices_attach_stored(r);
    family_census_choose(m);
    dr_sqldb_unpin(r->db.server);
    m->is_whole = is_whole;
    for (size_t i = 0; i < m->order_count; i++) {
        free_rows += m->order[i]->chosen - m->order[i]->kept;
    }
    *held_out = family_legal_total(m);
    if (family_ok(&r->db)) {
        r->db.x.rc = dr_queue_note_held(r->env->queue, r->lease, *held_out, &r->db.err);
    }
    return free_rows < r->matching ? free_rows : r->matching;
}

static void certify(struct family_run *r, struct dr_step_report *report)
{
    uint64_t chosen = 0;
    uint64_t kept = 0;
    uint64_t held = 0;
    family_keys_totals(r, &chosen, &kept);
    for (size_t i = 0; i < r->model->order_count; i++) {
        check_sight(r, r->model->order[i], chosen == 0); /* the plan has seen rows */
    }
    (void)family_journal_inspect(r);
    const bool has_lost_commits = family_journal_has_lost_commits(r);
    const uint64_t selected = count_selected(r->model);
    const uint64_t passed_over = count_passed_over(r->model);
    const uint64_t remaining = count_remaining(r, &held) + passed_over;
    const uint64_t matching = r->matching + passed_over;
    const bool is_verified = !has_lost_commits && remaining == 0 && r->state.orphans == 0;
    if (!family_ok(&r->db)) {
        return;
    }
    report->late = selected > kept + matching ? selected - kept - matching : 0;
    const struct {
        const char *name;
        uint64_t count;
    } counts[] = {
        {"chosen", chosen},
        {"kept", kept + matching - remaining},
        {"held", held},
        {"no_longer_selected", r->present > r->matching ? r->present - r->matching : 0},
        {"remaining", remaining},
        {"orphans", (uint64_t)r->state.orphans},
        {"selected_later", report->late},
        {"deleted", (uint64_t)r->state.done},
    };
    DR_AUTO(json) json_t *facts = r->model->is_whole ? json_object() : head_json(r);
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        dr_json_put(&facts, counts[i].name, json_integer((json_int_t)counts[i].count));
    }
    dr_json_put(&facts, "verified", json_boolean(is_verified));
    if (r->model->may_miss_links) {
        dr_json_put(&facts, "not_checked",
                    json_string("tables that the database user may not see"));
    }
    for (size_t i = 0; i < r->model->order_count; i++) {
        if (r->model->order[i]->described->may_hide_rows) {
            dr_json_put(&facts, "not_checked", json_string("rows that row security hides"));
        }
    }
    dr_json_put(&facts, "tables", tables_json(r));
    if (family_have(&r->db, facts != nullptr) && family_ok(&r->db) && !r->model->is_whole) {
        r->db.x.rc = dr_certificate_write(r->env->queue, r->lease->op_id, facts, &r->db.err);
    }
    dr_fault_point("family.certified");
    if (!is_verified) {
        dr_sql_fail(
            &r->db.x, DR_CONFLICT,
            "the purge could not be verified: %" PRIu64 " selected rows and %" PRIu64
            " orphans remain, because rows that must stay refer to them now, row security keeps "
            "them, or the server has lost commits; stop this operation and run the job again",
            remaining, (uint64_t)r->state.orphans);
    }
}

static bool is_certified(struct family_run *r)
{
    DR_AUTO(json) json_t *facts = nullptr;
    if (r->model->is_whole) { /* it gets no certificate, but its keys are gone */
        (void)family_keys_at_end(r);
        return (r->db.x.rc == DR_NOT_FOUND || r->db.x.rc == DR_CORRUPT) &&
               family_result(&r->db, nullptr) != DR_OK;
    }
    r->db.x.rc = dr_certificate_read(r->env->queue, r->lease->op_id, &facts, &r->db.err);
    return dr_json_get_flag(facts, "verified");
}

bool family_verify_batch(struct family_run *r, struct dr_step_report *report)
{
    /* Without an archive the keys are removed at the end, so the check cannot be repeated. */
    bool is_checked = !r->with_archive && is_certified(r);
    if (!is_checked && !family_keys_at_end(r)) {
        struct family_rows keys = family_keys_next(r, KEYS_PER_BATCH);
        if (keys.count > 0 && keys.table->key.count > 0) {
            check_keys(r, &keys);
        }
        if (keys.count > 0) {
            check_sight(r, keys.table, true);
        }
        family_keys_advance(r, keys.count);
        return false;
    }
    if (!is_checked) {
        certify(r, report);
    }
    if (!r->with_archive && family_ok(&r->db)) {
        r->db.x.rc = dr_archive_remove(&r->env->archive, nullptr, &r->db.err);
        dr_sql_ignore_error(&r->db.x, DR_REFUSED); /* Object Lock; expiry removes the rest */
    }
    return true;
}
