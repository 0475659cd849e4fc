/* SPDX-License-Identifier: Apache-2.0 */
/* Parses a "qdrant.purge" job, and stores the collection that its alias stands for. */
#include <string.h>

#include "adapters/qdrant/collection.h"
#include "adapters/qdrant/filter.h"
#include "base/url.h"
#include "engine/request/age.h"
#include "engine/request/parse.h"
#include "jobs/qdrant/purge/kind.h"

enum dr_code dr_qdrant_purge_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_qdrant_purge *d = r->details;
    const json_t *filter = NULL;
    const char *ignored = NULL;
    dr_request_read_name(jr, "collection", r->arena, &d->collection);
    (void)dr_jr_string(jr, "resolved", false, &ignored); /* every survey replaces it */
    (void)dr_jr_object(jr, "planned_filter", false, &(const json_t *){NULL});
    (void)dr_jr_bool(jr, "ids_repeat", false, &(bool){false});
    jr->rc = dr_age_read(jr, r, DR_AGE_COLUMN | DR_AGE_PLAIN_TYPES, err);
    (void)dr_jr_object(jr, "filter", r->age == NULL, &filter);
    DR_TRY(jr->rc);
    const char *engine = dr_url_engine(r->store_url);
    if (engine == NULL || strcmp(engine, "qdrant") != 0) {
        return dr_fail(err, DR_INPUT, "%s.store: expected Qdrant's URL, such as http://host:6333",
                       jr->path);
    }
    const char *path = dr_arena_printf(r->arena, "%s.filter", jr->path);
    r->database = DR_QDRANT_DATABASE;
    r->target = d->collection;
    r->collections = (struct dr_names){.count = 1, .name = &d->collection};
    return filter == NULL ? DR_OK : dr_qdrant_filter_check(filter, path, NULL, err);
}

enum dr_code dr_qdrant_purge_resolve(struct dr_request *r, const struct dr_survey *s,
                                     struct dr_err *err)
{
    struct dr_qdrant_purge *d = r->details;
    DR_AUTO(json) json_t *extra = NULL;
    DR_TRY(dr_json_parse("survey", s->extra, strlen(s->extra), &extra, err));
    d->resolved = dr_arena_strdup(r->arena, dr_json_get_text(extra, "resolved"));
    r->guarded = (struct dr_names){.count = 1, .name = &d->resolved};
    DR_TRY(dr_json_set(r->json, "resolved", json_string(d->resolved), err));
    DR_TRY(dr_request_check_name("collection", d->resolved, err));
    (void)json_object_del(r->json, "ids_repeat");
    return dr_json_get_flag(extra, "ids_repeat")
               ? dr_json_set(r->json, "ids_repeat", json_true(), err)
               : DR_OK;
}
