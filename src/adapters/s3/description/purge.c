/* SPDX-License-Identifier: Apache-2.0 */
/* Purges the objects of one bucket by name, prefix and age, with a step for each slice of the keys
 * and prefixes that has objects. The job stores the cutoff and where drover's archives are. */
#include <string.h>
#include <text/adapters/s3/description/purge.yaml.h>

#include "adapters/s3/objects.h"
#include "base/json_build.h"
#include "base/text.h"
#include "base/words.h"
#include "data/warning.h"
#include "engine/draft.h"
#include "engine/option_shared.h"
#include "engine/plan/builder.h"
#include "engine/plan/whole.h"
#include "engine/queue/queue.h"
#include "engine/request/age.h"
#include "engine/runner.h"
#include "engine/store_purge.h"

constexpr int SHOWN_MAX = 5;
constexpr size_t NUMBER_BYTES = 32;

static const char expected_url[] = "a bucket, such as s3://uploads";

struct dr_s3_purge {
    const char *bucket;
    struct dr_objects_selection selection;
};

static const char *after_scheme(const char *url)
{
    return url + strlen("s3://");
}

static enum dr_code parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_s3_purge *d = r->details;
    const json_t *ignored = nullptr;
    (void)dr_jr_array(jr, "keys", false, DR_OBJECTS_LISTED_MAX, &ignored);
    (void)dr_jr_array(jr, "prefixes", false, DR_OBJECTS_LISTED_MAX, &ignored);
    (void)dr_jr_any(jr, "before_ms", false, &ignored); /* every plan replaces these three */
    (void)dr_jr_any(jr, "planned_on", false, &ignored);
    (void)dr_jr_any(jr, "spared", false, &ignored);
    DR_TRY(jr->rc);
    if (!dr_starts_with(r->store_url, "s3://") || strcspn(after_scheme(r->store_url), "/?") == 0) {
        return dr_fail(err, DR_INPUT, "%s.store: expected %s", jr->path, expected_url);
    }
    const char *bucket = after_scheme(r->store_url);
    d->bucket = dr_arena_printf(r->arena, "%.*s", (int)strcspn(bucket, "/?"), bucket);
    r->database = "s3";
    r->target = d->bucket;
    r->guarded = (struct dr_names){.count = 1, .name = &d->bucket};
    DR_TRY(dr_age_read(jr, r, 0, err));
    return dr_objects_select(jr->object, r->arena, &d->selection, err);
}

static enum dr_code guard(const struct dr_request *r, struct dr_err *err)
{
    const struct dr_s3_purge *d = r->details;
    return d->selection.entry->text[0] != '\0' || r->age != nullptr || r->whole_collection
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "no objects are named; give ‹prefixes›, ‹keys› or ‹older_than›, or "
                         "set ‹whole_collection›: true");
}

/* Where this bucket holds drover's archives, or NULL. */
static const char *find_archives(const struct dr_request *r, const struct dr_context *context)
{
    const struct dr_s3_purge *d = r->details;
    if (context == nullptr || context->archive_url == nullptr) {
        return nullptr;
    }
    const char *location = after_scheme(context->archive_url);
    const size_t bytes = strcspn(location, "/");
    if (bytes != strlen(d->bucket) || strncmp(location, d->bucket, bytes) != 0) {
        return nullptr;
    }
    location += bytes + strspn(location + bytes, "/");
    return location[0] == '\0' && context->queue != nullptr ? dr_queue_installation(context->queue)
                                                            : location;
}

static enum dr_code spare_archives(struct dr_request *r, const char *location, struct dr_err *err)
{
    const struct dr_s3_purge *d = r->details;
    const size_t bytes = strlen(location);
    const char *spared = dr_arena_printf(r->arena, "%s%s", location,
                                         bytes == 0 || location[bytes - 1] == '/' ? "" : "/");
    DR_TRY(dr_json_set(r->json, "spared", json_string(spared), err));
    for (size_t i = 0; i < d->selection.count; i++) {
        if (dr_starts_with(d->selection.entry[i].text, spared)) {
            return dr_fail(
                err, DR_REFUSED,
                "s3://%s/%s holds drover's archives, which only drover's own cleanup removes",
                d->bucket, spared);
        }
    }
    return DR_OK;
}

