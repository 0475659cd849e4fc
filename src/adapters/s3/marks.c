/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the marks of legal holds (store/legal_hold.h) as objects in one folder of the bucket. Runs
 * on the handle's thread. */
#include <string.h>

#include "adapters/s3/objects_private.h"

constexpr size_t MARK_BYTES_MAX = 4096;

struct reading {
    struct dr_s3 *s3;
    json_t *texts;
};

static enum dr_code read_mark(void *arg, const struct dr_s3_object *object, struct dr_err *err)
{
    const struct reading *r = arg;
    char text[MARK_BYTES_MAX];
    size_t bytes = 0;
    const enum dr_code rc = dr_s3_get(r->s3, object->name, 0, text, sizeof text, 0, &bytes, err);
    if (rc == DR_NOT_FOUND) { /* released just now */
        return DR_OK;
    }
    if (rc == DR_DENIED) {
        return dr_fail(err, DR_REFUSED,
                       "the bucket is under a legal hold, and this login may not read which; allow "
                       "it s3:GetObject on " DR_LEGAL_MARKS "/*");
    }
    DR_TRY(rc);
    return dr_json_add(r->texts, json_stringn_nocheck(text, bytes), err);
}

enum dr_code objects_read_marks(void *impl, const char *database, json_t *texts, struct dr_err *err)
{
    struct reading r = {((struct objects_store *)impl)->s3, texts};
    const struct dr_s3_listing listing = {.prefix = DR_LEGAL_MARKS "/", .is_recursive = true};
    const enum dr_code rc = dr_s3_list(r.s3, &listing, read_mark, &r, err);
    dr_err_clear(rc == DR_DENIED ? err : nullptr);
    return rc == DR_DENIED ? DR_OK : rc;
}

enum dr_code objects_write_mark(void *impl, const struct dr_legal_mark *mark, struct dr_err *err)
{
    struct dr_s3 *s3 = ((struct objects_store *)impl)->s3;
    DR_AUTO(free) char *name = dr_asprintf(DR_LEGAL_MARKS "/%s", mark->id);
    if (mark->text == nullptr) {
        return dr_s3_remove(s3, (const char *[]){name}, 1, 0, err);
    }
    return dr_s3_put(s3, name, mark->text, strlen(mark->text), 0, err);
}
