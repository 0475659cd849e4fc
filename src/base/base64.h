/* SPDX-License-Identifier: Apache-2.0 */
/* Base64, by libsodium, whose time does not depend on the data. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* The alphabet for URLs has - and _. */
enum dr_base64_form { DR_BASE64_STANDARD, DR_BASE64_URL, DR_BASE64_URL_UNPADDED };

/* dr_free the result. */
char *dr_base64_encode(const void *data, size_t bytes, enum dr_base64_form form);
/* Reads the standard form. Returns the number of bytes; 0 if the text is not base64, or they do not
 * fit. */
size_t dr_base64_decode(const char *text, uint8_t *out, size_t room);
