/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the triggers and rules of a table. */
#include <ctype.h>
#include <fnmatch.h>

#include "base/array.h"
#include "sql/table/table_private.h"
#include "sql/text/sqlscan.h"

/* SQLite has only the trigger's statement. */
static unsigned read_events(struct sql_reading *r, const struct dr_value *v)
{
    if (v->type == DR_V_INT) {
        return (unsigned)v->i;
    }
    const char *word =
        dr_sql_scan_find(DR_SQL_SQLITE, sql_table_text(r, v), "INSERT DELETE UPDATE");
    int letter = word == nullptr ? 'D' : toupper((unsigned char)word[0]);
    return letter == 'I' ? DR_SQL_ON_INSERT : letter == 'U' ? DR_SQL_ON_UPDATE : DR_SQL_ON_DELETE;
}

/* SQLite's statement is cut to what follows its event. */
static const char *read_code(struct sql_reading *r, const struct dr_value *v)
{
    const char *code = sql_table_text(r, v);
    return r->table->dialect == DR_SQL_SQLITE ? dr_sql_scan_find(DR_SQL_SQLITE, code, "when begin")
                                              : code;
}

static void add_name(struct sql_reading *r, const char **list, const char *name)
{
    struct dr_str text = {};
    dr_str_addf(&text, "%s%s%s", *list == nullptr ? "" : *list, *list == nullptr ? "" : ", ", name);
    *list = dr_sql_keep(&r->x, &text);
}

static bool is_ours(const char *name)
{
    static const char *const patterns[] = {"drover_capture*",
                                           "drover_fence*",
                                           "drover_log_?_*",
                                           "drover_mirror*",
                                           "drover_[cf][iud]_*",
                                           "drover_key",
                                           "drover_deletes_*",
                                           "drover_updates_*",
                                           "drover_writes",
                                           "drover_policies",
                                           "drover_mark",
                                           "ts_insert_blocker",
                                           "ts_cagg_invalidation_trigger"};
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++) {
        if (fnmatch(patterns[i], name, 0) == 0) {
            return true;
        }
    }
    return false;
}

static void take_trigger(struct sql_reading *r, const struct dr_value *v)
{
    struct dr_sql_table *t = r->table;
    const char *name = sql_table_text(r, &v[0]);
    const struct dr_sql_trigger g = {.name = name,
                                     .is_ours = is_ours(name),
                                     .events = read_events(r, &v[1]),
                                     .only_fills_row =
                                         sql_table_only_fills_row(t, read_code(r, &v[6])),
                                     .is_enabled = sql_table_is_true(&v[2]),
                                     .is_firm = sql_table_is_true(&v[3]),
                                     .is_rule = sql_table_is_true(&v[4]),
                                     .is_replacing = sql_table_is_true(&v[5])};
    DR_ARRAY_GROW_IN(t->arena, t->trigger, t->trigger_count, r->room);
    t->trigger[t->trigger_count++] = g;
    if ((g.events & DR_SQL_ON_INSERT) != 0 && g.is_enabled && !g.is_ours) {
        add_name(r, &t->triggers, g.name);
    }
    if ((g.events & DR_SQL_ON_INSERT) != 0 && g.is_firm && !g.is_ours) {
        add_name(r, &t->firm_triggers, g.name);
    }
}

static bool may_update_elsewhere(const struct dr_sql_table *t)
{
    for (const struct dr_sql_trigger *g = t->trigger; g < t->trigger + t->trigger_count; g++) {
        if (!g->only_fills_row && (dr_sql_trigger_guarded_events(g) & DR_SQL_ON_UPDATE) != 0) {
            return true;
        }
    }
    return false;
}

void sql_table_read_triggers(struct sql_reading *r)
{
    struct dr_sql_table *t = r->table;
    sql_table_ask(r, r->lacks_triggers ? nullptr : r->sql->triggers, take_trigger);
    if (!may_update_elsewhere(t)) {
        return;
    }
    /* A rollback repairs a changed row with an UPDATE, which runs those triggers too. */
    for (uint32_t i = 0; i < t->trigger_count; i++) {
        t->trigger[i].only_fills_row = false;
    }
}

/* A DELETE trigger that writes nothing is there to protect rows, so a person should look at it.
 * What an UPDATE trigger sets, it may also set in the rollback, so the old value could be lost. */
unsigned dr_sql_trigger_guarded_events(const struct dr_sql_trigger *g)
{
    const unsigned unguarded = g->only_fills_row ? DR_SQL_ON_INSERT : 0;
    return g->is_enabled && !g->is_ours ? g->events & ~unguarded : 0;
}

bool dr_sql_table_needs_consent(const struct dr_sql_table *t, unsigned events)
{
    for (uint32_t i = 0; i < t->trigger_count; i++) {
        if ((dr_sql_trigger_guarded_events(&t->trigger[i]) & events) != 0) {
            return true;
        }
    }
    return false;
}

bool dr_sql_table_fires(const struct dr_sql_table *t, unsigned events)
{
    for (uint32_t i = 0; i < t->trigger_count; i++) {
        if (t->trigger[i].is_enabled && (t->trigger[i].events & events) != 0) {
            return true;
        }
    }
    return false;
}

bool dr_sql_table_fires_users(const struct dr_sql_table *t, unsigned events)
{
    for (uint32_t i = 0; i < t->trigger_count; i++) {
        const struct dr_sql_trigger *g = &t->trigger[i];
        if (g->is_enabled && !g->is_ours && (g->events & events) != 0) {
            return true;
        }
    }
    return false;
}
