/* SPDX-License-Identifier: Apache-2.0 */
/* Streams COPY output from one server to others, unparsed, so that the source reads while the
 * targets write. */
#include <assert.h>

#include "sql/postgres/postgres_private.h"

constexpr size_t FLUSH_BYTES = 256 * 1024;

/* Sends a COPY and waits until the server is ready for the transfer. */
static enum dr_code begin_copy(struct pg_conn *c, const char *sql, ExecStatusType wanted,
                               struct dr_err *err)
{
    PGresult *result = nullptr;
    if (PQsendQuery(c->pq, sql) == 0) {
        return postgres_fail_conn(c, err);
    }
    DR_TRY(postgres_flush_sent(c, err));
    enum dr_code rc = postgres_next_result(c, &result, err);
    if (rc == DR_OK && PQresultStatus(result) != wanted) {
        rc = result == nullptr ? postgres_fail_conn(c, err) : postgres_fail_result(c, result, err);
    }
    PQclear(result);
    return rc;
}

/* Reads a statement's remaining results. Reports the last count and the first failure. */
static enum dr_code finish_copy(struct pg_conn *c, uint64_t *rows, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (;;) {
        PGresult *result = nullptr;
        enum dr_code got = postgres_next_result(c, &result, rc == DR_OK ? err : nullptr);
        if (got != DR_OK) {
            return rc == DR_OK ? got : rc;
        }
        if (result == nullptr) {
            break;
        }
        ExecStatusType status = PQresultStatus(result);
        if (status == PGRES_COMMAND_OK) {
            (void)dr_parse_u64(PQcmdTuples(result), rows);
        } else if (status == PGRES_COPY_OUT || status == PGRES_COPY_IN) {
            c->is_lost = true; /* out of step */
            PQclear(result);
            return rc == DR_OK ? dr_fail(err, DR_INTERNAL, "%s: COPY is out of step", c->shown)
                               : rc;
        } else if (rc == DR_OK) {
            rc = postgres_fail_result(c, result, err);
        }
        PQclear(result);
    }
    if (PQstatus(c->pq) != CONNECTION_OK) {
        c->is_lost = true;
        DR_TRY(rc);
        return postgres_fail_conn(c, err);
    }
    return rc;
}

/* The next row: *bytes -1 at the end. */
static enum dr_code next_row(struct pg_conn *c, char **row, int *bytes, struct dr_err *err)
{
    for (;;) {
        *bytes = PQgetCopyData(c->pq, row, 1);
        if (*bytes == -2) {
            return postgres_fail_conn(c, err);
        }
        if (*bytes != 0) {
            return DR_OK;
        }
        if (!postgres_wait(c->pq, false, dr_mono_now() + c->read_ms)) {
            c->is_lost = true;
            return dr_fail(err, DR_UNREACHABLE, "%s: no row within %lld s", c->shown,
                           (long long)(c->read_ms / 1000));
        }
        if (PQconsumeInput(c->pq) == 0) {
            return postgres_fail_conn(c, err);
        }
    }
}

struct stream {
    struct pg_conn *source;
    struct dr_str *lines;
    struct pg_conn *target[DR_SQLDB_PIPE_MAX];
    uint32_t target_count;
    uint32_t begun_count; /* targets that are in the middle of a COPY */
    bool is_source_begun;
    bool is_source_read; /* to its end */
};

static enum dr_code send_row(struct stream *s, const char *row, int bytes, struct dr_err *err)
{
    if (s->lines != nullptr) {
        dr_str_addn(s->lines, row, (size_t)bytes);
        return DR_OK;
    }
    for (uint32_t i = 0; i < s->target_count; i++) {
        if (PQputCopyData(s->target[i]->pq, row, bytes) != 1) {
            return postgres_fail_conn(s->target[i], err);
        }
    }
    return DR_OK;
}

static enum dr_code pass_rows(struct stream *s, uint64_t bytes_max, struct dr_sqldb_piped *out,
                              struct dr_err *err)
{
    uint64_t unsent = 0;
    enum dr_code rc = DR_OK;
    while (true) {
        char *row = nullptr;
        int bytes = 0;
        rc = next_row(s->source, &row, &bytes, err);
        if (rc != DR_OK || bytes < 0) {
            s->is_source_read = rc == DR_OK;
            break;
        }
        rc = send_row(s, row, bytes, err);
        PQfreemem(row);
        out->bytes += (uint64_t)bytes;
        unsent += (uint64_t)bytes;
        out->is_over = out->bytes > bytes_max;
        DR_TRY(rc);
        if (out->is_over) {
            break;
        }
        for (uint32_t i = 0; unsent >= FLUSH_BYTES && i < s->target_count; i++) {
            DR_TRY(postgres_flush_sent(s->target[i], err));
        }
        unsent = unsent >= FLUSH_BYTES ? 0 : unsent;
    }
    return rc;
}

