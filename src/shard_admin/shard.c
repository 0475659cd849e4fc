/* SPDX-License-Identifier: Apache-2.0 */
/* Dispatches shard calls to the adapter. Names are validated here for all adapters, because they go
 * into statements. Source and targets must use the same adapter. */
#include "shard_admin/shard.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/words.h"
#include "shard_admin/admin.h"
#include "store/handle.h"

constexpr size_t OWNER_BYTES_MAX = 64;
constexpr size_t STEM_KEPT_BYTES = 24;
constexpr int LOOKS_MAX = 4;

/* This prefix is reserved for drover's logs, held tables and records. */
static const char reserved[] = "drover_";

bool dr_shard_is_supported(const struct dr_store *s)
{
    return s->ops->shard != nullptr;
}

static bool is_letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_';
}

static bool is_name(const char *text, size_t bytes_max)
{
    if (text == nullptr || !is_letter(text[0])) {
        return false;
    }
    const char *at = text + 1;
    while (is_letter(*at) || dr_is_digit(*at)) {
        at++;
    }
    return *at == '\0' && (size_t)(at - text) <= bytes_max;
}

static bool is_uuid_like(const char *text)
{
    size_t n = 0;
    while (text != nullptr &&
           ((is_letter(text[n]) && text[n] != '_') || dr_is_digit(text[n]) || text[n] == '-')) {
        n++;
    }
    return n > 0 && n <= OWNER_BYTES_MAX && text[n] == '\0';
}

/* The "z" replaces a lower character, so that a stem sorts after its table, as a swap needs. */
struct dr_shard_name dr_shard_stem(const char *table, const char *suffix)
{
    struct dr_shard_name name;
    const size_t bytes = strlen(table);
    if (bytes <= DR_SHARD_STEM_BYTES_MAX) {
        (void)snprintf(name.text, sizeof name.text, "%s%s", table, suffix);
        return name;
    }
    int kept = STEM_KEPT_BYTES;
    while (kept > 0 && table[kept] == 'z') {
        kept--;
    }
    (void)snprintf(name.text, sizeof name.text, "%.*sz_%08x%s", kept, table,
                   (unsigned)dr_fnv1a(DR_FNV_START, table, bytes), suffix);
    return name;
}

struct dr_shard_name dr_shard_short_name(const struct dr_shard_id *id)
{
    struct dr_shard_name name;
    if (id->table != nullptr && strcmp(id->name, id->table) == 0) {
        return dr_shard_stem(id->table, "");
    }
    (void)snprintf(name.text, sizeof name.text, "%s", id->name);
    return name;
}

bool dr_shard_is_whole(const struct dr_shard_id *id, const char *suffix)
{
    return strcmp(id->name, id->table) == 0 ||
           strcmp(id->name, dr_shard_stem(id->table, suffix).text) == 0;
}

enum dr_code dr_shard_check_name(const char *name, struct dr_err *err)
{
    if (!is_name(name, DR_SHARD_TABLE_BYTES_MAX) ||
        strncmp(name, reserved, sizeof reserved - 1) == 0) {
        return dr_fail(err, DR_INPUT,
                       "\"%.64s\" is not a valid name for a shard: letters, digits and _, at most "
                       "%d, not beginning with a digit or %s",
                       name == nullptr ? "" : name, DR_SHARD_TABLE_BYTES_MAX, reserved);
    }
    return DR_OK;
}

enum dr_code dr_shard_check_id(const struct dr_store *s, const struct dr_shard_id *id,
                               struct dr_err *err)
{
    if (s->ops->shard == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: this store holds no shards", s->shown_url);
    }
    DR_TRY(dr_shard_check_name(id->name, err));
    if (!is_name(id->table, DR_SHARD_TABLE_BYTES_MAX)) {
        return dr_fail(err, DR_INPUT, "shard %s: \"%.80s\" is not a valid name for a table",
                       id->name, id->table == nullptr ? "" : id->table);
    }
    if (strlen(dr_shard_short_name(id).text) > DR_SHARD_NAME_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "shard %s: its name is longer than %d bytes", id->name,
                       DR_SHARD_NAME_BYTES_MAX);
    }
    if (!is_uuid_like(id->owner) || !is_uuid_like(id->operation)) {
        return dr_fail(err, DR_INPUT, "shard %s: owner and operation have to be uuids", id->name);
    }
    return DR_OK;
}

static enum dr_code wrap_shard(const struct dr_store *s, const struct dr_shard_id *id,
                               const char *what, enum dr_code rc, struct dr_err *err)
{
    if (rc != DR_OK) {
        dr_wrap(err, "%s shard %s on %s", what, id->name, s->shown_url);
    }
    return rc;
}

