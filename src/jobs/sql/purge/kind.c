/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "sql.purge" and the command `drover sql purge`. */
#include "jobs/sql/purge/kind.h"

#include <string.h>
#include <text/jobs/sql/purge/schema.yaml.h>

#include "engine/draft.h"
#include "engine/request/tier.h"
#include "jobs/sql/family_options.h"
#include "jobs/sql/purge/options.h"
#include "store/sharded.h"

static const struct dr_option options[] = {
    {"url", "URL", "mysql://, mariadb:// or postgres://user@host/db, or sqlite:FILE", DR_OPT_TEXT,
     .key = "store", .is_url = true, .is_required_unless_sharded = true},
    DR_OPTION_SQL_DATABASE,
    {"table", "NAME", "the table to purge, or SCHEMA.TABLE", DR_OPT_TEXT, .key = "table",
     .is_required = true, .shown = 1, .traits = DR_KEY_TARGET},
    DR_OPTIONS_SQL_SELECTION,
    DR_OPTION_SQL_KEY,
    DR_OPTION_SQL_REPLICA,
    {"dest", "URL", "move the rows to a history table in this database", DR_OPT_TEXT, .key = "dest",
     .is_url = true, .shown = 7, .traits = DR_KEY_URL | DR_KEY_IN_TARGET | DR_KEY_METHOD,
     .safe_edit = DR_EDIT_SAME_DATABASE},
    {"into", "NAME", "the history table (default: as --table); created if missing", DR_OPT_TEXT,
     .key = "dest_table", .shown = 8, .traits = DR_KEY_TARGET | DR_KEY_METHOD},
    {"dest-database", "NAME", "its database (PostgreSQL: its schema), if not that of --dest",
     DR_OPT_TEXT, .key = "dest_database", .shown = 7, .traits = DR_KEY_TARGET | DR_KEY_METHOD},
    {"mode", "rows|truncate|drop", "the rows of --where (default), or the whole table", DR_OPT_TEXT,
     .key = "mode", .shown = 6, .traits = DR_KEY_SELECTS},
    {"grace-period", "DAYS", "with --mode drop: keep the renamed table this long", DR_OPT_DAYS,
     .key = "hold_days", .shown = 6, .traits = DR_KEY_PLAIN},
    {"drop-partitions", nullptr, "archive and drop or empty the partitions whose rows all match",
     DR_OPT_FLAG, .key = "drop_partitions", .shown = 6, .traits = DR_KEY_PLAIN | DR_KEY_METHOD,
     .safe_edit = DR_EDIT_TURN_OFF},
    DR_OPTIONS_TIER,
    DR_OPTIONS_SQL_GUARDS,
    {"with-children", nullptr, "also delete all rows that depend on the selected ones",
     .type = DR_OPT_FLAG},
    {"cut-chain", "COL", "set this column to NULL where it refers to a purged row of the table",
     DR_OPT_TEXT, .key = "cut_chain", .is_many = true},
    DR_OPTIONS_FAMILY,
    DR_OPTIONS_SQL_CONSENT,
    DR_OPTIONS_ERASE,
    {},
};

/* The keys that no option names. */
const struct dr_option dr_sql_purge_keys[] = {
    DR_KEYS_SQL_LIST,
    {.key = "kept", .traits = DR_KEY_HASHED},
    {.key = "last_key", .traits = DR_KEY_HASHED},
    {.key = "hold_until", .traits = DR_KEY_PLAIN},
    {.key = "mask",
     .shown = 6,
     .traits = DR_KEY_SELECTS | DR_KEY_IN_TARGET,
     .safe_edit = DR_EDIT_FEWER_MEMBERS},
    {},
};

/* Columns of the key: repeated, or in one value with commas between. */
static enum dr_code add_columns(const char *text, json_t *list, struct dr_err *err)
{
    const char *at = text;
    for (;;) {
        size_t bytes = strcspn(at, ",");
        if (bytes == 0) {
            return dr_fail(err, DR_USAGE, "--order-by: an empty name in \"%.80s\"", text);
        }
        if (json_array_append_new(list, json_stringn(at, bytes)) != 0) {
            return dr_fail(err, DR_INPUT, "--order-by: not valid UTF-8");
        }
        if (at[bytes] == '\0') {
            return DR_OK;
        }
        at += bytes + 1;
    }
}

