/* SPDX-License-Identifier: Apache-2.0 */
/* The three messages with which two Raft peers prove to each other that they know one secret,
 * before libraft gets the stream. Pure but for the random numbers of dr_hello_nonce.
 *
 *   listener -> connector   challenge  "DRRC" version, nonce of the listener
 *   connector -> listener   answer     "DRRH" version, from id, to id, nonce of the connector,
 *                                      from address, to address, MAC over label, challenge, answer
 *   listener -> connector   welcome    "DRRW" version, MAC over another label, challenge, answer
 *
 * The connector authenticates first, so merely reaching a listener yields no MAC for guessing the
 * secret. Ids, addresses, both nonces and the label of the direction are in what is authenticated,
 * so a recording, a reflection and an answer meant for another peer fail. Numbers are
 * little-endian.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "raft/node.h"

constexpr int HELLO_VERSION = 1;
constexpr size_t HELLO_HEAD_BYTES = 8; /* mark and version */
constexpr size_t HELLO_NONCE_BYTES = 32;
constexpr size_t HELLO_MAC_BYTES = 32; /* HMAC-SHA256 */
constexpr size_t HELLO_CHALLENGE_BYTES = HELLO_HEAD_BYTES + HELLO_NONCE_BYTES;
constexpr size_t HELLO_ANSWER_BYTES =
    HELLO_HEAD_BYTES + 16 + HELLO_NONCE_BYTES + 2 * DR_NODE_ADDRESS_BYTES_MAX + HELLO_MAC_BYTES;
constexpr size_t HELLO_WELCOME_BYTES = HELLO_HEAD_BYTES + HELLO_MAC_BYTES;

struct hello_secret {
    const unsigned char *bytes;
    size_t count;
};

/* Both ends of a connection, as the connector states them. */
struct hello_ends {
    uint64_t from_id, to_id;
    char from_address[DR_NODE_ADDRESS_BYTES_MAX], to_address[DR_NODE_ADDRESS_BYTES_MAX];
};

/* 32 random bytes; DR_IO when the system has none. */
DR_MUST enum dr_code dr_hello_nonce(unsigned char *nonce_out, struct dr_err *err);
void dr_hello_put_challenge(const unsigned char *nonce, unsigned char *challenge_out);
DR_MUST enum dr_code dr_hello_check_challenge(const unsigned char *challenge, struct dr_err *err);
/* DR_IO when the MAC cannot be computed. */
DR_MUST enum dr_code dr_hello_put_answer(const struct hello_secret *s,
                                         const unsigned char *challenge,
                                         const struct hello_ends *ends, const unsigned char *nonce,
                                         unsigned char *answer_out, struct dr_err *err);
/* Checks the start of an answer. Eight bytes are enough to recognise a peer without a secret,
 * another version, or another protocol. */
DR_MUST enum dr_code dr_hello_check_head(const unsigned char *head, struct dr_err *err);
/* The ends are filled in only with DR_OK. DR_DENIED: another secret, or not made for this
 * challenge; DR_CORRUPT: no answer at all; DR_UNSUPPORTED: another version; DR_CONFLICT: it was
 * meant for another peer than `id` at `address`, or says that it is that peer itself. */
DR_MUST enum dr_code dr_hello_check_answer(const struct hello_secret *s,
                                           const unsigned char *challenge,
                                           const unsigned char *answer, uint64_t id,
                                           const char *address, struct hello_ends *ends_out,
                                           struct dr_err *err);
DR_MUST enum dr_code dr_hello_put_welcome(const struct hello_secret *s,
                                          const unsigned char *challenge,
                                          const unsigned char *answer, unsigned char *welcome_out,
                                          struct dr_err *err);
DR_MUST enum dr_code dr_hello_check_welcome(const struct hello_secret *s,
                                            const unsigned char *challenge,
                                            const unsigned char *answer,
                                            const unsigned char *welcome, struct dr_err *err);
