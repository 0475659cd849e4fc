/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the nodes of one table, reads their facts and checks whose table it is. */
#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/file.h"
#include "tables/manticore/site_private.h"

constexpr int64_t LOCK_WAIT_MS = 2000;
constexpr int64_t LOCK_STEP_MS = 20;

static struct site_name lower_case(const char *text)
{
    struct site_name name = {""};
    for (size_t i = 0; text[i] != '\0' && i + 1 < sizeof name.text; i++) {
        name.text[i] = (char)tolower((unsigned char)text[i]);
    }
    return name;
}

enum dr_code site_init(struct manticore_site *s, const struct dr_catalog_port *catalog,
                       json_t *record, struct dr_err *err)
{
    const json_t *nodes = json_object_get(record, "nodes");
    *s = (struct manticore_site){.catalog = catalog,
                                 .identity = dr_identity_of(catalog),
                                 .record = record,
                                 .table = lower_case(dr_json_get_string(record, "name")),
                                 .shard_count = dr_json_get_length(record, "shards")};
    s->node = dr_calloc(json_array_size(nodes) + 1, sizeof *s->node);
    s->only = dr_calloc(s->shard_count + 1, sizeof(struct site_node *));
    s->verdict = dr_calloc(s->shard_count + 1, sizeof *s->verdict);
    if (record == nullptr) {
        return dr_fail_text(err);
    }
    for (; s->node_count < json_array_size(nodes); s->node_count++) {
        const json_t *one = json_array_get(nodes, s->node_count);
        s->node[s->node_count] = (struct site_node){.name = dr_json_get_string(one, "name"),
                                                    .url = dr_json_get_string(one, "url"),
                                                    .is_down = dr_json_get_flag(one, "down")};
    }
    return DR_OK;
}

void site_node_fini(struct site_node *n)
{
    dr_store_close(n->store);
    json_decref(n->facts);
}

void site_fini(struct manticore_site *s)
{
    for (size_t i = 0; i < s->node_count; i++) {
        site_node_fini(&s->node[i]);
    }
    dr_free(s->node);
    dr_free(s->only);
    dr_free(s->verdict);
    json_decref(s->record);
    *s = (struct manticore_site){};
}

enum dr_code site_lock(const struct dr_catalog_port *catalog, int *fd_out, struct dr_err *err)
{
    char path[PATH_MAX];
    dr_mono_ms end = dr_mono_now() + LOCK_WAIT_MS;
    *fd_out = -1;
    if (catalog->data_dir == nullptr) {
        return DR_OK;
    }
    (void)snprintf(path, sizeof path, "%s/manticore.lock", catalog->data_dir);
    while (dr_mono_now() < end) {
        enum dr_code rc = dr_file_lock(path, "", fd_out, nullptr, 0, err);
        if (rc != DR_BUSY) {
            return rc;
        }
        (void)dr_wait_ms(LOCK_STEP_MS, nullptr, nullptr);
    }
    return dr_fail(err, DR_BRAKED, "another step is changing Manticore's clusters");
}

/* --- talking to a node --- */

static enum dr_code need_store(struct site_node *n, struct dr_err *err)
{
    return n->store != nullptr ? DR_OK : dr_store_open(n->url, &n->store, err);
}

enum dr_code site_send_command(struct site_node *n, const struct dr_manticore_command *c,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *j = dr_manticore_encode(c);
    DR_AUTO(free) char *text = j == nullptr ? nullptr : dr_json_text(j);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(need_store(n, err));
    return dr_store_command(n->store, n->name, text, err);
}

enum dr_code site_ask(struct site_node *n, const char *key, const char *table, json_t **out,
                      struct dr_err *err)
{
    char spec[2 * SITE_NAME_BYTES];
    *out = nullptr;
    (void)snprintf(spec, sizeof spec, "{\"%s\":\"%s\"}", key, table);
    DR_TRY(need_store(n, err));
    return dr_shard_node_facts(n->store, spec, out, err);
}

enum dr_code site_look(struct manticore_site *s, struct site_node *n, struct dr_err *err)
{
    json_decref(n->facts);
    DR_TRY(site_ask(n, "only", s->table.text, &n->facts, err));
    return dr_copies_check_owner(s->is_adopting ? nullptr : &s->identity, n->facts,
                                 dr_json_get_string(s->record, "name"),
                                 dr_json_get_string(s->record, "uuid"), err);
}

enum dr_code site_look_all(struct manticore_site *s, struct dr_err *err)
{
    for (size_t i = 0; i < s->node_count; i++) {
        if (!s->node[i].is_down) {
            DR_TRY(site_send(&s->node[i], err, .verb = DR_MC_WAIT_TURN));
        }
    }
    for (size_t i = 0; i < s->node_count; i++) {
        DR_TRY(s->node[i].is_down ? DR_OK : site_look(s, &s->node[i], err));
    }
    return DR_OK;
}

