/* SPDX-License-Identifier: Apache-2.0 */
/* Reads from the code of a table's triggers what they may write. It follows the routines
 * that they call, and the triggers of the tables that they change. The result is kept with the
 * table's description. */
#include <string.h>
#include <strings.h>

#include "base/array.h"
#include "sql/rows/rows_private.h"
#include "sql/text/sqlclock.h"
#include "sql/text/sqlscan.h"

constexpr int ON_CALL = 1; /* beside enum dr_sql_event */

/* A trigger with the name of its table, or a routine. */
struct piece {
    const char *name;
    const char *code;    /* "" if it is hidden */
    const char *trigger; /* its own name; "" for a routine */
    unsigned events;
    bool is_before, is_reached, is_read;
};

struct reader {
    struct sql_run *run;
    struct dr_arena *arena; /* of the table */
    struct piece *piece;
    size_t count, room;
    struct sql_effects *effects;
    const struct piece *only;  /* the one trigger to start from, or NULL for all of the event */
    struct dr_str before, all; /* code without single quotes */
};

static struct dr_sql_token next(const struct reader *x, struct dr_sql_token t)
{
    return dr_sql_scan_after(x->run->x.dialect, t);
}

static const char *keep(struct reader *x, const char *from, const char *upto)
{
    return dr_arena_printf(x->arena, "%.*s", (int)(upto - from), from);
}

/* Takes a name, the words that say when the code runs, the code, and a trigger's own name. */
static enum dr_code take_piece(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    struct reader *x = arg;
    struct piece p = {.name = sql_rows_text(x->run, &v[0]),
                      .code = sql_rows_text(x->run, &v[2]),
                      .trigger = sql_rows_text(x->run, &v[3])};
    struct dr_sql_token t = {sql_rows_text(x->run, &v[1]), 0};
    while ((t = next(x, t)).len > 0 && !dr_sql_token_is(t, "on")) {
        p.events |= dr_sql_token_is(t, "insert")   ? DR_SQL_ON_INSERT
                    : dr_sql_token_is(t, "update") ? DR_SQL_ON_UPDATE
                    : dr_sql_token_is(t, "delete") ? DR_SQL_ON_DELETE
                                                   : 0;
        p.events |= dr_sql_token_is(t, "routine") ? ON_CALL : 0;
        p.is_before |= dr_sql_token_is(t, "before") && x->run->x.dialect != DR_SQL_SQLITE;
    }
    DR_ARRAY_GROW_IN(x->run->x.arena, x->piece, x->count, x->room);
    x->piece[x->count++] = p;
    return x->run->x.rc;
}

/* The first token outside of parentheses that is one of the words, or that ends the statement. */
static struct dr_sql_token skip_to(const struct reader *x, struct dr_sql_token t, const char *words)
{
    for (int depth = 0; t.len > 0 && *t.at != ';'; t = next(x, t)) {
        if (depth == 0 && (*t.at == ')' || dr_sql_token_is(t, words))) {
            break;
        }
        depth += (*t.at == '(') - (*t.at == ')');
    }
    return t;
}

/* The first name in the text, without its quotes and what qualifies it. */
static const char *first_name(struct reader *x, const char *text)
{
    struct dr_sql_token t = next(x, (struct dr_sql_token){text, 0});
    while (dr_sql_token_is(t, "update into from only or ignore replace abort ( .") ||
           *next(x, t).at == '.') {
        t = next(x, t);
    }
    const size_t quote = t.len > 2 && !dr_sql_is_name_byte(*t.at);
    return keep(x, t.at + quote, t.at + t.len - quote);
}

static void add_write(struct reader *x, struct sql_write w)
{
    struct sql_effects *e = x->effects;
    w.columns = w.columns == nullptr ? "" : w.columns;
    w.table = w.verb == SQL_SETS_NEW ? w.tables : first_name(x, w.tables);
    w.column = first_name(x, w.columns);
    w.is_count = w.verb == SQL_UPDATES && strcmp(first_name(x, w.value), w.column) == 0 &&
                 (strstr(w.value, " + 1 ") != nullptr || strstr(w.value, " - 1 ") != nullptr);
    DR_ARRAY_GROW_IN(x->arena, e->at, e->count, e->room);
    if (w.table[0] != '\0') {
        e->at[e->count++] = w;
    }
}

/* Reads "a = 1, b = 2" after the token. */
static void read_assignments(struct reader *x, struct dr_sql_token t, struct sql_write w)
{
    do {
        const struct dr_sql_token first = next(x, t);
        const struct dr_sql_token sign = skip_to(x, first, "= where");
        if (*sign.at != '=') {
            return;
        }
        t = skip_to(x, sign, ", where returning");
        w.columns = keep(x, first.at, sign.at);
        w.value = keep(x, sign.at + 1, t.at);
        w.is_clock =
            dr_sql_token_is(next(x, sign), DR_SQL_CLOCKS) || strstr(w.value, "'now'") != nullptr;
        add_write(x, w);
    } while (*t.at == ',');
}

