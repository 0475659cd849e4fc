/* SPDX-License-Identifier: Apache-2.0 */
/* Splits a file as the database's own client does. Pure. */
#pragma once

#include "sql/select/select.h"

struct dr_sql_run_entry {
    int line;
    const char *text; /* without what ends it; never empty */
    bool is_command;  /* for the client, such as \set or .mode, and not for the server */
    const char *end;  /* the command that sends the statement, such as \gset; or NULL */
};

struct dr_sql_run_entries {
    struct dr_sql_run_entry *at;
    size_t count, room;
};

/* Any text can be split. The entries live in the arena. */
struct dr_sql_run_entries dr_sql_run_split(const struct dr_sql_reading *reading, const char *text,
                                           struct dr_arena *a);
