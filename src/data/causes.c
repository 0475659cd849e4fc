/* SPDX-License-Identifier: Apache-2.0 */
/* Implements causes.h. Pure. */
#include "data/causes.h"

#include <string.h>

#include "base/redact.h"
#include "data/consent.h"

struct dr_causes {
    struct dr_arena *arena;
    struct dr_refusal_cause *first;
};

struct dr_causes *dr_causes_create(struct dr_arena *arena)
{
    return dr_arena_memdup(arena, &(struct dr_causes){.arena = arena}, sizeof(struct dr_causes));
}

const struct dr_refusal_cause *dr_causes_first(const struct dr_causes *causes)
{
    return causes == nullptr ? nullptr : causes->first;
}

static const char *copy_text(struct dr_causes *causes, const char *prefix, const char *text)
{
    return prefix == nullptr ? dr_arena_strdup(causes->arena, text)
                             : dr_arena_printf(causes->arena, "%s: %s", prefix, text);
}

static void append(struct dr_causes *causes, struct dr_refusal_cause cause, const char *prefix)
{
    struct dr_refusal_cause **end = &causes->first;
    cause.next = nullptr;
    cause.message = copy_text(causes, prefix, cause.message);
    cause.brief = cause.brief == nullptr ? cause.message : copy_text(causes, prefix, cause.brief);
    for (; *end != nullptr; end = &(*end)->next) {
        if (strcmp((*end)->message, cause.message) == 0) {
            return;
        }
    }
    cause.withheld = dr_withheld_copy(cause.withheld, causes->arena);
    *end = dr_arena_memdup(causes->arena, &cause, sizeof cause);
}

void dr_causes_add(struct dr_causes *causes, const struct dr_err *why, const char *brief)
{
    if (causes == nullptr) {
        return;
    }
    const struct dr_refusal_cause cause = {
        .code = why->code,
        .consent = why->consent,
        .message = why->msg,
        .brief = brief,
        .cited = why->cited,
        .withheld = &why->withheld,
    };
    append(causes, cause, nullptr);
}

void dr_causes_add_from(struct dr_causes *causes, const struct dr_refusal_cause *from,
                        const char *prefix)
{
    for (; causes != nullptr && from != nullptr; from = from->next) {
        append(causes, *from, prefix);
    }
}

bool dr_causes_can_defer(const struct dr_err *why)
{
    return why->code == DR_REFUSED || why->code == DR_DENIED || why->consent != DR_CONSENT_NONE;
}

enum dr_code dr_causes_defer(struct dr_causes *causes, enum dr_code rc, struct dr_err *err)
{
    if (rc == DR_OK || causes == nullptr || err == nullptr) {
        return rc;
    }
    if (err->code != rc || !dr_causes_can_defer(err)) {
        return causes->first == nullptr ? rc : dr_causes_raise(causes, err);
    }
    dr_causes_add(causes, err, nullptr);
    dr_err_clear(err);
    return DR_OK;
}

enum dr_code dr_causes_raise(const struct dr_causes *causes, struct dr_err *err)
{
    const struct dr_refusal_cause *first = dr_causes_first(causes);
    if (first == nullptr) {
        return DR_OK;
    }
    (void)dr_fail(err, first->code, "%s", first->message);
    if (err != nullptr) {
        err->cited = first->cited;
    }
    (void)dr_withhold_from(err, first->withheld, first->code);
    return dr_needs_consent(err, first->consent, first->code);
}
