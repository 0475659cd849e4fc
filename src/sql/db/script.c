/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and sends the statements of a script. On the thread of the connection. */
#include "sql/db/script.h"

#include <assert.h>
#include <string.h>

#include "base/array.h"
#include "base/words.h"
#include "sql/db/sqldb_memory_private.h"
#include "sql/text/sqlscan.h"

constexpr size_t BLOCK_BYTES = 4096;

struct dr_sql_script dr_sql_script(struct dr_sqldb *db, struct dr_arena *arena, struct dr_err *err)
{
    static const struct dr_sqldb_info none = {.schema = ""};
    const struct dr_sqldb_info *info = db == nullptr ? &none : dr_sqldb_info(db);
    return (struct dr_sql_script){.db = db,
                                  .info = info,
                                  .syntax = dr_sql_syntax(info->dialect),
                                  .dialect = info->dialect,
                                  .is_pg = info->dialect == DR_SQL_POSTGRES,
                                  .err = err,
                                  .arena = arena != nullptr ? arena : dr_arena_create(BLOCK_BYTES),
                                  .owns_arena = arena == nullptr};
}

void dr_sql_script_fini(struct dr_sql_script *x)
{
    dr_arena_destroy(x->owns_arena ? x->arena : nullptr);
    dr_str_fini(&x->text);
    dr_free(x->param);
    x->arena = nullptr;
    x->param = nullptr;
    x->param_count = x->param_room = 0;
}

/* ---- failures ---- */

enum dr_code dr_sql_fail(struct dr_sql_script *x, enum dr_code code, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    DR_AUTO(free) char *message = dr_vasprintf(fmt, args);
    va_end(args);
    if (dr_sql_ok(x)) {
        x->rc = dr_fail(x->err, code, "%s", message);
    }
    return x->rc;
}

bool dr_sql_ignore_error(struct dr_sql_script *x, enum dr_code code)
{
    if (dr_sql_ok(x) || x->rc != code) {
        return false;
    }
    x->rc = DR_OK;
    dr_err_clear(x->err);
    return true;
}

/* ---- texts ---- */

const char *dr_sql_format(struct dr_sql_script *x, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    const char *text = dr_arena_vprintf(x->arena, fmt, args);
    va_end(args);
    return text;
}

const char *dr_sql_keep(struct dr_sql_script *x, struct dr_str *text)
{
    const char *copy = dr_arena_strdup(x->arena, dr_str_text(text));
    dr_str_fini(text);
    return copy;
}

const char *dr_sql_table_name(struct dr_sql_script *x, const char *schema, const char *name)
{
    struct dr_str text = {};
    dr_sql_quote_table(&text, schema, name);
    return dr_sql_keep(x, &text);
}

const char *dr_sql_name(struct dr_sql_script *x, const char *name)
{
    return dr_sql_table_name(x, nullptr, name);
}

const char *dr_sql_literal(struct dr_sql_script *x, const char *text)
{
    struct dr_str literal = {};
    dr_sql_quote_text(&literal, x->dialect, text);
    return dr_sql_keep(x, &literal);
}

/* ---- the next statement ---- */

void dr_sql_bind(struct dr_sql_script *x, const struct dr_value *value)
{
    DR_ARRAY_GROW(x->param, x->param_count, x->param_room);
    x->param[x->param_count++] = *value;
}

void dr_sql_bind_text(struct dr_sql_script *x, const char *text)
{
    dr_sql_bind(x, &(struct dr_value){.type = DR_V_TEXT, .data = text, .len = strlen(text)});
}

void dr_sql_bind_int(struct dr_sql_script *x, int64_t number)
{
    dr_sql_bind(x, &(struct dr_value){.type = DR_V_INT, .i = number});
}

void dr_sql_discard(struct dr_sql_script *x)
{
    dr_str_clear(&x->text);
    x->param_count = 0;
    x->setting.enter = nullptr;
    x->returns_columns = false;
}

static void add_formatted(struct dr_sql_script *x, const char *fmt, va_list args)
{
    DR_AUTO(free) char *text = dr_vasprintf(fmt, args);
    dr_str_add(&x->text, text);
}

/* ---- the zone of an expression ---- */

