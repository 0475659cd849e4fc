/* SPDX-License-Identifier: Apache-2.0 */
/* Streams rows from one server to others. They are read unbuffered and without character set
 * conversion, and fed to LOAD DATA LOCAL, so source and target work at the same time. REPLACE with
 * literals is the slower fallback.
 *
 * LOCAL lets a server ask for any of our files. The handler serves only the rows at hand, and
 * refuses every request outside a pipe. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/redact.h"
#include "sql/mariadb/mariadb_private.h"

constexpr int ER_NOT_ALLOWED = 1148;
constexpr int ER_LOCAL_DISABLED_MYSQL = 3948;
constexpr int ER_LOCAL_DISABLED_MARIADB = 4166;
constexpr size_t STATEMENT_BYTES = 1024 * 1024;

/* ---- the rows on their way ---- */

struct feed {
    const struct dr_sqldb_input *input; /* instead of a source */
    struct mariadb_link_conn *source;
    MYSQL_RES *result;
    const MYSQL_FIELD *field;
    unsigned columns;
    uint64_t bytes_max;
    struct dr_sqldb_piped *out;
    struct dr_str text; /* lines that were read and not yet taken; with is_kept all of them */
    size_t taken;
    bool is_kept; /* for the targets that come later */
    bool is_end;
    enum dr_code rc;
    struct dr_err *err;
};

static void add_escaped(struct dr_str *to, const char *data, unsigned long bytes)
{
    static const char names[256] = {['\t'] = 't', ['\n'] = 'n', ['\\'] = '\\'};
    const char *from = data;
    const char *end = data + bytes;
    for (const char *at = data; at < end; at++) {
        char name = names[(unsigned char)*at];
        if (name != '\0') {
            char escape[2] = {'\\', name};
            dr_str_addn(to, from, (size_t)(at - from));
            dr_str_addn(to, escape, sizeof escape);
            from = at + 1;
        }
    }
    dr_str_addn(to, from, (size_t)(end - from));
}

static void add_line(struct feed *f, MYSQL_ROW row, const unsigned long *bytes)
{
    for (unsigned i = 0; i < f->columns; i++) {
        if (i > 0) {
            dr_str_addc(&f->text, '\t');
        }
        if (row[i] == nullptr) {
            dr_str_addn(&f->text, "\\N", 2);
        } else {
            add_escaped(&f->text, row[i], bytes[i]);
            f->out->bytes += bytes[i];
        }
    }
    dr_str_addc(&f->text, '\n');
}

/* The next row of the source; NULL at the end, after a failure, or when it is too much. */
static MYSQL_ROW read_row(struct feed *f, const unsigned long **bytes)
{
    if (f->is_end) {
        return nullptr;
    }
    MYSQL_ROW row = f->out->bytes > f->bytes_max ? nullptr : mysql_fetch_row(f->result);
    if (row != nullptr) {
        *bytes = mysql_fetch_lengths(f->result);
        f->out->rows++;
        for (unsigned i = 0; i < f->columns; i++) { /* an ENUM's error value reads as '' */
            f->out->warnings_max +=
                (*bytes)[i] == 0 && row[i] != nullptr && (f->field[i].flags & ENUM_FLAG) != 0;
        }
        return row;
    }
    f->is_end = true;
    f->out->is_over = f->out->bytes > f->bytes_max;
    if (!f->out->is_over && mysql_errno(f->source->mysql) != 0) {
        f->rc = mariadb_link_fail_conn(f->source, f->err);
    }
    return nullptr;
}

/* Read until `bytes` can be taken, or the end. */
static void fill(struct feed *f, size_t bytes)
{
    const unsigned long *lengths = nullptr;
    if (!f->is_kept && f->taken == f->text.len) {
        dr_str_clear(&f->text);
        f->taken = 0;
    }
    if (f->input != nullptr && f->text.len == 0) {
        f->input->add_next(f->input->arg, &f->text);
    }
    while (f->rc == DR_OK && f->text.len - f->taken < bytes) {
        MYSQL_ROW row = read_row(f, &lengths);
        if (row == nullptr) {
            return;
        }
        add_line(f, row, lengths);
    }
}

