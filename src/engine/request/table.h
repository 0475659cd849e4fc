/* SPDX-License-Identifier: Apache-2.0 */
/* The job of a sharded table. */
#ifndef DR_ENGINE_REQUEST_TABLE_H
#define DR_ENGINE_REQUEST_TABLE_H

#include <stdbool.h>
#include <stdint.h>

#define DR_REQUEST_TABLE

#endif
