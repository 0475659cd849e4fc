/* SPDX-License-Identifier: Apache-2.0 */
/* Puts archived rows back without overwriting anything.
 *
 * A row whose key or unique value is taken is a conflict, and so is everything that belonged to it:
 * the children of an old user must not appear under a new user with the same id. */
#include "jobs/sql_family/run_private.h"

#include <inttypes.h>
#include <string.h>

#include "base/hash.h"
#include "base/json_build.h"
#include "engine/undo/conflicts.h"

enum { STATEMENT_BYTES = 256 * 1024, STATEMENT_PARAMS = 2000, LITERAL_BYTES_MAX = 8192 };

/* ---- conflicts ---- */

static const char parent_lost[] = "its parent was not put back";

/* Equal for a parent (by l->to) and its children (by l->from). 0 if a value is missing. */
static uint64_t hash_reference(const struct fam_link *l, const struct fam_rows *rows, size_t i,
                               const struct fam_columns *columns)
{
    for (size_t k = 0; k < columns->count; k++) {
        if (rows->at[i][columns->at[k]->number].type <= DR_V_NULL) {
            return 0;
        }
    }
    uint64_t hash = dr_fnv1a(fam_rows_hash(rows, i, columns), l->to.text, strlen(l->to.text));
    return dr_fnv1a(hash, l->parent->quoted, strlen(l->parent->quoted));
}

/* A row without a key is identified by its references, or else by its first column. */
static bool is_identifying(const struct fam_table *t, const struct fam_column *c)
{
    if (fam_has_own_key(t)) {
        return fam_columns_have(&t->key, c);
    }
    for (const struct fam_link *l = t->links_up; l != NULL; l = l->next_up) {
        if (fam_columns_have(&l->from, c)) {
            return true;
        }
    }
    return t->links_up == NULL && c->number == 0;
}

static void list_conflict(struct fam_run *r, const struct fam_rows *rows, size_t i,
                          const char *reason)
{
    const struct fam_table *t = rows->table;
    if (r->state.is_void) { /* these rows were never deleted, so they may have changed */
        return;
    }
    json_t *key = json_object();
    for (size_t k = 0; k < t->all.count; k++) {
        if (is_identifying(t, t->all.at[k])) {
            dr_json_put(&key, t->all.at[k]->name, dr_value_to_json(&rows->at[i][k]));
        }
    }
    dr_conflicts_add(&r->conflicts, t->shown, key, reason);
    r->state.conflicts++;
}

/* Gives up a row, and with it all that refers to the row. */
static void lose(struct fam_run *r, const struct fam_rows *rows, size_t i, const char *reason)
{
    list_conflict(r, rows, i, reason);
    for (const struct fam_link *l = rows->table->links; l != NULL && !r->state.is_void;
         l = l->next) {
        uint64_t hash = hash_reference(l, rows, i, &l->to);
        if (hash != 0 && fam_hashes_add(&r->db, &r->lost, hash)) {
            dr_json_push(&r->frame.lost, json_integer((json_int_t)hash));
        }
    }
}

static struct fam_rows read_existing(struct fam_db *db, const struct fam_rows *rows)
{
    struct fam_table *t = rows->table;
    struct fam_rows there = {.table = t, .is_whole = true};
    fam_rows_read(
        db, &there,
        fam_text(db, "SELECT %s FROM %s WHERE %s", t->all.text, t->quoted, fam_by_key(db, rows)));
    return there;
}

void fam_restore_note_taken(struct fam_run *r, const struct fam_rows *parents)
{
    struct fam_rows there = read_existing(&r->db, parents);
    for (const struct fam_link *l = parents->table->links; l != NULL; l = l->next) {
        for (size_t i = 0; i < there.count; i++) {
            uint64_t hash = hash_reference(l, &there, i, &l->to);
            if (hash != 0) {
                fam_hashes_add(&r->db, &r->taken, hash);
            }
        }
    }
}

static bool has_losses(const struct fam_run *r)
{
    return r->lost.count + r->taken.count > 0;
}

static bool meets_when(struct fam_db *db, const struct fam_link *l, const struct dr_value *row)
{
    const char *name;
    json_t *wanted;
    json_object_foreach((json_t *)l->when_values, name, wanted)
    {
        const struct dr_value *v = &row[fam_column_need(db, l->child, name)->number];
        const char *text = v->type == DR_V_INT ? fam_text(db, "%" PRId64, v->i)
                                               : fam_text(db, "%.*s", (int)v->len, fam_cell(v));
        if (strcmp(text, json_string_value(wanted)) != 0) {
            return false;
        }
    }
    return true;
}

