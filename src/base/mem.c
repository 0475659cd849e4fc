/* SPDX-License-Identifier: Apache-2.0 */
/* Allocation wrappers and the arena. The allocation counter is atomic; any thread. */
#include "base/mem.h"

#include <assert.h>
#include <malloc.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/sanitizer.h"

/* ASan sees an arena's block as one allocation, so it is told which bytes were handed out. */
#ifdef DR_HAS_ASAN
#include <sanitizer/asan_interface.h>
constexpr size_t ARENA_GAP_BYTES = 1;
#else
#define ASAN_POISON_MEMORY_REGION(at, bytes) ((void)0)
#define ASAN_UNPOISON_MEMORY_REGION(at, bytes) ((void)0)
constexpr size_t ARENA_GAP_BYTES = 0;
#endif

static _Atomic uint64_t allocations_made; /* only with DROVER_FAULTS */
static _Atomic uint64_t tries_made;
static _Atomic uint64_t fail_countdown; /* 0 is off, 1 fails the next allocation */

constexpr int ARENA_ALIGN = 16;
constexpr size_t ARENA_BLOCK_BYTES_MIN = 256;

struct arena_block {
    struct arena_block *next;
    size_t room;
    size_t used;
    alignas(ARENA_ALIGN) unsigned char data[];
};

struct dr_arena {
    struct arena_block *first; /* kept by a reset */
    struct arena_block *last;
    size_t block_bytes;
};

static bool is_armed_to_fail(void)
{
    atomic_fetch_add_explicit(&tries_made, 1, memory_order_relaxed);
    uint64_t left = atomic_load_explicit(&fail_countdown, memory_order_relaxed);
    while (left != 0) {
        if (atomic_compare_exchange_weak(&fail_countdown, &left, left - 1)) {
            return left == 1;
        }
    }
    return false;
}

uint64_t dr_mem_fail_at(uint64_t n)
{
    atomic_store(&fail_countdown, n);
    return atomic_exchange(&tries_made, 0);
}

uint64_t dr_mem_count(void)
{
    return atomic_exchange(&allocations_made, 0);
}

static void count_allocation(void)
{
#ifdef DROVER_FAULTS
    atomic_fetch_add_explicit(&allocations_made, 1, memory_order_relaxed);
#endif
}

void dr_mem_exit(void)
{
    static const char text[] = "drover: out of memory; free memory and try again\n";
    DR_UNUSED const ssize_t written = write(STDERR_FILENO, text, sizeof text - 1);
    _exit(EXIT_FAILURE); /* other threads still run, so no exit handler may */
}

static void *require(void *p)
{
    if (p == nullptr) {
        dr_mem_exit();
    }
    return p;
}

size_t dr_array_bytes(size_t count, size_t bytes_each)
{
    size_t bytes = 0;
    return ckd_mul(&bytes, count, bytes_each) ? SIZE_MAX : bytes;
}

/* A sanitizer would abort on an impossible size, so these refuse it themselves. */
static void *resize(void *old, size_t bytes)
{
    count_allocation();
    return bytes > PTRDIFF_MAX ? nullptr : realloc(old, bytes == 0 ? 1 : bytes);
}

static void *allocate_zeroed(size_t count, size_t bytes_each)
{
    count_allocation();
    if (count == 0 || bytes_each == 0) {
        return calloc(1, 1);
    }
    return dr_array_bytes(count, bytes_each) > PTRDIFF_MAX ? nullptr : calloc(count, bytes_each);
}

void *dr_try_malloc(size_t bytes)
{
    return dr_try_realloc(nullptr, bytes);
}

void *dr_try_calloc(size_t count, size_t bytes_each)
{
    return is_armed_to_fail() ? nullptr : allocate_zeroed(count, bytes_each);
}

void *dr_try_realloc(void *old, size_t bytes)
{
    return is_armed_to_fail() ? nullptr : resize(old, bytes);
}

void *dr_malloc(size_t bytes)
{
    return require(resize(nullptr, bytes));
}

void *dr_calloc(size_t count, size_t bytes_each)
{
    return require(allocate_zeroed(count, bytes_each));
}

void *dr_realloc(void *old, size_t bytes)
{
    return require(resize(old, bytes));
}

static void *fill(void *copy, const void *data, size_t bytes)
{
    return copy == nullptr || bytes == 0 ? copy : memcpy(copy, data, bytes);
}

char *dr_strndup(const char *text, size_t bytes_max)
{
    const size_t length = strnlen(text, bytes_max);
    char *copy = dr_malloc(length + 1);
    copy[length] = '\0';
    return fill(copy, text, length);
}

char *dr_strdup(const char *text)
{
    return dr_memdup(text, strlen(text) + 1);
}

void *dr_memdup(const void *data, size_t bytes)
{
    return fill(dr_malloc(bytes), data, bytes);
}

