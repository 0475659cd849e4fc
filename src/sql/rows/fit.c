/* SPDX-License-Identifier: Apache-2.0 */
/* Fits an archived shape to today's table, with the operator's options. An option that is not
 * needed has no effect. */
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

static void differ(struct fitting *f, struct dr_difference d)
{
    struct sql_run *r = f->run;
    d.table = f->target->shown;
    if (sql_rows_ok(r) && !f->target->is_quiet) {
        r->x.rc = dr_restore_differ(r->load->restore, &d, &r->err);
    }
}

/* Whether the rows are to be as if they had gone through the table's migrations. */
static bool is_returning(const struct fitting *f)
{
    const struct dr_sql_load *load = f->run->load;
    return f->run->is_writing && !f->target->is_quiet && load->restore != NULL &&
           !load->is_history && !load->is_rehearsal;
}

static void obstruct(struct fitting *f, const char *reason)
{
    const char *before = f->target->obstacle;
    f->target->obstacle =
        before == NULL ? reason : dr_sql_format(&f->run->x, "%s. Also, %s", before, reason);
}

/* ---- the table ---- */

static struct sql_known *find_renamed(struct fitting *f, const char *name, bool must_lock)
{
    struct sql_known *k = sql_rows_know(f->run, f->shape->schema, name, must_lock);
    const char *dot = strchr(name, '.');
    if (k != NULL || dot == NULL) {
        return k;
    }
    const char *schema = dr_sql_format(&f->run->x, "%.*s", (int)(dot - name), name);
    bool is_possible = f->run->x.dialect != DR_SQL_SQLITE || strcmp(schema, "main") == 0;
    return is_possible ? sql_rows_know(f->run, schema, dot + 1, must_lock) : NULL;
}

const struct dr_sql_table *sql_rows_find_table(struct sql_run *r, const char *schema,
                                               const char *table)
{
    const char *dot = r->x.dialect == DR_SQL_SQLITE ? NULL : strchr(table, '.');
    dot = dot != NULL && sql_rows_know(r, schema, table, false) == NULL ? dot : NULL;
    schema = dot == NULL ? schema : dr_sql_format(&r->x, "%.*s", (int)(dot - table), table);
    const struct dr_sql_shape shape = {.schema = schema, .table = dot == NULL ? table : dot + 1};
    struct fitting f = {r, NULL, &shape, {r->load->restore->fit, shape.schema, shape.table, NULL}};
    const char *name = dr_fit_table_name(&f.location);
    const struct sql_known *k = name == NULL ? NULL : find_renamed(&f, name, false);
    k = k != NULL ? k : sql_rows_know(r, shape.schema, shape.table, false);
    return k == NULL ? NULL : k->table;
}

static enum dr_code take_ancestor(void *arg, const struct dr_value *v, uint32_t count,
                                  struct dr_err *err)
{
    struct fitting *f = arg;
    struct dr_fit_location *p = sql_rows_alloc(f->run, 1, sizeof *p);
    if (p != NULL) {
        *p = (struct dr_fit_location){f->location.fit, sql_rows_text(f->run, &v[0]),
                                      sql_rows_text(f->run, &v[1]), f->location.ancestor};
        f->location.ancestor = p;
    }
    return f->run->x.rc;
}

static void find_table(struct fitting *f, bool must_lock)
{
    struct sql_target *t = f->target;
    const char *name = dr_fit_table_name(&f->location);
    t->known = name == NULL ? NULL : find_renamed(f, name, must_lock);
    if (t->known != NULL) {
        differ(f, (struct dr_difference){
                      .kind = DR_TABLE_RENAMED, .from = t->shown, .to = name, .is_settled = true});
    } else {
        t->known = sql_rows_know(f->run, f->shape->schema, f->shape->table, must_lock);
    }
    if (t->known == NULL) {
        differ(f, (struct dr_difference){.kind = DR_TABLE_MISSING, .to = name});
        obstruct(f, dr_sql_format(&f->run->x,
                                  "table %s does not exist, or this login cannot see it; create "
                                  "it, or name its successor with --rename-table %s=NEW",
                                  t->shown, f->shape->table));
        return;
    }
    t->table = t->known->table;
    t->from = dr_sql_format(&f->run->x, "%s%s", dr_sql_table_only(t->table), t->table->quoted);
    if (f->run->x.is_pg && json_object_size(f->location.fit) > 0) {
        sql_rows_bind(f->run, postgres_ancestors_sql, SQL_TEXTS(t->table->quoted));
        dr_sql_send(&f->run->x, take_ancestor, f);
    }
    t->location = f->location;
    const char *doubt = name == NULL && is_returning(f) && !f->shape->is_elsewhere
                            ? sql_rows_trace_table(f->run, t)
                            : NULL;
    if (doubt != NULL) {
        obstruct(f, doubt);
    }
}

