/* SPDX-License-Identifier: Apache-2.0 */
/* One call of the loader: its memory, its statements, and the reasons that it gives. */
#include <string.h>

#include "data/value.h"
#include "sql/rows/rows_private.h"
#include "sql/table/columns.h"

constexpr int ZONE_ITEMS_MAX = 500;
constexpr size_t BLOCK_BYTES = 64 * 1024;
constexpr size_t LITERAL_BYTES_MAX = 2048;

#define LENIENT                                                                                    \
    "@drover_mode = @@sql_mode, sql_mode = "                                                       \
    "'ANSI_QUOTES,NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES',"
#define USUAL "foreign_key_checks = 1, time_zone = '+00:00'"

/* MariaDB's settings hold for one statement, so that no failure can leave them behind. */
static void prepare_statement(struct dr_sql_script *x, bool has_rows)
{
    struct sql_run *r = (struct sql_run *)x;
    if (!has_rows && x->dialect == DR_SQL_MARIADB &&
        (r->is_lenient || r->checks_itself || r->is_local)) {
        x->setting.enter = dr_sql_format(x, "SET %s foreign_key_checks = %d, time_zone = '%s'",
                                         r->is_lenient ? LENIENT : "", !r->checks_itself,
                                         r->is_local ? dr_sql_login_zone(x) : x->syntax->utc);
        x->setting.leave = r->is_lenient ? "SET sql_mode = @drover_mode, " USUAL : "SET " USUAL;
    }
    r->param_bytes = 0;
    r->is_lenient = false;
}

void sql_rows_run_init(struct sql_run *r, struct dr_sql_loader *loader,
                       const struct dr_sql_load *load)
{
    *r = (struct sql_run){.x = dr_sql_script(loader->db, dr_arena_create(BLOCK_BYTES), &r->err),
                          .loader = loader,
                          .load = load};
    r->x.owns_arena = true;
    r->x.prepare = prepare_statement;
}

enum dr_code sql_rows_run_fini(struct sql_run *r, struct dr_err *err)
{
    dr_sql_script_fini(&r->x);
    if (!sql_rows_ok(r) && err != nullptr) {
        *err = r->err;
    }
    return r->x.rc;
}

/* ---- memory ---- */

void *sql_rows_alloc(struct sql_run *r, size_t count, size_t bytes_each)
{
    void *memory = sql_rows_ok(r) ? dr_arena_array(r->x.arena, count, bytes_each) : nullptr;
    return sql_rows_have(r, memory != nullptr) ? memset(memory, 0, count * bytes_each) : nullptr;
}

const char *sql_rows_text(struct sql_run *r, const struct dr_value *v)
{
    char *copy = dr_value_has_bytes(v) && v->len > 0 ? sql_rows_alloc(r, v->len + 1, 1) : nullptr;
    return copy == nullptr ? "" : memcpy(copy, v->data, v->len);
}

struct sql_list sql_rows_select(struct sql_run *r, const struct sql_target *t, enum sql_state state)
{
    struct sql_list list = {sql_rows_alloc(r, t->item_count, sizeof(struct sql_item *)), 0};
    for (size_t i = 0; list.at != nullptr && i < t->item_count; i++) {
        if (t->item[i].state == state) {
            list.at[list.count++] = &t->item[i];
        }
    }
    return list;
}

/* ---- statements ---- */

/* SQLite reads a float exactly only as a parameter. MariaDB takes a longer value that way. */
void sql_rows_add_value(struct sql_run *r, const struct dr_sql_table *t,
                        const struct dr_sql_column *c, const char *charset,
                        const struct dr_value *v)
{
    bool is_long = dr_value_has_bytes(v) && v->len > LITERAL_BYTES_MAX;
    if (r->x.is_pg || (r->x.dialect == DR_SQL_MARIADB && !is_long)) {
        r->is_lenient = r->is_lenient || dr_sql_is_enum_error(c, v);
        sql_rows_add_literal(t, c, charset, v, &r->x.text);
        return;
    }
    dr_sql_bind(&r->x, v);
    r->param_bytes += dr_value_has_bytes(v) ? v->len : 0;
    if (charset != nullptr && v->type == DR_V_BLOB && r->x.dialect == DR_SQL_MARIADB) {
        dr_str_addf(&r->x.text, "CONVERT(CAST(? AS BINARY) USING %s)", charset);
    } else {
        dr_str_addc(&r->x.text, '?');
    }
}

