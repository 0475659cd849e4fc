/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sql/db/styles.h. Pure. */
#include "sql/db/styles.h"

#include <fnmatch.h>
#include <string.h>

#include "base/words.h"

/* "ISO" keeps the login's order of day and month for input. From PostgreSQL 12 on, any positive
 * number of extra digits gives the shortest exact form. */
const struct dr_sql_style dr_sql_styles[DR_SQL_STYLE_COUNT] = {
    {"DateStyle", "ISO", "ISO*"},
    {"IntervalStyle", "postgres", "postgres"},
    {"extra_float_digits", "3", "[1-3]"},
    {"bytea_output", "hex", "hex"},
    {"lc_monetary", "C", "@(C|C.*|POSIX|en_US*|English_United States*)"},
    {"array_nulls", "on", "on"},
};

/* It goes into statements between quotes. */
static bool is_plain(const char *value, size_t bytes)
{
    return bytes > 0 && strcspn(value, "'\\;?\n") >= bytes;
}

void dr_sql_styles_choose(const struct dr_value *value, char out[DR_SQL_STYLES_BYTES])
{
    DR_AUTO(str) struct dr_str styles = {};
    for (size_t i = 0; i < DR_SQL_STYLE_COUNT; i++) {
        DR_AUTO(free) char *text = dr_strndup(value[i].data, value[i].len);
        if (is_plain(text, strlen(text)) &&
            fnmatch(dr_sql_styles[i].alike, text, FNM_EXTMATCH) != 0) {
            dr_str_addf(&styles, ";%s=%s", dr_sql_styles[i].name, text);
        }
    }
    dr_copy_text(out, DR_SQL_STYLES_BYTES, dr_str_text(&styles));
}

const char *dr_sql_styles_join(const char *name, const char *styles, struct dr_arena *a)
{
    if (styles[0] == '\0') {
        return name;
    }
    return dr_arena_printf(a, "%s%s", name == nullptr ? "UTC" : name, styles);
}

bool dr_sql_has_styles(const char *zone)
{
    return zone != nullptr && strchr(zone, ';') != nullptr;
}

/* The style that `text` assigns to, or NULL. */
static const struct dr_sql_style *find_style(const char *text)
{
    for (const struct dr_sql_style *s = dr_sql_styles; s < dr_sql_styles + DR_SQL_STYLE_COUNT;
         s++) {
        if (dr_starts_with(text, s->name) && text[strlen(s->name)] == '=') {
            return s;
        }
    }
    return nullptr;
}

bool dr_sql_styles_add_settings(const char *zone, struct dr_str *enter, struct dr_str *leave)
{
    for (const char *at = strchr(zone, ';'); at != nullptr; at = strchr(at + 1, ';')) {
        const struct dr_sql_style *style = find_style(at + 1);
        const char *value = style == nullptr ? "" : strchr(at, '=') + 1;
        const size_t bytes = strcspn(value, ";");
        if (style == nullptr || !is_plain(value, bytes)) {
            return false;
        }
        dr_str_addf(enter, ";\nSET %s = '%.*s'", style->name, (int)bytes, value);
        dr_str_addf(leave, ";\nSET %s = '%s'", style->name, style->exact);
    }
    return is_plain(zone, strcspn(zone, ";"));
}

void dr_sql_styles_add_reset(struct dr_str *sql)
{
    for (size_t i = 0; i < DR_SQL_STYLE_COUNT; i++) {
        dr_str_addf(sql, " || set_config('%s', '%s', true)", dr_sql_styles[i].name,
                    dr_sql_styles[i].exact);
    }
}

/* CASE fixes the order: change the styles, evaluate, and go back to the session's. */
const char *dr_sql_styles_shield(const char *condition, struct dr_arena *a)
{
    DR_AUTO(str) struct dr_str reset = {}, back = {}, session = {};
    dr_sql_styles_add_reset(&reset);
    for (size_t i = 0; i < DR_SQL_STYLE_COUNT; i++) {
        const char *name = dr_sql_styles[i].name;
        dr_str_addf(&back, " || set_config('%s', drover_style_%zu, true)", name, i);
        dr_str_addf(&session, "%s current_setting('%s') AS drover_style_%zu", i == 0 ? "" : ",",
                    name, i);
    }
    return dr_arena_printf(a,
                           "(SELECT CASE WHEN length(''%s) = 0 THEN true WHEN %s THEN length(''%s) "
                           "> 0 ELSE length(''%s) = 0 END FROM (SELECT%s OFFSET 0) drover_styles)",
                           reset.data, condition, back.data, back.data, session.data);
}
