/* SPDX-License-Identifier: Apache-2.0 */
/* Answers the calls of Qdrant that drover does not have, in the form that its clients read. */
#include <fnmatch.h>
#include <stdio.h>

#include "api/rest_private.h"

static const struct {
    const char *pattern, *feature;
} missing[] = {
    {"/collections/*/points/search*", "search"},
    {"/collections/*/points/query*", "queries"},
    {"/collections/*/points/recommend*", "recommendations"},
    {"/collections/*/points/discover*", "discovery"},
    {"/collections/*/facet", "facets"},
    {"/collections/*/snapshot*", "snapshots"},
    {"/collections/*/vectors/*", "adding or removing vector names"},
    {"/collections/*/optimizations", "optimizers"},
    {"/snapshots*", "snapshots"},
    {"/telemetry", "telemetry"},
    {"/cluster/telemetry", "telemetry"},
    {"/issues", "issue reports"},
    {"/locks", "locks"},
};

bool dr_rest_refuse_missing(struct dr_call *c, const char *path)
{
    for (size_t i = 0; i < sizeof missing / sizeof missing[0]; i++) {
        if (fnmatch(missing[i].pattern, path, 0) == 0) {
            char text[DR_CATALOG_API_TEXT_BYTES];
            (void)snprintf(text, sizeof text,
                           "Not implemented: drover does not support %s; it stores points and "
                           "finds them by id (see docs/guides/collections.md)",
                           missing[i].feature);
            dr_rest_fail(c, MHD_HTTP_NOT_IMPLEMENTED, text);
            return true;
        }
    }
    return false;
}
