/* SPDX-License-Identifier: Apache-2.0 */
/* Big keys, which are read, compared and written in pieces so that no command holds the server.
 *
 * A key is a sequence of elements, and an element is a list of strings. A piece is a run
 * of elements; the item holds the last few, and the archive's parts the others. See
 * docs/reference/archive-format.md. */
#pragma once

#include "adapters/redis/redis_private.h"
#include "data/element.h"
#include "store/parts.h"

constexpr size_t REDIS_PIECE_BYTES = 128 * 1024; /* a bigger element is a piece of its own */
constexpr int REDIS_PIECE_ELEMENTS = 512;
/* an element of a string; stored comparisons depend on it */
constexpr size_t REDIS_CHUNK_BYTES = 64 * 1024;
constexpr int REDIS_BIG_COMMANDS_MAX = 5;
constexpr int REDIS_TRIAL_WORDS_MAX = 7;

enum redis_big_kind {
    REDIS_BIG_STRING,
    REDIS_BIG_LIST,
    REDIS_BIG_SET,
    REDIS_BIG_HASH,
    REDIS_BIG_ZSET,
    REDIS_BIG_STREAM
};

struct redis_big_type {
    const char *name;
    const char *length_command, *read_command, *write_command;
    enum redis_big_kind kind;
    bool is_ordered;
    uint32_t strings;        /* of an element, at least */
    uint32_t overhead_bytes; /* of an element in the server's memory */
    /* The commands that reading and writing need, in a form that the server will queue. */
    const char *trial[REDIS_BIG_COMMANDS_MAX][REDIS_TRIAL_WORDS_MAX];
};

/* ---- pieces.c ---- */
const struct redis_big_type *redis_big_type_of(const char *name, size_t bytes); /* NULL: unknown */
/* A generous estimate of the memory that the key takes on a server. */
uint64_t redis_big_memory(const struct redis_value *v);

/* Raises *wanted to what writing the piece asks of a server. */
void redis_piece_measure(const struct redis_big_type *type, struct dr_span piece,
                         struct redis_limits *wanted);
typedef enum dr_code (*redis_piece_visitor)(void *arg, struct dr_span piece, struct dr_err *err);
/* Visits the pieces of an archived value in order. DR_CORRUPT if one is malformed or lost. */
DR_MUST enum dr_code redis_pieces_visit(const struct redis_value *v, const struct dr_parts *parts,
                                        redis_piece_visitor visit, void *arg, struct dr_err *err);
/* Hash fields that expire before `horizon_ms` are left out. */
void redis_digest_add(struct redis_digest *d, const struct redis_big_type *type, int64_t horizon_ms,
                      struct dr_span piece);
bool redis_digest_same(const struct redis_digest *a, const struct redis_digest *b);

/* ---- big_read.c ---- */
/* Visits the key's contents. A key that is absent or of another type has no pieces. The key may
 * change meanwhile. `visit` can end the walk with DR_STOPPED, which is then returned. */
DR_MUST enum dr_code redis_big_read(struct redis_store *s, const char *node,
                                    const struct dr_item *key, const struct redis_big_type *type,
                                    redis_piece_visitor visit, void *arg, struct dr_err *err);

/* ---- big.c ---- */
/* The key's absolute expiry; -1: none, -2: the key is absent. */
DR_MUST enum dr_code redis_read_expiry(struct redis_store *s, const char *node,
                                       const struct dr_item *key, int64_t *expires_ms_out,
                                       struct dr_err *err);
/* Compares only the contents. `horizon_ms` is that of the digest in `was`: 0 as it is archived. */
DR_MUST enum dr_code redis_big_has_contents(struct redis_store *s, const char *node,
                                            const struct dr_item *key,
                                            const struct redis_value *was, int64_t horizon_ms,
                                            bool *has_out, struct dr_err *err);
/* Compares existence, contents and expiry. */
DR_MUST enum dr_code redis_big_compare(struct redis_store *s, const char *node,
                                       const struct dr_item *key, const struct redis_value *was,
                                       int64_t horizon_ms, enum redis_verdict *out,
                                       struct dr_err *err);
/* Adds the key to the batch, unless it has gone. *needs_whole_out: it cannot travel in pieces, and
 * was not added. DR_REFUSED if it could not be restored. Ends the WATCHes on the key's server. */
DR_MUST enum dr_code redis_big_take(struct redis_store *s, const struct dr_range *range,
                                    const struct dr_item *key, const char *type,
                                    struct dr_batch *batch, bool *needs_whole_out,
                                    struct dr_err *err);
/* Turns the DR_REFUSED in `err` into the message that the key is not deleted. */
void redis_explain_kept(const struct dr_item *key, struct dr_err *err);

/* ---- preflight.c ---- */
/* DR_DENIED, naming the command, if the user may not read and write this key in pieces. Ends the
 * WATCHes on the key's server. */
DR_MUST enum dr_code redis_check_piece_rights(struct redis_store *s, const char *node,
                                              const struct dr_item *key,
                                              const struct redis_big_type *type,
                                              struct dr_err *err);
