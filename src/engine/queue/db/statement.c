/* SPDX-License-Identifier: Apache-2.0 */
/* Runs statements on either dialect. Each is translated once, and found again by its address. */
#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "engine/queue/db/queue_private.h"

struct bound {
    struct queue_statement *st;
    unsigned count;
    struct dr_value value[QUEUE_PARAMS_MAX];
};

static void lock(const struct queue_conn *c)
{
    if (c->mutex != nullptr) {
        (void)pthread_mutex_lock(c->mutex);
    }
}

static void unlock(const struct queue_conn *c)
{
    if (c->mutex != nullptr) {
        (void)pthread_mutex_unlock(c->mutex);
    }
}

static void find(struct queue_conn *c, const char *sql, const char *format,
                 struct queue_statement **out)
{
    const bool is_new = dr_set_add(&c->sources, &sql, sizeof sql);
    const size_t at = dr_set_find(&c->sources, &sql, sizeof sql);
    if (is_new) {
        struct dr_str text = {};
        (void)dr_q_translate(c, sql, format, &text);
        assert(at < QUEUE_STATEMENT_SLOTS);
        c->cached[at] = (struct queue_statement){.conn = c, .source = sql, .text = text.data};
    }
    *out = &c->cached[at];
}

static void bind_list(struct queue_conn *c, const char *sql, const char *format, va_list list,
                      struct bound *out)
{
    out->st = nullptr;
    for (out->count = 0; format[out->count] != '\0'; out->count++) {
        assert(out->count < QUEUE_PARAMS_MAX);
        struct dr_value *v = &out->value[out->count];
        *v = (struct dr_value){.type = DR_V_NULL};
        if (format[out->count] == 'i') {
            v->type = DR_V_INT;
            v->i = va_arg(list, int64_t);
        } else if (format[out->count] == 's') {
            v->data = va_arg(list, const char *);
            v->len = v->data == nullptr ? 0 : strlen(v->data);
            v->type = v->data == nullptr ? DR_V_NULL : DR_V_TEXT;
        } else {
            assert(format[out->count] == 'b');
            const void *data = va_arg(list, const void *);
            v->len = va_arg(list, size_t);
            v->data = v->len == 0 ? nullptr : data;
            v->type = v->len == 0 ? DR_V_NULL : DR_V_BLOB;
        }
    }
    find(c, sql, format, &out->st);
}

static enum dr_code run_list(struct queue_conn *c, uint64_t *changed, const char *sql,
                             const char *format, va_list list, struct dr_err *err)
{
    struct bound b;
    lock(c);
    bind_list(c, sql, format, list, &b);
    enum dr_code rc = c->dialect->run(b.st, b.value, b.count, changed, err);
    unlock(c);
    return rc;
}

static enum dr_code start_list(struct queue_conn *c, const char *sql, const char *format,
                               va_list list, struct queue_statement **out, struct dr_err *err)
{
    struct bound b;
    bind_list(c, sql, format, list, &b);
    *out = b.st;
    return c->dialect->start(b.st, b.value, b.count, err);
}

enum dr_code dr_q_run(struct queue_conn *c, struct dr_err *err, const char *sql, const char *format,
                      ...)
{
    va_list list;
    va_start(list, format);
    enum dr_code rc = run_list(c, nullptr, sql, format, list, err);
    va_end(list);
    return rc;
}

enum dr_code dr_q_change(struct queue_conn *c, uint64_t *changed, struct dr_err *err,
                         const char *sql, const char *format, ...)
{
    va_list list;
    va_start(list, format);
    enum dr_code rc = run_list(c, changed, sql, format, list, err);
    va_end(list);
    return rc;
}

enum dr_code dr_q_change_once(struct queue_conn *c, uint64_t *changed, const char *sql,
                              struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    DR_AUTO(str) struct dr_str text = {};
    lock(c);
    while (rc == DR_OK && *sql != '\0') {
        dr_str_clear(&text);
        sql = dr_q_translate(c, sql, "", &text);
        struct queue_statement st = {.conn = c, .text = text.data};
        if (text.len > 0) {
            rc = c->dialect->run(&st, nullptr, 0, changed, err);
            c->dialect->finalize(&st);
        }
    }
    unlock(c);
    return rc;
}

enum dr_code dr_q_script(struct queue_conn *c, const char *sql, struct dr_err *err)
{
    return dr_q_change_once(c, nullptr, sql, err);
}

