/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the commands of tables on Manticore. Pure. */
#include "tables/manticore/command.h"

#include <string.h>

#include "base/json_build.h"
#include "base/json_scan.h"
#include "tables/catalog/table.h"

static const struct {
    const char *name;
    bool needs_source;
} verbs[DR_COPIES_COUNT] = {
    [DR_COPIES_CLAIM] = {"claim", false},     [DR_COPIES_ADOPT] = {"adopt", false},
    [DR_COPIES_MAKE] = {"make", true},        [DR_COPIES_DROP] = {"drop", false},
    [DR_COPIES_PUBLISH] = {"publish", false}, [DR_COPIES_WITHDRAW] = {"withdraw", false},
    [DR_COPIES_ASSIGN] = {"assign", true},    [DR_COPIES_REPLICATE] = {"replicate", true},
    [DR_COPIES_COMPARE] = {"compare", true},  [DR_COPIES_ALTER] = {"alter", true},
    [DR_COPIES_TIDY] = {"tidy", false},       [DR_COPIES_NOTICE] = {"notice", false},
    [DR_COPIES_DOWN] = {"down", false},       [DR_COPIES_UP] = {"up", true},
    [DR_COPIES_EVICT] = {"evict", false},
};

json_t *dr_copies_encode(const struct dr_copies_command *c)
{
    json_t *j = json_pack(
        "{s:s,s:s,s:O*,s:s*,s:O*,s:O*,s:O*,s:s*,s:s*,s:o*,s:s,s:s}", "copies", verbs[c->verb].name,
        "table", c->table, "shards", c->shards, "source", c->source, "nodes", c->nodes, "drop",
        c->drop, "clusters", c->clusters, "change", c->change, "url", c->url, "undo",
        c->is_undo ? json_true() : nullptr, "uuid", c->uuid, "operation", c->operation);
    if (c->fence_ms > 0) {
        dr_json_put(&j, "fence_ms", json_integer((json_int_t)c->fence_ms));
    }
    return j;
}

bool dr_copies_is_command(const char *text)
{
    return dr_json_scan_has_key(text, "copies");
}

static void read_list(struct dr_jr *r, const char *key, json_type type, const json_t **out)
{
    (void)dr_jr_array(r, key, false, DR_TABLE_SHARDS_MAX, out);
    for (size_t i = 0; i < json_array_size(*out); i++) {
        if (json_typeof(json_array_get(*out, i)) != type) {
            r->rc = dr_fail(r->err, DR_INPUT, "command.%s[%zu] has the wrong type", key, i);
        }
    }
}

enum dr_code dr_copies_decode(const char *text, json_t **root_out, struct dr_copies_command *out,
                              struct dr_err *err)
{
    struct dr_jr r;
    const char *name = "";
    *out = (struct dr_copies_command){};
    *root_out = nullptr;
    DR_TRY(dr_json_parse("command", text, strlen(text), root_out, err));
    dr_jr_init(&r, *root_out, "command", err);
    (void)dr_jr_string(&r, "copies", true, &name);
    while (out->verb < DR_COPIES_COUNT && strcmp(verbs[out->verb].name, name) != 0) {
        out->verb++;
    }
    if (out->verb == DR_COPIES_COUNT) {
        return dr_fail(err, DR_REFUSED, "the command \"%.64s\" is unknown", name);
    }
    (void)dr_jr_string(&r, "table", true, &out->table);
    (void)dr_jr_string(&r, "uuid", true, &out->uuid);
    (void)dr_jr_string(&r, "operation", true, &out->operation);
    (void)dr_jr_string(&r, "source", verbs[out->verb].needs_source, &out->source);
    (void)dr_jr_string(&r, "change", out->verb == DR_COPIES_ALTER, &out->change);
    (void)dr_jr_string(&r, "url", out->verb == DR_COPIES_EVICT, &out->url);
    (void)dr_jr_u64(&r, "fence_ms", false, 0, UINT32_MAX, &out->fence_ms);
    (void)dr_jr_bool(&r, "undo", false, &out->is_undo);
    read_list(&r, "shards", JSON_INTEGER, &out->shards);
    read_list(&r, "nodes", JSON_STRING, &out->nodes);
    read_list(&r, "drop", JSON_STRING, &out->drop);
    read_list(&r, "clusters", JSON_STRING, &out->clusters);
    return dr_jr_finish(&r);
}