/* Ends the COPY on both sides. Unless `why` is NULL, the targets abort with that reason. */
static enum dr_code end_stream(struct stream *s, const char *why, struct dr_sqldb_piped *out,
                               struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    uint64_t rows = 0;
    if (s->is_source_begun && !s->is_source_read && !s->source->is_lost) {
        char *row = nullptr;
        int bytes = 0;
        postgres_stop_server(s->source);
        while (next_row(s->source, &row, &bytes, nullptr) == DR_OK && bytes > 0) {
            PQfreemem(row);
        }
    }
    if (s->is_source_begun && !s->source->is_lost) {
        enum dr_code got = finish_copy(s->source, &rows, why == nullptr ? err : nullptr);
        if (got != DR_OK && why == nullptr) {
            rc = got; /* otherwise drover cancelled it */
            why = "drover: the source failed";
        }
    }
    for (uint32_t i = 0; i < s->begun_count; i++) {
        struct pg_conn *c = s->target[i];
        bool is_reported = rc == DR_OK && why == nullptr;
        if (c->is_lost) {
            continue;
        }
        enum dr_code got = PQputCopyEnd(c->pq, why) == 1
                               ? postgres_flush_sent(c, is_reported ? err : nullptr)
                               : postgres_fail_conn(c, is_reported ? err : nullptr);
        got = got == DR_OK ? finish_copy(c, &out->rows, is_reported ? err : nullptr) : got;
        rc = is_reported ? got : rc;
    }
    return rc;
}

static enum dr_code run_stream(struct stream *s, void *const *target, const char *const *into,
                               const struct dr_sqldb_pipe *pipe, struct dr_sqldb_piped *out,
                               struct dr_err *err)
{
    const char *format = pipe->is_binary ? " (FORMAT binary)" : "";
    for (uint32_t i = 0; i < s->target_count; i++) {
        DR_AUTO(free)
        char *in = dr_asprintf("COPY %s (%s) FROM STDIN%s", into[i], pipe->columns, format);
        s->target[i] = target[i];
        DR_TRY(begin_copy(s->target[i], in, PGRES_COPY_IN, err));
        s->begun_count++;
    }
    DR_AUTO(free) char *select = dr_asprintf("COPY (%s) TO STDOUT%s", pipe->select, format);
    DR_TRY(begin_copy(s->source, select, PGRES_COPY_OUT, err));
    s->is_source_begun = true;
    return pass_rows(s, pipe->bytes_max, out, err);
}

enum dr_code postgres_pipe(void *source, void *const *target, const char *const *into,
                           uint32_t target_count, const struct dr_sqldb_pipe *pipe,
                           struct dr_sqldb_piped *out, struct dr_err *err)
{
    struct stream s = {.source = source, .lines = pipe->lines, .target_count = target_count};
    assert(target_count <= DR_SQLDB_PIPE_MAX);
    const enum dr_code rc = run_stream(&s, target, into, pipe, out, err);
    const char *why = rc != DR_OK || out->is_over ? "drover: given up" : nullptr;
    enum dr_code ended = end_stream(&s, why, out, err);
    return rc == DR_OK ? ended : rc;
}

static enum dr_code send_input(struct pg_conn *c, const struct dr_sqldb_input *input,
                               struct dr_err *err)
{
    DR_AUTO(str) struct dr_str piece = {};
    do {
        dr_str_clear(&piece);
        input->add_next(input->arg, &piece);
        for (size_t at = 0; at < piece.len; at += FLUSH_BYTES) {
            size_t bytes = piece.len - at < FLUSH_BYTES ? piece.len - at : FLUSH_BYTES;
            if (PQputCopyData(c->pq, piece.data + at, (int)bytes) != 1) {
                return postgres_fail_conn(c, err);
            }
            DR_TRY(postgres_flush_sent(c, err));
        }
    } while (piece.len > 0);
    return DR_OK;
}

enum dr_code postgres_feed(void *impl, const char *sql, const struct dr_sqldb_input *input,
                           uint64_t *affected, struct dr_err *err)
{
    struct pg_conn *c = impl;
    enum dr_code rc = begin_copy(c, sql, PGRES_COPY_IN, err);
    if (rc != DR_OK) {
        if (!c->is_lost) {
            (void)finish_copy(c, affected, nullptr);
        }
        return rc;
    }
    rc = send_input(c, input, err);
    if (c->is_lost) {
        return rc;
    }
    struct dr_err *told = rc == DR_OK ? err : nullptr;
    enum dr_code ended = PQputCopyEnd(c->pq, rc == DR_OK ? nullptr : "drover: given up") == 1
                             ? postgres_flush_sent(c, told)
                             : postgres_fail_conn(c, told);
    if (ended == DR_OK) {
        ended = finish_copy(c, affected, told);
    }
    return rc == DR_OK ? ended : rc;
}
