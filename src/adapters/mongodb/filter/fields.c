/* SPDX-License-Identifier: Apache-2.0 */
/* Notices that a legal hold has lost a field, as after a $rename. Its filter would then select
 * nothing, without an error. Runs on the handle's thread. */
#include "adapters/mongodb/filter/filter.h"
#include "base/words.h"

/* Whether a document has the field. With NULL: whether there is any. */
static enum dr_code find_field(struct mongodb_store *s, const char *database,
                               const char *collection, const char *field, bool *has_out,
                               struct dr_err *err)
{
    const bson_t *found = nullptr;
    DR_AUTO(bson)
    bson_t *query =
        field == nullptr ? bson_new() : BCON_NEW(field, "{", "$exists", BCON_BOOL(true), "}");
    DR_AUTO(bson)
    bson_t *options =
        BCON_NEW("limit", BCON_INT32(1), "projection", "{", "_id", BCON_INT32(1), "}");
    mongoc_cursor_t *cursor = mongodb_find(s->client, database, collection, query, options);
    *has_out = mongoc_cursor_next(cursor, &found);
    return mongodb_cursor_end(s, cursor, DR_OK, "look for the field of a legal hold", err);
}

// NOLINTNEXTLINE(misc-no-recursion)
static enum dr_code record_fields(struct mongodb_store *s, struct dr_legal_hold *hold,
                                  const json_t *filter, struct dr_err *err)
{
    DR_JSON_MEMBERS (key, value, filter) {
        bool is_used = false;
        if (dr_is_listed(key, "$and $or $nor")) {
            DR_JSON_EACH (term, value) {
                DR_TRY(record_fields(s, hold, term, err));
            }
        } else if (key[0] != '$') {
            DR_TRY(find_field(s, hold->database, hold->table, key, &is_used, err));
        }
        if (is_used) {
            dr_legal_list_add(&hold->columns, key);
        }
    }
    return DR_OK;
}

enum dr_code mongodb_legal_record_fields(struct mongodb_store *s, struct dr_legal_hold *hold,
                                         struct dr_err *err)
{
    DR_AUTO(json) json_t *filter = json_loads(dr_or_empty(hold->filter), 0, nullptr);
    hold->columns.arena = hold->arena;
    return record_fields(s, hold, filter, err);
}

enum dr_code mongodb_legal_check_fields(struct mongodb_store *s, const struct dr_legal_hold *hold,
                                        const char *collection, struct dr_err *err)
{
    for (size_t i = 0; i < hold->columns.count; i++) {
        bool has_field = false;
        bool has_documents = false;
        DR_TRY(find_field(s, hold->database, collection, hold->columns.text[i], &has_field, err));
        if (!has_field) {
            DR_TRY(find_field(s, hold->database, collection, nullptr, &has_documents, err));
        }
        if (has_documents) {
            return dr_legal_fail_lost_field(hold, hold->columns.text[i], err);
        }
    }
    return DR_OK;
}
