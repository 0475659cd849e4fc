/* SPDX-License-Identifier: Apache-2.0 */
/* What a harness is, and what the two programs that run harnesses share. One thread. */
#pragma once

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/mem.h"
#include "base/str.h"

constexpr size_t FUZZ_INPUT_BYTES_MAX = 4096;
constexpr int FUZZ_SEEDS_MAX = 256;

struct fuzz_input {
    const uint8_t *data;
    size_t bytes;
    const char *text;       /* the same up to its first NUL, and terminated */
    struct dr_arena *arena; /* for this input */
};

struct fuzz_harness {
    const char *name;
    unsigned quick_inputs;
    /* Aborts if a property does not hold. Returns whether the parser accepted the input. */
    bool (*check)(const struct fuzz_input *in);
    struct fuzz_harness *next;
};

/* Begins the function that checks one input, `in`. `make test` gives it so many mutated ones. */
#define FUZZ_HARNESS(name, quick_inputs)                                                           \
    static bool check_input(const struct fuzz_input *in);                                          \
    __attribute__((constructor)) static void register_harness(void)                                \
    {                                                                                              \
        static struct fuzz_harness harness = {#name, quick_inputs, check_input, nullptr};          \
        fuzz_register(&harness);                                                                   \
    }                                                                                              \
    static bool check_input(const struct fuzz_input *in)

#define must(claim) ((claim) ? (void)0 : fuzz_fail(__FILE__, __LINE__, #claim))
#define must_equal(a, b) fuzz_compare(__FILE__, __LINE__, a, b)
/* Whether a call returned DR_OK. A refusal must have a message, and must not blame memory or
 * drover itself. Clears `err`. */
#define is_ok(code, err) fuzz_judge(__FILE__, __LINE__, code, err)
#define must_succeed(code, err) must_equal((code) == DR_OK ? "" : (err)->msg, "")

[[noreturn]] void fuzz_fail(const char *file, int line, const char *what);
void fuzz_compare(const char *file, int line, const char *a, const char *b); /* each may be NULL */
bool fuzz_judge(const char *file, int line, enum dr_code code, struct dr_err *err);
/* Writes a temporary file, and returns its path. The next call replaces it. */
const char *fuzz_write_file(const void *data, size_t bytes);
/* A number for choices that should differ between inputs, but not between runs. */
uint64_t fuzz_hash(const struct fuzz_input *in);

/* ---- for the programs ---- */

void fuzz_register(struct fuzz_harness *harness);
const struct fuzz_harness *fuzz_harnesses(void);        /* by name */
const struct fuzz_harness *fuzz_find(const char *name); /* exits if there is none */
bool fuzz_run(const struct fuzz_harness *harness, const uint8_t *data, size_t bytes);

struct fuzz_bytes {
    size_t len;
    uint8_t data[FUZZ_INPUT_BYTES_MAX];
};

struct fuzz_seeds {
    size_t count;
    struct fuzz_bytes at[FUZZ_SEEDS_MAX];
};

/* Reads corpus/NAME: each file is a seed, but in a file *.lines each line is one. */
void fuzz_load_seeds(const char *name, struct fuzz_seeds *out);
uint64_t fuzz_random(uint64_t *state);
/* Makes one change. The words of the seeds are its dictionary. */
void fuzz_mutate(const struct fuzz_seeds *seeds, uint64_t *random, struct fuzz_bytes *input);
