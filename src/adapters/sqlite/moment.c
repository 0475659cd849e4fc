/* SPDX-License-Identifier: Apache-2.0 */
/* The moment and the time zone of an expression. SQLite knows only the zone of its process, so
 * 'localtime' and 'utc' are done by functions that name the zone of the plan
 * (sql/text/sqlclock.c). */
#include <math.h>
#include <string.h>

#include "adapters/sqlite/moment.h"
#include "base/bytes.h"
#include "base/hash.h"
#include "base/zone.h"
#include "sql/select/select.h"
#include "sql/text/sqlclock.h"

constexpr int64_t DAY_S = 86400;
constexpr int GUESSES = 4;
constexpr int JULIAN_DAY_MAX = 5373485;

static const double julian_day_of_1970 = 2440587.5;

/* Whether the time ends with "Z" or an offset. */
static bool has_offset(sqlite3_value *time)
{
    const char *text = (const char *)sqlite3_value_text(time);
    const char *colon = text == nullptr ? nullptr : strchr(text, ':');
    return colon != nullptr && strpbrk(colon, "Zz+-") != nullptr;
}

/* Guesses as SQLite does, so that a repeated or skipped hour gets the same answer. */
static int64_t to_utc(const struct dr_zone *zone, int64_t local_s)
{
    int64_t guess = local_s;
    for (int i = 1; i < GUESSES; i++) {
        guess = local_s - dr_zone_offset_s(zone, guess);
    }
    return guess;
}

/* drover_localtime(zone, julian day) and drover_utc(zone, julian day, the time as written). */
static void convert(sqlite3_context *context, int count, sqlite3_value **argument)
{
    double day = sqlite3_value_double(argument[1]);
    if (sqlite3_value_type(argument[1]) == SQLITE_NULL || !(day >= 0 && day <= JULIAN_DAY_MAX)) {
        return;
    }
    struct dr_zone *loaded = nullptr;
    const struct dr_zone *zone = sqlite3_get_auxdata(context, 0);
    if (zone == nullptr) {
        const char *name = (const char *)sqlite3_value_text(argument[0]);
        loaded = dr_malloc(sizeof *loaded);
        if (name == nullptr || !dr_zone_load(name, loaded)) {
            dr_free(loaded);
            sqlite3_result_error(context, "the time zone of the plan cannot be loaded", -1);
            return;
        }
        zone = loaded;
    }
    int64_t at_s = (int64_t)floor(round((day - julian_day_of_1970) * DR_DAY_MS) / DR_SECOND_MS);
    int64_t shift_s = 0;
    if (count == 2) {
        shift_s = dr_zone_offset_s(zone, at_s);
    } else if (!has_offset(argument[2])) {
        shift_s = to_utc(zone, at_s) - at_s;
    }
    sqlite3_result_double(context, day + (double)shift_s / DAY_S);
    if (loaded != nullptr) {
        sqlite3_set_auxdata(context, 0, loaded, dr_free);
    }
}

static uint64_t hash_number(uint64_t hash, uint64_t number)
{
    uint8_t bytes[sizeof number];
    dr_put_le(bytes, number, sizeof bytes);
    return dr_fnv1a(hash, bytes, sizeof bytes);
}

/* drover_hash(value, ...), for sql/select. Stored slices hold its results. */
static void hash_values(sqlite3_context *context, int count, sqlite3_value **argument)
{
    uint64_t hash = DR_FNV_START;
    for (int i = 0; i < count; i++) {
        const int type = sqlite3_value_type(argument[i]);
        uint64_t number = 0;
        if (type == SQLITE_INTEGER) {
            number = (uint64_t)sqlite3_value_int64(argument[i]);
        } else if (type == SQLITE_FLOAT) {
            memcpy(&number, &(double){sqlite3_value_double(argument[i])}, sizeof number);
        } else {
            const void *data = sqlite3_value_blob(argument[i]);
            number = (uint64_t)sqlite3_value_bytes(argument[i]);
            hash = dr_fnv1a(hash, data, number);
        }
        hash = hash_number(hash_number(hash, number), (uint64_t)type);
    }
    sqlite3_result_int64(context, (int64_t)(hash >> 1));
}

enum dr_code sqlite_add_zone_functions(struct dr_sqlite *sql, struct dr_err *err)
{
    const int flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_DIRECTONLY;
    int rc = sqlite3_create_function(sql->db, "drover_localtime", 2, flags, nullptr, convert,
                                     nullptr, nullptr);
    if (rc == SQLITE_OK) {
        rc = sqlite3_create_function(sql->db, "drover_utc", 3, flags, nullptr, convert, nullptr,
                                     nullptr);
    }
    if (rc == SQLITE_OK) {
        rc = sqlite3_create_function(sql->db, "drover_hash", -1, flags, nullptr, hash_values,
                                     nullptr, nullptr);
    }
    return rc == SQLITE_OK ? DR_OK : dr_fail_nomem(err);
}

enum dr_code sqlite_fix_moment(json_t *job, const char *age_where, struct dr_arena *a,
                               struct dr_err *err)
{
    struct dr_sql_moment m = {.written = dr_json_get_text(job, "where"),
                              .named_zone = dr_json_get_text(job, "where_timezone"),
                              .at_us = dr_json_get_integer(job, "clock_us")};
    if (m.written == nullptr || json_object_get(job, "slice") != nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_sql_moment_fix(&m, a, err));
    struct dr_stored_moment moment = dr_stored_moment_at(&m.clock, m.fixed, a);
    DR_TRY(dr_stored_moment_add_ages(&moment, age_where, false, a, err));
    return dr_stored_moment_put(job, &moment, err);
}
