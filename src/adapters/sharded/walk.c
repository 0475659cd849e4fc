/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the shards one after the other. A cursor is a struct place, and then the cursor of the
 * node's own adapter. */
#include <string.h>

#include "adapters/sharded/sharded_private.h"
#include "base/bytes.h"
#include "base/hash.h"

struct position {
    uint32_t shard;
    bool is_done; /* with this shard; the cursor still tells where the last batch came from */
};

constexpr int POSITION_BYTES = 13; /* the shard, the mark of its layout, is_done */

static uint64_t layout_token(const struct sharded_store *s, uint32_t shard)
{
    const char *name = sharded_name(s, shard);
    return dr_fnv1a(DR_FNV_START + sharded_count(s), name, strlen(name));
}

/* False for the start, and for a place in another layout. */
static bool read_position(const struct sharded_store *s, const struct dr_cursor *c,
                          struct position *out)
{
    *out = (struct position){};
    const uint32_t shard = c->len < POSITION_BYTES ? UINT32_MAX : (uint32_t)dr_get_le(c->data, 4);
    if (shard >= sharded_count(s) || dr_get_le(c->data + 4, 8) != layout_token(s, shard)) {
        return false;
    }
    *out = (struct position){shard, c->data[POSITION_BYTES - 1] != 0};
    return true;
}

static enum dr_code write_position(const struct sharded_store *s, uint32_t shard,
                                   struct dr_batch *b, struct dr_err *err)
{
    struct dr_cursor *c = &b->after;
    c->len = b->is_end ? 0 : c->len;
    if (c->len > DR_CURSOR_BYTES_MAX - POSITION_BYTES) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: a key is too long to scan by", s->table);
    }
    memmove(c->data + POSITION_BYTES, c->data, c->len);
    c->len += POSITION_BYTES;
    dr_put_le(c->data, shard, 4);
    dr_put_le(c->data + 4, layout_token(s, shard), 8);
    c->data[POSITION_BYTES - 1] = b->is_end;
    return DR_OK;
}

bool sharded_origin(const struct sharded_store *s, const struct dr_batch *batch,
                    uint32_t *shard_out)
{
    struct position position;
    if (batch->schema == nullptr) {
        const bool is_known = read_position(s, &batch->after, &position);
        *shard_out = position.shard;
        return is_known;
    }
    DR_AUTO(json) json_t *schema = json_loads(batch->schema, 0, nullptr);
    const json_t *shard = json_object_get(schema, "shard");
    const json_int_t count = dr_json_get_integer(shard, "of");
    const json_int_t number = dr_json_get_integer(shard, "number");
    *shard_out = (uint32_t)number;
    return count == sharded_count(s) && number >= 0 && number < count;
}

/* The archive shows one table. */
static enum dr_code rename_schema(const struct sharded_store *s, uint32_t shard, struct dr_batch *b,
                                  struct dr_err *err)
{
    DR_AUTO(json) json_t *schema = json_loads(b->schema, 0, nullptr);
    int bad = json_object_update_new(json_array_get(json_object_get(schema, "tables"), 0),
                                     json_pack("{s:s, s:s}", "schema", "main", "table", s->table));
    bad |= json_object_set_new(
        schema, "shard",
        json_pack("{s:I, s:I}", "number", (json_int_t)shard, "of", (json_int_t)sharded_count(s)));
    DR_AUTO(free) char *text = bad != 0 ? nullptr : dr_json_text_in_order(schema);
    b->schema = text == nullptr ? nullptr : dr_arena_strdup(b->arena, text);
    return b->schema == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code scan(struct sharded_store *s, const struct dr_range *range,
                         const struct dr_budget *budget, const struct dr_cursor *from,
                         struct dr_batch *b, struct dr_err *err)
{
    struct position position;
    struct sharded_copy copy;
    struct dr_budget own = *budget;
    struct dr_cursor inner = {};
    if (read_position(s, from, &position) && !position.is_done) {
        inner.len = from->len - POSITION_BYTES;
        memcpy(inner.data, from->data + POSITION_BYTES, inner.len);
    }
    s->shard = position.shard + position.is_done;
    if (s->shard == sharded_count(s)) {
        b->is_end = true;
        return DR_OK;
    }
    /* The other copies are found by the key's values. */
    own.with_values = budget->with_values || (!budget->is_check && sharded_copies(s, s->shard) > 1);
    DR_TRY(sharded_open(s, s->shard, 0, range, &copy, err));
    DR_TRY(dr_store_scan(copy.node->store, &copy.range, &own, &inner, b, err));
    if (b->schema != nullptr) {
        DR_TRY(rename_schema(s, s->shard, b, err));
    }
    DR_TRY(write_position(s, s->shard, b, err));
    b->is_end = b->is_end && s->shard + 1 == sharded_count(s);
    b->looked = b->count == 0 && b->looked == 0 && !b->is_end ? 1 : b->looked;
    b->scanned = 0;
    /* A replaced copy that still stands would look complete. */
    return b->is_end ? sharded_check_map(s, err) : DR_OK;
}

enum dr_code sharded_scan(void *impl, const struct dr_range *range, const struct dr_budget *budget,
                          const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err)
{
    enum dr_code rc = sharded_begin(impl, range->collection, err);
    return sharded_end(impl, rc == DR_OK ? scan(impl, range, budget, from, batch, err) : rc, err);
}

static enum dr_code sum_rows(struct sharded_store *s, const struct dr_range *range,
                             uint64_t *rows_out, struct dr_err *err)
{
    DR_TRY(sharded_begin(s, range->collection, err));
    for (uint32_t i = 0; i < sharded_count(s); i++) {
        struct sharded_copy copy;
        uint64_t rows = 0;
        DR_TRY(sharded_open(s, i, 0, range, &copy, err));
        DR_TRY(dr_store_count(copy.node->store, &copy.range, &rows, err));
        *rows_out += rows;
    }
    return DR_OK;
}

enum dr_code sharded_count_rows(void *impl, const struct dr_range *range, uint64_t *rows_out,
                                struct dr_err *err)
{
    struct sharded_store *s = impl;
    enum dr_code rc = sum_rows(s, range, rows_out, err);
    return sharded_end(s, rc, err);
}