static bool is_instant(const struct sql_run *r, const struct sql_pair *p, const struct dr_value *v)
{
    return r->x.dialect == DR_SQL_MARIADB && p->to != nullptr &&
           p->to->logical == DR_LOGICAL_TIMESTAMPTZ && v->type == DR_V_TEXT && v->len > 0 &&
           *(const char *)v->data != '0';
}

void sql_rows_add_in_zone(struct sql_run *r, const struct sql_target *t, const struct sql_pair *p,
                          const struct dr_value *v)
{
    const bool is_shifted = r->is_local && is_instant(r, p, v);
    dr_str_add(&r->x.text, is_shifted ? "CONVERT_TZ(" : "");
    sql_rows_add_value(r, t->table, p->to, p->charset, v);
    dr_str_add(&r->x.text, is_shifted ? ", '+00:00', @@time_zone)" : "");
}

void sql_rows_add_cell(struct sql_run *r, const struct sql_item *item, uint32_t pair)
{
    sql_rows_add_in_zone(r, item->target, &item->target->pair[pair], &item->value[pair]);
}

/* A savepoint takes nothing back in a table without transactions, and Spider refuses it. */
static void run_if_useful(struct sql_run *r, const char *sql)
{
    bool is_useful = r->x.dialect != DR_SQL_MARIADB;
    for (size_t i = 0; !is_useful && i < r->load->part_count; i++) {
        is_useful = r->target[i].table != nullptr && r->target[i].table->is_transactional;
    }
    if (is_useful) {
        dr_sql_command(&r->x, sql);
    } else {
        r->x.refusal.kind = sql_rows_ok(r) ? r->x.refusal.kind : DR_REFUSAL_NONE;
    }
}

void sql_rows_try(struct sql_run *r)
{
    run_if_useful(r, "SAVEPOINT drover_try");
}

bool sql_rows_ignore_error(struct sql_run *r)
{
    bool is_refused =
        !sql_rows_ok(r) && r->x.rc != DR_NOMEM && r->x.refusal.kind != DR_REFUSAL_NONE;
    r->x.rc = is_refused ? DR_OK : r->x.rc;
    return is_refused;
}

bool sql_rows_end_try(struct sql_run *r, bool is_wanted)
{
    bool is_refused = sql_rows_ignore_error(r);
    if (is_refused || !is_wanted) {
        run_if_useful(r, "ROLLBACK TO SAVEPOINT drover_try");
    }
    if (r->x.dialect != DR_SQL_MARIADB) { /* there the next savepoint of that name replaces it */
        run_if_useful(r, "RELEASE SAVEPOINT drover_try");
    }
    return !is_refused;
}

enum dr_code sql_rows_attempt(struct sql_run *r, dr_sqldb_row_fn row, void *arg)
{
    const bool was_ok = sql_rows_ok(r);
    const bool was_open = dr_sqldb_in_transaction(r->x.db);
    const bool is_guarded = r->x.is_pg && was_open;
    if (is_guarded) {
        sql_rows_try(r);
    }
    dr_sql_send(&r->x, row, arg);
    const enum dr_code rc = r->x.rc;
    if (was_ok && was_open == dr_sqldb_in_transaction(r->x.db) &&
        (sql_rows_ignore_error(r) || rc == DR_NOT_FOUND || rc == DR_DENIED || rc == DR_INPUT ||
         rc == DR_CONFLICT)) {
        r->x.rc = DR_OK;
    }
    if (is_guarded && sql_rows_ok(r)) {
        (void)sql_rows_end_try(r, rc == DR_OK);
    }
    return rc;
}

void sql_rows_bind(struct sql_run *r, const char *sql, const char *const *texts)
{
    for (; *texts != nullptr; texts++) {
        dr_sql_bind_text(&r->x, *texts);
    }
    dr_str_add(&r->x.text, sql);
}

