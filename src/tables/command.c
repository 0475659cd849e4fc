/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the commands of sharded tables. Pure. */
#include "tables/command.h"

#include <string.h>

#include "base/json_build.h"
#include "base/json_scan.h"
#include "base/words.h"
#include "tables/catalog/record.h"
#include "tables/catalog/table.h"

constexpr int LEFT_MAX = 1000000;
constexpr int64_t FENCE_MS_MAX = 600000;
constexpr int SHARDS_MAX = 100000;

/* Fields of a command besides "fleet". */
enum command_field : uint32_t {
    HAS_ENTRY = 1,
    HAS_SHARD = 2,
    HAS_COLUMNS = 4,
    HAS_MOVE = 8,         /* "from": NODE, "to": [NODES] */
    HAS_LEFT = 16,        /* "left_max" */
    HAS_SWITCH = 32,      /* "number", "from": [NODES], "to": [NODES], "fence_ms" */
    HAS_UNTIL = 64,       /* "until", "hold_s" */
    HAS_RETIRE = 128,     /* "uncapture", "drop" */
    HAS_EMPTY = 256,      /* "only_empty" */
    HAS_URL = 512,        /* "url", "command" */
    HAS_STATEMENT = 1024, /* "statement", "fence_ms" */
    HAS_LOCK = 2048,      /* "fence_ms", optional */
    HAS_LAYOUTS = 4096,   /* "from", "to": layouts */
    HAS_NUMBER = 8192,    /* "number" */
};

static const struct {
    const char *name;
    unsigned has;
} verbs[DR_TC_COUNT] = {
    [DR_TC_CATALOG] = {"catalog", HAS_ENTRY},
    [DR_TC_ENSURE] = {"ensure", HAS_SHARD | HAS_COLUMNS},
    [DR_TC_DROP] = {"drop", HAS_SHARD | HAS_EMPTY},
    [DR_TC_CAPTURE] = {"capture", HAS_SHARD | HAS_LOCK},
    [DR_TC_UNCAPTURE] = {"uncapture", HAS_SHARD | HAS_LOCK},
    [DR_TC_COPY] = {"copy", HAS_SHARD | HAS_MOVE},
    [DR_TC_FOLLOW] = {"follow", HAS_SHARD | HAS_MOVE | HAS_LEFT},
    [DR_TC_VERIFY] = {"verify", HAS_SHARD | HAS_MOVE},
    [DR_TC_CUTOVER] = {"cutover", HAS_SHARD | HAS_SWITCH},
    [DR_TC_CUTBACK] = {"cutback", HAS_SHARD | HAS_SWITCH},
    [DR_TC_SOFT_DROP] = {"hold", HAS_SHARD},
    [DR_TC_UNDROP] = {"unhold", HAS_SHARD},
    [DR_TC_WAIT_UNTIL] = {"hold-until", HAS_UNTIL},
    [DR_TC_RETIRE] = {"retire", HAS_SHARD | HAS_RETIRE | HAS_LOCK},
    [DR_TC_CLEAN] = {"clean", HAS_SHARD | HAS_URL},
    [DR_TC_GIVE_UP] = {"give-up", 0},
    [DR_TC_EXEC] = {"exec", HAS_SHARD | HAS_STATEMENT},
    [DR_TC_UNEXEC] = {"unexec", HAS_SHARD | HAS_STATEMENT},
    [DR_TC_FRONT] = {"front", HAS_SHARD},
    [DR_TC_UNFRONT] = {"unfront", HAS_SHARD},
    [DR_TC_PUBLISH] = {"publish", HAS_SHARD},
    [DR_TC_ADOPT] = {"adopt", HAS_SHARD},
    [DR_TC_SPREAD] = {"spread", HAS_SHARD | HAS_LAYOUTS | HAS_NUMBER},
    [DR_TC_SPREAD_LOG] = {"spread-log", HAS_SHARD | HAS_LAYOUTS},
    [DR_TC_SPREAD_VERIFY] = {"spread-verify", HAS_SHARD | HAS_LAYOUTS},
    [DR_TC_SWITCH] = {"switch", HAS_SHARD | HAS_LAYOUTS | HAS_LOCK},
    [DR_TC_SWITCH_BACK] = {"switch-back", HAS_SHARD | HAS_LAYOUTS | HAS_LOCK},
    [DR_TC_PLAIN] = {"plain", HAS_SHARD | HAS_ENTRY | HAS_LOCK},
};

const char *dr_table_verb_name(enum dr_table_verb verb)
{
    return verbs[verb].name;
}

bool dr_table_is_command(const char *text)
{
    return dr_json_scan_has_key(text, "fleet");
}

bool dr_table_names_has(const struct dr_table_names *names, const char *name)
{
    for (uint32_t i = 0; i < names->count; i++) {
        if (strcmp(names->name[i], name) == 0) {
            return true;
        }
    }
    return false;
}

