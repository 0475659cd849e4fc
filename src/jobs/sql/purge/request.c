/* SPDX-License-Identifier: Apache-2.0 */
/* Parses a job of the kind "sql.purge": the rows of one SQL table that an expression selects. The
 * selection stays in the job's JSON, where the adapter reads it, so parsing also brings that JSON
 * into the form in which it is stored. Connects to nothing; any thread may call it. */
#include "engine/request/parse.h"
#include "jobs/sql/purge/kind.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/clock.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/plan/mask.h"
#include "sql/db/sqldb_url.h"
#include "sql/text/sqltext.h"
#include "store/command.h"
#include "store/sharded.h"

constexpr int REPLICAS_MAX = 16;
constexpr int GRACE_DAYS_MAX = 3650;
constexpr size_t PATH_BYTES = 512;
constexpr size_t OFFSET_BYTES = 16;

static bool has_engine(const char *url, const char *engines)
{
    if (url == nullptr) {
        return false;
    }
    const char *found = dr_url_engine(url);
    return found != nullptr && dr_is_listed(found, engines);
}

enum dr_dialect dr_sql_purge_dialect(const struct dr_request *r)
{
    if (has_engine(r->store_url, "postgres")) {
        return DR_SQL_POSTGRES;
    }
    if (has_engine(r->store_url, "mysql")) {
        return DR_SQL_MARIADB;
    }
    return DR_SQL_SQLITE;
}

/* ---- the database ---- */

/* For PostgreSQL this is the schema. NULL if a URL of MariaDB or MySQL names none. */
static const char *database_of_url(const struct dr_sqldb_url *url)
{
    if (url->dialect == DR_SQL_SQLITE) {
        return "main";
    }
    if (url->dialect == DR_SQL_MARIADB) {
        return url->database;
    }
    return url->schema != nullptr ? url->schema : "public";
}

/* Sets r->database from the store's URL, for a job that names none. */
static enum dr_code set_default_database(const struct dr_jr *jr, struct dr_request *r,
                                         struct dr_err *err)
{
    struct dr_sqldb_url url = {.dialect = DR_SQL_SQLITE};
    const char *name = nullptr;
    enum dr_code rc = DR_OK;
    if (has_engine(r->store_url, "mysql postgres")) {
        rc = dr_sqldb_url_read(r->store_url, &url, err);
        if (rc != DR_OK) {
            goto out;
        }
    }
    name = database_of_url(&url);
    if (name == nullptr) {
        rc =
            dr_fail(err, DR_INPUT, "%s.database: missing, and the URL names none either", jr->path);
        goto out;
    }
    r->database = dr_arena_strdup(r->arena, name);
    rc = dr_request_check_name("job.store", r->database, err);
out:
    dr_sqldb_url_fini(&url);
    return rc;
}

enum dr_code dr_sql_purge_read_database(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const char *name = nullptr;
    const bool has_database = dr_jr_string(jr, "database", false, &name);
    DR_TRY(jr->rc);
    if (!has_database) {
        return set_default_database(jr, r, err);
    }
    dr_request_read_name(jr, "database", r->arena, &r->database);
    return jr->rc;
}

/* ---- the selection ---- */

static bool is_valid_in(enum dr_dialect dialect, const char *path, const char *text,
                        struct dr_arena *a)
{
    const char *translated = nullptr;
    return dr_sql_translate_loosely(dialect, path, text, a, &translated, nullptr) == DR_OK;
}

/* DR_INPUT unless `text` is one expression in the store's dialect. For a sharded table the dialect
 * of any server will do, because its nodes check the expression again. */
