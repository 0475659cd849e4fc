/* SPDX-License-Identifier: Apache-2.0 */
/* The queue's statements on PostgreSQL. Inside a transaction, those without an answer wait and
 * travel with the next one that has one. Connects again after a loss. One thread at a time. */
#include <string.h>
#include <unistr.h>

#include "base/backoff.h"
#include "engine/queue/db/link_private.h"
#include "engine/queue/shared.h"

constexpr size_t PENDING_BYTES_MAX = 1 << 20;
constexpr size_t BLOCK_BYTES = 4096;
constexpr int64_t RETRY_MS = 100;
constexpr int64_t SLOW_FAILURE_KEPT_MS = 1000;
constexpr int64_t BULK_SILENCE_S = 300;
constexpr int READ_TRIES = 3;

/* ---- texts ---- */

/* PostgreSQL takes only valid UTF-8, but a title may be cut inside a character and a path may be
 * anything. A byte that does not fit is stored as this plus its value, as are the bytes of these
 * code points themselves. */
constexpr int ESCAPES = 0x10FF00;
constexpr size_t ESCAPE_BYTES = 4;

static bool is_plain(const struct dr_value *v)
{
    return v->type != DR_V_TEXT ||
           (memchr(v->data, 0xF4, v->len) == nullptr && u8_check(v->data, v->len) == nullptr);
}

static size_t escape(const uint8_t *text, size_t bytes, uint8_t *out)
{
    size_t used = 0;
    for (size_t at = 0; at < bytes;) {
        ucs4_t code = 0;
        const int length = u8_mbtoucr(&code, text + at, bytes - at);
        const bool fits = length > 0 && code < ESCAPES + 0x80;
        used +=
            (size_t)u8_uctomb(out + used, fits ? code : (ucs4_t)ESCAPES + text[at], ESCAPE_BYTES);
        at += fits ? (size_t)length : 1;
    }
    return used;
}

static size_t unescape(uint8_t *text, size_t bytes)
{
    size_t used = 0;
    for (size_t at = 0; at < bytes;) {
        ucs4_t code = 0;
        const bool is_escape = text[at] == 0xF4 && u8_mbtoucr(&code, text + at, bytes - at) > 0 &&
                               code >= ESCAPES + 0x80;
        text[used++] = is_escape ? (uint8_t)(code - ESCAPES) : text[at];
        at += is_escape ? ESCAPE_BYTES : 1;
    }
    text[used] = '\0';
    return used;
}

/* Copies the value's bytes into the arena. */
static void keep_value(struct dr_arena *a, struct dr_value *v, bool is_sent)
{
    if (v->type != DR_V_TEXT && v->type != DR_V_BLOB) {
        return;
    }
    const bool needs_escapes = is_sent && !is_plain(v);
    uint8_t *copy = dr_arena_alloc(a, v->len * (needs_escapes ? ESCAPE_BYTES : 1) + 1);
    if (needs_escapes) {
        v->len = escape(v->data, v->len, copy);
    } else {
        memcpy(copy, v->data, v->len);
    }
    if (!is_sent && v->type == DR_V_TEXT) {
        v->len = unescape(copy, v->len);
    }
    v->data = copy;
}

/* ---- connecting ---- */

static void drop_pending(struct queue_link *link)
{
    link->pending_count = 0;
    link->pending_bytes = 0;
    dr_arena_destroy(link->arena);
    link->arena = nullptr;
}

void dr_q_link_disconnect(struct queue_conn *c)
{
    drop_pending(c->link);
    dr_sqldb_close(c->link->db);
    c->link->db = nullptr;
    c->link->is_in_transaction = false;
}

void dr_q_link_close(struct queue_conn *c)
{
    if (c->link != nullptr) {
        dr_q_link_disconnect(c);
        dr_free(c->link);
        c->link = nullptr;
    }
}

static enum dr_code say_unreachable(struct dr_err *err)
{
    dr_wrap(err, "the shared state is unreachable");
    if (err != nullptr) {
        err->code = DR_UNREACHABLE;
    }
    return DR_UNREACHABLE;
}

