/* SPDX-License-Identifier: Apache-2.0 */
/* Proves from a trigger's code that it only fills its own row. Pure.
 *
 * Such an INSERT trigger costs a rollback nothing, so it needs no consent. One that checks rows may
 * reject an old one, which only SQLite can always avoid. The proof errs on the safe side: any
 * statement that can write, and any function that is not listed here, reaches further. What such
 * code writes is estimated by sql/rows/triggers.c. */
#include <string.h>
#include <strings.h>

#include "sql/table/table_private.h"
#include "sql/text/functions.h"
#include "sql/text/sqlclock.h"
#include "sql/text/sqlscan.h"

static const char writing_words[] =
    "alter analyze call cluster copy create delete do drop dumpfile execute grant import insert "
    "load lock merge next notify outfile perform refresh reindex replace revoke truncate update";

/* What may stand before a parenthesis. */
static const char harmless_words[] =
    "all and any as between by case else elseif elsif exists from in is join like not on or over "
    "raise return select then using when where "
    "array_length btrim cardinality date_trunc format initcap jsonb_typeof julianday numeric "
    "setweight split_part strftime timezone to_char to_tsvector typeof unixepoch "
    "varchar " DR_SQL_PURE_FUNCTIONS " " DR_SQL_CLOCKS;

/* PostgreSQL's trigger functions in C. */
static const char row_setters[] =
    "moddatetime tsvector_update_trigger_byid tsvector_update_trigger_bycolumn";

struct code {
    const struct dr_sql_table *table;
    struct dr_sql_token before, at;
};

static struct dr_sql_token after(const struct code *c, struct dr_sql_token t, int count)
{
    for (int i = 0; i < count; i++) {
        t = dr_sql_scan_after(c->table->dialect, t);
    }
    return t;
}

/* Whether the token begins NEW.column or OLD.column. */
static bool is_field(const struct code *c, struct dr_sql_token t)
{
    return dr_sql_token_is(t, "new old") && dr_sql_token_is(after(c, t, 1), ".");
}

static bool is_whole_key(const struct code *c, struct dr_sql_token name)
{
    const struct dr_sql_table *t = c->table;
    if (t->dialect == DR_SQL_SQLITE && dr_sql_token_is(name, "rowid")) {
        return true;
    }
    return t->key.count == 1 &&
           strcasecmp(dr_sql_token_name(name, t->arena), t->column[t->key.at[0]].name) == 0;
}

/* At an UPDATE: whether it is "UPDATE table SET ... WHERE key = NEW.key;". */
static bool updates_own_row(const struct code *c)
{
    const char *table = dr_sql_token_name(after(c, c->at, 1), c->table->arena);
    struct dr_sql_token t = after(c, c->at, 2);
    if (strcasecmp(table, c->table->name) != 0 || !dr_sql_token_is(t, "set")) {
        return false;
    }
    while (t.len > 0 && !dr_sql_token_is(t, "; where from")) {
        t = after(c, t, 1);
    }
    return dr_sql_token_is(t, "where") && is_whole_key(c, after(c, t, 1)) &&
           dr_sql_token_is(after(c, t, 2), "=") && is_field(c, after(c, t, 3)) &&
           is_whole_key(c, after(c, t, 5)) && dr_sql_token_is(after(c, t, 6), ";");
}

/* By an error, or by making the server skip the row. */
static bool may_reject_row(const struct code *c)
{
    if (dr_sql_token_is(c->before, "return")) {
        return !dr_sql_token_is(c->at, "new") || !dr_sql_token_is(after(c, c->at, 1), ";");
    }
    if (dr_sql_token_is(c->before, "raise")) {
        return !dr_sql_token_is(c->at, "debug info log notice warning");
    }
    return dr_sql_token_is(c->at, "assert resignal signal strict");
}

static bool may_write_elsewhere(const struct code *c)
{
    const bool is_qualified = dr_sql_token_is(c->before, ".");
    const bool is_name = dr_sql_is_name_byte(*c->at.at) || strchr("\"`", *c->at.at) != nullptr;
    if (is_name && dr_sql_token_is(after(c, c->at, 1), "(")) {
        return is_qualified || !dr_sql_token_is(c->at, harmless_words);
    }
    if (is_qualified || !dr_sql_token_is(c->at, writing_words)) {
        return false;
    }
    return !dr_sql_token_is(c->at, "update") || !updates_own_row(c);
}

bool sql_table_only_fills_row(const struct dr_sql_table *t, const char *code)
{
    struct code c = {.table = t, .before = {code, 0}};
    if (code == nullptr || code[0] == '\0') {
        return false;
    }
    if (dr_sql_is_word(code, row_setters)) {
        return true;
    }
    for (; (c.at = after(&c, c.before, 1)).len > 0; c.before = c.at) {
        if (may_write_elsewhere(&c) || (t->dialect != DR_SQL_SQLITE && may_reject_row(&c))) {
            return false;
        }
    }
    return true;
}