/* ---- encoding ---- */

json_t *dr_table_names_json(const struct dr_table_names *names)
{
    json_t *list = json_array();
    for (uint32_t i = 0; i < names->count; i++) {
        dr_json_push(&list, json_string(names->name[i]));
    }
    return list;
}

static void put_layouts(json_t **j, unsigned has, const struct dr_table_command *c)
{
    if ((has & HAS_LAYOUTS) != 0) {
        dr_json_put(j, "from", json_incref(c->from_layout));
        dr_json_put(j, "to", json_incref(c->to_layout));
    }
    if ((has & HAS_NUMBER) != 0) {
        dr_json_put(j, "number", json_integer((json_int_t)c->number));
    }
    if ((has & HAS_COLUMNS) != 0 && c->like != nullptr) {
        dr_json_put(j, "like", json_string(c->like));
        dr_json_put(j, "from", json_string(c->source));
    }
}

json_t *dr_table_command_encode(const struct dr_table_command *c)
{
    unsigned has = verbs[c->verb].has;
    json_t *j = json_pack("{s:s}", "fleet", verbs[c->verb].name);
    if ((has & HAS_ENTRY) != 0) {
        dr_json_put(&j, "entry", json_incref(c->entry));
    }
    if ((has & HAS_SHARD) != 0 || ((has & HAS_UNTIL) != 0 && c->shard.name != nullptr)) {
        dr_json_put(&j, "shard",
                    json_pack("{s:s,s:s,s:s,s:s}", "name", c->shard.name, "table", c->shard.table,
                              "owner", c->shard.owner, "operation", c->shard.operation));
    }
    if ((has & HAS_COLUMNS) != 0) {
        dr_json_put(&j, "columns", json_string(c->columns));
        dr_json_put(&j, "extra", json_string(c->extra));
    }
    if ((has & HAS_MOVE) != 0) {
        dr_json_put(&j, "from", json_string(c->source));
        dr_json_put(&j, "to", dr_table_names_json(&c->to));
    }
    if ((has & HAS_LEFT) != 0) {
        dr_json_put(&j, "left_max", json_integer((json_int_t)c->left_max));
    }
    if ((has & HAS_SWITCH) != 0) {
        dr_json_put(&j, "number", json_integer((json_int_t)c->number));
        dr_json_put(&j, "from", dr_table_names_json(&c->from));
        dr_json_put(&j, "to", dr_table_names_json(&c->to));
        dr_json_put(&j, "fence_ms", json_integer((json_int_t)c->fence_ms));
    }
    if ((has & HAS_SWITCH) != 0 && c->dead.count > 0) {
        dr_json_put(&j, "dead", dr_table_names_json(&c->dead));
    }
    if ((has & HAS_UNTIL) != 0) {
        dr_json_put(&j, "until", json_integer(c->until));
        dr_json_put(&j, "hold_s", json_integer((json_int_t)c->grace_s));
    }
    if ((has & HAS_RETIRE) != 0) {
        dr_json_put(&j, "uncapture",
                    c->uncapture == nullptr ? json_null() : json_string(c->uncapture));
        dr_json_put(&j, "drop", dr_table_names_json(&c->drop));
    }
    if ((has & HAS_URL) != 0 && c->url != nullptr) {
        dr_json_put(&j, "url", json_string(c->url));
    }
    if ((has & HAS_URL) != 0 && c->command != nullptr) {
        dr_json_put(&j, "command", json_string(c->command));
    }
    if ((has & HAS_STATEMENT) != 0) {
        dr_json_put(&j, "statement", json_string(c->statement));
        dr_json_put(&j, "fence_ms", json_integer((json_int_t)c->fence_ms));
    }
    if ((has & HAS_LOCK) != 0 && c->fence_ms > 0) {
        dr_json_put(&j, "fence_ms", json_integer((json_int_t)c->fence_ms));
    }
    if ((has & HAS_EMPTY) != 0 && c->is_only_empty) {
        dr_json_put(&j, "only_empty", json_true());
    }
    put_layouts(&j, has, c);
    return j;
}

/* ---- decoding ---- */

static void read_shard(struct dr_jr *r, struct dr_table_command *c)
{
    const json_t *shard = nullptr;
    struct dr_jr s;
    if (!dr_jr_object(r, "shard", true, &shard)) {
        return;
    }
    dr_jr_init(&s, shard, "command.shard", r->err);
    (void)dr_jr_string(&s, "name", true, &c->shard.name);
    (void)dr_jr_string(&s, "table", true, &c->shard.table);
    (void)dr_jr_string(&s, "owner", true, &c->shard.owner);
    (void)dr_jr_string(&s, "operation", true, &c->shard.operation);
    r->rc = dr_jr_finish(&s);
}

