/* SPDX-License-Identifier: Apache-2.0 */
/* GET /kinds and /stores, and POST /stores/tables: what a job may name. Runs in the connection's
 * thread. */
#include "api/api_private.h"
#include "base/json_build.h"
#include "base/named.h"
#include "engine/request/paths.h"
#include "management/access/access.h"
#include "sql/table/outline.h"

static const char *const type_names[] = {
    [DR_OPT_FLAG] = "flag",        [DR_OPT_TEXT] = "text",
    [DR_OPT_NAME] = "text",        [DR_OPT_JSON] = "json",
    [DR_OPT_U64] = "count",        [DR_OPT_SIZE] = "size",
    [DR_OPT_I64] = "integer",      [DR_OPT_REAL] = "number",
    [DR_OPT_DURATION] = "seconds", [DR_OPT_SIGNED_DURATION] = "seconds",
    [DR_OPT_DAYS] = "days",        [DR_OPT_MS] = "milliseconds",
    [DR_OPT_QUERY] = "json",
};

static json_t *command_json(const struct dr_form *form)
{
    json_t *options = json_array();
    for (const struct dr_option *o = form->options; o->name != nullptr; o++) {
        if (o->is_hidden) {
            continue;
        }
        json_t *one =
            json_pack("{s:s, s:s?, s:s, s:b, s:b, s:s, s:s?, s:b, s:b}", "name", o->name, "key",
                      o->key, "type", type_names[o->type], "required", o->is_required, "repeatable",
                      o->is_many, "help", o->help, "placeholder", o->value, "cli_only",
                      dr_access_is_cli_only(o), "common", dr_option_rank_of(o) == DR_OPTION_COMMON);
        dr_json_put(&one, "label", json_string(o->name));
        dr_json_put(&one, "listed", json_true());
        dr_json_put(&one, "required_unless_sharded", json_boolean(o->is_required_unless_sharded));
        dr_json_push(&options, one);
    }
    return json_pack("{s:s, s:s, s:s, s:s?, s:b, s:b, s:o}", "name", form->command, "label",
                     form->command, "help", form->help, "name_key", form->name_key, "takes_list",
                     dr_form_takes_list(form), "takes_match", dr_form_takes_match(form), "options",
                     options);
}

static json_t *kind_json(const struct dr_kind *kind)
{
    const struct dr_kind_words *say = &kind->say;
    const struct dr_form_route *r = dr_kind_route(kind);
    json_t *words = json_pack("{s:s, s:s, s:s, s:s}", "verb", say->verb, "does", say->does, "done",
                              say->done, "items", say->items);
    json_t *command = kind->form != nullptr ? command_json(kind->form) : json_null();
    json_t *route = r != nullptr ? json_sprintf("%s %s", r->method, r->path) : json_null();
    return json_pack("{s:s, s:s, s:o, s:o, s:o, s:b}", "name", kind->name, "summary", kind->summary,
                     "words", words, "command", command, "route", route, "has_sample",
                     kind->runner == nullptr || kind->sample != nullptr);
}

enum dr_code dr_api_kinds(struct dr_call *c, struct dr_err *err)
{
    const struct dr_kind *kind;
    DR_AUTO(json) json_t *list = json_array();
    for (size_t i = 0; (kind = dr_kinds_at(i)) != nullptr; i++) {
        DR_TRY(dr_json_add(list, kind_json(kind), err));
    }
    c->status = MHD_HTTP_OK;
    c->reply = json_pack("{s:O}", "kinds", list);
    return DR_OK;
}

enum dr_code dr_api_stores(struct dr_call *c, struct dr_err *err)
{
    c->status = MHD_HTTP_OK;
    c->reply = dr_named_list();
    return c->reply == nullptr ? dr_fail_text(err) : DR_OK;
}

/* The URL may have a password, so it comes in the body. Listings have their own limit, so that a
 * store that hangs cannot keep jobs from being planned. */
enum dr_code dr_api_store_tables(struct dr_call *c, struct dr_err *err)
{
    struct dr_jr r;
    const char *store = nullptr, *database = "", *table = "";
    dr_jr_init(&r, c->json, "body", err);
    (void)dr_jr_string(&r, "store", true, &store);
    (void)dr_jr_string(&r, "database", false, &database);
    (void)dr_jr_string(&r, "table", false, &table);
    DR_TRY(dr_jr_finish(&r));
    DR_TRY(dr_job_resolve_paths(c->json, err));
    store = dr_json_get_string(c->json, "store");
    enum dr_code rc;
    if (atomic_fetch_add(&c->api->listings, 1) < DR_API_LISTINGS_MAX) {
        c->error_source = DR_AT_STORE;
        rc = dr_outline_list(store, database, table, &c->reply, err);
    } else {
        rc = dr_fail(err, DR_BUSY, "%d requests are already listing tables; try again later",
                     DR_API_LISTINGS_MAX);
    }
    (void)atomic_fetch_sub(&c->api->listings, 1);
    return rc;
}
