/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and loads modules. They are never unloaded. Any thread. */
#include "base/module.h"

#include <assert.h>
#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/version.h"

/* Writes PREFIX/lib/drover/NAME. The prefix follows from the program's own path. */
static bool find_path(const char *name, const char *suffix, char path[PATH_MAX])
{
    char prefix[PATH_MAX] = "";
    if (readlink("/proc/self/exe", prefix, sizeof prefix - 1) < 0) {
        (void)snprintf(prefix, sizeof prefix, "/usr/bin/drover"); /* a chroot without /proc */
    }
    for (int level = 0; level < 2; level++) {
        char *slash = strrchr(prefix, '/');
        *(slash != nullptr ? slash : prefix) = '\0';
    }
    return snprintf(path, PATH_MAX, "%s/lib/drover/%s%s", prefix, name, suffix) < PATH_MAX &&
           access(path, F_OK) == 0;
}

bool dr_is_installed(void)
{
    char path[PATH_MAX];
    return find_path("", "", path);
}

enum dr_code dr_module_load(struct dr_module *m, struct dr_err *err)
{
    char path[PATH_MAX];
    if (m->handle != nullptr) {
        return DR_OK;
    }
    /* With the version in its name, a process never loads the module of a later upgrade. */
    if (!find_path(m->name, "-" DROVER_VERSION ".so", path)) {
        return dr_fail(err, DR_UNSUPPORTED, "%.300s is missing; install the package %s", path,
                       m->package);
    }
    void *handle = dlopen(path, RTLD_NOW | (m->is_shared ? RTLD_GLOBAL : RTLD_LOCAL));
    if (handle == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "%s; reinstall the package %s", dlerror(), m->package);
    }
    m->handle = handle;
    return DR_OK;
}

void *dr_module_symbol(struct dr_module *m, const char *name)
{
    assert(m->handle != nullptr);
    void *symbol = dlsym(m->handle, name);
    assert(symbol != nullptr);
    return symbol;
}
