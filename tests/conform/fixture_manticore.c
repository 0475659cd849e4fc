/* SPDX-License-Identifier: Apache-2.0 */
/* The fixture of Manticore: one node, which is a stand-in unless searchd is on PATH. */
#include "conform/conform.h"

#ifdef DROVER_STORE_MANTICORE

#include "adapters/manticore/manticore_help.h"

static struct nodes nodes = {.folder = "/tmp/drover-manticore-XXXXXX"};
static char address[MT_TEXT + 16];

static bool start(const struct conform_fixture *f)
{
    assert_non_null(mkdtemp(nodes.folder));
    DR_AUTO(free) char *words = dr_asprintf("start 1 %s --owner %d", nodes.folder, (int)getpid());
    nodes_control(&nodes, words);
    (void)snprintf(address, sizeof address, "manticore://%s", nodes.sql[0]);
    return true;
}

static void stop(void)
{
    DR_AUTO(free) char *words = dr_asprintf("stop %s", nodes.folder);
    nodes_control(&nodes, words);
}

static const char *url(void)
{
    return address;
}

static const char *spec_of(enum conform_selection selection)
{
    return "{\"table\": \"orders\"}";
}

static bool has_table(void)
{
    return count_of(&nodes, 0, "orders") >= 0;
}

const struct conform_fixture conform_manticore = {
    .name = "manticore",
    .store = "manticore",
    .start = start,
    .stop = stop,
    .prefix = "",
    .database = "main",
    .plain_node = nodes.sql[0],
    .url = url,
    .spec = spec_of,
    .command = "{\"manticore\":\"create-table\",\"table\":\"orders\",\"columns\":\"id bigint, kind "
               "string\"}",
    .undo_command = "{\"manticore\":\"drop-table\",\"table\":\"orders\"}",
    .is_command_done = has_table,
};

#endif