const char *sql_rows_ask(struct sql_run *r, const char *sql, const char *const *texts)
{
    struct dr_str answer = {};
    sql_rows_bind(r, sql, texts);
    (void)sql_rows_attempt(r, dr_sql_take_text, &answer);
    const char *text = dr_sql_keep(&r->x, &answer);
    return text[0] == '\0' ? nullptr : text;
}

void sql_rows_use_zone(struct sql_run *r, bool is_local)
{
    if (r->x.is_pg && r->is_local != is_local && sql_rows_ok(r)) {
        dr_sql_command(&r->x,
                       is_local ? "SET LOCAL TimeZone = DEFAULT" : "SET LOCAL TimeZone = 'UTC'");
    }
    r->is_local = is_local;
}

/* A character for each of the first items: 1 if local time names its instants exactly. NULL if they
 * have none. */
static const char *ask_exactness(struct sql_run *r, const char *zone, struct sql_list items,
                                 const struct dr_sql_columns *pairs)
{
    struct dr_str answer = {};
    bool has_instant = false;
    dr_str_add(&r->x.text, "SELECT CONCAT(''");
    for (size_t i = 0; i < items.count && i < ZONE_ITEMS_MAX; i++) {
        dr_str_add(&r->x.text, ", TRUE");
        for (uint32_t k = 0; k < pairs->count; k++) {
            if (is_instant(r, &items.at[i]->target->pair[pairs->at[k]],
                           &items.at[i]->value[pairs->at[k]])) {
                dr_str_add(&r->x.text, " AND CONVERT_TZ(CONVERT_TZ(");
                sql_rows_add_cell(r, items.at[i], pairs->at[k]);
                dr_str_addf(&r->x.text, ", '+00:00', '%s'), '%s', '+00:00') <=> ", zone, zone);
                sql_rows_add_cell(r, items.at[i], pairs->at[k]);
                has_instant = true;
            }
        }
    }
    dr_str_addc(&r->x.text, ')');
    if (!has_instant) {
        dr_sql_discard(&r->x);
        r->param_bytes = 0;
        return nullptr;
    }
    dr_sql_send(&r->x, dr_sql_take_text, &answer);
    return dr_sql_keep(&r->x, &answer);
}

size_t sql_rows_enter_zone(struct sql_run *r, const char *zone, struct sql_list items,
                           const struct dr_sql_columns *pairs)
{
    bool may_repeat = false;
    for (uint32_t k = 0; zone != nullptr && r->x.dialect == DR_SQL_MARIADB && k < pairs->count;
         k++) {
        const struct dr_sql_column *c = items.at[0]->target->pair[pairs->at[k]].to;
        may_repeat |= c != nullptr && c->logical == DR_LOGICAL_TIMESTAMPTZ &&
                      strchr("+-", zone[0]) == nullptr;
    }
    const char *marks = may_repeat ? ask_exactness(r, zone, items, pairs) : nullptr;
    const bool is_exact = marks == nullptr || marks[0] != '0';
    sql_rows_use_zone(r, zone != nullptr && is_exact);
    return marks != nullptr && marks[0] != '\0'         ? strspn(marks, is_exact ? "1" : "0")
           : may_repeat && items.count > ZONE_ITEMS_MAX ? ZONE_ITEMS_MAX
                                                        : items.count;
}

/* ---- reasons ---- */

void sql_rows_reject(struct sql_item *item, enum dr_reject_cause cause, const char *reason)
{
    item->state = SQL_REJECTED;
    item->cause = cause;
    item->reason = reason;
    item->blames_trigger = false;
}

