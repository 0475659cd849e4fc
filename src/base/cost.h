/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates the memory that parsing needs, so that a text can be refused before it takes any. A
 * list of empty objects needs 80 times its size, and ordinary JSON up to 15 times. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* How many times its own size an input may need. */
enum dr_cost_factor {
    DR_COST_ORDINARY = 16,
    DR_COST_DENSE = 32,  /* short composite keys, vectors of small integers, and YAML */
    DR_COST_BINARY = 64, /* the same data in protobuf, which is half as long */
};

/* The bytes of memory that an input of this size may need. One below 1 MiB counts as 1 MiB. */
uint64_t dr_cost_limit(size_t bytes, enum dr_cost_factor factor);
/* The bytes that jansson needs for the values of `text`, and for JSON nested in its strings. */
uint64_t dr_cost_of_json(const char *text, size_t bytes);