static enum dr_code try_connect(struct queue_conn *c, struct dr_err *err)
{
    enum dr_code rc = dr_sqldb_open(c->queue->state_url, &c->link->db, err);
    if (rc == DR_OK && dr_sqldb_info(c->link->db)->is_read_only) {
        dr_q_link_disconnect(c);
        rc = dr_fail(err, DR_UNREACHABLE, "%s is read-only; list the primary in the URL",
                     c->queue->db_path);
    }
    /* A login that has worked may be in the middle of a rotation. */
    const bool is_login_lost = c->link->was_connected && (rc == DR_DENIED || rc == DR_INPUT);
    if (rc == DR_UNREACHABLE || rc == DR_BUSY || is_login_lost) {
        return say_unreachable(err);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "the shared state");
    }
    return rc;
}

enum dr_code dr_q_link_connect(struct queue_conn *c, struct dr_err *err)
{
    if (c->link == nullptr) {
        c->link = dr_calloc(1, sizeof *c->link);
    }
    struct queue_link *link = c->link;
    if (link->db != nullptr && dr_sqldb_is_alive(link->db)) {
        return DR_OK;
    }
    dr_q_link_disconnect(c);
    link->down_since = link->down_since == 0 ? dr_mono_now() : link->down_since;
    /* A slow failure counts for a while, or each thread in line would wait for it again. */
    while (dr_mono_now() >= link->next_try_at) {
        const dr_mono_ms begin = dr_mono_now();
        const enum dr_code rc = try_connect(c, &link->down_err);
        const dr_mono_ms end = dr_mono_now();
        if (rc == DR_OK) {
            link->was_connected = true;
            link->down_since = 0;
            return DR_OK;
        }
        if (rc != DR_UNREACHABLE || !link->was_connected ||
            end - link->down_since >= DR_STATE_PATIENCE_MS) {
            link->next_try_at =
                end - begin >= SLOW_FAILURE_KEPT_MS ? end + SLOW_FAILURE_KEPT_MS : 0;
            break;
        }
        (void)dr_wait_ms(RETRY_MS, nullptr, nullptr);
    }
    if (err != nullptr) {
        *err = link->down_err;
    }
    return link->down_err.code;
}

/* ---- sending ---- */

static void add_pending(struct queue_link *link, const struct queue_statement *st,
                        const struct dr_value *value, unsigned count)
{
    if (link->arena == nullptr) {
        link->arena = dr_arena_create(BLOCK_BYTES);
    }
    struct dr_value *param = dr_arena_array(link->arena, count + 1, sizeof *param);
    const char *sql = st->source != nullptr ? st->text : dr_arena_strdup(link->arena, st->text);
    for (unsigned i = 0; i < count; i++) {
        param[i] = value[i];
        keep_value(link->arena, &param[i], true);
        link->pending_bytes += param[i].len;
    }
    link->pending[link->pending_count++] =
        (struct dr_sqldb_call){.sql = sql, .param = param, .param_count = count};
}

static enum dr_code send_pending(struct queue_conn *c, uint64_t *changed, struct dr_err *err)
{
    struct queue_link *link = c->link;
    link->pending[0].silence_s = link->is_in_transaction && link->is_bulk ? BULK_SILENCE_S : 0;
    enum dr_code rc = dr_sqldb_send(link->db, link->pending, link->pending_count, err);
    if (rc == DR_OK && changed != nullptr) {
        *changed += link->pending[link->pending_count - 1].affected;
    }
    drop_pending(link);
    if (rc == DR_UNREACHABLE || rc == DR_READONLY) { /* the latter: it is a standby by now */
        dr_q_link_disconnect(c);
        return say_unreachable(err);
    }
    return rc;
}

void dr_q_link_rollback(struct queue_conn *c)
{
    struct queue_link *link = c->link;
    drop_pending(link);
    if (link->is_in_transaction &&
        dr_sqldb_send(link->db, &(struct dr_sqldb_call){.sql = "ROLLBACK"}, 1, nullptr) != DR_OK) {
        dr_q_link_disconnect(c);
    }
    link->is_in_transaction = false;
}

/* All but SELECT, SET, SAVEPOINT, START, RELEASE and ROLLBACK. */
static bool is_write(const struct queue_statement *st)
{
    return st->text[0] != 'S' && st->text[0] != 'R';
}

static bool is_in_transaction(const struct queue_conn *c)
{
    return c->link != nullptr && c->link->is_in_transaction;
}

