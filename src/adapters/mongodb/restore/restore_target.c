/* SPDX-License-Identifier: Apache-2.0 */
/* Finds a batch's collection again for a restore. Runs on the handle's thread. */
#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/items/items.h"
#include "adapters/mongodb/restore/restore_private.h"
#include "adapters/mongodb/series/series.h"

static bool has_uuid(const bson_t *listed, const char *wanted)
{
    char uuid[MONGODB_UUID_TEXT_BYTES];
    bson_iter_t it;
    return mongodb_find_path(listed, "info.uuid", &it) &&
           mongodb_uuid_text(bson_iter_value(&it), uuid) != nullptr && strcmp(uuid, wanted) == 0;
}

/* A renamed collection keeps its UUID. `name` stays "" if none has the archived one. */
static void find_renamed(const struct mongodb_restorer *r, char name[MONGODB_NS_BYTES])
{
    const bson_t *listed = nullptr;
    json_t *schema =
        r->batch->schema == nullptr ? nullptr : json_loads(r->batch->schema, 0, nullptr);
    const char *uuid =
        dr_json_get_text(json_array_get(json_object_get(schema, "tables"), 0), "uuid");
    if (uuid != nullptr) {
        mongoc_database_t *d = mongoc_client_get_database(r->s->client, r->s->coll.database);
        mongoc_cursor_t *cursor = mongoc_database_find_collections_with_opts(d, nullptr);
        while (name[0] == '\0' && mongoc_cursor_next(cursor, &listed)) {
            dr_copy_text(name, MONGODB_NS_BYTES,
                         has_uuid(listed, uuid) ? mongodb_text(listed, "name") : "");
        }
        mongoc_cursor_destroy(cursor);
        mongoc_database_destroy(d);
    }
    json_decref(schema);
}

static bool is_built_in(const struct mongodb_coll *c)
{
    return strcmp(c->database, "admin") == 0 || strcmp(c->database, "config") == 0 ||
           strcmp(c->database, "local") == 0;
}

/* The result points into `ns` and `database`. */
static struct dr_fit_location location_of(const char *ns, const json_t *fit,
                                          char database[MONGODB_NS_BYTES])
{
    const char *dot = strchr(ns, '.');
    (void)snprintf(database, MONGODB_NS_BYTES, "%.*s", (int)strcspn(ns, "."), ns);
    return (struct dr_fit_location){
        .fit = fit, .schema = database, .table = dot == nullptr ? ns : dot + 1};
}

enum dr_code mongodb_coll_use_renamed(struct mongodb_store *s, const char *ns, const json_t *fit,
                                      struct dr_err *err)
{
    char database[MONGODB_NS_BYTES], renamed[2 * MONGODB_NS_BYTES];
    const struct dr_fit_location location = location_of(ns, fit, database);
    const char *name = dr_fit_table_name(&location);
    if (name == nullptr) {
        return mongodb_coll_use(s, ns, err);
    }
    /* Names of collections may contain dots, so "a.b" is first looked for in the same database. */
    (void)snprintf(renamed, sizeof renamed, "%s.%s", database, name);
    DR_TRY(mongodb_coll_use(s, renamed, err));
    if (s->coll.is_there || strchr(name, '.') == nullptr) {
        return DR_OK;
    }
    DR_TRY(mongodb_coll_use(s, name, err));
    if (is_built_in(&s->coll)) {
        return dr_fail(err, DR_REFUSED, "--rename-table: the database %s belongs to the server",
                       s->coll.database);
    }
    return s->coll.is_there || strcmp(s->coll.database, database) == 0
               ? DR_OK
               : mongodb_coll_use(s, renamed, err);
}

static enum dr_code report_missing(struct mongodb_restorer *r, const struct dr_range *range,
                                   char why_not[MONGODB_REASON_BYTES], struct dr_err *err)
{
    const struct mongodb_coll *c = &r->s->coll;
    struct dr_difference d = {.kind = DR_TABLE_MISSING, .table = range->collection};
    char name[MONGODB_NS_BYTES] = "";
    if (c->is_there && r->batch->count > 0 && mongodb_is_measurement(&r->batch->item[0])) {
        (void)snprintf(why_not, MONGODB_REASON_BYTES,
                       "measurements need a time series, and %s is not one", c->ns);
        return dr_restore_differ(range->restore, &d, err);
    }
    if (c->is_there) {
        (void)snprintf(why_not, MONGODB_REASON_BYTES,
                       "%s is a view, a time series or a system collection now; name an ordinary "
                       "collection with --rename-table",
                       c->ns);
        return dr_restore_differ(range->restore, &d, err);
    }
    find_renamed(r, name);
    if (name[0] != '\0') {
        d.kind = DR_TABLE_RENAMED;
        d.from = range->collection;
        d.to = name;
        (void)snprintf(why_not, MONGODB_REASON_BYTES,
                       "it was renamed; use --rename-table %.300s=%s", range->collection, name);
    } else {
        (void)snprintf(why_not, MONGODB_REASON_BYTES,
                       "there is no collection %s; create it with its indexes, or name another one "
                       "with --rename-table",
                       c->ns);
    }
    return dr_restore_differ(range->restore, &d, err);
}

enum dr_code mongodb_restorer_aim(struct mongodb_restorer *r, const struct dr_range *range,
                                  char why_not[MONGODB_REASON_BYTES], struct dr_err *err)
{
    const struct mongodb_coll *c = &r->s->coll;
    const json_t *fit = range->restore == nullptr ? nullptr : range->restore->fit;
    why_not[0] = '\0';
    r->location = location_of(range->collection, fit, r->database);
    DR_TRY(mongodb_node_use(r->s, range->node, err));
    DR_TRY(mongodb_coll_use_renamed(r->s, range->collection, fit, err));
    bool fits =
        r->batch->count > 0 && mongodb_is_measurement(&r->batch->item[0])
            ? c->kind == MONGODB_TIMESERIES
            : c->kind == MONGODB_PLAIN || c->kind == MONGODB_SHARDED || c->kind == MONGODB_CAPPED;
    if (!c->is_there || !fits) {
        return report_missing(r, range, why_not, err);
    }
    if (strcmp(c->ns, range->collection) != 0) {
        const struct dr_difference d = {.kind = DR_TABLE_RENAMED,
                                        .table = range->collection,
                                        .from = range->collection,
                                        .to = c->ns,
                                        .is_settled = true};
        DR_TRY(dr_restore_differ(range->restore, &d, err));
    }
    return mongodb_read_definition(r->s, &r->listed, &r->indexes, err);
}
