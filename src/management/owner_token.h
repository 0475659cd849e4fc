/* SPDX-License-Identifier: Apache-2.0 */
/* The token of a daemon that was given none. It lies in the data folder, so it opens the daemon
 * only to those who can read the archives and the state anyway. Blocking; any thread. */
#pragma once

#include "base/err.h"

#define DR_OWNER_TOKEN_FILE "owner.token"

/* Reads the folder's token. Returns NULL if there is none, or if others could have read it. Free
 * the result with dr_text_wipe. */
char *dr_owner_token_read(const char *data_dir);
/* The same, but makes a token where that finds none. *out is set even if the token cannot be
 * written, and then lasts only as long as the caller keeps it. */
DR_MUST enum dr_code dr_owner_token_make(const char *data_dir, char **out, struct dr_err *err);
