/* SPDX-License-Identifier: Apache-2.0 */
/* Operations on whole collections and on aliases. */
#include <stdio.h>
#include <string.h>

#include "collections/catalog/catalog_private.h"

/* The parameters of a new collection, checked one by one; false: refused. */
static bool read_parameters(struct dr_apply *a, struct dr_catalog_draft *d)
{
    const char *name = "";
    const char *uuid = "";
    const char *method = "";
    uint64_t shards = 0;
    uint64_t replicas = 0;
    uint64_t writes = 0;
    struct dr_err *why = &a->input_err;
    (void)dr_jr_string(&a->fields, "name", true, &name);
    (void)dr_jr_string(&a->fields, "uuid", true, &uuid);
    (void)dr_jr_string(&a->fields, "method", true, &method);
    (void)dr_jr_bool(&a->fields, "is_method_given", true, &d->info.is_method_given);
    (void)dr_jr_u64(&a->fields, "shard_number", true, 1, DR_SHARDS_MAX, &shards);
    (void)dr_jr_u64(&a->fields, "replication_factor", true, 1, DR_FACTOR_MAX, &replicas);
    (void)dr_jr_u64(&a->fields, "write_consistency_factor", true, 1, DR_FACTOR_MAX, &writes);
    (void)dr_jr_any(&a->fields, "vectors", false, &d->info.vectors);
    (void)dr_jr_object(&a->fields, "metadata", false, &d->info.metadata);
    if (a->fields.rc == DR_OK) {
        a->fields.rc = dr_collection_name_check(name, why);
    }
    if (a->fields.rc == DR_OK && !dr_uuid_text_is_good(uuid)) {
        a->fields.rc = dr_fail(why, DR_INPUT, "entry.uuid: has 1 to 36 letters, digits, hyphens");
    }
    if (a->fields.rc == DR_OK && !dr_sharding_method_parse(method, &d->info.method)) {
        a->fields.rc = dr_fail(why, DR_INPUT, "entry.method: is auto or custom");
    }
    if (a->fields.rc != DR_OK) {
        dr_apply_refuse(a, DR_INPUT, "%s", why->msg);
        return false;
    }
    d->info.name = name;
    (void)snprintf(d->info.uuid, sizeof d->info.uuid, "%s", uuid);
    d->info.shard_number = (uint32_t)shards;
    d->info.replication_factor = (uint32_t)replicas;
    d->info.write_consistency_factor = (uint32_t)writes;
    return true;
}

static enum dr_code check_extras(struct dr_apply *a, const struct dr_catalog_draft *d)
{
    enum dr_code rc = DR_OK;
    if (d->info.vectors != nullptr) {
        rc = dr_extra_check(d->info.vectors, "vectors", &a->input_err);
    }
    if (rc == DR_OK && d->info.metadata != nullptr) {
        rc = dr_extra_check(d->info.metadata, "metadata", &a->input_err);
    }
    if (rc != DR_INPUT) {
        return rc == DR_OK ? DR_OK : dr_fail_nomem(a->err);
    }
    dr_apply_refuse(a, rc, "%s", a->input_err.msg);
    return DR_OK;
}

/* Checks that the name is free. A repeated entry for the same collection is not an error. */
static bool check_name_is_free(struct dr_apply *a, const struct dr_catalog_draft *d,
                               bool *is_repeat_out)
{
    uint32_t at = 0;
    *is_repeat_out = false;
    if (dr_catalog_position(a->before, d->info.name, &at)) {
        *is_repeat_out = strcmp(dr_apply_before(a)->collection[at]->info.uuid, d->info.uuid) == 0;
        if (!*is_repeat_out) {
            dr_apply_refuse(a, DR_EXISTS, "Collection `%s` already exists!", d->info.name);
        }
        return *is_repeat_out;
    }
    if (dr_alias_table_find(dr_apply_before(a)->aliases, d->info.name) != nullptr) {
        dr_apply_refuse(a, DR_INPUT,
                        "Can't create collection with name %s. Alias with the same name "
                        "already exists",
                        d->info.name);
        return false;
    }
    if (dr_apply_before(a)->count >= DR_COLLECTIONS_PER_CATALOG_MAX) {
        dr_apply_refuse(a, DR_REFUSED, "the limit of %d collections is reached",
                        DR_COLLECTIONS_PER_CATALOG_MAX);
        return false;
    }
    return true;
}

