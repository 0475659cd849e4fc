/* SPDX-License-Identifier: Apache-2.0 */
/* Finds each row's period.
 *
 * A row with a time column has its own. A child without one gets that of its parent, so that a
 * family stays in one period and leaves the tier together. The archive has children before their
 * parents, and a family ends with a frame that has root rows. So such children wait until then, and
 * are placed table by table, parents first. Only the keys of those families are in memory. */
#include "archive/tier/sorter.h"

#include <string.h>

#include "base/array.h"
#include "base/hash.h"

constexpr size_t WAITING_BYTES_MAX = 8 * 1024 * 1024;
constexpr int PARENTS_MAX = 500000;
constexpr int LINK_COLUMNS_MAX = 32;
constexpr int GENERATIONS_MAX = 1000;

/* What a waiting row's values begin with. */
struct mark {
    uint64_t step_id, frame, item;
    uint64_t is_left_out;
};

struct table_state {
    struct dr_cells cells;
    enum dr_tier_unit unit;
    int time_at; /* -1: it has no time column */
    bool waits, has_masks;
};

struct link_end {
    uint32_t table, count;
    int column[LINK_COLUMNS_MAX];
};

struct link {
    struct link_end child, parent;
};

struct dr_tier_sorter {
    const struct dr_tier_table *table;
    struct table_state *state;
    uint32_t count, current;
    const struct dr_mask_keys *keys;
    struct dr_tier_piles *piles;
    struct dr_value *decoded, *masked; /* for the widest table */
    struct dr_str record, token;
    struct dr_arena *tokens;

    bool has_waiting_tables, has_frame, has_root_rows;
    struct dr_tier_piles waiting; /* by table */
    struct link *link;
    size_t link_count, link_room;
    struct dr_set days; /* by the hash of a link's number and its parent's values */
    int32_t root_day;   /* of the last root row */
};

struct dr_tier_sorter *dr_tier_sorter_create(const struct dr_tier_table *table, uint32_t count,
                                             const struct dr_mask_keys *keys,
                                             struct dr_tier_piles *piles)
{
    struct dr_tier_sorter *s = dr_malloc(sizeof *s);
    uint32_t columns_max = 1;
    *s = (struct dr_tier_sorter){.table = table,
                                 .state = dr_calloc(count + 1, sizeof *s->state),
                                 .count = count,
                                 .keys = keys,
                                 .piles = piles,
                                 .tokens = dr_arena_create(DR_ERR_BYTES),
                                 .waiting.memory_bytes_max = WAITING_BYTES_MAX};
    for (uint32_t i = 0; i < count; i++) {
        const struct dr_sql_shape *shape = &table[i].archived->shape;
        struct table_state *t = &s->state[i];
        dr_cells_init(&t->cells, table[i].archived);
        t->unit = dr_tier_layout_unit(table[i].layout);
        t->time_at = table[i].time_at;
        t->waits = t->time_at < 0 && !table[i].archived->is_root;
        for (uint32_t k = 0; k < shape->column_count; k++) {
            t->has_masks |= table[i].mask[k] != nullptr || table[i].index[k] == DR_TIER_OMITTED;
        }
        s->has_waiting_tables |= t->waits;
        columns_max = shape->column_count > columns_max ? shape->column_count : columns_max;
    }
    s->decoded = dr_calloc(columns_max, sizeof *s->decoded);
    s->masked = dr_calloc(columns_max, sizeof *s->masked);
    return s;
}

void dr_tier_sorter_destroy(struct dr_tier_sorter *s)
{
    if (s == nullptr) {
        return;
    }
    for (uint32_t i = 0; i < s->count; i++) {
        dr_cells_fini(&s->state[i].cells);
    }
    dr_free(s->state);
    dr_free(s->decoded);
    dr_free(s->masked);
    dr_str_fini(&s->record);
    dr_str_fini(&s->token);
    dr_arena_destroy(s->tokens);
    dr_tier_piles_clear(&s->waiting);
    dr_free(s->link);
    dr_set_fini(&s->days);
    dr_free(s);
}

/* ---- links ---- */

static bool read_end(const struct dr_tier_sorter *s, const json_t *end, struct link_end *out)
{
    const json_t *columns = json_object_get(end, "columns");
    for (out->table = 0; out->table < s->count; out->table++) {
        const struct dr_sql_shape *shape = &s->table[out->table].archived->shape;
        if (!dr_json_has_text(end, "schema", shape->schema) ||
            !dr_json_has_text(end, "table", shape->table)) {
            continue;
        }
        DR_JSON_EACH (name, columns) {
            const int column = dr_tier_find_column(shape, json_string_value(name));
            if (column < 0 || out->count == LINK_COLUMNS_MAX) {
                return false;
            }
            out->column[out->count++] = column;
        }
        return out->count > 0;
    }
    return false;
}

