/* SPDX-License-Identifier: Apache-2.0 */
/* Reads an expression as a new session of the database's own client would at this moment: with its
 * settings, its time zone and its clock. Runs on the connection's thread. */
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "base/zone.h"
#include "data/decision.h"
#include "sql/db/script.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/parse/facts.h"
#include "sql/select/purge_spec.h"
#include "sql/select/select_private.h"

static bool is_postgres(const struct dr_sql_moment *m)
{
    return m->clock.dialect == DR_SQL_POSTGRES;
}

/* Failures that are about the statement, and not about the server or the connection. */
static bool is_rejected(enum dr_code rc)
{
    return rc == DR_INPUT || rc == DR_NOT_FOUND;
}

static enum dr_code accepts(void *arg, const char *expression, bool *out, struct dr_err *err)
{
    const struct dr_sql_moment *m = arg;
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(m->db, nullptr, err);
    dr_str_addf(&x.text, "EXPLAIN SELECT 1 FROM %s WHERE ", m->from);
    dr_sql_add_where(&x.text, expression);
    dr_sql_send_number(&x);
    *out = dr_sql_ok(&x);
    if (is_rejected(x.rc)) {
        dr_sql_ignore_error(&x, x.rc);
    }
    return x.rc;
}

static enum dr_code read_setting(const struct dr_sql_moment *m, const char *sql, struct dr_arena *a,
                                 const char **out, struct dr_err *err)
{
    *out = "";
    return dr_sqldb_catalog_text(m->db, sql, nullptr, 0, a, out, err);
}

/* The zone that is named, as the server spells it, or else the one in which a new session of this
 * user begins. */
static enum dr_code choose_zone(struct dr_sql_moment *m, struct dr_arena *a, struct dr_err *err)
{
    const char *name = m->named_zone;
    if (name == nullptr && is_postgres(m)) {
        return read_setting(m,
                            "SELECT reset_val FROM pg_catalog.pg_settings WHERE name = 'TimeZone'",
                            a, &m->clock.zone, err);
    }
    if (name == nullptr) {
        const char *own = dr_sqldb_info(m->db)->zone;
        name = own[0] != '\0' ? dr_arena_strdup(a, own) : "UTC";
    }
    if (dr_purge_zone(name) == nullptr) {
        name = is_postgres(m) ? "UTC" : "+00:00";
    } else if (is_postgres(m) && (name[0] == '+' || name[0] == '-')) { /* POSIX counts westwards */
        name = dr_arena_printf(a, "<%s>%c%s", name, name[0] == '+' ? '-' : '+', name + 1);
    }
    m->clock.zone = name;
    return DR_OK;
}

static enum dr_code take_clock(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    struct dr_sql_clock *clock = arg;
    if (count != 2 || v[0].type != DR_V_INT || v[1].type != DR_V_INT) {
        return dr_fail(err, DR_CORRUPT, "the server did not report its time");
    }
    clock->at_us = v[0].i;
    clock->offset_s = (int32_t)v[1].i;
    return DR_OK;
}

/* Selects the moment in microseconds, and the offset that the session's zone has then. */
static const char *clock_query(const struct dr_sql_moment *m, struct dr_arena *a)
{
    const long long us = m->at_us, seconds = us / 1000000;
    if (us == 0) {
        return is_postgres(m) ? "SELECT (extract(epoch FROM now()) * 1000000)::bigint, "
                                "extract(timezone FROM now())::int"
                              : "SELECT CAST(UNIX_TIMESTAMP() * 1000000 + MICROSECOND(NOW(6)) AS "
                                "SIGNED), TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(), NOW())";
    }
    if (is_postgres(m)) {
        return dr_arena_printf(
            a, "SELECT %lld::bigint, extract(timezone FROM to_timestamp(%lld))::int", us, seconds);
    }
    return dr_arena_printf(
        a, "SELECT %lld, TIMESTAMPDIFF(SECOND, '1970-01-01', FROM_UNIXTIME(%lld)) - %lld", us,
        seconds, seconds);
}

static enum dr_code read_server_clock(struct dr_sql_moment *m, struct dr_arena *a,
                                      struct dr_err *err)
{
    DR_TRY(choose_zone(m, a, err));
    if (!dr_sql_is_zone_name(m->clock.zone)) {
        return dr_fail(err, DR_INPUT,
                       "the time zone \"%.80s\" cannot be used; name one with ‹where_timezone›",
                       m->clock.zone);
    }
    enum dr_code rc = dr_sql_query_in(m->db, dr_purge_zone(m->clock.zone), nullptr,
                                      clock_query(m, a), take_clock, &m->clock, err);
    if (is_rejected(rc) && m->named_zone != nullptr) {
        return dr_fail(err, DR_INPUT,
                       "‹where_timezone›: the server does not know the zone %s; %sgive an offset "
                       "such as +01:00",
                       m->named_zone,
                       is_postgres(m) ? "" : "load its zone tables (mariadb-tzinfo-to-sql) or ");
    }
    return rc;
}

