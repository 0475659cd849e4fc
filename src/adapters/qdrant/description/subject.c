/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the jobs that find or delete a person's points. Also finds points inside lists, and the
 * other copy of a reshard, for which it plans jobs and reads. The search's thread.
 *
 * Qdrant follows a path through a list only if the path says so: "m.u" and "m[].u" are two
 * *spellings*, each with its own index. A job gets only those that some point uses, because any
 * other could cost a full scan, or be refused by strict mode. */
#include <string.h>

#include "archive/rows/cell.h"
#include "base/set.h"
#include "base/url.h"
#include "engine/encryption/encryption.h"
#include "engine/job/sample.h"
#include "engine/operation/stored.h"
#include "jobs/subject_erase/walk/selection.h"

constexpr int SPELLINGS_MAX = 256;
constexpr int READ_POINTS_MAX = 10000;

/* Plans a purge by `filter`, whose reference it takes. Release *out in any case. */
static enum dr_code plan_purge(const struct dr_subject_place *p, json_t *filter,
                               struct dr_prepared *out)
{
    static const struct dr_job_rules no_rules = {};
    struct dr_err err = {};
    enum dr_error_source error_source = DR_AT_NOTHING;
    json_t *job = json_pack("{s:s, s:s, s:s, s:o, s:b, s:b, s:b}", "kind", "qdrant.purge", "store",
                            p->url, "collection", p->table, "filter", filter, "allow_scan", true,
                            "whole_collection", true, "irreversible", true);
    *out = (struct dr_prepared){};
    return job == nullptr
               ? DR_NOMEM
               : dr_job_prepare(&no_rules, nullptr, job, "job", out, &error_source, &err);
}

/* A filter that selects next to nothing with "must", and everything else with "must_not". */
static json_t *nil_point(const char *clause)
{
    return json_pack("{s:{s:[s]}}", clause, "has_id", "00000000-0000-0000-0000-000000000000");
}

/* ---- spellings ---- */

