/* SPDX-License-Identifier: Apache-2.0 */
/* Passes each call on to the folder or to the bucket. */
#include <inttypes.h>
#include <string.h>

#include "archive/remote/remote.h"
#include "archive/tier/place_private.h"
#include "base/backoff.h"
#include "base/file.h"
#include "net/s3/s3.h"

constexpr int64_t PROBE_MS = 10000;

struct dr_tier_place {
    char *name;
    struct dr_s3 *s3; /* NULL for a folder */
};

struct dr_tier_upload {
    struct dr_s3_upload *object; /* NULL in a folder */
    struct tier_draft draft;
};

enum dr_code dr_tier_place_open(const char *name, struct dr_tier_place **out, struct dr_err *err)
{
    struct dr_s3 *s3 = nullptr;
    *out = nullptr;
    if (dr_remote_is_url(name)) {
        DR_TRY(dr_s3_create(name, &s3, err));
    }
    *out = dr_malloc(sizeof **out);
    **out = (struct dr_tier_place){dr_strdup(name), s3};
    return DR_OK;
}

void dr_tier_place_close(struct dr_tier_place *p)
{
    if (p == nullptr) {
        return;
    }
    if (p->s3 != nullptr) {
        dr_s3_destroy(p->s3);
    }
    dr_free(p->name);
    dr_free(p);
}

const char *dr_tier_place_name(const struct dr_tier_place *p)
{
    return p->name;
}

static char *path_of(const struct dr_tier_place *p, const char *name)
{
    return dr_asprintf("%s/%s", p->name, name);
}

static enum dr_code ignore_object(void *arg, const struct dr_s3_object *object, struct dr_err *err)
{
    return DR_OK;
}

enum dr_code dr_tier_place_probe(struct dr_tier_place *p, struct dr_err *err)
{
    if (p->s3 == nullptr) {
        return tier_folder_probe(p->name, err);
    }
    DR_AUTO(free) char *name = dr_asprintf(".drover-check-%016" PRIx64, dr_random());
    const struct dr_s3_listing listing = {.prefix = name, .limit_ms = PROBE_MS};
    /* First, because some servers create a mistyped bucket when it is written. */
    DR_TRY(dr_s3_list(p->s3, &listing, ignore_object, nullptr, err));
    DR_TRY(dr_s3_put(p->s3, name, name, strlen(name), PROBE_MS, err));
    return dr_s3_remove(p->s3, (const char *[]){name}, 1, PROBE_MS, err);
}

enum dr_code dr_tier_place_stat(struct dr_tier_place *p, const char *name, uint64_t *bytes_out,
                                struct dr_err *err)
{
    DR_AUTO(free) char *path = path_of(p, name);
    return p->s3 != nullptr ? dr_s3_stat(p->s3, name, 0, bytes_out, err)
                            : tier_folder_stat(path, bytes_out, err);
}

enum dr_code dr_tier_place_read(struct dr_tier_place *p, const char *name, uint64_t offset,
                                void *data, size_t bytes, struct dr_err *err)
{
    DR_AUTO(free) char *path = path_of(p, name);
    size_t got = 0;
    DR_TRY(p->s3 != nullptr ? dr_s3_get(p->s3, name, offset, data, bytes, 0, &got, err)
                            : tier_folder_read(path, offset, data, bytes, &got, err));
    return got == bytes ? DR_OK : dr_fail(err, DR_CORRUPT, "%s is shorter than it was", path);
}

enum dr_code dr_tier_place_remove(struct dr_tier_place *p, const char *const *names, size_t count,
                                  struct dr_err *err)
{
    if (p->s3 != nullptr && count > 0) {
        return dr_s3_remove(p->s3, names, count, 0, err);
    }
    for (size_t i = 0; i < count; i++) {
        DR_TRY(tier_folder_remove(p->name, names[i], err));
    }
    return DR_OK;
}

enum dr_code dr_tier_place_trim(struct dr_tier_place *p, const char *name, struct dr_err *err)
{
    return p->s3 == nullptr ? DR_OK : dr_s3_remove_older(p->s3, name, err);
}

struct visitor {
    dr_tier_visit visit;
    void *arg;
};

static enum dr_code visit_object(void *arg, const struct dr_s3_object *object, struct dr_err *err)
{
    const struct visitor *v = arg;
    const char *file_name = strrchr(object->name, '/') + 1;
    if (file_name[0] == '\0' || tier_is_hidden(file_name)) {
        return DR_OK;
    }
    return v->visit(v->arg, object->name, object->bytes, err);
}

enum dr_code dr_tier_place_list(struct dr_tier_place *p, const char *folder, dr_tier_visit visit,
                                void *arg, struct dr_err *err)
{
    if (p->s3 == nullptr) {
        return tier_folder_list(p->name, folder, visit, arg, err);
    }
    DR_AUTO(free) char *prefix = dr_asprintf("%s/", folder);
    const struct dr_s3_listing listing = {.prefix = prefix, .is_recursive = true};
    return dr_s3_list(p->s3, &listing, visit_object, &(struct visitor){visit, arg}, err);
}

/* ---- uploads ---- */

enum dr_code dr_tier_upload_create(struct dr_tier_place *p, const char *name,
                                   struct dr_tier_upload **out, struct dr_err *err)
{
    DR_AUTO(free) char *path = path_of(p, name);
    struct dr_tier_upload *u = dr_calloc(1, sizeof *u);
    const enum dr_code rc = p->s3 != nullptr ? dr_s3_upload_create(p->s3, name, &u->object, err)
                                             : tier_draft_init(&u->draft, path, err);
    if (rc != DR_OK) {
        dr_tier_upload_destroy(u);
        u = nullptr;
    }
    *out = u;
    return rc;
}

enum dr_code dr_tier_upload_write(struct dr_tier_upload *u, const void *data, size_t bytes,
                                  struct dr_err *err)
{
    return u->object != nullptr
               ? dr_s3_upload_write(u->object, data, bytes, err)
               : dr_file_write_all(u->draft.fd, u->draft.hidden_path, data, bytes, err);
}

enum dr_code dr_tier_upload_finish(struct dr_tier_upload *u, struct dr_err *err)
{
    return u->object != nullptr ? dr_s3_upload_finish(u->object, err)
                                : tier_draft_publish(&u->draft, err);
}

void dr_tier_upload_destroy(struct dr_tier_upload *u)
{
    if (u == nullptr) {
        return;
    }
    dr_s3_upload_destroy(u->object);
    tier_draft_fini(&u->draft);
    dr_free(u);
}
