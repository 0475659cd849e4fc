/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the table drover_moves (README.md), on the thread of the connection. */
#include <inttypes.h>

#include "sql/dest/dest_private.h"

static const struct {
    const char *long_text, *table_options, *unless_there;
} dialects[] = {
    [DR_SQL_MARIADB] = {"longtext", " ENGINE=InnoDB CHARACTER SET utf8mb4",
                        "ON DUPLICATE KEY UPDATE frame = frame"},
    [DR_SQL_POSTGRES] = {"text", "", "ON CONFLICT DO NOTHING"},
    [DR_SQL_SQLITE] = {"text", "", "ON CONFLICT DO NOTHING"},
};

void dest_add_ledger_create(const struct dr_sqldb *db, const char *schema, struct dr_str *sql)
{
    const enum dr_dialect dialect = dr_sqldb_info(db)->dialect;
    dr_str_add(sql, "CREATE TABLE IF NOT EXISTS ");
    dr_sql_quote_table(sql, schema, DEST_LEDGER);
    dr_str_addf(
        sql,
        " (operation varchar(32) NOT NULL, frame bigint NOT NULL, checksum bigint NOT NULL, "
        "history_table varchar(255) NOT NULL, items %s NOT NULL, moved_on date NOT NULL, "
        "PRIMARY KEY (operation, frame, checksum))%s",
        dialects[dialect].long_text, dialects[dialect].table_options);
}

/* The condition that finds the entry. Binds its parameter. */
static const char *where(struct dr_sql_script *x, const struct dest_entry *e)
{
    dr_sql_bind_text(x, e->op_uid);
    return dr_sql_format(x, "operation = ? AND frame = %" PRId64 " AND checksum = %" PRId64,
                         e->frame, e->checksum);
}

static const char *ledger(struct dr_sql_script *x, const struct dest_entry *e)
{
    return dr_sql_table_name(x, e->schema, DEST_LEDGER);
}

static enum dr_code take_runs(void *arg, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    const struct dest_entry *e = arg;
    const char *text = v->data;
    uint64_t item = 0;
    uint64_t run = 0;
    bool is_held = true;
    for (size_t i = 0; i <= v->len; i++) {
        if (i < v->len && text[i] >= '0' && text[i] <= '9' && run <= e->count) {
            run = run * 10 + (uint64_t)(text[i] - '0');
            continue;
        }
        if ((i < v->len && text[i] != ',') || run > e->count - item) {
            return dr_fail(err, DR_CORRUPT,
                           "the row of frame %" PRId64 " in " DEST_LEDGER " is damaged", e->frame);
        }
        for (; run > 0; run--) {
            e->is_held[item++] = is_held;
        }
        is_held = !is_held;
    }
    return DR_OK;
}

enum dr_code dest_entry_lock(struct dest_entry *e, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(e->db, nullptr, err);
    dr_sql_bind_text(&x, e->op_uid);
    dr_sql_bind_text(&x, e->table);
    dr_sql_exec(&x,
                "INSERT INTO %s (operation, frame, checksum, history_table, items, moved_on) "
                "VALUES (?, %" PRId64 ", %" PRId64 ", ?, '0', CURRENT_DATE) %s",
                ledger(&x, e), e->frame, e->checksum, dialects[x.dialect].unless_there);
    return dr_sql_each(&x, take_runs, e, "SELECT items FROM %s WHERE %s%s", ledger(&x, e),
                       where(&x, e), x.syntax->delete_lock);
}

/* Returns whether any item is held. */
static bool add_runs(const struct dest_entry *e, struct dr_str *out)
{
    uint64_t upto = e->count;
    while (upto > 0 && !e->is_held[upto - 1]) {
        upto--;
    }
    bool is_held = true;
    for (uint64_t at = 0; at < upto; is_held = !is_held) {
        uint64_t from = at;
        while (at < upto && e->is_held[at] == is_held) {
            at++;
        }
        dr_str_addf(out, "%s%" PRIu64, from > 0 || !is_held ? "," : "", at - from);
    }
    return upto > 0;
}

enum dr_code dest_entry_save(const struct dest_entry *e, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(e->db, nullptr, err);
    DR_AUTO(str) struct dr_str runs = {};
    if (!add_runs(e, &runs)) {
        return dr_sql_exec(&x, "DELETE FROM %s WHERE %s", ledger(&x, e), where(&x, e));
    }
    return dr_sql_exec(&x, "UPDATE %s SET items = '%s' WHERE %s", ledger(&x, e), runs.data,
                       where(&x, e));
}

enum dr_code dest_entry_exists(const struct dest_entry *e, bool *out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(e->db, nullptr, err);
    *out = dr_sql_number(&x, "SELECT 1 FROM %s WHERE %s", ledger(&x, e), where(&x, e)) != 0;
    return x.rc;
}
