/* SPDX-License-Identifier: Apache-2.0 */
/* Prepares statements so that double quotes always enclose a name. One thread at a time.
 *
 * SQLite reads "x" as a text where no column has that name. Triggers and views of older schemas
 * rely on that, so the connection allows it, as the application's does. In a statement of drover or
 * its user, a misspelt or dropped column must be an error, and not a text that may match every row.
 * So such names are sent in backticks, which never enclose a text. */
#include <string.h>

#include "adapters/sqlite/sqlite_private.h"
#include "sql/text/sqlscan.h"

static void add_in_backticks(struct dr_str *out, const char *name, size_t bytes)
{
    dr_str_addc(out, '`');
    for (size_t i = 1; i + 1 < bytes; i++) {
        dr_str_addc(out, name[i]);
        if (name[i] == '`') {
            dr_str_addc(out, '`');
        } else if (name[i] == '"') {
            i++; /* it is doubled */
        }
    }
    dr_str_addc(out, '`');
}

/* The length of the name whose opening quote is at `at`, or 0 if it is not closed. */
static size_t name_bytes(const char *at)
{
    const char *end = strchr(at + 1, '"');
    while (end != nullptr && end[1] == '"') {
        end = strchr(end + 2, '"');
    }
    return end == nullptr ? 0 : (size_t)(end - at) + 1;
}

static void add_with_backticks(struct dr_str *out, const char *text)
{
    const char *copied = text;
    for (const char *at = text; *at != '\0';) {
        const size_t bytes = *at == '"' ? name_bytes(at) : 0;
        if (bytes == 0) {
            at += dr_sql_scan_bytes(DR_SQL_SQLITE, at);
            continue;
        }
        dr_str_addn(out, copied, (size_t)(at - copied));
        add_in_backticks(out, at, bytes);
        at += bytes;
        copied = at;
    }
    dr_str_add(out, copied);
}

/* SQLite stores the text of a lasting definition, which must stay as it was written. */
static bool is_definition(const char *text)
{
    const struct dr_sql_token first =
        dr_sql_scan_after(DR_SQL_SQLITE, (struct dr_sql_token){text, 0});
    const struct dr_sql_token second = dr_sql_scan_after(DR_SQL_SQLITE, first);
    return dr_sql_token_is(first, "create alter") && !dr_sql_token_is(second, "temp temporary");
}

bool sqlite_is_empty(const char *text)
{
    struct dr_sql_token t = {text, 0};
    do {
        t = dr_sql_scan_after(DR_SQL_SQLITE, t);
    } while (dr_sql_token_is(t, ";"));
    return t.len == 0;
}

enum dr_code sqlite_prepare_once(struct sqlite_node *n, const char *text, sqlite3_stmt **out,
                                 struct dr_err *err)
{
    DR_AUTO(str) struct dr_str changed = {};
    if (!is_definition(text)) {
        add_with_backticks(&changed, text);
        text = dr_str_text(&changed);
    }
    DR_TRY(dr_sqlite_prepare(&n->sql, text, out, err));
    const char *tail = text + strlen(sqlite3_sql(*out));
    if (sqlite_is_empty(tail)) {
        return DR_OK;
    }
    (void)sqlite3_finalize(*out);
    *out = nullptr;
    return dr_fail(err, DR_INPUT, "the statement is followed by another statement: \"%.60s\"",
                   tail);
}
