/* SPDX-License-Identifier: Apache-2.0 */
/* Fits an archived shape to today's table, with the operator's options. Runs on the loader's
 * thread.
 *
 * A table may have been migrated since its rows were archived. So each archived column is paired
 * with one of today's, and every difference is reported. A difference is "settled" if an option or
 * the server says what to do about it. Any other becomes the target's obstacle, and then no row of
 * the table comes back: a rollback rather waits for an option than drops values on its own.
 * An option that is not needed has no effect. */
#include <string.h>

#include <text/sql/rows/postgres_ancestors.sql.h>

#include "base/words.h"
#include "sql/rows/rows_private.h"

struct fitting {
    struct sql_run *run;
    struct sql_target *target;
    const struct dr_sql_shape *shape;
    struct dr_fit_location location;
};

/* Adds to the differences of the restore. A failure sticks to the run. */
static void report_difference(struct fitting *f, struct dr_difference d)
{
    struct sql_run *r = f->run;
    d.table = f->target->shown;
    if (sql_rows_ok(r) && !f->target->is_quiet) {
        r->x.rc = dr_restore_differ(r->load->restore, &d, &r->err);
    }
}

/* Whether the rows really return to a live table, where they should look as if they had gone
 * through its migrations. Only then is it worth asking the server about those (migration.c). */
static bool follows_migrations(const struct fitting *f)
{
    const struct dr_sql_load *load = f->run->load;
    return f->run->is_writing && !f->target->is_quiet && load->restore != nullptr &&
           !load->is_history && !load->is_rehearsal;
}

/* ---- the table ---- */

/* The table that --rename-table names, or NULL. `name` is tried in the archived schema first, and
 * then as "schema.name". */
static struct sql_known *find_renamed(struct sql_run *r, const char *archived_schema,
                                      const char *name, bool must_lock)
{
    struct sql_known *known = sql_rows_know(r, archived_schema, name, must_lock);
    const char *dot = strchr(name, '.');
    if (known != nullptr || dot == nullptr) {
        return known;
    }
    const char *schema = dr_sql_format(&r->x, "%.*s", (int)(dot - name), name);
    if (r->x.dialect == DR_SQL_SQLITE && strcmp(schema, "main") != 0) {
        return nullptr;
    }
    return sql_rows_know(r, schema, dot + 1, must_lock);
}

const struct dr_sql_table *sql_rows_find_table(struct sql_run *r, const char *schema,
                                               const char *table)
{
    const char *dot = strchr(table, '.');
    if (dot != nullptr && r->x.dialect != DR_SQL_SQLITE) {
        /* The dot ends a schema, unless a table has it in its name. */
        const struct sql_known *dotted = sql_rows_know(r, schema, table, false);
        if (dotted == nullptr) {
            schema = dr_sql_format(&r->x, "%.*s", (int)(dot - table), table);
            table = dot + 1;
        }
    }
    const struct dr_fit_location location = {r->load->restore->fit, schema, table, nullptr};
    const char *new_name = dr_fit_table_name(&location);
    const struct sql_known *known = nullptr;
    if (new_name != nullptr) {
        known = find_renamed(r, schema, new_name, false);
    }
    if (known == nullptr) {
        known = sql_rows_know(r, schema, table, false);
    }
    return known != nullptr ? known->table : nullptr;
}

/* Puts a parent table in front of the chain at f->location.ancestor. */
static enum dr_code add_ancestor(void *arg, const struct dr_value *v, uint32_t count,
                                 struct dr_err *err)
{
    struct fitting *f = arg;
    struct dr_fit_location *p = sql_rows_alloc(f->run, 1, sizeof *p);
    if (p != nullptr) {
        *p = (struct dr_fit_location){f->location.fit, sql_rows_text(f->run, &v[0]),
                                      sql_rows_text(f->run, &v[1]), f->location.ancestor};
        f->location.ancestor = p;
    }
    return f->run->x.rc;
}

