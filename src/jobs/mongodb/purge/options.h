/* SPDX-License-Identifier: Apache-2.0 */
/* The rows that "mongodb.purge" and "mongodb.mask" share. */
#pragma once

#include "engine/option_shared.h"
#include "engine/request/age.h"

/* clang-format off */
#define DR_OPTIONS_MONGODB_TARGET \
    {"url", "URL", "the server, replica set or router: mongodb://host:27017", DR_OPT_TEXT, \
     .key = "store", .is_required = true, .is_url = true}, \
    {"database", "NAME", "the database", DR_OPT_TEXT, .key = "database", .is_required = true, \
     .shown = 1, .traits = DR_KEY_TARGET}, \
    {"collection", "NAME", "the collection; repeat it, or - for standard input", DR_OPT_NAME, \
     .key = "collections", .is_many = true, .shown = 2, .traits = DR_KEY_PLAIN | DR_KEY_NAMES, \
     .safe_edit = DR_EDIT_FEWER_ITEMS}

#define DR_OPTIONS_MONGODB_SELECTION \
    {"tenant", "FIELD=VALUE", "one customer, in every collection that has the field", \
     .type = DR_OPT_TEXT}, \
    {"filter", "QUERY", "only documents that match; needs one --collection", DR_OPT_QUERY, \
     .key = "filter", .shown = 5, .traits = DR_KEY_SELECTS, .safe_edit = DR_EDIT_MORE_MEMBERS}, \
    {"write-concern", "JSON", "default {\"w\": \"majority\", \"j\": true}", .type = DR_OPT_JSON}, \
    {"stop-balancer", nullptr, "turn off balancing of the collections while the job runs", \
     DR_OPT_FLAG, .key = "stop_balancer", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_ANY}, \
    {"temp-index", nullptr, "make an index for the selection and remove it afterwards", \
     DR_OPT_FLAG, .key = "temp_index", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_ANY}, \
    {"allow-all", nullptr, "allow a selection that matches every document", DR_OPT_FLAG, \
     .key = "whole_collection"}
/* clang-format on */

extern const struct dr_form dr_mongodb_purge_form;
extern const struct dr_option dr_mongodb_purge_keys[];
