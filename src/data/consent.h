/* SPDX-License-Identifier: Apache-2.0 */
/* Refusals that one key of the job lifts. A guard names that key in its error, so that
 * engine/job/refusals.h can find out what else would be refused. Pure. */
#pragma once

#include "base/err.h"

enum dr_consent {
    DR_CONSENT_NONE,
    DR_CONSENT_CHILDREN,
    DR_CONSENT_TRIGGERS,
    DR_CONSENT_SCAN,
    DR_CONSENT_REPEATED_SCAN, /* the survey would scan too, so nothing is planned without it */
    DR_CONSENT_NO_KEY,
    DR_CONSENT_ALL,
    DR_CONSENT_ROW_SECURITY,
    DR_CONSENT_MISFITS,
    DR_CONSENT_UNDO_WITHOUT_TRIGGERS,
    DR_CONSENT_UNENCRYPTED_TIER,
    /* The request's warnings list it all. Their `accept` is a name for the job's "accept", or ""
     * for what must be settled in the database, or NULL for a mere warning. */
    DR_CONSENT_LISTED,
    DR_CONSENT_COUNT
};

/* Marks the error that a guard has just set, and returns `code`. `err` may be NULL. */
static inline enum dr_code dr_needs_consent(struct dr_err *err, enum dr_consent consent,
                                            enum dr_code code)
{
    if (err != nullptr) {
        err->consent = consent;
    }
    return code;
}

/* Like dr_fail with DR_REFUSED. */
#define DR_REFUSE_WITHOUT(consent, err, ...)                                                       \
    dr_needs_consent(err, consent, dr_fail(err, DR_REFUSED, __VA_ARGS__))
