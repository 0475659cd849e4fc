/* SPDX-License-Identifier: Apache-2.0 */
/* A client for the objects below s3://bucket/prefix. Endpoint, region and credentials come from
 * the AWS_* variables and files (docs/operating/protecting-archives.md). Names are relative to the
 * prefix. All calls block. Any number of threads may share a client, which keeps its connections.
 *
 * `limit_ms` bounds each request with its retries and any renewal of credentials, but for the time
 * of a credential_process. 0 means DR_S3_LIMIT_MS, plus time for the bytes. Only listings and
 * removals make several requests.
 *
 *   DR_UNREACHABLE   slow, absent or throttled: try later. A write may have happened, or still may.
 *   DR_STOPPED       a credential_process was given up, because the process is asked to stop
 *   DR_DENIED        no or wrong credentials, a missing permission, a wrong clock
 *   DR_INPUT         no such bucket, an untrusted certificate, a request that S3 does not accept
 *   DR_REFUSED       Object Lock protects the object
 *   DR_NOT_FOUND     the bucket exists and says that the object does not */
#pragma once

#include <stdint.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/json.h"

constexpr int64_t DR_S3_LIMIT_MS = 30000;
constexpr int DR_S3_KEY_BYTES_MAX = 1024;

struct dr_http_request;
struct dr_s3;
struct dr_s3_upload;

struct dr_s3_object {
    const char *name; /* a folder's ends with '/' */
    uint64_t bytes;
    dr_wall_ms modified_at; /* by the server's clock; 0 for a folder */
    const char *etag;       /* "" for a folder */
    bool is_cold;           /* it must be restored from cold storage before it can be read */
    const char *version;    /* the id, in a listing with versions; otherwise NULL */
    bool is_latest, is_marker;
};
typedef enum dr_code (*dr_s3_visit)(void *arg, const struct dr_s3_object *object,
                                    struct dr_err *err);

/* Checks the URL and the settings, and sends nothing. */
DR_MUST enum dr_code dr_s3_create(const char *url, struct dr_s3 **out, struct dr_err *err);
void dr_s3_destroy(struct dr_s3 *s3);
/* Its objects are a user's, so errors treat their names like keys of rows (base/redact.h). */
void dr_s3_hide_names(struct dr_s3 *s3);
/* "s3://bucket/prefix", without a slash at the end. Lives as long as the client. */
const char *dr_s3_url(const struct dr_s3 *s3);
/* The server's URL, or "" for Amazon's. Lives as long as the client. */
const char *dr_s3_endpoint(const struct dr_s3 *s3);

/* Sets `authorization` and `headers` of a request to another `service` of Amazon, in the arena.
 * Its query must be sorted, have a "=" in every parameter, and be encoded in upper case. */
DR_MUST enum dr_code dr_s3_sign(struct dr_s3 *s3, const char *service, struct dr_arena *arena,
                                struct dr_http_request *request, struct dr_err *err);

/* Creates or replaces an object. */
DR_MUST enum dr_code dr_s3_put(struct dr_s3 *s3, const char *name, const void *data, size_t bytes,
                               uint64_t limit_ms, struct dr_err *err);
/* Reads `bytes` at `offset`, or fewer at the object's end. */
DR_MUST enum dr_code dr_s3_get(struct dr_s3 *s3, const char *name, uint64_t offset, void *data,
                               size_t bytes, uint64_t limit_ms, size_t *got_out,
                               struct dr_err *err);
DR_MUST enum dr_code dr_s3_stat(struct dr_s3 *s3, const char *name, uint64_t limit_ms,
                                uint64_t *bytes_out, struct dr_err *err);

struct dr_s3_listing {
    const char *prefix; /* of the names: "", "op-7/" or "op-7/step-" */
    const char *after;  /* only greater names; NULL: all */
    bool is_recursive;  /* otherwise, names with another '/' are visited as one folder */
    uint64_t limit_ms;
    bool with_versions; /* visits every version and delete marker instead, the newest first */
    bool is_one_name;   /* only the name that equals the prefix */
    uint32_t page_keys; /* for a caller that stops early; 0: the server's 1,000 */
};
/* Visits until a visit fails. Do not rely on the order. A visit may use the client. */
DR_MUST enum dr_code dr_s3_list(struct dr_s3 *s3, const struct dr_s3_listing *listing,
                                dr_s3_visit visit, void *arg, struct dr_err *err);
/* Removes any number of objects, with all their versions. Missing ones are fine. After a failure
 * some may be gone. */
DR_MUST enum dr_code dr_s3_remove(struct dr_s3 *s3, const char *const *names, size_t count,
                                  uint64_t limit_ms, struct dr_err *err);
