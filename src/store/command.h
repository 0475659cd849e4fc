/* SPDX-License-Identifier: Apache-2.0 */
/* The command of a step, as data. Planners and surveys fill in the structure, the queue keeps it as
 * one line of JSON, and each adapter turns it into its database's language:
 *
 *     {"action":"create_index","schema":"shop","table":"log","index":"by_age","column":"age"}
 *
 * A step may hold several commands, one per line. Every command is safe to repeat. */
#pragma once

#include "base/clock.h"
#include "base/err.h"
#include "base/mem.h"
#include "base/str.h"

/* A table that is to be dropped with its rows is first renamed to end in this. */
#define DR_SOFT_DROPPED_SUFFIX "_drover_hold"

/* The longest name of a held table: PostgreSQL would silently cut a longer one. */
constexpr int DR_HOLD_NAME_BYTES_MAX = 63;

/* The comments name the fields that each action needs. */
enum dr_store_action {
    DR_DO_CREATE_TABLE, /* table, statement */
    DR_DO_DROP_TABLE,   /* table; refused unless it is empty, or, for MongoDB, if it has an index or
                           option whose fingerprint is not in `statement` */
    DR_DO_CREATE_INDEX, /* table, index, and either column or statement */
    DR_DO_DROP_INDEX,   /* index; the table is looked up when it is not given */
    DR_DO_TRUNCATE,     /* schema, table */
    DR_DO_RENAME, /* schema, table, to; exactly one of the names ends in DR_SOFT_DROPPED_SUFFIX */
    DR_DO_WAIT_UNTIL,       /* until; DR_BRAKED before that time */
    DR_DO_DROP_AFTER_GRACE, /* schema, table, which ends in DR_SOFT_DROPPED_SUFFIX; drops the rows
                               too */
    DR_DO_DROP_DATABASE,    /* schema; refused unless it is empty */
    DR_DO_ADD_MEMBER,       /* set, member */
    DR_DO_REMOVE_MEMBER,    /* set, member */
    DR_DO_STATEMENT,        /* statement; "exists already" counts as done */
    DR_DO_ANALYZE,          /* schema, table; refreshes its statistics, if it still exists */
    DR_DO_DOCUMENT,         /* schema, document */
};

/* Names are given without quotes. Unused fields are NULL. */
struct dr_store_command {
    enum dr_store_action action;
    const char *schema; /* or database; NULL: the connection's default */
    const char *table;  /* or collection */
    const char *to;
    const char *index;
    const char *column;
    const char *set;
    const char *member;
    const char *statement; /* a definition as the database itself reported it; run unchanged */
    const char *document;  /* a MongoDB command: a JSON object on one line */
    dr_wall_ms until;
    struct dr_store_command *next; /* set by the decoder: the step's next command */
};

/* Appends one command, on a new line if `out` is not empty. */
void dr_store_command_encode(const struct dr_store_command *c, struct dr_str *out);
/* The same as a text in the arena. */
const char *dr_store_command_text(const struct dr_store_command *c, struct dr_arena *a);
/* Reads and validates all commands of a step into the arena. DR_INPUT or DR_REFUSED if any of them
 * is malformed, so none runs unless all are understood. */
DR_MUST enum dr_code dr_store_command_decode(const char *text, struct dr_arena *a,
                                             struct dr_store_command **first_out,
                                             struct dr_err *err);

/* For adapters: DR_UNSUPPORTED, saying that `database` ("SQLite") has no such command. */
DR_MUST enum dr_code dr_store_command_unsupported(const struct dr_store_command *c,
                                                  const char *database, struct dr_err *err);
/* DR_BRAKED, with the date, while `now` is before `until`. */
DR_MUST enum dr_code dr_store_wait_until(dr_wall_ms until, dr_wall_ms now, struct dr_err *err);
