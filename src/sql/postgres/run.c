/* SPDX-License-Identifier: Apache-2.0 */
/* Statements: sent with text parameters (bytea binary), read row by row, so that memory holds one
 * row. All waiting is done here, with a limit, because libpq itself would wait for ever. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "sql/postgres/postgres_private.h"

constexpr int OID_BOOL = 16;
constexpr int OID_BYTEA = 17;
constexpr int OID_INT8 = 20;
constexpr int OID_INT2 = 21;
constexpr int OID_INT4 = 23;
constexpr int PARAMS_MAX = 65535;       /* of the protocol */
constexpr size_t NUMBER_BYTES = 32;     /* text of a number */
constexpr int DROPPED_ROWS_MAX = 10000; /* read and dropped before the server is told to stop */

struct params {
    const char **text;
    char (*number)[NUMBER_BYTES];
    Oid *type;
    int *bytes;
    int *format;
    char **owned; /* terminated copies of texts */
    uint32_t count;
};

static void free_params(struct params *p)
{
    for (uint32_t i = 0; p->owned != nullptr && i < p->count; i++) {
        dr_free(p->owned[i]);
    }
    dr_free(p->text);
    dr_free(p->number);
    dr_free(p->type);
    dr_free(p->bytes);
    dr_free(p->format);
    dr_free(p->owned);
}

static enum dr_code set_text(struct params *p, uint32_t i, const struct dr_value *v,
                             struct dr_err *err)
{
    if (v->len > 0 && memchr(v->data, '\0', v->len) != nullptr) {
        return dr_fail(err, DR_INPUT,
                       "parameter %u holds a NUL, which PostgreSQL does not allow in text", i + 1);
    }
    p->owned[i] = dr_strndup(v->len == 0 ? "" : v->data, v->len);
    p->text[i] = p->owned[i];
    return DR_OK;
}

/* Numbers and texts are sent untyped, so that the server infers the type, as with literals: 1 fits
 * a boolean, a numeric and a bigint column. */
static enum dr_code set_param(struct params *p, uint32_t i, const struct dr_value *v,
                              struct dr_err *err)
{
    switch (v->type) {
    case DR_V_NULL:
        return DR_OK;
    case DR_V_INT:
        (void)snprintf(p->number[i], NUMBER_BYTES, "%lld", (long long)v->i);
        p->text[i] = p->number[i];
        return DR_OK;
    case DR_V_REAL:
        (void)snprintf(p->number[i], NUMBER_BYTES, "%.17g", v->r);
        p->text[i] = p->number[i];
        return DR_OK;
    case DR_V_TEXT:
        return set_text(p, i, v, err);
    case DR_V_BLOB:
        if (v->len > INT32_MAX) {
            return dr_fail(err, DR_INPUT, "parameter %u is larger than 2 GiB", i + 1);
        }
        p->text[i] = v->len == 0 ? "" : v->data;
        p->bytes[i] = (int)v->len;
        p->format[i] = 1;
        p->type[i] = OID_BYTEA;
        return DR_OK;
    case DR_V_MIN:
    case DR_V_MAX:
    case DR_V_TAGGED:
        break;
    }
    return dr_fail(err, DR_INPUT, "parameter %u is of a type that SQL does not have", i + 1);
}

static enum dr_code make_params(struct params *p, const struct dr_value *param, uint32_t count,
                                struct dr_err *err)
{
    if (count == 0) {
        return DR_OK;
    }
    p->count = count;
    p->text = dr_calloc(count, sizeof *p->text);
    p->number = dr_calloc(count, sizeof *p->number);
    p->type = dr_calloc(count, sizeof *p->type);
    p->bytes = dr_calloc(count, sizeof *p->bytes);
    p->format = dr_calloc(count, sizeof *p->format);
    p->owned = dr_calloc(count, sizeof *p->owned);
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(set_param(p, i, &param[i], err));
    }
    return DR_OK;
}

/* ---- waiting ---- */

