/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a new queue into one of an older version. */
#ifndef TESTS_UNIT_QUEUE_OLD_H
#define TESTS_UNIT_QUEUE_OLD_H

#include "unit/queue_help.h"

/* Closes the queue and gives it the schema of drover 0.2.0. */
static DR_UNUSED void downgrade_to_4(struct rig *r)
{
    dr_queue_close(r->q);
    r->q = NULL;
    raw_exec(r, "DROP INDEX operations_reading;"
                "ALTER TABLE operations DROP COLUMN source_op;"
                "ALTER TABLE operations DROP COLUMN origin_installation;"
                "ALTER TABLE operations DROP COLUMN origin_op;"
                "ALTER TABLE operations DROP COLUMN step_shift;"
                "DROP TABLE installation;"
                "ALTER TABLE operations DROP COLUMN is_uid_used;"
                "ALTER TABLE operations DROP COLUMN manifest_ended_at;"
                "ALTER TABLE operations DROP COLUMN uid;"
                "ALTER TABLE texts DROP COLUMN store_identity;"
                "ALTER TABLE texts DROP COLUMN store_hosts;"
                "ALTER TABLE operations DROP COLUMN has_new_url;"
                "ALTER TABLE texts DROP COLUMN undo_fit;"
                "ALTER TABLE operations DROP COLUMN undo_round;"
                "ALTER TABLE operations DROP COLUMN is_recheck_due;"
                "ALTER TABLE operations DROP COLUMN rechecks;"
                "ALTER TABLE operations DROP COLUMN items_misfit;"
                "ALTER TABLE operations DROP COLUMN items_damaged;"
                "ALTER TABLE steps DROP COLUMN misfits;"
                "ALTER TABLE steps DROP COLUMN damaged;"
                "ALTER TABLE rollbacks DROP COLUMN is_incomplete;"
                "ALTER TABLE lanes DROP COLUMN history;"
                "ALTER TABLE operations DROP COLUMN pause_cause;"
                "ALTER TABLE operations DROP COLUMN waiting_cause;"
                "ALTER TABLE operations DROP COLUMN waiting_brake;"
                "ALTER TABLE steps DROP COLUMN last_error_code;"
                "ALTER TABLE audit DROP COLUMN event;"
                "ALTER TABLE audit DROP COLUMN step_id;"
                "ALTER TABLE audit DROP COLUMN items;"
                "ALTER TABLE audit DROP COLUMN mark;"
                "ALTER TABLE notes DROP COLUMN code;"
                "ALTER TABLE rollbacks DROP COLUMN is_cleanup;"
                "DROP TABLE slices;"
                "ALTER TABLE operations DROP COLUMN wanted_since;"
                "PRAGMA user_version=4");
}

#endif