/* On PostgreSQL, the options for the columns of a parent table also apply to its children. */
static void read_ancestors(struct fitting *f)
{
    if (f->run->x.is_pg && json_object_size(f->location.fit) > 0) {
        sql_rows_bind(f->run, postgres_ancestors_sql, SQL_TEXTS(f->target->table->quoted));
        dr_sql_send(&f->run->x, add_ancestor, f);
    }
}

/* Sets the target's `known`, `table`, `from` and `location`. A table that is missing, or is not the
 * one that had the name when the rows were archived, is an obstacle. */
static void find_table(struct fitting *f, bool must_lock)
{
    struct sql_target *t = f->target;
    const char *new_name = dr_fit_table_name(&f->location);
    t->known = nullptr;
    if (new_name != nullptr) {
        t->known = find_renamed(f->run, f->shape->schema, new_name, must_lock);
    }
    if (t->known != nullptr) {
        report_difference(
            f, (struct dr_difference){
                   .kind = DR_TABLE_RENAMED, .from = t->shown, .to = new_name, .is_settled = true});
    } else {
        t->known = sql_rows_know(f->run, f->shape->schema, f->shape->table, must_lock);
    }
    if (t->known == nullptr) {
        report_difference(f, (struct dr_difference){.kind = DR_TABLE_MISSING, .to = new_name});
        sql_rows_add_obstacle(
            f->run, f->target,
            dr_sql_format(&f->run->x,
                          "table %s does not exist, or this login cannot see it; create "
                          "it, or name its successor with --rename-table %s=NEW",
                          t->shown, f->shape->table));
        return;
    }
    t->table = t->known->table;
    t->from = dr_sql_format(&f->run->x, "%s%s", dr_sql_table_only(t->table), t->table->quoted);
    read_ancestors(f);
    t->location = f->location;
    if (new_name == nullptr && follows_migrations(f) && !f->shape->is_elsewhere) {
        const char *doubt = sql_rows_trace_table(f->run, t);
        if (doubt != nullptr) {
            sql_rows_add_obstacle(f->run, f->target, doubt);
        }
    }
}

/* ---- columns ---- */

int sql_rows_pair_of(const struct sql_target *t, const struct dr_sql_column *c)
{
    for (uint32_t i = 0; c != nullptr && i < t->pair_count; i++) {
        if (t->pair[i].to == c) {
            return (int)i;
        }
    }
    return -1;
}

/* Today's column of that name, unless an archived one is paired with it already. */
static const struct dr_sql_column *find_unpaired(const struct fitting *f, const char *name)
{
    const struct dr_sql_column *c = dr_sql_table_column(f->target->table, name);
    if (c == nullptr || c->is_rowid || sql_rows_pair_of(f->target, c) >= 0) {
        return nullptr;
    }
    return c;
}

/* Pairs the rowid, and each column that no option renames or drops with today's of the same name.
 * Also sets `needs_option`, `successor` and `is_replaced` of every pair. */
static void pair_unchanged_columns(struct fitting *f)
{
    struct sql_target *t = f->target;
    const struct dr_sql_column *last = &t->table->column[t->table->column_count - 1];
    for (uint32_t i = 0; i < t->pair_count; i++) {
        struct sql_pair *p = &t->pair[i];
        const char *name = p->from->name;
        const bool has_option =
            dr_fit_column_name(&f->location, name) != nullptr || dr_fit_drops(&f->location, name);
        p->needs_option = !sql_rows_trace_column(f->run, t, p);
        if (p->from->is_rowid) {
            p->to = last->is_rowid ? last : nullptr;
        } else if (!p->needs_option && !has_option) {
            p->to = find_unpaired(f, name);
        }
    }
}

static bool lacks_partner(const struct sql_pair *p)
{
    return p->to == nullptr && !p->from->is_rowid;
}

static void pair_renamed_columns(struct fitting *f)
{
    for (uint32_t i = 0; i < f->target->pair_count; i++) {
        struct sql_pair *p = &f->target->pair[i];
        const char *new_name = dr_fit_column_name(&f->location, p->from->name);
        if (lacks_partner(p) && new_name != nullptr) {
            p->to = find_unpaired(f, new_name);
        }
    }
}

/* A column whose option was not needed goes to today's of the same name after all, unless that is
 * another column now. */
