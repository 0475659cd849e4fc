/* SPDX-License-Identifier: Apache-2.0 */
/* Applies a map's masks to an archived SQL row, as the erasure has applied them to the table.
 * Masking a row again changes nothing, so a cold tier has the same values before and after its
 * archive is rewritten. Any thread. */
#include <string.h>

#include "archive/rows/cell.h"
#include "base/array.h"
#include "base/json_scan.h"
#include "base/words.h"
#include "engine/operation/mask_key.h"
#include "engine/privacy/erasure/erasure_private.h"

constexpr size_t ARENA_BYTES = 1024;
constexpr size_t WHEN_BYTES = 40;
constexpr uint32_t NO_COLUMN = UINT32_MAX;

/* ---- changes ---- */

void erasure_changes_clear(struct erasure_changes *c)
{
    c->count = 0;
    if (c->arena != nullptr) {
        dr_arena_reset(c->arena);
    }
}

void erasure_changes_fini(struct erasure_changes *c)
{
    dr_free(c->column);
    dr_arena_destroy(c->arena);
    dr_cipher_key_wipe(&c->keys.key);
}

static struct dr_masks masks_of(struct erasure_changes *c, const struct erasure_place *place)
{
    struct dr_masks masks = {};
    if (c->arena == nullptr) {
        c->arena = dr_arena_create(ARENA_BYTES);
    }
    const bool is_valid = place->mask != nullptr &&
                          dr_masks_parse(place->mask, "mask", c->arena, &masks, nullptr) == DR_OK;
    return is_valid ? masks : (struct dr_masks){};
}

enum dr_code erasure_changes_load_keys(struct erasure_changes *c, struct dr_queue *q,
                                       const struct dr_op *op, const struct tombstones *list,
                                       struct dr_err *err)
{
    c->keys.seed = op->uid;
    for (const struct tombstones *m = list; m != nullptr; m = m->next) {
        DR_EACH_PLACE (place, m->nearby) {
            const struct dr_masks masks = masks_of(c, place);
            if (dr_masks_have(&masks, DR_MASK_HASH)) {
                return dr_mask_key_load(q, true, &c->keys, err);
            }
        }
    }
    return DR_OK;
}

static bool is_same_value(const struct dr_value *a, const struct dr_value *b)
{
    DR_AUTO(str) struct dr_str x = {};
    DR_AUTO(str) struct dr_str y = {};
    dr_values_encode(a, 1, &x);
    dr_values_encode(b, 1, &y);
    return x.len == y.len && memcmp(x.data, y.data, x.len) == 0;
}

void erasure_change_value(struct erasure_changes *c, const struct dr_archived_row *row,
                          uint32_t column, struct dr_value value)
{
    struct dr_value *own = (struct dr_value *)&row->value[column]; /* the reader's buffer */
    if (!is_same_value(own, &value)) {
        *own = value;
        DR_ARRAY_GROW(c->column, c->count, c->room);
        c->column[c->count++] = column;
    }
}

/* ---- new values ---- */

struct masking {
    struct erasure_changes *changes;
    struct erasure_item *item;
    const struct dr_mask *mask;
    dr_wall_ms erased_at;
};

static uint32_t find_column(const struct erasure_item *item, const char *name)
{
    uint32_t column = NO_COLUMN;
    (void)erasure_item_column(item, name, &column);
    return column;
}

static void add_template(const struct masking *g, struct dr_str *out)
{
    const struct dr_archived_row *row = g->item->row;
    DR_AUTO(json) json_t *pieces = dr_mask_pieces(g->mask->text);
    for (size_t i = 0; i < json_array_size(pieces); i++) {
        const char *piece = json_string_value(json_array_get(pieces, i));
        const bool is_field = i % 2 == 1;
        const uint32_t column = is_field ? find_column(g->item, piece) : NO_COLUMN;
        if (column != NO_COLUMN) {
            dr_cell_add_text(row->table, column, &row->value[column], out);
        } else if (!is_field) {
            dr_str_add(out, piece);
        }
    }
}

