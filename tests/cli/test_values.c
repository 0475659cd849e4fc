/* SPDX-License-Identifier: Apache-2.0 */
/* labels: preflight core quick */
/* Values as people write them: units, dates, zones, saved text, and the names of options. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/date.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/units.h"
#include "base/zone.h"
#include "cli/commands/commands.h"
#include "cli/options/reword.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static bool parse_seconds(const char *text, uint64_t *out)
{
    return dr_parse_span(text, DR_SECOND_MS, out);
}

static void units_are_exact_or_refused(void **state)
{
    static const struct {
        bool (*parse)(const char *, uint64_t *);
        const char *text;
        uint64_t value; /* 0: refused */
    } rows[] = {
        {parse_seconds, "7", 7},
        {parse_seconds, "1w", 604800},
        {parse_seconds, "1h30m", 5400},
        {parse_seconds, "1.5h", 5400},
        {parse_seconds, " 2 days 1s ", 172801},
        {parse_seconds, "1M", 0},
        {parse_seconds, "1m1d", 0},
        {parse_seconds, "1500ms", 0},
        {parse_seconds, "99999999999w", 0},
        {dr_parse_count, "10k", 10000},
        {dr_parse_count, "2.5M", 2500000},
        {dr_parse_count, "5_000", 5000},
        {dr_parse_count, "10.000", 0},
        {dr_parse_count, "10,000", 0},
        {dr_parse_count, "1MB", 0},
        {dr_parse_count, "", 0},
        {dr_parse_count, "99999999999G", 0},
        {dr_parse_size, "4MB", 4000000},
        {dr_parse_size, "4 MiB", 4194304},
        {dr_parse_size, "4h", 0},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        uint64_t value = 0;
        assert_int_equal(rows[i].parse(rows[i].text, &value), rows[i].value != 0);
        assert_int_equal(value, rows[i].value);
    }
}

static void every_spelling_of_a_date_is_the_same_moment(void **state)
{
    static const struct {
        const char *text;
        bool is_whole_day;
    } rows[] = {
        {"20190101", true},
        {"2019-01-01", true},
        {"2019/1/1 ", true},
        {"2019-01-01 00:00:00", false},
        {"2019-01-01T01:00+01:00", false},
        {"2018-12-31 16:00:00 -0800", false},
        {"2019-01-01T00:00:00.000Z", false},
        {"20190101000000", false},
        {"1546300800", false},
    };
    static const char *const bad[] = {"",
                                      "01/02/2019",
                                      "20190229",
                                      "2019-13-01",
                                      "2019-01",
                                      "2019-01-011",
                                      "2019-01-01T",
                                      "2019-01-01 24:00",
                                      "2019-01-01 10:00 CET"};
    struct dr_date date;
    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        assert_true(dr_parse_date(rows[i].text, &date));
        assert_int_equal(date.seconds, 1546300800);
        assert_int_equal(date.is_whole_day, rows[i].is_whole_day);
    }
    for (size_t i = 0; i < COUNT(bad); i++) {
        assert_false(dr_parse_date(bad[i], &date));
    }
}

static void zones_agree_with_libc(void **state)
{
    static const char *const names[] = {"Europe/Berlin",
                                        "Europe/Dublin",
                                        "America/Los_Angeles",
                                        "America/Nuuk",
                                        "Asia/Kolkata",
                                        "Asia/Gaza",
                                        "Africa/Casablanca",
                                        "Australia/Lord_Howe",
                                        "IST-5:30",
                                        "CET-1CEST,M3.5.0,M10.5.0/3"};
    static const time_t years[] = {1767225600, 2208988800}; /* 2026 is listed, 2040 goes by rule */
    struct dr_zone here;
    struct dr_zone stored;
    (void)state;
    for (size_t i = 0; i < COUNT(names); i++) {
        assert_int_equal(setenv("TZ", names[i], 1), 0);
        tzset();
        dr_zone_here(&here);
        assert_true(dr_zone_load(dr_zone_name(&here), &stored));
        assert_false(stored.is_local);
        for (time_t n = 0; n < 2 * 366 * 24; n++) {
            const time_t at = years[n % 2] + n / 2 * 3600;
            struct tm parts;
            assert_non_null(localtime_r(&at, &parts));
            assert_int_equal(dr_zone_offset_s(&stored, at), parts.tm_gmtoff);
        }
    }
    assert_false(dr_zone_load("Europe", &stored));
    assert_false(dr_zone_load("Europe/../Asia/Tokyo", &stored));
}

#define BYTES(text) text, sizeof(text) - 1

