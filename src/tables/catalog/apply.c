/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the catalog entries of sharded tables. An entry may arrive twice, and the repeat changes
 * nothing. While an operation holds a table, the entries of other operations are refused. */
#include <string.h>

#include "base/str.h"
#include "tables/catalog/apply_private.h"

void table_apply_read_head(struct dr_apply *a, struct table_apply_head *h)
{
    *h = (struct table_apply_head){"", "", ""};
    (void)dr_jr_string(&a->fields, "name", true, &h->name);
    (void)dr_jr_string(&a->fields, "uuid", true, &h->uuid);
    (void)dr_jr_string(&a->fields, "operation", true, &h->operation);
}

/* Finishes reading the entry and checks that both UUIDs are valid. False if it is refused. */
bool table_apply_end_head(struct dr_apply *a, const struct table_apply_head *h)
{
    if (!dr_apply_fields_end(a)) {
        return false;
    }
    if (!dr_uuid_text_is_good(h->uuid) || !dr_uuid_text_is_good(h->operation)) {
        dr_apply_refuse(a, DR_INPUT, "entry.uuid, entry.operation: one of them is not a UUID");
        return false;
    }
    return true;
}

const struct dr_table *table_apply_find_same_name(const struct dr_apply *a,
                                                  const struct table_apply_head *h)
{
    const struct dr_table_info *info = dr_table_set_find(a->before, h->name);
    return info == nullptr ? nullptr : dr_table_of(info);
}

static void refuse_held(struct dr_apply *a, const struct dr_table_info *info)
{
    dr_apply_refuse(a, DR_CONFLICT,
                    "table `%s` is %s by operation %s (%s): wait until that has ended, or "
                    "stop it (drover status has its number)",
                    info->name,
                    info->state == DR_TABLE_MAKING     ? "being made"
                    : info->state == DR_TABLE_DROPPING ? "being dropped"
                                                       : "being changed",
                    info->operation, info->what);
}

bool table_apply_is_owner(const struct dr_table_info *info, const struct table_apply_head *h)
{
    return strcmp(info->operation, h->operation) == 0;
}

/* The entry's table. Refuses the entry and returns NULL if the table is missing, was replaced, or
 * is held by another operation. */
const struct dr_table *table_apply_find_table(struct dr_apply *a, const struct table_apply_head *h)
{
    const struct dr_table *t = table_apply_find_same_name(a, h);
    if (t == nullptr) {
        dr_apply_refuse(a, DR_NOT_FOUND, "there is no sharded table `%.64s`", h->name);
        return nullptr;
    }
    if (strcmp(t->info.uuid, h->uuid) != 0) {
        dr_apply_refuse(a, DR_CONFLICT,
                        "table `%s` was dropped and created again after this request; check "
                        "it, then repeat the request",
                        t->info.name);
        return nullptr;
    }
    if (t->info.state != DR_TABLE_READY && !table_apply_is_owner(&t->info, h)) {
        refuse_held(a, &t->info);
        return nullptr;
    }
    return t;
}

static void refuse_state(struct dr_apply *a, const struct dr_table_info *info, const char *what)
{
    dr_apply_refuse(a, DR_CONFLICT, "table `%s` is %s and cannot be %s", info->name,
                    dr_table_state_name(info->state), what);
}

/* Takes the reference of `put`; NULL removes the table of this name. */
static void change_set(struct dr_apply *a, const char *name, struct dr_table *put)
{
    struct dr_table_set *set = nullptr;
    dr_table_set_change(a->before, name, put, &set);
    a->after = set;
    a->result->changed = true;
}

void table_apply_finish(struct dr_apply *a, struct dr_table_draft *d)
{
    struct dr_err why = {};
    struct dr_table *made = nullptr;
    enum dr_code rc = dr_table_draft_check(d, &why);
    if (rc != DR_OK) {
        dr_apply_refuse(a, rc, "table `%.64s`: %s", d->info.name, why.msg);
        return;
    }
    d->info.changed_at_index = a->index;
    dr_table_draft_freeze(d, &made);
    change_set(a, made->info.name, made);
}

/* --- making --- */