static void pair_remaining_columns(struct fitting *f)
{
    for (uint32_t i = 0; i < f->target->pair_count; i++) {
        struct sql_pair *p = &f->target->pair[i];
        if (lacks_partner(p) && !p->needs_option) {
            p->to = find_unpaired(f, p->from->name);
        }
    }
}

/* Sets `to` in each pair. The order decides who gets a column that two could have. */
static void pair_columns(struct fitting *f)
{
    pair_unchanged_columns(f);
    pair_renamed_columns(f);
    pair_remaining_columns(f);
}

/* Whether a change of type may add or remove zeros after a decimal point, as in 1.50. */
static bool has_fraction(enum dr_logical_type type)
{
    return type == DR_LOGICAL_INTEGER || type == DR_LOGICAL_DECIMAL || type == DR_LOGICAL_FLOAT ||
           type == DR_LOGICAL_DATE || type == DR_LOGICAL_TIME || type == DR_LOGICAL_TIMESTAMP ||
           type == DR_LOGICAL_TIMESTAMPTZ;
}

static const char *show_type(struct fitting *f, const struct dr_sql_column *c)
{
    if (c->charset == nullptr) {
        return c->type;
    }
    return dr_sql_format(&f->run->x, "%s character set %s", c->type, c->charset);
}

/* The expression that gives today's value in the form of the archived one. */
static const char *read_expression(struct fitting *f, const struct sql_pair *p)
{
    if (p->from->type == nullptr) {
        return p->to->quoted;
    }
    struct dr_str read = {};
    dr_sql_table_add_read(f->target->table, p->to, p->from->charset, &read);
    return dr_sql_keep(&f->run->x, &read);
}

/* Sets how the pair's values are written, read back and compared, and reports a new type. */
static void compare_types(struct fitting *f, struct sql_pair *p)
{
    const struct dr_sql_column *from = p->from;
    const struct dr_sql_column *to = p->to;
    const bool is_typed = from->type != nullptr; /* an archive of format 1 has no types */
    p->charset = from->charset;
    if (is_typed) {
        p->is_foreign = sql_rows_is_foreign(f->run->x.dialect, f->shape->engine);
        p->is_retyped = p->is_foreign || strcmp(from->type, to->type) != 0 ||
                        !dr_is_same_text(from->charset, to->charset);
    }
    if (!to->is_nullable) {
        p->fill = dr_fit_fill(&f->location, to->name);
    }
    p->is_loose = p->is_retyped || !is_typed || p->fill != nullptr;
    const bool may_have_had_fraction = !is_typed || has_fraction(from->logical);
    p->ignores_zeros = p->is_loose && has_fraction(to->logical) && may_have_had_fraction;
    /* A type may have changed under its name, and MySQL's JSON holds more than its text shows. */
    const bool may_change = p->is_loose || to->is_domain || to->logical == DR_LOGICAL_JSON ||
                            to->logical == DR_LOGICAL_OTHER;
    p->converts = p->is_written && may_change && dr_fit_converts(&f->location, from->name);
    p->read = read_expression(f, p);
    if (p->is_retyped) {
        report_difference(f, (struct dr_difference){.kind = DR_COLUMN_RETYPED,
                                                    .column = from->name,
                                                    .from = show_type(f, from),
                                                    .to = show_type(f, to),
                                                    .is_settled = true});
    }
}

/* Reports an archived column that has nowhere to go, and sets the target's `has_dropped`. It is an
 * obstacle, unless it was generated or an option drops it. */
