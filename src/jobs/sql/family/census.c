/* SPDX-License-Identifier: Apache-2.0 */
/* Works out inside the database which rows go and which must stay. Sets of rows are temporary
 * tables of handles, so a row that is reached in two ways counts once and no row reaches drover. */
#include "jobs/sql/family/model_private.h"

enum set { CHOSEN, REACHED, HELD, SET_COUNT };
/* What a copy of a set is for. The links of a leaf take one number each, from COPY_LINK on. */
enum { COPY_TARGET, COPY_HELD, COPY_LINK };

static const char *set_name(struct family_model *m, const struct family_table *t, enum set set)
{
    if (m->has_inline_sets) {
        return family_inline_text(m, &t->inline_sets[set]);
    }
    const char *schema = m->db->x.syntax->temp_schema;
    return dr_sql_format(&m->db->x, "%s.drover_set_%d_%zu",
                         schema != nullptr ? schema : dr_sql_name(&m->db->x, m->database), (int)set,
                         t->number);
}

const char *family_census_chosen(struct family_model *m, const struct family_table *t)
{
    return m->is_whole ? t->quoted : set_name(m, t, CHOSEN);
}

const char *family_census_going(struct family_model *m, const struct family_table *t)
{
    return set_name(m, t, REACHED);
}

/* Makes the set from `rows`, the text after FROM. Returns their number, except on SQLite. MariaDB
 * and MySQL may require a primary key, and a handle may be too long. */
static uint64_t create_set(struct family_model *m, struct family_table *t, enum set set,
                           const char *rows)
{
    struct family_db *db = m->db;
    struct dr_str columns = {};
    if (!family_ok(db)) {
        return 0;
    }
    for (size_t i = 0; i < t->handle.count; i++) {
        const char *name = t->handle.at[i]->quoted;
        dr_str_addf(&columns, "%s%s AS %s", i > 0 ? ", " : "", name, name);
    }
    if ((t->sets_made & 1U << set) != 0) {
        dr_sql_exec(&db->x, "DROP %sTABLE %s", db->x.dialect == DR_SQL_MARIADB ? "TEMPORARY " : "",
                    set_name(m, t, set));
    }
    t->sets_made |= 1U << set;
    dr_sql_exec(&db->x, "CREATE TEMPORARY TABLE %s %s AS SELECT %s FROM %s", set_name(m, t, set),
                db->x.dialect == DR_SQL_MARIADB ? "(drover_n BIGINT AUTO_INCREMENT PRIMARY KEY)"
                                                : "",
                dr_sql_keep(&db->x, &columns), rows);
    if (db->x.rc == DR_DENIED) {
        dr_wrap(&db->err, "the user must be allowed to read %s and to create temporary tables",
                t->shown);
    }
    return db->x.count;
}

static void use_inline_sets(struct family_model *m)
{
    m->has_inline_sets = true;
    for (size_t i = 0; i < m->order_count; i++) {
        struct family_table *t = m->order[i];
        t->inline_sets = family_alloc(m->db, SET_COUNT, sizeof *t->inline_sets);
        for (size_t set = 0; set < SET_COUNT; set++) {
            t->inline_sets[set] = (struct family_inline_set){{.table = t}, ""};
        }
    }
}

static bool can_create_sets(struct family_model *m)
{
    struct dr_sql_script *x = &m->db->x;
    if (x->is_pg) {
        return !x->info->is_read_only &&
               dr_sql_count(x, "SELECT has_database_privilege(current_database(), 'TEMP')") > 0;
    }
    if (x->dialect == DR_SQL_MARIADB) {
        dr_sql_exec(x, "CREATE TEMPORARY TABLE IF NOT EXISTS %s.drover_trial (n INT PRIMARY KEY)",
                    dr_sql_name(x, m->database));
    }
    return !dr_sql_ignore_error(x, DR_DENIED) && !dr_sql_ignore_error(x, DR_READONLY);
}