/* Appends [{"name","url"}] to the draft's nodes. False if the entry is refused. */
static bool read_nodes(struct dr_apply *a, const json_t *list, bool is_coming,
                       struct dr_table_draft *d)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        struct dr_jr j;
        struct dr_table_node n = {.name = "", .url = "", .is_coming = is_coming};
        dr_jr_init(&j, json_array_get(list, i), "node", &a->input_err);
        (void)dr_jr_string(&j, "name", true, &n.name);
        (void)dr_jr_string(&j, "url", true, &n.url);
        (void)dr_jr_bool(&j, "front", false, &n.is_front);
        if (dr_jr_finish(&j) != DR_OK) {
            dr_apply_refuse(a, DR_INPUT, "%s", a->input_err.msg);
            return false;
        }
        d->node[d->info.node_count++] = n;
    }
    return true;
}

static bool is_same_lists(const struct dr_table_info *x, const struct dr_table_draft *d)
{
    const struct dr_table_info *y = &d->info;
    bool is_same = x->node_count == y->node_count && x->shard_count == y->shard_count;
    for (uint32_t i = 0; is_same && i < x->node_count; i++) {
        is_same = strcmp(x->node[i].name, d->node[i].name) == 0 &&
                  strcmp(x->node[i].url, d->node[i].url) == 0;
    }
    for (uint32_t i = 0; is_same && i < x->shard_count; i++) {
        is_same = x->shard[i].holder_count == d->shard[i].holder_count &&
                  memcmp(x->shard[i].holder, d->shard[i].holder,
                         x->shard[i].holder_count * sizeof(uint32_t)) == 0;
    }
    return is_same;
}

/* The name is taken. That is fine only if this entry is a repeat. */
static void judge_same_name(struct dr_apply *a, const struct table_apply_head *h,
                            const struct dr_table *t, const struct dr_table_draft *d)
{
    const struct dr_table_info *info = &t->info;
    bool is_ours = strcmp(info->uuid, h->uuid) == 0 && strcmp(t->creator, h->operation) == 0;
    bool is_early = info->state == DR_TABLE_MAKING || info->state == DR_TABLE_READY;
    if (is_ours && is_early && strcmp(info->engine, d->info.engine) == 0 &&
        strcmp(info->columns, d->info.columns) == 0 && strcmp(info->extra, d->info.extra) == 0 &&
        strcmp(t->options, d->options) == 0 && info->rf == d->info.rf && is_same_lists(info, d)) {
        return;
    }
    if (info->state == DR_TABLE_MAKING || info->state == DR_TABLE_DROPPING) {
        refuse_held(a, info);
        return;
    }
    dr_apply_refuse(a, DR_EXISTS, "the sharded table `%s` already exists", info->name);
}

/* Reads the settings of a new table. False if they are refused or, by *rc, have failed. */
static bool read_table(struct dr_apply *a, struct dr_table_draft *d, const json_t **nodes,
                       const json_t **placement, enum dr_code *rc)
{
    const char *routing = DR_TABLE_ROUTING;
    const json_t *options = nullptr;
    uint64_t shards = 0;
    uint64_t rf = 0;
    d->info.engine = d->info.columns = d->info.extra = "";
    (void)dr_jr_string(&a->fields, "engine", true, &d->info.engine);
    (void)dr_jr_string(&a->fields, "columns", true, &d->info.columns);
    (void)dr_jr_string(&a->fields, "extra", false, &d->info.extra);
    (void)dr_jr_u64(&a->fields, "shards", true, 1, DR_TABLE_SHARDS_MAX, &shards);
    (void)dr_jr_u64(&a->fields, "rf", true, 1, DR_TABLE_HOLDERS_MAX, &rf);
    (void)dr_jr_string(&a->fields, "routing", false, &routing);
    (void)dr_jr_array(&a->fields, "nodes", true, DR_TABLE_NODES_MAX, nodes);
    (void)dr_jr_array(&a->fields, "placement", true, DR_TABLE_SHARDS_MAX, placement);
    (void)dr_jr_object(&a->fields, "options", false, &options);
    if (!dr_apply_fields_end(a)) {
        return false;
    }
    d->options = "";
    enum dr_code checked =
        options == nullptr ? DR_OK : dr_extra_check(options, "entry.options", &a->input_err);
    if (checked != DR_OK) {
        if (checked == DR_NOMEM) {
            *rc = dr_fail_nomem(a->err);
        } else {
            dr_apply_refuse(a, DR_INPUT, "%s", a->input_err.msg);
            *rc = DR_OK;
        }
        return false;
    }
    if (json_object_size(options) > 0) {
        DR_AUTO(free) char *text = dr_json_text(options);
        d->options = text == nullptr ? nullptr : dr_arena_strdup(a->arena, text);
        *rc = d->options == nullptr ? dr_fail_nomem(a->err) : DR_OK;
    }
    if (*rc == DR_OK && strlen(d->options) > DR_TABLE_OPTIONS_BYTES_MAX) {
        dr_apply_refuse(a, DR_INPUT, "entry.options: has more than %d bytes",
                        DR_TABLE_OPTIONS_BYTES_MAX);
    } else if (strcmp(routing, DR_TABLE_ROUTING) != 0) {
        dr_apply_refuse(a, DR_INPUT,
                        "entry.routing: \"" DR_TABLE_ROUTING "\" is the only one supported");
    } else if (json_array_size(*placement) != shards) {
        dr_apply_refuse(a, DR_INPUT, "entry.placement: there are %llu shards",
                        (unsigned long long)shards);
    }
    d->info.rf = (uint32_t)rf;
    d->info.shard_count = (uint32_t)shards;
    return *rc == DR_OK && a->result->code == DR_OK;
}

