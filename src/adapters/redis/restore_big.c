/* SPDX-License-Identifier: Apache-2.0 */
/* Restores a big key: builds it piece by piece under a temporary name, reads it back, and only then
 * gives it its own name. Each piece renews an expiry, so a restore that dies leaves nothing for
 * long. The name follows from the item, so the next try removes what the last one left. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "adapters/redis/restore_private.h"
#include "base/fault.h"

#define TEMPORARY_MS_TEXT "600000"
constexpr int64_t TEMPORARY_MS = 600000;
constexpr int FIXED_WORDS = 8;

struct building {
    struct redis_restoring *run;
    struct redis_entry *e;
    struct redis_node *n;
    const struct redis_big_type *type;
    struct dr_item name;
    struct dr_arena *arena; /* for the commands of one transaction */
    struct redis_limits wanted;
    struct redis_digest whole,
        lasting;           /* of the archived value: all of it, and up to the horizon */
    uint64_t raw_bytes;    /* of the pieces written */
    uint64_t string_bytes; /* of a string, written */
    int64_t horizon_ms;    /* fields that expire earlier may be gone before they are read back */
    /* The open transaction. */
    size_t commands;
    const char **argv;
    size_t *bytes;
    int argc;
    enum dr_code sending;
};

/* ---- transactions ---- */

static void add_word(struct building *b, struct dr_span word)
{
    b->argv[b->argc] = word.at;
    b->bytes[b->argc++] = word.bytes;
}

static void add_text(struct building *b, const char *text)
{
    add_word(b, (struct dr_span){text, strlen(text)});
}

static void add_key(struct building *b, const struct dr_item *key)
{
    add_word(b, (struct dr_span){key->key, key->key_len});
}

static void begin_command(struct building *b, const char *command)
{
    add_text(b, command);
    add_key(b, &b->name);
}

/* A failure sticks, and is returned by commit. */
static void end_command(struct building *b, struct dr_err *err)
{
    if (b->sending == DR_OK) {
        b->sending = redis_append(b->n, b->argc, b->argv, b->bytes, err);
    }
    b->commands++;
    b->argc = 0;
}

static void send_command(struct building *b, const char *command, const char *argument,
                         struct dr_err *err)
{
    begin_command(b, command);
    if (argument != nullptr) {
        add_text(b, argument);
    }
    end_command(b, err);
}

static void begin_transaction(struct building *b, size_t words, struct dr_err *err)
{
    dr_arena_reset(b->arena);
    b->argv = dr_arena_array(b->arena, words + FIXED_WORDS, sizeof *b->argv);
    b->bytes = dr_arena_array(b->arena, words + FIXED_WORDS, sizeof *b->bytes);
    b->commands = 0;
    b->argc = 0;
    b->sending = DR_OK;
    add_text(b, "MULTI");
    end_command(b, err);
}

static const redisReply *find_error(const redisReply *r)
{
    for (size_t i = 0; r->type == REDIS_REPLY_ARRAY && i < r->elements; i++) {
        if (r->element[i]->type == REDIS_REPLY_ERROR) {
            return r->element[i];
        }
    }
    return r->type == REDIS_REPLY_ERROR ? r : nullptr;
}

static enum dr_code fail_modified(const struct building *b, struct dr_err *err)
{
    b->run->s->is_table_fresh = false;
    return dr_fail(err, DR_BUSY,
                   "redis %s: a big key was disturbed while it was put together, or its slot is "
                   "being moved",
                   b->n->name);
}

/* DR_STOPPED: the entry is settled as a misfit. */
static enum dr_code judge_error(struct building *b, const redisReply *r, struct dr_err *err)
{
    if (redis_is_error(r, "MOVED ") || redis_is_error(r, "ASK ")) {
        return fail_modified(b, err);
    }
    if (redis_is_error(r, "ERR no such key")) {
        return dr_fail(err, DR_NOT_FOUND, "redis %s: a big key vanished while it was put together",
                       b->n->name);
    }
    DR_TRY(redis_is_unknown_command(r) /* the rights were checked, but for HPEXPIREAT */
               ? redis_reject(b->run, b->e, DR_REJECT_REFUSED,
                              "fields of the hash expire, which this server cannot do", err)
               : redis_judge_refusal(b->run, b->e, b->n, r, b->type->write_command, err));
    return DR_STOPPED;
}

