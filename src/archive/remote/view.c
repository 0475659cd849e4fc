/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a segment in a bucket. A scan needs only the beginning of each piece, so many of those are
 * fetched at once. Whole pieces are fetched ahead of a reader who goes through them in either
 * direction. One thread per view. */
#include "archive/remote/remote_private.h"

#include <string.h>

constexpr size_t HEAD_BYTES = 16 * 1024;
constexpr int HEADS_AT_ONCE = 16;
constexpr int HEADS_KEPT = 24; /* on either side */
constexpr int WHOLE_AHEAD = 3;
constexpr size_t AHEAD_BYTES_MAX = 16 * 1024 * 1024; /* of a piece */

struct download {
    struct remote_request request;
    struct download *next;
    size_t index; /* of its piece */
    char key[REMOTE_KEY_BYTES];
    size_t bytes; /* from the beginning of the piece */
    uint8_t *data;
};

struct dr_view {
    struct remote_segment segment;
    struct download *downloads;
    size_t last_whole; /* SIZE_MAX: none yet */
};

/* What is lost of a piece reads as zeros, and the segment's checksums report it. */
static enum dr_code run_download(struct remote_request *r, struct dr_err *err)
{
    const struct download *d = (const struct download *)r;
    size_t got = 0;
    enum dr_code rc =
        dr_s3_get(r->s3, d->key, 0, d->data, d->bytes, remote_limit_ms(d->bytes), &got, err);
    got = rc == DR_OK ? got : 0;
    memset(d->data + got, 0, d->bytes - got);
    return rc == DR_NOT_FOUND ? DR_OK : rc;
}

static void drop(struct download **link)
{
    DR_AUTO(free) struct download *d = *link;
    *link = d->next;
    (void)remote_finish(&d->request, nullptr);
    dr_free(d->data);
}

/* The link to the piece's download, or else the last link. */
static struct download **find(struct dr_view *v, size_t index)
{
    struct download **link = &v->downloads;
    while (*link != nullptr && (*link)->index != index) {
        link = &(*link)->next;
    }
    return link;
}

static size_t piece_bytes(const struct dr_view *v, size_t index)
{
    const struct remote_piece *p = &v->segment.map.at[index];
    return (size_t)(p->end - p->from);
}

/* Starts to fetch the first `bytes` of a piece. NULL when memory is short. */
static struct download *fetch(struct dr_view *v, size_t index, size_t bytes)
{
    struct download **link = find(v, index);
    bytes = bytes < piece_bytes(v, index) ? bytes : piece_bytes(v, index);
    if (*link != nullptr && (*link)->bytes >= bytes) {
        return *link;
    }
    if (*link != nullptr) {
        drop(link);
    }
    uint8_t *data = dr_try_malloc(bytes);
    if (data == nullptr) {
        return nullptr;
    }
    struct download *d = dr_malloc(sizeof *d);
    *d = (struct download){.request = {.run = run_download, .s3 = v->segment.s3},
                           .next = v->downloads,
                           .index = index,
                           .bytes = bytes,
                           .data = data};
    (void)remote_piece_key(v->segment.prefix, &v->segment.map.at[index], d->key);
    remote_start(&d->request);
    v->downloads = d;
    return d;
}

static size_t distance(size_t a, size_t b)
{
    return a > b ? a - b : b - a;
}

/* Of whole pieces that a reader has passed, the beginning stays: it has notes on earlier frames. */
static void forget_far(struct dr_view *v, size_t index, bool is_whole)
{
    for (struct download **link = &v->downloads; *link != nullptr;) {
        struct download *d = *link;
        if (distance(d->index, index) > HEADS_KEPT) {
            drop(link);
            continue;
        }
        if (is_whole && d->bytes > HEAD_BYTES && distance(d->index, index) > WHOLE_AHEAD) {
            (void)remote_finish(&d->request, nullptr);
            d->data = dr_realloc(d->data, HEAD_BYTES);
            d->bytes = HEAD_BYTES;
        }
        link = &d->next;
    }
}

