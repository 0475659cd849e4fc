/* SPDX-License-Identifier: Apache-2.0 */
/* Maps the error numbers of MariaDB, MySQL and the client library to drover's codes. */
#include <errmsg.h>
#include <stdio.h>
#include <string.h>

#include "base/redact.h"
#include "base/words.h"
#include "sql/mariadb/mariadb_private.h"

/* MariaDB's own numbers above 4000 and MySQL's above 3000 overlap nowhere in this list. */
static const struct {
    unsigned number;
    enum dr_code code;
} known[] = {
    {1021, DR_FULL},        /* disk full */
    {1114, DR_FULL},        /* table full */
    {1036, DR_READONLY},    /* table is read only */
    {1792, DR_READONLY},    /* read-only transaction */
    {1836, DR_READONLY},    /* read-only mode */
    {1874, DR_READONLY},    /* innodb_read_only */
    {1037, DR_NOMEM},       /* */
    {1038, DR_NOMEM},       /* sort memory */
    {1041, DR_NOMEM},       /* */
    {1153, DR_NOMEM},       /* max_allowed_packet */
    {2020, DR_NOMEM},       /* the same, in the client */
    {1197, DR_NOMEM},       /* max_binlog_cache_size */
    {1705, DR_NOMEM},       /* max_binlog_stmt_cache_size */
    {1206, DR_NOMEM},       /* the lock table is full */
    {3100, DR_NOMEM},       /* a replication hook: group_replication_transaction_size_limit */
    {1020, DR_BUSY},        /* record changed since it was read: snapshot isolation */
    {1040, DR_BUSY},        /* too many connections */
    {1203, DR_BUSY},        /* too many connections of this user */
    {1205, DR_BUSY},        /* lock wait timeout */
    {1213, DR_BUSY},        /* deadlock */
    {1226, DR_BUSY},        /* the user's hourly limit */
    {1317, DR_BUSY},        /* KILL QUERY */
    {1461, DR_BUSY},        /* too many prepared statements */
    {1614, DR_BUSY},        /* XA: rolled back by deadlock */
    {1615, DR_BUSY},        /* the statement needs to be prepared again */
    {1637, DR_BUSY},        /* too many transactions */
    {1969, DR_BUSY},        /* max_statement_time */
    {3024, DR_BUSY},        /* max_execution_time */
    {3572, DR_BUSY},        /* NOWAIT */
    {1412, DR_STALE},       /* the table's definition has changed */
    {2057, DR_STALE},       /* a prepared statement's columns have changed */
    {1044, DR_DENIED},      /* database */
    {1045, DR_DENIED},      /* password */
    {1524, DR_DENIED},      /* MySQL pretends that an unknown user has a missing plugin */
    {1095, DR_DENIED},      /* not the owner of the thread */
    {1130, DR_DENIED},      /* host */
    {1142, DR_DENIED},      /* table */
    {1143, DR_DENIED},      /* column */
    {1227, DR_DENIED},      /* privilege */
    {1251, DR_DENIED},      /* authentication protocol */
    {1370, DR_DENIED},      /* routine */
    {1419, DR_DENIED},      /* triggers, where a binary log is on */
    {1698, DR_DENIED},      /* socket authentication */
    {1820, DR_DENIED},      /* the password must be changed first */
    {1862, DR_DENIED},      /* the password has expired */
    {2059, DR_DENIED},      /* authentication plugin */
    {3118, DR_DENIED},      /* account locked, MySQL */
    {4151, DR_DENIED},      /* account locked, MariaDB */
    {1049, DR_NOT_FOUND},   /* database */
    {1051, DR_NOT_FOUND},   /* table, at DROP */
    {1054, DR_NOT_FOUND},   /* column */
    {1072, DR_NOT_FOUND},   /* key column */
    {1091, DR_NOT_FOUND},   /* column or key, at DROP */
    {1109, DR_NOT_FOUND},   /* table of a name */
    {1146, DR_NOT_FOUND},   /* table */
    {1176, DR_NOT_FOUND},   /* index */
    {1305, DR_NOT_FOUND},   /* routine */
    {1735, DR_NOT_FOUND},   /* partition */
    {1007, DR_EXISTS},      /* database */
    {1022, DR_EXISTS},      /* duplicate key */
    {1050, DR_EXISTS},      /* table */
    {1060, DR_EXISTS},      /* column */
    {1061, DR_EXISTS},      /* index */
    {1062, DR_EXISTS},      /* duplicate key */
    {1586, DR_EXISTS},      /* duplicate key */
    {1048, DR_CONFLICT},    /* NOT NULL */
    {1216, DR_CONFLICT},    /* foreign key */
    {1217, DR_CONFLICT},    /* foreign key */
    {1364, DR_CONFLICT},    /* no default */
    {1451, DR_CONFLICT},    /* foreign key */
    {1452, DR_CONFLICT},    /* foreign key */
    {1644, DR_CONFLICT},    /* SIGNAL, of a trigger */
    {3819, DR_CONFLICT},    /* CHECK, MySQL */
    {4025, DR_CONFLICT},    /* CHECK, MariaDB */
    {1178, DR_UNSUPPORTED}, /* by the storage engine */
    {1235, DR_UNSUPPORTED}, /* yet */
    {1295, DR_UNSUPPORTED}, /* in a prepared statement */
    {1064, DR_INPUT},       /* syntax */
    {1065, DR_INPUT},       /* empty statement */
    {1149, DR_INPUT},       /* syntax */
    {1265, DR_INPUT},       /* truncated */
    {1298, DR_INPUT},       /* unknown time zone */
    {1366, DR_INPUT},       /* wrong value */
    {1411, DR_INPUT},       /* wrong value of a function */
    {1525, DR_INPUT},       /* wrong constant, such as a date */
    {2008, DR_NOMEM},       /* client */
};

