/* SPDX-License-Identifier: Apache-2.0 */
/* Witnesses are queries for sample rows of a frame, each with the count that it gives after the
 * commit. They tell whether a transaction in doubt has committed. */
#include "jobs/sql/family/run_private.h"

#include <string.h>

#include "base/json_build.h"
#include "engine/step/verdict.h"
#include "sql/rows/batch.h"

constexpr size_t VALUE_BYTES_MAX = 256;
constexpr int SPACING = 8;

static void add_equal(const struct family_column *c, const struct dr_value *v, struct dr_str *out)
{
    if (v->type == DR_V_NULL) {
        dr_str_addf(out, " AND %s IS NULL", c->quoted);
        return;
    }
    bool is_cast =
        c->table->dialect == DR_SQL_POSTGRES && !c->is_indexed; /* json has no equality */
    dr_str_addf(out, " AND %s%s = (", c->quoted, is_cast ? "::text" : "");
    dr_sql_table_add_literal(c->table, c->described, v, out);
    dr_str_addc(out, ')');
    if (is_cast) {
        dr_str_addf(out, "::%s::text", c->described->cast_type);
    }
}

static bool is_comparable(const struct family_db *db, const struct dr_sql_column *c,
                          const struct dr_value *v)
{
    bool is_opaque = db->x.dialect == DR_SQL_MARIADB &&
                     (c->logical == DR_LOGICAL_JSON || c->logical == DR_LOGICAL_OTHER);
    return !c->is_generated && !c->is_rowid && !is_opaque && v->type != DR_V_REAL &&
           (v->type <= DR_V_INT || v->len <= VALUE_BYTES_MAX);
}

/* The witnesses are rows 1, 8, 64 and so on of those with a key. A row without one is costly to
 * find and easily mistaken, so it serves only until a better one comes. */
static bool is_witness(struct family_frame *f, const struct family_table *t)
{
    if (!family_has_own_key(t)) {
        return f->rows == 1;
    }
    uint64_t n = ++f->keyed_rows;
    if (n == 1) {
        (void)json_array_clear(f->witnesses);
    }
    while (n % SPACING == 0) {
        n /= SPACING;
    }
    return n == 1;
}

void family_witness_offer(struct family_run *r, const struct family_table *t,
                          const struct family_layout *layout, const struct dr_value *value)
{
    struct dr_str sql = {};
    r->frame.rows++;
    if (!is_witness(&r->frame, t)) {
        return;
    }
    dr_str_addf(&sql, "SELECT 1 FROM %s WHERE 1 = 1", t->quoted);
    for (size_t k = 0; k < layout->columns.count; k++) {
        const struct family_column *c = layout->columns.at[k];
        if ((family_has_own_key(t) && family_columns_have(&t->key, c)) ||
            is_comparable(&r->db, c->described, &value[k])) {
            add_equal(c, &value[k], &sql);
        }
    }
    /* As a value, because SQLite's texts need not be UTF-8. A count of -1 is still to be made. */
    const char *text = dr_sql_keep(&r->db.x, &sql);
    const struct dr_value query = {.type = DR_V_TEXT, .data = text, .len = strlen(text)};
    dr_json_push(&r->frame.witnesses,
                 json_pack("[o, i]", dr_value_to_json(&query), family_has_own_key(t) ? 0 : -1));
}

static json_int_t ask(struct family_db *db, const json_t *witness, const char *lock)
{
    struct dr_value query = {};
    if (family_ok(db)) {
        db->x.rc = dr_value_from_json(json_array_get(witness, 0), db->x.arena, &query, &db->err);
    }
    dr_sql_number(&db->x, "%.*s%s", (int)query.len, family_cell(&query), lock);
    return (json_int_t)db->x.count;
}

void family_witness_complete(struct family_run *r)
{
    DR_JSON_EACH (witness, r->frame.witnesses) {
        if (json_integer_value(json_array_get(witness, 1)) < 0) {
            (void)json_integer_set(json_array_get(witness, 1), ask(&r->db, witness, ""));
        }
    }
}

/* The application may have changed witnesses since, so it has committed only if all of them are
 * gone. One that no longer fits its table says nothing. The lock waits for a COMMIT under way. */
