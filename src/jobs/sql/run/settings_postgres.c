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

/* The tokens of ('NAME', 'VALUE', IS_LOCAL), counted from the parenthesis. */
enum { CONFIG_NAME = 1, CONFIG_VALUE = 3, CONFIG_IS_LOCAL = 5, CONFIG_TOKENS = 7 };

bool run_is_set_config(const struct dr_syntax *s)
{
    if (s->dialect != DR_SQL_POSTGRES || !dr_syntax_is(s, 0, "select")) {
        return false;
    }
    const long open = s->count - CONFIG_TOKENS;
    const bool is_only_call = open == 2 || (open == 4 && dr_syntax_is(s, 1, "pg_catalog"));
    if (!is_only_call || !dr_syntax_is_named(s, open - 1, "set_config")) {
        return false;
    }
    return is_text(s, open + CONFIG_NAME) && is_text(s, open + CONFIG_VALUE) &&
           dr_syntax_is(s, open + CONFIG_IS_LOCAL, "true false");
}

/* The name of the setting that begins at token `i`, in small letters. Some have a phrase of their
 * own, such as TIME ZONE. */
static const char *name_at(const struct dr_syntax *s, long i)
{
    static const struct {
        const char *first, *second, *name;
    } phrases[] = {
        {"time", "zone", "timezone"},
        {"schema", nullptr, "search_path"},
        {"names", nullptr, "client_encoding"},
        {"xml", "option", "xmloption"},
        {"authorization", nullptr, "session_authorization"},
    };
    for (size_t k = 0; k < sizeof phrases / sizeof phrases[0]; k++) {
        const bool has_second =
            phrases[k].second == nullptr || dr_syntax_is(s, i + 1, phrases[k].second);
        if (dr_syntax_is(s, i, phrases[k].first) && has_second) {
            return phrases[k].name;
        }
    }
    if (dr_syntax_is(s, i + 1, ".")) { /* an extension's, such as app.tenant */
        return dr_arena_lower(s->arena, dr_syntax_text(s, i, i + 3));
    }
    return dr_arena_lower(s->arena, dr_syntax_name(s, i));
}

static struct setting read_setting(const struct dr_syntax *s)
{
    if (run_is_set_config(s)) {
        const long open = s->count - CONFIG_TOKENS;
        return (struct setting){.name = name_at(s, open + CONFIG_NAME),
                                .value = dr_syntax_name(s, open + CONFIG_VALUE),
                                .is_local = dr_syntax_is(s, open + CONFIG_IS_LOCAL, "true")};
    }
    long i = 1;
    while (dr_syntax_is(s, i, "session local")) {
        i++;
    }
    const bool is_default = dr_syntax_is(s, s->count - 1, "default local none") &&
                            dr_syntax_is(s, s->count - 2, "to = zone role authorization");
    return (struct setting){.name = name_at(s, i),
                            .value = dr_syntax_name(s, s->count - 1),
                            .is_local = dr_syntax_is(s, 1, "local"),
                            .is_reset = is_default || !dr_syntax_is(s, 0, "set")};
}

/* Asks for the session's zone. Gives a name if "where_timezone" reads it as the server does, and
 * otherwise the fixed offset. */
static json_t *read_zone(struct dr_sql_script *x)
{
    const char *name = dr_or_empty(dr_sql_string(x, "SELECT current_setting('TimeZone')"));
    const int offset_s = (int)dr_sql_number(x, "SELECT extract(timezone FROM now())::int");
    const bool is_name = isalpha((unsigned char)*name) && dr_sql_is_zone_name(name);
    const bool may_be_offset = strncasecmp(name, "UTC", 3) == 0 || strncasecmp(name, "GMT", 3) == 0;
    if (is_name && !may_be_offset) {
        return json_string(name);
    }
    const int minutes = abs(offset_s) / 60;
    return json_sprintf("%c%02d:%02d", offset_s < 0 ? '-' : '+', minutes / 60, minutes % 60);
}

/* Asks f->session and the planning connection for their search paths. Gives that of the session, or
 * NULL if it is the one that the URL gives anyway. */