/* After these the connection is of no use. */
static bool is_loss(unsigned number)
{
    switch (number) {
    case CR_SERVER_GONE_ERROR:
    case CR_SERVER_LOST:
    case CR_SERVER_LOST_EXTENDED:
    case CR_CONNECTION_ERROR:
    case CR_CONN_HOST_ERROR:
    case CR_MALFORMED_PACKET:
    case CR_COMMANDS_OUT_OF_SYNC:
    case CR_UNKNOWN_HOST:
    case CR_SSL_CONNECTION_ERROR:
    case 1053: /* server shutdown */
    case 1152: /* aborted connection */
    case 1158: /* reading from the network */
    case 1159:
    case 1160: /* writing to it */
    case 1161:
    case 1927: /* KILL */
    case 4031: /* idle too long, MySQL */
        return true;
    default: /* numbers, not an enum */
        return false;
    }
}

static enum dr_code code_by_state(const char *state)
{
    static const struct {
        const char *class;
        enum dr_code code;
    } classes[] = {
        {"08", DR_UNREACHABLE}, {"0A", DR_UNSUPPORTED}, {"21", DR_INPUT},
        {"22", DR_INPUT},       {"23", DR_CONFLICT},    {"28", DR_DENIED},
        {"40", DR_BUSY},        {"42", DR_INPUT},       {"45", DR_CONFLICT},
    };
    for (size_t i = 0; i < sizeof classes / sizeof classes[0]; i++) {
        if (strncmp(state, classes[i].class, 2) == 0) {
            return classes[i].code;
        }
    }
    return DR_IO;
}

