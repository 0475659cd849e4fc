/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the column for a new index: one that the expression limits from above, as it does a
 * time, or else the first that it compares. On the connection's thread. */
#include "sql/walk/index_advice.h"

#include <string.h>

#include "sql/text/sqltext.h"
#include "sql/walk/lookup.h"

static int find_unindexed(const struct dr_sql_table *t, struct dr_sql_token name)
{
    const size_t quote = name.len > 2 && strchr("\"`", name.at[0]) != nullptr;
    const size_t bytes = name.len - 2 * quote;
    int found = -1;
    for (uint32_t i = 0; i < t->column_count; i++) {
        const struct dr_sql_column *c = &t->column[i];
        if (!c->is_rowid && strlen(c->name) == bytes &&
            strncasecmp(c->name, name.at + quote, bytes) == 0) {
            found = (int)i;
        }
    }
    for (const struct dr_sql_index *x = t->index; x < t->index + t->index_count; x++) {
        if (x->is_valid && x->predicate == nullptr && x->part_count > 0 &&
            x->part[0].column == found) {
            return -1;
        }
    }
    return found;
}

static int choose_column(const struct dr_sql_table *t, const char *where)
{
    int chosen = -1;
    int subquery_depth = 0;
    for (struct dr_sql_token at = dr_sql_token_after((struct dr_sql_token){where, 0}); at.len > 0;
         at = dr_sql_token_after(at)) {
        const struct dr_sql_token next = dr_sql_token_after(at);
        if (subquery_depth > 0) {
            subquery_depth += (at.at[0] == '(') - (at.at[0] == ')');
        } else if (dr_sql_token_is(at, "select")) {
            subquery_depth = 1;
        } else if (dr_sql_token_is(next, "< > = in is between") && strncmp(next.at, "<>", 2) != 0) {
            const int column = find_unindexed(t, at);
            if (column >= 0 && next.at[0] == '<') {
                return column;
            }
            chosen = chosen < 0 ? column : chosen;
        }
    }
    return chosen;
}

/* MariaDB's own client reads double quotes as those of a text. */
static const char *quote(const struct dr_sql_table *t, const char *name, struct dr_arena *a)
{
    const char token = t->dialect == DR_SQL_MARIADB ? '`' : '"';
    DR_AUTO(str) struct dr_str text = {};
    for (; *name != '\0'; name++) {
        dr_str_addf(&text, "%.*s%c", *name == token, name, *name);
    }
    return dr_arena_printf(a, "%c%s%c", token, dr_str_text(&text), token);
}

static const char *create_index(const struct dr_sql_table *t, const struct dr_sql_column *c,
                                struct dr_arena *a)
{
    const char *column = quote(t, c->name, a);
    if (t->dialect == DR_SQL_POSTGRES) {
        return dr_arena_printf(a,
                               t->is_partitioned ? "CREATE INDEX ON %s (%s); -- blocks writes"
                                                 : "CREATE INDEX CONCURRENTLY ON %s (%s);",
                               t->quoted, column);
    }
    const char *table = quote(t, t->name, a);
    if (t->dialect == DR_SQL_SQLITE) {
        return dr_arena_printf(a, "CREATE INDEX %s ON %s (%s);",
                               quote(t, dr_arena_printf(a, "%s_%s_idx", t->name, c->name), a),
                               table, column);
    }
    const bool is_long =
        strstr(c->base_type, "text") != nullptr || strstr(c->base_type, "blob") != nullptr;
    return dr_arena_printf(a, "CREATE INDEX %s ON %s.%s (%s%s)%s;",
                           quote(t, dr_arena_printf(a, "%s_idx", c->name), a),
                           quote(t, t->schema, a), table, column, is_long ? "(60)" : "",
                           t->is_transactional ? " ALGORITHM=INPLACE LOCK=NONE" : "");
}

enum dr_code dr_sql_advise_index(struct dr_sqldb *db, const struct dr_sql_table *t,
                                 const char *where, struct dr_arena *a, const char **out,
                                 struct dr_err *err)
{
    const int chosen = where == nullptr ? -1 : choose_column(t, where);
    bool is_needless = chosen < 0;
    if (!is_needless && t->dialect == DR_SQL_POSTGRES && t->is_partitioned) {
        DR_TRY(dr_sql_column_has_index(db, t, t->column[chosen].name, &is_needless, err));
    }
    *out = is_needless ? nullptr : create_index(t, &t->column[chosen], a);
    return DR_OK;
}