static json_t *read_path(struct run_file *f)
{
    const char *path = dr_sql_string(&f->session.x, RUN_SCHEMAS_SQL);
    const char *usual_path = dr_sql_string(&f->run->x, RUN_SCHEMAS_SQL);
    if (dr_is_same_text(path, usual_path)) {
        return nullptr;
    }
    return json_string(path);
}

/* The key in the file's settings for a setting that is honoured; NULL for any other. */
static const char *key_of(const char *name)
{
    if (strcmp(name, "timezone") == 0) {
        return "zone";
    }
    if (strcmp(name, "statement_timeout") == 0) {
        return "limit_ms";
    }
    return strcmp(name, "search_path") == 0 ? name : nullptr;
}

/* The query that shows the value of a setting. */
static const char *query_for(struct dr_sql_script *x, const char *name)
{
    if (dr_is_listed(name, "role session_authorization")) {
        return "SELECT current_user::text";
    }
    return dr_sql_format(x, "SELECT current_setting(%s, true)", dr_sql_literal(x, name));
}

/* Opens f->session, runs the statement there, and rolls it back. Sets *value_out, which the caller
 * releases, for a setting that is honoured. Refuses another one if the statement changes it. */
static enum dr_code try_setting(struct run_file *f, const char *name, json_t **value_out,
                                struct dr_err *err)
{
    struct dr_sql_script *x = &f->session.x;
    DR_TRY(run_file_session(f, err));
    const char *ask = query_for(x, name);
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
    const char *after = dr_sql_string(x, "%s", ask);
    DR_TRY(run_session_end(&f->session));
    if (key_of(name) == nullptr && !dr_is_same_text(before, after)) {
        return run_refuse_setting(name, err);
    }
    return f->run->x.rc; /* read_path uses that connection */
}

static void reset_all(struct run_file *f)
{
    run_change_setting(f, "zone", nullptr, false);
    run_change_setting(f, "search_path", nullptr, false);
    run_change_setting(f, "limit_ms", nullptr, false);
}

/* Stores the value under `key` in the file's settings, or removes it for a reset. */
static enum dr_code honour_setting(struct run_file *f, const struct setting *setting,
                                   const char *key, struct dr_err *err)
{
    DR_AUTO(json) json_t *value = nullptr;
    if (!setting->is_reset) {
        DR_TRY(try_setting(f, setting->name, &value, err));
    }
    const bool is_limit = strcmp(key, "limit_ms") == 0;
    if (!is_limit && setting->is_local && !run_is_in_transaction(f)) {
        return dr_fail(err, DR_INPUT,
                       "SET LOCAL has no effect outside a transaction; write SET, or add BEGIN "
                       "and COMMIT");
    }
    run_change_setting(f, key, json_incref(value), setting->is_local);
    if (is_limit) {
        return run_pass_over(f, RUN_OWN_LIMIT);
    }
    return DR_OK;
}

/* For a setting that is not honoured. Refuses it unless it is known to be harmless, or the server
 * shows that it has this value already. */
static enum dr_code pass_over_setting(struct run_file *f, const struct setting *setting,
                                      struct dr_err *err)
{
    if (!setting->is_reset && !is_without_effect(setting->name)) {
        DR_AUTO(json) json_t *unused = nullptr;
        DR_TRY(try_setting(f, setting->name, &unused, err));
    }
    return run_pass_over(f, RUN_OWN_SETTING);
}

enum dr_code run_read_postgres_set(struct run_file *f, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    const struct setting setting = read_setting(s);
    if (dr_is_listed(setting.name, "transaction characteristics")) {
        return run_read_set_transaction(f, err);
    }
    if (dr_syntax_find(s, 1, s->count, "delete update select") < s->count) {
        return dr_fail(err, DR_INPUT, "the semicolon after this statement is missing");
    }
    if (setting.is_reset && strcmp(setting.name, "all") == 0) {
        reset_all(f);
        return DR_OK;
    }
    if (strcmp(setting.name, "constraints") == 0) {
        return run_pass_over(f, "each batch is a transaction of its own");
    }
    if (strcmp(setting.name, "client_encoding") == 0 && !setting.is_reset) {
        return run_read_encoding(f, setting.value, err);
    }
    const char *key = key_of(setting.name);
    if (key == nullptr) {
        return pass_over_setting(f, &setting, err);
    }
    return honour_setting(f, &setting, key, err);
}