static void saved_text_reads_like_clean_text(void **state)
{
    static const struct {
        const char *data;
        size_t bytes;
    } rows[] = {
        {BYTES("\xef\xbb\xbfx \t\r\n\xc3\xa9\x1a")},
        {BYTES("x\r\xc3\xa9 ")},
        {BYTES("\xff\xfex\0\r\0\n\0\xe9\0")},
        {BYTES("\xfe\xff\0x\0\n\0\xe9")},
    };
    char *text = nullptr;
    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        assert_int_equal(dr_text_decode("f", rows[i].data, rows[i].bytes, &text, nullptr), DR_OK);
        assert_string_equal(text, "x\n\xc3\xa9");
        dr_free(text);
    }
    assert_int_equal(dr_text_decode("f", BYTES("\xff\xfex\0y"), &text, nullptr), DR_INPUT);
    assert_int_equal(dr_text_decode("f", BYTES("one\0two"), &text, nullptr), DR_INPUT);
}

static void other_wide_encodings_are_refused_by_name(void **state)
{
    static const struct {
        const char *data;
        size_t bytes;
    } rows[] = {
        {BYTES("[\0]\0")},
        {BYTES("\0[\0]")},
        {BYTES("\xff\xfe\0\0[\0\0\0]\0\0\0")},
        {BYTES("\0\0\xfe\xff\0\0\0[\0\0\0]")},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct dr_err err = {};
        char *text = nullptr;
        json_t *json = nullptr;
        assert_int_equal(dr_text_decode("f", rows[i].data, rows[i].bytes, &text, nullptr),
                         DR_INPUT);
        assert_int_equal(dr_json_parse_saved("f", rows[i].data, rows[i].bytes, 64, &json, &err),
                         DR_INPUT);
        assert_non_null(strstr(err.msg, "UTF-16"));
    }
}

static void messages_name_what_the_user_typed(void **state)
{
    static const char *const rows[][2] = {
        {"t: set ‹whole_collection›: true", "t: set --allow-all"},
        {"job: tuning.batch_items_max: no", "--batch-max: no"},
        {"raise ‹max_items›", "raise --max-items"},
        {"use ‹mode›: \"drop\" or ‹key›: [\"a\", \"b\"].", "use --mode drop or --order-by a,b."},
        {"‹mode› and ‹key› differ", "--mode and --order-by differ"},
        {"column \"key\" is missing \"", "column \"key\" is missing \""},
        {"no column \"max_items\"; leave out ‹key›",
         "no column \"max_items\"; leave out --order-by"},
        {"the index begins with \"key\"", "the index begins with \"key\""},
        {"set ‹temp_index›: true", "set \"temp_index\": true"},
    };
    char buf[DR_ERR_BYTES];
    uint32_t used = 0;
    const struct dr_command *sql = dr_command_find((const char *[]){"sql", "purge"}, 2, &used);
    const struct dr_command *run = dr_command_find((const char *[]){"run"}, 1, &used);
    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct dr_err e = {};
        (void)dr_fail(&e, DR_INPUT, "%s", rows[i][0]);
        assert_string_equal(dr_cli_reword(sql, e.msg, &e.cited, buf, sizeof buf), rows[i][1]);
        assert_string_equal(dr_cli_reword(run, e.msg, &e.cited, buf, sizeof buf), e.msg);
    }
}

/* Commands that make an operation share the code that reads options by name. These names have one
 * meaning there, with help that fits each store. */
static bool has_own_wording(const char *name)
{
    static const char *const names[] = {
        "collection", "database", "drop-when-empty",   "dry-run", "filter",    "grace-period",
        "note",       "table",    "temp-index",        "url",     "allow-all", "key",
        "shards",     "tenant",   "default-shard-key", "into",    "keys-from", "older-than"};
    for (size_t i = 0; i < COUNT(names); i++) {
        if (strcmp(names[i], name) == 0) {
            return true;
        }
    }
    return false;
}

static void assert_no_collision(const struct dr_command *a, const struct dr_command *b)
{
    for (const struct dr_option *o = a->options; o->name != nullptr; o++) {
        const struct dr_option *other = dr_option_find(b->options, o->name);
        if (other != nullptr && !has_own_wording(o->name) &&
            (other->type != o->type || strcmp(other->help, o->help) != 0)) {
            fail_msg("--%s means different things in %s and %s", o->name, a->name, b->name);
        }
    }
}

static void an_option_has_one_meaning_in_all_jobs(void **state)
{
    uint32_t count = 0;
    uint32_t pairs = 0;
    const struct dr_command *c = dr_command_table(&count);
    (void)state;
    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t k = 0; k < count; k++) {
            if (dr_option_find(c[i].options, "idempotency-key") != nullptr &&
                dr_option_find(c[k].options, "idempotency-key") != nullptr) {
                assert_no_collision(&c[i], &c[k]);
                pairs++;
            }
        }
    }
    assert_true(pairs >= 11 * 11);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(units_are_exact_or_refused),
        cmocka_unit_test(every_spelling_of_a_date_is_the_same_moment),
        cmocka_unit_test(zones_agree_with_libc),
        cmocka_unit_test(saved_text_reads_like_clean_text),
        cmocka_unit_test(other_wide_encodings_are_refused_by_name),
        cmocka_unit_test(messages_name_what_the_user_typed),
        cmocka_unit_test(an_option_has_one_meaning_in_all_jobs),
    };
    dr_commands_register();
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
