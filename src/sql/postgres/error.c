/* SPDX-License-Identifier: Apache-2.0 */
/* Maps PostgreSQL's SQLSTATEs to drover's codes. */
#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "base/redact.h"
#include "base/words.h"
#include "sql/postgres/postgres_private.h"

constexpr size_t STATE_BYTES = 5;
constexpr size_t MESSAGE_BYTES = 700;

/* The longest match wins because whole states stand before classes. */
static const struct {
    const char *state;
    enum dr_code code;
} known[] = {
    {"25006", DR_READONLY},    /* read-only transaction: a standby */
    {"25P02", DR_CONFLICT},    /* an earlier statement of the transaction has failed */
    {"28", DR_DENIED},         /* authentication */
    {"42501", DR_DENIED},      /* privilege */
    {"3D000", DR_NOT_FOUND},   /* database */
    {"3F000", DR_NOT_FOUND},   /* schema */
    {"42P01", DR_NOT_FOUND},   /* table */
    {"42703", DR_NOT_FOUND},   /* column */
    {"42704", DR_NOT_FOUND},   /* type, index, ... */
    {"42883", DR_NOT_FOUND},   /* function, operator */
    {"23505", DR_EXISTS},      /* unique */
    {"42P04", DR_EXISTS},      /* database */
    {"42P06", DR_EXISTS},      /* schema */
    {"42P07", DR_EXISTS},      /* table, index */
    {"42701", DR_EXISTS},      /* column */
    {"42710", DR_EXISTS},      /* object */
    {"23", DR_CONFLICT},       /* foreign key, check, NOT NULL, exclusion */
    {"2B", DR_CONFLICT},       /* other objects depend on it */
    {"27", DR_CONFLICT},       /* a trigger changed the row */
    {"40002", DR_CONFLICT},    /* a deferred constraint */
    {"44000", DR_CONFLICT},    /* WITH CHECK OPTION */
    {"P0001", DR_CONFLICT},    /* RAISE, of a trigger */
    {"40", DR_BUSY},           /* deadlock, serialization */
    {"55P03", DR_BUSY},        /* lock timeout, NOWAIT */
    {"55006", DR_BUSY},        /* object in use */
    {"57014", DR_BUSY},        /* cancelled */
    {"53300", DR_BUSY},        /* too many connections */
    {"72000", DR_BUSY},        /* snapshot too old */
    {"53100", DR_FULL},        /* disk */
    {"53200", DR_NOMEM},       /* memory */
    {"57P", DR_UNREACHABLE},   /* shutting down, starting, terminated */
    {"25P03", DR_UNREACHABLE}, /* idle in a transaction for too long: terminated */
    {"25P04", DR_UNREACHABLE}, /* a transaction took too long: terminated */
    {"08", DR_UNREACHABLE},    /* connection */
    {"0A", DR_UNSUPPORTED},    /* feature */
    {"XX001", DR_CORRUPT},     /* data */
    {"XX002", DR_CORRUPT},     /* index */
    {"21", DR_INPUT},          /* cardinality */
    {"22", DR_INPUT},          /* data */
    {"26", DR_INPUT},          /* statement name */
    {"42", DR_INPUT},          /* syntax */
    {"54", DR_INPUT},          /* limits of a program */
};

static enum dr_code code_of(const char *state)
{
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (dr_starts_with(state, known[i].state)) {
            return known[i].code;
        }
    }
    return DR_IO;
}

/* libpq ends its messages with a line feed and may put several lines into one. */
static void copy_message(char *buf, size_t buf_bytes, const char *text)
{
    dr_copy_text(buf, buf_bytes, text == nullptr ? "no message" : text);
    size_t bytes = strlen(buf);
    while (bytes > 0 && isspace((unsigned char)buf[bytes - 1]) != 0) {
        buf[--bytes] = '\0';
    }
    for (char *c = buf; *c != '\0'; c++) {
        if (*c == '\n' || *c == '\r' || *c == '\t') {
            *c = ' ';
        }
    }
}

enum dr_code postgres_fail_conn(struct pg_conn *c, struct dr_err *err)
{
    char message[MESSAGE_BYTES];
    copy_message(message, sizeof message, PQerrorMessage(c->pq));
    c->is_lost = true;
    return dr_fail(err, DR_UNREACHABLE, "%s: the connection was lost: %s", c->shown, message);
}

