/* SPDX-License-Identifier: Apache-2.0 */
/* In $expr a missing field is less than every value, so {$lt: ["$at", date]} also selects the
 * documents without "at". The plan says how many they are. Reads only. */
#include <string.h>

#include "adapters/mongodb/survey/survey_private.h"
#include "data/decision.h"
#include "data/warning.h"

constexpr int FIELDS_MAX = 8;
constexpr int DEPTH_MAX = 64;

struct fields {
    uint32_t count;
    const char *name[FIELDS_MAX]; /* borrowed from the query */
    bool is_tested[FIELDS_MAX];   /* the expression asks for its $type, as that of a mask does */
};

static void note_path(struct fields *f, const char *path, bool is_tested)
{
    uint32_t i = 0;
    while (i < f->count && strcmp(f->name[i], path) != 0) {
        i++;
    }
    if (i < FIELDS_MAX) {
        f->count += i == f->count;
        f->name[i] = path;
        f->is_tested[i] |= is_tested;
    }
}

static void find_paths(bson_iter_t *it, bool is_in_expr, unsigned depth, struct fields *f)
{
    while (depth < DEPTH_MAX && bson_iter_next(it)) {
        bson_iter_t child;
        const char *key = bson_iter_key(it);
        const char *text = BSON_ITER_HOLDS_UTF8(it) ? bson_iter_utf8(it, nullptr) : "";
        if (strcmp(key, "$literal") == 0) {
            continue;
        }
        if (is_in_expr && text[0] == '$' && text[1] != '$' && text[1] != '\0') {
            note_path(f, text + 1, strcmp(key, "$type") == 0);
        } else if ((BSON_ITER_HOLDS_DOCUMENT(it) || BSON_ITER_HOLDS_ARRAY(it)) &&
                   bson_iter_recurse(it, &child)) {
            find_paths(&child, is_in_expr || strcmp(key, "$expr") == 0, depth + 1, f);
        }
    }
}

enum dr_code mongodb_warn_of_missing(struct mongodb_store *s,
                                     const struct mongodb_count_request *request,
                                     struct dr_warnings *warnings, struct dr_err *err)
{
    struct fields f = {};
    bson_iter_t it;
    if (bson_iter_init(&it, request->query)) {
        find_paths(&it, false, 0, &f);
    }
    for (uint32_t i = 0; i < f.count; i++) {
        if (f.is_tested[i]) {
            continue;
        }
        char number[32];
        struct mongodb_use use = {};
        struct mongodb_count_request lacking = *request;
        DR_AUTO(bson)
        bson_t *query = BCON_NEW("$and", "[", BCON_DOCUMENT(request->query), "{", f.name[i], "{",
                                 "$exists", BCON_BOOL(false), "}", "}", "]");
        lacking.query = query;
        DR_TRY(mongodb_use_choose(s, &lacking, &use, err));
        if (use.matched > 0) {
            dr_require_decision(
                warnings, DR_LOSS_SELECTS_MORE, "missing-field", f.name[i],
                "$expr also selects documents that lack %s: %s%s; require {$exists: true} "
                "to keep them",
                f.name[i], use.sampled > 0 ? "about " : "",
                dr_human_count(use.matched, number, sizeof number));
        }
    }
    return DR_OK;
}
