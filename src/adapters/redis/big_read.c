/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a big key page by page, and turns the replies into pieces. The size of a page follows the
 * size of the elements that came last. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/redis/big_private.h"

constexpr int PAGE_FIRST = 4;
constexpr int PAGE_MAX = REDIS_PIECE_ELEMENTS;
constexpr int PAGE_GROWTH = 2;
constexpr size_t TEXT_BYTES = 48;

struct reading {
    struct redis_store *s;
    const char *node;
    const struct dr_item *key;
    const struct redis_big_type *type;
    redis_piece_visitor visit;
    void *arg;
    struct dr_str piece;
    uint64_t elements, bytes; /* so far */
    uint64_t page_elements;
    char cursor[TEXT_BYTES]; /* of a scan, or where a stream goes on */
    bool is_end;
};

static enum dr_code exchange(const struct reading *r, struct redis_call *call, struct dr_err *err)
{
    call->slot = redis_slot_of(r->s, r->key->key, r->key->key_len);
    return redis_exchange(r->s, r->node, call, 1, nullptr, err);
}

/* The key is the word that is NULL. No memory is taken: a key may have millions of pages. */
static enum dr_code ask(const struct reading *r, int argc, const char **argv,
                        struct redis_call *out, struct dr_err *err)
{
    size_t bytes[REDIS_TRIAL_WORDS_MAX];
    for (int i = 0; i < argc; i++) {
        bytes[i] = argv[i] == nullptr ? r->key->key_len : strlen(argv[i]);
        argv[i] = argv[i] == nullptr ? r->key->key : argv[i];
    }
    struct redis_call call = {.argc = argc, .argv = argv, .bytes = bytes};
    enum dr_code rc = exchange(r, &call, err);
    *out = (struct redis_call){.reply = call.reply, .to = call.to};
    return rc;
}

static enum dr_code flush_piece(struct reading *r, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    if (r->piece.len > 0) {
        rc = r->visit(r->arg, (struct dr_span){r->piece.data, r->piece.len}, err);
    }
    dr_str_clear(&r->piece);
    return rc;
}

static enum dr_code begin_element(struct reading *r, size_t string_count, size_t bytes,
                                  struct dr_err *err)
{
    enum dr_code rc = r->piece.len + bytes > REDIS_PIECE_BYTES ? flush_piece(r, err) : DR_OK;
    dr_element_begin(&r->piece, string_count);
    r->elements++;
    r->bytes += bytes;
    return rc;
}

static void add_text(struct reading *r, const char *text)
{
    dr_element_add(&r->piece, text, strlen(text));
}

static bool is_list_of_strings(const redisReply *list, size_t multiple)
{
    bool is_right = list->type == REDIS_REPLY_ARRAY && list->elements % multiple == 0;
    for (size_t i = 0; is_right && i < list->elements; i++) {
        is_right = list->element[i]->type == REDIS_REPLY_STRING;
    }
    return is_right;
}

static bool is_pair(const redisReply *r)
{
    return r->type == REDIS_REPLY_ARRAY && r->elements == 2 &&
           r->element[0]->type == REDIS_REPLY_STRING;
}

static enum dr_code fail_page(const struct reading *r, const struct redis_call *c,
                              struct dr_err *err)
{
    return redis_fail_reply(c->to, c->reply, r->type->read_command, err);
}

/* ---- the elements of a page ---- */

/* Servers print scores differently. Adding 0 turns -0 into 0, as some of them do. */
static void add_score(struct reading *r, const redisReply *score)
{
    char text[TEXT_BYTES];
    (void)snprintf(text, sizeof text, "%.17g", strtod(score->str, nullptr) + 0.0);
    add_text(r, text);
}

/* `expiries` is NULL, or has a number for each element. */
static enum dr_code add_elements(struct reading *r, const redisReply *list,
                                 const redisReply *expiries, struct dr_err *err)
{
    const size_t strings = r->type->strings;
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < list->elements; i += strings) {
        const redisReply *first = list->element[i];
        const redisReply *second = strings > 1 ? list->element[i + 1] : nullptr;
        const long long expiry = expiries == nullptr ? -1 : expiries->element[i / strings]->integer;
        rc =
            begin_element(r, strings + (expiry >= 0), first->len + (second ? second->len : 0), err);
        dr_element_add(&r->piece, first->str, first->len);
        if (second != nullptr && r->type->kind == REDIS_BIG_ZSET) {
            add_score(r, second);
        } else if (second != nullptr) {
            dr_element_add(&r->piece, second->str, second->len);
        }
        if (expiry >= 0) {
            char text[TEXT_BYTES];
            (void)snprintf(text, sizeof text, "%lld", expiry);
            add_text(r, text);
        }
    }
    return rc;
}

