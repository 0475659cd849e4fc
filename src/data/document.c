/* SPDX-License-Identifier: Apache-2.0 */
/* Recognises the two collections of a GridFS bucket by their names. Pure. */
#include "data/document.h"

#include <string.h>

#include "base/build.h"

const char *dr_document_attached_name(const char *name, struct dr_arena *a)
{
    return dr_glob_match("?*.files", name)
               ? dr_arena_printf(a, "%.*schunks", (int)(strlen(name) - strlen("files")), name)
               : nullptr;
}

bool dr_document_is_attached(const char *schema)
{
    const char *encoding = nullptr, *name = nullptr;
    DR_AUTO(json)
    json_t *j = schema == nullptr || strstr(schema, ".chunks\"") == nullptr
                    ? nullptr
                    : json_loads(schema, 0, nullptr);
    return json_unpack(j, "{s:s, s:[{s:s}]}", "encoding", &encoding, "tables", "table", &name) ==
               0 &&
           strcmp(encoding, "bson") == 0 && dr_glob_match("?*.chunks", name);
}

static const struct dr_document_ops *(*find_ops)(struct dr_err *err);

void dr_document_register(const struct dr_document_ops *(*find)(struct dr_err *err))
{
    find_ops = find;
}

const struct dr_document_ops *dr_document_ops(struct dr_err *err)
{
    if (find_ops == nullptr) {
        (void)dr_fail(err, DR_UNSUPPORTED, "%s", dr_build_advice("mongodb"));
        return nullptr;
    }
    return find_ops(err);
}
