/* SPDX-License-Identifier: Apache-2.0 */
/* Recognises renamed tables and columns.
 *
 * PostgreSQL numbers both, and an equal number settles it. Elsewhere a table has been renamed if
 * another one of its schema has exactly its columns. A column has been renamed if a new one of its
 * type stands in its place, before a column that has kept its own: a column that is added comes
 * last. Anything else may be a rename, a copy or chance, and somebody has to decide. Pure. */
#include "archive/tier/lineage.h"

#include "archive/tier/layout.h"
#include "base/words.h"

constexpr uint32_t TELLING_COLUMNS_MIN = 3; /* two tables may have fewer in common by chance */

struct dr_sql_shape dr_lineage_shape_of(const struct dr_sql_table *t)
{
    struct dr_sql_shape shape = {.schema = t->schema, .table = t->name, .identity = t->identity};
    shape.column = dr_arena_array(t->arena, t->column_count + 1, sizeof *shape.column);
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (t->column[i].is_archived && !t->column[i].is_rowid) {
            shape.column[shape.column_count++] = t->column[i];
        }
    }
    return shape;
}

static bool have_same_identity(const struct dr_sql_shape *a, const struct dr_sql_shape *b)
{
    return a->identity != nullptr && dr_is_same_text(a->identity, b->identity);
}

static bool have_same_type(const struct dr_sql_column *a, const struct dr_sql_column *b)
{
    return a->type != nullptr && dr_is_same_text(a->type, b->type);
}

static bool is_new(const struct dr_sql_shape *old, const struct dr_sql_column *c)
{
    return dr_tier_find_column(old, c->name) < 0;
}

static int find_by_number(const struct dr_sql_shape *old, const struct dr_sql_shape *today,
                          uint32_t at)
{
    const int64_t number = old->column[at].number;
    for (uint32_t i = 0; number != 0 && i < today->column_count; i++) {
        if (today->column[i].number == number && is_new(old, &today->column[i])) {
            return (int)i;
        }
    }
    return DR_LINEAGE_DROPPED;
}

static int find_by_place(const struct dr_sql_shape *old, const struct dr_sql_shape *today,
                         uint32_t at)
{
    if (at >= today->column_count || !is_new(old, &today->column[at]) ||
        !have_same_type(&old->column[at], &today->column[at])) {
        return DR_LINEAGE_DROPPED;
    }
    for (uint32_t later = at + 1; later < old->column_count; later++) {
        if (dr_tier_find_column(today, old->column[later].name) == (int)later) {
            return (int)at;
        }
    }
    return DR_LINEAGE_DROPPED;
}

static bool is_flag_or_time(enum dr_logical_type type)
{
    return type == DR_LOGICAL_BOOLEAN || type == DR_LOGICAL_DATE || type == DR_LOGICAL_TIMESTAMP ||
           type == DR_LOGICAL_TIMESTAMPTZ;
}

static bool may_have_values_of(const struct dr_sql_column *heir, const struct dr_sql_column *gone)
{
    return gone->type == nullptr ||
           is_flag_or_time(heir->logical) == is_flag_or_time(gone->logical);
}

static bool has_possible_heir(const struct dr_sql_shape *old, const struct dr_sql_shape *today,
                              const bool *is_taken, uint32_t at)
{
    for (uint32_t i = 0; i < today->column_count; i++) {
        if (!is_taken[i] && may_have_values_of(&today->column[i], &old->column[at])) {
            return true;
        }
    }
    return false;
}

void dr_lineage_follow_columns(const struct dr_sql_shape *old, const struct dr_sql_shape *today,
                               int *index_out)
{
    const bool has_numbers = have_same_identity(old, today);
    DR_AUTO(free) bool *is_taken = dr_calloc(today->column_count + 1, sizeof *is_taken);
    for (uint32_t i = 0; i < old->column_count; i++) {
        int index = has_numbers ? find_by_number(old, today, i) : DR_LINEAGE_DROPPED;
        if (index < 0) {
            index = dr_tier_find_column(today, old->column[i].name);
        }
        if (index < 0 && !has_numbers) {
            index = find_by_place(old, today, i);
        }
        if (index >= 0) {
            is_taken[index] = true;
        }
        index_out[i] = index;
    }
    for (uint32_t i = 0; i < old->column_count; i++) {
        if (index_out[i] < 0 && has_possible_heir(old, today, is_taken, i)) {
            index_out[i] = DR_LINEAGE_UNCLEAR;
        }
    }
}

enum dr_likeness dr_lineage_compare(const struct dr_sql_shape *old,
                                    const struct dr_sql_shape *today)
{
    uint32_t common = 0;
    uint32_t unchanged = 0;
    if (have_same_identity(old, today)) {
        return DR_SAME_TABLE;
    }
    if (old->schema != nullptr && !dr_is_same_text(old->schema, today->schema)) {
        return DR_UNLIKE; /* such as that of another tenant, with other people */
    }
    for (uint32_t i = 0; i < old->column_count; i++) {
        const int at = dr_tier_find_column(today, old->column[i].name);
        common += at >= 0;
        unchanged += at == (int)i && have_same_type(&old->column[i], &today->column[i]);
    }
    const bool is_copy = unchanged == old->column_count && unchanged == today->column_count;
    const bool has_other_number = old->identity != nullptr && today->identity != nullptr;
    if (is_copy && unchanged >= TELLING_COLUMNS_MIN && !has_other_number) {
        return DR_SAME_TABLE;
    }
    const bool shares_most = 2 * common > old->column_count && 2 * common >= today->column_count;
    return shares_most ? DR_ALIKE : DR_UNLIKE;
}
