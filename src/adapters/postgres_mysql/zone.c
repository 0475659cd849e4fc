/* SPDX-License-Identifier: Apache-2.0 */
/* Statements that hold the user's expression run in that expression's time zone, while every value
 * that goes in or comes out stays in UTC. Local time repeats an hour each autumn, so it can neither
 * be archived nor serve as a cursor. */
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "base/words.h"
#include "data/warning.h"
#include "sql/select/select.h"
#include "sql/walk/sight.h"

constexpr size_t TIME_BYTES = 32;
constexpr int CLOCK_CHANGE_S_MAX = 3 * 3600;

/* ---- MariaDB: TIMESTAMP columns go by their seconds since 1970 ---- */

bool sql_store_is_shifted(const struct dr_sql_script *q, const struct sql_store_column *c)
{
    return q->zone != nullptr && !q->is_pg && dr_starts_with(c->type, "timestamp");
}

void sql_store_add_read(struct dr_sql_script *q, const struct sql_store_column *c)
{
    q->returns_columns = true;
    if (!sql_store_is_shifted(q, c)) {
        dr_str_add(&q->text, c->quoted);
        return;
    }
    /* NULL and the zero date are the same in every zone. */
    dr_str_addf(&q->text,
                "CAST(IF(UNIX_TIMESTAMP(%s) > 0, TIMESTAMP '1970-01-01 00:00:00' + INTERVAL "
                "UNIX_TIMESTAMP(%s) SECOND, %s) AS DATETIME(%c))",
                c->quoted, c->quoted, c->quoted, c->type[9] == '(' ? c->type[10] : '0');
}

/* A bound in local time, which an index can serve. Near a change of the clock it is widened. */
static void add_local_bound(struct dr_sql_script *q, const struct sql_store_column *c,
                            int64_t seconds, const char *fraction, bool is_lower)
{
    if (seconds <= CLOCK_CHANGE_S_MAX || seconds >= INT32_MAX - CLOCK_CHANGE_S_MAX) {
        return; /* FROM_UNIXTIME would be NULL */
    }
    dr_str_addf(&q->text,
                " AND %s %s FROM_UNIXTIME(%" PRId64 "%s %c IF(TIMESTAMPDIFF(SECOND, "
                "FROM_UNIXTIME(%" PRId64 "), FROM_UNIXTIME(%" PRId64 ")) = %d, 0, %d))",
                c->quoted, is_lower ? ">=" : "<=", seconds, fraction, is_lower ? '-' : '+',
                seconds - CLOCK_CHANGE_S_MAX, seconds + CLOCK_CHANGE_S_MAX, 2 * CLOCK_CHANGE_S_MAX,
                CLOCK_CHANGE_S_MAX);
}

void sql_store_add_shifted_compare(struct dr_sql_script *q, const struct sql_store_column *c,
                                   const char *sign, const struct dr_value *v)
{
    char text[TIME_BYTES] = "";
    struct tm tm = {};
    if (v->type == DR_V_TEXT && v->len > 0 && v->len < sizeof text) {
        memcpy(text, v->data, v->len);
    }
    const char *rest = strptime(text, "%Y-%m-%d %H:%M:%S", &tm);
    if (rest == nullptr) { /* the zero date */
        dr_str_addf(&q->text, "%s %s ", c->quoted, sign);
        sql_store_add_value(q, c, v);
        return;
    }
    int64_t seconds = timegm(&tm);
    const char *fraction =
        rest[0] == '.' && rest[1 + strspn(rest + 1, "0123456789")] == '\0' ? rest : "";
    dr_str_addf(&q->text, "(%s IS NOT NULL AND IFNULL(UNIX_TIMESTAMP(%s), 0) %s %" PRId64 "%s",
                c->quoted, c->quoted, sign, seconds, fraction);
    if (sign[0] != '<') {
        add_local_bound(q, c, seconds, fraction, true);
    }
    if (sign[0] != '>') {
        add_local_bound(q, c, seconds, fraction, false);
    }
    dr_str_addc(&q->text, ')');
}

/* ---- the moment of a survey ---- */

enum dr_code sql_store_fix_moment(struct sql_store *s, struct sql_store_walk *w,
                                  const struct dr_survey *survey,
                                  struct dr_stored_moment *moment_out, struct dr_err *err)
{
    struct dr_arena *a = survey->arena;
    struct dr_sql_moment m = {.db = s->db,
                              .from = w->table->from,
                              .table = w->table->described,
                              .written = w->spec.written,
                              .named_zone = w->spec.named_zone,
                              .at_us = w->spec.clock_us,
                              .warnings = dr_warnings_create(a)};
    DR_TRY(dr_sql_moment_fix(&m, a, err));
    w->spec.zone = dr_sql_styles_join(dr_purge_zone(m.clock.zone), s->info->styles, a);
    w->spec.must_not_sort = false;
    w->spec.last_row.parts = 0;
    *moment_out = dr_stored_moment_at(&m.clock, m.fixed, a);
    if (dr_sql_has_styles(w->spec.zone)) {
        moment_out->styled_zone = dr_arena_strdup(a, w->spec.zone);
    }
    DR_TRY(dr_stored_moment_add_ages(moment_out, survey->options.age_where, s->is_pg, a, err));
    DR_TRY(dr_sql_sight_note(s->db, w->table->described, a, &moment_out->sight, err));
    if (dr_warnings_first(m.warnings) != nullptr) {
        moment_out->warnings = dr_warnings_to_json(m.warnings);
        if (moment_out->warnings == nullptr) {
            return dr_fail_text(err);
        }
    }
    w->spec.where = moment_out->where;
    dr_purge_spec_narrow(&w->spec, a);
    return DR_OK;
}
