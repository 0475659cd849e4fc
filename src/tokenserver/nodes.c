/* SPDX-License-Identifier: Apache-2.0 */
/* The storage nodes of a purge. Each has its own queue, so that none waits for another. */
#include <assert.h>
#include <string.h>

#include "base/array.h"
#include "base/mem.h"
#include "tokenserver/purge_private.h"

constexpr int DELAYED_ROWS_MAX = 256;

void dr_purge_list_push(struct dr_purge_list *l, struct dr_purge_row *row)
{
    row->next = nullptr;
    if (l->tail != nullptr) {
        l->tail->next = row;
    } else {
        l->head = row;
    }
    l->tail = row;
    l->count++;
}

struct dr_purge_row *dr_purge_list_pop(struct dr_purge_list *l)
{
    struct dr_purge_row *row = l->head;
    if (row != nullptr) {
        assert(l->count > 0);
        l->head = row->next;
        l->tail = l->head == nullptr ? nullptr : l->tail;
        l->count--;
        row->next = nullptr;
    }
    return row;
}

static void purge_list_clear(struct dr_purge_list *l)
{
    struct dr_purge_row *row = nullptr;
    while ((row = dr_purge_list_pop(l)) != nullptr) {
        dr_free(row);
    }
}

static void add_node(struct dr_tokenserver *t, int64_t id, const char *url, bool is_override,
                     struct dr_purge_node **out)
{
    DR_ARRAY_GROW(t->node, t->node_count, t->node_room);
    struct dr_purge_node *n = dr_calloc(1, sizeof *n);
    n->id = id;
    n->is_override = is_override;
    n->url = dr_strdup(url);
    t->node[t->node_count++] = n;
    *out = n;
}

void dr_purge_find_node(struct dr_tokenserver *t, int64_t id, const char *url, bool is_override,
                        struct dr_purge_node **out)
{
    *out = nullptr;
    for (size_t i = 0; i < t->node_count; i++) {
        struct dr_purge_node *n = t->node[i];
        if (n->is_override != is_override || (!is_override && n->id != id)) {
            continue;
        }
        if (strcmp(n->url, url) != 0) { /* a new URL: forget the old one's failures */
            char *copy = dr_strdup(url);
            dr_free(n->url);
            n->url = copy;
        }
        *out = n;
        return;
    }
    add_node(t, id, url, is_override, out);
}

bool dr_purge_node_is_blocked(const struct dr_purge_node *n, dr_mono_ms now)
{
    return n->is_dead || now < n->pause_until || !dr_breaker_may_start(&n->breaker, now);
}

uint32_t dr_purge_node_waiting(const struct dr_purge_node *n)
{
    return n->fresh.count + n->retries.count -
           (n->delayed < DELAYED_ROWS_MAX ? n->delayed : DELAYED_ROWS_MAX);
}

bool dr_purge_node_is_pending(const struct dr_purge_node *n)
{
    return !n->is_dead &&
           (n->fresh.count + n->retries.count > 0 || (n->has_scan && !n->scan.is_done));
}

void dr_purge_give_up(struct dr_tokenserver *t, struct dr_purge_node *n, const char *why)
{
    if (n->is_dead) {
        return;
    }
    n->is_dead = true;
    n->trial = (struct dr_purge_trial){};
    t->result.nodes_left_out++;
    dr_log(t->log, DR_LOG_WARN, "node left out for the rest of this run",
           "node=%s why=%s rows_left=%u", n->url, why, dr_purge_node_waiting(n));
    struct dr_purge_row *row = nullptr;
    while ((row = dr_purge_list_pop(&n->retries)) != nullptr) {
        dr_purge_fail_row(t, row);
    }
    n->delayed = 0;
    while ((row = dr_purge_list_pop(&n->fresh)) != nullptr) {
        dr_purge_drop_claim(t, row->uid);
        dr_free(row);
    }
}

void dr_purge_split_off(const struct dr_tokenserver *t, struct dr_purge_node *n)
{
    assert(!n->has_scan);
    n->scan = t->scan;
    n->scan.page = (struct dr_purge_page){.limit = t->scan.page.limit};
    n->has_scan = true;
}

void dr_purge_restart_walks(struct dr_tokenserver *t)
{
    dr_purge_scan_fini(&t->scan);
    for (size_t i = 0; i < t->node_count; i++) {
        dr_purge_scan_fini(&t->node[i]->scan);
        t->node[i]->has_scan = t->node[i]->is_dead;
    }
}

/* Rows in flight were already freed with the HTTP handle. */
static void reset_node(struct dr_purge_node *n)
{
    assert(n->in_flight == 0);
    purge_list_clear(&n->fresh);
    purge_list_clear(&n->retries);
    dr_purge_scan_fini(&n->scan);
    dr_breaker_forget_probe(&n->breaker);
    n->delayed = 0;
    n->openings = 0;
    n->trial = (struct dr_purge_trial){};
    n->is_dead = n->has_scan = false;
    n->answers = n->not_found = 0;
}

void dr_purge_reset_nodes(struct dr_tokenserver *t)
{
    for (size_t i = 0; i < t->node_count; i++) {
        reset_node(t->node[i]);
    }
}

void dr_purge_destroy_nodes(struct dr_tokenserver *t)
{
    for (size_t i = 0; i < t->node_count; i++) {
        reset_node(t->node[i]);
        dr_free(t->node[i]->url);
        dr_free(t->node[i]);
    }
    dr_free(t->node);
    t->node = nullptr;
    t->node_count = t->node_room = 0;
}