/* The job holds the file's text, because only the table shows which column is meant. */
static enum dr_code load_keys(const char *path, json_t *job, struct dr_err *err)
{
    json_t *text = nullptr;
    DR_TRY(dr_draft_load_long_list(path, &text, err));
    return dr_json_set(job, "keys", text, err);
}

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    const char *mode = dr_json_get_text(d->job, "mode");
    const char *list = dr_json_get_text(d->given, "keys-from");
    if ((mode == nullptr || strcmp(mode, "rows") == 0) &&
        json_object_get(d->job, "where") == nullptr && list == nullptr &&
        json_object_get(d->job, "set") == nullptr &&
        json_object_get(d->job, "older_than") == nullptr &&
        json_object_get(d->job, "keep_newest") == nullptr) {
        return dr_fail(err, DR_USAGE,
                       "drover sql purge needs --where, --older-than, --keep-newest or "
                       "--keys-from; see drover help sql purge");
    }
    if (list == nullptr && json_object_get(d->job, "keys_columns") != nullptr) {
        return dr_fail(err, DR_USAGE, "--keys-column needs --keys-from");
    }
    if (json_object_get(d->job, "store") == nullptr) {
        DR_TRY(dr_json_set(d->job, "store", json_string(DR_SHARDED_URL), err));
    }
    const json_t *values = json_object_get(d->given, "order-by");
    DR_TRY(dr_sql_family_adopt(d, "with-children", err));
    DR_TRY(dr_request_convert_tier_masks(d->job, err));
    if (list != nullptr) {
        DR_TRY(load_keys(list, d->job, err));
    }
    if (values == nullptr) {
        return DR_OK;
    }
    json_t *columns = json_array();
    DR_TRY(dr_json_set(d->job, "key", columns, err));
    for (size_t i = 0; i < json_array_size(values); i++) {
        DR_TRY(add_columns(json_string_value(json_array_get(values, i)), columns, err));
    }
    return DR_OK;
}

const struct dr_form dr_sql_purge_form = {
    .command = "sql purge",
    .summary = "delete rows of an SQL table by an expression",
    .help =
        "Builds a sql.purge job from its options and runs it, for MariaDB, MySQL, PostgreSQL and "
        "SQLite. Needs --table, a selection (--where, --older-than with --column, --keep-newest or "
        "--keys-from; docs/guides/sql.md), and --url unless drover has sharded the "
        "table. Rows are deleted in batches "
        "along a key, each "
        "archived first; the server must show that it uses an index. With --mode truncate or drop, "
        "which need --irreversible, the whole table is emptied or dropped (docs/guides/sql.md). "
        "--dest moves the rows to a history table, and --tier-to to Parquet files "
        "(docs/guides/cold-tier.md). --with-children follows foreign keys "
        "(docs/guides/children.md).",
    .options = options,
    .finish = finish,
};

const struct dr_kind dr_sql_purge_kind = {
    .name = "sql.purge",
    .schema = schema_yaml,
    .summary = "Delete the rows of an SQL table that an expression selects",
    .say = {"delete", "deletes", "deleted", "rows"},
    .policy = {.engines = "sqlite mysql postgres catalog", .table_key = "table"},
    .with_children = DR_SQL_FAMILY_NAME,
    .form = &dr_sql_purge_form,
    .keys = dr_sql_purge_keys,
    .has_own_database = true,
    .needs_spec = true,
    .can_tier = true,
    .details_bytes = sizeof(struct dr_sql_purge),
    .parse = dr_sql_purge_parse,
    .guard = dr_sql_purge_guard,
    .survey = dr_sql_purge_survey,
    .resolve = dr_sql_purge_resolve,
    .plan = dr_sql_purge_plan,
    .reveals_rows = dr_sql_purge_is_move,
};