static enum dr_refusal_kind refusal_of(const PGresult *result, const char *state)
{
    /* The server's function tells apart what shares a state, whatever the language. */
    static const struct {
        const char *state, *function;
        enum dr_refusal_kind kind;
    } kinds[] = {
        {"", "exec_stmt_raise", DR_REFUSAL_TRIGGER},
        {"42501", "ExecWithCheckOptions", DR_REFUSAL_POLICY},
        {"23514", "ExecFindPartition", DR_REFUSAL_PARTITION},
        {"23514", "ExecPartitionCheckEmitError", DR_REFUSAL_PARTITION},
        {"23505", nullptr, DR_REFUSAL_UNIQUE},
        {"23P01", nullptr, DR_REFUSAL_UNIQUE},
        {"23503", nullptr, DR_REFUSAL_PARENT},
        {"23502", nullptr, DR_REFUSAL_NULL},
        {"23", nullptr, DR_REFUSAL_CHECK},
        {"22", nullptr, DR_REFUSAL_VALUE},
        {"54000", nullptr, DR_REFUSAL_SIZE},
        {"20", nullptr, DR_REFUSAL_TRIGGER},
        {"21", nullptr, DR_REFUSAL_TRIGGER},
        {"27", nullptr, DR_REFUSAL_TRIGGER},
        {"2F", nullptr, DR_REFUSAL_TRIGGER},
        {"38", nullptr, DR_REFUSAL_TRIGGER},
        {"39", nullptr, DR_REFUSAL_TRIGGER},
        {"P0", nullptr, DR_REFUSAL_TRIGGER},
        {"0A000", "ExecBRInsertTriggers", DR_REFUSAL_TRIGGER},
    };
    const char *function = PQresultErrorField(result, PG_DIAG_SOURCE_FUNCTION);
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (dr_starts_with(state, kinds[i].state) &&
            (kinds[i].function == nullptr ||
             (function != nullptr && strcmp(function, kinds[i].function) == 0))) {
            return kinds[i].kind;
        }
    }
    return DR_REFUSAL_NONE;
}

static void note_refusal(struct pg_conn *c, const PGresult *result, const char *state)
{
    const char *name = PQresultErrorField(result, PG_DIAG_CONSTRAINT_NAME);
    name = name != nullptr ? name : PQresultErrorField(result, PG_DIAG_COLUMN_NAME);
    c->refusal.kind = refusal_of(result, state);
    dr_copy_text(c->refusal.name, sizeof c->refusal.name, name == nullptr ? "" : name);
}

/* Whether the primary message can quote only names and the statement's own text. The state does
 * not tell: a cast to regclass puts any value into "relation does not exist". */
static bool quotes_no_rows(const PGresult *result, const char *state)
{
    static const char *const states[] = {"08", "21",    "22001", "22012", "23",    "25",
                                         "28", "2B",    "40",    "42701", "42710", "42P07",
                                         "53", "55006", "55P03", "57"};
    static const char functions[] = "@(aclcheck_error*|ATExec*|CheckCmdReplicaIdentity|"
                                    "ExecWithCheckOptions|check_enable_rls)";
    const char *function = PQresultErrorField(result, PG_DIAG_SOURCE_FUNCTION);
    if (function != nullptr && strcmp(function, "exec_stmt_raise") == 0) {
        return false; /* RAISE chooses its own state */
    }
    if (function != nullptr && fnmatch(functions, function, FNM_EXTMATCH) == 0) {
        return true;
    }
    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++) {
        if (dr_starts_with(state, states[i])) {
            return true;
        }
    }
    return dr_starts_with(state, "42") &&
           PQresultErrorField(result, PG_DIAG_STATEMENT_POSITION) != nullptr &&
           PQresultErrorField(result, PG_DIAG_CONTEXT) == nullptr;
}

static const char *advise_grant(const char *message)
{
    if (dr_starts_with(message, "permission denied for function ")) {
        return "; grant this login EXECUTE on it";
    }
    return fnmatch("permission denied for @(view|table) pg_*", message, FNM_EXTMATCH) == 0
               ? "; grant this login SELECT on it"
               : "";
}

/* TimescaleDB does not translate its messages, and its functions change their names. */
static bool is_about_compression(const char *message)
{
    return dr_starts_with(message, "transparent decompression only supports") ||
           dr_starts_with(message, "locking compressed tuples");
}