static bool is_node_name(const char *name)
{
    size_t bytes = strlen(name);
    return bytes > 0 && bytes <= DR_TABLE_NODE_BYTES_MAX &&
           strcmp(name, DR_TABLE_CATALOG_NODE) != 0;
}

static void check_node(struct dr_jr *r, const char *key, const char *name)
{
    if (r->rc == DR_OK && !is_node_name(name)) {
        r->rc =
            dr_fail(r->err, DR_INPUT, "command.%s: \"%.40s\" is not the name of a node", key, name);
    }
}

static void read_names(struct dr_jr *r, const char *key, bool may_be_empty,
                       struct dr_table_names *out)
{
    const json_t *list = nullptr;
    if (!dr_jr_array(r, key, true, DR_TABLE_NAMES_MAX, &list)) {
        return;
    }
    DR_JSON_EACH (one, list) {
        const char *name = json_is_string(one) ? json_string_value(one) : "";
        check_node(r, key, name);
        if (r->rc == DR_OK && dr_table_names_has(out, name)) {
            r->rc = dr_fail(r->err, DR_INPUT, "command.%s: \"%s\" is named twice", key, name);
        }
        if (r->rc != DR_OK) {
            return;
        }
        out->name[out->count++] = name;
    }
    if (out->count == 0 && !may_be_empty) {
        r->rc = dr_fail(r->err, DR_INPUT, "command.%s: nodes are missing", key);
    }
}

static void read_retire(struct dr_jr *r, struct dr_table_command *c)
{
    const json_t *uncapture = nullptr;
    if (dr_jr_any(r, "uncapture", true, &uncapture) && !json_is_null(uncapture)) {
        c->uncapture = json_string_value(uncapture);
        check_node(r, "uncapture", c->uncapture == nullptr ? "" : c->uncapture);
    }
    read_names(r, "drop", true, &c->drop);
}

/* Optional; a node that is gone cannot be one that stays. */
static void read_dead(struct dr_jr *r, struct dr_table_command *c)
{
    if (r->rc != DR_OK || json_object_get(c->root, "dead") == nullptr) {
        return;
    }
    read_names(r, "dead", true, &c->dead);
    for (uint32_t i = 0; r->rc == DR_OK && i < c->dead.count; i++) {
        if (!dr_table_names_has(&c->from, c->dead.name[i]) ||
            dr_table_names_has(&c->to, c->dead.name[i])) {
            r->rc = dr_fail(r->err, DR_INPUT, "command.dead: \"%s\" is not a node that leaves",
                            c->dead.name[i]);
        }
    }
}

static bool is_layout(const json_t *layout)
{
    const uint32_t count = dr_layout_count(layout);
    bool is_good = count > 0 &&
                   count <= (json_object_get(layout, "table") == nullptr ? DR_TABLE_SHARDS_MAX : 1);
    for (uint32_t s = 0; is_good && s < count; s++) {
        const json_t *holders = dr_layout_holders(layout, s);
        is_good = json_array_size(holders) > 0 && json_array_size(holders) <= DR_TABLE_NAMES_MAX;
        for (size_t i = 0; is_good && i < json_array_size(holders); i++) {
            const char *name = json_string_value(json_array_get(holders, i));
            is_good = name != nullptr && is_node_name(name);
        }
    }
    return is_good;
}

static json_t *read_layout(struct dr_jr *r, const struct dr_table_command *c, const char *key)
{
    const json_t *layout = nullptr;
    if (dr_jr_object(r, key, true, &layout) && !is_layout(layout)) {
        r->rc = dr_fail(r->err, DR_INPUT, "command.%s: expected a layout", key);
    }
    return json_object_get(c->root, key);
}

static void read_layouts(struct dr_jr *r, unsigned has, struct dr_table_command *c)
{
    if ((has & HAS_LAYOUTS) != 0) {
        c->from_layout = read_layout(r, c, "from");
        c->to_layout = read_layout(r, c, "to");
    }
    if ((has & HAS_NUMBER) != 0 && r->rc == DR_OK) {
        (void)dr_jr_u64(r, "number", true, 0, dr_layout_count(c->from_layout) - 1, &c->number);
    }
    if ((has & HAS_COLUMNS) != 0 && dr_jr_string(r, "like", false, &c->like) &&
        dr_jr_string(r, "from", true, &c->source)) {
        check_node(r, "from", c->source);
    }
}

