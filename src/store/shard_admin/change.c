/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a user's statement on a shard or front. Such a statement is not safe to repeat, so the
 * node's table drover_changes notes, for each table, the operation whose statement ran last. */
#include <string.h>

#include "store/shard_admin/front_private.h"

/* A comment that the statement has set goes behind drover's stamp. */
static void restore_stamp(struct adm_script *x)
{
    if (x->dialect == ADM_SQLITE || adm_is_stamped(x)) {
        return;
    }
    const char *own = adm_at(adm_comment(x, x->id->name), 0);
    const char *comment =
        adm_literal(x, adm_format(x, "%s%s%s", adm_stamp(x), own[0] == '\0' ? "" : " ", own));
    adm_run(x,
            x->dialect == ADM_POSTGRES ? "COMMENT ON TABLE \"%s\" IS %s"
                                       : "ALTER TABLE \"%s\" COMMENT = %s",
            x->id->name, comment);
}

/* Fronts and shards of several accounts may share a PostgreSQL database. An account that may not
 * write to the first one's notes keeps its own. */
static const char *notes_table(struct adm_script *x)
{
    const char *own = "";
    if (x->dialect == ADM_POSTGRES) {
        own = adm_text(
            x, "SELECT '_' || left(md5(current_user), 8) WHERE NOT has_table_privilege("
               "to_regclass(quote_ident(current_schema()) || '.drover_changes'), 'INSERT')");
    }
    return adm_format(x, "drover_changes%s", own);
}

static const char *noted_state(struct adm_script *x)
{
    return adm_text(x, "SELECT state FROM %s WHERE name = '%s' AND operation = '%s'",
                    notes_table(x), x->id->name, x->id->operation);
}

static void need_own_table(struct adm_script *x)
{
    bool is_ours = x->dialect == ADM_SQLITE
                       ? json_array_size(adm_list(x,
                                                  "SELECT 1 FROM drover_shards WHERE name = '%s' "
                                                  "AND role = 'shard' AND owner = '%s'",
                                                  x->id->name, x->id->owner)) > 0
                       : adm_is_stamped(x);
    if (x->rc == DR_OK && !is_ours) {
        x->rc =
            dr_fail(x->err, DR_REFUSED, "%s is missing or belongs to someone else", x->id->name);
    }
}

static void change_in_transaction(struct adm_script *x, const char *statement, bool is_undo,
                                  uint32_t wait_ms)
{
    adm_exec(x, "BEGIN");
    if (x->dialect == ADM_POSTGRES) {
        adm_run(x, "SET LOCAL lock_timeout = %u", wait_ms);
        (void)adm_list(x, "SELECT 1 FROM pg_advisory_xact_lock(hashtext('drover %s'))",
                       x->id->name);
    }
    if ((strcmp(noted_state(x), "done") == 0) == is_undo) {
        need_own_table(x);
        if (x->dialect == ADM_POSTGRES && adm_is_front(x)) {
            adm_change_postgres_front(x, statement);
        } else {
            adm_exec(x, statement);
        }
        restore_stamp(x);
        adm_run(x,
                "INSERT INTO %s VALUES ('%s', '%s', '%s') ON CONFLICT (name) DO UPDATE "
                "SET operation = excluded.operation, state = excluded.state",
                notes_table(x), x->id->name, x->id->operation, is_undo ? "undone" : "done");
    }
    adm_exec(x, "COMMIT");
}

const char *adm_in_strict_mode(struct adm_script *x, const char *statement, uint32_t wait_s)
{
    return adm_format(x,
                      "SET STATEMENT lock_wait_timeout = %u, sql_mode = "
                      "'ANSI_QUOTES,STRICT_ALL_TABLES,NO_AUTO_CREATE_USER' FOR %s",
                      wait_s, statement);
}

/* MariaDB commits at DDL. It finishes a block whose client has gone, though, and the named lock
 * makes the next try wait for that. */
static void change_in_block(struct adm_script *x, const char *statement, bool is_undo,
                            uint32_t wait_ms)
{
    uint32_t wait_s = (wait_ms + 999) / 1000;
    const char *lock = adm_format(x, "MD5(CONCAT(DATABASE(), ' drover %s'))", x->id->name);
    if (strcmp(adm_text(x, "SELECT GET_LOCK(%s, %u)", lock, wait_s), "1") != 0 && x->rc == DR_OK) {
        x->rc = dr_fail(x->err, DR_BUSY, "an earlier try is still changing %s", x->id->name);
    }
    const char *state = noted_state(x);
    if (state[0] != '\0') { /* the last try may have ended before it could do this */
        restore_stamp(x);
    }
    if ((strcmp(state, "done") == 0) == is_undo) {
        need_own_table(x);
        /* The plan cannot try a block. Failing here rolls the whole change back. */
        const json_t *before = adm_is_front(x) && !is_undo ? adm_facts(x, x->id->name) : NULL;
        adm_run(x,
                "BEGIN NOT ATOMIC EXECUTE IMMEDIATE %s; REPLACE INTO drover_changes VALUES ('%s', "
                "'%s', '%s'); END",
                adm_literal(x, adm_in_strict_mode(x, statement, wait_s)), x->id->name,
                x->id->operation, is_undo ? "undone" : "done");
        restore_stamp(x);
        if (before != NULL) {
            adm_need_same_hash(x, before);
        }
    }
    if (adm_is_front(x) && adm_is_stamped(x)) {
        adm_plain_spider_columns(x, wait_s);
    }
    struct adm_script release = adm_begin(x->store, NULL, NULL);
    adm_run(&release, "DO RELEASE_LOCK(%s)", lock);
    (void)adm_end(&release); /* a lost connection releases it too */
}

enum dr_code dr_shard_change(struct dr_store *s, const struct dr_shard_id *id,
                             const char *statement, bool is_undo, uint32_t wait_ms,
                             struct dr_err *err)
{
    struct adm_script x = adm_begin(s, id, err);
    adm_ensure_table(
        &x, notes_table(&x),
        "name VARCHAR(64) PRIMARY KEY, operation VARCHAR(64) NOT NULL, state VARCHAR(8) NOT NULL");
    if (x.rc == DR_OK && x.dialect == ADM_MARIADB) {
        change_in_block(&x, adm_fill(&x, statement), is_undo, wait_ms);
    } else if (x.rc == DR_OK) {
        change_in_transaction(&x, adm_fill(&x, statement), is_undo, wait_ms);
    }
    return adm_end(&x);
}
