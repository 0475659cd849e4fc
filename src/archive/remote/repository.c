/* SPDX-License-Identifier: Apache-2.0 */
/* One operation's folder in a bucket, as a repository. A segment is a folder of pieces there, and
 * any other object is itself. No state; any thread. */
#include "archive/remote/remote_private.h"

#include <stdio.h>
#include <string.h>

#include "archive/repository/bucket.h"

static const char segment_suffix[] = ".dra";

static bool has_suffix(const char *name, const char *suffix)
{
    const size_t length = strlen(name);
    return length >= strlen(suffix) && strcmp(name + length - strlen(suffix), suffix) == 0;
}

static char *key_of(const struct dr_repository *r, const char *name, const char *suffix,
                    char key[REMOTE_NAME_BYTES])
{
    (void)snprintf(key, REMOTE_NAME_BYTES, "%s%s%s", r->folder, name + strcspn(name, "/"), suffix);
    return key;
}

static char *locate(const struct dr_repository *r, const char *name, char *text, size_t bytes)
{
    char key[REMOTE_NAME_BYTES];
    (void)snprintf(text, bytes, "%s/%s", r->location, key_of(r, name, "", key));
    return text;
}

enum dr_code remote_segment_find(const struct dr_repository *r, const char *name,
                                 struct remote_segment *out, struct dr_err *err)
{
    DR_AUTO(remote_objects) struct remote_objects list = {};
    *out = (struct remote_segment){};
    DR_TRY(remote_client(r->state, &out->s3, err));
    DR_TRY(remote_list(out->s3, key_of(r, name, "/", out->prefix), true, &list, err));
    remote_map_make(list.at, list.count, &out->map);
    return out->map.attempt == 0
               ? dr_fail(err, DR_NOT_FOUND, "%s/%s: does not exist", r->location, out->prefix)
               : DR_OK;
}

/* ---- plain objects ---- */

struct call {
    struct remote_request request;
    enum { PUT, GET, STAT, REMOVE, REMOVE_OLDER, REMOVE_HIDDEN } verb;
    char key[REMOTE_NAME_BYTES];
    const void *source;
    void *target;
    uint64_t offset, size;
    size_t bytes;
};

static enum dr_code run_call(struct remote_request *r, struct dr_err *err)
{
    struct call *c = (struct call *)r;
    const struct dr_repository plain = dr_repository_bucket(r->s3);
    switch (c->verb) {
    case PUT:
        return plain.ops->put(&plain, c->key, c->source, c->bytes, err);
    case GET:
        return plain.ops->get(&plain, c->key, c->offset, c->target, c->bytes, &c->bytes, err);
    case STAT:
        return plain.ops->stat(&plain, c->key, &c->size, err);
    case REMOVE_OLDER:
        return dr_s3_remove_older(r->s3, c->key, err);
    case REMOVE_HIDDEN:
        return dr_s3_remove_hidden(r->s3, c->key, err);
    case REMOVE:
        break;
    }
    return plain.ops->remove(&plain, c->key, err);
}

static enum dr_code call(const struct dr_repository *r, const char *name, struct call *c,
                         struct dr_err *err)
{
    c->request.run = run_call;
    (void)key_of(r, name, "", c->key);
    DR_TRY(remote_client(r->state, &c->request.s3, err));
    return remote_run(&c->request, err);
}

static enum dr_code put_object(const struct dr_repository *r, const char *name, const void *data,
                               size_t bytes, struct dr_err *err)
{
    return call(r, name, &(struct call){.verb = PUT, .source = data, .bytes = bytes}, err);
}

static enum dr_code get_range(const struct dr_repository *r, const char *name, uint64_t offset,
                              void *data, size_t bytes, size_t *got_out, struct dr_err *err)
{
    struct call c = {.verb = GET, .target = data, .offset = offset, .bytes = bytes};
    struct dr_view *v = nullptr;
    enum dr_code rc = has_suffix(name, segment_suffix)
                          ? remote_view(r, name, nullptr, &v, &c.size, err)
                          : call(r, name, &c, err);
    if (v != nullptr) {
        rc = remote_view_get(v, offset, data, bytes, &c.bytes, err);
    }
    remote_view_close(v);
    *got_out = rc == DR_OK ? c.bytes : 0;
    return rc;
}

