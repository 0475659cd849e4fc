/* SPDX-License-Identifier: Apache-2.0 */
/* The S3 client of the installed program: calls go to a module (base/module.h). A build without S3
 * has this file too, and never gets past dr_s3_create(). Any thread. */
#include "base/build.h"
#include "base/module.h"
#include "net/s3/s3.h"

static struct dr_module module = {.name = "s3", .package = "drover"};

#define CALL(function) DR_MODULE_FUNCTION(&module, function)

enum dr_code dr_s3_create(const char *url, struct dr_s3 **out, struct dr_err *err)
{
    *out = nullptr;
#ifdef DROVER_S3
    enum dr_code rc = dr_module_load(&module, err);
    return rc == DR_OK ? CALL(dr_s3_create)(url, out, err) : rc;
#else
    return dr_fail(err, DR_UNSUPPORTED, "%s", dr_build_advice("s3"));
#endif
}

void dr_s3_destroy(struct dr_s3 *s3)
{
    if (s3 != nullptr) {
        CALL(dr_s3_destroy)(s3);
    }
}

void dr_s3_hide_names(struct dr_s3 *s3)
{
    CALL(dr_s3_hide_names)(s3);
}

const char *dr_s3_url(const struct dr_s3 *s3)
{
    const char *url = CALL(dr_s3_url)(s3);
    return url;
}

const char *dr_s3_endpoint(const struct dr_s3 *s3)
{
    const char *endpoint = CALL(dr_s3_endpoint)(s3);
    return endpoint;
}

enum dr_code dr_s3_sign(struct dr_s3 *s3, const char *service, struct dr_arena *arena,
                        struct dr_http_request *request, struct dr_err *err)
{
    return CALL(dr_s3_sign)(s3, service, arena, request, err);
}

enum dr_code dr_s3_put(struct dr_s3 *s3, const char *name, const void *data, size_t bytes,
                       uint64_t limit_ms, struct dr_err *err)
{
    return CALL(dr_s3_put)(s3, name, data, bytes, limit_ms, err);
}

enum dr_code dr_s3_get(struct dr_s3 *s3, const char *name, uint64_t offset, void *data,
                       size_t bytes, uint64_t limit_ms, size_t *got_out, struct dr_err *err)
{
    return CALL(dr_s3_get)(s3, name, offset, data, bytes, limit_ms, got_out, err);
}

enum dr_code dr_s3_stat(struct dr_s3 *s3, const char *name, uint64_t limit_ms, uint64_t *bytes_out,
                        struct dr_err *err)
{
    return CALL(dr_s3_stat)(s3, name, limit_ms, bytes_out, err);
}

enum dr_code dr_s3_list(struct dr_s3 *s3, const struct dr_s3_listing *listing, dr_s3_visit visit,
                        void *arg, struct dr_err *err)
{
    return CALL(dr_s3_list)(s3, listing, visit, arg, err);
}

enum dr_code dr_s3_remove(struct dr_s3 *s3, const char *const *names, size_t count,
                          uint64_t limit_ms, struct dr_err *err)
{
    return CALL(dr_s3_remove)(s3, names, count, limit_ms, err);
}

enum dr_code dr_s3_remove_hidden(struct dr_s3 *s3, const char *prefix, struct dr_err *err)
{
    return CALL(dr_s3_remove_hidden)(s3, prefix, err);
}

enum dr_code dr_s3_remove_older(struct dr_s3 *s3, const char *name, struct dr_err *err)
{
    return CALL(dr_s3_remove_older)(s3, name, err);
}

enum dr_code dr_s3_delete(struct dr_s3 *s3, struct dr_s3_version *versions, size_t count,
                          struct dr_err *err)
{
    return CALL(dr_s3_delete)(s3, versions, count, err);
}

enum dr_code dr_s3_created_at(struct dr_s3 *s3, int64_t *seconds_out, struct dr_err *err)
{
    return CALL(dr_s3_created_at)(s3, seconds_out, err);
}

enum dr_code dr_s3_versioning(struct dr_s3 *s3, enum dr_s3_versioning *out, struct dr_err *err)
{
    return CALL(dr_s3_versioning)(s3, out, err);
}

enum dr_code dr_s3_locks_new_objects(struct dr_s3 *s3, bool *out, struct dr_err *err)
{
    return CALL(dr_s3_locks_new_objects)(s3, out, err);
}

enum dr_code dr_s3_expiring_prefixes(struct dr_s3 *s3, json_t *list, struct dr_err *err)
{
    return CALL(dr_s3_expiring_prefixes)(s3, list, err);
}

enum dr_code dr_s3_read(struct dr_s3 *s3, struct dr_s3_piece *piece, struct dr_err *err)
{
    return CALL(dr_s3_read)(s3, piece, err);
}

enum dr_code dr_s3_check_grants(struct dr_s3 *s3, const char *name, const json_t *facts,
                                bool may_write, bool *are_lost_out, struct dr_err *err)
{
    return CALL(dr_s3_check_grants)(s3, name, facts, may_write, are_lost_out, err);
}

enum dr_code dr_s3_upload_describe(struct dr_s3_upload *upload, const json_t *facts, bool is_new,
                                   struct dr_err *err)
{
    return CALL(dr_s3_upload_describe)(upload, facts, is_new, err);
}

enum dr_code dr_s3_upload_create(struct dr_s3 *s3, const char *name, struct dr_s3_upload **out,
                                 struct dr_err *err)
{
    return CALL(dr_s3_upload_create)(s3, name, out, err);
}

enum dr_code dr_s3_upload_write(struct dr_s3_upload *upload, const void *data, size_t bytes,
                                struct dr_err *err)
{
    return CALL(dr_s3_upload_write)(upload, data, bytes, err);
}

enum dr_code dr_s3_upload_finish(struct dr_s3_upload *upload, struct dr_err *err)
{
    return CALL(dr_s3_upload_finish)(upload, err);
}

void dr_s3_upload_destroy(struct dr_s3_upload *upload)
{
    if (upload != nullptr) {
        CALL(dr_s3_upload_destroy)(upload);
    }
}