/* Conditions of legal holds are shielded from styles only where the login has some. */
static void add_zone_setting(struct dr_sql_script *x, const char *zone, struct dr_str *enter,
                             struct dr_str *leave)
{
    dr_str_addf(enter, "%s = '%.*s'", x->syntax->set_zone, (int)strcspn(zone, ";"), zone);
    dr_str_addf(leave, "%s = '%s'", x->syntax->set_zone, x->syntax->utc);
    if (!dr_sql_styles_add_settings(zone, enter, leave)) {
        dr_sql_fail(x, DR_INPUT, "the settings of the expression are malformed");
    } else if (dr_sql_has_styles(zone) && x->info->styles[0] == '\0') {
        dr_sql_fail(x, DR_REFUSED,
                    "the plan was made with %s, which this login no longer has; plan again",
                    strchr(zone, ';') + 1);
    }
}

struct dr_sqldb_setting dr_sql_zone_setting(struct dr_sql_script *x, const char *zone)
{
    struct dr_str enter = {};
    struct dr_str leave = {};
    add_zone_setting(x, zone, &enter, &leave);
    return (struct dr_sqldb_setting){dr_sql_keep(x, &enter), dr_sql_keep(x, &leave)};
}

enum dr_code dr_sql_enter_zone(struct dr_sql_script *x, const char *zone)
{
    if (zone == nullptr || x->syntax->set_zone == nullptr) {
        return x->rc;
    }
    x->entered_zone = dr_sql_has_styles(zone) ? zone : nullptr;
    return dr_sql_exec(x, "%s", dr_sql_zone_setting(x, zone).enter);
}

enum dr_code dr_sql_leave_zone(struct dr_sql_script *x, const char *zone)
{
    if (zone == nullptr || x->syntax->set_zone == nullptr) {
        return x->rc;
    }
    x->entered_zone = nullptr;
    return dr_sql_exec(x, "%s", dr_sql_zone_setting(x, zone).leave);
}

const char *dr_sql_login_zone(const struct dr_sql_script *x)
{
    return x->info->zone[0] != '\0' ? x->info->zone : x->syntax->utc;
}

const char *dr_sql_login_mode(struct dr_sql_script *x)
{
    const char *mode = "ANSI_QUOTES";
    const struct dr_sql_token start = {x->info->sql_mode, 0};
    for (struct dr_sql_token t = dr_sql_token_after(start); t.len > 0; t = dr_sql_token_after(t)) {
        if (dr_sql_token_is(t, "strict_trans_tables strict_all_tables no_zero_date no_zero_in_date "
                               "allow_invalid_dates error_for_division_by_zero "
                               "no_unsigned_subtraction simultaneous_assignment "
                               "time_round_fractional time_truncate_fractional")) {
            mode = dr_sql_format(x, "%s,%.*s", mode, (int)t.len, t.at);
        }
    }
    return mode;
}

/* PostgreSQL: the count makes the server finish the selection before it changes the settings. That
 * covers values inside arrays, ranges and records too. Parameters can be read in any zone. */
static void print_as_archived(struct dr_str *sql, const char *zone)
{
    struct dr_str out = {};
    bool is_select =
        dr_starts_with(dr_str_text(sql), "SELECT"); /* sqldb knows a read by this word */
    dr_str_addf(&out,
                "%sWITH drover_rows AS MATERIALIZED (%s) SELECT * FROM drover_rows WHERE (SELECT "
                "count(*) || set_config('TimeZone', 'UTC', true)",
                is_select ? "SELECT * FROM (" : "", dr_str_text(sql));
    if (dr_sql_has_styles(zone)) {
        dr_sql_styles_add_reset(&out);
    }
    dr_str_addf(&out, " FROM drover_rows) IS NOT NULL%s", is_select ? ") drover_utc" : "");
    dr_str_fini(sql);
    *sql = out;
}

/* ---- sending ---- */

struct reading {
    struct dr_sql_script *x;
    dr_sqldb_row_fn row;
    void *arg;
};

static enum dr_code pass_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    const struct reading *r = arg;
    r->x->count++;
    DR_TRY(r->row(r->arg, value, count, err));
    return r->x->rc;
}

/* Follows the setting of the zone. An incremental sort would let the server leave the key for
 * another index that begins alike. */
static struct dr_sqldb_setting sorting_of(const struct dr_sql_script *x)
{
    constexpr int HAS_INCREMENTAL_SORT = 130000;
    if (!x->must_not_sort) {
        return (struct dr_sqldb_setting){"", ""};
    }
    if (x->info->version < HAS_INCREMENTAL_SORT) {
        return (struct dr_sqldb_setting){";\nSET enable_sort = off", ";\nRESET enable_sort"};
    }
    return (struct dr_sqldb_setting){";\nSET enable_sort = off;\nSET enable_incremental_sort = off",
                                     ";\nRESET enable_sort;\nRESET enable_incremental_sort"};
}