/* Adds `rows` to the set, which is made anew if `is_first`. Returns their number. */
static uint64_t fill_set(struct family_model *m, struct family_table *t, enum set set,
                         const char *rows, bool is_first)
{
    if (m->has_inline_sets) {
        if (is_first) {
            t->inline_sets[set] = (struct family_inline_set){{.table = t}, ""};
        }
        return family_inline_add(m, &t->inline_sets[set], rows);
    }
    if (is_first && m->db->x.dialect != DR_SQL_SQLITE) {
        return create_set(m, t, set, rows);
    }
    if (is_first) {
        (void)create_set(m, t, set, dr_sql_format(&m->db->x, "%s LIMIT 0", t->quoted));
    }
    dr_sql_exec(&m->db->x, "INSERT INTO %s (%s) SELECT %s FROM %s", set_name(m, t, set),
                t->handle.text, t->handle.text, rows);
    return m->db->x.count;
}

uint64_t family_census_add(struct family_model *m, struct family_table *t, const char *rows,
                           bool is_first)
{
    return fill_set(m, t, CHOSEN, rows, is_first);
}

/* A name for a set in a statement that may name the set elsewhere too. On MySQL that is a copy,
 * which lasts until the next call with the same `number`. */
static const char *second_name(struct family_model *m, const struct family_table *t, enum set set,
                               size_t number)
{
    struct family_db *db = m->db;
    if (!db->names_temporary_once || m->has_inline_sets) {
        return set_name(m, t, set);
    }
    const char *copy =
        dr_sql_format(&db->x, "%s.drover_copy_%zu", dr_sql_name(&db->x, m->database), number);
    dr_sql_exec(&db->x, "DROP TEMPORARY TABLE IF EXISTS %s", copy);
    dr_sql_exec(&db->x, "CREATE TEMPORARY TABLE %s (PRIMARY KEY (drover_n)) AS SELECT * FROM %s",
                copy, set_name(m, t, set));
    return copy;
}

/* PostgreSQL only. */
static const char *has_match(struct family_db *db, const struct family_columns *own,
                             const struct family_columns *theirs, const char *source,
                             const char *when)
{
    struct dr_str names = {};
    struct dr_str match = {};
    for (size_t i = 0; i < own->count; i++) {
        const bool is_period = i + 1 == own->count && (own->has_period || theirs->has_period);
        dr_str_addf(&names, "%sdrover_%zu", i > 0 ? ", " : "", i);
        dr_str_addf(&match, "%sdrover_%zu %s %s", i > 0 ? " AND " : "", i, is_period ? "&&" : "=",
                    own->at[i]->quoted);
    }
    return dr_sql_format(&db->x, "EXISTS (SELECT FROM (SELECT %s FROM %s) s(%s) WHERE %s%s)",
                         theirs->text, source, dr_sql_keep(&db->x, &names),
                         dr_sql_keep(&db->x, &match), when);
}

const char *family_is_in(struct family_db *db, const struct family_columns *own,
                         const struct family_columns *theirs, const char *source)
{
    return own->has_period || theirs->has_period
               ? has_match(db, own, theirs, source, "")
               : dr_sql_format(&db->x, "(%s) IN (SELECT %s FROM %s)", own->text, theirs->text,
                               source);
}

/* The opposite of family_is_in and `when`. PostgreSQL makes an anti-join only of NOT EXISTS. */
static const char *is_not_in(struct family_db *db, const struct family_columns *own,
                             const struct family_columns *theirs, const char *source,
                             const char *when)
{
    return db->x.is_pg ? dr_sql_format(&db->x, "NOT %s", has_match(db, own, theirs, source, when))
                       : dr_sql_format(&db->x, "CASE WHEN %s%s THEN 0 ELSE 1 END = 1",
                                       family_is_in(db, own, theirs, source), when);
}