bool postgres_wait(PGconn *pq, bool for_write, dr_mono_ms until)
{
    for (;;) {
        struct pollfd fd = {.fd = PQsocket(pq), .events = for_write ? POLLIN | POLLOUT : POLLIN};
        dr_mono_ms left = until - dr_mono_now();
        if (fd.fd < 0 || left <= 0) {
            return false;
        }
        int n = poll(&fd, 1, left > 1000 ? 1000 : (int)left);
        if (n > 0) {
            return true;
        }
        if (n < 0 && errno != EINTR) {
            return false;
        }
    }
}

static enum dr_code fail_silent(struct pg_conn *c, struct dr_err *err)
{
    c->is_lost = true;
    return dr_fail(err, DR_UNREACHABLE,
                   "%s: no answer within %lld s; the connection is given up (read_timeout of the "
                   "URL is the limit)",
                   c->shown, (long long)(c->read_ms / 1000));
}

enum dr_code postgres_flush_sent(struct pg_conn *c, struct dr_err *err)
{
    for (;;) {
        int left = PQflush(c->pq);
        if (left <= 0) {
            /* The result reports a failed write, with the server's reason if it sent one. */
            return DR_OK;
        }
        if (!postgres_wait(c->pq, true, dr_mono_now() + c->read_ms)) {
            return fail_silent(c, err);
        }
        (void)PQconsumeInput(c->pq);
    }
}

/* The next result, NULL in *out at the end of the statement. */
enum dr_code postgres_next_result(struct pg_conn *c, PGresult **out, struct dr_err *err)
{
    *out = nullptr;
    while (PQisBusy(c->pq)) {
        if (!postgres_wait(c->pq, false, dr_mono_now() + c->read_ms)) {
            return fail_silent(c, err);
        }
        if (PQconsumeInput(c->pq) == 0 && PQstatus(c->pq) != CONNECTION_OK) {
            break; /* PQgetResult reports the error */
        }
    }
    *out = PQgetResult(c->pq);
    return DR_OK;
}

/* ---- rows ---- */

static enum dr_code decode_bytea(const char *text, size_t bytes, struct dr_value *out,
                                 unsigned char **owned, struct dr_err *err)
{
    static const char digits[] = "0123456789abcdef";
    if (bytes < 2 || text[0] != '\\' || text[1] != 'x' || bytes % 2 != 0) {
        return dr_fail(err, DR_CORRUPT, "a bytea value is not in hex format; check bytea_output");
    }
    unsigned char *data = dr_try_malloc(bytes / 2);
    if (data == nullptr) {
        return dr_fail_nomem(err);
    }
    *owned = data;
    for (size_t i = 2; i < bytes; i += 2) {
        const char *high = memchr(digits, text[i], sizeof digits - 1);
        const char *low = memchr(digits, text[i + 1], sizeof digits - 1);
        if (high == nullptr || low == nullptr) {
            return dr_fail(err, DR_CORRUPT, "a bytea is not valid hex");
        }
        data[i / 2 - 1] = (unsigned char)((high - digits) * 16 + (low - digits));
    }
    *out = (struct dr_value){.type = DR_V_BLOB, .data = data, .len = bytes / 2 - 1};
    return DR_OK;
}

static enum dr_code read_value(const PGresult *result, int column, struct dr_value *out,
                               unsigned char **owned, struct dr_err *err)
{
    const char *text = PQgetvalue(result, 0, column);
    size_t bytes = (size_t)PQgetlength(result, 0, column);
    *out = (struct dr_value){.type = DR_V_NULL};
    if (PQgetisnull(result, 0, column)) {
        return DR_OK;
    }
    switch (PQftype(result, column)) {
    case OID_INT2:
    case OID_INT4:
    case OID_INT8:
        out->type = DR_V_INT;
        return dr_parse_i64(text, &out->i)
                   ? DR_OK
                   : dr_fail(err, DR_CORRUPT, "not a valid integer: %.40s", text);
    case OID_BOOL:
        out->type = DR_V_INT;
        out->i = text[0] == 't';
        return DR_OK;
    case OID_BYTEA:
        return decode_bytea(text, bytes, out, owned, err);
    default: /* any other type's output function wrote a text */
        out->type = DR_V_TEXT;
        out->data = text;
        out->len = bytes;
        return DR_OK;
    }
}

