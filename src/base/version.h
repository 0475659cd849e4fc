/* SPDX-License-Identifier: Apache-2.0 */
/* The version of the program, its modules and its packages. The build reads it from here. */
#ifndef DR_BASE_VERSION_H
#define DR_BASE_VERSION_H

#define DROVER_VERSION "0.4.0"

#endif
