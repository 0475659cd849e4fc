/* SPDX-License-Identifier: Apache-2.0 */
/* The dialects of SQL, and how each of them says things. MySQL counts as MariaDB. Pure. */
#pragma once

#include "base/str.h"

enum dr_dialect { DR_SQL_MARIADB, DR_SQL_POSTGRES, DR_SQL_SQLITE };

constexpr int DR_SQL_DIALECTS = DR_SQL_SQLITE + 1;

/* A whole statement is NULL where the database needs none. */
struct dr_sql_syntax {
    const char *temp_schema;          /* NULL: the connection's database */
    const char *only, *force_primary; /* before and after a table that is read by its key */
    const char *same;                 /* equality that holds for two NULLs */
    const char *update;
    const char *insert; /* into the table %s, with the columns %s; rows follow */
    const char *tuples_open, *tuples_close;
    const char *delete_lock, *update_lock, *share_lock; /* of the rows that a SELECT reads */
    const char *table_lock;                             /* keeps the table %s from being altered */
    const char *set_zone, *utc;
    const char *brief_wait, *long_wait; /* set how long a lock is waited for */
    const char *use_indexes; /* for the rest of the transaction, however long a list of keys is */
    const char *checks_off, *checks_on; /* of foreign keys */
    /* A temporary table with a number and the column %s of the table %s. */
    const char *create_scratch, *drop_scratch;
};
const struct dr_sql_syntax *dr_sql_syntax(enum dr_dialect dialect);
const char *dr_sql_dialect_name(enum dr_dialect dialect);
/* By the name that archives give an engine. False for any other name, and for NULL. */
bool dr_sql_find_dialect(const char *engine, enum dr_dialect *out);

/* Appends "name" with quotes doubled. */
void dr_sql_quote_name(struct dr_str *out, const char *name);
/* Appends "schema"."name", or only the name if `schema` is NULL. */
void dr_sql_quote_table(struct dr_str *out, const char *schema, const char *name);
/* Appends 'text', for a session of sql/db. */
void dr_sql_quote_text(struct dr_str *out, enum dr_dialect dialect, const char *text);
