/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "sql.purge": the rows of one SQL table that an expression selects, walked by an ordered
 * unique key. What is selected stays in the job's JSON, where the adapter reads it. No state. */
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

enum { REPLICAS_MAX = 16, GRACE_DAYS_MAX = 3650, WHERE_BYTES = 512, OFFSET_BYTES = 16 };

static bool has_engine(const char *url, const char *engines)
{
    const char *found = url == NULL ? NULL : dr_url_engine(url);
    return found != NULL && dr_is_listed(found, engines);
}

enum dr_dialect dr_sql_purge_dialect(const struct dr_request *r)
{
    return has_engine(r->store_url, "postgres") ? DR_SQL_POSTGRES
           : has_engine(r->store_url, "mysql")  ? DR_SQL_MARIADB
                                                : DR_SQL_SQLITE;
}

/* The database when the job names none: the URL's, which for PostgreSQL means its schema. */
static enum dr_code default_database(const struct dr_jr *jr, struct dr_request *r,
                                     struct dr_err *err)
{
    struct dr_sqldb_url url = {.dialect = DR_SQL_SQLITE};
    enum dr_code rc = has_engine(r->store_url, "mysql postgres")
                          ? dr_sqldb_url_read(r->store_url, &url, err)
                          : DR_OK;
    const char *name = url.dialect == DR_SQL_SQLITE    ? "main"
                       : url.dialect == DR_SQL_MARIADB ? url.database
                       : url.schema != NULL            ? url.schema
                                                       : "public";
    if (rc == DR_OK && name == NULL) {
        rc =
            dr_fail(err, DR_INPUT, "%s.database: missing, and the URL names none either", jr->path);
    } else if (rc == DR_OK) {
        r->database = dr_arena_strdup(r->arena, name);
        rc = dr_request_check_name("job.store", r->database, err);
    }
    dr_sqldb_url_fini(&url);
    return rc;
}

enum dr_code dr_sql_purge_read_database(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const char *name = NULL;
    if (dr_jr_string(jr, "database", false, &name)) {
        dr_request_read_name(jr, "database", r->arena, &r->database);
        return jr->rc;
    }
    return jr->rc == DR_OK ? default_database(jr, r, err) : jr->rc;
}

static enum dr_code read_where(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    char where[WHERE_BYTES];
    const char *text = NULL;
    struct dr_sql_purge *p = r->details;
    bool is_rows = p->mode == DR_SQL_ROWS;
    const bool is_needed = is_rows && !p->is_listed && r->age == NULL;
    if (!dr_jr_string(jr, "where", is_needed && !dr_mask_is_update(r->mask), &text)) {
        p->where = is_needed ? DR_SQL_EVERY_ROW : NULL;
        return jr->rc;
    }
    (void)snprintf(where, sizeof where, "%.460s.where", jr->path);
    if (!is_rows) {
        return dr_fail(err, DR_INPUT, "%s: mode \"%s\" applies to the whole table; leave it out",
                       where, p->mode == DR_SQL_DROP ? "drop" : "truncate");
    }
    const enum dr_dialect dialect = dr_sql_purge_dialect(r);
    enum dr_code rc = dr_sql_translate_loosely(dialect, where, text, r->arena, &p->where, err);
    if (rc == DR_INPUT && dr_sql_purge_is_sharded(r) && /* its nodes check it again */
        (dr_sql_translate_loosely(DR_SQL_POSTGRES, where, text, r->arena, &p->where, NULL) ==
             DR_OK ||
         dr_sql_translate_loosely(DR_SQL_MARIADB, where, text, r->arena, &p->where, NULL) ==
             DR_OK)) {
        dr_err_clear(err);
        rc = DR_OK;
    }
    p->where = rc == DR_OK ? dr_arena_strdup(r->arena, text) : NULL;
    return rc;
}

