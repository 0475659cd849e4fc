/* SPDX-License-Identifier: Apache-2.0 */
/* The version of the program, its modules and its packages. The build reads it from here. */
#pragma once

#define DROVER_VERSION "0.7.0"

/* The version of what drover stores: of the queue, of manifests and of backups of erasures. Each
 * release refuses a higher one. tests/released/README.md says when and how to raise it. */
enum { DROVER_FORMAT = 12 };
