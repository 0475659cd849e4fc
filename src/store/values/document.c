/* SPDX-License-Identifier: Apache-2.0 */
/* Recognises the two collections of a GridFS bucket by their names. Pure. */
#include "store/values/document.h"

#include <string.h>

const char *dr_document_attached_name(const char *name, struct dr_arena *a)
{
    return dr_glob_match("?*.files", name)
               ? dr_arena_printf(a, "%.*schunks", (int)(strlen(name) - strlen("files")), name)
               : NULL;
}

bool dr_document_is_attached(const char *schema)
{
    const char *encoding = NULL, *name = NULL;
    json_t *j =
        schema == NULL || strstr(schema, ".chunks\"") == NULL ? NULL : json_loads(schema, 0, NULL);
    const bool is_so =
        json_unpack(j, "{s:s, s:[{s:s}]}", "encoding", &encoding, "tables", "table", &name) == 0 &&
        strcmp(encoding, "bson") == 0 && dr_glob_match("?*.chunks", name);
    json_decref(j);
    return is_so;
}
