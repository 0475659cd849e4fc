/* SPDX-License-Identifier: Apache-2.0 */
/* The definition of a Manticore table. A node describes a wrapper by SHOW CREATE TABLE, and users
 * write columns and options in the same language. Pure, and built even without the adapter. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "base/mem.h"

#define DR_MC_NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"

struct dr_manticore_table {
    const char *name;
    const char *columns; /* between the parentheses */
    const char *options; /* the key='value' pairs behind them */
    const char *rest;    /* what follows these in the parsed text */
    bool is_wrapper;     /* it routes to shards and has no rows of its own */
    uint32_t part_count;
    const char **part; /* "local=..." and "agent=..." of a wrapper, sorted */
};
/* Reads a CREATE TABLE into the arena. DR_INPUT when it has no name or columns. */
DR_MUST enum dr_code dr_manticore_table_parse(const char *text, struct dr_arena *a,
                                              struct dr_manticore_table *out, struct dr_err *err);
