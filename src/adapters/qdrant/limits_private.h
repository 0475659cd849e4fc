/* SPDX-License-Identifier: Apache-2.0 */
/* Between client.c, which sends calls as they are, and limits.c, which fits them to the server. */
#pragma once

#include "adapters/qdrant/client.h"

/* Like dr_qdrant_send_all, but `out` must not be NULL. */
DR_MUST enum dr_code qdrant_send_plainly(struct dr_qdrant *q, const struct dr_qdrant_call *calls,
                                         size_t count, struct dr_qdrant_answer *out,
                                         struct dr_err *err);
const char *qdrant_address(const struct dr_qdrant *q);

struct qdrant_limits {      /* 0: none */
    uint64_t per_minute[2]; /* points read, and written */
    uint64_t points, bytes; /* of a request */
    uint64_t page_points;
    uint64_t conditions;   /* of a filter */
    uint64_t paced_points; /* take about two seconds under the rates */
};
/* Takes them from the result of GET /collections/NAME, and keeps them for all clients. */
struct qdrant_limits qdrant_note_limits(const struct dr_qdrant *q, const char *name,
                                        const json_t *info);
/* Asks the server unless they are recent. */
struct qdrant_limits qdrant_limits_of(struct dr_qdrant *q, const char *name);