enum dr_code dr_shard_ensure(struct dr_store *s, const struct dr_shard_id *id, const char *columns,
                             const char *extra, struct dr_err *err)
{
    return dr_shard_ensure_as(s, id, columns, extra, nullptr, err);
}

enum dr_code dr_shard_ensure_as(struct dr_store *s, const struct dr_shard_id *id,
                                const char *columns, const char *extra, const json_t *definition,
                                struct dr_err *err)
{
    DR_TRY(dr_shard_check_id(s, id, err));
    if (columns == nullptr || columns[0] == '\0') {
        return dr_fail(err, DR_INPUT, "shard %s: a table needs columns", id->name);
    }
    DR_AUTO(free) char *own = dr_shard_own_columns(s, id, columns);
    if (own == nullptr) {
        return dr_fail_text(err);
    }
    enum dr_code rc =
        s->ops->shard->ensure(s->impl, id, own, extra == nullptr ? "" : extra, definition, err);
    return wrap_shard(s, id, "make", rc, err);
}

enum dr_code dr_shard_drop(struct dr_store *s, const struct dr_shard_id *id, bool is_soft_dropped,
                           struct dr_err *err)
{
    DR_TRY(dr_shard_check_id(s, id, err));
    enum dr_code rc = s->ops->shard->drop(s->impl, id, is_soft_dropped, err);
    return wrap_shard(s, id, is_soft_dropped ? "drop held" : "drop", rc, err);
}

enum dr_code dr_shard_capture(struct dr_store *s, const struct dr_shard_id *id, bool is_on,
                              struct dr_err *err)
{
    DR_TRY(dr_shard_check_id(s, id, err));
    enum dr_code rc = s->ops->shard->capture(s->impl, id, is_on, err);
    return wrap_shard(s, id, is_on ? "capture" : "stop capturing", rc, err);
}

enum dr_code dr_shard_fence(struct dr_store *s, const struct dr_shard_id *id, bool is_on,
                            uint32_t wait_ms, struct dr_err *err)
{
    DR_TRY(dr_shard_check_id(s, id, err));
    enum dr_code rc = s->ops->shard->fence(s->impl, id, is_on, wait_ms, err);
    return wrap_shard(s, id, is_on ? "fence" : "unfence", rc, err);
}

enum dr_code dr_shard_arm_fence(struct dr_store *s, const struct dr_shard_id *id,
                                struct dr_err *err)
{
    DR_TRY(dr_shard_check_id(s, id, err));
    if (s->ops->shard->arm_fence == nullptr) {
        return dr_shard_fence(s, id, false, DR_SHARD_FENCE_WAIT_MS, err);
    }
    return wrap_shard(s, id, "prepare the write pause of",
                      s->ops->shard->arm_fence(s->impl, id, err), err);
}

enum dr_code dr_shard_soft_drop(struct dr_store *s, const struct dr_shard_id *id, bool is_on,
                                struct dr_err *err)
{
    DR_TRY(dr_shard_check_id(s, id, err));
    enum dr_code rc = s->ops->shard->soft_drop(s->impl, id, is_on, err);
    return wrap_shard(s, id, is_on ? "hold" : "unhold", rc, err);
}

/* Collects the targets' adapter handles, which must be of the source's adapter. */
static enum dr_code take_targets(struct dr_store *source, struct dr_store *const *target,
                                 uint32_t target_count, const struct dr_shard_id *id, void **impl,
                                 struct dr_err *err)
{
    DR_TRY(dr_shard_check_id(source, id, err));
    if (target_count == 0 || target_count > DR_SHARD_TARGETS_MAX) {
        return dr_fail(err, DR_INPUT, "shard %s: %u targets; 1 to %d are possible", id->name,
                       target_count, DR_SHARD_TARGETS_MAX);
    }
    for (uint32_t i = 0; i < target_count; i++) {
        if (target[i] == source) {
            return dr_fail(err, DR_INPUT, "shard %s: source and target are one handle", id->name);
        }
        if (target[i]->ops->shard != source->ops->shard) {
            return dr_fail(err, DR_INPUT, "shard %s: %s and %s are not of one kind", id->name,
                           source->shown_url, target[i]->shown_url);
        }
        impl[i] = target[i]->impl;
    }
    return DR_OK;
}

