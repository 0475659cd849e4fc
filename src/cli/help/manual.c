/* SPDX-License-Identifier: Apache-2.0 */
/* Writes manual pages from the command table and examples.txt. Pure. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/version.h"
#include "cli/help/examples.h"
#include "cli/help/help.h"
#include "cli/help/tasks.h"
#include "cli/invocation/exits.h"

static const struct {
    int number;
    const char *text;
} exit_codes[] = {
#define X(name, number, text) {number, text},
    DR_EXIT_MAP(X)
#undef X
};

static const struct {
    const char *name;
    const char *text;
} files[] = {
    {"DIR/queue.db", "SQLite database of operations, steps and the audit log"},
    {"DIR/owner.token", "the token of a daemon that was started without --tokens"},
    {"DIR/owner.lock", "locked by the process that owns the folder, and contains its name"},
    {"DIR/commands.lock", "shows which of the commands that share the folder are alive"},
    {"DIR/turn.lock", "locked by a check, cleanup or dry run, for which other commands wait"},
    {"DIR/archive/op-N/", "what operation N deleted, a checksummed segment per step"},
    {"DIR/cluster/", "the catalog of drover serve: Raft log, snapshots, collections"},
    {"DIR/drover.json", "configuration, unless --config names another file; or drover.yaml"},
};

static const struct {
    const char *name;
    const char *text;
} environment[] = {
    {"DROVER_DATA", "the data folder when --data is not given"},
    {"DROVER_CONFIG", "the configuration file when --config is not given"},
    {"DROVER_POLICIES", "the policy file when --policies is not given"},
    {"DROVER_STATE", "the database of shared state when --state is not given"},
    {"DROVER_KEY_FILE", "the secret keys of encrypted archives when --key-file is not given"},
    {"DROVER_MASK_KEY_FILE", "a file with the secret of the mask hash, instead of drover's own"},
    {"DROVER_ARCHIVE", "the bucket for archives when --archive is not given"},
    {"DROVER_SERVER", "the daemon that runs commands, unless --server, --data or --state is given"},
    {"DROVER_TOKEN", "the token for a daemon when --token-file is not given"},
    {"DROVER_ALLOW_PLAIN_HTTP", "1 is the same as --allow-plain-http"},
    {"DROVER_CA_FILE", "the certificate authorities to trust for an https:// daemon"},
    {"DROVER_RAFT_SECRET", "the peers' secret when --raft-secret-file is not given"},
    {"DROVER_SECRET", "the token server's master secret when --secret-file is not given"},
    {"DROVER_COMPARE_SECONDS",
     "the pause between comparisons of a collection's replicas (default 5)"},
    {"DROVER_PORTABLE", "set by the launcher of the portable build"},
    {"COLUMNS", "the width of tables when standard output is not a terminal (default: no limit)"},
    {"NO_COLOR", "turns colour off"},
    {"TZ", "the machine's time zone"},
    {"TZDIR", "the folder of the time zone files"},
};

static const struct {
    const char *name;
    const char *text;
} config_keys[] = {
    {"archive", "a bucket for archives, as s3://BUCKET/PREFIX"},
    {"protect", "further names that no job may delete, as patterns with * and ?"},
    {"tiers", "the folders and buckets where a daemon may write cold tiers"},
    {"threads", "number of concurrent steps"},
    {"state", "the PostgreSQL database of shared state, as a URL or the name of a store"},
    {"log_level", "error, warn, info or debug"},
    {"log_file", "append the log here instead of writing it to standard error"},
    {"defaults", "default tuning for jobs, such as {\"rate\": 5000}"},
    {"notify", "a webhook or command to call when an operation ends or needs attention"},
    {"alerts", "the thresholds and hooks of alerts"},
    {"maintenance", "when drover serve checks health and cleans up"},
};

/* Escapes backslashes and a leading dot or quote for roff. Dashes are escaped too, so that they can
 * be copied into a shell. */
static void add_roff(const char *text, struct dr_str *out)
{
    if (text[0] == '.' || text[0] == '\'') {
        dr_str_add(out, "\\&");
    }
    for (const char *at = text; *at != '\0'; at++) {
        if (*at == '\\') {
            dr_str_add(out, "\\e");
        } else if (*at == '-') {
            dr_str_add(out, "\\-");
        } else {
            dr_str_addc(out, *at);
        }
    }
}

static void add_roff_item(const char *name, const char *value, const char *text, struct dr_str *out)
{
    dr_str_add(out, ".TP\n\\fB");
    add_roff(name, out);
    dr_str_add(out, "\\fR");
    if (value != nullptr) {
        dr_str_add(out, " \\fI");
        add_roff(value, out);
        dr_str_add(out, "\\fR");
    }
    dr_str_addc(out, '\n');
    add_roff(text, out);
    dr_str_addc(out, '\n');
}

static void add_roff_options(const struct dr_option *options, struct dr_str *out)
{
    for (const struct dr_option *o = dr_help_next_option(options, nullptr); o != nullptr;
         o = dr_help_next_option(options, o)) {
        char name[64];
        (void)snprintf(name, sizeof name, "--%s", o->name);
        add_roff_item(name, o->value, o->help, out);
    }
}

