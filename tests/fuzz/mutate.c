/* SPDX-License-Identifier: Apache-2.0 */
/* Changes inputs at random, mostly by whole words, so that many stay valid. Pure. */
#include <ctype.h>

#include "fuzz/harness.h"

constexpr int WORDS_MAX = 6;
constexpr int REPEATS_MAX = 300;

static const char *const numbers[] = {
    "0",
    "1",
    "-1",
    "00",
    "7",
    "12",
    "24",
    "31",
    "59",
    "60",
    "255",
    "256",
    "1969",
    "9999",
    "65535",
    "65536",
    "2147483647",
    "2147483648",
    "4294967295",
    "4294967296",
    "9007199254740993",
    "9223372036854775807",
    "9223372036854775808",
    "-9223372036854775808",
    "18446744073709551615",
    "18446744073709551616",
    "0.5",
    "1e308",
    "1e999",
    "1e-400",
};

static const char *const signs[] = {
    "'",
    "\"",
    "`",
    "\\",
    "(",
    ")",
    "[",
    "]",
    "{",
    "}",
    ",",
    ";",
    ":",
    "=",
    "?",
    "@",
    "#",
    "$",
    "%",
    "&",
    "*",
    "/",
    "-",
    "+",
    ".",
    " ",
    "\t",
    "\n",
    "\r",
    "\"\"",
    "''",
    "%00",
    "\\u0000",
    "\\ud800",
    "null",
    "\xc3\xa9",
    "\xc3",
    "\xff",
    "\xc2\xa0",
    "\xef\xbb\xbf",
    "\xf0\x9f\x98\x80",
};

struct span {
    size_t at, len;
};

/* SplitMix64 */
uint64_t fuzz_random(uint64_t *state)
{
    uint64_t z = *state += UINT64_C(0x9e3779b97f4a7c15);
    z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
    return z ^ z >> 31;
}

static size_t below(uint64_t *random, size_t upto)
{
    return upto == 0 ? 0 : (size_t)(fuzz_random(random) % upto);
}

static bool is_inside_word(const struct fuzz_bytes *b, size_t at)
{
    return at > 0 && at < b->len && isalnum(b->data[at - 1]) && isalnum(b->data[at]);
}

/* Up to `count` words. Any byte but a letter or a digit is a word of its own. */
static struct span pick_words(const struct fuzz_bytes *b, uint64_t *random, size_t count)
{
    size_t at = below(random, b->len + 1);
    while (is_inside_word(b, at)) {
        at--;
    }
    size_t end = at;
    for (; count > 0 && end < b->len; count -= !is_inside_word(b, end)) {
        end++;
    }
    return (struct span){at, end - at};
}

/* The first number after a random place, or else the end. */
static struct span pick_number(const struct fuzz_bytes *b, uint64_t *random)
{
    struct span s = pick_words(b, random, 0);
    while (s.at < b->len && !isdigit(b->data[s.at])) {
        s.at++;
    }
    while (s.at + s.len < b->len && isdigit(b->data[s.at + s.len])) {
        s.len++;
    }
    return s;
}

/* Does nothing if the result would be too long. `data` may be a part of `b` that ends at old.at. */
static void replace(struct fuzz_bytes *b, struct span old, const void *data, size_t bytes)
{
    if (b->len - old.len + bytes <= sizeof b->data) {
        memmove(b->data + old.at + bytes, b->data + old.at + old.len, b->len - old.at - old.len);
        memmove(b->data + old.at, data, bytes);
        b->len = b->len - old.len + bytes;
    }
}

static void repeat(struct fuzz_bytes *b, struct span words, size_t times)
{
    for (; times > 0; times--) {
        replace(b, (struct span){words.at + words.len, 0}, b->data + words.at, words.len);
    }
}

/* Each random number is drawn in a statement of its own, so that compilers agree on their order. */
void fuzz_mutate(const struct fuzz_seeds *seeds, uint64_t *random, struct fuzz_bytes *input)
{
    const struct fuzz_bytes *other = &seeds->at[below(random, seeds->count)];
    const size_t count = 1 + below(random, WORDS_MAX);
    const struct span word = pick_words(input, random, 1);
    const struct span words = pick_words(input, random, count);
    const struct span theirs = pick_words(other, random, count % 2 == 0 ? 1 : count);
    const struct span place = {below(random, input->len + 1), 0};
    const char *sign = signs[below(random, sizeof signs / sizeof *signs)];
    const char *number = numbers[below(random, sizeof numbers / sizeof *numbers)];
    const uint8_t byte = (uint8_t)fuzz_random(random);
    switch (below(random, 12)) {
    case 0:
        replace(input, (struct span){place.at, place.at < input->len}, &byte, 1);
        break;
    case 1:
    case 2:
        replace(input, place, sign, strlen(sign));
        break;
    case 3:
    case 4:
        replace(input, pick_number(input, random), number, strlen(number));
        break;
    case 5:
    case 6:
        replace(input, word, other->data + theirs.at, theirs.len);
        break;
    case 7:
        replace(input, (struct span){word.at, 0}, other->data + theirs.at, theirs.len);
        break;
    case 8:
        replace(input, words, "", 0);
        break;
    case 9:
        repeat(input, words, byte % 4 == 0 ? below(random, REPEATS_MAX) : 1);
        break;
    case 10:
        replace(input, (struct span){word.at, input->len - word.at}, other->data + theirs.at,
                other->len - theirs.at);
        break;
    default:
        input->len = byte % 2 == 0 ? place.at : input->len;
        replace(input, (struct span){input->len, 0}, sign, byte % 4 == 0 ? 0 : strlen(sign));
    }
}
