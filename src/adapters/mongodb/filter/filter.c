/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the query of a range from its filter or its stored job, less what legal holds keep. Runs on
 * the handle's thread. */
#include <string.h>

#include "adapters/mongodb/filter/filter.h"

bool mongodb_is_purge(const json_t *job)
{
    return json_object_get(job, "selections") != nullptr;
}

enum dr_code mongodb_selected_query(struct mongodb_store *s, const json_t *job, const char *ns,
                                    bson_t **out, struct dr_err *err)
{
    char files[MONGODB_NS_BYTES];
    const json_t *all = json_object_get(job, "selections");
    size_t prefix = ns == nullptr ? 0 : strcspn(ns, ".");
    const json_t *query =
        prefix == 0 || ns[prefix] == '\0' ? nullptr : json_object_get(all, ns + prefix + 1);
    if (json_object_size(query) == 0) {
        return dr_fail(err, DR_CORRUPT, "the stored job selects nothing in this collection");
    }
    enum dr_code rc = mongodb_filter_from_json(query, out, err);
    /* While planning, the files are still there. */
    if (rc == DR_OK && !s->is_planning && mongodb_gridfs_sibling(ns, ".chunks", ".files", files) &&
        json_object_get(all, files + prefix + 1) != nullptr) {
        rc = mongodb_gridfs_spare(s, files, *out, err);
    }
    if (rc != DR_OK) {
        bson_destroy(*out);
        *out = nullptr;
    }
    return rc;
}

/* "filter" of a request's text; *out NULL when it has none. */
static enum dr_code query_from_spec(struct mongodb_store *s, const struct dr_range *r, bson_t **out,
                                    struct dr_err *err)
{
    DR_AUTO(json)
    json_t *job = json_loads(r->spec, JSON_ALLOW_NUL, nullptr); /* as the _id of a file may have */
    *out = nullptr;
    DR_TRY(job != nullptr ? DR_OK : dr_json_parse("job", r->spec, strlen(r->spec), &job, err));
    if (mongodb_is_purge(job)) {
        return mongodb_selected_query(s, job, r->collection, out, err);
    }
    const json_t *filter = json_object_get(job, "filter");
    if (filter == nullptr || json_is_null(filter)) {
        return DR_OK;
    }
    if (!json_is_object(filter) || json_object_size(filter) == 0) {
        return dr_fail(err, DR_REFUSED, "filter: an empty filter matches all");
    }
    return mongodb_filter_from_json(filter, out, err);
}

/* What the query depends on. */
static char *filter_text(const struct mongodb_store *s, const struct dr_range *r)
{
    DR_AUTO(json) json_t *j = r->filter == nullptr ? nullptr : dr_filter_to_json(r->filter);
    DR_AUTO(free) char *json = j == nullptr ? nullptr : dr_json_text(j);
    const char *own = r->filter != nullptr ? json : r->spec != nullptr ? r->spec : "";
    return own == nullptr ? nullptr
                          : dr_asprintf("%s %d %s %s", r->filter != nullptr ? "filter" : "spec",
                                        s->holds != nullptr && s->holds->is_inverted,
                                        r->collection == nullptr ? "" : r->collection, own);
}

enum dr_code mongodb_filter_use(struct mongodb_store *s, const struct dr_range *r,
                                const bson_t **query_out, struct dr_err *err)
{
    struct mongodb_filter *f =
        &s->filter[r->collection != nullptr && dr_glob_match("*.chunks", r->collection)];
    *query_out = nullptr;
    if (r->filter == nullptr && r->spec == nullptr && !dr_legal_has_holds(s->holds)) {
        return DR_OK;
    }
    char *text = filter_text(s, r);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    if (f->text != nullptr && strcmp(f->text, text) == 0) {
        dr_free(text);
        *query_out = f->query;
        return DR_OK;
    }
    bson_t *query = nullptr;
    enum dr_code rc = r->filter != nullptr ? mongodb_query_from_filter(r->filter, &query, err)
                      : r->spec != nullptr ? query_from_spec(s, r, &query, err)
                                           : DR_OK;
    if (rc == DR_OK && r->collection != nullptr) {
        rc = mongodb_legal_narrow(s, r->collection, &query, err);
    }
    if (rc != DR_OK) {
        bson_destroy(query);
        dr_free(text);
        return rc;
    }
    dr_free(f->text);
    bson_destroy(f->query);
    *f = (struct mongodb_filter){.text = text, .query = query};
    *query_out = query;
    return DR_OK;
}