/* ---- columns ---- */

int sql_rows_pair_of(const struct sql_target *t, const struct dr_sql_column *c)
{
    for (uint32_t i = 0; c != NULL && i < t->pair_count; i++) {
        if (t->pair[i].to == c) {
            return (int)i;
        }
    }
    return -1;
}

/* Today's column of that name, unless an archived one leads there already. */
static const struct dr_sql_column *find_free(const struct fitting *f, const char *name)
{
    const struct dr_sql_column *c =
        name == NULL ? NULL : dr_sql_table_column(f->target->table, name);
    return c == NULL || c->is_rowid || sql_rows_pair_of(f->target, c) >= 0 ? NULL : c;
}

/* Columns without an option keep their namesakes, unless they are to be dropped. Renamed ones
 * take what is free then. What is left goes to its namesake, unless that is another column. */
static void pair_columns(struct fitting *f)
{
    enum { KEPT, RENAMED, LEFT, TURNS };
    struct sql_target *t = f->target;
    const struct dr_sql_column *last = &t->table->column[t->table->column_count - 1];
    for (int turn = KEPT; turn < TURNS; turn++) {
        for (uint32_t i = 0; i < t->pair_count; i++) {
            struct sql_pair *p = &t->pair[i];
            const char *name = p->from->name;
            const char *renamed = dr_fit_column_name(&f->location, name);
            if (turn == KEPT) {
                p->needs_option = !sql_rows_trace_column(f->run, t, p);
            }
            if (p->from->is_rowid) {
                p->to = last->is_rowid ? last : NULL;
            } else if (p->to == NULL && (turn == RENAMED || !p->needs_option) &&
                       (turn != KEPT || (renamed == NULL && !dr_fit_drops(&f->location, name)))) {
                p->to = find_free(f, turn == RENAMED ? renamed : name);
            }
        }
    }
}

static bool has_fraction(enum dr_logical_type type)
{
    return type == DR_LOGICAL_INTEGER || type == DR_LOGICAL_DECIMAL || type == DR_LOGICAL_FLOAT ||
           type == DR_LOGICAL_DATE || type == DR_LOGICAL_TIME || type == DR_LOGICAL_TIMESTAMP ||
           type == DR_LOGICAL_TIMESTAMPTZ;
}

static const char *show_type(struct fitting *f, const struct dr_sql_column *c)
{
    return c->charset == NULL
               ? c->type
               : dr_sql_format(&f->run->x, "%s character set %s", c->type, c->charset);
}

static void compare_types(struct fitting *f, struct sql_pair *p)
{
    const struct dr_sql_column *from = p->from;
    const struct dr_sql_column *to = p->to;
    bool is_typed = from->type != NULL;
    struct dr_str read = {0};
    p->charset = from->charset;
    p->is_foreign = is_typed && sql_rows_is_foreign(f->run->x.dialect, f->shape->engine);
    p->is_retyped = is_typed && (p->is_foreign || strcmp(from->type, to->type) != 0 ||
                                 !dr_is_same_text(from->charset, to->charset));
    p->fill = to->is_nullable ? NULL : dr_fit_fill(&f->location, to->name);
    p->is_loose = p->is_retyped || !is_typed || p->fill != NULL;
    p->ignores_zeros =
        p->is_loose && has_fraction(to->logical) && (!is_typed || has_fraction(from->logical));
    /* A type may have changed under its name, and MySQL's JSON holds more than its text shows. */
    bool may_change = p->is_loose || to->is_domain || to->logical == DR_LOGICAL_JSON ||
                      to->logical == DR_LOGICAL_OTHER;
    p->converts = p->is_written && may_change && dr_fit_converts(&f->location, from->name);
    if (is_typed) {
        dr_sql_table_add_read(f->target->table, to, from->charset, &read);
    }
    p->read = is_typed ? dr_sql_keep(&f->run->x, &read) : to->quoted;
    if (p->is_retyped) {
        differ(f, (struct dr_difference){.kind = DR_COLUMN_RETYPED,
                                         .column = from->name,
                                         .from = show_type(f, from),
                                         .to = show_type(f, to),
                                         .is_settled = true});
    }
}

