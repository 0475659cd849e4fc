/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the columns in which a map may miss a person. Pure. */
#include "management/draft/draft_private.h"

static bool has_column_like(const json_t *table, const char *words)
{
    bool has = false;
    for (size_t i = 0; i < json_array_size(columns_of(table)); i++) {
        has = has || dr_outline_has_word(name_of(json_array_get(columns_of(table), i)), words);
    }
    return has;
}

/* "owner_id" next to "owner_type", or Django's "object_id" next to "content_type_id". */
bool draft_is_polymorphic(const json_t *table, const json_t *column)
{
    return dr_guess_type_column(table, column) != nullptr ||
           dr_guess_content_type_column(table, column) != nullptr;
}

/* Such as "order_id" without a foreign key, where the map has orders. A table that looks personal
 * and is in no map is reported as a whole. */
static bool is_loose_link(const json_t *tables, const json_t *table, const json_t *column)
{
    const bool is_id = strcasestr(name_of(column), "id") != nullptr;
    bool is_link = false;
    if (dr_guess_link(table, column) != nullptr) {
        return false;
    }
    for (size_t i = 0; !is_link && i < json_array_size(tables); i++) {
        const json_t *other = json_array_get(tables, i);
        is_link =
            dr_json_get_flag(other, "is_placed") &&
            ((is_id && dr_guess_refers_to(column, name_of(other))) ||
             (dr_guess_has_key_name(tables, table, column, other) && draft_contains_users(other)));
    }
    json_t *personal =
        is_link && !dr_json_get_flag(table, "is_placed") ? draft_personal_columns(table) : nullptr;
    is_link =
        is_link && json_array_size(personal) == 0 && !dr_guess_refers_to(column, name_of(table));
    json_decref(personal);
    return is_link;
}

const struct draft_doubt *draft_doubt_about(const json_t *outline, const json_t *table,
                                            const json_t *column)
{
    static const struct draft_doubt
        polymorphic = {"polymorphic", "may refer to a person (polymorphic reference)"},
        address = {"unsearched", "holds addresses, but no lookup searches it"},
        role = {"unsearched", "may refer to a person, but has no foreign key"},
        link = {"unsearched", "may refer to a person's row, but has no foreign key"},
        list = {"unsearched", "is a list that may name a person among others"},
        key_value = {"key_value", "may hold addresses (key-value rows)"},
        json = {"json", "may hold addresses (JSON)"};
    const bool is_owned = dr_json_get_flag(table, "is_owned");
    if (dr_json_get_flag(column, "is_searched") || dr_json_get_flag(column, "is_excused") ||
        dr_json_get_flag(column, "is_decided") || draft_is_ours(table) ||
        dr_json_get_flag(table, "is_view")) {
        return nullptr;
    }
    if (draft_is_polymorphic(table, column)) {
        return &polymorphic;
    }
    if (dr_guess_is_list(column) && dr_guess_names_a_person(column)) {
        return &list;
    }
    if (dr_guess_is_loose_role(json_object_get(outline, "tables"), table, column)) {
        return &role;
    }
    if (!is_owned && !dr_json_get_flag(column, "is_source") &&
        is_loose_link(json_object_get(outline, "tables"), table, column)) {
        return &link;
    }
    if (dr_guess_is_email(table, column)) { /* any other table is reported as a whole */
        return dr_json_get_flag(table, "is_placed") && !is_owned ? &address : nullptr;
    }
    if (!dr_guess_may_hide_values(name_of(table), column)) {
        return nullptr;
    }
    if (dr_guess_has_class(column, "json") ||
        dr_outline_has_word(name_of(column), "json payload metadata")) {
        return is_owned ? nullptr : &json;
    }
    /* The attributes of a post or an order often name somebody other than its owner. */
    return has_column_like(table, "key name attribute field property") &&
                   !(is_owned && has_column_like(table, DR_GUESS_PEOPLE))
               ? &key_value
               : nullptr;
}
