/* SPDX-License-Identifier: Apache-2.0 */
/* Finds, while the plan is made, settings under which every DELETE would fail or do harm. */
#include <text/store/sql/no_identity.sql.h>

#include "store/sql/sql_private.h"

struct finding {
    struct dr_arena *arena;
    const char **text;
};

static enum dr_code take_no_identity(void *arg, const struct dr_value *v, DR_UNUSED uint32_t count,
                                     struct dr_err *err)
{
    const struct finding *f = arg;
    *f->text = dr_arena_printf(
        f->arena,
        "publication %.*s publishes its deletions, and the server rejects them without a replica "
        "identity; run ALTER TABLE %.*s REPLICA IDENTITY USING INDEX with a unique index, or "
        "REPLICA IDENTITY FULL",
        (int)v[1].len, (const char *)v[1].data, (int)v[0].len, (const char *)v[0].data);
    return *f->text == NULL ? dr_fail_nomem(err) : DR_OK;
}

static enum dr_code take_trigger(void *arg, const struct dr_value *v, DR_UNUSED uint32_t count,
                                 struct dr_err *err)
{
    const struct finding *f = arg;
    *f->text = dr_arena_printf(
        f->arena,
        "deleting rows would run trigger %.*s, whose changes cannot be undone; disable it first",
        (int)v[0].len, (const char *)v[0].data);
    return *f->text == NULL ? dr_fail_nomem(err) : DR_OK;
}

/* A partition can have triggers that its table does not have. Type 9 is ON DELETE FOR EACH ROW. */
static enum dr_code check_partitions(struct sa_store *s, const struct sa_table *t,
                                     struct finding *f, struct dr_err *err)
{
    const struct dr_value name = sa_text(t->quoted);
    return dr_sqldb_query(
        s->db,
        "SELECT tgname || ' of ' || relid FROM pg_catalog.pg_partition_tree(?::regclass) JOIN "
        "pg_catalog.pg_trigger ON tgrelid = relid WHERE NOT tgisinternal AND tgenabled <> 'D' AND "
        "tgtype & 9 = 9 LIMIT 1",
        &name, 1, take_trigger, f, err);
}

static enum dr_code check_publications(struct sa_store *s, const struct sa_table *t,
                                       struct finding *f, struct dr_err *err)
{
    const struct dr_value name[2] = {sa_text(t->quoted), sa_text(t->quoted)};
    int64_t publications = 0;
    enum dr_code rc = sa_ask_number(s->db, "SELECT count(*) FROM pg_catalog.pg_publication", NULL,
                                    NULL, &publications, NULL, err);
    if (rc != DR_OK || publications == 0) {
        return rc;
    }
    return dr_sqldb_query(s->db, no_identity_sql, name, 2, take_no_identity, f, err);
}

/* The driver has already tried to choose ROW for its session. */
static enum dr_code check_mariadb(struct sa_store *s, const struct sa_table *t, struct finding *f,
                                  struct dr_err *err)
{
    int64_t logs_statements = 0;
    enum dr_code rc = sa_ask_number(
        s->db, "SELECT @@log_bin AND @@sql_log_bin AND @@session.binlog_format = 'STATEMENT'", NULL,
        NULL, &logs_statements, NULL, err);
    if (logs_statements != 0 && t->is_transactional) {
        *f->text = "with binlog_format=STATEMENT the server rejects deletions at READ COMMITTED; "
                   "set it to MIXED or ROW, or grant this user BINLOG ADMIN (MySQL: "
                   "SESSION_VARIABLES_ADMIN) so that drover can choose ROW for its own sessions";
    }
    return rc;
}

enum dr_code sa_find_refusal(struct sa_store *s, const struct sa_table *t, struct dr_arena *a,
                             const char **out, struct dr_err *err)
{
    struct finding f = {.arena = a, .text = out};
    if (!s->is_pg) {
        return check_mariadb(s, t, &f, err);
    }
    enum dr_code rc = check_publications(s, t, &f, err);
    return rc == DR_OK && t->is_partitioned ? check_partitions(s, t, &f, err) : rc;
}
