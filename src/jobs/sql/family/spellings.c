/* SPDX-License-Identifier: Apache-2.0 */
/* A relation between a text and a number or UUID matches only the usual spelling (convert.c). So
 * the plan looks for "007" and for capitals, which would stay as orphans. No index can find those,
 * so that reads the child once. Planning thread. */
#include "jobs/sql/family/model_private.h"

#include <inttypes.h>

#include "data/decision.h"

static bool is_text_for_id(const struct family_column *text, const struct family_column *id)
{
    const enum dr_logical_type type = id->described->logical;
    return text->described->logical == DR_LOGICAL_TEXT &&
           (type == DR_LOGICAL_INTEGER ||
            (type == DR_LOGICAL_UUID && id->table->dialect == DR_SQL_POSTGRES));
}

/* A text that is the same for all spellings of the column's value. */
static const char *plain_form(struct dr_sql_script *x, const struct family_column *c, bool is_uuid)
{
    if (is_uuid) {
        return dr_sql_format(x, "translate(lower(%s::text COLLATE \"C\"), '-{} ', '')", c->quoted);
    }
    if (x->dialect == DR_SQL_SQLITE) {
        return dr_sql_format(x, "ltrim(trim(%s), '0')", c->quoted);
    }
    return dr_sql_format(x, "TRIM(LEADING '0' FROM TRIM(%s%s))", c->quoted,
                         x->is_pg ? "::text COLLATE \"C\"" : "");
}

static const char *is_unusual(struct dr_sql_script *x, const struct family_column *text,
                              bool is_uuid)
{
    if (is_uuid) {
        return dr_sql_format(
            x, "%s::text COLLATE \"C\" %s '^[0-9a-f]{8}(-[0-9a-f]{4}){4}[0-9a-f]{8}$'",
            text->quoted, text->described->ignores_case ? "!~*" : "!~");
    }
    return dr_sql_format(x, "(%s NOT IN ('', '0') AND %s <> %s)", text->quoted, text->quoted,
                         plain_form(x, text, false));
}

/* One end of a link, as parts of a query. */
struct end {
    struct dr_str values;
    const char *is_unusual;
};

static uint64_t count_missed(struct family_model *m, const struct family_link *l)
{
    struct dr_sql_script *x = &m->db->x;
    struct end child = {}, parent = {};
    for (size_t i = 0; i < l->from.count; i++) {
        const struct family_column *from = l->from.at[i], *to = l->to.at[i];
        const bool is_child_text = is_text_for_id(from, to);
        const bool is_converted = is_child_text || is_text_for_id(to, from);
        const bool is_uuid = (is_child_text ? to : from)->described->logical == DR_LOGICAL_UUID;
        dr_str_addf(&child.values, "%s%s", i > 0 ? ", " : "",
                    is_converted ? plain_form(x, from, is_uuid) : from->quoted);
        dr_str_addf(&parent.values, "%s%s", i > 0 ? ", " : "",
                    is_converted ? plain_form(x, to, is_uuid) : to->quoted);
        if (is_converted) {
            struct end *e = is_child_text ? &child : &parent;
            const char *term = is_unusual(x, is_child_text ? from : to, is_uuid);
            e->is_unusual =
                e->is_unusual == nullptr ? term : dr_sql_format(x, "%s OR %s", e->is_unusual, term);
        }
    }
    static const char query[] =
        "SELECT count(*) FROM %s WHERE (%s)%s AND (%s) IN (SELECT %s FROM %s WHERE %s)";
    const char *own = dr_sql_keep(x, &child.values), *theirs = dr_sql_keep(x, &parent.values);
    const char *going = family_census_going(m, l->parent);
    uint64_t count = 0;
    if (child.is_unusual != nullptr) {
        count += dr_sql_count(x, query, l->child->quoted, child.is_unusual, l->when, own, theirs,
                              going, "1 = 1");
    }
    if (parent.is_unusual != nullptr &&
        dr_sql_count(x, "SELECT 1 FROM %s WHERE %s LIMIT 1", going, parent.is_unusual) > 0) {
        const char *has_parent =
            family_is_in(m->db, &l->from, family_converted(m->db, l), l->parent->quoted);
        count += dr_sql_count(x, query, l->child->quoted,
                              dr_sql_format(x, "(%s) IS NOT TRUE", has_parent), l->when, own,
                              theirs, going, parent.is_unusual);
    }
    return count;
}

void family_spellings_check(struct family_model *m)
{
    struct family_db *db = m->db;
    for (size_t i = 0; i < m->order_count; i++) {
        const struct family_table *t = m->order[i];
        for (const struct family_link *l = t->links; l != nullptr && t->rows > 0; l = l->next) {
            const bool is_relation = !l->is_declared && !l->is_guard && !l->is_boundary;
            const uint64_t missed = is_relation ? count_missed(m, l) : 0;
            if (missed == 0) {
                continue;
            }
            const char *column =
                dr_sql_format(&db->x, "%s.%s", l->child->shown, family_names(db, &l->from, "+"));
            dr_require_decision(m->warnings, DR_LOSS_AMBIGUOUS_INPUT, "misspelt-orphans", column,
                                "%" PRIu64
                                " of the values in %s would stay as orphans, because they "
                                "differ from their row of %s in leading zeros, capitals or the "
                                "like; correct them first with drover sql update",
                                missed, column, t->shown);
        }
    }
}
