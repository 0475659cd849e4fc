/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The forms of exported values and the names of files, also for archives that no database wrote. */
#include <float.h>
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "archive/export/export.h"
#include "base/digits.h"
#include "base/json_check.h"

/* ---- numbers and JSON ---- */

static uint64_t next_random(uint64_t *seed)
{
    *seed ^= *seed << 13;
    *seed ^= *seed >> 7;
    *seed ^= *seed << 17;
    return *seed;
}

static const char *real_text(double number, enum dr_digits_reader reader)
{
    static char text[DR_DIGITS_BYTES + 1];
    text[dr_digits_of_real(number, reader, text)] = '\0';
    assert_true(dr_json_is_number(text, strlen(text)));
    return text;
}

static void assert_reads_back(double number)
{
    const float single = fabs(number) <= FLT_MAX ? (float)number : FLT_MAX;
    assert_true(strtod(real_text(number, DR_DIGITS_DOUBLE), nullptr) == number);
    assert_true(strtod(real_text(number, DR_DIGITS_SQLITE), nullptr) == number);
    assert_true((float)strtod(real_text(single, DR_DIGITS_SINGLE), nullptr) == single);
}

static void numbers_read_back_equal(void **state)
{
    uint64_t seed = 7;
    for (int i = 0; i < 100000; i++) {
        char fast[DR_DIGITS_BYTES + 1];
        char slow[DR_DIGITS_BYTES];
        const int64_t whole = i == 0 ? INT64_MIN : (int64_t)next_random(&seed) >> i % 64;
        fast[dr_digits_of_integer(whole, fast)] = '\0';
        (void)snprintf(slow, sizeof slow, "%lld", (long long)whole);
        assert_string_equal(fast, slow);
        assert_reads_back(ldexp((double)whole, i % 101 - 80));
    }
    for (int exponent = -1073; exponent < 1024; exponent++) {
        const double power = ldexp(1, exponent);
        const double ten = pow(10, exponent % 20);
        const double edges[] = {power, nextafter(power, 0), nextafter(power, INFINITY),
                                ten,   nextafter(ten, 0),   nextafter(ten, INFINITY)};
        for (size_t i = 0; i < sizeof edges / sizeof edges[0]; i++) {
            assert_reads_back(edges[i]);
        }
    }
}

static void floats_are_short(void **state)
{
    assert_string_equal(real_text(19.99, DR_DIGITS_DOUBLE), "19.99");
    assert_string_equal(real_text(-0.0, DR_DIGITS_DOUBLE), "-0.0");
    assert_string_equal(real_text(100, DR_DIGITS_DOUBLE), "100.0");
    assert_string_equal(real_text(0.00002, DR_DIGITS_DOUBLE), "0.00002");
    assert_string_equal(real_text(1e100, DR_DIGITS_DOUBLE), "1e+100");
    assert_string_equal(real_text(0.1F, DR_DIGITS_SINGLE), "0.1");
}

/* jansson judges each text that differs from a valid one in a single byte. */
static void json_is_checked_as_a_parser_would(void **state)
{
    static const char valid[] =
        "{\"a\": [1, -2.5e1, true, {}, []], \"\\n\\u0041\": {\"c\": null}} ";
    static const char others[] = "{}[],:\"\\ 01.e-tx\n";
    for (size_t at = 0; at < strlen(valid); at++) {
        assert_int_equal(dr_json_is_value(valid, at), at == strlen(valid) - 1);
        for (const char *other = others; *other != '\0'; other++) {
            char text[sizeof valid];
            memcpy(text, valid, sizeof text);
            text[at] = *other;
            json_t *tree = json_loads(text, JSON_DECODE_ANY | JSON_ALLOW_NUL, nullptr);
            assert_int_equal(dr_json_is_value(text, strlen(text)), tree != nullptr);
            json_decref(tree);
        }
    }
}

/* ---- exports of one value ---- */