static enum dr_code add_statement(struct queue_statement *st, const struct dr_value *value,
                                  unsigned count, struct dr_err *err)
{
    struct queue_conn *c = st->conn;
    if (is_in_transaction(c)) {
        c->link->has_written = c->link->has_written || is_write(st);
        c->link->is_bulk = c->link->is_bulk || st->source == nullptr;
        add_pending(c->link, st, value, count);
        return DR_OK;
    }
    if (c == &c->queue->w) { /* a job has ignored the error that ended its transaction */
        return dr_fail(err, DR_UNREACHABLE, "the connection to the shared state was lost");
    }
    DR_TRY(dr_q_link_connect(c, err));
    add_pending(c->link, st, value, count);
    return DR_OK;
}

enum dr_code dr_q_link_run(struct queue_statement *st, const struct dr_value *value, unsigned count,
                           uint64_t *changed, struct dr_err *err)
{
    DR_TRY(add_statement(st, value, count, err));
    struct queue_link *link = st->conn->link;
    const bool is_full =
        link->pending_count == LINK_PENDING_MAX || link->pending_bytes >= PENDING_BYTES_MAX;
    link->is_bulk = link->is_bulk || is_full;
    return is_full || changed != nullptr || !link->is_in_transaction
               ? send_pending(st->conn, changed, err)
               : DR_OK;
}

/* ---- rows ---- */

/* The whole answer is kept, so that other statements can run while it is read. */
struct row {
    struct row *next;
    struct dr_value cell[];
};

struct rows {
    struct dr_arena *arena;
    struct row *first, *last, *present;
};

static enum dr_code keep_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct rows *rows = arg;
    if (rows->arena == nullptr) {
        rows->arena = dr_arena_create(BLOCK_BYTES);
    }
    struct row *row = dr_arena_alloc(rows->arena, sizeof *row + count * sizeof *value);
    for (uint32_t i = 0; i < count; i++) {
        row->cell[i] = value[i];
        keep_value(rows->arena, &row->cell[i], false);
    }
    row->next = nullptr;
    *(rows->last == nullptr ? &rows->first : &rows->last->next) = row;
    rows->last = row;
    return DR_OK;
}

static enum dr_code fetch(struct queue_statement *st, const struct dr_value *value, unsigned count,
                          bool *is_sent_out, struct dr_err *err)
{
    dr_q_link_reset(st);
    st->impl = dr_calloc(1, sizeof(struct rows));
    enum dr_code rc = add_statement(st, value, count, err);
    *is_sent_out = rc == DR_OK;
    DR_TRY(rc);
    struct queue_link *link = st->conn->link;
    link->pending[link->pending_count - 1].row = keep_row;
    link->pending[link->pending_count - 1].arg = st->impl;
    return send_pending(st->conn, nullptr, err);
}

enum dr_code dr_q_link_start(struct queue_statement *st, const struct dr_value *value,
                             unsigned count, struct dr_err *err)
{
    const bool can_repeat = !is_in_transaction(st->conn) && !is_write(st);
    const dr_mono_ms until = dr_mono_now() + DR_STATE_PATIENCE_MS;
    for (int tries = 1;; tries++) {
        bool is_sent = false;
        enum dr_code rc = fetch(st, value, count, &is_sent, err);
        if (rc != DR_UNREACHABLE || !is_sent || !can_repeat || tries == READ_TRIES ||
            dr_mono_now() >= until) {
            return rc;
        }
        dr_err_clear(err);
    }
}

enum dr_code dr_q_link_step(struct queue_statement *st, bool *has_row_out, struct dr_err *err)
{
    struct rows *rows = st->impl;
    rows->present = rows->first;
    *has_row_out = rows->present != nullptr;
    rows->first = *has_row_out ? rows->present->next : nullptr;
    return DR_OK;
}

struct dr_value dr_q_link_column(struct queue_statement *st, int column)
{
    return ((const struct rows *)st->impl)->present->cell[column];
}

void dr_q_link_reset(struct queue_statement *st)
{
    struct rows *rows = st->impl;
    if (rows != nullptr) {
        dr_arena_destroy(rows->arena);
        dr_free(rows);
        st->impl = nullptr;
    }
}
