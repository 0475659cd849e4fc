/* SPDX-License-Identifier: Apache-2.0 */
/* Implements guard.h. Pure. */
#include "sql/table/guard.h"

#include "base/words.h"
#include "data/consent.h"

/* ---- listing ---- */

struct listing {
    struct dr_arena *arena;
    struct dr_sql_obstacle **end;
};

static const char *copy(struct listing *l, const char *text)
{
    return text == nullptr ? nullptr : dr_arena_strdup(l->arena, text);
}

static void add(struct listing *l, struct dr_sql_obstacle o)
{
    o.text = copy(l, o.text);
    o.schema = copy(l, o.schema);
    o.table = copy(l, o.table);
    *l->end = dr_arena_memdup(l->arena, &o, sizeof o);
    l->end = &(*l->end)->next;
}

static void add_reason(struct listing *l, enum dr_sql_obstacle_kind kind, const char *text)
{
    add(l, (struct dr_sql_obstacle){.kind = kind, .text = text});
}

static void list_own(struct listing *l, const struct dr_sql_table *t)
{
    const struct {
        bool is_there;
        enum dr_sql_obstacle_kind kind;
        const char *text;
    } reasons[] = {
        {t->is_view || t->is_special, DR_OBSTACLE_UNFIT, "it is not an ordinary table"},
        {t->is_system, DR_OBSTACLE_UNFIT, "it belongs to the database system or to drover"},
        {t->has_unreadable_column, DR_OBSTACLE_ARCHIVE,
         "this login may not read all of its columns, so the archive would lack some; grant SELECT "
         "on the whole table"},
        {t->logs_statements && t->is_transactional, DR_OBSTACLE_DELETE,
         "with binlog_format=STATEMENT the server rejects deletions at READ COMMITTED; set it to "
         "MIXED or ROW, or grant this user BINLOG ADMIN (MySQL: SESSION_VARIABLES_ADMIN) so that "
         "drover can choose ROW for its own sessions"},
        {t->has_zoned_index, DR_OBSTACLE_UNFIT, DR_SQL_ZONED_INDEX},
        {!t->is_transactional, DR_OBSTACLE_FAMILY, "its engine has no transactions"},
        {t->hypertable.has_compressed_chunks, DR_OBSTACLE_FAMILY,
         "it has compressed chunks, whose rows cannot be locked; pause its compression policy, and "
         "run decompress_chunk() on each of show_chunks()"},
        {t->is_versioned, DR_OBSTACLE_FAMILY, "it is system-versioned"},
    };
    for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++) {
        if (reasons[i].is_there) {
            add_reason(l, reasons[i].kind, reasons[i].text);
        }
    }
    if (t->shard_of != nullptr && !t->is_only_copy) {
        add_reason(l, DR_OBSTACLE_SHARD,
                   dr_arena_printf(l->arena,
                                   "it is one copy of a shard of %s, and the others would keep the "
                                   "rows; in the data folder that has the table, run drover sql "
                                   "purge --table %s without --url",
                                   t->shard_of, t->shard_of));
    }
    if (t->publication != nullptr) {
        add_reason(l, DR_OBSTACLE_DELETE,
                   dr_arena_printf(l->arena,
                                   "publication %s publishes its deletions, and the server rejects "
                                   "them without a replica identity; run ALTER TABLE %s REPLICA "
                                   "IDENTITY USING INDEX with a unique index, or REPLICA IDENTITY "
                                   "FULL",
                                   t->publication, t->without_identity));
    }
}

/* PostgreSQL prints and reads every type, and SQLite has only five. */
static bool can_carry(const struct dr_sql_table *t, const struct dr_sql_column *c)
{
    return t->dialect != DR_SQL_MARIADB || c->logical != DR_LOGICAL_OTHER || !c->is_archived ||
           dr_is_listed(c->base_type, "inet4 inet6 vector geometry point linestring polygon "
                                      "multipoint multilinestring multipolygon geomcollection "
                                      "geometrycollection");
}