static enum dr_code code_of(unsigned number, const char *state, const char *text)
{
    if (number == CR_SSL_CONNECTION_ERROR && (strcasestr(text, "certificate") != nullptr ||
                                              strstr(text, "Hostname verification") != nullptr)) {
        return DR_DENIED; /* retrying does not help */
    }
    if (number == CR_MALFORMED_PACKET && strstr(text, "field type") != nullptr) {
        return DR_UNSUPPORTED; /* the server has a type that the library does not know */
    }
    if (is_loss(number)) {
        return DR_UNREACHABLE;
    }
    /* 1290 names whichever server option forbids the statement. */
    if (number == 1290) {
        return strcasestr(text, "read-only") != nullptr || strcasestr(text, "read_only") != nullptr
                   ? DR_READONLY
                   : DR_DENIED;
    }
    /* Galera's limits have no numbers of their own. */
    if ((number == 1105 || number == 1180) &&
        (strstr(text, "writeset size") != nullptr || strstr(text, "wsrep_max_ws") != nullptr ||
         strstr(text, "error 90") != nullptr)) {
        return DR_NOMEM;
    }
    if (number == 1015 && strstr(text, "errno: 165") != nullptr) {
        return DR_READONLY; /* a lock under innodb_read_only */
    }
    if (number == 1030 && strstr(text, "error 28") != nullptr) {
        return DR_FULL; /* ENOSPC of the storage engine */
    }
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (known[i].number == number) {
            return known[i].code;
        }
    }
    return code_by_state(state);
}

/* `before` precedes the name of the constraint or column in an English message. */
static const struct {
    unsigned number;
    enum dr_refusal_kind kind;
    const char *before;
} refusals[] = {
    {1022, DR_REFUSAL_UNIQUE, nullptr},
    {1062, DR_REFUSAL_UNIQUE, "' for key '"},
    {1586, DR_REFUSAL_UNIQUE, "' for key '"},
    {1216, DR_REFUSAL_PARENT, nullptr},
    {1452, DR_REFUSAL_PARENT, "CONSTRAINT "},
    {3819, DR_REFUSAL_CHECK, "constraint '"},
    {4025, DR_REFUSAL_CHECK, "CONSTRAINT "},
    {1048, DR_REFUSAL_NULL, "Column '"},
    {1263, DR_REFUSAL_NULL, "column '"},
    {1364, DR_REFUSAL_NULL, "Field '"},
    {1526, DR_REFUSAL_PARTITION, nullptr},
    {1591, DR_REFUSAL_PARTITION, nullptr},
    {1748, DR_REFUSAL_PARTITION, nullptr},
    {1264, DR_REFUSAL_VALUE, " for column '"},
    {1265, DR_REFUSAL_VALUE, " for column '"},
    {1406, DR_REFUSAL_VALUE, " for column '"},
    {1366, DR_REFUSAL_VALUE, nullptr},
    {1267, DR_REFUSAL_VALUE, nullptr}, /* the text does not fit the column's character set */
    {1270, DR_REFUSAL_VALUE, nullptr},
    {1271, DR_REFUSAL_VALUE, nullptr},
    {1300, DR_REFUSAL_VALUE, nullptr},
    {1977, DR_REFUSAL_VALUE, nullptr},
    {3854, DR_REFUSAL_VALUE, nullptr},
    {3988, DR_REFUSAL_VALUE, nullptr},
    {1411, DR_REFUSAL_VALUE, nullptr},
    {1525, DR_REFUSAL_VALUE, nullptr}, /* not a date, in a comparison */
    {3643, DR_REFUSAL_VALUE, nullptr}, /* another SRID */
    {4078, DR_REFUSAL_VALUE, nullptr}, /* the column's type takes no value of this type */
    {1118, DR_REFUSAL_SIZE, nullptr},
    {1301, DR_REFUSAL_SIZE, nullptr},
    {1172, DR_REFUSAL_TRIGGER, nullptr},
    {1242, DR_REFUSAL_TRIGGER, nullptr},
    {1339, DR_REFUSAL_TRIGGER, nullptr},
    {1643, DR_REFUSAL_TRIGGER, nullptr},
    {1644, DR_REFUSAL_TRIGGER, nullptr},
};