static size_t name_bytes(const char *path)
{
    const char *quote = path[0] == '"' ? strchr(path + 1, '"') : nullptr;
    return quote != nullptr ? (size_t)(quote + 1 - path) : strcspn(path, ".[");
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
    if (value == nullptr || *path == '\0') {
        return value != nullptr && !json_is_null(value);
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
    const struct dr_archived_row *row = nullptr;
    for (;;) {
        DR_TRY(dr_rows_next(rows, &row, err));
        if (row == nullptr) {
            return DR_OK;
        }
        DR_AUTO(json) json_t *point = dr_cell_row_json(row);
        if (point == nullptr) {
            return DR_NOMEM;
        }
        DR_JSON_EACH (one, spellings) {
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
    struct dr_err err = {};
    json_t *filter = lacked == nullptr
                         ? nil_point("must_not")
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
    return list == nullptr || strchr(list, '.') == strrchr(list, '.');
}

/* The first spelling that can be searched is always used. Its index narrows down the questions
 * about the others. */
static json_t *spell_path(const struct dr_subject_place *p, const char *path, struct dr_set *blind)
{
    DR_AUTO(json) json_t *all = list_spellings(path);
    if (json_array_size(all) <= 1) {
        return nullptr;
    }
    json_t *used = json_array(), *refused = json_array();
    const char *lacked = nullptr;
    bool is_settled = false;
    for (size_t i = 0; !is_settled && i < json_array_size(all); i++) {
        json_t *one = json_array_get(all, i);
        const bool is_first = json_array_size(used) == 0;
        struct dr_prepared job;
        json_t *filter =
            json_pack("{s:{s:{s:O}}}", is_first ? "must" : "must_not", "is_empty", "key", one);
        if (lacked != nullptr) {
            dr_json_put(&filter, "must", json_pack("{s:{s:s}}", "is_empty", "key", lacked));
        }
        if (plan_purge(p, filter, &job) != DR_OK) {
            dr_json_push(&refused, json_incref(one));
        } else if (is_first || dr_plan_estimated(job.plan) > 0) {
            dr_json_push(&used, json_incref(one));
            if (is_first && excludes_others(json_string_value(one))) {
                lacked = json_string_value(one);
                is_settled = dr_plan_estimated(job.plan) == 0;
            }
        }
        dr_prepared_fini(&job);
    }
    const bool is_cut = json_array_size(all) == SPELLINGS_MAX;
    if (is_cut) {
        dr_json_push(&refused, json_string(path));
    }
    if (!is_settled && json_array_size(refused) > 0 &&
        (is_cut || json_array_size(used) == 0 || !are_unused(p, lacked, refused))) {
        (void)dr_set_add_text(blind, json_string_value(json_array_get(refused, 0)));
    }
    json_decref(refused);
    return used;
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
        DR_AUTO(json) json_t *summary = nullptr;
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
    return rc == DR_OK && *list == nullptr ? dr_fail_text(err) : rc;
}

/* Adds each collection that a chain of reshards or aliases connects with one in `names`, with its
 * "op". */
static void add_relatives(const json_t *reshards, struct dr_set *names)
{
    for (size_t known = 0; known < names->count;) {
        known = names->count;
        DR_JSON_EACH (reshard, reshards) {
            const char *pair[] = {dr_json_get_text(reshard, "old"),
                                  dr_json_get_text(reshard, "new")};
            for (size_t k = 0; k < 2; k++) {
                if (dr_set_has_text(names, pair[k])) {
                    uint64_t *op = dr_set_put(names, pair[1 - k], strlen(pair[1 - k]));
                    *op = *op != 0 ? *op : dr_json_get_count(reshard, "op");
                }
            }
        }
    }
}

/* Sets *name_out to the collection that the place's name stands for. */
static enum dr_code resolve(struct dr_arena *arena, const struct dr_subject_place *p,
                            const char **name_out)
{
    struct dr_prepared job;
    const enum dr_code rc = plan_purge(p, nil_point("must"), &job);
    const json_t *name =
        job.request == nullptr ? nullptr : json_object_get(job.request->json, "resolved");
    *name_out = json_is_string(name) ? dr_arena_strdup(arena, json_string_value(name)) : p->table;
    dr_prepared_fini(&job);
    return rc;
}

static enum dr_code find_copies(struct dr_queue *q, const struct dr_subject_map *map,
                                const struct dr_subject_place *place, struct dr_set *copies,
                                struct dr_err *err)
{
    DR_AUTO(json) json_t *reshards = json_array();
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_NAME_BYTES);
    DR_AUTO(set) struct dr_set relatives = {}, mapped = {};
    struct dr_subject_place copy = *place;
    const char *name = nullptr;
    DR_TRY(list_reshards(q, &reshards, err));
    for (uint32_t i = 0; json_array_size(reshards) > 0 && i < map->place_count; i++) {
        if (strcmp(map->place[i]->url, place->url) == 0) {
            (void)resolve(arena, map->place[i], &name);
            (void)dr_set_add_text(&mapped, name);
            (void)dr_set_add_text(&relatives, map->place[i] == place ? name : nullptr);
        }
    }
    add_relatives(reshards, &relatives);
    for (size_t i = 0, bytes = 0; i < relatives.count; i++) {
        copy.table = dr_set_key(&relatives, i, &bytes);
        const uint64_t op = dr_set_get(&relatives, copy.table, bytes);
        if (op != 0 && resolve(arena, &copy, &name) != DR_NOT_FOUND &&
            !dr_set_has_text(&mapped, name)) {
            *dr_set_put(copies, copy.table, bytes) = op;
        }
    }
    return DR_OK;
}

static void add_pair(json_t **pairs, const char *one, const char *other)
{
    if (strcmp(one, other) != 0) {
        dr_json_push(pairs, json_pack("{s:s, s:s}", "old", one, "new", other));
    }
}

/* Adds the names that purges have used, and what each one stood for then. */
static enum dr_code list_purged(struct dr_queue *q, const char *url, struct dr_set *used,
                                json_t **pairs, struct dr_err *err)
{
    struct dr_op op = {.id = INT64_MAX};
    uint32_t count = 0;
    enum dr_code rc = DR_OK;
    while ((rc = dr_queue_ops(q, op.id, &op, 1, &count, err)) == DR_OK && count > 0) {
        DR_AUTO(free) char *text = nullptr;
        if (strcmp(op.kind, "qdrant.purge") != 0 ||
            dr_encryption_request(q, op.id, &text, &(struct dr_err){}) != DR_OK) {
            continue; /* the job of a final erasure is gone, and so is its archive */
        }
        DR_AUTO(json) json_t *job = json_loads(text, 0, nullptr);
        (void)dr_set_add_text(used, dr_json_get_text(job, "collection"));
        if (dr_json_get_text(job, "resolved") != nullptr &&
            dr_url_is_same_location(op.store_url, url)) {
            add_pair(pairs, dr_json_get_string(job, "collection"),
                     dr_json_get_string(job, "resolved"));
        }
    }
    return rc;
}

/* A restore into another server must work without this one. So a name that cannot be resolved
 * stands for itself; the erasure has recorded what it stood for then. */
static enum dr_code find_aliases(struct dr_queue *q, const char *url, const char *name,
                                 struct dr_set *names, struct dr_err *err)
{
    DR_AUTO(json) json_t *pairs = json_array();
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_NAME_BYTES);
    DR_AUTO(set) struct dr_set used = {};
    (void)dr_set_add_text(&used, name);
    (void)dr_set_add_text(names, name);
    DR_TRY(list_reshards(q, &pairs, err));
    DR_TRY(list_purged(q, url, &used, &pairs, err));
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc != DR_UNREACHABLE && i < used.count; i++) {
        const struct dr_subject_place place = {.url = url, .table = dr_set_key(&used, i, nullptr)};
        const char *today = nullptr;
        rc = resolve(arena, &place, &today);
        add_pair(&pairs, place.table, today);
    }
    add_relatives(pairs, names);
    return DR_OK;
}

