/* SPDX-License-Identifier: Apache-2.0 */
/* Makes and empties the folders of clusters. Manticore has no statement for either, and its
 * data_dir is usually on another machine, so this relies on side effects of other statements. */
#include <dirent.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "adapters/manticore/manticore_private.h"
#include "base/file.h"
#include "base/words.h"

/* The node's data_dir if this process can write to a folder of that name, else NULL. */
static const char *local_data_dir(struct manticore_store *s, struct dr_arena *a)
{
    const char *data_dir = nullptr;
    const char *binary = nullptr;
    bool is_here = manticore_settings(s, a, &data_dir, &binary, nullptr) == DR_OK &&
                   data_dir[0] == '/' && access(data_dir, W_OK) == 0;
    return is_here ? data_dir : nullptr;
}

/* For the clusters of older plans, whose names a user's table may have. */
static void make_here(struct manticore_store *s, const char *cluster, struct dr_arena *a)
{
    struct stat parent;
    const char *data_dir = local_data_dir(s, a);
    const char *path =
        data_dir == nullptr ? nullptr : dr_arena_printf(a, "%s/%s", data_dir, cluster);
    if (path != nullptr && stat(data_dir, &parent) == 0 &&
        mkdir(path, parent.st_mode & 0777) == 0 && geteuid() != parent.st_uid &&
        chown(path, parent.st_uid, parent.st_gid) != 0) {
        (void)rmdir(path);
    }
}

/* A dropped table leaves its folder behind. */
enum dr_code manticore_folder_make(struct manticore_store *s, const char *cluster,
                                   struct dr_arena *a, struct dr_err *err)
{
    if (!dr_starts_with(cluster, DR_MC_CLUSTER_PREFIX)) {
        make_here(s, cluster, a);
        return DR_OK;
    }
    const char *create = dr_arena_printf(a, "CREATE TABLE IF NOT EXISTS %s (unused int)", cluster);
    const char *drop = dr_arena_printf(a, "DROP TABLE IF EXISTS %s", cluster);
    enum dr_code rc = manticore_change(s, create, err);
    if (rc == DR_INPUT && strstr(err->msg, "directory is not empty") != nullptr) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc == DR_OK ? manticore_change(s, drop, err) : rc;
}

static bool is_leftover(const char *file)
{
    return dr_glob_match("*.lock", file) || strcmp(file, "gvwstate.dat") == 0;
}

/* The same path may belong to another node on this machine, so a folder with any other file stays.
 */
void manticore_folder_remove(struct manticore_store *s, const char *name, struct dr_arena *a)
{
    const char *data_dir = local_data_dir(s, a);
    const char *path = data_dir == nullptr ? nullptr : dr_arena_printf(a, "%s/%s", data_dir, name);
    DIR *folder = path == nullptr ? nullptr : opendir(path);
    const struct dirent *file;
    bool is_unused = true;
    if (folder == nullptr) {
        return;
    }
    while ((file = readdir(folder)) != nullptr) {
        is_unused = is_unused && (file->d_name[0] == '.' || is_leftover(file->d_name));
    }
    rewinddir(folder);
    while (is_unused && (file = readdir(folder)) != nullptr) {
        if (is_leftover(file->d_name)) {
            (void)unlinkat(dr_dir_fd(folder), file->d_name, 0);
        }
    }
    (void)closedir(folder);
    (void)rmdir(path);
}

/* A JOIN deletes galera.cache (129 MB) in its path before it finds that there is no such cluster.
 * The node refuses a path that is in use. */
void manticore_folder_sweep(struct manticore_store *s, const struct dr_manticore_command *c,
                            struct dr_arena *a)
{
    const char *data_dir = nullptr;
    const char *at = c->at;
    if (at == nullptr && manticore_settings(s, a, &data_dir, &at, nullptr) != DR_OK) {
        return;
    }
    DR_AUTO(str) struct dr_str sql = {};
    dr_str_add(&sql, "JOIN CLUSTER " DR_MC_CLUSTER_PREFIX "none AT ");
    manticore_add_literal(&sql, at);
    dr_str_addf(&sql, " '%s' as path", c->cluster);
    if (manticore_ask(s, dr_str_text(&sql), nullptr, nullptr, nullptr) != DR_OK) {
        manticore_folder_remove(s, c->cluster, a);
    }
}