/* ---- one statement ---- */

struct reading {
    uint64_t *affected;
    dr_sqldb_row_fn row; /* NULL: rows are not wanted */
    void *arg;
    bool is_commit;
    uint64_t dropped;
    struct dr_value *value; /* one row; all rows of a statement have the same columns */
    unsigned char **owned;  /* its decoded byteas */
    int count;
};

static enum dr_code give_row(const PGresult *result, struct reading *r, struct dr_err *err)
{
    if (r->value == nullptr) {
        r->count = PQnfields(result);
        r->value = dr_calloc((size_t)r->count + 1, sizeof *r->value);
        r->owned = dr_calloc((size_t)r->count + 1, sizeof *r->owned);
    }
    enum dr_code rc = DR_OK;
    for (int i = 0; rc == DR_OK && i < r->count; i++) {
        rc = read_value(result, i, &r->value[i], &r->owned[i], err);
    }
    if (rc == DR_OK) {
        rc = r->row(r->arg, r->value, (uint32_t)r->count, err);
    }
    for (int i = 0; i < r->count; i++) {
        if (r->owned[i] != nullptr) {
            dr_free(r->owned[i]);
            r->owned[i] = nullptr;
        }
    }
    return rc;
}

void postgres_stop_server(struct pg_conn *c)
{
    char message[256];
    PGcancel *cancel = PQgetCancel(c->pq);
    if (cancel != nullptr) {
        (void)PQcancel(cancel, message, sizeof message); /* if it fails, the rows are read on */
        PQfreeCancel(cancel);
    }
}

static void note_affected(const PGresult *result, uint64_t *affected)
{
    uint64_t n = 0;
    if (dr_parse_u64(PQcmdTuples((PGresult *)result), &n)) {
        *affected = n;
    }
}

/* `rc` is what happened so far: after a failure everything else is read and dropped. */
static enum dr_code take_result(struct pg_conn *c, const PGresult *result, struct reading *r,
                                enum dr_code rc, struct dr_err *err)
{
    switch (PQresultStatus(result)) {
    case PGRES_SINGLE_TUPLE:
        if (rc != DR_OK || r->row == nullptr) {
            if (rc != DR_OK && ++r->dropped == DROPPED_ROWS_MAX) {
                postgres_stop_server(c);
            }
            return rc;
        }
        return give_row(result, r, err);
    case PGRES_TUPLES_OK:
    case PGRES_COMMAND_OK:
        if (rc == DR_OK && r->row != nullptr && PQntuples(result) > 0) {
            return dr_fail(err, DR_INTERNAL, "%s: libpq ignored the single-row mode", c->shown);
        }
        note_affected(result, r->affected);
        /* COMMIT of a failed transaction succeeds and rolls back. */
        if (rc == DR_OK && r->is_commit && strcmp(PQcmdStatus((PGresult *)result), "COMMIT") != 0) {
            return dr_fail(
                err, DR_CONFLICT,
                "%s: the transaction was rolled back because one of its statements failed",
                c->shown);
        }
        return rc;
    case PGRES_EMPTY_QUERY:
        return rc != DR_OK ? rc : dr_fail(err, DR_INPUT, "%s: an empty statement", c->shown);
    case PGRES_BAD_RESPONSE:
    case PGRES_NONFATAL_ERROR:
    case PGRES_FATAL_ERROR: {
        enum dr_code failed = postgres_fail_result(c, result, rc == DR_OK ? err : nullptr);
        return rc == DR_OK ? failed : rc;
    }
    case PGRES_COPY_OUT:
    case PGRES_COPY_IN:
    case PGRES_COPY_BOTH:
        c->is_lost = true; /* the protocol is now out of sync */
        return rc != DR_OK ? rc
                           : dr_fail(err, DR_UNSUPPORTED, "%s: COPY is not supported", c->shown);
    case PGRES_PIPELINE_ABORTED:
        DR_TRY(rc);
        break;
    default: /* later versions of libpq have more */
        break;
    }
    c->is_lost = true;
    return rc != DR_OK ? rc : dr_fail(err, DR_INTERNAL, "%s: an unexpected result", c->shown);
}