/* From Redis 7.4 and Valkey 9 on, each field of a hash may have an expiry. */
static enum dr_code add_fields(struct reading *r, const redisReply *list, struct dr_err *err)
{
    constexpr int FIXED_WORDS = 4;
    const size_t fields = list->elements / 2;
    char count[TEXT_BYTES];
    (void)snprintf(count, sizeof count, "%zu", fields);
    struct redis_call c = {.argc = (int)(FIXED_WORDS + fields),
                           .argv = dr_calloc(FIXED_WORDS + fields, sizeof *c.argv),
                           .bytes = dr_calloc(FIXED_WORDS + fields, sizeof *c.bytes)};
    const char *fixed[FIXED_WORDS] = {"HPEXPIRETIME", r->key->key, "FIELDS", count};
    for (size_t i = 0; i < FIXED_WORDS + fields; i++) {
        const redisReply *field = i < FIXED_WORDS ? nullptr : list->element[2 * (i - FIXED_WORDS)];
        c.argv[i] = i < FIXED_WORDS ? fixed[i] : field->str;
        c.bytes[i] = i >= FIXED_WORDS ? field->len : i == 1 ? r->key->key_len : strlen(fixed[i]);
    }
    enum dr_code rc = exchange(r, &c, err);
    if (rc == DR_OK && c.reply->type == REDIS_REPLY_ARRAY && c.reply->elements == fields) {
        rc = add_elements(r, list, c.reply, err);
    } else if (rc == DR_OK && redis_is_unknown_command(c.reply)) {
        r->s->lacks_field_expiry = true;
        rc = add_elements(r, list, nullptr, err);
    } else if (rc == DR_OK && !redis_is_error(c.reply, "WRONGTYPE")) {
        rc = redis_fail_reply(c.to, c.reply, "HPEXPIRETIME", err);
    }
    redis_calls_free(&c, 1);
    dr_free(c.argv);
    dr_free(c.bytes);
    return rc;
}

static enum dr_code add_entry(struct reading *r, const redisReply *id, const redisReply *list,
                              struct dr_err *err)
{
    size_t bytes = id->len;
    for (size_t i = 0; i < list->elements; i++) {
        bytes += list->element[i]->len;
    }
    enum dr_code rc = begin_element(r, 1 + list->elements, bytes, err);
    dr_element_add(&r->piece, id->str, id->len);
    for (size_t i = 0; i < list->elements; i++) {
        dr_element_add(&r->piece, list->element[i]->str, list->element[i]->len);
    }
    (void)snprintf(r->cursor, sizeof r->cursor, "(%s", id->str);
    return rc;
}

/* ---- pages ---- */

static enum dr_code read_chunk(struct reading *r, struct redis_call *c, struct dr_err *err)
{
    char from[TEXT_BYTES];
    char last[TEXT_BYTES];
    (void)snprintf(from, sizeof from, "%" PRIu64, r->bytes);
    (void)snprintf(last, sizeof last, "%" PRIu64, r->bytes + REDIS_CHUNK_BYTES - 1);
    DR_TRY(ask(r, 4, (const char *[]){"GETRANGE", nullptr, from, last}, c, err));
    if (c->reply->type != REDIS_REPLY_STRING) {
        return fail_page(r, c, err);
    }
    r->is_end = c->reply->len < REDIS_CHUNK_BYTES;
    enum dr_code rc = DR_OK;
    if (c->reply->len > 0) {
        rc = begin_element(r, 1, c->reply->len, err);
        dr_element_add(&r->piece, c->reply->str, c->reply->len);
    }
    return rc;
}

static enum dr_code read_by_rank(struct reading *r, struct redis_call *c, struct dr_err *err)
{
    char from[TEXT_BYTES];
    char last[TEXT_BYTES];
    const char *words[] = {r->type->read_command, nullptr, from, last, "WITHSCORES"};
    (void)snprintf(from, sizeof from, "%" PRIu64, r->elements);
    (void)snprintf(last, sizeof last, "%" PRIu64, r->elements + r->page_elements - 1);
    DR_TRY(ask(r, r->type->kind == REDIS_BIG_ZSET ? 5 : 4, words, c, err));
    if (!is_list_of_strings(c->reply, r->type->strings)) {
        return fail_page(r, c, err);
    }
    r->is_end = c->reply->elements / r->type->strings < r->page_elements;
    return add_elements(r, c->reply, nullptr, err);
}

static enum dr_code read_by_scan(struct reading *r, struct redis_call *c, struct dr_err *err)
{
    char count[TEXT_BYTES];
    const char *words[] = {r->type->read_command, nullptr, r->cursor, "COUNT", count};
    (void)snprintf(count, sizeof count, "%" PRIu64, r->page_elements);
    DR_TRY(ask(r, 5, words, c, err));
    if (!is_pair(c->reply) || !is_list_of_strings(c->reply->element[1], r->type->strings)) {
        return fail_page(r, c, err);
    }
    const redisReply *list = c->reply->element[1];
    dr_copy_text(r->cursor, sizeof r->cursor, c->reply->element[0]->str);
    r->is_end = strcmp(r->cursor, "0") == 0;
    return r->type->kind == REDIS_BIG_HASH && !r->s->lacks_field_expiry && list->elements > 0
               ? add_fields(r, list, err)
               : add_elements(r, list, nullptr, err);
}

