/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "tenant.drop" and the command `drover tenant drop`. */
#include "jobs/tenant_drop/kind.h"

#include <text/jobs/tenant_drop/schema.yaml.h>

#include "base/named.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/option_shared.h"
#include "jobs/mongodb/purge/kind.h"
#include "jobs/sql/family/kind.h"
#include "jobs/sql/family_options.h"

static const struct dr_option options[] = {
    {"table", "NAME", "only this table or collection; repeat it, or - for standard input",
     DR_OPT_NAME, .key = "collections", .is_many = true, .shown = 2,
     .traits = DR_KEY_PLAIN | DR_KEY_NAMES, .safe_edit = DR_EDIT_FEWER_ITEMS},
    {"drop-when-empty", nullptr, "remove the empty collections as well", DR_OPT_FLAG,
     .key = "drop_when_empty", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_TURN_OFF},
    {"tenant", "COL=VALUE", "only the rows with this value, and their children; or such documents",
     .type = DR_OPT_TEXT},
    {"tenant-row", "TABLE.COL", "with --tenant: also the tenant's own row, such as accounts.id",
     .type = DR_OPT_TEXT},
    DR_OPTIONS_FAMILY,
    DR_OPTIONS_SQL_CONSENT,
    DR_OPTION_STORE,
    {"database", "NAME", "the database (PostgreSQL: the schema); optional with --tenant",
     DR_OPT_TEXT, .key = "database", .shown = 1, .traits = DR_KEY_TARGET},
    DR_OPTIONS_ERASE,
    {},
};

static bool is_mongodb(const char *url)
{
    DR_AUTO(free) char *record = nullptr;
    const bool is_known = url != nullptr && dr_named_record(url, &record, nullptr) == DR_OK;
    return is_known && dr_is_same_text(dr_url_engine(record != nullptr ? record : url), "mongodb");
}

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    if (json_object_get(d->given, "database") == nullptr &&
        json_object_get(d->given, "tenant") == nullptr) {
        return dr_fail(err, DR_USAGE,
                       "drover tenant drop needs --database or --tenant; see drover help "
                       "tenant drop");
    }
    if (json_object_get(d->given, "tenant-row") != nullptr &&
        json_object_get(d->given, "tenant") == nullptr) {
        return dr_fail(err, DR_USAGE, "--tenant-row needs --tenant");
    }
    const char *tenant = dr_json_get_text(d->given, "tenant");
    if (tenant != nullptr && is_mongodb(dr_json_get_text(d->given, "url"))) {
        return dr_mongodb_purge_adopt(d, tenant, err);
    }
    return dr_sql_family_adopt(d, "tenant", err);
}

static const struct dr_form form = {
    .command = "tenant drop",
    .summary = "delete all of one database",
    .help =
        "Builds a tenant.drop job from its options and runs it. Needs --url and --database. With "
        "--tenant the tenant is a set of rows instead (docs/guides/children.md).",
    .options = options,
    .finish = finish,
};

static enum dr_code survey(const struct dr_request *r, struct dr_store *store,
                           struct dr_survey **out, struct dr_err *err)
{
    DR_TRY(dr_store_survey(store, r->database, nullptr, out, err));
    const enum dr_code rc = dr_sql_family_survey_linked(r, store, *out, err);
    if (rc != DR_OK) {
        dr_survey_destroy(*out);
        *out = nullptr;
    }
    return rc;
}

const struct dr_kind dr_tenant_drop_kind = {
    .name = "tenant.drop",
    .schema = schema_yaml,
    .summary = "Delete everything in a database, or the collections named",
    .say = {"delete", "deletes", "deleted", "items"},
    .policy = {.engines = "sqlite mysql postgres mongodb", .keys = "", .table_key = "collections"},
    .form = &form,
    .details_bytes = sizeof(struct dr_tenant_drop),
    .parse = dr_tenant_drop_parse,
    .survey = survey,
    .resolve = dr_sql_family_resolve_linked,
    .plan = dr_tenant_drop_plan,
};
