/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a user's statement on a shard or front. Such a statement is not safe to repeat, so the
 * node's table drover_changes notes, for each table, the operation whose statement ran last. */
#include <string.h>

#include "shard_admin/front_private.h"

/* A comment that the statement has set goes behind drover's stamp. */
static void restore_stamp(struct admin_script *x)
{
    if (x->sql.dialect == DR_SQL_SQLITE || admin_is_stamped(x)) {
        return;
    }
    const char *own = admin_at(admin_comment(x, x->id->name), 0);
    const char *comment = dr_sql_literal(
        &x->sql, dr_sql_format(&x->sql, "%s%s%s", admin_stamp(x), own[0] == '\0' ? "" : " ", own));
    dr_sql_exec(&x->sql,
                x->sql.is_pg ? "COMMENT ON TABLE \"%s\" IS %s" : "ALTER TABLE \"%s\" COMMENT = %s",
                x->id->name, comment);
}

/* Fronts and shards of several accounts may share a PostgreSQL database. An account that may not
 * write to the first one's notes keeps its own. */
static const char *notes_table(struct admin_script *x)
{
    const char *own = "";
    if (x->sql.is_pg) {
        own = admin_text(
            x, "SELECT '_' || left(md5(current_user), 8) WHERE NOT has_table_privilege("
               "to_regclass(quote_ident(current_schema()) || '.drover_changes'), 'INSERT')");
    }
    return dr_sql_format(&x->sql, "drover_changes%s", own);
}

static const char *noted_state(struct admin_script *x)
{
    return admin_text(x, "SELECT state FROM %s WHERE name = '%s' AND operation = '%s'",
                      notes_table(x), x->id->name, x->id->operation);
}

static void need_own_table(struct admin_script *x)
{
    bool is_ours = x->sql.dialect == DR_SQL_SQLITE
                       ? json_array_size(admin_list(x,
                                                    "SELECT 1 FROM drover_shards WHERE name = '%s' "
                                                    "AND role = 'shard' AND owner = '%s'",
                                                    x->id->name, x->id->owner)) > 0
                       : admin_is_stamped(x);
    if (!is_ours) {
        dr_sql_fail(&x->sql, DR_REFUSED, "%s is missing or belongs to someone else", x->id->name);
    }
}

static void change_in_transaction(struct admin_script *x, const char *statement, bool is_undo,
                                  uint32_t wait_ms)
{
    dr_sql_begin(&x->sql);
    if (x->sql.is_pg) {
        dr_sql_exec(&x->sql, "SET LOCAL lock_timeout = %u", wait_ms);
        (void)admin_list(x, "SELECT 1 FROM pg_advisory_xact_lock(hashtext('drover %s'))",
                         x->id->name);
    }
    if ((strcmp(noted_state(x), "done") == 0) == is_undo) {
        need_own_table(x);
        if (x->sql.is_pg && admin_is_front(x)) {
            admin_change_postgres_front(x, statement);
        } else {
            dr_sql_exec(&x->sql, "%s", statement);
        }
        restore_stamp(x);
        dr_sql_exec(&x->sql,
                    "INSERT INTO %s VALUES ('%s', '%s', '%s') ON CONFLICT (name) DO UPDATE "
                    "SET operation = excluded.operation, state = excluded.state",
                    notes_table(x), x->id->name, x->id->operation, is_undo ? "undone" : "done");
    }
    dr_sql_end(&x->sql);
}

const char *admin_in_strict_mode(struct admin_script *x, const char *statement, uint32_t wait_s)
{
    return dr_sql_format(&x->sql,
                         "SET STATEMENT lock_wait_timeout = %u, sql_mode = "
                         "'ANSI_QUOTES,STRICT_ALL_TABLES,NO_AUTO_CREATE_USER' FOR %s",
                         wait_s, statement);
}

/* MariaDB commits at DDL. It finishes a block whose client has gone, though, and the named lock
 * makes the next try wait for that. */
static void change_in_block(struct admin_script *x, const char *statement, bool is_undo,
                            uint32_t wait_ms)
{
    uint32_t wait_s = (wait_ms + 999) / 1000;
    const char *lock = dr_sql_format(&x->sql, "MD5(CONCAT(DATABASE(), ' drover %s'))", x->id->name);
    if (strcmp(admin_text(x, "SELECT GET_LOCK(%s, %u)", lock, wait_s), "1") != 0 &&
        dr_sql_ok(&x->sql)) {
        dr_sql_fail(&x->sql, DR_BUSY, "an earlier try is still changing %s", x->id->name);
    }
    const char *state = noted_state(x);
    if (state[0] != '\0') { /* the last try may have ended before it could do this */
        restore_stamp(x);
    }
    if ((strcmp(state, "done") == 0) == is_undo) {
        need_own_table(x);
        /* The plan cannot try a block. Failing here rolls the whole change back. */
        const json_t *before =
            admin_is_front(x) && !is_undo ? admin_facts(x, x->id->name) : nullptr;
        dr_sql_exec(
            &x->sql,
            "BEGIN NOT ATOMIC EXECUTE IMMEDIATE %s; REPLACE INTO drover_changes VALUES ('%s', "
            "'%s', '%s'); END",
            dr_sql_literal(&x->sql, admin_in_strict_mode(x, statement, wait_s)), x->id->name,
            x->id->operation, is_undo ? "undone" : "done");
        restore_stamp(x);
        if (before != nullptr) {
            admin_need_same_hash(x, before);
        }
    }
    if (admin_is_front(x) && admin_is_stamped(x)) {
        admin_adapt_spider_front(x, wait_s);
    }
    struct admin_script release = admin_begin(x->store, nullptr, nullptr);
    dr_sql_exec(&release.sql, "DO RELEASE_LOCK(%s)", lock);
    (void)admin_end(&release); /* a lost connection releases it too */
}

enum dr_code dr_shard_change(struct dr_store *s, const struct dr_shard_id *id,
                             const char *statement, bool is_undo, uint32_t wait_ms,
                             struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    admin_ensure_table(
        &x, notes_table(&x),
        "name VARCHAR(64) PRIMARY KEY, operation VARCHAR(64) NOT NULL, state VARCHAR(8) NOT NULL");
    if (dr_sql_ok(&x.sql) && x.sql.dialect == DR_SQL_MARIADB) {
        change_in_block(&x, admin_fill(&x, statement), is_undo, wait_ms);
    } else if (dr_sql_ok(&x.sql)) {
        change_in_transaction(&x, admin_fill(&x, statement), is_undo, wait_ms);
    }
    return admin_end(&x);
}