/* Reads the nodes and the placement into the draft, sorted. False if the entry is refused. */
static bool read_lists(struct dr_apply *a, struct dr_table_draft *d, const json_t *nodes,
                       const json_t *placement)
{
    struct dr_err why = {};
    d->node = dr_arena_array(a->arena, json_array_size(nodes) + 1, sizeof *d->node);
    if (!read_nodes(a, nodes, false, d)) {
        return false;
    }
    if (dr_table_read_placement(placement, d->info.node_count, a->arena, &d->shard, &why) !=
        DR_OK) {
        dr_apply_refuse(a, DR_INPUT, "entry.placement: %s", why.msg);
        return false;
    }
    dr_table_draft_sort(d, nullptr);
    return true;
}

static enum dr_code apply_reserve(struct dr_apply *a)
{
    struct table_apply_head h;
    struct dr_table_draft d = {.arena = a->arena};
    const json_t *nodes = nullptr;
    const json_t *placement = nullptr;
    enum dr_code rc = DR_OK;
    table_apply_read_head(a, &h);
    if (!read_table(a, &d, &nodes, &placement, &rc) || !table_apply_end_head(a, &h) ||
        !read_lists(a, &d, nodes, placement)) {
        return rc;
    }
    for (uint32_t i = 0; i < d.info.shard_count; i++) {
        if (d.shard[i].holder_count != d.info.rf) {
            dr_apply_refuse(a, DR_INPUT, "entry.placement: shard %u has %u copies, not %u", i,
                            d.shard[i].holder_count, d.info.rf);
            return DR_OK;
        }
    }
    const struct dr_table *there = table_apply_find_same_name(a, &h);
    if (there != nullptr) {
        judge_same_name(a, &h, there, &d);
        return DR_OK;
    }
    if (dr_table_set_count(a->before) >= DR_TABLES_MAX) {
        dr_apply_refuse(a, DR_REFUSED, "the limit of %d sharded tables is reached", DR_TABLES_MAX);
        return DR_OK;
    }
    d.info.name = h.name;
    d.info.operation = h.operation;
    d.info.what = "create";
    d.info.state = DR_TABLE_MAKING;
    d.info.version = 1;
    d.creator = h.operation;
    dr_copy_text(d.info.uuid, sizeof d.info.uuid, h.uuid);
    table_apply_finish(a, &d);
    return DR_OK;
}

/* Returns NULL without a refusal if the table is already gone or was replaced. */
static const struct dr_table *find_to_remove(struct dr_apply *a, const struct table_apply_head *h)
{
    const struct dr_table *t = table_apply_find_same_name(a, h);
    return t == nullptr || strcmp(t->info.uuid, h->uuid) != 0 ? nullptr
                                                              : table_apply_find_table(a, h);
}

/* The operation that created a table may still release it when it is ready, unless another has
 * changed it since. Its knowledge of the shards would be outdated then. */