static void fetch_next(struct dr_view *v, size_t index, bool is_backward, size_t count,
                       size_t bytes)
{
    for (size_t k = 1; k <= count; k++) {
        const size_t next = is_backward ? index - k : index + k; /* wraps below 0 */
        if (next < v->segment.map.count &&
            (bytes == HEAD_BYTES || piece_bytes(v, next) <= AHEAD_BYTES_MAX)) {
            (void)fetch(v, next, bytes);
        }
    }
}

static struct download *fetch_head(struct dr_view *v, size_t index)
{
    if (*find(v, index) == nullptr) {
        forget_far(v, index, false);
        fetch_next(v, index, *find(v, index + 1) != nullptr, HEADS_AT_ONCE - 1, HEAD_BYTES);
    }
    return fetch(v, index, HEAD_BYTES);
}

static struct download *fetch_whole(struct dr_view *v, size_t index)
{
    if (index != v->last_whole) {
        forget_far(v, index, true);
        if (distance(index, v->last_whole) <= WHOLE_AHEAD) {
            fetch_next(v, index, index < v->last_whole, WHOLE_AHEAD, SIZE_MAX);
        }
        v->last_whole = index;
    }
    return fetch(v, index, SIZE_MAX);
}

/* The first piece that ends after `offset`. */
static size_t find_piece(const struct remote_map *m, uint64_t offset)
{
    size_t low = 0;
    for (size_t high = m->count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (m->at[middle].end <= offset) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

enum dr_code remote_view_get(struct dr_view *v, uint64_t offset, void *data, size_t bytes,
                             size_t *got_out, struct dr_err *err)
{
    const struct remote_map *m = &v->segment.map;
    const uint64_t left = offset < m->bytes ? m->bytes - offset : 0;
    *got_out = left < bytes ? (size_t)left : bytes;
    const uint64_t upto = offset + *got_out;
    memset(data, 0, *got_out);
    for (size_t i = find_piece(m, offset); i < m->count && m->at[i].from < upto; i++) {
        const struct remote_piece *p = &m->at[i];
        const uint64_t from = offset > p->from ? offset : p->from;
        const size_t needed = (size_t)((upto < p->end ? upto : p->end) - p->from);
        /* Whoever reads the file header may want nothing else. */
        struct download *d = offset == 0            ? fetch(v, i, needed + HEAD_BYTES)
                             : needed <= HEAD_BYTES ? fetch_head(v, i)
                                                    : fetch_whole(v, i);
        enum dr_code rc = d == nullptr ? dr_fail_nomem(err) : remote_finish(&d->request, err);
        if (rc != DR_OK) {
            while (v->downloads != nullptr) {
                drop(&v->downloads);
            }
            return rc;
        }
        memcpy((uint8_t *)data + (from - offset), d->data + (from - p->from),
               needed - (size_t)(from - p->from));
    }
    return DR_OK;
}

static void copy_segment(const struct remote_segment *from, struct remote_segment *to)
{
    *to = *from;
    to->map.at = dr_calloc(from->map.count + 1, sizeof *to->map.at);
    memcpy(to->map.at, from->map.at, from->map.count * sizeof *to->map.at);
}

enum dr_code remote_view(const struct dr_repository *r, const char *name,
                         const struct dr_appender *a, struct dr_view **out, uint64_t *bytes_out,
                         struct dr_err *err)
{
    struct dr_view *v = dr_calloc(1, sizeof *v);
    *out = nullptr;
    *bytes_out = 0;
    enum dr_code rc = DR_OK;
    if (a != nullptr) {
        copy_segment(remote_found(a), &v->segment);
    } else {
        rc = remote_segment_find(r, name, &v->segment, err);
    }
    if (rc != DR_OK) {
        remote_view_close(v);
        return rc;
    }
    v->last_whole = SIZE_MAX;
    *bytes_out = v->segment.map.bytes;
    *out = v;
    return DR_OK;
}

void remote_view_close(struct dr_view *v)
{
    if (v == nullptr) {
        return;
    }
    while (v->downloads != nullptr) {
        drop(&v->downloads);
    }
    dr_free(v->segment.map.at);
    dr_free(v);
}