/* *exec_out is the caller's. */
static enum dr_code commit(struct building *b, redisReply **exec_out, struct dr_err *err)
{
    DR_AUTO(reply) redisReply *refusal = nullptr;
    add_text(b, "EXEC");
    end_command(b, err);
    *exec_out = nullptr;
    if (b->sending != DR_OK) {
        return b->sending;
    }
    redis_flush(b->n);
    if (dr_fault_pass(REDIS_POINT_RESTORE_SENT, err) != DR_OK) {
        redis_node_drop(b->n);
        return dr_fail(err, DR_UNKNOWN, "redis: a change was sent, but its reply was not read");
    }
    b->n->watch_token = 0;
    DR_TRY(redis_receive_transaction(b->n, b->commands, &refusal, exec_out, err));
    const redisReply *error = refusal != nullptr ? refusal : find_error(*exec_out);
    if (error != nullptr) {
        DR_TRY(judge_error(b, error, err));
    } else if ((*exec_out)->type != REDIS_REPLY_ARRAY) {
        return fail_modified(b, err);
    }
    return DR_OK;
}

/* ---- pieces ---- */

static void send_chunks(struct building *b, struct dr_span piece, struct dr_err *err)
{
    char offset[24];
    struct dr_element e;
    if (b->string_bytes ==
        0) { /* the last byte first: a growing string is copied again and again */
        (void)snprintf(offset, sizeof offset, "%" PRIu64, b->wanted.string_bytes - 1);
        begin_command(b, "SETRANGE");
        add_text(b, offset);
        add_text(b, " ");
        end_command(b, err);
    }
    while (dr_element_next(&piece, &e)) {
        const struct dr_span chunk = dr_element_string(&e);
        (void)snprintf(offset, sizeof offset, "%" PRIu64, b->string_bytes);
        begin_command(b, "SETRANGE");
        add_text(b, offset);
        add_word(b, chunk);
        end_command(b, err);
        b->string_bytes += chunk.bytes;
    }
}

static void send_entries(struct building *b, struct dr_span piece, struct dr_err *err)
{
    struct dr_element e;
    while (dr_element_next(&piece, &e)) {
        const struct dr_span id = dr_element_string(&e);
        begin_command(b, id.bytes > 0 ? "XADD" : "XSETID");
        if (id.bytes > 0) {
            add_word(b, id);
            while (e.strings.bytes > 0) {
                add_word(b, dr_element_string(&e));
            }
        } else {
            add_word(b, dr_element_string(&e));
            add_text(b, "ENTRIESADDED");
            add_word(b, dr_element_string(&e));
            add_text(b, "MAXDELETEDID");
            add_word(b, dr_element_string(&e));
        }
        end_command(b, err);
    }
}

static void send_members(struct building *b, struct dr_span piece, struct dr_err *err)
{
    struct dr_element e;
    begin_command(b, b->type->write_command);
    while (dr_element_next(&piece, &e)) {
        const struct dr_span first = dr_element_string(&e);
        if (b->type->kind == REDIS_BIG_ZSET) {
            add_word(b, dr_element_string(&e));
        }
        add_word(b, first);
        if (b->type->kind == REDIS_BIG_HASH) {
            add_word(b, dr_element_string(&e));
        }
    }
    end_command(b, err);
}

static void send_field_expiries(struct building *b, struct dr_span piece, struct dr_err *err)
{
    struct dr_element e;
    while (dr_element_next(&piece, &e)) {
        if (e.string_count > b->type->strings) {
            const struct dr_span field = dr_element_string(&e);
            (void)dr_element_string(&e);
            begin_command(b, "HPEXPIREAT");
            add_word(b, dr_element_string(&e));
            add_text(b, "FIELDS");
            add_text(b, "1");
            add_word(b, field);
            end_command(b, err);
        }
    }
}

static enum dr_code send_piece(struct building *b, struct dr_span piece, struct dr_err *err)
{
    DR_AUTO(reply) redisReply *exec = nullptr;
    size_t words = 0;
    struct dr_element e;
    for (struct dr_span rest = piece; dr_element_next(&rest, &e);) {
        words += e.string_count;
    }
    begin_transaction(b, words, err);
    if (b->type->kind == REDIS_BIG_STRING) {
        send_chunks(b, piece, err);
    } else if (b->type->kind == REDIS_BIG_STREAM) {
        send_entries(b, piece, err);
    } else {
        send_members(b, piece, err);
    }
    if (b->type->kind == REDIS_BIG_HASH) {
        send_field_expiries(b, piece, err);
    }
    send_command(b, "PEXPIRE", TEMPORARY_MS_TEXT, err);
    return commit(b, &exec, err);
}

/* DR_STOPPED: there is no room for the rest of the key, and the entry is settled. */
static enum dr_code check_room(struct building *b, struct dr_err *err)
{
    const struct redis_entry *e = b->e;
    const double done = b->string_bytes > 0 ? 1 : (double)b->raw_bytes / (double)e->value.big.bytes;
    const uint64_t need = (uint64_t)((double)e->memory_bytes * (1 - done)) + REDIS_PIECE_BYTES +
                          2 * b->wanted.argument_bytes + redis_room_growth(b->n, 1, 1);
    if (b->raw_bytes == 0 || b->n->room.kind != REDIS_ROOM_UNLIMITED) {
        DR_TRY(redis_room_read(b->run->s, b->n, err));
    }
    if (!b->run->is_dry_run) {
        DR_TRY(redis_room_await(b->run->s, b->n, need, err));
    }
    if (redis_room_spare(b->n) >= need) {
        return DR_OK;
    }
    DR_TRY(redis_reject_for_room(b->run, b->e, need, err));
    return DR_STOPPED;
}