static bool has_link(const struct dr_tier_sorter *s, const struct link *link)
{
    for (size_t i = 0; i < s->link_count; i++) {
        if (memcmp(&s->link[i], link, sizeof *link) == 0) {
            return true;
        }
    }
    return false;
}

static void learn_links(struct dr_tier_sorter *s, const char *schema)
{
    DR_AUTO(json) json_t *parsed = dr_json_parse_stored(schema, strlen(schema));
    DR_JSON_EACH (entry, json_object_get(parsed, "links")) {
        struct link link = {};
        if (!dr_json_get_flag(entry, "resets") &&
            read_end(s, json_object_get(entry, "child"), &link.child) &&
            read_end(s, json_object_get(entry, "parent"), &link.parent) &&
            s->state[link.child.table].waits && !has_link(s, &link)) {
            DR_ARRAY_GROW(s->link, s->link_count, s->link_room);
            s->link[s->link_count++] = link;
        }
    }
}

/* Values are compared as text without case, since a key and its reference may differ in type. */
static uint64_t hash_end(struct dr_tier_sorter *s, size_t link, const struct link_end *end,
                         const struct dr_value *value)
{
    uint64_t hash = dr_fnv1a(DR_FNV_START, &link, sizeof link);
    for (uint32_t i = 0; i < end->count; i++) {
        const uint32_t column = (uint32_t)end->column[i];
        const struct dr_cell cell =
            dr_cells_get(&s->state[end->table].cells, column, &value[column]);
        for (size_t k = 0; k < cell.len; k++) {
            const char c = cell.data[k];
            const char lower = (char)(c >= 'A' && c <= 'Z' ? c | 0x20 : c);
            hash = dr_fnv1a(hash, &lower, 1);
        }
        const bool is_null = cell.kind == DR_CELL_NULL;
        hash = dr_fnv1a(hash, &is_null, 1);
    }
    return hash;
}

static void note_parent(struct dr_tier_sorter *s, uint32_t table, const struct dr_value *value,
                        int32_t day)
{
    for (size_t i = 0; i < s->link_count && s->days.count < PARENTS_MAX; i++) {
        if (s->link[i].parent.table == table && day != DR_TIER_UNDATED) {
            const uint64_t hash = hash_end(s, i, &s->link[i].parent, value);
            *dr_set_put(&s->days, &hash, sizeof hash) = (uint64_t)day;
        }
    }
}

/* So many parents belong to very few roots, so the last root's day stands in for theirs. */
static int32_t day_of_parent(struct dr_tier_sorter *s, uint32_t table, const struct dr_value *value)
{
    for (size_t i = 0; i < s->link_count; i++) {
        if (s->link[i].child.table != table) {
            continue;
        }
        const uint64_t hash = hash_end(s, i, &s->link[i].child, value);
        const uint64_t day = dr_set_get(&s->days, &hash, sizeof hash);
        if (day != DR_TIER_UNDATED) {
            return (int32_t)day;
        }
    }
    return s->days.count >= PARENTS_MAX ? s->root_day : DR_TIER_UNDATED;
}

/* ---- masks ---- */

static struct dr_value make_token(struct dr_tier_sorter *s, uint32_t table, uint32_t column,
                                  const struct dr_value *value, const struct mark *mark)
{
    const struct dr_tier_table *t = &s->table[table];
    const struct dr_cell cell = dr_cells_get(&s->state[table].cells, column, value);
    const struct dr_mask_source source = {.key = mark,
                                          .key_bytes = offsetof(struct mark, is_left_out),
                                          .position = t->archived->shape.column[column].name,
                                          .value = cell.data,
                                          .value_bytes = cell.len};
    dr_str_clear(&s->token);
    dr_mask_add_token(t->mask[column], s->keys, &source, DR_MASK_DIGITS, &s->token);
    return (struct dr_value){.type = DR_V_TEXT,
                             .data = dr_arena_memdup(s->tokens, s->token.data, s->token.len),
                             .len = s->token.len};
}

/* NULL stays NULL, as it does in a masked table. */
static const struct dr_value *apply_masks(struct dr_tier_sorter *s, uint32_t table,
                                          const struct dr_value *value, const struct mark *mark)
{
    const struct dr_tier_table *t = &s->table[table];
    dr_arena_reset(s->tokens);
    for (uint32_t i = 0; i < t->archived->shape.column_count; i++) {
        const struct dr_mask *mask = t->mask[i];
        if (t->index[i] == DR_TIER_OMITTED || (mask != nullptr && mask->kind == DR_MASK_NULL)) {
            s->masked[i] = (struct dr_value){.type = DR_V_NULL};
        } else if (mask == nullptr || value[i].type == DR_V_NULL) {
            s->masked[i] = value[i];
        } else if (mask->kind == DR_MASK_TEXT) {
            s->masked[i] =
                (struct dr_value){.type = DR_V_TEXT, .data = mask->text, .len = strlen(mask->text)};
        } else {
            s->masked[i] = make_token(s, table, i, &value[i], mark);
        }
    }
    return s->masked;
}

