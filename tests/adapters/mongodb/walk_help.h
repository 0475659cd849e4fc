/* SPDX-License-Identifier: Apache-2.0 */
/* A store, ranges as a plan would make them, and walks that count what they gave. */
#pragma once

#include "adapters/mongodb/cluster_help.h"
#include "store/store.h"

constexpr int BATCHES_MAX = 20000;
constexpr int CHUNKS_MAX = 16;

struct world {
    char url[2 * URI_BYTES];
    struct dr_store *s;
    struct dr_batch *batch;
    struct dr_cursor at;
    struct dr_tally tally;
    struct dr_err err;
};

#define must(w, call)                                                                              \
    do {                                                                                           \
        enum dr_code rc_ = (call);                                                                 \
        if (rc_ != DR_OK) {                                                                        \
            print_error("%s: %s: %s\n", #call, dr_code_name(rc_), (w)->err.msg);                   \
        }                                                                                          \
        assert_int_equal(rc_, DR_OK);                                                              \
    } while (0)

static DR_UNUSED void reopen(struct world *w)
{
    dr_store_close(w->s);
    w->s = nullptr;
    must(w, dr_store_open(w->url, &w->s, &w->err));
}

/* The database "shop" is empty. In a cluster, its primary shard is "a". */
static DR_UNUSED struct world *begin_at(const char *url)
{
    struct world *w = calloc(1, sizeof *w);
    assert_non_null(w);
    if (server.is_cluster) {
        reset_cluster("shop");
    } else {
        (void)stop_failing(server.client);
        tell("shop", "{'dropDatabase': 1}");
    }
    dr_copy_text(w->url, sizeof w->url, url);
    reopen(w);
    must(w, dr_batch_create(&w->batch, &w->err));
    return w;
}

static DR_UNUSED struct world *begin(void)
{
    return begin_at(server.uri);
}

static DR_UNUSED struct world *begin_with_proxy(void)
{
    return begin_at(server.proxy_uri);
}

/* From here on the store sees MongoDB 4.0, and the present chunks of `ns` as 4.0 stores them. */
static DR_UNUSED void reopen_as_4_0(struct world *w, const char *ns)
{
    copy_as_old_metadata(ns);
    pretend_version("4.0.3", 7);
    (void)snprintf(w->url, sizeof w->url, "%s?drover.configDb=" OLD_CONFIG, server.proxy_uri);
    reopen(w);
}

static DR_UNUSED void finish(struct world *w)
{
    dr_store_close(w->s);
    dr_batch_destroy(w->batch);
    free(w);
}

/* An integer, or one end, as a bound of one part; compound ones are put together by the test. */
static DR_UNUSED struct dr_value number(int64_t n)
{
    return (struct dr_value){.type = DR_V_INT, .i = n};
}
static DR_UNUSED struct dr_bound at_number(int64_t n)
{
    return (struct dr_bound){1, {number(n)}};
}
static DR_UNUSED struct dr_bound lowest(uint32_t parts)
{
    struct dr_bound b = {.parts = parts};
    for (uint32_t i = 0; i < parts; i++) {
        b.part[i].type = DR_V_MIN;
    }
    return b;
}
static DR_UNUSED struct dr_bound highest(uint32_t parts)
{
    struct dr_bound b = {.parts = parts};
    for (uint32_t i = 0; i < parts; i++) {
        b.part[i].type = DR_V_MAX;
    }
    return b;
}

static DR_UNUSED void renew_epoch(struct world *w, struct dr_range *r)
{
    must(w, dr_store_epoch(w->s, r->collection, &r->epoch, &w->err));
}

static DR_UNUSED struct dr_range key_range(struct world *w, const char *ns, enum dr_access access,
                                           const char *key, struct dr_bound from,
                                           struct dr_bound upto)
{
    struct dr_range r = {.node = "a",
                         .collection = ns,
                         .access = access,
                         .key_count = 1,
                         .key = {key},
                         .from = from,
                         .upto = upto};
    renew_epoch(w, &r);
    return r;
}

static DR_UNUSED struct dr_range scan_range(struct world *w, const char *ns)
{
    struct dr_range r = {.node = "a", .collection = ns, .access = DR_BY_SCAN};
    renew_epoch(w, &r);
    return r;
}

static DR_UNUSED struct dr_budget budget_of(uint64_t items, bool with_values)
{
    return (struct dr_budget){.items_max = items,
                              .bytes_max = UINT64_C(1) << 30,
                              .ms_max = 600000,
                              .with_values = with_values};
}

/* Read on from w->at into w->batch, and move w->at behind it. */
static DR_UNUSED void read_on(struct world *w, const struct dr_range *r, uint64_t items,
                              bool with_values)
{
    struct dr_budget budget = budget_of(items, with_values);
    must(w, dr_store_scan(w->s, r, &budget, &w->at, w->batch, &w->err));
    w->at = w->batch->after;
}

static DR_UNUSED void read_first(struct world *w, const struct dr_range *r, uint64_t items,
                                 bool with_values)
{
    w->at.len = 0;
    read_on(w, r, items, with_values);
}

/* Walk to the end without touching anything; the number of items given. */
static DR_UNUSED uint64_t walk_all(struct world *w, const struct dr_range *r, uint64_t items)
{
    uint64_t given = 0;
    w->at.len = 0;
    for (int i = 0; i < BATCHES_MAX; i++) {
        read_on(w, r, items, false);
        given += w->batch->count;
        if (w->batch->is_end) {
            return given;
        }
    }
    fail_msg("the walk of %s has no end", r->collection);
    return 0;
}

static DR_UNUSED uint64_t count_of(struct world *w, const struct dr_range *r)
{
    uint64_t rows = 0;
    must(w, dr_store_count(w->s, r, &rows, &w->err));
    return rows;
}

/* One pass of erasing; what was erased. */
static DR_UNUSED uint64_t erase_all(struct world *w, const struct dr_range *r, uint64_t items,
                                    bool with_values)
{
    uint64_t erased = 0;
    w->at.len = 0;
    for (int i = 0; i < BATCHES_MAX; i++) {
        read_on(w, r, items, with_values);
        must(w, dr_store_erase(w->s, r, w->batch, &w->tally, &w->err));
        erased += w->tally.erased;
        if (w->batch->is_end) {
            return erased;
        }
    }
    fail_msg("the erase of %s has no end", r->collection);
    return 0;
}

static DR_UNUSED void assert_tally(const struct world *w, uint64_t erased, uint64_t absent,
                                   uint64_t changed)
{
    assert_int_equal(w->tally.erased, erased);
    assert_int_equal(w->tally.absent, absent);
    assert_int_equal(w->tally.changed, changed);
}

static DR_UNUSED void erase_batch(struct world *w, const struct dr_range *r)
{
    must(w, dr_store_erase(w->s, r, w->batch, &w->tally, &w->err));
}

static DR_UNUSED int64_t id_number(const struct dr_item *item)
{
    bson_t key;
    bson_iter_t it;
    assert_true(bson_init_static(&key, item->key, item->key_len));
    assert_true(bson_iter_init_find(&it, &key, "_id"));
    return bson_iter_as_int64(&it);
}
