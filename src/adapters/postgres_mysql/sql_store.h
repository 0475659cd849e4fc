/* SPDX-License-Identifier: Apache-2.0 */
/* The store adapters for MariaDB/MySQL and PostgreSQL: one adapter over sql/db/sqldb.h,
 * told apart by its dialect.
 *
 * URL: see dr_sqldb_open; drover's own options in its query: drover.replica (percent-encoded URL of
 * a replica whose lag is watched, may be repeated), drover.maxLag (seconds, default 10),
 * drover.maxHistory (InnoDB's history list length, default 1,000,000), drover.maxFlowControl (per
 * cent, default 10), drover.maxSlotLag (bytes of WAL a replication slot may hold back, default 10
 * GiB), drover.maxHorizonAge (transactions, default 10,000,000), drover.holdBack (0 or 1). One
 * node, "main". "database.name": the database is MariaDB's database or PostgreSQL's schema. */
#pragma once

#include "store/store.h"

const struct dr_store_ops *dr_store_mysql_ops(void);
const struct dr_store_ops *dr_store_postgres_ops(void);