/* SQLite has the zone and the clock of this process. */
static enum dr_code read_own_clock(struct dr_sql_moment *m, struct dr_arena *a, struct dr_err *err)
{
    struct dr_zone zone;
    bool is_known = true;
    if (m->named_zone == nullptr || strcmp(m->named_zone, "local") == 0) {
        dr_zone_here(&zone);
    } else {
        is_known = dr_zone_load(m->named_zone, &zone);
    }
    if (!is_known || !dr_sql_is_zone_name(dr_zone_name(&zone))) {
        return dr_fail(err, DR_INPUT,
                       "‹where_timezone›: this machine does not know the zone %.80s; give one "
                       "such as Europe/Berlin or +01:00",
                       m->named_zone == nullptr ? zone.name : m->named_zone);
    }
    const dr_wall_ms now = m->at_us != 0 ? m->at_us / 1000 : dr_wall_now();
    m->clock.at_us = now * 1000;
    m->clock.offset_s = dr_zone_offset_s(&zone, now / DR_SECOND_MS);
    m->clock.zone = dr_arena_strdup(a, dr_zone_name(&zone));
    return DR_OK;
}

enum dr_code selection_read_settings(const struct dr_sql_moment *m, struct dr_arena *a,
                                     struct dr_sql_reading *out, struct dr_err *err)
{
    const struct dr_sqldb_info *info = dr_sqldb_info(m->db);
    *out = (struct dr_sql_reading){
        .dialect = info->dialect, .is_mysql = info->is_mysql, .version = info->version};
    if (!is_postgres(m)) {
        out->sql_mode = dr_arena_strdup(a, info->sql_mode);
        return DR_OK;
    }
    const char *text = nullptr;
    DR_TRY(read_setting(m,
                        "SELECT reset_val FROM pg_catalog.pg_settings "
                        "WHERE name = 'standard_conforming_strings'",
                        a, &text, err));
    out->has_escapes = strcmp(text, "off") == 0;
    return DR_OK;
}

bool selection_is_strict(const struct dr_sqldb *db)
{
    return strstr(dr_sqldb_info(db)->sql_mode, "STRICT") != nullptr;
}

static bool matches(struct dr_sql_token t, const char *pattern)
{
    char text[32];
    (void)snprintf(text, sizeof text, "%.*s", (int)t.len, t.at);
    return fnmatch(pattern, text, FNM_EXTMATCH) == 0;
}

/* Whether the expression has a token in double quotes, which is followed by one of `next` if that
 * is given. */
static bool has_double_quotes(const char *where, const char *next)
{
    for (struct dr_sql_token t = {where, 0}; (t = dr_sql_token_after(t)).len > 0;) {
        if (*t.at == '"' && (next == nullptr || dr_sql_token_is(dr_sql_token_after(t), next))) {
            return true;
        }
    }
    return false;
}

/* As in kind = "note", where the table also has a column of that name. */
static bool has_quoted_value(const char *where)
{
    struct dr_sql_token before = {where, 0};
    bool opens_list = false;
    for (struct dr_sql_token t; (t = dr_sql_token_after(before)).len > 0; before = t) {
        const bool is_value = opens_list || dr_sql_token_is(before, "= < > like regexp rlike");
        if (*t.at == '"' && is_value && !dr_sql_token_is(dr_sql_token_after(t), ".")) {
            return true;
        }
        opens_list = *t.at == '(' && dr_sql_token_is(before, "in");
    }
    return false;
}

static void report_double_quotes(const struct dr_sql_moment *m)
{
    static const char text[] = "double quotes enclose a name here, but a text in the server's own "
                               "client; write `name` or 'text'";
    if (has_quoted_value(m->written)) {
        dr_require_decision(m->warnings, DR_LOSS_AMBIGUOUS_INPUT, "quoted-names", nullptr, "%s",
                            text);
    } else {
        dr_warn(m->warnings, DR_WARN_READ_AS, "%s", text);
    }
}

