/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the words of dr_store_identity.database. Any thread. */
#pragma once

#include "store/store.h"

/* MariaDB and MySQL have no id that every standby shares, so one word describes their server:
 * "server:RUN:INSTALLATION:HOST:SERVER_ID:STARTED:MAY_BE_STANDBY", in hexadecimal numbers. RUN
 * keeps other databases from having that word. The last is 0, 1, or the second of a restart that
 * has erased all signs of replication. */
#define DR_IDENTITY_SERVER "server:"
/* A copy of PostgreSQL's files has the id of its source, so one word says where in its history the
 * server is: "wal:DATABASE:STARTED:NOW:WRITABLE_SINCE:TIMELINE:POSITION:OID:STATISTICS_RESET", with
 * microseconds of its own clock, and 0 for what it does not tell. It differs on every call. If the
 * id is hidden, the words begin with the space before this one. */
#define DR_IDENTITY_WAL "wal:"
/* Two servers may have buckets of one name: "bucket:CREATED/NAME", see dr_s3_created_at. */
#define DR_IDENTITY_BUCKET "bucket:"

/* Whether there is a word that another reading could share. Pure. */
bool dr_identity_has_id(const char *words);
/* Whether two lists of words, separated by spaces, have one in common. Pure. */
bool dr_identity_shares_word(const char *a, const char *b);
/* Whether the words show another database than that of the plan, which was made at `planned_at`.
 * False where a restart or a failover could explain the difference. Pure. */
bool dr_identity_is_other(const char *planned, dr_wall_ms planned_at, const char *found);
/* Whether only one side has PostgreSQL's id or its position in the log, and nothing else shows the
 * same server. That counts as another database. Pure. */
bool dr_identity_is_unproven(const char *planned, const char *found);
/* Whether they show that it is the same one. Pure. */
bool dr_identity_is_same(const char *planned, dr_wall_ms planned_at, const char *found);
/* Removes the words that differ on every call from any text, such as JSON. Pure. */
void dr_identity_drop_changing(char *text);
