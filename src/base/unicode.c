/* SPDX-License-Identifier: Apache-2.0 */
/* The only file that calls ICU. No state; any thread. */
#include "base/unicode.h"

#include <string.h>
#include <unicode/unorm2.h>
#include <unicode/ustring.h>

const char *dr_unicode_compose(const char *text, char buf[DR_COMPOSED_BYTES])
{
    const char *at = text;
    while (*at != '\0' && (unsigned char)*at < 0x80) {
        at++;
    }
    if (*at == '\0') {
        return text;
    }
    UChar wide[DR_COMPOSED_BYTES];
    UChar composed[DR_COMPOSED_BYTES];
    int32_t length = 0;
    UErrorCode status = U_ZERO_ERROR; /* after a failure, the later calls do nothing */
    const UNormalizer2 *nfc = unorm2_getNFCInstance(&status);
    (void)u_strFromUTF8(wide, DR_COMPOSED_BYTES, &length, text, -1, &status);
    length = unorm2_normalize(nfc, wide, length, composed, DR_COMPOSED_BYTES, &status);
    (void)u_strToUTF8(buf, DR_COMPOSED_BYTES, &length, composed, length, &status);
    return U_FAILURE(status) || length >= DR_COMPOSED_BYTES || strcmp(buf, text) == 0 ? text : buf;
}
