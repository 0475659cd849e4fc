/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and guards a "mongodb.drop" job: a whole database, some collections, or a filter on one.
 * The adapter interprets the filter; this file only refuses unsafe ones. */
#include <stdio.h>
#include <string.h>

#include "base/words.h"
#include "engine/request/parse.h"
#include "jobs/mongodb/drop/kind.h"

constexpr size_t WHERE_BYTES = 512;
constexpr int DATABASE_BYTES_MAX = 63;
constexpr int DEPTH_MAX = 64;

/* --- names ----------------------------------------------------------------------------------- */

bool dr_mongodb_is_url(const char *url)
{
    return strstr(url, "mongodb://") != nullptr || strstr(url, "mongodb+srv://") != nullptr;
}

/* Accepts only names that are valid on every platform. */
static enum dr_code check_database(const struct dr_jr *jr, const char *key, const char *name,
                                   struct dr_err *err)
{
    if (strlen(name) > DATABASE_BYTES_MAX || strpbrk(name, "/\\. \"$*<>:|?") != nullptr) {
        return dr_fail(
            err, DR_INPUT,
            "%s.%s: \"%s\" is not a valid name for a MongoDB database (at most %d bytes, without "
            "blanks and any of / \\ . \" $ * < > : | ?)",
            jr->path, key, name, DATABASE_BYTES_MAX);
    }
    return DR_OK;
}

static enum dr_code check_collection(const char *where, const char *name, struct dr_err *err)
{
    return strchr(name, '$') != nullptr || name[0] == '.'
               ? dr_fail(err, DR_INPUT, "%s: \"%s\" is not a valid name for a MongoDB collection",
                         where, name)
               : DR_OK;
}

/* --- the filter ------------------------------------------------------------------------------ */

/* An operator that cannot select what is erased, or NULL: those that run code, and those that need
 * an index of their own where the walk brings one. */
static const char *find_bad_operator(const json_t *json, unsigned depth)
{
    static const char *const bad[] = {"$where", "$function",   "$text",
                                      "$near",  "$nearSphere", "$geoNear"};
    const char *found = nullptr;
    if (depth > DEPTH_MAX) {
        return "nesting of more than 64 levels";
    }
    DR_JSON_MEMBERS (key, value, json) {
        for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
            if (strcmp(key, bad[i]) == 0) {
                return bad[i];
            }
        }
        found = find_bad_operator(value, depth + 1);
        if (found != nullptr) {
            return found;
        }
    }
    for (size_t i = 0; i < json_array_size(json) && found == nullptr; i++) {
        found = find_bad_operator(json_array_get(json, i), depth + 1);
    }
    return found;
}

static enum dr_code read_filter(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_mongodb_drop *d = r->details;
    const json_t *filter = nullptr;
    enum dr_code rc = dr_request_read_query(jr, r, &filter, err);
    if (filter == nullptr) {
        return rc;
    }
    d->has_filter = true;
    if (r->collections.count != 1) {
        return dr_fail(err, DR_INPUT,
                       "%s.filter: needs exactly one collection in ‹collections›, found %u",
                       jr->path, r->collections.count);
    }
    if (d->drop_when_empty) {
        return dr_fail(err, DR_INPUT,
                       "%s.drop_when_empty: a filter leaves documents behind; leave out one of the "
                       "two",
                       jr->path);
    }
    return DR_OK;
}

const char *dr_mongodb_empty_filter_remedy(const struct dr_request *r)
{
    if (!dr_mongodb_drop_of(r)->is_purge) {
        return "to delete them all, leave out ‹filter›";
    }
    if (r->age != nullptr || json_object_get(r->json, "tenant_field") != nullptr) {
        return "to select only by age or tenant, leave out ‹filter›";
    }
    if (json_object_get(r->json, "mask") != nullptr) {
        return "to mask all documents, use the filter {\"_id\": {\"$exists\": true}} and set "
               "‹whole_collection›: true";
    }
    return "to empty a collection, use drover mongodb drop (the kind mongodb.drop) with no filter";
}

static enum dr_code guard_filter(const struct dr_request *r, struct dr_err *err)
{
    const json_t *filter = json_object_get(r->json, "filter");
    if (json_object_size(filter) == 0) {
        return dr_fail(err, DR_REFUSED, "‹filter›: {} matches every document of %s.%s; %s",
                       r->database, r->collections.name[0], dr_mongodb_empty_filter_remedy(r));
    }
    const char *bad = find_bad_operator(filter, 0);
    if (bad != nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "the filter uses %s, which cannot select what is deleted; write it with "
                       "comparisons of fields",
                       bad);
    }
    return DR_OK;
}

