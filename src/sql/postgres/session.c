/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a session's settings. A pooler gives each transaction any of its server connections, and
 * lends them to the application too. There every SET becomes SET LOCAL, and is repeated at the
 * start of each transaction, in the same round trip. One thread per connection. */
#include <string.h>
#include <strings.h>

#include "sql/postgres/postgres_private.h"

#define LOCAL "SET LOCAL "

static const char begin_sql[] = "START TRANSACTION ISOLATION LEVEL READ COMMITTED";
static const char separator[] = ";\n";

/* What follows `words` in `sql`, or NULL if it begins otherwise. */
static const char *after(const char *sql, const char *words)
{
    sql += strspn(sql, " \t\r\n");
    return strncasecmp(sql, words, strlen(words)) == 0 ? sql + strlen(words) : nullptr;
}

static const char *next_line(const char *line)
{
    const char *end = strstr(line, separator);
    return end == nullptr ? nullptr : end + strlen(separator);
}

/* Whether all statements of `sql` would outlast their transaction. */
static bool are_settings(const char *sql)
{
    for (; sql != nullptr; sql = next_line(sql)) {
        const char *rest = after(sql, "SET ");
        if (rest == nullptr
                ? after(sql, "RESET ") == nullptr
                : after(rest, "LOCAL ") != nullptr || after(rest, "TRANSACTION ") != nullptr ||
                      after(rest, "CONSTRAINTS ") != nullptr) {
            return false;
        }
    }
    return true;
}

static void add(struct dr_str *list, const char *sql)
{
    dr_str_addn(list, sql, strlen(sql) + 1);
}

static void add_all(struct dr_str *list, const struct dr_str *others)
{
    dr_str_addn(list, dr_str_text(others), others->len);
}

static void copy_list(struct dr_str *to, const struct dr_str *from)
{
    dr_str_clear(to);
    add_all(to, from);
}

static void add_setting(struct dr_str *list, const char *line, bool is_local)
{
    const char *next = next_line(line);
    const char *end = next == nullptr ? line + strlen(line) : next - strlen(separator);
    const char *reset = is_local ? after(line, "RESET ") : nullptr;
    if (is_local) {
        line = reset != nullptr ? reset : after(line, "SET ");
        line = after(line, "SESSION ") != nullptr ? after(line, "SESSION ") : line;
        dr_str_add(list, LOCAL);
    }
    dr_str_addn(list, line, (size_t)(end - line));
    add(list, reset != nullptr ? " TO DEFAULT" : "");
}

/* Replaces an earlier value of the same name. */
static void remember(struct dr_str *list, const char *line)
{
    const size_t added_at = list->len;
    add_setting(list, line, true);
    for (size_t at = 0; at < added_at; at += strlen(list->data + at) + 1) {
        char *old = list->data + at;
        const char *added = list->data + added_at;
        const size_t name_end = strlen(LOCAL) + strcspn(added + strlen(LOCAL), " =");
        if (strncasecmp(old, added, name_end) == 0 && strchr(" =", old[name_end]) != nullptr) {
            const size_t bytes = strlen(old) + 1;
            list->len -= bytes;
            memmove(old, old + bytes, list->len - at + 1);
            return;
        }
    }
}

static void add_own(struct postgres_batch *b, const char *sql)
{
    b->own_at = b->list.len;
    add(&b->list, sql);
}

static void add_pooled(struct pg_conn *c, const char *sql, struct postgres_batch *b)
{
    const bool is_idle = b->status == PQTRANS_IDLE;
    if (is_idle && (after(sql, "START TRANSACTION") != nullptr || after(sql, "BEGIN") != nullptr)) {
        add_own(b, strcasestr(sql, "ISOLATION") == nullptr && strcasestr(sql, "READ") == nullptr
                       ? begin_sql
                       : sql);
        add_all(&b->list, &c->settings);
        return;
    }
    if (is_idle) {
        b->is_wrapped = true;
        add(&b->list, begin_sql);
        add_all(&b->list, &c->settings);
    }
    if (b->status == PQTRANS_INTRANS && c->has_temporary && strcmp(sql, "COMMIT") == 0) {
        add(&b->list, "DISCARD TEMP");
    }
    if (are_settings(sql)) {
        for (; sql != nullptr; sql = next_line(sql)) {
            add_setting(&b->list, sql, true);
        }
    } else {
        add_own(b, sql);
    }
    if (is_idle) {
        add(&b->list, "COMMIT");
    }
}

enum dr_code postgres_session_batch(struct pg_conn *c, const char *sql, struct postgres_batch *out,
                                    struct dr_err *err)
{
    *out = (struct postgres_batch){.own_at = SIZE_MAX, .status = PQtransactionStatus(c->pq)};
    if (c->is_pooled && after(sql, "CREATE TEMP") != nullptr) {
        if (out->status == PQTRANS_IDLE) {
            return dr_fail(err, DR_UNSUPPORTED,
                           "%s: this needs a temporary table, which a connection pooler does not "
                           "keep; use the server's own address",
                           c->shown);
        }
        c->has_temporary = true;
    }
    if (c->is_pooled) {
        add_pooled(c, sql, out);
    } else if (are_settings(sql) && next_line(sql) != nullptr) {
        for (; sql != nullptr; sql = next_line(sql)) {
            add_setting(&out->list, sql, false);
        }
    } else {
        add_own(out, sql);
    }
    return DR_OK;
}

void postgres_session_note(struct pg_conn *c, const char *sql, const struct postgres_batch *b,
                           bool is_done)
{
    if (!c->is_pooled || strcmp(sql, "SAVEPOINT drover_probe") == 0 ||
        strcmp(sql, "ROLLBACK TO drover_probe") == 0) { /* a probe changes no setting */
        return;
    }
    if (b->status == PQTRANS_IDLE) {
        copy_list(&c->settings_at_begin, &c->settings);
    }
    if (is_done && are_settings(sql)) {
        for (; sql != nullptr; sql = next_line(sql)) {
            remember(&c->settings, sql);
        }
    } else if (is_done && after(sql, "SAVEPOINT ") != nullptr) {
        copy_list(&c->settings_at_savepoint, &c->settings);
    } else if (is_done && after(sql, "ROLLBACK TO ") != nullptr) {
        copy_list(&c->settings, &c->settings_at_savepoint);
    } else if (b->status != PQTRANS_IDLE && PQtransactionStatus(c->pq) == PQTRANS_IDLE) {
        c->has_temporary = false;
        if (!is_done || strcmp(sql, "COMMIT") != 0) {
            copy_list(&c->settings, &c->settings_at_begin);
        }
    }
}
