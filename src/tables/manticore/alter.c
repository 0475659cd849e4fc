/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a user's ALTER TABLE on a shard exactly once. The shard's definition is noted on the node
 * first, so a repeated attempt can tell whether the statement has run. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/words.h"
#include "tables/manticore/site_private.h"

/* "OPERATION HASH" */
static struct site_name fingerprint(const struct dr_copies_command *c, const json_t *definition)
{
    struct site_name out;
    const char *columns = dr_json_get_string(definition, "columns");
    const char *options = dr_json_get_string(definition, "options");
    uint64_t hash =
        dr_fnv1a(dr_fnv1a(DR_FNV_START, columns, strlen(columns)), options, strlen(options));
    (void)snprintf(out.text, sizeof out.text, "%.64s %016" PRIx64, c->operation, hash);
    return out;
}

static struct site_name key_of(size_t shard, bool is_undo)
{
    struct site_name key;
    (void)snprintf(key.text, sizeof key.text, "shard %zu before %s", shard,
                   is_undo ? "undo" : "do");
    return key;
}

static bool has_run(const struct dr_copies_command *c, const char *before, const char *now)
{
    return dr_starts_with(before, c->operation) && strcmp(before, now) != 0;
}

static enum dr_code alter_once(struct manticore_site *s, const struct dr_copies_command *c,
                               size_t shard, struct dr_err *err)
{
    struct site_node *n = site_find(s, c->source);
    DR_AUTO(json) json_t *definition = nullptr;
    enum dr_code rc = site_ask(n, "definition_of", site_shard(s, shard).text, &definition, err);
    const struct site_name now = fingerprint(c, definition);
    DR_TRY(rc);
    if (has_run(c, site_noted(s, n, key_of(shard, c->is_undo).text), now.text) ||
        (c->is_undo && !has_run(c, site_noted(s, n, key_of(shard, false).text), now.text))) {
        return DR_OK;
    }
    DR_TRY(site_note(s, n, key_of(shard, c->is_undo).text, now.text, err));
    return site_send(n, err, .verb = DR_MC_ALTER_TABLE, .table = site_shard(s, shard).text,
                     .options = c->change);
}

enum dr_code site_alter(struct manticore_site *s, const struct dr_copies_command *c,
                        struct dr_err *err)
{
    DR_AUTO(json) json_t *definition = nullptr;
    for (size_t i = 0; i < json_array_size(c->shards); i++) {
        DR_TRY(alter_once(s, c, site_number_at(c->shards, i), err));
    }
    DR_TRY(site_ask(site_find(s, c->source), "definition_of",
                    site_shard(s, site_number_at(c->shards, 0)).text, &definition, err));
    for (size_t i = 0; i < s->node_count; i++) { /* for all later wrappers */
        if (site_is_serving(&s->node[i])) {
            DR_TRY(site_note(s, &s->node[i], "columns", dr_json_get_string(definition, "columns"),
                             err));
        }
    }
    return DR_OK;
}