static void fit_dropped(struct fitting *f, const struct sql_pair *p)
{
    const struct dr_sql_column *from = p->from;
    const bool is_settled = from->is_generated || dr_fit_drops(&f->location, from->name);
    const char *suggested = p->successor;
    if (suggested == nullptr && p->is_replaced) {
        suggested = from->name;
    }
    report_difference(f, (struct dr_difference){.kind = DR_COLUMN_DROPPED,
                                                .column = from->name,
                                                .from = from->type,
                                                .to = suggested,
                                                .is_settled = is_settled});
    if (!from->is_generated) {
        f->target->has_dropped = true;
    }
    if (is_settled) {
        return;
    }
    if (p->is_replaced) {
        sql_rows_add_obstacle(
            f->run, f->target,
            dr_sql_format(&f->run->x,
                          "the name %s belongs to another column now; leave the archived "
                          "one out with --drop-column %s, or say where it goes with "
                          "--rename-column %s=%s",
                          from->name, from->name, from->name, suggested));
    } else {
        sql_rows_add_obstacle(
            f->run, f->target,
            dr_sql_format(&f->run->x,
                          "column %s no longer exists; leave it out with --drop-column "
                          "%s, or name its successor with --rename-column %s=%s",
                          from->name, from->name, from->name,
                          suggested != nullptr ? suggested : "NEW"));
    }
}

/* Decides whether an archived column is written and compared, and reports how it has changed. */
static void fit_pair(struct fitting *f, struct sql_pair *p)
{
    const struct dr_sql_column *from = p->from;
    if (from->is_rowid) {
        p->is_written = p->to != nullptr;
        return;
    }
    if (p->to == nullptr) {
        fit_dropped(f, p);
        return;
    }
    if (p->to != dr_sql_table_column(f->target->table, from->name)) {
        report_difference(f, (struct dr_difference){.kind = DR_COLUMN_RENAMED,
                                                    .column = from->name,
                                                    .from = from->name,
                                                    .to = p->to->name,
                                                    .is_settled = true});
    }
    p->is_written = !p->to->is_generated;
    /* A column that has become generated must still yield the archived value. */
    const bool must_keep_value = !from->is_generated && !dr_fit_drops(&f->location, from->name);
    p->is_compared = p->is_written || must_keep_value;
    compare_types(f, p);
    if (p->is_written && follows_migrations(f)) {
        sql_rows_study_pair(f->run, f->target, p);
        sql_rows_judge_column(f->run, f->target, f->run->load->restore, p);
    }
}

bool sql_rows_is_open(const struct sql_target *t, const struct dr_sql_column *c)
{
    return dr_fit_fill(&t->location, c->name) == nullptr && !dr_fit_drops(&t->location, c->name);
}

/* Whether an INSERT trigger fills a new column. Sets `feeds` in the pairs from which it derives the
 * value, unless an UPDATE trigger fills the column too, and so keeps it right after a repair. */
static bool trace_filling_trigger(struct fitting *f, const struct dr_sql_column *c)
{
    struct sql_target *t = f->target;
    const struct sql_triggers *triggers = sql_rows_read_triggers(f->run, t->known);
    const char *table = t->table->name;
    const bool follows_repairs = sql_rows_fills(&triggers->update, table, c->name);
    for (uint32_t i = 0; !follows_repairs && i < t->pair_count; i++) {
        struct sql_pair *p = &t->pair[i];
        if (p->is_written &&
            sql_rows_derives_from_overwritten(&triggers->insert, table, c->name, p->to->name)) {
            p->feeds = c->name;
        }
    }
    return sql_rows_fills(&triggers->insert, table, c->name);
}

/* Where the value of a new column comes from. If all are unset, from the column's default. */
struct added_value {
    const char *by_option;
    bool is_by_trigger;
    const char *by_migration; /* what the rows got that were there when the column was added */
    bool is_null;             /* those rows got NULL */
};

/* May ask the server, and warn. */
static struct added_value choose_added_value(struct fitting *f, const struct dr_sql_column *c)
{
    struct sql_target *t = f->target;
    struct added_value value = {.by_option = dr_fit_fill(&f->location, c->name)};
    if (sql_rows_is_open(t, c) && f->run->is_writing && !t->is_quiet) {
        value.is_by_trigger = trace_filling_trigger(f, c);
    }
    if (value.by_option != nullptr || value.is_by_trigger) {
        return value;
    }
    if (follows_migrations(f) && !f->shape->is_elsewhere) {
        value.by_migration = sql_rows_study_added(f->run, t, c, &value.is_null);
    }
    return value;
}

/* Reports a column that the archive lacks, and adds its value to t->fill unless the server supplies
 * it. Sets `has_added`, `has_default` and `needs_triggers`. Without any value it is an obstacle. */