static enum dr_code locate(struct dr_request *r, const struct dr_context *context,
                           struct dr_err *err)
{
    const char *archives = find_archives(r, context);
    (void)json_object_del(r->json, "spared");
    (void)json_object_del(r->json, "planned_on");
    (void)json_object_del(r->json, "before_ms");
    if (r->age != nullptr) {
        dr_age_fix(r->age, r->planned_at, 0);
        DR_TRY(dr_json_set(r->json, "before_ms", json_integer(r->age->cutoff), err));
    }
    return archives == nullptr ? DR_OK : spare_archives(r, archives, err);
}

static enum dr_code resolve(struct dr_request *r, const struct dr_survey *s, struct dr_err *err)
{
    DR_AUTO(json) json_t *extra = nullptr;
    r->may_select_all = true;
    DR_TRY(dr_json_parse("survey", s->extra, strlen(s->extra), &extra, err));
    DR_TRY(
        dr_json_set(r->json, "planned_on", json_incref(json_object_get(extra, "planned_on")), err));
    if (r->age != nullptr && s->collection->rows_matched > 0) {
        dr_age_note_oldest(r->age, dr_json_get_integer(extra, "oldest_ms"), r->age->span);
    }
    return DR_OK;
}

static void narrow(const struct dr_request *r, const struct dr_collection *c, uint64_t k,
                   struct dr_range *range, struct dr_str *title)
{
    const struct dr_s3_purge *d = r->details;
    const uint64_t left = d->selection.count - k * DR_OBJECTS_SLICE;
    range->access = DR_BY_KEYS;
    range->offset = k * DR_OBJECTS_SLICE;
    range->length = left < DR_OBJECTS_SLICE ? left : DR_OBJECTS_SLICE;
}

static void show_entries(struct dr_plan *p, const struct dr_objects_selection *s, bool is_prefix)
{
    struct dr_str text = {};
    size_t count = 0;
    for (size_t i = 0; i < s->count; i++) {
        const char *name = s->entry[i].text;
        if (s->entry[i].is_prefix == is_prefix && count++ < SHOWN_MAX) {
            dr_str_addf(&text, "%s%s", count > 1 ? ", " : "",
                        name[0] == '\0' ? "the whole bucket"
                                        : dr_plan_json_text(p, json_string(name)));
        }
    }
    if (count > SHOWN_MAX) {
        dr_str_addf(&text, " and %s more", dr_plan_count_text(p, count - SHOWN_MAX));
    }
    if (count > 0) {
        dr_plan_add_scope(p, is_prefix ? "below" : "keys", "%s", dr_plan_take_text(p, &text));
    }
}

static void add_scope(struct dr_plan *p, const struct dr_s3_purge *d)
{
    char size[NUMBER_BYTES];
    const char *spared = dr_json_get_text(p->request->json, "spared");
    const json_int_t bytes = dr_json_get_integer(p->extra, "bytes");
    const json_int_t versions = dr_json_get_integer(p->extra, "versions");
    const char *endpoint = dr_json_get_text(p->extra, "planned_on");
    dr_plan_add_scope(p, "server", "%s", endpoint[0] == '\0' ? "Amazon S3" : endpoint);
    show_entries(p, &d->selection, true);
    show_entries(p, &d->selection, false);
    if (spared != nullptr) {
        dr_plan_add_scope(p, "except", "drover's archives in %s", spared);
    }
    const json_int_t others = dr_json_get_integer(p->extra, "of_archives");
    if (others > 0) {
        dr_plan_add_scope(p, "left out", "%s objects that belong to archives of drover",
                          dr_plan_count_text(p, (uint64_t)others));
    }
    dr_plan_add_scope(p, "size", "%s", dr_human_bytes((uint64_t)bytes, size, sizeof size));
    if (dr_json_get_flag(p->extra, "versioned")) {
        dr_plan_add_scope(p, "versions", "all %s versions and delete markers of these objects",
                          dr_plan_count_text(p, (uint64_t)versions));
    }
}

/* The folders that a job names are its table, and only an age selects within them. */
static void warn_if_emptied(struct dr_plan *p, const struct dr_collection *c)
{
    const struct dr_s3_purge *d = p->request->details;
    struct dr_collection named = *c;
    if (p->request->age == nullptr || json_object_get(p->request->json, "keys") != nullptr) {
        return;
    }
    named.name = dr_plan_text(p, "s3://%s/%s%s", d->bucket, d->selection.entry->text,
                              d->selection.count > 1 ? " with the other folders" : "");
    named.rows_total = c->rows_matched + c->rows_held + dr_json_get_count(p->extra, "younger");
    (void)dr_plan_accept_share(p, &named); /* it selects only by time */
}

