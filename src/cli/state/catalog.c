/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the catalog of sharded tables when a job or operation needs it. Only the owner of the data
 * folder may do so; others can read the files that mirror it. */
#include <stdio.h>
#include <sys/stat.h>

#include "cli/state/state.h"
#include "management/catalog.h"
#include "tables/catalog/record.h"

constexpr size_t PATH_BYTES = 4096;

static bool has_catalog(const struct dr_cli *c)
{
    char path[PATH_BYTES];
    struct stat info;
    int length = snprintf(path, sizeof path, "%s/cluster", c->data_dir);
    return length > 0 && (size_t)length < sizeof path && stat(path, &info) == 0;
}

static enum dr_code list_files(void *arg, json_t **out, struct dr_err *err)
{
    const struct dr_cli *c = arg;
    if (!has_catalog(c)) {
        *out = json_array();
        return DR_OK;
    }
    return dr_port_read_files_with_secrets(c->data_dir, out, err);
}

static enum dr_code read_file(void *arg, const char *table, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *all = nullptr;
    DR_TRY(list_files(arg, &all, err));
    *out = json_incref((json_t *)dr_record_find(all, "name", table));
    if (*out == nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "there is no sharded table \"%s\"", table);
    }
    return DR_OK;
}

static enum dr_code change_nothing(void *arg, const json_t *entry, struct dr_err *err)
{
    return dr_fail(err, DR_INTERNAL, "only the owner of the data folder can change the catalog");
}

void dr_cli_view_catalog(struct dr_cli *c)
{
    c->view = (struct dr_catalog_port){.arg = c,
                                       .data_dir = c->data_dir,
                                       .read = read_file,
                                       .list = list_files,
                                       .change = change_nothing};
    c->context.catalog = &c->view;
}

enum dr_code dr_cli_open_catalog(struct dr_cli *c, bool is_looking, struct dr_err *err)
{
    if (c->served != nullptr || (c->context.catalog != nullptr && c->context.catalog != &c->view)) {
        return DR_OK;
    }
    if (is_looking && !has_catalog(c)) {
        dr_cli_view_catalog(c);
        return DR_OK;
    }
    DR_TRY(dr_cli_queue(c, false, err));
    DR_TRY(dr_cli_own_folder(c, err));
    if (c->port == nullptr) {
        DR_TRY(dr_port_create(c->data_dir, c->log, &c->port, err));
    }
    c->context.catalog = dr_port_catalog(c->port);
    return DR_OK;
}

void dr_cli_close_catalog(struct dr_cli *c)
{
    dr_port_destroy(c->port);
    c->port = nullptr;
    c->context.catalog = nullptr;
}
