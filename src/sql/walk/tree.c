/* SPDX-License-Identifier: Apache-2.0 */
/* Peels the leaves off a tree of hashes, as a purge would. Runs on the planning thread. */
#include "sql/walk/tree.h"

#include <stdlib.h>

#include "base/array.h"

/* A row's hash with its number of children, or a child's hash with its parent's. */
struct dr_sql_tree_pair {
    uint64_t hash, other;
};

static uint64_t hash_key(const struct dr_value *key, uint32_t count)
{
    uint64_t hash = 0;
    for (uint32_t i = 0; i < count; i++) {
        hash = hash * 0x9e3779b97f4a7c15U + (uint64_t)dr_value_hash(&key[i]);
    }
    return hash;
}

enum dr_code dr_sql_tree_add_row(void *tree, const struct dr_value *key, uint32_t count,
                                 struct dr_err *err)
{
    struct dr_sql_tree *t = tree;
    DR_ARRAY_GROW(t->row, t->row_count, t->row_room);
    t->row[t->row_count++] = (struct dr_sql_tree_pair){hash_key(key, count), 0};
    return t->row_count < DR_SQL_TREE_ROWS_MAX ? DR_OK : DR_STOPPED;
}

enum dr_code dr_sql_tree_add_link(void *tree, const struct dr_value *keys, uint32_t count,
                                  struct dr_err *err)
{
    struct dr_sql_tree *t = tree;
    const struct dr_sql_tree_pair link = {hash_key(keys, count / 2),
                                          hash_key(keys + count / 2, count / 2)};
    DR_ARRAY_GROW(t->link, t->link_count, t->link_room);
    if (link.hash != link.other || !t->ignores_loops) {
        t->link[t->link_count++] = link;
    }
    return t->link_count < DR_SQL_TREE_ROWS_MAX ? DR_OK : DR_STOPPED;
}

static int compare_pairs(const void *a, const void *b)
{
    const uint64_t x = ((const struct dr_sql_tree_pair *)a)->hash;
    const uint64_t y = ((const struct dr_sql_tree_pair *)b)->hash;
    return (x > y) - (x < y);
}

/* The first pair with this hash, or NULL. */
static struct dr_sql_tree_pair *find(struct dr_sql_tree_pair *pair, size_t count, uint64_t hash)
{
    const struct dr_sql_tree_pair wanted = {hash, 0};
    struct dr_sql_tree_pair *at =
        count == 0 ? nullptr : bsearch(&wanted, pair, count, sizeof *pair, compare_pairs);
    while (at != nullptr && at > pair && at[-1].hash == hash) {
        at--;
    }
    return at;
}

/* Fills `gone` with the rows in the order of their deletion, and returns their number. */
static size_t peel(struct dr_sql_tree *t, uint32_t *gone, uint64_t *levels_out)
{
    size_t count = 0;
    for (size_t i = 0; i < t->link_count; i++) {
        struct dr_sql_tree_pair *parent = find(t->row, t->row_count, t->link[i].other);
        if (parent != nullptr) {
            parent->other++;
        }
    }
    for (uint32_t i = 0; i < t->row_count; i++) {
        if (t->row[i].other == 0) {
            gone[count++] = i;
        }
    }
    for (size_t i = 0, level_upto = 0; i < count; i++) {
        if (i == level_upto) {
            ++*levels_out;
            level_upto = count;
        }
        const uint64_t hash = t->row[gone[i]].hash;
        for (const struct dr_sql_tree_pair *link = find(t->link, t->link_count, hash);
             link != nullptr && link < t->link + t->link_count && link->hash == hash; link++) {
            struct dr_sql_tree_pair *parent = find(t->row, t->row_count, link->other);
            if (parent != nullptr && parent->other > 0 && --parent->other == 0) {
                gone[count++] = (uint32_t)(parent - t->row);
            }
        }
    }
    return count;
}

static void count_chained(struct dr_sql_tree *t, struct dr_sql_references *out,
                          struct dr_chunk *chunk)
{
    DR_AUTO(free) uint32_t *gone = dr_calloc(t->row_count + 1, sizeof *gone);
    if (t->row_count > 0 && t->link_count > 0) {
        qsort(t->row, t->row_count, sizeof *t->row, compare_pairs);
        qsort(t->link, t->link_count, sizeof *t->link, compare_pairs);
    }
    out->is_counted = true;
    out->chained = t->row_count - peel(t, gone, &out->levels);
    chunk->rows = out->chained > 0 ? t->row_count - out->chained : chunk->rows;
}

enum dr_code dr_sql_tree_finish(struct dr_sql_tree *tree, enum dr_code rc,
                                struct dr_sql_references *references, struct dr_collection *c,
                                struct dr_err *err)
{
    if (rc == DR_OK) {
        count_chained(tree, references, (struct dr_chunk *)c->chunk);
    } else if (rc == DR_STOPPED || rc == DR_BUSY || rc == DR_UNREACHABLE) {
        dr_err_clear(err);
        rc = DR_OK;
    }
    dr_free(tree->row);
    dr_free(tree->link);
    *tree = (struct dr_sql_tree){};
    return rc;
}
