/* SPDX-License-Identifier: Apache-2.0 */
/* Runs statements. Those with parameters or results are prepared on the server, which preserves the
 * types of values. The others use the text protocol. */
#include <assert.h>
#include <float.h>
#include <stdlib.h>
#include <string.h>

#include "sql/mariadb/mariadb_private.h"

constexpr int ER_PREPARED_TOO_MANY = 1461;
constexpr int PARAMS_MAX = 65535; /* of the protocol */
constexpr size_t PIECE_BYTES = 8192;
constexpr size_t LIST_BYTES = 1024;
constexpr size_t PARAM_HEAD_BYTES = 5; /* its type and length */

/* ---- prepared statements ---- */

static void forget_statement(struct mariadb_link_statement *s)
{
    if (s->stmt != nullptr) {
        (void)mysql_stmt_close(s->stmt);
    }
    dr_free(s->sql);
    *s = (struct mariadb_link_statement){};
}

void mariadb_link_statements_close(struct mariadb_link_conn *c)
{
    for (size_t i = 0; i < MARIADB_LINK_STATEMENTS_MAX; i++) {
        forget_statement(&c->statement[i]);
    }
}

static struct mariadb_link_statement *find_statement(struct mariadb_link_conn *c, const char *sql)
{
    for (size_t i = 0; i < MARIADB_LINK_STATEMENTS_MAX; i++) {
        if (c->statement[i].sql != nullptr && strcmp(c->statement[i].sql, sql) == 0) {
            return &c->statement[i];
        }
    }
    return nullptr;
}

/* A long statement without parameters lists values, and so will hardly come again. */
static bool is_single_use(const struct mariadb_link_statement *s)
{
    return mysql_stmt_param_count(s->stmt) == 0 && strnlen(s->sql, LIST_BYTES) == LIST_BYTES;
}

/* The statement with the lowest rank is the first to give up its slot. */
static uint64_t rank_of(const struct mariadb_link_statement *s)
{
    if (s->stmt == nullptr) {
        return 0;
    }
    return is_single_use(s) ? 1 : 1 + s->used_at;
}

/* Frees the slot of a single-use statement, or else of the least recently used one. */
static struct mariadb_link_statement *acquire_slot(struct mariadb_link_conn *c)
{
    struct mariadb_link_statement *lowest = &c->statement[0];
    for (size_t i = 0; i < MARIADB_LINK_STATEMENTS_MAX; i++) {
        if (rank_of(&c->statement[i]) < rank_of(lowest)) {
            lowest = &c->statement[i];
        }
    }
    forget_statement(lowest);
    return lowest;
}

static enum dr_code prepare(struct mariadb_link_conn *c, const char *sql,
                            struct mariadb_link_statement **out, struct dr_err *err)
{
    struct mariadb_link_statement *s = find_statement(c, sql);
    *out = nullptr;
    if (s == nullptr) {
        s = acquire_slot(c);
        s->sql = dr_strdup(sql);
        s->stmt = mysql_stmt_init(c->mysql);
        if (s->stmt == nullptr) {
            forget_statement(s);
            return dr_fail_nomem(err);
        }
        c->last_trips++;
        if (mysql_stmt_prepare(s->stmt, sql, (unsigned long)strlen(sql)) != 0) {
            enum dr_code rc = mariadb_link_fail_stmt(c, s->stmt, err);
            unsigned number = mysql_stmt_errno(s->stmt);
            forget_statement(s);
            if (number == ER_PREPARED_TOO_MANY) {
                mariadb_link_statements_close(c); /* so that the next try may succeed */
            }
            return rc;
        }
    }
    s->used_at = ++c->tick;
    *out = s;
    return DR_OK;
}

/* ---- parameters ---- */

static enum dr_code bind_one(const struct dr_value *v, uint32_t index, MYSQL_BIND *b,
                             struct dr_err *err)
{
    switch (v->type) {
    case DR_V_NULL:
        b->buffer_type = MYSQL_TYPE_NULL;
        return DR_OK;
    case DR_V_INT:
        b->buffer_type = MYSQL_TYPE_LONGLONG;
        b->buffer = (void *)&v->i; /* the library reads it only */
        return DR_OK;
    case DR_V_REAL:
        b->buffer_type = MYSQL_TYPE_DOUBLE;
        b->buffer = (void *)&v->r;
        return DR_OK;
    case DR_V_TEXT:
    case DR_V_BLOB:
        b->buffer_type = v->type == DR_V_TEXT ? MYSQL_TYPE_STRING : MYSQL_TYPE_BLOB;
        b->buffer = v->len == 0 ? (void *)"" : (void *)v->data;
        b->buffer_length = (unsigned long)v->len;
        return DR_OK;
    case DR_V_MIN:
    case DR_V_MAX:
    case DR_V_TAGGED:
        break;
    }
    return dr_fail(err, DR_INPUT, "parameter %u is of a type that SQL does not have", index + 1);
}

