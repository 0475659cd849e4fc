/* SPDX-License-Identifier: Apache-2.0 */
/* Splits a file into its statements. Pure. */
#include "base/words.h"
#include "data/warning.h"
#include "jobs/sql/run/statement.h"
#include "sql/text/sqlscan.h"

enum dr_code dr_sql_run_split(const struct dr_sql_run_reader *r, const char *text, json_t *list,
                              struct dr_warnings *warnings, struct dr_err *err)
{
    int line = 1, begun_at = 0;
    text += dr_starts_with(text, "\xEF\xBB\xBF") ? 3 : 0;
    struct dr_sql_token t = dr_sql_scan_after(r->reading.dialect, (struct dr_sql_token){text, 0});
    while (t.len > 0) {
        const struct dr_sql_token first = t;
        bool is_wrapper = dr_sql_token_is(t, "begin start commit end");
        for (; text < t.at; text++) {
            line += *text == '\n';
        }
        for (bool has_ended = false; t.len > 0 && (!has_ended || *t.at == ';');
             t = dr_sql_scan_after(r->reading.dialect, t)) {
            has_ended = *t.at == ';';
            is_wrapper &= t.at == first.at ||
                          dr_sql_token_is(t, "; transaction work deferred immediate exclusive");
        }
        if (is_wrapper) {
            begun_at = dr_sql_token_is(first, "begin start") ? line : 0;
            dr_warn(warnings, DR_WARN_AFFECTS_APPLICATION,
                    "BEGIN and COMMIT are left out: each batch commits, and drover rollback undoes "
                    "all");
        } else if (dr_sql_token_is(first, "update delete with")) {
            json_t *sql = json_stringn(text, (size_t)(t.at - text));
            DR_TRY(dr_json_add(list, json_pack("{s:i, s:o}", "line", line, "sql", sql), err));
        } else if (*first.at != ';') {
            return dr_fail(err, DR_INPUT,
                           "line %d: only DELETE and UPDATE can be run, not %.*s; remove it "
                           "(drover sets its own timeouts, and the URL names the database)",
                           line, (int)first.len, first.at);
        }
    }
    return begun_at == 0 ? DR_OK : dr_fail(err, DR_INPUT, "line %d: BEGIN has no COMMIT", begun_at);
}