static bool has_lost_parent(struct fam_run *r, const struct fam_rows *rows, size_t i)
{
    for (const struct fam_link *l = rows->table->links_up; l != NULL && has_losses(r);
         l = l->next_up) {
        uint64_t hash = hash_reference(l, rows, i, &l->from);
        if ((fam_hashes_have(&r->lost, hash) || fam_hashes_have(&r->taken, hash)) &&
            meets_when(&r->db, l, rows->at[i])) {
            return true;
        }
    }
    return false;
}

/* Removes the rows that `settle` has dealt with. True if there were any. */
static bool sift(struct fam_run *r, struct fam_section *first,
                 bool (*settle)(struct fam_run *r, const struct fam_section *one))
{
    bool is_changed = false;
    for (struct fam_section *s = first; s != NULL; s = s->next) {
        size_t left = 0;
        for (size_t i = 0; fam_ok(&r->db) && i < s->rows.count; i++) {
            if (!settle(r,
                        &(struct fam_section){fam_rows_slice(&s->rows, i, 1), s->columns, NULL})) {
                s->rows.at[left++] = s->rows.at[i];
            }
        }
        is_changed = is_changed || left < s->rows.count;
        s->rows.count = left;
    }
    return is_changed;
}

static bool lose_row(struct fam_run *r, const struct fam_section *one)
{
    lose(r, &one->rows, 0, "a unique index, foreign key or check refuses it");
    return true;
}

static bool lose_if_orphan(struct fam_run *r, const struct fam_section *one)
{
    if (!has_lost_parent(r, &one->rows, 0)) {
        return false;
    }
    lose(r, &one->rows, 0, parent_lost);
    return true;
}

/* For a row without a key in a void frame. Looking for it is costly, so that is done only if other
 * rows of the frame were missing after all. */
static bool was_never_deleted(struct fam_run *r, const struct fam_section *one)
{
    return r->frame.rows == 0 ||
           fam_number(&r->db, "%s LIMIT 1",
                      fam_journal_lookup(r, one->rows.table, &one->columns, one->rows.at[0])) > 0;
}

/* Removes the rows whose key exists. They are conflicts unless the row there is the same. */
static void sift_existing(struct fam_run *r, struct fam_section *s)
{
    struct fam_db *db = &r->db;
    struct fam_table *t = s->rows.table;
    struct fam_columns compared = {0};
    struct fam_hashes known = {0};
    size_t left = 0;
    if (!fam_has_own_key(t)) {
        sift(r, r->state.is_void ? s : NULL, was_never_deleted);
        return;
    }
    struct fam_rows there = read_existing(db, &s->rows);
    if (there.count == 0) {
        return;
    }
    for (size_t i = 0; i < s->columns.count; i++) {
        struct fam_column *c = s->columns.at[i];
        fam_columns_add(db, &compared, c->is_rowid || c->is_generated ? NULL : c);
    }
    for (size_t i = 0; i < there.count; i++) {
        fam_hashes_add(db, &known, fam_rows_hash(&there, i, &t->key));
        fam_hashes_add(db, &known, ~fam_rows_hash(&there, i, &compared));
    }
    for (size_t i = 0; i < s->rows.count; i++) {
        if (!fam_hashes_have(&known, fam_rows_hash(&s->rows, i, &t->key))) {
            s->rows.at[left++] = s->rows.at[i];
        } else if (!fam_hashes_have(&known, ~fam_rows_hash(&s->rows, i, &compared))) {
            lose(r, &s->rows, i, "another row has its key");
        }
    }
    s->rows.count = left;
    dr_free(known.slot);
}

static bool has_parent(struct fam_db *db, const struct fam_link *l, struct fam_rows one)
{
    struct dr_str condition = {0};
    fam_add_in(db, &l->to, &one, &l->from, &condition);
    return fam_number(db, "SELECT count(*) FROM %s WHERE %s", l->parent->quoted,
                      fam_take(db, &condition)) > 0;
}

/* Removes the rows whose parent neither exists nor is about to come back. Among those to come,
 * only numbers can be looked up here: texts are equal by the server's collation. */
static void sift_parentless(struct fam_run *r, const struct fam_section *first,
                            struct fam_section *s, const struct fam_link *l)
{
    struct fam_hashes known = {0};
    size_t left = 0;
    while (first != NULL && first->rows.table != l->parent) {
        first = first->next;
    }
    if (l->parent->unfit != NULL ||
        (first != NULL && (l->to.count > 1 || !l->to.at[0]->is_number))) {
        return;
    }
    for (size_t i = 0; first != NULL && i < first->rows.count; i++) {
        fam_hashes_add(&r->db, &known, hash_reference(l, &first->rows, i, &l->to));
    }
    for (size_t i = 0; i < s->rows.count; i++) {
        uint64_t hash = hash_reference(l, &s->rows, i, &l->from);
        if (hash == 0 || fam_hashes_have(&known, hash) ||
            has_parent(&r->db, l, fam_rows_slice(&s->rows, i, 1))) {
            fam_hashes_add(&r->db, &known, hash);
            s->rows.at[left++] = s->rows.at[i];
        } else {
            lose(r, &s->rows, i, "its parent is missing");
        }
    }
    s->rows.count = left;
    dr_free(known.slot);
}