/* These modes change only functions, and the comparisons that do not ignore trailing blanks. */
static void check_modes(const struct dr_sql_moment *m, const struct dr_sql_reading *reading,
                        struct dr_arena *a)
{
    if (!dr_sql_has_mode(reading, "ORACLE") &&
        !dr_sql_has_mode(reading, "PAD_CHAR_TO_FULL_LENGTH")) {
        return;
    }
    const struct dr_syntax_facts f = dr_syntax_facts_of(reading->dialect, m->written, a);
    bool may_differ = reading->is_mysql; /* its usual collations do not pad */
    for (size_t i = 0; i < f.calls.count; i++) {
        may_differ |= !dr_syntax_is(&f.syntax, f.calls.at[i], DR_SQL_CLOCKS);
    }
    for (long i = 0; i < f.syntax.count; i++) {
        may_differ |= dr_syntax_is(&f.syntax, i, "like regexp rlike binary collate");
    }
    if (may_differ) {
        dr_require_decision(
            m->warnings, DR_LOSS_AMBIGUOUS_INPUT, "standard-sql-mode", nullptr,
            "the expression is evaluated without the modes ORACLE and "
            "PAD_CHAR_TO_FULL_LENGTH of the server's sql_mode, so it may select other rows "
            "than in your client");
    }
}

/* PostgreSQL. Something like '1.2.10' is a date only where the server rejects a word instead. */
static enum dr_code check_short_years(struct dr_sql_moment *m, const char *where,
                                      struct dr_arena *a, struct dr_err *err)
{
    bool is_text = true;
    for (struct dr_sql_token t = {where, 0}; is_text && (t = dr_sql_token_after(t)).len > 0;) {
        if (matches(t, "'[0-9]?([0-9])[-/.]+([0-9])[-/.][0-9][0-9][' ]*")) {
            const char *with_word =
                dr_arena_printf(a, "%.*s'a'%s", (int)(t.at - where), where, t.at + t.len);
            DR_TRY(accepts(m, with_word, &is_text, err));
        }
    }
    if (!is_text) {
        dr_require_decision(m->warnings, DR_LOSS_AMBIGUOUS_INPUT, "two-digit-years", nullptr,
                            "a date with a two-digit year is read in the order of the server's "
                            "DateStyle; write it as 2024-01-31");
    }
    return DR_OK;
}

/* Sets *out to the expression in the form of drover's session. On MariaDB too, "a" is a name
 * wherever the server accepts it as one, and where it begins a comparison: a column that was
 * renamed must not turn into a text. */
static enum dr_code translate(struct dr_sql_moment *m, struct dr_arena *a, const char **out,
                              struct dr_err *err)
{
    const char *written = m->written;
    const bool is_pg = is_postgres(m);
    struct dr_sql_reading reading;
    struct dr_err ignored = {};
    const bool was_allowed = dr_sql_check_where("where", written, is_pg, &ignored) == DR_OK;
    DR_TRY(selection_read_settings(m, a, &reading, err));
    const bool is_in_doubt = was_allowed && !is_pg && !dr_sql_has_mode(&reading, "ANSI_QUOTES") &&
                             has_double_quotes(written, nullptr);
    reading.quotes_enclose_names = is_in_doubt;
    DR_TRY(dr_sql_translate(&reading, "where", written, a, out, err));
    check_modes(m, &reading, a);
    if (!is_in_doubt) {
        return is_pg ? check_short_years(m, *out, a, err) : DR_OK;
    }
    if (!has_double_quotes(written, "= < > ! . is in not like between regexp rlike")) {
        DR_TRY(accepts(m, *out, &reading.quotes_enclose_names, err));
    }
    if (!reading.quotes_enclose_names) {
        return dr_sql_translate(&reading, "where", written, a, out, err);
    }
    report_double_quotes(m);
    return DR_OK;
}

enum dr_code dr_sql_moment_read_clock(struct dr_sql_moment *m, struct dr_arena *a,
                                      struct dr_err *err)
{
    const enum dr_dialect dialect =
        m->db == nullptr ? DR_SQL_SQLITE : dr_sqldb_info(m->db)->dialect;
    m->clock = (struct dr_sql_clock){.dialect = dialect, .accepts = accepts, .arg = m};
    return dialect == DR_SQL_SQLITE ? read_own_clock(m, a, err) : read_server_clock(m, a, err);
}

enum dr_code dr_sql_moment_fix(struct dr_sql_moment *m, struct dr_arena *a, struct dr_err *err)
{
    const struct dr_sql_reading sqlite = {.dialect = DR_SQL_SQLITE};
    DR_TRY(dr_sql_moment_read_clock(m, a, err));
    DR_TRY(m->clock.dialect == DR_SQL_SQLITE
               ? dr_sql_translate(&sqlite, "where", m->written, a, &m->translated, err)
               : translate(m, a, &m->translated, err));
    if (m->table != nullptr) {
        m->translated =
            selection_spell_zero_dates(m->table, dr_sqldb_info(m->db)->is_mysql, m->translated, a);
    }
    return dr_sql_clock_fix(&m->clock, m->translated, a, &m->fixed, err);
}