/* The last match counts, because a value may come first and may hold the same words. */
static void copy_name(const char *text, const char *before, struct dr_sqldb_refusal *out)
{
    const char *name = "";
    for (const char *at = strstr(text, before); at != nullptr; at = strstr(at + 1, before)) {
        name = at + strlen(before);
    }
    name += strspn(name, "`\"");
    (void)snprintf(out->name, sizeof out->name, "%.*s", (int)strcspn(name, "'`\""), name);
}

static struct dr_sqldb_refusal refusal_of(unsigned number, const char *state, const char *text)
{
    struct dr_sqldb_refusal refusal = {.kind = dr_starts_with(state, "22")   ? DR_REFUSAL_VALUE
                                               : dr_starts_with(state, "45") ? DR_REFUSAL_TRIGGER
                                                                             : DR_REFUSAL_NONE};
    for (size_t i = 0; i < sizeof refusals / sizeof refusals[0]; i++) {
        if (refusals[i].number == number && refusal.kind != DR_REFUSAL_TRIGGER) {
            refusal.kind = refusals[i].kind;
            if (refusals[i].before != nullptr) {
                copy_name(text, refusals[i].before, &refusal);
            }
        }
    }
    return refusal;
}

/* Whether the message can quote only names and the statement's own text. */
static bool quotes_no_rows(unsigned number, const char *state, enum dr_code code)
{
    static const unsigned numbers[] = {1030, 1047, 1050, 1052, 1060, 1061, 1064, 1093, 1111,
                                       1118, 1129, 1153, 1175, 1197, 1206, 1223, 1241, 1242,
                                       1264, 1265, 1267, 1406, 1442, 1582, 3159};
    if (number == 1644 || dr_starts_with(state, "45")) {
        return false; /* SIGNAL */
    }
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        if (numbers[i] == number) {
            return true;
        }
    }
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (known[i].number == number) {
            return code != DR_INPUT && code != DR_EXISTS;
        }
    }
    return is_loss(number) || number == 1290 || (number >= CR_MIN_ERROR && number <= CR_MAX_ERROR);
}

/* error.c: what an error number of server or client means; notes a lost connection in `c`. */
static enum dr_code link_fail(struct mariadb_link_conn *c, unsigned number, const char *state,
                              const char *text, struct dr_err *err)
{
    enum dr_code code = code_of(number, state, text);
    c->refusal = refusal_of(number, state, text);
    if (is_loss(number) || number == 1153 || number == 2020) {
        c->is_lost = true;
    }
    const char *message_text = quotes_no_rows(number, state, code) ? text : dr_redact(text);
    if (message_text != text && c->refusal.kind == DR_REFUSAL_UNIQUE) {
        (void)dr_fail(err, code, "%s: a duplicate in the key %s: %s (error %u)", c->shown,
                      c->refusal.name, message_text, number);
    } else {
        (void)dr_fail(err, code, "%s: %s (error %u)", c->shown, message_text, number);
    }
    return dr_withhold(err, text, code);
}

enum dr_code mariadb_link_fail_conn(struct mariadb_link_conn *c, struct dr_err *err)
{
    if (mysql_errno(c->mysql) == 0) {
        c->is_lost = true;
        return dr_fail(err, DR_UNREACHABLE, "%s: the answer ended early without an error",
                       c->shown);
    }
    return link_fail(c, mysql_errno(c->mysql), mysql_sqlstate(c->mysql), mysql_error(c->mysql),
                     err);
}

enum dr_code mariadb_link_fail_stmt(struct mariadb_link_conn *c, MYSQL_STMT *stmt,
                                    struct dr_err *err)
{
    /* An error in the middle of a result is recorded only on the connection. */
    if (mysql_stmt_errno(stmt) == 0) {
        return mariadb_link_fail_conn(c, err);
    }
    return link_fail(c, mysql_stmt_errno(stmt), mysql_stmt_sqlstate(stmt), mysql_stmt_error(stmt),
                     err);
}