static void add_time(const struct masking *g, enum dr_logical_type type, struct dr_str *out)
{
    char when[WHEN_BYTES];
    const int day_bytes = (int)strlen("2000-01-31");
    (void)dr_wall_text(g->erased_at, when, sizeof when);
    if (type == DR_LOGICAL_INTEGER) {
        dr_str_addf(out, "%lld", (long long)(g->erased_at / DR_SECOND_MS));
    } else if (type == DR_LOGICAL_DATE) {
        dr_str_addf(out, "%.*s", day_bytes, when);
    } else {
        dr_str_addf(out, "%.*s %.8s%s", day_bytes, when, when + day_bytes + 1,
                    type == DR_LOGICAL_TIMESTAMPTZ ? "+00" : "");
    }
}

/* The text that replaces `old`, in the arena. NULL stands for SQL's NULL in both. */
static const char *masked_text(const struct masking *g, const char *old, enum dr_logical_type type)
{
    const struct dr_mask *mask = g->mask;
    DR_AUTO(str) struct dr_str text = {};
    if (mask->kind == DR_MASK_NULL || (old == nullptr && mask->kind != DR_MASK_NOW)) {
        return nullptr;
    }
    if (mask->kind == DR_MASK_TEXT) {
        dr_str_add(&text, mask->text);
    } else if (mask->kind == DR_MASK_TEMPLATE) {
        add_template(g, &text);
    } else if (old == nullptr) {
        add_time(g, type, &text);
    } else if (mask->kind == DR_MASK_NOW || dr_mask_is_token(old, strlen(old))) {
        return old;
    } else {
        const struct dr_mask_source source = {.key = &g->item->row->position,
                                              .key_bytes = sizeof g->item->row->position,
                                              .position = mask->name,
                                              .value = old,
                                              .value_bytes = strlen(old)};
        dr_mask_add_token(mask, &g->changes->keys, &source, DR_MASK_DIGITS, &text);
    }
    return dr_arena_strdup(g->changes->arena, dr_str_text(&text));
}

/* In the form that an archive has for a column of that type. */
static struct dr_value typed_value(const char *text, enum dr_logical_type type)
{
    int64_t number = 0;
    if (text == nullptr) {
        return (struct dr_value){.type = DR_V_NULL};
    }
    if (type == DR_LOGICAL_BOOLEAN) {
        return (struct dr_value){.type = DR_V_INT, .i = dr_is_listed(text, "1 t true TRUE yes on")};
    }
    if (type == DR_LOGICAL_INTEGER && dr_parse_i64(text, &number)) {
        return (struct dr_value){.type = DR_V_INT, .i = number};
    }
    return (struct dr_value){.type = type == DR_LOGICAL_BINARY ? DR_V_BLOB : DR_V_TEXT,
                             .data = text,
                             .len = strlen(text)};
}

static void mask_column(const struct masking *g, uint32_t column)
{
    const struct dr_archived_row *row = g->item->row;
    const enum dr_logical_type type = row->table->shape.column[column].logical;
    DR_AUTO(str) struct dr_str text = {};
    dr_cell_add_text(row->table, column, &row->value[column], &text);
    const char *old = row->value[column].type == DR_V_NULL ? nullptr : dr_str_text(&text);
    const char *masked = masked_text(g, old, type);
    if (masked != old) {
        erasure_change_value(g->changes, row, column, typed_value(masked, type));
    }
}

static struct dr_json_span find_member(struct dr_json_span span, const char *path)
{
    while (span.at != nullptr && *path != '\0') {
        const size_t bytes = strcspn(path, ".");
        DR_AUTO(free) char *name = dr_asprintf("%.*s", (int)bytes, path);
        span = dr_json_scan_member(span, name);
        path += bytes + (path[bytes] == '.');
    }
    return span;
}

