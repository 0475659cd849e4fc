/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "mongodb.purge" and the command `drover mongodb purge`. */
#include "jobs/mongodb/purge/kind.h"

#include <string.h>
#include <text/jobs/mongodb/purge/schema.yaml.h>

#include "base/mem.h"
#include "jobs/mongodb/drop/config.h"
#include "jobs/mongodb/purge/options.h"

static const struct dr_option options[] = {
    DR_OPTIONS_MONGODB_TARGET, DR_OPTIONS_AGE, DR_OPTIONS_MONGODB_SELECTION, DR_OPTIONS_ERASE, {},
};

/* The keys that no option names. */
const struct dr_option dr_mongodb_purge_keys[] = {
    {.key = "field", .shown = 4, .traits = DR_KEY_SELECTS | DR_KEY_NAMES},
    {.key = "field_type", .shown = 4, .traits = DR_KEY_SELECTS},
    {.key = "tenant_field", .shown = 4, .traits = DR_KEY_SELECTS | DR_KEY_NAMES},
    {.key = "tenant", .shown = 4, .traits = DR_KEY_SELECTS | DR_KEY_NAMES},
    {.key = "exact_types", .traits = DR_KEY_PLAIN},
    {.key = "elements", .traits = DR_KEY_SELECTS},
    {.key = "mask",
     .shown = 6,
     .traits = DR_KEY_SELECTS | DR_KEY_IN_TARGET,
     .safe_edit = DR_EDIT_FEWER_MEMBERS},
    {},
};

static enum dr_code split_tenant(struct dr_draft *d, const char *text, struct dr_err *err)
{
    size_t bytes = strcspn(text, "=");
    if (bytes == 0 || text[bytes] == '\0' || text[bytes + 1] == '\0') {
        return dr_fail(err, DR_USAGE, "--tenant: write FIELD=VALUE, such as accountId=42");
    }
    DR_TRY(dr_json_set(d->job, "tenant_field", json_stringn(text, bytes), err));
    return dr_json_set(d->job, "tenant", json_string(text + bytes + 1), err);
}

enum dr_code dr_mongodb_purge_adopt(struct dr_draft *d, const char *tenant, struct dr_err *err)
{
    if (json_object_get(d->given, "tenant-row") != nullptr) {
        return dr_fail(err, DR_USAGE, "--tenant-row applies only to SQL");
    }
    DR_TRY(dr_json_set(d->job, "kind", json_string("mongodb.purge"), err));
    DR_TRY(dr_json_set(d->job, "allow_scan", json_true(), err)); /* as it does on SQL */
    return split_tenant(d, tenant, err);
}

/* An age with only its field and type is written with "field" beside "older_than". */
static enum dr_code separate_age(json_t *job, struct dr_err *err)
{
    json_t *given = json_object_get(job, "older_than");
    DR_AUTO(json)
    json_t *keys =
        json_pack("{s:O*, s:O*, s:O*}", "older_than", json_object_get(given, "age"), "field",
                  json_object_get(given, "column"), "field_type", json_object_get(given, "type"));
    const bool is_plain = json_object_get(given, "age") != nullptr &&
                          json_object_size(keys) == json_object_size(given);
    const bool is_done = !is_plain || json_object_update(job, keys) == 0;
    return is_done ? DR_OK : dr_fail_text(err);
}

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    const char *tenant = dr_json_get_text(d->given, "tenant");
    DR_AUTO(mongodb_order)
    struct dr_mongodb_order o = {.job = d->job,
                                 .uri = dr_strdup(dr_json_get_text(d->given, "url")),
                                 .write_concern = json_object_get(d->given, "write-concern")};
    DR_TRY(dr_mongodb_order_finish(&o, "options", err));
    DR_TRY(separate_age(d->job, err));
    return tenant != nullptr ? split_tenant(d, tenant, err) : DR_OK;
}

const struct dr_form dr_mongodb_purge_form = {
    .command = "mongodb purge",
    .summary = "delete old MongoDB documents, or one customer's",
    .help =
        "Builds a mongodb.purge job and runs it. Needs --url, --database, and --older-than with "
        "--column and --collection, or --keep-newest (docs/guides/sql.md), or --tenant, or "
        "--filter. Conditions add up. "
        "Documents without the field stay. GridFS files go with their chunks "
        "(docs/guides/mongodb.md).",
    .options = options,
    .finish = finish,
};

const struct dr_kind dr_mongodb_purge_kind = {
    .name = "mongodb.purge",
    .schema = schema_yaml,
    .summary = "Delete MongoDB documents by age, by tenant or by filter",
    .say = {"delete", "deletes", "deleted", "documents"},
    .policy = {.engines = "mongodb", .table_key = "collections", .has_database_in_url = true},
    .form = &dr_mongodb_purge_form,
    .keys = dr_mongodb_purge_keys,
    .needs_spec = true,
    .keeps_order = true,
    .details_bytes = sizeof(struct dr_mongodb_drop),
    .parse = dr_mongodb_purge_parse,
    .guard = dr_mongodb_purge_guard,
    .resolve = dr_mongodb_purge_resolve,
    .plan = dr_mongodb_purge_plan,
};