/* Marks the routines that the text names, or the triggers of such tables. */
static bool reach(struct reader *x, const char *text, unsigned event)
{
    bool is_found = false;
    for (size_t i = 0; i < x->count; i++) {
        struct piece *p = &x->piece[i];
        if ((p->events & event) != 0 && strcasestr(text, p->name) != nullptr &&
            dr_sql_has_name(text, p->name)) {
            is_found = p->is_reached = true;
        }
    }
    return is_found;
}

static void read_update(struct reader *x, const char *tables, struct dr_sql_token set)
{
    (void)reach(x, tables, DR_SQL_ON_UPDATE);
    read_assignments(x, set, (struct sql_write){.verb = SQL_UPDATES, .tables = tables});
}

static void read_code(struct reader *x, const struct piece *p, const char *code)
{
    struct dr_sql_token before = {code, 0};
    const char *into = "";
    for (struct dr_sql_token t = next(x, before); t.len > 0; before = t, t = next(x, t)) {
        const bool lacks_into = x->run->x.dialect == DR_SQL_MARIADB &&
                                dr_sql_token_is(before, "insert replace") &&
                                !dr_sql_token_is(t, "( on") && !dr_sql_token_is(next(x, t), "into");
        if (lacks_into || (dr_sql_token_is(t, "into") &&
                           dr_sql_token_is(before, "insert ignore abort replace merge"))) {
            into = keep(x, t.at, skip_to(x, next(x, t), "( values select using set").at);
            add_write(x, (struct sql_write){.verb = SQL_INSERTS, .tables = into});
            if (dr_sql_token_is(before, "replace merge")) {
                add_write(x, (struct sql_write){.verb = SQL_DELETES, .tables = into});
            }
            (void)reach(x, into, DR_SQL_ON_INSERT);
        } else if (dr_sql_token_is(before, "delete") && !dr_sql_token_is(t, "on to")) {
            const char *from = keep(x, t.at, skip_to(x, t, "where").at);
            add_write(x, (struct sql_write){.verb = SQL_DELETES, .tables = from});
            (void)reach(x, from, DR_SQL_ON_DELETE);
        } else if (dr_sql_token_is(t, "new") &&
                   dr_sql_token_is(before, "; begin then else loop set")) {
            const char *name = keep(x, p->name, strchr(p->name, '\0'));
            read_assignments(x, t, (struct sql_write){.verb = SQL_SETS_NEW, .tables = name});
        } else if (dr_sql_token_is(t, "call")) {
            x->effects->is_unclear |= !reach(x, keep(x, t.at, skip_to(x, t, "(").at), ON_CALL);
        } else if (dr_sql_token_is(t, "update") && dr_sql_token_is(before, "do key then") &&
                   (dr_sql_token_is(before, "key") || dr_sql_token_is(next(x, t), "set"))) {
            read_update(x, into, dr_sql_token_is(before, "key") ? t : next(x, t));
        } else if (dr_sql_token_is(t, "update")) {
            const struct dr_sql_token set = skip_to(x, t, "set begin");
            if (dr_sql_token_is(set, "set")) {
                read_update(x, keep(x, t.at, set.at), set);
            }
        }
    }
}

/* Names what the code runs that a ROLLBACK may not take back, or returns NULL. */
static const char *find_outside(struct reader *x, const char *code)
{
    static const char lasting[] = "setval lo_export program pg_advisory_lock pg_cancel_backend "
                                  "pg_terminate_backend pg_logical_emit_message get_lock outfile "
                                  "sys_exec sys_eval http_get http_post gman_do_background";
    const enum dr_dialect dialect = x->run->x.dialect;
    if (code[0] == '\0' || (dialect == DR_SQL_MARIADB && x->effects->is_unclear)) {
        return "code that this login cannot read";
    }
    for (struct dr_sql_token t = {code, 0}; (t = next(x, t)).len > 0;) {
        if (dr_sql_token_is(t, lasting) && strchr("('", *next(x, t).at) != nullptr) {
            return keep(x, t.at, t.at + t.len);
        }
    }
    return nullptr;
}

