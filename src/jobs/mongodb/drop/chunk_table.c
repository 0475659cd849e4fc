/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the table of chunks, with totals by shard. It shows the whole survey, including what the
 * plan skips. Pure. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_build.h"
#include "engine/plan/columns.h"
#include "jobs/mongodb/drop/chunk_table.h"

constexpr size_t NUMBER_BYTES = 40;
constexpr int BOUND_WIDTH_MAX = 40;
constexpr int BYTES_PER_MB = 1024 * 1024;

struct sum {
    const char *shard; /* NULL: all */
    uint64_t chunks, bytes, rows;
    bool are_rows_known;
    bool has_estimate;
};

struct sums {
    uint32_t count;
    struct sum *shard; /* sorted by name */
    struct sum all;
};

static int compare_sums(const void *a, const void *b)
{
    return strcmp(((const struct sum *)a)->shard, ((const struct sum *)b)->shard);
}

static void add_chunk(struct sum *s, const struct dr_chunk *chunk)
{
    s->chunks++;
    s->has_estimate = s->has_estimate || (!chunk->is_rows_known && chunk->rows > 0);
    s->bytes += chunk->bytes;
    s->rows += chunk->rows;
    s->are_rows_known = s->are_rows_known && chunk->is_rows_known;
}

static void add_to_shard(struct sums *s, const struct dr_chunk *chunk)
{
    const struct sum key = {.shard = chunk->node};
    struct sum *found = bsearch(&key, s->shard, s->count, sizeof key, compare_sums);
    if (found != nullptr) {
        add_chunk(found, chunk);
    }
    add_chunk(&s->all, chunk);
}

/* Free `shard` with dr_free. */
static void sum_up(const struct dr_plan *p, struct sums *s)
{
    s->all = (struct sum){.are_rows_known = true};
    s->count = p->survey->node_count;
    s->shard = dr_calloc((size_t)s->count + 1, sizeof *s->shard);
    for (uint32_t i = 0; i < s->count; i++) {
        s->shard[i] = (struct sum){.shard = p->survey->node[i], .are_rows_known = true};
    }
    qsort(s->shard, s->count, sizeof *s->shard, compare_sums);
    for (uint32_t i = 0; i < p->part_count; i++) {
        const struct dr_collection *c = p->part[i]->surveyed;
        for (uint64_t k = 0; k < c->chunk_count; k++) {
            add_to_shard(s, &c->chunk[k]);
        }
    }
}

/* --- for people ------------------------------------------------------------------------------ */

/* Bytes of 0 are unknown unless nothing is there. */
static const char *show_size(uint64_t bytes, uint64_t rows, bool is_known, char *buf, size_t room)
{
    if (bytes == 0 && (rows > 0 || !is_known)) {
        return "?";
    }
    (void)snprintf(buf, room, "%.2f", (double)bytes / BYTES_PER_MB);
    return buf;
}

struct cursor {
    const struct dr_plan *plan;
    uint32_t part;
    uint64_t first_row; /* of that part */
};

static bool fill_row(void *arg, uint64_t row, struct dr_str *cell)
{
    struct cursor *at = arg;
    char text[NUMBER_BYTES];
    if (row == 0) {
        *at = (struct cursor){.plan = at->plan};
    }
    const struct dr_collection *c = at->plan->part[at->part]->surveyed;
    while (row - at->first_row == c->chunk_count) {
        at->first_row = row;
        c = at->plan->part[++at->part]->surveyed;
    }
    const struct dr_chunk *chunk = &c->chunk[row - at->first_row];
    dr_str_add(&cell[0], c->name);
    dr_str_add(&cell[1], chunk->node);
    dr_str_addf(&cell[2], "%" PRIu64, row - at->first_row + 1);
    if (c->sharding == DR_UNSHARDED) {
        dr_str_add(&cell[3], "-");
        dr_str_add(&cell[4], "-");
    } else {
        dr_print_bound(&chunk->from, "MinKey", &cell[3]);
        dr_print_bound(&chunk->upto, "MaxKey", &cell[4]);
    }
    dr_str_add(&cell[5],
               show_size(chunk->bytes, chunk->rows, chunk->is_rows_known, text, sizeof text));
    dr_str_add(&cell[6],
               chunk->is_rows_known ? dr_human_count(chunk->rows, text, sizeof text) : "?");
    return true;
}