/* The setting of the next statement, whose texts may be in `enter` and `leave`. */
static struct dr_sqldb_setting choose_setting(struct dr_sql_script *x, struct dr_str *enter,
                                              struct dr_str *leave)
{
    if (x->zone != nullptr || x->must_not_sort) {
        assert(x->setting.enter == nullptr && !x->is_verbatim && x->syntax->set_zone != nullptr);
        const struct dr_sqldb_setting sorting = sorting_of(x);
        add_zone_setting(x, x->zone == nullptr ? x->syntax->utc : x->zone, enter, leave);
        dr_str_add(enter, sorting.enter);
        dr_str_add(leave, sorting.leave);
        return (struct dr_sqldb_setting){enter->data, leave->data};
    }
    if (x->entered_zone != nullptr && x->returns_columns) { /* printing its rows leaves the zone */
        assert(x->setting.enter == nullptr);
        add_zone_setting(x, x->entered_zone, enter, leave);
        return (struct dr_sqldb_setting){enter->data, enter->data};
    }
    return x->setting;
}

static enum dr_code run(struct dr_sql_script *x, struct reading *reading, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str enter = {}, leave = {}, changed = {};
    const struct dr_sqldb_setting setting = choose_setting(x, &enter, &leave);
    const char *zone = x->zone != nullptr ? x->zone : x->entered_zone;
    const dr_sqldb_row_fn row = reading->row == nullptr ? nullptr : pass_row;
    uint64_t *affected = row == nullptr ? &x->count : nullptr;
    const uint32_t count = (uint32_t)x->param_count;
    DR_TRY(x->rc);
    if (x->is_verbatim) {
        dr_sql_scan_add(&changed, x->dialect, dr_str_text(&x->text));
    }
    struct dr_str *text = changed.len > 0 ? &changed : &x->text;
    if (x->is_pg && zone != nullptr && x->returns_columns) {
        print_as_archived(text, zone);
    }
    const char *sql = dr_str_text(text);
    if (setting.enter != nullptr) {
        return dr_sqldb_run_with(x->db, &setting, sql, x->param, count, affected, row, reading,
                                 err);
    }
    if (row == nullptr) {
        return dr_sqldb_exec(x->db, sql, x->param, count, affected, err);
    }
    if (x->is_repeated && x->is_pg) {
        return count == 0 ? sqldb_query_prepared(x->db, sql, row, reading, err)
                          : dr_sqldb_catalog_ask(x->db, sql, x->param, count, row, reading, err);
    }
    return x->is_remembered ? dr_sqldb_catalog_query(x->db, sql, x->param, count, row, reading, err)
                            : dr_sqldb_query(x->db, sql, x->param, count, row, reading, err);
}

enum dr_code dr_sql_send(struct dr_sql_script *x, dr_sqldb_row_fn row, void *arg)
{
    struct dr_err err = {}; /* `row` may write a failure of its own to x->err */
    assert(!x->is_sending);
    if (x->prepare != nullptr) {
        x->prepare(x, row != nullptr);
    }
    x->count = 0;
    x->refusal.kind = DR_REFUSAL_NONE;
    x->is_sending = true;
    const enum dr_code rc = dr_sql_ok(x) ? run(x, &(struct reading){x, row, arg}, &err) : DR_OK;
    x->is_sending = false;
    if (rc != DR_OK && dr_sql_ok(x)) {
        x->rc = dr_fail_as(x->err, rc, &err);
        x->refusal = dr_sqldb_refusal(x->db);
    }
    x->count = rc == DR_OK ? x->count : 0;
    dr_sql_discard(x);
    return x->rc;
}

enum dr_code dr_sql_exec(struct dr_sql_script *x, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    add_formatted(x, fmt, args);
    va_end(args);
    return dr_sql_send(x, nullptr, nullptr);
}

enum dr_code dr_sql_run(struct dr_sql_script *x, const char *fmt, ...)
{
    const bool was_verbatim = x->is_verbatim;
    va_list args;
    va_start(args, fmt);
    add_formatted(x, fmt, args);
    va_end(args);
    x->is_verbatim = true;
    dr_sql_send(x, nullptr, nullptr);
    x->is_verbatim = was_verbatim;
    return x->rc;
}

enum dr_code dr_sql_each(struct dr_sql_script *x, dr_sqldb_row_fn row, void *arg, const char *fmt,
                         ...)
{
    va_list args;
    va_start(args, fmt);
    add_formatted(x, fmt, args);
    va_end(args);
    return dr_sql_send(x, row, arg);
}