static void read_fields(struct dr_jr *r, unsigned has, struct dr_table_command *c)
{
    if ((has & HAS_ENTRY) != 0) {
        const json_t *entry = nullptr;
        c->entry =
            dr_jr_object(r, "entry", true, &entry) ? json_object_get(c->root, "entry") : nullptr;
    }
    if ((has & HAS_SHARD) != 0 ||
        ((has & HAS_UNTIL) != 0 && json_object_get(c->root, "shard") != nullptr)) {
        read_shard(r, c);
    }
    if ((has & HAS_STATEMENT) != 0) {
        (void)dr_jr_string(r, "statement", true, &c->statement);
        (void)dr_jr_u64(r, "fence_ms", true, 1, FENCE_MS_MAX, &c->fence_ms);
    }
    if ((has & HAS_COLUMNS) != 0) {
        (void)dr_jr_string(r, "columns", true, &c->columns);
        (void)dr_jr_string(r, "extra", true, &c->extra);
    }
    if ((has & HAS_MOVE) != 0) {
        if (dr_jr_string(r, "from", true, &c->source)) {
            check_node(r, "from", c->source);
        }
        read_names(r, "to", false, &c->to);
    }
    if ((has & HAS_LEFT) != 0) {
        (void)dr_jr_u64(r, "left_max", true, 0, LEFT_MAX, &c->left_max);
    }
    if ((has & HAS_SWITCH) != 0) {
        (void)dr_jr_u64(r, "number", true, 0, SHARDS_MAX, &c->number);
        read_names(r, "from", false, &c->from);
        read_names(r, "to", false, &c->to);
        (void)dr_jr_u64(r, "fence_ms", true, 1, FENCE_MS_MAX, &c->fence_ms);
        read_dead(r, c);
    }
    if ((has & HAS_UNTIL) != 0) {
        (void)dr_jr_i64(r, "until", true, 0, INT64_MAX, &c->until);
        (void)dr_jr_u64(r, "hold_s", false, 0, UINT32_MAX, &c->grace_s);
    }
    if ((has & HAS_RETIRE) != 0) {
        read_retire(r, c);
    }
    if ((has & HAS_URL) != 0) {
        (void)dr_jr_string(r, "url", false, &c->url);
        (void)dr_jr_string(r, "command", false, &c->command);
        if (r->rc == DR_OK && c->command != nullptr && c->url == nullptr) {
            r->rc = dr_fail(r->err, DR_INPUT, "command.command: its url is missing");
        }
    }
    if ((has & HAS_EMPTY) != 0) {
        (void)dr_jr_bool(r, "only_empty", false, &c->is_only_empty);
    }
    if ((has & HAS_LOCK) != 0) {
        (void)dr_jr_u64(r, "fence_ms", false, 1, FENCE_MS_MAX, &c->fence_ms);
    }
    c->shard.lock_ms = (uint32_t)c->fence_ms;
}

/* Checks only that the entry is about a table. The catalog validates the rest. */
static void check_entry(struct dr_jr *r, const struct dr_table_command *c)
{
    static const char *const needed[] = {"op", "name", "uuid", "operation"};
    for (size_t i = 0; r->rc == DR_OK && i < sizeof needed / sizeof needed[0]; i++) {
        if (dr_json_get_string(c->entry, needed[i])[0] == '\0') {
            r->rc = dr_fail(r->err, DR_INPUT, "command.entry.%s is missing", needed[i]);
        }
    }
    if (r->rc == DR_OK && !dr_starts_with(dr_json_get_string(c->entry, "op"), "table_")) {
        r->rc = dr_fail(r->err, DR_REFUSED, "command.entry.op: \"%.32s\" is not about tables",
                        dr_json_get_string(c->entry, "op"));
    }
}

static enum dr_code find_verb(const char *name, enum dr_table_verb *out, struct dr_err *err)
{
    for (unsigned i = 0; i < DR_TC_COUNT; i++) {
        if (strcmp(verbs[i].name, name) == 0) {
            *out = (enum dr_table_verb)i;
            return DR_OK;
        }
    }
    return dr_fail(err, DR_INPUT, "command.fleet: \"%.32s\" is not known", name);
}

enum dr_code dr_table_command_decode(const char *text, struct dr_table_command *out,
                                     struct dr_err *err)
{
    struct dr_jr r;
    const char *name = nullptr;
    *out = (struct dr_table_command){.verb = DR_TC_COUNT};
    DR_TRY(dr_json_parse("command", text, strlen(text), &out->root, err));
    dr_jr_init(&r, out->root, "command", err);
    if (dr_jr_string(&r, "fleet", true, &name)) {
        r.rc = find_verb(name, &out->verb, err);
    }
    if (r.rc == DR_OK) {
        read_fields(&r, verbs[out->verb].has, out);
        read_layouts(&r, verbs[out->verb].has, out);
    }
    if (r.rc == DR_OK && out->verb == DR_TC_CATALOG) {
        check_entry(&r, out);
    }
    return dr_jr_finish(&r);
}

void dr_table_command_fini(struct dr_table_command *c)
{
    json_decref(c->root);
    c->root = nullptr;
}
