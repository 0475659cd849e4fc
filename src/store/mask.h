/* SPDX-License-Identifier: Apache-2.0 */
/* Masks: what replaces the value of a column or field (docs/guides/masking.md). Pure; any thread.
 *
 * A random or hashed value is a *token*: "masked-", 13 to 17 digits and the mask's suffix. A value
 * that begins like a token is never masked by another token. */
#pragma once

#include "base/cipher.h"
#include "store/store.h"

#define DR_MASK_PREFIX "masked-"
#define DR_MASK_ALPHABET "0123456789bcdfghjkmnpqrstvwxz" /* no vowels, so no word is a token */

constexpr int DR_MASKS_MAX = 200;
constexpr int DR_MASK_TEXT_BYTES_MAX = 1000;
constexpr int DR_MASK_PREFIX_BYTES = sizeof DR_MASK_PREFIX - 1;
constexpr int DR_MASK_DIGITS = 17;     /* 82 bits */
constexpr int DR_MASK_DIGITS_MIN = 13; /* 63 bits: a random token in a short column */
constexpr size_t DR_MASK_KEY_ID_BYTES = 17;
constexpr size_t DR_UPDATE_BYTES_MAX = 4 * 1024 * 1024; /* of a batch with more than one row */

/* Only an update has computed masks, and it has no others (sql/rows/update.h). */
enum dr_mask_kind {
    DR_MASK_NULL,
    DR_MASK_TEXT,
    DR_MASK_RANDOM,
    DR_MASK_HASH,
    DR_MASK_TEMPLATE,
    DR_MASK_NOW,
    DR_MASK_COMPUTED
};

struct dr_mask {
    const char *name; /* of the column, or the dotted path of the field */
    enum dr_mask_kind kind;
    const char *text;  /* the fixed text, template, or suffix of a token; never NULL */
    const char *path;  /* SQL: the end of `name`, if that leads into a JSON column */
    bool reads_masked; /* a template that cannot be computed from the masked item again */
};

struct dr_masks {
    uint32_t count;
    struct dr_mask *mask; /* sorted by name */
};

struct dr_mask_keys {
    const char *seed;         /* of random tokens: the operation's uid */
    struct dr_cipher_key key; /* of hashes; not set if there are none */
    int64_t now_ms;           /* when the operation was planned */
};

/* Reads a job's "mask" into the arena. DR_INPUT names `path` and the column. */
DR_MUST enum dr_code dr_masks_parse(const json_t *j, const char *path, struct dr_arena *a,
                                    struct dr_masks *out, struct dr_err *err);
/* The text for dr_range.mask, in the arena; NULL if a text is not UTF-8. And back, unless it is an
 * update's. */
const char *dr_masks_text(const struct dr_masks *m, struct dr_arena *a);
DR_MUST enum dr_code dr_masks_read(const char *text, struct dr_arena *a, struct dr_masks *out,
                                   struct dr_err *err);
/* Adds "COLUMN=null", "COLUMN=text:TEXT", "COLUMN=random[:SUFFIX]" or "COLUMN=hash[:SUFFIX]". */
DR_MUST enum dr_code dr_masks_add_option(json_t *masks, const char *text, struct dr_err *err);
/* For people: email by hash, name by "erased". */
void dr_masks_print(const struct dr_masks *m, struct dr_str *out);
bool dr_mask_is_update(const char *text); /* of dr_range.mask; accepts NULL */
bool dr_masks_have(const struct dr_masks *m, enum dr_mask_kind kind);

static inline bool dr_mask_makes_token(const struct dr_mask *m)
{
    return m->kind == DR_MASK_RANDOM || m->kind == DR_MASK_HASH;
}
bool dr_mask_is_token(const char *text, size_t bytes);

/* A template as [TEXT, FIELD, TEXT, ...]. Braces around anything but a name are text. */
json_t *dr_mask_pieces(const char *text);
/* Appends it as a pattern, with `many` for a field and `one` for a special character. */
void dr_mask_add_pattern(const char *text, const char *many, char one, struct dr_str *out);

/* Sets the key of hashes, from a secret of any length. */
void dr_mask_derive_key(const void *secret, size_t bytes, struct dr_mask_keys *keys);

/* Where a token comes from. A hash depends on the value alone, a random token on all but it. */
struct dr_mask_source {
    const void *key; /* of the item */
    size_t key_bytes;
    const char *position; /* in the item */
    const char *value;    /* UTF-8 */
    size_t value_bytes;
};
/* Appends the token with so many digits. Without keys it makes one that is good for a rehearsal. */
void dr_mask_add_token(const struct dr_mask *m, const struct dr_mask_keys *keys,
                       const struct dr_mask_source *from, uint32_t digits, struct dr_str *out);
/* Whether `text` is that token, of any length. A hash that was made with another key cannot be
 * computed again, so any token counts then. */
bool dr_mask_is_token_of(const struct dr_mask *m, const struct dr_mask_keys *keys,
                         bool has_same_key, const struct dr_mask_source *from, const char *text,
                         size_t bytes);

/* Adds the range's masks and the id of its key to the schema of a batch that has one. */
void dr_mask_note_schema(const struct dr_range *range, struct dr_batch *batch);
/* Whether the batch was masked with the range's key. */
bool dr_mask_has_same_key(const struct dr_range *range, const struct dr_batch *batch);
