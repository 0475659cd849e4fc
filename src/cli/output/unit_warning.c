/* SPDX-License-Identifier: Apache-2.0 */
/* Warns about time spans that options or the configuration give without a unit. Main thread. */
#include "cli/output/output.h"
#include "data/warning.h"
#include "engine/draft.h"

bool dr_cli_unit_warning(const struct dr_given *given, char *buf, size_t buf_bytes)
{
    return dr_option_unit_warning(given->option, given->text, buf, buf_bytes);
}

void dr_cli_add_unit_warnings(const struct dr_cli *c, struct dr_request *r)
{
    char text[DR_UNIT_WARNING_BYTES];
    for (uint32_t i = 0; i < c->args->given_count; i++) {
        if (dr_cli_unit_warning(&c->args->given[i], text, sizeof text)) {
            dr_warn(r->warnings, DR_WARN_READ_AS, "%s", text);
        }
    }
}

static void print_section(const json_t *section, const char *path, const char *const *key)
{
    for (; *key != nullptr; key++) {
        const json_t *value = json_object_get(section, *key);
        if (json_number_value(value) > 0 || dr_is_bare_number(json_string_value(value))) {
            dr_cli_warn("%s.%s in the configuration has no unit and means seconds; "
                        "write it like \"90s\" or \"7d\"",
                        path, *key);
        }
    }
}

static void print_config(const json_t *config)
{
    static const char *const alerts[] = {"stuck", "repeat", nullptr};
    static const char *const schedule[] = {"node_wait", "health_every", "leftovers_every",
                                           "clusters_every", nullptr};
    static const char *const ages[] = {"leftovers", "failed", "clusters", "groups",
                                       "queue",     "state",  nullptr};
    print_section(json_object_get(config, "alerts"), "alerts", alerts);
    print_section(json_object_get(config, "tend"), "tend", schedule);
    print_section(json_object_get(json_object_get(config, "tend"), "ages"), "tend.ages", ages);
    print_section(json_object_get(config, "maintenance"), "maintenance", schedule);
    print_section(json_object_get(json_object_get(config, "maintenance"), "ages"),
                  "maintenance.ages", ages);
}

void dr_cli_print_unit_warnings(const struct dr_cli *c)
{
    char text[DR_UNIT_WARNING_BYTES];
    const bool has_plan = dr_option_find(c->command->options, "idempotency-key") != nullptr;
    if (has_plan || c->command->logs_warnings || dr_command_is(c->command, "help")) {
        return;
    }
    for (uint32_t i = 0; i < c->args->given_count; i++) {
        if (dr_cli_unit_warning(&c->args->given[i], text, sizeof text)) {
            dr_cli_warn("%s", text);
        }
    }
    if (dr_command_is(c->command, "serve") || dr_command_is(c->command, "alerts check")) {
        print_config(c->config.json);
    }
}