static enum dr_code plan_part(struct dr_plan *p, struct dr_plan_part *part, struct dr_err *err)
{
    part->strategy = DR_BY_KEY_LIST;
    part->why = "lists the objects by their names";
    add_scope(p, p->request->details);
    warn_if_emptied(p, part->surveyed);
    if (!p->request->irreversible && part->estimated > 0) {
        static const struct dr_range whole_job = {.is_spec_of_request = true};
        dr_plan_add_scope(p, "scratch",
                          "a real run tests the undo on " DR_OBJECTS_SCRATCH
                          " in the first folder");
        if (p->request->is_dry_run || p->request->is_preview) {
            part->untested = "only a real run writes the scratch object";
        } else {
            part->first_range = &whole_job;
        }
    }
    if (p->request->is_dry_run) {
        dr_warn(p->warnings, DR_WARN_REMARK,
                "rights were not checked: the real run needs s3:DeleteObject%s",
                p->request->irreversible ? "" : ", and its undo s3:GetObject and s3:PutObject");
    }
    if (dr_json_get_flag(p->extra, "suspended") && !p->request->irreversible) {
        dr_warn(part->warnings, DR_WARN_ABOUT_UNDO,
                "the bucket's versioning is suspended; old versions come back only after it "
                "is enabled again");
    }
    return DR_OK;
}

static const struct dr_option options[] = {
    {"url", "URL", "the bucket: s3://BUCKET", DR_OPT_TEXT, .key = "store", .is_required = true,
     .is_url = true},
    {"prefix", "FOLDER", "the objects below this folder, such as users/4; may be repeated",
     DR_OPT_TEXT, .key = "prefixes", .is_many = true, .shown = 1,
     .traits = DR_KEY_TARGET | DR_KEY_HASHED, .safe_edit = DR_EDIT_FEWER_ITEMS},
    {"prefixes-from", "FILE", "the folders in this file, one a line; - for standard input",
     .type = DR_OPT_TEXT},
    {"key", "NAME", "the object with this name; may be repeated", DR_OPT_TEXT, .key = "keys",
     .is_many = true, .shown = 1, .traits = DR_KEY_TARGET | DR_KEY_HASHED,
     .safe_edit = DR_EDIT_FEWER_ITEMS},
    {"keys-from", "FILE", "the objects in this file, one a line; - for standard input",
     .type = DR_OPT_TEXT},
    {"older-than", "AGE", "only objects that were last changed before this: 30d, 6mo, 7y",
     DR_OPT_TEXT, .key = "older_than.age", .shown = 2, .traits = DR_KEY_SELECTS},
    {"allow-all", nullptr, "allow a purge of every object of the bucket", DR_OPT_FLAG,
     .key = "whole_collection"},
    DR_OPTIONS_ERASE,
    {},
};

/* Adds the lines of the option's file to the job's list. */
static enum dr_code add_file(struct dr_draft *d, const char *option, const char *key,
                             struct dr_err *err)
{
    const char *path = dr_json_get_text(d->given, option);
    DR_AUTO(free) char *text = nullptr;
    if (path == nullptr) {
        return DR_OK;
    }
    json_t *list = json_object_get(d->job, key);
    list = list != nullptr ? json_incref(list) : json_array();
    enum dr_code rc = dr_draft_load_list(path, &text, err);
    char *rest = text;
    for (const char *line = nullptr; rc == DR_OK && (line = strsep(&rest, "\n")) != nullptr;) {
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

const struct dr_store_purge dr_s3_purge = {
    .kind = {.schema = purge_yaml,
             .summary = "Delete the objects of an S3 bucket by name, prefix or age",
             .details_bytes = sizeof(struct dr_s3_purge),
             .parse = parse,
             .guard = guard,
             .locate = locate,
             .resolve = resolve},
    .form =
        {.summary = "delete objects in S3 by name, folder or age",
         .help =
             "Builds an s3.purge job and runs it. A prefix is a folder: users/4 does not include "
             "users/42. An object goes with all its versions. The endpoint and the credentials "
             "come "
             "from the AWS_* variables (docs/guides/qdrant-and-s3.md).",
         .options = options,
         .finish = finish},
    .expected_url = expected_url,
    .guards_whole_collection = true,
    .rehearsal = "a scratch copy was written and found equal",
    .skips_empty_chunks = true,
    .plan_part = plan_part,
    .narrow = narrow,
};
