/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the entries about dead nodes, the URLs of nodes, and holds. Pure. */
#include <string.h>

#include "base/json_build.h"
#include "tables/catalog/apply_private.h"
#include "tables/catalog/record.h"

static void remove_holder(struct dr_table_draft *d, uint32_t node)
{
    for (uint32_t i = 0; i < d->info.shard_count; i++) {
        struct dr_table_shard *s = &d->shard[i];
        uint32_t count = 0;
        uint32_t *rest = dr_arena_array(d->arena, s->holder_count, sizeof *rest);
        for (uint32_t k = 0; k < s->holder_count; k++) {
            if (s->holder[k] != node) {
                rest[count++] = s->holder[k];
            }
        }
        if (count > 0) {
            *s = (struct dr_table_shard){.holder_count = count, .holder = rest};
        }
    }
    d->info.version++;
}

static void set_down(struct dr_apply *a, bool is_down)
{
    struct table_apply_head h;
    struct dr_table_draft d;
    const char *name = "";
    table_apply_read_head(a, &h);
    (void)dr_jr_string(&a->fields, "node", true, &name);
    if (!table_apply_end_head(a, &h)) {
        return;
    }
    const struct dr_table *t =
        is_down ? table_apply_find_same_name(a, &h) : table_apply_find_table(a, &h);
    uint32_t node = t == nullptr ? UINT32_MAX : table_apply_find_node(&t->info, name);
    if (node == UINT32_MAX || strcmp(t->info.uuid, h.uuid) != 0 ||
        t->info.node[node].is_down == is_down) {
        return;
    }
    dr_table_draft_begin(&d, a->arena, t, 0);
    d.node[node].is_down = is_down;
    if (is_down) {
        remove_holder(&d, node);
    }
    table_apply_finish(a, &d);
}

enum dr_code table_apply_down(struct dr_apply *a)
{
    set_down(a, true);
    return DR_OK;
}

enum dr_code table_apply_up(struct dr_apply *a)
{
    set_down(a, false);
    return DR_OK;
}

/* Routers hear only of a change that moves the node. */
static void set_url(struct dr_apply *a, bool is_moved)
{
    struct table_apply_head h;
    struct dr_table_draft d;
    const char *name = "";
    const char *url = "";
    table_apply_read_head(a, &h);
    (void)dr_jr_string(&a->fields, "node", true, &name);
    (void)dr_jr_string(&a->fields, "url", true, &url);
    const struct dr_table *t =
        table_apply_end_head(a, &h) ? table_apply_find_same_name(a, &h) : nullptr;
    uint32_t node = t == nullptr ? UINT32_MAX : table_apply_find_node(&t->info, name);
    if (node == UINT32_MAX || strcmp(t->info.uuid, h.uuid) != 0 ||
        strcmp(t->info.node[node].url, url) == 0) {
        return;
    }
    dr_table_draft_begin(&d, a->arena, t, 0);
    d.node[node].url = url;
    if (is_moved) {
        d.info.version++;
    }
    table_apply_finish(a, &d);
}

enum dr_code table_apply_failover(struct dr_apply *a)
{
    set_url(a, true);
    return DR_OK;
}

enum dr_code table_apply_seal(struct dr_apply *a)
{
    set_url(a, false);
    return DR_OK;
}

enum dr_code table_apply_grace_period(struct dr_apply *a)
{
    struct table_apply_head h;
    struct dr_table_draft d;
    int64_t from = 0;
    int64_t until = 0;
    table_apply_read_head(a, &h);
    (void)dr_jr_i64(&a->fields, "from", true, DR_HOLD_NONE, INT64_MAX, &from);
    (void)dr_jr_i64(&a->fields, "until", true, DR_HOLD_OVER, INT64_MAX, &until);
    const struct dr_table *t =
        table_apply_end_head(a, &h) ? table_apply_find_table(a, &h) : nullptr;
    if (t == nullptr) {
        return DR_OK;
    }
    DR_AUTO(json)
    json_t *options = json_loads(t->options[0] == '\0' ? "{}" : t->options, 0, nullptr);
    int64_t now = dr_record_grace_end(options, h.operation);
    dr_json_put(&options, "hold",
                json_pack("{s:s,s:I}", "operation", h.operation, "until", (json_int_t)until));
    DR_AUTO(free) char *text = options == nullptr ? nullptr : dr_json_text(options);
    if (text == nullptr) {
        return dr_fail_text(a->err);
    }
    dr_table_draft_begin(&d, a->arena, t, 0);
    if (now != until) {
        d.options = text;
        if (now == from && table_apply_is_owner(&t->info, &h) &&
            strlen(text) <= DR_TABLE_OPTIONS_BYTES_MAX) {
            table_apply_finish(a, &d);
        } else {
            dr_apply_refuse(a, DR_CONFLICT,
                            "the grace period of table `%s` has ended or was changed meanwhile",
                            t->info.name);
        }
    }
    return DR_OK;
}
