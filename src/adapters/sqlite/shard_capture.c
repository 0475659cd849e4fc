/* SPDX-License-Identifier: Apache-2.0 */
/* The triggers that log changed keys or refuse writes. Creating them takes the file's write lock,
 * so a writer either has committed before or meets the trigger. */
#include "adapters/sqlite/shard_private.h"

/* ---- capture ---- */

/* The statement that logs the key of the row "OLD" or "NEW". */
static const char *log_row(struct sqlite_shard *s, const char *row)
{
    struct dr_str text = {};
    dr_str_addf(&text, "INSERT INTO \"%s\"(%s) SELECT ", s->log, sqlite_shard_log_columns(s));
    for (uint32_t i = 0; i < s->shape.key_count; i++) {
        dr_str_addf(&text, "%s%s.%s", i == 0 ? "" : ", ", row, s->shape.key_quoted[i]);
    }
    return dr_sql_keep(&s->sql, &text);
}

static void create_trigger(struct sqlite_shard *s, char letter, const char *event, const char *body)
{
    dr_sql_exec(&s->sql, "CREATE TRIGGER \"" SQLITE_SHARD_LOG "%c_%s\" %s ON \"%s\" BEGIN %s; END",
                letter, s->id->name, event, s->name, body);
}

static void log_changes(struct sqlite_shard *s)
{
    DR_AUTO(str) struct dr_str both = {};
    create_trigger(s, 'i', "AFTER INSERT", log_row(s, "NEW"));
    create_trigger(s, 'd', "AFTER DELETE", log_row(s, "OLD"));
    /* A changed key logs both values. They are compared as bytes, which a collation may call equal.
     */
    dr_str_addf(&both, "%s; %s WHERE ", log_row(s, "OLD"), log_row(s, "NEW"));
    for (uint32_t i = 0; i < s->shape.key_count; i++) {
        const char *name = s->shape.key_quoted[i];
        dr_str_addf(&both, "%sNEW.%s IS NOT OLD.%s COLLATE BINARY", i == 0 ? "" : " OR ", name,
                    name);
    }
    create_trigger(s, 'u', "AFTER UPDATE", both.data);
}

/* REPLACE deletes a row with a conflicting unique value without firing a trigger, so that row's key
 * is logged beforehand. An extra entry is harmless. An index over an expression is left out. */
static void log_displaced(struct sqlite_shard *s)
{
    DR_AUTO(str) struct dr_str body = {};
    dr_sql_bind_text(&s->sql, s->name);
    const struct dr_sql_rows parts = dr_sql_query(
        &s->sql, "SELECT l.seq, i.name FROM pragma_index_list(?1) l, pragma_index_info(l.name) i "
                 "WHERE l.\"unique\" AND l.origin <> 'pk' AND NOT EXISTS(SELECT 1 FROM "
                 "pragma_index_info(l.name) e WHERE e.name IS NULL) ORDER BY l.seq, i.seqno");
    if (parts.count == 0) {
        return;
    }
    dr_str_addf(&body, "INSERT INTO \"%s\"(%s) SELECT %s FROM \"%s\" WHERE (", s->log,
                sqlite_shard_log_columns(s), s->shape.key_columns, s->name);
    for (size_t i = 0; i < parts.count; i++) {
        const char *name = dr_sql_name(&s->sql, dr_sql_cell(&parts, i, 1));
        if (i > 0) {
            dr_str_add(&body,
                       parts.at[i][0].number == parts.at[i - 1][0].number ? " AND " : ") OR (");
        }
        dr_str_addf(&body, "%s = NEW.%s", name, name);
    }
    dr_str_addc(&body, ')');
    create_trigger(s, 'r', "BEFORE INSERT", body.data);
    create_trigger(s, 'q', "BEFORE UPDATE", body.data);
}

