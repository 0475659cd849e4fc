/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the descriptions of two collections, and builds the update that makes them equal. Every
 * member counts unless it is listed here as a measurement. Pure. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include <math.h>

/* An update cannot remove a setting. These values have the same effect. */
static json_t *neutral_value(const char *name)
{
    static const char *const values[][2] = {
        {"quantization_config", "\"Disabled\""},
        {"max_optimization_threads", "\"auto\""},
        {"modifier", "\"none\""},
        {"on_disk", "false"},
        {"inline_storage", "false"},
        {"prevent_unoptimized", "false"},
        {"search_allow_exact", "true"},
        {"unindexed_filtering_retrieve", "true"},
        {"unindexed_filtering_update", "true"},
        {"sparse_vectors", "{}"},
        {"index", "{}"},
        {"metadata", "{}"},
    };
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        if (strcmp(values[i][0], name) == 0) {
            return json_loads(values[i][1], JSON_DECODE_ANY, nullptr);
        }
    }
    return nullptr;
}

/* `is_literal`: these are the user's own names, so no value is neutral. */
static bool differs(json_t *wanted, json_t *found, bool is_literal, struct dr_str *path_out);

static bool member_differs(json_t *wanted, json_t *found, const char *name, bool is_literal,
                           struct dr_str *path_out)
{
    json_t *a = dr_json_get_present(wanted, name), *b = dr_json_get_present(found, name);
    DR_AUTO(json)
    json_t *neutral =
        is_literal || (a == nullptr) == (b == nullptr) ? nullptr : neutral_value(name);
    DR_AUTO(str) struct dr_str rest = {};
    const bool is_different =
        differs(a != nullptr ? a : neutral, b == nullptr && json_is_object(neutral) ? neutral : b,
                is_literal || strcmp(name, "metadata") == 0, &rest);
    if (is_different && path_out != nullptr) {
        dr_str_addf(path_out, "%s%s%s", name, rest.len > 0 ? "." : "", dr_str_text(&rest));
    }
    return is_different;
}

static bool differs(json_t *wanted, json_t *found, bool is_literal, struct dr_str *path_out)
{
    if (json_is_real(wanted) && json_is_real(found)) { /* Qdrant's parser rounds the last digit */
        return fabs(json_real_value(wanted) - json_real_value(found)) >
               1e-15 * fabs(json_real_value(wanted));
    }
    if (json_is_array(wanted) && json_is_array(found)) {
        bool is_different = json_array_size(wanted) != json_array_size(found);
        for (size_t i = 0; !is_different && i < json_array_size(wanted); i++) {
            is_different =
                differs(json_array_get(wanted, i), json_array_get(found, i), true, nullptr);
        }
        return is_different;
    }
    if (!json_is_object(wanted) || !json_is_object(found)) {
        return wanted != found && !json_equal(wanted, found);
    }
    DR_JSON_MEMBERS (name, value, wanted) {
        if (member_differs(wanted, found, name, is_literal, path_out)) {
            return true;
        }
    }
    DR_JSON_MEMBERS (name, value, found) {
        if (json_object_get(wanted, name) == nullptr &&
            member_differs(wanted, found, name, is_literal, path_out)) {
            return true;
        }
    }
    return false;
}

bool reshard_settings_differ(json_t *wanted, json_t *found, struct dr_str *path_out)
{
    return differs(wanted, found, false, path_out);
}

json_t *reshard_settings_of(const struct dr_qdrant_collection *c)
{
    static const char *const measured[] = {"status", "optimizer_status", "warnings",
                                           "update_queue"};
    json_t *all = json_deep_copy(c->info), *value;
    json_t *params = dr_json_get_present(dr_json_get_present(all, "config"), "params");
    const char *name;
    for (size_t i = 0; i < sizeof measured / sizeof measured[0]; i++) {
        (void)json_object_del(all, measured[i]);
    }
    json_object_foreach(c->info, name, value)
    {
        if (json_is_number(value)) { /* the counts */
            (void)json_object_del(all, name);
        }
    }
    json_object_foreach(dr_json_get_present(all, "payload_schema"), name, value)
    {
        (void)json_object_del(value, "points");
    }
    (void)json_object_del(params, "shard_number");
    (void)json_object_del(params, "sharding_method");
    /* An update addresses the unnamed vector as "". */
    if (json_is_integer(dr_json_get_present(dr_json_get_present(params, "vectors"), "size")) &&
        json_object_set_new(params, "vectors",
                            json_pack("{s:O}", "", dr_json_get_present(params, "vectors"))) != 0) {
        json_decref(all);
        return nullptr;
    }
    return all;
}

/* The wanted value, with neutral ones for what only `found` has. NULL: there is none. */
static json_t *update_value(const char *name, json_t *wanted, json_t *found)
{
    json_t *update = wanted != nullptr ? json_copy(wanted) : neutral_value(name), *value;
    const char *key;
    if (!json_is_object(update) || strcmp(name, "quantization_config") == 0) {
        return update;
    }
    json_object_foreach(found, key, value)
    {
        if (!json_is_null(value)) {
            (void)json_object_set_new(update, key,
                                      update_value(key, dr_json_get_present(wanted, key), value));
        }
    }
    return update;
}

/* The members that differ. Metadata is literal, and null removes a member of it. */
static json_t *list_changes(json_t *wanted, json_t *found, bool is_literal)
{
    json_t *changes = json_object(), *value;
    const char *name;
    for (int side = 0; side < 2; side++) {
        json_object_foreach(side == 0 ? wanted : found, name, value)
        {
            json_t *a = dr_json_get_present(wanted, name), *b = dr_json_get_present(found, name);
            const bool is_metadata = strcmp(name, "metadata") == 0;
            if (member_differs(wanted, found, name, is_literal, nullptr)) {
                (void)json_object_set_new(changes, name,
                                          is_literal ? json_pack("O?", a)
                                          : is_metadata || strcmp(name, "params") == 0
                                              ? list_changes(a, b, is_metadata)
                                              : update_value(name, a, b));
            }
        }
    }
    return changes;
}

static void move_member(json_t *from, const char *name, json_t *to, const char *new_name)
{
    if (json_object_set(to, new_name, json_object_get(from, name)) == 0) {
        (void)json_object_del(from, name);
    }
}

json_t *reshard_settings_update(json_t *wanted, json_t *found)
{
    json_t *update = list_changes(dr_json_get_present(wanted, "config"),
                                  dr_json_get_present(found, "config"), false);
    move_member(update, "optimizer_config", update, "optimizers_config");
    move_member(dr_json_get_present(update, "params"), "vectors", update, "vectors");
    move_member(dr_json_get_present(update, "params"), "sparse_vectors", update, "sparse_vectors");
    return update;
}
