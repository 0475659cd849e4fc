/* SPDX-License-Identifier: Apache-2.0 */
/* Surveys every shard on its first holder, and presents the sum as one table. The shard with the
 * most selected rows chooses the key and the moment for all. */
#include <string.h>

#include "adapters/sharded/sharded_private.h"
#include "sql/table/guard.h"
#include "sql/text/stored_moment.h"
#include "sql/walk/survey.h"

struct sum {
    struct dr_survey *model;
    uint32_t model_shard;
    json_t *extra;               /* the model's */
    json_t *last_key, *last_row; /* the greatest of all shards; JSON's null: there is no order */
    json_t *key;                 /* of the first shard */
    uint64_t rows_total, rows_matched, rows_held, bytes;
    bool is_total_estimated;
    bool is_known;
    bool has_rest, is_doubtful; /* a shard has rows that stay; one could not tell */
};

/* Text is ordered by a collation of the server, so only numbers can be compared here. */
static void take_greater(json_t **greatest, json_t *bound)
{
    int order = *greatest == nullptr ? 1 : 0;
    if (json_array_size(bound) == 0 || json_is_null(*greatest)) {
        return;
    }
    for (size_t i = 0; i < json_array_size(bound); i++) {
        const json_t *part = json_array_get(bound, i);
        const json_int_t other = json_integer_value(json_array_get(*greatest, i));
        if (!json_is_integer(part)) {
            bound = json_null();
            order = 1;
        } else if (order == 0) {
            order = (json_integer_value(part) > other) - (json_integer_value(part) < other);
        }
    }
    if (order > 0) {
        json_decref(*greatest);
        *greatest = json_incref(bound);
    }
}

static void add_shard(struct sum *sum, uint32_t shard, struct dr_survey **one, json_t *extra)
{
    const struct dr_collection *c = (*one)->collection;
    json_t *key = json_object_get(extra, "key");
    sum->rows_total += c->rows_total;
    sum->is_total_estimated |= c->is_total_estimated;
    sum->rows_matched += c->rows_matched;
    sum->rows_held += c->rows_held;
    sum->bytes += c->bytes_total;
    sum->is_known = sum->is_known && c->chunk[0].is_rows_known;
    sum->has_rest |= c->rows_total > 0 && dr_collection_selected(c) == DR_EXTENT_PART;
    sum->is_doubtful |= c->selected == DR_EXTENT_UNKNOWN;
    sum->key = sum->key == nullptr ? json_incref(key) : sum->key;
    if (!json_equal(sum->key, key)) { /* bounds on different keys cannot be compared */
        json_decref(sum->last_key);
        json_decref(sum->last_row);
        sum->last_key = sum->last_row = json_null();
    }
    take_greater(&sum->last_key, json_object_get(extra, "last_key"));
    take_greater(&sum->last_row, dr_stored_moment_of(extra).last_row);
    if (sum->model == nullptr || c->rows_matched > sum->model->collection->rows_matched) {
        struct dr_survey *former = sum->model;
        json_decref(sum->extra);
        sum->extra = json_incref(extra);
        sum->model = *one;
        sum->model_shard = shard;
        *one = former;
    }
}

static enum dr_code survey_shard(struct sharded_store *s, uint32_t shard, const char *spec,
                                 const struct dr_survey_options *options, struct sum *sum,
                                 struct dr_err *err)
{
    struct sharded_copy copy;
    DR_AUTO(survey) struct dr_survey *one = nullptr;
    DR_AUTO(json) json_t *extra = nullptr;
    for (uint32_t i = sharded_copies(s, shard); i > 1; i--) {
        DR_TRY(sharded_open(s, shard, i - 1, nullptr, &copy, err));
    }
    DR_TRY(sharded_open(s, shard, 0, nullptr, &copy, err));
    DR_TRY(sharded_spec(s, &copy, spec, &spec, err));
    DR_TRY(dr_store_survey_with(copy.node->store, spec, options, &one, err));
    if (one->collection_count != 1 || one->collection->chunk_count != 1 || one->sql == nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "the shard %s is missing; see drover health", copy.table);
    }
    DR_TRY(dr_json_parse("survey", one->extra, strlen(one->extra), &extra, err));
    add_shard(sum, shard, &one, extra);
    return DR_OK;
}

/* Changes the model's extra so that it holds for every shard. */
static enum dr_code generalise_extra(const struct sum *sum, struct dr_err *err)
{
    struct dr_stored_moment moment = dr_stored_moment_of(sum->extra);
    moment.finding_index = nullptr; /* names differ between shards */
    if (moment.listed_index != nullptr && moment.listed_index[0] != '\0') {
        moment.listed_index = nullptr;
    }
    moment.last_row = json_is_array(sum->last_row) ? sum->last_row : nullptr;
    DR_TRY(dr_stored_moment_put(sum->extra, &moment, err));
    if (!json_is_array(sum->last_key)) {
        (void)json_object_del(sum->extra, "last_key");
        return DR_OK;
    }
    return dr_json_set(sum->extra, "last_key", json_incref(sum->last_key), err);
}