static enum dr_code write_piece(void *arg, struct dr_span piece, struct dr_err *err)
{
    static const char *size_words[] = {"DBSIZE"};
    struct building *b = arg;
    DR_AUTO(reply) redisReply *before = nullptr;
    DR_AUTO(reply) redisReply *after = nullptr;
    DR_TRY(b->raw_bytes > 0 ? check_room(b, err) : DR_OK);
    const bool is_blind = b->n->room.kind == REDIS_ROOM_UNKNOWN;
    if (is_blind) {
        DR_TRY(redis_ask(b->n, &before, err, 1, size_words));
    }
    DR_TRY(send_piece(b, piece, err));
    if (is_blind) {
        DR_TRY(redis_ask(b->n, &after, err, 1, size_words));
        redis_room_note_sizes(b->n, before, after, 0);
    }
    b->raw_bytes += piece.bytes;
    return DR_OK;
}

/* ---- the whole key ---- */

static enum dr_code send_alone(struct building *b, const char *command, struct dr_err *err)
{
    struct redis_call *call = nullptr;
    DR_TRY(redis_ask_each(b->run->s, b->run->node, REDIS_WORDS(command, REDIS_THE_KEY), &b->name, 1,
                          &call, err));
    enum dr_code rc = DR_OK;
    if (call->reply->type == REDIS_REPLY_ERROR) {
        rc = redis_fail_reply(call->to, call->reply, command, err);
    } else if (call->to != b->n && strcmp(command, "WATCH") == 0) {
        rc = fail_modified(b, err);
    }
    redis_calls_free(call, 1);
    return rc;
}

static const char *unlink_command(const struct building *b)
{
    return b->run->s->lacks_unlink ? "DEL" : "UNLINK";
}

/* Settles the entry if its key exists, unless that is to be overwritten. */
static enum dr_code judge_existing(struct building *b, struct dr_err *err)
{
    struct redis_restoring *run = b->run;
    enum redis_verdict verdict = REDIS_ABSENT;
    DR_TRY(redis_big_compare(run->s, run->node, b->e->item, &b->e->value, b->horizon_ms, &verdict,
                             err));
    if (verdict == REDIS_UNCHANGED) {
        redis_settle(b->e, &run->tally->same);
    } else if (verdict == REDIS_CHANGED && !run->overwrite) {
        DR_TRY(redis_reject_taken(run, b->e, err));
    }
    return DR_OK;
}

/* One transaction sets the final expiry and the name. If the name is taken, it removes the copy. */
static enum dr_code publish(struct building *b, bool *is_renamed_out, struct dr_err *err)
{
    const bool is_relative = b->run->s->lacks_pexpiretime;
    const int64_t expires_ms = b->e->value.expires_ms;
    char time[24];
    DR_AUTO(reply) redisReply *exec = nullptr;
    begin_transaction(b, 0, err);
    (void)snprintf(time, sizeof time, "%" PRId64, expires_ms - (is_relative ? dr_wall_now() : 0));
    if (b->run->overwrite) {
        add_text(b, unlink_command(b));
        add_key(b, b->e->item);
        end_command(b, err);
    }
    send_command(b,
                 expires_ms < 0 ? "PERSIST"
                 : is_relative  ? "PEXPIRE"
                                : "PEXPIREAT",
                 expires_ms < 0 ? nullptr : time, err);
    begin_command(b, "RENAMENX");
    add_key(b, b->e->item);
    end_command(b, err);
    send_command(b, unlink_command(b), nullptr, err);
    enum dr_code rc = commit(b, &exec, err);
    *is_renamed_out = rc == DR_OK && exec != nullptr && exec->elements >= 2 &&
                      exec->element[exec->elements - 2]->integer == 1;
    return rc;
}

