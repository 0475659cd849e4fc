/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the table drover_moves (README.md), on the thread of the connection. */
#include <inttypes.h>

#include "sql/dest/dest_private.h"

static const struct {
    const char *long_text, *table_options, *unless_there, *lock;
} dialects[] = {
    [DR_SQL_MARIADB] = {"longtext", " ENGINE=InnoDB CHARACTER SET utf8mb4",
                        "ON DUPLICATE KEY UPDATE frame = frame", " FOR UPDATE"},
    [DR_SQL_POSTGRES] = {"text", "", "ON CONFLICT DO NOTHING", " FOR UPDATE"},
    [DR_SQL_SQLITE] = {"text", "", "ON CONFLICT DO NOTHING", ""},
};

void dest_add_name(const char *schema, const char *table, struct dr_str *sql)
{
    dr_sql_quote_name(sql, schema);
    dr_str_addc(sql, '.');
    dr_sql_quote_name(sql, table);
}

void dest_add_ledger_create(const struct dr_sqldb *db, const char *schema, struct dr_str *sql)
{
    const enum dr_dialect dialect = dr_sqldb_info(db)->dialect;
    dr_str_add(sql, "CREATE TABLE IF NOT EXISTS ");
    dest_add_name(schema, DEST_LEDGER, sql);
    dr_str_addf(
        sql,
        " (operation varchar(32) NOT NULL, frame bigint NOT NULL, checksum bigint NOT NULL, "
        "history_table varchar(255) NOT NULL, items %s NOT NULL, moved_on date NOT NULL, "
        "PRIMARY KEY (operation, frame, checksum))%s",
        dialects[dialect].long_text, dialects[dialect].table_options);
}

static void add_head(const struct dest_entry *e, const char *verb, struct dr_str *sql)
{
    dr_str_add(sql, verb);
    dest_add_name(e->schema, DEST_LEDGER, sql);
}

/* Has the operation as a parameter. */
static void add_where(const struct dest_entry *e, struct dr_str *sql)
{
    dr_str_addf(sql, " WHERE operation = ? AND frame = %" PRId64 " AND checksum = %" PRId64,
                e->frame, e->checksum);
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
    const enum dr_dialect dialect = dr_sqldb_info(e->db)->dialect;
    const struct dr_value param[] = {dest_text(e->op_uid), dest_text(e->table)};
    DR_AUTO(str) struct dr_str sql = {0};
    add_head(e, "INSERT INTO ", &sql);
    dr_str_addf(&sql,
                " (operation, frame, checksum, history_table, items, moved_on) VALUES (?, %" PRId64
                ", %" PRId64 ", ?, '0', CURRENT_DATE) %s",
                e->frame, e->checksum, dialects[dialect].unless_there);
    enum dr_code rc = dr_sqldb_exec(e->db, dr_str_text(&sql), param, 2, NULL, err);
    dr_str_clear(&sql);
    add_head(e, "SELECT items FROM ", &sql);
    add_where(e, &sql);
    dr_str_add(&sql, dialects[dialect].lock);
    DR_TRY(rc);
    return dr_sqldb_query(e->db, dr_str_text(&sql), param, 1, take_runs, e, err);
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
    const struct dr_value operation = dest_text(e->op_uid);
    DR_AUTO(str) struct dr_str sql = {0};
    add_head(e, "UPDATE ", &sql);
    dr_str_add(&sql, " SET items = '");
    bool holds_any = add_runs(e, &sql);
    dr_str_addc(&sql, '\'');
    if (!holds_any) {
        dr_str_clear(&sql);
        add_head(e, "DELETE FROM ", &sql);
    }
    add_where(e, &sql);
    return dr_sqldb_exec(e->db, dr_str_text(&sql), &operation, 1, NULL, err);
}

enum dr_code dest_entry_exists(const struct dest_entry *e, bool *out, struct dr_err *err)
{
    const struct dr_value operation = dest_text(e->op_uid);
    DR_AUTO(str) struct dr_str sql = {0};
    add_head(e, "SELECT 1 FROM ", &sql);
    add_where(e, &sql);
    return dest_ask(e->db, dr_str_text(&sql), &operation, 1, out, err);
}
