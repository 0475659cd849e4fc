/* SPDX-License-Identifier: Apache-2.0 */
/* How tables/ reads and changes its records. management/catalog.h makes the port. */
#pragma once

#include "base/json.h"

/* Any thread may call these. */
struct dr_catalog_port {
    void *arg;
    const char *data_dir; /* the folder that holds the catalog; NULL: there is none */
    /* The record of a sharded table, as dr_table_to_json (tables/catalog/table.h) shows it, with
     * node URLs. The caller owns it. DR_NOT_FOUND. After a restart it answers only when everything
     * agreed on is applied here (waits up to 10 s, then DR_UNREACHABLE). */
    enum dr_code (*read)(void *arg, const char *table, json_t **out, struct dr_err *err);
    /* All of them: an array. */
    enum dr_code (*list)(void *arg, json_t **out, struct dr_err *err);
    /* Proposes an entry (tables/catalog/table.h lists them) and waits until it is applied here. The
     * refusals are those of apply. DR_UNKNOWN: it may still happen; all table entries are safe to
     * repeat. */
    enum dr_code (*change)(void *arg, const json_t *entry, struct dr_err *err);
};