/* For rows that go in together: MariaDB does not check them, and PostgreSQL refuses all for one. */
static void check_parents(struct fam_run *r, struct fam_section *first)
{
    for (struct fam_section *s = first; s != NULL; s = s->next) {
        for (const struct fam_link *l = fam_model_parents(r->model, s->rows.table); l != NULL;
             l = l->next) {
            sift_parentless(r, first, s, l);
        }
    }
}

/* ---- statements that a constraint may refuse ---- */

static void begin_attempt(struct fam_db *db)
{
    fam_exec(db, "SAVEPOINT attempt");
}

/* Returns how the attempt ended. A violated constraint does not stick. */
static enum dr_code end_attempt(struct fam_db *db, bool is_wanted)
{
    enum dr_code rc = db->rc == DR_EXISTS || db->rc == DR_CONFLICT ? fam_result(db, NULL) : db->rc;
    if (rc != DR_OK || !is_wanted) {
        fam_exec(db, "ROLLBACK TO SAVEPOINT attempt");
    }
    fam_exec(db, "RELEASE SAVEPOINT attempt");
    return rc;
}

static void add_value(struct fam_db *db, const struct fam_table *t, const struct fam_column *c,
                      const struct dr_value *v, struct dr_str *sql)
{
    if (c->is_rowid) { /* a new one if it is taken */
        dr_str_addf(sql,
                    "(SELECT %" PRId64
                    " WHERE NOT EXISTS (SELECT 1 FROM %s WHERE _rowid_ = %" PRId64 "))",
                    v->i, t->quoted, v->i);
    } else if (v->type == DR_V_REAL || (v->type >= DR_V_TEXT && v->len > LITERAL_BYTES_MAX)) {
        dr_str_addc(sql, '?');
        fam_bind(db, v);
    } else {
        fam_add_literal(db, c, v, sql);
    }
}

/* Writes an INSERT for the rows from `i` on, and returns the first row that is not in it. */
static size_t add_insert(struct fam_db *db, const struct fam_section *s, size_t i, bool takes_all,
                         struct dr_str *sql)
{
    const struct fam_table *t = s->rows.table;
    struct fam_columns stored = {0};
    size_t bytes = 0;
    for (size_t k = 0; k < s->columns.count; k++) {
        fam_columns_add(db, &stored, s->columns.at[k]->is_generated ? NULL : s->columns.at[k]);
    }
    dr_str_addf(sql, "%s %s (%s) %s ", db->sql->insert, t->quoted, stored.text, db->sql->values);
    do {
        dr_str_add(sql, bytes > 0 ? "," : "");
        for (size_t k = 0; k < stored.count; k++) {
            const struct dr_value *v = &s->rows.at[i][stored.at[k]->number];
            dr_str_addc(sql, k > 0 ? ',' : '(');
            add_value(db, t, stored.at[k], v, sql);
            bytes += sizeof v->i + v->len;
        }
        dr_str_addc(sql, ')');
    } while (++i < s->rows.count &&
             (takes_all || (bytes < STATEMENT_BYTES && db->param_count < STATEMENT_PARAMS)));
    return i;
}

/* Inserts all rows or none. `is_together` as in fam_delete_together. */
static enum dr_code try_insert(struct fam_db *db, const struct fam_section *first, bool is_together,
                               bool is_wanted)
{
    struct dr_str sql = {0};
    bool is_one_statement = is_together && db->sql->engine == FAM_POSTGRES;
    fam_set(db, is_together ? db->sql->checks_off : NULL);
    begin_attempt(db);
    for (const struct fam_section *s = first; s != NULL; s = s->next) {
        for (size_t i = 0; fam_ok(db) && i < s->rows.count;) {
            if (is_one_statement) {
                dr_str_addf(&sql, "%s i%zu AS (", sql.len == 0 ? "WITH" : "),",
                            s->rows.table->number);
            }
            i = add_insert(db, s, i, is_one_statement, &sql);
            if (!is_one_statement) {
                fam_exec(db, "%s", fam_view(db, &sql));
                dr_str_clear(&sql);
            }
        }
    }
    if (sql.len > 0 || sql.is_short) {
        fam_exec(db, "%s) SELECT 1", fam_view(db, &sql));
    }
    dr_str_fini(&sql);
    enum dr_code rc = end_attempt(db, is_wanted);
    fam_set(db, is_together ? db->sql->checks_on : NULL);
    return rc;
}

