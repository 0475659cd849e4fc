/* SPDX-License-Identifier: Apache-2.0 */
/* Has the condition of an update judged, if it may select every row. Planning thread. */
#include "jobs/sql/update/mistake.h"

#include "jobs/sql/purge/kind.h"
#include "sql/db/sqldb.h"
#include "sql/select/always.h"

bool update_takes_all_by_mistake(const struct dr_request *r, const struct dr_survey *s,
                                 const struct dr_masks *set)
{
    if (r->whole_collection || dr_collection_selected(s->collection) == DR_EXTENT_PART) {
        return false;
    }
    struct dr_sqldb *db = nullptr;
    if (dr_request_connect(r, &db, nullptr) != DR_OK) {
        return true;
    }
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    bool is_mistake = true;
    if (dr_sql_table_read(db, r->database, dr_sql_purge_of(r)->table, 0, &t, nullptr) == DR_OK) {
        const struct dr_sql_update_selection u = {
            .table = t,
            .set = set,
            .where = dr_json_get_string(r->json, "where"),
            .query = dr_json_get_text(json_object_get(r->json, "kept"), "query")};
        is_mistake = !dr_sql_tests_each_row(db, &u);
    }
    dr_sqldb_close(db);
    return is_mistake;
}
