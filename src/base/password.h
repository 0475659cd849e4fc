/* SPDX-License-Identifier: Apache-2.0 */
/* Passwords that change: those of password_file and password_command.
 *
 * A resolved URL (named.h) has a ticket in the place of such a password, and each client exchanges
 * the ticket when it logs in. So a URL can be kept, compared and edited, and never gets stale.
 * A ticket is random and never leaves the process, so no user's URL can have one. Any thread. */
#pragma once

#include "base/clock.h"
#include "base/json.h"

enum { DR_PASSWORD_PATIENCE_MS = 5 * 60 * 1000 }; /* how long a rotation may take */

/* Copies the entry `store` of the configuration, and returns its ticket, which lasts as long as the
 * process. An entry with the same `label` and address replaces the older one, and keeps its ticket.
 */
const char *dr_password_ticket(const char *label, const json_t *store);
/* Today's password (dr_text_wipe) for a ticket, a copy of any other text, and NULL for NULL.
 * Blocks while a command runs. DR_INPUT if the file or the command fails. */
DR_MUST enum dr_code dr_password_read(const char *given, char **out, struct dr_err *err);
/* Whether `given`, which may be NULL, is the ticket of a command. */
bool dr_password_is_command(const char *given);

/* Clients pass the result of a login through this, which notes DR_DENIED and returns `rc`. */
enum dr_code dr_password_note_login(enum dr_code rc);
/* Whether any login of this process was refused, or any password unreadable, since then. */
bool dr_password_has_failed(dr_mono_ms since);
