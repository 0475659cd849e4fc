/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which jobs can have a cold tier. Pure. */
#include "engine/request/tier.h"

#include <string.h>

#include "archive/tier/settings.h"
#include "base/words.h"
#include "store/description.h"

/* Why the job cannot have one, or NULL. */
static const char *find_obstacle(const struct dr_request *r, const json_t *job)
{
    const char *mode = dr_json_get_text(job, "mode");
    const struct dr_store_description *store = dr_store_describe(r->store_url);
    if (store == nullptr || store->sql == nullptr || store->is_internal) {
        return "a table that drover has sharded cannot have a cold tier; gather it first";
    }
    if (r->irreversible || (mode != nullptr && strcmp(mode, "rows") != 0)) {
        return "the files are written from the archive, so leave out ‹irreversible› and ‹mode›";
    }
    if (json_object_get(job, "dest") != nullptr || json_object_get(job, "dest_table") != nullptr) {
        return "rows go either to a history table or to a cold tier; leave out ‹dest›";
    }
    return nullptr;
}

enum dr_code dr_request_read_tier(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_tier_settings *settings = nullptr;
    if (!r->kind->can_tier) {
        return json_object_get(jr->object, "tier_to") == nullptr
                   ? DR_OK
                   : dr_fail(err, DR_INPUT,
                             "%s.tier_to: the kind %s cannot write a cold tier; only purges of "
                             "PostgreSQL, MariaDB, MySQL and SQLite can",
                             jr->path, r->kind_name);
    }
    (void)dr_jr_bool(jr, "allow_unencrypted_tier", false, &r->allow_unencrypted_tier);
    DR_TRY(dr_tier_read_settings(jr, r->arena, &settings, err));
    if (settings == nullptr) {
        return DR_OK;
    }
    const char *obstacle = find_obstacle(r, jr->object);
    if (obstacle != nullptr) {
        return dr_fail(err, DR_INPUT, "%s.tier_to: %s", jr->path, obstacle);
    }
    r->tier = settings;
    if (json_object_get(jr->object, "archive_days") == nullptr) {
        r->archive_days = DR_ARCHIVE_DAYS_WITH_TIER;
    }
    return DR_OK;
}

void dr_request_add_archive_time(const struct dr_request *r, const char *before_days,
                                 struct dr_str *out)
{
    if (r->archive_days == DR_ARCHIVE_DAYS_WITH_TIER) {
        dr_str_add(out, DR_WHILE_TIERED);
    } else {
        dr_str_addf(out, "%s%u day%s", before_days, r->archive_days,
                    r->archive_days == 1 ? "" : "s");
    }
}

enum dr_code dr_request_convert_tier_masks(json_t *job, struct dr_err *err)
{
    const json_t *texts = json_object_get(job, "tier_mask");
    if (!json_is_array(texts)) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *masks = json_object();
    DR_JSON_EACH (text, texts) {
        DR_TRY(dr_masks_add_option(masks, dr_or_empty(json_string_value(text)), err));
    }
    return dr_json_set(job, "tier_mask", json_incref(masks), err);
}

bool dr_request_is_relative_tier(const char *place)
{
    return place != nullptr && place[0] != '\0' && place[0] != '/' &&
           strstr(place, ":/") == nullptr;
}