static void list_columns(struct listing *l, const struct dr_sql_table *t)
{
    for (const struct dr_sql_column *c = t->column; c < t->column + t->column_count; c++) {
        if (!can_carry(t, c)) {
            add_reason(l, DR_OBSTACLE_ARCHIVE,
                       dr_arena_printf(l->arena,
                                       "its column %s has the type %s, which this version of "
                                       "drover cannot archive exactly",
                                       c->name, c->type));
        }
    }
}

static void list_triggers(struct listing *l, const struct dr_sql_table *t)
{
    for (uint32_t i = 0; i < t->trigger_count; i++) {
        const struct dr_sql_trigger *g = &t->trigger[i];
        if (g->is_enabled && g->is_replacing && g->events == DR_SQL_ON_DELETE) {
            add_reason(l, DR_OBSTACLE_DELETE,
                       dr_arena_printf(l->arena,
                                       "rule %s runs instead of DELETE, so the rows would stay; "
                                       "purge the table that the rule writes to, if there is one",
                                       g->name));
        } else if (g->is_enabled && !g->is_ours) {
            add(l, (struct dr_sql_obstacle){.kind = DR_OBSTACLE_TRIGGER,
                                            .text = g->name,
                                            .events = dr_sql_trigger_guarded_events(g)});
        }
    }
}

static void list_hidden(struct listing *l, const struct dr_sql_table *t)
{
    if (t->has_hidden_cascade) {
        add_reason(l, DR_OBSTACLE_DELETE,
                   dr_arena_printf(l->arena,
                                   "deleting its rows may cascade into a table that this login "
                                   "cannot see, and that change would not be archived; run GRANT "
                                   "PROCESS ON *.* TO %s, so that drover can see all foreign keys",
                                   t->login));
    }
    if (t->has_hidden_triggers) {
        add(l, (struct dr_sql_obstacle){
                   .kind = DR_OBSTACLE_HIDDEN_TRIGGERS,
                   .text = dr_arena_printf(l->arena, "GRANT TRIGGER ON `%s`.`%s` TO %s", t->schema,
                                           t->listed_name, t->login),
                   .events = DR_SQL_ON_INSERT | DR_SQL_ON_DELETE | DR_SQL_ON_UPDATE});
    }
}

static void list_children(struct listing *l, const struct dr_sql_table *t, bool are_readable)
{
    for (uint32_t i = 0; i < t->child_count; i++) {
        const struct dr_sql_foreign_key *k = &t->child[i];
        if (k->is_readable != are_readable) {
            continue;
        }
        if (k->is_to_partition) {
            add_reason(l, DR_OBSTACLE_FAMILY, "a foreign key refers to one of its partitions");
        }
        add(l, (struct dr_sql_obstacle){
                   .kind = k->is_readable ? DR_OBSTACLE_CHILD : DR_OBSTACLE_HIDDEN_CHILD,
                   .schema = k->child_schema,
                   .table = k->child_table,
                   .on_delete = k->on_delete,
                   .is_enforced = t->dialect != DR_SQL_SQLITE && !k->is_implied,
                   .is_implied = k->is_implied});
    }
}

void dr_sql_obstacles(const struct dr_sql_table *t, struct dr_arena *a,
                      struct dr_sql_obstacle **out)
{
    struct listing l = {.arena = a, .end = out};
    *out = nullptr;
    list_own(&l, t);
    list_columns(&l, t);
    for (uint32_t i = 0; i < t->heirs.count; i++) {
        const struct dr_sql_relative *heir = &t->heirs.at[i];
        add(&l, (struct dr_sql_obstacle){
                    .kind = DR_OBSTACLE_HEIR, .schema = heir->schema, .table = heir->name});
    }
    list_children(&l, t, false);
    list_children(&l, t, true);
    list_triggers(&l, t);
    list_hidden(&l, t);
}

/* ---- judging ---- */