static enum dr_code stat_object(const struct dr_repository *r, const char *name,
                                uint64_t *bytes_out, struct dr_err *err)
{
    struct call c = {.verb = STAT};
    struct dr_view *v = nullptr;
    enum dr_code rc = has_suffix(name, segment_suffix)
                          ? remote_view(r, name, nullptr, &v, &c.size, err)
                          : call(r, name, &c, err);
    remote_view_close(v);
    *bytes_out = c.size;
    return rc;
}

/* ---- overwriting ---- */

struct overwriting {
    struct remote_request request;
    struct remote_segment segment;
    uint64_t from, upto;
    const uint8_t *data;
};

static enum dr_code overwrite_piece(const struct overwriting *x, const struct remote_piece *p,
                                    struct dr_err *err)
{
    char key[REMOTE_KEY_BYTES];
    const struct dr_repository plain = dr_repository_bucket(x->segment.s3);
    const uint64_t from = x->from > p->from ? x->from : p->from;
    const uint64_t upto = x->upto < p->end ? x->upto : p->end;
    const size_t bytes = (size_t)(p->upto - p->from);
    size_t got = 0;
    DR_AUTO(free) uint8_t *whole = dr_try_calloc(bytes, 1);
    if (whole == nullptr) {
        return dr_fail_nomem(err);
    }
    (void)remote_piece_key(x->segment.prefix, p, key);
    DR_TRY(plain.ops->get(&plain, key, 0, whole, bytes, &got, err));
    memcpy(whole + (from - p->from), x->data + (from - x->from), (size_t)(upto - from));
    DR_TRY(plain.ops->put(&plain, key, whole, bytes, err));
    return dr_s3_remove_older(x->segment.s3, key, err);
}

static enum dr_code run_overwriting(struct remote_request *r, struct dr_err *err)
{
    const struct overwriting *x = (const struct overwriting *)r;
    for (size_t i = 0; i < x->segment.map.count; i++) {
        const struct remote_piece *p = &x->segment.map.at[i];
        if (p->from < x->upto && x->from < p->end && p->from < p->end) {
            DR_TRY(overwrite_piece(x, p, err));
        }
    }
    return DR_OK;
}

static enum dr_code overwrite_range(const struct dr_repository *r, const char *name,
                                    uint64_t offset, const void *data, size_t bytes,
                                    struct dr_err *err)
{
    struct overwriting x = {
        .request.run = run_overwriting, .from = offset, .upto = offset + bytes, .data = data};
    enum dr_code rc = remote_segment_find(r, name, &x.segment, err);
    if (rc == DR_OK) {
        x.request.s3 = x.segment.s3;
        rc = remote_run(&x.request, err);
    }
    dr_free(x.segment.map.at);
    return rc;
}

/* ---- listing and removing ---- */

/* Visits the object, or the segment that begins with it. *count_out is how many objects that is. */
static enum dr_code visit_entry(const char *folder, const struct remote_object *object, size_t left,
                                dr_repository_visit visit, void *arg, size_t *count_out,
                                struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    struct dr_repository_entry entry = {.name = name, .bytes = object->bytes};
    struct remote_map map = {};
    const size_t length = strcspn(object->name, "/");
    (void)snprintf(name, sizeof name, "%s%.*s", folder, (int)length, object->name);
    *count_out = 1;
    if (object->name[length] == '\0') {
        return visit(arg, &entry, err);
    }
    while (*count_out < left && strncmp(object[*count_out].name, object->name, length + 1) == 0) {
        ++*count_out;
    }
    remote_map_make(object, *count_out, &map);
    dr_free(map.at);
    entry.bytes = map.stored_bytes; /* so that a lost piece shows without reading */
    return map.attempt != 0 ? visit(arg, &entry, err) : DR_OK;
}

static enum dr_code list_folder(const struct dr_repository *r, const char *folder,
                                dr_repository_visit visit, void *arg, struct dr_err *err)
{
    char prefix[REMOTE_NAME_BYTES];
    DR_AUTO(remote_objects) struct remote_objects list = {};
    struct dr_s3 *s3 = nullptr;
    DR_TRY(remote_client(r->state, &s3, err));
    if (folder[0] != '\0') {
        DR_TRY(remote_list(s3, key_of(r, folder, "", prefix), true, &list, err));
    }
    for (size_t i = 0, count = 0; i < list.count; i += count) {
        DR_TRY(visit_entry(folder, &list.at[i], list.count - i, visit, arg, &count, err));
    }
    return DR_OK;
}

