/* SPDX-License-Identifier: Apache-2.0 */
/* PostgreSQL's SET and RESET; see settings.c. The server reads each value, in a transaction that
 * is rolled back. Planning thread. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/words.h"
#include "jobs/sql/run/file_private.h"

#define WITHOUT_EFFECT                                                                             \
    "application_name bytea_output check_function_bodies client_min_messages commit_delay "        \
    "constraint_exclusion cpu_tuple_cost deadlock_timeout default_statistics_target "              \
    "default_table_access_method default_tablespace default_transaction_isolation "                \
    "default_with_oids effective_cache_size effective_io_concurrency escape_string_warning "       \
    "from_collapse_limit hash_mem_multiplier idle_in_transaction_session_timeout "                 \
    "idle_session_timeout jit join_collapse_limit lock_timeout maintenance_work_mem "              \
    "plan_cache_mode random_page_cost row_security seq_page_cost synchronous_commit temp_buffers " \
    "temp_file_limit transaction_isolation transaction_timeout work_mem"

struct setting {
    const char *name;  /* in small letters */
    const char *value; /* its last token, without quotes */
    bool is_local, is_reset;
};

static bool is_without_effect(const char *name)
{
    return dr_is_listed(name, WITHOUT_EFFECT) || dr_starts_with(name, "enable_") ||
           dr_starts_with(name, "log_") || dr_starts_with(name, "vacuum_") ||
           dr_starts_with(name, "max_parallel_") || dr_starts_with(name, "tcp_");
}

static bool is_text(const struct dr_syntax *s, long i)
{
    return *dr_syntax_token(s, i).at == '\'';
}

bool run_is_set_config(const struct dr_syntax *s)
{
    const long open = s->count - 7;
    return s->dialect == DR_SQL_POSTGRES && dr_syntax_is(s, 0, "select") &&
           (open == 2 || (open == 4 && dr_syntax_is(s, 1, "pg_catalog"))) &&
           dr_syntax_is_named(s, open - 1, "set_config") && is_text(s, open + 1) &&
           is_text(s, open + 3) && dr_syntax_is(s, open + 5, "true false");
}

static const char *name_at(const struct dr_syntax *s, long i)
{
    static const char *const phrases[][3] = {
        {"time", "zone", "timezone"},
        {"schema", NULL, "search_path"},
        {"names", NULL, "client_encoding"},
        {"xml", "option", "xmloption"},
        {"authorization", NULL, "session_authorization"},
    };
    for (size_t k = 0; k < sizeof phrases / sizeof phrases[0]; k++) {
        if (dr_syntax_is(s, i, phrases[k][0]) &&
            (phrases[k][1] == NULL || dr_syntax_is(s, i + 1, phrases[k][1]))) {
            return phrases[k][2];
        }
    }
    const bool has_dot = dr_syntax_is(s, i + 1, ".");
    return dr_arena_lower(s->arena, has_dot ? dr_syntax_text(s, i, i + 3) : dr_syntax_name(s, i));
}

static struct setting read_setting(const struct dr_syntax *s)
{
    if (run_is_set_config(s)) {
        return (struct setting){name_at(s, s->count - 6), dr_syntax_name(s, s->count - 4),
                                .is_local = dr_syntax_is(s, s->count - 2, "true")};
    }
    long i = 1;
    while (dr_syntax_is(s, i, "session local")) {
        i++;
    }
    const bool is_default = dr_syntax_is(s, s->count - 1, "default local none") &&
                            dr_syntax_is(s, s->count - 2, "to = zone role authorization");
    return (struct setting){name_at(s, i), dr_syntax_name(s, s->count - 1),
                            dr_syntax_is(s, 1, "local"), is_default || !dr_syntax_is(s, 0, "set")};
}

/* A name if "where_timezone" reads it as the server does, and otherwise the fixed offset. */
static json_t *read_zone(struct dr_sql_script *x)
{
    const char *name = dr_or_empty(dr_sql_string(x, "SELECT current_setting('TimeZone')"));
    const int offset = (int)dr_sql_number(x, "SELECT extract(timezone FROM now())::int");
    if (isalpha((unsigned char)*name) && dr_sql_is_zone_name(name) &&
        strncasecmp(name, "UTC", 3) != 0 && strncasecmp(name, "GMT", 3) != 0) {
        return json_string(name);
    }
    return json_sprintf("%c%02d:%02d", offset < 0 ? '-' : '+', abs(offset) / 3600,
                        abs(offset) / 60 % 60);
}

