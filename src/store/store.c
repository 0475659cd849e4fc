/* SPDX-License-Identifier: Apache-2.0 */
/* The wrapper around adapters: checks their arguments and answers, and decodes commands. */
#include "store/store.h"

#include <assert.h>
#include <string.h>

#include "base/hash.h"
#include "store/handle.h"
#include "store/mask.h"
#include "store/partition.h"
#include "store/relational.h"

constexpr size_t SURVEY_BLOCK_BYTES = 64 * 1024;
constexpr size_t COMMAND_BLOCK_BYTES = 4 * 1024;

uint32_t dr_store_can(const struct dr_store *s)
{
    return s->ops->can;
}

static enum dr_code need(const struct dr_store *s, uint32_t can, const char *what,
                         struct dr_err *err)
{
    return (s->ops->can & can) == can
               ? DR_OK
               : dr_fail(err, DR_UNSUPPORTED, "%s: this store cannot %s", s->shown_url, what);
}

/* Keeps a malformed range, which would be a bug in drover, from reaching a store. */
static enum dr_code check_range(const struct dr_store *s, const struct dr_range *r,
                                struct dr_err *err)
{
    /* A store with a router orders its own types, and checks the bounds itself. */
    bool is_order_ours = (s->ops->can & DR_CAN_ROUTE) == 0;
    bool is_shard = r->access == DR_BY_SHARD_RANGE || r->access == DR_BY_SHARD_HASHED;
    if (r->node == nullptr || r->collection == nullptr || strchr(r->collection, '.') == nullptr) {
        return dr_fail(err, DR_INPUT, "a range needs a node and a collection \"database.name\"");
    }
    if (is_shard && (r->key_count == 0 || r->key_count > DR_KEY_PARTS_MAX ||
                     r->from.parts > r->key_count || r->upto.parts > r->key_count)) {
        return dr_fail(err, DR_INPUT, "%s: a chunk's bounds do not fit its shard key",
                       r->collection);
    }
    if (is_shard && is_order_ours && r->from.parts > 0 && r->upto.parts > 0 &&
        dr_bound_compare(&r->from, &r->upto) >= 0) {
        return dr_fail(err, DR_INPUT, "%s: a chunk ends before it begins", r->collection);
    }
    if (r->access == DR_BY_KEYS && (r->spec == nullptr || r->length == 0)) {
        return dr_fail(err, DR_INPUT, "%s: a walk by keys needs their description", r->collection);
    }
    if (r->access == DR_BY_INDEX && r->index == nullptr) {
        return dr_fail(err, DR_INPUT, "%s: a walk by index needs the name of the index",
                       r->collection);
    }
    return DR_OK;
}

enum dr_code dr_store_survey(struct dr_store *s, const char *database,
                             const struct dr_filter *filter, struct dr_survey **out,
                             struct dr_err *err)
{
    return dr_store_survey_of(s, database, nullptr, filter, out, err);
}

enum dr_code dr_store_survey_of(struct dr_store *s, const char *database, const char *only,
                                const struct dr_filter *filter, struct dr_survey **out,
                                struct dr_err *err)
{
    *out = nullptr;
    if (s->ops->survey == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: only this store's own purge works here",
                       s->shown_url);
    }
    struct dr_survey *survey = dr_calloc(1, sizeof *survey);
    survey->arena = dr_arena_create(SURVEY_BLOCK_BYTES);
    survey->database = dr_arena_strdup(survey->arena, database);
    survey->only = only;
    enum dr_code rc = s->ops->survey(s->impl, survey->database, filter, survey, err);
    if (rc != DR_OK) {
        dr_survey_destroy(survey);
        return rc;
    }
    *out = survey;
    return DR_OK;
}

enum dr_code dr_store_survey_spec(struct dr_store *s, const char *spec, struct dr_survey **out,
                                  struct dr_err *err)
{
    return dr_store_survey_with(s, spec, &(struct dr_survey_options){}, out, err);
}

enum dr_code dr_store_survey_with(struct dr_store *s, const char *spec,
                                  const struct dr_survey_options *options, struct dr_survey **out,
                                  struct dr_err *err)
{
    *out = nullptr;
    if (s->ops->survey_spec == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: this store is not surveyed by keys", s->shown_url);
    }
    struct dr_survey *survey = dr_calloc(1, sizeof *survey);
    survey->arena = dr_arena_create(SURVEY_BLOCK_BYTES);
    survey->options = *options;
    enum dr_code rc = s->ops->survey_spec(s->impl, spec, survey, err);
    if (rc != DR_OK) {
        dr_survey_destroy(survey);
        return rc;
    }
    *out = survey;
    return DR_OK;
}

enum dr_code dr_store_epoch(struct dr_store *s, const char *collection, uint64_t *epoch_out,
                            struct dr_err *err)
{
    *epoch_out = 0;
    return s->ops->epoch != nullptr ? s->ops->epoch(s->impl, collection, epoch_out, err) : DR_OK;
}

