/* SPDX-License-Identifier: Apache-2.0 */
/* The statement that creates a table for archived rows. Pure. */
#pragma once

#include "sql/rows/rows.h"

struct dr_sql_create {
    const struct dr_sql_shape *shape;
    const char *from_engine, *to_engine; /* as in a schema; from_engine may be "" */
    const char *schema, *table;          /* of the new table; schema may be NULL */
    bool has_key;                        /* the shape's key becomes its primary key */
    /* Types that a user defined, such as PostgreSQL's enums and domains, exist there too. */
    bool has_user_types;
};
/* Appends CREATE TABLE IF NOT EXISTS, without a semicolon. The table has plain columns without
 * defaults or constraints, each of a type that holds every archived value. An archive may come from
 * anywhere, so a declared type is used only if it is nothing but a type. On MariaDB and MySQL, a
 * table that would lack a primary key gets an invisible one. */
DR_MUST enum dr_code dr_sql_add_create(const struct dr_sql_create *create, struct dr_str *sql,
                                       struct dr_err *err);
