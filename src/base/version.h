/* SPDX-License-Identifier: Apache-2.0 */
/* The version of the program, its modules and its packages. The build reads it from here. */
#pragma once

#define DROVER_VERSION "0.7.0"

/* The version of what drover stores: of the queue, of manifests, of copies of holds and of backups
 * of erasures. It rises with each release, and each release refuses a higher one. */
enum { DROVER_FORMAT = 13 };