enum dr_code dr_store_health(struct dr_store *s, const char *node, struct dr_health *out,
                             struct dr_err *err)
{
    *out = (struct dr_health){};
    return s->ops->health(s->impl, node, out, err);
}

enum dr_code dr_store_ping(struct dr_store *s, uint64_t *waiters_out, struct dr_err *err)
{
    return s->ops->ping != nullptr ? s->ops->ping(s->impl, waiters_out, err)
                                   : dr_fail(err, DR_UNSUPPORTED, "this store cannot be pinged");
}

enum dr_code dr_store_gauge(struct dr_store *s, const char *collection, const char *query,
                            double *out, struct dr_err *err)
{
    return s != nullptr && s->ops->gauge != nullptr
               ? s->ops->gauge(s->impl, collection, query, out, err)
               : dr_fail(err, DR_UNSUPPORTED, "only a job on SQL rows can have one");
}

enum dr_code dr_store_count(struct dr_store *s, const struct dr_range *range, uint64_t *rows_out,
                            struct dr_err *err)
{
    *rows_out = 0;
    DR_TRY(need(s, DR_CAN_COUNT, "count a range", err));
    DR_TRY(check_range(s, range, err));
    return s->ops->count(s->impl, range, rows_out, err);
}

enum dr_code dr_store_scan(struct dr_store *s, const struct dr_range *range,
                           const struct dr_budget *budget, const struct dr_cursor *from,
                           struct dr_batch *batch, struct dr_err *err)
{
    assert(from != &batch->after); /* resetting the batch would clear it */
    dr_batch_reset(batch);
    DR_TRY(check_range(s, range, err));
    const enum dr_code rc = s->ops->scan(s->impl, range, budget, from, batch, err);
    if (rc != DR_OK) {
        dr_batch_reset(batch); /* discard a partial batch */
        return rc;
    }
    dr_mask_note_schema(range, batch);
    assert(batch->count <= budget->items_max);
    assert(batch->count > 0 || batch->is_end || batch->looked > 0);
    return DR_OK;
}

static void clear_results(const struct dr_batch *batch)
{
    for (uint64_t i = 0; i < batch->count; i++) {
        batch->item[i].has_stayed = false;
        batch->item[i].reject = nullptr;
    }
}

enum dr_code dr_store_erase(struct dr_store *s, const struct dr_range *range,
                            const struct dr_batch *batch, struct dr_tally *tally_out,
                            struct dr_err *err)
{
    *tally_out = (struct dr_tally){};
    DR_TRY(check_range(s, range, err));
    DR_TRY(dr_store_guard_legal(s, err));
    enum dr_code rc = DR_OK;
    if (batch->count > 0) {
        clear_results(batch);
        rc = s->ops->erase(s->impl, range, batch, tally_out, err);
        assert(rc != DR_OK ||
               tally_out->erased + tally_out->absent + tally_out->changed == batch->count);
    }
    return rc;
}

enum dr_code dr_store_take(struct dr_store *s, const struct dr_range *range, struct dr_take *take,
                           struct dr_err *err)
{
    take->count = 0;
    if (s->ops->take == nullptr || dr_store_guard_legal(s, nullptr) != DR_OK) {
        return DR_OK;
    }
    dr_batch_reset(take->batch);
    DR_TRY(check_range(s, range, err));
    return s->ops->take(s->impl, range, take, err);
}

enum dr_code dr_store_open_partition(struct dr_store *s, const struct dr_range *range,
                                     const char *owner, const struct dr_partition_ops **ops_out,
                                     struct dr_partition **out, struct dr_err *err)
{
    *ops_out = s->ops->partition;
    return *ops_out == nullptr
               ? dr_fail(err, DR_UNSUPPORTED, "%s: this store has no partitions", s->shown_url)
               : s->ops->partition->open(s->impl, range, owner, out, err);
}

enum dr_code dr_store_attached(struct dr_store *s, const struct dr_range *range,
                               const struct dr_batch *batch, bool only_orphans,
                               struct dr_range *out, struct dr_err *err)
{
    *out = (struct dr_range){};
    return s->ops->attached == nullptr || batch->count == 0
               ? DR_OK
               : s->ops->attached(s->impl, range, batch, only_orphans, out, err);
}

enum dr_code dr_store_confirm(struct dr_store *s, struct dr_err *err)
{
    return s->ops->confirm == nullptr ? DR_OK : s->ops->confirm(s->impl, err);
}

void dr_store_rest(struct dr_store *s)
{
    if (s != nullptr && s->ops->rest != nullptr) {
        s->ops->rest(s->impl);
    }
}

enum dr_code dr_store_probe(struct dr_store *s, const struct dr_range *range,
                            const struct dr_batch *batch, struct dr_tally *tally_out,
                            struct dr_err *err)
{
    *tally_out = (struct dr_tally){};
    DR_TRY(check_range(s, range, err));
    enum dr_code rc = DR_OK;
    if (batch->count > 0) {
        clear_results(batch);
        rc = s->ops->probe(s->impl, range, batch, tally_out, err);
        assert(rc != DR_OK || batch->counts_rows || /* a row may have had its new values before */
               tally_out->same + tally_out->absent + tally_out->changed == batch->count);
    }
    return rc;
}

