/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the command `drover mongodb purge`. Runs in the main thread. */
#include <string.h>

#include "base/mem.h"
#include "engine/option_shared.h"
#include "engine/request/age.h"
#include "jobs/mongodb/drop/config.h"

static const struct dr_option options[] = {
    {"url", "URL", "the server, replica set or router: mongodb://host:27017", DR_OPT_TEXT,
     .key = "store", .is_required = true, .is_url = true},
    {"database", "NAME", "the database", DR_OPT_TEXT, .key = "database", .is_required = true},
    {"collection", "NAME", "the collection; repeat it, or - for standard input", DR_OPT_NAME,
     .key = "collections", .is_many = true},
    DR_OPTIONS_AGE,
    {"tenant-field", "FIELD=VALUE", "one customer, in every collection that has the field",
     .type = DR_OPT_TEXT},
    {"filter", "QUERY", "only documents that match; needs one --collection", DR_OPT_QUERY,
     .key = "filter"},
    {"write-concern", "JSON", "default {\"w\": \"majority\", \"j\": true}", .type = DR_OPT_JSON},
    {"stop-balancer", NULL, "turn off balancing of the collections while the job runs", DR_OPT_FLAG,
     .key = "stop_balancer"},
    {"temp-index", NULL, "make an index for the selection and remove it afterwards", DR_OPT_FLAG,
     .key = "temp_index"},
    {"whole-collection", NULL, "allow a selection that matches every document", DR_OPT_FLAG,
     .key = "whole_collection"},
    DR_OPTIONS_ERASE,
    {0},
};

static enum dr_code split_tenant(struct dr_draft *d, const char *text, struct dr_err *err)
{
    size_t bytes = strcspn(text, "=");
    if (bytes == 0 || text[bytes] == '\0' || text[bytes + 1] == '\0') {
        return dr_fail(err, DR_USAGE, "--tenant-field: write FIELD=VALUE, such as accountId=42");
    }
    DR_TRY(dr_json_set(d->job, "tenant_field", json_stringn(text, bytes), err));
    DR_TRY(dr_json_set(d->job, "tenant", json_string(text + bytes + 1), err));
    return DR_OK;
}

/* An age with only its field and type is written with "field" beside "older_than". */
static enum dr_code separate_age(json_t *job, struct dr_err *err)
{
    json_t *given = json_object_get(job, "older_than");
    DR_AUTO(json)
    json_t *keys =
        json_pack("{s:O*, s:O*, s:O*}", "older_than", json_object_get(given, "age"), "field",
                  json_object_get(given, "column"), "field_type", json_object_get(given, "type"));
    const bool is_plain =
        json_object_get(given, "age") != NULL && json_object_size(keys) == json_object_size(given);
    const bool is_done = !is_plain || json_object_update(job, keys) == 0;
    return is_done ? DR_OK : dr_fail_text(err);
}

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    const char *tenant = dr_json_get_text(d->given, "tenant-field");
    struct dr_mongodb_order o = {.job = d->job,
                                 .uri = dr_strdup(dr_json_get_text(d->given, "url")),
                                 .write_concern = json_object_get(d->given, "write-concern")};
    enum dr_code rc = dr_mongodb_order_finish(&o, "options", err);
    dr_mongodb_order_fini(&o);
    DR_TRY(rc);
    DR_TRY(separate_age(d->job, err));
    return tenant != NULL ? split_tenant(d, tenant, err) : DR_OK;
}

const struct dr_form dr_mongodb_purge_form = {
    .command = "mongodb purge",
    .summary = "erase old MongoDB documents, or one customer's",
    .help =
        "Builds a mongodb.purge job and runs it. Needs --url, --database, and --older-than with "
        "--field and --collection, or --keep-newest (docs/ages.md), or --tenant-field, or "
        "--filter. Conditions add up. "
        "Documents without the field stay. GridFS files go with their chunks "
        "(docs/mongodb-purge.md).",
    .options = options,
    .finish = finish,
};