static void drop_column(struct fitting *f, const struct sql_pair *p)
{
    const struct dr_sql_column *from = p->from;
    bool is_settled = from->is_generated || dr_fit_drops(&f->location, from->name);
    differ(f, (struct dr_difference){.kind = DR_COLUMN_DROPPED,
                                     .column = from->name,
                                     .from = from->type,
                                     .to = p->successor != NULL ? p->successor
                                           : p->is_replaced     ? from->name
                                                                : NULL,
                                     .is_settled = is_settled});
    f->target->has_dropped = f->target->has_dropped || !from->is_generated;
    if (!is_settled && p->is_replaced) {
        obstruct(f, dr_sql_format(&f->run->x,
                                  "the name %s belongs to another column now; leave the archived "
                                  "one out with --drop-column %s, or say where it goes with "
                                  "--rename-column %s=%s",
                                  from->name, from->name, from->name,
                                  p->successor != NULL ? p->successor : from->name));
    } else if (!is_settled) {
        obstruct(f, dr_sql_format(&f->run->x,
                                  "column %s no longer exists; leave it out with --drop-column "
                                  "%s, or name its successor with --rename-column %s=%s",
                                  from->name, from->name, from->name,
                                  p->successor != NULL ? p->successor : "NEW"));
    }
}

static void fit_pair(struct fitting *f, struct sql_pair *p)
{
    const struct dr_sql_column *from = p->from;
    if (from->is_rowid) {
        p->is_written = p->to != NULL;
        return;
    }
    if (p->to == NULL) {
        drop_column(f, p);
        return;
    }
    if (p->to != dr_sql_table_column(f->target->table, from->name)) {
        differ(f, (struct dr_difference){.kind = DR_COLUMN_RENAMED,
                                         .column = from->name,
                                         .from = from->name,
                                         .to = p->to->name,
                                         .is_settled = true});
    }
    p->is_written = !p->to->is_generated;
    p->is_compared =
        p->is_written || (!from->is_generated && !dr_fit_drops(&f->location, from->name));
    compare_types(f, p);
    if (p->is_written && is_returning(f)) {
        sql_rows_study_pair(f->run, f->target, p);
    }
}

bool sql_rows_is_open(const struct sql_target *t, const struct dr_sql_column *c)
{
    return dr_fit_fill(&t->location, c->name) == NULL && !dr_fit_drops(&t->location, c->name);
}

/* Also marks the pairs that feed the column. */
static bool has_filler(struct fitting *f, const struct dr_sql_column *c)
{
    struct sql_target *t = f->target;
    const struct sql_triggers *triggers = sql_rows_read_triggers(f->run, t->known);
    const char *table = t->table->name;
    const bool follows_repairs = sql_rows_fills(&triggers->update, table, c->name);
    for (struct sql_pair *p = t->pair; !follows_repairs && p < t->pair + t->pair_count; p++) {
        if (p->is_written &&
            sql_rows_derives_from_overwritten(&triggers->insert, table, c->name, p->to->name)) {
            p->feeds = c->name;
        }
    }
    return sql_rows_fills(&triggers->insert, table, c->name);
}

static void fit_added(struct fitting *f, const struct dr_sql_column *c)
{
    struct sql_target *t = f->target;
    const char *fill = dr_fit_fill(&f->location, c->name);
    const bool is_open = sql_rows_is_open(t, c);
    const bool is_filled = is_open && f->run->is_writing && !t->is_quiet && has_filler(f, c);
    const bool is_studied =
        fill == NULL && !is_filled && is_returning(f) && !f->shape->is_elsewhere;
    bool is_null = false;
    const char *first = is_studied ? sql_rows_study_added(f->run, t, c, &is_null) : NULL;
    fill = fill != NULL ? fill : first;
    const bool is_settled = fill != NULL || is_filled || c->is_nullable || c->has_default;
    t->has_added |= is_open;
    t->has_default |= is_open && first == NULL && !is_null && sql_rows_has_computed_default(c);
    t->needs_triggers |= is_filled;
    differ(f, (struct dr_difference){.kind = DR_COLUMN_ADDED,
                                     .column = c->name,
                                     .from = is_null ? "NULL" : first,
                                     .to = c->type,
                                     .is_settled = is_settled});
    if (fill != NULL) {
        t->fill[t->fill_count++] =
            (struct sql_fill){c, {.type = DR_V_TEXT, .data = fill, .len = strlen(fill)}};
    } else if (is_null) {
        t->fill[t->fill_count++] = (struct sql_fill){c, {.type = DR_V_NULL}};
    }
    if (!is_settled) {
        obstruct(f, dr_sql_format(&f->run->x,
                                  "the new column %s is NOT NULL and has no default; give it a "
                                  "value with --fill-column %s=VALUE",
                                  c->name, c->name));
    }
}

