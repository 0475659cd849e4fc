/* SPDX-License-Identifier: Apache-2.0 */
/* Positions of a walk: keys as the index has them, and their bytes in a dr_cursor.
 *
 * Bytes: version, kind, then for MONGODB_AT_COUNT the count (8 bytes), for MONGODB_AT_KEY the key's
 * length (4), the key (BSON), whether the list is short (1), its length (4) and 8 bytes for each
 * id. Integers are little-endian. A position that does not fit goes back to the start of the range:
 * items may come again then, none is skipped. */
#include <string.h>

#include "adapters/mongodb/walk/walk.h"
#include "base/bytes.h"
#include "base/hash.h"

constexpr int VERSION = 1;
constexpr size_t HEAD_BYTES = 2;
constexpr size_t KEY_BYTES_MAX = 3 * 1024;

static_assert(HEAD_BYTES + 4 + KEY_BYTES_MAX + 5 + 8 * MONGODB_IDS_MAX <= DR_CURSOR_BYTES_MAX,
              "the longest position fits a cursor");

void mongodb_position_fini(struct mongodb_position *p)
{
    bson_destroy(p->key);
    p->key = nullptr;
    p->kind = MONGODB_AT_START;
    p->id_count = 0;
    p->given = 0;
    p->is_list_short = false;
}

static enum dr_code fail_damaged(struct dr_err *err)
{
    return dr_fail(err, DR_CORRUPT,
                   "the saved position of a scan of MongoDB is damaged; run the step again from "
                   "its beginning");
}

static enum dr_code decode_key(const struct dr_cursor *from, struct mongodb_position *out,
                               struct dr_err *err)
{
    bson_t key;
    size_t at = HEAD_BYTES + 4;
    if (from->len < at) {
        return fail_damaged(err);
    }
    uint64_t key_bytes = dr_get_le(from->data + HEAD_BYTES, 4);
    if (key_bytes > KEY_BYTES_MAX || from->len < at + key_bytes + 5 ||
        !bson_init_static(&key, from->data + at, (size_t)key_bytes) ||
        !bson_validate(&key, BSON_VALIDATE_NONE, nullptr) || bson_count_keys(&key) == 0) {
        return fail_damaged(err);
    }
    at += key_bytes;
    uint64_t id_count = dr_get_le(from->data + at + 1, 4);
    if (from->data[at] > 1 || id_count > MONGODB_IDS_MAX || from->len != at + 5 + 8 * id_count) {
        return fail_damaged(err);
    }
    out->is_list_short = from->data[at] == 1;
    out->id_count = (uint32_t)id_count;
    for (uint32_t i = 0; i < out->id_count; i++) {
        out->id[i] = dr_get_le(from->data + at + 5 + 8 * (size_t)i, 8);
    }
    out->key = bson_copy(&key);
    out->kind = MONGODB_AT_KEY;
    return DR_OK;
}

enum dr_code mongodb_position_decode(const struct dr_cursor *from, struct mongodb_position *out,
                                     struct dr_err *err)
{
    mongodb_position_fini(out);
    if (from == nullptr || from->len == 0) {
        return DR_OK;
    }
    if (from->len < HEAD_BYTES || from->len > DR_CURSOR_BYTES_MAX || from->data[0] != VERSION) {
        return fail_damaged(err);
    }
    switch (from->data[1]) {
    case MONGODB_AT_KEY:
        return decode_key(from, out, err);
    case MONGODB_AT_COUNT:
        if (from->len != HEAD_BYTES + 8) {
            return fail_damaged(err);
        }
        out->kind = MONGODB_AT_COUNT;
        out->given = dr_get_le(from->data + HEAD_BYTES, 8);
        return DR_OK;
    default:
        return fail_damaged(err);
    }
}

static void encode_count(uint64_t given, struct dr_cursor *out)
{
    out->data[0] = VERSION;
    out->data[1] = MONGODB_AT_COUNT;
    dr_put_le(out->data + HEAD_BYTES, given, 8);
    out->len = HEAD_BYTES + 8;
}

void mongodb_position_encode(const struct mongodb_position *p, struct dr_cursor *out)
{
    out->len = 0;
    if (p->kind == MONGODB_AT_START) {
        return;
    }
    if (p->kind == MONGODB_AT_COUNT || p->key->len > KEY_BYTES_MAX) {
        encode_count(p->given, out);
        return;
    }
    size_t at = HEAD_BYTES + 4;
    out->data[0] = VERSION;
    out->data[1] = MONGODB_AT_KEY;
    dr_put_le(out->data + HEAD_BYTES, p->key->len, 4);
    memcpy(out->data + at, bson_get_data(p->key), p->key->len);
    at += p->key->len;
    out->data[at] = p->is_list_short ? 1 : 0;
    dr_put_le(out->data + at + 1, p->id_count, 4);
    at += 5;
    for (uint32_t i = 0; i < p->id_count; i++) {
        dr_put_le(out->data + at, p->id[i], 8);
        at += 8;
    }
    out->len = (uint32_t)at;
}

