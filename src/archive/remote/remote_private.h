/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share. */
#pragma once

#include "archive/remote/remote.h"
#include "base/bell.h"
#include "net/s3/s3.h"

constexpr size_t REMOTE_NAME_BYTES = DR_REPOSITORY_FOLDER_BYTES + DR_REPOSITORY_NAME_BYTES;
constexpr size_t REMOTE_KEY_BYTES = REMOTE_NAME_BYTES + 128;

/* --- request.c: clients, and requests on threads of their own --- */

struct remote_bucket;
/* Lives as long as the process. */
struct remote_bucket *remote_bucket_of(const char *url);
const char *remote_bucket_url(const struct remote_bucket *b);
DR_MUST enum dr_code remote_client(struct remote_bucket *b, struct dr_s3 **out, struct dr_err *err);
/* How long a request that carries so many bytes may take. */
uint64_t remote_limit_ms(uint64_t bytes);
DR_MUST enum dr_code remote_check_mine(struct dr_err *err);

struct remote_request { /* the first member of a struct that has the arguments */
    enum dr_code (*run)(struct remote_request *r, struct dr_err *err);
    struct dr_s3 *s3;
    pthread_t thread;
    struct dr_bell ended;
    bool is_running;
    enum dr_code rc;
    struct dr_err err;
};
/* Without a thread to spare, it runs at once. The struct must not move until it is finished. */
void remote_start(struct remote_request *r);
/* Waits for it, and returns its result. May be called again. */
enum dr_code remote_finish(struct remote_request *r, struct dr_err *err);
DR_MUST enum dr_code remote_run(struct remote_request *r, struct dr_err *err); /* both */

struct remote_object {
    const char *name; /* without the prefix */
    uint64_t bytes;
};
struct remote_objects { /* sorted by name */
    struct remote_object *at;
    size_t count, room;
    struct dr_arena *arena;
};
/* Release *out in any case. */
DR_MUST enum dr_code remote_list(struct dr_s3 *s3, const char *prefix, bool is_recursive,
                                 struct remote_objects *out, struct dr_err *err);
void remote_objects_fini(struct remote_objects *list);
#define dr_auto_remote_objects remote_objects_fini

/* --- pieces.c: the names of a segment's objects, and which of them count. Pure. --- */

struct remote_piece {
    uint64_t attempt;      /* its number in the upper half, and random bits */
    uint64_t from, upto;   /* in the segment */
    uint64_t durable;      /* what the writer knew to be acknowledged when it sent this piece */
    uint64_t parent, base; /* the attempt that has the first `base` bytes */
    uint64_t end;          /* in a map: `upto`, unless a later attempt begins before that */
    uint64_t stored;       /* in a map: the size of its object */
};
struct remote_map {
    struct remote_piece *at; /* those that count, in order; dr_free */
    size_t count;
    uint64_t bytes;
    uint64_t stored_bytes; /* `bytes` without what is lost */
    uint64_t attempt;      /* the last that has written; 0: there is no segment */
    uint64_t claimed;      /* the last of all */
};
/* `prefix` is the segment's, with its slash. */
char *remote_claim_key(const char *prefix, uint64_t attempt, char key[REMOTE_KEY_BYTES]);
char *remote_piece_key(const char *prefix, const struct remote_piece *p,
                       char key[REMOTE_KEY_BYTES]);
bool remote_is_claim(const char *name);
/* The names are those of one segment's objects. What precedes their last slash is ignored. */
void remote_map_make(const struct remote_object *object, size_t count, struct remote_map *out);

/* --- repository.c --- */

/* dr_s3_remove, but what Object Lock protects gets a delete marker. */
DR_MUST enum dr_code remote_remove_or_hide(struct dr_s3 *s3, const char *const *keys, size_t count,
                                           uint64_t limit_ms, struct dr_err *err);

struct remote_segment {
    struct dr_s3 *s3;
    char prefix[REMOTE_NAME_BYTES];
    struct remote_map map;
};
/* Lists the segment. DR_NOT_FOUND if it has no piece; *out is filled even then. */
DR_MUST enum dr_code remote_segment_find(const struct dr_repository *r, const char *name,
                                         struct remote_segment *out, struct dr_err *err);

/* --- append.c and view.c: see archive/repository/repository.h --- */

enum dr_code remote_open(const struct dr_repository *r, const char *name, bool may_create,
                         struct dr_appender **out, struct dr_err *err);
enum dr_code remote_append(struct dr_appender *a, const void *data, size_t bytes,
                           struct dr_err *err);
enum dr_code remote_resize(struct dr_appender *a, uint64_t bytes, struct dr_err *err);
enum dr_code remote_sync(struct dr_appender *a, struct dr_err *err);
void remote_close(struct dr_appender *a);
const struct remote_segment *remote_found(const struct dr_appender *a); /* when it was opened */

enum dr_code remote_view(const struct dr_repository *r, const char *name,
                         const struct dr_appender *a, struct dr_view **out, uint64_t *bytes_out,
                         struct dr_err *err);
enum dr_code remote_view_get(struct dr_view *v, uint64_t offset, void *data, size_t bytes,
                             size_t *got_out, struct dr_err *err);
void remote_view_close(struct dr_view *v);
