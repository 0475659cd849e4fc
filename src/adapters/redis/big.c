/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a big key into an item, and compares a key with such an item.
 *
 * The key may change while it is read. That does no harm: it is erased only if a second reading,
 * under WATCH, gives the same digest. */
#include <string.h>

#include "adapters/redis/big_private.h"
#include "base/redact.h"
#include "base/words.h"

constexpr size_t PART_BYTES = 4 * 1024 * 1024;
/* it has to fit into a frame of the archive, which holds 256 MiB */
constexpr int ELEMENT_MIB_MAX = 240;
constexpr size_t SHOWN_KEY_BYTES = 200;

enum dr_code redis_read_expiry(struct redis_store *s, const char *node, const struct dr_item *key,
                               int64_t *expires_ms_out, struct dr_err *err)
{
    for (;;) { /* twice where a server turns out to lack PEXPIRETIME */
        const bool is_relative = s->lacks_pexpiretime;
        const char *command = is_relative ? "PTTL" : "PEXPIRETIME";
        struct redis_call *call = nullptr;
        DR_TRY(redis_ask_each(s, node, REDIS_WORDS(command, REDIS_THE_KEY), key, 1, &call, err));
        const redisReply *r = call->reply;
        const bool is_repeated = !is_relative && redis_is_unknown_command(r);
        *expires_ms_out = r->integer + (is_relative && r->integer >= 0 ? dr_wall_now() : 0);
        enum dr_code rc = DR_OK;
        if (r->type != REDIS_REPLY_INTEGER && !is_repeated) {
            rc = redis_fail_reply(call->to, r, command, err);
        }
        redis_calls_free(call, 1);
        if (!is_repeated) {
            return rc;
        }
        s->lacks_pexpiretime = true;
    }
}

/* ---- comparing ---- */

struct comparison {
    const struct redis_big_type *type;
    int64_t horizon_ms;
    const struct redis_digest *was;
    struct redis_digest is;
};

static enum dr_code compare_piece(void *arg, struct dr_span piece, struct dr_err *err)
{
    struct comparison *c = arg;
    redis_digest_add(&c->is, c->type, c->horizon_ms, piece);
    return c->is.elements > c->was->elements ? DR_STOPPED : DR_OK;
}

enum dr_code redis_big_has_contents(struct redis_store *s, const char *node,
                                    const struct dr_item *key, const struct redis_value *was,
                                    int64_t horizon_ms, bool *has_out, struct dr_err *err)
{
    struct comparison c = {.type = redis_big_type_of(was->type, was->type_bytes),
                           .horizon_ms = horizon_ms,
                           .was = &was->big.digest};
    enum dr_code rc = c.type == nullptr
                          ? dr_fail(err, DR_CORRUPT, "redis: an archived key has an unknown type")
                          : redis_big_read(s, node, key, c.type, compare_piece, &c, err);
    *has_out = rc == DR_OK && redis_digest_same(&c.is, c.was);
    return rc == DR_STOPPED ? DR_OK : rc;
}

enum dr_code redis_big_compare(struct redis_store *s, const char *node, const struct dr_item *key,
                               const struct redis_value *was, int64_t horizon_ms,
                               enum redis_verdict *out, struct dr_err *err)
{
    struct redis_value is = {};
    bool is_same = false;
    enum dr_code rc = redis_read_expiry(s, node, key, &is.expires_ms, err);
    if (rc == DR_OK && is.expires_ms != -2 && redis_expiry_same(s, was, &is)) {
        rc = redis_big_has_contents(s, node, key, was, horizon_ms, &is_same, err);
    }
    *out = is.expires_ms == -2 ? REDIS_ABSENT : is_same ? REDIS_UNCHANGED : REDIS_CHANGED;
    return rc;
}

/* ---- archiving ---- */

struct taking {
    const struct redis_big_type *type;
    const struct dr_parts *parts; /* NULL: the item holds everything */
    struct dr_str pieces;         /* those that are in no part yet */
    struct redis_value value;
    struct redis_limits wanted;
};

static enum dr_code store_part(struct taking *t, struct dr_err *err)
{
    struct redis_big *big = &t->value.big;
    uint64_t number = 0;
    enum dr_code rc = t->parts->put(t->parts->arg, t->pieces.data, t->pieces.len, &number, err);
    big->first_part = big->part_count == 0 ? number : big->first_part;
    big->part_count++;
    dr_str_clear(&t->pieces);
    return rc;
}

static enum dr_code keep_piece(void *arg, struct dr_span piece, struct dr_err *err)
{
    struct taking *t = arg;
    if (piece.bytes > (size_t)ELEMENT_MIB_MAX << 20) {
        return dr_fail(err, DR_REFUSED, "one of its elements is longer than %d MiB",
                       ELEMENT_MIB_MAX);
    }
    const bool is_full = t->pieces.len > 0 && t->pieces.len + piece.bytes >= PART_BYTES;
    enum dr_code rc = is_full && t->parts != nullptr ? store_part(t, err) : DR_OK;
    dr_str_addn(&t->pieces, piece.at, piece.bytes);
    t->value.big.bytes += piece.bytes;
    redis_digest_add(&t->value.big.digest, t->type, 0, piece);
    redis_piece_measure(t->type, piece, &t->wanted);
    return rc;
}

