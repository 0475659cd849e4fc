/* SPDX-License-Identifier: Apache-2.0 */
/* ANALYZE, VACUUM and their like. One that blocks nobody becomes a step, and the others are only
 * named. The planning thread reads them, and a worker runs them. */
#include "engine/queue/step_env.h"
#include "jobs/sql/run/file_private.h"

/* SQLite's ANALYZE holds the write lock, so it looks at only so many rows of each index. */
constexpr int ANALYZED_ROWS = 1000;

/* Looks after the first token, and also inside parentheses, as in VACUUM (FULL). */
static bool has_word(const struct dr_syntax *s, const char *words)
{
    for (long i = 1; i < s->count; i++) {
        if (dr_syntax_is(s, i, words)) {
            return true;
        }
    }
    return false;
}

static bool blocks_nobody(const struct dr_syntax *s)
{
    if (dr_syntax_is(s, 0, "vacuum")) {
        return s->dialect == DR_SQL_POSTGRES && !has_word(s, "full");
    }
    if (dr_syntax_is(s, 0, "pragma")) {
        return !dr_sql_has_name(s->token[0].at, "incremental_vacuum");
    }
    return dr_syntax_is(s, 0, "analyze analyse");
}

/* MySQL's ANALYZE can also stand before a change, which it then runs. */
static bool has_table_keyword(const struct dr_syntax *s)
{
    const long at = dr_syntax_is(s, 1, "local no_write_to_binlog") ? 2 : 1;
    return dr_syntax_is(s, at, "table tables");
}

enum dr_code run_read_maintenance(struct run_file *f, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    const bool has_other_statement = has_word(s, "delete select set into");
    const bool lacks_table = f->dialect == DR_SQL_MARIADB && !has_table_keyword(s);
    if (has_other_statement || lacks_table) {
        return dr_fail(err, DR_INPUT,
                       "only the %s of tables can be run; remove the line, or check for a missing "
                       "semicolon",
                       dr_syntax_text(s, 0, 1));
    }
    if (!blocks_nobody(s)) {
        return run_pass_over(f, "it would block the application; to give space back, purge with "
                                "--reclaim");
    }
    const char *sql = dr_syntax_text(s, 0, s->count);
    json_t *step = nullptr;
    DR_TRY(run_add_own_step(f, "maintain", sql, &step, err));
    return dr_json_set(step, "about", json_string(sql), err);
}

/* The columns of the rows with which MySQL answers. */
enum { REPORT_TABLE, REPORT_OPERATION, REPORT_TYPE, REPORT_MESSAGE, REPORT_COLUMNS };

/* A failure stays in `x`, also one that MySQL reports only as a row. */
static void run_statement(struct dr_sql_script *x, const char *sql)
{
    if (x->dialect == DR_SQL_SQLITE) {
        (void)dr_sql_number(x, "PRAGMA analysis_limit = %d", ANALYZED_ROWS);
    }
    const struct dr_sql_rows rows = dr_sql_query(x, "%s", sql);
    if (rows.columns != REPORT_COLUMNS) {
        return;
    }
    for (size_t i = 0; i < rows.count; i++) {
        if (dr_sql_is(&rows.at[i][REPORT_TYPE].value, "error")) {
            (void)dr_sql_fail(x, DR_INPUT, "%s", dr_sql_cell(&rows, i, REPORT_MESSAGE));
        }
    }
}

enum dr_code run_maintain(const struct run_turn *turn, struct dr_err *err)
{
    DR_AUTO(run_session) struct run_session session = {};
    struct dr_err why = {};
    DR_TRY(run_turn_session(turn, &session, err));
    session.x.err = &why;
    if (session.x.dialect == DR_SQL_MARIADB) { /* the statement is replicated with its time */
        (void)dr_sql_exec(&session.x, "SET timestamp = DEFAULT");
    }
    run_statement(&session.x, dr_json_get_string(turn->command, "sql"));
    if (dr_sql_ok(&session.x)) {
        return DR_OK;
    }
    const char *note = dr_arena_printf(turn->arena, "line %d failed, and the file went on: %s",
                                       (int)dr_json_get_integer(turn->command, "line"), why.msg);
    return dr_queue_note(turn->env->queue, turn->lease->op_id, DR_NOTE_WARNING, note, err);
}
