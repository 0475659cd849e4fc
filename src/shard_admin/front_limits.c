/* SPDX-License-Identifier: Apache-2.0 */
/* What a front does differently from a plain table, although its definition and guards are in
 * place. tests/e2e/tables/test_table_front_statements.py finds these kinds. Runs on the thread that
 * owns the store.
 */
#include "shard_admin/front_private.h"

#include <text/shard_admin/sql/mariadb_settings.sql.h>

#define BOTH DR_SQL_DIALECTS

static const struct {
    unsigned dialect;
    const char *name; /* NULL if it gives no wrong answer */
    const char *effect;
} limits[] = {
    {DR_SQL_POSTGRES, nullptr,
     "these fail on a router: UPDATE of the shard key, ON CONFLICT with columns, MERGE, COPY t TO, "
     "WHERE CURRENT OF, PREPARE TRANSACTION"},
    {DR_SQL_POSTGRES, nullptr,
     "concurrent updates of one row can fail, and so can SELECT FOR UPDATE: the application must "
     "retry. A router suits tables that are mostly appended to"},
    {DR_SQL_MARIADB, nullptr,
     "Spider routers are experimental. They suit statements by key and plain comparisons, not a "
     "stock ORM application. Test yours first; aggregates and writes travel row by row "
     "(docs/guides/fronts.md)"},
    {DR_SQL_POSTGRES, "snapshots",
     "a transaction sees each node as it was when it first read there: in READ COMMITTED a second "
     "SELECT misses what others have committed, and SERIALIZABLE holds only within a node"},
    {DR_SQL_MARIADB, "snapshots",
     "a transaction sees each node as it was when it first read there, so two SELECTs can see "
     "half of another transaction"},
    {BOTH, "locks",
     "NOWAIT, SKIP LOCKED and the session's lock timeout are ignored, and LIMIT 1 FOR UPDATE locks "
     "more than one row"},
    {BOTH, "time-zones",
     "the nodes work in UTC and ignore most settings of the session, so DATE(a_timestamp) can be "
     "a day off in a check, a generated column or Spider's WHERE"},
    {DR_SQL_POSTGRES, "own-writes",
     "a statement or cursor can see its own changes, as in DELETE FROM t WHERE a = 1 OR id IN "
     "(SELECT ... FROM t); writes with a correlated subquery or a join of the same table fail"},
    {DR_SQL_POSTGRES, "system-columns",
     "SELECT ... FROM ONLY t finds nothing, TABLESAMPLE finds everything, a ctid is not unique, "
     "xmin has no meaning, and errors and triggers name a shard; writes with ONLY or ctid fail"},
    {DR_SQL_MARIADB, "filters",
     "a WHERE or ORDER BY can miss rows if it has LIKE ... ESCAPE, LOCATE, INSTR, POSITION, CHAR, "
     "WEIGHT_STRING, TIME or CAST with fractions of seconds, 0x03 as a number, TRUE in JSON, a "
     "comparison with JSON_EXTRACT of a constant (Django's filter on a JSON key), or "
     "(... AND ...) IS NOT TRUE; NULLIF fails there"},
    {DR_SQL_MARIADB, "ranges",
     "with ORDER BY, GROUP BY, DISTINCT or a hint on the primary key or a unique index, several "
     "ranges of it repeat or lose rows: WHERE id = 3 OR id > 9 ORDER BY id. A hint that names two "
     "indexes can crash the server, unless it has optimizer_switch = index_merge=off. "
     "UPDATE ... WHERE id IN (1, 2) reads only the columns that it names: a CHECK on another "
     "column, as of JSON NOT NULL, fails it, and a trigger sees 0 or NULL in the others"},
    {DR_SQL_MARIADB, "order-limit",
     "LIMIT can miss rows beside EXTRACT or a stored function, WITH TIES, and after ORDER BY in a "
     "SELECT DISTINCT, a DELETE, an UPDATE or a correlated subquery. spider_direct_order_limit = 0 "
     "cures nearly all of these, but a query with LIMIT then fetches every matching row"},
    {DR_SQL_MARIADB, "join-writes",
     "a DELETE or UPDATE with a join, or a subquery of its own table, can miss or miscount rows: "
     "DELETE a FROM t a JOIN t b ON ..."},
    {DR_SQL_MARIADB, "partial-rollbacks",
     "SAVEPOINT fails once a transaction has used the table, and COMMIT after a failed INSERT ... "
     "VALUES (1), (2), (2) keeps the first rows; roll back the transaction after any error"},
    {DR_SQL_MARIADB, "views-and-copies",
     "an UPDATE through a view crashes the server, and a table made by CREATE TABLE copy LIKE t is "
     "unusable"},
};

const char *admin_spider_settings(struct admin_script *x, const char *condition)
{
    return admin_text(x, "SELECT GROUP_CONCAT(line SEPARATOR ', ') FROM (%s) s WHERE %s",
                      mariadb_settings_sql, condition);
}

static void add_limit(struct admin_script *x, json_t *list, const char *name, const char *effect)
{
    if (json_array_append_new(list, json_pack("{s:s*,s:s}", "name", name, "effect", effect)) != 0) {
        x->sql.rc = dr_fail_text(x->sql.err);
    }
}

enum dr_code dr_front_add_limits(struct dr_store *s, bool is_first_front, json_t *list,
                                 struct dr_err *err)
{
    struct admin_script x = admin_begin(s, nullptr, err);
    const bool is_first = json_array_size(list) == 0;
    for (size_t i = 0; is_first && i < sizeof limits / sizeof *limits; i++) {
        if (limits[i].dialect == x.sql.dialect || limits[i].dialect == BOTH) {
            add_limit(&x, list, is_first_front ? limits[i].name : nullptr, limits[i].effect);
        }
    }
    const char *lines = x.sql.dialect == DR_SQL_MARIADB
                            ? admin_spider_settings(&x, "NOT is_set OR origin = 'SQL'")
                            : "";
    if (lines[0] != '\0') {
        add_limit(&x, list, "settings",
                  dr_sql_format(&x.sql,
                                "COUNT(*) ... WHERE a = 3 OR b = 4 is wrong unless the router's "
                                "configuration has these lines: %s. drover tries to set them until "
                                "the next restart, but the application must reconnect",
                                lines));
    }
    return admin_end(&x);
}
