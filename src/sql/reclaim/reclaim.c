/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a rebuild is due, and does SQLite's. On the thread of the connection. */
#include "sql/reclaim/reclaim_private.h"

#include <text/sql/reclaim/indexed_by_rowid.sql.h>

#include "base/file.h"

constexpr size_t GAIN_BYTES_MIN = 1000 * 1000;
constexpr int GAIN_PERCENT_MIN = 20;
constexpr size_t SIZE_TEXT_BYTES = 32;

bool dr_reclaim_is_worthwhile(uint64_t gain_bytes, uint64_t bytes)
{
    return gain_bytes >= GAIN_BYTES_MIN && gain_bytes >= bytes / 100 * GAIN_PERCENT_MIN;
}

bool reclaim_is_due(struct dr_sql_script *x, const struct dr_reclaim_check *check,
                    uint64_t gain_bytes, uint64_t bytes)
{
    char needed[SIZE_TEXT_BYTES], room[SIZE_TEXT_BYTES];
    const uint64_t needed_bytes = check->copies * (bytes > gain_bytes ? bytes - gain_bytes : 0);
    if (!dr_reclaim_is_worthwhile(gain_bytes, bytes)) {
        return false;
    }
    if (check->obstacle != nullptr) {
        dr_sql_fail(x, DR_REFUSED, "%s", check->obstacle);
    } else if (needed_bytes > check->room_bytes) {
        dr_sql_fail(x, DR_REFUSED, "the rebuild needs %s, and the disk has %s free",
                    dr_human_bytes(needed_bytes, needed, sizeof needed),
                    dr_human_bytes(check->room_bytes, room, sizeof room));
    }
    return dr_sql_ok(x);
}

bool reclaim_wait(struct dr_sql_script *x, const struct dr_reclaim *r)
{
    if (dr_sql_ok(x) && (r->wait == nullptr || !r->wait(r->arg))) {
        dr_sql_fail(x, DR_STOPPED, "the rebuild was interrupted");
    }
    return dr_sql_ok(x);
}

uint64_t reclaim_room_at(const char *path)
{
    uint64_t bytes = 0;
    return path != nullptr && dr_disk_free(path, &bytes, nullptr) == DR_OK ? bytes : UINT64_MAX;
}

/* ---- SQLite ---- */

static uint64_t bytes_of_pages(struct dr_sql_script *x, const char *pragma)
{
    const uint64_t pages = dr_sql_count(x, "PRAGMA %s", pragma);
    return pages * dr_sql_count(x, "PRAGMA page_size");
}

static void check_file(struct dr_sql_script *x, const struct dr_reclaim *r,
                       struct dr_reclaim_check *out)
{
    const struct dr_sql_rows files = dr_sql_query(x, "PRAGMA database_list");
    const struct dr_sql_rows indexes = dr_sql_query(x, "%s", indexed_by_rowid_sql);
    if (indexes.count > 0) {
        out->obstacle = dr_sql_format(x,
                                      "VACUUM could renumber the rows of the full-text index %s; "
                                      "give its table an INTEGER PRIMARY KEY",
                                      dr_sql_cell(&indexes, 0, 0));
    }
    out->method = "VACUUM, which locks the whole file and may renumber rowids";
    out->privilege = x->info->is_read_only ? "write access to the file" : nullptr;
    out->bytes = bytes_of_pages(x, "page_count");
    out->room_bytes = reclaim_room_at(dr_sql_cell(&files, 0, 2));
    out->copies = 2; /* the temporary file and the journal */
}

static void vacuum(struct dr_sql_script *x, const struct dr_reclaim *r,
                   const struct dr_reclaim_check *check, struct dr_reclaim_result *out)
{
    const uint64_t free_bytes = bytes_of_pages(x, "freelist_count");
    if (!reclaim_is_due(x, check, free_bytes > r->bytes ? free_bytes : r->bytes, check->bytes)) {
        return;
    }
    dr_sql_command(x, "PRAGMA temp_store = FILE");
    out->is_rebuilt = dr_sql_command(x, "VACUUM") == DR_OK;
    if (dr_sql_number(x, "PRAGMA wal_checkpoint(TRUNCATE)") != 0) {
        dr_sql_fail(x, DR_REFUSED,
                    "the file shrinks at the first checkpoint after its readers end");
    }
    out->after_bytes = dr_sql_ok(x) ? bytes_of_pages(x, "page_count") : out->after_bytes;
}

/* ---- any database ---- */

static const struct reclaim_means reclaim_sqlite = {.check = check_file, .run = vacuum};
static const struct reclaim_means *const means[] = {[DR_SQL_MARIADB] = &reclaim_innodb,
                                                    [DR_SQL_POSTGRES] = &reclaim_postgres,
                                                    [DR_SQL_SQLITE] = &reclaim_sqlite};

enum dr_code dr_reclaim_check(struct dr_sql_script *x, const struct dr_reclaim *r,
                              struct dr_reclaim_check *out)
{
    *out = (struct dr_reclaim_check){.room_bytes = UINT64_MAX};
    means[x->dialect]->check(x, r, out);
    return x->rc;
}

enum dr_code dr_reclaim_run(struct dr_sql_script *x, const struct dr_reclaim *r,
                            struct dr_reclaim_result *out)
{
    struct dr_reclaim_check check;
    dr_reclaim_check(x, r, &check);
    *out = (struct dr_reclaim_result){.before_bytes = check.bytes, .after_bytes = check.bytes};
    if (check.tool != nullptr || check.privilege != nullptr) {
        dr_sql_fail(x, DR_REFUSED, "that needs %s",
                    check.tool != nullptr ? check.tool : check.privilege);
    }
    if (dr_sql_ok(x)) {
        means[x->dialect]->run(x, r, &check, out);
    }
    return x->rc;
}

enum dr_code dr_reclaim_clean_up(struct dr_sql_script *x, const struct dr_reclaim *r)
{
    if (means[x->dialect]->clean_up != nullptr) {
        means[x->dialect]->clean_up(x, r);
    }
    return x->rc;
}