enum dr_code dr_shard_copy(struct dr_store *source, struct dr_store *const *target,
                           uint32_t target_count, const struct dr_shard_id *id,
                           const struct dr_budget *budget, struct dr_cursor *cursor,
                           uint64_t *rows_out, uint64_t *bytes_out, bool *is_end_out,
                           struct dr_err *err)
{
    void *impl[DR_SHARD_TARGETS_MAX];
    *rows_out = 0;
    *bytes_out = 0;
    *is_end_out = false;
    DR_TRY(take_targets(source, target, target_count, id, impl, err));
    enum dr_code rc = source->ops->shard->copy(source->impl, impl, target_count, id, budget, cursor,
                                               rows_out, bytes_out, is_end_out, err);
    assert(cursor->len <= DR_CURSOR_BYTES_MAX);
    return wrap_shard(source, id, "copy", rc, err);
}

enum dr_code dr_shard_follow(struct dr_store *source, struct dr_store *const *target,
                             uint32_t target_count, const struct dr_shard_id *id,
                             const struct dr_budget *budget, uint64_t *applied_out,
                             uint64_t *left_out, struct dr_err *err)
{
    void *impl[DR_SHARD_TARGETS_MAX];
    *applied_out = 0;
    *left_out = 0;
    DR_TRY(target_count == 0 ? dr_shard_check_id(source, id, err)
                             : take_targets(source, target, target_count, id, impl, err));
    enum dr_code rc = source->ops->shard->follow(source->impl, impl, target_count, id, budget,
                                                 applied_out, left_out, err);
    return wrap_shard(source, id, "follow", rc, err);
}

enum dr_code dr_shard_digest(struct dr_store *s, const struct dr_shard_id *id,
                             struct dr_shard_digest *out, struct dr_err *err)
{
    *out = (struct dr_shard_digest){};
    DR_TRY(dr_shard_check_id(s, id, err));
    enum dr_code rc = s->ops->shard->digest(s->impl, id, out, err);
    return wrap_shard(s, id, "digest", rc, err);
}

enum dr_code dr_shard_compare(struct dr_store *source, struct dr_store *const *target,
                              uint32_t target_count, const struct dr_shard_id *id,
                              const struct dr_budget *budget, struct dr_cursor *cursor,
                              struct dr_shard_compared *out, struct dr_err *err)
{
    void *impl[DR_SHARD_TARGETS_MAX];
    *out = (struct dr_shard_compared){};
    DR_TRY(take_targets(source, target, target_count, id, impl, err));
    enum dr_code rc =
        source->ops->shard->compare(source->impl, impl, target_count, id, budget, cursor, out, err);
    assert(cursor->len <= DR_CURSOR_BYTES_MAX);
    return wrap_shard(source, id, "compare", rc, err);
}

static enum dr_code read_facts(struct dr_store *s, const struct dr_shard_id *id, bool skips_size,
                               struct dr_shard_facts *out, struct dr_err *err)
{
    *out = (struct dr_shard_facts){.skips_size = skips_size};
    DR_TRY(dr_shard_check_id(s, id, err));
    enum dr_code rc = s->ops->shard->facts(s->impl, id, out, err);
    /* Another step may drop or rename a table after it was found and before it is counted. */
    for (int looks = 1; rc == DR_NOT_FOUND && looks < LOOKS_MAX; looks++) {
        *out = (struct dr_shard_facts){.skips_size = skips_size};
        dr_err_clear(err);
        rc = s->ops->shard->facts(s->impl, id, out, err);
    }
    return wrap_shard(s, id, "look at", rc, err);
}

enum dr_code dr_shard_facts(struct dr_store *s, const struct dr_shard_id *id,
                            struct dr_shard_facts *out, struct dr_err *err)
{
    return read_facts(s, id, false, out, err);
}

enum dr_code dr_shard_state(struct dr_store *s, const struct dr_shard_id *id,
                            struct dr_shard_facts *out, struct dr_err *err)
{
    return read_facts(s, id, true, out, err);
}

enum dr_code dr_shard_records(struct dr_store *s, struct dr_arena *a, struct dr_shard_record **out,
                              uint32_t *count_out, struct dr_err *err)
{
    *out = nullptr;
    *count_out = 0;
    if (s->ops->shard == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: this store holds no shards", s->shown_url);
    }
    enum dr_code rc = s->ops->shard->records(s->impl, a, out, count_out, err);
    if (rc != DR_OK) {
        dr_wrap(err, "records of shards on %s", s->shown_url);
    }
    return rc;
}

enum dr_code dr_shard_node_facts(struct dr_store *s, const char *spec, json_t **out,
                                 struct dr_err *err)
{
    struct dr_survey *survey = nullptr;
    *out = nullptr;
    DR_TRY(dr_store_survey_spec(s, spec, &survey, err));
    const char *text = survey->extra == nullptr ? "{}" : survey->extra;
    enum dr_code rc = dr_json_parse("survey of a node", text, strlen(text), out, err);
    dr_survey_destroy(survey);
    return rc;
}