/* Reads the results of one statement. `rc` is what happened to those before it. */
static enum dr_code read_results(struct pg_conn *c, struct reading *r, enum dr_code rc,
                                 struct dr_err *err)
{
    (void)PQsetSingleRowMode(c->pq);
    for (;;) {
        PGresult *result = nullptr;
        enum dr_code got = postgres_next_result(c, &result, rc == DR_OK ? err : nullptr);
        if (got != DR_OK) {
            return rc == DR_OK ? got : rc;
        }
        if (result == nullptr) {
            break;
        }
        rc = take_result(c, result, r, rc, err);
        PQclear(result);
        if (c->is_lost) {
            return rc; /* the connection is abandoned */
        }
    }
    if (PQstatus(c->pq) != CONNECTION_OK) {
        c->is_lost = true;
        if (rc == DR_OK) {
            return postgres_fail_conn(c, err);
        }
    }
    return rc;
}

static enum dr_code end_pipeline(struct pg_conn *c, struct dr_err *err)
{
    PGresult *result = nullptr;
    enum dr_code rc = postgres_next_result(c, &result, err);
    if (rc == DR_OK &&
        (PQresultStatus(result) != PGRES_PIPELINE_SYNC || PQexitPipelineMode(c->pq) == 0)) {
        rc = postgres_fail_conn(c, err);
    }
    PQclear(result);
    return rc;
}

static enum dr_code run_batch(struct pg_conn *c, const struct postgres_batch *b,
                              const struct params *p, struct reading *r, struct dr_err *err)
{
    const char *list = b->list.data;
    const bool is_pipeline = strlen(list) + 1 < b->list.len;
    bool is_sent = !is_pipeline || PQenterPipelineMode(c->pq) != 0;
    c->needs_no_transaction = false;
    for (size_t at = 0; is_sent && at < b->list.len; at += strlen(list + at) + 1) {
        is_sent = PQsendQueryParams(c->pq, list + at, at == b->own_at ? (int)p->count : 0, p->type,
                                    p->text, p->bytes, p->format, 0) != 0;
    }
    if (!is_sent || (is_pipeline && PQpipelineSync(c->pq) == 0)) {
        return postgres_fail_conn(c, err);
    }
    enum dr_code rc = postgres_flush_sent(c, err);
    for (size_t at = 0; !c->is_lost && at < b->list.len; at += strlen(list + at) + 1) {
        uint64_t ignored = 0;
        rc =
            read_results(c, at == b->own_at ? r : &(struct reading){.affected = &ignored}, rc, err);
    }
    if (is_pipeline && !c->is_lost) {
        enum dr_code ended = end_pipeline(c, rc == DR_OK ? err : nullptr);
        DR_TRY(rc);
        DR_TRY(ended);
    }
    return rc == DR_OK && c->is_lost ? postgres_fail_conn(c, err) : rc;
}

static enum dr_code run_alone(struct pg_conn *c, const char *sql, const struct params *p,
                              struct reading *r, struct dr_err *err)
{
    const struct postgres_batch b = {.list = {.data = (char *)sql, .len = strlen(sql) + 1}};
    return run_batch(c, &b, p, r, err);
}

