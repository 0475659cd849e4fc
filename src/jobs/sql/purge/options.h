/* SPDX-License-Identifier: Apache-2.0 */
/* The rows that the SQL kinds share. */
#pragma once

#include "engine/option_shared.h"
#include "engine/request/age.h"
#include "jobs/sql/purge/kind.h"

/* clang-format off */
#define DR_OPTION_SQL_DATABASE \
    {"database", "NAME", "the database (PostgreSQL: the schema; default: the URL's, or public)", \
     DR_OPT_TEXT, .key = "database", .shown = 1, .traits = DR_KEY_TARGET}

/* What chooses the rows. */
#define DR_OPTIONS_SQL_SELECTION \
    {"where", "EXPR", "which rows: one SQL expression, \"expires < 1700000000\"", DR_OPT_TEXT, \
     .key = "where", .shown = 3, .traits = DR_KEY_SELECTS, .safe_edit = DR_EDIT_MORE_MEMBERS}, \
    {"where-timezone", "ZONE", "evaluate --where in this time zone (default: the server's)", \
     DR_OPT_TEXT, .key = "where_timezone", .shown = 3, .traits = DR_KEY_SELECTS}, \
    DR_OPTIONS_AGE, \
    {"keys-from", "FILE", \
     "the rows whose keys are in this file: one a line, or CSV; - for standard input", \
     .type = DR_OPT_TEXT}, \
    {"keys-column", "COL[=HEADING]", \
     "the column that the file lists (default: the table's key); may be repeated", DR_OPT_TEXT, \
     .key = "keys_columns", .is_many = true, .shown = 5, .traits = DR_KEY_PLAIN}

#define DR_OPTION_SQL_KEY \
    {"order-by", "COL", "scan by this column (default: the best index); may be repeated", \
     DR_OPT_TEXT, .key = "key", .is_many = true, .shown = 2, \
     .traits = DR_KEY_TARGET | DR_KEY_HASHED}

#define DR_OPTION_SQL_REPLICA \
    {"replica", "URL", "wait while this replica lags; may be repeated", DR_OPT_TEXT, \
     .key = "replicas", .is_many = true, .is_url = true, .traits = DR_KEY_URL, \
     .safe_edit = DR_EDIT_ANY}

#define DR_OPTIONS_SQL_GUARDS DR_OPTIONS_SQL_GUARDS_FOR(false)
#define DR_OPTIONS_SQL_GUARDS_FOR(is_update) \
    {"allow-no-key", nullptr, "allow a large table without a key, or a mask of any (slow: one row at a time)", DR_OPT_FLAG, \
     .key = "allow_no_key", .is_hidden = (is_update), .traits = DR_KEY_SELECTS}, \
    {"allow-all", nullptr, "allow an expression that selects every row", DR_OPT_FLAG, \
     .key = "whole_collection"}

/* All options of a kind that changes rows, with its own. */
#define DR_OPTIONS_SQL_CHANGE(is_update, ...) \
    {"url", "URL", "mysql://, mariadb:// or postgres://user@host/db, or sqlite:FILE", DR_OPT_TEXT, \
     .key = "store", .is_url = true, .is_required = true}, \
    DR_OPTION_SQL_DATABASE, \
    {"table", "NAME", "the table, or SCHEMA.TABLE", DR_OPT_TEXT, .key = "table", \
     .is_required = true, .shown = 1, .traits = DR_KEY_TARGET}, \
    __VA_ARGS__, DR_OPTIONS_SQL_SELECTION, DR_OPTION_SQL_KEY, DR_OPTION_SQL_REPLICA, \
    DR_OPTIONS_SQL_GUARDS_FOR(is_update), DR_OPTIONS_SQL_CONSENT, DR_OPTIONS_ERASE_FOR(is_update)

/* What --keys-from becomes, in a new job and in a stored one. */
#define DR_KEYS_SQL_LIST \
    {.key = "keys", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_FEWER_ITEMS}, \
    {.key = "listed_keys", .shown = 4}, \
    {.key = "list_hash", .traits = DR_KEY_HASHED}
/* clang-format on */

extern const struct dr_form dr_sql_purge_form;
extern const struct dr_option dr_sql_purge_keys[];
