/* SPDX-License-Identifier: Apache-2.0 */
/* Parses an "s3.purge" job, and adds the cutoff and the place of drover's own archives to it. */
#include <string.h>

#include "base/url.h"
#include "base/words.h"
#include "engine/queue/queue.h"
#include "engine/request/age.h"
#include "engine/request/parse.h"
#include "engine/runner.h"
#include "jobs/s3_purge/kind.h"

static const char *after_scheme(const char *url)
{
    return url + strlen("s3://");
}

enum dr_code dr_s3_purge_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_s3_purge *d = r->details;
    const json_t *ignored = NULL;
    (void)dr_jr_array(jr, "keys", false, DR_OBJECTS_LISTED_MAX, &ignored);
    (void)dr_jr_array(jr, "prefixes", false, DR_OBJECTS_LISTED_MAX, &ignored);
    (void)dr_jr_any(jr, "before_ms", false, &ignored); /* every plan replaces these three */
    (void)dr_jr_any(jr, "planned_on", false, &ignored);
    (void)dr_jr_any(jr, "spared", false, &ignored);
    DR_TRY(jr->rc);
    const char *url = NULL;
    if (r->store_url == NULL &&
        !dr_jr_string(jr, "store", true, &url)) { /* `locate` makes it optional */
        return jr->rc;
    }
    if (r->store_url == NULL || !dr_starts_with(r->store_url, "s3://") ||
        strcspn(after_scheme(r->store_url), "/?") == 0) {
        return dr_fail(err, DR_INPUT, "%s.store: expected a bucket, such as s3://uploads",
                       jr->path);
    }
    const char *bucket = after_scheme(r->store_url);
    d->bucket = dr_arena_printf(r->arena, "%.*s", (int)strcspn(bucket, "/?"), bucket);
    r->database = "s3";
    r->target = d->bucket;
    r->guarded = (struct dr_names){.count = 1, .name = &d->bucket};
    DR_TRY(dr_age_read(jr, r, 0, err));
    return dr_objects_select(jr->object, r->arena, &d->selection, err);
}

enum dr_code dr_s3_purge_guard(const struct dr_request *r, struct dr_err *err)
{
    const struct dr_s3_purge *d = r->details;
    return d->selection.entry->text[0] != '\0' || r->age != NULL || r->whole_collection
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "no objects are named; give \"prefixes\", \"keys\" or \"older_than\", or "
                         "set \"whole_collection\": true");
}

/* Where this bucket holds drover's archives, or NULL. */
static const char *find_archives(const struct dr_request *r, const struct dr_context *context)
{
    const struct dr_s3_purge *d = r->details;
    if (context == NULL || context->archive_url == NULL) {
        return NULL;
    }
    const char *place = after_scheme(context->archive_url);
    const size_t bytes = strcspn(place, "/");
    if (bytes != strlen(d->bucket) || strncmp(place, d->bucket, bytes) != 0) {
        return NULL;
    }
    place += bytes + strspn(place + bytes, "/");
    return place[0] == '\0' && context->queue != NULL ? dr_queue_installation(context->queue)
                                                      : place;
}

static enum dr_code spare_archives(struct dr_request *r, const char *place, struct dr_err *err)
{
    const struct dr_s3_purge *d = r->details;
    const size_t bytes = strlen(place);
    const char *spared =
        dr_arena_printf(r->arena, "%s%s", place, bytes == 0 || place[bytes - 1] == '/' ? "" : "/");
    DR_TRY(dr_json_set(r->json, "spared", json_string(spared), err));
    for (size_t i = 0; i < d->selection.count; i++) {
        if (dr_starts_with(d->selection.entry[i].text, spared)) {
            return dr_fail(
                err, DR_REFUSED,
                "s3://%s/%s holds drover's archives, which only drover's own cleanup removes",
                d->bucket, spared);
        }
    }
    return DR_OK;
}

enum dr_code dr_s3_purge_locate(struct dr_request *r, const struct dr_context *context,
                                struct dr_err *err)
{
    const char *archives = find_archives(r, context);
    (void)json_object_del(r->json, "spared");
    (void)json_object_del(r->json, "planned_on");
    (void)json_object_del(r->json, "before_ms");
    if (r->age != NULL) {
        dr_age_fix(r->age, r->planned_at, 0);
        DR_TRY(dr_json_set(r->json, "before_ms", json_integer(r->age->cutoff), err));
    }
    return archives == NULL ? DR_OK : spare_archives(r, archives, err);
}

enum dr_code dr_s3_purge_resolve(struct dr_request *r, const struct dr_survey *s,
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *extra = NULL;
    DR_TRY(dr_json_parse("survey", s->extra, strlen(s->extra), &extra, err));
    DR_TRY(
        dr_json_set(r->json, "planned_on", json_incref(json_object_get(extra, "planned_on")), err));
    if (r->age != NULL && s->collection->rows_matched > 0) {
        dr_age_note_oldest(r->age, dr_json_get_integer(extra, "oldest_ms"), r->age->span);
    }
    return DR_OK;
}
