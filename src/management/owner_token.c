/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and makes the owner's token; see owner_token.h. Any thread. */
#include "management/owner_token.h"

#include <string.h>

#include "base/file.h"
#include "base/keyed_hash.h"
#include "base/str.h"
#include "base/text.h"

constexpr size_t FILE_BYTES_MAX = 1024;
constexpr size_t TOKEN_DIGITS = DR_HASH_KEY_BYTES - 1;

char *dr_owner_token_read(const char *data_dir)
{
    DR_AUTO(free) char *path = dr_asprintf("%s/" DR_OWNER_TOKEN_FILE, data_dir);
    DR_AUTO(secret) char *text = nullptr;
    if (dr_text_load_private(path, FILE_BYTES_MAX, &text, nullptr) != DR_OK) {
        return nullptr;
    }
    dr_text_keep_first_line(text);
    const bool is_whole =
        strlen(text) == TOKEN_DIGITS && strspn(text, "0123456789abcdef") == TOKEN_DIGITS;
    return is_whole ? dr_strdup(text) : nullptr;
}

enum dr_code dr_owner_token_make(const char *data_dir, char **out, struct dr_err *err)
{
    *out = dr_owner_token_read(data_dir);
    if (*out != nullptr) {
        return DR_OK;
    }
    *out = dr_hash_key_make(dr_malloc(DR_HASH_KEY_BYTES));
    DR_AUTO(free) char *path = dr_asprintf("%s/" DR_OWNER_TOKEN_FILE, data_dir);
    DR_AUTO(secret) char *line = dr_asprintf("%s\n", *out);
    DR_TRY(dr_dir_make(data_dir, err));
    return dr_file_replace(path, line, strlen(line), err);
}
