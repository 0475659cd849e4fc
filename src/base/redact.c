/* SPDX-License-Identifier: Apache-2.0 */
/* Withholds texts that may quote rows. Any thread. */
#include "base/redact.h"

#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#include "base/str.h"

static const char placeholder[] = "[withheld: may quote rows]";
static atomic_bool is_redacting;

void dr_redact_begin(void)
{
    atomic_store(&is_redacting, true);
}

const char *dr_redact(const char *text)
{
    if (!atomic_load(&is_redacting) || text == nullptr || text[0] == '\0') {
        return text == nullptr ? "" : text;
    }
    return placeholder;
}

static bool has_placeholder(const struct dr_err *err)
{
    return err != nullptr && strstr(err->msg, placeholder) != nullptr;
}

static bool has_text(const struct dr_err_withheld *withheld)
{
    return withheld != nullptr && withheld->text[0] != '\0';
}

enum dr_code dr_withhold(struct dr_err *err, const char *text, enum dr_code code)
{
    if (dr_redact(text) == placeholder && has_placeholder(err)) {
        dr_copy_text(err->withheld.text, sizeof err->withheld.text, text);
        err->withheld.thread_id = gettid();
    }
    return code;
}

const struct dr_err_withheld *dr_withheld_copy(const struct dr_err_withheld *withheld,
                                               struct dr_arena *arena)
{
    return has_text(withheld) ? dr_arena_memdup(arena, withheld, sizeof *withheld) : nullptr;
}

enum dr_code dr_withhold_from(struct dr_err *err, const struct dr_err_withheld *cause,
                              enum dr_code code)
{
    if (has_text(cause) && has_placeholder(err) && !has_text(&err->withheld)) {
        err->withheld = *cause;
    }
    return code;
}

bool dr_redact_reveal(struct dr_err *err)
{
    if (!has_text(&err->withheld) || err->withheld.thread_id != gettid()) {
        return false;
    }
    const char *at = strstr(err->msg, placeholder);
    if (at == nullptr) {
        return false;
    }
    const struct dr_err_place place = err->place;
    const struct dr_cited_keys cited = err->cited;
    (void)dr_fail(err, err->code, "%.*s%s%s", (int)(at - err->msg), err->msg, err->withheld.text,
                  at + strlen(placeholder));
    err->place = place;
    err->cited = cited;
    return true;
}
