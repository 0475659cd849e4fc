/* SPDX-License-Identifier: Apache-2.0 */
/* Collects what is to be said about many indices, so that each sentence is said once. Sends
 * nothing.
 *
 * The notes are {SENTENCE: {"code", "indices": {NAME: true}, "documents"}}. */
#include <stdarg.h>

#include "adapters/opensearch/opensearch_private.h"

constexpr int NAMED_MAX = 8;
constexpr size_t SENTENCE_BYTES = 600;

json_t *search_note(json_t *notes, const char *index, enum dr_warning_code code, const char *form,
                    ...)
{
    char sentence[SENTENCE_BYTES];
    va_list args;
    if (notes == nullptr) {
        return nullptr;
    }
    va_start(args, form);
    (void)vsnprintf(sentence, sizeof sentence, form, args);
    va_end(args);
    if (json_object_get(notes, sentence) == nullptr) {
        (void)json_object_set_new_nocheck(
            notes, sentence,
            json_pack("{s:i, s:{}, s:i}", "code", (int)code, "indices", "documents", 0));
    }
    json_t *note = json_object_get(notes, sentence);
    (void)json_object_set(json_object_get(note, "indices"), index, json_true());
    return note;
}

const char *search_print_note(struct search_store *s, const char *sentence, const json_t *note)
{
    const json_t *indices = json_object_get(note, "indices");
    const uint64_t documents = dr_json_get_count(note, "documents");
    DR_AUTO(str) struct dr_str text = {};
    size_t named = 0;
    DR_JSON_MEMBERS (name, ignored, indices) {
        if (named == NAMED_MAX) {
            dr_str_addf(&text, " and %zu more", json_object_size(indices) - named);
            break;
        }
        dr_str_addf(&text, "%s%s", named > 0 ? ", " : "", name);
        named++;
    }
    if (documents > 0) {
        dr_str_addf(&text, " (%" PRIu64 " document%s)", documents, documents == 1 ? "" : "s");
    }
    return dr_arena_printf(s->arena, "%s: %s", dr_str_text(&text), sentence);
}