static enum dr_code read_key(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    char where[WHERE_BYTES];
    const json_t *array = NULL;
    struct dr_sql_purge *p = r->details;
    if (!dr_jr_array(jr, "key", false, DR_KEY_PARTS_MAX, &array)) {
        return jr->rc;
    }
    for (size_t i = 0; i < json_array_size(array); i++) {
        const char *name = json_string_value(json_array_get(array, i));
        (void)snprintf(where, sizeof where, "%.460s.key[%zu]", jr->path, i);
        if (name == NULL) {
            return dr_fail(err, DR_INPUT, "%s: expected a string, the name of a column", where);
        }
        DR_TRY(dr_request_check_name(where, name, err));
        p->key[p->key_count++] = dr_arena_strdup(r->arena, name);
    }
    return p->key_count > 0
               ? DR_OK
               : dr_fail(err, DR_INPUT, "%s.key: expected at least one column", jr->path);
}

/* Offsets are stored as "+05:30", east of UTC, however they were written: PostgreSQL would take
 * "UTC+5:30" for a zone in the west. The database validates names. */
static enum dr_code read_zone(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const char *name = NULL;
    char padded[OFFSET_BYTES];
    int32_t seconds = 0;
    if (!dr_jr_string(jr, "where_timezone", false, &name)) {
        return jr->rc;
    }
    if (dr_sql_purge_of(r)->mode != DR_SQL_ROWS) {
        return dr_fail(err, DR_INPUT, "%s.where_timezone: only with mode \"rows\"", jr->path);
    }
    bool has_prefix = strncasecmp(name, "UTC", 3) == 0 || strncasecmp(name, "GMT", 3) == 0;
    const char *offset = has_prefix ? name + 3 : name;
    if (!has_prefix && isalpha((unsigned char)name[0]) && dr_sql_is_zone_name(name)) {
        return DR_OK;
    }
    json_t *zone = NULL;
    if (has_prefix && offset[0] == '\0') {
        zone = json_string("UTC");
    } else {
        bool lacks_zero = offset[0] != '\0' && strcspn(offset + 1, ":") == 1;
        (void)snprintf(padded, sizeof padded, "%c0%.8s", offset[0], lacks_zero ? offset + 1 : "");
        if (!dr_parse_utc_offset(lacks_zero ? padded : offset, &seconds)) {
            return dr_fail(
                err, DR_INPUT,
                "%s.where_timezone: expected a zone such as Europe/Berlin, UTC or +05:30",
                jr->path);
        }
        zone = json_sprintf("%c%02d:%02d", seconds < 0 ? '-' : '+', abs(seconds) / 3600,
                            abs(seconds) / 60 % 60);
    }
    return dr_json_set(r->json, "where_timezone", zone, err);
}

static bool parse_grace_period(const json_t *grace, uint64_t *ms_out)
{
    if (json_is_string(grace)) {
        return dr_parse_span_ms(json_string_value(grace), DR_DAY_MS, ms_out) &&
               *ms_out <= (uint64_t)GRACE_DAYS_MAX * DR_DAY_MS;
    }
    json_int_t days = json_is_integer(grace) ? json_integer_value(grace) : -1;
    *ms_out = (uint64_t)days * DR_DAY_MS;
    return days >= 0 && days <= GRACE_DAYS_MAX;
}