/* --- status documents ------------------------------------------------------------------------ */

static enum dr_code read_status(struct dr_jr *jr, struct dr_err *err)
{
    const char *url = nullptr;
    const char *name = nullptr;
    bool has_url = dr_jr_string(jr, "status_store", false, &url);
    bool has_name = dr_jr_string(jr, "status_database", false, &name);
    DR_TRY(jr->rc);
    if (has_url && !dr_mongodb_is_url(url)) { /* not shown: it may hold a password */
        return dr_fail(err, DR_INPUT, "%s.status_store: expected a mongodb:// URL", jr->path);
    }
    if (has_url && !has_name) {
        return dr_fail(err, DR_INPUT,
                       "%s.status_database: ‹status_store› says where, this must say in which "
                       "database the status documents go",
                       jr->path);
    }
    if (!has_name) {
        return DR_OK;
    }
    char where[WHERE_BYTES];
    (void)snprintf(where, sizeof where, "%.460s.status_database", jr->path);
    DR_TRY(dr_request_check_name(where, name, err));
    return check_database(jr, "status_database", name, err);
}

/* Status documents cannot go into the database being erased, or into the server's own. */
static enum dr_code guard_status(const struct dr_request *r, struct dr_err *err)
{
    const char *name = dr_json_get_text(r->json, "status_database");
    if (name == nullptr) {
        return DR_OK;
    }
    if (strcmp(name, r->database) == 0) {
        return dr_fail(err, DR_REFUSED,
                       "status_database: \"%s\" is the database to be deleted; status documents "
                       "need another one",
                       name);
    }
    if (dr_is_listed(name, "admin local config")) {
        return dr_fail(err, DR_REFUSED,
                       "status_database: \"%s\" belongs to the cluster itself; status "
                       "documents need a database of their own",
                       name);
    }
    return DR_OK;
}

/* Status documents tell how far a whole shard is, and later runs skip what they call completed: a
 * job that erases only some documents must not write them. */
static void forget_status(struct dr_request *r)
{
    (void)json_object_del(r->json, "status_store");
    (void)json_object_del(r->json, "status_database");
}

/* --- the kind -------------------------------------------------------------------------------- */

enum dr_code dr_mongodb_drop_parse_shared(struct dr_jr *jr, struct dr_request *r,
                                          struct dr_err *err)
{
    struct dr_mongodb_drop *d = r->details;
    (void)dr_jr_bool(jr, "temp_index", false, &d->temp_index);
    (void)dr_jr_bool(jr, "stop_balancer", false, &d->stop_balancer);
    DR_TRY(jr->rc);
    if (!dr_mongodb_is_url(r->store_url)) {
        return dr_fail(err, DR_INPUT, "%s.store: this kind needs a mongodb:// URL", jr->path);
    }
    DR_TRY(check_database(jr, "database", r->database, err));
    DR_TRY(dr_request_read_collections(jr, r->arena, check_collection, &r->collections.name,
                                       &r->collections.count, err));
    DR_TRY(read_filter(jr, r, err));
    if (r->collections.count == 1) {
        dr_request_set_collection(r, r->collections.name);
    }
    return DR_OK;
}

enum dr_code dr_mongodb_drop_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_mongodb_drop *d = r->details;
    bool has_sizes = true;
    dr_request_read_other_keys(jr, r);
    (void)dr_jr_bool(jr, "chunk_sizes", false, &has_sizes); /* read by the adapter */
    DR_TRY(dr_mongodb_drop_parse_shared(jr, r, err));
    if (d->temp_index && !d->has_filter) {
        return dr_fail(err, DR_INPUT,
                       "%s.temp_index: an index helps a filter, and there is none; leave it out",
                       jr->path);
    }
    DR_TRY(read_status(jr, err));
    if (d->has_filter) {
        forget_status(r);
    }
    return DR_OK;
}

enum dr_code dr_mongodb_drop_guard(const struct dr_request *r, struct dr_err *err)
{
    DR_TRY(guard_status(r, err));
    return dr_mongodb_drop_of(r)->has_filter ? guard_filter(r, err) : DR_OK;
}

/* Steps read the filter from the stored request, so it must be the one that the survey counted
 * with: values converted, and $$NOW replaced by a date. */
enum dr_code dr_mongodb_drop_resolve(struct dr_request *r, const struct dr_survey *s,
                                     struct dr_err *err)
{
    const char *text = s->collection_count == 1 ? s->collection[0].filter_text : nullptr;
    json_t *filter = nullptr;
    if (text == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_json_parse("filter", text, strlen(text), &filter, err));
    return dr_json_set(r->json, "filter", filter, err);
}