static void add_sum(struct dr_str *out, const struct sum *s, size_t width)
{
    char chunks[NUMBER_BYTES], size[NUMBER_BYTES], rows[NUMBER_BYTES];
    dr_print_cell(out, s->shard == nullptr ? "all" : s->shard, width, false);
    dr_str_addf(out, "  %s chunk%s, %s MB, %s%s documents\n",
                dr_human_count(s->chunks, chunks, sizeof chunks), s->chunks == 1 ? "" : "s",
                show_size(s->bytes, s->rows, s->are_rows_known, size, sizeof size),
                s->are_rows_known ? ""
                : s->has_estimate ? "about "
                                  : ">= ",
                dr_human_count(s->rows, rows, sizeof rows));
}

static void add_sums(struct dr_str *out, const struct sums *s)
{
    size_t width = strlen("all");
    for (uint32_t i = 0; i < s->count; i++) {
        size_t length = dr_print_width(s->shard[i].shard);
        width = length > width ? length : width;
    }
    dr_str_add(out, "\nby shard:\n");
    for (uint32_t i = 0; i < s->count; i++) {
        if (s->shard[i].chunks > 0) {
            add_sum(out, &s->shard[i], width);
        }
    }
    add_sum(out, &s->all, width);
}

void dr_chunk_table_print(const struct dr_plan *p, uint64_t rows_max, struct dr_str *out)
{
    static const struct dr_column columns[] = {{.head = "COLLECTION"},
                                               {.head = "SHARD"},
                                               {.head = "CHUNK", .is_number = true},
                                               {.head = "MIN", .width_max = BOUND_WIDTH_MAX},
                                               {.head = "MAX", .width_max = BOUND_WIDTH_MAX},
                                               {.head = "MB", .is_number = true},
                                               {.head = "DOCUMENTS", .is_number = true}};
    struct sums s = {};
    struct cursor at = {.plan = p};
    char more[NUMBER_BYTES];
    sum_up(p, &s);
    uint64_t shown = rows_max == 0 || rows_max > s.all.chunks ? s.all.chunks : rows_max;
    if (shown > 0) {
        dr_print_columns(columns, sizeof columns / sizeof columns[0], shown, fill_row, &at, out);
        if (shown < s.all.chunks) {
            dr_str_addf(out, "... %s more\n",
                        dr_human_count(s.all.chunks - shown, more, sizeof more));
        }
        add_sums(out, &s);
    }
    dr_free(s.shard);
}

/* --- for programs ---------------------------------------------------------------------------- */

static json_t *number(uint64_t n)
{
    return json_integer(n > INT64_MAX ? INT64_MAX : (json_int_t)n);
}

static json_t *sum_json(const struct sum *s)
{
    return json_pack("{s:s*, s:o, s:o, s:o, s:b}", "shard", s->shard, "chunks", number(s->chunks),
                     "bytes", number(s->bytes), "documents", number(s->rows), "documents_known",
                     (int)s->are_rows_known);
}

static json_t *chunk_json(const struct dr_collection *c, uint64_t k)
{
    const struct dr_chunk *chunk = &c->chunk[k];
    return json_pack("{s:s, s:s, s:o, s:o, s:o, s:o, s:o}", "collection", c->name, "shard",
                     chunk->node, "chunk", number(k + 1), "min", dr_bound_to_json(&chunk->from),
                     "max", dr_bound_to_json(&chunk->upto), "bytes",
                     chunk->bytes > 0 || (chunk->is_rows_known && chunk->rows == 0)
                         ? number(chunk->bytes)
                         : json_null(),
                     "documents", chunk->is_rows_known ? number(chunk->rows) : json_null());
}

static json_t *list_chunks(const struct dr_plan *p)
{
    json_t *list = json_array();
    for (uint32_t i = 0; i < p->part_count; i++) {
        const struct dr_collection *c = p->part[i]->surveyed;
        for (uint64_t k = 0; k < c->chunk_count; k++) {
            dr_json_push(&list, chunk_json(c, k));
        }
    }
    return list;
}

bool dr_chunk_table_add(const struct dr_plan *p, bool with_chunks, json_t *summary)
{
    struct sums s = {};
    sum_up(p, &s);
    json_t *shards = json_array();
    for (uint32_t i = 0; i < s.count; i++) {
        if (s.shard[i].chunks > 0) {
            dr_json_push(&shards, sum_json(&s.shard[i]));
        }
    }
    json_t *table = json_pack("{s:o, s:o}", "shards", shards, "all", sum_json(&s.all));
    if (with_chunks) {
        dr_json_put(&table, "list", list_chunks(p));
    }
    dr_free(s.shard);
    return json_object_set_new(summary, "chunks", table) == 0;
}
