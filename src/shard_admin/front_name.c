/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes a node's URL for the name of its foreign server. Users' databases hold these names, so the
 * result for a URL must never change; that is why this does not use dr_url_redact. Pure. */
#include <string.h>
#include <strings.h>

#include "shard_admin/front_private.h"

#include <xxhash.h>

constexpr size_t URL_BYTES = 4096;

static size_t secret_key_length(const char *text)
{
    static const char *const keys[] = {"password=", "passwd=", "passphrase=", "pass=",   "pwd=",
                                       "secret=",   "token=",  "uri=",        "replica="};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        if (strncasecmp(text, keys[i], strlen(keys[i])) == 0) {
            return strlen(keys[i]);
        }
    }
    return 0;
}

static size_t secret_length(const char *value)
{
    if (*value != '\'' && *value != '"') {
        return strcspn(value, "& \t;");
    }
    const char *at = value + 1;
    while (*at != '\0' && *at != *value) {
        at += *at == '\\' && at[1] != '\0' ? 2 : 1;
    }
    return (size_t)(at - value) + (*at == '\0' ? 0 : 1);
}

unsigned long long admin_hash_of_url(const char *url)
{
    char text[URL_BYTES + sizeof "passphrase=***"];
    size_t used = 0;
    const char *scheme_end = strstr(url, "://");
    const char *user = scheme_end == nullptr ? url : scheme_end + 3;
    const char *host = strrchr(user, '@');
    const char *colon = host == nullptr ? nullptr : memchr(user, ':', (size_t)(host - user));
    for (const char *at = url; *at != '\0' && used < URL_BYTES - 1;) {
        const size_t key_bytes = secret_key_length(at);
        if (colon != nullptr && at >= colon && at < host) {
            used = (size_t)(stpcpy(text + used, ":***") - text);
            at = host;
        } else if (key_bytes > 0) {
            memcpy(text + used, at, key_bytes);
            used = (size_t)(stpcpy(text + used + key_bytes, "***") - text);
            at += key_bytes + secret_length(at + key_bytes);
        } else {
            text[used++] = *at++;
        }
    }
    return XXH64(text, used, 0);
}
