/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps triggers from firing in an undo, and says how a login could.
 *
 * SQLite has a switch for the connection. PostgreSQL has session_replication_role, which needs a
 * grant. Without it, a table's owner can disable the triggers and enable them again in the same
 * transaction. No other session sees that, and a crash takes it back. But it keeps other writers
 * out until the commit, so it needs an option. MariaDB and MySQL have no way. */
#include <string.h>

#include <text/sql/rows/postgres_switches.sql.h>

#include "base/words.h"
#include "sql/rows/rows_private.h"
#include "sql/text/sqltext.h"

constexpr int POSTGRES_GRANTS_PARAMETERS = 150000;
enum {
    SWITCH_NAME,
    SWITCH_KIND,
    SWITCH_TABLE,
    SWITCH_IS_OWNED,
    SWITCH_OWNER,
    SWITCH_LOGIN,
    SWITCH_WRITES,
    SWITCH_RAISES
};

/* ---- for the session ---- */

/* Only an attempt tells, since hosted servers allow the setting in ways of their own. Each refusal
 * is an error in the server's log, so it is remembered for a while. */
bool sql_rows_can_mute(struct sql_run *r)
{
    constexpr int64_t DENIED_MS = 10000;
    struct dr_sql_loader *loader = r->loader;
    if (r->x.dialect != DR_SQL_POSTGRES) {
        return r->x.dialect == DR_SQL_SQLITE;
    }
    if (loader->mute_denied_at != 0 && dr_mono_now() - loader->mute_denied_at < DENIED_MS) {
        return false;
    }
    dr_str_add(&r->x.text, "SELECT set_config('session_replication_role', "
                           "current_setting('session_replication_role'), true)");
    const enum dr_code rc = sql_rows_attempt(r, nullptr, nullptr);
    loader->mute_denied_at = rc == DR_DENIED ? dr_mono_now() : 0;
    return rc == DR_OK;
}

void sql_rows_mute(struct sql_run *r, bool is_muted)
{
    if (r->is_muted == is_muted) {
        return;
    }
    r->is_muted = is_muted;
    if (r->x.dialect == DR_SQL_SQLITE) {
        dr_sqldb_set_triggers(r->x.db, !is_muted);
    } else {
        dr_sql_command(&r->x, is_muted ? "SET LOCAL session_replication_role = replica"
                                       : "SET LOCAL session_replication_role = DEFAULT");
    }
}

enum dr_code dr_sql_loader_mute(struct dr_sql_loader *loader, bool is_muted, struct dr_err *err)
{
    struct sql_run r;
    sql_rows_run_init(&r, loader, nullptr);
    r.is_muted = !is_muted;
    if (is_muted ? sql_rows_can_mute(&r) : loader->is_muted) {
        sql_rows_mute(&r, is_muted);
    }
    loader->is_muted = is_muted && r.is_muted;
    return sql_rows_run_fini(&r, err);
}

/* ---- as the table's owner ---- */

static bool is_ours(const struct dr_sql_table *t, const char *trigger)
{
    for (uint32_t i = 0; i < t->trigger_count; i++) {
        if (strcmp(t->trigger[i].name, trigger) == 0) {
            return t->trigger[i].is_ours;
        }
    }
    return false;
}

/* No rows unless the server could disable triggers of this table. TimescaleDB cannot. */
static struct dr_sql_rows read_switches(struct sql_run *r, const struct dr_sql_table *t,
                                        enum dr_sql_event event)
{
    if (!r->x.is_pg || t->hypertable.time_column != nullptr) {
        return (struct dr_sql_rows){};
    }
    sql_rows_bind(r, postgres_switches_sql, SQL_TEXTS(t->schema, t->name));
    dr_sql_bind_int(&r->x, event);
    return dr_sql_send_rows(&r->x);
}

static bool owns_all(const struct dr_sql_rows *switches)
{
    bool is_owner = switches->count > 0;
    for (size_t i = 0; i < switches->count; i++) {
        is_owner = is_owner && switches->at[i][SWITCH_IS_OWNED].number == 1;
    }
    return is_owner;
}

/* Workers that hold a weaker lock on the table would wait for each other. */
void sql_rows_await_other_workers(struct sql_run *r)
{
    if (r->x.is_pg && r->load->disables_triggers) {
        (void)sql_rows_ask(r, "SELECT pg_advisory_xact_lock(hashtext('drover triggers'))",
                           SQL_TEXTS(nullptr));
    }
}