static enum dr_code read_entries(struct reading *r, struct redis_call *c, struct dr_err *err)
{
    char count[TEXT_BYTES];
    const char *words[] = {"XRANGE", nullptr, r->cursor, "+", "COUNT", count};
    (void)snprintf(count, sizeof count, "%" PRIu64, r->page_elements);
    DR_TRY(ask(r, 6, words, c, err));
    if (c->reply->type != REDIS_REPLY_ARRAY) {
        return fail_page(r, c, err);
    }
    r->is_end = c->reply->elements < r->page_elements;
    for (size_t i = 0; i < c->reply->elements; i++) {
        const redisReply *entry = c->reply->element[i];
        DR_TRY(is_pair(entry) && is_list_of_strings(entry->element[1], 2)
                   ? add_entry(r, entry->element[0], entry->element[1], err)
                   : fail_page(r, c, err));
    }
    return DR_OK;
}

static enum dr_code read_page(struct reading *r, struct redis_call *c, struct dr_err *err)
{
    switch (r->type->kind) {
    case REDIS_BIG_STRING:
        return read_chunk(r, c, err);
    case REDIS_BIG_LIST:
    case REDIS_BIG_ZSET:
        return read_by_rank(r, c, err);
    case REDIS_BIG_SET:
    case REDIS_BIG_HASH:
        return read_by_scan(r, c, err);
    case REDIS_BIG_STREAM:
        break;
    }
    return read_entries(r, c, err);
}

static void size_next_page(struct reading *r, uint64_t elements, uint64_t bytes)
{
    const uint64_t fitting = elements == 0 ? PAGE_MAX : REDIS_PIECE_BYTES * elements / (bytes + 1);
    uint64_t most = r->page_elements * PAGE_GROWTH;
    most = most < PAGE_MAX ? most : PAGE_MAX;
    r->page_elements = fitting == 0 ? 1 : fitting < most ? fitting : most;
}

/* A stream ends in an element without an id: its last id, how many entries were ever added, the
 * highest id deleted, and the number of its groups. */
static enum dr_code add_stream_state(struct reading *r, struct dr_err *err)
{
    char added[TEXT_BYTES];
    char groups[TEXT_BYTES];
    struct redis_call c;
    enum dr_code rc = ask(r, 3, (const char *[]){"XINFO", "STREAM", nullptr}, &c, err);
    if (rc == DR_OK && c.reply->type == REDIS_REPLY_ARRAY) {
        (void)snprintf(added, sizeof added, "%lld", redis_reply_number(c.reply, "entries-added"));
        (void)snprintf(groups, sizeof groups, "%lld", redis_reply_number(c.reply, "groups"));
        rc = begin_element(r, 5, 0, err);
        add_text(r, "");
        add_text(r, redis_reply_field(c.reply, "last-generated-id"));
        add_text(r, added);
        add_text(r, redis_reply_field(c.reply, "max-deleted-entry-id"));
        add_text(r, groups);
    } else if (rc == DR_OK && !redis_is_error(c.reply, "ERR no such key") &&
               !redis_is_error(c.reply, "WRONGTYPE")) {
        rc = redis_fail_reply(c.to, c.reply, "XINFO STREAM", err);
    }
    redis_calls_free(&c, 1);
    return rc;
}

static enum dr_code read_pages(struct reading *r, const struct redis_big_type *type,
                               struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && !r->is_end) {
        struct redis_call call = {};
        const uint64_t elements = r->elements;
        const uint64_t bytes = r->bytes;
        rc = read_page(r, &call, err);
        if (redis_is_error(call.reply, "WRONGTYPE")) {
            r->is_end = true;
            rc = DR_OK;
        }
        redis_calls_free(&call, 1);
        size_next_page(r, r->elements - elements, r->bytes - bytes);
    }
    DR_TRY(rc);
    if (type->kind == REDIS_BIG_STREAM) {
        DR_TRY(add_stream_state(r, err));
    }
    return flush_piece(r, err);
}

enum dr_code redis_big_read(struct redis_store *s, const char *node, const struct dr_item *key,
                            const struct redis_big_type *type, redis_piece_visitor visit, void *arg,
                            struct dr_err *err)
{
    struct reading r = {.s = s,
                        .node = node,
                        .key = key,
                        .type = type,
                        .visit = visit,
                        .arg = arg,
                        .page_elements = PAGE_FIRST,
                        .cursor = "0"};
    enum dr_code rc = read_pages(&r, type, err);
    dr_str_fini(&r.piece);
    return rc;
}