enum dr_code dr_apply_create_collection(struct dr_apply *a)
{
    struct dr_catalog_draft d;
    const json_t *peers = nullptr;
    const json_t *placement = nullptr;
    struct dr_shard *shard = nullptr;
    uint32_t count = 0;
    bool is_repeat = false;
    dr_draft_begin(&d, a->arena, nullptr, 0);
    if (!read_parameters(a, &d)) {
        return DR_OK;
    }
    (void)dr_jr_array(&a->fields, "peers", true, DR_PEERS_MAX, &peers);
    (void)dr_jr_array(&a->fields, "placement", true, DR_SHARDS_MAX, &placement);
    if (!dr_apply_fields_end(a) || !check_name_is_free(a, &d, &is_repeat) || is_repeat) {
        return DR_OK;
    }
    DR_TRY(check_extras(a, &d));
    if (a->result->code != DR_OK) {
        return DR_OK;
    }
    size_t expected = d.info.method == DR_SHARDING_AUTO ? d.info.shard_number : 0;
    if (json_array_size(placement) != expected) {
        dr_apply_refuse(a, DR_INPUT, "entry.placement: of %zu shards, expected %zu",
                        json_array_size(placement), expected);
        return DR_OK;
    }
    dr_apply_placement(a, peers, placement, DR_REPLICA_ACTIVE, &shard, &count);
    if (shard == nullptr) {
        return DR_OK;
    }
    for (uint32_t i = 0; i < count; i++) {
        shard[i].id = i;
    }
    d.shard = shard;
    d.shard_count = count;
    d.next_shard_id = d.info.method == DR_SHARDING_CUSTOM ? DR_CATALOG_FIRST_CUSTOM_SHARD : 0;
    return dr_apply_finish(a, &d, nullptr);
}

/* All aliases except those of collection `gone` (may be NULL). */
static enum dr_code keep_aliases(struct dr_apply *a, const char *gone, struct dr_alias_table **out)
{
    const struct dr_alias_table *t = dr_apply_before(a)->aliases;
    struct dr_alias *kept = dr_arena_array(a->arena, t->count + 1, sizeof *kept);
    uint32_t count = 0;
    for (uint32_t i = 0; i < t->count; i++) {
        if (strcmp(t->alias[i].collection, gone) != 0) {
            kept[count++] = t->alias[i];
        }
    }
    return dr_alias_table_create(kept, count, out, a->err);
}

static void set_value(struct dr_apply *a, json_t *value)
{
    a->result->value = value;
}

/* Without a uuid the proposer saw no such collection, so one that was created since must stay. */
enum dr_code dr_apply_delete_collection(struct dr_apply *a)
{
    const char *name = "";
    const char *uuid = nullptr;
    uint32_t at = 0;
    struct dr_alias_table *aliases = nullptr;
    (void)dr_jr_string(&a->fields, "name", true, &name);
    (void)dr_jr_string(&a->fields, "uuid", false, &uuid);
    if (!dr_apply_fields_end(a)) {
        return DR_OK;
    }
    if (!dr_catalog_position(a->before, name, &at)) {
        set_value(a, json_false());
        return DR_OK;
    }
    if (uuid == nullptr || strcmp(dr_apply_before(a)->collection[at]->info.uuid, uuid) != 0) {
        dr_apply_refuse(a, DR_CONFLICT,
                        "Collection `%s` was created after its deletion was requested; "
                        "check it, then repeat the request",
                        name);
        return DR_OK;
    }
    DR_TRY(keep_aliases(a, name, &aliases));
    dr_apply_clone(a);
    dr_catalog_take_out(a->after, at);
    dr_alias_table_unref(dr_apply_after(a)->aliases);
    dr_apply_after(a)->aliases = aliases;
    set_value(a, json_true());
    return DR_OK;
}

/* Merges the given parameters into the old ones; null removes one. The old object is shared with
 * frozen states, so it is copied. */
