/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the foreign keys of MariaDB and MySQL that the model lacks: those of tables that the user
 * may not see, and those added since the model was read. The other databases hide none, and a new
 * one changes the table's stamp. */
#include "jobs/sql_family/model_private.h"

#include <string.h>

#include <text/jobs/sql_family/sql/mariadb_references.sql.h>
#include <text/jobs/sql_family/sql/mariadb_visible_references.sql.h>
#include <text/jobs/sql_family/sql/mysql_references.sql.h>

/* The columns of the queries. Each has a row for each foreign key and keeps equal rows together. */
enum { PARENT, CHILD_SCHEMA, CHILD };

bool fam_references_may_be_hidden(struct fam_db *db)
{
    if (db->sql->engine != FAM_MARIADB || !fam_ok(db)) {
        return false;
    }
    fam_number(db, "SELECT 1 FROM information_schema.%s LIMIT 1",
               dr_sqldb_info(db->server)->is_mysql ? "innodb_foreign" : "innodb_sys_foreign");
    return (db->rc == DR_DENIED || db->rc == DR_NOT_FOUND) && fam_result(db, NULL) != DR_OK;
}

static bool is_same(const struct dr_value *a, const struct dr_value *b)
{
    return strcmp(fam_cell(a), fam_cell(b)) == 0;
}

static size_t count_known(const struct fam_model *m, const struct fam_table *parent,
                          const struct dr_value *key)
{
    size_t count = 0;
    for (size_t i = 0; i < m->foreign_keys.count; i++) {
        const struct dr_value *v = m->foreign_keys.at[i];
        count += v[FK_POSITION].i == 1 && fam_refers_to(v, parent) &&
                 is_same(&v[FK_CHILD], &key[CHILD]) &&
                 is_same(&v[FK_CHILD_SCHEMA], &key[CHILD_SCHEMA]);
    }
    return count;
}

static const char *find_in_schema(const struct fam_model *m, const char *schema)
{
    const char *all_sql =
        dr_sqldb_info(m->db->server)->is_mysql ? mysql_references_sql : mariadb_references_sql;
    struct fam_rows keys = fam_catalog(
        m->db, m->may_miss_links ? mariadb_visible_references_sql : all_sql, schema, schema);
    size_t count = 0; /* of keys between the same two tables */
    for (size_t i = 0; i < keys.count; i++) {
        const struct dr_value *v = keys.at[i];
        const struct dr_value *last = keys.at[i > 0 ? i - 1 : 0];
        const struct fam_table *parent = fam_table_known(m, schema, fam_cell(&v[PARENT]));
        bool is_repeat = is_same(&v[PARENT], &last[PARENT]) && is_same(&v[CHILD], &last[CHILD]) &&
                         is_same(&v[CHILD_SCHEMA], &last[CHILD_SCHEMA]);
        count = is_repeat ? count + 1 : 1;
        if (parent != NULL && parent->is_purged && count > count_known(m, parent, v)) {
            return fam_text(m->db, "from %s.%s to %s", fam_cell(&v[CHILD_SCHEMA]),
                            fam_cell(&v[CHILD]), parent->shown);
        }
    }
    return NULL;
}

const char *fam_references_unknown(const struct fam_model *m)
{
    const char *found = NULL;
    for (size_t i = 0; m->db->sql->engine == FAM_MARIADB && found == NULL && i < m->order_count;
         i++) {
        size_t first = 0;
        while (strcmp(m->order[first]->schema, m->order[i]->schema) != 0) {
            first++;
        }
        found = first == i ? find_in_schema(m, m->order[i]->schema) : NULL;
    }
    return found;
}
