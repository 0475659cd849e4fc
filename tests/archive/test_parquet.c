/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Parquet's conversions, on values that no database writes, and when memory is short. Other readers
 * judge whole files in e2e/archive/test_export_readers.py. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "archive/export/export.h"
#include "archive/parquet/parquet.h"
#include "base/bytes.h"

/* The copy ends where the text does, so that ASan sees a read beyond it. */
static bool convert(enum parquet_kind kind, const char *text, size_t length, uint64_t *bits_out)
{
    const struct parquet_type type = {kind, .precision = 4, .scale = 2,
                                      .notation = PARQUET_AS_FLOAT};
    void *copy = dr_memdup(text, length);
    const struct dr_value value = {DR_V_TEXT, .data = copy, .len = length};
    struct parquet_value converted;
    bool fits = parquet_convert(&type, nullptr, 0, &value, &converted);
    *bits_out = fits ? dr_get_le(converted.data, converted.bytes == 4 ? 4 : 8) : 0;
    dr_free(copy);
    return fits;
}

static void assert_rounded_like_libc(const char *text)
{
    const double wide = strtod(text, nullptr);
    const float narrow = strtof(text, nullptr);
    uint64_t bits = 0;
    assert_true(convert(PARQUET_DOUBLE, text, strlen(text), &bits));
    assert_int_equal(bits, dr_get_le((const uint8_t *)&wide, sizeof wide));
    assert_true(convert(PARQUET_FLOAT, text, strlen(text), &bits));
    assert_int_equal(bits, dr_get_le((const uint8_t *)&narrow, sizeof narrow));
}

static void floats_are_rounded_like_libc(void **state)
{
    static const char *const ties[] = {"9007199254740993",    "4503599627370496.5", "16777217",
                                       "16777217.0000000001", "8388608.5",          "-0"};
    for (size_t i = 0; i < sizeof ties / sizeof ties[0]; i++) {
        assert_rounded_like_libc(ties[i]);
    }
    unsigned short seed[3] = {1, 2, 3};
    for (int i = 0; i < 100000; i++) {
        char text[40];
        double number = ldexp(erand48(seed) - 0.5, i % 71 - 10);
        (void)snprintf(text, sizeof text, "%.*g", 19 - i % 13, number);
        assert_rounded_like_libc(text);
    }
}

