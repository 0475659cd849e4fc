/* SPDX-License-Identifier: Apache-2.0 */
/* A tenant's column selects rows in one schema, and a database of PostgreSQL may have many. The
 * same value may mean another tenant there, so the job neither deletes such rows nor passes over
 * them without a decision. Planning thread. */
#include "jobs/sql/family/model_private.h"

#include <string.h>
#include <text/jobs/sql/family/postgres_tenant_tables.sql.h>

#include "data/decision.h"

static const char TOPIC[] = "rows-left-in";

enum finding { HAS_NONE, HAS_ROWS, IS_UNKNOWN };

/* The tables are not the job's, so they are read with short time limits. */
static enum finding search_table(struct family_model *m, const json_t *tenant, const char *schema,
                                 const char *name)
{
    struct family_db *db = m->db;
    const struct family_table *known = family_table_known(m, schema, name);
    const char *rows = known != nullptr ? family_unreached_rows(db, known)
                                        : dr_sql_format(&db->x, "%s WHERE 1 = 1",
                                                        dr_sql_table_name(&db->x, schema, name));
    db->x.rc = dr_sql_undo_check_begin(db->server, &db->err);
    const bool has_rows =
        dr_sql_count(&db->x, "SELECT 1 FROM %s AND %s = %s LIMIT 1", rows,
                     dr_sql_name(&db->x, dr_json_get_text(tenant, "column")),
                     dr_sql_literal(&db->x, dr_json_get_text(tenant, "value"))) > 0;
    dr_sql_undo_check_end(db->server);
    const enum dr_code rc = family_result(db, nullptr);
    if (rc != DR_OK && rc != DR_INPUT) { /* that code: the column cannot hold the value */
        return IS_UNKNOWN;
    }
    return has_rows ? HAS_ROWS : HAS_NONE;
}

static void require_decision(struct family_model *m, enum finding finding, const char *schema,
                             const char *table)
{
    if (finding == HAS_ROWS) {
        dr_require_decision(m->warnings, DR_LOSS_HIDDEN_CHILDREN, TOPIC, schema,
                            "%s.%s has rows of this tenant too, and only the schema %s is purged; "
                            "to delete them, run the command again afterwards with --database %s",
                            schema, table, m->database, schema);
        return;
    }
    dr_require_decision(m->warnings, DR_LOSS_HIDDEN_CHILDREN, TOPIC, schema,
                        "%s.%s has the tenant's column and could not be searched, so rows may stay "
                        "there; use a login that may read all its rows, or index the column",
                        schema, table);
}

void family_schemas_search(struct family_model *m, const json_t *tenant)
{
    struct family_db *db = m->db;
    struct family_rows tables = {};
    const char *named = "";
    if (tenant == nullptr || !db->x.is_pg || !family_ok(db)) {
        return;
    }
    dr_sql_bind_text(&db->x, m->database);
    dr_sql_bind_text(&db->x, dr_json_get_text(tenant, "column"));
    family_rows_read(db, &tables, postgres_tenant_tables_sql);
    for (size_t i = 0; i < tables.count && family_is_connected(db); i++) {
        const char *schema = family_cell(&tables.at[i][0]);
        const char *table = family_cell(&tables.at[i][1]);
        const struct family_table *known = family_table_known(m, schema, table);
        if (strcmp(schema, named) == 0 ||
            (known != nullptr && (known->is_kept || known->seed != nullptr))) {
            continue;
        }
        const enum finding finding =
            tables.at[i][2].i != 0 ? search_table(m, tenant, schema, table) : IS_UNKNOWN;
        if (finding != HAS_NONE) {
            require_decision(m, finding, schema, table);
            named = schema;
        }
    }
}
