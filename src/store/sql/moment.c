/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the server's time zone and clock once, for a survey, and fixes the expression at them. */
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "base/json_build.h"
#include "store/sql/sql_private.h"
#include "store/sql_selection.h"
#include "store/sql_text/sqltext.h"
#include "store/sql_walk/sql_sight.h"

struct asking {
    struct sql_store *store;
    const struct sql_store_walk *walk;
};

/* Failures that are about the statement, and not about the server or the connection. */
static bool is_rejected(enum dr_code rc)
{
    return rc == DR_INPUT || rc == DR_NOT_FOUND;
}

static enum dr_code accepts(void *arg, const char *expression, bool *out, struct dr_err *err)
{
    const struct asking *asking = arg;
    struct sql_store_query q;
    int64_t ignored = 0;
    sql_store_query_init_in(&q, asking->store, asking->walk);
    dr_str_addf(&q.text, "EXPLAIN SELECT 1 FROM %s WHERE ", asking->walk->table->from);
    dr_sql_add_where(&q.text, expression);
    enum dr_code rc = sql_store_query_number(asking->store, &q, &ignored, err);
    sql_store_query_fini(&q);
    *out = rc == DR_OK;
    if (is_rejected(rc)) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* The zone that the job names, as the server spells it. NULL when memory is short. */
static const char *spell_zone(const struct sql_store *s, const char *name, struct dr_arena *a)
{
    if (dr_purge_zone(name) == NULL) {
        return s->is_pg ? "UTC" : "+00:00";
    }
    if (s->is_pg && (name[0] == '+' || name[0] == '-')) { /* POSIX counts westwards */
        return dr_arena_printf(a, "<%s>%c%s", name, name[0] == '+' ? '-' : '+', name + 1);
    }
    return name;
}

/* The zone in which a new session of this user begins. */
static enum dr_code read_zone(struct sql_store *s, struct dr_arena *a, const char **out,
                              struct dr_err *err)
{
    struct dr_value zone;
    bool is_found = false;
    enum dr_code rc = dr_sqldb_value(
        s->db,
        s->is_pg ? "SELECT reset_val FROM pg_catalog.pg_settings WHERE name = 'TimeZone'"
                 : "SELECT IF(@@global.time_zone = 'SYSTEM' AND @@system_time_zone = 'UTC', "
                   "'+00:00', @@global.time_zone)",
        NULL, 0, a, &zone, &is_found, err);
    *out = is_found && zone.type == DR_V_TEXT ? zone.data : "";
    return rc;
}

static enum dr_code take_clock(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    struct dr_sql_clock *clock = arg;
    if (count != 2) {
        return dr_fail(err, DR_CORRUPT, "the server did not report its time");
    }
    clock->at_us = sql_store_int(&v[0]);
    clock->offset_s = (int32_t)sql_store_int(&v[1]);
    return DR_OK;
}

static enum dr_code read_clock(struct sql_store *s, const struct sql_store_walk *w,
                               struct dr_sql_clock *clock, struct dr_err *err)
{
    struct sql_store_query q;
    sql_store_query_init_in(&q, s, w);
    dr_str_add(&q.text, s->is_pg ? "SELECT (extract(epoch FROM now()) * 1000000)::bigint, "
                                   "extract(timezone FROM now())::int"
                                 : "SELECT UNIX_TIMESTAMP() * 1000000 + MICROSECOND(NOW(6)), "
                                   "TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(), NOW())");
    enum dr_code rc = sql_store_query_rows(s, &q, take_clock, clock, err);
    sql_store_query_fini(&q);
    if (is_rejected(rc) && w->spec.named_zone != NULL) {
        return dr_fail(err, DR_INPUT,
                       "\"where_timezone\": the server does not know the zone %s; %sgive an offset "
                       "such as +01:00",
                       w->spec.named_zone,
                       s->is_pg ? "" : "load its zone tables (mariadb-tzinfo-to-sql) or ");
    }
    return rc;
}

/* How a new session of the server's own client reads an expression. */
static enum dr_code read_reading(struct sql_store *s, struct dr_arena *a,
                                 struct dr_sql_reading *out, struct dr_err *err)
{
    struct dr_value setting;
    bool is_found = false;
    enum dr_code rc = dr_sqldb_value(s->db,
                                     s->is_pg ? "SELECT reset_val FROM pg_catalog.pg_settings "
                                                "WHERE name = 'standard_conforming_strings'"
                                              : "SELECT @@global.sql_mode",
                                     NULL, 0, a, &setting, &is_found, err);
    const char *text = rc == DR_OK && is_found && setting.type == DR_V_TEXT ? setting.data : "";
    *out = (struct dr_sql_reading){.dialect = s->info->dialect,
                                   .is_mysql = s->info->is_mysql,
                                   .version = s->info->version,
                                   .sql_mode = s->is_pg ? NULL : text,
                                   .has_escapes = s->is_pg && strcmp(text, "off") == 0};
    return rc;
}

/* Whether the expression has a token that matches, and is followed by one of `next` if that is
 * given. */
static bool has_token(const char *where, const char *pattern, const char *next)
{
    char text[32];
    for (struct dr_sql_token t = {where, 0}; (t = dr_sql_token_after(t)).len > 0;) {
        (void)snprintf(text, sizeof text, "%.*s", (int)t.len, t.at);
        if (fnmatch(pattern, text, FNM_EXTMATCH) == 0 &&
            (next == NULL || dr_sql_token_is(dr_sql_token_after(t), next))) {
            return true;
        }
    }
    return false;
}

/* Sets *out to the expression in the form of drover's session. Version 0.2 read "a" as a name on
 * MariaDB too. That stays wherever it gave a result, and where the name begins a comparison: a
 * column that was renamed must not turn into a text. */
static enum dr_code translate(struct asking *asking, struct dr_arena *a, const char **out,
                              const char **warning_out, struct dr_err *err)
{
    struct sql_store *s = asking->store;
    const char *written = asking->walk->spec.written;
    struct dr_sql_reading reading;
    struct dr_err ignored = {0};
    const bool was_allowed = dr_sql_check_where("where", written, s->is_pg, &ignored) == DR_OK;
    enum dr_code rc = read_reading(s, a, &reading, err);
    const bool is_in_doubt = was_allowed && !s->is_pg &&
                             !dr_sql_has_mode(&reading, "ANSI_QUOTES") &&
                             has_token(written, "\"*", NULL);
    reading.quotes_enclose_names = is_in_doubt;
    if (rc == DR_OK) {
        rc = dr_sql_translate(&reading, "where", written, a, out, err);
    }
    if (rc == DR_OK && was_allowed && strcmp(*out, written) != 0) {
        *warning_out = "the expression is read with the server's settings, unlike in drover 0.2; "
                       "see \"evaluated as\"";
    }
    if (dr_sql_has_mode(&reading, "ORACLE") ||
        dr_sql_has_mode(&reading, "PAD_CHAR_TO_FULL_LENGTH")) {
        *warning_out = "the expression is evaluated without the modes ORACLE and "
                       "PAD_CHAR_TO_FULL_LENGTH of the server's sql_mode";
    }
    if (was_allowed && s->is_pg &&
        has_token(written, "'[0-9]?([0-9])[-/.]+([0-9])[-/.][0-9][0-9][' ]*", NULL)) {
        *warning_out = "a date with a two-digit year is read in the order of the server's "
                       "DateStyle; write it as 2024-01-31";
    }
    if (rc == DR_OK && is_in_doubt &&
        !has_token(written, "\"*", "= < > ! . is in not like between regexp rlike")) {
        rc = accepts(asking, *out, &reading.quotes_enclose_names, err);
    }
    if (rc == DR_OK && is_in_doubt && !reading.quotes_enclose_names) {
        return dr_sql_translate(&reading, "where", written, a, out, err);
    }
    *warning_out = is_in_doubt ? "double quotes enclose a name here, but a text in the server's "
                                 "own client; write `name` or 'text'"
                               : *warning_out;
    return rc;
}

enum dr_code sql_store_fix_moment(struct sql_store *s, struct sql_store_walk *w, struct dr_arena *a,
                                  json_t **moment_out, struct dr_err *err)
{
    struct asking asking = {.store = s, .walk = w};
    struct dr_sql_clock clock = {.dialect = s->is_pg ? DR_CLOCK_POSTGRES : DR_CLOCK_MARIADB,
                                 .accepts = accepts,
                                 .arg = &asking};
    enum dr_code rc = DR_OK;
    if (w->spec.named_zone == NULL) {
        rc = read_zone(s, a, &clock.zone, err);
    } else {
        clock.zone = spell_zone(s, w->spec.named_zone, a);
    }
    if (rc != DR_OK || clock.zone == NULL) {
        return rc != DR_OK ? rc : dr_fail_nomem(err);
    }
    if (!dr_sql_is_zone_name(clock.zone)) {
        return dr_fail(err, DR_INPUT,
                       "the time zone \"%.80s\" cannot be used; name one with \"where_timezone\"",
                       clock.zone);
    }
    w->spec.zone = dr_purge_zone(clock.zone);
    w->spec.must_not_sort = false;
    w->spec.last_row.parts = 0;
    rc = read_clock(s, w, &clock, err);
    const char *translated = NULL;
    const char *warning = NULL;
    if (rc == DR_OK) {
        rc = translate(&asking, a, &translated, &warning, err);
    }
    if (rc == DR_OK) {
        rc = dr_sql_clock_fix(&clock, translated, a, &w->spec.where, err);
    }
    if (rc != DR_OK) {
        return rc;
    }
    *moment_out = dr_sql_clock_to_json(&clock, w->spec.where);
    if (warning != NULL) {
        dr_json_put(moment_out, "warning", json_string(warning));
    }
    rc = *moment_out == NULL
             ? dr_fail_nomem(err)
             : dr_sql_clock_narrow(*moment_out, w->spec.age_where, a, &w->spec.where, err);
    if (rc == DR_OK) {
        rc = dr_sql_sight_note(s->db, w->table->described, translated, *moment_out, err);
    }
    return rc == DR_OK ? dr_purge_spec_narrow(&w->spec, a, err) : rc;
}