enum dr_code site_refresh(struct manticore_site *s, struct dr_err *err)
{
    for (size_t i = 0; i < s->node_count; i++) {
        DR_TRY(s->node[i].facts == nullptr ? DR_OK : site_look(s, &s->node[i], err));
    }
    return DR_OK;
}

/* --- notes --- */

struct site_name site_notes_table(const char *table)
{
    struct site_name name;
    (void)snprintf(name.text, sizeof name.text, "system.%.64s" DR_MC_NOTES_SUFFIX, table);
    return lower_case(name.text);
}

const json_t *dr_copies_notes(const json_t *facts, const char *table)
{
    return json_object_get(json_object_get(facts, "notes"), site_notes_table(table).text);
}

const char *site_noted(const struct manticore_site *s, const struct site_node *n, const char *key)
{
    return dr_json_get_string(dr_copies_notes(n->facts, s->table.text), key);
}

enum dr_code site_note(const struct manticore_site *s, struct site_node *n, const char *key,
                       const char *value, struct dr_err *err)
{
    if (strcmp(site_noted(s, n, key), value) == 0) {
        return DR_OK;
    }
    return site_send(n, err, .verb = DR_MC_NOTE, .table = site_notes_table(s->table.text).text,
                     .key = key, .value = value);
}

enum dr_code dr_copies_check_owner(const struct dr_identity *self, const json_t *facts,
                                   const char *table, const char *uuid, struct dr_err *err)
{
    const char *noted = dr_json_get_string(dr_copies_notes(facts, table), "uuid");
    const char *claim = dr_json_get_string(dr_copies_notes(facts, table), "catalog");
    if (noted[0] != '\0' && strcmp(noted, uuid) != 0) {
        return dr_fail(err, DR_REFUSED, "%s has another sharded table named %s",
                       dr_json_get_string(facts, "sql"), table);
    }
    if (self != nullptr && claim[0] != '\0' && !dr_identity_owns(self, claim, true)) {
        return dr_fail(err, DR_REFUSED,
                       "table %s belongs to another data folder; if that one is gone for good, run "
                       "drover table adopt %s",
                       table, table);
    }
    return DR_OK;
}

/* --- questions that need no node --- */

struct site_name site_shard(const struct manticore_site *s, size_t shard)
{
    struct site_name name;
    (void)snprintf(name.text, sizeof name.text, "system.%.64s_s%zu", s->table.text, shard);
    return name;
}

bool site_is_in_state(const struct manticore_site *s, const char *state)
{
    return strcmp(dr_json_get_string(s->record, "state"), state) == 0;
}

bool site_is_stored_by(const struct manticore_site *s, const struct dr_copies_command *c)
{
    return strcmp(dr_json_get_string(s->record, "operation"), c->operation) == 0;
}

bool site_has_down(const struct manticore_site *s)
{
    bool has = false;
    for (size_t i = 0; i < s->node_count; i++) {
        has = has || s->node[i].is_down;
    }
    return has;
}

bool site_is_serving(const struct site_node *n)
{
    return n->facts != nullptr && !n->is_down;
}

bool site_has_copy(const struct manticore_site *s, const struct site_node *n, size_t shard)
{
    return dr_record_lists(n->facts, "system_tables", site_shard(s, shard).text);
}

const char *site_binary(const struct site_node *n)
{
    return dr_json_get_string(n->facts, "binary");
}

struct site_node *site_find(const struct manticore_site *s, const char *name)
{
    for (size_t i = 0; name != nullptr && i < s->node_count; i++) {
        if (strcmp(s->node[i].name, name) == 0) {
            return &s->node[i];
        }
    }
    return nullptr;
}

struct site_set site_set_of(const struct manticore_site *s, const json_t *names)
{
    struct site_set set = {};
    for (size_t i = 0; i < json_array_size(names) && set.count < SITE_SET_MAX; i++) {
        set.node[set.count] = site_find(s, json_string_value(json_array_get(names, i)));
        set.count += set.node[set.count] != nullptr;
    }
    return set;
}

struct site_set site_holders(const struct manticore_site *s, size_t shard)
{
    const json_t *entry = json_array_get(json_object_get(s->record, "shards"), shard);
    return site_set_of(s, json_object_get(entry, "holders"));
}

bool site_set_has(const struct site_set *set, const struct site_node *n)
{
    for (uint32_t i = 0; i < set->count; i++) {
        if (set->node[i] == n) {
            return true;
        }
    }
    return false;
}
