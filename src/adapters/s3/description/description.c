/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the objects of an S3 bucket. Pure. */
#include "store/description.h"

#include "adapters/s3/objects.h"
#include "store/legal_hold.h"

extern const struct dr_store_subject dr_s3_subject;
extern const struct dr_store_purge dr_s3_purge;
extern const struct rows_decoder rows_objects_decoder;

static const struct dr_store_exemption exemptions[] = {
    {"filters indexes", "objects have no fields"},
    {"nodes collections chunks epochs brakes", "a bucket shows no layout or load"},
    {"commands drops", "a purge only deletes objects"},
    {"totals", "a total would need a listing of the whole bucket"},
    {"delete-counts", "the server does not say what a delete has removed"},
    {"memory-errors", "a reply that does not fit into memory counts as a lost reply"},
    {"checked-cursors", "a cursor is a name, and a shortened name is another name"},
    {"exact-bytes", "a listing gives the size of the contents, but not of the headers"},
    {}};

const struct dr_store_description dr_s3_description = {
    .name = "s3",
    .title = "S3",
    .exemptions = exemptions,
    .holds = &(const struct dr_store_holds){"keys prefixes", .has_stable_identity = true},
    .subject = &dr_s3_subject,
    .purge = &dr_s3_purge,
    .url = {"s3", .host_is_database = true},
    .nouns = {"bucket", "BUCKET", "objects"},
    .rank = 1,
    .example_url = "s3://bucket",
    .restore = {.into_advice = "S3 has no tables; name another bucket with --url"},
    .decoder = &rows_objects_decoder,
#ifdef DROVER_S3
    .ops = dr_store_objects_ops,
#endif
};