/* ---- what the library calls ---- */

static int begin_feed(void **state, const char *name, void *arg)
{
    *state = arg;
    return arg == nullptr;
}

/* After a failure the input ends early. The server keeps the rows so far, and the caller rolls
 * back. */
static int read_feed(void *state, char *buf, unsigned bytes)
{
    struct feed *f = state;
    fill(f, bytes);
    if (f->rc != DR_OK) {
        return 0;
    }
    size_t n = f->text.len - f->taken < bytes ? f->text.len - f->taken : bytes;
    if (n > 0) {
        memcpy(buf, f->text.data + f->taken, n);
    }
    f->taken += n;
    return (int)n;
}

static void end_feed(void *state)
{
}

static int tell_feed(void *state, char *buf, unsigned bytes)
{
    (void)snprintf(buf, bytes, "drover gives no files");
    return ER_NOT_ALLOWED;
}

void mariadb_link_refuse_local(MYSQL *mysql)
{
    mysql_set_local_infile_handler(mysql, begin_feed, read_feed, end_feed, tell_feed, nullptr);
}

/* ---- targets ---- */

static bool is_local_refused(struct mariadb_link_conn *c)
{
    unsigned number = mysql_errno(c->mysql);
    return number == ER_NOT_ALLOWED || number == ER_LOCAL_DISABLED_MYSQL ||
           number == ER_LOCAL_DISABLED_MARIADB;
}

static enum dr_code note_warning(void *arg, const struct dr_value *value, uint32_t count,
                                 struct dr_err *err)
{
    struct dr_str *text = arg;
    if (text->len == 0 && count == 3 && value[2].type == DR_V_TEXT) {
        dr_str_addn(text, value[2].data, value[2].len);
    }
    return DR_OK;
}

/* A warning means that something else was stored than what was sent. */
static enum dr_code check_warnings(struct mariadb_link_conn *c, uint64_t expected,
                                   struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    uint64_t affected = 0;
    if (mysql_warning_count(c->mysql) <= expected) {
        return DR_OK;
    }
    DR_TRY(mariadb_link_run_text(c, "SHOW WARNINGS", &affected, note_warning, &text, err));
    (void)dr_fail(err, DR_CONFLICT, "%s: rows would not be stored as they were read: %.300s",
                  c->shown, dr_redact(dr_str_text(&text)));
    return dr_withhold(err, dr_str_text(&text), DR_CONFLICT);
}

/* *is_refused_out: the server takes no LOCAL, and nothing was read for it. */
static enum dr_code load(struct mariadb_link_conn *c, const char *into, const char *columns,
                         struct feed *f, bool *is_refused_out, struct dr_err *err)
{
    uint64_t affected = 0;
    DR_AUTO(free)
    char *sql = dr_asprintf(DR_SQLDB_LAX
                            "LOAD DATA LOCAL INFILE 'drover' REPLACE INTO TABLE %s CHARACTER SET "
                            "binary (%s)",
                            into, columns);
    f->taken = 0;
    mysql_set_local_infile_handler(c->mysql, begin_feed, read_feed, end_feed, tell_feed, f);
    enum dr_code rc = mariadb_link_run_text(c, sql, &affected, nullptr, nullptr, err);
    mariadb_link_refuse_local(c->mysql);
    *is_refused_out = rc != DR_OK && !c->is_lost && is_local_refused(c);
    c->is_local_off = c->is_local_off || *is_refused_out;
    if (f->rc != DR_OK) {
        return f->rc;
    }
    return rc == DR_OK ? check_warnings(c, f->out->warnings_max, err) : rc;
}