/* ---- jobs ---- */

/* Adds a condition for each spelling of the field. Takes the reference of `match`. */
static void add_matches(const struct dr_subject_selection *sel, const char *field, json_t *match,
                        json_t **any)
{
    const json_t *spellings = json_object_get(sel->spellings, field);
    for (size_t i = 0; i == 0 || i < json_array_size(spellings); i++) {
        const char *key = json_string_value(json_array_get(spellings, i));
        dr_json_push(any,
                     json_pack("{s:s, s:O}", "key", key != nullptr ? key : field, "match", match));
    }
    json_decref(match);
}

/* Qdrant takes a list of numbers or one of strings. A point's id is a number or a UUID. */
static json_t *qdrant_condition(const struct dr_subject_selection *sel, uint32_t term, size_t from,
                                size_t upto)
{
    const struct dr_subject_term *t = &sel->lookup->term[term];
    json_t *lists[] = {json_array(), json_array()};
    json_t *any = json_array();
    for (size_t n = from; n < upto; n++) {
        const char *text = dr_subject_text(sel, n, term);
        int64_t number = 0;
        if (dr_subject_may_be(t, DR_SUBJECT_INTEGER, text) && dr_parse_i64(text, &number) &&
            (t->field != nullptr || number >= 0)) {
            dr_json_push(&lists[0], json_integer(number));
        }
        if (t->field == nullptr ? dr_subject_may_be(t, DR_SUBJECT_UUID, text)
                                : t->piece_count > 1 || t->type != DR_SUBJECT_INTEGER) {
            dr_json_push(&lists[1], json_string(text));
        }
    }
    for (size_t i = 0; i < 2; i++) {
        if (t->type == DR_SUBJECT_BOOLEAN && i == 1) {
            add_matches(sel, t->field,
                        json_pack("{s:b}", "value", dr_subject_text(sel, from, term)[0] == 't'),
                        &any);
        } else if (t->field != nullptr && json_array_size(lists[i]) > 0) {
            add_matches(sel, t->field, json_pack("{s:O}", "any", lists[i]), &any);
        } else if (lists[i] == nullptr || json_array_size(lists[i]) > 0) {
            dr_json_push(&any, json_pack("{s:O}", "has_id", lists[i]));
        }
        json_decref(lists[i]);
    }
    if (json_array_size(any) == 0) { /* an empty "should" would match every point */
        dr_json_push(&any, json_pack("{s:[s]}", "has_id", "00000000-0000-0000-0000-000000000000"));
        return json_pack("{s:O, s:o}", "must", any, "must_not", any);
    }
    return json_pack("{s:o}", "should", any);
}

static json_t *qdrant_filter(const struct dr_subject_selection *sel)
{
    if (sel->lookup == nullptr) {
        return json_pack("{s:[{s:o}]}", "must", "has_id", dr_subject_keys(sel));
    }
    const uint32_t varying = dr_subject_count_varying(sel->lookup);
    DR_AUTO(json) json_t *any = json_array();
    json_t *all = json_array();
    for (size_t n = sel->from; varying > 1 && n < sel->upto; n++) {
        json_t *terms = json_array();
        for (uint32_t i = 0; i < varying; i++) {
            dr_json_push(&terms, qdrant_condition(sel, i, n, n + 1));
        }
        dr_json_push(&any, json_pack("{s:o}", "must", terms));
    }
    dr_json_push(&all, varying > 1 ? json_pack("{s:O}", "should", any)
                                   : qdrant_condition(sel, 0, sel->from, sel->upto));
    for (uint32_t i = varying; i < sel->lookup->term_count; i++) {
        dr_json_push(&all, qdrant_condition(sel, i, 0, 1));
    }
    json_t *spared = sel->spared != nullptr ? json_pack("{s:O}", "has_id", sel->spared) : nullptr;
    return json_pack("{s:o, s:o*}", "must", all, "must_not", spared);
}

static json_t *select_job(const struct dr_subject_selection *sel)
{
    return json_pack("{s:s, s:s, s:o}", "kind", "qdrant.purge", "collection", sel->place->table,
                     "filter", qdrant_filter(sel));
}

static json_t *scan_job(const struct dr_subject_scan *scan)
{
    return json_pack("{s:s, s:s, s:o}", "kind", "qdrant.purge", "collection", scan->table, "filter",
                     nil_point("must_not"));
}

const struct dr_store_subject dr_qdrant_subject = {
    .finds_by = {[DR_SUBJECT_BY_FIELDS] = true, [DR_SUBJECT_BY_KEY] = true},
    .select_job = select_job,
    .scan_job = scan_job,
    .key_field = "id",
    .fields_member = "payload",
    .has_strict_types = true,
    .shard_member = "shard_key",
    .spell_path = spell_path,
    .find_copies = find_copies,
    .find_aliases = find_aliases,
};
