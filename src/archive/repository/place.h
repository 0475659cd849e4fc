/* SPDX-License-Identifier: Apache-2.0 */
/* Names an archive, or one of its segments, in a repository. */
#pragma once

#include "archive/repository/repository.h"

constexpr size_t DR_ARCHIVE_ID_BYTES = 33;

/* Whose segment it is, and where. May be copied, for example to name a sibling step. */
struct dr_archive_location {
    struct dr_repository repository;
    char installation[DR_ARCHIVE_ID_BYTES];
    char op_uid[DR_ARCHIVE_ID_BYTES]; /* "" for an operation that version 0.2 or before stored */
    int64_t op_id;
    int64_t step_id; /* not used by calls about a whole operation */
    /* An imported archive keeps the numbers that it was written with. All calls translate them. */
    int64_t written_op_id; /* 0: op_id */
    int64_t step_shift;    /* a step's id less the number of its segment */
};