/* Long values go in pieces, so that max_allowed_packet limits each value and not their sum. */
static enum dr_code send_long_values(struct mariadb_link_conn *c, MYSQL_STMT *stmt,
                                     const struct dr_value *param, uint32_t count,
                                     struct dr_err *err)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct dr_value *v = &param[i];
        bool is_long = (v->type == DR_V_TEXT || v->type == DR_V_BLOB) && v->len > PIECE_BYTES;
        for (size_t at = 0; is_long && at < v->len; at += PIECE_BYTES) {
            size_t bytes = v->len - at < PIECE_BYTES ? v->len - at : PIECE_BYTES;
            if (mysql_stmt_send_long_data(stmt, i, (const char *)v->data + at, bytes) != 0) {
                return mariadb_link_fail_stmt(c, stmt, err);
            }
        }
    }
    return DR_OK;
}

static enum dr_code bind_params(struct mariadb_link_conn *c, MYSQL_STMT *stmt,
                                const struct dr_value *param, uint32_t count, struct dr_err *err)
{
    if (mysql_stmt_param_count(stmt) != count) {
        return dr_fail(err, DR_INPUT, "the statement has %lu parameters, %u values were given",
                       mysql_stmt_param_count(stmt), count);
    }
    if (count == 0) {
        return DR_OK;
    }
    DR_AUTO(free) MYSQL_BIND *bind = dr_calloc(count, sizeof *bind);
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(bind_one(&param[i], i, &bind[i], err));
    }
    /* The library copies the array, not what it points to. */
    if (mysql_stmt_bind_param(stmt, bind) != 0) {
        DR_TRY(mariadb_link_fail_stmt(c, stmt, err));
    }
    return send_long_values(c, stmt, param, count, err);
}

/* Discards any further results, as from CALL, to keep the protocol in sync. */
static enum dr_code finish_statement(struct mariadb_link_conn *c, MYSQL_STMT *stmt,
                                     struct dr_err *err)
{
    (void)mysql_stmt_free_result(stmt);
    while (mysql_stmt_more_results(stmt)) {
        if (mysql_stmt_next_result(stmt) > 0) {
            return mariadb_link_fail_stmt(c, stmt, err);
        }
        (void)mysql_stmt_free_result(stmt);
    }
    return DR_OK;
}

static enum dr_code run_prepared(struct mariadb_link_conn *c, MYSQL_STMT *stmt,
                                 const struct dr_value *param, uint32_t param_count,
                                 uint64_t *affected, dr_sqldb_row_fn row, void *arg,
                                 struct dr_err *err)
{
    DR_TRY(bind_params(c, stmt, param, param_count, err));
    if (mysql_stmt_execute(stmt) != 0) {
        return mariadb_link_fail_stmt(c, stmt, err);
    }
    enum dr_code rc = DR_OK;
    /* A DELETE ... RETURNING whose range is empty sends no result, while the statement keeps the
     * columns of its last run. */
    if (mysql_stmt_field_count(stmt) == 0 || mysql_field_count(c->mysql) == 0) {
        *affected = mysql_stmt_affected_rows(stmt);
    } else if (row != nullptr) {
        rc = mariadb_link_read_rows(c, stmt, row, arg, err);
    }
    enum dr_code finished = finish_statement(c, stmt, rc == DR_OK ? err : nullptr);
    return rc == DR_OK ? finished : rc;
}

/* The server hangs up on a packet that is too large, often before its error can be read. */
static enum dr_code judge_loss(const struct mariadb_link_conn *c, const char *sql,
                               const struct dr_value *param, uint32_t count, struct dr_err *err)
{
    uint64_t bytes = count / 8;
    for (const struct dr_value *v = param; count-- > 0; v++) {
        const bool is_text = v->type == DR_V_TEXT || v->type == DR_V_BLOB;
        bytes += PARAM_HEAD_BYTES + (!is_text ? sizeof v->i : v->len <= PIECE_BYTES ? v->len : 0);
    }
    return c->packet_bytes > 0 && (bytes >= c->packet_bytes || strlen(sql) >= c->packet_bytes)
               ? dr_fail(err, DR_NOMEM, "%s: the statement exceeds max_allowed_packet", c->shown)
               : DR_UNREACHABLE;
}

