/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the listed positions of a walk, and hands them out in slices. Runs on the store's thread.
 */
#include "sql/walk/key_list.h"

#include <string.h>
#include <xxhash.h>

constexpr int SLICE_KEYS_MIN = 64;
constexpr int SLICE_KEYS_MAX = 1000;
constexpr int SLICE_VALUES_MAX = 8000;

void dr_key_list_fini(struct dr_key_list *list)
{
    dr_str_fini(&list->entries);
    *list = (struct dr_key_list){};
}

static uint64_t hash_text(const char *text, uint64_t seed)
{
    return text == nullptr ? seed : XXH64(text, strlen(text), seed);
}

uint64_t dr_key_list_token(const struct dr_range *range, const struct dr_cursor *from)
{
    if (from == nullptr || from->len == 0) {
        return 0;
    }
    uint64_t hash = hash_text(range->node, XXH64(from->data, from->len, range->epoch));
    hash = hash_text(range->collection, hash_text(range->spec, hash_text(range->index, hash)));
    for (uint32_t i = 0; range->filter != nullptr && i < range->filter->term_count; i++) {
        const struct dr_term *term = &range->filter->term[i];
        hash = hash_text(term->field, hash + term->op);
        for (uint32_t k = 0; k < term->value_count; k++) {
            hash = hash_text("", hash ^ (uint64_t)dr_value_hash(&term->value[k]));
        }
    }
    return hash | 1;
}

enum dr_code dr_key_list_add(void *list, const struct dr_value *position, uint32_t parts,
                             struct dr_err *err)
{
    struct dr_key_list *l = list;
    const size_t start = l->entries.len;
    uint32_t len = 0;
    dr_str_addn(&l->entries, &len, sizeof len);
    dr_values_encode(position, parts, &l->entries);
    len = (uint32_t)(l->entries.len - start - sizeof len);
    if (len > DR_CURSOR_BYTES_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "a key of %u bytes is too long to be remembered", len);
    }
    memcpy(l->entries.data + start, &len, sizeof len);
    l->is_cut = ++l->count == DR_KEY_LIST_KEYS_MAX || l->entries.len >= DR_KEY_LIST_BYTES_MAX;
    return l->is_cut ? DR_STOPPED : DR_OK;
}

/* Returns the entry at *at, and moves *at to the next one. */
static const char *next_entry(const struct dr_key_list *l, size_t *at, uint32_t *len_out)
{
    memcpy(len_out, l->entries.data + *at, sizeof *len_out);
    *at += sizeof *len_out + *len_out;
    return l->entries.data + *at - *len_out;
}

/* How many entries of a slice lead up to this position. A row that has moved is not among them. */
static uint32_t count_up_to(const struct dr_key_list *l, uint32_t count,
                            const struct dr_str *position)
{
    size_t at = l->at;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t len = 0;
        const char *entry = next_entry(l, &at, &len);
        if (len == position->len && memcmp(entry, position->data, len) == 0) {
            return i + 1;
        }
    }
    return 1;
}

static enum dr_code read_slice(struct dr_key_list *l, const struct dr_key_walk *walk,
                               uint64_t wanted, struct dr_value *value, struct dr_batch *batch,
                               bool *is_full_out, struct dr_err *err)
{
    const uint64_t rows_before = batch->count;
    uint32_t count = 0;
    uint32_t len = 0;
    for (size_t at = l->at; at < l->entries.len && count < SLICE_KEYS_MAX &&
                            (count < wanted || count < SLICE_KEYS_MIN) &&
                            (count + 1) * walk->parts <= SLICE_VALUES_MAX;
         count++) {
        uint32_t parts = 0;
        const char *entry = next_entry(l, &at, &len);
        DR_TRY(dr_values_decode(entry, len, value + (size_t)count * walk->parts, walk->parts,
                                &parts, err));
    }
    DR_TRY(walk->read(walk->arg, value, count, is_full_out, err));
    if (*is_full_out) {
        count = batch->count == rows_before ? 0 : count_up_to(l, count, walk->position);
    }
    for (uint32_t i = 0; i < count; i++) {
        const char *entry = next_entry(l, &l->at, &len);
        memcpy(batch->after.data, entry, len);
        batch->after.len = len;
    }
    return DR_OK;
}

enum dr_code dr_key_list_scan(struct dr_key_list *list, const struct dr_key_walk *walk,
                              const struct dr_range *range, const struct dr_budget *budget,
                              const struct dr_cursor *from, struct dr_batch *batch,
                              struct dr_err *err)
{
    const dr_mono_ms started = dr_mono_now();
    DR_AUTO(free) struct dr_value *value = dr_calloc(SLICE_VALUES_MAX, sizeof *value);
    enum dr_code rc = DR_OK;
    bool is_full = false;
    if (list->token == 0 || list->token != dr_key_list_token(range, from)) {
        dr_key_list_fini(list);
        rc = walk->fill(walk->arg, list, err);
    }
    if (rc == DR_STOPPED && list->is_cut) {
        dr_err_clear(err);
        rc = DR_OK;
    }
    if (from != nullptr) {
        batch->after = *from;
    }
    while (rc == DR_OK && !is_full && list->at < list->entries.len) {
        rc = read_slice(list, walk, budget->items_max - batch->count, value, batch, &is_full, err);
        is_full = is_full || batch->count >= budget->items_max ||
                  (batch->count > 0 && (uint64_t)(dr_mono_now() - started) >= budget->ms_max);
    }
    batch->is_end = list->at == list->entries.len && !list->is_cut;
    list->token = dr_key_list_token(range, &batch->after);
    if (rc != DR_OK || list->at == list->entries.len) {
        dr_key_list_fini(list);
    }
    return rc;
}
