/* SPDX-License-Identifier: Apache-2.0 */
/* What precedes an erase: which items are big and are shrunk first, and the log of erased keys with
 * the values they had. */
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "adapters/redis/big_private.h"
#include "adapters/redis/erase_private.h"
#include "base/backoff.h"
#include "base/file.h"

constexpr size_t BIG_BYTES = 1024 * 1024;
constexpr size_t LOGGED_BYTES_MAX = 4096;

/* Notes the form of an archived item.
 *
 * A big collection that was archived in pieces gets a name to be renamed to: should we die while it
 * is shrunk, no half of it stays under its own name, where an undo would run into it. A string is
 * freed whole, by the server's background thread. */
static enum dr_code mark_archived(struct redis_erase_run *run, size_t i, struct dr_err *err)
{
    struct redis_erase_more *more = &run->all.more[i];
    struct redis_value v;
    DR_TRY(redis_value_decode(&run->all.item[i], &v, err));
    more->is_plain = v.is_plain;
    more->is_big = v.is_big;
    const struct redis_big_type *type =
        v.is_big ? redis_big_type_of(v.type, v.type_bytes) : nullptr;
    if (type == nullptr || type->kind == REDIS_BIG_STRING || redis_big_memory(&v) < BIG_BYTES) {
        return DR_OK;
    }
    more->type = type->name;
    return redis_temporary_name(run->s, &run->all.item[i], "trash", dr_random(), &more->trash, err);
}

/* A collection that is not archived will never be restored, so it is shrunk in place. */
static enum dr_code shrink_in_place(struct redis_erase_run *run, struct dr_err *err)
{
    struct redis_store *s = run->s;
    size_t count = run->all.count;
    const char **type = dr_arena_array(s->scratch, count, sizeof *type);
    uint64_t *size = dr_arena_array(s->scratch, count, sizeof *size);
    DR_TRY(redis_types(s, run->range->node, run->spec, run->all.item, count, type, err));
    DR_TRY(redis_sizes(s, run->range->node, run->all.item, type, count, size, err));
    for (size_t i = 0; i < count; i++) {
        const struct dr_item *item = &run->all.item[i];
        struct redis_node *n = nullptr;
        if (size[i] < BIG_BYTES || strcmp(type[i], "string") == 0 ||
            !redis_spec_has_type(run->spec, type[i])) {
            continue;
        }
        DR_TRY(
            redis_route(s, run->range->node, redis_slot_of(s, item->key, item->key_len), &n, err));
        DR_TRY(redis_shrink(n, item->key, item->key_len, type[i], err));
    }
    return DR_OK;
}

static enum dr_code handle_big(struct redis_erase_run *run, struct dr_err *err)
{
    const bool is_archived = run->all.item[0].value != nullptr;
    /* Looking for big keys would cost a job on any keys more than UNLINK does. */
    const bool shrinks =
        !is_archived && !run->spec->keys.is_general && redis_spec_has_collections(run->spec);
    DR_TRY(shrinks ? shrink_in_place(run, err) : DR_OK);
    for (size_t i = 0; is_archived && i < run->all.count; i++) {
        DR_TRY(mark_archived(run, i, err));
    }
    return DR_OK;
}

/* ---- the log ---- */

/* One line per key whatever it holds: control characters, backslash and blanks are escaped. */
static void add_escaped(struct dr_str *to, const void *data, size_t bytes)
{
    const uint8_t *at = data;
    for (size_t i = 0; i < bytes; i++) {
        if (at[i] == '\n') {
            dr_str_add(to, "\\n");
        } else if (at[i] < 0x21 || at[i] == 0x7f || at[i] == '\\') {
            dr_str_addf(to, "\\x%02x", at[i]);
        } else {
            dr_str_addc(to, (char)at[i]);
        }
    }
}

void redis_erase_note_erased(struct redis_erase_run *run, const struct redis_erase_more *more)
{
    more->origin->has_stayed = false;
    if (run->has_log) {
        add_escaped(&run->log_text, more->origin->key, more->origin->key_len);
        dr_str_addc(&run->log_text, ' ');
        add_escaped(&run->log_text, more->logged.key, more->logged.key_len);
        dr_str_addc(&run->log_text, '\n');
    }
}

static bool is_repeated(const struct redis_erase_more *more, size_t i)
{
    const struct dr_item *item = more[i].origin;
    for (size_t k = 0; k < i; k++) {
        if (more[k].origin->key_len == item->key_len &&
            memcmp(more[k].origin->key, item->key, item->key_len) == 0) {
            return true;
        }
    }
    return false;
}

void redis_erase_count_unlinked(struct redis_erase_run *run, const struct redis_erase_more *more,
                                size_t count, uint64_t gone)
{
    run->tally->erased += gone;
    run->tally->absent += count - gone;
    for (size_t i = 0; gone > 0 && i < count; i++) {
        if (gone == count || !is_repeated(more, i)) { /* SCAN may show a key twice */
            redis_erase_note_erased(run, &more[i]);
        }
    }
}

static enum dr_code read_logged(struct redis_erase_run *run, struct dr_err *err)
{
    struct redis_store *s = run->s;
    size_t count = run->all.count;
    struct redis_call *call = dr_arena_array(s->scratch, count, sizeof *call);
    size_t made = 0;
    for (; made < count; made++) {
        redis_call_make(s, &call[made], "GETRANGE", &run->all.item[made], 1);
        redis_call_add(s, &call[made], "0", 1);
        redis_call_add(s, &call[made], "4095", 4);
    }
    static_assert(LOGGED_BYTES_MAX == 4096, "must match the GETRANGE above");
    enum dr_code rc = redis_exchange(s, run->range->node, call, count, nullptr, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        const redisReply *r = call[i].reply;
        bool is_text = r->type == REDIS_REPLY_STRING;
        void *copy = dr_arena_memdup(s->scratch, is_text ? r->str : "-", is_text ? r->len : 1);
        run->all.more[i].logged =
            (struct dr_item){.key = copy, .key_len = is_text ? (uint32_t)r->len : 1};
    }
    redis_calls_free(call, made);
    return rc;
}

enum dr_code redis_erase_prepare(struct redis_erase_run *run, struct dr_err *err)
{
    size_t count = (size_t)run->batch->count;
    struct redis_store *s = run->s;
    run->all.item = dr_arena_memdup(s->scratch, run->batch->item, count * sizeof *run->all.item);
    run->all.more = dr_arena_array(s->scratch, count, sizeof *run->all.more);
    run->all.count = count;
    memset(run->all.more, 0, count * sizeof *run->all.more);
    for (size_t i = 0; i < count; i++) {
        run->all.more[i].origin = &run->batch->item[i];
        run->batch->item[i].has_stayed = run->all.item[i].value != nullptr;
    }
    enum dr_code rc = DR_OK;
    if (run->spec->log_path != nullptr) { /* opened first: what cannot be logged is not erased */
        rc = dr_file_open(run->spec->log_path, O_WRONLY | O_CREAT | O_APPEND, &run->log_fd, err);
        run->has_log = rc == DR_OK;
        DR_TRY(rc);
        DR_TRY(read_logged(run, err));
    }
    return handle_big(run, err);
}

enum dr_code redis_erase_finish(struct redis_erase_run *run, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    if (run->has_log) {
        if (run->log_text.len > 0) {
            rc = dr_file_write_all(run->log_fd, run->spec->log_path, run->log_text.data,
                                   run->log_text.len, err);
        }
        (void)close(run->log_fd);
        run->has_log = false;
    }
    dr_str_fini(&run->log_text);
    return rc;
}