uint64_t mongodb_id_hash(const bson_t *doc)
{
    bson_iter_t it;
    uint64_t hash = DR_FNV_START;
    if (!bson_iter_init_find(&it, doc, "_id")) {
        return hash;
    }
    /* The value's bytes lie between the end of its name and the next element. */
    hash = dr_fnv1a(hash, it.raw + it.type, 1);
    return it.d1 < it.next_off ? dr_fnv1a(hash, it.raw + it.d1, it.next_off - it.d1) : hash;
}

void mongodb_position_jump(struct mongodb_position *p, const bson_t *key)
{
    bson_t *copy = bson_copy(key);
    bson_destroy(p->key);
    p->key = copy;
    p->kind = MONGODB_AT_KEY;
    p->id_count = 0;
    p->is_list_short = false;
}

void mongodb_position_move(struct mongodb_position *p, const bson_t *key, uint64_t id_hash)
{
    p->given++;
    if (p->kind != MONGODB_AT_KEY || mongodb_key_compare(p->key, key) != 0) {
        mongodb_position_jump(p, key);
    }
    if (p->id_count == MONGODB_IDS_MAX) {
        p->is_list_short = true;
        p->id_count = 0;
    }
    if (!p->is_list_short) {
        p->id[p->id_count++] = id_hash;
    }
}

bool mongodb_position_has(const struct mongodb_position *p, const bson_t *key, uint64_t id_hash)
{
    if (p->kind != MONGODB_AT_KEY || p->id_count == 0 || mongodb_key_compare(p->key, key) != 0) {
        return false;
    }
    for (uint32_t i = 0; i < p->id_count; i++) {
        if (p->id[i] == id_hash) {
            return true;
        }
    }
    return false;
}

bool mongodb_is_hashed(const bson_iter_t *pattern_part)
{
    return BSON_ITER_HOLDS_UTF8(pattern_part) &&
           strcmp(bson_iter_utf8(pattern_part, nullptr), "hashed") == 0;
}

/* Is there an array anywhere on the path, its end included? */
static bool has_array(const bson_t *doc, const char *path)
{
    bson_iter_t it, child;
    const char *name = path;
    if (!bson_iter_init(&it, doc)) {
        return false;
    }
    for (;;) {
        const char *dot = strchr(name, '.');
        int length = dot == nullptr ? (int)strlen(name) : (int)(dot - name);
        if (!bson_iter_find_w_len(&it, name, length)) {
            return false;
        }
        if (BSON_ITER_HOLDS_ARRAY(&it)) {
            return true;
        }
        if (dot == nullptr || !bson_iter_recurse(&it, &child)) {
            return false;
        }
        it = child;
        name = dot + 1;
    }
}

bool mongodb_index_key(const bson_t *pattern, const bson_t *doc, bool is_flat, bson_t *out)
{
    bson_iter_t part, it;
    bool is_single = true;
    bson_init(out);
    (void)bson_iter_init(&part, pattern);
    while (bson_iter_next(&part)) {
        const char *path = bson_iter_key(&part);
        bool is_there =
            is_flat ? bson_iter_init_find(&it, doc, path) : mongodb_find_path(doc, path, &it);
        if (is_there ? BSON_ITER_HOLDS_ARRAY(&it) : !is_flat && has_array(doc, path)) {
            is_single = false;
        }
        if (mongodb_is_hashed(&part)) {
            (void)bson_append_int64(out, path, -1, mongodb_hash(is_there ? &it : nullptr));
        } else if (is_there) {
            (void)bson_append_iter(out, path, -1, &it);
        } else {
            (void)bson_append_null(out, path, -1);
        }
    }
    return is_single;
}

/* MaxKey belongs to the last chunk, so an upper bound of MaxKeys is open. */
static bool is_open_end(const struct dr_bound *upto)
{
    for (uint32_t i = 0; i < upto->parts; i++) {
        if (upto->part[i].type != DR_V_MAX) {
            return false;
        }
    }
    return true;
}

enum dr_code mongodb_key_in_range(const struct mongodb_coll *c, const struct dr_range *r,
                                  const bson_t *index_key, bool *is_in_out, struct dr_err *err)
{
    DR_AUTO(document) bson_t bound = BSON_INITIALIZER;
    *is_in_out = true;
    if (r->from.parts > 0) {
        if (!mongodb_bound_to(&r->from, c, &bound)) {
            return dr_fail(err, DR_INPUT, "%s: the range's lower bound is not valid", c->ns);
        }
        *is_in_out = mongodb_key_compare(index_key, &bound) >= 0;
        bson_reinit(&bound);
    }
    if (*is_in_out && !is_open_end(&r->upto)) {
        if (!mongodb_bound_to(&r->upto, c, &bound)) {
            return dr_fail(err, DR_INPUT, "%s: the range's upper bound is not valid", c->ns);
        }
        *is_in_out = mongodb_key_compare(index_key, &bound) < 0;
    }
    return DR_OK;
}