static void fit_added(struct fitting *f, const struct dr_sql_column *c)
{
    struct sql_target *t = f->target;
    const struct added_value value = choose_added_value(f, c);
    const char *fill = value.by_option != nullptr ? value.by_option : value.by_migration;
    const bool is_settled =
        fill != nullptr || value.is_by_trigger || c->is_nullable || c->has_default;
    if (sql_rows_is_open(t, c)) {
        const bool gets_default = value.by_migration == nullptr && !value.is_null;
        t->has_added = true;
        t->has_default |= gets_default && sql_rows_has_computed_default(c);
    }
    t->needs_triggers |= value.is_by_trigger;
    report_difference(f, (struct dr_difference){.kind = DR_COLUMN_ADDED,
                                                .column = c->name,
                                                .from = value.is_null ? "NULL" : value.by_migration,
                                                .to = c->type,
                                                .is_settled = is_settled});
    if (fill != nullptr) {
        t->fill[t->fill_count++] =
            (struct sql_fill){c, {.type = DR_V_TEXT, .data = fill, .len = strlen(fill)}};
    } else if (value.is_null) {
        t->fill[t->fill_count++] = (struct sql_fill){c, {.type = DR_V_NULL}};
    }
    if (!is_settled) {
        sql_rows_add_obstacle(
            f->run, f->target,
            dr_sql_format(&f->run->x,
                          "the new column %s is NOT NULL and has no default; give it a "
                          "value with --fill-column %s=VALUE",
                          c->name, c->name));
    }
}

/* Fits each archived column, and then each of today's that has no partner. */
static void fit_columns(struct fitting *f)
{
    struct sql_target *t = f->target;
    if (t->table->column_count > 0) {
        pair_columns(f);
    }
    for (uint32_t i = 0; i < t->pair_count; i++) {
        fit_pair(f, &t->pair[i]);
    }
    for (uint32_t i = 0; i < t->table->column_count; i++) {
        const struct dr_sql_column *c = &t->table->column[i];
        if (!c->is_generated && !c->is_rowid && sql_rows_pair_of(t, c) < 0) {
            fit_added(f, c);
        }
    }
}

/* Sets the target's `compared`, `written` and `names`. Having no such column is an obstacle. */
static void list_columns(struct fitting *f)
{
    struct sql_target *t = f->target;
    struct dr_str names = {};
    for (uint32_t i = 0; i < t->pair_count; i++) {
        if (t->pair[i].is_compared) {
            t->compared.at[t->compared.count++] = i;
        }
        if (t->pair[i].is_written) {
            dr_str_addf(&names, "%s%s", t->written.count > 0 ? ", " : "", t->pair[i].to->quoted);
            t->written.at[t->written.count++] = i;
        }
    }
    for (uint32_t i = 0; i < t->fill_count; i++) {
        dr_str_addf(&names, ", %s", t->fill[i].column->quoted);
    }
    t->names = dr_sql_keep(&f->run->x, &names);
    if (t->obstacle == nullptr && (t->written.count == 0 || t->compared.count == 0)) {
        sql_rows_add_obstacle(
            f->run, f->target,
            "the table has none of the archived columns; name their successors with "
            "--rename-column OLD=NEW");
    }
}

/* ---- the key ---- */

/* Makes the index the target's key, if it identifies a row by archived columns. A unique index
 * with a nullable column does not. May overwrite t->key.at even if it returns false. */
static bool take_index_as_key(struct sql_target *t, const struct dr_sql_unique *u)
{
    for (uint32_t k = 0; k < u->columns.count; k++) {
        const struct dr_sql_column *c = &t->table->column[u->columns.at[k]];
        const int pair = sql_rows_pair_of(t, c);
        if (pair < 0 || k == t->pair_count || (c->is_nullable && !u->is_primary)) {
            return false;
        }
        t->key.at[k] = (uint32_t)pair;
    }
    t->key.count = u->columns.count;
    return true;
}

/* Sets t->key and t->is_key_enforced. Takes today's key if the archive has its columns. Otherwise
 * the archived key still identifies a row, if all its columns are left. */