enum dr_code mariadb_link_feed(void *impl, const char *sql, const struct dr_sqldb_input *input,
                               uint64_t *affected, struct dr_err *err)
{
    struct mariadb_link_conn *c = impl;
    struct feed f = {.input = input, .is_end = true, .err = err};
    enum dr_code rc = DR_OK;
    if (!c->is_local_off) {
        mysql_set_local_infile_handler(c->mysql, begin_feed, read_feed, end_feed, tell_feed, &f);
        rc = mariadb_link_run_text(c, sql, affected, nullptr, nullptr, err);
        mariadb_link_refuse_local(c->mysql);
        c->is_local_off = rc != DR_OK && !c->is_lost && is_local_refused(c);
    }
    dr_str_fini(&f.text);
    if (f.rc != DR_OK) {
        return dr_fail_nomem(err);
    }
    if (c->is_local_off) {
        return dr_fail(err, DR_UNSUPPORTED, "%s does not allow LOAD DATA LOCAL", c->shown);
    }
    DR_TRY(rc);
    if (mysql_warning_count(c->mysql) > input->warnings_max) {
        c->refusal = (struct dr_sqldb_refusal){.kind = DR_REFUSAL_VALUE};
        return dr_fail(err, DR_CONFLICT, "%s: LOAD DATA skipped or changed a row", c->shown);
    }
    return DR_OK;
}

/* ---- without LOCAL ---- */

static void add_hex(struct dr_str *to, const char *data, unsigned long bytes)
{
    static const char digits[] = "0123456789ABCDEF";
    char chunk[1024];
    size_t n = 0;
    dr_str_addn(to, "x'", 2);
    for (unsigned long i = 0; i < bytes; i++) {
        chunk[n++] = digits[(unsigned char)data[i] >> 4];
        chunk[n++] = digits[(unsigned char)data[i] & 15];
        if (n == sizeof chunk) {
            dr_str_addn(to, chunk, n);
            n = 0;
        }
    }
    dr_str_addn(to, chunk, n);
    dr_str_addc(to, '\'');
}

/* Numbers and times are written as text, everything else as bytes. */
static void add_literal(struct dr_str *to, const MYSQL_FIELD *f, const char *data,
                        unsigned long bytes)
{
    bool is_time = f->type == MYSQL_TYPE_DATE || f->type == MYSQL_TYPE_TIME ||
                   f->type == MYSQL_TYPE_DATETIME || f->type == MYSQL_TYPE_TIMESTAMP;
    if (data == nullptr) {
        dr_str_add(to, "NULL");
    } else if (is_time) {
        dr_str_addf(to, "'%.*s'", (int)bytes, data);
    } else if (IS_NUM(f->type)) {
        dr_str_addn(to, data, bytes);
    } else {
        dr_str_add(to, f->type == MYSQL_TYPE_JSON ? "_utf8mb4 " : "");
        add_hex(to, data, bytes);
    }
}

static enum dr_code replace_rows(struct feed *f, struct mariadb_link_conn *const *target,
                                 const char *const *into, uint32_t target_count,
                                 const char *columns, const char *values, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; rc == DR_OK && i < target_count; i++) {
        uint64_t affected = 0;
        DR_AUTO(free)
        char *sql =
            dr_asprintf("%sREPLACE INTO %s (%s) VALUES %s",
                        f->out->warnings_max > 0 ? DR_SQLDB_LAX : "", into[i], columns, values);
        rc = mariadb_link_run_text(target[i], sql, &affected, nullptr, nullptr, err);
        if (rc == DR_OK) {
            rc = check_warnings(target[i], f->out->warnings_max, err);
        }
    }
    f->rc = rc;
    return rc;
}

static enum dr_code pass_literals(struct feed *f, struct mariadb_link_conn *const *target,
                                  const char *const *into, uint32_t target_count,
                                  const char *columns, struct dr_err *err)
{
    const unsigned long *bytes = nullptr;
    MYSQL_ROW row = nullptr;
    dr_str_clear(&f->text);
    while (f->rc == DR_OK && (row = read_row(f, &bytes)) != nullptr) {
        dr_str_add(&f->text, f->text.len == 0 ? "(" : ",(");
        for (unsigned i = 0; i < f->columns; i++) {
            if (i > 0) {
                dr_str_addc(&f->text, ',');
            }
            add_literal(&f->text, &f->field[i], row[i], bytes[i]);
            f->out->bytes += bytes[i];
        }
        dr_str_addc(&f->text, ')');
        if (f->text.len >= STATEMENT_BYTES) {
            (void)replace_rows(f, target, into, target_count, columns, f->text.data, err);
            dr_str_clear(&f->text);
        }
    }
    if (f->rc == DR_OK && f->text.len > 0) {
        (void)replace_rows(f, target, into, target_count, columns, f->text.data, err);
    }
    return f->rc;
}