/* Replaces only the member's text, so that all other numbers keep their digits. */
static void mask_document(const struct masking *g, uint32_t column, const char *path)
{
    const struct dr_archived_row *row = g->item->row;
    DR_AUTO(str) struct dr_str text = {};
    dr_cell_add_text(row->table, column, &row->value[column], &text);
    const struct dr_json_span member =
        find_member(dr_json_scan_value(dr_str_text(&text), text.len), path);
    if (member.at == nullptr || dr_json_span_is(member, "null")) {
        return;
    }
    DR_AUTO(json) json_t *parsed = json_loadb(member.at, member.len, JSON_DECODE_ANY, nullptr);
    const char *old = json_is_string(parsed)
                          ? json_string_value(parsed)
                          : dr_arena_printf(g->changes->arena, "%.*s", (int)member.len, member.at);
    const char *masked = masked_text(g, old, DR_LOGICAL_TEXT);
    if (dr_is_same_text(masked, old)) {
        return;
    }
    DR_AUTO(json) json_t *value = masked == nullptr ? json_null() : json_string(masked);
    DR_AUTO(free) char *dumped = json_dumps(value, JSON_ENCODE_ANY);
    const char *whole =
        dr_arena_printf(g->changes->arena, "%.*s%s%s", (int)(member.at - text.data), text.data,
                        dumped != nullptr ? dumped : "null", member.at + member.len);
    erasure_change_value(g->changes, row, column, typed_value(whole, DR_LOGICAL_JSON));
}

static void apply_mask(const struct masking *g)
{
    const char *name = g->mask->name;
    const char *dot = strchr(name, '.');
    uint32_t column = find_column(g->item, name);
    if (column != NO_COLUMN) {
        mask_column(g, column);
    } else if (dot != nullptr) {
        DR_AUTO(free) char *head = dr_asprintf("%.*s", (int)(dot - name), name);
        column = find_column(g->item, head);
        if (column != NO_COLUMN) {
            mask_document(g, column, dot + 1);
        }
    }
}

/* ---- rows ---- */

struct masked_place {
    const struct erasure_place *place;
    dr_wall_ms erased_at;
};

/* Templates come last, so that they cannot copy a value that another mask hides. */
static void apply_masks(struct erasure_changes *c, struct erasure_item *item,
                        struct masked_place at)
{
    const struct dr_masks masks = masks_of(c, at.place);
    for (int pass = 0; pass < 2; pass++) {
        for (uint32_t i = 0; i < masks.count; i++) {
            if ((masks.mask[i].kind == DR_MASK_TEMPLATE) == (pass == 1)) {
                apply_mask(&(struct masking){c, item, &masks.mask[i], at.erased_at});
            }
        }
    }
}

/* An earlier state of a person's own row may be theirs by its key alone. */
static bool is_masked_by(struct erasure_item *item, const struct tombstones *list,
                         const struct tombstones *m, const struct erasure_place *place)
{
    return place->action == ERASURE_MASK &&
           (erasure_item_owner(item, list, m, place) == ERASURE_THEIRS ||
            erasure_item_has_key(item, m, place));
}

bool erasure_mask_row(struct erasure_changes *c, struct erasure_item *item,
                      const struct tombstones *list, bool *lacks_mask_out)
{
    DR_AUTO(free) struct masked_place *found = nullptr;
    size_t count = 0;
    size_t room = 0;
    if (erasure_item_action(item, list) == ERASURE_DELETE) {
        return false;
    }
    /* All are found first, because a mask may hide the column by which another place finds the row.
     */
    for (const struct tombstones *m = list; m != nullptr; m = m->next) {
        DR_EACH_PLACE (place, m->nearby) {
            if (!is_masked_by(item, list, m, place)) {
                continue;
            }
            *lacks_mask_out |= place->mask == nullptr;
            DR_ARRAY_GROW(found, count, room);
            found[count++] = (struct masked_place){place, m->stored.record.started_at};
        }
    }
    for (size_t i = 0; i < count && !*lacks_mask_out; i++) {
        apply_masks(c, item, found[i]);
    }
    return count > 0 && !*lacks_mask_out;
}
