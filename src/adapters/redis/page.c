/* SPDX-License-Identifier: Apache-2.0 */
/* Reads SCAN pages and keeps the selected keys. The next page is asked for before the keys of the
 * last one are examined, so that drover and the server work at the same time. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/redis/redis_private.h"
#include "base/redact.h"

/* Limits of one call. */
constexpr int FOUND_MAX = 2048;
constexpr int PAGES_MAX = 64;
constexpr int64_t SEARCH_US_MAX = 50000;

static int compare_items(const void *a, const void *b)
{
    const struct dr_item *x = a;
    const struct dr_item *y = b;
    size_t shared = x->key_len < y->key_len ? x->key_len : y->key_len;
    int c = memcmp(x->key, y->key, shared);
    return c != 0 ? c : (x->key_len > y->key_len) - (x->key_len < y->key_len);
}

static void note_unclear(const redisReply *key, struct dr_batch *batch)
{
    if (batch->unclear++ > 0) {
        return;
    }
    const char *example = redis_printable(batch->arena, key);
    batch->unclear_example = dr_redact(example);
}

/* Sorting also brings the keys of a slot together, so that they can share a command. */
static void sort_unique(struct dr_batch *b, uint64_t from)
{
    uint64_t kept = from + 1;
    if (b->count <= kept) {
        return;
    }
    qsort(b->item + from, (size_t)(b->count - from), sizeof *b->item, compare_items);
    for (uint64_t i = kept; i < b->count; i++) {
        if (compare_items(&b->item[kept - 1], &b->item[i]) != 0) {
            b->item[kept++] = b->item[i];
        }
    }
    b->count = kept;
}

static enum dr_code keep_selected(struct redis_store *s, const redisReply *page,
                                  struct dr_batch *batch, struct dr_err *err)
{
    const struct dr_key_selection *keys = &s->spec->keys;
    const uint64_t from = s->rest->count;
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < page->elements; i++) {
        const redisReply *key = page->element[i];
        if (key->type != REDIS_REPLY_STRING) {
            continue;
        }
        if (keys->has(keys->state, key->str, key->len)) {
            rc = dr_batch_add(s->rest, key->str, key->len, nullptr, 0, err);
        } else if (keys->is_unclear(keys->state, key->str, key->len)) {
            note_unclear(key, batch);
        }
    }
    sort_unique(s->rest, from);
    return rc;
}

static bool filters_type(const struct redis_store *s)
{
    return s->spec->type_count == 1 && !s->lacks_scan_type;
}

static enum dr_code ask_page(struct redis_store *s, struct redis_node *n, struct dr_err *err)
{
    char count[24];
    const char *words[] = {"SCAN",  s->rest_next, "MATCH", s->spec->keys.pattern,
                           "COUNT", count,        "TYPE",  s->spec->type[0]};
    (void)snprintf(count, sizeof count, "%zu", redis_pace_of(s, "SCAN")->keys);
    enum dr_code rc = redis_append(n, filters_type(s) ? 8 : 6, words, nullptr, err);
    redis_flush(n);
    return rc;
}

/* Moves s->rest_next behind the page. The caller frees *out, also after a failure. */
static enum dr_code receive_page(struct redis_store *s, struct redis_node *n, redisReply **out,
                                 struct dr_err *err)
{
    DR_TRY(redis_receive(n, false, out, err));
    if (filters_type(s) && redis_is_error(*out, "ERR syntax error")) {
        s->lacks_scan_type = true;
        freeReplyObject(*out);
        *out = nullptr;
        DR_TRY(ask_page(s, n, err));
        DR_TRY(redis_receive(n, false, out, err));
    }
    const redisReply *r = *out;
    if (redis_is_unknown_command(r)) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "redis %s: does not know SCAN, so it is a proxy or very old; name the "
                       "servers themselves in the URL",
                       n->name);
    }
    if (r->type != REDIS_REPLY_ARRAY || r->elements != 2 ||
        r->element[0]->type != REDIS_REPLY_STRING || r->element[1]->type != REDIS_REPLY_ARRAY) {
        return redis_fail_reply(n, r, "SCAN", err);
    }
    dr_copy_text(s->rest_next, sizeof s->rest_next, r->element[0]->str);
    return DR_OK;
}

static bool has_room(const struct dr_budget *budget, const struct dr_batch *batch, uint64_t found)
{
    return found < FOUND_MAX && batch->count + found < budget->items_max &&
           (budget->looked_max == 0 || batch->looked < budget->looked_max);
}

static enum dr_code read_on(struct redis_store *s, struct redis_node *n,
                            const struct dr_budget *budget, struct dr_batch *batch,
                            int64_t start_us, struct dr_err *err)
{
    struct redis_pace *pace = redis_pace_of(s, "SCAN");
    int64_t sent_us = start_us;
    DR_TRY(ask_page(s, n, err));
    bool has_next = true;
    for (int pages = 1; has_next; pages++) {
        DR_AUTO(reply) redisReply *reply = nullptr;
        DR_TRY(receive_page(s, n, &reply, err));
        const int64_t now_us = dr_mono_us();
        batch->looked += pace->keys;
        redis_pace_note(s, pace, n, pace->keys, now_us - sent_us);
        sent_us = now_us;
        has_next = strcmp(s->rest_next, "0") != 0 && pages < PAGES_MAX &&
                   now_us - start_us < SEARCH_US_MAX &&
                   has_room(budget, batch, s->rest->count + reply->element[1]->elements);
        DR_TRY(has_next ? ask_page(s, n, err) : DR_OK);
        DR_TRY(keep_selected(s, reply->element[1], batch, err));
    }
    return DR_OK;
}

enum dr_code redis_read_pages(struct redis_store *s, struct redis_node *n, const char *cursor,
                              const struct dr_budget *budget, struct dr_batch *batch,
                              struct dr_err *err)
{
    const int64_t start_us = dr_mono_us();
    dr_batch_reset(s->rest);
    s->rest_from = s->rest_token = 0;
    dr_copy_text(s->rest_next, sizeof s->rest_next, cursor);
    enum dr_code rc = read_on(s, n, budget, batch, start_us, err);
    if (rc != DR_OK) {
        redis_node_drop(n); /* a page may still be on its way */
    }
    batch->search_us += (uint64_t)(dr_mono_us() - start_us);
    return rc;
}