static enum dr_code merge_metadata(struct dr_apply *a, const json_t *old, const json_t *given,
                                   json_t **out)
{
    json_t *merged = old == nullptr ? json_object() : json_copy((json_t *)old);
    json_t *from = (json_t *)given; /* jansson's iterator only reads through it */
    for (void *at = json_object_iter(from); at != nullptr; at = json_object_iter_next(from, at)) {
        const char *key = json_object_iter_key(at);
        json_t *value = json_object_iter_value(at);
        if (json_is_null(value)) {
            (void)json_object_del(merged, key); /* it may not have been there */
        } else if (json_object_set(merged, key, value) != 0) {
            json_decref(merged);
            return dr_fail_text(a->err);
        }
    }
    *out = merged;
    return DR_OK;
}

static bool read_method(struct dr_apply *a, const struct dr_catalog_collection *c,
                        const char *method)
{
    enum dr_sharding_method asked = c->info.method;
    if (method != nullptr && !dr_sharding_method_parse(method, &asked)) {
        dr_apply_refuse(a, DR_INPUT, "sharding_method must be auto or custom");
        return false;
    }
    if (dr_catalog_check_method(c->info.name, c->info.method, asked, &a->input_err) != DR_OK) {
        dr_apply_refuse(a, DR_REFUSED, "%s", a->input_err.msg);
        return false;
    }
    if (asked != c->info.method) {
        dr_apply_refuse(a, DR_REFUSED,
                        "Collection `%s` becomes custom by promotion only, which gives its "
                        "shards a key: POST /collections/%s/sharding/promote_to_custom",
                        c->info.name, c->info.name);
        return false;
    }
    return true;
}

enum dr_code dr_apply_update_collection(struct dr_apply *a)
{
    struct dr_catalog_draft d;
    const char *method = nullptr;
    const json_t *metadata = nullptr;
    DR_AUTO(json) json_t *merged = nullptr;
    const struct dr_catalog_collection *c = dr_apply_collection(a);
    if (c == nullptr) {
        return DR_OK;
    }
    uint64_t replicas = c->info.replication_factor;
    uint64_t writes = c->info.write_consistency_factor;
    (void)dr_jr_u64(&a->fields, "replication_factor", false, 1, DR_FACTOR_MAX, &replicas);
    (void)dr_jr_u64(&a->fields, "write_consistency_factor", false, 1, DR_FACTOR_MAX, &writes);
    (void)dr_jr_string(&a->fields, "method", false, &method);
    (void)dr_jr_object(&a->fields, "metadata", false, &metadata);
    if (!dr_apply_fields_end(a) || !read_method(a, c, method)) {
        return DR_OK;
    }
    dr_draft_begin(&d, a->arena, c, 0);
    if (metadata != nullptr) {
        DR_TRY(merge_metadata(a, c->info.metadata, metadata, &merged));
    }
    d.info.replication_factor = (uint32_t)replicas;
    d.info.write_consistency_factor = (uint32_t)writes;
    d.info.metadata = merged != nullptr ? merged : c->info.metadata;
    bool is_same = replicas == c->info.replication_factor &&
                   writes == c->info.write_consistency_factor &&
                   (merged == nullptr || json_equal(merged, c->info.metadata));
    enum dr_code rc = check_extras(a, &d);
    if (rc == DR_OK && a->result->code == DR_OK && !is_same) {
        rc = dr_apply_finish(a, &d, c);
    }
    return rc;
}

struct alias_list {
    struct dr_alias *alias;
    uint32_t count;
};

static bool take_alias(struct alias_list *l, const char *name, struct dr_alias *out)
{
    for (uint32_t i = 0; i < l->count; i++) {
        if (strcmp(l->alias[i].name, name) == 0) {
            *out = l->alias[i];
            l->alias[i] = l->alias[--l->count];
            return true;
        }
    }
    return false;
}

/* Adds the alias, replacing one of the same name. */
static bool put_alias(struct dr_apply *a, struct alias_list *l, struct dr_alias alias)
{
    struct dr_alias before;
    uint32_t at = 0;
    struct dr_err why = {};
    if (dr_collection_name_check(alias.name, &why) != DR_OK) {
        dr_apply_refuse(a, DR_INPUT, "the alias: %s", why.msg);
        return false;
    }
    if (dr_catalog_position(a->before, alias.name, &at)) {
        dr_apply_refuse(a, DR_EXISTS, "Collection `%s` already exists!", alias.name);
        return false;
    }
    (void)take_alias(l, alias.name, &before);
    if (l->count >= DR_ALIASES_MAX) {
        dr_apply_refuse(a, DR_REFUSED, "the limit of %d aliases is reached", DR_ALIASES_MAX);
        return false;
    }
    l->alias[l->count++] = alias;
    return true;
}

