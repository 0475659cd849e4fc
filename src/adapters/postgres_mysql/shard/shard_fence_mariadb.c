/* SPDX-License-Identifier: Apache-2.0 */
/* The fence on MariaDB and MySQL. Dropping a trigger waits for every reader of its table, so the
 * triggers also obey the shard's row in drover_fences, which can be changed during a dump. They
 * lock that row, so raising the fence again waits for the writers that it has let through. */
#include "adapters/postgres_mysql/shard/shard_private.h"

/* Writers queue up behind the attempt to drop the triggers, so it gets a part of their time. */
constexpr int TIDY_SHARE = 4;

#define OBEYING_TRIGGERS                                                                           \
    "SELECT COUNT(*) FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = DATABASE() AND " \
    "EVENT_OBJECT_TABLE = '%s' AND LEFT(TRIGGER_NAME, 8) = 'drover_f' AND "                        \
    "(INSTR(ACTION_STATEMENT, '" SQL_SHARD_FENCES "') > 0) = %d"

bool sql_shard_fence_is_lifted(struct dr_sql_script *x, const char *table)
{
    return dr_sql_number(x, OBEYING_TRIGGERS, table, true) > 0 &&
           dr_sql_number(x, "SELECT is_lifted FROM " SQL_SHARD_FENCES " WHERE name = '%s'",
                         table) != 0;
}

static enum dr_code set_lifted(struct dr_sql_script *x, const char *table, bool is_lifted,
                               uint32_t wait_ms)
{
    const int64_t exists =
        dr_sql_number(x, "SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = "
                         "DATABASE() AND TABLE_NAME = '" SQL_SHARD_FENCES "'");
    if (exists == 0) {
        DR_TRY(dr_sql_exec(
            x, "CREATE TABLE IF NOT EXISTS " SQL_SHARD_FENCES
               " (name VARBINARY(64) PRIMARY KEY, is_lifted BOOL NOT NULL) ENGINE=InnoDB"));
    }
    return sql_shard_exec_within(
        x, wait_ms,
        dr_sql_format(x,
                      "INSERT INTO " SQL_SHARD_FENCES
                      " VALUES ('%s', %d) ON DUPLICATE KEY UPDATE is_lifted = %d",
                      table, is_lifted, is_lifted));
}

static enum dr_code raise_fence(struct dr_sql_script *x, const struct dr_shard_id *id,
                                uint32_t wait_ms)
{
    DR_TRY(set_lifted(x, id->name, false, wait_ms));
    if (sql_shard_find_triggers(x, id->name, SQL_SHARD_FENCE) == SQL_SHARD_ALL) {
        return x->rc;
    }
    return sql_shard_trigger_set(x, id, id->name, SQL_SHARD_FENCE, true, nullptr, wait_ms);
}

static enum dr_code lift_fence(struct dr_sql_script *x, const struct dr_shard_id *id,
                               uint32_t wait_ms)
{
    /* Triggers of version 0.1 do not read the row. */
    const int64_t legacy = dr_sql_number(x, OBEYING_TRIGGERS, id->name, false);
    if (legacy > 0) {
        return sql_shard_trigger_set(x, id, id->name, SQL_SHARD_FENCE, false, nullptr, wait_ms);
    }
    DR_TRY(set_lifted(x, id->name, true, wait_ms));
    sql_shard_trigger_set(x, id, id->name, SQL_SHARD_FENCE, false, nullptr,
                          sql_shard_lock_ms(id) / TIDY_SHARE);
    dr_sql_ignore_error(x, DR_BUSY);
    return x->rc;
}

enum dr_code sql_shard_fence_mariadb(struct dr_sql_script *x, const struct dr_shard_id *id,
                                     bool is_on, uint32_t wait_ms)
{
    return is_on ? raise_fence(x, id, wait_ms) : lift_fence(x, id, wait_ms);
}

/* Changing triggers is quick on PostgreSQL. Here it takes several writes to disk. */
enum dr_code shard_arm_fence(void *impl, const struct dr_shard_id *id, struct dr_err *err)
{
    struct sql_store *s = impl;
    if (s->is_pg) {
        return sql_shard_fence(s, id, false, sql_shard_lock_ms(id), err);
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, nullptr, err);
    DR_TRY(set_lifted(&x, id->name, true, sql_shard_lock_ms(id)));
    if (sql_shard_find_triggers(&x, id->name, SQL_SHARD_FENCE) == SQL_SHARD_NONE) {
        sql_shard_trigger_set(&x, id, id->name, SQL_SHARD_FENCE, true, nullptr,
                              sql_shard_lock_ms(id));
    }
    return x.rc;
}
