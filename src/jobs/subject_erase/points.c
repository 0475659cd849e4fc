/* SPDX-License-Identifier: Apache-2.0 */
/* Finds points of Qdrant that the map does not name: those inside lists, and those in the other
 * copy of a reshard. It only plans jobs and reads. The search's thread.
 *
 * Qdrant follows a path through a list only if the path says so: "m.u" and "m[].u" are two
 * *spellings*, each with its own index. A job gets only those that some point uses, because any
 * other could cost a full scan, or be refused by strict mode. */
#include <string.h>

#include "archive/rows/cell.h"
#include "data/warning.h"
#include "engine/job/sample.h"
#include "engine/operation/stored.h"
#include "jobs/subject_erase/kind_private.h"

enum { SPELLINGS_MAX = 256, READ_POINTS_MAX = 10000 };

/* Plans a purge by `filter`, whose reference it takes. Release *out in any case. */
static enum dr_code plan_purge(const struct dr_subject_place *p, json_t *filter,
                               struct dr_prepared *out)
{
    static const struct dr_job_rules no_rules = {0};
    struct dr_err err = {0};
    enum dr_error_source place = DR_AT_NOTHING;
    json_t *job = json_pack("{s:s, s:s, s:s, s:o, s:b, s:b, s:b}", "kind", "qdrant.purge", "store",
                            p->url, "collection", p->table, "filter", filter, "allow_scan", true,
                            "whole_collection", true, "irreversible", true);
    *out = (struct dr_prepared){0};
    return job == NULL ? DR_NOMEM : dr_job_prepare(&no_rules, NULL, job, "job", out, &place, &err);
}

/* A filter that selects next to nothing with "must", and everything else with "must_not". */
static json_t *nil_point(const char *clause)
{
    return json_pack("{s:{s:[s]}}", clause, "has_id", "00000000-0000-0000-0000-000000000000");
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
static enum dr_code find_use(void *spellings, const struct dr_batch *batch, struct dr_rows *rows,
                             struct dr_err *err)
{
    const struct dr_archived_row *row = NULL;
    for (;;) {
        DR_TRY(dr_rows_next(rows, &row, err));
        if (row == NULL) {
            return DR_OK;
        }
        DR_AUTO(json) json_t *point = dr_cell_row_json(row);
        if (point == NULL) {
            return DR_NOMEM;
        }
        for (size_t i = 0; i < json_array_size(spellings); i++) {
            json_t *one = json_array_get(spellings, i);
            if (has_value(json_object_get(point, "payload"), json_string_value(one))) {
                (void)json_array_set(spellings, 0, one);
                return DR_STOPPED;
            }
        }
    }
}

/* Whether reading the points that lack `lacked`, or all if that is NULL, shows that none uses the
 * spellings. */
static bool are_unused(const struct dr_subject_place *p, const char *lacked, json_t *spellings)
{
    struct dr_prepared job;
    struct dr_err err = {0};
    json_t *filter = lacked == NULL ? nil_point("must_not")
                                    : json_pack("{s:{s:{s:s}}}", "must", "is_empty", "key", lacked);
    const bool is_unused = plan_purge(p, filter, &job) == DR_OK &&
                           dr_plan_estimated(job.plan) <= READ_POINTS_MAX &&
                           dr_sample_each(&job, true, find_use, spellings, &err) == DR_OK;
    dr_prepared_fini(&job);
    return is_unused;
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
    dr_warn(s->warnings, DR_WARN_NOT_SEARCHED, "%s was not searched in full: %s", collection,
            reason);
    subject_push(s, s->unsearched,
                 json_pack("{s:s, s:s, s:s}", "store", site->place->store, "table", collection,
                           "reason", reason));
}

/* ---- the other copy of a reshard ---- */

/* Appends {"old", "new", "op"} for each reshard that has begun. "op" is 0 if it has left no copy.
 */
static enum dr_code list_reshards(struct dr_queue *q, json_t **list, struct dr_err *err)
{
    struct dr_op op = {.id = INT64_MAX};
    uint32_t count = 0;
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && (rc = dr_queue_ops(q, op.id, &op, 1, &count, err)) == DR_OK &&
           count > 0) {
        DR_AUTO(json) json_t *summary = NULL;
        if (strcmp(op.kind, "qdrant.reshard") == 0 && op.started_at != 0 &&
            op.status != DR_O_ROLLED_BACK) {
            rc = dr_job_read_summary(q, op.id, &summary, err);
        }
        const json_t *facts = json_object_get(summary, "layout");
        if (json_is_string(json_object_get(facts, "new"))) {
            dr_json_push(list, json_pack("{s:O, s:O, s:I}", "old", json_object_get(facts, "old"),
                                         "new", json_object_get(facts, "new"), "op",
                                         (json_int_t)(op.status == DR_O_DONE ? 0 : op.id)));
        }
    }
    return rc == DR_OK && *list == NULL ? dr_fail_text(err) : rc;
}

