/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* What is sorted or read in pieces equals what is done in memory, over seeded random inputs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/csv.h"
#include "base/long_text.h"
#include "base/sorter.h"
#include "base/text.h"

constexpr int SEEDS = 40;
constexpr int TEXTS_MAX = 20000;
constexpr size_t TEXT_BYTES = 16;
constexpr size_t FILE_BYTES_MAX = 1 << 24;

static struct dr_err err;
static char path[] = "/tmp/drover-list-XXXXXX";

static void write_file(const struct dr_str *content)
{
    FILE *f = fopen(path, "wb");
    assert_non_null(f);
    assert_int_equal(fwrite(dr_str_text(content), 1, content->len, f), content->len);
    assert_int_equal(fclose(f), 0);
}

static int compare_texts(const void *a, const void *b)
{
    return strcmp(a, b);
}

static void sort_random_texts(unsigned seed, size_t count, size_t run_bytes)
{
    char (*text)[TEXT_BYTES] = dr_calloc(count + 1, sizeof *text);
    struct dr_sorter *sorter = dr_sorter_create(run_bytes);
    const char *next = nullptr;
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(text[i], TEXT_BYTES, "%c%zu", 0x7e + rand_r(&seed) % 4,
                       (size_t)rand_r(&seed) % count);
        assert_int_equal(dr_sorter_add(sorter, text[i], &err), DR_OK);
    }
    qsort(text, count, sizeof *text, compare_texts);
    for (size_t i = 0; i < count; i++) {
        if (strcmp(text[i], text[i + 1]) != 0) {
            assert_int_equal(dr_sorter_next(sorter, &next, &err), DR_OK);
            assert_string_equal(next, text[i]);
        }
    }
    assert_int_equal(dr_sorter_next(sorter, &next, &err), DR_OK);
    assert_null(next);
    dr_sorter_destroy(sorter);
    dr_free(text);
}

static void the_sorter_gives_each_text_once_in_order(void **state)
{
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        sort_random_texts(seed, seed, 1 + seed % 30);
    }
    sort_random_texts(1, TEXTS_MAX, 500);
    sort_random_texts(2, TEXTS_MAX, 50000); /* runs of several blocks */
}

static enum dr_code join_piece(void *arg, const char *piece, struct dr_err *e)
{
    struct dr_str *joined = arg;
    assert_true(joined->len == 0 || joined->data[joined->len - 1] == '\n');
    dr_str_add(joined, piece);
    return DR_OK;
}

static void add_unit(struct dr_str *out, uint32_t unit, size_t width, bool is_little_endian)
{
    for (size_t i = 0; i < width; i++) {
        dr_str_addc(out, (char)(unit >> 8 * (is_little_endian ? i : width - 1 - i)));
    }
}

static void pieces_add_up_to_the_text_in_each_encoding(void **state)
{
    /* In the last two, one byte looks like a line's end. */
    static const uint32_t units[] = {'a', '7', ' ', '\n', '\r', '\r', 0x0a41, 0x410d};
    for (unsigned round = 0; round < 6 * SEEDS; round++) {
        const size_t width = 1 + round / 2 % 2;
        unsigned seed = round;
        DR_AUTO(str) struct dr_str content = {}, joined = {};
        DR_AUTO(free) char *whole = nullptr;
        if (width > 1) {
            add_unit(&content, 0xfeff, width, round % 2);
        }
        for (unsigned i = 0; i < round * 50; i++) {
            add_unit(&content, units[rand_r(&seed) % 8], width, round % 2);
        }
        write_file(&content);
        const struct dr_text_pieces pieces = {2 * (size_t)(1 + round % 7), join_piece, &joined};
        assert_int_equal(dr_text_load(path, FILE_BYTES_MAX, &whole, &err), DR_OK);
        assert_int_equal(dr_text_load_pieces(path, FILE_BYTES_MAX, &pieces, &err), DR_OK);
        assert_string_equal(dr_str_text(&joined), whole);
    }
}

static void a_ticket_is_written_and_hashed_as_its_text(void **state)
{
    DR_AUTO(str) struct dr_str content = {};
    json_t *ticket = nullptr;
    uint64_t hash = 0, wanted_hash = 0;
    while (content.len < (size_t)2 * DR_LONG_TEXT_PIECE_BYTES + 100) {
        dr_str_addf(&content, "%zu,\"Zo\xc3\xab\\\"\t\xe9/\n", content.len);
    }
    write_file(&content);
    assert_int_equal(dr_long_text_load(path, content.len - 1, &ticket, &err), DR_REFUSED);
    assert_int_equal(dr_long_text_load(path, content.len, &ticket, &err), DR_OK);
    assert_int_equal(dr_long_text_piece_count(ticket), 3);
    DR_AUTO(json) json_t *job = json_pack("{s:o, s:i}", "keys", ticket, "z", 1);
    DR_AUTO(json)
    json_t *whole = json_pack("{s:o, s:i}", "keys", dr_csv_text_json(content.data), "z", 1);
    DR_AUTO(free) char *text = dr_json_text(job);
    DR_AUTO(free) char *wanted_text = dr_json_text(whole);
    assert_true(strcmp(text, wanted_text) == 0);
    assert_true(dr_json_hash(job, &hash) && dr_json_hash(whole, &wanted_hash));
    assert_int_equal(hash, wanted_hash);
}

static int make_file(void **state)
{
    return close(mkstemp(path));
}

static int remove_file(void **state)
{
    return unlink(path);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_sorter_gives_each_text_once_in_order),
        cmocka_unit_test(pieces_add_up_to_the_text_in_each_encoding),
        cmocka_unit_test(a_ticket_is_written_and_hashed_as_its_text),
    };
    return cmocka_run_group_tests_name("long lists", tests, make_file, remove_file);
}