static enum dr_code check_expression(const struct dr_request *r, const char *path, const char *text,
                                     struct dr_err *err)
{
    const char *translated = nullptr;
    const enum dr_code rc =
        dr_sql_translate_loosely(dr_sql_purge_dialect(r), path, text, r->arena, &translated, err);
    if (rc != DR_INPUT || !dr_sql_purge_is_sharded(r)) {
        return rc;
    }
    if (is_valid_in(DR_SQL_POSTGRES, path, text, r->arena) ||
        is_valid_in(DR_SQL_MARIADB, path, text, r->arena)) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* Sets the purge's `where` to the expression as it is written. Without one, and without a list or
 * an age, an update takes every row; any other job fails. */
static enum dr_code read_where(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_sql_purge *p = r->details;
    const bool is_only_selection = p->mode == DR_SQL_ROWS && !p->is_listed && r->age == nullptr;
    const bool is_required = is_only_selection && !dr_mask_is_update(r->mask);
    const char *text = nullptr;
    const bool has_where = dr_jr_string(jr, "where", is_required, &text);
    if (!has_where) {
        p->where = is_only_selection ? DR_SQL_EVERY_ROW : nullptr;
        return jr->rc;
    }
    char path[PATH_BYTES];
    (void)snprintf(path, sizeof path, "%.460s.where", jr->path);
    if (p->mode != DR_SQL_ROWS) {
        return dr_fail(err, DR_INPUT, "%s: mode \"%s\" applies to the whole table; leave it out",
                       path, p->mode == DR_SQL_DROP ? "drop" : "truncate");
    }
    DR_TRY(check_expression(r, path, text, err));
    p->where = dr_arena_strdup(r->arena, text);
    return DR_OK;
}

/* Sets the purge's `key` and `key_count`, if the job chooses the columns of the walk. */
static enum dr_code read_key(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    char path[PATH_BYTES];
    const json_t *array = nullptr;
    struct dr_sql_purge *p = r->details;
    const bool has_key = dr_jr_array(jr, "key", false, DR_KEY_PARTS_MAX, &array);
    if (!has_key) {
        return jr->rc;
    }
    for (size_t i = 0; i < json_array_size(array); i++) {
        const char *name = json_string_value(json_array_get(array, i));
        (void)snprintf(path, sizeof path, "%.460s.key[%zu]", jr->path, i);
        if (name == nullptr) {
            return dr_fail(err, DR_INPUT, "%s: expected a string, the name of a column", path);
        }
        DR_TRY(dr_request_check_name(path, name, err));
        p->key[p->key_count++] = dr_arena_strdup(r->arena, name);
    }
    if (p->key_count == 0) {
        return dr_fail(err, DR_INPUT, "%s.key: expected at least one column", jr->path);
    }
    return DR_OK;
}

/* As dr_parse_utc_offset, but the hour may have one digit: "+5:30". */
static bool parse_offset(const char *text, int32_t *seconds_out)
{
    const bool has_one_digit = text[0] != '\0' && strcspn(text + 1, ":") == 1;
    if (!has_one_digit) {
        return dr_parse_utc_offset(text, seconds_out);
    }
    char padded[OFFSET_BYTES];
    (void)snprintf(padded, sizeof padded, "%c0%.8s", text[0], text + 1);
    return dr_parse_utc_offset(padded, seconds_out);
}

/* Checks "where_timezone", and rewrites it in r->json, which must exist by now. Offsets are stored
 * as "+05:30", east of UTC, however they were written: PostgreSQL would take "UTC+5:30" for a zone
 * in the west. The database validates names. */
static enum dr_code read_zone(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const char *name = nullptr;
    const bool has_zone = dr_jr_string(jr, "where_timezone", false, &name);
    if (!has_zone) {
        return jr->rc;
    }
    if (dr_sql_purge_of(r)->mode != DR_SQL_ROWS) {
        return dr_fail(err, DR_INPUT, "%s.where_timezone: only with mode \"rows\"", jr->path);
    }
    const bool has_prefix = strncasecmp(name, "UTC", 3) == 0 || strncasecmp(name, "GMT", 3) == 0;
    if (!has_prefix && isalpha((unsigned char)name[0]) && dr_sql_is_zone_name(name)) {
        return DR_OK;
    }
    const char *offset = has_prefix ? name + 3 : name;
    if (has_prefix && offset[0] == '\0') {
        return dr_json_set(r->json, "where_timezone", json_string("UTC"), err);
    }
    int32_t seconds = 0;
    const bool is_offset = parse_offset(offset, &seconds);
    if (!is_offset) {
        return dr_fail(err, DR_INPUT,
                       "%s.where_timezone: expected a zone such as Europe/Berlin, UTC or +05:30",
                       jr->path);
    }
    const char sign = seconds < 0 ? '-' : '+';
    const int minutes = abs(seconds) / 60;
    json_t *zone = json_sprintf("%c%02d:%02d", sign, minutes / 60, minutes % 60);
    return dr_json_set(r->json, "where_timezone", zone, err);
}

/* ---- whole tables ---- */

/* A number of days, or a time span. False for anything else, and if it is too long. */
static bool parse_grace_period(const json_t *grace, uint64_t *ms_out)
{
    if (json_is_string(grace)) {
        const bool is_span = dr_parse_span_ms(json_string_value(grace), DR_DAY_MS, ms_out);
        return is_span && *ms_out <= (uint64_t)GRACE_DAYS_MAX * DR_DAY_MS;
    }
    if (!json_is_integer(grace)) {
        return false;
    }
    const json_int_t days = json_integer_value(grace);
    *ms_out = (uint64_t)days * DR_DAY_MS;
    return days >= 0 && days <= GRACE_DAYS_MAX;
}

/* Sets p->grace_until from "hold_until", or else from "hold_days" and the clock. *key_out names a
 * key that the job has, for messages; NULL if it has neither. */
static enum dr_code read_grace_period(struct dr_jr *jr, struct dr_sql_purge *p,
                                      const char **key_out, struct dr_err *err)
{
    const json_t *days = nullptr;
    const bool has_days = dr_jr_any(jr, "hold_days", false, &days);
    DR_TRY(jr->rc);
    *key_out = nullptr;
    p->grace_until = 0;
    if (has_days) {
        uint64_t ms = 0;
        const bool is_valid = parse_grace_period(days, &ms);
        if (!is_valid) {
            return dr_fail(
                err, DR_INPUT,
                "%s.hold_days: expected a number of days or a time span such as 7d, 2w or "
                "36h, of at most %d days",
                jr->path, GRACE_DAYS_MAX);
        }
        if (ms > 0) {
            p->grace_until = dr_wall_now() + (int64_t)ms;
        }
        *key_out = "hold_days";
    }
    const json_t *until = nullptr;
    const bool has_date = dr_jr_any(jr, "hold_until", false, &until);
    if (has_date) {
        if (!json_is_integer(until) || json_integer_value(until) <= 0) {
            return dr_fail(err, DR_INPUT, "%s.hold_until: expected milliseconds since 1970",
                           jr->path);
        }
        p->grace_until = json_integer_value(until);
        if (!has_days) {
            *key_out = "hold_until";
        }
    }
    return DR_OK;
}

/* Sets p->mode and p->grace_until. */
static enum dr_code read_mode(struct dr_jr *jr, struct dr_sql_purge *p, struct dr_err *err)
{
    const char *mode = "rows";
    const char *grace_key = nullptr;
    (void)dr_jr_string(jr, "mode", false, &mode);
    DR_TRY(read_grace_period(jr, p, &grace_key, err));
    if (strcmp(mode, "rows") == 0) {
        p->mode = DR_SQL_ROWS;
    } else if (strcmp(mode, "truncate") == 0) {
        p->mode = DR_SQL_TRUNCATE;
    } else if (strcmp(mode, "drop") == 0) {
        p->mode = DR_SQL_DROP;
    } else {
        return dr_fail(err, DR_INPUT, "%s.mode: rows, truncate or drop, not \"%.40s\"", jr->path,
                       mode);
    }
    if (grace_key != nullptr && p->mode != DR_SQL_DROP) {
        return dr_fail(err, DR_INPUT, "%s.%s: only with mode \"drop\"", jr->path, grace_key);
    }
    return DR_OK;
}

/* A table is renamed before it is dropped, and the new name is longer. */
static enum dr_code check_name_for_drop(const struct dr_jr *jr, const struct dr_sql_purge *p,
                                        struct dr_err *err)
{
    size_t most = DR_HOLD_NAME_BYTES_MAX - strlen(DR_SOFT_DROPPED_SUFFIX);
    if (p->mode != DR_SQL_DROP || strlen(p->table) <= most) {
        return DR_OK;
    }
    return dr_fail(
        err, DR_INPUT,
        "%s.table: with \"" DR_SOFT_DROPPED_SUFFIX
        "\" appended for the drop, the name has more than %d bytes; rename the table first",
        jr->path, DR_HOLD_NAME_BYTES_MAX);
}

/* ---- replicas ---- */

static enum dr_code check_replica(const struct dr_jr *jr, const struct dr_request *r, size_t i,
                                  const char *replica, struct dr_err *err)
{
    if (!has_engine(r->store_url, "mysql postgres")) {
        return dr_fail(err, DR_INPUT, "%s.replicas: an SQLite file has none", jr->path);
    }
    if (!has_engine(replica, dr_url_engine(r->store_url))) {
        return dr_fail(err, DR_INPUT, "%s.replicas[%zu]: expected a URL like the store's", jr->path,
                       i);
    }
    return DR_OK;
}

/* Appends the URLs of the replicas whose lag is watched to r->store_url, where the adapter reads
 * them. */
static enum dr_code read_replicas(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const json_t *array = nullptr;
    DR_AUTO(str) struct dr_str url = {};
    const bool has_replicas = dr_jr_array(jr, "replicas", false, REPLICAS_MAX, &array);
    if (!has_replicas) {
        return jr->rc;
    }
    dr_str_add(&url, r->store_url);
    for (size_t i = 0; i < json_array_size(array); i++) {
        const char *replica = json_string_value(json_array_get(array, i));
        DR_TRY(check_replica(jr, r, i, replica, err));
        const bool has_options = strchr(dr_str_text(&url), '?') != nullptr;
        dr_str_addc(&url, has_options ? '&' : '?');
        dr_str_add(&url, "drover.replica=");
        dr_str_add_percent(&url, replica);
    }
    r->store_url = dr_arena_strdup(r->arena, dr_str_text(&url));
    return DR_OK;
}

/* ---- the job ---- */

/* Sets r->json to the job as it is stored. The grace period becomes a date, because planning reads
 * no clock. */
static enum dr_code build_stored_job(const struct dr_jr *jr, struct dr_request *r,
                                     struct dr_err *err)
{
    const struct dr_sql_purge *p = r->details;
    dr_request_copy_without_keys(jr, r);
    if (dr_json_has_text(r->json, "store", DR_SHARDED_URL)) { /* it may have a front */
        DR_TRY(dr_json_set(r->json, "store", json_string(r->store_url), err));
    }
    /* Without a database the adapter would read "a.b" as table b of schema a. */
    if (strchr(p->table, '.') != nullptr) {
        DR_TRY(dr_json_set(r->json, "database", json_string(r->database), err));
    }
    /* TRUNCATE and DROP need no key. */
    if (p->mode != DR_SQL_ROWS) {
        DR_TRY(dr_json_set(r->json, "allow_no_key", json_true(), err));
    }
    if (p->grace_until == 0) {
        return DR_OK;
    }
    json_t *until = json_integer(p->grace_until);
    return dr_json_set(r->json, "hold_until", until, err);
}

/* Refuses what a mask or an update cannot do: a sharded table, and the keys of a purge. */
static enum dr_code check_mask_or_update(const struct dr_jr *jr, const struct dr_request *r,
                                         struct dr_err *err)
{
    static const char *const refused[] = {
        "mode",          "hold_days",  "hold_until",      "dest",
        "dest_database", "dest_table", "drop_partitions", nullptr};
    if (dr_sql_purge_is_sharded(r)) {
        return dr_fail(err, DR_INPUT,
                       "%s.store: a table that drover has sharded cannot be %s; gather it first",
                       jr->path, r->kind->say.done);
    }
    return dr_request_refuse_keys(jr, r, refused, err);
}

/* Marks the keys that drover itself writes as known. They are read from the JSON later. */
static void accept_internal_keys(struct dr_jr *jr)
{
    const json_t *ignored = nullptr;
    int64_t clock_us = 0;
    (void)dr_jr_any(jr, "last_key", false, &ignored);
    (void)dr_jr_any(jr, DR_STORED_MOMENT_KEY, false, &ignored);      /* every survey replaces it */
    (void)dr_jr_i64(jr, "clock_us", false, 1, INT64_MAX, &clock_us); /* from sql.run */
}

enum dr_code dr_sql_purge_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_sql_purge *p = r->details;
    dr_request_read_name(jr, "table", r->arena, &p->table);
    dr_request_read_sql_consent(jr, r);
    (void)dr_jr_bool(jr, "allow_no_key", false, &p->allow_no_key);
    accept_internal_keys(jr);
    DR_TRY(jr->rc);
    if (r->mask != nullptr) {
        DR_TRY(check_mask_or_update(jr, r, err));
    }
    DR_TRY(dr_sql_purge_read_sharded(jr, r, err));
    if (!has_engine(r->store_url, "mysql postgres sqlite") && !dr_sql_purge_is_sharded(r)) {
        return dr_fail(err, DR_INPUT,
                       "%s.store: this kind needs a mysql://, mariadb://, postgres:// or sqlite: "
                       "URL",
                       jr->path);
    }
    DR_TRY(read_mode(jr, p, err));
    DR_TRY(check_name_for_drop(jr, p, err));
    p->has_database = json_object_get(jr->object, "database") != nullptr;
    DR_TRY(dr_sql_purge_read_database(jr, r, err));
    dr_request_set_collection(r, &p->table);
    DR_TRY(dr_sql_purge_read_list(jr, r, err));
    DR_TRY(dr_sql_purge_read_age(jr, r, err));
    DR_TRY(read_where(jr, r, err));
    DR_TRY(read_key(jr, r, err));
    DR_TRY(dr_sql_purge_read_dest(jr, r, err));
    DR_TRY(dr_sql_purge_read_partitions(jr, r, err));
    DR_TRY(read_replicas(jr, r, err));
    DR_TRY(build_stored_job(jr, r, err));
    DR_TRY(read_zone(jr, r, err));
    dr_request_read_other_keys(jr, r);
    return jr->rc;
}

