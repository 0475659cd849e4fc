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

struct draft_indexes draft_indexes_of(const json_t *outline)
{
    struct draft_indexes x = {};
    DR_JSON_EACH (table, json_object_get(outline, "tables")) {
        const bool is_placed = dr_json_get_flag(table, "is_placed");
        dr_guess_index_add(&x.all, table);
        if (is_placed) {
            dr_guess_index_add(&x.placed, table);
        }
        if (is_placed && draft_contains_users(table)) {
            dr_guess_index_add(&x.people, table);
        }
    }
    return x;
}

void draft_indexes_fini(struct draft_indexes *x)
{
    dr_guess_index_fini(&x->all);
    dr_guess_index_fini(&x->placed);
    dr_guess_index_fini(&x->people);
}

static bool has_key_name_of_people(const struct draft_indexes *x, const json_t *table,
                                   const json_t *column)
{
    const bool is_own_key = dr_guess_is_key(table, name_of(column));
    DR_JSON_EACH (people,
                  is_own_key ? nullptr : dr_guess_tables_with_key(&x->people, name_of(column))) {
        if (dr_guess_has_key_name(&x->all, table, column, people)) {
            return true;
        }
    }
    return false;
}

/* Such as "order_id" without a foreign key, where the map has orders. A table that looks personal
 * and is in no map is reported as a whole. */
static bool is_loose_link(const struct draft_indexes *x, const json_t *table, const json_t *column)
{
    if (dr_guess_link(table, column) != nullptr) {
        return false;
    }
    const bool is_id = strcasestr(name_of(column), "id") != nullptr;
    bool is_link = (is_id && dr_guess_refers_to_any(&x->placed, column)) ||
                   has_key_name_of_people(x, table, column);
    json_t *personal =
        is_link && !dr_json_get_flag(table, "is_placed") ? draft_personal_columns(table) : nullptr;
    is_link =
        is_link && json_array_size(personal) == 0 && !dr_guess_refers_to(column, name_of(table));
    json_decref(personal);
    return is_link;
}

const struct draft_doubt *draft_doubt_about(const struct draft_indexes *x, const json_t *table,
                                            const json_t *column)
{
    static const struct draft_doubt
        polymorphic = {"polymorphic", .text = "may refer to a person (polymorphic reference)"},
        address = {"unsearched", .text = "holds addresses, but no lookup searches it"},
        role = {"unsearched", .text = "may refer to a person, but has no foreign key"},
        link = {"unsearched", .text = "may refer to a person's row, but has no foreign key"},
        list = {"unsearched", .text = "is a list that may name a person among others"},
        key_value = {"key_value", "may hold addresses (key-value rows)", .is_searched = true},
        json = {"json", "may hold addresses (JSON)", .is_searched = true};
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
    if (dr_guess_is_loose_role(&x->all, table, column)) {
        return &role;
    }
    if (!is_owned && !dr_json_get_flag(column, "is_source") && is_loose_link(x, table, column)) {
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
