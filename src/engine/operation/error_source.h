/* SPDX-License-Identifier: Apache-2.0 */
/* Where a call failed. Exit codes and HTTP statuses depend on both this and the result code. */
#pragma once

enum dr_error_source {
    DR_AT_NOTHING, /* arguments, the job, pure code */
    DR_AT_DATA,    /* the data folder and its queue */
    DR_AT_STORE,   /* the database */
    DR_AT_ARCHIVE, /* segment files in the data folder */
};

/* The values of the header Drover-Place, in the order of enum dr_error_source. */
#define DR_ERROR_SOURCE_NAMES "request", "state", "store", "archive"
