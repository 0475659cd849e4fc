/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a job from the options of a kind, written as on the command line. Pure. */
#include "api/api_private.h"
#include "data/warning.h"
#include "engine/draft.h"
#include "management/access/access.h"

static enum dr_code give_value(const struct dr_option *o, const json_t *value, json_t *given,
                               struct dr_err *err)
{
    if (o->type == DR_OPT_FLAG ? !json_is_boolean(value) : !json_is_string(value)) {
        return dr_fail(err, DR_INPUT, "body.options.%s: must be %s", o->name,
                       o->type == DR_OPT_FLAG ? "true or false" : "a string");
    }
    return json_is_false(value) ? DR_OK : dr_draft_give(given, o, json_string_value(value), err);
}

static enum dr_code give_option(const struct dr_option *o, const json_t *value, json_t *given,
                                struct dr_err *err)
{
    /* An empty list is refused: leaving the option out could widen what is erased. */
    if (!o->is_many || json_array_size(value) == 0) {
        return give_value(o, value, given, err);
    }
    for (size_t i = 0; i < json_array_size(value); i++) {
        DR_TRY(give_value(o, json_array_get(value, i), given, err));
    }
    return DR_OK;
}

static enum dr_code read_options(const struct dr_form *form, const json_t *options, json_t *given,
                                 struct dr_err *err)
{
    struct dr_jr r;
    const json_t *value = nullptr;
    dr_jr_init(&r, options, "body.options", err);
    for (const struct dr_option *o = form->options; o->name != nullptr; o++) {
        if (!dr_access_is_cli_only(o) && dr_jr_any(&r, o->name, o->is_required, &value)) {
            DR_TRY(give_option(o, value, given, err));
        }
    }
    return dr_jr_finish(&r);
}

enum dr_code dr_api_read_match(const json_t *match, const json_t *selection, json_t *filter,
                               struct dr_err *err)
{
    if (json_array_size(match) == 0) {
        return dr_fail(err, DR_INPUT, "body.match: must be a list of COLUMN=VALUE, and not empty");
    }
    if (json_object_get(selection, "filter") != nullptr ||
        json_object_get(selection, "keys") != nullptr) {
        return dr_fail(err, DR_INPUT, "body.match: cannot be combined with keys or a JSON filter");
    }
    for (size_t i = 0; i < json_array_size(match); i++) {
        const char *word = json_string_value(json_array_get(match, i));
        if (word == nullptr) {
            return dr_fail(err, DR_INPUT, "body.match[%zu]: must be a string", i);
        }
        DR_TRY(dr_draft_add_match(filter, word, "a JSON filter", err));
    }
    return DR_OK;
}

void dr_api_add_unit_warnings(const char *kind_name, const json_t *options,
                              struct dr_warnings *list)
{
    char text[DR_UNIT_WARNING_BYTES];
    const struct dr_option *o =
        options != nullptr ? dr_kinds_find(kind_name)->form->options : nullptr;
    for (; o != nullptr && o->name != nullptr; o++) {
        if (dr_option_unit_warning(o, dr_json_get_string(options, o->name), text, sizeof text)) {
            dr_warn(list, DR_WARN_READ_AS, "%s", text);
        }
    }
}

static bool is_name_of(const struct dr_form *form, const json_t *name)
{
    bool is_list = dr_form_takes_list(form) && json_is_array(name);
    DR_JSON_EACH (word, name) {
        is_list &= json_is_string(word);
    }
    return is_list || json_is_string(name);
}

enum dr_code dr_api_job_of_form(const char *kind_name, const json_t *name, const json_t *options,
                                json_t **out, struct dr_err *err)
{
    const struct dr_kind *kind = dr_kinds_find(kind_name);
    if (kind == nullptr || kind->form == nullptr) {
        return dr_fail(err, DR_INPUT, "body.kind: must be one with a command in GET /kinds");
    }
    const struct dr_form *form = kind->form;
    if ((form->name_key == nullptr) != (name == nullptr)) {
        return dr_fail(err, DR_INPUT, "body.name: %s %s", kind->name,
                       name == nullptr ? "needs a name" : "takes no name");
    }
    if (name != nullptr && !is_name_of(form, name)) {
        return dr_fail(err, DR_INPUT, "body.name: must be a string%s",
                       dr_form_takes_list(form) ? ", or a list of strings" : "");
    }
    DR_AUTO(json) json_t *given = json_object();
    struct dr_draft d = {.job = json_pack("{s:s}", "kind", kind->name), .given = given};
    *out = d.job;
    DR_TRY(d.job == nullptr ? dr_fail_text(err) : read_options(form, options, d.given, err));
    DR_TRY(dr_draft_set_keys(form->options, d.given, d.job, err));
    if (name != nullptr) {
        DR_TRY(dr_json_set(d.job, form->name_key, json_deep_copy(name), err));
    }
    if (form->finish != nullptr) {
        DR_TRY(form->finish(&d, err));
    }
    return DR_OK;
}
