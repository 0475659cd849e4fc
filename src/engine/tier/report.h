/* SPDX-License-Identifier: Apache-2.0 */
/* What cold tiers hold, and whether their files match the record. Calls block; any thread. */
#pragma once

#include "engine/queue/queue.h"

struct dr_tier_question {
    const char *place; /* parsed; NULL: all */
    const char *table; /* by its folder or its name; NULL: all */
    bool lists_files;
    bool reads_files;    /* otherwise only names and sizes are compared */
    bool skips_check;    /* the place is not touched */
    const char *dialect; /* of dr_tier_add_sql, or NULL */
};

/* [{"place",
 *   "tables": [{"table": its folder, "source": "SCHEMA.TABLE", "by", "time", "keep", "rows",
 * "bytes", "file_count", "first", "last", "columns": [{"name", "source", "type"}], "sql": with a
 * dialect, "files": [{"file", "rows", "bytes", "operations": [ID]}]}], "problems": [{"code",
 * "message", and "file" or "operation"}]}] The codes are "missing", "changed", "unknown",
 * "leftover", "behind" and "unreachable". DR_NOT_FOUND if there is no such place or table. Release
 * *out also after a failure. */
DR_MUST enum dr_code dr_tier_report(struct dr_queue *q, const struct dr_tier_question *question,
                                    json_t **out, struct dr_err *err);

/* Finishes interrupted work, and writes missing and changed files again from their archives.
 * Forgets missing files whose archives are gone, and adds their rows to *lost_rows. */
DR_MUST enum dr_code dr_tier_repair(struct dr_queue *q, const char *place, const char *by,
                                    uint64_t *lost_rows, struct dr_err *err);