/* Adds the rows of `source` that meet the condition to a set of `*size` rows. Returns how many
 * were new. A set without rows may be missing or outdated. */
static uint64_t extend(struct family_model *m, struct family_table *t, enum set set,
                       const char *source, const char *condition, uint64_t *size)
{
    struct family_db *db = m->db;
    const char *is_new =
        *size == 0 ? "1 = 1"
                   : is_not_in(db, &t->key, &t->key, second_name(m, t, set, COPY_TARGET), "");
    if (*size > 0 && t->has_nullable_key) { /* a row with NULL would be new every time */
        is_new = dr_sql_format(&db->x, "%s AND NOT %s", is_new, family_has_null_key(db, t));
    }
    const char *rows = dr_sql_format(&db->x, "%s WHERE %s AND %s", source, condition, is_new);
    const uint64_t added = fill_set(m, t, set, rows, *size == 0);
    if (added > *size && db->x.is_pg && !m->has_inline_sets) {
        dr_sql_exec(&db->x, "ANALYZE %s", set_name(m, t, set));
    }
    *size += added;
    return added;
}

/* `t` is the table whose set of reached rows the statement names elsewhere, or NULL. */
static const char *is_reached(struct family_model *m, const struct family_link *l,
                              const struct family_table *t)
{
    const char *parents = l->parent == t ? second_name(m, l->parent, REACHED, COPY_LINK)
                                         : set_name(m, l->parent, REACHED);
    return dr_sql_format(&m->db->x, "%s%s",
                         family_is_in(m->db, &l->from, family_converted(m->db, l), parents),
                         l->when);
}

/* Calls `grow` for each table that has children, parents first if `is_down`. The tables of a
 * cycle are repeated until none of them grows. */
static void settle(struct family_model *m, bool is_down,
                   uint64_t (*grow)(struct family_model *m, struct family_table *t))
{
    size_t from = 0;
    uint64_t added = 0;
    for (size_t i = 0; family_ok(m->db) && i < m->order_count;) {
        size_t at = is_down ? m->order_count - 1 - i : i;
        struct family_table *t = m->order[at];
        added += t->links == nullptr ? 0 : grow(m, t);
        if (++i == m->order_count ||
            m->order[is_down ? at - 1 : at + 1]->component != t->component) {
            i = from = t->is_cyclic && added > 0 ? from : i;
            added = 0;
        }
    }
}

static bool leads_to_rows(const struct family_link *l)
{
    return l->parent->rows > 0 && !family_link_is_empty(l);
}

static bool takes_rows(const struct family_link *l)
{
    return l->action == FAMILY_DELETE && !l->is_undecided && leads_to_rows(l);
}

static uint64_t grow_reached(struct family_model *m, struct family_table *t)
{
    uint64_t before = t->rows;
    for (struct family_link *l = t->links_up; l != nullptr; l = l->next_up) {
        if (takes_rows(l)) {
            t->reached_by = t->rows == 0 ? l : t->reached_by;
            l->rows += extend(m, t, REACHED, t->quoted, is_reached(m, l, t), &t->rows);
        }
    }
    if (family_probe_begin(m, t, t->rows)) {
        struct family_rows parents = {.table = t};
        family_rows_read(
            m->db, &parents,
            dr_sql_format(&m->db->x, "SELECT %s FROM %s", t->handle.text, set_name(m, t, REACHED)));
        family_probe(m->db, &parents);
    }
    return t->rows - before;
}

static void find_reached(struct family_model *m)
{
    for (size_t i = 0; i < m->order_count; i++) {
        struct family_table *t = m->order[i];
        t->rows = 0;
        if (t->links == nullptr) {
            continue;
        }
        for (struct family_link *l = t->links; l != nullptr; l = l->next) {
            l->rows = l->action == FAMILY_KEEP ? l->rows : 0;
            l->is_probed = false;
        }
        if (t->seed != nullptr) {
            extend(m, t, REACHED, set_name(m, t, CHOSEN), "1 = 1", &t->rows);
        }
    }
    settle(m, true, grow_reached);
    m->has_reached = true;
}