static enum dr_code start_capture(struct sqlite_shard *s)
{
    DR_TRY(sqlite_shard_find_table(s));
    if (s->is_captured && s->logged.is_ours) {
        return DR_OK;
    }
    if (s->has_log && !s->logged.is_ours) {
        return dr_sql_fail(&s->sql, DR_EXISTS,
                           "%s: \"%s\" exists and is not on record as this shard's log",
                           s->node->path, s->log);
    }
    DR_TRY(sqlite_shard_read_shape(s, s->name));
    sqlite_shard_add_record(s, "log", "", "");
    /* Columns without a type: a key is kept as it is, byte by byte. */
    dr_sql_exec(&s->sql,
                "CREATE TABLE IF NOT EXISTS \"%s\"(id INTEGER PRIMARY KEY AUTOINCREMENT, %s)",
                s->log, sqlite_shard_log_columns(s));
    log_changes(s);
    log_displaced(s);
    return s->sql.rc;
}

enum dr_code sqlite_shard_capture(void *impl, const struct dr_shard_id *id, bool is_on,
                                  struct dr_err *err)
{
    struct sqlite_shard s;
    DR_TRY(sqlite_shard_begin_write(impl, id, is_on, &s, err));
    return sqlite_shard_end(&s, is_on ? start_capture(&s) : sqlite_shard_drop_capture(&s));
}

/* ---- fence ---- */

static enum dr_code make_fence(struct sqlite_shard *s)
{
    static const struct {
        char letter;
        const char *event;
    } triggers[] = {{'i', "INSERT"}, {'u', "UPDATE"}, {'d', "DELETE"}};
    DR_TRY(sqlite_shard_find_table(s));
    for (size_t i = 0; !s->is_fenced && i < sizeof triggers / sizeof triggers[0]; i++) {
        dr_sql_exec(&s->sql,
                    "CREATE TRIGGER IF NOT EXISTS \"" SQLITE_SHARD_FENCE
                    "%c_%s\" BEFORE %s ON \"%s\" WHEN NOT EXISTS (SELECT 1 FROM "
                    "drover_pass) BEGIN SELECT RAISE(ABORT, 'drover: shard "
                    "moved, ask the catalog'); END",
                    triggers[i].letter, s->id->name, triggers[i].event, s->name);
    }
    return s->sql.rc;
}

static enum dr_code stop_fence(struct sqlite_shard *s)
{
    if (!s->has_table && !s->has_soft_dropped) {
        return DR_OK; /* its triggers went with it */
    }
    DR_TRY(sqlite_shard_find_table(s));
    return sqlite_shard_drop_triggers(s, SQLITE_SHARD_FENCE, "iud");
}

static void set_wait(struct sqlite_store *s, dr_mono_ms ms)
{
    for (uint32_t i = 0; i < s->node_count; i++) {
        if (s->node[i]->sql.db != nullptr) {
            (void)sqlite3_busy_timeout(s->node[i]->sql.db, ms > INT32_MAX ? INT32_MAX
                                                           : ms > 0       ? (int)ms
                                                                          : 1);
        }
    }
}

/* Waits at most `wait_ms` in all, for the write lock and for readers that block the commit. */
enum dr_code sqlite_shard_fence(void *impl, const struct dr_shard_id *id, bool is_on,
                                uint32_t wait_ms, struct dr_err *err)
{
    struct sqlite_shard s;
    dr_mono_ms until = dr_mono_now() + wait_ms;
    /* Reads first, so that removing a fence that was never set does not wait for a writer. */
    DR_TRY(sqlite_shard_begin_read(impl, id, &s, err));
    const bool is_up = s.is_fenced;
    sqlite_shard_close(&s);
    if (!is_on && !is_up) {
        return DR_OK;
    }
    set_wait(impl, wait_ms);
    enum dr_code rc = sqlite_shard_begin_write(impl, id, is_on, &s, err);
    if (rc == DR_OK) {
        set_wait(impl, until - dr_mono_now());
        rc = sqlite_shard_end(&s, is_on ? make_fence(&s) : stop_fence(&s));
    }
    set_wait(impl, SQLITE_BUSY_MS);
    return rc;
}
