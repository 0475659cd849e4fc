/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "qdrant.purge": the points of one collection that a filter selects. The job is the
 * adapter's spec (adapters/qdrant/qdrant_store.h). */
#pragma once

#include "engine/request/request.h"

struct dr_qdrant_purge {
    const char *collection;
    const char *resolved;   /* after the survey: the collection behind an alias, or else the same */
    const char *index_type; /* after the survey: of a payload index for the age */
    const char *other_fields; /* with lacks_field: the end of its warning */
    bool lacks_field;         /* after the survey: no point has a value to take the age from */
};

enum dr_code dr_qdrant_purge_survey(const struct dr_request *r, struct dr_store *store,
                                    struct dr_survey **out, struct dr_err *err);
