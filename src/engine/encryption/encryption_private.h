/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share. */
#pragma once

#include "engine/archive_registry/registry.h"

/* For encryption.c. Free *out with dr_free. */
DR_MUST enum dr_code encryption_seal_request(const struct dr_cipher_key *key, const char *request,
                                             char **out, struct dr_err *err);
/* The same for a private operation's job or summary. */
DR_MUST enum dr_code encryption_seal_private(struct dr_queue *q, const struct dr_cipher_key *key,
                                             const char *text, char **out, struct dr_err *err);
/* Returns f->error or `stored`. */
const char *encryption_seal_error(const struct dr_lease *l, const struct dr_finish *f,
                                  char stored[DR_REASON_BYTES]);
