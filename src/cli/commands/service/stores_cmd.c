/* SPDX-License-Identifier: Apache-2.0 */
/* The command stores. Main thread. */
#include <stdio.h>

#include "base/named.h"
#include "cli/commands/service/service.h"
#include "cli/output/output.h"
#include "engine/address/address.h"
#include "engine/operation/show.h"
#include "engine/request/protect.h"
#include "store/tested.h"

static bool fill_row(void *list, uint64_t row, struct dr_str *cell)
{
    const json_t *store = json_array_get(list, row);
    const char *url = dr_json_get_text(store, "url");
    const char *error = dr_json_get_text(store, "error");
    dr_str_add(&cell[0], dr_json_get_text(store, "name"));
    dr_str_add(&cell[1], url == nullptr ? "-" : url);
    dr_str_add(&cell[2], error == nullptr ? "ok" : error);
    const json_t *untested = json_object_get(store, "untested");
    if (untested != nullptr) {
        dr_str_addf(&cell[2], ", but %s %s is newer than the tested %s",
                    dr_json_get_string(untested, "product"),
                    dr_json_get_string(untested, "version"),
                    dr_json_get_string(untested, "newest_tested"));
    }
    return true;
}

static void print_table(json_t *list)
{
    static const struct dr_column columns[] = {
        {.head = "NAME"}, {.head = "URL"}, {.head = "STATE", .is_prose = true}};
    if (json_array_size(list) == 0) {
        (void)puts("no stores; name them under \"stores\" in the configuration");
        return;
    }
    dr_cli_put_columns(columns, sizeof columns / sizeof columns[0], list, fill_row);
}

static enum dr_code note_version(json_t *store, const struct dr_store_identity *server,
                                 struct dr_err *err)
{
    const char *tested = dr_store_outgrown_version(server);
    if (tested == nullptr) {
        return DR_OK;
    }
    return dr_json_set(store, "untested",
                       json_pack("{s:s, s:s, s:s}", "product", server->product, "version",
                                 server->version, "newest_tested", tested),
                       err);
}

enum dr_code dr_cli_stores(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    size_t i;
    json_t *store;
    DR_AUTO(json) json_t *answer = dr_named_list();
    json_t *list = json_object_get(answer, "stores");
    if (list == nullptr) {
        return dr_fail_text(err);
    }
    json_array_foreach(list, i, store)
    {
        struct dr_err why = {};
        struct dr_store_identity identity = {};
        const char *name = dr_json_get_text(store, "name");
        const enum dr_code found = dr_args_has(c->args, "connect")
                                       ? dr_address_identify(name, nullptr, &identity, &why)
                                       : dr_named_check(name, &why);
        if (found != DR_OK) {
            *exit_out = (int)dr_exit_of(found, DR_AT_STORE);
        }
        DR_TRY(dr_json_set(store, "error",
                           found == DR_OK ? json_null() : dr_show_text_json(why.msg), err));
        DR_TRY(found == DR_OK ? note_version(store, &identity, err) : DR_OK);
    }
    if (dr_args_has(c->args, "connect")) {
        json_t *unmatched = dr_protect_find_unmatched(&c->config.rules.protect);
        DR_TRY(dr_json_set(answer, "unmatched_protect", unmatched, err));
        for (i = 0; !c->is_json && i < json_array_size(unmatched); i++) {
            dr_cli_say(
                c, "warning: \"%s\" under \"protect\" matches no database or table of these stores",
                json_string_value(json_array_get(unmatched, i)));
        }
    }
    if (c->is_json) {
        return dr_cli_put_json(json_incref(answer), err);
    }
    print_table(list);
    return DR_OK;
}