static enum dr_code run_statement(void *impl, const char *sql, const struct dr_value *param,
                                  uint32_t param_count, uint64_t *affected, dr_sqldb_row_fn row,
                                  void *arg, struct dr_err *err)
{
    struct mariadb_link_conn *c = impl;
    struct mariadb_link_statement *s = nullptr;
    *affected = 0;
    if (param_count > PARAMS_MAX) {
        return dr_fail(err, DR_INPUT, "%u parameters; a statement can have %d", param_count,
                       PARAMS_MAX);
    }
    if (row == nullptr && param_count == 0) {
        return mariadb_link_run_text(c, sql, affected, nullptr, nullptr, err);
    }
    enum dr_code rc = prepare(c, sql, &s, err);
    if (rc == DR_UNSUPPORTED && param_count == 0) {
        return mariadb_link_run_text(c, sql, affected, row, arg, err); /* some SHOW of MySQL */
    }
    DR_TRY(rc);
    assert(s != nullptr);
    rc = run_prepared(c, s->stmt, param, param_count, affected, row, arg, err);
    if (rc != DR_OK) {
        forget_statement(s); /* nothing half-read is used again */
    }
    return rc;
}

enum dr_code mariadb_link_run(void *impl, const char *sql, const struct dr_value *param,
                              uint32_t param_count, uint64_t *affected, dr_sqldb_row_fn row,
                              void *arg, struct dr_err *err)
{
    struct mariadb_link_conn *c = impl;
    c->last_trips = 1;
    const enum dr_code rc = run_statement(c, sql, param, param_count, affected, row, arg, err);
    return rc == DR_UNREACHABLE ? judge_loss(c, sql, param, param_count, err) : rc;
}

/* ---- the text protocol ---- */

static void read_text_value(const MYSQL_FIELD *f, const char *text, unsigned long bytes,
                            struct dr_value *out)
{
    *out = (struct dr_value){.type = DR_V_NULL};
    if (text == nullptr) {
        return;
    }
    out->type = mariadb_link_is_binary(f) ? DR_V_BLOB : DR_V_TEXT;
    out->data = text;
    out->len = bytes;
    if (f->type == MYSQL_TYPE_FLOAT || f->type == MYSQL_TYPE_DOUBLE) {
        out->type = DR_V_REAL;
        out->r = strtod(text, nullptr);
    } else if (IS_NUM(f->type) && f->type != MYSQL_TYPE_DECIMAL &&
               f->type != MYSQL_TYPE_NEWDECIMAL && f->type != MYSQL_TYPE_TIMESTAMP) {
        int64_t i = 0;
        if (dr_parse_i64(text, &i)) { /* else an unsigned one above INT64_MAX: stays text */
            out->type = DR_V_INT;
            out->i = i;
        }
    }
}

static enum dr_code read_text_rows(struct mariadb_link_conn *c, MYSQL_RES *result,
                                   dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    unsigned count = mysql_num_fields(result);
    const MYSQL_FIELD *field = mysql_fetch_fields(result);
    DR_AUTO(free) struct dr_value *value = dr_calloc(count, sizeof *value);
    while (true) {
        MYSQL_ROW text = mysql_fetch_row(result);
        if (text == nullptr) {
            DR_TRY(mysql_errno(c->mysql) != 0 ? mariadb_link_fail_conn(c, err) : DR_OK);
            break;
        }
        const unsigned long *bytes = mysql_fetch_lengths(result);
        for (unsigned i = 0; i < count; i++) {
            read_text_value(&field[i], text[i], bytes[i], &value[i]);
        }
        DR_TRY(row(arg, value, count, err));
    }
    return DR_OK;
}

enum dr_code mariadb_link_run_text(struct mariadb_link_conn *c, const char *sql, uint64_t *affected,
                                   dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    int more = -1;
    if (mysql_real_query(c->mysql, sql, (unsigned long)strlen(sql)) != 0) {
        return mariadb_link_fail_conn(c, err);
    }
    do {
        MYSQL_RES *result = mysql_use_result(c->mysql);
        if (result != nullptr) {
            if (row != nullptr && rc == DR_OK) {
                rc = read_text_rows(c, result, row, arg, err);
                row = nullptr; /* only the first result has rows for the caller */
            }
            mysql_free_result(result); /* reads what is left */
        } else if (mysql_errno(c->mysql) != 0) {
            return mariadb_link_fail_conn(c, err);
        } else {
            *affected = mysql_affected_rows(c->mysql);
        }
        more = mysql_next_result(c->mysql);
        if (more > 0) {
            return rc == DR_OK ? mariadb_link_fail_conn(c, err) : rc;
        }
    } while (more == 0);
    return rc;
}
