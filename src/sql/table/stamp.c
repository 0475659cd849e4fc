/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes of a table's definition: the stamp, which is only compared within a process, and the
 * epoch. Stored plans hold the epoch, so what goes into it must not change. */
#include <string.h>
#include <text/sql/table/catalog/postgres_definition.sql.h>
#include <text/sql/table/catalog/postgres_stamp.sql.h>

#include "base/hash.h"
#include "base/words.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/table/columns.h"
#include "sql/table/table_private.h"

static const char show_create_sql[] = "SHOW CREATE TABLE ?.?";

static enum dr_code ask(struct dr_sqldb *db, const char *sql, const char *schema, const char *name,
                        dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    const struct dr_value param[] = {{.type = DR_V_TEXT, .data = schema, .len = strlen(schema)},
                                     {.type = DR_V_TEXT, .data = name, .len = strlen(name)}};
    return dr_sqldb_catalog_query(db, sql, param, 2, row, arg, err);
}

static enum dr_code show_create(struct dr_sqldb *db, const char *schema, const char *name,
                                dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sql = {};
    dr_str_add(&sql, "SHOW CREATE TABLE ");
    dr_sql_quote_table(&sql, schema, name);
    return dr_sqldb_query(db, dr_str_text(&sql), nullptr, 0, row, arg, err);
}

/* Sums, since the rows come in any order. The next AUTO_INCREMENT is left out. */
static enum dr_code add_to_stamp(void *arg, const struct dr_value *v, uint32_t count,
                                 struct dr_err *err)
{
    static const char counter[] = " AUTO_INCREMENT=";
    for (uint32_t i = 0; i < count; i++) {
        uint64_t hash = dr_fnv1a(DR_FNV_START, &v[i].i, sizeof v[i].i);
        const char *text = v[i].data;
        size_t bytes = v[i].type == DR_V_TEXT || v[i].type == DR_V_BLOB ? v[i].len : 0;
        const char *at = bytes == 0 ? nullptr : memmem(text, bytes, counter, sizeof counter - 1);
        size_t skipped = at == nullptr ? 0 : (size_t)(at - text) + sizeof counter - 1;
        hash = dr_fnv1a(hash, text, skipped);
        while (at != nullptr && skipped < bytes && text[skipped] >= '0' && text[skipped] <= '9') {
            skipped++;
        }
        *(uint64_t *)arg += bytes == 0 ? hash : dr_fnv1a(hash, text + skipped, bytes - skipped);
    }
    return DR_OK;
}

enum dr_code dr_sql_table_stamp(struct dr_sqldb *db, const char *schema, const char *name,
                                uint64_t *out, struct dr_err *err)
{
    enum dr_dialect dialect = dr_sqldb_info(db)->dialect;
    *out = 0;
    if (dialect == DR_SQL_SQLITE) {
        return dr_sqldb_query(db, "PRAGMA schema_version", nullptr, 0, add_to_stamp, out, err);
    }
    if (dialect == DR_SQL_POSTGRES) {
        return ask(db, postgres_stamp_sql, schema, name, add_to_stamp, out, err);
    }
    DR_TRY(ask(db, show_create_sql, schema, name, add_to_stamp, out, err));
    return *out != 0
               ? ask(db, sql_table_catalog(dialect)->triggers, schema, name, add_to_stamp, out, err)
               : DR_OK;
}

/* A line of SHOW CREATE TABLE without what may change while a plan is good: plain indexes (a plan
 * makes and removes some itself), the next AUTO_INCREMENT, and everything about partitions. */
static void add_line(struct dr_str *out, const char *line, size_t len)
{
    static const char counter[] = "AUTO_INCREMENT=";
    while (len > 0 && (line[0] == ' ' || line[0] == '\t')) {
        line++;
        len--;
    }
    if (len > 0 && line[len - 1] == ',') {
        len--;
    }
    if (dr_starts_with(line, "KEY ") || dr_starts_with(line, "FULLTEXT KEY ") ||
        dr_starts_with(line, "SPATIAL KEY ")) {
        return;
    }
    const char *at = line[0] == ')' ? memmem(line, len, counter, sizeof counter - 1) : nullptr;
    if (at != nullptr) {
        size_t head = (size_t)(at - line);
        dr_str_addn(out, line, head);
        at += sizeof counter - 1;
        while (at < line + len && *at >= '0' && *at <= '9') {
            at++;
        }
        at += at < line + len && *at == ' ';
        len -= (size_t)(at - line);
        line = at;
    }
    dr_str_addn(out, line, len);
    dr_str_addc(out, '\n');
}

static enum dr_code take_create(void *arg, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    const char *at = v[1].data;
    const char *end = at + v[1].len;
    bool is_table = count == 2; /* a view has two columns more and one line */
    while (at < end) {
        const char *stop = memchr(at, '\n', (size_t)(end - at));
        stop = stop == nullptr ? end : stop;
        add_line(arg, at, (size_t)(stop - at));
        at = stop == end || (is_table && at[0] == ')') ? end : stop + 1;
    }
    return DR_OK;
}

enum dr_code dr_sql_table_epoch(struct dr_sqldb *db, const char *schema, const char *name,
                                uint64_t *out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    const bool is_postgres = dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES;
    enum dr_code rc =
        is_postgres ? ask(db, postgres_definition_sql, schema, name, dr_sql_take_text, &text, err)
                    : ask(db, show_create_sql, schema, name, take_create, &text, err);
    if (rc == DR_OK && text.len == 0 && !is_postgres) { /* tells "missing" from "forbidden" */
        rc = show_create(db, schema, name, take_create, &text, err);
    }
    if (rc == DR_NOT_FOUND || (rc == DR_OK && text.len == 0)) {
        dr_err_clear(err);
        return dr_fail(err, DR_NOT_FOUND, "there is no table %s.%s", schema, name);
    }
    DR_TRY(rc);
    const struct dr_value v = {.type = DR_V_TEXT, .data = dr_str_text(&text), .len = text.len};
    *out = (uint64_t)dr_value_hash(&v) & INT64_MAX;
    return DR_OK;
}
