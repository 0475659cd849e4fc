/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a statement of the queue into one of its dialect, word by word: {names} become their stored
 * numbers and, for PostgreSQL, parameters get types and tables their schema. Pure. */
#include <assert.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "engine/queue/db/queue_private.h"
#include "engine/queue/erasures.h"

static const struct {
    const char *name;
    int number;
} numbers[] = {
#define X(name, text) {"{" text "}", DR_S_##name},
    DR_STEP_STATUS_MAP(X)
#undef X
        {"{wish_hold}", DR_DESIRED_UNAPPROVED},
    {"{wish_run}", DR_DESIRED_RUN},
    {"{wish_pause}", DR_DESIRED_PAUSE},
    {"{wish_stop}", DR_DESIRED_STOP},
    {"{wish_rollback}", DR_DESIRED_ROLLBACK},
    {"{kind_erase}", DR_STEP_ERASE},
    {"{kind_copy}", DR_STEP_COPY},
    {"{kind_verify}", DR_STEP_VERIFY},
    {"{unverified}", DR_ERASURE_UNVERIFIED},
    {"{format}", DROVER_FORMAT},
};

struct translation {
    const struct queue_conn *conn;
    const char *format;
    struct dr_str *out;
    unsigned long params; /* the highest number so far */
    bool wants_table;
};

static bool is_letter(char c)
{
    return isalnum((unsigned char)c) != 0 || c == '_';
}

static bool begins_with(const char *at, const char *words)
{
    const size_t bytes = strlen(words);
    return at[0] == words[0] && strncmp(at, words, bytes) == 0 && !is_letter(at[bytes]);
}

/* Each of these appends what stands at `at`, and returns the number of bytes that it has used. */

static size_t add_param(struct translation *t, const char *at)
{
    const size_t digits = strspn(at + 1, "0123456789");
    const unsigned long n = digits > 0 ? strtoul(at + 1, nullptr, 10) : t->params + 1;
    assert(n >= 1 && n <= strlen(t->format));
    const char type = t->format[n - 1];
    t->params = n > t->params ? n : t->params;
    if (t->conn->schema == nullptr) {
        dr_str_addf(t->out, "?%lu", n);
    } else {
        dr_str_addf(t->out, "$%lu::%s", n, type == 'i' ? "bigint" : type == 's' ? "text" : "bytea");
    }
    return 1 + digits;
}

static size_t add_replacement(struct translation *t, const struct queue_word *word)
{
    for (const char *c = word->to; *c != '\0'; c++) {
        if (*c == '@') {
            dr_str_add(t->out, t->conn->schema);
        } else {
            dr_str_addc(t->out, *c);
        }
    }
    return strlen(word->from);
}

static size_t add_word(struct translation *t, const char *at)
{
    /* Tables are written in lower case, and so differ from the SET of DO UPDATE SET. */
    if (t->wants_table && t->conn->schema != nullptr && islower((unsigned char)*at) != 0) {
        dr_str_addf(t->out, "%s.", t->conn->schema);
    }
    t->wants_table = begins_with(at, "FROM") || begins_with(at, "JOIN") ||
                     begins_with(at, "INTO") || begins_with(at, "UPDATE");
    for (const struct queue_word *word = t->conn->dialect->words; word->from != nullptr; word++) {
        if (begins_with(at, word->from)) {
            return add_replacement(t, word);
        }
    }
    for (size_t i = 0; *at == '{' && i < sizeof numbers / sizeof numbers[0]; i++) {
        if (begins_with(at, numbers[i].name)) {
            dr_str_addf(t->out, "%d", numbers[i].number);
            return strlen(numbers[i].name);
        }
    }
    size_t bytes = 1;
    while (is_letter(at[bytes])) {
        bytes++;
    }
    dr_str_addn(t->out, at, bytes);
    return bytes;
}

static size_t add_other(struct translation *t, const char *at)
{
    const char *end = *at == '\'' || *at == '"' ? strchr(at + 1, *at) : at;
    assert(end != nullptr);
    const bool is_space = isspace((unsigned char)*at) != 0;
    if (!is_space || t->out->len > 0) {
        dr_str_addn(t->out, at, (size_t)(end + 1 - at));
    }
    t->wants_table = t->wants_table && is_space;
    return (size_t)(end + 1 - at);
}

const char *dr_q_translate(const struct queue_conn *c, const char *sql, const char *format,
                           struct dr_str *out)
{
    struct translation t = {.conn = c, .format = format, .out = out};
    while (*sql != '\0' && *sql != ';') {
        if (sql[0] == '-' && sql[1] == '-') {
            sql += strcspn(sql, "\n");
        } else if (*sql == '?') {
            sql += add_param(&t, sql);
        } else {
            sql += is_letter(*sql) || *sql == '{' ? add_word(&t, sql) : add_other(&t, sql);
        }
    }
    return *sql == ';' ? sql + 1 : sql;
}
