/* SPDX-License-Identifier: Apache-2.0 */
/* A command for a Manticore node, its JSON in the queue, and the statement that it stands for.
 * Pure, and built even without the adapter. manticore/README.md says what each command does. */
#pragma once

#include "base/json.h"
#include "base/mem.h"

/* Begins the name of every cluster that drover makes. */
#define DR_MC_CLUSTER_PREFIX "drover_"
/* "system.TABLE" with this ending holds a node's notes about a sharded table. */
#define DR_MC_NOTES_SUFFIX "_drover"

enum dr_manticore_verb {
    DR_MC_CREATE_TABLE,
    DR_MC_CREATE_WRAPPER,
    DR_MC_PUBLISH,
    DR_MC_DROP_TABLE,
    DR_MC_DROP_WRAPPER,
    DR_MC_CREATE_CLUSTER,
    DR_MC_JOIN_CLUSTER,
    DR_MC_ALTER_ADD,
    DR_MC_ALTER_DROP,
    DR_MC_ALTER_UPDATE,
    DR_MC_DELETE_CLUSTER,
    DR_MC_EXIT_CLUSTER,
    DR_MC_BOOTSTRAP,
    DR_MC_ALTER_TABLE,
    DR_MC_WAIT_SYNCED, /* these have no statement of their own */
    DR_MC_WAIT_UNUSED,
    DR_MC_SAME_COUNT,
    DR_MC_DROP_SHARD,
    DR_MC_WITHDRAW,
    DR_MC_LEAVE,
    DR_MC_WAIT_TURN,
    DR_MC_REVIVE,
    DR_MC_MERGE,
    DR_MC_SET_ASIDE,
    DR_MC_NOTE,
    DR_MC_WAIT_APPLIED,
    DR_MC_COMPARE_COUNTS,
};

/* Fields that a verb does not use are NULL or 0. */
struct dr_manticore_command {
    enum dr_manticore_verb verb;
    const char *cluster;
    const char *table;       /* "users", or a shard: "system.users_s0" */
    const char *columns;     /* of a table to create, as the user wrote them */
    const char *options;     /* what follows the columns: key='value' ... */
    const char *at;          /* the binary address of the member to join, or of any peer */
    const char *node;        /* the SQL address of another node that has the table */
    uint64_t size;           /* members to wait for */
    const char *without;     /* a member that must have left the view */
    const char *aside;       /* the table that keeps the rows that differ */
    const char *key, *value; /* of a note */
    bool is_only_empty;
    bool is_only_settled; /* the copies replicate, so rows that keep changing are left out */
};

/* NULL if a text is not UTF-8. */
json_t *dr_manticore_encode(const struct dr_manticore_command *c);
/* Copies the texts into the arena. DR_REFUSED for an unknown verb, DR_INPUT for other mistakes. */
DR_MUST enum dr_code dr_manticore_decode(const json_t *j, struct dr_arena *a,
                                         struct dr_manticore_command *out, struct dr_err *err);

/* The verb's statement with %c for the cluster, %t the table, %l the columns, %o the options and %a
 * the address. "" where it has none. */
const char *dr_manticore_form(enum dr_manticore_verb verb);
/* What stands on both sides of a table's name in a statement: it may be a reserved word. */
const char *dr_manticore_quote(const char *table);
/* The form, filled in. */
const char *dr_manticore_statement(const struct dr_manticore_command *c, struct dr_arena *a);