static void choose_key(struct fitting *f)
{
    struct sql_target *t = f->target;
    for (uint32_t i = 0; i < t->table->unique_count && !t->is_key_enforced; i++) {
        t->is_key_enforced = take_index_as_key(t, &t->table->unique[i]);
    }
    if (t->is_key_enforced) {
        return;
    }
    for (uint32_t k = 0; k < f->shape->key.count; k++) {
        const uint32_t pair = f->shape->key.at[k];
        if (t->pair[pair].read == nullptr || k == t->pair_count) {
            t->key.count = 0;
            return;
        }
        t->key.at[t->key.count++] = pair;
    }
}

/* Whether different archived rows may be equal now: they had no key, or a column of their key is
 * dropped or converted. Format 1 names no key even if there was one, so it does not count. */
static bool may_collide(const struct fitting *f)
{
    const struct dr_sql_shape *shape = f->shape;
    if (shape->key.count == 0) {
        return shape->column_count > 0 && shape->column[0].type != nullptr;
    }
    for (uint32_t k = 0; k < shape->key.count; k++) {
        const struct sql_pair *p = &f->target->pair[shape->key.at[k]];
        if (p->to == nullptr || p->converts) {
            return true;
        }
    }
    return false;
}

/* ---- the whole shape ---- */

/* Allocates the target's arrays, with a zeroed pair for each archived column. */
static void create_pairs(struct fitting *f)
{
    struct sql_run *r = f->run;
    struct sql_target *t = f->target;
    const uint32_t count = f->shape->column_count;
    t->pair = sql_rows_alloc(r, count, sizeof *t->pair);
    t->fill = sql_rows_alloc(r, t->table->column_count, sizeof *t->fill);
    t->key.at = sql_rows_alloc(r, count, sizeof *t->key.at);
    t->compared.at = sql_rows_alloc(r, count, sizeof *t->compared.at);
    t->written.at = sql_rows_alloc(r, count, sizeof *t->written.at);
    if (!sql_rows_ok(r)) {
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        t->pair[i].from = &f->shape->column[i];
    }
    t->pair_count = count;
}

void sql_rows_fit(struct sql_run *r, struct sql_target *t, bool must_lock)
{
    const struct dr_sql_shape *shape = t->part->shape;
    const struct dr_restore *restore = r->load->restore;
    const json_t *options = restore != nullptr ? restore->fit : nullptr;
    struct fitting f = {r, t, shape, {options, shape->schema, shape->table, nullptr}};
    t->shown = dr_sql_format(&r->x, "%s.%s", shape->schema, shape->table);
    find_table(&f, must_lock);
    if (t->table == nullptr) {
        return;
    }
    create_pairs(&f);
    if (!sql_rows_ok(r)) {
        return;
    }
    fit_columns(&f);
    const bool has_reported = restore != nullptr && restore->differences != nullptr;
    t->known->is_sampled |= has_reported && follows_migrations(&f);
    list_columns(&f);
    choose_key(&f);
    t->may_collide = may_collide(&f);
}

enum dr_code dr_sql_loader_location(struct dr_sql_loader *loader, const struct dr_sql_shape *shape,
                                    const struct dr_restore *restore, struct dr_arena *a,
                                    struct dr_sql_location *out, struct dr_err *err)
{
    /* The shape may be a few of the table's columns, so its differences mean nothing. */
    const struct dr_sql_load load = {.restore = restore};
    const struct dr_sql_part part = {.shape = shape};
    struct sql_target t = {.part = &part, .is_quiet = true};
    struct sql_run r;
    sql_rows_run_init(&r, loader, &load);
    sql_rows_begin_call(loader);
    sql_rows_fit(&r, &t, false);
    out->table = t.table;
    out->column = dr_arena_array(a, shape->column_count + 1, sizeof(struct dr_sql_column *));
    for (uint32_t i = 0; i < shape->column_count; i++) {
        out->column[i] = i < t.pair_count ? t.pair[i].to : nullptr;
    }
    return sql_rows_run_fini(&r, err);
}