static void add_roff_examples(const char *group, struct dr_str *out)
{
    struct dr_example example = {};
    dr_str_add(out, ".SH EXAMPLES\n");
    bool has_basic = false; /* otherwise the group has its examples from its store */
    while (dr_example_next(&example) && !(example.is_more && has_basic)) {
        if (group == nullptr || dr_example_is_of(&example, group)) {
            has_basic |= !example.is_more;
            dr_str_add(out, ".TP\n");
            add_roff(example.sentence, out);
            dr_str_add(out, "\n\\fBdrover ");
            add_roff(example.command, out);
            dr_str_add(out, "\\fR\n");
        }
    }
}

static void add_roff_command(const struct dr_command *c, struct dr_str *out)
{
    dr_str_add(out, ".SS \"");
    add_roff(c->name, out);
    if (c->args[0] != '\0') {
        dr_str_addc(out, ' ');
        add_roff(c->args, out);
    }
    dr_str_add(out, "\"\n");
    add_roff(c->summary, out);
    dr_str_add(out, ".\n");
    add_roff(c->help, out);
    dr_str_addc(out, '\n');
    add_roff_options(c->options, out);
}

static void add_roff_commands(struct dr_str *out)
{
    DR_AUTO(free) struct dr_task_entry *list = dr_help_by_task();
    for (const struct dr_task_entry *entry = list; entry->command != nullptr; entry++) {
        if (entry->is_first) {
            dr_str_add(out, ".SH COMMANDS: ");
            for (const char *at = entry->heading; *at != '\0'; at++) {
                dr_str_addc(out, (char)toupper((unsigned char)*at));
            }
            dr_str_addc(out, '\n');
        }
        add_roff_command(entry->command, out);
    }
}

static void add_roff_route_sections(struct dr_str *out)
{
    const struct dr_kind *kind;
    for (size_t i = 0; (kind = dr_kinds_at(i)) != nullptr; i++) {
        char text[256];
        const struct dr_form_route *r = dr_kind_route(kind);
        if (r != nullptr) {
            (void)snprintf(text, sizeof text,
                           "for drover serve: the job that %s %s starts from, {\"store\": URL}",
                           r->method, r->path);
            add_roff_item(r->config_key, nullptr, text, out);
        }
    }
}

void dr_help_manual(struct dr_str *out)
{
    dr_str_addf(out,
                ".TH DROVER 1 \"\" \"drover %s\" \"User Commands\"\n.SH NAME\ndrover \\- delete, "
                "update and move data in live databases, with an undo\n.SH SYNOPSIS\n.B "
                "drover\n\\fICOMMAND\\fR "
                "[\\fIARGUMENTS\\fR] [\\fIOPTIONS\\fR]\n",
                DROVER_VERSION);
    add_roff_examples(nullptr, out);
    dr_str_add(out, ".SH DESCRIPTION\n");
    add_roff("drover plans a job, stores it as an operation, and works through it in small "
             "batches. What is deleted or changed is archived first. An operation can be "
             "paused, resumed, stopped, explained and rolled back at any moment, also after a "
             "crash. Operations and archives are kept in the data folder. JOB is a JSON or YAML "
             "file or - for standard input, OP the number "
             "of an operation. Data goes to standard output and messages to standard error.\n",
             out);
    add_roff_commands(out);
    dr_str_add(out, ".SH OPTIONS OF ALL COMMANDS\n");
    add_roff(DR_HELP_SHORTCUTS "\n", out);
    add_roff_options(dr_global_options(), out);
    dr_str_add(out, ".SH EXIT STATUS\n");
    for (size_t i = 0; i < sizeof exit_codes / sizeof exit_codes[0]; i++) {
        dr_str_addf(out, ".TP\n\\fB%d\\fR\n%s\n", exit_codes[i].number, exit_codes[i].text);
    }
    dr_str_add(out, ".SH CONFIGURATION\nA JSON object; unknown keys are refused.\n");
    for (size_t i = 0; i < sizeof config_keys / sizeof config_keys[0]; i++) {
        add_roff_item(config_keys[i].name, nullptr, config_keys[i].text, out);
    }
    add_roff_route_sections(out);
    dr_str_add(out, ".SH FILES\n");
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        add_roff_item(files[i].name, nullptr, files[i].text, out);
    }
    dr_str_add(out, ".SH ENVIRONMENT\n");
    for (size_t i = 0; i < sizeof environment / sizeof environment[0]; i++) {
        add_roff_item(environment[i].name, nullptr, environment[i].text, out);
    }
}

bool dr_help_group_manual(const char *group, struct dr_str *out)
{
    dr_str_addf(out, ".TH drover-%s 1 \"\" \"drover %s\" \"User Commands\"\n", group,
                DROVER_VERSION);
    dr_str_addf(out, ".SH NAME\ndrover-%s \\- the %s commands of drover\n", group, group);
    add_roff_examples(group, out);
    dr_str_add(out, ".SH COMMANDS\n");
    uint32_t count = 0;
    const struct dr_command *table = dr_command_table(&count);
    bool is_group = false;
    for (const struct dr_command *c = table; c < table + count; c++) {
        if (dr_help_is_named(c, group) && !dr_command_is(c, group)) {
            add_roff_command(c, out);
            is_group = true;
        }
    }
    dr_str_add(out, ".SH SEE ALSO\n\\fBdrover\\fR(1) lists the common options and exit codes.\n");
    return is_group;
}