static void note_rows(struct fam_run *r, const struct fam_section *s)
{
    for (size_t i = 0; i < s->rows.count; i++) {
        fam_journal_note(r, s->rows.table, &s->columns, s->rows.at[i]);
    }
}

static bool insert(struct fam_run *r, const struct fam_section *first, bool is_together)
{
    if (try_insert(&r->db, first, is_together, true) != DR_OK) {
        return false;
    }
    for (const struct fam_section *s = first; s != NULL; s = s->next) {
        note_rows(r, s);
        r->state.undone += (json_int_t)s->rows.count;
    }
    return true;
}

static bool insert_row(struct fam_run *r, const struct fam_section *one)
{
    return insert(r, one, false);
}

/* In PostgreSQL a row of a cycle may also fail for lack of the others. */
static bool lose_if_refused(struct fam_run *r, const struct fam_section *one)
{
    enum dr_code rc = try_insert(&r->db, one, true, false);
    return (rc == DR_EXISTS || (rc == DR_CONFLICT && r->db.sql->engine != FAM_POSTGRES)) &&
           lose_row(r, one);
}

static bool insert_all_but_orphans(struct fam_run *r, struct fam_section *first, bool is_together)
{
    while (has_losses(r) && sift(r, first, lose_if_orphan)) {
    }
    return insert(r, first, is_together);
}

void fam_restore_deleted(struct fam_run *r, struct fam_section *first)
{
    bool is_together = first->next != NULL || first->rows.table->is_cyclic;
    for (struct fam_section *s = first; s != NULL; s = s->next) {
        sift_existing(r, s);
    }
    if (is_together && r->db.sql->checks_off != NULL) {
        check_parents(r, first);
    }
    if (insert_all_but_orphans(r, first, is_together)) {
        return;
    }
    if (is_together && r->db.sql->engine == FAM_POSTGRES) {
        check_parents(r, first);
    }
    if (is_together) {
        sift(r, first, lose_if_refused);
        if (insert_all_but_orphans(r, first, true)) {
            return;
        }
    }
    while (sift(r, first, insert_row)) { /* a row may have waited for a later one */
    }
    sift(r, first, lose_row);
}

/* ---- SET NULL and SET DEFAULT ---- */

/* Gives all rows the old values of the first, or changes none. Only a column that still has the
 * value from the purge is changed. */
static bool update(struct fam_run *r, const struct fam_section *s,
                   const struct fam_columns *changed, const json_t *reset)
{
    struct fam_db *db = &r->db;
    struct dr_str set = {0};
    struct dr_str unchanged = {0};
    if (has_lost_parent(r, &s->rows, 0)) {
        return false;
    }
    for (size_t k = 0; k < changed->count; k++) {
        const struct fam_column *c = changed->at[k];
        dr_str_addf(&set, "%s%s = ", k > 0 ? ", " : "", c->quoted);
        fam_add_literal(db, c, &s->rows.at[0][c->number], &set);
        dr_str_addf(&unchanged, " AND %s %s (%s)", c->quoted, db->sql->same,
                    fam_string(reset, c->name));
    }
    fam_add_unstamped(s->rows.table, &set);
    begin_attempt(db);
    bool is_all =
        fam_exec(db, "UPDATE %s SET %s WHERE %s%s", s->rows.table->quoted, fam_take(db, &set),
                 fam_by_key(db, &s->rows), fam_take(db, &unchanged)) == s->rows.count;
    (void)end_attempt(db, is_all);
    if (is_all) {
        note_rows(r, s);
    }
    return is_all;
}

void fam_restore_changed(struct fam_run *r, struct fam_section *s, json_t *reset)
{
    struct fam_columns changed = {0};
    struct fam_section part = {.columns = s->columns};
    for (size_t k = 0; k < s->columns.count; k++) {
        struct fam_column *c = s->columns.at[k];
        fam_columns_add(&r->db, &changed, fam_string(reset, c->name) != NULL ? c : NULL);
    }
    for (size_t from = 0, upto = 0; fam_ok(&r->db) && from < s->rows.count; from = upto) {
        uint64_t hash = fam_rows_hash(&s->rows, from, &changed);
        do { /* one statement for neighbours that had the same parent */
            upto++;
        } while (upto < s->rows.count && !has_losses(r) &&
                 fam_rows_hash(&s->rows, upto, &changed) == hash);
        part.rows = fam_rows_slice(&s->rows, from, upto - from);
        if (part.rows.count > 1 && update(r, &part, &changed, reset)) {
            continue;
        }
        for (size_t i = from; i < upto; i++) {
            part.rows = fam_rows_slice(&s->rows, i, 1);
            if (!update(r, &part, &changed, reset)) {
                list_conflict(r, &part.rows, 0,
                              has_lost_parent(r, &part.rows, 0)
                                  ? parent_lost
                                  : "it has changed since its reference was reset");
            }
        }
    }
}
