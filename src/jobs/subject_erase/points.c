/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out where Qdrant has points that the map's own words would miss. It only plans jobs and
 * reads. The search's thread.
 *
 * Qdrant follows a path through a list only if the path says so: "m.u" and "m[].u" are two
 * *spellings*, each with its own index. A job gets only those that some point uses, because any
 * other could cost a full scan, or be refused by strict mode. */
#include <string.h>

#include "archive/cell.h"
#include "engine/operation/sample.h"
#include "jobs/subject_erase/kind_private.h"

enum { SPELLINGS_MAX = 256, READ_POINTS_MAX = 10000 };

/* Plans a purge by `filter`, whose reference it takes. Release *out in any case. */
static enum dr_code plan_purge(const struct dr_subject_place *p, json_t *filter,
                               struct dr_prepared *out)
{
    static const struct dr_job_rules no_rules = {0};
    struct dr_err err = {0};
    enum dr_place place = DR_AT_NOTHING;
    json_t *job = json_pack("{s:s, s:s, s:s, s:o, s:b, s:b, s:b}", "kind", "qdrant.purge", "store",
                            p->url, "collection", p->table, "filter", filter, "allow_scan", true,
                            "whole_collection", true, "irreversible", true);
    *out = (struct dr_prepared){0};
    return job == NULL ? DR_NOMEM : dr_job_prepare(&no_rules, NULL, job, "job", out, &place, &err);
}

static json_t *all_points(void)
{
    return json_pack("{s:{s:[s]}}", "must_not", "has_id", "00000000-0000-0000-0000-000000000000");
}

/* ---- spellings ---- */

static size_t name_bytes(const char *path)
{
    const char *quote = path[0] == '"' ? strchr(path + 1, '"') : NULL;
    return quote != NULL ? (size_t)(quote + 1 - path) : strcspn(path, ".[");
}

/* The path itself comes first. */
static json_t *list_spellings(const char *path)
{
    json_t *all = json_pack("[s]", path);
    for (const char *at = path; *at != '\0' && json_array_size(all) < SPELLINGS_MAX;) {
        at += name_bytes(at);
        for (size_t i = *at == '.' ? json_array_size(all) : 0; i-- > 0;) {
            const char *one = json_string_value(json_array_get(all, i));
            dr_json_push(&all, json_sprintf("%.*s[]%s", (int)(strlen(one) - strlen(at)), one, at));
        }
        at += strcspn(at, ".");
        at += *at == '.';
    }
    return all;
}

// NOLINTNEXTLINE(misc-no-recursion): once for each part of the path
static bool has_value(const json_t *value, const char *path)
{
    if (value == NULL || *path == '\0') {
        return value != NULL && !json_is_null(value);
    }
    if (*path == '[') {
        const char *rest = path + strcspn(path, "]");
        bool has = false;
        for (size_t i = 0; !has && i < json_array_size(value); i++) {
            has = has_value(json_array_get(value, i), rest + (*rest == ']'));
        }
        return has;
    }
    path += *path == '.';
    const size_t bytes = name_bytes(path), quotes = bytes > 1 && *path == '"';
    return has_value(json_object_getn(value, path + quotes, bytes - 2 * quotes), path + bytes);
}

/* Stops at a point that uses one of the spellings, and moves that spelling to the front. */
static enum dr_code find_use(void *spellings, DR_UNUSED const struct dr_batch *batch,
                             struct dr_rows *rows, struct dr_err *err)
{
    const struct dr_archived_row *row = NULL;
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && (rc = dr_rows_next(rows, &row, err)) == DR_OK && row != NULL) {
        json_t *point = dr_cell_row_json(row);
        rc = point == NULL ? DR_NOMEM : DR_OK;
        for (size_t i = 0; rc == DR_OK && i < json_array_size(spellings); i++) {
            json_t *one = json_array_get(spellings, i);
            if (has_value(json_object_get(point, "payload"), json_string_value(one))) {
                (void)json_array_set(spellings, 0, one);
                rc = DR_STOPPED;
            }
        }
        json_decref(point);
    }
    return rc;
}

/* Whether reading the points that lack `lacked`, or all if that is NULL, shows that none uses the
 * spellings. */
