/* SPDX-License-Identifier: Apache-2.0 */
/* The registry of key selectors, and the cluster slot of a key, which planners need too. */
#include "store/key_selection.h"

#include <assert.h>
#include <string.h>

constexpr int SELECTORS_MAX = 8;
constexpr int SLOTS = 16384;
constexpr int POLYNOMIAL = 0x1021;

static struct {
    const char *kind;
    dr_key_selector *select;
    bool is_default;
} selectors[SELECTORS_MAX];
static size_t selector_count;

void dr_key_selector_register(const char *kind, dr_key_selector *selector, bool is_default)
{
    assert(selector_count < SELECTORS_MAX);
    selectors[selector_count].kind = kind;
    selectors[selector_count].is_default = is_default;
    selectors[selector_count++].select = selector;
}

enum dr_code dr_key_selection_open(const json_t *job, struct dr_key_selection *out,
                                   struct dr_err *err)
{
    const char *kind = dr_json_get_text(job, "kind");
    for (size_t i = 0; i < selector_count; i++) {
        if (kind == nullptr ? selectors[i].is_default : strcmp(kind, selectors[i].kind) == 0) {
            return selectors[i].select(job, out, err);
        }
    }
    return dr_fail(err, DR_INPUT, "this kind of job does not select keys");
}

/* CRC16 as in XMODEM. */
static uint32_t crc16(const char *data, size_t bytes)
{
    uint32_t crc = 0;
    for (size_t i = 0; i < bytes; i++) {
        crc ^= (uint32_t)(unsigned char)data[i] << 8;
        for (int bit = 0; bit < 8; bit++) {
            crc = (crc & 0x8000) != 0 ? (crc << 1) ^ POLYNOMIAL : crc << 1;
        }
        crc &= 0xffff;
    }
    return crc;
}

/* The hash tag stands between the first "{" and the next "}". */
uint32_t dr_redis_slot(const char *key, size_t bytes)
{
    const char *open = memchr(key, '{', bytes);
    if (open != nullptr) {
        size_t rest = bytes - (size_t)(open + 1 - key);
        const char *close = memchr(open + 1, '}', rest);
        if (close != nullptr && close > open + 1) { /* "{}" is not a tag */
            return crc16(open + 1, (size_t)(close - open - 1)) % SLOTS;
        }
    }
    return crc16(key, bytes) % SLOTS;
}