static bool is_covered(const struct dr_sql_obstacle *o, const struct dr_sql_intent *intent)
{
    return intent->covers != nullptr && intent->covers(intent->arg, o->schema, o->table);
}

static bool is_child_in_the_way(const struct dr_sql_obstacle *o, const struct dr_sql_intent *intent)
{
    bool is_hidden = o->kind == DR_OBSTACLE_HIDDEN_CHILD;
    bool is_harmless = o->is_enforced && o->on_delete == DR_SQL_RESTRICT;
    switch (intent->children) {
    case DR_CHILDREN_KEEP_PARENTS:
        return is_hidden && !is_harmless;
    case DR_CHILDREN_FOLLOWED:
        return is_hidden || (o->is_implied && !is_covered(o, intent));
    case DR_CHILDREN_IGNORED:
        return !is_harmless && (is_hidden || o->is_enforced || !is_covered(o, intent));
    }
    return true;
}

static bool is_in_the_way(const struct dr_sql_obstacle *o, const struct dr_sql_intent *intent)
{
    bool deletes = (intent->events & DR_SQL_ON_DELETE) != 0;
    switch (o->kind) {
    case DR_OBSTACLE_UNFIT:
        return true;
    case DR_OBSTACLE_SHARD:
        return !intent->allows_shard;
    case DR_OBSTACLE_DELETE:
        return deletes;
    case DR_OBSTACLE_ARCHIVE:
        return (intent->events & DR_SQL_ON_INSERT) != 0;
    case DR_OBSTACLE_FAMILY:
        return intent->children == DR_CHILDREN_FOLLOWED;
    case DR_OBSTACLE_TRIGGER:
    case DR_OBSTACLE_HIDDEN_TRIGGERS:
        return (o->events & intent->events) != 0 && !intent->allows_triggers;
    case DR_OBSTACLE_HEIR:
        return !o->is_idle && !is_covered(o, intent);
    case DR_OBSTACLE_CHILD:
    case DR_OBSTACLE_HIDDEN_CHILD:
        return deletes && is_child_in_the_way(o, intent);
    }
    return true;
}

/* What follows the names of the obstacles of one kind. */
static const char *explain(const struct dr_sql_obstacle *o, const struct dr_sql_intent *intent)
{
    if (o->kind == DR_OBSTACLE_TRIGGER) {
        return "the job or its rollback would run them; they may reject rows, and what they change "
               "is not archived; set ‹allow_triggers›: true to let them run";
    }
    if (o->kind == DR_OBSTACLE_HEIR) {
        return "these tables inherit from it, and their rows would stay; purge each of them under "
               "its own name first, or all at once by naming their parent to drover sql purge "
               "--with-children";
    }
    if (o->kind == DR_OBSTACLE_HIDDEN_CHILD) {
        return "these tables refer to it, and this login cannot read all of their rows; grant "
               "SELECT on them, and also INSERT, UPDATE and DELETE for --with-children";
    }
    return intent->children == DR_CHILDREN_FOLLOWED
               ? "these partitions lack the foreign key that their siblings have, so their rows "
                 "would stay as orphans; add the key, or name each in ‹relations›"
               : "rows of these tables refer to it, and would be changed without an archive or "
                 "left as orphans; use drover sql purge --with-children, which deletes the "
                 "children first";
}

static enum dr_consent consent_of(const struct dr_sql_obstacle *o,
                                  const struct dr_sql_intent *intent)
{
    if (o->kind == DR_OBSTACLE_TRIGGER) {
        return DR_CONSENT_TRIGGERS;
    }
    const bool is_followed =
        intent->children == DR_CHILDREN_FOLLOWED || o->kind == DR_OBSTACLE_HIDDEN_CHILD;
    return is_followed ? DR_CONSENT_NONE : DR_CONSENT_CHILDREN;
}

