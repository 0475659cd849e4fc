/* SPDX-License-Identifier: Apache-2.0 */
/* ANALYZE, VACUUM and their like. A worker's thread. */
#include "engine/queue/step_env.h"
#include "jobs/sql/run/run_private.h"

enum dr_code run_maintain(const struct run_turn *turn, struct dr_err *err)
{
    struct dr_sqldb *db = NULL;
    DR_TRY(dr_sqldb_open_any(turn->lease->store_url, &db, err));
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, NULL, &(struct dr_err){0});
    (void)dr_sql_run(&x, "%s", dr_json_get_string(turn->command, "sql"));
    dr_sqldb_close(db);
    if (dr_sql_ok(&x)) {
        return DR_OK;
    }
    const char *note = dr_sql_format(&x, "line %d failed, and the file went on: %s",
                                     (int)dr_json_get_integer(turn->command, "line"), x.err->msg);
    return dr_queue_note(turn->env->queue, turn->lease->op_id, DR_NOTE_WARNING, note, err);
}
