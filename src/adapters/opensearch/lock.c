/* SPDX-License-Identifier: Apache-2.0 */
/* Lifts and sets what keeps an old index from being changed.
 *
 * A *lock* is {"is_closed", "blocks": [SETTING]}. The steps of an index that a job may unlock stand
 * between two commands, which lift the lock and set it again. The second is also the cleanup of the
 * first, so it runs however the operation ends. Both look first, and are safe to repeat. */
#include "adapters/opensearch/opensearch_private.h"

/* It also forbids opening, closing and changing other settings, so it is lifted first and set last.
 */
static const char read_only[] = "index.blocks.read_only";
static const char no_writes[] = "index.blocks.write";

const char *search_block(const json_t *settings)
{
    if (search_is_on(settings, read_only)) {
        return read_only;
    }
    return search_is_on(settings, no_writes) ? no_writes : nullptr;
}

bool search_is_closed(const json_t *settings)
{
    return search_is_on(settings, "index.verified_before_close");
}

bool search_is_snapshot(const json_t *settings)
{
    return dr_is_listed(dr_json_text_at(settings, "index.store.type"),
                        "remote_snapshot snapshot") ||
           search_is_on(settings, "index.blocks.ultrawarm_allow_delete") ||
           search_is_on(settings, "index.frozen");
}

json_t *search_lock_of(const struct search_index *x, struct search_consent may)
{
    const bool is_closed = may.open && search_is_closed(x->settings);
    json_t *blocks = search_json(x->store, "[]");
    const char *const names[] = {read_only, no_writes};
    for (size_t i = 0; may.lift && i < sizeof names / sizeof names[0]; i++) {
        if (search_is_on(x->settings, names[i])) {
            (void)json_array_append_new(blocks, json_string(names[i]));
        }
    }
    if (search_is_snapshot(x->settings) || (!is_closed && json_array_size(blocks) == 0)) {
        return nullptr;
    }
    return search_json(x->store, "{'is_closed': %b, 'blocks': %j}", is_closed, blocks);
}

struct search_consent search_consent_of(const json_t *job)
{
    return (struct search_consent){.lift = dr_json_get_flag(job, "lift_blocks"),
                                   .open = dr_json_get_flag(job, "open_closed")};
}

bool search_is_writable(const struct search_index *x, struct search_consent may)
{
    return !search_is_snapshot(x->settings) && (may.open || !search_is_closed(x->settings)) &&
           (may.lift || search_block(x->settings) == nullptr);
}

/* Does nothing unless the lock has that block. */
static enum dr_code set_block(const struct search_index *x, const json_t *lock, const char *name,
                              bool is_on)
{
    struct search_store *s = x->store;
    if (!dr_json_lists(json_object_get(lock, "blocks"), name) ||
        search_is_on(x->settings, name) == is_on) {
        return DR_OK;
    }
    const json_t *change = search_json(s, is_on ? "{%s: true}" : "{%s: null}", name);
    return search_ask(s, "PUT /@/_settings", x->name, change, nullptr);
}

/* Does nothing unless the lock says that the index was closed. */
static enum dr_code set_closed(const struct search_index *x, const json_t *lock, bool is_on)
{
    json_t *answer = nullptr;
    if (!dr_json_get_flag(lock, "is_closed") || search_is_closed(x->settings) == is_on) {
        return DR_OK;
    }
    DR_TRY(search_ask(x->store, is_on ? "POST /@/_close" : "POST /@/_open", x->name, nullptr,
                      &answer));
    FAIL_IF(!dr_json_get_flag(answer, "acknowledged"), x->store, DR_BUSY,
            "the server has not confirmed that %s is %s", x->name, is_on ? "closed" : "open");
    return DR_OK;
}

/* `uuid` NULL: whichever index has the name. */
static enum dr_code set_lock(struct search_store *s, const char *index, const char *uuid,
                             const json_t *lock, bool is_on)
{
    struct search_index x;
    const enum dr_code rc = search_describe(s, index, &x);
    if (rc != DR_OK || (uuid != nullptr && strcmp(uuid, x.uuid) != 0)) {
        return search_allow(s, DR_NOT_FOUND, rc);
    }
    if (is_on) {
        DR_TRY(set_block(&x, lock, no_writes, true));
        DR_TRY(set_closed(&x, lock, true));
        return set_block(&x, lock, read_only, true);
    }
    DR_TRY(set_block(&x, lock, read_only, false));
    DR_TRY(set_closed(&x, lock, false));
    return set_block(&x, lock, no_writes, false);
}

enum dr_code search_set_lock(struct search_store *s, const char *index, const json_t *lock,
                             bool is_on)
{
    return lock != nullptr ? set_lock(s, index, nullptr, lock, is_on) : DR_OK;
}

enum dr_code search_store_command(void *impl, const char *node, const char *text,
                                  struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    const json_t *command = search_parse_text(s, text);
    const char *index = dr_json_get_text(command, "index");
    const char *uuid = dr_json_get_text(command, "uuid");
    FAIL_IF(index == nullptr, s, DR_INPUT, "this is not a command for an index");
    return set_lock(s, index, uuid, dr_json_at(command, "lock"),
                    dr_json_get_flag(command, "is_on"));
}