static const struct dr_sql_obstacle *find_in_the_way(const struct dr_sql_obstacle *o,
                                                     const struct dr_sql_intent *intent)
{
    while (o != nullptr && !is_in_the_way(o, intent)) {
        o = o->next;
    }
    return o;
}

/* Sets `why` and adds a cause for `first`, and for those of its kind that follow it and fit into
 * the message. Returns the next obstacle in the way, or NULL. */
static const struct dr_sql_obstacle *refuse_group(const struct dr_sql_obstacle *first,
                                                  const char *shown,
                                                  const struct dr_sql_intent *intent,
                                                  struct dr_err *why)
{
    constexpr size_t NAMES_BYTES_MAX = 300;
    const bool is_trigger = first->kind == DR_OBSTACLE_TRIGGER;
    const struct dr_sql_obstacle *o = first;
    DR_AUTO(str) struct dr_str fact = {};
    if (first->kind == DR_OBSTACLE_HIDDEN_TRIGGERS) {
        (void)DR_REFUSE_WITHOUT(DR_CONSENT_TRIGGERS, why,
                                "%s may have triggers that this login cannot see, and what they "
                                "change is not archived; run %s, or set ‹allow_triggers›: true to "
                                "let them run",
                                shown, first->text);
        dr_causes_add(intent->causes, why, nullptr);
        return find_in_the_way(first->next, intent);
    }
    if (first->table == nullptr && !is_trigger) {
        (void)dr_fail(why, DR_REFUSED, "%s cannot be purged: %s", shown, first->text);
        dr_causes_add(intent->causes, why, nullptr);
        return find_in_the_way(first->next, intent);
    }
    dr_str_addf(&fact, "%s %s", shown,
                is_trigger ? "has triggers or rules (" : "cannot be purged because of ");
    const size_t upto = fact.len + NAMES_BYTES_MAX;
    for (; o != nullptr && o->kind == first->kind && fact.len < upto;
         o = find_in_the_way(o->next, intent)) {
        dr_str_add(&fact, o == first ? "" : ", ");
        if (is_trigger) {
            dr_str_add(&fact, o->text);
        } else {
            dr_str_addf(&fact, "%s.%s", o->schema, o->table);
        }
    }
    dr_str_add(&fact, is_trigger ? ")" : "");
    (void)DR_REFUSE_WITHOUT(consent_of(first, intent), why, "%s: %s", fact.data,
                            explain(first, intent));
    dr_causes_add(intent->causes, why, is_trigger ? fact.data : nullptr);
    return o;
}

enum dr_code dr_sql_guard(const struct dr_sql_obstacle *list, const char *shown,
                          const struct dr_sql_intent *intent, struct dr_err *err)
{
    struct dr_err first = {}, other = {};
    const struct dr_sql_obstacle *o = find_in_the_way(list, intent);
    if (o == nullptr) {
        return DR_OK;
    }
    const bool has_remedy = o->kind != DR_OBSTACLE_UNFIT;
    o = refuse_group(o, shown, intent, &first);
    while (o != nullptr && has_remedy) {
        o = refuse_group(o, shown, intent, &other);
    }
    return dr_needs_consent(err, first.consent, dr_fail_as(err, DR_REFUSED, &first));
}

static bool covers_all(const void *arg, const char *schema, const char *table)
{
    return true;
}

enum dr_code dr_sql_guard_delete(const struct dr_sql_table *t, bool allows_triggers,
                                 bool keeps_parents, struct dr_err *err)
{
    const struct dr_sql_intent intent = {.events = DR_SQL_ON_DELETE,
                                         .children = keeps_parents ? DR_CHILDREN_KEEP_PARENTS
                                                                   : DR_CHILDREN_IGNORED,
                                         .allows_triggers = allows_triggers,
                                         .allows_shard = true,
                                         .covers = covers_all};
    struct dr_sql_obstacle *list = nullptr;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(1024);
    dr_sql_obstacles(t, a, &list);
    return dr_sql_guard(list, t->name, &intent, err);
}