static bool are_unused(const struct dr_subject_place *p, const char *lacked, json_t *spellings)
{
    struct dr_prepared job;
    struct dr_err err = {0};
    json_t *filter = lacked == NULL ? all_points()
                                    : json_pack("{s:{s:{s:s}}}", "must", "is_empty", "key", lacked);
    const bool is_so = plan_purge(p, filter, &job) == DR_OK &&
                       dr_plan_estimated(job.plan) <= READ_POINTS_MAX &&
                       dr_sample_each(&job, true, find_use, spellings, &err) == DR_OK;
    dr_prepared_fini(&job);
    return is_so;
}

/* A point with a value at this spelling has none at another, unless it continues inside a list. */
static bool excludes_others(const char *spelling)
{
    const char *list = strchr(spelling, '[');
    return list == NULL || strchr(list, '.') == strrchr(list, '.');
}

/* The first spelling that can be searched is always used. Its index narrows down the questions
 * about the others. */
static void choose_spellings(struct subject_search *s, const struct subject_site *site,
                             const char *path, const json_t *all)
{
    json_t *used = json_array(), *refused = json_array();
    const char *lacked = NULL;
    bool is_settled = false;
    for (size_t i = 0; subject_ok(s) && !is_settled && i < json_array_size(all); i++) {
        json_t *one = json_array_get(all, i);
        const bool is_first = json_array_size(used) == 0;
        struct dr_prepared job;
        json_t *filter =
            json_pack("{s:{s:{s:O}}}", is_first ? "must" : "must_not", "is_empty", "key", one);
        if (lacked != NULL) {
            dr_json_put(&filter, "must", json_pack("{s:{s:s}}", "is_empty", "key", lacked));
        }
        if (plan_purge(site->place, filter, &job) != DR_OK) {
            subject_push(s, refused, json_incref(one));
        } else if (is_first || dr_plan_estimated(job.plan) > 0) {
            subject_push(s, used, json_incref(one));
            if (is_first && excludes_others(json_string_value(one))) {
                lacked = json_string_value(one);
                is_settled = dr_plan_estimated(job.plan) == 0;
            }
        }
        dr_prepared_fini(&job);
    }
    const bool is_cut = json_array_size(all) == SPELLINGS_MAX;
    if (is_cut) {
        subject_push(s, refused, json_string(path));
    }
    if (!is_settled && json_array_size(refused) > 0 &&
        (is_cut || json_array_size(used) == 0 || !are_unused(site->place, lacked, refused))) {
        subject_put(s, site->blind_paths, json_string_value(json_array_get(refused, 0)),
                    json_true());
    }
    subject_put(s, site->spellings, path, used);
    json_decref(refused);
}

void subject_points_spell(struct subject_search *s, const struct subject_site *site)
{
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &site->place->lookup[i];
        for (uint32_t k = 0; json_array_size(site->values[i].tuples) > 0 && k < l->term_count;
             k++) {
            const char *path = l->term[k].field;
            json_t *all = path == NULL || json_object_get(site->spellings, path) != NULL
                              ? json_array()
                              : list_spellings(path);
            if (subject_have(s, all != NULL) && json_array_size(all) > 1) {
                choose_spellings(s, site, path, all);
            }
            json_decref(all);
        }
    }
}

/* ---- what stays ---- */

json_t *subject_points_withheld(struct subject_search *s, const struct subject_site *site)
{
    const char *id;
    json_t *ids = json_object(), *ignored;
    json_object_foreach(site->withheld, id, ignored)
    {
        if (strchr(id, '\n') != NULL) {
            (void)subject_have(s, json_object_setn(ids, id, strcspn(id, "\n"), json_true()) == 0);
        }
    }
    return ids;
}

void subject_points_doubt(struct subject_search *s, const struct subject_site *site,
                          const char *collection, const char *reason)
{
    subject_push(s, s->warnings,
                 json_sprintf("%s was not searched in full: %s", collection, reason));
    subject_push(s, s->unsearched,
                 json_pack("{s:s, s:s, s:s}", "store", site->place->store, "table", collection,
                           "reason", reason));
}
