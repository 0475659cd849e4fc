/* SPDX-License-Identifier: Apache-2.0 */
/* What a plan asks of the store. Reads only. */
#pragma once

#include "adapters/mongodb/connection/connection.h"

/* --- survey.c --------------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_survey(void *impl, const char *database,
                                    const struct dr_filter *filter, struct dr_survey *survey,
                                    struct dr_err *err);
DR_MUST enum dr_code mongodb_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                                         struct dr_err *err);

/* --- outline.c -------------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_outline(void *impl, const char *database, json_t *tables,
                                     struct dr_err *err);

/* --- survey_hold.c ---------------------------------------------------------------------------- */
extern const struct dr_legal_ops mongodb_legal_ops;

/* --- survey_undo.c ---------------------------------------------------------------------------- */
/* Whether the collection may be sharded, while the login cannot see how. */
bool mongodb_may_hide_shards(struct mongodb_store *s);
DR_MUST enum dr_code mongodb_check_undo(void *impl, const struct dr_range *range,
                                        struct dr_undo_check *check, struct dr_err *err);
