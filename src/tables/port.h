/* SPDX-License-Identifier: Apache-2.0 */
/* How tables/ reads and changes its records. care/catalog.h makes the port. */
#ifndef DR_TABLES_PORT_H
#define DR_TABLES_PORT_H

#include "store/world.h"

#endif
