/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the command `drover sql mask`. Runs in the main thread. */
#include "engine/option_shared.h"
#include "engine/plan/mask.h"
#include "engine/request/age.h"

static const struct dr_option options[] = {
    {"url", "URL", "mysql://, mariadb:// or postgres://user@host/db, or sqlite:FILE", DR_OPT_TEXT,
     .key = "store", .is_url = true, .is_required = true},
    {"database", "NAME", "the database (PostgreSQL: the schema; default: the URL's, or public)",
     DR_OPT_TEXT, .key = "database"},
    {"table", "NAME", "the table, or SCHEMA.TABLE", DR_OPT_TEXT, .key = "table",
     .is_required = true},
    DR_OPTION_MASK,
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
    {"replica", "URL", "wait while this replica lags; may be repeated", DR_OPT_TEXT,
     .key = "replicas", .is_many = true, .is_url = true},
    {"allow-no-key", NULL, "allow a table without a key (slow: one row at a time)", DR_OPT_FLAG,
     .key = "allow_no_key"},
    {"whole-table", NULL, "allow an expression that selects every row", DR_OPT_FLAG,
     .key = "whole_collection"},
    DR_OPTIONS_SQL_CONSENT,
    DR_OPTIONS_ERASE,
    {0},
};

extern const struct dr_form dr_sql_purge_form;

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    static const char *const selecting[] = {"where", "keys-from", "older-than", "keep-newest"};
    bool is_selected = false;
    for (size_t i = 0; i < sizeof selecting / sizeof selecting[0]; i++) {
        is_selected = is_selected || json_object_get(d->given, selecting[i]) != NULL;
    }
    if (!is_selected) {
        return dr_fail(err, DR_USAGE,
                       "drover sql mask needs --where, --keys-from or --older-than; see drover "
                       "help sql mask");
    }
    DR_TRY(dr_sql_purge_form.finish(d, err));
    return dr_draft_masks(d, err);
}

const struct dr_form dr_sql_mask_form = {
    .command = "sql mask",
    .summary = "mask columns in rows of an SQL table (short form of run)",
    .help = "Builds a sql.mask job and runs it, for MariaDB, MySQL, PostgreSQL and SQLite. The "
            "rows are selected as for sql purge, and stay in the table. Each is archived, and then "
            "the values of the --mask columns are replaced. NULL stays NULL, and masked values "
            "are not masked again. A rollback puts the values back (docs/masking.md).",
    .options = options,
    .finish = finish,
};
