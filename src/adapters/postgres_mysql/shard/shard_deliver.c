/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the lines of a parcel to one table, inside the caller's transaction. */
#include "adapters/postgres_mysql/shard/shard_packet_private.h"

/* Both servers plan a long list of composite keys badly. */
constexpr int KEYS_MAX = 900;
constexpr int COMPOSITE_KEYS_MAX = 100;
constexpr size_t PIECE_BYTES = 256 * 1024;

/* ---- deleting ---- */

/* "1" for the list after IN, or "(a = 1 AND b = 2)". */
static void add_key(struct dr_sql_script *x, const struct sql_shard_table *t,
                    const struct shard_line *line)
{
    const char *at = line->values;
    DR_AUTO(str) struct dr_str text = {};
    for (uint32_t i = 0; i < t->key_count; i++) {
        at = shard_read_field(at, &text);
        if (t->key_count > 1) {
            dr_str_addf(&x->text, "%s%s = ", i == 0 ? "(" : " AND ", t->key[i]->quoted);
        }
        shard_add_literal(x, t->key[i], dr_str_text(&text));
    }
    dr_str_add(&x->text, t->key_count > 1 ? ")" : "");
}

enum dr_code shard_deliver_keys(struct sql_shard_move *m, struct sql_store *to,
                                const struct shard_line *keys, struct dr_err *err)
{
    const bool is_composite = m->table.key_count > 1;
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(m, to, err);
    const char *location = sql_shard_location(&x, "", m->id->name);
    while (keys != nullptr) {
        /* A scan would wait for the rows that other steps are writing. */
        dr_str_addf(&x.text,
                    x.is_pg ? "DELETE FROM %s WHERE %s%s("
                            : "DELETE t FROM %s t FORCE INDEX (PRIMARY) WHERE %s%s(",
                    location, is_composite ? "" : m->table.keys, is_composite ? "" : " IN ");
        for (int n = 0; keys != nullptr && n < (is_composite ? COMPOSITE_KEYS_MAX : KEYS_MAX);
             n++) {
            dr_str_add(&x.text, n == 0 ? "" : is_composite ? " OR " : ", ");
            add_key(&x, &m->table, keys);
            keys = keys->next;
        }
        DR_TRY(dr_sql_exec(&x, ")"));
    }
    return DR_OK;
}

/* ---- inserting ---- */

static void add_next_lines(void *arg, struct dr_str *out)
{
    const struct shard_line **line = arg;
    for (; *line != nullptr && out->len < PIECE_BYTES; *line = (*line)->next) {
        dr_str_addn(out, (*line)->values, (size_t)((*line)->upto - (*line)->values));
    }
}

/* Takes `sql`. */
static enum dr_code feed(struct sql_store *to, char *sql, const struct shard_line *line,
                         uint64_t warnings_max, uint64_t *affected_out, struct dr_err *err)
{
    const struct dr_sqldb_input input = {
        .add_next = add_next_lines, .arg = (void *)&line, .warnings_max = warnings_max};
    enum dr_code rc = dr_sqldb_feed(to->db, sql, &input, affected_out, err);
    dr_free(sql);
    return rc;
}

static enum dr_code copy_postgres(struct sql_shard_move *m, struct sql_store *to,
                                  const char *location, const struct shard_line *line,
                                  bool displace, struct dr_err *err)
{
    uint64_t affected = 0;
    if (!displace) {
        return feed(to, dr_asprintf("COPY %s (%s) FROM STDIN", location, m->table.columns), line, 0,
                    &affected, err);
    }
    DR_TRY(sql_shard_stage_make(m, to, err));
    DR_TRY(feed(to,
                dr_asprintf("COPY pg_temp.\"" SQL_SHARD_ROWS "%s\" (%s) FROM STDIN", m->id->name,
                            m->table.columns),
                line, 0, &affected, err));
    return sql_shard_stage_apply(m, to, true, err);
}

/* A binary string is converted to the column's type as a field of LOAD DATA is. */
static void add_values(struct dr_str *sql, const struct shard_line *line, struct dr_str *field)
{
    static const char digits[] = "0123456789ABCDEF";
    for (const char *at = line->values; at < line->upto;) {
        const bool is_null = at[0] == '\\' && at[1] == 'N';
        dr_str_add(sql, at == line->values ? "(" : ",");
        at = shard_read_field(at, field);
        dr_str_add(sql, is_null ? "NULL" : "_binary x'");
        for (size_t i = 0; !is_null && i < field->len; i++) {
            const unsigned char c = (unsigned char)field->data[i];
            dr_str_addn(sql, (char[]){digits[c >> 4], digits[c & 15]}, 2);
        }
        dr_str_add(sql, is_null ? "" : "'");
    }
    dr_str_addc(sql, ')');
}

/* For a server that allows no LOAD DATA LOCAL. `head` is the statement up to its values. */
static enum dr_code insert_values(struct sql_store *to, const char *head,
                                  const struct shard_line *line, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(to->db, nullptr, err);
    DR_AUTO(str) struct dr_str field = {};
    while (line != nullptr) {
        for (; line != nullptr && x.text.len < PIECE_BYTES; line = line->next) {
            dr_str_add(&x.text, x.text.len == 0 ? head : ",");
            add_values(&x.text, line, &field);
        }
        DR_TRY(dr_sql_send(&x, nullptr, nullptr));
    }
    return DR_OK;
}

/* LOAD DATA LOCAL skips a duplicate with a warning. */
static enum dr_code load_mariadb(struct sql_shard_move *m, struct sql_store *to,
                                 const char *location, const struct shard_packet *rows,
                                 uint32_t shard, bool displace, struct dr_err *err)
{
    const struct shard_line *first = rows->first[shard];
    uint64_t affected = 0;
    uint64_t count = 0;
    for (const struct shard_line *line = first; line != nullptr; line = line->next) {
        count++;
    }
    enum dr_code rc = feed(
        to,
        dr_asprintf(DR_SQLDB_LAX
                    "LOAD DATA LOCAL INFILE 'drover' %s INTO TABLE %s CHARACTER SET binary (%s)",
                    displace ? "REPLACE" : "", location, m->table.columns),
        first, rows->piped.warnings_max, &affected, err);
    if (rc == DR_UNSUPPORTED) {
        dr_err_clear(err);
        return insert_values(to,
                             dr_arena_printf(m->arena, "%s%s INTO %s (%s) VALUES ",
                                             rows->piped.warnings_max > 0 ? DR_SQLDB_LAX : "",
                                             displace ? "REPLACE" : "INSERT", location,
                                             m->table.columns),
                             first, err);
    }
    if ((rc == DR_OK || rc == DR_CONFLICT) && affected < count) {
        return dr_fail(err, DR_EXISTS, "%s has a unique value already, or refuses a row", location);
    }
    return rc;
}

enum dr_code shard_deliver_rows(struct sql_shard_move *m, struct sql_store *to,
                                const struct shard_packet *rows, uint32_t shard, bool displace,
                                struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(m, to, err);
    const char *location = sql_shard_location(&x, "", m->id->name);
    return to->is_pg ? copy_postgres(m, to, location, rows->first[shard], displace, err)
                     : load_mariadb(m, to, location, rows, shard, displace, err);
}