bool family_witness_says_committed(struct family_db *db, const json_t *witnesses)
{
    bool is_gone = true;
    for (size_t i = 0; is_gone && family_ok(db) && i < json_array_size(witnesses); i++) {
        const json_t *witness = json_array_get(witnesses, i);
        family_begin(db);
        is_gone = ask(db, witness, db->x.syntax->delete_lock) <=
                  json_integer_value(json_array_get(witness, 1));
        if (db->x.rc == DR_NOT_FOUND || db->x.rc == DR_INPUT || family_is_refusal(db)) {
            (void)family_result(db, nullptr);
        }
        family_rollback(db);
    }
    return is_gone;
}

static void probe_section(struct family_restorer *x, const struct family_section *s,
                          struct dr_tally *tally)
{
    struct family_db *db = x->db;
    const struct dr_sql_part part = {&s->shape, s->row, s->count};
    family_look(x, &part);
    for (size_t i = 0; i < s->count; i++) {
        const struct dr_sql_row *row = &s->row[i];
        const bool is_changed =
            row->outcome == DR_ROW_REJECTED && row->reject.cause == DR_REJECT_KEY_TAKEN;
        tally->same += row->outcome == DR_ROW_SAME;
        tally->changed += is_changed;
        tally->absent += row->outcome != DR_ROW_SAME && !is_changed;
    }
    if (family_ok(db)) {
        db->x.rc = dr_sql_batch_add_witnesses(db->server, &part, db->x.arena, tally, &db->err);
    }
}

static enum dr_code probe_frame(void *arg, uint64_t n, struct dr_tally *tally, struct dr_err *err)
{
    struct family_run *r = arg;
    struct family_restorer x;
    const struct family_entry e = family_journal_read(r, n);
    struct family_sections all = family_sections_parse(&r->db, e.manifest);
    family_sections_fill(&r->db, &all, e.item, e.item_count);
    family_restorer_init(&x, &r->db, &(struct dr_restore){});
    family_begin(&r->db);
    for (size_t i = 0; dr_json_get_flag(e.manifest, "verdicts") && i < all.count; i++) {
        if (all.at[i].reset == nullptr) {
            probe_section(&x, &all.at[i], tally);
        }
    }
    family_rollback(&r->db);
    family_restorer_fini(&x);
    json_decref(e.manifest);
    return family_result(&r->db, err);
}

bool family_witness_finds_all(struct family_run *r, uint64_t n)
{
    struct dr_tally tally = {};
    struct dr_err err = {};
    const enum dr_code rc = family_ok(&r->db) ? probe_frame(r, n, &tally, &err) : DR_OK;
    if (rc != DR_OK && dr_code_retry(rc) != DR_RETRY_NEVER) {
        dr_sql_fail(&r->db.x, rc, "%s", err.msg);
    }
    return rc == DR_OK && tally.absent == 0 && tally.witnesses > 0;
}

void family_witness_judge(struct family_run *r)
{
    const struct dr_step_doubt doubt = {r->env,      r->lease, r->reader, r->writer,
                                        probe_frame, r,        false};
    struct dr_err err = {};
    const enum dr_code rc = family_ok(&r->db) ? dr_step_judge_frames(&doubt, &err) : DR_OK;
    if (rc != DR_OK) {
        dr_sql_fail(&r->db.x, rc, "%s", err.msg);
    }
}

enum dr_fate family_witness_find_fate(struct family_run *r)
{
    const struct dr_step_doubt frames = {r->env,      r->lease, r->reader, nullptr,
                                         probe_frame, r,        false};
    enum dr_fate fate = DR_FATE_UNKNOWN;
    struct dr_err err = {};
    const enum dr_code rc = dr_step_judge_fate(&frames, &fate, &err);
    if (rc != DR_OK) {
        dr_sql_fail(&r->db.x, rc, "%s", err.msg);
    }
    return fate;
}

bool family_witness_has_voided(const struct family_run *r, uint64_t n)
{
    return family_ok(&r->db) && n < dr_archive_frame_count(r->reader) &&
           dr_archive_frame_at(r->reader, n).verdict == DR_ARCHIVE_VOID;
}
