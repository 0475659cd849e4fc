/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whether the batch of an update is committed.
 *
 * A frame names the run of the server that had its transaction. During that run, an acknowledged
 * commit stands, and PostgreSQL knows the status of any other. Otherwise the rows must tell. A
 * transaction changes all of them or none, so they decide if most show one outcome and none shows
 * the other. */
#include <inttypes.h>
#include <string.h>

#include "base/redact.h"
#include "sql/rows/mask_private.h"
#include "sql/rows/update.h"

enum { LISTED_BYTES_MAX = 200 };

/* A crash of one backend restarts PostgreSQL under the same postmaster, but resets the statistics.
 * The end of a UUID() is drawn when the server starts. */
struct dr_sql_rows sql_update_read_session(struct dr_sql_script *x)
{
    static const char *const sql[] = {
        [DR_SQL_POSTGRES] =
            "SELECT /*probe*/(SELECT concat(extract(epoch FROM pg_postmaster_start_time()), ' ', "
            "extract(epoch FROM stats_reset)) FROM pg_catalog.pg_stat_archiver), txid_current()"
            "/*else '', ''*/, ''",
        [DR_SQL_MARIADB] = "SELECT CONCAT(@@server_id, ' ', RIGHT(CAST(UUID() AS CHAR), 17)), '', "
                           "@@global.sql_mode",
        [DR_SQL_SQLITE] = "SELECT '', '', ''"};
    return dr_sql_query(x, "%s", sql[x->dialect]);
}

/* "committed", "aborted" or "in progress"; NULL if the server cannot tell. */
static const char *ask_status(struct dr_sql_script *x, const struct dr_sql_batch *b)
{
    const struct dr_sql_rows session = sql_update_read_session(x);
    const char *server = dr_sql_cell(&session, 0, SQL_SESSION_SERVER);
    if (strcmp(server, dr_json_get_string(b->schema, "server")) != 0 ||
        (x->is_pg && server[0] == '\0')) {
        return NULL;
    }
    if (b->batch->is_proven || !x->is_pg) {
        return b->batch->is_proven ? "committed" : NULL;
    }
    dr_sql_bind_text(x, dr_json_get_string(b->schema, "transaction"));
    return dr_sql_string(
        x, "SELECT /*probe*/txid_status(id)/*else NULL*/ FROM (SELECT ?::text::bigint) t(id)");
}

static enum dr_code report_doubt(const struct dr_sql_batch *b, const uint64_t *rows,
                                 struct dr_err *err)
{
    DR_AUTO(str) struct dr_str keys = {0};
    const uint64_t count = b->batch->count;
    for (uint64_t i = 0; i < count; i++) {
        const bool is_cut = keys.len > LISTED_BYTES_MAX && i + 1 < count;
        i = is_cut ? count - 1 : i;
        dr_str_addf(&keys, "%s %.100s", is_cut ? " ..." : "",
                    dr_sql_row_key(&b->shape, b->row[i].value, b->arena));
    }
    return dr_fail(err, DR_CONFLICT,
                   "In %s, of its %" PRIu64 " rows %" PRIu64 " have the new values, %" PRIu64
                   " the old ones and %" PRIu64 " neither%s. The rows are %s",
                   b->range->collection, count, rows[SQL_HAS_NEW], rows[SQL_HAS_OLD],
                   rows[SQL_HAS_NEITHER],
                   b->batch->is_suspect ? ", but the rows before them have been rewritten" : "",
                   dr_redact(dr_str_text(&keys) + 1));
}

static enum dr_code judge_rows(struct dr_sql_batch *b, struct dr_tally *tally, struct dr_err *err)
{
    uint64_t rows[SQL_UPDATE_STATES] = {0};
    DR_TRY(sql_mask_count_updated(b, rows, err));
    const uint64_t updated = rows[SQL_HAS_NEW], old = rows[SQL_HAS_OLD];
    const uint64_t other = rows[SQL_HAS_NEITHER];
    tally->witnesses = updated;
    tally->conflicts = old + other;
    if (b->batch->is_suspect && updated + old > 0) {
        return report_doubt(b, rows, err);
    }
    if (b->batch->is_proven ? old == 0 || updated > old : old == 0 && updated > other) {
        return DR_OK;
    }
    /* A batch that changes no value can be repeated. */
    tally->is_undone = updated == 0 && (old > other || other == 0);
    return tally->is_undone ? DR_OK : report_doubt(b, rows, err);
}

static enum dr_code count_rows(struct dr_sql_batch *b, struct dr_tally *tally, struct dr_err *err)
{
    uint64_t rows[SQL_UPDATE_STATES] = {0};
    DR_TRY(sql_mask_count_updated(b, rows, err));
    tally->absent = rows[SQL_HAS_NEW];
    tally->same = rows[SQL_HAS_OLD];
    tally->changed = rows[SQL_HAS_NEITHER];
    return DR_OK;
}

enum dr_code dr_sql_update_probe(struct dr_sql_batch *b, struct dr_tally *tally, struct dr_err *err)
{
    if (b->batch->counts_rows) {
        return count_rows(b, tally, err);
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(b->loader->db, NULL, err);
    const char *status = ask_status(&x, b);
    DR_TRY(x.rc);
    if (status == NULL) {
        DR_TRY(judge_rows(b, tally, err));
    } else if (strcmp(status, "in progress") == 0) {
        return dr_fail(err, DR_BUSY, "the transaction of an interrupted batch has not ended yet");
    } else {
        tally->is_undone = strcmp(status, "committed") != 0;
        tally->witnesses = b->batch->count;
    }
    *(tally->is_undone ? &tally->same : &tally->absent) = b->batch->count;
    return DR_OK;
}