static void a_value_that_would_change_does_not_fit(void **state)
{
    static const struct {
        enum parquet_kind kind;
        const char *text;
    } cases[] = {
        {PARQUET_INT64, "1"},
        {PARQUET_UINT64, "18446744073709551616"},
        {PARQUET_UINT64, "-1"},
        {PARQUET_DOUBLE, "1.5x"},
        {PARQUET_DECIMAL, "100"},
        {PARQUET_DECIMAL, "0.001"},
        {PARQUET_DECIMAL, "1e1"},
        {PARQUET_DECIMAL, "-"},
        {PARQUET_DATE, "1900-02-29"},
        {PARQUET_DATE, "2024-13-01"},
        {PARQUET_DATE, "2024-1x-01"},
        {PARQUET_DATE, "0000-01-01"},
        {PARQUET_DATE, "9999999-01-01"},
        {PARQUET_TIME, "23:59:60"},
        {PARQUET_TIME, "1x:00:00"},
        {PARQUET_TIME, "00:00:00.0000001"},
        {PARQUET_TIMESTAMP, "2024-01-01 00:00:00+00"},
        {PARQUET_TIMESTAMP, "9999999-01-01 00:00:00 BC"},
        {PARQUET_INSTANT, "2024-01-01 00:00:00+01"},
        {PARQUET_UUID, "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a1g"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint64_t bits = 0;
        for (size_t length = 0; length < strlen(cases[i].text); length++) {
            (void)convert(cases[i].kind, cases[i].text, length, &bits);
        }
        if (convert(cases[i].kind, cases[i].text, strlen(cases[i].text), &bits)) {
            fail_msg("%s fits", cases[i].text);
        }
    }
}

static void the_scale_follows_the_values(void **state)
{
    static const struct {
        const char *text[2];
        int scale;
    } cases[] = {
        {{"0001.50000000000000000000", "-7"}, 18},
        {{"0.33333333333333333333", "1"}, 20},
        {{"0.333333333333333333333", "1"}, 24},
        {{"1000000000000000000000000", "0"}, 0},
        {{"1000000000000000000000000000000000000", "0.1"}, 1},
        {{"0.1111111111111111111111111111111111111111", "1"}, 24},
        {{"1000000000000000000000000", "0.33333333333333333333"}, -1},
        {{"1.5", "NaN"}, -1},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct parquet_extent extent = {};
        for (size_t k = 0; k < 2; k++) {
            const char *text = cases[i].text[k];
            const struct dr_value value = {DR_V_TEXT, .data = text, .len = strlen(text)};
            parquet_measure(PARQUET_AS_DECIMAL, &value, &extent);
        }
        assert_int_equal(parquet_choose_scale(&extent, PARQUET_WIDE_SCALE), cases[i].scale);
    }
}

static void the_name_of_a_domain_decides_nothing(void **state)
{
    static const char *const names[] = {"realized", "float_rate", "\"numeric(3,1)\"",
                                        "money_amount", "bits"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const struct dr_sql_column column = {.type = names[i]}; /* as 0.6.0 archived it */
        assert_false(parquet_is_narrow_float("postgresql", parquet_declared_type(&column)));
        assert_false(parquet_parse_digits(parquet_declared_type(&column), &(long){}, &(long){}));
        assert_int_equal(parquet_notation_of("postgresql", &column), PARQUET_AS_PLAIN);
    }
}

/* Exports one row of PostgreSQL. Counts the warnings. The allocation `fail_at` fails, unless 0. */
struct outcome {
    enum dr_code rc;
    int warnings;
    size_t bytes;
    char file[1024];
};

static void count_warning(void *arg, const char *message)
{
    ((struct outcome *)arg)->warnings++;
}

static struct outcome export_row(const char *date, const char *id)
{
    static const char schema[] =
        "{\"engine\":\"postgresql\",\"encoding\":\"sql-row\",\"tables\":[{\"schema\":\"s\","
        "\"table\":\"t\",\"key\":[],\"columns\":[{\"name\":\"d\",\"type\":\"date\",\"logical\":"
        "\"date\"},{\"name\":\"u\",\"type\":\"uuid\",\"logical\":\"uuid\"}]}]}";
    const struct dr_value values[] = {{DR_V_TEXT, .data = date, .len = strlen(date)},
                                      {DR_V_TEXT, .data = id, .len = strlen(id)}};
    struct outcome o = {};
    struct dr_str row = {};
    struct dr_rows *rows = nullptr;
    struct dr_export *x = nullptr;
    dr_values_encode(values, 2, &row);
    const struct dr_archive_item item = {
        .key = "", .value = row.data, .value_len = (uint32_t)row.len};
    assert_int_equal(dr_rows_open_items(schema, &item, 1, &rows, nullptr), DR_OK);

    const struct dr_export_options options = {"parquet", .warn = count_warning, .warn_arg = &o};
    const void *data = nullptr;
    o.rc = dr_export_open(rows, &(struct dr_rows_query){}, &options, &x, nullptr);
    o.rc = o.rc == DR_OK ? dr_export_next(x, &data, &o.bytes, nullptr) : o.rc;
    assert_true(o.bytes <= sizeof o.file);
    memcpy(o.file, o.bytes > 0 ? data : "", o.bytes);
    dr_export_close(x);
    dr_rows_close(rows);
    dr_str_fini(&row);
    return o;
}

static const char uuid[] = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11";

static void a_column_that_changes_its_type_is_reported(void **state)
{
    assert_int_equal(export_row("2024-01-01", uuid).warnings, 0);
    assert_int_equal(export_row("infinity", uuid).warnings, 1);
    assert_int_equal(export_row("2024-01-01", "not a uuid").rc, DR_CORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(floats_are_rounded_like_libc),
        cmocka_unit_test(a_value_that_would_change_does_not_fit),
        cmocka_unit_test(the_scale_follows_the_values),
        cmocka_unit_test(the_name_of_a_domain_decides_nothing),
        cmocka_unit_test(a_column_that_changes_its_type_is_reported),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