static enum dr_code read_mode(struct dr_jr *jr, struct dr_sql_purge *p, struct dr_err *err)
{
    const char *mode = "rows";
    uint64_t grace_ms = 0;
    const json_t *grace = NULL;
    const json_t *until = NULL;
    (void)dr_jr_string(jr, "mode", false, &mode);
    bool has_grace_period = dr_jr_any(jr, "hold_days", false, &grace);
    DR_TRY(jr->rc);
    if (has_grace_period && !parse_grace_period(grace, &grace_ms)) {
        return dr_fail(err, DR_INPUT,
                       "%s.hold_days: expected a number of days or a time span such as 7d, 2w or "
                       "36h, of at most %d days",
                       jr->path, GRACE_DAYS_MAX);
    }
    bool has_date = dr_jr_any(jr, "hold_until", false, &until);
    if (has_date && (!json_is_integer(until) || json_integer_value(until) <= 0)) {
        return dr_fail(err, DR_INPUT, "%s.hold_until: expected milliseconds since 1970", jr->path);
    }
    p->grace_until = has_date       ? json_integer_value(until)
                     : grace_ms > 0 ? dr_wall_now() + (int64_t)grace_ms
                                    : 0;
    p->mode = strcmp(mode, "truncate") == 0 ? DR_SQL_TRUNCATE
              : strcmp(mode, "drop") == 0   ? DR_SQL_DROP
                                            : DR_SQL_ROWS;
    if (p->mode == DR_SQL_ROWS && strcmp(mode, "rows") != 0) {
        return dr_fail(err, DR_INPUT, "%s.mode: rows, truncate or drop, not \"%.40s\"", jr->path,
                       mode);
    }
    if ((has_grace_period || has_date) && p->mode != DR_SQL_DROP) {
        return dr_fail(err, DR_INPUT, "%s.hold_%s: only with mode \"drop\"", jr->path,
                       has_grace_period ? "days" : "until");
    }
    return DR_OK;
}

/* A table is renamed before it is dropped, and the new name is longer. */
static enum dr_code check_table(const struct dr_jr *jr, const struct dr_sql_purge *p,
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

/* URLs of replicas whose lag is watched travel in the store's URL, where the adapter reads them. */
static enum dr_code take_replicas(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const json_t *array = NULL;
    DR_AUTO(str) struct dr_str url = {0};
    if (!dr_jr_array(jr, "replicas", false, REPLICAS_MAX, &array)) {
        return jr->rc;
    }
    dr_str_add(&url, r->store_url);
    for (size_t i = 0; i < json_array_size(array); i++) {
        const char *replica = json_string_value(json_array_get(array, i));
        DR_TRY(check_replica(jr, r, i, replica, err));
        dr_str_addc(&url, strchr(dr_str_text(&url), '?') == NULL ? '?' : '&');
        dr_str_add(&url, "drover.replica=");
        dr_str_add_percent(&url, replica);
    }
    r->store_url = dr_arena_strdup(r->arena, dr_str_text(&url));
    return DR_OK;
}

/* Builds the job as it is stored. The hold becomes a date, because planning reads no clock. */
static enum dr_code normalise(const struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    dr_request_copy_without_keys(jr, r);
    if (dr_json_has_text(r->json, "store", DR_SHARDED_URL)) { /* it may have a front */
        DR_TRY(dr_json_set(r->json, "store", json_string(r->store_url), err));
    }
    /* Without a database the adapter would read "a.b" as table b of schema a. */
    if (strchr(dr_sql_purge_of(r)->table, '.') != NULL) {
        DR_TRY(dr_json_set(r->json, "database", json_string(r->database), err));
    }
    /* TRUNCATE and DROP need no key. */
    if (dr_sql_purge_of(r)->mode != DR_SQL_ROWS) {
        DR_TRY(dr_json_set(r->json, "allow_no_key", json_true(), err));
    }
    if (dr_sql_purge_of(r)->grace_until == 0) {
        return DR_OK;
    }
    json_t *until = json_integer(dr_sql_purge_of(r)->grace_until);
    return dr_json_set(r->json, "hold_until", until, err);
}

/* For a mask or an update. */
static enum dr_code check_change(const struct dr_jr *jr, const struct dr_request *r,
                                 struct dr_err *err)
{
    static const char *const refused[] = {"mode",          "hold_days",  "hold_until",      "dest",
                                          "dest_database", "dest_table", "drop_partitions", NULL};
    if (dr_sql_purge_is_sharded(r)) {
        return dr_fail(err, DR_INPUT,
                       "%s.store: a table that drover has sharded cannot be %s; gather it first",
                       jr->path, r->kind->say.done);
    }
    return dr_request_refuse_keys(jr, r, refused, err);
}

enum dr_code dr_sql_purge_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_sql_purge *p = r->details;
    const json_t *ignored = NULL;
    dr_request_read_name(jr, "table", r->arena, &p->table);
    dr_request_read_sql_consent(jr, r);
    (void)dr_jr_bool(jr, "allow_no_key", false, &p->allow_no_key);
    (void)dr_jr_any(jr, "last_key", false, &ignored);
    (void)dr_jr_any(jr, "moment", false, &ignored); /* every survey replaces it */
    (void)dr_jr_i64(jr, "clock_us", false, 1, INT64_MAX, &(int64_t){0}); /* from sql.run */
    DR_TRY(jr->rc);
    DR_TRY(r->mask != NULL ? check_change(jr, r, err) : DR_OK);
    DR_TRY(dr_sql_purge_read_sharded(jr, r, err));
    if (!has_engine(r->store_url, "mysql postgres sqlite") && !dr_sql_purge_is_sharded(r)) {
        return dr_fail(err, DR_INPUT,
                       "%s.store: this kind needs a mysql://, mariadb://, postgres:// or sqlite: "
                       "URL",
                       jr->path);
    }
    DR_TRY(read_mode(jr, p, err));
    DR_TRY(check_table(jr, p, err));
    p->has_database = json_object_get(jr->object, "database") != NULL;
    DR_TRY(dr_sql_purge_read_database(jr, r, err));
    dr_request_set_collection(r, &p->table);
    DR_TRY(dr_sql_purge_read_list(jr, r, err));
    DR_TRY(dr_sql_purge_read_age(jr, r, err));
    DR_TRY(read_where(jr, r, err));
    DR_TRY(read_key(jr, r, err));
    DR_TRY(dr_sql_purge_read_dest(jr, r, err));
    DR_TRY(dr_sql_purge_read_partitions(jr, r, err));
    DR_TRY(take_replicas(jr, r, err));
    DR_TRY(normalise(jr, r, err));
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
                       "%s.%s: %s cannot be undone%s; set \"irreversible\": true if that is "
                       "intended, or use mode \"rows\"",
                       r->database, p->table, p->mode == DR_SQL_DROP ? "a drop" : "TRUNCATE",
                       p->grace_until > 0 ? " after its grace period" : "");
    }
    return DR_OK;
}