/* Whether a number of XINFO STREAM is one that adding the entries brings back. Whatever else a
 * server reports must be as in a new stream. */
static bool is_rebuilt(const char *name, long long value)
{
    constexpr long long IDEMPOTENCY_DEFAULT = 100;
    if (dr_is_listed(name, "idmp-duration idmp-maxsize")) {
        return value == IDEMPOTENCY_DEFAULT;
    }
    return value == 0 ||
           dr_is_listed(name, "length entries-added radix-tree-keys radix-tree-nodes");
}

static bool has_only_entries(const redisReply *info)
{
    for (size_t i = 0; i + 1 < info->elements; i += 2) {
        const redisReply *value = info->element[i + 1];
        if (value->type == REDIS_REPLY_INTEGER &&
            !is_rebuilt(dr_or_empty(info->element[i]->str), value->integer)) {
            return false;
        }
    }
    return true;
}

/* No command creates an empty stream, or its consumer groups and producers exactly as they were. */
static enum dr_code is_simple_stream(struct redis_store *s, const char *node,
                                     const struct dr_item *key, bool *is_out, struct dr_err *err)
{
    struct redis_call *call = nullptr;
    enum dr_code rc =
        redis_ask_each(s, node, REDIS_WORDS("XINFO", "STREAM", REDIS_THE_KEY), key, 1, &call, err);
    *is_out = rc == DR_OK && has_only_entries(call->reply) &&
              redis_reply_number(call->reply, "length") > 0 &&
              redis_reply_number(call->reply, "entries-added") > 0; /* from 7.0 on */
    redis_calls_free(call, 1);
    return rc;
}

static enum dr_code may_use_pieces(struct redis_store *s, const char *node,
                                   const struct dr_item *key, const struct redis_big_type *type,
                                   bool *may_out, struct dr_err *err)
{
    *may_out = false;
    if (type == nullptr || s->has_proxy) {
        return DR_OK;
    }
    enum dr_code rc = redis_check_piece_rights(s, node, key, type, err);
    *may_out = rc == DR_OK;
    if (rc == DR_OK && type->kind == REDIS_BIG_STREAM) {
        return is_simple_stream(s, node, key, may_out, err);
    }
    return rc == DR_DENIED ? DR_OK : rc;
}

void redis_explain_kept(const struct dr_item *key, struct dr_err *err)
{
    char shown[SHOWN_KEY_BYTES + 1] = "";
    for (size_t i = 0; i < key->key_len && i < SHOWN_KEY_BYTES; i++) {
        const char c = ((const char *)key->key)[i];
        shown[i] = c < ' ' || c > '~' ? '?' : c;
    }
    dr_wrap(err,
            "the key %s is not deleted, because a rollback could not put it back (--irreversible "
            "deletes it without an archive)",
            dr_redact(shown));
    (void)dr_withhold(err, shown, DR_OK);
}

static enum dr_code add_item(struct taking *t, const struct dr_item *key, struct dr_batch *batch,
                             struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    t->value.payload = t->pieces.data;
    t->value.payload_bytes = t->pieces.len;
    redis_value_encode(&t->value, &text);
    return dr_batch_add(batch, key->key, key->key_len, text.data, text.len, err);
}

static enum dr_code read_pieces(struct redis_store *s, const char *node, const struct dr_item *key,
                                struct taking *t, struct dr_batch *batch, struct dr_err *err)
{
    DR_TRY(redis_big_read(s, node, key, t->type, keep_piece, t, err));
    DR_TRY(redis_check_limits(s, node, key, t->wanted, err));
    DR_TRY(redis_read_expiry(s, node, key, &t->value.expires_ms, err));
    return t->pieces.len > 0 && t->value.expires_ms != -2 ? add_item(t, key, batch, err) : DR_OK;
}

enum dr_code redis_big_take(struct redis_store *s, const struct dr_range *range,
                            const struct dr_item *key, const char *type, struct dr_batch *batch,
                            bool *needs_whole_out, struct dr_err *err)
{
    const char *node = range->node;
    struct taking t = {
        .type = redis_big_type_of(type, strlen(type)),
        .parts = range->parts != nullptr && range->parts->put != nullptr ? range->parts : nullptr,
        .value = {.is_big = true, .type = type, .type_bytes = strlen(type)}};
    bool may_use = false;
    enum dr_code rc = may_use_pieces(s, node, key, t.type, &may_use, err);
    *needs_whole_out = !may_use;
    DR_TRY(rc);
    if (!may_use) {
        return DR_OK;
    }
    rc = read_pieces(s, node, key, &t, batch, err);
    if (rc == DR_REFUSED) {
        redis_explain_kept(key, err);
    }
    dr_str_fini(&t.pieces);
    return rc;
}
