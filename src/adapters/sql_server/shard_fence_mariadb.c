/* SPDX-License-Identifier: Apache-2.0 */
/* The fence on MariaDB and MySQL. Dropping a trigger waits for every reader of its table, so the
 * triggers also obey the shard's row in drover_fences, which can be changed during a dump. They
 * lock that row, so raising the fence again waits for the writers that it has let through. */
#include "adapters/sql_server/shard_private.h"

/* Writers queue up behind the attempt to drop the triggers, so it gets a part of their time. */
enum { TIDY_SHARE = 4 };

#define OBEYING_TRIGGERS                                                                           \
    "SELECT COUNT(*) FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = DATABASE() AND " \
    "EVENT_OBJECT_TABLE = '%s' AND LEFT(TRIGGER_NAME, 8) = 'drover_f' AND "                        \
    "(INSTR(ACTION_STATEMENT, '" SQL_SHARD_FENCES "') > 0) = %d"

enum dr_code sql_shard_fence_is_lifted(struct sql_store *s, const char *table, bool *out,
                                       struct dr_err *err)
{
    int64_t obeying = 0;
    int64_t lifted = 0;
    enum dr_code rc = sql_shard_number(s->db, &obeying, err, OBEYING_TRIGGERS, table, true);
    if (rc == DR_OK && obeying > 0) {
        rc =
            sql_shard_number(s->db, &lifted, err,
                             "SELECT is_lifted FROM " SQL_SHARD_FENCES " WHERE name = '%s'", table);
    }
    *out = lifted != 0;
    return rc;
}

static enum dr_code set_lifted(struct sql_store *s, const char *table, bool is_lifted,
                               uint32_t wait_ms, struct dr_err *err)
{
    int64_t exists = 0;
    DR_TRY(sql_shard_number(s->db, &exists, err,
                            "SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = "
                            "DATABASE() AND TABLE_NAME = '" SQL_SHARD_FENCES "'"));
    if (exists == 0) {
        DR_TRY(sql_shard_exec(
            s->db, NULL, err,
            "CREATE TABLE IF NOT EXISTS " SQL_SHARD_FENCES
            " (name VARBINARY(64) PRIMARY KEY, is_lifted BOOL NOT NULL) ENGINE=InnoDB"));
    }
    return sql_shard_exec_within(s, wait_ms, err,
                                 "INSERT INTO " SQL_SHARD_FENCES
                                 " VALUES ('%s', %d) ON DUPLICATE KEY UPDATE is_lifted = %d",
                                 table, is_lifted, is_lifted);
}

static enum dr_code raise_fence(struct sql_store *s, const struct dr_shard_id *id, uint32_t wait_ms,
                                struct dr_err *err)
{
    bool is_all = false;
    bool is_some = false;
    DR_TRY(set_lifted(s, id->name, false, wait_ms, err));
    DR_TRY(sql_shard_trigger_look(s, id->name, SQL_SHARD_FENCE, &is_all, &is_some, err));
    if (is_all) {
        return DR_OK;
    }
    return sql_shard_trigger_set(s, id, id->name, SQL_SHARD_FENCE, true, NULL, wait_ms, err);
}

static enum dr_code lift_fence(struct sql_store *s, const struct dr_shard_id *id, uint32_t wait_ms,
                               struct dr_err *err)
{
    int64_t legacy = 0; /* triggers of version 0.1 do not read the row */
    DR_TRY(sql_shard_number(s->db, &legacy, err, OBEYING_TRIGGERS, id->name, false));
    if (legacy > 0) {
        return sql_shard_trigger_set(s, id, id->name, SQL_SHARD_FENCE, false, NULL, wait_ms, err);
    }
    DR_TRY(set_lifted(s, id->name, true, wait_ms, err));
    enum dr_code rc = sql_shard_trigger_set(s, id, id->name, SQL_SHARD_FENCE, false, NULL,
                                            sql_shard_lock_ms(id) / TIDY_SHARE, err);
    return rc == DR_BUSY ? DR_OK : rc;
}

enum dr_code sql_shard_fence_mariadb(struct sql_store *s, const struct dr_shard_id *id, bool is_on,
                                     uint32_t wait_ms, struct dr_err *err)
{
    return is_on ? raise_fence(s, id, wait_ms, err) : lift_fence(s, id, wait_ms, err);
}

/* Changing triggers is quick on PostgreSQL. Here it takes several writes to disk. */
enum dr_code shard_arm_fence(void *impl, const struct dr_shard_id *id, struct dr_err *err)
{
    struct sql_store *s = impl;
    bool is_all = false;
    bool is_some = false;
    if (s->is_pg) {
        return sql_shard_fence(s, id, false, sql_shard_lock_ms(id), err);
    }
    DR_TRY(set_lifted(s, id->name, true, sql_shard_lock_ms(id), err));
    DR_TRY(sql_shard_trigger_look(s, id->name, SQL_SHARD_FENCE, &is_all, &is_some, err));
    return !is_some ? sql_shard_trigger_set(s, id, id->name, SQL_SHARD_FENCE, true, NULL,
                                            sql_shard_lock_ms(id), err)
                    : DR_OK;
}