enum dr_code remote_remove_or_hide(struct dr_s3 *s3, const char *const *keys, size_t count,
                                   uint64_t limit_ms, struct dr_err *err)
{
    enum dr_code rc = dr_s3_remove(s3, keys, count, limit_ms, err);
    if (rc != DR_REFUSED) {
        return rc;
    }
    DR_AUTO(free) struct dr_s3_version *current = dr_calloc(count, sizeof *current);
    for (size_t i = 0; i < count; i++) {
        current[i].name = keys[i];
    }
    return dr_s3_delete(s3, current, count, err);
}

struct removal {
    struct remote_request request;
    const char **key;
    size_t count;
};

static enum dr_code run_removal(struct remote_request *r, struct dr_err *err)
{
    const struct removal *x = (const struct removal *)r;
    return remote_remove_or_hide(r->s3, x->key, x->count, 0, err);
}

/* Removes either the claims below `prefix`, or all else. */
static enum dr_code remove_below(const struct dr_repository *r, const char *prefix,
                                 bool wants_claims, struct dr_err *err)
{
    struct removal x = {.request.run = run_removal};
    DR_AUTO(remote_objects) struct remote_objects list = {};
    DR_TRY(remote_client(r->state, &x.request.s3, err));
    DR_TRY(remote_list(x.request.s3, prefix, true, &list, err));
    x.key = dr_arena_array(list.arena, list.count + 1, sizeof *x.key);
    DR_TRY(remote_check_mine(err));
    for (size_t i = 0; i < list.count; i++) {
        if (remote_is_claim(list.at[i].name) == wants_claims) {
            x.key[x.count++] = dr_arena_printf(list.arena, "%s%s", prefix, list.at[i].name);
        }
    }
    return x.count > 0 ? remote_run(&x.request, err) : DR_OK;
}

/* A segment's claims go with its folder, so that one which is written anew outranks late pieces. */
static enum dr_code remove_name(const struct dr_repository *r, const char *name, struct dr_err *err)
{
    char prefix[REMOTE_NAME_BYTES];
    if (has_suffix(name, "/")) {
        return remove_below(r, key_of(r, name, "", prefix), true, err);
    }
    return has_suffix(name, segment_suffix)
               ? remove_below(r, key_of(r, name, "/", prefix), false, err)
               : call(r, name, &(struct call){.verb = REMOVE}, err);
}

static const struct dr_repository_ops ops = {.put = put_object,
                                             .get = get_range,
                                             .stat = stat_object,
                                             .list = list_folder,
                                             .remove = remove_name,
                                             .locate = locate,
                                             .overwrite = overwrite_range,
                                             .open = remote_open,
                                             .append = remote_append,
                                             .resize = remote_resize,
                                             .sync = remote_sync,
                                             .close = remote_close,
                                             .view = remote_view,
                                             .view_get = remote_view_get,
                                             .view_close = remote_view_close};

bool dr_remote_is_repository(const struct dr_repository *r)
{
    return r->ops == &ops;
}

enum dr_code dr_remote_remove_hidden(const struct dr_repository *r, struct dr_err *err)
{
    return call(r, "/", &(struct call){.verb = REMOVE_HIDDEN}, err);
}

enum dr_code dr_remote_remove_older(const struct dr_repository *r, const char *name,
                                    struct dr_err *err)
{
    return call(r, name, &(struct call){.verb = REMOVE_OLDER}, err);
}

struct dr_repository dr_remote_repository(const char *url,
                                          const struct dr_archive_location *location)
{
    struct remote_bucket *bucket = remote_bucket_of(url);
    struct dr_repository r = {.ops = &ops, .location = remote_bucket_url(bucket), .state = bucket};
    if (location->op_uid[0] != '\0') {
        (void)snprintf(r.folder, sizeof r.folder, "%s/%s", location->installation,
                       location->op_uid);
    } else {
        (void)snprintf(r.folder, sizeof r.folder, "%s/op-%" PRId64, location->installation,
                       location->written_op_id != 0 ? location->written_op_id : location->op_id);
    }
    return r;
}