static enum dr_code apply_release(struct dr_apply *a)
{
    struct table_apply_head h;
    table_apply_read_head(a, &h);
    const struct dr_table *t = table_apply_end_head(a, &h) ? find_to_remove(a, &h) : nullptr;
    if (t == nullptr) {
        return DR_OK;
    }
    if (t->info.state == DR_TABLE_CHANGING) {
        refuse_state(a, &t->info, "released");
        return DR_OK;
    }
    if (t->info.state == DR_TABLE_READY &&
        (strcmp(t->creator, h.operation) != 0 || t->info.version != 1)) {
        dr_apply_refuse(a, DR_CONFLICT,
                        "table `%s` is in use and was changed since it was made, or made "
                        "by another operation: drop it instead",
                        t->info.name);
        return DR_OK;
    }
    change_set(a, t->info.name, nullptr);
    return DR_OK;
}

/* Moves the table to `state`, held by this operation or by none. */
static void set_state(struct dr_apply *a, const struct dr_table *t,
                      const struct table_apply_head *h, enum dr_table_state state, const char *what)
{
    struct dr_table_draft d;
    dr_table_draft_begin(&d, a->arena, t, 0);
    d.info.state = state;
    d.info.operation = state == DR_TABLE_READY ? "" : h->operation;
    d.info.what = what;
    table_apply_finish(a, &d);
}

static enum dr_code apply_ready(struct dr_apply *a)
{
    struct table_apply_head h;
    table_apply_read_head(a, &h);
    const struct dr_table *t =
        table_apply_end_head(a, &h) ? table_apply_find_table(a, &h) : nullptr;
    if (t == nullptr || t->info.state == DR_TABLE_READY) {
        return DR_OK;
    }
    if (t->info.state == DR_TABLE_MAKING) {
        set_state(a, t, &h, DR_TABLE_READY, "");
        return DR_OK;
    }
    refuse_state(a, &t->info, "declared made");
    return DR_OK;
}

/* --- changing --- */

uint32_t table_apply_find_node(const struct dr_table_info *info, const char *name)
{
    for (uint32_t i = 0; i < info->node_count; i++) {
        if (strcmp(info->node[i].name, name) == 0) {
            return i;
        }
    }
    return UINT32_MAX;
}

/* Whether the running change adds and removes exactly these nodes. */
static bool is_same_change(const struct dr_table_info *info, const json_t *add,
                           const json_t *remove)
{
    size_t coming = 0;
    size_t leaving = 0;
    for (uint32_t i = 0; i < info->node_count; i++) {
        coming += info->node[i].is_coming;
        leaving += info->node[i].is_leaving;
    }
    bool is_same = coming == json_array_size(add) && leaving == json_array_size(remove);
    for (size_t i = 0; is_same && i < coming; i++) {
        const char *name = dr_json_get_text(json_array_get(add, i), "name");
        const char *url = dr_json_get_text(json_array_get(add, i), "url");
        uint32_t at =
            name == nullptr || url == nullptr ? UINT32_MAX : table_apply_find_node(info, name);
        is_same =
            at != UINT32_MAX && info->node[at].is_coming && strcmp(info->node[at].url, url) == 0;
    }
    for (size_t i = 0; is_same && i < leaving; i++) {
        const char *name = json_string_value(json_array_get(remove, i));
        uint32_t at = name == nullptr ? UINT32_MAX : table_apply_find_node(info, name);
        is_same = at != UINT32_MAX && info->node[at].is_leaving;
    }
    return is_same;
}

/* False: refused. */
static bool mark_leaving(struct dr_apply *a, const struct dr_table *t, const json_t *remove,
                         struct dr_table_draft *d)
{
    size_t count = json_array_size(remove);
    for (size_t i = 0; i < count; i++) {
        const char *name = json_string_value(json_array_get(remove, i));
        uint32_t at = name == nullptr ? UINT32_MAX : table_apply_find_node(&t->info, name);
        if (at == UINT32_MAX || d->node[at].is_leaving) {
            dr_apply_refuse(a, DR_INPUT,
                            "entry.remove: \"%.128s\" is not a node of table `%s`, or named "
                            "twice",
                            name == nullptr ? "" : name, t->info.name);
            return false;
        }
        d->node[at].is_leaving = true;
    }
    if (d->info.node_count == count) {
        dr_apply_refuse(a, DR_REFUSED,
                        "table `%s` would keep no node: add others, or drop the table",
                        t->info.name);
        return false;
    }
    return true;
}