struct sample {
    const char *engine, *table, *column, *logical, *text;
};

struct result {
    enum dr_code rc;
    char text[1024], path[512], file_name[512];
};

static enum dr_code drain(struct dr_export *x, struct result *r)
{
    const void *data = nullptr;
    size_t bytes = 0;
    enum dr_code rc = DR_OK;
    dr_copy_text(r->file_name, sizeof r->file_name, dr_export_file_name(x));
    while ((rc = dr_export_next(x, &data, &bytes, nullptr)) == DR_OK && bytes > 0) {
        assert_true(strlen(r->text) + bytes < sizeof r->text);
        memcpy(r->text + strlen(r->text), data, bytes);
    }
    return rc;
}

/* The allocation `fail_at` of the export fails, unless it is 0. */
static struct result export_one(struct sample s, const char *format, bool is_exact)
{
    json_t *tree =
        json_pack("{s:s, s:s, s:[{s:s, s:s, s:[], s:[{s:s, s:s, s:s}]}]}", "engine", s.engine,
                  "encoding", "sql-row", "tables", "schema", "s", "table", s.table, "key",
                  "columns", "name", s.column, "type", "text", "logical", s.logical);
    char *schema = dr_json_text(tree);
    struct result r = {};
    struct dr_str row = {};
    struct dr_str path = {};
    struct dr_rows *rows = nullptr;
    struct dr_export *x = nullptr;
    dr_values_encode(&(struct dr_value){DR_V_TEXT, .data = s.text, .len = strlen(s.text)}, 1, &row);
    const struct dr_archive_item item = {
        .key = "", .value = row.data, .value_len = (uint32_t)row.len};
    assert_int_equal(dr_rows_open_items(schema, &item, 1, &rows, nullptr), DR_OK);
    dr_export_add_path(rows, dr_rows_table_at(rows, 0), format, &path);
    dr_copy_text(r.path, sizeof r.path, path.data);
    r.rc = dr_export_open(rows, &(struct dr_rows_query){},
                          &(struct dr_export_options){.format = format, .is_exact = is_exact}, &x,
                          nullptr);
    r.rc = r.rc == DR_OK ? drain(x, &r) : r.rc;
    dr_export_close(x);
    dr_rows_close(rows);
    dr_str_fini(&row);
    dr_str_fini(&path);
    dr_free(schema);
    json_decref(tree);
    return r;
}

static struct result export_text(const char *logical, const char *text, const char *format)
{
    return export_one((struct sample){"postgresql", "t", "c", logical, text}, format, false);
}

static void spreadsheets_get_text_as_text_and_numbers_as_numbers(void **state)
{
    static const char *const cases[][3] = {
        {"text", "=1+1", "\"'=1+1\""},
        {"text", "+49 30", "\"'+49 30\""},
        {"text", "-5", "\"'-5\""},
        {"text", "@a", "\"'@a\""},
        {"text", "\t=a", "\"'\t=a\""},
        {"text", "\r=a", "\"'\r=a\""},
        {"text", "  =a", "\"'  =a\""},
        {"text", "\xef\xbc\x9d!", "\"'\xef\xbc\x9d!\""},
        {"text", "'a", "\"''a\""},
        {"text", "007", "\"'007\""},
        {"text", "1234567890123456", "\"'1234567890123456\""},
        {"text", "1e5", "\"'1e5\""},
        {"text", "3/4", "\"'3/4\""},
        {"text", "True", "\"'True\""},
        {"text", "42", "42"},
        {"text", "2024-02-29", "2024-02-29"},
        {"text", "a;=b", "\"a;=b\""},
        {"text", "a\"b", "\"a\"\"b\""},
        {"text", "", "\"\""},
        {"text", "\xff=", "\\xff3d"},
        {"decimal", "-1.50", "-1.50"},
        {"decimal", "-1+A1", "\"'-1+A1\""},
        {"float", "-Infinity", "\"'-Infinity\""},
        {"other", "-1 days", "\"'-1 days\""},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char expected[128];
        (void)snprintf(expected, sizeof expected, "\xef\xbb\xbf%s\n%s\n", "c", cases[i][2]);
        assert_string_equal(export_text(cases[i][0], cases[i][1], "csv").text, expected);
    }
    const struct sample formula = {"postgresql", "t", "=h", "text", "=v"};
    assert_string_equal(export_one(formula, "csv", false).text + 3, "\"'=h\"\n\"'=v\"\n");
    assert_string_equal(export_one(formula, "csv", true).text, "=h\n=v\n");
}

