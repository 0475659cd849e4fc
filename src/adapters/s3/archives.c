/* SPDX-License-Identifier: Apache-2.0 */
/* Recognises what any installation of drover keeps in a bucket, below any prefix, by the names in
 * docs/reference/archive-format.md. Any thread. */
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "adapters/s3/objects_private.h"

#define HEX_2 "[0-9a-f][0-9a-f]"
#define HEX_14 HEX_2 HEX_2 HEX_2 HEX_2 HEX_2 HEX_2 HEX_2
#define NUMBER HEX_2 HEX_14
#define ID NUMBER NUMBER
#define ENCRYPTED_ID "k[0-9a-fk]" HEX_14 NUMBER

/* Whether the last `parts` parts between slashes match. */
static bool ends_with(const char *name, int parts, const char *pattern)
{
    const char *at = name + strlen(name);
    while (at > name && (at[-1] != '/' || --parts > 0)) {
        at--;
    }
    return fnmatch(pattern, at, FNM_PATHNAME) == 0;
}

static bool is_piece(const char *name)
{
    return ends_with(name, 4, ID "/*/step-[0-9]*.dra/" NUMBER "*");
}

static enum dr_code find_piece(void *is_found, const struct dr_s3_object *object,
                               struct dr_err *err)
{
    *(bool *)is_found = is_piece(object->name);
    return *(bool *)is_found ? DR_EXISTS : DR_OK;
}

/* The name of an installation's mark says too little, so its text decides. */
static enum dr_code read_marker(const struct objects_store *s, const char *name,
                                bool *is_marker_out, struct dr_err *err)
{
    char text[128] = "";
    size_t got = 0;
    const enum dr_code rc = dr_s3_get(s->s3, name, 0, text, sizeof text - 1, 0, &got, err);
    *is_marker_out = fnmatch("{\"generation\":*,\"last_operation\":*", text, 0) == 0;
    return rc == DR_NOT_FOUND || rc == DR_REFUSED ? DR_OK : rc; /* hidden, or in cold storage */
}

enum dr_code objects_is_of_archive(const struct objects_store *s, const char *name, bool *out,
                                   struct dr_err *err)
{
    char prefix[DR_S3_KEY_BYTES_MAX + 1];
    if (ends_with(name, 2, "marks/" ID)) {
        return read_marker(s, name, out, err);
    }
    *out = is_piece(name) || ends_with(name, 3, ID "/" ENCRYPTED_ID "/key") ||
           ends_with(name, 3, ID "/" ENCRYPTED_ID "/manifest.json") ||
           ends_with(name, 2, DR_LEGAL_MARKS "/" NUMBER) ||
           ends_with(name, 2, "legal-holds/" ID ".[0-9]*.added") ||
           ends_with(name, 2, "legal-holds/" ID ".[0-9]*.released");
    if (*out || !(ends_with(name, 3, ID "/" ID "/manifest.json") ||
                  ends_with(name, 3, ID "/op-[0-9]*/manifest.json"))) {
        return DR_OK;
    }
    /* An application may use such a name too, but has no segment next to it. */
    (void)snprintf(prefix, sizeof prefix, "%.*s/step-", (int)(strrchr(name, '/') - name), name);
    const struct dr_s3_listing listing = {.prefix = prefix,
                                          .is_recursive = true,
                                          .with_versions = objects_has_versions(s),
                                          .page_keys = 8};
    const enum dr_code rc = dr_s3_list(s->s3, &listing, find_piece, out, err);
    return *out ? DR_OK : rc;
}