static enum dr_code apply_begin(struct dr_apply *a)
{
    struct table_apply_head h;
    struct dr_table_draft d;
    const char *what = "";
    const json_t *add = nullptr;
    const json_t *remove = nullptr;
    table_apply_read_head(a, &h);
    (void)dr_jr_string(&a->fields, "what", true, &what);
    (void)dr_jr_array(&a->fields, "add", true, DR_TABLE_NODES_MAX, &add);
    (void)dr_jr_array(&a->fields, "remove", true, DR_TABLE_NODES_MAX, &remove);
    const struct dr_table *t =
        table_apply_end_head(a, &h) ? table_apply_find_table(a, &h) : nullptr;
    if (t == nullptr) {
        return DR_OK;
    }
    if (strcmp(what, "rebalance") != 0 && strcmp(what, "exec") != 0 &&
        strcmp(what, "reshard") != 0) {
        dr_apply_refuse(a, DR_INPUT, "entry.what: expected \"rebalance\", \"reshard\" or \"exec\"");
        return DR_OK;
    }
    if (t->info.state != DR_TABLE_READY) {
        if (t->info.state != DR_TABLE_CHANGING || !is_same_change(&t->info, add, remove)) {
            refuse_state(a, &t->info, "changed in another way by the same operation");
        }
        return DR_OK;
    }
    dr_table_draft_begin(&d, a->arena, t, (uint32_t)json_array_size(add));
    if (!read_nodes(a, add, true, &d) || !mark_leaving(a, t, remove, &d)) {
        return DR_OK;
    }
    d.info.state = DR_TABLE_CHANGING;
    d.info.operation = h.operation;
    d.info.what = what;
    dr_table_draft_sort(&d, nullptr);
    table_apply_finish(a, &d);
    return DR_OK;
}

bool table_apply_read_holders(struct dr_apply *a, const struct dr_table_info *info,
                              const char *field, const json_t *names, uint32_t *holder)
{
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        holder[i] = name == nullptr ? UINT32_MAX : table_apply_find_node(info, name);
        if (holder[i] == UINT32_MAX) {
            dr_apply_refuse(a, DR_INPUT, "entry.%s: \"%.128s\" names no node of table `%s`", field,
                            name == nullptr ? "" : name, info->name);
            return false;
        }
    }
    return true;
}

static bool is_stored_by(const struct dr_table_shard *s, const uint32_t *holder, size_t count)
{
    return s->holder_count == count && memcmp(s->holder, holder, count * sizeof *holder) == 0;
}

static void refuse_holders(struct dr_apply *a, const struct dr_table_info *info, uint32_t shard)
{
    char names[256] = "";
    size_t used = 0;
    const struct dr_table_shard *s = &info->shard[shard];
    for (uint32_t k = 0; k < s->holder_count && used + 2 < sizeof names; k++) {
        dr_copy_text(names + used, sizeof names - used, k == 0 ? "" : ", ");
        used += strlen(names + used);
        dr_copy_text(names + used, sizeof names - used, info->node[s->holder[k]].name);
        used += strlen(names + used);
    }
    dr_apply_refuse(a, DR_CONFLICT,
                    "shard %u of table `%s` is now on %s, which this switch did not expect", shard,
                    info->name, names);
}

/* Converts both lists to node numbers in the arena. A refusal is left in a->result. */
static void read_switch(struct dr_apply *a, const struct dr_table_info *info, const json_t *from,
                        const json_t *to, uint32_t **from_out, uint32_t **to_out)
{
    *from_out = dr_arena_array(a->arena, json_array_size(from) + 1, sizeof(uint32_t));
    *to_out = dr_arena_array(a->arena, json_array_size(to) + 1, sizeof(uint32_t));
    if (table_apply_read_holders(a, info, "from", from, *from_out)) {
        (void)table_apply_read_holders(a, info, "to", to, *to_out);
    }
}