/* ---- rows ---- */

static enum dr_code place(struct dr_tier_sorter *s, uint32_t table, const struct dr_value *value,
                          const struct mark *mark, int32_t day, struct dr_err *err)
{
    const struct table_state *t = &s->state[table];
    note_parent(s, table, value, day);
    if (mark->is_left_out) {
        return DR_OK;
    }
    const uint64_t key = dr_tier_pile_key(table, dr_tier_period_of(day, t->unit));
    dr_str_clear(&s->record);
    dr_values_encode(t->has_masks ? apply_masks(s, table, value, mark) : value,
                     s->table[table].archived->shape.column_count, &s->record);
    return dr_tier_piles_add(s->piles, key, s->record.data, s->record.len, err);
}

enum dr_code dr_tier_sorter_add(struct dr_tier_sorter *s, const struct dr_archived_row *row,
                                bool is_left_out, struct dr_err *err)
{
    const struct mark mark = {(uint64_t)row->position.step_id, row->position.frame,
                              row->position.item, is_left_out};
    while (s->table[s->current].archived != row->table) {
        s->current = (s->current + 1) % s->count;
    }
    const struct table_state *t = &s->state[s->current];
    if (s->has_waiting_tables && !s->has_frame && row->schema != nullptr) {
        learn_links(s, row->schema);
    }
    s->has_frame = true;
    if (t->waits) {
        dr_str_clear(&s->record);
        dr_str_addn(&s->record, &mark, sizeof mark);
        dr_values_encode(row->value, row->table->shape.column_count, &s->record);
        return dr_tier_piles_add(&s->waiting, s->current, s->record.data, s->record.len, err);
    }
    const int32_t day = t->time_at < 0 ? DR_TIER_UNDATED : dr_tier_day_of(&row->value[t->time_at]);
    if (row->table->is_root) {
        s->has_root_rows = true;
        s->root_day = day;
    }
    return place(s, s->current, row->value, &mark, day, err);
}

static enum dr_code decode_waiting(struct dr_tier_sorter *s, const void *record, size_t bytes,
                                   struct dr_err *err)
{
    uint32_t count = s->table[s->current].archived->shape.column_count;
    return dr_values_decode((const char *)record + sizeof(struct mark), bytes - sizeof(struct mark),
                            s->decoded, count, &count, err);
}

static enum dr_code note_waiting(void *arg, const void *record, size_t bytes, struct dr_err *err)
{
    struct dr_tier_sorter *s = arg;
    DR_TRY(decode_waiting(s, record, bytes, err));
    note_parent(s, s->current, s->decoded, day_of_parent(s, s->current, s->decoded));
    return DR_OK;
}

static enum dr_code place_waiting(void *arg, const void *record, size_t bytes, struct dr_err *err)
{
    struct dr_tier_sorter *s = arg;
    struct mark mark;
    memcpy(&mark, record, sizeof mark);
    DR_TRY(decode_waiting(s, record, bytes, err));
    return place(s, s->current, s->decoded, &mark, day_of_parent(s, s->current, s->decoded), err);
}

static enum dr_code read_waiting(struct dr_tier_sorter *s, dr_tier_take take, struct dr_err *err)
{
    for (uint32_t i = 0; i < s->count; i++) {
        const struct dr_tier_pile *pile = dr_tier_piles_find(&s->waiting, i);
        s->current = i;
        if (pile != nullptr) {
            DR_TRY(dr_tier_piles_read(&s->waiting, pile, take, s, err));
        }
    }
    return DR_OK;
}

static bool may_precede_parent(const struct dr_tier_sorter *s)
{
    for (const struct link *link = s->link; link < s->link + s->link_count; link++) {
        if (link->parent.table >= link->child.table && s->state[link->parent.table].waits) {
            return true;
        }
    }
    return false;
}

/* In a table that refers to itself, a row may wait before its parent. Each pass finds the days of
 * at least one more generation. */
static enum dr_code find_late_parents(struct dr_tier_sorter *s, struct dr_err *err)
{
    size_t known = 0;
    for (int pass = 0; pass < GENERATIONS_MAX && s->days.count > known; pass++) {
        known = s->days.count;
        DR_TRY(read_waiting(s, note_waiting, err));
    }
    return DR_OK;
}

enum dr_code dr_tier_sorter_end_frame(struct dr_tier_sorter *s, bool is_last, bool *is_settled_out,
                                      struct dr_err *err)
{
    *is_settled_out = is_last || s->has_root_rows || !s->has_waiting_tables;
    s->has_frame = s->has_root_rows = false;
    if (!*is_settled_out) {
        return DR_OK;
    }
    if (may_precede_parent(s)) {
        DR_TRY(find_late_parents(s, err));
    }
    DR_TRY(read_waiting(s, place_waiting, err));
    dr_tier_piles_clear(&s->waiting);
    dr_set_fini(&s->days);
    return DR_OK;
}