enum dr_code postgres_fail_result(struct pg_conn *c, const PGresult *result, struct dr_err *err)
{
    char message[MESSAGE_BYTES];
    const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    const char *primary = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
    const char *detail = PQresultErrorField(result, PG_DIAG_MESSAGE_DETAIL);
    if (state == nullptr) {
        return postgres_fail_conn(c, err); /* from libpq itself: the connection broke */
    }
    copy_message(message, sizeof message, primary);
    note_refusal(c, result, state);
    c->needs_no_transaction = strcmp(state, "25001") == 0;
    if (is_about_compression(message)) {
        return dr_fail(err, DR_REFUSED,
                       "%s: the job reaches compressed chunks of a hypertable, whose rows cannot "
                       "be locked. Pause the compression policy, and run "
                       "SELECT decompress_chunk(c, true) FROM show_chunks('TABLE', older_than => "
                       "TIME) c, with a TIME at or after the end of the last selected chunk",
                       c->shown);
    }
    enum dr_code code = code_of(state);
    if (code == DR_UNREACHABLE || PQstatus(c->pq) != CONNECTION_OK) {
        code = DR_UNREACHABLE;
        c->is_lost = true;
    }
    char message_text[DR_ERR_BYTES];
    (void)snprintf(message_text, sizeof message_text, "%s%s%.200s", message,
                   detail == nullptr ? "" : "; ", detail == nullptr ? "" : detail);
    const size_t plain =
        quotes_no_rows(result, state) ? strnlen(message_text, strlen(message) + 2) : 0;
    (void)dr_fail(err, code, "%s: %.*s%s%s (SQLSTATE %s)", c->shown, (int)plain, message_text,
                  dr_redact(message_text + plain), advise_grant(message), state);
    return dr_withhold(err, message_text + plain, code);
}

/* Finds the SQLSTATE in "FATAL: 28P01: ...", since libpq has no field for it after a failed
 * connection. The severity may be translated. */
static const char *find_state(const char *text)
{
    for (const char *at = strstr(text, ":  "); at != nullptr; at = strstr(at + 1, ":  ")) {
        size_t n = 0;
        while (n < STATE_BYTES &&
               (isdigit((unsigned char)at[3 + n]) != 0 || isupper((unsigned char)at[3 + n]) != 0)) {
            n++;
        }
        if (n == STATE_BYTES && at[3 + n] == ':') {
            return at + 3;
        }
    }
    return nullptr;
}

/* Failures that a retry does not mend. libpq gives them no state, and PgBouncer always 08P01. */
static const struct {
    const char *words;
    enum dr_code code;
} lasting[] = {
    {"no password supplied", DR_DENIED}, {"certificate", DR_DENIED},
    {"private key file", DR_DENIED},     {"server does not support SSL", DR_DENIED},
    {"channel binding", DR_DENIED},      {"authentication failed", DR_DENIED},
    {"pg_hba.conf", DR_DENIED},          {"\" does not exist", DR_NOT_FOUND},
    {"SSL required", DR_DENIED},         {"no such user", DR_DENIED},
    {"no such database", DR_NOT_FOUND},  {"unsupported startup parameter", DR_INPUT},
    {"for connection option", DR_INPUT}, {"invalid port number", DR_INPUT},
};

enum dr_code postgres_fail_connect(struct pg_conn *c, struct dr_err *err)
{
    char message[MESSAGE_BYTES];
    const char *text = PQerrorMessage(c->pq);
    const char *state = find_state(text);
    const char *location = strstr(text, "\nLOCATION:");
    c->is_lost = true;
    copy_message(message, sizeof message, text);
    if (location != nullptr && (size_t)(location - text) < sizeof message) {
        message[location - text] = '\0'; /* a place in the server's sources */
    }
    /* A database that is closed for maintenance has the general state 55000. */
    enum dr_code code = state == nullptr || strncmp(state, "55000", STATE_BYTES) == 0
                            ? DR_UNREACHABLE
                            : code_of(state);
    for (size_t i = 0; code == DR_UNREACHABLE && i < sizeof lasting / sizeof lasting[0]; i++) {
        code = strstr(text, lasting[i].words) != nullptr ? lasting[i].code : code;
    }
    return dr_fail(err, code, "connect: %s: %s", c->shown, message);
}