static enum dr_code apply_switch(struct dr_apply *a)
{
    struct table_apply_head h;
    struct dr_table_draft d;
    uint64_t shard = 0;
    const json_t *from = nullptr;
    const json_t *to = nullptr;
    uint32_t *from_holder = nullptr;
    uint32_t *to_holder = nullptr;
    table_apply_read_head(a, &h);
    (void)dr_jr_u64(&a->fields, "shard", true, 0, DR_TABLE_SHARDS_MAX - 1, &shard);
    (void)dr_jr_array(&a->fields, "from", true, DR_TABLE_HOLDERS_MAX, &from);
    (void)dr_jr_array(&a->fields, "to", true, DR_TABLE_HOLDERS_MAX, &to);
    const struct dr_table *t =
        table_apply_end_head(a, &h) ? table_apply_find_table(a, &h) : nullptr;
    if (t == nullptr) {
        return DR_OK;
    }
    if (shard >= t->info.shard_count) {
        dr_apply_refuse(a, DR_INPUT, "table `%s` has no shard %u", t->info.name, (uint32_t)shard);
        return DR_OK;
    }
    read_switch(a, &t->info, from, to, &from_holder, &to_holder);
    if (a->result->code != DR_OK) {
        return DR_OK;
    }
    const struct dr_table_shard *now = &t->info.shard[shard];
    if (is_stored_by(now, to_holder, json_array_size(to))) {
        return DR_OK;
    }
    if (t->info.state != DR_TABLE_CHANGING) {
        refuse_state(a, &t->info, "switched: begin a change first");
        return DR_OK;
    }
    if (!is_stored_by(now, from_holder, json_array_size(from))) {
        refuse_holders(a, &t->info, (uint32_t)shard);
        return DR_OK;
    }
    for (size_t i = 0; i < json_array_size(to); i++) {
        if (t->info.node[to_holder[i]].is_down) {
            dr_apply_refuse(a, DR_CONFLICT, "node %s is down", t->info.node[to_holder[i]].name);
            return DR_OK;
        }
    }
    dr_table_draft_begin(&d, a->arena, t, 0);
    d.shard[shard].holder = to_holder;
    d.shard[shard].holder_count = (uint32_t)json_array_size(to);
    d.info.version++;
    table_apply_finish(a, &d);
    return DR_OK;
}

static bool is_holder(const struct dr_table_info *info, uint32_t node, uint32_t *shard_out)
{
    for (uint32_t i = 0; i < info->shard_count; i++) {
        for (uint32_t k = 0; k < info->shard[i].holder_count; k++) {
            if (info->shard[i].holder[k] == node) {
                *shard_out = i;
                return true;
            }
        }
    }
    return false;
}

/* The table on which to undo this operation. NULL if there is nothing to undo, because the table is
 * gone or another operation holds it. */
static const struct dr_table *find_to_undo(struct dr_apply *a, const struct table_apply_head *h)
{
    const struct dr_table *t = table_apply_find_same_name(a, h);
    bool is_another = t == nullptr || strcmp(t->info.uuid, h->uuid) != 0 ||
                      (t->info.state != DR_TABLE_READY && !table_apply_is_owner(&t->info, h));
    return is_another ? nullptr : t;
}

static bool has_down_node(const struct dr_table_info *info)
{
    for (uint32_t i = 0; i < info->node_count; i++) {
        if (info->node[i].is_down) {
            return true;
        }
    }
    return false;
}

/* Ends the change and removes the leaving nodes, or the added ones if it is cancelled. A switch
 * with a node that is down is not taken back, so new nodes may have to stay. */
