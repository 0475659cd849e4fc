/* SPDX-License-Identifier: Apache-2.0 */
/* Allocation: wrappers of libc's functions, and an arena.
 *
 * They do not fail: without memory the process ends with exit code 1, which drover survives at any
 * line. Only dr_try_* and dr_arena_try_* return NULL instead. They are for sizes that come from
 * data, such as batches, frames and bodies, which also need a limit.
 *
 * All code outside base/ allocates through these. An arena is owned by one thread at a time. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/err.h"

/* The size of an array. SIZE_MAX if that overflows, which every allocator refuses. */
size_t dr_array_bytes(size_t count, size_t bytes_each);

/* dr_free accepts NULL. */
void *dr_malloc(size_t bytes);
void *dr_calloc(size_t count, size_t bytes_each);
void *dr_realloc(void *old, size_t bytes);
char *dr_strdup(const char *text);
char *dr_strndup(const char *text, size_t bytes_max);
void *dr_memdup(const void *data, size_t bytes); /* bytes 0 gives a valid 1-byte block */
char *dr_asprintf(const char *fmt, ...) DR_PRINTF(1, 2);
char *dr_vasprintf(const char *fmt, va_list args) DR_PRINTF(1, 0);
void dr_free(void *p);
/* Gives freed memory back to the system. A heap otherwise keeps the most that it ever needed. */
void dr_mem_trim(void);
/* Makes the heaps keep what one batch has freed for the next. Call it once, before any thread. */
void dr_mem_keep_for_batches(void);

DR_MUST void *dr_try_malloc(size_t bytes);
DR_MUST void *dr_try_calloc(size_t count, size_t bytes_each);
DR_MUST void *dr_try_realloc(void *old, size_t bytes);
/* Reports that memory has run out, and exits. */
[[noreturn]] void dr_mem_exit(void);

/* Releases a local variable's memory when its block ends, by calling dr_auto_KIND with its address:
 *
 *     DR_AUTO(free) char *name = dr_strdup(text);
 *
 * The variable needs an initialiser, and no goto or case may jump past it. */
#define DR_AUTO(kind) __attribute__((cleanup(dr_auto_##kind)))
/* Defines a KIND for pointers. For a struct, define dr_auto_KIND as its `fini` function. */
#define DR_DEFINE_AUTO(kind, type, destroy)                                                        \
    static inline void dr_auto_##kind(typeof(type) *p)                                             \
    {                                                                                              \
        destroy(*p);                                                                               \
    }

static inline void dr_auto_free(void *address)
{
    void *p = nullptr;
    memcpy(&p, address, sizeof p); /* the variable may point to any type */
    dr_free(p);
}

/* Makes the n-th dr_try_* call from now fail, once (n = 1 is the next); 0 switches it off. Returns
 * how many such calls were made since the last call. For tests. */
uint64_t dr_mem_fail_at(uint64_t n);
/* How many allocations of any kind were made since the last call. For tests, with DROVER_FAULTS. */
uint64_t dr_mem_count(void);

/* Bump allocator in blocks of at least `block_bytes`; reset keeps the first block. */
struct dr_arena;
struct dr_arena *dr_arena_create(size_t block_bytes);
void dr_arena_reset(struct dr_arena *a);
void dr_arena_destroy(struct dr_arena *a);
DR_DEFINE_AUTO(arena, struct dr_arena *, dr_arena_destroy)

void *dr_arena_alloc(struct dr_arena *a, size_t bytes); /* 16-byte aligned, not zeroed */
void *dr_arena_array(struct dr_arena *a, size_t count, size_t bytes_each); /* the same */
DR_MUST void *dr_arena_try_memdup(struct dr_arena *a, const void *data, size_t bytes);
void *dr_arena_memdup(struct dr_arena *a, const void *data, size_t bytes);
char *dr_arena_strdup(struct dr_arena *a, const char *text);
char *dr_arena_lower(struct dr_arena *a, const char *text); /* a copy with A to Z made small */
char *dr_arena_printf(struct dr_arena *a, const char *fmt, ...) DR_PRINTF(2, 3);
char *dr_arena_vprintf(struct dr_arena *a, const char *fmt, va_list args) DR_PRINTF(2, 0);
