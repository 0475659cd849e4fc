/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the next batch while the current one is being deleted. The background thread lives only as
 * long as that delete, and the worker leaves the reader alone meanwhile, so no lock is needed. */
#include <pthread.h>

#include "adapters/mongodb/walk/reader.h"

constexpr int AHEAD_ITEMS_MAX = 10000;
constexpr size_t AHEAD_BYTES_MAX = 8 * 1024 * 1024;

struct mongodb_reader {
    mongoc_cursor_t *cursor;
    bool is_drained; /* the cursor has ended or failed, and must not be advanced again */
    bson_t *current; /* the document returned last */
    bool is_unread;
    bson_t *ahead[AHEAD_ITEMS_MAX]; /* a ring of `count` documents that starts at `first` */
    uint32_t first, count, wanted;
    uint64_t bytes;
    pthread_t thread;
    bool has_thread;
};

struct mongodb_reader *mongodb_reader_create(mongoc_cursor_t *cursor)
{
    struct mongodb_reader *r = dr_calloc(1, sizeof *r);
    r->cursor = cursor;
    return r;
}

/* Moves one document from the cursor to the ring. */
static void fetch(struct mongodb_reader *r)
{
    const bson_t *doc = nullptr;
    r->is_drained = !mongoc_cursor_next(r->cursor, &doc);
    if (!r->is_drained) {
        r->ahead[(r->first + r->count++) % AHEAD_ITEMS_MAX] = bson_copy(doc);
        r->bytes += doc->len;
    }
}

static bson_t *pop(struct mongodb_reader *r)
{
    bson_t *doc = r->ahead[r->first];
    r->first = (r->first + 1) % AHEAD_ITEMS_MAX;
    r->count--;
    r->bytes -= doc->len;
    return doc;
}

void mongodb_reader_destroy(struct mongodb_reader *r)
{
    if (r == nullptr) {
        return;
    }
    while (r->count > 0) {
        bson_destroy(pop(r));
    }
    bson_destroy(r->current);
    mongoc_cursor_destroy(r->cursor);
    dr_free(r);
}

void mongodb_reader_resize(struct mongodb_reader *r, uint32_t count)
{
    mongoc_cursor_set_batch_size(r->cursor, count);
}

const bson_t *mongodb_reader_next(struct mongodb_reader *r)
{
    if (r->is_unread) {
        r->is_unread = false;
        return r->current;
    }
    bson_destroy(r->current);
    if (r->count == 0 && !r->is_drained) {
        fetch(r);
    }
    r->current = r->count > 0 ? pop(r) : nullptr;
    return r->current;
}

void mongodb_reader_unread(struct mongodb_reader *r)
{
    r->is_unread = true;
}

enum dr_code mongodb_reader_status(const struct mongodb_reader *r, const struct mongodb_store *s,
                                   struct dr_err *err)
{
    return mongodb_cursor_status(s, r->cursor, s->coll.ns, err);
}

static bool wants_more(const struct mongodb_reader *r)
{
    return !r->is_drained && r->count < r->wanted && r->bytes < AHEAD_BYTES_MAX;
}

static void *prefetch_main(void *arg)
{
    while (wants_more(arg)) {
        fetch(arg);
    }
    return nullptr;
}

/* If no thread can be started, the next scan reads the documents itself. */
void mongodb_reader_prefetch(struct mongodb_reader *r, uint64_t count)
{
    if (r != nullptr) {
        r->wanted = count < AHEAD_ITEMS_MAX ? (uint32_t)count : AHEAD_ITEMS_MAX;
        r->has_thread = wants_more(r) && pthread_create(&r->thread, nullptr, prefetch_main, r) == 0;
    }
}

void mongodb_reader_wait(struct mongodb_reader *r)
{
    if (r != nullptr && r->has_thread) {
        (void)pthread_join(r->thread, nullptr);
        r->has_thread = false;
    }
}
