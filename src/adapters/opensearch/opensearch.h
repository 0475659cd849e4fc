/* SPDX-License-Identifier: Apache-2.0 */
/* What the adapter of OpenSearch and Elasticsearch shares with its description. Any thread. */
#pragma once

#include <fnmatch.h>

#include "base/json_form.h"
#include "base/url.h"
#include "store/store.h"

#define DR_OPENSEARCH_ENCODING "opensearch-hit"
/* Before the index in the node of a step that drops it. No index has a colon in its name. */
#define DR_OPENSEARCH_WHOLE "whole:"
/* A clause of an erasure, which person.c turns into what each index's mapping can answer:
 * {"field", "values": [TEXT], "ignores_case"}. */
#define DR_OPENSEARCH_EQUALS "drover_equals"
/* The whole query of its second search, for candidates.c:
 * {"groups": [{"fields": [PATH], "values": {TEXT: a part of it, or null for an id} or null,
 * "needs_all": whether all documents are to be read anyway}]}. */
#define DR_OPENSEARCH_CONTAINS "drover_contains"

/* The loss that leaves nothing to archive. */
#define DR_OPENSEARCH_NO_SOURCE "its _source is disabled"

/* The command of a step or cleanup: {"index", "uuid", "lock": see lock.c, "is_on"}. */
#define DR_OPENSEARCH_LOCK_FORM "{'index': %s, 'uuid': %s, 'lock': %j, 'is_on': %b}"

const struct dr_store_ops *dr_store_opensearch_ops(void);

/* Whether an expression such as "logs-*,-logs-audit" includes the name. */
static inline bool dr_opensearch_names(const char *expression, const char *name)
{
    bool is_named = false;
    for (struct dr_url_part rest = {expression, strlen(expression)};
         name != nullptr && rest.len > 0;) {
        const struct dr_url_part part = dr_url_next(&rest, ',');
        const bool excludes = part.at[0] == '-';
        DR_AUTO(free) char *text = dr_strndup(part.at + excludes, part.len - excludes);
        if (strchr(text, '*') != nullptr ? fnmatch(text, name, 0) == 0 : strcmp(text, name) == 0) {
            is_named = !excludes;
        }
    }
    return is_named;
}