static enum dr_code run_in_session(struct pg_conn *c, const char *sql, const struct params *p,
                                   struct reading *r, struct dr_err *err)
{
    struct postgres_batch b;
    enum dr_code rc = postgres_session_batch(c, sql, &b, err);
    if (rc == DR_OK) {
        rc = run_batch(c, &b, p, r, err);
    }
    if (b.is_wrapped && !c->is_lost && PQtransactionStatus(c->pq) != PQTRANS_IDLE) {
        const bool goes_alone = c->needs_no_transaction; /* such as CREATE INDEX CONCURRENTLY */
        struct reading none = {.affected = r->affected};
        if (run_alone(c, "ROLLBACK", &(struct params){}, &none, nullptr) != DR_OK) {
            c->is_lost = true;
        } else if (goes_alone) {
            dr_err_clear(err);
            rc = run_alone(c, sql, p, r, err);
        }
    }
    postgres_session_note(c, sql, &b, rc == DR_OK);
    dr_str_fini(&b.list);
    return rc;
}

enum dr_code postgres_run(void *impl, const char *sql, const struct dr_value *param,
                          uint32_t param_count, uint64_t *affected, dr_sqldb_row_fn row, void *arg,
                          struct dr_err *err)
{
    struct pg_conn *c = impl;
    struct params p = {};
    DR_AUTO(str) struct dr_str text = {};
    uint32_t count = 0;
    struct reading r = {
        .affected = affected, .row = row, .arg = arg, .is_commit = strcmp(sql, "COMMIT") == 0};
    *affected = 0;
    postgres_rewrite(sql, &text, &count);
    enum dr_code rc = DR_OK;
    if (count != param_count || count > PARAMS_MAX) {
        rc = dr_fail(err, DR_INPUT,
                     "the statement has %u parameters (at most %d), %u values were given", count,
                     PARAMS_MAX, param_count);
        goto out;
    }
    rc = make_params(&p, param, param_count, err);
    if (rc == DR_OK) {
        rc = run_in_session(c, dr_str_text(&text), &p, &r, err);
    }
out:
    dr_free(r.value);
    dr_free(r.owned);
    free_params(&p);
    return rc;
}

static enum dr_code send_call(struct pg_conn *c, const struct dr_sqldb_call *call,
                              struct dr_err *err)
{
    struct params p = {};
    enum dr_code rc = make_params(&p, call->param, call->param_count, err);
    if (rc == DR_OK && PQsendQueryParams(c->pq, call->sql, (int)p.count, p.type, p.text, p.bytes,
                                         p.format, 0) == 0) {
        rc = postgres_fail_conn(c, err);
    }
    free_params(&p);
    return rc;
}

static enum dr_code send_calls(struct pg_conn *c, struct dr_sqldb_call *call, size_t count,
                               struct dr_err *err)
{
    enum dr_code rc =
        c->is_lost || PQenterPipelineMode(c->pq) == 0 ? postgres_fail_conn(c, err) : DR_OK;
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        rc = send_call(c, &call[i], err);
    }
    if (rc != DR_OK || PQpipelineSync(c->pq) == 0) {
        c->is_lost = true; /* a part may have been sent */
        return rc != DR_OK ? rc : postgres_fail_conn(c, err);
    }
    rc = postgres_flush_sent(c, err);
    for (size_t i = 0; !c->is_lost && i < count; i++) {
        struct reading r = {.affected = &call[i].affected,
                            .row = call[i].row,
                            .arg = call[i].arg,
                            .is_commit = strcmp(call[i].sql, "COMMIT") == 0};
        rc = read_results(c, &r, rc, err);
        dr_free(r.value);
        dr_free(r.owned);
    }
    enum dr_code ended = c->is_lost ? DR_OK : end_pipeline(c, rc == DR_OK ? err : nullptr);
    DR_TRY(rc);
    return ended == DR_OK && c->is_lost ? postgres_fail_conn(c, err) : ended;
}

enum dr_code postgres_send(void *impl, struct dr_sqldb_call *call, size_t count, struct dr_err *err)
{
    struct pg_conn *c = impl;
    const int64_t usual_ms = c->read_ms;
    const int64_t asked_ms = (int64_t)call[0].silence_s * 1000;
    c->read_ms = asked_ms > usual_ms ? asked_ms : usual_ms;
    enum dr_code rc = send_calls(c, call, count, err);
    c->read_ms = usual_ms;
    return rc;
}