void sql_rows_reject_altered(struct sql_run *r, struct sql_item *item, const struct sql_pair *p)
{
    const char *name = p->from->name;
    const char *reason = nullptr;
    const bool is_by_trigger = !p->is_retyped && item->target->fires;
    if (p->to->is_generated) {
        reason = dr_sql_format(&r->x,
                               "column %s is generated now, and would get another value; accept "
                               "that with --drop-column %s",
                               name, name);
    } else if (p->feeds != nullptr) {
        reason = dr_sql_format(
            &r->x,
            "a trigger changes column %s, and the new column %s is computed from that; "
            "let its trigger fire on UPDATE too, or accept any value with --drop-column %s",
            name, p->feeds, p->feeds);
    } else if (is_by_trigger) {
        reason = dr_sql_format(&r->x, "a trigger changes column %s", name);
    } else if (p->converts) {
        reason = dr_sql_format(&r->x, "column %s would get another value", name);
    } else {
        reason = dr_sql_format(&r->x,
                               "column %s (%s) does not take the value unchanged; accept the "
                               "server's conversion with --convert-column %s",
                               name, p->to->type, name);
    }
    sql_rows_reject(item, DR_REJECT_ALTERED, reason);
    item->blames_trigger = is_by_trigger && !p->to->is_generated && p->feeds == nullptr;
}

/* The retyped column that the server named, or else the first one. */
static const struct sql_pair *find_retyped(const struct sql_target *t, const char *name)
{
    const struct sql_pair *first = nullptr;
    for (uint32_t i = 0; i < t->pair_count; i++) {
        const struct sql_pair *p = &t->pair[i];
        bool is_suspect = p->is_written && p->is_retyped && !p->converts;
        if (p->is_written && strcmp(p->to->name, name) == 0) {
            return is_suspect ? p : nullptr;
        }
        first = first == nullptr && is_suspect ? p : first;
    }
    return first;
}

void sql_rows_reject_refused(struct sql_run *r, struct sql_item *item)
{
    static const struct {
        enum dr_reject_cause cause;
        const char *text;
    } reasons[] = {
        [DR_REFUSAL_NONE] = {DR_REJECT_REFUSED, "the server refuses it"},
        [DR_REFUSAL_UNIQUE] = {DR_REJECT_UNIQUE_TAKEN, "another row has one of its unique values"},
        [DR_REFUSAL_PARENT] = {DR_REJECT_PARENT_MISFIT, "its parent is missing"},
        [DR_REFUSAL_CHECK] = {DR_REJECT_REFUSED, "a check constraint refuses it"},
        [DR_REFUSAL_NULL] = {DR_REJECT_REFUSED, "it has NULL in a NOT NULL column; give a value "
                                                "with --fill-column COLUMN=VALUE"},
        [DR_REFUSAL_PARTITION] = {DR_REJECT_REFUSED, "the table has no partition for it"},
        [DR_REFUSAL_VALUE] = {DR_REJECT_REFUSED,
                              "a value does not fit the type of its column; map a renamed enum "
                              "label with --rename-column COLUMN:OLD=NEW"},
        [DR_REFUSAL_SIZE] = {DR_REJECT_REFUSED, "it is too large for the table or an index"},
        [DR_REFUSAL_TRIGGER] = {DR_REJECT_REFUSED, "a trigger refuses it"},
        [DR_REFUSAL_POLICY] = {DR_REJECT_REFUSED, "a row security policy refuses it"},
    };
    enum dr_refusal_kind kind = r->x.refusal.kind;
    const char *name = r->x.refusal.name;
    const struct sql_pair *p =
        kind == DR_REFUSAL_VALUE ? find_retyped(item->target, name) : nullptr;
    if (p != nullptr) {
        sql_rows_reject_altered(r, item, p);
    } else if ((kind == DR_REFUSAL_PARENT && r->load->expects_parents) ||
               (kind == DR_REFUSAL_UNIQUE && sql_rows_is_freed(r, item))) {
        item->state = SQL_ASSUMED;
    } else if (kind == DR_REFUSAL_PARENT &&
               dr_sql_awaits_parent(r->load->restore, item->target->table, name)) {
        item->state = SQL_ASSUMED;
        sql_rows_assume_parents(r, item->target);
    } else {
        sql_rows_reject(item, reasons[kind].cause,
                        name[0] == '\0'
                            ? reasons[kind].text
                            : dr_sql_format(&r->x, "%s (%s)", reasons[kind].text, name));
        item->blames_trigger = kind == DR_REFUSAL_TRIGGER;
    }
}
