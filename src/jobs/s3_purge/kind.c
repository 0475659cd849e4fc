/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "s3.purge" and its command to the rest of drover. */
#include "jobs/s3_purge/kind.h"

#include <string.h>
#include <text/jobs/s3_purge/schema.yaml.h>

#include "base/json_build.h"
#include "base/text.h"
#include "engine/draft.h"
#include "engine/option_shared.h"

static const struct dr_option options[] = {
    {"url", "URL", "the bucket: s3://BUCKET", DR_OPT_TEXT, .key = "store", .is_required = true,
     .is_url = true},
    {"prefix", "FOLDER", "the objects below this folder, such as users/4; may be repeated",
     DR_OPT_TEXT, .key = "prefixes", .is_many = true, .shown = 1,
     .traits = DR_KEY_TARGET | DR_KEY_HASHED, .safe_edit = DR_EDIT_FEWER_ITEMS},
    {"prefixes-from", "FILE", "the folders in this file, one a line; - for standard input",
     .type = DR_OPT_TEXT},
    {"object", "NAME", "the object with this name; may be repeated", DR_OPT_TEXT, .key = "keys",
     .is_many = true, .shown = 1, .traits = DR_KEY_TARGET | DR_KEY_HASHED,
     .safe_edit = DR_EDIT_FEWER_ITEMS, .shown_as = "key"},
    {"keys-from", "FILE", "the objects in this file, one a line; - for standard input",
     .type = DR_OPT_TEXT},
    {"older-than", "AGE", "only objects that were last changed before this: 30d, 6mo, 7y",
     DR_OPT_TEXT, .key = "older_than.age", .shown = 2, .traits = DR_KEY_SELECTS},
    {"whole-collection", NULL, "allow a purge of every object of the bucket", DR_OPT_FLAG,
     .key = "whole_collection", .shown_as = "allow-all"},
    DR_OPTIONS_ERASE,
    {0},
};

/* Adds the lines of the option's file to the job's list. */
static enum dr_code add_file(struct dr_draft *d, const char *option, const char *key,
                             struct dr_err *err)
{
    const char *path = dr_json_get_text(d->given, option);
    DR_AUTO(free) char *text = NULL;
    if (path == NULL) {
        return DR_OK;
    }
    json_t *list = json_object_get(d->job, key);
    list = list != NULL ? json_incref(list) : json_array();
    enum dr_code rc = dr_draft_load_list(path, &text, err);
    char *rest = text;
    for (const char *line = NULL; rc == DR_OK && (line = strsep(&rest, "\n")) != NULL;) {
        if (line[0] != '\0') {
            dr_json_push(&list, json_string(line));
        }
    }
    if (json_object_set_new(d->job, key, list) != 0 && rc == DR_OK) {
        return dr_fail(err, DR_INPUT, "%s must be UTF-8", dr_text_source(path));
    }
    return rc;
}

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    DR_TRY(add_file(d, "keys-from", "keys", err));
    return add_file(d, "prefixes-from", "prefixes", err);
}

static const struct dr_form form = {
    .command = "s3 purge",
    .summary = "delete objects in S3 by name, folder or age",
    .help = "Builds an s3.purge job and runs it. A prefix is a folder: users/4 does not include "
            "users/42. An object goes with all its versions. The endpoint and the credentials come "
            "from the AWS_* variables (docs/guides/qdrant-and-s3.md).",
    .options = options,
    .finish = finish,
};

const struct dr_kind dr_s3_purge_kind = {
    .name = "s3.purge",
    .schema = schema_yaml,
    .summary = "Delete the objects of an S3 bucket by name, prefix or age",
    .say = {"delete", "deletes", "deleted", "objects"},
    .form = &form,
    .policy = {.engines = "s3"},
    .has_own_database = true,
    .needs_spec = true,
    .details_bytes = sizeof(struct dr_s3_purge),
    .parse = dr_s3_purge_parse,
    .guard = dr_s3_purge_guard,
    .locate = dr_s3_purge_locate,
    .resolve = dr_s3_purge_resolve,
    .plan = dr_s3_purge_plan,
};