static void read_piece(struct reader *x, struct piece *p, bool is_own)
{
    struct dr_str text = {};
    for (struct dr_sql_token t = {p->code, 0}; (t = next(x, t)).len > 0;) {
        dr_str_addf(&text, "%.*s ", (int)t.len, t.at);
    }
    const char *code = dr_sql_keep(&x->run->x, &text); /* without comments */
    const enum dr_dialect dialect = x->run->x.dialect;
    p->is_read = true;
    x->effects->is_unclear |=
        code[0] == '\0' || dr_sql_scan_find(dialect, code, "execute plpy") != nullptr;
    x->effects->is_conditional |= dr_sql_scan_find(dialect, code, "update") != nullptr &&
                                  dr_sql_scan_find(dialect, code, "if when and") != nullptr;
    (void)reach(x, code, ON_CALL);
    read_code(x, p, code);
    x->effects->draws_numbers |= dr_sql_scan_find(dialect, code, "nextval next") != nullptr;
    x->effects->notifies |= dr_sql_scan_find(dialect, code, "notify pg_notify") != nullptr &&
                            dialect == DR_SQL_POSTGRES;
    if (x->effects->outside == nullptr) {
        x->effects->outside = find_outside(x, code);
    }
    for (; *code != '\0'; code++) {
        const char *byte = *code == '\'' ? " " : code;
        dr_str_addn(&x->all, byte, 1);
        dr_str_addn(&x->before, byte, p->is_before && (is_own || p->events == ON_CALL));
    }
}

/* `table` may be NULL for all tables. */
static void read_event(struct reader *x, const char *table, unsigned events, struct sql_effects *e)
{
    *e = (struct sql_effects){};
    x->effects = e;
    for (size_t i = 0; i < x->count; i++) {
        x->piece[i].is_reached = x->piece[i].is_read = false;
    }
    for (size_t i = 0; i < x->count; i++) {
        if ((x->piece[i].events & events) != 0 && (x->only == nullptr || x->only == &x->piece[i]) &&
            (table == nullptr || strcasecmp(x->piece[i].name, table) == 0)) {
            read_piece(x, &x->piece[i], true);
        }
    }
    for (size_t i = 0; i < x->count;) {
        struct piece *p = &x->piece[i++];
        if (p->is_reached && !p->is_read) {
            read_piece(x, p, false);
            i = 0;
        }
    }
    const char *before = dr_sql_keep(&x->run->x, &x->before);
    const char *all = dr_sql_keep(&x->run->x, &x->all);
    const char *words = table == nullptr ? "" : e->is_unclear ? all : before;
    e->words = keep(x, words, strchr(words, '\0'));
}

static void read_inserters(struct reader *x, const char *table, struct sql_triggers *out)
{
    size_t room = 0;
    out->inserter = nullptr;
    out->inserter_count = 0;
    for (size_t i = 0; i < x->count; i++) {
        const struct piece *p = &x->piece[i];
        if ((p->events & DR_SQL_ON_INSERT) == 0 || strcasecmp(p->name, table) != 0) {
            continue;
        }
        DR_ARRAY_GROW_IN(x->arena, out->inserter, out->inserter_count, room);
        struct sql_trigger *g = &out->inserter[out->inserter_count++];
        g->name = dr_arena_strdup(x->arena, p->trigger);
        x->only = p;
        read_event(x, table, DR_SQL_ON_INSERT, &g->effects);
    }
    x->only = nullptr;
}

static void find_pieces(struct reader *x, const struct dr_sql_table *t)
{
    sql_rows_bind(x->run, sql_rows_catalog(x->run->x.dialect)->code, SQL_TEXTS(t->schema, t->name));
    dr_sql_send(&x->run->x, take_piece, x);
}

const struct sql_triggers *sql_rows_read_triggers(struct sql_run *r, struct sql_known *k)
{
    const struct dr_sql_table *t = k->table;
    struct reader x = {.run = r, .arena = t->arena};
    if (!k->triggers.is_read) {
        if (t->trigger_count > 0) {
            find_pieces(&x, t);
        }
        read_event(&x, t->listed_name, DR_SQL_ON_INSERT, &k->triggers.insert);
        read_event(&x, t->listed_name, DR_SQL_ON_UPDATE, &k->triggers.update);
        read_event(&x, t->listed_name, DR_SQL_ON_DELETE, &k->triggers.delete);
        read_inserters(&x, t->listed_name, &k->triggers);
        k->triggers.is_read = sql_rows_ok(r);
    }
    return &k->triggers;
}

const struct sql_effects *sql_rows_read_any_triggers(struct sql_run *r, struct sql_known *k)
{
    struct reader x = {.run = r, .arena = k->table->arena};
    if (!k->triggers.is_any_read) {
        find_pieces(&x, k->table);
        for (size_t i = 0; i < x.count; i++) { /* these make a new row, and change no old one */
            if (x.piece[i].is_before && strcasecmp(x.piece[i].name, k->table->name) == 0) {
                x.piece[i].events &= DR_SQL_ON_UPDATE;
            }
        }
        read_event(&x, nullptr, DR_SQL_ON_INSERT, &k->triggers.any);
        k->triggers.is_any_read = sql_rows_ok(r);
    }
    return &k->triggers.any;
}
