/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the command `drover sql purge`. Runs in the main thread. */
#include <string.h>

#include "base/csv.h"
#include "engine/draft.h"
#include "engine/option_shared.h"
#include "engine/request/age.h"
#include "jobs/sql/family_options.h"
#include "store/sharded.h"

static const struct dr_option options[] = {
    {"url", "URL", "mysql://, mariadb:// or postgres://user@host/db, or sqlite:FILE", DR_OPT_TEXT,
     .key = "store", .is_url = true},
    {"database", "NAME", "the database (PostgreSQL: the schema; default: the URL's, or public)",
     DR_OPT_TEXT, .key = "database"},
    {"table", "NAME", "the table to purge, or SCHEMA.TABLE", DR_OPT_TEXT, .key = "table",
     .is_required = true},
    {"where", "EXPR", "which rows: one SQL expression, \"expires < 1700000000\"", DR_OPT_TEXT,
     .key = "where"},
    {"where-timezone", "ZONE", "evaluate --where in this time zone (default: the server's)",
     DR_OPT_TEXT, .key = "where_timezone"},
    DR_OPTIONS_AGE,
    {"keys-from", "FILE",
     "the rows whose keys are in this file: one a line, or CSV; - for standard input",
     .type = DR_OPT_TEXT},
    {"keys-column", "COL[=HEADING]",
     "the column that the file lists (default: the table's key); may be repeated", DR_OPT_TEXT,
     .key = "keys_columns", .is_many = true},
    {"key", "COL", "walk by this column (default: the best index); may be repeated", DR_OPT_TEXT,
     .key = "key", .is_many = true},
    {"order-by", "COL", "the same as --key", DR_OPT_TEXT, .key = "key", .is_many = true},
    {"limit-per-batch", "N", "the same as --batch-max", DR_OPT_U64,
     .key = "tuning.batch_items_max"},
    {"replica", "URL", "wait while this replica lags; may be repeated", DR_OPT_TEXT,
     .key = "replicas", .is_many = true, .is_url = true},
    {"dest", "URL", "move the rows to a history table in this database", DR_OPT_TEXT, .key = "dest",
     .is_url = true},
    {"dest-table", "NAME", "the history table (default: as --table); created if missing",
     DR_OPT_TEXT, .key = "dest_table"},
    {"dest-database", "NAME", "its database (PostgreSQL: its schema), if not that of --dest",
     DR_OPT_TEXT, .key = "dest_database"},
    {"mode", "rows|truncate|drop", "the rows of --where (default), or the whole table", DR_OPT_TEXT,
     .key = "mode"},
    {"hold-days", "DAYS", "with --mode drop: keep the renamed table this long", DR_OPT_DAYS,
     .key = "hold_days"},
    {"drop-partitions", NULL, "archive and drop the partitions that --where covers whole",
     DR_OPT_FLAG, .key = "drop_partitions"},
    {"allow-no-key", NULL, "allow a table without a key (slow: one row at a time)", DR_OPT_FLAG,
     .key = "allow_no_key"},
    {"whole-table", NULL, "allow an expression that selects every row", DR_OPT_FLAG,
     .key = "whole_collection"},
    {"with-children", NULL, "also delete all rows that depend on the chosen ones",
     .type = DR_OPT_FLAG},
    {"cut-chain", "COL", "set this column to NULL where it refers to a purged row of the table",
     DR_OPT_TEXT, .key = "cut_chain", .is_many = true},
    DR_OPTIONS_FAMILY,
    DR_OPTIONS_SQL_CONSENT,
    DR_OPTIONS_ERASE,
    {0},
};

/* Columns of the key: repeated, or in one value with commas between. */
static enum dr_code add_columns(const char *option, const char *text, json_t *list,
                                struct dr_err *err)
{
    const char *at = text;
    for (;;) {
        size_t bytes = strcspn(at, ",");
        if (bytes == 0) {
            return dr_fail(err, DR_USAGE, "--%s: an empty name in \"%.80s\"", option, text);
        }
        if (json_array_append_new(list, json_stringn(at, bytes)) != 0) {
            return dr_fail(err, DR_INPUT, "--%s: not valid UTF-8", option);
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
    DR_AUTO(free) char *text = NULL;
    DR_TRY(dr_draft_load_list(path, &text, err));
    DR_TRY(dr_json_set(job, "keys", dr_csv_text_json(text), err));
    return DR_OK;
}

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    const char *mode = dr_json_get_text(d->job, "mode");
    const char *list = dr_json_get_text(d->given, "keys-from");
    if ((mode == NULL || strcmp(mode, "rows") == 0) && json_object_get(d->job, "where") == NULL &&
        list == NULL && json_object_get(d->job, "older_than") == NULL &&
        json_object_get(d->job, "keep_newest") == NULL) {
        return dr_fail(err, DR_USAGE,
                       "drover sql purge needs --where, --older-than, --keep-newest or "
                       "--keys-from; see drover help sql purge");
    }
    if (list == NULL && json_object_get(d->job, "keys_columns") != NULL) {
        return dr_fail(err, DR_USAGE, "--keys-column needs --keys-from");
    }
    if (json_object_get(d->job, "store") == NULL) {
        DR_TRY(dr_json_set(d->job, "store", json_string(DR_SHARDED_URL), err));
    }
    const char *option = json_object_get(d->given, "key") != NULL ? "key" : "order-by";
    const json_t *values = json_object_get(d->given, option);
    DR_TRY(dr_sql_family_adopt(d, "with-children", err));
    if (list != NULL) {
        DR_TRY(load_keys(list, d->job, err));
    }
    if (values == NULL) {
        return DR_OK;
    }
    json_t *columns = json_array();
    DR_TRY(dr_json_set(d->job, "key", columns, err));
    for (size_t i = 0; i < json_array_size(values); i++) {
        DR_TRY(add_columns(option, json_string_value(json_array_get(values, i)), columns, err));
    }
    return DR_OK;
}

const struct dr_form dr_sql_purge_form = {
    .command = "sql purge",
    .summary = "delete rows of an SQL table by an expression",
    .help =
        "Builds a sql.purge job from its options and runs it, for MariaDB, MySQL, PostgreSQL and "
        "SQLite. Needs --table, a selection (--where, --older-than with --field, --keep-newest or "
        "--keys-from; docs/ages.md), and --url unless drover has sharded the "
        "table. Rows are deleted in batches "
        "along a key, each "
        "archived first; the server must show that it uses an index. With --mode truncate or drop, "
        "which need --irreversible, the whole table is emptied or dropped (docs/sql-purge.md). "
        "--dest moves the rows to a history table. --with-children follows foreign keys "
        "(docs/purge-with-children.md).",
    .options = options,
    .finish = finish,
};
