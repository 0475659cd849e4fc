/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which operations are encrypted, and keeps the values of their rows out of the queue: the
 * commands of erase and verify steps, slices, cursors, errors and the surveyed part of the request
 * are sealed with the operation's data key on their way in, and opened on their way out. The queue
 * knows nothing of it, and for a plain operation every call only passes things on.
 *
 * An erasure and its children are *private*. They are encrypted even without a key file, and their
 * whole job, their summary, every command and every error are sealed. Calls block; any thread. */
#pragma once

#include "archive/keys/keys.h"
#include "engine/queue/import.h"

/* --- planning and storing --------------------------------------------------------------------- */

/* Whether a plan's operation is to be encrypted. DR_REFUSED if the key is missing, or is not the
 * one of the earlier archives. `q` may be NULL. */
DR_MUST enum dr_code dr_encryption_decide(struct dr_queue *q, const struct dr_plan *plan,
                                          bool *is_encrypted_out, struct dr_err *err);
/* The same, and says in the plan's scope who can read the archive. */
DR_MUST enum dr_code dr_encryption_plan(struct dr_queue *q, struct dr_plan *plan,
                                        struct dr_err *err);
typedef enum dr_code (*dr_step_feed)(void *arg, struct dr_plan_step *step, bool *has_out,
                                     struct dr_err *err);
/* dr_queue_put. An encrypted operation's data key is in the repository before the operation exists.
 */
DR_MUST enum dr_code dr_encryption_put(struct dr_queue *q, const struct dr_plan *plan,
                                       const struct dr_put *put, dr_step_feed next, void *arg,
                                       int64_t *op_id_out, struct dr_err *err);
/* What a private operation stores for an idempotency key, or for the hash of what was asked. It is
 * "" if there never was one. */
constexpr size_t DR_ENCRYPTION_HASH_BYTES = 48;
DR_MUST enum dr_code dr_encryption_hash(struct dr_queue *q, const char *text,
                                        char out[DR_ENCRYPTION_HASH_BYTES], struct dr_err *err);
/* Seals a step that an import has taken from a segment's header. New texts go into `arena`. */
DR_MUST enum dr_code dr_encryption_seal_step(const struct dr_cipher_key *key,
                                             struct dr_arena *arena, struct dr_plan_step *step,
                                             struct dr_err *err);

/* --- working ---------------------------------------------------------------------------------- */

/* Whether this process can work on the operation: the codes of dr_data_key_load. */
DR_MUST enum dr_code dr_encryption_check(const struct dr_queue *q, const struct dr_op *op,
                                         struct dr_err *err);
/* Sets l->key, and opens the command and the cursor. After a failure the lease is unchanged, and
 * can only be finished. */
DR_MUST enum dr_code dr_encryption_open_lease(const struct dr_queue *q, struct dr_lease *l,
                                              struct dr_err *err);
/* Wrap the functions of the same names in queue.h, for decrypted leases. */
DR_MUST enum dr_code dr_encryption_peek_undo(struct dr_queue *q, const struct dr_op *op,
                                             int64_t after, struct dr_lease *out,
                                             struct dr_err *err);
DR_MUST enum dr_code dr_encryption_slice(struct dr_queue *q, const struct dr_lease *l, uint64_t n,
                                         char **out, struct dr_err *err);
/* As dr_queue_put_slices. */
DR_MUST enum dr_code dr_encryption_put_slices(struct dr_queue *q, const struct dr_lease *l,
                                              uint64_t first, const struct dr_spool *slices,
                                              struct dr_err *err);
DR_MUST enum dr_code dr_encryption_save(struct dr_queue *q, struct dr_lease *l, uint32_t lease_ms,
                                        bool is_durable, struct dr_err *err);
DR_MUST enum dr_code dr_encryption_finish(struct dr_queue *q, struct dr_lease *l,
                                          const struct dr_finish *f, bool is_durable,
                                          struct dr_err *err);
DR_MUST enum dr_code dr_encryption_steps(struct dr_queue *q, int64_t op_id,
                                         enum dr_step_status status, int64_t after,
                                         struct dr_step *step, uint32_t max, uint32_t *count_out,
                                         struct dr_err *err);
DR_MUST enum dr_code dr_encryption_last_command(struct dr_queue *q, int64_t op_id, json_t **out,
                                                struct dr_err *err);
/* The whole request, as a step needs it. Free it with dr_free. */
DR_MUST enum dr_code dr_encryption_request(struct dr_queue *q, int64_t op_id, char **out,
                                           struct dr_err *err);
/* Adds to a private operation's stored job or summary what is sealed in it. Without the key it
 * stays as it is, which is DR_OK unless the key's bucket does not answer. Sets *is_whole_out, which
 * may be NULL. */
DR_MUST enum dr_code dr_encryption_complete(struct dr_queue *q, int64_t op_id, char **text,
                                            bool *is_whole_out, struct dr_err *err);
/* A copy of a manifest's job, with what is sealed in it if it is private. Release *out also after a
 * failure. */
DR_MUST enum dr_code encryption_open_job(const struct dr_archive_location *location, json_t *stored,
                                         json_t **out, struct dr_err *err);
/* dr_data_key_load by an operation's number. */
DR_MUST enum dr_code dr_encryption_key(struct dr_queue *q, int64_t op_id, struct dr_cipher_key *out,
                                       struct dr_err *err);

/* --- a step's stored error -------------------------------------------------------------------- */

/* Decrypts a step's error in place. If that fails, a placeholder replaces it. */
void dr_encryption_reveal(struct dr_queue *q, int64_t op_id, char error[DR_REASON_BYTES]);
/* For the log, and for why an operation waits: `message`, unless it is private and may quote a
 * name. Pure. */
const char *dr_encryption_public_error(const char *op_uid, enum dr_code code, const char *message);
/* Returns a placeholder for an encrypted error, for texts that are sent or stored. Pure. */
const char *dr_encryption_conceal(const char *error);
