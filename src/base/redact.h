/* SPDX-License-Identifier: Apache-2.0 */
/* A store's error message may quote rows. Errors are stored, logged and shown to every token, so a
 * process that works for others passes on only the messages that are known to quote none. */
#pragma once

#include <stdbool.h>

#include "base/err.h"

void dr_redact_begin(void); /* for the rest of the process */
/* For a store's message or a row's key: returns `text`, or a placeholder while redacting. Only
 * one text of a message can be revealed, so join them first. */
const char *dr_redact(const char *text);
/* Replaces the placeholder in `err` with the last text that this thread withheld, and forgets that
 * text. Returns whether `err`, which may be NULL, has changed. It must not be logged or stored
 * then. */
bool dr_redact_reveal(struct dr_err *err);