/* A row is held if a row that is kept, or held, refers to it. */
static uint64_t grow_held(struct family_model *m, struct family_table *t)
{
    struct family_db *db = m->db;
    uint64_t before = t->held;
    for (struct family_link *l = t->links; l != nullptr && t->rows > 0; l = l->next) {
        const struct family_table *c = l->child;
        if (family_link_is_empty(l) ||
            (l->action != FAMILY_KEEP && (l->action != FAMILY_DELETE || c->held == 0))) {
            continue;
        }
        const char *staying = dr_sql_format(
            &db->x, "%s WHERE %s AND %s", c->quoted, is_reached(m, l, t),
            l->action == FAMILY_KEEP
                ? "1 = 1"
                : family_is_in(db, &c->key, &c->key, second_name(m, c, HELD, COPY_HELD)));
        l->rows += extend(m, t, HELD, set_name(m, t, REACHED),
                          family_is_in(db, family_converted(db, l), &l->from, staying), &t->held);
    }
    return t->held - before;
}

static void leave_out_held(struct family_model *m)
{
    find_reached(m);
    settle(m, false, grow_held);
    for (size_t i = 0; i < m->order_count; i++) {
        struct family_table *t = m->order[i];
        uint64_t free_rows = 0;
        uint64_t copied = 0;
        m->has_reached = m->has_reached && t->held == 0;
        if (t->seed == nullptr || t->held == 0) {
            continue;
        }
        /* By way of a spare set: MariaDB would run the subquery of a DELETE once for each row. */
        extend(m, t, REACHED, set_name(m, t, CHOSEN),
               is_not_in(m->db, &t->key, &t->key, set_name(m, t, HELD), ""), &free_rows);
        extend(m, t, CHOSEN, set_name(m, t, REACHED), "1 = 1", &copied);
        t->kept = t->chosen - free_rows;
    }
}

const char *family_erasable(struct family_db *db, const struct family_table *t,
                            const char *condition)
{
    condition = family_unheld(db, t, condition);
    return t->restorable.sql == nullptr
               ? condition
               : dr_sql_format(&db->x, "(%s) AND %s", condition, t->restorable.sql);
}

/* Inline sets may repeat the seed in any later statement. */
static void leave_zone(const struct family_model *m)
{
    dr_sql_leave_zone(&m->db->x, m->has_inline_sets ? nullptr : m->zone);
}

static void choose(struct family_model *m, struct family_table *t)
{
    struct family_db *db = m->db;
    const char *erasable = family_erasable(db, t, t->seed);
    if (m->slices.count > 0) {
        family_slices_choose(m, t);
        return;
    }
    if (t->key.count == 0 || m->is_whole) {
        t->chosen = dr_sql_count(&db->x, "SELECT count(*) FROM %s WHERE %s", t->quoted, erasable);
    } else {
        extend(m, t, CHOSEN, t->quoted, erasable, &t->chosen);
    }
    if (t->restorable.sql != nullptr) {
        t->unrestorable = dr_sql_count(&db->x, "SELECT count(*) FROM %s WHERE (%s) AND NOT %s",
                                       t->quoted, t->seed, t->restorable.sql);
    }
    family_legal_count_seed(db, t);
    t->kept = t->unrestorable + t->under_hold;
    t->chosen += t->kept;
}

void family_census_choose(struct family_model *m)
{
    bool has_keep = false;
    if (m->db->is_dry_run && family_ok(m->db) && !can_create_sets(m)) {
        use_inline_sets(m);
    }
    if (family_is_connected(m->db)) {
        m->db->x.rc = dr_sqldb_pin(m->db->server, &m->db->err);
    }
    dr_sql_enter_zone(&m->db->x, m->zone);
    for (size_t i = 0; i < m->order_count; i++) {
        struct family_table *t = m->order[i];
        if (t->seed != nullptr) {
            choose(m, t);
        }
        for (const struct family_link *l = t->links; l != nullptr; l = l->next) {
            has_keep = has_keep || l->action == FAMILY_KEEP;
        }
    }
    leave_zone(m);
    if (has_keep && !m->is_whole) {
        leave_out_held(m);
    }
}

