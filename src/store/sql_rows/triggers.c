/* SPDX-License-Identifier: Apache-2.0 */
/* Reads from the code of a table's triggers which columns they may set. It follows the routines
 * that they call, and the triggers of the tables that they change. The result is kept with the
 * table's description. */
#include <string.h>
#include <strings.h>

#include "base/array.h"
#include "store/sql_rows/sql_rows_private.h"
#include "store/sql_text/sqlscan.h"

enum { ON_CALL = 1 }; /* beside enum dr_sql_event */

/* A trigger with the name of its table, or a routine. */
struct piece {
    const char *name;
    const char *code; /* "" if it is hidden */
    unsigned events;
    bool is_before, is_reached, is_read;
};

struct reader {
    struct sql_run *run;
    struct dr_arena *arena; /* of the table */
    struct piece *piece;
    size_t count, room;
    struct sql_effects *effects;
    struct dr_str words;
};

static struct dr_sql_token next(const struct reader *x, struct dr_sql_token t)
{
    return dr_sql_scan_after(x->run->dialect, t);
}

static const char *keep(struct reader *x, const char *from, const char *upto)
{
    const char *copy = dr_arena_printf(x->arena, "%.*s", (int)(upto - from), from);
    return sql_rows_have(x->run, copy != NULL) ? copy : "";
}