char *dr_arena_vprintf(struct dr_arena *a, const char *fmt, va_list args)
{
    va_list again;
    va_copy(again, args);
    const int length = vsnprintf(nullptr, 0, fmt, args);
    if (length < 0) { /* longer than INT_MAX */
        dr_mem_exit();
    }
    const size_t bytes = (size_t)length + 1;
    char *text = a == nullptr ? dr_malloc(bytes) : dr_arena_alloc(a, bytes);
    (void)vsnprintf(text, bytes, fmt, again);
    va_end(again);
    return text;
}

char *dr_vasprintf(const char *fmt, va_list args)
{
    return dr_arena_vprintf(nullptr, fmt, args);
}

char *dr_asprintf(const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    char *text = dr_vasprintf(fmt, args);
    va_end(args);
    return text;
}

void dr_free(void *p)
{
    free(p);
}

void dr_mem_trim(void)
{
#ifdef __GLIBC__
    (void)malloc_trim(0);
#endif
}

/* glibc otherwise gives a few MB back after each batch, and the page faults that fetch them again
 * take a tenth of a rollback's time. Larger blocks are still unmapped as soon as they are freed. */
void dr_mem_keep_for_batches(void)
{
#ifdef __GLIBC__
    constexpr size_t MAPPED_BYTES_MIN = 4 * 1024 * 1024;
    constexpr size_t KEPT_BYTES_MAX = 16 * 1024 * 1024;
    (void)mallopt(M_MMAP_THRESHOLD, MAPPED_BYTES_MIN);
    (void)mallopt(M_TRIM_THRESHOLD, KEPT_BYTES_MAX);
#endif
}

static struct arena_block *make_block(size_t room)
{
    struct arena_block *block =
        room > PTRDIFF_MAX ? nullptr : resize(nullptr, sizeof *block + room);
    if (block == nullptr) {
        return nullptr;
    }
    block->next = nullptr;
    block->room = room;
    block->used = 0;
    ASAN_POISON_MEMORY_REGION(block->data, room);
    return block;
}

static void free_blocks(struct arena_block *block)
{
    while (block != nullptr) {
        struct arena_block *next = block->next;
        dr_free(block);
        block = next;
    }
}

struct dr_arena *dr_arena_create(size_t block_bytes)
{
    struct dr_arena *a = dr_calloc(1, sizeof *a);
    a->block_bytes = block_bytes < ARENA_BLOCK_BYTES_MIN ? ARENA_BLOCK_BYTES_MIN : block_bytes;
    a->first = require(make_block(a->block_bytes));
    a->last = a->first;
    return a;
}

void dr_arena_reset(struct dr_arena *a)
{
    free_blocks(a->first->next);
    a->first->next = nullptr;
    ASAN_POISON_MEMORY_REGION(a->first->data, a->first->used);
    a->first->used = 0;
    a->last = a->first;
}

void dr_arena_destroy(struct dr_arena *a)
{
    if (a == nullptr) {
        return;
    }
    free_blocks(a->first);
    dr_free(a);
}

static void *take_from(struct dr_arena *a, size_t bytes)
{
    if (bytes > SIZE_MAX / 2) {
        return nullptr;
    }
    /* Zero bytes still get an address of their own, so NULL always means failure. */
    size_t padded = (bytes == 0 ? 1 : bytes) + ARENA_GAP_BYTES + (ARENA_ALIGN - 1);
    padded -= padded % ARENA_ALIGN;

    struct arena_block *block = a->last;
    if (block->room - block->used < padded) {
        block = make_block(padded > a->block_bytes ? padded : a->block_bytes);
        if (block == nullptr) {
            return nullptr;
        }
        a->last->next = block;
        a->last = block;
    }
    void *p = block->data + block->used;
    ASAN_UNPOISON_MEMORY_REGION(p, bytes);
    block->used += padded;
    assert(block->used <= block->room);
    return p;
}

void *dr_arena_alloc(struct dr_arena *a, size_t bytes)
{
    return require(take_from(a, bytes));
}

void *dr_arena_array(struct dr_arena *a, size_t count, size_t bytes_each)
{
    return dr_arena_alloc(a, dr_array_bytes(count, bytes_each));
}

void *dr_arena_memdup(struct dr_arena *a, const void *data, size_t bytes)
{
    return fill(dr_arena_alloc(a, bytes), data, bytes);
}

void *dr_arena_try_memdup(struct dr_arena *a, const void *data, size_t bytes)
{
    return is_armed_to_fail() ? nullptr : fill(take_from(a, bytes), data, bytes);
}

char *dr_arena_strdup(struct dr_arena *a, const char *text)
{
    return dr_arena_memdup(a, text, strlen(text) + 1);
}

char *dr_arena_lower(struct dr_arena *a, const char *text)
{
    char *copy = dr_arena_strdup(a, text);
    for (char *c = copy; *c != '\0'; c++) {
        *c = *c >= 'A' && *c <= 'Z' ? (char)(*c - 'A' + 'a') : *c;
    }
    return copy;
}

char *dr_arena_printf(struct dr_arena *a, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    char *text = dr_arena_vprintf(a, fmt, args);
    va_end(args);
    return text;
}
