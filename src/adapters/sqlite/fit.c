/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the types of the columns that a filter compares. SQLite does not enforce declared types
 * (a DATETIME column may hold text or numbers), so the stored values decide. Reads only. */
#include "adapters/sqlite/fit_private.h"
#include "store/filter_fit.h"

constexpr int SAMPLE_ROWS = 100;
constexpr int ALL_ROWS = -1;

struct column_facts {
    unsigned classes; /* a bit for each dr_field_class that is stored */
    enum sqlite_affinity affinity;
};

static enum dr_code read_node(struct sqlite_store *s, const char *node, const char *table,
                              const char *field, int rows, struct column_facts *facts,
                              struct dr_err *err)
{
    struct sqlite_node *n = nullptr;
    const struct sqlite_open_table *t = nullptr;
    DR_TRY(sqlite_node_find(s, node, &n, err));
    DR_TRY(sqlite_table_usable(n, table, &t, err));
    const int at = sqlite_column_find(t, field);
    if (at < 0) {
        return DR_OK;
    }
    const struct sqlite_column *c = &t->column[at];
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(n->db, nullptr, err);
    facts->affinity = c->affinity;
    facts->classes |= (unsigned)dr_sql_number(
        &x,
        "SELECT sum(DISTINCT 1 << CASE type WHEN 'text' THEN %d WHEN 'blob' THEN %d ELSE %d END) "
        "FROM (SELECT typeof(%s) AS type FROM %s WHERE %s IS NOT NULL LIMIT %d)",
        DR_FIELD_TEXT, DR_FIELD_BLOB, DR_FIELD_NUMBER, c->quoted, t->quoted, c->quoted, rows);
    return x.rc;
}

/* Nodes that cannot be read are skipped here; the survey warns of them when it counts. */
static enum dr_code read_column(struct sqlite_store *s, const struct dr_survey *survey,
                                const char *table, const char *field, int rows,
                                struct column_facts *facts, struct dr_err *err)
{
    for (uint32_t i = 0; i < survey->node_count; i++) {
        if (read_node(s, survey->node[i], table, field, rows, facts, err) == DR_NOMEM) {
            return DR_NOMEM;
        }
        dr_err_clear(err);
    }
    return DR_OK;
}

static struct dr_field_type type_of(const struct column_facts *facts)
{
    bool is_integer = facts->affinity == SQLITE_AFF_INTEGER;
    bool is_real = facts->affinity == SQLITE_AFF_REAL;
    const char *number = is_integer ? "INTEGER" : is_real ? "REAL" : "NUMERIC";
    switch (facts->classes) {
    case 1U << DR_FIELD_NUMBER:
        return (struct dr_field_type){DR_FIELD_NUMBER, number};
    case 1U << DR_FIELD_TEXT:
        return (struct dr_field_type){DR_FIELD_TEXT, "TEXT"};
    case 1U << DR_FIELD_BLOB:
        return (struct dr_field_type){DR_FIELD_BLOB, "BLOB"};
    default:
        return (struct dr_field_type){is_integer || is_real ? DR_FIELD_MOSTLY_NUMBER : DR_FIELD_ANY,
                                      number};
    }
}

enum dr_code sqlite_filter_fit(struct sqlite_store *s, const struct dr_survey *survey,
                               const char *table, const struct dr_filter *f,
                               struct dr_collection *c, struct dr_err *err)
{
    struct dr_field_type type[DR_FILTER_TERMS_MAX];
    for (uint32_t i = 0; i < f->term_count; i++) {
        const struct dr_term *t = &f->term[i];
        struct column_facts facts = {};
        unsigned wanted = 0;
        for (uint32_t k = 0; k < t->value_count; k++) {
            wanted |= 1U << dr_filter_value_class(&t->value[k]);
        }
        DR_TRY(read_column(s, survey, table, t->field, SAMPLE_ROWS, &facts, err));
        if ((wanted & ~facts.classes) != 0) {
            DR_TRY(read_column(s, survey, table, t->field, ALL_ROWS, &facts, err));
        }
        type[i] = type_of(&facts);
    }
    return dr_filter_fit(f, type, survey->arena, c, err);
}