static enum dr_code write_extra(struct sharded_store *s, const struct sum *sum,
                                struct dr_survey *survey, struct dr_err *err)
{
    struct sharded_copy copy;
    DR_TRY(sharded_open(s, sum->model_shard, 0, nullptr, &copy, err));
    DR_TRY(generalise_extra(sum, err));
    survey->sql->advice = nullptr;
    survey->sql->model.url = dr_arena_strdup(survey->arena, copy.node->url);
    survey->sql->model.schema = dr_arena_strdup(survey->arena, copy.schema);
    survey->sql->model.table = dr_arena_strdup(survey->arena, copy.table);
    DR_AUTO(free) char *text = dr_json_text(sum->extra);
    survey->extra = text == nullptr ? nullptr : dr_arena_strdup(survey->arena, text);
    return survey->extra == nullptr ? dr_fail_text(err) : DR_OK;
}

/* Takes over the model's memory. */
static enum dr_code present(struct sharded_store *s, struct sum *sum, struct dr_survey *survey,
                            struct dr_err *err)
{
    struct dr_arena *empty = survey->arena;
    *survey = *sum->model;
    sum->model->arena = empty;
    struct dr_collection *c = survey->collection;
    struct dr_chunk *chunk = dr_arena_memdup(survey->arena, c->chunk, sizeof *chunk);
    c->name = dr_arena_printf(survey->arena, "main.%s", s->table);
    survey->database = "main";
    c->table = nullptr; /* no command can name it */
    c->epoch = 0;
    c->rows_total = sum->rows_total;
    c->is_total_estimated = sum->is_total_estimated;
    c->rows_held = sum->rows_held;
    c->selected = sum->is_known         ? DR_EXTENT_COUNTED
                  : sum->has_rest       ? DR_EXTENT_PART
                  : sum->is_doubtful    ? DR_EXTENT_UNKNOWN
                  : sum->rows_total > 0 ? DR_EXTENT_ALL
                                        : DR_EXTENT_PART;
    c->rows_matched = chunk->rows = sum->rows_matched;
    c->bytes_total = chunk->bytes = sum->bytes;
    chunk->is_rows_known = sum->is_known;
    c->chunk = chunk;
    for (struct dr_sql_obstacle **o = &c->obstacles; *o != nullptr;) {
        if ((*o)->kind == DR_OBSTACLE_SHARD) {
            *o = (*o)->next;
        } else {
            o = &(*o)->next;
        }
    }
    return write_extra(s, sum, survey, err);
}

enum dr_code sharded_survey(void *impl, const char *spec, struct dr_survey *survey,
                            struct dr_err *err)
{
    struct sharded_store *s = impl;
    struct sum sum = {.is_known = true};
    DR_AUTO(json) json_t *job = nullptr;
    DR_TRY(dr_json_parse_upto("job", spec, strlen(spec), strlen(spec), &job, err));
    const char *table = dr_json_get_text(job, "table");
    if (table == nullptr) {
        return dr_fail(err, DR_INPUT, "the request names no table");
    }
    enum dr_code rc = sharded_begin(s, dr_arena_printf(survey->arena, "main.%s", table), err);
    if (rc == DR_NOT_FOUND) {
        return dr_fail(err, DR_USAGE,
                       "--url is needed, because %s is not a sharded table of this data folder",
                       s->table);
    }
    for (uint32_t i = 0; rc == DR_OK && i < sharded_count(s); i++) {
        rc = survey_shard(s, i, spec, &survey->options, &sum, err);
    }
    if (rc == DR_OK && sum.model != nullptr) {
        rc = present(s, &sum, survey, err);
    }
    dr_survey_destroy(sum.model);
    json_decref(sum.extra);
    json_decref(sum.key);
    json_decref(sum.last_key);
    json_decref(sum.last_row);
    return rc;
}

/* One shard with rows is enough for the rehearsal, but not for a guard that looks at rows. */
static enum dr_code check_shards(struct sharded_store *s, const struct dr_range *range,
                                 struct dr_undo_check *check, struct dr_err *err)
{
    DR_TRY(sharded_begin(s, range->collection, err));
    for (uint32_t i = 0; i < sharded_count(s); i++) {
        struct sharded_copy copy;
        if (check->rehearsed == 0) {
            check->obstacle[0] = '\0';
        } else if (check->tests_items) {
            check->may_rehearse = false;
        } else {
            break;
        }
        DR_TRY(sharded_open(s, i, 0, range, &copy, err));
        DR_TRY(dr_store_check_undo(copy.node->store, &copy.range, check, err));
    }
    return DR_OK;
}

enum dr_code sharded_check_undo(void *impl, const struct dr_range *range,
                                struct dr_undo_check *check, struct dr_err *err)
{
    struct sharded_store *s = impl;
    enum dr_code rc = check_shards(s, range, check, err);
    return check->is_erased ? sharded_end(s, rc, err) : rc;
}
