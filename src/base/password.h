/* SPDX-License-Identifier: Apache-2.0 */
/* Passwords that change: those of password_file and password_command.
 *
 * A resolved URL (named.h) has a ticket in the place of such a password, and each client exchanges
 * the ticket when it logs in. So a URL can be kept, compared and edited, and never gets stale.
 * The source may name the user too. That name is in no URL, so nothing stored depends on it.
 * A ticket is random and never leaves the process, so no user's URL can have one. Any thread. */
#pragma once

#include "base/clock.h"
#include "base/json.h"

constexpr int64_t DR_PASSWORD_PATIENCE_MS = 5 * 60 * 1000; /* how long a rotation may take */

/* Copies the entry `store` of the configuration, and returns its ticket, which lasts as long as the
 * process. An entry with the same `label` and address replaces the older one, and keeps its ticket.
 */
const char *dr_password_ticket(const char *label, const json_t *store);
/* Today's password (dr_text_wipe) for a ticket, a copy of any other text, and NULL for NULL.
 * Blocks while a command runs. DR_INPUT if the file or the command fails, and DR_STOPPED if
 * the command delays the end of the process. */
DR_MUST enum dr_code dr_password_read(const char *given, char **out, struct dr_err *err);
/* Whether `given`, which may be NULL, is the ticket of a command, or of a source of user names. */
bool dr_password_is_command(const char *given);
bool dr_password_names_user(const char *given);

struct dr_login {
    char *user, *password; /* each may be NULL */
};
/* Like dr_password_read, with the user that belongs to the password: the one that a source with
 * "password_format": "json" names, or else a copy of `user`. Release *out in any case. */
DR_MUST enum dr_code dr_login_read(const char *user, const char *given, struct dr_login *out,
                                   struct dr_err *err);
void dr_login_fini(struct dr_login *login);
#define dr_auto_login dr_login_fini

/* Clients pass the result of a login through this, which notes DR_DENIED and returns `rc`. */
enum dr_code dr_password_note_login(enum dr_code rc);
/* Whether any login of this process was refused, or any password unreadable, since then. */
bool dr_password_has_failed(dr_mono_ms since);