/* The same for the objects that begin with `prefix` and are hidden by a delete marker. */
DR_MUST enum dr_code dr_s3_remove_hidden(struct dr_s3 *s3, const char *prefix, struct dr_err *err);
/* Removes all versions of an object but the current one. DR_CONFLICT if none of them is current. */
DR_MUST enum dr_code dr_s3_remove_older(struct dr_s3 *s3, const char *name, struct dr_err *err);

struct dr_s3_version {
    const char *name;
    const char *id;   /* NULL: whatever is current; a versioned bucket then gets a delete marker */
    const char *etag; /* not NULL: only if the object still has it. Some servers ignore this. */
    bool is_changed;  /* out: it has not, and stays */
};
/* Deletes exactly these. Missing ones are fine. After a failure some may be gone. */
DR_MUST enum dr_code dr_s3_delete(struct dr_s3 *s3, struct dr_s3_version *versions, size_t count,
                                  struct dr_err *err);

enum dr_s3_versioning {
    DR_S3_NEVER_VERSIONED,
    DR_S3_VERSIONING_SUSPENDED,
    DR_S3_VERSIONING_ENABLED
};
DR_MUST enum dr_code dr_s3_versioning(struct dr_s3 *s3, enum dr_s3_versioning *out,
                                      struct dr_err *err);
/* The second at which the bucket was created, by which two servers' buckets of one name differ. 0
 * at Amazon, where names are unique. DR_NOT_FOUND if the server does not list it. */
DR_MUST enum dr_code dr_s3_created_at(struct dr_s3 *s3, int64_t *seconds_out, struct dr_err *err);
/* Whether the bucket has Object Lock with a default retention. */
DR_MUST enum dr_code dr_s3_locks_new_objects(struct dr_s3 *s3, bool *out, struct dr_err *err);
/* Appends the prefix of each lifecycle rule that removes objects or their versions. */
DR_MUST enum dr_code dr_s3_expiring_prefixes(struct dr_s3 *s3, json_t *list, struct dr_err *err);

/* A flag of the facts: the login may not read the ACL. */
#define DR_S3_HIDES_GRANTS "hides_grants"

/* A piece of an object, and what else a copy of the object needs. */
struct dr_s3_piece {
    const char *name, *version; /* version NULL: the current one */
    uint64_t offset;
    size_t bytes;   /* at least 1; out: fewer at the object's end */
    bool asks_tags; /* also if the answer does not say that there are some */
    /* Adds "checksum": {HEADER: VALUE} or "part_bytes" to the facts, if known, and "grants":
     * {HEADER: VALUE} unless the object is private. */
    bool asks_upload;
    char *data; /* out; dr_free */
    /* Out; json_decref. {"etag", "modified", "bytes", "headers": {NAME: VALUE}}, and at offset 0
     * "tags": {KEY: VALUE}. A value that is not UTF-8 is percent-encoded, and inside a list. */
    json_t *facts;
};
DR_MUST enum dr_code dr_s3_read(struct dr_s3 *s3, struct dr_s3_piece *piece, struct dr_err *err);

/* Whether the object is private although `facts` has grants. Some servers ignore those of a write,
 * so with `may_write` this first tries to set them by a request of their own. */
DR_MUST enum dr_code dr_s3_check_grants(struct dr_s3 *s3, const char *name, const json_t *facts,
                                        bool may_write, bool *are_lost_out, struct dr_err *err);

/* Writes an object of unknown size in parts. It appears at dr_s3_upload_finish(), whole. One thread
 * per upload. After a failure, only destroy it. */
DR_MUST enum dr_code dr_s3_upload_create(struct dr_s3 *s3, const char *name,
                                         struct dr_s3_upload **out, struct dr_err *err);
/* Before the first write: gives the object the headers and tags in `facts` (see dr_s3_piece). With
 * `is_new`, the upload fails with DR_EXISTS if the object exists, unless the server ignores that.
 * The condition, the storage class, the checksum and the grants are left out if the server rejects
 * them. */
DR_MUST enum dr_code dr_s3_upload_describe(struct dr_s3_upload *upload, const json_t *facts,
                                           bool is_new, struct dr_err *err);
DR_MUST enum dr_code dr_s3_upload_write(struct dr_s3_upload *upload, const void *data, size_t bytes,
                                        struct dr_err *err);
DR_MUST enum dr_code dr_s3_upload_finish(struct dr_s3_upload *upload, struct dr_err *err);
/* Aborts the upload unless it is finished. Accepts NULL. */
void dr_s3_upload_destroy(struct dr_s3_upload *upload);
