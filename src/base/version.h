/* SPDX-License-Identifier: Apache-2.0 */
/* The version of the program, its modules and its packages. The build reads it from here. */
#pragma once

#define DROVER_VERSION "0.4.0"
