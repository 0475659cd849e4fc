/* SPDX-License-Identifier: Apache-2.0 */
/* The guards that every command passes before it changes rows of an SQL table. Pure; any thread.
 *
 * A survey lists what might be in the way, without knowing the job. The plan then asks whether any
 * of that is in the way of what the job intends. */
#pragma once

#include "data/causes.h"
#include "sql/table/table.h"

/* Nothing shows in which zone the entries were made, and a write in another one corrupts them. */
#define DR_SQL_ZONED_INDEX                                                                         \
    "an indexed virtual column depends on the session's time zone, so a change could corrupt "     \
    "that index; make the column STORED"

enum dr_sql_obstacle_kind {
    DR_OBSTACLE_UNFIT,   /* no row of it may be changed */
    DR_OBSTACLE_DELETE,  /* a DELETE would fail, or not delete */
    DR_OBSTACLE_ARCHIVE, /* its rows cannot be archived whole */
    DR_OBSTACLE_FAMILY,  /* it cannot be part of one transaction over many tables */
    DR_OBSTACLE_SHARD,   /* it is one copy of a piece of a sharded table */
    DR_OBSTACLE_TRIGGER,
    DR_OBSTACLE_HIDDEN_TRIGGERS, /* it may have some that this login cannot see */
    DR_OBSTACLE_HEIR,            /* a table that inherits from it */
    DR_OBSTACLE_CHILD,           /* a table that refers to it */
    DR_OBSTACLE_HIDDEN_CHILD,    /* the same, but this login cannot read it */
};

struct dr_sql_obstacle {
    struct dr_sql_obstacle *next;
    enum dr_sql_obstacle_kind kind;
    const char *text;           /* the reason; for a trigger, its name */
    const char *schema, *table; /* the heir or child */
    unsigned events;            /* of a trigger */
    enum dr_sql_action on_delete;
    bool is_enforced; /* the server keeps this child from becoming an orphan */
    bool is_implied;  /* see dr_sql_foreign_key */
    bool is_idle;     /* set by a survey: none of the selected rows is concerned */
};

enum dr_sql_children {
    DR_CHILDREN_KEEP_PARENTS, /* rows that have children stay */
    DR_CHILDREN_FOLLOWED,     /* the children are archived, and deleted or reset */
    DR_CHILDREN_IGNORED,      /* all rows go, so the job must empty the children as well */
};

struct dr_sql_intent {
    unsigned events; /* of enum dr_sql_event: what the job and its rollback run on the table */
    enum dr_sql_children children;
    bool allows_triggers;
    bool allows_shard;
    /* Whether the job itself deals with that other table: it purges the heir or the ignored child,
     * or it has a relation for the partition that lacks a key. NULL: with none. */
    bool (*covers)(const void *arg, const char *schema, const char *table);
    const void *arg;
    struct dr_causes *causes; /* gets every obstacle that is in the way; may be NULL */
};

/* Lists the obstacles of a table that was read with DR_SQL_FOR_GUARDS. They are copied into the
 * arena. *out is NULL if there are none. */
void dr_sql_obstacles(const struct dr_sql_table *t, struct dr_arena *a,
                      struct dr_sql_obstacle **out);
/* DR_REFUSED, with the first reason and its remedy, if any of them is in the way. `shown` names the
 * table in the messages. */
DR_MUST enum dr_code dr_sql_guard(const struct dr_sql_obstacle *list, const char *shown,
                                  const struct dr_sql_intent *intent, struct dr_err *err);
/* The same for one batch, in case the table has changed since the plan. `keeps_parents` says that
 * the batch has no row with children. */
DR_MUST enum dr_code dr_sql_guard_delete(const struct dr_sql_table *t, bool allows_triggers,
                                         bool keeps_parents, struct dr_err *err);
