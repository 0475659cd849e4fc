/* SPDX-License-Identifier: Apache-2.0 */
/* A store's error message may quote rows. Errors are stored, logged and shown to every token, so a
 * process that works for others passes on only the messages that are known to quote none. */
#pragma once

#include "base/err.h"
#include "base/mem.h"

void dr_redact_begin(void); /* for the rest of the process */
/* For a store's message or a row's key: returns `text`, or a placeholder while redacting. */
const char *dr_redact(const char *text);
/* Keeps `text` in the error that has just been set, for the first placeholder of its message, and
 * returns `code`. Does nothing without a placeholder. An error keeps one text, so join several
 * first. dr_wrap, dr_fail_as and dr_fail_from pass it on, and dr_fail drops it. `err` may be NULL.
 *
 *     return dr_withhold(err, key, dr_fail(err, DR_REFUSED, "the row %s stays", dr_redact(key)));
 */
enum dr_code dr_withhold(struct dr_err *err, const char *text, enum dr_code code);
/* For a message that waits as a plain string to become an error again: a copy in `arena` of its
 * withheld text. NULL if there is none, or if `withheld` is NULL. */
const struct dr_err_withheld *dr_withheld_copy(const struct dr_err_withheld *withheld,
                                               struct dr_arena *arena);
/* Like dr_withhold, for a placeholder that came with an earlier message. `cause` may be NULL. An
 * error that has a text already keeps that one. */
enum dr_code dr_withhold_from(struct dr_err *err, const struct dr_err_withheld *cause,
                              enum dr_code code);
/* Puts the withheld text in place of the placeholder. Returns whether the message has changed; it
 * must not be logged or stored then. Only the thread that withheld a text can reveal it, because
 * another thread's error may be about work that the caller has not asked for. */
bool dr_redact_reveal(struct dr_err *err);
