/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "archive.restore" and the command `drover restore`. */
#include "jobs/archive_restore/restore_private.h"

#include <text/jobs/archive_restore/schema.yaml.h>

#include "base/str.h"
#include "engine/draft.h"
#include "engine/option_shared.h"

static const struct dr_option options[] = {
    DR_OPTIONS_RESTORE,
    {"url", "URL", "another database, or a new address or password for the same one", DR_OPT_TEXT,
     .key = "store", .is_url = true},
    {"same-database", nullptr, "it is the operation's database, although nothing shows that",
     DR_OPT_FLAG, .key = "same_database", .traits = DR_KEY_PLAIN},
    DR_OPTIONS_FIT,
    {"dry-run", nullptr, "show what would come back and what would not; write nothing",
     .type = DR_OPT_FLAG},
    DR_OPTION_SAMPLE,
    DR_OPTION_VERBOSE,
    {"max-items", "N", "refuse when more than N items are selected", DR_OPT_U64,
     .key = "max_items"},
    {"note", "TEXT", "a remark that is stored with the operation", DR_OPT_TEXT, .key = "note"},
    DR_OPTION_ACCEPT,
    DR_OPTIONS_REPORT,
    DR_OPTIONS_IDEMPOTENCY,
    DR_OPTIONS_SPEED,
    {},
};

/* The keys that no option names. */
static const struct dr_option keys[] = {
    {.key = "operation", .shown = 1, .traits = DR_KEY_SELECTS},
    {.key = "options", .traits = DR_KEY_HASHED},
    {},
};

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    const char *word = dr_json_get_text(d->job, "operation");
    int64_t id = 0;
    if (!dr_parse_i64(word, &id) || id <= 0) {
        return dr_fail(err, DR_USAGE,
                       "expected the number of an operation; drover archive list shows them");
    }
    DR_AUTO(json) json_t *fit = json_object();
    DR_TRY(dr_json_set(d->job, "operation", json_integer(id), err));
    DR_TRY(dr_draft_fit(d->given, fit, err));
    if (json_object_size(fit) > 0) {
        DR_TRY(dr_json_set(d->job, "options", json_incref(fit), err));
    }
    return DR_OK;
}

static const struct dr_form form = {
    .command = "restore",
    .summary = "bring selected rows back from an archive, here or elsewhere",
    .help = "Restores the rows, documents or keys that operation OP deleted and that COLUMN=VALUE, "
            "--key, --filter or --table selects, as a new operation. From a purge with children, a "
            "row comes back with all that belonged to it. Newer data is kept, and every item "
            "is read back. If some do not come back, they are listed and the exit code is "
            "9. --into and --url choose another table or database. A restore cannot be rolled back "
            "(docs/guides/undo.md).",
    .options = options,
    .name_key = "operation",
    .name_word = "OP [COLUMN=VALUE...]",
    .finish = finish,
};

const struct dr_kind dr_archive_restore_kind = {
    .name = "archive.restore",
    .reads_archive = true,
    .schema = schema_yaml,
    .summary = "Restore selected items from the archive of another operation",
    .say = {"restore", "restores", "restored", "items"},
    .form = &form,
    .runner = &restore_runner,
    .keys = keys,
    .has_own_database = true,
    .keeps_order = true,
    .details_bytes = sizeof(struct restore_job),
    .parse = restore_parse,
    .locate = restore_locate,
    .survey = restore_survey,
    .resolve = restore_resolve,
    .plan = restore_plan,
    .sample = restore_sample,
    .reveals_rows = restore_reveals_rows,
    .release = restore_release,
};
