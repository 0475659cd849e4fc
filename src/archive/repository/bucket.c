/* SPDX-License-Identifier: Apache-2.0 */
/* The repository in S3: each name is one object below the prefix. Any thread. */
#include "archive/repository/bucket.h"

#include <stdio.h>
#include <string.h>

static enum dr_code put(const struct dr_repository *r, const char *name, const void *data,
                        size_t bytes, struct dr_err *err)
{
    return dr_s3_put(r->state, name, data, bytes, 0, err);
}

static enum dr_code get(const struct dr_repository *r, const char *name, uint64_t offset,
                        void *data, size_t bytes, size_t *got_out, struct dr_err *err)
{
    return dr_s3_get(r->state, name, offset, data, bytes, 0, got_out, err);
}

static enum dr_code stat_object(const struct dr_repository *r, const char *name,
                                uint64_t *bytes_out, struct dr_err *err)
{
    return dr_s3_stat(r->state, name, 0, bytes_out, err);
}

struct visitor {
    dr_repository_visit visit;
    void *arg;
};

static enum dr_code visit_object(void *arg, const struct dr_s3_object *object, struct dr_err *err)
{
    const struct visitor *v = arg;
    const struct dr_repository_entry entry = {.name = object->name, .bytes = object->bytes};
    return v->visit(v->arg, &entry, err);
}

static enum dr_code list(const struct dr_repository *r, const char *folder,
                         dr_repository_visit visit, void *arg, struct dr_err *err)
{
    const struct dr_s3_listing listing = {.prefix = folder};
    struct visitor v = {visit, arg};
    return dr_s3_list(r->state, &listing, visit_object, &v, err);
}

static enum dr_code stop_at_first(void *arg, const struct dr_s3_object *object, struct dr_err *err)
{
    return DR_EXISTS;
}

/* S3 has no folders, but some servers keep an empty one until it is deleted by its name. */
static enum dr_code remove_object(const struct dr_repository *r, const char *name,
                                  struct dr_err *err)
{
    if (name[0] == '\0') {
        return DR_OK;
    }
    if (name[strlen(name) - 1] == '/') {
        const struct dr_s3_listing listing = {.prefix = name};
        const enum dr_code rc = dr_s3_list(r->state, &listing, stop_at_first, nullptr, err);
        if (rc != DR_OK) {
            return rc == DR_EXISTS ? DR_OK : rc;
        }
    }
    return dr_s3_remove(r->state, &name, 1, 0, err);
}

static char *locate(const struct dr_repository *r, const char *name, char *text, size_t bytes)
{
    (void)snprintf(text, bytes, "%s/%s", r->location, name);
    return text;
}

struct dr_repository dr_repository_bucket(struct dr_s3 *s3)
{
    static const struct dr_repository_ops ops = {.put = put,
                                                 .get = get,
                                                 .stat = stat_object,
                                                 .list = list,
                                                 .remove = remove_object,
                                                 .locate = locate};
    return (struct dr_repository){.ops = &ops, .location = dr_s3_url(s3), .state = s3};
}
