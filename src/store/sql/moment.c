/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the server's time zone and clock once, for a survey, and fixes the expression at them. */
#include <string.h>

#include "store/sql/sql_private.h"
#include "store/sqltext.h"

struct asking {
    struct sa_store *store;
    const struct sa_walk *walk;
};

/* Failures that are about the statement, and not about the server or the connection. */
static bool is_rejected(enum dr_code rc)
{
    return rc == DR_INPUT || rc == DR_NOT_FOUND;
}

static enum dr_code accepts(void *arg, const char *expression, bool *out, struct dr_err *err)
{
    const struct asking *asking = arg;
    struct sa_query q;
    int64_t ignored = 0;
    sa_query_init_in(&q, asking->store, asking->walk);
    dr_str_addf(&q.text, "EXPLAIN SELECT 1 FROM %s WHERE ", asking->walk->table->from);
    dr_sql_add_where(&q.text, expression);
    enum dr_code rc = sa_query_number(asking->store, &q, &ignored, err);
    sa_query_fini(&q);
    *out = rc == DR_OK;
    if (is_rejected(rc)) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* The zone that the job names, as the server spells it. NULL when memory is short. */
static const char *spell_zone(const struct sa_store *s, const char *name, struct dr_arena *a)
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
static enum dr_code read_zone(struct sa_store *s, struct dr_arena *a, const char **out,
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
    clock->at_us = sa_int(&v[0]);
    clock->offset_s = (int32_t)sa_int(&v[1]);
    return DR_OK;
}

static enum dr_code read_clock(struct sa_store *s, const struct sa_walk *w,
                               struct dr_sql_clock *clock, struct dr_err *err)
{
    struct sa_query q;
    sa_query_init_in(&q, s, w);
    dr_str_add(&q.text, s->is_pg ? "SELECT (extract(epoch FROM now()) * 1000000)::bigint, "
                                   "extract(timezone FROM now())::int"
                                 : "SELECT UNIX_TIMESTAMP() * 1000000 + MICROSECOND(NOW(6)), "
                                   "TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(), NOW())");
    enum dr_code rc = sa_query_rows(s, &q, take_clock, clock, err);
    sa_query_fini(&q);
    if (is_rejected(rc) && w->spec.named_zone != NULL) {
        return dr_fail(err, DR_INPUT,
                       "\"where_timezone\": the server does not know the zone %s; %sgive an offset "
                       "such as +01:00",
                       w->spec.named_zone,
                       s->is_pg ? "" : "load its zone tables (mariadb-tzinfo-to-sql) or ");
    }
    return rc;
}

enum dr_code sa_fix_moment(struct sa_store *s, struct sa_walk *w, struct dr_arena *a,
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
    if (rc == DR_OK) {
        rc = dr_sql_clock_fix(&clock, w->spec.written, a, &w->spec.where, err);
    }
    if (rc != DR_OK) {
        return rc;
    }
    *moment_out = dr_sql_clock_to_json(&clock, w->spec.where);
    return *moment_out == NULL ? dr_fail_nomem(err) : DR_OK;
}
