/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the command `drover sql mask`. Runs in the main thread. */
#include "jobs/sql/purge/options.h"
#include "engine/plan/mask.h"

static const struct dr_option options[] = {
    {"url", "URL", "mysql://, mariadb:// or postgres://user@host/db, or sqlite:FILE", DR_OPT_TEXT,
     .key = "store", .is_url = true, .is_required = true},
    DR_OPTION_SQL_DATABASE,
    {"table", "NAME", "the table, or SCHEMA.TABLE", DR_OPT_TEXT, .key = "table",
     .is_required = true, .shown = 1, .traits = DR_KEY_TARGET},
    DR_OPTION_MASK,
    DR_OPTIONS_SQL_SELECTION,
    DR_OPTION_SQL_KEY,
    DR_OPTION_SQL_REPLICA,
    DR_OPTIONS_SQL_GUARDS,
    DR_OPTIONS_SQL_CONSENT,
    DR_OPTIONS_ERASE,
    {0},
};

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    if (json_object_get(d->given, "where") == NULL &&
        json_object_get(d->given, "keys-from") == NULL &&
        json_object_get(d->given, "older-than") == NULL &&
        json_object_get(d->given, "keep-newest") == NULL) {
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
