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

constexpr size_t LISTED_BYTES_MAX = 200;

/* The first column identifies this run of the server. A crash of one backend restarts PostgreSQL
 * under the same postmaster, but resets the statistics. The end of a UUID() is drawn when the
 * server starts. */
struct dr_sql_rows sql_update_read_session(struct dr_sql_script *x)
{
    static const char *const sql[] = {
        [DR_SQL_POSTGRES] =
            "SELECT /*probe*/(SELECT concat(extract(epoch FROM pg_postmaster_start_time()), ' ', "
            "extract(epoch FROM stats_reset)) FROM pg_catalog.pg_stat_archiver), txid_current()"
            "/*else '', ''*/",
        [DR_SQL_MARIADB] = "SELECT CONCAT(@@server_id, ' ', RIGHT(CAST(UUID() AS CHAR), 17)), ''",
        [DR_SQL_SQLITE] = "SELECT '', ''"};
    return dr_sql_query(x, "%s", sql[x->dialect]);
}

/* "committed", "aborted" or "in progress"; NULL if the server cannot tell. Errors go to `x`. */
static const char *ask_status(struct dr_sql_script *x, const struct dr_sql_batch *b)
{
    const struct dr_sql_rows session = sql_update_read_session(x);
    const char *server = dr_sql_cell(&session, 0, SQL_SESSION_SERVER);
    if (x->is_pg && server[0] == '\0') {
        return nullptr; /* its run cannot be identified */
    }
    if (strcmp(server, dr_json_get_string(b->schema, "server")) != 0) {
        return nullptr; /* a restart or a failover may have lost even an acknowledged commit */
    }
    if (b->batch->is_proven) {
        return "committed";
    }
    if (!x->is_pg) {
        return nullptr;
    }
    dr_sql_bind_text(x, dr_json_get_string(b->schema, "transaction"));
    return dr_sql_string(
        x, "SELECT /*probe*/txid_status(id)/*else NULL*/ FROM (SELECT ?::text::bigint) t(id)");
}

/* Appends the keys of the batch's first rows and of its last one, each after a blank. */
static void list_keys(const struct dr_sql_batch *b, struct dr_str *keys)
{
    const uint64_t count = b->batch->count;
    for (uint64_t i = 0; i < count; i++) {
        if (keys->len > LISTED_BYTES_MAX && i + 1 < count) {
            dr_str_add(keys, " ...");
            i = count - 1;
        }
        dr_str_addf(keys, " %.100s", dr_sql_row_key(&b->shape, b->row[i].value, b->arena));
    }
}

/* Returns DR_CONFLICT, with what a person needs to decide. `rows` has a count for each state. */
static enum dr_code report_doubt(const struct dr_sql_batch *b, const uint64_t *rows,
                                 struct dr_err *err)
{
    DR_AUTO(str) struct dr_str keys = {};
    list_keys(b, &keys);
    const char *suspicion =
        b->batch->is_suspect ? ", but the rows before them have been rewritten" : "";
    (void)dr_fail(err, DR_CONFLICT,
                  "In %s, of its %" PRIu64 " rows %" PRIu64 " have the new values, %" PRIu64
                  " the old ones and %" PRIu64 " neither%s. The rows are %s",
                  b->range->collection, b->batch->count, rows[SQL_HAS_NEW], rows[SQL_HAS_OLD],
                  rows[SQL_HAS_NEITHER], suspicion, dr_redact(dr_str_text(&keys) + 1));
    return dr_withhold(err, dr_str_text(&keys) + 1, DR_CONFLICT);
}

/* An acknowledged commit stands unless the rows contradict it. Any other needs their evidence. */
static bool shows_commit(const uint64_t *rows, bool is_acknowledged)
{
    if (is_acknowledged) {
        return rows[SQL_HAS_OLD] == 0 || rows[SQL_HAS_NEW] > rows[SQL_HAS_OLD];
    }
    return rows[SQL_HAS_OLD] == 0 && rows[SQL_HAS_NEW] > rows[SQL_HAS_NEITHER];
}

/* Also true for a batch that changes no value, because that can be repeated. */
static bool shows_rollback(const uint64_t *rows)
{
    if (rows[SQL_HAS_NEW] > 0) {
        return false;
    }
    return rows[SQL_HAS_OLD] > rows[SQL_HAS_NEITHER] || rows[SQL_HAS_NEITHER] == 0;
}

/* Locks and reads the rows, and sets tally->is_undone by their values. DR_CONFLICT if they do not
 * decide. Also then, it sets `witnesses` and `conflicts`. */
static enum dr_code judge_rows(struct dr_sql_batch *b, struct dr_tally *tally, struct dr_err *err)
{
    uint64_t rows[SQL_UPDATE_STATES] = {};
    DR_TRY(sql_mask_count_updated(b, rows, err));
    tally->witnesses = rows[SQL_HAS_NEW];
    tally->conflicts = rows[SQL_HAS_OLD] + rows[SQL_HAS_NEITHER];
    if (b->batch->is_suspect && rows[SQL_HAS_NEW] + rows[SQL_HAS_OLD] > 0) {
        return report_doubt(b, rows, err); /* the application may have written those values */
    }
    if (shows_commit(rows, b->batch->is_proven)) {
        return DR_OK;
    }
    tally->is_undone = shows_rollback(rows);
    if (tally->is_undone) {
        return DR_OK;
    }
    return report_doubt(b, rows, err);
}

static enum dr_code count_rows(struct dr_sql_batch *b, struct dr_tally *tally, struct dr_err *err)
{
    uint64_t rows[SQL_UPDATE_STATES] = {};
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
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(b->loader->db, nullptr, err);
    const char *status = ask_status(&x, b);
    DR_TRY(x.rc);
    if (status == nullptr) {
        DR_TRY(judge_rows(b, tally, err));
    } else if (strcmp(status, "in progress") == 0) {
        return dr_fail(err, DR_BUSY, "the transaction of an interrupted batch has not ended yet");
    } else {
        tally->is_undone = strcmp(status, "committed") != 0;
        tally->witnesses = b->batch->count;
    }
    if (tally->is_undone) {
        tally->same = b->batch->count;
    } else {
        tally->absent = b->batch->count;
    }
    return DR_OK;
}
