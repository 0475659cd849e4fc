/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share. */
#pragma once

#include "engine/custody/custody.h"

/* Call after an expired archive was removed. If it was in a bucket, this removes what the data
 * folder has of it, and forgets the bucket: until then the removal counts as unfinished. */
DR_MUST enum dr_code custody_leave_bucket(struct dr_queue *q, const struct dr_op *op,
                                          struct dr_err *err);

/* Held while a manifest is written or an archive is removed, so that neither undoes the other. */
void custody_lock(void);
void custody_unlock(void);

/* For secrecy.c. Free *out with dr_free. */
DR_MUST enum dr_code custody_seal_request(const struct dr_cipher_key *key, const char *request,
                                          char **out, struct dr_err *err);
/* The same for a private operation's job or summary. */
DR_MUST enum dr_code custody_seal_private(struct dr_queue *q, const struct dr_cipher_key *key,
                                          const char *text, char **out, struct dr_err *err);
/* A copy of a manifest's job, with what is sealed in it if it is private. Release *out also after a
 * failure. */
DR_MUST enum dr_code custody_open_job(const struct dr_archive_place *place, json_t *stored,
                                      json_t **out, struct dr_err *err);
/* Returns f->error or `stored`. */
const char *custody_seal_error(const struct dr_lease *l, const struct dr_finish *f,
                               char stored[DR_REASON_BYTES]);
