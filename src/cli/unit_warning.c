/* SPDX-License-Identifier: Apache-2.0 */
/* Warns about time spans given without a unit. "--hold 7" means seconds because scripts rely on it,
 * but a person may have meant days. Zero, and a name that states its unit (--archive-days), need no
 * warning. Main thread. */
#include <stdio.h>
#include <string.h>

#include "cli/cli_private.h"
#include "data/warning.h"
#include "engine/draft.h"

bool dr_cli_unit_warning(const struct dr_given *given, char *buf, size_t buf_bytes)
{
    const struct dr_option *o = given->option;
    uint64_t seconds = 0;
    if ((o->type != DR_OPT_DURATION && o->type != DR_OPT_SIGNED_DURATION) ||
        !dr_is_bare_number(given->text) || !dr_option_parse_number(o, given->text, &seconds) ||
        seconds == 0 || seconds > UINT32_MAX) {
        return false;
    }
    const unsigned n = (unsigned)seconds;
    const char *plural = n == 1 ? "" : "s";
    if (strcmp(o->name, "hold") != 0) {
        (void)snprintf(buf, buf_bytes,
                       "--%s %u means %u second%s; write %us, or another unit (m, h, d)",
                       dr_option_shown(o), n, n, plural, n);
        return true;
    }
    struct dr_zone zone;
    char until[DR_ZONE_TIME_BYTES];
    dr_zone_here(&zone);
    (void)dr_zone_time_text(&zone, dr_wall_now() + (int64_t)n * DR_SECOND_MS, until, sizeof until);
    (void)snprintf(buf, buf_bytes,
                   "--hold %u: the grace period is %u second%s, until %s; for days write %ud", n, n,
                   plural, until, n);
    return true;
}

void dr_cli_add_unit_warnings(const struct dr_cli *c, struct dr_request *r)
{
    char text[DR_UNIT_WARNING_BYTES];
    for (uint32_t i = 0; i < c->args->given_count; i++) {
        if (dr_cli_unit_warning(&c->args->given[i], text, sizeof text)) {
            dr_warn(r->warnings, DR_WARN_AMBIGUOUS_INPUT, "%s", text);
        }
    }
}

static void print_section(const json_t *section, const char *path, const char *const *key)
{
    for (; *key != NULL; key++) {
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
    static const char *const alerts[] = {"stuck", "repeat", NULL};
    static const char *const schedule[] = {"node_wait", "health_every", "leftovers_every",
                                           "clusters_every", NULL};
    static const char *const ages[] = {"leftovers", "failed", "clusters", "groups",
                                       "queue",     "state",  NULL};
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
    const bool has_plan = dr_option_find(c->command->options, "idempotency-key") != NULL;
    if (has_plan || c->command->logs_warnings) {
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
