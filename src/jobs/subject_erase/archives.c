/* SPDX-License-Identifier: Apache-2.0 */
/* Completes a search with the identifiers that only the archives of earlier operations know. Only
 * reads. Runs on the thread of the search. */
#include "engine/erasure/erasure.h"
#include "jobs/subject_erase/kind_private.h"

/* An older archive may have reached the same database by another URL. */
static void identify_stores(struct subject_search *s, json_t *known, const json_t *places)
{
    for (size_t i = 0; subject_ok(s) && i < json_array_size(places); i++) {
        json_t *place = json_array_get(places, i);
        const char *url = json_string_value(json_object_get(place, "store"));
        struct dr_store_identity identity = {0};
        struct dr_store *store = NULL;
        struct dr_err ignored = {0};
        if (json_object_get(known, url) == NULL) {
            const bool is_known = dr_store_open(url, &store, &ignored) == DR_OK &&
                                  dr_store_identify(store, NULL, &identity, &ignored) == DR_OK;
            subject_put(s, known, url, json_string_nocheck(is_known ? identity.database : ""));
            dr_store_close(store);
        }
        subject_put(s, place, "database_id", json_incref(json_object_get(known, url)));
    }
}

json_t *subject_archives_record(struct subject_search *s, struct subject_archives *a)
{
    json_t *record = subject_ok(s) ? subject_record(s) : NULL;
    a->databases = a->databases != NULL ? a->databases : json_object();
    identify_stores(s, a->databases, json_object_get(record, "places"));
    return record;
}

void subject_archives_ask(struct subject_search *s, struct dr_queue *q, struct subject_archives *a)
{
    bool has_archives = false, has_unread = false;
    s->rc = dr_erasure_has_archives(q, &has_archives, &s->err);
    if (!has_archives) {
        return;
    }
    json_t *record = subject_archives_record(s, a);
    if (subject_ok(s)) {
        s->rc = dr_erasure_recollect(q, record, &a->recalled, &has_unread, &s->err);
    }
    s->recalled = a->recalled;
    if (subject_ok(s) && json_object_size(s->recalled) > 0) {
        subject_search_repeat(s);
    }
    if (has_unread) {
        s->site[0]->is_partial = true;
        subject_push(
            s, s->warnings,
            json_string(
                "an earlier archive could not be read, so what only it leads to is not found"));
    }
    json_decref(record);
}

void subject_archives_fini(struct subject_search *s, struct subject_archives *a)
{
    s->recalled = NULL;
    json_decref(a->recalled);
    json_decref(a->databases);
}
