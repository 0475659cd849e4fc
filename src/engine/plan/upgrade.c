/* SPDX-License-Identifier: Apache-2.0 */
/* Up to 0.4.0, a summary had its warnings only as texts: in its parts, and as lines of its scope.
 * 0.5.0 and 0.6.0 stored records, and repeated those lines. Pure. */
#include "engine/plan/upgrade.h"

#include "data/warning.h"

constexpr size_t BLOCK_BYTES = 4096;

static bool is_warning_line(const json_t *line)
{
    return dr_json_has_text(line, "label", "warning");
}

static void add_uncoded(struct dr_warnings *list, const json_t *lines)
{
    DR_JSON_EACH (line, lines) {
        const bool is_labelled = is_warning_line(line);
        const bool is_skipped = !is_labelled && dr_json_get_count(line, "steps") == 0;
        const char *text = dr_json_get_text(line, is_labelled ? "text" : "warning");
        const struct dr_warning w = {.code = is_skipped ? DR_WARN_SKIPPED : DR_WARN_OTHER,
                                     .text = text,
                                     .collection = dr_json_get_text(line, "collection"),
                                     .accept = dr_json_get_text(line, "accept")};
        if (text != nullptr) {
            dr_warnings_add(list, &w);
        }
    }
}

void dr_plan_upgrade_summary(json_t *summary)
{
    json_t *scope = json_object_get(summary, "scope");
    const json_t *parts = json_object_get(summary, "parts");
    if (json_object_get(summary, "warnings") == nullptr && (scope != nullptr || parts != nullptr)) {
        DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
        struct dr_warnings *list = dr_warnings_create(arena);
        add_uncoded(list, parts);
        add_uncoded(list, scope);
        (void)json_object_set_new(summary, "warnings", dr_warnings_to_json(list));
    }
    for (size_t i = json_array_size(scope); i-- > 0;) {
        if (is_warning_line(json_array_get(scope, i))) {
            (void)json_array_remove(scope, i);
        }
    }
}
