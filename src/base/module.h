/* SPDX-License-Identifier: Apache-2.0 */
/* Modules of the installed program: PREFIX/bin/drover loads a file in PREFIX/lib/drover when it
 * first needs that client library. The files *_loader.c take the place of a module's entry points
 * there. The program that `make` builds has everything linked in. Any thread may call these
 * functions. */
#pragma once

#include "base/err.h"

struct dr_module {
    const char *name;
    const char *package; /* the Debian package that contains it */
    bool is_shared;      /* modules that are loaded later call its functions */
    void *_Atomic handle;
};

/* True if this program has a folder for modules beside its own. */
bool dr_is_installed(void);
/* Loads the module unless that is done. DR_UNSUPPORTED names the package to install. */
DR_MUST enum dr_code dr_module_load(struct dr_module *m, struct dr_err *err);
void *dr_module_symbol(struct dr_module *m, const char *name);

/* The function of that name in a loaded module. */
#define DR_MODULE_FUNCTION(m, function) ((typeof(&(function)))dr_module_symbol(m, #function))