static enum dr_code verify_and_publish(struct building *b, struct dr_err *err)
{
    struct redis_restoring *run = b->run;
    bool is_equal = false;
    bool is_renamed = false;
    enum dr_code rc = send_alone(b, "WATCH", err);
    b->n->watch_token = REDIS_WATCH_STRAY;
    DR_TRY(rc);
    DR_TRY(redis_big_has_contents(run->s, run->node, &b->name, &b->e->value, b->horizon_ms,
                                  &is_equal, err));
    if (!is_equal) {
        return redis_reject(run, b->e, DR_REJECT_ALTERED,
                            "the key was not read back as it was written", err);
    }
    dr_fault_point("store.redis.restore.built");
    rc = b->n->watch_token == REDIS_WATCH_STRAY ? publish(b, &is_renamed, err)
                                                : fail_modified(b, err);
    if (rc == DR_OK && is_renamed) {
        redis_settle(b->e, &run->tally->restored);
    } else if (rc == DR_OK) {
        DR_TRY(judge_existing(b, err));
    } else if (rc == DR_NOT_FOUND) { /* the key, or its last field, has expired meanwhile */
        run->tally->expired++;
        redis_settle(b->e, &run->tally->same);
        rc = DR_OK;
    }
    return rc == DR_OK && b->e->state != REDIS_SETTLED ? fail_modified(b, err) : rc;
}

static enum dr_code write_and_publish(struct building *b, struct dr_err *err)
{
    DR_TRY(send_alone(b, unlink_command(b), err));
    DR_TRY(check_room(b, err));
    enum dr_code rc = redis_pieces_visit(&b->e->value, b->run->parts, write_piece, b, err);
    rc = rc == DR_NOT_FOUND ? fail_modified(b, err) : rc;
    DR_TRY(rc);
    return verify_and_publish(b, err);
}

static enum dr_code build(struct building *b, struct dr_err *err)
{
    struct dr_err ignored;
    enum dr_code rc = write_and_publish(b, err);
    if (b->n->c != nullptr && send_alone(b, unlink_command(b), &ignored) != DR_OK) {
        redis_node_drop(b->n); /* what is left expires */
    }
    return rc;
}

static enum dr_code measure_piece(void *arg, struct dr_span piece, struct dr_err *err)
{
    struct building *b = arg;
    redis_piece_measure(b->type, piece, &b->wanted);
    redis_digest_add(&b->whole, b->type, 0, piece);
    redis_digest_add(&b->lasting, b->type, b->horizon_ms, piece);
    return DR_OK;
}

/* Reads the archived value once. From then on the entry's digest ends at the horizon. */
static enum dr_code measure(struct building *b, struct dr_err *err)
{
    struct redis_value *v = &b->e->value;
    struct dr_err why;
    enum dr_code rc = redis_pieces_visit(v, b->run->parts, measure_piece, b, &why);
    if (rc == DR_OK && !redis_digest_same(&b->whole, &v->big.digest)) {
        rc = dr_fail(&why, DR_CORRUPT, "the archived parts of this key do not belong together");
    }
    v->big.digest = b->lasting;
    if (rc == DR_CORRUPT) {
        return redis_reject(b->run, b->e, DR_REJECT_DAMAGED, why.msg, err);
    }
    return rc == DR_OK ? DR_OK : dr_fail_as(err, rc, &why);
}

/* Settles the entry if it is damaged, there already, or beyond the server's limits. */
static enum dr_code prepare(struct building *b, struct dr_err *err)
{
    struct redis_restoring *run = b->run;
    int64_t now_ms = 0;
    DR_TRY(redis_read_clock(run->s, b->n, &now_ms, err));
    b->horizon_ms = (now_ms == REDIS_CLOCK_UNKNOWN ? dr_wall_now() : now_ms) + TEMPORARY_MS;
    DR_TRY(measure(b, err));
    if (b->e->state != REDIS_SETTLED) {
        DR_TRY(judge_existing(b, err));
    }
    if (b->e->state == REDIS_SETTLED) {
        return DR_OK;
    }
    DR_TRY(redis_check_piece_rights(run->s, run->node, b->e->item, b->type, err));
    return redis_reject_beyond_limits(run, b->e, b->wanted, err);
}

static enum dr_code restore_key(struct redis_restoring *run, struct redis_entry *e,
                                struct building *b, struct dr_err *err)
{
    const uint64_t number = e->value.big.digest.low;
    DR_TRY(prepare(b, err));
    if (e->state == REDIS_SETTLED) {
        return DR_OK;
    }
    if (run->is_dry_run) {
        DR_TRY(check_room(b, err));
        b->n->room.promised_bytes += e->memory_bytes;
        redis_settle(e, &run->tally->restored);
        return DR_OK;
    }
    DR_TRY(redis_temporary_name(run->s, e->item, "restore", number, &b->name, err));
    return build(b, err);
}

enum dr_code redis_restore_big(struct redis_restoring *run, struct redis_entry *e,
                               struct dr_err *err)
{
    struct building b = {.run = run,
                         .e = e,
                         .n = e->node,
                         .type = redis_big_type_of(e->value.type, e->value.type_bytes),
                         .arena = dr_arena_create(REDIS_PIECE_BYTES)};
    enum dr_code rc = restore_key(run, e, &b, err);
    dr_arena_destroy(b.arena);
    return rc == DR_STOPPED && e->state == REDIS_SETTLED ? DR_OK : rc;
}