static void list_columns(struct fitting *f)
{
    struct sql_target *t = f->target;
    struct dr_str names = {0};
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
    if (t->obstacle == NULL && (t->written.count == 0 || t->compared.count == 0)) {
        obstruct(f, "the table has none of the archived columns; name their successors with "
                    "--rename-column OLD=NEW");
    }
}

/* ---- the key ---- */

static bool use_index(struct sql_target *t, const struct dr_sql_unique *u)
{
    for (uint32_t k = 0; k < u->columns.count; k++) {
        const struct dr_sql_column *c = &t->table->column[u->columns.at[k]];
        int pair = sql_rows_pair_of(t, c);
        if (pair < 0 || k == t->pair_count || (c->is_nullable && !u->is_primary)) {
            return false;
        }
        t->key.at[k] = (uint32_t)pair;
    }
    t->key.count = u->columns.count;
    return true;
}

/* Today's key if the archive has its columns. Otherwise the archived key still identifies a row,
 * although nothing enforces it. */
static void choose_key(struct fitting *f)
{
    struct sql_target *t = f->target;
    for (uint32_t i = 0; i < t->table->unique_count && !t->is_key_enforced; i++) {
        t->is_key_enforced = use_index(t, &t->table->unique[i]);
    }
    for (uint32_t k = 0; !t->is_key_enforced && k < f->shape->key.count; k++) {
        uint32_t pair = f->shape->key.at[k];
        if (t->pair[pair].read == NULL || k == t->pair_count) {
            t->key.count = 0;
            return;
        }
        t->key.at[t->key.count++] = pair;
    }
}

static bool may_collide(const struct fitting *f)
{
    bool may =
        f->shape->key.count == 0 && f->shape->column_count > 0 && f->shape->column[0].type != NULL;
    for (uint32_t k = 0; k < f->shape->key.count; k++) {
        const struct sql_pair *p = &f->target->pair[f->shape->key.at[k]];
        may = may || p->to == NULL || p->converts;
    }
    return may;
}

void sql_rows_fit(struct sql_run *r, struct sql_target *t, bool must_lock)
{
    const struct dr_sql_shape *shape = t->part->shape;
    const struct dr_restore *restore = r->load->restore;
    struct fitting f = {
        r, t, shape, {restore == NULL ? NULL : restore->fit, shape->schema, shape->table, NULL}};
    uint32_t count = shape->column_count;
    t->shown = dr_sql_format(&r->x, "%s.%s", shape->schema, shape->table);
    find_table(&f, must_lock);
    if (t->table == NULL) {
        return;
    }
    t->pair = sql_rows_alloc(r, count, sizeof *t->pair);
    t->fill = sql_rows_alloc(r, t->table->column_count, sizeof *t->fill);
    t->key.at = sql_rows_alloc(r, count, sizeof *t->key.at);
    t->compared.at = sql_rows_alloc(r, count, sizeof *t->compared.at);
    t->written.at = sql_rows_alloc(r, count, sizeof *t->written.at);
    if (!sql_rows_ok(r)) {
        return;
    }
    for (t->pair_count = 0; t->pair_count < count; t->pair_count++) {
        t->pair[t->pair_count].from = &shape->column[t->pair_count];
    }
    if (t->table->column_count > 0) {
        pair_columns(&f);
    }
    for (uint32_t i = 0; i < count; i++) {
        fit_pair(&f, &t->pair[i]);
    }
    for (uint32_t i = 0; i < t->table->column_count; i++) {
        const struct dr_sql_column *c = &t->table->column[i];
        if (!c->is_generated && !c->is_rowid && sql_rows_pair_of(t, c) < 0) {
            fit_added(&f, c);
        }
    }
    t->known->is_sampled |= is_returning(&f) && restore != NULL && restore->differences != NULL;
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
    out->column = dr_arena_alloc(a, (shape->column_count + 1) * sizeof(struct dr_sql_column *));
    for (uint32_t i = 0; i < shape->column_count; i++) {
        out->column[i] = i < t.pair_count ? t.pair[i].to : NULL;
    }
    return sql_rows_run_fini(&r, err);
}