bool sql_rows_may_disable(struct sql_run *r, struct sql_target *t, enum dr_sql_event event)
{
    if (!r->load->disables_triggers || !dr_sql_table_fires_users(t->table, event)) {
        return false;
    }
    const struct dr_sql_rows switches = read_switches(r, t->table, event);
    if (owns_all(&switches)) {
        t->switches = switches;
    }
    return t->switches.count > 0;
}

static bool is_chosen(struct sql_run *r, const struct sql_target *t, size_t i)
{
    const struct dr_sql_cell *row = t->switches.at[i];
    if (is_ours(t->table, row[SWITCH_NAME].text)) {
        return false;
    }
    switch (t->disabled) {
    case SQL_DISABLE_NON_WRITERS:
        return row[SWITCH_WRITES].number == 0 ||
               sql_rows_is_unmirrored(r, t, row[SWITCH_NAME].text);
    case SQL_DISABLE_RAISERS:
        return row[SWITCH_RAISES].number == 1;
    case SQL_DISABLE_ALL:
        break;
    }
    return true;
}

const char *sql_rows_name_firing(struct sql_run *r, const struct sql_target *t)
{
    struct dr_str names = {};
    dr_str_add(&names, dr_or_empty(t->table->firm_triggers));
    for (size_t i = 0; i < t->switches.count; i++) {
        const char *name = dr_sql_cell(&t->switches, i, SWITCH_NAME);
        if (!is_chosen(r, t, i) && !is_ours(t->table, name) &&
            !dr_sql_has_name(dr_str_text(&names), name)) {
            dr_str_addf(&names, "%s%s", names.len > 0 ? ", " : "", name);
        }
    }
    const char *text = dr_sql_keep(&r->x, &names);
    return text[0] != '\0' ? text : nullptr;
}

void sql_rows_warn_of_retry(struct sql_run *r, const struct sql_target *t)
{
    const char *text = dr_sql_format(&r->x, "%s: " DR_SQL_RETRIED_WITHOUT_TRIGGERS, t->shown);
    r->loader->has_retried_without_triggers = true;
    if (sql_rows_ok(r)) {
        r->x.rc = dr_restore_warn(r->load->restore, t->shown, nullptr, text, &r->err);
    }
}

bool dr_sql_loader_has_retried(const struct dr_sql_loader *loader)
{
    return loader->has_retried_without_triggers;
}

void sql_rows_switch_triggers(struct sql_run *r, const struct sql_target *t, bool is_on)
{
    const struct dr_sql_rows *switches = &t->switches;
    if (switches->count == 0) {
        return;
    }
    if (t->table->has_deferrable || t->table->has_deferrable_trigger) {
        dr_sql_command(&r->x, "SET CONSTRAINTS ALL IMMEDIATE"); /* ALTER refuses pending events */
    }
    for (size_t i = 0; i < switches->count; i++) {
        const char *name = dr_sql_cell(switches, i, SWITCH_NAME);
        if (is_chosen(r, t, i)) {
            dr_sql_run(&r->x, "ALTER TABLE ONLY %s %s %s %s",
                       dr_sql_cell(switches, i, SWITCH_TABLE), is_on ? "ENABLE" : "DISABLE",
                       dr_sql_cell(switches, i, SWITCH_KIND), dr_sql_name(&r->x, name));
        }
    }
}

/* ---- remedies ---- */

static const char *name_triggers(struct sql_run *r, const struct dr_sql_table *t,
                                 enum dr_sql_event event, bool *has_firm_out)
{
    struct dr_str names = {};
    *has_firm_out = false;
    for (const struct dr_sql_trigger *g = t->trigger; g < t->trigger + t->trigger_count; g++) {
        if (g->is_enabled && !g->is_ours && (g->events & event) != 0) {
            dr_str_addf(&names, "%s%s", names.len > 0 ? ", " : "", g->name);
            *has_firm_out |= g->is_firm;
        }
    }
    return dr_sql_keep(&r->x, &names);
}

static const char *name_grant(struct sql_run *r, const struct dr_sql_table *t,
                              enum dr_sql_event event, const struct dr_sql_rows *switches)
{
    const char *login = dr_sql_cell(switches, 0, SWITCH_LOGIN);
    if (event == DR_SQL_ON_INSERT && t->can_check_itself &&
        r->x.info->version >= POSTGRES_GRANTS_PARAMETERS) {
        return dr_sql_format(&r->x, "GRANT SET ON PARAMETER session_replication_role TO %s", login);
    }
    return dr_sql_format(&r->x, "GRANT %s TO %s, and add --undo-without-triggers",
                         dr_sql_cell(switches, 0, SWITCH_OWNER), login);
}

