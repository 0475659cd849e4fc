/* SPDX-License-Identifier: Apache-2.0 */
/* Tells a loader (sql/rows/rows.h) which rows an undo must not write over. Runs on the connection's
 * thread. */
#include "sql/legal/legal_private.h"

/* PostgreSQL ends a transaction at its first error, and finding a hold's rows may meet some. */
static enum dr_code begin_attempt(struct dr_sqldb *db, struct dr_err *err)
{
    const bool is_needed =
        dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES && dr_sqldb_in_transaction(db);
    return is_needed ? dr_sqldb_exec(db, "SAVEPOINT drover_held", nullptr, 0, nullptr, err) : DR_OK;
}

static enum dr_code end_attempt(struct dr_sqldb *db, enum dr_code rc, struct dr_err *err)
{
    DR_AUTO(script)
    struct dr_sql_script x = dr_sql_script(db, nullptr, rc == DR_OK ? err : nullptr);
    if (x.is_pg && dr_sqldb_in_transaction(db)) {
        dr_sql_command(&x, "ROLLBACK TO SAVEPOINT drover_held");
        dr_sql_command(&x, "RELEASE SAVEPOINT drover_held");
    }
    return rc != DR_OK ? rc : x.rc;
}

/* The loader's description lacks the tables that refer to this one. */
static enum dr_code read_legal(struct dr_sqldb *db, const struct dr_legal_holds *holds,
                               const struct dr_sql_table *t, struct dr_arena *a,
                               struct dr_sql_legal *out, struct dr_err *err)
{
    DR_AUTO(sql_table) struct dr_sql_table *whole = nullptr;
    DR_TRY(dr_sql_table_read(db, t->schema, t->name, DR_SQL_FOR_GUARDS, &whole, err));
    return dr_sql_legal_read(db, holds, whole, a, out, err);
}

static enum dr_code read_held(struct dr_sqldb *db, const struct dr_legal_holds *holds,
                              const struct dr_sql_table *t, struct dr_arena *a,
                              struct dr_sql_held *out, struct dr_err *err)
{
    struct dr_sql_legal legal = {};
    DR_TRY(begin_attempt(db, err));
    const enum dr_code rc = read_legal(db, holds, t, a, &legal, err);
    DR_TRY(end_attempt(db, rc, err));
    *out = legal.for_undo;
    return DR_OK;
}

static enum dr_code count_held(struct dr_sqldb *db, const struct dr_legal_holds *holds,
                               const struct dr_sql_table *t, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(HOLD_BLOCK_BYTES);
    struct dr_sql_legal legal = {};
    DR_TRY(read_legal(db, holds, t, a, &legal, err));
    DR_TRY(dr_sql_legal_watch(db, &legal, t, DR_SQL_ON_UPDATE, err));
    return dr_sqldb_watch(db, false, err);
}

static enum dr_code watch_held(struct dr_sqldb *db, const struct dr_legal_holds *holds,
                               const struct dr_sql_table *t, struct dr_err *err)
{
    dr_sqldb_set_watch(db, nullptr);
    DR_TRY(begin_attempt(db, err));
    return end_attempt(db, count_held(db, holds, t, err), err);
}

struct dr_sql_gate dr_sql_legal_gate(const struct dr_legal_holds *holds)
{
    if (!dr_legal_has_holds(holds)) {
        return (struct dr_sql_gate){};
    }
    return (struct dr_sql_gate){holds, read_held, watch_held};
}
