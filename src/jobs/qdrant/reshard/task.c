/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a step's command, and says which shard key a point gets. Pure. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include "engine/request/parse.h"

constexpr size_t U64_BYTES = 21;

enum dr_code reshard_task_read(json_t *command, struct reshard_task *out, struct dr_err *err)
{
    json_error_t why;
    *out = (struct reshard_task){.dedicated = json_object_get(command, "dedicated")};
    if (json_unpack_ex(command, &why, 0, "{s:s, s:s, s:s, s?s, s?s, s?s, s:I, s:I, s:b, s:b, s:b}",
                       "old", &out->name[RESHARD_OLD], "new", &out->name[RESHARD_NEW], "ledger",
                       &out->ledger, "alias", &out->alias, "default_key", &out->default_key,
                       "field", &out->field, "shards", &out->shards, "hold_s", &out->grace_s,
                       "has_aliases", &out->has_aliases, "takes_name", &out->takes_name,
                       "writes_stopped", &out->has_stopped_writes) != 0) {
        return dr_fail(err, DR_CORRUPT, "the step's command: %s", why.text);
    }
    return DR_OK;
}

static struct dr_json_span find_field(struct dr_json_span value, const char *path)
{
    char name[DR_REQUEST_NAME_BYTES_MAX + 1];
    while (*path != '\0') {
        const size_t bytes = strcspn(path, ".");
        dr_copy_text(name, bytes < sizeof name ? bytes + 1 : sizeof name, path);
        value = dr_json_scan_member(value, name);
        path += bytes + (path[bytes] == '.');
    }
    return value;
}

static bool is_unsigned(struct dr_json_span value)
{
    char digits[U64_BYTES] = "";
    uint64_t ignored = 0;
    memcpy(digits, value.at, value.len < sizeof digits ? value.len : 0);
    return digits[0] >= '0' && digits[0] <= '9' && dr_parse_u64(digits, &ignored);
}

struct dr_json_span reshard_tenant_of(const char *field, struct dr_json_span point)
{
    const struct dr_json_span none = {};
    struct dr_json_span value = find_field(dr_json_scan_member(point, "payload"), field);
    /* Qdrant's filters treat a list of one value like that value. */
    if (value.at != nullptr && value.at[0] == '[') {
        struct dr_json_span list = value, second;
        if (!dr_json_scan_next(&list, nullptr, &value) ||
            dr_json_scan_next(&list, nullptr, &second)) {
            return none;
        }
    }
    return value.at != nullptr && (value.at[0] == '"' ? value.len > 2 : is_unsigned(value)) ? value
                                                                                            : none;
}

/* Names have no control characters, so Qdrant escapes only quotes and backslashes in them. */
static bool is_named(struct dr_json_span key, const char *name)
{
    if (key.at[0] != '"') {
        return dr_json_span_is(key, name);
    }
    size_t at = 1;
    for (; *name != '\0' && at + 1 < key.len; name++, at++) {
        const bool is_escaped = key.at[at] == '\\';
        at += is_escaped;
        if (key.at[at] != *name || is_escaped != (*name == '"' || *name == '\\')) {
            return false;
        }
    }
    return *name == '\0' && at + 1 == key.len;
}

struct dr_json_span reshard_key_of(const struct reshard_task *t, struct dr_json_span point)
{
    if (t->default_key == nullptr) {
        return dr_json_scan_member(point, "shard_key");
    }
    const struct dr_json_span tenant =
        t->field == nullptr ? reshard_span(nullptr) : reshard_tenant_of(t->field, point);
    bool has_key = tenant.at != nullptr && t->dedicated == nullptr;
    for (size_t i = 0; tenant.at != nullptr && !has_key && i < json_array_size(t->dedicated); i++) {
        has_key = is_named(tenant, json_string_value(json_array_get(t->dedicated, i)));
    }
    return has_key ? tenant : reshard_span(t->default_key);
}
