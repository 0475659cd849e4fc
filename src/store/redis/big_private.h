/* SPDX-License-Identifier: Apache-2.0 */
/* Big keys, which are read, compared and written in pieces so that no command holds the server.
 *
 * A key is a sequence of elements, and an element is a list of strings. A piece is a run
 * of elements; the item holds the last few, and the archive's parts the others. See
 * docs/archive-format.md. */
#ifndef DR_STORE_REDIS_BIG_PRIVATE_H
#define DR_STORE_REDIS_BIG_PRIVATE_H

#include "store/parts.h"
#include "store/redis/redis_private.h"
#include "store/values/element.h"

enum {
    RD_PIECE_BYTES = 128 * 1024, /* a bigger element is a piece of its own */
    RD_PIECE_ELEMENTS = 512,
    RD_CHUNK_BYTES = 64 * 1024, /* an element of a string; stored comparisons depend on it */
    RD_BIG_COMMANDS_MAX = 5,
    RD_TRIAL_WORDS_MAX = 7,
};

enum rd_big_kind {
    RD_BIG_STRING,
    RD_BIG_LIST,
    RD_BIG_SET,
    RD_BIG_HASH,
    RD_BIG_ZSET,
    RD_BIG_STREAM
};

struct rd_big_type {
    const char *name;
    const char *length_command, *read_command, *write_command;
    enum rd_big_kind kind;
    bool is_ordered;
    uint32_t strings;        /* of an element, at least */
    uint32_t overhead_bytes; /* of an element in the server's memory */
    /* The commands that reading and writing need, in a form that the server will queue. */
    const char *trial[RD_BIG_COMMANDS_MAX][RD_TRIAL_WORDS_MAX];
};

/* ---- pieces.c ---- */
const struct rd_big_type *rd_big_type_of(const char *name, size_t bytes); /* NULL: unknown */
/* A generous estimate of the memory that the key takes on a server. */
uint64_t rd_big_memory(const struct rd_value *v);

/* Raises *wanted to what writing the piece asks of a server. */
void rd_piece_measure(const struct rd_big_type *type, struct dr_span piece,
                      struct rd_limits *wanted);
typedef enum dr_code (*rd_piece_visitor)(void *arg, struct dr_span piece, struct dr_err *err);
/* Visits the pieces of an archived value in order. DR_CORRUPT if one is malformed or lost. */
DR_MUST enum dr_code rd_pieces_visit(const struct rd_value *v, const struct dr_parts *parts,
                                     rd_piece_visitor visit, void *arg, struct dr_err *err);
/* Hash fields that expire before `horizon_ms` are left out. */
void rd_digest_add(struct rd_digest *d, const struct rd_big_type *type, int64_t horizon_ms,
                   struct dr_span piece);
bool rd_digest_same(const struct rd_digest *a, const struct rd_digest *b);

/* ---- big_read.c ---- */
/* Visits the key's contents. A key that is absent or of another type has no pieces. The key may
 * change meanwhile. `visit` can end the walk with DR_STOPPED, which is then returned. */
DR_MUST enum dr_code rd_big_read(struct rd_store *s, const char *node, const struct dr_item *key,
                                 const struct rd_big_type *type, rd_piece_visitor visit, void *arg,
                                 struct dr_err *err);

/* ---- big.c ---- */
/* The key's absolute expiry; -1: none, -2: the key is absent. */
DR_MUST enum dr_code rd_read_expiry(struct rd_store *s, const char *node, const struct dr_item *key,
                                    int64_t *expires_ms_out, struct dr_err *err);
/* Compares only the contents. `horizon_ms` is that of the digest in `was`: 0 as it is archived. */
DR_MUST enum dr_code rd_big_has_contents(struct rd_store *s, const char *node,
                                         const struct dr_item *key, const struct rd_value *was,
                                         int64_t horizon_ms, bool *has_out, struct dr_err *err);
/* Compares existence, contents and expiry. */
DR_MUST enum dr_code rd_big_compare(struct rd_store *s, const char *node, const struct dr_item *key,
                                    const struct rd_value *was, int64_t horizon_ms,
                                    enum rd_verdict *out, struct dr_err *err);
/* Adds the key to the batch, unless it has gone. *needs_whole_out: it cannot travel in pieces, and
 * was not added. DR_REFUSED if it could not be restored. Ends the WATCHes on the key's server. */
DR_MUST enum dr_code rd_big_take(struct rd_store *s, const struct dr_range *range,
                                 const struct dr_item *key, const char *type,
                                 struct dr_batch *batch, bool *needs_whole_out, struct dr_err *err);
/* Turns the DR_REFUSED in `err` into the message that the key is not deleted. */
void rd_explain_kept(const struct dr_item *key, struct dr_err *err);

/* ---- preflight.c ---- */
/* DR_DENIED, naming the command, if the user may not read and write this key in pieces. Ends the
 * WATCHes on the key's server. */
DR_MUST enum dr_code rd_check_piece_rights(struct rd_store *s, const char *node,
                                           const struct dr_item *key,
                                           const struct rd_big_type *type, struct dr_err *err);

#endif
