/* SPDX-License-Identifier: Apache-2.0 */
/* A repository in S3. Its objects cannot grow or move. */
#pragma once

#include "archive/repository/repository.h"
#include "net/s3/s3.h"

/* Borrows `s3`, which is also the repository's `state`. Calls have the default time limit. */
struct dr_repository dr_repository_bucket(struct dr_s3 *s3);
