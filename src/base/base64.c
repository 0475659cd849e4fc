/* SPDX-License-Identifier: Apache-2.0 */
/* Base64. No state; any thread. */
#include "base/base64.h"

#include <sodium.h>
#include <string.h>

#include "base/mem.h"

static const int variants[] = {
    [DR_BASE64_STANDARD] = sodium_base64_VARIANT_ORIGINAL,
    [DR_BASE64_URL] = sodium_base64_VARIANT_URLSAFE,
    [DR_BASE64_URL_UNPADDED] = sodium_base64_VARIANT_URLSAFE_NO_PADDING,
};

char *dr_base64_encode(const void *data, size_t bytes, enum dr_base64_form form)
{
    const size_t room = sodium_base64_encoded_len(bytes, variants[form]);
    return sodium_bin2base64(dr_malloc(room), room, data, bytes, variants[form]);
}

size_t dr_base64_decode(const char *text, uint8_t *out, size_t room)
{
    size_t bytes = 0;
    const int failed = sodium_base642bin(out, room, text, strlen(text), nullptr, &bytes, nullptr,
                                         variants[DR_BASE64_STANDARD]);
    return failed == 0 ? bytes : 0;
}
