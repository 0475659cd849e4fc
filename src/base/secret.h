/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces passwords with *** in URLs and messages. A malformed URL has no certain parts, so in
 * doubt more is hidden. Pure, and without allocation; any thread. */
#pragma once

#include <stdarg.h>
#include <stddef.h>

#include "base/err.h"

/* Copies a text that was given as one URL or connection string. Cuts it to fit; returns buf. */
char *dr_secret_hide_url(const char *url, char *buf, size_t buf_bytes);
/* Copies `bytes` of any text, which may have URLs among its words. Cuts it to fit; returns buf.
 * Hiding a text a second time does not change it. */
char *dr_secret_hide(const char *text, size_t bytes, char *buf, size_t buf_bytes);
/* Whether dr_secret_hide would hide something. */
bool dr_secret_is_in(const char *text);
/* Like vsnprintf, but every %s argument goes through dr_secret_hide first, so that "%.40s" cannot
 * cut off the @ that marks a password. With "%.40s" the argument must be terminated; with "%.*s" it
 * need not be. Returns the length of the text in buf. */
size_t dr_secret_vformat(char *buf, size_t buf_bytes, const char *fmt, va_list args)
    DR_PRINTF(3, 0);