static void end_change(struct dr_apply *a, bool is_cancelled)
{
    struct table_apply_head h;
    struct dr_table_draft d;
    bool *is_gone = nullptr;
    table_apply_read_head(a, &h);
    const struct dr_table *t = !table_apply_end_head(a, &h) ? nullptr
                               : is_cancelled               ? find_to_undo(a, &h)
                                                            : table_apply_find_table(a, &h);
    if (t == nullptr || t->info.state == DR_TABLE_READY) {
        return;
    }
    if (t->info.state != DR_TABLE_CHANGING) {
        refuse_state(a, &t->info, is_cancelled ? "changed back" : "declared changed");
        return;
    }
    dr_table_draft_begin(&d, a->arena, t, 0);
    is_gone = dr_arena_array(a->arena, (size_t)t->info.node_count + 1, sizeof *is_gone);
    for (uint32_t i = 0; i < d.info.node_count; i++) {
        uint32_t shard = 0;
        is_gone[i] = is_cancelled ? d.node[i].is_coming : d.node[i].is_leaving;
        if (is_cancelled && has_down_node(&t->info) &&
            (d.node[i].is_down || is_holder(&t->info, i, &shard))) {
            is_gone[i] = false;
        }
        if (is_gone[i] && is_holder(&t->info, i, &shard)) {
            dr_apply_refuse(a, DR_REFUSED, "node %s still holds shard %u of table `%s`: %s",
                            d.node[i].name, shard, t->info.name,
                            is_cancelled ? "switch it back first" : "move it first");
            return;
        }
        d.node[i].is_coming = false;
        d.node[i].is_leaving = false;
    }
    d.info.state = DR_TABLE_READY;
    d.info.operation = d.info.what = "";
    dr_table_draft_sort(&d, is_gone);
    table_apply_finish(a, &d);
}

static enum dr_code apply_end(struct dr_apply *a)
{
    end_change(a, false);
    return DR_OK;
}

static enum dr_code apply_cancel(struct dr_apply *a)
{
    end_change(a, true);
    return DR_OK;
}

/* --- dropping --- */

static enum dr_code apply_drop(struct dr_apply *a)
{
    struct table_apply_head h;
    table_apply_read_head(a, &h);
    const struct dr_table *t =
        table_apply_end_head(a, &h) ? table_apply_find_table(a, &h) : nullptr;
    if (t == nullptr || t->info.state == DR_TABLE_DROPPING) {
        return DR_OK;
    }
    if (t->info.state == DR_TABLE_READY) {
        set_state(a, t, &h, DR_TABLE_DROPPING, "drop");
        return DR_OK;
    }
    refuse_state(a, &t->info, "dropped");
    return DR_OK;
}

static enum dr_code apply_undrop(struct dr_apply *a)
{
    struct table_apply_head h;
    table_apply_read_head(a, &h);
    const struct dr_table *t = table_apply_end_head(a, &h) ? find_to_undo(a, &h) : nullptr;
    if (t == nullptr || t->info.state == DR_TABLE_READY) {
        return DR_OK;
    }
    if (t->info.state == DR_TABLE_DROPPING) {
        set_state(a, t, &h, DR_TABLE_READY, "");
        return DR_OK;
    }
    refuse_state(a, &t->info, "taken back");
    return DR_OK;
}

static enum dr_code apply_remove(struct dr_apply *a)
{
    struct table_apply_head h;
    table_apply_read_head(a, &h);
    const struct dr_table *t = table_apply_end_head(a, &h) ? find_to_remove(a, &h) : nullptr;
    if (t == nullptr) {
        return DR_OK;
    }
    if (t->info.state != DR_TABLE_DROPPING) {
        refuse_state(a, &t->info, "removed: drop it first");
        return DR_OK;
    }
    change_set(a, t->info.name, nullptr);
    return DR_OK;
}

static const struct dr_apply_named operations[] = {
    {"table_begin", apply_begin},
    {"table_cancel", apply_cancel},
    {"table_down", table_apply_down},
    {"table_drop", apply_drop},
    {"table_end", apply_end},
    {"table_hold", table_apply_grace_period},
    {"table_layout", table_apply_layout},
    {"table_ready", apply_ready},
    {"table_release", apply_release},
    {"table_remove", apply_remove},
    {"table_reserve", apply_reserve},
    {"table_seal", table_apply_seal},
    {"table_switch", apply_switch},
    {"table_undrop", apply_undrop},
    {"table_up", table_apply_up},
    {"table_failover", table_apply_failover},
    {},
};

static const struct dr_section section = {
    .key = "tables",
    .format = 2,
    .operations = operations,
    .ref = dr_table_set_ref,
    .unref = dr_table_set_unref,
    .encode = dr_table_set_encode,
    .decode = dr_table_set_decode,
    .write_files = dr_table_write_files,
    .list_sealing_entries = table_list_sealing_entries,
};

const struct dr_section *dr_tables_section(void)
{
    return &section;
}
