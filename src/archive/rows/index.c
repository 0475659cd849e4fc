/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and reads a frame's index: its time, its runs, and a Bloom filter of its keys.
 * archive/rows/README.md has the bytes. One thread per indexer. */
#include "archive/rows/index.h"

#include <string.h>
#include <xxhash.h>

#include "archive/rows/rows_private.h"
#include "base/bytes.h"

constexpr int SECTION_CONTENTS = 1;
constexpr int SECTION_KEYS = 2;
constexpr size_t HEAD_BYTES = 8;
constexpr size_t CHECKSUM_BYTES = 8;
constexpr size_t TIME_BYTES = 8;
constexpr size_t WORD_BYTES = 8;
/* About one frame in fifty is unpacked in vain. All bits of a key lie in one word. */
constexpr int BITS_PER_KEY = 10;
constexpr int BITS_SET = 5;

struct dr_indexer {
    struct rows_contents contents;
    struct rows_scratch scratch;
    uint8_t *data;
    size_t room;
};

/* The key's bits, and the offset of their word. */
static uint64_t place_key(uint64_t hash, size_t word_count, size_t *offset_out)
{
    uint64_t bits = 0;
    for (int i = 0; i < BITS_SET; i++) {
        bits |= UINT64_C(1) << (hash >> (6 * i) & 63);
    }
    *offset_out = (size_t)((hash >> 32) * word_count >> 32) * WORD_BYTES;
    return bits;
}

/* ---- writing ---- */

struct dr_indexer *dr_indexer_create(void)
{
    return dr_calloc(1, sizeof(struct dr_indexer));
}

void dr_indexer_destroy(struct dr_indexer *indexer)
{
    if (indexer != nullptr) {
        rows_contents_fini(&indexer->contents);
        rows_scratch_fini(&indexer->scratch);
        dr_free(indexer->data);
        dr_free(indexer);
    }
}

/* Completes the section around a body that is in place. Returns the section's length. */
static size_t close_section(uint8_t *section, uint32_t type, size_t body_bytes, uint64_t frame)
{
    const size_t covered = HEAD_BYTES + body_bytes;
    dr_put_le(section, type, 4);
    dr_put_le(section + 4, body_bytes, 4);
    dr_put_le(section + covered, XXH3_64bits_withSeed(section, covered, frame), CHECKSUM_BYTES);
    return covered + CHECKSUM_BYTES;
}

static bool has_keys(const struct rows_form *form)
{
    return form != nullptr && (form->decoder != nullptr || form->archived.shape.key.count > 0);
}

static size_t write_contents(const struct rows_contents *c, uint64_t items, uint8_t *body)
{
    uint8_t *at = body + TIME_BYTES;
    dr_put_le(body, (uint64_t)dr_wall_now(), TIME_BYTES);
    for (size_t i = 0; i < c->run_count; i++, at += ROWS_INDEX_RUN_BYTES) {
        dr_put_le(at, c->run[i].form == nullptr ? 0 : c->run[i].form->hash, 8);
        dr_put_le(at + 8, c->run[i].count == 0 ? items : c->run[i].count, 4);
    }
    return (size_t)(at - body);
}

static void write_keys(struct dr_indexer *x, const struct dr_archive_item *item, uint64_t items,
                       uint8_t *body, size_t word_count)
{
    const struct dr_str *key = &x->scratch.key;
    memset(body, 0, word_count * WORD_BYTES);
    for (size_t i = 0; i < x->contents.run_count; i++) {
        const struct rows_form *form = x->contents.run[i].form;
        const uint64_t count = x->contents.run[i].count == 0 ? items : x->contents.run[i].count;
        for (uint64_t k = 0; k < count && has_keys(form); k++) {
            size_t at = 0;
            if (rows_item_key(form, &item[k], &x->scratch)) {
                const uint64_t bits =
                    place_key(rows_hash(key->data, key->len) ^ form->hash, word_count, &at);
                dr_put_le(body + at, dr_get_le(body + at, WORD_BYTES) | bits, WORD_BYTES);
            }
        }
        item += count;
    }
}

static size_t count_words(const struct rows_contents *c, uint64_t items)
{
    uint64_t keys = 0;
    for (size_t i = 0; i < c->run_count; i++) {
        keys += !has_keys(c->run[i].form) ? 0 : c->run[i].count == 0 ? items : c->run[i].count;
    }
    return (size_t)(keys * BITS_PER_KEY + 63) / 64;
}