enum dr_code dr_sql_purge_guard(const struct dr_request *r, struct dr_err *err)
{
    const struct dr_sql_purge *p = r->details;
    if (dr_sql_purge_is_move(r)) {
        return dr_sql_purge_guard_dest(r, err);
    }
    if (p->mode != DR_SQL_ROWS && !r->irreversible) {
        return dr_fail(err, DR_REFUSED,
                       "%s.%s: %s cannot be undone%s; set ‹irreversible›: true if that is "
                       "intended, or use mode \"rows\"",
                       r->database, p->table, p->mode == DR_SQL_DROP ? "a drop" : "TRUNCATE",
                       p->grace_until > 0 ? " after its grace period" : "");
    }
    return DR_OK;
}

/* ---- after the survey ---- */

/* Copies the key, the last key and the moment into r->json, where the survey has found them. */
static enum dr_code store_survey_facts(struct dr_request *r, const struct dr_survey *s,
                                       struct dr_err *err)
{
    static const char *const keys[] = {"key", "last_key", DR_STORED_MOMENT_KEY};
    const char *text = s->extra == nullptr ? "{}" : s->extra;
    DR_AUTO(json) json_t *extra = nullptr;
    DR_TRY(dr_json_parse("survey", text, strlen(text), &extra, err));
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        json_t *value = json_object_get(extra, keys[i]);
        if (json_array_size(value) > 0 || json_is_object(value)) {
            DR_TRY(dr_json_set(r->json, keys[i], json_incref(value), err));
        }
    }
    return DR_OK;
}

/* Writes the name of a move's history table, and the identity of its database, into r->json. */
static enum dr_code store_history_table(struct dr_request *r, struct dr_err *err)
{
    const struct dr_dest_survey *move = &dr_sql_purge_of(r)->move;
    if (move->dest.schema != nullptr) {
        DR_TRY(dr_json_set(r->json, "dest_database", json_string(move->dest.schema), err));
        DR_TRY(dr_json_set(r->json, "dest_table", json_string(move->dest.table), err));
    }
    if (move->identity == nullptr) {
        return DR_OK;
    }
    struct dr_stored_moment moment = dr_stored_moment_of(r->json);
    moment.dest_identity = move->identity;
    return dr_stored_moment_put(r->json, &moment, err);
}

enum dr_code dr_sql_purge_resolve(struct dr_request *r, const struct dr_survey *s,
                                  struct dr_err *err)
{
    if (dr_sql_purge_of(r)->move.takes_doubles) {
        r->why_alone = "without a unique key the history table could get a batch twice";
    }
    DR_TRY(store_survey_facts(r, s, err));
    DR_TRY(dr_sql_purge_resolve_fixed(r, s, err));
    return store_history_table(r, err);
}