/* Takes a name, the words that say when the code runs, and the code. */
static enum dr_code take_piece(void *arg, const struct dr_value *v, DR_UNUSED uint32_t count,
                               DR_UNUSED struct dr_err *err)
{
    struct reader *x = arg;
    struct piece p = {.name = sql_rows_text(x->run, &v[0]), .code = sql_rows_text(x->run, &v[2])};
    struct dr_sql_token t = {sql_rows_text(x->run, &v[1]), 0};
    while ((t = next(x, t)).len > 0 && !dr_sql_token_is(t, "on")) {
        p.events |= dr_sql_token_is(t, "insert")   ? DR_SQL_ON_INSERT
                    : dr_sql_token_is(t, "update") ? DR_SQL_ON_UPDATE
                    : dr_sql_token_is(t, "delete") ? DR_SQL_ON_DELETE
                                                   : 0;
        p.events |= dr_sql_token_is(t, "routine") ? ON_CALL : 0;
        p.is_before |= dr_sql_token_is(t, "before") && x->run->dialect != DR_SQL_SQLITE;
    }
    if (sql_rows_have(x->run, DR_ARRAY_GROW_IN(x->run->arena, x->piece, x->count, x->room))) {
        x->piece[x->count++] = p;
    }
    return x->run->rc;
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

/* Reads "a = 1, b = 2" after the token. */
static void read_assignments(struct reader *x, struct dr_sql_token t, struct sql_assignment a)
{
    struct sql_effects *e = x->effects;
    do {
        const struct dr_sql_token first = next(x, t);
        const struct dr_sql_token sign = skip_to(x, first, "= where");
        if (*sign.at != '=' ||
            !sql_rows_have(x->run, DR_ARRAY_GROW_IN(x->arena, e->at, e->count, e->room))) {
            return;
        }
        t = skip_to(x, sign, ", where returning");
        a.columns = keep(x, first.at, sign.at);
        a.value = keep(x, sign.at + 1, t.at);
        a.is_clock = dr_sql_token_is(next(x, sign), "now current_timestamp localtimestamp "
                                                    "clock_timestamp utc_timestamp") ||
                     strstr(a.value, "'now'") != NULL;
        a.is_count = strstr(a.value, " + 1 ") != NULL || strstr(a.value, " - 1 ") != NULL;
        e->at[e->count++] = a;
    } while (*t.at == ',');
}

/* Marks the routines that the text names, or the triggers of such tables. */
static bool reach(struct reader *x, const char *text, unsigned event)
{
    bool is_found = false;
    for (size_t i = 0; i < x->count; i++) {
        struct piece *p = &x->piece[i];
        if ((p->events & event) != 0 && strcasestr(text, p->name) != NULL &&
            dr_sql_has_name(text, p->name)) {
            is_found = p->is_reached = true;
        }
    }
    return is_found;
}

static void read_update(struct reader *x, const char *tables, struct dr_sql_token set)
{
    (void)reach(x, tables, DR_SQL_ON_UPDATE);
    read_assignments(x, set, (struct sql_assignment){.tables = tables});
}

static void read_code(struct reader *x, const struct piece *p, const char *code)
{
    struct dr_sql_token before = {code, 0};
    const char *into = "";
    for (struct dr_sql_token t = next(x, before); t.len > 0; before = t, t = next(x, t)) {
        if (dr_sql_token_is(t, "into")) {
            into = keep(x, t.at, skip_to(x, next(x, t), "( values select using set from").at);
            x->effects->deletes |= dr_sql_token_is(before, "replace merge");
            (void)reach(x, into, DR_SQL_ON_INSERT);
        } else if (dr_sql_token_is(before, "delete") && !dr_sql_token_is(t, "on")) {
            x->effects->deletes = true;
            (void)reach(x, keep(x, t.at, skip_to(x, t, "where").at), DR_SQL_ON_DELETE);
        } else if (dr_sql_token_is(t, "new") &&
                   dr_sql_token_is(before, "; begin then else loop set")) {
            const char *name = keep(x, p->name, strchr(p->name, '\0'));
            read_assignments(x, t, (struct sql_assignment){.tables = name, .is_to_new = true});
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

static void read_piece(struct reader *x, struct piece *p, bool is_own)
{
    struct dr_str text = {0};
    for (struct dr_sql_token t = {p->code, 0}; (t = next(x, t)).len > 0;) {
        dr_str_addf(&text, "%.*s ", (int)t.len, t.at);
    }
    const char *code = sql_rows_take(x->run, &text); /* without comments */
    const bool is_unclear =
        code[0] == '\0' || dr_sql_scan_has_word(x->run->dialect, code, "execute plpy");
    p->is_read = true;
    x->effects->is_unclear |= is_unclear;
    (void)reach(x, code, ON_CALL);
    read_code(x, p, code);
    for (; (is_unclear || (p->is_before && (is_own || p->events == ON_CALL))) && *code != '\0';
         code++) {
        dr_str_addc(&x->words, (char)(*code == '\'' ? ' ' : *code));
    }
}

static void read_event(struct reader *x, const char *table, unsigned event, struct sql_effects *e)
{
    x->effects = e;
    for (size_t i = 0; i < x->count; i++) {
        x->piece[i].is_reached = x->piece[i].is_read = false;
    }
    for (size_t i = 0; i < x->count; i++) {
        if ((x->piece[i].events & event) != 0 && strcasecmp(x->piece[i].name, table) == 0) {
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
    const char *words = sql_rows_take(x->run, &x->words);
    e->words = keep(x, words, strchr(words, '\0'));
}

const struct sql_triggers *sql_rows_read_triggers(struct sql_run *r, struct sql_known *k)
{
    const struct dr_sql_table *t = k->table;
    if (k->triggers.is_read) {
        return &k->triggers;
    }
    struct reader x = {.run = r, .arena = t->arena};
    struct sql_triggers found = {0};
    if (t->trigger_count > 0) {
        sql_rows_bind(r, r->sql->code, SQL_TEXTS(t->schema, t->name));
        (void)sql_rows_send(r, take_piece, &x);
    }
    read_event(&x, t->listed_name, DR_SQL_ON_INSERT, &found.insert);
    read_event(&x, t->listed_name, DR_SQL_ON_UPDATE, &found.update);
    read_event(&x, t->listed_name, DR_SQL_ON_DELETE, &found.delete);
    found.is_read = sql_rows_ok(r);
    k->triggers = found;
    return &k->triggers;
}

static bool assigns(const struct sql_assignment *a, const char *table, const char *column)
{
    return dr_sql_has_name(a->tables, table) && dr_sql_has_name(a->columns, column);
}

enum sql_setting sql_rows_sets(const struct sql_effects *e, const char *table, const char *column)
{
    enum sql_setting found = SQL_LEAVES;
    for (size_t i = 0; found != SQL_DERIVES && i < e->count; i++) {
        if (assigns(&e->at[i], table, column)) {
            found = e->at[i].is_clock ? SQL_STAMPS : SQL_DERIVES;
        }
    }
    const bool is_named =
        e->is_unclear && dr_sql_has_name(e->words, table) && dr_sql_has_name(e->words, column);
    return found == SQL_LEAVES && is_named ? SQL_DERIVES : found;
}

bool sql_rows_updates(const struct sql_effects *e, const char *table)
{
    bool is_so = false;
    for (size_t i = 0; !is_so && i < e->count; i++) {
        is_so = !e->at[i].is_to_new && (table == NULL || dr_sql_has_name(e->at[i].tables, table));
    }
    return is_so;
}

bool sql_rows_fills(const struct sql_effects *e, const char *table, const char *column)
{
    return dr_sql_has_name(e->words, column) || sql_rows_sets(e, table, column) != SQL_LEAVES;
}

bool sql_rows_only_adds(const struct sql_effects *e, const char *table)
{
    bool is_so = !e->is_unclear && !e->deletes;
    for (size_t i = 0; is_so && i < e->count; i++) {
        is_so = e->at[i].is_to_new || e->at[i].is_count || dr_sql_has_name(e->at[i].tables, table);
    }
    return is_so;
}

bool sql_rows_derives_from_overwritten(const struct sql_effects *e, const char *table,
                                       const char *column, const char *source)
{
    bool is_overwritten = false;
    for (size_t i = 0; i < e->count; i++) {
        const struct sql_assignment *a = &e->at[i];
        if (is_overwritten && assigns(a, table, column) && dr_sql_has_name(a->value, source)) {
            return true;
        }
        is_overwritten |= a->is_to_new && assigns(a, table, source);
    }
    return false;
}
