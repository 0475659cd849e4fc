/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the indexes of a table, and finds its unique columns and its key among them. */
#include <string.h>

#include "base/array.h"
#include "sql/table/table_private.h"
#include "sql/text/sqlscan.h"

static const char *read_predicate(struct sql_reading *r, const struct dr_value *v)
{
    const char *text = sql_table_text(r, v);
    const char *where = text == nullptr || r->table->dialect != DR_SQL_SQLITE
                            ? nullptr
                            : dr_sql_scan_find(DR_SQL_SQLITE, text, "WHERE");
    return where == nullptr ? text : where + strlen("WHERE");
}

/* A row for each part. */
static void take_index(struct sql_reading *r, const struct dr_value *v)
{
    struct dr_sql_table *t = r->table;
    const char *name = sql_table_text(r, &v[0]);
    if (t->index_count == 0 || strcmp(name, t->index[t->index_count - 1].name) != 0) {
        DR_ARRAY_GROW_IN(t->arena, t->index, t->index_count, r->room);
        t->index[t->index_count++] =
            (struct dr_sql_index){.name = name,
                                  .method = sql_table_text(r, &v[1]),
                                  .predicate = read_predicate(r, &v[2]),
                                  .is_unique = sql_table_is_true(&v[3]),
                                  .is_primary = sql_table_is_true(&v[4]),
                                  .is_deferrable = sql_table_is_true(&v[5]),
                                  .is_valid = sql_table_is_true(&v[6]),
                                  .is_hidden = sql_table_is_true(&v[7]),
                                  .is_constraint = sql_table_is_true(&v[8])};
        r->inner_room[0] = 0;
    }
    struct dr_sql_index *x = &t->index[t->index_count - 1];
    const char *column = sql_table_text(r, &v[9]);
    const struct dr_sql_column *c = column == nullptr ? nullptr : dr_sql_table_column(t, column);
    DR_ARRAY_GROW_IN(t->arena, x->part, x->part_count, r->inner_room[0]);
    x->part[x->part_count++] =
        (struct dr_sql_index_part){.column = c == nullptr ? -1 : (int)(c - t->column),
                                   .prefix = v[10].type == DR_V_INT ? (uint32_t)v[10].i : 0,
                                   .collation = sql_table_text(r, &v[11]),
                                   .is_descending = sql_table_is_true(&v[12]),
                                   .has_own_order = sql_table_is_true(&v[13])};
}

/* Leaves out the virtual column that system versioning adds to a primary key. The first index that
 * can be the key becomes the key. */
static void add_unique(struct sql_reading *r, const struct dr_sql_index *x)
{
    struct dr_sql_table *t = r->table;
    struct dr_sql_columns columns = {
        .count = x->part_count, .at = dr_arena_array(t->arena, x->part_count, sizeof(uint32_t))};
    int last = x->part[x->part_count - 1].column;
    bool is_key = true;
    if (x->is_primary && columns.count > 1 && last >= 0 && !t->column[last].is_archived) {
        columns.count--;
    }
    for (uint32_t k = 0; k < columns.count; k++) {
        if (x->part[k].column < 0) {
            return;
        }
        const struct dr_sql_column *c = &t->column[x->part[k].column];
        columns.at[k] = (uint32_t)x->part[k].column;
        is_key = is_key && c->is_archived && (x->is_primary || !c->is_nullable);
    }
    t->unique[t->unique_count++] =
        (struct dr_sql_unique){x->name, columns, x->is_primary, x->is_deferrable};
    t->key = t->key.count == 0 && is_key ? columns : t->key;
}

void sql_table_read_indexes(struct sql_reading *r)
{
    struct dr_sql_table *t = r->table;
    sql_table_ask(r, r->sql->indexes, take_index);
    t->unique = dr_arena_array(t->arena, t->index_count + 1, sizeof *t->unique);
    for (int pass = 0; pass < 2; pass++) {
        for (uint32_t i = 0; r->x.rc == DR_OK && i < t->index_count; i++) {
            const struct dr_sql_index *x = &t->index[i];
            if (x->is_primary == (pass == 0) && x->is_unique && x->is_valid &&
                x->predicate == nullptr) {
                add_unique(r, x);
            }
        }
    }
}
