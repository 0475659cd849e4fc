/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the file with a map's reviewed schema: sorted, one column to a line, and without a date,
 * so that a diff shows only what a migration has changed. Any thread. */
#include "engine/privacy/subject/review.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/words.h"
#include "management/draft/draft_private.h"

// NOLINTNEXTLINE(misc-no-recursion)
static void add_members(struct dr_str *out, json_t *object, int indent)
{
    DR_AUTO(free) const char **name = dr_calloc(json_object_size(object) + 1, sizeof *name);
    const char *key;
    json_t *value;
    size_t count = 0;
    json_object_foreach(object, key, value)
    {
        name[count++] = key;
    }
    qsort(name, count, sizeof *name, dr_compare_texts);
    for (size_t i = 0; i < count; i++) {
        value = json_object_get(object, name[i]);
        dr_str_addf(out, "%*s", indent, "");
        draft_add_name(out, name[i]);
        dr_str_add(out, json_is_string(value) ? ": " : json_object_size(value) > 0 ? ":" : ": {}");
        if (json_is_string(value)) {
            draft_add_name(out, json_string_value(value));
        }
        dr_str_addc(out, '\n');
        add_members(out, value, indent + 2);
    }
}

enum dr_code dr_draft_save_review(const char *path, json_t *schemas, struct dr_err *err)
{
    struct stat map;
    DR_AUTO(str) struct dr_str text = {};
    DR_AUTO(free) char *beside = dr_asprintf("%s" DR_REVIEW_SUFFIX, path);
    if (stat(path, &map) != 0 || !S_ISREG(map.st_mode)) {
        return dr_fail(err, DR_INPUT,
                       "the review is saved beside the map, so --map must be a file");
    }
    dr_str_add(&text, "# Written by `drover subject review`. Keep it beside its map.\n");
    add_members(&text, schemas, 0);
    DR_TRY(dr_file_replace(beside, text.data, text.len, err));
    (void)chmod(beside, map.st_mode & ACCESSPERMS); /* for whoever reads the map */
    return DR_OK;
}