/* Those that meet `stays`, which all do while no row of their table goes. */
static uint64_t count_children(struct family_model *m, const struct family_link *l,
                               const char *stays)
{
    return l->is_probed && l->child->rows == 0 && l->child->seed == nullptr
               ? l->children
               : dr_sql_count(&m->db->x, "SELECT count(*) FROM %s WHERE %s AND %s",
                              l->child->quoted, is_reached(m, l, nullptr), stays);
}

static bool counts_stayers(const struct family_link *l)
{
    return (l->action >= FAMILY_SET_NULL || l->is_undecided) && leads_to_rows(l);
}

static bool loses_references(const struct family_table *t)
{
    const struct family_link *l = t->links_up;
    while (l != nullptr && !counts_stayers(l)) {
        l = l->next_up;
    }
    return l != nullptr;
}

/* A table without children needs no set. Returns the condition for its rows that stay. */
static const char *count_leaf(struct family_model *m, struct family_table *t)
{
    struct family_db *db = m->db;
    const char *stays =
        t->seed == nullptr ? "1 = 1" : dr_sql_format(&db->x, "(%s) IS NOT TRUE", t->seed);
    size_t copy = COPY_LINK;
    t->rows = t->chosen - t->kept;
    for (struct family_link *l = t->links_up; l != nullptr; l = l->next_up) {
        if (takes_rows(l)) {
            l->rows = count_children(m, l, stays);
            t->rows += l->rows;
            const char *parents = second_name(m, l->parent, REACHED, copy++);
            stays =
                dr_sql_format(&db->x, "%s AND %s", stays,
                              is_not_in(db, &l->from, family_converted(db, l), parents, l->when));
        }
    }
    return stays;
}

bool family_census_has(struct family_model *m, const struct family_table *t, const char *condition)
{
    struct family_db *db = m->db;
    dr_sql_enter_zone(&db->x, m->zone);
    bool has_row = t->seed != nullptr && family_seed_has(m, t, condition);
    leave_zone(m);
    for (const struct family_link *l = t->links_up; l != nullptr && !has_row && !m->is_whole;
         l = l->next_up) {
        has_row = l->action == FAMILY_DELETE && leads_to_rows(l) &&
                  dr_sql_count(&db->x, "SELECT 1 FROM %s WHERE %s AND %s LIMIT 1", t->quoted,
                               is_reached(m, l, nullptr), condition) > 0;
    }
    return has_row;
}

const char *family_census_reached(struct family_model *m, const struct family_table *t)
{
    for (const struct family_link *l = t->links_up; l != nullptr && !m->is_whole; l = l->next_up) {
        if (l->action == FAMILY_DELETE && leads_to_rows(l) && l->rows > 0) {
            return is_reached(m, l, nullptr);
        }
    }
    return m->is_whole ? "1 = 1" : nullptr;
}

void family_census_count(struct family_model *m)
{
    if (!m->has_reached) {
        find_reached(m);
    }
    for (size_t i = 0; i < m->table_count; i++) {
        struct family_table *t = m->table[i];
        const char *stays =
            t->links == nullptr ? count_leaf(m, t)
            : t->rows == 0 || !loses_references(t)
                ? "1 = 1"
                : is_not_in(m->db, &t->key, &t->key, second_name(m, t, REACHED, COPY_TARGET), "");
        for (struct family_link *l = t->links_up; l != nullptr; l = l->next_up) {
            if (counts_stayers(l)) {
                l->rows = count_children(m, l, stays);
            }
        }
    }
}
