/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as a key file, and as a public key. A key that is accepted stands in the text, and no
 * message shows a secret key. The seeds hold keys that were made for this test. */
#include "archive/keys/keys_private.h"
#include "fuzz/harness.h"

FUZZ_HARNESS(key_file, 1500)
{
    static struct key_file file;
    struct dr_public_key key;
    struct dr_err err = {};
    char text[DR_PUBLIC_KEY_TEXT_BYTES];
    if (is_ok(dr_public_key_parse("recipient", in->text, &key, &err), &err)) {
        must(strcasecmp(dr_public_key_text(&key, text), in->text) == 0);
        return true;
    }
    const enum dr_code rc = key_file_read(fuzz_write_file(in->data, in->bytes), &file, &err);
    must(strstr(err.msg, "drover-secret-") == nullptr);
    if (!is_ok(rc, &err)) {
        return false;
    }
    must(file.public.count > 0);
    for (size_t i = 0; i < file.public.count; i++) {
        must_succeed(
            dr_public_key_parse("own", dr_public_key_text(&file.public.at[i], text), &key, &err),
            &err);
        must_equal(key.id, file.public.at[i].id);
        (void)sodium_bin2hex(text, sizeof text, file.secret[i], sizeof file.secret[i]);
        /* UTF-16 has other bytes for the same text. */
        must(strcasestr(in->text, text) != nullptr || strlen(in->text) < in->bytes);
    }
    return true;
}