enum dr_code dr_indexer_make(struct dr_indexer *x, uint64_t n, const char *schema,
                             const struct dr_archive_item *item, uint64_t count,
                             const void **sections_out, size_t *bytes_out, struct dr_err *err)
{
    const struct rows_contents *c = &x->contents;
    *sections_out = "";
    *bytes_out = 0;
    enum dr_code rc = schema[0] == '\0'
                          ? DR_UNSUPPORTED
                          : rows_contents_parse(&x->contents, schema, nullptr, nullptr);
    if (rc != DR_OK || !rows_runs_fit(c->run, c->run_count, count)) {
        return rc == DR_NOMEM ? dr_fail_nomem(err) : DR_OK;
    }
    const size_t words = count_words(c, count);
    const size_t needed = 2 * (HEAD_BYTES + CHECKSUM_BYTES) + TIME_BYTES +
                          c->run_count * ROWS_INDEX_RUN_BYTES + words * WORD_BYTES;
    if (needed > x->room) {
        dr_free(x->data);
        x->data = dr_try_malloc(2 * needed);
        x->room = x->data == nullptr ? 0 : 2 * needed;
    }
    if (x->data == nullptr) {
        return dr_fail_nomem(err);
    }
    size_t bytes =
        close_section(x->data, SECTION_CONTENTS, write_contents(c, count, x->data + HEAD_BYTES), n);
    if (words > 0) {
        write_keys(x, item, count, x->data + bytes + HEAD_BYTES, words);
        bytes += close_section(x->data + bytes, SECTION_KEYS, words * WORD_BYTES, n);
    }
    *sections_out = x->data;
    *bytes_out = bytes;
    return DR_OK;
}

/* ---- reading ---- */

size_t dr_indexer_measure(const uint8_t *sections, size_t bytes)
{
    size_t at = 0;
    while (at + HEAD_BYTES <= bytes && dr_get_le(sections + at, 4) != 0) {
        at += HEAD_BYTES + (size_t)dr_get_le(sections + at + 4, 4) + CHECKSUM_BYTES;
    }
    return at < bytes ? at : bytes;
}

struct rows_index rows_index_parse(const uint8_t *sections, size_t bytes, uint64_t frame)
{
    struct rows_index index = {};
    while (bytes >= HEAD_BYTES + CHECKSUM_BYTES) {
        const uint64_t type = dr_get_le(sections, 4);
        const size_t body_bytes = (size_t)dr_get_le(sections + 4, 4);
        const size_t covered = HEAD_BYTES + body_bytes;
        const uint8_t *body = sections + HEAD_BYTES;
        if (body_bytes > bytes - HEAD_BYTES - CHECKSUM_BYTES ||
            dr_get_le(sections + covered, CHECKSUM_BYTES) !=
                XXH3_64bits_withSeed(sections, covered, frame)) {
            break;
        }
        if (type == SECTION_CONTENTS && body_bytes >= TIME_BYTES) {
            index.archived_at = (dr_wall_ms)dr_get_le(body, TIME_BYTES);
            index.run = body + TIME_BYTES;
            index.run_count = (body_bytes - TIME_BYTES) / ROWS_INDEX_RUN_BYTES;
        } else if (type == SECTION_KEYS) {
            index.word = body;
            index.word_count = body_bytes / WORD_BYTES;
        }
        sections += covered + CHECKSUM_BYTES;
        bytes -= covered + CHECKSUM_BYTES;
    }
    return index;
}

uint64_t rows_index_run(const struct rows_index *index, size_t i, uint64_t *hash_out)
{
    *hash_out = dr_get_le(index->run + i * ROWS_INDEX_RUN_BYTES, 8);
    return dr_get_le(index->run + i * ROWS_INDEX_RUN_BYTES + 8, 4);
}

bool rows_index_may_contain(const struct rows_index *index, uint64_t form_hash,
                            const struct rows_keys *keys)
{
    for (size_t i = 0; index->word_count > 0 && i < keys->set.count; i++) {
        size_t at = 0;
        const uint64_t bits = place_key(keys->at[i].hash ^ form_hash, index->word_count, &at);
        if ((dr_get_le(index->word + at, WORD_BYTES) & bits) == bits) {
            return true;
        }
    }
    return index->word_count == 0;
}