enum dr_code dr_q_int(struct queue_conn *c, int64_t *out, int64_t absent, struct dr_err *err,
                      const char *sql, const char *format, ...)
{
    va_list list;
    struct queue_statement *st = nullptr;
    bool has_row = false;
    lock(c);
    va_start(list, format);
    enum dr_code rc = start_list(c, sql, format, list, &st, err);
    va_end(list);
    if (rc == DR_OK) {
        rc = dr_q_step(st, &has_row, err);
    }
    *out = has_row && !dr_q_is_null(st, 0) ? dr_q_number(st, 0) : absent;
    dr_q_reset(st);
    unlock(c);
    return rc;
}

enum dr_code dr_q_page(struct queue_conn *c, struct queue_page page, struct dr_err *err,
                       const char *sql, const char *format, ...)
{
    va_list list;
    struct queue_statement *st = nullptr;
    bool has_row = false;
    *page.count_out = 0;
    lock(c);
    va_start(list, format);
    enum dr_code rc = start_list(c, sql, format, list, &st, err);
    va_end(list);
    while (rc == DR_OK && *page.count_out < page.max &&
           (rc = dr_q_step(st, &has_row, err)) == DR_OK && has_row) {
        page.fill(st, (char *)page.rows + page.row_bytes * (*page.count_out)++);
    }
    dr_q_reset(st);
    unlock(c);
    return rc;
}

enum dr_code dr_q_each(struct queue_conn *c, void (*take)(struct queue_statement *st, void *arg),
                       void *arg, struct dr_err *err, const char *sql, const char *format, ...)
{
    va_list list;
    struct queue_statement *st = nullptr;
    bool has_row = false;
    lock(c);
    va_start(list, format);
    enum dr_code rc = start_list(c, sql, format, list, &st, err);
    va_end(list);
    while (rc == DR_OK && (rc = dr_q_step(st, &has_row, err)) == DR_OK && has_row) {
        take(st, arg);
    }
    dr_q_reset(st);
    unlock(c);
    return rc;
}

enum dr_code dr_q_bind(struct queue_conn *c, struct queue_statement **out, struct dr_err *err,
                       const char *sql, const char *format, ...)
{
    va_list list;
    va_start(list, format);
    enum dr_code rc = start_list(c, sql, format, list, out, err);
    va_end(list);
    return rc;
}

enum dr_code dr_q_step(struct queue_statement *st, bool *has_row_out, struct dr_err *err)
{
    return st->conn->dialect->step(st, has_row_out, err);
}

void dr_q_reset(struct queue_statement *st)
{
    if (st != nullptr) {
        st->conn->dialect->reset(st);
    }
}

struct dr_value dr_q_column(struct queue_statement *st, int column)
{
    return st->conn->dialect->column(st, column);
}

bool dr_q_is_null(struct queue_statement *st, int column)
{
    return dr_q_column(st, column).type == DR_V_NULL;
}

/* PostgreSQL gives sums and fractions as text. */
int64_t dr_q_number(struct queue_statement *st, int column)
{
    const struct dr_value v = dr_q_column(st, column);
    if (v.type == DR_V_TEXT && v.len > 0 && strpbrk(v.data, ".e") == nullptr) {
        return strtoll(v.data, nullptr, 10);
    }
    if (v.type == DR_V_INT || v.type == DR_V_NULL) {
        return v.i;
    }
    const double real = dr_q_real(st, column);
    return real >= 0x1p63 ? INT64_MAX : real > -0x1p63 ? (int64_t)real : INT64_MIN;
}

double dr_q_real(struct queue_statement *st, int column)
{
    const struct dr_value v = dr_q_column(st, column);
    if (v.type == DR_V_TEXT && v.len > 0) {
        return strtod(v.data, nullptr);
    }
    return v.type == DR_V_INT ? (double)v.i : v.r;
}

const char *dr_q_text(struct queue_statement *st, int column)
{
    const struct dr_value v = dr_q_column(st, column);
    return v.type == DR_V_TEXT && v.data != nullptr ? v.data : "";
}

void dr_q_conn_close(struct queue_conn *c)
{
    for (size_t i = 0; i < c->sources.count; i++) {
        c->dialect->finalize(&c->cached[i]);
        dr_free(c->cached[i].text);
    }
    dr_set_fini(&c->sources);
    c->dialect->close(c);
}