/* Adds each collection that a chain of reshards connects with one in `names`, as {NAME: OP}. */
static void add_relatives(struct subject_search *s, const json_t *reshards, json_t *names)
{
    for (size_t known = 0; subject_ok(s) && known < json_object_size(names);) {
        known = json_object_size(names);
        for (size_t i = 0; i < json_array_size(reshards); i++) {
            const json_t *reshard = json_array_get(reshards, i);
            const char *pair[] = {dr_json_get_text(reshard, "old"),
                                  dr_json_get_text(reshard, "new")};
            for (size_t k = 0; k < 2; k++) {
                if (json_object_get(names, pair[k]) != NULL &&
                    dr_json_get_integer(names, pair[1 - k]) == 0) {
                    subject_put(s, names, pair[1 - k], json_incref(json_object_get(reshard, "op")));
                }
            }
        }
    }
}

/* Sets *name_out to the collection that the place's name stands for. */
static enum dr_code resolve(struct subject_search *s, const struct dr_subject_place *p,
                            const char **name_out)
{
    struct dr_prepared job;
    const enum dr_code rc = plan_purge(p, nil_point("must"), &job);
    const json_t *name =
        job.request == NULL ? NULL : json_object_get(job.request->json, "resolved");
    *name_out =
        json_is_string(name) ? dr_arena_strdup(s->arena, json_string_value(name)) : p->table;
    (void)subject_have(s, *name_out != NULL);
    dr_prepared_fini(&job);
    return rc;
}

static void note_point(void *ids, json_t *row, const char *id, size_t bytes)
{
    (void)json_object_setn_nocheck(ids, id, bytes, json_true());
}

/* A copy that cannot be searched does not prevent the erasure. */
static void search_copy(struct subject_search *s, const struct subject_site *site,
                        const struct dr_subject_place *p, json_int_t op_id)
{
    const struct dr_subject_term *term = &p->lookup[0].term[0];
    struct subject_site copy = *site;
    copy.place = p;
    copy.root = &copy;
    copy.take = note_point;
    DR_AUTO(json) json_t *ids = copy.take_arg = json_object();
    copy.spellings = json_object();
    copy.blind_paths = json_object();
    subject_items_read(s, &copy);
    if (s->rc != DR_NOMEM && (!subject_ok(s) || json_object_size(copy.blind_paths) > 0)) {
        s->rc = DR_OK;
        dr_err_clear(&s->err);
        subject_points_doubt(s, site, p->table,
                             "it is a reshard's other copy and could not be read; finish the "
                             "reshard or roll it back, and erase again");
    }
    if (json_object_size(ids) > 0) {
        subject_push(s, s->left_copies,
                     json_pack("{s:s, s:s, s:s, s:s, s:I, s:b}", "store", p->store, "table",
                               p->table, "column", term->field != NULL ? term->field : "id",
                               "holds", "copies", "items", (json_int_t)json_object_size(ids),
                               "kept", false));
        dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
                "%s: points that stay in %s, the other copy of the reshard in "
                "operation %" JSON_INTEGER_FORMAT ": %zu; finish the reshard or "
                "roll it back, or delete that copy if the reshard was stopped",
                site->name, p->table, op_id, json_object_size(ids));
    }
    json_decref(copy.blind_paths);
    json_decref(copy.spellings);
}

/* `own` has the collection of each site, or NULL. */
static void search_copies(struct subject_search *s, const struct subject_site *site,
                          const json_t *reshards, const char *const *own)
{
    struct dr_subject_place p = *site->place;
    const char *name, *resolved = NULL;
    json_t *names = json_pack("{s:i}", own[site->index], 0), *op;
    (void)subject_have(s, names != NULL);
    add_relatives(s, reshards, names);
    json_object_foreach(names, name, op)
    {
        p.table = name;
        bool is_left = json_integer_value(op) != 0 && resolve(s, &p, &resolved) != DR_NOT_FOUND;
        for (size_t i = 0; is_left && subject_ok(s) && i < s->site_count; i++) {
            is_left = own[i] == NULL || strcmp(own[i], resolved) != 0 ||
                      strcmp(s->site[i]->place->url, p.url) != 0;
        }
        if (is_left && subject_ok(s)) {
            search_copy(s, site, &p, json_integer_value(op));
        }
    }
    json_decref(names);
}

void subject_points_search_copies(struct subject_search *s, struct dr_queue *q)
{
    DR_AUTO(json) json_t *reshards = NULL;
    DR_AUTO(free) const char **own = dr_calloc(s->site_count + 1, sizeof *own);
    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        const struct dr_subject_place *p = s->site[i]->place;
        if (p->kind == DR_SUBJECT_QDRANT && reshards == NULL) {
            reshards = json_array();
            s->rc = list_reshards(q, &reshards, &s->err);
        }
        if (p->kind == DR_SUBJECT_QDRANT && json_array_size(reshards) > 0) {
            (void)resolve(s, p, &own[i]);
        }
    }
    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        if (own[i] != NULL && s->site[i]->action == DR_SUBJECT_DELETE) {
            search_copies(s, s->site[i], reshards, own);
        }
    }
}