enum dr_code dr_sql_command(struct dr_sql_script *x, const char *statement)
{
    if (statement != nullptr && dr_sql_ok(x)) {
        x->rc = dr_sqldb_exec(x->db, statement, nullptr, 0, nullptr, x->err);
    }
    if (!dr_sql_ok(x)) {
        x->refusal.kind = DR_REFUSAL_NONE;
    }
    return x->rc;
}

enum dr_code dr_sql_finally(struct dr_sql_script *x, const char *statement)
{
    struct dr_sql_script after = {.db = x->db};
    dr_sql_command(dr_sql_ok(x) ? x : &after, statement);
    return x->rc;
}

enum dr_code dr_sql_begin(struct dr_sql_script *x)
{
    if (dr_sql_ok(x)) {
        x->rc = dr_sqldb_begin(x->db, x->err);
    }
    return x->rc;
}

enum dr_code dr_sql_end(struct dr_sql_script *x)
{
    if (dr_sql_ok(x)) {
        x->rc = dr_sqldb_commit(x->db, x->err);
    } else {
        dr_sql_rollback(x);
    }
    return x->rc;
}

void dr_sql_rollback(struct dr_sql_script *x)
{
    if (x->db != nullptr) {
        dr_sqldb_rollback(x->db);
    }
}

void dr_sql_keep_locks(struct dr_sql_script *x, bool is_on)
{
    if (dr_sql_ok(x)) {
        x->rc = dr_sqldb_keep_locks(x->db, is_on, x->err);
    }
}

/* ---- results ---- */

struct gathering {
    struct dr_arena *arena;
    struct dr_sql_rows rows;
    size_t room;
};

static enum dr_code keep_row(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct gathering *g = arg;
    struct dr_sql_cell *cell = dr_arena_array(g->arena, count + 1, sizeof *cell);
    for (uint32_t i = 0; i < count; i++) {
        cell[i] = (struct dr_sql_cell){dr_sql_text(g->arena, &v[i]), dr_sql_int(&v[i]), v[i]};
        if (dr_value_has_bytes(&v[i])) {
            cell[i].value.data = cell[i].text;
        }
    }
    DR_ARRAY_GROW_IN(g->arena, g->rows.at, g->rows.count, g->room);
    g->rows.at[g->rows.count++] = cell;
    g->rows.columns = count;
    return DR_OK;
}

struct dr_sql_rows dr_sql_send_rows(struct dr_sql_script *x)
{
    struct gathering g = {.arena = x->arena};
    return dr_sql_send(x, keep_row, &g) == DR_OK ? g.rows : (struct dr_sql_rows){};
}

struct dr_sql_rows dr_sql_query(struct dr_sql_script *x, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    add_formatted(x, fmt, args);
    va_end(args);
    return dr_sql_send_rows(x);
}

const char *dr_sql_cell(const struct dr_sql_rows *rows, size_t row, size_t column)
{
    const bool is_inside = row < rows->count && column < rows->columns;
    return is_inside && rows->at[row][column].text != nullptr ? rows->at[row][column].text : "";
}

struct first {
    struct dr_sql_script *x;
    bool needs_text;
    struct dr_sql_cell cell;
};

static enum dr_code keep_first(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    struct first *f = arg;
    if (f->x->count == 1 && count > 0) {
        f->cell.number = dr_sql_int(v);
        f->cell.text = f->needs_text ? dr_sql_text(f->x->arena, v) : nullptr;
    }
    return DR_OK;
}

int64_t dr_sql_send_number(struct dr_sql_script *x)
{
    struct first f = {.x = x};
    return dr_sql_send(x, keep_first, &f) == DR_OK ? f.cell.number : 0;
}

int64_t dr_sql_number(struct dr_sql_script *x, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    add_formatted(x, fmt, args);
    va_end(args);
    return dr_sql_send_number(x);
}

uint64_t dr_sql_count(struct dr_sql_script *x, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    add_formatted(x, fmt, args);
    va_end(args);
    return (uint64_t)dr_sql_send_number(x);
}

const char *dr_sql_string(struct dr_sql_script *x, const char *fmt, ...)
{
    struct first f = {.x = x, .needs_text = true};
    va_list args;
    va_start(args, fmt);
    add_formatted(x, fmt, args);
    va_end(args);
    return dr_sql_send(x, keep_first, &f) == DR_OK ? f.cell.text : nullptr;
}
