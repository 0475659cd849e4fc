/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the conversion of a map before version 3 as YAML. Any thread. */
#include <string.h>

#include "engine/privacy/subject/subject.h"
#include "management/draft/map_private.h"

/* Its links come last, one on each line. */
static void add_entry(const json_t *entry, struct dr_str *out)
{
    const char *comment = dr_json_get_text(entry, "comment");
    const char *shared = dr_json_get_text(entry, "shared");
    if (comment != nullptr) {
        dr_str_addf(out, "    # %s\n", comment);
    }
    dr_str_add(out, "    - ");
    if (shared != nullptr) {
        dr_str_addf(out, "shared: %s\n      ", shared);
    }
    DR_JSON_MEMBERS (meaning, items, entry) {
        if (json_is_array(items)) {
            dr_str_addf(out, "%s:\n", meaning);
        }
        DR_JSON_EACH (item, items) {
            dr_str_add(out, "        - ");
            draft_add_value(out, item);
            dr_str_addc(out, '\n');
        }
    }
}

static void add_links(const json_t *stores, struct dr_str *out)
{
    DR_JSON_MEMBERS (store, entries, stores) {
        dr_str_add(out, "  ");
        draft_add_name(out, store);
        dr_str_add(out, ":\n");
        DR_JSON_EACH (entry, entries) {
            add_entry(entry, out);
        }
    }
}

enum dr_code dr_draft_convert_map(const struct dr_subject_map *map, struct dr_str *out,
                                  struct dr_err *err)
{
    DR_AUTO(json) json_t *converted = nullptr;
    DR_TRY(dr_subject_service()->convert(map, &converted, err));
    DR_JSON_MEMBERS (key, value, converted) {
        draft_add_name(out, key);
        if (strcmp(key, "links") == 0) {
            dr_str_add(out, ":\n");
            add_links(value, out);
        } else if (strcmp(key, "places") == 0) {
            dr_str_add(out, ":\n");
            draft_add_places(out, value, 2);
        } else {
            dr_str_add(out, ": ");
            draft_add_value(out, value);
            dr_str_addc(out, '\n');
        }
    }
    return DR_OK;
}