struct dr_sql_remedy sql_rows_find_remedy(struct sql_run *r, const struct dr_sql_table *t,
                                          enum dr_sql_event event, bool is_disabling)
{
    bool has_firm = false;
    const char *names = name_triggers(r, t, event, &has_firm);
    if (names[0] == '\0') {
        return (struct dr_sql_remedy){};
    }
    const struct dr_sql_rows switches = read_switches(r, t, event);
    if (r->x.dialect == DR_SQL_MARIADB) {
        return (struct dr_sql_remedy){
            .text = dr_sql_format(&r->x,
                                  "this server cannot disable a trigger (%s), so change it, or "
                                  "drop it for the time of a rollback",
                                  names)};
    }
    const bool is_sqlite_update = r->x.dialect == DR_SQL_SQLITE && event == DR_SQL_ON_UPDATE;
    const bool was_muted = event == DR_SQL_ON_INSERT && t->can_check_itself && sql_rows_can_mute(r);
    const bool can_be_off = !has_firm && !was_muted;
    if (can_be_off && !is_disabling && (owns_all(&switches) || is_sqlite_update)) {
        return (struct dr_sql_remedy){
            .text = dr_sql_format(&r->x, "add --undo-without-triggers, which gets past %s", names),
            .is_option = true};
    }
    if (can_be_off && switches.count > 0 && !owns_all(&switches)) {
        return (struct dr_sql_remedy){.text =
                                          dr_sql_format(&r->x, "to keep %s from running, run %s",
                                                        names, name_grant(r, t, event, &switches))};
    }
    return (struct dr_sql_remedy){
        .text = dr_sql_format(
            &r->x, "change the trigger (%s), or drop it for the time of a rollback", names)};
}

const char *sql_rows_advise_against(struct sql_run *r, const struct sql_target *t)
{
    const struct dr_sql_rows switches = read_switches(r, t->table, DR_SQL_ON_INSERT);
    if (owns_all(&switches) && !r->load->disables_triggers && !t->needs_triggers) {
        return "add --undo-without-triggers, which makes other writers wait for each batch";
    }
    if (switches.count > 0 && !owns_all(&switches) && !r->fires_by_choice && !t->needs_triggers) {
        return dr_sql_format(&r->x, "run %s", name_grant(r, t->table, DR_SQL_ON_INSERT, &switches));
    }
    return "drop those triggers until the rows are back";
}

void sql_rows_add_remedies(struct sql_run *r, struct sql_list items, enum dr_sql_event event)
{
    struct dr_sql_remedy remedy = {};
    const char *reason = nullptr;
    const char *with_remedy = nullptr;
    for (size_t i = 0; !r->load->is_rehearsal && i < items.count; i++) {
        struct sql_item *item = items.at[i];
        if (item->state != SQL_REJECTED || !item->blames_trigger) {
            continue;
        }
        if (reason == nullptr) {
            remedy =
                sql_rows_find_remedy(r, item->target->table, event, r->load->disables_triggers);
        }
        if (reason == nullptr || strcmp(reason, item->reason) != 0) {
            reason = item->reason;
            with_remedy = dr_sql_format(&r->x, "%s; %s", reason, dr_or_empty(remedy.text));
        }
        item->reason = remedy.text != nullptr ? with_remedy : item->reason;
    }
}

enum dr_code dr_sql_loader_find_remedy(struct dr_sql_loader *loader,
                                       const struct dr_sql_shape *shape, enum dr_sql_event event,
                                       bool is_disabling, struct dr_arena *a,
                                       struct dr_sql_remedy *out, struct dr_err *err)
{
    struct sql_run r;
    sql_rows_run_init(&r, loader, nullptr);
    const struct sql_known *k = sql_rows_know(&r, shape->schema, shape->table, false);
    *out = (struct dr_sql_remedy){};
    if (k != nullptr) {
        *out = sql_rows_find_remedy(&r, k->table, event, is_disabling);
    }
    if (out->text != nullptr) {
        out->text = dr_arena_strdup(a, out->text);
    }
    return sql_rows_run_fini(&r, err);
}