static bool create_alias(struct dr_apply *a, struct alias_list *l, const json_t *j)
{
    struct dr_jr r;
    struct dr_alias alias = {.name = ""};
    const char *uuid = "";
    uint32_t at = 0;
    dr_jr_init(&r, j, "create_alias", &a->input_err);
    (void)dr_jr_string(&r, "alias_name", true, &alias.name);
    (void)dr_jr_string(&r, "collection_name", true, &alias.collection);
    (void)dr_jr_string(&r, "uuid", true, &uuid);
    if (dr_jr_finish(&r) != DR_OK) {
        dr_apply_refuse(a, DR_INPUT, "%s", a->input_err.msg);
        return false;
    }
    if (!dr_catalog_position(a->before, alias.collection, &at) ||
        strcmp(dr_apply_before(a)->collection[at]->info.uuid, uuid) != 0) {
        dr_apply_refuse(a, DR_NOT_FOUND, "Collection `%s` doesn't exist!", alias.collection);
        return false;
    }
    return put_alias(a, l, alias);
}

static bool change_alias(struct dr_apply *a, struct alias_list *l, const json_t *action)
{
    struct dr_jr r;
    struct dr_alias taken;
    const char *from = "";
    const char *to = nullptr;
    const json_t *create = json_object_get(action, "create_alias");
    const json_t *rename = json_object_get(action, "rename_alias");
    if (create != nullptr) {
        return create_alias(a, l, create);
    }
    if (rename != nullptr) {
        dr_jr_init(&r, rename, "rename_alias", &a->input_err);
        (void)dr_jr_string(&r, "old_alias_name", true, &from);
        (void)dr_jr_string(&r, "new_alias_name", true, &to);
    } else {
        dr_jr_init(&r, json_object_get(action, "delete_alias"), "delete_alias", &a->input_err);
        (void)dr_jr_string(&r, "alias_name", true, &from);
    }
    if (dr_jr_finish(&r) != DR_OK) {
        dr_apply_refuse(a, DR_INPUT, "%s", a->input_err.msg);
        return false;
    }
    if (!take_alias(l, from, &taken)) {
        dr_apply_refuse(a, DR_NOT_FOUND, "Alias %s does not exists!", from);
        return false;
    }
    taken.name = to;
    return to == nullptr || put_alias(a, l, taken);
}

static bool is_same_table(const struct dr_alias_table *a, const struct dr_alias_table *b)
{
    bool is_same = a->count == b->count;
    for (uint32_t i = 0; is_same && i < a->count; i++) {
        is_same = strcmp(a->alias[i].name, b->alias[i].name) == 0 &&
                  strcmp(a->alias[i].collection, b->alias[i].collection) == 0;
    }
    return is_same;
}

/* Applies all actions in order, or none. */
enum dr_code dr_apply_aliases(struct dr_apply *a)
{
    const json_t *actions = nullptr;
    struct dr_alias_table *table = nullptr;
    const struct dr_alias_table *old = dr_apply_before(a)->aliases;
    (void)dr_jr_array(&a->fields, "actions", true, DR_ALIAS_ACTIONS_MAX, &actions);
    if (!dr_apply_fields_end(a)) {
        return DR_OK;
    }
    size_t room = old->count + json_array_size(actions);
    struct alias_list l = {.count = old->count};
    l.alias = dr_arena_array(a->arena, room + 1, sizeof *l.alias);
    memcpy(l.alias, old->alias, old->count * sizeof *l.alias);
    for (size_t i = 0; i < json_array_size(actions); i++) {
        if (!change_alias(a, &l, json_array_get(actions, i))) {
            return DR_OK;
        }
    }
    enum dr_code rc = dr_alias_table_create(l.alias, l.count, &table, a->err);
    if (rc != DR_OK || is_same_table(table, old)) {
        dr_alias_table_unref(table);
        return rc;
    }
    dr_apply_clone(a);
    dr_alias_table_unref(dr_apply_after(a)->aliases);
    dr_apply_after(a)->aliases = table;
    return DR_OK;
}