static void a_value_that_is_not_of_its_type_stays_one_value(void **state)
{
    static const char *const cases[][3] = {
        {"integer", "1,\"d\":2", "{\"c\":\"1,\\\"d\\\":2\"}\n"},
        {"json", "1}\n{\"c\":2", "{\"c\":{\"$json\":\"1}\\n{\\\"c\\\":2\"}}\n"},
        {"json", "[1,\n2.50]", "{\"c\":[1, 2.50]}\n"},
        {"json", "null", "{\"c\":{\"$json\":\"null\"}}\n"},
        {"json", "{\"$json\":1}", "{\"c\":{\"$json\":\"{\\\"$json\\\":1}\"}}\n"},
        {"float", "-0", "{\"c\":-0.0}\n"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_string_equal(export_text(cases[i][0], cases[i][1], "jsonl").text, cases[i][2]);
    }
    static const char *const engines[] = {"postgresql", "mariadb", "mysql", "sqlite"};
    for (size_t i = 0; i < sizeof engines / sizeof engines[0]; i++) {
        const struct sample s = {engines[i], "t", "c", "integer", "1'); SELECT (2"};
        assert_non_null(strstr(export_one(s, "sql", false).text, "\n('1''); SELECT (2');\n"));
    }
}

static void a_script_refuses_names_that_the_client_would_misread(void **state)
{
    static const char *const names[] = {"a\\", "a\\\"b"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const struct sample column = {"mysql", "t", names[i], "text", ""};
        const struct sample table = {"mariadb", names[i], "c", "text", ""};
        assert_int_equal(export_one(column, "sql", false).rc, DR_INPUT);
        assert_int_equal(export_one(table, "sql", false).rc, DR_INPUT);
    }
}

static void names_of_files_are_safe(void **state)
{
    static const char *const cases[][3] = {
        {"../a b", "%2E.%2Fa%20b.csv", "%2E.%2Fa%20b.csv"},
        {"-\"\r\n%", "%2D%22%0D%0A%25.csv", "%2D%22%0D%0A%25.csv"},
        {"\xd1\x8f\xe2\x80\xae", "\xd1\x8f%E2%80%AE.csv", "%D1%8F%E2%80%AE.csv"},
    };
    char table[300] = {};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct sample s = {"sqlite", cases[i][0], "c", "text", ""};
        assert_string_equal(export_one(s, "csv", false).path, cases[i][1]);
        assert_string_equal(export_one(s, "csv", false).file_name, cases[i][2]);
    }
    memset(table, '/', sizeof table - 1);
    struct result r = export_one((struct sample){"sqlite", table, "c", "text", ""}, "csv", true);
    assert_in_range(strlen(r.path), 200, 230);
    assert_non_null(strstr(r.path, "~1.csv"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_read_back_equal),
        cmocka_unit_test(floats_are_short),
        cmocka_unit_test(json_is_checked_as_a_parser_would),
        cmocka_unit_test(spreadsheets_get_text_as_text_and_numbers_as_numbers),
        cmocka_unit_test(a_value_that_is_not_of_its_type_stays_one_value),
        cmocka_unit_test(a_script_refuses_names_that_the_client_would_misread),
        cmocka_unit_test(names_of_files_are_safe),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