/* ---- the pipe ---- */

static enum dr_code pass_rows(struct feed *f, struct mariadb_link_conn *const *target,
                              const char *const *into, uint32_t target_count, const char *columns,
                              struct dr_err *err)
{
    bool is_local_off = false;
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; i < target_count; i++) {
        is_local_off = is_local_off || target[i]->is_local_off;
    }
    /* MySQL refuses to load JSON as bytes. On MariaDB such a column is text. */
    for (unsigned i = 0; i < f->columns; i++) {
        is_local_off = is_local_off || f->field[i].type == MYSQL_TYPE_JSON;
    }
    for (uint32_t i = 0; !is_local_off && rc == DR_OK && i < target_count; i++) {
        bool is_refused = false;
        rc = load(target[i], into[i], columns, f, &is_refused, err);
        if (is_refused && i == 0) {
            is_local_off = true;
            rc = DR_OK;
        } else if (is_refused) {
            return dr_fail(err, DR_BUSY, "%s takes no LOAD DATA LOCAL; again, with REPLACE",
                           target[i]->shown);
        }
    }
    return is_local_off ? pass_literals(f, target, into, target_count, columns, err) : rc;
}

/* Turns the conversion of results to utf8mb4 off or on. */
static enum dr_code set_results(struct mariadb_link_conn *c, bool is_raw, struct dr_err *err)
{
    uint64_t affected = 0;
    enum dr_code rc = mariadb_link_run_text(c,
                                            is_raw ? "SET SESSION character_set_results = NULL"
                                                   : "SET SESSION character_set_results = utf8mb4",
                                            &affected, nullptr, nullptr, err);
    if (rc != DR_OK && !is_raw) {
        c->is_lost = true; /* nobody may read with the wrong setting */
    }
    return rc;
}

enum dr_code mariadb_link_pipe(void *source, void *const *target, const char *const *into,
                               uint32_t target_count, const struct dr_sqldb_pipe *pipe,
                               struct dr_sqldb_piped *out, struct dr_err *err)
{
    struct mariadb_link_conn *to[DR_SQLDB_PIPE_MAX];
    struct feed f = {.source = source,
                     .bytes_max = pipe->bytes_max,
                     .out = out,
                     .is_kept = target_count > 1,
                     .err = err};
    assert(target_count <= DR_SQLDB_PIPE_MAX);
    for (uint32_t i = 0; i < target_count; i++) {
        to[i] = target[i];
    }
    DR_TRY(set_results(f.source, true, err));
    out->warnings_max = pipe->has_generated ? UINT32_MAX : 0;
    enum dr_code rc = DR_OK;
    if (mysql_real_query(f.source->mysql, pipe->select, (unsigned long)strlen(pipe->select)) != 0 ||
        (f.result = mysql_use_result(f.source->mysql)) == nullptr) {
        rc = mariadb_link_fail_conn(f.source, err);
        goto out;
    }
    f.field = mysql_fetch_fields(f.result);
    f.columns = mysql_num_fields(f.result);
    if (pipe->lines != nullptr) {
        f.text = *pipe->lines;
        fill(&f, SIZE_MAX);
        *pipe->lines = f.text;
        dr_str_init(&f.text);
        rc = f.rc;
    } else {
        rc = pass_rows(&f, to, into, target_count, pipe->columns, err);
    }
    mysql_free_result(f.result); /* reads what is left */
out:
    if (!f.source->is_lost) {
        enum dr_code set = set_results(f.source, false, rc == DR_OK ? err : nullptr);
        if (rc == DR_OK) {
            rc = set;
        }
    }
    dr_str_fini(&f.text);
    return rc;
}
