/* SPDX-License-Identifier: Apache-2.0 */
/* An external merge sort. Texts are collected until they fill a run, which is then sorted and
 * written to the spool in blocks. Reading merges all runs through a heap, with one block of each in
 * memory. In a block each text ends with its NUL, and an empty text follows the last. */
#include "base/sorter.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/spool.h"
#include "base/str.h"

constexpr size_t BLOCK_BYTES = 32 * 1024;

struct run {
    uint64_t next_block, end_block; /* in the spool */
    char *block;
    const char *text; /* its first that has not been read, in `block` */
};

struct dr_sorter {
    size_t run_bytes;
    struct dr_str texts; /* of the run that is being collected */
    size_t *start;       /* of each of them */
    size_t text_count, text_room;
    struct dr_spool *spool;
    struct run *run; /* while reading, a heap with the least text first */
    size_t run_count, run_room;
    bool is_reading;
    struct dr_str last; /* the text that was read last */
};

struct dr_sorter *dr_sorter_create(size_t run_bytes)
{
    struct dr_sorter *s = dr_calloc(1, sizeof *s);
    s->run_bytes = run_bytes;
    s->spool = dr_spool_create();
    return s;
}

void dr_sorter_destroy(struct dr_sorter *s)
{
    if (s == nullptr) {
        return;
    }
    for (size_t i = 0; i < s->run_count; i++) {
        dr_free(s->run[i].block);
    }
    dr_free(s->run);
    dr_free(s->start);
    dr_str_fini(&s->texts);
    dr_str_fini(&s->last);
    dr_spool_destroy(s->spool);
    dr_free(s);
}

/* ---- writing runs ---- */

static int compare_starts(const void *a, const void *b, void *arg)
{
    const char *texts = arg;
    return strcmp(texts + *(const size_t *)a, texts + *(const size_t *)b);
}

/* Many lists are exports that have the order already. */
static bool is_ascending(const struct dr_sorter *s)
{
    for (size_t i = 1; i < s->text_count; i++) {
        if (compare_starts(&s->start[i - 1], &s->start[i], s->texts.data) > 0) {
            return false;
        }
    }
    return true;
}

/* Moves the collected texts to the spool. */
static enum dr_code write_run(struct dr_sorter *s, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str block = {};
    const uint64_t first_block = dr_spool_count(s->spool);
    if (s->text_count == 0) {
        return DR_OK;
    }
    if (!is_ascending(s)) {
        qsort_r(s->start, s->text_count, sizeof *s->start, compare_starts, s->texts.data);
    }
    for (size_t i = 0; i < s->text_count; i++) {
        const char *text = s->texts.data + s->start[i];
        dr_str_addn(&block, text, strlen(text) + 1);
        if (block.len >= BLOCK_BYTES || i + 1 == s->text_count) {
            DR_TRY(dr_spool_add_bytes(s->spool, block.data, block.len, err));
            dr_str_clear(&block);
        }
    }
    DR_ARRAY_GROW(s->run, s->run_count, s->run_room);
    s->run[s->run_count++] =
        (struct run){.next_block = first_block, .end_block = dr_spool_count(s->spool)};
    s->text_count = 0;
    dr_str_clear(&s->texts);
    return DR_OK;
}

enum dr_code dr_sorter_add(struct dr_sorter *s, const char *text, struct dr_err *err)
{
    assert(!s->is_reading && *text != '\0');
    DR_ARRAY_GROW(s->start, s->text_count, s->text_room);
    s->start[s->text_count++] = s->texts.len;
    dr_str_addn(&s->texts, text, strlen(text) + 1);
    return s->texts.len >= s->run_bytes ? write_run(s, err) : DR_OK;
}

/* ---- merging them ---- */

static enum dr_code read_block(const struct dr_sorter *s, struct run *run, struct dr_err *err)
{
    dr_free(run->block);
    const enum dr_code rc = dr_spool_read(s->spool, run->next_block++, &run->block, err);
    run->text = run->block;
    return rc;
}

/* Moves the run at that place down, until no child in the heap has a lesser text. */
static void sift_down(struct dr_sorter *s, size_t at)
{
    struct run *run = s->run;
    for (size_t child = 2 * at + 1; child < s->run_count; at = child, child = 2 * at + 1) {
        if (child + 1 < s->run_count && strcmp(run[child + 1].text, run[child].text) < 0) {
            child++;
        }
        if (strcmp(run[at].text, run[child].text) <= 0) {
            return;
        }
        const struct run greater = run[at];
        run[at] = run[child];
        run[child] = greater;
    }
}

static enum dr_code begin_reading(struct dr_sorter *s, struct dr_err *err)
{
    DR_TRY(write_run(s, err));
    s->is_reading = true;
    dr_str_fini(&s->texts);
    dr_free(s->start);
    s->start = nullptr;
    for (size_t i = s->run_count; i > 0; i--) {
        DR_TRY(read_block(s, &s->run[i - 1], err));
        sift_down(s, i - 1);
    }
    return DR_OK;
}

/* Goes past the least text. A run that has ended leaves the heap. */
static enum dr_code advance(struct dr_sorter *s, struct dr_err *err)
{
    struct run *first = &s->run[0];
    first->text += strlen(first->text) + 1;
    if (*first->text == '\0' && first->next_block < first->end_block) {
        DR_TRY(read_block(s, first, err));
    } else if (*first->text == '\0') {
        dr_free(first->block);
        *first = s->run[--s->run_count];
    }
    sift_down(s, 0);
    return DR_OK;
}

enum dr_code dr_sorter_next(struct dr_sorter *s, const char **out, struct dr_err *err)
{
    *out = nullptr;
    if (!s->is_reading) {
        DR_TRY(begin_reading(s, err));
    }
    while (s->run_count > 0 && strcmp(s->run[0].text, dr_str_text(&s->last)) == 0) {
        DR_TRY(advance(s, err));
    }
    if (s->run_count == 0) {
        return DR_OK;
    }
    dr_str_clear(&s->last);
    dr_str_add(&s->last, s->run[0].text);
    *out = s->last.data;
    return advance(s, err);
}
