/* SPDX-License-Identifier: Apache-2.0 */
/* Gives libFuzzer the harness that FUZZ_HARNESS names, and writes its seeds into the folder
 * FUZZ_SEEDS_TO. To repeat a finding: FUZZ_HARNESS=NAME build/fuzz/fuzzer FILE */
#include "fuzz/harness.h"

int LLVMFuzzerInitialize(int *argc, char ***argv);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t bytes, size_t bytes_max, unsigned seed);
size_t LLVMFuzzerMutate(uint8_t *data, size_t bytes, size_t bytes_max);

static const struct fuzz_harness *harness;
static struct fuzz_seeds seeds;

int LLVMFuzzerInitialize(int *argc, char ***argv)
{
    const char *name = getenv("FUZZ_HARNESS");
    const char *folder = getenv("FUZZ_SEEDS_TO");
    harness = fuzz_find(name == nullptr ? "" : name);
    fuzz_load_seeds(harness->name, &seeds);
    for (size_t i = 0; folder != nullptr && i < seeds.count; i++) {
        const struct fuzz_bytes *seed = &seeds.at[i];
        char *path = dr_asprintf("%s/seed-%zu", folder, i);
        FILE *file = path == nullptr ? nullptr : fopen(path, "we");
        must(file != nullptr && fwrite(seed->data, 1, seed->len, file) == seed->len);
        must(fclose(file) == 0);
        dr_free(path);
    }
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    (void)fuzz_run(harness, data, bytes);
    return 0;
}

/* Half of the changes are libFuzzer's own. */
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t bytes, size_t bytes_max, unsigned seed)
{
    static struct fuzz_bytes input;
    uint64_t random = seed;
    if (fuzz_random(&random) % 2 == 0 || bytes > sizeof input.data) {
        return LLVMFuzzerMutate(data, bytes, bytes_max);
    }
    memcpy(input.data, data, bytes);
    input.len = bytes;
    fuzz_mutate(&seeds, &random, &input);
    bytes = input.len < bytes_max ? input.len : bytes_max;
    memcpy(data, input.data, bytes);
    return bytes;
}
