/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the command `drover subject erase`. Runs in the main thread. */
#include "engine/draft.h"
#include "engine/option_shared.h"
#include "engine/privacy/subject/review.h"
#include "jobs/subject_erase/kind_private.h"

static const struct dr_option options[] = {
    DR_OPTIONS_SUBJECT,
    {"received", "DATE", "when the request came in, for its due date (default: now)", DR_OPT_TEXT,
     .key = "received"},
    DR_OPTION_ACCEPT,
    DR_OPTIONS_REPORT,
    DR_OPTIONS_IDEMPOTENCY,
    {"dry-run", nullptr, "only show the plan", .type = DR_OPT_FLAG},
    DR_OPTION_VERBOSE,
    {"archive-days", "DAYS", "keep the archive this long (default 30)", DR_OPT_DAYS,
     .key = "archive_days"},
    {"note", "TEXT", "a remark for the certificate, such as the request's number", DR_OPT_TEXT,
     .key = "note"},
    DR_OPTION_REQUIRE_VERIFIED,
    {"irreversible", nullptr, "archive nothing: faster, and no rollback", DR_OPT_FLAG,
     .key = "irreversible"},
    {"max-items", "N", "refuse when more than N items are selected", DR_OPT_U64,
     .key = "max_items"},
    DR_OPTIONS_SPEED,
    {},
};

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    json_t *people = nullptr;
    const char *path = dr_json_get_text(d->given, "map");
    /* The people come from the arguments or from --people-from, never from both. */
    DR_TRY(dr_subject_people_given(json_object_get(d->job, "people"),
                                   dr_json_get_text(d->given, "people-from"), &people, err));
    DR_TRY(dr_json_set(d->job, "people", people, err));
    return path != nullptr ? dr_review_add_map(d->job, path, err) : DR_OK;
}

const struct dr_form subject_form = {
    .command = "subject erase",
    .summary = "erase a person in every entry of a map",
    .help = "Name the person as email=ann@example.com, or many with --people-from. Collects all "
            "identifiers, shows the plan, asks once, erases in every store, looks again and writes "
            "a certificate. One rollback undoes it until it is final (docs/guides/erasure.md).",
    .options = options,
    .name_key = "people",
    .name_word = "[IDENTITY=VALUE...]",
    .takes_words = true,
    .finish = finish,
};