/* Stores the survey's key, last key, moment and history table in the request, where the steps read
 * them. */
enum dr_code dr_sql_purge_resolve(struct dr_request *r, const struct dr_survey *s,
                                  struct dr_err *err)
{
    static const char *const taken[] = {"key", "last_key", "moment"};
    DR_AUTO(json) json_t *extra = NULL;
    if (dr_sql_purge_of(r)->move.takes_doubles) {
        r->why_alone = "without a unique key the history table could get a batch twice";
    }
    const char *text = s->extra == NULL ? "{}" : s->extra;
    DR_TRY(dr_json_parse("survey", text, strlen(text), &extra, err));
    for (size_t i = 0; i < sizeof taken / sizeof taken[0]; i++) {
        json_t *value = json_object_get(extra, taken[i]);
        if (json_array_size(value) > 0 || json_is_object(value)) {
            DR_TRY(dr_json_set(r->json, taken[i], json_incref(value), err));
        }
    }
    DR_TRY(dr_sql_purge_resolve_fixed(r, s, err));
    const struct dr_dest_table *to = &dr_sql_purge_of(r)->move.dest;
    if (to->schema != NULL) {
        DR_TRY(dr_json_set(r->json, "dest_database", json_string(to->schema), err));
        DR_TRY(dr_json_set(r->json, "dest_table", json_string(to->table), err));
    }
    const char *identity = dr_sql_purge_of(r)->move.identity;
    json_t *moment = json_object_get(r->json, "moment");
    if (identity != NULL && moment != NULL) {
        DR_TRY(dr_json_set(moment, "dest_identity", json_string(identity), err));
    }
    return DR_OK;
}