enum dr_code dr_store_restore(struct dr_store *s, const struct dr_range *range,
                              const struct dr_batch *batch, struct dr_tally *tally_out,
                              struct dr_err *err)
{
    *tally_out = (struct dr_tally){};
    DR_TRY(need(s, DR_CAN_RESTORE, "put items back", err));
    enum dr_code rc = DR_OK;
    if (batch->count > 0) {
        clear_results(batch);
        rc = s->ops->restore(s->impl, range, batch, tally_out, err);
        assert(rc != DR_OK ||
               (range->restore != nullptr && range->restore->mode == DR_RESTORE_COMPARE) ||
               tally_out->restored + tally_out->same + tally_out->conflicts + tally_out->misfits ==
                   batch->count);
    }
    return rc;
}

enum dr_code dr_store_measure(struct dr_store *s, struct dr_table_size *size, struct dr_err *err)
{
    return s->ops->measure == nullptr ? DR_OK : s->ops->measure(s->impl, size, err);
}

struct dr_store_history dr_store_history_of(const struct dr_store_identity *identity)
{
    return (struct dr_store_history){.hash =
                                         dr_fnv1a_text(identity->schema_version, identity->history),
                                     .writes = identity->writes};
}

bool dr_store_history_follows(struct dr_store_history before, struct dr_store_history now)
{
    return before.hash == now.hash && before.writes <= now.writes;
}

enum dr_code dr_store_identify(struct dr_store *s, const char *node, struct dr_store_identity *out,
                               struct dr_err *err)
{
    *out = (struct dr_store_identity){};
    return s->ops->identify == nullptr ? DR_OK : s->ops->identify(s->impl, node, out, err);
}

enum dr_code dr_store_check_undo(struct dr_store *s, const struct dr_range *range,
                                 struct dr_undo_check *check, struct dr_err *err)
{
    return s->ops->check_undo == nullptr ? DR_OK : s->ops->check_undo(s->impl, range, check, err);
}

static enum dr_code decode(const char *text, struct dr_arena **arena_out,
                           struct dr_store_command **first_out, struct dr_err *err)
{
    *arena_out = dr_arena_create(COMMAND_BLOCK_BYTES);
    return dr_store_command_decode(text, *arena_out, first_out, err);
}

enum dr_code dr_store_command(struct dr_store *s, const char *node, const char *text,
                              struct dr_err *err)
{
    return dr_store_recreate(s, node, text, nullptr, err);
}

enum dr_code dr_store_recreate(struct dr_store *s, const char *node, const char *text,
                               const struct dr_recreate *how, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *a = nullptr;
    struct dr_store_command *c = nullptr;
    DR_TRY(need(s, DR_CAN_COMMAND, "run commands", err));
    if (s->ops->run == nullptr) {
        return s->ops->command(s->impl, node, text, err);
    }
    DR_TRY(decode(text, &a, &c, err));
    for (; c != nullptr && c->action == DR_DO_WAIT_UNTIL; c = c->next) {
        DR_TRY(dr_store_wait_until(c->until, dr_wall_now(), err));
    }
    if (c != nullptr) {
        DR_TRY(how != nullptr && s->ops->recreate != nullptr
                   ? s->ops->recreate(s->impl, c, how, err)
                   : s->ops->run(s->impl, node, c, err));
    }
    return DR_OK;
}

static enum dr_code check_commands(struct dr_store *s, const char *node, const char *text,
                                   bool is_now, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *a = nullptr;
    struct dr_store_command *c = nullptr;
    DR_TRY(decode(text, &a, &c, err));
    for (; c != nullptr && s->ops->can_run != nullptr; c = c->next) {
        if (c->action != DR_DO_WAIT_UNTIL) {
            DR_TRY(s->ops->can_run(s->impl, node, c, is_now, err));
        }
    }
    return DR_OK;
}

enum dr_code dr_store_publish(struct dr_store *s, const char *spec, const char *state,
                              struct dr_err *err)
{
    return s->ops->publish == nullptr ? DR_OK : s->ops->publish(s->impl, spec, state, err);
}

enum dr_code dr_store_check(struct dr_store *s, const char *node, const char *text, bool is_now,
                            struct dr_err *err)
{
    DR_TRY(need(s, DR_CAN_COMMAND, "run commands", err));
    if (node == nullptr || node[0] == '\0' || text == nullptr || text[0] == '\0') {
        return dr_fail(err, DR_INPUT, "%s: a command needs a node and a text", s->shown_url);
    }
    if (s->ops->run != nullptr) {
        return check_commands(s, node, text, is_now, err);
    }
    return s->ops->check == nullptr ? DR_OK : s->ops->check(s->impl, node, text, is_now, err);
}
