/* SPDX-License-Identifier: Apache-2.0 */
/* A parcel is one batch of rows, or of keys, that was read from a shard and is sorted by the shards
 * of another layout. Its lines have the text format of COPY and LOAD DATA. */
#pragma once

#include "adapters/postgres_mysql/shard/shard_private.h"

struct shard_line {
    const char *at;                /* its first field decides the shard */
    const char *values;            /* the other fields */
    const char *upto;              /* after the line feed */
    const struct shard_line *next; /* of the same shard */
    uint32_t shard;
};

struct shard_packet {
    struct dr_str text;
    struct dr_sqldb_piped piped;
    struct shard_line *line;
    size_t count;
    const struct shard_line **first; /* of each shard, or NULL */
};

/* ---- shard_route.c ---- */
/* Creates what the source needs to find shards. Commits on MariaDB. */
enum dr_code shard_route_prepare(const struct dr_shard_spread *x, const struct sql_shard_move *m,
                                 struct dr_err *err);
/* Runs "SELECT fields FROM from" at the source. Above `bytes_max`, it only sets piped.is_over. */
enum dr_code shard_packet_read(const struct dr_shard_spread *x, const struct sql_shard_move *m,
                               const char *fields, const char *from, uint64_t bytes_max,
                               struct shard_packet *out, struct dr_err *err);
/* DR_CONFLICT if a line does not belong to the shard that it was read from. */
enum dr_code shard_packet_check(const struct dr_shard_spread *x, const struct sql_shard_move *m,
                                const struct shard_packet *p, struct dr_err *err);
void shard_packet_fini(struct shard_packet *p); /* leaves it empty */
/* Decodes the field at `at` into `out`, and returns where the next one begins. */
const char *shard_read_field(const char *at, struct dr_str *out);
/* PostgreSQL: the condition for the rows that came from the source; NULL if SQL cannot tell. */
const char *shard_route_filter(const struct dr_shard_spread *x, const struct sql_shard_move *m);

/* ---- shard_deliver.c: `m` has the source's columns and the target's id ---- */
/* Deletes the rows with these keys. */
enum dr_code shard_deliver_keys(struct sql_shard_move *m, struct sql_store *to,
                                const struct shard_line *keys, struct dr_err *err);
/* Inserts the rows of one shard. DR_EXISTS if a unique value is taken, unless they `displace`. */
enum dr_code shard_deliver_rows(struct sql_shard_move *m, struct sql_store *to,
                                const struct shard_packet *rows, uint32_t shard, bool displace,
                                struct dr_err *err);