/* NULL for the path that the URL gives anyway. */
static json_t *read_path(struct run_file *f)
{
    const char *path = dr_sql_string(&f->session.x, RUN_SCHEMAS_SQL);
    return dr_is_same_text(path, dr_sql_string(&f->run->x, RUN_SCHEMAS_SQL)) ? NULL
                                                                             : json_string(path);
}

static const char *key_of(const char *name)
{
    if (strcmp(name, "timezone") == 0) {
        return "zone";
    }
    if (strcmp(name, "statement_timeout") == 0) {
        return "limit_ms";
    }
    return strcmp(name, "search_path") == 0 ? name : NULL;
}

/* Runs the statement. Sets *value_out for a setting that is honoured, and refuses another one that
 * it changes. */
static enum dr_code try_setting(struct run_file *f, const char *name, json_t **value_out,
                                struct dr_err *err)
{
    struct dr_sql_script *x = &f->session.x;
    DR_TRY(run_file_session(f, err));
    const char *ask =
        dr_is_listed(name, "role session_authorization")
            ? "SELECT current_user::text"
            : dr_sql_format(x, "SELECT current_setting(%s, true)", dr_sql_literal(x, name));
    run_session_begin(&f->session, 0);
    const char *before = dr_sql_string(x, "%s", ask);
    (void)dr_sql_query(x, "%s", dr_syntax_text(&f->syntax, 0, f->syntax.count));
    if (strcmp(name, "timezone") == 0) {
        *value_out = read_zone(x);
    } else if (strcmp(name, "search_path") == 0) {
        *value_out = read_path(f);
    } else if (strcmp(name, "statement_timeout") == 0) {
        *value_out = json_integer(
            dr_sql_number(x, "SELECT setting FROM pg_settings WHERE name = 'statement_timeout'"));
    }
    const bool is_same = dr_is_same_text(before, dr_sql_string(x, "%s", ask));
    DR_TRY(run_session_end(&f->session));
    return is_same || key_of(name) != NULL ? f->run->x.rc : run_refuse_setting(name, err);
}

static enum dr_code reset_all(struct run_file *f)
{
    run_change_setting(f, "zone", NULL, false);
    run_change_setting(f, "search_path", NULL, false);
    run_change_setting(f, "limit_ms", NULL, false);
    return DR_OK;
}

enum dr_code run_read_postgres_set(struct run_file *f, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    const struct setting setting = read_setting(s);
    const char *key = key_of(setting.name);
    DR_AUTO(json) json_t *value = NULL;
    if (dr_is_listed(setting.name, "transaction characteristics")) {
        return run_read_set_transaction(f, err);
    }
    if (dr_syntax_find(s, 1, s->count, "delete update select") < s->count) {
        return dr_fail(err, DR_INPUT, "the semicolon after this statement is missing");
    }
    if (setting.is_reset && strcmp(setting.name, "all") == 0) {
        return reset_all(f);
    }
    if (strcmp(setting.name, "constraints") == 0) {
        return run_pass_over(f, "each batch is a transaction of its own");
    }
    if (strcmp(setting.name, "client_encoding") == 0 && !setting.is_reset) {
        return run_read_encoding(f, setting.value, err);
    }
    if (key == NULL && (setting.is_reset || is_without_effect(setting.name))) {
        return run_pass_over(f, RUN_OWN_SETTING);
    }
    DR_TRY(setting.is_reset ? DR_OK : try_setting(f, setting.name, &value, err));
    const bool is_limit = dr_is_same_text(key, "limit_ms");
    const bool is_in_transaction = f->transaction.begun_at != 0 || f->transaction.is_implied;
    if (key != NULL && !is_limit && setting.is_local && !is_in_transaction) {
        return dr_fail(err, DR_INPUT,
                       "SET LOCAL has no effect outside a transaction; write SET, or add BEGIN "
                       "and COMMIT");
    }
    if (key == NULL) {
        return run_pass_over(f, RUN_OWN_SETTING);
    }
    run_change_setting(f, key, json_incref(value), setting.is_local);
    return is_limit ? run_pass_over(f, RUN_OWN_LIMIT) : DR_OK;
}
