/* SPDX-License-Identifier: Apache-2.0 */
/* Seals the passwords that older releases left in queue.db, and gives SQL the function open_url.
 * Runs in the thread that opens the queue, before the committer starts. */
#include <sys/stat.h>
#include <unistd.h>

#include "base/sealed_url.h"
#include "engine/queue/db/queue_private.h"

/* A cell that is sealed already stays as it is. */
static void seal_cell(sqlite3_context *call, int count, sqlite3_value **cell)
{
    DR_AUTO(str) struct dr_str sealed = {};
    const char *text = (const char *)sqlite3_value_text(cell[0]);
    if (text != nullptr && !dr_sealed_url_is_in(text) && dr_sealed_url_seal(text, &sealed)) {
        sqlite3_result_text(call, sealed.data, -1, SQLITE_TRANSIENT);
    } else {
        sqlite3_result_value(call, cell[0]);
    }
}

static void open_cell(sqlite3_context *call, int count, sqlite3_value **cell)
{
    DR_AUTO(str) struct dr_str opened = {};
    const char *text = (const char *)sqlite3_value_text(cell[0]);
    if (text != nullptr && dr_sealed_url_open(text, &opened)) {
        sqlite3_result_text(call, opened.data, -1, SQLITE_TRANSIENT);
    } else {
        sqlite3_result_value(call, cell[0]);
    }
}

enum dr_code dr_q_add_url_functions(struct dr_sqlite *file, struct dr_err *err)
{
    constexpr int FLAGS = SQLITE_UTF8 | SQLITE_DIRECTONLY;
    int rc = sqlite3_create_function(file->db, "open_url", 1, FLAGS, nullptr, open_cell, nullptr,
                                     nullptr);
    if (rc == SQLITE_OK) {
        rc = sqlite3_create_function(file->db, "seal_urls", 1, FLAGS, nullptr, seal_cell, nullptr,
                                     nullptr);
    }
    return rc == SQLITE_OK ? DR_OK : dr_sqlite_fail(file, rc, "adding a function", err);
}

enum dr_code dr_q_note_clear_passwords(struct dr_queue *q, struct dr_err *err)
{
    return dr_sqlite_exec(&q->w.file, "REPLACE INTO policy_facts VALUES('clear passwords', '1')",
                          err);
}

static void take_statement(struct queue_statement *st, void *script)
{
    dr_str_add(script, dr_q_text(st, 0));
}

/* Old copies of rows stay in free pages, in the log, and in the gaps of pages that were split, even
 * with secure_delete. Only a file that has had a password is worth the time. */
static enum dr_code rewrite_file(struct dr_sqlite *file, struct dr_err *err)
{
    static const char had_password[] =
        "SELECT EXISTS(SELECT 1 FROM texts WHERE instr(request_json, '***')) OR"
        " EXISTS(SELECT 1 FROM operations WHERE instr(store_url, '***')) OR"
        " EXISTS(SELECT 1 FROM steps WHERE instr(query, '***'))";
    int64_t is_needed = 0;
    DR_TRY(dr_sqlite_int(file, had_password, 0, &is_needed, err));
    if (is_needed == 0) {
        return DR_OK;
    }
    const enum dr_code rc = dr_sqlite_exec(
        file, "PRAGMA temp_store=FILE; VACUUM; PRAGMA wal_checkpoint(TRUNCATE)", err);
    DR_TRY(dr_sqlite_exec(file, "PRAGMA temp_store=MEMORY", err));
    return rc;
}

/* In a transaction. */
static enum dr_code seal_tables(struct dr_queue *q, struct dr_err *err)
{
    static const char statements[] =
        "SELECT format('UPDATE \"%w\" SET \"%w\"=seal_urls(\"%w\") WHERE instr(\"%w\", ''://'')"
        " AND \"%w\"<>seal_urls(\"%w\");', t.name, c.name, c.name, c.name, c.name, c.name)"
        " FROM sqlite_master t, pragma_table_info(t.name) c"
        " WHERE t.type='table' AND c.type='TEXT'";
    DR_AUTO(str) struct dr_str script = {};
    int64_t changes = sqlite3_total_changes64(q->w.file.db);
    DR_TRY(dr_q_each(&q->w, take_statement, &script, err, statements, ""));
    DR_TRY(q->is_closed ? dr_q_allow_writes(q, err) : DR_OK);
    DR_TRY(dr_sqlite_exec(&q->w.file, dr_str_text(&script), err));
    changes = sqlite3_total_changes64(q->w.file.db) - changes;
    if (changes > 0 && !dr_sealed_url_has_key_file()) {
        return dr_fail(err, DR_REFUSED, "there is no place for the key of the passwords");
    }
    return q->is_closed ? dr_q_block_writes(q, err) : DR_OK;
}

/* The key must be one that the folder's workers will find. So this is left to the folder's owner,
 * and waits while another process works. */
static bool may_seal(struct dr_queue *q)
{
    char owner[DR_REASON_BYTES];
    struct stat status;
    return stat(q->db_path, &status) == 0 && status.st_uid == geteuid() &&
           !dr_queue_is_owned(q, owner, sizeof owner);
}

enum dr_code dr_q_seal_clear_passwords(struct dr_queue *q, struct dr_err *err)
{
    int64_t is_due = 0;
    DR_TRY(dr_sqlite_int(&q->w.file, "SELECT 1 FROM policy_facts WHERE name='clear passwords'", 0,
                         &is_due, err));
    if (is_due == 0 || !may_seal(q)) {
        return DR_OK;
    }
    DR_TRY(dr_sqlite_begin(&q->w.file, err));
    const enum dr_code rc = seal_tables(q, err);
    if (rc != DR_OK) {
        dr_sqlite_rollback(&q->w.file);
        return rc;
    }
    DR_TRY(dr_sqlite_commit(&q->w.file, err));
    DR_TRY(rewrite_file(&q->w.file, err));
    return dr_sqlite_exec(&q->w.file, "DELETE FROM policy_facts WHERE name='clear passwords'", err);
}
